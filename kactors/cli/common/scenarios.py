"""Functions that commands for scenarios have in common."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, redirect_stdout
from pathlib import Path
from typing import IO, Any

import attrs
import click

from kactors.cli.common.output import echo
from kactors.cli.common.progress import StatusLine
from kactors.console.git_ignore import make_ignored_folder
from kactors.console.safe_output import replace_file, reports_unwritten, write_text
from kactors.console.terminal_text import printable
from kactors.evidence.verdict import EXIT_STATUS
from kactors.system.signals import interrupts
lazy from kactors.evidence.trace import Recorder
lazy from kactors.images import ImageError, load_images
lazy from kactors.scenario.campaigns.planted_marks import planted_for
lazy from kactors.scenario.errors import BrokenFile, ScenarioError
lazy from kactors.scenario.loader import LoadedScenario, located
lazy from kactors.scenario.report import draw
lazy from kactors.scenario.report.terminal import outcome_lines
lazy from kactors.scenario.run_files import save_first
lazy from kactors.scenario.runner.outcome import Outcome
lazy from kactors.scenario.runner.run import Options, run
lazy from kactors.scenario.runner.run_environment import RunEnvironment
lazy from kactors.scenario.shipped import find_scenario
lazy from kactors.search.failure_files import FailureFiles

#: Exit statuses: something did not hold, the command was interrupted before it knew, ...
VIOLATED, INCONCLUSIVE = EXIT_STATUS["violated"], EXIT_STATUS["inconclusive"]
#: ... and a file is broken, or the command was not used as it is meant.
BROKEN = 2


class ScenarioFile(click.Path):
    """An option type for scenarios: a file, or a name of a built-in one or in ``scenarios``."""

    def __init__(self) -> None:
        super().__init__(path_type=Path)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the file; end the command if it does not exist."""
        del param, ctx
        try:
            return find_scenario(Path(value))
        except BrokenFile as problem:
            echo(f"Error: {problem}", err=True)
            raise click.exceptions.Exit(BROKEN) from None


reference_option = click.option(
    "--reference",
    is_flag=True,
    help="Also compare the final state with that of a run without faults (takes twice as long).",
)

keep_going_option = click.option(
    "--keep-going",
    is_flag=True,
    help="Continue after the first violation, to see whether the cluster recovers.",
)


logs_option = click.option(
    "--logs",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    help="Write the log of each container and program to a file in this directory.",
)

why_option = click.option(
    "--why",
    "pods",
    metavar="POD",
    multiple=True,
    help="Also explain what happened to a pod, or to the pods of a Deployment.",
)


def _unpack_images(
    context: click.Context, parameter: click.Parameter, paths: tuple[str, ...]
) -> tuple[str, ...]:
    """Check and unpack the images once, with progress, before any worker needs them."""
    if paths:
        try:
            with redirect_stdout(sys.stderr):  # stubs may print, and --json is not parsed yet
                load_images(paths, lambda line: echo(line, err=True))
        except ImageError as problem:
            raise click.BadParameter(str(problem), context, parameter) from problem
    return paths


#: ``images``: paths that replace those of the scenario; empty to keep them.
images_option = click.option(
    "--images",
    metavar="[NAME=]PATH",
    multiple=True,
    callback=_unpack_images,
    help="Run the containers of these images as real programs. PATH is an archive from `docker "
    "save`, a directory, or a Python file with stubs that answer HTTP requests. Can be repeated."
    "  [default: the images of the scenario]",
)


@contextmanager
def broken_files_end(context: click.Context) -> Iterator[None]:
    """Convert errors in scenario files to exit status 2 with a message that names the line."""
    try:
        yield
    except BrokenFile as problem:
        echo(f"Error: {problem}", err=True)
        context.exit(BROKEN)
    except ScenarioError as problem:
        raise click.UsageError(printable(str(problem)), context) from None


def run_with_progress(
    loaded: LoadedScenario, seed: int, options: Options, files: FailureFiles | None = None
) -> tuple[Outcome, Recorder | None]:
    """Run a scenario with a progress display; ``files`` gets the first violation immediately."""
    with (
        located(loaded.path, loaded.source),
        planted_for(loaded.source),
        interrupts() as interrupted,
        StatusLine() as line,
    ):

        def look(environment: RunEnvironment) -> bool:
            """Display the progress; return whether the run was interrupted."""
            if files and options.keep_going and not files.found and environment.new_violations:
                line.clear()
                echo(save_first(loaded, environment, files), err=True)
            line.show(f"{loaded.scenario.name}, seed {seed}: {environment.progress}")
            is_late = options.each_second is not None and options.each_second(environment)
            return is_late or interrupted()

        return run(loaded.scenario, seed, attrs.evolve(options, each_second=look))


def show(outcome: Outcome) -> None:
    """Print the outcome of a run."""
    echo("\n".join(outcome_lines(outcome)))


def write_report(outcome: Outcome, file: IO[str] | None) -> None:
    """Write the HTML report of a run, if it was requested."""
    if file is not None:
        write_text(draw(outcome), file)


def write_logs(outcome: Outcome, folder: Path | None) -> None:
    """Write a file for each log of a run, if that was requested."""
    if folder is None:
        return
    texts = {}
    for log in outcome.logs:
        dropped = [f"({log.dropped:,} earlier lines were dropped)\n"] if log.dropped else []
        lines = (f"{line.at_s:10.3f}  {line.text}\n" for line in log.redacted_lines())
        texts[log.name] = "".join((*dropped, *lines))
    reason = "a live run keeps none" if outcome.real_time else "nothing printed a line"
    write_log_files(folder, texts, reason)


def write_log_files(folder: Path, texts: Mapping[str, str], why_none: str) -> None:
    """Write logs by their names to a directory; warn if there are none."""
    with reports_unwritten(folder):
        make_ignored_folder(folder)
        for name, text in texts.items():
            replace_file(folder / f"{name.replace('/', '_')}.log", printable(text))
    if not texts:
        echo(f"Warning: there are no logs in {str(folder)!r}: {why_none}", err=True)
