"""The differences between the API of Kubernetes 1.36 and 1.37."""

import pytest

from kactors.api.custom.rules import RULES, compile_rules
from kactors.api.errors import Invalid
from kactors.api.features import VALIDATED_MINOR
from kactors.api.objects import deep_copy, field
from kactors.api.registry import REGISTRY
from kactors.api.releases import internal_registry, later_fields, public_registry, warnings_in
from kactors.api.rest import before_update
from tests.api.kinds.objects import created

HINTS = "service.kubernetes.io/topology-aware-hints"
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
    create(36, "Deployment", volumes)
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


@pytest.mark.parametrize(
    ("kind", "path", "value"),
    [
        ("StatefulSet", "spec.updateStrategy.rollingUpdate.maxUnavailable", 2),
        ("CSIDriver", "spec.preventPodSchedulingIfMissing", True),
    ],
)
def test_1_36_drops_newer_fields_unless_the_stored_object_has_them(kind, path, value):
    def updated(old):
        new = deep_copy(newer)
        before_update(internal_registry(36).by_name(kind), new, old)
        return field(new, *path.split("."))

    older, newer = (create(minor, kind, (path, value)) for minor in (36, 37))
    assert field(older, *path.split(".")) is None
    assert (updated(older), updated(newer)) == (None, value)


CPU, MEMORY = {"cpu": "2"}, {"memory": "1Gi"}
BOTH = CPU | MEMORY


@pytest.mark.parametrize(
    ("own", "limits", "completed", "quality"),
    [
        (CPU, [{"cpu": "1", **MEMORY}], {"requests": BOTH, "limits": BOTH}, "Guaranteed"),
        (CPU, [{"cpu": "1"}, {}], {"requests": CPU}, "Burstable"),
        (MEMORY, [CPU], {"requests": BOTH, "limits": CPU}, "Burstable"),
    ],
)  # fmt: skip
def test_a_pod_gets_the_limits_that_all_containers_have_from_1_37(own, limits, completed, quality):
    containers = [
        {"name": f"c{index}", "image": "i", "resources": {"limits": amounts}}
        for index, amounts in enumerate(limits)
    ]
    changes = ("spec.resources", {"requests": dict(own)}), ("spec.containers", containers)
    assert create(36, "Pod", *changes)["spec"]["resources"] == {"requests": own}
    pod = create(37, "Pod", *changes)
    assert (pod["spec"]["resources"], pod["status"]["qosClass"]) == (completed, quality)


@pytest.mark.parametrize("subresource", ["", "resize"])
def test_a_client_that_drops_the_resources_of_a_pod_changes_nothing(subresource):
    old = create(37, "Pod", ("spec.resources", {"limits": dict(CPU)}))
    old["status"]["containerStatuses"] = [{"name": "c", "resources": {}, "state": {"running": {}}}]
    new = deep_copy(old)
    del new["spec"]["resources"]
    before_update(internal_registry(37).by_name("Pod"), new, old, subresource=subresource)
    assert new["spec"] == old["spec"]


def _list(items, kind, **more):
    return {"type": "array", "items": items, "x-kubernetes-list-type": kind, **more}


ITEM = {"type": "object", "properties": {"k": {"type": "integer"}}}
LISTS = {
    "numbers": _list({"type": "integer"}, "set"),
    "times": _list({"type": "string", "format": "date-time"}, "set"),
    "objects": _list(ITEM, "set"),
    "keyed": _list(ITEM, "map", **{"x-kubernetes-list-map-keys": ["k"]}),
}


@pytest.mark.parametrize(
    ("rule", "minor", "error"),
    [
        ("false", 34, 'spec: Invalid value: "object": failed rule'),
        ("false", 35, "spec: Invalid value: failed rule"),
        ("self.numbers == [1, 1]", 36, ""),
        ("self.numbers == [1, 1]", 37, "failed rule"),
        ("self.keyed == [self.keyed[0], self.keyed[0]]", 36, ""),
        ("self.keyed == [self.keyed[0], self.keyed[0]]", 37, "failed rule"),
        ("self.keyed + self.keyed == [self.keyed[1], self.keyed[0]]", 37, ""),
        ("self.numbers + [3, 3] == [3, 2, 1]", 37, ""),
        ("self.times == self.times && size(self.times + self.times) == 1", 37, ""),
        ("self.objects == self.objects", 37, "only supported on lists of scalar values"),
        ("size(self.objects + self.objects) == 2", 37, "only supported on lists of scalar values"),
    ],
)
def test_sets_and_keyed_lists_in_rules(rule, minor, error):
    items = [{"k": 1}, {"k": 2}]
    obj = {"numbers": [1, 2], "times": ["2020-01-01T00:00:00Z"], "objects": items, "keyed": items}
    schema = {"type": "object", "properties": LISTS, RULES: [{"rule": rule}]}
    token = VALIDATED_MINOR.set(minor)
    try:
        errors = compile_rules(schema, is_object=False).errors(obj, path="spec")
    finally:
        VALIDATED_MINOR.reset(token)
    assert [error in str(actual) for actual in errors] == ([True] if error else [])


def test_new_expressions_may_not_use_includes_yet():
    """Upstream accepts a function one release after the one that can evaluate it."""
    validations = ("spec.validations", [{"expression": "[1].includes(1)"}])
    with pytest.raises(Invalid, match="undeclared reference to 'includes'"):
        create(37, "ValidatingAdmissionPolicy", validations)


def test_init_containers_can_be_resized_from_1_36_on():
    init = {"name": "init", "image": "init", "resources": {"requests": {"cpu": "1"}}}
    old = create(35, "Pod", ("spec.initContainers", [init]))
    new = deep_copy(old)
    new["spec"]["initContainers"][0]["resources"]["requests"]["cpu"] = "2"
    before_update(internal_registry(36).by_name("Pod"), deep_copy(new), old, subresource="resize")
    with pytest.raises(Invalid, match="non-sidecar init containers are immutable"):
        before_update(internal_registry(35).by_name("Pod"), new, old, subresource="resize")


@pytest.mark.parametrize(
    ("resource", "spec", "is_used"),
    [
        ("pods", {"hostUsers": False}, True),
        ("jobs", {"backoffLimitPerIndex": 0}, True),
        ("jobs", {"ttlSecondsAfterFinished": 0}, True),
        ("pods", {"resources": {}, "schedulingGates": [], "hostUsers": None}, False),
        ("statefulsets", {"minReadySeconds": 0}, False),
        ("daemonsets", {"updateStrategy": {"rollingUpdate": {"maxSurge": 0}}}, False),
    ],
)
def test_false_and_zero_use_a_later_field_unless_they_are_its_default(resource, spec, is_used):
    assert any(later_fields(resource, {"spec": spec}, 20)) == is_used


@pytest.mark.parametrize(
    ("kind", "changes", "since"),
    [
        ("Service", [("spec.externalIPs", ["10.0.0.1"])], 36),
        ("Service", [("spec.trafficDistribution", "PreferClose")], 35),
        ("Service", [("metadata.annotations", {HINTS: "auto"})], 27),
        ("EndpointSlice", [("addressType", "FQDN"), ("endpoints", [])], 27),
    ],
)
def test_a_release_does_not_warn_of_later_deprecations(kind, changes, since):
    (warning,) = REGISTRY.by_name(kind).strategy.warnings(created(kind, *changes))
    assert (warnings_in(since - 1, [warning]), warnings_in(since, [warning])) == ((), (warning,))
