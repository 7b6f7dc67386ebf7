"""Killed processes: their cleanup reaches nobody, unlike that of plain actors."""

import asyncio
from functools import partial

import pytest

from kactors.actors import Actor, LiveWorld, Request, World, handles, serves
from kactors.actors.errors import RequestError
from kactors.actors.system_messages import Inspect
from kactors.faults import (
    At,
    Bounce,
    Delivered,
    Fault,
    FaultPlan,
    For,
    Kill,
    KillActor,
    Reboot,
    StopActor,
    When,
)
from kactors.runtime import Event, cancel_scope, fail_after, sleep, sleep_forever
from kactors.transport.memory import MemoryHub
from kactors.wire import message


@message("test.processes.farewell")
class Farewell:
    """A last message."""

    text: str


@message("test.processes.release")
class Release(Request[Farewell]):
    """A last request."""

    text: str


class Listener(Actor):
    """Collects what reaches it."""

    def __init__(self, heard: set[str]) -> None:
        self._heard = heard

    @handles
    def hear(self, farewell: Farewell) -> None:
        self._heard.add(farewell.text)

    @serves
    def release(self, request: Release) -> Farewell:
        self._heard.add(request.text)
        return Farewell("")


class Tidy(Actor):
    """Reports its own end in every way, as does its child."""

    async def on_start(self) -> None:
        self.start_soon(self._work)
        if self.name == "top":
            self.spawn(Tidy, "child")

    async def _work(self) -> None:
        try:
            await sleep_forever()
        finally:
            self.ref("b/listener").send(Farewell(f"{self.name} sends"))
            with cancel_scope(shield=True):
                await self.request("b/listener", Release(f"{self.name} asks"))

    async def on_stop(self) -> None:
        self.life.system.ref("b/listener").send(Farewell(f"{self.name} stops"))


ALL = {f"{name} {verb}" for name in ("top", "top/child") for verb in ("sends", "asks", "stops")}


@pytest.mark.parametrize(
    ("fault", "is_process", "expected"),
    [
        (KillActor("a/top", start=At(1)), False, ALL - {"top stops"}),
        (KillActor("a/top", start=At(1)), True, set()),
        (KillActor("a/top/child", start=At(1)), True, set()),
        (StopActor("a/top", start=At(1), end=For(0.5)), True, set()),
        (Kill("a", start=At(1), end=For(0.5)), True, set()),
        (Reboot("a", start=At(1), end=For(0.5)), True, ALL),
        (Reboot("a", start=At(1), end=For(0.5)), False, ALL),
        (Kill("a", start=At(1), end=For(0.5)), False, set()),
    ],
)
def test_a_killed_process_runs_no_cleanup(
    fault: Fault, *, is_process: bool, expected: set[str]
) -> None:
    heard: set[str] = set()
    with World(1) as world:
        host = world.add_host("a")
        (host.deploy_process if is_process else host.deploy)(Tidy, "top")
        world.add_host("b").deploy(partial(Listener, heard), "listener")
        world.inject(FaultPlan((fault,)))
        world.run_for(2.0)

        assert heard == expected
        assert host.system.cells["top/child"].state.value == "running"


@pytest.mark.parametrize(
    ("kind", "is_process", "is_refused"),
    [(Kill, True, True), (Kill, False, False), (Reboot, True, False), (Bounce, True, False)],
)
@pytest.mark.parametrize("is_paused", [False, True])
def test_a_kernel_refuses_requests_to_its_killed_processes(
    kind: type[Kill | Reboot | Bounce], *, is_process: bool, is_refused: bool, is_paused: bool
) -> None:
    refusals = []

    class Asker(Actor):
        async def on_start(self) -> None:
            for _ in range(2):
                await sleep(3)
                try:
                    await self.request("b/listener", Release(""), timeout=0.1)
                except RequestError as error:
                    refusals.append("killed" in str(error))

    with World(1) as world:
        world.add_host("a").deploy(Asker, "asker")
        host = world.add_host("b")
        (host.deploy_process if is_process else host.deploy)(partial(Listener, set()), "listener")
        world.inject(kind("b", start=At(1), end=For(3)))
        world.run_for(0.5)
        if is_paused:
            host.machine.pause()
        world.run_for(4.5)
        world.crash("b")
        world.run_for(2.0)

    assert refusals == [is_refused, False]


@pytest.mark.live
def test_a_live_process_cleans_up_when_it_is_stopped_but_not_when_it_is_killed() -> None:
    heard: set[str] = set()

    async def main() -> None:
        async with LiveWorld() as world:
            host = world.add_host("b", lambda _: MemoryHub().transport("b"))
            host.deploy(partial(Listener, heard), "listener")
            host.deploy_process(Tidy, "top")

            async def wait_for_life(number: int) -> None:
                while getattr(host.system.cells.get("top/child"), "lives", 0) < number:
                    await sleep(0.01)
                await host.system.ref("b/system").request(Inspect())

            with fail_after(30):
                await wait_for_life(1)
                assert host.system.kill("top", "a test")
                await wait_for_life(2)
                assert not heard
                host.undeploy("top")
                while heard != ALL:
                    await sleep(0.01)

    asyncio.run(main())


@pytest.mark.live
@pytest.mark.parametrize(("kind", "expected"), [(Bounce, {"1"}), (Reboot, {"1", "2", "stop"})])
def test_a_live_host_finishes_its_work_only_in_a_reboot(
    kind: type[Bounce | Reboot], expected: set[str]
) -> None:
    heard: set[str] = set()

    class TidyListener(Listener):
        async def on_stop(self) -> None:
            heard.add("stop")

    async def main() -> None:
        async with LiveWorld(faults=True) as world:
            host, restarted = world.add_host("b"), Event()
            host.deploy(partial(TidyListener, heard), "listener")
            host.machine.on_change.append(lambda _: restarted.set() if host.machine.up else None)
            listener = world.add_host("a").system.ref("b/listener")
            await listener.request(Release(""))
            heard.clear()
            world.inject(kind("b", start=When(Delivered("*.farewell")), end=For(0.001)))
            listener.send(Farewell("1"))
            listener.send(Farewell("2"))
            with fail_after(20):
                await restarted.wait()
            assert heard == expected

    asyncio.run(main())
