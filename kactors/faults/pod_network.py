"""Faults of the networks of single pods, as Chaos Mesh and Litmus inject them.

They are rules in a pod's own network namespace. Its node and its neighbours are not affected, and
neither are connections among its own containers.
"""

from abc import ABC, abstractmethod

import attrs

from kactors.faults.checks import (
    HOSTS,
    Field,
    as_tuple,
    check_flag,
    check_probability,
    check_seconds,
    check_size,
    check_text,
    is_text,
    refuse,
)
from kactors.faults.fault import kind_of_fault
from kactors.faults.network import (
    CUT,
    Direction,
    check_direction,
    check_latency,
    check_rate,
    to_direction,
)
from kactors.faults.services import PacketFault
from kactors.transport.latency import Latency
from kactors.transport.link import LinkRule


def _as_texts(value: object) -> object:
    return (value,) if isinstance(value, str) else as_tuple(value)


def _check_texts(instance: object, field: Field, value: object) -> None:
    if not isinstance(value, tuple) or not all(map(is_text, value)):
        raise refuse(instance, field, value, "give one string, or several")


@attrs.frozen(repr=False)
class PodNetworkFault(PacketFault, ABC):
    """A fault of the packets of some pods, which are selected when the fault starts.

    Attributes:
        pods: a query, as for `DeletePods`. Pods with ``hostNetwork`` are left out.
        direction: the packets that are affected, seen from the pods: ``out``, ``in`` or ``both``.
        peers: queries for the pods at the other end. Without these and ``peer_hosts``, all packets
            are affected, including those of the kubelet's HTTP, TCP and gRPC probes.
        peer_hosts: the hosts at the other end, without their pods.
    """

    pods: str = attrs.field(validator=check_text)
    direction: Direction = attrs.field(
        default=Direction.OUT, kw_only=True, converter=to_direction, validator=check_direction
    )
    peers: tuple[str, ...] = attrs.field(
        default=(), kw_only=True, converter=_as_texts, validator=_check_texts
    )
    peer_hosts: tuple[str, ...] = attrs.field(
        default=(), kw_only=True, converter=_as_texts, validator=_check_texts, metadata=HOSTS
    )

    @property
    @abstractmethod
    def rule(self) -> LinkRule:
        """The rule for the packets."""


@kind_of_fault
@attrs.frozen(repr=False)
class PodPartition(PodNetworkFault):
    """Pods are cut off from their peers, or from everything.

    Attributes:
        spare_node: whether the pod's own node still reaches it, as with a NetworkPolicy, so that
            its probes succeed.
    """

    direction: Direction = attrs.field(
        default=Direction.BOTH, kw_only=True, converter=to_direction, validator=check_direction
    )
    spare_node: bool = attrs.field(default=False, kw_only=True, validator=check_flag)

    @property
    def rule(self) -> LinkRule:
        """The rule for the packets."""
        return CUT


@kind_of_fault
@attrs.frozen(repr=False)
class PodLoss(PodNetworkFault):
    """A share of the packets of pods is lost."""

    probability: float = attrs.field(validator=check_probability)

    @property
    def rule(self) -> LinkRule:
        """The rule for the packets."""
        return LinkRule(loss=self.probability)


@kind_of_fault
@attrs.frozen(repr=False)
class PodCorrupt(PodLoss):
    """A share of the packets of pods is damaged, so that their receivers discard them."""


@kind_of_fault
@attrs.frozen(repr=False)
class PodDelay(PodNetworkFault):
    """The packets of pods take longer."""

    latency: Latency = attrs.field(validator=check_latency)

    @property
    def rule(self) -> LinkRule:
        """The rule for the packets."""
        return LinkRule(latency=self.latency)


@kind_of_fault
@attrs.frozen(repr=False)
class PodDuplicate(PodNetworkFault):
    """A share of the packets of pods arrives twice; TCP discards the copies, and UDP does not."""

    probability: float = attrs.field(validator=check_probability)

    @property
    def rule(self) -> LinkRule:
        """The rule for the packets."""
        return LinkRule(duplicate=self.probability)


@kind_of_fault
@attrs.frozen(repr=False)
class PodReorder(PodNetworkFault):
    """A share of the packets of pods arrives after later ones.

    Attributes:
        spread: up to how many seconds late such a packet is.
    """

    probability: float = attrs.field(validator=check_probability)
    spread: float = attrs.field(default=0.01, kw_only=True, validator=check_seconds)

    @property
    def rule(self) -> LinkRule:
        """The rule for the packets."""
        return LinkRule(reorder=self.probability, spread=self.spread)


@kind_of_fault
@attrs.frozen(repr=False)
class PodThrottle(PodNetworkFault):
    """The network bandwidth of each of the selected pods is limited.

    Attributes:
        bytes_per_second: the bandwidth.
        backlog_bytes: the maximum size of the queue; further packets are lost.
    """

    bytes_per_second: float = attrs.field(validator=check_rate)
    backlog_bytes: int = attrs.field(default=1 << 24, kw_only=True, validator=check_size)

    @property
    def rule(self) -> LinkRule:
        """The rule for the packets."""
        return LinkRule(throughput=self.bytes_per_second, backlog_bytes=self.backlog_bytes)
