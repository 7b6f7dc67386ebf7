"""Each kind of fault that a user names has to strike, and a mistake in a name is said plainly."""

import re

import pytest

import tests.testing.sweeps.test_sweep  # noqa: F401 - or each inner run would declare `Add` again
from tests.pytest_plugin.test_sweeps import run as run_module

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("young_garbage_only")]

pytest_plugins = "pytester"

TESTS = """
import contextlib
from kactors.actors import RequestError
from kactors.faults import Cut, Kill, Pause, Reset
from kactors.testing import simulate, sweep
from tests.testing.sweeps.test_sweep import Add, Counter

def start(world):
    world.add_host("kv").deploy(Counter, "counter")

async def add(system):
    with contextlib.suppress(RequestError):
        await system.ref("kv/counter").request(Add(), timeout=1)

def swept(setup=start, **options):
    sweep(setup, add, stall=2, core_only=True, **options)

def test_default():
    swept()

def test_kinds_that_fit():
    swept(kinds=[Kill, Cut])

def test_reset_without_tcp():
    swept(kinds=[Kill, Reset])

def test_two_sweeps():
    swept(kinds=[Kill])
    swept(kinds=[Cut])

@simulate(seeds=1)
async def test_simulated():
    pass

def test_plain():
    pass

def test_unknown_host():
    swept(hosts=["kv", "vk"])

def test_unknown_kind():
    swept(kinds=[Pause])

def test_broken_setup():
    swept(lambda world: int("x"))
"""

MARKED = """
import pytest
from kactors.faults import At, FaultPlan, For, Pause

PAUSE = FaultPlan((Pause("m1", start=At(0), end=For(1)),))

@pytest.mark.kactors(seeds=2, storm=PAUSE, chaos=2)
def test_marked(cluster):
    cluster.settle()
"""


@pytest.fixture
def run(pytester):
    """Return a function that runs some of the tests above, and returns the status and output."""
    pytester.makepyfile(test_it=TESTS)

    def status_and_output(tests, *options):
        plugins = ("-p", "no:randomly", "-p", "no:asyncio", "-p", "no:cacheprovider")
        chosen = (f"test_it.py::test_{test}" for test in tests.split())
        result = pytester.runpytest(*chosen, *plugins, "--kactors-jobs=1", *options)
        return result.ret, result.stdout.str()

    return status_and_output


@pytest.mark.parametrize(
    ("tests", "faults", "gaps"),
    [
        ("default kinds_that_fit simulated", "", []),
        ("default plain", "crash,cut", []),
        ("two_sweeps", "kill,cut", []),
        ("reset_without_tcp", "kill", []),
        ("reset_without_tcp", "", ["reset_without_tcp:reset"]),
        ("default", "kill,disk-full,reset", ["default:disk-full", "default:reset"]),
        ("default", "disk-full", ["default:disk-full"]),
        ("default kinds_that_fit", "kill,stop", ["kinds_that_fit:stop"]),
        ("default simulated", "kill", ["simulated:kill"]),
    ],
)
def test_a_named_kind_that_a_test_never_gets_is_a_gap(run, tests, faults, gaps):
    status, output = run(tests, *([f"--kactors-fault={faults}"] if faults else []))

    assert status == (3 if gaps else 0)
    ids = re.findall(r"gap: .*\[fault-never-started:test_it.py:test_(\S+)\]", output)
    assert sorted(set(ids)) == gaps


def test_a_marked_test_has_the_gap_only_for_the_kind_that_no_seed_had(tmp_path):
    (tmp_path / "test_it.py").write_text(MARKED)

    done = run_module(tmp_path, "pytest", "--kactors-jobs=1", "--kactors-fault=pause,disk-full")

    assert done.returncode == 3
    assert set(re.findall(r"gap: .*\[(\S+)\]", done.stdout)) == {
        "fault-never-started:test_it.py:test_marked:disk-full"
    }


def test_such_a_gap_can_be_accepted_unless_no_fault_is_left(run):
    options = ("--kactors-fault=disk-full", "--kactors-accept=fault-never-started")

    assert run("default", *options, "--kactors-fault=kill")[0] == 0
    assert run("default", *options)[0] == 3


@pytest.mark.parametrize(
    ("test", "words"),
    [
        ("unknown_host", "'vk', but there is no such host (did you mean 'kv'?)"),
        ("unknown_kind", "a sweep has no fault Pause"),
        ("broken_setup", 'lambda world: int("x")'),
    ],
)
def test_a_mistake_in_a_sweep_is_shown_without_frames_of_kactors(run, test, words):
    status, output = run(test)

    assert status == 1
    assert words in output
    assert not re.search(r"kactors/\S+\.py", output)
