"""Tests of pods that have to leave because of their devices."""

import pytest

from kactors.api.meta import get_condition, is_being_deleted
from kactors.api.objects import Object
from kactors.api.times import format_time
from kactors.controllers.device_taint_eviction import (
    DeviceTaintEvictionController,
    device_taints,
    evicted_at,
    pod_evicted_at,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import T0, at, make, pod

BROKEN = {"key": "broken", "value": "yes", "effect": "NoExecute", "timeAdded": format_time(T0)}
LATER = {**BROKEN, "key": "hot", "timeAdded": format_time(at(100))}


def patient(seconds: int | None = None, **more: str) -> Object:
    """Return a toleration of everything."""
    found: Object = {"operator": "Exists", "effect": "NoExecute", **more}
    return found if seconds is None else {**found, "tolerationSeconds": seconds}


@pytest.mark.parametrize(
    ("taints", "tolerations", "end"),
    [
        ([], [], None),
        ([BROKEN], [], 0),
        ([BROKEN, LATER], [], 0),
        ([BROKEN], [patient()], None),
        ([BROKEN], [patient(60)], 60),
        ([BROKEN], [patient(60), patient(30)], 30),
        ([BROKEN], [patient(-5)], 0),
        ([BROKEN], [patient(60), patient()], None),
        ([BROKEN, LATER], [patient(key="broken")], 100),
        ([BROKEN], [patient(key="hot")], 0),
        ([BROKEN], [{**patient(), "effect": ""}], 0),
        ([BROKEN], [{**patient(key="broken"), "operator": "Equal", "value": "no"}], 0),
        ([BROKEN], [{**patient(key="broken"), "operator": "Equal", "value": "yes"}], None),
    ],
)
def test_a_pod_stays_as_long_as_its_claim_tolerates_every_taint(
    taints: list[Object], tolerations: list[Object], end: int | None
) -> None:
    """Upstream's ``claimEvictionTime``: counted from when the taint was added."""
    assert evicted_at(taints, tolerations) == (None if end is None else at(end))


def resource_slice(name: str, generation: int, *taints: Object) -> Object:
    """Return a slice with one device."""
    spec = {
        "driver": "gpu.example.com",
        "pool": {"name": "n1", "generation": generation, "resourceSliceCount": 1},
        "nodeName": "n1",
        "devices": [{"name": "gpu-0", "taints": list(taints)}],
    }
    return make("resource.k8s.io/v1", "ResourceSlice", name, namespace=None, spec=spec)


def test_only_the_newest_generation_of_a_pool_counts() -> None:
    old = resource_slice("a", 1, BROKEN)
    new = resource_slice("b", 2, {**LATER, "effect": "NoSchedule"}, LATER)
    assert device_taints([old], "gpu-0") == [BROKEN]
    assert device_taints([old, new], "gpu-0") == [LATER]
    assert device_taints([old, new], "gpu-1") == []


def claim_of(*users: str, device: str = "gpu-0", tolerations: list[Object] | None = None) -> Object:
    """Return an allocated claim that is reserved for these pods."""
    result = {"request": "gpu", "driver": "gpu.example.com", "pool": "n1", "device": device}
    status = {
        "allocation": {"devices": {"results": [{**result, "tolerations": tolerations or []}]}},
        "reservedFor": [{"resource": "pods", "name": "user", "uid": user} for user in users],
    }
    return make("resource.k8s.io/v1", "ResourceClaim", "gpu", spec={}, status=status)


NAMED = {"resourceClaims": [{"name": "g", "resourceClaimName": "gpu"}]}
MADE = {"resourceClaims": [{"name": "g", "resourceClaimTemplateName": "any"}]}
MILD = {**BROKEN, "effect": "NoSchedule"}


@pytest.mark.parametrize(
    ("spec", "made", "claim", "taints", "end"),
    [
        (NAMED, None, claim_of("u"), [BROKEN], 0),
        (NAMED, None, claim_of("u"), [], None),
        (NAMED, None, claim_of("u"), [MILD], None),
        (NAMED, None, claim_of("u"), [{**BROKEN, "effect": "None"}], None),
        (NAMED, None, claim_of("u"), [{**BROKEN, "effect": "New"}], None),
        (NAMED, None, claim_of("u"), [MILD, LATER], 100),
        (NAMED, None, claim_of("u", device="gpu-1"), [BROKEN], None),
        (NAMED, None, claim_of("u", tolerations=[patient(60)]), [BROKEN], 60),
        (NAMED, None, claim_of("other"), [BROKEN], None),
        (NAMED, None, claim_of("other", "u"), [BROKEN], 0),
        (NAMED, None, claim_of(), [BROKEN], None),
        (NAMED, None, None, [BROKEN], None),
        (NAMED, None, make("resource.k8s.io/v1", "ResourceClaim", "gpu", spec={}), [BROKEN], None),
        (MADE, "gpu", claim_of("u"), [BROKEN], 0),
        (MADE, "", claim_of("u"), [BROKEN], None),
        (MADE, None, claim_of("u"), [BROKEN], None),
    ],
)
def test_a_pod_goes_with_the_devices_of_its_claims(
    spec: Object, made: str | None, claim: Object | None, taints: list[Object], end: int | None
) -> None:
    """If they are reserved for it; upstream's cases of ``TestController`` without rules."""
    status = {} if made is None else {
        "resourceClaimStatuses": [{"name": "g", **({"resourceClaimName": made} if made else {})}]
    }  # fmt: skip
    one = pod("user", uid="u", spec=spec, status=status, node="n1")
    slices = [resource_slice("a", 1, *taints)]

    def decide(its: Object) -> int | None:
        return pod_evicted_at(its, {"gpu": claim}.get, {"gpu.example.com/n1": slices}.__getitem__)

    assert decide(one) == (None if end is None else at(end))
    assert decide({**one, "spec": spec}) is None, "it is on no node yet"


def test_the_user_of_a_tainted_device_goes_and_others_stay() -> None:
    """Its claim gives it time; a taint that is taken back in that time does nothing."""
    with ControlPlane() as plane:
        plane.run(DeviceTaintEvictionController)
        plane.create("resourceslices", resource_slice("a", 1))
        for name, device in (("user", "gpu-0"), ("other", "gpu-1")):
            claims = [{"name": "gpu", "resourceClaimName": name}]
            made = plane.create(
                "pods", pod(name, spec={"nodeName": "n1", "resourceClaims": claims})
            )
            result = {"request": "gpu", "driver": "gpu.example.com", "pool": "n1",
                      "device": device, "tolerations": [patient(60)]}  # fmt: skip
            users = [{"resource": "pods", "name": name, "uid": made["metadata"]["uid"]}]
            status = {"allocation": {"devices": {"results": [result]}}, "reservedFor": users}
            claim = make("resource.k8s.io/v1", "ResourceClaim", name, spec={}, status=status)
            plane.create("resourceclaims", claim)

        def taint(*taints: Object) -> None:
            plane.set("resourceslices", "a", [{"name": "gpu-0", "taints": list(taints)}],
                      "spec", "devices")  # fmt: skip

        def added() -> Object:
            now_ns = plane.world.hosts["kcm"].machine.clock.wall_ns()
            return {**BROKEN, "timeAdded": format_time(now_ns)}

        def said() -> list[str]:
            return sorted(obj["message"] for obj in plane.objects("events").values())

        taint(added())
        plane.settle(30.0)
        taint()
        plane.settle(40.0)
        assert said() == ["Cancelling deletion"]
        taint(added())
        plane.settle(55.0)
        assert not is_being_deleted(plane.objects("pods")["default/user"])
        plane.settle(10.0)
        found = plane.objects("pods")["default/user"]
        assert is_being_deleted(found)
        condition = get_condition(found, "DisruptionTarget")
        assert condition is not None
        assert condition["reason"] == "DeletionByDeviceTaintManager"
        assert said() == ["Cancelling deletion", "Marking for deletion"]
        assert not is_being_deleted(plane.objects("pods")["default/other"])
