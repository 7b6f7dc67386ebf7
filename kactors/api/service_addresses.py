"""Addresses and node ports of Services, their IP families, and the pod ranges of nodes."""

import ipaddress
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache
from ipaddress import IPv6Address, ip_address
from typing import Any, Final

import attrs

from kactors.api.field_errors import FieldError, invalid
from kactors.api.objects import Object, field
from kactors.interpreter import classes

IPV4: Final = "IPv4"
IPV6: Final = "IPv6"
#: kubeadm's ``--service-cidr``.
SERVICE_CIDR: Final = "10.96.0.0/12"
_OTHER: Final = {IPV4: IPV6, IPV6: IPV4}
_POLICY: Final = "spec.ipFamilyPolicy"
_SINGLE: Final = "SingleStack"


def family_of(address: str) -> str:
    """Return the IP family of an address or network."""
    return IPV6 if ":" in address else IPV4


def canonical_ip(address: str) -> str:
    """Return the canonical form of an address; other texts are returned unchanged.

    Example:
        >>> canonical_ip("2001:DB8:0:0::7")
        '2001:db8::7'
    """
    return _canonical_ipv6(address) if ":" in address else address


@lru_cache(maxsize=65536)
def _canonical_ipv6(address: str) -> str:
    try:
        return str(IPv6Address(address))
    except ValueError:
        return address


def is_headless_without_selector(spec: Object) -> bool:
    """Return whether a Service is headless without a selector, so that any IP family may do."""
    return spec.get("clusterIP") == "None" and not spec.get("selector")


def complete_families(
    service: Object, old: Object | None, configured: Sequence[str]
) -> list[FieldError]:
    """Set the IP families of a Service, which the caller may change; return the errors.

    Args:
        service: the new Service, which is valid by itself.
        old: the old Service; None if it is created.
        configured: the IP families of the cluster, the default one first.
    """
    spec: Object = service.get("spec") or {}
    before: Object = {} if old is None else old.get("spec") or {}
    if spec.get("type") == "ExternalName" or _stays_as_it_is(spec, before):
        return []
    anything = is_headless_without_selector(spec)
    policy = spec.get("ipFamilyPolicy") or before.get("ipFamilyPolicy")
    spec["ipFamilyPolicy"] = policy = policy or ("RequireDualStack" if anything else _SINGLE)
    errors = _released(spec, before) if before else []
    errors += _single_stack_errors(spec)
    errors += _infer(spec, configured)
    if errors:
        return errors
    families = list(spec.get("ipFamilies") or configured[:1])
    if not anything:
        errors += _unconfigured_family_errors(policy, spec.get("ipFamilies") or (), configured)
    if policy != _SINGLE and len(families) == 1 and (anything or len(configured) > 1):
        families.append(_OTHER[families[0]])
    spec["ipFamilies"] = families
    return errors


def _stays_as_it_is(spec: Object, before: Object) -> bool:
    """Return whether a Service with the policy PreferDualStack keeps its present families.

    If the cluster has got another address family since, a Service uses it only on request.
    """
    same = ("type", "ipFamilyPolicy", "clusterIPs", "ipFamilies")
    return spec.get("ipFamilyPolicy") == "PreferDualStack" and all(
        spec.get(name) == before.get(name) for name in same
    )


def _released(spec: Object, before: Object) -> list[FieldError]:
    """Remove the second IP family if the policy has changed to SingleStack."""
    errors = []
    for name, noun in (("clusterIPs", "cluster IP"), ("ipFamilies", "IP family")):
        now, was = spec.get(name) or [], before.get(name) or []
        if spec["ipFamilyPolicy"] == _SINGLE:
            if now == was and len(now) > 1:
                spec[name] = now[:1]
        elif now and len(was) == 2 and now == was[:1]:
            detail = f"must be 'SingleStack' to release the secondary {noun}"
            errors.append(invalid(_POLICY, spec["ipFamilyPolicy"], detail))
    return errors


def _single_stack_errors(spec: Object) -> list[FieldError]:
    errors = []
    if spec["ipFamilyPolicy"] == _SINGLE:
        for name, noun in (("clusterIPs", "cluster IPs"), ("ipFamilies", "IP families")):
            if len(spec.get(name) or ()) == 2:
                detail = (
                    "must be 'RequireDualStack' or 'PreferDualStack' when multiple "
                    f"{noun} are specified"
                )
                errors.append(invalid(_POLICY, _SINGLE, detail))
    return errors


def _infer(spec: Object, configured: Sequence[str]) -> list[FieldError]:
    """Set the IP families that follow from the addresses chosen by the client."""
    errors: list[FieldError] = []
    addresses: list[Any] = spec.get("clusterIPs") or []
    families = list(spec.get("ipFamilies") or ())
    for index, address in enumerate(addresses):
        if address == "None" or index < len(families):
            continue
        family = family_of(address)
        if family in configured:
            families.append(family)
        else:
            detail = f"{family} is not configured on this cluster"
            errors.append(invalid(f"spec.clusterIPs[{index}]", addresses, detail))
    if families:
        spec["ipFamilies"] = families
    return errors


def _unconfigured_family_errors(
    policy: str, families: Sequence[str], configured: Sequence[str]
) -> list[FieldError]:
    errors = []
    if policy == "RequireDualStack" and len(configured) < 2:
        detail = "this cluster is not configured for dual-stack services"
        errors.append(invalid(_POLICY, policy, detail))
    errors += [
        invalid(f"spec.ipFamilies[{index}]", family, "not configured on this cluster")
        for index, family in enumerate(families)
        if family not in configured
    ]
    return errors


_NODE_PORT_TYPES = ("NodePort", "LoadBalancer")


def _candidates(size: int, reserved: int, draw: Callable[[int], int]) -> Iterator[int]:
    """Yield all offsets below ``size``, beginning at a random one, with the reserved ones last."""
    dynamic = size - reserved
    start = draw(dynamic) if dynamic else 0
    for step in range(dynamic):
        yield reserved + (start + step) % dynamic
    yield from range(reserved)


@classes.frozen
class AddressRange:
    """The usable addresses of a network: not the first, and not the last one of IPv4.

    The apiserver that stores a Service reserves the first free candidate, and sets it in the
    Service before validation. The lower band of a range is for users who choose their own: it is
    offered last.

    Source: kubernetes pkg/registry/core/service/{ipallocator,portallocator},
    ``calculateRangeOffset``, ``hostsPerNetwork``.

    Attributes:
        cidr: the network, such as ``10.96.0.0/16``.
    """

    cidr: str
    _network: ipaddress.IPv4Network | ipaddress.IPv6Network = attrs.field(
        init=False, eq=False, repr=False
    )

    @_network.default
    def _parse_cidr(self) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
        return ipaddress.ip_network(self.cidr)

    @property
    def family(self) -> str:
        """The IP family of the addresses."""
        return family_of(self.cidr)

    @property
    def size(self) -> int:
        """The number of usable addresses."""
        ends = 2 if self._network.version == 4 else 1
        return max(0, self._network.num_addresses - ends)

    @property
    def first(self) -> str:
        """The first usable address."""
        return str(self._network[1])

    def candidates(self, draw: Callable[[int], int]) -> Iterator[str]:
        """Yield each address once, in the order in which allocation tries them.

        Args:
            draw: returns a random integer from 0 to below its argument.
        """
        size = self.size
        reserved = 0 if size <= 16 else min(max(16, size // 16), 256)
        for offset in _candidates(size, reserved, draw):
            yield str(self._network[1 + offset])

    def __contains__(self, address: str) -> bool:
        network, parsed = self._network, ipaddress.ip_address(address)
        if parsed not in network:
            return False
        last = network.broadcast_address if network.version == 4 else None
        return parsed not in {network.network_address, last}


@classes.frozen
class PortRange:
    """Ports from ``first`` to ``last``, both included."""

    first: int = 30_000
    last: int = 32_767

    def candidates(self, draw: Callable[[int], int]) -> Iterator[int]:
        """Yield each port once, in the order in which allocation tries them.

        Args:
            draw: returns a random integer from 0 to below its argument.
        """
        size = self.last - self.first + 1
        reserved = 0 if size <= 16 else min(max(16, size // 32), 128)
        for offset in _candidates(size, reserved, draw):
            yield self.first + offset

    def __contains__(self, port: int) -> bool:
        return self.first <= port <= self.last


def address_of(service: Object) -> str:
    """Return the address of a Service; empty if it has none, or is headless."""
    address = field(service, "spec", "clusterIP", default="")
    return "" if address == "None" else str(address)


def addresses_of(service: Object) -> list[str]:
    """Return all addresses of a Service, one for each IP family, the primary one first."""
    main = address_of(service)
    others = field(service, "spec", "clusterIPs", default=())[1:]
    return [main, *filter(None, others)] if main else []


def needs_health_check(service: Object) -> bool:
    """Return whether a Service needs a health check node port for its load balancer."""
    spec: Object = service.get("spec") or {}
    return spec.get("type") == "LoadBalancer" and spec.get("externalTrafficPolicy") == "Local"


def node_ports_of(service: Object) -> list[int]:
    """Return all node ports of a Service, each once, including the one for health checks."""
    spec: Object = service.get("spec") or {}
    node_ports = [port.get("nodePort") for port in spec.get("ports") or ()]
    return list(dict.fromkeys(filter(None, [*node_ports, spec.get("healthCheckNodePort")])))


def ports_without_node_port(service: Object) -> list[Object]:
    """Return the ports of a Service that need a ``nodePort``, for the caller to change."""
    spec: Object = service.get("spec") or {}
    kind = spec.get("type")
    unwanted = kind == "LoadBalancer" and spec.get("allocateLoadBalancerNodePorts") is False
    if kind not in _NODE_PORT_TYPES or unwanted:
        return []
    return [port for port in spec.get("ports") or () if not port.get("nodePort")]


def pod_cidrs_of(node: Object) -> list[str]:
    """Return the pod CIDRs of a Node, at most one for each IP family."""
    spec: Object = node.get("spec") or {}
    return spec.get("podCIDRs") or list(filter(None, [spec.get("podCIDR")]))


def number_of(ip: str) -> int:
    """Return an address as a number, to compare it with ranges."""
    if ":" in ip:
        return int(ip_address(ip))
    number = 0
    for part in ip.split("."):
        number = number * 256 + int(part)
    return number
