"""Values of expressions.

Most CEL types are Python's own: ``int`` for int, ``float`` for double, ``dict`` for maps and
structures. This module defines the others.

Source: github.com/google/cel-go ``common/types``; kubernetes staging/src/k8s.io/apiserver/pkg/cel.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final

import attrs

from kactors.api.expressions.errors import ExpressionError
from kactors.api.expressions.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DURATION,
    DYN,
    INT,
    NULL,
    STRING,
    TIMESTAMP,
    TYPE,
    UINT,
    Type,
    opaque,
)
from kactors.api.features import validated_with
from kactors.api.go_urls import Url
from kactors.api.quantity import Quantity

_SECOND: Final = 10**9
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


class UInt(int):
    """An unsigned integer of 64 bits."""

    __slots__ = ()


@attrs.frozen(order=True)
class Duration:
    """A duration in nanoseconds."""

    nanos: int

    def __str__(self) -> str:
        seconds, rest = divmod(abs(self.nanos), _SECOND)
        text = f"{seconds}.{rest:09d}".rstrip("0").rstrip(".")
        return f"{'-' if self.nanos < 0 else ''}{text}s"


@attrs.frozen(order=True)
class Timestamp:
    """A point in time, in nanoseconds since 1970."""

    nanos: int

    @property
    def moment(self) -> datetime:
        """The time as a `datetime`, truncated to microseconds."""
        return _EPOCH + timedelta(microseconds=self.nanos // 1000)

    def __str__(self) -> str:
        text = self.moment.replace(microsecond=0, tzinfo=None).isoformat()
        rest = f".{self.nanos % _SECOND:09d}".rstrip("0").rstrip(".")
        return f"{text}{rest}Z"


@attrs.frozen(eq=False)
class Optional:
    """An optional value."""

    value: Any = None
    present: bool = True


NONE: Final = Optional(present=False)


class Computed(dict[str, Any]):
    """A structure whose fields are computed on first access.

    Args:
        compute: returns the value of a field.
    """

    def __init__(self, names: Iterable[str], compute: Callable[[str], Any]) -> None:
        super().__init__()
        self._names = frozenset(names)
        self._compute = compute

    def __missing__(self, name: str) -> Any:
        if name not in self._names:
            raise KeyError(name)
        value = self[name] = self._compute(name)
        return value

    def __contains__(self, name: object) -> bool:
        return name in self._names


class Made(dict[str, Any]):
    """A structure created by an expression; it only equals structures of the same type."""

    __hash__ = None

    def __init__(self, name: str, fields: Mapping[str, Any]) -> None:
        super().__init__(fields)
        self.name = name

    def __eq__(self, other: object) -> bool:
        return getattr(other, "name", self.name) == self.name and super().__eq__(other)

    def __ne__(self, other: object) -> bool:
        return not self == other


@attrs.frozen(order=True)
class Semver:
    """A semantic version; `before` orders versions of a pre-release before the release.

    Attributes:
        numbers: major, minor and patch.
        before: a key of the pre-release.
    """

    numbers: tuple[int, int, int]
    before: tuple[Any, ...] = ()


@attrs.frozen(eq=False)
class Format:
    """A named format for text, with a function that returns the errors."""

    name: str
    faults: Callable[[str], Sequence[str]]
    regexp_size: int


class SetList(list[Any]):
    """A list of type ``set``, whose order is ignored in comparisons."""

    __slots__ = ()


class CorrelatedList(list[Any]):
    """A list of type ``map``, whose items are identified by their keys.

    Args:
        keys: the fields that identify an item.
    """

    __slots__ = ("keys",)

    def __init__(self, items: Sequence[Any] = (), keys: tuple[str, ...] = ()) -> None:
        super().__init__(items)
        self.keys = keys

    def key_of(self, item: Any) -> Any:
        """Return the key by which an item of a list map is identified."""
        return repr([item.get(key) for key in self.keys]) if isinstance(item, dict) else None


def no_overload() -> ExpressionError:
    """Return the error for an operation that is not defined for these operand types."""
    return ExpressionError("no such overload")


_TYPES: Final = {
    bool: BOOL,
    int: INT,
    UInt: UINT,
    float: DOUBLE,
    str: STRING,
    bytes: BYTES,
    type(None): NULL,
    dict: Type("map", "map"),
    list: Type("list", "list"),
    SetList: Type("list", "list"),
    CorrelatedList: Type("list", "list"),
    Duration: DURATION,
    Timestamp: TIMESTAMP,
    Type: TYPE,
    Optional: opaque("optional_type"),
    Quantity: opaque("kubernetes.Quantity"),
    Url: opaque("kubernetes.URL"),
    Semver: opaque("kubernetes.Semver"),
    Format: opaque("kubernetes.NamedFormat"),
}


def _is_map(value: Any) -> bool:
    return isinstance(value, dict) and not isinstance(value, Computed | Made)


def type_of(value: Any) -> Type:
    """Return the type of a value, without the types of its parts."""
    kind = _TYPES.get(dict if _is_map(value) else type(value))
    if kind is None:
        name = type(value).__name__
        kind = opaque("net.CIDR" if "Interface" in name else "net.IP") if "IP" in name else DYN
    return kind


def size_of(value: Any) -> int:
    """Return the size on which the cost of an operation depends."""
    if isinstance(value, str | bytes | list | dict):
        return len(value)
    if isinstance(value, Optional) and value.present:
        return size_of(value.value)
    if type(value).__name__.startswith("IPv"):
        return 4 if value.version == 4 else 16
    if isinstance(value, Url):
        return len(value.text)
    return 1


def equal(left: Any, right: Any) -> bool:
    """Return whether two values are equal; numbers of different types can be equal."""
    kind, other = left.__class__, right.__class__
    if kind is other and kind in {str, int, bool, float, bytes}:
        return bool(left == right)
    if kind is bool or other is bool:
        return kind is other and left is right
    if isinstance(left, int | float) and isinstance(right, int | float):
        return left == right
    if isinstance(left, list) and isinstance(right, list):
        return len(left) == len(right) and _equal_items(left, right)
    if _is_map(left) and _is_map(right):
        return len(left) == len(right) and all(
            key in right and equal(value, right[key]) for key, value in left.items()
        )
    if kind is Optional and other is Optional:
        return left.present == right.present and equal(left.value, right.value)
    return kind is other and bool(left == right)


def set_key(item: Any) -> tuple[type, Any]:
    """Return the key by which an item of a `SetList` is identified."""
    if isinstance(item, list | dict):
        raise ExpressionError("listSet operations are only supported on lists of scalar values")
    return type(item), item


def _equal_items(left: list[Any], right: list[Any]) -> bool:
    if not isinstance(left, SetList | CorrelatedList):
        return all(map(equal, left, right, strict=True))
    key_of = set_key if isinstance(left, SetList) else left.key_of
    items, keys = {key_of(item): item for item in left}, [key_of(item) for item in right]
    # Earlier releases take [1, 2] to equal [1, 1], since they only look up the items on the right.
    if len(set(keys)) < len(items) and validated_with("ListEquality"):
        return False
    return all(
        key in items and equal(items[key], item) for key, item in zip(keys, right, strict=True)
    )
