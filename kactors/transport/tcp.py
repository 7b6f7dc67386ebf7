"""TCP: frames under mutual TLS, or in the clear where that is asked for."""

import socket
from collections.abc import Mapping
from ipaddress import ip_address

from kactors.runtime.live.backend import current_backend
from kactors.system import platforms
from kactors.transport.connection import StreamOptions
from kactors.transport.endpoint import join_endpoint, split_endpoint
from kactors.transport.errors import EndpointError
from kactors.transport.stream_transport import StreamTransport
from kactors.transport.tls import TlsConfig

_BACKLOG = 1024
_KERNEL_TIMEOUT_SECONDS_MAX = 2**31 // 1000


class TcpTransport(StreamTransport):
    """Carries the envelopes of one host over TCP.

    Args:
        host: the host whose envelopes these are; its certificate names it.
        incarnation: the host's incarnation, which increases with each restart.
        listen: ``host:port`` to listen at, port 0 for any that is free; None for a host
            that only dials.
        peers: the address book, ``{host: "host:port"}``.
        tls: the host's TLS. None means unencrypted connections, on which any program can read the
            traffic and impersonate any host. Such a host listens only at loopback addresses.
        insecure: whether a host without TLS may listen at other addresses, too.
        options: timeouts and limits.
        seed: the seed from which the jitter of the backoff is drawn.

    Raises:
        EndpointError: an endpoint is not of the form ``host:port``.
    """

    def __init__(
        self,
        *,
        host: str,
        incarnation: int,
        listen: str | None,
        peers: Mapping[str, str],
        tls: TlsConfig | None,
        insecure: bool = False,
        options: StreamOptions = StreamOptions(),  # noqa: B008 - frozen
        seed: int = 0,
    ) -> None:
        self._silence_seconds = min(options.silence_seconds, _KERNEL_TIMEOUT_SECONDS_MAX)
        self._is_loopback_only = tls is None and not insecure
        super().__init__(
            host=host,
            incarnation=incarnation,
            listen=listen,
            peers=peers,
            tls=tls,
            options=options,
            seed=seed,
        )

    def _check(self, endpoint: str) -> None:
        """Raise `EndpointError` unless ``endpoint`` is ``host:port``."""
        split_endpoint(endpoint)

    async def _listen(self, endpoint: str) -> list[socket.socket]:
        host, port = split_endpoint(endpoint)
        backend = current_backend()
        try:
            if self._is_loopback_only:
                _require_loopback(endpoint, await backend.listening_addresses(host))
            return await backend.listen_tcp(host, port, _BACKLOG)
        except OSError as error:
            raise EndpointError(
                f"cannot listen at {endpoint}: {error}; choose another endpoint, or end "
                "whatever has it"
            ) from error

    async def _connect(self, endpoint: str) -> socket.socket:
        host, port = split_endpoint(endpoint)
        return await current_backend().connect_tcp(host, port)

    def _tune(self, connected: socket.socket) -> None:
        """Set the TCP options of a new connection."""
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Pings detect a dead peer first. The kernel's timeouts are set as well, for the time when
        # a connection is being closed and pings have ended.
        connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        platforms.limit_unacknowledged_time(connected, self._silence_seconds)

    def _name(self, listening: socket.socket) -> str:
        """Return the endpoint of a listening socket."""
        host, port = listening.getsockname()[:2]
        return join_endpoint(host, port)

    def _unlisten(self, listening: socket.socket) -> None:
        listening.close()


def _require_loopback(endpoint: str, addresses: list[str]) -> None:
    """Raise `EndpointError` if other machines may reach one of an endpoint's addresses."""
    for address in addresses:
        if not ip_address(address).is_loopback:
            raise EndpointError(
                f"cannot listen at {endpoint} without TLS: {address} is not a loopback address, "
                "and anybody who connects could pose as any host. Give `tls` certificates from "
                "`kactors certs`, listen at 127.0.0.1, or pass `insecure=True` if you trust the "
                "whole network"
            )
