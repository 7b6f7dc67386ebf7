"""NodeRestriction: limits what a kubelet can change to its own node and that node's pods.

Source: ``plugin/pkg/admission/noderestriction`` of Kubernetes.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from kactors.api.errors import NotFound
from kactors.api.meta import annotations_of, labels_of, name_of, namespace_of, owners_of, uid_of
from kactors.api.objects import Object, field, without
from kactors.api.validation.certificates import (
    MalformedCertificateRequest,
    parse_certificate_request,
)
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.authentication.user import node_of, node_user
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.node import LEASE_NAMESPACE, MIRROR_POD
from kactors.apiserver.authorization.pod_references import api_objects_of
from kactors.apiserver.backend import Backend

_RESTRICTED: Final = "node-restriction.kubernetes.io"


#: Labels of Kubernetes that kubelets may set on their node.
_KUBELET_LABELS: Final = (
    "kubernetes.io/hostname",
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "beta.kubernetes.io/arch",
    "beta.kubernetes.io/os",
    "beta.kubernetes.io/instance-type",
    "node.kubernetes.io/instance-type",
    "failure-domain.beta.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/region",
    "topology.kubernetes.io/zone",
    "topology.kubernetes.io/region",
)
_KUBELET_PREFIXES: Final = ("kubelet.kubernetes.io", "node.kubernetes.io")


#: Signers of certificates whose subject has to be the node.
_NODE_SIGNERS: Final = (
    "kubernetes.io/kubelet-serving",
    "kubernetes.io/kube-apiserver-client-kubelet",
)


_COMMON_NAME: Final = "2.5.4.3"
_AUDIENCE_VERB: Final = "request-serviceaccounts-token-audience"


#: Parts of itself that a node cannot change: by them it could attract pods, or be deleted.
_KEPT: Final = {
    "taints": ("spec", "taints"),
    "ownerReferences": ("metadata", "ownerReferences"),
}


#: The status fields that name the ResourceClaims which a pod's node may read.
_CLAIM_STATUSES: Final = {
    "resource claim statues": "resourceClaimStatuses",
    "extended resource claim status": "extendedResourceClaimStatus",
}


Check = Callable[[AdmissionRequest, str], Awaitable[None]]


class NodeRestriction(Plugin):
    """The admission plugin NodeRestriction."""

    operations = (Operation.CREATE, Operation.UPDATE, Operation.DELETE)

    async def admit(self, request: AdmissionRequest) -> None:
        """Refuse a kubelet's request that concerns another node.

        Raises:
            Forbidden: the kubelet may not change the object.
            NotFound: the request refers to a pod that does not exist.
        """
        node = node_of(request.user)
        if not node:
            return
        checks: dict[tuple[str, str], Check] = {
            ("", "pods"): self._admit_pod,
            ("", "nodes"): self._admit_node,
            ("", "persistentvolumeclaims"): self._admit_claim,
            ("", "serviceaccounts"): self._admit_token,
            ("coordination.k8s.io", "leases"): _admit_lease,
            ("storage.k8s.io", "csinodes"): _admit_csi_node,
            ("resource.k8s.io", "resourceslices"): _slice,
            ("certificates.k8s.io", "certificatesigningrequests"): _certificate,
            ("certificates.k8s.io", "podcertificaterequests"): self._admit_pod_certificate,
        }
        check = checks.get((request.resource.group, request.resource.plural))
        if check is not None:
            await check(request, node)

    # Pods -------------------------------------------------------------------------------------

    async def _admit_pod(self, request: AdmissionRequest, node: str) -> None:
        match request.subresource, request.operation:
            case "", Operation.CREATE:
                await self._admit_mirror_pod(request, node)
            case "", Operation.DELETE:
                await self._bound_here(request, request.name, node, "delete")
            case "", _:
                raise request.refusal(
                    f'unexpected operation "{request.operation.value}", node "{node}" can only '
                    "create and delete mirror pods"
                )
            case "status", Operation.UPDATE:
                _admit_pod_status(request, node)
            case "eviction", Operation.CREATE:
                name = request.name or name_of(request.new)
                if not name:
                    raise request.refusal("could not determine pod from request data")
                await self._bound_here(request, name, node, "evict")
            case "eviction", _:
                raise request.refusal(f"unexpected operation {request.operation.value}")
            case "status", _:
                raise request.refusal(f'unexpected operation "{request.operation.value}"')
            case _:
                raise request.refusal(
                    f"unexpected pod subresource \"{request.subresource}\", only 'status' and "
                    "'eviction' are allowed"
                )

    async def _admit_pod_certificate(self, request: AdmissionRequest, node: str) -> None:
        """Refuse a PodCertificateRequest that does not match a pod of the node."""
        if request.operation is not Operation.CREATE:
            raise request.refusal(f"unexpected operation {request.operation.value}")
        spec: Object = request.new["spec"]
        if spec.get("nodeName") != node:
            raise request.refusal(
                f'PodCertificateRequest.Spec.NodeName="{spec.get("nodeName", "")}", which is not '
                f'the requesting node "{node}"'
            )
        named = {}
        for owner in ("node", "pod", "serviceAccount"):
            namespace = "" if owner == "node" else request.namespace
            name = spec.get(f"{owner}Name") or ""
            named[owner] = await _get(self.backend, owner.lower(), namespace, name)
            if uid_of(named[owner]) != spec.get(f"{owner}UID"):
                raise request.refusal(f'the {owner} "{name}" has another UID')
        pod, shown = named["pod"], f'pod "{request.namespace}/{spec["podName"]}"'
        signers = [
            field(source, "podCertificate", "signerName")
            for volume in field(pod, "spec", "volumes", default=())
            for source in field(volume, "projected", "sources", default=())
        ]
        if pod["spec"].get("nodeName") != node:
            fault = f'is not running on node "{node}" named in the PodCertificateRequest'
        elif MIRROR_POD in annotations_of(pod):
            fault = "is a mirror pod"
        elif pod["spec"].get("serviceAccountName") != spec["serviceAccountName"]:
            fault = "has another service account"
        elif (signer := spec.get("signerName", "")) not in signers:
            fault = f'does not mount a podCertificate projected volume for signer "{signer}"'
        else:
            return
        raise request.refusal(f"{shown} {fault}")

    async def _bound_here(
        self, request: AdmissionRequest, name: str, node: str, may_only: str
    ) -> None:
        """Refuse a request unless it is about a pod that is bound to the node."""
        pod = await self.find("pods", request.namespace, name)
        if pod is None:
            raise NotFound("pod", name)
        if field(pod, "spec", "nodeName") != node:
            node_text = node if may_only == "evict" else f'"{node}"'
            raise request.refusal(
                f"node {node_text} can only {may_only} pods with spec.nodeName set to itself"
            )

    async def _admit_mirror_pod(self, request: AdmissionRequest, node: str) -> None:
        pod = request.new
        may_only = f'node "{node}" can only create pods with'
        if MIRROR_POD not in annotations_of(pod):
            raise request.refusal(
                f'pod does not have "{MIRROR_POD}" annotation, node "{node}" can only create '
                "mirror pods"
            )
        if field(pod, "spec", "nodeName") != node:
            raise request.refusal(f"{may_only} spec.nodeName set to itself")
        owners = owners_of(pod)
        if len(owners) > 1:
            raise request.refusal(f"{may_only} a single owner reference set to itself")
        owner = owners[0] if owners else {}
        if (owner.get("apiVersion"), owner.get("kind"), owner.get("name")) != ("v1", "Node", node):
            raise request.refusal(f"{may_only} an owner reference set to itself")
        if not owner.get("controller"):
            raise request.refusal(f"{may_only} a controller owner reference set to itself")
        if owner.get("blockOwnerDeletion"):
            raise request.refusal(
                f'node "{node}" must not set blockOwnerDeletion on an owner reference'
            )
        node_object = await self.find("nodes", "", node)
        if node_object is None:
            raise NotFound("node", node)
        if owner.get("uid") != uid_of(node_object):
            raise request.refusal(
                f"node {node} UID mismatch: expected {owner.get('uid')} got {uid_of(node_object)}"
            )
        if references := api_objects_of(pod):
            raise request.refusal(f'node "{node}" can not create pods that reference {references}')

    # Nodes ------------------------------------------------------------------------------------

    async def _admit_node(self, request: AdmissionRequest, node: str) -> None:
        if request.name != node:
            raise request.refusal(f'node "{node}" is not allowed to modify node "{request.name}"')
        if request.object is None:
            return  # a node has no right to delete nodes, and needs no check here
        old: Object = request.old or {}
        source = field(request.new, "spec", "configSource")
        if source is not None and source != field(old, "spec", "configSource"):
            action = "update configSource to a new non-nil configSource"
            if request.old is None:
                action = "create pods with a non-nil configSource"
            raise request.refusal(f'node "{node}" is not allowed to {action}')
        if request.old is not None:
            for description, path in _KEPT.items():
                if (field(old, *path) or []) != (field(request.new, *path) or []):
                    raise request.refusal(f'node "{node}" is not allowed to modify {description}')
        wrong = ", ".join(_forbidden_labels(labels_of(request.new), labels_of(old)))
        if wrong and request.old is None:
            raise request.refusal(
                f'node "{node}" is not allowed to set the following labels: {wrong}'
            )
        if wrong:
            raise request.refusal(f"is not allowed to modify labels: {wrong}")

    # Others -----------------------------------------------------------------------------------

    async def _admit_claim(self, request: AdmissionRequest, node: str) -> None:
        if request.subresource != "status":
            raise request.refusal("may only update PVC status")
        if request.operation is not Operation.UPDATE:
            raise request.refusal(f'unexpected operation "{request.operation.value}"')
        if _apart_from_capacity(request.new) != _apart_from_capacity(request.existing):
            raise request.refusal(
                f'node "{node}" is not allowed to update fields other than status.quantity and '
                "status.conditions"
            )

    async def _admit_token(self, request: AdmissionRequest, node: str) -> None:
        if request.operation is not Operation.CREATE or request.subresource != "token":
            return
        bound = field(request.new, "spec", "boundObjectRef", default={})
        if (bound.get("apiVersion"), bound.get("kind")) != ("v1", "Pod") or not bound.get("name"):
            raise request.refusal("node requested token not bound to a pod")
        if not bound.get("uid"):
            raise request.refusal("node requested token with a pod binding without a uid")
        pod = await self.find("pods", request.namespace, bound["name"])
        if pod is None:
            raise NotFound("pod", bound["name"])
        if uid_of(pod) != bound["uid"]:
            raise request.refusal(
                f"the UID in the bound object reference ({bound['uid']}) does not match the UID in "
                "record. The object might have been deleted and then recreated"
            )
        if field(pod, "spec", "nodeName") != node:
            raise request.refusal(
                "node requested token bound to a pod scheduled on a different node"
            )
        await self._check_audience(request, pod)

    async def _check_audience(self, request: AdmissionRequest, pod: Object) -> None:
        """Refuse a token request for an audience that no volume of the pod requires."""
        audiences = field(request.new, "spec", "audiences", default=[])
        if len(audiences) > 1:
            raise request.refusal("node may only request 0 or 1 audiences")
        audience = audiences[0] if audiences else ""
        try:
            if await requires_audience(self.backend, pod, audience):
                return
        except NotFound as problem:
            raise request.refusal(f'error validating audience "{audience}": {problem}') from problem
        right = Attributes(
            request.user, _AUDIENCE_VERB, "", audience, request.namespace, request.name
        )
        if not self.backend.authorizer.allows(right):
            raise request.refusal(
                f'audience "{audience}" not found in pod spec volume, {request.user.name} is not '
                "authorized to request tokens for this audience"
            )


def _admit_pod_status(request: AdmissionRequest, node: str) -> None:
    old, new = request.existing, request.new
    if field(old, "spec", "nodeName") != node:
        raise request.refusal(
            f'node "{node}" can only update pod status for pods with spec.nodeName set to itself'  # noqa: S608
        )
    if labels_of(old) != labels_of(new):
        raise request.refusal(f'node "{node}" cannot update labels through pod status')
    for description, name in _CLAIM_STATUSES.items():
        if (field(old, "status", name) or []) != (field(new, "status", name) or []):
            raise request.refusal(f'node "{node}" cannot update {description}')


async def _admit_lease(request: AdmissionRequest, node: str) -> None:
    if request.namespace != LEASE_NAMESPACE:
        raise request.refusal(f'can only access leases in the "{LEASE_NAMESPACE}" system namespace')
    if _name_in(request) != node:
        raise request.refusal(
            "can only access node lease with the same name as the requesting node"
        )


async def _admit_csi_node(request: AdmissionRequest, node: str) -> None:
    if _name_in(request) != node:
        raise request.refusal("can only access CSINode with the same name as the requesting node")


async def _slice(request: AdmissionRequest, node: str) -> None:
    """Refuse to create or delete ResourceSlices of another node."""
    match request.operation:
        case Operation.CREATE:
            resource_slice, may_only = request.new, "create"
        case Operation.DELETE:
            resource_slice, may_only = request.existing, "delete"
        case _:
            return
    if field(resource_slice, "spec", "nodeName") != node:
        raise request.refusal(
            f"can only {may_only} ResourceSlice with the same NodeName as the requesting node"
        )


async def _certificate(request: AdmissionRequest, node: str) -> None:
    """Refuse a kubelet's request for a certificate of another node."""
    if request.operation is not Operation.CREATE:
        return
    if field(request.new, "spec", "signerName") not in _NODE_SIGNERS:
        return
    try:
        subject = parse_certificate_request(request.new).subject
    except MalformedCertificateRequest as problem:
        raise request.refusal(f"unable to parse csr: {problem}") from problem
    names = [
        attribute.value for attribute in subject if attribute.oid.dotted_string == _COMMON_NAME
    ]
    wanted = node_user(node).name
    if names[-1:] != [wanted]:
        raise request.refusal(f"can only create a node CSR with CN={wanted}")


def _name_in(request: AdmissionRequest) -> str:
    """Return the name of a request's object; for a new object, from its metadata."""
    return name_of(request.new) if request.operation is Operation.CREATE else request.name


def _forbidden_labels(new: dict[str, str], old: dict[str, str]) -> list[str]:
    changed = [key for key in {**old, **new} if old.get(key) != new.get(key)]
    return sorted(key for key in changed if is_forbidden_label(key))


def is_forbidden_label(key: str) -> bool:
    """Return whether a kubelet may not set a label on its node, such as a role."""
    owner = key.rpartition("/")[0]
    if _is_within_domain(owner, _RESTRICTED):
        return True
    if not (_is_within_domain(owner, "kubernetes.io") or _is_within_domain(owner, "k8s.io")):
        return False
    return key not in _KUBELET_LABELS and not any(
        _is_within_domain(owner, prefix) for prefix in _KUBELET_PREFIXES
    )


def _is_within_domain(owner: str, domain: str) -> bool:
    return owner == domain or owner.endswith(f".{domain}")


def _apart_from_capacity(claim: Object) -> Object:
    for path in (
        ("metadata", "resourceVersion"),
        ("metadata", "managedFields"),
        ("status", "capacity"),
        ("status", "conditions"),
        ("status", "allocatedResources"),
        ("status", "allocatedResourceStatuses"),
    ):
        claim = without(claim, *path)
    return claim


#: The CSI drivers that have replaced built-in kinds of volumes.
_DRIVERS: Final = {
    "awsElasticBlockStore": "ebs.csi.aws.com",
    "azureDisk": "disk.csi.azure.com",
    "azureFile": "file.csi.azure.com",
    "cinder": "cinder.csi.openstack.org",
    "gcePersistentDisk": "pd.csi.storage.gke.io",
    "portworxVolume": "pxd.portworx.com",
    "vsphereVolume": "csi.vsphere.vmware.com",
}


async def requires_audience(backend: Backend, pod: Object, audience: str) -> bool:
    """Return whether a volume of a pod requires a token for an audience.

    They stand in projected volumes, and in the CSIDrivers of the pod's volumes.

    Source: ``plugin/pkg/admission/noderestriction/admission.go`` of Kubernetes,
    `podReferencesAudience`; ``staging/src/k8s.io/csi-translation-lib/plugins``.

    Raises:
        NotFound: no volume requires it, and an object that the pod refers to does not exist.
    """
    problem: NotFound | None = None
    for volume in field(pod, "spec", "volumes", default=()):
        for source in field(volume, "projected", "sources", default=()):
            token = source.get("serviceAccountToken")
            if token is not None and (token.get("audience") or "") == audience:
                return True
        try:
            driver = await _driver_of(backend, pod, volume)
            if not driver:
                continue
            csi_driver = await _get(backend, "csidriver", "", driver, group="storage.k8s.io")
        except NotFound as error:
            problem = problem or error
            continue
        for request in field(csi_driver, "spec", "tokenRequests", default=()):
            if (request.get("audience") or "") == audience:
                return True
    if problem is not None:
        raise problem
    return False


async def _driver_of(backend: Backend, pod: Object, volume: Object) -> str:
    """Return the CSI driver of a pod's volume, also behind a claim; empty if it has none."""
    name = field(volume, "persistentVolumeClaim", "claimName")
    if field(volume, "ephemeral", "volumeClaimTemplate") is not None:
        name = f"{name_of(pod)}-{volume['name']}"
    if not name:
        return _csi_driver_of(volume)
    claim = await _get(backend, "persistentvolumeclaim", namespace_of(pod), name)
    bound = field(claim, "spec", "volumeName", default="")
    return _csi_driver_of(
        field(await _get(backend, "persistentvolume", "", bound), "spec", default={})
    )


def _csi_driver_of(source: Object) -> str:
    if driver := field(source, "csi", "driver"):
        return str(driver)
    return next((driver for kind, driver in _DRIVERS.items() if source.get(kind) is not None), "")


async def _get(
    backend: Backend, singular: str, namespace: str, name: str, *, group: str = ""
) -> Object:
    """Return an object, or raise `NotFound`."""
    resource = backend.registry.get(group, "v1", f"{singular}s")
    obj = await backend.find(resource, namespace, name) if name else None
    if obj is None:
        raise NotFound(singular, name, group=group)
    return obj
