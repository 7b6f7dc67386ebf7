"""EndpointSlice mirroring controller: slices of Endpoints that are written by hand.

Proxies and DNS read slices only. A Service without a selector leads where its Endpoints say, so
these are copied.

Source: kubernetes pkg/controller/endpointslicemirroring/{endpointslicemirroring_controller,
reconciler,utils}.go.
"""

from collections.abc import Iterator
from typing import ClassVar, Final

from kactors.api.meta import annotations_of, labels_of, name_of
from kactors.api.objects import Object, field
from kactors.client.events import WARNING
from kactors.controllers.endpointslice.controller import SliceWriter
from kactors.controllers.endpointslice.slices import (
    MANAGED_BY,
    SERVICE_NAME,
    Group,
    identity,
    plan,
)
from kactors.controllers.service_endpoints import Endpoint

MIRRORING: Final = "endpointslicemirroring-controller.k8s.io"
MAX_PER_SUBSET: Final = 1000


_SKIP: Final = "endpointslice.kubernetes.io/skip-mirror"
_LEADER: Final = "control-plane.alpha.kubernetes.io/leader"


#: Annotations that are about the Endpoints themselves.
_OWN: Final = (
    "kubectl.kubernetes.io/last-applied-configuration",
    "endpoints.kubernetes.io/last-change-trigger-time",
)


def is_mirrored(endpoints: Object | None, service: Object | None) -> bool:
    """Return whether Endpoints are mirrored: their Service has no selector."""
    return (
        endpoints is not None
        and service is not None
        and not field(service, "spec", "selector")
        and labels_of(endpoints).get(_SKIP) != "true"
        and _LEADER not in annotations_of(endpoints)
    )


def mirrored(endpoints: Object) -> dict[Group, list[Endpoint]]:
    """Return the endpoints in an Endpoints object, by IP family and ports."""
    wanted: dict[Group, list[Endpoint]] = {}
    for subset in endpoints.get("subsets") or ():
        ports = tuple(
            (
                port.get("name") or "",
                port.get("protocol") or "TCP",
                port["port"],
                port.get("appProtocol") or "",
            )
            for port in subset.get("ports") or ()
        )
        ports = tuple(sorted(ports, key=str))  # in the order by which `plan` finds their slices
        for body in list(_endpoints_of_subset(subset))[:MAX_PER_SUBSET]:
            family = "IPv6" if ":" in body["addresses"][0] else "IPv4"
            group = wanted.setdefault((family, ports), [])
            group.append(Endpoint(_address_key(body), body))
    return wanted


def _address_key(endpoint: Object) -> str:
    """Return the identity of a mirrored endpoint, whose target may have several addresses."""
    return f"{identity(endpoint)}/{endpoint['addresses'][0]}"


def skipped_addresses(endpoints: Object) -> int:
    """Return the number of addresses above the limit for mirroring."""
    return sum(
        max(0, len(list(_endpoints_of_subset(subset))) - MAX_PER_SUBSET)
        for subset in endpoints.get("subsets") or ()
    )


def _endpoints_of_subset(subset: Object) -> Iterator[Object]:
    for key, ready in (("addresses", True), ("notReadyAddresses", False)):
        for address in subset.get(key) or ():
            body: Object = {"addresses": [address["ip"]], "conditions": {"ready": ready}}
            for name in ("hostname", "nodeName", "targetRef"):
                if address.get(name):
                    body[name] = address[name]
            yield body


class EndpointSliceMirroringController(SliceWriter):
    """Mirrors the Endpoints of Services without selectors as EndpointSlices."""

    component: ClassVar[str] = "endpoint-slice-mirroring-controller"
    manager: ClassVar[str] = MIRRORING
    retry_seconds_max: ClassVar[float] = 100.0
    repair_seconds: ClassVar[float] = 0.0

    def setup(self) -> None:
        """Watch Endpoints, Services and EndpointSlices."""
        self.endpoints = self.reconciles("endpoints").lister
        self.services = self.reconciles("services").lister
        self.look_at_slices()

    async def reconcile(self, key: str) -> float | None:
        """Reconcile the slices of an Endpoints object."""
        if self.own_writes.behind(key):
            return self.behind_seconds
        existing = self.slices_of(key)
        endpoints = self.endpoints.get_by_key(key)
        if endpoints is None or not is_mirrored(endpoints, self.services.get_by_key(key)):
            await self.delete_slices(key, existing)
            return None
        labels = {**labels_of(endpoints), SERVICE_NAME: name_of(endpoints), MANAGED_BY: MIRRORING}
        annotations = {
            name: text for name, text in annotations_of(endpoints).items() if name not in _OWN
        }
        metadata: Object = {"labels": labels, "annotations": annotations}
        if skipped := skipped_addresses(endpoints):
            message = (
                f"A max of {MAX_PER_SUBSET} addresses can be mirrored to EndpointSlices per "
                f"Endpoints subset. {skipped} addresses were skipped"
            )
            self.recorder.event(endpoints, WARNING, "TooManyAddressesToMirror", message)
        wanted = mirrored(endpoints)
        changes = plan(
            endpoints,
            wanted,
            existing,
            MAX_PER_SUBSET,
            metadata,
            placeholders=False,
            identify=_address_key,
        )
        await self.write(key, changes)
        return None
