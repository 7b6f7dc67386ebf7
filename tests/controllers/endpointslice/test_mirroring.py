"""Tests of Endpoints that are written by hand, and their copies in slices."""

from typing import Any

import pytest

from kactors.api.meta import annotations_of, labels_of
from kactors.api.objects import Object
from kactors.controllers.endpointslice.mirroring import (
    EndpointSliceMirroringController,
    is_mirrored,
    mirrored,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make

SUBSET: Object = {
    "addresses": [{"ip": "10.1.2.3"}, {"ip": "fd00::4", "hostname": "four"}],
    "notReadyAddresses": [{"ip": "10.1.2.5"}],
    "ports": [{"port": 8080}],
}


def endpoints(**metadata: Any) -> Object:
    """Return Endpoints of a Service called web."""
    made = make("v1", "Endpoints", "web", subsets=[SUBSET])
    return {**made, "metadata": {**made["metadata"], **metadata}}


def service(**spec: Any) -> Object:
    """Return the Service."""
    return make("v1", "Service", "web", spec=spec)


def test_addresses_are_sorted_by_family_and_keep_what_is_known_of_them() -> None:
    """Readiness becomes a condition."""
    found = mirrored(endpoints())
    port = (("", "TCP", 8080, ""),)
    assert {group: [obj.body for obj in items] for group, items in found.items()} == {
        ("IPv4", port): [
            {"addresses": ["10.1.2.3"], "conditions": {"ready": True}},
            {"addresses": ["10.1.2.5"], "conditions": {"ready": False}},
        ],
        ("IPv6", port): [
            {"addresses": ["fd00::4"], "conditions": {"ready": True}, "hostname": "four"}
        ],
    }


@pytest.mark.parametrize(
    ("found", "owner", "copied"),
    [
        (endpoints(), service(), True),
        (endpoints(), service(selector={"a": "b"}), False),
        (endpoints(), None, False),
        (endpoints(labels={"endpointslice.kubernetes.io/skip-mirror": "true"}), service(), False),
        (
            endpoints(annotations={"control-plane.alpha.kubernetes.io/leader": "x"}),
            service(),
            False,
        ),
    ],
)
def test_only_endpoints_that_nothing_else_serves_are_copied(
    found: Object, owner: Object | None, copied: bool
) -> None:
    """A selector, a label or a leader's annotation says otherwise."""
    assert is_mirrored(found, owner) is copied


def test_slices_come_change_and_go_with_the_endpoints() -> None:
    """One for each family; labels and annotations are copied as well."""
    with ControlPlane() as plane:
        plane.run(EndpointSliceMirroringController)
        plane.create("services", service())
        plane.create("endpoints", endpoints(labels={"made": "by-hand"}, annotations={"why": "x"}))
        plane.settle()
        slices = list(plane.objects("endpointslices").values())
        assert sorted(endpoint_slice["addressType"] for endpoint_slice in slices) == [
            "IPv4",
            "IPv6",
        ]
        assert {labels_of(endpoint_slice)["made"] for endpoint_slice in slices} == {"by-hand"}
        assert slices[0]["metadata"]["annotations"] == {"why": "x"}

        plane.set("endpoints", "default/web", {}, "metadata", "annotations")
        plane.settle()
        assert not any(map(annotations_of, plane.objects("endpointslices").values()))
        plane.set("endpoints", "default/web", [], "subsets")
        plane.settle()
        assert plane.names("endpointslices") == []
        plane.set("endpoints", "default/web", [SUBSET], "subsets")
        plane.settle()
        assert len(plane.names("endpointslices")) == 2
        plane.delete("endpoints", "default/web")
        plane.settle()
        assert plane.names("endpointslices") == []


def test_a_thousand_addresses_of_a_subset_are_copied() -> None:
    """Ready ones first; an event says how many are not."""
    addresses = [{"ip": f"10.1.{number // 250}.{number % 250}"} for number in range(1010)]
    subset = {"notReadyAddresses": addresses[:20], "addresses": addresses[20:]}
    with ControlPlane() as plane:
        plane.run(EndpointSliceMirroringController)
        plane.create("services", service())
        plane.create("endpoints", make("v1", "Endpoints", "web", subsets=[subset]))
        plane.settle()
        (found,) = plane.objects("endpointslices").values()
        ready = [endpoint["conditions"]["ready"] for endpoint in found["endpoints"]]
        assert (ready.count(True), ready.count(False)) == (990, 10)
        (event,) = plane.objects("events").values()
        assert event["message"].endswith("10 addresses were skipped")


def test_all_addresses_of_one_target_are_copied() -> None:
    addresses = [{"ip": ip, "targetRef": {"uid": "one"}} for ip in ("10.1.0.1", "10.2.0.1")]
    with ControlPlane() as plane:
        plane.run(EndpointSliceMirroringController)
        plane.create("services", service())
        plane.create("endpoints", {**endpoints(), "subsets": [{"addresses": addresses}]})
        plane.settle()
        (found,) = plane.objects("endpointslices").values()
        assert (len(found["endpoints"]), found["metadata"]["generation"]) == (2, 1)


def test_a_subset_with_unsorted_ports_stays_in_its_slice() -> None:
    subsets = [
        {**SUBSET, "ports": [{"name": "web", "port": port}, {"name": "admin", "port": port + 1}]}
        for port in (80, 90)
    ]
    with ControlPlane() as plane:
        plane.run(EndpointSliceMirroringController)
        plane.create("services", service())
        plane.create("endpoints", {**endpoints(), "subsets": subsets})
        plane.settle()
        before = plane.objects("endpointslices")
        plane.set("endpoints", "default/web", subsets[::-1], "subsets")
        plane.settle()
        assert plane.objects("endpointslices") == before
