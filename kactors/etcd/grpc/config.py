"""The configuration of the gRPC front end."""

import ssl
from typing import Final, Self

import attrs

from kactors.etcd.client_errors import BadUrl

#: The front's name on its host.
FRONT: Final = "etcd-grpc"
#: etcd's port for clients.
DEFAULT_PORT: Final = 2379
#: etcd's own time for one request: 5 s and two election timeouts of its default.
REQUEST_SECONDS: Final = 7.0


@attrs.frozen
class ClientUrl:
    """A URL at which the front end listens, for example ``http://127.0.0.1:2379``."""

    scheme: str
    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse a URL.

        Raises:
            BadUrl: the scheme, the address or the port is missing or malformed.
        """
        scheme, separator, authority = text.strip().partition("://")
        host, colon, port = authority.removesuffix("/").rpartition(":")
        if not (separator and host and colon and port.isdigit() and int(port) < 65536):
            raise BadUrl(f"{text!r} is no place for clients: write http://ADDRESS:PORT")
        if scheme not in {"http", "https"}:
            raise BadUrl(f"{text!r}: clients of etcd come by http or https, not by {scheme}")
        return cls(scheme, host.removeprefix("[").removesuffix("]"), int(port))

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}"


@attrs.frozen(kw_only=True)
class FrontConfig:
    """The settings of a gRPC front end.

    Attributes:
        urls: the URLs to listen on; ``https`` requires ``tls``.
        tls: the server's TLS context.
        users_by_certificate: whether the common names in clients' certificates are user names.
        member: the name of the member's actor on the same host.
        request_seconds: the timeout of a request.
        clients_max: the maximum number of concurrent connections.
        progress_seconds: the interval between progress notifications of an idle watch; as in
            `MemberConfig`.
    """

    urls: tuple[ClientUrl, ...] = (ClientUrl("http", "127.0.0.1", DEFAULT_PORT),)
    tls: ssl.SSLContext | None = None
    users_by_certificate: bool = True
    member: str = "etcd"
    request_seconds: float = REQUEST_SECONDS
    clients_max: int = 10_000
    progress_seconds: float = 600.0

    def __attrs_post_init__(self) -> None:
        for url in self.urls:
            if url.scheme == "https" and self.tls is None:
                raise BadUrl(f"{url} needs a certificate: give --cert-file and --key-file")
