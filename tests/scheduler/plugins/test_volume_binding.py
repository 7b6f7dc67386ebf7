"""VolumeBinding, case by case."""

from typing import Any

import pytest

from kactors.api.meta import annotations_of
from kactors.api.objects import Object
from kactors.scheduler.config import PluginChoice, Profile
from kactors.scheduler.effects import AwaitVolumes, WriteObject
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.plugins.volume_binding import ELSEWHERE, LOST, NO_SPACE, NO_VOLUME
from tests.scheduler.making import ZONE, Surroundings, info, node
from tests.scheduler.plugins.storage import answers, binding, bound, claim, uses, volume

LATE = "WaitForFirstConsumer"
SELECTED = "volume.kubernetes.io/selected-node"
ALL = {"a": "", "b": ""}


def world(*objects: tuple[str, Object]) -> Surroundings:
    """Return two nodes in two zones, classes of several kinds, and more objects."""
    around = Surroundings()
    around.add_nodes(node("a", zone="za"), node("b", zone="zb"))
    for made in (
        binding("late", LATE),
        binding("soon", "Immediate"),
        binding("static", LATE, "kubernetes.io/no-provisioner"),
        binding(
            "zonal",
            LATE,
            allowedTopologies=[{"matchLabelExpressions": [{"key": ZONE, "values": ["za"]}]}],
        ),
    ):
        around.view.put("StorageClass", made)
    for kind, obj in objects:
        around.view.put(
            {"c": "PersistentVolumeClaim", "v": "PersistentVolume"}.get(kind, kind), obj
        )
    return around


def static(name: str = "c", **more: Any) -> tuple[str, Object]:
    """Return a claim that only a volume that is there can serve."""
    return "c", claim(name, of_class="static", **more)


def disk(name: str = "v", **more: Any) -> tuple[str, Object]:
    """Return a volume of the class without a provisioner."""
    return "v", volume(name, of_class="static", **more)


def reserved_for(name: str, uid: str = "") -> Object:
    """Return the field of a volume that somebody has meant for a claim."""
    return {"claimRef": {"namespace": "default", "name": name, "uid": uid}}


def by_name(*expressions: Object) -> Object:
    """Return the field of a volume whose node affinity names the node ``a``."""
    fields = [{"key": "metadata.name", "operator": "In", "values": ["a"]}]
    term = {"matchFields": fields, "matchExpressions": list(expressions)}
    return {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}


#: What the case is, its objects, and what is said about the nodes.
ROWS: list[tuple[str, list[tuple[str, Object]], Any]] = [
    ("no claim", [], 'persistentvolumeclaim "c" not found'),
    (
        "a lost claim",
        [("c", claim("c", status={"phase": "Lost"}, volumeName="gone"))],
        'persistentvolumeclaim "c" bound to non-existent persistentvolume "gone"',
    ),
    (
        "a claim that goes",
        [("c", claim("c", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"}))],
        'persistentvolumeclaim "c" is being deleted',
    ),
    ("a bound claim", [("c", bound("c", "v")), ("v", volume("v"))], ALL),
    ("its volume is gone", [("c", bound("c", "v"))], {"a": LOST, "b": LOST}),
    (
        "its volume is on a",
        [("c", bound("c", "v")), ("v", volume("v", on=("a",)))],
        {"a": "", "b": ELSEWHERE},
    ),
    (
        "its volume is on both",
        [("c", bound("c", "v")), ("v", volume("v", on=("a", "b")))],
        ALL,
    ),
    (
        "its volume is nowhere",
        [("c", bound("c", "v")), ("v", volume("v", on=("x",)))],
        {"a": ELSEWHERE, "b": ELSEWHERE},
    ),
    (
        "unbound, and should be",
        [("c", claim("c", of_class="soon"))],
        "pod has unbound immediate PersistentVolumeClaims",
    ),
    (
        "unbound without a class",
        [("c", claim("c", of_class=None))],
        "pod has unbound immediate PersistentVolumeClaims",
    ),
    (
        "unbound of an unknown class",
        [("c", claim("c", of_class="none"))],
        "pod has unbound immediate PersistentVolumeClaims",
    ),
    (
        "a volume is named, and not confirmed",
        [("c", claim("c", volumeName="v")), ("v", volume("v"))],
        "pod has unbound immediate PersistentVolumeClaims",
    ),
    ("a volume will be made", [("c", claim("c"))], ALL),
    (
        "it will be made in one zone",
        [("c", claim("c", of_class="zonal"))],
        {"a": "", "b": NO_VOLUME},
    ),
    ("no volume is there", [static()], {"a": NO_VOLUME, "b": NO_VOLUME}),
    ("one is there", [static(), disk()], ALL),
    ("one is on a", [static(), disk(on=("a",))], {"a": "", "b": NO_VOLUME}),
    ("one is on each", [static(), disk(on=("a",)), disk("w", on=("b",))], ALL),
    ("matchFields are ignored", [static(), disk(**by_name())], ALL),
    (
        "expressions beside matchFields count",
        [static(), disk(**by_name({"key": ZONE, "operator": "In", "values": ["zb"]}))],
        {"a": NO_VOLUME, "b": ""},
    ),
    ("too small", [static(size="2Gi"), disk()], {"a": NO_VOLUME, "b": NO_VOLUME}),
    ("larger", [static(size="500Mi"), disk()], ALL),
    ("of another class", [static(), ("v", volume("v"))], {"a": NO_VOLUME, "b": NO_VOLUME}),
    ("in use", [static(), disk(phase="Bound")], {"a": NO_VOLUME, "b": NO_VOLUME}),
    (
        "for another claim",
        [static(), disk(**reserved_for("other"))],
        {"a": NO_VOLUME, "b": NO_VOLUME},
    ),
    ("for this claim", [static(), disk(phase="Bound", **reserved_for("c"))], ALL),
    ("for this very claim", [static(), disk(**reserved_for("c", "c"))], ALL),
    (
        "for an earlier claim of the name",
        [static(), disk(**reserved_for("c", "old"))],
        {"a": NO_VOLUME, "b": NO_VOLUME},
    ),
    (
        "for this claim, on a, and another on b",
        [static(), disk(on=("a",), **reserved_for("c")), disk("w", on=("b",))],
        {"a": "", "b": NO_VOLUME},
    ),
    (
        "another mode",
        [static(modes=("ReadWriteMany",)), disk()],
        {"a": NO_VOLUME, "b": NO_VOLUME},
    ),
    ("a block device", [static(volumeMode="Block"), disk()], {"a": NO_VOLUME, "b": NO_VOLUME}),
    ("both block devices", [static(volumeMode="Block"), disk(volumeMode="Block")], ALL),
    (
        "labels that do not match",
        [static(selector={"matchLabels": {"speed": "fast"}}), disk()],
        {"a": NO_VOLUME, "b": NO_VOLUME},
    ),
    (
        "labels that match",
        [static(selector={"matchLabels": {"speed": "fast"}}), disk(labels={"speed": "fast"})],
        ALL,
    ),
    (
        "a volume that goes",
        [static(), disk(metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"})],
        {"a": NO_VOLUME, "b": NO_VOLUME},
    ),
    (
        "a node was chosen before",
        [("c", claim("c", annotations={SELECTED: "b"}))],
        {"a": NO_VOLUME, "b": ""},
    ),
]


@pytest.mark.parametrize(("objects", "expected"), [row[1:] for row in ROWS])
def test_one_claim(objects: list[tuple[str, Object]], expected: Any) -> None:
    """Nodes that the volume reaches, or could, will do."""
    assert answers("VolumeBinding", world(*objects), uses("c")) == expected


TWO: list[tuple[list[tuple[str, Object]], Any]] = [
    ([static("c"), static("d"), disk()], {"a": NO_VOLUME, "b": NO_VOLUME}),
    ([static("c"), static("d"), disk(), disk("w")], ALL),
    ([static("c"), static("d", size="3Gi"), disk(size="3Gi"), disk("w")], ALL),
    ([static("c"), static("d", size="3Gi"), disk(size="3Gi")], {"a": NO_VOLUME, "b": NO_VOLUME}),
    ([static("c"), ("c", claim("d")), disk(on=("b",))], {"a": NO_VOLUME, "b": ""}),
    (
        [("c", bound("c", "x")), ("v", volume("x", on=("a",))), static("d"), disk(on=("b",))],
        {"a": NO_VOLUME, "b": ELSEWHERE},
    ),
]


@pytest.mark.parametrize(("objects", "expected"), TWO)
def test_two_claims(objects: list[tuple[str, Object]], expected: Any) -> None:
    """Each needs a volume of its own; the smallest that fits is left for the small."""
    assert answers("VolumeBinding", world(*objects), uses("c", "d")) == expected


def capacity(zone: str | None, size: str, **more: Any) -> tuple[str, Object]:
    """Return how much a driver has left."""
    topology = {} if zone is None else {"nodeTopology": {"matchLabels": {ZONE: zone}}}
    name = {"metadata": {"name": f"{zone}-{size}"}}
    return "CSIStorageCapacity", {
        **name,
        "storageClassName": "late",
        "capacity": size,
        **topology,
        **more,
    }


TRACKED = (
    "CSIDriver",
    {"metadata": {"name": "disk.example.com"}, "spec": {"storageCapacity": True}},
)
SPACE: list[tuple[list[tuple[str, Object]], Any]] = [
    ([], ALL),
    ([TRACKED], {"a": NO_SPACE, "b": NO_SPACE}),
    ([TRACKED, capacity("za", "5Gi")], {"a": "", "b": NO_SPACE}),
    ([TRACKED, capacity("za", "1Gi")], {"a": NO_SPACE, "b": NO_SPACE}),
    ([TRACKED, capacity("za", "5Gi"), capacity("zb", "9Gi")], ALL),
    ([TRACKED, capacity("za", "9Gi", maximumVolumeSize="1Gi")], {"a": NO_SPACE, "b": NO_SPACE}),
    ([TRACKED, capacity("za", "9Gi", storageClassName="x")], {"a": NO_SPACE, "b": NO_SPACE}),
    ([TRACKED, capacity(None, "9Gi")], {"a": NO_SPACE, "b": NO_SPACE}),
]


@pytest.mark.parametrize(("objects", "expected"), SPACE)
def test_the_space_of_drivers(objects: list[tuple[str, Object]], expected: Any) -> None:
    """A driver that reports its capacity must have enough for the node."""
    around = world(("c", claim("c", size="2Gi")), *objects)

    assert answers("VolumeBinding", around, uses("c")) == expected


OWNED = {"ownerReferences": [{"kind": "Pod", "uid": "default-pod", "controller": True}]}


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (
            [],
            'waiting for ephemeral volume controller to create the persistentvolumeclaim "pod-x"',
        ),
        (
            [("c", claim("pod-x"))],
            "PVC default/pod-x was not created for pod default/pod (pod is not owner)",
        ),
        ([("c", claim("pod-x", metadata=OWNED))], ALL),
    ],
)
def test_volumes_that_live_with_the_pod(objects: list[tuple[str, Object]], expected: Any) -> None:
    """Their claims are made for the pod, and must be its own."""
    assert answers("VolumeBinding", world(*objects), uses("x", ephemeral=True)) == expected


def test_a_pod_without_claims() -> None:
    assert answers("VolumeBinding", world(), info()) == "skip"


def test_what_is_written_before_the_pod_is_bound() -> None:
    """The volume gets its claim, the other claim its node; until then nobody else has them."""
    around = world(static("c"), disk(), ("c", claim("d")))
    names = ("PrioritySort", "VolumeBinding", "DefaultBinder")
    framework = around.framework(Profile(multi_point=tuple(map(PluginChoice, names))))
    nodes, pod, state = around.cache.snapshot().nodes, uses("c", "d"), CycleState()
    assert framework.run_pre_filter(state, pod, nodes) is None
    assert framework.run_filters(state, pod, nodes[1]) is None

    assert framework.run_reserve(state, pod, "b") is None
    effects = framework.run_pre_bind(state, pod, "b")

    assert isinstance(effects, tuple)
    first, second, last = effects
    assert isinstance(first, WriteObject)
    assert first.obj["spec"]["claimRef"]["name"] == "c"
    assert isinstance(second, WriteObject)
    assert annotations_of(second.obj)[SELECTED] == "b"
    assert isinstance(last, AwaitVolumes)
    assert sorted(last.claims) == ["c", "d"]
    around.view.put("PersistentVolumeClaim", static("e")[1])
    assert answers("VolumeBinding", around, uses("e")) == {"a": NO_VOLUME, "b": NO_VOLUME}
    framework.run_unreserve(state, pod, "b")
    assert answers("VolumeBinding", around, uses("e")) == ALL
