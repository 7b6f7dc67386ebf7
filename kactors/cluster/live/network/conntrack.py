"""Forgets where datagrams went whose endpoint is gone.

The kernel chooses an endpoint for the first datagram of a client and remembers it for those that
follow. A connection ends with its endpoint; datagrams would go on to an address that nobody has,
or somebody else has by now.

Source: kubernetes pkg/proxy/conntrack/cleanup.go; linux include/uapi/linux/netfilter/
nfnetlink_conntrack.h.
"""

import errno
import os
import socket
import struct
from _socket import inet_ntop  # an import of PySyncObj replaces that of `socket` with a broken one
from collections.abc import Container, Iterable, Iterator
from contextlib import closing
from typing import Final

import attrs

from kactors.api.service_addresses import IPV4, family_of
from kactors.node.proxy.table import ANY_ADDRESS, ServiceTable
from kactors.system import platforms

_NETFILTER: Final = 12
_GET, _DELETE = 0x101, 0x102
_REQUEST, _ACK, _DUMP = 0x1, 0x4, 0x300
_ERROR, _DONE = 2, 3
_HEAD: Final = struct.Struct("=IHHII")
_ABOUT: Final = struct.Struct("=BBH")
_ATTRIBUTE: Final = struct.Struct("=HH")
_TYPE: Final = 0x3FFF
_THERE, _BACK = 1, 2
_ADDRESSES, _PROTOCOL = 1, 2


#: Source and target among the addresses of each family.
_PLACES: Final = {socket.AF_INET: (1, 2), socket.AF_INET6: (3, 4)}
_UDP: Final = socket.IPPROTO_UDP
_RECEIVE: Final = 1 << 16
_PATIENCE_SECONDS: Final = 5.0
_PROTOCOL_NAME: Final = "UDP"


@attrs.frozen
class Flow:
    """The UDP connection tracking entry of one client.

    Attributes:
        ip, port: the destination to which the client sends packets.
        endpoint_ip, endpoint_port: the endpoint that receives the packets.
        key: the key by which the kernel knows the flow.
    """

    ip: str
    port: int
    endpoint_ip: str
    endpoint_port: int
    key: bytes = b""


def _netlink_attributes(data: bytes) -> Iterator[tuple[int, bytes]]:
    offset = 0
    while offset + _ATTRIBUTE.size <= len(data):
        size, kind = _ATTRIBUTE.unpack_from(data, offset)
        if size < _ATTRIBUTE.size:
            return
        yield kind & _TYPE, data[offset + _ATTRIBUTE.size : offset + size]
        offset += size + 3 & ~3


def _flow_endpoint(tuple_: bytes, family: int, side: int) -> tuple[str, int] | None:
    """Return the source (0) or target (1) of a direction; ``None`` unless it is UDP."""
    parts = dict(_netlink_attributes(tuple_))
    protocol = dict(_netlink_attributes(parts[_PROTOCOL]))
    if protocol[1][0] != _UDP:
        return None
    address = dict(_netlink_attributes(parts[_ADDRESSES]))[
        _PLACES[socket.AddressFamily(family)][side]
    ]
    return inet_ntop(family, address), int.from_bytes(protocol[2 + side], "big")


def _messages(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the type and contents of each netlink message in a datagram."""
    offset = 0
    while offset + _HEAD.size <= len(data):
        size, kind, *_ = _HEAD.unpack_from(data, offset)
        yield kind, data[offset + _HEAD.size : offset + size]
        offset += size + 3 & ~3


def read_flows(netlink: socket.socket, family: int) -> list[Flow]:
    """Return all UDP connection tracking entries.

    Args:
        family: ``AF_INET`` or ``AF_INET6``.

    Raises:
        OSError: the kernel does not respond.
    """
    _send_netlink_request(netlink, _GET, _DUMP, family)
    flows: list[Flow] = []
    while True:
        for kind, body in _messages(netlink.recv(_RECEIVE)):
            if kind in {_ERROR, _DONE}:
                return flows
            parts = dict(_netlink_attributes(body[_ABOUT.size :]))
            to, back = (
                _flow_endpoint(parts[_THERE], family, 1),
                _flow_endpoint(parts[_BACK], family, 0),
            )
            if to is not None and back is not None:
                flows.append(Flow(*to, *back, parts[_THERE]))


def stale_flows(
    flows: Iterable[Flow], table: ServiceTable, node_ips: Container[str]
) -> Iterator[Flow]:
    """Yield the entries for Services whose target is no longer an endpoint.

    Args:
        flows: the UDP connection tracking entries.
        node_ips: the node's own addresses, for node ports.
    """
    for flow in flows:
        entry = table.find((flow.ip, flow.port, _PROTOCOL_NAME))
        if entry is None and flow.ip in node_ips:
            entry = table.find((ANY_ADDRESS[family_of(flow.ip)], flow.port, _PROTOCOL_NAME))
        if entry is not None:
            known = entry[0].categories
            endpoints = {
                (endpoint.ip, endpoint.port) for endpoint in (*known.cluster, *known.local)
            }
            if (flow.endpoint_ip, flow.endpoint_port) not in endpoints:
                yield flow


def _send_netlink_request(
    netlink: socket.socket, kind: int, flags: int, family: int, body: bytes = b""
) -> None:
    message = _ABOUT.pack(family, 0, 0) + body
    head = _HEAD.pack(_HEAD.size + len(message), kind, _REQUEST | flags, 0, 0)
    netlink.send(head + message)


def forget_stale(table: ServiceTable, family: str, node_ips: Container[str]) -> int:
    """Delete the entries of clients whose endpoint is gone; return their number.

    Args:
        family: ``IPv4`` or ``IPv6``.
        node_ips: see `stale_flows`.

    Returns:
        How many flows were forgotten.

    Raises:
        OSError: the kernel refuses.
    """
    number = socket.AF_INET if family == IPV4 else socket.AF_INET6
    count = 0
    with closing(socket.socket(platforms.AF_NETLINK, socket.SOCK_RAW, _NETFILTER)) as netlink:
        netlink.settimeout(_PATIENCE_SECONDS)
        for flow in stale_flows(read_flows(netlink, number), table, node_ips):
            key = _ATTRIBUTE.pack(_ATTRIBUTE.size + len(flow.key), _THERE | 0x8000) + flow.key
            _send_netlink_request(netlink, _DELETE, _ACK, number, key)
            problem = -struct.unpack_from("=i", netlink.recv(_RECEIVE), _HEAD.size)[0]
            if problem not in {0, errno.ENOENT}:  # it may have ended meanwhile
                raise OSError(problem, os.strerror(problem))
            count += 1
    return count
