"""The allocation of pod addresses from the node's ranges.

Each pod gets the address after the last one. So an address is reused as late as possible, and
outdated tables lead to no pod rather than to a wrong one.

Source: containernetworking plugins, plugins/ipam/host-local/backend/allocator.
"""

import json
from collections.abc import Iterable
from ipaddress import ip_network

from kactors.api.objects import Object, field
from kactors.api.times import format_duration
from kactors.node.errors import NetworkNotReady, ProbeErrored
from kactors.transport.endpoint import join_endpoint


class AddressPool:
    """The addresses of one range, without the network, gateway and broadcast addresses.

    Args:
        cidr: the range, such as ``10.244.3.0/24``.
        most: the number of addresses to use, from the beginning of the range.
    """

    def __init__(self, cidr: str, most: int = 1 << 128) -> None:
        network = ip_network(cidr)
        self.cidr = cidr
        self._base = int(network.network_address)
        self._size = min(most, network.num_addresses)
        self._address = type(network.network_address)
        self._last = 1
        self._taken: dict[str, str] = {}

    def __len__(self) -> int:
        """Return the number of allocated addresses."""
        return len(self._taken)

    def allocate(self, owner: str) -> str:
        """Allocate an address, and return it.

        Raises:
            NetworkNotReady: all addresses are in use.
        """
        usable = self._size - 3
        for step in range(1, usable + 1):
            offset = 2 + (self._last - 2 + step) % usable
            text = str(self._address(self._base + offset))
            if text not in self._taken:
                self._last = offset
                self._taken[text] = owner
                return text
        raise NetworkNotReady(f"all {max(usable, 0)} addresses of {self.cidr} are in use")

    def release(self, address: str) -> None:
        """Release an address; no error if it is free."""
        self._taken.pop(address, None)


class PodAddresses:
    """The addresses of a node's pods: each sandbox has one from each of the node's ranges.

    Args:
        most: the number of addresses to use in each range.
    """

    def __init__(self, most: int) -> None:
        self._most = most
        self._pools: tuple[AddressPool, ...] = ()
        self._owners: dict[str, str] = {}

    @property
    def ready(self) -> bool:
        """True if the node has ranges."""
        return bool(self._pools)

    def set_ranges(self, cidr: str) -> None:
        """Set the ranges, separated by a comma; addresses in use remain allocated."""
        if ",".join(pool.cidr for pool in self._pools) != cidr:
            self._pools = tuple([AddressPool(part, self._most) for part in cidr.split(",")])

    def owner_of(self, address: str) -> str | None:
        """Return the sandbox that uses an address; ``None`` if it is free."""
        return self._owners.get(address)

    def allocate(self, owner: str) -> list[str]:
        """Allocate an address from each range.

        Raises:
            NetworkNotReady: the node has no range yet, or all of its addresses are in use.
        """
        if not self._pools:
            raise NetworkNotReady("this node has no range of addresses for pods yet")
        addresses: list[str] = []
        try:
            addresses.extend(pool.allocate(owner) for pool in self._pools)
        except NetworkNotReady:
            self.release(addresses)
            raise
        self._owners.update(dict.fromkeys(addresses, owner))
        return addresses

    def release(self, addresses: Iterable[str]) -> None:
        """Release addresses."""
        for address in addresses:
            self._owners.pop(address, None)
            for pool in self._pools:
                pool.release(address)


_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")


def ports_of(container: Object) -> tuple[Object, ...]:
    """Return the ports that a container declares.

    A program may listen on ports that its pod does not declare. The ports of its probes are
    included, because the pod would never be ready otherwise.

    Example:
        >>> probe = {"httpGet": {"port": 10254}}
        >>> ports_of({"ports": [{"containerPort": 80}], "livenessProbe": probe})
        ({'containerPort': 80}, {'containerPort': 10254})
    """
    declared = tuple(container.get("ports") or ())
    if not declared:
        return ()
    probed = (port_of_probe(container.get(name) or {}, declared) for name in _PROBES)
    numbers = dict.fromkeys(port for port in probed if port is not None and port > 0)
    more = ({"containerPort": port} for port in numbers if not declares(declared, port, "TCP"))
    return (*declared, *more)


def declares(ports: tuple[Object, ...], port: int, protocol: str) -> bool:
    """Return whether a container listens on a port: on all, if it declares none."""
    if not ports:
        return True
    return any(
        declared.get("containerPort") == port and (declared.get("protocol") or "TCP") == protocol
        for declared in ports
    )


def port_of_probe(probe: Object, ports: tuple[Object, ...]) -> int | None:
    """Return the port number of a probe; ``None`` if it uses no port, -1 if unknown."""
    for kind in ("httpGet", "tcpSocket", "grpc"):
        if kind in probe:
            wanted = probe[kind].get("port")
            if isinstance(wanted, int):
                return wanted
            named = (
                declared["containerPort"] for declared in ports if declared.get("name") == wanted
            )
            return next(named, -1)
    return None


def probed_port(probe: Object, ports: tuple[Object, ...]) -> int | None:
    """Return the port number of a probe; ``None`` if it uses no port.

    Raises:
        ProbeErrored: it names a port that its own container does not declare.

    Source: kubernetes pkg/probe/util.go (ResolveContainerPort).
    """
    port = port_of_probe(probe, ports)
    if port is not None and port < 0:
        name = (probe.get("httpGet") or probe.get("tcpSocket") or probe["grpc"]).get("port")
        raise ProbeErrored(f"port {name} not found")
    return port


def describe_timeout(command: Iterable[str], seconds: float) -> str:
    """Return the error message of a probe whose command takes too long, in upstream's words."""
    quoted = json.dumps(" ".join(command), ensure_ascii=False)
    return f"command timed out: {quoted} timed out after {format_duration(round(seconds * 1e9))}"


def describe_failure(
    probe: Object, ip: str, port: int | None, *, hangs: bool, listens: bool
) -> str:
    """Return the error message of a failed probe, in upstream's words.

    Args:
        port: the port of the probe; ``None`` for a command.
        hangs: whether the container does not respond at all.
        listens: whether the port is open.

    Source: kubernetes pkg/probe/http/http.go, pkg/probe/tcp/tcp.go, pkg/probe/exec/exec.go.
    """
    if port is None:
        if not hangs:
            return "command terminated with exit code 1"
        command = field(probe, "exec", "command") or ()
        return describe_timeout(command, probe.get("timeoutSeconds") or 1)
    endpoint = join_endpoint(ip, port)
    refused = f"dial tcp {endpoint}: connect: connection refused"
    if "httpGet" not in probe:
        return f"dial tcp {endpoint}: i/o timeout" if hangs else refused
    if listens and not hangs:
        return "HTTP probe failed with statuscode: 503"
    get = probe["httpGet"]
    scheme = (get.get("scheme") or "HTTP").lower()
    late = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
    return f'Get "{scheme}://{endpoint}{get.get("path") or "/"}": {late if hangs else refused}'
