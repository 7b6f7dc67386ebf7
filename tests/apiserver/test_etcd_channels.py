"""After etcd was down, each resource reconnects with a backoff of its own."""

import pytest

from kactors.actors import Address
from kactors.apiserver.etcd_channels import EtcdChannels
from kactors.etcd.client_errors import ClusterUnavailable
from kactors.faults import At, Cut, For, StopActor
from kactors.runtime import Random, current_time, move_on_after, open_nursery, sleep
from kactors.runtime.sim import run
from tests.apiserver.cluster import Cluster

MEMBER = Address("m1", "etcd")
KEYS = [b"/registry/example.com/kind-%d/a" % number for number in range(30)]


def delays(keys, down_s, *, members=1, timeout=200):
    """Return for how long after a member's outage each key waits; None if it times out."""
    channels, found = EtcdChannels(members, Random(1)), dict.fromkeys(keys)

    async def wait(key):
        began = current_time()
        try:
            await channels.wait_for(key, timeout)
        except ClusterUnavailable:
            return
        found[key] = round(current_time() - began, 1)

    async def main():
        channels.note(MEMBER, True)
        await sleep(down_s)
        channels.note(MEMBER, False)
        async with open_nursery() as nursery:
            for key in keys if channels.may_back_off else ():
                nursery.start_soon(wait, key)

    run(main)
    return [*found.values()] if channels.may_back_off else []


@pytest.mark.parametrize(("down_s", "low", "high"), [(0.5, 0.5, 0.5), (25, 12, 21), (900, 90, 144)])
def test_the_last_resource_reconnects_later_after_a_longer_outage(down_s, low, high):
    assert low <= max(delays(KEYS, down_s)) <= high


def test_objects_share_the_channel_of_their_resource():
    keys = [b"/registry/pods/one/a", b"/registry/pods/", b"/registry/secrets/one/a", b"/registry/"]
    pod, pods, secret, everything = delays(keys, 60)
    assert pod == pods != secret
    assert everything == 0
    assert len({*delays([b"/registry/services/specs/", b"/registry/services/endpoints/"], 60)}) == 2


def test_nothing_backs_off_while_another_member_accepts():
    assert delays(KEYS, 25, members=3) == []


def test_a_request_does_not_wait_beyond_its_timeout():
    assert delays(KEYS[:1], 0.5, timeout=0.2) == [None]


@pytest.mark.usefixtures("without_default_roles")
@pytest.mark.parametrize("grpc_backoff", [True, False])
def test_an_api_server_reads_late_after_etcd_was_stopped(grpc_backoff):
    async def read(api):
        began = current_time()
        await api.get("Namespace", "", "default")
        return current_time() - began

    with Cluster(grpc_backoff=grpc_backoff) as cluster:
        cluster.run(read)
        cluster.world.inject(StopActor("m1/etcd", start=At(0), end=For(11)))
        cluster.world.run_for(13.5)
        assert (cluster.run(read) > 0.1) == grpc_backoff


@pytest.mark.usefixtures("without_default_roles")
@pytest.mark.parametrize(
    ("fault", "is_kept"),
    [
        (StopActor("m1/etcd", start=At(1), end=For(25)), True),
        (Cut("m1", "a1", start=At(1), end=For(30)), False),
    ],
)
def test_watches_outlast_an_etcd_that_is_down_but_not_a_silent_one(fault, is_kept):
    async def watch(api):
        with move_on_after(40) as scope:
            async with api.watch("ConfigMap") as events:
                async for _ in events:
                    pass
        return scope.cancelled_caught

    with Cluster(grpc_backoff=True) as cluster:
        cluster.run(lambda _: sleep(1))
        cluster.world.inject(fault)
        assert cluster.run(watch) == is_kept
