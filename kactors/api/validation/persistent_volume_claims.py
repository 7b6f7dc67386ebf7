"""Validation of PersistentVolumeClaims, and of their templates.

Source: kubernetes pkg/apis/core/validation/validation.go, ``ValidatePersistentVolumeClaimSpec``,
``ValidatePersistentVolumeClaimUpdate``.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kactors.api.field_errors import FieldError, forbidden, invalid, not_supported, required
from kactors.api.names import is_qualified_name
from kactors.api.objects import Object, deep_copy, take_field
from kactors.api.pods import is_native
from kactors.api.quantity import parse_quantity, value
from kactors.api.schema.types import internal_diff
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import POSITIVE_QUANTITY, faulty, validate_label_selector
from kactors.api.validation.metadata import immutable

_MODES: Final = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
_CLASS: Final = "volume.beta.kubernetes.io/storage-class"
_RESIZING: Final = (
    "ControllerResizeInProgress",
    "ControllerResizeInfeasible",
    "NodeResizeInProgress",
    "NodeResizeInfeasible",
    "NodeResizePending",
)


def _check_single_pod_mode(modes: Sequence[str], path: str) -> list[FieldError]:
    if "ReadWriteOncePod" in modes and any(mode in _MODES[:3] for mode in modes):
        return [forbidden(path, "may not use ReadWriteOncePod with other access modes")]
    return []


def _check_default_group(source: Object, path: str) -> list[FieldError]:
    kind = source.get("kind") or ""
    if source.get("apiGroup") or kind == "PersistentVolumeClaim":
        return []
    detail = "must be 'PersistentVolumeClaim' when referencing the default apiGroup"
    return [invalid(path, kind, detail)]


def _check_same_data_source(spec: Object, path: str) -> list[FieldError]:
    source, reference = spec["dataSource"], spec["dataSourceRef"]
    if reference.get("namespace"):
        return [invalid(path, {}, "may not be specified when dataSourceRef.namespace is specified")]
    if any(source.get(name) != reference.get(name) for name in ("apiGroup", "kind", "name")):
        return [invalid(path, {}, "must match dataSourceRef")]
    return []


ACCESS_MODES: Final = k8s.table(k8s.items(k8s.enum(*_MODES), indexed=False), _check_single_pod_mode)
VOLUME_MODE: Final = k8s.enum("Block", "Filesystem")
_DATA_SOURCE: Final = k8s.table(
    k8s.requires("name", "kind"),
    _check_default_group,
    k8s.unless("any_source_group", k8s.optional("apiGroup", k8s.DNS_SUBDOMAIN)),
)
_SIZE: Final = k8s.required_pointer("storage", POSITIVE_QUANTITY, at="resources[storage]")
CLAIM_SPEC: Final = k8s.table(
    k8s.required("accessModes", detail="at least 1 access mode is required"),
    k8s.optional("selector", validate_label_selector),
    k8s.optional("accessModes", ACCESS_MODES),
    k8s.struct("resources", k8s.struct("requests", _SIZE, at=""), at=""),
    k8s.optional("storageClassName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("volumeMode", VOLUME_MODE),
    k8s.pointer("dataSource", _DATA_SOURCE),
    k8s.pointer("dataSourceRef", _DATA_SOURCE, k8s.optional("namespace", k8s.DNS_LABEL)),
    k8s.having("dataSource", k8s.having("dataSourceRef", _check_same_data_source)),
    k8s.optional("volumeAttributesClassName", k8s.DNS_SUBDOMAIN),
)
validate_claim: Final = k8s.struct("spec", CLAIM_SPEC)


def _annotation(claim: Object) -> str | None:
    """Return the storage class in the deprecated annotation; None if it is absent."""
    annotation: str | None = ((claim.get("metadata") or {}).get("annotations") or {}).get(_CLASS)
    return annotation


def validate_claim_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an updated claim, most of whose spec is immutable when bound."""
    after: Object = deep_copy(new.get("spec") or {})
    before: Object = deep_copy(old.get("spec") or {})
    references = (before.get("dataSource"), before.get("dataSourceRef"))
    known_group = any((reference or {}).get("apiGroup") is not None for reference in references)
    errors = validate_claim(new, any_source_group=known_group)
    if not before.get("volumeName") and "volumeName" in after:
        before["volumeName"] = after["volumeName"]
    errors += _class_change(new, old, after, before)
    bound = (new.get("status") or {}).get("phase") == "Bound"
    size, former = _requested_storage(after), _requested_storage(before)
    if bound:
        if "requests" in (after.get("resources") or {}):
            after["resources"]["requests"]["storage"] = former
        take_field(after, before, "volumeAttributesClassName")
    if after != before:
        detail = (
            "spec is immutable after creation except resources.requests and "
            "volumeAttributesClassName for bound claims"
        )
        change = internal_diff("core.PersistentVolumeClaimSpec", before, after)
        errors.append(forbidden("spec", f"{detail}\n{change}"))
    capacity = ((old.get("status") or {}).get("capacity") or {}).get("storage") or "0"
    if parse_quantity(size) < parse_quantity(former) and parse_quantity(size) <= parse_quantity(
        capacity
    ):
        detail = "field can not be less than status.capacity"
        errors.append(forbidden("spec.resources.requests.storage", detail))
    mode = (new.get("spec") or {}).get("volumeMode")
    errors += immutable(mode, (old.get("spec") or {}).get("volumeMode"), "volumeMode")
    return errors + _removed_attributes_class(new, old)


def _requested_storage(spec: Object) -> str:
    size: str = ((spec.get("resources") or {}).get("requests") or {}).get("storage") or "0"
    return size


def _class_change(new: Object, old: Object, after: Object, before: Object) -> list[FieldError]:
    """Return an error if the storage class has changed; an unset one may be set.

    If the change is allowed, the class is removed from ``after``, which can then be compared with
    ``before``.
    """
    annotated, chosen = _annotation(old), after.get("storageClassName")
    if "storageClassName" in before or chosen is None:
        allowed = False
    else:
        allowed = annotated is None or annotated == chosen
    if allowed:
        del after["storageClassName"]
    if allowed and annotated is not None and _annotation(new) in {None, annotated}:
        return []
    now = _annotation(new) or ""
    if now == (annotated or ""):
        return []
    return [invalid(f"metadata.annotations.{_CLASS}", now, "field is immutable")]


def _removed_attributes_class(new: Object, old: Object) -> list[FieldError]:
    """Return an error if the VolumeAttributesClass of a claim was removed while in use."""
    name = (new.get("spec") or {}).get("volumeAttributesClassName")
    former = (old.get("spec") or {}).get("volumeAttributesClassName")
    current = (old.get("status") or {}).get("currentVolumeAttributesClassName")
    if name == former or current is None or name:
        return []
    shown = "nil" if name is None else "empty string"
    detail = (
        f"update to {shown} is forbidden when status.currentVolumeAttributesClassName is not nil"
    )
    return [forbidden("spec.volumeAttributesClassName", detail)]


def validate_claim_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in the status of a claim."""
    del old
    status: Object = new.get("status") or {}
    errors = []
    if not (new.get("spec") or {}).get("accessModes"):
        errors.append(required("Spec.accessModes"))
    errors += _check_amounts(status.get("capacity") or {}, "status.capacity")
    field_path = "status.allocatedResourceStatuses"
    for name, state in (status.get("allocatedResourceStatuses") or {}).items():
        errors += _check_resource_key(name, field_path)
        if state not in _RESIZING:
            errors.append(not_supported(field_path, name, _RESIZING))
    field_path = "status.allocatedResources"
    for name, amount in (status.get("allocatedResources") or {}).items():
        errors += _check_resource_key(name, field_path) or _check_amounts(
            {name: amount}, field_path
        )
    return errors


def _check_amounts(amounts: Mapping[str, str], path: str) -> list[FieldError]:
    detail = "must be a valid resource quantity"
    return [
        invalid(f"{path}[{name}]", value(amount), detail)
        for name, amount in amounts.items()
        if value(amount) < 0
    ]


def _check_resource_key(name: str, path: str) -> list[FieldError]:
    if faults := is_qualified_name(name):
        return faulty(path, name, faults)
    return k8s.enum("storage")(name, path) if is_native(name) else []


def fraction_warnings(amounts: Mapping[str, str], name: str, path: str) -> list[str]:
    """Return a warning about an amount with a fraction of a byte."""
    amount = amounts.get(name)
    if amount is None or amount[-1] not in "mun" or not parse_quantity(amount).milli_value() % 1000:
        return []
    return [f'{path}[{name}]: fractional byte value "{amount}" is invalid, must be an integer']


def claim_spec_warnings(spec: Object, path: str) -> list[str]:
    """Return warnings about the spec of a claim."""
    resources: Object = spec.get("resources") or {}
    return [
        warning
        for kind in ("requests", "limits")
        for warning in fraction_warnings(
            resources.get(kind) or {}, "storage", f"{path}.resources.{kind}"
        )
    ]


def claim_warnings(claim: Object, old: Object | None) -> list[str]:
    """Return warnings about a claim."""
    del old
    warnings = claim_spec_warnings(claim.get("spec") or {}, "spec")
    if _annotation(claim) is None:
        return warnings
    detail = 'deprecated since v1.8; use "storageClassName" attribute instead'
    return [f"metadata.annotations[{_CLASS}]: {detail}", *warnings]
