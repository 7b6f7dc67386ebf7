"""Table columns, and the cells that several kinds have in common."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import attrs

from kactors.api.features import enabled
from kactors.api.meta import annotations_of, metadata_of, name_of
from kactors.api.objects import Object, field
from kactors.api.times import parse_time

# Durations, in few letters.
#
# Source: kubernetes apimachinery pkg/util/duration/duration.go, ``HumanDuration``.


UNKNOWN = "<unknown>"


_SECOND = 10**9
_MINUTE, _HOUR, _DAY, _YEAR = 60, 3600, 86_400, 365 * 86_400


def human_duration(duration_ns: int) -> str:
    """Return a duration as ``90s``, ``3m20s``, ``7h5m``, ``5d2h``, ``3y40d``.

    Example:
        >>> human_duration(200 * 10**9)
        '3m20s'
    """
    # Towards zero, as Go converts.
    seconds = duration_ns // _SECOND if duration_ns >= 0 else -(-duration_ns // _SECOND)
    if seconds < -1:
        return "<invalid>"
    if seconds < 0:
        return "0s"
    for below, unit, letter, part, small in _STEPS:
        if seconds < below:
            whole, rest = divmod(seconds, unit)
            rest //= part
            return f"{whole}{letter}{rest}{small}" if small and rest else f"{whole}{letter}"
    return f"{seconds // _YEAR}y"


#: Upper bound in seconds; the unit and its letter; the smaller unit that follows, if any.
_STEPS: tuple[tuple[int, int, str, int, str], ...] = (
    (2 * _MINUTE, 1, "s", 1, ""),
    (10 * _MINUTE, _MINUTE, "m", 1, "s"),
    (3 * _HOUR, _MINUTE, "m", 1, ""),
    (8 * _HOUR, _HOUR, "h", _MINUTE, "m"),
    (2 * _DAY, _HOUR, "h", 1, ""),
    (8 * _DAY, _DAY, "d", _HOUR, "h"),
    (2 * _YEAR, _DAY, "d", 1, ""),
    (8 * _YEAR, _YEAR, "y", _DAY, "d"),
)


def since(time: str | None, now_ns: int) -> str:
    """Return the time since a timestamp of an object; `UNKNOWN` if it is missing."""
    return UNKNOWN if not time else human_duration(now_ns - parse_time(time))


NONE = "<none>"


Value = str | int | bool | None
"""The value of a table's cell."""
Cell = Callable[[Object, int], Value]
"""Returns the value of a cell; the second argument is the present time in ns since 1970."""


@attrs.frozen
class Column:
    """A column of a table: its name, type, priority and the function that fills its cells.

    Attributes:
        name: the name as an apiserver writes it, such as ``Up-to-date``.
        wide: shown only in the wide output (``-o wide``).
        type: the type of its values, as in OpenAPI.
        format: the format of the values, if known.
        description: the description of the column, if its kind is a custom one.
        priority: the priority of a wide column of a custom kind.
        since: the feature of `kactors.api.features` that adds the column; empty if all have it.
        until: the feature that removes it.
        among: returns a function that replaces `cell`, given all objects of a list.
    """

    name: str
    cell: Cell
    wide: bool = False
    type: str = "string"
    format: str = ""
    description: str = ""
    priority: int = 1
    since: str = ""
    until: str = ""
    among: Callable[[Sequence[Object]], Cell] | None = None

    def exists_in(self, minor: int) -> bool:
        """Return whether a release has the column."""
        is_added = not self.since or enabled(self.since, minor)
        return is_added and not (self.until and enabled(self.until, minor))

    @property
    def title(self) -> str:
        """The heading of the column."""
        return self.name.upper()


Table = tuple[Column, ...]


def wide(name: str, cell: Cell) -> Column:
    """Return a column that only wide output shows."""
    return Column(name, cell, wide=True)


def added_by(feature: str, *columns: Column) -> Table:
    """Return columns that only releases with a feature have."""
    return tuple(attrs.evolve(column, since=feature) for column in columns)


def number(name: str, cell: Cell) -> Column:
    """Return a column of integers."""
    return Column(name, cell, type="integer")


def at(*path: str, default: Any = NONE) -> Cell:
    """Return a cell function for the value at a path."""

    def value_cell(obj: Object, now_ns: int) -> Value:
        del now_ns
        value: Value = field(obj, *path, default=default)
        return default if value == "" else value

    return value_cell


def text_at(*path: str, default: str) -> Cell:
    """Return a cell function for the value at a path as text."""
    return lambda obj, _: str(field(obj, *path, default=default))


def marked_name(*annotations: str) -> Column:
    """Return the column of names, which marks the default class according to its annotations."""

    def name_cell(obj: Object, now_ns: int) -> str:
        del now_ns
        present = annotations_of(obj)
        is_default = any(present.get(annotation) == "true" for annotation in annotations)
        return f"{name_of(obj)} (default)" if is_default else name_of(obj)

    return Column("Name", name_cell, format="name")


def age(obj: Object, now_ns: int) -> str:
    """Return the age of an object."""
    return since(metadata_of(obj).get("creationTimestamp"), now_ns)


def joined(values: Iterable[object]) -> str:
    """Return values separated by commas; `NONE` if there are none."""
    return ",".join(str(value) for value in values) or NONE


def labels_text(labels: Any) -> str:
    """Return labels as ``a=b,c=d``, sorted; `NONE` if there are none."""
    return joined(f"{key}={value}" for key, value in sorted((labels or {}).items()))


def _container_field_cell(name: str) -> Callable[..., Cell]:
    def of_template(*path: str) -> Cell:
        def containers_cell(obj: Object, now_ns: int) -> str:
            del now_ns
            containers = field(obj, *path, "spec", "containers", default=())
            return ",".join(container.get(name, "") for container in containers)

        return containers_cell

    return of_template


containers = _container_field_cell("name")
"""Return the cell of the containers' names, given the path of the pod template."""
images = _container_field_cell("image")
"""Return the cell of the containers' images, given the path of the pod template."""


def _created_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    return str(metadata_of(obj).get("creationTimestamp") or "")


NAME = Column("Name", lambda obj, _: name_of(obj), format="name")
AGE = Column("Age", age)
CREATED_AT = Column("Created At", _created_cell, type="date")
