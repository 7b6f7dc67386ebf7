"""Limits on the size and nesting of encoded messages."""

from collections.abc import Callable
from typing import Any, Final

from msgpack import ExtraData, StackError, UnpackException, unpackb

from kactors.interpreter import classes
from kactors.wire.errors import FrameTooLarge, Malformed, TooDeep, WireError


@classes.frozen
class Limits:
    """The limits for encoding and decoding.

    Attributes:
        size_bytes: the longest encoded form. Decoding takes at most about 70 times as much
            memory: an empty map is one byte on the wire and 72 in memory.
        depth: the depth to which arrays and maps may nest; a message is an array, and so are a
            tuple, a list and a NamedTuple in it.
    """

    size_bytes: int = 8 * 1024 * 1024
    depth: int = 100


#: Five times the largest object that etcd stores, and deeper than any CRD's schema is in practice.
DEFAULT_LIMITS: Final = Limits()


Buffer = bytes | bytearray | memoryview


#: The errors that msgpack may raise for untrusted bytes.
FAILURES: Final = (ValueError, TypeError, UnpackException, MemoryError)


def unpack(data: Buffer, limits: Limits, read: Callable[[Any], Any] = unpackb) -> Any:
    """Decode the single msgpack value in ``data``.

    msgpack ensures that the lengths in ``data`` do not exceed its size.

    Raises:
        FrameTooLarge: the data exceeds the size limit; it was not decoded.
        TooDeep: the nesting exceeds 1024 levels, the maximum of msgpack.
        Malformed: the data is not valid msgpack, incomplete, or too long.
    """
    if len(data) > limits.size_bytes:
        raise FrameTooLarge(len(data), limit_bytes=limits.size_bytes)
    try:
        return read(data)
    except FAILURES as error:
        raise explained(data, error) from error


def explained(data: Buffer, error: Exception) -> WireError:
    """Return the `WireError` for one of `FAILURES`."""
    if isinstance(error, StackError):
        return TooDeep("the encoded form")
    if isinstance(error, ExtraData):
        return Malformed(f"{len(data)} bytes hold more than one message")
    return Malformed(f"{len(data)} bytes are no msgpack: {str(error) or type(error).__name__}")
