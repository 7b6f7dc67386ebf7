"""Resolves host names for programs, only within the simulated world."""

from __future__ import annotations

import ipaddress
import operator
import socket
from contextlib import suppress
from typing import Any, Final

from kactors.transport.streams.base import HostNotFound
from kactors.transport.streams.sim.tcp_stack import LOOPBACK, is_address
lazy from kactors.programs.processes.process import Process

_MAPPED: Final = "::ffff:"
_SERVICES: Final = {"": 0, "http": 80, "https": 443}
#: All addresses of a host, and its loopback address, by whether they are of IPv6.
_OWN: Final = (("0.0.0.0", "127.0.0.1"), ("::", "::1"))  # noqa: S104 - simulated


def addresses_of(process: Process, host: str) -> list[str]:
    """Return the addresses of a name for a program; several are in random order.

    Raises:
        socket.gaierror: the name is unknown.
    """
    if is_address(host):
        return [host]
    if _is_dotted_number(host):
        with suppress(OSError):
            return [socket.inet_ntoa(socket.inet_aton(host))]  # such as "0" or "127.1"
    if host.lower() in LOOPBACK:
        return ["127.0.0.1"]
    try:
        addresses = process.stack.addresses_of(host)
    except HostNotFound as error:
        raise socket.gaierror(socket.EAI_NONAME, str(error)) from error
    return process.random.sample(addresses, len(addresses)) if len(addresses) > 1 else addresses


def _is_dotted_number(host: str) -> bool:
    return host.replace(".", "").isdecimal()


def _port_of(service: str) -> int:
    try:
        return _SERVICES[service] if service in _SERVICES else socket.getservbyname(service)
    except OSError:
        raise socket.gaierror(socket.EAI_SERVICE, f"there is no service {service!r}") from None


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
    protocol = (
        (socket.SOCK_DGRAM, socket.IPPROTO_UDP)
        if type == socket.SOCK_DGRAM or proto == socket.IPPROTO_UDP
        else (socket.SOCK_STREAM, socket.IPPROTO_TCP)
    )
    if isinstance(host, bytes):
        host = host.decode()
    if isinstance(port, str | bytes):
        text = port if isinstance(port, str) else port.decode()
        port = int(text) if text.isdecimal() else _port_of(text)
    if host:
        if flags & socket.AI_NUMERICHOST and not (is_address(host) or _is_dotted_number(host)):
            raise socket.gaierror(socket.EAI_NONAME, f"{host!r} is no IP address")
        is_local_v6 = host.lower() == "localhost" and family == socket.AF_INET6
        addresses = ["::1"] if is_local_v6 else addresses_of(process, host)
    elif flags & socket.AI_PASSIVE:
        addresses = [wildcard for wildcard, _ in _OWN]
    else:
        addresses = [_OWN[family == socket.AF_INET6][1]]
    name = host if host and flags & socket.AI_CANONNAME else ""
    infos = [
        (kind, *protocol, name, socket_address(address, port or 0, kind))
        for address in addresses
        for kind in (family_of(address),)
        if family in {socket.AF_UNSPEC, kind}
    ]
    if not infos:
        raise socket.gaierror(socket.EAI_ADDRFAMILY, f"{host} has no address of that family")
    return infos


def name_at(process: Process, address: str) -> str:
    """Return the name of the host with an address, as a program sees it."""
    name = process.stack.network.names.host(address)
    return process.host.hostname if name == process.host.name else name


def name_info(process: Process, address: Any, flags: int) -> tuple[str, str]:
    """Implement `socket.getnameinfo` for simulated hosts."""
    host = address[0]
    return host if flags & socket.NI_NUMERICHOST else name_at(process, host), str(address[1])


def family_of(address: str) -> socket.AddressFamily:
    """Return the socket family of an address."""
    return socket.AF_INET6 if ":" in address else socket.AF_INET


def socket_address(address: str, port: int, family: int) -> tuple[Any, ...]:
    """Return an address as a socket of a family shows it."""
    if family == socket.AF_INET:
        return address, port
    return address if ":" in address else _MAPPED + address, port, 0, 0


def internal_address(process: Process, family: int, address: Any, call: str) -> tuple[str, int]:
    """Return the IP address and the port that a program means in a call of a socket."""
    is_v6 = family == socket.AF_INET6
    if not isinstance(address, tuple) or not 2 <= len(address) <= (4 if is_v6 else 2):
        kind = socket.AddressFamily(family).name
        raise TypeError(f"{call}(): {kind} address must be a pair (host, port), not {address!r}")
    host, port = address[0], operator.index(address[1])
    if not 0 <= port <= 0xFFFF:
        raise OverflowError(f"{call}(): port must be 0-65535.")
    if host == "<broadcast>":
        return "255.255.255.255", port
    if not isinstance(host, str | bytes):
        raise TypeError(f"str, bytes or bytearray expected, not {type(host).__name__}")
    if not is_address(name := host if isinstance(host, str) else host.decode()):
        name = resolve(process, name, 0, family, flags=socket.AI_PASSIVE)[0][4][0]
    if is_written_as_v6 := ":" in name:
        parsed = ipaddress.IPv6Address(name.partition("%")[0])
        name = str(parsed.ipv4_mapped or parsed)
    if not is_written_as_v6 if is_v6 else ":" in name:
        raise socket.gaierror(socket.EAI_ADDRFAMILY, f"{name} is no address of that family")
    return name, port
