"""The levels of detail: which cheaper parts a simulated cluster gets at ``fast``."""

import attrs

from kactors.actors import World
from kactors.cluster.components import etcd_config
from kactors.cluster.plan import Blueprint
from kactors.cluster.topology import FAST
from kactors.etcd.fast.shared_store import SharedStore


def at_its_detail(blueprint: Blueprint, world: World) -> Blueprint:
    """Prepare a world without hosts for a topology's level of detail; return the blueprint."""
    topology = blueprint.topology
    if topology.detail != FAST or topology.etcd_clients:
        return blueprint
    shared = SharedStore(world, etcd_config(blueprint, topology.master_names[0]))
    return attrs.evolve(blueprint, shared_store=shared)
