"""The life cycle of Python programs and executables: starts, exits and restarts."""

from __future__ import annotations

import math
import signal
import sys
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from typing import Any, Final, Protocol

import attrs

from kactors.evidence.notice import Notice
from kactors.programs.errors import ProgramError
from kactors.programs.files.handover import Change
from kactors.programs.files.host_files import HostFiles
from kactors.runtime import sleep
from kactors.runtime.clock import NANOSECONDS
lazy from kactors.programs.command import CommandText

_START_SECONDS: Final = 0.000_123
"""The time that a program takes to start.

Real programs hardly ever see a time with whole seconds, and Python writes such a one without its
fraction, which some libraries cannot read.
"""

_START_SECONDS_MAX: Final = 1.0
"""A program that ends within this time has not come up at all."""

NOT_EXECUTABLE: Final = 126  # as shells say

_REQUESTS_TO_END: Final = (signal.SIGINT, signal.SIGKILL, signal.SIGQUIT, signal.SIGTERM)
_REACTION_SECONDS: Final = 1.0
"""Any other signal is taken for the cause of an exit only within this time."""


class ProgramHost(Protocol):
    """The interface of a host to its programs, which `kactors.actors.WorldHost` implements."""

    @property
    def name(self) -> str:
        """The name of the host."""

    @property
    def machine(self) -> Any:
        """The simulated machine."""

    def run_program(self, program: CommandText | Callable[[], Any], **options: Any) -> Any:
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
        assertions: the failed ones that have ended it since then; each of them fails the test.
        ended_at_start: whether its last exit came right after its start.
        on_start, on_exit: called before each start, and after each exit.
        changed_variables: those that differ from the given ones at the next start; None if unset.
        may_fail: whether the errors that it does not handle are expected.
        may_exit: whether a harness judges its exits, and not the world.
        has_process: True from a start until the end of that process, whatever has caused it.
    """

    def __init__(self, host: ProgramHost, name: str, restart_after: float | None) -> None:
        self.host = host
        self.name = name
        self.unnoticed: Exit | None = None
        self.ended_at_start = self.may_fail = False
        self.may_exit = True
        self.changed_variables: Mapping[str, str | None] = {}
        self.on_start: list[Callable[[], None]] = []
        self.on_exit: list[Callable[[], None]] = []
        self._exits: list[Exit] = []
        self.assertions: list[object] = []
        self._restart_after = restart_after
        self._expected_until = -math.inf
        self._lives = 0
        self.has_process = False
        self._stopped_in = -1
        self._on_stopped: list[Callable[[], object]] = []
        self._files: dict[str, Change] = {}

    def __repr__(self) -> str:
        state = "running" if self._is_running() else "not running"
        return f"<program {self.name!r} on {self.host.name}, {state}>"

    @property
    def exits(self) -> list[Exit]:
        """The exits of its processes, except those that a crash or a fault has ended."""
        self.unnoticed, self.assertions = None, []
        return self._exits

    @property
    def running(self) -> bool:
        """True if the program is running."""
        self.unnoticed = None
        if not self.restarts and not self._is_running():
            self.assertions = []
        return self._is_running()

    @property
    def restarts(self) -> bool:
        """True if the program is restarted after it exits."""
        return self._restart_after is not None

    @property
    def is_stopping(self) -> bool:
        """True from `stop` until the host starts again."""
        return bool(self._stopped_in == self.host.machine.incarnation)

    @abstractmethod
    def mount(self, path: str, file: str) -> None:
        """Make a real file visible to the program at a path."""

    def provide(self, change: Change) -> None:
        """Change a path of the host now if the program runs, and again at each of its starts."""
        self._files.pop(change.path, None)  # the order of the changes counts
        self._files[change.path] = change
        if self.has_process:
            self._apply(change)

    def warn_of_replaced_files(self, other: Lives) -> None:
        """Warn if another executable of the host was given another file at the same path."""
        for path, change in self._files.items():
            if other._files.get(path, change) != change:
                text = (
                    f"{self.name} and {other.name} are given different files at {path}, but "
                    f"the executables of {self.host.name} share their files: run them on two hosts."
                )
                warning = Notice("ignored-input", text, input=path, of=other.name)
                HostFiles.of(self.host.machine).report(warning)

    @abstractmethod
    def _apply(self, change: Change) -> None:
        """Change a path where the running program finds its files. Raises: `OSError`."""

    def _with_changes(self, environment: Mapping[str, str]) -> dict[str, str]:
        variables = {**environment, **self.changed_variables}
        return {name: text for name, text in variables.items() if text is not None}

    def _start_failure(self, status: int, reason: str) -> Exit:
        """Return the exit record of a program that could not be executed."""
        sys.stderr.write(f"{reason}\n")
        now = self.host.machine.clock.monotonic_ns() / NANOSECONDS
        return Exit(status, ProgramError(reason), now)

    @property
    @abstractmethod
    def output(self) -> str:
        """The end of what the program has written to standard output and standard error."""

    def hints(self) -> list[str]:
        """Return sentences about the program that may explain why a test has failed."""
        return []

    def limits(self) -> list[Notice]:
        """Return sentences about what the simulation has left untested."""
        return []

    @abstractmethod
    def signal(self, number: int = signal.SIGTERM) -> None:
        """Send a signal to the program, if it runs."""

    @abstractmethod
    def sync(self) -> None:
        """Make the files of all programs of this kind durable, after the host has gone down."""

    def stop(self, stopped: Callable[[], object]) -> None:
        """Ask the program to end, as an init system does; it starts again with its host.

        Args:
            stopped: called when its process has ended, if it has one.
        """
        is_new, self._stopped_in = not self.is_stopping, self.host.machine.incarnation
        if self.has_process:
            self._on_stopped.append(stopped)
            if is_new:
                self.signal(signal.SIGTERM)
                self.signal(signal.SIGCONT)

    def _expect_exit(self, number: int) -> None:
        """Take note that the test sends a signal, which excuses the exit that it causes."""
        if self._is_running():
            now = self.host.machine.clock.monotonic_ns() / NANOSECONDS
            until = math.inf if number in _REQUESTS_TO_END else now + _REACTION_SECONDS
            self._expected_until = max(self._expected_until, until)

    async def live(self) -> None:
        """Run the program, and restart it if that is configured."""
        while True:
            began = self.host.machine.clock.monotonic_ns() / NANOSECONDS
            await sleep(_START_SECONDS)
            if self.is_stopping:
                return
            for listener in self.on_start:
                listener()
            self.has_process = True
            try:
                end = await self._live_once()
            finally:
                self.has_process = False
                expected_until, self._expected_until = self._expected_until, -math.inf
                while self._on_stopped:
                    self._on_stopped.pop(0)()
            if self.is_stopping:
                return  # type: ignore[unreachable]  # `stop` may be called during the life
            self._exits.append(end)
            self.ended_at_start = end.at - began < _START_SECONDS_MAX
            self.unnoticed = None if end.at <= expected_until else end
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
