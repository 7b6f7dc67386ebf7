"""Validation of PersistentVolumes."""

import posixpath
from typing import Final

from kactors.api.field_errors import NULL, FieldError, forbidden, invalid, not_supported, required
from kactors.api.meta import name_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.quantity import parse_quantity, value
from kactors.api.schema.types import as_internal, internal_diff
from kactors.api.validation import rules as k8s
from kactors.api.validation.metadata import immutable
from kactors.api.validation.persistent_volume_claims import ACCESS_MODES, VOLUME_MODE
from kactors.api.validation.scheduling import NODE_SELECTOR, has_bad_value
from kactors.api.validation.volume_sources import OF_PERSISTENT, iscsi_length_fault, single_source

_STRUCT: Final = "core.PersistentVolumeSource"
_OF_GA: Final = {
    "failure-domain.beta.kubernetes.io/zone": "topology.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/region": "topology.kubernetes.io/region",
    "beta.kubernetes.io/os": "kubernetes.io/os",
    "beta.kubernetes.io/arch": "kubernetes.io/arch",
    "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
}
"""Labels of nodes by their names of before."""


def _source(spec: Object, path: str, name: str | None) -> list[FieldError]:
    """Return the errors in the source of a PersistentVolume."""
    errors = single_source(spec, path, OF_PERSISTENT, always="flexVolume")
    first = next((kind for kind in OF_PERSISTENT if kind in spec), "")
    if first == "local" and spec.get("nodeAffinity") is None:
        errors.append(required(f"{path}.nodeAffinity", "Local volume requires node affinity"))
    if fault := iscsi_length_fault(disk := spec.get("iscsi") or {}, name or ""):
        errors.append(invalid(f"{path}.iscsi.targetportal", disk.get("targetPortal") or "", fault))
    return errors


def _check_capacity(capacity: Object, path: str) -> list[FieldError]:
    errors = [] if capacity else [required(path)]
    if list(capacity) != ["storage"]:
        errors.append(not_supported(path, capacity or NULL, ("storage",)))
    for name, amount in capacity.items():
        field_path = f"{path}[{name}]"
        if value(amount) < 0:
            errors.append(invalid(field_path, value(amount), "must be a valid resource quantity"))
        if parse_quantity(amount).nanos <= 0:
            errors.append(invalid(field_path, amount, "must be greater than zero"))
    return errors


def _check_root_not_recycled(spec: Object, path: str) -> list[FieldError]:
    if posixpath.normpath(field(spec, "hostPath", "path", default="")) not in {"/", "//"}:
        return []
    detail = "may not be 'recycle' for a hostPath mount of '/'"
    return [forbidden(f"{path}.persistentVolumeReclaimPolicy", detail)]


_ATTRIBUTES_CLASS: Final = k8s.table(
    k8s.required(
        "volumeAttributesClassName", k8s.DNS_SUBDOMAIN, detail="an empty string is disallowed"
    ),
    k8s.required_pointer("csi", detail="has to be specified when using volumeAttributesClassName"),
)
_SPEC: Final = k8s.table(
    k8s.required("accessModes", ACCESS_MODES),
    k8s.struct("capacity", _check_capacity),
    k8s.optional("persistentVolumeReclaimPolicy", k8s.enum("Delete", "Recycle", "Retain")),
    k8s.pointer(
        "nodeAffinity",
        k8s.required_pointer(
            "required", NODE_SELECTOR, detail="must specify required node constraints"
        ),
    ),
    k8s.using(_source, "name"),
    k8s.when("persistentVolumeReclaimPolicy", "Recycle", _check_root_not_recycled),
    k8s.optional("storageClassName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("volumeMode", VOLUME_MODE),
    k8s.having("volumeAttributesClassName", _ATTRIBUTES_CLASS),
)


def _inline_only(name: str, allowed: str, detail: str) -> k8s.Rule:
    """Return the row of a field that has one possible value in an inline volume."""
    refusal = k8s.optional(name, k8s.forbidden(f"{detail} in the context of inline volumes"))
    return k8s.when(name, allowed, otherwise=refusal)


_NOT_INLINE: Final = k8s.forbidden("may not be specified in the context of inline volumes")
INLINE_VOLUME: Final = k8s.table(
    k8s.optional("claimRef", _NOT_INLINE),
    k8s.optional("capacity", _NOT_INLINE),
    k8s.required_pointer("csi", detail="has to be specified in the context of inline volumes"),
    k8s.required("accessModes", ACCESS_MODES),
    _inline_only("persistentVolumeReclaimPolicy", "Retain", "may only be Retain"),
    k8s.pointer("nodeAffinity", _NOT_INLINE),
    k8s.using(_source, "name"),
    k8s.optional("storageClassName", _NOT_INLINE),
    _inline_only("volumeMode", "Filesystem", "may not specify volumeMode other than Filesystem"),
)
"""The volume spec in a VolumeAttachment."""


def validate_volume(volume: Object, *, any_node_value: bool = False) -> list[FieldError]:
    """Return the errors in a PersistentVolume."""
    spec: Object = volume.get("spec") or {}
    return _SPEC(spec, "spec", name=name_of(volume), any_node_value=any_node_value)


def validate_volume_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a PersistentVolume, whose source is immutable."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    selector = field(old, "spec", "nodeAffinity", "required")
    any_value = selector is not None and has_bad_value(selector)
    errors = validate_volume(new, any_node_value=any_value) * 2  # upstream looks twice
    source = after
    if before.get("csi") and after.get("csi") and "controllerExpandSecretRef" not in before["csi"]:
        source = deep_copy(after)
        source["csi"].pop("controllerExpandSecretRef", None)
    if as_internal(_STRUCT, source) != as_internal(_STRUCT, before):
        detail = "spec.persistentvolumesource is immutable after creation"
        change = internal_diff(_STRUCT, before, source)
        errors.append(forbidden("spec.persistentvolumesource", f"{detail}\n{change}"))
    errors += immutable(after.get("volumeMode"), before.get("volumeMode"), "volumeMode")
    affinity, former = after.get("nodeAffinity"), before.get("nodeAffinity")
    if former is not None and affinity != former and affinity != _renamed(former, affinity):
        detail = "field is immutable, except for updating from beta label to GA"
        shown = as_internal("core.VolumeNodeAffinity", affinity)
        errors.append(invalid("nodeAffinity", shown, detail))
    name = "volumeAttributesClassName"
    if before.get(name) is not None and after.get(name) is None:
        errors.append(forbidden(f"spec.{name}", "update from non-nil value to nil is forbidden"))
    return errors


def _renamed(former: Object, affinity: Object | None) -> Object | None:
    """Return the old node affinity, with deprecated labels renamed where the new one does so."""
    terms = ((affinity or {}).get("required") or {}).get("nodeSelectorTerms") or ()
    renamed: Object = deep_copy(former)
    for term, other in zip(
        (renamed.get("required") or {}).get("nodeSelectorTerms") or (), terms, strict=False
    ):
        for part in ("matchExpressions", "matchFields"):
            pairs = zip(term.get(part) or (), other.get(part) or (), strict=False)
            for expression, now in pairs:
                if "key" in now and _OF_GA.get(expression.get("key")) == now["key"]:
                    expression["key"] = now["key"]
    return renamed
