"""Faults that begin while a message is on its way, and requests that follow one another.

A shortcut is chosen when a message leaves, and its handler's task serves many requests in turn. So
these are the moments at which it could differ from the ordinary way.
"""

from math import inf
from typing import Any

from kactors.actors import DeadlineExceededError, PendingReply, System, World, serves, serves_later
from kactors.runtime import cancel_scope, current_effective_deadline, open_nursery, sleep
from kactors.transport.hooks import Verdict
from kactors.transport.link import LinkRule
from tests.actors.cast import (
    LATENCY,
    Answer,
    Count,
    Server,
    SlowAsk,
    ask,
    later,
    serve,
    small_world,
)


def test_a_deadline_does_not_stay_for_the_next_request() -> None:
    class Bounded(Server):
        @serves
        async def slow_ask(self, request: SlowAsk) -> Answer:
            return Answer(int(current_effective_deadline() < inf))

    with small_world() as world:
        serve(world, Bounded)
        assert [ask(world, SlowAsk(0, 0), timeout=t).number for t in (5, inf, 5)] == [1, 0, 1]


def test_a_cancellation_does_not_stay_for_a_request_that_arrives_as_its_handler_ends() -> None:
    class Stubborn(Server):
        @serves
        async def slow_ask(self, request: SlowAsk) -> Answer:
            with cancel_scope(shield=True):
                await sleep(request.seconds)
            if request.number:
                await sleep(0)
            return Answer(request.number)

    for seed in range(8):  # which decides the order of events at the same time
        with small_world(seed=seed) as world:
            serve(world, Stubborn)
            assert isinstance(ask(world, SlowAsk(0, 2), timeout=1), DeadlineExceededError)
            world.run_for(1)
            assert ask(world, SlowAsk(1, 0)) == Answer(1)


def test_an_answer_is_lost_if_its_link_was_cut_while_the_handler_ran() -> None:
    with small_world() as world:
        serve(world)
        later(world, 0.5, lambda: world.network.rules.set("cut", ["b"], ["a"], LinkRule(cut=True)))
        assert isinstance(ask(world, SlowAsk(1, 1), timeout=2), DeadlineExceededError)


def test_a_paused_host_begins_no_request() -> None:
    begun = []

    class Noting(Server):
        @serves_later
        def slow_ask(self, request: SlowAsk, reply: PendingReply[Answer]) -> None:  # type: ignore[override]
            begun.append(world.time)
            reply.answer(Answer(request.number))

    with small_world() as world:
        serve(world, Noting)
        later(world, LATENCY / 2, world.hosts["b"].machine.pause)
        later(world, 1, world.hosts["b"].machine.resume)
        assert ask(world, SlowAsk(1, 0)) == Answer(1)
    assert begun[0] >= 1


def test_requests_keep_their_order_on_a_link_whose_latency_varies() -> None:
    sent = []

    async def one(system: System, number: int) -> None:
        await sleep(number * 1e-7)
        sent.append(number)
        await system.ref("b/server").request(SlowAsk(number, 0))

    async def many(system: System) -> None:
        async with open_nursery() as nursery:
            for number in range(20):
                nursery.start_soon(one, system, number)

    with World(1) as world:
        world.add_host("a")
        world.add_host("b")
        lives = serve(world)
        world.call("a", many)
        assert lives.last.asked == sent


async def first_event(system: System) -> Any:
    """Return the first event, which leaves after five seconds and one latency."""
    async with system.ref("b/server").open_stream(Count(2, 5)) as notes:
        return await notes.receive()


def test_an_event_that_is_lost_on_its_way_is_repeated_soon() -> None:
    def drop_one(_: object) -> Verdict:
        world.network.on_deliver.clear()
        return Verdict.DROP

    with small_world() as world:
        serve(world)
        later(world, 5 + 1.5 * LATENCY, lambda: world.network.on_deliver.append(drop_one))
        assert world.call("a", first_event).number == 1
        assert 5.1 < world.time < 7


def test_an_event_for_an_earlier_life_of_its_host_ends_the_stream() -> None:
    with small_world() as world:
        lives = serve(world)
        world.hosts["a"].spawn(first_event)
        later(world, 5 + 1.5 * LATENCY, world.hosts["a"].machine.restart)
        world.run_for(7)
        assert lives.last.stopped_streams == 1
