"""The rules of ResourceClaims, their templates, and DeviceClasses.

Source: kubernetes pkg/apis/resource/validation/validation.go.
"""

import json
import re
from collections.abc import Collection, Sequence
from typing import Any, Final

from kactors.api.features import validated_with
from kactors.api.field_errors import (
    FieldError,
    duplicate,
    forbidden,
    immutable_field,
    invalid,
    modified,
    required,
    too_long,
)
from kactors.api.names import is_dns1123_label, is_dns1123_subdomain, is_qualified_name
from kactors.api.objects import Object, field
from kactors.api.pods import is_native
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import parse_network
from kactors.api.validation.common import faulty
from kactors.api.validation.device_parts import (
    BINDING_CONDITIONS,
    DEVICE_TOLERATION,
    SELECTORS,
    limited,
    unique_by,
    validate_pool_name,
    validate_qualified_name,
)
from kactors.api.validation.metadata import CONDITIONS, TEMPLATE_METADATA
from kactors.api.validation.scheduling import NODE_SELECTOR
from kactors.api.validation.volume_sources import CASELESS_DRIVER_NAME, DRIVER_NAME

_LONGEST_PARAMETERS: Final = 10 * 1024
_UID: Final = re.compile("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_NOT_A_REQUEST: Final = (
    "must be the name of a request in the claim or the name of a request and a subrequest "
    "separated by '/'"
)


def _request_names(spec: Object) -> list[str]:
    """Return the names of a claim's requests and subrequests."""
    names = []
    for request in (spec.get("devices") or {}).get("requests") or ():
        name = request.get("name") or ""
        names += [
            name,
            *(
                f"{name}/{choice.get('name') or ''}"
                for choice in request.get("firstAvailable") or ()
            ),
        ]
    return names


def _check_one_kind_of_request(request: Object, path: str) -> list[FieldError]:
    detail = "exactly one of `exactly` or `firstAvailable` is required"
    if "exactly" not in request:
        return [] if request.get("firstAvailable") else [required(path, detail)]
    surplus = invalid(path, None, f"{detail}, but multiple fields are set")
    return [surplus] if request.get("firstAvailable") else []


def _check_request_reference(name: str, path: str, names: Collection[str]) -> list[FieldError]:
    parts = name.split("/")
    if len(parts) > 2:
        return [invalid(path, name, _NOT_A_REQUEST)]
    errors = [error for part in parts for error in faulty(path, part, is_dns1123_label(part))]
    return errors if name in names else [*errors, invalid(path, name, _NOT_A_REQUEST)]


def _check_constraint(constraint: Object, path: str) -> list[FieldError]:
    for name in ("matchAttribute", "distinctAttribute"):
        if name in constraint:
            return _FULLY_QUALIFIED(constraint[name], f"{path}.{name}")
    detail = (
        'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields '
        "are set"
    )
    return [required(path, detail)]


def _json_object(value: Any, path: str) -> list[FieldError]:
    """Return the errors in opaque parameters, which must be a JSON object."""
    text = json.dumps(value, separators=(",", ":"), ensure_ascii=False)
    if len(text.encode()) > _LONGEST_PARAMETERS:
        return [too_long(path, _LONGEST_PARAMETERS)]
    if not isinstance(value, dict):
        return [invalid(path, "<value omitted>", "must be a valid JSON object")]
    return []


def _extended_resource_faults(name: str) -> list[str]:
    faults = []
    if "/" not in name:
        faults.append("a name must be a domain-prefixed path, such as 'example.com/my-prop'")
    elif is_native(name):
        faults.append('must not have "kubernetes.io/" domain')
    if name.startswith("requests."):
        faults.append('must not have "requests." prefix')
    return [*faults, *is_qualified_name(f"requests.{name}")]


def _check_attribute_name(name: str, path: str) -> list[FieldError]:
    """Return the errors that generated validation finds in a name with a domain."""
    domain, slash, rest = name.partition("/")
    if not slash or "/" in rest:
        return validate_qualified_name(name, path)
    faults = [f"prefix: {fault}" for fault in is_dns1123_subdomain(domain)]
    errors = k8s.max_bytes(63)(domain, path)
    errors += faulty(path, domain, faults if domain else ["prefix must not be empty"])
    empty = invalid(path, "", "name must not be empty")
    return errors + (validate_qualified_name(rest, path) if rest else [empty])


def _check_pool_segments(name: str, path: str) -> list[FieldError]:
    errors = k8s.max_bytes(253)(name, path)
    for index, segment in enumerate(name.split("/")):
        faults = is_dns1123_subdomain(segment) if segment else ["must not be empty"]
        errors += faulty(path, segment or name, [f"segment {index}: {fault}" for fault in faults])
    return errors


_FULLY_QUALIFIED: Final = k8s.table(
    k8s.generated(_check_attribute_name, former=validate_qualified_name),
    k8s.generated(
        k8s.satisfies(
            lambda name: "/" in name,
            "a fully qualified name must be a domain and a name separated by a slash",
        )
    ),
)
_EXTENDED_RESOURCE: Final = k8s.generated(
    k8s.formatted(_extended_resource_faults),
    former=k8s.satisfies(
        lambda name: not _extended_resource_faults(name), "must be a valid extended resource name"
    ),
)
_NAME: Final = k8s.text("name", k8s.DNS_LABEL)
_NO_COUNT: Final = k8s.rejected("must not be specified when allocationMode is 'All'")
_EXACT_REQUEST: Final = k8s.table(
    k8s.required("deviceClassName", k8s.DNS_SUBDOMAIN),
    SELECTORS,
    k8s.text("allocationMode", k8s.enum("All", "ExactCount")),
    k8s.when("allocationMode", "All", k8s.optional("count", _NO_COUNT)),
    k8s.when("allocationMode", "ExactCount", k8s.number("count", k8s.POSITIVE)),
    k8s.items_of("tolerations", DEVICE_TOLERATION),
)
_REQUEST: Final = k8s.first(
    _check_one_kind_of_request,
    k8s.pointer("exactly", _EXACT_REQUEST),
    k8s.optional("firstAvailable", limited(8, _NAME, _EXACT_REQUEST, key=unique_by("name"))),
)
# Generated validation looks at the subrequests even if the request is refused as a whole.
_CLASS_NAMES: Final = k8s.generated(
    k8s.items_of("firstAvailable", k8s.required("deviceClassName")), former=k8s.table()
)
_REFERENCE: Final = k8s.using(_check_request_reference, "request_names")
_REFERENCES: Final = k8s.optional(
    "requests", limited(32, _REFERENCE, key=k8s.generated(k8s.unique()))
)
_OPAQUE: Final = k8s.required_pointer(
    "opaque",
    k8s.generated(k8s.required("driver", CASELESS_DRIVER_NAME)),
    k8s.required_pointer("parameters", _json_object),
)
_DEVICES: Final = k8s.optional(
    "devices",
    k8s.optional("requests", limited(32, _NAME, _REQUEST, _CLASS_NAMES, key=unique_by("name"))),
    k8s.optional("constraints", limited(32, _REFERENCES, _check_constraint)),
    k8s.optional("config", limited(32, _REFERENCES, _OPAQUE)),
)


def _check_claim_spec(spec: Object, path: str) -> list[FieldError]:
    return _DEVICES(spec, path, request_names=_request_names(spec))


validate_resource_claim: Final = k8s.struct("spec", _check_claim_spec)
validate_resource_claim_update: Final = k8s.update(
    k8s.generated(
        k8s.immutable("spec", lambda spec: as_internal("resource.ResourceClaimSpec", spec or {}))
    )
)
validate_resource_claim_template: Final = k8s.struct(
    "spec", k8s.struct("metadata", TEMPLATE_METADATA), k8s.struct("spec", _check_claim_spec)
)
validate_resource_claim_template_update: Final = k8s.update(
    validate_resource_claim_template,
    k8s.immutable(
        "spec", lambda spec: as_internal("resource.ResourceClaimTemplateSpec", spec or {})
    ),
)
validate_device_class: Final = k8s.struct(
    "spec",
    SELECTORS,
    k8s.optional("config", limited(32, _OPAQUE)),
    k8s.pointer("extendedResourceName", _EXTENDED_RESOURCE),
)
validate_device_class_update: Final = k8s.update(validate_device_class)


def validate_resource_claim_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an updated claim status, whose allocation is immutable."""
    status: Object = new.get("status") or {}
    before: Object = old.get("status") or {}
    users, allocation = status.get("reservedFor") or (), status.get("allocation")
    results = field(status, "allocation", "devices", "results", default=())
    errors = _STATUS(status, "status", allocated=[_device_id(result) for result in results])
    devices = [_device_id(device) for device in status.get("devices") or ()]
    is_generated = validated_with("DeclarativeMessages")
    shown = status.get("devices", ()) if is_generated else devices
    errors += [
        duplicate(f"status.devices[{index}]", shown[index])
        for index, device in enumerate(devices)
        if device in devices[:index]
    ]
    path = "status.reservedFor"
    if users and allocation is None:
        errors.append(forbidden(path, "may not be specified when `allocated` is not set"))
    elif field(new, "metadata", "deletionTimestamp") and any(
        user not in (before.get("reservedFor") or ()) for user in users
    ):
        detail = (
            "new entries may not be added while `deallocationRequested` or `deletionTimestamp` are "
            "set"
        )
        errors.append(forbidden(path, detail))
    path, known = "status.allocation", before.get("allocation")
    if allocation is None or allocation == known:
        return errors
    if known is not None:
        former = immutable_field(path, as_internal("resource.AllocationResult", allocation))
        return [*errors, modified(path) if is_generated else former]
    return errors + _ALLOCATION(
        allocation, path, request_names=_request_names(new.get("spec") or {})
    )


def _device_id(device: Object) -> Object:
    names = ("driver", "pool", "device", "shareID")
    return {f"{name[0].upper()}{name[1:]}": device.get(name) or "" for name in names}


def _check_allocated(device: Object, path: str, allocated: Sequence[Object]) -> list[FieldError]:
    if (identity := _device_id(device)) in allocated:
        return []
    return [invalid(path, identity, "must be an allocated device in the claim")]


def _check_share_id(share: str, path: str) -> list[FieldError]:
    if _UID.fullmatch(share):
        return []
    detail = (
        "uid must be in RFC 4122 normalized form, `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with "
        "lowercase hexadecimal characters"
    )
    if not _UID.fullmatch(share.lower()):
        detail = f"error validating uid: invalid UUID length: {len(share)}"
    return [invalid(path, share, detail)]


def _interface(text: str, path: str) -> list[FieldError]:
    """Return the errors in a network interface's address with prefix length."""
    parsed = parse_network(text)
    if parsed is None:
        detail = "must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"
        return [invalid(path, text, detail)]
    canonical = f"{parsed[0]}/{parsed[1].prefixlen}"
    detail = f'must be in canonical form ("{canonical}")'
    return [] if canonical == text else [invalid(path, text, detail)]


_DEVICE_NAME: Final = k8s.text("device", k8s.DNS_LABEL)
_SHARE_ID: Final = k8s.pointer(
    "shareID",
    k8s.generated(
        k8s.satisfies(_UID.fullmatch, "must be a lowercase UUID in 8-4-4-4-12 format"),
        former=_check_share_id,
    ),
)
_RESULT: Final = k8s.table(
    k8s.text("request", _REFERENCE),
    k8s.required("driver", CASELESS_DRIVER_NAME),
    k8s.required("pool", k8s.generated(_check_pool_segments, former=validate_pool_name)),
    _DEVICE_NAME,
    BINDING_CONDITIONS,
    _SHARE_ID,
)
_CONFIG_SOURCE: Final = k8s.generated(k8s.required("source", k8s.enum("FromClaim", "FromClass")))
_ALLOCATION: Final = k8s.table(
    k8s.optional(
        "devices",
        k8s.optional("results", limited(32, _RESULT)),
        k8s.optional("config", limited(64, _CONFIG_SOURCE, _REFERENCES, _OPAQUE)),
    ),
    k8s.pointer("nodeSelector", NODE_SELECTOR),
)
_DEVICE_STATUS: Final = k8s.table(
    k8s.required("driver", DRIVER_NAME),
    k8s.required("pool", validate_pool_name),
    _DEVICE_NAME,
    _SHARE_ID,
    k8s.using(_check_allocated, "allocated"),
    k8s.optional("conditions", k8s.max_items(8), CONDITIONS),
    k8s.pointer("data", _json_object),
    k8s.optional(
        "networkData",
        k8s.optional("interfaceName", k8s.max_bytes(256)),
        k8s.optional("hardwareAddress", k8s.max_bytes(128)),
        k8s.optional("ips", limited(16, _interface, key=k8s.unique())),
    ),
)
_CONSUMER: Final = k8s.requires("resource", "name", "uid")
_STATUS: Final = k8s.table(
    k8s.optional("reservedFor", limited(256, _CONSUMER, key=unique_by("uid"))),
    k8s.items_of("devices", _DEVICE_STATUS),
)
