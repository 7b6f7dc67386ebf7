"""Endpoints, as slices say them."""

from kactors.node.proxy.endpoint import Endpoint, endpoints_of, service_key_of
from tests.node.proxy.services import endpoint, endpoint_slice


def test_slices_are_read_together_and_in_the_order_of_addresses() -> None:
    """As numbers: .9 comes before .10; what is in two slices is there once."""
    one = endpoint_slice("a", endpoint("10.1.0.10"), endpoint("10.1.0.9"))
    two = endpoint_slice("b", endpoint("10.1.0.9", node="n2"))
    found = endpoints_of([one, two], "")
    assert [(endpoint.ip, endpoint.node) for endpoint in found] == [
        ("10.1.0.9", "n2"),
        ("10.1.0.10", "n1"),
    ]


def test_a_terminating_endpoint_displaces_none_at_its_address() -> None:
    """Networks give an address to a new pod before the old one has left the API."""
    old = endpoint("10.1.0.9", node="n1", conditions={"ready": False, "terminating": True})
    new = endpoint("10.1.0.9", node="n2")
    for first, second in ((old, new), (new, old)):
        slices = [endpoint_slice("a", first), endpoint_slice("b", second)]
        assert [endpoint.node for endpoint in endpoints_of(slices, "")] == ["n2"]
        assert [
            endpoint.node for endpoint in endpoints_of([endpoint_slice("a", first, second)], "")
        ] == ["n2"]


def test_what_is_not_said_is_taken_for_ready() -> None:
    bare = {"addresses": ["10.1.0.1"], "hints": {"forZones": [{"name": "a"}]}}
    (found,) = endpoints_of([endpoint_slice("a", bare)], "")
    assert found == Endpoint("10.1.0.1", 8080, zone_hints=("a",))
    unready = {"addresses": ["10.1.0.1"], "conditions": {"ready": False}}
    (found,) = endpoints_of([endpoint_slice("a", unready)], "")
    assert (found.ready, found.serving) == (False, True)


def test_only_the_port_of_that_name_counts() -> None:
    """A slice may have several, and none at all."""
    ports = [{"name": "http", "port": 8080}, {"name": "dns", "port": 53}]
    one = endpoint_slice("a", endpoint("10.1.0.1"), ports=ports)
    assert [endpoint.port for endpoint in endpoints_of([one], "dns")] == [53]
    assert endpoints_of([one], "") == ()
    assert endpoints_of([endpoint_slice("a", endpoint("10.1.0.1"), ports=None)], "") == ()


def test_a_slice_names_its_service_by_a_label() -> None:
    assert service_key_of(endpoint_slice("a")) == "default/web"
    assert service_key_of({"metadata": {"name": "a", "namespace": "default"}}) == ""
