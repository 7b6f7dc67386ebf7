"""The interface to the processor and the memory of a host.

A component declares what its work would cost a real program. On a simulated machine of limited size
(`kactors.runtime.sim.hardware`) the work then takes time, and the memory can run out. The classes
here charge nothing: live hosts and simulated hosts without a size use them.
"""

from typing import Final


class Process:
    """One run of a program, which uses the processor and the memory of its host.

    Every cost has a *purpose*, a phrase such as ``list pods by agent`` that reports show.

    Attributes:
        limited: whether costs have any effect. If not, components need not compute them.
        recent_kills: how often earlier lives were killed for lack of memory, within ten minutes.
    """

    limited = False
    recent_kills = 0

    def try_work(self, seconds: float, purpose: str) -> bool:
        """Use CPU time if that causes no noticeable delay; return whether it was used."""
        del seconds, purpose
        return True

    async def work(self, seconds: float, purpose: str) -> None:
        """Use CPU time, and wait until the cores have provided it.

        This is no checkpoint if the delay is not noticeable.
        """

    def charge(self, seconds: float, purpose: str) -> None:
        """Use CPU time in the background: it slows down other work, and the caller continues."""

    def allocate(self, size_bytes: float, purpose: str) -> None:
        """Use more memory, or less if the size is negative. The process may be killed for it."""

    def resize(self, size_bytes: float, purpose: str) -> None:
        """Set the memory that is used for a purpose. The process may be killed for it."""


#: The process of every program on a host without limits.
UNLIMITED_PROCESS: Final = Process()


class Hardware:
    """The processor and the memory of a host."""

    def start_process(self, name: str) -> Process:
        """Return a new process for an actor; it replaces the process of its previous life."""
        del name
        return UNLIMITED_PROCESS

    def process(self, name: str) -> Process:
        """Return the present process of an actor; an unlimited one if it has started none."""
        del name
        return UNLIMITED_PROCESS


#: The hardware of every host without limits.
UNLIMITED_HARDWARE: Final = Hardware()
