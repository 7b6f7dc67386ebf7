"""A limit of a search also holds within a run."""

import signal
import subprocess
import sys
from functools import partial
from time import monotonic  # noqa: TID251 - the limits are real time

import pytest

from kactors.actors import World
from kactors.programs.current import is_switching
from kactors.programs.processes import thread
from kactors.search.campaign import Campaign
from kactors.search.limits import Limits, TimeUp, family_cpu_s
from kactors.search.runner import Job, Runner


def spin():
    while True:
        pass


@pytest.mark.slow
@pytest.mark.parametrize(("name", "clock"), [("until", monotonic), ("until_cpu_s", family_cpu_s)])
def test_either_limit_interrupts_an_endless_loop_and_leaves_the_earlier_handler(name, clock):
    before = signal.getsignal(signal.SIGALRM)
    with pytest.raises(TimeUp), Limits(**{name: clock()}, grace_s=0).enforced():
        spin()
    assert signal.getsignal(signal.SIGALRM) is before


@pytest.mark.slow
def test_the_trace_function_of_interrupted_code_is_not_restored():
    def spin_traced():
        sys.settrace(lambda *_: None)
        try:
            spin()
        finally:
            sys.settrace(before)

    before = sys.gettrace()
    with pytest.raises(TimeUp), Limits(until=monotonic(), grace_s=0).enforced():
        spin_traced()
    assert sys.gettrace() is before


@pytest.mark.slow
def test_the_cpu_time_of_a_copy_counts_and_its_run_is_named():
    runner = Runner(until_cpu_s=family_cpu_s() + 0.2, grace_s=0)
    with runner.searching():
        list(runner.run_in_copies([Job("the loop", spin, print)], 1))

    assert (runner.out_of_time, runner.interrupted, runner.complete) == (True, False, True)
    judgement = runner.judge(Campaign())
    assert judgement.verdict == "inconclusive"
    assert judgement.warnings[0].startswith("the time limit cut off the loop after ")


@pytest.mark.parametrize(
    ("earlier", "seconds", "is_complete"),
    [("slow", 9, False), ("quick", 9, True), ("quick", 59, False)],
)
def test_the_first_run_of_a_subject_gets_longer_before_it_may_be_endless(
    monkeypatch, earlier, seconds, is_complete
):
    monkeypatch.setattr("kactors.search.runner.monotonic", iter([0, 1, 1, 1 + seconds]).__next__)
    runner = Runner()
    with runner.searching():
        runner.begin("the first", earlier)
        runner.end("the first")
        runner.begin("the second", "slow")
        raise TimeUp

    assert runner.complete == is_complete
    assert runner.cut_off + runner.skipped == [
        (
            f"the time limit cut off the second after {seconds} s"
            ": look for an endless loop, or raise --max-time (in pytest, --kactors-max-time)"
        )
    ]


@pytest.mark.slow
def test_each_job_is_finished_with_its_own_result():
    results = {}
    jobs = [Job(str(n), partial(pow, n, 2), partial(results.__setitem__, n)) for n in range(4)]
    assert len(list(Runner().run_in_copies(jobs, 2))) == 4
    assert results == {0: 0, 1: 1, 2: 4, 3: 9}


def test_no_limit_is_raised_while_a_program_is_being_entered_or_left(monkeypatch):
    def swap(*running):
        seen["switch"] = is_switching(sys._getframe())
        return original(*running)

    seen, original = {}, thread.swap_running
    monkeypatch.setattr(thread, "swap_running", swap)
    with World(seed=1) as world:
        world.add_host("a").run_program(lambda: seen.update(own=is_switching(sys._getframe())))
        world.run_for(1.0)

    assert seen == {"switch": True, "own": False}


def test_the_timer_repeats_because_a_look_during_a_kill_cannot_set_it():
    with Limits(until=1e12).enforced():
        assert signal.getitimer(signal.ITIMER_REAL)[1] > 0
        signal.raise_signal(signal.SIGALRM)
        assert signal.getitimer(signal.ITIMER_REAL)[1] > 0


@pytest.mark.slow
def test_the_timer_of_a_limit_imports_nothing():
    """It may interrupt the import of the same module."""
    program = """if True:
        import signal, sys
        from time import monotonic
        from kactors.search.limits import Limits
        with Limits(until=monotonic() + 60).enforced():
            before = set(sys.modules)
            signal.raise_signal(signal.SIGALRM)
            print(*sys.modules.keys() - before)
    """

    assert subprocess.check_output([sys.executable, "-c", program], text=True).split() == []
