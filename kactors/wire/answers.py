"""Answers and events that are not messages, as in ``Request[int]``.

Such a value is sent as ``["kactors.value", its bytes]``. No class has that tag, so it is never
taken for a message.
"""

from typing import Any, Final

from msgpack import packb

from kactors.wire.any_value import pack_value, unpack_value
from kactors.wire.errors import FrameTooLarge, Malformed
from kactors.wire.limits import Limits, unpack
from kactors.wire.registry import REGISTRY

#: How the bytes of every such value begin.
PLAIN_ANSWER: Final = b"\x92" + packb("kactors.value")
#: What precedes a value of under 256 bytes, by its length. These are the most frequent answers.
_HEADS: Final = tuple(PLAIN_ANSWER + b"\xc4%c" % size for size in range(256))
_HEAD_BYTES: Final = len(_HEADS[0])


def encode_answer(value: object, limits: Limits) -> bytes:
    """Encode an answer or an event, whether it is a message or not.

    Raises:
        WireError: as `pack_value`.
    """
    if REGISTRY.is_message(type(value)):
        return REGISTRY.encode(value, limits)
    packed = pack_value(value, REGISTRY, limits)
    data = _HEADS[len(packed)] + packed if len(packed) < 256 else PLAIN_ANSWER + packb(packed)
    if len(data) > limits.size_bytes:
        raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
    return data


def decode_plain_answer(data: bytes, limits: Limits) -> Any:
    """Decode bytes that begin with `PLAIN_ANSWER`.

    Raises:
        WireError: as `unpack_value`.
    """
    size = len(data) - _HEAD_BYTES
    if 0 < size < 256 and len(data) <= limits.size_bytes and data.startswith(_HEADS[size]):
        return unpack_value(data[_HEAD_BYTES:], REGISTRY, limits)
    _, packed = unpack(data, limits)
    if type(packed) is not bytes:
        raise Malformed(f"{len(data)} bytes begin like a plain answer, but hold none")
    return unpack_value(packed, REGISTRY, limits)
