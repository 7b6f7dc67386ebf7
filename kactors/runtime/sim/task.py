"""A task of the simulated world: a coroutine with its host and its cancel scope."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any

from kactors.runtime.frames import where
lazy from kactors.runtime.sim.cancel import SimCancelScope
lazy from kactors.runtime.sim.host import SimHost
lazy from kactors.runtime.sim.nursery import Owner

Entry = list[Any]
"""An event in the kernel's heap: ``[true_ns, tie, sequence, callback, argument]``.

The callback is None once the event was called off. The first three order the heap: of two
events at one instant the seed decides through ``tie``.
"""

#: The positions in an `Entry`. It is a list, because the heap compares lists without calling Python
#: code, and because an event is called off in place.
TRUE_NS, TIE, SEQUENCE, CALLBACK, ARGUMENT = range(5)

TIE_MASK = (1 << 20) - 1
TIE_FACTOR = 0x9E3779B97F4A7C15
"""Ties between timers are compared by ``instant ^ key``, the key of 20 bits being the task's own.

Of two tasks the highest bit in which their keys differ decides, and whether it decides for
the one or the other changes with that bit of the instant. So the order of two tasks varies
from instant to instant and from seed to seed, and no event elsewhere changes it.
"""


class Task:
    """One coroutine in the simulated world.

    A task is *parked* while it is suspended and not ready. Then ``entry`` is the
    timer, or ``waiter`` the waiter, or both, that can wake it. `unpark` detaches both.

    Attributes:
        send: ``send(None)`` continues the task; usually the method of its coroutine.
        stopped: whether the task cannot run, because its host is paused or has crashed.
        is_in_program: whether it is running the code of a simulated program at this moment.
        value: the result of the task.
        failure: the exception of a root task, or of one that has ended the run.
    """

    __slots__ = (
        "_error",
        "coroutine",
        "done",
        "entry",
        "failure",
        "host",
        "is_in_program",
        "name",
        "owner",
        "scope",
        "send",
        "stopped",
        "tie_key",
        "value",
        "waiter",
    )

    def __init__(
        self,
        coroutine: Coroutine[Any, Any, Any],
        name: str,
        host: SimHost,
        scope: SimCancelScope,
        owner: Owner,
        tie_key: int,
    ) -> None:
        self.coroutine = coroutine
        # Replaced to raise an exception, so that a step need not check for one.
        self.send: Callable[[None], object] = coroutine.send
        self.name = name
        self.host = host
        self.scope = scope
        self.owner = owner
        self.tie_key = tie_key
        self.done = False
        self.stopped = host.paused
        self.is_in_program = False
        self.value: Any = None
        self.failure: BaseException | None = None
        self._error: BaseException | None = None
        self.entry: Entry | None = None
        self.waiter: Any = None

    def __repr__(self) -> str:
        return f"<task {self.name!r} on {self.host.name}>"

    @property
    def parked(self) -> bool:
        """True if the task waits for something that cancellation can interrupt."""
        return self.entry is not None or self.waiter is not None

    def unpark(self) -> None:
        """Detach the task from the timer and the waiter that would wake it."""
        entry = self.entry
        if entry is not None:
            self.entry = None
            self.host.kernel.call_off(entry)
        if self.waiter is not None:
            self.waiter.task = None
            self.waiter = None

    def throw_when_resumed(self, error: BaseException) -> None:
        """Raise ``error`` in the task when it next runs."""
        self._error = error
        self.send = self._throw_pending_error

    def _throw_pending_error(self, _: None) -> object:
        error, self._error = self._error, None
        assert error is not None
        self.send = self.coroutine.send
        return self.coroutine.throw(error)

    def where(self) -> str:
        """Return the source line at which the task is suspended."""
        return where(self.coroutine)
