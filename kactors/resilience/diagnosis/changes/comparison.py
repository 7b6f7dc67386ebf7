"""All new assumptions of a change, and the diagnoses that the old release makes certain."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import Final

import attrs

from kactors.api.objects import field
from kactors.resilience.diagnosis.changes.change import Change, NewAssumption
from kactors.resilience.diagnosis.changes.nodes import assumed_nodes
from kactors.resilience.diagnosis.changes.objects import assumed_objects
from kactors.resilience.diagnosis.changes.programs import assumed_programs
from kactors.resilience.diagnosis.changes.selections import (
    lost_addresses,
    lost_backends,
    lost_selections,
)
from kactors.resilience.diagnosis.services import broken_services
from kactors.resilience.diagnosis.workloads import diagnose_workloads
from kactors.resilience.inputs.release import REQUIRED, identity_of
from kactors.resilience.runs.impact import WaitReason
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause, Diagnosis, Severity

#: Advice with these causes is a contradiction within a release. An author may have made up for one
#: that has always been there, but the old release shows that nothing makes up for a new one.
_CONTRADICTIONS: Final = (
    Cause.AUTOSCALER_IDLE,
    Cause.LOOPBACK,
    Cause.PERMISSIONS,
    Cause.POLICY_BLOCKS,
    Cause.PORT_CONFLICT,
)


def new_assumptions(installation: Installation) -> list[NewAssumption]:
    """Return what a release assumes beyond the old one, the mistakes first."""
    if installation.lifecycle.previous is None:
        return []
    change = Change(installation)
    finders: list[Callable[[Change], Iterable[NewAssumption]]] = [
        assumed_objects,
        lost_selections,
        lost_backends,
        lost_addresses,
        assumed_programs,
    ]
    if not installation.cluster.is_given:  # otherwise the run shows whether the nodes suit it
        finders.append(assumed_nodes)
    by_text = {found.text: found for finder in finders for found in finder(change)}
    return sorted(by_text.values(), key=lambda found: (found.mistake is None, found.text))


def with_old_release(trial: Trial, diagnoses: list[Diagnosis]) -> list[Diagnosis]:
    """Return the diagnoses of a release together with those of its change."""
    installation = trial.installation
    if installation.lifecycle.previous is None:
        return diagnoses
    mistakes = [found.mistake for found in new_assumptions(installation) if found.mistake]
    change = Change(installation)
    old = Trial(attrs.evolve(installation, release=change.old))
    before = [*broken_services(change.old), *diagnose_workloads(old)]
    result = list(_with_new_contradictions(change, before, diagnoses))
    explained = {one.workload for one in (*mistakes, *result) if one.severity is Severity.BROKEN}
    mistakes += [one for one in _unplaced(trial) if one.workload not in explained]
    # What the old release had, too, is another problem, and a baseline would excuse it.
    known = {(_place_of(one), one.detail, one.severity) for one in before}
    added = [one for one in result if (_place_of(one), one.detail, one.severity) not in known]
    for mistake in mistakes:
        twins = [other for other in added if _place_of(other) == _place_of(mistake)]
        if any(twin.severity is not Severity.ADVICE for twin in twins):
            continue
        result = [other for other in result if other not in twins]
        result.append(attrs.evolve(mistake, fix=next((twin.fix for twin in twins), None)))
    return result


def _unplaced(trial: Trial) -> Iterator[Diagnosis]:
    """Yield the workloads that find no node in a cluster in which their old version did."""
    for workload in trial.installation.release.workloads:
        label = workload.label
        lacks_node = label in trial.were_up and trial.wait_reasons.get(label) is WaitReason.NO_NODE
        # The pods that an affinity asks for may run outside of the release.
        if lacks_node and not field(workload.spec, "affinity", "podAffinity", REQUIRED):
            yield Diagnosis(
                Severity.BROKEN,
                Cause.DOES_NOT_START,
                f"no node suits {label} any more",
                workload.manifest,
                workload=label,
                remedy="relax the selectors, affinities or spread constraints that have changed",
            )


def _place_of(diagnosis: Diagnosis) -> tuple[object, ...]:
    return diagnosis.cause, identity_of(diagnosis.subject)


def _with_new_contradictions(
    change: Change, before: list[Diagnosis], diagnoses: list[Diagnosis]
) -> Iterator[Diagnosis]:
    places = set(map(_place_of, before))
    # An object that was only renamed has not added to the number.
    added = Counter(one.cause for one in diagnoses) - Counter(one.cause for one in before)
    labels = {"", *(workload.label for workload in change.predecessors)}
    for diagnosis in diagnoses:
        is_new = diagnosis.cause in added and _place_of(diagnosis) not in places
        is_advice = diagnosis.severity is Severity.ADVICE and diagnosis.cause in _CONTRADICTIONS
        if is_new and is_advice and diagnosis.workload in labels:
            yield attrs.evolve(diagnosis, severity=Severity.BROKEN)
        else:
            yield diagnosis
