"""The comparison of a run's explanation with the planted cause, by its text and by its places."""

import json
import re
from collections.abc import Iterator
from pathlib import PurePath
from typing import Any

import attrs

from tests.scenario.why.planted.cases import Case
from tests.scenario.why.planted.document import Role, Spot

Json = dict[str, Any]


@attrs.frozen
class Verdict:
    """An explanation can name the planted cause, and also blame what is innocent."""

    named: bool
    wrong: list[str]


def fails_as_planted(case: Case, document: Json) -> bool:
    """Tell whether the run failed, and neither too early nor by a check of the model itself."""
    violations = document.get("violations")
    if not violations:
        return False
    if case.fails_from_s is None:
        return all("never came up" in violation["signature"] for violation in violations)
    return all(
        violation["at_s"] >= case.fails_from_s
        and violation["signature"].startswith(("goal: all ", "liveness: step "))
        for violation in violations
    )


def passes(document: Json) -> bool:
    return document.get("verdict") == "held"


def has_unknown_reason(document: Json) -> bool:
    return "unknown reason" in json.dumps(document)


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from _texts(item)
    elif isinstance(value, dict):
        for key, item in value.items():
            if key in {"text", "remedy", "object", "field"} and isinstance(item, str):
                yield item
            elif key != "logs":
                yield from _texts(item)


def by_text(case: Case, document: Json) -> Verdict:
    """Judge the texts of the violations and of the pods' explanations."""
    text = "\n".join(_texts([document.get("violations"), document.get("why")]))
    named = all(re.search(pattern, text, re.IGNORECASE) for pattern in case.patterns)
    matches = [re.search(f".*(?:{pattern}).*", text) for pattern in case.wrong_patterns]
    return Verdict(named, [f"names a distraction: {match[0]}" for match in matches if match])


def _line_of(case: Case, entry: Json) -> int | None:
    return entry["line"] if PurePath(entry["file"] or "").name == case.file_name else None


def _object_of(change: Json) -> str:
    """Return the kind and the name, without a namespace."""
    return re.sub(r"\S+/", "", change["object"] or "")


def _steps_of(field: str) -> list[str]:
    return re.findall(r"[\w-]+", field)


def _edits(change: Json, spot: Spot) -> bool:
    """Tell whether a change is about the field of a spot, a part of it, or what contains it."""
    steps = zip(_steps_of(change["field"] or ""), _steps_of(spot.field), strict=False)
    return _object_of(change) == spot.owner and all(ours == theirs for ours, theirs in steps)


def _is_remedy(case: Case, change: Json) -> bool:
    return any(
        re.fullmatch(owner, _object_of(change)) and re.search(field, change["field"] or "")
        for owner, field in case.remedies
    )


def _parts(document: Json, *keys: str) -> Iterator[Json]:
    """Yield the entries of the explanations, each followed by its chain of causes."""
    for violation in document.get("violations", ()):
        for key in keys:
            for entry in violation.get("explanation", {}).get(key, ()):
                while entry:
                    yield entry
                    entry = entry.get("cause")


def by_place(case: Case, document: Json) -> Verdict:
    """Judge the lines to which the causes and the changes point, and the fields of the changes."""
    planted = [spot for spot in case.spots if spot.role is Role.CAUSE]
    own = {line for spot in planted for line in spot.lines}
    enclosing = {line for spot in planted for line in spot.enclosing}
    enclosing |= {spot.lines[0] for spot in case.spots if spot.role is Role.HOLDER}
    innocent = {line for spot in case.spots if spot.role is Role.DISTRACTION for line in spot.lines}
    # Without its trigger the run passes, too, so a change may be about that step as a whole.
    triggers = {spot.lines[0] for spot in case.spots if spot.role is Role.TRIGGER}
    named, wrong = False, []
    for cause in _parts(document, "triggers", "blockers"):
        line = _line_of(case, cause)
        if line in innocent:
            wrong.append(f"line {line} is a distraction: {cause['text']}")
        elif line in own or line in enclosing:
            named = True
    for change in _parts(document, "changes"):
        line = _line_of(case, change)
        edited = [spot for spot in planted if _edits(change, spot)]
        if line in innocent:
            wrong.append(f"line {line} is a distraction: {change['text']}")
        elif line in own or any(line in spot.enclosing for spot in edited):
            named = True
        elif not (edited or _is_remedy(case, change) or (line in triggers and not change["field"])):
            wrong.append(f"{change['field']} of {change['object']} is no remedy: {change['text']}")
    return Verdict(named, wrong)
