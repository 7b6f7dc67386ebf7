"""The results of a campaign as JUnit XML, which CI systems display."""

import re
from typing import Final
from xml.etree import ElementTree as ET

from kactors.evidence.verdict import Judgement
from kactors.search.campaign import Campaign, Result

#: Characters that XML cannot hold.
_UNFIT: Final = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def as_junit(
    campaign: Campaign, command: str = "kactors hunt", judgement: Judgement | None = None
) -> str:
    """Return JUnit XML with a suite for each scenario, and a test in it for each seed.

    If there are warnings, or the verdict is inconclusive, a last suite named ``not tested`` has a
    skipped test for each warning and an error for the verdict.
    """
    root = ET.Element("testsuites", name=command)
    for scenario, results in campaign.by_scenario().items():
        suite = ET.SubElement(
            root,
            "testsuite",
            name=xml_text(scenario),
            tests=str(len(results)),
            failures=str(sum(bool(result.signature) for result in results)),
            time=f"{sum(result.wall_s for result in results):.3f}",
        )
        for result in results:
            _add_run(suite, campaign, result)
    if judgement is not None:
        add_untested(root, judgement)
    ET.indent(root)
    return ET.tostring(root, encoding="unicode", xml_declaration=True) + "\n"


def _add_run(suite: ET.Element, campaign: Campaign, result: Result) -> None:
    case = ET.SubElement(
        suite,
        "testcase",
        classname=xml_text(result.scenario),
        name=f"{campaign.unit} {result.seed}",
        time=f"{result.wall_s:.3f}",
    )
    if result.signature:
        _add_failure(case, campaign, result)
    if result.detail:
        properties = ET.SubElement(case, "properties")
        ET.SubElement(properties, "property", name="detail", value=result.detail)
        if result.exact_because:
            reason = xml_text(result.exact_because)
            ET.SubElement(properties, "property", name="exact_because", value=reason)


def _add_failure(case: ET.Element, campaign: Campaign, result: Result) -> None:
    failure = campaign.failures[result.scenario, result.signature]
    parts = [result.text, failure.run.why, failure.again]
    if result.seed != failure.run.seed:
        parts[1:] = [f"{campaign.unit} {failure.run.seed} fails in the same way: {failure.again}"]
    element = ET.SubElement(case, "failure", message=xml_text(result.signature))
    element.text = xml_text("\n".join(filter(None, parts)))


def add_untested(root: ET.Element, judgement: Judgement) -> None:
    """Add a suite with the warnings of a verdict and its reason, if it has any."""
    if not judgement.warnings and not judgement.reason:
        return
    # Properties and system-out would also hold the warnings, but most CI systems hide both.
    entries = [("skipped", f"warning: {warning}") for warning in judgement.warnings]
    if judgement.reason:
        entries.insert(0, ("error", f"inconclusive: {judgement.reason}"))
    suite = ET.SubElement(
        root,
        "testsuite",
        name="not tested",
        tests=str(len(entries)),
        failures="0",
        errors=str(int(bool(judgement.reason))),
        skipped=str(len(judgement.warnings)),
    )
    for tag, sentence in entries:
        text = xml_text(sentence)
        case = ET.SubElement(suite, "testcase", classname="not tested", name=text)
        ET.SubElement(case, tag, message=text)


def xml_text(text: str) -> str:
    """Return a text without the characters that XML cannot hold."""
    return _UNFIT.sub("\ufffd", text)
