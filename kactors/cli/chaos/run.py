"""``kactors run``: runs one scenario once."""

from __future__ import annotations

import json
from functools import partial
from pathlib import Path
from typing import IO
lazy from tempfile import TemporaryDirectory

import attrs
import click

from kactors.cli.chaos.run_release import (
    RunCommand,
    ScenarioOrRelease,
    release_options,
    run_if_release,
)
from kactors.cli.common.detail import at_detail, detail_options
from kactors.cli.common.options import (
    fault_plan_option,
    json_option,
    replay_seed_option,
    strict_option,
)
from kactors.cli.common.output import OutputPath, echo, prints_text, warn
from kactors.cli.common.progress import StatusLine
from kactors.cli.common.scenarios import (
    BROKEN,
    broken_files_end,
    images_option,
    keep_going_option,
    logs_option,
    reference_option,
    run_with_progress,
    show,
    why_option,
    write_logs,
    write_report,
)
from kactors.cli.common.searching import Search
from kactors.cli.common.shared_options import (
    accept_options,
    given_options,
    junit_option,
    max_time_option,
    replays_option,
    report_option,
    warn_given,
)
from kactors.console.safe_output import write_json, write_text
from kactors.console.terminal_text import shell_command
from kactors.evidence.notice import Notice
from kactors.search.limits import BUDGET_GRACE_S, Limits
from kactors.system.signals import interrupts
lazy from kactors.cluster.live.errors import LiveClusterError
lazy from kactors.cluster.live.machines.tools import check_tools
lazy from kactors.evidence.acceptance import Acceptance
lazy from kactors.images import ImageError
lazy from kactors.scenario import run_files
lazy from kactors.scenario.campaigns.seed_runs import of_file
lazy from kactors.scenario.live.run import LiveOptions, run_live
lazy from kactors.scenario.loader import LoadedScenario, load
lazy from kactors.scenario.replaying import image_warnings
lazy from kactors.scenario.runner.outcome import Outcome
lazy from kactors.scenario.runner.run import Options


@click.command(cls=RunCommand)
@click.argument("scenario", type=ScenarioOrRelease(), metavar="PATH")
@replay_seed_option
@images_option
@detail_options
@json_option
@report_option
@replays_option
@click.option(
    "--trace",
    type=click.Path(dir_okay=False, writable=True, path_type=Path),
    help="Write every message as JSON lines, or for ui.perfetto.dev if the name ends in .json.",
)
@click.option(
    "--timeline",
    type=OutputPath(),
    metavar="FILE",
    help="Write the state of each second as JSON: the data of the HTML report.",
)
@junit_option
@logs_option
@strict_option
@accept_options
@max_time_option()
@click.option(
    "--paranoid",
    is_flag=True,
    help="Give each receiver its own copy of an object, to find components that modify it.",
)
@fault_plan_option(
    "faults",
    "Inject the faults of FILE instead of the scenario's: a fault plan, or manifests of Chaos Mesh "
    "or Litmus.",
)
@reference_option
@keep_going_option
@why_option
@click.option(
    "--live",
    is_flag=True,
    help="Run in real time on a live cluster on this machine, and list the unsupported parts.",
)
@click.option(
    "--runtime",
    type=click.Choice(("simulated", "containerd")),
    help="Container runtime for --live. containerd also has network faults, and needs root.  "
    "[default: containerd if there are images, otherwise simulated]",
)
@release_options
@click.pass_context
def run(
    context: click.Context,
    /,
    scenario: Path,
    seed: int | None,
    images: tuple[str, ...],
    json_file: IO[str] | None,
    report: IO[str] | None,
    replays: Path,
    trace: Path | None,
    timeline: IO[str] | None,
    junit: IO[str] | None,
    logs: Path | None,
    faults: IO[str] | None,
    runtime: str | None,
    pods: tuple[str, ...],
    *,
    strict: bool,
    acceptance: Acceptance,
    max_time: float | None,
    paranoid: bool,
    reference: bool,
    keep_going: bool,
    live: bool,
    detail: str | None,
    lean: bool | None,
    **_: object,
) -> None:
    """Run a scenario, or test a chart or manifests, in virtual time.

    PATH is a scenario in Python or YAML, or a name that `kactors list` shows. If one of its goals
    is violated, a replay file and an HTML page are written to the directory of --replays at once.

    PATH can also be a Helm chart, a kustomization, or a folder or file of manifests ('-' reads
    standard input). These go through rollouts, drains, and the loss of a node, a zone and the
    control plane. The result is a table of outages, and a verified fix for each of their causes.

    With --all, PATH is a folder of a repository, whose applications are each checked.

    Ctrl-C or --max-time ends the command with the results so far.

    Examples:
      kactors run ./chart --values production.yaml --report report.html
      kactors run manifests/ --assume start=40s --max-outage zone-loss=10m
      kactors run ./chart --fail-on mistake --accept no-budget:web --no-fixes --sarif chart.sarif
      kactors run . --all --from origin/main --fail-on mistake --markdown summary.md
      kactors run zone-loss --seed 7 --report report.html
      kactors run my_scenario.py --keep-going
      kactors run shop.py --images images.tar
      sudo kactors run master-loss --live --runtime containerd

    Exit status:
      0  the run passed
      1  the run failed
      2  usage error, or an invalid file; or the faults of --fault-plan hit nothing
      3  inconclusive: a part was not tested, or Ctrl-C or --max-time ended the run
    """
    run_if_release(context, scenario, acceptance=acceptance)

    search = Search(
        max_time=max_time,
        replays=replays,
        json_file=json_file,
        junit=junit,
        report=report,
        strict=strict,
        acceptance=acceptance,
    )
    runner, files = search.runner, search.files
    if live:
        runner.grace_s = BUDGET_GRACE_S  # the cluster has to be taken down
    with search.guarded(), broken_files_end(context), runner.enforced():
        loaded = at_detail(load(scenario, images), detail, lean)
        warn(image_warnings(loaded))
        left_out: list[Notice] = []
        if faults is not None:
            loaded, left_out = run_files.with_fault_plan(loaded, faults.read())
        chosen = seed if seed is not None else loaded.seed or 0
        options = Options(
            paranoid=paranoid,
            trace=trace is not None,
            reference=reference or loaded.reference,
            keep_going=keep_going,
            acceptance=acceptance,
            each_second=partial(run_files.keep_violations, runner),
            why=pods,
        )
        if live:
            unused = given_options(["paranoid", "trace", "reference", "pods", "detail", "lean"])
            left_out += [
                Notice(
                    "ignored-input",
                    f"{option} has no effect with --live: leave it out",
                    case="" if option in {"--paranoid", "--reference"} else "tuning",
                    input=option,
                )
                for option in unused
            ]
            runtime = runtime or ("containerd" if loaded.scenario.images else "simulated")
            outcome, recorder = _run_live(loaded, chosen, runtime, options, runner), None
        else:
            warn_given(["runtime"], "without --live")
            outcome, recorder = run_with_progress(loaded, chosen, options, files)
    context.with_resource(interrupts())  # a first Ctrl-C would now only lose the result
    if outcome.interrupted and runner.is_late():
        outcome = attrs.evolve(outcome, out_of_time=True)
        left_out.append(Notice("cut-off", "the time limit cut off the run: raise --max-time"))
    outcome = attrs.evolve(of_file(outcome, loaded), strict=strict).with_warnings(left_out)
    if faults is not None:
        command = _command_of(scenario, chosen, faults.name, images, detail)
        outcome = attrs.evolve(outcome, command=command)
    saved = run_files.save_failure(loaded, outcome, files)
    if trace is not None and recorder is not None:
        run_files.write_trace(recorder, trace)
    if timeline is not None:
        write_text(json.dumps(attrs.asdict(outcome.timeline)), timeline)
    if junit is not None:
        write_text(run_files.junit_of(loaded, outcome, saved), junit)
    write_logs(outcome, logs)
    write_report(outcome, report)
    write_json(outcome.as_json(), json_file)
    if prints_text():
        show(outcome)
        if saved is not None:
            echo(f"  saved: {saved} and {saved.with_suffix('.html')}")
    context.exit(_exit_status(outcome, faults))


def _exit_status(outcome: Outcome, faults: IO[str] | None) -> int:
    coverage = outcome.coverage
    # A file of faults that does not fit the scenario is a broken file, not only an untested part.
    if faults and coverage.faults_listed and not (coverage.faults_started or coverage.ended_early):
        why = "no pod matched them, or the run ended before their start"
        echo(f"Error: the faults of {faults.name} affected nothing: {why}", err=True)
        return BROKEN
    return outcome.judgement.exit_status


def _command_of(
    scenario: Path, seed: int, plan: str, images: tuple[str, ...], detail: str | None
) -> str:
    """Return the command that repeats a run with a fault plan, which no token describes."""
    words = ["kactors", "run", scenario, "--seed", seed, "--fault-plan", plan]
    words += [f"--images={path}" for path in images]
    words += given_options(["lean", "paranoid", "reference", "keep_going"])
    if detail:
        words.append(f"--detail={detail}")
    return shell_command(*words)


def _run_live(
    loaded: LoadedScenario, seed: int, runtime: str, options: Options, limits: Limits
) -> Outcome:
    """Run a scenario on a new live cluster, after printing the parts that are impossible there."""
    real = runtime == "containerd"
    with interrupts() as interrupted, StatusLine() as line, TemporaryDirectory() as directory:

        def look(progress: str) -> bool:
            """Display the progress; return whether the run was interrupted."""
            line.show(f"{loaded.scenario.name}, live: {progress}")
            return interrupted() or limits.is_late()

        try:
            if real:
                check_tools()
            live_options = LiveOptions(
                data=Path(directory),
                runtime=runtime if real else "",
                progress=look,
                keep_going=options.keep_going,
                acceptance=options.acceptance,
                without=lambda part: echo(f"not supported in a live run: {part}", err=True),
            )
            return run_live(loaded.scenario, seed, live_options)
        except (LiveClusterError, ImageError) as problem:
            raise click.ClickException(str(problem)) from problem
