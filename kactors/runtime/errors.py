"""Exceptions of the runtime interface; the names and meanings are trio's."""

from typing import NoReturn

from kactors.errors import KactorsError


class RuntimeInterfaceError(KactorsError):
    """Base of the exceptions of the runtime interface; never raised itself."""


class NoRuntimeError(RuntimeInterfaceError):
    """A function of the runtime interface was called outside of a running world."""


class TooSlowError(RuntimeInterfaceError):
    """Raised by `fail_after` and `fail_at` when the timeout expires; not a `TimeoutError`."""


class WouldBlock(RuntimeInterfaceError):
    """Raised by ``X_nowait`` functions if ``X`` would block."""


class EndOfChannel(RuntimeInterfaceError):
    """Every sending end is closed, and no item is left to receive."""


class ClosedResourceError(RuntimeInterfaceError):
    """The resource was closed by its user, and then used again."""


class BrokenResourceError(RuntimeInterfaceError):
    """The resource can no longer be used, because of a fault or another task."""


class StrayCancellationError(RuntimeInterfaceError):
    """A task has raised `asyncio.CancelledError`, although nothing has cancelled it."""


def raise_as_it_was(error: BaseException) -> NoReturn:
    """Raise an exception that was taken out of a group, and keep its own context."""
    context = error.__context__
    try:
        raise error
    finally:
        error.__context__ = context
        del error


def require_not_nan(deadline: float) -> float:
    """Return the deadline of a cancel scope; raise `ValueError` if it is nan."""
    if deadline != deadline:  # noqa: PLR0124 - the quickest way to know nan
        raise ValueError("a deadline is a number of seconds, not nan")
    return deadline
