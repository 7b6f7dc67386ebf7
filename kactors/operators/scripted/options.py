"""Parses the arguments of the marker ``kactors``."""

from collections.abc import Callable, Iterable
from difflib import get_close_matches
from typing import Any, Final

import attrs

from kactors.cluster.topology import Topology
from kactors.errors import KactorsError
from kactors.faults.plan import FaultPlan
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.storms.storm import Storm

#: The storm for programs that watch the API.
CONTROLLER: Final = "controller"


class BadMarker(KactorsError):
    """The marker ``kactors`` has invalid arguments."""


def _oracle_tuple(oracles: Iterable[Any]) -> tuple[Any, ...]:
    return tuple(oracles)


def _normalize_seeds(seeds: Any) -> Any:
    return tuple(seeds) if isinstance(seeds, list | range) else seeds


def _are_seeds(seeds: Any) -> bool:
    if isinstance(seeds, tuple):
        return bool(seeds) and all(type(seed) is int and seed >= 0 for seed in seeds)
    return type(seeds) is int and seeds >= 1


@attrs.frozen(kw_only=True)
class Options:
    """The arguments of a marker.

    Attributes:
        seeds: how many there are, from 0 on; 20 unless given, and one under ``@given``. Or a list
            of the seeds themselves, such as ``[17]``.
        storm: ``"controller"``; a `kactors.scenario.Storm`, which hits the cluster; a `FaultPlan`;
            or ``None`` for no faults but those that the test injects.
        masters, nodes: the numbers of masters and nodes.
        topology: the topology of the cluster, in place of these two.
        chaos: the virtual seconds of each part of the test in which faults begin.
        oracles: classes below `kactors.scenario.oracle.Oracle` that watch each run.
        live: run the test once, against a live cluster in real time.
    """

    seeds: int | tuple[int, ...] | None = attrs.field(default=None, converter=_normalize_seeds)
    storm: str | Storm | FaultPlan | None = CONTROLLER
    masters: int = 1
    nodes: int = 1
    topology: Topology | None = None
    chaos: float = 10.0
    oracles: tuple[Callable[[Scene], Oracle], ...] = attrs.field(
        default=(), converter=_oracle_tuple
    )
    live: bool = False

    def __attrs_post_init__(self) -> None:
        if self.seeds is not None and not _are_seeds(self.seeds):
            raise BadMarker(
                f"seeds={self.seeds!r}: give a number from 1 on, such as 100, or a list of seeds"
            )
        if self.storm not in (None, CONTROLLER) and not isinstance(self.storm, Storm | FaultPlan):
            raise BadMarker(
                f"storm={self.storm!r}: give {CONTROLLER!r}, a Storm(...), a FaultPlan(...) or None"
            )
        if not self.chaos > 0:
            raise BadMarker(f"chaos={self.chaos!r}: give seconds above 0")

    @property
    def cluster(self) -> Topology:
        """The topology of the requested cluster."""
        return self.topology or Topology.of(masters=self.masters, nodes=self.nodes, dns_replicas=0)


def options_of(args: tuple[Any, ...], kwargs: dict[str, Any]) -> Options:
    """Return the options that a marker's arguments describe.

    Raises:
        BadMarker: an argument is unknown, or has an invalid value.
        KactorsError: the topology cannot be.
    """
    if args:
        raise BadMarker(f"kactors{args!r}: name the arguments, such as kactors(seeds=100)")
    known = [field.name for field in attrs.fields(Options)]
    for name in kwargs:
        if name not in known:
            near = get_close_matches(name, known, n=1) or known
            raise BadMarker(f"kactors({name}=...): did you mean {' or '.join(near)}?")
    options = Options(**kwargs)
    _ = options.cluster  # which raises what is wrong with it
    return options
