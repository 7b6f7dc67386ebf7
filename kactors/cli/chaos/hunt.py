"""``kactors hunt``: runs scenarios, or a user's own subject, with many seeds on all cores."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from kactors.cli.chaos.subjects import SUBJECT_RUNS, hunt_subject
from kactors.cli.common.detail import detail_options
from kactors.cli.common.scenarios import (
    ScenarioFile,
    broken_files_end,
    images_option,
    keep_going_option,
    reference_option,
)
from kactors.cli.common.searching import (
    Search,
    check_seeds,
    search_options,
    seeds_option,
    shrink_option,
)
from kactors.cli.common.shared_options import is_given, refuse_given
lazy from kactors.scenario.campaigns.hunt import ScenarioHunt, seeds_for
lazy from kactors.scenario.report.terminal import campaign_lines
lazy from kactors.search.python_source import PythonSource, names_subject
lazy from kactors.search.user_code import CannotLoad


class _ScenarioOrSubject(ScenarioFile):
    """An argument type for what `ScenarioFile` accepts, and for a subject in a Python file."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the path."""
        return Path(value) if names_subject(Path(value)) else super().convert(value, param, ctx)


@click.command()
@click.argument("paths", nargs=-1, required=True, type=_ScenarioOrSubject())
@search_options(
    20,
    runs_text=f"20 of each scenario, {SUBJECT_RUNS} of a Subject, or as many as --max-time allows",
    faults_text="those of the scenario",
)
@seeds_option
@shrink_option(None, "shrink only for a Subject")
@images_option
@detail_options
@reference_option
@keep_going_option
@click.option(
    "--futures",
    type=click.IntRange(0),
    default=0,
    show_default=True,
    metavar="N",
    help="Branch N further runs, with other faults, from the new states of each passing run.",
)
@click.pass_context
def hunt(
    context: click.Context,
    /,
    paths: tuple[Path, ...],
    search: Search,
    seeds: Sequence[int] | None,
    shrink: bool | None,
    **settings: Any,
) -> None:
    """Run scenarios with many seeds to find failures.

    PATHS are scenario files, directories, or names that `kactors list` shows. A Python file that
    defines a kactors.testing.Subject instead (FILE.py, or FILE.py:CLASS) is searched in the same
    way. --fault replaces the faults of a scenario by random ones of the named kinds.

    Each block of ten seeds, such as 0 to 9, reuses one booted cluster. --runs spreads its seeds
    over many blocks, to test many boots. At --detail fast, one seed in twenty is still exact.

    Runs that fail in the same way are reported as one failure, with their seeds. Its replay file
    and an HTML page are written as soon as it is found. With --shrink, the last third of
    --max-time is kept for shrinking. Ctrl-C ends the hunt and reports the runs so far. The hunt in
    a Subject ends at its first failure, unless --keep-going is given.

    Examples:
      kactors hunt scenarios/ --runs 100 --report hunt.html
      kactors hunt storm --max-time 10m --shrink
      kactors hunt rolling-update --fault bounce --fault partition

    Exit status:
      0  every run passed
      1  a run failed
      2  usage error, or an invalid file
      3  inconclusive: a part was not tested, runs are missing, or the hunt was interrupted
    """
    if any(map(names_subject, paths)):
        keep_going = settings.pop("keep_going")
        refuse_given(["seeds", *settings], "is for scenarios, and not for a Subject")
        context.exit(
            _hunt_in_file(paths, search, shrink=shrink is not False, keep_going=keep_going)
        )

    check_seeds(seeds, search)
    runner, runs = search.runner, search.runs_wanted
    with broken_files_end(context):
        campaign, judgement = ScenarioHunt(
            runner=runner,
            files=search.files,
            shrinks=bool(shrink),
            faults=search.faults,
            **settings,
        ).run(paths, seeds or seeds_for(runs, search.seed), open_ended=not (seeds or runs))
    text = "\n".join(campaign_lines(campaign, runner.wall_s, judgement))
    search.write(campaign, campaign.as_json(runner.wall_s), text, judgement)
    context.exit(judgement.exit_status)


def _hunt_in_file(paths: Sequence[Path], search: Search, *, shrink: bool, keep_going: bool) -> int:
    """Hunt in the subject of a Python file; return the exit status."""
    if len(paths) > 1:
        raise click.UsageError("a Subject is searched by itself: give only its file")
    try:
        with search.runner.enforced():
            source = PythonSource.in_file(str(paths[0]), search.faults)
    except CannotLoad as problem:
        raise click.UsageError(str(problem)) from None
    runs = search.runs_wanted and (search.runs if is_given("runs") else SUBJECT_RUNS)
    return hunt_subject(search, source, runs, shrink=shrink, keep_going=keep_going)
