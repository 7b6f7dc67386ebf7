"""The decisions of a world's timing as a list, from which a failure's reduction removes some."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from typing import Final, get_args

from kactors.runtime.sim.timing import Purpose
lazy from kactors.actors import World

TICKS: Final = "ticks"
"""The decision that messages arrive at ticks at all."""
_IDEAL: Final = 1 - 2**-53
_NEAREST_TICK: Final = 0.5
_PURPOSES: Final = get_args(Purpose)


class Delays:
    """Draws the numbers of a world's `Timing` by their order, and not by their time.

    So the removal of one delay, which moves all that follows, leaves the later ones in force.

    Args:
        kept: the names of the decisions that may deviate from the ideal; None for all.
        on_kept: called with the purpose and the number of each of them.
        longest_ns: shortens all stalls to this.

    Attributes:
        made: the names of the decisions that were drawn, such as ``turn12``.
        stall_ns: the longest time that a turn was given.
    """

    def __init__(
        self,
        world: World,
        kept: Collection[str] | None,
        on_kept: Callable[[Purpose, float], None] | None = None,
        longest_ns: int | None = None,
    ) -> None:
        timing = world.simulation.kernel.timing
        self.made: list[str] = []
        self._kept = None if kept is None else frozenset(kept)
        self._on_kept = on_kept
        self._counts: Counter[Purpose] = Counter()
        self.stall_ns, self._longest_ns = 0, longest_ns
        self._hash, self._full_length_ns = timing.number, timing.length_ns
        timing.length_ns = self._length_ns  # type: ignore[method-assign]  # as below
        timing.number = self._number  # type: ignore[method-assign]  # others pay for no hook
        if timing.tick_ns and (kept is None or TICKS in kept):
            self.made.append(TICKS)
        else:
            timing.tick_ns = 0

    def _number(self, now_ns: int, count: int, purpose: Purpose) -> float:
        del now_ns, count
        self._counts[purpose] = place = self._counts[purpose] + 1
        name = f"{purpose}{place}"
        if self._kept is not None and name not in self._kept:
            return _NEAREST_TICK if purpose == "tick" else _IDEAL
        number = self._hash(_PURPOSES.index(purpose), place, purpose)
        self.made.append(name)
        if self._on_kept is not None:
            self._on_kept(purpose, number)
        return number

    def _length_ns(self, number: float) -> int | None:
        length_ns = self._full_length_ns(number)
        if length_ns is not None:
            if self._longest_ns is not None:
                length_ns = min(length_ns, self._longest_ns)
            self.stall_ns = max(self.stall_ns, length_ns)
        return length_ns
