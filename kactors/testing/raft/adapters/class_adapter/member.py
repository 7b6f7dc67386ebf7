"""One member: an object of the class under test, driven and observed by the harness."""

import asyncio
import pickle
from collections.abc import Callable, Iterable
from enum import Enum
from functools import partial
from inspect import iscoroutine
from operator import attrgetter
from types import GeneratorType
from typing import Any, Final

import attrs

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft.adapters.answers import Answer, CommandRefused, answer_in
from kactors.testing.raft.adapters.class_adapter.arguments import (
    Config,
    Ignored,
    Receiver,
    Sender,
    find_method,
    required,
)
from kactors.testing.raft.adapters.class_adapter.clock import CLOCK, TimeSource
from kactors.testing.raft.adapters.class_adapter.disk import (
    ClassStorage,
    Disk,
    LogReader,
    command_of,
    vote_of,
)
from kactors.testing.raft.adapters.class_adapter.handlers import Handlers
from kactors.testing.raft.adapters.class_adapter.names import (
    UnknownShape,
    field,
    is_plain_sequence,
    is_sequence,
    members_of,
    outbox_of,
    role_of,
    state_paths,
)
from kactors.testing.raft.adapters.class_adapter.replies import (
    ClientMethod,
    FutureLoop,
    Request,
    position_in,
    request_in,
    request_of,
    result_in,
    run_at_once,
)
from kactors.testing.raft.adapters.pending import NO_ANSWERS, Pending, is_deferred
from kactors.testing.raft.adapters.protocol import Command, Output, Seat
from kactors.testing.raft.errors import EndlessMessages
from kactors.testing.raft.simulation.clocks import EPOCH_NS
lazy from kactors.testing.raft.adapters.class_adapter.implementation import ClassRaft

#: The fields of a message, or of what a method returns.
_RECIPIENT: Final = ("to", "dst", "dest", "target", "recipient", "receiver", "to_id", "destination")
_TO_SAVE: Final = ("save", "to_save", "persist", "hard_state", "state")
_TO_SEND: Final = ("send", "to_send", "messages", "msgs", "outbox", "out")
_OWN_MESSAGES_MAX: Final = 1000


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

    def take(self, save: Callable[[], Any], send: Callable[[Any], None]) -> None:
        """Save the state, then send the messages."""
        while self.has_ready is None or self.has_ready():
            if (ready := self.ready()) is None:
                return
            save()
            send(field(ready, _TO_SEND, ()))
            if self.advance is not None:
                self.advance(*[ready][: len(required(self.advance))])
            if self.has_ready is None:
                return


class ClassMember:
    """A running member; implements `kactors.testing.raft.adapters.protocol.Member`.

    Args:
        shape: the detected properties of the class.
        seat: the arguments from the harness.

    Attributes:
        now: the time of the latest tick, in the unit of the class.
        own_role: the latest value of the class's attribute for the role.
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
        self.raft: Any = None
        self._calls = 0
        self.now: float = 0
        self._seat = seat
        self._loop = FutureLoop()
        self._pending = Pending()
        self._answers: list[tuple[Request, Any]] = []
        #: The highest commit index so far, and the latest applied index of the class.
        self._committed = self._last_applied = -1
        #: Its latest commit index as a leader, which no rule lowers.
        self._leaders_commit = 0
        self._to_itself: list[bytes] = []
        self._is_receiving_own = False
        #: The sender of the message that is handled: a message that is returned is the answer.
        self._asked_by: int | None = None
        self.own_role: Any = self
        self._role = Role.FOLLOWER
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
            "send": Sender(self._send_one),
            "apply": Ignored(),
            "election": seat.knobs.election_ticks,
            "heartbeat": seat.knobs.heartbeat_ticks,
        }
        known["config"] = Config(known)
        self._arguments = {name: known[meaning] for name, meaning in shape.parameters.items()}
        self.raft = raft = self._call(shape.made, **self._arguments)
        self._get = {key: attrgetter(path) for key, path in state_paths(raft).items()}
        self._log = self._get["log"]
        self._outbox = outbox_of(raft)
        self._ready = _Ready.of(raft)
        tick, propose = find_method(raft, "tick"), find_method(raft, "propose")
        assert tick is not None, "the class was looked at before"
        assert propose is not None, "the class was looked at before"
        self.tick_method, self._propose = tick, ClientMethod(propose)
        read = find_method(raft, "read") if shape.has_reads else None
        self._read = None if read is None else ClientMethod(read)
        receive = find_method(raft, "receive")
        self._receive = Handlers(raft) if receive is None else Receiver(receive)

    def guesses(self) -> str:
        """Return all that was chosen by its name: arguments, attributes and methods."""
        arguments = ", ".join(
            f"{name}={value if type(value) in {int, list} else f'<{self._shape.parameters[name]}>'}"
            for name, value in self._arguments.items()
        )
        parts = [f"member {self._member} is created with ({arguments})"]
        parts += [f"{key} in {path}" for key, path in state_paths(self.raft).items()]
        if self._outbox:
            parts.append(f"outgoing messages in {self._outbox}")
        parts += [f"time to {ClientMethod(self.tick_method)}", f"messages to {self._receive}"]
        parts.append(f"commands to {self._propose}")
        if self._read:
            parts.append(f"reads to {self._read}")
        return ", ".join(parts)

    def _call(self, method: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
        """Call a method of the class, with its clocks set to virtual time."""
        outer, loop = asyncio._get_running_loop(), self._loop
        asyncio._set_running_loop(loop)  # type: ignore[arg-type]
        try:
            CLOCK.give_to(self.time_s)
            result = method(*arguments, **named)
            result = run_at_once(result) if iscoroutine(result) else result
            if isinstance(result, GeneratorType):
                result = list(result)
            while loop.callbacks:
                callback, given = loop.callbacks.popleft()
                callback(*given)
            return result
        finally:
            CLOCK.give_to(None)
            asyncio._set_running_loop(outer)

    def time_s(self, *, is_wall: bool) -> float:
        """Return the time of the wall clock or of the monotonic one, in the unit of the class."""
        seat, shape = self._seat, self._shape
        per_ns = self._pace.step * self._pace.calls / (seat.knobs.tick_ms * 1e6)
        # A lease needs a clock that also runs between ticks, and while the process is stopped.
        now = seat.monotonic_ns() * per_ns if shape.monotonic_leases else self.now
        if is_wall and shape.has_wall_clock:
            now += (seat.wall_ns() - EPOCH_NS - seat.monotonic_ns()) * per_ns + EPOCH_NS / 1e9
        return now

    def _state_in_memory(self) -> dict[str, Any]:
        """Return the state in memory; empty before the constructor is done."""
        if self.raft is None:
            return {}
        return {key: self._get[key](self.raft) for key in ("term", "vote", "log")}

    # What the harness calls

    def tick(self) -> None:
        """Advance the class's time by one tick of the harness."""
        pace = self._pace
        for _ in range(pace.calls):
            self._calls += 1
            self.tick_at(pace.time_after(self._calls), pace.source)

    def tick_at(self, now: float, source: TimeSource) -> None:
        """Advance the class's time to a given value."""
        elapsed, self.now = now - self.now, now
        argument = now if source is TimeSource.NOW else elapsed
        arguments = (argument,) if source in {TimeSource.NOW, TimeSource.ELAPSED} else ()
        self._handle_result(self._call(self.tick_method, *arguments))

    def receive(self, sender: int, message: bytes) -> None:
        """Pass a copy of a message to the member."""
        decoded = pickle.loads(message)  # noqa: S301 - pickled by `_send_one`
        self._asked_by = sender
        self._handle_result(self._call(self._receive, sender=sender, message=decoded, now=self.now))
        self._asked_by = None

    def propose(self, data: bytes) -> bool | CommandRefused:
        """Propose a command; return whether it was accepted, or that it was refused."""
        sent, told, index = len(self._outgoing), len(self._answers), self.last_index + 1
        led = self.view().role is Role.LEADER
        try:
            returned = self._ask(self._propose, data)
        except Exception as problem:
            if self._is_bug(problem) or (led and not isinstance(problem, CommandRefused)):
                raise
            return CommandRefused()  # it refuses by raising, as some do
        if led and self.last_index == index and not command_of(entry := self._log(self.raft)[-1]):
            raise UnknownShape(f"the log entry {entry!r} lacks the command: keep it as bytes")
        answers = {
            answer_in(reply, at_once=True)
            for request, reply in self._answers[told:]
            if isinstance(request, bytes) and request.strip() == data.strip()  # it may be padded
        }
        if Answer.CONFIRMED in answers:
            return True
        if Answer.REFUSED in {*answers, answer_in(result_in(returned), at_once=True)}:
            return CommandRefused()
        # A leader may append later, in a batch, and a follower may forward.
        return led or len(self._outgoing) > sent

    def read(self, context: int) -> bool:
        """Request a read; return whether it may be answered."""
        assert self._read is not None, "reads are offered only if there is a method"
        try:
            self._ask(self._read, context)
        except Exception as problem:
            if self._is_bug(problem):
                raise
            return False
        return True

    def _is_bug(self, problem: Exception) -> bool:
        """Return whether an exception is no answer; a follower may refuse by an assertion."""
        is_refusal = isinstance(problem, AssertionError) and self._present_role() is not Role.LEADER
        return isinstance(problem, NO_ANSWERS) and not is_refusal

    def _ask(self, method: ClientMethod, request: Request) -> Any:
        """Make a request, and wait for its answer; return what is not that answer."""
        tell = partial(self._tell, request)
        at_once: list[Any] = []
        has_returned = False

        def finish(result: Any) -> None:
            (tell if has_returned else at_once.append)(result)

        def begin() -> None:
            result = method(request, tell)
            if iscoroutine(result):
                self._pending.watch(result, finish)
                result = at_once.pop() if at_once else None
                if isinstance(result, Exception):
                    raise result
            parts = result if type(result) is tuple else (result,)
            if deferred := [part for part in parts if is_deferred(part)]:
                self._pending.watch(deferred[0], tell)
                result = None
            at_once.append(list(result) if isinstance(result, GeneratorType) else result)

        self._call(begin)
        has_returned, result = True, at_once[0]
        if isinstance(request, int) and not method.replies_apart:
            tell(result)
            result = None
        is_verdict = type(result) is tuple and any(isinstance(part, bool) for part in result)
        self._handle_result(None if is_verdict else result)
        return result

    def _tell(self, request: Request, reply: Any) -> None:
        """Keep an answer for the next output."""
        if isinstance(request, bytes):
            self._answers.append((request, result_in(reply)))
        elif (position := position_in(reply, self._reader.base)) is not None:
            self._answers.append((request, position))

    @property
    def has_messages(self) -> bool:
        """Whether the next output has messages."""
        return bool(self._outgoing)

    def output(self) -> Output | None:
        """Return the messages and committed entries; None if there are none."""
        commit = min(self._commit_index(), self.last_index)
        saved = self._saved != self._storage.version
        if not (self._outgoing or saved or self._answers or commit > self._applied):
            return None
        committed = []
        for index in range(self._applied + 1, commit + 1):
            entry = self.entry(index)
            assert entry is not None, f"there is no entry {index}"
            committed.append(Command(index, *entry))
        messages, self._outgoing = tuple(self._outgoing), []
        self._saved, self._applied = self._storage.version, max(self._applied, commit)
        answers, self._answers = tuple(self._answers), []
        self._number += 1
        return Output(
            self._number,
            records=(None,) if saved else (),
            sync=saved,
            messages=messages,
            committed=tuple(committed),
            answers=answers,
        )

    def persisted(self, number: int) -> None:
        """Do nothing, because the class saves its state synchronously."""

    def applied(self, index: int) -> None:
        """Do nothing, because the harness has the state machine."""

    @property
    def last_index(self) -> int:
        """The last entry of the log in memory."""
        return self._reader.last_index(self._log(self.raft))

    def entry(self, index: int) -> tuple[int, Any] | None:
        """Return the term and the command of an entry, None if it is not there."""
        return self._reader.entry(self._log(self.raft), index)

    def _commit_index(self) -> int:
        commit = int(self._get["commit"](self.raft)) + self._reader.base
        # By Figure 2, a short append lowers a follower's commit index. That does no harm if the
        # class keeps its own count of what it has applied, so only then is it overlooked.
        applied = self._get["applied"](self.raft) if "applied" in self._get else None
        if type(applied) is int:
            leads = self._present_role() is Role.LEADER
            is_taken_back = leads and commit < self._leaders_commit
            self._leaders_commit = commit if leads else 0
            if applied >= self._last_applied and not is_taken_back:
                commit = max(commit, self._committed)
            self._committed, self._last_applied = commit, applied
        return commit

    def _present_role(self) -> Role:
        role = self._get["role"](self.raft)
        if role is not self.own_role:
            self.own_role, self._role = role, role_of(role)
        return self._role

    def view(self) -> MemberView:
        """Return the member's state for the checks."""
        raft, get = self.raft, self._get
        log = self._log(raft)
        last = self._reader.last_index(log)
        return MemberView(
            self._present_role(),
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
        if result is not None and not isinstance(result, bool | int | str | bytes):
            self._take_parts(result)
        if self._pending:
            self._call(self._pending.poll)
        if self._outbox is not None:
            box = getattr(self.raft, self._outbox)
            if box:
                self._send_all(list(box))
                box.clear()
        if self._ready is not None:
            save = self._disk.save
            self._call(self._ready.take, lambda: save(self._state_in_memory()), self._send_all)
        if self._to_itself and not self._is_receiving_own:
            self._receive_own()

    def _receive_own(self) -> None:
        """Deliver the messages that the member has sent to itself, and those that follow.

        Raises:
            EndlessMessages: they do not end.
        """
        self._is_receiving_own = True
        try:
            for _ in range(_OWN_MESSAGES_MAX):
                message = self._to_itself.pop(0)
                self.receive(self._member, message)
                if not self._to_itself:
                    return
        finally:
            self._is_receiving_own = False
        raise EndlessMessages(
            f"Member {self._member} has sent itself {_OWN_MESSAGES_MAX:,} messages at one instant; "
            f"the last was `{self._shape.describe(message)}`"
        )

    def _take_parts(self, result: Any) -> None:
        """Process messages, a state to save, or both."""
        is_list, is_asked = is_plain_sequence(result), self._asked_by is not None
        has_kind = is_asked and is_list and result and isinstance(result[0], str | Enum)
        has_two_parts = is_sequence(result) and len(result) == 2 and is_plain_sequence(result[1])
        if self._is_addressed(result):
            self._send_one(result)
        elif has_two_parts and not has_kind and not self._is_addressed(result[0]):
            self._save_and_send(*result)
        elif field(result, (*_TO_SAVE, *_TO_SEND), self) is not self:
            self._save_and_send(field(result, _TO_SAVE), field(result, _TO_SEND))
        elif has_kind or (is_asked and not is_list):
            self._send_one((self._asked_by, result))  # an answer needs no receiver
        # Mere numbers are the index and the term of a command.
        elif is_list and not all(isinstance(part, int) for part in result):
            self._send_all(result)

    def _save_and_send(self, state: Any, messages: Iterable[Any] | None) -> None:
        if state is not None and state not in ((), []):
            self._disk.save(state)
        self._send_all(messages or ())

    def _is_addressed(self, message: Any) -> bool:
        """Return whether a value is a message with its receiver."""
        return self._is_pair(message) or self._is_recipient(field(message, _RECIPIENT))

    def _is_pair(self, value: Any) -> bool:
        """Return whether a value is ``(receiver, message)``, and not such as ``(term, True)``."""
        if not (is_sequence(value) and len(value) == 2 and self._is_recipient(value[0])):
            return False
        return value[0] not in self._members or not isinstance(value[1], int | None)

    def _is_recipient(self, to: Any) -> bool:
        return to in self._members or to == "client" or request_of(to) is not None

    def _send_all(self, messages: Iterable[Any]) -> None:
        for message in messages:
            self._send_one(message)

    def _send_one(self, addressed: Any) -> None:
        """Send a message after earlier state is saved.

        Raises:
            UnknownShape: the message has no receiver.
        """
        to, message = None, addressed
        if self._is_pair(addressed):
            to, message = addressed
        elif is_sequence(addressed) and len(addressed) == 1:
            message = addressed[0]
        if to is None:
            to = field(message, _RECIPIENT)
        if to not in self._members:
            if (request := request_of(to) or request_in(message)) is not None:
                self._tell(request, message)
                return
            raise UnknownShape(
                f"the message {addressed!r} names no member: use (member, message), where the "
                f"members are {', '.join(map(str, self._members))}"
            )
        if to == self._member:
            self._to_itself.append(pickle.dumps(message))
        else:
            self._outgoing.append((to, pickle.dumps(message)))
