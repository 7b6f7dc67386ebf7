"""The interface of a host, for the code that runs on it."""

from typing import Protocol

from kactors.evidence.notice import Notice
from kactors.runtime.clock import Clock
from kactors.runtime.disk import Disk
from kactors.runtime.hardware import Hardware
from kactors.runtime.random import Random


class Host(Protocol):
    """A machine that can crash, restart and pause, with its own clock and disk."""

    @property
    def name(self) -> str:
        """The name, unique in its world."""
        ...

    @property
    def zone(self) -> str:
        """The failure domain that the host belongs to."""
        ...

    @property
    def incarnation(self) -> int:
        """The number of the current incarnation: 1 at first, incremented by each restart."""
        ...

    @property
    def clock(self) -> Clock:
        """The clock of the host."""
        ...

    @property
    def disk(self) -> Disk:
        """The disk, which keeps synced data after a crash."""
        ...

    @property
    def hardware(self) -> Hardware:
        """The processor and the memory, to which components charge their work."""
        ...

    @property
    def up(self) -> bool:
        """True unless the host has crashed."""
        ...

    @property
    def paused(self) -> bool:
        """True while the host's tasks and message deliveries are suspended."""
        ...

    @property
    def last_pause_ns(self) -> int:
        """The length of the latest pause that has ended; 0 if there was none."""
        ...

    def report_limit(self, text: Notice) -> None:
        """Warn that a limit of the simulation was met. Only simulated hosts keep the warning."""
        ...

    def random(self, *key: str | int) -> Random:
        """Return a random stream for ``key`` and this incarnation, from its beginning."""
        ...
