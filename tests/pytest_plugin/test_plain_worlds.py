"""Tests without the marker: faults that had no effect in a plain world become verdicts."""

import pytest

from tests.pytest_plugin.inner_runs import WITHOUT_LITERALS

pytestmark = pytest.mark.slow

pytest_plugins = "pytester"

TESTS = """
import pytest
from hypothesis import given, settings
from kactors.actors import World
from kactors.faults import At, Bounce, Crash, Cut
from kactors.testing import WorldMachine, fault_plans

QUICK = settings(max_examples=15, deadline=None, derandomize=True, database=None)

def run(plan):
    with World() as world:
        world.add_host("a")
        world.add_host("b")
        world.inject(plan)
        world.run_for(11)

def test_plain():
    run(Crash("a", start=At(60)))

def test_effective():
    run(Crash("a", start=At(1)))

@QUICK
@given(fault_plans(["a", "b"], kinds=(Cut, Bounce)))
def test_drawn(plan):
    run(plan)

class Strangers(WorldMachine):
    def set_up(self, world):
        world.add_host("a")
        world.add_host("b")

TestStrangers = Strangers.TestCase
TestStrangers.settings = settings(QUICK, stateful_step_count=10)
"""


@pytest.mark.parametrize(
    ("options", "status", "failed"), [((), 3, 1), (("--kactors-strict",), 3, 3)]
)
def test_a_written_fault_that_misses_is_a_gap_and_a_drawn_one_a_warning(
    pytester, options, status, failed
):
    pytester.makepyfile(TESTS)
    pytester.makeconftest(WITHOUT_LITERALS)

    # In this process kactors is already imported, of which pytest would warn.
    words = ("-p", "no:randomly", "-p", "no:asyncio", "-W", "error", "--junit-xml=j.xml", *options)
    result = pytester.runpytest_subprocess(*words)

    result.assert_outcomes(passed=4 - failed, failed=failed)
    assert result.ret == status
    result.stdout.fnmatch_lines(
        [
            "*parts that were not tested*",
            "  gap: the fault Crash('a', start=At(60)) never started*",
            "  warning: no fault of the kind Cut ever had an effect*",
            "  warning: no fault of the kind Partition ever had an effect*",
        ]
    )
    assert (pytester.path / "j.xml").read_text().count('name="kactors_warning"') >= 3


OPEN_WORLDS = """
import asyncio, pytest
from kactors.actors import World

async def leave_behind(_system, error):
    async def fail():
        raise error
    asyncio.create_task(fail())
    await asyncio.sleep(1)

@pytest.mark.parametrize("error", [AssertionError, LookupError, asyncio.CancelledError])
def test_it(error):
    world = World()
    world.add_host("a")
    world.call("a", leave_behind, error)
"""


def test_unhandled_errors_fail_a_test_whose_world_is_never_closed(pytester):
    pytester.makepyfile(OPEN_WORLDS)

    result = pytester.runpytest_subprocess("-p", "no:randomly")

    result.assert_outcomes(passed=1, failed=2)
    result.stdout.fnmatch_lines(
        ["E * nobody has handled LookupError at *", " * at 0.* s with seed 0:"], consecutive=True
    )


def test_an_inconclusive_test_that_may_fail_does_not_hide_a_failure(pytester):
    pytester.makepyfile("""
        import pytest, warnings
        from kactors.errors import UntestedWarning

        @pytest.mark.xfail
        def test_untested():
            warnings.showwarning("other", UserWarning, "file", 1, line="")
            warnings.warn("untested", UntestedWarning)

        def test_failure():
            assert False
    """)
    result = pytester.runpytest_subprocess("--kactors-strict")
    result.assert_outcomes(failed=2)
    assert result.ret == 1
