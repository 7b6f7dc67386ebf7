"""Scenarios that nobody chose: a seed draws workloads, options, steps and overlapping faults.

The recordings of these scenarios are named after their seeds, so they have to be recorded again
after any change to the draws.
"""

from random import Random
from typing import Any, Final

from kactors.api.objects import Object
from kactors.cluster.topology import NodePool, Topology
from kactors.faults import At, Bounce, Cut, FaultPlan, For, KillActor, Loss, Pause, Stop, StopActor
from kactors.faults.fault import Fault
from kactors.scenario import Apply, Calls, Delete, Drain, Patch, Scale, Scenario
from tools.real_cluster.containers import ECHO_PORT, HTTP_PORT
from tools.real_cluster.objects import (
    PAGE,
    address_of_service,
    budget_of,
    init_container,
    job_of,
    job_spec,
    out_of_memory,
    served,
    sidecar,
    template_of,
)

#: Pods prefer these nodes, and faults strike them. The clients are on n3.
_NODES: Final = ("n1", "n2")
_KINDS: Final = (*["Deployment"] * 3, *["StatefulSet"] * 2, "DaemonSet")
_SECONDS: Final = 110
#: Real nodes have the size of the recording machine, which decides where the other pods go.
_POOL: Final = NodePool(count=3, capacity={"cpu": "2", "memory": "24Gi"})


def _probes(random: Random) -> Object:
    probes: Object = {}
    if random.random() < 0.8:
        probes["readinessProbe"] = {
            **random.choice([PAGE, {"tcpSocket": {"port": HTTP_PORT}}]),
            "periodSeconds": random.choice([2, 5, 10]),
            "initialDelaySeconds": random.choice([0, 0, 4]),
        }
    if random.random() < 0.4:
        probes["livenessProbe"] = {**PAGE, "periodSeconds": random.choice([5, 10])}
    if random.random() < 0.3:
        probes["startupProbe"] = {**PAGE, "periodSeconds": 3, "failureThreshold": 10}
    return probes


def _workload(random: Random, name: str, kind: str) -> list[Object]:
    choice = random.choice
    spec: Object = {"minReadySeconds": choice([0, 0, 5])}
    if kind == "Deployment":
        no_surge = {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}
        spec["strategy"] = choice([{}, {"type": "Recreate"}, no_surge])
    if kind == "StatefulSet":
        spec["podManagementPolicy"] = choice(["OrderedReady", "Parallel"])
    pods: dict[str, Any] = {
        "container": _probes(random),
        "does": {
            f"up-seconds.{name}": choice([0.02, 2.5, 6.5]),
            f"stop-seconds.{name}": choice([0, 3, "never"]),
        },
        "pre_stop_s": choice([0, 0, 4]),
        "terminationGracePeriodSeconds": choice([8, 15]),
    }
    if random.random() < 0.15:
        pods["initContainers"] = [init_container()]
        pods["does"]["run-seconds.init"] = 3
    elif random.random() < 0.2:
        pods["initContainers"] = [sidecar(choice(["startupProbe", "readinessProbe"]))]
        pods["does"] |= {"up-seconds.side": 2.5, "stop-seconds.side": choice([0, 3])}
    if kind == "DaemonSet":
        return [*served(name, 0, kind=kind, spec=spec, **pods)]
    pods |= {"prefer": [choice(_NODES)], "tolerate_s": choice([0, 5, 15])}
    budgets = [budget_of(name, maxUnavailable=1)] if random.random() < 0.4 else []
    return [*served(name, random.randint(1, 2), kind=kind, spec=spec, **pods), *budgets]


def _job(random: Random, name: str) -> Object:
    choice = random.choice
    policy, prefer = choice(["Never", "OnFailure"]), [choice(_NODES)]
    spec = job_spec(name, choice([4, 15]), choice([0, 0, 1]), policy, prefer=prefer)
    if random.random() < 0.25:
        spec["template"] = template_of(name, restartPolicy=policy, prefer=prefer, **out_of_memory())
    return job_of(name, spec, completions=2, backoffLimit=2)


def _step(random: Random, name: str, kind: str, at_s: int) -> Any:
    plural = f"{kind.lower()}s"
    common: dict[str, Any] = {"at_s": at_s, "may_fail": True}
    restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": "1"}}}}}
    steps = [
        *[Patch(name, kind=plural, patch=restart, **common)] * 2,
        Drain(random.choice(_NODES), **common),
        Apply(_job(random, f"{name}job"), **common),
    ]
    if kind != "DaemonSet":
        steps.append(Scale(name, kind=plural, replicas=random.choice([0, 3, 3]), **common))
    if kind == "StatefulSet":
        steps.append(Delete(f"{name}-0", kind="pods", **common))
    return random.choice(steps)


def _fault(random: Random, at_s: int) -> Fault:
    choice = random.choice
    node, freeze = choice(_NODES), choice([Pause, Stop])
    part = choice(["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"])
    long: dict[str, Any] = {"start": At(at_s), "end": For(choice([15, 30, 60]))}
    short: dict[str, Any] = {"start": At(at_s), "end": For(choice([8, 15, 25]))}
    faults: list[Fault] = [
        Bounce(node, **long),
        Bounce("m1", **short),
        freeze(node, **long),
        freeze("m1", **short),
        Cut(*random.sample(["m1", node], 2), one_way=random.random() < 0.3, **long),
        Cut("m1", "n3", **long),
        Cut("n3", node, **short),
        Loss(choice(["m1", "n3"]), node, choice([0.05, 0.2]), **long),
        StopActor(f"{node}/kubelet", **long),
        StopActor("n3/kube-proxy", **long),
        StopActor(f"m1/{part}", **short),
        KillActor(f"m1/{part}", start=At(at_s)),
    ]
    return choice(faults)


def _overlapping_faults(random: Random) -> FaultPlan:
    """Return two faults of different hosts, as the real side cannot strike a host without power."""
    while True:
        at_s = random.randint(4, 15)
        first, second = _fault(random, at_s), _fault(random, at_s + random.randint(2, 7))
        if first.end and set(first.hosts()).isdisjoint(second.hosts()):
            return FaultPlan((first, second))


def generated(seed: int) -> Scenario:
    """Return the scenario of a seed."""
    random = Random(seed)
    kinds = {name: random.choice(_KINDS) for name in ("ant", "bee", "cat")}
    times = sorted(random.sample(range(2, 40), len(kinds)))
    styles: list[dict[str, Any]] = [{}, {}, {"port": ECHO_PORT, "keep_alive": True}]
    return Scenario(
        name=f"generated-{seed}",
        topology=Topology(masters=1, pools=(_POOL,), dns_replicas=0),
        workload=[obj for name, kind in kinds.items() for obj in _workload(random, name, kind)],
        faults=_overlapping_faults(random),
        script=[_step(random, *item, at) for item, at in zip(kinds.items(), times, strict=True)],
        calls=[
            Calls(address_of_service(name), ("n3",), period_s=0.5, **random.choice(styles))
            for name in kinds
        ],
        chaos_s=_SECONDS,
    )
