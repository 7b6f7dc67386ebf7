"""Probes: inject rare behaviour at marked places, and count which rare states are reached.

`buggify` marks code that may take a rare but permitted path: an immediate timeout, a batch of one,
a lost answer. `sometimes` marks a state that a good test campaign should reach; it only counts.
Both return False, at almost no cost, unless the running world has enabled them.

Each `buggify` site is active in a quarter of all runs, and then returns True in a quarter of its
calls: rarely enough that the rest of the system still works, and often enough that two sites
coincide. Source: FoundationDB, ``BUGGIFY`` in ``flow/flow.h``.
"""

from collections import Counter
from collections.abc import Callable, Generator
from contextlib import contextmanager

from kactors.runtime.random import Random, stream

ACTIVE = 0.25
FIRES = 0.25

_declared: dict[str, None] = {}
_rare: dict[str, None] = {}


class Probes:
    """The probes of one run, determined by its seed.

    Args:
        seed: the seed of the world.
        buggify: whether to inject rare behaviour.
        active: the probability that a site is active in this run.
        fires: the probability that an active site fires when it is executed.

    Attributes:
        hits: the number of times that each probe has fired or held, including 0.
        on_hit: called with the name of each probe that fires or holds.
        after_hit: set by a listener, and called once when all listeners have seen the hit.
    """

    def __init__(
        self, seed: int, *, buggify: bool = True, active: float = ACTIVE, fires: float = FIRES
    ) -> None:
        self.hits: Counter[str] = Counter()
        self.on_hit: list[Callable[[str], None]] = []
        self.after_hit: Callable[[], None] | None = None
        self._seed = seed
        self._buggify = buggify
        self._active = active
        self._fires = fires
        self._sites: dict[str, Random | None] = {}

    def buggify(self, name: str) -> bool:
        """Return whether a site should inject its rare behaviour this time."""
        chance = self._sites.get(name)
        if chance is None:
            if not self._buggify or name in self._sites:
                return False
            chance = self._open(name)
            if chance is None:
                return False
        if not chance.chance(self._fires):
            return False
        self._record_hit(name)
        return True

    def sometimes(self, name: str, condition: bool = True) -> bool:
        """Count the probe if ``condition`` is true; return the condition."""
        if condition:
            self._record_hit(name)
        elif name not in self.hits:
            self.hits[name] = 0
        return condition

    @property
    def never_hit(self) -> tuple[str, ...]:
        """The names of all known probes that have never fired or held, sorted."""
        known = {**_declared, **self.hits}
        return tuple(sorted(name for name in known if not self.hits[name]))

    def _open(self, name: str) -> Random | None:
        """Return the random stream of a site, or None if it is inactive in this run."""
        self.hits[name] = 0
        chance = stream(self._seed, "buggify", name)
        site = self._sites[name] = chance if chance.chance(self._active) else None
        return site

    def _record_hit(self, name: str) -> None:
        self.hits[name] += 1
        if self.on_hit:
            for listener in tuple(self.on_hit):  # they may remove themselves
                listener(name)
            after_hit, self.after_hit = self.after_hit, None
            if after_hit is not None:
                after_hit()


class _Current:
    """The probes of the running world, if it has any."""

    __slots__ = ("probes",)

    def __init__(self) -> None:
        self.probes: Probes | None = None

    def use(self, probes: Probes | None) -> Probes | None:
        """Set the running world's probes; return the previous ones, which must be restored."""
        before, self.probes = self.probes, probes
        return before


current = _Current()
_current = current


@contextmanager
def probing(probes: Probes | None) -> Generator[None]:
    """Use ``probes`` in the running world while the context is open."""
    before = current.use(probes)
    try:
        yield
    finally:
        current.use(before)


def buggify(name: str) -> bool:
    """Return whether to inject a site's rare behaviour; False unless the running world enables it.

    Example:
        >>> buggify("append one entry at a time")
        False
    """
    probes = _current.probes
    return probes is not None and probes.buggify(name)


def sometimes(name: str, condition: bool = True) -> bool:
    """Count the probe ``name`` if ``condition`` is true; return the condition."""
    probes = _current.probes
    if probes is not None:
        probes.sometimes(name, condition)
    return condition


def declare(*names: str, rare: bool = False) -> None:
    """Declare the probes of a module on import, so that unreached ones are reported.

    Args:
        rare: whether a campaign may miss them, because they need an unlikely coincidence.
            Source: FoundationDB, ``CODE_PROBE(condition, comment, probe::decoration::rare)``.
    """
    for name in names:
        _declared[name] = None
        if rare:
            _rare[name] = None


def is_rare(name: str) -> bool:
    """Return whether a probe was declared as rare."""
    return name in _rare
