"""The built-in test cases, with a configurable number of nodes and pods."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.bench.errors import BenchError
from kactors.bench.workloads.config import Workload, workload_with_params
from kactors.bench.workloads.operations import CreateObjects

OWN_CONFIG: Final = Path(__file__).parents[1] / "data" / "performance-config.yaml"
#: Low-priority pods that a node holds.
_FULL: Final = 4


@attrs.frozen
class Case:
    """A test case from `OWN_CONFIG`.

    Attributes:
        before: returns the number of initial pods, given the numbers of nodes and of measured pods.
        pods_max: returns how many measured pods a number of nodes can hold.
    """

    name: str
    before: Callable[[int, int], int]
    pods_max: Callable[[int], int]


#: A node of the own templates holds forty of their pods.
_ROOM: Final = 40

CASES: Final[Mapping[str, Case]] = {
    "basic": Case("SchedulingBasic", lambda _, pods: pods // 10, lambda nodes: nodes * _ROOM),
    "node-affinity": Case(
        "SchedulingNodeAffinity", lambda _, pods: pods // 2, lambda nodes: nodes * _ROOM // 3 * 2
    ),
    "spread": Case("TopologySpreading", lambda _, pods: pods, lambda nodes: nodes * _ROOM),
    "preemption": Case(
        "PreemptionBasic", lambda nodes, _: nodes * _FULL, lambda nodes: nodes * (_FULL + 1)
    ),
}


def workload_of(name: str, nodes: int, pods: int) -> Workload:
    """Return a test case with the given numbers of nodes and measured pods.

    Raises:
        BenchError: the nodes cannot hold the pods.
    """
    case = CASES[name]
    before = case.before(nodes, pods)
    if before + pods > case.pods_max(nodes):
        raise BenchError(
            f"{pods} pods of the case {name!r} and the {before} before them do not fit on {nodes} "
            f"nodes, which hold {case.pods_max(nodes)}: ask for more nodes or fewer pods"
        )
    params = {"initNodes": nodes, "initPods": before, "measurePods": pods}
    return workload_with_params(OWN_CONFIG, case.name, params)


def workload_on(name: str, objects: Sequence[Object], pods: int, *, dump_name: str) -> Workload:
    """Return a workload that schedules a test case's pods in an existing cluster.

    Args:
        pods: the number of measured pods.
        dump_name: the name of the cluster in results.
    """
    params = {"initNodes": 1, "initPods": 1, "measurePods": pods}
    known = workload_with_params(OWN_CONFIG, CASES[name].name, params)
    steps = (CreateObjects(index=0, objects=tuple(objects)), known.measured)
    return attrs.evolve(known, name=f"{dump_name}_{pods}Pods", operations=steps)
