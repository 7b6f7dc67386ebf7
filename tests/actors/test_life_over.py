"""Real connections: no request waits for the answer of a host that is gone."""

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import DeadlineExceededError, LifeOverError, StreamBrokenError, System
from kactors.actors.live_world import LiveWorld
from kactors.runtime import sleep
from kactors.transport.hooks import Verdict
from kactors.transport.unix import UnixTransport
from tests.actors.cast import Answer, Ask, Count, Lives, SlowAsk
from tests.actors.test_sender import until
from tests.loops import both_loops, run_chosen

pytestmark = pytest.mark.live

HOURS = 3600.0


def in_unix_world(
    directory: Path, body: Callable[[LiveWorld, Lives], Awaitable[Any]], *, faults: bool = False
) -> Any:
    """Run ``body(world, servers)`` with hosts ``a``, and ``b`` which has a server."""
    book = {"a": f"unix:{directory}/a", "b": f"unix:{directory}/b"}

    async def main() -> Any:
        async with LiveWorld(seed=1, faults=faults) as world:
            for host, place in book.items():
                world.add_host(
                    host,
                    lambda life, host=host, place=place: UnixTransport(  # type: ignore[misc]
                        host=host, incarnation=life, listen=place, peers=book
                    ),
                )
            servers = Lives()
            world.hosts["b"].deploy(servers, "server")
            return await body(world, servers)

    return run_chosen(main)


async def outcome(world: LiveWorld, ask: Callable[[System], Awaitable[Any]]) -> Any:
    """Return what host ``a`` gets when it asks, be it an error."""
    try:
        return await ask(world.hosts["a"].system)
    except (LifeOverError, StreamBrokenError, DeadlineExceededError) as error:
        return error


async def slow(system: System) -> Any:
    """Ask for what takes hours."""
    return await system.ref("b/server").request(SlowAsk(1, HOURS), timeout=HOURS)


async def quick(system: System) -> Any:
    """Ask for what takes no time."""
    return await system.ref("b/server").request(Ask(2), timeout=HOURS)


@both_loops
def test_a_request_and_a_stream_under_way_fail_at_once(tmp_path: Path) -> None:
    """Hours before their deadlines, with errors that say what is known; later requests wait."""
    found: dict[str, Any] = {}

    readers: list[Any] = []

    async def stream(system: System) -> Any:
        async with system.ref("b/server").open_stream(Count(10, HOURS)) as stream_reader:
            readers.append(stream_reader)
            return await stream_reader.receive()

    async def body(world: LiveWorld, servers: Lives) -> None:
        async def note(name: str, ask: Callable[[System], Awaitable[Any]]) -> None:
            found[name] = await outcome(world, ask)

        host = world.hosts["b"]
        for name, ask in (("request", slow), ("stream", stream)):
            world.hosts["a"].machine.spawn(note, name, ask)
        await until(lambda: servers.actors and servers.last.asked == [1])
        await until(lambda: readers and not readers[0].unconfirmed)
        host.machine.crash()
        await until(lambda: len(found) == 2)
        world.hosts["a"].machine.spawn(note, "later", quick)
        await sleep(0.05)
        host.machine.restart()
        await until(lambda: len(found) == 3)

    in_unix_world(tmp_path, body)

    assert isinstance(found["request"], LifeOverError)
    assert "whether the request was carried out is unknown" in str(found["request"])
    assert isinstance(found["stream"], StreamBrokenError)
    assert str(found["stream"]).endswith("the server's host is gone")
    assert found["later"] == Answer(2)


@both_loops
def test_a_request_that_a_fault_delays_has_not_left(tmp_path: Path) -> None:
    found: list[Any] = []

    async def body(world: LiveWorld, servers: Lives) -> None:
        async def note(ask: Callable[[System], Awaitable[Any]]) -> None:
            found.append(await outcome(world, ask))

        world.hosts["a"].machine.spawn(note, slow)
        await until(lambda: servers.actors and servers.last.asked == [1])
        world.hooks.on_send.append(lambda _: Verdict.HOLD)
        world.hosts["a"].machine.spawn(note, quick)
        await until(lambda: len(world.hooks.held) == 1)
        world.hooks.on_send.clear()
        world.hosts["b"].machine.crash()
        await until(lambda: found)
        world.hosts["b"].machine.restart()
        world.hooks.release(world.hooks.held[0])
        await until(lambda: len(found) == 2)

    in_unix_world(tmp_path, body, faults=True)

    assert isinstance(found[0], LifeOverError)
    assert found[1] == Answer(2)


@both_loops
def test_a_paused_host_serves_a_request_only_when_it_resumes(tmp_path: Path) -> None:
    async def body(world: LiveWorld, servers: Lives) -> None:
        a, b = world.hosts.values()
        await quick(a.system)
        b.machine.pause()
        asking = a.spawn(quick)
        await until(lambda: b.system.transport.statistics()["received"] == 2)
        assert servers.last.asked == [2]

        b.machine.resume()
        assert await asking.wait() == Answer(2)

    in_unix_world(tmp_path, body)


@both_loops
def test_a_paused_host_gets_an_answer_before_the_end_of_its_sender(tmp_path: Path) -> None:
    async def body(world: LiveWorld, _: Lives) -> None:
        a, b = world.hosts.values()
        await quick(a.system)
        counts = a.system.transport.statistics
        refusals = counts().get("failed: unreachable", 0)
        world.hooks.on_delivered.append(lambda _: a.machine.pause())
        asking = a.spawn(quick)
        await until(lambda: counts()["received"] == 2)
        b.machine.crash()
        await until(lambda: counts().get("failed: unreachable", 0) > refusals)

        a.machine.resume()
        assert await asking.wait() == Answer(2)

    in_unix_world(tmp_path, body, faults=True)
