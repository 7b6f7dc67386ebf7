"""The encoding of values that no annotation describes: plain answers, and the data of replicas.

Every part of a value comes back with its own type, and what would not is refused: a tuple stays a
tuple, and a ``defaultdict`` is an error. A container for which msgpack has no type is an array that
begins with an extension.
"""

import gc
from collections import deque
from collections.abc import Callable, Collection, Mapping
from enum import Enum
from functools import partial
from itertools import batched, chain
from typing import Any, Final

from msgpack import ExtType, Timestamp, UnpackException, packb, unpackb

from kactors.wire import extensions
from kactors.wire.class_names import class_named, decode_member, encode_member, name_of
from kactors.wire.encoding import pack
from kactors.wire.errors import EncodeError, FrameTooLarge, Malformed, WireError
from kactors.wire.limits import Limits
from kactors.wire.plain import LEAVES
from kactors.wire.records import record_of
from kactors.wire.registry import Registry

ENCODABLE: Final = (
    "None, bool, int, float, str, bytes, bytearray, list, tuple, dict, frozendict, set, deque, a "
    "class of datetime, UUID, Decimal, an Enum, a NamedTuple, a @message class, or a dataclass, "
    "attrs class or pydantic model without __del__"
)
#: What msgpack packs without asking, although it would not come back with its type.
_DISGUISED: Final = frozenset({bytearray, frozendict, memoryview, ExtType, Timestamp})
_NESTED: Final = frozenset({list, dict, tuple})
_FIXED_SIZE: Final = frozenset({type(None), bool, float})
_BUFFER_BYTES: Final = 4096
#: The first bytes of msgpack's maps, arrays and extensions; all other values need no hooks.
_COMPOUND: Final = frozenset(
    (*range(0x80, 0xA0), *range(0xC7, 0xCA), *range(0xD4, 0xD9), *range(0xDC, 0xE0))
)
_SEEN_BY_MSGPACK: Final = LEAVES | _NESTED
_SCALARS: Final = {scalar.code: scalar for scalar in extensions.SCALARS.values()}
_HEADS: Final[Mapping[type, ExtType]] = {
    tuple: ExtType(extensions.TUPLE, b""),
    set: ExtType(extensions.SET, b""),
    frozenset: ExtType(extensions.FROZENSET, b""),
    frozendict: ExtType(extensions.FROZENDICT, b""),
    deque: ExtType(extensions.DEQUE, b""),
}
_CONTAINERS: Final[Mapping[int, Callable[[list[Any]], object]]] = {
    extensions.TUPLE: tuple,
    extensions.SET: set,
    extensions.FROZENSET: frozenset,
    extensions.FROZENDICT: lambda items: frozendict(batched(items, 2, strict=True)),
    extensions.DEQUE: lambda items: deque(items[1:], maxlen=items[0]),
}


def can_pack(cls: type) -> bool:
    """Return whether the objects of a class can be encoded, if their parts can."""
    known = (*LEAVES, list, dict, *_HEADS, *extensions.SCALARS)
    return cls in known or issubclass(cls, Enum) or record_of(cls) is not None


def pack_value(value: Any, registry: Registry, limits: Limits) -> bytes:
    """Encode a value, with the messages in it as ``registry`` encodes them.

    Raises:
        WireError: the value has a part of another type, contains itself, or exceeds ``limits``.
    """
    kind = type(value)
    try:
        if (
            (kind is int and value.bit_length() < 64)
            or kind in _FIXED_SIZE
            or ((kind is bytes or kind is str) and len(value) <= _BUFFER_BYTES)
        ):
            data = pack(value)  # this packer is shared, and would keep a large buffer for ever
        else:
            writer = _Writer(registry, limits)
            data = packb(value, default=writer.default, strict_types=True, buf_size=_BUFFER_BYTES)  # type: ignore[call-arg]  # the stubs lack it
            if kind not in LEAVES and _has_disguised_part(value):
                data = _packed(writer.form(value))
    except WireError:
        raise
    except (ValueError, BufferError, RecursionError) as problem:
        raise EncodeError(f"the value cannot be encoded: {problem}") from problem
    if len(data) > limits.size_bytes:
        raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
    return data


def _has_disguised_part(value: object) -> bool:
    """Search the lists, dicts and tuples of a value that was packed, and so has no cycle."""
    level = [value]
    while level:
        kinds = {*map(type, level)}
        if not kinds.isdisjoint(_DISGUISED):
            return True
        if kinds.isdisjoint(_NESTED):
            break
        if not kinds <= _SEEN_BY_MSGPACK:
            level = [part for part in level if type(part) in _NESTED]
        level = gc.get_referents(*level)  # a whole level in one call
    return False


def _large_integer(value: int) -> ExtType:
    return ExtType(extensions.INTEGER, value.to_bytes(value.bit_length() // 8 + 1, signed=True))


_packed: Final[Callable[[object], bytes]] = partial(packb, default=_large_integer)


class _Writer:
    """Converts values for msgpack, which would itself take a ``bytearray`` for bytes, silently."""

    def __init__(self, registry: Registry, limits: Limits) -> None:
        self._registry = registry
        self._limits = limits

    def default(self, value: Any) -> Any:
        """Return the form of a part for which msgpack has no type, leaving to it what it can do."""
        kind = type(value)
        if kind is tuple:
            return [_HEADS[tuple], *value]
        if kind is _Key:
            return list(value)
        return _large_integer(value) if kind is int else self.form(value)

    def form(self, value: Any) -> Any:
        """Return what msgpack packs for a value, with all its parts converted."""
        kind = type(value)
        if kind in LEAVES:
            return value
        if kind is list:
            return self._forms(value)
        if kind is dict:
            keys, items = value.keys(), value.values()
            if LEAVES.issuperset(map(type, items)) and LEAVES.issuperset(map(type, keys)):
                return value
            return dict(zip(map(self._key, keys), map(self.form, items), strict=True))
        if kind is frozendict:
            return [_HEADS[kind], *map(self.form, chain.from_iterable(value.items()))]
        if kind in _HEADS:
            parts = self._forms(value)
            if kind is deque:
                parts = [value.maxlen, *parts]
            elif kind is not tuple:  # the order of a set differs between processes
                parts = sorted(parts, key=_packed)
            return [_HEADS[kind], *parts]
        return self._object_form(value)

    def _forms(self, items: Collection[Any]) -> Collection[Any]:
        return items if LEAVES.issuperset(map(type, items)) else [*map(self.form, items)]

    def _key(self, key: object) -> object:
        form = self.form(key)
        return _Key(form) if type(form) is list else form

    def _object_form(self, value: Any) -> object:
        kind: Any = type(value)
        if self._registry.is_message(kind):
            data = self._registry.encode(value, self._limits)
            return tuple.__new__(ExtType, (extensions.MESSAGE, data))  # without its slow checks
        if kind in extensions.SCALARS:
            return extensions.SCALARS[kind].encode(value)
        if isinstance(value, Enum):
            return encode_member(value)
        if record := record_of(kind):
            return record.encode(name_of(kind), value, lambda _, part: self.form(part))
        raise EncodeError(f"a {kind.__name__} cannot be encoded: use {ENCODABLE}") from None


class _Key(list[Any]):
    """An array as the key of a map."""

    __hash__ = object.__hash__  # type: ignore[assignment] # a list has none


def unpack_value(data: bytes, registry: Registry, limits: Limits) -> Any:
    """Decode what `pack_value` has returned, as a new object.

    Raises:
        WireError: the data is malformed, or has a class that this program does not know.
    """
    try:
        if data and data[0] not in _COMPOUND:
            return unpackb(data)
        return unpackb(
            data,
            ext_hook=partial(_scalar, registry, limits),
            list_hook=partial(_container, registry, limits),
            strict_map_key=False,
        )
    except WireError:
        raise
    except (
        ValueError,
        TypeError,
        LookupError,
        OverflowError,
        RecursionError,
        UnpackException,
    ) as problem:
        raise Malformed(f"the value cannot be decoded: {problem!r}") from problem


def _scalar(registry: Registry, limits: Limits, code: int, data: bytes) -> object:
    if code == extensions.MESSAGE:
        return registry.decode(data, None, limits)
    if code == extensions.INTEGER:
        return int.from_bytes(data, signed=True)
    if code == extensions.MEMBER:
        return decode_member(data)
    if code in _CONTAINERS or code == extensions.RECORD:
        return ExtType(code, data)
    return _SCALARS[code].decode("the value", data)


def _container(registry: Registry, limits: Limits, items: list[Any]) -> object:
    if not items or type(head := items[0]) is not ExtType:
        return items
    if head.code != extensions.RECORD:
        return _CONTAINERS[head.code](items[1:])
    record = record_of(class_named(head.data.decode()))
    if record is None:
        raise Malformed(f"{head.data!r} is an enumeration, and has no fields")
    value = record.decode(items, lambda _, part: part, strict=registry.is_strict)
    if not registry.is_message(record.cls):
        return value
    try:  # it was a dataclass for its writer, and must not evade the checks of a message
        return registry.decode(registry.encode(value, limits), None, limits)
    except EncodeError as problem:
        raise Malformed(str(problem)) from problem
