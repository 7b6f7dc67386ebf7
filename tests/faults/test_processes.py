"""Which cleanup of an actor reaches others, if it stands for a process and if it does not."""

from functools import partial

import pytest

from kactors.actors import Actor, Request, World, handles, serves
from kactors.faults import At, Fault, FaultPlan, For, Kill, KillActor, Reboot, StopActor
from kactors.runtime import cancel_scope, sleep_forever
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
        (Reboot("a", start=At(1), end=For(0.5)), False, set()),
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
