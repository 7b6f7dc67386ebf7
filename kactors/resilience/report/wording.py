"""The sentences about a result that the terminal, Markdown, JUnit and the page have in common."""

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import reduce
from typing import Final

from kactors.console.plain_text import counted, listed
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.patches import as_yaml
from kactors.resilience.report.result import PLACEHOLDERS, Result
from kactors.resilience.runs.events import ALL_EVENTS, LOSSES
from kactors.resilience.runs.impact import Impact
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import INSTALL, MISTAKE, Cause
from kactors.scenario.charts.values import joined
from kactors.scenario.manifest_files import texts_in

LEGEND: Final = (
    "Each cell has the seconds of outage, and the share of calls lost in the worst minute. "
    "'down' lasts until somebody steps in, and 'stuck' is an event that never ends."
)
NEWLY_ASSUMED: Final = "New assumptions of this change"
#: Shown only if it explains a cell.
_LOST_NODE: Final = (
    "Calls to the pods of a lost node fail until Kubernetes notices the loss, whatever the "
    "manifests say; clients must retry them."
)
_BLOCKS: Final = (Cause.BUDGET_BLOCKS, Cause.DISK_IN_ROLLOUT, Cause.NO_ROOM_FOR_SURGE)
_NO_SMALL_FIX: Final = (
    "No small change removes this. Keep the data outside of the pod and run more replicas, or "
    "accept it with --accept."
)
_NOTHING_ACCEPTED: Final = "No event can be run, and nothing is accepted, until it does."
_LOSES_CALLS: Final = (Cause.STOPS_TOO_EARLY, Cause.LOST_NODE_CALLED)


def answer(result: Result) -> str:
    """Return the reason for the verdict, which the search for fixes does not change."""
    entries = [group[0] for group in result.groups if not group[0].was_hidden]
    verdict, is_gate = result.judgement.verdict, result.fail_on == MISTAKE
    kinds = Counter(
        "accepted" if f.is_accepted else f.category if is_gate else f.severity.value
        for f in entries
    )
    for standing in result.remarked_findings.values():
        kinds[MISTAKE if standing == "finding" else standing] += 1
    parts = (counted(n, k) if k in {MISTAKE, "choice"} else f"{n} {k}" for k, n in kinds.items())
    counts = counted(kinds.total(), "finding")
    if kinds:
        counts += f" ({', '.join(parts)})"
    if verdict == "inconclusive":
        return f"Not enough was tested for a verdict: {counts} so far."
    if verdict == "violated" and result.regressions is not None:
        worse = counted(len(result.failing_cells), "worse cell")
        failing = [*filter(result.fails, entries), *result.judgement.remarked_findings]
        new = counted(len(failing), "new finding")
        return f"It is worse than the baseline: {worse}, and {new}."
    if verdict == "violated":
        return _failure(result, counts)
    if not kinds:
        return _survival(result)
    scope = "" if _has_all_events(result.trial) else " in the events that were run"
    if result.regressions is not None:
        return f"Nothing fails against the baseline{scope}: {counts}."
    other = "other " if kinds["accepted"] else ""
    if is_gate:
        return f"No {other}mistake was found{scope}: {counts}."
    return f"No {other}finding reaches --fail-on {result.fail_on}{scope}: {counts}."


def _failure(result: Result, counts: str) -> str:
    serious = [f for f in result.findings if result.fails(f) and not f.is_brief]
    troubled = list(dict.fromkeys(label for f in serious for label in (f.workload, *f.dependents)))
    if not troubled and (remarked := result.judgement.remarked_findings):
        return f"The check fails for {listed(finding.code for finding in remarked)}: {counts}."
    if not troubled:
        return f"The check fails only for advice, which --fail-on mistake lets pass: {counts}."
    if result.fail_on == MISTAKE and result.workloads:
        return f"The check fails for {listed(troubled)}: {counts}."
    if not result.trial.kinds:
        return f"The release does not install: {counts}. {_NOTHING_ACCEPTED}"
    if not result.workloads:
        return f"The release does not install: {counts}."
    labels = {workload.label for workload in result.workloads}
    subject = f"{len(troubled)} of {len(labels)} workloads do not survive"
    if not labels.issuperset(troubled):
        subject = "The release does not survive"
    elif len(troubled) == 1:
        subject = f"{troubled[0]} does not survive"
    elif len(troubled) == len(labels):
        none = "Neither" if len(troubled) == 2 else "None"
        subject = f"{none} of the {len(troubled)} workloads survives"
    return f"{subject} every event: {counts}."


def _has_all_events(trial: Trial) -> bool:
    return trial.is_complete and all(event in trial.kinds for event in trial.columns)


def _survival(result: Result) -> str:
    trial = result.trial
    tested = [workload.label for workload in result.workloads if trial.row(workload.label)]
    share = "All" if len(tested) == len(result.workloads) else f"Of {len(result.workloads)},"
    subject = f"{share} {len(tested)} workloads survive" if tested[1:] else f"{tested[0]} survives"
    events = len({event.kind for event, impacts in trial.runs if impacts})
    scope = f"all {events} events"
    if events < len(trial.columns):
        scope = f"the {events} of {len(trial.columns)} events that were run"
    has_outage = any(impact.outage_s for label in tested for impact in trial.impacts(label))
    return f"{subject} {scope}, {'within the limits' if has_outage else 'without an outage'}."


def new_assumptions(result: Result) -> Iterator[str]:
    """Yield a sentence for each thing that the release assumes beyond the old one."""
    for text, mistake in result.new_assumptions:
        yield f"Mistake: {text}." if mistake else f"To confirm: {text}."


def conditions(result: Result) -> str:
    """Return the cluster and the settings of the runs."""
    installation = result.trial.installation
    topology = installation.cluster.topology
    return (
        f"Kubernetes {topology.kubernetes}, {installation.cluster.description}; seed "
        f"{result.seed}, detail {topology.detail}"
    )


def legend(result: Result) -> str:
    """Return the explanation of the table."""
    is_explained = any(
        impact.event in LOSSES and impact.lost and not impact.outage_s
        for workload in result.workloads
        for impact in result.trial.row(workload.label).values()
    )
    return f"{LEGEND} {_LOST_NODE}" if is_explained else LEGEND


def outage_text(impact: Impact) -> str:
    """Return the first half of a cell."""
    if impact.unending:
        return "down"
    return "stuck" if impact.stuck else f"{impact.outage_s} s"


def share_text(impact: Impact) -> str:
    """Return the second half of a cell; empty if there were no calls."""
    return percent(impact.lost_share()) if impact.calls else ""


def percent(share: float) -> str:
    """Return a share as a percentage that is 0 only if the share is."""
    return f"{max(share, 0.001):.1%}" if 0 < share < 0.1 else f"{share:.0%}"


def effects(group: Sequence[Finding]) -> Iterator[str]:
    """Yield what a finding does to each workload that has it, as sentences."""
    by_effect: dict[str, list[str]] = {}
    for finding in group:
        by_effect.setdefault(_effect(finding), []).append(finding.workload)
    for text, labels in by_effect.items():
        yield f"{listed(labels, len(labels))}: {text}" if group[1:] else capitalized(text)
    yield from (f"Also, {text}." for text in dict.fromkeys(t for f in group for t in f.also))


def _effect(finding: Finding) -> str:
    if finding.diagnosis is not None and finding.diagnosis.effect:
        return f"{finding.diagnosis.effect} ({', '.join(finding.events)})."
    if INSTALL in finding.events:
        reason = finding.impacts[0].stuck
        return f"it does not come up: {reason}." if reason else "no call to it can be served."
    by_effect: dict[str, list[str]] = {}
    for impact in finding.impacts:
        by_effect.setdefault(_effect_of(finding.cause, impact), []).append(impact.event)
    parts = (f"{what} ({', '.join(events)})" for what, events in by_effect.items())
    others = f" That also takes down {listed(finding.dependents)}." if finding.dependents else ""
    return f"{'; '.join(parts)}.{others}"


def _effect_of(cause: Cause, impact: Impact) -> str:
    if cause in _LOSES_CALLS or not (impact.outage_s or impact.stuck):
        return f"{percent(impact.lost_share(in_outage=False))} of the calls lost"
    if impact.stuck and (cause in _BLOCKS or not impact.outage_s):
        return "the event never ends"
    return "down until somebody steps in" if impact.unending else f"down for {impact.outage_s} s"


def fix_text(result: Result, group: Sequence[Finding]) -> str:
    """Return the fix of a finding, and whether it works."""
    first, fixes = group[0], [(f.workload, f.fix) for f in group if f.fix]
    if not fixes:
        if first.fixed_by is not None:
            return f"The fix of finding {result.number_of(first.fixed_by)} removes this, too."
        if first.is_accepted:
            return "No fix was searched for."
        if result.fix_search.is_done and first.cause is Cause.ONE_DISK:
            return _NO_SMALL_FIX
        return f"Remedy, not verified: {'; '.join(dict.fromkeys(map(result.remedy_of, group)))}."
    needing: dict[str, list[str]] = {}
    for label, fix in fixes:
        needing.setdefault(fix.summary, []).append(label)
    text = "; ".join(
        summary if len(labels) == len(group) else f"{summary} (only {listed(labels)})"
        for summary, labels in needing.items()
    )
    failed = [finding.workload for finding in group if finding.fix and not finding.verified]
    if not failed:
        return f"Fix, verified by running the events again: {text}."
    reasons = (result.fix_search.failures.get(finding) for finding in group if finding.fix)
    unrun = result.why_incomplete if result.interrupted else "not all events were run again"
    reason = next(filter(None, reasons), unrun)
    if brought := [finding.brings for finding in group if finding.brings]:
        reason = f"it causes finding {result.number_of(brought[0])}"
        text += ". The values and patches of all fixes leave it out"
    where = f" for {listed(failed)}" if len(failed) < len(fixes) else ""
    return f"Possible fix, NOT verified{where}, as {reason}: {text}."


def whole_fix_text(result: Result, finding: Finding) -> str:
    """Return a fix with its conditions, for a text that cannot refer to findings by number."""
    group = [finding if finding.fix else finding.fixed_by or finding]
    sentences = [fix_text(result, group)]
    # Such a text shows no patch, and so no placeholders.
    sentences += [text for text in _conditions(result, group) if text != PLACEHOLDERS]
    if causes := dict.fromkeys(other.cause.value for other in _fixed_earlier(result, group)):
        sentences.append(f"It was applied after the fix of {listed(causes)}.")
    return " ".join(sentences)


def regression_remedy(result: Result, label: str) -> str:
    """Return what to do about a workload that is worse than in the baseline."""
    events = [event for one, event in result.failing_cells if one == label]
    causes = [finding for event in events for finding in result.findings_in(label, event)]
    causes = [finding for finding in causes if not finding.is_known] or causes
    fixes = dict.fromkeys(whole_fix_text(result, one) for one in causes if not one.is_accepted)
    return " ".join(fixes) or "Undo what has changed in it, or accept that."


def caveats(result: Result, group: Sequence[Finding]) -> str:
    """Return the conditions under which the fix of a finding is right; may be empty."""
    sentences = _conditions(result, group)
    if numbers := set(map(result.number_of, _fixed_earlier(result, group))):
        sentences.append(f"It was applied after the fix of finding {listed(sorted(numbers))}.")
    return " ".join(sentences)


def _fixed_earlier(result: Result, group: Sequence[Finding]) -> Iterator[Finding]:
    """Yield the findings of the same workloads whose fixes were applied before this one."""
    for finding in (finding for finding in group if finding in result.fix_search.fixed):
        own = [other for other in result.fix_search.fixed if other.workload == finding.workload]
        yield from own[: own.index(finding)]


def _conditions(result: Result, group: Sequence[Finding]) -> list[str]:
    """Return what somebody has to know about the application before applying a fix."""
    conditions = dict.fromkeys(text for finding in group for text in result.caveats_of(finding))
    fixed = [f.workload for f in group if f.fix and not f.values]
    if result.fix_search.chart and fixed and group[0].cause is Cause.TOO_FEW_REPLICAS:
        doubt = (
            f"No value sets the replicas of {listed(fixed)}, so the chart may rely on their number."
        )
        conditions[doubt] = None
    return list(conditions)


def patch_text(result: Result, group: Sequence[Finding]) -> str:
    """Return the fixes of a finding as YAML: a chart's values, and patches where it has none."""
    texts = []
    if values := reduce(joined, (finding.values for finding in group)):
        texts.append(f"# values\n{as_yaml([result.shown(values)])}")
    for change in (change for f in group if not f.values for change in f.changes):
        origin, note = result.origin_of(change.document), ""
        if result.fix_search.chart is not None:
            place = f"change {' '.join(str(origin.file).split())}" if origin else "add a template"
            note = f"# No value was found for this, so {place}:\n"
        texts.append(note + as_yaml([result.shown(change.document)], short=True))
    return "---\n".join(texts)


def values_file(result: Result) -> str:
    """Return the values of all fixes as YAML; empty if there are none."""
    chart = result.fix_search.chart
    if chart is None or not chart.found:
        return ""
    dropped, release = chart.overridden_settings(), chart.options.release
    note = (
        f"# Leave out --set for {listed(dropped, len(dropped))}, or it wins.\n" if dropped else ""
    )
    if any(f"{text}-".startswith(f"{release}-") for text in texts_in(chart.found)):
        note += f"# It fits only a release with the name {release}; give yours with --release.\n"
    if (shown := result.shown(chart.found)) != chart.found:
        note += f"# {PLACEHOLDERS}\n"
    return f"# Pass this with --values, after your own files.\n{note}{as_yaml([shown])}"


def regressions(result: Result) -> Iterator[str]:
    """Yield a sentence for each cell that is worse than in the baseline."""
    for (label, event), text in (result.regressions or {}).items():
        excuse = "" if (label, event) in result.failing_cells else ", but tolerated"
        sentence = f"Worse than the baseline{excuse}: {label} in {ALL_EVENTS[event]}: {text}."
        yield result.regression(label, event).reworded(sentence).with_id


def remarked_findings(result: Result) -> Iterator[tuple[str, str]]:
    """Yield the label and the text of each finding that has no place in the table."""
    for finding, standing in result.remarked_findings.items():
        yield "finding, but tolerated" if standing == "tolerated" else standing, finding.with_id


def id_lines(group: Sequence[Finding]) -> Iterator[str]:
    """Yield the ids of findings, with the title of each part if a finding has several."""
    if ids := [finding.notices[0].id for finding in group if len(finding.notices) == 1]:
        yield f"For --accept: {', '.join(ids)}"
    for finding in group:
        if len(finding.notices) > 1:
            yield from (f"For --accept: {notice.id} ({notice})" for notice in finding.notices)


def outlook(result: Result) -> str:
    """Return what happens with all fixes together; empty if there are none."""
    fix_search = result.fix_search
    if not fix_search.fixed:
        return ""
    if fix_search.final is None:
        return "The fixes were not tried together."
    if fix_search.final.down:
        return f"With all fixes together, {listed(fix_search.final.down)} did not come up."
    if not fix_search.remaining:
        has_both = len({bool(finding.values) for finding in fix_search.fixed}) > 1
        fixes = "the values and the patches" if has_both else "all fixes"
        events = "all events" if _has_all_events(fix_search.final) else "the selected events"
        return f"With {fixes} together, {events} were run again without a finding."
    hidden = {finding.key for finding in result.findings if finding.was_hidden}
    titles = "; ".join(
        f"{finding.title} (not found without the fixes)" if finding.key in hidden else finding.title
        for finding in fix_search.remaining
    )
    return f"With all fixes together, this remains: {titles}."


def heading(group: Sequence[Finding]) -> str:
    """Return the title of a finding, with the other workloads that have it."""
    first, *others = group
    notes = [first.cause.value]
    names = [f.workload if f.workload != first.workload else f.other_object for f in others]
    notes += [f"likewise {listed(filter(None, names))}"] if any(names) else []
    if further := sum(len(finding.also) for finding in group):
        notes.append(f"{further} more like it")
    notes += [f"a {first.category}"] if first.category != "advice" else []
    notes += ["accepted"] if first.is_accepted else []
    notes += ["shows only after other fixes"] if first.was_hidden else []
    notes += ["no worse than the baseline"] if first.is_known else []
    return f"[{first.severity}] {title(first)} ({'; '.join(notes)})"


def title(finding: Finding) -> str:
    """Return a title with a capital letter, unless it begins with the name of the workload."""
    return (
        finding.title if finding.title.startswith(finding.workload) else capitalized(finding.title)
    )


def capitalized(text: str) -> str:
    """Return a text with a capital first letter."""
    return text[:1].upper() + text[1:]
