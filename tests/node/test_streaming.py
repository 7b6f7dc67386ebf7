"""Sessions of commands and ports, and the bytes that come for them."""

from typing import Any

from kactors.actors import System, World
from kactors.api.kubelet_requests import Input, Taken
from kactors.node.streaming import ContainerStreams
from kactors.runtime import current_time, move_on_after, open_nursery, sleep


def test_a_terminal_tells_each_new_size_once() -> None:
    async def story(_: System) -> None:
        nothing: Any = None
        streams = ContainerStreams(nothing, nothing, nothing)
        with streams._session("a", nothing, tty=True) as session:
            await streams.take(Input("a", b'{"Width":80}', resize=True))
            assert await session.next_size() == b'{"Width":80}'
            with move_on_after(1.0) as waiting:
                await session.next_size()
            assert waiting.cancelled_caught

    with World(seed=1) as world:
        world.add_host("a")
        world.call("a", story)


def test_bytes_may_come_before_their_session() -> None:
    """Each is served by a task of its own; what comes after the end is refused at once."""

    async def story(_: System) -> None:
        nothing: Any = None
        streams = ContainerStreams(nothing, nothing, nothing)
        answers: list[Taken] = []

        async def send() -> None:
            answers.append(await streams.take(Input("a", b"early")))

        async with open_nursery() as nursery:
            nursery.start_soon(send)
            await sleep(0.1)
            with streams._session("a", nothing) as session:
                assert await session.read() == b"early"
        began = current_time()
        await send()
        assert answers == [Taken(open=True), Taken(open=False)]
        assert current_time() == began
        assert not (await streams.take(Input("nobody's", b""))).open

    with World(seed=1) as world:
        world.add_host("a")
        world.call("a", story)
