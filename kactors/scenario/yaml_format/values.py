"""The forms of plain values in a scenario file: text, numbers, durations, lists and mappings."""

import re
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from difflib import get_close_matches
from enum import Enum
from math import isfinite
from pathlib import Path
from typing import Any, Final, TypeAlias

import attrs

from kactors.console.durations import DURATION_EXAMPLES, duration_pattern, parse_seconds
from kactors.interpreter import classes
from kactors.scenario.errors import BrokenFile, ScenarioError
from kactors.wire.documents import Document, resolve_plain

Schema: TypeAlias = dict[str, Any]

_NUMBER: Final = r"[-+]?\d{1,18}(?:\.\d+)?(?:e[-+]?\d{1,2})?"
_SHOWN_MAX: Final = 60


class NoYamlForm(ScenarioError):
    """A scenario has a part that only Python can express, such as a function."""


@classes.frozen
class Place:
    """A position in a scenario file.

    Attributes:
        lines: the lines of the file.
        keys: the keys and indices that lead from the document to the value.
        known: values that were read earlier and that later ones need, such as the topology.
        built: the faults, steps and goals that were read so far, with their places.
    """

    file: Path
    lines: Sequence[str]
    document: Document
    keys: tuple[str | int, ...] = ()
    known: dict[str, Any] = attrs.Factory(dict)
    built: list[tuple[Any, "Place"]] = attrs.Factory(list)

    def __truediv__(self, key: str | int) -> "Place":
        return attrs.evolve(self, keys=(*self.keys, key))

    @property
    def line(self) -> int:
        """The line of the value, or of the nearest value that contains it."""
        prefixes = (self.keys[:length] for length in range(len(self.keys), 0, -1))
        lines = self.document.lines
        return next((lines[keys] for keys in prefixes if keys in lines), self.document.line)

    @property
    def key(self) -> str:
        """The nearest key."""
        return next((key for key in reversed(self.keys) if isinstance(key, str)), "the document")

    def error(self, problem: str) -> BrokenFile:
        """Return an error at this position."""
        return BrokenFile(self.file, self.line, problem)

    def refuse(self, value: object, remedy: str) -> BrokenFile:
        """Return the error for a value of the wrong sort."""
        return self.error(f"{self.key} is {shown(value)}: {remedy}")

    def as_typed(self, value: float) -> str:
        """Return the text that YAML has read as a number or a boolean, such as ``1.30``."""
        line = "".join(self.lines[self.line - 1 : self.line])
        # Earlier on the line, an equal value may be spelled otherwise: {a: yes, b: true}.
        rest = re.split(rf"(?<![\w./-]){re.escape(self.key)}['\"]?\s*:", line, maxsplit=1)[-1]
        for word in re.findall(r"[\w.+-]+", rest):
            with suppress(ValueError):
                resolved = resolve_plain(word)
                if type(resolved) is type(value) and resolved == value:
                    return str(word)
        return shown(value)


def shown(value: object) -> str:
    """Return a short description of a value, for an error."""
    if isinstance(value, list | dict):
        return "a list" if isinstance(value, list) else "a mapping"
    if value is None or isinstance(value, bool):
        return "empty" if value is None else str(value).lower()
    text = repr(value)
    return text if len(text) <= _SHOWN_MAX else f"{text[:_SHOWN_MAX]}..."


def folded(key: str) -> str:
    """Return a key without case and separators, so that ``set_image`` equals ``setImage``."""
    return re.sub(r"[-_\s]", "", key).lower()


def suggestion(word: str, known: Iterable[str]) -> str:
    """Return the remedy for an unknown word: a similar one, or else all of them."""
    by_folded = {folded(name): name for name in known}
    near = get_close_matches(folded(word), by_folded, n=1)
    if near:
        return f"did you mean {by_folded[near[0]]!r}?"
    return f"use one of {', '.join(by_folded.values())}" if by_folded else "remove it"


class Form(ABC):
    """How the values of one type are written in YAML."""

    #: Whether a list or a mapping can be a value of this form.
    takes_list = False
    takes_mapping = False

    @abstractmethod
    def read(self, value: Any, place: Place) -> Any:
        """Convert a value of a file. Raises `BrokenFile`."""

    def write(self, value: Any) -> Any:
        """Return plain values that `read` converts to this one. Raises `NoYamlForm`."""
        return value

    @abstractmethod
    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the JSON Schema, and add the definitions that it refers to."""


class Text(Form):
    """A string. ``1.30`` and ``no`` are taken as they were typed."""

    def read(self, value: Any, place: Place) -> str:
        """Return the text."""
        if isinstance(value, int | float):
            return place.as_typed(value)
        if isinstance(value, list) and place.keys and isinstance(place.keys[-1], int):
            raise place.error(
                f"{place.key} has a list where a single name belongs: remove a pair of brackets"
            )
        if not isinstance(value, str):
            raise place.refuse(value, "give a name or other text")
        return value

    def write(self, value: Any) -> str:
        """Return the text."""
        if not isinstance(value, str):
            raise NoYamlForm(f"{value!r} is a Python object, where YAML can only have text")
        return value

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"type": ["string", "number"]}


class Flag(Form):
    """A boolean."""

    def read(self, value: Any, place: Place) -> bool:
        """Return the boolean, which may be quoted."""
        word = str(value).strip().lower()
        if word not in {"true", "false", "yes", "no"}:
            raise place.refuse(value, "give true or false")
        return word in {"true", "yes"}

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"type": "boolean"}


def _number_in(value: Any) -> float | None:
    """Return a number, which may be quoted; ``"1"`` is an int and ``"1.0"`` a float."""
    if isinstance(value, str) and re.fullmatch(_NUMBER, value.strip(), re.ASCII):
        return int(value) if value.strip().lstrip("+-").isdigit() else float(value)
    return value if type(value) in {int, float} and isfinite(value) else None


class Count(Form):
    """A whole number that is not negative, unless ``signed``."""

    def __init__(self, *, signed: bool = False) -> None:
        self._signed = signed

    def read(self, value: Any, place: Place) -> int:
        """Return the number."""
        number = _number_in(value)
        if number is None or number != int(number) or (number < 0 and not self._signed):
            remedy = "give a whole number" if self._signed else "give a whole number, 0 or more"
            raise place.refuse(value, remedy)
        return int(number)

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"type": "integer"} if self._signed else {"type": "integer", "minimum": 0}


class Number(Form):
    """Any number.

    The printed form of a fault names its stream of random numbers, so ``1`` and ``1.0`` give
    different runs. This form and its subclasses therefore keep ints and floats apart.
    """

    def read(self, value: Any, place: Place) -> float:
        """Return the number."""
        number = _number_in(value)
        if number is None:
            raise place.refuse(value, "give a number, such as 2 or 0.5")
        return number

    def write(self, value: float) -> Any:
        """Return the number; a whole float as text, because YAML's reader makes an int of it."""
        return repr(value) if type(value) is float and value.is_integer() else value

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"type": ["number", "string"], "pattern": f"^{_NUMBER}$"}


class Share(Number):
    """A number from 0 to 1, or a percentage."""

    def read(self, value: Any, place: Place) -> float:
        """Return the number from 0 to 1."""
        share = _number_in(value)
        if isinstance(value, str) and value.endswith("%") and _number_in(value[:-1]) is not None:
            share = float(Decimal(value[:-1].strip()) / 100)
        if share is None or not 0 <= share <= 1:
            raise place.refuse(value, "give a percentage such as 5%, or a number from 0 to 1")
        return share

    def write(self, value: float) -> Any:
        """Return a percentage."""
        if isinstance(value, int):
            return value
        return f"{(Decimal(repr(value)) * 100).normalize():f}%"

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"type": ["number", "string"], "pattern": f"^{_NUMBER} ?%$", "maximum": 1}


class Duration(Number):
    """Seconds, written with units (``90s``, ``1m30s``, ``250ms``) or as a number."""

    def __init__(self, *, signed: bool = False) -> None:
        self._signed = signed

    def read(self, value: Any, place: Place) -> float:
        """Return the seconds."""
        seconds = parse_seconds(str(value), signed=self._signed)
        if seconds is None:
            raise place.refuse(value, f"give a duration, such as {DURATION_EXAMPLES}")
        return seconds

    def write(self, value: float) -> str:
        """Return the shortest usual form."""
        if not isfinite(value):
            raise NoYamlForm(f"{value!r} is not a duration that YAML can express")
        if isinstance(value, int) and value >= 120 and not value % 60:
            return f"{value // 60}m"
        if 0 < value < 1 and round(value * 1000) / 1000 == value:
            return f"{round(value * 1000)}ms"
        return f"{value!r}s"

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        definitions["duration"] = {"type": ["number", "string"], "pattern": duration_pattern()}
        return {"$ref": "#/definitions/duration"}


class Choice(Form):
    """One of some words."""

    def __init__(self, choices: Iterable[Any]) -> None:
        self._choices = {self.write(choice): choice for choice in choices}

    def read(self, value: Any, place: Place) -> Any:
        """Return the choice."""
        if not isinstance(value, str) or value not in self._choices:
            raise place.refuse(value, suggestion(str(value), self._choices))
        return self._choices[value]

    def write(self, value: Any) -> Any:
        """Return the word."""
        return value.value if isinstance(value, Enum) else value

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"enum": list(self._choices)}


class Anything(Form):
    """A value that is passed on as it is, such as a patch."""

    takes_list = takes_mapping = True

    def read(self, value: Any, place: Place) -> Any:
        """Return the value."""
        return value

    def write(self, value: Any) -> Any:
        """Return the value as plain lists and mappings."""
        if isinstance(value, Mapping):
            return {key: self.write(member) for key, member in value.items()}
        if isinstance(value, list | tuple):
            return [self.write(member) for member in value]
        if value is not None and type(value) not in {str, int, float, bool}:
            raise NoYamlForm(f"{value!r} is a Python object, which YAML cannot express")
        return value

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {}


class Setting(Anything):
    """The value of a knob, which keeps ints and floats apart as `Number` does."""

    def read(self, value: Any, place: Place) -> Any:
        """Return the value; a duration for a knob in seconds."""
        if isinstance(value, list):
            return tuple(self.read(item, place / index) for index, item in enumerate(value))
        if place.key.endswith(("_s", "seconds")):
            return Duration().read(value, place)
        number = _number_in(value)
        return value if number is None else number

    def write(self, value: Any) -> Any:
        """Return the plain value."""
        return Number().write(value) if isinstance(value, float) else super().write(value)


class ListOf(Form):
    """A list; a single item needs no brackets."""

    takes_list = True

    def __init__(self, item: Form) -> None:
        self.item = item
        self.takes_mapping = item.takes_mapping

    def read(self, value: Any, place: Place) -> tuple[Any, ...]:
        """Return the items."""
        if not isinstance(value, list):
            return (self.item.read(value, place),)
        return tuple(self.item.read(item, place / index) for index, item in enumerate(value))

    def write(self, value: Any) -> list[Any]:
        """Return the list."""
        return [self.item.write(item) for item in value]

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        item = self.item.schema(definitions)
        return {"anyOf": [{"type": "array", "items": item}, item]}


class Row(Form):
    """A list with a fixed number of items, such as the key, value and effect of a taint."""

    takes_list = True

    def __init__(self, items: Sequence[Form]) -> None:
        self._items = items

    def read(self, value: Any, place: Place) -> tuple[Any, ...]:
        """Return the items."""
        if not isinstance(value, list) or len(value) != len(self._items):
            raise place.refuse(value, f"give each entry as a list of {len(self._items)} values")
        return tuple(form.read(value[n], place / n) for n, form in enumerate(self._items))

    def write(self, value: Any) -> list[Any]:
        """Return the list."""
        return [form.write(item) for form, item in zip(self._items, value, strict=True)]

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        items = [form.schema(definitions) for form in self._items]
        return {"type": "array", "items": items, "minItems": len(items), "maxItems": len(items)}


class MappingOf(Form):
    """A mapping with free keys, such as labels."""

    takes_mapping = True

    def __init__(self, member: Form) -> None:
        self._member = member

    def read(self, value: Any, place: Place) -> dict[str, Any]:
        """Return the mapping."""
        if not isinstance(value, dict):
            raise place.refuse(value, "give a mapping, with lines such as 'key: value'")
        return {key: self._member.read(member, place / key) for key, member in value.items()}

    def write(self, value: Any) -> dict[str, Any]:
        """Return the mapping, also for pairs."""
        return {key: self._member.write(member) for key, member in dict(value).items()}

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"type": "object", "additionalProperties": self._member.schema(definitions)}


class Either(Form):
    """A value of a simple form, or else of another one.

    Args:
        simple_type: the Python type of the simple form's values.
    """

    def __init__(self, simple_type: type, simple: Form, other: Form) -> None:
        self._simple_type, self._simple, self._other = simple_type, simple, other
        self.takes_mapping = other.takes_mapping

    def read(self, value: Any, place: Place) -> Any:
        """Return the value."""
        return self._form_of(value).read(value, place)

    def write(self, value: Any) -> Any:
        """Return the plain value."""
        return self._form_of(value).write(value)

    def schema(self, definitions: dict[str, Schema]) -> Schema:
        """Return the schema."""
        return {"anyOf": [self._simple.schema(definitions), self._other.schema(definitions)]}

    def _form_of(self, value: Any) -> Form:
        return self._simple if isinstance(value, self._simple_type) else self._other
