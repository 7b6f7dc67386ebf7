"""``kactors verify``: checks whether a run is reproducible, event by event."""

from __future__ import annotations

from pathlib import Path
from typing import IO

import attrs
import click

from kactors.cli.common.detail import at_detail, detail_options
from kactors.cli.common.frame import with_verdict
from kactors.cli.common.options import json_option, replay_seed_option
from kactors.cli.common.output import echo, echo_notices, warn
from kactors.cli.common.scenarios import ScenarioFile, broken_files_end, images_option
from kactors.cli.common.shared_options import max_time_option, replays_option
from kactors.console.safe_output import is_stdout, write_json
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.search.limits import Limits, TimeUp
lazy from kactors.scenario.campaigns.verify import Verification
lazy from kactors.scenario.campaigns.verify import verify as verify_scenario
lazy from kactors.scenario.loader import load
lazy from kactors.scenario.run_files import save_unrepeatable
lazy from kactors.search.overruns import cut_off_text, killed_if_stuck


@click.command()
@click.argument("scenario", type=ScenarioFile())
@replay_seed_option
@click.option(
    "--program",
    default="",
    help="Also run this program in the scenario, such as 'kopf run -A operator.py'.",
)
@click.option(
    "--paranoid",
    is_flag=True,
    help="Also compare with a run in which each receiver gets its own copy of an object.",
)
@images_option
@detail_options
@max_time_option()
@replays_option
@json_option
@with_verdict
@click.pass_context
def verify(
    context: click.Context,
    scenario: Path,
    seed: int | None,
    program: str,
    images: tuple[str, ...],
    max_time: float | None,
    replays: Path,
    json_file: IO[str] | None,
    *,
    paranoid: bool,
    detail: str | None,
    lean: bool | None,
) -> None:
    """Check that a run repeats exactly, message by message.

    SCENARIO is a file, or a name that `kactors list` shows. It is run in several interpreters with
    different values of PYTHONHASHSEED. With programs, two runs in one interpreter are compared,
    too. If runs differ, the first different event is shown, and a replay file is written. Ctrl-C
    and --max-time end the command with the results so far.

    Examples:
      kactors verify my_scenario.py --seed 7

    Exit status:
      0  all runs were the same
      1  runs differ
      2  usage error, or an invalid file
      3  inconclusive: Ctrl-C or --max-time came first
    """
    limits = Limits()
    limits.limit(max_time)
    verification, cut_off = Verification("", 0, None, complete=False), []
    try:
        with killed_if_stuck(limits), broken_files_end(context), limits.enforced():
            loaded = at_detail(load(scenario, images), detail, lean)
            warn(loaded.scenario.notices)
            chosen = seed if seed is not None else loaded.seed or 0
            echo(f"comparing runs of {loaded.scenario.name}, seed {chosen}", err=True)

            def differs(window: tuple[int, int]) -> None:
                """Report the range of events in which the runs differ."""
                why = f"runs differ between events {window[0]} and {window[1]}"
                path = save_unrepeatable(loaded, chosen, program, replays, why)
                saved = "" if path is None else f"\n  saved: {path}"
                echo(f"{why}: looking for the first one{saved}", err=True)

            verification = verify_scenario(
                scenario,
                chosen,
                paranoid=paranoid,
                program=program,
                images=images,
                detail=(detail, lean),
                again=bool(loaded.scenario.programs or loaded.scenario.clients),
                on_difference=differs,
            )
            if verification.difference is not None:
                save_unrepeatable(loaded, chosen, program, replays, str(verification.difference))
    except TimeUp as problem:
        cut_off.append(cut_off_text("the comparison", problem))
    difference = None if verification.difference is None else str(verification.difference)
    compared = verification.complete or difference is not None
    answer = {
        "same": verification.same if compared else None,
        "digest": verification.digest or None,
        "first_difference": difference,
    }
    findings = [Notice("runs-differ", difference)] if difference else []
    interrupted = not (verification.complete or cut_off)
    judgement = judge(
        Coverage(runs=int(compared)), findings=findings, warnings=cut_off, interrupted=interrupted
    )
    write_json(answer | judgement.as_json(), json_file)
    if not compared:
        echo(f"{judgement.headline}. No two runs were compared.", err=True)
    elif not is_stdout(json_file):
        echo(difference or f"the same: {verification.events} events, digest {verification.digest}")
        if difference:
            echo(
                "Look in the code that made this event for iteration over a set, or for a clock, "
                "random numbers or files from outside the simulation. If a built-in component "
                "made it, look in the code that builds the scenario's objects and steps.",
                err=True,
            )
    echo_notices(attrs.evolve(judgement, findings=()))  # this command has no --accept
    context.exit(judgement.exit_status)
