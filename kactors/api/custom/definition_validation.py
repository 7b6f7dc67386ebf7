"""Validation of CustomResourceDefinitions.

Fields that all versions have in common are reported once, as if they were in ``spec`` itself,
because upstream converts definitions to an earlier form before it validates them.

Source: ``pkg/apis/apiextensions/validation/validation.go`` and ``v1/conversion.go`` of
k8s.io/apiextensions-apiserver; ``pkg/apihelpers/helpers.go`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from kactors.api.custom.structural import holds_anywhere, schemas_of, shown_versions
from kactors.api.custom.version_validation import VersionChecker, deprecation_errors
from kactors.api.field_errors import (
    NULL,
    FieldError,
    forbidden,
    immutable_field,
    invalid,
    not_supported,
    required,
)
from kactors.api.formats import is_known
from kactors.api.go_text import quoted
from kactors.api.go_urls import MalformedUrl, parse_request_uri
from kactors.api.meta import annotations_of, is_true, name_of
from kactors.api.names import is_dns1035_label, is_dns1123_subdomain
from kactors.api.objects import Object
from kactors.api.validation.webhooks import find_bundle_fault, validate_client_config

_COMMON: Final = ("subresources", "schema", "additionalPrinterColumns", "selectableFields")


def validate_definition(obj: Object) -> list[FieldError]:
    """Return the errors in a new definition."""
    return [
        *_name_errors(obj),
        *_spec_errors(obj, None),
        *_status_errors(obj),
        *_approval_errors(obj, None),
    ]


def validate_definition_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a definition."""
    errors = [*_spec_errors(new, old), *_identity_errors(new, old)]
    return [*errors, *_status_errors(new), *_approval_errors(new, old)]


def _identity_errors(new: Object, old: Object) -> list[FieldError]:
    errors = []
    spec, before = new.get("spec") or {}, old.get("spec") or {}
    names, old_names = spec.get("names") or {}, before.get("names") or {}
    if is_true(old, "Established"):
        errors += _immutability_errors("spec.scope", spec.get("scope"), before.get("scope"))
        errors += _immutability_errors("spec.names.kind", names.get("kind"), old_names.get("kind"))
    errors += _immutability_errors("spec.group", spec.get("group"), before.get("group"))
    errors += _immutability_errors(
        "spec.names.plural", names.get("plural"), old_names.get("plural")
    )
    return errors


def validate_beta_definition(new: Object, old: Object | None) -> list[FieldError]:
    """Return the errors in a definition that is written in version ``v1beta1``.

    That version accepted what today's accepts only if the definition had it before: unknown fields
    that are preserved, missing schemas, and protected groups without approval.
    """
    errors = [*_name_errors(new), *_spec_errors(new, new), *_status_errors(new)]
    return errors if old is None else errors + _identity_errors(new, old)


def _immutability_errors(path: str, new: Any, old: Any) -> list[FieldError]:
    return [immutable_field(path, new or "")] if (new or "") != (old or "") else []


def _name_errors(obj: Object) -> Iterator[FieldError]:
    spec = obj.get("spec") or {}
    plural = (spec.get("names") or {}).get("plural") or ""
    if name_of(obj) != f"{plural}.{spec.get('group') or ''}":
        yield invalid("metadata.name", name_of(obj), 'must be spec.names.plural+"."+spec.group')


def _spec_errors(obj: Object, old: Object | None) -> list[FieldError]:
    spec = obj.get("spec") or {}
    versions: Sequence[Object] = spec.get("versions") or ()
    common = {
        name
        for name in _COMMON
        if versions
        and all(
            _equal_or_both_empty(version.get(name), versions[0].get(name)) for version in versions
        )
    }
    errors = _group_errors(spec)
    if not all((version.get("schema") or {}).get("openAPIV3Schema") for version in versions):
        errors += _missing_schemas(versions, old, keeps=bool(spec.get("preserveUnknownFields")))
    checker = VersionChecker(spec, old)
    for at, version in enumerate(versions):
        path = f"spec.versions[{at}]"
        if faults := is_dns1035_label(version.get("name") or ""):
            errors.append(invalid(f"{path}.name", version.get("name") or "", ",".join(faults)))
        errors += deprecation_errors(version, f"{path}.deprecationWarning")
        errors += checker.errors(version, path, set(_COMMON) - common)
    # Nothing is shown as null, but for an empty list that a request has.
    shown = NULL if spec.get("versions") is None else shown_versions(versions, common)
    if len({version.get("name") for version in versions}) < len(versions):
        errors.append(invalid("spec.versions", shown, "must contain unique version names"))
    if sum(bool(version.get("storage")) for version in versions) != 1:
        detail = "must have exactly one version marked as storage version"
        errors.append(invalid("spec.versions", shown, detail))
    first = versions[0].get("name") if versions else ""
    if first and (faults := is_dns1035_label(first)):
        errors.append(invalid("spec.version", first, ",".join(faults)))
    names = spec.get("names") or {}
    for name in ("plural", "singular", "kind", "listKind"):
        if not names.get(name):
            errors.append(required(f"spec.names.{name}"))
    errors += _names_errors(names, "spec.names")
    if versions:
        errors += checker.errors(versions[0], "spec", common)
    errors += validate_conversion(spec.get("conversion") or {}, old)
    if spec.get("preserveUnknownFields") and not (
        old and (old.get("spec") or {}).get("preserveUnknownFields")
    ):
        detail = (
            "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in "
            "spec.versions[*].schema instead"
        )
        errors.append(invalid("spec.preserveUnknownFields", True, detail))
    return [*errors, *_loose_errors(spec)]


def _loose_errors(spec: Object) -> Iterator[FieldError]:
    """Yield the errors of a definition that preserves unknown fields."""
    if not spec.get("preserveUnknownFields"):
        return
    if any(holds_anywhere(schema, lambda part: part.get("default")) for schema in schemas_of(spec)):
        detail = "must be false in order to use defaults in the schema"
        yield invalid("spec.preserveUnknownFields", True, detail)
    strategy = (spec.get("conversion") or {}).get("strategy") or "None"
    if strategy != "None":
        detail = "must be None if spec.preserveUnknownFields is true"
        yield invalid("spec.conversion.strategy", strategy, detail)


def _equal_or_both_empty(first: Any, other: Any) -> bool:
    return (first or None) == (other or None)


def _group_errors(spec: Object) -> list[FieldError]:
    errors = []
    group, scope = spec.get("group") or "", spec.get("scope") or ""
    if not group:
        errors.append(required("spec.group"))
    elif faults := is_dns1123_subdomain(group):
        errors.append(invalid("spec.group", group, ",".join(faults)))
    elif "." not in group:
        errors.append(invalid("spec.group", group, "should be a domain with at least one dot"))
    if not scope:
        errors.append(required("spec.scope"))
    elif scope not in {"Cluster", "Namespaced"}:
        errors.append(not_supported("spec.scope", scope, ("Cluster", "Namespaced")))
    return errors


def _missing_schemas(
    versions: Sequence[Object], old: Object | None, *, keeps: bool
) -> Iterator[FieldError]:
    before = () if old is None else (old.get("spec") or {}).get("versions") or ()
    had_all = all(
        (old_version.get("schema") or {}).get("openAPIV3Schema") for old_version in before
    )
    for at, version in enumerate(versions):
        if (version.get("schema") or {}).get("openAPIV3Schema") is not None:
            continue
        path = f"spec.versions[{at}].schema.openAPIV3Schema"
        if had_all:
            yield required(path)
        elif version.get("served") and not keeps:
            yield required(path, "because otherwise all fields are pruned")


def _names_errors(names: Object, path: str) -> Iterator[FieldError]:
    for name in ("plural", "singular"):
        value = names.get(name) or ""
        if value and (faults := is_dns1035_label(value)):
            yield invalid(f"{path}.{name}", value, ",".join(faults))
    for name in ("kind", "listKind"):
        value = names.get(name) or ""
        if value and (faults := is_dns1035_label(value.lower())):
            detail = f"may have mixed case, but should otherwise match: {','.join(faults)}"
            yield invalid(f"{path}.{name}", value, detail)
    for name in ("shortNames", "categories"):
        for at, value in enumerate(names.get(name) or ()):
            if faults := is_dns1035_label(value):
                yield invalid(f"{path}.{name}[{at}]", value, ",".join(faults))
        if name == "shortNames" and names.get("kind") and names["kind"] == names.get("listKind"):
            detail = "kind and listKind may not be the same"
            yield invalid(f"{path}.listKind", names["listKind"], detail)


# -- status, approval ----------------------------------------------------------------------------
def _status_errors(obj: Object) -> Iterator[FieldError]:
    status, path = obj.get("status") or {}, "status.storedVersions"
    yield from _names_errors(status.get("acceptedNames") or {}, "status.acceptedNames")
    stored = status.get("storedVersions") or []
    if not stored:
        yield invalid(path, NULL, "must have at least one stored version")
        return
    versions = (obj.get("spec") or {}).get("versions") or ()
    for version in versions:
        if version.get("storage") and version.get("name") not in stored:
            yield invalid(path, stored, f"must have the storage version {version.get('name')}")
    names = {listed.get("name") for listed in versions}
    for at, name in enumerate(stored):
        if name not in names and name not in stored[at + 1 :]:
            detail = (
                f"missing from spec.versions; {name} was previously a storage version, and must "
                "remain in spec.versions until a storage migration ensures no data remains "
                f"persisted in {name} and removes {name} from status.storedVersions"
            )
            yield invalid(f"{path}[{at}]", name, detail)


def _approval_errors(new: Object, old: Object | None) -> Iterator[FieldError]:
    if not is_protected((new.get("spec") or {}).get("group") or ""):
        return
    state = approval_of(new)
    if old is not None and approval_of(old).reason == state.reason:
        return
    path = f"metadata.annotations[{APPROVAL}]"
    if state.reason == "Missing":
        yield required(path, state.message)
    elif state.reason == "Invalid":
        yield invalid(path, annotations_of(new).get(APPROVAL, ""), state.message)


def unknown_formats(obj: Object) -> list[str]:
    """Return the unknown formats in a definition's schemas, which are not checked."""
    formats: list[str] = []

    def note(schema: Object) -> bool:
        """Record the format of a schema if it is unknown."""
        form = schema.get("format") or ""
        if form and not is_known(form, schema.get("type") or ""):
            formats.append(form)
        return False

    for schema in schemas_of(obj.get("spec") or {}):
        holds_anywhere(schema, note)
    return formats


def compound_set_items(obj: Object) -> list[str]:
    """Return which of ``array`` and ``object`` are the items of sets in a definition's schemas."""

    def is_set_of(item_type: str, schema: Object) -> bool:
        is_set = schema.get("x-kubernetes-list-type") == "set"
        return is_set and (schema.get("items") or {}).get("type") == item_type

    schemas = list(schemas_of(obj.get("spec") or {}))
    return [
        item_type
        for item_type in ("array", "object")
        if any(holds_anywhere(schema, partial(is_set_of, item_type)) for schema in schemas)
    ]


_REVIEWS: Final = ("v1", "v1beta1")


def validate_conversion(conversion: Object, old: Object | None) -> list[FieldError]:
    """Return the errors in ``spec.conversion``.

    Source: ``validateCustomResourceConversion`` in
    ``pkg/apis/apiextensions/validation/validation.go`` of k8s.io/apiextensions-apiserver.

    Args:
        conversion: the conversion of the definition.
        old: the definition before the change, if there was one.
    """
    path, strategy = "spec.conversion", conversion.get("strategy") or "None"
    webhook = conversion.get("webhook") or {}
    client, reviews = webhook.get("clientConfig"), webhook.get("conversionReviewVersions") or []
    if strategy != "Webhook":
        errors = []
        if strategy != "None":
            errors.append(not_supported(f"{path}.strategy", strategy, ("None", "Webhook")))
        detail = "should not be set when strategy is not set to Webhook"
        if client is not None:
            errors.append(forbidden(f"{path}.webhookClientConfig", detail))
        if reviews:
            errors.append(forbidden(f"{path}.conversionReviewVersions", detail))
        return errors
    client_path = f"{path}.webhookClientConfig"
    if client is None:
        errors = [required(client_path, "required when strategy is set to Webhook")]
    else:
        errors = list(validate_client_config(client, client_path))
        errors += _bundle_errors(client, f"{client_path}.caBundle", old)
    before = ((old or {}).get("spec") or {}).get("conversion") or {}
    known = (before.get("webhook") or {}).get("conversionReviewVersions") or _REVIEWS
    strict = any(version in _REVIEWS for version in known)
    return [
        *errors,
        *_review_version_errors(reviews, f"{path}.conversionReviewVersions", strict=strict),
    ]


def _bundle_errors(client: Object, path: str, old: Object | None) -> list[FieldError]:
    """Return the error in a CA bundle, if the definition did not have an invalid one before."""
    bundle = client.get("caBundle")
    if not bundle or old is None or not is_true(old, "Established"):
        return []
    before = ((old.get("spec") or {}).get("conversion") or {}).get("webhook") or {}
    used = (before.get("clientConfig") or {}).get("caBundle")
    if used and find_bundle_fault(used):
        return []
    fault = find_bundle_fault(bundle)
    return [invalid(path, bundle, fault)] if fault else []


def _review_version_errors(
    versions: Sequence[str], path: str, *, strict: bool
) -> Iterator[FieldError]:
    if not versions:
        yield required(path)
        return
    seen = set()
    for at, version in enumerate(versions):
        if version in seen:
            yield invalid(f"{path}[{at}]", version, "duplicate version")
            continue
        seen.add(version)
        for fault in is_dns1035_label(version):
            yield invalid(f"{path}[{at}]", version, fault)
    if strict and not seen & set(_REVIEWS):
        yield invalid(path, versions, f"must include at least one of {', '.join(_REVIEWS)}")


APPROVAL: Final = "api-approved.kubernetes.io"
"""The annotation that says where a kind was approved."""
_NEEDED: Final = f'protected groups must have approval annotation "{APPROVAL}"'
_SEE: Final = "see https://github.com/kubernetes/enhancements/pull/1111"


class Approval(NamedTuple):
    """The result of checking a definition's API approval annotation.

    Attributes:
        reason: ``Approved``, ``Unapproved``, ``Missing`` or ``Invalid``.
        message: the message for its status.
    """

    reason: str
    message: str


def is_protected(group: str) -> bool:
    """Return whether definitions in a group need an API approval annotation."""
    return any(
        group == domain or group.endswith(f".{domain}") for domain in ("k8s.io", "kubernetes.io")
    )


def approval_of(definition: Object) -> Approval:
    """Return the API approval that a definition's annotation states."""
    annotation = annotations_of(definition).get(APPROVAL, "")
    if not annotation:
        return Approval("Missing", f"{_NEEDED}, {_SEE}")
    if annotation.startswith("unapproved"):
        return Approval("Unapproved", f"not approved: {quoted(annotation)}")
    try:
        url = parse_request_uri(annotation)
    except MalformedUrl:
        url = None
    if url is not None and url.host and url.scheme:
        return Approval("Approved", f"approved in {annotation}")
    requirement = 'with either a URL or a reason starting with "unapproved"'
    return Approval("Invalid", f"{_NEEDED} {requirement}, {_SEE}")
