"""``kactors replay``: repeats the saved failure of any subject, or the run of a token."""

from __future__ import annotations

from pathlib import Path
from typing import IO

import attrs
import click

from kactors.cli.chaos.saved_failures import (
    opened,
    saved_failure_in,
    subject_option,
    write_explanation,
)
from kactors.cli.common.options import json_option, strict_option
from kactors.cli.common.output import echo, prints_text, warn
from kactors.cli.common.scenarios import (
    broken_files_end,
    images_option,
    keep_going_option,
    logs_option,
    run_with_progress,
    show,
    why_option,
    write_log_files,
    write_logs,
    write_report,
)
from kactors.cli.common.shared_options import (
    accept_options,
    refuse_given,
    report_option,
    warn_given,
)
from kactors.console.safe_output import write_json
from kactors.system.signals import interrupts
lazy from kactors.evidence.acceptance import Acceptance
lazy from kactors.scenario.campaigns.seed_runs import of_file
lazy from kactors.scenario.replaying import Repetition
lazy from kactors.scenario.runner.run import Options
lazy from kactors.search.campaign import Campaign
lazy from kactors.search.replay_file import Explanation, SavedFailure
lazy from kactors.search.runner import Runner
lazy from kactors.search.saved_runs import Replayed, replay_saved
lazy from kactors.search.subject_hunt import failures_text, verdict_text

__all__ = ["replay"]


@click.command()
@click.argument("source", metavar="FILE|TOKEN")
@click.option(
    "--scenarios",
    "folder",
    type=click.Path(path_type=Path),
    default=Path("scenarios"),
    show_default=True,
    help="File or directory with the scenario that a token names.",
)
@subject_option
@images_option
@json_option
@report_option
@logs_option
@strict_option
@accept_options
@keep_going_option
@why_option
@click.pass_context
def replay(
    context: click.Context,
    source: str,
    folder: Path,
    subject: str,
    images: tuple[str, ...],
    json_file: IO[str] | None,
    report: IO[str] | None,
    logs: Path | None,
    pods: tuple[str, ...],
    *,
    strict: bool,
    acceptance: Acceptance,
    keep_going: bool,
) -> None:
    """Repeat a failure that a search has saved, or any run by token.

    FILE is a replay file that any search has saved: of a scenario, an operator, a pytest test, a
    Raft implementation, a store, a Maelstrom program, or your own Subject. It contains the faults
    of the run.

    TOKEN is printed by every run of a scenario. It repeats that run exactly on the same version of
    kactors; another version shows a warning.

    Examples:
      kactors replay replays/storm_3_goal_served.py --report report.html
      kactors replay replays/my_store_17.json --logs logs/
      kactors replay replays/MyRaft_4711.json --subject fixed_raft:Raft

    Exit status:
      0  the run passed
      1  the run failed
      2  usage error, or an invalid file
      3  inconclusive: a part was not tested, or the run was interrupted
    """
    if saved := saved_failure_in(Path(source), subject):
        refuse_given(["folder", "images", "keep_going", "pods"], "is only for scenarios")
        context.exit(
            _replay_saved(saved, json_file, report, logs, strict=strict, acceptance=acceptance)
        )

    with broken_files_end(context):
        repetition = Repetition.of(source, folder, images)
        loaded, seed = repetition.loaded, repetition.seed
        if repetition.token is None:
            warn_given(["folder"], "with a file, which contains its scenario")
        warn(repetition.warnings_before())
        options = Options(
            reference=loaded.reference, keep_going=keep_going, acceptance=acceptance, why=pods
        )
        outcome, _ = run_with_progress(loaded, seed, options)
    context.with_resource(interrupts())  # a first Ctrl-C would now only lose the result
    outcome = attrs.evolve(of_file(repetition.with_token(outcome), loaded), strict=strict)
    warn(repetition.warnings_after(outcome))
    write_logs(outcome, logs)
    write_report(outcome, report)
    write_json(outcome.as_json(), json_file)
    if prints_text():
        show(outcome)
    context.exit(outcome.judgement.exit_status)


def _replay_saved(
    saved: SavedFailure,
    json_file: IO[str] | None,
    report: IO[str] | None,
    logs: Path | None,
    *,
    strict: bool,
    acceptance: Acceptance,
) -> int:
    """Repeat the failure of a subject that is not a scenario; return the exit status."""
    runner = Runner(strict=strict, acceptance=acceptance)
    try:
        with opened(saved) as (source, schedule):
            replayed = replay_saved(saved, source, schedule, runner)
    except KeyboardInterrupt:
        runner.interrupted = True
        replayed = Replayed(Campaign(complete=False), Explanation(""), ())
    judgement, explanation = (
        runner.judge(replayed.campaign, replayed.warnings),
        replayed.explanation,
    )
    write_json(replayed.as_json(saved) | judgement.as_json(), json_file)
    write_explanation(explanation, report)
    if logs is not None:
        write_log_files(logs, explanation.logs, "this subject keeps none")
    if prints_text():
        echo(verdict_text(judgement, explanation.text + failures_text(replayed.campaign)))
    return judgement.exit_status
