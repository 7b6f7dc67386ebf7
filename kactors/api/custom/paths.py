"""JSON paths of printer columns and selectable fields, and paths of fields in a schema.

Source: ``pkg/apiserver/schema/cel/validation.go``, `ValidFieldPath`, of k8s.io/apiextensions-
apiserver.
"""

import operator
import re
from collections.abc import Callable
from functools import lru_cache
from typing import Any, Final, TypeAlias

import attrs

from kactors.api.objects import Object
from kactors.errors import KactorsError

_FIELD: Final = re.compile(r"(?:\\.|[^\s.,\[\]$@{}\\])*")
_NUMBER: Final = re.compile(r"[+-]?[0-9.]*")
_WORD: Final = re.compile(r"[^\s.,\[\]$@{}]+")
_SLICE: Final = re.compile(r"(-?\d{1,19}|)(:-?\d{1,19}|:)?(:-?\d{1,19}|:)?", re.ASCII)
_FILTER: Final = re.compile(r"([^!<>=]+)([!<>=]+)(.+)", re.DOTALL)
_COMPARE: Final[dict[str, Callable[[Any, Any], bool]]] = {
    "<": operator.lt, ">": operator.gt, "==": operator.eq, "!=": operator.ne,
    "<=": operator.le, ">=": operator.ge,
}  # fmt: skip


Step: TypeAlias = Callable[[list[Any]], list[Any]]


class MalformedPath(KactorsError, ValueError):
    """A text is not a valid JSON path."""


class _Unfit(Exception):
    """A value lacks the next step of a path, so that there is no result."""


class JsonPath:
    """A path that finds values in objects.

    Args:
        steps: the steps of the path, each a function from values to values.
    """

    __slots__ = ("_steps",)

    def __init__(self, steps: list[Step]) -> None:
        self._steps = steps

    def find(self, obj: Any) -> list[Any]:
        """Return the values at the path; empty if the object lacks it."""
        try:
            return _apply_steps(self._steps, [obj])
        except _Unfit:
            return []


def _apply_steps(steps: list[Step], values: list[Any]) -> list[Any]:
    for step in steps:
        values = step(values)
    return values


@lru_cache(maxsize=2048)
def compile_path(text: str) -> JsonPath:
    """Parse a path such as ``.status.conditions[?(@.type=="Ready")].status``.

    Raises:
        MalformedPath: the syntax is wrong.
    """
    return JsonPath(_JsonPathParser(text).steps())


class _JsonPathParser:
    def __init__(self, text: str) -> None:
        self._text = text
        self._at = 0

    def steps(self) -> list[Step]:
        """Parse the path into its steps."""
        steps: list[Step] = []
        text = self._text
        while self._at < len(text) and text[self._at] != "}":  # a brace ends the first template
            if text.startswith("[?(", self._at):
                steps.append(self._parse_filter())
                continue
            if text.startswith("..", self._at):
                self._at += 2
                steps.append(_descendants)
                if text[self._at : self._at + 1].isalnum():
                    steps.append(self._parse_field())
                continue
            sign = text[self._at]
            if sign in " @$":
                self._at += 1
            elif sign == "[":
                steps += self._parse_brackets()
            elif sign in "\"'":
                steps.append(self._parse_quoted(sign))
            elif sign == ".":
                self._at += 1
                steps.append(self._parse_field())
            elif sign in "+-" or sign.isdigit():
                steps.append(_constant_step(self._parse_number()))
            elif sign.isalpha() or sign == "_":
                steps.append(self._parse_boolean())
            else:
                raise MalformedPath(f"unrecognized character in action: U+{ord(sign):04X} '{sign}'")
        return steps

    def _consume(self, pattern: re.Pattern[str]) -> str:
        match = pattern.match(self._text, self._at)
        assert match is not None
        self._at = match.end()
        return match.group()

    def _parse_field(self) -> Step:
        name = self._consume(_FIELD)
        return _all_items if name == "*" else _field_step(name.replace("\\", ""))

    def _parse_number(self) -> float:
        text = self._consume(_NUMBER)
        try:
            return float(text) if "." in text else int(text)
        except ValueError:
            raise MalformedPath(f"cannot parse number {text}") from None

    def _parse_boolean(self) -> Step:
        word = self._consume(_WORD)
        if word not in {"true", "false"}:
            return _failing_step
        return _constant_step(word == "true")

    def _parse_quoted(self, quote: str) -> Step:
        end = self._at + 1
        while (end := self._text.find(quote, end)) > 0 and self._text[end - 1] == "\\":
            end += 1
        if end < 0:
            raise MalformedPath("unterminated quoted string")
        inside = self._text[self._at + 1 : end]
        self._at = end + 1
        return _constant_step(re.sub(r"\\(.)", r"\1", inside))

    def _parse_brackets(self) -> list[Step]:
        end = self._text.find("]", self._at)
        if end < 0:
            raise MalformedPath("unterminated array")
        inside = self._text[self._at + 1 : end]
        self._at = end + 1
        if inside == "*":
            inside = ":"
        if "," in inside:
            parts = [_JsonPathParser(f"[{part.strip(' ')}]").steps() for part in inside.split(",")]
            return [_union_step(parts)]
        if re.fullmatch("'[^']*'", inside):
            return _JsonPathParser(f".{inside[1:-1]}").steps()
        match = _SLICE.fullmatch(inside)
        if match is None:
            raise MalformedPath(f"invalid array index {inside}")
        start, stop, step = (
            None if part in (None, "", ":") else int(part.lstrip(":")) for part in match.groups()
        )
        return [_slice_step(start, stop, step, single=match[2] is None)]

    def _parse_filter(self) -> Step:
        self._at += 3
        begin, quote = self._at, ""
        while self._at < len(self._text):
            sign = self._text[self._at]
            if quote:
                quote = "" if sign == quote and self._text[self._at - 1] != "\\" else quote
            elif sign in "\"'":
                quote = sign
            elif sign == ")":
                break
            self._at += 1
        inside = self._text[begin : self._at]
        if self._text[self._at : self._at + 2] != ")]":
            raise MalformedPath("unterminated filter")
        self._at += 2
        match = _FILTER.fullmatch(inside)
        if match is None:
            return _existence_filter(_JsonPathParser(inside).steps())
        if match[2] not in _COMPARE:
            return _failing_step
        left, right = _JsonPathParser(match[1]).steps(), _JsonPathParser(match[3]).steps()
        return _comparison_filter(left, _COMPARE[match[2]], right)


def _failing_step(_values: list[Any]) -> list[Any]:
    """Stand for an unknown word or operator, which upstream parses but cannot evaluate."""
    raise _Unfit


def _constant_step(value: Any) -> Step:
    return lambda values: [value] * len(values)


def _field_step(name: str) -> Step:
    return lambda values: [
        value[name] for value in values if isinstance(value, dict) and name in value
    ]


def _children_of(value: Any) -> list[Any]:
    if isinstance(value, dict):
        return [value[key] for key in sorted(value)]
    return value if isinstance(value, list) else []


def _all_items(values: list[Any]) -> list[Any]:
    return [item for value in values for item in _children_of(value)]


def _descendants(values: list[Any]) -> list[Any]:
    descendants: list[Any] = []
    for value in values:
        if inner := _children_of(value):
            descendants += [value, *_descendants(inner)]
    return descendants


def _union_step(parts: list[list[Step]]) -> Step:
    return lambda values: [match for part in parts for match in _apply_steps(part, values)]


def _slice_step(start: int | None, stop: int | None, step: int | None, *, single: bool) -> Step:
    def items(values: list[Any]) -> list[Any]:
        """Return the slice of each list."""
        selected: list[Any] = []
        for value in values:
            if value is None:
                continue
            if not isinstance(value, list) or (step is not None and step <= 0):
                raise _Unfit
            length = len(value)
            first = (start or 0) + (length if (start or 0) < 0 else 0)
            last = first + 1 if single else length if stop is None else stop
            last += length if last < 0 else 0
            if first == last:
                continue
            if not 0 <= first < length or not first < last <= length:
                raise _Unfit
            selected += value[first:last:step]
        return selected

    return items


def _flatten_lists(values: list[Any]) -> list[Any]:
    if any(not isinstance(value, list) for value in values):
        raise _Unfit
    return [item for value in values for item in value]


def _existence_filter(steps: list[Step]) -> Step:
    def chosen(values: list[Any]) -> list[Any]:
        """Return the items in which the path exists."""
        return [item for item in _flatten_lists(values) if JsonPath(steps).find(item)]

    return chosen


def _comparison_filter(
    left: list[Step], holds: Callable[[Any, Any], bool], right: list[Step]
) -> Step:
    def chosen(values: list[Any]) -> list[Any]:
        """Return the items for which the comparison holds."""
        selected = []
        for item in _flatten_lists(values):
            sides = [_apply_steps(steps, [item]) for steps in (left, right)]
            if not all(sides):
                continue
            if any(len(side) > 1 for side in sides) or type(sides[0][0]) is not type(sides[1][0]):
                raise _Unfit
            if isinstance(sides[0][0], dict | list | type(None)):
                raise _Unfit
            if holds(sides[0][0], sides[1][0]):
                selected.append(item)
        return selected

    return chosen


_TOKEN: Final = re.compile(r"'(?:[^'\\]|\\.)*'|[.\[\]]|[^.\[\]]+", re.DOTALL)
_ESCAPES: Final = {**dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True)), "'": "'", "\\": "\\"}


@attrs.frozen
class FoundField:
    """The field at a path.

    Attributes:
        path: the path as errors name it, with a dot in front.
        fault: the reason if the field does not exist; otherwise empty.
    """

    path: str = ""
    schema: Object = attrs.field(factory=dict)
    fault: str = ""


def find_field(path: str, schema: Object, *, brackets: bool = True) -> FoundField:
    """Return the field at a path below a schema's values.

    Args:
        path: begins with a dot or a bracket.
        brackets: whether names in brackets are allowed.
    """
    tokens = _TOKEN.findall(path)
    field = FoundField("", schema)
    while tokens:
        sign = tokens.pop(0)
        if sign == "[" and not brackets:
            return FoundField(fault="array notation is not allowed")
        if sign not in {".", "["}:
            return FoundField(fault=f"expected [ or . but got: {sign}")
        if not tokens:
            return FoundField(fault="unexpected end of JSON path")
        name = tokens.pop(0)
        if sign == "[":
            if fault := _text_fault(name):
                return FoundField(fault=fault)
            name = re.sub(r"\\(.)", lambda match: _ESCAPES[match[1]], name[1:-1])
        field = _field_below(field, name)
        if field.fault:
            return field
        if sign == "[" and (end := tokens.pop(0) if tokens else "") != "]":
            return FoundField(
                fault=f"expected ] but got {end}" if end else "unexpected end of JSON path"
            )
    return field


def _text_fault(text: str) -> str:
    """Return the error in a quoted name; empty if there is none."""
    if len(text) < 2 or text[0] != "'" or text[-1] != "'":
        return f"expected single quoted string but got {text}"
    bad = re.search(r"\\[^abfnrtv'\\]", text[1:-1])
    return f"invalid string literal: invalid escape char {bad.group()}" if bad else ""


def _field_below(around: FoundField, name: str) -> FoundField:
    properties, others = (around.schema.get(key) for key in ("properties", "additionalProperties"))
    if properties and name in properties:
        return FoundField(f"{around.path}.{name}", properties[name])
    if not properties and isinstance(others, dict):
        return FoundField(f"{around.path}[{name}]", others)
    return FoundField(fault="does not refer to a valid field")
