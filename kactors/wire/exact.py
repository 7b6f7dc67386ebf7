"""The variant of the format for readers that must get exactly what was written, such as replicas.

It differs in two ways. A strict writer keeps the type of an int in a ``float`` field, and of the
member of an enumeration in an ``int`` or ``str`` field. And an array whose last fields have their
defaults ends with a note that says so: a strict reader skips these if it does not know them, and
refuses all others. The defaults are written nevertheless, so that stored data keeps its meaning if
one is changed.
"""

from collections.abc import Callable
from enum import Enum
from typing import Any

from msgpack import ExtType

from kactors.wire.class_names import decode_member, encode_member
from kactors.wire.errors import EncodeError, UnknownField
from kactors.wire.extensions import DEFAULTS, EXACT, MEMBER
from kactors.wire.layout import Layout
from kactors.wire.plain import malformed
from kactors.wire.tables import Decoder, Encoder


def keep_type(coerce: Callable[[str, object], object], field_path: str, value: object) -> ExtType:
    """Return the form of a value that ``coerce`` would turn into the declared type of its field."""
    declared = type(coerce(field_path, value)).__name__
    if isinstance(value, Enum):
        return ExtType(EXACT, bytes([MEMBER]) + encode_member(value).data)
    if type(value) is int:
        return ExtType(EXACT, b"\0" + value.to_bytes(value.bit_length() // 8 + 1, signed=True))
    raise EncodeError(
        f"{field_path} holds a {type(value).__qualname__}, which would come back as a plain "
        f"{declared}: convert it with {declared}()"
    )


def kept_or_malformed(field_path: str, expected: str, raw: Any) -> Any:
    """Return the value that `keep_type` was given; anything else is malformed."""
    if type(raw) is not ExtType or raw.code != EXACT or not raw.data:
        malformed(field_path, expected, raw)
    data = raw.data[1:]
    return decode_member(data) if raw.data[0] == MEMBER else int.from_bytes(data, signed=True)


def noting_defaults(layout: Layout, encoder: Encoder) -> Encoder:
    """Return an encoder that appends the number of last fields that have their defaults."""
    optional = layout.fields[layout.required :][::-1][:255]
    last_first = [(field.name, field.fallback) for field in optional]
    notes = [ExtType(DEFAULTS, bytes([count])) for count in range(len(optional) + 1)]

    def encode(message: object, depth: int) -> Any:
        count = 0
        for name, default in last_first:
            if default is None or not default.matches(getattr(message, name)):
                break
            count += 1
        raw = encoder(message, depth)
        return (*raw, notes[count]) if count else raw

    return encode if last_first else encoder


def heeding_defaults(layout: Layout, decoder: Decoder, *, strict: bool) -> Decoder:
    """Return a decoder for what `noting_defaults` has written."""
    known = layout.head + len(layout.fields)

    def decode(raw: list[Any], depth: int) -> Any:
        count = 0
        if raw and type(raw[-1]) is ExtType and raw[-1].code == DEFAULTS:
            count = int.from_bytes(raw.pop().data)
        if strict and len(raw) - count > known:
            raise UnknownField(layout.cls.__qualname__)
        return decoder(raw, depth)

    return decode
