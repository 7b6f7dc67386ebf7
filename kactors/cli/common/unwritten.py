"""Ends a command with an error if a result cannot be written, to a file or standard output."""

import os
import sys
from collections.abc import Buffer, Iterator
from contextlib import contextmanager, suppress
from io import FileIO, TextIOWrapper

import click

from kactors.console.safe_output import STDOUT_NAME, report_unwritten, unwritten_results
from kactors.evidence.verdict import EXIT_STATUS


def status_of(ending: click.exceptions.Exit | SystemExit) -> object:
    """Return the exit status with which an exception ends the command."""
    return (ending.code or 0) if isinstance(ending, SystemExit) else ending.exit_code


@contextmanager
def unwritten_results_fail() -> Iterator[None]:
    """End with the status 2 if a result is missing, or CI would go on with an earlier file."""
    with unwritten_results() as unwritten:
        try:
            with _stdout_errors_reported():
                yield
        except (click.exceptions.Exit, SystemExit) as ending:
            # A violation is the more important news, and an error has a status of its own.
            has_failed = status_of(ending) not in (0, EXIT_STATUS["inconclusive"])
            if has_failed or not unwritten:
                raise
        if unwritten:
            raise click.exceptions.Exit(click.UsageError.exit_code)


def replace_closed_stdout() -> None:
    """Give a process without standard output one that fails, because `print` would be silent."""
    if sys.stdout is not None:
        return
    # This also takes the free descriptor, which the next file would get, with all that is printed.
    descriptor = os.open(os.devnull, os.O_RDONLY)
    os.set_inheritable(descriptor, True)
    file = FileIO(descriptor, "w", closefd=False)
    file.name = STDOUT_NAME
    stream = TextIOWrapper(file, "utf-8", "backslashreplace")
    sys.stdout = sys.__stdout__ = stream  # type: ignore[misc]  # as if Python had opened it


@contextmanager
def _stdout_errors_reported() -> Iterator[None]:
    """Report a failed write to standard output, and let the command go on to its other results."""
    stream = sys.stdout
    buffer = getattr(stream, "buffer", None)
    file = getattr(buffer, "raw", buffer)  # with ``python -u``, there is no buffer in between
    if not isinstance(file, FileIO) or "write" in vars(file):  # it is captured, or guarded already
        yield
        return

    def write(data: Buffer) -> int:
        try:
            return FileIO.write(file, data)
        except BrokenPipeError:  # the reader has seen enough, as with ``| head``
            raise
        except OSError as problem:
            report_unwritten(STDOUT_NAME, problem)
            return memoryview(data).nbytes

    # The stream itself has to stay, because options and the user's modules already refer to it.
    vars(file)["write"] = write
    try:
        yield
    finally:
        with suppress(BrokenPipeError):
            stream.flush()
        del vars(file)["write"]
