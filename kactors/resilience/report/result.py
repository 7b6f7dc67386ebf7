"""The result of a check: its verdict, its table, its findings, and its JSON object."""

from collections.abc import Mapping, Sequence
from functools import cached_property
from itertools import product
from operator import eq
from typing import Any, Final, Literal

import attrs

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.api.redaction import Redactor, redacted
from kactors.console.plain_text import listed
from kactors.evidence.acceptance import Acceptance, Rule
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, Judgement, judge
from kactors.resilience.diagnosis.changes.change import NewAssumption
from kactors.resilience.diagnosis.changes.comparison import new_assumptions
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.diagnosis.remarks import is_among
from kactors.resilience.fixes.proposals import why_standalone
from kactors.resilience.fixes.remedies import remedy_for
from kactors.resilience.fixes.search import FixSearch
from kactors.resilience.inputs.reading import UNREAD
from kactors.resilience.inputs.release import Workload
from kactors.resilience.inputs.rollouts import kind_of
from kactors.resilience.patches import as_yaml, kustomization
from kactors.resilience.report.masking import without_copies
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import INSTALL, MISTAKE, Cause, Severity
from kactors.scenario.manifest_files import Origin, Origins, origin_in
from kactors.scenario.why.explanation import Explanation

PLACEHOLDERS: Final = (
    "Do not apply this as shown: some values are redacted. --patches DIR writes the real ones."
)
_NOT_ALL_EVENTS: Final = (
    "not all events were run: run the check again, without Ctrl-C and with a larger --max-time"
)
_NOT_INSTALLED: Final = (
    "the chart does not install, so no event was run: correct the objects "
    "that the API server refuses"
)
#: The codes of the gaps that say why events could not be run.
_OBSTACLES: Final = ("cluster-not-up", "runs-lost")
#: The codes of the gaps that say why evidence is missing.
_REASONS: Final = {
    "applications-read": UNREAD,
    "pod-templates-ran": ("operator-not-run",),
    "deployer-succeeded": ("deployer-failed",),
}

#: Whether a finding fails the check, passes by ``--baseline`` or ``--fail-on``, or is accepted.
Standing = Literal["finding", "tolerated", "accepted"]


@attrs.frozen(kw_only=True, eq=False, slots=False)
class Result:
    """The answer to whether a release survives the events.

    Attributes:
        given: the user's objects.
        trial: the events with the release as it is.
        findings: the worst first.
        regressions: how a cell is worse than in the baseline, by workload and event; None without
            a baseline.
        untested: the remarks, which are not masked yet: a notice for each part that was not
            tested, and for each finding in the input that has no place in the table.
        earlier: the notices of the baseline.
        assumptions: a sentence for each property of the application that was assumed.
        origins, old_origins: the file of each object, and of each one of the old release.
        redactor: knows the values that no report may show.
        fail_on: the mildest severity that violates, or `MISTAKE`.
        strict: whether warnings make the result inconclusive.
        out_of_time: whether it was the time limit that has ended an ``interrupted`` check.
    """

    name: str
    seed: int
    given: tuple[Object, ...] = attrs.field(repr=False)
    trial: Trial = attrs.field(repr=False)
    findings: tuple[Finding, ...]
    fix_search: FixSearch = attrs.field(repr=False)
    regressions: Mapping[tuple[str, str], str] | None
    untested: tuple[Notice, ...] = attrs.field(repr=False)
    earlier: Sequence[Notice] = attrs.field(default=(), repr=False)
    acceptance: Acceptance = attrs.field(repr=False)
    assumptions: tuple[str, ...]
    origins: Origins = attrs.field(repr=False)
    old_origins: Origins = attrs.field(repr=False)
    redactor: Redactor = attrs.field(repr=False)
    fail_on: str
    interrupted: bool = False
    strict: bool = False
    out_of_time: bool = False

    @property
    def workloads(self) -> tuple[Workload, ...]:
        """The rows of the table."""
        return self.trial.installation.release.workloads

    @cached_property
    def new_assumptions(self) -> list[NewAssumption]:
        """What the release assumes beyond the old one, as a report may show it."""
        found = new_assumptions(self.trial.installation)
        return [one._replace(text=self.redactor.mask(one.text)) for one in found]

    @cached_property
    def judgement(self) -> Judgement:
        """The verdict: violated by a finding that fails, or by a worse cell that has no excuse."""
        own = [finding for finding in self.findings if not finding.was_hidden]
        findings = [notice for finding in own for notice in finding.notices]
        findings += [self.regression(*cell) for cell in self.regressions or ()]
        failing = {notice.id for finding in filter(self.fails, own) for notice in finding.notices}
        failing |= {self.regression(*cell).id for cell in self.failing_cells}
        # --baseline and --fail-on accept the other findings.
        implied = [Rule(finding.id) for finding in findings if finding.id not in failing]
        remarks = list(map(self._as_named, self.untested))
        implied += [Rule(one.id) for one in remarks if self._is_tolerated(one)]
        evidence = self._evidence()
        for waived in filter(self._is_waived, evidence):  # which accepts its reasons, too
            reasons = (one for one in remarks if one.code in _REASONS[waived.code])
            implied += [Rule(one.id) for one in (waived.warning, *reasons)]
        of_fixes = (one.reworded(f"verifying fixes: {one}") for one in self.fix_search.lost)
        lost = [*self.trial.lost, *of_fixes]
        judgement = judge(
            Coverage(runs=len(self.trial.runs), evidence=evidence),
            findings=findings,
            warnings=(*remarks, *map(self._as_named, lost)),
            acceptance=self.acceptance.plus(implied),
            interrupted=self.interrupted,
            out_of_time=self.out_of_time,
            lost=len(lost),
            strict=self.strict,
        )
        # A failing finding may merely mask an accepted one, whose id is then still needed.
        warnings = [one for one in judgement.warnings if not (failing and _is_unused_id(one))]
        mask = self.redactor.mask
        accepted = (
            one.masked(mask) if one in remarks else one for one in judgement.accepted_findings
        )
        return attrs.evolve(
            judgement,
            accepted_findings=tuple(accepted),
            warnings=tuple(warning.masked(mask) for warning in warnings),
            accepted_warnings=tuple(one.masked(mask) for one in judgement.accepted_warnings),
        )

    @cached_property
    def remarked_findings(self) -> dict[Notice, Standing]:
        """The findings that have no place in the table, as a report may show them."""
        standings: dict[Notice, Standing] = {}
        for remark in map(self._as_named, self.untested):
            if remark.kind == "finding":
                standing: Standing = "tolerated" if self._is_tolerated(remark) else "finding"
                if self.acceptance.accepts(remark):
                    standing = "accepted"
                standings[remark.masked(self.redactor.mask)] = standing
        return standings

    def _is_tolerated(self, remark: Notice) -> bool:
        """Return whether ``--baseline`` or ``--fail-on`` lets a finding among the remarks pass."""
        if remark.kind != "finding":
            return False
        # A port that is gone is an outage; with the others, a deployer fails or drops something.
        is_mild = remark.code == "removed-by-upgrade" and self.fail_on == Severity.BROKEN
        return is_mild or is_among(remark.masked(self.redactor.mask), self.earlier)

    def _evidence(self) -> tuple[Evidence, ...]:
        """Return what a pass needs."""
        trial, codes = self.trial, {warning.code for warning in self.untested}
        custom = trial.installation.release.custom.workloads
        has_impacts = any(impacts for _, impacts in trial.runs)
        causes = self.redactor.mask(listed(trial.down.values(), most=1))
        down = (
            f"{listed(trial.down)} did not come up ({causes}): correct the manifests, or supply "
            "what the pods wait for"
        )
        unread_codes = [code for code in UNREAD if code in codes]
        unread = (
            "a part of the application was left out: check that part separately, and then give "
            f"--accept the id of each gap {listed(unread_codes)}"
        )
        without_operator = (
            f"the pods of {listed(custom)} were not tested, because an operator creates them: "
            "try them in a real test cluster, and then give --accept operator-not-run"
        )
        doubt = (
            f"{trial.installation.lifecycle.deployer} has failed, perhaps only in the simulation: "
            "deploy the release to a real test cluster, and if that works, give --accept "
            "deployer-failed. The gap with that code has the error"
        )
        # A run whose process has died counts as a missing one.
        has_ended = trial.is_complete or bool(trial.lost)
        return (
            Evidence("workloads-came-up", down, not trial.down),
            Evidence("events-ran", self._why_events_are_missing(), has_ended),
            Evidence("workload-checked", self._why_no_event_applied(), has_impacts),
            Evidence("applications-read", unread, not unread_codes, can_be_waived=True),
            Evidence("pod-templates-ran", without_operator, not custom, can_be_waived=True),
            Evidence("deployer-succeeded", doubt, not trial.doubts, can_be_waived=True),
        )

    def _why_events_are_missing(self) -> str:
        """Return the text for the case that not all events were run, with its cause."""
        if not self.trial.kinds:
            return _NOT_INSTALLED
        for warning in (*self.untested, *self.trial.lost):
            if warning.code in _OBSTACLES:
                return f"not all events were run: {self.redactor.mask(warning)}"
        return _NOT_ALL_EVENTS

    def _why_no_event_applied(self) -> str:
        """Return the text for the case that no event applied to a workload, with its remedy."""
        lack = "no event applied to any workload"
        others = [event for event in self.trial.columns if event not in self.trial.kinds]
        if others:
            return f"{lack} (select other events with --event): try {listed(others)}"
        return f"{lack}: give a workload at least one replica, and a node that it may run on"

    def _is_waived(self, evidence: Evidence) -> bool:
        """Return whether evidence is missing, and the user has accepted that or all its reasons."""
        if evidence.observed or not evidence.can_be_waived:
            return False
        reasons = [one for one in self.untested if one.code in _REASONS[evidence.code]]
        if self.acceptance.accepts(evidence.warning):
            return True
        return bool(reasons) and all(map(self.acceptance.accepts, map(self._as_named, reasons)))

    def _as_named(self, warning: Notice) -> Notice:
        """Return a warning with the id by which the user may have accepted it.

        Reports show the masked id. The plain one counts too, so that a warning stays accepted when
        a new variable has one of its words as a value.
        """
        return warning if self.acceptance.accepts(warning) else warning.masked(self.redactor.mask)

    @property
    def why_incomplete(self) -> str:
        """Why it must not replace a baseline; empty if it may."""
        if self.interrupted:
            return (
                "the time limit ended the check"
                if self.out_of_time
                else "the check was interrupted"
            )
        if not (self.trial.runs and self.trial.is_complete):
            return self._why_events_are_missing()
        gaps = (one for one in self._evidence() if not one.observed)
        return next((gap.lack for gap in gaps if not self._is_waived(gap)), "")

    @property
    def warnings(self) -> tuple[Notice, ...]:
        """The gaps and the warnings that are not accepted, as a report may show them."""
        return self.judgement.warnings

    def regression(self, label: str, event: str) -> Notice:
        """Return the finding that a cell is worse than in the baseline."""
        text = f"worse than the baseline: {(self.regressions or {})[label, event]}"
        return Notice("worse-than-baseline", text, workload=label, event=event)

    def fails(self, finding: Finding) -> bool:
        """Return whether a finding violates. A hidden one is about another release."""
        is_exempt = finding.is_accepted or finding.is_known or finding.was_hidden
        return self._matters(finding) and not is_exempt

    def is_to_blame(self, finding: Finding) -> bool:
        """Return whether a finding violates, or shows in one of the `failing_cells`."""
        cells = product((finding.workload, *finding.dependents), finding.events)
        return self.fails(finding) or not self.failing_cells.keys().isdisjoint(cells)

    def _matters(self, finding: Finding) -> bool:
        if self.fail_on == MISTAKE:
            return finding.is_mistake
        return finding.severity.rank <= Severity(self.fail_on).rank

    def _is_excused(self, label: str, event: str) -> bool:
        if self.acceptance.accepts(self.regression(label, event)):
            return True
        if not (findings := self.findings_in(label, event)):
            return False
        if self.fail_on != MISTAKE:
            return all(self._excuses(one, label, event) for one in findings if self._matters(one))
        # A choice is no excuse, or a change from three replicas to one would pass.
        new = [finding for finding in findings if not finding.is_known]
        return all(self._excuses(finding, label, event) for finding in new or findings)

    def _excuses(self, finding: Finding, label: str, event: str) -> bool:
        """Return whether the acceptance of a finding extends to a cell that has become worse."""
        if not (finding.is_accepted and finding.is_known):
            return finding.is_accepted
        # The baseline has it too, so something else has made the cell worse.
        impacts = (impacts[label] for _, impacts in self.trial.runs if label in impacts)
        if any(impact.unending for impact in impacts if impact.event == event):
            return False
        # Only the code alone, which accepts whatever has this cause, covers that as well.
        return any(rule.value == finding.cause for rule in self.acceptance.rules)

    @property
    def failing_cells(self) -> dict[tuple[str, str], str]:
        """The regressions, other than those that are accepted or that their findings excuse."""
        return {
            cell: text
            for cell, text in (self.regressions or {}).items()
            if not self._is_excused(*cell)
        }

    @property
    def worse_workloads(self) -> list[Workload]:
        """Those with one of the `failing_cells`."""
        labels = {label for label, _ in self.failing_cells}
        return [workload for workload in self.workloads if workload.label in labels]

    def origin_of(self, obj: Object) -> Origin | None:
        """Return the file of an object; None if it has none.

        One that only the old release has gets the file that had it, or else that of a workload.
        """
        if (own := self._own_origin(obj)) or not (old := origin_in(self.old_origins, obj)):
            return own
        # The old release may have been in another folder, so only the ends of paths agree.
        fits = {
            origin: (
                sum(map(eq, reversed(origin.file.parts), reversed(old.file.parts), strict=False)),
                other["kind"] == obj["kind"],
                -abs(origin.line - old.line),
            )
            for other in self.given
            if (origin := self._own_origin(other)) and origin.file.name == old.file.name
        }
        of_workloads = (self._own_origin(workload.manifest) for workload in self.workloads)
        return max(fits, key=fits.__getitem__) if fits else next(of_workloads, None)

    def _own_origin(self, obj: Object) -> Origin | None:
        chart = self.fix_search.chart
        return chart.origin_of(obj) if chart else origin_in(self.origins, obj)

    def findings_in(self, label: str, event: str) -> list[Finding]:
        """Return the findings that show in a cell of the table."""
        return [
            finding
            for finding in self.findings
            if label in {finding.workload, *finding.dependents}
            and event in finding.events
            and not finding.was_hidden
        ]

    def marks_in(self, label: str, event: str) -> list[Finding]:
        """Return the findings of a cell, with those about other objects that break its event."""
        labels = {workload.label for workload in self.workloads}
        return self.findings_in(label, event) + [
            finding
            for finding in self.findings
            if finding.workload not in labels
            and finding.severity is Severity.BROKEN
            and finding in self.findings_in(finding.workload, event)
        ]

    @cached_property
    def groups(self) -> list[list[Finding]]:
        """The entries that people see: one for each title, and one for each cause of advice."""
        groups: dict[object, list[Finding]] = {}
        for finding in self.findings:
            title = "" if finding.is_brief else finding.title.replace(finding.workload, "")
            standing = finding.severity, finding.is_known, finding.is_accepted, finding.was_hidden
            key = finding.cause, title, finding.category, standing
            groups.setdefault(key, []).append(finding)
        return list(groups.values())

    def number_of(self, finding: Finding) -> int:
        """Return the position of a finding's group, from 1."""
        return next(number for number, group in enumerate(self.groups, 1) if finding in group)

    def shown(self, fix: Object) -> Object:
        """Return a patch or a chart's values as a report may show them."""
        return dict(without_copies(self.redactor, redacted(fix)))

    def remedy_of(self, finding: Finding) -> str:
        """Return what to do about a finding, also if no fix was searched for."""
        return self.redactor.mask(remedy_for(finding, self.trial.installation))

    def caveats_of(self, finding: Finding) -> list[str]:
        """Return what somebody has to know before applying the fix that a report shows."""
        caveats = [finding.fix.caveat] if finding.fix and finding.fix.caveat else []
        caveats += [
            f"{workload.label} seems to be a standalone database, as {sign}, so a second pod would "
            "need replication."
            for workload in self.workloads
            if workload.label == finding.workload
            if (sign := why_standalone(finding.cause, self.trial.installation, workload))
        ]
        fixes = (finding.values, *(change.document for change in finding.changes))
        if any(self.shown(fix) != fix for fix in fixes):
            caveats.append(PLACEHOLDERS)
        return caveats

    def patched_files(self) -> dict[str, str]:
        """Return the files of a kustomization of the release with all fixes, by their names."""
        patches = [
            (f"{step:02}-{finding.workload.replace('/', '-')}-{finding.cause}", finding.changes)
            for step, finding in enumerate(self.fix_search.fixed, 1)
            if not finding.values
        ]
        if (chart := self.fix_search.chart) is None:
            return kustomization(self.given, patches)
        rendered = self.fix_search.take_in(chart.source.objects).given
        return kustomization(rendered, patches) | {"values.yaml": as_yaml([chart.found])}

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of ``kactors run PATH --json``; see the manual."""
        cluster = self.trial.installation.cluster
        final = self.fix_search.final
        lost = {
            (f.workload, INSTALL): f.title for f in self.findings if f.cause is Cause.SERVICE_GONE
        }
        return {
            "release": self.name,
            "seed": self.seed,
            **self.judgement.as_json(),
            "detail": cluster.topology.detail,
            "cluster": {
                "nodes": cluster.topology.nodes,
                "zones": len({node.zone for node in cluster.nodes}),
                "kubernetes": cluster.topology.kubernetes,
            },
            "events": self.trial.columns,
            "workloads": [self._workload_json(workload) for workload in self.workloads],
            "findings": [self._finding_json(finding) for finding in self.findings],
            "remaining": None if final is None else [f.title for f in self.fix_search.remaining],
            "values": self.fix_search.chart and self.shown(self.fix_search.chart.found),
            "regressions": [
                {"workload": label, "event": event, "text": text}
                for (label, event), text in (*(self.regressions or {}).items(), *lost.items())
            ],
            "accepted_warnings": list(map(str, self.judgement.accepted_warnings)),
            "assumptions": list(self.assumptions),
            "new_assumptions": [
                {"text": one.text, "mistake": bool(one.mistake)} for one in self.new_assumptions
            ],
        }

    def _workload_json(self, workload: Workload) -> dict[str, Any]:
        ports = self.trial.installation.release.ports_of(workload)
        row = self.trial.row(workload.label)
        pods = max((len(impact.nodes) for impact in row.values()), default=0)
        return {
            "name": workload.label,
            "kind": kind_of(workload.manifest),
            "namespace": workload.namespace,
            "replicas": pods if workload.kind == "DaemonSet" else workload.replicas,
            "services": [f"{name_of(port.service)}:{port.called_port}" for port in ports],
            "events": {event: impact.as_json() for event, impact in row.items()},
        }

    def _finding_json(self, finding: Finding) -> dict[str, Any]:
        origin, fixes = self.origin_of(finding.subject), [*filter(None, [finding.fix])]
        return {
            "number": self.number_of(finding),
            "ids": [notice.id for notice in finding.notices],
            "workload": finding.workload,
            "cause": finding.cause.value,
            "object": finding.other_object,
            "severity": finding.severity.value,
            "category": finding.category,
            "title": finding.title,
            "also": finding.also,
            "file": origin and str(origin.file),
            "events": finding.events,
            "dependents": finding.dependents,
            "chain": _chain_of(finding.impacts[0].explanation),
            "explanation": finding.impacts[0].explanation.as_json(),
            "fix": [fix.summary for fix in fixes],
            "remedy": self.remedy_of(finding),
            "caveats": self.caveats_of(finding),
            "patch": [
                {"action": change.action, "document": self.shown(change.document)}
                for change in finding.changes
            ],
            "values": self.shown(finding.values) or None,
            "verified": finding.verified,
            "fixed_by": finding.fixed_by and self.number_of(finding.fixed_by),
            "hidden": finding.was_hidden,
            "known": finding.is_known,
            "accepted": finding.is_accepted,
        }


def _is_unused_id(warning: Notice) -> bool:
    """Return whether a warning says that the accepted id of a finding did not occur."""
    prefixes = tuple(f"{code}:" for code in (*Cause, "worse-than-baseline"))
    return warning.code == "unused-accept" and warning.fields["value"].startswith(prefixes)


def _chain_of(explanation: Explanation) -> list[dict[str, Any]]:
    """Return the links of an explanation in the order of time; a state counts as the latest."""
    latest_s = max((link.at_s or 0.0 for link in explanation.links), default=0.0)
    times = [
        (latest_s if link.at_s is None else link.at_s, link.text) for link in explanation.links
    ]
    return [{"at_s": at_s, "text": text} for at_s, text in sorted(times, key=lambda pair: pair[0])]
