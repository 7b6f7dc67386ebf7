"""Volume expansion: the controller, which leaves it to CSI drivers, and a simulated driver.

Source: kubernetes pkg/controller/volume/expand/expand_controller.go; external-resizer
pkg/controller/controller.go.
"""

from typing import ClassVar, Final

from kactors.api.meta import annotations_of, is_being_deleted, name_of
from kactors.api.objects import Object, field, replaced
from kactors.api.quantity import parse_quantity
from kactors.client.events import NORMAL
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.persistentvolume.controller import PROVISIONED_BY

CLAIMS: Final = "persistentvolumeclaims"


def grown(claim: Object) -> str | None:
    """Return the requested size of a bound claim if it exceeds its capacity; ``None`` otherwise."""
    wanted = field(claim, "spec", "resources", "requests", "storage")
    size = field(claim, "status", "capacity", "storage")
    if field(claim, "status", "phase") != "Bound" or wanted is None or size is None:
        return None
    text: str = wanted
    return text if parse_quantity(size) < parse_quantity(wanted) else None


class PersistentVolumeExpander(ObjectController):
    """Records for each growing claim that its driver will expand the volume."""

    workers: ClassVar[int] = 10

    def setup(self) -> None:
        """Watch claims."""
        self.claims = self.observes(
            CLAIMS, lambda claim: (_claim_key(claim),) if grown(claim) else ()
        ).lister
        self._reported: dict[str, str] = {}

    async def reconcile(self, key: str) -> float | None:
        """Record an event, once for each requested size."""
        claim = self.claims.get_by_key(key)
        wanted = None if claim is None else grown(claim)
        if claim is None or wanted is None:
            self._reported.pop(key, None)
        elif self._reported.get(key) != wanted:
            self._reported[key] = wanted
            message = "waiting for an external controller to expand this PVC"
            self.recorder.event(claim, NORMAL, "ExternalExpanding", message)
        return None


class SimulatedResizer(ObjectController):
    """A replacement for the CSI resizer: expands volumes while they are in use."""

    def setup(self) -> None:
        """Watch claims and volumes."""
        self.claims = self.observes(
            CLAIMS, lambda claim: (_claim_key(claim),) if grown(claim) else ()
        ).lister
        self.volumes = self.observes("persistentvolumes", lambda _: ()).lister

    async def reconcile(self, key: str) -> float | None:
        """Update the capacity of the volume, then that of the claim."""
        claim = self.claims.get_by_key(key)
        wanted = None if claim is None else grown(claim)
        if claim is None or wanted is None or is_being_deleted(claim):
            return None
        volume = self.volumes.get(claim["spec"]["volumeName"])
        if volume is None or PROVISIONED_BY not in annotations_of(volume):
            return None
        size = field(volume, "spec", "capacity", "storage")
        if parse_quantity(size) < parse_quantity(wanted):
            message = f"External resizer is resizing volume {name_of(volume)}"
            self.recorder.event(claim, NORMAL, "Resizing", message)
            larger = replaced(volume, wanted, "spec", "capacity", "storage")
            await self.client.resource("persistentvolumes").update(larger)
        status = replaced(claim, wanted, "status", "capacity", "storage")["status"]
        await self.write_status(CLAIMS, claim, status)
        self.recorder.event(claim, NORMAL, "VolumeResizeSuccessful", "Resize volume succeeded")
        return None


def _claim_key(claim: Object) -> str:
    return f"{claim['metadata']['namespace']}/{name_of(claim)}"
