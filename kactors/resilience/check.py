"""The check of a release from its objects to its result."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import closing
from typing import Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.redaction import Redactor
from kactors.api.releases import DEFAULT_RELEASE, minor_of
from kactors.cluster.topology import FAST
from kactors.console.plain_text import listed
from kactors.evidence.acceptance import Acceptance, WarningText
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Progress
from kactors.resilience.accept_rules import for_release
from kactors.resilience.diagnosis.findings import Finding, findings_of
from kactors.resilience.diagnosis.limits import Baseline, Limits
from kactors.resilience.diagnosis.regressions import is_known, worse_cells
from kactors.resilience.diagnosis.services import untested_services
from kactors.resilience.fixes.search import FixSearch
from kactors.resilience.fixes.value_search import ValueSearch
from kactors.resilience.inputs.intake import Intake, InvalidObjects, take_in
from kactors.resilience.inputs.lifecycle import UPGRADE, Lifecycle
from kactors.resilience.inputs.reading import UNREAD
from kactors.resilience.inputs.release import Release, template_of
from kactors.resilience.inputs.resource_table import Table
from kactors.resilience.inputs.sync_rules import deployer_of
from kactors.resilience.report.masking import learn, mask_finding, mask_trial, masked_errors
from kactors.resilience.report.result import Result
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.boots import Boots
from kactors.resilience.runs.events import ALL_EVENTS
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import like_dump, sized_for
from kactors.resilience.runs.trial import Trial, cut_off, run_trial
from kactors.resilience.terms import Severity, event_name
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Origins
from kactors.scenario.script.helm import HelmFailed
from kactors.search.error_locations import users_line

#: Leaders renew their Leases half as often, which is most of the work of an idle cluster.
_KNOBS: Final = {"election.retry_period": 4.0}
_DEFAULT_NAME: Final = "The release has the name `release`. To change that: --release NAME"


class NoWorkloads(InvalidScenario):
    """A release was read completely, and has no pods that keep running."""


@attrs.frozen(kw_only=True)
class Check:
    """The settings of a check.

    Attributes:
        name: the name of the release in results, such as its path.
        namespace: the namespace of objects without one.
        dump: the user's cluster; by default one is sized to fit.
        events: the events to run.
        lifecycle: the old release, and what a chart renders for an upgrade.
        table: the effects of custom resources.
        images: the paths of images whose containers are real programs.
        assume, max_outage, max_lost, fail_on, fixes, strict: the values of these options.
        processes: the number of events that run at the same time.
        ignored: sentences about input that was not read.
        origins, old_origins: the file of each object, and of each one of the old release.
        chart: the search for values in the chart from which the objects are, if there is one.
        needs_workloads: whether a release without any is refused; otherwise its objects are
            compared with the old ones, and nothing is run.
    """

    name: str = "the release"
    namespace: str = "default"
    kubernetes: str = DEFAULT_RELEASE
    detail: str = FAST
    dump: Dump | None = None
    events: Collection[str] = tuple(ALL_EVENTS)
    lifecycle: Lifecycle = attrs.field(factory=Lifecycle)
    table: Table = attrs.field(factory=Table)
    images: tuple[str, ...] = ()
    assume: Sequence[str] = ()
    max_outage: Sequence[str] = ()
    max_lost: Sequence[str] = ()
    acceptance: Acceptance = attrs.field(factory=Acceptance)
    fail_on: str = Severity.ADVICE
    fixes: bool = True
    strict: bool = False
    baseline: Baseline | None = None
    seed: int = 0
    processes: int = 1
    ignored: Sequence[Notice] = ()
    origins: Origins = attrs.field(factory=dict)
    old_origins: Origins = attrs.field(factory=dict)
    chart: ValueSearch | None = None
    needs_workloads: bool = True

    def run(
        self,
        objects: Iterable[Object],
        progress: Progress = lambda _: False,
        on_table: Callable[[Result], None] = lambda _: None,
    ) -> Result:
        """Run all events against a release, and find and verify a fix for each finding.

        Args:
            on_table: receives the result before the search for fixes.

        Raises:
            InvalidScenario: an object or a setting is invalid, or there is no workload.
        """
        objects = list(objects)
        redactor = self._redactor(objects)
        with masked_errors(redactor), closing(Boots()) as boots:
            check, intake = self._with_deployer(objects)._prepared(objects)
            return check._run(intake, redactor, boots, progress, on_table)

    def release_of(self, objects: Sequence[Object]) -> Release:
        """Return the release that `run` would check; it raises the same errors about objects."""
        check = self._with_deployer(objects)
        with masked_errors(self._redactor(objects)):
            return check._prepared(objects)[1].release

    def _redactor(self, objects: Sequence[Object]) -> Redactor:
        # The namespace is in each patch, and is no secret even if no object names it.
        redactor = Redactor({"namespace": self.namespace})
        for version in (objects, self.lifecycle.previous or (), *self.lifecycle.upgrades.values()):
            learn(redactor, version)
        return redactor

    def _with_deployer(self, objects: Sequence[Object]) -> "Check":
        """Return the settings in which one tool deploys both the old and the new release."""
        lifecycle = self.lifecycle
        versions = (*objects, *(lifecycle.previous or ()))
        deployer = deployer_of(versions, lifecycle.deployer, is_chart=lifecycle.is_chart)
        return attrs.evolve(self, lifecycle=attrs.evolve(lifecycle, deployer=deployer))

    def _prepared(self, objects: Iterable[Object]) -> tuple["Check", Intake]:
        """Return the settings that apply to some objects, and their release."""
        try:
            intake = self._take_in(objects)
        except InvalidObjects as problem:
            if not self.lifecycle.is_chart:
                raise
            # Without these objects, events would only show the consequences of their absence.
            refused = tuple(refusal.subject for refusal in problem.refusals)
            warning = "the chart does not install, so no event was run, and nothing is accepted"
            intake = Intake(
                Release((), left_out=refused),
                warnings=(Notice("chart-not-installed", warning),),
                refusals=(*problem.refusals,),
            )
            lifecycle = Lifecycle(deployer=self.lifecycle.deployer)
            texts = tuple(rule for rule in self.acceptance.rules if isinstance(rule, WarningText))
            check = attrs.evolve(
                self,
                lifecycle=lifecycle,
                assume=(),
                max_outage=(),
                max_lost=(),
                acceptance=Acceptance(texts),
            )
            return check, intake
        if self.needs_workloads and not intake.release.has_pods:
            # Scripts let an application without pods pass, so these must not look like one.
            gaps = [one for one in self.ignored if one.code in {*UNREAD, "part-not-built"}]
            if intake.release.custom.workloads:
                gaps += intake.release.custom.warnings()
            if gaps := [gap for gap in gaps if not self.acceptance.accepts(gap, "warning")]:
                reasons = "; ".join(gap.with_id for gap in gaps)
                raise InvalidScenario(f"{self.name} cannot be checked: {reasons}")
            kinds = [
                obj["kind"] + " with 0 replicas" * (field(obj, "spec", "replicas") == 0)
                for obj in intake.given
            ]
            kinds.sort(key=lambda kind: not kind.endswith("replicas"))  # a long list is cut off
            raise NoWorkloads(
                f"{self.name} has no Deployment, StatefulSet, DaemonSet or pod that keeps running"
                + (f", only {listed(kinds)}" if kinds else ": it is empty")
                + "".join(f"; {sentence}" for sentence in dict.fromkeys(map(str, self.ignored)))
            )
        return self, intake

    def _take_in(self, objects: Iterable[Object]) -> Intake:
        return take_in(
            objects,
            namespace=self.namespace,
            minor=minor_of(self.kubernetes),
            has_programs=bool(self.images),
            is_chart=self.lifecycle.is_chart,
            deployer=self.lifecycle.deployer,
            table=self.table,
        )

    def _run(
        self,
        intake: Intake,
        redactor: Redactor,
        boots: Boots,
        progress: Progress,
        on_table: Callable[[Result], None],
    ) -> Result:
        installation = self._installation(intake)
        limits = Limits.parse(self.max_outage, self.max_lost, intake.release)
        acceptance = for_release(self.acceptance, intake.release, redactor.mask)
        phases = iter(["the events"])
        unfinished: list[Notice] = []

        def run(version: Installation, kinds: Collection[str]) -> Trial:
            phase = next(phases, "verifying fixes")
            if self.chart and self.chart.found:  # each rendering may have new random passwords
                learn(redactor, self.chart.source.objects)
            trial = run_trial(
                version,
                kinds,
                seed=self.seed,
                processes=self.processes,
                boots=boots,
                progress=lambda activity: progress(f"{phase}: {activity}"),
            )
            unfinished.extend(one.reworded(f"{phase}: {one}") for one in trial.cut_off)
            mask_trial(redactor, trial)
            return trial

        def diagnose(trial: Trial) -> list[Finding]:
            baseline = self.baseline
            by_key = findings_of(trial, limits, baseline)
            for finding in by_key.values():
                mask_finding(redactor, finding)
                if baseline:
                    finding.is_known = is_known(finding, trial, baseline, self.fail_on)
                finding.is_accepted = all(map(acceptance.accepts, finding.notices))
            return list(by_key.values())

        if intake.release.has_pods:
            trial = run(installation, self.events)
        else:
            trial = Trial(installation, () if self.needs_workloads else (UPGRADE,))
        try:
            findings = diagnose(trial)
        except KeyboardInterrupt:  # also the time limit; without this step, all runs are in vain
            findings = diagnose(trial)
        fix_search = FixSearch(
            findings,
            installation,
            run,
            diagnose,
            self.events,
            progress=progress,
            take_in=self._take_in,
            chart=self.chart,
        )
        result = self._result(intake, trial, findings, fix_search, acceptance, redactor=redactor)

        def so_far(*, interrupted: bool) -> Result:
            untested = (*result.untested, *unfinished)
            return attrs.evolve(
                result, findings=_worst_first(findings), untested=untested, interrupted=interrupted
            )

        try:
            on_table(so_far(interrupted=progress("the events: done")))
            if trial.is_complete and self.fixes:
                fix_search.search()
        except KeyboardInterrupt as interrupt:
            fix_search.final = None  # it may be of a release without the latest fixes
            unfinished.append(cut_off("the search for fixes", users_line(interrupt)))
            return so_far(interrupted=True)
        return so_far(interrupted=progress("done"))

    def _result(
        self,
        intake: Intake,
        trial: Trial,
        findings: list[Finding],
        fix_search: FixSearch,
        acceptance: Acceptance,
        *,
        redactor: Redactor,
    ) -> Result:
        installation = trial.installation
        simulated = filter(installation.is_simulated, intake.release.workloads)
        has_default_name = self.chart is not None and self.chart.options.release == "release"
        baseline, has_pods = self.baseline, intake.release.has_pods
        return Result(
            name=self.name,
            seed=self.seed,
            given=intake.given,
            trial=trial,
            findings=_worst_first(findings),
            fix_search=fix_search,
            regressions=dict(worse_cells(trial, findings, baseline)) if baseline else None,
            untested=(*self.ignored, *intake.warnings, *self._untested(trial, findings)),
            acceptance=acceptance,
            assumptions=(
                *(installation.assumptions.sentences(simulated) if has_pods else ()),
                *installation.sentences(),
                *intake.assumptions,
                *[_DEFAULT_NAME] * has_default_name,
            ),
            origins=self.origins,
            old_origins=self.old_origins,
            redactor=redactor,
            fail_on=self.fail_on,
            strict=self.strict,
        )

    def _installation(self, intake: Intake) -> Installation:
        release = intake.release
        cluster = sized_for(release) if self.dump is None else like_dump(self.dump, release)
        assumptions = Assumptions.parse(self.assume, release)
        knobs = _KNOBS | assumptions.knobs
        topology = attrs.evolve(
            cluster.topology, kubernetes=self.kubernetes, detail=self.detail, knobs=knobs
        )
        cluster = attrs.evolve(cluster, topology=topology)
        lifecycle = self.lifecycle.taken_in(intake, self._take_in)
        installation = Installation(release, cluster, assumptions, lifecycle=lifecycle)
        if not self.images:
            return installation
        from kactors.images import load_images

        images = load_images(self.images)

        def is_real(name: str) -> bool:
            image = images.find(name)
            return image is not None and not image.stand_in

        return attrs.evolve(installation, images=self.images, is_real=is_real)

    def _untested(self, trial: Trial, findings: Sequence[Finding]) -> Iterator[Notice]:
        """Yield a sentence for each part of the release that the events did not test."""
        installation = trial.installation
        release = installation.release
        yield from trial.warnings
        yield from trial.doubts
        for _, failure in trial.failures:
            if (failure.reason, failure.obj["kind"]) == ("not-ready", "Job"):
                text = f"the check went on although a Job did not succeed: {HelmFailed([failure])}"
                yield Notice("job-not-finished", text, name=name_of(failure.obj))
        yield from untested_services(release)
        yield from installation.warnings()
        yield from _untested_workloads(trial, findings, self.events)
        if left_out := [event_name(event) for event in trial.columns if event not in self.events]:
            yield Notice(
                "events-not-selected", f"these events were not selected: {', '.join(left_out)}"
            )
        if "zone-loss" in self.events and len({n.zone for n in installation.cluster.nodes}) == 1:
            yield Notice(
                "single-zone", "the loss of a zone was not tested, because the cluster has only one"
            )
        if self.images:
            yield from _unused_images(installation)


def _worst_first(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    def urgency(finding: Finding) -> tuple[object, ...]:
        standing = not finding.was_hidden, not finding.is_accepted, finding.is_mistake
        return *standing, -finding.severity.rank, finding.weight

    return tuple(sorted(findings, key=urgency, reverse=True))


def _untested_workloads(
    trial: Trial, findings: Sequence[Finding], events: Collection[str]
) -> Iterator[Notice]:
    release = trial.installation.release
    for workload in release.workloads:
        label, row = workload.label, trial.row(workload.label)
        if label in trial.down:
            is_finding = any((f.workload, f.severity) == (label, Severity.BROKEN) for f in findings)
            why = "" if is_finding else f": {trial.down[label]}"
            text = f"{label} was not tested, because it did not come up{why}"
            yield Notice("workload-not-tested", text, workload=label, reason="down")
        elif not trial.is_complete:
            continue
        elif not trial.installation.cluster.fewest_pods(workload):
            text = f"{label} was not tested, because it has no pods"
            yield Notice("workload-not-tested", text, workload=label, reason="no-pods")
        elif not workload.rolls_out and workload.kind != "Pod":
            why = workload.rollout_obstacle
            text = f"{label} had no rollout, because a change does not replace all its pods: {why}"
            yield Notice("workload-not-tested", text, workload=label, reason="rollout")
        elif "bad-rollout" in events and "bad-rollout" not in row and workload.rolls_out:
            text = f"{label} had no bad rollout: without a probe or a Service, nothing notices one"
            yield Notice("workload-not-tested", text, workload=label, reason="bad-rollout")


def _unused_images(installation: Installation) -> Iterator[Notice]:
    templates = filter(None, map(template_of, installation.release.objects))
    specs = [template["spec"] for template in templates]
    names = [c["image"] for s in specs for c in (*s["containers"], *s.get("initContainers", ()))]
    if simulated := [name for name in names if not installation.is_real(name)]:
        text = f"--images lacks {listed(simulated)}, so these containers were simulated"
        yield Notice("containers-simulated", text)
