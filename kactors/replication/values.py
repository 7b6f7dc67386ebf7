"""The encoding of users' commands, results and snapshots.

A restored state must behave exactly like the one that was saved, or replicas diverge after a
restart. So every value comes back with its own type, and what would not is refused: a tuple stays a
tuple, and a ``defaultdict`` is an error. `kactors.wire.encode_value` is too narrow for this, since
ordinary state has tuples, sets and integer keys.
"""

from collections import deque
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, Final

from msgpack import ExtType, UnpackException, packb, unpackb

from kactors.wire import (
    EncodeError,
    FrameTooLarge,
    Limits,
    Malformed,
    WireError,
    decode,
    encode,
    tag_of,
)

COMMAND_LIMITS: Final = Limits(size_bytes=1 << 20)
RESULT_LIMITS: Final = Limits(size_bytes=4 << 20)
SNAPSHOT_LIMITS: Final = Limits(size_bytes=2 << 30)

# The codes of msgpack extensions. A container is a list that begins with its empty extension.
_MESSAGE, _INTEGER, _TUPLE, _SET, _FROZENSET, _DEQUE = range(6)
_CONTAINERS: Final[Mapping[int, Callable[[list[Any]], object]]] = {
    _TUPLE: tuple,
    _SET: set,
    _FROZENSET: frozenset,
    _DEQUE: lambda items: deque(items[1:], maxlen=items[0]),
}


def pack(value: object, limits: Limits) -> bytes:
    """Encode a value.

    Raises:
        WireError: the value has a part of another type, contains itself, or exceeds ``limits``.
    """
    try:
        data: bytes = packb(value, default=partial(_extension, limits), strict_types=True)
    except WireError:
        raise
    except (ValueError, RecursionError) as problem:
        raise EncodeError(f"the value cannot be encoded: {problem}") from problem
    if len(data) > limits.size_bytes:
        raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
    return data


def _extension(limits: Limits, value: Any) -> object:
    """Return the form of a value for which msgpack has no type."""
    kind = type(value)
    if kind is tuple:
        return [ExtType(_TUPLE, b""), *value]
    if kind in (set, frozenset):
        # Sorted, because the order of a set differs between processes, and so would the digest.
        items = sorted(value, key=lambda item: pack(item, limits))
        return [ExtType(_SET if kind is set else _FROZENSET, b""), *items]
    if kind is deque:
        return [ExtType(_DEQUE, b""), value.maxlen, *value]
    if kind is int:
        return ExtType(_INTEGER, value.to_bytes(value.bit_length() // 8 + 1, signed=True))
    try:
        tag_of(kind)
    except EncodeError:
        raise EncodeError(
            f"a {kind.__name__} cannot be replicated: use None, bool, int, float, str, bytes, "
            "list, tuple, dict, set, deque, or a class that is declared with @message"
        ) from None
    return ExtType(_MESSAGE, encode(value, limits))


def unpack(data: bytes, limits: Limits) -> Any:
    """Decode what `pack` has returned, as a new object.

    Raises:
        WireError: the data is malformed, or has a message that this program does not declare.
    """
    try:
        return unpackb(
            data, ext_hook=partial(_scalar, limits), list_hook=_container, strict_map_key=False
        )
    except WireError:
        raise
    except (ValueError, TypeError, LookupError, OverflowError, UnpackException) as problem:
        raise Malformed(f"the value cannot be decoded: {problem!r}") from problem


def _scalar(limits: Limits, code: int, data: bytes) -> object:
    if code == _MESSAGE:
        return decode(data, None, limits)
    return int.from_bytes(data, signed=True) if code == _INTEGER else ExtType(code, data)


def _container(items: list[Any]) -> object:
    if items and type(items[0]) is ExtType:
        return _CONTAINERS[items[0].code](items[1:])
    return items
