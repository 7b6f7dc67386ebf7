"""Clients of etcd at the masters of a whole cluster, in virtual time."""

import pytest

from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.etcd.grpc.client import GrpcEtcdClient

pytestmark = pytest.mark.slow


def test_a_client_of_etcd_sees_what_the_apiservers_have_written() -> None:
    """Under etcd's own keys; each master says where it serves clients."""

    async def story(_system: object) -> tuple[int, list[str]]:
        async with GrpcEtcdClient.connected("m1") as client:
            found = await client.get(b"/registry/", range_end=b"/registry0", keys_only=True)
            members = await client.ask("Cluster", "MemberList")
            return found.count, [url for member in members.members for url in member.clientURLs]

    with SimulatedCluster(Topology.of(3, 0, etcd_clients=True), seed=1) as cluster:
        cluster.world.run_for(30.0)
        count, urls = cluster.world.call(ADMIN_HOST, story)
    assert count > 10
    assert sorted(urls) == ["http://m1:2379", "http://m2:2379", "http://m3:2379"]
