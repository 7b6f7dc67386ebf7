"""The rules of Endpoints and EndpointSlices.

Source: kubernetes pkg/apis/core/validation/validation.go, ``validateEndpointSubsets``;
pkg/apis/discovery/validation/validation.go.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.field_errors import FieldError, invalid, required, too_many
from kactors.api.names import is_dns1123_label, is_dns1123_subdomain
from kactors.api.objects import Object
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import (
    address_warnings,
    validate_address,
    validate_canonical_address,
    validate_reachable_address,
)
from kactors.api.validation.common import PROTOCOL
from kactors.api.validation.metadata import validate_labels

_CONTROLLERS: Final = (
    "endpointslice-controller.k8s.io",
    "endpointslicemirroring-controller.k8s.io",
)
_KINDS: Final = ("FQDN", "IPv4", "IPv6")


def _require_addresses(subset: Object, path: str) -> list[FieldError]:
    if subset.get("addresses") or subset.get("notReadyAddresses"):
        return []
    return [required(path, "must specify `addresses` or `notReadyAddresses`")]


# Each update repeats all addresses, of which few have changed.
_POINT: Final = k8s.remembered(
    k8s.text("ip", validate_address),
    k8s.optional("hostname", k8s.DNS_LABEL),
    k8s.pointer("nodeName", k8s.DNS_SUBDOMAIN),
    k8s.text("ip", validate_reachable_address),
)
_PORTS: Final = k8s.items(
    k8s.unless("single_port", k8s.required("name")),
    k8s.optional("name", k8s.DNS_LABEL),
    k8s.number("port", k8s.PORT_NUMBER),
    k8s.required("protocol", PROTOCOL),
    k8s.pointer("appProtocol", k8s.LABEL_KEY),
)
_SUBSET: Final = k8s.table(
    _require_addresses,
    k8s.items_of("addresses", _POINT),
    k8s.items_of("notReadyAddresses", _POINT),
    k8s.optional("ports", lambda ports, path: _PORTS(ports, path, single_port=len(ports) == 1)),
)
validate_endpoints: Final = k8s.items_of("subsets", _SUBSET)


def validate_endpoints_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of Endpoints; invalid old addresses may remain."""
    if new.get("subsets") == old.get("subsets"):
        return []
    return validate_endpoints(new)


def endpoints_warnings(endpoints: Object, old: Object | None) -> list[str]:
    """Return warnings about addresses that are not in canonical form."""
    del old
    if _manager_label(endpoints, "endpoints.kubernetes.io/managed-by") == "endpoint-controller":
        return []
    return [
        warning
        for index, subset in enumerate(endpoints.get("subsets") or ())
        for name in ("addresses", "notReadyAddresses")
        for position, address in enumerate(subset.get(name) or ())
        for warning in address_warnings(
            f"subsets[{index}].{name}[{position}].ip", address.get("ip") or ""
        )
    ]


def _manager_label(obj: Object, label: str) -> str:
    value: str = ((obj.get("metadata") or {}).get("labels") or {}).get(label) or ""
    return value


def endpoint_slice_warnings(piece: Object, old: Object | None) -> list[str]:
    """Return warnings about FQDN addresses, and addresses that are not in canonical form."""
    warnings = []
    if old is None and piece.get("addressType") == "FQDN":
        warnings.append("spec.addressType: FQDN endpoints are deprecated")
    if _manager_label(piece, "endpointslice.kubernetes.io/managed-by") in _CONTROLLERS:
        return warnings
    return warnings + [
        warning
        for index, endpoint in enumerate(piece.get("endpoints") or ())
        for position, address in enumerate(endpoint.get("addresses") or ())
        for warning in address_warnings(f"endpoints[{index}].addresses[{position}]", address)
    ]


def validate_endpoint_slice(piece: Object) -> list[FieldError]:
    """Return the errors in an EndpointSlice."""
    return _SLICE(piece, address_type=piece.get("addressType"))


def validate_endpoint_slice_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of an EndpointSlice, whose address type is immutable."""
    known = new.get("endpoints") == old.get("endpoints")
    errors = validate_endpoint_slice({**new, "endpoints": []} if known else new)
    return errors + _SAME_ADDRESS_TYPE(new, old=old)


def _check_addresses(texts: Sequence[str], path: str, kind: str) -> list[FieldError]:
    return [
        error
        for index, text in enumerate(texts)
        for error in _check_address(text, f"{path}[{index}]", kind)
    ]


def _check_address(text: str, path: str, kind: str) -> list[FieldError]:
    if kind == "FQDN":
        return _validate_domain_name(text, path)
    if kind not in _KINDS:
        return []
    check = validate_address if kind == "IPv4" else validate_canonical_address
    if errors := check(text, path):
        return errors
    if (":" in text) != (kind == "IPv6"):
        list_path = path.rpartition("[")[0]  # upstream omits the index
        errors.append(invalid(list_path, text, f"must be an {kind} address"))
    return errors + validate_reachable_address(text, path)


def _validate_domain_name(text: str, path: str) -> list[FieldError]:
    if not text:
        return [required(path)]
    text = text.removesuffix(".")
    if faults := is_dns1123_subdomain(text):
        return [invalid(path, text, ",".join(faults))]
    labels = text.split(".")
    if len(labels) < 2:
        detail = "should be a domain with at least two segments separated by dots"
        return [invalid(path, text, detail)]
    for label in labels:
        if faults := is_dns1123_label(label):
            return [invalid(path, label, ",".join(faults))]
    return []


def _check_hints(hints: Object, path: str) -> list[FieldError]:
    errors: list[FieldError] = []
    for part, names in _HINT_NAMES.items():
        entries = hints.get(part) or ()
        if len(entries) > 8:
            return [*errors, too_many(f"{path}.{part}", len(entries), 8)]
        errors += names(entries, f"{path}.{part}")
    return errors


_HINT_NAMES: Final = {
    "forZones": k8s.items(k8s.text("name", k8s.unique(), k8s.LABEL_VALUE)),
    "forNodes": k8s.items(k8s.text("name", k8s.unique(), k8s.DNS_SUBDOMAIN)),
}
_ENDPOINT: Final = k8s.remembered(
    k8s.generated(k8s.required("addresses", detail="must contain at least 1 address")),
    k8s.optional("addresses", k8s.max_items(100), k8s.using(_check_addresses, "address_type")),
    k8s.pointer("nodeName", k8s.DNS_SUBDOMAIN),
    k8s.optional("deprecatedTopology", k8s.max_items(16), validate_labels),
    k8s.pointer("hostname", k8s.DNS_LABEL),
    k8s.optional("hints", _check_hints),
    wanted=["address_type"],
)
_SLICE_PORT: Final = k8s.table(
    k8s.optional("name", k8s.DNS_LABEL),
    k8s.text("name", k8s.unique()),
    k8s.text("protocol", PROTOCOL),
    k8s.pointer("appProtocol", k8s.LABEL_KEY),
)
_SAME_ADDRESS_TYPE: Final = k8s.generated(k8s.immutable("addressType"))
_SLICE: Final = k8s.table(
    k8s.required("addressType", k8s.enum(*_KINDS)),
    k8s.optional("ports", k8s.first(k8s.max_items(20_000), k8s.items(_SLICE_PORT))),
    k8s.optional("endpoints", k8s.first(k8s.max_items(1000), k8s.items(_ENDPOINT))),
)
