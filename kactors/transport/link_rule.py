"""The rule of a link, and its effects on each message; see `kactors.transport.link`."""

from typing import Any, Final

import attrs

from kactors.interpreter import classes
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.random import Random, stream
from kactors.transport.latency import (
    InvalidRuleError,
    Latency,
    Sampler,
    check_probability,
    check_seconds,
)

OVERHEAD_BYTES: Final = 64
"""The size of a message on a link besides its payload."""


def _check_latency(_: "LinkRule", field: Any, value: object) -> None:
    if value is not None and not hasattr(value, "sampler"):
        raise InvalidRuleError(
            f"LinkRule.{field.name} is {value!r}: give a distribution, such as Constant(0.1)"
        )


def _check_throughput(_: "LinkRule", field: Any, value: float | None) -> None:
    if value is not None and not (type(value) in {int, float} and value > 0):
        raise InvalidRuleError(
            f"LinkRule.{field.name} is {value!r}: give bytes per second above 0; "
            "to let nothing through, cut or clog the link"
        )


def _check_size(_: "LinkRule", field: Any, value: float) -> None:
    if not (type(value) in {int, float} and value >= 0):
        raise InvalidRuleError(f"LinkRule.{field.name} is {value!r}: give bytes, 0 or more")


@classes.frozen(kw_only=True)
class LinkRule:
    """A rule for the messages of a link, set by one owner.

    Attributes:
        cut: every message is lost.
        clog: every message is held back until the rule is removed.
        latency: the additional latency of every message.
        loss: probability that a message is lost.
        duplicate: probability that a second copy arrives.
        reorder: probability that a message is overtaken by later ones.
        spread: up to how many seconds later a second copy or an overtaken message arrives.
        throughput: bytes per second; messages queue for it.
        backlog_bytes: the maximum size of the queue; further messages are lost.
    """

    cut: bool = False
    clog: bool = False
    latency: Latency | None = attrs.field(default=None, validator=_check_latency)
    loss: float = attrs.field(default=0.0, validator=check_probability)
    duplicate: float = attrs.field(default=0.0, validator=check_probability)
    reorder: float = attrs.field(default=0.0, validator=check_probability)
    spread: float = attrs.field(default=0.01, validator=check_seconds)
    throughput: float | None = attrs.field(default=None, validator=_check_throughput)
    backlog_bytes: int = attrs.field(default=1 << 24, validator=_check_size)

    @property
    def loses_all(self) -> bool:
        """True if every message is lost."""
        return self.cut or self.loss >= 1.0


class Felt:
    """The number of messages that were affected by the rules of one owner."""

    __slots__ = ("messages",)

    def __init__(self) -> None:
        self.messages = 0


@classes.frozen(eq=False)
class OwnedRule:
    """A rule as an owner has set it, with its links and its effects so far.

    Attributes:
        owner: the only one that may remove it.
        sources: the hosts whose messages it meets; every host's if nothing is given.
        targets: the hosts to which they go; every host if nothing is given.
        rule: the effects on these messages.
        felt: shared by all settings of the owner.
        key: names the setting: the same in every run, and no other's.
    """

    owner: str
    sources: frozenset[str] | None
    targets: frozenset[str] | None
    rule: LinkRule
    felt: Felt
    key: tuple[str, str, str] = attrs.field(init=False)

    @key.default
    def _default_key(self) -> tuple[str, str, str]:
        return (self.owner, _hosts_text(self.sources), _hosts_text(self.targets))

    def mirrors(self, other: "OwnedRule") -> bool:
        """Return whether this is the same rule of the same owner in the opposite direction."""
        owner, sources, targets = other.key
        return self.key == (owner, targets, sources) and self.rule == other.rule

    def covers(self, source: str, target: str) -> bool:
        """Return whether the rule applies to the link from one host to another.

        The link from a host to itself is covered only if no other host is named.
        """
        if source == target:
            return self.sources == self.targets == frozenset((source,))
        return (self.sources is None or source in self.sources) and (
            self.targets is None or target in self.targets
        )


def _hosts_text(hosts: frozenset[str] | None) -> str:
    return "*" if hosts is None else " ".join(sorted(hosts))


class Fate:
    """The combined effect of several rules on one message."""

    __slots__ = ("delay_ns", "echoes", "lost", "overtaken")

    def __init__(self) -> None:
        self.delay_ns = 0
        self.echoes: tuple[int, ...] = ()
        self.lost = ""
        self.overtaken = False


class AppliedRule:
    """A rule on one link, with its random streams and its queue."""

    __slots__ = ("_free_ns", "_samplers", "_seed", "_stream_key", "_streams", "setting")

    def __init__(self, seed: int, setting: OwnedRule, source: str, target: str) -> None:
        self.setting = setting
        self._seed = seed
        # Keyed by owner and hosts, not by the rule's position: removing one fault from a plan must
        # not change what the others do (ADR 3).
        self._stream_key = (source, target, *setting.key)
        self._streams: dict[tuple[str, int], Random] = {}
        self._samplers: dict[int, Sampler] = {}
        self._free_ns = 0

    def meet(self, fate: Fate, now_ns: int, kind: int, size: int) -> None:
        """Apply the rule to a message; the same numbers are drawn whatever other rules did."""
        # Three statements, not one `or`: each effect has to draw its numbers.
        slowed = self._apply_delay(fate, now_ns, kind, size)
        lost = self._apply_loss(fate, kind)
        repeated = self._apply_duplication(fate, kind)
        if slowed or lost or repeated:
            self.setting.felt.messages += 1

    def _apply_delay(self, fate: Fate, now_ns: int, kind: int, size: int) -> bool:
        rule = self.setting.rule
        if rule.latency is not None:
            fate.delay_ns += self._sample_latency_ns(rule.latency, kind)
        if rule.throughput is not None:
            queue_ns = self._queue_ns(rule.throughput, now_ns, size)
            if queue_ns is None:
                fate.lost = fate.lost or "backlog"
            else:
                fate.delay_ns += queue_ns
        overtaken_ns = self._later_ns("reorder", kind, rule.reorder)
        if overtaken_ns:
            fate.delay_ns += overtaken_ns
            fate.overtaken = True
        return rule.latency is not None or rule.throughput is not None or bool(overtaken_ns)

    def _apply_loss(self, fate: Fate, kind: int) -> bool:
        rule = self.setting.rule
        if rule.cut:
            fate.lost = "cut"
        if rule.loss and self._random_for("loss", kind).chance(rule.loss):
            fate.lost = fate.lost or "loss"
            return True
        return rule.cut

    def _apply_duplication(self, fate: Fate, kind: int) -> bool:
        echo_ns = self._later_ns("duplicate", kind, self.setting.rule.duplicate)
        if echo_ns:
            fate.echoes += (echo_ns,)
        return bool(echo_ns)

    def _random_for(self, purpose: str, kind: int) -> Random:
        chance = self._streams.get((purpose, kind))
        if chance is None:
            chance = self._streams[purpose, kind] = stream(
                self._seed, purpose, kind, *self._stream_key
            )
        return chance

    def _sample_latency_ns(self, latency: Latency, kind: int) -> int:
        sampler = self._samplers.get(kind)
        if sampler is None:
            sampler = self._samplers[kind] = latency.sampler(self._random_for("latency", kind))
        return sampler()

    def _queue_ns(self, throughput: float, now_ns: int, size: int) -> int | None:
        """Return the time for queueing and transfer of a message; None if the queue is full."""
        begin_ns = max(now_ns, self._free_ns)
        if (begin_ns - now_ns) * throughput > self.setting.rule.backlog_bytes * NANOSECONDS:
            return None
        self._free_ns = begin_ns + round((size + OVERHEAD_BYTES) * NANOSECONDS / throughput)
        return self._free_ns - now_ns

    def _later_ns(self, purpose: str, kind: int, probability: float) -> int:
        """Decide by chance whether a message or its copy is delayed; return the delay, or 0."""
        if not probability:
            return 0
        chance = self._random_for(purpose, kind)
        hit = chance.chance(probability)
        # Drawn also without a hit, so that a changed probability does not shift later delays.
        later_ns = 1 + int(chance.random() * self.setting.rule.spread * NANOSECONDS)
        return later_ns if hit else 0
