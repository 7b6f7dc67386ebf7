"""The kernel benchmark runs, and measures all its rows."""

import pytest
import trio  # noqa: TID251 - the baseline
import trio.testing  # noqa: TID251 - the baseline

from benchmarks import kernel
from kactors.runtime import sim
from tests.benchmarks.quick_runs import quick_report
from tests.work import lines_executed


@pytest.mark.slow
def test_every_case_stands_beside_its_baseline() -> None:
    """Six against trio, two against simpy."""
    report = quick_report(kernel)

    assert report["benchmark"] == "kernel"
    names = [row["baseline_name"] for row in report["rows"]]
    assert sorted(names) == ["simpy"] * 2 + ["trio"] * 6


def test_sleeping_and_waking_is_a_tenth_of_the_work_that_it_is_in_trio() -> None:
    clock = trio.testing.MockClock(autojump_threshold=0)

    ours = lines_executed(lambda: sim.run(kernel.our_sleeper, 500))
    trios = lines_executed(lambda: trio.run(kernel.trio_sleeper, 500, clock=clock))

    assert trios > 10 * ours
