"""Fault plans as YAML and JSON texts, and as plain values; errors name the line and the field.

An object becomes a mapping with the name of its class under ``kind``, and its fields except for
those with their defaults. Times have a shorter form: ``{at: 5}``, ``{for: 3}``, ``{until: 8}``.
Seconds may be given as a duration, such as ``1m30s``.
"""

import json
import re
import warnings
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from difflib import get_close_matches
from enum import Enum
from typing import Any

import attrs

from kactors.console.durations import DURATION_EXAMPLES, parse_seconds
from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.notice import Notice
from kactors.faults import disk, host, message, network, pod_network, services  # noqa: F401 - fills KINDS
from kactors.faults.errors import InvalidFaultError, SchemaError
from kactors.faults.fault import KIND_MODULES, KINDS, Fault
from kactors.faults.plan import FaultPlan
from kactors.faults.when import TRIGGERS, At, For, Messages, Until, When
from kactors.transport.latency import LATENCIES
from kactors.wire.documents import MalformedDocument, read_documents
from kactors.wire.yaml_writer import yaml_text

#: The classes of all faults.
FAULTS: tuple[type[Fault], ...] = tuple(
    kind for module in KIND_MODULES for kind in KINDS.values() if kind.__module__ == module
)
"""Every kind of fault."""

_KINDS: Mapping[str, type] = {
    cls.__name__: cls for cls in (*FAULTS, *TRIGGERS, *LATENCIES, Messages, When)
}
_TIMES: Mapping[str, type] = {"at": At, "for": For, "until": Until}
_SHORT: Mapping[type, str] = {cls: name for name, cls in _TIMES.items()}
#: The fields that hold seconds, in whichever kind.
_DURATIONS = (
    "seconds",
    "delay",
    "grace",
    "spread",
    "low",
    "high",
    "mean",
    "median",
    "minimum",
    "tail",
)


def to_plain(plan: FaultPlan) -> dict[str, Any]:
    """Return a plan as plain values."""
    return {"faults": [_json_value(fault) for fault in plan.faults]}


def from_plain(value: object) -> FaultPlan:
    """Return the plan that plain values describe.

    Raises:
        SchemaError: the values are not a valid plan; the message contains the path of the error.
    """
    if not isinstance(value, Mapping) or "faults" not in value:
        raise SchemaError("this is not a fault plan: it needs a list under 'faults'")
    _check_names(value, ["faults"], "a fault plan", "")
    faults = value["faults"]
    if not isinstance(faults, list):
        raise SchemaError(f"found {faults!r}: give a list of faults", path="faults")
    parsed = []
    for index, item in enumerate(faults):
        path = f"faults[{index}]"
        fault = _from_plain_value(item, path)
        if not isinstance(fault, Fault):
            raise SchemaError(f"found {fault!r}: give a fault, a mapping with its kind", path=path)
        parsed.append(fault)
    return FaultPlan(tuple(parsed))


def _json_value(value: Any) -> Any:
    short = _SHORT.get(type(value))
    if short is not None:
        return {short: value.seconds}
    if attrs.has(type(value)):
        plain: dict[str, Any] = {"kind": type(value).__name__}
        late: dict[str, Any] = {}
        for field in attrs.fields(type(value)):
            field_value = getattr(value, field.name)
            if field_value == field.default:
                continue
            if field.metadata.get("mapping"):
                plain[field.name] = dict(field_value)
            elif field.name in {"start", "end", "forever"}:
                late[field.name] = _json_value(field_value)
            else:
                plain[field.name] = _json_value(field_value)
        return plain | late
    if isinstance(value, tuple):
        return [_json_value(item) for item in value]
    return value.value if isinstance(value, Enum) else value


def _from_plain_value(value: Any, path: str) -> Any:
    """Convert a plain value to an object of a known kind or a tuple; return others unchanged."""
    if isinstance(value, list):
        return tuple(
            _from_plain_value(item, f"{path}[{index}]") for index, item in enumerate(value)
        )
    if not isinstance(value, Mapping):
        return value
    if "kind" in value:
        return _build_kind(value, path)
    if len(value) == 1 and (cls := _TIMES.get(next(iter(value)))) is not None:
        return _construct_checked(cls, {"seconds": next(iter(value.values()))}, path)
    keys = ", ".join(map(repr, value)) or "nothing"
    raise SchemaError(
        f"found a mapping with {keys}: give a 'kind', or one of {', '.join(map(repr, _TIMES))}",
        path=path,
    )


def _build_kind(value: Mapping[Any, Any], path: str) -> Any:
    kind = value["kind"]
    cls = _KINDS.get(kind) if isinstance(kind, str) else None
    if cls is None:
        remedy = _suggestion(str(kind), _KINDS)
        raise SchemaError(f"there is no kind {kind!r}: {remedy}", path=path)
    fields = {field.name: field for field in attrs.fields(cls)}
    _check_names(value, ["kind", *fields], f"a {kind}", path)
    arguments: dict[str, Any] = {}
    for name, argument in value.items():
        if name == "kind":
            continue
        here = f"{path}.{name}"
        arguments[name] = (
            argument if fields[name].metadata.get("mapping") else _from_plain_value(argument, here)
        )
    missing = [
        name
        for name, field in fields.items()
        if field.default is attrs.NOTHING and name not in arguments
    ]
    if missing:
        raise SchemaError(f"a {kind} needs {' and '.join(map(repr, missing))}: add it", path=path)
    return _construct_checked(cls, arguments, path)


def _construct_checked(cls: type, arguments: Mapping[str, Any], path: str) -> Any:
    durations = {
        name: parse_seconds(value, signed=True)
        for name, value in arguments.items()
        if name in _DURATIONS and isinstance(value, str)
    }
    seconds = {name: value for name, value in durations.items() if value is not None}
    try:
        return cls(**{**arguments, **seconds})
    except InvalidFaultError as exc:
        field_path = f"{path}.{exc.field}" if exc.field else path
        problem = str(exc)
        if exc.field in durations:
            problem += f", or a duration such as {DURATION_EXAMPLES}"
        raise SchemaError(problem, path=field_path) from exc
    except (KactorsError, TypeError, ValueError) as exc:
        raise SchemaError(str(exc), path=path) from exc


def _check_names(value: Mapping[Any, Any], known: list[str], subject: str, path: str) -> None:
    for name in value:
        if name not in known:
            here = f"{path}.{name}" if path else str(name)
            raise SchemaError(
                f"{subject} has no {name!r}: {_suggestion(str(name), known)}", path=here
            )


def _suggestion(name: str, known: Iterable[str]) -> str:
    names = list(known)
    near = get_close_matches(name, names, n=3, cutoff=0.5)
    if near:
        return f"did you mean {' or '.join(map(repr, near))}?"
    return f"give one of {', '.join(sorted(names))}"


# -- texts ---------------------------------------------------------------------------------------


def to_yaml(plan: FaultPlan) -> str:
    """Return a plan as a YAML document."""
    return yaml_text(to_plain(plan))


def from_yaml(text: str) -> FaultPlan:
    """Return the plan that a YAML document describes.

    Raises:
        SchemaError: the text is not a valid plan; the message contains the line and the field.
    """
    # Values must stay exact: 1 instead of 1.0 would give a fault other random numbers.
    try:
        documents = list(read_documents(text, exact=True))
    except MalformedDocument as exc:
        raise SchemaError(exc.problem, line=exc.line) from None
    if len(documents) > 1:
        problem = "a fault plan is one document: put all faults into one list"
        raise SchemaError(problem, line=documents[1].line)
    return _plan_of(documents[0].value if documents else None, text)


def to_json(plan: FaultPlan) -> str:
    """Return a plan as a JSON document."""
    return json.dumps(to_plain(plan), indent=2)


def from_json(text: str) -> FaultPlan:
    """Return the plan that a JSON document describes.

    Raises:
        SchemaError: the text is not a valid plan; the message contains the line and the field.
    """
    try:
        return _plan_of(_parse_json(text), text)
    except RecursionError as exc:
        raise SchemaError("this is nested too deeply for a fault plan: flatten it") from exc


def _parse_json(text: str) -> Any:
    try:
        return json.loads(text.removeprefix("\ufeff"), object_pairs_hook=_json_object)
    except json.JSONDecodeError as exc:
        raise SchemaError(f"this is not JSON ({exc.msg}): correct it", line=exc.lineno) from exc
    except ValueError as exc:
        raise SchemaError("a number has too many digits: shorten it") from exc


def _json_object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    for key, count in Counter(key for key, _ in pairs).items():
        if count > 1:
            problem = f"a fault plan repeats the key {key!r}, and only the last counts: keep one"
            warning = Notice("ignored-input", problem, input=key, of="fault-plan")
            warnings.warn(UntestedWarning(warning), stacklevel=1)
    return dict(pairs)


def _plan_of(plain: Any, text: str) -> FaultPlan:
    """Return the plan for the values of a text; an error names its line in that text."""
    try:
        return from_plain(plain)
    except SchemaError as exc:
        line = _line_of(text, exc.path)
        raise SchemaError(exc.problem, path=exc.path, line=line) from exc.__cause__


def _line_of(text: str, path: str) -> int | None:
    """Return the line on which the part at ``path`` begins, or that of the nearest part above."""
    keys = tuple(int(key) if key.isdecimal() else key for key in re.findall(r"[^.\[\]]+", path))
    with suppress(MalformedDocument):
        # JSON is YAML, near enough for lines, once its tabs are spaces.
        for document in read_documents(text.replace("\t", " "), repeated=[], exact=True):
            lines = (document.lines.get(keys[:depth]) for depth in range(len(keys), -1, -1))
            return next(filter(None, lines), None)
    return None
