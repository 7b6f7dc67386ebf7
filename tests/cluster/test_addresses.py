"""Addresses of nodes and pods: valid, distinct, and apart from the Services'."""

from ipaddress import ip_address, ip_network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.cluster import NodePool, SimulatedCluster
from kactors.cluster.addresses import (
    DNS_IP,
    dns_ip,
    master_ip,
    master_ips,
    node_ip,
    node_ips,
    pod_cidr,
    pod_cidrs,
    pods_cidr,
    service_cidr,
)
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.topology import ETCD_MEMBERS_MAX, NODES_MAX, Topology

NUMBERS = st.integers(1, NODES_MAX)
SERVICES = ip_network("10.96.0.0/12")
SIX = Topology(ip_families="IPv6")


@given(NUMBERS)
def test_addresses_are_where_they_are_said_to_be(number: int) -> None:
    """Nodes are in one private range, pods in another, and Services in neither."""
    pods = ip_network(pod_cidr(number))

    assert ip_address(node_ip(number)) in ip_network("172.16.0.0/12")
    assert pods.subnet_of(ip_network("10.0.0.0/8"))  # type: ignore[arg-type]
    assert not pods.overlaps(SERVICES)


@given(NUMBERS, NUMBERS)
def test_addresses_are_distinct(one: int, other: int) -> None:
    """Different nodes have different addresses and different ranges."""
    assert (node_ip(one) == node_ip(other)) == (one == other)
    assert (pod_cidr(one) == pod_cidr(other)) == (one == other)


def test_masters_are_apart_from_nodes() -> None:
    """As many as there may be have addresses of their own, in no range that nodes have."""
    masters = {master_ip(number) for number in range(1, ETCD_MEMBERS_MAX + 1)}

    assert len(masters) == ETCD_MEMBERS_MAX
    assert all(ip_address(master) in ip_network("172.31.0.0/16") for master in masters)
    assert ip_address(node_ip(NODES_MAX)) in ip_network("172.16.0.0/16")


@given(NUMBERS, NUMBERS)
def test_ipv6_addresses_are_apart_as_well(one: int, other: int) -> None:
    """Nodes, masters, pods and Services are in networks of their own."""
    pods = [ip_network(pod_cidrs(SIX, number)[0]) for number in (one, other)]
    assert pods[0].subnet_of(ip_network(pods_cidr(SIX)))  # type: ignore[arg-type]  # both are IPv6
    assert pods[0].overlaps(pods[1]) == (one == other)
    assert (node_ips(SIX, one) == node_ips(SIX, other)) == (one == other)
    services = ip_network(service_cidr(SIX))
    assert not services.overlaps(pods[0])
    assert ip_address(node_ips(SIX, one)[0]) not in ip_network("fd00:172:31::/64")
    assert ip_address(master_ips(SIX, 1)[0]) in ip_network("fd00:172:31::/64")


def test_dns_has_the_tenth_address_of_services() -> None:
    """Of the main family, and of a range that was chosen; if there is a tenth."""
    assert [dns_ip(topology) for topology in (Topology(), SIX)] == [DNS_IP, "fd00:10:96::a"]
    assert dns_ip(Topology(knobs={"apiserver.service_cidr": "10.50.0.0/24"})) == "10.50.0.10"
    with pytest.raises(InvalidTopology, match="has no tenth address for DNS"):
        dns_ip(Topology(knobs={"apiserver.service_cidr": "10.50.0.0/29"}))


def test_nodes_and_masters_of_a_cluster_go_by_their_addresses() -> None:
    with SimulatedCluster(Topology(masters=1, pools=(NodePool(count=2),))) as cluster:
        names = cluster.world.network.tcp.names
        assert [names.host(address) for address in ("172.31.0.1", "172.16.0.2")] == ["m1", "n2"]
        assert names.address("n1") == "172.16.0.1"
