"""``kactors list``: lists scenarios, and everything that scenarios can contain."""

from __future__ import annotations

import sys
import textwrap
from collections.abc import Sequence
from difflib import get_close_matches
from pathlib import Path
from shutil import get_terminal_size
from typing import IO, Final

import click

from kactors.cli.common.options import json_option
from kactors.cli.common.output import echo
from kactors.cli.common.scenarios import ScenarioFile, broken_files_end
from kactors.cli.common.shared_options import warn_given
from kactors.console.safe_output import (
    NewFile,
    is_stdout,
    replace_files,
    report_unwritten,
    write_json,
    write_text,
)
from kactors.console.terminal_text import shell_command
lazy from kactors.faults import FAULTS
lazy from kactors.faults.names import MEANINGS
lazy from kactors.scenario.loader import find_files, load
lazy from kactors.scenario.oracles import ORACLES
lazy from kactors.scenario.reference import ReferenceEntry, entries, own, phrase, shared
lazy from kactors.scenario.shipped import shipped_summaries
lazy from kactors.scenario.yaml_format import json_schema

#: A copy of the topics of `kactors.scenario.reference`, which is imported late.
TOPICS: Final = (
    "goals", "steps", "faults", "times", "workloads", "behaviours", "clients", "clusters", "knobs",
    "oracles", "words",
)  # fmt: skip


@click.command("list")
@click.argument("topic", required=False, type=click.Choice((*TOPICS, "schema")), metavar="[TOPIC]")
@click.argument("names", nargs=-1, metavar="[NAME]...")
@click.option(
    "--scenarios",
    "folder",
    type=click.Path(path_type=Path),
    help="Directory or file with scenarios.  [default: ./scenarios, or the built-in ones]",
)
@click.option(
    "--copy",
    type=ScenarioFile(),
    metavar="NAME",
    help="Copy this scenario's file to the current directory, as a starting point.",
)
@json_option
@click.pass_context
def show_list(
    context: click.Context,
    topic: str | None,
    names: tuple[str, ...],
    folder: Path | None,
    copy: Path | None,
    json_file: IO[str] | None,
) -> None:
    """List the scenarios, and the faults and goals to write your own.

    Without a topic, the command lists the scenarios that you can run by name, the kinds of faults,
    and the oracles, which check every run. Each topic is listed with parameters and examples:

      goals       conditions that a run has to meet
      steps       actions of an administrator
      faults      faults to inject, and their names for --fault
      times       start and end of faults, and latency distributions
      workloads   functions that return Deployments, Jobs, Services ...
      behaviours  annotations that describe simulated containers
      clients     callers of Services, API clients, your own programs
      clusters    topologies, node pools, and storms (random faults)
      knobs       settings of components
      oracles     checks that apply to every run
      words       a glossary
      schema      the JSON Schema of scenarios in YAML, for editors

    Examples:
      kactors list
      kactors list goals
      kactors list faults Delay Loss
      kactors list --copy master-loss
    """
    if copy is not None:
        warn_given(["topic", "folder", "json_file"], "with --copy")
        _copy_to_working_directory(copy)
    elif topic == "schema":
        warn_given(["folder"], "with a topic")
        write_text(json_schema(), json_file or sys.stdout)
    elif topic is not None:
        warn_given(["folder"], "with a topic")
        _show_topic(topic, names, json_file)
    else:
        _show_overview(context, folder, json_file)


def _show_overview(context: click.Context, folder: Path | None, json_file: IO[str] | None) -> None:
    with broken_files_end(context):
        scenarios = _summaries(folder)
    overview = {
        "scenarios": scenarios,
        "faults": {fault.__name__: _docstring_summary(fault) for fault in FAULTS},
        "oracles": {oracle.name: _docstring_summary(oracle) for oracle in ORACLES},
    }
    write_json(overview, json_file)
    if is_stdout(json_file):
        return
    for heading, lines in overview.items():
        echo(f"{heading.capitalize()}:")
        for name, line in lines.items():
            echo(f"  {name:<40} {line}")
    echo(f"More with `kactors list TOPIC`: {', '.join(TOPICS)}")


def _show_topic(topic: str, names: Sequence[str], json_file: IO[str] | None) -> None:
    """Print the entries of a topic, or some of them."""
    known = {entry.name: entry for entry in entries(topic)}
    for name in names:
        if name not in known:
            near = get_close_matches(name, known, n=1) or known
            raise click.UsageError(f"no {name!r} among the {topic}: there is {', '.join(near)}")
    chosen = [known[name] for name in names or known]
    write_json({"topic": topic, "entries": [entry.as_json() for entry in chosen]}, json_file)
    if is_stdout(json_file):
        return
    for entry in chosen:
        _show_entry(topic, entry)
    if common := shared(topic):
        echo(f"All {topic} have:")
        for parameter in common:
            echo(_wrap_text(phrase(parameter), 4))
    if topic == "faults" and not names:
        echo("\nNames for --fault and for a Storm; each search accepts those that it has:")
        for name, meaning in MEANINGS.items():
            echo(_wrap_text(f"{name}: {meaning}", 4))


def _show_entry(topic: str, entry: ReferenceEntry) -> None:
    echo(_wrap_text(f"{entry.name}: {entry.text}", 0))
    for parameter in own(topic, entry):
        echo(_wrap_text(phrase(parameter), 4))
    if entry.example:
        echo(f"    >>> {entry.example}")
    echo()


def _wrap_text(text: str, indent: int) -> str:
    width = min(get_terminal_size().columns, 100)
    space = " " * indent
    return textwrap.fill(
        text.replace("`", ""),
        width,
        initial_indent=space,
        subsequent_indent=space + "  ",
        break_on_hyphens=False,
    )


def _summaries(folder: Path | None) -> dict[str, str]:
    """Return the summaries of a directory's scenarios by path, or of the built-in ones by name."""
    here = Path("scenarios")
    if folder is None and not here.is_dir():
        return shipped_summaries()
    return {str(path): load(path).summary for path in find_files([folder or here])}


def _copy_to_working_directory(file: Path) -> None:
    target = Path(file.name)
    if target.exists():
        raise click.ClickException(f"{target} already exists: move it away, or run it")
    # The remedy of an outage imports the outage's file beside it.
    outage = file.with_name(file.name.replace("_remedy.py", ".py"))
    needs_outage = outage != file and outage.is_file() and not Path(outage.name).exists()
    try:
        sources = (outage, file) if needs_outage else (file,)
        replace_files(NewFile(Path(source.name), source.read_bytes()) for source in sources)
    except OSError as problem:
        report_unwritten(target, problem)
        return
    echo(f"{target}: run it with `{shell_command('kactors', 'run', target)}`")


def _docstring_summary(documented: type) -> str:
    return (documented.__doc__ or "").strip().partition("\n")[0]
