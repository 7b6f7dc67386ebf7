"""Loopback addresses for what a cluster on one machine has, of both families."""

import socket
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.cluster.addresses import master_ips, node_ips, pod_cidrs
from kactors.cluster.live.containers.services import (
    PODS_MAX,
    client_address,
    loopback_of,
    port_of,
)
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import LiveClusterError
from kactors.cluster.topology import Topology
from kactors.node.kube_proxy import ServiceTracker
from kactors.node.proxy.table import ServiceTable
from kactors.node.proxy.variables import service_variables
from kactors.node.runtime.addresses import AddressPool
from kactors.transport.streams import HostUnreachable
from tests.node.proxy.services import service

BOTH = Topology(ip_families="IPv4,IPv6")


def test_every_address_has_a_loopback_address_of_its_own() -> None:
    """Pods, Services and nodes do not meet; nodes have one for both of their addresses."""
    found = {loopback_of(ip) for ip in ("10.0.1.2", "10.96.0.10", "172.16.1.2", "172.17.1.2")}
    assert found == {"127.0.1.2", "127.96.0.10", "127.172.1.2", "127.173.1.2"}
    assert [loopback_of(f"fd00:10:96::{last}") for last in ("7", "fffe")] == [
        "127.112.0.7", "127.112.255.254",
    ]  # fmt: skip
    for addresses in (node_ips(BOTH, 200), master_ips(BOTH, 3)):
        assert len({loopback_of(ip) for ip in addresses}) == 1
    with pytest.raises(HostUnreachable):
        loopback_of("2001:db8::1")


@given(st.integers(1, 200), st.lists(st.integers(0, 300), max_size=40))
def test_a_pod_has_one_loopback_address_for_both_families(node: int, steps: list[int]) -> None:
    """Whatever came and went before, as both ranges are given out alike."""
    pools = [AddressPool(cidr, PODS_MAX) for cidr in pod_cidrs(BOTH, node)]
    there: list[list[str]] = []
    for step in steps:
        if step < len(there):
            for pool, ip in zip(pools, there.pop(step), strict=True):
                pool.release(ip)
        else:
            there.append([pool.allocate("pod") for pool in pools])
    places = [{loopback_of(ip) for ip in ips} for ips in there]
    assert all(len(hosts) == 1 for hosts in places)
    assert len(set().union(*places)) == len(there)


def test_variables_lead_to_the_main_address_of_a_service() -> None:
    """An IPv6 address has brackets where a port follows."""
    tracker, table = ServiceTracker("n1"), ServiceTable()
    six, four = "fd00:10:96::7", "10.96.0.7"
    for name, addresses in (("six", [six]), ("both", [four, six])):
        ports = [{"port": 8080}]
        tracker.set_service(
            service(name, clusterIP=addresses[0], clusterIPs=addresses, ports=ports)
        )
    tracker.sync(table)
    made = service_variables(table, "default", client_address, port_of)
    assert made["SIX_SERVICE_HOST"] == client_address(six) == "::ffff:127.112.0.7"
    assert made["SIX_PORT"] == "tcp://[::ffff:127.112.0.7]:8080"
    assert made["BOTH_SERVICE_HOST"] == made["BOTH_PORT_8080_TCP_ADDR"] == "127.96.0.7"


def test_a_machine_without_ipv6_says_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Before the cluster is made, if processes are to be reached by it."""
    create = socket.socket

    def without_ipv6(family: int = socket.AF_INET, *more: Any, **other: Any) -> socket.socket:
        if family == socket.AF_INET6:
            raise OSError(97, "Address family not supported by protocol")
        return create(family, *more, **other)

    monkeypatch.setattr(socket, "socket", without_ipv6)
    directory = DataDirectory(tmp_path / "data")
    with pytest.raises(LiveClusterError, match="this machine has no IPv6: it cannot listen at ::1"):
        directory.prepare(
            masters=1, nodes=1, knobs={}, ip_families=["IPv6"], images="images.yaml",
            now=datetime(2026, 1, 1, tzinfo=UTC),
        )  # fmt: skip
    assert [path.name for path in directory.root.iterdir()] == [".gitignore"]
