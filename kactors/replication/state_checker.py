"""The comparison of replicas in a simulation, which fails the test at the first difference.

All replicas run in one process, so they need no messages: the first one that reaches a position of
the log records its state and its result, and every other one compares its own with them, also when
it applies the entry again after a restart. TigerBeetle's state checker works in the same way.

Replicas that never restart would agree even if ``snapshot`` or ``restore`` forgot something. So the
first replica also restores a *twin* from its snapshot. The twin must have the same state, and gets
the same commands and queries until the next comparison. A forgotten field shows as soon as it
changes a result or the state, while a cache that is rightly left out never does. The twin's clock
is far ahead, because replicas that apply a command in the same second would agree on the date.
"""

import json
import sys
from collections.abc import Callable
from typing import Any, Final, NoReturn, Protocol, runtime_checkable
from weakref import WeakKeyDictionary

import attrs

from kactors.actors.errors import text_of
from kactors.raft.messages import Entry
from kactors.replication.canonical import Canonicalizer, Form, digest, first_difference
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

_NOT_DETERMINISTIC: Final = (
    "The state and the results must depend on the commands alone: not on a clock, random numbers, "
    "the host or a global variable, and query must change nothing."
)
_NOT_RESTORED: Final = (
    "Either snapshot or restore leaves out a part of the state, or apply depends on something "
    "else than the state and the command, such as a clock or random numbers."
)


@runtime_checkable
class SimulatedHost(Protocol):
    """A host of a simulation, all of whose hosts share one kernel."""

    name: str
    clock: Clock
    kernel: object


@attrs.frozen
class _State:
    """A state as one replica had it, with the hash of its snapshot's bytes."""

    host: str
    packed: bytes
    fingerprint: Fingerprint | None


#: The first states and results of each simulation, by group, version, index and term.
_records: Final[WeakKeyDictionary[object, dict[object, Any]]] = WeakKeyDictionary()


class StateChecker:
    """Compares one simulated replica with the others; see `kactors.replication.state.Comparer`.

    Its methods raise `ReplicasDiffer`.

    Args:
        state: the state of the replica.
        host: its host.
        group: the ID of its group.
        term_at: returns the term of an entry of its log.
        warn: called with a message if states cannot be compared.
    """

    objection = ""

    def __init__(
        self,
        state: ReplicatedState,
        host: SimulatedHost,
        group: int,
        term_at: Callable[[int], int | None],
        warn: Callable[[str], None],
    ) -> None:
        self._state = state
        self._host, self._name = host, host.name
        self._records = _records.setdefault(host.kernel, {})
        self._state_key = ("state", group, version_of(state.machine))
        self._result_key = ("result", group, version_of(state.machine, "apply"))
        self._term_at = term_at
        self._warn = warn
        self._twin: ReplicatedState | None = None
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
        self._compare_states()

    def commanded(self, command: bytes, result: bytes) -> None:
        """Note a command of the entry that is being applied."""
        self._latest, self._result = ("command", command), result

    def applied(self, entry: Entry) -> None:
        """Compare the result of an entry, and the state if that is due."""
        self._term, self._idle_ticks = entry.term, 0
        result, self._result = self._result, None
        difference = None if result is None else self._compare_results(result)
        # A difference of the states comes first, because it is usually the cause.
        if difference or entry.index % self._stride == 0:
            self._compare_states()
        if difference:
            self._fail(*difference)

    def queried(self, query: bytes, result: bytes) -> None:
        """Check that the twin gives the same answer, and that the query has changed nothing."""
        latest, self._latest = self._latest, ("query", query)
        if (twin := self._twin) is not None:
            other = _call(twin, "query", query)
            if (difference := _results_differ(result, other)) and all(
                (_call(self._state, "query", query), _call(twin, "query", query)) == (result, other)
                for _ in range(_REPETITIONS)
            ):
                self._fail(self._against_twin(difference), _NOT_RESTORED)
        if self._stride == 1:
            self._compare_states(keep_twin=True)
        self._latest = latest

    def ticked(self) -> None:
        """Compare a large state when the replica is idle, since a test may end there."""
        self._idle_ticks += 1
        if self._idle_ticks == ELECTION_TICKS and self._compared_index < self._state.applied_index:
            self._compare_states()

    def _record(self, key: object, make: Callable[[], Any]) -> Any:
        """Return the record for the present position, which the first replica makes."""
        records, key = self._records, (key, self._state.applied_index, self._term)
        if key not in records:
            if len(records) >= _RECORDS_MAX:
                for old in list(records)[: _RECORDS_MAX // 4]:
                    del records[old]
            records[key] = make()
        return records[key]

    def _compare_results(self, result: bytes) -> tuple[str, str] | None:
        """Give the command to the twin; return a difference of the results with its cause."""
        assert self._latest is not None, "a result has its command"
        if self._twin is not None:
            clock = self._host.clock
            self._host.clock = Clock(
                lambda: clock.monotonic_ns() + _TWIN_AHEAD_NS, offset_ns=clock.offset_ns
            )
            try:
                other = _call(self._twin, "apply", self._latest[1])
            finally:
                self._host.clock = clock
            if difference := _results_differ(result, other):
                return self._against_twin(difference), _NOT_RESTORED
        host, other = self._record(self._result_key, lambda: (self._name, result))
        if difference := _results_differ(result, other):
            return self._against(host, difference), _NOT_DETERMINISTIC
        return None

    def _compare_states(self, *, keep_twin: bool = False) -> None:
        state = self._state
        self._compared_index = state.applied_index
        if self._given_up or not state.applied_index:
            return
        try:
            snapshot, data = state.snapshot()
        except SnapshotFailed:
            self._give_up("its snapshot has failed")
            return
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
            self._compare_twin(packed, own)
            self._twin = None
        if is_first:
            self._restore_twin(data)
            self._compare_twin(packed, own)

    def _restore_twin(self, data: bytes) -> None:
        try:
            self._twin = self._state.twin(data)
        except Exception as error:  # noqa: BLE001 - it becomes the context of the failure
            problem = f"restore cannot take the snapshot of {self._name}: {text_of(error)}"
            self._fail(problem, "A replica could not start again.")

    def _compare_twin(self, packed: bytes, own: Callable[[], _State]) -> None:
        if self._twin is None:
            return
        try:
            snapshot, data = self._twin.snapshot()
        except SnapshotFailed as error:
            self._fail(f"after restore, {error}", _NOT_RESTORED)
        if digest(data) != packed:
            twin = _State("", b"", fingerprint(self._twin.machine, snapshot, _VALUES_MAX))
            if difference := self._states_differ(own(), twin):
                self._fail(self._against_twin(difference), _NOT_RESTORED)

    def _states_differ(self, own: _State, other: _State) -> tuple[str, str, str] | None:
        left, right = own.fingerprint, other.fingerprint
        if left is None or right is None:
            self._give_up(f"it is too deeply nested, or has more than {_VALUES_MAX} values")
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

    def _give_up(self, reason: str) -> None:
        self._given_up, self._twin = True, None
        self._warn(f"the state is no longer compared with that of other replicas: {reason}")

    def _against(self, host: str, difference: tuple[str, str, str]) -> str:
        place, own, other = difference
        where = f"on {host}" if host != self._name else "when it was at this position before"
        return f"{place} is {own} on {self._name}, but {other} {where}"

    def _against_twin(self, difference: tuple[str, str, str]) -> str:
        place, own, other = difference
        return f"{place} is {own} on {self._name}, but {other} on a replica that was restored"

    def _fail(self, difference: str, cause: str) -> NoReturn:
        when = "at the start from a snapshot"
        if self._latest is not None:
            kind, data = self._latest
            when = f"after the {kind} {repr(unpack(data, COMMAND_LIMITS))[:_SHOWN_MAX]}"
        raise ReplicasDiffer(
            f"the replicas of {type(self._state.machine).__name__} differ at position "
            f"{self._state.applied_index} of the log, {when}: {difference}. {cause}"
        )


def _call(state: ReplicatedState, method: str, data: bytes) -> bytes:
    argument = unpack(data, COMMAND_LIMITS)
    return state.query(argument) if method == "query" else state.call(method, argument)


def _results_differ(own: bytes, other: bytes) -> tuple[str, str, str] | None:
    if own == other:
        return None
    left, right = _form_of_result(own), _form_of_result(other)
    return None if left == right else first_difference("the result", left, right)


def _form_of_result(data: bytes) -> Form:
    result = unpack(data, RESULT_LIMITS)
    if isinstance(result, CommandFailed):
        return result.problem.partition(":")[0]  # the rest may have addresses of objects
    canonicalizer = Canonicalizer(sys.maxsize)
    canonicalizer.unordered = range(sys.maxsize)  # any list may have the order of a set
    return canonicalizer.form(result)
