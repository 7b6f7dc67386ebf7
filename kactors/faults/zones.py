"""Replaces the names of zones in faults by their hosts.

A fault of one host strikes each host of the zone at the same time. A fault of links strikes the
links that leave the zone: its hosts still reach each other, as they do when a real zone is cut off.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypeAlias

import attrs

from kactors.faults.errors import InvalidFaultError
from kactors.faults.fault import Fault
from kactors.faults.when import ActorDied, ActorStarted, Messages, Point, When
from kactors.transport.link import ANY
lazy from kactors.faults.network import Direction, Isolate, LinkFault, Partition, Reset

#: The hosts of each zone.
Zones: TypeAlias = Mapping[str, Sequence[str]]


def hosts_of(names: Iterable[str], zones: Zones, but: Iterable[str] = ()) -> tuple[str, ...]:
    """Return names with the hosts of each zone in its place, without those in ``but``."""
    taken = set(but)
    members = (
        [host for host in zones[name] if host not in taken] if name in zones else [name]
        for name in names
    )
    return tuple(dict.fromkeys(host for hosts in members for host in hosts))


def without_zones(fault: Fault, zones: Zones) -> tuple[Fault, ...]:
    """Return the faults of hosts that a fault stands for; itself if it names no zone.

    Raises:
        InvalidFaultError: a zone has no hosts, or there is nothing to cut it off from.
    """
    fault = _with_host_patterns(
        fault, lambda name: f"{{{','.join(zones[name])}}}" if name in zones else name
    )
    named = fault.hosts()
    if not any(name in zones for name in named):
        return (fault,)
    if empty := [name for name in named if name in zones and not zones[name]]:
        raise InvalidFaultError(f"{fault!r}: zone {empty[0]!r} has no hosts: give more nodes")
    if isinstance(fault, Isolate):
        inside, outside = tuple(zones[fault.host]), _other_zones(fault, (fault.host,), zones)
        groups = (outside, inside) if fault.direction is Direction.IN else (inside, outside)
        times: dict[str, Any] = {"start": fault.start, "end": fault.end, "forever": fault.forever}
        return (Partition(groups, one_way=fault.direction is not Direction.BOTH, **times),)
    if isinstance(fault, LinkFault | Reset):
        source, target = (
            _other_zones(fault, named, zones)
            if end == ANY
            else hosts_of((end,) if isinstance(end, str) else end, zones, but=named)
            for end in (fault.source, fault.target)
        )
        return (attrs.evolve(fault, source=source, target=target),)
    changes: dict[str, Any] = {}
    for field in attrs.fields(type(fault)):
        value = getattr(fault, field.name)
        match field.metadata.get("names"):
            case "hosts":  # a host that is named by itself is not also a member of its zone
                changes[field.name] = hosts_of(value, zones, but=named)
            case "groups":
                changes[field.name] = tuple(hosts_of(group, zones, but=named) for group in value)
    if changes:
        return (attrs.evolve(fault, **changes),)
    return tuple(fault.resolved({named[0]: host}.__getitem__) for host in zones[named[0]])


def _other_zones(fault: Fault, names: Sequence[str], zones: Zones) -> tuple[str, ...]:
    others = hosts_of(zones, zones, but=hosts_of(names, zones))
    if not others:
        raise InvalidFaultError(f"{fault!r}: all hosts are in this zone: give several zones")
    return others


def with_own_names(fault: Fault, own_name: Callable[[str], str]) -> Fault:
    """Return a fault with the hosts' own names for their aliases, also in its patterns."""
    changed: Fault = _with_host_patterns(fault, own_name)
    is_plain = all(own_name(name) == name for name in fault.hosts())
    return changed if is_plain else changed.resolved(own_name)


def _with_host_patterns(value: Any, replace: Callable[[str], str]) -> Any:
    """Return a fault or a trigger with ``replace(host)`` in its patterns of addresses."""
    changes = {}
    for field in attrs.fields(type(value)):
        member = changed = getattr(value, field.name)
        if isinstance(member, When | Messages | Point | ActorStarted | ActorDied):
            changed = _with_host_patterns(member, replace)
        elif field.name == "writer" or (
            field.name in {"source", "target", "address", "host", "peer"}
            and not isinstance(value, Fault)
        ):
            host, slash, actor = member.partition("/")
            changed = member if replace(host) == host else f"{replace(host)}{slash}{actor}"
        if changed is not member:
            changes[field.name] = changed
    return attrs.evolve(value, **changes) if changes else value
