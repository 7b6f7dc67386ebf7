"""The levels of detail: which cheaper parts a simulated cluster gets at ``fast``."""

from typing import Any, Final

import attrs

from kactors.actors import World
from kactors.api.requests import ApiRequest, ApiWatch
from kactors.cluster.components import etcd_config
from kactors.cluster.fast_etcd.shared_store import SharedStore
from kactors.cluster.plan import Blueprint
from kactors.cluster.topology import EXACT, FAST, Topology
from kactors.etcd.messages import Range, Txn, Watch
from kactors.node.dns.records import DnsQuery
from kactors.node.proxy.dataplane import Connect

#: The requests of which a cluster sends most. Nobody changes them or their answers.
_SHORTCUTS: Final = (ApiRequest, ApiWatch, Range, Txn, Watch, Connect, DnsQuery)
#: The settings of etcd that the shared store follows; the others concern Raft's log and disks.
_STORE_KNOBS: Final = frozenset({
    "tick_seconds", "election_ticks", "heartbeat_ticks", "progress_seconds", "quota_bytes",
    "request_bytes_max", "txn_ops_max", "watches_max",
})  # fmt: skip


def exact_knobs(topology: Topology) -> list[str]:
    """Return the knobs of a topology that only real members of etcd have."""
    return [f"etcd.{name}" for name in topology.knobs_of("etcd") if name not in _STORE_KNOBS]


def exact_setting(topology: Topology) -> str:
    """Return a setting of a topology that ``fast`` cannot express; empty if there is none."""
    if topology.etcd_clients:
        return "the setting etcd_clients"
    return next((f"the knob {name}" for name in exact_knobs(topology)), "")


def at_possible_detail(topology: Topology) -> Topology:
    """Return a topology at ``exact`` if one of its settings needs that; otherwise as it is."""
    if topology.detail == FAST and exact_setting(topology):
        return attrs.evolve(topology, detail=EXACT)
    return topology


def shortcuts_of(topology: Topology) -> dict[str, Any]:
    """Return the options of a `World` for a topology's level of detail."""
    return {"shortcuts": _SHORTCUTS} if topology.detail == FAST else {}


def with_store(blueprint: Blueprint, world: World) -> Blueprint:
    """Return a blueprint with the shared store, if its topology's level of detail has one."""
    topology = blueprint.topology
    if topology.detail != FAST:
        return blueprint
    world.unused_disks.update(topology.master_names)
    shared = SharedStore(world, etcd_config(blueprint, topology.master_names[0]))
    return attrs.evolve(blueprint, shared_store=shared)
