"""A result as text: for the terminal, as Markdown, and as JUnit XML."""

import re
from collections.abc import Iterator, Sequence
from textwrap import indent, wrap
from typing import Final

from kactors.api.objects import Object
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.report import wording
from kactors.resilience.report.places import from_top, place_of
from kactors.resilience.report.result import Result
from kactors.resilience.runs.events import ALL_EVENTS
from kactors.resilience.terms import INSTALL
from kactors.scenario.manifest_files import Origin
from kactors.search.junit import Case, junit_xml

_WIDTH: Final = 96
_MARKUP: Final = re.compile(r"[\\`*_\[\]<>|&#~$@]")


def table_lines(result: Result) -> Iterator[str]:
    """Yield the answer and the table, which are known before the search for fixes."""
    yield f"{result.name}: {result.judgement.headline}"
    yield wording.answer(result)
    if result.new_assumptions:
        yield ""
        yield f"{wording.NEWLY_ASSUMED}:"
    for sentence in wording.new_assumptions(result):
        yield from _wrapped(sentence, "- ")
    if not result.workloads:
        return
    yield ""
    yield from _aligned(_table(result, mark="*"))
    yield ""
    legend = wording.legend(result)
    if result.findings:
        legend += " A * marks a finding."
    yield from _wrapped(legend)
    yield from wording.regressions(result)


def finding_lines(result: Result, *, suggests_patches: bool = True) -> Iterator[str]:
    """Yield the findings with their fixes, and what they rest on.

    Args:
        suggests_patches: False if the user has given ``--patches`` already, or cannot give it.
    """
    was_brief = False
    for number, group in enumerate(result.groups, 1):
        first = group[0]
        if not (was_brief and first.is_brief):
            yield ""
        if was_brief := first.is_brief:
            yield from _wrapped(_brief_text(result, group), f"{number}. ")
        else:
            yield from _wrapped(wording.heading(group), f"{number}. ")
            yield from (f"   {line}" for line in _details(result, group))
        for line in wording.id_lines(group):
            yield from _wrapped(line, "   ")
    for label, text in wording.remarked_findings(result):
        yield ""
        yield from _wrapped(text, f"{label}: ")
    yield ""
    if values := wording.values_file(result):
        yield from ("The values of all fixes:", *indent(values, "    ").splitlines(), "")
    if outlook := wording.outlook(result):
        if suggests_patches:
            outlook += " --patches DIR writes the fixes."
        yield from _wrapped(outlook)
    yield from _note_lines(result)


def _note_lines(result: Result) -> Iterator[str]:
    """Yield what the verdict rests on: the assumptions, the gaps, the warnings and the cluster."""
    if result.assumptions:
        yield "Assumptions:"
    for sentence in result.assumptions:
        yield from _wrapped(sentence, "- ")
    for warning in result.judgement.warnings:
        yield from _wrapped(warning.with_id, f"{warning.kind}: ")
    for warning in result.judgement.accepted_warnings:
        yield from _wrapped(warning.with_id, "accepted: ")
    yield wording.conditions(result)


def _brief_text(result: Result, group: Sequence[Finding]) -> str:
    """Return a finding as one paragraph, with its fix and the conditions of that fix."""
    text = f"{wording.heading(group)}."
    if any(finding.fix for finding in group):
        text += f" {wording.fix_text(result, group)} {wording.caveats(result, group)}"
    return text


def _wrapped(text: str, prefix: str = "") -> list[str]:
    """Return the lines of a paragraph; names stay whole, so that they can be copied."""
    return wrap(
        text,
        _WIDTH,
        initial_indent=prefix,
        subsequent_indent=" " * len(prefix),
        break_on_hyphens=False,
        break_long_words=False,
    )


def _details(result: Result, group: Sequence[Finding]) -> Iterator[str]:
    """Yield the details of a finding, with the explanation and the patch of only one workload."""
    for effect in wording.effects(group):
        yield from _wrapped(effect, "- " if group[1:] else "")
    for margin, text in group[0].impacts[0].explanation.columns():
        yield from _wrapped(text, margin)
    yield from _wrapped(f"{wording.fix_text(result, group)} {wording.caveats(result, group)}")
    patched = [finding for finding in group if finding.fix and not finding.values]
    shown = [finding for finding in group if finding not in patched[1:]]
    yield from indent(wording.patch_text(result, shown), "    ").splitlines()


def _table(result: Result, *, mark: str) -> list[list[str]]:
    rows = [["workload", *result.trial.columns]]
    for workload in result.workloads:
        row, cells = result.trial.row(workload.label), [workload.label]
        for event in result.trial.columns:
            if event not in row:
                cells.append("-")
                continue
            halves = (wording.outage_text(row[event]), wording.share_text(row[event]))
            cell = ", ".join(filter(None, halves))
            if result.marks_in(workload.label, event):
                cell = mark + cell
            cells.append(cell)
        rows.append(cells)
    return rows


def _aligned(rows: list[list[str]]) -> Iterator[str]:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for name, *cells in rows:
        columns = (cell.rjust(width) for cell, width in zip(cells, widths[1:], strict=True))
        yield "  ".join((name.ljust(widths[0]), *columns))


def markdown(result: Result, application: Origin | None = None) -> str:
    """Return a summary for a pull request, in which the details of the findings are folded.

    Args:
        application: the place that defines the release, if it is one of several.
    """
    header, *rows = _table(result, mark="!")
    lines = [f"### {escaped(f'{result.name}: {result.judgement.headline}')}", ""]
    lines += [escaped(wording.answer(result)), ""]
    if assumed := [f"- {escaped(sentence)}" for sentence in wording.new_assumptions(result)]:
        lines += [f"{wording.NEWLY_ASSUMED}:", "", *assumed, ""]
    lines += [f"| {' | '.join(header)} |", "|---|" + "--:|" * len(result.trial.columns)]
    for name, *cells in rows:
        marked = (f"**{cell[1:]}**" if cell.startswith("!") else cell for cell in cells)
        lines.append(f"| {' | '.join((escaped(name), *marked))} |")
    lines += ["", f"{wording.legend(result)} Cells with a finding are bold.", ""]
    for sentence in wording.regressions(result):
        lines += [escaped(sentence), ""]
    for workload in result.worse_workloads:
        remedy = wording.regression_remedy(result, workload.label)
        places = _places(result, [workload.manifest], application)
        lines += [escaped(" ".join((f"{workload.label}:", *places, remedy))), ""]
    for number, group in enumerate(result.groups, 1):
        places = _places(result, [finding.subject for finding in group], application)
        lines += _markdown_finding(result, number, group, places)
    # What decides the verdict is not folded.
    gaps = [("gap", gap.with_id) for gap in result.judgement.gaps]
    for label, text in (*wording.remarked_findings(result), *gaps):
        lines += [f"**{label.capitalize()}:** {escaped(text)}", ""]
    warnings = [one for one in result.judgement.warnings if one.kind == "warning"]
    notes = [*result.assumptions, *(f"Warning: {one.with_id}" for one in warnings)]
    notes += [f"Accepted: {one.with_id}" for one in result.judgement.accepted_warnings]
    if values := wording.values_file(result):
        lines += ["The values of all fixes:", "", *_fenced(values), ""]
    lines += [escaped(wording.outlook(result)), ""]
    summary = f"Assumptions and warnings ({len(warnings)})"
    lines += folded(
        summary, [f"- {escaped(text)}" for text in (*notes, wording.conditions(result))]
    )
    return "\n".join(lines)


def _places(result: Result, objects: Sequence[Object], application: Origin | None) -> list[str]:
    """Return a sentence with the files and lines of objects; none for standard input."""
    places = (place_of(result, obj, application) for obj in objects)
    texts = [f"{from_top(file).as_posix()}:{line}" for file, line in places if file.is_file()]
    if not texts:
        return []
    return [f"In {', '.join(dict.fromkeys(texts))}."]


def _markdown_finding(
    result: Result, number: int, group: Sequence[Finding], places: Sequence[str]
) -> list[str]:
    title = f"{number}\\. {escaped(wording.heading(group))}"
    facts = (*wording.effects(group), *places, *wording.id_lines(group))
    summary = [*(f"- {escaped(fact)}" for fact in facts), ""]
    summary += [escaped(f"{wording.fix_text(result, group)} {wording.caveats(result, group)}"), ""]
    details = [
        f"- {escaped(' '.join(line.split()))}" for line in group[0].impacts[0].explanation.lines()
    ]
    if patch := wording.patch_text(result, group):
        details += ["", *_fenced(patch)]
    is_aside = result.regressions is not None and not any(map(result.is_to_blame, group))
    if group[0].is_brief or is_aside:
        return [title, "", *folded("Details", [*summary, *details])]
    fold = folded("What happens, and the fix", details) if details else []
    return [f"**{title}**", "", *summary, *fold]


def escaped(text: str) -> str:
    """Return a text that Markdown shows as it is, on one line."""
    return _MARKUP.sub(lambda match: f"\\{match[0]}", " ".join(text.split()))


def _fenced(text: str) -> list[str]:
    fence = "`" * max(3, 1 + max(map(len, re.findall("`+", text)), default=0))
    return [f"{fence}yaml", text.rstrip(), fence]


def folded(summary: str, lines: list[str]) -> list[str]:
    """Return lines of Markdown that show only after a click on a summary."""
    return [f"<details><summary>{summary}</summary>", "", *lines, "", "</details>", ""]


def junit(result: Result) -> str:
    """Return JUnit XML with a suite for each workload, and a test in it for each event."""
    return junit_xml(f"kactors run {result.name}", suites(result), result.judgement)


def suites(result: Result) -> list[tuple[str, list[Case]]]:
    """Return the tests of JUnit for each workload."""
    labels = [*(load.label for load in result.workloads), *(f.workload for f in result.findings)]
    return [(label, list(_cases(result, label))) for label in dict.fromkeys(labels)]


def _cases(result: Result, label: str) -> Iterator[Case]:
    new = [f for f in result.findings if f.workload == label and result.fails(f)]
    events = {*(event for finding in new for event in finding.events), *result.trial.row(label)}
    for event in filter(events.__contains__, (INSTALL, *ALL_EVENTS)):
        shown = [finding for finding in new if event in finding.events]
        messages = [notice.with_id for finding in shown for notice in finding.notices]
        if (label, event) in result.failing_cells:
            messages.append(result.regression(label, event).with_id)
        details = "\n\n".join("\n".join(_details(result, [finding])) for finding in shown)
        yield Case(event, "failure" if messages else "passed", "; ".join(messages), details)
