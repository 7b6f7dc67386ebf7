"""Log records of actors: their own, and those of supervisors about crashes and restarts.

Supervisors write to the logger ``kactors.actors``. Every record begins with the actor's address and
the time of its host, and has the attributes ``host``, ``actor``, ``life`` and ``host_time`` for
formatters and filters.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, MutableMapping
from datetime import UTC, datetime
from typing import Any, Final, Protocol

from kactors.runtime import Host
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim import SimHost
from kactors.transport.envelope import Address

LOGGER: Final = logging.getLogger("kactors.actors")


class LoggedActor(Protocol):
    """The protocol of an actor in log records; `kactors.actors.cell.Cell` implements it."""

    address: Address
    host: Host
    lives: int


class ActorLogger(logging.LoggerAdapter[logging.Logger]):
    """A logger whose records name an actor, its host and the host's time.

    Args:
        logger: takes the records.
        find_cell: returns the actor's cell; None while the actor is being constructed.
    """

    def __init__(self, logger: logging.Logger, find_cell: Callable[[], LoggedActor | None]) -> None:
        super().__init__(logger)
        self._find_cell = find_cell

    def isEnabledFor(self, level: int) -> bool:  # noqa: N802 - the name is that of the base
        """Return whether a record of this level would be handled."""
        cell = self._find_cell()
        host = None if cell is None else cell.host
        if isinstance(host, SimHost) and host.kernel.on_return is not None:
            # The logging configuration of the simulated program that ran last is still installed.
            host.kernel.on_return()
        return self.logger.isEnabledFor(level)

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        """Write a record, with the address and the time before its message."""
        if not self.isEnabledFor(level):
            return
        cell = self._find_cell()
        if cell is not None:
            heading = _describe(cell, kwargs)
            msg = f"{heading.replace('%', '%%') if args else heading}: {msg}"
        kwargs["stacklevel"] = kwargs.get("stacklevel", 1) + 1
        self.logger.log(level, msg, *args, **kwargs)


def _describe(cell: LoggedActor, options: MutableMapping[str, Any]) -> str:
    """Add an actor's attributes to the options of a record; return the beginning of its text."""
    host = cell.host
    if isinstance(host, SimHost):
        seconds = host.kernel.now_ns / NANOSECONDS
        when = f"{seconds:.6f} s (seed {host.kernel.shown_seed})"
    else:
        seconds = host.clock.wall_ns() / NANOSECONDS
        when = datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds")
    own = {"host": host.name, "actor": cell.address.name, "life": cell.lives, "host_time": seconds}
    options["extra"] = own | dict(options.get("extra") or {})
    return f"{cell.address} at {when}"
