"""The times that processes take to start and to stop, and the setting that scales them.

Each component declares its own `Duration`s, next to the code that waits for them.
"""

from math import exp, inf
from typing import Final

import attrs

from kactors.interpreter import classes
from kactors.runtime import Random

#: Draws stay within this many standard deviations, so that no run waits for a freak value.
_DEVIATIONS_MAX: Final = 2.5


@classes.frozen
class Timing:
    """The speed at which the processes of a cluster start and stop; its knobs are ``timing.*``.

    Attributes:
        scale: multiplies all drawn starting and stopping times, for example for a slow cloud.
        quick: whether starting and stopping take next to no time, and retries come sooner than
            upstream's. Such a cluster recovers faster than a real one.
    """

    scale: float = attrs.field(default=1.0)
    quick: bool = attrs.field(default=False)

    @scale.validator
    def _check_scale(self, _: object, value: object) -> None:
        if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value < inf:
            raise ValueError("give a number of at least 0, such as 3 for three times as long")

    @quick.validator
    def _check_quick(self, _: object, value: object) -> None:
        if not isinstance(value, bool):
            raise TypeError("give true or false")
        if value and self.scale != 1:
            raise ValueError(
                "timing.scale has no effect with timing.quick, which is the default of a live "
                "cluster: leave out the scale, or set timing.quick to false"
            )


@classes.frozen
class Duration:
    """A log-normal distribution of the seconds that a step takes.

    Attributes:
        median: half of the draws are shorter than this.
        spread: the standard deviation of the logarithm: with 0.2, two thirds of the draws are
            within about 20% of the median.

    Example:
        >>> start = Duration(median=2.0, spread=0.0)
        >>> start.draw(Random(1), Timing(scale=3)), start.draw(Random(1), Timing(quick=True))
        (6.0, 0.0)
    """

    median: float
    spread: float = 0.2

    def draw(self, random: Random, timing: Timing) -> float:
        """Return the seconds of one step; 0 with quick timings, which leave ``random`` alone."""
        if timing.quick:
            return 0.0
        deviations = max(-_DEVIATIONS_MAX, min(_DEVIATIONS_MAX, random.normalvariate(0.0, 1.0)))
        # Rounded, because the last digits of `exp` differ between platforms.
        return round(self.median * timing.scale * exp(self.spread * deviations), 6)
