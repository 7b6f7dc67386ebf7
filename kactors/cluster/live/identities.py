"""The certificates, keys and kubeconfig files of a live cluster."""

import base64
import json
import ssl
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Final

from cryptography.hazmat.primitives.asymmetric.ec import (
    SECP256R1,
    EllipticCurvePrivateKey,
    generate_private_key,
)

from kactors.api.objects import Object
from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import admin_user
from kactors.cluster.builtin_manifests import authentication_config_map
from kactors.cluster.live.errors import DataDirectoryBroken
from kactors.console.safe_output import replace_file
from kactors.controllers.certificates.authority import SigningAuthority
from kactors.transport.ca import CA_CERTIFICATE, LOOPBACK, Authority, key_file, private_key_pem
from kactors.transport.tls import load_certificate, load_key

#: Maximum concurrent commands on a cluster; each needs its own certificate.
CLIENTS: Final = 16


#: The certificate that apiservers show to kubectl, and the names under which they are reached.
SERVING: Final = "apiserver"
_NAMES: Final = (
    "localhost",
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
)
_TOKEN_KEY: Final = "sa.key"  # noqa: S105 - the name of a file
_ADMIN_TOKEN: Final = "admin.token"  # noqa: S105 - the name of a file
_SECRET_MODE: Final = 0o600


#: Certificates that end sooner are issued again.
_LEFT_MIN: Final = timedelta(days=30)


def client_hosts() -> tuple[str, ...]:
    """Return the host names that commands on this machine use."""
    return tuple(f"client-{number}" for number in range(CLIENTS))


def ensure(
    pki: Path, hosts: Iterable[str], *, now: datetime, addresses: Sequence[str] = ()
) -> None:
    """Create missing certificates, and renew those that expire soon.

    Args:
        pki: the directory of certificates, which is created if necessary.
        hosts: the hosts that need a certificate.
        now: an aware time.
        addresses: the addresses of the apiservers, in addition to loopback.

    Raises:
        CertificateFileError, CertificateMismatchError: an existing file is invalid.
        OSError: a file cannot be written.
    """
    authority = Authority.ensure(pki, "kactors", now=now)
    for host in hosts:
        if not _is_good(pki, host, now):
            authority.issue(host, now=now).save(pki)
    if not _is_good(pki, SERVING, now):
        everywhere = (*LOOPBACK, *addresses)
        authority.issue(SERVING, now=now, names=_NAMES, addresses=everywhere).save(pki)
    certificate = Path(certificate_files(pki)[0])
    if not _is_good(certificate.parent, certificate.stem, now):
        issue_certificate(pki, now=now)
    if not (pki / _TOKEN_KEY).exists():
        replace_file(pki / _TOKEN_KEY, _new_token_key(), mode=_SECRET_MODE)
    if not (pki / _ADMIN_TOKEN).exists():
        token = token_authority(pki).for_user(admin_user())
        replace_file(pki / _ADMIN_TOKEN, token, mode=_SECRET_MODE)


def _is_good(pki: Path, host: str, now: datetime) -> bool:
    """Return whether a host has a certificate that does not expire soon."""
    certificate, key = pki / f"{host}.crt", pki / f"{host}.key"
    if not (certificate.exists() and key.exists()):
        return False
    return load_certificate(certificate).not_valid_after_utc - now > _LEFT_MIN


def _new_token_key() -> bytes:
    return private_key_pem(generate_private_key(SECP256R1()))


def token_authority(pki: Path) -> TokenAuthority:
    """Return the authority that issues the cluster's tokens.

    Raises:
        BadServerConfig, DataDirectoryBroken: the key cannot be read.
    """
    return TokenAuthority.from_pem(_read_pki_file(pki / _TOKEN_KEY))


def signing_authority(pki: Path) -> SigningAuthority:
    """Return the CA that signs CertificateSigningRequests, which is that of the cluster.

    Raises:
        CertificateFileError, CertificateMismatchError: its files are of no use.
    """
    certificate = load_certificate(pki / CA_CERTIFICATE)
    key = load_key(key_file(pki), belongs_to=certificate)
    assert isinstance(key, EllipticCurvePrivateKey), "as `Authority` makes it"
    return SigningAuthority(certificate, key)


def admin_token(pki: Path) -> str:
    """Return the token of an administrator.

    Raises:
        DataDirectoryBroken: the file cannot be read.
    """
    return _read_pki_file(pki / _ADMIN_TOKEN).decode()


def _read_pki_file(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as problem:
        raise DataDirectoryBroken(
            f"cannot read {path}: {problem.strerror}; `kactors up` creates it if it is missing"
        ) from problem


_DIRECTORY: Final = "front-proxy"
_CLIENT: Final = "front-proxy-client"


def certificate_files(pki: Path) -> tuple[str, str]:
    """Return the files of the apiservers' certificate and its key."""
    stem = pki / _DIRECTORY / _CLIENT
    return f"{stem}.crt", f"{stem}.key"


def issue_certificate(pki: Path, *, now: datetime) -> None:
    """Renew the apiservers' certificate; create the CA if necessary.

    Raises:
        CertificateFileError, CertificateMismatchError: a file of the authority is of no use.
        OSError: a file cannot be written.
    """
    directory = pki / _DIRECTORY
    Authority.ensure(directory, "front-proxy-ca", now=now).issue(_CLIENT, now=now).save(directory)


def authentication_config(pki: Path) -> Object:
    """Return the ConfigMap with which extension servers authenticate clients and apiservers.

    A request that an apiserver passes on names its user in headers. The server behind it has to
    know that they come from an apiserver, and reads from a ConfigMap how: by a client's certificate
    of an authority that certifies nobody else.

    Source: kubernetes cmd/kubeadm/app/phases/certs/certlist.go,
    pkg/controlplane/controller/clusterauthenticationtrust.
    """
    front = (pki / _DIRECTORY / CA_CERTIFICATE).read_text("ascii")
    return authentication_config_map((pki / CA_CERTIFICATE).read_text("ascii"), front, [_CLIENT])


def https_context(pki: Path, name: str = SERVING) -> ssl.SSLContext:
    """Return the TLS context of a server, which accepts client certificates.

    Args:
        pki: the directory of certificates.
        name: the name of the server's certificate; by default that of the apiservers.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pki / f"{name}.crt", pki / f"{name}.key")
    context.load_verify_locations(pki / CA_CERTIFICATE)
    context.verify_mode = ssl.CERT_OPTIONAL
    context.set_alpn_protocols(["http/1.1"])
    return context


def kubeconfig(
    servers: Mapping[str, str],
    authority: bytes,
    token: str,
    *,
    user: str,
    namespace: str = "",
    token_file: str = "",
) -> str:
    """Return a kubeconfig with one context for each apiserver, the first of them current.

    Args:
        servers: ``address:port`` of each, by the name of its master.
        authority: the CA certificate of the apiservers in PEM.
        token: the bearer token of the user.
        namespace: the default namespace of commands.
        token_file: a file that contains the token, instead of ``token``.
    """
    contexts, clusters = [], []
    for name, endpoint in servers.items():
        certificate = base64.b64encode(authority).decode()
        cluster = {"server": f"https://{endpoint}", "certificate-authority-data": certificate}
        clusters.append({"name": name, "cluster": cluster})
        context: dict[str, Any] = {"cluster": name, "user": user}
        if namespace:
            context["namespace"] = namespace
        contexts.append({"name": name, "context": context})
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": clusters,
        "contexts": contexts,
        "current-context": next(iter(servers)),
        "users": [
            {"name": user, "user": {"tokenFile": token_file} if token_file else {"token": token}}
        ],
    }
    return json.dumps(config, indent=2) + "\n"  # which is YAML, too
