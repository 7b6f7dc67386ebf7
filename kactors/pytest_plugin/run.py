"""One run of a test, with one seed, in a copy of this process."""

import shlex
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import attrs
import pytest
from _pytest.runner import runtestprotocol

from kactors.operators.scripted.cluster import Cluster, ProgramFails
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
    cluster: Cluster | None = None
    #: The facts of a hypothesis example, which has run in a copy of its own.
    facts: Facts | None = None
    aim: Aim = attrs.field(factory=Aim)

    def recorded(self) -> Facts:
        """Return the records of the run."""
        cluster = self.cluster
        if self.facts is not None or cluster is None:
            return self.facts or Facts()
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
    with_report: bool = False,
    aim: Aim | None = None,
) -> Run:
    """Run a test's setup, call and teardown; only in a copy of the process, and only once.

    Args:
        with_report: whether to draw the HTML report, too.
        aim: the record of the run without faults.
    """
    before = tuple(sys.modules)
    running = Running(environment, options, replay, with_report, aim=aim or Aim())
    CURRENT[:] = [running]
    with fork_examples(item, running), _faults_checked(item, running):
        reports = runtestprotocol(item, log=False, nextitem=_sibling(item))
    failed = next((report for report in reports if report.failed), None)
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


@contextmanager
def _faults_checked(item: pytest.Item, running: Running) -> Generator[None]:
    """Make a passed test fail if a program cannot run, or an injected fault had no effect."""
    if has_examples(item):  # each example checks its own
        yield
        return
    runtest = item.runtest

    def run_and_check_faults() -> None:
        __tracebackhide__ = True
        runtest()
        text = ""
        if running.cluster is not None:
            try:
                running.cluster.check_assertions()
                running.cluster.check_programs()
                running.cluster.faults.check()
            except (ProgramFails, FaultWithoutEffect) as problem:
                text = str(problem)
        if text:
            pytest.fail(text, pytrace=False)

    item.runtest = run_and_check_faults  # type: ignore[method-assign]
    try:
        yield
    finally:
        item.runtest = runtest  # type: ignore[method-assign]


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


class _Sibling:
    """Replaces pytest's next test, so that fixtures of module and session are not torn down."""

    def __init__(self, item: pytest.Item) -> None:
        self._item = item

    def listchain(self) -> list[Any]:
        """Return the parent nodes, as pytest's nodes do."""
        return self._item.listchain()[:-1]


def _sibling(item: pytest.Item) -> Any:
    return _Sibling(item)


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
