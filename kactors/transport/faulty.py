"""A wrapper around any transport that adds the faults of a simulated link.

It applies the rules of `kactors.transport.link` to the messages of its host, so that the same fault
plans work in both worlds. Without a rule, messages are sent directly. The latency of the simulated
link is added to the real one, and is 0 with `no_latency`.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Set
from functools import partial
from heapq import heappop, heappush
from typing import NamedTuple

from kactors.runtime import (
    Event,
    Waiter,
    cancel_scope,
    current_time_ns,
    move_on_after,
    sleep,
    waiter,
)
from kactors.runtime.interface import CancelScope, Nursery
from kactors.transport.envelope import Deliver, Envelope, Kind, LifeOver, Transport
from kactors.transport.hooks import Hook, MessageHooks, Verdict, ask_hooks
from kactors.transport.latency import Constant
from kactors.transport.link import HELD, LatencyOf, Link, LinkRules, same_everywhere

WAITING_MAX = 10_000

_ASKING = (Kind.REQUEST,)
_ANSWERING = (Kind.REPLY, Kind.FAILURE)

_NS = 1e9

# Below this a wait is not worth a timer; order is kept by `_on_their_way`.
_NOW_NS = 1_000


def no_latency() -> LatencyOf:
    """Return the latencies for rules whose links are real: nothing is added."""
    return same_everywhere(Constant(0.0), loopback=Constant(0.0))


class _Delayed(NamedTuple):
    """An envelope in the heap of those that wait for their time."""

    due_ns: int
    sequence: int
    envelope: Envelope


class FaultyTransport:
    """A transport that wraps ``inner``, and delays, repeats or drops envelopes by rules.

    Args:
        inner: carries the envelopes that are not lost.
        rules: shared by all wrappers of a process, or one for each.
        host: the sender's name.
        hooks: see and may hold every message that is sent and delivered here.
        waiting_max: the number of messages that may be delayed or held; more are dropped.
    """

    def __init__(
        self,
        inner: Transport,
        rules: LinkRules,
        host: str,
        *,
        hooks: MessageHooks | None = None,
        waiting_max: int = WAITING_MAX,
    ) -> None:
        self._inner = inner
        self._deliver: Deliver  # exists once started
        self._rules = rules
        self._host = host
        self._hooks = hooks or MessageHooks(current_time_ns)
        self._waiting_max = waiting_max
        self._delayed: list[_Delayed] = []
        # How many delayed messages each target has: nothing may overtake them by accident.
        self._on_their_way: Counter[str] = Counter()
        self._sequence = 0
        self._changed: Waiter[None] | None = None
        self._scope: CancelScope | None = None
        self._ended = Event()
        self._closed = False
        self._dropped: Counter[str] = Counter()
        rules.on_change.append(self._hooks.release_clogged)

    async def start(self, deliver: Deliver, nursery: Nursery) -> None:
        """Start the wrapped transport, and the task that sends delayed messages."""
        self._deliver = deliver
        await self._inner.start(self._arrive, nursery)
        self._scope = cancel_scope()
        nursery.start_soon(self._send_delayed, self._scope, name=f"delayed by {self._host}")

    def send(self, envelope: Envelope) -> None:
        """Pass an envelope on: at once, delayed, twice or not at all."""
        if self._closed:
            self._inner.send(envelope)  # it counts what comes too late
            return
        link = self._rules.link(self._host, envelope.target.host)
        go_on = partial(self._apply_rules, link, envelope)
        self._pass_hooks(self._hooks.on_send, "sent", link, envelope, go_on)

    def redial(self, host: str) -> None:
        """End the inner transport's backoff towards a host, if it has one."""
        if redial := getattr(self._inner, "redial", None):
            redial(host)

    def set_peer(self, host: str, endpoint: str | None) -> None:
        """Change the address book of the wrapped transport, if it has one."""
        set_peer = getattr(self._inner, "set_peer", None)
        if set_peer is not None:
            set_peer(host, endpoint)

    def watch_lives(self, tell: LifeOver) -> None:
        """Register ``tell`` with the wrapped transport, which lacks the delayed messages."""

        def tell_what_is_kept(host: str, life: int, waiting: Set[int]) -> None:
            tell(host, life, waiting | {envelope.id for envelope in self._withheld_envelopes(host)})

        self._inner.watch_lives(tell_what_is_kept)

    def _withheld_envelopes(self, host: str) -> Iterator[Envelope]:
        """Yield the requests to a host, and its answers, that are delayed or held here."""
        held = [message.envelope for message in self._hooks.held]
        for waiting in (*(envelope for _, _, envelope in self._delayed), *held):
            way = (waiting.source.host, waiting.target.host)
            kinds = {(self._host, host): _ASKING, (host, self._host): _ANSWERING}.get(way, ())
            if waiting.kind in kinds:
                yield waiting

    def statistics(self) -> dict[str, int]:
        """Return the wrapped transport's counters, and the messages dropped by rules."""
        dropped = Counter(self._dropped)
        for link in self._rules.links():
            if link.source == self._host:
                dropped.update(link.lost)
        counts = Counter(self._inner.statistics())
        counts.update({f"dropped: {reason}": dropped[reason] for reason in sorted(dropped)})
        return dict(counts)

    async def aclose(self, *, drain_seconds: float = 0.0) -> None:
        """Send delayed messages for up to ``drain_seconds``, then close the wrapped transport."""
        with move_on_after(drain_seconds):
            while self._delayed and drain_seconds:
                await sleep(max(_NOW_NS, self._delayed[-1].due_ns - self._hooks.now_ns()) / _NS)
        if not self._closed:
            self._rules.on_change.remove(self._hooks.release_clogged)
        self._closed = True
        self._dropped["closed"] += len(self._delayed)
        self._delayed.clear()
        for message in self._hooks.held:
            if message.holder == self._host:
                self._hooks.drop(message)
        if self._scope is not None:
            self._scope.cancel()
            await self._ended.wait()
        await self._inner.aclose(drain_seconds=drain_seconds)

    def _apply_rules(self, link: Link, envelope: Envelope, *, through_clog: bool = False) -> None:
        """Apply the rules to a message."""
        now_ns = self._hooks.now_ns()
        delays = link.judge(now_ns, envelope.kind, len(envelope.payload), through_clog=through_clog)
        if delays is HELD:
            self._hold_if_room(
                "clogged",
                link,
                envelope,
                partial(self._apply_rules, link, envelope, through_clog=True),
            )
            return
        for delay_ns in delays:
            if delay_ns < _NOW_NS and not self._on_their_way[link.target]:
                self._inner.send(envelope)
            elif self._has_room(link):
                self._sequence += 1
                heappush(self._delayed, _Delayed(now_ns + delay_ns, self._sequence, envelope))
                self._on_their_way[link.target] += 1
                self._signal_change()

    def _arrive(self, envelope: Envelope) -> None:
        """Receive an envelope from the wrapped transport."""
        hooks = self._hooks
        if not hooks.on_deliver and not hooks.on_delivered:
            self._deliver(envelope)
            return
        link = self._rules.link(envelope.source.host, self._host)
        go_on = partial(self._deliver_with_hooks, envelope)
        self._pass_hooks(hooks.on_deliver, "arrived", link, envelope, go_on)

    def _deliver_with_hooks(self, envelope: Envelope) -> None:
        self._deliver(envelope)
        for hook in tuple(self._hooks.on_delivered):
            hook(envelope)

    def _pass_hooks(
        self,
        hooks: list[Hook],
        reason: str,
        link: Link,
        envelope: Envelope,
        go_on: Callable[[], None],
        *,
        asked: list[Hook] | None = None,
    ) -> None:
        """Call the hooks, and then ``go_on`` unless one of them holds or drops the message."""
        asked = asked or []
        verdict = ask_hooks(hooks, envelope, asked)
        if verdict is Verdict.PASS:
            go_on()
        elif verdict is Verdict.DROP:
            link.lose("dropped")
        else:
            resume = partial(self._pass_hooks, hooks, reason, link, envelope, go_on, asked=asked)
            self._hold_if_room(reason, link, envelope, resume)

    def _hold_if_room(
        self, reason: str, link: Link, envelope: Envelope, go_on: Callable[[], None]
    ) -> None:
        if self._has_room(link):
            self._hooks.hold(envelope, reason, link, go_on)

    def _has_room(self, link: Link) -> bool:
        if len(self._delayed) + self._hooks.held_counts[self._host] < self._waiting_max:
            return True
        link.lose("too many waiting")
        return False

    def _signal_change(self) -> None:
        if self._changed is not None:
            self._changed.wake(None)
            self._changed = None

    async def _send_delayed(self, scope: CancelScope) -> None:
        try:
            with scope:
                while True:
                    await self._wait_for_the_next()
                    now_ns = self._hooks.now_ns()
                    while self._delayed and self._delayed[0].due_ns <= now_ns:
                        _, _, envelope = heappop(self._delayed)
                        self._on_their_way[envelope.target.host] -= 1
                        self._inner.send(envelope)
        finally:
            self._ended.set()

    async def _wait_for_the_next(self) -> None:
        """Return when the earliest delayed message is due, or when an earlier one was added."""
        self._changed = changed = waiter()
        if self._delayed:
            due_in = (self._delayed[0].due_ns - self._hooks.now_ns()) / _NS
            await changed.wait_for(max(0.0, due_in), None)
        else:
            await changed.wait()
