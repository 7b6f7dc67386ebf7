"""The rules of Nodes.

Source: kubernetes pkg/apis/core/validation/validation.go, ``ValidateNode``,
``ValidateNodeUpdate``; pkg/api/node/util.go.
"""

import re
from collections.abc import Sequence
from typing import Final

from kactors.api.errors import BadRequest
from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, duplicate, forbidden, invalid, modified, required
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import is_dual_stack, network_warnings, validate_network
from kactors.api.validation.pod_annotations import mistyped, read_annotation, read_list
from kactors.api.validation.resources import validate_amount
from kactors.api.validation.scheduling import validate_taints

_TAINTS: Final = "scheduler.alpha.kubernetes.io/taints"
_AVOIDED: Final = "scheduler.alpha.kubernetes.io/preferAvoidPods"
_SWAP: Final = k8s.pointer("capacity", k8s.POSITIVE)
_LONGEST_FEATURE: Final = 253
_FEATURE: Final = re.compile("[A-Z][a-zA-Z0-9]*(/[a-zA-Z][a-zA-Z0-9]*)*")
_ONLY_ONCE: Final = 'node updates may not change {} except from "" to valid'


def validate_node(node: Object) -> list[FieldError]:
    """Return the errors in a new Node."""
    spec: Object = node.get("spec") or {}
    status: Object = node.get("status") or {}
    errors = _annotations(node) + _check_taints(spec) + _check_status(status)
    if swap := (status.get("nodeInfo") or {}).get("swap"):
        errors += _SWAP(swap, "metadata.nodeSwapStatus")
    blocks: Sequence[str] = spec.get("podCIDRs") or ()
    for index, block in enumerate(blocks):
        errors += validate_network(block, f"spec.podCIDRs[{index}]")
    if len(blocks) > 1 and (len(blocks) > 2 or not is_dual_stack(blocks)):
        detail = "may specify no more than one CIDR for each IP family"
        errors.append(invalid("spec.podCIDRs", blocks, detail))
    return errors


def _annotations(node: Object) -> list[FieldError]:
    """Return the errors in the annotations that Kubernetes interprets."""
    errors: list[FieldError] = []
    annotations: Object = (node.get("metadata") or {}).get("annotations") or {}
    if text := annotations.get(_TAINTS):
        path = "metadata.annotations"
        try:
            errors += validate_taints(read_list(text, "Taint"), f"{path}.{_TAINTS}")
        except BadRequest as error:
            errors.append(invalid(path, _TAINTS, str(error)))
    if text := annotations.get(_AVOIDED):
        errors += _avoided_pods(text)
    return errors


def _check_taints(spec: Object) -> list[FieldError]:
    taints = spec.get("taints")
    return validate_taints(taints, "metadata.taints") if taints else []


def _member(value: object, struct: str, name: str) -> object:
    """Return a field of a struct in an annotation, whose types no schema has checked."""
    if not isinstance(value, dict | None):
        raise mistyped(value, f"v1.{struct}")
    return (value or {}).get(name)


def _avoided_pods(text: str) -> list[FieldError]:
    """Return the errors in the annotation ``preferAvoidPods``."""
    path = "metadata.annotations"
    try:
        entries = _member(read_annotation(text), "AvoidPods", "preferAvoidPods")
        if not isinstance(entries, list | None):
            raise mistyped(entries, "[]v1.PreferAvoidPodsEntry")
        signatures = [
            _member(entry, "PreferAvoidPodsEntry", "podSignature") for entry in entries or ()
        ]
        owners = [_member(signature, "PodSignature", "podController") for signature in signatures]
        controls = [_member(owner, "OwnerReference", "controller") for owner in owners]
    except BadRequest as error:
        return [invalid(f"{path}.AvoidPods", _AVOIDED, str(error))]
    errors = []
    for index, owner in enumerate(owners):
        field_path = f"{path}.{_AVOIDED}[{index}].PodSignature"
        if owner is None:
            errors.append(required(field_path))
        elif not controls[index]:
            detail = "must point to a controller"
            errors.append(invalid(f"{field_path}.PodController.Controller", False, detail))
    return errors


def _check_status(status: Object) -> list[FieldError]:
    errors: list[FieldError] = []
    for name in ("capacity", "allocatable"):
        for resource, text in (status.get(name) or {}).items():
            errors += validate_amount(resource, text, f"status.{name}.{resource}")
    features: Sequence[str] = status.get("declaredFeatures") or ()
    for index, feature in enumerate(features):
        field_path = f"status.declaredFeatures[{index}]"
        if len(feature) > _LONGEST_FEATURE:
            detail = f'invalid feature name "{feature}": must be no more than 253 characters'
            errors.append(invalid(field_path, feature, detail))
        elif not _FEATURE.fullmatch(feature):
            detail = (
                f'invalid feature name "{feature}": must start with an UpperCamelCase segment, '
                "with subsequent segments separated by '/' (e.g., MyFeature or "
                "MyFeature/mySubFeature), and contain only alphanumeric characters and slashes"
            )
            errors.append(invalid(field_path, feature, detail))
        following = features[index + 1] if index + 1 < len(features) else None
        field_path = f"status.declaredFeatures[{index + 1}]"
        if following == feature:
            errors.append(duplicate(field_path, following))
        elif following is not None and following < feature:
            errors.append(invalid(field_path, following, "list must be sorted alphabetically"))
    return errors


def validate_node_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a Node."""
    changed = new.get("spec") != old.get("spec")
    errors = validate_node(new) if changed else _annotations(new)
    return errors + validate_node_status(new, old)


def validate_node_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an updated Node, some of whose fields are immutable once set."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    status: Object = new.get("status") or {}
    errors = _annotations(new)
    errors += [] if status == old.get("status") else _check_status(status)
    seen: list[Object] = []
    for index, address in enumerate(status.get("addresses") or ()):
        if address in seen:
            shown = as_internal("core.NodeAddress", address)
            errors.append(duplicate(f"status.addresses[{index}]", shown))
        seen.append(address)
    if after == before:
        return errors
    blocks, former = after.get("podCIDRs") or (), before.get("podCIDRs") or ()
    if former:
        error = forbidden("spec.podCIDRs", _ONLY_ONCE.format("podCIDR"))
        if len(former) != len(blocks):
            errors.append(error)
        else:  # Kubernetes repeats the error for each CIDR that has changed.
            errors += [error for block, other in zip(blocks, former, strict=True) if block != other]
    provider = before.get("providerID")
    if provider and after.get("providerID") != provider:
        path = "spec.providerID"
        former = forbidden(path, _ONLY_ONCE.format("providerID"))
        errors.append(modified(path) if validated_with("DeclarativeMessages") else former)
    errors += _check_taints(after)
    if (after.get("externalID") or "") != (before.get("externalID") or ""):
        errors.append(forbidden("spec.externalID", "may not be updated"))
    return errors


def node_warnings(node: Object, old: Object | None) -> list[str]:
    """Return warnings about a valid Node."""
    del old
    spec: Object = node.get("spec") or {}
    warnings = []
    if "configSource" in spec:
        warnings.append("spec.configSource: the feature is removed")
    if spec.get("externalID"):
        warnings.append("spec.externalID: this field is deprecated, and is unused by Kubernetes")
    return warnings + [
        warning
        for index, block in enumerate(spec.get("podCIDRs") or ())
        for warning in network_warnings(f"spec.podCIDRs[{index}]", block)
    ]
