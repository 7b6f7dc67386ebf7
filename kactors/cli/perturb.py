"""``kactors perturb``: one controller with stale caches, missed events and crashes."""

from __future__ import annotations

from functools import partial
from math import inf
from pathlib import Path
from typing import IO, Any, Final

import click

from kactors.cli.detail import detail_option
from kactors.cli.options import (
    jobs_option,
    json_option,
    junit_option,
    kubernetes_option,
    parse_duration,
    replays_option,
    report_option,
    seed_option,
    strict_option,
)
from kactors.cli.output import echo, is_stdout, write_json, write_text
from kactors.cli.progress import say_interrupted
from kactors.cli.scenarios import ScenarioFile, broken_files_end, images_option
from kactors.search.dask_workers import Workers

#: A copy of the patterns of `kactors.operators`, which is imported late.
PATTERNS: Final = (
    "crash",
    "stale",
    "unseen",
    "reordered",
    "late",
    "slow",
    "conflict",
    "leaders",
    "spec",
)
_FOR_SAMPLES: Final = ("deployment", "cert_manager", "upgrade_from", "workload", "values")


@click.command()
@click.argument("scenario", type=ScenarioFile(), required=False)
@click.option(
    "--controller", metavar="NAME", help="Controller to test, such as garbage-collector-controller."
)
@click.option(
    "--program", metavar="COMMAND", help="Program to test, such as 'kopf run -A operator.py'."
)
@click.option(
    "--samples",
    multiple=True,
    type=click.Path(exists=True),
    help="File, folder, chart or kustomization with the operator's CRDs, RBAC manifests and sample "
    "resources, instead of SCENARIO; can be repeated.",
)
@click.option(
    "--deployment",
    metavar="PATH[:NAME]",
    help="Path with the operator's Deployment, and its name if there are several: the program gets "
    "its arguments, variables, mounted Secrets, service account and webhooks.",
)
@click.option(
    "--values",
    multiple=True,
    type=click.Path(exists=True, dir_okay=False),
    help="File with values for the charts; can be repeated.",
)
@click.option("--cert-manager", is_flag=True, help="Run a stand-in for cert-manager in any case.")
@click.option(
    "--upgrade-from", metavar="COMMAND", help="Earlier version of the program to upgrade."
)
@click.option(
    "--workload",
    metavar="TEXT",
    multiple=True,
    help="Perturb only the workloads whose name contains the text; can be repeated.",
)
@kubernetes_option
@click.option(
    "--budget",
    metavar="DURATION",
    callback=parse_duration,
    help="Begin no run after this real time, such as 5m.  [default: try all plans]",
)
@click.option(
    "--cpu-budget",
    metavar="DURATION",
    callback=parse_duration,
    help="Begin no run after this CPU time of all processes, however busy the machine is.",
)
@click.option(
    "--pattern",
    "patterns",
    multiple=True,
    type=click.Choice(PATTERNS),
    help="Pattern of faults to try; can be repeated.  [default: all]",
)
@images_option
@seed_option
@jobs_option
@replays_option
@detail_option
@json_option
@report_option
@junit_option
@click.option(
    "--resume",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Record finished runs in this file, and skip those that it already has.",
)
@strict_option
@click.pass_context
def perturb(
    context: click.Context,
    /,
    budget: float | None,
    cpu_budget: float | None,
    patterns: tuple[str, ...],
    seed: int,
    jobs: Workers,
    replays: Path,
    json_file: IO[str] | None,
    report: IO[str] | None,
    junit: IO[str] | None,
    resume: Path | None,
    *,
    strict: bool,
    **subject: Any,
) -> None:
    """Test a controller with stale caches, missed events and crashes.

    SCENARIO is a file, or a name that `kactors list` shows, such as lifecycle. With --samples,
    each sample resource is created, deleted and created again, scaled, switched and resized
    instead, and the fields of its schema are changed and changed back. Without --program, the
    operator runs from its Deployment's image, which --images has to give.

    Each workload is run without faults first. Each further run has one disturbance, the likeliest
    first: the controller crashes after a write, restarts with stale caches, misses a state, gets
    one list later than the others, learns late of its own write, stands still after a deletion,
    meets a conflict on each update, or writes after another replica has taken over. Every run has
    to end in the same state as the first, and must not delete data.

    The replay file of a failure is written as soon as it is found. Ctrl-C reports the runs so far.

    Examples:
      kactors perturb lifecycle --controller garbage-collector-controller
      kactors perturb my_scenario.py --program "kopf run -A operator.py"
      kactors perturb --samples deploy/ --deployment deploy/operator.yaml --program ./manager

    Exit status:
      0  all runs ended like the first, and nothing was violated
      1  a run failed
      2  usage error, an unknown scenario or controller, or a failure without faults
      3  inconclusive: no plan was run, a run is missing, or the campaign was interrupted
    """
    _check_usage(context, jobs, subject)
    _check_programs(context, subject)
    from kactors.cli.failure_files import FailureFiles
    from kactors.operators.command import Target, UnknownWorkload, run_campaign
    from kactors.operators.report import as_html, as_json, as_junit, as_text

    with broken_files_end(context):
        try:
            saved = run_campaign(
                Target(**subject),
                FailureFiles(replays),
                partial(echo, err=True),
                seed=seed,
                budget_s=budget or inf,
                resume=resume,
                patterns=patterns or PATTERNS,
                processes=jobs,
                cpu_budget_s=cpu_budget or inf,
            )
        except UnknownWorkload as problem:
            raise click.UsageError(str(problem)) from None
    result = saved.result
    if not result.complete:
        say_interrupted()
    judgement = result.judgement(saved.left_out, strict=strict)
    write_json(as_json(saved.scenario, seed, result, saved.files, judgement), json_file)
    if report is not None:
        write_text(as_html(result, saved.files, judgement), report)
    if junit is not None:
        write_text(as_junit(result, saved.files, judgement), junit)
    if not any(map(is_stdout, (json_file, report, junit))):
        for line in as_text(result, saved.files, judgement, saved.stand_ins):
            echo(line)
    context.exit(judgement.exit_status)


def _check_usage(context: click.Context, jobs: Workers, subject: dict[str, Any]) -> None:
    problem = ""
    misplaced = [name.replace("_", "-") for name in _FOR_SAMPLES if subject[name]]
    if (subject["scenario"] is None) == (not subject["samples"]):
        problem = "give either SCENARIO or --samples FOLDER"
    elif subject["samples"] and (
        subject["controller"] or not (subject["program"] or subject["images"])
    ):
        problem = (
            "--samples are for an operator: give --program COMMAND, or its image with --images"
        )
    elif subject["scenario"] and (subject["controller"] is None) == (subject["program"] is None):
        problem = "give either --controller NAME or --program COMMAND"
    elif misplaced and not subject["samples"]:
        problem = f"--{misplaced[0]} needs --samples; a scenario says this in its file"
    elif not isinstance(jobs, int):
        problem = (
            "--engine is for other hunts: these runs continue from one cluster on this machine"
        )
    if problem:
        raise click.UsageError(problem, context)


def _check_programs(context: click.Context, subject: dict[str, Any]) -> None:
    """Refuse a command line that names no program, before a cluster starts."""
    from kactors.programs import ProgramError
    from kactors.programs.command import is_python, parse

    for line in filter(None, (subject["program"], subject["upgrade_from"])):
        try:
            if is_python(line):
                parse(line)
        except ProgramError as problem:
            raise click.UsageError(str(problem), context) from None
        except ValueError as problem:
            raise click.UsageError(f"{line!r} is no command line: {problem}", context) from None
