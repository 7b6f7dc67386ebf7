"""Treats a full or closed standard output like any other result that cannot be written."""

import os
import sys
from collections.abc import Buffer, Iterator
from contextlib import contextmanager, suppress
from io import FileIO, TextIOWrapper

from kactors.console.safe_output import STDOUT_NAME, report_unwritten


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
def stdout_errors_reported() -> Iterator[None]:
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
