"""Network namespaces: entering them, and listening in others.

A host's process is in the host's network namespace. Servers for users, which listen on loopback,
use the loopback interface of the namespace in which the process was started.
"""

import ctypes
import os
import socket
import threading  # noqa: TID251 - live-only module
from collections.abc import Callable, Sequence
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import Final
from urllib.parse import urlsplit

import h11
import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.errors import LiveClusterError
from kactors.runtime.live import LiveHost
from kactors.transport.endpoint import split_endpoint
from kactors.transport.errors import EndpointError
from kactors.transport.http.messages import encode_head, head_of
from kactors.transport.streams.live import BACKLOG, LiveStreamNetwork
from kactors.transport.tcp import TcpTransport

_NEW_NETWORK: Final = 0x40000000
_LOOPBACK: Final = ("127.", "::1", "localhost")


#: The original namespaces of this process, after it has entered others.
_origin: list[int] = []


def _enter_namespace(descriptor: int) -> None:
    """Move the calling thread to a namespace. Raises: `LiveClusterError`."""
    library = ctypes.CDLL(None, use_errno=True)
    if library.setns(descriptor, _NEW_NETWORK):
        number = ctypes.get_errno()
        raise LiveClusterError(f"cannot enter a network namespace: {os.strerror(number)}")


def enter(pid: int) -> None:
    """Move this process to the network namespace of another one, before it starts threads.

    Raises:
        LiveClusterError, OSError: the namespaces cannot be entered.
    """
    assert not _origin, "a process enters one namespace"
    _origin.append(os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC))
    wanted = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        _enter_namespace(wanted)
    finally:
        os.close(wanted)


def in_origin[ResultT](function: Callable[[], ResultT]) -> ResultT:
    """Call a function in the original namespace of this process.

    Exceptions of the function are raised here. A socket stays in the namespace in which it was
    created.
    """
    return _call_in(_origin, function)


def listen_in(pid: int, host: str, port: int) -> socket.socket:
    """Return a listening socket in the network namespace of another process. Raises: `OSError`."""
    wanted = os.open(f"/proc/{pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        return _call_in([wanted], lambda: _open_listening_socket(host, port))
    finally:
        os.close(wanted)


def _call_in[ResultT](namespaces: Sequence[int], function: Callable[[], ResultT]) -> ResultT:
    """Call a function in a new thread within some namespaces."""
    results: list[ResultT] = []
    problems: list[Exception] = []

    def call_in_namespaces() -> None:
        try:
            for descriptor in namespaces:
                _enter_namespace(descriptor)
            results.append(function())
        except Exception as problem:  # noqa: BLE001 - it is raised again, in the caller's thread
            problems.append(problem)

    thread = threading.Thread(target=call_in_namespaces)
    thread.start()
    thread.join()
    if problems:
        raise problems[0]
    return results[0]


def _open_listening_socket(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        listener.bind((host, port))
        listener.listen(BACKLOG)
        listener.setblocking(False)
    except BaseException:
        listener.close()
        raise
    return listener


class MachineNetwork(LiveStreamNetwork):
    """The network of a host with a namespace of its own; see the module."""

    def __init__(self, host: LiveHost) -> None:
        super().__init__(host)

    async def _listeners(self, port: int, host: str) -> Sequence[socket.socket]:
        """Open listeners; those for loopback addresses open in the original namespace."""
        if not host.startswith(_LOOPBACK):
            return await super()._listeners(port, host)
        address = "127.0.0.1" if host == "localhost" else host
        return [in_origin(lambda: _open_listening_socket(address, port))]


class MachineTransport(TcpTransport):
    """The transport of a host with its own namespace, also reachable on loopback."""

    async def _listen(self, endpoint: str) -> list[socket.socket]:
        """Listen at the endpoint, and at its port in the original namespace."""
        inside = await super()._listen(endpoint)
        _, port = split_endpoint(endpoint)
        try:
            return [*inside, in_origin(lambda: _open_listening_socket("127.0.0.1", port))]
        except OSError as error:
            for listener in inside:
                listener.close()
            raise EndpointError(
                f"cannot listen at 127.0.0.1:{port}: {error}; stop the process that uses this port"
            ) from error


#: An address in the hosts' network that no host uses.
ADDRESS: Final = "172.31.255.254"
PORT: Final = 3128
_NODES: Final = ip_network("172.16.0.0/16")
_HEAD_MAX: Final = 65_536
_CONNECT_SECONDS: Final = 20.0
_PIECE: Final = 65_536


def may_be_reached(address: str) -> bool:
    """Return whether the proxy may connect to an address.

    Example:
        >>> may_be_reached("192.0.2.7"), may_be_reached("127.0.0.1"), may_be_reached("169.254.1.1")
        (True, False, False)
    """
    parsed = ip_address(address)
    local = parsed.is_loopback or parsed.is_link_local or parsed.is_unspecified
    return not (local or parsed.is_multicast)


class WayOut:
    """An HTTP proxy between the network of the hosts and that of the machine.

    The cluster's network has no way out, so that no rule of the machine has to change. Runtimes
    pull images through this proxy, which connects from the machine's own network. It serves nodes
    and not their pods, and leads neither to the machine's own loopback nor to its link-local
    neighbours, where clouds answer with credentials.

    Source: RFC 9110, section 9.3.6 (CONNECT); RFC 9112, section 3.2.2 (absolute-form).

    Args:
        switch: the process whose network namespace contains the bridge.
        allowed: returns whether connections to an address are allowed.
    """

    def __init__(
        self, switch: int, allowed: Callable[[str], bool] = may_be_reached, port: int = PORT
    ) -> None:
        self._switch = switch
        self._allowed = allowed
        self._port = port

    async def run(self, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Serve clients until cancelled; signal the start when they can connect."""
        listening = listen_in(self._switch, ADDRESS, self._port)
        listener = trio.SocketListener(trio.socket.from_stdlib_socket(listening))
        task_status.started()
        await trio.serve_listeners(self._serve, [listener])

    async def _serve(self, client: trio.SocketStream) -> None:
        """Forward a connection if it comes from a node."""
        async with client:
            with suppress(
                OSError, ValueError, h11.ProtocolError, trio.BrokenResourceError, trio.TooSlowError
            ):
                if ip_address(client.socket.getpeername()[0]) not in _NODES:
                    return
                await self._forward(client)

    async def _forward(self, client: trio.SocketStream) -> None:
        """Read a request, connect to its target, and copy bytes in both directions."""
        # Unlike `RequestParser`, h11 can stop after the head, and leave the body as it was sent.
        parser = h11.Connection(h11.SERVER, max_incomplete_event_size=_HEAD_MAX)
        while (request := parser.next_event()) is h11.NEED_DATA:
            parser.receive_data(await client.receive_some(_PIECE))
        if not isinstance(request, h11.Request):
            return
        is_tunnel = request.method == b"CONNECT"
        target = request.target.decode()
        url = urlsplit(f"//{target}" if is_tunnel else target)
        server = await self._connect(url.hostname or "", url.port or 80)
        if server is None:
            await client.send_all(head_of(403, [(b"content-length", b"0")]))
            return
        async with server:
            begun, _ = parser.trailing_data
            if is_tunnel:
                await client.send_all(head_of(200, ()))
            else:
                path = url._replace(scheme="", netloc="").geturl() or "/"
                line = b"%b %b HTTP/%b" % (request.method, path.encode(), request.http_version)
                begun = encode_head(line, request.headers.raw_items()) + begun
            if begun:
                await server.send_all(begun)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_copy, client, server, nursery.cancel_scope)
                nursery.start_soon(_copy, server, client, nursery.cancel_scope)

    async def _connect(self, host: str, port: int) -> trio.SocketStream | None:
        """Connect to a host; return ``None`` if that is not allowed."""
        infos = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
        addresses = [str(info[4][0]) for info in infos]
        allowed = [address for address in addresses if self._allowed(address)]
        if not allowed:
            return None
        with trio.fail_after(_CONNECT_SECONDS):
            return await trio.open_tcp_stream(allowed[0], port)


async def _copy(
    source: trio.SocketStream, sink: trio.SocketStream, scope: trio.CancelScope
) -> None:
    """Copy bytes until the source ends; an error ends both directions."""
    try:
        while data := await source.receive_some(_PIECE):
            await sink.send_all(data)
        await sink.send_eof()
    except OSError, trio.BrokenResourceError:
        scope.cancel()
