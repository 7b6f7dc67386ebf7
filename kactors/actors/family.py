"""The actors of one supervisor, and how they stop together."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from contextvars import Context, copy_context
from typing import Any, Final, Protocol

from kactors.actors.turns import outside_of_turn
from kactors.runtime import Waiter, checkpoint, sleep, waiter
from kactors.runtime.contexts import context_for_child
lazy from kactors.actors.cell import Cell
lazy from kactors.runtime.interface import AsyncFunction

STOPPING_MAX: Final = 2_000
"""The number of siblings that stop at a time.

With no limit, their last requests would exceed what a host may send and an actor may serve at once.
"""

_BATCH: Final = 20
"""The number of actors that begin to start or to stop before other tasks run.

Their tasks then end while they are young, which spares the garbage collector much work.
"""

POLL_SECONDS: Final = 0.001
"""The interval at which a shutdown polls, which keeps its bookkeeping out of each request."""


class TaskOwner(Protocol):
    """The owner of the tasks of a family: the parent's life, or a nursery."""

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Start a task."""

    @property
    def call(self) -> Callable[..., Any]:
        """The function that calls a plain function as a task would; see `Nursery.call`."""


class Family:
    """The children of one life of an actor, or the top-level actors of a host.

    Attributes:
        may_rest: whether its actors may rest; not in a nursery that is to end after its actors.
        cells: the actors, in the order of their start.
        is_cancelled: whether the owner's tasks were cancelled; known only if a member may rest.
        is_stopping: whether the parent has stopped gracefully.
    """

    __slots__ = ("_idle", "_new", "cells", "is_cancelled", "is_stopping", "may_rest", "owner")

    def __init__(self, owner: TaskOwner, *, may_rest: bool = True) -> None:
        self.owner = owner
        self.may_rest = may_rest
        self.cells: dict[Cell, None] = {}
        self.is_cancelled = self.is_stopping = False
        self._new: deque[tuple[Cell, Context]] | None = None  # the actors for the guard to start
        self._idle: Waiter[None] | None = None

    def add(self, cell: Cell) -> None:
        """Start an actor."""
        if cell.may_rest and not self.is_cancelled:
            if self._new is None:
                self._new = deque()
                outside_of_turn(self.owner.start_soon, self._guard, name="resting actors")
            self._new.append((cell, outside_of_turn(copy_context)))
            if self._idle is not None:
                self._idle.wake(None)
        else:
            self.start_task(cell)
        self.cells[cell] = None

    def start_task(self, cell: Cell) -> None:
        """Start the task that supervises an actor."""
        name = "actor" if cell.is_one_of_many else f"actor {cell.address.name}"
        outside_of_turn(self.owner.start_soon, cell.run, name=name)

    async def _guard(self) -> None:
        """Start the actors that may rest, and pass the owner's cancellation on to those that do."""
        new, home = self._new or deque(), copy_context()
        try:
            while True:
                await checkpoint()
                # More if many wait, or starts would fall behind on a busy loop.
                for _ in range(max(min(len(new), _BATCH), len(new) // 8)):
                    cell, caller = new.popleft()
                    cell.start_at_rest(caller.run(context_for_child, home))
                if not new:
                    self._idle = waiter()
                    await self._idle.wait()
        finally:
            self.is_cancelled = True
            for cell, _ in new:
                cell.cancel_start()
            for cell in tuple(self.cells):
                if not cell.end_at_rest():
                    cell.wake()


async def stop_siblings(cells: Iterable[Cell]) -> None:
    """Stop the actors of each class together, and the class that was started first at the end.

    So a store that was started before its many users is still there for their `Actor.on_stop`.
    """
    by_class: dict[type, list[Cell]] = {}
    for cell in cells:
        by_class.setdefault(type(cell.actor), []).append(cell)
    for index, siblings in enumerate(reversed(by_class.values())):
        if index:
            await sleep(POLL_SECONDS)  # for the last messages of the others to arrive
        await _stop_together(siblings)


async def wait_for_start(cell: Cell) -> None:
    """In a shutdown, wait until an actor for which messages wait has started."""
    system = cell.system
    while cell.is_awaited() and system.now() < (system.shutdown_deadline or 0.0):
        await sleep(POLL_SECONDS)


async def _stop_together(cells: Iterable[Cell]) -> None:
    """Stop some actors gracefully and permanently, and wait until they have ended."""
    stopping: deque[Cell] = deque()
    for count, cell in enumerate(cells, 1):
        await wait_for_start(cell)
        if not cell.end_at_rest():
            cell.dismiss()
            stopping.append(cell)
        if len(stopping) >= STOPPING_MAX:
            await stopping.popleft().wait_until_ended()
        if count % _BATCH == 0:
            await checkpoint()
    while stopping:
        await stopping.popleft().wait_until_ended()
