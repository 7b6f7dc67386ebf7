"""The encoding of users' commands, results and snapshots.

A restored state must behave exactly like the one that was saved, and all replicas must apply the
same command, or they diverge. So every value comes back with its own type or is refused
(`kactors.wire.any_value`), and no field that matters is skipped (`kactors.wire.exact`).
"""

from typing import Any, Final

from kactors.wire import REGISTRY, Limits
from kactors.wire.any_value import pack_value, unpack_value
from kactors.wire.errors import FrameTooLarge, TooDeep
from kactors.wire.registry import Registry

COMMAND_LIMITS: Final = Limits(size_bytes=1 << 20)
RESULT_LIMITS: Final = Limits(size_bytes=4 << 20)
SNAPSHOT_LIMITS: Final = Limits(size_bytes=2 << 30)

_STRICT: Final = REGISTRY.exact(strict=True)
_LENIENT: Final = REGISTRY.exact(strict=False)


def pack(value: object, limits: Limits) -> bytes:
    """Encode a command, a query or a result.

    The fields of its messages get their declared types, as between actors. All replicas see the
    same, because they all decode it.

    Raises:
        WireError: the value has a part of another type, contains itself, or exceeds ``limits``.
    """
    return _pack(value, _LENIENT, limits)


def pack_snapshot(state: object) -> bytes:
    """Encode a state as `pack` does, but let an int in a ``float`` field stay an int, and so on."""
    return _pack(state, _STRICT, SNAPSHOT_LIMITS)


def _pack(value: object, registry: Registry, limits: Limits) -> bytes:
    try:
        return pack_value(value, registry, limits)
    except (FrameTooLarge, TooDeep) as error:
        # The usual advice is to raise the limit, but these limits are no settings.
        problem = "the value is nested too deeply for a replica: flatten it"
        if isinstance(error, FrameTooLarge):
            problem = (
                f"{error.size_bytes} bytes are more than the fixed limit of {error.limit_bytes}: "
                "divide the data, or store it elsewhere and replicate a reference to it"
            )
        error.args = (problem,)
        raise


def unpack(data: bytes, limits: Limits, *, strict: bool = True) -> Any:
    """Decode what `pack` or `pack_snapshot` has returned, as a new object.

    Args:
        strict: whether to refuse a field that this program does not know, unless it has its
            default. A client, which has no state that could diverge, need not.

    Raises:
        UnknownTag: the data has a message, a class or a field that this program does not know.
        WireError: the data is malformed.
    """
    return unpack_value(data, _STRICT if strict else _LENIENT, limits)
