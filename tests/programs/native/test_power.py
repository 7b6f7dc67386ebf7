"""A power failure leaves files as they were at some moment, and keeps what is on the disk."""

import shlex
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.actors import World
from kactors.programs.native import disk_of
from tests.programs.native.conftest import Compile, needs_namespaces

pytestmark = pytest.mark.slow

SEEDS = range(12)


def _tree(host: Any) -> dict[str, str | None]:
    """Return the contents by name below /srv: None for a folder, the target for a link."""
    top = (disk_of(host.machine) or pytest.fail("there is no disk")) / "srv"
    return {
        str(path.relative_to(top)): (
            str(path.readlink())
            if path.is_symlink()
            else path.read_text()
            if path.is_file()
            else None
        )
        for path in top.rglob("*")
    }


def _after_power_failure(
    line: str,
    seed: int,
    seconds: float = 5.0,
    meanwhile: Callable[[World, Any], object] = lambda *_: None,
) -> dict[str, str | None]:
    with World(seed=seed) as world:
        host = world.add_host("a")
        host.run_program(line)
        meanwhile(world, host)
        world.run_for(seconds)
        world.crash("a", power=True)
        return _tree(host)


def _script(text: str) -> str:
    return f"sh -c {shlex.quote(f'cd /srv; {text}; exec sleep 1000')}"


def test_writes_reach_the_disk_after_thirty_seconds() -> None:
    line = _script("echo hello > file")
    early = [_after_power_failure(line, seed, 29.0) for seed in SEEDS]
    late = [_after_power_failure(line, seed, 31.0) for seed in SEEDS[:6]]

    assert {} in early
    assert {"file": ""} in early
    assert late == [{"file": "hello\n"}] * 6


def test_the_sync_of_another_program_saves_writes() -> None:
    def sync(world: World, host: Any) -> None:
        world.run_for(1.0)
        host.run_program("sync /srv/file")

    line = _script("echo hello > file")
    trees = [_after_power_failure(line, seed, meanwhile=sync) for seed in SEEDS[:6]]

    assert trees == [{"file": "hello\n"}] * 6


@pytest.mark.parametrize("crashes", [False, True], ids=["it has ended", "it has crashed"])
def test_the_writes_of_a_program_that_is_gone_can_be_lost(crashes: bool) -> None:
    def crash(world: World, host: Any) -> None:
        world.run_for(1.0)
        if crashes:
            world.crash("a", power=False)
            host.machine.restart()

    line = f"sh -c 'test -e /srv/file || echo hello > /srv/file; sleep {100 * crashes}'"
    early = [_after_power_failure(line, seed, 5.0, crash) for seed in SEEDS[:6]]
    late = [_after_power_failure(line, seed, 31.0, crash) for seed in SEEDS[:3]]

    assert any(tree != {"file": "hello\n"} for tree in early)
    assert late == [{"file": "hello\n"}] * 3


def test_a_failed_sync_drops_what_it_could_not_write(c_program: Compile) -> None:
    """The next sync succeeds without it, and saves the later page."""

    def fail_once(world: World, host: Any) -> None:
        world.run_for(0.5)
        host.machine.disk.faults.sync_error_per_million = 1_000_000
        world.run_for(1.0)
        host.machine.disk.faults.heal()

    tree = _after_power_failure(f"{c_program('syncs')} fsync", 1, 60.0, fail_once)

    assert tree == {"file": "\0" * 4096 + "b" * 4096}


@pytest.mark.parametrize(("call", "saves"), [("fsync", True), ("msync", True), ("range", False)])
def test_which_calls_save_writes(call: str, saves: bool, c_program: Compile) -> None:
    trees = [_after_power_failure(f"{c_program('syncs')} {call}", seed) for seed in SEEDS[:5]]

    assert all(tree == {"file": "a" * 4096 + "b" * 4096} for tree in trees) == saves


_NAMES = st.sampled_from(["a", "b", "d", "d/a", "d/e"])
_CHANGES = st.one_of(
    st.builds("mkdir {}".format, _NAMES),
    st.builds("rmdir {}".format, _NAMES),
    st.builds("unlink {}".format, _NAMES),
    st.builds("link {} {}".format, _NAMES, _NAMES),
    st.builds("ln -sT nowhere {}".format, _NAMES),
    st.builds("mv -T {} {}".format, _NAMES, _NAMES),
)


@needs_namespaces
@given(st.lists(_CHANGES, min_size=3, max_size=8), st.integers(0, 1000))
@settings(max_examples=15, deadline=None)
def test_the_names_that_remain_are_those_of_some_moment(changes: list[str], seed: int) -> None:
    steps = "; ".join(f"{change} 2>/dev/null; sleep 1" for change in changes)
    with World(seed=seed) as world:
        host = world.add_host("a")
        host.run_program(_script(f"mkdir d; echo 1 > a; echo 2 > d/a; sync; sleep 1; {steps}"))
        world.run_for(0.5)
        moments = [_tree(host)]
        for _ in changes:
            world.run_for(1.0)
            moments.append(_tree(host))
        world.crash("a", power=True)

        assert moments[0] == {"a": "1\n", "d": None, "d/a": "2\n"}
        assert _tree(host) in moments


@needs_namespaces
def test_a_deleted_file_of_the_machine_comes_back(tmp_path: Any, monkeypatch: Any) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "given").write_text("given\n")
    outputs = set()
    for seed in SEEDS[:8]:
        with World(seed=seed) as world:
            host = world.add_host("a")
            program = host.run_program("sh -c 'cat given; rm given; sleep 9'")
            world.run_for(1.0)
            world.crash("a", power=True)
            host.machine.restart()
            world.run_for(1.0)
            outputs.add(program.output.count("given\n"))

    assert outputs == {1, 2}
