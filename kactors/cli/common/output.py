"""The output of commands: text for the terminal, and the files that options name."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, TemporaryFile
from typing import IO, Any

import click
lazy from rich.console import Console
lazy from rich.text import Text

from kactors.console.git_ignore import make_ignored_folder
from kactors.console.safe_output import OutputFile, is_stdout, report_unwritten, warn_unwritten
from kactors.console.terminal_text import printable, without_controls
lazy from kactors.evidence.verdict import Judgement


class OutputPath(click.ParamType[IO[str]]):
    """A file to write, or '-' for standard output; the command receives it as a text file.

    The file is replaced as a whole, by each `safe_output.write_text`. If the command fails
    or is interrupted before, the file keeps its earlier content. One that cannot be written gets
    a warning before the work, and is an error after it: the result is still on the terminal.
    """

    name = "file"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> IO[str]:
        """Return the file; warn immediately if it cannot be written."""
        del param, ctx
        if not isinstance(value, str | os.PathLike):
            opened: IO[str] = value
            return opened
        if os.fspath(value) in {"-", "/dev/stdout", "/dev/fd/1"}:
            return sys.stdout
        path = Path(value)
        if problem := why_unwritable(path):
            warn_unwritten(path, problem)
        return OutputFile(path)


def _printed_results(context: click.Context) -> list[str]:
    """Return the options of a command whose file is standard output."""
    return [
        parameter.opts[-1]
        for parameter in context.command.params
        if isinstance(parameter.type, OutputPath)
        and is_stdout(context.params.get(parameter.name or ""))
    ]


def warn_of_mixed_results(context: click.Context) -> None:
    """Warn if several results go to standard output, where no program can tell them apart."""
    if len(printed := _printed_results(context)) > 1:
        warn([f"{' and '.join(printed)} are printed one after the other: give '-' to only one"])


def prints_text() -> bool:
    """Return whether the command may print its text: no option has taken standard output."""
    return not _printed_results(click.get_current_context())


def echo(text: object = "", *, err: bool = False) -> None:
    """Print a line, which may contain text from users' files and programs; see `printable`."""
    click.echo(printable(str(text)), err=err)


def echo_data(text: str, *, nl: bool = True) -> None:
    """Print the stored data that the user has asked for; only a terminal gets escapes."""
    click.echo(without_controls(text) if sys.stdout.isatty() else text, nl=nl)


def echo_table(table: object) -> None:
    """Print a table of rich, whose cells are plain text: no markup, and no control characters."""

    class PlainConsole(Console):
        def render_str(self, text: str, **options: Any) -> Text:
            return super().render_str(printable(text), **options)

    PlainConsole(markup=False, emoji=False).print(table)


def warn(warnings: Iterable[str]) -> None:
    """Print warnings to standard error."""
    for warning in warnings:
        echo(f"warning: {warning}", err=True)


def echo_notices(judgement: Judgement) -> None:
    """Print the ids of findings below a command's own text, and warnings to standard error."""
    if prints_text():
        for line in judgement.accept_lines():
            echo(line)
    for line in judgement.warning_lines():
        echo(line.lstrip(), err=True)


def error_text(problem: Exception) -> str:
    """Return the text of an error; for one of the operating system, include the file name."""
    if isinstance(problem, OSError) and problem.strerror:
        return f"{problem.filename}: {problem.strerror}" if problem.filename else problem.strerror
    return str(problem)


@contextmanager
def writable_directory(path: Path) -> Iterator[Path]:
    """Yield a directory, created if necessary; if it is not writable, a temporary one."""
    try:
        make_ignored_folder(path)
        with TemporaryFile(dir=path):
            pass
    except OSError as problem:
        report_unwritten(path, problem)
    else:
        yield path
        return
    with TemporaryDirectory() as elsewhere:
        yield Path(elsewhere)


def why_unwritable(path: Path) -> str:
    """Return why a file is not writable; empty if it seems to be."""
    try:
        if path.is_dir():
            return "it is a directory"
    except OSError as problem:  # its name is too long, or its folder is closed
        return str(problem.strerror)
    if path.exists():
        return "" if os.access(path, os.W_OK) else "permission denied"
    if not path.parent.is_dir():
        return f"there is no directory {str(path.parent)!r}"
    return "" if os.access(path.parent, os.W_OK) else "permission denied"
