"""``kactors shrink``: finds the simplest run of any subject that fails in the same way."""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from pathlib import Path
from time import monotonic, time  # noqa: TID251 - a time limit is real time, which no run sees
from typing import IO, Any

import attrs
import click

from kactors.cli.chaos.saved_failures import (
    is_raft_text,
    opened,
    saved_failure_in,
    subject_option,
    write_explanation,
)
from kactors.cli.common.options import json_option, replay_seed_option
from kactors.cli.common.output import echo, prints_text, warn
from kactors.cli.common.progress import StatusLine, Terminal
from kactors.cli.common.scenarios import (
    INCONCLUSIVE,
    VIOLATED,
    ScenarioFile,
    broken_files_end,
    images_option,
    write_report,
)
from kactors.cli.common.shared_options import (
    max_time_option,
    refuse_given,
    report_option,
    shared_option,
)
from kactors.console.plain_text import counted
from kactors.console.safe_output import (
    PRIVATE,
    note_private,
    replace_file,
    report_unwritten,
    write_json,
)
from kactors.console.search_options import RUNS
from kactors.console.terminal_text import shell_command
from kactors.search.delta_debugging import RUNS_MAX
from kactors.search.job_files import YAML_SUFFIXES, split_selector, suffix_for
from kactors.search.replay_file import SavedFailure
lazy from kactors.scenario.campaigns.shrink_file import shrink_file
lazy from kactors.scenario.shipped import shipped_scenarios
lazy from kactors.search.runner import Runner
lazy from kactors.search.saved_runs import Smaller, shrink_saved


class _FailureFile(ScenarioFile):
    """An argument type for what `ScenarioFile` accepts, and for the replay file of any subject."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the path."""
        path = Path(value)
        is_saved = is_raft_text(path) or SavedFailure.read(path)
        return path if is_saved else super().convert(value, param, ctx)


@click.command()
@click.argument("file", type=_FailureFile())
@replay_seed_option
@shared_option(RUNS, default=RUNS_MAX)
@max_time_option()
@click.option(
    "--out",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Replay file to write.  [default: the name of FILE with _shrunk at its end]",
)
@subject_option
@images_option
@report_option
@json_option
@click.pass_context
def shrink(
    context: click.Context,
    /,
    file: Path,
    out: Path | None,
    subject: str,
    json_file: IO[str] | None,
    **options: Any,
) -> None:
    """Find the smallest run that still fails in the same way.

    FILE is a replay file that any search has saved, as for `kactors replay`, or a scenario that
    fails with --seed. Everything that the failure does not need is left out: faults, and in a
    scenario also steps, goals, clients, objects, programs and hosts. Settings are reset to their
    defaults, and faults and the run get shorter.

    The result is written after the first run, and replaced by each smaller one. Ctrl-C ends the
    search with the smallest so far.

    Examples:
      kactors shrink replays/my_store_17.json --max-time 10m
      kactors shrink my_scenario.py --seed 3 --out small.py

    Exit status:
      0  the run does not fail, so there is nothing to shrink
      1  the run fails; its smallest version is written to --out
      2  usage error, or an invalid file
      3  interrupted before the first run had ended
    """
    saved = saved_failure_in(file, subject)
    path = out or _default_path(file, is_scenario=saved is None)
    smallest: Smaller | None = None
    with StatusLine() as line:

        def save_smaller(smaller: Smaller) -> None:
            nonlocal path, smallest
            smallest = attrs.evolve(smaller, complete=False)
            if saved is None and _is_yaml(path) and suffix_for(smaller.source) == ".py":
                warn([f"this run cannot be written as YAML, so its file is {path}.py"])
                path = Path(f"{path}.py")
            is_written = _write(path, smaller.source, first=smaller.runs == 1)
            if smaller.runs == 1:
                line.clear()
                saved_line = f"\n  saved: {path}" if is_written else ""
                echo(f"the run fails: {smaller.text}{saved_line}", err=True)

        try:
            if saved is None:
                with broken_files_end(context):
                    smallest = _shrink_scenario(file, save_smaller, line, **options)
            else:
                smallest = _shrink_saved(saved, save_smaller, **options)
        except KeyboardInterrupt:
            line.clear()
            if smallest is None:
                echo("Interrupted before the first run had ended: there is no result.", err=True)
                context.exit(INCONCLUSIVE)
            Terminal().say_interrupted()
    if smallest is None:
        echo("nothing to shrink: the run does not fail", err=True)
        nothing = Smaller(signature="", text="", source="", replay="", faults=0, runs=1)
        write_json({**attrs.asdict(nothing), "file": None}, json_file)
        context.exit(0)
    is_written = _write(path, smallest.source)
    if smallest.has_secrets:
        smallest = attrs.evolve(smallest, source="")
    write_json({**attrs.asdict(smallest), "file": str(path) if is_written else None}, json_file)
    if prints_text():
        runs = counted(smallest.runs, "run")
        echo(f"{smallest.signature}: after {runs}, faults left: {smallest.faults}")
        echo(f"  {smallest.text}")
        again = shell_command("kactors", "replay", path)
        unwritten = smallest.source or "The file has Secrets, and is not shown: give another --out."
        echo(f"  {again}" if is_written else f"\n{unwritten}")
    context.exit(VIOLATED)


def _default_path(source: Path, *, is_scenario: bool) -> Path:
    if not is_scenario:
        return source.with_name(f"{source.stem}_shrunk.json")
    folder = Path() if source in shipped_scenarios().values() else source.parent
    file, name = split_selector(source)
    return folder / f"{name or file.stem}_shrunk{'.yaml' if _is_yaml(file) else '.py'}"


def _is_yaml(path: Path) -> bool:
    return path.suffix.lower() in YAML_SUFFIXES


def _shrink_scenario(
    file: Path,
    on_smaller: Callable[[Smaller], None],
    line: StatusLine,
    *,
    seed: int | None,
    runs: int,
    max_time: float | None,
    images: tuple[str, ...],
    report: IO[str] | None,
) -> Smaller | None:
    until = inf if max_time is None else time() + max_time
    smallest = shrink_file(
        str(file),
        seed,
        runs,
        images=images,
        on_smaller=on_smaller,
        until=until,
        progress=lambda text: line.show(f"shrinking: {text}"),
        on_smallest=lambda outcome: write_report(outcome, report),
    )
    if smallest is not None and not smallest.complete:
        line.clear()
        if time() < until:
            Terminal().say_interrupted()
        else:
            echo("The time limit has passed: the run is not fully shrunk.", err=True)
    return smallest


def _shrink_saved(
    saved: SavedFailure,
    on_smaller: Callable[[Smaller], None],
    *,
    runs: int,
    max_time: float | None,
    report: IO[str] | None,
    **for_scenarios: object,
) -> Smaller | None:
    refuse_given(list(for_scenarios), "is only for scenarios")
    runner = Runner(until=inf if max_time is None else monotonic() + max_time, display=Terminal())
    with opened(saved) as (source, schedule):
        signature = str(saved.fields.get("signature", ""))
        result = shrink_saved(source, schedule, runner, runs, on_smaller, signature)
    if result is None:
        return None
    smallest, explanation = result
    write_explanation(explanation, report)
    return smallest


def _write(path: Path, source: str, *, first: bool = False) -> bool:
    """Write the replay file; return whether that succeeded."""
    try:
        replace_file(path, source, PRIVATE)
    except OSError as problem:
        report_unwritten(path, problem)
        return False
    if first:
        note_private(path)
    return True
