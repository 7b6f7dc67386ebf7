"""Findings: one for each cause of trouble in a workload, with its evidence and its fix."""

from collections.abc import Iterable, Iterator
from typing import Any

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.causes import (
    CHOICES,
    cause_at_start,
    causes_of,
    is_mistake,
    severity_of,
    subject_of,
    title_of,
)
from kactors.resilience.diagnosis.changes.comparison import with_old_release
from kactors.resilience.diagnosis.installs import diagnose_install
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.diagnosis.services import broken_services
from kactors.resilience.diagnosis.upgrades import diagnose_upgrades
from kactors.resilience.diagnosis.workloads import diagnose_workloads
from kactors.resilience.inputs.application import why_not_application
from kactors.resilience.inputs.lifecycle import ROLLBACK, UPGRADE
from kactors.resilience.inputs.release import CONTROLLERS, Release, Workload, identity_of
from kactors.resilience.patches import Change
from kactors.resilience.runs.impact import Impact, WaitReason, worst_of
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import INSTALL, MISTAKE, Cause, Diagnosis, Fix, Severity

Key = tuple[str, str, str]
"""The workload, the cause and the `Finding.other_object`."""


@attrs.define(eq=False)
class Finding:
    """A cause of trouble in one workload.

    Attributes:
        workload: the label of the workload, or the kind and the name of another object.
        subject: the object that has to change.
        diagnosis: the report that it stems from; None if `causes` has named the cause.
        impacts: the worst impact of each event in which it showed, the worst of them first.
        also: the titles of further mistakes with the same cause, severity and object.
        parts: the title of each diagnosis that it stands for, by the `Diagnosis.detail`.
        dependents: the labels of the workloads that it takes down, too.
        fix: the one change that is offered for it.
        values: the values with which the chart makes that change; empty if it has none.
        verified: whether the trouble was gone when the events were run again with the patch.
        fixed_by: the earlier finding whose patch has removed this one, too.
        brings: the new finding that its patch causes, for which the patch was taken back.
        was_hidden: whether it showed only when other findings had been fixed.
        is_mistake: whether no author intends it; otherwise it is a choice, or advice.
        is_known: whether the baseline has it.
        is_accepted: whether the user has accepted all its parts.
    """

    workload: str
    cause: Cause
    title: str
    impacts: list[Impact]
    severity: Severity
    subject: Object = attrs.field(repr=False)
    diagnosis: Diagnosis | None = attrs.field(default=None, repr=False)
    also: list[str] = attrs.field(factory=list)
    parts: dict[str, str] = attrs.field(factory=dict)
    dependents: list[str] = attrs.field(factory=list)
    fix: Fix | None = None
    values: Object = attrs.field(factory=dict)
    verified: bool = False
    fixed_by: "Finding | None" = None
    brings: "Finding | None" = attrs.field(default=None, repr=False)
    was_hidden: bool = False
    is_mistake: bool = False
    is_known: bool = False
    is_accepted: bool = False

    @property
    def other_object(self) -> str:
        """The object with the mistake, such as one of several Services; empty for the workload."""
        is_other = self.subject["kind"] not in {*CONTROLLERS, "Rollout", "Pod", "Job", "CronJob"}
        name = f"{self.subject['kind']}/{name_of(self.subject)}"
        return name if self.diagnosis and is_other and name != self.workload else ""

    @property
    def key(self) -> Key:
        """The parts that identify it in another result."""
        return self.workload, self.cause.value, self.other_object

    @property
    def notices(self) -> list[Notice]:
        """A notice for each of its parts, so that accepting one does not hide the others."""
        place = {"workload": self.workload}
        if self.other_object:
            place["object"] = self.other_object
        parts = self.parts or {"": self.title}
        return [
            Notice(self.cause.value, title, **place, detail=detail)
            for detail, title in parts.items()
        ]

    def add_part(self, detail: str, title: str) -> None:
        """Add a mistake; it gets a number if another one has the same detail."""
        unique, number = detail, 1
        while unique in self.parts:
            number += 1
            unique = f"{detail} {number}"
        self.parts[unique] = title

    @property
    def events(self) -> list[str]:
        """The events in which it showed."""
        return [impact.event for impact in self.impacts]

    @property
    def category(self) -> str:
        """``mistake``, ``choice`` or ``advice``."""
        if self.is_mistake:
            return MISTAKE
        return "advice" if self.severity is Severity.ADVICE else "choice"

    @property
    def is_brief(self) -> bool:
        """Whether it shares one line with the others of its cause."""
        is_mild = self.severity is Severity.ADVICE and not self.is_mistake
        return is_mild or self.is_accepted or self.was_hidden

    @property
    def changes(self) -> list[Change]:
        """The patch."""
        return list(self.fix.changes) if self.fix else []

    @property
    def weight(self) -> tuple[Any, ...]:
        """Orders those of one severity: what never works, outages, stuck events, lost calls."""
        outages = [impact.full_outage_s for impact in self.impacts]
        if self.cause is Cause.STOPS_TOO_EARLY or self.cause is Cause.LOST_NODE_CALLED:
            return False, 0, 0, False, self.impacts[0].lost_share(in_outage=False)
        stuck = any(impact.stuck for impact in self.impacts)
        return INSTALL in self.events, max(outages), sum(map(bool, outages)), stuck, 1.0


def findings_of(
    trial: Trial, limits: Limits, baseline: Baseline | None = None
) -> dict[Key, Finding]:
    """Return the findings of a trial by their keys, without fixes."""
    installation = trial.installation
    release = installation.release
    measured = {w.label: list(_measured_causes(trial, w, limits)) for w in release.workloads}
    candidates = with_old_release(trial, list(_diagnoses(trial)))
    if baseline:
        for lost in baseline.lost_services(release):
            # A Service may move to another application, where an operator's has unknown ports.
            ports = installation.lifecycle.of_peers.get(identity_of(lost.subject))
            if ports is None or (ports and lost.detail not in ports):
                candidates.append(lost)
    # These two only explain an impact, so they do not count if it is within its limits.
    diagnoses = [
        d
        for d in candidates
        if d.cause not in {Cause.NO_OVERLAP, Cause.OLD_RELEASE}
        or d.workload not in measured  # it is rendered only for the upgrade
        or any(cause in d.replaces and i.event == d.event for cause, i in measured[d.workload])
    ]
    diagnoses.sort(key=lambda diagnosis: diagnosis.severity.rank)
    findings = _reported(trial, diagnoses)
    for workload in release.workloads:
        own = [diagnosis for diagnosis in diagnoses if diagnosis.workload == workload.label]
        by_cause: dict[Cause, dict[str, list[Impact]]] = {}
        for cause, impact in measured[workload.label]:
            severity = severity_of(cause, installation, workload, impact)
            if not any(_explains(d, cause, severity) for d in own if d.event == impact.event):
                by_cause.setdefault(cause, {}).setdefault(impact.event, []).append(impact)
        for cause, by_event in by_cause.items():
            impacts = [worst_of(of_event) for of_event in by_event.values()]
            impacts.sort(key=lambda impact: _weight(cause, impact), reverse=True)
            title = title_of(cause, installation, workload, impacts[0])
            severity = severity_of(cause, installation, workload, impacts[0])
            subject = subject_of(cause, release, workload)
            finding = Finding(workload.label, cause, title, impacts, severity, subject)
            finding.is_mistake = is_mistake(cause, severity, release, workload, impacts)
            reported = [f for key, f in findings.items() if key[:2] == finding.key[:2]]
            if all(severity.rank < other.severity.rank for other in reported):
                findings[finding.key] = finding
    _join_dependents(findings, release, limits)
    return findings


def _explains(diagnosis: Diagnosis, cause: Cause, severity: Severity) -> bool:
    """Return whether a diagnosis takes the place of a measured cause in its workload and event."""
    is_vague = cause in {Cause.UNKNOWN, Cause.DOES_NOT_START}
    return cause in diagnosis.replaces or (is_vague and diagnosis.severity.rank <= severity.rank)


def _weight(cause: Cause, impact: Impact) -> tuple[Any, ...]:
    """Orders the impacts of a cause, so that the first shows it best."""
    if cause is Cause.STOPS_TOO_EARLY:
        return not impact.outage_s, impact.failures.get("stopping", 0)
    return cause is Cause.UNKNOWN and bool(impact.stuck), *impact.severity


def _diagnoses(trial: Trial) -> Iterator[Diagnosis]:
    """Yield the diagnoses that other modules report with their causes."""
    release = trial.installation.release
    if trial.installation.lifecycle.previous is not None and not release.has_pods:
        # Such objects serve the pods of other releases, so only their change can be judged.
        yield from diagnose_upgrades(trial)
        return
    for diagnosis in broken_services(release, programs=trial.programs):
        yield diagnosis
        if diagnosis.cause is Cause.SELECTS_OTHERS:  # the pods of hooks get calls in an upgrade
            row = trial.row(diagnosis.workload)
            yield from (attrs.evolve(diagnosis, event=e) for e in row if "other" in row[e].failures)
    yield from diagnose_workloads(trial)
    yield from diagnose_install(trial)
    for diagnosis in diagnose_upgrades(trial):
        yield diagnosis
        if (diagnosis.cause, diagnosis.event) == (Cause.DELETED, UPGRADE):
            rollback = trial.row(diagnosis.workload).get(ROLLBACK)  # it begins without that object
            if rollback and rollback.stuck and diagnosis.severity is Severity.BROKEN:
                yield attrs.evolve(diagnosis, event=ROLLBACK, replaces=())


def _reported(trial: Trial, diagnoses: Iterable[Diagnosis]) -> dict[Key, Finding]:
    """Return the findings for reported diagnoses, with the impacts that were measured."""
    findings: dict[Key, Finding] = {}
    for diagnosis in diagnoses:
        subject = trial.installation.release.custom.source_of(diagnosis.subject)
        event = diagnosis.event
        label = diagnosis.workload or f"{subject['kind']}/{name_of(subject)}"
        new = Finding(
            label, diagnosis.cause, diagnosis.title, [], diagnosis.severity, subject, diagnosis
        )
        new.is_mistake = new.severity is not Severity.ADVICE and not _is_choice(diagnosis)
        finding = findings.setdefault(new.key, new)
        is_alike = finding.events[:1] == [event] and finding.severity is new.severity
        if is_alike and new.title not in {finding.title, *finding.also}:
            finding.also.append(new.title)
            finding.add_part(diagnosis.detail, new.title)
        else:  # the same mistake may have another title in another event
            finding.parts.setdefault(diagnosis.detail, new.title)
        if event not in finding.events:
            unmeasured = _at_start(trial, label) if event == INSTALL else Impact(event=event)
            finding.impacts.append(trial.row(label).get(event, unmeasured))
    return findings


def _is_choice(diagnosis: Diagnosis) -> bool:
    # Whoever enlarges a PVC cannot avoid that no rollback shrinks it.
    is_irreversible = (diagnosis.cause, diagnosis.event) == (Cause.IMMUTABLE, ROLLBACK)
    is_claim = diagnosis.subject["kind"] == "PersistentVolumeClaim"
    return diagnosis.cause in CHOICES or (is_irreversible and is_claim)


def _at_start(trial: Trial, label: str) -> Impact:
    stuck, wait_reason = trial.down.get(label, ""), trial.wait_reasons.get(label, WaitReason.NONE)
    return Impact(
        event=INSTALL, description="the installation", stuck=stuck, wait_reason=wait_reason
    )


def _measured_causes(
    trial: Trial, workload: Workload, limits: Limits
) -> Iterator[tuple[Cause, Impact]]:
    """Yield each impact on a workload that exceeds the limits, once with each of its causes."""
    installation, label = trial.installation, workload.label
    start = _at_start(trial, label)
    if label in trial.down and (cause := cause_at_start(installation, workload, start)):
        yield cause, start
    for impact in trial.impacts(label):
        for cause in causes_of(installation, workload, impact, limits):
            yield cause, impact


def _join_dependents(findings: dict[Key, Finding], release: Release, limits: Limits) -> None:
    """Make an outage for want of another workload a part of that workload's findings."""
    excused = {w.label for w in release.workloads if why_not_application(release, w)}
    for dependent in [f for f in findings.values() if f.cause is Cause.DEPENDENCY]:
        # An outage within its workload's limit has no finding, whatever else showed in the event.
        culprits = [
            (finding, own.event)
            for impact in dependent.impacts
            for finding in findings.values()
            if finding.workload in impact.waited_for and finding.cause is not Cause.DEPENDENCY
            if finding.workload not in excused
            for own in finding.impacts
            if own.event == impact.event and own.own_outage_s
            if own.full_outage_s > limits.outage_s(finding.workload, own.event)
        ]
        if {event for _, event in culprits} == {*dependent.events}:
            del findings[dependent.key]
            for culprit in dict(culprits):
                culprit.dependents.append(dependent.workload)
