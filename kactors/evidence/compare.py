"""Comparison of two runs that should be equal: finds the first difference.

Everything works on iterables, so that events are read only up to the difference.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from itertools import zip_longest
from typing import Protocol

import attrs

from kactors.evidence.digest import Checkpoint, DigestEvent

CONTEXT = 3
"""The number of equal events shown before a difference."""

_NS = 1e9
_SHOWN_BYTES = 32

TEXT = b"text\n"
"""Begins a payload of lines of text: of two that differ, the first line that does is shown."""


@attrs.frozen
class Difference:
    """The first event that differs between two runs.

    Attributes:
        index: the position of the event, from 0.
        left: the event of the first run as text; empty if that run has ended.
        right: the event of the second run as text; empty if that run has ended.
        fields: the names of the fields that differ; empty if one run has ended.
        before: the last common events, as text.
    """

    index: int
    left: str | None
    right: str | None
    fields: tuple[str, ...]
    before: tuple[str, ...]

    def __str__(self) -> str:
        lines = [f"the runs differ at event {self.index}"]
        if self.fields:
            lines[0] += f", in its {' and '.join(self.fields)}"
        lines += [f"  both:   {event}" for event in self.before]
        lines += [f"  first:  {self.left or 'no further event'}"]
        lines += [f"  second: {self.right or 'no further event'}"]
        return "\n".join(lines)


def describe(event: DigestEvent) -> str:
    """Return a one-line description of an event."""
    source, target = "/".join(event.source), "/".join(event.target)
    return (
        f"{event.time_ns / _NS:.9f} s, sequence {event.sequence}: {source} -> {target}, "
        f"{_payload_text(event.payload)}"
    )


def _payload_text(payload: bytes) -> str:
    if payload.startswith(TEXT):
        return payload[len(TEXT) :].partition(b"\n")[0].decode(errors="replace")
    text = payload[:_SHOWN_BYTES].hex()
    return f"{len(payload)} bytes {text}{'...' if len(payload) > _SHOWN_BYTES else ''}"


def first_difference(
    left: Iterable[DigestEvent], right: Iterable[DigestEvent], *, first: int = 0
) -> Difference | None:
    """Return the first difference between two sequences of events, or None if they are equal.

    Reads no further than the difference.

    Args:
        left: the events of the first run.
        right: the events of the second run.
        first: the position of the first of these events in their runs.
    """
    before: deque[DigestEvent] = deque(maxlen=CONTEXT)
    lefts, rights = iter(left), iter(right)
    index = first
    while True:
        left_event, other = next(lefts, None), next(rights, None)
        if left_event != other:
            left_event, other = _differing_lines(left_event, other)
            return Difference(
                index,
                None if left_event is None else describe(left_event),
                None if other is None else describe(other),
                _differing_fields(left_event, other),
                tuple(map(describe, before)),
            )
        if left_event is None:
            return None
        before.append(left_event)
        index += 1


def _differing_lines(
    first: DigestEvent | None, other: DigestEvent | None
) -> tuple[DigestEvent | None, DigestEvent | None]:
    """Reduce two events with several lines of text to the first lines that differ."""
    if first is None or other is None:
        return first, other
    are_texts = first.payload.startswith(TEXT) and other.payload.startswith(TEXT)
    if not are_texts or first.payload == other.payload:
        return first, other
    lines = zip_longest(
        first.payload.split(b"\n"), other.payload.split(b"\n"), fillvalue=b"nothing"
    )
    left, right = next((pair for pair in lines if pair[0] != pair[1]), (b"", b""))
    return first._replace(payload=TEXT + left), other._replace(payload=TEXT + right)


def _differing_fields(first: DigestEvent | None, other: DigestEvent | None) -> tuple[str, ...]:
    if first is None or other is None:
        return ()
    return tuple(
        name for name, left, right in zip(first._fields, first, other, strict=True) if left != right
    )


class Digested(Protocol):
    """The interface of a digest for comparison: a `Digest`, or a copy from another process."""

    @property
    def events(self) -> int:
        """The number of events."""
        ...

    @property
    def checkpoints(self) -> tuple[Checkpoint, ...]:
        """The digests after each full interval, in order."""
        ...

    def hexdigest(self) -> str:
        """Return the digest of all events."""
        ...


def differing_window(left: Digested, right: Digested) -> tuple[int, int] | None:
    """Return the first interval in which two digests differ, or None if they are equal.

    Both must have the same interval between checkpoints. The result can be used as
    ``Digest(keep=...)``.
    """
    begin = 0
    for first, other in zip(left.checkpoints, right.checkpoints, strict=False):
        if first != other:
            return begin, first.events
        begin = first.events
    if left.events == right.events and left.hexdigest() == right.hexdigest():
        return None
    ends = [_next_checkpoint(digest.checkpoints, begin, digest.events) for digest in (left, right)]
    return begin, max(ends)


def _next_checkpoint(checkpoints: Sequence[Checkpoint], begin: int, events: int) -> int:
    later = (checkpoint.events for checkpoint in checkpoints if checkpoint.events > begin)
    return next(later, events)
