"""A small valid object of each kind, as a client would send it."""

import base64
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kactors.api.objects import Object, deep_copy, put
from kactors.api.registry import REGISTRY, Registry
from kactors.api.resource import Resource
from kactors.api.rest import before_create, fill_namespace, fill_system_fields
from kactors.api.schema import conform
from kactors.controllers.certificates.authority import SigningAuthority

__all__ = ["TEMPLATE", "VALID", "changed", "created", "received", "sent"]


def _request(encoding=serialization.Encoding.PEM) -> str:
    """Return a signing request as CertificateSigningRequests hold it."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(
        x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "u")])
    )
    request = builder.sign(ec.derive_private_key(7, ec.SECP256R1()), hashes.SHA256())
    return base64.b64encode(request.public_bytes(encoding)).decode()


REQUEST = _request()
_CONTAINER = {"name": "c", "image": "nginx:1"}
TEMPLATE: Object = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [_CONTAINER]}}
_SELECTED: Object = {"selector": {"matchLabels": {"app": "web"}}, "template": TEMPLATE}
_JOB: Object = {"template": {"spec": {"restartPolicy": "Never", "containers": [_CONTAINER]}}}
_ROLE_REF = {"kind": "ClusterRole", "name": "r"}
_BACKEND = {"service": {"name": "web", "port": {"number": 80}}}
_RULE = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
_WEBHOOK = {
    "name": "a.example.com",
    "sideEffects": "None",
    "admissionReviewVersions": ["v1"],
    "clientConfig": {"service": {"namespace": "ns", "name": "hook"}},
    "rules": [_RULE],
}
_CLAIM = {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "c.example.com"}}]}}
VALID: dict[str, Object] = {
    "ConfigMap": {"data": {"a": "b"}},
    "Endpoints": {"subsets": [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 80}]}]},
    "Event": {"involvedObject": {"kind": "Pod", "namespace": "ns", "name": "p"}, "reason": "r"},
    "Namespace": {},
    "Node": {"spec": {"podCIDR": "10.0.0.0/24", "podCIDRs": ["10.0.0.0/24"]},
             "status": {"capacity": {"cpu": "4", "memory": "8Gi", "pods": "110"}}},
    "PersistentVolume": {"spec": {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
                                  "hostPath": {"path": "/data"}}},
    "PersistentVolumeClaim": {"spec": {"accessModes": ["ReadWriteOnce"],
                                       "resources": {"requests": {"storage": "1Gi"}}}},
    "Pod": {"spec": {"containers": [_CONTAINER]}},
    "Secret": {"stringData": {"a": "b"}},
    "ServiceAccount": {},
    "Service": {"spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}},
    "DaemonSet": {"spec": _SELECTED},
    "Deployment": {"spec": _SELECTED},
    "ReplicaSet": {"spec": _SELECTED},
    "StatefulSet": {"spec": {**_SELECTED, "serviceName": "web"}},
    "CronJob": {"spec": {"schedule": "*/5 * * * *", "jobTemplate": {"spec": _JOB}}},
    "Job": {"spec": _JOB},
    "Lease": {"spec": {"holderIdentity": "me", "leaseDurationSeconds": 15}},
    "EndpointSlice": {"addressType": "IPv4", "endpoints": [{"addresses": ["10.0.0.1"]}],
                      "ports": [{"port": 80}]},
    "PodDisruptionBudget": {"spec": {"minAvailable": 1, "selector": {}}},
    "ClusterRole": {"rules": [{"verbs": ["get"], "nonResourceURLs": ["/healthz"]}]},
    "ClusterRoleBinding": {"roleRef": _ROLE_REF, "subjects": [{"kind": "User", "name": "u"}]},
    "Role": {"rules": [{"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}]},
    "RoleBinding": {"roleRef": _ROLE_REF,
                    "subjects": [{"kind": "ServiceAccount", "name": "a", "namespace": "ns"}]},
    "ControllerRevision": {"data": {"spec": {}}, "revision": 1},
    "PriorityClass": {"value": 10},
    "StorageClass": {"provisioner": "example.com/disk"},
    "LimitRange": {"spec": {"limits": [{"type": "Container", "max": {"cpu": "2"}}]}},
    "PodTemplate": {"template": TEMPLATE},
    "ReplicationController": {"spec": {"template": TEMPLATE}},
    "ResourceQuota": {"spec": {"hard": {"pods": "3", "requests.cpu": "2"}}},
    "APIService": {"spec": {"group": "example.com", "version": "v1", "groupPriorityMinimum": 10,
                            "versionPriority": 5}},
    "HorizontalPodAutoscaler": {"spec": {"maxReplicas": 3, "scaleTargetRef": {
        "apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}}},
    "CertificateSigningRequest": {"spec": {"request": REQUEST, "signerName": "example.com/s",
                                           "usages": ["client auth"]}},
    "IngressClass": {"spec": {"controller": "example.com/ingress"}},
    "Ingress": {"spec": {"defaultBackend": _BACKEND}},
    "IPAddress": {"spec": {"parentRef": {"resource": "services", "namespace": "ns", "name": "x"}}},
    "NetworkPolicy": {"spec": {"ingress": [{"ports": [{"port": 80}]}]}},
    "ServiceCIDR": {"spec": {"cidrs": ["10.0.0.0/24"]}},
    "CSIDriver": {},
    "CSINode": {"spec": {"drivers": [{"name": "d.example.com", "nodeID": "n",
                                      "topologyKeys": ["zone"]}]}},
    "CSIStorageCapacity": {"storageClassName": "slow", "capacity": "1Gi"},
    "VolumeAttachment": {"spec": {"attacher": "d.example.com", "nodeName": "n",
                                  "source": {"persistentVolumeName": "v"}}},
    "VolumeAttributesClass": {"driverName": "d.example.com", "parameters": {"iops": "100"}},
    "MutatingAdmissionPolicy": {"spec": {
        "matchConstraints": {"resourceRules": [_RULE]}, "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "ApplyConfiguration",
                       "applyConfiguration": {"expression": "Object{}"}}]}},
    "MutatingAdmissionPolicyBinding": {"spec": {"policyName": "p"}},
    "MutatingWebhookConfiguration": {"webhooks": [_WEBHOOK]},
    "ValidatingAdmissionPolicy": {"spec": {"matchConstraints": {"resourceRules": [_RULE]},
                                           "validations": [{"expression": "true"}]}},
    "ValidatingAdmissionPolicyBinding": {"spec": {"policyName": "p",
                                                  "validationActions": ["Deny"]}},
    "ValidatingWebhookConfiguration": {"webhooks": [_WEBHOOK]},
    "CustomResourceDefinition": {"spec": {
        "group": "example.com", "scope": "Namespaced", "names": {"plural": "boxes", "kind": "Box"},
        "versions": [{"name": "v1", "served": True, "storage": True,
                      "schema": {"openAPIV3Schema": {"type": "object"}}}]}},
    "RuntimeClass": {"handler": "runc"},
    "DeviceClass": {"spec": {}},
    "DeviceTaintRule": {"spec": {"taint": {"key": "k", "effect": "NoSchedule"}}},
    "ClusterTrustBundle": {"spec": {"trustBundle": SigningAuthority.from_seed(1).pem}},
    "PodCertificateRequest": {"spec": {
        "signerName": "example.com/s", "podName": "p", "podUID": "1", "serviceAccountName": "a",
        "serviceAccountUID": "2", "nodeName": "n", "nodeUID": "3",
        "stubPKCS10Request": _request(serialization.Encoding.DER)}},
    "StorageVersionMigration": {"spec": {"resource": {"group": "", "resource": "secrets"}}},
    "ResourceClaim": {"spec": _CLAIM},
    "ResourceClaimTemplate": {"spec": {"spec": _CLAIM}},
    "ResourceSlice": {"spec": {"driver": "d.example.com", "nodeName": "n", "pool": {
        "name": "p", "generation": 1, "resourceSliceCount": 1}}},
    "FlowSchema": {"spec": {"priorityLevelConfiguration": {"name": "exempt"}}},
    "PriorityLevelConfiguration": {"spec": {"type": "Limited", "limited": {
        "limitResponse": {"type": "Reject"}}}},
}  # fmt: skip

NAMES = {"APIService": "v1.example.com", "CustomResourceDefinition": "boxes.example.com",
         "IPAddress": "10.0.0.1"}  # fmt: skip
"""Names of objects whose kind does not accept just any."""


def sent(kind: str, *changes: tuple[str, Any]) -> Object:
    """Return a client's object: the valid one of ``kind``, with changes at dotted paths."""
    resource = REGISTRY.by_name(kind)
    name = NAMES.get(kind, "x")
    obj: Object = {"apiVersion": resource.api_version, "kind": kind, "metadata": {"name": name}}
    return changed({**obj, **deep_copy(VALID[kind])}, *changes)


def changed(obj: Object, *changes: tuple[str, Any]) -> Object:
    """Return a copy with changes at dotted paths; a number in a path is an index.

    ``...`` as the value takes out what is there.
    """
    found = deep_copy(obj)
    for path, value in changes:
        _put(found, path.split("."), value)
    result: Object = found
    return result


def _put(obj: Any, path: list[str], value: Any) -> None:
    first, *rest = path
    key: Any = int(first) if isinstance(obj, list) else first
    if rest:
        if isinstance(obj, dict) and key not in obj:
            put(obj, {}, key)
        _put(obj[key], rest, value)
    elif value is ...:
        del obj[key]
    else:
        obj[key] = value


def created(kind: str, *changes: tuple[str, Any], registry: Registry = REGISTRY) -> Object:
    """Return what is stored when a client sends such an object.

    Raises:
        Invalid: it breaks the rules of its kind.
    """
    obj = received(sent(kind, *changes), registry)
    fill_system_fields(obj, uid="u-1", now_ns=0)
    before_create(registry.by_name(kind), obj)
    return obj


def received(obj: Object, registry: Registry = REGISTRY) -> Object:
    """Return a client's object as the server reads it: in its form, with defaults."""
    resource: Resource = registry.by_name(obj["kind"])
    made = conform(resource.schema, obj, minor=resource.minor).obj
    fill_namespace(resource, made, "ns" if resource.namespaced else "")
    resource.strategy.default(made)
    return made
