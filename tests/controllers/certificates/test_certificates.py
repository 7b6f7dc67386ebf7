"""Tests of certificate requests: rules of the signers, the certificate, and when they go."""

from base64 import b64decode, b64encode
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtensionOID, NameOID

from kactors.api.meta import is_true
from kactors.api.objects import Object, field, replaced
from kactors.api.times import format_time
from kactors.controllers.certificates.authority import SigningAuthority
from kactors.controllers.certificates.controllers import (
    ApprovingController,
    CleanerController,
    SigningController,
    expires_in,
    fault_of,
    is_own_client_of_node,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import at, make

KEY = Ed25519PrivateKey.from_private_bytes(bytes(32))
CLIENT = ("digital signature", "key encipherment", "client auth")
SERVER = ("digital signature", "server auth")
KUBELET = "kubernetes.io/kube-apiserver-client-kubelet"
SERVING = "kubernetes.io/kubelet-serving"
PERSON = "kubernetes.io/kube-apiserver-client"
NODE = ("system:node:n1", "system:nodes")
DNS, URI, MAIL = x509.DNSName("n1"), x509.UniformResourceIdentifier("a:b"), x509.RFC822Name("a@b")


def csr(name: str, organisation: str, *names: x509.GeneralName) -> x509.CertificateSigningRequest:
    """Return a request for a subject, with alternative names."""
    subject = [x509.NameAttribute(NameOID.COMMON_NAME, name)]
    if organisation:
        subject.append(x509.NameAttribute(NameOID.ORGANIZATION_NAME, organisation))
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name(subject))
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    return builder.sign(KEY, None)


def signing(request: x509.CertificateSigningRequest, signer: str, usages: tuple[str, ...],
            *conditions: str, **status: Any) -> Object:  # fmt: skip
    """Return a CertificateSigningRequest with these conditions, set an hour after the beginning."""
    now = format_time(at(3600))
    listed = [{"type": kind, "status": "True", "lastUpdateTime": now} for kind in conditions]
    spec = {
        "request": b64encode(request.public_bytes(Encoding.PEM)).decode(),
        "signerName": signer,
        "usages": list(usages),
        "username": "system:node:n1",
    }
    if listed:
        status["conditions"] = listed
    return make("certificates.k8s.io/v1", "CertificateSigningRequest", "csr", namespace=None,
                spec=spec, status=status)  # fmt: skip


@pytest.mark.parametrize(
    ("request_", "signer", "usages", "fault"),
    [
        (csr(*NODE), KUBELET, CLIENT, ""),
        (csr(*NODE), KUBELET, SERVER, "match [client auth digital signature key encipherment]"),
        (csr(*NODE, DNS), KUBELET, CLIENT, "DNS subjectAltNames are not allowed"),
        (csr("system:node:n1", "people"), KUBELET, CLIENT, "organization is not system:nodes"),
        (csr("n1", "system:nodes"), KUBELET, CLIENT, "does not begin with system:node:"),
        (csr(*NODE, DNS), SERVING, SERVER, ""),
        (csr(*NODE), SERVING, SERVER, "DNS or IP subjectAltName is required"),
        (csr(*NODE, DNS, URI), SERVING, SERVER, "URI subjectAltNames are not allowed"),
        (csr(*NODE, DNS, MAIL), SERVING, SERVER, "Email subjectAltNames are not allowed"),
        (csr("jane", "dev"), PERSON, CLIENT, ""),
        (csr("jane", "dev"), PERSON, ("client auth",), ""),
        (csr("jane", "dev"), PERSON, SERVER, "invalid usage for client certificate: server auth"),
        (csr("jane", "dev"), PERSON, CLIENT[:1], "missing required usage"),
        (csr("x", ""), "kubernetes.io/legacy-unknown", SERVER, ""),
    ],
)
def test_rules_of_the_signers(
    request_: x509.CertificateSigningRequest, signer: str, usages: tuple[str, ...], fault: str
) -> None:
    found = fault_of(signing(request_, signer, usages), request_)
    assert fault in found if fault else found == ""


def test_a_kubelet_renews_only_its_own_certificate() -> None:
    """The requester is the subject."""
    own, other = csr(*NODE), csr("system:node:n2", "system:nodes")
    assert is_own_client_of_node(signing(own, KUBELET, CLIENT), own)
    assert not is_own_client_of_node(signing(other, KUBELET, CLIENT), other)


class Signer(SigningController):
    """With an authority."""

    authority = SigningAuthority.from_seed(7)


def test_what_is_approved_is_signed() -> None:
    """The same again gives the same certificate; what breaks the rules fails, others wait.

    A request that cannot be read holds up nothing.
    """

    def played() -> dict[str, Object]:
        with ControlPlane() as plane:
            plane.run(Signer)
            rows = {
                "good": signing(csr("jane", "dev", DNS, URI), PERSON, CLIENT, "Approved"),
                "bad": signing(csr("jane", "dev"), PERSON, SERVER, "Approved"),
                "broken": replaced(
                    signing(csr("jane", "dev"), PERSON, CLIENT, "Approved"),
                    "eA==",
                    "spec",
                    "request",
                ),
                "waits": signing(csr("jane", "dev"), PERSON, CLIENT),
                "foreign": signing(csr("jane", "dev"), "example.com/x", CLIENT, "Approved"),
            }
            for name, request_object in rows.items():
                request_object["metadata"]["name"] = name
                plane.create("certificatesigningrequests", request_object)
            plane.settle()
            return plane.objects("certificatesigningrequests")

    found = played()
    assert [name for name, signing in found.items() if field(signing, "status", "certificate")] == [
        "good"
    ]
    assert [name for name, signing in found.items() if is_true(signing, "Failed")] == ["bad"]
    pem = b64decode(found["good"]["status"]["certificate"])
    certificate = x509.load_pem_x509_certificate(pem)
    certificate.verify_directly_issued_by(Signer.authority.certificate)
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    assert list(names.value) == [DNS]
    lifetime = certificate.not_valid_after_utc - certificate.not_valid_before_utc
    assert lifetime == timedelta(days=365)
    assert (
        field(played()["good"], "status", "certificate") == found["good"]["status"]["certificate"]
    )


def test_a_certificate_says_only_what_it_is_for() -> None:
    """TLS refuses one whose key has a usage without any."""
    authority = SigningAuthority.from_seed(7)
    now = datetime(2026, 1, 1, tzinfo=UTC)
    rows = {("client auth",): False, CLIENT: True}
    for usages, told in rows.items():
        text = authority.sign(csr("jane", "dev"), usages, serial=2, now=now,
                              lifetime=timedelta(days=1))  # fmt: skip
        certificate = x509.load_pem_x509_certificate(text.encode())
        found = [extension.oid for extension in certificate.extensions]
        assert (ExtensionOID.KEY_USAGE in found) == told


def test_requests_go_in_time() -> None:
    """Those that wait for a decision or a certificate go after a day, others after an hour."""
    request = csr("jane", "dev")
    assert expires_in(signing(request, PERSON, CLIENT), at(0)) == 24 * 3600
    assert expires_in(signing(request, PERSON, CLIENT, "Denied"), at(3600)) == 3600
    assert expires_in(signing(request, PERSON, CLIENT, "Approved"), at(7200)) == 23 * 3600
    with ControlPlane() as plane:
        plane.run(CleanerController)
        plane.create("certificatesigningrequests", signing(request, PERSON, CLIENT, "Denied"))
        now_s = plane.world.hosts["kcm"].machine.clock.wall_ns() // 10**9
        plane.settle(max(0.0, at(7200) / 10**9 - now_s) + 10.0)
        assert plane.objects("certificatesigningrequests") == {}


@pytest.mark.parametrize(("asked", "minutes"), [(10, 10), (479, 479), (480, 475)])
def test_only_the_end_of_a_long_certificate_is_backdated(asked: int, minutes: int) -> None:
    now, lifetime = datetime(2026, 1, 1, tzinfo=UTC), timedelta(minutes=asked)
    text = Signer.authority.sign(csr(*NODE), CLIENT, serial=2, now=now, lifetime=lifetime)
    end = x509.load_pem_x509_certificate(text.encode()).not_valid_after_utc
    assert end - now == timedelta(minutes=minutes)


def test_a_kubelet_that_gets_its_permission_late_is_approved() -> None:
    rights: set[str] = set()

    class Approver(ApprovingController):
        async def _is_requester_allowed(self, signing: Object, right: str) -> bool:
            del signing
            return right in rights

    with ControlPlane() as plane:
        plane.run(Approver)
        plane.create("certificatesigningrequests", signing(csr(*NODE), KUBELET, CLIENT))
        for allowed in (False, True):
            plane.settle(5.0)
            assert any(sent.subresource == "approval" for sent in plane.all[0].requests) is allowed
            rights.add("nodeclient")
