"""Access to Services for processes: environment variables, and listeners on loopback.

The ports of a Service at 10.96.0.7 are reachable at 127.96.0.7; its node ports also at 127.0.0.1,
and at ::1 if the Service has an IPv6 address. For each connection, the table that kube-proxy keeps
on the listeners' node selects the endpoint.

No network has to be set up, because Linux answers at every address of 127.0.0.0/8: a pod at
10.0.1.5 is reached at 127.0.1.5. IPv6 has only one loopback address, but its sockets also reach
every IPv4 address, in the form ::ffff:127.0.1.5. So a pod's IPv6 address maps to the same loopback
address as its IPv4 one: nodes give a pod the same number in both ranges. Services have a separate
address for each family: fd00:10:96::7 is ::ffff:127.112.0.7.

Source: kubernetes pkg/kubelet/envvars/envvars.go, for the variables.
"""

import os
import socket
from contextlib import suppress
from functools import cache
from ipaddress import IPv6Address
from pathlib import Path
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.actors import Actor
from kactors.api.service_addresses import IPV4, IPV6, family_of
from kactors.cluster.live.errors import LiveClusterError
from kactors.node.machine import Life, NodeMachine
from kactors.node.proxy.routing import Verdict, route
from kactors.node.proxy.table import ANY_ADDRESS, Location
from kactors.runtime import current_time
from kactors.transport.streams import (
    ByteStream,
    HostUnreachable,
    Listener,
    StreamError,
    accept_all,
    network_of,
)

_NODES: Final = 172
_FIRST_OF_NODES: Final = 16


#: Addresses that a node has for pods, of either family.
PODS_MAX: Final = 256


#: The second number of the loopback addresses of what has an IPv6 address, by its network; pods and
#: nodes share theirs with the IPv4 addresses.
_IPV6_PODS: Final = (0xFD00, 0x10, 0)
_IPV6_OTHERS: Final = {
    (0xFD00, 0x10, 0x96): 112,
    (0xFD00, 0x172, 0x16): _NODES,
    (0xFD00, 0x172, 0x31): _NODES + 15,
}


#: Added to a port below 1024, where the user may not listen.
HIGHER: Final = 10_000
_UNPRIVILEGED: Final = Path("/proc/sys/net/ipv4/ip_unprivileged_port_start")


def loopback_of(ip: str) -> str:
    """Return the loopback address that represents an address of the cluster.

    Example:
        >>> loopback_of("10.0.1.5"), loopback_of("172.16.0.3")
        ('127.0.1.5', '127.172.0.3')
        >>> loopback_of("fd00:10:0:1::5"), loopback_of("fd00:10:96::7")
        ('127.0.1.5', '127.112.0.7')

    Raises:
        HostUnreachable: the address is an IPv6 one of no part of the cluster.
    """
    if ":" in ip:
        return _loopback_of_ipv6(ip)
    first, second, third, fourth = map(int, ip.split("."))
    if first == _NODES:
        second += _NODES - _FIRST_OF_NODES
    return f"127.{second}.{third}.{fourth}"


def _loopback_of_ipv6(ip: str) -> str:
    groups = [int(group, 16) for group in IPv6Address(ip).exploded.split(":")]
    network, node, number = tuple(groups[:3]), groups[3], groups[-1]
    if network == _IPV6_PODS:
        return f"127.{node >> 8}.{node & 255}.{number & 255}"
    if network not in _IPV6_OTHERS:
        raise HostUnreachable(f"{ip} is no address of this cluster's: nothing on loopback has it")
    return f"127.{_IPV6_OTHERS[network]}.{number >> 8}.{number & 255}"


def client_address(ip: str) -> str:
    """Return the address for clients, in the same IP family as the cluster's address.

    Example:
        >>> client_address("10.96.0.7"), client_address("fd00:10:96::7")
        ('127.96.0.7', '::ffff:127.112.0.7')
    """
    return f"::ffff:{loopback_of(ip)}" if ":" in ip else loopback_of(ip)


def check_ipv6() -> None:
    """Raise an error if this machine cannot listen at ::1.

    Raises:
        LiveClusterError: the machine does not support IPv6.
    """
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError as problem:
        raise LiveClusterError(
            f"this machine has no IPv6: it cannot listen at ::1 ({problem.strerror}); switch IPv6 "
            "on, or run the containers of a cluster of IPv4 alone"
        ) from problem


@cache
def _lowest_bindable_port() -> int:
    if os.geteuid() == 0:
        return 0
    try:
        return int(_UNPRIVILEGED.read_text(encoding="ascii"))
    except OSError, ValueError:
        return 1024


def port_of(port: int) -> int:
    """Return the port to listen at; privileged ports are mapped to higher ones."""
    return port if port >= _lowest_bindable_port() else port + HIGHER


SERVICE_FORWARDER: Final = "service-forwarder"
_LOOK_SECONDS: Final = 0.5
_TCP: Final = "TCP"


#: The addresses for node ports, by the wildcard address of each family.
_ANY: Final = {ANY_ADDRESS[IPV4]: "127.0.0.1", ANY_ADDRESS[IPV6]: "::1"}


def _listen_address(location: Location) -> tuple[str, int]:
    ip, port, _ = location
    return (_ANY[ip], port) if ip in _ANY else (loopback_of(ip), port_of(port))


@attrs.define
class _Port:
    """A listener for one port of a Service."""

    location: Location
    listener: Listener


class ServiceForwarder(Actor):
    """Listens for all Services on loopback, and forwards connections to their endpoints.

    Args:
        machine: the machine of the node, which has the Service table.
    """

    def __init__(self, machine: NodeMachine) -> None:
        self._machine = machine
        self._ports: dict[Location, _Port] = {}
        self._life: Life

    async def on_start(self) -> None:
        """Start to listen for Services."""
        self._life = self._machine.enter(self.host)
        self._random = self.random("endpoints")
        self.start_soon(self._follow, name="follow the table")

    async def _follow(self) -> None:
        """Update the listeners after changes of the Service table."""
        seen = -1
        while True:
            table = self._life.services
            if table.changes != seen:
                seen = table.changes
                wanted = {location for location in table.locations() if location[2] == _TCP}
                for location in [location for location in self._ports if location not in wanted]:
                    await self._ports.pop(location).listener.aclose()
                for location in sorted(wanted - self._ports.keys()):
                    await self._listen(location)
            await trio.sleep(_LOOK_SECONDS)

    async def _listen(self, location: Location) -> None:
        """Listen at a Service's address, and start accepting connections."""
        try:
            address, port = _listen_address(location)
            listener = await network_of(self.host).listen(port, host=address)
        except StreamError, OSError:
            return  # another program has that port
        self._ports[location] = open_port = _Port(location, listener)
        self.start_soon(self._accept, open_port, name=f"{address}:{port}")

    async def _accept(self, port: _Port) -> None:
        """Accept connections at a port until its listener closes."""

        def start_serving(stream: ByteStream) -> None:
            self.start_soon(self._connect, port.location, stream, name="connection")

        with suppress(StreamError):  # the Service has gone
            await accept_all(port.listener, start_serving)

    async def _connect(self, location: Location, client: ByteStream) -> None:
        """Forward a client's connection to an endpoint of the Service."""
        ip, port, protocol = location
        if ip in _ANY:  # any of the node's own will do, as they have one rule
            own = self._machine.node_ips
            ip = next(address for address in own if ANY_ADDRESS[family_of(address)] == ip)
        destination = route(
            self._life.services,
            self._life.affinity,
            self._random,
            source_ip=client.peer.rpartition(":")[0].strip("[]"),
            ip=ip,
            port=port,
            protocol=protocol,
            node_ips=self._machine.node_ips,
            now=current_time(),
        )
        try:
            if destination.verdict is Verdict.ENDPOINT:
                server = await network_of(self.host).connect(
                    loopback_of(destination.ip), port_of(destination.port)
                )
                await splice(client, server)
        except StreamError:
            pass  # the client sees its connection end
        finally:
            await client.aclose()


async def splice(first: ByteStream, other: ByteStream) -> None:
    """Copy bytes in both directions until both streams have ended; then close the second one."""

    async def copy(source: ByteStream, sink: ByteStream) -> None:
        try:
            while data := await source.receive_some():
                await sink.send_all(data)
            await sink.send_eof()
        except StreamError:
            nursery.cancel_scope.cancel()

    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(copy, first, other)
            nursery.start_soon(copy, other, first)
    finally:
        await other.aclose()
