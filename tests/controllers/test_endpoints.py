"""Tests of Endpoints: all addresses of a Service in one object."""

from typing import Any

import pytest

from kactors.api.errors import ApiError, Conflict
from kactors.api.meta import annotations_of, labels_of
from kactors.api.objects import Object
from kactors.api.requests import ApiRequest
from kactors.controllers.endpoints import (
    ADDRESSES_MAX,
    EndpointsController,
    address_of,
    endpoints_of,
    truncate,
)
from kactors.controllers.service_endpoints import PodMemo
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make, pod


def service(**spec: Any) -> Object:
    """Return a Service with one port."""
    wanted = {"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80}], **spec}
    return make("v1", "Service", "web", spec=wanted, labels={"team": "a"})


def backend(number: int, *, ready: bool = True, **more: Any) -> Object:
    """Return a pod with an address."""
    address = {"podIP": f"10.0.{number // 250}.{number % 250}"}
    more.setdefault("uid", f"uid-{number:05}")
    return pod(f"web-{number:05}", ready=ready, node="n1", status=address, **more)


def ips(endpoints: Object, key: str = "addresses") -> list[str]:
    """Return addresses."""
    return [address["ip"] for subset in endpoints["subsets"] for address in subset.get(key, ())]


def test_ready_and_not() -> None:
    """Those that are ready are apart from those that are not; those that leave are left out."""
    pods = [backend(1), backend(2, ready=False), backend(3, deleted=True), pod("none")]
    found = endpoints_of(service(), pods)
    assert (ips(found), ips(found, "notReadyAddresses")) == (["10.0.0.1"], ["10.0.0.2"])
    (subset,) = found["subsets"]
    assert subset["ports"] == [{"name": "http", "protocol": "TCP", "port": 80}]
    anyway = endpoints_of(service(publishNotReadyAddresses=True), pods)
    assert ips(anyway) == ["10.0.0.1", "10.0.0.2", "10.0.0.3"]


def test_a_pod_without_the_named_port_is_left_out() -> None:
    ports = [{"name": "http", "port": 80, "targetPort": "web"}]
    assert endpoints_of(service(ports=ports), [backend(1)])["subsets"] == []
    headless = endpoints_of(service(ports=ports, clusterIP="None"), [backend(1)])
    assert headless["subsets"] == []
    assert labels_of(headless)["service.kubernetes.io/headless"] == ""
    assert labels_of(headless)["team"] == "a"


def test_ports_of_the_same_addresses_are_in_one_subset() -> None:
    """``RepackSubsets``: two versions of a program that share one port of two."""
    ports = [{"name": "http", "port": 80, "targetPort": 8080},
             {"name": "admin", "port": 90, "targetPort": "admin"}]  # fmt: skip
    numbers = {1: 9000, 2: 9001, 3: 9000}
    pods = [
        backend(index, ready=index != 3,
                spec={"containers": [{"ports": [{"name": "admin", "containerPort": port}]}]})
        for index, port in numbers.items()
    ]  # fmt: skip
    found = [
        ([port["port"] for port in subset["ports"]], ips({"subsets": [subset]}),
         ips({"subsets": [subset]}, "notReadyAddresses"))
        for subset in endpoints_of(service(ports=ports), pods)["subsets"]
    ]  # fmt: skip
    assert sorted(found) == [
        ([8080], ["10.0.0.1", "10.0.0.2"], ["10.0.0.3"]),
        ([9000], ["10.0.0.1"], ["10.0.0.3"]),
        ([9001], ["10.0.0.2"], []),
    ]
    same = endpoints_of(service(ports=ports), pods[::2])["subsets"]
    assert [[port["name"] for port in subset["ports"]] for subset in same] == [["admin", "http"]]


@pytest.mark.parametrize("phase", ["Failed", "Succeeded"])
def test_pods_that_have_ended_are_left_out(phase: str) -> None:
    """``TestSyncEndpointsItemsExcludeNotReadyPods...``: even if all are published."""
    ended = backend(1, ready=False, phase=phase)
    assert endpoints_of(service(publishNotReadyAddresses=True), [ended])["subsets"] == []


V4, V6 = "10.1.0.1", "fd00::1"


@pytest.mark.parametrize(
    ("addresses", "cluster_ip", "families", "expected"),
    [
        ([V4], "10.0.0.1", None, V4),
        ([V4, V6], "10.0.0.1", None, V4),
        ([V6, V4], "10.0.0.1", None, V4),
        ([V4], "None", None, V4),
        ([V4, V6], "None", ["IPv4"], V4),
        ([V4, V6], "None", None, V4),
        ([V6, V4], "None", None, V6),
        ([V4, V6], "3000::1", None, V6),
        ([V6], "None", None, V6),
        ([V4, V6], "None", ["IPv6"], V6),
        ([V4, V6], "None", ["IPv6", "IPv4"], V6),
        ([V4], "3000::1", None, None),
        ([V4], "None", ["IPv6"], None),
    ],
)
def test_an_endpoint_has_the_family_of_its_service(
    addresses: list[str], cluster_ip: str, families: list[str] | None, expected: str | None
) -> None:
    """``TestPodToEndpointAddressForService``; without such an address a pod is no endpoint."""
    listed = {"podIP": addresses[0], "podIPs": [{"ip": address} for address in addresses]}
    spec = {"clusterIP": cluster_ip, **({"ipFamilies": families} if families else {})}
    found = address_of(pod(status=listed, node="n1"), service(**spec))
    assert (found or {}).get("ip") == expected
    wanted = [] if expected is None else [expected]
    assert ips(endpoints_of(service(**spec), [pod(status=listed, ready=True)])) == wanted


def test_headless_without_ports() -> None:
    """Its subset has no key for ports: the server stores none, and it would be written forever."""
    found = endpoints_of(service(ports=[], clusterIP="None"), [backend(1)])
    (subset,) = found["subsets"]
    assert set(subset) == {"addresses"}


@pytest.mark.parametrize(
    ("ready", "unready", "kept_ready", "kept_unready"),
    [
        (0, 0, 0, 0),
        (ADDRESSES_MAX - 3, 4, ADDRESSES_MAX - 3, 3),
        (ADDRESSES_MAX, 10, ADDRESSES_MAX, 0),
        (ADDRESSES_MAX - 1, 0, ADDRESSES_MAX - 1, 0),
        (ADDRESSES_MAX, 0, ADDRESSES_MAX, 0),
        (ADDRESSES_MAX + 1, 0, ADDRESSES_MAX, 0),
    ],
)
def test_beyond_a_thousand_addresses_some_are_missing(
    ready: int, unready: int, kept_ready: int, kept_unready: int
) -> None:
    """``TestSyncServiceOverCapacity``: ready ones are kept first, and an annotation says so."""
    pods = [backend(number, ready=number >= unready) for number in range(ready + unready)]
    found = endpoints_of(service(), pods)
    assert (len(ips(found)), len(ips(found, "notReadyAddresses"))) == (kept_ready, kept_unready)
    over = {"endpoints.kubernetes.io/over-capacity": "truncated"}
    assert annotations_of(found) == (over if ready + unready > ADDRESSES_MAX else {})


@pytest.mark.parametrize(
    ("ready", "unready", "kept_ready", "kept_unready"),
    [
        ([50, 100, 100, 100, 100], [50, 100, 100, 100, 100], None, None),
        ([100] * 5, [100] * 5, None, None),
        ([90, 110, 50, 10, 20], [101, 200, 200, 201, 298],
         [90, 110, 50, 10, 20], [73, 144, 144, 145, 214]),
        ([205, 400, 402, 400, 693], [100, 200, 200, 200, 300], [98, 191, 192, 191, 328], [0] * 5),
    ],
)  # fmt: skip
def test_subsets_keep_their_share(
    ready: list[int],
    unready: list[int],
    kept_ready: list[int] | None,
    kept_unready: list[int] | None,
) -> None:
    """``TestTruncateEndpoints``."""
    subsets = [{"addresses": [{}] * one, "notReadyAddresses": [{}] * other}
               for one, other in zip(ready, unready, strict=True)]  # fmt: skip
    found = truncate(subsets)
    if found is None:
        assert kept_ready is None
    else:
        assert [len(subset.get("addresses", ())) for subset in found] == kept_ready
        assert [len(subset.get("notReadyAddresses", ())) for subset in found] == kept_unready


def written(plane: ControlPlane, verb: str) -> int:
    """Return how many Endpoints were written so."""
    (server,) = plane.servers.values()
    return len(
        [
            request
            for request in server.requests
            if (request.verb, request.resource) == (verb, "endpoints")
        ]
    )


def by_hand(name: str, **annotations: str) -> Object:
    """Return Endpoints that a user has written."""
    subsets = [{"addresses": [{"ip": "6.7.8.9"}], "ports": [{"port": 1000}]}]
    return make("v1", "Endpoints", name, subsets=subsets, annotations=annotations)


def test_endpoints_without_a_service_go_when_the_controller_begins() -> None:
    """``TestCheckLeftoverEndpoints``; but not those with which old clients elect a leader.

    Those that are written while it runs stay, and those of a Service without a selector always do.
    """
    with ControlPlane() as plane:
        plane.create("endpoints", by_hand("left-over"))
        leader = {"control-plane.alpha.kubernetes.io/leader": "{}"}
        plane.create("endpoints", by_hand("leader", **leader))
        plane.create("services", make("v1", "Service", "db", spec={"ports": [{"port": 80}]}))
        plane.create("endpoints", by_hand("db"))
        plane.run(EndpointsController)
        plane.settle()
        plane.create("endpoints", by_hand("early"))
        plane.settle()
        assert plane.names("endpoints") == ["db", "early", "leader"]
        plane.delete("services", "default/db")
        plane.settle()
        assert plane.names("endpoints") == ["early", "leader"]


def test_the_headless_label_goes_only_with_another_change() -> None:
    headless = "service.kubernetes.io/headless"
    with ControlPlane() as plane:
        plane.run(EndpointsController)
        plane.create("services", service(clusterIP="None"))
        plane.settle()
        plane.set("services", "default/web", "10.96.0.9", "spec", "clusterIP")
        plane.settle()
        assert headless in labels_of(plane.objects("endpoints")["default/web"])
        plane.create("pods", backend(1, labels={"app": "web"}))
        plane.settle()
        assert headless not in labels_of(plane.objects("endpoints")["default/web"])


def test_endpoints_are_written_when_their_service_or_a_pod_changes() -> None:
    """What a user changes in them stays until then; what a user deletes comes back at once."""
    with ControlPlane() as plane:
        plane.run(EndpointsController)
        plane.create("services", service())
        external = make(
            "v1", "Service", "elsewhere", spec={"type": "ExternalName", "selector": {"app": "web"}}
        )
        plane.create("services", external)
        labels = {"app": "web"}
        plane.create("pods", backend(1, labels=labels))
        plane.settle()
        assert ips(plane.objects("endpoints")["default/web"]) == ["10.0.0.1"]

        plane.set("endpoints", "default/web", [], "subsets")
        plane.settle(30.0)
        before = written(plane, "update")
        assert plane.objects("endpoints")["default/web"]["subsets"] == []
        plane.create("pods", backend(2, labels=labels))
        plane.settle()
        assert ips(plane.objects("endpoints")["default/web"]) == ["10.0.0.1", "10.0.0.2"]
        plane.set("pods", "default/web-00001", {"note": "x"}, "metadata", "annotations")
        plane.settle()
        assert written(plane, "update") == before + 1
        plane.delete("endpoints", "default/web")
        plane.settle()
        assert plane.names("endpoints") == ["web"]


def test_endpoints_that_cannot_be_written_are_reported() -> None:
    """An event says so, and they are written later."""
    with ControlPlane() as plane:
        plane.run(EndpointsController)
        plane.create("services", service())
        plane.settle()
        (server,) = plane.servers.values()
        refused = [Conflict("endpoints", "web")]

        def refuse(request: ApiRequest) -> ApiError | None:
            writes = (request.verb, request.resource) == ("update", "endpoints")
            return refused.pop() if writes and refused else None

        server.before = refuse
        plane.create("pods", backend(1, labels={"app": "web"}))
        plane.settle()
        assert ips(plane.objects("endpoints")["default/web"]) == ["10.0.0.1"]
        (event,) = plane.objects("events").values()
        assert event["reason"] == "FailedToUpdateEndpoint"
        assert event["message"].startswith("Failed to update endpoint default/web: ")


def test_a_result_for_a_pod_is_kept_until_the_pod_its_node_or_the_service_changes() -> None:
    computed: list[str] = []

    def compute(service: Object, pod: Object, node: Object | None) -> str:
        del service, node
        computed.append(pod["metadata"]["name"])
        return computed[-1].upper()

    def names(service: Object, *pods: tuple[Object, Object | None]) -> str:
        computed.clear()
        assert memo.results(service, pods, compute) == ["A", "B"][: len(pods)]
        return "".join(computed)

    memo = PodMemo[str]()
    service: Object = {}
    node: Object = {}
    first, second = ({"metadata": {"name": name}} for name in "ab")

    assert names(service, (first, node), (second, node)) == "ab"
    assert names(service, (first, node), (second, node)) == ""
    assert names(service, (first, node), (dict(second), node)) == "b"
    assert names(service, (first, None)) == "a"
    assert names(service, (first, None), (second, node)) == "b"
    assert names({}, (first, None), (second, node)) == "ab"
