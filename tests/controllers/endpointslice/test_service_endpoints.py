"""Tests of ports and labels, with rows of upstream's ``endpointslice/utils_test.go``."""

from typing import Any

import pytest

from kactors.api.meta import labels_of
from kactors.api.objects import Object, replaced
from kactors.controllers.endpointslice.slices import plan
from kactors.controllers.service_endpoints import container_port, endpoint_ports
from tests.controllers.objects import make


def container(*ports: tuple[str, int], protocol: str = "TCP", **more: Any) -> Object:
    """Return a container with named ports."""
    named = [{"name": name, "containerPort": port, "protocol": protocol} for name, port in ports]
    return {"ports": named, **more}


SIDECAR = container(("a", 80), restartPolicy="Always")


@pytest.mark.parametrize(
    ("containers", "init", "target", "expected"),
    [
        ([{}], [], 93, 93),
        ([container(("", 11), ("p", 22))], [], 93, 93),
        ([{}], [], "p", None),
        ([container(("p", 22), ("q", 33))], [], "q", 33),
        ([{}, container(("p", 22), ("q", 33))], [], "q", 33),
        ([container(("p", 22), ("q", 22))], [], "q", 22),
        ([container(("a", 11), protocol="UDP")], [], "a", None),
        ([], [SIDECAR], "a", 80),
        ([], [container(("a", 80))], "a", None),
        ([container(("a", 81)), container(("a", 82))], [SIDECAR], "a", 81),
    ],
)
def test_a_port_is_found_by_number_or_name(
    containers: list[Object], init: list[Object], target: int | str, expected: int | None
) -> None:
    """``TestFindPort``: containers go before sidecars; other init containers serve nothing."""
    found = {"spec": {"containers": containers, "initContainers": init}}
    port = {"port": 80, "protocol": "TCP", "targetPort": target}
    assert container_port(found, port) == expected


def test_ports_keep_their_application_protocol() -> None:
    """``TestGetEndpointPorts``."""
    ports = [
        {"name": "http", "port": 80, "targetPort": 80, "protocol": "TCP"},
        {"name": "https", "port": 443, "targetPort": "https", "appProtocol": "https"},
    ]
    service = make("v1", "Service", "web", spec={"ports": ports})
    backend = {"spec": {"containers": [container(("https", 8443))]}}
    assert endpoint_ports(service, backend) == (
        ("http", "TCP", 80, ""), ("https", "TCP", 8443, "https"),
    )  # fmt: skip


NAME, MANAGER = "kubernetes.io/service-name", "endpointslice.kubernetes.io/managed-by"
HEADLESS = "service.kubernetes.io/headless"


@pytest.mark.parametrize("before", [{}, {HEADLESS: ""}, {"old": "x"}])
@pytest.mark.parametrize(
    ("labels", "address", "more"),
    [
        ({}, "10.0.0.1", {}),
        ({"foo": "bar"}, "10.0.0.1", {"foo": "bar"}),
        ({}, "None", {HEADLESS: ""}),
        ({"foo": "bar"}, "None", {"foo": "bar", HEADLESS: ""}),
        ({HEADLESS: ""}, "10.0.0.1", {}),
        ({NAME: "bad", MANAGER: "actor", HEADLESS: "invalid"}, "10.0.0.1", {}),
        ({NAME: "bad", MANAGER: "actor", "foo": "bar"}, "10.0.0.1", {"foo": "bar"}),
    ],
)
def test_a_service_cannot_take_the_labels_of_slices(
    before: dict[str, str], labels: dict[str, str], address: str, more: dict[str, str]
) -> None:
    """``TestSetEndpointSliceLabels``, ``TestNewEndpointSlice``: for new slices and for old ones."""
    own = {NAME: "web", MANAGER: "endpointslice-controller.k8s.io"}
    spec = {"clusterIP": address, "ipFamilies": ["IPv4"]}
    service = make("v1", "Service", "web", spec=spec, labels=labels)
    (created,) = plan(service, {}, []).create
    assert labels_of(created) == {**more, **own}
    old = replaced(created, {**own, **before}, "metadata", "labels")
    changes = plan(service, {}, [replaced(old, "web-1", "metadata", "name")])
    assert (changes.create, changes.delete) == ((), ())
    if before | {HEADLESS: ""} == more | {HEADLESS: ""}:  # that label alone causes no update
        assert changes.update == ()
    else:
        assert [labels_of(endpoint_slice) for endpoint_slice in changes.update] == [{**more, **own}]
