"""The apiserver's own objects: the Service ``kubernetes``, its endpoints, and a namespace."""

from collections.abc import Callable, Sequence
from typing import Final

from kactors.api.errors import AlreadyExists, ApiError
from kactors.api.objects import Object, deep_copy
from kactors.api.service_addresses import AddressRange, family_of
from kactors.apiserver.authentication.user import LOOPBACK
from kactors.apiserver.config import ApiServerConfig
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write
from kactors.apiserver.service_cidrs import ensure_networks
from kactors.apiserver.storage import ETCD_ERRORS, ROOT
from kactors.etcd.errors import LeaseNotFound
from kactors.runtime import sleep

NAMESPACE: Final = "default"
NAME: Final = "kubernetes"
LEASE_KEYS: Final = ROOT + b"masterleases/"
LEASE_SECONDS: Final = 15
INTERVAL_SECONDS: Final = 10.0
_TURNS_PER_MINUTE: Final = round(60 / INTERVAL_SECONDS)
_PORT_NAME: Final = "https"
_HTTPS: Final = 443


class KubernetesService:
    """Maintains the Service ``kubernetes`` and its endpoints, in the background of a replica.

    Args:
        store: writes the objects.
        log: called with each log message.
    """

    def __init__(
        self, store: ObjectStore, config: ApiServerConfig, log: Callable[[str], None]
    ) -> None:
        self._store = store
        self._storage = store.backend.storage
        self._config = config
        self._log = log
        self._lease = 0
        self._has_networks = False

    async def run(self) -> None:
        """Update the objects at regular intervals until cancelled."""
        while True:
            for _ in range(_TURNS_PER_MINUTE):
                await sleep(INTERVAL_SECONDS)
                await self.turn()
            await self._restore_lease_namespace()

    async def _restore_lease_namespace(self) -> None:
        """Create the only system namespace that can be deleted, if it is missing.

        Source: ``pkg/controlplane/controller/systemnamespaces`` of Kubernetes.
        """
        backend, name = self._store.backend, "kube-node-lease"
        wanted = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
        resource = backend.registry.of_object(wanted)
        try:
            if backend.cached(resource, "", name) is None:
                await self._store.create(Write(LOOPBACK, resource, "", name), wanted)
        except (ApiError, *ETCD_ERRORS) as problem:
            self._log(f"the namespace {name} was not created: {problem}")

    async def turn(self) -> None:
        """Update the objects once; an error is logged, and the next turn tries again."""
        try:
            await self._ensure(_service(self._config))
            if not self._has_networks:
                await ensure_networks(self._store, self._config.service_cidr)
                self._has_networks = True
            if self._config.advertise_address:
                addresses = await self._addresses()
                await self._ensure(_kubernetes_endpoints(addresses, self._config.advertise_port))
                await self._ensure(
                    _kubernetes_endpoint_slice(addresses, self._config.advertise_port)
                )
        except (ApiError, *ETCD_ERRORS) as problem:
            self._log(f"the Service {NAME} is not as it should be yet: {problem}")

    async def _addresses(self) -> list[str]:
        """Return the addresses of all running replicas, including this one."""
        own_address = self._config.advertise_address
        if not await self._keep_lease():
            # A key from this replica's life before hangs on a lease that ends soon.
            await self._show()
        page = await self._storage.page(LEASE_KEYS)
        addresses = [item.key.removeprefix(LEASE_KEYS).decode() for item in page.items]
        if own_address not in addresses:
            await self._show()
            addresses.append(own_address)
        return sorted(addresses)

    async def _show(self) -> None:
        """Write this replica's key, which tells other replicas that it is running."""
        key = LEASE_KEYS + self._config.advertise_address.encode()
        await self._storage.etcd.put(key, b"", lease=self._lease)

    async def _keep_lease(self) -> bool:
        """Renew the lease or grant a new one; return whether it was renewed."""
        etcd = self._storage.etcd
        if self._lease:
            try:
                await etcd.keep_alive_once(self._lease)
            except LeaseNotFound:
                self._lease = 0
            else:
                return True
        self._lease = (await etcd.grant(LEASE_SECONDS)).id
        return False

    async def _ensure(self, wanted: Object) -> None:
        """Create an object, or update all of its fields except the metadata."""
        backend = self._store.backend
        resource = backend.registry.of_object(wanted)
        write = Write(LOOPBACK, resource, NAMESPACE, NAME)
        parts = {name: wanted[name] for name in _KEPT if name in wanted}
        existing = await backend.find(resource, NAMESPACE, NAME)
        if existing is None:
            try:
                await self._store.create(write, wanted)
            except AlreadyExists:
                await self._ensure(wanted)  # another replica was faster, and its view may be older
        elif any(existing.get(name) != value for name, value in parts.items()):

            def update_parts(old: Object | None) -> Object:
                if old is None:
                    raise write.not_found()
                updated: Object = deep_copy(old)
                return {**updated, **deep_copy(parts)}

            await self._store.update(write, update_parts)


#: The fields that are reconciled; the Service only has to exist.
_KEPT: Final = ("subsets", "endpoints", "ports")


def _kubernetes_object(
    api_version: str, kind: str, labels: dict[str, str], **parts: object
) -> Object:
    metadata = {"name": NAME, "namespace": NAMESPACE, "labels": labels}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **parts}


def _service(config: ApiServerConfig) -> Object:
    """Return the Service, which has the first address of the range."""
    ports = [
        {
            "name": _PORT_NAME,
            "protocol": "TCP",
            "port": _HTTPS,
            "targetPort": config.advertise_port,
        }
    ]
    spec = {
        "type": "ClusterIP",
        "clusterIP": AddressRange(config.service_cidrs[0]).first,
        "ports": ports,
        "sessionAffinity": "None",
    }
    labels = {"component": "apiserver", "provider": "kubernetes"}
    return _kubernetes_object("v1", "Service", labels, spec=spec)


def _kubernetes_endpoints(addresses: Sequence[str], port: int) -> Object:
    subset = {"addresses": [{"ip": address} for address in addresses], "ports": _https_ports(port)}
    labels = {"endpointslice.kubernetes.io/skip-mirror": "true"}
    return _kubernetes_object("v1", "Endpoints", labels, subsets=[subset])


def _kubernetes_endpoint_slice(addresses: Sequence[str], port: int) -> Object:
    return _kubernetes_object(
        "discovery.k8s.io/v1",
        "EndpointSlice",
        {"kubernetes.io/service-name": NAME},
        addressType=family_of(addresses[0]),
        endpoints=[
            {"addresses": [address], "conditions": {"ready": True}} for address in addresses
        ],
        ports=_https_ports(port),
    )


def _https_ports(port: int) -> list[Object]:
    return [{"name": _PORT_NAME, "port": port, "protocol": "TCP"}]
