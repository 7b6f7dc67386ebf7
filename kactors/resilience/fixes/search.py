"""Finds a fix for each finding, and verifies it by running the events again.

The fixes of one workload are applied one after another, so that each has to remove its own
finding; those of different workloads are tried together. A fix often uncovers the next diagnosis: a
second replica shows that nothing keeps the two apart. That is a hidden finding with a fix of its
own, and those of a workload are tried together. A fix that breaks the installation or the upgrade
is taken back, and so is one that trades mere advice for an outage in each rollout. At the end all
events are run with all fixes.

A new budget can help only in drains, and a spread rule only in drains and losses. So these fixes
share a trial with one that other events verify, and count as applied after it. If the trial shows
harm, or their values change more, the fixes are tried one by one after all.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import combinations
from typing import Final

import attrs

from kactors.api.objects import Object, deep_copy
from kactors.api.patch.merge_patch import apply_merge_patch
from kactors.api.patch.strategic import apply_strategic_patch
from kactors.api.registry import REGISTRY
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Progress
from kactors.resilience.diagnosis.findings import Finding, Key
from kactors.resilience.fixes.proposals import fix_for, why_standalone
from kactors.resilience.fixes.value_search import Goal, ValueSearch, budget_goal, patch_goals
from kactors.resilience.inputs.custom_resources import CustomResources, is_custom
from kactors.resilience.inputs.intake import Intake, InvalidObjects, validated
from kactors.resilience.inputs.lifecycle import UPGRADE
from kactors.resilience.inputs.release import Release, identity_of, template_of
from kactors.resilience.inputs.stand_ins import autoscalers_for
from kactors.resilience.patches import Change, simulated
from kactors.resilience.runs.events import DRAINS, LOSSES
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import INSTALL, Cause, Fix, Severity
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Source
from kactors.scenario.manifest_rendering import RenderingLost

_ORDER: Final = list(Cause)
#: Their fixes stop an old pod first, which the fix of the resulting outage would undo.
_NEED_A_GAP: Final = (Cause.DISK_IN_ROLLOUT, Cause.NO_ROOM_FOR_SURGE)
_OF_BUDGETS: Final = (Cause.NO_BUDGET, Cause.BUDGET_BLOCKS)
#: The fixes that can help only in some events, in the order in which they count as applied. That of
#: a budget that blocks is not among them, since a further replica may do its work.
_HELPS_IN: Final = {Cause.NOT_SPREAD: (*DRAINS, *LOSSES), Cause.NO_BUDGET: DRAINS}
_REMAINED: Final = "the finding remained"


def changed(release: Release, changes: Iterable[Change], minor: int) -> Release:
    """Return a release with changes.

    Raises:
        InvalidScenario: an API server would refuse a changed object.
    """
    objects = {identity_of(obj): obj for obj in release.objects}
    left_out = {(obj["apiVersion"], identity_of(obj)): obj for obj in release.left_out}
    for change in simulated(changes):
        identity, document = identity_of(change.document), change.document
        if change.action == "delete":
            objects.pop(identity, None)
            continue
        if is_custom(document):
            if (key := (document["apiVersion"], identity)) not in left_out:
                raise InvalidScenario(f"there is no {' '.join(identity)} to patch")
            left_out[key] = apply_merge_patch(left_out[key], document)
            custom = CustomResources([left_out[key]], release.table)
            objects |= {identity_of(obj): obj for obj in autoscalers_for(custom)}
            continue
        resource = REGISTRY.of_object(document)
        if change.action == "patch":
            if identity not in objects:
                raise InvalidScenario(f"there is no {' '.join(identity)} to patch")
            document = apply_strategic_patch(objects[identity], document, resource.schema)
        objects[identity], _ = validated(document, resource, minor)
    return attrs.evolve(release, objects=tuple(objects.values()), left_out=tuple(left_out.values()))


def _rank(finding: Finding) -> tuple[bool, bool, int]:
    """Return the place of a fix; giving up the surge may be harmless once replicas were added."""
    can_wait = finding.cause is Cause.NO_ROOM_FOR_SURGE and finding.severity is Severity.ADVICE
    return finding.was_hidden, can_wait, _ORDER.index(finding.cause)


def _in_shared_order(findings: Iterable[Finding]) -> list[Finding]:
    """Return findings such that no fix can help in an earlier one's events; none if impossible."""
    late = list(_HELPS_IN)
    order = sorted(findings, key=lambda f: late.index(f.cause) if f.cause in late else -1)
    is_plain = not any(f.was_hidden or {INSTALL, UPGRADE} & {*f.events} for f in order)
    are_apart = all(
        later.cause in late and {*earlier.events}.isdisjoint(_HELPS_IN[later.cause])
        for earlier, later in combinations(order, 2)
    )
    return order if is_plain and are_apart else []


def _beyond_fix(release: Release, cause: Cause) -> list[Object]:
    """Return what a budget or a spread rule leaves as it is; passwords change in each rendering."""
    ignored = {"PodDisruptionBudget", "Secret"} if cause in _OF_BUDGETS else {"Secret"}
    objects = [deep_copy(obj) for obj in release.objects if obj["kind"] not in ignored]
    for template in () if cause in _OF_BUDGETS else filter(None, map(template_of, objects)):
        template["spec"] |= {"affinity": None, "topologySpreadConstraints": None}
    return objects


class FixSearch:
    """The search for fixes.

    Args:
        findings: those of the user's release; hidden ones are added to this list.
        run: installs a release, and runs the events of some kinds.
        diagnose: returns the findings of a trial.
        events: all kinds of events that are to be run.
        progress: see `Progress`.
        take_in: makes a release of a chart's objects.
        chart: the search for values; None if the release is no chart.

    Attributes:
        fixed: the findings with a fix, in the order in which these were applied.
        failures: why the events have not verified the fix of a finding.
        lost: a sentence for each run or rendering whose loss has ended the search.
        is_done: whether the search has run to its end.
        final: the trial of all events with all fixes; None if it was not reached.
        remaining: the findings of that trial, other than accepted ones.
    """

    def __init__(
        self,
        findings: list[Finding],
        installation: Installation,
        run: Callable[[Installation, Collection[str]], Trial],
        diagnose: Callable[[Trial], list[Finding]],
        events: Collection[str],
        *,
        progress: Progress,
        take_in: Callable[[Iterable[Object]], Intake],
        chart: ValueSearch | None,
    ) -> None:
        self.chart, self.take_in, self._progress = chart, take_in, progress
        self.fixed: list[Finding] = []
        self.failures: dict[Finding, str] = {}
        self.lost: list[Notice] = []
        self.is_done = False
        self.final: Trial | None = None
        self.remaining: list[Finding] = []
        self._findings, self._installation = findings, installation
        self._run, self._diagnose, self._events = run, diagnose, events
        #: Whether fixes of one workload may share a trial, and whether those of the batch do.
        self._may_share, self._shares = True, False
        self._pending = {finding.key: finding for finding in findings if not finding.is_accepted}

    def search(self) -> None:
        """Apply fixes until none is left, or until a trial is incomplete."""
        try:
            self._search()
        except RenderingLost as problem:
            self.final, self.lost = None, [Notice("runs-lost", str(problem))]

    def _search(self) -> None:
        while True:
            installation, chart = self._installation, self.chart
            values = (chart.source, chart.found) if chart else None
            if not (batch := self._apply_next_fixes()) and (self.final or not self.fixed):
                break
            if self._shares and not self._may_share:
                self._take_back(batch, installation, values)
                continue
            kinds: Collection[str] = {event for finding in batch for event in finding.events}
            # Any fix may break the upgrade from the old release.
            kinds = {*kinds, *({UPGRADE} & {*self._events})}
            if not self._pending or INSTALL in kinds:
                kinds = self._events
            trial = self._run(self._installation, kinds)
            if not trial.is_complete:
                self.final, self.lost = None, trial.lost
                return
            troubles = {f.key: f for f in self._diagnose(trial) if not f.is_accepted}
            given = {finding.key for finding in self._findings if not finding.was_hidden}
            new = (trouble for key, trouble in troubles.items() if key not in given)
            if self._shares and any(self._culprits(trouble, batch) for trouble in new):
                self._may_share = False  # nobody could tell which fix is to blame
                self._take_back(batch, installation, values)
                continue
            if self._has_harmed(batch, troubles.values()):
                self._take_back(batch, installation, values)
                continue
            self.remaining = list(troubles.values())
            self._judge(batch, troubles, trial, kinds)
            self.final = trial if kinds is self._events else None
        for finding in self._findings:
            if any(finding.key == trouble.key for trouble in self.remaining):
                finding.verified, self.failures[finding] = False, _REMAINED
        self.is_done = not self._pending

    def _apply_next_fixes(self) -> list[Finding]:
        """Apply the next fix to each workload that has one left; return their findings."""
        batch: list[Finding] = []
        waiting, self._shares = self._pending.values(), False
        for finding in sorted(waiting, key=_rank):
            is_taken = any(f.workload == finding.workload and not f.was_hidden for f in batch)
            if is_taken or finding.key not in self._pending:
                continue
            if self.chart and self._progress(f"searching values: {finding.workload}"):
                break
            del self._pending[finding.key]
            batch += self._apply(finding)
            if self._may_share and finding in batch:
                batch += self._apply_along_with(finding)
        return batch

    def _apply_along_with(self, first: Finding) -> list[Finding]:
        """Apply all other fixes of a workload if one trial can verify them; return their findings.

        It is all or none: if a finding were left and went away, any fix might have removed it.
        """
        others = [f for f in self._pending.values() if f.workload == first.workload]
        if not (others and (order := _in_shared_order([first, *others]))):
            return []
        applied = []
        for finding in sorted(others, key=_rank):
            applied += self._apply(self._pending.pop(finding.key))
        self.fixed.sort(key=lambda fixed: order.index(fixed) if fixed in order else -1)
        self._shares |= bool(applied)
        return applied

    def _fix_for(self, finding: Finding) -> Fix | None:
        # A rollout that may get stuck in another cluster needs the same fix as one that did here.
        if finding.diagnosis is not None and finding.cause not in _NEED_A_GAP:
            return finding.diagnosis.fix
        earlier = [other.cause for other in self.fixed if other.workload == finding.workload]
        if finding.cause is Cause.STRATEGY and any(cause in _NEED_A_GAP for cause in earlier):
            return None
        workload = self._installation.release.workload(finding.workload)
        return fix_for(finding.cause, self._installation, workload)

    def _apply(self, finding: Finding) -> list[Finding]:
        """Change the release; return the findings that have got their fix by that."""
        if (plan := self._plan(finding)) is None:
            return []
        finding.fix, release, goals = plan
        fixed = [finding]
        if self.chart and (found := self.chart.find(goals, self._rendered)):
            finding.values, release = found
            if finding.cause in _HELPS_IN:
                before = _beyond_fix(self._installation.release, finding.cause)
                self._may_share &= before == _beyond_fix(release, finding.cause)
            # Charts often have one value for several workloads.
            for other in [f for f in self._pending.values() if f.cause is finding.cause]:
                if (plan := self._plan(other)) is None:
                    continue
                fix, _, its_goals = plan
                if its_goals and all(goal.is_met(release) for goal in its_goals):
                    other.fix, other.values = fix, finding.values
                    fixed.append(self._pending.pop(other.key))
        self._installation = self._installation.with_release(release)
        self.fixed += fixed
        return fixed

    def _plan(self, finding: Finding) -> tuple[Fix, Release, list[Goal]] | None:
        """Return a fix, the patched release, and the goals for values; None if there is none."""
        installation, fix = self._installation, self._fix_for(finding)
        if fix is None:
            return None
        minor = installation.cluster.topology.minor
        custom = installation.release.custom
        try:
            changes = tuple(map(custom.redirected, fix.changes))
            release = changed(installation.release, changes, minor)
        except InvalidScenario:  # an API server would refuse it
            return None
        goals = [
            attrs.evolve(goal, subjects=list(map(custom.source_of, goal.subjects)))
            for goal in (self._goals(finding, fix, release) if self.chart else ())
        ]
        return attrs.evolve(fix, changes=changes), release, goals

    def _goals(self, finding: Finding, fix: Fix, patched: Release) -> list[Goal]:
        """Return what values must achieve in place of a fix; nothing if none can."""
        release, changes = self._installation.release, fix.changes
        is_slip = any(
            c.action == "patch" and "selector" in c.document.get("spec", ()) for c in changes
        )
        if finding.cause in _OF_BUDGETS and finding.diagnosis is None and not is_slip:
            workload = release.workload(finding.workload)
            needed = self._installation.assumptions.of(workload).needed(workload.replicas)
            return [budget_goal(release, workload, workload.replicas - needed)]
        if any(change.action != "patch" for change in changes):
            return []
        return [goal for change in changes for goal in patch_goals(change, release, patched)]

    def _rendered(self, source: Source) -> Release:
        """Return the release of a chart with other values, and with the patches so far."""
        present, intake = self._installation.release, self.take_in(source.objects)
        known = [refusal.text for refusal in self._installation.lifecycle.refusals]
        if refusals := [refusal for refusal in intake.refusals if refusal.text not in known]:
            raise InvalidObjects(refusals)
        patches = [change for done in self.fixed if not done.values for change in done.changes]
        release = changed(intake.release, patches, self._installation.cluster.topology.minor)
        for workload in present.workloads:
            replicas = release.workload(workload.label).replicas  # removing a workload is no fix
            is_standalone = why_standalone(Cause.TOO_FEW_REPLICAS, self._installation, workload)
            if is_standalone and replicas > 1:
                raise InvalidScenario(f"the values also scale the database {workload.label}")
        return release

    def _judge(
        self,
        batch: Sequence[Finding],
        troubles: Mapping[Key, Finding],
        trial: Trial,
        kinds: Collection[str],
    ) -> None:
        """Note which troubles are gone after a trial, and which have appeared."""
        latest = {finding.workload: finding for finding in self.fixed}

        def is_gone(trouble: Finding) -> bool:
            was_run = all(event == INSTALL or event in kinds for event in trouble.events)
            return was_run and trouble.key not in troubles and trouble.workload not in trial.down

        for trouble in batch:
            trouble.verified = is_gone(trouble)
            if trouble.key in troubles:
                self.failures[trouble] = _REMAINED
            elif trouble.workload in trial.down:
                self.failures[trouble] = "the workload did not come up"
        for key, trouble in list(self._pending.items()):
            if trouble.workload in latest and is_gone(trouble):
                del self._pending[key]
                trouble.fixed_by, trouble.verified = latest[trouble.workload], True
            elif key in troubles:
                trouble.diagnosis = troubles[key].diagnosis
        # Each cause gets one try in a workload, which is what makes the search end.
        seen = {finding.key for finding in self._findings}
        for key, trouble in troubles.items():
            if key not in seen:
                trouble.was_hidden = True
                self._findings.append(trouble)
                self._pending[key] = trouble

    def _has_harmed(self, batch: Sequence[Finding], troubles: Iterable[Finding]) -> bool:
        """Return whether fixes have caused new findings, which are noted in ``brings``."""
        brought = {
            finding.brings.key: finding.brings for finding in self._findings if finding.brings
        }
        seen = {finding.key for finding in self._findings} - brought.keys()
        for trouble in (brought.get(t.key, t) for t in troubles if t.key not in seen):
            culprits = [f for f in self._culprits(trouble, batch) if f.brings is None]
            for finding in batch:
                if any(finding is f or (f.values and f.values == finding.values) for f in culprits):
                    finding.brings = trouble
            if culprits and trouble not in self._findings:
                trouble.was_hidden = True
                self._findings.append(trouble)
        return any(finding.brings for finding in batch)

    def _take_back(
        self,
        batch: Sequence[Finding],
        installation: Installation,
        values: tuple[Source, Object] | None,
    ) -> None:
        """Return to the release before some fixes, and let the harmless ones be tried again."""
        self._installation = installation
        if self.chart and values:
            self.chart.source, self.chart.found = values
        for finding in batch:
            self.fixed.remove(finding)
            if finding.brings is None:
                finding.fix, finding.values = None, {}
                self._pending[finding.key] = finding

    def _culprits(self, trouble: Finding, batch: Sequence[Finding]) -> list[Finding]:
        """Return the findings whose fixes have caused a new one, and not merely uncovered it."""
        gaps = [f for f in batch if f.cause in _NEED_A_GAP and f.workload == trouble.workload]
        advised = [finding for finding in gaps if finding.severity is Severity.ADVICE]
        if advised and trouble.severity is Severity.OUTAGE and "rollout" in trouble.events:
            return advised
        # The causes that any rollout has, such as a lack of replicas, come without a diagnosis.
        is_unusual = trouble.diagnosis or trouble.severity is Severity.BROKEN
        is_of_helm = INSTALL in trouble.events or (UPGRADE in trouble.events and is_unusual)
        was_masked = trouble.cause not in {Cause.DELETED, Cause.IMMUTABLE} and any(
            fixed.workload == trouble.workload and INSTALL in fixed.events for fixed in batch
        )
        if trouble.severity is Severity.ADVICE or was_masked or not is_of_helm:
            return []
        subject = identity_of(trouble.subject)
        direct = [f for f in batch if any(identity_of(c.document) == subject for c in f.changes)]
        return direct or [fixed for fixed in batch if fixed.workload == trouble.workload]
