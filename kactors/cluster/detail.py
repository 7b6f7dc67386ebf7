"""The levels of detail: which cheaper parts a simulated cluster gets at ``fast``."""

import re
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, Final

import attrs

from kactors.actors import World
from kactors.api.requests import ApiRequest, ApiWatch
from kactors.cluster.addresses import ETCD
from kactors.cluster.components import etcd_config
from kactors.cluster.plan import Blueprint
from kactors.cluster.topology import EXACT, FAST, Topology
from kactors.etcd.messages import Range, Txn, Watch
from kactors.etcd.server.membership import HasStarted, PeerMessages, Publish
from kactors.faults.errors import UnsupportedFaultError
from kactors.faults.fault import SYMBOL, Fault
from kactors.faults.when import Messages, Point, matches, matches_address
from kactors.node.dns.records import DnsQuery
from kactors.node.proxy.dataplane import Connect
from kactors.wire import tag_of
lazy from kactors.cluster.fast_etcd.shared_store import SharedStore
lazy from kactors.faults.disk import DiskFault, LoseDisk

#: The requests of which a cluster sends most. Nobody changes them or their answers.
SHORTCUTS: Final = (ApiRequest, ApiWatch, Range, Txn, Watch, Connect, DnsQuery)
#: The settings of etcd that the shared store follows; the others concern Raft's log and disks.
_STORE_KNOBS: Final = frozenset(
    {
        "tick_seconds",
        "election_ticks",
        "heartbeat_ticks",
        "progress_seconds",
        "quota_bytes",
        "request_bytes_max",
        "txn_ops_max",
        "watches_max",
    }
)
#: The messages between members of etcd, which a shared store does not send.
_PEER_TAGS: Final = tuple(map(tag_of, (PeerMessages, HasStarted, Publish)))


def exact_knobs(topology: Topology) -> list[str]:
    """Return the knobs of a topology that only real members of etcd have."""
    return [f"etcd.{name}" for name in topology.knobs_of("etcd") if name not in _STORE_KNOBS]


def exact_setting(topology: Topology) -> str:
    """Return a setting of a topology that ``fast`` cannot express; empty if there is none."""
    if topology.etcd_clients:
        return "the setting etcd_clients"
    return next((f"the knob {name}" for name in exact_knobs(topology)), "")


def exact_fault(fault: Fault, masters: tuple[str, ...]) -> str:
    """Return a name for a fault that ``fast`` cannot express; empty for all others."""
    if _strikes_disk(fault, masters):
        return f"the fault {fault.kind} on a master"
    patterns = (part for part in parts_of(fault) if isinstance(part, Messages))
    if any(_matches_raft(pattern, masters) for pattern in patterns):
        return f"the fault {fault.kind}, whose pattern matches Raft's messages"
    if any(isinstance(part, Point) and _is_of_etcd(part, masters) for part in fault.triggers()):
        return f"the fault {fault.kind}, whose trigger matches etcd's disk or Raft's messages"
    return ""


def _refuse_exact_fault(masters: tuple[str, ...], fault: Fault) -> None:
    if name := exact_fault(fault, masters):
        raise UnsupportedFaultError(
            f"this cluster runs at the level of detail fast, which cannot express {name}: start it "
            'with detail="exact"'
        )


def _strikes_disk(fault: Fault, masters: tuple[str, ...]) -> bool:
    """Return whether a fault may change the disk of a master."""
    return isinstance(fault, DiskFault | LoseDisk) and bool(masters_among([fault.host], masters))


def masters_among(hosts: list[str], masters: tuple[str, ...]) -> list[str]:
    """Return the masters that hosts may stand for: any role but a pod's may be any master."""
    has_role = any(host.startswith(SYMBOL) and not host.startswith("@pod:") for host in hosts)
    return [master for master in masters if has_role or master in hosts]


def _matches_raft(pattern: Messages, masters: tuple[str, ...]) -> bool:
    """Return whether a pattern may match a message from one member of etcd to another."""
    # The role of a control plane node may be that of any member.
    sources, targets = (
        re.sub("^@(?!pod:)[^/]*", "*", end) for end in (pattern.source, pattern.target)
    )
    return any(matches(pattern.tag, tag) for tag in _PEER_TAGS) and any(
        matches_address(sources, source, ETCD) and matches_address(targets, target, ETCD)
        for source in masters
        for target in masters
        if source != target
    )


def _is_of_etcd(point: Point, masters: tuple[str, ...]) -> bool:
    """Return whether a point may be one that only real members of etcd reach."""
    own = [host for host in masters if matches(point.host, host)]
    if point.operation in {"send", "delivery"}:
        return any(matches(point.peer, peer) for host in own for peer in masters if peer != host)
    return bool(own) and point.operation != "connect"


def parts_of(value: object) -> Iterator[object]:
    """Yield a value and all that it consists of, such as triggers and nested conditions."""
    yield value
    if isinstance(value, tuple):
        parts: Iterable[object] = value
    else:
        kind = type(value)
        parts = attrs.astuple(value, recurse=False) if attrs.has(kind) else ()  # type: ignore[arg-type]  # `has` has checked it
    for part in parts:
        yield from parts_of(part)


def at_possible_detail(topology: Topology) -> Topology:
    """Return a topology at ``exact`` if one of its settings needs that; otherwise as it is."""
    if topology.detail == FAST and exact_setting(topology):
        return attrs.evolve(topology, detail=EXACT)
    return topology


def shortcuts_of(topology: Topology) -> dict[str, Any]:
    """Return the options of a `World` for a topology's level of detail."""
    return {"shortcuts": SHORTCUTS} if topology.detail == FAST else {}


def with_store(blueprint: Blueprint, world: World) -> Blueprint:
    """Return a blueprint with the shared store, if its topology's level of detail has one."""
    topology = blueprint.topology
    if topology.detail != FAST:
        return blueprint
    world.fault_checks.append(partial(_refuse_exact_fault, topology.master_names))
    shared = SharedStore(world, etcd_config(blueprint, topology.master_names[0]))
    return attrs.evolve(blueprint, shared_store=shared)
