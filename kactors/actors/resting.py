"""The tasks of a life, whose nursery exists only while it is needed.

A life has a nursery, and a main task that reads the mailbox. These take most of its memory. So on a
host with many actors (`Cell.may_rest`), an idle life *rests*: it leaves the nursery, and the task
of its supervisor ends. Plain handlers still run. Anything that needs a task wakes the life up.
"""

from __future__ import annotations

import dis
from collections.abc import Callable, Coroutine
from contextvars import Context, copy_context
from functools import lru_cache
from inspect import CO_COROUTINE
from math import inf
from types import CodeType, FunctionType
from typing import Any, Final

from kactors.actors.errors import NotAliveError
from kactors.actors.mailbox import Mailbox
from kactors.actors.turns import outside_of_turn
from kactors.runtime import Nursery
from kactors.runtime.contexts import context_for_child
from kactors.runtime.interface import AsyncFunction, Runtime, current, name_of
from kactors.runtime.sim.kernel import Kernel
from kactors.runtime.sim.user_tasks import InContext
lazy from kactors.actors.cell import Cell
lazy from kactors.runtime.aio.task import absorb_cancellation

LINGER_SECONDS: Final = 1.0
"""A life that is woken up within so many seconds stays awake until it was idle for as long."""


class LifeTasks:
    """The base of `kactors.actors.life.Life`: starts its tasks, and wakes it up for them.

    Attributes:
        number: the number of this life; see `Cell.lives`.
        runtime: the world that this life runs in, also for code outside of a run.
        start_task: starts a task that keeps the life from resting by other means than `start_soon`.
        call: calls a plain function as a task of this life would; see `Nursery.call`.
    """

    __slots__ = (
        "_awaits_quiet",
        "_context",
        "_has_ended",
        "_is_hot",
        "_nursery",
        "_rested_at",
        "_tasks",
        "_unstarted",
        "address",
        "call",
        "cell",
        "mailbox",
        "number",
        "runtime",
        "start_task",
        "system",
    )

    def __init__(self, cell: Cell, number: int, mailbox: Mailbox[Any]) -> None:
        self.cell = cell
        self.system = cell.system
        self.address = cell.address
        self.number = number
        self.mailbox = mailbox
        self.runtime: Runtime = current.resolve()
        self.call: Callable[..., Any]
        # Not a method, which would repack the arguments of every request.
        self.start_task: Callable[..., None] = self._start_later
        self._nursery: Nursery | None = None
        self._has_ended = False
        self._awaits_quiet = False  # whether the main task waits for other work to end
        # The others are only for a life that may rest.
        self._context: Context | None = None  # of the main function
        self._tasks = 0
        self._unstarted: list[tuple[Context, AsyncFunction, tuple[Any, ...], str]] | None = None
        self._rested_at = -inf
        self._is_hot = False

    def _require_life(self) -> None:
        if self._has_ended:
            raise NotAliveError(
                f"life {self.number} of {self.address} has ended: it can start nothing any more"
            )

    def _start_later(self, async_fn: AsyncFunction, *args: Any, name: str) -> None:
        self._require_life()
        self._wake()
        assert self._unstarted is not None, "it was woken up"
        assert self.cell.context is not None, f"{self.cell!r} rests without a context"
        self._unstarted.append((context_for_child(self.cell.context), async_fn, args, name))

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Run a task that ends with this life."""
        name = name or name_of(async_fn)
        if self.cell.may_rest:
            if type(async_fn) is FunctionType and not async_fn.__code__.co_flags & CO_COROUTINE:
                # At once, as a nursery does, because the variables of a lambda may change.
                self._require_life()
                coroutine = outside_of_turn(async_fn, *args)
                async_fn, args = (lambda: coroutine), ()
            self._tasks += 1
            async_fn, args = self._run_counted, (async_fn, args)
        outside_of_turn(self.start_task, async_fn, *args, name=name)

    def _has_nursery(self) -> bool:
        return self._nursery is not None

    def _rest(self) -> None:
        """Give up the nursery, in which no task is left."""
        self._nursery, self.call, self.start_task = None, self._call_at_rest, self._start_later
        self._rested_at, self._awaits_quiet = self.system.now(), False
        self.mailbox.rest()

    def _wake(self) -> None:
        """Make sure that the main task runs."""
        if self._nursery is None and self._unstarted is None and not self._has_ended:
            self._unstarted = []
            self._is_hot = self.system.now() - self._rested_at < LINGER_SECONDS
            self.cell.wake()

    async def _run_main_here(self, nursery: Nursery, main: AsyncFunction) -> None:
        """Run the main function in the supervisor's task, which is cheaper than starting one."""
        unstarted, self._unstarted = self._unstarted or (), None
        for context, async_fn, args, name in unstarted:
            context.run(nursery.start_soon, async_fn, *args, name=name)
        if self._context is None:
            self._context = copy_context()
        try:
            await InContext(self._context, main(nursery))
        except self.runtime.cancelled_class() as error:
            if self.runtime.current_effective_deadline() == -inf:
                raise
            absorb_cancellation(error)

    def _call_at_rest(self, function: Callable[..., Any], *args: Any) -> Any:
        """Do what `Nursery.call` does, without a nursery."""
        assert self.cell.context is not None, f"{self.cell!r} rests without a context"
        run, runtime = self.cell.context.copy().run, self.runtime
        if isinstance(runtime, Kernel):  # which knows the host by the running task
            return self.cell.family.owner.call(run, function, *args)
        return run(runtime.call, function, *args)  # type: ignore[attr-defined]  # live ones have it

    async def _run_counted(self, async_fn: AsyncFunction, args: tuple[Any, ...]) -> None:
        try:
            await async_fn(*args)
        except Exception as error:
            self.cell.note_end(error)
            raise
        finally:
            self._tasks -= 1
            if self._awaits_quiet and not self._tasks:
                self.mailbox.interrupt()


def never_waits(async_fn: AsyncFunction) -> bool:
    """Return whether an async function or method has no ``await``, so that it needs no task."""
    code = getattr(async_fn, "__code__", None)
    return type(code) is CodeType and _has_no_await(code)


@lru_cache(maxsize=1000)
def _has_no_await(code: CodeType) -> bool:
    is_async = bool(code.co_flags & CO_COROUTINE)
    return is_async and all(step.opname != "YIELD_VALUE" for step in dis.get_instructions(code))


def run_to_end(context: Context, coroutine: Coroutine[Any, Any, Any]) -> None:
    """Run a coroutine that never waits."""
    try:
        context.run(coroutine.send, None)
    except StopIteration:
        return
    raise AssertionError(f"{coroutine!r} waits, but has no task")
