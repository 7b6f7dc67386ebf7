"""The service resolver: connects the apiserver to servers behind Services, such as webhooks.

The apiserver's host cannot use cluster IPs, and its DNS may resolve the names of Services to other
machines. So a connection goes to a ready pod, through the pod's kubelet.

Source: ``staging/src/k8s.io/apiserver/pkg/util/webhook/serviceresolver.go`` of Kubernetes.
"""

import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

from kactors.actors.actor import Actor
from kactors.actors.stream_reader import StreamReader
from kactors.api.errors import ApiError, NotFound, ServiceUnavailable
from kactors.api.kubelet_requests import Input, Output, PortForward
from kactors.api.objects import field
from kactors.apiserver.backend import Backend
from kactors.apiserver.subresources.proxy import behind_service
from kactors.interpreter import classes
from kactors.runtime import EndOfChannel, checkpoint
from kactors.transport.envelope import Address
from kactors.transport.streams import (
    ByteStream,
    ConnectionRefused,
    HostNotFound,
    Listener,
    StreamBroken,
    StreamNetwork,
    network_of,
)
from kactors.transport.streams.sim.network import SimStreamNetwork
from kactors.transport.streams.tls import connect_tls

_KUBELET = "kubelet"


@classes.define
class ServiceResolver:
    """Resolves a Service and port to one of its ready pods.

    Attributes:
        backend: provides the Services and their endpoints.
        actor: sends requests to the kubelets.
        hosts: whether a host named ``NAME.NAMESPACE.svc`` replaces a Service's pods.
    """

    backend: Backend
    actor: Actor
    hosts: bool
    _sessions: int = 0

    async def resolve(self, namespace: str, name: str, port: int) -> tuple[StreamNetwork, int]:
        """Return a network on which a ready pod can be reached, and the port to connect to.

        Raises:
            NotFound: the Service does not exist.
            BadRequest: the Service does not have this port.
            ServiceUnavailable: the Service has no ready pod.
        """
        try:
            endpoint = await behind_service(self.backend, namespace, name, str(port))
        except (NotFound, ServiceUnavailable) as missing:
            problem = NotFound("service", name) if isinstance(missing, NotFound) else missing
            if not self.hosts:
                raise problem from missing
            target_port = self._target_port(namespace, name, port)
            return _HostsInstead(network_of(self.actor.host), problem, target_port), port
        network, host = network_of(self.actor.host), f"{name}.{namespace}.svc"
        # The pod that a program stands for gets ready, but nothing in it serves the port.
        if self.hosts and isinstance(network, SimStreamNetwork) and network.knows(host):
            return _HostsInstead(network, NotFound("service", name), endpoint["port"]), port
        kubelet = Address(endpoint["node"], _KUBELET)
        return PodNetwork(self.actor, self._session, kubelet, endpoint["uid"]), endpoint["port"]

    def _target_port(self, namespace: str, name: str, port: int) -> int:
        """Return the ``targetPort`` of a port of a Service, or else the port itself."""
        service = self.backend.caches.of("", "services").get(namespace, name)
        for entry in () if service is None else field(service.object, "spec", "ports", default=()):
            if entry["port"] == port and isinstance(entry.get("targetPort"), int):
                return int(entry["targetPort"])
        return port

    def _session(self) -> str:
        """Return a connection name that is unique on all kubelets."""
        self._sessions += 1
        return f"{self.actor.address}/{self.actor.life.number}/service/{self._sessions}"


@classes.frozen
class _HostsInstead:
    """The network of hosts, as a replacement for the pods of a Service.

    Attributes:
        problem: the error to raise if no host has the Service's name.
        target_port: the port that is tried first; the host may also listen at the Service's own.
    """

    network: StreamNetwork
    problem: ApiError
    target_port: int

    async def connect(
        self,
        host: str,
        port: int,
        *,
        tls: ssl.SSLContext | None = None,
        server_name: str | None = None,
    ) -> ByteStream:
        """Open a connection, or raise `problem`; see `StreamNetwork.connect`."""
        connect = partial(self.network.connect, host, tls=tls, server_name=server_name)
        try:
            try:
                return await connect(self.target_port)
            except ConnectionRefused:
                if port != self.target_port:
                    with suppress(ConnectionRefused):
                        return await connect(port)
                raise
        except HostNotFound as missing:
            raise self.problem from missing

    async def listen(
        self, port: int, *, host: str | None = None, tls: ssl.SSLContext | None = None
    ) -> Listener:
        """Listen on the network of hosts; see `StreamNetwork.listen`."""
        return await self.network.listen(port, host=host, tls=tls)


_TAKEN_SECONDS: Final = 60.0


@classes.frozen
class PodNetwork:
    """Connects to ports of one pod; see `StreamNetwork`.

    Attributes:
        actor: sends requests to the kubelet.
        new_session: returns a connection name that is unique on the kubelet.
        kubelet: the address of the kubelet on the pod's node.
    """

    actor: Actor
    new_session: Callable[[], str]
    kubelet: Address
    uid: str

    async def connect(
        self,
        host: str,
        port: int,
        *,
        tls: ssl.SSLContext | None = None,
        server_name: str | None = None,
    ) -> ByteStream:
        """Connect to a port of the pod, ignoring the host name; see `StreamNetwork.connect`."""
        session = self.new_session()
        events = self.actor.open_stream(self.kubelet, PortForward(session, self.uid, port))
        await events.__aenter__()
        stream = _PodStream(self.actor, self.kubelet, session, events)
        return stream if tls is None else await connect_tls(stream, tls, server_name or host)

    async def listen(
        self, port: int, *, host: str | None = None, tls: ssl.SSLContext | None = None
    ) -> Listener:
        """Raise an error, because the apiserver cannot listen in a pod."""
        raise NotImplementedError("a proxy connects to pods, and does not listen in them")


@classes.define
class _PodStream:
    """A connection to a port of a pod; see `ByteStream`."""

    _actor: Actor
    _kubelet: Address
    _session: str
    _events: StreamReader[Output]

    certificate: bytes | None = None
    alpn: str | None = None

    @property
    def peer(self) -> str:
        return f"a pod on {self._kubelet.host}"

    async def do_handshake(self) -> None:
        await checkpoint()

    async def send_all(self, data: bytes) -> None:
        taken = await self._actor.request(
            self._kubelet, Input(self._session, data), timeout=_TAKEN_SECONDS
        )
        if not taken.open:
            raise StreamBroken(f"{self.peer} has closed the connection")

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        del max_bytes
        try:
            event = await self._events.receive()
        except EndOfChannel:
            return b""
        if event.problem:
            raise StreamBroken(event.problem)
        return event.data

    async def send_eof(self) -> None:
        await self.send_all(b"")

    async def aclose(self) -> None:
        await self._events.__aexit__(None, None, None)
