"""The outcome for a repository: for the terminal, as Markdown, as SARIF and as JUnit XML."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import chdir
from html import escape
from textwrap import indent, shorten
from typing import Any, Final, Literal

from kactors.console.plain_text import counted
from kactors.console.safe_output import write_baseline, write_text
from kactors.evidence.notice import Notice
from kactors.resilience.report import sarif as code_scanning
from kactors.resilience.report.text import escaped, folded
from kactors.resilience.repository.outcome import Entry, Outcome, Status
from kactors.search.junit import Case, junit_xml

#: A comment on GitHub may have 65,536 characters, and the summary of a step more.
_MARKDOWN_MAX: Final = 64_000
_NOTE_MAX: Final = 600
_TESTS: Final[Mapping[str | None, Literal["passed", "failure", "error", "skipped"]]] = {
    "held": "passed",
    "violated": "failure",
    "inconclusive": "error",
    None: "skipped",
}


def _status(outcome: Outcome, entry: Entry) -> str:
    verdict = outcome.verdict_of(entry)
    is_implied = verdict is None or entry.status is Status.NOT_CHECKED
    return entry.status if is_implied else f"{entry.status}, {verdict}"


def _note(outcome: Outcome, entry: Entry) -> str:
    """Return why an application has its status, and a line for each of its further remarks."""

    def label(notice: Notice) -> str:
        return "accepted" if outcome.acceptance.accepts(notice) else notice.kind

    note = entry.note
    if entry.notice:
        note = f"{label(entry.notice)}: {note} [{entry.notice.id}]"
    remarks = (f"{label(remark)}: {remark.with_id}" for remark in entry.remarks)
    return "\n".join(filter(None, (*remarks, note)))


def _children(outcome: Outcome, entry: Entry) -> list[str]:
    """Return what stands for the applications that a deployer holds up, if there are any."""
    count = outcome.children[entry.name]
    if not count:
        return []
    return [f"{counted(count, 'application')} that it deploys"]


def lines(outcome: Outcome) -> Iterator[str]:
    """Yield the list of the applications and the verdict, which follow the single results."""
    statuses = {entry.name: _status(outcome, entry) for entry in outcome.entries}
    width = max(map(len, statuses.values()), default=0)
    for entry in sorted(outcome.rows, key=outcome.urgency_of):  # the end of a log is read first
        yield f"{statuses[entry.name]:{width}}  {entry.name}"
        yield from indent(_note(outcome, entry), " " * (width + 4)).splitlines()
        yield from (f"{Status.NOT_CHECKED:{width}}  {text}" for text in _children(outcome, entry))
    yield from (warning.with_kind for warning in outcome.own_warnings)
    yield from (outcome.counts, outcome.headline)


def _row(outcome: Outcome, entry: Entry) -> str:
    note = shorten(_note(outcome, entry), _NOTE_MAX, placeholder=" ...")
    if outcome.verdict_of(entry) and (
        entry.remarks or not entry.report
    ):  # a report has its own places
        note = f"In {entry.origin.file.as_posix()}:{entry.origin.line}: {note}"
    row = f"| {escaped(entry.name)} | {_status(outcome, entry)} | {escaped(note)} |"
    return row + "".join(f"\n| {t} | {Status.NOT_CHECKED} | |" for t in _children(outcome, entry))


def markdown(outcome: Outcome) -> str:
    """Return a summary for a pull request. If it is too long, the least urgent parts are cut."""
    entries = outcome.rows
    quiet = [
        entry for entry in entries if entry.status is Status.UNCHANGED and not _note(outcome, entry)
    ]
    rows = [_row(outcome, entry) for entry in entries if entry not in quiet]
    parts = [f"## {escaped(outcome.headline)}\n\n{outcome.counts}\n"]
    if rows:
        parts += ["| application | status | note |\n|---|---|---|", *rows]
    parts += (f"\n{one.kind.title()}: {escaped(one.with_id)}" for one in outcome.own_warnings)
    for entry in entries:
        if entry.report and outcome.verdict_of(entry) == "held":
            # HTML does not know the escapes of Markdown.
            title = escape(" ".join(entry.name.split()))
            parts.append("\n" + "\n".join(folded(title, [entry.report.markdown])))
        elif entry.report:
            parts.append(f"\n{entry.report.markdown}")
    if quiet:
        names = [f"- {escaped(entry.name)}" for entry in quiet]
        parts.append("\n" + "\n".join(folded(f"Unchanged ({len(quiet)})", names)))
    kept, room = [], _MARKDOWN_MAX
    for part in parts:
        if (size := len(part.encode(errors="replace")) + 1) <= room:
            kept.append(part)
            room -= size
    if missing := len(parts) - len(kept):
        kept.append(
            f"\nGitHub has no room for {counted(missing, 'more part')} of this summary. The "
            "command's text and `--json` have all."
        )
    return "\n".join(kept) + "\n"


def sarif(outcome: Outcome) -> str:
    """Return the findings of all applications, and an error for each that lacks a verdict."""
    results = []
    for entry in outcome.rows:
        verdict, text = outcome.verdict_of(entry), f"{entry.name}: {_note(outcome, entry)}"
        if entry.report:
            results += entry.report.sarif
        if entry.report and entry.report.judgement.verdict == "inconclusive":
            text = f"{entry.name}: {entry.report.judgement.headline}"
        findings = [one for one in outcome.open_notices(entry) if one.kind == "finding"]
        rules = ["not-checked"] if verdict == "inconclusive" else [one.code for one in findings]
        with chdir(outcome.top):
            for rule in dict.fromkeys(rules):
                results.append(code_scanning.error_at(entry.origin, rule, entry.name, text))
    return code_scanning.log_of(outcome.judgement, results)


def junit(outcome: Outcome) -> str:
    """Return a suite with a test for each application, and the suites of their workloads."""
    cases: list[Case] = []
    suites: list[tuple[str, list[Case]]] = []
    for entry in outcome.entries:
        verdict, message = (
            outcome.verdict_of(entry),
            f"{_status(outcome, entry)}: {_note(outcome, entry)}",
        )
        if entry.report:
            suites += ((f"{entry.name}: {name}", tests) for name, tests in entry.report.suites)
        cases.append(Case(entry.name, _TESTS[verdict], message.rstrip(": ")))
    name = f"kactors run {outcome.root} --all"
    return junit_xml(name, [("applications", cases), *suites], outcome.judgement)


def write_files(outcome: Outcome, options: Mapping[str, Any]) -> None:
    """Write every file that the options ask for."""
    writers: dict[str, Callable[[Outcome], str]] = {
        "junit": junit,
        "markdown": markdown,
        "sarif": sarif,
    }
    for name, writer in writers.items():
        if options[name] is not None:
            write_text(writer(outcome), options[name])
    is_whole = not outcome.interrupted and not any(
        entry.status is Status.UNCHANGED or outcome.verdict_of(entry) == "inconclusive"
        for entry in outcome.entries
    )
    write_baseline(
        outcome.as_json(),
        options["json_file"],
        options["baseline"],
        lack="" if is_whole else "not all applications were checked",
    )
