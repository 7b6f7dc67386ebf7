"""``kactors perturb``: one controller with stale caches, missed events and crashes."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

import attrs
import click

from kactors.cli.common.detail import detail_option
from kactors.cli.common.options import DURATION, kubernetes_option
from kactors.cli.common.output import echo, prints_text
from kactors.cli.common.scenarios import ScenarioFile, broken_files_end, images_option
from kactors.cli.common.searching import Search, search_options
from kactors.console.safe_output import write_baseline, write_text
from kactors.search.dask_workers import Workers
from kactors.search.limits import family_cpu_s
from kactors.system.signals import interrupts
lazy from kactors.faults.names import choose_faults
lazy from kactors.operators import PATTERNS
lazy from kactors.operators.command import Target, UnknownWorkload, run_campaign
lazy from kactors.operators.results.acceptance import Baseline, marked, read_baseline
lazy from kactors.operators.results.report import as_html, as_json, as_junit, as_text
lazy from kactors.programs import ProgramError
lazy from kactors.programs.python_command import begins_in_interpreter, parse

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
    "resources, instead of SCENARIO. Can be repeated.",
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
    help="File with values for the charts. Can be repeated.",
)
@click.option("--cert-manager", is_flag=True, help="Always run a stub of cert-manager.")
@click.option(
    "--upgrade-from", metavar="COMMAND", help="Earlier version of the program to upgrade."
)
@click.option(
    "--workload",
    metavar="TEXT",
    multiple=True,
    help="Perturb only the workloads whose name contains the text. Can be repeated.",
)
@kubernetes_option
@images_option
@detail_option
@search_options(None, runs_text="one for each plan", has_engine=False)
@click.option(
    "--max-cpu-time",
    type=DURATION,
    metavar="DURATION",
    help="Stop after this CPU time of all processes, however busy the machine is.",
)
@click.option(
    "--baseline",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Fail only on findings that this earlier result of --json does not have.",
)
@click.pass_context
def perturb(
    context: click.Context,
    /,
    search: Search,
    *,
    max_cpu_time: float | None,
    baseline: Path | None,
    **subject: Any,
) -> None:
    """Test a controller with stale caches, missed events and crashes.

    SCENARIO is a file, or a name that `kactors list` shows, such as lifecycle. With --samples,
    each sample resource is created, deleted and created again, scaled, switched and resized
    instead, and the fields of its schema are changed and changed back. Without --program, the
    operator runs from its Deployment's image, which you have to supply with --images.

    Each workload is run without faults first. Each further run has one fault, the likeliest first,
    and has to end in the same state without deleting data. The names for --fault are:

      crash      the controller crashes after a write
      stale      it restarts with stale caches
      unseen     it misses a state
      reordered  it gets one list later than the others
      late       it learns late of its own write
      slow       it is paused after a deletion
      conflict   each of its updates meets a conflict
      leaders    it writes after another replica has taken over
      spec       a field of a sample is changed and changed back

    The replay file of a failure is written as soon as it is found. Ctrl-C reports the runs so far.

    Examples:
      kactors perturb lifecycle --controller garbage-collector-controller
      kactors perturb my_scenario.py --program "kopf run -A operator.py"
      kactors perturb --samples deploy/ --deployment deploy/operator.yaml --program ./manager
      kactors perturb --samples deploy/ --program ./manager --max-time 10m --baseline known.json

    Exit status:
      0  all runs ended like the first, or the findings are known or accepted
      1  a run failed
      2  usage error, an unknown scenario or controller, or a failure without faults
      3  inconclusive: something was not tested, a run is missing, or the campaign was interrupted
    """
    began_cpu_s = family_cpu_s()  # the imports take seconds
    search.runner.limit(cpu_s=max_cpu_time)
    _check_usage(context, search.jobs, subject)
    _check_programs(context, subject)
    with broken_files_end(context):
        known = read_baseline(baseline) if baseline else Baseline()
        try:
            saved = run_campaign(
                Target(**subject),
                search.files,
                search.runner,
                seed=search.seed,
                # From then on, Ctrl-C lets the reports of the findings be finished.
                on_searched=lambda: context.with_resource(interrupts()),
                patterns=choose_faults(search.faults, PATTERNS, "perturb") or PATTERNS,
                processes=search.jobs,
                runs_max=search.runs,
            )
        except UnknownWorkload as problem:
            raise click.UsageError(str(problem)) from None
    result = attrs.evolve(saved.result, cpu_s=family_cpu_s() - began_cpu_s)
    result = marked(result, search.acceptance, known.failures)
    judgement = result.judgement(
        saved.left_out, strict=search.strict, acceptance=search.acceptance, known_ids=known.ids
    )
    write_baseline(
        as_json(saved.scenario, search.seed, result, saved.files, judgement),
        search.json_file,
        baseline,
        lack=result.why_incomplete,
    )
    if search.report is not None:
        write_text(as_html(result, saved.files, judgement), search.report)
    if search.junit is not None:
        write_text(as_junit(result, saved.files, judgement), search.junit)
    if prints_text():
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
        problem = f"--{misplaced[0]} needs --samples; a scenario sets this in its file"
    elif not isinstance(jobs, int):
        problem = "perturb cannot use --engine: its runs continue from one cluster on this machine"
    if problem:
        raise click.UsageError(problem, context)


def _check_programs(context: click.Context, subject: dict[str, Any]) -> None:
    """Refuse a command line that names no program, before a cluster starts."""
    for line in filter(None, (subject["program"], subject["upgrade_from"])):
        try:
            if begins_in_interpreter(line):
                parse(line)
        except ProgramError as problem:
            raise click.UsageError(str(problem), context) from None
