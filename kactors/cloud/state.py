"""The state of a simulated cloud, and its network."""

from collections.abc import Callable, Iterable
from ipaddress import ip_network
from typing import Any, Final

import attrs

from kactors.actors.supervision import share
from kactors.api.service_addresses import IPV4, IPV6, family_of, number_of
from kactors.cloud.messages import (
    Instance,
    LoadBalancer,
    LoadBalancerPort,
    NodeGroup,
    NotFound,
    QuotaExceeded,
    Route,
)
from kactors.faults.services import CloudOutage, CloudQuota
from kactors.wire import evolve

#: Public addresses, for load balancers; 254 of each family.
_PUBLIC: Final = {IPV4: "203.0.113.{}", IPV6: "2001:db8:113::{:x}"}
_PUBLIC_MAX: Final = 254


def _check_range(troubles: object, field: object, seconds: tuple[float, float]) -> None:
    del troubles, field
    shortest, longest = seconds
    if not 0 <= shortest <= longest:
        raise ValueError(f"seconds is {seconds!r}: give the shortest and the longest time, in s")


@attrs.define
class CloudFaults:
    """The faults of the cloud's API; may be changed at any time.

    Attributes:
        seconds: the shortest and the longest time that a call takes.
        failure: probability that a call fails without an effect.
        silence: probability that a call is done and never answered.
        calls_per_minute: the rate limit, above which calls are refused; ``None`` for no limit.
        load_balancers, routes: the maximum numbers of load balancers and routes.
    """

    seconds: tuple[float, float] = attrs.field(default=(0.02, 0.2), validator=_check_range)
    failure: float = attrs.field(default=0.0, validator=share)
    silence: float = attrs.field(default=0.0, validator=share)
    calls_per_minute: int | None = None
    load_balancers: int = 250
    routes: int = 2000


class CloudState:
    """The actual state of one cloud, independent of its API's faults.

    Args:
        region: the region of all zones.
        ip_mode: the mode of its load balancers, ``VIP`` or ``Proxy``; see `LoadBalancer`.

    Attributes:
        troubles: see `CloudFaults`.
        instances: the instances by ID.
        routes, load_balancers: the routes and the load balancers by name.
        unhealthy: the nodes that each load balancer leaves out, by its name.
        groups: the node groups by name.
        on_launch: called with a group that is to have one more instance; returns its name.
        on_terminate: called with the name of an instance that is gone.
    """

    def __init__(self, region: str = "region-1", ip_mode: str = "VIP") -> None:
        self.region = region
        self.ip_mode = ip_mode
        self.troubles = CloudFaults()
        self.instances: dict[str, Instance] = {}
        self.routes: dict[str, Route] = {}
        self.load_balancers: dict[str, LoadBalancer] = {}
        self.groups: dict[str, NodeGroup] = {}
        self.on_launch: Callable[[NodeGroup], str] | None = None
        self.on_terminate: Callable[[str], None] = lambda _: None
        self.outages = CloudTroubles()
        self._numbers = 0
        self._ids: dict[str, str] = {}  # of instances, by name
        self._public = dict.fromkeys(_PUBLIC, 0)  # the last that was given, by family
        self._balancer_of: dict[str, str] = {}  # names of load balancers by address
        self._turns: dict[str, int] = {}  # of load balancers, by name
        self.unhealthy: dict[str, set[str]] = {}
        self._named: dict[str, str] = {}  # names of load balancers by Service
        # Made anew when they are next needed after a change.
        self._addresses: dict[str, str] | None = None
        self._ranges: dict[int, dict[int, str]] | None = None  # by mask, the narrowest first

    # -- instances: what an operator does ------------------------------------------------

    def launch(
        self, name: str, *, zone: str, internal_ip: str, external_ip: str = "", kind: str = "m1"
    ) -> Instance:
        """Add a running instance for the host with the same name."""
        self._numbers += 1
        instance = Instance(
            f"i-{self._numbers:05d}", name, zone, self.region, kind, internal_ip, external_ip
        )
        self.instances[instance.id] = instance
        self._ids[name] = instance.id
        self._addresses = None
        return instance

    def terminate(self, name: str) -> None:
        """Delete an instance. Raises: `NotFound`."""
        instance_id = self.find("", name).id
        del self.instances[instance_id], self._ids[name]
        for route in [route for route in self.routes.values() if route.instance == instance_id]:
            del self.routes[route.name]
        self._addresses = self._ranges = None

    def stop(self, name: str) -> None:
        """Stop an instance. Raises: `NotFound`."""
        self._set_running(name, running=False)

    def start(self, name: str) -> None:
        """Start a stopped instance. Raises: `NotFound`."""
        self._set_running(name, running=True)

    def _set_running(self, name: str, *, running: bool) -> None:
        instance = self.find("", name)
        self.instances[instance.id] = evolve(instance, running=running)

    def find(self, provider_id: str, name: str) -> Instance:
        """Return an instance by its provider ID or by its name.

        Raises:
            NotFound: the instance does not exist.
        """
        if provider_id:
            instance = self.instances.get(provider_id.rpartition("/")[2])
            if instance is not None and instance.provider_id == provider_id:
                return instance
            raise NotFound(f"instance {provider_id}")
        if name not in self._ids:
            raise NotFound(f"instance {name}")
        return self.instances[self._ids[name]]

    # -- node groups ---------------------------------------------------------------------

    def node_groups(self) -> tuple[NodeGroup, ...]:
        """Return the node groups with their instances."""
        for name, group in self.groups.items():
            left = tuple(instance for instance in group.instances if instance in self._ids)
            if left != group.instances:
                self.groups[name] = evolve(group, instances=left)
        return tuple(self.groups.values())

    def grow(self, name: str, count: int) -> None:
        """Launch more instances of a group. Raises: `NotFound`, `QuotaExceeded`."""
        self.node_groups()
        group = self.groups.get(name)
        if group is None or self.on_launch is None:
            raise NotFound(f"node group {name}")
        if len(group.instances) + count > group.most:
            raise QuotaExceeded(f"instances of {name}")
        if self.outages.refuses(len(self.instances) + count):
            raise QuotaExceeded("instances")
        for _ in range(count):
            instance_id = self.on_launch(group)
            group = self.groups[name] = evolve(group, instances=(*group.instances, instance_id))

    def remove(self, names: Iterable[str]) -> None:
        """Terminate instances; no error for missing ones."""
        for name in names:
            if name in self._ids:
                self.terminate(name)
                self.on_terminate(name)

    # -- routes and load balancers -------------------------------------------------------

    def create_route(self, route: Route) -> None:
        """Add a route, replacing one with the same name. Raises: `NotFound`, `QuotaExceeded`."""
        if route.instance not in self.instances:
            raise NotFound(f"instance {route.instance}")
        if route.name not in self.routes and len(self.routes) >= self.troubles.routes:
            raise QuotaExceeded("routes")
        self.routes[route.name] = route
        self._ranges = None

    def delete_route(self, name: str) -> None:
        """Delete a route; do nothing if it does not exist."""
        self.routes.pop(name, None)
        self._ranges = None

    def ensure_load_balancer(
        self,
        name: str,
        ports: tuple[LoadBalancerPort, ...],
        nodes: tuple[str, ...],
        families: tuple[str, ...] = (IPV4,),
        *,
        service: str = "",
        local: bool = False,
    ) -> LoadBalancer:
        """Create or update a load balancer. Raises: `QuotaExceeded`.

        An existing load balancer keeps its addresses of the requested families.
        """
        existing = self.load_balancers.get(name)
        if existing is None and len(self.load_balancers) >= self.troubles.load_balancers:
            raise QuotaExceeded("load balancers")
        has = {} if existing is None else {family_of(ip): ip for ip in existing.ips}
        ips = [has.get(family) or self._public_ip(family) for family in families]
        balancer = LoadBalancer(
            name, ips[0], ports, nodes, "".join(ips[1:]), self.ip_mode, service, local
        )
        if existing is not None or local:
            # A node that joins, or that may have no endpoint, must first pass a health check.
            healthy = set(existing.nodes if existing else ()) - self.unhealthy.get(name, set())
            self.unhealthy[name] = set(nodes) - healthy
        self._named[service] = name
        for ip in has.values():
            del self._balancer_of[ip]
        self._balancer_of.update(dict.fromkeys(ips, name))
        self.load_balancers[name] = balancer
        return balancer

    def _public_ip(self, family: str) -> str:
        """Return a free public address."""
        for _ in range(_PUBLIC_MAX):
            self._public[family] = self._public[family] % _PUBLIC_MAX + 1
            ip = _PUBLIC[family].format(self._public[family])
            if ip not in self._balancer_of:
                return ip
        raise QuotaExceeded(f"public {family} addresses")

    def delete_load_balancer(self, name: str) -> None:
        """Delete a load balancer; do nothing if it does not exist."""
        balancer = self.load_balancers.pop(name, None)
        self.unhealthy.pop(name, None)
        for ip in () if balancer is None else balancer.ips:
            del self._balancer_of[ip]

    # -- the network ---------------------------------------------------------------------

    def address_of(self, service: str) -> str:
        """Return the public address of the Service ``namespace/name``; empty if it has none."""
        balancer = self.load_balancers.get(self._named.get(service, ""))
        return "" if balancer is None else balancer.ip

    def host_of(self, ip: str) -> str | None:
        """Return the host that receives packets for an address; ``None`` if there is no route.

        Instances are found by their addresses, pods by the routes; stopped instances cannot be
        reached. A load balancer distributes connections over its nodes, except for those that are
        stopped or have failed its health checks.
        """
        if (name := self._balancer_of.get(ip)) is not None:
            balancer = self.load_balancers[name]
            return self._next_node(balancer) if balancer.mode == "VIP" else None
        instance_id = self._instances_by_address().get(ip)
        if instance_id is None:
            instance_id = self._routed(number_of(ip))
        instance = None if instance_id is None else self.instances.get(instance_id)
        return instance.name if instance is not None and instance.running else None

    def balances(self, ip: str) -> bool:
        """See `Proxying.balances`."""
        return ip in self._balancer_of

    def proxied(self, ip: str, port: int, protocol: str) -> tuple[str, int] | None:
        """See `Proxying.proxied`; only load balancers in the mode ``Proxy`` forward connections."""
        balancer = self.load_balancers.get(self._balancer_of.get(ip, ""))
        if balancer is None or balancer.mode == "VIP":
            return None
        ports = (
            listener
            for listener in balancer.ports
            if (listener.port, listener.protocol) == (port, protocol)
        )
        service_port, node = next(ports, None), self._next_node(balancer)
        if service_port is None or node is None or not service_port.node_port:
            return None
        addresses = self.find("", node).internal_ip.split(",")
        own = (address for address in addresses if family_of(address) == family_of(ip))
        return next(own, addresses[0]), service_port.node_port

    def _next_node(self, balancer: LoadBalancer) -> str | None:
        """Return the next running and healthy node of a load balancer."""
        nodes, unhealthy = balancer.nodes, self.unhealthy.get(balancer.name, ())
        first = self._turns.get(balancer.name, 0)
        for turn in range(first, first + len(nodes)):
            name = nodes[turn % len(nodes)]
            if name in self._ids and name not in unhealthy and self.find("", name).running:
                self._turns[balancer.name] = turn + 1
                return name
        return None

    def _instances_by_address(self) -> dict[str, str]:
        if self._addresses is None:
            self._addresses = {
                ip: instance.id
                for instance in self.instances.values()
                for ip in (*instance.internal_ip.split(","), instance.external_ip)
                if ip
            }
        return self._addresses

    def _routed(self, number: int) -> str | None:
        """Return the instance to which the most specific route for an address leads."""
        if self._ranges is None:
            by_mask: dict[int, dict[int, str]] = {}
            for route in self.routes.values():
                network = ip_network(route.cidr)
                bases = by_mask.setdefault(int(network.netmask), {})
                bases[int(network.network_address)] = route.instance
            self._ranges = dict(sorted(by_mask.items(), reverse=True))
        for mask, bases in self._ranges.items():
            instance = bases.get(number & mask)
            if instance is not None:
                return instance
        return None


@attrs.define
class _Trouble:
    fault: Any
    felt: bool = False


class CloudTroubles:
    """The active faults of the cloud; a `kactors.faults.services.FaultyService`."""

    def __init__(self) -> None:
        self._troubles: dict[str, _Trouble] = {}
        self._felt: dict[str, None] = {}  # owners of faults that are over

    def failure(self) -> float:
        """Return the probability that a call fails."""
        return max(
            (trouble.fault.probability for trouble in self._active_troubles(CloudOutage)),
            default=0.0,
        )

    def refuses(self, instances: int) -> bool:
        """Return whether a quota forbids so many instances."""
        return bool(self._active_troubles(CloudQuota, lambda quota: instances > quota.instances))

    def _active_troubles(
        self, kind: type, applies: Callable[[Any], bool] = lambda _: True
    ) -> list[_Trouble]:
        met = [
            trouble
            for trouble in self._troubles.values()
            if type(trouble.fault) is kind and applies(trouble.fault)
        ]
        for trouble in met:
            trouble.felt = True
        return met

    def begin_fault(self, owner: str, fault: Any) -> None:
        """Activate a fault."""
        self._troubles[owner] = _Trouble(fault)

    def end_fault(self, owner: str) -> None:
        """End a fault; no error if it is not active."""
        if self.felt(owner):
            self._felt[owner] = None
        self._troubles.pop(owner, None)

    def felt(self, owner: str) -> bool:
        """Return whether a fault has affected a call."""
        trouble = self._troubles.get(owner)
        return owner in self._felt if trouble is None else trouble.felt
