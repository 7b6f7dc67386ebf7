"""The workload of registers: reads, writes and compare-and-sets of keys.

Theory of operation
===================

The loss of a write shows only until another write replaces it. So a few *shared* keys are written
again and again, but only after their value has been read back since the last fault began or ended.
All other writes get a key of their own, and every key is read at the end.

Of two puts that overlap, either may replace the other unread, so only runs with bursts have such.
A write without an answer overlaps with all later ones, so in other runs it retires its key. In any
run, several open writes retire it, as the search for an order takes exponential time in them.

A read of an older value may be a stale read or a lost write. The last read of its key decides.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain, count
from math import inf
from typing import Any, Final

import attrs

from kactors.checking import Cas, Get, Operation, Put
from kactors.checking.linearizability import Failure
from kactors.checking.symptoms import LOST_WRITE, STALE_READ
from kactors.evidence.notice import Notice
from kactors.runtime import Random, stream
from kactors.testing.stores.history import check_history
from kactors.testing.stores.schedule import Schedule
from kactors.testing.stores.store import Store
from kactors.testing.stores.workload import (
    FINAL_CLIENT,
    Action,
    Checked,
    Request,
    Violation,
    Workload,
    WrongAnswer,
)

#: A key gets no further write once this many of its writes have no answer.
_OPEN_WRITES_MAX: Final = 4


@attrs.define
class _Key:
    """The state of a key, as far as the clients know it.

    Attributes:
        last_write: the write that was acknowledged last.
        read_back_ns: when the latest read that returned its value was sent; None if there is none.
        open_writes: the number of writes that wait for an answer, or will never get one.
        is_retired: whether it keeps its value until the end.
    """

    last_write: Operation | None = None
    read_back_ns: int | None = None
    open_writes: int = 0
    is_retired: bool = False


class Registers(Workload):
    """Chooses keys so that every acknowledged write is checked.

    Args:
        last_change_ns: returns the time at which a fault has most recently begun or ended.

    Attributes:
        keys: all keys so far, in the order of their first use.
        newest: the key of the write that was acknowledged last.
    """

    def __init__(self, store: Store, schedule: Schedule, last_change_ns: Callable[[], int]) -> None:
        self._may_overlap = schedule.burst > 1
        self._has_accepted_findings = bool(schedule.accepted)
        self._promise = store.promise
        self._members = tuple(store.members)
        self._last_change_ns = last_change_ns
        self._chance = stream(schedule.seed, "keys")
        self._names = chain(("x", "y"), (f"k{number}" for number in count(2)))
        self._states: dict[str | bytes, _Key] = {}
        self.keys: list[str] = []
        self._shared = [self._new_key() for _ in range(schedule.keys)]
        self.newest = self.keys[0]
        #: The value that each client has last read from each key.
        self._seen: dict[tuple[str, str | bytes], Any] = {}
        #: Known after the first request, since a function may make the user's clients.
        self._has_cas = False

    def draw(self, client: str, number: int, chance: Random) -> Request:
        """Return a read in two cases of five, and else a write or a compare-and-set."""
        place, member = chance.below(len(self._shared)), chance.choice(self._members)
        kind, value = chance.below(5), f"{client}.{number}"
        key = self._shared_key(place)
        if kind < 2:
            return Request(member, Get(self._key_to_read(key)))
        if kind == 4 and self._has_cas and (seen := self._seen.get((client, key))) is not None:
            # It replaces a value only if that is there, so it cannot hide a loss.
            return Request(member, self._opened(Cas(key, seen, value)))
        key = key if self._may_be_replaced(key) else self._new_key()
        return Request(member, self._opened(Put(key, value)))

    def separate_writes(self, values: Iterator[str]) -> Iterator[Put]:
        """Yield writes to one new key."""
        key = self._new_key()
        return (Put(key, value) for value in values)

    def late_read(self, action: Action) -> Action:
        """Return a read of the key that a member which was away is most likely to have missed."""
        del action
        return Get(self.newest)

    def perform(self, connection: Any, action: Get | Put | Cas) -> str | bool | None:
        """Call ``read``, ``write`` or ``cas``."""
        self._has_cas = hasattr(connection, "cas")
        if isinstance(action, Put):
            connection.write(action.key, action.value)
            return None
        if isinstance(action, Cas):
            done = connection.cas(action.key, action.expected, action.new)
            if not isinstance(done, bool):
                raise WrongAnswer(f"cas has returned {done!r}: return True or False")
            return done
        value = connection.read(action.key)
        if not isinstance(value, str | None):
            raise WrongAnswer(f"read has returned {value!r}: return a string, or None for no value")
        return value

    def is_read(self, action: Action) -> bool:
        """Return whether an action is a `Get`."""
        return isinstance(action, Get)

    def final_reads(self) -> Iterator[Get]:
        """Yield a read of each key."""
        return map(Get, tuple(self.keys))

    def lacks_writes(self, history: Sequence[Operation]) -> bool:
        """Return whether a key has an older value than it should have, or none."""
        return bool(lost_writes(history))

    def check(self, history: Sequence[Operation], *, is_read: bool) -> Checked:
        """Check that the history is linearizable, apart from the reads that may be stale."""
        del is_read  # a key that was not read shows no loss
        lost, last_reads = lost_writes(history), _last_reads(history)
        if self._promise == "durable":
            history = [
                operation
                for operation in history
                if operation.client == FINAL_CLIENT or not isinstance(operation.action, Get)
            ]
        losses, history = _separate_losses(history, lost, last_reads)
        result = check_history(history, all_parts=self._has_accepted_findings)
        failures = result.failures
        if failures and self._has_accepted_findings:  # wrong reads would hide a wrong cas
            writes = [operation for operation in history if not isinstance(operation.action, Get)]
            failures += check_history(writes).failures
        failures = tuple(_judged_by_last_read(failure, last_reads) for failure in failures)
        violations = [self._violation(failure) for failure in (*losses, *failures)]
        return Checked(violations, result.undecided)

    def _violation(self, failure: Failure) -> Violation:
        text = f"not {self._promise}: {failure}{_witness(failure)}"
        finding = Notice("not-linearizable", text, symptom=failure.symptom)
        return Violation(self._promise, failure.symptom, finding)

    def note(self, operation: Operation) -> None:
        """Remember what was acknowledged, and what was read back."""
        action = operation.action
        assert isinstance(action, Get | Put | Cas), "it notes only its own actions"
        state = self._states[action.key]
        if not isinstance(action, Get):
            state.open_writes -= 1
            if self.is_write(operation):
                state.last_write, state.read_back_ns = operation, None
                self.newest = str(action.key)
        else:
            self._seen[operation.client, action.key] = operation.result
            write = state.last_write
            if write is not None and operation.call_ns >= (write.return_ns or 0):
                state.read_back_ns = operation.call_ns
                # The write may be lost, or an overlapping one has won. The final read decides.
                state.is_retired |= operation.result != written_value(write)

    def note_no_answer(self, action: Get | Put | Cas) -> None:
        """Retire the key of a write that may still happen, unless writes may overlap."""
        if not isinstance(action, Get) and not self._may_overlap:
            self._states[action.key].is_retired = True

    def give_up(self, action: Get | Put | Cas) -> None:
        """Note that a write is no longer open."""
        if not isinstance(action, Get):
            self._states[action.key].open_writes -= 1

    def _new_key(self) -> str:
        key = next(self._names)
        self._states[key] = _Key()
        self.keys.append(key)
        return key

    def _shared_key(self, place: int) -> str:
        state = self._states[self._shared[place]]
        if state.is_retired or state.open_writes >= _OPEN_WRITES_MAX:
            self._shared[place] = self._new_key()
        return self._shared[place]

    def _key_to_read(self, shared: str) -> str:
        """Return a shared key, the newest one, or seldom any; a stale member lacks the newest."""
        keys = (shared, self.newest, self._chance.choice(self.keys))
        return self._chance.choices(keys, (4, 3, 1))[0]

    def _may_be_replaced(self, key: str) -> bool:
        state = self._states[key]
        if state.open_writes and not self._may_overlap:
            return False
        if state.last_write is None:
            return True
        return state.read_back_ns is not None and state.read_back_ns > self._last_change_ns()

    def _opened(self, write: Put | Cas) -> Put | Cas:
        self._states[write.key].open_writes += 1
        return write


def lost_writes(history: Sequence[Operation]) -> list[Operation]:
    """Return the acknowledged writes of keys that had an older value, or none, at the end."""
    answered = [operation for operation in history if operation.return_ns is not None]
    last_reads = _last_reads(answered)
    # A write without an answer, too, has happened once somebody has read its value.
    written_by_ns: dict[object, float] = {}
    for operation in answered:
        value = operation.result if isinstance(operation.action, Get) else written_value(operation)
        written_by_ns[value] = min(written_by_ns.get(value, inf), operation.return_ns or 0)
    expected = {
        one.action.new: one.action.expected for one in history if isinstance(one.action, Cas)
    }
    chains = {key: _chain_to(read.result, expected) for key, read in last_reads.items()}
    since_ns = {
        key: min(written_by_ns.get(value, inf) for value in values)
        for key, values in chains.items()
    }
    lost = []
    for write in answered:
        key, value = _key_of(write), written_value(write)
        read = last_reads.get(key)
        if read is None or value is None or write.result is False:
            continue
        is_older = read.result is None or since_ns[key] < write.call_ns
        if is_older and value not in chains[key] and (write.return_ns or 0) < read.call_ns:
            lost.append(write)
    return lost


def _chain_to(value: object, expected: Mapping[Any, object]) -> set[object]:
    """Return a value with those that compare-and-sets led to it from; no write came between them.

    Args:
        expected: the value that each compare-and-set has expected, by its new one.
    """
    values = {value}
    while value in expected and (value := expected[value]) not in values:
        values.add(value)
    return values


def _last_reads(history: Sequence[Operation]) -> dict[object, Operation]:
    """Return the final client's last answered read of each key."""
    return {
        operation.action.key: operation
        for operation in history
        if operation.client == FINAL_CLIENT
        and isinstance(operation.action, Get)
        and operation.return_ns is not None
    }


def _separate_losses(
    history: Sequence[Operation], lost: Sequence[Operation], last_reads: Mapping[object, Operation]
) -> tuple[list[Failure], Sequence[Operation]]:
    """Return the failure that shows lost writes, if any, and the history without its reads.

    The reads that show a loss and the others are checked apart, so that neither hides the other.
    """
    survivors = {key: last_reads[key].result for key in map(_key_of, lost)}
    showing, others = [], []
    for operation in history:
        key, is_get = _key_of(operation), isinstance(operation.action, Get)
        shows_loss = is_get and key in survivors and operation.result == survivors[key]
        if not shows_loss:
            others.append(operation)
        if shows_loss or (key in survivors and not is_get):
            showing.append(operation)
    for failure in check_history(showing, all_parts=True).failures:
        if failure.symptom in {STALE_READ, LOST_WRITE}:
            return [attrs.evolve(failure, symptom=LOST_WRITE)], others
    return [], history


def _judged_by_last_read(failure: Failure, last_reads: Mapping[object, Operation]) -> Failure:
    """Call a read that has found nothing a stale one if its key has a value at the end."""
    last_read = last_reads.get(_key_of(failure.blocked))
    if failure.symptom == LOST_WRITE and last_read is not None and last_read.result is not None:
        return attrs.evolve(failure, symptom=STALE_READ)
    return failure


def _key_of(operation: Operation) -> object:
    return getattr(operation.action, "key", None)


def _witness(failure: Failure) -> str:
    """Return the end of a sentence with the read that shows that an unanswered write was made."""
    writes = [one for one in failure.linearization if not isinstance(one.action, Get)]
    if not writes or not writes[-1].unknown or failure.linearization[-1] is writes[-1]:
        return ""
    return f", whose write had no answer by then, but was seen by {failure.linearization[-1]}"


def written_value(write: Operation) -> object:
    """Return the value that a put or a compare-and-set asks to write; None for a read."""
    match write.action:
        case Put(value=value) | Cas(new=value):
            return value
    return None
