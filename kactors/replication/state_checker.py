"""The comparison of replicas in a simulation, which fails the test at the first difference.

All replicas run in one process, so they need no messages: the first one that reaches a position of
the log records its state and its result, and every other one compares its own with them, also when
it applies the entry again after a restart. TigerBeetle's state checker works in the same way.

Replicas that never restart would agree even if ``snapshot`` or ``restore`` forgot something. So the
first replica also restores a *twin* from its snapshot. The twin must have the same state, and gets
the same commands and queries until the next comparison. A forgotten field shows as soon as it
changes a result or the state, while a cache that is rightly left out never does. The twin's clock
is far ahead, because replicas that apply a command in the same second would agree on the date.

Even a new replica starts from a snapshot, so all of them would lose what ``restore`` loses, and get
what ``snapshot`` changes. So each group also has two *originals*, which are never restored and get
all commands from the start, with the twin's clock. One shows its state; ``snapshot`` is never
called on the other, which shows only results.
"""

import json
import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, NoReturn, Protocol, runtime_checkable

import attrs

from kactors.actors.errors import text_of
from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice
from kactors.raft.messages import Entry
from kactors.replication.canonical import (
    Canonicalizer,
    Form,
    TooLargeError,
    digest,
    first_difference,
)
from kactors.replication.config import ELECTION_TICKS
from kactors.replication.errors import CommandFailed, ReplicasDiffer, SnapshotFailed
from kactors.replication.fingerprint import Fingerprint, fingerprint, version_of
from kactors.replication.state import ReplicatedState
from kactors.replication.values import COMMAND_LIMITS, RESULT_LIMITS, unpack
from kactors.runtime.clock import Clock

#: A state is compared after each entry up to this size, and beyond it less often in proportion.
_BYTES_PER_ENTRY: Final = 512
_VALUES_MAX: Final = 1_000_000
_RECORDS_MAX: Final = 40_000
#: A query may use chance; its results count only if it gives the same one so many times.
_REPETITIONS: Final = 30
_SHOWN_MAX: Final = 300
#: Over a year, and no whole number of any unit, so that each part of a time differs.
_TWIN_AHEAD_NS: Final = 34_567_891_234_567_891

_NO_SNAPSHOT: Final = "cannot be saved"
_NOT_DETERMINISTIC: Final = (
    "The state and the results must depend on the commands alone: not on a clock, random numbers, "
    "the host or a global variable, and query must change nothing."
)
_NOT_RESTORED: Final = (
    "Either snapshot or restore leaves out a part of the state, or apply depends on something "
    "else than the state and the command, such as a clock or random numbers."
)
_NOT_ORIGINAL: Final = (
    "Either restore loses a property of the state, such as a type, an order or a deque's maxlen, "
    "or snapshot changes the state, or __init__ or apply reads a clock or random numbers."
)


@runtime_checkable
class SimulatedHost(Protocol):
    """A host of a simulation, all of whose hosts share one kernel."""

    name: str
    clock: Clock
    kernel: Any


@attrs.frozen
class _State:
    """A state as one replica had it, with the hash of its snapshot's bytes."""

    host: str
    packed: bytes
    fingerprint: Fingerprint | None


@attrs.frozen
class _Witness:
    """A further instance of the state machine, with its name in errors and their likely cause."""

    state: ReplicatedState
    name: str = "a replica that was restored"
    cause: str = _NOT_RESTORED


@attrs.define
class _Shared:
    """What the replicas of one group share.

    Attributes:
        records: the first states and results, by version, index and term.
        originals: the originals, by the version that they run and the index and term that they
            have reached; None until they are made.
        has_sets: whether a set whose order can vary was seen in the state.
    """

    records: dict[object, Any] = attrs.field(factory=dict)
    originals: dict[object, list[_Witness]] | None = None
    has_sets: bool = False


class StateChecker:
    """Compares one simulated replica with the others; see `kactors.replication.state.Comparer`.

    Its methods raise `ReplicasDiffer`.

    Args:
        state: the state of the replica.
        host: its host.
        group: the ID of its group.
        term_at: returns the term of an entry of its log.
    """

    objection = ""

    def __init__(
        self,
        state: ReplicatedState,
        host: SimulatedHost,
        group: int,
        term_at: Callable[[int], int | None],
    ) -> None:
        self._state = state
        self._host, self._name = host, host.name
        # The kernel keeps this, since a global table would keep alive all that a factory refers to.
        groups = vars(host.kernel).setdefault("replica_groups", {})
        self._shared: _Shared = groups.setdefault(group, _Shared())
        self._state_key = ("state", version_of(state.machine))
        self._result_key = ("result", version_of(state.machine, "apply"))
        self._version = version_of(state.machine, "apply", "query")
        self._term_at = term_at
        self._twin: _Witness | None = None
        self._compared_data: bytes | None = None
        self._term: int | None = None
        self._stride = 1
        self._compared_index = 0
        self._idle_ticks = 0
        self._given_up = False
        self._latest: tuple[str, bytes] | None = None
        self._result: bytes | None = None

    def restored(self) -> None:
        """Compare a state that has come from a snapshot."""
        self._twin = self._latest = None
        self._term = self._term_at(self._state.applied_index)
        if self._shared.originals is None and self._state.applied_index:
            self._shared.originals = {self._position(): self._new_originals()}
        self._compare_states()

    def commanded(self, command: bytes, result: bytes) -> None:
        """Note a command of the entry that is being applied."""
        self._latest, self._result = ("command", command), result

    def applied(self, entry: Entry) -> None:
        """Compare the result of an entry, and the state if that is due."""
        before = (self._version, entry.index - 1, self._term)
        self._term, self._idle_ticks = entry.term, 0
        originals = self._shared.originals or {}
        moved = originals.pop(before, [])
        if moved:
            originals[self._position()] = moved
        result, self._result = self._result, None
        difference = None if result is None else self._compare_results(result, moved)
        # A difference of the states comes first, because it is usually the cause.
        if difference or entry.index % self._stride == 0:
            self._compare_states()
        if difference:
            self._fail(*difference)

    def queried(self, query: bytes, result: bytes) -> None:
        """Check that each witness gives the same answer, and that the query has changed nothing."""
        latest, self._latest = self._latest, ("query", query)
        for witness in filter(None, (self._twin, *self._originals())):
            other = _call(witness.state, "query", query)
            if (difference := self._results_differ(result, other)) and all(
                _call(self._state, "query", query) == result
                and _call(witness.state, "query", query) == other
                for _ in range(_REPETITIONS)
            ):
                self._fail(self._against_witness(witness, difference), witness.cause)
        if self._stride == 1:
            self._compare_states(keep_twin=True)
        self._latest = latest

    def ticked(self) -> None:
        """Compare a large state when the replica is idle, since a test may end there."""
        self._idle_ticks += 1
        if self._idle_ticks == ELECTION_TICKS and self._compared_index < self._state.applied_index:
            self._compare_states()

    def _position(self) -> object:
        return self._version, self._state.applied_index, self._term

    def _originals(self) -> list[_Witness]:
        """Return the originals if they are at this replica's position and run its code."""
        return (self._shared.originals or {}).get(self._position(), [])

    def _new_originals(self) -> list[_Witness]:
        if self._state.sessions:  # the disks have come from elsewhere
            self._warn(
                "is not compared with an instance that was never restored, because the disks "
                "already hold commands: start the replicas with empty disks to get this check"
            )
            return []
        with self._clock_ahead():
            shown, untouched = self._state.twin(), self._state.twin()
        if shown is None or untouched is None:
            self._warn(
                "is not compared with further instances: its factory must make a new one at each "
                "call, so pass the class itself to Replica"
            )
            return []
        return [
            _Witness(shown, "an instance that was never restored", _NOT_ORIGINAL),
            _Witness(untouched, "an instance that was never saved or restored", _NOT_ORIGINAL),
        ]

    @contextmanager
    def _clock_ahead(self) -> Iterator[None]:
        clock = self._host.clock
        self._host.clock = Clock(
            lambda: clock.monotonic_ns() + _TWIN_AHEAD_NS, offset_ns=clock.offset_ns
        )
        try:
            yield
        finally:
            self._host.clock = clock

    def _record(self, key: object, make: Callable[[], Any]) -> Any:
        """Return the record for the present position, which the first replica makes."""
        records, key = self._shared.records, (key, self._state.applied_index, self._term)
        if key not in records:
            if len(records) >= _RECORDS_MAX:
                for old in list(records)[: _RECORDS_MAX // 4]:
                    del records[old]
            records[key] = make()
        return records[key]

    def _compare_results(self, result: bytes, originals: list[_Witness]) -> tuple[str, str] | None:
        """Give the command to the witnesses; return a difference of the results with its cause."""
        assert self._latest is not None, "a result has its command"
        _, command = self._latest
        witnesses = [*filter(None, (self._twin, *originals))]
        with self._clock_ahead():
            others = [_call(witness.state, "apply", command) for witness in witnesses]
        for witness, other in zip(witnesses, others, strict=True):
            if difference := self._results_differ(result, other):
                return self._against_witness(witness, difference), witness.cause
        host, other = self._record(self._result_key, lambda: (self._name, result))
        if difference := self._results_differ(result, other):
            return self._against(host, difference), _NOT_DETERMINISTIC
        return None

    def _results_differ(self, own: bytes, other: bytes) -> tuple[str, str, str] | None:
        if own == other:
            return None
        left, right = _form_of_result(own), _form_of_result(other)
        if left != right and self._has_sets():
            left, right = (_form_of_result(data, ordered=False) for data in (own, other))
        return None if left == right else first_difference("the result", left, right)

    def _has_sets(self) -> bool:
        """Return whether a result may have the order of a set, which `restore` can change."""
        if not self._shared.has_sets:
            # The command may have removed the set, so an earlier state counts, too.
            states = (self._state, self._state.twin(self._compared_data))
            self._shared.has_sets = any(_holds_set(state.machine) for state in states if state)
        return self._shared.has_sets

    def _compare_states(self, *, keep_twin: bool = False) -> None:
        state = self._state
        self._compared_index = state.applied_index
        if self._given_up or not state.applied_index or state.failure is not None:
            return
        snapshot, data = self._snapshot()
        self._compared_data = data
        self._stride = 1 << (len(data) // _BYTES_PER_ENTRY).bit_length()
        packed = digest(data)
        made: list[_State] = []  # only the first replica, or one with other bytes, needs the forms

        def own() -> _State:
            if not made:
                forms = fingerprint(state.machine, snapshot, _VALUES_MAX)
                made.append(_State(self._name, packed, forms))
            return made[0]

        first: _State = self._record(self._state_key, own)
        is_first = bool(made)
        if first.packed != packed and (difference := self._states_differ(own(), first)):
            self._fail(self._against(first.host, difference), _NOT_DETERMINISTIC)
        if not keep_twin:
            self._compare_witness(self._twin, packed, own)
            self._twin = None
        if is_first:
            self._check_snapshot_changes_nothing(data, own())
            self._restore_twin(data)
            self._compare_witness(self._twin, packed, own)
            # Without attributes, equal states could differ in the layout that a restore gives
            # them, as the pages of a database do.
            if (forms := own().fingerprint) and forms.attributes and self._originals():
                self._compare_witness(self._originals()[0], packed, own)

    def _snapshot(self) -> tuple[Any, bytes]:
        try:
            return self._state.snapshot()
        except SnapshotFailed as error:
            self._fail(str(error), "A real group could not shorten its log.", _NO_SNAPSHOT)

    def _check_snapshot_changes_nothing(self, data: bytes, before: _State) -> None:
        snapshot, again = self._snapshot()
        if again == data or before.fingerprint is None:
            return
        after = fingerprint(self._state.machine, snapshot, _VALUES_MAX)
        # A snapshot that differs every time, as an encrypted one does, shows nothing.
        if after and after.snapshot != before.fingerprint.snapshot and self._snapshot()[1] == again:
            place, one, other = first_difference(
                "snapshot()", json.loads(before.fingerprint.snapshot), json.loads(after.snapshot)
            )
            problem = f"{place} is {one}, but {other} when it is called again"
            self._fail(problem, "snapshot must not change the state.", _NO_SNAPSHOT)

    def _restore_twin(self, data: bytes) -> None:
        try:
            twin = self._state.twin(data)
        except Exception as error:  # noqa: BLE001 - it becomes the context of the failure
            problem = f"restore cannot take the snapshot of {self._name}: {text_of(error)}"
            self._fail(problem, "A replica could not start again.")
        self._twin = None if twin is None else _Witness(twin)

    def _compare_witness(
        self, witness: _Witness | None, packed: bytes, own: Callable[[], _State]
    ) -> None:
        if witness is None or self._given_up:
            return
        try:
            snapshot, data = witness.state.snapshot()
        except SnapshotFailed as error:
            self._fail(f"on {witness.name}, {error}", witness.cause)
        if digest(data) != packed:
            other = _State("", b"", fingerprint(witness.state.machine, snapshot, _VALUES_MAX))
            if difference := self._states_differ(own(), other):
                self._fail(self._against_witness(witness, difference), witness.cause)

    def _states_differ(self, own: _State, other: _State) -> tuple[str, str, str] | None:
        left, right = own.fingerprint, other.fingerprint
        if left is None or right is None:
            self._given_up, self._twin = True, None
            self._warn(
                "is no longer compared with that of other replicas: it is too deeply nested, or "
                f"has more than {_VALUES_MAX} values; use a smaller state in this test"
            )
            return None
        if left.matches(right):
            return None
        difference = first_difference(
            "snapshot()", json.loads(left.snapshot), json.loads(right.snapshot)
        )
        if left.attributes and right.attributes:
            # The attributes have names, but one that differs may be just another layout.
            named = first_difference(
                "self", json.loads(left.attributes), json.loads(right.attributes)
            )
            if named[1:] == difference[1:]:
                return named
        return difference

    def _warn(self, text: str) -> None:
        name = type(self._state.machine).__name__
        warning = Notice("state-not-compared", f"the state of {name} {text}", machine=name)
        warnings.warn(UntestedWarning(warning), stacklevel=1)

    def _against(self, host: str, difference: tuple[str, str, str]) -> str:
        place, own, other = difference
        where = f"on {host}" if host != self._name else "when it was at this position before"
        return f"{place} is {own} on {self._name}, but {other} {where}"

    def _against_witness(self, witness: _Witness, difference: tuple[str, str, str]) -> str:
        place, own, other = difference
        return f"{place} is {own} on {self._name}, but {other} on {witness.name}"

    def _fail(self, difference: str, cause: str, fault: str = "differ") -> NoReturn:
        when = "at the start from a snapshot"
        if self._latest is not None:
            kind, data = self._latest
            when = f"after the {kind} {repr(unpack(data, COMMAND_LIMITS))[:_SHOWN_MAX]}"
        raise ReplicasDiffer(
            f"the replicas of {type(self._state.machine).__name__} {fault} at position "
            f"{self._state.applied_index} of the log, {when}: {difference.rstrip('.')}. {cause}"
        )


def _call(state: ReplicatedState, method: str, data: bytes) -> bytes:
    argument = unpack(data, COMMAND_LIMITS)
    return state.query(argument) if method == "query" else state.call(method, argument)


def _holds_set(machine: object) -> bool:
    canonicalizer = Canonicalizer(_VALUES_MAX)
    try:
        canonicalizer.form([machine, getattr(machine, "__dict__", None)])
    except TooLargeError, RecursionError:
        return True
    return any(size > 1 for size in canonicalizer.set_sizes)


def _form_of_result(data: bytes, *, ordered: bool = True) -> Form:
    result = unpack(data, RESULT_LIMITS)
    if isinstance(result, CommandFailed):
        return result.problem.partition(":")[0]  # the rest may have addresses of objects
    canonicalizer = Canonicalizer(sys.maxsize)
    canonicalizer.unordered = range(0 if ordered else sys.maxsize)
    return canonicalizer.form(result)
