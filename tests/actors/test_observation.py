"""An observer sees requests at both ends, and passes headers from one to the other."""

from contextlib import contextmanager

import pytest

from kactors.actors import observation
from kactors.runtime import open_nursery, sleep
from tests.actors.cast import (
    Answer,
    Ask,
    Count,
    DeclaredError,
    Fail,
    Note,
    Server,
    SlowAsk,
    ask,
    serve,
    small_world,
    tell,
)
from tests.loops import every_world

pytestmark = every_world


@pytest.fixture
def seen():
    return []


@pytest.fixture
def observer(seen):
    @contextmanager
    def observe(exchange):
        if exchange.side == "client":
            exchange.headers["for"] = repr(exchange.message)
        error = None
        try:
            yield
        except Exception as raised:
            error = type(raised)
            raise
        finally:
            seen.append((exchange.side, exchange.tag, exchange.headers.get("for"), error))

    return observe


def test_each_handler_gets_the_headers_of_its_own_request(observer, seen):
    class Late(Server):
        async def on_start(self):
            await sleep(1)

    requests = [SlowAsk(1, 0.2), SlowAsk(2, 0.1), Ask(3)]

    async def ask_all(system):
        async with open_nursery() as nursery:
            for request in requests:
                nursery.start_soon(system.ref("b/server").request, request)

    with small_world(observer=observer) as world:
        serve(world, Late)
        world.call("a", ask_all)

    assert [(side, headers) for side, _, headers, _ in seen] == [
        (side, repr(request)) for request in reversed(requests) for side in ("server", "client")
    ]


def test_an_error_passes_through_both_sides(observer, seen):
    with small_world(observer=observer) as world:
        serve(world)
        assert isinstance(ask(world, Fail("declared")), DeclaredError)

    assert [error for *_, error in seen] == [DeclaredError, DeclaredError]


def test_messages_and_streams_are_observed_where_they_are_handled(observer, seen):
    async def read(system):
        async with system.ref("b/server").open_stream(Count(1)) as stream:
            return [event async for event in stream]

    with small_world(observer=observer) as world:
        serve(world)
        tell(world, Note(1))
        assert world.call("a", read) == [Note(1)]

    assert seen == [("server", "test.note", None, None), ("server", "test.count", None, None)]


def test_headers_without_a_request_are_forgotten(observer, monkeypatch):
    monkeypatch.setattr(observation, "_WAITING_MAX", 2)
    with small_world(observer=observer) as world:
        serve(world)
        for _ in range(5):
            ask(world, Ask(1), to="b/nobody")

        assert ask(world, Ask(2)) == Answer(2)
        assert len(world.hosts["b"].system.observation._arrived) == 1
