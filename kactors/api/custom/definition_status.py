"""The status of a CustomResourceDefinition: which names it has, and whether it is served.

Source: ``pkg/controller/{status,establish,apiapproval,nonstructuralschema}`` of
k8s.io/apiextensions-apiserver.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from kactors.api.custom.definition_validation import approval_of, is_protected
from kactors.api.custom.structural import find_unsupported, validate_structural
from kactors.api.field_errors import aggregate, aggregate_texts, invalid
from kactors.api.go_text import quoted
from kactors.api.meta import is_true, name_of, with_condition
from kactors.api.objects import Object
from kactors.api.validation.webhooks import find_bundle_fault

TERMINATING: Final[Object] = {
    "type": "Terminating",
    "status": "True",
    "reason": "InstanceDeletionInProgress",
    "message": "CustomResource deletion is in progress",
}
"""The condition of a definition whose objects are being deleted."""
_RESOURCES: Final = ("plural", "singular")
_KINDS: Final = ("kind", "listKind")
_UNSTRUCTURED: Final = "NonStructuralSchema"


def status_of(definition: Object, others: Iterable[Object], now: str) -> Object:
    """Return the status that a definition should have.

    Args:
        others: all other definitions.
        now: the time, as objects have it.
    """
    status = definition.get("status") or {}
    names, conflict, message = _names(definition, others)
    accepted = _build_condition(
        "NamesAccepted",
        not conflict,
        conflict or "NoConflicts",
        message or "no conflicts found",
    )
    computed = (accepted, _established_condition(definition, accepted), *_policies(definition))
    conditions: Sequence[Object] = [
        condition
        for condition in status.get("conditions") or ()
        if condition.get("type") != _UNSTRUCTURED
        or any(candidate["type"] == _UNSTRUCTURED for candidate in computed)
    ]
    for condition in computed:
        conditions = with_condition(conditions, {**condition, "lastTransitionTime": now})
    return {**status, "conditions": conditions, "acceptedNames": names}


def _build_condition(kind: str, holds: bool | None, reason: str, message: str) -> Object:
    shown = "Unknown" if holds is None else str(holds)
    return {"type": kind, "status": shown, "reason": reason, "message": message}


def _names(definition: Object, others: Iterable[Object]) -> tuple[Object, str, str]:
    """Return a definition's accepted names, and the reason and message of the last conflict."""
    spec, status = definition["spec"], definition.get("status") or {}
    wanted, accepted_names = spec["names"], status.get("acceptedNames") or {}
    resources: set[str] = set()
    kinds: set[str] = set()
    for other in others:
        if other["spec"]["group"] != spec["group"] or name_of(other) == name_of(definition):
            continue
        taken = (other.get("status") or {}).get("acceptedNames") or {}
        resources |= {taken.get(name) or "" for name in _RESOURCES} | {
            *(taken.get("shortNames") or ())
        }
        kinds |= {taken.get(name) or "" for name in _KINDS}
    accepted: dict[str, Any] = {"plural": "", "kind": "", **accepted_names}
    faults: list[tuple[str, str]] = []
    for name in ("plural", "singular", "shortNames", "kind", "listKind"):
        value = wanted.get(name)
        used = kinds if name in _KINDS else resources
        asked = value if isinstance(value, list) else [value or ""]
        had = accepted_names.get(name)
        own = had if isinstance(had, list) else [had]
        clashes = [
            f"{quoted(requested)} is already in use"
            for requested in asked
            if requested in used and requested and requested not in own
        ]
        if clashes:
            reason = f"{name[0].upper()}{name[1:]}Conflict"
            faults.append((reason, aggregate_texts(clashes)))
        elif value:
            accepted[name] = value
        else:
            accepted.pop(name, None)
    if wanted.get("categories"):
        accepted["categories"] = wanted["categories"]
    else:
        accepted.pop("categories", None)
    reason, message = faults[-1] if faults else ("", "")
    return accepted, reason, message


def _established_condition(definition: Object, accepted: Object) -> Object:
    message = "the initial names have been accepted"
    if is_true(definition, "Established"):
        return _build_condition("Established", True, "InitialNamesAccepted", message)
    if accepted["status"] != "True":
        return _build_condition("Established", False, "NotAccepted", "not all names are accepted")
    webhook = (definition["spec"].get("conversion") or {}).get("webhook") or {}
    bundle = (webhook.get("clientConfig") or {}).get("caBundle")
    if bundle and find_bundle_fault(bundle):
        why = "The conversion webhook CABundle is invalid"
        return _build_condition("Established", False, "InvalidCABundle", why)
    return _build_condition("Established", True, "InitialNamesAccepted", message)


def _policies(definition: Object) -> Iterator[Object]:
    """Yield the conditions that only some definitions have, such as for API approval."""
    if is_protected(definition["spec"]["group"]):
        state = approval_of(definition)
        reason = f"{state.reason}Annotation"
        kind = "KubernetesAPIApprovalPolicyConformant"
        yield _build_condition(kind, state.reason == "Approved", reason, state.message)
    errors = []
    if definition["spec"].get("preserveUnknownFields"):
        errors.append(invalid("spec.preserveUnknownFields", True, "must be false"))
    for at, version in enumerate(definition["spec"].get("versions") or ()):
        schema = (version.get("schema") or {}).get("openAPIV3Schema")
        if schema is None:
            continue
        if fault := find_unsupported(schema):
            why = f"failed to check validation schema for version {version['name']}: {fault}"
            yield _build_condition(_UNSTRUCTURED, None, "StructuralError", why)
            return
        errors += validate_structural(schema, f"spec.versions[{at}].schema.openAPIV3Schema")
    if errors:
        yield _build_condition(_UNSTRUCTURED, True, "Violations", aggregate(errors))
