"""The network of the host on which the calling task runs."""

import ssl
from collections.abc import Callable
from typing import Any

from kactors.runtime import Host, current_host
from kactors.transport.streams.base import ByteStream, Listener, StreamError, StreamNetwork
lazy from kactors.runtime.live import LiveHost
lazy from kactors.transport.streams.live import LiveStreamNetwork


class NoNetwork(StreamError):
    """A simulated host was made outside of a world that has a network."""


def network_of(host: Host) -> StreamNetwork:
    """Return the network of a host of either world; in an actor, ``network_of(self.host)``.

    Raises:
        NoNetwork: the host is one of a bare ``Simulation``.
    """
    machine: Any = host
    if getattr(machine, "network", None) is None:
        if not isinstance(machine, LiveHost):
            raise NoNetwork(
                f"{machine!r} has no network: make its world with kactors.actors.World, "
                "or give it one with kactors.transport.sim.SimNetwork"
            )
        machine.network = LiveStreamNetwork(machine)
    network: StreamNetwork = machine.network
    return network


async def connect(
    host: str, port: int, *, tls: ssl.SSLContext | None = None, server_name: str | None = None
) -> ByteStream:
    """Open a TCP connection from the host on which this task runs.

    There is no argument for a timeout: use `kactors.runtime.fail_after`.

    Args:
        host: a name or an address.
        tls: a client's context, for a connection under TLS.
        server_name: the name that the certificate must contain; by default ``host``.

    Raises:
        ConnectionRefused: nothing listens at the port.
        ConnectionTimedOut: there is no answer, in a simulation for 127 seconds.
        HostNotFound: the name is unknown.
        TlsHandshakeFailed: the TLS handshake has failed.
    """
    return await network_of(current_host()).connect(host, port, tls=tls, server_name=server_name)


async def listen(
    port: int, *, host: str | None = None, tls: ssl.SSLContext | None = None
) -> Listener:
    """Listen on a TCP port of the host on which this task runs.

    Args:
        port: the port, or 0 for any that is free.
        host: the address to listen at. By default a live host listens at 127.0.0.1 only, and a
            simulated one at all of its addresses.
        tls: a server's context, for connections under TLS.

    Raises:
        AddressInUse: another listener has the port.
        HostNotFound: the address is not this host's.
    """
    return await network_of(current_host()).listen(port, host=host, tls=tls)


async def accept_all(listener: Listener, begin: Callable[[ByteStream], object]) -> None:
    """Call a function with each new connection; close the listener at the end.

    It ends with `StreamClosed` when the listener is closed, or when the task is cancelled. So a
    restarted actor can listen at the same port again.
    """
    try:
        while True:
            begin(await listener.accept())
    finally:
        await listener.aclose()
