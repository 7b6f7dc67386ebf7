"""The settings of the audit log's outputs: modes, batches and truncation.

Source: ``staging/src/k8s.io/apiserver/pkg/server/options/audit.go`` of Kubernetes, whose flags
``--audit-log-...`` and ``--audit-webhook-...`` have the same names and defaults;
``staging/src/k8s.io/client-go/tools/clientcmd`` of Kubernetes.
"""

import base64
import binascii
import ssl
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final
from urllib.parse import urlsplit

from kactors.apiserver.errors import BadServerConfig
from kactors.interpreter import classes
from kactors.system.decoding import decode_text
from kactors.wire.documents import MalformedDocument, read_documents
lazy from kactors.transport.http.client import client_context

#: Events wait in a buffer, and are sent beside the requests.
BATCH: Final = "batch"


#: A request waits until its events are sent, or have failed to be.
BLOCKING: Final = "blocking"


#: As `BLOCKING`; a request whose first event fails is refused.
BLOCKING_STRICT: Final = "blocking-strict"
_MODES: Final = (BATCH, BLOCKING, BLOCKING_STRICT)


@classes.frozen(kw_only=True)
class AuditLogConfig:
    """The settings of the audit log file.

    Attributes:
        mode: ``batch``, ``blocking`` or ``blocking-strict``.
        batch_buffer_size: maximum number of buffered events; further ones are dropped.
        batch_max_size: maximum number of events in one batch.
        batch_max_wait: maximum time before an incomplete batch is sent, in seconds.
        batch_throttle_enable: whether the rate of batches is limited.
        batch_throttle_qps: batches per second, on average.
        batch_throttle_burst: number of batches that may exceed that rate at once.
        truncate_enabled: whether events that are too large are truncated.
        truncate_max_event_size: maximum size of an event in bytes. A larger event is recorded
            without the bodies of request and response, or dropped if it is still too large.
    """

    mode: str = BLOCKING
    batch_buffer_size: int = 10_000
    batch_max_size: int = 1
    batch_max_wait: float = 0.0
    batch_throttle_enable: bool = False
    batch_throttle_qps: float = 0.0
    batch_throttle_burst: int = 0
    truncate_enabled: bool = False
    truncate_max_event_size: int = 100 << 10

    def __attrs_post_init__(self) -> None:
        if self.mode not in _MODES:
            raise BadServerConfig(f"the mode {self.mode!r} is unknown: use one of {_MODES}")
        positive = ["truncate_max_event_size"]
        if self.mode == BATCH:
            positive += ["batch_buffer_size", "batch_max_size"]
            if self.batch_throttle_enable:
                positive += ["batch_throttle_qps", "batch_throttle_burst"]
        for name in positive:
            if getattr(self, name) <= 0:
                raise BadServerConfig(f"{name} is {getattr(self, name)}: give a positive number")


@classes.frozen(kw_only=True)
class AuditWebhookConfig(AuditLogConfig):
    """The settings of the webhook that receives audit events.

    Attributes:
        config_file: the absolute path of a kubeconfig file for the webhook; empty to disable it.
        initial_backoff: the delay before the first retry, in seconds.
    """

    mode: str = BATCH
    batch_max_size: int = 400
    batch_max_wait: float = 30.0
    batch_throttle_enable: bool = True
    batch_throttle_qps: float = 10.0
    batch_throttle_burst: int = 15
    config_file: str = ""
    initial_backoff: float = 10.0

    def __attrs_post_init__(self) -> None:
        super().__attrs_post_init__()
        if self.config_file:
            if not Path(self.config_file).is_absolute():
                raise BadServerConfig(f"{self.config_file!r} is relative: give an absolute path")
            load_target(Path(self.config_file))


@classes.frozen
class AuditEndpoint:
    """The address and the credentials of an audit webhook.

    Attributes:
        server: the URL.
        tls: the TLS context; None for unencrypted connections.
        server_name: the expected name in the server's certificate, if it differs from the URL's
            host.
        headers: the headers that authenticate the client.
    """

    server: str
    tls: ssl.SSLContext | None = None
    server_name: str = ""
    headers: Sequence[tuple[bytes, bytes]] = ()


def load_target(path: Path) -> AuditEndpoint:
    """Return the server of the current context in a kubeconfig file.

    Raises:
        BadServerConfig: the file cannot be read, or does not define a server.
    """
    try:
        (document,) = read_documents(path.read_bytes())
        cluster, user = _current(document.value)
        server = cluster["server"]
        parts = urlsplit(server)
        if parts.scheme not in {"http", "https"} or not parts.hostname:
            raise BadServerConfig(f"{path}: {server!r} is no URL of a server: use https://HOST")
        tls = _tls_context(cluster, user, path.parent) if parts.scheme == "https" else None
        headers = _authorization_headers(user, path.parent)
    except OSError as problem:  # an SSLError, too
        filename = problem.filename or path
        raise BadServerConfig(f"{filename} cannot be used: {problem.strerror}") from problem
    except (MalformedDocument, LookupError, TypeError, ValueError) as problem:
        if isinstance(problem, BadServerConfig):
            raise
        raise BadServerConfig(
            f"{path} must be a kubeconfig whose current-context names a cluster: {problem!r}"
        ) from problem
    return AuditEndpoint(server, tls, cluster.get("tls-server-name", ""), headers)


def _current(config: Any) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the cluster and the user of the current context in a kubeconfig."""
    context = _find_named(config["contexts"], config["current-context"])["context"]
    cluster = _find_named(config["clusters"], context["cluster"])["cluster"]
    user = context.get("user")
    return cluster, (_find_named(config["users"], user)["user"] or {}) if user else {}


def _find_named(entries: Any, name: str) -> Any:
    for entry in entries:
        if entry["name"] == name:
            return entry
    raise LookupError(f"there is no {name!r}")


def _bytes_of(holder: dict[str, Any], name: str, folder: Path) -> bytes:
    """Return data that a kubeconfig contains or refers to by a file; empty if it has neither."""
    if data := holder.get(f"{name}-data"):
        try:
            return base64.b64decode(data, validate=True)
        except binascii.Error as problem:
            raise ValueError(f"{name}-data is not valid base64: {problem}") from problem
    return (folder / holder[name]).read_bytes() if holder.get(name) else b""


def _tls_context(cluster: dict[str, Any], user: dict[str, Any], folder: Path) -> ssl.SSLContext:
    authority = _bytes_of(cluster, "certificate-authority", folder).decode() or None
    verify = not cluster.get("insecure-skip-tls-verify")
    certificate = _bytes_of(user, "client-certificate", folder)
    if not certificate:
        return client_context(authority, verify=verify)
    with TemporaryDirectory() as name:  # OpenSSL reads certificates and keys from files alone
        files = Path(name, "client.crt"), Path(name, "client.key")
        files[0].write_bytes(certificate)
        files[1].touch(mode=0o600)
        files[1].write_bytes(_bytes_of(user, "client-key", folder))
        own = str(files[0]), str(files[1])
        return client_context(authority, verify=verify, certificate=own)


def _authorization_headers(user: dict[str, Any], folder: Path) -> tuple[tuple[bytes, bytes], ...]:
    token = user.get("token") or ""
    if user.get("tokenFile"):
        token = decode_text((folder / user["tokenFile"]).read_bytes()).strip()
    if token:
        return ((b"authorization", f"Bearer {token}".encode()),)
    if user.get("username"):
        pair = f"{user['username']}:{user.get('password', '')}".encode()
        return ((b"authorization", b"Basic " + base64.b64encode(pair)),)
    return ()
