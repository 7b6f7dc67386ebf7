"""The report of ``kactors perturb``, as text, JSON, HTML and JUnit XML."""

from collections import Counter
from collections.abc import Iterator, Sequence
from html import escape
from pathlib import Path
from typing import Any, Final

from kactors.console.plain_text import counted
from kactors.console.terminal_text import shell_command
from kactors.evidence.verdict import Judgement, accept_line
from kactors.operators.results.findings import Found, Perturbation, Sighting, Tried
from kactors.operators.runs.logs import Line
from kactors.scenario.report.markup import heading, tag, verdict_header
from kactors.scenario.report.style import CAMPAIGN_PAGE, STYLE
from kactors.search.junit import Case, junit_xml

_SPEC_ADVICE: Final = "To fix it, let the operator handle this change, or let its CRD refuse it."
_FAULT_ADVICE: Final = (
    "To fix it, let the operator recover from this fault. For its whole log, replay the run with "
    "--logs DIR."
)
_LINE_MAX: Final = 200
#: The findings are the page's content here, and not a short list above charts.
_STYLE: Final = """pre, code { white-space: pre-wrap; overflow-wrap: anywhere; }
.violations:has(summary) { max-height: none; padding: 10px 14px 10px 36px; }
.violations small { display: block; margin: 0; white-space: normal; }
.violations li + li { margin-top: 18px; }
"""


def as_json(
    scenario: str,
    seed: int,
    result: Perturbation,
    files: Sequence[Path | None],
    judgement: Judgement | None = None,
) -> dict[str, Any]:
    """Return the JSON object of ``kactors perturb --json``; see the manual."""
    judgement = judgement or result.judgement()
    return {
        "scenario": scenario,
        "seed": seed,
        "controller": result.component,
        **judgement.as_json(),
        "accepted_warnings": list(map(str, judgement.accepted_warnings)),
        "runs": result.runs,
        "plans": sum(result.plans.values()),
        "patterns": result.plans,
        "untried": result.untried,
        "workloads": list(result.workloads),
        "skipped": list(result.skipped),
        "lost": list(result.lost),
        "complete": result.is_exhaustive,
        "cpu_s": round(result.cpu_s, 1),
        "tried": dict(Counter(tried.pattern for tried in result.tried)),
        "stand_ins": result.stand_ins or None,
        "failures": [_finding_json(*pair) for pair in zip(result.found, files, strict=True)],
    }


def _finding_json(finding: Found, file: Path | None) -> dict[str, Any]:
    evidence, outcome = finding.evidence, finding.outcome
    parts = {
        "steps": evidence.steps,
        "between": _between(finding),
        "history": evidence.history,
        "usual_history": evidence.usual,
        "log": evidence.log,
    }
    return {
        "ids": [notice.id for notice in finding.notices],
        "workload": outcome.scenario.name,
        "pattern": finding.perturbed.pattern,
        "what": finding.perturbed.text,
        "signature": outcome.signature,
        "text": outcome.violations[0].text,
        "object": evidence.subject,
        "runs": finding.count,
        "also": list(finding.also),
        "sightings": [sighting._asdict() for sighting in sorted(finding.sightings)],
        "known": finding.is_known,
        "accepted": finding.is_accepted,
        "faults": len(outcome.scenario.plan),
        "cpu_s": round(finding.cpu_s, 1),
        "file": None if file is None else str(file),
        "command": None if file is None else _replay_command(finding, file),
        **{
            name: [{"at_s": at_s, "text": text} for at_s, text in lines]
            for name, lines in parts.items()
        },
    }


def _between(finding: Found) -> list[Line]:
    """Return the two writes around a crash; the first alone if its attempt had no further one."""
    events = finding.perturbed.between if finding.perturbed.pattern == "crash" else ()
    return [(round(event.at_s, 3), str(event)) for event in events]


def _replay_command(finding: Found, file: Path) -> str:
    return shell_command("kactors", "replay", file, *finding.replay_options)


def _headline(result: Perturbation) -> str:
    planned = sum(result.plans.values())
    counts = ", ".join(f"{name} {count}" for name, count in result.plans.items() if count)
    runs = f"{result.runs} of {planned}" if result.untried else planned
    scope = f" in {len(result.workloads)} workloads" if len(result.workloads) > 1 else ""
    sorts = "faults or changes" if result.plans.get("spec") else "faults"
    text = f"{result.component}: {runs} runs with {sorts}{scope}"
    return f"{text} ({counts})" if counts else text


def as_text(
    result: Perturbation,
    files: Sequence[Path | None],
    judgement: Judgement,
    stand_ins: Path | None = None,
) -> Iterator[str]:
    """Yield the lines of the report; ``stand_ins`` is the file with the stand-ins to fill in."""
    yield _headline(result)
    same_end = ": all ended in the same state as the run without faults"
    if result.plans.get("spec") or not all(tried.is_judged for tried in result.tried):
        same_end = ""  # changes of a spec are judged by other rules
    same_end = ": all findings are known or accepted" if result.found else same_end
    yield f"  {judgement.headline}{same_end if judgement.verdict == 'held' else ''}"
    yield from judgement.warning_lines()
    yield from (f"  accepted: {warning.with_id}" for warning in judgement.accepted_warnings)
    for finding, file in zip(result.found, files, strict=True):
        yield f"\n  {_title(finding)}"
        *details, command = _details(finding, file)
        lines = details if finding.fails else details[:1]
        for line in (finding.outcome.violations[0].text, *lines, command):
            yield f"    {line}"
    if result.stand_ins:
        copy = f"a copy of {stand_ins}" if stand_ins else "this file"
        yield f"\n  To answer its calls, fill in {copy}, and give it to --images:\n"
        for line in result.stand_ins.splitlines()[2:]:
            yield f"    {line}".rstrip()


def _title(finding: Found) -> str:
    faults = len(finding.outcome.scenario.plan)
    runs = counted(finding.count, "run")
    standing = " (accepted)" if finding.is_accepted else " (known from the baseline)"
    title = f"{finding.outcome.signature}: {runs}, {counted(faults, 'fault')} needed"
    return title if finding.fails else title + standing


def _new_parts(finding: Found) -> list[Sighting]:
    return sorted(finding.sightings - finding.known)


def _details(finding: Found, file: Path | None) -> Iterator[str]:
    """Yield the lines that explain a finding, and the command that repeats it."""
    evidence, outcome = finding.evidence, finding.outcome
    yield f"{outcome.scenario.name}: {finding.perturbed.text}"
    between, is_spec = _between(finding), finding.perturbed.pattern == "spec"
    yield from _section("Steps", evidence.steps)
    yield from _section(
        f"It crashed {'between these writes' if between[1:] else 'after this write'}", between
    )
    if evidence.history != evidence.usual or evidence.subject:
        subject = evidence.subject or "The object"
        yield from _section(f"{subject} in this run", evidence.history)
        yield from _section(f"{subject} without faults", evidence.usual)
    moment = "the last step" if is_spec else "the fault"
    yield from _section(f"The log around {moment}, and later lines that are unusual", evidence.log)
    if finding.also:
        yield "Probably the same bug:" if is_spec else "Also in these workloads:"
        yield from (f"  {text}" for text in finding.also)
    if finding.known and not finding.is_known:
        yield "The baseline has this finding, but not these parts of it:"
        yield from (f"  {one.workload}: {one.damage}" for one in _new_parts(finding))
    if finding.fails:
        yield _SPEC_ADVICE if is_spec else _FAULT_ADVICE
        yield from (accept_line(finding.notice_of(one)) for one in _new_parts(finding))
    else:
        yield from (f"Accepted: {notice.id}" for notice in finding.notices)
    yield repr(outcome.scenario.plan) if file is None else _replay_command(finding, file)


def _section(title: str, lines: Sequence[Line]) -> Iterator[str]:
    if lines:
        yield f"{title}:"
    for at_s, text in lines:
        line = text[:_LINE_MAX].replace("\n", " ")
        if len(text) > _LINE_MAX:
            line += "..."
        yield f"{at_s:9.3f} s  {line}"


def as_html(result: Perturbation, files: Sequence[Path | None], judgement: Judgement) -> str:
    """Return a self-contained page with the findings and the plans of each workload."""

    def folded(summary: str, lines: Sequence[str]) -> str:
        return tag(
            "details", tag("summary", escape(summary)) + tag("pre", escape("\n".join(lines)))
        )

    findings = []
    for finding, file in zip(result.found, files, strict=True):
        setting, *evidence, command = _details(finding, file)
        parts = [tag("b", escape(_title(finding))), tag("small", escape(setting))]
        parts += (
            tag("p", escape(finding.outcome.violations[0].text)),
            folded("Evidence", evidence),
        )
        findings.append(tag("li", "".join(parts) + tag("p", tag("code", escape(command)))))
    rows = [heading("Plans, by workload")]
    for workload, plans in _by_workload(result).items():
        failed = sum(bool(plan.signature) for plan in plans)
        lines = [
            f"{plan.text}: {plan.signature}" if plan.signature else plan.text for plan in plans
        ]
        summary = f"{workload}: {len(plans)} run"
        if failed:
            summary += f", {failed} failed"
        rows.append(folded(summary, lines))
    if result.stand_ins:
        rows += (heading("Stand-ins to fill in"), tag("pre", escape(result.stand_ins)))
    count = len(result.found) + len(judgement.remarked_findings)
    count_text = counted(count, "finding") if count else "no findings"
    title = f"{result.component}: {count_text}"
    facts = tag(
        "p", escape(f"{_headline(result)} · {result.cpu_s:.0f} CPU seconds"), class_="facts"
    )
    return CAMPAIGN_PAGE.substitute(
        title=escape(title),
        style=STYLE + _STYLE,
        head=verdict_header(judgement, title, facts, findings=findings),
        failures="",
        rows="".join(rows),
        legend="",
        clients="",
    )


def _by_workload(result: Perturbation) -> dict[str, list[Tried]]:
    plans: dict[str, list[Tried]] = {}
    for tried in result.tried:
        plans.setdefault(tried.workload, []).append(tried)
    return plans


def as_junit(result: Perturbation, files: Sequence[Path | None], judgement: Judgement) -> str:
    """Return JUnit XML: a failed test for each finding, and a suite of plans for each workload.

    The suites have only the plans that have held; the others are among the findings or warnings.
    """
    findings = [
        Case(
            finding.perturbed.text,
            "failure" if finding.fails else "skipped",
            finding.outcome.signature if finding.fails else _title(finding),
            "\n".join((finding.outcome.violations[0].text, *_details(finding, file))),
            classname=finding.outcome.scenario.name,
        )
        for finding, file in zip(result.found, files, strict=True)
    ]
    workloads = (
        (workload, [Case(plan.text) for plan in plans if plan.is_judged and not plan.signature])
        for workload, plans in _by_workload(result).items()
    )
    return junit_xml("kactors perturb", [("findings", findings), *workloads], judgement)
