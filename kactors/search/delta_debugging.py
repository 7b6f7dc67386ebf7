"""Delta debugging: reduces a failing case to a minimal one that still fails.

`ddmin` finds the necessary items of a sequence; `Search` does so with a limited number of runs, and
stores the best result. Source: Zeller and Hildebrandt, Simplifying and Isolating Failure-Inducing
Input, IEEE TSE 28(2), 2002. Only its test of complements is implemented, which is the effective
half if most items are irrelevant.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

#: Runs of a scenario that one shrinking may take, unless the user gives another number.
RUNS_MAX: Final = 100


def ddmin[T](items: Sequence[T], fails: Callable[[tuple[T, ...]], bool]) -> tuple[T, ...]:
    """Return a failing subsequence of ``items`` from which no single item can be removed.

    Args:
        fails: returns whether a subsequence fails; it must return False to stop the search.

    Example:
        >>> ddmin("abcdefgh", lambda kept: "b" in kept and "g" in kept)
        ('b', 'g')
    """
    remaining = tuple(items)
    if remaining and fails(()):
        return ()
    size = max(1, len(remaining) // 2)
    while True:
        start, before = 0, len(remaining)
        while start < len(remaining):
            fewer = remaining[:start] + remaining[start + size :]
            if fewer and fails(fewer):
                remaining = fewer
            else:
                start += size
        if size == 1 and len(remaining) == before:
            return remaining
        size = max(1, size // 2)


class Search[CaseT, FoundT]:
    """Reduces a failing case with a limited number of runs.

    Args:
        found: the result of running it.
        attempt: runs a case; returns its result if it fails in the same way, else None.
        runs: the maximum number of runs.

    Attributes:
        best, failure: the smallest failing case so far, and its result.
        left: the number of remaining runs.
    """

    def __init__(
        self, best: CaseT, failure: FoundT, attempt: Callable[[CaseT], FoundT | None], runs: int
    ) -> None:
        self.best = best
        self.failure = failure
        self.left = runs
        self._attempt = attempt

    def tries(self, case: CaseT) -> bool:
        """Run a case if runs remain; if it fails in the same way, store it as the best."""
        if self.left <= 0 or case == self.best:
            return False
        self.left -= 1
        failure = self._attempt(case)
        if failure is None:
            return False
        self.best, self.failure = case, failure
        return True

    def drop[T](self, items: Sequence[T], rebuilt: Callable[[tuple[T, ...]], CaseT]) -> None:
        """Remove unnecessary items; ``rebuilt`` returns the case with the given items."""
        ddmin(items, lambda remaining: self.tries(rebuilt(remaining)))

    def descend(self, simpler: Callable[[CaseT], Iterable[CaseT]]) -> None:
        """Replace the case with the first simpler one that fails, and repeat."""
        while any(self.tries(case) for case in simpler(self.best)):
            continue
