"""Does for a simulated program what Python does with the exception that ends its main thread."""

import signal
import sys
from contextlib import suppress
from typing import Final

from kactors.programs.processes.process import Process
from kactors.runtime.sim.unhandled import report_of

SIGNAL_STATUS_BASE: Final = 128
"""A process that a signal has ended has this exit status plus the number of the signal."""


def print_uncaught(error: BaseException) -> BaseException:
    """Print the exception that ends a program; return it, or the exit of the program's hook."""
    if isinstance(error, SystemExit):
        if not isinstance(error.code, int | None):
            _print_error(f"{error.code}\n")
    elif sys.excepthook is sys.__excepthook__:
        _print_error(report_of(error))
    else:
        try:
            sys.excepthook(type(error), error, error.__traceback__)
        except SystemExit as other:
            return print_uncaught(other)
        except Exception as other:  # noqa: BLE001 - reported as Python does
            _print_error(f"Error in sys.excepthook:\n{report_of(other)}\n")
            _print_error(f"Original exception was:\n{report_of(error)}")
    return error


def _print_error(text: str) -> None:
    with suppress(AttributeError, ValueError):  # the program has removed or closed the stream
        sys.stderr.write(text)


def exit_status_of(
    process: Process, error: BaseException | None
) -> tuple[int, BaseException | None]:
    """Return Python's exit status, and the unhandled exception."""
    if process.status is not None:  # A signal or `os._exit` has ended it.
        return process.status, None
    if error is None:
        return 0, None
    if isinstance(error, SystemExit):
        if error.code is None:
            return 0, None
        if isinstance(error.code, int):
            return error.code & 0xFF, None
        return 1, None  # as in `sys.exit("message")`
    if not isinstance(error, KeyboardInterrupt):
        return 1, error
    if signal.SIGINT in process.received:  # The exception is the normal result of that signal.
        return SIGNAL_STATUS_BASE + signal.SIGINT, None
    return SIGNAL_STATUS_BASE + signal.SIGINT, error
