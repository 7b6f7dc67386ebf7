"""The topology of a cluster: a description of its nodes, zones and settings, as immutable data.

A `Topology` is the input from which kactors builds a cluster, either a *simulated* one (in one
process, with virtual time) or a *live* one (with real processes). It starts nothing itself. It is
validated when it is created, and derives the names and zones of the machines, which are called
*hosts*. `NodePool`, `Machine` and `CloudOptions` are its parts.

A *master* is a control plane node. As with kubeadm, it has one member of etcd, one replica of the
apiserver, and one of each component with leader election. Hosts are numbered (``m1`` for masters,
``n1`` for worker nodes), so that a test can refer to them before the cluster exists. A *knob* is a
setting of one component, named ``component.field``.

The repr of these classes must stay stable. A *replay token*, the string with which a user repeats a
simulated run, contains a hash of the printed topology. So a new field must be left out of the repr,
at least while it has its default value.
"""

from collections.abc import Iterable, Iterator, Mapping
from math import inf
from typing import Any, Final, cast

import attrs

from kactors.cluster.errors import InvalidTopology
from kactors.interpreter import classes
from kactors.node.capacity import DEFAULT_CAPACITY
lazy from kactors.api.releases import DEFAULT_RELEASE, minor_of

#: The maximum that etcd recommends.
ETCD_MEMBERS_MAX: Final = 7
#: The IP families, as in `kactors.api.service_addresses`.
FAMILIES: Final = ("IPv4", "IPv6")
#: The components that a topology can leave out, or replace by a program of the user.
OPTIONAL: Final = ("kube-controller-manager", "kube-scheduler")
#: The levels of detail of a simulated cluster; see `Topology.detail`.
EXACT: Final = "exact"
FAST: Final = "fast"
DETAILS: Final = (EXACT, FAST)
#: Each node needs a /24 range for its pods. So many fit into 10.0.0.0/8 beside those of Services.
NODES_MAX: Final = 50_000


def _require_positive(instance: object, attribute: "attrs.Attribute[int]", value: int) -> None:
    del instance
    if value < 1:
        raise InvalidTopology(f"{attribute.name} is {value!r}: give at least 1")


def _as_sorted_pairs(settings: Mapping[str, Any]) -> tuple[tuple[str, Any], ...]:
    """Convert a mapping to pairs, which are immutable and print in a fixed order."""
    return tuple(sorted(dict(settings).items()))


def _minimum_validator(least: float) -> Any:
    """Return an attrs validator that accepts finite numbers from ``least`` on."""

    def validate_field(
        instance: object, attribute: "attrs.Attribute[float]", value: object
    ) -> None:
        del instance
        if (
            isinstance(value, bool)
            or not isinstance(value, int | float)
            or not least <= value < inf
        ):
            raise InvalidTopology(
                f"{attribute.name} is {value!r}: give a number of at least {least:g}"
            )

    return validate_field


@classes.frozen(kw_only=True)
class Machine:
    """The size of a simulated control plane node, whose components share its CPU and memory.

    Attributes:
        cores: the number of cores; may be a fraction, like the CPU limit of a container.
        memory_gib: the memory in GiB. If it runs out, the largest process is killed.
        speed: the speed of a core, relative to the one on which the costs were measured.
    """

    cores: float = attrs.field(default=8, validator=_minimum_validator(0.05))
    # The components of a master need half a GiB when they have started.
    memory_gib: float = attrs.field(default=32, validator=_minimum_validator(0.6))
    speed: float = attrs.field(default=1.0, validator=_minimum_validator(0.05))


@classes.frozen(kw_only=True)
class NodePool:
    """A group of nodes with the same capacity, labels and taints.

    Attributes:
        name: the name of the pool, which its nodes have as the label ``node-pool``.
        count: the number of nodes.
        capacity: the resources of each node, as quantities; omitted resources have defaults.
        labels: the labels of each node, in addition to the standard ones.
        taints: the taints with which each node registers, as ``(key, value, effect)``.
        most: the maximum number of nodes, for a cluster autoscaler in a cloud; 0 for a fixed
            number.
        least: the minimum number of nodes.
        priority: the autoscaler scales up the suitable pool with the highest priority.
        default_labels: whether its nodes get the labels of their pool and their zone.
    """

    name: str = "default"
    count: int = attrs.field(default=10, validator=_require_positive)
    capacity: tuple[tuple[str, str], ...] = attrs.field(
        default=DEFAULT_CAPACITY, converter=_as_sorted_pairs
    )
    labels: tuple[tuple[str, str], ...] = attrs.field(factory=dict, converter=_as_sorted_pairs)
    taints: tuple[tuple[str, str, str], ...] = ()
    most: int = 0
    least: int = 1
    priority: int = 0
    default_labels: bool = attrs.field(default=True, repr=False)  # replay tokens hash the repr


@classes.frozen(kw_only=True)
class CloudOptions:
    """The settings of a simulated cloud for the cluster's nodes.

    Attributes:
        region: the region in which all its zones are.
        instance_type: the instance type of every node.
        ip_mode: the mode of load balancers: ``VIP`` if connections arrive at nodes as they were
            sent, or ``Proxy`` if the load balancer makes its own, to node ports.
    """

    region: str = "region-1"
    instance_type: str = "m1"
    ip_mode: str = "VIP"

    def __attrs_post_init__(self) -> None:
        if self.ip_mode not in {"VIP", "Proxy"}:
            raise InvalidTopology(f"ip_mode is {self.ip_mode!r}: give VIP or Proxy")


def _to_cloud_options(cloud: "CloudOptions | bool | None") -> CloudOptions | None:
    if isinstance(cloud, bool):
        return CloudOptions() if cloud else None
    return cloud


def _newest_release() -> str:
    return DEFAULT_RELEASE


def _to_ip_families(families: Iterable[str]) -> tuple[str, ...]:
    """Accept both a sequence of families and a string such as ``IPv4,IPv6``."""
    return tuple(families.split(",") if isinstance(families, str) else families)


@classes.frozen(kw_only=True)
class Topology:
    """The description of a cluster: its control plane nodes, worker nodes, zones and settings.

    It is an immutable value, and starts nothing: pass it to a `kactors.scenario.Scenario` or to a
    `SimulatedCluster`.

    Attributes:
        kubernetes: the release, from ``"1.16"`` on, whose groups and versions the API serves; the
            newest by default. The last two releases also have their own fields and behaviour.
        masters: the number of control plane nodes; an odd number tolerates the most failures.
        pools: the pools of worker nodes, in the order of their numbers.
        zones: the availability zones, to which all nodes are assigned round-robin.
        dns_replicas: the number of replicas of CoreDNS, which runs in pods; 0 for a cluster without
            DNS, which is always the case without worker nodes.
        cloud: True or `CloudOptions` to make the nodes cloud instances, with routes and load
            balancers that a cloud controller manager maintains; otherwise the cluster has no cloud
            provider.
        knobs: settings of components by name, such as ``{"etcd.tick_seconds": 0.05}``; see
            ``kactors list knobs``.
        without: components that the control plane does not run: ``kube-scheduler``,
            ``kube-controller-manager``, or both.
        controller_manager, scheduler: programs that run instead of the built-in components, each a
            command line such as ``./kube-controller-manager``.
        etcd_clients: whether etcd also serves gRPC clients, at port 2379; or one URL for each
            control plane node, at which it does.
        ip_families: families of the addresses of nodes, pods and Services: IPv4, IPv6, or both,
            the main one first.
        master_machine: the cores and the memory of each simulated control plane node; None if
            its work is to cost nothing, which is quicker to simulate.
        stands_for: a weight for each resource, which multiplies the simulated cost of its lists and
            caches. With ``{"pods": 500}``, ten pods load the API servers like 5,000.
        detail: the level of detail in the simulated world. ``exact`` sends every message. ``fast``
            replaces the members of etcd by one store, and takes shortcuts over network links that
            have no fault; the objects, Events and failures are the same.
        lean: whether to omit some writes that users could see, to speed up large clusters: built-in
            components store no Events, and kubelets report a pod as starting only if that takes
            five seconds.

    Raises:
        InvalidTopology: the topology is contradictory.

    Example:
        >>> from kactors.cluster import NodePool, Topology
        >>> topology = Topology(masters=3, pools=(NodePool(count=4),), zones=("east", "west"))
        >>> topology.hosts_in("east")
        ('m1', 'm3', 'n1', 'n3')
    """

    masters: int = 3
    pools: tuple[NodePool, ...] = (NodePool(),)
    zones: tuple[str, ...] = ("zone-a", "zone-b", "zone-c")
    dns_replicas: int = 2
    cloud: CloudOptions | None = attrs.field(default=None, converter=_to_cloud_options)
    knobs: tuple[tuple[str, Any], ...] = attrs.field(factory=dict, converter=_as_sorted_pairs)
    without: tuple[str, ...] = ()
    controller_manager: str = ""
    scheduler: str = ""
    etcd_clients: bool | tuple[str, ...] = False
    ip_families: tuple[str, ...] = attrs.field(default=FAMILIES[:1], converter=_to_ip_families)
    kubernetes: str = attrs.Factory(_newest_release)
    master_machine: Machine | None = attrs.field(default=Machine())
    stands_for: tuple[tuple[str, int], ...] = attrs.field(factory=dict, converter=_as_sorted_pairs)
    detail: str = attrs.field(default=EXACT)
    lean: bool = attrs.field(default=False)

    @detail.validator
    def _check_detail(self, _: object, detail: object) -> None:
        if detail not in DETAILS:
            raise InvalidTopology(f"detail is {detail!r}: give {' or '.join(DETAILS)}")

    @lean.validator
    def _check_lean(self, _: object, lean: object) -> None:
        if not isinstance(lean, bool):
            raise InvalidTopology(f"lean is {lean!r}: give True or False")

    @master_machine.validator
    def _check_machine(self, _: object, machine: object) -> None:
        if not isinstance(machine, Machine | None):
            raise InvalidTopology(
                f"master_machine is {machine!r}: give Machine(cores=8, memory_gib=32) or similar"
            )

    @stands_for.validator
    def _check_weights(self, _: object, weights: tuple[tuple[str, object], ...]) -> None:
        for resource, weight in weights:
            if not isinstance(weight, int) or weight < 1:
                raise InvalidTopology(
                    f"stands_for has {weight!r} for {resource}: give a whole number of at least 1"
                )

    def __attrs_post_init__(self) -> None:
        _ = self.minor  # raises InvalidTopology if the release is not supported
        if unknown := [name for name in self.without if name not in OPTIONAL]:
            raise InvalidTopology(f"without is {unknown!r}: give some of {', '.join(OPTIONAL)}")
        if twice := [name for name in self.without if name in self.replaced]:
            raise InvalidTopology(
                f"{twice[0]} has a program, and is also listed in without: use only one of the two"
            )
        if self.etcd_clients and len(self.etcd_client_urls) != self.masters:
            raise InvalidTopology(
                f"etcd_clients is {self.etcd_clients!r}: give a URL for each of {self.masters} "
                "masters, or True"
            )
        families = self.ip_families
        has_duplicates = len(set(families)) < len(families)
        if not families or has_duplicates or not set(families).issubset(FAMILIES):
            raise InvalidTopology(
                f"ip_families is {families!r}: give IPv4, IPv6, or both, the main one first"
            )
        if not 1 <= self.masters <= ETCD_MEMBERS_MAX:
            raise InvalidTopology(
                f"masters is {self.masters!r}: give 1 to {ETCD_MEMBERS_MAX}, preferably an odd "
                "number"
            )
        # A single string would pass for a sequence of one-letter zones.
        if isinstance(cast("object", self.zones), str):
            raise InvalidTopology(f"zones is {self.zones!r}: give a tuple of names")
        if not self.zones or len(set(self.zones)) < len(self.zones):
            raise InvalidTopology(f"zones is {self.zones!r}: give at least one, each once")
        names = [pool.name for pool in self.pools]
        if len(set(names)) < len(names):
            raise InvalidTopology(f"pools are named {names!r}: give each a name of its own")
        if self.dns_replicas < 0:
            raise InvalidTopology(
                f"dns_replicas is {self.dns_replicas!r}: give 0 for none, or more"
            )
        if self.nodes > NODES_MAX:
            raise InvalidTopology(f"there are {self.nodes} nodes: give at most {NODES_MAX}")

    @classmethod
    def of(cls, masters: int = 3, nodes: int = 10, **more: Any) -> "Topology":
        """Return a topology with identical nodes; 0 nodes for a control plane alone.

        Further keyword arguments are fields of `Topology`, such as ``zones``.

        Raises:
            InvalidTopology: a number is out of range, or the topology is contradictory.

        Example:
            >>> from kactors.cluster import Topology
            >>> topology = Topology.of(masters=1, nodes=2)
            >>> topology.master_names, topology.node_names
            (('m1',), ('n1', 'n2'))
        """
        pools = (NodePool(count=nodes),) if nodes else ()
        return cls(masters=masters, pools=pools, **more)

    @property
    def minor(self) -> int:
        """The minor version of the Kubernetes release, such as 33 for 1.33."""
        try:
            return minor_of(self.kubernetes)
        except ValueError as problem:
            raise InvalidTopology(f"kubernetes is {self.kubernetes!r}: {problem}") from None

    @property
    def detail_name(self) -> str:
        """The level of detail as results name it, such as ``fast`` or ``fast, lean``."""
        if self.lean:
            return f"{self.detail}, lean"
        return self.detail

    @property
    def replaced(self) -> dict[str, str]:
        """The components in whose place a program runs, with its command line."""
        programs = {
            "kube-controller-manager": self.controller_manager,
            "kube-scheduler": self.scheduler,
        }
        return {name: program for name, program in programs.items() if program}

    @property
    def nodes(self) -> int:
        """The number of worker nodes."""
        return sum(pool.count for pool in self.pools)

    @property
    def dns_servers(self) -> int:
        """The number of CoreDNS replicas; 0 without nodes."""
        return self.dns_replicas if self.nodes else 0

    @property
    def etcd_client_urls(self) -> tuple[str, ...]:
        """The client URL of each member of etcd; empty if that is disabled."""
        if isinstance(self.etcd_clients, bool):
            names = self.master_names if self.etcd_clients else ()
            return tuple([f"http://{name}:2379" for name in names])
        return self.etcd_clients

    @property
    def master_names(self) -> tuple[str, ...]:
        """The names of the control plane nodes: ``m1``, ``m2``, ..."""
        return tuple(f"m{number}" for number in range(1, self.masters + 1))

    @property
    def node_names(self) -> tuple[str, ...]:
        """The names of the nodes and of their hosts: ``n1``, ``n2``, ..."""
        return tuple(f"n{number}" for number in range(1, self.nodes + 1))

    def hosts_in(self, zone: str) -> tuple[str, ...]:
        """Return the hosts of a zone, beginning with its control plane nodes."""
        zones = [self.zone(number) for number in range(1, self.masters + 1)]
        zones += [self.zone(number, pool) for number, pool in self.each_node()]
        hosts = zip((*self.master_names, *self.node_names), zones, strict=True)
        return tuple(name for name, its_zone in hosts if its_zone == zone)

    def zone(self, number: int, pool: NodePool | None = None) -> str:
        """Return the zone of a control plane node or worker node by its number, from 1."""
        # A pool can pin its nodes to one zone with the standard label. Otherwise it is round-robin.
        labels = dict(pool.labels) if pool else {}
        pinned_zone = labels.get("topology.kubernetes.io/zone", "")
        if pinned_zone in self.zones:
            return pinned_zone
        return self.zones[(number - 1) % len(self.zones)]

    def each_node(self) -> Iterator[tuple[int, NodePool]]:
        """Yield the number of each node, from 1, with its pool."""
        number = 0
        for pool in self.pools:
            for _ in range(pool.count):
                number += 1
                yield number, pool

    def knobs_of(self, component: str) -> dict[str, Any]:
        """Return the settings of one component by name, without the component's prefix."""
        prefix = component + "."
        return {
            name.removeprefix(prefix): value
            for name, value in self.knobs
            if name.startswith(prefix)
        }
