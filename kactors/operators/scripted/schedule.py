"""Chooses the faults of each run: first aimed ones, then random ones from the run's seed.

The first seeds repeat the run without faults, each with one fault at an exact moment: see
`kactors.scenario.storms.aimed_faults`. All further seeds have random faults.
"""

import re
from collections.abc import Sequence
from typing import Final

import attrs

from kactors.errors import KactorsError
from kactors.faults.plan import FaultPlan
from kactors.operators.scripted.options import CONTROLLER, Options
from kactors.scenario.storms.aimed_faults import Case, aimed_cases
from kactors.scenario.storms.program_faults import Writer, program_faults
from kactors.scenario.storms.program_steps import ProgramStep
from kactors.scenario.storms.storm import Storm

#: Maximum seeds with aimed faults.
_AIMED: Final = 16
_IDEAL: Final = "-ideal"

Place = tuple[int, int]
"""The part of a run in which a fault was drawn, and its place in that part's plan."""


@attrs.frozen
class Replay:
    """The seed and the faults of a run, by which it can be repeated.

    Attributes:
        kept: the places of those faults that happen; ``None`` for all.
        only: the names of the only kinds of faults that happen; empty for all. The text of a replay
            lacks them, because the places say the same.
        is_ideal: whether the timing is ideal, as in replay files that name none, and not varied.
    """

    seed: int
    kept: tuple[Place, ...] | None = None
    only: tuple[str, ...] = attrs.field(default=(), repr=False)
    is_ideal: bool = attrs.field(default=False, repr=False)

    def __str__(self) -> str:
        seed = f"{self.seed}{_IDEAL}" if self.is_ideal else str(self.seed)
        if self.kept is None:
            return seed
        return f"{seed}:{','.join(f'{part}.{position}' for part, position in self.kept)}"

    @classmethod
    def parse(cls, text: str) -> "Replay":
        """Parse the text that ``str`` returns.

        Raises:
            KactorsError: the text is malformed.

        Example:
            >>> Replay.parse("7:0.2,1.0")
            Replay(seed=7, kept=((0, 2), (1, 0)))
        """
        if re.fullmatch(rf"\d+({_IDEAL})?(:(\d+\.\d+(,\d+\.\d+)*)?)?", text) is None:
            raise KactorsError(
                f"--kactors-replay={text}: give a seed, such as 7, or what a failure has printed, "
                "such as 7:0.2,1.0"
            )
        seed, colon, places = text.partition(":")
        pairs = [entry.split(".") for entry in places.split(",") if entry]
        kept = tuple((int(part), int(position)) for part, position in pairs) if colon else None
        return cls(int(seed.removesuffix(_IDEAL)), kept, is_ideal=seed.endswith(_IDEAL))


@attrs.frozen
class FaultsOfPart:
    """The faults of one part of a test.

    Attributes:
        line: the line of the test's file with which the part began; 0 if it is not known.
        faults: the source code of each fault.
    """

    line: int
    faults: tuple[str, ...]


@attrs.frozen
class Aim:
    """A record of the run without faults, to aim faults at its events.

    Attributes:
        writers: all programs and controllers, also those that were started later.
        parts: the steps in each part of the test.
        cases: the aimed faults, one case for each of the first seeds.
    """

    writers: tuple[Writer, ...] = ()
    parts: tuple[tuple[ProgramStep, ...], ...] = ()
    cases: tuple[Case, ...] = ()

    def case(self, seed: int) -> Case | None:
        """Return the aimed fault of a seed; ``None`` if its faults are random."""
        return self.cases[seed] if seed < len(self.cases) else None

    def chance(self, seed: int) -> int:
        """Return the seed for everything but the faults; all aimed runs share it."""
        return 0 if seed < len(self.cases) else seed


def aim_at(writers: Sequence[Writer], parts: Sequence[Sequence[ProgramStep]]) -> Aim:
    """Return the targets for aimed faults, from the record of a run without faults."""
    by_host = {writer.host: writer for writer in writers}
    cases = aimed_cases(parts, by_host.get, replicas=len(writers) > 1)
    return Aim(tuple(writers), tuple(map(tuple, parts)), tuple(cases[:_AIMED]))


def drawn(
    options: Options, replay: Replay, part: int, writers: Sequence[Writer], aim: Aim
) -> FaultPlan:
    """Return all faults of one part of a run, including those that a replay leaves out."""
    match options.storm:
        case Storm() as storm:
            name, topology = f"part {part}", options.cluster
            return storm.draw(replay.seed, name, topology, options.chaos, unlimited=False).plan
        case FaultPlan() as plan:
            return plan if part == 0 else FaultPlan()
        case str() as name:
            assert name == CONTROLLER, name
            aimed = aim.case(replay.seed)
            if aimed is not None:
                return aimed.plan if aimed.part == part else FaultPlan()
            steps = aim.parts[part] if part < len(aim.parts) else ()
            return program_faults(
                replay.seed, part, aim.writers or writers, options.cluster, options.chaos, steps
            )
    return FaultPlan()
