"""Errors between a program and the apiservers, besides those that apiservers answer with.

An apiserver's refusal is a `kactors.api.errors.ApiError`, with upstream's reason and code.
"""

from kactors.errors import KactorsError


class ClientError(KactorsError):
    """Base of the errors of clients; never raised itself."""


class WriteOutcomeUnknown(ClientError):
    """A write was sent but not answered; it may or may not take effect.

    Read the object to find out, or repeat the write if that is harmless.
    """


class Unavailable(ClientError):
    """No apiserver could serve the request in time, and certainly nothing was changed."""


class WatchBroken(ClientError):
    """A watch ended early; all changes before that were delivered."""


class WatchRefused(WatchBroken):
    """A watch did not begin, because no apiserver listens at that address."""


class ConnectionLost(WatchBroken):
    """A watch ended because its apiserver was silent until the health check gave up."""


class NotLeading(ClientError):
    """A write that only the leader may make was not sent: another candidate may lead by now."""


class ShutDown(ClientError):
    """The work queue has been shut down."""


class StaleCache(ClientError):
    """Raised by a reconciler: its cache does not show its own last write of this key yet."""


class TerminalError(ClientError):
    """Raised by a reconciler to prevent retries of the key until something has changed."""
