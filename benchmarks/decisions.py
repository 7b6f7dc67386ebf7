"""Function calls of one scheduling decision, whatever the pod asks for and however many nodes.

`cProfile` counts the calls of `SchedulerCore.schedule_one` for the next pod of a kind, after some
of the same kind: what other pods have changed meanwhile is part of it. Calls are the same on every
machine; they show work that grows with the cluster. The rates stand beside those of plain pods.
"""

import cProfile
import pstats
import time  # noqa: TID251 - a benchmark measures the machine, not the simulated world
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import groupby
from typing import Any

import attrs

from benchmarks.report import Row, command, compare
from kactors.api.objects import Object
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import EvictPod
from kactors.scheduler.schedule_one import SchedulingAttempt

HOSTNAME = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
GPU = "example.com/gpu"
BUSY = 4
"""Less important pods on each node that has any."""

Shape = Callable[[int], Object]
"""From a number to an object."""


def rows(quick: bool) -> Iterable[Row]:
    """Count calls for several numbers of nodes, and measure rates for one of them."""
    rated, count, rounds = (500, 10, 1) if quick else (5_000, 100, 3)
    for nodes in (500,) if quick else (500, 5_000, 20_000):
        plain = Visit(cluster(KINDS[0], nodes), KINDS[0]) if nodes == rated else None
        for visit in visits(nodes):
            label = f"{visit.kind.what}, {nodes:,} nodes"
            yield Row(label, visit.calls(), "calls")
            if plain is not None:
                yield compare(
                    label,
                    partial(visit.rate, count),
                    partial(plain.rate, count),
                    unit="pods/s",
                    baseline_name="plain pods",
                    better="higher",
                    rounds=rounds,
                )


@attrs.frozen
class Kind:
    """Pods of one kind, and the cluster that they come to.

    Attributes:
        what: they are, in a few words.
        pod: makes one.
        busy: whether less important pods fill the nodes.
        prepare: puts further objects there, for so many nodes.
    """

    what: str
    pod: Shape
    busy: bool = False
    prepare: Callable[[SchedulerCore, int], None] | None = None


def visits(nodes: int) -> "Iterator[Visit]":
    """Yield a visit of each kind; those that find the same things share a cluster."""
    for _, group in groupby(KINDS, lambda kind: (kind.busy, kind.prepare)):
        core = None
        for kind in group:
            core = core or cluster(kind, nodes)
            yield Visit(core, kind)


@attrs.define
class Visit:
    """Pods of one kind that come to a cluster, and go when they have been measured.

    Attributes:
        core: the scheduler.
        kind: of the pods.
    """

    core: SchedulerCore
    kind: Kind
    _number: int = 0
    _there: list[Object] = attrs.field(factory=list)
    _victims: list[Object] = attrs.field(factory=list)

    def calls(self) -> int:
        """Return the function calls of one decision, after some others."""
        self._decide(WARM)
        self._arrive()
        with cProfile.Profile() as profile:
            attempt = self.core.schedule_one(0)
        self._carry_out(attempt)
        self._leave()
        # The attribute exists, but not in the type stubs.
        count: int = pstats.Stats(profile).total_calls  # type: ignore[attr-defined]
        return count

    def rate(self, count: int) -> float:
        """Return how many pods a second are decided about, their victims' deletion included."""
        self._decide(WARM)
        started_ns = time.thread_time_ns()
        self._decide(count)
        per_second = count * 1e9 / (time.thread_time_ns() - started_ns)
        self._leave()
        return per_second

    def _decide(self, count: int) -> None:
        for _ in range(count):
            self._arrive()
            self._carry_out(self.core.schedule_one(0))

    def _arrive(self) -> None:
        pod = self.kind.pod(self._number)
        self._number += 1
        self._there.append(pod)
        self.core.pod_changed(None, pod, 0)

    def _carry_out(self, attempt: SchedulingAttempt | None) -> None:
        """Bind the pod or delete its victims; go on until no pod is ready."""
        core = self.core
        while attempt is not None:
            if attempt.binding is not None:
                core.cycles.bound(attempt.binding)
                pod = attempt.pod.pod
                spec = {**pod["spec"], "nodeName": attempt.binding.pod.node_name}
                core.pod_changed(pod, {**pod, "spec": spec}, 0)
            for effect in attempt.effects:
                if isinstance(effect, EvictPod):
                    victim = core.cache.pod(effect.pod.uid)
                    assert victim is not None, f"victim {effect.pod.uid} is on no node"
                    core.pod_changed(victim.pod, None, 0)
                    self._victims.append(victim.pod)
            attempt = core.schedule_one(0)

    def _leave(self) -> None:
        """Let the cluster be as it was."""
        for pod in self._there:
            self.core.pod_changed(pod, None, 0)
        for pod in self._victims:
            self.core.pod_changed(None, pod, 0)
        self._there, self._victims = [], []


WARM = 3


# -- the cluster --------------------------------------------------------------------------


def cluster(kind: Kind, nodes: int) -> SchedulerCore:
    """Return a scheduler that knows the nodes and what is on them."""
    core = SchedulerCore()
    for number in range(nodes):
        core.node_changed(None, node(number), 0)
    for number in range(BUSY * nodes if kind.busy else 0):
        core.pod_changed(None, old_pod(number, nodes), 0)
    if kind.prepare is not None:
        kind.prepare(core, nodes)
    return core


def node(number: int) -> Object:
    """Return a node with 32 cores, labels, taints, an image and four devices."""
    name = f"node-{number:05}"
    return {
        "metadata": {
            "name": name,
            "labels": {HOSTNAME: name, ZONE: f"zone-{number % 3}", "rack": str(number % 100)},
        },
        "spec": {
            "taints": [
                {"key": f"team-{team}", "value": str(number % 7), "effect": "PreferNoSchedule"}
                for team in range(number % 5)
            ]
        },
        "status": {
            "allocatable": {"cpu": "32", "memory": "128Gi", "pods": "110", GPU: "4"},
            "images": [{"names": [f"web:{number % 10}"], "sizeBytes": 300 * 2**20}],
        },
    }


def old_pod(number: int, nodes: int) -> Object:
    """Return one of the pods that fill the nodes."""
    obj = pod(number, cpu="8", name="old", app=f"old-{number % 50}", priority=number % 3)
    obj["spec"]["nodeName"] = f"node-{number % nodes:05}"
    obj["spec"]["containers"][0]["ports"] = [{"hostPort": 80 + number // nodes, "containerPort": 1}]
    obj["spec"]["containers"][0]["resources"]["requests"][GPU] = "1"
    obj["status"] = {"startTime": f"2026-01-01T{number % 24:02}:{number % 60:02}:00Z"}
    return obj


def pod(
    number: int,
    *,
    cpu: str = "100m",
    name: str = "pod",
    app: str = "web",
    requests: Object | None = None,
    ports: Iterable[int] = (),
    image: str = "web:1",
    **spec: Any,
) -> Object:
    """Return a pod; further arguments go into its spec."""
    uid = f"{name}-{number:06}"
    container = {
        "name": "main",
        "image": image,
        "resources": {"requests": {"cpu": cpu, "memory": "200Mi", **(requests or {})}},
        "ports": [{"hostPort": port, "containerPort": 1} for port in ports],
    }
    metadata = {"name": uid, "namespace": "default", "uid": uid, "labels": {"app": app}}
    return {"metadata": metadata, "spec": {"containers": [container], **spec}, "status": {}}


def term(key: str, app: str) -> Object:
    """Return a term of pod affinity."""
    return {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}}


def spread(key: str, when: str, app: str = "web", skew: int = 1) -> Object:
    """Return a topology spread constraint."""
    selector = {"matchLabels": {"app": app}}
    return {
        "topologyKey": key,
        "maxSkew": skew,
        "whenUnsatisfiable": when,
        "labelSelector": selector,
    }


def near_nodes(key: str, operator: str, *values: str) -> Object:
    """Return an affinity to nodes by one label."""
    expression = {"key": key, "operator": operator, "values": list(values)}
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}}}


def named_node(name: str) -> Object:
    """Return the affinity of a DaemonSet's pod."""
    field = {"key": "metadata.name", "operator": "In", "values": [name]}
    return {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchFields": [field]}]}}}


# -- volumes and devices --------------------------------------------------------------------


def add_volumes(core: SchedulerCore, nodes: int) -> None:
    """Put a bound local volume for each of the first pods, and a class whose volumes come later."""
    late = {"provisioner": "disk.example.com", "volumeBindingMode": "WaitForFirstConsumer"}
    core.object_changed("StorageClass", None, {"metadata": {"name": "late"}, **late}, 0)
    done = {"pv.kubernetes.io/bind-completed": "yes"}
    for number in range(min(nodes, 1_000)):
        name = f"claim-{number}"
        reach = near_nodes("rack", "In", str(number % 100))["nodeAffinity"][REQUIRED]
        spec: Object = {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
            "storageClassName": "late",
        }
        metadata = {"name": name, "namespace": "default", "uid": name}
        waiting = {"metadata": {**metadata, "name": f"late-{number}"}, "spec": spec}
        core.object_changed("PersistentVolumeClaim", None, waiting, 0)
        volume = {
            "metadata": {"name": f"pv-{number}"},
            "spec": {
                "capacity": {"storage": "1Gi"},
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": "late",
                "local": {"path": "/disk"},
                "claimRef": {"namespace": "default", "name": name, "uid": name},
                "nodeAffinity": {"required": reach},
            },
            "status": {"phase": "Bound"},
        }
        core.object_changed("PersistentVolume", None, volume, 0)
        bound = {
            "metadata": {**metadata, "annotations": done},
            "spec": {**spec, "volumeName": f"pv-{number}"},
            "status": {"phase": "Bound"},
        }
        core.object_changed("PersistentVolumeClaim", None, bound, 0)


def add_devices(core: SchedulerCore, nodes: int) -> None:
    """Put two devices on each node, and a claim for each of the first pods."""
    selectors = [{"cel": {"expression": 'device.driver == "gpu.example.com"'}}]
    gpu = {"metadata": {"name": "gpu"}, "spec": {"selectors": selectors}}
    core.object_changed("DeviceClass", None, gpu, 0)
    for number in range(nodes):
        name = f"node-{number:05}"
        spec: Object = {
            "driver": "gpu.example.com",
            "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
            "nodeName": name,
            "devices": [{"name": "d0"}, {"name": "d1"}],
        }
        core.object_changed("ResourceSlice", None, {"metadata": {"name": name}, "spec": spec}, 0)
    for number in range(min(nodes, 1_000)):
        name = f"devices-{number}"
        exactly = {"deviceClassName": "gpu", "count": 1}
        core.object_changed(
            "ResourceClaim",
            None,
            {
                "metadata": {"name": name, "namespace": "default", "uid": name},
                "spec": {"devices": {"requests": [{"name": "r", "exactly": exactly}]}},
            },
            0,
        )


def add_budgets(core: SchedulerCore, _nodes: int) -> None:
    """Put a budget for each kind of the less important pods."""
    for number in range(50):
        name = f"old-{number}"
        budget = {
            "metadata": {"name": name, "namespace": "default"},
            "spec": {"selector": {"matchLabels": {"app": name}}},
            "status": {"disruptionsAllowed": 3 * (number % 2)},
        }
        core.object_changed("PodDisruptionBudget", None, budget, 0)


def claimed(name: str) -> Object:
    """Return a pod's volume of one claim."""
    return {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]}


def add_nominated(core: SchedulerCore, nodes: int) -> None:
    """Let a pod that is as important wait for every tenth node."""
    for number in range(0, nodes, 10):
        waits = pod(number, name="waits", schedulingGates=[{"name": "later"}])
        waits["status"] = {"nominatedNodeName": f"node-{number:05}"}
        core.pod_changed(None, waits, 0)


# -- the kinds -------------------------------------------------------------------------------


def _apart(app: str, key: str = HOSTNAME) -> Object:
    return {"podAntiAffinity": {REQUIRED: [term(key, app)]}}


def _prefers(kind: str, key: str, app: str) -> Object:
    return {kind: {PREFERRED: [{"weight": 10, "podAffinityTerm": term(key, app)}]}}


def _vital(number: int, **more: Any) -> Object:
    return pod(number, **{"cpu": "12", "priority": 1000, **more})


KINDS = (
    Kind("plain", pod),
    Kind("own size", lambda n: pod(n, cpu=f"{100 + n}m")),
    Kind("own anti-affinity", lambda n: pod(n, app="x", affinity=_apart("x"))),
    Kind(
        "own anti-affinity, each of its own app",
        lambda n: pod(n, app=f"x{n}", affinity=_apart(f"x{n}")),
    ),
    Kind("pinned by hostname", lambda n: pod(n, nodeSelector={HOSTNAME: f"node-{n:05}"})),
    Kind(
        "pinned by name, as by a DaemonSet", lambda n: pod(n, affinity=named_node(f"node-{n:05}"))
    ),
    Kind(
        "node affinity In, own value", lambda n: pod(n, affinity=near_nodes("rack", "In", str(n)))
    ),
    Kind(
        "node affinity NotIn, own value",
        lambda n: pod(n, affinity=near_nodes("rack", "NotIn", str(n))),
    ),
    Kind(
        "node affinity Gt, own value", lambda n: pod(n, affinity=near_nodes("rack", "Gt", str(n)))
    ),
    Kind(
        "own tolerations",
        lambda n: pod(n, tolerations=[{"key": "team-1", "value": str(n), "operator": "Equal"}]),
    ),
    Kind("own image", lambda n: pod(n, image=f"web:{n}")),
    Kind("one host port", lambda n: pod(n, ports=[9000])),
    Kind("own host port", lambda n: pod(n, ports=[9000 + n])),
    Kind(
        "hard spread over zones",
        lambda n: pod(n, topologySpreadConstraints=[spread(ZONE, "DoNotSchedule")]),
    ),
    Kind(
        "hard spread over hosts",
        lambda n: pod(n, topologySpreadConstraints=[spread(HOSTNAME, "DoNotSchedule")]),
    ),
    Kind(
        "hard spread over hosts, own app",
        lambda n: pod(
            n, app=f"x{n}", topologySpreadConstraints=[spread(HOSTNAME, "DoNotSchedule", f"x{n}")]
        ),
    ),
    Kind(
        "soft spread over zones and hosts",
        lambda n: pod(
            n,
            topologySpreadConstraints=[
                spread(ZONE, "ScheduleAnyway"),
                spread(HOSTNAME, "ScheduleAnyway"),
            ],
        ),
    ),
    Kind(
        "affinity by zone",
        lambda n: pod(n, affinity={"podAffinity": {REQUIRED: [term(ZONE, "web")]}}),
    ),
    Kind(
        "preferred affinity by zone, own app",
        lambda n: pod(n, app=f"x{n}", affinity=_prefers("podAffinity", ZONE, f"x{n}")),
    ),
    Kind(
        "preferred anti-affinity by host",
        lambda n: pod(n, affinity=_prefers("podAntiAffinity", HOSTNAME, "web")),
    ),
    Kind("bound local volume", lambda n: pod(n, **claimed(f"claim-{n}")), prepare=add_volumes),
    Kind("volume made for the node", lambda n: pod(n, **claimed(f"late-{n}")), prepare=add_volumes),
    Kind(
        "claimed device",
        lambda n: pod(n, resourceClaims=[{"name": "d", "resourceClaimName": f"devices-{n}"}]),
        prepare=add_devices,
    ),
    Kind("beside nominated pods", pod, prepare=add_nominated),
    Kind(
        "beside nominated pods, own size",
        lambda n: pod(n, cpu=f"{100 + n}m"),
        prepare=add_nominated,
    ),
    Kind(
        "beside nominated pods, hard spread",
        lambda n: pod(n, topologySpreadConstraints=[spread(ZONE, "DoNotSchedule")]),
        prepare=add_nominated,
    ),
    Kind("gated", lambda n: pod(n, schedulingGates=[{"name": "later"}])),
    Kind("fits nowhere", lambda n: pod(n, cpu="100")),
    Kind("fits nowhere, own size", lambda n: pod(n, cpu=str(100 + n))),
    Kind(
        "fits nowhere, hard spread",
        lambda n: pod(
            n, cpu=str(100 + n), topologySpreadConstraints=[spread(ZONE, "DoNotSchedule")]
        ),
    ),
    Kind("fits nowhere, anti-affinity", lambda n: pod(n, cpu=str(100 + n), affinity=_apart("x"))),
    Kind(
        "fits nowhere, affinity to nobody",
        lambda n: pod(n, affinity={"podAffinity": {REQUIRED: [term(ZONE, f"x{n}")]}}),
    ),
    Kind(
        "fits nowhere, volume",
        lambda n: pod(n, cpu="100", **claimed(f"claim-{n}")),
        prepare=add_volumes,
    ),
    Kind(
        "fits nowhere, device",
        lambda n: pod(
            n, cpu="100", resourceClaims=[{"name": "d", "resourceClaimName": f"devices-{n}"}]
        ),
        prepare=add_devices,
    ),
    Kind("preemption", _vital, busy=True),
    Kind("preemption, own size", lambda n: _vital(n, cpu=str(9 + n % 15)), busy=True),
    Kind("preemption, with budgets", _vital, busy=True, prepare=add_budgets),
    Kind(
        "preemption, devices by number",
        lambda n: _vital(n, cpu="1", requests={GPU: "2"}),
        busy=True,
    ),
    Kind("preemption, host port", lambda n: _vital(n, ports=[80 + n % BUSY]), busy=True),
    Kind(
        "preemption, anti-affinity by host",
        lambda n: _vital(n, app="x", affinity=_apart("x")),
        busy=True,
    ),
    Kind(
        "preemption, hard spread over zones",
        lambda n: _vital(n, topologySpreadConstraints=[spread(ZONE, "DoNotSchedule")]),
        busy=True,
    ),
    Kind(
        "preemption, bound local volume",
        lambda n: _vital(n, **claimed(f"claim-{n}")),
        busy=True,
        prepare=add_volumes,
    ),
)

main = command("decisions", rows, about=__doc__)

if __name__ == "__main__":
    main()
