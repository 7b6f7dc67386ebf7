"""Warnings about volumes, and about deprecated node labels.

Source: kubernetes pkg/api/node/util.go.
"""

from collections.abc import Sequence
from typing import Final, TypeAlias

from kactors.api.go_text import quoted
from kactors.api.names import is_label_value
from kactors.api.objects import Object
from kactors.api.validation.persistent_volume_claims import claim_spec_warnings

_OF_PODS: Final = {
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "gitRepo": "deprecated in v1.11, and disabled by default in v1.33+",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "flocker": "deprecated in v1.22, non-functional in v1.25+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
    "quobyte": "deprecated in v1.22, non-functional in v1.25+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "ephemeral": "",
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
}
_PERSISTENT: Final = ("cephfs", "photonPersistentDisk", "scaleIO", "storageos", "glusterfs", "rbd")
_SHOWN: Final = {"storageos": "storageOS"}
_ANNOTATIONS: Final = {
    "volume.beta.kubernetes.io/storage-class": (
        'deprecated since v1.8; use "storageClassName" attribute instead'
    ),
    "volume.beta.kubernetes.io/mount-options": (
        'deprecated since v1.31; use "mountOptions" attribute instead'
    ),
}
_CERTIFICATE_FILES: Final = {
    "certificateChainPath": "PodCertificate chain",
    "keyPath": "PodCertificate key",
    "credentialBundlePath": "PodCertificate credential bundle",
}
_File: TypeAlias = tuple[str, str]
"""The path of a file in a volume, and the name of its source."""


def volume_warnings(volumes: Sequence[Object], path: str) -> list[str]:
    """Return warnings about a pod's volumes: deprecated types, and files with the same path."""
    warnings = []
    for index, volume in enumerate(volumes):
        field_path = f"{path}[{index}]"
        for kind in volume:
            if kind not in _OF_PODS:
                continue
            if kind == "ephemeral":
                claim: Object = volume[kind].get("volumeClaimTemplate") or {}
                inner = f"{field_path}.ephemeral.volumeClaimTemplate.spec"
                warnings += claim_spec_warnings(claim.get("spec") or {}, inner)
            else:
                warnings.append(f"{field_path}.{_SHOWN.get(kind, kind)}: {_OF_PODS[kind]}")
    for volume in volumes:
        warnings += _overlaps(volume)
    return warnings


_SIMPLE_SOURCES: Final = (
    ("configMap", "name", "ConfigMap "),
    ("secret", "secretName", "Secret "),
    ("downwardAPI", "", "DownwardAPI"),
)


def _paths_with_origin(source: Object, origin: str) -> list[_File]:
    return [(item.get("path") or "", origin) for item in source.get("items") or ()]


def _overlaps(volume: Object) -> list[str]:
    """Return warnings about files of a volume whose paths overlap."""
    name = quoted(volume.get("name") or "")
    for kind, key, shown in _SIMPLE_SOURCES:
        if source := volume.get(kind):
            if not source.get("items"):
                return []
            origin = f"{shown}{quoted(source.get(key) or '')}" if key else shown
            collisions = _collisions(_paths_with_origin(source, ""), [])
            return [
                f"volume {name} ({origin}): overlapping paths: {collision}"
                for collision in collisions
            ]
    warnings = []
    files: list[_File] = []
    for source in (volume.get("projected") or {}).get("sources") or ():
        if not any(value is not None for value in source.values()):
            warnings.append(f"volume {name} (Projected) has no sources provided")
            continue
        warnings += [
            f"volume {name} (Projected): overlapping paths: {collision}"
            for collision in _collisions(_projected(source), files)
        ]
    return warnings


def _projected(source: Object) -> list[_File]:
    """Return the files of one source of a projected volume."""
    for kind, shown in (("configMap", "ConfigMap"), ("secret", "Secret")):
        if content := source.get(kind):
            return _paths_with_origin(content, f"{shown} {quoted(content.get('name') or '')}")
    if content := source.get("downwardAPI"):
        return _paths_with_origin(content, "DownwardAPI")
    if content := source.get("serviceAccountToken"):
        return [(content.get("path") or "", "ServiceAccountToken")]
    if content := source.get("clusterTrustBundle"):
        name = content.get("name") or content.get("signerName") or ""
        return [(content.get("path") or "", f"ClusterTrustBundle {quoted(name)}")]
    if content := source.get("podCertificate"):
        return [(content.get(key) or "", shown) for key, shown in _CERTIFICATE_FILES.items()]
    return []


def _collisions(files: Sequence[_File], known: list[_File]) -> list[str]:
    """Return the files whose paths overlap with known ones, and add them to these."""
    collisions = []
    for path, source in files:
        entry = (path.rstrip("/"), source)
        collisions += [
            f"{_describe_path(entry)} with {_describe_path(other)}"
            for other in known
            if entry[0] and other[0] and _paths_overlap(entry[0], other[0])
        ]
        known.append(entry)
    return collisions


def _paths_overlap(first: str, other: str) -> bool:
    return f"{first}/".startswith(f"{other}/") or f"{other}/".startswith(f"{first}/")


def _describe_path(entry: _File) -> str:
    path, source = entry
    return f"{quoted(path)} ({source})" if source else quoted(path)


def persistent_volume_warnings(volume: Object, old: Object | None) -> list[str]:
    """Return warnings about a PersistentVolume."""
    del old
    spec: Object = volume.get("spec") or {}
    annotations = (volume.get("metadata") or {}).get("annotations") or {}
    warnings = [
        f"metadata.annotations[{key}]: {detail}"
        for key, detail in _ANNOTATIONS.items()
        if key in annotations
    ]
    if spec.get("persistentVolumeReclaimPolicy") == "Recycle":
        warnings.append(
            "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. "
            "Instead, the recommended approach is to use dynamic provisioning."
        )
    required: Object = (spec.get("nodeAffinity") or {}).get("required") or {}
    for index, term in enumerate(required.get("nodeSelectorTerms") or ()):
        field_path = f"spec.nodeAffinity.required.nodeSelectorTerms[{index}]"
        warnings += term_warnings(term, field_path)
    return warnings + [
        f"spec.{_SHOWN.get(kind, kind)}: {_OF_PODS[kind]}"
        for kind in _PERSISTENT
        if spec.get(kind) is not None
    ]


DEPRECATED_LABELS: Final = {
    "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
    "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
    "failure-domain.beta.kubernetes.io/region": (
        'deprecated since v1.17; use "topology.kubernetes.io/region" instead'
    ),
    "failure-domain.beta.kubernetes.io/zone": (
        'deprecated since v1.17; use "topology.kubernetes.io/zone" instead'
    ),
    "beta.kubernetes.io/instance-type": (
        'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead'
    ),
    "app.kubernetes.io/created-by": "deprecated since v1.9",
    "scheduler.alpha.kubernetes.io/preferAvoidPods": (
        "deprecated since v1.22; use Taints and Tolerations instead"
    ),
    "node-role.kubernetes.io/master": 'use "node-role.kubernetes.io/control-plane" instead',
}
"""Labels with what to do about them."""


def term_warnings(term: Object, path: str, *, values: bool = False) -> list[str]:
    """Return warnings about a node selector term; about its values, too, if ``values`` is true."""
    warnings = []
    for index, expression in enumerate(term.get("matchExpressions") or ()):
        field_path, key = f"{path}.matchExpressions[{index}]", expression.get("key") or ""
        if key in DEPRECATED_LABELS:
            warnings.append(f"{field_path}.key: {key} is {DEPRECATED_LABELS[key]}")
        if values:
            warnings += [
                f"{field_path}.values[{position}]: {value} is invalid, {fault}"
                for position, value in enumerate(expression.get("values") or ())
                for fault in is_label_value(value)
            ]
    return warnings


def selector_warnings(selector: Object | None, path: str) -> list[str]:
    """Return warnings about a label selector for nodes."""
    if selector is None:
        return []
    labels = selector.get("matchLabels") or {}
    return term_warnings(selector, path) + [
        f"{path}.matchLabels.{key}: {DEPRECATED_LABELS[key]}"
        for key in labels
        if key in DEPRECATED_LABELS
    ]


def runtime_class_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return warnings about the node selector of a RuntimeClass."""
    del old
    labels = (obj.get("scheduling") or {}).get("nodeSelector") or {}
    return [
        f"scheduling.nodeSelector: {DEPRECATED_LABELS[key]}"
        for key in labels
        if key in DEPRECATED_LABELS
    ]
