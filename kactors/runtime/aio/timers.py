"""Timers on an asyncio loop, most of which are cancelled long before they are due.

Each request has a timeout at both ends. Putting those into the loop's heap and taking them out
again would take a fifth of the time of a request. So a long timer first waits in a dictionary, and
the loop gets only those that are still there a moment later. If the loop is blocked until one of
them is overdue, it may come before other overdue timers that were due earlier.
"""

import asyncio
import math
from collections.abc import Callable
from contextvars import Context
from operator import attrgetter
from typing import Final, Protocol

_HAND_OVER_SECONDS: Final = 0.25
_LONG_SECONDS: Final = 2 * _HAND_OVER_SECONDS
_CENTURY_SECONDS: Final = 100 * 365 * 86_400.0


class Timer(Protocol):
    """A call that is due later."""

    def cancel(self) -> None:
        """Do not make the call."""


class _LongTimer:
    __slots__ = ("callback", "due", "handle", "waiting")

    # `Timers.start` sets these, to save the call of a constructor.
    due: float
    callback: Callable[[], object]
    handle: Timer | None
    waiting: "dict[_LongTimer, None]"

    def cancel(self) -> None:
        if self.handle is None:
            self.waiting.pop(self, None)
        else:
            self.handle.cancel()


class Timers:
    """Starts timers that belong to no actor; ``now`` returns the loop's time in seconds."""

    def __init__(self, loop: asyncio.AbstractEventLoop, now: Callable[[], float]) -> None:
        self._loop = loop
        self._now = now
        self._waiting: dict[_LongTimer, None] = {}
        self._hand_over_is_due = False

    def start(self, seconds: float, callback: Callable[[], object]) -> Timer:
        """Call a function after at least ``seconds``."""
        if seconds < _LONG_SECONDS:
            return self.start_on_loop(seconds, callback)
        if not self._hand_over_is_due:
            self._hand_over_is_due = True
            # In an empty context, so that no caller's variables reach the timers of others.
            Context().run(self.start_on_loop, _HAND_OVER_SECONDS, self._hand_over)
        timer = _LongTimer()
        timer.due, timer.callback = self._now() + seconds, callback
        timer.handle, timer.waiting = None, self._waiting
        self._waiting[timer] = None
        return timer

    def start_on_loop(self, seconds: float, callback: Callable[[], object]) -> Timer:
        """Like `start`, but the loop gets the timer at once."""
        # The methods of the class, so that the timer does not end with an actor; see `leftovers`.
        loop = self._loop
        if isinstance(loop, asyncio.BaseEventLoop):
            return type(loop).call_at(loop, loop.time() + seconds, callback)
        if seconds > 0:  # uvloop's timers count whole milliseconds
            seconds = (math.ceil(min(seconds, _CENTURY_SECONDS) * 1000) + 1) / 1000
        return type(loop).call_later(loop, seconds, callback)

    def _hand_over(self) -> None:
        self._hand_over_is_due = False
        for timer in sorted(self._waiting, key=attrgetter("due")):
            if timer in self._waiting:  # unless one of the calls below has cancelled it
                del self._waiting[timer]
                if (seconds := timer.due - self._now()) > 0:
                    timer.handle = self.start_on_loop(seconds, timer.callback)
                else:  # the loop was blocked, and later timers would come first in its next turn
                    timer.callback()
