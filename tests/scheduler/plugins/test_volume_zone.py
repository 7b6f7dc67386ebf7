"""VolumeZone, case by case."""

from typing import Any

import pytest

from kactors.api.objects import Object
from tests.scheduler.making import Surroundings, info, node
from tests.scheduler.plugins.storage import answers, binding, bound, claim, uses, volume

ZONE, REGION = "topology.kubernetes.io/zone", "topology.kubernetes.io/region"
OLD_ZONE = "failure-domain.beta.kubernetes.io/zone"
OLD_REGION = "failure-domain.beta.kubernetes.io/region"
NO = "node(s) had no available volume zone"

Labels = dict[str, str]

#: The labels of the volume and of the node, and whether the pod may run there.
LABELS: list[tuple[Labels, Labels, bool]] = [
    ({ZONE: "a"}, {ZONE: "a"}, True),
    ({ZONE: "a"}, {ZONE: "b"}, False),
    ({ZONE: "a"}, {}, True),
    ({ZONE: "a"}, {"disk": "ssd"}, True),
    ({ZONE: "a"}, {REGION: "r"}, False),
    ({REGION: "r"}, {REGION: "r"}, True),
    ({REGION: "r"}, {REGION: "s"}, False),
    ({REGION: "r"}, {ZONE: "a"}, False),
    ({ZONE: "a", REGION: "r"}, {ZONE: "a", REGION: "r"}, True),
    ({ZONE: "a", REGION: "r"}, {ZONE: "a", REGION: "s"}, False),
    ({ZONE: "a", REGION: "r"}, {ZONE: "b", REGION: "r"}, False),
    ({ZONE: "a__b"}, {ZONE: "a"}, True),
    ({ZONE: "a__b"}, {ZONE: "b"}, True),
    ({ZONE: "a__b"}, {ZONE: "c"}, False),
    ({ZONE: "a__b__c"}, {ZONE: "c"}, True),
    ({ZONE: "a__", REGION: "r"}, {ZONE: "c", REGION: "r"}, True),
    ({OLD_ZONE: "a"}, {OLD_ZONE: "a"}, True),
    ({OLD_ZONE: "a"}, {OLD_ZONE: "b"}, False),
    ({OLD_ZONE: "a"}, {ZONE: "a"}, True),
    ({OLD_ZONE: "a"}, {ZONE: "b"}, False),
    ({OLD_ZONE: "a"}, {OLD_ZONE: "a", ZONE: "b"}, True),
    ({OLD_REGION: "r"}, {REGION: "r"}, True),
    ({OLD_REGION: "r"}, {REGION: "s"}, False),
    ({OLD_REGION: "r"}, {OLD_REGION: "r"}, True),
    ({ZONE: "a"}, {OLD_ZONE: "a"}, False),
    ({OLD_ZONE: "a", OLD_REGION: "r"}, {ZONE: "a", REGION: "r"}, True),
    ({OLD_ZONE: "a", OLD_REGION: "r"}, {ZONE: "a", REGION: "s"}, False),
    ({OLD_ZONE: "a__b"}, {ZONE: "b"}, True),
]


@pytest.mark.parametrize(("of_volume", "of_node", "expected"), LABELS)
def test_the_zone_of_a_volume(of_volume: Labels, of_node: Labels, expected: bool) -> None:
    """A node with any zone or region has to have the volume's."""
    around = Surroundings()
    around.add_nodes(node("n", labels=of_node))
    around.view.put("PersistentVolume", volume("pv", labels=of_volume))
    around.view.put("PersistentVolumeClaim", bound("c", "pv"))

    assert answers("VolumeZone", around, uses("c")) == {"n": "" if expected else NO}


#: The objects that there are, and what is said about a pod that uses the claim ``c``.
OBJECTS: list[tuple[str, dict[str, Object], Any]] = [
    ("no claim", {}, 'persistentvolumeclaim "c" not found'),
    (
        "no volume",
        {"PersistentVolumeClaim": bound("c", "pv")},
        'persistentvolume "pv" not found',
    ),
    (
        "neither volume nor class",
        {"PersistentVolumeClaim": claim("c", of_class=None)},
        "PersistentVolumeClaim had no pv name and storageClass name",
    ),
    (
        "a class that is not there",
        {"PersistentVolumeClaim": claim("c")},
        'storageclass.storage.k8s.io "late" not found',
    ),
    (
        "a volume that comes with the node",
        {
            "PersistentVolumeClaim": claim("c"),
            "StorageClass": binding("late", "WaitForFirstConsumer"),
        },
        "skip",
    ),
    (
        "a volume that should be there",
        {"PersistentVolumeClaim": claim("c"), "StorageClass": binding("late", "Immediate")},
        "PersistentVolume had no name",
    ),
    (
        "a volume without labels",
        {"PersistentVolumeClaim": bound("c", "pv"), "PersistentVolume": volume("pv")},
        "skip",
    ),
    (
        "other labels",
        {
            "PersistentVolumeClaim": bound("c", "pv"),
            "PersistentVolume": volume("pv", labels={"disk": "ssd"}),
        },
        "skip",
    ),
    (
        "a zone",
        {
            "PersistentVolumeClaim": bound("c", "pv"),
            "PersistentVolume": volume("pv", labels={ZONE: "b"}),
        },
        {"n": NO, "m": ""},
    ),
]


@pytest.mark.parametrize(("objects", "expected"), [row[1:] for row in OBJECTS])
def test_what_is_known_of_a_claim(objects: dict[str, Object], expected: Any) -> None:
    """What is missing is named, and what needs no look is skipped."""
    around = Surroundings()
    around.add_nodes(node("n", zone="a"), node("m"))
    for kind, obj in objects.items():
        around.view.put(kind, obj)

    assert answers("VolumeZone", around, uses("c")) == expected


@pytest.mark.parametrize(
    ("zones", "expected"),
    [
        (("a", "a"), {"na": "", "nb": NO}),
        (("a", "b"), {"na": NO, "nb": NO}),
        (("a__b", "b"), {"na": NO, "nb": ""}),
    ],
)
def test_two_volumes(zones: tuple[str, str], expected: dict[str, str]) -> None:
    """The node has to be where all of them are."""
    around = Surroundings()
    around.add_nodes(node("na", zone="a"), node("nb", zone="b"))
    for name, zone in zip("xy", zones, strict=True):
        around.view.put("PersistentVolume", volume(name, labels={ZONE: zone}))
        around.view.put("PersistentVolumeClaim", bound(name, name))

    assert answers("VolumeZone", around, uses("x", "y")) == expected


def test_a_pod_without_volumes() -> None:
    around = Surroundings()
    around.add_nodes(node("n", zone="a"))

    assert answers("VolumeZone", around, info()) == "skip"


def test_the_zone_of_an_ephemeral_volume_is_ignored() -> None:
    around = Surroundings()
    around.add_nodes(node("n", zone="a"))
    around.view.put("PersistentVolume", volume("pv", labels={ZONE: "b"}))
    around.view.put("PersistentVolumeClaim", bound("pod-c", "pv"))

    assert answers("VolumeZone", around, uses("c", ephemeral=True)) == "skip"
