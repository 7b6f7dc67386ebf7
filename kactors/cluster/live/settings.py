"""The settings of a live cluster, which are saved when it is created."""

import json
import os
import shutil
import socket
from collections.abc import Iterable, Mapping
from ipaddress import ip_network
from typing import Any, Final
from zlib import crc32

import attrs

from kactors.api.releases import DEFAULT_RELEASE
from kactors.api.service_addresses import IPV4
from kactors.cluster.addresses import master_ips, service_cidr
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.live.errors import (
    ContradictingSettings,
    DataDirectoryBroken,
    LiveClusterError,
)
from kactors.cluster.topology import Topology
from kactors.system import platforms

DEFAULT_MASTERS: Final = 3
DEFAULT_NODES: Final = 10
#: Masters and nodes of a cluster with real containers: each node costs a process and a runtime.
REAL_SIZE: Final = (1, 2)
#: The process that holds all nodes; each master has a process of its own name.
NODES_PROCESS: Final = "nodes"

_FORMAT: Final = 1
#: Unless they are set: small files of the log, made longer in steps of several hundred records.
_KNOBS: Final[Mapping[str, Any]] = {
    "etcd.segment_bytes": 16_000_000,
    "etcd.ahead_bytes": 128 * 1024,
    # One process serves them all, on one core: more at once would only wait in there.
    "apiserver.flow_control.requests_max": 60,
    "apiserver.flow_control.batches": True,
    "kubelet.secure_keys": True,
    # Processes take their real time to start; a drawn time would be added to it.
    "timing.quick": True,
}
_ADDRESS: Final = "127.0.0.1"
#: Below the ports from which the system takes those of outgoing connections: a port of ours is not
#: taken by another program's connection while the cluster is stopped.
_PORTS: Final = range(20_000, 32_000)


def _sorted_by_name(knobs: Mapping[str, Any]) -> dict[str, Any]:
    return dict(sorted(knobs.items()))


def _sorted_tuple(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(names))


def _name_tuple(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(names)


@attrs.frozen(kw_only=True)
class LiveSettings:
    """The size, the knobs and the endpoints of a cluster.

    Attributes:
        masters: the number of masters.
        nodes: the number of nodes.
        knobs: settings of components, as `Topology.knobs`; of values that JSON can hold.
        endpoints: ``address:port`` of each host, by its name.
        https: ``address:port`` where each master's apiserver speaks HTTPS.
        etcd_port: at which the first master serves clients of etcd, over gRPC on loopback; the
            others at those after it. 0 for no such service.
        images: the file that says which images are real processes; empty if none are.
        audit_policy_file: the policy of the apiservers' audit log; empty for no log.
        audit_log_path: the file that they all write it to.
        without: components of the control plane that are not started; see `Topology.without`.
        ip_families, kubernetes: see `Topology`.
        storage_class: the default StorageClass, of clusters that were made with one.
        runtime: ``containerd`` if the nodes have real containers; empty for one process with all
            nodes.
        capacity: the resources of each node with real containers; empty for those of this machine.
        cri_socket: the socket of a container runtime that is there already and runs the only
            node; empty if
            each node has a runtime of its own.
        address: at which other machines reach this one; empty if none joins.
        peers: addresses of the machines that the cluster's network extends to.
        here: the hosts whose processes this machine runs; all by default.

    Raises:
        InvalidTopology: no cluster can be of that size.
    """

    masters: int = DEFAULT_MASTERS
    nodes: int = DEFAULT_NODES
    knobs: dict[str, Any] = attrs.field(factory=dict, converter=_sorted_by_name)
    endpoints: dict[str, str] = attrs.field(factory=dict)
    https: dict[str, str] = attrs.field(factory=dict)
    without: tuple[str, ...] = attrs.field(default=(), converter=_sorted_tuple)
    etcd_port: int = 0
    images: str = ""
    audit_policy_file: str = ""
    audit_log_path: str = ""
    ip_families: tuple[str, ...] = attrs.field(default=(IPV4,), converter=tuple)
    storage_class: str = ""
    runtime: str = ""
    capacity: dict[str, str] = attrs.field(factory=dict)
    cri_socket: str = ""
    address: str = ""
    peers: tuple[str, ...] = attrs.field(default=(), converter=_name_tuple)
    here: tuple[str, ...] = attrs.field(default=(), converter=_name_tuple)
    kubernetes: str = DEFAULT_RELEASE

    def __attrs_post_init__(self) -> None:
        if self.nodes < 0:
            raise InvalidTopology(f"nodes is {self.nodes}: give 0 or more")
        if self.cri_socket and self.nodes != 1:
            raise InvalidTopology(
                f"nodes is {self.nodes}: give 1, as one container runtime is one node"
            )
        assert self.topology.masters == self.masters, "who makes a topology checks it"

    @property
    def topology(self) -> Topology:
        """The topology of the cluster."""
        knobs = {**_KNOBS, "addons.storage_class": self.storage_class, **self.knobs}
        ports = range(self.etcd_port, self.etcd_port + self.masters) if self.etcd_port else ()
        urls = tuple([f"http://{_ADDRESS}:{port}" for port in ports])
        topology = Topology.of(
            self.masters,
            self.nodes,
            knobs=knobs,
            without=self.without,
            etcd_clients=urls,
            ip_families=self.ip_families,
            kubernetes=self.kubernetes,
        )
        if not self.runtime:
            return topology
        capacity = self.capacity or machine_capacity()
        pools = [attrs.evolve(pool, capacity=capacity) for pool in topology.pools]
        return attrs.evolve(topology, dns_replicas=0, pools=tuple(pools))

    @property
    def serving_addresses(self) -> tuple[str, ...]:
        """The addresses of the apiservers for containers."""
        if not self.runtime:
            return ()
        topology = self.topology
        services = [str(ip_network(cidr)[1]) for cidr in service_cidr(topology).split(",")]
        numbers = range(1, self.masters + 1)
        return (*services, *(ip for number in numbers for ip in master_ips(topology, number)))

    def with_https(self, endpoints: Iterable[str]) -> "LiveSettings":
        """Return the settings with HTTPS endpoints for all masters."""
        masters = self.topology.master_names
        missing = (name for name in masters if name not in self.https)
        assigned = dict(zip(missing, endpoints, strict=False))
        return attrs.evolve(self, https={**self.https, **assigned})

    @property
    def hosts(self) -> tuple[str, ...]:
        """The names of all hosts, masters first."""
        topology = self.topology
        return (*topology.master_names, *topology.node_names)

    @property
    def has_masters(self) -> bool:
        """False if the nodes of this machine have joined the cluster of another one."""
        return not self.here or self.topology.master_names[0] in self.here

    @property
    def processes(self) -> tuple[str, ...]:
        """The names of all processes, masters first."""
        topology = self.topology
        if self.runtime:
            return self.here or (*topology.master_names, *topology.node_names)
        return (*topology.master_names, *([NODES_PROCESS] if self.nodes else ()))

    def check_same(
        self,
        *,
        masters: int | None,
        nodes: int | None,
        knobs: Mapping[str, Any],
        without: Iterable[str] = (),
        ip_families: Iterable[str] = (),
        runtime: str | None = None,
        cri_socket: str | None = None,
        kubernetes: str | None = None,
    ) -> None:
        """Raise an error if requested settings contradict existing ones; more nodes are allowed.

        Raises:
            ContradictingSettings: the settings differ.
        """
        asked = {
            "masters": masters,
            "nodes": None if nodes is not None and nodes > self.nodes else nodes,
            "knobs": dict(knobs) or None,
            "without": _sorted_tuple(without) or None,
            "ip_families": tuple(ip_families) or None,
            "runtime": runtime,
            "cri_socket": cri_socket,
            "kubernetes": kubernetes,
        }
        for name, value in asked.items():
            if value is not None and value != (had := getattr(self, name)):
                raise ContradictingSettings(
                    f"the cluster there was created with {name} {_as_json_text(had)}, not "
                    f"{_as_json_text(value)}: leave the option out, or use another directory"
                )

    def to_json(self) -> str:
        """Return the settings as JSON."""
        return json.dumps({"format": _FORMAT, **attrs.asdict(self)}, indent=2) + "\n"

    @classmethod
    def from_json(cls, text: str) -> "LiveSettings":
        """Return the settings from the result of `to_json`.

        Raises:
            DataDirectoryBroken: the text has another format.
        """
        try:
            fields = json.loads(text)
            written = fields.pop("format")
            if written != _FORMAT:
                raise DataDirectoryBroken(
                    f"the settings are of format {written!r}, this version reads {_FORMAT}: use "
                    "the version that created the cluster"
                )
            # Before the release could be chosen, every cluster had this one.
            fields.setdefault("kubernetes", "1.36")
            return cls(**fields)
        except (AttributeError, KeyError, TypeError, ValueError) as problem:
            raise DataDirectoryBroken(
                f"these are not the settings of a cluster: {problem}"
            ) from problem


def machine_capacity() -> dict[str, str]:
    """Return the resources of this machine, the capacity of nodes with real containers."""
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    disk = shutil.disk_usage("/").total
    return {
        "cpu": str(platforms.usable_cores()),
        "memory": f"{memory >> 10}Ki",
        "ephemeral-storage": f"{disk >> 10}Ki",
        "pods": "110",
    }


def _as_json_text(value: Any) -> str:
    return json.dumps(value, sort_keys=True)


def free_endpoints(count: int, seed_text: str) -> list[str]:
    """Return endpoints on this machine that are not in use.

    Args:
        count: the number of endpoints.
        seed_text: such as the data directory, so that different clusters prefer different ports.

    Raises:
        LiveClusterError: too few ports are free.
    """
    first = crc32(seed_text.encode()) % len(_PORTS)
    endpoints: list[str] = []
    for port in (*_PORTS[first:], *_PORTS[:first]):
        if len(endpoints) == count:
            break
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((_ADDRESS, port))
            except OSError:
                continue
        endpoints.append(f"{_ADDRESS}:{port}")
    if len(endpoints) < count:
        raise LiveClusterError(
            f"{count} free ports are needed between {_PORTS[0]} and {_PORTS[-1]}, "
            f"{len(endpoints)} were found: stop the processes that use the others, or create a "
            "smaller cluster"
        )
    return endpoints
