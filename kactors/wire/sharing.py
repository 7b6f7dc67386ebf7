"""Sharing within a process: equal bytes are stored once, and messages are decoded once.

Every receiver decodes a message separately, so the members of a store and the replicas that follow
it would each have their own copy of every value. If they are in one process, as in the simulated
world, long-lived values are passed through `shared`, so that a large cluster stores its history
once and not six times.

A message whose class is declared with ``shared=True`` is immutable, so receivers in the sender's
process can use the same object: `encode_shared` stores it for a while under its bytes, and
`decode_shared` finds it there. Other bytes are decoded as usual. `separate` disables this, which
must not change the result of a run. A message that may hold a record (a dataclass, say), a set or a
bytearray is never shared.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Final

from kactors.wire.answers import PLAIN_ANSWER, decode_plain_answer
from kactors.wire.layout import inner_layouts
from kactors.wire.limits import DEFAULT_LIMITS, Limits
from kactors.wire.registry import REGISTRY
from kactors.wire.shapes import Extended, Message, Sequence, Struct, parts_of
from kactors.wire.tables import Memo

_LEAST_BYTES: Final = 128
_MOST_BYTES: Final = 8192
"""Smaller is not worth the search; larger is rare, and the table would hold on to it."""
_REMEMBERED: Final = 4096
"""Copies arrive within milliseconds of each other; the least recently used go first."""

_MESSAGE_BYTES_MAX: Final = 65536
_MESSAGES_MAX: Final = 256
"""Half the size of the message cache; most messages arrive within a millisecond."""


def shared(data: bytes) -> bytes:
    """Return an object equal to ``data``, usually the same one for all callers."""
    return _first_equal_bytes(data) if _LEAST_BYTES <= len(data) <= _MOST_BYTES else data


@lru_cache(maxsize=_REMEMBERED)
def _first_equal_bytes(data: bytes) -> bytes:
    return data


@lru_cache(maxsize=_REMEMBERED, typed=True)
def first_equal[T](value: T) -> T:
    """Return an object equal to the immutable ``value``, usually the same one for all callers.

    This is for tuples that each member of a store, or each replica that follows it, creates
    separately.
    """
    return value


def can_be_shared(cls: type) -> bool:
    """Return whether a class is a message without records, sets or bytearrays, at any depth.

    Of the messages in its fields, only the classes that these name are looked at.
    """
    classes = [cls] if REGISTRY.is_message(cls) else []
    for outer in classes:
        for layout in inner_layouts(REGISTRY.layout(outer), REGISTRY.is_message):
            for part in (part for field in layout.fields for part in parts_of(field.shape)):
                match part:
                    case Struct():
                        return False
                    case Sequence(kind) | Extended(kind) if kind in (set, bytearray):
                        return False
                    case Message(bases):
                        classes += filter(REGISTRY.is_message, set(bases).difference(classes))
    return bool(classes)


class _Messages:
    """A cache of recent messages by their bytes, in two generations."""

    classes: Final[set[type]] = set()
    shareable: Final = Memo[type, bool](lambda cls: cls in _Messages.classes and can_be_shared(cls))
    young: dict[bytes, object] = {}  # noqa: RUF012 - there is one table in a process
    old: dict[bytes, object] = {}  # noqa: RUF012 - as above
    apart = False
    #: The latest call of `encode_shared` and its result: a change goes to many watchers in a row.
    latest: tuple[object, Limits | None, bytes] = (None, None, b"")


def allow_sharing(cls: type) -> None:
    """Allow receivers in the sender's process to share the messages of a class."""
    _Messages.classes.add(cls)


def encode_shared(message: object, limits: Limits = DEFAULT_LIMITS) -> bytes:
    """Encode a message as `Registry.encode` does, and cache it if its class permits sharing."""
    if not _Messages.shareable[type(message)] or _Messages.apart:
        return REGISTRY.encode(message, limits)
    latest_message, latest_limits, latest_data = _Messages.latest
    if message is latest_message and limits is latest_limits:
        return latest_data
    data = REGISTRY.encode(message, limits)
    if len(data) <= _MESSAGE_BYTES_MAX:
        _Messages.latest = (message, limits, data)
        young = _Messages.young
        if len(young) >= _MESSAGES_MAX:
            _Messages.old, _Messages.young = young, {}
            young = _Messages.young
        young[data] = message
    return data


def decode_shared(data: bytes, answer_limits: Limits | None = None) -> object:
    """Decode a message, or return the sender's object from the cache.

    Args:
        answer_limits: the limits for an answer or an event, which need not be a message.

    Raises:
        WireError: as `Registry.decode`.
    """
    if _Messages.young and len(data) <= _MESSAGE_BYTES_MAX:
        message = _Messages.young.get(data) or _Messages.old.get(data)
        if message is not None:
            return message
    if answer_limits is not None and data.startswith(PLAIN_ANSWER):
        return decode_plain_answer(data, answer_limits)
    return REGISTRY.decode(data, None, answer_limits or DEFAULT_LIMITS)


def is_separate() -> bool:
    """Return whether sharing is disabled; see `separate`."""
    return _Messages.apart


@contextmanager
def separate() -> Iterator[None]:
    """Disable sharing: decode every message separately while the context is open."""
    before, _Messages.apart = _Messages.apart, True
    _Messages.young, _Messages.old = {}, {}
    _Messages.latest = (None, None, b"")  # else its next sending would not be cached again
    try:
        yield
    finally:
        _Messages.apart = before
