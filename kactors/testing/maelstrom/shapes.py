"""The forms that values in messages must have, and how a value differs from its form."""

from collections.abc import Collection, Iterable, Mapping
from typing import Any, Final, NamedTuple, TypeAlias

_Literal: TypeAlias = str | int | None
#: The form of a value: a type (`object` for any value), a list with the form of its items, a tuple
#: with the form of each item, ``{str: form}``, a set of forms of which one fits, or a text, an
#: integer or None itself. Unlike in Python, neither 1.0 nor true is an integer.
Shape: TypeAlias = (
    "type | _Literal | list[Shape] | tuple[Shape, ...] | dict[type[str], Shape] | set[Shape]"
)
_Place = tuple[str | int, ...]
_NAMES: Final = {int: "an integer", str: "a string", dict: "an object", list: "a list"}


class _Difference(NamedTuple):
    """A part of a value that does not fit; ``place`` has the keys and indices that lead to it."""

    place: _Place
    value: Any
    wanted: str


def field_problems(
    fields: Mapping[str, Any], shapes: Mapping[str, Shape], optional: Collection[str] = ()
) -> dict[str, str]:
    """Return what is wrong with each field that is missing, malformed or not among the shapes."""
    problems = {
        name: problem
        for name, shape in shapes.items()
        if (name in fields or name not in optional)
        and (problem := field_problem(fields, name, shape))
    }
    surplus = (name for name in fields if name not in shapes)
    return problems | {name: f"the field {name!r:.200} is not allowed" for name in surplus}


def field_problem(fields: Mapping[str, Any], name: str, shape: Shape) -> str:
    """Return what is wrong with one field; empty if it has its form.

    Example:
        >>> field_problem({"msgs": {"k": [[None, 7]]}}, "msgs", {str: [(int, object)]})
        "the field 'msgs' at ['k'][0][0] is None, and must be an integer"
    """
    if name not in fields:
        return f"the field {name!r} is missing"
    if (difference := _difference(fields[name], shape, ())) is None:
        return ""
    steps = "".join(f"[{step!r:.200}]" for step in difference.place)
    field = f"the field {name!r} at {steps}" if steps else f"the field {name!r}"
    return f"{field} is {difference.value!r:.200}, and must be {difference.wanted}"


def _difference(value: Any, shape: Shape, place: _Place) -> _Difference | None:
    """Return the first part of a value that does not fit its form."""
    if isinstance(shape, set | frozenset):
        return _nearest([_difference(value, alternative, place) for alternative in shape])
    if value is None and (shape is list or isinstance(shape, list)):
        return None  # Maelstrom takes null for an empty list
    if wanted := _wanted_instead(value, shape):
        return _Difference(place, value, wanted)
    parts: Iterable[tuple[str | int, Shape]] = ()
    if isinstance(shape, dict):
        parts = ((key, shape[str]) for key in value)
    elif isinstance(shape, list):
        parts = ((index, shape[0]) for index in range(len(value)))
    elif isinstance(shape, tuple):
        parts = enumerate(shape)
    differences = (_difference(value[step], inner, (*place, step)) for step, inner in parts)
    return next(filter(None, differences), None)


def _wanted_instead(value: Any, shape: Shape) -> str:
    """Return what a value must be, whatever its items are; empty if it is that."""
    if isinstance(shape, _Literal):
        return "" if type(value) is type(shape) and value == shape else repr(shape)
    if isinstance(shape, tuple):
        fits = isinstance(value, list) and len(value) == len(shape)
        return "" if fits else f"a list of length {len(shape)}"
    kind = shape if isinstance(shape, type) else type(shape)
    return "" if kind in {object, type(value)} else _NAMES[kind]


def _nearest(differences: list[_Difference | None]) -> _Difference | None:
    """Return the difference from the alternatives that fit furthest; None if one of them fits."""
    misfits = list(filter(None, differences))
    if len(misfits) < len(differences):
        return None
    furthest = max(misfits, key=lambda difference: difference.place)
    wanted = {difference.wanted for difference in misfits if difference.place == furthest.place}
    return furthest._replace(wanted=" or ".join(sorted(wanted)))
