"""One member: an object of the class under test, driven and observed by the harness."""

import pickle
from collections.abc import Callable, Iterable, Iterator, Mapping
from inspect import iscoroutine
from operator import attrgetter
from types import GeneratorType
from typing import TYPE_CHECKING, Any, Final

import attrs

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft.class_adapter.arguments import (
    Config,
    find_method,
    known_arguments,
    required,
    takes_sender_first,
)
from kactors.testing.raft.class_adapter.clock import CLOCK, TimeSource
from kactors.testing.raft.class_adapter.disk import (
    ClassStorage,
    Disk,
    ImmediateResult,
    LogReader,
    vote_of,
)
from kactors.testing.raft.class_adapter.handlers import Handlers
from kactors.testing.raft.class_adapter.names import (
    ATTRIBUTES,
    LOG,
    OUTBOX,
    UnknownShape,
    field,
    is_sequence,
    members_of,
    role_of,
)
from kactors.testing.raft.protocol import Command, Output, Seat

if TYPE_CHECKING:
    from kactors.testing.raft.class_adapter.implementation import ClassRaft

#: The fields of a message, or of what a method returns.
_RECIPIENT: Final = ("to", "dst", "dest", "target", "recipient", "receiver", "to_id", "destination")
_TO_SAVE: Final = ("save", "to_save", "persist", "hard_state", "state")
_TO_SEND: Final = ("send", "to_send", "messages", "msgs", "outbox", "out")


class _Sender:
    """A callback for outgoing messages, which accepts ``(to, message)``."""

    def __init__(self, keep: Callable[..., None]) -> None:
        self._keep = keep

    def __call__(self, *message: Any) -> ImmediateResult:
        self._keep(message)
        return ImmediateResult()

    send = send_message = send_to = __call__


class _Ignored:
    """A callback without effect, because the harness applies committed entries itself."""

    def __call__(self, *_: Any) -> None:
        """Do nothing."""

    apply = __call__


@attrs.frozen
class _Ready:
    """The methods of a class in the style of etcd/raft, with a ``ready`` method."""

    ready: Callable[[], Any]
    has_ready: Callable[[], bool] | None
    advance: Callable[..., Any] | None

    @classmethod
    def of(cls, raft: Any) -> "_Ready | None":
        """Return the methods of a class; None if it has another style."""
        names = members_of(type(raft))
        ready, has_ready, advance = (
            getattr(raft, names[name]) if name in names else None
            for name in ("ready", "has_ready", "advance")
        )
        if not callable(ready) or required(ready) or not (has_ready or advance):
            return None
        return cls(ready, has_ready, advance)

    def take(self, save: Callable[[], Any]) -> Iterator[Any]:
        """Save the state, then yield the messages to send."""
        while self.has_ready is None or self.has_ready():
            ready = self.ready()
            if ready is None:
                return
            save()
            yield field(ready, _TO_SEND, ())
            if self.advance is not None:
                self.advance(*[ready][: len(required(self.advance))])
            if self.has_ready is None:
                return


class ClassMember:
    """A running member; implements `kactors.testing.raft.protocol.Member`.

    Args:
        shape: the detected properties of the class.
        seat: the arguments from the harness.
    """

    def __init__(self, shape: "ClassRaft", seat: Seat) -> None:
        self._shape = shape
        self._pace = shape.pace
        self._member = seat.member
        self._members = tuple(range(1, seat.knobs.members + 1))
        self._storage: ClassStorage = seat.storage
        self._reader: LogReader = self._storage.reader
        self._saved = self._storage.version
        self._outgoing: list[tuple[int, bytes]] = []
        self._number = 0
        self._applied = seat.applied_index
        self._raft: Any = None
        self._calls = 0
        self._now: float = 0
        self._to_itself: list[bytes] = []
        #: The sender of the message that is handled: a message that is returned is the answer.
        self._asked_by: int | None = None
        #: The class's latest role value, and the role that it represents.
        self._role: tuple[Any, Role] = (self, Role.FOLLOWER)
        power = seat.power
        disk = self._disk = Disk(
            self._storage,
            lambda: None if power is None else power(self._outgoing),
            self._state_in_memory,
        )
        known = {
            "member": seat.member,
            "peers": [member for member in self._members if member != seat.member],
            "members": list(self._members),
            "disk": disk,
            "state": disk.load(),
            "rng": shape.random(seat),
            "seed": seat.chance(0, seat.boot).below(1 << 32),
            "now": 0,
            "send": _Sender(self._send_one),
            "apply": _Ignored(),
            "election": seat.knobs.election_ticks,
            "heartbeat": seat.knobs.heartbeat_ticks,
        }
        known["config"] = Config(known)
        self._raft = raft = self._call(shape.made, **known_arguments(shape.made, known, shape.name))
        self._get = _getters(raft)
        self._log = self._get["log"]
        self._outbox = _outbox_of(raft)
        self._ready = _Ready.of(raft)
        tick, propose = find_method(raft, "tick"), find_method(raft, "propose")
        assert tick is not None, "the class was looked at before"
        assert propose is not None, "the class was looked at before"
        self.tick_method, self._propose = tick, propose
        self._receive = find_method(raft, "receive") or Handlers(raft)
        self._sender_first = takes_sender_first(self._receive)

    def _call(self, method: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
        """Call a method of the class, with its clocks set to virtual time."""
        CLOCK.now_s = self._now
        try:
            result = method(*arguments, **named)
            return _result_of(result) if iscoroutine(result) else result
        finally:
            CLOCK.now_s = None

    def _state_in_memory(self) -> dict[str, Any]:
        """Return the state in memory; empty before the constructor is done."""
        if self._raft is None:
            return {}
        return {key: self._get[key](self._raft) for key in ("term", "vote", "log")}

    # What the harness calls

    def tick(self) -> None:
        """Advance the class's time by one tick of the harness."""
        pace = self._pace
        for _ in range(pace.calls):
            self._calls += 1
            self.tick_at(pace.time_after(self._calls), pace.source)

    def tick_at(self, now: float, source: TimeSource) -> None:
        """Advance the class's time to a given value."""
        elapsed, self._now = now - self._now, now
        match source:
            case TimeSource.NOW:
                self._handle_result(self._call(self.tick_method, now))
            case TimeSource.ELAPSED:
                self._handle_result(self._call(self.tick_method, elapsed))
            case _:
                self._handle_result(self._call(self.tick_method))

    def receive(self, sender: int, message: bytes) -> None:
        """Pass a copy of a message to the member."""
        decoded = pickle.loads(message)  # noqa: S301 - pickled by `_send_one`
        self._asked_by = sender
        if self._sender_first is None:
            self._handle_result(self._call(self._receive, decoded))
        elif self._sender_first:
            self._handle_result(self._call(self._receive, sender, decoded))
        else:
            self._handle_result(self._call(self._receive, decoded, sender))
        self._asked_by = None

    def propose(self, data: bytes) -> bool:
        """Propose a command; return whether the leader has appended it."""
        before = len(self._log(self._raft))
        try:
            self._handle_result(self._call(self._propose, data))
        except Exception:
            if self.view().role is Role.LEADER:
                raise
            return False  # it refuses by raising, as some do
        return self.view().role is Role.LEADER and len(self._log(self._raft)) > before

    def output(self) -> Output | None:
        """Return the messages and committed entries; None if there are none."""
        commit = min(self._commit_index(), self.last_index)
        saved = self._saved != self._storage.version
        if not (self._outgoing or saved or commit > self._applied):
            return None
        committed = []
        for index in range(self._applied + 1, commit + 1):
            entry = self.entry(index)
            assert entry is not None, f"there is no entry {index}"
            committed.append(Command(index, *entry))
        messages, self._outgoing = tuple(self._outgoing), []
        self._saved, self._applied = self._storage.version, max(self._applied, commit)
        self._number += 1
        return Output(
            self._number,
            records=(None,) if saved else (),
            sync=saved,
            messages=messages,
            committed=tuple(committed),
        )

    def persisted(self, number: int) -> None:
        """Do nothing, because the class saves its state synchronously."""

    def applied(self, index: int) -> None:
        """Do nothing, because the harness has the state machine."""

    @property
    def last_index(self) -> int:
        """The last entry of the log in memory."""
        return self._reader.last_index(self._log(self._raft))

    def entry(self, index: int) -> tuple[int, Any] | None:
        """Return the term and the command of an entry, None if it is not there."""
        return self._reader.entry(self._log(self._raft), index)

    def _commit_index(self) -> int:
        return int(self._get["commit"](self._raft)) + self._shape.base

    def view(self) -> MemberView:
        """Return the member's state for the checks."""
        raft, get = self._raft, self._get
        log = self._log(raft)
        last = self._reader.last_index(log)
        role = get["role"](raft)
        if role is not self._role[0]:
            self._role = role, role_of(role)
        return MemberView(
            self._role[1],
            get["term"](raft),
            vote_of(get["vote"](raft)),
            self._commit_index(),
            1,
            last,
            self._reader.term(log, last),
            self._members,
        )

    # What the class does

    def _handle_result(self, result: Any) -> None:
        """Process the result of a method, and the messages in its outbox."""
        if isinstance(result, GeneratorType):
            result = list(result)
        if result is not None and not isinstance(result, bool | int | str | bytes):
            self._take_parts(result)
        if self._outbox is not None:
            box = getattr(self._raft, self._outbox)
            if box:
                self._send_all(list(box))
                box.clear()
        if self._ready is not None:
            for messages in self._ready.take(lambda: self._disk.save(self._state_in_memory())):
                self._send_all(messages)
        if self._to_itself:
            self.receive(self._member, self._to_itself.pop(0))

    def _take_parts(self, result: Any) -> None:
        """Process messages, a state to save, or both."""
        if self._asked_by is not None and self._is_answer(result):
            self._send_one((self._asked_by, result))
            return
        if is_sequence(result):
            if all(isinstance(part, bool | int) for part in result):
                return  # the index and the term of a command, or nothing
            if len(result) == 2 and is_sequence(result[1]) and not self._is_addressed(result[0]):
                self._save_state(result[0])
                self._send_all(result[1])
            else:
                self._send_all(result)
            return
        state, messages = field(result, _TO_SAVE, None), field(result, _TO_SEND, None)
        if state is not None:
            self._save_state(state)
        if messages is not None:
            self._send_all(messages)
        elif self._is_addressed(result):
            self._send_one(result)

    def _save_state(self, state: Any) -> None:
        if state is not None and state not in ((), []):
            self._disk.save(state)

    def _is_answer(self, result: Any) -> bool:
        """Return whether a value is a message without a receiver, as an answer."""
        if is_sequence(result):
            return bool(result) and isinstance(result[0], str)
        has_parts = field(result, (*_TO_SAVE, *_TO_SEND), None) is not None
        return not has_parts and not self._is_addressed(result)

    def _is_addressed(self, message: Any) -> bool:
        """Return whether a value is a message with its receiver."""
        if is_sequence(message):
            return len(message) == 2 and message[0] in self._members
        return field(message, _RECIPIENT, None) in self._members

    def _send_all(self, messages: Iterable[Any]) -> None:
        for message in messages:
            self._send_one(message)

    def _send_one(self, addressed: Any) -> None:
        """Send a message after earlier state is saved.

        Raises:
            UnknownShape: the message has no receiver.
        """
        to, message = None, addressed
        if is_sequence(addressed) and len(addressed) == 2 and addressed[0] in self._members:
            to, message = addressed
        elif is_sequence(addressed) and len(addressed) == 1:
            message = addressed[0]
        if to is None:
            to = field(message, _RECIPIENT, None)
        if to not in self._members:
            raise UnknownShape(
                f"the message {addressed!r} names no member: use (member, message), where the "
                f"members are {', '.join(map(str, self._members))}"
            )
        if to == self._member:
            self._to_itself.append(pickle.dumps(message))
        else:
            self._outgoing.append((to, pickle.dumps(message)))


def _result_of(coroutine: Any) -> Any:
    """Run an ``async`` method, which may only await results that are available immediately.

    Raises:
        UnknownShape: the coroutine waits for something else.
    """
    name = coroutine.__qualname__
    try:
        coroutine.send(None)
    except StopIteration as done:
        return done.value
    except RuntimeError as problem:
        if "event loop" not in str(problem):
            raise
    finally:
        coroutine.close()
    raise UnknownShape(
        f"{name}() waits for asyncio, but no event loop runs: let each method return at once, and "
        "let tick() do what timers and tasks do"
    )


def _getters(raft: Any) -> dict[str, Callable[[Any], Any]]:
    """Return functions that read the role, term, vote, commit index and log.

    Raises:
        UnknownShape: an attribute is missing; the message names it and the existing ones.
    """
    names = members_of(raft)
    paths = {
        key: names[name]
        for key, known in ATTRIBUTES.items()
        for name in reversed(known)
        if name in names and not callable(getattr(raft, names[name]))
    }
    log = getattr(raft, paths["log"], None) if "log" in paths else None
    if log is not None and not is_sequence(log):
        # An object of its own, which may know the commit index, too.
        inner = members_of(log)
        entries = [inner[name] for name in (*LOG, "items") if name in inner]
        entries = [name for name in entries if is_sequence(getattr(log, name))]
        if not entries:
            kind = type(log).__name__
            raise UnknownShape(f"the log is a {kind}: use a list of (term, command)")
        for key, known in ATTRIBUTES.items():
            if key not in paths and (name := next((n for n in known if n in inner), None)):
                paths[key] = f"{paths['log']}.{inner[name]}"
        paths["log"] = f"{paths['log']}.{entries[0]}"
    if missing := [known[0] for key, known in ATTRIBUTES.items() if key not in paths]:
        others = [
            name
            for name in names.values()
            if name not in paths.values() and not callable(getattr(raft, name))
        ]
        raise UnknownShape(
            f"{type(raft).__name__} has no attribute like {', '.join(missing)}; found "
            f"{', '.join(sorted(others)) or 'no other'}. Rename the one that is meant, or add it "
            "as a property"
        )
    return {key: attrgetter(path) for key, path in paths.items()}


def _outbox_of(raft: Any) -> str | None:
    """Return the name of the list with outgoing messages; None if there is none."""
    names = members_of(raft)
    for name in OUTBOX:
        box = getattr(raft, names[name], None) if name in names else None
        is_list = isinstance(box, Iterable) and not isinstance(box, Mapping)
        if is_list and callable(getattr(box, "clear", None)):
            return names[name]
    return None
