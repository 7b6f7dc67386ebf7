"""A result in SARIF 2.1.0, from which code scanning annotates the files of a release.

Source: GitHub's "SARIF support for code scanning", which asks for more than the schema does.
"""

import json
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from hashlib import sha256
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

from kactors import __version__
from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.report import wording
from kactors.resilience.report.result import Result
from kactors.resilience.terms import Cause
from kactors.scenario.manifest_files import Origin

_NAME: Final = re.compile(r"^ +name: *(.*)", re.MULTILINE)
_ACTION: Final = re.compile(r"\{\{.*?\}\}")


def sarif(result: Result) -> str:
    """Return the findings of the release as it is, each at the object that has to change."""
    findings = [finding for finding in result.findings if not finding.was_hidden]
    rules = list(map(_rule, Cause))
    judgement = result.judgement
    warnings = [warning.with_id for warning in judgement.warnings]
    invocation = {
        "executionSuccessful": judgement.verdict != "inconclusive",
        "toolExecutionNotifications": [
            {"level": "warning", "message": {"text": _escaped(text)}}
            for text in (judgement.reason, *wording.regressions(result), *warnings)
            if text
        ],
    }
    run = {
        "tool": {"driver": {"name": "kactors", "version": __version__, "rules": rules}},
        "invocations": [invocation],
        "results": [dict(_fields(result, finding)) for finding in findings],
    }
    schema = "https://json.schemastore.org/sarif-2.1.0.json"
    return json.dumps({"$schema": schema, "version": "2.1.0", "runs": [run]}, indent=2) + "\n"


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


def _fields(result: Result, finding: Finding) -> Iterator[tuple[str, Any]]:
    group, key = [finding], ":".join(filter(None, finding.key))
    sentences = (
        f"{wording.title(finding)}.",
        *wording.effects(group),
        wording.fix_text(result, group),
    )
    # GitHub reads only this fingerprint. One made from the line would merge the findings of a line.
    digest = f"{sha256(key.encode(errors='replace')).hexdigest()[:16]}:1"
    properties = {"severity": finding.severity.value, "category": finding.category}
    yield "ruleId", finding.cause.value
    yield "level", _level(result, finding)
    yield "message", {"text": _escaped(" ".join((*sentences, *wording.id_lines(group))))}
    yield "locations", [_location(result, finding.subject)]
    yield "partialFingerprints", {"workloadAndCause/v1": key, "primaryLocationLineHash": digest}
    ids = [notice.id for notice in finding.notices]
    yield "properties", properties | {"events": finding.events, "ids": ids}
    if result.regressions is not None:
        yield "baselineState", "unchanged" if finding.is_known else "new"
    if any(other.is_accepted for other in result.findings):  # SARIF wants it on all or on none
        suppression = {"kind": "external", "justification": "--accept"}
        yield "suppressions", [suppression] * finding.is_accepted


def _level(result: Result, finding: Finding) -> str:
    """Return ``error`` only for what fails the check, since GitHub ignores suppressions."""
    if finding.is_brief:
        return "note"
    cells = result.failing_cells
    is_worse = any((finding.workload, event) in cells for event in finding.events)
    return "error" if result.fails(finding) or is_worse else "warning"


def _location(result: Result, obj: Object) -> Object:
    # Code scanning refuses a result without a file.
    file, line = result.origin_of(obj) or Origin(Path(result.name.partition(" --release ")[0]))
    if {"templates", "crds"} & {*file.parts} and not file.exists():
        # It is in an archive: take that, or the chart that has it.
        files = (other for up in file.parents for other in (up, up / "Chart.yaml"))
        file, line = next(filter(Path.is_file, files), file), 1
    elif file.is_dir():
        files = (origin.file for origin in (Origin(file / "Chart.yaml"), *result.origins.values()))
        file = next(filter(Path.is_file, files), file)
    text = ""
    with suppress(OSError):
        text = file.read_bytes().decode(errors="replace") if file.is_file() else ""
    if "templates" in file.parts and line == 1:
        line = _line_in_template(obj, text)
    length = len("".join(text.split("\n")[line - 1 : line]).rstrip())
    region = {"startLine": line, "startColumn": 1, "endLine": line, "endColumn": length + 1}
    return {
        "logicalLocations": [{"name": f"{obj['kind']}/{name_of(obj)}"}],
        "physicalLocation": {"artifactLocation": {"uri": _uri(file)}, "region": region},
    }


def _escaped(text: str) -> str:
    """Return a text in which SARIF finds no link and no placeholder."""
    return re.sub(r"[\\\[\]]", r"\\\g<0>", text).replace("{", "{{").replace("}", "}}")


def _uri(file: Path) -> str:
    """Return a path without links, relative to the repository or else the working directory."""
    absolute, here = file.resolve(), Path.cwd()
    root = next((up for up in (here, *here.parents) if (up / ".git").exists()), here)
    if absolute.is_relative_to(root):
        return quote(os.fsencode(absolute.relative_to(root).as_posix()))
    return absolute.as_uri()


def _line_in_template(obj: Object, text: str) -> int:
    """Return the line of the ``kind:`` whose name fits an object best."""
    fits = {}
    for kind in re.finditer(rf"(?m)^kind: *[\"']?({re.escape(obj['kind'])}\b|\{{\{{)", text):
        name = _NAME.search(text, kind.end())
        parts = _ACTION.split(name[1].strip("\"' \r")) if name else [""]
        is_match = fnmatchcase(name_of(obj), "*".join(parts))
        fit = is_match, is_match and len("".join(parts)), kind[1] == obj["kind"]
        fits[text.count("\n", 0, kind.start()) + 1] = fit
    return max(fits, key=fits.__getitem__, default=1)
