"""Validation of NetworkPolicies, ServiceCIDRs and IPAddresses."""

from collections.abc import Collection
from functools import partial
from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, forbidden, invalid, required
from kactors.api.names import Faults
from kactors.api.objects import Object
from kactors.api.schema.types import as_internal
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import (
    network_warnings,
    parse_network,
    validate_canonical_address,
    validate_canonical_network,
    validate_network,
)
from kactors.api.validation.common import LABEL_SELECTOR, validate_label_selector

_DIRECTIONS: Final = (("ingress", "from"), ("egress", "to"))


def validate_network_policy(policy: Object) -> list[FieldError]:
    """Return the errors in a NetworkPolicy."""
    return _POLICY(policy, known_networks=())


def validate_network_policy_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a NetworkPolicy; invalid old CIDRs may remain."""
    known = [
        text
        for block in _blocks(old).values()
        for text in (block.get("cidr") or "", *(block.get("except") or ()))
    ]
    was_invalid = bool(validate_label_selector((old.get("spec") or {}).get("podSelector")))
    return _POLICY(new, known_networks=known, any_label_value=was_invalid)


def _blocks(policy: Object) -> dict[str, Object]:
    """Return the IP blocks in a NetworkPolicy by their paths."""
    spec: Object = policy.get("spec") or {}
    return {
        f"spec.{direction}[{index}].{peers}[{position}].ipBlock": block
        for direction, peers in _DIRECTIONS
        for index, rule in enumerate(spec.get(direction) or ())
        for position, peer in enumerate(rule.get(peers) or ())
        if (block := peer.get("ipBlock")) is not None
    }


def network_policy_warnings(policy: Object, old: Object | None) -> list[str]:
    """Return warnings about CIDRs that are ambiguous or not in canonical form."""
    del old
    return [
        warning
        for path, block in _blocks(policy).items()
        for field_path, text in (
            (f"{path}.cidr", block.get("cidr") or ""),
            *(
                (f"{path}.except[{index}]", part)
                for index, part in enumerate(block.get("except") or ())
            ),
        )
        for warning in network_warnings(field_path, text)
    ]


def _check_port_range(port: Object, path: str) -> list[FieldError]:
    number, end, end_path = port.get("port"), port.get("endPort"), f"{path}.endPort"
    if not isinstance(number, int):
        problem = "not specified" if number is None else "non-numeric"
        errors = (
            []
            if end is None
            else [invalid(end_path, end, f"may not be specified when `port` is {problem}")]
        )
        return errors if number is None else errors + k8s.PORT_NAME(number, f"{path}.port")
    errors = k8s.PORT_NUMBER(number, f"{path}.port")
    if end is not None:
        if end < number:
            shown = end if validated_with("DeclarativeMessages") else number
            errors.append(invalid(end_path, shown, "must be greater than or equal to `port`"))
        errors += k8s.PORT_NUMBER(end, end_path)
    return errors


def _check_one_kind_of_peer(peer: Object, path: str) -> list[FieldError]:
    if not peer:
        return [required(path, "must specify a peer")]
    if "ipBlock" in peer and len(peer) > 1:
        return [forbidden(path, "may not specify both ipBlock and another peer")]
    return []


def _check_ip_block(block: Object, path: str, known: Collection[str]) -> list[FieldError]:
    text = block.get("cidr") or ""
    if not text:
        return []
    errors = validate_network(text, f"{path}.cidr", known)
    if (whole := parse_network(text)) is None:
        return errors
    for index, part in enumerate(block.get("except") or ()):
        field_path = f"{path}.except[{index}]"
        errors += validate_network(part, field_path, known)
        if (inner := parse_network(part)) is None:
            continue
        inside = inner[1].version == whole[1].version and inner[1].network_address in whole[1]
        if not inside or inner[1].prefixlen <= whole[1].prefixlen:
            errors.append(invalid(field_path, part, "must be a strict subset of `cidr`"))
    return errors


_PORTS: Final = k8s.items_of(
    "ports", k8s.pointer("protocol", k8s.enum("TCP", "UDP", "SCTP")), _check_port_range
)
_PEERS: Final = k8s.items(
    k8s.optional("podSelector", LABEL_SELECTOR),
    k8s.optional("namespaceSelector", LABEL_SELECTOR),
    k8s.pointer(
        "ipBlock", k8s.generated(k8s.required("cidr")), k8s.using(_check_ip_block, "known_networks")
    ),
    _check_one_kind_of_peer,
)
_POLICY_TYPES: Final = k8s.first(
    k8s.max_items(2, "may not specify more than two policyTypes"),
    k8s.items(k8s.enum("Ingress", "Egress")),
)
_POLICY: Final = k8s.struct(
    "spec",
    k8s.optional("podSelector", LABEL_SELECTOR),
    k8s.items_of("ingress", _PORTS, k8s.optional("from", _PEERS)),
    k8s.items_of("egress", _PORTS, k8s.optional("to", _PEERS)),
    k8s.optional("policyTypes", _POLICY_TYPES),
)


def validate_service_cidr(obj: Object) -> list[FieldError]:
    """Return the errors in a ServiceCIDR."""
    spec: Object = obj.get("spec") or {}
    ranges, path = spec.get("cidrs") or [], "spec.cidrs"
    if not ranges:
        return [required(path, "at least one CIDR required")]
    if len(ranges) > 2:
        shown = as_internal("networking.ServiceCIDRSpec", spec)
        return [invalid(path, shown, "may only hold up to 2 values")]
    errors = k8s.items(validate_canonical_network)(ranges, path)
    families = [parsed[1].version for text in ranges if (parsed := parse_network(text)) is not None]
    if len(families) == 2 and families[0] == families[1]:
        detail = (
            "may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and "
            "2001:db8::/64"
        )
        errors.append(invalid(path, ranges, detail))
    return errors


def validate_service_cidr_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a ServiceCIDR, which may only add a second family."""
    after, before = ((obj.get("spec") or {}).get("cidrs") or [] for obj in (new, old))
    detail = "field is immutable"
    if len(after) != len(before) and (len(before), len(after)) != (1, 2):
        return [invalid("spec.cidrs", after or None, detail)]
    errors = [
        invalid(f"spec.cidrs[{index}]", text, detail)
        for index, (text, known) in enumerate(zip(after, before, strict=False))
        if text != known
    ]
    return errors if len(after) == len(before) else errors + validate_service_cidr(new)


def is_canonical_address(value: str) -> Faults:
    """Return the errors in ``value`` as an address in canonical form."""
    return tuple(error.detail for error in validate_canonical_address(value, ""))


_PARENT: Final = k8s.table(
    k8s.optional("group", k8s.DNS_SUBDOMAIN),
    k8s.generated(k8s.required("resource")),
    k8s.optional("resource", k8s.PATH_SEGMENT),
    k8s.generated(k8s.required("name")),
    k8s.optional("name", k8s.PATH_SEGMENT),
    k8s.optional("namespace", k8s.PATH_SEGMENT),
)
validate_ip_address: Final = k8s.struct("spec", k8s.required_pointer("parentRef", _PARENT))
validate_ip_address_update: Final = k8s.update(
    validate_ip_address,
    k8s.generated(
        k8s.immutable("spec.parentRef", partial(as_internal, "networking.ParentReference"))
    ),
)
