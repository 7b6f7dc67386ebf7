"""The stand-in for cert-manager keeps Secrets and CA bundles as cert-manager does."""

from base64 import b64decode

from cryptography import x509

from kactors.cluster import SimulatedCluster
from kactors.cluster.cert_manager import CertManager, cert_manager_definitions
from kactors.cluster.topology import Topology


def made(version, kind, name, annotations=None, **fields):
    metadata = {"name": name, "annotations": annotations or {}}
    metadata |= {} if "Webhook" in kind else {"namespace": "default"}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def certificate(name, issuer="own", **spec):
    spec |= {"secretName": name, "issuerRef": {"name": issuer}}
    return made("cert-manager.io/v1", "Certificate", name, spec=spec)


def webhook(name, annotation, source):
    hook = {"name": "a.example.org", "sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hook["clientConfig"] = {"service": {"name": "a", "namespace": "default"}}
    version, kind = "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
    return made(version, kind, name, {f"cert-manager.io/{annotation}": source}, webhooks=[hook])


def parsed(secret):
    return x509.load_pem_x509_certificate(b64decode(secret["data"]["tls.crt"]))


def names_in(secret):
    names = parsed(secret).extensions.get_extension_for_class(x509.SubjectAlternativeName)
    return [str(name.value) for name in names.value]


def test_secrets_and_bundles_follow_their_certificates():
    allowed = {"annotations": {"cert-manager.io/allow-direct-injection": "true"}}
    with SimulatedCluster(Topology.of(1, 0, dns_replicas=0, detail="fast")) as cluster:
        cluster.wait_until_ready()
        cluster.apply(*cert_manager_definitions())
        cluster.world.run_for(3)
        cluster.run_controller(CertManager)
        cluster.apply(
            made("cert-manager.io/v1", "Issuer", "own", spec={"selfSigned": {}}),
            made("cert-manager.io/v1", "Issuer", "ca", spec={"ca": {"secretName": "root"}}),
            made("v1", "Secret", "empty", stringData={"mine": "a"}),
            certificate("empty", dnsNames=["a"]),
            certificate("changed", dnsNames=["a"], secretTemplate={"labels": {"old": "a"}}),
            certificate("address", ipAddresses=["10.0.0.1"], secretTemplate=allowed),
            certificate("leaf", "ca", dnsNames=["a"]),
            certificate("root", isCA=True),
            certificate("waiting", "absent"),
            webhook("allowed", "inject-ca-from-secret", "default/address"),
            webhook("forbidden", "inject-ca-from-secret", "default/empty"),
            webhook("leaf", "inject-ca-from", "default/leaf"),
            webhook("cluster", "inject-apiserver-ca", "true"),
        )
        cluster.world.run_for(10)
        cluster.apply(certificate("changed", dnsNames=["a", "b"], secretTemplate={"labels": None}))
        cluster.world.run_for(10)
        secrets = {s["metadata"]["name"]: s for s in cluster.observer.objects("secrets", "default")}
        hooks = cluster.observer.objects("validatingwebhookconfigurations", "")
    bundles = {
        h["metadata"]["name"]: h["webhooks"][0]["clientConfig"].get("caBundle") for h in hooks
    }

    assert [names_in(secrets[name]) for name in ("empty", "changed", "address")] == [
        ["a"],
        ["a", "b"],
        ["10.0.0.1"],
    ]
    assert "mine" in secrets["empty"]["data"]
    assert "old" not in secrets["changed"]["metadata"]["labels"]
    assert "waiting" not in secrets
    parsed(secrets["leaf"]).verify_directly_issued_by(parsed(secrets["root"]))
    assert bundles["leaf"] == secrets["root"]["data"]["tls.crt"]
    assert (bundles["allowed"], bundles["forbidden"]) == (
        secrets["address"]["data"]["ca.crt"],
        None,
    )
    assert b"BEGIN CERTIFICATE" in b64decode(bundles["cluster"])
