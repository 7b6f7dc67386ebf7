"""The way out of a process that was killed, through which nothing passes.

Python runs the ``finally`` blocks of a killed actor, which SIGKILL would skip. So they must not
reach anybody. Its open streams and requests still end, as when a kernel closes connections.
"""

from typing import NoReturn

from kactors.actors.errors import KilledError
from kactors.runtime import checkpoint


class KilledOutgoing:
    """Replaces the `kactors.actors.outgoing.Outgoing` of one life."""

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def send(self, *_: object) -> int:
        """Drop a message or a request with a callback; return a number that no request has."""
        return 0

    async def request(self, *_: object, **__: object) -> NoReturn:
        """Fail at once, because a wait for an answer would delay the restart."""
        await checkpoint()
        raise KilledError(self._reason)

    def open_stream(self, *_: object) -> NoReturn:
        """Fail at once."""
        raise KilledError(self._reason)

    request_later = request_directly = send
    enqueue = request
