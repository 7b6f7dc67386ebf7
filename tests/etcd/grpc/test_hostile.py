"""Whatever is sent to a front, it goes on, and so does its member."""

from itertools import islice

import pytest

from kactors.etcd.grpc.client import GrpcEtcdClient
from kactors.runtime import move_on_after
from kactors.runtime.random import stream as chance_of
from kactors.transport.streams import StreamError, connect
from tests.etcd.grpc.hostile import connections
from tests.etcd.grpc.store import Store
from tests.seeds import usually


async def send(data: bytes) -> None:
    """Send bytes to the front, and read what it answers until it hangs up or says no more."""
    wire = await connect("m1", 2379)
    try:
        await wire.send_all(data)
        with move_on_after(0.2):
            while await wire.receive_some():
                pass
    except StreamError:
        pass
    finally:
        await wire.aclose()


@pytest.mark.parametrize("seed", range(usually(1, nightly=2)))
def test_hostile_clients_end_neither_front_nor_member_nor_others(seed: int) -> None:
    """An honest client's connection and watch go on through all of it."""

    async def story(client: GrpcEtcdClient) -> None:
        async with client.watch(b"honest") as watch:
            await anext(watch)
            for number, data in enumerate(islice(connections(chance_of(seed, "hostile")), 60)):
                await send(data)
                if not number % 10:
                    value = b"%d" % number
                    await client.put(b"honest", value)
                    assert (await anext(watch)).events[0].kv.value == value

    with Store(seed=seed) as store:
        store.ask(story)
        system = store.world.hosts["m1"].system
        assert system.failures == 0
        assert all(cell.lives == 1 for cell in system.cells.values())
