"""Requests between live actors on asyncio, uvloop and trio, beside pykka and xoscar.

A request carries a number and a short text, and an async handler returns both. "Local" means that
the server is in the client's process; "TCP" that it is another process, reached over loopback
without TLS. Rates are those of 32 clients at once, latencies those of one client. Both are measured
by the wall clock, so the machine should be idle; the CPU time is that of the client's process.

uvloop, pykka and xoscar are left out if they are not installed. pykka has threads and no network.
To hold: asyncio reaches at least 0.9 of trio.

Run with ``python -m benchmarks.event_loops [--quick] [--json]``.
"""

import asyncio
import multiprocessing
import statistics
import time  # noqa: TID251 - a benchmark measures the machine
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from importlib.util import find_spec
from multiprocessing.connection import Connection
from typing import Any, Final, NamedTuple

import click
import trio  # noqa: TID251 - one of the loops

from benchmarks.report import Row, command
from kactors.actors import Actor, Request, serves
from kactors.actors.live_world import LiveWorld
from kactors.runtime import open_nursery, sleep, sleep_forever
from kactors.transport.tcp import TcpTransport
from kactors.wire import message

CLIENTS: Final = 32
TEXT: Final = "some text of a usual length"
PAIRS: Final = (
    ("asyncio", "trio"),
    ("uvloop", "trio"),
    ("asyncio", "pykka"),
    ("asyncio", "xoscar"),
)

Ask = Callable[[], Awaitable[object]]


class Sample(NamedTuple):
    """The results of one round; its fields are in the order of `METRICS`."""

    rate: float
    cpu_us: float
    median_us: float
    slow_us: float


METRICS: Final = (
    ("requests", "a second"),
    ("CPU time of a request", "µs"),
    ("median latency", "µs"),
    ("99th percentile of latency", "µs"),
)


@message("benchmarks.echoed")
class Echoed:
    """The answer to `Echo`."""

    number: int
    text: str


@message("benchmarks.echo")
class Echo(Request[Echoed]):
    """Asks for its own fields."""

    number: int
    text: str


class Server(Actor):
    """Answers each request in a task, as a handler that awaits a library does."""

    @serves
    async def echo(self, request: Echo) -> Echoed:
        """Return the request's fields."""
        return Echoed(request.number, request.text)


# -- measuring --------------------------------------------------------------------------


async def _latencies(ask: Ask, seconds: float, latencies: list[float]) -> None:
    now = time.perf_counter()
    end = now + seconds
    while now < end:
        await ask()
        before, now = now, time.perf_counter()
        latencies.append(now - before)


def _sample(alone: list[float], together: int, seconds: float, cpu_seconds: float) -> Sample:
    alone.sort()
    median, slow = (1e6 * alone[int(share * len(alone))] for share in (0.5, 0.99))
    return Sample(together / seconds, 1e6 * cpu_seconds / together, median, slow)


async def _measure(ask: Ask, seconds: float, gather: Any) -> Sample:
    """Measure one client, and then many; ``gather`` runs a function in so many tasks."""
    alone: list[float] = []
    together: list[float] = []
    await ask()  # connects
    await _latencies(ask, seconds, alone)
    began, cpu_began = time.perf_counter(), time.process_time()
    await gather(partial(_latencies, ask, seconds, together), CLIENTS)
    elapsed, cpu_seconds = time.perf_counter() - began, time.process_time() - cpu_began
    return _sample(alone, len(together), elapsed, cpu_seconds)


# -- kactors ----------------------------------------------------------------------------


def _run_on(loop: str, main: Callable[[], Any]) -> Any:
    if loop == "trio":
        return trio.run(main)
    if loop == "uvloop":
        import uvloop

        return uvloop.run(main())
    return asyncio.run(main())


async def _in_nursery(client: Callable[[], Awaitable[None]], count: int) -> None:
    async with open_nursery() as nursery:
        for _ in range(count):
            nursery.start_soon(client)


def _tcp(host: str, listen: str | None, peers: dict[str, str], incarnation: int) -> TcpTransport:
    return TcpTransport(host=host, incarnation=incarnation, listen=listen, peers=peers, tls=None)


async def _kactors_server(report: Connection) -> None:
    async with LiveWorld() as world:
        host = world.add_host("server", partial(_tcp, "server", "127.0.0.1:0", {}))
        host.deploy(Server, "echo")
        transport: Any = host.system.transport
        while transport.endpoint is None:
            await sleep(0.001)
        report.send(transport.endpoint)
        await sleep_forever()


async def _kactors_client(endpoint: str | None, seconds: float) -> Sample:
    async with LiveWorld() as world:
        if endpoint is None:
            host = world.add_host("server")
            host.deploy(Server, "echo")
        else:
            host = world.add_host("client", partial(_tcp, "client", None, {"server": endpoint}))
        server = host.system.ref("server/echo")
        return await _measure(lambda: server.request(Echo(1, TEXT)), seconds, _in_nursery)


# -- the others -------------------------------------------------------------------------


def _pykka(seconds: float) -> Sample:
    import pykka

    class Echoer(pykka.ThreadingActor):
        def on_receive(self, message: Any) -> Any:
            return message

    def latencies() -> list[float]:
        taken, now = [], time.perf_counter()
        end = now + seconds
        while now < end:
            server.ask((1, TEXT))
            before, now = now, time.perf_counter()
            taken.append(now - before)
        return taken

    server = Echoer.start()
    try:
        alone = latencies()
        began, cpu_began = time.perf_counter(), time.process_time()
        with ThreadPoolExecutor(CLIENTS) as threads:
            together = sum(threads.map(lambda _: len(latencies()), range(CLIENTS)))
        elapsed, cpu_seconds = time.perf_counter() - began, time.process_time() - cpu_began
    finally:
        server.stop()
    return _sample(alone, together, elapsed, cpu_seconds)


def __getattr__(name: str) -> Any:
    """Define xoscar's actor on demand; xoscar needs a class that it can import by name."""
    if name != "XoscarEchoer":
        raise AttributeError(name)
    import xoscar

    async def echo(_self: object, number: int, text: str) -> tuple[int, str]:
        return number, text

    globals()[name] = type(name, (xoscar.Actor,), {"echo": echo, "__module__": __name__})
    return globals()[name]


async def _gathered(client: Callable[[], Awaitable[None]], count: int) -> None:
    await asyncio.gather(*(client() for _ in range(count)))


async def _xoscar(use: Callable[[Any], Awaitable[Any]]) -> Any:
    """Start a pool with one actor in this process, and call ``use`` with the actor."""
    import xoscar

    async with await xoscar.create_actor_pool("127.0.0.1", n_process=0) as pool:
        echoer = __getattr__("XoscarEchoer")
        return await use(
            await xoscar.create_actor(echoer, address=pool.external_address, uid="echo")
        )


async def _xoscar_server(report: Connection) -> None:
    async def wait(server: Any) -> None:
        report.send(server.address)
        await asyncio.Event().wait()

    await _xoscar(wait)


async def _xoscar_client(endpoint: str | None, seconds: float) -> Sample:
    import xoscar

    async def measure(server: Any) -> Sample:
        return await _measure(lambda: server.echo(1, TEXT), seconds, _gathered)

    if endpoint is None:
        sample: Sample = await _xoscar(measure)
        return sample
    return await measure(await xoscar.actor_ref(address=endpoint, uid="echo"))


# -- the comparison ---------------------------------------------------------------------


def _serve(name: str, report: Connection) -> None:
    _run_on(name, partial(_xoscar_server if name == "xoscar" else _kactors_server, report))


@contextmanager
def _server_process(name: str) -> Iterator[Connection]:
    """Start a server in another process; yield the pipe on which it reports its endpoint."""
    context = multiprocessing.get_context("spawn")
    ours, theirs = context.Pipe()
    process = context.Process(target=_serve, args=(name, theirs), daemon=True)
    process.start()
    theirs.close()
    try:
        yield ours
    finally:
        process.kill()
        process.join()
        ours.close()


def _round(name: str, endpoint: str | None, seconds: float) -> Sample:
    if name == "pykka":
        return _pykka(seconds)
    client = _xoscar_client if name == "xoscar" else _kactors_client
    sample: Sample = _run_on(name, partial(client, endpoint, seconds))
    return sample


def _compare(place: str, endpoints: dict[str, str | None], *, quick: bool) -> Iterator[Row]:
    rounds, seconds = (1, 0.02) if quick else (7, 0.25)
    samples: dict[str, list[Sample]] = {name: [] for name in endpoints}
    for number in range(rounds):
        for name in reversed(endpoints) if number % 2 else endpoints:
            samples[name].append(_round(name, endpoints[name], seconds))
    for index, (metric, unit) in enumerate(METRICS):
        for name, other in PAIRS:
            if name in samples and other in samples:
                ours, theirs = ([sample[index] for sample in samples[key]] for key in (name, other))
                ratio = statistics.median(a / b for a, b in zip(ours, theirs, strict=True))
                yield Row(
                    f"{place}, {name}: {metric}",
                    statistics.median(ours),
                    unit,
                    statistics.median(theirs),
                    other,
                    1 / ratio if index else ratio,
                )


def rows(quick: bool) -> Iterator[Row]:
    """Measure everything that is installed, locally and over TCP."""
    names = ["trio", "asyncio"]
    for optional in ("uvloop", "pykka", "xoscar"):
        if find_spec(optional) is None:
            click.echo(f"{optional} is not installed, and is left out", err=True)
        else:
            names.append(optional)
    yield from _compare("local", dict.fromkeys(names), quick=quick)
    with ExitStack() as servers:
        remote = [name for name in names if name != "pykka"]
        pipes = {name: servers.enter_context(_server_process(name)) for name in remote}
        endpoints = {name: pipe.recv() for name, pipe in pipes.items()}
        yield from _compare("TCP", endpoints, quick=quick)


main = command("event_loops", rows, about=__doc__)

if __name__ == "__main__":
    main()
