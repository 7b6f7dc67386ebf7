"""The configuration of the HTTP front end."""

import ssl
from collections.abc import Callable, Mapping

import attrs

from kactors.api.features import MINOR
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.config import SECURE_PORT
from kactors.transport.envelope import Address
from kactors.transport.http.server import HttpLimits


def silent(_line: str) -> None:
    """Discard a log message."""


@attrs.frozen(kw_only=True)
class HttpFrontConfig:
    """The settings of an HTTP front end.

    Attributes:
        apiserver: the address of the apiserver actor.
        authority: issues tokens for clients with certificates; must be the apiserver's.
        minor: the second number of the Kubernetes release; must be the apiserver's.
        address: the address to listen on; None for the host's default.
        port: the port to listen on; 0 for any free port.
        second_port: a further port to listen on; 0 for none.
        second_address: a further address to listen on, if the machine has it; empty for none.
        tls: the server's TLS context; None for unencrypted connections.
        optional_tls: returns a context for clients that begin a TLS handshake although ``tls`` is
            None; without it, their connections end.
        limits: the limits on the size and duration of requests.
        request_seconds: the timeout of a request; upstream's ``--request-timeout``.
        origins: whether to send client addresses to the apiserver, for its audit log. Responses
            then have the headers of auditing and flow control.
        log: called with each log message.
        tokens: default tokens for requests without one, by the client's host. Go clients do not
            send tokens over unencrypted connections.
    """

    apiserver: Address
    authority: TokenAuthority
    minor: int = MINOR
    address: str | None = None
    port: int = SECURE_PORT
    tls: ssl.SSLContext | None = None
    optional_tls: Callable[[], ssl.SSLContext] | None = None
    limits: HttpLimits = attrs.Factory(HttpLimits)
    request_seconds: float = 60.0
    origins: bool = True
    log: Callable[[str], None] = silent
    second_port: int = 0
    second_address: str = ""
    tokens: Mapping[str, str] = attrs.Factory(dict)
