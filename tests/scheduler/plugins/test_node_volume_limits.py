"""NodeVolumeLimits, case by case."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.pod_info import PodInfo
from tests.scheduler.making import Surroundings, info, node
from tests.scheduler.plugins.storage import answers, binding, bound, claim, csi, uses, volume

NO = "node(s) exceed max volume count"
DRIVER, OTHER, EBS = "disk.example.com", "slow.example.com", "ebs.csi.aws.com"
MIGRATED = {"storage.alpha.kubernetes.io/migrated-plugins": "kubernetes.io/aws-ebs"}


def storage(notes: Object | None = None, **limits: int | None) -> Object:
    """Return the CSINode of ``n`` with these limits; the names stand for drivers."""
    names = {"disk": DRIVER, "slow": OTHER, "ebs": EBS, "px": "pxd.portworx.com"}
    drivers = [
        {"name": names[name], **({} if count is None else {"allocatable": {"count": count}})}
        for name, count in limits.items()
    ]
    return {"metadata": {"name": "n", "annotations": notes or {}}, "spec": {"drivers": drivers}}


def world() -> Surroundings:
    """Return a node and claims: ``a`` to ``d`` of one driver, ``s`` and ``t`` of another."""
    around = Surroundings()
    around.add_nodes(node("n"))
    for name in "abcd":
        around.view.put("PersistentVolume", volume(name, **csi(name)))
        around.view.put("PersistentVolumeClaim", bound(name, name))
    for name in "st":
        around.view.put("PersistentVolume", volume(name, **csi(name, OTHER)))
        around.view.put("PersistentVolumeClaim", bound(name, name))
    around.view.put("PersistentVolume", volume("twin", **csi("a")))
    around.view.put("PersistentVolumeClaim", bound("twin", "twin"))
    disk = {"awsElasticBlockStore": {"volumeID": "e"}}
    around.view.put("PersistentVolume", volume("e", **disk))
    around.view.put("PersistentVolumeClaim", bound("e", "e"))
    around.view.put("PersistentVolumeClaim", bound("lost", "gone"))
    around.view.put("PersistentVolumeClaim", claim("new"))
    around.view.put("PersistentVolumeClaim", claim("newer"))
    around.view.put("PersistentVolumeClaim", claim("plain", of_class=None))
    around.view.put("PersistentVolumeClaim", claim("in-tree", of_class="ebs"))
    around.view.put("StorageClass", binding("late", "WaitForFirstConsumer"))
    around.view.put("StorageClass", binding("ebs", "", "kubernetes.io/aws-ebs"))
    return around


#: Claims of pods on the node, claims of the pod, the node's limits, and whether it fits.
ROWS: list[tuple[list[str], str, Object, bool]] = [
    ([], "a", storage(disk=1), True),
    ([], "a", storage(disk=0), False),
    ([], "ab", storage(disk=1), False),
    ([], "ab", storage(disk=2), True),
    (["a"], "b", storage(disk=1), False),
    (["a"], "b", storage(disk=2), True),
    (["a"], "a", storage(disk=1), True),
    (["a"], "ab", storage(disk=1), False),
    (["a"], "ab", storage(disk=2), True),
    (["a", "a"], "b", storage(disk=2), True),
    (["ab"], "c", storage(disk=2), False),
    (["a", "b"], "c", storage(disk=3), True),
    (["a", "b", "c"], "d", storage(disk=3), False),
    (["a"], "b", storage(), True),
    (["a"], "b", storage(disk=None), True),
    (["a"], "s", storage(disk=1), True),
    (["a"], "s", storage(disk=1, slow=0), False),
    (["a"], "s", storage(disk=1, slow=1), True),
    (["as"], "bt", storage(disk=2, slow=1), False),
    (["as"], "bt", storage(disk=1, slow=2), False),
    (["as"], "bt", storage(disk=2, slow=2), True),
    (["s"], "a", storage(slow=1), True),
]


@pytest.mark.parametrize(("there", "wanted", "limits", "fits"), ROWS)
def test_volumes_of_drivers(there: list[str], wanted: str, limits: Object, fits: bool) -> None:
    """Each driver has its limit, and a volume that is there already counts once."""
    around = world()
    around.view.put("CSINode", limits)
    for number, claims in enumerate(there):
        around.place("n", uses(*claims, name=f"p{number}"))

    assert answers("NodeVolumeLimits", around, uses(*wanted)) == {"n": "" if fits else NO}


#: A claim on the node, the pod's, the node's limits, and whether it fits.
KINDS: list[tuple[str, str, Object, bool]] = [
    ("a", "twin", storage(disk=1), True),
    ("twin", "b", storage(disk=1), False),
    ("a", "e", storage(ebs=0), False),
    ("a", "e", storage(MIGRATED, ebs=0), False),
    ("a", "e", storage(MIGRATED, ebs=1), True),
    ("e", "e", storage(MIGRATED, ebs=1), True),
    ("a", "new", storage(disk=1), False),
    ("a", "new", storage(disk=2), True),
    ("new", "newer", storage(disk=1), False),
    ("new", "new", storage(disk=1), True),
    ("a", "lost", storage(disk=1), False),
    ("a", "plain", storage(disk=1), True),
    ("a", "in-tree", storage(disk=1, ebs=0), False),
    ("a", "in-tree", storage(MIGRATED, disk=1, ebs=0), False),
    ("in-tree", "e", storage(MIGRATED, ebs=1), False),
]


@pytest.mark.parametrize(("there", "wanted", "limits", "fits"), KINDS)
def test_what_counts_for_a_driver(there: str, wanted: str, limits: Object, fits: bool) -> None:
    """Volumes to come count, and so do disks of kinds that a driver has taken over."""
    around = world()
    around.view.put("CSINode", limits)
    around.place("n", uses(there, name="other"))

    assert answers("NodeVolumeLimits", around, uses(wanted)) == {"n": "" if fits else NO}


def disk(name: str) -> list[Object]:
    """Return volumes: one disk that is named in the pod."""
    return [{"name": "v", "awsElasticBlockStore": {"volumeID": name}}]


#: A pod, the node's limits, and what is said.
PODS: list[tuple[PodInfo, Object | None, Any]] = [
    (info(), storage(disk=0), "skip"),
    (info(volumes=[{"name": "v", "emptyDir": {}}]), storage(disk=0), "skip"),
    (uses("a"), None, {"n": ""}),
    (info(volumes=disk("x")), storage(ebs=0), {"n": NO}),
    (info(volumes=[{"name": "v", "portworxVolume": {"volumeID": "x"}}]), storage(px=0), {"n": NO}),
    (info(volumes=disk("x")), storage(MIGRATED, ebs=0), {"n": NO}),
    (info(volumes=disk("x")), storage(MIGRATED, ebs=1), {"n": ""}),
    (
        uses("unknown"),
        storage(disk=1),
        {"n": 'looking up PVC default/unknown: persistentvolumeclaim "unknown" not found'},
    ),
]


@pytest.mark.parametrize(("pod", "limits", "expected"), PODS)
def test_pods_of_all_kinds(pod: PodInfo, limits: Object | None, expected: Any) -> None:
    """Without volumes there is nothing to count, and without a CSINode no limit."""
    around = world()
    if limits is not None:
        around.view.put("CSINode", limits)

    assert answers("NodeVolumeLimits", around, pod) == expected
