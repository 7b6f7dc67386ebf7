"""Allocation of IP addresses and node ports to Services.

Theory of operation
===================

Every allocated address and node port is a key in etcd, whose value is the name of the Service. A
replica chooses one that it believes to be free. The transaction that writes the Service also
creates the keys of newly allocated addresses and ports, and deletes those of released ones; it
fails if one of the new keys exists. So two replicas never allocate the same address or port, and a
replica needs no state: the failed transaction returns the conflicting keys, and the replica chooses
again.

Because a Service and its keys change at one revision or not at all, a key exists exactly as long as
a Service uses the address or port, whatever crashes. So there is nothing to repair. (Upstream
stores bitmaps beside the Services, in separate writes, and therefore needs repair loops:
``pkg/registry/core/service/ipallocator/controller``.) A node port that one Service uses for two
protocols is a single key.

Each address has a second key, an ``IPAddress`` object that names the Service. So users can see
which addresses are allocated, and can allocate one themselves.

Source: ``pkg/registry/core/service/storage/alloc.go``, ``ipallocator`` and ``portallocator`` of
Kubernetes. Unlike there, an unavailable health check port is reported as a client error (422).
"""

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from typing import Final

import attrs

from kactors.api.codec import encode
from kactors.api.errors import InternalError, Invalid
from kactors.api.field_errors import FieldError, invalid, too_many
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.service_addresses import (
    IPV4,
    AddressRange,
    PortRange,
    addresses_of,
    canonical_ip,
    complete_families,
    family_of,
    needs_health_check,
    node_ports_of,
    ports_without_node_port,
)
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watch_cache import AllocatedKeys
from kactors.apiserver.registry.write import KindHooks, Write
from kactors.apiserver.storage import ROOT, Claims
from kactors.interpreter import classes

ADDRESS_KEYS: Final = ROOT + b"ranges/serviceips/"
OBJECT_KEYS: Final = ROOT + b"ipaddresses/"
NODE_PORT_KEYS: Final = ROOT + b"ranges/servicenodeports/"
#: What one Service may have: to give up as many, and take as many others, is one transaction of
#: etcd, which has 128 operations by default.
CLAIMS_MAX: Final = 61


@classes.frozen
class ServiceRanges:
    """Allocates addresses and node ports to Services; see the module's description.

    Attributes:
        addresses: the default range of Service addresses.
        draw: returns a random number in ``[0, bound)``.
        taken_addresses: the known keys of allocated addresses.
        taken_ports: the known keys of allocated node ports.
        further: returns the ranges of additional ``ServiceCIDR`` objects.
        second: the range of the secondary IP family in a dual-stack cluster.
    """

    addresses: AddressRange
    ports: PortRange
    draw: Callable[[int], int]
    taken_addresses: AllocatedKeys = attrs.field(factory=lambda: AllocatedKeys(ADDRESS_KEYS))
    taken_ports: AllocatedKeys = attrs.field(factory=lambda: AllocatedKeys(NODE_PORT_KEYS))
    further: Callable[[], Iterable[AddressRange]] = tuple
    second: AddressRange | None = None

    @property
    def families(self) -> tuple[str, ...]:
        """The IP families of the cluster's Services, the primary one first."""
        second = () if self.second is None else (self.second.family,)
        return (self.addresses.family, *second)

    def address_ranges(self, family: str = IPV4) -> tuple[AddressRange, ...]:
        """Return the address ranges of an IP family, in the order in which they are used."""
        own = (self.addresses,) if self.second is None else (self.addresses, self.second)
        return tuple(
            [
                address_range
                for address_range in (*own, *self.further())
                if address_range.family == family
            ]
        )

    def claims(
        self,
        before: Object | None,
        after: Object | None,
        owner: str,
        identity: Callable[[], Object],
    ) -> Claims:
        """Return the keys to create and delete when a Service is written.

        Args:
            before: the present state; None for a new Service.
            after: the new state; None for a deletion.
            owner: the namespace and name of the Service.
            identity: returns the UID and the creation time for a new ``IPAddress``.
        """
        held = () if before is None else _keys(before)
        wanted = () if after is None else _keys(after)
        take = tuple(key for key in wanted if key not in held)
        bodies = tuple(
            [
                (key, encode(address_object(address, owner, identity())))
                for address in (() if after is None else addresses_of(after))
                if (key := _object_key(address)) in take
            ]
        )
        release = tuple(key for key in held if key not in wanted)
        return Claims(take, release, owner.encode(), bodies=bodies)

    def give(self, service: Object, old: Object | None, refused: Container[bytes]) -> None:
        """Allocate the missing addresses and ports of a valid Service, which is modified.

        Args:
            service: the new state.
            old: the present state; None for a new Service.
            refused: keys that a failed transaction has reported as allocated to others.

        Raises:
            Invalid: a requested address or port is already allocated, or out of range.
            InternalError: the range is exhausted.
        """
        if faults := complete_families(service, old, self.families):
            raise Invalid("Service", name_of(service), faults)
        _Gift(self, service, old, refused).give()
        if len(_keys(service)) > CLAIMS_MAX:
            count = len(field(service, "spec", "ports", default=()))
            raise _invalid_service_error(service, too_many("spec.ports", count, CLAIMS_MAX - 3))


@classes.frozen
class ServiceHooks(KindHooks):
    """Allocates addresses and ports when Services are written.

    Attributes:
        ranges: the address and port ranges of the cluster.
        backend: provides UIDs and creation times for ``IPAddress`` objects.
    """

    has_claims = True

    ranges: ServiceRanges
    backend: Backend

    def complete(self, write: Write, new: Object, old: Object | None) -> None:
        """Allocate the missing addresses and ports of a Service."""
        self.ranges.give(new, old, write.taken)

    def claims(self, write: Write, old: Object | None, new: Object | None) -> Claims:
        """Return the keys of addresses and ports to create and delete."""
        return self.ranges.claims(old, new, f"{write.namespace}/{write.name}", self._new_metadata)

    def _new_metadata(self) -> Object:
        return {"uid": self.backend.uid(), "creationTimestamp": self.backend.now()}


class _Gift:
    """The allocation of addresses and ports to one Service."""

    def __init__(
        self, ranges: ServiceRanges, service: Object, old: Object | None, refused: Container[bytes]
    ) -> None:
        self._ranges = ranges
        self._service = service
        self._new = old is None
        self._held = () if old is None else _keys(old)
        self._held_health_port = field(old or {}, "spec", "healthCheckNodePort")
        self._refused = refused

    def give(self) -> None:
        """Allocate the Service's cluster IPs and node ports."""
        self._give_addresses()
        self._allocate_node_ports()
        if needs_health_check(self._service):
            self._give_health_check_port()

    def _give_addresses(self) -> None:
        """Allocate one address for each IP family of the Service, unless it is headless."""
        spec = self._service["spec"]
        if spec.get("type") == "ExternalName" or spec.get("clusterIP") == "None":
            return
        chosen = addresses_of(self._service)
        for address in chosen:
            self._check_address(address, chosen)
        missing = spec["ipFamilies"][len(chosen) :]
        addresses = [*chosen, *map(self._find_free_address, missing)]
        spec["clusterIP"], spec["clusterIPs"] = addresses[0], addresses

    def _find_free_address(self, family: str) -> str:
        ranges = self._ranges
        for known in ranges.address_ranges(family):
            for address in known.candidates(ranges.draw):
                if self._is_free_address(address):
                    return address
        raise InternalError("failed to allocate a serviceIP: range is full")

    def _check_address(self, address: str, chosen: Sequence[str]) -> None:
        """Check whether a requested address is available.

        Raises:
            Invalid: the value is already allocated, or out of range.
        """
        if (key := _address_key(address)) in self._held:
            return
        why = ""
        if not any(address in known for known in self._ranges.address_ranges(family_of(address))):
            why = "the provided network does not match the current range"
        elif key in self._refused or _object_key(address) in self._refused:
            why = "provided IP is already allocated"
        if why:
            detail = f"failed to allocate IP {address}: {why}"
            raise _invalid_service_error(
                self._service, invalid("spec.clusterIPs", [*chosen], detail)
            )

    def _allocate_node_ports(self) -> None:
        ports = field(self._service, "spec", "ports", default=())
        shared: dict[int, int] = {}
        for port in ports:
            if chosen := port.get("nodePort"):
                shared.setdefault(port["port"], chosen)
        for port in ports_without_node_port(self._service):
            # What is one port for two protocols is so on nodes, too, if both begin together.
            known = shared.get(port["port"]) if self._new else None
            port["nodePort"] = known or next(self._free_ports())
            shared.setdefault(port["port"], port["nodePort"])
        users: dict[int, int] = {}
        for index, port in enumerate(ports):
            if chosen := port.get("nodePort"):
                path = f"spec.ports[{index}].nodePort"
                self._check_port(chosen, path)
                # Upstream lets two port numbers share a node port only in an update.
                is_used = self._new and users.setdefault(chosen, port["port"]) != port["port"]
                if is_used or chosen == self._held_health_port:
                    raise _invalid_service_error(self._service, invalid(path, chosen, _ALLOCATED))

    def _give_health_check_port(self) -> None:
        spec = self._service["spec"]
        chosen = spec.pop("healthCheckNodePort", None)
        path = "spec.healthCheckNodePort"
        if chosen and chosen in node_ports_of(self._service):
            raise _invalid_service_error(self._service, invalid(path, chosen, _ALLOCATED))
        if chosen:
            self._check_port(chosen, path)
        spec["healthCheckNodePort"] = chosen or next(self._free_ports())

    def _check_port(self, port: int, path: str) -> None:
        """Check whether a requested port is available.

        Raises:
            Invalid: the value is already allocated, or out of range.
        """
        key, ports = _port_key(port), self._ranges.ports
        if key in self._held:
            return
        if port not in ports:
            detail = (
                "provided port is not in the valid range. The range of valid ports is "
                f"{ports.first}-{ports.last}"
            )
            raise _invalid_service_error(self._service, invalid(path, port, detail))
        if key in self._refused:
            raise _invalid_service_error(self._service, invalid(path, port, _ALLOCATED))

    def _free_ports(self) -> Iterator[int]:
        """Yield ports that are not known to be allocated.

        Raises:
            InternalError: the range is exhausted.
        """
        # The cache of taken ports may not have seen the Service's previous version yet.
        ranges, own_ports = self._ranges, {*node_ports_of(self._service), self._held_health_port}
        for port in ranges.ports.candidates(ranges.draw):
            if port not in own_ports and self._is_free(_port_key(port), ranges.taken_ports):
                yield port
        raise InternalError("failed to allocate a nodePort: range is full")

    def _is_free_address(self, address: str) -> bool:
        return _object_key(address) not in self._refused and self._is_free(
            _address_key(address), self._ranges.taken_addresses
        )

    def _is_free(self, key: bytes, taken: AllocatedKeys) -> bool:
        return key not in taken and key not in self._refused


_ALLOCATED: Final = "provided port is already allocated"


def _invalid_service_error(service: Object, fault: FieldError) -> Invalid:
    return Invalid("Service", name_of(service), [fault])


def _keys(service: Object) -> tuple[bytes, ...]:
    """Return the keys of a Service's addresses and ports."""
    ports = map(_port_key, node_ports_of(service))
    addresses = addresses_of(service)
    keys = [key(address) for address in addresses for key in (_address_key, _object_key)]
    return (*keys, *ports)


def _address_key(address: str) -> bytes:
    return ADDRESS_KEYS + canonical_ip(address).encode()


def _object_key(address: str) -> bytes:
    return OBJECT_KEYS + canonical_ip(address).encode()


def address_object(address: str, owner: str, identity: Object) -> Object:
    """Return the ``IPAddress`` object for a Service's address.

    Args:
        owner: the namespace and name of the Service.
        identity: the ``uid`` and ``creationTimestamp`` of the object.
    """
    namespace, _, name = owner.partition("/")
    labels = {
        "ipaddress.kubernetes.io/ip-family": family_of(address),
        "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io",
    }
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "IPAddress",
        "metadata": {"name": canonical_ip(address), **identity, "labels": labels},
        "spec": {"parentRef": {"resource": "services", "namespace": namespace, "name": name}},
    }


def _port_key(port: int) -> bytes:
    return NODE_PORT_KEYS + b"%d" % port
