"""The timers of actors."""

from collections.abc import Callable
from types import CoroutineType
from typing import Any

from kactors.actors.errors import HandlerError
from kactors.runtime import CancelScope, sleep


class Timer:
    """Calls a function once, unless cancelled before; see `Actor.after`.

    Args:
        seconds: the time from the start of `run` until the call.
        args: the arguments of the call.
        scope: a new cancel scope, in which the timer waits.

    Attributes:
        active: whether the call is pending.

    Raises:
        ValueError: ``seconds`` is negative or not a number.
    """

    def __init__(
        self,
        seconds: float,
        function: Callable[..., object],
        args: tuple[Any, ...],
        scope: CancelScope,
    ) -> None:
        if not seconds >= 0:
            raise ValueError(f"a timer takes a non-negative number of seconds, not {seconds!r}")
        self._seconds = seconds
        self._function = function
        self._args = args
        self._scope = scope
        self.active = True

    def cancel(self) -> None:
        """Cancel the call of the function."""
        self.active = False
        self._scope.cancel()

    async def run(self) -> None:
        """Wait, then call the function."""
        try:
            with self._scope:
                await sleep(self._seconds)
        finally:
            is_due, self.active = self.active, False
        if is_due:
            result: object = self._function(*self._args)
            if type(result) is CoroutineType:
                result.close()
                raise HandlerError(
                    f"{result.__qualname__} is async, but a timer calls a plain function: use "
                    "`self.after(seconds, self.start_soon, function)`"
                )
