"""Joining nodes from other machines, with a token and certificate requests."""

import hashlib
import hmac
import json
import secrets  # noqa: TID251 - live-only module
import ssl
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import attrs
import trio  # noqa: TID251 - live-only module
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from kactors.apiserver.authentication.tokens import TokenAuthority
from kactors.apiserver.authentication.user import (
    KUBE_PROXY,
    User,
    admin_user,
    component_user,
    node_user,
    service_account_user,
)
from kactors.cluster.dns import COREDNS_NAME
from kactors.cluster.live import identities
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import DataDirectoryBroken, LiveClusterError
from kactors.cluster.live.identities import https_context
from kactors.cluster.live.settings import LiveSettings
from kactors.console.git_ignore import make_ignored_folder
from kactors.console.safe_output import replace_file
from kactors.errors import KactorsError
from kactors.transport.ca import CA_CERTIFICATE, Authority, private_key_pem

_FILE: Final = "join.token"
_ISSUED: Final = "tokens.json"
_MODE: Final = 0o600


class JoinRefused(LiveClusterError):
    """A machine was not allowed to join the cluster."""


def digest_of(authority: bytes) -> str:
    """Return the digest of a CA certificate in PEM."""
    return hashlib.sha256(authority).hexdigest()


def join_token(pki: Path) -> str:
    """Return the join token of a cluster, and create it if necessary.

    The token consists of a secret and the digest of the cluster's authority. So the joining machine
    knows to whom it gives the secret, as with kubeadm's ``--discovery-token-ca-cert-hash``.
    """
    path = pki / _FILE
    if not path.exists():
        replace_file(path, secrets.token_hex(16), mode=_MODE)
    return f"{path.read_text('ascii')}.{digest_of((pki / CA_CERTIFICATE).read_bytes())}"


def split_token(token: str) -> tuple[str, str]:
    """Return the secret and the digest in a join token. Raises: `JoinRefused`."""
    secret, dot, digest = token.partition(".")
    if not (secret and dot and len(digest) == hashlib.sha256().digest_size * 2):
        raise JoinRefused(
            "that is not a valid token: copy all of it from the file 'join' of the cluster"
        )
    return secret, digest


def is_secret(pki: Path, secret: object) -> bool:
    """Return whether a secret is that in the cluster's join token."""
    wanted = join_token(pki).partition(".")[0]
    return isinstance(secret, str) and hmac.compare_digest(wanted.encode(), secret.encode())


def _component_users(node: str) -> tuple[User, ...]:
    """Return the users of a node's components."""
    return (
        node_user(node),
        component_user(KUBE_PROXY),
        service_account_user("kube-system", COREDNS_NAME),
        admin_user("system:network-policies"),
    )


def issue_tokens(authority: TokenAuthority, node: str) -> dict[str, str]:
    """Return the tokens for the components of a node by user name."""
    return {user.name: authority.for_user(user) for user in _component_users(node)}


class IssuedTokens:
    """The tokens that a joined machine has received, in place of a token authority.

    Args:
        pki: the directory with the tokens.
    """

    def __init__(self, pki: Path) -> None:
        try:
            self._tokens: dict[str, str] = json.loads((pki / _ISSUED).read_text("utf-8"))
        except (OSError, ValueError) as problem:
            raise DataDirectoryBroken(f"cannot read {pki / _ISSUED}: {problem}") from problem

    @staticmethod
    def save(pki: Path, tokens: Any) -> None:
        """Save tokens for later starts."""
        replace_file(pki / _ISSUED, json.dumps(tokens), mode=_MODE)

    def for_user(self, user: User) -> str:
        """Return the token of a user. Raises: `JoinRefused`."""
        if user.name not in self._tokens:
            raise JoinRefused(f"this machine has no token of {user.name}: join again")
        return self._tokens[user.name]


JOIN_PORT: Final = 6444
_LINE_MAX: Final = 1 << 20
_PATIENCE_SECONDS: Final = 30.0


Extend = Callable[[str], Awaitable[None]]
"""Connects the cluster's network with another machine, given its address."""


class JoinServer:
    """Serves machines that join the cluster.

    Everything goes over TLS. A machine first reads the authority's certificate, which its token
    names; from then on it checks the server, and gives the secret.

    Args:
        address: the address of this machine for others.
    """

    def __init__(self, data: DataDirectory, address: str, extend: Extend) -> None:
        self._data = data
        self._address = address
        self._extend = extend
        self._one_at_a_time = trio.Lock()

    async def run(self) -> None:
        """Serve until cancelled."""
        context = https_context(self._data.pki)
        listeners = await trio.open_ssl_over_tcp_listeners(
            JOIN_PORT, context, host=self._address, https_compatible=True
        )
        await trio.serve_listeners(self._serve, listeners)

    async def _serve(self, stream: trio.SSLStream[trio.SocketStream]) -> None:
        """Answer one request to join, and close the connection."""
        with suppress(OSError, ssl.SSLError, trio.BrokenResourceError, trio.TooSlowError):
            with trio.fail_after(_PATIENCE_SECONDS):
                try:
                    asked = dict(json.loads(await read_line(stream)))
                    answer = await self._answer_join_request(asked)
                except (KactorsError, OSError, ValueError, KeyError, TypeError) as problem:
                    answer = {"problem": f"{type(problem).__name__}: {problem}"}
                await stream.send_all(json.dumps(answer).encode() + b"\n")
                await stream.aclose()

    async def _answer_join_request(self, asked: dict[str, Any]) -> dict[str, Any]:
        pki = self._data.pki
        if asked == {"authority": True}:
            return {"authority": (pki / CA_CERTIFICATE).read_text("ascii")}
        if not is_secret(pki, asked.get("secret")):
            return {"problem": "the token is not this cluster's"}
        if "requests" in asked:
            return self._certify(asked["requests"])
        async with self._one_at_a_time:
            # Only a peer that can be connected is saved, because each start connects all again.
            await self._extend(str(asked["address"]))
            names = self._data.add_nodes(int(asked["nodes"]), str(asked["address"]))
        authority = identities.token_authority(pki)
        return {
            "nodes": names,
            "settings": self._data.settings().to_json(),
            "tokens": {
                name: text for node in names for name, text in issue_tokens(authority, node).items()
            },
        }

    def _certify(self, requests: dict[str, str]) -> dict[str, Any]:
        """Sign the certificate requests of nodes that have joined."""
        settings = self._data.settings()
        joined = {*settings.hosts} - {*settings.processes}
        authority = Authority.load(self._data.pki)
        now = datetime.now(UTC)  # noqa: TID251 - live-only module
        if strange := sorted(requests.keys() - joined):
            return {"problem": f"{strange[0]} has not joined"}
        return {
            "certificates": {
                name: authority.certify(name, request.encode(), now=now).decode()
                for name, request in requests.items()
            }
        }


async def read_line(stream: trio.abc.ReceiveStream) -> bytes:
    """Read a line. Raises `ValueError` if it is too long or missing."""
    data = b""
    while not data.endswith(b"\n"):
        more = await stream.receive_some()
        data += more
        if not more or len(data) > _LINE_MAX:
            raise ValueError("the other machine sent an incomplete or overlong message")
    return bytes(data)


_SERVER: Final = "kubernetes"


async def join(
    data: DataDirectory, host: str, port: int, token: str, *, nodes: int, address: str = ""
) -> LiveSettings:
    """Join nodes on this machine to a cluster, and write their files to a directory.

    Args:
        data: the data directory, which must not contain a cluster.
        host: the address of the cluster's machine.
        port: the port of its join server.
        address: the address of this machine for the cluster; detected by default.

    Raises:
        JoinRefused: the cluster refuses the nodes, or does not exist.
    """
    secret, digest = split_token(token)
    try:
        with trio.fail_after(_PATIENCE_SECONDS):
            answer, (own, peer) = await _ask(host, port, _any_server(), {"authority": True})
            authority = answer["authority"]
            if digest_of(authority.encode()) != digest:
                raise JoinRefused(
                    f"the cluster at {host} is not the one that the token is for: copy the "
                    "address and the token from the file 'join' of the cluster"
                )
            known = ssl.create_default_context(cadata=authority)
            wanted = {"secret": secret, "nodes": nodes, "address": address or own}
            joined, _ = await _ask(host, port, known, wanted)
            names: Sequence[str] = joined["nodes"]
            keys = {name: ec.generate_private_key(ec.SECP256R1()) for name in names}
            requests = {name: _certificate_request(name, key) for name, key in keys.items()}
            signed, _ = await _ask(host, port, known, {"secret": secret, "requests": requests})
    except (OSError, trio.TooSlowError, trio.BrokenResourceError, ValueError) as problem:
        raise JoinRefused(
            f"cannot connect to the cluster at {host}:{port}: {problem}; check that `kactors up` "
            "runs there with --address, and that no firewall blocks this port"
        ) from problem
    make_ignored_folder(data.pki)
    replace_file(data.pki / CA_CERTIFICATE, authority, mode=0o644)
    for name, key in keys.items():
        replace_file(data.pki / f"{name}.crt", signed["certificates"][name], mode=0o644)
        replace_file(data.pki / f"{name}.key", private_key_pem(key), mode=_MODE)
    IssuedTokens.save(data.pki, joined["tokens"])
    cluster = LiveSettings.from_json(joined["settings"])
    settings = attrs.evolve(cluster, here=tuple(names), peers=(peer,), address=address or own)
    if cluster.peers[0] != settings.address:
        data.later_join.touch()
    data.write_settings(settings)
    return settings


def _any_server() -> ssl.SSLContext:
    """Return a TLS context without verification, for a request whose answer is verified."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


async def _ask(
    host: str, port: int, context: ssl.SSLContext, question: dict[str, Any]
) -> tuple[dict[str, Any], tuple[str, str]]:
    """Send a request; return the answer, and the IP addresses of this end and the other."""
    raw = await trio.open_tcp_stream(host, port)
    ends = str(raw.socket.getsockname()[0]), str(raw.socket.getpeername()[0])
    stream = trio.SSLStream(raw, context, server_hostname=_SERVER, https_compatible=True)
    async with stream:
        await stream.send_all(json.dumps(question).encode() + b"\n")
        answer: dict[str, Any] = json.loads(await read_line(stream))
    if "problem" in answer:
        raise JoinRefused(f"the cluster refuses: {answer['problem']}")
    return answer, ends


def _certificate_request(name: str, key: ec.EllipticCurvePrivateKey) -> str:
    """Return a certificate request for a node."""
    certificate = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
        .sign(key, hashes.SHA256())
    )
    return certificate.public_bytes(serialization.Encoding.PEM).decode()
