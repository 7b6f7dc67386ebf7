"""Validation of pods: creation, updates, resizes and ephemeral containers.

Source: kubernetes pkg/apis/core/validation/validation.go: `ValidatePodEphemeralContainersUpdate`,
`ValidatePodResize`; pkg/registry/core/pod/strategy.go: `dropNonResizeUpdates`.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, forbidden, invalid
from kactors.api.names import is_in_range
from kactors.api.objects import Object, deep_copy, field, take_field
from kactors.api.qos import qos_class
from kactors.api.schema.types import as_internal, internal_diff
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import faulty
from kactors.api.validation.containers import TRIMMED_IMAGE
from kactors.api.validation.pod_annotations import (
    APP_ARMOR,
    MIRROR,
    validate_matching_annotations,
    validate_pod_annotations,
)
from kactors.api.validation.pod_spec import validate_pod_spec
from kactors.api.validation.scheduling import REQUIRED, TOLERATIONS
from kactors.api.validation.tolerances import tolerances_of

_MAX_INT32: Final = 2**31 - 1
_MUTABLE: Final = (
    "pod updates may not change fields other than `spec.containers[*].image`,"
    "`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only "
    "additions to existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set "
    "to 1 if it was previously negative)"
)
_IMAGES: Final = k8s.items(k8s.required("image"), TRIMMED_IMAGE)
_TERMS: Final = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms"


def validate_pod(pod: Object) -> list[FieldError]:
    """Return the errors in a new pod."""
    spec: Object = pod.get("spec") or {}
    meta: Object = pod.get("metadata") or {}
    annotations = meta.get("annotations")
    errors = [] if not annotations else validate_pod_annotations(annotations, spec, "metadata")
    errors += validate_pod_spec(spec, "spec", pod=meta)
    if spec.get("ephemeralContainers"):
        errors.append(forbidden("spec.ephemeralContainers", "cannot be set on create"))
    if spec.get("schedulingGates") and spec.get("nodeName"):
        detail = "cannot be set until all schedulingGates have been cleared"
        errors.append(forbidden("spec.nodeName", detail))
    if annotations:
        errors += validate_matching_annotations(annotations, spec, "spec")
    return errors


def validate_pod_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a pod, most of whose fields are immutable."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    changes, faults = _annotations(new, old)
    if after == before:
        return [*faults, *changes, *faults]
    errors = [*faults]
    errors += validate_pod_spec(after, "spec", old=before, pod=new.get("metadata") or {})
    errors += [*changes, *faults]
    for name in ("containers", "initContainers"):
        images, stops = _check_image_updates(
            after.get(name) or (), before.get(name) or (), f"spec.{name}"
        )
        errors += images
        if stops:
            return errors
    deadline, stops = _deadline(after, before)
    errors += deadline
    if stops:
        return errors
    errors += _check_toleration_updates(after, before)
    errors += _check_gate_updates(
        after.get("schedulingGates") or (), before.get("schedulingGates") or ()
    )
    munged, faults = _with_mutable_of(after, before)
    errors += faults
    if munged != before and (change := internal_diff("core.PodSpec", before, munged)):
        errors.append(forbidden("spec", f"{_MUTABLE}\n{change}"))
    return errors


def validate_annotation_changes(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in the updated annotations of a pod, a few of which are immutable."""
    changes, faults = _annotations(new, old)
    return changes + faults


def _annotations(new: Object, old: Object) -> tuple[list[FieldError], list[FieldError]]:
    """Return errors for changed immutable annotations, and errors for invalid new ones."""
    after: Object = (new.get("metadata") or {}).get("annotations") or {}
    before: Object = (old.get("metadata") or {}).get("annotations") or {}
    if after == before:
        return [], []
    errors = []
    for key in {**before, **after}:
        if after.get(key) == before.get(key):
            continue
        verb = "add" if key not in before else "remove or update"
        for subject, fits in (
            ("AppArmor annotations", key.startswith(APP_ARMOR)),
            ("mirror pod annotation", key == MIRROR),
        ):
            if fits:
                errors.append(
                    forbidden(f"metadata.annotations[{key}]", f"may not {verb} {subject}")
                )
    return errors, validate_pod_annotations(after, new.get("spec") or {}, "metadata", before)


def _with_mutable_of(after: Object, before: Object) -> tuple[Object, list[FieldError]]:
    """Return the new spec with the old values of all mutable fields, and the errors in these."""
    munged = dict(after)
    errors: list[FieldError] = []
    for name in ("containers", "initContainers"):
        if munged.get(name):
            pairs = zip(munged[name], before.get(name) or (), strict=True)
            munged[name] = [{**container, "image": old.get("image")} for container, old in pairs]
    for name in ("activeDeadlineSeconds", "tolerations", "schedulingGates"):
        take_field(munged, before, name)
    grace = before.get("terminationGracePeriodSeconds")
    if grace is not None and grace < 0 and munged.get("terminationGracePeriodSeconds") == 1:
        munged["terminationGracePeriodSeconds"] = grace
    if before.get("schedulingGates"):
        errors += _narrowed(munged, before)
    return munged, errors


def _narrowed(munged: Object, before: Object) -> list[FieldError]:
    """Return errors for a gated pod's changed node selection, which may only become narrower."""
    errors = []
    wanted: Object = munged.get("nodeSelector") or {}
    known: Object = before.get("nodeSelector") or {}
    if any(wanted.get(key) != value for key, value in known.items()):
        detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
        errors.append(invalid("spec.nodeSelector", wanted or None, detail))
    take_field(munged, before, "nodeSelector")
    errors += _check_affinity_terms(munged, before)
    affinity = dict(munged.get("affinity") or {})
    former = before.get("affinity") or {}
    take_field(affinity, former, "nodeAffinity")
    if affinity or "affinity" in before:
        munged["affinity"] = affinity
    else:
        munged.pop("affinity", None)
    return errors


def _check_affinity_terms(munged: Object, before: Object) -> list[FieldError]:
    path = ("affinity", "nodeAffinity", REQUIRED, "nodeSelectorTerms")
    terms: Sequence[Object] = field(munged, *path, default=())
    known: Sequence[Object] = field(before, *path, default=())
    if not known:
        return []
    if len(known) != len(terms):
        detail = "no additions/deletions to non-empty NodeSelectorTerms list are allowed"
        return [invalid(_TERMS, _shown_terms(field(munged, *path)), detail)]
    detail = "only additions are allowed (no mutations or deletions)"
    return [
        invalid(f"{_TERMS}[{index}]", as_internal("core.NodeSelectorTerm", term), detail)
        for index, term in enumerate(terms)
        if not _only_added(term, known[index])
    ]


def _shown_terms(terms: Sequence[Object] | None) -> list[Object] | None:
    if terms is None:
        return None
    return [as_internal("core.NodeSelectorTerm", term) for term in terms]


def _only_added(term: Object, known: Object) -> bool:
    """Return whether a node selector term only adds requirements to a known one."""
    names = ("matchExpressions", "matchFields")
    if not any(known.get(name) for name in names):
        return not any(term.get(name) for name in names)
    return all(
        (term.get(name) or [])[: len(known.get(name) or ())] == (known.get(name) or [])
        for name in names
    )


def _check_image_updates(
    after: Sequence[Object], before: Sequence[Object], path: str
) -> tuple[list[FieldError], bool]:
    if len(after) != len(before):
        detail = "pod updates may not add or remove containers"
        return [forbidden(path, detail)], True
    return _IMAGES(after, path), False


def _deadline(new: Object, old: Object) -> tuple[list[FieldError], bool]:
    """Return the errors in the new active deadline, and whether to skip all other checks."""
    after, before = new.get("activeDeadlineSeconds"), old.get("activeDeadlineSeconds")
    path = "spec.activeDeadlineSeconds"
    if after is None:
        if before is None:
            return [], False
        detail = "must not update from a positive integer to nil value"
        return [invalid(path, after, detail)], False
    if faults := is_in_range(after, 0, _MAX_INT32):
        return faulty(path, after, faults), True
    if before is not None and before < after:
        return [invalid(path, after, "must be less than or equal to previous value")], True
    return [], False


def _check_toleration_updates(new: Object, old: Object) -> list[FieldError]:
    after, before = new.get("tolerations") or (), old.get("tolerations") or ()
    unlimited = [_without_seconds(toleration) for toleration in after]
    if any(_without_seconds(toleration) not in unlimited for toleration in before):
        detail = "existing toleration can not be modified except its tolerationSeconds"
        return [forbidden("spec.tolerations", detail)]
    if not after:
        return []
    return TOLERATIONS(after, "spec.tolerations", **tolerances_of(old))


def _without_seconds(toleration: Object) -> Object:
    return {key: value for key, value in toleration.items() if key != "tolerationSeconds"}


def _check_gate_updates(after: Sequence[Object], before: Sequence[Object]) -> list[FieldError]:
    known = [gate.get("name") for gate in before]
    detail = "only deletion is allowed, but found new scheduling gate '{}'"
    return [
        forbidden(f"spec.schedulingGates[{index}].name", detail.format(gate.get("name", "")))
        for index, gate in enumerate(after)
        if gate.get("name") not in known
    ]


_RESIZABLE: Final = ("cpu", "memory")
_LISTS: Final = ("initContainers", "containers")
_AMOUNTS: Final = ("requests", "limits")


def _is_mirror(pod: Object) -> bool:
    return MIRROR in field(pod, "metadata", "annotations", default={})


def _validate_spec(new: Object, old: Object) -> list[FieldError]:
    meta = new.get("metadata") or {}
    return validate_pod_spec(new.get("spec") or {}, "spec", old=old.get("spec"), pod=meta)


def validate_ephemeral_containers(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a pod's ephemeral containers, which can only be added."""
    if _is_mirror(old):
        return [forbidden("[]", "static pods do not support ephemeral containers")]
    path = "spec.ephemeralContainers"
    errors = _validate_spec(new, old)
    after: Sequence[Object] = field(new, "spec", "ephemeralContainers", default=())
    known = {container.get("name"): container for container in after}
    for container in field(old, "spec", "ephemeralContainers", default=()):
        name = container.get("name")
        if name not in known:
            detail = f'existing ephemeral containers "{name}" may not be removed\n'
            errors.append(forbidden(path, detail))
        elif known[name] != container:
            change = internal_diff("core.EphemeralContainer", container, known[name])
            detail = f'existing ephemeral containers "{name}" may not be changed\n{change}'
            errors.append(forbidden(path, detail))
    return errors


def take_resources(new: Object, old: Object) -> Object:
    """Return the old spec with the resources of the new one.

    If the containers have changed, the new spec is returned unchanged, and validation refuses it.
    """
    wanted: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    names = [
        [container.get("name") for container in spec.get(part) or ()]
        for part in _LISTS
        for spec in (wanted, before)
    ]
    if len(names[0]) != len(names[1]) or len(names[2]) != len(names[3]):
        return wanted
    resized: Object = deep_copy(before)
    take_field(resized, wanted, "resources")
    for index, part in enumerate(_LISTS):
        if names[2 * index] != names[2 * index + 1]:
            resized[part] = wanted[part]
            continue
        for container, other in zip(resized.get(part) or (), wanted.get(part) or (), strict=True):
            for name in ("resources", "resizePolicy"):
                if name in other:
                    container[name] = deep_copy(other[name])
                else:
                    container.pop(name, None)
    return resized


def validate_resize(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a resize of a pod, which may only change CPU and memory."""
    if _is_mirror(old):
        return [forbidden("[]", "static pods cannot be resized")]
    if field(old, "spec", "os", "name") == "windows":
        return [forbidden("[]", "windows pods cannot be resized")]
    errors = _validate_spec(new, old)
    quality = field(old, "status", "qosClass") or ""
    if (quality or qos_class(old)) != qos_class(new):
        detail = "Pod QOS Class may not change as a result of resizing"
        errors.append(invalid("spec", quality, detail))
    if not _can_be_resized(old):
        errors.append(forbidden("spec", "Pod running on node without support for resize"))
    errors += _of_pod(new, old)
    if misplaced := _misplaced(new, old):
        return errors + misplaced
    pairs = {
        part: list(
            zip(
                field(new, "spec", part, default=()),
                field(old, "spec", part, default=()),
                strict=True,
            )
        )
        for part in _LISTS
    }
    for part in _LISTS:
        for index, (after, before) in enumerate(pairs[part]):
            field_path = f"spec.{part}[{index}].resources"
            errors += _removed(after, before, field_path, "resource")
    for part in reversed(_LISTS):
        for index, (after, before) in enumerate(pairs[part]):
            field_path = f"spec.{part}[{index}]"
            if _others(after) != _others(before):
                init = part == "initContainers"
                detail = "only cpu and memory resources {}are mutable"
                qualifier = "for init or sidecar containers " if init else ""
                errors.append(forbidden(field_path if init else "spec", detail.format(qualifier)))
            errors += _restarts(after, before, field_path) if part == "initContainers" else []
    return errors


def _can_be_resized(pod: Object) -> bool:
    """Return whether the pod's node supports resizes: it reports the resources of containers."""
    for status in field(pod, "status", "containerStatuses", default=()):
        if field(status, "state", "running") is not None:
            return status.get("resources") is not None
    return True


def _of_pod(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of pod-level resources."""
    after, before = field(new, "spec", "resources"), field(old, "spec", "resources")
    if not after and not before:
        return []
    if before is not None and after is None:
        return [forbidden("spec.resources", "pod-level resources cannot be removed")]
    holders = ({"resources": after or {}}, {"resources": before or {}})
    errors = _removed(*holders, "spec.resources", "pod-level resource")
    if _others(holders[0]) != _others(holders[1]):
        detail = "only cpu and memory resources are mutable at pod-level"
        errors.append(forbidden("spec", detail))
    return errors


def _misplaced(new: Object, old: Object) -> list[FieldError]:
    """Return errors for added, removed or reordered containers."""
    errors = []
    for part in ("containers", "initContainers"):
        after, before = field(new, "spec", part, default=()), field(old, "spec", part, default=())
        if len(after) != len(before):
            detail = f"{part} may not be added or removed on resize"
            errors.append(forbidden(f"spec.{part}", detail))
            continue
        detail = f"{part} may not be renamed or reordered on resize"
        errors += [
            forbidden(f"spec.{part}[{index}].name", detail)
            for index, container in enumerate(before)
            if after[index].get("name") != container.get("name")
        ]
    return errors


def _removed(after: Object, before: Object, path: str, noun: str) -> list[FieldError]:
    """Return errors for removed requests or limits."""
    errors = []
    for kind in _AMOUNTS:
        now = field(after, "resources", kind, default={})
        if any(name not in now for name in field(before, "resources", kind, default={})):
            errors.append(forbidden(f"{path}.{kind}", f"{noun} {kind} cannot be removed"))
    return errors


def _others(container: Object) -> Object:
    """Return the fields of a container that a resize may not change."""
    resources = {
        kind: {name: amount for name, amount in amounts.items() if name not in _RESIZABLE}
        for kind in _AMOUNTS
        for amounts in (field(container, "resources", kind, default={}),)
    }
    resources["claims"] = field(container, "resources", "claims")
    return {**container, "resources": resources}


def _restarts(after: Object, before: Object, path: str) -> list[FieldError]:
    """Return an error if an init container cannot be resized, or only by a restart."""
    if after == before or after.get("restartPolicy") == "Always":
        return []
    if not validated_with("InPlacePodVerticalScalingInitContainers"):
        return [forbidden("spec", "resources for non-sidecar init containers are immutable")]
    detail = (
        "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
    )
    return [
        forbidden(path, detail)
        for policy in after.get("resizePolicy") or ()
        if policy.get("restartPolicy") == "RestartContainer"
    ]
