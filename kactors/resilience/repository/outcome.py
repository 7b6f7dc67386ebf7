"""The result of the check of a repository: the status of each application, and the verdict."""

from collections import Counter
from collections.abc import Sequence
from enum import StrEnum
from functools import cached_property
from pathlib import Path
from textwrap import shorten
from typing import Any, Final, NamedTuple

import attrs

from kactors.api.objects import Object
from kactors.console.plain_text import counted, listed
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, Judgement, judge
from kactors.resilience.report import sarif, text
from kactors.resilience.report.result import Result
from kactors.scenario.manifest_files import Origin
from kactors.search.junit import Case

#: The verdict quotes this many characters of the reason why an application was not checked.
_PROBLEM_LENGTH_MAX: Final = 200


class Status(StrEnum):
    """What became of an application."""

    CHECKED = "checked"
    UNCHANGED = "unchanged"
    WITHOUT_WORKLOADS = "without workloads"
    REMOVED = "removed"
    NOT_CHECKED = "not checked"


class Report(NamedTuple):
    """The result of one check in each format, which is far smaller than the result itself."""

    judgement: Judgement
    json: Object
    markdown: str
    sarif: list[Object]
    suites: list[tuple[str, list[Case]]]

    @classmethod
    def of(cls, result: Result, origin: Origin) -> "Report":
        """Return the report about the application that is defined at a place."""
        return cls(
            result.judgement,
            result.as_json(),
            text.markdown(result, origin),
            sarif.results_of(result, origin),
            text.suites(result),
        )


@attrs.frozen
class Entry:
    """One application in the list.

    Attributes:
        reason: why it has its status, with the remedy if it was not checked.
        former: its name in the old version, if that was another.
        parent: the deployer that has kept it from being checked, whose row stands for it.
        notice: what its status means for the verdict; the reason has its text.
        remarks: further findings and gaps, which its report lacks.
    """

    name: str
    origin: Origin
    status: Status
    reason: str = ""
    former: str = attrs.field(default="", kw_only=True)
    parent: str = attrs.field(default="", kw_only=True)
    report: Report | None = attrs.field(default=None, kw_only=True)
    notice: Notice | None = attrs.field(default=None, kw_only=True)
    remarks: tuple[Notice, ...] = attrs.field(default=(), kw_only=True)

    @property
    def notices(self) -> list[Notice]:
        """All that it contributes to the verdict besides its report."""
        remarks = (_of(self.name, remark) for remark in self.remarks)
        return [*filter(None, [self.notice]), *remarks]

    @property
    def note(self) -> str:
        """The reason and the former name."""
        return "; ".join(filter(None, (self.former and f"it was {self.former}", self.reason)))


@attrs.frozen(kw_only=True, slots=False)
class Outcome:
    """The answer to whether all applications below a folder survive a change.

    Attributes:
        top: the folder to which the paths of the applications are relative.
        previous: the value of ``--from``.
        warnings: those that are about no single application.
    """

    root: str
    top: Path
    previous: str
    entries: Sequence[Entry]
    warnings: Sequence[Notice]
    acceptance: Acceptance
    strict: bool
    interrupted: bool = False
    out_of_time: bool = False

    @cached_property
    def children(self) -> Counter[str]:
        """For each deployer that was not checked, the number of applications that it holds up."""
        return Counter(entry.parent for entry in self.entries if entry.parent)

    @property
    def rows(self) -> list[Entry]:
        """The entries that people see, the most urgent first."""
        rows = (entry for entry in self.entries if not entry.parent)
        return sorted(rows, key=self.urgency_of, reverse=True)

    @cached_property
    def judgement(self) -> Judgement:
        """The verdict, with the notices of all applications."""
        reports = {entry.name: entry.report.judgement for entry in self.entries if entry.report}
        unchecked = [entry for entry in self.rows if entry.status is Status.NOT_CHECKED]
        undecided = [name for name, one in reports.items() if one.verdict == "inconclusive"]
        not_checked = (
            f"not checked: {listed(entry.name for entry in unchecked)}; correct the problem that "
            "is listed for each, and run the check again"
        )
        if unchecked:
            problem = shorten(unchecked[0].reason, _PROBLEM_LENGTH_MAX, placeholder=" ...")
            not_checked += f" ({unchecked[0].name}: {problem})"
        no_verdict = f"no verdict for {listed(undecided)}"
        if undecided:
            first = undecided[0]
            no_verdict += f" ({first}: {reports[first].reason})"
        evidence = (
            Evidence(
                "application-found",
                f"{self.root} has no application: give a folder with charts, kustomizations or "
                "manifests",
                bool(self.entries),
            ),
            Evidence("applications-checked", not_checked, not unchecked),
            Evidence("applications-judged", no_verdict, not undecided),
        )
        # The row of an application shows its findings, so they count as failures of runs.
        notices = [notice for entry in self.entries for notice in entry.notices]
        findings = [notice for notice in notices if notice.kind == "finding"]
        for name, own in reports.items():
            findings += (_of(name, one) for one in own.findings if one not in own.remarked_findings)
        warnings = [*self.warnings, *(notice for notice in notices if notice.kind != "finding")]
        warnings += (_of(name, one) for name in reports for one in reports[name].remarks)
        return judge(
            Coverage(evidence=evidence),
            findings=findings,
            warnings=warnings,
            acceptance=self.acceptance,
            interrupted=self.interrupted,
            out_of_time=self.out_of_time,
            strict=self.strict,
            reports_unused=False,
        )

    @property
    def own_warnings(self) -> list[Notice]:
        """The gaps and warnings that neither the list nor the result of an application shows."""
        return [warning for warning in self.warnings if warning in self.judgement.warnings]

    @property
    def headline(self) -> str:
        """The verdict, with what was checked."""
        since = f" --from {self.previous}" if self.previous else ""
        return f"{self.root} --all{since}: {self.judgement.headline}"

    @property
    def counts(self) -> str:
        """The number of applications with each status."""
        counts = Counter(entry.status for entry in self.entries)
        parts = ", ".join(f"{counts[status]} {status}" for status in Status if counts[status])
        total = counted(len(self.entries), "application")
        return f"{total}: {parts}." if parts else f"{total}."

    def verdict_of(self, entry: Entry) -> str | None:
        """Return the verdict that an application contributes; None if it has none."""
        kinds = {notice.kind for notice in self.open_notices(entry)}
        own = entry.report.judgement.verdict if entry.report else None
        if "finding" in kinds or own == "violated":
            return "violated"
        return "inconclusive" if "gap" in kinds or entry.status is Status.NOT_CHECKED else own

    def open_notices(self, entry: Entry) -> list[Notice]:
        """Return the notices of an application, besides its report, that are not accepted."""
        return [notice for notice in entry.notices if not self.acceptance.accepts(notice)]

    def urgency_of(self, entry: Entry) -> tuple[int, int, bool, bool]:
        """Return a key that is greater for an application that people should look at sooner."""
        rank = (None, "held", "inconclusive", "violated").index(self.verdict_of(entry))
        return (
            rank,
            self.children[entry.name],
            entry.status is not Status.UNCHANGED,
            bool(entry.note),
        )

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of ``kactors run ROOT --all --json``; see the manual."""
        applications = [
            {
                "name": entry.name,
                "file": entry.origin.file.as_posix(),
                "line": entry.origin.line,
                "status": entry.status.value,
                "reason": entry.reason or None,
                "former_name": entry.former or None,
                "verdict": self.verdict_of(entry),
                "result": entry.report and entry.report.json,
            }
            for entry in self.entries
        ]
        given = {"root": self.root, "from": self.previous or None}
        return {**given, **self.judgement.as_json(), "applications": applications}


def _of(application: str, notice: Notice) -> Notice:
    return notice.reworded(f"{application}: {notice}")
