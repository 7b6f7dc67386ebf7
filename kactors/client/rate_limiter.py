"""Rate limiters: the time that an item waits before it is worked on once more.

Source: client-go ``util/workqueue/default_rate_limiters.go``; names and numbers are upstream's.
"""

from collections.abc import Hashable
from typing import Protocol

import attrs

from kactors.interpreter import classes
from kactors.runtime import Random, current_time


class RateLimiter[ItemT: Hashable](Protocol):
    """Decides when an item may be retried."""

    def when(self, item: ItemT) -> float:
        """Return the seconds that the item has to wait, and count a failure."""
        ...

    def forget(self, item: ItemT) -> None:
        """Reset the item's failures, because it has succeeded or was given up."""
        ...

    def num_requeues(self, item: ItemT) -> int:
        """Return how many failures of the item are remembered."""
        ...


class ItemExponentialFailureRateLimiter[ItemT: Hashable]:
    """Doubles an item's pause with each of its failures.

    Args:
        base_delay: seconds after the first failure.
        max_delay: seconds, at most.
    """

    def __init__(self, base_delay: float = 0.005, max_delay: float = 1000.0) -> None:
        self._base_delay = base_delay
        self._max_delay = max_delay
        self._failures: dict[ItemT, int] = {}

    def when(self, item: ItemT) -> float:
        """Return ``base_delay * 2 ** failures``, or ``max_delay`` if that is less."""
        failures = self._failures.get(item, 0)
        self._failures[item] = failures + 1
        if failures >= 64:  # where the power would outgrow any delay
            return self._max_delay
        return min(self._base_delay * 2.0**failures, self._max_delay)

    def forget(self, item: ItemT) -> None:
        """Reset the item's failures."""
        self._failures.pop(item, None)

    def num_requeues(self, item: ItemT) -> int:
        """Return the failures of the item since it was forgotten."""
        return self._failures.get(item, 0)


class BucketRateLimiter:
    """A token bucket over all items together; time is the host's monotonic clock.

    Args:
        qps: tokens that come in per second.
        burst: the capacity of the bucket, which is full at the beginning.
    """

    def __init__(self, qps: float = 10.0, burst: int = 100) -> None:
        self._qps = qps
        self._burst = burst
        self._tokens = float(burst)
        self._last: float | None = None

    def _refill_tokens(self) -> None:
        now = current_time()
        if self._last is not None:
            self._tokens = min(self._burst, self._tokens + (now - self._last) * self._qps)
        self._last = now

    def when(self, item: object) -> float:
        """Reserve a token; return the seconds until it is available."""
        del item
        self._refill_tokens()
        self._tokens -= 1.0
        return max(0.0, -self._tokens / self._qps)

    def try_accept(self) -> bool:
        """Take a token if one is available; return whether it was."""
        self._refill_tokens()
        if self._tokens < 1.0:
            return False
        self._tokens -= 1.0
        return True

    def forget(self, item: object) -> None:
        """Do nothing: the bucket does not distinguish items."""

    def num_requeues(self, item: object) -> int:
        """Return 0: the bucket does not distinguish items."""
        del item
        return 0


@classes.frozen
class MaxOfRateLimiter[ItemT: Hashable]:
    """A rate limiter that returns the longest delay of several others."""

    limiters: tuple[RateLimiter[ItemT], ...]

    def when(self, item: ItemT) -> float:
        """Return the longest pause; counts with every limiter."""
        return max(limiter.when(item) for limiter in self.limiters)

    def forget(self, item: ItemT) -> None:
        """Reset the item's failures in every limiter."""
        for limiter in self.limiters:
            limiter.forget(item)

    def num_requeues(self, item: ItemT) -> int:
        """Return the most failures that any limiter remembers."""
        return max(limiter.num_requeues(item) for limiter in self.limiters)


def default_controller_rate_limiter(
    base_delay: float = 0.005, max_delay: float = 1000.0
) -> RateLimiter[str]:
    """Return the default rate limiter: 5 ms to 1000 s per item, 10 a second overall.

    Args:
        base_delay: seconds after an item's first failure.
        max_delay: seconds, at most.

    Source: client-go ``DefaultTypedControllerRateLimiter``.
    """
    per_item = ItemExponentialFailureRateLimiter[str](base_delay, max_delay)
    return MaxOfRateLimiter((per_item, BucketRateLimiter()))


@classes.define
class Backoff:
    """A pause that doubles from ``first`` to ``longest`` seconds, with random jitter.

    Args:
        random: its own random number generator.
        first: the shortest pause, seconds.
        longest: the longest pause, seconds, before it is stretched.
        jitter: a pause is stretched by up to this share of itself.
        reset_after: seconds without a failure after which it begins anew; 0 for never.
        periodic: whether these seconds count from the last reset instead, as in ``DelayWithReset``.

    Source: client-go ``NewReflectorWithOptions``, apimachinery ``wait.Backoff``.
    """

    random: Random
    first: float
    longest: float
    jitter: float = 1.0
    reset_after: float = 0.0
    periodic: bool = attrs.field(default=False, kw_only=True)
    _next: float = attrs.field(init=False, default=0.0)
    _last_at: float = attrs.field(init=False, default=0.0)

    def next(self) -> float:
        """Return the seconds to wait now."""
        now = current_time()
        if self._next == 0.0 or (0 < self.reset_after < now - self._last_at):
            self._next, self._last_at = self.first, now
        pause = self._next
        self._next = min(2 * pause, self.longest)
        if not self.periodic:
            self._last_at = now
        return pause * (1.0 + self.jitter * self.random.random())

    def reset(self) -> None:
        """Reset the pause after a success."""
        self._next = 0.0
