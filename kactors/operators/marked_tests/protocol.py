"""Runs a pytest test that is marked ``@pytest.mark.kactors``, in place of pytest's own protocol.

Such a test drives a simulated cluster through the fixture ``cluster``. It is run many times: first
without random faults, and then once for each *seed*, from which that run's faults are *drawn*. Each
run takes place in a fork (a *copy*) of the pytest process, which has a started cluster. When a run
fails, it is *shrunk*: repeated with fewer faults, until only those are left that the failure needs.

`SeedSearch` makes these runs, and knows nothing of pytest. This module tells it how to run the
test, and turns the outcome into one set of pytest reports, so that the test counts once. The report
of a failure gets a section with its timeline, a regression test, and the command that repeats it.

Terms:

- `Options` are the arguments of the marker. ``storm`` selects the random faults; None means none.
- The *caller* has the ``--kactors-*`` options of the command line, and saves replay files.
- A `Replay` identifies a run: a seed, and which of its faults are ``kept`` (None for all).
- A `Run` is an outcome. It has pytest's reports, further ``facts``, and a ``signature`` that
  identifies its failure, or is empty. Failures with the same signature have one *cause*.
- An `Aim` records the steps of the run without faults, so that faults can be timed to hit them.
"""

import gc
from collections.abc import Sequence
from functools import partial
from time import perf_counter  # noqa: TID251 - how long a test takes, which nothing in it sees
from typing import Any, Final

import attrs
import pytest
from _pytest.runner import runtestprotocol
from _pytest.skipping import evaluate_skip_marks

from kactors.console.plain_text import counted
from kactors.errors import KactorsError
from kactors.evidence.verdict import Coverage, Evidence
from kactors.operators.marked_tests.examples import has_examples
from kactors.operators.marked_tests.regression_test import regression_test
from kactors.operators.marked_tests.run import run_once
from kactors.operators.marked_tests.runs import detach_copy, prepare_for_copies, reserved_cores
from kactors.operators.scripted import prepared
from kactors.operators.scripted.options import Options, options_of
from kactors.operators.scripted.records import Run
from kactors.operators.scripted.schedule import Aim, Replay
from kactors.operators.scripted.seed_search import SearchResult, SeedSearch
from kactors.operators.scripted.source import PytestSource
from kactors.pytest_plugin.caller import caller_of
from kactors.pytest_plugin.progress import Progress, say_first
from kactors.pytest_plugin.verdicts import mark_reports
from kactors.search.replay_file import source_text
from kactors.search.runner import Runner
from kactors.system.signals import no_lost_ctrl_c
from kactors.testing.sweeps.caller import replay_evidence

#: The number of seeds unless the marker or the command line gives one.
_SEEDS: Final = 20
#: The number of seeds if only the time is limited.
_UNLIMITED: Final = 10_000
_LIVE: Final = (
    "This test ran against a live cluster, in real time: the order of messages, names, and the\n"
    "moments at which faults meet a program differ each time, so nothing is shrunk or replayed."
)


def run_item(item: pytest.Item, nextitem: pytest.Item | None, marker: pytest.Mark) -> None:
    """Run a test that is marked ``kactors``, and report it as pytest does.

    Raises:
        KeyboardInterrupt: it was interrupted before it had found a failure.
    """
    hook = item.ihook
    hook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    began = perf_counter()
    progress = Progress(item)

    def log_reports(reports: list[pytest.TestReport]) -> None:
        for report in reports:
            if report.when == "call":  # it has the duration of one run, but stands for all
                report.duration = perf_counter() - began
            hook.pytest_runtest_logreport(report=report)

    try:
        # `CallInfo` catches errors of the search itself, which then fail only this test.
        call: Any = pytest.CallInfo.from_call(
            lambda: _reports(item, nextitem, marker, progress),
            "call",
            (pytest.exit.Exception, KeyboardInterrupt),
        )
    finally:
        gc.unfreeze()  # see `_MarkedTest.prepare`
        progress.end()
    if call.excinfo is None:
        assert call.result is not None, "there is a result unless something was raised"
        log_reports(call.result)
    else:
        report = pytest.TestReport.from_item_and_call(item, call)
        if isinstance(call.excinfo.value, KactorsError):
            report.longrepr = f"{type(call.excinfo.value).__name__}: {call.excinfo.value}"
        log_reports([report])
    # The runs have torn down their fixtures in their forks. Those that an earlier test without the
    # marker has set up in this process are torn down here, unless the next test needs them.
    end_fixtures = partial(item.session._setupstate.teardown_exact, nextitem)
    if (teardown := pytest.CallInfo.from_call(end_fixtures, "teardown", KeyboardInterrupt)).excinfo:
        log_reports([pytest.TestReport.from_item_and_call(item, teardown)])
    hook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)


def _reports(
    item: pytest.Item, nextitem: pytest.Item | None, marker: pytest.Mark, progress: Progress
) -> list[pytest.TestReport]:
    """Run the test with its seeds; return pytest's reports."""
    options = options_of(marker.args, dict(marker.kwargs))
    test = _MarkedTest(item, options, progress)
    # A test that is skipped, or runs against a live cluster, is run once in pytest's usual way.
    if options.live or evaluate_skip_marks(item) is not None:
        reports: list[Any] = runtestprotocol(item, log=False, nextitem=nextitem)
        for report in reports:
            if report.failed and options.live and hasattr(report.longrepr, "addsection"):
                report.longrepr.addsection("kactors", _LIVE)
        return reports
    progress("a cluster starts")
    with no_lost_ctrl_c():
        return test.reports()


def _add_section(report: Any, title: str, text: str) -> None:
    if hasattr(report.longrepr, "addsection"):
        report.longrepr.addsection(title, text)
    else:
        report.longrepr = f"{report.longrepr}\n\n{text}"


def _cache_key(item: pytest.Item) -> str:
    """Return the key of pytest's cache under which the last failure of a test is stored."""
    return f"kactors/{item.nodeid.replace('/', '-').replace(':', '-')}"


class _MarkedTest:
    """A marked test with its runs."""

    def __init__(self, item: pytest.Item, options: Options, progress: Progress) -> None:
        self._item = item
        self._options = options
        self._progress = progress
        self._caller = caller = caller_of(item)
        caller.on_search()
        runner = Runner()
        runner.limit(caller.max_time_s)
        # With a time limit, but no number of runs and no list of seeds, only time ends the search.
        is_open_ended = (
            caller.max_time_s is not None
            and not caller.runs
            and not isinstance(options.seeds, tuple)
        )
        self._search = SeedSearch(
            self._run_in_copy,
            runner,
            partial(reserved_cores, caller.jobs),
            progress,
            self._on_news,
            caller.causes(),
            faults=caller.faults if options.storm is not None else (),
            open_ended=is_open_ended,
            wants_faults=options.storm is not None,
        )

    def reports(self) -> list[pytest.TestReport]:
        """Make all runs, or the one that is to be replayed; return the test's reports.

        A failure that was found is reported even if Ctrl-C or an error ends the search later.
        """
        search, replay = self._search, self._caller.replay
        try:
            self.prepare()
            return self.all_seeds() if replay is None else self.replay(Replay.parse(replay))
        except KeyboardInterrupt:
            reason = f"interrupted after: {self._progress.text}"
            self._caller.on_interrupt()
        except KactorsError as problem:
            if not search.causes.new_failures:
                raise
            reason = f"the search has ended early: {problem}"
        if not search.causes.new_failures:
            # This is a new exception, because pytest would print every frame of the original one.
            raise KeyboardInterrupt(reason)
        runs = [failure.run.outcome for failure in search.causes.new_failures]
        failures = [self.failed(run, reason, repeated=run) for run in runs]  # no time to repeat
        return self._judged(SearchResult(runs[0], search.causes, Coverage()), failures)

    def prepare(self) -> None:
        """Prepare the cluster from which each run starts, unless there is one."""
        self._environment = prepared.environment_for(self._options)
        prepare_for_copies(self._item)
        # A garbage collection of the whole cluster takes longer than many runs do. It also writes
        # to every object, so the forks would share no memory.
        gc.freeze()

    def _run_in_copy(self, replay: Replay, *, aim: Aim, with_report: bool = False) -> Run:
        """Run the test once; `SeedSearch` calls this in a fork."""
        detach_copy(self._item)
        arguments = (self._item, self._caller, self._environment, self._options, replay)
        return run_once(*arguments, with_report=with_report, aim=aim)

    def _on_news(self, news: Run | str) -> None:
        """Show a message from the search, which is a progress text or a run that has failed."""
        if isinstance(news, str):
            self._progress.text = news
        elif news.finding is not None:
            self._caller.announce(news.finding, news.replay)

    def run_here(self, replay: Replay) -> Run:
        """Execute a run in this process, which uses up its cluster."""
        aim = self._search.run_without_faults().facts.aim
        try:
            return run_once(
                self._item, self._caller, self._environment, self._options, replay, aim=aim
            )
        finally:
            prepared.close()

    def replay(self, replay: Replay) -> list[pytest.TestReport]:
        """Repeat the run that a failure's report names."""
        if self._item.config.getoption("usepdb", False):
            return self.plain_reports(self.run_here(replay))  # a debugger needs the terminal
        self._search.run_without_faults()  # the faults of a seed are aimed at this run's steps
        run = self._search.run(replay)
        causes = self._caller.causes()
        for finding in run.findings:
            causes.add_failure(finding, run, len(run.facts.faults))
        # If the test passes, that means something only if all faults of the replay have begun.
        evidence = replay_evidence(has_struck=run.facts.faults.keys() >= set(replay.kept or ()))
        failures = [self.failed(run, f"seed {replay.seed}, as asked for")] if run.signature else []
        return self._judged(SearchResult(run, causes, Coverage(evidence=(evidence,))), failures)

    def all_seeds(self) -> list[pytest.TestReport]:
        """Run without random faults, then with each seed.

        If there are no random faults, the first run is that of the first seed.
        """
        seeds = self._seeds()
        if self._options.storm is None:
            first_seed, further_seeds = seeds[0], seeds[1:]
        else:
            first_seed, further_seeds = 0, seeds
        first = self._search.run_without_faults(first_seed)
        result = SearchResult(first, self._search.causes, first.facts.coverage)
        goes_on = bool(further_seeds) and not first.ended  # it has ended if the test skips itself
        if first.signature and not (goes_on and self._caller.keep_going):
            return self._judged(result, [self.failed(first, self._without_drawn_faults(first))])
        if goes_on:
            result = self._search.search(self._in_order(further_seeds), first)
        causes = zip(result.causes.with_headings(), result.shrunk, strict=True)
        failures = []
        for (heading, _), (smallest, repeated, shrinking_runs) in causes:
            description = heading + self._description(smallest, len(seeds), shrinking_runs)
            failures.append(self.failed(smallest, description, repeated))
        return self._judged(result, failures)

    def _description(self, run: Run, seeds: int, shrinking_runs: int) -> str:
        """Return the text that says which seed has failed, and at what its fault was aimed."""
        seed = run.replay.seed
        if self._caller.keep_going:
            description = f"seed {seed}"
        elif isinstance(self._options.seeds, tuple):
            description = f"seed {seed}, the first of {seeds} that fails"
        else:
            description = f"seed {seed} of {seeds}, the first that fails"
        description += f"; shrunk in {counted(shrinking_runs, 'run')}"
        if run.facts.faults and (case := self._search.aim.case(seed)):
            description += f"\n{case.text}"
        return description

    def _judged(
        self, result: SearchResult, failures: Sequence[list[Any]] = ()
    ) -> list[pytest.TestReport]:
        """Return the test's reports with the verdict of all its runs.

        Even without a failure, the verdict is inconclusive if the runs have not tested enough, for
        example because no fault had an effect. `Coverage` has the evidence for that.

        Args:
            failures: the reports of each new cause, which are joined, as a test has one result.
        """
        reports = failures[0] if failures else self.plain_reports(result.run)
        failed = [report for others in failures for report in others if report.failed]
        for report in failed:
            if report not in reports:
                _add_section(failed[0], "another cause", report.longreprtext)
        if result.run.ended and not failed:
            return reports
        was_called = any(report.when == "call" for report in reports)
        evidence = Evidence(
            "test-called",
            "the setup of the test has failed: correct the error in its fixtures; "
            "`pytest --setup-show` lists them up to the one that fails",
            was_called,
        )
        judgement = self._caller.judge(
            Coverage() if failed else result.coverage.requiring(evidence),
            result.causes.findings,
            lost=result.lost,
            strict=self._item.config.getoption("--kactors-strict"),
        )
        mark_reports(reports, judgement, "call" if was_called else "setup")
        return reports

    def _seeds(self) -> list[int]:
        """Return the requested seeds."""
        options = self._options
        if isinstance(options.seeds, tuple):  # the marker lists the seeds, and not their number
            return list(options.seeds)
        if options.storm is None and options.seeds == 1:  # a regression test, which has one run
            return [0]
        if self._search.open_ended:
            count = _UNLIMITED
        elif self._caller.runs:
            count = self._caller.runs
        elif options.seeds:
            count = options.seeds
        elif has_examples(self._item):  # hypothesis already runs the test many times
            count = 1
        else:
            count = _SEEDS
        return list(range(self._caller.seed, self._caller.seed + count))

    def _without_drawn_faults(self, run: Run) -> str:
        """Return the description of a failure that happened without random faults."""
        if run.facts.own:  # the faults of `cluster.inject`
            return "it fails with the faults that it injects"
        if self._options.storm is None:
            return "it fails without any fault"
        return "it fails without any drawn fault"

    def _in_order(self, seeds: list[int]) -> list[int]:
        """Return the seeds in order; with ``--lf`` and ``--ff`` the last failure comes first."""
        config = self._item.config
        is_again = config.getoption("lf", False) or config.getoption("failedfirst", False)
        if is_again and (known := config.cache.get(_cache_key(self._item), None)):
            return list(dict.fromkeys([Replay.parse(known).seed, *seeds]))
        return seeds

    # -- reports -----------------------------------------------------------------------------

    def plain_reports(self, run: Run) -> list[pytest.TestReport]:
        """Return the reports of a run as pytest made them."""
        hook = self._item.config.hook
        return [
            hook.pytest_report_from_serializable(config=self._item.config, data=data)
            for data in run.reports
        ]

    def failed(self, run: Run, description: str, repeated: Run | None = None) -> list[Any]:
        """Return the reports of a failure, with everything needed to understand and repeat it.

        Args:
            run: the run that has failed.
            description: a sentence that tells which run it is.
            repeated: the same run, repeated with its HTML report; by default it is repeated here.
        """
        # The text of a replay cannot restrict the kinds of faults, so it lists the faults instead.
        if run.replay.only:
            run = attrs.evolve(run, replay=run.schedule)
        # The search runs without recording a report. Running again gives one, and shows whether the
        # failure repeats.
        repeated = repeated or self._search.run(run.replay, with_report=True)
        # The digest is a hash of all simulated messages.
        if repeated.signature != run.signature or repeated.facts.digest != run.facts.digest:
            description += (
                "\nThis run does not repeat: see `kactors verify --program` and the guide to "
                "programs"
            )
        shown = repeated if repeated.violation == run.violation else run
        reports: list[Any] = self.plain_reports(shown)
        text = self._text(shown, description)
        needs_no_drawn_fault = run.replay.kept == () and self._options.storm is not None
        for report in reports:
            if report.failed:
                if needs_no_drawn_fault and not run.facts.own:
                    say_first(report, "This test fails without any drawn fault.")
                elif run.facts.faults and shown.facts.first_fault:
                    say_first(report, shown.facts.first_fault)
                _add_section(report, "kactors", text)
            report.user_properties.append(("kactors_replay", str(run.replay)))
        if cache := getattr(self._item.config, "cache", None):
            cache.set(_cache_key(self._item), str(run.replay))
        return reports

    def _text(self, run: Run, description: str) -> str:
        """Return the failure's section: faults, timeline, how to repeat the run and to keep it."""
        facts = run.facts
        parts = [description, ""]
        if facts.own:
            parts += ["Faults of the test itself:", *(f"    {fault}" for fault in facts.own), ""]
        parts += ["Timeline:", facts.timeline, ""]
        if facts.failed_calls:
            parts += ["Failed calls:", *facts.failed_calls, ""]
        if facts.faults:
            parts += [self._regression_test(run), ""]
        schedule = run.schedule if run.replay.kept is None else run.replay
        assert run.finding is not None, "it has failed"
        text = source_text(
            PytestSource(self._caller.test), schedule, run.signature, str(run.finding)
        )
        parts.append(self._caller.save_cause(run.finding, run.replay, text, facts.html))
        return "\n".join(parts)

    def _regression_test(self, run: Run) -> str:
        """Return a regression test with these faults; only the faults if there is no such test."""
        facts = run.facts
        marker = self._item.get_closest_marker("kactors")
        assert marker is not None, "the test is run because it is marked"
        code = regression_test(self._item, marker.kwargs, facts.chance_seed, facts.parts)
        if code:
            return f"Regression test, for this file or one beside it:\n\n{code}\n"
        faults = "".join(f"\n    {fault}," for fault in facts.faults.values())
        return f"Schedule:\ncluster.inject({faults}\n)"
