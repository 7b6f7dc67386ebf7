"""The ServiceCIDR and IPAddress objects that describe the addresses of Services."""

from collections.abc import Iterator
from typing import Final

from kactors.api.errors import AlreadyExists
from kactors.api.meta import is_being_deleted, key_of, name_of
from kactors.api.objects import Object, field
from kactors.api.service_addresses import AddressRange, addresses_of
from kactors.apiserver.authentication.user import LOOPBACK
from kactors.apiserver.cache.watch_cache import Caches
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.service_ranges import address_object
from kactors.apiserver.registry.write import Write

GROUP: Final = "networking.k8s.io"
#: The name of the ServiceCIDR with the range that the cluster was configured with.
DEFAULT_NAME: Final = "kubernetes"


def added_ranges(caches: Caches) -> Iterator[AddressRange]:
    """Yield the Service address ranges of additional ``ServiceCIDR`` objects."""
    for entry in caches.of(GROUP, "servicecidrs").select(EVERYTHING):
        if entry.name == DEFAULT_NAME or is_being_deleted(entry.object):
            continue
        for cidr in field(entry.object, "spec", "cidrs", default=()):
            yield AddressRange(cidr)


async def ensure_networks(store: ObjectStore, cidr: str) -> None:
    """Create the default ``ServiceCIDR``, and missing ``IPAddress`` objects.

    The range that the cluster was configured with is the ServiceCIDR ``kubernetes``. Others add
    addresses to it. Services get their ``IPAddress`` with their address; those of a store that an
    earlier release has written get it here.

    Source: ``pkg/controlplane/controller/defaultservicecidr`` and
    ``pkg/registry/core/service/ipallocator/controller/repairip.go`` of Kubernetes.

    Raises:
        ApiError: an object could not be written.
    """
    backend = store.backend
    spec = {"cidrs": cidr.split(",")}
    await _create_if_absent(
        store, {"kind": "ServiceCIDR", "metadata": {"name": DEFAULT_NAME}, "spec": spec}
    )
    known = backend.caches.of(GROUP, "ipaddresses")
    for entry in tuple(backend.caches.of("", "services").select(EVERYTHING)):
        for address in addresses_of(entry.object):
            ip_address = address_object(address, key_of(entry.object), {})
            if known.get("", name_of(ip_address)) is None:
                await _create_if_absent(store, ip_address)


async def _create_if_absent(store: ObjectStore, wanted: Object) -> None:
    wanted = {"apiVersion": f"{GROUP}/v1", **wanted}
    resource = store.backend.registry.of_object(wanted)
    if store.backend.cached(resource, "", name_of(wanted)) is not None:
        return
    try:
        await store.create(Write(LOOPBACK, resource), wanted)
    except AlreadyExists:
        return  # another replica was faster
