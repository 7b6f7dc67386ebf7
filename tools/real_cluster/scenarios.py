"""The scenarios that run both on a real cluster and in the simulation.

Clients call a Service by its address unless the scenario is about DNS, so that only those
clusters need CoreDNS.
"""

import copy
import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.cluster.topology import Topology
from kactors.faults import At, Bounce, Cut, FaultPlan, For, KillActor, StopActor
from kactors.faults.fault import Fault
from kactors.scenario import (
    ApiClients,
    Apply,
    Calls,
    Delete,
    Drain,
    DrainInTurn,
    Patch,
    Scale,
    Scenario,
)
from kactors.scenario.loader import load
from kactors.scenario.workload import behaviour_annotations, pod_template, service
from tools.real_cluster.containers import ECHO_PORT, HTTP_PORT, NATURAL_BEHAVIOUR, pod_templates
from tools.real_cluster.programs import KUBERNETES

_REPOSITORY: Final = Path(__file__).parents[2]
_RELEASE: Final = KUBERNETES.rpartition(".")[0]
_PAGE: Final = {"httpGet": {"port": HTTP_PORT, "path": "/"}}
_PROBE: Final = {**_PAGE, "periodSeconds": 2}
_ALL: Final = ("n1", "n2", "n3")


def period_of(fault: Fault) -> tuple[float, float]:
    """Return the begin and the end of a fault in seconds; a momentary one never ends."""
    assert isinstance(fault.start, At), fault
    length = fault.end.seconds if isinstance(fault.end, For) else float("inf")
    return fault.start.seconds, fault.start.seconds + length


def follows_wall_clock(scenario: Scenario) -> bool:
    """Return whether a scenario has a CronJob, so that its time 0 has to be a full minute."""
    applied = (step.manifests for step in scenario.script if isinstance(step, Apply))
    return any(obj["kind"] == "CronJob" for objects in applied for obj in objects)


# -- objects -------------------------------------------------------------------------------------


def _object(api_version: str, kind: str, name: str, **fields: Any) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def _template(
    name: str,
    *,
    does: Mapping[str, object] | None = None,
    container: Object | None = None,
    prefer: Sequence[str] = (),
    apart: bool = False,
    tolerate_s: int = 0,
    pre_stop_s: int = 0,
    **spec: Any,
) -> Object:
    """Return a pod template.

    Args:
        does: its behaviour annotations.
        container: fields of the container; by default a readiness probe.
        prefer: the nodes to which the pods go if they can.
        apart: whether each pod needs a node of its own.
        tolerate_s: how long the pods stay on a lost node, instead of five minutes.
    """
    ports = [{"containerPort": port} for port in (HTTP_PORT, ECHO_PORT)]
    container = {"ports": ports, **({"readinessProbe": _PROBE} if container is None else container)}
    if pre_stop_s:
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": pre_stop_s}}}
    hostname = "kubernetes.io/hostname"
    if prefer:
        nodes = {"matchExpressions": [{"key": hostname, "operator": "In", "values": [*prefer]}]}
        spec.setdefault("affinity", {})["nodeAffinity"] = {
            "preferredDuringSchedulingIgnoredDuringExecution": [
                {"weight": 100, "preference": nodes}
            ]
        }
    if apart:
        term = {"labelSelector": {"matchLabels": {"app": name}}, "topologyKey": hostname}
        spec.setdefault("affinity", {})["podAntiAffinity"] = {
            "requiredDuringSchedulingIgnoredDuringExecution": [term]
        }
    if tolerate_s:
        toleration = {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": tolerate_s}
        spec["tolerations"] = [
            {"key": f"node.kubernetes.io/{key}", **toleration}
            for key in ("not-ready", "unreachable")
        ]
    # With one image for all, no new one appears on a simulated node; the real nodes have all.
    return pod_template(name, image="server:1", behaviour=does, container=container, **spec)


def _workload(
    name: str, replicas: int, kind: str = "Deployment", spec: Object | None = None, **pods: Any
) -> Object:
    own = {"DaemonSet": {}, "StatefulSet": {"replicas": replicas, "serviceName": name}}
    common = {"selector": {"matchLabels": {"app": name}}, "template": _template(name, **pods)}
    fields = {**own.get(kind, {"replicas": replicas}), **common, **(spec or {})}
    return _object("apps/v1", kind, name, spec=fields)


def _address(name: str) -> str:
    return f"10.96.1.{zlib.crc32(name.encode()) % 250 + 1}"


def _service(name: str) -> Object:
    ports = [
        {"name": "http", "port": 80, "targetPort": HTTP_PORT},
        {"name": "echo", "port": ECHO_PORT},
    ]
    return service(name, clusterIP=_address(name), ports=ports)


def _served(name: str, replicas: int, **options: Any) -> tuple[Object, Object]:
    return _workload(name, replicas, **options), _service(name)


def _job_spec(name: str, seconds: int, exit_code: int, policy: str, **pods: Any) -> Object:
    does = {"run-seconds": seconds, "exit-code": exit_code, "term-exit-code": 143}
    return {"template": _template(name, does=does, container={}, restartPolicy=policy, **pods)}


def _job(name: str, spec: Object, **fields: Any) -> Object:
    return _object("batch/v1", "Job", name, spec={**spec, **fields})


def _budget(name: str, **rule: int) -> Object:
    spec = {"selector": {"matchLabels": {"app": name}}, **rule}
    return _object("policy/v1", "PodDisruptionBudget", name, spec=spec)


# -- steps, faults and clients ---------------------------------------------------------------------


def _restart(name: str, at_s: int, kind: str = "deployments", **annotations: str) -> Patch:
    template = {"metadata": {"annotations": {"restarted": str(at_s), **annotations}}}
    return Patch(name, kind=kind, patch={"spec": {"template": template}}, at_s=at_s)


def _during(at_s: int, for_s: int) -> dict[str, Any]:
    return {"start": At(at_s), "end": For(for_s)}


def _calls(
    *names: str, hosts: Sequence[str] = ("n3",), period_s: float = 0.5, **options: Any
) -> list[Calls]:
    return [Calls(_address(name), hosts, period_s=period_s, **options) for name in names]


def _scenario(
    name: str,
    chaos_s: int,
    workload: Iterable[Object],
    *faults: Fault,
    topology: Topology | None = None,
    **fields: Any,
) -> Scenario:
    return Scenario(
        name=name,
        topology=topology or _topology(),
        workload=workload,
        faults=FaultPlan(faults),
        chaos_s=chaos_s,
        **fields,
    )


def _topology(masters: int = 1, nodes: int = 3, dns_replicas: int = 0) -> Topology:
    return Topology.of(masters, nodes, dns_replicas=dns_replicas)


# -- the scenarios ---------------------------------------------------------------------------------


def _rollouts() -> Iterator[Scenario]:
    for name, pre_stop_s, every_s, times in (
        ("a1-rollout", 0, 15, 5),
        ("a2-rollout-prestop5", 5, 20, 3),
        ("a3-rollout-prestop1", 1, 15, 5),
    ):
        yield _scenario(
            name,
            every_s * times,
            _served("web", 2, pre_stop_s=pre_stop_s),
            script=[_restart("web", 2 + every_s * number) for number in range(times)],
            calls=_calls("web", hosts=_ALL, period_s=0.2),
        )
    quickly = {"hosts": _ALL, "period_s": 0.3}
    for kind in ("StatefulSet", "DaemonSet"):
        yield _scenario(
            f"{kind.lower()}-rollout",
            40,
            [*_served("web", 3, kind=kind, pre_stop_s=3), *_served("solo", 1, kind=kind)],
            script=[_restart(name, 2, f"{kind.lower()}s") for name in ("web", "solo")],
            calls=_calls("web", "solo", **quickly),
        )
    slow = {"does": {"up-seconds": 3, "stop-seconds": 2}}
    yield _scenario(
        "rollout-strategies",
        45,
        [
            *_served("recreate", 2, spec={"strategy": {"type": "Recreate"}}, **slow),
            *_served("careful", 3, spec={"minReadySeconds": 3}, pre_stop_s=2, **slow),
            *_served("unprobed", 2, container={}, **slow),
        ],
        script=[_restart(name, 2) for name in ("recreate", "careful", "unprobed")],
        calls=_calls("recreate", "careful", "unprobed", period_s=0.2),
    )
    never = behaviour_annotations({"up-seconds": "never"})
    yield _scenario(
        "bad-rollout",
        45,
        [
            *_served("web", 4, spec={"progressDeadlineSeconds": 30}, pre_stop_s=3),
            *_served("db", 1, kind="StatefulSet"),
        ],
        script=[_restart("web", 2, **never), _restart("db", 2, "statefulsets", **never)],
        calls=_calls("web", "db"),
    )
    yield _scenario(
        "keep-alive-rollout",
        40,
        [*_served("web", 2), *_served("solo", 1, kind="StatefulSet", pre_stop_s=5)],
        script=[_restart("web", 2), _restart("web", 20), _restart("solo", 2, "statefulsets")],
        calls=_calls("web", "solo", **quickly, port=ECHO_PORT, keep_alive=True),
    )


def _drains() -> Iterator[Scenario]:
    yield _scenario(
        "b-drain",
        45,
        [
            *(*_served("two", 2, prefer=["n1"], pre_stop_s=5), _budget("two", minAvailable=1)),
            *(*_served("solo", 1, prefer=["n1"]), _budget("solo", maxUnavailable=1)),
            *(*_served("one", 1, prefer=["n2"]), _budget("one", minAvailable=1)),
        ],
        script=[Drain("n2", at_s=2, patience_s=35, may_fail=True), Drain("n1", at_s=5)],
        calls=_calls("two", "solo", "one", period_s=0.2),
    )
    database = _served("db", 2, kind="StatefulSet", prefer=["n1"], pre_stop_s=4)
    yield _scenario(
        "drain",
        35,
        [*database, _budget("db", maxUnavailable=1), *_served("web", 2, prefer=["n1"])],
        script=[Drain("n1", at_s=2)],
        calls=_calls("db", "web", period_s=0.2),
    )
    yield _scenario(
        "upgrade",
        45,
        [*_served("web", 3, apart=True, pre_stop_s=3), _budget("web", maxUnavailable=1)],
        script=[DrainInTurn(_ALL, at_s=2)],
        calls=_calls("web", hosts=_ALL),
    )
    yield _scenario(
        "dns-drain",
        30,
        _served("web", 1, prefer=["n3"]),
        topology=_topology(dns_replicas=3),
        script=[Drain("n1", at_s=2)],
        calls=[Calls("web", _ALL, period_s=0.2)],
    )


def _lost_nodes() -> Iterator[Scenario]:
    on_n1: dict[str, Any] = {"prefer": ["n1"], "tolerate_s": 20}
    web = _served("web", 2, prefer=["n1", "n2"], apart=True, tolerate_s=20)
    solo, keep = _served("solo", 1, **on_n1), _served("keep", 1, prefer=["n1"])
    workload = (*web, *solo, *keep, *_served("db", 1, kind="StatefulSet", **on_n1))
    batch = [Apply(_job("batch", _job_spec("batch", 40, 0, "Never", prefer=["n1"])), at_s=0)]
    for name, chaos_s, fault, hosts in (
        ("c1-power-loss", 130, Bounce("n1", **_during(10, 100)), ["n3"]),
        ("c2-reboot", 90, Bounce("n1", **_during(10, 15)), ["n3"]),
        ("d-partition", 135, Cut("m1", "n1", **_during(10, 100)), ["n1", "n3"]),
    ):
        calls = _calls("web", "solo", "keep", "db", hosts=hosts)
        yield _scenario(name, chaos_s, workload, fault, script=batch, calls=calls)
    yield _scenario(
        "e4-manager-restart-node-down",
        115,
        solo,
        Bounce("n1", **_during(2, 160)),
        KillActor("m1/kube-controller-manager", start=At(62)),
        calls=_calls("solo"),
    )
    lost = Bounce("n1", **_during(2, 900))
    yield _scenario("default-toleration", 370, keep, lost, calls=_calls("keep"))
    yield _scenario(
        "dns-node-loss",
        75,
        _served("web", 1, prefer=["n3"]),
        lost,
        topology=_topology(dns_replicas=3),
        calls=[Calls("web", ("n2", "n3"), period_s=0.3)],
    )
    yield _scenario(
        "keep-alive-node-loss",
        90,
        (*web, *solo),
        lost,
        calls=_calls("web", "solo", hosts=("n2", "n3"), port=ECHO_PORT, keep_alive=True),
    )
    yield _scenario(
        "zone-loss",
        135,
        [*_served("web", 6, apart=True, tolerate_s=20), *_served("solo", 1, **on_n1)],
        *(Bounce(node, **_during(2, 110)) for node in ("n1", "n4")),
        topology=_topology(nodes=6),
        calls=_calls("web", "solo", period_s=0.3),
    )
    yield _scenario(
        "kubelet-down",
        110,
        (*web, *solo, *keep),
        StopActor("n1/kubelet", **_during(2, 90)),
        calls=_calls("web", "solo", "keep"),
    )


def _control_planes() -> Iterator[Scenario]:
    web, calls = _served("web", 2, tolerate_s=20), _calls("web", hosts=_ALL)
    grow = [Scale("web", replicas=5, at_s=60)]
    power = Bounce("m1", **_during(5, 60))
    storage = [StopActor(f"m1/{name}", **_during(5, 60)) for name in ("etcd", "kube-apiserver")]
    yield _scenario("e1-control-plane-power", 110, web, power, script=grow, calls=calls)
    yield _scenario("e2-apiserver-etcd", 150, web, *storage, script=grow, calls=calls)
    yield _scenario(
        "e3-manager-restart",
        35,
        web,
        KillActor("m1/kube-controller-manager", start=At(5)),
        script=[Scale("web", replicas=3, at_s=6)],
        calls=calls,
    )
    for name, chaos_s, faults in (
        ("e5-changes-after-apiserver", 165, storage),
        ("e6-changes-after-power", 115, [power]),
    ):
        yield _scenario(
            name,
            chaos_s,
            [*_served("web", 2, pre_stop_s=5), *_served("shrink", 6, pre_stop_s=5)],
            *faults,
            script=[Scale("shrink", replicas=1, at_s=60), _restart("web", 60)],
            calls=_calls("web", "shrink", hosts=_ALL),
        )
    for name, chaos_s, hosts, for_s, at_s in (
        ("one-master-lost", 70, ["@controllers"], 200, 8),
        ("etcd-leader-lost", 70, ["@leader"], 200, 8),
        ("two-masters-lost", 110, ["m1", "m2"], 45, 20),
        ("control-plane-lost", 175, ["m1", "m2", "m3"], 120, 115),
    ):
        yield _scenario(
            name,
            chaos_s,
            web,
            *(Bounce(host, **_during(5, for_s)) for host in hosts),
            topology=_topology(masters=3),
            script=[Scale("web", replicas=5, at_s=at_s)],
            calls=calls,
        )


def _controllers() -> Iterator[Scenario]:
    hangs: dict[str, Any] = {"does": {"hang-seconds": 15}, "terminationGracePeriodSeconds": 5}
    objects = [
        _workload("crash", 1, does={"run-seconds": 2, "exit-code": 1}, container={}),
        _workload(
            "live", 1, container={"readinessProbe": _PROBE, "livenessProbe": _PROBE}, **hangs
        ),
        _workload("unready", 1, **hangs),
        _workload("slow", 1, container={"readinessProbe": {**_PAGE, "initialDelaySeconds": 5}}),
        _workload("late", 1, does={"up-seconds": 3}, container={"readinessProbe": _PAGE}),
        _job("never", _job_spec("never", 2, 1, "Never"), backoffLimit=3),
        _job("onfail", _job_spec("onfail", 2, 1, "OnFailure"), backoffLimit=3),
        _job("good", _job_spec("good", 2, 0, "Never"), completions=3),
    ]
    yield _scenario(
        "f-crashes",
        220,
        [_service("live"), _service("unready")],
        script=[Apply(objects, at_s=0)],
        calls=_calls("live", "unready"),
    )
    job = {"metadata": {"labels": {"app": "tick"}}, "spec": _job_spec("tick", 3, 0, "Never")}
    cron_job = _object(
        "batch/v1", "CronJob", "tick", spec={"schedule": "* * * * *", "jobTemplate": job}
    )
    yield _scenario(
        "cronjob-outage",
        195,
        (),
        Bounce("m1", **_during(50, 80)),
        script=[Apply(cron_job, at_s=5)],
    )
    hook = {
        "name": "pods.example.test",
        "clientConfig": {"service": {"namespace": "default", "name": "hook", "port": 80}},
        "rules": [
            {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"]}
            | {"resources": ["pods"]}
        ],
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
    }
    kind = "ValidatingWebhookConfiguration"
    yield _scenario(
        "webhook-unreachable",
        70,
        [*_served("web", 2, prefer=["n1"]), _service("hook")],
        script=[
            Apply(
                _object("admissionregistration.k8s.io/v1", kind, "hook", webhooks=[hook]), at_s=1
            ),
            Drain("n1", at_s=5),
            Delete("hook", kind=f"{kind.lower()}s", at_s=32),
        ],
        calls=_calls("web"),
    )
    # A real node has the processors of the machine, so the pods claim a host port instead.
    whole_node = {
        "readinessProbe": _PROBE,
        "ports": [{"containerPort": HTTP_PORT, "hostPort": HTTP_PORT}],
    }
    urgent = _workload("urgent", 2, container=whole_node, priorityClassName="urgent")
    yield _scenario(
        "preemption",
        35,
        [
            _object("scheduling.k8s.io/v1", "PriorityClass", "urgent", value=1000),
            *_served("web", 3, container=whole_node, pre_stop_s=5),
        ],
        script=[Apply(urgent, at_s=2), Scale("urgent", replicas=1, at_s=22)],
        calls=_calls("web", hosts=_ALL),
    )


def _of_readme() -> Iterator[Scenario]:
    for file in ("scenarios/master_loss.py", "examples/node-down.yaml"):
        # The real side has no such clients, but for the administrator's reads.
        yield attrs.evolve(load(_REPOSITORY / file).scenario, api_clients=ApiClients(0), goals=())


def _comparable(scenario: Scenario) -> Scenario:
    """Return a scenario for the real cluster's release, and with the behaviour of its image."""
    scenario = copy.deepcopy(scenario)
    applied = [step.manifests for step in scenario.script if isinstance(step, Apply)]
    for template in pod_templates([scenario.workload, applied]):
        own = template["metadata"].get("annotations", {})
        template["metadata"]["annotations"] = behaviour_annotations(NATURAL_BEHAVIOUR) | own
    return attrs.evolve(scenario, topology=attrs.evolve(scenario.topology, kubernetes=_RELEASE))


SCENARIOS: Final = {
    scenario.name: _comparable(scenario)
    for group in (_rollouts, _drains, _lost_nodes, _control_planes, _controllers, _of_readme)
    for scenario in group()
}
