"""Each end of a pod, and each reason not to start, is explained from what the run recorded.

One cluster has them all: what happens to each pod is decided by its node or by a step.
"""

from collections.abc import Iterator
from typing import Any

import attrs
import pytest

from kactors.api.objects import Object
from kactors.scenario import (
    Apply,
    At,
    Crash,
    Delete,
    DeletePods,
    Drain,
    FaultPlan,
    For,
    KillContainers,
    Reboot,
    Scale,
    Scenario,
    SetImage,
    Topology,
    deployment,
    stateful_set,
)
from kactors.scenario.errors import NoSuchPod
from kactors.scenario.runner.run import Options, prepare, resume
from kactors.scenario.why.pods import explain
from kactors.scenario.why.records import Records

pytestmark = pytest.mark.slow

_LOST = ("node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready")
#: Pods with these leave a lost node after a second.
_HASTY = [
    {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1}
    for key in _LOST
]


def _pod(name: str, node: str = "", namespace: str = "default", **spec: Any) -> Object:
    behaviour = {
        f"behaviour.kactors.dev/{key}": text for key, text in spec.pop("behaviour", {}).items()
    }
    container = {"name": name, "image": "app:1", **spec.pop("container", {})}
    if node:
        spec["nodeSelector"] = {"kubernetes.io/hostname": node}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "annotations": behaviour},
        "spec": {"containers": [container], **spec},
    }


def _asks(**amounts: str) -> Object:
    return {"resources": {"requests": amounts}}


def _on(node: str) -> Object:
    return {"nodeSelector": {"kubernetes.io/hostname": node}}


def _with_template(obj: Object, **spec: Any) -> Object:
    template = {**obj["spec"]["template"], "spec": {**obj["spec"]["template"]["spec"], **spec}}
    return {**obj, "spec": {**obj["spec"], "template": template}}


_CLAIM = {
    "metadata": {"name": "data"},
    "spec": {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "fast",
        "resources": {"requests": {"storage": "1Gi"}},
    },
}
_PENDING = (
    _pod("too-big", container=_asks(cpu="300")),
    _pod("nowhere", nodeSelector={"disk": "ssd"}),
    _pod("gated", schedulingGates=[{"name": "example.com/wait"}]),
    _pod("unclaimed", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "lost"}}]),
    _pod("no-image", "n7", behaviour={"image-tags": "2"}, container={"image": "shop:1"}),
    _pod(
        "no-init",
        "n7",
        behaviour={"exit-code": "1"},
        initContainers=[{"name": "i", "image": "a:1"}],
    ),
    _pod("no-config", "n7", container={"envFrom": [{"configMapRef": {"name": "settings"}}]}),
    _with_template(stateful_set("ledger", 1), volumes=[])
    | {"spec": {**stateful_set("ledger", 1)["spec"], "volumeClaimTemplates": [_CLAIM]}},
)
_SCENARIO = Scenario(
    name="ends",
    topology=Topology.of(1, 7, dns_replicas=0, detail="fast"),
    workload=(
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}},
        {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": "urgent"},
            "value": 1000,
        },
        _with_template(deployment("rolled", 1), **_on("n7")),
        _with_template(deployment("scaled", 2), **_on("n7")),
        _with_template(deployment("removed", 1), **_on("n7")),
        _pod("tenant", "n7", "shop"),
        _pod("tainted", "n1", tolerations=_HASTY),
        _pod("on-deleted-node", "n2"),
        _pod("drained", "n3"),
        _pod("rebooted", "n4"),
        _pod("low", "n5", container=_asks(cpu="3")),
        _pod("hangs", "n6", behaviour={"hang-seconds": "5", "stop-seconds": "1"},
             terminationGracePeriodSeconds=1,
             container={"livenessProbe": {"httpGet": {"port": 80}, "periodSeconds": 1},
                        "ports": [{"containerPort": 80}]}),
        _pod("chosen", "n6"),
        _pod("killed", "n6"),
        _pod("exits", "n6", behaviour={"run-seconds": "12", "exit-code": "3"}),
        _pod("writes", "n6", behaviour={"disk-bytes": "200000000"},
             container={"resources": {"limits": {"ephemeral-storage": "100Mi"}}}),
    ),
    faults=FaultPlan(
        (
            Crash("n1", start=At(2)),
            Crash("n2", start=At(2)),
            Reboot("n4", start=At(2), end=For(8)),
            DeletePods("default/chosen", start=At(3)),
            KillContainers("default/killed", start=At(3), end=For(1)),
        )
    ),
    script=(
        SetImage("rolled", image="rolled:2", at_s=3),
        Scale("scaled", replicas=1, at_s=3),
        Delete("removed", kind="deployments", at_s=3),
        Delete("shop", kind="namespaces", namespace="", at_s=3),
        Delete("n2", kind="nodes", namespace="", at_s=3),
        Drain("n3", at_s=3),
        Apply((_pod("high", "n5", container=_asks(cpu="3"), priorityClassName="urgent"),), at_s=3),
        Apply(_PENDING, at_s=3),
    ),
    budget="beyond",
    chaos_s=90,
    converge_s=1,
)  # fmt: skip


@pytest.fixture(scope="module")
def records() -> Iterator[Records]:
    """The records of one run in which every pod meets its fate."""
    with prepare(_SCENARIO, 0, Options(oracles=(), keep_going=True)) as environment:
        environment.come_up()
        assert environment.is_up, environment.violations
        resume(environment, _SCENARIO, 0)
        yield environment.records


def _told(records: Records, name: str) -> str:
    """Return the explanations of the pods of a name, as the terminal shows them."""
    return "\n".join(line for explanation in explain(records, name) for line in explanation.lines())


#: Pod, or owner -> what its explanation says, in this order.
_ENDS = {
    "tainted": (
        "pod tainted was evicted at",
        "it does not tolerate the taints of node n1: the fault Crash('n1') began",
        "2.0 s  the fault Crash('n1') began",
        "2.0 s  host n1 was down",
        "node n1 became not ready: Kubelet stopped posting node status",
        "the node controller gave node n1 the taint node.kubernetes.io/unreachable:NoExecute",
        "the node controller evicted pod tainted",
    ),
    "low": (
        "pod low was preempted at 3.0 s on node n5",
        "pod high of priority 1000 needed the resources of pod low, which has priority 0",
        "the scheduler preempted pod low",
    ),
    "writes": (
        "pod writes was evicted by the kubelet of n6: Pod ephemeral local storage usage exceeds",
        "To do: raise the limit, or write less",
    ),
    "rolled": (
        "was deleted at",
        (
            "kubernetes-admin changed spec.template.spec.containers[rolled].image from rolled:1 to "
            "rolled:2 of Deployment rolled"
        ),
        "the Deployment controller changed spec.replicas from 1 to 0 of ReplicaSet rolled-",
        "the ReplicaSet controller deleted pod rolled-",
    ),
    "scaled": (
        "was deleted at 3.0 s by the ReplicaSet controller",
        "kubernetes-admin changed spec.replicas from 2 to 1 of Deployment scaled",
        "the Deployment controller changed spec.replicas from 2 to 1 of ReplicaSet scaled-",
        "the ReplicaSet controller deleted pod scaled-",
    ),
    "shop/tenant": (
        "by the namespace controller: kubernetes-admin deleted Namespace shop",
        "the namespace controller deleted pod shop/tenant, as namespace shop was being deleted",
    ),
    "removed": (
        "by the garbage collector: kubernetes-admin deleted Deployment removed",
        "the garbage collector deleted ReplicaSet removed-",
        "as its owner Deployment removed was gone",
        "the garbage collector deleted pod removed-",
    ),
    "drained": (
        "pod drained was evicted at 3.0 s from node n3 by kubernetes-admin",
        "kubernetes-admin cordoned node n3",
        "kubernetes-admin evicted pod drained",
    ),
    "on-deleted-node": (
        "as its node n2 was gone: kubernetes-admin deleted node n2",
        "the pod garbage collector deleted pod on-deleted-node",
    ),
    "chosen": (
        "pod chosen was deleted at 3.0 s by a fault",
        "the fault DeletePods('default/chosen') began",
        "a fault deleted pod chosen",
    ),
    "killed": (
        "was restarted at",
        "as it was killed",
        "the fault KillContainers('default/killed') began",
    ),
    "hangs": (
        "container hangs of pod hangs was restarted at",
        "as its probe had failed",
        "Unhealthy: Liveness probe failed",
        "Killing: Container hangs failed liveness probe, will be restarted",
    ),
    "exits": ("was restarted at", "container exits ended with Error, exit code 3"),
    "rebooted": (
        "was restarted at 1",
        " s, as host n4 had been down",
        "2.0 s  the fault Reboot('n4') began",
        "2.0 s  host n4 was down until 10.0 s",
    ),
    "too-big": (
        "pod too-big is pending: 0/7 nodes are available",
        "Insufficient cpu",
        "To do: add",
    ),
    "nowhere": ("didn't match Pod's node affinity/selector", "To do: label a node"),
    "gated": ("Scheduling is blocked due to non-empty scheduling gates", "To do: remove the gates"),
    "unclaimed": ("there is no PVC lost", "To do: create the PersistentVolumeClaim lost"),
    "ledger-0": (
        'PVC data-ledger-0 is not bound: storageclass.storage.k8s.io "fast" not found',
        "To do: create the StorageClass fast",
    ),
    "no-image": ("pod no-image is pending: Failed: Failed to pull image", "To do: push the image"),
    "no-init": ("container i ended with Error, exit code 1", "To do: see the"),
    "no-config": ('configmap "settings" not found', "To do: create the ConfigMap"),
}


@pytest.mark.parametrize("pod", _ENDS)
def test_the_chain_of_causes_leads_to_the_pod(records: Records, pod: str) -> None:
    told = _told(records, pod)
    place = 0
    for part in _ENDS[pod]:
        place = told.find(part, place)
        assert place >= 0, f"{part!r} is not in, or not in this order in:\n{told}"


def test_a_pod_that_is_well_is_said_to_be_ready(records: Records) -> None:
    assert _told(records, "high") == "pod high is ready on n5"


def test_a_ready_pod_on_a_host_that_is_down_is_said_to_be_there(records, monkeypatch) -> None:
    down = attrs.evolve(records.host_spans()[0], host="n5", begin_s=records.now_s - 31, end_s=None)
    monkeypatch.setattr(records, "host_spans", lambda: [down])
    assert "last status, but host n5 was down (for 31 s so far)" in _told(records, "high")


def test_an_unknown_pod_is_answered_with_names_that_are_near(records: Records) -> None:
    with pytest.raises(NoSuchPod, match="no pod 'taintd' in namespace 'default': there were taint"):
        explain(records, "taintd")
