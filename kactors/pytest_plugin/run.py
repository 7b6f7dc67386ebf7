"""One run of a test, with one seed, in a copy of this process."""

import shlex
import sys
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import attrs
import pytest
from _pytest.runner import runtestprotocol

from kactors.evidence.verdict import Coverage
from kactors.operators.scripted.cluster import Cluster, ProgramFails, Violated
from kactors.operators.scripted.injected_faults import FaultWithoutEffect
from kactors.operators.scripted.options import Options, options_of
from kactors.operators.scripted.records import Facts, Run
from kactors.operators.scripted.report import html
from kactors.operators.scripted.schedule import Aim, Replay, aim_at
from kactors.preloading import installed_modules
from kactors.pytest_plugin.caller import node_id_of
from kactors.pytest_plugin.examples import fork_examples, has_examples
from kactors.scenario.runner.run_environment import RunEnvironment

if TYPE_CHECKING:
    from kactors.operators.scripted.live import LiveCluster


@attrs.define
class Running:
    """The current run in this process, which the fixture needs."""

    environment: RunEnvironment
    options: Options
    replay: Replay
    with_report: bool
    aim: Aim
    cluster: Cluster | None = None
    #: The facts of a hypothesis example, which has run in a copy of its own.
    facts: Facts | None = None

    def recorded(self) -> Facts:
        """Return the records of the run."""
        cluster = self.cluster
        if self.facts is not None or cluster is None:
            text = "the test did not use the fixture `cluster` of kactors, so it had no faults"
            return self.facts or Facts(coverage=Coverage(untested={"cluster": text}))
        steps, faults = cluster.steps, cluster.faults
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
            cluster.coverage(),
        )


CURRENT: list[Running] = []


def run_once(
    item: pytest.Item,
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
    running = Running(environment, options, replay, with_report, aim)
    CURRENT[:] = [running]
    if not has_examples(item):  # each example is finished in its own copy
        item.runtest = partial(_call_and_finish, item.runtest, running)  # type: ignore[method-assign]  # only in this copy, and before the teardown
    item.config.pluginmanager.register(subtests := _Subtests())
    with fork_examples(item, running):
        # Without a next test, also the fixtures of module and session are torn down.
        reports = runtestprotocol(item, log=False, nextitem=None)
    for report in reports:
        if subtests.failure and report.when == "call" and report.passed:
            report.outcome, report.longrepr = "failed", subtests.failure.longrepr
    # A strict xfail has only passed unexpectedly if it does so with all seeds.
    failures = (report for report in reports if not report.longreprtext.startswith("[XPASS("))
    failed = next((report for report in failures if report.failed), None)
    if failed is None:  # an expected failure is one for which no further seed is needed
        failed = next(
            (report for report in reports if report.skipped and hasattr(report, "wasxfail")), None
        )
    if failed is not None and running.cluster is not None:
        running.cluster.violate(_message(failed))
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
        "" if failed is None else _message(failed),
    )


class _Subtests:
    """A pytest plugin that keeps the first failed subtest, which is not among a test's reports."""

    failure: pytest.TestReport | None = None

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note the result of a subtest."""
        if report.failed:
            self.failure = self.failure or report


def _call_and_finish(runtest: Callable[[], None], running: Running) -> None:
    """Call the test, and make the last checks of its cluster."""
    __tracebackhide__ = True
    runtest()
    try:
        if running.cluster is not None:
            running.cluster.finish()
    except (ProgramFails, FaultWithoutEffect, Violated) as problem:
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


def replay_command(item: pytest.Item, replay: Replay) -> str:
    """Return the shell command that repeats a run."""
    return f"pytest {shlex.quote(node_id_of(item))} --kactors-replay={replay}"


@contextmanager
def cluster_of(item: pytest.Item) -> "Generator[Cluster | LiveCluster]":
    """Return the cluster of the current run, for the fixture."""
    marker = item.get_closest_marker("kactors")
    assert marker is not None, "the fixture has looked"
    if marker.kwargs.get("live"):
        from kactors.operators.scripted.live import live_cluster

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
        replay_command(item, running.replay),
        running.aim,
        followed=running.with_report or running.replay.kept == (),
    )
    yield running.cluster
