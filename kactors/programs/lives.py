"""The life cycle of Python programs and executables: starts, exits and restarts."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, Final, Protocol

import attrs

from kactors.runtime import sleep
from kactors.runtime.clock import NANOSECONDS

_START_SECONDS_MAX: Final = 1.0
"""A program that ends within this time has not come up at all."""


class ProgramHost(Protocol):
    """The interface of a host to its programs, which `kactors.actors.WorldHost` implements."""

    @property
    def name(self) -> str:
        """The name of the host."""

    @property
    def machine(self) -> Any:
        """The simulated machine."""

    def run_program(self, program: str | Callable[[], Any], **options: Any) -> Any:
        """Run a program now and after each restart of the host."""


@attrs.frozen
class Exit:
    """The record of a process that has exited by itself.

    Attributes:
        status: the exit status; 0 for success.
        error: the exception that it has not caught, if there was one.
        at: the time of the end, by the host's monotonic clock in seconds.
        output: the end of an executable's output; of a Python program, its message to `sys.exit`.
        unprompted: True if it is known that the status is not the result of a signal.
    """

    status: int
    error: BaseException | None
    at: float
    output: str = attrs.field(default="", eq=False, repr=False)
    unprompted: bool = attrs.field(default=False, eq=False, repr=False)


class Lives(ABC):
    """A program with its host.

    Attributes:
        name: the name of the actor that runs it.
        unnoticed: its last exit, unless a signal of the test has caused that, or the test has
            looked at `exits` or `running` since.
        ended_at_start: whether its last exit came right after its start.
        on_exit: called after each exit.
    """

    def __init__(self, host: ProgramHost, name: str, restart_after: float | None) -> None:
        self.host = host
        self.name = name
        self.unnoticed: Exit | None = None
        self.ended_at_start = False
        self.on_exit: list[Callable[[], None]] = []
        self._exits: list[Exit] = []
        self._restart_after = restart_after
        self._signalled = False
        self._lives = 0

    def __repr__(self) -> str:
        state = "running" if self._is_running() else "not running"
        return f"<program {self.name!r} on {self.host.name}, {state}>"

    @property
    def exits(self) -> list[Exit]:
        """The exits of its processes, except those that a crash or a fault has ended."""
        self.unnoticed = None
        return self._exits

    @property
    def running(self) -> bool:
        """True if the program is running."""
        self.unnoticed = None
        return self._is_running()

    @property
    def restarts(self) -> bool:
        """True if the program is restarted after it exits."""
        return self._restart_after is not None

    @property
    @abstractmethod
    def output(self) -> str:
        """The end of what the program has written to standard output and standard error."""

    def hints(self) -> list[str]:
        """Return sentences about the program that may explain why a test has failed."""
        return []

    def limits(self) -> list[str]:
        """Return sentences about what the simulation has left untested."""
        return []

    async def live(self) -> None:
        """Run the program, and restart it if that is configured."""
        while True:
            began = self.host.machine.clock.monotonic_ns() / NANOSECONDS
            self._exits.append(end := await self._live_once())
            self.ended_at_start = end.at - began < _START_SECONDS_MAX
            self.unnoticed, self._signalled = None if self._signalled else end, False
            for listener in self.on_exit:
                listener()
            if self._restart_after is None:
                return
            await sleep(self._restart_after)
            self.unnoticed = None

    @abstractmethod
    def _is_running(self) -> bool:
        """Return whether the program is running."""

    @abstractmethod
    async def _live_once(self) -> Exit:
        """Run the program once, and return how it ended."""
