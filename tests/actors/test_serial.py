"""Serial actors handle one message at a time, and a cycle of their requests is an error."""

import pytest

from kactors.actors import (
    DeadlineExceededError,
    MailboxPolicy,
    OverloadedError,
    Request,
    RequestCycleError,
    RequestError,
    World,
    serves,
)
from kactors.runtime import open_nursery, sleep
from kactors.wire import message
from tests.actors.cast import Answer, Ask, Note, Server, SlowAsk, ask, serve, small_world, tell
from tests.actors.test_life import Diary, Pause
from tests.loops import every_world


@message("test.serial.relay")
class Relay(Request[Answer]):
    """Ask the first of some actors, after a pause, to ask the others in the same way."""

    route: tuple[str, ...]
    seconds: float = 0.0


class Concurrent(Server):
    """Relays requests, several at a time."""

    @serves
    async def relay(self, request: Relay) -> Answer:
        await sleep(request.seconds)
        if not request.route:
            return Answer(0)
        return await self.request(request.route[0], Relay(request.route[1:]))


class Serial(Concurrent):
    """Relays requests, one at a time."""

    serial = True
    mailbox = MailboxPolicy(capacity=2)


def ask_together(world: World, *requests: tuple[str, Request, float]) -> list[object]:
    """Send requests with timeouts, 10 ms apart; return their answers or errors."""
    outcomes: list[object] = [None] * len(requests)

    async def send(system, index, target, request, timeout):
        try:
            outcomes[index] = await system.ref(target).request(request, timeout=timeout)
        except RequestError as error:
            outcomes[index] = error

    async def send_all(system):
        async with open_nursery() as nursery:
            for index, request in enumerate(requests):
                nursery.start_soon(send, system, index, *request)
                await sleep(0.01)

    world.call("a", send_all)
    return outcomes


@every_world
def test_requests_and_messages_are_handled_one_after_another_in_order():
    class SerialDiary(Diary):
        serial = True

    world = small_world()
    diary = serve(world, SerialDiary).last

    tell(world, Pause(1), Note(1))
    ask_together(world, *(("b/server", one, 9) for one in (SlowAsk(2, 1), Ask(3), SlowAsk(4, 0))))

    assert diary.entries == [
        *("pause begins", "pause ends", "note 1", "slow 2 begins", "slow 2 ends", "ask 3"),
        *("slow 4 begins", "slow 4 ends"),
    ]


@every_world
def test_waiting_requests_count_against_the_capacity_until_their_callers_give_up():
    world = small_world()
    server = serve(world, Serial).last
    timeouts = (9, 0.025, 9, 9, 9)

    outcomes = ask_together(
        world, *(("b/server", SlowAsk(n, 1), timeout) for n, timeout in enumerate(timeouts))
    )

    kinds = [Answer, DeadlineExceededError, Answer, OverloadedError, Answer]
    assert [type(outcome) for outcome in outcomes] == kinds
    assert server.asked == [0, 2, 4]


@every_world
@pytest.mark.parametrize(
    "cycle", ["b/one", "b/one b/two", "b/one a/three", "b/one a/plain b/two a/plain"]
)
def test_a_cycle_of_requests_is_an_error_that_names_it(cycle):
    world = small_world()
    for address in ("b/one", "b/two", "a/three"):
        serve(world, Serial, at=address)
    serve(world, Concurrent, at="a/plain")
    route = (*cycle.split(), "b/one")

    error = ask(world, Relay(route[1:]), to="b/one")

    assert isinstance(error, RequestCycleError)
    assert " -> ".join(route) in str(error)
    assert world.time < 0.1
    assert ask(world, Relay(route[1:-1]), to="b/one") == Answer(0)


@every_world
def test_two_chains_that_block_each_other_are_a_cycle():
    world = small_world()
    serve(world, Serial, at="a/one")
    serve(world, Serial, at="b/two")

    first, second = ask_together(
        world, ("a/one", Relay(("b/two",), 1), 9), ("b/two", Relay(("a/one",), 1), 9)
    )

    assert first == Answer(0)
    assert second.cycle == ("a/one", "b/two", "a/one")


@every_world
def test_a_request_of_on_start_can_be_part_of_a_cycle():
    class Starting(Serial):
        async def on_start(self):
            with pytest.raises(RequestCycleError) as raised:
                await self.request("a/plain", Relay(("b/server",)))
            self.cycle = raised.value.cycle

    world = small_world()
    serve(world, Concurrent, at="a/plain")
    server = serve(world, Starting).last
    world.run_for(0.1)

    assert server.cycle == ("b/server", "a/plain", "b/server")


@every_world
def test_a_task_that_a_handler_has_started_may_ask_its_own_actor():
    class Starter(Serial):
        async def slow_ask(self, request: SlowAsk) -> Answer:
            self.start_soon(self.request, self.address, Ask(2))
            return await self.request("a/server", request)

    world = small_world()
    serve(world, Serial, at="a/server")
    server = serve(world, Starter).last

    assert ask(world, SlowAsk(1, 1)) == Answer(1)
    assert server.asked == [2]
