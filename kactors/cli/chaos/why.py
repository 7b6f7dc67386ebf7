"""``kactors why``: explains what happened to a pod in a run."""

from __future__ import annotations

from typing import IO

import click

from kactors.cli.common.detail import at_detail, detail_options
from kactors.cli.common.options import json_option, replay_seed_option
from kactors.cli.common.output import echo, warn
from kactors.cli.common.scenarios import (
    BROKEN,
    INCONCLUSIVE,
    broken_files_end,
    images_option,
    keep_going_option,
    run_with_progress,
)
from kactors.console.safe_output import is_stdout, write_json
lazy from kactors.scenario.replaying import Repetition
lazy from kactors.scenario.runner.run import Options
lazy from kactors.scenario.why.pods import fate_lines


@click.command()
@click.argument("source", metavar="SCENARIO|FILE|TOKEN")
@click.argument("pods", metavar="POD...", nargs=-1, required=True)
@replay_seed_option
@images_option
@detail_options
@json_option
@keep_going_option
@click.pass_context
def why(
    context: click.Context,
    source: str,
    pods: tuple[str, ...],
    seed: int | None,
    images: tuple[str, ...],
    json_file: IO[str] | None,
    *,
    keep_going: bool,
    detail: str | None,
    lean: bool | None,
) -> None:
    """Explain why a pod ended, was restarted or did not start.

    The command repeats a run, and shows the trigger, what keeps the pod from recovering, and the
    field to change. POD is the name of a pod, or of its Deployment, StatefulSet or other owner.
    Write NAMESPACE/NAME for one outside the default namespace.

    Examples:
      kactors why zone-loss web --seed 7
      kactors why replays/storm_3_goal_served.py ledger-0

    Exit status:
      0  every pod was found
      2  usage error, an invalid file, or no such pod
      3  the run was interrupted
    """
    with broken_files_end(context):
        repetition = Repetition.named(source, images)
        chosen = repetition.seed if seed is None else seed
        loaded = at_detail(repetition.loaded, detail, lean)
        warn(repetition.warnings_before())
        outcome, _ = run_with_progress(loaded, chosen, Options(keep_going=keep_going, why=pods))
    if (seed, detail, lean) == (None, None, None):
        warn(repetition.warnings_after(outcome))
    if outcome.violations and not keep_going and loaded.seed is None:  # not a replay file
        at_s = outcome.violations[0].at_s
        warn([f"the run has ended at a violation after {at_s:.1f} s: --keep-going continues it"])
    document = {
        "scenario": outcome.scenario.name,
        "seed": outcome.seed,
        "detail": outcome.detail,
        "pods": [fate.as_json() for fate in outcome.explanations],
        "explanation": outcome.explanation.as_json(),
    }
    write_json(document, json_file)
    if not is_stdout(json_file):
        for line in fate_lines(outcome.explanations, outcome.explanation):
            echo(line)
    if outcome.interrupted:
        context.exit(INCONCLUSIVE)
    context.exit(0 if all(fate.known for fate in outcome.explanations) else BROKEN)
