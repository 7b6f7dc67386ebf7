"""Linux's rules for the addresses and ports of sockets, for Python programs and executables."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary

from kactors.evidence.notice import Notice
from kactors.programs.network.datagrams import Datagrams, is_broadcast, is_multicast
from kactors.transport.streams.base import AddressInUse
from kactors.transport.streams.sim.endpoint import Backlog, Endpoint
from kactors.transport.streams.sim.ports import (
    ANY_V4,
    ANY_V6,
    EVERY,
    LOCAL,
    Binding,
    Ports,
    is_loopback,
)
lazy from kactors.programs.network.connection import Connection
lazy from kactors.runtime.sim import SimHost
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

Address = tuple[str, int]
"""An IP address and a port."""

_DECISIVE_OPTIONS: Final = frozenset(
    {
        *("SO_RCVTIMEO", "SO_SNDTIMEO", "SO_RCVLOWAT", "SO_OOBINLINE"),
        *("SO_BINDTODEVICE", "SO_BINDTOIFINDEX", "IP_TRANSPARENT", "TCP_MD5SIG"),
        *("IP_ADD_SOURCE_MEMBERSHIP", "IP_BLOCK_SOURCE"),
    }
)
"""The options that decide whether a call ends, or which data arrive. Others only tune a socket."""
_TIME_WAIT_NS: Final = 60_000_000_000
_time_wait: WeakKeyDictionary[TcpStack, dict[tuple[int, int], int]] = WeakKeyDictionary()
"""The time until which Linux would keep a port busy, by the host's incarnation and the port."""


def system_error(number: int) -> OSError:
    """Return the exception of a system call that has failed."""
    return OSError(number, os.strerror(number))


class Claim(NamedTuple):
    """The address that a socket asks for, and the options that matter for it."""

    own: Address
    datagrams: bool
    reuse_address: bool
    reuse_port: bool
    only_v6: bool
    free_bind: bool


class SocketRules:
    """The calls with which one program's sockets get ports and connections.

    They raise `OSError` with the error numbers of Linux.

    Args:
        host: the host, or the node of a container.
        stack: the network stack of the host.
        report_limit: takes a warning about the program, as a sentence without its subject.
    """

    def __init__(
        self, host: SimHost, stack: TcpStack, report_limit: Callable[[Notice], None]
    ) -> None:
        self.stack = stack
        self.datagrams = Datagrams.of(stack.network)
        self.report_limit = report_limit
        self._host = host

    def report_ignored_option(self, name: str) -> None:
        """Warn of a socket option that has no effect."""
        text = (
            f"set the socket option {name}, which has no effect here; what it changes on Linux was "
            "not tested. If the program depends on it, test that on a real machine."
        )
        case = "" if name in _DECISIVE_OPTIONS else "tuning"
        self.report_limit(Notice("ignored-input", text, case=case, input=name))

    # -- ports ---------------------------------------------------------------------------

    def bind(self, claim: Claim) -> Binding[Any]:
        """Reserve a port."""
        stack, (address, port) = self.stack, claim.own
        if not (claim.free_bind or address in {ANY_V4, ANY_V6} or self._may_bind(claim)):
            raise system_error(errno.EADDRNOTAVAIL)
        binding: Binding[Any] = Binding(
            EVERY if address == ANY_V6 and not claim.only_v6 else address,
            port or self.free_port(),
            claim.reuse_address,
            claim.reuse_port,
        )
        if not (
            self.datagrams.bind(stack, binding) if claim.datagrams else stack.ports.add(binding)
        ):
            raise system_error(errno.EADDRINUSE)
        if port and not (claim.datagrams or claim.reuse_address or claim.reuse_port):
            self._check_time_wait(port)
        return binding

    def _may_bind(self, claim: Claim) -> bool:
        address = claim.own[0]
        if claim.datagrams and (is_multicast(address) or is_broadcast(self.stack, address)):
            return True
        return self.stack.owns(address)

    def free_port(self) -> int:
        """Return a port for a socket that has asked for none."""
        try:
            return self.stack.free_port()
        except AddressInUse:
            raise system_error(errno.EADDRINUSE) from None

    def listen(self, binding: Binding[Backlog], claim: Claim, size: int) -> Backlog:
        """Begin to take connections, or change how many may wait."""
        backlog = binding.receiver
        if backlog is None:
            binding.reuse_address, binding.reuse_port = claim.reuse_address, claim.reuse_port
            try:
                backlog = Backlog(self.stack, binding, local=is_loopback(binding.address))
            except AddressInUse:
                raise system_error(errno.EADDRINUSE) from None
        backlog.size = size + 1  # as on Linux
        return backlog

    def unbind(self, binding: Binding[Any]) -> None:
        """Release a port; connections that wait there are reset."""
        if binding.receiver is None:
            self.stack.ports.remove(binding)
        elif isinstance(binding.receiver, Backlog):
            binding.receiver.close()
        else:
            self.datagrams.unbind(self.stack, binding)

    def _check_time_wait(self, port: int) -> None:
        """Warn if Linux would refuse a port to a socket without ``SO_REUSEADDR``."""
        busy_until_ns = _time_wait.get(self.stack, {}).get((self._host.incarnation, port), 0)
        if self._host.kernel.now_ns < busy_until_ns:
            text = (
                f"bound port {port} without SO_REUSEADDR just after closing connections on it; "
                'there is no TIME_WAIT here, which hides Linux\'s "Address already in use". '
                "Set SO_REUSEADDR before binding."
            )
            self.report_limit(Notice("not-simulated", text, feature="TIME_WAIT"))

    # -- routes --------------------------------------------------------------------------

    def check_route(self, address: str) -> None:
        """Raise an error if an IPv4-only host addresses an unknown IPv6 address."""
        stack, network = self.stack, self.stack.network
        if ":" not in address or is_loopback(address) or is_multicast(address):
            return
        routed = stack.node.router is not None or network.router is not None
        if not (routed or network.knows(address) or ":" in network.names.address(stack.name)):
            raise system_error(errno.ENETUNREACH)

    def source_for(self, target: str) -> str:
        """Return the address from which the host reaches another."""
        if is_loopback(target):
            return "::1" if ":" in target else "127.0.0.1"
        return self.stack.network.names.address(self.stack.name)

    def is_prompt(self, ports: Ports[Any], own: Address, target: Address) -> bool:
        """Return whether the packets of a Python program arrive within the call that sends them."""
        stack = self.stack
        if not (self._host.kernel.strict_hosts and stack.owns(target[0])):
            return False
        receiver = ports.find(*target, own)
        is_ready = receiver is None or receiver.prompt
        return is_ready and stack.network.rules.is_plain(stack.name, stack.name)

    def local_receiver(self, own: Address, target: Address) -> Any:
        """Return the socket of this host that would receive a datagram, if there is one.

        Raises:
            ConnectionRefusedError: there is none, and the datagram cannot leave the host.
        """
        receiver = self.stack.datagram_ports.find(*target, own)
        # Other addresses of a node may lead to a Service.
        if receiver is None and is_loopback(target[0]):
            raise system_error(errno.ECONNREFUSED)
        return receiver

    # -- connections ---------------------------------------------------------------------

    def dial(self, own: Address, target: Address, *, prompt: bool = False) -> Endpoint:
        """Begin a connection; from any free port if that of ``own`` is 0.

        Args:
            prompt: whether it stays on this host and takes no time; see `is_prompt`.
        """
        (address, port), stack = target, self.stack
        self.check_route(address)
        try:
            if prompt:
                endpoint = stack.network.open(stack, stack, port, sends=False)
                endpoint.prompt = True
                endpoint.connect()
            else:
                endpoint = stack.dial(LOCAL if is_loopback(address) else address, port)
        except AddressInUse:
            raise system_error(errno.EADDRNOTAVAIL) from None
        endpoint.dialed, endpoint.address = target, own[0]
        endpoint.port = own[1] or endpoint.port
        return endpoint

    def addresses_of_incoming(self, endpoint: Endpoint) -> tuple[Address, Address]:
        """Return this side's address of a connection that has arrived, and the client's."""
        names, client = self.stack.network.names, endpoint.peer
        own = self.stack.address_for(endpoint)
        if own in {EVERY, LOCAL}:
            own = "127.0.0.1"
        elif own == names.known_address(self.stack.name):  # which may be a placeholder
            own = names.address(self.stack.name)
        peer = client.address or (own if is_loopback(own) else names.address(client.stack.name))
        return (own, endpoint.port), (peer, client.port)

    def close(self, connection: Connection, *, reset: bool) -> None:
        """Close a connection, with a reset or after all data of the program."""
        endpoint = connection.endpoint
        is_accepted = endpoint.dialed is None
        if is_accepted and not (reset or endpoint.ended or endpoint.error):  # it closes first
            ports = _time_wait.setdefault(self.stack, {})
            ports[self._host.incarnation, endpoint.port] = self._host.kernel.now_ns + _TIME_WAIT_NS
        connection.close(reset=reset)
