"""The verdict of a command: held, violated or inconclusive. Every command decides it here.

A result has two halves: what was found, and what was tested. `Coverage` is the second half, with
the `Evidence` that a pass needs. `judge` combines both, so that no command can say "held" about
something that it never tested (ADR 53).
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final, Literal

import attrs

from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance
from kactors.evidence.notice import Notice, as_warning
from kactors.interpreter import classes

Verdict = Literal["held", "violated", "inconclusive"]

#: The exit status of a command for each verdict. Status 2 is for usage errors and broken files.
EXIT_STATUS: Final[Mapping[Verdict, int]] = {"held": 0, "violated": 1, "inconclusive": 3}


def _distinct(warnings: Iterable[str]) -> tuple[Notice, ...]:
    """Return one warning for each first line; further lines are details that differ by seed."""
    first: dict[tuple[str, str], Notice] = {}
    for warning in map(as_warning, warnings):
        first.setdefault((warning.id, warning.partition("\n")[0]), warning)
    return tuple(first.values())


@classes.frozen
class Evidence:
    """Something that a test must observe in order to pass.

    Attributes:
        code: its stable name, such as ``fault-took-effect``.
        lack: the reason for the inconclusive verdict, if it was not observed.
        in_every_run: whether each run must observe it; otherwise one run is enough.
        can_be_waived: whether its lack is a warning, too, which ``--accept`` can accept.
    """

    code: str
    lack: str
    observed: bool
    in_every_run: bool = attrs.field(default=False, kw_only=True)
    can_be_waived: bool = attrs.field(default=False, kw_only=True)

    @property
    def warning(self) -> Notice:
        """The lack of this evidence as a warning."""
        return Notice("missing-evidence", self.lack, evidence=self.code)


def fault_took_effect(*, observed: bool) -> Evidence:
    """Return the evidence that a test with faults needs; not every effect can be seen."""
    lack = "none of the faults had an effect"
    return Evidence("fault-took-effect", lack, observed, can_be_waived=True)


def _merged(evidence: Iterable[Evidence]) -> tuple[Evidence, ...]:
    """Return the evidence of several runs: for each code, that of the first run that decides it."""
    merged: dict[str, Evidence] = {}
    for later in evidence:
        earlier = merged.setdefault(later.code, later)
        is_open = earlier.observed if earlier.in_every_run else not earlier.observed
        if is_open and later.observed != earlier.observed:
            merged[later.code] = later
    return tuple(merged.values())


@classes.frozen(kw_only=True)
class Coverage:
    """The test coverage of one or more runs of the same scenario or program.

    Attributes:
        runs: the number of runs that finished.
        faults_listed, faults_started: the faults that were planned, and those that struck.
        random_faults: whether the seed chose the faults, so that a single run may have none.
        goals_listed, goals_judged: the goals, and those that were checked against something.
        idle: why the program under test did nothing; empty if it worked.
        untested: a warning for each part that was not tested, by a key that names the part; it
            is None if that is worth a warning only together with runs that have one.
        limits: a warning for each limit of the simulation or of a checker that was met.
        ended_early: whether a violation or an interruption ended the runs, so that their
            ``untested`` is incomplete.
        evidence: what this kind of test needs for a pass, besides what every test needs.
    """

    runs: int = 1
    faults_listed: int = 0
    faults_started: int = 0
    random_faults: bool = False
    goals_listed: int = 0
    goals_judged: int = 0
    idle: str = ""
    untested: Mapping[str, Notice | None] = attrs.field(factory=dict)
    limits: tuple[Notice, ...] = ()
    ended_early: bool = False
    evidence: tuple[Evidence, ...] = ()

    def combined(self, other: "Coverage") -> "Coverage":
        """Return the coverage of these runs and of further ones.

        A part is tested if any run has tested it, and a limit is met if any run has met it.
        """
        untested: Mapping[str, Notice | None]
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
            evidence=_merged((*self.evidence, *other.evidence)),
        )

    def requiring(self, *evidence: Evidence) -> "Coverage":
        """Return the coverage with further evidence, such as about a search as a whole."""
        return attrs.evolve(self, evidence=_merged((*self.evidence, *evidence)))

    @property
    def required(self) -> tuple[Evidence, ...]:
        """All evidence that a pass needs, the most basic first."""
        required = [evidence for evidence in self.evidence if evidence.code == "program-worked"]
        others = [evidence for evidence in self.evidence if evidence not in required]
        if self.idle:
            required.append(Evidence("program-worked", self.idle, observed=False))
        finished = Evidence("run-finished", "no run finished", self.runs > 0)
        if not self.runs:  # the test's own evidence may say why
            return (*required, *others, finished)
        required.append(finished)
        may_have_no_fault = self.random_faults and self.runs == 1
        if self.faults_listed and not may_have_no_fault:
            has_started = self.faults_started > 0
            required.append(Evidence("fault-started", "none of the faults started", has_started))
        if self.goals_listed:
            was_judged = self.goals_judged > 0
            required.append(Evidence("goal-judged", "none of the goals was judged", was_judged))
        return (*required, *others)

    @property
    def warnings(self) -> tuple[Notice, ...]:
        """The warnings about untested parts, and then those about limits."""
        return tuple(map(as_warning, (*filter(None, self.untested.values()), *self.limits)))


@classes.frozen
class Judgement:
    """A verdict, with what must be known to trust it.

    Attributes:
        reason: why the verdict is ``inconclusive``; empty for the other verdicts.
        warnings: the parts that were not tested, and the limits that were met, unless accepted.
        findings: one for each cause of failures that is not accepted.
        evidence: what a pass needs, observed or not, by the name of the scenario.
    """

    verdict: Verdict
    reason: str = ""
    warnings: tuple[Notice, ...] = ()
    findings: tuple[Notice, ...] = ()
    accepted_findings: tuple[Notice, ...] = ()
    accepted_warnings: tuple[Notice, ...] = ()
    evidence: Mapping[str, tuple[Evidence, ...]] = attrs.field(factory=dict, eq=False)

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
        """Yield the lines directly below the verdict: the warnings, and the accepted findings."""
        for warning in self.warnings:
            yield f"  warning: {warning.with_id}"
        for finding in self.accepted_findings:
            yield f"  accepted: {finding.with_id.splitlines()[0]}"

    def accept_lines(self) -> Iterator[str]:
        """Yield a line with the id of each finding, for a report that has not named them."""
        return map(accept_line, self.findings)

    def as_json(self) -> dict[str, Any]:
        """Return the fields that the JSON of every testing command has."""
        groups = (
            (self.findings, {"kind": "finding", "accepted": False}),
            (self.accepted_findings, {"kind": "finding", "accepted": True}),
            (self.warnings, {"kind": "warning", "accepted": False}),
            (self.accepted_warnings, {"kind": "warning", "accepted": True}),
        )
        return {
            "verdict": self.verdict,
            "inconclusive": self.reason or None,
            "warnings": list(map(str, self.warnings)),
            "notices": [
                notice.as_json() | group for notices, group in groups for notice in notices
            ],
            "evidence": [
                {"code": evidence.code, "scenario": name or None, "observed": evidence.observed}
                for name, required in self.evidence.items()
                for evidence in required
            ],
        }


def accept_line(finding: Notice, option: str = "--accept") -> str:
    """Return the line that tells a user the id of a finding."""
    return f"To accept it as known: {option} {finding.id}"


def judge(
    coverage: Coverage | Mapping[str, Coverage],
    *,
    findings: Iterable[Notice] = (),
    warnings: Iterable[Notice] = (),
    acceptance: Acceptance = NOTHING_ACCEPTED,
    interrupted: bool = False,
    out_of_time: bool = False,
    lost: int = 0,
    strict: bool = False,
    reports_unused: bool = True,
) -> Judgement:
    """Decide the verdict of a command.

    A finding that is not accepted stands whatever else happened. Without one, the command is
    inconclusive if it did not get to its end, or if any evidence is missing.

    Args:
        coverage: what was tested; by name, if the command ran several scenarios.
        findings: the violations of all runs; the first with each id stands for its cause.
        warnings: further warnings, about the command as a whole.
        interrupted: whether the command was ended before its work was done.
        out_of_time: whether the time limit has ended it, and not Ctrl-C.
        lost: the number of runs whose process died, so that their result is unknown.
        strict: whether any warning that is not accepted makes the command inconclusive.
        reports_unused: whether to warn of what is accepted but did not occur. That means nothing
            if a search has stopped at a failure, or if other tests share the acceptance.
    """
    parts = {"": coverage} if isinstance(coverage, Coverage) else dict(sorted(coverage.items()))
    parts = parts or {"": Coverage(runs=0)}
    first_by_id: dict[str, Notice] = {}
    for finding in findings:
        first_by_id.setdefault(finding.id, finding)
    causes = list(first_by_id.values())
    new_findings = tuple(cause for cause in causes if not acceptance.accepts(cause))

    all_warnings, lacks = list(_distinct(warnings)), []
    for name, part in parts.items():
        is_cut_short = part.ended_early and (interrupted or bool(new_findings))
        own_warnings, lack = _review(
            part, name, acceptance, is_alone=len(parts) == 1, is_cut_short=is_cut_short
        )
        all_warnings += own_warnings
        lacks += lack
    if reports_unused and not interrupted and not lost and not lacks:
        all_warnings += acceptance.unused(causes, all_warnings)
    distinct = _distinct(all_warnings)
    shown = tuple(warning for warning in distinct if not acceptance.accepts(warning, "warning"))

    verdict: Verdict = "inconclusive"
    if new_findings:
        verdict, reason = "violated", ""
    elif interrupted:
        reason = "the time limit ended it" if out_of_time else "it was interrupted"
    elif lacks:
        reason = "; ".join(lacks)
    elif lost:
        reason = "a run is missing" if lost == 1 else f"{lost} runs are missing"
    elif strict and shown:
        reason = "there are warnings, and strict mode allows none"
    else:
        verdict, reason = "held", ""
    return Judgement(
        verdict,
        reason,
        warnings=shown,
        findings=new_findings,
        accepted_findings=tuple(filter(acceptance.accepts, causes)),
        accepted_warnings=tuple(one for one in distinct if acceptance.accepts(one, "warning")),
        evidence={name: part.required for name, part in parts.items()},
    )


def _review(
    part: Coverage, name: str, acceptance: Acceptance, *, is_alone: bool, is_cut_short: bool
) -> tuple[list[Notice], list[str]]:
    """Return the warnings of a part, and its first lack of evidence, from which others follow.

    Args:
        is_alone: whether it is the only part. Of one among several, a user can waive anything.
        is_cut_short: whether its runs say nothing about what they would have tested.
    """
    prefix = "" if is_alone else f"{name}: "
    warnings, lacks = [], []
    for evidence in part.required:
        if evidence.observed:
            continue
        warning = evidence.warning.within(scenario=name) if name else evidence.warning
        if evidence.can_be_waived or not is_alone:
            is_waived = acceptance.accepts(warning, "warning")
            if is_waived or not is_cut_short:
                warnings.append(warning)
            if is_waived:
                continue
        lacks.append(prefix + evidence.lack)
        break
    return [warning.reworded(prefix + warning) for warning in (*warnings, *part.warnings)], lacks
