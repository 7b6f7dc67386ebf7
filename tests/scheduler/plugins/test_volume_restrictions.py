"""VolumeRestrictions, case by case."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.core import SchedulerCore
from tests.scheduler.making import Surroundings, info, node
from tests.scheduler.plugins.storage import answers, bound, uses, volume

DISK = "node(s) had no available disk"
IN_USE = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already "
    "in-use by another pod"
)


def gce(name: str, *, read_only: bool = False) -> Object:
    """Return a disk."""
    return {"gcePersistentDisk": {"pdName": name, "readOnly": read_only}}


def aws(name: str, *, read_only: bool = False) -> Object:
    """Return a disk."""
    return {"awsElasticBlockStore": {"volumeID": name, "readOnly": read_only}}


def iscsi(name: str, *, read_only: bool = False, lun: int = 0) -> Object:
    """Return a disk."""
    return {"iscsi": {"targetPortal": "a", "iqn": name, "lun": lun, "readOnly": read_only}}


def rbd(image: str, *monitors: str, pool: str = "", read_only: bool = False) -> Object:
    """Return a disk."""
    return {
        "rbd": {"monitors": list(monitors), "image": image, "pool": pool, "readOnly": read_only}
    }


#: A disk of the pod, one of a pod on the node, and whether they exclude each other.
DISKS: list[tuple[Object, Object, bool]] = [
    (gce("a"), gce("a"), True),
    (gce("a"), gce("b"), False),
    (gce("a", read_only=True), gce("a", read_only=True), False),
    (gce("a", read_only=True), gce("a"), True),
    (gce("a"), gce("a", read_only=True), True),
    (aws("a"), aws("a"), True),
    (aws("a"), aws("b"), False),
    (aws("a", read_only=True), aws("a", read_only=True), True),
    (iscsi("a"), iscsi("a"), True),
    (iscsi("a"), iscsi("b"), False),
    (iscsi("a", lun=1), iscsi("a", lun=2), True),
    (iscsi("a", read_only=True), iscsi("a", read_only=True), False),
    (iscsi("a", read_only=True), iscsi("a"), True),
    (rbd("i", "x"), rbd("i", "x"), True),
    (rbd("i", "x", "y"), rbd("i", "y", "z"), True),
    (rbd("i", "x"), rbd("i", "y"), False),
    (rbd("i", "x"), rbd("j", "x"), False),
    (rbd("i", "x", pool="p"), rbd("i", "x", pool="q"), False),
    (rbd("i", "x", pool="rbd"), rbd("i", "x"), True),
    (rbd("i", "x", read_only=True), rbd("i", "x", read_only=True), False),
    (rbd("i", "x", read_only=True), rbd("i", "x"), True),
    (gce("a"), aws("a"), False),
    (aws("a"), iscsi("a"), False),
    (iscsi("a"), rbd("a", "x"), False),
]


@pytest.mark.parametrize(("mine", "theirs", "excluded"), DISKS)
def test_disks_that_cannot_be_shared(mine: Object, theirs: Object, excluded: bool) -> None:
    """The node of the other pod is refused, others are not."""
    around = Surroundings()
    around.add_nodes(node("n"), node("free"))
    around.place("n", info("other", volumes=[{"name": "v", **theirs}]))

    found = answers("VolumeRestrictions", around, info(volumes=[{"name": "v", **mine}]))

    assert found == {"n": DISK if excluded else "", "free": ""}


ONCE = ("ReadWriteOncePod",)
#: Modes of the claim, where it is used, in which namespace the pod is, and what is said.
CLAIMS: list[tuple[tuple[str, ...], list[str], str, Any]] = [
    (ONCE, [], "default", {"n": "", "m": ""}),
    (ONCE, ["n"], "default", {"n": IN_USE, "m": IN_USE}),
    (ONCE, ["m"], "default", {"n": IN_USE, "m": IN_USE}),
    (ONCE, ["n", "m"], "default", {"n": IN_USE, "m": IN_USE}),
    (("ReadWriteOnce",), ["n"], "default", "skip"),
    (("ReadWriteMany",), ["n"], "default", "skip"),
    (("ReadOnlyMany",), ["n"], "default", "skip"),
    (("ReadWriteOnce", "ReadWriteOncePod"), ["n"], "default", {"n": IN_USE, "m": IN_USE}),
    (ONCE, ["n"], "other", 'persistentvolumeclaim "c" not found'),
]


@pytest.mark.parametrize(("modes", "used_on", "namespace", "expected"), CLAIMS)
def test_claims_for_one_pod(
    modes: tuple[str, ...], used_on: list[str], namespace: str, expected: Any
) -> None:
    """While one pod uses such a claim, no node will do for another."""
    around = Surroundings()
    around.add_nodes(node("n"), node("m"))
    around.view.put("PersistentVolumeClaim", bound("c", "pv", modes=modes))
    for name in used_on:
        around.place(name, uses("c", name=f"on-{name}"))

    assert answers("VolumeRestrictions", around, uses("c", namespace=namespace)) == expected


VOLUMES: list[tuple[list[Object], Any]] = [
    ([], "skip"),
    ([{"name": "v", "emptyDir": {}}], "skip"),
    ([{"name": "v", "secret": {"secretName": "s"}}], "skip"),
    ([{"name": "v", "projected": {"sources": []}}], "skip"),
    ([{"name": "v", "azureDisk": {"diskURI": "d"}}], "skip"),
    ([{"name": "v", "cinder": {"volumeID": "d"}}], "skip"),
    ([{"name": "v", "ephemeral": {}}], "skip"),
    ([{"name": "v", **gce("a")}, {"name": "w", "emptyDir": {}}], {"n": DISK}),
    ([{"name": "v", **gce("b")}, {"name": "w", **gce("a")}], {"n": DISK}),
]


@pytest.mark.parametrize(("volumes", "expected"), VOLUMES)
def test_volumes_of_a_pod(volumes: list[Object], expected: Any) -> None:
    """Most kinds of volumes restrict nothing; of several, each counts."""
    around = Surroundings()
    around.add_nodes(node("n"))
    around.place("n", info("other", volumes=[{"name": "v", **gce("a")}]))

    assert answers("VolumeRestrictions", around, info(volumes=volumes)) == expected


@pytest.mark.parametrize("vector", [False, True])
@pytest.mark.parametrize(("mine", "theirs"), [("cc", "c"), ("c", "cc")])
def test_a_claim_in_two_volumes_does_not_prevent_preemption(
    mine: str, theirs: str, vector: bool
) -> None:
    core = SchedulerCore(vector=vector)
    core.node_changed(None, node("n"), 0)
    core.object_changed("PersistentVolume", None, volume("pv"))
    core.object_changed("PersistentVolumeClaim", None, bound("c", "pv", modes=ONCE))
    core.pod_changed(None, uses(*theirs, name="low", node_name="n").pod, 0)
    core.pod_changed(None, uses(*mine, name="high", priority=10).pod, 0)

    core.schedule_one(0)

    assert core.nominator.node_of("default-high") == "n"
