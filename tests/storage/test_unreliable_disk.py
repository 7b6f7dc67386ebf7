"""Real files behind faults: operations fail, find no room, take longer and hang."""

import errno
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from kactors.runtime import current_time, move_on_after, open_nursery, sleep
from kactors.runtime.random import stream
from kactors.storage.disk_faults import MILLION
from kactors.storage.live_disk import LiveDisk
from kactors.storage.unreliable_disk import UnreliableDisk
from tests.loops import both_loops, run_chosen, settle

Story = Callable[[UnreliableDisk], Awaitable[None]]


def play(root: Path, story: Story) -> UnreliableDisk:
    """Let a story happen with a disk; return the disk."""
    found = []

    async def main() -> None:
        with LiveDisk(root) as inner:
            disk = UnreliableDisk(
                inner, lambda: sum(file.stat().st_size for file in root.glob("f*")), stream(1, "x")
            )
            found.append(disk)
            await story(disk)

    run_chosen(main)
    return found[0]


@both_loops
def test_without_faults_it_is_the_disk_inside(tmp_path: Path) -> None:
    async def story(disk: UnreliableDisk) -> None:
        async with await disk.open("f", create=True) as file:
            assert await file.append(b"one") == 0
            await file.write(3, b" two")
            await file.sync()
            await file.truncate(5)
            assert (file.name, file.size, await file.read(0, 10)) == ("f", 5, b"one t")
        await disk.make_directory("d")
        await disk.rename("f", "d/g")
        await disk.sync_directory()
        assert await disk.list() == ("d",)
        assert await disk.exists("d/g")
        await disk.delete("d/g")
        assert not await disk.exists("d/g")

    assert not play(tmp_path, story).felt


@both_loops
@pytest.mark.parametrize("kind", ["read", "write", "sync"])
def test_operations_fail(tmp_path: Path, kind: str) -> None:
    async def story(disk: UnreliableDisk) -> None:
        async with await disk.open("f", create=True) as file:
            setattr(disk.faults, f"{kind}_error_per_million", MILLION)
            assert not file.quick or kind == "read"
            operations = {"read": file.read(0, 1), "write": file.append(b"x"), "sync": file.sync()}
            for name, operation in operations.items():
                if name != kind:
                    await operation
                    continue
                with pytest.raises(OSError, match="Input/output") as problem:
                    await operation
                assert problem.value.errno == errno.EIO

    assert play(tmp_path, story).felt == {f"{kind}_error": 1}


@both_loops
def test_a_full_disk_takes_what_still_fits(tmp_path: Path) -> None:
    async def story(disk: UnreliableDisk) -> None:
        async with await disk.open("f", create=True) as file:
            disk.faults.capacity_bytes = 4
            await file.append(b"abcd")
            with pytest.raises(OSError, match="No space left"):
                await file.append(b"e")
            await file.write(0, b"ABCD")  # needs no room
            disk.faults.heal()
            await file.append(b"e")

    assert play(tmp_path, story).felt == {"full": 1}


@both_loops
def test_a_stalled_disk_hangs_until_it_goes_on(tmp_path: Path) -> None:
    async def story(disk: UnreliableDisk) -> None:
        async with await disk.open("f", create=True) as file:
            disk.faults.stalled = True
            with move_on_after(0.05) as scope:
                await file.sync()
            assert scope.cancelled_caught
            async with open_nursery() as nursery:
                nursery.start_soon(file.sync)
                await settle()
                disk.faults.stalled = False

    assert play(tmp_path, story).felt == {"stalled": 2}


@both_loops
def test_a_slow_disk_takes_longer(tmp_path: Path) -> None:
    async def story(disk: UnreliableDisk) -> None:
        async with await disk.open("f", create=True) as file:
            disk.faults.slowdown = 3

            async def operate() -> None:
                async with disk.operation("sync", "f"):
                    await sleep(0.02)

            began = current_time()
            await operate()
            assert current_time() - began >= 0.06
            await file.sync()

    assert play(tmp_path, story).felt == {"slow": 2}


@both_loops
def test_a_directory_that_exists_needs_no_room(tmp_path: Path) -> None:
    async def story(disk: UnreliableDisk) -> None:
        await disk.make_directory("d")
        disk.faults.capacity_bytes = 0
        await disk.make_directory("d")
        with pytest.raises(OSError, match="space"):
            await disk.make_directory("e")

    assert play(tmp_path, story).felt == {"full": 1}
