"""Replay tokens, which identify a run exactly.

``kactors-1:BUILD:SCENARIO:SEED:PLAN``: with the same build and the same scenario file, it results
in the same run, event by event. With another build, the seed may result in another run; a replay
*file* (`kactors.scenario.replay`) contains the faults themselves.

A run whose seed changes on the way has its later seeds in SEED, too: with ``7+12.345+20.678`` it
begins with 7, and goes on with 345 from second 12 on, and with 678 from second 20 on.

PLAN ends with ``.fast`` or ``.lean``, or both, if the run's topology had these settings. A token
without them is of an exact run. A timing other than the ideal one adds its name, such as
``.stalls``. Each fault that ``--fault`` has named adds ``.only-NAME``. ``.reference`` says that
the run failed the comparison of its end with that of the run without faults.
"""

import hashlib
import re

import attrs

from kactors.cluster.topology import EXACT, FAST
from kactors.interpreter import classes
from kactors.runtime.sim.timing import TIMINGS, TimingName
from kactors.scenario.build import build_id
from kactors.scenario.detail import with_detail
from kactors.scenario.errors import UnknownToken
from kactors.scenario.scenario import Scenario
from kactors.scenario.storms.storm import storm_fault_names
lazy from kactors.scenario.storms.selection import with_only_faults

__all__ = ["Token", "digest_of", "token_for", "with_fault_names"]

_SCHEMA = "kactors-1"
_LEAN = "lean"
_ONLY = "only-"
_REFERENCE = "reference"


@classes.frozen
class Token:
    """The parts of a replay token.

    Attributes:
        build: of the run.
        scenario: its name.
        seed: of the run.
        plan: digest of the scenario as it was run, with the plan that was drawn.
        later_seeds: as in the scenario.
        detail, lean: as in the scenario's topology.
        faults: the names of the faults that have replaced those of the scenario.
        timing: of the run.
        reference: whether the end must be compared with that of the run without faults.
    """

    build: str
    scenario: str
    seed: int
    plan: str
    later_seeds: tuple[tuple[int, int], ...] = ()
    detail: str = EXACT
    lean: bool = False
    faults: tuple[str, ...] = ()
    timing: TimingName = "ideal"
    reference: bool = False

    def __str__(self) -> str:
        seeds = "".join((str(self.seed), *(f"+{at_s}.{seed}" for at_s, seed in self.later_seeds)))
        parts = [self.plan]
        if self.detail == FAST:
            parts.append(FAST)
        if self.lean:
            parts.append(_LEAN)
        if self.timing != "ideal":
            parts.append(self.timing)
        if self.reference:
            parts.append(_REFERENCE)
        parts += [f"{_ONLY}{name}" for name in self.faults]
        plan = ".".join(parts)
        return f"{_SCHEMA}:{self.build}:{self.scenario}:{seeds}:{plan}"

    def applied_to(self, scenario: Scenario) -> Scenario:
        """Return a file's scenario with the seeds, faults, detail and timing of this run."""
        timing = None if self.timing == "ideal" else self.timing
        reseeded = attrs.evolve(scenario, later_seeds=self.later_seeds, timing=timing)
        reseeded = reseeded.as_saved(self.seed)
        return with_detail(with_only_faults(reseeded, self.faults), self.detail, self.lean)

    @classmethod
    def parse(cls, text: str) -> "Token":
        """Parse a replay token.

        Raises:
            UnknownToken: it is none.
        """
        # The name may have colons of its own.
        schema, _, rest = text.strip().partition(":")
        build, _, rest = rest.partition(":")
        parts = rest.rsplit(":", 2)
        if len(parts) != 3 or schema != _SCHEMA:
            raise UnknownToken(
                f"{text!r} is not a replay token: give {_SCHEMA}:BUILD:SCENARIO:SEED:PLAN as "
                "`kactors run` printed it, or a file"
            )
        name, seeds, plan_with_marks = parts
        first, *later = seeds.split("+")
        try:
            seed = int(first)
            pairs = [(int(at_s), int(other)) for at_s, other in (pair.split(".") for pair in later)]
        except ValueError:
            raise UnknownToken(f"{text!r} has the seed {seeds!r}: give a number") from None
        plan, *marks = plan_with_marks.split(".")
        faults = tuple(mark.removeprefix(_ONLY) for mark in marks if mark.startswith(_ONLY))
        known = {FAST, _LEAN, _REFERENCE, *TIMINGS, *(_ONLY + one for one in storm_fault_names())}
        if unknown := [mark for mark in marks if mark not in known]:
            raise UnknownToken(
                f"{text!r} has the level of detail {unknown[0]!r}: this version of kactors knows "
                f"{FAST} and {_LEAN}"
            )
        detail = FAST if FAST in marks else EXACT
        timing: TimingName = next((one for one in TIMINGS if one in marks), "ideal")
        lean, reference = _LEAN in marks, _REFERENCE in marks
        return cls(build, name, seed, plan, tuple(pairs), detail, lean, faults, timing, reference)


def with_fault_names(token: str, names: tuple[str, ...]) -> str:
    """Return a token of a run whose scenario had only the named faults."""
    return str(attrs.evolve(Token.parse(token), faults=names)) if names else token


def stable_repr(value: object) -> str:
    """Return the ``repr`` of a value without the addresses in it, which differ between runs."""
    return re.sub(r" at 0x[0-9a-fA-F]+>", ">", repr(value))


def digest_of(scenario: Scenario) -> str:
    """Return twelve digits of a hash of the scenario, without its timing."""
    if scenario.timing:  # the token names it, and does not tell ``ideal`` from the default
        scenario = attrs.evolve(scenario, timing=None)
    return hashlib.blake2b(stable_repr(scenario).encode(), digest_size=6).hexdigest()


def token_for(scenario: Scenario, seed: int) -> Token:
    """Return the token of a run with this build."""
    plan, topology = digest_of(scenario), scenario.topology
    return Token(
        build_id(),
        scenario.name,
        seed,
        plan,
        scenario.later_seeds,
        topology.detail,
        topology.lean,
        timing=scenario.timing or "ideal",
    )
