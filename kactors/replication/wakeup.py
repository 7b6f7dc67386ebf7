"""A wake-up signal for a background task."""

from kactors.runtime import Waiter, checkpoint, waiter


class Wakeup:
    """An event for one waiting task that resets itself; repeated signals are combined."""

    __slots__ = ("_set", "_waiter")

    def __init__(self) -> None:
        self._set = False
        self._waiter: Waiter[None] | None = None

    def set(self) -> None:
        """Signal that there is work."""
        self._set = True
        waiting, self._waiter = self._waiter, None
        if waiting is not None:
            waiting.wake(None)

    async def wait(self) -> None:
        """Wait for a signal; return immediately if there was one. Only one task may wait."""
        if self._set:
            await checkpoint()
        else:
            sleeper: Waiter[None] = waiter()
            self._waiter = sleeper
            await sleeper.wait()
        self._set = False
