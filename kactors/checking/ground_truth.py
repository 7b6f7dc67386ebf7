"""Comparison of responses with the known state at their revision.

In the simulated world the replicated log is available. So no search is necessary: one pass over the
log reconstructs the state at each revision, and every response is compared with the state at its
revision. That takes linear time (plus sorting), where the search of `linearizability` may take
exponential time. It also detects more errors: writes that were applied twice, or without a request.

Source: etcd validates watches and serializable reads by replaying persisted requests
(``tests/robustness/validate`` in that repository).
"""

import enum
from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise

import attrs

from kactors.checking.actions import (
    Action,
    Get,
    Key,
    Result,
    Value,
    agrees,
    keys_of,
    only_reads,
    perform,
)
from kactors.checking.errors import MalformedLog
from kactors.checking.model import action_of
from kactors.checking.operation import Operation, time_text
from kactors.checking.timeline import timeline, with_usable_numbers


@attrs.frozen(kw_only=True)
class Applied:
    """One entry of the reference log.

    Attributes:
        revision: the revision, which increases from entry to entry, possibly with gaps.
        action: the executed action.
        at_ns: when the entry was first applied by any member, on the history's clock; None if
            unknown.
    """

    revision: int
    action: Action
    at_ns: int | None = None


class Breach(enum.StrEnum):
    """The ways in which an operation can contradict the log."""

    NO_REVISION = "an answer without a revision"
    UNKNOWN_REVISION = "an answer from a revision that does not exist"
    LOST = "an acknowledged write that is not in the log"
    SHARED = "two acknowledged writes at one revision"
    WRONG_ANSWER = "an answer that differs from the state"
    STALE = "an answer older than what had been answered before the call"
    EARLY = "a write applied before it was called"
    LATE = "an answer given before it was true"
    UNASKED = "a write that nobody asked for"


@attrs.frozen(kw_only=True)
class Violation:
    """A contradiction between a history and the reference log.

    Attributes:
        breach: the kind of contradiction.
        text: a description with the operations and revisions.
        operation: the operation; None for a log entry without a request.
        revision: the revision in the log; None if the response contains none.
    """

    breach: Breach
    text: str
    operation: Operation | None = None
    revision: int | None = None

    def __str__(self) -> str:
        return f"{self.breach}: {self.text}"


def check_ground_truth(
    log: Sequence[Applied],
    operations: Sequence[Operation],
    *,
    initial_revision: int = 1,
    complete: bool = True,
) -> list[Violation]:
    """Return all contradictions between ``operations`` and ``log``; empty if there are none.

    Each completed operation must contain the revision of its response. A write that changed
    something must be the log entry at that revision; any other operation is compared with the state
    after it. A response must not be older than one that was returned before the call, nor, if the
    log contains times, newer than its own return. A serializable read may be outdated, but must
    match an existing revision.

    Args:
        log: all writes in order, beginning with an empty store.
        operations: the operations of clients, in any order.
        initial_revision: the revision of the empty store.
        complete: whether the history contains the requests of all clients, so that a log entry
            without an operation is a violation.

    Raises:
        MalformedLog: revisions do not increase, or times decrease or are partly missing.
        TypeError: an action is not one of `kactors.checking.actions`.
    """
    _validate_log(log)
    truth = _Truth(log, operations, initial_revision)
    violations = truth.replay()
    violations += _real_time_order(truth.positions, operations)
    if complete:
        violations += _check_unanswered_entries(truth, operations)
    return violations


def _validate_log(log: Sequence[Applied]) -> None:
    timed = [entry.at_ns for entry in log if entry.at_ns is not None]
    if len(timed) not in (0, len(log)):
        raise MalformedLog(
            f"{len(timed)} of {len(log)} entries have a time: record it for all or for none"
        )
    for earlier, later in pairwise(log):
        if later.revision <= earlier.revision:
            raise MalformedLog(
                f"revision {later.revision} follows {earlier.revision}: "
                f"give each entry once, in order"
            )
        if later.at_ns is not None and earlier.at_ns is not None and later.at_ns < earlier.at_ns:
            raise MalformedLog(
                f"revision {later.revision} was applied at {time_text(later.at_ns)}, before "
                f"revision {earlier.revision} at {time_text(earlier.at_ns)}: record when each was "
                "first applied"
            )


class _Truth:
    """The replay of the log.

    Positions are ``2 * revision``, plus 1 for operations that only read.
    """

    def __init__(
        self, log: Sequence[Applied], operations: Sequence[Operation], initial_revision: int
    ) -> None:
        self.log = log
        self.last = max(initial_revision, log[-1].revision if log else 0)
        self.operations = operations
        self.store: dict[Key, Value] = {}
        #: operation -> its place in the one order of everything, if it has one.
        self.positions: dict[int, int] = {}
        #: entry -> the operation that was acknowledged with it.
        self.claimed: dict[int, int] = {}
        self.answered = sorted(
            (
                index
                for index, operation in enumerate(operations)
                if operation.return_ns is not None and operation.error is None
            ),
            key=lambda index: (operations[index].revision is not None, operations[index].revision),
        )

    def replay(self) -> list[Violation]:
        """Compare all responses with the state at their revision."""
        violations: list[Violation] = []
        waiting = iter([*self.answered, None])
        index = next(waiting)
        while index is not None and self.operations[index].revision is None:
            violations.append(
                _violation(
                    Breach.NO_REVISION, self.operations[index], "record the revision of each answer"
                )
            )
            index = next(waiting)
        for number in range(-1, len(self.log)):
            answer: Result = None
            if number >= 0:
                answer = perform(self.store, self.log[number].action)
            is_last = number + 1 == len(self.log)
            after = self.last + 1 if is_last else self.log[number + 1].revision
            while index is not None and self._revision_of(index) < after:
                violations += self._judge(index, number, answer)
                index = next(waiting)
        while index is not None:
            text = f"the store has only reached revision {self.last}"
            violations.append(_violation(Breach.UNKNOWN_REVISION, self.operations[index], text))
            index = next(waiting)
        return violations

    def _revision_of(self, index: int) -> int:
        revision = self.operations[index].revision
        assert revision is not None
        return revision

    def _judge(self, index: int, number: int, entry_answer: Result) -> Iterator[Violation]:
        """Check one operation against the store after log entry ``number`` (-1: initial state)."""
        operation = self.operations[index]
        action, claim = action_of(operation), operation.result
        assert operation.revision is not None
        is_there = number >= 0 and self.log[number].revision == operation.revision
        is_entry = (
            is_there and self.log[number].action == action and agrees(action, claim, entry_answer)
        )
        if is_entry and not only_reads(action, claim):
            yield from self._claim_entry(index, number)
            return
        answer = self._ask(action)
        if agrees(action, claim, answer) and only_reads(action, answer):
            self.positions[index] = 2 * operation.revision + 1
            yield from self._check_state_existed(operation, number)
        elif only_reads(action, claim):
            text = f"the state at revision {operation.revision} gives {answer!r}"
            yield _violation(Breach.WRONG_ANSWER, operation, text)
        else:
            held = f"{self.log[number].action} instead" if is_there else "no write"
            text = f"the log has {held} at revision {operation.revision}"
            yield _violation(Breach.LOST, operation, text)

    def _claim_entry(self, index: int, number: int) -> Iterator[Violation]:
        operation, entry = self.operations[index], self.log[number]
        if number in self.claimed:
            other = self.operations[self.claimed[number]]
            yield _violation(
                Breach.SHARED,
                operation,
                f"the log has one write there, and also acknowledged {other}",
            )
            return
        self.claimed[number] = index
        self.positions[index] = 2 * entry.revision
        if entry.at_ns is not None:
            if entry.at_ns < operation.call_ns:
                text = f"it was applied at {time_text(entry.at_ns)}, before the request was sent"
                yield _violation(Breach.EARLY, operation, text)
            if operation.return_ns is not None and entry.at_ns > operation.return_ns:
                text = f"it was applied at {time_text(entry.at_ns)}, after the answer"
                yield _violation(Breach.LATE, operation, text)

    def _ask(self, action: Action) -> Result:
        """Return the result that an action would have in the present state, without changing it."""
        return perform({k: self.store[k] for k in keys_of(action) if k in self.store}, action)

    def _check_state_existed(self, operation: Operation, number: int) -> Iterator[Violation]:
        """Check that the returned state existed between the call and the return."""
        assert operation.return_ns is not None
        if number >= 0:
            at = self.log[number].at_ns
            if at is not None and at > operation.return_ns:
                text = f"the state that it shows was reached at {time_text(at)}, after the answer"
                yield _violation(Breach.LATE, operation, text)
        if number + 1 < len(self.log) and not operation.serializable:
            replaced = self.log[number + 1]
            if replaced.at_ns is not None and replaced.at_ns < operation.call_ns:
                text = (
                    f"revision {replaced.revision} had replaced that state at "
                    f"{time_text(replaced.at_ns)}, before the request was sent"
                )
                yield _violation(Breach.STALE, operation, text)


def _violation(breach: Breach, operation: Operation, text: str) -> Violation:
    return Violation(
        breach=breach,
        text=f"{operation}; {text}",
        operation=operation,
        revision=operation.revision,
    )


def _real_time_order(
    positions: dict[int, int], operations: Sequence[Operation]
) -> Iterator[Violation]:
    """Check that no operation precedes one that had returned before it was called.

    A single pass over time is sufficient: the highest position returned so far is a lower limit for
    later calls.
    """
    indices = sorted(positions)
    time = timeline(with_usable_numbers([operations[index] for index in indices]))
    floor = nothing = (-1, -1)
    own_floors: dict[int, tuple[int, int]] = {}
    for number, earlier in time.follows.items():
        own_floors[number] = max(
            max((positions[indices[other]], indices[other]), own_floors.get(other, nothing))
            for other in earlier
        )
    for event in time.events:
        index = indices[max(event, ~event)]
        if event < 0:
            floor = max(floor, (positions[index], index))
            continue
        highest, newer = max(floor, own_floors.get(event, nothing))
        if positions[index] < highest and not operations[index].serializable:
            text = f"a newer state had been answered before: {operations[newer]}"
            yield _violation(Breach.STALE, operations[index], text)


def _check_unanswered_entries(
    truth: _Truth, operations: Sequence[Operation]
) -> Iterator[Violation]:
    """Check that each log entry without a response belongs to an operation of unknown outcome."""
    open_calls: dict[Action, list[Operation]] = {}
    for operation in sorted(operations, key=lambda operation: -operation.call_ns):
        if operation.unknown:
            open_calls.setdefault(action_of(operation), []).append(operation)
    asked = Counter(action_of(op) for op in operations if op.error is None)
    for number, entry in enumerate(truth.log):
        if number in truth.claimed or isinstance(entry.action, Get):
            continue
        candidates = open_calls.get(entry.action, [])
        if candidates and (entry.at_ns is None or candidates[-1].call_ns <= entry.at_ns):
            candidates.pop()
            continue
        times = "once" if asked[entry.action] == 1 else f"{asked[entry.action]} times"
        yield Violation(
            breach=Breach.UNASKED,
            text=f"revision {entry.revision} holds {entry.action}, which clients asked for {times}",
            revision=entry.revision,
        )
