"""Combinations of faults: a disconnected zone, and an expired certificate."""

from kactors.cluster.topology import Topology
from kactors.faults.fault import Fault
from kactors.faults.when import End, Messages, Start
from kactors.scenario.errors import InvalidScenario
lazy from kactors.faults.message import Drop
lazy from kactors.faults.network import Partition
lazy from kactors.scenario.zones import can_grow


def cut_zone(topology: Topology, zone: str, *, start: Start, end: End) -> "Partition":
    """Return a partition that separates the hosts of a zone from all others.

    Args:
        topology: the topology of the scenario.
        zone: the name of the zone.
        start: the beginning of the partition.
        end: the end of the partition.

    Raises:
        InvalidScenario: the zone is unknown, or is the only one.
    """
    inside = topology.hosts_in(zone)
    others = tuple(name for name in topology.zones if name != zone and topology.hosts_in(name))
    if not inside or not others:
        zones = ", ".join(map(repr, topology.zones))
        raise InvalidScenario(
            f"zone {zone!r} cannot be cut off: use one of several zones with hosts; zones: {zones}",
            literal=zone,
        )
    if can_grow(topology):
        return Partition(((zone,), others), start=start, end=end)
    outside = tuple(host for other in others for host in topology.hosts_in(other))
    return Partition((inside, outside), start=start, end=end)


def expired_certificate(host: str, *, start: Start, end: End) -> tuple[Fault, ...]:
    """Return the effect of an expired certificate: all messages from a host are lost.

    The kubelet's requests get no answer, nor do those to an API server or a member of etcd on it,
    until the certificate is renewed. Containers and their connections continue to work. Open
    watches still receive events, as on real connections.

    Args:
        host: a control plane node or a worker node.
        start: the time of the expiry.
        end: the time of the renewal.
    """
    return tuple(
        Drop(Messages(tag, source=host), start=start, end=end) for tag in ("api.*", "etcd.*")
    )
