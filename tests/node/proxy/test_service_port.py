"""Services, as a proxy sees them."""

import pytest

from kactors.api.objects import Object
from kactors.node.kube_proxy import ServiceTracker
from kactors.node.proxy.routing import AffinityTable, Verdict, route
from kactors.node.proxy.table import ServiceTable, service_ports
from kactors.runtime import stream
from tests.node.proxy.services import endpoint, endpoint_slice, service


def test_services_without_an_address_are_not_served() -> None:
    """Headless ones and names of others are DNS's business."""
    assert service_ports(service(clusterIP="None")) == ()
    assert service_ports(service(clusterIP="")) == ()
    assert service_ports(service(type="ExternalName")) == ()


def test_a_service_has_its_addresses_from_spec_and_from_its_load_balancer() -> None:
    """A load balancer in proxy mode passes on to node ports, so its address is not ours."""
    found = service(
        ports=[{"port": 80, "nodePort": 30080, "name": "http"}], externalIPs=["1.1.1.1"]
    )
    ingress = [{"ip": "2.2.2.2"}, {"ip": "3.3.3.3", "ipMode": "Proxy"}, {"hostname": "x"}]
    found["status"] = {"loadBalancer": {"ingress": ingress}}
    (port,) = service_ports(found)
    assert port.external_ips == ("1.1.1.1", "2.2.2.2")
    assert (port.cluster_ips, port.node_port, port.protocol) == (("10.96.0.10",), 30080, "TCP")


def test_affinity_lasts_three_hours_unless_said() -> None:
    assert service_ports(service())[0].affinity_seconds == 0
    assert service_ports(service(sessionAffinity="ClientIP"))[0].affinity_seconds == 10800
    config = {"clientIP": {"timeoutSeconds": 60}}
    said = service(sessionAffinity="ClientIP", sessionAffinityConfig=config)
    assert service_ports(said)[0].affinity_seconds == 60


def test_which_endpoints_a_policy_needs() -> None:
    """The node's own traffic to outside addresses needs all, whatever the policy."""
    (inside,) = service_ports(service(internalTrafficPolicy="Local"))
    assert (inside.uses_cluster_endpoints, inside.uses_local_endpoints) == (False, True)
    ports = [{"port": 80, "nodePort": 30080}]
    (both,) = service_ports(
        service(ports=ports, internalTrafficPolicy="Local", externalTrafficPolicy="Local")
    )
    assert (both.uses_cluster_endpoints, both.uses_local_endpoints) == (True, True)


FOUR, SIX = "10.0.0.1", "2001:db8:85a3::8a2e:370:7334"
OUT_FOUR, OUT_SIX = "8.8.8.8", "2001:db8:85a3::8a2e:370:7335"
RANGE_FOUR, RANGE_SIX = "0.0.0.0/1", "2001:db8::/32"
#: What a client may have written: the API takes any spelling of an address.
SPELT = SIX.replace("::", ":0:0:")
BALANCED = [{"ip": OUT_FOUR}, {"ip": OUT_SIX}]


@pytest.mark.parametrize(
    ("spec", "ingress", "expected"),
    [
        ({"clusterIP": FOUR}, [{"ip": "10.1.2.4"}], [(FOUR, [], ["10.1.2.4"], [])]),
        ({"clusterIP": FOUR}, [{"ip": "1.1.2.4", "ipMode": "VIP"}], [(FOUR, [], ["1.1.2.4"], [])]),
        ({"clusterIP": FOUR}, [{"ip": "10.1.2.4", "ipMode": "Proxy"}], [(FOUR, [], [], [])]),
        ({"clusterIP": SPELT}, BALANCED, [(SIX, [], [OUT_SIX], [])]),
        ({"clusterIP": FOUR}, BALANCED, [(FOUR, [], [OUT_FOUR], [])]),
        (
            {"clusterIP": FOUR, "externalIPs": [OUT_FOUR, OUT_SIX],
             "loadBalancerSourceRanges": [RANGE_FOUR, RANGE_SIX]},
            BALANCED,
            [(FOUR, [OUT_FOUR], [OUT_FOUR], [RANGE_FOUR])],
        ),
        (
            {"clusterIP": SIX, "externalIPs": [OUT_FOUR, OUT_SIX],
             "loadBalancerSourceRanges": [RANGE_FOUR, RANGE_SIX]},
            BALANCED,
            [(SIX, [OUT_SIX], [OUT_SIX], [RANGE_SIX])],
        ),
        (
            {"clusterIP": FOUR, "loadBalancerSourceRanges": [" 10.1.2.0/28"]},
            [],
            [(FOUR, [], [], ["10.1.2.0/28"])],
        ),
        (
            {"clusterIP": FOUR, "clusterIPs": [FOUR, SIX]},
            BALANCED,
            [(FOUR, [], [OUT_FOUR], []), (SIX, [], [OUT_SIX], [])],
        ),
    ],
)  # fmt: skip
def test_each_family_has_its_own_addresses(
    spec: Object, ingress: list[Object], expected: list[tuple[str, list[str], list[str], list[str]]]
) -> None:
    """Rows of upstream's ``TestServiceToServiceMap``: external, of load balancers, and ranges."""
    found = {**service(**spec), "status": {"loadBalancer": {"ingress": ingress}}}
    made = [
        (port.cluster_ips[0], port.external_ips, port.source_ranges)
        for port in service_ports(found)
    ]
    assert made == [
        (cluster, (*external, *balancers), tuple(ranges))
        for cluster, external, balancers, ranges in expected
    ]


@pytest.mark.parametrize(
    ("ranges", "source_ip", "ip", "verdict"),
    [
        ([], "192.0.2.1", OUT_FOUR, Verdict.ENDPOINT),
        (["192.0.2.0/24"], "192.0.2.1", OUT_FOUR, Verdict.ENDPOINT),
        (["192.0.2.0/24"], "192.0.3.1", OUT_FOUR, Verdict.DROP),
        (["192.0.2.0/24"], "192.0.3.1", "9.9.9.9", Verdict.ENDPOINT),
        (["192.0.2.0/24"], "192.0.3.1", FOUR, Verdict.ENDPOINT),
        (["fd00::/8"], "192.0.3.1", OUT_FOUR, Verdict.ENDPOINT),
    ],
)
def test_source_ranges_guard_the_addresses_of_load_balancers(
    ranges: list[str], source_ip: str, ip: str, verdict: Verdict
) -> None:
    found = service(clusterIP=FOUR, externalIPs=["9.9.9.9"], loadBalancerSourceRanges=ranges)
    tracker, table = ServiceTracker("n1"), ServiceTable()
    tracker.set_service({**found, "status": {"loadBalancer": {"ingress": BALANCED}}})
    tracker.set_slice(endpoint_slice("web-1", endpoint("10.1.0.1")))
    tracker.sync(table)
    made = route(table, AffinityTable(), stream(1, "ranges"), source_ip=source_ip, ip=ip, port=80)
    assert made.verdict is verdict
