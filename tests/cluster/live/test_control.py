"""Hosts are killed, kept down, paused and let go on, as faults want it."""

import os
from pathlib import Path

import pytest
import trio  # noqa: TID251 - processes are live

from kactors.cluster.live.child import Child
from kactors.cluster.live.control import HostControl
from kactors.cluster.live.data_directory import DataDirectory

pytestmark = pytest.mark.live


class Sleeper(Child):
    """A process that does nothing."""

    async def _command(self) -> list[str]:
        return ["sleep", "1000"]


def state_of(pid: int) -> str:
    """Return the state of a process, ``T`` if it was stopped."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


async def _main(root: Path) -> None:
    child = Sleeper(DataDirectory(root), "m1", lambda _: None)
    control = HostControl({"m1": child})
    heard: list[tuple[str, str]] = []
    control.on_change.append(lambda host, what: heard.append((host, what)))

    async def until(starts: int) -> None:
        while control.lives("m1") < starts or not child.pid:
            await trio.sleep(0.01)

    with trio.fail_after(180):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(child.run)
            await until(1)
            first = child.pid
            control.pause("m1")
            while state_of(first) != "T":
                await trio.sleep(0.01)
            control.resume("m1")
            while state_of(first) == "T":
                await trio.sleep(0.01)
            control.crash("m1")
            while child.pid:
                await trio.sleep(0.01)
            assert not control.up("m1")
            await trio.sleep(0.7)  # longer than a process that dies by itself is left alone
            assert control.lives("m1") == 1
            control.restart("m1")
            await until(2)
            assert control.up("m1")
            control.crash("m1")
            control.heal()
            await until(3)
            await child.stop(5)
    assert [what for _, what in heard] == [
        "pause", "resume", "crash", "restart", "crash", "restart",
    ]  # fmt: skip
    with pytest.raises(ProcessLookupError):
        os.kill(first, 0)


def test_a_host_stands_still_stays_down_and_comes_up(tmp_path: Path) -> None:
    trio.run(_main, tmp_path)


def test_a_pause_between_two_processes_stops_the_next_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The process ID is 0 meanwhile, which for ``kill`` means the supervisor's own group."""
    child = Sleeper(DataDirectory(tmp_path), "m1", lambda _: None)
    with monkeypatch.context() as patch:
        patch.setattr(os, "kill", lambda pid, _: pytest.fail(f"{pid} got a signal"))
        HostControl({"m1": child}).pause("m1")

    async def story() -> None:
        with trio.fail_after(180):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(child.run)
                while not child.pid or state_of(child.pid) != "T":
                    await trio.sleep(0.01)
                nursery.cancel_scope.cancel()

    trio.run(story)
