"""The networks of one simulated node's pods, for programs in containers and on hosts.

A pod gets its stack when a program first needs it, so clusters without programs pay nothing.
Containers that are functions of time answer HTTP requests there with their fixed text.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, Final, cast

import attrs

from kactors.api.meta import uid_of
from kactors.api.objects import Object
from kactors.api.pods import all_containers
from kactors.interpreter import classes
from kactors.node.dns.pod_files import dns_config, hostname_of, hosts_file, resolv_conf
from kactors.node.errors import ConnectionRefused
from kactors.node.runtime.cri import SandboxStatus
from kactors.runtime import CancelScope, cancel_scope, open_nursery
from kactors.transport.streams import ByteStream, StreamError
from kactors.transport.streams.sim.endpoint import Backlog, Endpoint
from kactors.transport.streams.sim.network import SimStream, SimStreamNetwork
from kactors.transport.streams.sim.pod_links import LinkEnd, PodLinks
from kactors.transport.streams.sim.pods import PodStack
from kactors.transport.streams.sim.tcp_stack import TcpNetwork, TcpStack
lazy from kactors.node.runtime.port_probes import call_hook, probe_port
lazy from kactors.node.runtime.shell import Terminal
lazy from kactors.programs.network.name_server import NAMESERVER

_ALL_ADDRESSES: Final = ("", "0.0.0.0", "::")  # noqa: S104 - simulated addresses
_HOOK_SECONDS: Final = 3600.0

Serve = Callable[[ByteStream], Awaitable[None]]
"""Answers one connection, and closes it."""

Accept = Callable[[ByteStream], None]
"""Starts a task that answers one connection."""


@classes.frozen
class _SimulatedPort:
    """Replaces a `Backlog` at a port at which no program listens."""

    add: Callable[[Endpoint], object]
    local: bool = False
    full: bool = False


@classes.frozen
class _StreamTerminal:
    """A connection as a `Terminal`."""

    stream: ByteStream

    async def read(self) -> bytes:
        return await self.stream.receive_some()

    async def write(self, data: bytes, *, error: bool = False) -> None:
        del error
        await self.stream.send_all(data)


@classes.define
class _PodNetwork:
    pod: Object
    sandbox: SandboxStatus
    stack: TcpStack | None = None
    has_programs: bool = False
    servers: dict[int, Serve] | None = None
    connections: dict[Endpoint, CancelScope] = attrs.Factory(dict)  # at simulated ports

    @property
    def on_host(self) -> bool:
        return bool(self.pod["spec"].get("hostNetwork"))


class PodNetworks:
    """The addresses and ports of a node's pods.

    Args:
        host: the node's host; it has to be a simulated one as soon as a stack is needed.
        answers: returns whether a container without a process listens at a TCP port of a pod,
            which is given by its UID.
        answer: connects a terminal to such a container.

    Attributes:
        dns: the address of the DNS Service; empty if the cluster has none.
        node_servers: the node's own servers by port, which need no task until a client connects.
    """

    def __init__(
        self,
        host: Any,
        answers: Callable[[str, int], bool],
        answer: "Callable[[Object, int, Terminal], Awaitable[None]]",
    ) -> None:
        self.dns = ""
        self.node_servers: dict[int, Accept] = {}
        self._host = host
        self._answers = answers
        self._answer = answer
        self._pods: dict[str, _PodNetwork] = {}  # of the latest sandbox, by the UID of the pod

    def add(self, pod: Object, sandbox: SandboxStatus) -> None:
        """Record a new sandbox, which replaces the network of the pod's earlier one."""
        if (earlier := self._pods.get(sandbox.pod_uid)) is not None:
            self.remove(earlier.sandbox)
        self._pods[sandbox.pod_uid] = _PodNetwork(pod, sandbox)

    def remove(self, sandbox: SandboxStatus) -> None:
        """Remove the network of a sandbox; its peers are not notified."""
        network = self._pods.get(sandbox.pod_uid)
        if network is not None and network.sandbox.id == sandbox.id:
            del self._pods[sandbox.pod_uid]
            if isinstance(network.stack, PodStack):
                network.stack.crash(power=True)

    @property
    def tcp(self) -> TcpNetwork | None:
        """The connections of the simulated world; None on a live host."""
        network = getattr(self._host, "network", None)
        return network.stack.network if isinstance(network, SimStreamNetwork) else None

    @property
    def faulty_links(self) -> PodLinks | None:
        """The rules for the packets of the world's pods; None while there are none."""
        tcp = self.tcp
        return tcp.pod_links if tcp is not None and tcp.pod_links.active else None

    def link_ends(self, pod_uid: str) -> tuple[LinkEnd, LinkEnd]:
        """Return the ends of the link between the node and one of its pods."""
        return LinkEnd(self._host.name), LinkEnd(self._host.name, pod_uid)

    # -- stacks --------------------------------------------------------------------------

    def stack(self, sandbox: SandboxStatus) -> TcpStack:
        """Return the stack for a program in a pod: the pod's own, or that of the node."""
        self._pods[sandbox.pod_uid].has_programs = True
        return self.target(sandbox)

    def target(self, sandbox: SandboxStatus) -> TcpStack:
        """Return the stack that receives the packets for a pod."""
        network = self._pods.get(sandbox.pod_uid)
        if network is None:  # it was removed while one of its commands waited
            return self.node_stack()
        if network.stack is None and network.on_host:
            network.stack = self.node_stack()
        elif network.stack is None:
            name = f"{sandbox.namespace}/{sandbox.name}"
            network.stack = PodStack(self._host.network.stack, name, sandbox.ip, sandbox.pod_uid)
            network.stack.simulated = partial(self._simulated_port, network)
        return network.stack

    def node_stack(self) -> TcpStack:
        """Return the stack of the node, with the ports of simulated pods in the host network."""
        stack: TcpStack = self._host.network.stack
        stack.simulated = self._simulated_host_port
        return stack

    def has_programs(self, pod_uid: str) -> bool:
        """Return whether a container of a pod is a program."""
        return pod_uid in self._pods and self._pods[pod_uid].has_programs

    def program_listens(self, pod_uid: str, port: int) -> bool:
        """Return whether a program accepts connections from outside of its pod at a TCP port."""
        stack = self._pods[pod_uid].stack if self.has_programs(pod_uid) else None
        return stack is not None and isinstance(
            stack.listener(port, stack.network.nowhere), Backlog
        )

    def program_ports(self, pod_uid: str) -> tuple[int, ...]:
        """Return all ports for which `program_listens` is true."""
        stack = self._pods[pod_uid].stack if self.has_programs(pod_uid) else None
        bound = sorted({binding.port for binding in stack.ports}) if stack else ()
        return tuple(port for port in bound if self.program_listens(pod_uid, port))

    def host_port(self, ip: str, port: int, protocol: str) -> tuple[SandboxStatus, int] | None:
        """Return the sandbox and the port to which a ``hostPort`` of the node leads."""
        for network in reversed(self._pods.values()):
            for declared in () if network.on_host else _declared_ports(network.pod):
                if (
                    declared.get("hostPort") == port
                    and (declared.get("protocol") or "TCP") == protocol
                    and (declared.get("hostIP") or "") in (ip, *_ALL_ADDRESSES)
                ):
                    return network.sandbox, declared["containerPort"]
        return None

    def serve(self, sandbox: SandboxStatus, port: int, serve: Serve) -> None:
        """Let ``serve`` answer for a container without a process, instead of its fixed text."""
        network = self._pods[sandbox.pod_uid]
        network.servers = {**(network.servers or {}), port: serve}

    def _simulated_port(self, network: _PodNetwork, port: int) -> Backlog | None:
        if not self._answers(network.sandbox.pod_uid, port):
            return None
        serve = partial(self._serve, network, port)
        accept = _SimulatedPort(lambda end: self._host.spawn(serve, SimStream(end), name="answer"))
        return cast("Backlog", accept)

    async def _serve(self, network: _PodNetwork, port: int, stream: SimStream) -> None:
        with cancel_scope() as scope, suppress(StreamError, ConnectionRefused):
            network.connections[stream.endpoint] = scope
            if serve := (network.servers or {}).get(port):
                await serve(stream)
            else:
                await self._answer(network.pod, port, _StreamTerminal(stream))
        del network.connections[stream.endpoint]
        await stream.aclose()

    def close_connections(self, pod_uid: str) -> None:
        """Close the connections to a pod's containers without a process that have ended.

        Linux does so for a process; else a client without a timeout would wait for minutes.
        """
        network = self._pods.get(pod_uid)
        for endpoint, scope in tuple(network.connections.items()) if network else ():
            if not self._answers(pod_uid, endpoint.port):
                endpoint.close()  # at once: the sandbox may be removed at this very time
                scope.cancel()

    def _simulated_host_port(self, port: int) -> Backlog | None:
        if accept := self.node_servers.get(port):
            return cast("Backlog", _SimulatedPort(lambda end: accept(SimStream(end))))
        # Only declared ports: a container without any would take every port of the node.
        for network in self._pods.values():
            declared = _declared_ports(network.pod) if network.on_host else ()
            if any(entry["containerPort"] == port for entry in declared):
                return self._simulated_port(network, port)
        return None

    # -- for the runtime of programs -----------------------------------------------------

    def files(self, pod: Object, sandbox: SandboxStatus) -> dict[str, str]:
        """Return the files with a pod's names and resolver, by their paths without the slash."""
        node = self._host.name
        servers = (self.dns or NAMESERVER,)  # the world's resolver replaces missing DNS servers
        node_hosts = f"127.0.0.1\tlocalhost\n{sandbox.ip}\t{node}\n"
        return {
            "etc/hostname": f"{node if pod['spec'].get('hostNetwork') else hostname_of(pod)}\n",
            "etc/hosts": hosts_file(pod, sandbox.ips, node_hosts),
            "etc/resolv.conf": resolv_conf(dns_config(pod, servers, f"nameserver {NAMESERVER}")),
        }

    async def ask(
        self, sandbox: SandboxStatus, probe: Object, ports: tuple[Object, ...], seconds: float = 0
    ) -> str:
        """Execute a probe that is not a command; see `probe_port`.

        Args:
            seconds: the timeout; by default that of the probe, or else an hour.
        """
        seconds = seconds or probe.get("timeoutSeconds") or _HOOK_SECONDS
        return await probe_port(self._host.network, sandbox.ip, ports, probe, seconds)

    async def call_hook(
        self, sandbox: SandboxStatus, handler: Object, ports: tuple[Object, ...]
    ) -> str:
        """Execute a hook that is not a command; see `port_probes.call_hook`."""
        return await call_hook(self._host.network, sandbox.ip, ports, handler, _HOOK_SECONDS)

    async def forward(self, pod: Object, port: int, terminal: "Terminal") -> None:
        """See `ContainerAccess.forward`. Like containerd, it connects to the pod's localhost."""
        network = self._pods.get(uid_of(pod))
        if network is None or not network.has_programs:
            await self._answer(pod, port, terminal)
            return
        try:
            stream = await SimStreamNetwork(self.target(network.sandbox)).connect("localhost", port)
        except StreamError as problem:
            raise ConnectionRefused(f"nothing listens on port {port}") from problem
        try:
            async with open_nursery() as nursery:
                nursery.start_soon(_send_input, terminal, stream)
                with suppress(StreamError):
                    while data := await stream.receive_some():
                        await terminal.write(data)
                nursery.cancel_scope.cancel()
        finally:
            await stream.aclose()


async def _send_input(terminal: "Terminal", stream: ByteStream) -> None:
    with suppress(StreamError):
        while data := await terminal.read():
            await stream.send_all(data)
        await stream.send_eof()


def _declared_ports(pod: Object) -> list[Object]:
    return [port for container in all_containers(pod) for port in container.get("ports") or ()]
