"""The results of a perturbation, with the evidence that a maintainer needs."""

import json
import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from functools import cache
from typing import Final, NamedTuple

import attrs

from kactors.evidence.acceptance import NOTHING_ACCEPTED, Acceptance, Rule
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Judgement, judge
from kactors.operators.faults.passed_violations import NOTHING_PASSED, PassedViolations
from kactors.operators.faults.plans import Perturbed
from kactors.operators.inputs.field_values import shown_json
from kactors.operators.runs.logs import Line, last_panic, lines_around, panic_place
from kactors.operators.runs.observation import Observed
from kactors.operators.runs.stage import Trial, field_of
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.etcd_steps import AnyStep
from kactors.scenario.script.steps import Delete, Patch

_HISTORY_MAX: Final = 8


@attrs.frozen
class Circumstances:
    """The events that led to a violation.

    Attributes:
        subject: the object that the violation is about, such as ``Secret tls``; empty if unknown.
        steps: the steps of the scenario.
        history: the changes of the object.
        usual: its changes in the run without faults.
        log: the lines that programs have printed around the disturbance.
        field: the path in the object that differs, or the place of a panic.
        damage: all objects and paths that differ.
        is_panic: whether ``field`` is the place of a panic.
        earlier_panics: the number that sets it apart from like panics at lower lines; 0 if none.
    """

    subject: str = ""
    steps: tuple[Line, ...] = ()
    history: tuple[Line, ...] = ()
    usual: tuple[Line, ...] = ()
    log: tuple[Line, ...] = ()
    field: str = ""
    damage: frozenset[tuple[str, str]] = frozenset()
    is_panic: bool = False
    earlier_panics: int = 0

    @property
    def line_order(self) -> tuple[int, str]:
        """The key that sorts the panics of one function by their lines."""
        return len(self.field), self.field  # of two numbers, the shorter one is lower


class Sighting(NamedTuple):
    """A place where a finding has shown, by which another campaign can recognize it.

    Attributes:
        damage: the violation with its object and field, without numbers.
    """

    workload: str
    pattern: str
    damage: str

    @classmethod
    def of(cls, workload: str, pattern: str, *damage: str) -> "Sighting":
        """Return a sighting from the parts of its damage."""
        return cls(workload, pattern, re.sub(r"\d+", "0", " ".join(filter(None, damage))))


@attrs.frozen
class Found:
    """A violation, with the plans that cause it.

    Attributes:
        perturbed: the first of them.
        outcome: the outcome of the smallest run that fails in the same way.
        count: the number of equal findings.
        cpu_s: the CPU time until the first of them had failed.
        also: the other workloads that show it, or the other changes of the spec with their effects.
        sightings: those of all its runs.
        known: those of them that the baseline has.
        is_accepted: whether ``--accept`` names all others.
        ended: the sightings of its runs whose later checks were never made.
        passed: the violations that the run of ``outcome`` had to go past.
    """

    perturbed: Perturbed
    outcome: Outcome
    count: int
    evidence: Circumstances = Circumstances()
    cpu_s: float = 0.0
    also: tuple[str, ...] = ()
    sightings: frozenset[Sighting] = frozenset()
    known: frozenset[Sighting] = frozenset()
    is_accepted: bool = False
    ended: frozenset[Sighting] = frozenset()
    passed: PassedViolations = NOTHING_PASSED

    @property
    def notices(self) -> list[Notice]:
        """One for each sighting, since merged runs may still have different causes."""
        sightings = self.sightings or {
            Sighting.of(self.kind[0], self.perturbed.pattern, *self.kind[1:])
        }
        return list(map(self.notice_of, sorted(sightings)))

    def notice_of(self, sighting: Sighting) -> Notice:
        """Return a sighting as a finding. The workload comes last, to be replaced by ``*``."""
        workload, pattern, damage = sighting
        text = f"{workload}: {damage} ({pattern})"
        damage = damage.replace(":", "")
        if self.evidence.earlier_panics:
            damage = f"{damage} {self.evidence.earlier_panics + 1}"
        return Notice("controller-failure", text, fault=pattern, damage=damage, workload=workload)

    def may_hide_failure(self, sightings: Iterable[Sighting], acceptance: Acceptance) -> bool:
        """Return whether other damage in the runs of some sightings would not be accepted."""
        others = (self.notice_of(one._replace(damage="other")) for one in sightings)
        return not all(map(acceptance.accepts, others))

    @property
    def replay_options(self) -> list[str]:
        """The options without which a replay would end at an earlier, accepted violation."""
        findings = map(self.outcome.finding_of, self.outcome.violations)
        return [f"--accept={one.id}" for one in findings if self.passed.acceptance.accepts(one)]

    @property
    def is_known(self) -> bool:
        """True if the baseline has all of it."""
        return bool(self.known) and self.known == self.sightings

    @property
    def fails(self) -> bool:
        """True if it makes the verdict ``violated``."""
        return not (self.is_known or self.is_accepted)

    @property
    def kind(self) -> tuple[str, str, str]:
        """The scenario, signature, object and field, by which equal findings are merged."""
        subject = re.sub(r"\d+", "0", f"{self.evidence.subject} {self.evidence.field}".strip())
        return self.outcome.scenario.name, self.outcome.signature, subject

    def shares_setting(self, scenario: Scenario, pattern: str) -> bool:
        """Return whether the same damage in another run would probably have the same cause.

        In another workload, it counts as another bug if it needs another pattern, or if only one
        of the two workloads deletes the resource: that is other code in an operator.
        """
        own = self.outcome.scenario
        deletes = {any(isinstance(step, Delete) for step in one.script) for one in (own, scenario)}
        return own.name == scenario.name or (
            self.perturbed.pattern == pattern and len(deletes) == 1
        )

    def is_same_bug(self, other: "Found") -> bool:
        """Return whether two findings probably have one cause."""
        if self.evidence.is_panic:
            return self.evidence.field == other.evidence.field
        smaller, larger = sorted((self.evidence.damage, other.evidence.damage), key=len)
        # Work that is never resumed loses more objects, the earlier it is interrupted.
        is_interrupted = {self.perturbed.pattern, other.perturbed.pattern} <= {"conflict", "crash"}
        first, second = (
            (one.signature, one.scenario.controllers) for one in (self.outcome, other.outcome)
        )
        if is_interrupted and first == second and smaller and smaller <= larger:
            return True
        setting = (other.outcome.scenario, other.perturbed.pattern)
        return self.kind[1:] == other.kind[1:] and self.shares_setting(*setting)


@attrs.frozen
class Tried:
    """A plan that was run; ``signature`` is that of its violation, or empty if it held."""

    workload: str
    pattern: str
    text: str
    signature: str = ""
    is_judged: bool = True  # not if its process has died, or the operator may have been held up


@attrs.frozen
class Perturbation:
    """The result of a campaign.

    Attributes:
        plans: the number of plans by pattern.
        found: the violations, the most frequent first.
        lost: processes that died, in words.
        complete: False if Ctrl-C ended it: plans may be missing, and failures larger than need be.
        untried: the number of plans for which no time was left.
        workloads: the names of the scenarios that were perturbed.
        skipped: the scenarios that were not, each with the reason.
        warnings: the lasting errors and the needless work of the component even without faults.
        unreached: the workloads for which no time was left.
        coverage: what the runs with faults have tested.
        tried: the workload, the text and the result of each plan that was run.
        stand_ins: Python source for stand-ins that would answer the operator's calls; may be empty.
        cpu_s: the CPU time of all processes.
        has_leftovers: whether a limit has left experiments that are not plans, or suspicions.
    """

    component: str
    plans: dict[str, int]
    found: tuple[Found, ...]
    lost: tuple[Notice, ...] = ()
    complete: bool = True
    untried: int = 0
    workloads: tuple[str, ...] = ()
    skipped: tuple[Notice, ...] = ()
    warnings: tuple[Notice, ...] = ()
    unreached: tuple[str, ...] = ()
    coverage: Coverage = attrs.field(factory=Coverage)
    tried: tuple[Tried, ...] = ()
    stand_ins: str = ""
    cpu_s: float = 0.0
    has_leftovers: bool = False

    @property
    def is_exhaustive(self) -> bool:
        """True if every plan of every workload was run."""
        is_cut = self.untried or self.unreached or self.lost or self.has_leftovers
        return self.complete and not is_cut

    @property
    def runs(self) -> int:
        """The number of plans that were run."""
        return sum(self.plans.values()) - self.untried

    @property
    def why_incomplete(self) -> str:
        """Why it must not replace a baseline; empty if it may."""
        if not (self.is_exhaustive and self.runs):
            return "not all plans were run"
        return next((one.lack for one in self.coverage.required if not one.observed), "")

    def judgement(
        self,
        left_out: Sequence[Notice] = (),
        *,
        strict: bool = False,
        acceptance: Acceptance = NOTHING_ACCEPTED,
        known_ids: Collection[str] = (),
    ) -> Judgement:
        """Return the verdict of the campaign.

        Args:
            left_out: sentences about input that the campaign did not use.
            known_ids: the ids of the findings in the baseline.
        """
        total = sum(self.plans.values())
        untried = []
        if self.untried:
            text = f"only {self.runs} of {total} plans were run; raise --max-time or --runs"
            untried = [Notice("runs-left", text, case="limit")]
        elif self.has_leftovers and self.complete:
            text = (
                "a limit has left some of the experiments that follow from the plans; raise "
                "--max-time or --runs to run them"
            )
            untried = [Notice("runs-left", text, case="limit")]
        known = [group.notice_of(one) for group in self.found for one in group.known]
        known += [notice for group in self.found if group.is_accepted for notice in group.notices]
        remarks = (*untried, *self.lost, *self.skipped, *left_out, *self.warnings)
        known += [one for one in remarks if one.kind == "finding" and one.id in known_ids]
        return judge(
            self.coverage,
            findings=[notice for group in self.found for notice in group.notices],
            interrupted=not self.complete,
            lost=len(self.lost),
            warnings=remarks,
            strict=strict,
            acceptance=acceptance.plus(Rule(notice.id) for notice in known),
            reports_unused=self.is_exhaustive,
        )


def with_numbered_panics(findings: Sequence[Found]) -> Iterator[Found]:
    """Yield findings in which two panics of one function have two ids, which lack their lines."""

    @cache
    def number_of(index: int) -> int:
        own, sightings = findings[index].evidence, findings[index].sightings
        twins = (
            other
            for other, one in enumerate(findings)
            if own.is_panic and one.evidence.is_panic and one.sightings & sightings
            if one.evidence.line_order < own.line_order
        )
        # Not their count: the number of a twin may come from a panic in another workload.
        return max(map(number_of, twins), default=-1) + 1

    for index, finding in enumerate(findings):
        evidence = attrs.evolve(finding.evidence, earlier_panics=number_of(index))
        yield attrs.evolve(finding, evidence=evidence)


def evidence_of(
    perturbed: Perturbed, trial: Trial, faultless: Observed, about: str = ""
) -> Circumstances:
    """Return the evidence for the violation of a run; ``about`` is the object, if it is known."""
    observed, violation = trial.observed, trial.outcome.violations[0]
    titles = [difference.title for difference in trial.differences]
    # The write that a crash has prevented is the likeliest cause, also of other violations.
    prevented = perturbed.between[-1].title if perturbed.between else ""
    is_cause = prevented in titles and trial.differences[0].topic != "data"
    subject = prevented if is_cause else next(iter(titles), about)
    title = subject or prevented
    at_s = violation.at_s if violation.by == "program" else perturbed.at_s
    if trial.differences and trial.differences[0].topic == "data":
        deletions = [
            event for event in observed.events if (event.title, event.effect) == (title, "deleted")
        ]
        at_s = next((deletion.at_s for deletion in deletions if deletion.at_s >= at_s), at_s)
    steps = sorted((step.at_s, _step_summary(step)) for step in trial.outcome.scenario.script)
    history, usual = _history(observed, title), _history(faultless, title)
    field = field_of(trial.differences[0]) if titles and subject == titles[0] else ""
    panic = last_panic(observed.log)
    lines = panic or lines_around(observed.log, at_s, faultless.log)
    log = tuple((line_s, observed.redactor.mask(text)) for line_s, text in lines)
    damage = frozenset((one.title, field_of(one)) for one in trial.differences)
    place = "" if field else panic_place(observed.log)
    return Circumstances(
        subject, tuple(steps), history, usual, log, field or place, damage, bool(place)
    )


def _step_summary(step: AnyStep) -> str:
    if not isinstance(step, Patch):
        return step.summary
    patch = shown_json(step.patch, "Secret" if "secret" in step.kind.lower() else "")
    if isinstance(step.patch, dict):
        return f"{step.summary}: {patch}"
    changes = (f"{one.get('path')} = {json.dumps(one.get('value'))}" for one in json.loads(patch))
    return f"{step.summary}: {', '.join(changes)}"


def _history(observed: Observed, title: str) -> tuple[Line, ...]:
    """Return an object's last changes; if they are many, only its creations and deletions."""
    events = [
        event
        for event in observed.events
        if fnmatchcase(event.title, title)  # a part of a name that varies is a star
        and (
            event.write
            or event.effect != "changed"
            or any("spec." in path for path in event.fields)
        )
    ]
    if len(events) > _HISTORY_MAX:
        events = [*(event for event in events[:-1] if event.effect != "changed"), events[-1]]
    return tuple((round(event.at_s, 3), str(event)) for event in events[-_HISTORY_MAX:])
