"""A writer of block-style YAML that remembers the lines of marked values."""

import json
import re
from enum import Enum, auto
from typing import Any

import attrs

#: The value of a field or an item that is left out.
ABSENT = ...
_PLAIN = re.compile(
    r"(?!(true|false|yes|no|on|off|null|y|n)$)[a-z][\w./-]*|\d+(s|ms|m|Mi)", re.IGNORECASE
)


class Role(Enum):
    """The part that a marked value plays in a failure."""

    CAUSE = auto()
    #: An object that exists only for the cause; its first line stands for the cause, too.
    HOLDER = auto()
    TRIGGER = auto()
    DISTRACTION = auto()


@attrs.frozen
class Marked:
    """A value with a role, and the value that the twin has instead."""

    role: Role
    value: Any
    twin: Any


def planted(value: Any, twin: Any = ABSENT) -> Marked:
    """Mark the cause, which the twin removes or corrects."""
    return Marked(Role.CAUSE, value, twin)


def involved(value: Any) -> Marked:
    """Mark the other side of the cause: a reference to it, or a field in conflict with it."""
    return Marked(Role.CAUSE, value, value)


def holder(manifest: Any) -> Marked:
    """Mark an object, other than the workload's own, that has the cause in one of its fields."""
    return Marked(Role.HOLDER, manifest, manifest)


def trigger(value: Any) -> Marked:
    """Mark a step or a fault that is harmless without the cause."""
    return Marked(Role.TRIGGER, value, value)


def distraction(value: Any) -> Marked:
    """Mark something that has no part in the failure."""
    return Marked(Role.DISTRACTION, value, value)


@attrs.frozen
class Spot:
    """The place of a marked value; ``owner`` is empty outside of manifests."""

    role: Role
    lines: range
    enclosing: tuple[int, ...]
    owner: str
    field: str


def _owner_of(value: Any) -> str:
    if isinstance(value, dict) and "kind" in value and "metadata" in value:
        return f"{value['kind']} {value['metadata']['name']}"
    return ""


def _scalar(value: Any) -> str:
    return value if isinstance(value, str) and _PLAIN.fullmatch(value) else json.dumps(value)


class Document:
    """The text of a scenario or of its twin, with one field to a line."""

    def __init__(self, scenario: dict[str, Any], *, twin: bool = False) -> None:
        self._twin = twin
        self._lines: list[str] = []
        self.spots: list[Spot] = []
        self._write(scenario, "", (), "", "")
        self.text = "\n".join(self._lines) + "\n"

    def _write(
        self, parent: Any, indent: str, enclosing: tuple[int, ...], owner: str, path: str
    ) -> None:
        is_list = isinstance(parent, list)
        for key, child in enumerate(parent) if is_list else parent.items():
            field = f"{path}[{key}]" if is_list else f"{path}.{key}".removeprefix(".")
            mark = child if isinstance(child, Marked) else None
            if mark:
                child = mark.twin if self._twin else mark.value
            manifest = "" if owner else _owner_of(mark.twin if mark and child is ABSENT else child)
            if manifest:
                field = ""
            first = len(self._lines) + 1
            if child is not ABSENT:
                # The key of a list stands for an item only within a manifest.
                around = (first, *enclosing[:1]) if is_list and owner else (first,)
                label = "-" if is_list else f"{_scalar(key)}:"
                self._write_entry(label, child, indent, around, manifest or owner, field)
            if mark:
                lines = range(first, len(self._lines) + 1)
                around = () if is_list and not owner else enclosing
                self.spots.append(Spot(mark.role, lines, around, manifest or owner, field))

    def _write_entry(
        self, label: str, value: Any, indent: str, around: tuple[int, ...], owner: str, field: str
    ) -> None:
        if not isinstance(value, dict | list):
            self._lines.append(f"{indent}{label} {_scalar(value)}")
            return
        start = len(self._lines)
        if label != "-":
            self._lines.append(indent + label)
        body = len(self._lines)
        self._write(value, indent + "  ", around, owner, field)
        if len(self._lines) == body:
            self._lines[start:] = [f"{indent}{label} {type(value)()}"]
        elif label == "-":
            self._lines[start] = f"{indent}- {self._lines[start].lstrip()}"
