"""Disks that a member must not go on with: what it says, and that it does not serve."""

import pytest

from kactors.etcd.client import EtcdClient
from kactors.transport.envelope import Envelope, Kind
from kactors.transport.hooks import Verdict
from tests.etcd.cluster import Cluster


async def fill(client: EtcdClient) -> None:
    """Write a little."""
    for number in range(50):
        await client.put(b"key-%d" % number, b"value")


def ended(cluster: Cluster, name: str) -> str:
    """Return why a member has ended."""
    return " ".join([why for host, why in cluster.world.given_up if host == name])


def test_a_member_refuses_a_copy_of_another_members_disk() -> None:
    with Cluster(3, seed=1) as cluster:
        leader = cluster.wait_for_leader()
        cluster.run(fill)
        source, target = [name for name in cluster.names if name != leader]
        for name in (source, target):
            cluster.world.crash(name, power=False)
        disks = {name: cluster.world.hosts[name].machine.disk for name in (source, target)}

        async def copy(_: EtcdClient) -> None:
            for directory in ("wal", "snapshots"):
                for name in await disks[target].list(directory):
                    await disks[target].delete(f"{directory}/{name}")
                for name in await disks[source].list(directory):
                    data = disks[source].content(f"{directory}/{name}")
                    async with await disks[target].open(f"{directory}/{name}", create=True) as file:
                        await file.append(data)

        cluster.run(copy)
        for name in (source, target):
            cluster.world.hosts[name].machine.restart()
        cluster.world.run_for(5)

        why = ended(cluster, target)
        assert f"at actor://{source}/etcd, and member '{target}' is at actor://{target}/etcd" in why
        assert "remove this member from the cluster" in why
        assert ended(cluster, source) == ""
        cluster.run(fill)


@pytest.mark.slow
@pytest.mark.parametrize("place", [2000, 600])
def test_a_member_with_a_damaged_log_says_how_it_is_replaced(place: int) -> None:
    """Nothing may be put in the place of its disk that remembers less than it did."""
    with Cluster(3, seed=2) as cluster:
        leader = cluster.wait_for_leader()
        cluster.run(fill)
        name = next(name for name in cluster.names if name != leader)
        machine = cluster.world.hosts[name].machine
        cluster.world.crash(name)
        machine.disk.rot("wal/0000000000000001-0000000000000001.wal", place, bit=3)
        machine.restart()
        cluster.world.run_for(5)

        why = ended(cluster, name)
        assert "is corrupt at offset" in why
        assert "remove this member from the cluster, empty its disk, and add it as a new one" in why
        assert "a copy of another member's directory" in why


def test_a_member_that_never_started_begins_although_another_has_lost_its_disk() -> None:
    """Without it the one that is left has no majority, and all three would wait for ever."""
    with Cluster(3, seed=3) as cluster:

        def keep_m3_waiting(envelope: Envelope) -> Verdict:
            is_answer = envelope.kind is Kind.REPLY and envelope.target.host == "m3"
            return Verdict.DROP if is_answer else Verdict.PASS

        hooks = cluster.world.network.on_send
        hooks.append(keep_m3_waiting)
        cluster.wait_for_leader()
        cluster.world.run_for(5)
        cluster.world.crash("m3")
        leader = cluster.wait_for_leader()
        wiped = next(name for name in ("m1", "m2") if name != leader)
        cluster.world.crash(wiped)
        cluster.world.hosts[wiped].machine.disk.wipe()
        hooks.clear()
        for name in (wiped, "m3"):
            cluster.world.hosts[name].machine.restart()
            cluster.world.run_for(3)

        cluster.run(fill, timeout=60.0)

        statuses = {name: cluster.member(name).raft_status for name in cluster.names}
        assert statuses[wiped].recovering
        assert not statuses["m3"].recovering
