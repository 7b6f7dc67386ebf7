"""A program with the settings of its tests, as the source of a hunt and of its replay files."""

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

import attrs
import cattrs

from kactors.errors import KactorsError
from kactors.evidence.verdict import Judgement
from kactors.faults import Bounce, FaultPlan, Kill
from kactors.faults.fault import Fault
from kactors.faults.text import from_plain, to_plain
from kactors.search.replay_file import Explanation, SavedFailure, SubjectSource, relative_to_here
from kactors.testing.maelstrom.report import as_text, log_lines
from kactors.testing.maelstrom.run import MaelstromOutcome, ProgramSubject, logs_of
from kactors.testing.maelstrom.settings import Settings
from kactors.testing.maelstrom.workloads import WORKLOADS


class NoProgram(KactorsError):
    """The program under test does not exist."""


@attrs.frozen
class MaelstromSource(SubjectSource):
    """The program under test.

    Attributes:
        settings: those of the test with seed 0.
    """

    kind = "maelstrom"
    shrinking_runs = 20

    settings: Settings

    def job(self) -> tuple[Callable[..., ProgramSubject], tuple[Any, ...]]:
        """Return the class of the subject, and its arguments."""
        return ProgramSubject, (self.settings,)

    def modules(self) -> tuple[str, ...]:
        """Return the modules that the workers need."""
        return (ProgramSubject.__module__,)

    def fields_of(self, schedule: Settings) -> dict[str, Any]:
        """Return the settings of a test, with its faults."""
        settings = attrs.asdict(schedule, recurse=False)
        # A run empties its folder, so a file, which anyone may have written, must not name one.
        del settings["folder"]
        settings["command"] = (relative_to_here(schedule.command[0]), *schedule.command[1:])
        return {"settings": settings | {"plan": to_plain(schedule.plan or FaultPlan())}}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Settings]:
        """Find the program, and return it with the settings of the test."""
        converter = cattrs.Converter(detailed_validation=False, forbid_extra_keys=True)
        converter.register_structure_hook(FaultPlan, lambda plan, _: from_plain(plan))
        fields = {**saved.fields["settings"], "folder": scratch / "test"}
        settings = converter.structure(fields, Settings)
        if settings.workload not in WORKLOADS:
            raise ValueError(f"there is no workload {settings.workload!r}")
        if "timing" not in fields and settings.plan:  # saved by 0.2, whose Bounce kept all writes
            settings = attrs.evolve(settings, plan=FaultPlan(tuple(map(_as_kill, settings.plan))))
        program, *arguments = settings.command
        program = find_program(saved.other_subject or saved.locate(program))
        settings = attrs.evolve(settings, command=(program, *arguments))
        return cls(settings), settings

    def explain(self, schedule: Settings, outcome: MaelstromOutcome) -> Explanation:
        """Return the problems and the faults of a test, and the last lines of each node."""
        text = as_text(outcome, 1, Judgement("violated" if outcome.problems else "held"))
        logs = log_lines(schedule) if outcome.problems else []
        return Explanation("\n".join((text, *logs)), logs=logs_of(schedule))


def _as_kill(fault: Fault) -> Fault:
    return Kill(**attrs.asdict(fault, recurse=False)) if type(fault) is Bounce else fault


def find_program(program: str) -> str:
    """Return the absolute path of a program: a file, or a command.

    Raises:
        NoProgram: the program does not exist.
    """
    path = Path(program)
    if path.is_file():
        return str(path.parent.resolve() / path.name)  # a virtual environment's Python is a link
    command = shutil.which(program) if path.name == program else None
    if command is None:
        raise NoProgram(
            f"there is no program {program!r}: give the path of a file, or a command on the PATH"
        )
    return command
