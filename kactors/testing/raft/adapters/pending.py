"""Waits for the futures and coroutines by which a member answers its clients later.

There is no event loop: whoever owns a `Pending` calls `Pending.poll` after the member's steps.
"""

from asyncio import CancelledError
from collections.abc import Callable, Generator
from concurrent.futures import Future
from inspect import isawaitable
from typing import Any, Final

from kactors.search.cpu_limit import EndlessLoop
from kactors.testing.raft.errors import HarnessError, StepCrash

#: Exceptions that end a coroutine without being meant for its client.
NO_ANSWERS: Final = (
    StepCrash,
    HarnessError,
    EndlessLoop,
    ArithmeticError,
    AssertionError,
    AttributeError,
    LookupError,
    NameError,
    TypeError,
)


def is_future(value: Any) -> bool:
    """Return whether a value has the methods of a future."""
    return callable(getattr(value, "done", None)) and callable(getattr(value, "result", None))


def is_deferred(value: Any) -> bool:
    """Return whether a value stands for a later one."""
    return is_future(value) or isawaitable(value)


def outcome_of(future: Any) -> Any:
    """Return the result or the exception of a future that is done; None if it was cancelled."""
    if getattr(future, "cancelled", bool)():
        return None
    try:
        return future.result()
    except Exception as problem:  # noqa: BLE001 - it is the answer
        return problem


class Pending:
    """The answers that one member owes; they are forgotten with it."""

    def __init__(self) -> None:
        #: What is awaited, or None for the next step, and what to do then; oldest first.
        self._waiting: list[tuple[Any, Callable[[], None]]] = []

    def __bool__(self) -> bool:
        return bool(self._waiting)

    def watch(self, deferred: Any, tell: Callable[[Any], None]) -> None:
        """Pass the outcome of a future or an awaitable to ``tell``, at once if there is one."""
        if not is_future(deferred):
            steps = deferred.__await__() if hasattr(deferred, "__await__") else deferred
            self._resume(steps, tell)
        elif isinstance(deferred, Future):
            # A leader without a quorum collects many of these, and polling them takes a lock.
            deferred.add_done_callback(lambda done: tell(outcome_of(done)))
        elif deferred.done():
            tell(outcome_of(deferred))
        else:
            self._waiting.append((deferred, lambda: tell(outcome_of(deferred))))

    def _resume(self, steps: Generator[Any, None, Any], tell: Callable[[Any], None]) -> None:
        try:
            awaited = next(steps)
        except StopIteration as done:
            if is_deferred(done.value):
                self.watch(done.value, tell)
            else:
                tell(done.value)
        except NO_ANSWERS:
            raise
        except (Exception, CancelledError) as problem:  # noqa: BLE001 - it is the answer
            tell(problem)
        else:
            future = awaited if is_future(awaited) else None
            self._waiting.append((future, lambda: self._resume(steps, tell)))

    def poll(self) -> None:
        """Go on with everything that has waited long enough, in the order in which it began to."""
        waiting, self._waiting = self._waiting, []
        for future, go_on in waiting:
            if future is None or future.done():
                go_on()
            else:
                self._waiting.append((future, go_on))
