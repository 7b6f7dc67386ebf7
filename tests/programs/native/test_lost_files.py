"""A power failure records which files of executables have lost what."""

import os

import pytest

from kactors.actors import World
from kactors.programs.native import disk_of
from kactors.storage.lost_file import LostFile

SECOND = 1_000_000_000


def run_script(world, script):
    """Return a host that has a synced file of five bytes, and has then run a script."""
    host = world.add_host("a")
    host.run_program(["sh", "-c", f"cd /srv; printf 12345 > old; sync; {script}"])
    world.run_for(1)
    return host.machine


@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "losses"),
    [
        ("printf abc >> old; printf de >> old", [("/srv/old", "data", 5)]),
        ("printf abcdefg 1<> old", [("/srv/old", "data", 7)]),
        ("printf ab > old", [("/srv/old", "data", 2)]),
        (": > old", [("/srv/old", "length", 0)]),
        ("printf abc > 'a b'", [("/srv/a b", "creation", 0)]),
        ("printf abc > /top", [("/top", "creation", 0)]),
        ("rm old", [("/srv/old", "deletion", 0)]),
        ("mv old new", [("/srv/new", "rename", 0)]),
        ("printf a > new; sync .; mv new old; sync .", [("/srv/old", "data", 1)]),
        ("printf a >> old; rm old", [("/srv/old", "deletion", 0), ("/srv/old", "data", 1)]),
        ("printf a >> old; rm old; sync .", []),
        ("printf abc >> old; sync old", []),
        ("mkdir __pycache__; printf a > __pycache__/a.pyc", []),
    ],
)
def test_each_undone_change_is_recorded(script, losses):
    with World(seed=1) as world:
        machine = run_script(world, script)
        machine.disk.faults.loses_all_unsynced = True
        world.crash("a", power=True)

    assert machine.disk.lost_files == [LostFile(SECOND, *loss) for loss in losses]


def test_nothing_is_lost_while_the_power_stays():
    with World(seed=1) as world:
        machine = run_script(world, "printf abc >> old")
        machine.disk.faults.loses_all_unsynced = True
        world.crash("a", power=False)

    assert machine.disk.lost_files == []


@pytest.mark.parametrize("seed", range(8))
def test_the_lost_bytes_are_those_that_the_file_lacks(seed):
    with World(seed=seed) as world:
        machine = run_script(world, "for i in 1 2 3 4; do printf %3000s >> old; done")
        machine.disk.faults.torn_writes = True
        world.crash("a", power=True)
        kept = (disk_of(machine) / "srv/old").read_bytes().count(b" ")

    assert sum(loss.lost_bytes for loss in machine.disk.lost_files) == 12_000 - kept


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
@pytest.mark.parametrize("fails_before_the_copy", [False, True])
def test_a_copy_of_a_run_has_each_loss_once(fails_before_the_copy):
    with World(seed=1) as world:
        machine = run_script(world, "printf abc >> old")
        machine.disk.faults.loses_all_unsynced = True
        if fails_before_the_copy:
            world.crash("a", power=True)
        if not (copy := os.fork()):
            try:
                if machine.up:
                    world.crash("a", power=True)
                disk_of(machine)
                os._exit(machine.disk.lost_files != [LostFile(SECOND, "/srv/old", "data", 3)])
            finally:
                os._exit(2)

        assert os.waitpid(copy, 0)[1] == 0
