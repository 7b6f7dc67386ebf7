"""The simulated network: a link for each pair and direction, with its own random stream.

Delays and losses depend on (seed, link, kind of message, sender's term, count in that term), so
that removing a fault changes little of the later run.
"""

from collections import deque
from collections.abc import Callable, Iterable
from functools import cache
from typing import Any

from kactors.runtime.random import derive_seed
from kactors.testing.raft.schedules.dice import mix
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Effect

_MS = 1_000_000
#: Messages that a link remembers for `Network.replay`.
_MEMORY = 48


@cache
def _kind_number(name: str) -> int:
    return derive_seed(0, name) & 0xFF


class Link:
    """One direction between two members.

    Attributes:
        cuts: effects that cut it now; messages are lost while there is one.
        holds: effects that hold it now; messages wait in ``held`` meanwhile.
    """

    __slots__ = ("counts", "cuts", "held", "holds", "last_ns", "past", "seed")

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.cuts: list[Effect] = []
        self.holds: list[Effect] = []
        self.held: list[Any] = []
        self.counts: dict[int, int] = {}
        self.past: deque[Any] = deque(maxlen=_MEMORY)
        self.last_ns = 0


class Network:
    """All links, with the rates of faults that affect all of them.

    Attributes:
        sent: messages so far.
        bursts: effects that raise the rates now, as ``(effect, loss, echo)`` per mille.
    """

    def __init__(
        self, seed: int, knobs: Knobs, deliver_at: Callable[[int, int, int, Any], None]
    ) -> None:
        self._seed = seed
        self._deliver_at = deliver_at
        self._links: dict[tuple[int, int], Link] = {}
        self._latency_ns = knobs.latency_ms * _MS
        self._in_order = knobs.in_order
        self._loss, self._repeat, self._echo = knobs.loss, knobs.repeat, knobs.echo
        self.bursts: list[tuple[Effect, int, int]] = []
        self.sent = self.fingerprint = 0

    def link(self, source: int, target: int) -> Link:
        """Return one direction."""
        link = self._links.get((source, target))
        if link is None:
            link = self._links[source, target] = Link(
                derive_seed(self._seed, "link", source, target)
            )
        return link

    def send(self, now_ns: int, source: int, target: int, term: int, message: Any) -> None:
        """Send a message, which may be lost or duplicated."""
        link = self.link(source, target)
        self.sent += 1
        if link.cuts or link.holds:
            if not link.cuts:
                link.held.append(message)
            for effect in link.cuts or link.holds:
                effect.felt = True
            return
        key = _kind_number(type(message).__name__) | term << 8
        count = link.counts.get(key, 0)
        link.counts[key] = count + 1
        chance = mix(link.seed, key << 20 | count)
        self.fingerprint = (self.fingerprint * 31 + chance) & 0xFFFFFFFFFFFFFFFF
        if count & 3 == 0:
            link.past.append(message)
        loss, echo = self._loss, self._echo
        for effect, more_loss, more_echo in self.bursts:
            loss, echo = max(loss, more_loss), max(echo, more_echo)
            if chance % 1000 < more_loss or (chance >> 20) % 1000 < more_echo:
                effect.felt = True
        if loss and chance % 1000 < loss:
            return
        at_ns = now_ns + self._delay_ns(chance)
        if self._in_order:
            at_ns = link.last_ns = max(at_ns, link.last_ns)
        self._deliver_at(at_ns, source, target, message)
        if self._repeat and (chance >> 10) % 1000 < self._repeat:
            self._deliver_at(now_ns + self._delay_ns(chance >> 7), source, target, message)
        if echo and (chance >> 20) % 1000 < echo:
            late_ns = (200 + (chance >> 30) % 8000) * _MS
            self._deliver_at(now_ns + late_ns, source, target, message)

    def _delay_ns(self, chance: int) -> int:
        """Return a random delay around the typical one, sometimes much longer."""
        delay = self._latency_ns * (512 + (chance >> 32 & 1023)) >> 10
        if chance >> 44 & 15 == 0:
            delay *= 1 + (chance >> 48 & 15)
        return delay

    # What faults do

    def cut(self, effect: Effect, pairs: Iterable[tuple[int, int]]) -> None:
        """Lose all messages on these links until `mend`."""
        for source, target in pairs:
            self.link(source, target).cuts.append(effect)

    def mend(self, effect: Effect) -> None:
        """End the disconnections by ``effect``."""
        for link in self._links.values():
            link.cuts = [cut for cut in link.cuts if cut is not effect]

    def hold(self, effect: Effect, pairs: Iterable[tuple[int, int]]) -> None:
        """Delay all messages on these links until `release`."""
        for source, target in pairs:
            self.link(source, target).holds.append(effect)

    def release(self, now_ns: int, effect: Effect, *, backwards: bool = False) -> None:
        """Deliver the messages delayed by ``effect``, unless another fault delays them."""
        for (source, target), link in self._links.items():
            if effect not in link.holds:
                continue
            link.holds = [hold for hold in link.holds if hold is not effect]
            if link.holds:
                continue
            held, link.held = link.held, []
            self._deliver_all(now_ns, source, target, held[::-1] if backwards else held)

    def _deliver_all(self, now_ns: int, source: int, target: int, messages: list[Any]) -> None:
        for count, message in enumerate(messages):
            self._deliver_at(now_ns + count, source, target, message)

    def begin_burst(self, burst: tuple[Effect, int, int]) -> None:
        """Raise the rates of lost and repeated messages; see `bursts`."""
        self.bursts.append(burst)

    def end_burst(self, burst: tuple[Effect, int, int]) -> None:
        """Let the rates be normal again."""
        if burst in self.bursts:
            self.bursts.remove(burst)

    def replay(
        self, now_ns: int, source: int, target: int, pick: int, *, backwards: bool = False
    ) -> int:
        """Deliver old messages again; return their number."""
        past = self.link(source, target).past
        chosen = [message for count, message in enumerate(past) if (pick + count) % 3 == 0]
        self._deliver_all(now_ns, source, target, chosen[::-1] if backwards else chosen)
        return len(chosen)

    def calm_down(self, now_ns: int, *, latency_ms: int) -> None:
        """End all faults of the network."""
        self._latency_ns = latency_ms * _MS
        self._loss = self._repeat = self._echo = 0
        self.bursts.clear()
        self.heal(now_ns)

    def forget_order(self) -> None:
        """Let new messages overtake earlier ones, after those were dropped."""
        for link in self._links.values():
            link.last_ns = 0

    def heal(self, now_ns: int) -> None:
        """End all disconnections, and deliver all delayed messages."""
        for link in self._links.values():
            link.cuts.clear()
            for effect in list(link.holds):
                self.release(now_ns, effect)
