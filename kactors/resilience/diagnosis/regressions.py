"""Tells what a change has made worse from what its baseline had, or merely could not show.

A fix often uncovers the next cause: a second replica shows that nothing keeps the two apart. The
workload is no worse off for that, so the new finding is no regression.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.causes import evicted_at_once, is_near_miss, replaced_at_once
from kactors.resilience.diagnosis.changes.change import Change
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.diagnosis.limits import Scope
from kactors.resilience.inputs.lifecycle import UPGRADE
from kactors.resilience.inputs.release import Workload
from kactors.resilience.runs.events import DRAINS, ROLLOUTS
from kactors.resilience.runs.impact import Impact
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import INSTALL, MISTAKE, Cause, Severity

#: The causes that show only in calls.
_OF_CALLS: Final = (Cause.NO_READINESS, Cause.STOPS_TOO_EARLY, Cause.LOST_NODE_CALLED)
#: The causes with which a workload is down whatever else is wrong with it.
_CONCEALING: Final = (Cause.TOO_FEW_REPLICAS, Cause.ONE_DISK, Cause.PINNED)
#: The causes that an outage may conceal, each with those of that outage.
_CONCEALED_BY: Final = {
    Cause.TOO_FEW_REPLICAS: (Cause.PINNED,),
    Cause.NOT_SPREAD: _CONCEALING,
    Cause.NO_BUDGET: _CONCEALING,
    Cause.STRATEGY: (*_CONCEALING, Cause.STRATEGY),  # it was a choice for a single replica
    **dict.fromkeys(_OF_CALLS, (*_CONCEALING, Cause.NOT_SPREAD, Cause.NO_BUDGET, Cause.STRATEGY)),
}
#: The advice that only repeats the caveat of the fix for ``multi-attach``.
_RECREATE_WITH_HELM_4: Final = (Cause.REFUSED, Severity.ADVICE, "strategy")
#: A known cause may lead to an outage of this length with one seed, and to none with another.
_MARGINAL_S: Final = 2


def is_known(finding: Finding, trial: Trial, baseline: Baseline, fail_on: str) -> bool:
    """Return whether a finding is no regression."""
    release = trial.installation.release
    workload = next((w for w in release.workloads if w.label == finding.workload), None)
    label = baseline.label_of(release, workload) if workload else finding.workload
    if finding.cause is Cause.OLD_RELEASE:
        return True
    if workload and _was_concealed(finding, workload, label, trial, baseline):
        return True
    key = label, finding.cause.value, finding.other_object
    if finding.is_mistake and fail_on == MISTAKE:
        breaks = finding.severity is Severity.BROKEN and UPGRADE in finding.events
        if not baseline.knows_mistake(key, breaks_upgrade=breaks):
            return False
    return baseline.knows(key, finding.severity, len(finding.also))


def _was_concealed(
    finding: Finding, workload: Workload, label: str, trial: Trial, baseline: Baseline
) -> bool:
    """Return whether the baseline could not have shown a finding, wherever that shows now."""
    if label in baseline.untested:
        breaks_helm = finding.diagnosis and finding.severity is Severity.BROKEN
        return not (breaks_helm or INSTALL in finding.events)
    if (finding.cause, finding.severity, *finding.parts) == _RECREATE_WITH_HELM_4:
        return baseline.knows((label, Cause.DISK_IN_ROLLOUT, ""), Severity.ADVICE)
    if finding.diagnosis or finding.severity is Severity.BROKEN:
        return False
    if is_near_miss(finding.cause, trial.installation.release, workload):
        return False
    earlier = _CONCEALED_BY.get(finding.cause, ())
    had_other_cause = any(baseline.knows((label, cause, ""), Severity.ADVICE) for cause in earlier)

    def was_as_bad(impact: Impact) -> bool:
        if finding.cause in _OF_CALLS and _has_first_calls(baseline, label, impact):
            return True
        if _is_price_of_ending(impact, workload, label, trial, baseline):
            return True
        cell = baseline.cell_like(label, impact.event)
        if cell is None or cell.compared_with(impact):
            return False
        return bool(cell.is_stuck and impact.stuck) or (cell.outage_s > 0 and had_other_cause)

    row = trial.row(workload.label)
    return all(was_as_bad(row[event]) for event in finding.events)


def _is_price_of_ending(
    impact: Impact, workload: Workload, label: str, trial: Trial, baseline: Baseline
) -> bool:
    """Return whether an event was stuck, and now does only the harm that its end must bring."""
    cell, installation = baseline.cell_like(label, impact.event), trial.installation
    # A version that never becomes ready may have been harmless only as no rollout went on.
    has_ended = impact.event == "bad-rollout" or not (impact.stuck or impact.unending)
    if not (cell and cell.is_stuck and has_ended) or _has_lost_probe(workload, trial):
        return False
    if not impact.outage_s:
        return True
    if workload.kind != "DaemonSet" and workload.replicas < baseline.replicas.get(label, 0):
        return False
    pods = len(impact.nodes)
    spare = pods - installation.assumptions.of(workload).needed(pods)
    if not spare:
        return True
    if impact.event in DRAINS:
        return evicted_at_once(installation.release, workload, pods) <= spare
    needs_gap = baseline.knows((label, Cause.DISK_IN_ROLLOUT, ""), Severity.ADVICE)
    return needs_gap or replaced_at_once(workload, pods) <= spare


def _has_lost_probe(workload: Workload, trial: Trial) -> bool:
    """Return whether a change removes the readiness probe, which the baseline cannot tell."""
    change = Change(trial.installation)
    if change.new.main_container(workload).get("readinessProbe"):
        return False
    former = change.predecessors.get(workload)
    return bool(former and change.old.main_container(former).get("readinessProbe"))


def _has_first_calls(baseline: Baseline, label: str, impact: Impact) -> bool:
    cell = baseline.cell_like(label, impact.event)
    return bool(cell and not cell.had_calls and impact.calls)


def worse_cells(
    trial: Trial, findings: Sequence[Finding], baseline: Baseline
) -> Iterator[tuple[Scope, str]]:
    """Yield each cell that is worse than in the baseline, and how."""
    release = trial.installation.release
    for workload in release.workloads:
        label = baseline.label_of(release, workload)
        own = [finding for finding in findings if finding.workload == workload.label]
        for event, impact in trial.row(workload.label).items():
            shown = [finding for finding in own if event in finding.events]
            causes = {finding.cause for finding in shown}
            is_marginal = 0 < impact.full_outage_s <= _MARGINAL_S and not impact.stuck
            # Without a Service, nothing tells that a ready pod does not listen.
            is_new_sight = event in ROLLOUTS and _has_first_calls(baseline, label, impact)
            is_excused = (
                causes == {Cause.OLD_RELEASE}
                or _is_price_of_ending(impact, workload, label, trial, baseline)
                or (is_marginal and shown and all(finding.is_known for finding in shown))
                or (is_new_sight and causes and causes <= {*_OF_CALLS})
            )
            if not is_excused and (text := baseline.regression(label, impact)):
                yield (workload.label, event), text
