"""Findings: one for each cause of trouble in a workload, with its evidence and its remedy."""

from collections.abc import Iterator
from typing import Any, Final

import attrs

from kactors.resilience.causes import Cause, cause_at_start, causes_of, title_of
from kactors.resilience.impact import Impact, worst_of
from kactors.resilience.limits import Limits
from kactors.resilience.patches import Change, merged
from kactors.resilience.remedies import Remedy
from kactors.resilience.services import broken_services
from kactors.resilience.trial import Trial

#: The name of the phase before all events, in impacts.
INSTALL: Final = "install"


@attrs.define(eq=False)
class Finding:
    """A cause of trouble in one workload.

    Attributes:
        workload: the label of the workload.
        impacts: the worst impact of each event in which it showed, the worst of them first.
        dependents: the labels of the workloads that it takes down, too.
        remedies: the remedy for its cause, followed by those for what showed only afterwards.
        verified: whether the trouble was gone when the events were run again with the patch.
        fixed_by: the earlier finding whose patch has removed this one, too.
        was_hidden: whether it showed only when other findings had been fixed.
        is_known: whether the baseline has it.
    """

    workload: str
    cause: Cause
    title: str
    impacts: list[Impact]
    dependents: list[str] = attrs.field(factory=list)
    remedies: list[Remedy] = attrs.field(factory=list)
    verified: bool = False
    fixed_by: "Finding | None" = None
    was_hidden: bool = False
    is_known: bool = False

    @property
    def key(self) -> tuple[str, str]:
        """The workload and the cause, which identify it in another result."""
        return self.workload, self.cause.value

    @property
    def events(self) -> list[str]:
        """The events in which it showed."""
        return [impact.event for impact in self.impacts]

    @property
    def changes(self) -> list[Change]:
        """The patch."""
        return merged(change for remedy in self.remedies for change in remedy.changes)

    @property
    def severity(self) -> tuple[Any, ...]:
        """Orders findings: what never works, then outages, then stuck events, then lost calls."""
        outages = [impact.full_outage_s for impact in self.impacts]
        if self.cause is Cause.STOPS_TOO_EARLY or self.cause is Cause.LOST_NODE_CALLED:
            return False, 0, 0, False, self.impacts[0].lost_share(in_outage=False)
        stuck = any(impact.stuck for impact in self.impacts)
        return INSTALL in self.events, max(outages), sum(map(bool, outages)), stuck, 1.0


def findings_of(
    trial: Trial, limits: Limits, *, has_operator: bool
) -> dict[tuple[str, str], Finding]:
    """Return the findings of a trial by their keys, without remedies.

    Args:
        has_operator: see `broken_services`.
    """
    findings = {finding.key: finding for finding in _before_events(trial, has_operator)}
    installation = trial.installation
    for workload in installation.release.workloads:
        by_cause: dict[Cause, dict[str, list[Impact]]] = {}
        for impact in trial.impacts(workload.label):
            for cause in causes_of(installation, workload, impact, limits):
                by_cause.setdefault(cause, {}).setdefault(impact.event, []).append(impact)
        for cause, by_event in by_cause.items():
            impacts = [worst_of(of_event) for of_event in by_event.values()]
            impacts.sort(key=lambda impact: _weight(cause, impact), reverse=True)
            title = title_of(cause, installation, workload, impacts[0])
            findings[workload.label, cause.value] = Finding(workload.label, cause, title, impacts)
    _join_dependents(findings)
    return findings


def _weight(cause: Cause, impact: Impact) -> tuple[Any, ...]:
    """Orders the impacts of a cause, so that the first shows it best."""
    if cause is Cause.STOPS_TOO_EARLY:
        return not impact.outage_s, impact.failures.get("stopping", 0)
    return impact.severity


def _before_events(trial: Trial, has_operator: bool) -> Iterator[Finding]:
    installation = trial.installation
    for broken in broken_services(installation.release, has_operator=has_operator):
        impact = Impact(event=INSTALL, description="the installation")
        yield Finding(broken.workload.label, broken.cause, broken.title, [impact])
    for label, reason in trial.down.items():
        workload = installation.release.workload(label)
        if cause := cause_at_start(installation, workload, reason):
            impact = Impact(event=INSTALL, description="the installation", stuck=reason)
            yield Finding(label, cause, title_of(cause, installation, workload, impact), [impact])


def _join_dependents(findings: dict[tuple[str, str], Finding]) -> None:
    """Make an outage for want of another workload a part of that workload's findings."""
    for key, dependent in list(findings.items()):
        if dependent.cause is not Cause.DEPENDENCY:
            continue
        culprits = [
            finding
            for finding in findings.values()
            for impact in dependent.impacts
            if finding.workload in impact.waited_for
            and finding.cause is not Cause.DEPENDENCY
            and any(own.event == impact.event and own.own_outage_s for own in finding.impacts)
        ]
        for culprit in dict.fromkeys(culprits):
            culprit.dependents.append(dependent.workload)
        if culprits:
            del findings[key]
