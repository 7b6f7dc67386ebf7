"""The rules of storage classes, drivers and attachments.

Source: kubernetes pkg/apis/storage/validation/validation.go.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kactors.api.field_errors import FieldError, duplicate, forbidden, invalid, required, too_long
from kactors.api.objects import Object, without
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import (
    LABEL_SELECTOR,
    NON_NEGATIVE_QUANTITY,
    TOKEN_LIFETIME,
    shown_map,
    shown_selector,
    validate_label_selector,
)
from kactors.api.validation.metadata import immutable
from kactors.api.validation.persistent_volumes import INLINE_VOLUME
from kactors.api.validation.volume_sources import CASELESS_DRIVER_NAME, DRIVER_NAME
from kactors.api.validation.volume_warnings import DEPRECATED_LABELS, selector_warnings

_MAX_PARAMETERS: Final = 512
_MAX_BYTES: Final = 256 * 1024


def _check_provisioner(name: str, path: str) -> list[FieldError]:
    return k8s.LABEL_KEY(name.lower(), path)


def _check_parameters(parameters: Mapping[str, str], path: str) -> list[FieldError]:
    if len(parameters) > _MAX_PARAMETERS:
        return [too_long(path, _MAX_PARAMETERS)]
    errors = [invalid(path, key, "field can not be empty.") for key in parameters if not key]
    if _total_bytes(parameters) > _MAX_BYTES:
        errors.append(too_long(path, _MAX_BYTES))
    return errors


def _total_bytes(parameters: Mapping[str, str]) -> int:
    return sum(len(key.encode()) + len(value.encode()) for key, value in parameters.items())


_TOPOLOGY_EXPRESSIONS: Final = k8s.items(
    k8s.required("values", k8s.items(k8s.unique())), k8s.text("key", k8s.LABEL_KEY, k8s.unique())
)


def _check_topologies(terms: Sequence[Object], path: str) -> list[FieldError]:
    errors = []
    seen: list[dict[str, set[str]]] = [{}] * len(terms)  # upstream makes too long a list
    for index, term in enumerate(terms):
        term_path = f"{path}[{index}].matchLabelExpressions"
        expressions = term.get("matchLabelExpressions") or ()
        errors += _TOPOLOGY_EXPRESSIONS(expressions, term_path)
        by_key = {
            expression.get("key") or "": set(expression.get("values") or ())
            for expression in expressions
        }
        errors += [duplicate(term_path, "") for other in seen if other == by_key]
        seen.append(by_key)
    return errors


validate_storage_class: Final = k8s.table(
    k8s.required("provisioner", _check_provisioner),
    k8s.optional("parameters", _check_parameters),
    k8s.optional("reclaimPolicy", k8s.enum("Delete", "Retain")),
    k8s.text("volumeBindingMode", k8s.enum("Immediate", "WaitForFirstConsumer")),
    k8s.optional("allowedTopologies", _check_topologies),
)
validate_storage_class_update: Final = k8s.update(
    validate_storage_class,
    k8s.generated(
        k8s.immutable("parameters", shown_map),
        *map(k8s.immutable, ("provisioner", "reclaimPolicy", "volumeBindingMode")),
    ),
)


def storage_class_warnings(storage: Object, old: Object | None) -> list[str]:
    """Return warnings about the allowed topologies of a StorageClass."""
    del old
    return [
        f"allowedTopologies[{index}].matchLabelExpressions[{position}].key: "
        f"{DEPRECATED_LABELS[key]}"
        for index, term in enumerate(storage.get("allowedTopologies") or ())
        for position, expression in enumerate(term.get("matchLabelExpressions") or ())
        if (key := expression.get("key") or "") in DEPRECATED_LABELS
    ]


def storage_capacity_warnings(capacity: Object, old: Object | None) -> list[str]:
    """Return warnings about the node topology of a CSIStorageCapacity."""
    del old
    return selector_warnings(capacity.get("nodeTopology"), "nodeTopology")


def csi_driver_warnings(driver: Object, old: Object | None) -> list[str]:
    """Return a warning about service account tokens that may be written to logs."""
    spec: Object = driver.get("spec") or {}
    requests, name = spec.get("tokenRequests"), "serviceAccountTokenInSecrets"
    known = ((old or {}).get("spec") or {}).get("tokenRequests")
    if not requests or requests == known or spec.get(name) is not None:
        return []
    warning = (
        f"spec.{name} is unset; if supported by this CSI driver, set to true to prevent possible "
        "logging of tokens in volume attributes"
    )
    return [warning]


validate_volume_attributes_class: Final = k8s.table(
    k8s.required("driverName", _check_provisioner),
    k8s.required(
        "parameters", _check_parameters, detail="must contain at least one key/value pair"
    ),
)


def validate_volume_attributes_class_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a VolumeAttributesClass, which is immutable."""
    errors = [
        forbidden(name, f"updates to {name} are forbidden.")
        for name in ("driverName", "parameters")
        if (new.get(name) or None) != (old.get(name) or None)
    ]
    return errors + validate_volume_attributes_class(new)


def _check_one_attachment_source(source: Object, path: str) -> list[FieldError]:
    if len(source) == 1:
        return []
    detail = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
    return [forbidden(path, detail) if source else required(path, detail)]


def _check_attachment_metadata(entries: Mapping[str, str], path: str) -> list[FieldError]:
    return [too_long(path, _MAX_BYTES)] if _total_bytes(entries) > _MAX_BYTES else []


def _error_message(message: str, path: str) -> list[FieldError]:
    """Check the length of a message; upstream's error names the limit of another field."""
    return [too_long(path, _MAX_BYTES)] if len(message.encode()) > 1024 else []


_ATTACHMENT_SOURCE: Final = k8s.first(
    _check_one_attachment_source,
    k8s.pointer("inlineVolumeSpec", INLINE_VOLUME),
    k8s.pointer(
        "persistentVolumeName", k8s.not_empty("must specify non empty persistentVolumeName")
    ),
)
_VOLUME_ERROR: Final = k8s.table(
    k8s.optional("message", _error_message), k8s.optional("errorCode", k8s.between(0, 2**31 - 1))
)
validate_volume_attachment: Final = k8s.table(
    k8s.struct(
        "spec",
        k8s.required("attacher", CASELESS_DRIVER_NAME),
        k8s.struct("source", _ATTACHMENT_SOURCE),
        k8s.text("nodeName", k8s.DNS_SUBDOMAIN),
    ),
    k8s.optional(
        "status",
        k8s.optional("attachmentMetadata", _check_attachment_metadata),
        k8s.optional("attachError", _VOLUME_ERROR),
        k8s.optional("detachError", _VOLUME_ERROR),
    ),
    k8s.struct(
        "spec", k8s.struct("source", k8s.pointer("persistentVolumeName", k8s.DNS_SUBDOMAIN))
    ),
)
validate_volume_attachment_update: Final = k8s.update(
    validate_volume_attachment,
    k8s.generated(
        k8s.immutable("spec", lambda spec: as_internal("storage.VolumeAttachmentSpec", spec or {}))
    ),
)

_TOPOLOGY_KEYS: Final = k8s.items(k8s.not_empty(), k8s.unique(), k8s.LABEL_KEY, indexed=False)
_NODE_DRIVER: Final = k8s.table(
    k8s.required("name", DRIVER_NAME),
    k8s.required("nodeID", k8s.max_bytes(256, "must be 256 characters or less")),
    k8s.optional("allocatable", k8s.non_negative("count")),
    k8s.text("name", k8s.unique()),
    k8s.optional("topologyKeys", _TOPOLOGY_KEYS, at=""),
)
validate_csi_node: Final = k8s.optional("spec", k8s.items_of("drivers", _NODE_DRIVER))


def validate_csi_node_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a CSINode: only the limits of drivers may change."""
    errors = validate_csi_node(new)
    drivers = [
        without(driver, "allocatable") for driver in (new.get("spec") or {}).get("drivers") or ()
    ]
    for former in (old.get("spec") or {}).get("drivers") or ():
        known = without(former, "allocatable")
        for driver in drivers:
            if driver.get("name") == known.get("name") and driver != known:
                shown = as_internal("storage.CSINodeDriver", driver)
                errors += immutable(shown, known, "spec.drivers")
    return errors


_TOKEN_REQUEST: Final = k8s.first(
    k8s.text("audience", k8s.unique()), k8s.pointer("expirationSeconds", TOKEN_LIFETIME)
)
_NO_TOKEN_IN_SECRETS: Final = k8s.pointer(
    "serviceAccountTokenInSecrets",
    k8s.rejected("serviceAccountTokenInSecrets is set but no tokenRequests are specified"),
)
validate_csi_driver: Final = k8s.struct(
    "spec",
    k8s.required_pointer("attachRequired", at="attachedRequired"),
    k8s.required_pointer("podInfoOnMount"),
    k8s.required_pointer("storageCapacity"),
    k8s.pointer("fsGroupPolicy", k8s.enum("File", "None", "ReadWriteOnceWithFSType")),
    k8s.items_of("tokenRequests", _TOKEN_REQUEST),
    k8s.optional(
        "volumeLifecycleModes", k8s.items(k8s.enum("Persistent", "Ephemeral"), indexed=False)
    ),
    k8s.required_pointer("seLinuxMount"),
    k8s.pointer(
        "nodeAllocatableUpdatePeriodSeconds",
        k8s.minimum(10, "must be greater than or equal to 10 seconds"),
    ),
    k8s.when("tokenRequests", "", _NO_TOKEN_IN_SECRETS),
)


def validate_csi_driver_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a CSIDriver."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    errors = validate_csi_driver(new)
    if after.get("attachRequired") != before.get("attachRequired"):
        detail = "field is immutable"
        errors.append(invalid("spec.attachedRequired", after.get("attachRequired"), detail))
    name = "volumeLifecycleModes"
    return errors + immutable(after.get(name), before.get(name), f"spec.{name}")


validate_storage_capacity: Final = k8s.table(
    k8s.optional("nodeTopology", LABEL_SELECTOR),
    k8s.text("storageClassName", k8s.DNS_SUBDOMAIN),
    k8s.pointer("capacity", NON_NEGATIVE_QUANTITY),
)


def validate_storage_capacity_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an updated CSIStorageCapacity: class and topology are immutable."""
    known = bool(validate_label_selector(old.get("nodeTopology"), ""))
    errors = validate_storage_capacity(new, any_label_value=known)
    after, before = (shown_selector(obj.get("nodeTopology")) for obj in (new, old))
    if after != before:  # an empty selector differs from a missing one
        errors.append(invalid("nodeTopology", after, "field is immutable"))
    name = "storageClassName"
    return errors + immutable(new.get(name), old.get(name), name)
