"""The objects that a pod refers to: secrets, config maps, claims.

Source: ``pkg/api/pod/util.go`` of Kubernetes, `VisitPodSecretNames`, `VisitPodConfigmapNames`
and `HasAPIObjectReference`; ``pkg/api/v1/persistentvolume/util.go``, `VisitPVSecretNames`.
"""

from collections.abc import Iterator
from typing import Final

from kactors.api.objects import Object, field

#: The volumes that need an object of the API, and which.
_VOLUMES: Final = {
    "configMap": "configmaps (via configmap volumes)",
    "secret": "secrets (via secret volumes)",
    "csi": "csidrivers (via CSI volumes)",
    "glusterfs": "endpoints (via glusterFS volumes)",
    "persistentVolumeClaim": "persistentvolumeclaims",
    "ephemeral": "persistentvolumeclaims (via ephemeral volumes)",
    "azureFile": "secrets (via azureFile volumes)",
}
_PROJECTED: Final = {
    "configMap": "configmaps (via projected volumes)",
    "secret": "secrets (via projected volumes)",
    "serviceAccountToken": "serviceaccounts (via projected volumes)",
    "clusterTrustBundle": "clustertrustbundles",
    "podCertificate": "podcertificates",
}


#: Secrets of volumes that kubelets need; those of CSI's controllers are not among them.
_VOLUME_SECRETS: Final = (
    ("cephfs", "secretRef"),
    ("cinder", "secretRef"),
    ("flexVolume", "secretRef"),
    ("rbd", "secretRef"),
    ("scaleIO", "secretRef"),
    ("iscsi", "secretRef"),
    ("storageos", "secretRef"),
    ("csi", "nodePublishSecretRef"),
    ("csi", "nodeStageSecretRef"),
    ("csi", "nodeExpandSecretRef"),
)


def secrets_of(pod: Object) -> Iterator[str]:
    """Yield the names of the secrets that a pod refers to."""
    yield from _environment_names(pod, "secretRef", "secretKeyRef")
    for reference in field(pod, "spec", "imagePullSecrets", default=()):
        yield reference.get("name", "")
    for volume in field(pod, "spec", "volumes", default=()):
        yield field(volume, "secret", "secretName", default="")
        for kind in ("cephfs", "cinder", "flexVolume", "rbd", "scaleIO", "iscsi", "storageos"):
            yield field(volume, kind, "secretRef", "name", default="")
        yield field(volume, "azureFile", "secretName", default="")
        yield field(volume, "csi", "nodePublishSecretRef", "name", default="")
        for source in field(volume, "projected", "sources", default=()):
            yield field(source, "secret", "name", default="")


def config_maps_of(pod: Object) -> Iterator[str]:
    """Yield the names of the config maps that a pod refers to."""
    yield from _environment_names(pod, "configMapRef", "configMapKeyRef")
    for volume in field(pod, "spec", "volumes", default=()):
        yield field(volume, "configMap", "name", default="")
        for source in field(volume, "projected", "sources", default=()):
            yield field(source, "configMap", "name", default="")


def claims_of(pod: Object) -> Iterator[str]:
    """Yield the names of the persistent volume claims that a pod refers to."""
    name = field(pod, "metadata", "name", default="")
    for volume in field(pod, "spec", "volumes", default=()):
        yield field(volume, "persistentVolumeClaim", "claimName", default="")
        if volume.get("ephemeral") is not None:
            yield f"{name}-{volume['name']}"


def resource_claims_of(pod: Object) -> Iterator[str]:
    """Yield the names of a pod's ResourceClaims; empty for those not created yet."""
    generated = {
        status["name"]: status.get("resourceClaimName") or ""
        for status in field(pod, "status", "resourceClaimStatuses", default=())
    }
    for claim in field(pod, "spec", "resourceClaims", default=()):
        yield claim.get("resourceClaimName") or generated.get(claim["name"], "")
    yield field(pod, "status", "extendedResourceClaimStatus", "resourceClaimName", default="")


def secrets_of_volume(volume: Object) -> Iterator[tuple[str, str]]:
    """Yield the namespace and name of each secret that kubelets need for a PersistentVolume."""
    spec = field(volume, "spec", default={})
    default = field(spec, "claimRef", "namespace", default="")
    if name := field(spec, "azureFile", "secretName"):
        yield field(spec, "azureFile", "secretNamespace") or default, name
    for source, reference in _VOLUME_SECRETS:
        if (secret_ref := field(spec, source, reference)) and secret_ref.get("name"):
            yield secret_ref.get("namespace") or default, secret_ref["name"]


def api_objects_of(pod: Object) -> str:
    """Return the first kind of API object that a pod refers to; empty if there is none."""
    if field(pod, "spec", "serviceAccountName"):
        return "serviceaccounts"
    if any(secrets_of(pod)):
        return "secrets"
    if any(config_maps_of(pod)):
        return "configmaps"
    if field(pod, "spec", "resourceClaims"):
        return "resourceclaims"
    for volume in field(pod, "spec", "volumes", default=()):
        for source, description in _VOLUMES.items():
            if volume.get(source) is not None:
                return description
        for projected in field(volume, "projected", "sources", default=()):
            for source, description in _PROJECTED.items():
                if projected.get(source) is not None:
                    return description
    return ""


def _environment_names(pod: Object, whole: str, key: str) -> Iterator[str]:
    for kind in ("initContainers", "containers", "ephemeralContainers"):
        for container in field(pod, "spec", kind, default=()):
            for source in container.get("envFrom") or ():
                yield field(source, whole, "name", default="")
            for variable in container.get("env") or ():
                yield field(variable, "valueFrom", key, "name", default="")
