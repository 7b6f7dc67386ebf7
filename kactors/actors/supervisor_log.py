"""The log records of a supervisor: crashes, restarts and the final stop of its actor."""

from __future__ import annotations

import logging
import sys
from collections.abc import Iterable
from traceback import walk_tb

from kactors.actors.errors import KilledError, leaves, text_of
from kactors.actors.logs import LOGGER, ActorLogger
from kactors.actors.system_messages import SYSTEM
from kactors.evidence.supervision_log import supervisors_are_quiet
lazy from kactors.actors.cell import Cell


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

    def warn(self, text: str) -> None:
        """Report that a stop has cut some work short."""
        self._write(logging.WARNING, text)

    def _write(self, level: int, text: str, error: BaseException | None = None) -> None:
        cell = self._cell
        if cell.host.up and not cell.system.silent and not supervisors_are_quiet():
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
