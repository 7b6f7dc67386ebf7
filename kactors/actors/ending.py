"""The end of an actor's life: its cause, whether another follows, and who is notified."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Final

from kactors.actors.errors import (
    ACTOR_ENDING,
    ActorFailedError,
    ActorStoppedError,
    GaveUpError,
    HandlerError,
    leaves,
    text_of,
)
from kactors.actors.supervision import RestartHistory, RestartPolicy
from kactors.runtime import Waiter, waiter
from kactors.transport.envelope import Address
from kactors.wire import encode
lazy from kactors.actors.family import Family
lazy from kactors.actors.system import System

_BUGS: Final = (AssertionError, HandlerError)
"""Errors that no restart can fix, and that no supervisor may hide."""

Watcher = Callable[[Address, str], object]
"""Called with the address of an actor and the reason for the end of its life."""


class CellState(Enum):
    """The state of an actor's life."""

    STARTING = "starting"
    RUNNING = "running"
    ENDING = ACTOR_ENDING
    WAITING = "waiting to be restarted"
    KEPT_DOWN = "kept down"
    ENDED = "ended"


class Watched:
    """The base of `kactors.actors.cell.Cell`: reports the ends of lives to callers and watchers.

    Attributes:
        problem: the error with which the latest life ends; empty if it stops, None until known.
    """

    __slots__ = (
        "_dismissed",
        "_history",
        "_is_hopeless",
        "_was_cancelled",
        "_was_put_down",
        "_watchers",
        "address",
        "family",
        "host",
        "policy",
        "problem",
        "state",
        "system",
    )

    def __init__(self, system: System, family: Family, name: str, policy: RestartPolicy) -> None:
        self.system = system
        self.family = family
        self.host = system.host
        self.address = Address(self.host.name, name)
        self.policy = policy
        self.state = CellState.STARTING
        self.problem: str | None = None
        self._history: RestartHistory | None = None
        self._watchers: dict[Watcher, None] | None = None
        self._dismissed = self._was_put_down = self._was_cancelled = self._is_hopeless = False

    @property
    def is_between_lives(self) -> bool:
        """True if the actor waits to be started again."""
        return self.state in (CellState.WAITING, CellState.KEPT_DOWN)

    def _restart_history(self) -> RestartHistory:
        if self._history is None:
            self._history = RestartHistory(
                self.policy, self.host.random("supervise", *self.address)
            )
        self._history.policy = self.policy
        return self._history

    def note_end(self, error: BaseException | None, *, is_cancelled: bool = False) -> bool | None:
        """Record how the present life is going to end; return `restarts`."""
        self._was_cancelled |= is_cancelled
        if error is not None:
            self._is_hopeless |= any(is_hopeless(e) or isinstance(e, _BUGS) for e in leaves(error))
            self.problem = self.problem or text_of(next(leaves(error)))
        self.problem = self.problem or ""
        return self.restarts

    @property
    def restarts(self) -> bool | None:
        """True if another life follows the one that ends; None if that is not known yet."""
        if self._dismissed or self._was_cancelled or self.state is CellState.ENDED:
            return False
        if self._was_put_down or self.is_between_lives:
            return True
        if self.problem is None:
            return None
        if self._is_hopeless or not self.policy.restart.after(failed=bool(self.problem)):
            return False
        return self._restart_history().allows(self.system.now())

    def encode_end(self) -> bytes:
        """Encode the error for a request that the end of the present life has interrupted."""
        address = str(self.address)
        if self.problem:
            return encode(ActorFailedError(address, self.problem, self.restarts, interrupted=True))
        return encode(ActorStoppedError(address, self.restarts))

    def on_end_of_life(self, watcher: Watcher) -> None:
        """Call ``watcher`` once when the present life has ended, and what follows is decided."""
        self._watchers = self._watchers or {}
        self._watchers[watcher] = None

    def forget_watcher(self, watcher: Watcher) -> None:
        """Remove a function that `on_end_of_life` has added."""
        if self._watchers:
            self._watchers.pop(watcher, None)

    async def end_of_life(self) -> str:
        """Wait until the actor's present life has ended; return the reason."""
        ended: Waiter[str] = waiter()

        def wake(_: Address, reason: str) -> None:
            ended.wake(reason)

        self.on_end_of_life(wake)
        try:
            return await ended.wait()
        finally:
            self.forget_watcher(wake)

    async def wait_until_ended(self) -> None:
        """Wait until the actor's last life has ended."""
        while self.state is not CellState.ENDED:
            await self.end_of_life()

    def _notify_watchers(self, reason: str) -> None:
        watchers, self._watchers = self._watchers or (), None
        for watcher in watchers:
            watcher(self.address, reason)

    def _notify_of_last_end(self, *, has_given_up: bool) -> None:
        if not self._watchers:
            return
        reason = f"failed: {self.problem}" if self.problem else "stopped"
        if has_given_up:
            reason += "; its supervisor has given up"
        elif self.problem:
            reason += "; it is not restarted"
        elif self._was_cancelled and not (self._dismissed or self.family.is_stopping):
            reason += (
                "; its host goes down" if self.system.is_ending else "; an ancestor has failed"
            )
        self._notify_watchers(reason)


def is_hopeless(error: BaseException) -> bool:
    """Return whether an actor has itself declared that it can never work again."""
    return isinstance(error, GaveUpError) and not error.is_escalated


def raise_bugs(error: Exception) -> None:
    """Raise the first bug among the causes of a failure."""
    for cause in leaves(error):
        if isinstance(cause, _BUGS):
            raise cause from None
