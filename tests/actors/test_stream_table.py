"""The clockwork of streams: what it costs, and what it notices."""

from collections import Counter

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.actors import StreamBrokenError, StreamTiming, StreamWriter, System
from kactors.actors.stream_table import numbers_in, payload_of
from kactors.runtime import sleep, sleep_forever
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.transport.hooks import Verdict
from kactors.transport.link import LinkRule
from tests.actors.cast import LATENCY, Count, serve, small_world
from tests.actors.test_stream_writer import Feed, Follow, forgotten, read
from tests.loops import every_world


@pytest.mark.slow
def test_an_idle_stream_costs_heartbeats_only() -> None:
    """A message each way about every ten seconds, for a thousand between the same two actors."""
    world = small_world("a", "b", "c")
    serve(world, Feed)
    count, seconds = 1000, 300

    async def reader(system: System) -> None:
        async with system.ref("b/server").open_stream(Follow("stay")) as stream_reader:
            for _ in range(3):
                await stream_reader.receive()
            await sleep_forever()

    for _ in range(count):
        world.hosts["a"].machine.spawn(reader, world.hosts["a"].system)
    world.run_for(5)
    before = world.hosts["b"].system.activity
    kinds: Counter[Kind] = Counter()
    world.network.on_delivered.append(lambda envelope: kinds.update([Kind(envelope.kind)]))
    world.run_for(seconds)
    messages = world.hosts["b"].system.activity - before

    assert world.hosts["b"].system.streams.count == count
    assert set(kinds) == {Kind.STREAM_HEARTBEAT, Kind.STREAM_CREDIT}
    assert messages == pytest.approx(2 * seconds / 10, rel=0.1)


@pytest.mark.slow
@every_world
def test_an_idle_stream_survives_a_lossy_network() -> None:
    """An end that misses a heartbeat asks more often: only true silence breaks a stream."""
    world = small_world()
    serve(world, Feed)
    world.network.rules.set("lossy", "*", "*", LinkRule(loss=0.4))
    found: list[int] = []

    async def reader(system: System) -> None:
        async with system.ref("b/server").open_stream(Follow("stay")) as stream_reader:
            async for event in stream_reader:
                found.append(event.number)  # noqa: PERF401 - it never ends

    world.hosts["a"].machine.spawn(reader, world.hosts["a"].system)
    world.run_for(3600.0)

    assert found == [1, 2, 3]
    assert world.hosts["a"].system.streams.count == 1
    assert world.hosts["b"].system.streams.count == 1


@every_world
def test_a_common_heartbeat_finds_the_stream_that_was_left() -> None:
    """The server forgets it though its leaving was lost; the others go on."""
    world = small_world()
    serve(world, Feed)
    lost: list[Envelope] = []

    def lose_one(envelope: Envelope) -> Verdict:
        if envelope.kind == Kind.STREAM_LEAVE and not lost:
            lost.append(envelope)
            return Verdict.DROP
        return Verdict.PASS

    world.network.on_send.append(lose_one)

    async def reader(system: System, seconds: float) -> None:
        async with system.ref("b/server").open_stream(Follow("stay")) as stream_reader:
            for _ in range(3):
                await stream_reader.receive()
            await sleep(seconds)

    for seconds in (1000.0, 5.0, 1000.0):
        world.hosts["a"].machine.spawn(reader, world.hosts["a"].system, seconds)
    streams = world.hosts["b"].system.streams
    world.run_for(6.0)
    assert (streams.count, len(lost)) == (3, 1)
    world.run_for(15.0)
    assert streams.count == 2
    world.run_for(500.0)
    assert streams.count == 2


@given(st.binary(max_size=20) | st.lists(st.integers(-1, 2**64 - 1) | st.text()).map(msgpack.packb))
def test_a_common_heartbeat_may_hold_anything(payload: bytes) -> None:
    envelope = Envelope(Kind.STREAM_HEARTBEAT, Address("b", "x"), 1, Address("a", "y"), 1, 0, 0, -1,
                        payload)  # fmt: skip
    found = numbers_in(envelope)
    assert all(type(number) is int and number >= 0 for pair in found for number in pair)
    assert numbers_in(envelope._replace(payload=payload_of(found))) == found


def test_no_stream_costs_nothing() -> None:
    world = small_world()
    serve(world)
    read(world, Count(3))

    world.simulation.run_until_quiescent()

    assert forgotten(world)


@every_world
def test_a_sparse_stream_costs_one_grant_an_event() -> None:
    """It is made by the reader a little later, before the sender has to ask."""
    world = small_world()
    serve(world)
    before = world.hosts["b"].system.activity

    read(world, Count(20, seconds=4.3))

    messages = world.hosts["b"].system.activity - before
    assert messages <= 20 * 2 + 8  # opening, end, and some heartbeats


@pytest.mark.slow
@every_world
@pytest.mark.parametrize("heartbeat", [0.1, 0.3, 1.7, 10.0])
@pytest.mark.ordinary_way("it counts heartbeats")
def test_rounds_come_when_they_are_due(heartbeat: float) -> None:
    """The rounding of seconds does not matter: time goes on between two rounds."""
    timing = StreamTiming(heartbeat=heartbeat, silence=3 * heartbeat, retry=heartbeat / 20)
    world = small_world(timing=timing)
    serve(world, Feed)

    async def reader(system: System) -> None:
        async with system.ref("b/server").open_stream(Follow("stay")) as stream_reader:
            async for _ in stream_reader:
                pass

    world.hosts["a"].machine.spawn(reader, world.hosts["a"].system)
    world.run_for(5.0)
    before = world.hosts["b"].system.activity
    world.run_for(100 * heartbeat)

    assert world.hosts["b"].system.activity - before == pytest.approx(200, rel=0.1)


@every_world
@pytest.mark.parametrize("number", [1, 2, 5])
def test_a_lost_event_is_asked_for_at_once(number: int) -> None:
    """A later event triggers the request; no timer is needed."""
    world = small_world()
    serve(world)
    lost: list[Envelope] = []

    def lose_one(envelope: Envelope) -> Verdict:
        if envelope.kind == Kind.STREAM_EVENT and envelope.number == number and not lost:
            lost.append(envelope)
            return Verdict.DROP
        return Verdict.PASS

    world.network.on_send.append(lose_one)

    assert read(world, Count(20)) == (list(range(1, 21)), None)
    assert len(lost) == 1
    assert world.time < 10 * LATENCY


@every_world
def test_a_lost_end_is_noticed_by_the_clock() -> None:
    world = small_world()
    serve(world)
    lost: list[Envelope] = []

    def lose_one(envelope: Envelope) -> Verdict:
        if envelope.kind == Kind.STREAM_END and not lost:
            lost.append(envelope)
            return Verdict.DROP
        return Verdict.PASS

    world.network.on_send.append(lose_one)

    assert read(world, Count(20)) == (list(range(1, 21)), None)
    assert len(lost) == 1
    assert world.time < 1.1
    assert forgotten(world)


@every_world
def test_the_ends_of_a_host_can_be_listed() -> None:
    world = small_world()
    serve(world, Feed, at="a/server")
    serve(world, Feed)

    async def reader(system: System, to: str) -> None:
        async with system.ref(to).open_stream(Follow("stay")) as stream_reader:
            await stream_reader.receive()
            await sleep_forever()

    for host, to in (("a", "b/server"), ("b", "a/server")):
        world.hosts[host].machine.spawn(reader, world.hosts[host].system, to)
    world.run_for(1.0)

    serving, read_here = world.hosts["a"].system.streams.ends
    assert isinstance(serving, StreamWriter)
    assert repr(serving) == "<stream 1 to b/system, 3 events sent>"
    assert repr(read_here) == "<stream 1 from b/server, 3 events received>"


@every_world
def test_a_reader_of_a_stream_that_is_no_more_is_told() -> None:
    """Its reader gets an error: the server forgot it in a silence that only the server noticed."""
    world = small_world()
    serve(world, Feed)
    broken: list[tuple[float, str]] = []

    async def reader(system: System) -> None:
        try:
            async with system.ref("b/server").open_stream(Follow("stay")) as stream_reader:
                async for _ in stream_reader:
                    pass
        except StreamBrokenError as error:
            broken.append((world.time, error.problem))

    world.hosts["a"].machine.spawn(reader, world.hosts["a"].system)
    world.run_for(1.0)
    world.network.rules.set("half", "a", "b", LinkRule(cut=True))
    world.run_until(lambda: world.hosts["b"].system.streams.count == 0, timeout=100)
    world.network.rules.clear("half")
    healed = world.time
    world.run_for(50.0)

    ((when, problem),) = broken
    assert problem == "the server knows nothing of it any more"
    assert when - healed < 16.0


@every_world
def test_a_ping_costs_one_message_each_way_and_leaves_at_once() -> None:
    """Also the second one, and its answer is reported once."""
    world = small_world()
    serve(world, Feed)
    kinds: list[Kind] = []
    delays: list[float] = []

    async def reader(system: System) -> None:
        async with system.ref("b/server").open_stream(Follow("stay")) as stream_reader:
            for _ in range(3):
                await stream_reader.receive()
            await sleep(2.0)
            world.network.on_delivered.append(lambda envelope: kinds.append(Kind(envelope.kind)))
            for _ in range(2):
                asked_at = world.time
                stream_reader.ask_for_word(lambda at=asked_at: delays.append(world.time - at))
                assert await stream_reader.receive_within(2.0) is None

    world.call("a", reader)

    assert kinds[:4] == [Kind.STREAM_RESEND, Kind.STREAM_HEARTBEAT] * 2
    assert delays == pytest.approx([2 * LATENCY] * 2)
