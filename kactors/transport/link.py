"""The model of network links: decides the delay, loss and duplication of each message.

Theory of operation
===================

A `Link` is the connection from one host to another, in one direction. It has a latency, and any
number of *rules*, such as "lose a tenth of the messages" or "hold all messages back" (a *clog*).
`LinkRules` holds all links and rules of a *world*, the set of hosts in one test. Each rule has an
*owner*, usually the name of the fault that has set it, by which it is removed again.

A rule has three forms. A `LinkRule` says what happens to messages. An `OwnedRule` adds the owner
and the hosts. An `AppliedRule` is an owned rule on one link, with its random state for that link.

For each message, `Link.judge` returns a tuple of delays: one for each copy that arrives, none if
the message is lost, or `HELD` if it has to wait until a rule changes. This module does not wait
itself: `kactors.transport.sim` and `kactors.transport.faulty` apply the delays. All times are *true
time*, the world's own clock, which faults of the hosts' clocks do not change.

A failure must stay reproducible when unrelated faults are removed from a test. So random numbers
come from many independent *streams*, each derived from the seed and a name. The latency has a
stream for each source, target and kind of message. Each rule has its own streams, and uses the same
number of random numbers for each message, whatever the result. So adding or removing a rule only
changes the messages that it affects.
"""

from array import array
from collections.abc import Callable, Collection
from math import floor
from typing import Final

from kactors.runtime.random import BlockStream, stream
from kactors.runtime.sim.timing import Timing
from kactors.transport.latency import (
    LAN,
    LATENCIES,
    LOOPBACK,
    Distribution,
    Latency,
    Sampler,
)
from kactors.transport.link_rule import AppliedRule, Fate, Felt, OwnedRule
from kactors.transport.link_rule import LinkRule as LinkRule  # noqa: PLC0414 - exported
from kactors.transport.losses import log_first_loss

Delays = tuple[int, ...]
"""Nanoseconds until each copy of a message arrives; empty if it is lost."""


HELD: Final[Delays] = (-1,)
"""The result for a message that waits until the rules of its link change."""


class Link:
    """One direction between two hosts, which delays, drops or repeats messages.

    Attributes:
        source: the host that sends.
        target: the host that receives.
        rules: the active rules in the order in which they were set; usually empty.
        flows: the number of `MessageFlow` objects between its hosts. These queue messages for
            retransmission, as TCP does, so while there are any, new messages must not bypass them.
        horizon_ns: the arrival of the latest message that was not overtaken; no later
            message arrives before it unless it is reordered.
        shortcut_ns: the arrival of the latest message that `kactors.actors.shortcuts` has sent, an
            optimization that bypasses the transport on healthy links.
        lost: messages lost, by reason: ``cut``, ``loss``, ``backlog``, and what the network adds.
        timing: if set, arrivals are rounded to multiples of its *tick*, so that messages arrive
            together, as on a busy machine. None if latencies are exactly as drawn.
    """

    __slots__ = (
        "_drawn_latencies",
        "_latency",
        "_latency_sources",
        "_seed",
        "_tick_draws",
        "flows",
        "horizon_ns",
        "lost",
        "rules",
        "shortcut_ns",
        "source",
        "target",
        "timing",
    )

    def __init__(self, seed: int, source: str, target: str, latency: Latency) -> None:
        self.source = source
        self.target = target
        self.rules: tuple[AppliedRule, ...] = ()
        self.flows = 0
        self.horizon_ns = self.shortcut_ns = -1
        self.lost: dict[str, int] = {}
        self.timing: Timing | None = None
        self._tick_draws = 0  # gives each rounding to a tick its own random number
        self._seed = seed
        self._latency = latency
        # By the kind of message. The built-in distributions draw a whole block of latencies at
        # once, which is faster. Any other has a sampler, which draws one at a time.
        self._latency_sources: dict[int, BlockStream | Sampler] = {}
        # The unused rest of each block, in nanoseconds; the next latency is at the end.
        self._drawn_latencies: dict[int, array[int]] = {}

    @property
    def clogged(self) -> bool:
        """True if messages are held back."""
        return any(applied.setting.rule.clog for applied in self.rules)

    def draw(self, kind: int) -> int:
        """Draw the latency of the next message of a kind, in nanoseconds."""
        drawn = self._drawn_latencies.get(kind)
        if drawn:
            return drawn.pop()
        latency, source = self._latency, self._latency_sources.get(kind)
        if source is None:
            key = (self._seed, "latency", self.source, self.target, kind)
            if type(latency) in LATENCIES:  # a subclass may have another sampler
                source = BlockStream(*key)
            else:
                source = latency.sampler(stream(*key))
            self._latency_sources[kind] = source
        if not isinstance(source, BlockStream):
            return source()
        assert isinstance(latency, Distribution), "only these are drawn in blocks"
        drawn = self._drawn_latencies[kind] = array("q", latency.at(source.block()))
        # Reversed, because taking from the end of an array moves nothing.
        drawn.reverse()
        return drawn.pop()

    def reseed(self, seed: int) -> None:
        """Draw latencies from another seed's streams from now on."""
        self._seed = seed
        self._latency_sources.clear()
        self._drawn_latencies.clear()

    @property
    def silent(self) -> bool:
        """True if the link drops or holds all messages."""
        return self.is_cut or self.clogged

    @property
    def is_cut(self) -> bool:
        """True if the link drops all messages."""
        return any(applied.setting.rule.loses_all for applied in self.rules)

    def judge(
        self,
        now_ns: int,
        kind: int,
        size: int,
        *,
        through_clog: bool = False,
        ordered: bool = True,
    ) -> Delays:
        """Return the delays of a message that is sent now, under the active rules.

        Without a rule that reorders, messages of a link arrive in order, as over a TCP connection.

        Args:
            now_ns: true time; never less than at an earlier call.
            kind: the kind of the envelope, such as a request; it selects the random streams.
            size: bytes of payload.
            through_clog: whether the message was held already, so that a clogged link lets it pass.
            ordered: whether the message keeps its place among the others of the link. A TCP segment
                does not, because each connection restores its own order.
        """
        for applied in self.rules:
            if applied.setting.rule.clog and not through_clog:
                # Nothing is drawn: the message is judged again when it is let go.
                applied.setting.felt.messages += 1  # see `LinkRules.felt`
                return HELD
        fate = Fate()  # Each rule adds its effect: a delay, a loss, or copies ("echoes").
        for applied in self.rules:
            applied.meet(fate, now_ns, kind, size)
        # A reordered message does not move the horizon; otherwise later ones would queue behind it
        # instead of overtaking it. A lost one draws its latency, too, so that others keep theirs.
        ordered = ordered and not (fate.overtaken or fate.lost)
        delay_ns = self.arrival_ns(now_ns, kind, fate.delay_ns, ordered) - now_ns
        if fate.lost:
            self.lose(fate.lost)
            return ()
        if not fate.echoes:
            return (delay_ns,)
        return (delay_ns, *(delay_ns + echo_ns for echo_ns in fate.echoes))

    def arrival_ns(self, now_ns: int, kind: int, added_ns: int = 0, ordered: bool = True) -> int:
        """Draw the time at which a message arrives; without rules, this can replace `judge`.

        Args:
            added_ns: the delay that rules add to the link's latency.
            ordered: whether it arrives after all earlier messages, and before all later ones.
        """
        # The first lines of `draw` are repeated here, which saves a call for each message.
        drawn = self._drawn_latencies.get(kind)
        arrival_ns = now_ns + (drawn.pop() if drawn else self.draw(kind))
        if (timing := self.timing) is not None:
            # Adding a random fraction of a tick and rounding down keeps the average latency.
            self._tick_draws += 1
            tick_ns = timing.tick_ns
            arrival_ns += floor(timing.number(arrival_ns, self._tick_draws, "tick") * tick_ns)
            arrival_ns -= arrival_ns % tick_ns
            if arrival_ns < now_ns:  # `max` would take several times as long
                arrival_ns = now_ns
        if added_ns:
            arrival_ns += added_ns
        if ordered:
            # Strictly later, because the simulation runs simultaneous events in any order.
            if arrival_ns <= self.horizon_ns:
                arrival_ns = self.horizon_ns + 1
            self.horizon_ns = arrival_ns
        return arrival_ns

    def lose(self, reason: str) -> None:
        """Count a lost message, and log the first for each reason."""
        if reason not in self.lost:
            log_first_loss(self.source, self.target, reason)
        self.lost[reason] = self.lost.get(reason, 0) + 1


ANY: Final = "*"
"""Stands for every host, as source or target of a rule."""


Hosts = str | Collection[str]
"""One host, several, or `ANY`."""


LatencyOf = Callable[[str, str], Latency]
"""Gives the latency of the link from one host to another; asked once per link."""


def same_everywhere(latency: Latency, *, loopback: Latency = LOOPBACK) -> LatencyOf:
    """Return the latencies of a world where all hosts are equally far apart."""
    return lambda source, target: loopback if source == target else latency


class LinkRules:
    """Every link of a world, and the rules in force on them.

    The link from a host to itself is affected only by rules that name the host as both source and
    target, because network faults do not affect it.

    Args:
        latency_of: the latency between two hosts; `LAN` by default.
        timing: varies the default latencies. Those that the user has chosen are kept.

    Attributes:
        on_change: called with each link whose rules may have changed, for example in order to
            release held messages.
    """

    def __init__(
        self, seed: int, latency_of: LatencyOf | None = None, timing: Timing | None = None
    ) -> None:
        self._seed = seed
        self.timing = timing or Timing(seed)
        self._has_default_latency = latency_of is None
        self._latency_of = latency_of or same_everywhere(LAN)
        self._links: dict[tuple[str, str], Link] = {}
        self._owned_rules: list[OwnedRule] = []
        self._spared: frozenset[str] = frozenset()  # see `spare`
        self._felt: dict[str, Felt] = {}  # the affected messages by owner; outlives the rules
        self.on_change: list[Callable[[Link], object]] = []

    @property
    def seed(self) -> int:
        """The seed of the rules that are set from now on."""
        return self._seed

    def is_plain(self, source: str, target: str) -> bool:
        """Return whether a link has neither a rule nor a latency that the user has chosen."""
        return self._has_default_latency and not self.link(source, target).rules

    def link(self, source: str, target: str) -> Link:
        """Return the link from one host to another; always the same object."""
        link = self._links.get((source, target))
        if link is None:
            link = Link(self._seed, source, target, self._latency_of(source, target))
            link.timing = self._timing_of_links()
            self._links[source, target] = link
            self._refresh(link)
        return link

    def reseed(self, seed: int) -> None:
        """Change the seed; rules in force keep their random streams."""
        self._seed = seed
        for link in self._links.values():
            link.reseed(seed)
            link.timing = self._timing_of_links()

    def _timing_of_links(self) -> Timing | None:
        return self.timing if self._has_default_latency and self.timing.tick_ns else None

    def links(self) -> tuple[Link, ...]:
        """Return the links that have been used so far."""
        return tuple(self._links.values())

    def set(self, owner: str, source: Hosts, target: Hosts, rule: LinkRule) -> None:
        """Put a rule in force; a former one of this owner on the same hosts is replaced.

        Args:
            owner: the only one that may remove it. It also seeds the rule's random numbers, so
                it should be the same in every run.
            source: the senders of the messages that it applies to.
            target: their receivers.
            rule: the effects on these messages.
        """
        felt = self._felt.setdefault(owner, Felt())
        new = OwnedRule(owner, _hosts_or_all(source), _hosts_or_all(target), rule, felt)
        self._owned_rules = [old for old in self._owned_rules if old.key != new.key]
        self._owned_rules.append(new)
        self._refresh_affected_links(new)

    def clear(self, owner: str) -> None:
        """Remove all rules of an owner, and release the messages that they held."""
        removed = [setting for setting in self._owned_rules if setting.owner == owner]
        self._owned_rules = [setting for setting in self._owned_rules if setting.owner != owner]
        for setting in removed:
            self._refresh_affected_links(setting)

    def clear_all(self) -> None:
        """Remove all rules of all owners."""
        for owner in self.owners():
            self.clear(owner)

    def owners(self) -> tuple[str, ...]:
        """Return the owners of rules in force, in the order in which they began."""
        return tuple(dict.fromkeys(setting.owner for setting in self._owned_rules))

    def felt(self, owner: str) -> int:
        """Return the number of messages affected by an owner's present and former rules."""
        counter = self._felt.get(owner)
        return counter.messages if counter is not None else 0

    def spare(self, hosts: Collection[str]) -> None:
        """Exempt messages between these hosts from all rules, present and future."""
        self._spared = frozenset(hosts)
        self._refresh_and_notify(list(self._links.values()))

    def _refresh_affected_links(self, setting: OwnedRule) -> None:
        """Update the existing links that a rule covers; others get their rules when created."""
        sources, targets = setting.sources, setting.targets
        # Iterate over the links or over the rule's pairs of hosts, whichever are fewer: a fault
        # between two hosts must not visit all links of a large cluster. None stands for all hosts.
        if sources is None or targets is None or len(sources) * len(targets) > len(self._links):
            affected = [
                link for link in self._links.values() if setting.covers(link.source, link.target)
            ]
        else:
            pairs = [(source, target) for source in sorted(sources) for target in sorted(targets)]
            affected = [self._links[pair] for pair in pairs if pair in self._links]
        self._refresh_and_notify(affected)

    def _refresh_and_notify(self, changed: list[Link]) -> None:
        for link in changed:
            self._refresh(link)
        # Only when all are up to date: a listener may send on any of them.
        for link in changed:
            for listener in self.on_change:
                listener(link)

    def _refresh(self, link: Link) -> None:
        """Update a link's rules; rules that remain keep their random streams and queues."""
        if link.source in self._spared and link.target in self._spared:
            link.rules = ()
            return
        before = {applied.setting: applied for applied in link.rules}
        settings: list[OwnedRule] = []
        for setting in self._owned_rules:
            # A two-way fault sets one rule for each direction, and these mirror each other. If its
            # two groups of hosts overlap, both rules can cover a link, but only one may apply.
            if setting.covers(link.source, link.target) and not any(map(setting.mirrors, settings)):
                settings.append(setting)
        link.rules = tuple(
            before.get(setting) or AppliedRule(self._seed, setting, link.source, link.target)
            for setting in settings
        )


def _hosts_or_all(hosts: Hosts) -> frozenset[str] | None:
    """Return a set of hosts, or None for all hosts."""
    if hosts == ANY:
        return None
    return frozenset([hosts] if isinstance(hosts, str) else hosts)
