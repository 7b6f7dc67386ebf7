"""Tests of claims that are deleted while pods use them."""

import pytest

from kactors.api.objects import Object
from kactors.controllers.persistentvolume.protection import (
    CLAIM_FINALIZER,
    ClaimProtectionController,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make, pod

pytestmark = pytest.mark.slow

BOX, OTHER = ({"name": "v", "persistentVolumeClaim": {"claimName": name}} for name in ("box", "x"))
EMPTY: Object = {"name": "e", "emptyDir": {}}


class Behind:
    """A cache that shows no pod yet."""

    def by_index(self, index: str, value: str) -> list[Object]:
        """Return no pod."""
        return []


class BehindController(ClaimProtectionController):
    """Has not seen any pod."""

    def setup(self) -> None:
        """Replace the cache of pods."""
        super().setup()
        self.pods = Behind()  # type: ignore[assignment]


@pytest.mark.parametrize("controller", [ClaimProtectionController, BehindController])
@pytest.mark.parametrize(
    ("volumes", "node", "phase", "stays"),
    [
        ([], "n1", "Running", False),
        ([BOX], "n1", "Running", True),
        ([OTHER, EMPTY], "n1", "Running", False),
        ([BOX], "n1", "Failed", True),
        ([BOX], "n1", "Succeeded", True),
        ([BOX], "", "Pending", False),
    ],
)
def test_a_claim_stays_as_long_as_a_pod_on_a_node_has_it(
    controller: type[ClaimProtectionController],
    volumes: list[Object], node: str, phase: str, stays: bool,
) -> None:  # fmt: skip
    """Rows of upstream's ``pvc_protection_controller_test.go``, with and without late caches."""
    with ControlPlane() as plane:
        plane.create("pods", pod("user", phase=phase, spec={"nodeName": node, "volumes": volumes}))
        claim = make("v1", "PersistentVolumeClaim", "box", spec={})
        claim["metadata"]["finalizers"] = [CLAIM_FINALIZER]
        plane.create("persistentvolumeclaims", claim)
        plane.run(controller)
        plane.delete("persistentvolumeclaims", "default/box")
        plane.settle()
        assert bool(plane.names("persistentvolumeclaims")) is stays
        plane.delete("pods", "default/user", gracePeriodSeconds=0)
        plane.settle()
        if controller is ClaimProtectionController:
            assert plane.names("persistentvolumeclaims") == []


def test_an_ephemeral_claim_goes_when_its_pod_has_shut_down_and_waits_for_it() -> None:
    user = pod("user", spec={"nodeName": "n1", "volumes": [{"name": "v", "ephemeral": {}}]})
    user["metadata"]["finalizers"] = ["foregroundDeletion"]
    with ControlPlane() as plane:
        claim = make("v1", "PersistentVolumeClaim", "user-v", owner=plane.create("pods", user))
        claim["metadata"]["finalizers"] = [CLAIM_FINALIZER]
        plane.create("persistentvolumeclaims", claim)
        plane.run(ClaimProtectionController)
        plane.delete("persistentvolumeclaims", "default/user-v")
        plane.settle()
        assert plane.names("persistentvolumeclaims") == ["user-v"]
        plane.delete("pods", "default/user", gracePeriodSeconds=0)
        plane.settle()
        assert (plane.names("pods"), plane.names("persistentvolumeclaims")) == (["user"], [])
