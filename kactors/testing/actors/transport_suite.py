"""The conformance tests for transports, which pytest collects from a subclass."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial, wraps
from typing import Any, ClassVar, Final

import attrs

from kactors.actors import (
    Actor,
    Request,
    RequestError,
    StreamRequest,
    StreamWriter,
    System,
    serves,
    streams,
)
from kactors.runtime import (
    Host,
    Nursery,
    current_host,
    current_time,
    live,
    move_on_after,
    open_nursery,
    sleep,
)
from kactors.runtime.live.world import run_on_first_host
from kactors.transport.envelope import Address, Envelope, Kind, Transport
from kactors.wire import message

_POLL_SECONDS: Final = 0.002
_PROBE_SECONDS: Final = 0.05
_PROBE: Final = "probe"
_LARGEST: Final = 2**63 - 1


@attrs.define
class _Station:
    """A started transport, and what it has delivered and reported."""

    name: str
    transport: Transport
    received: list[Envelope] = attrs.field(factory=list)
    probed_by: set[str] = attrs.field(factory=set)
    lives_over: list[str] = attrs.field(factory=list)

    def deliver(self, envelope: Envelope) -> None:
        """Keep an envelope that has arrived."""
        if envelope.target.name == _PROBE:
            self.probed_by.add(envelope.source.host)
        else:
            self.received.append(envelope)

    def send(self, target: str, number: int = 0, payload: bytes = b"", to: str = "inbox") -> None:
        """Send a one-way message with a number."""
        source = Address(self.name, "outbox")
        self.transport.send(
            Envelope(Kind.SEND, source, 1, Address(target, to), 0, 0, number, -1, payload)
        )

    @property
    def numbers(self) -> list[int]:
        """The numbers of the messages that have arrived."""
        return [envelope.number for envelope in self.received]


class _Network:
    """The transports of one test."""

    def __init__(self, suite: "TransportSuite", nursery: Nursery) -> None:
        self._suite = suite
        self._nursery = nursery
        self.stations: list[_Station] = []

    async def start(self, name: str, incarnation: int = 1) -> _Station:
        """Create and start the transport of a host."""
        station = _Station(name, self._suite.make_transport(name, incarnation))
        station.transport.watch_lives(lambda host, *_: station.lives_over.append(host))
        await station.transport.start(station.deliver, self._nursery)
        self.stations.append(station)
        return station

    async def connected(self, *names: str) -> list[_Station]:
        """Start transports, and wait until each one reaches the others."""
        stations = [await self.start(name) for name in names]
        for source in stations:
            for target in stations:
                if source is not target:
                    await self.reach(source, target)
        return stations

    async def reach(self, source: _Station, target: _Station) -> None:
        """Send probes until one arrives: a transport may lose messages while it connects."""
        target.probed_by.discard(source.name)
        with move_on_after(self._suite.patience_seconds):
            while source.name not in target.probed_by:
                source.send(target.name, to=_PROBE)
                with move_on_after(_PROBE_SECONDS):
                    while source.name not in target.probed_by:
                        await sleep(_POLL_SECONDS)
            return
        raise AssertionError(
            f"no message from {source.name} reaches {target.name}; the sender counts "
            f"{source.transport.statistics()}, the receiver {target.transport.statistics()}"
        )

    async def expect(self, station: _Station, numbers: list[int]) -> None:
        """Wait until the messages with these numbers have arrived, and no others."""
        with move_on_after(self._suite.patience_seconds):
            while len(station.received) < len(numbers):
                await sleep(_POLL_SECONDS)
        arrived = station.numbers
        assert len(set(arrived)) == len(arrived), f"{station.name} got a message twice"
        assert not set(arrived) - set(numbers), f"{station.name} got messages not meant for it"
        lost = len(numbers) - len(arrived)
        assert not lost, f"{lost} of {len(numbers)} messages to {station.name} have not arrived"


def _conformance[SuiteT: "TransportSuite"](
    test: Callable[[SuiteT, _Network], Awaitable[None]],
) -> Callable[[SuiteT], None]:
    """Turn an async test into a plain one, and close its transports at its end."""

    async def main(suite: SuiteT) -> None:
        async with _without_groups(), open_nursery() as nursery:
            network = _Network(suite, nursery)
            # Three times, because a test may use up its patience itself to report the details.
            with move_on_after(3 * suite.patience_seconds) as limit:
                try:
                    await test(suite, network)
                finally:
                    with move_on_after(suite.patience_seconds, shield=True) as closing:
                        for station in network.stations:
                            await station.transport.aclose()
            assert not limit.cancelled_caught, "a call of the transport does not return"
            assert not closing.cancelled_caught, "aclose does not return"
            nursery.cancel_scope.deadline = current_time() + suite.patience_seconds
        assert not nursery.cancel_scope.cancelled_caught, "tasks are left after aclose"

    def run(suite: SuiteT) -> None:
        suite.run(partial(main, suite))

    wraps(test)(run)
    del run.__wrapped__  # type: ignore[attr-defined]  # or pytest would look for a fixture `network`
    return run


@asynccontextmanager
async def _without_groups() -> AsyncIterator[None]:
    """Raise the only exception of a group by itself, which is easier to read."""
    try:
        yield
    except BaseExceptionGroup as group:
        if len(group.exceptions) > 1:
            raise
        raise group.exceptions[0] from group.exceptions[0].__cause__


class TransportSuite:
    """Tests that a transport keeps the promises that actors rely on.

    Derive a class whose name begins with ``Test``, and define `make_transport`. Ordinary autouse
    fixtures can provide a broker or a directory.

    Attributes:
        hosts: the names of the hosts that the tests start; each must be able to reach the others.
        loop: ``asyncio`` or ``trio``.
        patience_seconds: how long a test waits for something that must happen.
        payload_bytes_max: the largest payload to try; actors send up to 8 MiB in one envelope.
    """

    hosts: Final = ("a", "b", "c")
    loop: ClassVar[str] = "asyncio"
    patience_seconds: ClassVar[float] = 10.0
    payload_bytes_max: ClassVar[int] = 8 * 2**20

    def make_transport(self, host: str, incarnation: int) -> Transport:
        """Return a new transport for one of `hosts`, which has not been started."""
        raise NotImplementedError(f"{type(self).__name__} must define make_transport")

    def make_host(self, name: str) -> Host:
        """Return a host for the test with actors; override this together with `run`."""
        main: Any = current_host()
        host: Host = main.world.add_host(name)
        return host

    def run(self, test: Callable[[], Awaitable[None]]) -> None:
        """Run one test in a live world; override this to use another loop or world."""
        if self.loop == "trio":
            live.run(test)
        elif self.loop == "asyncio":
            asyncio.run(run_on_first_host(test, (), "main", None, None))
        else:
            raise ValueError(f"loop is {self.loop!r}: give 'asyncio' or 'trio', or override `run`")

    @_conformance
    async def test_envelopes_arrive_unchanged(self, network: _Network) -> None:
        """Every kind, with extreme numbers, all bytes, and addresses that are not ASCII."""
        a, b = await network.connected("a", "b")
        source, target = Address("a", "shop/größe 1"), Address("b", "x/y")
        sent = [
            Envelope(kind, source, _LARGEST, target, kind % 2, _LARGEST - 1, kind.value, *rest)
            for kind in Kind
            for rest in [(_LARGEST - 2, bytes(range(256))) if kind % 2 else (-1, b"")]
        ]
        for envelope in sent:
            a.transport.send(envelope)
        await network.expect(b, [kind.value for kind in Kind])
        for original, copy in zip(sent, sorted(b.received, key=lambda e: e.number), strict=True):
            assert copy == original, f"{original} was sent, but {copy} has arrived"
            types = (type(copy), type(copy.source), type(copy.target), type(copy.payload))
            assert types == (Envelope, Address, Address, bytes), f"{copy} has the types {types}"

    @_conformance
    async def test_a_burst_arrives_once_and_in_order(self, network: _Network) -> None:
        """While nothing fails, no message is lost, repeated or overtaken."""
        a, b = await network.connected("a", "b")
        numbers = list(range(2_000))
        for number in numbers:
            a.send("b", number, b"x" * (number % 7 * 100))
        await network.expect(b, numbers)
        await network.reach(a, b)  # late copies have arrived by now
        await network.expect(b, numbers)
        assert b.numbers == numbers, "messages from one host have overtaken each other"

    @_conformance
    async def test_each_host_gets_its_own_messages_only(self, network: _Network) -> None:
        """Three hosts send to each other at the same time."""
        stations = await network.connected(*self.hosts)
        expected: dict[str, list[int]] = {name: [] for name in self.hosts}
        pairs = [(one, other) for one in stations for other in stations if one is not other]
        for number, (source, target) in enumerate(pairs * 10):
            source.send(target.name, number)
            expected[target.name].append(number)
        for source, target in pairs:
            await network.reach(source, target)
        for station in stations:
            await network.expect(station, expected[station.name])

    @_conformance
    async def test_large_payloads_arrive_whole(self, network: _Network) -> None:
        """Up to `payload_bytes_max`."""
        a, b = await network.connected("a", "b")
        sizes = [min(size, self.payload_bytes_max) for size in (65_536, 2**20, _LARGEST)]
        for number, size in enumerate(sizes):
            payload = (bytes(range(251)) * (size // 251 + 1))[:size]
            a.send("b", number, payload)
            await network.expect(b, list(range(number + 1)))
            whole = b.received[-1].payload == payload
            assert whole, f"a payload of {size} bytes has arrived changed"

    @_conformance
    async def test_nothing_is_delivered_within_send(self, network: _Network) -> None:
        """A handler would otherwise run in the middle of the sender's handler."""
        a, b = await network.connected("a", "b")
        a.send("b")
        assert not b.received, "the message was delivered before `send` had returned"
        await network.expect(b, [0])

    @_conformance
    async def test_unreachable_hosts_hold_up_no_other(self, network: _Network) -> None:
        """Sending to a host that is unknown, or that has not started, neither raises nor blocks."""
        a, b = await network.connected("a", "b")
        for number in range(3_000):
            a.send("c" if number % 100 else "nobody", number, b"x" * 1000)
        a.send("b", 3_000)
        await network.expect(b, [3_000])

    @_conformance
    async def test_a_host_that_starts_late_is_reached(self, network: _Network) -> None:
        """An earlier failure to reach it is not final."""
        a = await network.start("a")
        a.send("b", to=_PROBE)
        await sleep(_PROBE_SECONDS)
        await network.reach(a, await network.start("b"))

    @_conformance
    async def test_a_restarted_host_is_reached_and_gets_nothing_twice(
        self, network: _Network
    ) -> None:
        """The next incarnation has a new transport with the same name."""
        a, b = await network.connected("a", "b")
        a.send("b", 1)
        await network.expect(b, [1])
        await b.transport.aclose()
        restarted = await network.start("b", 2)
        await network.reach(a, restarted)
        await network.reach(restarted, a)
        a.send("b", 2)
        await network.expect(restarted, [2])
        assert b.numbers == [1], "a closed transport has delivered a message"

    @_conformance
    async def test_queued_messages_are_sent_before_closing(self, network: _Network) -> None:
        """The last answers of a host that stops still arrive."""
        a, b = await network.connected("a", "b")
        for number in range(100):
            a.send("b", number, b"x" * 1000)
        await a.transport.aclose(drain_seconds=self.patience_seconds)
        await network.expect(b, list(range(100)))

    @_conformance
    async def test_a_closed_transport_drops_and_counts(self, network: _Network) -> None:
        """Sending does not raise, and closing again does nothing."""
        a, b, c = await network.connected(*self.hosts)
        await a.transport.aclose()
        before = _dropped(a.transport)
        a.send("b", 1)
        assert _dropped(a.transport) > before, "no counter 'dropped: <reason>' has grown"
        await a.transport.aclose()
        await network.reach(c, b)
        await network.expect(b, [])

    @_conformance
    async def test_statistics_count_messages(self, network: _Network) -> None:
        """Both ``sent`` and ``received`` exist from the start; no living host is reported over."""
        c = await network.start("c")
        counters = c.transport.statistics()
        assert {"sent", "received"} <= counters.keys(), f"counters are missing in {counters}"
        a, b = await network.connected("a", "b")
        for number in range(50):
            a.send("b", number)
        await network.expect(b, list(range(50)))
        sent, received = a.transport.statistics()["sent"], b.transport.statistics()["received"]
        assert min(sent, received) >= 50, f"50 messages count as {sent} sent, {received} received"
        assert not a.lives_over + b.lives_over, "watch_lives has reported a host that is running"

    @_conformance
    async def test_actors_work_over_it(self, network: _Network) -> None:
        """Requests and streams."""
        del network
        server, client = (
            System(host, self.make_transport(host.name, host.incarnation), loopback=False)
            for host in map(self.make_host, ("a", "b"))
        )
        echo = client.ref("a/echo")
        async with _without_groups(), open_nursery() as systems:
            systems.start_soon(server.run, lambda system: system.start(_Echo, "echo"))
            systems.start_soon(client.run, lambda _: None)
            while True:  # until the transports have connected
                await sleep(_POLL_SECONDS)
                with suppress(RequestError):
                    await echo.request(_Ask(0), timeout=_PROBE_SECONDS * 4)
                    break
            for number in range(20):
                assert await echo.request(_Ask(number)) == _Number(number), "a wrong answer"
            async with echo.open_stream(_Count(200)) as stream:
                assert [event.number async for event in stream] == list(range(200))
            systems.cancel_scope.cancel()


def _dropped(transport: Transport) -> int:
    counters = transport.statistics()
    return sum(count for name, count in counters.items() if name.startswith("dropped: "))


@message("testkit.number")
class _Number:
    number: int


@message("testkit.ask")
class _Ask(Request[_Number]):
    number: int


@message("testkit.count")
class _Count(StreamRequest[_Number]):
    number: int


class _Echo(Actor):
    @serves
    def ask(self, request: _Ask) -> _Number:
        """Answer with the same number."""
        return _Number(request.number)

    @streams
    async def count(self, request: _Count, out: StreamWriter[_Number]) -> None:
        """Send the numbers below one."""
        for number in range(request.number):
            await out.send(_Number(number))
