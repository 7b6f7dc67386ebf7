"""The HTTP front end of the apiserver on a master."""

import json
import ssl
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache
from ipaddress import ip_address, ip_network
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from kactors.actors import World
from kactors.apiserver.authentication.user import User, account_of
from kactors.apiserver.config import SECURE_PORT
from kactors.apiserver.http.config import HttpFrontConfig, silent
from kactors.cluster.addresses import APISERVER, service_cidr
from kactors.cluster.plan import ActorPlan, Blueprint
from kactors.controllers.certificates.authority import BACKDATED, SigningAuthority, key_from_seed
from kactors.transport.endpoint import split_endpoint
from kactors.transport.envelope import Address
from kactors.transport.streams.tls import repeatable_server_context
lazy from kactors.apiserver.http.front import HttpFront

HTTP_FRONT = "kube-apiserver-http"
_NAME_MAX: Final = 64  # of a certificate's common name


def http_front(
    blueprint: Blueprint,
    host: str,
    endpoint: str,
    tls: ssl.SSLContext | None,
    log: Callable[[str], None] = silent,
    second_address: str = "",
    **options: Any,
) -> ActorPlan:
    """Return the plan of a master's HTTP front end, which listens at ``address:port``.

    It also listens on ``second_address`` if the machine has it; ``options`` are further fields of
    the `HttpFrontConfig`.
    """
    address, port = split_endpoint(endpoint)
    config = HttpFrontConfig(
        apiserver=Address(host, APISERVER),
        authority=blueprint.authority,
        minor=blueprint.topology.minor,
        address=address,
        port=port,
        tls=tls,
        log=log,
        second_address=second_address,
        **{"tokens": blueprint.tokens, **options},
    )
    return ActorPlan(HTTP_FRONT, lambda: HttpFront(config))


#: The name by which programs reach any of the apiservers, as pods do.
APISERVERS: Final = "kubernetes.default.svc"
#: All names of the apiservers' Service, and its port.
SERVICE_NAMES: Final = (
    "kubernetes",
    "kubernetes.default",
    APISERVERS,
    f"{APISERVERS}.cluster.local",
)
SERVICE_PORT: Final = 443
#: The environment variables with the apiservers' address in a pod.
IN_CLUSTER: Final = {
    "KUBERNETES_SERVICE_HOST": APISERVERS,
    "KUBERNETES_SERVICE_PORT": str(SERVICE_PORT),
    "KUBERNETES_SERVICE_PORT_HTTPS": str(SERVICE_PORT),
}


def serve_http(world: World, blueprint: Blueprint) -> None:
    """Add an HTTP and HTTPS front end to every apiserver of a simulated cluster."""
    masters = blueprint.topology.master_names
    names = world.network.tcp.names
    if names.hosts(APISERVERS) == masters:
        return
    signing = blueprint.signing
    ips = [str(ip_network(cidr)[1]) for cidr in service_cidr(blueprint.topology).split(",")]
    context = None if signing is None else cache(lambda: serving_context(signing, world.seed, ips))
    for master in masters:
        endpoint = f"0.0.0.0:{SECURE_PORT}"
        plan = http_front(
            blueprint, master, endpoint, None, optional_tls=context, second_port=SERVICE_PORT
        )
        world.hosts[master].deploy(plan.factory, HTTP_FRONT)
    for name in SERVICE_NAMES:
        names.add(name, *masters)


#: The directory of the service account's files in pods.
_ACCOUNT: Final = "/var/run/secrets/kubernetes.io/serviceaccount"


@contextmanager
def account_files(token: str, user: User, signing: SigningAuthority) -> Iterator[dict[str, str]]:
    """Write the files of a pod's service account, and delete them at the end of the context.

    Yields:
        Each file, by the path at which a pod has it.
    """
    namespace, _ = account_of(user.name) or ("default", "")
    texts = {"token": token, "ca.crt": signing.pem, "namespace": namespace}
    with TemporaryDirectory(prefix="kactors-") as directory:
        for name, text in texts.items():
            Path(directory, name).write_text(text, encoding="utf-8")
        yield {f"{_ACCOUNT}/{name}": str(Path(directory, name)) for name in texts}


def serving_context(
    signing: SigningAuthority,
    seed: int,
    ips: Iterable[str] = (),
    *,
    name: str = "kube-apiserver",
    dns_names: Iterable[str] = SERVICE_NAMES,
) -> ssl.SSLContext:
    """Return the TLS context of a server of a simulated cluster, by default of its apiservers.

    Args:
        ips: the addresses at which pods connect, such as those of the Service ``kubernetes``.
        name: the common name of the certificate.
    """
    key = key_from_seed(name.removeprefix("kube-"), seed)
    names = [*map(x509.DNSName, dns_names), *(x509.IPAddress(ip_address(ip)) for ip in ips)]
    request = (
        x509.CertificateSigningRequestBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name[:_NAME_MAX])]))
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(key, None)
    )
    valid = signing.certificate
    certificate = signing.sign(
        request,
        ["digital signature", "server auth"],
        serial=2,
        now=valid.not_valid_before_utc + BACKDATED,
        lifetime=valid.not_valid_after_utc - valid.not_valid_before_utc,
    )
    secret = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    context = repeatable_server_context(secret + certificate.encode())
    context.load_verify_locations(cadata=signing.pem)
    context.verify_mode = ssl.CERT_OPTIONAL
    context.set_alpn_protocols(["http/1.1"])
    return context


def kubeconfig(token: str, server: str = f"http://{APISERVERS}:{SECURE_PORT}") -> str:
    """Return the text of a kubeconfig with which a program reaches the apiservers."""
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "simulated", "cluster": {"server": server}}],
        "contexts": [{"name": "simulated", "context": {"cluster": "simulated", "user": "user"}}],
        "current-context": "simulated",
        "users": [{"name": "user", "user": {"token": token}}],
    }
    return json.dumps(config)


@contextmanager
def kubeconfig_file(token: str) -> Iterator[str]:
    """Write a kubeconfig file for programs, and delete it at the end of the context."""
    with TemporaryDirectory(prefix="kactors-") as directory:
        path = Path(directory, "kubeconfig")
        path.write_text(kubeconfig(token), encoding="utf-8")
        yield str(path)
