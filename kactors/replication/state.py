"""The replicated state: the user's state machine, the sessions of its clients, and the members.

A client that gets no answer sends its command again, so a command can be in the log more than once.
Each command has a number within its client's session, and the session remembers the results of the
commands for which the client may still wait. A repeated command gets the remembered result and is
not applied. Sessions change only through the log, so every replica decides alike.

Source: Ongaro's thesis on Raft, section 6.3.
"""

import inspect
from collections import OrderedDict
from collections.abc import Callable, Iterator
from typing import Any, Final, Protocol

import attrs

from kactors.actors.errors import text_of, travels
from kactors.raft.configuration import Action, ConfChange
from kactors.raft.messages import Entry
from kactors.replication.applier import Applier
from kactors.replication.errors import (
    CommandFailed,
    ReplicaConfigError,
    SessionExpired,
    SnapshotFailed,
    SnapshotMalformed,
)
from kactors.replication.messages import Submit
from kactors.replication.storage import ReplicaStorage
from kactors.replication.values import COMMAND_LIMITS, RESULT_LIMITS, SNAPSHOT_LIMITS, pack, unpack
from kactors.wire import WireError, decode, encode, message

_PIECE_BYTES: Final = 256 * 1024
_PROBLEM_CHARACTERS_MAX: Final = 2000

#: Logs a message together with the traceback of the exception that is being handled.
LogException = Callable[[str], None]


class StateMachine(Protocol):
    """The part of a replicated service that its author writes.

    Commands, results and snapshots consist of Python's built-in values and containers, deques, and
    messages (`kactors.wire.message`). For linearizable reads add a method ``query(self, query)``,
    which must not change the state.
    """

    def apply(self, command: Any, /) -> Any:
        """Change the state and return a result, both decided by the state and the command alone.

        Every replica calls this, and calls it again after a restart. So it must not use the clock,
        random numbers, files or the network.
        """

    def snapshot(self) -> Any:
        """Return the whole state. It is encoded at once, so it need not be a copy."""

    def restore(self, snapshot: Any, /) -> None:
        """Set the state of a new instance to what `snapshot` has returned."""


def check_machine(machine: object) -> None:
    """Check that an object has the methods of a `StateMachine`.

    Raises:
        ReplicaConfigError: a method is missing or asynchronous.
    """
    for name in ("apply", "snapshot", "restore", "query"):
        method = getattr(machine, name, None)
        if not callable(method) and name != "query":
            raise ReplicaConfigError(
                f"{type(machine).__name__} has no method {name}: a state machine needs apply, "
                "snapshot and restore"
            )
        if inspect.iscoroutinefunction(method):
            raise ReplicaConfigError(
                f"{type(machine).__name__}.{name} is async: make it a plain method, and wait for "
                "I/O in an actor that sends the result as a command"
            )


@message("replication.log.new_session")
class NewSession:
    """The entry that opens a session, whose ID is the entry's index.

    The leader's limit is part of the entry, so that replicas with other settings do not diverge.
    """

    sessions_max: int


@message("replication.log.saved_session")
class SavedSession:
    """A session in a snapshot; see `Session`."""

    id: int
    oldest: int
    results: dict[int, bytes]


@message("replication.log.snapshot")
class SavedState:
    """A snapshot; see `ReplicatedState`. ``machine`` is the packed snapshot of the user's part."""

    applied_index: int
    hosts: dict[int, str]
    sessions: tuple[SavedSession, ...]
    machine: bytes


@attrs.define
class Session:
    """The lowest number of a command for which a client may wait, and the results from there on."""

    oldest: int = 0
    results: dict[int, bytes] = attrs.field(factory=dict)


class ReplicatedState:
    """Everything on which the replicas of a group agree.

    Args:
        factory: returns the user's state machine in its initial state.
        log_exception: reports exceptions of the user's code.

    Attributes:
        machine: the user's state machine.
        applied_index: the index of the latest entry that was applied.
        hosts: the hosts of the members, by their IDs.
        sessions: the sessions by their IDs; the one that has been idle longest comes first.
        snapshot_bytes: the size of the latest snapshot.
    """

    def __init__(self, factory: Callable[[], StateMachine], log_exception: LogException) -> None:
        self._factory = factory
        self._log_exception = log_exception
        self.machine = factory()
        check_machine(self.machine)
        self.applied_index = 0
        self.hosts: dict[int, str] = {}
        self.sessions: OrderedDict[int, Session] = OrderedDict()
        self.snapshot_bytes = 0

    def open_session(self, session_id: int, sessions_max: int) -> bytes:
        """Add a session, remove the idlest ones beyond the limit, and return the packed ID."""
        self.sessions[session_id] = Session()
        while len(self.sessions) > sessions_max:
            self.sessions.popitem(last=False)
        return pack(session_id, RESULT_LIMITS)

    def submit(self, request: Submit) -> bytes | SessionExpired:
        """Apply a command unless it was applied before; return its packed result.

        Raises:
            WireError: this program does not know the command. The replica must stop, because
                others may know and apply it.
        """
        session = self.sessions.get(request.session)
        if session is None:
            return SessionExpired()
        self.sessions.move_to_end(request.session)
        for sequence in range(session.oldest, request.oldest):
            session.results.pop(sequence, None)
        session.oldest = max(session.oldest, request.oldest)
        if request.sequence < session.oldest:
            return pack(None, RESULT_LIMITS)  # the client has the result, or has given up
        if request.sequence not in session.results:
            command = unpack(request.command, COMMAND_LIMITS)
            session.results[request.sequence] = self._call("apply", command)
        return session.results[request.sequence]

    def query(self, query: object) -> bytes:
        """Return the packed result of the state machine's ``query``."""
        if not hasattr(self.machine, "query"):
            name = type(self.machine).__name__
            problem = f"{name} has no method query: add it, or send the read as a command"
            return pack(CommandFailed(problem), RESULT_LIMITS)
        return self._call("query", query)

    def _call(self, method: str, argument: object) -> bytes:
        """Call the user's code; return its packed result or exception.

        An exception does not stop the replica: the command is in the log, so it would stop all
        replicas at every start.
        """
        name = f"{type(self.machine).__name__}.{method}"
        try:
            result = getattr(self.machine, method)(argument)
        except (MemoryError, OSError):
            raise  # these depend on the host, so other replicas may have applied the command
        except Exception as error:  # noqa: BLE001 - see the docstring
            if not travels(error):
                return self._failure(f"{name} raised {text_of(error)}")
            result = error
        try:
            return pack(result, RESULT_LIMITS)
        except WireError as error:
            return self._failure(f"{name} has run, but its result cannot be sent: {error}")

    def _failure(self, problem: str) -> bytes:
        problem = problem[:_PROBLEM_CHARACTERS_MAX]
        self._log_exception(problem)
        return pack(CommandFailed(problem), RESULT_LIMITS)

    def change_members(self, change: ConfChange) -> None:
        """Record a committed change of members; the context of an addition is the host's name."""
        for step in change.changes:
            if step.action is Action.REMOVE:
                self.hosts.pop(step.member, None)
            elif change.context:
                self.hosts[step.member] = change.context.decode()

    def dump(self) -> Iterator[bytes]:
        """Return a snapshot of the present state, in pieces.

        Raises:
            SnapshotFailed: the user's ``snapshot`` has failed.
        """
        sessions = [
            SavedSession(number, session.oldest, session.results)
            for number, session in self.sessions.items()
        ]
        try:
            machine = pack(self.machine.snapshot(), SNAPSHOT_LIMITS)
            saved = SavedState(self.applied_index, self.hosts, tuple(sessions), machine)
            data = encode(saved, SNAPSHOT_LIMITS)
        except Exception as error:
            problem = f"{type(self.machine).__name__}.snapshot has failed: {text_of(error)}"
            self._log_exception(problem)
            raise SnapshotFailed(problem) from error
        self.snapshot_bytes = len(data)
        return (data[start : start + _PIECE_BYTES] for start in range(0, len(data), _PIECE_BYTES))

    def restore(self, saved: SavedState) -> None:
        """Replace the state with a snapshot."""
        machine = self._factory()
        machine.restore(unpack(saved.machine, SNAPSHOT_LIMITS))
        self.machine = machine
        self.applied_index = saved.applied_index
        self.hosts = dict(saved.hosts)
        self.sessions = OrderedDict(
            (session.id, Session(session.oldest, dict(session.results)))
            for session in saved.sessions
        )


class StateApplier(Applier[ReplicatedState, bytes | SessionExpired]):
    """Applies log entries to a `ReplicatedState`."""

    def apply_entry(
        self,
        entry: Entry,
        entered: Any,
        *,
        answered: bool,  # noqa: ARG002 - sessions need every result
    ) -> bytes | SessionExpired:
        """Apply one committed entry, and return its packed result."""
        state = self.store
        state.applied_index = entry.index
        if entry.change is not None:
            state.change_members(entry.change)
            self.members_changed = True
        if not entry.data:
            return b""
        request = decode(entry.data) if entered is None else entered
        if isinstance(request, NewSession):
            return state.open_session(entry.index, request.sessions_max)
        assert isinstance(request, Submit), f"the log holds {request!r}, which is no command"
        return state.submit(request)

    def adopt(self, store: SavedState) -> None:
        """Replace the state with a leader's snapshot."""
        self.store.restore(store)
        self.members_changed = True


class _Decoder:
    """Collects the bytes of a snapshot, and decodes them at the end."""

    def __init__(self) -> None:
        self._data = bytearray()

    def feed(self, data: bytes) -> None:
        """Take the next bytes."""
        self._data += data

    def finish(self) -> SavedState:
        """Return the snapshot."""
        try:
            return decode(self._data, SavedState, SNAPSHOT_LIMITS)
        except WireError as problem:
            raise SnapshotMalformed(f"the snapshot cannot be read: {problem}") from None


class StateStorage(ReplicaStorage[SavedState | None]):
    """The log and the snapshots of a `ReplicatedState`."""

    @staticmethod
    def new_decoder() -> _Decoder:
        """Return a decoder for one snapshot."""
        return _Decoder()

    @staticmethod
    def empty_content() -> None:
        """Return None: a replica that joins has no state before the leader's snapshot."""
