"""The tasks of users' code, each of which has its own context variables.

kactors' own actors set no such variables, and are spared the cost.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import Context, ContextVar, copy_context
from functools import partial
from typing import Any, Final, Self

from kactors.runtime.contexts import OWNER, Owner
from kactors.runtime.interface import current
from kactors.runtime.sim.nursery import SimNursery
lazy from kactors.runtime.sim.host import SimHost
lazy from kactors.runtime.sim.kernel import Kernel
lazy from kactors.runtime.sim.task import Task

USER_HOST: Final[ContextVar[SimHost | None]] = ContextVar("USER_HOST", default=None)
"""The simulated host on which the running code of a user runs."""


class InContext:
    """A coroutine that runs another one in a context."""

    __slots__ = ("_context", "_inner", "send")

    def __init__(self, context: Context, inner: Any) -> None:
        self._context = context
        self._inner = inner
        # Not a method, so that a step runs no Python code of ours.
        self.send: Callable[[None], Any] = partial(context.run, inner.send)

    def throw(self, *error: Any) -> Any:
        """Raise an exception where the coroutine waits."""
        return self._context.run(self._inner.throw, *error)

    def close(self) -> None:
        """Close the coroutine."""
        self._context.run(self._inner.close)

    def __await__(self) -> Self:
        return self

    def __next__(self) -> Any:
        return self.send(None)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)


def as_users_task(host: SimHost, owner: Owner, async_fn: Callable[..., Any], *args: Any) -> Any:
    """Return ``async_fn(*args)`` as a coroutine that runs as a user's code on a host."""
    context = copy_context() if USER_HOST.get() in (None, host) else Context()
    context.run(USER_HOST.set, host)
    context.run(OWNER.set, owner)
    return _in_context(context, context.run(async_fn, *args))


def _in_context(context: Context, coroutine: Any) -> Any:
    # The kernel explains what is wrong with something that is no coroutine.
    return InContext(context, coroutine) if hasattr(coroutine, "send") else coroutine


class UserNursery(SimNursery):
    """A nursery that a user's code has opened, or the life of a user's actor."""

    __slots__ = ("_home", "_owner")

    def __init__(self, kernel: Kernel) -> None:
        super().__init__(kernel)
        self._home = copy_context()
        self._owner = OWNER.get()

    def _spawn(self, coroutine: Any, name: str) -> Task:
        # `context_for_child`, written out: this is called for every request.
        context = copy_context() if OWNER.get() is self._owner else self._home.copy()
        return SimNursery._spawn(self, _in_context(context, coroutine), name)

    def call[T](self, function: Callable[..., T], *args: Any) -> T:
        """Call a function with a copy of the context of the task that has opened the nursery."""
        # `SimNursery.call`, written out: this is called for every message.
        kernel = self._kernel
        running = kernel.task
        if running is not None and running.host is self._host:
            return self._home.copy().run(function, *args)
        outside = current.use(kernel) if current.runtime is not kernel else None
        kernel.task = self._parent
        try:
            return self._home.copy().run(function, *args)
        finally:
            kernel.task = running
            if outside is not None:
                current.use(outside)
