"""The nurseries of the live world."""

import itertools
from collections.abc import Callable
from contextvars import ContextVar, copy_context
from types import TracebackType
from typing import Any, Self

import trio  # noqa: TID251 - live-only module

from kactors.runtime.contexts import context_for_child
from kactors.runtime.frames import where
from kactors.runtime.interface import AsyncFunction
from kactors.runtime.live.host import HOST, until_resumed
from kactors.runtime.live.scope import LiveCancelScope

BIRTH: ContextVar[int] = ContextVar("BIRTH", default=0)
"""Numbers the tasks in the order in which they were started."""

_births = itertools.count(1)


class LiveNursery:
    """A trio nursery with strict exception groups, whose children run on the nursery's host."""

    __slots__ = ("_home", "_host", "_manager", "_nursery", "cancel_scope")

    def __init__(self) -> None:
        self._manager = trio.open_nursery(strict_exception_groups=True)
        self._host = HOST.get(None)
        self._home = copy_context()
        self._nursery: trio.Nursery
        self.cancel_scope: LiveCancelScope

    async def __aenter__(self) -> Self:
        self._nursery = await self._manager.__aenter__()
        clock = None if self._host is None else self._host.clock
        self.cancel_scope = LiveCancelScope(self._nursery.cancel_scope, clock)
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        return await until_resumed(self._manager.__aexit__(exc_type, exc, traceback))

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Start ``async_fn(*args)`` as a child task, without waiting for it.

        Raises:
            RuntimeError: the nursery is closed.
        """
        self._for_a_child(lambda: self._nursery.start_soon(async_fn, *args, name=name))

    async def start(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> Any:
        """Start a child task, and return the value that it passes to ``task_status.started``.

        Raises:
            RuntimeError: the child has ended without calling it, or the nursery is closed.
        """
        return await until_resumed(self._nursery.start(async_fn, *args, name=name))

    def call[T](self, function: Callable[..., T], *args: Any) -> T:
        """Call a function in a copy of the nursery's context.

        Deadlines are those of the calling task, because trio provides no others.
        """
        return self._home.copy().run(function, *args)

    def waiting(self) -> tuple[str, ...]:
        """Return where the child tasks are suspended, one line each, oldest first."""
        children = sorted(self._nursery.child_tasks, key=lambda task: task.context.get(BIRTH, 0))
        return tuple(f"{task.name} at {where(task.coro)}" for task in children)

    def _for_a_child(self, start: Callable[[], None]) -> None:
        """Call ``start`` in the context that a child task inherits.

        The caller may be a callback, or a task of another host.
        """
        context = context_for_child(self._home)
        context.run(BIRTH.set, next(_births))
        context.run(start)
