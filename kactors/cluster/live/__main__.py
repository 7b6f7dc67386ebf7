"""One process of a cluster: ``python -m kactors.cluster.live DIRECTORY PROCESS [--faults] [PID]``.

The supervisor starts it, and with ``--faults`` sends it faults. With a PID, it uses the network
namespace of that process: see `machines`.

It stops on SIGTERM or SIGINT, and at the end of its standard input, whose other end the supervisor
holds: so nothing keeps running if the supervisor is killed. Exit status: 0 if it was requested to
stop, 1 otherwise; standard error contains the reason.
"""

import asyncio
import gc
import os
import signal
import sys
import threading  # noqa: TID251 - live-only module
import time  # noqa: TID251 - live-only module
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Final

if __name__ == "__main__":  # as in commands: garbage collections would slow the imports down
    gc.disable()

import trio  # noqa: TID251 - live-only module

from kactors.actors.system import System
from kactors.cluster.live.child import FAULTS
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.desired_faults import until_end_of_input
from kactors.cluster.live.machines.namespaces import enter
from kactors.cluster.live.process import Apply, run_process
from kactors.errors import KactorsError
from kactors.interpreter.preloading import preload
from kactors.runtime import Event
from kactors.runtime.sim.huge_pages import use_huge_pages

_CONVERSION_SECONDS: Final = 0.5


def log(line: str) -> None:
    """Print a line with the time."""
    now = datetime.now(UTC).isoformat(timespec="milliseconds")  # noqa: TID251 - live-only module
    print(f"{now} {line}", file=sys.stderr, flush=True)  # noqa: T201 - a process' log


async def ordered_to_end(appliers: Sequence[Apply]) -> str:
    """Wait for a signal or the end of standard input; return the reason.

    Args:
        appliers: a list with the object that applies arriving faults; empty without faults.
    """
    why = ""

    async def await_signal() -> None:
        nonlocal why
        with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT) as signals:
            async for number in signals:
                why = signal.Signals(number).name
                nursery.cancel_scope.cancel()

    async def await_end_of_input() -> None:
        nonlocal why
        await until_end_of_input(sys.stdin.fileno(), next(iter(appliers), None))
        why = "the supervisor has gone"
        nursery.cancel_scope.cancel()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(await_signal)
        nursery.start_soon(await_end_of_input)
    return why


async def _ordered_to_end_on_asyncio() -> str:
    """Wait as `ordered_to_end` does, in a process without faults."""
    loop, ordered, reasons = asyncio.get_running_loop(), Event(), []

    def order(reason: str) -> None:
        reasons.append(reason)
        ordered.set()

    def read_input() -> None:
        if not os.read(sys.stdin.fileno(), 4096):
            loop.remove_reader(sys.stdin)
            order("the supervisor has gone")

    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, order, number.name)
    loop.add_reader(sys.stdin, read_input)
    await ordered.wait()
    return reasons[0]


def _fastest_loop() -> asyncio.AbstractEventLoop:
    """Return a loop of uvloop if that is installed, and otherwise one of asyncio."""
    try:
        import uvloop  # noqa: PLC0415 - it is optional, so `preload` must not meet it
    except ImportError:
        return asyncio.new_event_loop()
    return uvloop.new_event_loop()


def _convert_pages() -> None:
    """Convert new memory to huge pages, which would hold up all actors if their thread did it."""
    while True:
        time.sleep(_CONVERSION_SECONDS)
        use_huge_pages()


def main(directory: str, process: str, *more: str) -> int:
    """Run a process; return its exit status."""
    appliers: list[Apply] = []
    machine = next((int(argument) for argument in more if argument.isdecimal()), 0)

    data = DataDirectory(directory)

    async def run(until: Callable[[], Awaitable[str]]) -> str | None:
        return await run_process(
            data,
            process,
            log=log,
            until=until,
            machine=machine,
            take_applier=appliers.append if FAULTS in more else None,
        )

    try:
        if machine:
            enter(machine)  # before any thread begins
        threading.Thread(target=_convert_pages, name="huge pages", daemon=True).start()
        is_master = process in data.settings().topology.master_names
        System.mostly_local = is_master  # its etcd, apiserver and scheduler
        # Actors run faster on asyncio, but containers and the channel of faults need trio.
        if not more and is_master:
            with asyncio.Runner(loop_factory=_fastest_loop) as runner:
                why = runner.run(run(_ordered_to_end_on_asyncio))
        else:
            why = trio.run(run, partial(ordered_to_end, appliers))
    except (KactorsError, OSError) as problem:
        why = str(problem)
    log(f"ended: {why}" if why is not None else "stopped")
    return 0 if why is None else 1


if __name__ == "__main__":
    preload()  # an import would hold up all actors of the process
    gc.freeze()
    gc.enable()
    sys.exit(main(*sys.argv[1:]))
