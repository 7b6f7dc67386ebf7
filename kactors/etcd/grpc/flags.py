"""The configuration of the gRPC front end, from the flags that etcd has for its clients."""

import ssl
from pathlib import Path
from typing import Final

from kactors.errors import KactorsError
from kactors.etcd.grpc.config import ClientUrl, FrontConfig

_EVERYWHERE: Final = ("0.0.0.0", "::")  # noqa: S104 - that is where it listens, if asked


class BadFlags(KactorsError):
    """The flags for clients are invalid, or contradict each other."""


def front_of(
    listen: str | None,
    cert: Path | None,
    key: Path | None,
    ca_file: Path | None,
    *,
    client_cert_auth: bool,
) -> FrontConfig | None:
    """Return the configuration of the gRPC front end; None if it is disabled.

    Raises:
        BadFlags: the options do not fit together.
    """
    if listen is None:
        if cert or key or ca_file or client_cert_auth:
            raise BadFlags("options for etcd clients need --listen-client-urls")
        return None
    if client_cert_auth and ca_file is None:
        raise BadFlags("--client-cert-auth needs --trusted-ca-file")
    if (cert is None) is not (key is None):
        raise BadFlags("--cert-file and --key-file must be given together")
    tls = None
    if cert is not None and key is not None:
        tls = _server_tls_context(cert, key, ca_file)
    try:
        urls = tuple(map(ClientUrl.parse, listen.split(",")))
        return FrontConfig(urls=urls, tls=tls, users_by_certificate=client_cert_auth)
    except KactorsError as problem:
        raise BadFlags(str(problem)) from problem


def advertised(front: FrontConfig | None, urls: str | None) -> tuple[str, ...]:
    """Return the URLs that a member advertises to clients.

    Raises:
        BadFlags: a URL is malformed.
    """
    if front is None:
        return ()
    if urls is None:
        if any(url.host in _EVERYWHERE for url in front.urls):
            raise BadFlags(
                "--advertise-client-urls is required when the member listens on all addresses"
            )
        return tuple(map(str, front.urls))
    try:
        return tuple([str(ClientUrl.parse(url)) for url in urls.split(",")])
    except KactorsError as problem:
        raise BadFlags(str(problem)) from problem


def _server_tls_context(cert: Path, key: Path, ca_file: Path | None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_alpn_protocols(["h2"])
    try:
        context.load_cert_chain(cert, key)
        if ca_file is not None:
            context.load_verify_locations(ca_file)
    except (ssl.SSLError, OSError) as problem:
        raise BadFlags(f"cannot load {cert}, {key} or {ca_file}: {problem}") from problem
    if ca_file is not None:
        context.verify_mode = ssl.CERT_REQUIRED  # as in etcd, also without --client-cert-auth
    return context
