"""JUnit XML, which CI systems display: the writer, and the form of a campaign.

Source: jenkinsci/xunit-plugin junit-10.xsd, the schema by which Jenkins validates the files.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final, Literal
from xml.etree import ElementTree as ET

import attrs

from kactors.console.terminal_text import printable
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Judgement, accept_line
from kactors.search.campaign import Campaign, Result

#: The characters that `printable` keeps, but XML cannot hold.
_UNFIT: Final = re.compile("[\ufffe\uffff]")


@attrs.frozen
class Case:
    """One test of a suite.

    Attributes:
        message: the reason for its status, in one line.
        details: the longer explanation of its status.
        output: other facts about it. The schema allows no properties in a test.
        classname: the name under which CI systems list it; by default that of its suite.
    """

    name: str
    status: Literal["passed", "failure", "error", "skipped"] = "passed"
    message: str = ""
    details: str = ""
    output: str = ""
    seconds: float | None = None
    classname: str = ""


def junit_xml(
    name: str, suites: Iterable[tuple[str, Sequence[Case]]], judgement: Judgement | None
) -> str:
    """Return JUnit XML for suites, each of which is a name and its tests.

    If there are gaps or warnings, or the verdict is inconclusive, a last suite named ``not tested``
    has a skipped test for each of them and an error for the verdict. Findings outside of runs are
    the failed tests of a suite named ``findings``, and accepted ones the skipped tests of a suite
    named ``accepted``.
    """
    suites = list(suites)
    if judgement is not None and judgement.remarked_findings:
        suites.append(("findings", list(map(_failed, judgement.remarked_findings))))
    if judgement is not None and judgement.accepted_findings:
        accepted = [Case(known.id, "skipped", known) for known in judgement.accepted_findings]
        suites.append(("accepted", accepted))
    if judgement is not None and (untested := _untested(judgement)):
        suites.append(("not tested", untested))
    counts = _counts([case for _, cases in suites for case in cases])
    del counts["skipped"]  # the schema has it only for a single suite
    root = ET.Element("testsuites", {"name": name, **counts})
    for suite_name, cases in suites:
        suite = ET.SubElement(root, "testsuite", {"name": suite_name, **_counts(cases)})
        for case in cases:
            names = {"classname": case.classname or suite_name, "name": case.name}
            test = ET.SubElement(suite, "testcase", names | _time([case]))
            if case.status != "passed":
                ET.SubElement(test, case.status, message=case.message).text = case.details
            if case.output:
                ET.SubElement(test, "system-out").text = case.output
    for element in root.iter():
        element.text = _xml_text(element.text or "")
        element.attrib = {key: _xml_text(value) for key, value in element.items()}
    ET.indent(root)
    return ET.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def _failed(finding: Notice) -> Case:
    return Case(finding.id, "failure", finding.partition("\n")[0], finding.with_id)


def _untested(judgement: Judgement) -> list[Case]:
    # Properties and system-out would also hold the warnings, but most CI systems hide both.
    reason = f"inconclusive: {judgement.reason}"
    cases = [Case(reason, "error", reason)] if judgement.reason else []
    for warning in judgement.warnings:
        text = f"{warning.kind}: {warning}"
        cases.append(Case(text, "skipped", text, accept_line(warning)))
    return cases


def _counts(cases: Sequence[Case]) -> dict[str, str]:
    statuses = Counter(case.status for case in cases)
    return {
        "tests": str(len(cases)),
        "failures": str(statuses["failure"]),
        "errors": str(statuses["error"]),
        "skipped": str(statuses["skipped"]),
    } | _time(cases)


def _time(cases: Sequence[Case]) -> dict[str, str]:
    times = [case.seconds for case in cases if case.seconds is not None]
    return {"time": f"{sum(times):.3f}"} if times else {}


def _xml_text(text: str) -> str:
    return _UNFIT.sub("\ufffd", printable(text))


def as_junit(
    campaign: Campaign, command: str = "kactors hunt", judgement: Judgement | None = None
) -> str:
    """Return JUnit XML with a suite for each scenario, and a test in it for each seed."""
    suites = (
        (scenario, [_case_of(campaign, result) for result in results])
        for scenario, results in campaign.by_scenario().items()
    )
    return junit_xml(command, suites, judgement)


def _case_of(campaign: Campaign, result: Result) -> Case:
    name = f"{campaign.unit} {result.seed}"
    facts = {"detail": result.detail, "exact_because": result.exact_because}
    output = "\n".join(f"{key}: {value}" for key, value in facts.items() if value)
    new = [finding for finding in result.findings if not campaign.acceptance.accepts(finding)]
    if not new:
        return Case(name, output=output, seconds=result.wall_s)
    first, *further = new
    failure = campaign.failures[result.scenario, first.id]
    parts = [first.with_id, failure.run.why, failure.again]
    if result.seed != failure.run.seed:
        parts[1:] = [f"{campaign.unit} {failure.run.seed} fails in the same way: {failure.again}"]
    parts += (f"Also: {other.with_id}" for other in further)
    details = "\n".join(filter(None, parts))
    return Case(name, "failure", failure.run.signature, details, output, result.wall_s)
