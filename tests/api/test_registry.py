"""The registry: what is in it, and how it is found."""

import pytest

from kactors.api.errors import UnknownKind
from kactors.api.registry import REGISTRY, version_rank
from kactors.api.resource import VERBS, Resource, text_at

SERVED = """
v1 bindings Binding ns - create
v1 componentstatuses ComponentStatus cluster cs get,list
v1 configmaps ConfigMap ns cm
v1 endpoints Endpoints ns ep
v1 events Event ns ev
v1 limitranges LimitRange ns limits
v1 namespaces Namespace cluster ns create,delete,get,list,patch,update,watch
v1 nodes Node cluster no
v1 persistentvolumeclaims PersistentVolumeClaim ns pvc
v1 persistentvolumes PersistentVolume cluster pv
v1 pods Pod ns po
v1 podtemplates PodTemplate ns
v1 replicationcontrollers ReplicationController ns rc
v1 resourcequotas ResourceQuota ns quota
v1 secrets Secret ns
v1 serviceaccounts ServiceAccount ns sa
v1 services Service ns svc
ADM mutatingadmissionpolicies MutatingAdmissionPolicy cluster
ADM mutatingadmissionpolicybindings MutatingAdmissionPolicyBinding cluster
ADM mutatingwebhookconfigurations MutatingWebhookConfiguration cluster
ADM validatingadmissionpolicies ValidatingAdmissionPolicy cluster
ADM validatingadmissionpolicybindings ValidatingAdmissionPolicyBinding cluster
ADM validatingwebhookconfigurations ValidatingWebhookConfiguration cluster
apiextensions.k8s.io/v1 customresourcedefinitions CustomResourceDefinition cluster crd,crds
apiregistration.k8s.io/v1 apiservices APIService cluster
apps/v1 controllerrevisions ControllerRevision ns
apps/v1 daemonsets DaemonSet ns ds
apps/v1 deployments Deployment ns deploy
apps/v1 replicasets ReplicaSet ns rs
apps/v1 statefulsets StatefulSet ns sts
authentication.k8s.io/v1 selfsubjectreviews SelfSubjectReview cluster - create
authentication.k8s.io/v1 tokenreviews TokenReview cluster - create
authorization.k8s.io/v1 localsubjectaccessreviews LocalSubjectAccessReview ns - create
authorization.k8s.io/v1 selfsubjectaccessreviews SelfSubjectAccessReview cluster - create
authorization.k8s.io/v1 selfsubjectrulesreviews SelfSubjectRulesReview cluster - create
authorization.k8s.io/v1 subjectaccessreviews SubjectAccessReview cluster - create
autoscaling/v1 horizontalpodautoscalers HorizontalPodAutoscaler ns hpa
autoscaling/v2 horizontalpodautoscalers HorizontalPodAutoscaler ns hpa
batch/v1 cronjobs CronJob ns cj
batch/v1 jobs Job ns
certificates.k8s.io/v1 certificatesigningrequests CertificateSigningRequest cluster csr
certificates.k8s.io/v1 clustertrustbundles ClusterTrustBundle cluster
certificates.k8s.io/v1 podcertificaterequests PodCertificateRequest ns
coordination.k8s.io/v1 leases Lease ns
discovery.k8s.io/v1 endpointslices EndpointSlice ns
events.k8s.io/v1 events Event ns ev
flowcontrol.apiserver.k8s.io/v1 flowschemas FlowSchema cluster
flowcontrol.apiserver.k8s.io/v1 prioritylevelconfigurations PriorityLevelConfiguration cluster
networking.k8s.io/v1 ingressclasses IngressClass cluster
networking.k8s.io/v1 ingresses Ingress ns ing
networking.k8s.io/v1 ipaddresses IPAddress cluster ip
networking.k8s.io/v1 networkpolicies NetworkPolicy ns netpol
networking.k8s.io/v1 servicecidrs ServiceCIDR cluster
node.k8s.io/v1 runtimeclasses RuntimeClass cluster
policy/v1 poddisruptionbudgets PodDisruptionBudget ns pdb
rbac.authorization.k8s.io/v1 clusterrolebindings ClusterRoleBinding cluster
rbac.authorization.k8s.io/v1 clusterroles ClusterRole cluster
rbac.authorization.k8s.io/v1 rolebindings RoleBinding ns
rbac.authorization.k8s.io/v1 roles Role ns
resource.k8s.io/v1 deviceclasses DeviceClass cluster
resource.k8s.io/v1 devicetaintrules DeviceTaintRule cluster
resource.k8s.io/v1 resourceclaims ResourceClaim ns
resource.k8s.io/v1 resourceclaimtemplates ResourceClaimTemplate ns
resource.k8s.io/v1 resourceslices ResourceSlice cluster
scheduling.k8s.io/v1 priorityclasses PriorityClass cluster pc
storage.k8s.io/v1 csidrivers CSIDriver cluster
storage.k8s.io/v1 csinodes CSINode cluster
storage.k8s.io/v1 csistoragecapacities CSIStorageCapacity ns
storage.k8s.io/v1 storageclasses StorageClass cluster sc
storage.k8s.io/v1 volumeattachments VolumeAttachment cluster
storage.k8s.io/v1 volumeattributesclasses VolumeAttributesClass cluster vac
storagemigration.k8s.io/v1 storageversionmigrations StorageVersionMigration cluster
"""
"""Version, plural, kind, scope, short names and verbs, unless all, of Kubernetes 1.37."""
METRICS = "metrics.k8s.io"
ADMISSION = "admissionregistration.k8s.io/v1"


def _line(resource: Resource) -> str:
    scope = "ns" if resource.namespaced else "cluster"
    line = f"{resource.api_version} {resource.plural} {resource.kind} {scope}"
    verbs = "" if resource.verbs == VERBS else ",".join(resource.verbs)
    names = ",".join(resource.short_names) or ("-" if verbs else "")
    return " ".join(part for part in (line, names, verbs) if part)


def test_every_kind_of_the_release_is_served_with_its_verbs() -> None:
    """The table is upstream's discovery; all namespaces cannot be deleted at once, for instance."""
    expected = SERVED.replace("ADM", ADMISSION).strip().splitlines()
    own = (
        resource for resource in REGISTRY.served() if resource.group != METRICS
    )  # of another server
    assert sorted(map(_line, own)) == sorted(expected)


def test_iteration_yields_what_is_stored_once() -> None:
    """Reviews are answered and forgotten; the older autoscaler is the newer one in other words."""
    stored = {resource.storage_prefix for resource in REGISTRY}
    assert len(stored) == len(REGISTRY)
    others = {
        f"{resource.api_version} {resource.kind}" for resource in {*REGISTRY.served()} - {*REGISTRY}
    }
    assert others >= {"autoscaling/v1 HorizontalPodAutoscaler", "events.k8s.io/v1 Event"}


@pytest.mark.parametrize("resource", tuple(REGISTRY), ids=lambda resource: resource.plural)
def test_every_entry_is_found(resource: Resource) -> None:
    """By path, by kind, by object, and by each name that a person may use."""
    assert REGISTRY.get(resource.group, resource.version, resource.plural) is resource
    assert REGISTRY.find(resource.group, resource.version, resource.plural) is resource
    assert REGISTRY.of_kind(resource.api_version, resource.kind) is resource
    assert REGISTRY.find_kind(resource.api_version, resource.kind) is resource
    obj = {"apiVersion": resource.api_version, "kind": resource.kind}
    assert REGISTRY.of_object(obj) is resource
    for word in (resource.kind, resource.plural, *resource.short_names, resource.qualified_name):
        assert REGISTRY.by_name(word) is resource
    assert resource.list_kind == resource.kind + "List"


def test_what_is_not_there() -> None:
    """The error says what was asked for."""
    assert REGISTRY.find("", "v1", "widgets") is None
    assert REGISTRY.find_kind("v1", "Widget") is None
    with pytest.raises(UnknownKind, match="widgets"):
        REGISTRY.get("", "v1", "widgets")
    with pytest.raises(UnknownKind, match="Widget"):
        REGISTRY.of_object({"apiVersion": "v1", "kind": "Widget"})
    with pytest.raises(UnknownKind, match="wg"):
        REGISTRY.by_name("wg")


def test_categories() -> None:
    """``all`` is what kubectl shows."""
    assert [resource.plural for resource in REGISTRY.in_category("all")] == [
        "pods", "replicationcontrollers", "services", "daemonsets", "deployments", "replicasets",
        "statefulsets", "horizontalpodautoscalers", "cronjobs", "jobs",
    ]  # fmt: skip


def test_storage_prefixes() -> None:
    """Objects are stored where upstream stores them."""
    prefixes = {resource.plural: resource.storage_prefix for resource in REGISTRY}
    assert prefixes["nodes"] == "minions"
    assert prefixes["services"] == "services/specs"
    assert prefixes["endpoints"] == "services/endpoints"
    assert prefixes["pods"] == "pods"


def test_subresources() -> None:
    """A subresource is found by its name."""
    pods = REGISTRY.by_name("po")
    binding = pods.subresource("binding")
    assert binding is not None
    assert binding.verbs == ("create",)
    assert pods.subresource("scale") is None
    assert REGISTRY.by_name("sts").subresource("scale") is not None


def test_field_labels_of_pods() -> None:
    """The fields of a pod that can be selected are text, empty where they are missing."""
    pod = {
        "metadata": {"name": "p", "namespace": "ns"},
        "spec": {"nodeName": "n", "hostNetwork": True},
        "status": {"podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]},
    }
    fields = REGISTRY.by_name("po").fields_of(pod)
    assert fields["metadata.name"] == "p"
    assert fields["metadata.namespace"] == "ns"
    assert fields["spec.nodeName"] == "n"
    assert fields["spec.hostNetwork"] == "true"
    assert fields["status.podIPs"] == ""
    assert fields["status.phase"] == ""


def test_field_labels_with_defaults() -> None:
    """Numbers and truth values that are missing are 0 and false."""
    assert REGISTRY.by_name("no").fields_of({})["spec.unschedulable"] == "false"
    assert (
        REGISTRY.by_name("jobs").fields_of({"status": {"succeeded": 3}})["status.successful"] == "3"
    )
    event = {"source": {}, "reportingComponent": "kubelet"}
    assert REGISTRY.by_name("ev").fields_of(event)["source"] == "kubelet"
    assert text_at("a", "b")({"a": 1}) == ""


def test_versions_may_have_the_number_zero() -> None:
    order = ["v1", "v0", "v1beta0", "v1alpha1", "other"]
    assert sorted(order, key=version_rank) == order
