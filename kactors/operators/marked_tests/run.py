"""One run of a test, with one seed, in a copy of this process."""

import sys
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from itertools import filterfalse
from pathlib import Path
from typing import Final

import attrs
import pytest
from _pytest.runner import runtestprotocol

from kactors.evidence.notice import Notice, without_details
from kactors.evidence.verdict import Coverage
from kactors.faults.names import name_of
from kactors.interpreter.preloading import installed_modules
from kactors.operators.marked_tests.examples import fork_examples, has_examples
from kactors.operators.scripted.cluster import Cluster, ProgramFails, Violated
from kactors.operators.scripted.injected_faults import FaultWithoutEffect
from kactors.operators.scripted.options import Options, options_of
from kactors.operators.scripted.records import Facts, Run
from kactors.operators.scripted.report import html
from kactors.operators.scripted.schedule import Aim, Replay, aim_at
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.runner.timeline import fault_spans
from kactors.testing.sweeps.caller import Caller
from kactors.testing.sweeps.causes import finding_of, parts_of
from kactors.testing.sweeps.named_faults import missing_kinds, never_started
lazy from kactors.operators.scripted.live import LiveCluster, live_cluster

_HAS_NO_STORM: Final = "its marker has storm=None, so run it without --kactors-fault"
_NOT_DRAWN: Final = (
    "no seed had one, so raise --kactors-runs, give the marker a storm that has it, or leave it "
    "out of --kactors-fault"
)


@attrs.define
class Running:
    """The current run in this process, which the fixture needs."""

    environment: RunEnvironment
    options: Options
    replay: Replay
    with_report: bool
    aim: Aim
    command: str
    #: The kinds of faults that ``--kactors-fault`` names.
    named_kinds: tuple[str, ...] = attrs.field(default=(), kw_only=True)
    cluster: Cluster | None = None
    #: The facts of a hypothesis example, which has run in a copy of its own.
    facts: Facts | None = None
    #: The cause of the next failure, if its exception has lost the traceback that shows it.
    finding: Notice | None = None
    #: All that had gone wrong at the time of a failure, also in the background.
    further: list[Notice] = attrs.field(factory=list)

    def note_further(self, error: BaseException) -> None:
        """Keep the other causes of a failure, which count if its own is accepted."""
        environment = self.environment
        self.further += [violation.finding for violation in environment.violations]
        self.further += [one.notice for one in environment.world.simulation.unhandled.findings()]
        if isinstance(error, BaseExceptionGroup):
            self.further += map(finding_of, parts_of(error))

    def recorded(self) -> Facts:
        """Return the records of the run."""
        cluster = self.cluster
        if self.facts is not None or cluster is None:
            text = (
                "the test did not use the fixture `cluster` of kactors, so it had no faults: add "
                "the argument `cluster` to it, or remove the marker"
            )
            warning = Notice("fault-never-started", text, fault="storm")
            return self.facts or Facts(coverage=Coverage(untested={"cluster": warning}))
        steps, faults, clock = cluster.steps, cluster.faults, self.environment.clock
        return Facts(
            {position: repr(fault) for position, fault in faults.begun().items()},
            cluster.timeline.text(faults.injectors),
            cluster.simulated.world.digest,
            html(cluster, self.environment, self.replay) if self.with_report else "",
            faults.own(),
            Aim() if steps is None else aim_at(cluster.writers, steps.parts),
            faults.by_part(),
            cluster.chance_seed,
            tuple(cluster.failed_calls.lines()),
            cluster.timeline.first_fault(faults.injectors),
            self._coverage_of(cluster),
            any(span.has_struck for one in faults.injectors for span in fault_spans(one, clock)),
        )

    def _coverage_of(self, cluster: Cluster) -> Coverage:
        """Return what the run has tested; a named kind of fault is a gap unless some run has it."""
        spans = (span for injector in cluster.faults.injectors for span in injector.spans())
        started = {name_of(type(span.fault)) for span in spans}
        reason = _HAS_NO_STORM if self.options.storm is None else _NOT_DRAWN
        gaps = {
            f"kind {name}": never_started(name, reason)
            for name in missing_kinds(self.named_kinds, started)
        }
        coverage = cluster.coverage()
        return attrs.evolve(coverage, untested={**coverage.untested, **gaps})


CURRENT: list[Running] = []


def run_once(
    item: pytest.Item,
    caller: Caller,
    environment: RunEnvironment,
    options: Options,
    replay: Replay,
    *,
    aim: Aim,
    with_report: bool = False,
) -> Run:
    """Run a test's setup, call and teardown; only in a copy of the process, and only once.

    Args:
        with_report: whether to draw the HTML report, too.
        aim: the record of the run without faults.
    """
    before = tuple(sys.modules)
    command = caller.command(replay)
    running = Running(
        environment, options, replay, with_report, aim, command, named_kinds=caller.faults
    )
    CURRENT[:] = [running]
    if not has_examples(item):  # each example is finished in its own copy
        item.runtest = partial(_call_and_finish, item.runtest, running)  # type: ignore[method-assign]  # only in this copy, and before the teardown
    item.config.pluginmanager.register(failures := _Failures(running))
    with fork_examples(item, running):
        # Without a next test, also the fixtures of module and session are torn down.
        reports = runtestprotocol(item, log=False, nextitem=None)
    failed, finding, accepted = None, None, []
    further = [caller.scoped(cause) for cause in running.further]
    for report, cause in failures.findings(caller):
        if running.cluster is not None:
            running.cluster.violate(str(cause))
        if report.failed and caller.accepts(cause):
            report.outcome, report.longrepr = "passed", None
            accepted.append(cause)
        elif failed is None or (report.failed and not failed.failed):
            failed, finding = report, cause
    if accepted and failed is None:  # which must not hide what else has gone wrong in this run
        accepted += filter(caller.accepts, further)
        if (finding := next(filterfalse(caller.accepts, further), None)) is not None:
            failed = reports[-2]  # the phase before the teardown
            failed.outcome, failed.longrepr = "failed", str(finding)
    if failed is not None and failed.failed and failed not in reports:  # that of a subtest
        for report in reports:
            if report.when == "call":
                report.outcome, report.longrepr = "failed", failed.longrepr
    facts = running.recorded()
    spaces = sys.modules.get("kactors.programs.imports.module_space")
    hook = item.config.hook
    return Run(
        replay,
        tuple(hook.pytest_report_to_serializable(config=item.config, report=r) for r in reports),
        "" if failed is None else _signature(failed),
        any(report.skipped for report in reports),
        facts,
        installed_modules(before),
        () if spaces is None else spaces.used(),
        finding,
        tuple(accepted),
    )


class _Failures:
    """A pytest plugin that keeps the failures of a test's phases and subtests with their causes."""

    def __init__(self, running: Running) -> None:
        self._running = running
        self._failures: list[tuple[pytest.TestReport, Notice]] = []

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Note a failure, even an expected one, after which no further seed is needed."""
        report = yield
        if call.excinfo and (report.failed or hasattr(report, "wasxfail")):
            self._failures.append((report, self._running.finding or finding_of(call.excinfo.value)))
            self._running.finding = None
            self._running.note_further(call.excinfo.value)
        # A strict xfail has only passed unexpectedly if it does so with all seeds.
        elif report.failed and not report.longreprtext.startswith("[XPASS("):
            message = without_details(_message(report))
            self._failures.append((report, Notice("test-failed", "", message=message)))
        return report

    def findings(self, caller: Caller) -> list[tuple[pytest.TestReport, Notice]]:
        """Return each failed report with its finding."""
        return [
            (report, caller.scoped(cause).reworded(_message(report)))
            for report, cause in self._failures
        ]


def _call_and_finish(runtest: Callable[[], None], running: Running) -> None:
    """Call the test, and make the last checks of its cluster."""
    __tracebackhide__ = True
    runtest()
    try:
        if running.cluster is not None:
            running.cluster.finish()
    except (ProgramFails, FaultWithoutEffect, Violated) as problem:
        running.finding = finding_of(problem)
        raise pytest.fail.Exception(str(problem), pytrace=False) from None


def _message(report: pytest.TestReport) -> str:
    """Return a failed test's message in one line."""
    crash = getattr(report.longrepr, "reprcrash", None)
    text = str(report.longrepr) if crash is None else crash.message
    return next(iter(text.strip().splitlines()), "the test has failed")


def _signature(report: pytest.TestReport) -> str:
    """Return phase, exception type and line, by which the same failure is recognized."""
    crash = getattr(report.longrepr, "reprcrash", None)
    if crash is None:
        return f"{report.when}: {str(report.longrepr).strip().splitlines()[-1:]}"
    kind = crash.message.partition(":")[0].partition("\n")[0]
    kind = kind if kind.replace(".", "").isidentifier() else "AssertionError"
    return f"{report.when}: {kind} at {Path(crash.path).name}:{crash.lineno}"


@contextmanager
def cluster_of(item: pytest.Item) -> "Generator[Cluster | LiveCluster]":
    """Return the cluster of the current run, for the fixture."""
    marker = item.get_closest_marker("kactors")
    assert marker is not None, "the fixture has looked"
    if marker.kwargs.get("live"):
        with live_cluster(options_of((), dict(marker.kwargs)), Path(item.path).parent) as live:
            yield live
        return
    running = CURRENT[0]
    running.cluster = Cluster(
        running.environment,
        running.options,
        running.replay,
        Path(item.path),
        item.name,
        running.command,
        running.aim,
        followed=running.with_report or running.replay.kept == (),
    )
    yield running.cluster
