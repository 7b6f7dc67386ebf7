"""The messages that a client sends without waiting, which reach each entity one after another."""

from collections import deque
from typing import Final

from kactors.actors.errors import text_of
from kactors.actors.logs import LOGGER
from kactors.entities.calls import Caller
from kactors.entities.messages import BacklogFull
from kactors.runtime import Event
from kactors.runtime.interface import AsyncFunction

_MESSAGES_MAX: Final = 100_000


class Sends:
    """Runs a task for each message, which waits for the one before it to the same entity."""

    def __init__(self, caller: Caller) -> None:
        self._caller = caller
        #: For each entity, the events that follow its waiting messages.
        self._ends: dict[str, deque[Event]] = {}
        self._count = 0

    def add(self, key: str, request: AsyncFunction) -> None:
        """Make a request after the earlier ones; raise `BacklogFull` if too many wait."""
        if self._count >= _MESSAGES_MAX:
            raise BacklogFull(key, f"{_MESSAGES_MAX} sent messages of one client")
        self._caller.start_soon(self._send, key, request, self.end_of(key))
        self._ends.setdefault(key, deque()).append(Event())
        self._count += 1
        self._caller.views.system.unfinished += 1

    def end_of(self, key: str) -> Event | None:
        """Return an event that follows the messages that now wait for an entity, if any do."""
        return self._ends[key][-1] if key in self._ends else None

    async def _send(self, key: str, request: AsyncFunction, earlier: Event | None) -> None:
        system = self._caller.views.system
        try:
            if earlier is not None:
                await earlier.wait()
            await request()
        except Exception as error:  # noqa: BLE001 - nobody else waits for it
            LOGGER.warning("a message for %s has failed: %s", key, text_of(error))
        except BaseException:
            if lost := len(self._ends.pop(key, ())):
                text = "%s ends, so the messages that wait for %s may be lost: %d"
                LOGGER.warning(text, system.host.name, key, lost)
            raise
        self._count -= 1
        system.unfinished -= 1
        if ends := self._ends.get(key):
            ends.popleft().set()
            if not ends:
                del self._ends[key]
