"""Permitted and forbidden changes of stored objects."""

from typing import Any

import pytest

from kactors.api.errors import Invalid
from kactors.api.objects import Object, deep_copy
from kactors.api.registry import REGISTRY
from kactors.api.rest import before_update
from tests.api.kinds.objects import changed, created

C = "spec.containers.0"


def _updated(
    kind: str,
    changes: list[tuple[str, Any]],
    before: list[tuple[str, Any]] | None = None,
    *,
    status: bool = False,
) -> Object:
    """Return what is stored after an update of what was stored before."""
    old = changed(created(kind), *(before or []))
    new: Object = changed(old, *changes)
    before_update(REGISTRY.by_name(kind), new, old, status=status)
    return new


def _claim_template(size: str) -> list[tuple[str, Any]]:
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}}
    claim = {"metadata": {"name": "data"}, "spec": spec, "status": {}}
    return [("spec.volumeClaimTemplates", [claim])]


AVOIDED = "scheduler.alpha.kubernetes.io/preferAvoidPods"
REFUSED = [
    ("Node", [("metadata.annotations", {AVOIDED: '{"preferAvoidPods": [null, 1]}'})], [],
     "cannot unmarshal number"),
    ("Pod", [("spec.schedulingGates", [{}])], [], "found new scheduling gate ''"),
    ("StatefulSet", _claim_template("1G"), _claim_template("1Gi"), '{"storage":"1G"}'),
    ("Deployment", [("spec.template.spec.hostUsers", False)],
     [(f"spec.template.{C}.volumeDevices", [{"name": "v", "devicePath": "/d"}]),
      ("spec.template.spec.volumes", [{"name": "v", "persistentVolumeClaim": {"claimName": "a"}}])],
     "volumeDevices: Forbidden: when `hostUsers` is false"),
    ("Service", [("metadata.annotations", {"service.kubernetes.io/topology-aware-hints": "auto",
                                           "service.kubernetes.io/topology-mode": ""})], [],
     "when both are specified"),
    ("CSIStorageCapacity", [("nodeTopology", {})], [], "{}: field is immutable"),
    ("APIService", [("spec.caBundle", "YWJj")], [], '"3 bytes"'),
    ("APIService", [("spec.service", {"port": 70000})], [], "port is not valid"),
    ("APIService", [("spec.group", ...), ("spec.version", "v2")], [], "spec.group: Required"),
    ("Pod", [(f"{C}.command", ["x"])], [], "spec: Forbidden: pod updates may not change fields"),
    ("Pod", [("spec.nodeName", "n")], [], '+ "NodeName": "n"'),
    ("Pod", [("spec.containers", [])], [], "pod updates may not add or remove containers"),
    ("Pod", [(f"{C}.image", "")], [], "spec.containers[0].image: Required value"),
    ("Pod", [("spec.activeDeadlineSeconds", ...)], [("spec.activeDeadlineSeconds", 9)],
     "must not update from a positive integer to nil value"),
    ("Pod", [("spec.activeDeadlineSeconds", 10)], [("spec.activeDeadlineSeconds", 9)],
     "must be less than or equal to previous value"),
    ("Pod", [("spec.tolerations", [])], [("spec.tolerations", [{"operator": "Exists"}])],
     "existing toleration can not be modified except its tolerationSeconds"),
    ("Pod", [("spec.schedulingGates", [{"name": "b"}])],
     [("spec.schedulingGates", [{"name": "a"}])],
     "only deletion is allowed, but found new scheduling gate 'b'"),
    ("Pod", [("spec.activeDeadlineSeconds", -1)], [], "must be between 0 and 2147483647"),
    ("Pod", [(f"{C}.image", " a")], [], "must not have leading or trailing whitespace"),
    ("PersistentVolume", [("spec.nodeAffinity", ...)],
     [("spec.nodeAffinity", {"required": {"nodeSelectorTerms": [{"matchExpressions": [
         {"key": "a", "operator": "Exists"}]}]}})], "nodeAffinity: Invalid value"),
    ("Deployment", [("spec.selector.matchLabels", {"x": "y"}),
                    ("spec.template.metadata.labels", {"x": "y"})], [],
     "spec.selector: Invalid value: {\"matchLabels\":{\"x\":\"y\"}}: field is immutable"),
    ("StatefulSet", [("spec.serviceName", "other")], [], "field is immutable"),
    ("Job", [("spec.completions", 0)], [("spec.completions", ...)], "0: field is immutable"),
    ("Job", [("spec.completions", 5)], [], "spec.completions: Invalid value: 5: field is immut"),
    ("Job", [("spec.template.spec.containers.0.image", "x")], [], "spec.template: Invalid value"),
    ("Job", [("spec.template.spec.containers.0.image", "x")], [("spec.suspend", True)],
     "spec.template.spec: Invalid value"),
    ("Job", [("spec.template.spec.affinity", {"podAffinity": {}})], [("spec.suspend", True)],
     "spec.template.spec: Invalid value"),
    ("Job", [("spec.template.spec.nodeSelector", {"a": "b"})],
     [("spec.suspend", True), ("status", {"active": 1})], "spec.template: Invalid value"),
    ("Job", [("spec.template.spec.nodeSelector", {"a": "b"})],
     [("spec.suspend", True), ("status", {"startTime": "2020-01-02T00:00:00Z"})],
     "spec.template: Invalid value"),
    ("Service", [("spec.clusterIP", "10.0.0.2")], [("spec.clusterIP", "10.0.0.1")],
     "may not change once set"),
    ("Service", [("spec.ipFamilies", ["IPv6"])],
     [("spec.clusterIP", "10.0.0.1"), ("spec.clusterIPs", ["10.0.0.1"]),
      ("spec.ipFamilies", ["IPv4"])], "is invalid: spec.clusterIPs[0]: Invalid value"),
    ("Service", [("spec.healthCheckNodePort", 30001)],
     [("spec.type", "LoadBalancer"), ("spec.externalTrafficPolicy", "Local"),
      ("spec.healthCheckNodePort", 30000)], "spec.healthCheckNodePort: Forbidden: fi"),
    ("ConfigMap", [("data", {"a": "c"})], [("immutable", True)],
     "data: Forbidden: field is immutable when `immutable` is set"),
    ("ConfigMap", [("immutable", False)], [("immutable", True)], "immutable: Forbidden"),
    ("Secret", [("type", "other")], [], "type: Invalid value: \"other\": field is immutable"),
    ("EndpointSlice", [("addressType", "IPv6"), ("endpoints.0.addresses", ["fd00::1"])], [],
     "addressType: Invalid value: null: field is immutable"),
    ("Node", [("spec.podCIDRs", ["10.1.0.0/24"])], [], "may not change podCIDR except"),
    ("PriorityClass", [("value", 11)], [], "value: Forbidden: may not be changed in an update."),
    ("PriorityClass", [("preemptionPolicy", "Never")], [], "preemptionPolicy: Invalid value"),
    ("ClusterRoleBinding", [("roleRef.name", "other")], [], "field is immutable"),
    ("PersistentVolume", [("spec.hostPath.path", "/x")], [], "spec.persistentvolumesource is imm"),
    ("PersistentVolumeClaim", [("spec.accessModes", ["ReadOnlyMany"])], [],
     "spec is immutable after creation except resources.requests"),
    ("PersistentVolumeClaim", [("spec.resources.requests.storage", "2Gi")], [],
     "spec is immutable after creation except resources.requests"),
    ("PersistentVolumeClaim", [("spec.resources.requests.storage", "1Mi")],
     [("status.phase", "Bound"), ("status.capacity", {"storage": "1Gi"})],
     "field can not be less than status.capacity"),
    ("PersistentVolumeClaim", [("spec.volumeName", "b")], [("spec.volumeName", "a")],
     "spec is immutable after creation except resources.requests"),
    ("StorageClass", [("parameters", {"a": "b"})], [],
     "parameters: Invalid value: null: field is immutable"),
    ("StorageClass", [("volumeBindingMode", "WaitForFirstConsumer")], [], "field is immutable"),
]  # fmt: skip


@pytest.mark.parametrize(
    ("kind", "changes", "before", "message"),
    REFUSED,
    ids=[f"{row[0]}-{row[3][:50]}" for row in REFUSED],
)
def test_refused(
    kind: str, changes: list[tuple[str, Any]], before: list[tuple[str, Any]], message: str
) -> None:
    with pytest.raises(Invalid) as caught:
        _updated(kind, changes, before)
    assert message in str(caught.value)


def _instance(label: str) -> dict[str, Any]:
    """Return the affinity to nodes of a kind whose name no label can have."""
    term = {"matchExpressions": [{"key": label, "operator": "In", "values": ["-1"]}]}
    return {"required": {"nodeSelectorTerms": [term]}}


ALLOWED = [
    ("StatefulSet", [*_claim_template("1073741824"), ("spec.replicas", 7)], _claim_template("1Gi")),
    ("Pod", [(f"{C}.image", "nginx:2")], []),
    ("Pod", [("spec.activeDeadlineSeconds", 8)], [("spec.activeDeadlineSeconds", 9)]),
    ("Pod", [("spec.tolerations", [{"key": "a", "operator": "Exists"}])], []),
    ("Pod", [("spec.schedulingGates", [])], [("spec.schedulingGates", [{"name": "a"}])]),
    ("Pod", [("spec.terminationGracePeriodSeconds", 1)],
     [("spec.terminationGracePeriodSeconds", -1)]),
    ("Pod", [("spec.nodeSelector", {"a": "b", "c": "d"})],
     [("spec.schedulingGates", [{"name": "a"}]), ("spec.nodeSelector", {"a": "b"})]),
    ("Pod", [("spec.affinity", {"nodeAffinity": {}})],
     [("spec.schedulingGates", [{"name": "a"}])]),
    ("Deployment", [("spec.template.spec.containers.0.image", "x")], []),
    ("StatefulSet", [("spec.replicas", 3), ("spec.updateStrategy.rollingUpdate.partition", 1)], []),
    ("Job", [("spec.parallelism", 0), ("spec.suspend", True)], []),
    ("Job", [("spec.template.spec.nodeSelector", {"a": "b"})], [("spec.suspend", True)]),
    ("Job", [("spec.template.spec.nodeSelector", {"a": "b"})],
     [("spec.suspend", True), ("spec.template.spec.nodeSelector", {"a": "a"})]),
    ("Job", [("spec.template.spec.affinity", {"nodeAffinity": {}}),
             ("spec.template.metadata.annotations", {"a": "b"})], [("spec.suspend", True)]),
    ("Job", [("spec.template.spec.containers.0.resources", {"requests": {"cpu": "2"}})],
     [("spec.suspend", True), ("status", {
         "startTime": "2020-01-02T00:00:00Z",
         "conditions": [{"type": "Suspended", "status": "True"}]})]),
    ("Job", [("spec.completions", 3), ("spec.parallelism", 3)],
     [("spec.completionMode", "Indexed"), ("spec.completions", 2), ("spec.parallelism", 2)]),
    ("Node", [("spec.providerID", "x"), ("spec.unschedulable", True)], []),
    ("PersistentVolumeClaim", [("spec.volumeName", "v"), ("spec.storageClassName", "s")], []),
    ("PersistentVolumeClaim", [("spec.resources.requests.storage", "2Gi")],
     [("status.phase", "Bound"), ("spec.volumeName", "v")]),
    ("PersistentVolumeClaim", [("spec.resources.requests.storage", "2Gi")],
     [("status.phase", "Bound"), ("spec.volumeName", "v"),
      ("spec.dataSource", {"apiGroup": "^a", "kind": "Foo", "name": "f"})]),
    ("PersistentVolume", [("spec.nodeAffinity", _instance("node.kubernetes.io/instance-type"))],
     [("spec.nodeAffinity", _instance("beta.kubernetes.io/instance-type"))]),
    ("Service", [("spec.ports.0.port", 81)],
     [("spec.type", "LoadBalancer"), ("spec.externalTrafficPolicy", "Cluster"),
      ("spec.allocateLoadBalancerNodePorts", True), ("metadata.annotations", {
         "service.beta.kubernetes.io/load-balancer-source-ranges": "010.0.0.0/8"})]),
    ("ConfigMap", [("immutable", True), ("data", {"a": "z"})], []),
]  # fmt: skip


@pytest.mark.parametrize(("kind", "changes", "before"), ALLOWED)
def test_allowed(kind: str, changes: list[tuple[str, Any]], before: list[tuple[str, Any]]) -> None:
    """Mutable fields are stored as sent, as a new generation where the kind has generations."""
    new = _updated(kind, changes, before)
    assert changed(new, *changes) == new
    counted = REGISTRY.by_name(kind).strategy.has_generation
    assert new["metadata"].get("generation") == (2 if counted else None)


def test_annotations_of_deployments_are_a_generation() -> None:
    assert _updated("Deployment", [("metadata.annotations", {"a": "b"})])["metadata"][
        "generation"] == 2  # fmt: skip
    assert _updated("Deployment", [("metadata.labels", {"a": "b"})])["metadata"]["generation"] == 1


STATUSES = [
    ("Job", [("status.failedIndexes", "")], [], "cannot set non-null failedIndexes"),
    # Comparing each interval with each other would take many minutes.
    ("Job", [("status.completedIndexes", ",".join(map(str, range(0, 30_001, 2)))),
             ("status.failedIndexes", ",".join(map(str, range(1, 30_000, 2))) + "-30001")],
     [("spec.completions", 40_000)], "overlap at index: 30000"),
    ("Pod", [("status.hostIP", "10.0.0.2")],
     [("status.hostIP", "10.0.0.1"), ("status.hostIPs", [{"ip": "10.0.0.1"}])],
     "must be equal to `hostIP`"),
    ("APIService", [("status.conditions", [{"type": "A"}])], [], "[0].status: Unsupported value"),
    ("Pod", [("status.qosClass", "Guaranteed")], [], "status.qosClass: Invalid value"),
    ("Pod", [("status.nominatedNodeName", "A")], [], "status.nominatedNodeName: Invalid value"),
    ("Pod", [("status.containerStatuses", [{"name": "c", "state": {"running": {}}}])],
     [("spec.restartPolicy", "Never"),
      ("status.containerStatuses", [{"name": "c", "state": {"terminated": {"exitCode": 0}}}])],
     "status.containerStatuses[0].state: Forbidden: may not be transitioned to non-terminated"),
    ("Namespace", [("status.phase", "Terminating")], [], "may only be 'Active' if"),
    ("Namespace", [], [("metadata.deletionTimestamp", "1970-01-01T00:00:00Z")],
     "may only be 'Terminating' if"),
    ("Deployment", [("status", {"replicas": 1, "readyReplicas": 2})], [],
     "status.readyReplicas: Invalid value: 2: cannot be greater than status.replicas"),
    ("ReplicaSet", [("status", {"replicas": 2, "availableReplicas": 1})], [],
     "status.availableReplicas: Invalid value: 1: cannot be greater than readyReplicas"),
    ("StatefulSet", [("status", {"replicas": -1})], [], "status.replicas: Invalid value: -1"),
    ("DaemonSet", [("status", {"numberReady": -1})], [], "status.numberReady: Invalid value: -1"),
    ("Deployment", [("status", {})], [("status", {"collisionCount": 1})], "cannot be decremented"),
    ("Deployment", [("status", {})], [("status", {"collisionCount": 0})], "cannot be decremented"),
]  # fmt: skip


@pytest.mark.parametrize(("kind", "changes", "before", "message"), STATUSES)
def test_refused_of_the_status(
    kind: str, changes: list[tuple[str, Any]], before: list[tuple[str, Any]], message: str
) -> None:
    with pytest.raises(Invalid) as caught:
        _updated(kind, changes, before, status=True)
    assert message in str(caught.value)


RULE = {"exitCodes": {"operator": "In", "values": [42]}}


@pytest.mark.parametrize(
    ("own", "exit_code", "allowed"),
    [
        ({}, 42, False),
        ({"restartPolicy": "Always"}, 0, True),
        ({"restartPolicy": "OnFailure"}, 0, False),
        ({"restartPolicy": "OnFailure"}, 1, True),
        ({"restartPolicy": "Never", "restartPolicyRules": [{"action": "Restart", **RULE}]}, 42,
         True),
        ({"restartPolicy": "Never", "restartPolicyRules": [{"action": "Restart", **RULE}]}, 1,
         False),
        ({"restartPolicy": "Never", "restartPolicyRules": [
            {"action": "RestartAllContainers", **RULE}]}, 1, True),
    ],
)  # fmt: skip
def test_a_container_runs_again_if_its_policy_or_a_rule_says_so(
    own: Object, exit_code: int, allowed: bool
) -> None:
    """The pod's own policy is Never; any end may be followed by a restart of all containers."""
    ended = [{"name": "c", "state": {"terminated": {"exitCode": exit_code}}}]
    before = [("spec.restartPolicy", "Never"), ("status.containerStatuses", ended),
              ("spec.containers.0.name", "c")]  # fmt: skip
    before += [(f"spec.containers.0.{name}", value) for name, value in own.items()]
    runs = [("status.containerStatuses", [{"name": "c", "state": {"running": {}}}])]
    if allowed:
        assert _updated("Pod", runs, before, status=True)
        return
    with pytest.raises(Invalid, match="may not be transitioned"):
        _updated("Pod", runs, before, status=True)


def test_the_status_of_a_pod() -> None:
    """A kubelet writes it; owners and class of service are kept for it."""
    before = [("metadata.ownerReferences", [
        {"apiVersion": "v1", "kind": "A", "name": "a", "uid": "u"}])]  # fmt: skip
    changes = [("status", {"phase": "Running"}), ("metadata.ownerReferences", []),
               ("spec.nodeName", "n")]  # fmt: skip
    new = _updated("Pod", changes, before, status=True)
    assert new["status"] == {"phase": "Running", "qosClass": "BestEffort"}
    assert new["metadata"]["ownerReferences"] == before[0][1]
    assert "nodeName" not in new["spec"]


def test_the_status_of_a_deployment() -> None:
    changes = [("status", {"replicas": 1}), ("metadata.labels", {"a": "b"})]
    new = _updated("Deployment", changes, status=True)
    assert new["status"] == {"replicas": 1}
    assert "labels" not in new["metadata"]
    labelled = _updated("Deployment", changes, [("metadata.labels", {"c": "d"})], status=True)
    assert labelled["metadata"]["labels"] == {"c": "d"}


def test_the_finalizers_of_a_namespace() -> None:
    """An update leaves them: they have a subresource of their own."""
    assert _updated("Namespace", [("spec", {})])["spec"] == {"finalizers": ["kubernetes"]}


ALLOCATED = {"clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"]}


def test_addresses_of_services_are_kept() -> None:
    """A client that does not know them does not lose them."""
    before = [(f"spec.{name}", value) for name, value in ALLOCATED.items()]
    new = _updated("Service", [("spec.clusterIP", ...), ("spec.clusterIPs", ...)], before)
    assert {name: new["spec"][name] for name in ALLOCATED} == ALLOCATED


def test_the_port_of_health_checks_is_kept() -> None:
    """As long as there are any: it goes with the policy that needs them."""
    before = [("spec.type", "LoadBalancer"), ("spec.externalTrafficPolicy", "Local"),
              ("spec.healthCheckNodePort", 30000)]  # fmt: skip
    for missing in (..., 0):
        kept = _updated("Service", [("spec.healthCheckNodePort", missing)], before)
        assert kept["spec"]["healthCheckNodePort"] == 30000
    without = _updated("Service", [("spec.externalTrafficPolicy", "Cluster")], before)
    assert "healthCheckNodePort" not in without["spec"]


def test_an_address_that_is_asked_for_stands_in_both_fields() -> None:
    before = [("spec.type", "ExternalName"), ("spec.externalName", "a.b")]
    changes = [("spec.type", "ClusterIP"), ("spec.clusterIP", "10.0.0.1")]
    assert _updated("Service", changes, before)["spec"]["clusterIPs"] == ["10.0.0.1"]


def test_addresses_go_with_the_type() -> None:
    """An external name needs none, and a service inside has no ports on the nodes."""
    before = [(f"spec.{name}", deep_copy(value)) for name, value in ALLOCATED.items()]
    changes = [("spec.type", "ExternalName"), ("spec.externalName", "a.b")]
    new = _updated("Service", changes, before)
    assert not {*ALLOCATED, "ipFamilies", "ipFamilyPolicy"} & new["spec"].keys()
    ported = [("spec.type", "NodePort"), ("spec.ports.0.nodePort", 30000),
              ("spec.externalTrafficPolicy", "Cluster")]  # fmt: skip
    inside = _updated("Service", [("spec.type", "ClusterIP")], ported)
    assert "nodePort" not in inside["spec"]["ports"][0]
    balanced = [("spec.type", "LoadBalancer"), ("spec.externalTrafficPolicy", "Cluster"),
                ("spec.allocateLoadBalancerNodePorts", True)]  # fmt: skip
    inside = _updated("Service", [("spec.type", "ClusterIP")], balanced)
    assert not {"externalTrafficPolicy", "allocateLoadBalancerNodePorts"} & inside["spec"].keys()
    kept = _updated("Service", [("spec.ports.0.nodePort", ...)], ported)
    assert kept["spec"]["ports"][0]["nodePort"] == 30000


def test_a_resize_cannot_change_claims() -> None:
    old = created("Pod", ("spec.resourceClaims", [{"name": "a", "resourceClaimName": "a"}]))
    new = changed(old, (f"{C}.resources.claims", [{"name": "a"}]))
    with pytest.raises(Invalid, match="only cpu and memory resources are mutable"):
        before_update(REGISTRY.by_name("Pod"), new, old, subresource="resize")
