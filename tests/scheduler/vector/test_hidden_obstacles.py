"""Both forms agree where a lack of room, or a cached row, hides another fact about a node."""

from typing import Any

import pytest

from kactors.scheduler.config import PluginChoice, PointChoice, Profile
from tests.scheduler.making import ZONE, info, node
from tests.scheduler.vector.storage_shapes import MIGRATED
from tests.scheduler.vector.twins import Twins

FIT_FIRST = Profile(points={"filter": PointChoice(enabled=(PluginChoice("NodeResourcesFit"),))})


def full_node(profile: Profile | None = None) -> Twins:
    """Return a cluster of the node ``n``, which an unimportant pod fills."""
    twins = Twins(0, nodes=0, profile=profile)
    twins.around.add_nodes(node("n"))
    twins.around.place("n", info("low", cpu="4"))
    return twins


@pytest.mark.parametrize(
    ("profile", "spec"),
    [(None, {"hostNetwork": True, "hostUsers": False}), (FIT_FIRST, {"nodeSelector": {"a": "b"}})],
    ids=["a missing feature", "a selector after the resources"],
)
def test_no_pod_is_evicted_from_a_node_that_a_later_filter_rejects(
    profile: Profile | None, spec: dict[str, Any]
) -> None:
    twins = full_node(profile)

    twins.schedule(info("high", priority=9, **spec))

    assert not twins.preempted


@pytest.mark.parametrize(
    ("kind", "name", "limit", "preempted"),
    [("awsElasticBlockStore", "a", 9, 0), ("cinder", "b", 1, 0), ("cinder", "b", 2, 1)],
)
def test_the_volumes_of_nominated_pods_count_in_preemption(
    kind: str, name: str, limit: int, preempted: int
) -> None:
    twins = full_node()
    drivers = [{"name": "cinder.csi.openstack.org", "allocatable": {"count": limit}}]
    metadata = {"name": "n", "annotations": {MIGRATED: "kubernetes.io/cinder"}}
    twins.around.view.put("CSINode", {"metadata": metadata, "spec": {"drivers": drivers}})
    first, second = ([{"name": "v", kind: {"volumeID": disk}}] for disk in ("a", name))
    twins.around.nominator.nominate(info("first", priority=9, volumes=first), "n")

    twins.schedule(info("second", priority=9, volumes=second))

    assert twins.preempted == preempted


def test_a_nominated_pod_changes_the_reason_if_resources_are_checked_first() -> None:
    twins = Twins(0, nodes=0, profile=FIT_FIRST)
    twins.around.add_nodes(node("n", unschedulable=True))
    twins.around.nominator.nominate(info("first", cpu="4"), "n")

    assert "Insufficient cpu" in twins.ranking(twins.vector, info("second"))[1]


def test_a_new_node_has_its_own_victims_after_the_log_was_cleared() -> None:
    twins = Twins(0, nodes=0)
    for name in "abc":
        twins.around.add_nodes(node(name))
        twins.around.place(name, info(name, cpu="4", priority=5))
    twins.preempt(info("first", priority=8, ports=[{"hostPort": 80}]))
    twins.around.add_nodes(node("new"))
    twins.around.place("new", info("least", cpu="4"))
    twins.ranking(twins.vector, info("other"))
    twins.around.cache.forget_changes()
    second = info("second", priority=9, ports=[{"hostPort": 80}])

    twins.preempt(second)

    assert twins.around.nominator.node_of(second.uid) == "new"


def test_an_empty_zone_and_a_missing_one_are_one_domain_for_default_spreading() -> None:
    twins, web = Twins(0, nodes=0), {"app": "web"}
    twins.around.add_nodes(node("none"), node("empty", labels={ZONE: ""}), node("a", zone="a"))
    metadata = {"name": "web", "namespace": "default"}
    twins.around.view.put("Service", {"metadata": metadata, "spec": {"selector": web}})
    twins.around.place("none", info("old", labels=web))
    pod = info("new", labels=web)

    assert twins.ranking(twins.vector, pod) == twins.ranking(twins.plain, pod)


@pytest.mark.parametrize("selected", [{}, {"volume.kubernetes.io/selected-node": "b"}])
def test_preemption_reports_each_reason_of_the_volumes(selected: dict[str, str]) -> None:
    twins = Twins(0, nodes=0)
    view = twins.around.view
    for zone in "abc":
        twins.around.add_nodes(node(zone, zone=zone))
        twins.around.place(zone, info(zone, cpu="4"))
    term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["a"]}]}
    spec = {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    view.put("PersistentVolume", {"metadata": {"name": "pv"}, "spec": spec})
    late = {"metadata": {"name": "late"}, "volumeBindingMode": "WaitForFirstConsumer"}
    view.put("StorageClass", {**late, "provisioner": "example.com/disk" if selected else ""})
    claims = {"bound": {"volumeName": "pv"}, "waiting": {"storageClassName": "late"}}
    for name, claim in claims.items():
        notes = {"pv.kubernetes.io/bind-completed": "yes"} if name == "bound" else selected
        metadata = {"name": name, "namespace": "default", "annotations": notes}
        view.put("PersistentVolumeClaim", {"metadata": metadata, "spec": claim})
    volumes = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in claims]

    twins.preempt(info("high", priority=9, volumes=volumes))

    assert not twins.preempted
