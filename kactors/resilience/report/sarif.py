"""A result in SARIF 2.1.0, from which code scanning annotates the files of a release.

Source: GitHub's "SARIF support for code scanning", which asks for more than the schema does.
"""

import json
import os
import re
from collections.abc import Iterable, Iterator
from hashlib import sha256
from itertools import starmap
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from kactors import __version__
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Judgement
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.diagnosis.remarks import is_among
from kactors.resilience.inputs.release import Workload
from kactors.resilience.report import wording
from kactors.resilience.report.places import from_top, place_of, subject_of, text_of
from kactors.resilience.report.result import Result
from kactors.resilience.runs.events import ALL_EVENTS
from kactors.resilience.terms import Cause
from kactors.scenario.manifest_files import Origin

#: The rules for the results that have no cause of the table.
_OTHER_RULES: Final = {
    "worse-than-baseline": "An event harms a workload more than in the baseline.",
    "workloads-gone": "An application has lost all its workloads.",
    "application-removed": "An application is removed or renamed, and its data may be pruned.",
    "crd-not-satisfied": "An object of Flux or Argo CD lacks required fields.",
    "dependency-cycle": "An object of Flux depends on itself.",
    "fields-dropped": "An object has fields that its schema lacks.",
    "invalid-hook": "A hook of a rollback or a deletion is invalid.",
    "removed-by-upgrade": "The new release lacks a port of the old one.",
    "source-not-found": "The cluster lacks a source or a dependency that Flux refers to.",
    "variable-not-resolved": "A variable of Flux or Argo CD is unset or malformed.",
    "not-checked": "An application could not be checked, so the change does not pass.",
}
_SUPPRESSION: Final = {"kind": "external", "justification": "--accept"}


def sarif(result: Result) -> str:
    """Return the findings of the release as it is, each at the object that has to change."""
    return log_of(result.judgement, results_of(result), wording.regressions(result))


def results_of(result: Result, application: Origin | None = None) -> list[Object]:
    """Return an entry for each finding, and for each workload that is worse than the baseline.

    Args:
        application: the place that defines the release, if it is one of several.
    """
    findings = [finding for finding in result.findings if not finding.was_hidden]
    return [
        *(dict(_fields(result, finding, application)) for finding in findings),
        *(_regression(result, workload, application) for workload in result.worse_workloads),
        *(_remarked(result, finding, application) for finding in result.remarked_findings),
    ]


def log_of(judgement: Judgement, results: list[Object], notes: Iterable[str] = ()) -> str:
    """Return the file for some results."""
    rules = [*map(_rule, Cause), *starmap(_other_rule, _OTHER_RULES.items())]
    notifications = [("warning", text) for text in (judgement.reason, *notes) if text]
    levels = {"gap": "error", "warning": "warning"}
    notifications += ((levels[remark.kind], remark.with_kind) for remark in judgement.warnings)
    invocation = {
        "executionSuccessful": judgement.verdict != "inconclusive",
        "toolExecutionNotifications": [
            {"level": level, "message": {"text": _escaped(text)}} for level, text in notifications
        ],
    }
    # SARIF wants these on all results or on none.
    for key, default in (("suppressions", []), ("baselineState", "new")):
        if any(key in result for result in results):
            results = [result | {key: result.get(key, default)} for result in results]
    run = {
        "tool": {"driver": {"name": "kactors", "version": __version__, "rules": rules}},
        "invocations": [invocation],
        "results": results,
    }
    schema = "https://json.schemastore.org/sarif-2.1.0.json"
    return json.dumps({"$schema": schema, "version": "2.1.0", "runs": [run]}, indent=2) + "\n"


def error_at(origin: Origin, rule: str, subject: str, text: str) -> Object:
    """Return an entry with the level ``error`` at a line of a file."""
    return _error(rule, subject, text, {"physicalLocation": _physical_location(origin)})


def _error(rule: str, subject: str, text: str, location: Object) -> Object:
    return {
        "ruleId": rule,
        "level": "error",
        "message": {"text": _escaped(text)},
        "locations": [location],
        "partialFingerprints": _fingerprints(f"{subject}:{rule}"),
    }


def _regression(result: Result, workload: Workload, application: Origin | None) -> Object:
    label = workload.label
    cells = {event: text for (one, event), text in result.failing_cells.items() if one == label}
    effects = "; ".join(f"in {ALL_EVENTS[event]}, {text}" for event, text in cells.items())
    ids = ", ".join(result.regression(label, event).id for event in cells)
    prefix = f"{result.name}: " if application else ""
    sentences = (
        f"{prefix}{label} is worse than the baseline: {effects}.",
        wording.regression_remedy(result, label),
        f"For --accept: {ids}",
    )
    location = _location(result, workload.manifest, application)
    return _error("worse-than-baseline", prefix + label, " ".join(sentences), location)


def _remarked(result: Result, finding: Notice, application: Origin | None) -> Object:
    """Return the entry for a finding that has no place in the table."""
    prefix, standing = f"{result.name}: " if application else "", result.remarked_findings[finding]
    place = place_of(result, subject_of(result, finding), application)
    text = f"{prefix}{finding}. For --accept: {finding.id}"
    entry = error_at(place, finding.code, prefix + finding.id, text)
    entry["level"] = {"finding": "error", "tolerated": "warning", "accepted": "note"}[standing]
    if result.regressions is not None:
        entry["baselineState"] = "unchanged" if is_among(finding, result.earlier) else "new"
    if standing == "accepted":
        entry["suppressions"] = [_SUPPRESSION]
    return entry


def _other_rule(name: str, text: str) -> Object:
    return {
        "id": name,
        "shortDescription": {"text": wording.capitalized(name.replace("-", " "))},
        "fullDescription": {"text": text},
        "help": {"text": "The message has the cause and the remedy."},
    }


def _rule(cause: Cause) -> Object:
    name = wording.capitalized(cause.replace("-", " "))
    full = f"kactors installed the release in a simulated cluster, and found the cause {cause}."
    advice = (
        f"The table of causes in docs/reference/charts.md of kactors explains {cause}. "
        "If you intend it, give the id of the finding to --accept."
    )
    return {
        "id": cause.value,
        "shortDescription": {"text": name},
        "fullDescription": {"text": full},
        "help": {"text": advice},
    }


def _fields(
    result: Result, finding: Finding, application: Origin | None
) -> Iterator[tuple[str, Any]]:
    # Two clusters may deploy the same line.
    prefix = f"{result.name}: " if application else ""
    group = [finding]
    sentences = (
        f"{prefix}{wording.title(finding)}.",
        *wording.effects(group),
        wording.whole_fix_text(result, finding),
    )
    properties = {"severity": finding.severity.value, "category": finding.category}
    yield "ruleId", finding.cause.value
    yield "level", _level(result, finding)
    yield "message", {"text": _escaped(" ".join((*sentences, *wording.id_lines(group))))}
    yield "locations", [_location(result, finding.subject, application)]
    yield "partialFingerprints", _fingerprints(prefix + ":".join(filter(None, finding.key)))
    ids = [notice.id for notice in finding.notices]
    yield "properties", properties | {"events": finding.events, "ids": ids}
    if result.regressions is not None:
        yield "baselineState", "unchanged" if finding.is_known else "new"
    if finding.is_accepted:
        yield "suppressions", [_SUPPRESSION]


def _fingerprints(key: str) -> Object:
    # GitHub reads only the second. One made from the line would merge the findings of a line.
    digest = f"{sha256(key.encode(errors='replace')).hexdigest()[:16]}:1"
    return {"workloadAndCause/v1": key, "primaryLocationLineHash": digest}


def _level(result: Result, finding: Finding) -> str:
    """Return ``error`` only for what fails the check, since GitHub ignores suppressions."""
    if finding.is_brief:
        return "note"
    return "error" if result.is_to_blame(finding) else "warning"


def _location(result: Result, obj: Object, application: Origin | None) -> Object:
    return {
        "logicalLocations": [{"name": f"{obj['kind']}/{name_of(obj)}"}],
        "physicalLocation": _physical_location(place_of(result, obj, application)),
    }


def _physical_location(origin: Origin) -> Object:
    file, line = origin
    length = len("".join(text_of(file).split("\n")[line - 1 : line]).rstrip())
    region = {"startLine": line, "startColumn": 1, "endLine": line, "endColumn": length + 1}
    return {"artifactLocation": {"uri": _uri(file)}, "region": region}


def _escaped(text: str) -> str:
    """Return a text in which SARIF finds no link and no placeholder."""
    return re.sub(r"[\\\[\]]", r"\\\g<0>", text).replace("{", "{{").replace("}", "}}")


def _uri(file: Path) -> str:
    path = from_top(file)
    return path.as_uri() if path.is_absolute() else quote(os.fsencode(path.as_posix()))
