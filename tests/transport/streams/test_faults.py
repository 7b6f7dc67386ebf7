"""A simulated connection under faults behaves as TCP does."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from kactors.actors import System, World
from kactors.faults import (
    At,
    Bounce,
    Clog,
    Fault,
    FaultPlan,
    For,
    Loss,
    Partition,
    Pause,
    Reboot,
    Throttle,
)
from kactors.faults.injector import Injector
from kactors.faults.worlds import SimTarget
from kactors.runtime import current_time, open_nursery, sleep
from kactors.transport.latency import Constant
from kactors.transport.link import LinkRule, same_everywhere
from kactors.transport.streams import (
    ByteStream,
    ConnectionRefused,
    ConnectionReset,
    ConnectionTimedOut,
    connect,
    listen,
)
from kactors.transport.streams.sim.keepalive import Keepalive
from kactors.transport.streams.sim.network import SimStream
from kactors.transport.streams.sim.routes import Route

PORT = 7


class Bench:
    """Host ``b`` takes what comes in at a port; host ``a`` connects to it.

    Attributes:
        arrived: what has arrived at ``b``, as (time, bytes); an error as its class.
    """

    def __init__(self, world: World, *, takes: bool = True) -> None:
        self.world = world
        self.rules = world.network.rules
        self.arrived: list[tuple[float, Any]] = []
        self.takes = takes
        self.kept: list[ByteStream] = []
        for name in "ab":
            world.add_host(name)
        world.hosts["b"].machine.boot = self.serve
        world.hosts["b"].machine.restart()
        world.run_for(1.0)

    async def serve(self) -> None:
        """Take every connection, and what it brings."""
        listener = await listen(PORT)
        async with open_nursery() as nursery:
            while True:
                nursery.start_soon(self.take, await listener.accept())

    async def take(self, stream: ByteStream) -> None:
        """Note what arrives."""
        self.kept.append(stream)
        while self.takes:
            try:
                data = await stream.receive_some()
            except (ConnectionReset, ConnectionTimedOut) as error:
                data = type(error)  # type: ignore[assignment]
            self.arrived.append((round(current_time(), 3), data))
            if not isinstance(data, bytes) or not data:
                return

    def run(self, work: Callable[[ByteStream], Awaitable[Any]]) -> Any:
        """Connect from ``a`` and do something with the connection."""

        async def main(_: System) -> Any:
            return await work(await connect("b", PORT))

        return self.world.call("a", main)


@pytest.fixture
def bench() -> Any:
    """Return two hosts that are a millisecond apart."""
    with World(seed=1, latency_of=same_everywhere(Constant(0.001))) as world:
        yield Bench(world)


async def failure(waiting: Awaitable[Any]) -> tuple[type[BaseException], float]:
    """Return what ends a wait, and after how long."""
    begin = current_time()
    with pytest.raises((ConnectionRefused, ConnectionReset, ConnectionTimedOut)) as caught:
        await waiting
    return caught.type, round(current_time() - begin, 1)


def test_a_lost_segment_is_sent_again_after_a_fifth_of_a_second(bench: Bench) -> None:
    async def main(stream: ByteStream) -> None:
        bench.rules.set("cut", "a", "b", LinkRule(cut=True))
        await stream.send_all(b"one")
        await stream.send_all(b"two")
        await sleep(0.5)
        bench.rules.clear("cut")
        await sleep(1.0)

    bench.run(main)
    # Sent at 1.002 s, again 0.2 s later in vain, and again 0.4 s after that.
    assert bench.arrived == [(1.603, b"one"), (1.603, b"two")]


def test_a_connection_is_given_up_after_a_quarter_of_an_hour(bench: Bench) -> None:
    """As Linux does: when the 15th pause is over."""

    async def main(stream: ByteStream) -> Any:
        await stream.send_all(b"arrives")
        await sleep(1.0)
        bench.rules.set("cut", "a", "b", LinkRule(cut=True))
        await stream.send_all(b"does not")
        return await failure(stream.receive_some())

    assert bench.run(main) == (ConnectionTimedOut, 924.6)
    assert [data for _, data in bench.arrived] == [b"arrives"]


def test_a_sender_that_hears_nothing_back_gives_up_too(bench: Bench) -> None:
    """Its bytes arrive, once; that they did is what gets lost."""

    async def main(stream: ByteStream) -> Any:
        await sleep(1.0)
        bench.rules.set("cut", "b", "a", LinkRule(cut=True))
        await stream.send_all(b"arrives")
        return await failure(stream.receive_some())

    assert bench.run(main)[0] is ConnectionTimedOut
    assert [data for _, data in bench.arrived] == [b"arrives"]


def test_connecting_to_a_host_without_power_times_out(bench: Bench) -> None:
    """127 s, as in Linux; and it succeeds if the host comes back before."""

    async def main(_: System) -> Any:
        return await failure(connect("b", PORT))

    bench.world.crash("b")
    assert bench.world.call("a", main) == (ConnectionTimedOut, 127.0)

    async def connect_at_last(_: System) -> float:
        begin = current_time()
        await (await connect("b", PORT)).aclose()
        return round(current_time() - begin, 1)

    bench.world.simulation.kernel.call_at(
        int((bench.world.time + 5) * 1e9), lambda _: bench.world.hosts["b"].machine.restart(), None
    )
    assert bench.world.call("a", connect_at_last) == 7.0


def test_a_host_whose_process_has_died_refuses(bench: Bench) -> None:
    async def main(_: System) -> Any:
        return await failure(connect("b", PORT))

    bench.world.crash("b", power=False)
    assert bench.world.call("a", main) == (ConnectionRefused, 0.0)


def test_a_process_that_dies_ends_its_connections(bench: Bench) -> None:
    """The operating system closes them; those with unread bytes it resets."""

    async def main(stream: ByteStream) -> Any:
        bench.takes = False
        unread = await connect("b", PORT)
        await unread.send_all(b"unread")
        await sleep(0.1)
        bench.world.crash("b", power=False)
        return await stream.receive_some(), await failure(unread.receive_some())

    assert bench.run(main) == (b"", (ConnectionReset, 0.0))


def test_a_host_that_loses_power_says_nothing(bench: Bench) -> None:
    """A side that only receives waits for ever; one that sends gives up."""

    async def main(stream: ByteStream) -> Any:
        await sleep(1.0)
        bench.world.crash("b")
        await sleep(3600.0)
        await stream.send_all(b"anybody?")
        return await failure(stream.receive_some())

    assert bench.run(main)[0] is ConnectionTimedOut


def test_a_connection_from_before_a_restart_is_reset(bench: Bench) -> None:
    """The new life knows nothing of it; and it can listen at the same port."""

    async def main(stream: ByteStream) -> Any:
        await sleep(1.0)
        bench.world.crash("b")
        bench.world.hosts["b"].machine.restart()
        await sleep(1.0)
        await stream.send_all(b"still there?")
        failed = await failure(stream.receive_some())
        await (await connect("b", PORT)).send_all(b"new")
        await sleep(1.0)
        return failed

    assert bench.run(main) == (ConnectionReset, 0.0)
    assert [data for _, data in bench.arrived] == [b"new"]


@pytest.mark.parametrize("power", [False, True])
@pytest.mark.parametrize("rule", [LinkRule(), LinkRule(clog=True), LinkRule(cut=True)])
def test_a_sender_with_a_full_window_learns_of_a_restart(
    bench: Bench, rule: LinkRule, power: bool
) -> None:
    bench.takes = False

    async def restart() -> None:
        await sleep(1.0)
        bench.rules.set("test", "b", "a", rule)
        bench.world.crash("b", power=power)
        bench.world.hosts["b"].machine.restart()
        await sleep(10.0)
        bench.rules.clear_all()

    async def work(stream: ByteStream) -> float:
        async with open_nursery() as nursery:
            nursery.start_soon(restart)
            with pytest.raises(ConnectionReset):
                await stream.send_all(bytes(1_000_000))
        return current_time()

    assert bench.run(work) < 20.0


def test_a_reset_waits_for_a_paused_host(bench: Bench) -> None:
    async def work(stream: Any) -> None:
        await sleep(0.1)
        bench.world.hosts["b"].machine.pause()
        stream.endpoint.abort()
        await sleep(5.0)
        bench.world.hosts["b"].machine.resume()
        await sleep(0.1)

    bench.run(work)

    assert [error for _, error in bench.arrived] == [ConnectionReset]


def test_a_refusal_that_is_lost_is_repeated(bench: Bench) -> None:
    async def main(_: System) -> None:
        bench.rules.set("test", "b", "a", LinkRule(cut=True))
        async with open_nursery() as nursery:
            nursery.start_soon(heal)
            with pytest.raises(ConnectionRefused):
                await connect("b", PORT + 1)

    async def heal() -> None:
        await sleep(2.0)
        bench.rules.clear_all()

    bench.world.call("a", main)


@pytest.mark.parametrize(
    ("restarts", "error", "seconds"), [(False, ConnectionTimedOut, 8), (True, ConnectionReset, 5)]
)
def test_keepalive_finds_a_peer_that_is_gone(
    bench: Bench, restarts: bool, error: type[Exception], seconds: int
) -> None:
    async def work(stream: Any) -> float:
        Keepalive(stream.endpoint, idle=5, interval=1, count=3)
        await sleep(100.1)  # probes are answered
        bench.world.crash("b")
        if restarts:
            bench.world.hosts["b"].machine.restart()
        begun = current_time()
        with pytest.raises(error):
            await stream.receive_some()
        return current_time() - begun

    assert round(bench.run(work)) == seconds


def test_a_dead_host_does_not_say_goodbye(bench: Bench) -> None:
    """Data sent by cleanup code of its programs never leave the host."""
    bench.world.run_for(1.0)

    async def goodbye() -> None:
        stream = await connect("b", PORT)
        try:
            await sleep(100.0)
        finally:
            await stream.send_all(b"goodbye")

    bench.world.hosts["a"].machine.spawn(goodbye)
    bench.world.run_for(1.0)
    bench.world.crash("a")
    bench.world.run_for(10.0)
    assert len(bench.kept) == 1
    assert bench.arrived == []


def test_bytes_for_a_paused_host_arrive_when_it_goes_on(bench: Bench) -> None:
    """In order, and at once: not after the pause in which they would be sent again."""

    async def main(stream: ByteStream) -> None:
        await sleep(1.0)
        bench.world.hosts["b"].machine.pause()
        await stream.send_all(b"one")
        await stream.send_all(b"two")
        await sleep(10.0)
        assert bench.arrived == []
        bench.world.hosts["b"].machine.resume()
        await sleep(0.01)

    bench.run(main)
    assert bench.arrived == [(12.003, b"one"), (12.003, b"two")]


def test_bytes_on_a_clogged_link_arrive_when_it_is_free(bench: Bench) -> None:
    async def main(stream: ByteStream) -> None:
        bench.rules.set("clog", "a", "b", LinkRule(clog=True))
        await stream.send_all(b"one")
        await stream.send_all(b"two")
        await sleep(10.0)
        bench.rules.clear("clog")
        await sleep(0.01)

    bench.run(main)
    assert bench.arrived == [(11.003, b"one"), (11.003, b"two")]


def test_links_that_reorder_and_duplicate_do_neither_to_bytes(bench: Bench) -> None:
    """A segment that is overtaken delays those after it."""
    data = bytes(range(256))

    async def main(stream: ByteStream) -> None:
        bench.rules.set("mess", "a", "b", LinkRule(reorder=0.5, duplicate=0.5, spread=0.1))
        for byte in data:
            await stream.send_all(bytes([byte]))
        await sleep(1.0)

    bench.run(main)
    assert b"".join(part for _, part in bench.arrived) == data


def test_a_slow_link_holds_up_bytes(bench: Bench) -> None:
    """A megabyte at a megabyte a second takes a second, and the sender waits for its end."""

    async def main(stream: ByteStream) -> float:
        bench.rules.set("slow", "a", "b", LinkRule(throughput=1e6))
        begin = current_time()
        await stream.send_all(bytes(1_000_000))
        await stream.aclose()
        await sleep(1.0)
        return bench.arrived[-1][0] - begin

    assert bench.run(main) == pytest.approx(1.0, abs=0.01)


SOON, A_WHILE = At(0.5), For(3.0)


@pytest.mark.parametrize(
    ("fault", "comes_through"),
    [
        (Partition((("a",), ("b",)), start=SOON, end=A_WHILE), True),
        (Loss("a", "b", 0.9, start=SOON, end=A_WHILE), True),
        (Clog("a", "b", start=SOON, end=A_WHILE), True),
        (Throttle("a", "b", 10.0, start=SOON, end=A_WHILE), True),
        (Pause("b", start=SOON, end=A_WHILE), True),
        (Pause("a", start=SOON, end=A_WHILE), True),
        (Reboot("b", start=SOON, end=A_WHILE), False),
        (Bounce("b", start=SOON, end=A_WHILE), False),
    ],
    ids=lambda value: type(value).__name__,
)
def test_faults_of_plans_meet_streams(bench: Bench, fault: Fault, comes_through: bool) -> None:
    """Bytes wait while they last, and come through if the host has kept its memory."""

    async def main(stream: ByteStream) -> None:
        await sleep(1.0)
        await stream.send_all(b"during")
        await sleep(10.0)

    injector = Injector(SimTarget(bench.world), FaultPlan((fault,)))
    injector.start()
    begin = bench.world.time
    bench.run(main)
    assert [data for _, data in bench.arrived] == ([b"during"] if comes_through else [])
    assert all(at > begin + 2.0 for at, _ in bench.arrived)
    assert [counts.felt for counts in injector.counts().values()] == [1]


def test_ports_of_a_former_life_are_not_used_again(bench: Bench) -> None:
    async def main(_: System) -> str:
        return str((await connect("b", PORT)).endpoint.port)  # type: ignore[attr-defined]

    first = bench.world.call("a", main)
    bench.world.crash("a")
    bench.world.hosts["a"].machine.restart()
    bench.world.run_for(1.0)
    assert bench.world.call("a", main) != first


@pytest.mark.parametrize("name", ["b", "B.example", "10.1.2.3"])
def test_a_host_goes_by_its_other_names(bench: Bench, name: str) -> None:
    bench.world.network.tcp.names.add("b.EXAMPLE", "b")
    bench.world.network.tcp.names.add("10.1.2.3", "b")

    async def main(_: System) -> str:
        return (await connect(name, PORT)).peer

    assert bench.world.call("a", main) == "b:7"


def test_equal_seeds_give_equal_bytes_at_equal_times(bench: Bench) -> None:
    """Every segment is in the digest, and a byte that differs makes another one."""

    def digest(data: bytes) -> str:
        with World(seed=7) as world:
            other = Bench(world)

            async def main(stream: ByteStream) -> None:
                await stream.send_all(data)
                await sleep(1.0)

            other.run(main)
            return world.digest

    assert digest(b"x") == digest(b"x") != digest(b"y")


def test_a_loss_after_a_long_clog_begins_with_the_shortest_pause(bench):
    async def main(stream):
        for rule, seconds in ((LinkRule(clog=True), 60), (LinkRule(cut=True), 0.1)):
            bench.rules.set("test", "a", "b", rule)
            await stream.send_all(b"x")
            await sleep(seconds)
            bench.rules.clear_all()
            await sleep(1)
        await sleep(100)

    bench.run(main)
    assert [time for time, _ in bench.arrived] == [61.003, 62.203]


def test_the_first_arrival_after_a_long_cut_ends_the_long_pauses(bench):
    async def main(stream):
        bench.rules.set("test", "a", "b", LinkRule(cut=True))
        for _ in range(30):
            await stream.send_all(b"x")
        await sleep(50)
        bench.rules.set("test", "a", "b", LinkRule(loss=0.1))
        await sleep(200)

    bench.run(main)
    assert bench.arrived[-1][0] - bench.arrived[0][0] < 5


@pytest.mark.parametrize("rule", [LinkRule(cut=True), LinkRule(loss=0.9999)])
@pytest.mark.parametrize("was_listening", [False, True])
def test_a_client_that_has_heard_nothing_reaches_the_restarted_server(bench, rule, was_listening):
    async def restart():
        await sleep(0.5)
        bench.world.crash("b")
        bench.world.hosts["b"].machine.restart()
        bench.rules.clear_all()

    if not was_listening:
        bench.world.crash("b", power=False)
    bench.rules.set("test", "b", "a", rule)
    bench.world.hosts["a"].machine.spawn(restart)
    bench.run(lambda stream: stream.send_all(b"x"))
    bench.world.run_for(10)
    assert [data for _, data in bench.arrived] == [b"x"]


def test_a_process_that_dies_resets_the_connections_that_it_has_not_accepted(bench):
    async def main(_):
        stream = await connect("b", 8)
        await sleep(1)
        bench.world.crash("b", power=False)
        return await failure(stream.receive_some())

    bench.world.hosts["b"].machine.spawn(listen, 8)
    assert bench.world.call("a", main) == (ConnectionReset, 0.0)


def test_data_make_up_for_an_unanswered_keepalive_probe(bench):
    async def main(stream):
        await sleep(1)
        Keepalive(stream.endpoint, idle=5, interval=75, count=1)
        bench.rules.set("test", "a", "b", LinkRule(cut=True))
        await sleep(6)
        bench.rules.clear_all()
        await stream.send_all(b"x")
        await sleep(100)
        return stream.endpoint.error

    assert bench.run(main) is None


def test_tls_that_begins_after_plain_text_stays_out_of_the_digest():
    def digest(random):
        async def main(stream):
            await stream.send_all(b"STARTTLS\r\n")
            await stream.send_all(b"\x16\x03\x01" + random)
            await sleep(1)

        with World(seed=7) as world:
            Bench(world).run(main)
            return world.digest

    assert digest(b"x") == digest(b"y")


@pytest.mark.parametrize(("patience", "seconds"), [(None, 127), (5, 5), (255, 255)])
def test_a_connection_without_a_route_keeps_its_programs_timeout(bench, patience, seconds):
    async def main(_):
        stack = bench.world.network.tcp.stack("a")
        stack.route = lambda *_: Route(None)
        stream = SimStream(stack.dial("b", PORT))
        stream.endpoint.patience = patience
        return await failure(stream.opened())

    assert bench.world.call("a", main) == (ConnectionTimedOut, seconds)


@pytest.mark.parametrize("rule", [LinkRule(clog=True), LinkRule(cut=True)])
def test_a_late_acknowledgement_ends_the_backoff(bench, rule):
    async def main(stream):
        await sleep(1)
        bench.rules.set("test", "b", "a", rule)
        await stream.send_all(b"1")
        await sleep(30)
        bench.rules.clear_all()
        if rule.cut:
            await bench.kept[0].send_all(b"carries the acknowledgement")
        await stream.send_all(b"2")
        await sleep(0.01)

    bench.run(main)
    assert [data for _, data in bench.arrived] == [b"1", b"2"]


def test_a_slow_connection_catches_up_after_a_pause():
    async def main(stream):
        receiver = world.hosts["b"].machine
        for step in range(100):
            if step == 20:
                receiver.pause()
            await stream.send_all(bytes([step]))
            await sleep(0.1)
            receiver.resume()
        await sleep(1)

    with World(seed=1, latency_of=same_everywhere(Constant(1))) as world:
        bench = Bench(world)
        bench.run(main)
        assert b"".join(data for _, data in bench.arrived) == bytes(range(100))


def test_a_host_that_is_killed_in_a_pause_repeats_its_lost_data(bench):
    async def main(stream):
        await sleep(1)
        bench.rules.set("test", "b", "a", LinkRule(cut=True))
        await bench.kept[0].send_all(b"x")
        bench.rules.clear_all()
        bench.world.hosts["b"].machine.pause()
        await sleep(1)
        bench.world.crash("b", power=False)
        return await stream.receive_some(), await stream.receive_some()

    assert bench.run(main) == (b"x", b"")
