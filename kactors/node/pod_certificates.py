"""The files of the projected sources ``clusterTrustBundle`` and ``podCertificate``.

For a pod's certificate the kubelet makes a key, creates a PodCertificateRequest, and waits for a
signer, which is not part of Kubernetes. When the signer's time for a refresh has come, it does the
same with a new key.

Source: kubernetes pkg/kubelet/podcertificate/podcertificatemanager.go,
pkg/kubelet/clustertrustbundle/clustertrustbundle_manager.go.
"""

from base64 import b64encode
from typing import Final

import attrs
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from kactors.api.errors import ApiError
from kactors.api.labels import LabelSelector
from kactors.api.meta import labels_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.api.times import parse_time
from kactors.api.validation.pod_certificates import outcome_of
from kactors.api.validation.trust_bundles import pem_blocks
from kactors.client.errors import ClientError
from kactors.client.rest import Client
from kactors.node.errors import VolumeNotReady
from kactors.runtime.random import Random

PrivateKey = ed25519.Ed25519PrivateKey | ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
_REQUESTS: Final = "podcertificaterequests"
_CURVES: Final[dict[str, ec.EllipticCurve]] = {
    "ECDSAP256": ec.SECP256R1(),
    "ECDSAP384": ec.SECP384R1(),
    "ECDSAP521": ec.SECP521R1(),
}
_EXPONENT: Final = 65537


async def trust_bundle_files(client: Client, source: Object) -> dict[str, bytes]:
    """Return the file with the distinct certificates of the ClusterTrustBundles of a source.

    Raises:
        VolumeNotReady: no bundle matches and the source is not optional, or no apiserver answers.
    """
    name, signer = source.get("name"), source.get("signerName")
    chosen = f"metadata.name={name}" if name else f"spec.signerName={signer}"
    try:
        listed = await client.resource("clustertrustbundles").list(
            field_selector=chosen, revision=0
        )
    except (ApiError, ClientError) as problem:
        raise VolumeNotReady(f"ClusterTrustBundles could not be read: {problem}") from problem
    selector = LabelSelector.from_object(source.get("labelSelector"))
    bundles = [bundle for bundle in listed.items if name or selector.matches(labels_of(bundle))]
    if not bundles and not source.get("optional"):
        raise VolumeNotReady(
            f'ClusterTrustBundle "{name}" not found'
            if name
            else "combination of signerName and labelSelector matched zero ClusterTrustBundles"
        )
    blocks = (block for bundle in bundles for block in pem_blocks(bundle["spec"]["trustBundle"]))
    anchors = map(x509.load_der_x509_certificate, sorted({block.content for block in blocks}))
    pem = b"".join(anchor.public_bytes(serialization.Encoding.PEM) for anchor in anchors)
    return {source["path"]: pem}


def make_key(key_type: str, chance: Random | None) -> PrivateKey:
    """Return a new private key of a type such as ``ECDSAP256``.

    Args:
        chance: the source of a key that repeats with the seed; None for a secure key.
    """
    if key_type == "ED25519":
        if chance is None:
            return ed25519.Ed25519PrivateKey.generate()
        return ed25519.Ed25519PrivateKey.from_private_bytes(chance.randbytes(32))
    if key_type in _CURVES:
        curve = _CURVES[key_type]
        if chance is None:
            return ec.generate_private_key(curve)
        return ec.derive_private_key(chance.getrandbits(curve.key_size - 1) + 1, curve)
    bits = int(key_type.removeprefix("RSA"))
    if chance is None:
        return rsa.generate_private_key(_EXPONENT, bits)
    # OpenSSL takes no seed, so the primes are searched here, which takes a few seconds.
    p, q = _random_prime(bits // 2, chance), _random_prime(bits // 2, chance)
    d = pow(_EXPONENT, -1, (p - 1) * (q - 1))
    public = rsa.RSAPublicNumbers(_EXPONENT, p * q)
    return rsa.RSAPrivateNumbers(
        p, q, d, d % (p - 1), d % (q - 1), pow(q, -1, p), public
    ).private_key()


def _random_prime(bits: int, chance: Random) -> int:
    while True:
        number = chance.getrandbits(bits) | (3 << (bits - 2)) | 1
        is_plausible = number % _EXPONENT != 1 and all(number % odd for odd in range(3, 5000, 2))
        if is_plausible and pow(2, number - 1, number) == 1:
            return number


@attrs.define
class _Credentials:
    """The state of one source: the issued files, and the request that is under way."""

    key: bytes = b""
    chain: bytes = b""
    refresh_ns: int = 0
    next_key: bytes = b""
    request: str = ""
    refusal: str = ""


class PodCertificates:
    """Obtains and refreshes the certificates of the pods on one node.

    Args:
        chance: see `make_key`.
    """

    def __init__(self, client: Client, chance: Random | None) -> None:
        self._client = client
        self._chance = chance
        self._by_pod: dict[str, dict[str, _Credentials]] = {}

    def forget(self, uid: str) -> None:
        """Discard the keys of a pod."""
        self._by_pod.pop(uid, None)

    async def files(
        self, pod: Object, volume: str, source: Object, now_ns: int
    ) -> dict[str, bytes]:
        """Return the files of a source, after the next step towards a certificate if one is due.

        Raises:
            VolumeNotReady: no certificate has been issued yet, or the signer has refused one.
        """
        paths = [
            source.get(f"{name}Path") for name in ("credentialBundle", "key", "certificateChain")
        ]
        held = self._by_pod.setdefault(uid_of(pod), {}).setdefault(
            f"{volume} {paths}", _Credentials()
        )
        try:
            if held.request:
                await self._read_answer(pod, held)
            elif now_ns >= held.refresh_ns and not held.refusal:
                await self._request(pod, source, held)
        except (ApiError, ClientError) as problem:
            if not held.chain:
                raise VolumeNotReady(f"credential bundle is not issued yet: {problem}") from problem
        if held.refusal or not held.chain:
            raise VolumeNotReady(held.refusal or "credential bundle is not issued yet")
        contents = (held.key + held.chain, held.key, held.chain)
        return {path: content for path, content in zip(paths, contents, strict=True) if path}

    async def _request(self, pod: Object, source: Object, held: _Credentials) -> None:
        """Request a certificate for a pod."""
        namespace, resource = namespace_of(pod), self._client.resource
        account = await resource("serviceaccounts").get(
            pod["spec"].get("serviceAccountName") or "default", namespace
        )
        node = await resource("nodes").get(pod["spec"]["nodeName"], revision=0)
        key = make_key(source["keyType"], self._chance)
        stub = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(
            key,
            None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256(),
            ecdsa_deterministic=True if isinstance(key, ec.EllipticCurvePrivateKey) else None,
        )
        spec = {
            "signerName": source["signerName"],
            "maxExpirationSeconds": source.get("maxExpirationSeconds"),
            "unverifiedUserAnnotations": source.get("userAnnotations"),
            "stubPKCS10Request": b64encode(stub.public_bytes(serialization.Encoding.DER)).decode(),
        }
        for prefix, obj in (("pod", pod), ("serviceAccount", account), ("node", node)):
            spec |= {f"{prefix}Name": name_of(obj), f"{prefix}UID": uid_of(obj)}
        owner = {"apiVersion": "v1", "kind": "Pod", "name": name_of(pod), "uid": uid_of(pod)}
        meta = {"namespace": namespace, "generateName": "req-", "ownerReferences": [owner]}
        held.request = name_of(await resource(_REQUESTS).create({"metadata": meta, "spec": spec}))
        held.next_key = key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )

    async def _read_answer(self, pod: Object, held: _Credentials) -> None:
        # A node may only get requests that exist, so a list is the way to learn of a deletion.
        selector = f"spec.nodeName={pod['spec']['nodeName']},metadata.name={held.request}"
        listed = await self._client.resource(_REQUESTS).list(
            namespace_of(pod), field_selector=selector
        )
        for request in listed.items:
            outcome, status = outcome_of(request), request.get("status") or {}
            if not outcome:
                return
            if outcome == "Issued":
                held.key, held.chain = held.next_key, status["certificateChain"].encode()
                held.refresh_ns = parse_time(status["beginRefreshAt"])
            else:
                condition = status["conditions"][0]
                held.refusal = (
                    f"PodCertificateRequest was permanently {outcome.lower()}: "
                    f'reason="{condition["reason"]}" message="{condition["message"]}"'
                )
        held.request = ""
