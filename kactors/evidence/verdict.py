"""The verdict of a command: held, violated or inconclusive. Every command decides it here.

A result has two halves: what was found, and what was tested. `Coverage` is the second half, and
`judge` combines both, so that no command can say "held" about something that it never tested.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, Literal

import attrs

from kactors import classes

Verdict = Literal["held", "violated", "inconclusive"]

#: The exit status of a command for each verdict. Status 2 is for usage errors and broken files.
EXIT_STATUS: Final[Mapping[Verdict, int]] = {"held": 0, "violated": 1, "inconclusive": 3}


def _distinct(warnings: Iterable[str]) -> tuple[str, ...]:
    """Return one warning for each first line; further lines are details that differ by seed."""
    first: dict[str, str] = {}
    for text in warnings:
        first.setdefault(text.partition("\n")[0], text)
    return tuple(first.values())


@classes.frozen(kw_only=True)
class Coverage:
    """The test coverage of one or more runs of the same scenario or program.

    Attributes:
        runs: the number of runs that finished.
        faults_listed, faults_started: the faults that were planned, and those that struck.
        random_faults: whether the seed chose the faults, so that a single run may have none.
        goals_listed, goals_judged: the goals, and those that were checked against something.
        idle: why the program under test did nothing; empty if it worked.
        untested: a sentence for each part that was not tested, by a key that names the part; it
            is empty if that is worth a warning only together with runs that have a sentence.
        limits: a sentence for each limit of the simulation or of a checker that was met.
        ended_early: whether a violation or an interruption ended the runs, so that their
            ``untested`` is incomplete.
    """

    runs: int = 1
    faults_listed: int = 0
    faults_started: int = 0
    random_faults: bool = False
    goals_listed: int = 0
    goals_judged: int = 0
    idle: str = ""
    untested: dict[str, str] = attrs.field(factory=dict)
    limits: tuple[str, ...] = ()
    ended_early: bool = False

    def combined(self, other: "Coverage") -> "Coverage":
        """Return the coverage of these runs and of further ones.

        A part is tested if any run has tested it, and a limit is met if any run has met it.
        """
        if self.ended_early == other.ended_early:
            untested = {
                key: text or other.untested[key]
                for key, text in self.untested.items()
                if key in other.untested
            }
        else:
            untested = other.untested if self.ended_early else self.untested
        return Coverage(
            runs=self.runs + other.runs,
            faults_listed=self.faults_listed + other.faults_listed,
            faults_started=self.faults_started + other.faults_started,
            random_faults=self.random_faults or other.random_faults,
            goals_listed=self.goals_listed + other.goals_listed,
            goals_judged=self.goals_judged + other.goals_judged,
            idle=other.idle and self.idle,
            untested=untested,
            limits=_distinct((*self.limits, *other.limits)),
            ended_early=self.ended_early and other.ended_early,
        )

    @property
    def nothing_tested(self) -> str:
        """The reason why these runs have tested nothing; empty if they have tested something."""
        if self.idle:
            return self.idle
        if not self.runs:
            return "no run finished"
        may_have_none = self.random_faults and self.runs == 1
        if self.faults_listed and not self.faults_started and not may_have_none:
            return "none of the faults started"
        if self.goals_listed and not self.goals_judged:
            return "none of the goals was judged"
        return ""

    @property
    def warnings(self) -> tuple[str, ...]:
        """The sentences about untested parts, and then those about limits."""
        return (*filter(None, self.untested.values()), *self.limits)


@classes.frozen
class Judgement:
    """A verdict, with what must be known to trust it.

    Attributes:
        reason: why the verdict is ``inconclusive``; empty for the other verdicts.
        warnings: the parts that were not tested, and the limits that were met.
    """

    verdict: Verdict
    reason: str = ""
    warnings: tuple[str, ...] = ()

    @property
    def exit_status(self) -> int:
        """The exit status of a command with this verdict."""
        return EXIT_STATUS[self.verdict]

    @property
    def headline(self) -> str:
        """The verdict for a terminal; anything but ``held`` is in capitals."""
        word = self.verdict if self.verdict == "held" else self.verdict.upper()
        return f"{word}: {self.reason}" if self.reason else word

    def warning_lines(self) -> Iterator[str]:
        """Yield the lines that a terminal shows directly below the verdict."""
        return (f"  warning: {warning}" for warning in self.warnings)

    def as_json(self) -> dict[str, Any]:
        """Return the fields that the JSON of every testing command has."""
        return {
            "verdict": self.verdict,
            "inconclusive": self.reason or None,
            "warnings": list(self.warnings),
        }


def judge(
    coverage: Coverage | Mapping[str, Coverage],
    *,
    violated: bool,
    interrupted: bool = False,
    lost: int = 0,
    warnings: Sequence[str] = (),
    strict: bool = False,
    accepted: Sequence[str] = (),
) -> Judgement:
    """Decide the verdict of a command.

    A violation stands whatever else happened. Without one, the command is inconclusive if it did
    not get to its end, or if it has tested nothing as a whole.

    Args:
        coverage: what was tested; by name, if the command ran several scenarios.
        violated: whether any run violated a goal or an invariant.
        interrupted: whether the command was ended before its work was done.
        lost: the number of runs whose process died, so that their result is unknown.
        warnings: further warnings, about the command as a whole.
        strict: whether any warning makes the command inconclusive.
        accepted: the warnings to leave out.
    """
    parts = {"": coverage} if isinstance(coverage, Coverage) else coverage
    reasons = {name: part.nothing_tested for name, part in sorted(parts.items())}
    texts = list(warnings)
    for name, reason in reasons.items():
        prefix = f"{name}: " if len(parts) > 1 else ""
        if reason and prefix and not parts[name].ended_early:
            texts.append(f"{prefix}nothing was tested, because {reason}")
        texts += [prefix + warning for warning in parts[name].warnings]
    shown = tuple(text for text in _distinct(texts) if text not in accepted)
    if violated:
        return Judgement("violated", warnings=shown)
    reason = ""
    if interrupted:
        reason = "it was interrupted"
    elif all(reasons.values()):
        reason = "; ".join(dict.fromkeys(reasons.values())) or "no run finished"
    elif lost:
        reason = "a run is missing" if lost == 1 else f"{lost} runs are missing"
    elif strict and shown:
        reason = "there are warnings, and strict mode allows none"
    return Judgement("inconclusive" if reason else "held", reason, shown)
