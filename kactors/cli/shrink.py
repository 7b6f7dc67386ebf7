"""``kactors shrink``: finds the simplest scenario that fails in the same way."""

from __future__ import annotations

from pathlib import Path
from shlex import quote
from typing import IO, TYPE_CHECKING

import attrs
import click

from kactors.cli.options import json_option, replay_seed_option
from kactors.cli.output import echo, is_stdout, warn_unwritten, write_json
from kactors.cli.progress import StatusLine, say_interrupted
from kactors.cli.scenarios import (
    INCONCLUSIVE,
    VIOLATED,
    ScenarioFile,
    broken_files_end,
    images_option,
)
from kactors.search.delta_debugging import RUNS_MAX

if TYPE_CHECKING:
    from kactors.cli.shrinking import Smaller


@click.command()
@click.argument("scenario", type=ScenarioFile())
@replay_seed_option
@click.option(
    "--runs",
    "runs_max",
    type=click.IntRange(min=2),
    default=RUNS_MAX,
    show_default=True,
    help="Maximum number of runs.",
)
@click.option(
    "--out",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Replay file to write.  [default: the scenario's name with _shrunk at its end]",
)
@images_option
@json_option
@click.pass_context
def shrink(
    context: click.Context,
    scenario: Path,
    seed: int | None,
    runs_max: int,
    out: Path | None,
    images: tuple[str, ...],
    json_file: IO[str] | None,
) -> None:
    """Find the smallest run that still fails in the same way.

    SCENARIO is a file, or a name that `kactors list` shows. Faults, steps, goals, clients, objects,
    programs and hosts that the failure does not need are left out, settings are reset to their
    defaults, and faults and the run get shorter.

    The replay file is written after the first run, and replaced by each smaller one. Ctrl-C ends
    the search with the smallest so far.

    Examples:
      kactors shrink my_scenario.py --seed 3 --out small.py

    Exit status:
      0  the run holds: there is nothing to shrink
      1  the run fails, as it should, and was written
      2  usage error, or a broken file
      3  interrupted before the first run had ended
    """
    from kactors.cli.shrinking import shrink_file
    from kactors.scenario.shipped import shipped_scenarios
    from kactors.search.job_files import YAML_SUFFIXES, split_selector

    folder = Path() if scenario in shipped_scenarios().values() else scenario.parent
    file, name = split_selector(scenario)
    suffix = ".yaml" if file.suffix.lower() in YAML_SUFFIXES else ".py"
    path = out or folder / f"{name or file.stem}_shrunk{suffix}"
    with broken_files_end(context), StatusLine() as line:

        def save_smaller(smaller: Smaller) -> None:
            saved = _write(path, smaller.source, first=smaller.runs == 1)
            if smaller.runs == 1:
                line.clear()
                saved_line = f"\n  saved: {path}" if saved else ""
                echo(f"the run fails: {smaller.text}{saved_line}", err=True)

        try:
            smallest = shrink_file(
                str(scenario),
                seed,
                runs_max,
                images=images,
                on_smaller=save_smaller,
                progress=lambda text: line.show(f"shrinking: {text}"),
            )
        except KeyboardInterrupt:
            line.clear()
            click.echo("Interrupted before the first run had ended: nothing is known.", err=True)
            context.exit(INCONCLUSIVE)
    if smallest is None:
        click.echo("nothing to shrink: the run holds", err=True)
        context.exit(0)
    if not smallest.complete:
        say_interrupted()
    saved = _write(path, smallest.source)
    write_json({**attrs.asdict(smallest), "file": str(path) if saved else None}, json_file)
    if not is_stdout(json_file):
        click.echo(
            f"{smallest.signature}: after {smallest.runs} runs, faults left: {smallest.faults}"
        )
        echo(f"  {smallest.text}")
        click.echo(f"  kactors replay {quote(str(path))}" if saved else f"\n{smallest.source}")
    context.exit(VIOLATED)


def _write(path: Path, source: str, *, first: bool = False) -> bool:
    """Write the replay file; return whether that succeeded, and warn of the first failure."""
    from kactors.safe_output import replace_file

    try:
        replace_file(path, source)
    except OSError as problem:
        if first:
            warn_unwritten(path, problem)
        return False
    return True
