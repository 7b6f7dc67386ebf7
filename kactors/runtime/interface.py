"""The runtime interface: the protocols for tasks, time and cancellation that all code here uses.

Code written for kactors runs unchanged in two kinds of *world*: a simulated one with virtual time,
and a live one on asyncio or trio. So it never calls those libraries itself. It calls the functions
of `kactors.runtime`, such as ``sleep``, which forward to ``current.runtime``. That is an object of
the protocol `Runtime`, which each world implements, and installs while it runs.

Names and semantics are trio's:

* A `Nursery` owns tasks, like an `asyncio.TaskGroup`.
* A `CancelScope` is a block that can be cancelled, or that has a deadline.
* A *checkpoint* is an ``await`` of a runtime function. Other tasks may run there, and a
  cancellation is raised there.

A `Waiter`, which trio does not have, is the primitive below locks, events and channels.

Each task belongs to a *host*, a simulated or real machine. The clock, disk and random streams of
the caller's host are available through `current_host`.
"""

from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from types import TracebackType
from typing import Any, Protocol, Self

from kactors.runtime.batch import Batch
from kactors.runtime.errors import NoRuntimeError
from kactors.runtime.host import Host

AsyncFunction = Callable[..., Awaitable[Any]]


def name_of(async_fn: AsyncFunction) -> str:
    """Return the name of an async function for messages, even if it is wrapped in a partial."""
    while isinstance(async_fn, partial):
        async_fn = async_fn.func
    # A callable object has no name of its own, so that of its class is used.
    name: str = getattr(async_fn, "__qualname__", type(async_fn).__qualname__)
    return name


class CancelScope(Protocol):
    """A scope whose work can be cancelled; a context manager.

    Get one from `cancel_scope`, `move_on_after` or `fail_after`. It can be entered only once; a
    second ``with`` raises `RuntimeError`.

    Cancellation is level-triggered: after `cancel` or the deadline, every checkpoint inside raises
    an exception until the scope is left, also in ``finally`` blocks and after the exception was
    caught. The scope catches that exception, and the code after the block continues.

    Attributes:
        shield: whether the block is protected from the cancellation of the scopes around it. The
            scope's own deadline still applies.
    """

    shield: bool

    @property
    def deadline(self) -> float:
        """The deadline in seconds of the host's monotonic clock; can be changed."""
        ...

    @deadline.setter
    def deadline(self, value: float) -> None: ...

    @property
    def cancel_called(self) -> bool:
        """True if the scope was cancelled or its deadline has passed."""
        ...

    @property
    def cancelled_caught(self) -> bool:
        """True if the scope has caught its own cancellation on exit."""
        ...

    def cancel(self, reason: str | None = None) -> None:
        """Cancel all work inside the scope.

        This returns at once, and may be called again. The tasks notice it at their checkpoints.
        """
        ...

    def __enter__(self) -> Self: ...

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool: ...


class TaskStatus(Protocol):
    """Allows a task that was started by `Nursery.start` to report that it is ready."""

    def started(self, value: Any = None) -> None:
        """Report that the task is ready; `Nursery.start` then returns ``value``."""
        ...


class Nursery(Protocol):
    """A context that owns child tasks, and ends after the last one."""

    @property
    def cancel_scope(self) -> CancelScope:
        """The cancel scope of the body and all child tasks."""
        ...

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Start ``async_fn(*args)`` as a child task, without waiting for it.

        An exception of the task cancels the other tasks, and is raised at the end of the nursery's
        block. Only the cancel scopes around that block apply to the task, and not those around this
        call.

        Raises:
            RuntimeError: the nursery's block has ended. The task was not started.
        """
        ...

    def call[T](self, function: Callable[..., T], *args: Any) -> T:
        """Call a function in the context of the task that has opened the nursery.

        The host, the time and the deadline are those of that task. The caller need not be a task.
        The function gets a copy of the context variables with which the nursery was opened.
        """
        ...

    async def start(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> Any:
        """Start a child task, and return the value that it passes to ``task_status.started``.

        The function gets a `TaskStatus` as its argument ``task_status``. Until it calls
        `TaskStatus.started`, its exceptions are raised here, without a group, and cancelling this
        call cancels it. Afterwards it is like a task from `start_soon`.

        Raises:
            RuntimeError: the task has returned without calling `TaskStatus.started`.
        """
        ...


class Waiter[T](Protocol):
    """A value that one task waits for, and that any task can provide once."""

    def wake(self, value: T) -> bool:
        """Provide the value; return whether it was accepted.

        Only the first value is accepted, and none after the waiting task was cancelled.
        """
        ...

    async def wait(self) -> T:
        """Wait for the value and return it. Only one task may call this, and only once."""
        ...

    async def wait_for(self, seconds: float, late: T) -> T:
        """Return the value, or ``late`` if there is none within ``seconds``."""
        ...

    def move_deadline(self, seconds: float) -> None:
        """End the running `wait_for` after ``seconds`` from now; do nothing if none is running.

        This is cheaper than waking the task so that it waits again.
        """
        ...


class Runtime(Protocol):
    """The implementation of the runtime interface by one world.

    Most methods implement the public function of the same name, which has the full description.

    Attributes:
        batch: postpones work that several events have in common, such as a write to a socket, so
            that it is done once; see `kactors.runtime.batch`.
    """

    batch: Batch

    def sleep(self, seconds: float) -> Awaitable[None]:
        """Wait for a duration."""
        ...

    def sleep_until(self, deadline: float) -> Awaitable[None]:
        """Wait until a time."""
        ...

    def sleep_forever(self) -> Awaitable[None]:
        """Wait until cancelled."""
        ...

    def checkpoint(self) -> Awaitable[None]:
        """Let other tasks run, and raise if cancelled."""
        ...

    def checkpoint_if_cancelled(self) -> Awaitable[None]:
        """Raise if cancelled."""
        ...

    def cancel_shielded_checkpoint(self) -> Awaitable[None]:
        """Let other tasks run, but never raise."""
        ...

    def current_time(self) -> float:
        """Return the host's monotonic time in seconds."""
        ...

    def current_time_ns(self) -> int:
        """Return that time in nanoseconds."""
        ...

    def current_effective_deadline(self) -> float:
        """Return the earliest deadline of the scopes around the caller."""
        ...

    def current_host(self) -> Host:
        """Return the caller's host."""
        ...

    def open_nursery(self) -> AbstractAsyncContextManager[Nursery]:
        """Return a context manager for a new nursery."""
        ...

    def cancel_scope(self, *, deadline: float, shield: bool) -> CancelScope:
        """Return a new cancel scope."""
        ...

    def waiter(self) -> Waiter[Any]:
        """Return a new waiter."""
        ...

    def waiting(self, nursery: Nursery) -> tuple[str, ...]:
        """Return where the child tasks of a nursery are suspended, one line each, oldest first."""
        ...

    def cancelled_class(self) -> type[BaseException]:
        """Return the exception that this runtime raises for a cancellation."""
        ...


class _NoRuntime:
    """The runtime outside of a running world; every function raises an error."""

    def __init__(self) -> None:
        self.batch = Batch()  # It is data and not a function, so reading it must not raise.

    def __getattr__(self, name: str) -> Any:
        raise NoRuntimeError(
            f"{name} was called where no world is running: call it from a task of "
            "kactors.runtime.sim.run(...) or kactors.runtime.live.run(...), or within "
            "`async with LiveWorld()`"
        )


class RuntimeChoice:
    """A proxy that passes each call to the runtime of the caller's event loop.

    `current` holds only one object. This one is installed while a process has several live runtimes
    at once, so that the usual case of a single runtime needs no lookup.

    Args:
        choose: returns the runtime of the event loop on which the caller runs.
    """

    def __init__(self, choose: Callable[[], Runtime]) -> None:
        self.choose = choose

    def __getattr__(self, name: str) -> Any:
        return getattr(self.choose(), name)


class _Current:
    """Holds the runtime of the running world.

    A simulation that is run from within a live world replaces that world's runtime until it
    returns.
    """

    __slots__ = ("runtime",)

    def __init__(self) -> None:
        self.runtime: Runtime = _NoRuntime()

    def use(self, runtime: Runtime) -> Runtime:
        """Set the running world's runtime; return the previous one, which must be restored."""
        before, self.runtime = self.runtime, runtime
        return before

    def resolve(self) -> Runtime:
        """Return the caller's actual runtime, and never a `RuntimeChoice`.

        The result can be stored, and means the same runtime when another thread or loop uses it.
        """
        runtime = self.runtime
        return runtime.choose() if isinstance(runtime, RuntimeChoice) else runtime


#: One object for the whole process. It is not a context variable, because every wait reads it.
current = _Current()
