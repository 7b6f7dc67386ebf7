"""IP addresses and ranges of addresses.

Older fields accept everything that upstream's lenient parser reads, except for new ambiguous
values: leading zeros, IPv4 addresses written as IPv6, and bits beyond the prefix. Newer fields
accept only the canonical form.

Source: kubernetes apimachinery pkg/util/validation/ip.go, ``k8s.io/utils/net``.
"""

import ipaddress
import re
from collections.abc import Collection
from functools import lru_cache
from typing import Final, TypeAlias

from kactors.api.field_errors import FieldError, invalid
from kactors.api.names import NOT_AN_ADDRESS
from kactors.api.validation import rules as k8s

Address: TypeAlias = ipaddress.IPv4Address | ipaddress.IPv6Address
Network: TypeAlias = ipaddress.IPv4Network | ipaddress.IPv6Network

_NOT_A_NETWORK: Final = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"
_ZEROS: Final = re.compile(r"(?<![0-9a-fA-F])0+(?=[0-9])")


def _unmapped(address: Address) -> Address:
    """Return an IPv4-mapped IPv6 address as an IPv4 address."""
    mapped = getattr(address, "ipv4_mapped", None)
    return address if mapped is None else mapped


@lru_cache(maxsize=4096)
def parse_address(text: str) -> Address | None:
    """Parse an address as leniently as upstream; return None if it is invalid."""
    if "%" in text:
        return None
    try:
        return _unmapped(ipaddress.ip_address(_ZEROS.sub("", text) if ":" not in text else text))
    except ValueError:
        return None


@lru_cache(maxsize=4096)
def parse_network(text: str) -> tuple[Address, Network] | None:
    """Parse a text such as ``10.0.0.1/8`` to an address and a network; return None if invalid."""
    address, slash, length = text.partition("/")
    parsed = parse_address(address)
    if parsed is None or not slash or not re.fullmatch("[0-9]{1,3}", length):
        return None
    bits = int(length)
    if ":" in address and parsed.version == 4:
        bits -= 96
    try:
        return parsed, ipaddress.ip_network(f"{parsed}/{bits}", strict=False)
    except ValueError:
        return None


def _is_mapped(text: str) -> bool:
    return ":" in text and (address := parse_address(text)) is not None and address.version == 4


def _has_zeros(text: str) -> bool:
    return ":" not in text and _ZEROS.search(text) is not None


def validate_address(text: str, path: str, known: Collection[str] = ()) -> list[FieldError]:
    """Return the errors in an address in a field to which the strict rules do not apply.

    Args:
        known: the old value, which remains valid.
    """
    if text in known:
        return []
    if parse_address(text) is None:
        return [invalid(path, text, NOT_AN_ADDRESS)]
    if _has_zeros(text):
        return [invalid(path, text, "must not have leading 0s")]
    if _is_mapped(text):
        return [invalid(path, text, "must not be an IPv4-mapped IPv6 address")]
    return []


def validate_canonical_address(text: str, path: str) -> list[FieldError]:
    """Return the errors in an address that must be in canonical form."""
    errors = validate_address(text, path)
    if not errors and (form := str(parse_address(text))) != text:
        errors.append(invalid(path, text, f'must be in canonical form ("{form}")'))
    return errors


def validate_network(text: str, path: str, known: Collection[str] = ()) -> list[FieldError]:
    """Return the errors in a CIDR in a field to which the strict rules do not apply."""
    if text in known:
        return []
    parsed = parse_network(text)
    if parsed is None:
        return [invalid(path, text, _NOT_A_NETWORK)]
    address, length = text.split("/")
    if _has_zeros(address) or (len(length) > 1 and length[0] == "0"):
        return [invalid(path, text, "must not have leading 0s in IP or prefix length")]
    if _is_mapped(address):
        return [invalid(path, text, "must not have an IPv4-mapped IPv6 address")]
    if parsed[0] != parsed[1].network_address:
        return [invalid(path, text, "must not have bits set beyond the prefix length")]
    return []


def validate_canonical_network(text: str, path: str) -> list[FieldError]:
    """Return the errors in a CIDR that must be in canonical form."""
    errors = validate_network(text, path)
    parsed = parse_network(text)
    if not errors and parsed is not None and str(parsed[1]) != text:
        errors.append(invalid(path, text, f'must be in canonical form ("{parsed[1]}")'))
    return errors


def validate_reachable_address(text: str, path: str) -> list[FieldError]:
    """Return why an address is not reachable from other hosts, for example a loopback address.

    Source: `ValidateEndpointIP`.
    """
    return [invalid(path, text, detail) for detail in _unreachable_faults(text)]


@lru_cache(maxsize=8192)  # each update of a Service's endpoints repeats all of their addresses
def _unreachable_faults(text: str) -> tuple[str, ...]:
    address = parse_address(text)
    if address is None:
        return ("must be a valid IP address",)
    octets = address.packed
    if address.version == 4:
        is_local_multicast = octets[:3] == bytes((224, 0, 0))
    else:  # the second octet has flags, and then the scope
        is_local_multicast = address.is_multicast and octets[1] & 0x0F == 2
    rules = (
        (address.is_unspecified, f"may not be unspecified ({text})"),
        (address.is_loopback, "may not be in the loopback range (127.0.0.0/8, ::1/128)"),
        (
            address.is_link_local,
            "may not be in the link-local range (169.254.0.0/16, fe80::/10)",
        ),
        (
            is_local_multicast,
            "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)",
        ),
    )
    return tuple([detail for broken, detail in rules if broken])


def is_dual_stack(texts: Collection[str]) -> bool:
    """Return whether addresses or CIDRs of both IP families are present."""
    return len({":" in text for text in texts}) > 1


def address_warnings(path: str, text: str) -> list[str]:
    """Return a warning about a valid address that is not in its canonical form."""
    address = parse_address(text)
    if address is None:
        return []
    if _has_zeros(text) or _is_mapped(text):
        return [f'{path}: non-standard IP address "{text}" is invalid: use "{address}"']
    if address.version == 6 and str(address) != text:
        return [
            f'{path}: IPv6 address "{text}" should be in RFC 5952 canonical format ("{address}")'
        ]
    return []


def network_warnings(path: str, text: str) -> list[str]:
    """Return warnings about a valid CIDR that is ambiguous or not in canonical form."""
    parsed = parse_network(text)
    if parsed is None:
        return []
    address, network = parsed
    warnings = []
    if address != network.network_address:
        alone = f"{address}/{network.max_prefixlen}"
        warnings.append(
            f'{path}: CIDR value "{text}" is ambiguous in this context (should be "{network}" or '
            f'"{alone}"?)'
        )
    written, length = text.split("/")
    if _has_zeros(written) or _is_mapped(written) or (len(length) > 1 and length[0] == "0"):
        warnings.append(f'{path}: non-standard CIDR value "{text}" is invalid: use "{network}"')
    if not warnings and network.version == 6 and str(network) != text:
        warnings.append(
            f'{path}: IPv6 CIDR value "{text}" should be in RFC 5952 canonical format ("{network}")'
        )
    return warnings


NOT_AN_IP: Final = k8s.satisfies(
    lambda name: parse_address(name) is None, "must be a DNS name, not an IP address"
)
