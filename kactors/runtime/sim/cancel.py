"""Cancel scopes of the simulated world.

Theory of operation
===================

Scopes form a tree. A scope is entered by one task (its ``task``) below the scope that the
task was in; a nursery's scope has the nursery's children below it as well. ``cancelled``
is True if work directly in the scope has to stop: the scope itself was cancelled, or the
one above is and this one does not shield. It is kept up to date from above, so that a
checkpoint reads one attribute. Semantics: ``trio.CancelScope`` (``trio/_core/_run.py``).

A task of a crashed host has no place in the tree: whatever it enters while its coroutine is
closed is cancelled, shielded or not, and catches nothing. See
`kactors.runtime.sim.coroutine_cleanup`.
"""

from __future__ import annotations

import math
from types import TracebackType
from typing import Final, Self

from kactors.runtime.clock import NANOSECONDS, first_ns_at
from kactors.runtime.errors import raise_as_it_was, require_not_nan
from kactors.runtime.sim.errors import Cancelled, SimulationError
from kactors.runtime.sim.task import Entry, Task
lazy from kactors.runtime.sim.host import SimHost
lazy from kactors.runtime.sim.kernel import Kernel

NEVER: Final = 1 << 62
"""An instant that is not reached: 146 years, in nanoseconds."""

NEVER_SECONDS: Final = NEVER / NANOSECONDS


class SimCancelScope:
    """A cancel scope; used once, as a context manager."""

    __slots__ = (
        "_cancel_called",
        "_deadline",
        "_entry",
        "_kernel",
        "_left",
        "_shield",
        "cancelled",
        "cancelled_caught",
        "children",
        "host",
        "members",
        "parent",
        "reason",
        "task",
    )

    def __init__(self, kernel: Kernel, deadline: float = math.inf, *, shield: bool = False) -> None:
        self._kernel = kernel
        # Only nan differs from itself: any other deadline costs no call.
        self._deadline = deadline if deadline == deadline else require_not_nan(deadline)  # noqa: PLR0124 - false for NaN
        self._shield = shield
        self._cancel_called = False
        self._entry: Entry | None = None
        self._left = False
        self.cancelled = False
        self.cancelled_caught = False
        self.reason: str | None = None
        self.parent: SimCancelScope | None = None
        self.children: dict[SimCancelScope, None] = {}
        self.task: Task | None = None
        self.host: SimHost | None = None
        self.members: dict[Task, None] | None = None  # a nursery's children

    def __enter__(self) -> Self:
        task = self._kernel.task or self._kernel.running()
        if self.task is not None:
            raise RuntimeError(f"{task!r} enters a cancel scope for the second time: make another")
        self.task = task
        self.host = task.host
        parent = self.parent = task.scope
        if task.done:
            self.cancelled = True
            return self
        parent.children[self] = None
        task.scope = self
        if self._deadline != math.inf:
            self._arm()
        self.cancelled = self._cancel_called or (parent.cancelled and not self._shield)
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool:
        remaining = self.leave(exc)
        if remaining is exc:
            return False
        if remaining is None:
            return True
        try:
            raise_as_it_was(remaining)
        finally:
            del remaining, exc  # they refer to this frame: let no cycle keep them

    def leave(self, exc: BaseException | None) -> BaseException | None:
        """Close the scope; return ``exc`` without this scope's own cancellation."""
        task, parent = self.task, self.parent
        assert task is not None, "a cancel scope is left that was never entered"
        assert parent is not None
        if task.scope is not self or self._kernel.task is not task:
            return self._leave_out_of_order(task, exc)
        task.scope = parent
        self._detach_from_parent(parent)
        # As in trio, the outermost cancelled scope catches `Cancelled`, so that no code runs
        # between the ends of the scopes.
        if exc is None or not self.cancelled or (parent.cancelled and not self._shield):
            return exc
        if isinstance(exc, Cancelled):
            self.cancelled_caught = True
            return None
        if isinstance(exc, BaseExceptionGroup):
            matched, rest = exc.split(Cancelled)
            if matched is not None:
                self.cancelled_caught = True
                return rest
        return exc

    def _leave_out_of_order(self, task: Task, exc: BaseException | None) -> BaseException | None:
        """Handle scopes that were left out of order, which ``with`` blocks alone cannot cause."""
        if task.done or self._left or self._kernel.task is None:
            # A crashed host's task, or one whose world has ended; or a scope whose outer one
            # was left before it, which has been reported.
            self._cancel_timer()
            return exc
        if self._kernel.task is not task:
            by = f"by {self._kernel.task!r}, but was entered by {task!r}"
        else:
            by = f"by {task!r} before the scopes inside it"
            scope, parent = task.scope, self.parent
            while scope is not self and scope.parent is not None:
                scope._left = True
                scope = scope.parent
            assert parent is not None
            task.scope = parent
            self.cancel("left before the scopes inside it")
            self._detach_from_parent(parent)
        # Usually a generator has yielded inside a scope, which then stays in effect for its caller
        # (https://github.com/python-trio/trio/issues/264).
        error = RuntimeError(
            f"a cancel scope or nursery is left {by}: use `with` blocks, and do not yield "
            "inside of one, except from a context manager"
        )
        error.__context__ = exc
        return error

    def _detach_from_parent(self, parent: SimCancelScope) -> None:
        self._left = True
        parent.children.pop(self, None)
        if self._entry is not None:
            self._cancel_timer()

    @property
    def cancel_called(self) -> bool:
        """True if `cancel` was called or the deadline has passed."""
        if not self._cancel_called and self._deadline != math.inf and not self._left:
            ns = self.host.clock.monotonic_ns() if self.host else self._kernel.current_time_ns()
            if ns / NANOSECONDS >= self._deadline:
                self.cancel("deadline")
        return self._cancel_called

    @property
    def deadline(self) -> float:
        """The time at which the scope cancels itself: seconds of the host's monotonic clock."""
        return self._deadline

    @deadline.setter
    def deadline(self, value: float) -> None:
        self._deadline = require_not_nan(value)
        self.start_timer()

    def start_timer(self) -> None:
        """Let the present deadline take effect, in place of any earlier one."""
        self._cancel_timer()
        if self.task is not None and not self._left:
            self._arm()
            self.refresh()

    def announce_deadline(self, value: float) -> None:
        """Set the deadline without a timer, for work that will most probably end before it.

        `start_timer` can make up for it later.
        """
        self._deadline = value
        if self._entry is not None:
            self._cancel_timer()

    @property
    def shield(self) -> bool:
        """True if cancellation from outside is kept out."""
        return self._shield

    @shield.setter
    def shield(self, value: bool) -> None:
        """True if cancellation of enclosing scopes does not affect this one."""
        self._shield = value
        self.refresh()

    def cancel(self, reason: str | None = None) -> None:
        """Cancel the work inside; calling it again changes nothing."""
        if not self._cancel_called:
            self._cancel_called = True
            self.reason = reason
            self._cancel_timer()
            self.refresh()

    def effective_deadline(self) -> float:
        """Return the earliest deadline from here up to the first shield."""
        scope: SimCancelScope | None = self
        earliest = math.inf
        while scope is not None:
            if scope.cancelled:
                return -math.inf
            if scope._deadline < earliest:
                earliest = scope._deadline
            if scope._shield:
                break
            scope = scope.parent
        return earliest

    def _arm(self) -> None:
        """Schedule the cancellation at the deadline; cancel at once if it has passed."""
        host, task = self.host, self.task
        assert host is not None
        assert task is not None
        if self._cancel_called or self._deadline >= NEVER_SECONDS:
            return
        if host.clock.local_ns(self._kernel.now_ns) / NANOSECONDS >= self._deadline:
            self._cancel_called = True
            self.reason = "deadline"
            return
        deadline_ns = first_ns_at(self._deadline)
        expire = _refuse_timeout_in_program if task.is_in_program else SimCancelScope._on_deadline
        self._entry = self._kernel.at_local(host, deadline_ns, expire, self)

    def _cancel_timer(self) -> None:
        entry = self._entry
        if entry is not None:
            self._entry = None
            self._kernel.call_off(entry)

    def _on_deadline(self) -> None:
        self._entry = None
        self.cancel("deadline")

    def refresh(self) -> None:
        """Apply changes of outer scopes here and in inner ones, and wake cancelled tasks."""
        todo = [self]
        while todo:  # not recursive: the depth of scopes knows no limit
            scope = todo.pop()
            parent, task = scope.parent, scope.task
            if task is not None and task.done:
                continue
            above = parent is not None and parent.cancelled and not scope._shield
            cancelled = scope._cancel_called or above
            if cancelled != scope.cancelled:
                scope.cancelled = cancelled
                if cancelled:
                    scope._wake()
                todo.extend(reversed(scope.children))

    def _wake(self) -> None:
        """Cancel the parked tasks that are directly inside."""
        cancel_task = self._kernel.cancel_task
        if self.task is not None and self.task.scope is self:
            cancel_task(self.task)
        # Only tasks that are directly inside: `refresh` visits the inner scopes, which may shield.
        for task in tuple(self.members or ()):
            if task.scope is self:
                cancel_task(task)


def _refuse_timeout_in_program(scope: SimCancelScope) -> None:
    """End the run at the deadline of a scope that a simulated program has entered.

    The kernel's task runs a whole thread of the program, so its cancellation would kill the
    program, and not only interrupt the block. A timeout that does not expire is harmless.
    """
    scope._entry = None
    if scope.task is None or scope.task.done:  # the program was killed inside of the block
        return
    raise SimulationError(
        f"a timeout of kactors.runtime has expired in {scope.task!r}, but cannot interrupt a "
        "program, or a test without the parameter `system`: use asyncio.timeout there"
    )


class CrashedScope(SimCancelScope):
    """The cancel scope of a crashed host's task: whatever it awaits raises."""

    _checks_left = 10_000

    @property
    def cancelled(self) -> bool:
        """True, but not for ever: only a real wait gets out of a loop around a bare ``except``."""
        self._checks_left -= 1
        return self._checks_left > 0

    @cancelled.setter
    def cancelled(self, value: bool) -> None: ...
