"""The decorator `simulate` searches seeds, and reduces a failure to the delays that it needs."""

import asyncio
import inspect
import re
import runpy
import sys
import threading  # noqa: TID251 - for the simulated threads of a test
import time  # noqa: TID251 - the virtual clock of a test
import warnings
from contextlib import suppress
from pathlib import Path
from unittest.mock import MagicMock, Mock, call

import pytest

from kactors import runtime
from kactors.errors import KactorsError
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.faults import UntestedWarning
from kactors.search.runner import Runner
from kactors.testing import simulate
from kactors.testing.sweeps.caller import MissingEvidence
from tests.guides.programs import GUIDES
from tests.programs.running import status_of
from tests.testing.sweeps.test_sweep import called_with, ids_in


async def trust_a_sleep():
    for _ in range(10):
        await asyncio.sleep(0.1)
    loading = asyncio.gather(asyncio.create_task(asyncio.sleep(0.0102)))
    await asyncio.sleep(0.0105)
    assert loading.done()


def failure_of(test, error=AssertionError, **options):
    with pytest.raises(error) as raised:
        simulate(**options)(test)()
    return raised


@simulate(seeds=3)
async def test_a_test_gets_fixtures_and_the_world_and_runs_in_virtual_time(tmp_path, world):
    await asyncio.sleep(1000)

    assert tmp_path.is_dir()
    assert 1000 <= world.time < 1001


def test_each_seed_has_a_world_of_its_own():
    seeds = []

    @simulate(seeds=4)
    async def test(world):
        seeds.append(world.seed)

    test()

    assert seeds == [0, 1, 2, 3]
    assert not inspect.iscoroutinefunction(test)


def test_a_race_is_reduced_to_one_delay_and_shown_among_the_steps_of_tasks():
    raised = failure_of(trust_a_sleep)

    report = raised.value.__notes__[-1]
    assert re.search(r"With seed \d+, [^,]* of client [^,]*\. Then the test failed", report)
    assert report.count("***") == 1
    assert re.search(
        r"ran the test up to `await asyncio.sleep\(0.0105\)` +\(test_simulate.py", report
    )
    assert [entry.name for entry in raised.traceback][-2:] == ["search_seeds", "trust_a_sleep"]


def test_a_replay_fails_in_the_same_way_and_passes_without_its_delay():
    report = failure_of(trust_a_sleep).value.__notes__[-1]
    token = re.search(r"replay=(.*)", report)[1]

    assert failure_of(trust_a_sleep, replay=token).value.__notes__[-1] == report
    simulate(replay=token.partition(":")[0] + ":")(trust_a_sleep)()


@pytest.mark.reports("run-repeated")
def test_a_replay_whose_delay_never_comes_does_not_pass():
    raised = failure_of(trust_a_sleep, KactorsError, replay="0:turn999")

    assert "faults never struck" in str(raised.value)


def test_the_warnings_of_a_test_reach_its_caller():
    async def test():
        warnings.warn("outdated", DeprecationWarning, stacklevel=1)

    with pytest.warns(DeprecationWarning, match="outdated"):
        simulate(seeds=1)(test)()


def test_the_example_of_the_manual_fails_as_it_shows():
    page = (GUIDES / "races.md").read_text()
    code, report = re.findall(r"```(?:py|text)\n(.*?)```", page, re.DOTALL)[:2]
    Path("test_cache.py").write_text(code)

    with pytest.raises(AssertionError) as raised:
        runpy.run_path("test_cache.py")["test_the_cache_is_loaded_in_time"]()

    assert report.partition("Report:")[0] in raised.value.__notes__[-1]


def test_ideal_timing_has_no_such_race():
    simulate(timing="ideal", seeds=10)(trust_a_sleep)()


def test_a_failure_that_needs_no_delay_says_so():
    async def test():
        raise KeyError("price")

    assert "With seed 0 and no delay at all" in failure_of(test, KeyError).value.__notes__[-1]


def test_a_deadlock_names_the_waiting_line():
    async def test():
        await asyncio.Event().wait()

    [_, waiting] = str(failure_of(test, KactorsError).value).splitlines()

    assert waiting.endswith("await asyncio.Event().wait()")


def test_a_cancellation_that_leaves_the_test_is_a_failure():
    async def test():
        (task := asyncio.create_task(asyncio.sleep(1))).cancel()
        await task

    report = failure_of(test, asyncio.CancelledError).value.__notes__[-1]

    assert "the test failed, with CancelledError at test_simulate.py" in report


def test_an_assertion_or_another_error_in_the_background_fails():
    async def in_background(error):
        async def fail():
            raise error

        tasks.append(asyncio.create_task(fail()))
        await asyncio.sleep(1)

    tasks = []
    failure_of(lambda: in_background(AssertionError()))
    with pytest.raises(AssertionError, match="nobody has handled KeyError"):
        simulate(seeds=2)(in_background)(KeyError())


@pytest.mark.parametrize("failing", [[2], range(2, 1000)])
def test_a_failure_that_depends_on_earlier_seeds_is_named(failing):
    runs = []

    async def test():
        runs.append(None)
        assert len(runs) not in failing

    assert "keep state from one seed to the next" in failure_of(test).value.__notes__[-1]


def test_a_test_can_skip_itself():
    async def test():
        pytest.skip("no database")

    failure_of(test, pytest.skip.Exception)


async def skip_if_late(world):
    assert world.seed != 99
    try:
        await trust_a_sleep()
    except AssertionError:
        pytest.skip("the machine is busy")


@pytest.mark.slow
@pytest.mark.reports("seeds-skipped")
def test_seeds_that_skip_are_counted_and_hide_no_later_failure():
    with pytest.warns(UntestedWarning, match=r"skipped itself with \d+ of 50 seeds") as caught:
        simulate(seeds=50)(skip_if_late)()
    assert status_of(caught) == 0
    late = int(str(caught[0].message).rpartition("seed ")[2].partition(".")[0])

    with called_with(seed=late):
        failure_of(skip_if_late, pytest.skip.Exception, seeds=1)
        assert "seed 99" in failure_of(skip_if_late).value.__notes__[-1]


def test_a_skip_does_not_hide_a_run_that_was_cut_off(monkeypatch):
    def is_late(runner):
        runner.cut_off.append(Notice("cut-off", "the time limit cut off the next seed"))
        return True

    monkeypatch.setattr(Runner, "is_late", is_late)

    with called_with(seed=4), pytest.raises((MissingEvidence, pytest.skip.Exception)) as raised:
        simulate(skip_if_late)()
    assert raised.type is MissingEvidence


@pytest.mark.parametrize(
    "options", [{"seeds": 0}, {"seeds": "5"}, {"timeout": -1}, {"timeout": "1s"}]
)
def test_an_invalid_argument_is_refused(options):
    with pytest.raises(KactorsError, match="give positive numbers"):
        simulate(**options)(trust_a_sleep)


async def have_two_bugs(world):
    assert world.seed not in {1, 2}
    assert world.seed != 3


def test_each_cause_is_reported_once_and_can_be_accepted_by_itself():
    with called_with(test="test", keep_going=True):
        errors = failure_of(have_two_bugs, ExceptionGroup, seeds=4).value.exceptions
    first, second = (error.__notes__[-1] for error in errors)
    assert "Cause 1 of 2, in 2 runs" in first

    with called_with(acceptance=Acceptance.of(ids_in(first))):
        assert "With seed 3" in failure_of(have_two_bugs).value.__notes__[-1]
    with called_with(acceptance=Acceptance.of(ids_in(first + second))):
        simulate(seeds=4)(have_two_bugs)()


@pytest.mark.parametrize("ending", [KeyboardInterrupt, pytest.skip.Exception])
def test_a_failure_survives_what_ends_a_later_seed(ending):
    async def test(world):
        assert world.seed
        world.simulation.kernel.call_at(0, end, None)
        await asyncio.sleep(1)

    def end(_):
        raise ending

    with called_with(keep_going=True):
        assert "seed 0" in failure_of(test, seeds=2).value.__notes__[-1]


def test_an_exit_with_status_0_is_a_failure():
    assert failure_of(lambda: sys.exit(0)).match("the test has exited")


def object_to(reason):
    raise AssertionError(reason)


async def fail_in_the_background_too():
    asyncio.get_running_loop().call_soon(object_to, "hidden")
    await asyncio.sleep(1)
    raise KeyError


async def fail_with_a_group():
    raise ExceptionGroup("both", [KeyError(), OSError("hidden")])


async def fail_beside_a_dead_program(world):
    world.add_host("db").run_program(lambda: {}["key"])
    await asyncio.sleep(1)
    object_to("hidden")


@pytest.mark.parametrize("replay", [None, "0:"])
@pytest.mark.parametrize(
    "test", [fail_in_the_background_too, fail_with_a_group, fail_beside_a_dead_program]
)
def test_an_accepted_error_hides_no_other_of_its_run(test, replay):
    with called_with(test="test", acceptance=Acceptance.of(["*KeyError*"])):
        error = failure_of(test, Exception, seeds=1, replay=replay).value
    assert "hidden" in str(error)

    both = Acceptance.of(["*KeyError*", *ids_in(error.__notes__[-1])])
    with called_with(acceptance=both), warnings.catch_warnings(action="ignore"):
        simulate(seeds=1, replay=replay)(test)()


def test_an_accepted_error_hides_no_error_in_the_background():
    async def test():
        asyncio.get_running_loop().call_soon(int, "hidden")
        await asyncio.sleep(1)
        raise KeyError

    known = Acceptance.of(["test-failed"])
    with called_with(acceptance=known), pytest.raises(AssertionError, match="hidden"):
        simulate(seeds=1)(test)()


def test_the_first_of_several_new_errors_is_the_failure(monkeypatch):
    errors = [KeyError("first"), ValueError("second")]
    monkeypatch.setattr(sys.modules[simulate.__module__], "run_to_end", lambda *_: (errors, ()))

    assert failure_of(trust_a_sleep, KeyError, seeds=1).value is errors[0]


def test_a_report_says_how_late_the_event_loop_was():
    async def trust_the_clock():
        loop = asyncio.get_running_loop()
        for _ in range(10):
            began = loop.time()
            await asyncio.sleep(0)
            assert loop.time() - began < 0.0005

    report = failure_of(trust_the_clock).value.__notes__[-1]

    assert float(re.search(r"the event loop of client was (\S+) ms late", report)[1]) > 0


@pytest.mark.parametrize(
    ("seeds", "failing", "summary"),
    [
        (1, None, "1 seed has passed."),
        (2, None, "2 seeds have passed."),
        (2, 1, "1 of 2 seeds passed."),
    ],
)
def test_the_summary_counts_the_seeds_that_have_passed(seeds, failing, summary):
    async def test(world):
        assert world.seed != failing

    display, found = MagicMock(), []
    with (
        called_with(display=display, keep_going=True, on_found=found.append),
        suppress(AssertionError),
    ):
        simulate(seeds=seeds)(test)()

    display.say.assert_called_with(summary)
    assert display.progress.return_value.__enter__.return_value.call_count >= seeds
    assert len(found) == (failing is not None)


def test_a_report_says_how_each_task_has_ended():
    async def test():
        asyncio.create_task(asyncio.sleep(9), name="the loser").cancel()
        await asyncio.create_task(asyncio.sleep(0), name="the winner")
        async with asyncio.timeout(1):
            await asyncio.sleep(9)

    report = failure_of(test, TimeoutError).value.__notes__[-1]

    for step in (
        "loser up to its cancellation",
        "winner up to its end",
        "timeout of the test",
        "test until it raised TimeoutError",
    ):
        assert f"ran the {step}\n" in report


def test_a_report_names_the_thread_that_was_interrupted_and_its_line():
    def test():
        def fill():
            if not len(cache):
                cache.append(None)

        cache = []
        threads = [threading.Thread(target=fill, name=name) for name in ("first", "second")]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert len(cache) == 1

    report = failure_of(test).value.__notes__[-1]

    assert re.search(r"\*\*\* (first|second) was interrupted at test_simulate.py:\d+", report)
    assert "up to `if not len(cache):`" in report


def test_a_replay_can_skip_itself():
    async def test():
        pytest.skip("not today")

    assert not hasattr(failure_of(test, pytest.skip.Exception, replay="0:").value, "__notes__")


def generating():
    yield


@pytest.mark.parametrize(
    ("test", "options"), [(generating, {}), (trust_a_sleep, {"timing": "rough"})]
)
def test_a_test_that_cannot_run_is_refused_when_it_is_decorated(test, options):
    with pytest.raises((KactorsError, ValueError), match=r"is a generator|is unknown"):
        simulate(**options)(test)


def test_pytest_sees_only_the_parameters_that_are_fixtures():
    assert [*inspect.signature(simulate(lambda tmp_path, world: (tmp_path, world))).parameters] == [
        "tmp_path"
    ]


@pytest.mark.parametrize(("is_late", "is_interrupted"), [(False, True), (True, False)])
def test_the_search_and_the_reduction_have_limits_and_only_ctrl_c_is_an_interrupt(
    is_late, is_interrupted, monkeypatch
):
    steps, module = Mock(), sys.modules[simulate.__module__]
    for name in ("limit", "begin", "end"):
        monkeypatch.setattr(Runner, name, getattr(steps, name))

    def shrink(runner, _test, failed, _runs):
        runner.shrinking_cut_short, runner.until = True, 0 if is_late else runner.until
        return failed.schedule, None

    async def test():
        raise KeyError

    monkeypatch.setattr(module, "shrink_in_time", shrink)
    with called_with(max_time_s=7, on_interrupt=steps.interrupt):
        failure_of(test, KeyError)

    assert steps.mock_calls[:4] == [
        call.limit(7),
        call.begin("seed 0"),
        call.end("seed 0"),
        call.limit(20),
    ]
    assert steps.interrupt.called == is_interrupted


@pytest.mark.parametrize(
    ("count", "words"),
    [(2, "client fired in one turn and TCP split a write"), (3, "the 3 delays")],
)
def test_two_delays_are_named_and_more_are_counted(count, words, monkeypatch):
    def delays(_world, _kept, note):
        for purpose in ("timers", "split", "event")[:count]:
            note(purpose, 0.5)
        return Mock(made=[])

    monkeypatch.setattr(sys.modules[simulate.__module__], "Delays", delays)

    async def test():
        raise KeyError

    report = failure_of(test, KeyError, replay="9:").value.__notes__[-1]

    assert words in report.partition("Then the test failed")[0]


@pytest.mark.parametrize(
    "wait", [runtime.sleep, lambda seconds: runtime.sleep_until(runtime.current_time() + seconds)]
)
def test_a_sleep_of_the_runtime_takes_its_time_in_a_test_without_actors(wait):
    async def nap():
        began = time.monotonic()
        await wait(100)
        assert 99.9 < time.monotonic() - began < 110

    simulate(seeds=2, timeout=200)(nap)()
    with pytest.raises(KactorsError, match="has not ended within its `timeout` of 5 s"):
        simulate(seeds=1, timeout=5)(nap)()


def test_a_timeout_of_the_runtime_is_refused_when_it_expires_in_a_test_without_actors():
    naps = []

    async def nap():
        with runtime.fail_after(5):
            await asyncio.sleep(naps.pop())

    naps[:] = [1, 1]
    simulate(seeds=1)(nap)()
    # A test that is killed and started again would pass with its second nap.
    naps[:] = [1, 1, 1, 60]
    with pytest.raises(KactorsError, match=r"has expired in .*: use asyncio\.timeout"):
        simulate(seeds=1)(nap)()


async def cancel_a_scope():
    with runtime.cancel_scope() as scope:
        scope.cancel()
        await asyncio.sleep(1)


async def fail_in_a_nursery():
    async def fail():
        await runtime.sleep(1)
        raise ValueError

    async with runtime.open_nursery() as nursery:
        nursery.start_soon(fail)
        await runtime.sleep(5)


@pytest.mark.parametrize("kill", [cancel_a_scope, fail_in_a_nursery])
def test_a_killed_test_gets_no_second_attempt(kill):
    worlds = []

    async def pass_the_second_time(world):
        if world not in worlds:
            worlds.append(world)
            await kill()

    with pytest.raises(KactorsError, match="the test was killed before its end"):
        simulate(seeds=1)(pass_the_second_time)()


def test_a_waiter_does_not_time_out_early_in_a_test_without_actors():
    async def wait():
        await runtime.waiter().wait_for(5, "late")

    with pytest.raises(KactorsError, match=r"cannot wait for an actor or in `Waiter\.wait_for`"):
        simulate(seeds=1)(wait)()
