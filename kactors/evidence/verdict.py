"""Decides the verdict of every testing command: held, violated or inconclusive.

A test that finds nothing may simply have tested nothing, for example because none of its faults
started. So `judge` considers both what was found and what was tested, and returns a `Judgement`:

* *violated*: there is a *finding* (a violation by the system under test) that is not accepted;
* *inconclusive*: there is none, but the command did not finish, required evidence is missing, or
  there is a *gap* (something that the user asked for was not tested) that is not accepted;
* *held*: neither is the case.

A command makes one or more *runs* of a scenario or program, usually one for each seed. A `Coverage`
says what these runs have tested: their faults, their *goals* (the conditions that a scenario
checks), and their `Evidence`, which is anything else that must be observed for a pass.

A *warning* changes the verdict only in strict mode. Findings, gaps and warnings are `Notice`
objects with ids. A *remark* is a notice of any kind that comes beside the failures of runs, such as
one about the input. With ``--accept ID`` a user *accepts* a notice as known, and it then does not
count; an `Acceptance` holds those ids. To *waive* evidence is to accept the gap that it is missing.
ADR 53 and ADR 68 have the reasons for this design.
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

#: The advice of each text about a time limit that was reached.
MORE_TIME: Final = "raise --max-time (in pytest, --kactors-max-time)"
_NO_RUN_FINISHED: Final = (
    "no run finished before the command ended: correct the error if one is printed above; "
    f"otherwise run this test on its own, and {MORE_TIME}"
)
_NO_RUN_IN_TIME: Final = f"no run finished within the time limit: {MORE_TIME}"
_ALL_RUNS_LOST: Final = (
    "no run finished, because a process has died or failed (the warning runs-lost says how): run "
    "the command again; if the process was killed by SIGKILL, free some memory first"
)
_NO_FAULT_STARTED: Final = (
    "none of the faults started: check their starts and targets. A planned fault needs a `start` "
    "before the end of the run, and a host or a pod that exists at that time; random faults need "
    "a longer run"
)
_NO_GOAL_JUDGED: Final = (
    "none of the goals was judged: check the names in them. Each must name objects that the "
    "scenario creates, and its `after` must be before the end of the run"
)
_FOLLOW_OR_ACCEPT: Final = (
    "follow the advice of each, or give its id to --accept (in pytest, --kactors-accept)"
)
_GAPS: Final = f"there are gaps in what was tested: {_FOLLOW_OR_ACCEPT}"
_STRICT: Final = f"there are warnings, and strict mode allows none: {_FOLLOW_OR_ACCEPT}"
_AIM_FAULTS: Final = "Aim them at hosts or pods that are busy at that time, or lengthen them"


def _distinct(warnings: Iterable[str]) -> tuple[Notice, ...]:
    """Drop remarks that repeat an id, a kind and a first line; further lines differ by seed."""
    first: dict[tuple[str, str, str], Notice] = {}
    for warning in map(as_warning, warnings):
        first.setdefault((warning.id, warning.kind, warning.partition("\n")[0]), warning)
    return tuple(first.values())


@classes.frozen
class Evidence:
    """Something that a test must observe in order to pass.

    Attributes:
        code: its stable name, such as ``fault-took-effect``.
        lack: the text that explains the inconclusive verdict if it was not observed.
        observed: whether the runs have observed it.
        in_every_run: whether each run must observe it; otherwise one run is enough.
        can_be_waived: whether a user can pass without it, by accepting its `warning`.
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


def fault_took_effect(*, observed: bool, advice: str = _AIM_FAULTS) -> Evidence:
    """Return the evidence that a fault had an effect; waivable, as some cannot be observed."""
    lack = f"none of the faults had an effect: check their targets. {advice}"
    return Evidence("fault-took-effect", lack, observed, can_be_waived=True)


def _merged(evidence: Iterable[Evidence]) -> tuple[Evidence, ...]:
    """Combine the evidence of several runs into one entry for each code."""
    merged: dict[str, Evidence] = {}
    for later in evidence:
        earlier = merged.setdefault(later.code, later)
        if earlier.in_every_run:
            is_decisive = earlier.observed and not later.observed  # the first run that lacks it
        else:
            is_decisive = later.observed and not earlier.observed  # the first run that has it
        if is_decisive:
            merged[later.code] = later
    return tuple(merged.values())


@classes.frozen(kw_only=True)
class Coverage:
    """The test coverage of one or more runs of the same scenario or program.

    Attributes:
        runs: the number of runs that finished.
        faults_listed, faults_started: the numbers of faults that were planned, and that started.
        random_faults: whether the seed chose the faults, so that a single run may have none.
        goals_listed, goals_judged: the numbers of goals, and of those that had anything to check.
        idle: why the program under test did nothing; empty if it worked.
        untested: the parts that no run has tested, such as a fault or a goal, each with its
            warning. None instead of a warning means that these runs have not tested the part, but
            see no reason to warn; `combined` then takes the warning of the other runs, if any.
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
            # A part stays untested only if it is untested on both sides.
            untested = {
                key: text or other.untested[key]
                for key, text in self.untested.items()
                if key in other.untested
            }
        else:
            # Only the side that ran to its end knows what is untested.
            untested = other.untested if self.ended_early else self.untested
        return Coverage(
            runs=self.runs + other.runs,
            faults_listed=self.faults_listed + other.faults_listed,
            faults_started=self.faults_started + other.faults_started,
            random_faults=self.random_faults or other.random_faults,
            goals_listed=self.goals_listed + other.goals_listed,
            goals_judged=self.goals_judged + other.goals_judged,
            idle=self.idle if other.idle else "",  # idle only if it was so on both sides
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
        # The order matters, because only the first missing evidence is reported: if the program
        # did nothing, it is no news that no fault had an effect.
        required = [evidence for evidence in self.evidence if evidence.code == "program-worked"]
        others = [evidence for evidence in self.evidence if evidence not in required]
        if self.idle:
            required.append(Evidence("program-worked", self.idle, observed=False))
        finished = Evidence("run-finished", _NO_RUN_FINISHED, self.runs > 0)
        if not self.runs:  # the test's own evidence may say why
            return (*required, *others, finished)
        required.append(finished)
        may_have_no_fault = self.random_faults and self.runs == 1
        if self.faults_listed and not may_have_no_fault:
            has_started = self.faults_started > 0
            required.append(Evidence("fault-started", _NO_FAULT_STARTED, has_started))
        if self.goals_listed:
            was_judged = self.goals_judged > 0
            required.append(Evidence("goal-judged", _NO_GOAL_JUDGED, was_judged))
        return (*required, *others)

    @property
    def warnings(self) -> tuple[Notice, ...]:
        """The warnings about untested parts, and then those about limits."""
        untested = [warning for warning in self.untested.values() if warning]
        return tuple(as_warning(warning) for warning in (*untested, *self.limits))


@classes.frozen
class Judgement:
    """A verdict, with what must be known to trust it.

    Attributes:
        reason: why the verdict is ``inconclusive``; empty for the other verdicts.
        warnings: the gaps, and then the warnings, unless they are accepted.
        findings: one for each cause of failures that is not accepted.
        remarked_findings: those of ``findings`` that are not the failure of a run.
        accepted_findings, accepted_warnings: those that the user has accepted.
        evidence: what a pass needs, observed or not, by the name of the scenario.
    """

    verdict: Verdict
    reason: str = ""
    warnings: tuple[Notice, ...] = ()
    findings: tuple[Notice, ...] = ()
    accepted_findings: tuple[Notice, ...] = ()
    accepted_warnings: tuple[Notice, ...] = ()
    evidence: Mapping[str, tuple[Evidence, ...]] = attrs.field(factory=dict, eq=False)
    remarked_findings: tuple[Notice, ...] = ()

    @property
    def gaps(self) -> tuple[Notice, ...]:
        """What was asked for and not tested, unless it is accepted."""
        return tuple(notice for notice in self.warnings if notice.kind == "gap")

    @property
    def remarks(self) -> tuple[Notice, ...]:
        """The notices that a report lists beside the failures of runs, the most serious first."""
        return (*self.remarked_findings, *self.warnings)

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
        """Yield the lines directly below the verdict: the remarks, and the accepted findings."""
        for remark in self.remarks:
            yield f"  {remark.with_kind}"
        for finding in self.accepted_findings:
            yield f"  accepted: {finding.with_id.splitlines()[0]}"

    def accept_lines(self) -> Iterator[str]:
        """Yield a line with the id of each finding, for a report that has not named them."""
        return map(accept_line, self.findings)

    def as_json(self) -> dict[str, Any]:
        """Return the fields that the JSON of every testing command has."""
        notices = (
            *((finding, "finding", False) for finding in self.findings),
            *((finding, "finding", True) for finding in self.accepted_findings),
            *((notice, notice.kind, False) for notice in self.warnings),
            *((notice, notice.kind, True) for notice in self.accepted_warnings),
        )
        return {
            "verdict": self.verdict,
            "inconclusive": self.reason or None,
            "warnings": list(map(str, self.warnings)),
            "notices": [
                notice.as_json() | {"kind": kind, "accepted": is_accepted}
                for notice, kind, is_accepted in notices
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
    inconclusive if it did not get to its end, if any evidence is missing, or if a gap is not
    accepted.

    Args:
        coverage: what was tested; by name, if the command ran several scenarios.
        findings: the violations of all runs; the first with each id stands for its cause.
        warnings: remarks of any kind about the command as a whole.
        interrupted: whether the command was ended before its work was done.
        out_of_time: whether the time limit has ended it, and not Ctrl-C.
        lost: the number of runs whose process died, so that their result is unknown.
        strict: whether any warning that is not accepted makes the command inconclusive.
        reports_unused: whether to warn of what is accepted but did not occur. That means nothing
            if a search has stopped at a failure, or if other tests share the acceptance.
    """
    scenarios = _by_scenario(coverage)
    failures = _one_of_each_id(findings)
    has_failed = not all(map(acceptance.accepts, failures))

    remarks = list(_distinct(warnings))
    lacks: list[str] = []  # for each scenario with missing evidence, the text that says so
    why_no_run = _why_no_run(remarks)
    for name, tested in scenarios.items():
        own_remarks, lack = _review(
            tested,
            name,
            acceptance,
            why_no_run,
            is_alone=len(scenarios) == 1,
            is_cut_short=tested.ended_early and (interrupted or has_failed),
        )
        remarks += own_remarks
        if lack is not None:
            lacks.append(lack)
    causes = _one_of_each_id((*failures, *(one for one in remarks if one.kind == "finding")))
    new_findings = tuple(cause for cause in causes if not acceptance.accepts(cause))
    # After an incomplete test, an accepted cause may be absent only because it was not reached.
    if reports_unused and not interrupted and not lost and not lacks:
        remarks += acceptance.unused(causes, remarks)
    gaps = _distinct(one for one in remarks if one.kind == "gap")
    gaps_and_warnings = (*gaps, *_distinct(one for one in remarks if one.kind == "warning"))
    shown = tuple(one for one in gaps_and_warnings if not acceptance.accepts(one))

    verdict: Verdict = "inconclusive"
    if new_findings:
        verdict, reason = "violated", ""
    elif interrupted:
        reason = f"the time limit ended it: {MORE_TIME}" if out_of_time else "it was interrupted"
    elif lacks:
        reason = "; ".join(lacks)
    elif lost:
        reason = "a run is missing" if lost == 1 else f"{lost} runs are missing"
    elif not all(map(acceptance.accepts, gaps)):
        reason = _GAPS
    elif strict and shown:
        reason = _STRICT
    else:
        verdict, reason = "held", ""
    return Judgement(
        verdict,
        reason,
        warnings=shown,
        findings=new_findings,
        accepted_findings=tuple(filter(acceptance.accepts, causes)),
        accepted_warnings=tuple(filter(acceptance.accepts, gaps_and_warnings)),
        evidence={name: tested.required for name, tested in scenarios.items()},
        remarked_findings=tuple(
            cause for cause in causes[len(failures) :] if not acceptance.accepts(cause)
        ),
    )


def _one_of_each_id(findings: Iterable[Notice]) -> list[Notice]:
    """Return the first finding with each id, which stands for its cause."""
    first: dict[str, Notice] = {}
    for finding in findings:
        first.setdefault(finding.id, finding)
    return list(first.values())


def _by_scenario(coverage: Coverage | Mapping[str, Coverage]) -> dict[str, Coverage]:
    """Return the coverage of each scenario, sorted by name; a single one has the empty name."""
    if isinstance(coverage, Coverage):
        return {"": coverage}
    if not coverage:
        return {"": Coverage(runs=0)}
    return dict(sorted(coverage.items()))


def _why_no_run(warnings: Iterable[Notice]) -> str:
    """Return the text for a test without a finished run, with the cause that the warnings show."""
    codes = {warning.code for warning in warnings}
    if "runs-lost" in codes:
        return _ALL_RUNS_LOST
    if "cut-off" in codes or "runs-left" in codes:
        return _NO_RUN_IN_TIME
    return _NO_RUN_FINISHED


def _review(
    coverage: Coverage,
    name: str,
    acceptance: Acceptance,
    why_no_run: str,
    *,
    is_alone: bool,
    is_cut_short: bool,
) -> tuple[list[Notice], str | None]:
    """Return the warnings of one scenario, and the text about its first missing evidence, if any.

    Evidence that the user has waived does not count as missing.

    Args:
        why_no_run: the text for the case that none of its runs has finished.
        is_alone: whether it is the only scenario. If there are several, a user can waive any
            evidence of one, so that it does not make the whole command inconclusive.
        is_cut_short: whether a finding or an interruption ended its runs. Missing evidence is then
            to be expected, and gets no warning.
    """
    prefix = "" if is_alone else f"{name}: "
    warnings = []
    lack = None
    for evidence in coverage.required:
        if evidence.observed:
            continue
        text = why_no_run if evidence.code == "run-finished" else evidence.lack
        warning = evidence.warning.reworded(text)
        if name:
            warning = warning.within(scenario=name)
        if evidence.can_be_waived or not is_alone:
            is_waived = acceptance.accepts(warning)
            if is_waived or not is_cut_short:
                warnings.append(warning)
            if is_waived:
                continue
        lack = prefix + text
        break  # Later evidence is usually missing for the same reason.
    warnings += coverage.warnings
    return [warning.reworded(prefix + warning) for warning in warnings], lack
