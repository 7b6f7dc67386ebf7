"""Combinations of faults, such as a rolling restart, made from a few random numbers.

They get their random numbers through an interface with one method, which a seeded stream implements
for hunts, and a search for smaller failures for shrinking.
"""

from collections.abc import Sequence
from typing import Protocol

from kactors.faults.fault import Fault
from kactors.faults.host import Bounce
from kactors.faults.network import Clog, Cut
from kactors.faults.when import At, Until


class Chance(Protocol):
    """A source of random numbers, such as `kactors.runtime.random.Random`."""

    def below(self, bound: int) -> int:
        """Draw an integer in ``[0, bound)``."""
        ...


def shuffled[T](chance: Chance, items: Sequence[T]) -> tuple[T, ...]:
    """Return the items in random order."""
    left = list(items)
    return tuple(left.pop(chance.below(len(left))) for _ in range(len(left)))


def swizzle_clog(
    chance: Chance, hosts: Sequence[str], *, at: float, seconds: float
) -> tuple[Fault, ...]:
    """Clog about half of the hosts one by one, then free them one by one in another order.

    This takes ``seconds``, half for clogging and half for unclogging. It found the most bugs in
    FoundationDB. Source: its documentation, "Simulation and Testing", swizzle-clogging.
    """
    if not hosts:
        return ()
    chosen = [host for host in hosts if chance.below(2)] or [hosts[chance.below(len(hosts))]]
    step = seconds / 2 / len(chosen)
    freed = shuffled(chance, chosen)
    return tuple(
        Clog(
            "*",
            host,
            start=At(_round_to_ms(at + step * index)),
            end=Until(_round_to_ms(at + seconds / 2 + step * (freed.index(host) + 1))),
        )
        for index, host in enumerate(shuffled(chance, chosen))
    )


def rolling_bounce(
    chance: Chance, hosts: Sequence[str], *, at: float, down: float, up: float
) -> tuple[Fault, ...]:
    """Bounce every host once, one after another, as an upgrade does.

    Each host is down for ``down`` seconds, and the next one is stopped ``up`` seconds later.
    """
    return tuple(
        Bounce(host, start=At(_round_to_ms(begin)), end=Until(_round_to_ms(begin + down)))
        for index, host in enumerate(shuffled(chance, hosts))
        for begin in [at + index * (down + up)]
    )


def flapping_link(
    source: str, target: str, *, at: float, times: int, down: float, up: float
) -> tuple[Fault, ...]:
    """Cut and restore a link repeatedly, faster than a component can react."""
    return tuple(
        Cut(source, target, start=At(_round_to_ms(begin)), end=Until(_round_to_ms(begin + down)))
        for time in range(times)
        for begin in [at + time * (down + up)]
    )


def _round_to_ms(seconds: float) -> float:
    """Round to milliseconds, to keep plans readable."""
    return round(seconds, 3)
