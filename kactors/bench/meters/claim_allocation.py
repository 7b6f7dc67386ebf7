"""Allocation of devices to ResourceClaims before a measurement, independent of pods.

Source: kubernetes test/integration/scheduler_perf/dra.go (``allocResourceClaimsOp``).
"""

from collections.abc import Iterable, Iterator, Sequence

from kactors.api.objects import Object, field
from kactors.bench.errors import Stuck
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.devices.allocator import Allocator
from kactors.scheduler.devices.claims import allocated
from kactors.scheduler.devices.device import Device
from kactors.scheduler.devices.inventory import Inventory
from kactors.scheduler.node_info import NodeFacts


def allocate_claims(
    claims: Sequence[Object], others: Iterable[Object], nodes: Iterable[Object]
) -> Iterator[Object]:
    """Yield the claims with allocated devices, each on the first suitable node.

    Args:
        others: ResourceSlices, DeviceClasses and other claims, which may have devices already.
        nodes: the nodes to use.

    Raises:
        Stuck: there are not enough devices.
    """
    view = ClusterView()
    for obj in (*others, *claims):
        view.put(obj["kind"], obj)
    inventory = Inventory(view)
    left = [NodeFacts.of(node) for node in nodes]

    def class_of(name: str) -> Object | None:
        return view.get("DeviceClass", "", name)

    for claim in claims:
        if field(claim, "status", "allocation") is not None:
            continue
        devices = None
        while left and devices is None:
            facts = left[0]

            def is_accessible(device: Device, facts: NodeFacts = facts) -> bool:
                return device.place.reaches(facts)

            inventory.refresh()
            search = Allocator(inventory, inventory.pools_for(facts), class_of, is_accessible)
            devices = search.allocate([claim])
            if devices is None:
                left.pop(0)  # nothing is given back, so it stays full
        if devices is None:
            raise Stuck(
                f"there are no devices for ResourceClaim {claim['metadata']['name']}: add more"
            )
        ready = allocated(claim, devices[0], class_of, left[0].name)
        view.put("ResourceClaim", ready)
        yield ready
