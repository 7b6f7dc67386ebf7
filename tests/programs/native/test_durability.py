"""Each way of writing to a file is only as durable as on Linux, and meets the disk's faults."""

from contextlib import contextmanager

import pytest

from kactors.actors import World
from kactors.faults import UntestedWarning
from kactors.programs import ProgramError
from kactors.programs.native import disk_of
from tests.programs.running import status_of

PAGE = 4096
MAP = "map 4"


@pytest.fixture
def start(c_program):
    """Return a context in which a program has taken steps of ``pages.c`` for a second."""

    @contextmanager
    def started(steps, seed=1, *, tears=False):
        with World(seed=seed) as world:
            host = world.add_host("a")
            host.machine.disk.faults.torn_writes = tears
            program = host.run_program(f"{c_program('pages')} {steps}")
            world.run_for(1.0)
            yield world, host.machine, program

    return started


def pages_after_power_failure(world, machine):
    """Return a sign for each page: "x" if it is new, "." if it is old, "/" if it is torn."""
    world.crash("a", power=True)
    content = (disk_of(machine) / "srv/file").read_bytes()
    pages = (set(content[at : at + PAGE]) for at in range(0, len(content), PAGE))
    return "".join("/" if len(page) > 1 else "." if 0 in page else "x" for page in pages)


@pytest.fixture
def outcomes(start):
    """Return a function that gives the states in which power failures leave the file."""

    def collect(steps, seeds=8, seconds=0.0, *, tears=False):
        states = set()
        for seed in range(seeds):
            with start(steps, seed, tears=tears) as (world, machine, program):
                world.run_for(seconds)
                assert (program.output, machine.limits_met) == ("", {})
                states.add(pages_after_power_failure(world, machine))
        return states

    return collect


@pytest.mark.slow
@pytest.mark.parametrize(
    "steps",
    [
        f"{MAP} store 1",
        f"{MAP} store 1 msync_async 1",
        f"{MAP} store 1 msync 0",
        f"{MAP} store 1 o_dsync 0",
        f"{MAP} store 1 munmap 4",
        f"{MAP} store 1 exit 0",
        f"{MAP} fork 0 store 1 exit 0",
        "map 1 mremap 4 store 1",
        "map_read_only 4 mprotect 4 store 1",
        "write 1 o_dsync 0",
        "write_pages 4 o_dsync 0",
        "write 1 rwf_dsync 0",
        "write 1 syncfs_shm 0",
        "map_private 4 write 1 msync 1",
        "child_fsync 0 write 1",
        "o_dsync 0 copy 1",
        "aio 1",
    ],
)
def test_a_page_that_was_not_synced_may_be_lost_or_kept(outcomes, steps):
    assert {state[1] for state in outcomes(steps, seeds=6)} == {"x", "."}


@pytest.mark.slow
@pytest.mark.parametrize(
    "steps",
    [
        f"{MAP} store 1 store 2 msync 1",
        f"{MAP} store 1 munmap 4 fsync 0",
        f"{MAP} store 1 syncfs 0",
        f"{MAP} write 1 store 2 msync 1",
        f"{MAP} o_dsync 1 store 2",
        f"{MAP} store 1 child_fsync 0 o_dsync 2",
        f"{MAP} store 3 truncate 3 store 1 fsync 0",
        "write 0 write 4 rwf_dsync 1",
        f"truncate 0 fsync 0 write 3 {MAP} store 1 msync 1",
        "write 1 close_soon 0 fsync 0",
    ],
)
def test_a_page_that_was_synced_is_kept(outcomes, steps):
    assert {state[1] for state in outcomes(steps, seeds=6)} == {"x"}


@pytest.mark.slow
@pytest.mark.parametrize("step", ["store", "write"])
def test_pages_reach_the_disk_in_any_order_and_in_part(outcomes, step):
    steps = f"{MAP} " + " ".join(f"{step} {page}" for page in range(4))

    assert any(".x" in state for state in outcomes(steps, seeds=16))
    assert any("/" in state for state in outcomes(steps, tears=True))


def test_a_seed_repeats_its_losses(outcomes):
    steps = f"{MAP} store 0 store 1 store 2 store 3"
    assert outcomes(steps, seeds=3) == outcomes(steps, seeds=3)


def test_mapped_pages_reach_the_disk_after_thirty_seconds(outcomes):
    states = outcomes(f"{MAP} store 0 sleep 35 store 1", seconds=40.0)

    assert {state[:2] for state in states} >= {"xx", "x."}
    assert all(state[0] == "x" for state in states)


@pytest.mark.slow
@pytest.mark.parametrize("other", ["fsync 0", f"{MAP} msync 1", "o_dsync 1"])
def test_another_program_can_sync_a_mapped_page(start, c_program, other):
    for seed in range(4):
        with start(f"{MAP} store 1 sleep 2 store 2", seed) as (world, machine, _):
            world.hosts["a"].run_program(f"{c_program('pages')} {other}", name="other")
            world.run_for(2.0)
            assert pages_after_power_failure(world, machine)[1] == "x"


@pytest.mark.parametrize("steps", ["store 1 msync 1", "read 1", "o_dsync 1"])
def test_a_stalled_disk_holds_the_call_and_counts_it(start, steps):
    with start(f"{MAP} sleep 2 {steps} say 1") as (world, machine, program):
        machine.disk.faults.stalled = True
        world.run_for(5.0)
        assert (program.output, machine.disk.felt["stalled"]) == ("", 1)
        machine.disk.faults.stalled = False
        world.run_for(1.0)
        assert program.output == "1\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "steps", "failed"),
    [
        ("sync_error", "store 1 msync 1", "msync"),
        ("write_error", "store 1 msync 1", "msync"),
        ("sync_error", "o_dsync 1", "o_dsync"),
        ("read_error", "read 1", "read"),
        ("read_error", "copy 1", "copy"),
        ("lost_write", "store 1 msync 1", ""),
        ("lost_write", "o_dsync 1", ""),
        ("misdirected_write", "write 1", ""),
    ],
)
@pytest.mark.filterwarnings("ignore:.*had mapped a file:kactors.faults.UntestedWarning")
def test_a_fault_is_counted_and_no_later_sync_saves_its_page(start, fault, steps, failed):
    with start(f"{MAP} sleep 2 {steps} sleep 2 fsync 0") as (world, machine, program):
        setattr(machine.disk.faults, f"{fault}_per_million", 1_000_000)
        world.run_for(2.0)
        machine.disk.faults.heal()
        world.run_for(2.0)

        assert program.output == (failed and f"{failed}: Input/output error\n")
        assert machine.disk.felt[fault] == 1
        assert pages_after_power_failure(world, machine)[1] != "x"


@pytest.mark.parametrize(
    ("successor", "page"), [("say 0", "."), ("write 2 fsync 0", "."), ("write 1 fsync 0", "x")]
)
def test_a_page_of_a_failed_sync_stays_lost_after_a_restart(start, c_program, successor, page):
    """Unless it is written again; that it can still be read proves nothing."""
    with (  # noqa: PT012 - the world raises at its end
        pytest.raises(ProgramError, match="pages on a has exited with status 1"),
        start("sleep 2 write 1 fsync 0 exit 1") as (world, machine, _),
    ):
        machine.disk.faults.sync_error_per_million = 1_000_000
        world.run_for(2.0)
        machine.disk.faults.heal()
        world.hosts["a"].run_program(f"{c_program('pages')} {successor}", name="successor")
        world.run_for(1.0)

        assert pages_after_power_failure(world, machine)[1] == page


@pytest.mark.parametrize(
    ("fault", "steps", "pages"),
    [
        ("sync_error", "write_pages 4 fsync 0", ".x.."),
        ("sync_error", "truncate 0 write_pages 4 fsync 0", ".x"),
        ("sync_error", f"{MAP} write_pages 4 msync 2", "xx.x"),
        ("lost_write", "write_pages 4", ".x.."),
        ("lost_write", "write 0 write 0", ".x.."),
        ("lost_write", "truncate 0 write 3", ".x."),
    ],
)
def test_a_write_after_a_fault_saves_exactly_its_own_page(start, fault, steps, pages):
    with start(f"sleep 2 {steps} sleep 2 write 1 fsync 0") as (world, machine, _):
        setattr(machine.disk.faults, f"{fault}_per_million", 1_000_000)
        world.run_for(2.0)
        machine.disk.faults.heal()
        world.run_for(2.0)

        assert pages_after_power_failure(world, machine) == pages


def test_a_descriptor_of_a_mere_path_cannot_be_synced(start):
    with start("fsync_path 0") as (_, _, program):
        assert program.output == "fsync_path: Bad file descriptor\n"


@pytest.mark.slow
def test_a_torn_page_is_counted(start):
    counts = {}
    for seed in range(10):
        with start("write 1", seed, tears=True) as (world, machine, _):
            is_torn = "/" in pages_after_power_failure(world, machine)
            counts[is_torn] = max(counts.get(is_torn, 0), machine.disk.felt["torn_write"])

    assert counts == {False: 0, True: 1}


def test_map_sync_is_refused_as_on_a_disk_without_dax(start):
    with start("map_sync 4") as (_, _, program):
        assert program.output == "map_sync: Operation not supported\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setting", "value", "steps", "words"),
    [
        ("capacity_bytes", 0, "store 1 msync 1", "hides the SIGBUS"),
        ("bit_rot_per_million", 1, "say 1", "reads through a mapping escape"),
        pytest.param(
            "write_error_per_million",
            1,
            "aio 1",
            "AIO requests never fail",
            marks=pytest.mark.reports("simulation-limit"),
        ),
    ],
)
def test_a_fault_that_cannot_reach_the_program_is_a_gap(start, setting, value, steps, words):
    with (  # noqa: PT031
        pytest.warns(UntestedWarning, match=f"^The program pages .*{words}") as caught,
        start(f"{MAP} sleep 2 {steps}") as (world, machine, _),
    ):
        setattr(machine.disk.faults, setting, value)
        world.run_for(2.0)

    assert len(machine.limits_met) == 1
    assert status_of(caught) == 3
