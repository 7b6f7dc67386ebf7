"""The transport within one process: hosts that share a hub and no network.

Each listening host has an inbox of limited size, and one task that handles its messages, so that
nothing is handled within the sender's own call. A sender that fills it loses further messages.
"""

from collections import Counter

from kactors.runtime import Event, Waiter, cancel_scope, checkpoint, waiter
from kactors.runtime.interface import CancelScope, Nursery
from kactors.transport.envelope import Deliver, Envelope, Kind, LifeOver
from kactors.transport.losses import BURST_MAX, log_first_loss

INBOX_MAX = BURST_MAX


class MemoryHub:
    """The hub at which the hosts of one process find each other."""

    def __init__(self) -> None:
        self.listening: dict[str, MemoryTransport] = {}
        self.starting: dict[str, MemoryTransport] = {}

    def transport(self, host: str, *, inbox_max: int = INBOX_MAX) -> "MemoryTransport":
        """Return a transport for a host; envelopes for it wait in its inbox until it is started."""
        transport = self.starting[host] = MemoryTransport(self, host, inbox_max=inbox_max)
        return transport


class MemoryTransport:
    """Carries envelopes to the other hosts of a hub.

    Args:
        hub: the hub that connects the transports.
        host: the name under which this one is found.
        inbox_max: the number of messages and requests of one host that may wait here.
    """

    def __init__(self, hub: MemoryHub, host: str, *, inbox_max: int = INBOX_MAX) -> None:
        self._hub = hub
        self._host = host
        self._inbox_max = inbox_max
        self._inbox: list[Envelope] = []
        self._by_sender: Counter[str] = Counter()  # counted only in a long inbox, for speed
        self._idle: Waiter[None] | None = None
        self._scope: CancelScope | None = None
        self._ended = Event()
        self._closed = False
        self._sent = 0
        self._received = 0
        self._dropped: Counter[str] = Counter()

    async def start(self, deliver: Deliver, nursery: Nursery) -> None:
        """Start listening, replacing an earlier transport of this host at the hub."""
        self._hub.listening[self._host] = self
        self._leave(self._hub.starting)
        self._scope = cancel_scope()
        nursery.start_soon(self._empty, deliver, self._scope, name=f"inbox of {self._host}")

    def send(self, envelope: Envelope) -> None:
        """Put an envelope into its receiver's inbox."""
        self._sent += 1
        host = envelope.target.host
        receiver = self._hub.starting.get(host) or self._hub.listening.get(host)
        if self._closed:
            self._drop("closed", host)
        elif receiver is None:
            self._drop("no such host", host)
        elif not receiver.take(envelope):
            self._drop("inbox full", host)

    def _drop(self, reason: str, target: str) -> None:
        if reason not in self._dropped:
            log_first_loss(self._host, target, reason)
        self._dropped[reason] += 1

    def take(self, envelope: Envelope) -> bool:
        """Add an envelope to the inbox; return whether there was room."""
        # Answers and events are limited by what was asked for.
        if len(self._inbox) >= self._inbox_max and envelope.kind <= Kind.REQUEST:
            if not self._by_sender:
                limited = (waiting for waiting in self._inbox if waiting.kind <= Kind.REQUEST)
                self._by_sender.update(waiting.source.host for waiting in limited)
            if self._by_sender[envelope.source.host] >= self._inbox_max:
                return False
            self._by_sender[envelope.source.host] += 1
        self._inbox.append(envelope)
        if self._idle is not None:
            self._idle.wake(None)
            self._idle = None
        return True

    def watch_lives(self, tell: LifeOver) -> None:
        """Do nothing: a hub has no connections that could be lost."""

    def statistics(self) -> dict[str, int]:
        """Return counters: ``sent``, ``received``, ``dropped: <reason>``."""
        dropped = {f"dropped: {reason}": count for reason, count in sorted(self._dropped.items())}
        return {"sent": self._sent, "received": self._received, **dropped}

    async def aclose(self, *, drain_seconds: float = 0.0) -> None:
        """Stop listening; sent envelopes are already in their receivers' inboxes."""
        del drain_seconds
        self._closed = True
        self._leave(self._hub.listening)
        self._leave(self._hub.starting)
        self._dropped["closed"] += len(self._inbox)
        self._inbox.clear()
        if self._scope is not None:
            self._scope.cancel()
            await self._ended.wait()

    def _leave(self, transports: dict[str, "MemoryTransport"]) -> None:
        if transports.get(self._host) is self:
            del transports[self._host]

    async def _empty(self, deliver: Deliver, scope: CancelScope) -> None:
        """Deliver the envelopes of the inbox until the scope is cancelled."""
        try:
            with scope:
                while True:
                    if not self._inbox:
                        self._idle = waiter()
                        await self._idle.wait()
                    arrived, self._inbox = self._inbox, []
                    self._received += len(arrived)
                    self._by_sender.clear()
                    for envelope in arrived:
                        deliver(envelope)
                    await checkpoint()
        finally:
            self._closed = True
            self._leave(self._hub.listening)
            self._ended.set()
