"""Every test of the contract runs on simulated hosts, and on real sockets with both loops."""

from collections.abc import Awaitable, Callable
from typing import Any

import attrs
import pytest

from kactors.actors import World
from kactors.runtime import live
from kactors.transport.streams import ByteStream, StreamNetwork, network_of
from tests.loops import chosen, run_on_loop


@attrs.frozen
class Two:
    """Two hosts: what the one listens at, the other can connect to.

    Attributes:
        server: the network of the one.
        client: the network of the other.
        address: of the server, for the client.
    """

    server: StreamNetwork
    client: StreamNetwork
    address: str

    async def pair(self, **options: Any) -> tuple[ByteStream, ByteStream]:
        """Return both sides of a new connection, the client's first."""
        listener = await self.server.listen(0)
        ours = await self.client.connect(self.address, listener.port, **options)
        theirs = await listener.accept()
        await listener.aclose()
        return ours, theirs


Test = Callable[[Two], Awaitable[Any]]


def _simulated(test: Test, seed: int = 1) -> Any:
    with World(seed=seed) as world:
        hosts = [world.add_host(name).machine for name in ("server", "client")]
        two = Two(network_of(hosts[0]), network_of(hosts[1]), "server")
        return world.call("client", lambda _: test(two))


def _live(test: Test) -> Any:
    async def main() -> Any:
        async with live.LiveHostGroup(seed=1) as world:
            hosts = [world.add_host(name) for name in ("server", "client")]
            two = Two(network_of(hosts[0]), network_of(hosts[1]), "127.0.0.1")
            return await hosts[1].spawn(test, two).wait()

    return run_on_loop(chosen.kind, main)


@pytest.fixture
def run(world_kind: str) -> Callable[[Test], Any]:
    """Run ``test(two)`` in a task of the client's host; return its result."""
    return _simulated if world_kind == "sim" else _live
