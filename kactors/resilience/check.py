"""Checks whether a release survives rollouts, drains and failures; this is ``kactors run CHART``.

A *release* is the set of objects that a chart, a kustomization or a folder of manifests installs.
`Check` holds the options of the command, and `Check.run` takes these steps:

1. It validates the objects as an API server would. The result is an `Intake`: the release, with
   warnings about the objects that were left out.
2. It chooses a simulated cluster for the release. Both together are an `Installation`.
3. It installs the release, and runs each *event* (a rollout, a drain, the loss of a node, and so
   on) in a copy of that cluster. The measurements are a `Trial`. Users see them as *the table*,
   which has a row for each workload and a column for each event.
4. It names the cause of each outage. One cause in one workload is a `Finding`.
5. It proposes a patch for each finding, and verifies it with a further trial (`FixSearch`).

A `Notice` is a finding, a gap or a warning with a stable id, which users can pass to ``--accept``.
All results and errors pass through a `Redactor`, which masks the values of the release's Secrets.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import closing
from typing import Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.objects import Object, field
from kactors.api.redaction import Redactor
from kactors.api.releases import DEFAULT_RELEASE, minor_of
from kactors.cluster.topology import FAST
from kactors.console.plain_text import listed
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Progress
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.findings import Finding, findings_of
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.diagnosis.regressions import is_known, worse_cells
from kactors.resilience.diagnosis.remarks import beside_findings
from kactors.resilience.diagnosis.untested import simulated_images, untested_parts
from kactors.resilience.fixes.search import FixSearch
from kactors.resilience.fixes.value_search import ValueSearch
from kactors.resilience.inputs.intake import Intake, InvalidObjects, take_in
from kactors.resilience.inputs.lifecycle import UPGRADE, Lifecycle
from kactors.resilience.inputs.reading import UNREAD
from kactors.resilience.inputs.release import Release
from kactors.resilience.inputs.resource_table import Table
from kactors.resilience.inputs.sync_rules import deployer_of
from kactors.resilience.report.masking import mask_finding, mask_trial, masked_errors
from kactors.resilience.report.result import Result
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.boots import Boots
from kactors.resilience.runs.events import ALL_EVENTS
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import like_dump, sized_for
from kactors.resilience.runs.trial import Trial, cut_off, run_trial
from kactors.resilience.terms import Severity
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Origins
from kactors.search.error_locations import users_line
lazy from kactors.images import load_images

#: Settings of the simulated control plane. Renewing Leases is most of the work of an idle cluster,
#: so leaders do it half as often as by default.
_KNOBS: Final = {"election.retry_period": 4.0}
_DEFAULT_NAME_NOTE: Final = "The release has the name `release`. To change that: --release NAME"


class NoWorkloads(InvalidScenario):
    """A release was read completely, and has no pods that keep running.

    Attributes:
        remarks: the notices about its input, which no result reports.
    """

    def __init__(self, text: str, remarks: Sequence[Notice] = ()) -> None:
        super().__init__(text)
        self.remarks = remarks


@attrs.frozen(kw_only=True)
class Check:
    """The settings of a check.

    Attributes:
        name: the name of the release in results, such as its path.
        namespace: the namespace of objects without one.
        kubernetes: the version of Kubernetes that is simulated.
        detail: the simulation's level of detail, ``fast`` or ``exact``.
        dump: the objects of the user's real cluster, whose nodes are then simulated. By default
            the cluster is just large enough for the release.
        events: the names of the events to run.
        lifecycle: the other versions of the release (the old one that it replaces, and its chart's
            output for an upgrade), and the tool that deploys it.
        table: describes the objects that operators create for known custom resources. It is not
            the table of results.
        images: the paths of container images whose programs really run. The containers of all
            other images are simulated.
        shares_images: whether other releases get the same images, and may use the rest.
        assume: the values of ``--assume``, such as the time that a program needs to start.
        max_outage, max_lost: the tolerated seconds of outage and share of lost calls, as typed.
        acceptance: the notices that the user has accepted.
        fail_on: the lowest severity that fails the check, or ``mistake``.
        fixes: whether to search for fixes.
        strict: whether warnings make the result inconclusive.
        baseline: the result of an earlier check, with which this one is compared.
        seed: the seed of all random choices.
        processes: the number of events that run at the same time.
        ignored: the notices from reading the input.
        origins, old_origins: the file of each object, and of each object of the old release.
        chart: finds the Helm values that have the effect of a patch; None if there is no chart.
        needs_workloads: whether a release without workloads is an error. Otherwise its objects
            are only compared with those of the old release, and no event is run.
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
    shares_images: bool = False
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
            objects: the manifests of the release.
            progress: called with a description of the current activity. It returns True if the
                user has asked to stop.
            on_table: receives a preliminary result before the search for fixes, which takes long.

        Raises:
            InvalidScenario: an object or a setting is invalid, or there is no workload.
        """
        objects = list(objects)
        redactor = self._redactor(objects)
        # `Boots` keeps a started, empty cluster, so that not every trial has to start one.
        with masked_errors(redactor), closing(Boots()) as boots:
            check, intake = self._with_deployer(objects)._prepared(objects)
            return check._run(intake, redactor, boots, progress, on_table)

    def release_of(self, objects: Sequence[Object]) -> Release:
        """Return the release that `run` would check; it raises the same errors about objects."""
        check = self._with_deployer(objects)
        with masked_errors(self._redactor(objects)):
            return check._prepared(objects)[1].release

    def _redactor(self, objects: Sequence[Object]) -> Redactor:
        """Return a redactor that knows the Secrets of all versions of the release."""
        # The namespace is in each patch, and is no secret even if no object names it.
        redactor = Redactor({"namespace": self.namespace})
        for version in (objects, self.lifecycle.previous or (), *self.lifecycle.upgrades.values()):
            redactor.add(list(version))
        return redactor

    def _with_deployer(self, objects: Sequence[Object]) -> "Check":
        """Return the settings in which one tool deploys both the old and the new release."""
        lifecycle = self.lifecycle
        versions = (*objects, *(lifecycle.previous or ()))
        deployer = deployer_of(versions, lifecycle.deployer, is_chart=lifecycle.is_chart)
        return attrs.evolve(self, lifecycle=attrs.evolve(lifecycle, deployer=deployer))

    def _prepared(self, objects: Iterable[Object]) -> tuple["Check", Intake]:
        """Validate the objects; return the settings with which to go on, and the release."""
        try:
            intake = self._take_in(objects)
        except InvalidObjects as problem:
            if not self.lifecycle.is_chart:
                raise
            # Invalid manifests are an error in the input, but a chart that renders them has a bug,
            # which is reported as a finding.
            return self._for_invalid_chart(problem)
        if self.needs_workloads and not intake.release.has_pods:
            raise self._no_pods_error(intake)
        return self, intake

    def _for_invalid_chart(self, problem: InvalidObjects) -> tuple["Check", Intake]:
        """Return settings and an empty release, which only report the objects that were refused.

        Events without these objects would only show the consequences of their absence.
        """
        refused = tuple(refusal.subject for refusal in problem.refusals)
        intake = Intake(Release((), left_out=refused), refusals=tuple(problem.refusals))
        # The options that may name workloads are dropped, because the empty release has none.
        check = attrs.evolve(
            self,
            lifecycle=Lifecycle(deployer=self.lifecycle.deployer),
            assume=(),
            max_outage=(),
            max_lost=(),
            acceptance=Acceptance(),
        )
        return check, intake

    def _no_pods_error(self, intake: Intake) -> InvalidScenario:
        """Return the error for a release without pods.

        Callers may let `NoWorkloads` pass as harmless. So it is not used if the pods may be in a
        part of the input that could not be read.
        """
        unread_codes = {*UNREAD, "part-not-built"}
        gaps = [warning for warning in self.ignored if warning.code in unread_codes]
        if intake.release.custom.workloads:  # only an operator would create their pods
            gaps += intake.release.custom.warnings()
        gaps = [gap for gap in gaps if not self.acceptance.accepts(gap)]
        if gaps:
            reasons = "; ".join(gap.with_id for gap in gaps)
            return InvalidScenario(f"{self.name} cannot be checked: {reasons}")

        scaled_to_zero, other_kinds = [], []
        for obj in intake.given:
            if field(obj, "spec", "replicas") == 0:
                scaled_to_zero.append(f"{obj['kind']} with 0 replicas")
            else:
                other_kinds.append(obj["kind"])
        text = f"{self.name} has no Deployment, StatefulSet, DaemonSet or pod that keeps running"
        if intake.given:
            # `listed` cuts off a long list, so the likeliest explanation comes first.
            text += f", only {listed(scaled_to_zero + other_kinds)}"
        else:
            text += ": it is empty"
        for warning_text in dict.fromkeys(map(str, self.ignored)):
            text += f"; {warning_text}"
        mask = self._redactor(intake.given).mask
        return NoWorkloads(text, [one.masked(mask) for one in (*self.ignored, *intake.warnings)])

    def _take_in(self, objects: Iterable[Object]) -> Intake:
        """Validate objects with these settings, and return them as a release."""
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
        """Run the events, diagnose the outages, and search for fixes; see `run`."""
        installation = self._installation(intake)
        limits = Limits.parse(self.max_outage, self.max_lost, intake.release)
        unfinished: list[Notice] = []  # the warnings about work that was interrupted
        is_first_trial = True

        # The search for fixes calls these two functions again, for each patched release.
        def run(version: Installation, event_kinds: Collection[str]) -> Trial:
            nonlocal is_first_trial
            phase = "the events" if is_first_trial else "verifying fixes"
            is_first_trial = False
            # The search for values renders the chart again, which may generate new passwords.
            if self.chart and self.chart.found:
                redactor.add(list(self.chart.source.objects))
            trial = run_trial(
                version,
                event_kinds,
                seed=self.seed,
                processes=self.processes,
                boots=boots,
                progress=lambda activity: progress(f"{phase}: {activity}"),
            )
            unfinished.extend(warning.reworded(f"{phase}: {warning}") for warning in trial.cut_off)
            mask_trial(redactor, trial)
            return trial

        def diagnose(trial: Trial) -> list[Finding]:
            baseline = self.baseline
            by_key = findings_of(trial, limits, baseline)
            for finding in by_key.values():
                mask_finding(redactor, finding)
                if baseline:
                    finding.is_known = is_known(finding, trial, baseline, self.fail_on)
                finding.is_accepted = all(map(self.acceptance.accepts, finding.notices))
            return list(by_key.values())

        if intake.release.has_pods:
            trial = run(installation, self.events)
        elif self.needs_workloads:  # the chart does not install
            trial = Trial(installation, kinds=())
        else:  # nothing is run, but the diagnosis compares the objects with the old ones
            trial = Trial(installation, kinds=(UPGRADE,))
        try:
            findings = diagnose(trial)
        except KeyboardInterrupt:
            # Ctrl-C and the time limit both arrive as this exception. Without findings the runs
            # would be wasted, so the diagnosis gets a second attempt.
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
        result = self._result(intake, trial, findings, fix_search, redactor=redactor)

        # The search for fixes adds to `findings` and `unfinished` while it runs.
        def result_so_far(*, interrupted: bool) -> Result:
            untested = (*result.untested, *unfinished)
            return attrs.evolve(
                result, findings=_worst_first(findings), untested=untested, interrupted=interrupted
            )

        try:
            on_table(result_so_far(interrupted=progress("the events: done")))
            if trial.is_complete and self.fixes:
                fix_search.search()
        except KeyboardInterrupt as interrupt:
            fix_search.final = None  # the trial with all fixes may lack the latest ones
            unfinished.append(cut_off("the search for fixes", users_line(interrupt)))
            return result_so_far(interrupted=True)
        return result_so_far(interrupted=progress("done"))

    def _result(
        self,
        intake: Intake,
        trial: Trial,
        findings: list[Finding],
        fix_search: FixSearch,
        *,
        redactor: Redactor,
    ) -> Result:
        """Assemble the result of the first trial, with all warnings and assumptions."""
        installation = trial.installation
        assumptions: list[str] = []
        if intake.release.has_pods:
            simulated = filter(installation.is_simulated, intake.release.workloads)
            assumptions += installation.assumptions.sentences(simulated)
        assumptions += installation.sentences()
        assumptions += intake.assumptions
        if self.chart is not None and self.chart.options.release == "release":
            assumptions.append(_DEFAULT_NAME_NOTE)
        baseline = self.baseline
        remarks = [*self.ignored, *intake.warnings, *untested_parts(trial, findings, self.events)]
        if self.images:
            images = load_images(self.images)
            remarks += simulated_images(trial, images, are_shared=self.shares_images)
        return Result(
            name=self.name,
            seed=self.seed,
            given=intake.given,
            trial=trial,
            findings=_worst_first(findings),
            fix_search=fix_search,
            regressions=dict(worse_cells(trial, findings, baseline)) if baseline else None,
            untested=tuple(beside_findings(remarks, findings, intake, baseline)),
            earlier=baseline.notices if baseline else (),
            acceptance=self.acceptance,
            assumptions=tuple(assumptions),
            origins=self.origins,
            old_origins=self.old_origins,
            redactor=redactor,
            fail_on=self.fail_on,
            strict=self.strict,
        )

    def _installation(self, intake: Intake) -> Installation:
        """Return the release with its cluster, the assumptions, and the images that really run."""
        release = intake.release
        lifecycle = self.lifecycle.taken_in(intake, self._take_in)
        if self.dump is None:
            cluster = sized_for(release)
        else:
            cluster = like_dump(self.dump, release, lifecycle.previous or ())
        assumptions = Assumptions.parse(self.assume, release)
        knobs = _KNOBS | assumptions.knobs
        topology = attrs.evolve(
            cluster.topology, kubernetes=self.kubernetes, detail=self.detail, knobs=knobs
        )
        cluster = attrs.evolve(cluster, topology=topology)
        installation = Installation(release, cluster, assumptions, lifecycle=lifecycle)
        if not self.images:
            return installation
        images = load_images(self.images)

        def is_real(name: str) -> bool:
            image = images.find(name)
            # A stand-in is Python code that imitates the program of an image.
            return image is not None and not image.stand_in

        return attrs.evolve(installation, images=self.images, is_real=is_real)


def _worst_first(findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return findings in the order of the report."""

    def urgency(finding: Finding) -> tuple[object, ...]:
        return (
            not finding.was_hidden,  # a hidden finding shows only after another one is fixed
            not finding.is_accepted,
            finding.is_mistake,  # as opposed to a deliberate choice, such as a single replica
            -finding.severity.rank,  # the worst severity has the rank 0
            finding.weight,
        )

    return tuple(sorted(findings, key=urgency, reverse=True))
