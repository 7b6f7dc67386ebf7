"""All sorts of workloads come, change and go on three masters and three nodes, in a storm.

What must hold: once everything is healed, all is there that was asked for, and nothing else. It is
written for no bug in particular.
"""

from kactors.scenario import (
    Always,
    Apply,
    Completed,
    Delete,
    Eventually,
    Gone,
    NoTwoLead,
    Ready,
    Scale,
    Scenario,
    SetImage,
    Storm,
    Topology,
    daemon_set,
    deployment,
    job,
    service,
    stateful_set,
)

_LARGE = {"resources": {"requests": {"cpu": "1900m"}}}
_SHOP = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}

_DISKS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "disks"},
    "provisioner": "disks.example.com",
}
_CLAIM = {
    "metadata": {"name": "data"},
    "spec": {
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "disks",
        "resources": {"requests": {"storage": "1Gi"}},
    },
}


def _in_shop(obj: dict[str, object]) -> dict[str, object]:
    return {**obj, "metadata": {"name": "stall", "namespace": "shop"}}


SCENARIO = Scenario(
    name="busy-week",
    topology=Topology.of(
        masters=3,
        nodes=3,
        dns_replicas=0,
        # A node that is silent for a moment is lost: the week is short.
        knobs={"kubelet.lease_seconds": 10, "node-lifecycle.grace.monitor": 12.0},
    ),
    workload=(
        _SHOP,
        _DISKS,
        deployment("web", replicas=4, container=_LARGE),
        service("web"),
        deployment("old", replicas=2),
        service("old"),
        stateful_set("db", replicas=2, volumeClaimTemplates=[_CLAIM]),
        daemon_set("agent"),
        _in_shop(deployment("stall", replicas=1)),
        _in_shop(service("stall")),
    ),
    script=(
        Apply((job("long", completions=4, parallelism=2, seconds=20),), at_s=1),
        Scale("web", replicas=5, at_s=3),
        Delete("old", at_s=4),
        Delete("old", kind="services", at_s=5),
        Delete("shop", kind="namespaces", namespace="", at_s=6),
        Delete("long", kind="jobs", propagation="Background", at_s=8),
        Apply((deployment("old", replicas=1), service("old")), at_s=10),
        SetImage("web", image="web:2", at_s=12),
        Apply((job("short", completions=3, seconds=2),), at_s=14),
        SetImage("db", image="db:2", kind="statefulsets", at_s=16),
        SetImage("agent", image="agent:2", kind="daemonsets", at_s=18),
        Scale("db", replicas=1, kind="statefulsets", at_s=26),
    ),
    faults=Storm(most=12, knobs=False),
    goals=(
        Always("nothing has two leaders", NoTwoLead()),
        Eventually("web is complete", Ready("web", replicas=5)),
        Eventually("the short job has completed", Completed("short", 3)),
        Eventually("the shop is gone", Gone("namespaces", "shop"), after=6),
        Eventually("so is its Deployment", Gone("deployments", namespace="shop"), after=6),
    ),
    chaos_s=32,
    converge_s=180,
)
