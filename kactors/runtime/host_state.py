"""The state of a host that the simulated and the live world have in common."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from contextvars import ContextVar

from kactors.evidence.notice import Notice
from kactors.runtime.hardware import UNLIMITED_HARDWARE
from kactors.runtime.random import Random, small_stream
lazy from kactors.runtime.clock import Clock
lazy from kactors.runtime.disk import Disk
lazy from kactors.runtime.interface import AsyncFunction
lazy from kactors.runtime.live.host import LiveHost

Hook = Callable[[], None]

LIVE_HOST: ContextVar[LiveHost] = ContextVar("LIVE_HOST")
"""The live host that a task runs on; its children inherit it."""


class HostState(ABC):
    """Base of `SimHost` and `LiveHost`, which manage the tasks.

    Attributes:
        name, zone: the name and the failure domain.
        disk: the disk, which survives restarts.
        hardware: the processor and the memory; without limits unless it is replaced.
        incarnation: the number of the current incarnation, from 1.
        up, paused: whether the host is running, and whether it is paused.
        last_pause_ns: the length of the latest pause that has ended.
        boot: the function that runs as the first task of each incarnation.
        on_crash: called when the host loses its memory; the disk then drops unsynced data.
        on_change: called with ``crash``, ``restart``, ``pause`` or ``resume`` after such a change.
        network: opens byte streams; set by the transport layer
            (`kactors.transport.streams.network_of`).
    """

    clock: Clock

    def __init__(self, name: str, zone: str, disk: Disk) -> None:
        self.name = name
        self.zone = zone
        self.disk = disk
        self.hardware = UNLIMITED_HARDWARE
        self.incarnation = 1
        self.up = True
        self.paused = False
        self.last_pause_ns = self._paused_at_ns = 0
        self.network: object | None = None
        self.boot: AsyncFunction | None = None
        self.on_crash: list[Hook] = []
        self.on_close: list[Hook] = []
        self.on_change: list[Callable[[str], None]] = []
        self._on_resume: list[Hook] = []

    def __repr__(self) -> str:
        state = "paused" if self.paused else "up" if self.up else "down"
        return f"<host {self.name!r}, {state}, incarnation {self.incarnation}>"

    @property
    @abstractmethod
    def seed(self) -> int:
        """The seed of the host's world."""

    def random(self, *key: str | int) -> Random:
        """Return a random stream for ``key`` and this incarnation, from its beginning."""
        return small_stream(self.seed, "host", self.name, self.incarnation, *key)

    def report_limit(self, text: Notice) -> None:
        """Ignore a limit of the simulation; `SimHost` keeps it as a warning."""
        del text

    def when_resumed(self, hook: Hook) -> None:
        """Call ``hook`` once when the host resumes; discarded if the host crashes."""
        self._on_resume.append(hook)

    def _tell(self, event: str) -> None:
        """Notify the listeners of a change of the host's state."""
        if event == "pause":
            self._paused_at_ns = self.clock.monotonic_ns()
        elif event == "resume":
            self.last_pause_ns = self.clock.monotonic_ns() - self._paused_at_ns
        for listener in self.on_change:
            listener(event)

    def _call_resumed(self) -> None:
        """Call the functions registered by `when_resumed`."""
        hooks, self._on_resume = self._on_resume, []
        for hook in hooks:
            hook()
