"""Runs with every supported library, to be repeated.

``python -m tests.programs.supported FIRST END NAME...`` prints, for each of two runs of one seed in
this process, its digest, how many events there were, and the events from FIRST to END.
"""

import asyncio
import json
import random
import sys
import uuid
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import aiohttp
import httpx
from aiohttp import web

from kactors.actors import World
from kactors.evidence.digest import Digest
from kactors.interpreter.garbage import collect_rarely
from kactors.transport.link import LinkRule

Main = Callable[[], Coroutine[Any, Any, None]]
OPERATOR = Path(__file__).parent / "operators" / "copies.py"


async def serve() -> None:
    """Answer over HTTP and over WebSockets."""

    async def answer(request: web.Request) -> web.Response:
        await asyncio.sleep(random.random() / 10)
        return web.json_response({"id": str(uuid.uuid4()), "got": await request.text()})

    async def shout(request: web.Request) -> web.WebSocketResponse:
        socket = web.WebSocketResponse()
        await socket.prepare(request)
        async for message in socket:
            await socket.send_str(message.data.upper())
        return socket

    application = web.Application()
    application.add_routes([web.post("/", answer), web.get("/shout", shout)])
    runner = web.AppRunner(application)
    await runner.setup()
    await web.TCPSite(runner, port=80).start()
    await asyncio.Event().wait()


async def with_aiohttp() -> None:
    """Ask many things at once, with forms, whose boundaries are drawn; and shout."""
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=3.0)) as session:

        async def ask(number: int) -> None:
            form = aiohttp.FormData({"number": str(number)}, default_to_multipart=True)
            try:
                async with session.post("http://a/", data=form) as response:
                    await response.read()
            except TimeoutError, aiohttp.ClientError:
                await asyncio.sleep(random.random())

        for _ in range(10):
            await asyncio.wait([asyncio.create_task(ask(number)) for number in range(5)])
            await asyncio.sleep(0.5)
        async with session.ws_connect("http://a/shout") as socket:
            for number in range(5):
                await socket.send_str(f"number {number}")
                assert await socket.receive_str() == f"NUMBER {number}"


async def with_httpx() -> None:
    """Ask with connections that are kept."""
    async with httpx.AsyncClient(timeout=3.0) as client:
        for number in range(20):
            try:
                await client.post("http://a/", content=str(number))
            except httpx.TransportError:
                await asyncio.sleep(random.random())
            await asyncio.sleep(0.3)


async def with_kubernetes_asyncio() -> None:
    """Make some objects, and watch them."""
    import kubernetes_asyncio as kubernetes

    await kubernetes.config.load_kube_config()
    async with kubernetes.client.ApiClient() as api:
        core = kubernetes.client.CoreV1Api(api)
        for number in range(5):
            made = {"metadata": {"generateName": "made-", "labels": {"copy": ""}}}
            made["data"] = {"number": str(number)}  # type: ignore[assignment]
            await core.create_namespaced_config_map("default", made)
        seen = 0
        watch = kubernetes.watch.Watch()
        listed = core.list_namespaced_config_map
        async for _ in watch.stream(listed, "default", label_selector="copy", timeout_seconds=9):
            seen += 1
        assert seen >= 5


def on_two_hosts(main: Main) -> Callable[[Digest], None]:
    """Return a run of a client and a server whose link is cut for a while."""

    def run(digest: Digest) -> None:
        with World(seed=5, digest=digest) as world:
            world.add_host("a").run_program(serve)
            client = world.add_host("b").run_program(main)
            world.run_for(2.0)
            world.network.rules.set("cut", "a", "b", LinkRule(cut=True))
            world.run_for(4.0)
            world.network.rules.clear("cut")
            world.run_for(60.0)
            assert [ending.status for ending in client.exits] == [0]

    return run


def in_a_cluster(*programs: str | Main) -> Callable[[Digest], None]:
    """Return a run of programs beside a cluster; the first one's host crashes in between."""

    def run(digest: Digest) -> None:
        # Imported here, and before the run, because that takes longer than the other runs do.
        import kubernetes_asyncio  # noqa: F401 - only to load it

        from kactors.cluster.simulated import SimulatedCluster
        from kactors.cluster.topology import NodePool, Topology

        topology = Topology(masters=1, pools=(NodePool(count=1),))
        with SimulatedCluster(topology, seed=5, digest=digest) as cluster:
            world = cluster.world
            world.run_for(5.0)
            started = [cluster.run_program(program) for program in programs]
            world.run_for(0.3)  # in the midst of handlers that take half a second
            if len(programs) > 1:
                world.crash(started[0].host.name)
                world.run_for(1.0)
                started[0].host.machine.restart()
            world.run_for(20.0)
            assert [ending.status for ending in started[-1].exits] == [0]

    return run


async def with_a_planted_set() -> None:
    """Go through a set of texts: its order is another one in each process."""
    async with httpx.AsyncClient() as client:
        for name in {f"name {number}" for number in range(10)}:
            await client.post("http://a/", content=name)


RUNS = {
    "aiohttp": on_two_hosts(with_aiohttp),
    "httpx": on_two_hosts(with_httpx),
    "kubernetes_asyncio": in_a_cluster(with_kubernetes_asyncio),
    "kopf": in_a_cluster(f"kopf run -A {OPERATOR}", with_kubernetes_asyncio),
    "planted": on_two_hosts(with_a_planted_set),
}


def main(first: str, end: str, *names: str) -> None:
    """Print what two runs with each library have left."""
    collect_rarely()
    found: dict[str, list[Any]] = {name: [] for name in names}
    for name in [*names, *names]:
        digest = Digest(keep=(int(first), int(end)))
        RUNS[name](digest)
        kept = [(*event[:4], event.payload.hex()) for event in digest.kept]
        left = {"digest": digest.hexdigest(), "events": digest.events, "kept": kept}
        found[name].append(left)
    sys.stdout.write(json.dumps(found))


if __name__ == "__main__":
    main(*sys.argv[1:])
