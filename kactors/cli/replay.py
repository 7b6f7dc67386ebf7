"""``kactors replay``: repeats a run from its token or replay file."""

from __future__ import annotations

from pathlib import Path
from typing import IO, TYPE_CHECKING

import attrs
import click

from kactors.cli.interrupts import interrupts
from kactors.cli.options import json_option, report_option, strict_option
from kactors.cli.output import is_stdout, write_json
from kactors.cli.progress import StatusLine
from kactors.cli.scenarios import (
    broken_files_end,
    images_option,
    keep_going_option,
    logs_option,
    show,
    warn_of_other_images,
    why_option,
    write_logs,
    write_report,
)

if TYPE_CHECKING:
    from kactors.scenario.loader import LoadedScenario
    from kactors.scenario.runner.outcome import Outcome
    from kactors.scenario.runner.run_environment import RunEnvironment
    from kactors.scenario.token import Token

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
@images_option
@json_option
@report_option
@logs_option
@strict_option
@keep_going_option
@why_option
@click.pass_context
def replay(
    context: click.Context,
    source: str,
    folder: Path,
    images: tuple[str, ...],
    json_file: IO[str] | None,
    report: IO[str] | None,
    logs: Path | None,
    pods: tuple[str, ...],
    *,
    strict: bool,
    keep_going: bool,
) -> None:
    """Repeat a run from a replay file or a token.

    A replay file contains the faults of the run, and says whether its end is compared with that
    without faults, as by `kactors perturb`. A token, which every run prints, repeats it
    exactly on the version of kactors that printed it; with another version a warning is shown.

    Examples:
      kactors replay replays/storm_3_goal_served.py --report report.html

    Exit status:
      0  everything held
      1  something was violated
      2  usage error, or a broken file
      3  inconclusive: nothing was tested, or the run was interrupted
    """
    from kactors.scenario.campaigns.seed_runs import of_file
    from kactors.scenario.loader import load, located
    from kactors.scenario.runner.run import Options, run
    from kactors.scenario.token import Token
    from kactors.search.job_files import split_selector

    with broken_files_end(context):
        if split_selector(Path(source))[0].is_file():
            loaded, seed, expected = load(Path(source), images), 0, None
            warn_of_other_images(loaded)
            _warn_of_other_build(loaded.build)
            seed = loaded.seed or 0
        else:
            token = Token.parse(source)
            loaded, seed, expected = (
                _load_by_name(folder, token.scenario, images),
                token.seed,
                token,
            )
            scenario = token.applied_to(loaded.scenario)
            loaded = attrs.evolve(loaded, scenario=scenario)
            _warn_of_other_build(token.build)
        with (
            located(loaded.path, loaded.source),
            interrupts() as interrupted,
            StatusLine() as line,
        ):

            def look(environment: RunEnvironment) -> bool:
                """Display the progress; return whether the run was interrupted."""
                line.show(f"{loaded.scenario.name}, seed {seed}: {environment.progress}")
                return interrupted()

            options = Options(
                reference=loaded.reference, keep_going=keep_going, each_second=look, why=pods
            )
            outcome, _ = run(loaded.scenario, seed, options)
    outcome = attrs.evolve(of_file(outcome, loaded), strict=strict)
    _warn_of_plan(outcome, expected)
    write_logs(outcome, logs)
    write_report(outcome, report)
    write_json(outcome.as_json(), json_file)
    if not is_stdout(json_file):
        show(outcome)
    context.exit(outcome.judgement.exit_status)


def _load_by_name(folder: Path, name: str, images: tuple[str, ...]) -> LoadedScenario:
    from kactors.scenario.errors import UnknownToken
    from kactors.scenario.loader import find_files, load
    from kactors.scenario.shipped import named_in
    from kactors.search.job_files import split_selector

    path = folder if split_selector(folder)[0].is_file() else named_in(folder, name)
    if path is not None and len(find_files([path])) > 1:
        path = Path(f"{path}:{name}")
    if path is None:
        raise UnknownToken(
            f"the token is of the scenario {name!r}, and there is no such file in {folder}: "
            "give its file with --scenarios=FILE, or the replay file"
        )
    return load(path, images)


def _warn_of_other_build(build: str) -> None:
    from kactors.scenario.build import build_id

    if build and build != build_id():
        click.echo(
            f"warning: this was run by kactors {build}, and this is {build_id()}: "
            "the run may differ, though its faults are the same",
            err=True,
        )


def _warn_of_plan(outcome: Outcome, expected: Token | None) -> None:
    from kactors.scenario.token import Token

    if expected is not None and Token.parse(outcome.replay).plan != expected.plan:
        click.echo(
            "warning: the scenario, or the faults drawn for this seed, have changed since then: "
            "this is another run",
            err=True,
        )
