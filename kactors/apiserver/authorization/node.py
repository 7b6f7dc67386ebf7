"""The node authorizer: grants a kubelet access to its node, its pods and the objects they use.

Upstream keeps a graph from secrets, config maps, claims and volumes over pods to nodes. Here the
pods of a node are found by the index of the watch cache, and what they refer to is looked through:
a node has a hundred pods at most. Mirror pods, which a node makes itself, give it no rights.

Source: ``plugin/pkg/auth/authorizer/node/node_authorizer.go`` of Kubernetes, with
AuthorizeNodeWithSelectors.
"""

from collections.abc import Callable, Iterator
from typing import Final

from kactors.api.features import MINOR, enabled
from kactors.api.meta import annotations_of, namespace_of
from kactors.api.objects import Object, field
from kactors.apiserver.authentication.user import node_of
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.authorization.pod_references import (
    claims_of,
    config_maps_of,
    resource_claims_of,
    secrets_of,
    secrets_of_volume,
)
from kactors.apiserver.authorization.rbac import rule_allows
from kactors.apiserver.cache.watch_cache import Caches, WatchCache
from kactors.apiserver.cache.watchers import Scope
from kactors.apiserver.policy import node_rules
from kactors.interpreter import classes

LEASE_NAMESPACE: Final = "kube-node-lease"


#: An annotation of pods that kubelets make for the files of their node.
MIRROR_POD: Final = "kubernetes.io/config.mirror"
_READ: Final = ("get", "list", "watch")


#: Stands for a refusal without a reason.
_UNSAID: Final = "no reason"
_OWN: Final = ("get", "create", "update", "patch", "delete")


@classes.frozen
class NodeCaches:
    """The watch caches that relate objects to nodes.

    The caches of VolumeAttachments, ResourceSlices and PodCertificateRequests are optional.
    """

    pods: WatchCache
    claims: WatchCache
    volumes: WatchCache
    attachments: WatchCache | None = None
    slices: WatchCache | None = None
    certificates: WatchCache | None = None

    @classmethod
    def of(cls, caches: Caches) -> "NodeCaches":
        """Return the node authorizer's caches from all caches of a replica."""
        return cls(
            pods=caches.of("", "pods"),
            claims=caches.of("", "persistentvolumeclaims"),
            volumes=caches.of("", "persistentvolumes"),
            attachments=caches.of("storage.k8s.io", "volumeattachments"),
            slices=caches.of("resource.k8s.io", "resourceslices"),
            certificates=caches.of("certificates.k8s.io", "podcertificaterequests"),
        )


class NodeAuthorizer:
    """Authorizes requests of kubelets; has no opinion on other users."""

    def __init__(self, caches: NodeCaches, minor: int = MINOR) -> None:
        self._caches = caches
        self._rules = node_rules(minor)
        self._by_resource: dict[tuple[str, str], Callable[[str, Attributes], str]] = {
            ("", "secrets"): self._authorize_secret,
            ("", "configmaps"): self._read_related(config_maps_of),
            ("", "persistentvolumeclaims"): self._authorize_claim,
            ("", "persistentvolumes"): self._authorize_volume,
            ("", "serviceaccounts"): self._authorize_service_account,
            ("", "nodes"): self._authorize_node,
            ("", "pods"): self._authorize_pod,
            ("coordination.k8s.io", "leases"): _authorize_lease,
            ("storage.k8s.io", "csinodes"): _authorize_csi_node,
            ("storage.k8s.io", "volumeattachments"): self._authorize_attachment,
            ("resource.k8s.io", "resourceclaims"): self._authorize_resource_claim,
            ("resource.k8s.io", "resourceslices"): self._authorize_resource_slice,
        }
        if enabled("PodCertificateRequest", minor):
            requests = ("certificates.k8s.io", "podcertificaterequests")
            self._by_resource[requests] = self._authorize_certificate_request

    def decide(self, asked: Attributes) -> tuple[bool, str]:
        """Return whether the request is allowed, and the reason if a kubelet's is not."""
        node = node_of(asked.user)
        if not node:
            return False, ""
        decide = self._by_resource.get((asked.group, asked.resource))
        if decide is None:
            return any(rule_allows(rule, asked) for rule in self._rules), ""
        problem = decide(node, asked)
        return not problem, "" if problem == _UNSAID else problem

    # Each of the following returns why not; an empty text is "yes".

    def _read_related(
        self, names_of: Callable[[Object], Iterator[str]]
    ) -> Callable[[str, Attributes], str]:
        def authorize_read(node: str, asked: Attributes) -> str:
            if asked.verb not in _READ:
                return "can only read resources of this type"
            if asked.subresource:
                return "cannot read subresource"
            if not asked.namespace:
                return "can only read namespaced object of this type"
            return self._related(node, asked, names_of)

        return authorize_read

    def _related(
        self, node: str, asked: Attributes, names_of: Callable[[Object], Iterator[str]]
    ) -> str:
        """Return an error unless a pod of the node refers to the requested object."""
        if not asked.name:
            return "No Object name found"
        for pod in self._pods_on_node(node, asked.namespace):
            if asked.name in names_of(pod):
                return ""
        return _no_relationship_message(node)

    def _pods_on_node(self, node: str, namespace: str = "") -> Iterator[Object]:
        for entry in self._caches.pods.select(Scope(namespace, "", node)):
            if MIRROR_POD not in annotations_of(pod := entry.object):
                yield pod

    def _authorize_secret(self, node: str, asked: Attributes) -> str:
        problem = self._read_related(secrets_of)(node, asked)
        if problem and asked.name and problem == _no_relationship_message(node):
            wanted = (asked.namespace, asked.name)
            if any(wanted in secrets_of_volume(volume) for volume in self._volumes(node)):
                return ""
        return problem

    def _volumes(self, node: str) -> Iterator[Object]:
        """Yield the PersistentVolumes that pods of a node use."""
        for pod in self._pods_on_node(node):
            namespace = namespace_of(pod)
            for name in claims_of(pod):
                claim = self._caches.claims.get(namespace, name) if name else None
                volume = field(claim.object, "spec", "volumeName") if claim else None
                entry = self._caches.volumes.get("", volume) if volume else None
                if entry is None:
                    continue
                # Any claim can name a volume, so the volume must name the claim, too.
                bound = field(entry.object, "spec", "claimRef", default={})
                if (bound.get("namespace"), bound.get("name")) == (namespace, name):
                    yield entry.object

    def _authorize_claim(self, node: str, asked: Attributes) -> str:
        if asked.subresource == "status":
            if asked.verb not in {"update", "patch"}:
                return "can only get/update/patch this type"
        elif problem := _deny_unless_get(asked):
            return problem
        return self._related(node, asked, claims_of)

    def _authorize_volume(self, node: str, asked: Attributes) -> str:
        if problem := _deny_unless_get(asked):
            return problem
        entry = self._caches.volumes.get("", asked.name)
        claim = None if entry is None else field(entry.object, "spec", "claimRef")
        if claim is not None:
            for pod in self._pods_on_node(node, claim.get("namespace", "")):
                if claim.get("name") in claims_of(pod):
                    return ""
        return _no_relationship_message(node)

    def _authorize_resource_claim(self, node: str, asked: Attributes) -> str:
        return _deny_unless_get(asked) or self._related(node, asked, resource_claims_of)

    def _authorize_attachment(self, node: str, asked: Attributes) -> str:
        if problem := _deny_unless_get(asked):
            return problem
        return _named_node(self._caches.attachments, node, asked)

    def _authorize_service_account(self, node: str, asked: Attributes) -> str:
        if asked.verb == "get" and not asked.subresource:
            return self._read_related(_service_account_of)(node, asked)
        if asked.verb != "create" or not asked.name:
            return "can only create tokens for individual service accounts"
        if asked.subresource != "token":
            return "can only create token subresource of serviceaccount"
        return self._related(node, asked, _service_account_of)

    def _authorize_certificate_request(self, node: str, asked: Attributes) -> str:
        if asked.subresource:
            return "nodes may not access the status subresource of PodCertificateRequests"
        match asked.verb:
            case "create":
                return ""  # NodeRestriction narrows it to pods of the node
            case "get":
                cache = self._caches.certificates
                entry = None if cache is None else cache.get(asked.namespace, asked.name)
                return (
                    ""
                    if entry and entry.object["spec"]["nodeName"] == node
                    else _no_relationship_message(node)
                )
            case "list" | "watch" if asked.fields.required_value("spec.nodeName") == node:
                return ""
            case "list" | "watch":
                return "can only list/watch podcertificaterequests with nodeName field selector"
        return f"nodes may not {asked.verb} podcertificaterequests"

    def _authorize_resource_slice(self, node: str, asked: Attributes) -> str:
        if asked.subresource:
            return "cannot authorize ResourceSlice subresources"
        match asked.verb:
            case "create":
                return ""  # NodeRestriction narrows it to slices of the node
            case "get" | "update" | "patch" | "delete":
                return _named_node(self._caches.slices, node, asked)
            case "watch" | "list" | "deletecollection":
                if asked.fields.required_value("spec.nodeName") == node:
                    return ""
                return (
                    "can only list/watch/deletecollection resourceslices with nodeName field "
                    "selector"
                )
        return (
            "only the following verbs are allowed for a ResourceSlice: get, watch, list, create, "
            "update, patch, delete, deletecollection"
        )

    def _authorize_node(self, node: str, asked: Attributes) -> str:
        match asked.subresource, asked.verb:
            case ("", "create" | "update" | "patch") | ("status", "update" | "patch"):
                return ""  # NodeRestriction narrows it to the node itself
            case ("", "get" | "list" | "watch"):
                # By name, or by a field selector that names the one.
                name = asked.name or asked.fields.required_value("metadata.name")
                if name == node:
                    return ""
                if not name:
                    return f"node '{node}' cannot read all nodes, only its own Node object"
                return f"node '{node}' cannot read '{name}', only its own Node object"
        return _UNSAID

    def _authorize_pod(self, node: str, asked: Attributes) -> str:
        match asked.subresource, asked.verb:
            case (
                ("", "create" | "delete") | ("status", "update" | "patch") | ("eviction", "create")
            ):
                return ""  # NodeRestriction narrows it to pods of the node
            case ("", "list" | "watch") if asked.fields.required_value("spec.nodeName") == node:
                return ""
            case ("", "list" | "watch") if not asked.name:
                return "can only list/watch pods with spec.nodeName field selector"
            case ("", "get" | "list" | "watch"):
                entry = self._caches.pods.get(asked.namespace, asked.name)
                if entry is not None and entry.trigger == node:
                    return ""
                return _no_relationship_message(node)
        return _UNSAID


def _no_relationship_message(node: str) -> str:
    return f"no relationship found between node '{node}' and this object"


def _service_account_of(pod: Object) -> Iterator[str]:
    yield field(pod, "spec", "serviceAccountName", default="")


def _named_node(cache: WatchCache | None, node: str, asked: Attributes) -> str:
    """Return an error unless the requested object has the node as its ``spec.nodeName``."""
    if not asked.name:
        return "No Object name found"
    entry = None if cache is None else cache.get("", asked.name)
    if entry is not None and field(entry.object, "spec", "nodeName") == node:
        return ""
    return _no_relationship_message(node)


def _deny_unless_get(asked: Attributes) -> str:
    if asked.verb != "get":
        return "can only get individual resources of this type"
    return "cannot get subresource" if asked.subresource else ""


def _authorize_lease(node: str, asked: Attributes) -> str:
    if asked.verb not in _OWN:
        return "can only get, create, update, patch, or delete a node lease"
    if asked.namespace != LEASE_NAMESPACE:
        return f'can only access leases in the "{LEASE_NAMESPACE}" system namespace'
    if asked.verb != "create" and asked.name != node:
        return "can only access node lease with the same name as the requesting node"
    return ""


def _authorize_csi_node(node: str, asked: Attributes) -> str:
    if asked.verb not in _OWN:
        return "can only get, create, update, patch, or delete a CSINode"
    if asked.subresource:
        return "cannot authorize CSINode subresources"
    if asked.verb != "create" and asked.name != node:
        return "can only access CSINode with the same name as the requesting node"
    return ""
