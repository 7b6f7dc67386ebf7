"""The sender of one life of a host: every envelope of its actors leaves through it."""

from __future__ import annotations

import logging
from collections import Counter, deque
from collections.abc import Callable
from typing import Final

from kactors.actors.logs import LOGGER
from kactors.actors.system_messages import DeadLetter
from kactors.evidence.supervision_log import supervisors_are_quiet
from kactors.evidence.trace import Level, Recorder
from kactors.runtime import Host, Waiter, checkpoint, waiter
from kactors.transport.envelope import Address, Deliver, Envelope, Kind, Transport
from kactors.transport.losses import BURST_MAX
from kactors.wire import WireError, decode, encode, tag_of
from kactors.wire.answers import PLAIN_ANSWER

LOCAL_MAX: Final = BURST_MAX
"""The length of a host's queue to itself at which further messages and requests are dropped."""


LOCAL_ROUNDS: Final = 3
"""The number of rounds in which immediate answers are delivered before other tasks run."""


# Looked up once: a member of an enumeration costs more than all else in a line.
_SEND, _REQUEST, _REPLY, _FAILURE = Kind.SEND, Kind.REQUEST, Kind.REPLY, Kind.FAILURE
_STREAM_BREAK = Kind.STREAM_BREAK
_ANSWERS: Final = frozenset({int(Kind.REPLY), int(Kind.FAILURE)})


# Makes an envelope of a tuple of its fields, twice as fast as the class itself.
_new = tuple.__new__


class Sender:
    """Passes envelopes to the transport, or delivers them locally.

    Args:
        host: the host's name.
        transport: carries envelopes to other hosts.
        loopback: whether it carries envelopes to this host, too.
        dead_letters: records the messages that find no room.
        encode_answer: encodes the answer to a request, however large it is.
        encode: encodes everything else.

    Attributes:
        put: sends an envelope; never waits.
        silent: whether messages are discarded instead of sent.
    """

    def __init__(
        self,
        host: Host,
        transport: Transport,
        dead_letters: DeadLetters,
        encode_answer: Callable[[Envelope, object], bytes],
        encode: Callable[[object], bytes] = encode,
        *,
        loopback: bool,
    ) -> None:
        self.put: Callable[[Envelope], None] = transport.send if loopback else self._route
        self.silent = False
        self.encode_answer = encode_answer
        self.encode = encode
        self._host = host.name
        self._incarnation = host.incarnation
        self._transport = transport
        self._dead_letters = dead_letters
        self._local: list[Envelope] = []
        self._round: deque[Envelope] = deque()  # taken from `_local`, but not delivered yet
        self._idle: Waiter[None] | None = None
        self._deliver: Deliver | None = None

    def silence(self) -> None:
        """Stop all sending, because the host has gone down."""
        self.silent = True
        self.put = _discard

    def drop(self, reason: str, target: Address, tag: str) -> None:
        """Record a message that cannot be sent."""
        self._dead_letters.add(reason, target, tag)

    def send(self, source: Address, target: Address, payload: bytes) -> None:
        """Send a message that has no answer."""
        self.put(_new(Envelope, (_SEND, source, self._incarnation, target, 0, 0, 0, -1, payload)))

    def ask(
        self,
        source: Address,
        target: Address,
        number: int,
        deadline_ns: int,
        payload: bytes,
        mark: int = 0,
    ) -> None:
        """Send a request; for the ``mark`` see `kactors.actors.turns.IN_TURN`."""
        life = self._incarnation
        self.put(
            _new(Envelope, (_REQUEST, source, life, target, 0, number, mark, deadline_ns, payload))
        )

    def ask_at_once(self, source: Address, target: Address, number: int, payload: bytes) -> None:
        """Send a request without a deadline; one to this host itself is served before this returns.

        The exceptions are when other messages to this host are queued, or when the transport
        carries them.
        """
        own_life = self._incarnation
        request = _new(Envelope, (_REQUEST, source, own_life, target, 0, number, 0, -1, payload))
        if self._deliver is not None and self.is_direct(target):
            self._deliver(request)
        else:
            self.put(request)

    def is_direct(self, target: Address) -> bool:
        """Return whether ``target`` can be reached without the transport."""
        return (
            self._deliver is not None
            and target.host == self._host
            and not (self._local or self._round or self.silent)
        )

    def cancel(self, source: Address, target: Address, number: int) -> None:
        """Cancel a request whose answer is not needed."""
        own_life = self._incarnation
        self.put(_new(Envelope, (Kind.CANCEL, source, own_life, target, 0, number, 0, -1, b"")))

    def reply(self, request: Envelope, answer: object) -> None:
        """Send the answer to a request.

        Raises:
            AnswerTooLargeError: there is no room for the answer.
            WireError: the answer cannot be encoded.
        """
        self._send_reply(_REPLY, request, self.encode_answer(request, answer))

    def reply_encoded(self, request: Envelope, payload: bytes) -> None:
        """Reply to a request with an encoded payload."""
        self._send_reply(_REPLY, request, payload)

    def fail(self, request: Envelope, payload: bytes) -> None:
        """Reply to a request, or to the opening of a stream, with an encoded error."""
        self._send_reply(_FAILURE if request.kind == _REQUEST else _STREAM_BREAK, request, payload)

    def _send_reply(self, kind: Kind, request: Envelope, payload: bytes) -> None:
        _, requester, requester_life, target, _, number, _, _, _ = request
        own_life = self._incarnation
        self.put(
            _new(
                Envelope,
                (kind, target, own_life, requester, requester_life, number, 0, -1, payload),
            )
        )

    def emit(
        self,
        kind: Kind,
        source: Address,
        target: Address,
        incarnation: int,
        stream: int,
        number: int,
        payload: bytes,
    ) -> None:
        """Send a message of a stream: an event, a credit or its end."""
        own_life = self._incarnation
        self.put(
            _new(
                Envelope, (kind, source, own_life, target, incarnation, stream, number, -1, payload)
            )
        )

    def _route(self, envelope: Envelope) -> None:
        """Send where the transport does not carry messages of a host to itself.

        Such a message is queued, so that nothing is handled within the sender's own call. Only an
        answer with no message queued before it is delivered at once: it merely wakes the requester.
        """
        if envelope.target.host != self._host:
            self._transport.send(envelope)
        elif not (self._local or self._round) and envelope.kind in _ANSWERS and self._deliver:
            self._deliver(envelope)
        elif len(self._local) >= LOCAL_MAX and envelope.kind in (_SEND, _REQUEST):
            self._dead_letters.add_envelope("too many to this host itself", envelope)
        else:
            self._local.append(envelope)
            if self._idle is not None:
                self._idle.wake(None)
                self._idle = None

    async def carry_local(self, deliver: Deliver) -> None:
        """Deliver the messages that this host sends to itself, until cancelled."""
        self._deliver = deliver
        while True:
            if not self._local:
                idle = self._idle = waiter()
                await idle.wait()
            for _ in range(LOCAL_ROUNDS):
                self._round.extend(self._local)
                self._local.clear()
                while self._round:
                    deliver(self._round.popleft())
                if not self._local:
                    break
            await checkpoint()


def _discard(envelope: Envelope) -> None:
    """Discard an envelope, because the host is down."""
    del envelope


_DEAD_LETTERS_MAX: Final = 100


class DeadLetters:
    """Counts the undeliverable messages of one host, and logs the first of each reason and class.

    Args:
        expected: whether faults cause the losses on purpose, so that they deserve no warning.

    Attributes:
        counts: the number of dead letters by reason.
        latest: the latest hundred dead letters.
    """

    def __init__(self, host: Host, recorder: Recorder | None, *, expected: bool = False) -> None:
        self.counts: Counter[str] = Counter()
        self.latest: deque[DeadLetter] = deque(maxlen=_DEAD_LETTERS_MAX)
        self._host = host
        self._recorder = recorder
        self._expected = expected
        self._logged: set[tuple[str, str]] = set()

    def add(self, reason: str, target: Address, tag: str, *, is_silent: bool = True) -> None:
        """Count a message by its tag; the loss ``is_silent`` unless its sender learns of it."""
        if (reason, tag) not in self._logged and self._host.up and not supervisors_are_quiet():
            self._logged.add((reason, tag))
            level = logging.WARNING if is_silent and not self._expected else logging.INFO
            LOGGER.log(level, "a message %r to %s was dropped (%s)", tag, target, reason)
        self.counts[reason] += 1
        self.latest.append(DeadLetter(reason, str(target), tag))
        if self._recorder is not None:
            self._recorder.record(
                self._host, target.name, "dead-letter", Level.DETAIL, reason=reason, message=tag
            )

    def add_envelope(self, reason: str, envelope: Envelope) -> None:
        """Record an undeliverable envelope."""
        tag, is_silent = _name_of_kind(envelope), envelope.kind == _SEND
        if envelope.payload and not envelope.payload.startswith(PLAIN_ANSWER):
            try:
                kind = type(decode(envelope.payload))
                tag = tag_of(kind)
                # Our own protocols, such as Raft, repeat what is lost whenever a replica stops.
                is_silent = is_silent and not kind.__module__.startswith("kactors.")
            except WireError:
                tag = "unreadable"
        self.add(reason, envelope.target, tag, is_silent=is_silent)


def _name_of_kind(envelope: Envelope) -> str:
    try:
        return Kind(envelope.kind).name.lower()
    except ValueError:
        return f"kind {envelope.kind}"
