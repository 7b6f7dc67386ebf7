"""Runs a marked test with `kactors.operators.scripted.seed_search`, and reports it to pytest."""

import gc
import signal
from collections.abc import Generator
from contextlib import contextmanager
from functools import partial
from threading import current_thread, main_thread  # noqa: TID251 - pytest's own process is real
from time import perf_counter  # noqa: TID251 - how long a test takes, which nothing in it sees
from typing import Any, Final

import attrs
import pytest
from _pytest.runner import runtestprotocol
from _pytest.skipping import evaluate_skip_marks

from kactors.errors import KactorsError
from kactors.evidence.verdict import judge
from kactors.operators.scripted import prepared
from kactors.operators.scripted.options import Options, options_of
from kactors.operators.scripted.records import Run
from kactors.operators.scripted.schedule import Aim, Replay
from kactors.operators.scripted.seed_search import SeedSearch
from kactors.operators.scripted.source import PytestSource
from kactors.plain_text import counted
from kactors.pytest_plugin.caller import node_id_of
from kactors.pytest_plugin.examples import has_examples
from kactors.pytest_plugin.progress import Progress, say_first
from kactors.pytest_plugin.regression_test import regression_test
from kactors.pytest_plugin.run import replay_command, run_once
from kactors.pytest_plugin.runs import detach_copy, prepare_for_copies, reserved_cores
from kactors.pytest_plugin.search_settings import SearchSettings
from kactors.pytest_plugin.verdicts import mark_reports
from kactors.search.pytest_runs import NEVER_STRUCK, save_files
from kactors.search.replay_file import source_text
from kactors.search.runner import Runner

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
        KeyboardInterrupt: the user or the system ends the test run; what is known of a failure is
            reported before.
    """
    hook = item.ihook
    hook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    began = perf_counter()
    progress = Progress(item)
    interim: list[Run] = []

    def log_reports(reports: list[pytest.TestReport]) -> None:
        for report in reports:
            if report.when == "call":
                report.duration = perf_counter() - began
            hook.pytest_runtest_logreport(report=report)

    interrupted = ""
    try:
        with _terminated_like_interrupted():
            call: Any = pytest.CallInfo.from_call(
                lambda: _reports(item, nextitem, marker, progress, interim),
                "call",
                (pytest.exit.Exception, KeyboardInterrupt),
            )
    except KeyboardInterrupt:
        interrupted = f"interrupted after: {progress.text}"
    finally:
        gc.unfreeze()
    progress.end(interrupted)
    if interrupted:
        if interim:
            test = _MarkedTest(item, options_of(marker.args, dict(marker.kwargs)), progress, [])
            log_reports(test.failed(interim[-1], interrupted, interim[-1]))
        raise KeyboardInterrupt(interrupted)  # a new one, as pytest describes all frames of it
    if call.excinfo is None:
        assert call.result is not None, "there is a result unless something was raised"
        log_reports(call.result)
    else:
        report = pytest.TestReport.from_item_and_call(item, call)
        if isinstance(call.excinfo.value, KactorsError):
            report.longrepr = f"{type(call.excinfo.value).__name__}: {call.excinfo.value}"
        log_reports([report])
    # Fixtures that an earlier test without the marker has set up in this process.
    end_fixtures = partial(item.session._setupstate.teardown_exact, nextitem)
    if (teardown := pytest.CallInfo.from_call(end_fixtures, "teardown", KeyboardInterrupt)).excinfo:
        log_reports([pytest.TestReport.from_item_and_call(item, teardown)])
    hook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)


@contextmanager
def _terminated_like_interrupted() -> Generator[None]:
    """Make SIGTERM end the test run as Ctrl-C does, with a summary."""
    if current_thread() is not main_thread():
        yield
        return
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, before)


def _reports(
    item: pytest.Item,
    nextitem: pytest.Item | None,
    marker: pytest.Mark,
    progress: Progress,
    interim: list[Run],
) -> list[pytest.TestReport]:
    """Run the test with its seeds; return pytest's reports.

    Args:
        interim: a list to which failures are added as they are found, the smallest last.
    """
    options = options_of(marker.args, dict(marker.kwargs))
    if options.live or evaluate_skip_marks(item) is not None:
        reports: list[Any] = runtestprotocol(item, log=False, nextitem=nextitem)
        for report in reports:
            if report.failed and options.live and hasattr(report.longrepr, "addsection"):
                report.longrepr.addsection("kactors", _LIVE)
        return reports
    progress("a cluster starts")
    test = _MarkedTest(item, options, progress, interim)
    test.prepare()
    option = item.config.getoption("--kactors-replay")
    if option is None:
        return test.all_seeds()
    replay = Replay.parse(option)
    if item.config.getoption("usepdb", False):
        run = test.run_here(replay)  # a debugger needs the terminal
    else:
        run = test.repeat(replay)
        if run.signature:
            return test.failed(run, f"seed {replay.seed}, as asked for")
        missing = [position for position in replay.kept or () if position not in run.facts.faults]
        if missing and not run.ended:
            raise KactorsError(
                f"--kactors-replay={replay}: the test has passed, but {len(missing)} of "
                f"{len(replay.kept or ())} {NEVER_STRUCK}. The test or the program does other "
                "things than when this was printed: run all seeds again"
            )
    return test.plain_reports(run)


def _cache_key(item: pytest.Item) -> str:
    """Return the key of pytest's cache under which the last failure of a test is stored."""
    return f"kactors/{item.nodeid.replace('/', '-').replace(':', '-')}"


class _MarkedTest:
    """A marked test with its runs.

    Args:
        interim: a list to which failures are added as they are found, the smallest last.
    """

    def __init__(
        self, item: pytest.Item, options: Options, progress: Progress, interim: list[Run]
    ) -> None:
        self._item = item
        self._options = options
        self._progress = progress
        self._interim = interim
        self._settings = settings = SearchSettings.of(item.config)
        runner, is_limited = Runner(), settings.max_time_s is not None
        runner.limit(settings.max_time_s)
        self._search = SeedSearch(
            self._run_in_copy,
            runner,
            partial(reserved_cores, settings.jobs),
            progress,
            self._on_news,
            faults=settings.faults if options.storm is not None else (),
            open_ended=is_limited and not settings.runs and not isinstance(options.seeds, tuple),
        )

    def prepare(self) -> None:
        """Prepare the cluster from which each run starts, unless there is one."""
        self._environment = prepared.environment_for(self._options)
        prepare_for_copies(self._item)
        # To search through a whole cluster for garbage takes longer than many a run, and gives each
        # copy of this process memory of its own.
        gc.freeze()

    def _run_in_copy(self, replay: Replay, *, aim: Aim, with_report: bool = False) -> Run:
        detach_copy(self._item)
        arguments = (self._item, self._environment, self._options, replay)
        return run_once(*arguments, with_report=with_report, aim=aim)

    def _on_news(self, news: Run | str) -> None:
        if isinstance(news, Run):
            self._interim.append(news)
        else:
            self._progress.text = news

    def run_here(self, replay: Replay) -> Run:
        """Execute a run in this process, which uses up its cluster."""
        aim = self._search.run_without_faults().facts.aim
        try:
            return run_once(self._item, self._environment, self._options, replay, aim=aim)
        finally:
            prepared.close()

    def repeat(self, replay: Replay) -> Run:
        """Repeat the run that a failure's report names."""
        self._search.run_without_faults()
        return self._search.run(replay)

    def all_seeds(self) -> list[pytest.TestReport]:
        """Run without random faults, then with each seed.

        If there are no random faults, the first run is that of the first seed.
        """
        seeds = self._seeds()
        calm = self._options.storm is None
        first = self._search.run_without_faults(seeds[0] if calm else 0)
        if first.signature:
            self._interim.append(first)
            return self.failed(first, self._without_drawn_faults(first))
        if first.ended or not seeds[calm:]:
            return self._judged_reports(first)
        result = self._search.search(self._in_order(seeds[calm:]), first)
        if result.repeated is None:
            return self._judged_reports(result.run)
        seed = result.run.replay.seed
        description = f"seed {seed} of {len(seeds)}, the first that fails"
        if isinstance(self._options.seeds, tuple):
            description = f"seed {seed}, the first of {len(seeds)} that fails"
        description += f"; shrunk in {counted(result.shrinking_runs, 'run')}"
        if case := self._search.aim.case(seed):
            description += f"\n{case.text}"
        return self.failed(result.run, description, result.repeated)

    def _judged_reports(self, run: Run) -> list[pytest.TestReport]:
        """Return the reports of a test of which no run failed, with the verdict of all its runs."""
        reports = self.plain_reports(run)
        if not run.ended:
            strict = self._item.config.getoption("--kactors-strict")
            mark_reports(reports, judge(run.facts.coverage, violated=False, strict=strict))
        return reports

    def _seeds(self) -> list[int]:
        """Return the requested seeds."""
        options = self._options
        if isinstance(options.seeds, tuple):
            return list(options.seeds)
        if options.storm is None and options.seeds == 1:  # a regression test, which has one run
            return [0]
        usual = options.seeds or (1 if has_examples(self._item) else _SEEDS)
        count = _UNLIMITED if self._search.open_ended else self._settings.runs or usual
        return list(range(self._settings.seed, self._settings.seed + count))

    def _without_drawn_faults(self, run: Run) -> str:
        """Return the description of a failure that happened without random faults."""
        if run.facts.own:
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

    def failed(self, run: Run, description: str, last: Run | None = None) -> list[Any]:
        """Return the reports of a failure, with everything needed to understand and repeat it.

        Args:
            run: the run that has failed.
            description: a sentence that tells which run it is.
            last: the same run, repeated with its HTML report; by default it is repeated here.
        """
        if run.replay.only:  # which the text of a replay cannot say
            run = attrs.evolve(run, replay=run.schedule)
        # The search runs without recording a report. Running again gives one, and shows whether the
        # failure repeats.
        last = last or self._search.run(run.replay, with_report=True)
        if last.signature != run.signature or last.facts.digest != run.facts.digest:
            description += (
                "\nThis run does not repeat: see `kactors verify --program` and the guide to "
                "programs"
            )
        shown = last if last.signature else run
        reports: list[Any] = self.plain_reports(shown)
        text = self._text(shown, description)
        calm = run.replay.kept == () and self._options.storm is not None
        for report in reports:
            if report.failed:
                if calm and not run.facts.own:
                    say_first(report, "This test fails without any drawn fault.")
                elif run.facts.faults and shown.facts.first_fault:
                    say_first(report, shown.facts.first_fault)
                if hasattr(report.longrepr, "addsection"):
                    report.longrepr.addsection("kactors", text)
                else:
                    report.longrepr = f"{report.longrepr}\n\n{text}"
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
        source = PytestSource(node_id_of(self._item))
        text = source_text(source, schedule, run.signature, run.message)
        parts += save_files(self._settings.replays, self._item.nodeid, text, facts.html)
        parts.append(f"Again:  {replay_command(self._item, run.replay)}")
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
