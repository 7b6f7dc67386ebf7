"""Exceptions of the runtime interface; the names and meanings are trio's."""

from kactors.errors import KactorsError


class RuntimeInterfaceError(KactorsError):
    """Base of the exceptions of the runtime interface; never raised itself."""


class NoRuntimeError(RuntimeInterfaceError):
    """A function of the runtime interface was called outside of a running world."""


class TooSlowError(RuntimeInterfaceError):
    """Raised by `fail_after` and `fail_at` when the timeout expires."""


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
