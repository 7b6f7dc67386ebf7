"""Keeps context variables within the actor and the host that have set them.

Python gives a new task the context variables of the code that starts it. But the task of a request
is started by whatever delivers the message, which may be code of the sender. So a nursery keeps the
context in which it was opened, and uses it whenever the caller belongs to somebody else.
"""

from collections.abc import Callable
from contextvars import Context, ContextVar, copy_context
from typing import Any, Final
from weakref import ref

from kactors.runtime.host_state import LIVE_HOST

_End = Callable[[Any], object]


class _Reference(ref[Any]):
    """A weak reference that equals no other; cheaper than those of `WeakValueDictionary`."""

    __slots__ = ()
    __hash__ = object.__hash__
    __eq__ = object.__eq__


class Owner:
    """A user's actor, or a function of a user that runs on a host.

    Attributes:
        function: the async function that runs it.
    """

    __slots__ = ("_kept", "_leftovers", "function")

    def __init__(self, function: object) -> None:
        self.function = function
        self._leftovers: dict[_Reference, _End] = {}
        self._kept: list[object] = []

    def note(self, thing: object, end: _End) -> None:
        """Call ``end(thing)`` when the present life ends, if the thing still exists then."""
        self._leftovers[_Reference(thing, self._leftovers.pop)] = end

    def keep(self, thing: object, end: _End) -> None:
        """Do the same as `note`, and keep the thing alive until then."""
        self._kept.append(thing)
        self.note(thing, end)

    def end_life(self) -> None:
        """End all that was noted, in the order of its creation."""
        if not self._leftovers:
            return
        leftovers = [(reference(), end) for reference, end in self._leftovers.copy().items()]
        self._leftovers.clear()
        self._kept.clear()
        for thing, end in leftovers:
            if thing is not None:
                end(thing)


OWNER: Final[ContextVar[Owner | None]] = ContextVar("OWNER", default=None)
"""The owner of the running code; None for kactors' own actors, and outside of hosts."""


def context_for_child(home: Context) -> Context:
    """Return the context for a new task of a nursery that was opened in the context ``home``."""
    if OWNER.get() is home.get(OWNER) and LIVE_HOST.get(None) is home.get(LIVE_HOST):
        return copy_context()
    return home.copy()


def end_leftovers(function: object) -> None:
    """End what the caller's owner has left behind, if ``function`` runs that owner."""
    owner = OWNER.get()
    if owner is not None and owner.function == function:
        owner.end_life()
