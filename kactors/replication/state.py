"""The replicated state: the user's state machine, the sessions of its clients, and the members.

A client that gets no answer sends its command again, so a command can be in the log more than once.
Each command has a number within its client's session, and the session remembers the results of the
commands for which the client may still wait. A repeated command gets the remembered result and is
not applied. Sessions change only through the log, so every replica decides alike.

Source: Ongaro's thesis on Raft, section 6.3.
"""

import errno
import inspect
from collections import OrderedDict
from collections.abc import Callable, Iterator
from typing import Any, Final, Protocol

import attrs

from kactors.actors.errors import GaveUpError, text_of, travels
from kactors.raft.configuration import Action, ConfChange
from kactors.raft.messages import Entry, SnapshotMetadata
from kactors.replication.applier import Applier
from kactors.replication.errors import (
    CommandFailed,
    ReplicaConfigError,
    ReplicasDiffer,
    SessionExpired,
    SnapshotFailed,
    SnapshotMalformed,
)
from kactors.replication.messages import Submit
from kactors.replication.storage import ReplicaStorage
from kactors.replication.values import (
    COMMAND_LIMITS,
    RESULT_LIMITS,
    SNAPSHOT_LIMITS,
    pack,
    pack_snapshot,
    unpack,
)
from kactors.runtime.frames import is_from_below_python
from kactors.wire import Limits, WireError, decode, encode, message

_PIECE_BYTES: Final = 256 * 1024
_PROBLEM_CHARACTERS_MAX: Final = 2000
_DISK_ERRORS: Final = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO, errno.EROFS)

#: Logs a message together with the traceback of the exception that is being handled.
LogException = Callable[[str], None]


class StateMachine(Protocol):
    """The part of a replicated service that its author writes.

    Commands, results and snapshots consist of the values that `kactors.replication.values` encodes.
    For linearizable reads add a method ``query(self, query)``, which must not change the state.

    Replicas compare their states unless they differ in the code of ``__init__``, ``snapshot`` or
    ``restore``, or in an optional attribute ``state_version``. Change that attribute when an
    upgrade changes the shape of the snapshot by other code.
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


class Comparer(Protocol):
    """Compares the state of a replica with that of the others.

    Attributes:
        objection: the reason for which the replica must refuse clients; empty if there is none.
    """

    objection: str

    def restored(self) -> None:
        """Called when the state has come from a snapshot."""

    def commanded(self, command: bytes, result: bytes) -> None:
        """Called with a packed command that the state machine has applied, and its result."""

    def applied(self, entry: Entry) -> None:
        """Called after each entry."""

    def queried(self, query: bytes, result: bytes) -> None:
        """Called with a packed query that the state machine has answered, and its result."""

    def ticked(self) -> None:
        """Called at each tick of the Raft clock."""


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


@message("replication.log.member_address")
class MemberAddress:
    """The entry that records the address of a host."""

    host: str
    address: str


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
    addresses: tuple[tuple[str, str], ...] = ()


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
        addresses: the addresses that were given for hosts.
        sessions: the sessions by their IDs; the one that has been idle longest comes first.
        snapshot_bytes: the size of the latest snapshot.
        raises_assertions: whether a failed ``assert`` or ``snapshot`` of the user's fails a test.
        failure: the error with which an entry was left half applied; the state is useless then.
    """

    def __init__(self, factory: Callable[[], StateMachine], log_exception: LogException) -> None:
        self._factory = factory
        self._log_exception = log_exception
        self.machine = factory()
        check_machine(self.machine)
        self.applied_index = 0
        self.hosts: dict[int, str] = {}
        self.addresses: dict[str, str] = {}
        self.sessions: OrderedDict[int, Session] = OrderedDict()
        self.snapshot_bytes = 0
        self.raises_assertions = False
        self.failure: Exception | None = None

    def open_session(self, session_id: int, sessions_max: int) -> bytes:
        """Add a session, remove the idlest ones beyond the limit, and return the packed ID."""
        self.sessions[session_id] = Session()
        while len(self.sessions) > sessions_max:
            self.sessions.popitem(last=False)
        return pack(session_id, RESULT_LIMITS)

    def submit(self, request: Submit, comparer: Comparer) -> bytes | SessionExpired:
        """Apply a command unless it was applied before; return its packed result.

        Raises:
            GaveUpError: this program cannot read the command. The replica must stop, because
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
            command = self._read("command", request.command, COMMAND_LIMITS)
            result = session.results[request.sequence] = self.call("apply", command)
            comparer.commanded(request.command, result)
        return session.results[request.sequence]

    def query(self, query: object) -> bytes:
        """Return the packed result of the state machine's ``query``."""
        if not hasattr(self.machine, "query"):
            name = type(self.machine).__name__
            problem = f"{name} has no method query: add it, or send the read as a command"
            return pack(CommandFailed(problem), RESULT_LIMITS)
        return self.call("query", query)

    def _read(self, what: str, data: bytes, limits: Limits) -> Any:
        try:
            return unpack(data, limits)
        except WireError as problem:
            raise _too_old(f"{what} at position {self.applied_index}", problem) from problem

    def call(self, method: str, argument: object) -> bytes:
        """Call the user's code; return its packed result or exception.

        An exception does not stop the replica: the command is in the log, so it would stop all
        replicas at every start.
        """
        name = f"{type(self.machine).__name__}.{method}"
        try:
            result = getattr(self.machine, method)(argument)
        except BaseException as error:
            if _interrupts(error):
                raise
            if self.raises_assertions and isinstance(error, AssertionError):
                error.add_note(f"in {name} at position {self.applied_index}, for {argument!r:.300}")
                raise
            if method == "apply" and _disk_has_failed(error):
                raise  # other replicas have applied the command, and so will this one's next life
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
                self.addresses.pop(self.hosts.pop(step.member, ""), None)
            elif change.context:
                self.hosts[step.member] = change.context.decode()

    def snapshot(self) -> tuple[Any, bytes]:
        """Return the snapshot of the user's state machine, and its packed form.

        Raises:
            SnapshotFailed: the user's ``snapshot`` has failed.
        """
        if self.failure is not None:
            raise SnapshotFailed("the replica has failed in the middle of a command")
        try:
            snapshot = self.machine.snapshot()
            return snapshot, pack_snapshot(snapshot)
        except BaseException as error:
            if _interrupts(error):
                raise
            problem = f"{type(self.machine).__name__}.snapshot has failed: {text_of(error)}"
            self._log_exception(problem)
            raise SnapshotFailed(problem) from error

    def twin(self, snapshot: bytes | None = None) -> "ReplicatedState | None":
        """Return a state that logs nothing, with a new machine, from a packed snapshot if given.

        The result is None if the factory always returns the same machine.
        """
        twin = ReplicatedState(self._factory, lambda _: None)
        if twin.machine is self.machine:
            return None
        if snapshot is not None:
            twin.machine.restore(unpack(snapshot, SNAPSHOT_LIMITS))
        return twin

    def dump(self) -> Iterator[bytes]:
        """Return a snapshot of the present state, in pieces.

        Raises:
            SnapshotFailed: the user's ``snapshot`` has failed.
        """
        sessions = tuple(
            SavedSession(number, session.oldest, session.results)
            for number, session in self.sessions.items()
        )
        try:
            _, machine = self.snapshot()
            addresses = tuple(self.addresses.items())
        except SnapshotFailed as error:
            if self.raises_assertions and self.failure is None:
                raise ReplicasDiffer(str(error)) from error
            raise
        try:
            saved = SavedState(self.applied_index, self.hosts, sessions, machine, addresses)
            data = encode(saved, SNAPSHOT_LIMITS)
        except WireError as error:
            raise SnapshotFailed(text_of(error)) from error
        self.snapshot_bytes = len(data)
        return (data[start : start + _PIECE_BYTES] for start in range(0, len(data), _PIECE_BYTES))

    def restore(self, saved: SavedState) -> None:
        """Replace the state with a snapshot."""
        self.applied_index = saved.applied_index
        machine = self._factory()
        try:
            machine.restore(self._read("snapshot", saved.machine, SNAPSHOT_LIMITS))
        except AssertionError as error:
            if self.raises_assertions:
                raise
            raise GaveUpError(text_of(error)) from error
        self.machine = machine
        self.addresses = dict(saved.addresses)
        self.hosts = dict(saved.hosts)
        self.sessions = OrderedDict(
            (session.id, Session(session.oldest, dict(session.results)))
            for session in saved.sessions
        )


def _interrupts(error: BaseException) -> bool:
    """Return whether an error is a signal's or a test tool's, and so no answer of the user's code.

    That code never waits, so even a ``CancelledError`` is its own.
    """
    if isinstance(error, KeyboardInterrupt | SystemExit):
        return True
    package = type(error).__module__.partition(".")[0]
    # pytest's outcomes claim to be built in, but unlike those they have a ``pytrace``.
    of_tool = package in ("kactors", "hypothesis") or hasattr(error, "pytrace")
    return of_tool and not isinstance(error, Exception)


def _disk_has_failed(error: BaseException) -> bool:
    """Return whether an error has come from a disk, and not from a ``raise`` statement."""
    return (
        isinstance(error, OSError) and error.errno in _DISK_ERRORS and is_from_below_python(error)
    )


def _too_old(what: str, problem: WireError) -> GaveUpError:
    return GaveUpError(
        f"this replica cannot read the {what} of its group's log ({problem}). Start it with the "
        "version of the program that the others run, and it continues from there."
    )


class StateApplier(Applier[ReplicatedState, bytes | SessionExpired]):
    """Applies log entries to a `ReplicatedState`, and tells a `Comparer`."""

    def __init__(self, store: ReplicatedState, comparer: Comparer) -> None:
        super().__init__(store)
        self._comparer = comparer

    def apply_entry(
        self,
        entry: Entry,
        entered: Any,
        *,
        answered: bool,  # noqa: ARG002 - sessions need every result
    ) -> bytes | SessionExpired:
        """Apply one committed entry, and return its packed result."""
        state = self.store
        if state.failure is not None:
            raise state.failure  # other tasks may have a turn before the replica has ended
        try:
            result = self._execute(entry, entered)
        except Exception as error:
            state.failure = error
            raise
        self._comparer.applied(entry)
        return result

    def _execute(self, entry: Entry, entered: Any) -> bytes | SessionExpired:
        state = self.store
        state.applied_index = entry.index
        if entry.change is not None:
            state.change_members(entry.change)
            self.members_changed = True
        if not entry.data:
            return b""
        try:
            request = decode(entry.data) if entered is None else entered
        except WireError as problem:
            raise _too_old(f"entry at position {entry.index}", problem) from problem
        if isinstance(request, NewSession):
            return state.open_session(entry.index, request.sessions_max)
        if isinstance(request, MemberAddress):
            state.addresses[request.host] = request.address
            self.members_changed = True
            return b""
        assert isinstance(request, Submit), f"the log holds {request!r}, which is no command"
        return state.submit(request, self._comparer)

    def adopt(self, store: SavedState) -> None:
        """Replace the state with a leader's snapshot."""
        try:
            self.store.restore(store)
        except Exception as error:
            self.store.failure = error
            raise
        self._comparer.restored()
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

    #: Whether each snapshot begins a new segment; else a quiet group keeps deleted data for days.
    cuts_log_at_snapshots = False

    async def compact(self, snapshot: SnapshotMetadata, *, keep: int) -> None:
        """Remove the log entries that a saved snapshot covers."""
        await super().compact(snapshot, keep=keep)
        if self.cuts_log_at_snapshots:
            await self.wal.cut()

    @staticmethod
    def new_decoder() -> _Decoder:
        """Return a decoder for one snapshot."""
        return _Decoder()

    @staticmethod
    def empty_content() -> None:
        """Return None: a replica that joins has no state before the leader's snapshot."""
