"""The shortest prefix of a history that is not linearizable.

A search on the whole history uses all results, including later ones. In a prefix, the operations
pending at its end have an unknown outcome. So the shortest failing prefix ends at the point where
the search is blocked, or later. It is found by checking later ends. That works because all prefixes
of linearizable histories are linearizable.
"""

from collections.abc import Sequence
from typing import Any

import attrs

from kactors.checking.distinct import Decision
from kactors.checking.model import Model
from kactors.checking.operation import Operation
from kactors.checking.search import OutOfBudget, SearchBudget, search
from kactors.checking.timeline import NEVER, Timeline, timeline


@attrs.frozen
class Prefix:
    """A prefix that is not linearizable.

    Attributes:
        operations: the operations called in it, without results that were returned later.
        last: the operation that returned last, which ends the prefix.
        decision: the result of the search on ``operations``.
    """

    operations: tuple[Operation, ...]
    last: int
    decision: Decision


def shortest_prefix(
    model: Model[Any], operations: Sequence[Operation], decision: Decision, budget: SearchBudget
) -> Prefix:
    """Return the shortest prefix of a history that is not linearizable.

    If the budget is exhausted, it is the shortest one that was checked.
    """
    time = timeline(operations)
    ends = sorted(position for position in time.returned if position < NEVER)
    assert decision.blocked is not None
    earliest = ends.index(time.returned[decision.blocked])
    bad = len(ends) - 1
    shortest = Prefix(tuple(operations), ~time.events[ends[bad] - 1], decision)
    stride = 0
    try:
        while earliest <= bad:
            middle = min(earliest + stride, (earliest + bad) // 2)
            prefix = _check_prefix(model, operations, time, ends[middle], budget)
            if prefix is None:
                earliest, stride = middle + 1, 2 * stride + 1
            else:
                shortest, bad = prefix, middle - 1
    except OutOfBudget:
        pass
    return shortest


def _check_prefix(
    model: Model[Any],
    operations: Sequence[Operation],
    time: Timeline,
    end: int,
    budget: SearchBudget,
) -> Prefix | None:
    """Check the prefix up to position ``end``; return None if it is linearizable."""
    called = [index for index in range(len(operations)) if time.call[index] < end]
    known = [as_known(operations[index], known=time.returned[index] <= end) for index in called]
    decision = model.shortcut(known) or search(model, known, budget)
    if decision.blocked is None:
        return None
    return Prefix(tuple(known), called.index(~time.events[end - 1]), decision)


def as_known(operation: Operation, *, known: bool) -> Operation:
    """Return an operation, without its result unless ``known``."""
    if known:
        return operation
    return attrs.evolve(operation, return_ns=None, return_sequence=None, result=None)
