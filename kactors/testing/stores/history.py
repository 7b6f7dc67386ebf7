"""Checks the history of a store, in which many writes have an unknown outcome.

Clients that keep sending to a member that hangs leave dozens of such writes, and the search for an
order takes exponential time in their number. But each value is written once, so a write whose value
nobody saw matters only as the reason why a compare-and-set has failed.
"""

from collections.abc import Sequence
from typing import Final

from kactors.checking import Cas, Get, Operation, Put, Verdict, check
from kactors.checking.linearizability import Check

#: Steps of the search with all unknown writes, each of which can be slow.
_BUDGET_WITH_UNSEEN: Final = 100_000


def check_history(history: Sequence[Operation]) -> Check:
    """Return whether a history is linearizable; no value may be written twice in it."""
    seen = {operation.result for operation in history if isinstance(operation.action, Get)}
    seen |= {request.action.expected for request in history if isinstance(request.action, Cas)}

    def is_unseen(operation: Operation) -> bool:
        match operation.action:
            case Put(value=value) | Cas(new=value):
                return operation.unknown and value not in seen
        return False

    without_unseen = [operation for operation in history if not is_unseen(operation)]
    without_failed = [operation for operation in without_unseen if operation.result is not False]
    # Leaving out both can only hide a violation, and leaving out the writes can only add one.
    lenient = check(without_failed, more_symptoms=True)
    if lenient.verdict is not Verdict.LINEARIZABLE or len(without_failed) == len(without_unseen):
        return lenient
    strict = check(without_unseen)
    if strict.verdict is Verdict.LINEARIZABLE:
        return strict
    return check(history, budget=_BUDGET_WITH_UNSEEN, more_symptoms=True)
