"""A stand-in for cert-manager, for operators that get their certificates from it.

It fills the Secret of each Certificate, reports Certificates and Issuers as ready, and injects its
authority where ``cert-manager.io/inject-ca-from`` asks for it. One authority signs everything,
whatever an Issuer says; keys are Ed25519, and nothing is renewed.
"""

from base64 import b64encode
from datetime import UTC, datetime, timedelta
from functools import partial
from hashlib import sha256
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import NameOID

from kactors.api.errors import NotFound
from kactors.api.meta import annotations_of, is_true, key_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, deep_copy, field
from kactors.client import Controller
from kactors.client.resources import MERGE_PATCH, GroupVersionResource
from kactors.controllers.certificates.authority import SigningAuthority, key_from_seed

GROUP: Final = "cert-manager.io"
_VERSIONS: Final = ("v1", "v1beta1", "v1alpha3", "v1alpha2")
_KINDS: Final = {
    "certificates": "Certificate",
    "issuers": "Issuer",
    "clusterissuers": "ClusterIssuer",
}
_INJECTED: Final = (
    "mutatingwebhookconfigurations",
    "validatingwebhookconfigurations",
    "customresourcedefinitions",
    "apiservices",
)
_INJECT: Final = f"{GROUP}/inject-ca-from"
_OF_CERTIFICATE: Final = f"{GROUP}/certificate-name"
_READY: Final = {"status": {"conditions": [{"type": "Ready", "status": "True", "reason": "Ready"}]}}
_VALID_FROM: Final = datetime(2020, 1, 2, tzinfo=UTC)
_VALID_FOR: Final = timedelta(days=36_000)
_AUTHORITY_SEED: Final = -1


def cert_manager_definitions() -> tuple[Object, ...]:
    """Return definitions of Certificates, Issuers and ClusterIssuers that accept any fields."""
    anything = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    served = {"served": True, "schema": anything, "subresources": {"status": {}}}
    return tuple(
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{GROUP}"},
            "spec": {
                "group": GROUP,
                "names": {"plural": plural, "kind": kind},
                "scope": "Cluster" if kind == "ClusterIssuer" else "Namespaced",
                "versions": [
                    {"name": name, "storage": name == "v1", **served} for name in _VERSIONS
                ],
            },
        }
        for plural, kind in _KINDS.items()
    )


class CertManager(Controller):
    """A stand-in for cert-manager; the cluster needs `cert_manager_definitions`."""

    def setup(self) -> None:
        """Watch cert-manager's kinds, their Secrets, and objects that may need a CA bundle."""
        self._authority = SigningAuthority.from_seed(_AUTHORITY_SEED)
        self._listers = {
            plural: self.observes(_resource_for(plural), partial(_queue_keys, plural)).lister
            for plural in (*_KINDS, *_INJECTED)
        }
        self.observes("secrets", _certificate_keys)

    async def reconcile(self, key: str) -> None:
        """Reconcile one object; its key begins with the plural name of its kind."""
        plural, _, key = key.partition(" ")
        namespace, _, name = key.rpartition("/")
        obj = self._listers[plural].get(name, namespace)
        if obj is None:
            return
        objects = self.client.resource(_resource_for(plural))
        if plural in _INJECTED:
            if (injected := self._with_ca_bundle(obj)) != obj:
                await objects.update(injected)
            return
        if plural == "certificates" and field(obj, "spec", "secretName"):
            await self._fill_secret(obj)
        if not is_true(obj, "Ready"):
            await objects.patch(
                name, _READY, namespace, content_type=MERGE_PATCH, subresource="status"
            )

    def _with_ca_bundle(self, obj: Object) -> Object:
        if _INJECT not in annotations_of(obj):
            return obj
        injected: Object = deep_copy(obj)
        clients = [webhook["clientConfig"] for webhook in injected.get("webhooks") or ()]
        clients.append(field(injected, "spec", "conversion", "webhook", "clientConfig"))
        clients.append(injected["spec"] if field(injected, "spec", "service") else None)
        for client in filter(None, clients):
            client["caBundle"] = _base64_text(self._authority.pem)
        return injected

    async def _fill_secret(self, certificate: Object) -> None:
        secrets, name = self.client.resource("secrets"), certificate["spec"]["secretName"]
        try:
            await secrets.get(name, namespace_of(certificate))
        except NotFound:
            metadata = {
                "name": name,
                "namespace": namespace_of(certificate),
                "annotations": {_OF_CERTIFICATE: name_of(certificate)},
            }
            secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
            await secrets.create(
                {**secret, "type": "kubernetes.io/tls", "data": self._issue(certificate)}
            )

    def _issue(self, certificate: Object) -> dict[str, str]:
        """Return the data of a Certificate's Secret, which follow from its uid."""
        uid, spec = uid_of(certificate), certificate["spec"]
        key = key_from_seed(uid, _AUTHORITY_SEED)
        common_name = str(spec.get("commonName") or name_of(certificate)).encode()[:64]
        subject = x509.NameAttribute(NameOID.COMMON_NAME, common_name.decode(errors="ignore"))
        request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([subject]))
        names = [
            x509.DNSName(name) for name in map(str, spec.get("dnsNames") or ()) if name.isascii()
        ]
        if names:
            request = request.add_extension(x509.SubjectAlternativeName(names), critical=False)
        signed = self._authority.sign(
            request.sign(key, None),
            ["digital signature", "server auth", "client auth"],
            # Of fixed length, because the sizes of messages decide their timing.
            serial=1 << 64 | int.from_bytes(sha256(uid.encode()).digest()[:8]),
            now=_VALID_FROM,
            lifetime=_VALID_FOR,
        )
        private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
        files = {"ca.crt": self._authority.pem, "tls.crt": signed, "tls.key": private}
        return {name: _base64_text(text) for name, text in files.items()}


def _resource_for(plural: str) -> GroupVersionResource | str:
    return GroupVersionResource(GROUP, "v1", plural) if plural in _KINDS else plural


def _queue_keys(plural: str, obj: Object) -> tuple[str]:
    return (f"{plural} {key_of(obj)}",)


def _certificate_keys(secret: Object) -> tuple[str, ...]:
    name = annotations_of(secret).get(_OF_CERTIFICATE)
    return (f"certificates {namespace_of(secret)}/{name}",) if name else ()


def _base64_text(text: str) -> str:
    return b64encode(text.encode()).decode()
