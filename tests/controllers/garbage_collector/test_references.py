"""References to owners, right and wrong ones; upstream's ``TestConflictingData``."""

import pytest

from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object
from kactors.controllers.garbage_collector.controller import GarbageCollector
from kactors.controllers.garbage_collector.graph import Identity, ReferenceCache
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make

OWNERS = {
    "node": ("v1", "Node", "nodes", None),
    "near": ("v1", "ConfigMap", "configmaps", "default"),
    "far": ("v1", "ConfigMap", "configmaps", "other"),
    "scaler": ("autoscaling/v2", "HorizontalPodAutoscaler", "horizontalpodautoscalers", "default"),
    "web": ("apps/v1", "Deployment", "deployments", "default"),
}
"""API version, kind, resource and namespace of the owners that exist."""

ROWS = [
    # child, namespace, API version and kind in the reference, owner, whether the child stays
    ("of a node", "default", "v1", "Node", "node", True),
    ("of another namespace", "default", "v1", "ConfigMap", "far", False),
    ("cluster-scoped", None, "v1", "ConfigMap", "near", True),
    ("other version", "default", "autoscaling/v1", "HorizontalPodAutoscaler", "scaler", True),
    ("unserved version", "default", "extensions/v1beta1", "Deployment", "web", True),
    ("wrong kind", "default", "v1", "Secret", "web", False),
    ("right kind", "default", "apps/v1", "Deployment", "web", True),
    ("of nothing", "default", "apps/v1", "Deployment", "missing", False),
    ("of nothing, unserved", "default", "extensions/v1beta1", "Deployment", "missing", True),
    ("of no pod", "default", "v1", "Pod", "missing pod", False),
    ("of no pod, cluster-scoped", None, "v1", "Pod", "missing pod", True),
]  # fmt: skip


def child(name: str, namespace: str | None, *references: Object) -> Object:
    """Return a ConfigMap with owners, or a Node if it is in no namespace."""
    kind = "Node" if namespace is None else "ConfigMap"
    obj = make("v1", kind, name.replace(" ", "-"), namespace=namespace)
    obj["metadata"]["ownerReferences"] = list(references)
    return obj


def reference(api_version: str, kind: str, owner: Object) -> Object:
    """Return a reference to an owner by these names."""
    return {"apiVersion": api_version, "kind": kind, "name": name_of(owner), "uid": uid_of(owner),
            "blockOwnerDeletion": True}  # fmt: skip


def children(plane: ControlPlane) -> set[str]:
    """Return the names of the children that are there."""
    names = {name.replace(" ", "-"): name for name, *_ in ROWS}
    found = [*plane.names("configmaps"), *plane.objects("nodes")]
    return {names[uid] for uid in found if uid in names}


@pytest.mark.slow
@pytest.mark.parametrize("late", [False, True], ids=["watching", "begins later"])
def test_a_child_goes_only_if_its_reference_is_certainly_void(*, late: bool) -> None:
    """Whether the collector learns of the children one by one, or of all at once."""
    with ControlPlane() as plane:
        if not late:
            plane.run(GarbageCollector)
        owners = {
            name: plane.create(resource, make(api_version, kind, name, namespace=namespace))
            for name, (api_version, kind, resource, namespace) in OWNERS.items()
        }
        for name, namespace, api_version, kind, owner, _ in ROWS:
            found = owners.get(owner) or make(api_version, kind, "missing", uid=owner)
            made = child(name, namespace, reference(api_version, kind, found))
            plane.create("nodes" if namespace is None else "configmaps", made)
        if late:
            plane.run(GarbageCollector)
        plane.settle()
        assert children(plane) == {name for name, *_, stays in ROWS if stays}

        messages = [obj["message"] for obj in plane.objects("events").values()]
        uid = uid_of(owners["far"])
        far = f"[v1/ConfigMap, namespace: default, name: far, uid: {uid}]"
        assert f'ownerRef {far} does not exist in namespace "default"' in messages
        assert len(messages) == 2

        plane.delete("horizontalpodautoscalers", "default/scaler")
        plane.delete("deployments", "default/web")
        plane.settle()
        gone = {"other version", "right kind"}
        assert children(plane) == {name for name, *_, stays in ROWS if stays} - gone


def test_a_reference_of_an_unknown_kind_is_looked_at_again() -> None:
    """Nothing else about the object is decided until the kind is served."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        solid = plane.create("configmaps", make("v1", "ConfigMap", "solid"))
        box = make("example.com/v1", "Box", "box", uid="never")
        absent = make("v1", "ConfigMap", "absent", uid="gone")
        both = (reference("v1", "ConfigMap", solid), reference("v1", "ConfigMap", absent))
        plane.create(
            "configmaps", child("only", "default", reference("example.com/v1", "Box", box))
        )
        made = child("with others", "default", reference("example.com/v1", "Box", box), *both)
        plane.create("configmaps", made)
        plane.settle()
        assert plane.names("configmaps") == ["only", "solid", "with-others"]
        kept = plane.objects("configmaps")["default/with-others"]["metadata"]["ownerReferences"]
        assert len(kept) == 3

        plane.create("customresourcedefinitions", box_definition())
        plane.settle(10.0)
        assert plane.names("configmaps") == ["solid", "with-others"]
        (kept,) = plane.objects("configmaps")["default/with-others"]["metadata"]["ownerReferences"]
        assert kept["name"] == "solid"


def box_definition() -> Object:
    """Return the definition of a custom kind that is served."""
    spec = {"group": "example.com", "scope": "Namespaced",
            "names": {"kind": "Box", "plural": "boxes"},
            "versions": [{"name": "v1", "served": True, "storage": True}]}  # fmt: skip
    status = {"conditions": [{"type": "Established", "status": "True"}]}
    return make("apiextensions.k8s.io/v1", "CustomResourceDefinition", "boxes.example.com",
                namespace=None, spec=spec, status=status)  # fmt: skip


def test_what_custom_objects_own_goes_with_their_kind() -> None:
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        plane.create("customresourcedefinitions", box_definition())
        plane.settle()
        key = ("example.com", "boxes", "default", "box")
        box = make("example.com/v1", "Box", "box", uid="box-1")
        plane.store.write(key, box)
        plane.create("configmaps", child("x", "default", reference("example.com/v1", "Box", box)))
        plane.settle()
        assert plane.names("configmaps") == ["x"]
        plane.delete("customresourcedefinitions", "boxes.example.com")
        plane.settle()
        assert plane.names("configmaps") == []


def test_absent_owners_are_asked_for_once() -> None:
    """The one used least recently is forgotten first; upstream's ``TestAbsentOwnerCache``."""
    first, second, third = (Identity("v1", "Pod", "a", letter) for letter in "xyz")
    cache = ReferenceCache(2)
    cache.add("1", first)
    cache.add("2", second)
    assert cache.has("1", first)
    assert not cache.has("1", second)
    cache.add("3", third)
    assert [cache.has("1", first), cache.has("2", second), cache.has("3", third)] == [
        True, False, True,
    ]  # fmt: skip


def test_deleting_a_dependent_takes_two_requests() -> None:
    """One reads it, one deletes it: that its owner is gone is known."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        owner = plane.create("configmaps", make("v1", "ConfigMap", "owner"))
        absent = make("v1", "ConfigMap", "absent", uid="gone")
        for number in range(5):
            plane.create(
                "configmaps", child(f"x{number}", "default", reference("v1", "ConfigMap", owner))
            )
        plane.settle()
        (server,) = plane.servers.values()
        before = len(server.requests)
        plane.delete("configmaps", "default/owner")
        plane.settle()
        verbs = [
            request.verb for request in server.requests[before + 1 :] if request.verb != "list"
        ]
        assert sorted(verbs) == ["delete"] * 5 + ["get"] * 5

        before = len(server.requests)
        for number in range(3):
            plane.create(
                "configmaps", child(f"y{number}", "default", reference("v1", "ConfigMap", absent))
            )
            plane.settle()
        asked = [request for request in server.requests[before:] if request.name == "absent"]
        assert len(asked) == 1
