"""Finds a patch for each finding, and verifies it by running the events again.

The patches of one workload are applied one after another, so that each has to remove its own
finding; those of different workloads are tried together. A patch often uncovers the next problem:
a second replica shows that calls are lost while a pod stops. The remedy for that becomes a part of
the same patch. At the end all events are run with all patches.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final

import attrs

from kactors.api.patch.strategic import apply_strategic_patch
from kactors.api.registry import REGISTRY
from kactors.resilience.findings import Finding, findings_of
from kactors.resilience.installation import Installation
from kactors.resilience.intake import validated
from kactors.resilience.limits import Limits
from kactors.resilience.patches import Change
from kactors.resilience.problems import INSTALL, Cause, Remedy
from kactors.resilience.release import Release, identity_of
from kactors.resilience.remedies import remedy_for
from kactors.resilience.trial import Trial
from kactors.scenario.errors import InvalidScenario

_ORDER: Final = list(Cause)

Key = tuple[str, str]


def changed(release: Release, changes: Iterable[Change], minor: int) -> Release:
    """Return a release with changes.

    Raises:
        InvalidScenario: an API server would refuse a changed object.
    """
    objects = {identity_of(obj): obj for obj in release.objects}
    for change in changes:
        identity, document = identity_of(change.document), change.document
        if change.action == "delete":
            objects.pop(identity, None)
            continue
        resource = REGISTRY.of_object(document)
        if change.action == "patch":
            document = apply_strategic_patch(objects[identity], document, resource.schema)
        objects[identity], _ = validated(document, resource, minor)
    return attrs.evolve(release, objects=tuple(objects.values()))


class Repair:
    """The search for patches.

    Args:
        findings: those of the user's release; hidden ones are added to this list.
        run: installs a release, and runs the events of some kinds.
        events: all kinds of events that are to be run.
        has_operator: see `broken_services`.

    Attributes:
        patches: each remedy with its finding, in the order in which they were applied.
        final: the trial of all events with all patches; None if it was not reached.
        remaining: the findings of that trial.
    """

    def __init__(
        self,
        findings: list[Finding],
        installation: Installation,
        limits: Limits,
        run: Callable[[Installation, Collection[str]], Trial],
        events: Collection[str],
        *,
        has_operator: bool,
    ) -> None:
        self.patches: list[tuple[Finding, Remedy]] = []
        self.final: Trial | None = None
        self.remaining: list[Finding] = []
        self._findings, self._installation, self._limits = findings, installation, limits
        self._run, self._events, self._has_operator = run, events, has_operator
        #: The troubles that wait for a remedy, each with the finding whose patch that will join.
        self._pending: dict[Key, tuple[Finding, Finding]] = {f.key: (f, f) for f in findings}
        #: Each cause gets one try in a workload, which is what makes the search end.
        self._seen: set[Key] = set(self._pending)

    def search(self) -> None:
        """Apply remedies until none is left, or until a trial is interrupted."""
        while (batch := self._apply_next_remedies()) or (self.patches and self.final is None):
            kinds: Collection[str] = {event for trouble in batch for event in trouble.events}
            if not self._pending or INSTALL in kinds:
                kinds = self._events
            trial = self._run(self._installation, kinds)
            if not trial.is_complete:
                self.final = None
                return
            troubles = findings_of(trial, self._limits, has_operator=self._has_operator)
            self._judge(batch, troubles, trial, kinds)
            self.final = trial if kinds is self._events else None
            self.remaining = list(troubles.values())
        for finding in self._findings:
            finding.verified &= all(finding.key != trouble.key for trouble in self.remaining)

    def _apply_next_remedies(self) -> list[Finding]:
        """Apply one remedy to each workload that has one left; return their troubles."""
        batch: dict[str, Finding] = {}
        for key in sorted(self._pending, key=lambda key: _ORDER.index(Cause(key[1]))):
            if key[0] in batch:
                continue
            trouble, finding = self._pending.pop(key)
            remedy = self._remedy_for(trouble)
            if remedy is not None and self._apply(remedy):
                batch[trouble.workload] = trouble
                finding.remedies.append(remedy)
                self.patches.append((finding, remedy))
        return list(batch.values())

    def _remedy_for(self, trouble: Finding) -> Remedy | None:
        release = self._installation.release
        if trouble.problem is not None:
            return trouble.problem.remedy
        return remedy_for(trouble.cause, self._installation, release.workload(trouble.workload))

    def _apply(self, remedy: Remedy) -> bool:
        """Change the release; return False if an API server would refuse that."""
        installation = self._installation
        try:
            release = changed(
                installation.release, remedy.changes, installation.cluster.topology.minor
            )
        except InvalidScenario:
            return False
        self._installation = installation.with_release(release)
        return True

    def _judge(
        self,
        batch: Sequence[Finding],
        troubles: Mapping[Key, Finding],
        trial: Trial,
        kinds: Collection[str],
    ) -> None:
        """Note which troubles are gone after a trial, and which have appeared."""
        latest = {finding.workload: finding for finding, _ in self.patches}

        def is_gone(trouble: Finding) -> bool:
            was_run = all(event == INSTALL or event in kinds for event in trouble.events)
            return was_run and trouble.key not in troubles and trouble.workload not in trial.down

        for trouble in batch:
            trouble.verified = is_gone(trouble)
        for key, (trouble, _) in list(self._pending.items()):
            if trouble.workload in latest and is_gone(trouble):
                del self._pending[key]
                trouble.fixed_by, trouble.verified = latest[trouble.workload], True
            elif key in troubles:
                trouble.problem = troubles[key].problem
        for key, trouble in troubles.items():
            if key in self._seen:
                continue
            self._seen.add(key)
            owner = latest.get(trouble.workload)
            if owner is None or INSTALL in owner.events:
                owner, trouble.was_hidden = trouble, True
                self._findings.append(trouble)
            self._pending[key] = (trouble, owner)
