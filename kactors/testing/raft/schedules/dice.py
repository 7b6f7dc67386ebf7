"""Fast keyed random numbers, for decisions about every message.

Each consumer adds its own key, so an additional random number does not change any other. Shrinking
schedules depends on that. Streams of `kactors.runtime.random` have the same property, but take some
ten microseconds each.

Source: the mixing function is SplitMix64 (Steele, Lea and Flood, OOPSLA 2014).
"""

from typing import Final

_MASK: Final = (1 << 64) - 1
_GOLDEN: Final = 0x9E3779B97F4A7C15


def mix(seed: int, key: int) -> int:
    """Return a 64-bit hash of both arguments.

    Example:
        >>> mix(1, 2) == mix(1, 2), mix(1, 2) == mix(1, 3)
        (True, False)
    """
    x = (seed + (key + 1) * _GOLDEN) & _MASK
    x = ((x ^ (x >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
    x = ((x ^ (x >> 27)) * 0x94D049BB133111EB) & _MASK
    return x ^ (x >> 31)


class Dice:
    """A random stream identified by a seed; an `Rng`."""

    __slots__ = ("_drawn", "_seed")

    def __init__(self, seed: int, *key: int) -> None:
        for part in key:
            seed = mix(seed, part)
        self._seed = seed
        self._drawn = 0

    def below(self, bound: int) -> int:
        """Draw an integer in ``[0, bound)``."""
        self._drawn += 1
        return mix(self._seed, self._drawn) % bound
