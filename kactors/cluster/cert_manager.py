"""A stand-in for cert-manager, for operators that get their certificates from it.

It issues a Certificate once its Issuer is ready, and again when its spec or its Secret changes. It
injects CA bundles for the three annotations of cert-manager's CA injector. Unlike cert-manager, it
makes only Ed25519 keys, ignores ``duration``, renews nothing, and has no keystores,
CertificateRequests or Certificates for Ingresses. One authority of its own signs for all Issuers
but those of the type ``ca``, and for self-signed certificates that are not CAs.
"""

from base64 import b64encode
from collections.abc import Iterator
from functools import partial
from typing import Final

from kactors.api.errors import NotFound
from kactors.api.meta import annotations_of, generation_of, key_of, name_of, namespace_of
from kactors.api.objects import Object, deep_copy, field
from kactors.client import Controller
from kactors.client.resources import MERGE_PATCH, GroupVersionResource
from kactors.cluster.cert_manager_issuing import (
    GROUP,
    VALID_FROM,
    VALID_UNTIL,
    Signer,
    file_of,
    wanted_secret,
)
from kactors.controllers.certificates.authority import SigningAuthority

__all__ = ["GROUP", "CertManager", "cert_manager_definitions"]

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
#: The namespace in which cert-manager looks for the Secrets of ClusterIssuers.
_OWN_NAMESPACE: Final = "cert-manager"
_TIME: Final = "%Y-%m-%dT%H:%M:%SZ"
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
        authority = SigningAuthority.from_seed(_AUTHORITY_SEED)
        self._authority = Signer(authority.certificate, authority.key, authority.pem.encode())
        self._listers = {
            plural: self.observes(_resource_for(plural), partial(self._keys_for, plural)).lister
            for plural in (*_KINDS, *_INJECTED, "secrets")
        }

    def _keys_for(self, plural: str, obj: Object) -> Iterator[str]:
        """Yield the key of a changed object, and those of the objects that may depend on it."""
        if plural != "secrets":
            yield f"{plural} {key_of(obj)}"
        if plural in _INJECTED:
            return
        for other_plural in (*_KINDS, *_INJECTED):
            for other in self._listers[other_plural].list():
                if other_plural in _KINDS or any(
                    key.startswith(GROUP) for key in annotations_of(other)
                ):
                    yield f"{other_plural} {key_of(other)}"

    async def reconcile(self, key: str) -> None:
        """Reconcile one object; its key begins with the plural name of its kind."""
        plural, _, key = key.partition(" ")
        namespace, _, name = key.rpartition("/")
        obj = self._listers[plural].get(name, namespace)
        if obj is None:
            return
        objects = self.client.resource(_resource_for(plural))
        if plural in _INJECTED:
            if (injected := _with_ca_bundle(obj, await self._ca_bundle(obj))) != obj:
                await objects.update(injected)
            return
        is_certificate = plural == "certificates"
        problem = await self._fill_secret(obj) if is_certificate else self._problem_of(obj)
        condition = {
            "type": "Ready",
            "status": str(not problem),
            "reason": "Pending" if problem else "Ready",
        }
        condition |= {"message": problem} if problem else {}
        status: Object = {"conditions": [{**condition, "observedGeneration": generation_of(obj)}]}
        if is_certificate and not problem:
            status |= {"notBefore": f"{VALID_FROM:{_TIME}}", "notAfter": f"{VALID_UNTIL:{_TIME}}"}
        if not status.items() <= (obj.get("status") or {}).items():
            await objects.patch(
                name, {"status": status}, namespace, content_type=MERGE_PATCH, subresource="status"
            )

    async def _ca_bundle(self, obj: Object) -> bytes:
        """Return the CA that an object's annotations ask for; empty if there is none yet."""
        annotations = annotations_of(obj)
        if source := annotations.get(_INJECT):
            namespace, _, name = source.partition("/")
            if not source.islower():  # a variable that kustomize has not replaced
                return self._authority.root
            certificate = self._listers["certificates"].get(name, namespace) or {}
            name = field(certificate, "spec", "secretName") or ""
            return file_of(self._listers["secrets"].get(name, namespace), "ca.crt")
        if source := annotations.get(f"{_INJECT}-secret"):
            namespace, _, name = source.partition("/")
            secret = self._listers["secrets"].get(name, namespace) or {}
            is_allowed = annotations_of(secret).get(f"{GROUP}/allow-direct-injection") == "true"
            return file_of(secret, "ca.crt") if is_allowed else b""
        if annotations.get(f"{GROUP}/inject-apiserver-ca") == "true":
            root = await self.client.resource("configmaps").get("kube-root-ca.crt", "default")
            return str(root["data"]["ca.crt"]).encode()
        return b""

    def _ca_secret(self, issuer: Object) -> Object | None:
        name = field(issuer, "spec", "ca", "secretName") or ""
        return self._listers["secrets"].get(name, namespace_of(issuer) or _OWN_NAMESPACE)

    def _problem_of(self, issuer: Object) -> str:
        """Return why an Issuer is not ready; empty if it is."""
        name = field(issuer, "spec", "ca", "secretName")
        is_ready = not name or file_of(self._ca_secret(issuer), "tls.key")
        return "" if is_ready else f"the Secret {name} has no CA yet"

    async def _fill_secret(self, certificate: Object) -> str:
        """Bring a Certificate's Secret up to date; return why that cannot be done yet."""
        spec, namespace = certificate.get("spec") or {}, namespace_of(certificate)
        reference, signer = spec.get("issuerRef") or {}, self._authority
        if not spec.get("secretName"):
            return "it has no secretName"
        is_self_signed = False
        if reference and (reference.get("group") or GROUP) == GROUP:
            is_global = reference.get("kind") == "ClusterIssuer"
            issuers = self._listers["clusterissuers" if is_global else "issuers"]
            issuer = issuers.get(reference.get("name", ""), "" if is_global else namespace)
            if issuer is None or self._problem_of(issuer):
                return f"the issuer {reference.get('name')} is missing or not ready"
            signer = Signer.of_secret(self._ca_secret(issuer) or {}) or signer
            is_self_signed = bool(spec.get("isCA")) and "selfSigned" in (issuer.get("spec") or {})
        secrets = self.client.resource("secrets")
        try:
            secret, write = await secrets.get(spec["secretName"], namespace), secrets.update
        except NotFound:
            metadata = {"name": spec["secretName"], "namespace": namespace}
            secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata}
            secret, write = {**secret, "type": "kubernetes.io/tls"}, secrets.create
        # Two Certificates for one Secret would overwrite each other for ever.
        holder = annotations_of(secret).get(f"{GROUP}/certificate-name", name_of(certificate))
        other = self._listers["certificates"].get(holder, namespace) or {}
        if (
            holder != name_of(certificate)
            and field(other, "spec", "secretName") == spec["secretName"]
        ):
            return f"its Secret belongs to the Certificate {holder}"
        wanted = wanted_secret(certificate, secret, None if is_self_signed else signer)
        if wanted != secret:
            await write(wanted)
        return ""


def _with_ca_bundle(obj: Object, bundle: bytes) -> Object:
    if not bundle:
        return obj
    injected: Object = deep_copy(obj)
    clients = [webhook["clientConfig"] for webhook in injected.get("webhooks") or ()]
    clients.append(field(injected, "spec", "conversion", "webhook", "clientConfig"))
    clients.append(injected["spec"] if field(injected, "spec", "service") else None)
    for client in filter(None, clients):
        client["caBundle"] = b64encode(bundle).decode()
    return injected


def _resource_for(plural: str) -> GroupVersionResource | str:
    return GroupVersionResource(GROUP, "v1", plural) if plural in _KINDS else plural
