"""Tests of claims for devices that pods describe by templates."""

import pytest

from kactors.api.errors import Forbidden
from kactors.api.kinds.resource_claims import ResourceClaimStrategy
from kactors.api.objects import Object, field
from kactors.controllers.resourceclaim import PROTECTED, ResourceClaimController
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make, pod

GROUP = "resource.k8s.io/v1"


def user() -> Object:
    """Return a pod that names one claim itself, and has another made."""
    claims = [
        {"name": "own", "resourceClaimTemplateName": "gpu"},
        {"name": "shared", "resourceClaimName": "pool"},
    ]
    return pod("train", spec={"resourceClaims": claims, "containers": [], "nodeName": "n1"})


def protected(name: str) -> Object:
    """Return a claim with the finalizer that the scheduler sets."""
    made = make(GROUP, "ResourceClaim", name, spec={})
    made["metadata"]["finalizers"] = [PROTECTED]
    return made


def test_a_pod_gets_its_claims_and_gives_them_back() -> None:
    """Their names are in its status; after its end its own claim goes, and the other is free."""
    with ControlPlane() as plane:
        plane.run(ResourceClaimController)
        plane.create("pods", user())
        plane.settle()
        messages = [obj["message"] for obj in plane.objects("events").values()]
        assert any('resource claim template "gpu"' in message for message in messages)
        template = make(GROUP, "ResourceClaimTemplate", "gpu", spec={"spec": {"devices": {}}})
        plane.create("resourceclaimtemplates", template)
        plane.create("resourceclaims", protected("pool"))
        plane.settle(10.0)
        (found,) = plane.objects("pods").values()
        names = {status["name"]: status["resourceClaimName"]
                 for status in found["status"]["resourceClaimStatuses"]}  # fmt: skip
        assert names["own"].startswith("train-own-")
        claims = plane.objects("resourceclaims")
        assert set(claims) == {f"default/{name}" for name in names.values()} | {"default/pool"}

        def reserve(claim: Object) -> Object:
            mine = {"resource": "pods", "name": "train", "uid": found["metadata"]["uid"]}
            return {**claim, "status": {"allocation": {"devices": {}}, "reservedFor": [mine]}}

        plane.update("resourceclaims", "default/pool", reserve, status=True)
        plane.settle()
        assert field(plane.objects("resourceclaims")["default/pool"], "status", "reservedFor")
        plane.update(
            "pods", "default/train",
            lambda obj: {**obj, "status": {**obj["status"], "phase": "Succeeded"}}, status=True,
        )  # fmt: skip
        plane.settle()
        claims = plane.objects("resourceclaims")
        assert list(claims) == ["default/pool"]
        assert claims["default/pool"]["status"] == {}
        assert not claims["default/pool"]["metadata"]["finalizers"]


def test_a_claim_that_nobody_uses_can_be_deleted() -> None:
    """Its finalizer goes with its devices; else its namespace would stay for ever."""
    with ControlPlane() as plane:
        plane.run(ResourceClaimController)
        plane.create("resourceclaims", protected("pool"))
        plane.update(
            "resourceclaims", "default/pool",
            lambda obj: {**obj, "status": {"allocation": {"devices": {}}}}, status=True,
        )  # fmt: skip
        plane.settle()
        claim = plane.objects("resourceclaims")["default/pool"]
        assert field(claim, "status", "allocation") == {"devices": {}}
        plane.delete("resourceclaims", "default/pool")
        plane.settle()
        assert not plane.objects("resourceclaims")


class Behind:
    """A cache that shows nothing yet."""

    def get(self, name: str, namespace: str) -> None:
        """Return no pod."""

    def get_by_key(self, key: str) -> None:
        """Return no pod."""


class BehindController(ResourceClaimController):
    """Has not seen any pod."""

    def setup(self) -> None:
        """Replace the cache of pods."""
        super().setup()
        self.pods = Behind()  # type: ignore[assignment]


@pytest.mark.parametrize(
    ("controller", "there", "kept"),
    [
        (ResourceClaimController, True, True),
        (ResourceClaimController, False, False),
        (BehindController, True, True),
        (BehindController, False, False),
    ],
)
def test_a_reservation_ends_with_its_pod(
    controller: type[ResourceClaimController], there: bool, kept: bool
) -> None:
    """Upstream's ``stay-reserved-seen``, ``-not-seen`` and ``clear-reserved-structured``."""
    with ControlPlane() as plane:
        made = plane.create("pods", user())
        uid = made["metadata"]["uid"] if there else "gone"
        users = [{"resource": "pods", "name": "train", "uid": uid}]
        status = {"allocation": {"devices": {}}, "reservedFor": users}
        plane.create("resourceclaims", make(GROUP, "ResourceClaim", "own", spec={}, status=status))
        plane.run(controller)
        plane.settle()
        found = plane.objects("resourceclaims")["default/own"]["status"]
        assert found == (status if kept else {})


def test_claims_are_made_again_and_reserved_for_pods_on_nodes() -> None:
    """Upstream's ``recreate`` and ``add-reserved``."""
    with ControlPlane() as plane:
        plane.run(ResourceClaimController)
        template = make(GROUP, "ResourceClaimTemplate", "gpu", spec={"spec": {"devices": {}}})
        plane.create("resourceclaimtemplates", template)
        allocated = {"allocation": {"devices": {}}}
        plane.create("resourceclaims",
                     make(GROUP, "ResourceClaim", "pool", spec={}, status=allocated))  # fmt: skip
        made = plane.create("pods", user())
        plane.settle()
        users = plane.objects("resourceclaims")["default/pool"]["status"]["reservedFor"]
        assert [user["uid"] for user in users] == [made["metadata"]["uid"]]
        (own,) = set(plane.names("resourceclaims")) - {"pool"}
        plane.delete("resourceclaims", f"default/{own}")
        plane.settle(10.0)
        (again,) = set(plane.names("resourceclaims")) - {"pool"}
        assert again != own
        (found,) = plane.objects("pods").values()
        names = {status["resourceClaimName"] for status in found["status"]["resourceClaimStatuses"]}
        assert names == {again}


def test_a_refused_claim_is_reported_on_its_pod() -> None:
    refusal = Forbidden("resourceclaims", "", "exceeded quota")
    with ControlPlane() as plane:
        plane.all[0].before = lambda request: (
            refusal if (request.verb, request.resource) == ("create", "resourceclaims") else None
        )
        template = make(GROUP, "ResourceClaimTemplate", "gpu", spec={"spec": {"devices": {}}})
        plane.create("resourceclaimtemplates", template)
        plane.create("pods", user())
        plane.run(ResourceClaimController)
        plane.settle()
        messages = {obj["message"] for obj in plane.objects("events").values()}
        assert messages == {f"PodResourceClaim own: create ResourceClaim : {refusal}"}


@pytest.mark.parametrize(
    ("owner", "is_shared"), [(pod("a", phase="Failed"), True), (pod("a", deleted=True), False)]
)
def test_a_claim_outlives_its_pod_only_for_other_users(owner: Object, is_shared: bool) -> None:
    with ControlPlane() as plane:
        other = plane.create("pods", pod("b"))
        users = [{"resource": "pods", "name": "b", "uid": other["metadata"]["uid"]}]
        status = {"allocation": {}, "reservedFor": users} if is_shared else {}
        made = make(GROUP, "ResourceClaim", "own", owner=plane.create("pods", owner), status=status)
        plane.create("resourceclaims", made)
        plane.run(ResourceClaimController)
        plane.settle()
        assert bool(plane.objects("resourceclaims")) == is_shared


def test_the_status_of_devices_goes_with_their_allocation() -> None:
    """Otherwise the update with which the controller releases a claim would be invalid."""
    devices = [{"driver": "gpu.example.com", "pool": "n1", "device": "gpu-0"}]
    allocated = {"allocation": {"devices": {"results": devices}}, "devices": devices}
    old = make(GROUP, "ResourceClaim", "own", spec={}, status=allocated)
    new = old | {"status": {"devices": devices}}
    ResourceClaimStrategy().prepare_for_status_update(new, old)
    assert ResourceClaimStrategy().validate_status(new, old) == []
    assert new["status"] == {}
