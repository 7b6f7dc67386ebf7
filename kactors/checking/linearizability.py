"""The linearizability checker.

A *history* is the list of the operations that clients have made, each with its result and the times
of its call and return. A *model* says how a correct system behaves, one *step* (operation) at a
time. The history is linearizable if some order of its operations respects real time and gives these
results in the model. An operation without an answer may have taken effect or not.

`check` works in three stages:

1. The model splits the history into independent *parts*, such as one for each key.
2. Each part is decided by a fast algorithm of the model if one applies, and otherwise by a search.
   That can take exponential time, so the searches share a *budget* of model steps. A part that
   exhausts it is undecided, and the verdict is then *unknown* unless another part fails.
3. If all parts pass, their orders must also fit together. They always do, except in histories
   without sequence numbers in which several clients go from one part to another at the same
   instant. The parts concerned are then *joined* and checked as one.

A violation is explained by a `Failure`, with the shortest prefix of the part that has no valid
order. Its *symptom* is the kind of violation in words, such as "a stale read". One bug tends to
cause many violations with one symptom, so only the earliest of each symptom is reported.

Sources: Herlihy and Wing, Linearizability, TOPLAS 12(3), 1990; Wing and Gong, Testing and Verifying
Concurrent Objects, JPDC 17, 1993; Lowe, Testing for Linearizability, CCPE 29(4), 2017.
"""

import enum
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Any

import attrs

from kactors.checking.actions import Cas, Get, Put
from kactors.checking.distinct import Decision
from kactors.checking.joined_parts import joined_part
from kactors.checking.model import KeyValue, Model, Part, Register, as_model
from kactors.checking.operation import Operation
from kactors.checking.prefix import shortest_prefix
from kactors.checking.search import OutOfBudget, SearchBudget, search
from kactors.checking.symptoms import reads_of_unwritten_values, symptom_of
from kactors.checking.timeline import with_usable_numbers
from kactors.console.plain_text import counted

#: Steps of a model that `check` takes before it gives up: some ten seconds, some 300 MB at worst.
DEFAULT_BUDGET = 2_000_000
#: The steps that are granted after a violation, to look for an earlier or a different one.
_EXTRA_STEPS = 10_000
#: Steps of the search in parts that have to be checked together; each operation needs two or so.
_JOINED_STEPS = 20_000
#: The operations that are checked again, in total, to find further symptoms in a failing part.
_RECHECKED_OPERATIONS_MAX = 4_000
#: The warning of a run whose history has the verdict `Verdict.UNKNOWN`.
UNDECIDED = (
    "a history was too hard to check for linearizability, so a part of it was not checked: use "
    "fewer clients, more keys, or a shorter run"
)


class Verdict(enum.StrEnum):
    """The verdict of a check; the values are used in the JSON output."""

    LINEARIZABLE = "linearizable"
    NOT_LINEARIZABLE = "not linearizable"
    UNKNOWN = "unknown"


@attrs.frozen(kw_only=True)
class Failure:
    """The explanation of why a history is not linearizable.

    Attributes:
        prefix: the shortest prefix without a valid order, reduced to the relevant part (for a
            key-value store, the related keys). Operations that returned later have an unknown
            outcome in it. The prefix is itself a history that is not linearizable.
        last: the operation of ``prefix`` that returned last.
        linearization: a longest valid order of operations in ``prefix``.
        states: the model's states as text: the initial one, and that after each operation of
            ``linearization``.
        blocked: the operation that cannot follow ``linearization``, and has no place in any other
            order.
        symptom: what went wrong, such as ``a stale read``, without keys, values and times.
    """

    prefix: tuple[Operation, ...]
    last: Operation
    linearization: tuple[Operation, ...]
    states: tuple[str, ...]
    blocked: Operation
    symptom: str = ""

    @property
    def state(self) -> str:
        """The state after the linearization."""
        return self.states[-1]

    @property
    def until_ns(self) -> int:
        """The time at which the shortest failing prefix ends."""
        assert self.last.return_ns is not None
        return self.last.return_ns

    def __str__(self) -> str:
        operations = counted(len(self.linearization), "operation")
        return (
            f"no order of the operations explains this answer: {self.blocked}; after the longest "
            f"order that fits the other answers, which has {operations}, the state is: {self.state}"
        )


@attrs.frozen(kw_only=True)
class Check:
    """The result of `check`; it is true if some operation has succeeded, and all are linearizable.

    Attributes:
        operations: the number of operations in the history.
        succeeded: the number of those that were answered and not refused. A history without any is
            linearizable, but shows nothing.
        steps: the number of model steps in the search.
        parts: the number of parts that were checked separately.
        undecided: the number of parts that the budget did not suffice for.
        failure: the reason if the verdict is *not linearizable*; of several failures, the earliest.
        failures: the earliest failure with each symptom that was found, beginning with ``failure``.
        only_by_parts: each part is linearizable, but it was not decided whether their orders fit
            together at the instants at which several clients go from one part to another.
    """

    verdict: Verdict
    operations: int
    steps: int
    parts: int
    undecided: int
    failure: Failure | None = None
    failures: tuple[Failure, ...] = ()
    only_by_parts: bool = False
    succeeded: int = 0

    def __bool__(self) -> bool:
        return self.verdict is Verdict.LINEARIZABLE and self.succeeded > 0


def check(
    operations: Sequence[Operation],
    model: Model[Any] | None = None,
    *,
    budget: int = DEFAULT_BUDGET,
    stop: Callable[[], bool] | None = None,
    more_symptoms: bool = False,
    all_parts: bool = False,
    on_violation: Callable[[Operation], object] = lambda _: None,
) -> Check:
    """Check whether a history is linearizable.

    Refused operations (with an ``error``) are ignored. After a violation is found, the remaining
    parts are checked only briefly, to find an earlier one.

    Args:
        operations: the history, in any order. Without sequence numbers, the operations that one
            client begins and ends within one instant must be in their true order.
        model: the specification of the system; a `KeyValue` store by default.
        budget: the maximum number of model steps. It is independent of time, so that the same
            history always has the same result.
        stop: called every thousand steps or so; return True to stop the search, for example after a
            timeout.
        more_symptoms: whether to look behind the first violation of a part for other kinds.
        all_parts: whether the other parts keep the whole budget after a violation. With
            ``more_symptoms``, each kind of answer in a failing part is also checked on its own.
        on_violation: called with an operation that fits no order, before the violation is
            explained, which may take long.

    Raises:
        TypeError: the model does not support an operation's action.
    """
    not_refused = [op for op in operations if op.error is None]
    executed = with_usable_numbers(not_refused)
    if executed is not not_refused:
        # The sequence numbers were inconsistent, so `executed` has copies without them. Put these
        # into the history too, because `symptom_of` finds an operation there by identity.
        copies = iter(executed)
        operations = [next(copies) if op.error is None else op for op in operations]
    parts = (KeyValue() if model is None else as_model(model)).split(executed)
    allowance = SearchBudget(budget) if stop is None else SearchBudget(budget, stop)
    withheld = 0  # steps that were taken out of the allowance without being spent
    failures: list[Failure] = []
    orders: list[tuple[Part, Sequence[int]]] = []  # each part that has passed, with its order
    undecided = 0
    only_by_parts = False
    # Small parts come first, so that one hard part cannot use up the budget of the easy ones.
    for part in sorted(parts, key=lambda part: len(part.operations)):
        try:
            decision = _decide(part, allowance)
        except OutOfBudget:
            undecided += 1
            continue
        if decision.blocked is None:
            orders.append((part, decision.order))
            continue
        on_violation(part.operations[decision.blocked])
        is_first = not failures
        failures.append(_failure_of(part, decision, allowance, operations))
        if more_symptoms:
            failures += _later_failures(part, failures[-1], operations)
        if more_symptoms and all_parts:
            # Only new symptoms, because the whole part explains a failure better.
            symptoms = {failure.symptom for failure in failures}
            separate = _separate_failures(part, operations)
            failures += [failure for failure in separate if failure.symptom not in symptoms]
        if is_first and not all_parts:
            # The verdict is known. The other parts can only show an earlier violation, so they get
            # no more steps than were spent so far, plus a small reserve.
            spent = budget - allowance.left
            withheld = max(0, allowance.left - spent - _EXTRA_STEPS)
            allowance.left -= withheld
    if len(orders) == len(parts) and (joined := joined_part(executed, orders)):
        # A search of joined parts is far more expensive than those of the single ones. It gets a
        # small budget, and if that is not enough, the verdict of the single parts stands.
        withheld = max(0, allowance.left - _JOINED_STEPS)
        allowance.left -= withheld
        only_by_parts = True
        if 2 * len(joined.operations) <= _JOINED_STEPS:
            with suppress(OutOfBudget):
                decision = _decide(joined, allowance)
                if decision.blocked is not None:
                    on_violation(joined.operations[decision.blocked])
                    failures.append(_failure_of(joined, decision, allowance, operations))
                only_by_parts = False
    reported = _earliest_of_each_symptom(failures)
    return Check(
        verdict=_verdict_of(failures, undecided),
        operations=len(operations),
        steps=budget - allowance.left - withheld,
        parts=len(parts),
        undecided=undecided,
        failure=reported[0] if reported else None,
        failures=reported,
        only_by_parts=only_by_parts,
        succeeded=sum(op.return_ns is not None for op in executed),
    )


def _verdict_of(failures: Sequence[Failure], undecided_parts: int) -> Verdict:
    """Return the verdict on a whole history; one failure decides it, despite undecided parts."""
    if failures:
        return Verdict.NOT_LINEARIZABLE
    if undecided_parts:
        return Verdict.UNKNOWN
    return Verdict.LINEARIZABLE


def _earliest_of_each_symptom(failures: Sequence[Failure]) -> tuple[Failure, ...]:
    """Return one failure for each symptom, in the order of their times."""
    by_symptom: dict[str, Failure] = {}
    for failure in sorted(failures, key=lambda one: (one.until_ns, one.last.return_sequence or 0)):
        by_symptom.setdefault(failure.symptom, failure)
    return tuple(by_symptom.values())


def _decide(part: Part, budget: SearchBudget) -> Decision:
    """Check one part; the result's ``blocked`` is the index of an operation that fits no order.

    It is None if the part is linearizable.

    Raises:
        OutOfBudget: the search has used up the budget.
    """
    decision = part.model.shortcut(part.operations)
    if decision is None:
        decision = search(part.model, part.operations, budget)
    return decision


def _later_failures(part: Part, first: Failure, history: Sequence[Operation]) -> Iterator[Failure]:
    """Yield the failures that remain when the wrong reads before them are left out of a part."""
    model, operations, failure = part.model, part.operations, first
    budget = SearchBudget(_EXTRA_STEPS)
    with suppress(OutOfBudget):
        if isinstance(model, KeyValue | Register):
            # A read of a value that nobody has written is wrong in any order, so it is found
            # however late it comes. It has one of two symptoms: the value is that of a refused put,
            # or it is not. Report the first read of each sort.
            refused = {op.action.value for op in history if op.error and isinstance(op.action, Put)}
            first_reads: dict[bool, Operation] = {}
            for read in reversed(list(reads_of_unwritten_values(operations))):
                first_reads[read.result in refused] = read
            for read in first_reads.values():
                puts = [op for op in operations if isinstance(op.action, Put)]
                alone = Part(model, (*puts, read))
                yield _failure_of(alone, _decide(alone, budget), budget, history)
        for _ in range(_RECHECKED_OPERATIONS_MAX // len(operations)):
            wrong = failure.blocked
            if not model.readonly(wrong):
                return  # the rest of the history depends on its effect
            # Leave out every answered operation with this action and result, and check again.
            answer = (wrong.action, wrong.result, False)
            operations = tuple(
                [op for op in operations if (op.action, op.result, op.unknown) != answer]
            )
            rest = Part(model, operations)
            decision = _decide(rest, budget)
            if decision.blocked is None:
                return
            failure = _failure_of(rest, decision, budget, history)
            yield failure


def _separate_failures(part: Part, history: Sequence[Operation]) -> Iterator[Failure]:
    """Check three selections from a part, and yield the first failure of each.

    They are the writes alone, the writes with the reads that found no value, and the writes with
    the reads that found one. So wrong answers of one sort cannot hide a violation of another.
    """
    if not isinstance(part.model, KeyValue | Register):
        return
    # The lists keep their order, which is that of a client's operations within an instant.
    plain: list[Operation] = []
    for operation in part.operations:
        plain.extend(without_comparison(operation))
    for operations in (
        [op for op in part.operations if not isinstance(op.action, Get)],
        [op for op in plain if not isinstance(op.action, Get) or op.result is None],
        [op for op in plain if not isinstance(op.action, Get) or op.result is not None],
    ):
        rest = Part(part.model, tuple(operations))
        budget = SearchBudget(_EXTRA_STEPS + 2 * len(operations))
        with suppress(OutOfBudget):
            decision = _decide(rest, budget)
            if decision.blocked is not None:
                yield _failure_of(rest, decision, budget, history)


def without_comparison(operation: Operation) -> Iterator[Operation]:
    """Yield an operation with its effect only, so that the result of a comparison is not checked.

    A compare-and-swap becomes a put if it has or may have succeeded, and nothing if it has failed.
    Any other operation is yielded unchanged.
    """
    action = operation.action
    if not isinstance(action, Cas):
        yield operation
    elif operation.result or operation.result is None:
        yield attrs.evolve(operation, action=Put(action.key, action.new), result=None)


def _failure_of(
    part: Part, decision: Decision, budget: SearchBudget, history: Sequence[Operation]
) -> Failure:
    """Explain a violation in a part; ``history`` is the whole one, with refused operations."""
    model, operations = part.model, part.operations
    prefix = shortest_prefix(model, operations, decision, budget)
    assert prefix.decision.blocked is not None
    linearization = tuple([prefix.operations[index] for index in prefix.decision.order])
    states = [model.initial()]
    for operation in linearization:
        states.append(model.step(states[-1], operation))
    blocked = prefix.operations[prefix.decision.blocked]
    return Failure(
        prefix=prefix.operations,
        last=prefix.operations[prefix.last],
        linearization=linearization,
        states=tuple(map(model.describe, states)),
        blocked=blocked,
        symptom=symptom_of(model, linearization, states, blocked, history),
    )
