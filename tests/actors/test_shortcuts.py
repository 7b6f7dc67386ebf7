"""Shortcuts change the work of the simulation, and nothing that actors can observe."""

import asyncio

import pytest

from kactors.actors import Actor, Address, World, serves, streams
from kactors.actors.errors import ActorStoppedError, DeadlineExceededError, StreamBrokenError
from kactors.actors.request import Request, StreamRequest
from kactors.actors.requester import HostRequester
from kactors.actors.stream_writer import StreamWriter
from kactors.faults import At, Crash, Cut, Drop, For, Loss, Messages
from kactors.runtime import current_effective_deadline, current_time, move_on_after, sleep
from kactors.wire import message

pytestmark = pytest.mark.ordinary_way("these tests choose for themselves")

SERVER = Address("server", "sleeper")


@message("test.shortcuts.slept")
class Slept:
    """The time that was left until the deadline."""

    left_s: float


@message("test.shortcuts.sleep")
class Sleep(Request[Slept]):
    """Answer after a while."""

    seconds: float


@message("test.shortcuts.number")
class Number:
    """One event."""

    value: int


@message("test.shortcuts.count")
class Count(StreamRequest[Number]):
    """Send numbers at an interval."""

    last: int
    seconds: float


class Sleeper(Actor):
    """Notes when its handlers end."""

    def __init__(self, ended):
        self.ended = ended

    @serves
    async def on_sleep(self, request: Sleep) -> Slept:
        left_s = current_effective_deadline() - current_time()
        try:
            await sleep(request.seconds)
        finally:
            self.ended.append(round(current_time(), 6))
        return Slept(round(left_s, 6))

    @streams
    async def on_count(self, request: Count, out: StreamWriter[Number]) -> None:
        for value in range(request.last):
            await out.send(Number(value))
            await sleep(request.seconds)


def play(story, *faults, short=True, **options):
    """Run a client's story; return its result, the times at which handlers ended, and the world."""
    with World(3, shortcuts=(Sleep, Count) if short else (), **options) as world:
        ended = []
        world.add_host("server").deploy(lambda: Sleeper(ended), SERVER.name)
        world.add_host("client")
        world.add_host("other")
        world.run_for(1)
        for fault in faults:
            world.inject(fault)
        result = world.call("client", lambda system: story(HostRequester(system), world))
        world.run_for(1)
        return result, ended, world


def sent_envelopes(world):
    return sum(host.system.transport.statistics()["sent"] for host in world.hosts.values())


async def ask_many(client, world):
    """Send requests that are answered, time out and are cancelled; return what came when."""
    log = []
    for seconds, timeout, patience in [
        (0, 5, 9),
        (0.3, 1, 9),
        (3, 1, 9),
        (3, 5, 1),
        (0.1, 9, 2),
    ] * 4:
        with move_on_after(patience):
            try:
                log.append(await client.request(SERVER, Sleep(seconds), timeout=timeout))
            except DeadlineExceededError:
                log.append("late")
        log.append(round(world.time, 6))
    return log


@pytest.mark.parametrize(
    "faults",
    [
        (),
        (Cut("server", "client", start=At(0.2), end=For(3)),),
        (Loss("client", "server", 0.5, start=At(1), end=For(6)),),
        (Drop(Messages("test.shortcuts.slept"), start=At(0.1), end=For(4)),),
    ],
    ids=["healthy", "answers cut", "requests lost", "answers dropped"],
)
def test_requests_and_their_handlers_end_at_the_same_times_as_without_shortcuts(faults):
    short, usual = play(ask_many, *faults), play(ask_many, *faults, short=False)
    assert short[:2] == usual[:2]
    assert sent_envelopes(short[2]) < sent_envelopes(usual[2])


@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # they are meant to miss
def test_a_fault_on_other_links_leaves_a_shortcut_open():
    when = {"start": At(0), "end": For(60)}
    faults = Cut("other", "server", **when), Drop(Messages(source="other/*"), **when)
    assert sent_envelopes(play(ask_many, *faults)[2]) == sent_envelopes(play(ask_many)[2])


def test_a_request_fails_when_its_actor_stops():
    async def story(client, world):
        kernel = world.simulation.kernel
        kernel.call_at(kernel.now_ns + 10**8, world.hosts["server"].undeploy, SERVER.name)
        with pytest.raises(ActorStoppedError):
            await client.request(SERVER, Sleep(8), timeout=9)

    play(story)


def test_asyncio_can_cancel_a_request_that_could_take_a_shortcut():
    class Impatient(Actor):
        uses_asyncio = True

        @serves
        async def on_sleep(self, request: Sleep) -> Slept:
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(self.request(SERVER, request, timeout=9), 1)
            return await asyncio.create_task(self.request(SERVER, Sleep(0), timeout=2))

    async def story(client, world):
        world.hosts["other"].deploy(Impatient, "impatient")
        return await client.request(Address("other", "impatient"), Sleep(5), timeout=20)

    slept, ended, _ = play(story)
    assert [slept.left_s, *ended] == pytest.approx([2, 2, 2], abs=0.01)


def read_all(request):
    async def story(client, _world):
        async with client.open_stream(SERVER, request) as stream:
            return [number.value async for number in stream]

    return story


def test_a_stream_loses_and_repeats_nothing_while_its_link_fails_and_heals():
    faults = [Loss("*", "*", 0.4, start=At(at), end=For(0.3)) for at in (0.1, 0.7, 1.3)]
    faults.append(Drop(Messages("test.shortcuts.number"), start=At(2), end=For(0.2)))
    assert play(read_all(Count(3000, 0.001)), *faults)[0] == list(range(3000))


def test_an_event_that_is_lost_on_its_way_is_repeated_no_later_than_without_shortcuts():
    async def last_arrival(client, world):
        began = world.time
        async with client.open_stream(SERVER, Count(2, 22)) as stream:
            return [world.time - began async for _ in stream][-1]

    def delay(*, short):
        due = play(last_arrival, short=short)[0]
        drop = Drop(Messages("test.shortcuts.number"), start=At(due - 1e-5), end=For(0.01))
        return play(last_arrival, drop, short=short)[0] - due

    assert 0.1 < delay(short=True) < delay(short=False) + 0.01


def test_an_idle_stream_stays_open_without_heartbeats_and_breaks_when_its_link_is_cut():
    numbers, _, world = play(read_all(Count(2, 200)))
    assert numbers == [0, 1]
    assert sent_envelopes(world) < 10
    with pytest.raises(StreamBrokenError):
        play(read_all(Count(2, 200)), Cut("server", "client", start=At(50), end=For(60)))


def test_a_trace_has_the_messages_of_shortcuts_and_does_not_change_the_digest():
    traced, plain = play(ask_many, trace=True)[2], play(ask_many)[2]
    usual = play(ask_many, trace=True, short=False)[2]

    def deliveries(world):
        return sum(record.what == "deliver" for record in world.recorder.records)

    assert traced.digest == plain.digest
    assert deliveries(traced) == deliveries(usual) > 20


def test_a_full_stream_continues_after_its_grants_were_lost():
    async def story(client, _):
        with move_on_after(60):
            async with client.open_stream(SERVER, Count(100, 0.0)) as numbers:
                await sleep(2)
                return [number.value async for number in numbers]

    values, _, _ = play(story, Cut("client", "server", start=At(1), end=For(2)))

    assert values == list(range(100))


@pytest.mark.filterwarnings("error::kactors.faults.UntestedWarning")
def test_a_host_that_only_uses_shortcuts_feels_a_fault():
    async def story(client, _):
        await client.request(SERVER, Sleep(0.0))

    _, _, world = play(story, Crash("server", start=At(0.5)))

    assert all(world.hosts[name].system.activity for name in ("client", "server"))
