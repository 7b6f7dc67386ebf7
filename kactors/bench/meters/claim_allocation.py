"""Allocation of devices to ResourceClaims before a measurement, independent of pods.

Source: kubernetes test/integration/scheduler_perf/dra.go (``allocResourceClaimsOp``).
"""

from collections.abc import Iterable, Iterator, Sequence

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.bench.errors import Stuck
from kactors.runtime.random import Random
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.devices.allocator import Allocator
from kactors.scheduler.devices.claims import allocated
from kactors.scheduler.devices.inventory import Inventory
from kactors.scheduler.node_info import NodeFacts


def allocate_claims(
    claims: Sequence[Object], others: Iterable[Object], nodes: Iterable[Object], chance: Random
) -> Iterator[Object]:
    """Yield the claims with allocated devices, each on a random suitable node.

    Args:
        others: the devices with their classes and taints, and the claims that may have some.

    Raises:
        Stuck: there are not enough devices.
    """
    view = ClusterView()
    for obj in (*others, *claims):
        view.put(obj["kind"], obj)
    inventory = Inventory(view)
    places = [NodeFacts.of(node) for node in nodes]

    def class_of(name: str) -> Object | None:
        return view.get("DeviceClass", "", name)

    def allocate(claim: Object, node: NodeFacts) -> Object | None:
        pools = inventory.pools_for(node)
        search = Allocator(inventory, pools, class_of, lambda device: device.place.reaches(node))
        devices = search.allocate([claim])
        return None if devices is None else allocated(claim, devices[0], class_of, node.name)

    for claim in claims:
        if field(claim, "status", "allocation") is not None:
            continue
        inventory.refresh()
        first = chance.randrange(len(places) or 1)
        tries = (allocate(claim, places[first - step]) for step in range(len(places)))
        if (ready := next(filter(None, tries), None)) is None:
            raise Stuck(f"there are no devices for ResourceClaim {name_of(claim)}: add more")
        view.put("ResourceClaim", ready)
        yield ready
