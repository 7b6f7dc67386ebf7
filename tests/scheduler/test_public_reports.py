"""Public reports of wrong or surprising scheduling, each played as it was reported.

Where upstream's answer surprises on purpose, so does ours; the docstring says so.
"""

from typing import Any

from kactors.api.objects import Object
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effects import EvictPod
from kactors.scheduler.schedule_one import SchedulingAttempt
from tests.scheduler.making import HOSTNAME, ZONE, node, pod

SECOND = 1_000_000_000
DRIVER = "ebs.csi.aws.com"


def attempt(scheduler: SchedulerCore, new: Object, now_ns: int = 0) -> SchedulingAttempt:
    """Create a pod and try it."""
    scheduler.pod_changed(None, new, now_ns)
    found = scheduler.schedule_one(now_ns)
    assert found is not None
    assert found.pod.name == new["metadata"]["name"]
    return found


def place(found: SchedulingAttempt) -> str:
    """Return the node that a pod got; empty for none."""
    return "" if found.binding is None else found.binding.pod.node_name


def with_nodes(*nodes: Object) -> SchedulerCore:
    """Return a scheduler that knows some nodes."""
    scheduler = SchedulerCore()
    for node_object in nodes:
        scheduler.node_changed(None, node_object, 0)
    return scheduler


def near(selector: Object, topology: str, **more: Any) -> Object:
    """Return required affinity to the pods with these labels."""
    term = {"labelSelector": {"matchLabels": selector}, "topologyKey": topology, **more}
    return {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


def volume(name: str) -> tuple[tuple[str, Object], tuple[str, Object]]:
    """Return a bound claim and its volume."""
    spec = {"csi": {"driver": DRIVER, "volumeHandle": name}, "accessModes": ["ReadWriteOnce"]}
    bound = {"name": name, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    return (
        ("PersistentVolume", {"metadata": {"name": name}, "spec": spec}),
        (
            "PersistentVolumeClaim",
            {
                "metadata": {**bound, "namespace": "default"},
                "spec": {"volumeName": name, "accessModes": ["ReadWriteOnce"]},
                "status": {"phase": "Bound"},
            },
        ),
    )


def uses(claim: str) -> Object:
    """Return a pod with a claim."""
    return pod(
        f"of-{claim}", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]
    )


def test_a_volume_that_is_still_attached_takes_its_place() -> None:
    """kubernetes#126502: the next pod came before the volume of the one before was detached."""
    scheduler = with_nodes(node("n"))
    drivers = [{"name": DRIVER, "nodeID": "n", "allocatable": {"count": 1}}]
    attached = {
        "metadata": {"name": "va"},
        "spec": {"attacher": DRIVER, "nodeName": "n", "source": {"persistentVolumeName": "old"}},
    }
    objects = [
        ("CSINode", {"metadata": {"name": "n"}, "spec": {"drivers": drivers}}),
        *volume("old"),
        *volume("new"),
        ("VolumeAttachment", attached),
    ]
    for kind, obj in objects:
        scheduler.object_changed(kind, None, obj, 0)

    refused = attempt(scheduler, uses("new"))
    assert "node(s) exceed max volume count" in str(refused.effects)
    scheduler.object_changed("VolumeAttachment", attached, None, SECOND)
    again = scheduler.schedule_one(2 * SECOND)
    assert again is not None
    assert place(again) == "n"


def test_victims_that_budgets_protect_do_not_hide_the_important_ones() -> None:
    """kubernetes#128307: of two nodes the one with the more important victim was taken."""
    scheduler = with_nodes(node("a", cpu="2"), node("b", cpu="2"))
    budget = {
        "metadata": {"name": "b", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"kept": "yes"}}},
        "status": {"disruptionsAllowed": 0},
    }
    scheduler.object_changed("PodDisruptionBudget", None, budget, 0)
    kept = {"kept": "yes"}
    for new_pod in (
        pod("high", cpu="1", priority=90, node_name="a"),
        pod("low", cpu="1", priority=10, node_name="a", labels=kept),
        pod("middle", cpu="2", priority=50, node_name="b", labels=kept),
    ):
        scheduler.pod_changed(None, new_pod, 0)
    found = attempt(scheduler, pod("urgent", cpu="2", priority=100))
    assert [effect.pod.name for effect in found.effects if isinstance(effect, EvictPod)] == [
        "middle"
    ]


def test_what_a_budget_protects_counts_only_if_it_would_have_to_go() -> None:
    """kubernetes#129136: pods that could stay in the end break no budget; upstream keeps it so."""
    scheduler = with_nodes(node("a", cpu="2"), node("b", cpu="2"))
    budget = {
        "metadata": {"name": "b", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"kept": "yes"}}},
        "status": {"disruptionsAllowed": 0},
    }
    scheduler.object_changed("PodDisruptionBudget", None, budget, 0)
    for new_pod in (
        pod("stays", cpu="1", priority=10, node_name="a", labels={"kept": "yes"}),
        pod("goes", cpu="1", priority=20, node_name="a"),
        pod("other", cpu="2", priority=30, node_name="b"),
    ):
        scheduler.pod_changed(None, new_pod, 0)
    found = attempt(scheduler, pod("urgent", cpu="1", priority=100))
    assert [effect.pod.name for effect in found.effects if isinstance(effect, EvictPod)] == ["goes"]


def test_a_matching_pod_on_a_node_without_the_key_does_not_exist() -> None:
    """kubernetes#129319: a pod with affinity to itself may then be the first one; on purpose."""
    rack = node("with-key", labels={"rack": "1"})
    scheduler = with_nodes(node("without"), rack)
    labels = {"app": "x"}
    scheduler.pod_changed(None, pod("there", node_name="without", labels=labels), 0)
    found = attempt(scheduler, pod("new", labels=labels, affinity=near(labels, "rack")))
    assert place(found) == "with-key"


def test_label_keys_that_a_pod_lacks_are_ignored() -> None:
    """kubernetes#127263: ``matchLabelKeys`` seemed to do nothing; it needs the pod's own label."""
    scheduler = with_nodes(node("a"), node("b"))
    there = pod("there", node_name="b", labels={"app": "x", "release": "1"})
    scheduler.pod_changed(None, there, 0)
    wants = near({"app": "x"}, HOSTNAME, matchLabelKeys=["release"])
    assert place(attempt(scheduler, pod("without", affinity=wants))) == "b"
    other = attempt(scheduler, pod("other", labels={"release": "2"}, affinity=wants))
    assert place(other) == ""


def spread_over_zones(**more: Any) -> list[Object]:
    """Return a hard constraint over zones."""
    selector = {"matchLabels": {"app": "x"}}
    constraint = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
    return [{**constraint, "labelSelector": selector, **more}]


def test_a_tainted_node_is_an_empty_domain_unless_taints_are_honoured() -> None:
    """zimmertr/Kubernetes-Manifests#498: a roll-out hung since the default is ``Ignore``."""
    taint = [{"key": "control-plane", "effect": "NoSchedule"}]
    nodes = [node("a", zone="a"), node("b", zone="b", taints=taint)]
    for policy, wanted in ((None, ""), ("Ignore", ""), ("Honor", "a")):
        scheduler = with_nodes(*nodes)
        scheduler.pod_changed(None, pod("there", node_name="a", labels={"app": "x"}), 0)
        more = {"nodeTaintsPolicy": policy} if policy else {}
        new = pod("new", labels={"app": "x"}, topologySpreadConstraints=spread_over_zones(**more))
        assert place(attempt(scheduler, new)) == wanted, policy


def test_a_zone_whose_nodes_are_all_tainted_is_missed_by_min_domains() -> None:
    """kubernetes/enhancements#6211: an outage of a zone stops pods with ``minDomains``, so far."""
    taint = [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]
    scheduler = with_nodes(node("a", zone="a"), node("b", zone="b", taints=taint))
    scheduler.pod_changed(None, pod("there", node_name="a", labels={"app": "x"}), 0)
    constraints = spread_over_zones(nodeTaintsPolicy="Honor", minDomains=2)
    new = pod("new", labels={"app": "x"}, topologySpreadConstraints=constraints)
    assert place(attempt(scheduler, new)) == ""
