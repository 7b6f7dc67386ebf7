"""A live world with the blocking methods of `World`, so that the same tests run in both.

The test runs in a greenlet within a task of the live loop. Where it lets time pass, it switches to
that task, which waits. The loop's clock jumps, and link rules add the latency.
"""

from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from typing import Any, Self

from greenlet import getcurrent, greenlet

from kactors.actors.live_world import LiveWorld
from kactors.evidence.trace import Recorder
from kactors.faults import FaultPlan
from kactors.faults.injector import Injector
from kactors.faults.worlds import LiveTarget
from kactors.runtime import current_time, current_time_ns, sleep, sleep_forever
from kactors.transport.link import LatencyOf, LinkRules
from tests.loops import run_on_loop, settle


def run_stepped(loop: str, test: Callable[[], None]) -> None:
    """Run a blocking test that may create a `SteppedWorld`."""

    async def main() -> None:
        async with AsyncExitStack() as worlds:
            body: Any = greenlet(test)
            body.worlds = worlds
            waiting = body.switch()
            while not body.dead:
                try:
                    result = await waiting
                except Exception as error:  # noqa: BLE001 - the test gets it, whatever it is
                    waiting = body.throw(error)
                else:
                    waiting = body.switch(result)

    run_on_loop(loop, main, jumping=True)


def _wait(waiting: Awaitable[Any]) -> Any:
    return getcurrent().parent.switch(waiting)


class SteppedWorld(LiveWorld):
    """Has the methods of `World` that tests of actors use; it is closed when the test ends."""

    def __init__(
        self, seed: int, *, latency_of: LatencyOf, trace: bool = False, **options: Any
    ) -> None:
        recorder = Recorder(current_time_ns) if trace else None
        # As in a `World`, the test goes on when all hosts have given up, and ends at once.
        options |= {"on_give_up": lambda *_: sleep_forever(), "shutdown_seconds": 0}
        super().__init__(seed, faults=True, recorder=recorder, **options)
        self.network: Any = self.hooks
        self.rules = self.network.rules = LinkRules(seed, latency_of)
        _wait(getcurrent().worlds.enter_async_context(self))
        self._began = current_time()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    @property
    def time(self) -> float:
        return round(current_time() - self._began, 6)

    def run_for(self, seconds: float) -> None:
        _wait(sleep(seconds))
        _wait(settle())

    def run_until(self, condition: Callable[[], bool], *, timeout: float = 1000) -> bool:
        deadline, step = self.time + timeout, 1e-4
        while not condition() and self.time < deadline:
            self.run_for(min(step, deadline - self.time))
            step *= 1.1
        return condition()

    def call(self, host: str, async_fn: Any, *args: Any) -> Any:
        return _wait(super().call(host, async_fn, *args))

    def crash(self, name: str, *, power: bool = True) -> None:
        self.hosts[name].machine.crash()

    def inject(self, plan: FaultPlan) -> None:
        Injector(LiveTarget(self), plan).start()

    def later(self, seconds: float, action: Callable[[], object]) -> None:
        LiveTarget(self).call_at(current_time_ns() + int(seconds * 1e9), lambda _: action(), None)
