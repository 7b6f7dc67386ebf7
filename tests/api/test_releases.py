"""The differences between the API of Kubernetes 1.36 and 1.37."""

import pytest

from kactors.api.errors import Invalid
from kactors.api.objects import field
from kactors.api.releases import internal_registry, public_registry
from tests.api.kinds.objects import created

OWNER = {"apiVersion": "v1", "kind": "Pod", "name": "p"}
QUEUE = {
    "type": "External",
    "external": {"metric": {"name": "queue"}, "target": {"type": "Value", "value": "1"}},
}


def create(minor, kind, *changes):
    return created(kind, *changes, registry=internal_registry(minor))


def test_four_kinds_are_new():
    old, new = ({resource.kind for resource in public_registry(minor)} for minor in (36, 37))
    assert old <= new
    assert new - old == {
        "ClusterTrustBundle",
        "DeviceTaintRule",
        "PodCertificateRequest",
        "StorageVersionMigration",
    }


@pytest.mark.parametrize(
    ("kind", "path", "values"),
    [
        ("StatefulSet", "spec.updateStrategy.rollingUpdate.maxUnavailable", [None, 1]),
        ("HorizontalPodAutoscaler", "metadata.generation", [None, 1]),
        ("CSIDriver", "spec.preventPodSchedulingIfMissing", [None, False]),
    ],
)
def test_defaults_follow_the_release(kind, path, values):
    assert [field(create(minor, kind), *path.split(".")) for minor in (36, 37)] == values


def test_autoscalers_may_have_zero_replicas_from_1_37():
    changes = ("spec.minReplicas", 0), ("spec.metrics", [QUEUE])
    create(37, "HorizontalPodAutoscaler", *changes)
    with pytest.raises(Invalid, match="greater than or equal to 1"):
        create(36, "HorizontalPodAutoscaler", *changes)


@pytest.mark.parametrize(
    ("minor", "message"),
    [(36, r"ownerReferences\.uid: Invalid value"), (37, r"ownerReferences\[0\]\.uid: Required")],
)
def test_errors_of_owners_follow_the_release(minor, message):
    with pytest.raises(Invalid, match=message):
        create(minor, "ConfigMap", ("metadata.ownerReferences", [OWNER]))


def test_templates_need_the_reference_of_an_image_volume_from_1_37():
    volumes = ("spec.template.spec.volumes", [{"name": "v", "image": {}}])
    with pytest.raises(Invalid, match=r"image\.reference: Required value"):
        create(37, "Deployment", volumes)


def test_csi_nodes_have_a_status_from_1_37():
    old, new = (public_registry(minor).by_name("csinodes").subresources for minor in (36, 37))
    assert (len(old), len(new)) == (0, 1)


@pytest.mark.parametrize(
    ("kind", "path", "value", "message"),
    [
        ("ClusterTrustBundle", "spec.trustBundle", "text", "at least one trust anchor"),
        ("ClusterTrustBundle", "spec.signerName", "example.com/s", "with prefix example.com:"),
        ("PodCertificateRequest", "spec.stubPKCS10Request", "AAAA", "a valid PKCS#10 CSR"),
        ("PodCertificateRequest", "spec.maxExpirationSeconds", 60, r"in the range \[3600,"),
        ("DeviceTaintRule", "spec.deviceSelector", {"device": "A"}, r"deviceSelector\.device"),
        ("StorageVersionMigration", "spec.resource.resource", "", "resource is required"),
    ],
)  # fmt: skip
def test_new_kinds_are_validated(kind, path, value, message):
    with pytest.raises(Invalid, match=message):
        create(37, kind, (path, value))
