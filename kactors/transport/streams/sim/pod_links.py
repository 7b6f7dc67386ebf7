"""The rules for the packets of single pods, which apply in addition to those of hosts' links."""

from collections.abc import Callable, Collection
from itertools import pairwise
from math import inf
from typing import Final, NamedTuple

from kactors.runtime import current_time, sleep
from kactors.runtime.clock import NANOSECONDS
from kactors.transport.latency import Constant
from kactors.transport.link import ANY, HELD, Delays, Link, LinkRule, LinkRules
from kactors.transport.retransmission import pauses_ns
from kactors.transport.streams.sim.flow import KIND
lazy from kactors.transport.sim import EventScheduler

#: Stands for all ends that no rule names. They share one link with a pod, and so its bandwidth.
_OTHERS: Final = "(others)"
#: Follows the UID of a pod whose peer is its own node, which a rule may spare.
_AT_HOME: Final = " at home"


class LinkEnd(NamedTuple):
    """The sender or the receiver of a packet: a host, or the pod with a UID on it."""

    host: str
    pod_uid: str = ""


class PodLinks:
    """The rules for the pods of one world.

    A pod is known by its UID, so a rule does not pass to a later pod with its name or address.

    Args:
        host_rules: the rules of the hosts' links, whose seed these share.

    Attributes:
        active: whether there is any rule; callers ask this first, so that other runs pay nothing.
        met: the owners of the rules that packets have met, by their sender and receiver.
    """

    def __init__(
        self, scheduler: "EventScheduler", host_rules: LinkRules, on_set: Callable[[], None]
    ) -> None:
        self._on_set = on_set
        self.active = False
        self.met: dict[tuple[LinkEnd, LinkEnd], dict[str, None]] = {}
        self._scheduler = scheduler
        self._host_rules = host_rules
        self._rules = LinkRules(host_rules.seed, lambda *_: Constant(0), host_rules.timing)
        self._named: dict[str, frozenset[str]] = {}  # by owner

    def set(
        self,
        owner: str,
        rule: LinkRule,
        pods: Collection[str],
        peers: Collection[str] | None,
        *,
        outgoing: bool,
        incoming: bool,
        spare_node: bool = False,
    ) -> None:
        """Put a rule in force.

        Args:
            pods: the UIDs of the pods.
            peers: the UIDs of pods and the names of hosts at the other end; None for all.
            spare_node: whether packets between a pod and its own node are exempt.
        """
        ends = [*pods, *(() if spare_node else (uid + _AT_HOME for uid in pods))]
        others = ANY if peers is None else list(peers)
        self._rules.reseed(self._host_rules.seed)
        if outgoing:
            self._rules.set(owner, ends, others, rule)
        if incoming:
            self._rules.set(owner, others, ends, rule)
        self._named[owner] = frozenset((*pods, *(peers or ())))
        self.active = True
        self._on_set()

    def clear(self, owner: str) -> None:
        """Remove the rules of an owner."""
        self._rules.clear(owner)
        self._named.pop(owner, None)
        self.active = bool(self._named)

    def felt(self, owner: str) -> bool:
        """Return whether the rules of an owner have affected a packet."""
        return self._rules.felt(owner) > 0

    def _link(self, source: LinkEnd, target: LinkEnd) -> Link:
        return self._rules.link(self._name(source, target), self._name(target, source))

    def _name(self, end: LinkEnd, peer: LinkEnd) -> str:
        name = end.pod_uid or end.host
        if not any(name in names for names in self._named.values()):
            return _OTHERS
        return name + _AT_HOME if end.pod_uid and peer == (end.host, "") else name

    def is_silent(self, source: LinkEnd, target: LinkEnd) -> bool:
        """Return whether all packets from one end to the other are lost."""
        return source != target and self._link(source, target).silent

    def added_to(self, delays: Delays, source: LinkEnd, target: LinkEnd, size: int = 0) -> Delays:
        """Return the delays of a packet's copies, given those on the link between the hosts."""
        if delays is HELD or source == target or not (link := self._link(source, target)).rules:
            return delays
        owners = self.met.setdefault((source, target), {})
        for applied in link.rules:
            owners[applied.setting.owner] = None
        own = link.judge(self._scheduler.now_ns, KIND, size, ordered=False)
        return tuple(delay + more for delay in delays for more in own)

    async def exchange(
        self,
        client: LinkEnd,
        server: LinkEnd,
        until: float,
        *,
        handshake: bool = True,
        request: bool = True,
        retry: bool = True,
    ) -> bool:
        """Wait as long as the rules delay a simulated connection; return whether it succeeds.

        Simulated containers send no packets, so each one is drawn here, and repeated with the
        pauses of Linux. A failure returns at ``until``.

        Args:
            until: the client's deadline, on its clock.
            handshake: whether the connection has to be opened.
            request: whether a request and its answer follow.
            retry: False for UDP.
        """
        paths: list[tuple[LinkEnd, ...]] = [(client, server, client)] if handshake else []
        if request:
            paths += [(client, server), (server, client)]
        for path in paths:
            for pause_ns in pauses_ns(is_syn=len(path) > 2):
                delays: Delays = (0,)
                for source, target in pairwise(path):
                    delays = delays and self.added_to(delays[:1], source, target)
                if seconds := (delays[0] if delays else pause_ns if retry else inf) / NANOSECONDS:
                    left = until - current_time()
                    await sleep(max(0.0, min(seconds, left)))
                    if seconds >= left:
                        return False
                if delays:
                    break
        return True
