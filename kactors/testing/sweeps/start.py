"""The beginning that all runs of a sweep share: a world whose services listen."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from kactors.forks.forked_process import Death, in_copy

if TYPE_CHECKING:
    from kactors.actors import World

T = TypeVar("T")


class Start:
    """Gives each run a world as ``new_world`` has left it, at the least cost.

    Args:
        new_world: creates a world, runs the user's setup, and runs until the services listen.
    """

    def __init__(self, new_world: Callable[[], World]) -> None:
        self._new_world = new_world

    def warm_up(self, function: Callable[[World], object]) -> None:
        """Learn from a run in a fork which modules later runs will import."""

    def in_copy(self, function: Callable[[World], T]) -> T | Death:
        """Call a function in a fork, with a world that it has to end."""
        return in_copy(partial(self.in_place, function))

    def in_place(self, function: Callable[[World], T]) -> T:
        """Make the same run as `in_copy` in this process."""
        return function(self._new_world())

    def close(self) -> None:
        """End the prepared world silently."""
