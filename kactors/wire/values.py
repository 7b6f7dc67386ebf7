"""The encoding of values without a class, such as Kubernetes objects."""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from msgpack import Packer

from kactors.wire.encoding import FAILURES, pack, unpackable
from kactors.wire.errors import FrameTooLarge, TooDeep
from kactors.wire.limits import DEFAULT_LIMITS, Buffer, Limits, unpack
from kactors.wire.plain import PLAIN, checked_plain, malformed, refuse, surely_plain

_LABEL = "a plain value"
#: Refuses tuples and subclasses, which would come back as something else.
_pack_strictly: Final[Callable[[object], bytes]] = Packer(strict_types=True).pack
_to_encode = partial(checked_plain, partial(refuse, _LABEL, PLAIN), _LABEL, False)
_decoded = partial(checked_plain, partial(malformed, _LABEL, PLAIN), _LABEL, False)


def encode_value(value: Any, limits: Limits = DEFAULT_LIMITS) -> bytes:
    """Encode a plain value.

    Raises:
        EncodeError: the value holds something that JSON could not, other than bytes.
        TooDeep, FrameTooLarge: the object exceeds ``limits``.
    """
    try:
        data = pack(_to_encode(value, limits.depth))
    except FAILURES as error:
        raise unpackable(_LABEL, error) from error
    if len(data) > limits.size_bytes:
        raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
    return data


def encode_decoded(value: Any, limits: Limits = DEFAULT_LIMITS) -> bytes:
    """Encode a value that was decoded and then extended; the result is that of `encode_value`.

    The keys of its dicts are known to be text, and are not checked again. The other checks mostly
    need only the encoded bytes.

    Raises:
        EncodeError, TooDeep, FrameTooLarge: as `encode_value`.
    """
    try:
        data = _pack_strictly(value)
    except (TypeError, *FAILURES):
        return encode_value(value, limits)  # which raises the exact error
    if not surely_plain(value, data, limits.depth):
        return encode_value(value, limits)
    if len(data) > limits.size_bytes:
        raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
    return data


def decode_value(data: Buffer, limits: Limits = DEFAULT_LIMITS) -> Any:
    """Decode a plain value, as a new object.

    Raises:
        Malformed: ``data`` is not one plain value.
        TooDeep, FrameTooLarge: the object exceeds ``limits``.
    """
    value = unpack(data, limits)
    if surely_plain(value, bytes(data), limits.depth):
        return value
    try:
        return _decoded(value, limits.depth)
    except RecursionError:
        raise TooDeep(_LABEL) from None
