"""Validation of the annotations that Kubernetes interprets, on pods and nodes.

Source: kubernetes pkg/apis/core/helper/helpers.go: `GetTolerationsFromPodAnnotations`,
`GetTaintsFromNodeAnnotations`.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

import orjson

from kactors.api.errors import BadRequest
from kactors.api.field_errors import FieldError, forbidden, invalid
from kactors.api.go_text import json_fault
from kactors.api.objects import Object
from kactors.api.quantity import whole_number
from kactors.api.schema import definition
from kactors.api.schema.conform import conform, json_type
from kactors.api.validation.common import RELATIVE_PATH
from kactors.api.validation.containers import containers_with_paths
from kactors.api.validation.scheduling import TOLERATIONS

MIRROR: Final = "kubernetes.io/config.mirror"
SECCOMP: Final = "seccomp.security.alpha.kubernetes.io/pod"
SECCOMP_OF_CONTAINER: Final = "container.seccomp.security.alpha.kubernetes.io/"
APP_ARMOR: Final = "container.apparmor.security.beta.kubernetes.io/"
_TOLERATIONS_KEY: Final = "scheduler.alpha.kubernetes.io/tolerations"
_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
_MAX_INT32: Final = 2**31 - 1
_OF_RUNTIMES: Final = ("runtime/default", "docker/default", "unconfined")


def validate_pod_annotations(
    annotations: Mapping[str, str], spec: Object, path: str, old: Mapping[str, str] | None = None
) -> list[FieldError]:
    """Return the errors in the annotations of a pod that Kubernetes interprets.

    Args:
        annotations: the annotations of a pod or of a template.
        path: the path of the metadata.
        old: the old annotations; an invalid deletion cost in them may remain.
    """
    path = f"{path}.annotations" if path else "annotations"
    errors = []
    if MIRROR in annotations and not spec.get("nodeName"):
        detail = "must set spec.nodeName if mirror pod annotation is set"
        errors.append(invalid(f"{path}[{MIRROR}]", annotations[MIRROR], detail))
    if text := annotations.get(_TOLERATIONS_KEY):
        errors += _check_tolerations(text, path)
    cost = annotations.get(_COST)
    if cost is not None and not _is_cost(cost) and _is_cost((old or {}).get(_COST) or "0"):
        errors.append(invalid(f"{path}[{_COST}]", cost, "must be a 32bit integer"))
    if SECCOMP in annotations:
        errors += _check_seccomp(annotations[SECCOMP], f"{path}.{SECCOMP}")
    for key, profile in annotations.items():
        if key.startswith(SECCOMP_OF_CONTAINER):
            errors += _check_seccomp(profile, f"{path}.{key}")
    names = [container.get("name") for _, container in containers_with_paths(spec, "")]
    for key, profile in annotations.items():
        if not key.startswith(APP_ARMOR):
            continue
        name = key.removeprefix(APP_ARMOR)
        if name not in names:
            errors.append(invalid(f"{path}[{key}]", name, "container not found"))
        if profile not in {"", "runtime/default", "unconfined"} and not profile.startswith(
            "localhost/"
        ):
            detail = f'invalid AppArmor profile name: "{profile}"'
            errors.append(invalid(f"{path}[{key}]", profile, detail))
    return errors


def _is_cost(text: str) -> bool:
    """Return whether a text is a 32-bit integer without leading zeros."""
    return (
        bool(re.fullmatch("0|-[0-9]+|[1-9][0-9]*", text))
        and -_MAX_INT32 - 1 <= whole_number(text) <= _MAX_INT32
    )


def _check_tolerations(text: str, path: str) -> list[FieldError]:
    try:
        tolerations = read_list(text, "Toleration")
    except BadRequest as problem:
        return [invalid(path, _TOLERATIONS_KEY, str(problem))]
    return TOLERATIONS(tolerations, f"{path}.{_TOLERATIONS_KEY}")


def _check_seccomp(profile: str, path: str) -> list[FieldError]:
    if profile in _OF_RUNTIMES:
        return []
    if profile.startswith("localhost/"):
        return RELATIVE_PATH(profile.removeprefix("localhost/"), path)
    return [invalid(path, profile, "must be a valid seccomp profile")]


def validate_matching_annotations(
    annotations: Mapping[str, str], spec: Object, path: str
) -> list[FieldError]:
    """Return errors for security profiles that differ between a field and its old annotation."""
    context: Object = spec.get("securityContext") or {}
    errors = []
    if SECCOMP in annotations:
        field_path = f"{path}.securityContext.seccompProfile"
        profile = context.get("seccompProfile")
        errors += _matches(annotations[SECCOMP], profile, field_path, "seccomp")
    containers = [
        (f"{at}.securityContext", container.get("name"), container.get("securityContext") or {})
        for at, container in containers_with_paths(spec, path)
    ]
    for field_path, name, own in containers:
        if (text := annotations.get(f"{SECCOMP_OF_CONTAINER}{name}")) is not None:
            profile = own.get("seccompProfile")
            errors += _matches(text, profile, f"{field_path}.seccompProfile", "seccomp")
    if (spec.get("os") or {}).get("name") == "windows":
        return errors
    for field_path, name, own in containers:
        if (text := annotations.get(f"{APP_ARMOR}{name}")) is not None:
            profile = own.get("appArmorProfile") or context.get("appArmorProfile")
            errors += _matches(text, profile, f"{field_path}.appArmorProfile", "apparmor")
    return errors


def _matches(text: str, profile: Object | None, path: str, feature: str) -> list[FieldError]:
    """Return an error if an annotation contradicts the profile in the field."""
    if profile is None:
        return []
    kinds: dict[str, tuple[str, ...]] = {
        "Unconfined": ("unconfined",),
        "RuntimeDefault": ("runtime/default",),
    }
    kind = profile.get("type") or ""
    expected = kinds.get(kind)
    if feature == "seccomp" and kind == "RuntimeDefault":
        expected = ("runtime/default", "docker/default")
    matches = text in expected if expected else kind != "Localhost" or text.startswith("localhost/")
    if not matches:
        detail = f"{feature} type in annotation and field must match"
        return [forbidden(f"{path}.type", detail)]
    if kind == "Localhost" and text != f"localhost/{profile.get('localhostProfile')}":
        detail = f"{feature} profile in annotation and field must match"
        return [forbidden(f"{path}.localhostProfile", detail)]
    return []


def profile_of_annotation(text: str) -> Object | None:
    """Return the AppArmor profile that a container's annotation specifies."""
    kinds = {"unconfined": "Unconfined", "runtime/default": "RuntimeDefault"}
    if text in kinds:
        return {"type": kinds[text]}
    name = text.removeprefix("localhost/")
    return {"type": "Localhost", "localhostProfile": name} if name and name != text else None


def read_annotation(text: str) -> Any:
    """Parse the JSON in an annotation.

    Raises:
        BadRequest: the text is malformed.
    """
    try:
        return orjson.loads(text)
    except orjson.JSONDecodeError as problem:
        raise BadRequest(json_fault(problem)) from None


def read_list(text: str, struct: str) -> list[Object]:
    """Parse a list in an annotation; field names are not case-sensitive.

    Args:
        struct: the type of the items, such as ``Taint``.

    Raises:
        BadRequest: the text is malformed.
    """
    listed = read_annotation(text)
    if listed is None:
        return []
    if not isinstance(listed, list):
        raise mistyped(listed, f"[]core.{struct}")
    name = f"core.v1.{struct}"
    fields = {field.lower(): field for field in definition(name).fields}
    items: list[Object] = []
    for item in listed:
        if not isinstance(item, dict | None):
            raise mistyped(item, f"core.{struct}")
        known = {
            fields[key.lower()]: value
            for key, value in (item or {}).items()
            if key.lower() in fields
        }
        try:
            items.append(conform(name, known).obj)
        except BadRequest as problem:
            shown = re.sub(rf"(?<={struct}\.)\w", lambda first: first[0].upper(), str(problem))
            raise BadRequest(shown) from None
    return items


def mistyped(value: Any, wanted: str) -> BadRequest:
    """Return the error for a value whose type differs from the expected Go type."""
    return BadRequest(f"json: cannot unmarshal {json_type(value)} into Go value of type {wanted}")
