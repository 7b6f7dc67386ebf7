"""Tests of the garbage collector before an apiserver."""

import pytest

from kactors.api.errors import ApiError, Conflict
from kactors.api.meta import owners_of
from kactors.api.objects import Object
from kactors.api.requests import ApiRequest
from kactors.controllers.garbage_collector.controller import GarbageCollector
from kactors.transport.latency import Constant
from kactors.transport.link import ANY, LinkRule
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make


def config_map(name: str, *owners: Object, namespace: str = "default") -> Object:
    """Return an object with owners."""
    obj = make("v1", "ConfigMap", name, namespace=namespace)
    obj["metadata"]["ownerReferences"] = [
        {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "blockOwnerDeletion": True,
         "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"]}
        for owner in owners
    ]  # fmt: skip
    return obj


def test_what_has_lost_its_owner_goes() -> None:
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        top = plane.create("configmaps", config_map("top"))
        other = plane.create("configmaps", config_map("other"))
        middle = plane.create("configmaps", config_map("middle", top))
        plane.create("configmaps", config_map("bottom", middle))
        plane.create("configmaps", config_map("shared", top, other))
        plane.settle()
        plane.delete("configmaps", "default/top")
        plane.settle()
        assert plane.names("configmaps") == ["other", "shared"]
        (kept,) = owners_of(plane.objects("configmaps")["default/shared"])
        assert kept["name"] == "other"


def test_what_is_learnt_before_its_owner_is_not_asked_for() -> None:
    """A collector that begins hears of dependents first, and looks when it knows their owner."""
    with ControlPlane() as plane:
        owner = plane.create("configmaps", config_map("z"))
        for number in range(5):
            plane.create("configmaps", config_map(f"a{number}", owner))
        (server,) = plane.servers.values()
        asked = len(server.requests)

        plane.run(GarbageCollector)
        plane.settle()

        assert {request.verb for request in server.requests[asked:]} <= {"list", "watch"}
        plane.delete("configmaps", "default/z")
        plane.settle()
        assert plane.names("configmaps") == []


def test_foreground_and_orphan() -> None:
    """In the foreground the owner goes last; orphans stay without it."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        first = plane.create("configmaps", config_map("first"))
        held = config_map("held", first)
        held["metadata"]["finalizers"] = ["test/hold"]
        plane.create("configmaps", held)
        second = plane.create("configmaps", config_map("second"))
        plane.create("configmaps", config_map("orphan", second))
        plane.settle()
        plane.delete("configmaps", "default/first", propagationPolicy="Foreground")
        plane.delete("configmaps", "default/second", propagationPolicy="Orphan")
        plane.settle()
        assert plane.names("configmaps") == ["first", "held", "orphan"]
        assert not owners_of(plane.objects("configmaps")["default/orphan"])

        def release(it: Object) -> Object:
            metadata = {key: value for key, value in it["metadata"].items() if key != "finalizers"}
            return {**it, "metadata": metadata}

        plane.update("configmaps", "default/held", release)
        plane.settle()
        assert plane.names("configmaps") == ["orphan"]


def test_an_owner_waits_only_for_what_blocks_it() -> None:
    """Dependents that do not block it go at the same time, and are no reason to stay."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        owner = plane.create("configmaps", config_map("owner"))
        for name in ("blocks", "held", "free"):
            made = config_map(name, owner)
            made["metadata"]["ownerReferences"][0]["blockOwnerDeletion"] = name == "blocks"
            made["metadata"]["finalizers"] = ["test/hold"] if name != "free" else []
            plane.create("configmaps", made)
        plane.settle()
        plane.delete("configmaps", "default/owner", propagationPolicy="Foreground")
        plane.settle()
        assert plane.names("configmaps") == ["blocks", "held", "owner"]

        def unblock(it: Object) -> Object:
            it["metadata"]["ownerReferences"][0]["blockOwnerDeletion"] = False
            return it

        plane.update("configmaps", "default/blocks", unblock)
        plane.settle()
        assert plane.names("configmaps") == ["blocks", "held"]


@pytest.mark.slow
def test_orphans_are_released_after_a_conflict() -> None:
    """An owner goes when all have let it go; upstream's ``TestOrphanDependentsFailure``."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        owner = plane.create("configmaps", config_map("owner"))
        plane.create("configmaps", config_map("orphan", owner))
        plane.settle()
        (server,) = plane.servers.values()
        refused: list[str] = []

        def refuse(request: ApiRequest) -> ApiError | None:
            if request.verb != "patch" or len(refused) >= 4:
                return None
            refused.append(request.name)
            return Conflict("configmaps", request.name)

        server.before = refuse
        server.requests.clear()
        plane.delete("configmaps", "default/owner", propagationPolicy="Orphan")
        plane.settle()
        assert refused == ["orphan"] * 4
        assert "list" not in {request.verb for request in server.requests}, "it has not restarted"
        assert plane.names("configmaps") == ["orphan"]
        assert not owners_of(plane.objects("configmaps")["default/orphan"])


def test_an_owner_that_never_was() -> None:
    """An object is deleted if its owner is absent, or replaced by another one of its name."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        real = plane.create("configmaps", config_map("real"))
        plane.create("configmaps", config_map("child", real))
        namesake = {**real, "metadata": {**real["metadata"], "uid": "another"}}
        plane.create("configmaps", config_map("mistaken", namesake))
        plane.create("configmaps", config_map("elsewhere", real, namespace="other"))
        unknown = {**real, "kind": "Unknown"}
        plane.create("configmaps", config_map("cautious", unknown))
        plane.settle()
        assert plane.names("configmaps") == ["cautious", "child", "real"]
        assert plane.names("configmaps", "other") == []


def test_dependents_are_released_at_the_same_time() -> None:
    """Thirty seconds' worth of requests take a few."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        owner = plane.create("configmaps", config_map("owner"))
        for number in range(15):
            plane.create("configmaps", config_map(f"orphan-{number}", owner))
        plane.settle()
        slow = LinkRule(latency=Constant(1.0))
        plane.world.network.rules.set("slow", "kcm", ANY, slow)

        plane.delete("configmaps", "default/owner", propagationPolicy="Orphan")
        plane.settle(6.0)

        assert not any(map(owners_of, plane.objects("configmaps").values()))


def test_a_dependent_that_has_once_waited_is_taken_for_a_circle() -> None:
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        top = plane.create("configmaps", config_map("top"))
        held = config_map("held", plane.create("configmaps", config_map("middle", top)))
        held["metadata"]["finalizers"] = ["test/hold"]
        plane.create("configmaps", held)
        for name in ("held", "top"):
            plane.delete("configmaps", f"default/{name}", propagationPolicy="Foreground")
            plane.settle()
        assert plane.names("configmaps") == ["held", "middle"]


def test_an_owner_that_no_watch_reports_is_read_until_it_is_gone() -> None:
    """Events are not watched; other objects can come and go between two lists."""
    with ControlPlane() as plane:
        plane.run(GarbageCollector)
        owner = plane.create("events", make("v1", "Event", "owner"))
        plane.create("configmaps", config_map("child", owner))
        plane.settle()
        assert plane.names("configmaps") == ["child"]
        plane.delete("events", "default/owner")
        plane.settle(10.0)
        assert plane.names("configmaps") == []
