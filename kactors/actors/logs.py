"""Log records of actors: their own, and those of supervisors about crashes and restarts.

Supervisors write to the logger ``kactors.actors``. Every record begins with the actor's address and
the time of its host, and has the attributes ``host``, ``actor``, ``life`` and ``host_time`` for
formatters and filters.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Iterable, MutableMapping
from datetime import UTC, datetime
from traceback import walk_tb
from typing import TYPE_CHECKING, Any, Final

from kactors.actors.errors import KilledError, leaves, text_of
from kactors.actors.system_messages import SYSTEM
from kactors.evidence.supervision_log import supervisors_are_quiet
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.sim import SimHost

if TYPE_CHECKING:
    from kactors.actors.cell import Cell

LOGGER: Final = logging.getLogger("kactors.actors")


class ActorLogger(logging.LoggerAdapter[logging.Logger]):
    """A logger whose records name an actor, its host and the host's time.

    Args:
        logger: takes the records.
        find_cell: returns the actor's cell; None while the actor is being constructed.
    """

    def __init__(self, logger: logging.Logger, find_cell: Callable[[], Cell | None]) -> None:
        super().__init__(logger)
        self._find_cell = find_cell

    def isEnabledFor(self, level: int) -> bool:  # noqa: N802 - the name is that of the base
        """Return whether a record of this level would be handled."""
        cell = self._find_cell()
        host = None if cell is None else cell.system.host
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


def _describe(cell: Cell, options: MutableMapping[str, Any]) -> str:
    """Add an actor's attributes to the options of a record; return the beginning of its text."""
    host = cell.system.host
    if isinstance(host, SimHost):
        seconds = host.kernel.now_ns / NANOSECONDS
        when = f"{seconds:.6f} s (seed {host.seed})"
    else:
        seconds = host.clock.wall_ns() / NANOSECONDS
        when = datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds")
    own = {"host": host.name, "actor": cell.address.name, "life": cell.lives, "host_time": seconds}
    options["extra"] = own | dict(options.get("extra") or {})
    return f"{cell.address} at {when}"


class SupervisorLog:
    """Reports what happens to one actor; nothing after its host has gone down."""

    __slots__ = ("_cell", "_expected", "_level")

    def __init__(self, cell: Cell) -> None:
        self._cell = cell
        self._expected = cell.system.expect_crashes  # until a crash involves users' code
        self._level = logging.INFO  # of the news that follows the end of the latest life

    def crashed(self, error: Exception) -> None:
        """Report the failure of a life; one that was caused on purpose is no error."""
        causes = tuple(leaves(error))
        cell = self._cell
        self._expected = cell.system.expect_crashes and _is_built_in(cell.actor, causes)
        if all(isinstance(cause, KilledError) for cause in causes):
            self._write(logging.INFO, f"was killed: {causes[0]}")
        else:
            self._level = logging.WARNING
            shown = causes[0] if len(causes) == 1 else error
            self._write(logging.ERROR, f"crashed: {text_of(causes[0])}", shown)

    def restarts(self, pause: float) -> None:
        """Report that the next life begins after ``pause`` seconds."""
        self._write(self._level, f"restarts in {pause:.3g} s")
        self._level = logging.INFO

    def gave_up(self, error: Exception) -> None:
        """Report that the actor has failed too often."""
        self._write(logging.ERROR, f"its supervisor gives up: {error}")

    def ended(self) -> None:
        """Report that no further life follows."""
        if self._cell.address.name != SYSTEM:
            self._write(self._level, "has stopped and is not restarted")

    def stop_cut_short(self, seconds: float) -> None:
        """Report that `Actor.on_stop` was cancelled."""
        self._write(logging.WARNING, f"on_stop was cancelled after {seconds:g} s")

    def _write(self, level: int, text: str, error: BaseException | None = None) -> None:
        cell = self._cell
        if cell.system.host.up and not cell.system.silent and not supervisors_are_quiet():
            level = min(level, logging.INFO) if self._expected else level
            ActorLogger(LOGGER, lambda: cell).log(level, text, exc_info=error)


def _is_built_in(actor: object, errors: Iterable[BaseException]) -> bool:
    """Return whether an actor is one of kactors itself, and no code of a user has raised."""
    modules = [type(actor).__module__]
    for error in errors:
        modules += (
            str(frame.f_globals.get("__name__")) for frame, _ in walk_tb(error.__traceback__)
        )
    packages = {module.partition(".")[0] for module in modules}
    return packages - {"kactors"} <= sys.stdlib_module_names
