"""Whoever writes fields that a write cannot change does not own them.

Source: `GetResetFields` of all strategies of Kubernetes, 62 of them; those that are as most others
are counted, those that are not stand here.
"""

import pytest

from kactors.api.registry import REGISTRY
from kactors.apiserver.registry.field_manager import reset_fields

PLAIN = {
    "persistentvolumes", "persistentvolumeclaims", "namespaces", "nodes", "resourcequotas",
    "services", "replicationcontrollers", "daemonsets.apps", "replicasets.apps",
    "statefulsets.apps", "horizontalpodautoscalers.autoscaling", "cronjobs.batch", "jobs.batch",
    "ingresses.networking.k8s.io", "poddisruptionbudgets.policy",
    "podcertificaterequests.certificates.k8s.io", "csinodes.storage.k8s.io",
}  # fmt: skip
WITH_METADATA = {
    "validatingadmissionpolicies.admissionregistration.k8s.io",
    "flowschemas.flowcontrol.apiserver.k8s.io",
    "prioritylevelconfigurations.flowcontrol.apiserver.k8s.io", "servicecidrs.networking.k8s.io",
    "resourceclaims.resource.k8s.io", "volumeattachments.storage.k8s.io",
    "customresourcedefinitions.apiextensions.k8s.io", "apiservices.apiregistration.k8s.io",
    "storageversionmigrations.storagemigration.k8s.io", "devicetaintrules.resource.k8s.io",
}  # fmt: skip
OTHERS = {
    ("pods", "status"): "metadata.deletionTimestamp metadata.ownerReferences spec",
    ("pods", "resize"): "",
    ("pods", "ephemeralcontainers"): "",
    ("namespaces", "finalize"): "status",
    ("deployments.apps", "status"): "metadata.labels spec",
    ("certificatesigningrequests.certificates.k8s.io", ""): "spec status",
    ("certificatesigningrequests.certificates.k8s.io", "status"): "spec status.conditions",
    ("certificatesigningrequests.certificates.k8s.io", "approval"): "spec status.certificate",
    ("configmaps", ""): "",
}
RESOURCES = {resource.qualified_name: resource for resource in REGISTRY}


def paths(name: str, subresource: str) -> str:
    """Return the fields that a write does not change."""
    found = reset_fields(RESOURCES[name], subresource)
    return " ".join(sorted(".".join(part[2:] for part in path) for path in found))


def test_most_kinds() -> None:
    """A write of the object leaves the status; one of the status, all else or the spec."""
    with_status = {name for name in RESOURCES if RESOURCES[name].strategy.has_status}
    special = {name for name, _ in OTHERS}
    assert with_status - special - PLAIN - WITH_METADATA == set()
    assert {paths(name, "") for name in PLAIN | WITH_METADATA} == {"status"}
    assert {paths(name, "status") for name in PLAIN} == {"spec"}
    assert {paths(name, "status") for name in WITH_METADATA} == {"metadata spec"}


@pytest.mark.parametrize(("name", "subresource"), OTHERS)
def test_other_writes(name: str, subresource: str) -> None:
    assert paths(name, subresource) == OTHERS[name, subresource]
