"""The timing of a simulated world: which of a real machine's races its seed explores.

An ideal machine finishes all that one event has caused before the next event comes. On a real one
turns take time, so that messages, timers and cancellations meet in one turn. `Timing` holds what
the seed has decided about that; the kernel, the links and the event loops act on it. See ADR 46.
"""

import math
from typing import Final, Literal, get_args

from kactors.runtime.random import stream

TimingName = Literal["ideal", "varied", "stalls", "overloaded"]
TIMINGS: Final[tuple[TimingName, ...]] = get_args(TimingName)

Purpose = Literal["turn", "event", "timers", "tick", "split", "thread"]
"""The kind of decision for which a number is drawn."""

TOGETHER_NS: Final = 1_000
"""Messages that are closer than this have arrived together, and differ only to keep their order."""

_CALM_SEEDS: Final = (0, 1)
"""The default seed and that of most examples, which should show the plainest run."""
_INTENSITIES: Final = (0.0, 0.1, 0.3, 0.5, 0.5, 0.7, 0.9, 0.9)
_TICKS_NS: Final = (50_000, 250_000, 1_000_000, 1_000_000, 2_000_000)
_TURNS_NS: Final = (20_000, 200_000, 2_000_000)
_STALL_NS: Final = 50_000_000
_STALL_CHANCE: Final = 0.002
_LONG_STALL_NS: Final = 1_000_000_000
_LONG_STALL_RANGE: Final = 200
"""The ratio of the longest stall of an overloaded machine to the shortest."""
_LONG_STALL_CHANCES: Final = (0.02, 0.1, 0.3)
"""Tests of ten turns need the last. In those of a thousand, it would end at the first timeout."""
_MASK: Final = (1 << 64) - 1


def timing_named(name: object) -> TimingName:
    """Return the name of a timing, after checking it.

    Raises:
        ValueError: the name is unknown.
    """
    if name not in TIMINGS:
        raise ValueError(f"the timing {name!r} is unknown: use one of {', '.join(TIMINGS)}")
    return name


class Timing:
    """The timing that a seed has drawn.

    Attributes:
        name: ``ideal`` has no races within a turn. ``varied`` has those that leave timers on time.
            With ``stalls`` turns take time, too, and with ``overloaded`` up to a second.
        intensity: the probability of each deviation from the ideal; 0 for a calm seed.
        tick_ns: the interval at which hosts take messages from the network; 0 for at once.

    Raises:
        ValueError: the name is unknown.
    """

    def __init__(self, seed: int, name: TimingName = "ideal") -> None:
        self.name = timing_named(name)
        self.reseed(seed)

    def reseed(self, seed: int) -> None:
        """Draw the timing of another seed."""
        chance = stream(seed, "timing")
        is_calm = self.name == "ideal" or seed in _CALM_SEEDS
        self.intensity = 0.0 if is_calm else chance.choice(_INTENSITIES)
        self.tick_ns = chance.choice(_TICKS_NS) if self.intensity else 0
        self._turn_ns = chance.choice(_TURNS_NS) if self.name in {"stalls", "overloaded"} else 0
        self._salt = chance.getrandbits(64)
        is_overloaded = self.name == "overloaded"
        self._long_stall_chance = chance.choice(_LONG_STALL_CHANCES) if is_overloaded else 0.0

    def number(self, now_ns: int, count: int, purpose: Purpose) -> float:
        """Return the random number in [0, 1) of an instant, and of a count of decisions in it.

        Args:
            purpose: for `kactors.testing.sweeps.delays`, which takes the place of this method.
        """
        del purpose
        # A hash, not a stream: one more event elsewhere must not shift all later decisions, or
        # shrinking would lose its failure (ADR 3). The constants are those of SplitMix64.
        mixed = (self._salt + now_ns + count * 0x9E3779B97F4A7C15) & _MASK
        mixed = (mixed ^ mixed >> 30) * 0xBF58476D1CE4E5B9 & _MASK
        mixed = (mixed ^ mixed >> 27) * 0x94D049BB133111EB & _MASK
        return (mixed >> 11) / (1 << 53)

    def length_ns(self, number: float) -> int | None:
        """Return how long a turn with a `number` takes; None if it is ideal, and meets no event."""
        number /= self.intensity
        if number >= 1.0:
            return None
        if number < (long_chance := self._long_stall_chance):  # on a logarithmic scale
            return round(_LONG_STALL_NS / math.pow(_LONG_STALL_RANGE, number / long_chance))
        if self._turn_ns and number < _STALL_CHANCE:
            return round(number / _STALL_CHANCE * _STALL_NS)
        return round(number * self._turn_ns)
