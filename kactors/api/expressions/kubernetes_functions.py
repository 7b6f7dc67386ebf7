"""Kubernetes' own functions: quantities, addresses, URLs, versions, patterns and formats.

Source: kubernetes staging/src/k8s.io/apiserver/pkg/cel/library.
"""

import ipaddress
import math
import re
from collections.abc import Callable, Mapping
from typing import Any, Final
from urllib.parse import parse_qs

import attrs

from kactors.api.errors import MalformedQuantity
from kactors.api.expressions.errors import ExpressionError
from kactors.api.expressions.values import NONE, Format, Optional, Semver, no_overload
from kactors.api.formats import FORMATS, MalformedPattern, compile_pattern, find_all
from kactors.api.go_urls import MalformedUrl, Url, parse_request_uri, parse_url
from kactors.api.names import (
    is_dns1035_label,
    is_dns1123_label,
    is_dns1123_subdomain,
    is_label_value,
    is_qualified_name,
    prefix_of,
)
from kactors.api.quantity import Quantity, parse_quantity

_SEMVER: Final = re.compile(
    r"(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(?:-([0-9A-Za-z.-]+))?(?:\+([0-9A-Za-z.-]+))?",
    re.ASCII,
)
_PART: Final = re.compile(r"0|[1-9]\d*|\d*[A-Za-z-][0-9A-Za-z-]*", re.ASCII)


def _as_predicate(check: Callable[..., object]) -> Callable[..., bool]:
    def passes_check(*args: Any) -> bool:
        try:
            check(*args)
        except ExpressionError:
            return False
        return True

    return passes_check


# -- quantities ---------------------------------------------------------------------------------


def _to_quantity(text: str) -> Quantity:
    try:
        return parse_quantity(text)
    except MalformedQuantity as problem:
        raise ExpressionError(str(problem)) from problem


def _nanos_of(value: Any) -> int:
    if isinstance(value, Quantity):
        return value.nanos
    if isinstance(value, int) and not isinstance(value, bool):
        return value * 10**9
    raise no_overload()


def _compare(left: Any, right: Any) -> int:
    if isinstance(left, Semver) and isinstance(right, Semver):
        return (left > right) - (left < right)
    first, other = _nanos_of(left), _nanos_of(right)
    return (first > other) - (first < other)


def _is_integer(value: Quantity) -> bool:
    return not value.nanos % 10**9


def _as_integer(value: Quantity) -> int:
    if not _is_integer(value):
        raise ExpressionError("cannot convert value to integer")
    return value.nanos // 10**9


def _add_quantities(left: Quantity, right: Any) -> Quantity:
    return left + (right if isinstance(right, Quantity) else Quantity(_nanos_of(right)))


def _subtract_quantities(left: Quantity, right: Any) -> Quantity:
    return left - (right if isinstance(right, Quantity) else Quantity(_nanos_of(right)))


# -- addresses ----------------------------------------------------------------------------------


def _to_ip(value: Any) -> Any:
    if isinstance(value, ipaddress.IPv4Interface | ipaddress.IPv6Interface):
        return value.ip
    try:
        address = ipaddress.ip_address(value)
    except ValueError as problem:
        why = f'IP Address "{value}" parse error during conversion from string: {problem}'
        raise ExpressionError(why) from problem
    if isinstance(address, ipaddress.IPv6Address) and address.scope_id:
        raise ExpressionError(f'IP address "{value}" with zone value is not allowed')
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped:
        raise ExpressionError(f'IPv4-mapped IPv6 address "{value}" is not allowed')
    return address


def _to_cidr(text: str) -> Any:
    start = "network address parse error during conversion from string"
    address, slash, bits = text.partition("/")
    if not slash or not re.fullmatch(r"0|[1-9]\d*", bits, re.ASCII) or "%" in address:
        why = f'netip.ParsePrefix("{text}"): bad bits after slash: "{bits}"'
        raise ExpressionError(f"{start}: {why}")
    try:
        interface = ipaddress.ip_interface(text)
    except ValueError as problem:
        raise ExpressionError(f"{start}: {problem}") from problem
    if isinstance(interface, ipaddress.IPv6Interface) and interface.ip.ipv4_mapped:
        raise ExpressionError(f'{start}: IPv4-mapped IPv6 address "{text}" is not allowed')
    return interface


def _contains_ip(cidr: Any, address: Any) -> bool:
    address = _to_ip(address) if isinstance(address, str) else address
    return bool(address.version == cidr.version and address in cidr.network)


def _contains_cidr(cidr: Any, other: Any) -> bool:
    other = _to_cidr(other) if isinstance(other, str) else other
    return bool(other.version == cidr.version and other.network.subnet_of(cidr.network))


def _is_global_unicast(address: Any) -> bool:
    broadcast = str(address) == "255.255.255.255"
    others = (
        address.is_unspecified,
        address.is_loopback,
        address.is_multicast,
        address.is_link_local,
    )
    return not (broadcast or any(others))


# -- URLs, versions, patterns, formats ------------------------------------------------------------


def _to_url(text: str) -> Url:
    try:
        parse_request_uri(text)  # refuses relative URLs, but knows no fragments
        return attrs.evolve(parse_url(text), text=text)
    except MalformedUrl as problem:
        why = f"URL parse error during conversion from string: {problem}"
        raise ExpressionError(why) from problem


def read_version(text: str, normalize: bool = False) -> Semver:
    """Return the semantic version in a text. Raises: ExpressionError."""
    if normalize:
        text = _normalize_semver(text)
    match = _SEMVER.fullmatch(text)
    parts = [] if match is None or not match[4] else match[4].split(".")
    if (
        match is None
        or not all(map(_PART.fullmatch, parts))
        or any(not identifier for identifier in (match[5] or "x").split("."))
    ):
        raise ExpressionError("No Major.Minor.Patch elements found")
    # Numbers come before words, and a pre-release before the release.
    before = tuple((0, int(part), "") if part.isdigit() else (1, 0, part) for part in parts)
    return Semver((int(match[1]), int(match[2]), int(match[3])), before or ((2, 0, ""),))


def _normalize_semver(text: str) -> str:
    parts = text.removeprefix("v").split(".", 2)
    for at, part in enumerate(parts):
        if len(part) > 1:
            short = part.lstrip("0")
            parts[at] = short if short[:1].isdigit() else f"0{short}"
    if len(parts) < 3 and re.search(r"[+-]", parts[-1]):
        raise ExpressionError("short version cannot contain PreRelease/Build meta data")
    return ".".join([*parts, "0", "0"][:3])


def _find(text: str, pattern: str) -> str:
    try:
        match = compile_pattern(pattern).search(text)
    except MalformedPattern as problem:
        raise ExpressionError(f"Illegal regex: {problem}") from problem
    return match.group() if match else ""


def _find_all(text: str, pattern: str, count: int = -1) -> list[str]:
    try:
        matches = list(find_all(pattern, text))
    except MalformedPattern as problem:
        raise ExpressionError(f"Illegal regex: {problem}") from problem
    return matches if count < 0 else matches[:count]


def _format_validator(name: str, message: str) -> Callable[[str], list[str]]:
    return lambda text: [] if FORMATS[name](text) else [message]


def _uri_faults(text: str) -> list[str]:
    try:
        parse_request_uri(text)
    except MalformedUrl as problem:
        return [str(problem)]
    return []


_NAMED: Final = {
    "dns1123Label": Format("DNS1123Label", is_dns1123_label, 30),
    "dns1123Subdomain": Format("DNS1123Subdomain", is_dns1123_subdomain, 60),
    "dns1035Label": Format("DNS1035Label", is_dns1035_label, 30),
    "qualifiedName": Format("QualifiedName", is_qualified_name, 60),
    "dns1123LabelPrefix": Format("DNS1123LabelPrefix", prefix_of(is_dns1123_label), 30),
    "dns1123SubdomainPrefix": Format("DNS1123SubdomainPrefix", prefix_of(is_dns1123_subdomain), 60),
    "dns1035LabelPrefix": Format("DNS1035LabelPrefix", prefix_of(is_dns1035_label), 30),
    "labelValue": Format("LabelValue", is_label_value, 40),
    "uri": Format("URI", _uri_faults, 1000),
    "uuid": Format("uuid", _format_validator("uuid", "does not match the UUID format"), 77),
    "byte": Format("byte", _format_validator("byte", "invalid base64"), 84),
    "date": Format("date", _format_validator("date", "invalid date"), 77),
    "datetime": Format("datetime", _format_validator("datetime", "invalid datetime"), 77),
}


def _validate_format(kind: Any, text: str) -> Optional:
    if not isinstance(kind, Format):
        raise no_overload()
    faults = list(kind.faults(text))
    return Optional(faults) if faults else NONE


def _constant_function(value: Any) -> Callable[[], Any]:
    return lambda: value


def _method(name: str) -> Callable[..., Any]:
    """Return a function that calls a method of ``authorizer`` or of its results."""
    return lambda asked, *args: getattr(asked, name)(*args)


_OF_AUTHORIZER: Final = (
    "allowed",
    "check",
    "error",
    "errored",
    "fieldSelector",
    "group",
    "labelSelector",
    "name",
    "namespace",
    "path",
    "reason",
    "resource",
    "serviceAccount",
    "subresource",
)
KUBERNETES_FUNCTIONS: Final[Mapping[str, Callable[..., Any]]] = {
    "quantity": _to_quantity,
    "isQuantity": _as_predicate(_to_quantity),
    "sign": lambda value: _compare(value, 0),
    "isInteger": _is_integer,
    "asInteger": _as_integer,
    "asApproximateFloat": lambda value: math.nan if value is None else value.nanos / 10**9,
    "compareTo": _compare,
    "isGreaterThan": lambda left, right: _compare(left, right) > 0,
    "isLessThan": lambda left, right: _compare(left, right) < 0,
    "add": _add_quantities,
    "sub": _subtract_quantities,
    "ip": _to_ip,
    "isIP": _as_predicate(_to_ip),
    "ip.isCanonical": lambda text: str(_to_ip(text)) == text,
    "family": lambda address: address.version,
    "isUnspecified": lambda address: address.is_unspecified,
    "isLoopback": lambda address: address.is_loopback,
    "isLinkLocalMulticast": lambda address: (
        str(address).startswith("224.0.0.")
        if address.version == 4
        else address.packed[0] == 0xFF and address.packed[1] & 15 == 2
    ),
    "isLinkLocalUnicast": lambda address: address.is_link_local,
    "isGlobalUnicast": _is_global_unicast,
    "cidr": _to_cidr,
    "isCIDR": _as_predicate(_to_cidr),
    "containsIP": _contains_ip,
    "containsCIDR": _contains_cidr,
    "masked": lambda cidr: ipaddress.ip_interface(str(cidr.network)),
    "prefixLength": lambda cidr: cidr.network.prefixlen,
    "url": _to_url,
    "isURL": _as_predicate(_to_url),
    "getScheme": lambda url: url.scheme,
    "getHost": lambda url: url.host,
    "getHostname": lambda url: url.hostname,
    "getPort": lambda url: url.port,
    "getEscapedPath": lambda url: url.path,
    "getQuery": lambda url: parse_qs(
        "&".join(pair for pair in url.query.split("&") if ";" not in pair), keep_blank_values=True
    ),
    "semver": read_version,
    "isSemver": _as_predicate(read_version),
    "major": lambda version: version.numbers[0],
    "minor": lambda version: version.numbers[1],
    "patch": lambda version: version.numbers[2],
    "find": _find,
    "findAll": _find_all,
    "validate": _validate_format,
    "format.named": lambda name: Optional(_NAMED[name]) if name in _NAMED else NONE,
    "jsonpatch.escapeKey": lambda text: text.replace("~", "~0").replace("/", "~1"),
    **{f"format.{name}": _constant_function(kind) for name, kind in _NAMED.items()},
    **{name: _method(name) for name in _OF_AUTHORIZER},
}
