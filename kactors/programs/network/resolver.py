"""Resolves host names for programs, only within the simulated world."""

from __future__ import annotations

import socket
from typing import TYPE_CHECKING, Any, Final

from kactors.transport.streams.base import HostNotFound
from kactors.transport.streams.sim.tcp_stack import LOOPBACK, is_address

if TYPE_CHECKING:
    from kactors.programs.processes.process import Process
    from kactors.transport.streams.sim.endpoint import Endpoint

_SERVICES: Final = {"http": 80, "https": 443}
#: All addresses of a host, and its loopback address, by whether they are of IPv6.
_OWN: Final = (("0.0.0.0", "127.0.0.1"), ("::", "::1"))  # noqa: S104 - simulated


def addresses_of(process: Process, host: str) -> list[str]:
    """Return the addresses of a name for a program; several are in random order.

    Raises:
        socket.gaierror: the name is unknown.
    """
    if is_address(host):
        return [host]
    if host in LOOPBACK:
        return ["127.0.0.1"]
    try:
        addresses = process.stack.addresses_of(host)
    except HostNotFound as error:
        raise socket.gaierror(socket.EAI_NONAME, str(error)) from error
    return process.random.sample(addresses, len(addresses)) if len(addresses) > 1 else addresses


def resolve(
    process: Process,
    host: Any,
    port: Any,
    family: int = 0,
    type: int = 0,  # noqa: A002 - the name is that of `socket.getaddrinfo`
    proto: int = 0,
    flags: int = 0,
) -> list[Any]:
    """Implement `socket.getaddrinfo` for simulated hosts.

    Raises:
        socket.gaierror: the name is unknown, or has no address of this family.
    """
    del proto
    protocol = (
        (socket.SOCK_DGRAM, socket.IPPROTO_UDP)
        if type == socket.SOCK_DGRAM
        else (socket.SOCK_STREAM, socket.IPPROTO_TCP)
    )
    if isinstance(host, bytes):
        host = host.decode()
    if isinstance(port, str | bytes):
        text = port if isinstance(port, str) else port.decode()
        port = int(text) if text.isdecimal() else _SERVICES.get(text, 0)
    if not host:
        wildcard, loopback = _OWN[family == socket.AF_INET6]
        host = wildcard if flags & socket.AI_PASSIVE else loopback
    infos = [
        (kind, *protocol, "", socket_address(address, port or 0))
        for address in addresses_of(process, host)
        for kind in (family_of(address),)
        if family in {socket.AF_UNSPEC, kind}
    ]
    if not infos:
        raise socket.gaierror(socket.EAI_ADDRFAMILY, f"{host} has no address of that family")
    return infos


def family_of(address: str) -> socket.AddressFamily:
    """Return the socket family of an address."""
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def socket_address(address: str, port: int) -> tuple[Any, ...]:
    """Return a socket address, which has two further fields for IPv6."""
    return (address, port, 0, 0) if ":" in address else (address, port)


def peer_address(endpoint: Endpoint) -> tuple[Any, ...]:
    """Return the socket address of the other side; that of a Service if one was called."""
    if endpoint.dialed is not None and endpoint.route is not None and endpoint.route.service:
        return socket_address(*endpoint.dialed)
    peer = endpoint.peer
    return socket_address(peer.stack.network.names.address(peer.stack.name), peer.port)
