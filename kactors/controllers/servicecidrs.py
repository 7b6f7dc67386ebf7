"""The ServiceCIDR controller: delays the deletion of ranges whose addresses are in use.

Source: kubernetes pkg/controller/servicecidrs/servicecidrs_controller.go.
"""

from collections.abc import Iterable
from ipaddress import ip_address, ip_network
from typing import ClassVar, Final

from kactors.api.meta import finalizers_of, is_being_deleted, key_of, name_of
from kactors.api.objects import Object, field, replaced
from kactors.api.times import format_time, parse_time
from kactors.controllers.fields import set_condition
from kactors.controllers.object_controller import MAX_RETRIES, ObjectController
from kactors.controllers.pods import SECOND

RANGES: Final = "servicecidrs"
FINALIZER: Final = "networking.k8s.io/service-cidr-finalizer"
#: The time in which all apiservers stop allocating from a deleted range.
_GRACE_SECONDS: Final = 10
_IN_USE: Final = (
    "There are still IPAddresses referencing the ServiceCIDR, please remove them or create a new "
    "ServiceCIDR"
)


def orphaned(going: Object, others: Iterable[Object], addresses: Iterable[str]) -> list[str]:
    """Return the addresses that would be in no range after the deletion of one."""
    own = [ip_network(cidr) for cidr in field(going, "spec", "cidrs", default=())]
    left = [
        ip_network(cidr)
        for other in others
        if name_of(other) != name_of(going) and not is_being_deleted(other)
        for cidr in field(other, "spec", "cidrs", default=())
    ]
    blocking = []
    for text in addresses:
        address = ip_address(text)
        if any(address in network for network in own) and not any(
            address in network for network in left
        ):
            blocking.append(text)
    return blocking


class ServiceCIDRController(ObjectController):
    """Adds and removes the finalizers of ServiceCIDRs."""

    max_retries: ClassVar[int | None] = MAX_RETRIES

    def setup(self) -> None:
        """Watch ServiceCIDRs and IPAddresses."""
        self.ranges = self.reconciles(RANGES).lister
        self.observes(RANGES, self._keys_of_terminating)
        self.addresses = self.observes("ipaddresses", self._keys_of_terminating).lister

    def _keys_of_terminating(self, _: Object) -> list[str]:
        return [
            key_of(service_cidr)
            for service_cidr in self.ranges.list()
            if is_being_deleted(service_cidr)
        ]

    async def reconcile(self, key: str) -> float | None:
        """Add the finalizer of a range, or remove it if no address depends on it."""
        service_cidr = self.ranges.get(key)
        if service_cidr is None:
            return None
        client = self.client.resource(RANGES)
        finalizers = list(finalizers_of(service_cidr))
        if not is_being_deleted(service_cidr):
            if FINALIZER not in finalizers:
                changed = replaced(service_cidr, [*finalizers, FINALIZER], "metadata", "finalizers")
                service_cidr = await client.update(changed)
            await self._write_ready_condition(
                service_cidr, "True", "", "Kubernetes Service CIDR is ready"
            )
            return None
        used = orphaned(service_cidr, self.ranges.list(), map(name_of, self.addresses.list()))
        if used:
            await self._write_ready_condition(service_cidr, "False", "Terminating", _IN_USE)
        elif FINALIZER in finalizers:
            age_ns = self.now_ns() - parse_time(service_cidr["metadata"]["deletionTimestamp"])
            if (wait := _GRACE_SECONDS - age_ns / SECOND) > 0:
                return wait
            finalizers.remove(FINALIZER)
            await client.update(replaced(service_cidr, finalizers, "metadata", "finalizers"))
        return None

    async def _write_ready_condition(
        self, service_cidr: Object, status: str, reason: str, message: str
    ) -> None:
        condition = {
            "type": "Ready",
            "status": status,
            "reason": reason,
            "message": message,
            "lastTransitionTime": format_time(self.now_ns()),
        }
        conditions = set_condition(
            field(service_cidr, "status", "conditions", default=()), condition
        )
        await self.write_status(RANGES, service_cidr, {"conditions": conditions})
