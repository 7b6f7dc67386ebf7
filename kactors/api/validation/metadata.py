"""The rules of ``metadata``, the same for all kinds.

Source: kubernetes apimachinery pkg/api/validation/objectmeta.go,
pkg/apis/meta/v1/validation/validation.go, and pkg/apis/core/validation/validation.go for the
finalizers of built-in kinds.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from kactors.api.features import validated_with
from kactors.api.field_errors import (
    FieldError,
    forbidden,
    invalid,
    not_supported,
    required,
    too_long,
)
from kactors.api.names import (
    Faults,
    is_dns1123_label,
    is_label_value,
    is_qualified_name,
    mentioned_pattern,
    prefix_of,
)
from kactors.api.objects import Object
from kactors.api.validation import rules as k8s

_MAX_ANNOTATIONS_BYTES: Final = 256 * 1024
_IMMUTABLE: Final = (
    "name",
    "namespace",
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
)
_TIMES: Final = {"creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds"}
_STANDARD_FINALIZERS: Final = ("orphan", "foregroundDeletion", "kubernetes")
_LONGEST_MANAGER: Final = 128

# The metadata of objects is checked by plain code, since every write of every kind runs it.


def validate_object_meta(
    obj: Object,
    validate_name: Callable[[str], Faults],
    *,
    namespaced: bool,
    path: str = "metadata",
    any_prefix: bool = False,
) -> list[FieldError]:
    """Return the errors in an object's metadata, after its name was generated.

    Args:
        any_prefix: whether to skip the check of ``generateName``, because the generated name is
            checked.
    """
    meta: Object = obj.get("metadata") or {}
    errors = _check_names(meta, validate_name, path, any_prefix)
    if namespaced:
        if not (namespace := meta.get("namespace")):
            errors.append(required(f"{path}.namespace"))
        elif faults := is_dns1123_label(namespace):
            errors += [invalid(f"{path}.namespace", namespace, fault) for fault in faults]
    errors += _check_maps_and_lists(meta, path)
    if finalizers := meta.get("finalizers"):
        errors += _FINALIZER_NAMES(finalizers, f"{path}.finalizers")
    return errors + _check_managers(meta, path) if "managedFields" in meta else errors


def _check_maps_and_lists(meta: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    if (generation := meta.get("generation") or 0) < 0:
        detail = "must be greater than or equal to 0"
        errors.append(invalid(f"{path}.generation", generation, detail))
    if labels := meta.get("labels"):
        errors += validate_labels(labels, f"{path}.labels")
    if annotations := meta.get("annotations"):
        errors += validate_annotations(annotations, f"{path}.annotations")
    if owners := meta.get("ownerReferences"):
        errors += _check_owners(owners, f"{path}.ownerReferences")
    return errors


def _check_names(
    meta: Object, validate_name: Callable[[str], Faults], path: str, any_prefix: bool
) -> list[FieldError]:
    errors = []
    if (prefix := meta.get("generateName")) and not any_prefix:
        faults = prefix_of(validate_name)(prefix)
        errors += [invalid(f"{path}.generateName", prefix, fault) for fault in faults]
    name = meta.get("name")
    if not name:
        errors.append(required(f"{path}.name", "name or generateName is required"))
    elif faults := validate_name(name):
        errors += [invalid(f"{path}.name", name, fault) for fault in faults]
    return errors


def validate_labels(labels: Mapping[str, str], path: str) -> list[FieldError]:
    """Return the errors in keys and values of labels."""
    errors = []
    for key, value in labels.items():
        errors += [invalid(path, key, fault) for fault in is_qualified_name(key)]
        errors += [invalid(path, value, fault) for fault in is_label_value(value)]
    return errors


def validate_annotations(annotations: Mapping[str, str], path: str) -> list[FieldError]:
    """Return the errors in the keys of annotations, and with their total size."""
    errors = []
    size = 0
    for key, value in annotations.items():
        errors += [invalid(path, key, fault) for fault in is_qualified_name(key.lower())]
        size += len(key.encode()) + len(value.encode())
    if size > _MAX_ANNOTATIONS_BYTES:
        errors.append(too_long(path, _MAX_ANNOTATIONS_BYTES))
    return errors


_EMPTY: Final = "must not be empty"
_NO_EVENT: Final = k8s.satisfies(
    lambda owner: owner.get("kind") != "Event" or owner.get("apiVersion") != "v1",
    "/v1, Kind=Event is disallowed from being an owner",
)
_OWNER: Final = k8s.table(
    k8s.required(
        "apiVersion",
        k8s.pattern("([^/]*/)?[^/]+", "must be <group>/<version> or <version>"),
        detail=_EMPTY,
    ),
    *(k8s.required(name, detail=_EMPTY) for name in ("kind", "name", "uid")),
    _NO_EVENT,
)
_FORMER_OWNER: Final = k8s.table(
    k8s.text("apiVersion", k8s.pattern("([^/]*/)?[^/]+", f"version {_EMPTY}")),
    *(k8s.text(name, k8s.satisfies(bool, _EMPTY)) for name in ("kind", "name", "uid")),
    _NO_EVENT,
)


def _check_owners(references: Sequence[Object], path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    controller = ""
    for index, reference in enumerate(references):
        if validated_with("DeclarativeMessages"):
            errors += _OWNER(reference, f"{path}[{index}]")
        else:
            errors += _FORMER_OWNER(reference, path)
        if not reference.get("controller"):
            continue
        named = f"{reference.get('kind') or ''}/{reference.get('name') or ''}"
        if not controller:
            controller = named
            continue
        detail = (
            'Only one reference can have Controller set to true. Found "true" in references '
            f"for {controller} and {named}"
        )
        errors.append(invalid(path, list(references), detail))
    return errors


def validate_standard_finalizers(meta: Object, path: str) -> list[FieldError]:
    """Return errors for unknown finalizers without a domain, which only custom kinds may have."""
    return [
        error
        for index, name in enumerate(meta.get("finalizers") or ())
        for error in _check_standard_finalizer(name, f"{path}.finalizers[{index}]")
    ]


def _check_standard_finalizer(name: str, path: str) -> list[FieldError]:
    if "/" in name or name in _STANDARD_FINALIZERS:
        return []
    detail = "name is neither a standard finalizer name nor is it fully qualified"
    return [invalid(path, name, detail)]


def _check_managers(meta: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for index, entry in enumerate(meta.get("managedFields") or ()):
        field_path = f"{path}.managedFields[{index}]"
        operation, kind = entry.get("operation") or "", entry.get("fieldsType") or ""
        if operation not in {"Apply", "Update"}:
            errors.append(_unknown_operation(operation, f"{field_path}.operation"))
        if kind not in {"", "FieldsV1"}:
            errors.append(invalid(f"{field_path}.fieldsType", kind, "must be `FieldsV1`"))
        if len((entry.get("manager") or "").encode()) > _LONGEST_MANAGER:
            errors.append(too_long(f"{field_path}.manager", _LONGEST_MANAGER))
    return errors


def _unknown_operation(operation: str, path: str) -> FieldError:
    if not validated_with("DeclarativeMessages"):
        return invalid(path, operation, "must be `Apply` or `Update`")
    if not operation:
        return required(path, _EMPTY)
    return not_supported(path, operation, ("Apply", "Update"))


def immutable(new: Any, old: Any, path: str) -> list[FieldError]:
    """Return an error if a field has changed that is immutable."""
    if new == old or not (new or old or 0 in (new, old)):  # a pointer to 0 is not empty
        return []
    return [invalid(path, new, "field is immutable")]


def validate_object_meta_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of metadata."""
    after: Object = new.get("metadata") or {}
    before: Object = old.get("metadata") or {}
    errors: list[FieldError] = []
    if before.get("deletionTimestamp"):
        known = before.get("finalizers") or ()
        added = sorted(
            {finalizer for finalizer in after.get("finalizers") or () if finalizer not in known}
        )
        if added:
            detail = (
                "no new finalizers can be added if the object is being deleted, found new "
                f"finalizers {_go_list(added)}"
            )
            errors.append(forbidden("metadata.finalizers", detail))
    for name in _IMMUTABLE:
        if after.get(name) != before.get(name):
            shown = after.get(name, None if name in _TIMES else "")
            errors.append(invalid(f"metadata.{name}", shown, "field is immutable"))
    return errors + _check_maps_and_lists(after, "metadata") + _check_managers(after, "metadata")


def _go_list(names: Sequence[str]) -> str:
    quoted = ", ".join(f'"{name}"' for name in names)
    return f"[]string{{{quoted}}}"


def validate_conditions(obj: Object, path: str) -> list[FieldError]:
    """Return errors for conditions of a status whose type is missing or duplicate."""
    return _CONDITION_TYPES((obj.get("status") or {}).get("conditions") or (), path)


_CONDITION_TYPES: Final = k8s.items(k8s.text("type", k8s.unique()), k8s.required("type"))
_FINALIZER_NAMES: Final = k8s.table(
    k8s.items(k8s.LABEL_KEY, indexed=False),
    k8s.satisfies(
        lambda names: "orphan" not in names or "foregroundDeletion" not in names,
        "finalizer orphan and foregroundDeletion cannot be both set",
    ),
)
FINALIZER: Final = k8s.table(k8s.LABEL_KEY, _check_standard_finalizer)
FINALIZERS: Final = k8s.items(FINALIZER)
_NOT_IN_TEMPLATES: Final = (
    "name", "generateName", "namespace", "selfLink", "uid", "resourceVersion", "generation",
    "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "ownerReferences",
    "finalizers", "managedFields",
)  # fmt: skip
TEMPLATE_METADATA: Final = k8s.table(
    k8s.optional("annotations", validate_annotations),
    k8s.optional("labels", validate_labels),
    # Upstream derives the names from Go's by lowering the first letter.
    *(
        k8s.optional(name, k8s.forbidden("cannot be set"), at="uID" if name == "uid" else name)
        for name in _NOT_IN_TEMPLATES
    ),
)

_REASON: Final = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?"
_NOT_A_REASON: Final = mentioned_pattern(
    "a condition reason must start with alphabetic character, optionally followed by a string of "
    "alphanumeric characters or '_,:', and must end with an alphanumeric character or '_'",
    _REASON,
    *("my_name", "MY_NAME", "MyName", "ReasonA,ReasonB", "ReasonA:ReasonB"),
)
_STATUS: Final = k8s.enum("False", "True", "Unknown")
_REST_OF_CONDITION: Final = k8s.table(
    k8s.optional("observedGeneration", k8s.minimum(0, "must be greater than or equal to zero")),
    k8s.required("lastTransitionTime"),
    k8s.required("reason", k8s.pattern(_REASON, _NOT_A_REASON), k8s.max_bytes(1024)),
    k8s.optional("message", k8s.max_bytes(32 * 1024)),
)
_CONDITIONS: Final = k8s.items(
    k8s.text("type", k8s.unique(), at=""),
    k8s.required("type", k8s.LABEL_KEY, detail="is required"),
    k8s.required("status", _STATUS),
    _REST_OF_CONDITION,
)
_FORMER_CONDITIONS: Final = k8s.items(
    k8s.text("type", k8s.unique(), k8s.LABEL_KEY), k8s.text("status", _STATUS), _REST_OF_CONDITION
)


def _check_conditions(conditions: Sequence[Object], path: str) -> list[FieldError]:
    rule = _CONDITIONS if validated_with("DeclarativeMessages") else _FORMER_CONDITIONS
    return rule(conditions, path)


CONDITIONS: Final = k8s.table(_check_conditions)
"""A list of ``meta/v1.Condition``."""
