"""``kactors compare``: a scenario with the built-in controllers, and with other programs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO

import click

from kactors.cli.common.detail import at_detail, detail_option
from kactors.cli.common.options import json_option, replay_seed_option
from kactors.cli.common.output import echo, echo_notices
from kactors.cli.common.progress import StatusLine, say_interrupted
from kactors.cli.common.scenarios import ScenarioFile, broken_files_end
from kactors.cli.common.searching import search_errors
from kactors.cli.common.shared_options import accept_options, fault_option, max_time_option
from kactors.console.safe_output import is_stdout, write_json
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.search.limits import Limits, TimeUp
from kactors.search.overruns import cut_off_text
from kactors.system.signals import interrupts
lazy from kactors.cluster.errors import ClusterError
lazy from kactors.programs.errors import ProgramError
lazy from kactors.scenario.comparison import Comparison
lazy from kactors.scenario.comparison import compare as compare_runs
lazy from kactors.scenario.loader import load, located
lazy from kactors.scenario.report.comparison_text import comparison_lines
lazy from kactors.scenario.runner.run_environment import RunEnvironment
lazy from kactors.scenario.storms.selection import with_only_faults


@click.command()
@click.argument("scenario", type=ScenarioFile())
@click.option(
    "--controllers",
    metavar="COMMAND",
    default="",
    help="Program to run as the controller manager, such as ./kube-controller-manager.",
)
@click.option(
    "--scheduler",
    metavar="COMMAND",
    default="",
    help="Program to run as the scheduler, such as ./kube-scheduler.",
)
@replay_seed_option
@fault_option(default_text="those of the scenario")
@max_time_option()
@detail_option
@click.option(
    "--kind",
    "kinds",
    metavar="RESOURCE",
    multiple=True,
    help="Compare only these objects, such as pods. Can be repeated.  [default: all]",
)
@accept_options
@json_option
@click.pass_context
def compare(
    context: click.Context,
    scenario: Path,
    controllers: str,
    scheduler: str,
    seed: int | None,
    faults: tuple[str, ...],
    max_time: float | None,
    detail: str | None,
    kinds: tuple[str, ...],
    acceptance: Acceptance,
    json_file: IO[str] | None,
) -> None:
    """Compare the built-in controllers with those of a program.

    SCENARIO is a file, or a name that `kactors list` shows. It is run twice with the same seed and
    faults: once with the built-in components, and once with the given programs in their place,
    such as those of a Kubernetes release. Then the final states are compared: goals, objects, and
    the reasons of Events. Generated names, addresses and times are ignored, and so are warnings if
    there are faults.

    Ctrl-C and --max-time end the command with the results so far.

    Examples:
      kactors compare rolling-update --controllers ./kube-controller-manager
      kactors compare my_scenario.py --scheduler ./kube-scheduler --seed 7 --json -

    Exit status:
      0  the final states are the same
      1  they differ
      2  usage error, an invalid file, or a program that cannot replace the component
      3  inconclusive: a part of the scenario was not tested, or the command was ended early
    """
    if not controllers and not scheduler:
        raise click.UsageError("give --controllers COMMAND, --scheduler COMMAND, or both", context)
    limits = Limits()
    limits.limit(max_time)
    with search_errors(), broken_files_end(context), _in_time(limits, json_file):
        loaded = at_detail(load(scenario), detail, None)
        comparison: Comparison | str
        chosen = seed if seed is not None else loaded.seed or 0
        with interrupts() as interrupted, StatusLine() as line:

            def look(environment: RunEnvironment) -> bool:
                """Display the progress; return whether the run was interrupted."""
                programs = environment.scenario.topology.replaced.values()
                variant = (
                    f"with {' and '.join(programs)}" if programs else "with built-in components"
                )
                line.show(f"{loaded.scenario.name} {variant}: {environment.progress}")
                return interrupted() or limits.is_late()

            with located(loaded.path, loaded.source):
                try:
                    comparison = compare_runs(
                        with_only_faults(loaded.scenario, faults),
                        chosen,
                        controller_manager=controllers,
                        scheduler=scheduler,
                        kinds=kinds,
                        each_second=look,
                    )
                except (ClusterError, ProgramError) as problem:
                    comparison = str(problem)
    if isinstance(comparison, str):
        raise click.UsageError(comparison, context)
    out_of_time = not comparison.complete and limits.is_late()
    if not (comparison.complete or out_of_time):
        say_interrupted()
    findings = [
        Notice(
            "states-differ",
            f"{difference}: correct your program, or accept this if it is intended",
            what=difference.what,
            field=difference.field,
        )
        for difference in comparison.differences
    ]
    judgement = judge(
        Coverage(runs=int(comparison.complete)),
        findings=findings,
        warnings=_remarks_of(comparison),
        acceptance=acceptance,
        interrupted=not comparison.complete,
        out_of_time=out_of_time,
    )
    write_json(comparison.as_json() | judgement.as_json(), json_file)
    if not is_stdout(json_file):
        echo("\n".join(comparison_lines(comparison, judgement.reason)))
    echo_notices(judgement)
    context.exit(judgement.exit_status)


def _remarks_of(comparison: Comparison) -> list[Notice]:
    """Return what either run has left untested: two runs without their faults are alike, too."""
    outcomes = filter(None, (comparison.ours, comparison.theirs))
    return [remark for outcome in outcomes for remark in outcome.judgement.remarks]


@contextmanager
def _in_time(limits: Limits, json_file: IO[str] | None) -> Iterator[None]:
    """End the command if the user's code does not let a run see that the time is over."""
    try:
        with limits.enforced():
            yield
    except TimeUp as problem:
        judgement = judge(Coverage(runs=0), warnings=[cut_off_text("the command", problem)])
        write_json({"alike": None, **judgement.as_json()}, json_file)
        echo(judgement.headline, err=True)
        echo_notices(judgement)
        raise click.exceptions.Exit(judgement.exit_status) from None
