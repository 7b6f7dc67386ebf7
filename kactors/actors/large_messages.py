"""Answers and events that are too large for one envelope.

Theory of operation
===================

An envelope carries at most `ENVELOPE_BYTES_MAX`. The treatment of larger messages depends on their
kind:

* A *request* is refused by the sender's own host, where a one-way message becomes a dead letter.
* An *answer* is kept by the host that sends it. The requester's host gets a `LargeAnswer` instead,
  requests the parts with a stream, `FetchAnswer`, and joins them. Actors do not notice.
* An *event* of a stream is sent as several `EventPart`, which the reader joins.

So large messages are sent as fast as the reader takes them, other messages are sent in between, and
lost parts are repeated. The memory for kept answers is limited: if there is no room for an answer,
the request fails, but not the actor.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from kactors.actors.errors import AnswerGoneError, AnswerTooLargeError
from kactors.actors.request import StreamRequest, check_plain_answer
from kactors.runtime import sleep
from kactors.wire import DEFAULT_LIMITS, REGISTRY, FrameTooLarge, Limits, encode, message
from kactors.wire.answers import encode_answer
lazy from kactors.transport.envelope import Envelope

ENVELOPE_BYTES_MAX: Final = DEFAULT_LIMITS.size_bytes
"""The longest message that travels in one piece."""

LARGE_LIMITS: Final = Limits(size_bytes=256 * 2**20)
"""The maximum size of an answer or an event."""

PART_BYTES: Final = 2**20
"""The size of the parts in which larger messages are sent."""

KEPT_BYTES_MAX: Final = 2 * LARGE_LIMITS.size_bytes
"""The maximum size of all large answers of a host that have not been fetched yet."""

KEPT_SECONDS: Final = 30.0
"""Seconds after which an answer that was not fetched is dropped."""


@message("kactors.large-answer")
class LargeAnswer:
    """A placeholder for a large answer, which the requester fetches in parts."""

    size_bytes: int


@message("kactors.answer-part")
class AnswerPart:
    """A piece of an encoded answer."""

    data: bytes


@message("kactors.fetch-answer")
class FetchAnswer(StreamRequest[AnswerPart]):
    """Ask for the answer to the request that had this number."""

    number: int


@message("kactors.event-part")
class EventPart:
    """A piece of an encoded event; what follows the last one is another event."""

    data: bytes
    last: bool


def parts_of(payload: bytes) -> Iterator[bytes]:
    """Split an oversized payload into parts."""
    for start in range(0, len(payload), PART_BYTES):
        yield payload[start : start + PART_BYTES]


class LargeAnswers:
    """The large replies of a host that wait to be fetched.

    Args:
        start_soon: runs a task as long as the host's actors live.
    """

    def __init__(
        self, start_soon: Callable[..., None], encode: Callable[[object, Limits], bytes] = encode
    ) -> None:
        self._start_soon = start_soon
        self._encode = encode
        self._payloads: dict[tuple[str, int, int], bytes] = {}

    @property
    def kept_bytes(self) -> int:
        """The number of bytes that wait."""
        return sum(map(len, self._payloads.values()))

    def encode(self, request: Envelope, answer: object) -> bytes:
        """Return the payload that answers a request: the answer itself, unless it is too large.

        Raises:
            AnswerTooLargeError: the answer exceeds the limit, or too many answers wait to be
                fetched.
            WireError: the message cannot be encoded.
        """
        try:
            if REGISTRY.is_message(type(answer)):
                payload = self._encode(answer, LARGE_LIMITS)
            else:
                check_plain_answer(request.payload, answer)
                payload = encode_answer(answer, LARGE_LIMITS)
        except FrameTooLarge as problem:
            size, limit = problem.size_bytes, problem.limit_bytes
            raise AnswerTooLargeError(str(request.target), size, limit) from problem
        return (
            payload if len(payload) <= ENVELOPE_BYTES_MAX else self._store_answer(request, payload)
        )

    def _store_answer(self, request: Envelope, payload: bytes) -> bytes:
        room = KEPT_BYTES_MAX - self.kept_bytes
        if len(payload) > room:
            raise AnswerTooLargeError(str(request.target), len(payload), room)
        key = (request.source.host, request.source_incarnation, request.id)
        self._payloads[key] = payload
        self._start_soon(self._expire, key, name="large answer")
        return encode(LargeAnswer(len(payload)))

    async def _expire(self, key: tuple[str, int, int]) -> None:
        """Drop a stored answer after `KEPT_SECONDS`."""
        await sleep(KEPT_SECONDS)
        self._payloads.pop(key, None)

    def take(self, host: str, incarnation: int, number: int) -> bytes:
        """Remove and return the stored reply to a request.

        Raises:
            AnswerGoneError: the answer was discarded, or never existed.
        """
        payload = self._payloads.pop((host, incarnation, number), None)
        if payload is None:
            raise AnswerGoneError(number, KEPT_SECONDS)
        return payload
