"""Certificates that the cluster signs, and the audit log that names who has used them."""

import base64
import json
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from tests.kubectl.programs import PATIENCE, Program

pytestmark = [pytest.mark.slow, pytest.mark.live]


def request(name: str, namespace: str, *usages: str) -> tuple[str, bytes]:
    """Return a CertificateSigningRequest for dora of the devs, and her key."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "devs"),
            x509.NameAttribute(NameOID.COMMON_NAME, "dora"),
        ]
    )
    made = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(key, hashes.SHA256())
    pem = made.public_bytes(serialization.Encoding.PEM)
    spec = {
        "request": base64.b64encode(pem).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client",
        "usages": usages,
    }
    obj = {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"name": f"{name}-{namespace}"},
        "spec": spec,
    }
    private = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
    return json.dumps(obj), private


def test_an_approved_certificate_lets_its_user_in(
    kubectl: Program, namespace: str, tmp_path: Path, cluster: Path
) -> None:
    """As the name and the groups that it was requested for; the audit log has the approval."""
    made, key = request("dora", namespace, "client auth")
    name = f"dora-{namespace}"
    kubectl("create", "-f", "-", given=made)
    assert "Pending" in kubectl("get", "csr", name)
    assert "approved" in kubectl("certificate", "approve", name)
    lines = (cluster / "logs" / "audit.log").read_text().splitlines()
    (event,) = (event for event in map(json.loads, lines) if event["objectRef"]["name"] == name)
    assert (event["user"]["username"], event["verb"]) == ("kubernetes-admin", "update")
    assert event["userAgent"].startswith("kubectl/v1.37")
    assert event["sourceIPs"] == ["127.0.0.1"]
    kubectl("wait", f"csr/{name}", "--for=jsonpath={.status.certificate}", f"--timeout={PATIENCE}s")
    assert "Approved,Issued" in kubectl("get", "csr", name)
    certificate = kubectl("get", "csr", name, "-o", "jsonpath={.status.certificate}")
    user = {
        "client-certificate-data": certificate,
        "client-key-data": base64.b64encode(key).decode(),
    }
    config = json.loads(kubectl("config", "view", "--raw", "-o", "json"))
    config["users"] = [{"name": config["users"][0]["name"], "user": user}]
    path = tmp_path / "config"
    path.write_text(json.dumps(config))
    environment = {**kubectl.environment, "KUBECONFIG": str(path)}
    dora = Program(kubectl.path, environment, kubectl.options)
    assert "dora" in dora("auth", "whoami")
    kubectl("create", "rolebinding", "devs", "--clusterrole=view", "--group=devs")
    assert "kube-root-ca.crt" in dora("get", "configmaps")


def test_what_is_denied_or_wrong_gets_no_certificate(kubectl: Program, namespace: str) -> None:
    """The request says so."""
    made, _ = request("denied", namespace, "client auth")
    kubectl("create", "-f", "-", given=made)
    assert "denied" in kubectl("certificate", "deny", f"denied-{namespace}")
    assert "Denied" in kubectl("get", "csr", f"denied-{namespace}")
    made, _ = request("wrong", namespace, "server auth")
    kubectl("create", "-f", "-", given=made)
    kubectl("certificate", "approve", f"wrong-{namespace}")
    failed = ("--for=condition=Failed", f"--timeout={PATIENCE}s")
    kubectl("wait", f"csr/wrong-{namespace}", *failed)
