"""Tests of the ranges of Service addresses, and of the notes on nodes."""

from typing import Any

import pytest

from kactors.api.meta import annotations_of, finalizers_of, is_true
from kactors.api.objects import Object
from kactors.controllers.servicecidrs import ServiceCIDRController, orphaned
from kactors.controllers.ttl import TTL, TTLController, next_step
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make, node

GROUP = "networking.k8s.io/v1"


def cidr(name: str, *blocks: str, **more: Any) -> Object:
    """Return a range."""
    return make(GROUP, "ServiceCIDR", name, namespace=None, spec={"cidrs": list(blocks)}, **more)


def test_only_addresses_that_no_other_range_holds_keep_one() -> None:
    """A range that goes as well does not count."""
    going, wide = cidr("a", "10.1.0.0/24", "fd00::/112"), cidr("b", "10.1.0.0/16")
    used = ["10.1.0.7", "fd00::1", "10.2.0.1"]
    assert orphaned(going, [going], used) == ["10.1.0.7", "fd00::1"]
    assert orphaned(going, [going, wide], used) == ["fd00::1"]
    leaving = cidr("b", "10.1.0.0/16", deleted=True)
    assert orphaned(going, [going, leaving], used) == ["10.1.0.7", "fd00::1"]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_range_stays_until_no_address_needs_it(is_replaced: bool) -> None:
    """It stays for ten seconds in any case."""
    with ControlPlane() as plane:
        plane.run(ServiceCIDRController)
        plane.create("servicecidrs", cidr("a", "10.1.0.0/24"))
        plane.create("ipaddresses", make(GROUP, "IPAddress", "10.1.0.7", namespace=None, spec={}))
        plane.settle()
        assert is_true(plane.objects("servicecidrs")["a"], "Ready")
        plane.delete("servicecidrs", "a")
        plane.settle()
        found = plane.objects("servicecidrs")["a"]
        assert finalizers_of(found)
        assert found["status"]["conditions"][0]["reason"] == "Terminating"
        if is_replaced:
            plane.create("servicecidrs", cidr("b", "10.1.0.0/16"))
        else:
            plane.delete("ipaddresses", "10.1.0.7")
        plane.settle()
        assert "a" in plane.objects("servicecidrs")
        plane.settle(5.0)
        assert "a" not in plane.objects("servicecidrs")


@pytest.mark.parametrize(
    ("before", "nodes", "after"),
    [(0, 1, 0), (0, 100, 0), (0, 101, 1), (1, 100, 1), (1, 92, 1), (1, 90, 1), (1, 89, 0),
     (4, 1799, 3), (4, 9999, 4), (0, 5000, 4), (4, 1, 0)],
)  # fmt: skip
def test_steps_overlap(before: int, nodes: int, after: int) -> None:
    """A node that comes and goes at a boundary changes nothing; rows of ``TestDesiredTTL``."""
    assert next_step(before, nodes) == after


def test_every_node_gets_the_note() -> None:
    with ControlPlane() as plane:
        plane.run(TTLController)
        plane.create("nodes", node("n1"))
        plane.settle()
        plane.set("nodes", "n1", {}, "metadata", "annotations")
        plane.settle()
        assert annotations_of(plane.objects("nodes")["n1"]) == {TTL: "0"}
