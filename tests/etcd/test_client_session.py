"""The members that a client turns to after failures."""

import pytest

from kactors.etcd.client import EtcdClient
from kactors.etcd.client_errors import ClusterUnavailable
from kactors.faults import At, Cut, For, Isolate
from kactors.runtime import sleep
from tests.etcd.cluster import Cluster


@pytest.mark.parametrize("writes", [True, False])
def test_a_client_returns_to_a_majority_that_was_silent_before(writes: bool) -> None:
    """The only member that has always responded is now cut off from the others."""

    async def story(client: EtcdClient) -> None:
        await sleep(5)
        with pytest.raises(ClusterUnavailable):
            await client.put(b"k", b"lost")
        await sleep(30)
        for _ in range(3):
            await (client.put(b"k", b"v") if writes else client.get(b"k"))

    with Cluster(3) as cluster:
        cluster.wait_for_leader()
        cluster.inject(
            *[Isolate(name, start=At(0), end=For(20)) for name in ("m1", "m2")],
            *[Cut("m3", name, start=At(20), end=For(100)) for name in ("m1", "m2")],
        )
        cluster.run(story)
