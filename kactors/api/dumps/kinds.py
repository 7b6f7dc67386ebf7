"""The relevant kinds, distinguished by API group, and their old versions.

Source: pkg/apis/policy/v1beta1 and pkg/apis/resource/v1beta1 (conversion.go), pkg/apis/extensions
and pkg/apis/apps (defaults of their beta versions) of Kubernetes.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final
from unicodedata import normalize

from kactors.api.objects import Object, deep_copy, field, replaced

_RESOURCE: Final = "resource.k8s.io"
_STORAGE: Final = "storage.k8s.io"
_SCHEDULING: Final = "scheduling.k8s.io"

#: The API groups of each kind, the present one first.
_GROUPS: Final[Mapping[str, tuple[str, ...]]] = {
    "CSIDriver": (_STORAGE,),
    "CSINode": (_STORAGE,),
    "CSIStorageCapacity": (_STORAGE,),
    "CronJob": ("batch",),
    "DaemonSet": ("apps", "extensions"),
    "Deployment": ("apps", "extensions"),
    "DeviceClass": (_RESOURCE,),
    "DeviceTaintRule": (_RESOURCE,),
    "Job": ("batch", "extensions"),
    "LimitRange": ("",),
    "Namespace": ("",),
    "Node": ("",),
    "PersistentVolume": ("",),
    "PersistentVolumeClaim": ("",),
    "Pod": ("",),
    "PodDisruptionBudget": ("policy",),
    "PodGroup": (_SCHEDULING, "scheduling.x-k8s.io", "scheduling.sigs.k8s.io"),
    "PriorityClass": (_SCHEDULING,),
    "ReplicaSet": ("apps", "extensions"),
    "ReplicationController": ("",),
    "ResourceClaim": (_RESOURCE,),
    "ResourceClaimTemplate": (_RESOURCE,),
    "ResourceQuota": ("",),
    "ResourceSlice": (_RESOURCE,),
    "RuntimeClass": ("node.k8s.io",),
    "Service": ("",),
    "StatefulSet": ("apps",),
    "StorageClass": (_STORAGE,),
}
KINDS: Final = frozenset(_GROUPS)
"""The names of the kinds that answers depend on."""

CLUSTER_WIDE: Final = frozenset({
    "CSIDriver", "CSINode", "DeviceClass", "DeviceTaintRule", "Namespace", "Node",
    "PersistentVolume", "PriorityClass", "ResourceSlice", "RuntimeClass", "StorageClass",
})  # fmt: skip
"""Those of them whose objects are in no namespace."""


def is_known(api_version: Any, kind: str) -> bool:
    """Return whether a kind is relevant; without a version, the built-in kind is assumed."""
    groups = _GROUPS.get(kind)
    return groups is not None and (not api_version or _api_group_of(api_version) in groups)


def qualified_kind(api_version: Any, kind: str) -> str:
    """Return a kind for notes, with its group if that is necessary to distinguish it."""
    group = _api_group_of(api_version)
    return f"{kind} ({group})" if kind in _GROUPS and group else kind


def meant_kind(kind: str) -> str | None:
    """Return the relevant kind for a misspelt one, such as ``pod``; None if there is none."""
    if kind in _GROUPS:
        return None
    plain = normalize("NFKC", kind).strip(" .").casefold()
    return next((kind for kind in _GROUPS if kind.casefold() == plain), None)


def _api_group_of(api_version: Any) -> str:
    group, slash, _ = str(api_version or "").partition("/")
    return group if slash else ""


def modernised(obj: Object) -> Object:
    """Convert an object of an old API version to the present one."""
    kind, version = obj["kind"], str(obj.get("apiVersion") or "")
    group, _, number = version.rpartition("/")
    if number == "v1" or not version:
        return obj
    convert = _CONVERSIONS.get((kind, number)) or _CONVERSIONS.get((kind, ""))
    if convert is not None:
        obj = convert(obj)
    if kind == "PodGroup":
        return obj
    today = _GROUPS[kind][0] if group else ""
    return {**obj, "apiVersion": f"{today}/v1" if today else "v1"}


def _convert_budget(budget: Object) -> Object:
    """Convert a budget of an old version, whose empty selector covers no pods."""
    spec = budget.get("spec") or {}
    if not isinstance(spec, dict) or spec.get("selector"):
        return budget
    return {**budget, "spec": {key: spec[key] for key in spec if key != "selector"}}


def _convert_workload(workload: Object) -> Object:
    """Convert a workload of an old version, whose default selector is the template's labels."""
    labels = field(workload, "spec", "template", "metadata", "labels")
    if field(workload, "spec", "selector") or not labels:
        return workload
    return replaced(workload, {"matchLabels": deep_copy(labels)}, "spec", "selector")


_CHOICES: Final = ("name", "exactly", "firstAvailable")


def _convert_claim(claim: Object) -> Object:
    requests = [
        _convert_request(request)
        for request in field(claim, "spec", "devices", "requests", default=())
    ]
    return replaced(claim, requests, "spec", "devices", "requests") if requests else claim


def _convert_claim_template(template: Object) -> Object:
    inner = field(template, "spec", default={})
    return replaced(template, _convert_claim(inner), "spec") if inner.get("spec") else template


def _convert_request(request: Object) -> Object:
    """Convert a device request, moving its details to ``exactly``."""
    details = {key: value for key, value in request.items() if key not in _CHOICES}
    if not details:
        return request
    return {"name": request.get("name"), "exactly": details}


def _convert_slice(resource_slice: Object) -> Object:
    """Convert a ResourceSlice, moving the details of devices out of ``basic``."""
    devices = [
        {
            **{key: value for key, value in device.items() if key != "basic"},
            **(device["basic"] or {}),
        }
        if "basic" in device
        else device
        for device in field(resource_slice, "spec", "devices", default=())
    ]
    return replaced(resource_slice, devices, "spec", "devices") if devices else resource_slice


#: Converters by kind and version; an empty version stands for all old ones.
_CONVERSIONS: Final[Mapping[tuple[str, str], Callable[[Object], Object]]] = {
    ("PodDisruptionBudget", "v1beta1"): _convert_budget,
    ("DaemonSet", ""): _convert_workload,
    ("Deployment", ""): _convert_workload,
    ("ReplicaSet", ""): _convert_workload,
    ("StatefulSet", ""): _convert_workload,
    ("ResourceClaim", "v1beta1"): _convert_claim,
    ("ResourceClaim", "v1alpha3"): _convert_claim,
    ("ResourceClaimTemplate", "v1beta1"): _convert_claim_template,
    ("ResourceClaimTemplate", "v1alpha3"): _convert_claim_template,
    ("ResourceSlice", "v1beta1"): _convert_slice,
    ("ResourceSlice", "v1alpha3"): _convert_slice,
}
