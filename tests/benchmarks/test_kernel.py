"""The kernel benchmark runs, compares like with like, and keeps its contract."""

from typing import Any

import pytest
import simpy
import trio  # noqa: TID251 - the baseline
import trio.testing  # noqa: TID251 - the baseline

from benchmarks import kernel
from kactors.runtime import current_time, sim
from tests.benchmarks.quick_runs import follows, quick_report
from tests.work import lines_executed


@pytest.fixture(scope="module")
def report() -> Any:
    """Return the JSON of one quick run."""
    return quick_report(kernel)


@pytest.mark.slow
def test_every_case_stands_beside_its_baseline(report: Any) -> None:
    """Six against trio, two against simpy."""
    assert report["benchmark"] == "kernel"
    names = [row["baseline_name"] for row in report["rows"]]
    assert sorted(names) == ["simpy"] * 2 + ["trio"] * 6


@pytest.mark.slow
def test_every_row_has_a_ratio_that_follows_from_its_numbers(report: Any) -> None:
    """Above one is better: fewer nanoseconds, or more events a second."""
    for row in report["rows"]:
        assert follows(row, "higher" if row["unit"] == "events/s" else "lower")


def test_sleeping_and_waking_is_a_tenth_of_the_work_that_it_is_in_trio() -> None:
    clock = trio.testing.MockClock(autojump_threshold=0)

    ours = lines_executed(lambda: sim.run(kernel.our_sleeper, 500))
    trios = lines_executed(lambda: trio.run(kernel.trio_sleeper, 500, clock=clock))

    assert trios > 10 * ours


def test_all_three_sleep_the_same() -> None:
    """The simulated time that the tasks take is that of the longest, in all worlds."""
    delays = kernel.random_delays(20, 10)
    longest = max(map(sum, delays))

    async def ours() -> float:
        await kernel.our_sleepers(delays)
        return current_time()

    async def trios() -> float:
        began = trio.current_time()
        await kernel.trio_sleepers(delays)
        return trio.current_time() - began

    def simpys() -> float:
        with pytest.MonkeyPatch.context() as patch:
            env = simpy.Environment()
            patch.setattr(simpy, "Environment", lambda: env)
            kernel.simpy_sleepers(delays)
            return float(env.now)

    assert sim.run(ours) == pytest.approx(longest)
    assert trio.run(trios, clock=trio.testing.MockClock(autojump_threshold=0)) == pytest.approx(
        longest
    )
    assert simpys() == pytest.approx(longest)
