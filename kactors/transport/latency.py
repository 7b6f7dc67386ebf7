"""Latencies of messages: distributions as values.

A distribution is frozen data, in seconds. `sampler` returns a function that generates integer
nanoseconds from a random stream, with one random number each, so that the n-th message of a link
always gets the n-th number. The distributions in this module can also convert many numbers at once.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from statistics import NormalDist
from typing import Any, Protocol

import attrs

from kactors.interpreter import classes
from kactors.runtime.random import Random
from kactors.transport.errors import TransportError

Sampler = Callable[[], int]
"""Draws one latency in nanoseconds."""

_NS = 1e9


class InvalidRuleError(TransportError, ValueError):
    """A latency or a link rule has an impossible value."""


def check_seconds(instance: object, field: "attrs.Attribute[float]", value: Any) -> None:
    """Validate a field that holds a duration.

    Raises:
        InvalidRuleError: the value is negative or not finite.
    """
    if type(value) not in {int, float} or not 0 <= value < math.inf:
        raise InvalidRuleError(
            f"{type(instance).__name__}.{field.name} is {value!r}: "
            "give a finite number of seconds, 0 or more, as a plain float"
        )


def check_probability(instance: object, field: "attrs.Attribute[float]", value: Any) -> None:
    """Validate a field that holds a probability.

    Raises:
        InvalidRuleError: the value is not between 0 and 1.
    """
    if type(value) not in {int, float} or not 0 <= value <= 1:
        raise InvalidRuleError(
            f"{type(instance).__name__}.{field.name} is {value!r}: "
            "give a probability from 0 to 1, such as the plain float 0.05 for 5%"
        )


class Latency(Protocol):
    """A distribution of latencies."""

    def sampler(self, chance: Random) -> Sampler:
        """Return a function that draws latencies in nanoseconds, with one random number each."""
        ...


class Distribution(ABC):
    """A latency that is a function of one number in ``[0, 1)``."""

    __slots__ = ()

    @abstractmethod
    def at(self, numbers: Sequence[float]) -> list[int]:
        """Map random numbers in [0, 1) to latencies in nanoseconds."""

    def sampler(self, chance: Random) -> Sampler:
        """Return a function that draws latencies in nanoseconds, with one random number each."""
        draw, at = chance.random, self.at
        return lambda: at((draw(),))[0]


@classes.frozen
class Constant(Distribution):
    """A latency that is the same for every message."""

    seconds: float = attrs.field(validator=check_seconds)

    def at(self, numbers: Sequence[float]) -> list[int]:
        """Return the constant latency in nanoseconds for each number."""
        return [round(self.seconds * _NS)] * len(numbers)

    def sampler(self, chance: Random) -> Sampler:
        """Return a function that always returns ``seconds``; it draws no numbers."""
        del chance
        always = round(self.seconds * _NS)
        return lambda: always


@classes.frozen
class Uniform(Distribution):
    """A latency that is uniformly distributed between two bounds."""

    low: float = attrs.field(validator=check_seconds)
    high: float = attrs.field(validator=check_seconds)

    def __attrs_post_init__(self) -> None:
        if self.low > self.high:
            raise InvalidRuleError(f"{self!r}: low lies above high, exchange them")

    def at(self, numbers: Sequence[float]) -> list[int]:
        """Return nanoseconds between the bounds."""
        low = round(self.low * _NS)
        span = round(self.high * _NS) - low
        return [low + int(number * span) for number in numbers]


@classes.frozen
class Exponential(Distribution):
    """A latency that is a minimum plus an exponentially distributed delay.

    Attributes:
        mean: the mean of the latency as a whole, minimum included.
        minimum: the shortest possible latency.
    """

    mean: float = attrs.field(validator=check_seconds)
    minimum: float = attrs.field(default=0.0, validator=check_seconds)

    def __attrs_post_init__(self) -> None:
        if self.minimum > self.mean:
            raise InvalidRuleError(f"{self!r}: the minimum lies above the mean, lower it")

    def at(self, numbers: Sequence[float]) -> list[int]:
        """Return nanoseconds, at most 37 times the mean."""
        log = math.log
        minimum = round(self.minimum * _NS)
        scale = (self.minimum - self.mean) * _NS
        return [minimum + int(scale * log(1.0 - number)) for number in numbers]


@classes.frozen
class Bimodal(Distribution):
    """A latency that is usually short and occasionally long, and uniform within each range.

    The defaults are FoundationDB's: 99.9 % in 0.1-0.8 ms, the rest up to 100 ms.

    Source: ``halfLatency`` in ``fdbrpc/sim2.actor.cpp``, both halves together.

    Attributes:
        low: the shortest latency.
        high: the upper bound of the short latencies.
        tail: the upper bound of the long latencies.
        slow: the probability of a long latency.
    """

    low: float = attrs.field(default=0.0001, validator=check_seconds)
    high: float = attrs.field(default=0.0008, validator=check_seconds)
    tail: float = attrs.field(default=0.1, validator=check_seconds)
    slow: float = attrs.field(default=0.001, validator=check_probability)

    def __attrs_post_init__(self) -> None:
        if not self.low <= self.high <= self.tail:
            raise InvalidRuleError(f"{self!r}: give low <= high <= tail")

    def at(self, numbers: Sequence[float]) -> list[int]:
        """Return nanoseconds; one number selects both the mode and the value."""
        fast = 1.0 - self.slow
        low = round(self.low * _NS)
        fast_scale = (self.high - self.low) * _NS / fast if fast else 0.0
        slow_scale = (self.tail - self.low) * _NS / self.slow if self.slow else 0.0

        return [
            low + (int(number * fast_scale) if number < fast else int((number - fast) * slow_scale))
            for number in numbers
        ]


@classes.frozen
class LogNormal(Distribution):
    """A latency with a log-normal distribution, which is typical of wide-area networks.

    Attributes:
        median: half of the messages are faster.
        sigma: standard deviation of the logarithm; at 0.5, one in forty takes more
            than 2.7 times the median.
        minimum: a constant that is added to every latency.
    """

    median: float = attrs.field(validator=check_seconds)
    sigma: float = attrs.field(default=0.5, validator=check_seconds)
    minimum: float = attrs.field(default=0.0, validator=check_seconds)

    def __attrs_post_init__(self) -> None:
        if self.sigma > 10:
            raise InvalidRuleError(
                f"{self!r}: a sigma above 10 spans more than all of time, lower it"
            )

    def at(self, numbers: Sequence[float]) -> list[int]:
        """Return nanoseconds, by inverting the distribution."""
        exp = math.exp
        quantile = NormalDist(0.0, self.sigma).inv_cdf if self.sigma else _zero_latency
        minimum = round(self.minimum * _NS)
        median = self.median * _NS
        # A number may be 0, where the quantile is infinite; it is never 1.
        drawn = (median * exp(quantile(number or _SMALLEST)) for number in numbers)
        return [minimum + int(min(ns, _LONGEST_NS)) for ns in drawn]


_SMALLEST = 2.0**-54
_LONGEST_NS = 2.0**62  # a link stores its latencies in 64 bits


def _zero_latency(_: float) -> float:
    return 0.0


LATENCIES = (Constant, Uniform, Exponential, Bimodal, LogNormal)

LAN = Bimodal()
"""A local network with a slow moment now and then."""

LOOPBACK = Constant(0.00002)
"""Between two actors of one host."""
