"""The clusters that can be played: a default one, that of a scenario, or a dump."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import attrs

from kactors.api.dumps.dump import read_dump
from kactors.cluster.topology import Topology
from kactors.scenario.clients import Calls
from kactors.scenario.detail import with_detail
from kactors.scenario.loader import LoadedScenario, load
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Apply, Patch, Step
from kactors.scenario.shipped import find_scenario
from kactors.scenario.storms.selection import with_only_faults
from kactors.scenario.storms.storm import Storm
from kactors.scenario.workload import deployment, service
from kactors.scenario.yaml_format import is_scenario_file
from kactors.whatif.stand_ins import stand_ins_of
lazy from kactors.play.incidents import Incident

_COME_UP_S: Final = 900.0
#: The suffixes of dumps, as opposed to scenarios.
_DUMPS: Final = (".yaml", ".yml", ".json", ".gz")
#: The times at which a dump's pods are created, and their owners; each needs the earlier objects.
_PODS_S, _OWNERS_S = 2.0, 3.0
_STORM_S: Final = 600.0
#: Nodes that call the Service of a plain cluster; thousands of calls a second would slow it down.
_CALLERS: Final = 20


@attrs.frozen
class Opening:
    """A cluster to play with.

    Attributes:
        scenario: the cluster and what is planned.
        loaded: the source file, if any.
        incident: the rehearsed incident, if any.
        ahead_s: virtual seconds that are run before anybody looks.
        notes: the notes for users.
    """

    scenario: Scenario
    loaded: LoadedScenario | None = None
    incident: Incident | None = None
    ahead_s: float = 0.0
    notes: tuple[str, ...] = ()


def plain_cluster(masters: int, nodes: int, replicas: int = 3) -> Opening:
    """Return a cluster with a Deployment ``web``, whose Service several nodes call every second."""
    workload = (deployment("web", replicas), service("web")) if nodes else ()
    topology = Topology.of(masters=masters, nodes=nodes)
    callers = topology.node_names[:: max(1, nodes // _CALLERS)][:_CALLERS]
    return Opening(
        Scenario(
            name="play",
            topology=topology,
            workload=workload,
            calls=(Calls("web", hosts=callers if nodes > _CALLERS else ()),) if nodes else (),
            come_up_s=_COME_UP_S,
        )
    )


def opened(source: str) -> Opening:
    """Load a built-in scenario, or a file with a scenario or a dump.

    Raises:
        BrokenFile, BadDump: the file does not exist, or is invalid.
        OSError: the file cannot be read.
    """
    if source.endswith(_DUMPS) and not is_scenario_file(Path(source)):
        return _of_dump(Path(source))
    loaded = load(find_scenario(Path(source)))
    return Opening(loaded.scenario, loaded)


def with_storm(opening: Opening, faults: Sequence[str] = ()) -> Opening:
    """Return a copy with random faults; if there are names, only of these kinds."""
    scenario = opening.scenario
    stormy = attrs.evolve(scenario, faults=Storm(), chaos_s=max(scenario.chaos_s, _STORM_S))
    return attrs.evolve(opening, scenario=with_only_faults(stormy, faults))


def with_release(opening: Opening, kubernetes: str) -> Opening:
    """Return a copy with another release of Kubernetes."""
    topology = attrs.evolve(opening.scenario.topology, kubernetes=kubernetes)
    return attrs.evolve(opening, scenario=attrs.evolve(opening.scenario, topology=topology))


def at_detail(opening: Opening, detail: str | None, lean: bool | None) -> Opening:
    """Return a copy with another level of detail; None keeps that of the topology."""
    return attrs.evolve(opening, scenario=with_detail(opening.scenario, detail, lean))


def with_images(opening: Opening, images: Sequence[str]) -> Opening:
    """Return a copy with real containers for the images at these paths."""
    return attrs.evolve(opening, scenario=attrs.evolve(opening.scenario, images=images))


def _of_dump(path: Path) -> Opening:
    """Return a simulated copy of a dumped cluster, with its pods on the same nodes."""
    stand_ins = stand_ins_of(read_dump(path))
    script: list[Step] = [
        Patch(name, kind="nodes", namespace="", patch=patch, at_s=0.0)
        for name, patch in stand_ins.node_patches.items()
    ]
    script += [Apply((pod,), at_s=_PODS_S) for pod in stand_ins.pods]
    script += [Apply((workload,), at_s=_OWNERS_S) for workload in stand_ins.workloads]
    scenario = Scenario(
        name=path.name.partition(".")[0],
        topology=stand_ins.topology,
        workload=tuple(stand_ins.surroundings),
        script=tuple(script),
        come_up_s=_COME_UP_S,
    )
    renamed = {old: new for old, new in stand_ins.names.items() if old != new}
    notes: tuple[str, ...] = ()
    if renamed:
        examples = ", ".join(f"{new} is {old}" for old, new in list(renamed.items())[:3])
        more = f", and {len(renamed) - 3} more" if len(renamed) > 3 else ""
        notes = (f"nodes have short names here: {examples}{more}",)
    return Opening(scenario, ahead_s=30.0, notes=notes)
