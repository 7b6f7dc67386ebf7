"""Validation of Services, with their addresses and IP families."""

from collections.abc import Collection, Sequence
from typing import Final

from kactors.api.field_errors import FieldError, duplicate, forbidden, invalid, required
from kactors.api.objects import Object, field
from kactors.api.schema.types import as_internal
from kactors.api.service_addresses import IPV4, IPV6, family_of, needs_health_check
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import (
    NOT_AN_IP,
    address_warnings,
    network_warnings,
    validate_address,
    validate_network,
    validate_reachable_address,
)
from kactors.api.validation.common import PROTOCOL, port_name_or_number
from kactors.api.validation.metadata import validate_labels

_ADDRESSES: Final = "spec.clusterIPs"
_WITH_NODE_PORTS: Final = ("NodePort", "LoadBalancer")
_OF_LOAD_BALANCERS: Final = "may only be used when `type` is 'LoadBalancer'"
_HINTS, _MODE = "service.kubernetes.io/topology-aware-hints", "service.kubernetes.io/topology-mode"
_SOURCE_RANGES: Final = "service.beta.kubernetes.io/load-balancer-source-ranges"


def validate_service(service: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a Service, or with its next version."""
    spec: Object = service.get("spec") or {}
    before: Object = (old or {}).get("spec") or {}
    annotations: Object = (service.get("metadata") or {}).get("annotations") or {}
    errors: list[FieldError] = []
    if (mode := annotations.get(_MODE)) is not None and annotations.get(_HINTS, mode) != mode:
        detail = f"must match annotations[{_HINTS}] when both are specified"
        errors.append(invalid(f"metadata.annotations[{_MODE}]", mode, detail))
    return errors + _SPEC(
        spec,
        "spec",
        annotations=annotations,
        old=old or {},
        old_spec=before,
        single_port=len(spec.get("ports") or ()) == 1,
        needs_health_check=needs_health_check(service),
    )


def _forbid_headless(spec: Object, path: str) -> list[FieldError]:
    detail = f"may not be set to 'None' for {spec['type']} services"
    return [invalid(f"{path}.clusterIPs[0]", "None", detail)]


def _check_external_name(name: str, path: str) -> list[FieldError]:
    name = name.removesuffix(".")
    return k8s.DNS_SUBDOMAIN(name, path) if name else [required(path)]


def _check_external_address(address: str, path: str, old_spec: Object) -> list[FieldError]:
    known = old_spec.get("externalIPs") or ()
    return validate_address(address, path, known) or validate_reachable_address(address, path)


def _unique_ports(ports: Sequence[Object], path: str) -> list[FieldError]:
    """Return errors for duplicate node ports, and then for duplicate ports."""
    outside = [(port.get("protocol"), port.get("nodePort")) for port in ports]
    errors = [
        duplicate(f"{path}[{index}].nodePort", pair[1])
        for index, pair in enumerate(outside)
        if pair[1] and pair in outside[:index]
    ]
    inside = [{"protocol": port.get("protocol"), "port": port.get("port")} for port in ports]
    return errors + [
        duplicate(f"{path}[{index}]", as_internal("core.ServicePort", pair))
        for index, pair in enumerate(inside)
        if pair in inside[:index]
    ]


def _check_source_ranges(
    spec: Object, _: str, annotations: Object, old: Object
) -> list[FieldError]:
    ranges, path = spec.get("loadBalancerSourceRanges"), "spec.LoadBalancerSourceRanges"
    before: Sequence[str] = field(old, "spec", "loadBalancerSourceRanges", default=())
    known = [text.strip() for text in before]
    texts = [(f"{path}[{index}]", text) for index, text in enumerate(ranges or ())]
    if not ranges:
        if _SOURCE_RANGES not in annotations:
            return []
        path = f"metadata.annotations[{_SOURCE_RANGES}]"
        annotated = annotations[_SOURCE_RANGES]
        stays = field(old, "metadata", "annotations", _SOURCE_RANGES) == annotated
        texts = [(path, text) for text in annotated.split(",") if annotated.strip() and not stays]
    errors = [] if spec.get("type") == "LoadBalancer" else [forbidden(path, _OF_LOAD_BALANCERS)]
    for field_path, text in texts:
        errors += validate_network(text.strip(), field_path, known)
    return errors


def _check_external_traffic(spec: Object, path: str) -> list[FieldError]:
    kind = spec.get("type")
    outside = kind in _WITH_NODE_PORTS or (kind == "ClusterIP" and spec.get("externalIPs"))
    return (_EXTERNAL_POLICY if outside else _NO_EXTERNAL_POLICY)(spec, path)


def _families(spec: Object, _: str, old_spec: Object) -> list[FieldError]:
    """Return the errors in the addresses and families in a Service's spec.

    Whether the policy agrees with them is the matter of `kactors.api.service_addresses`.

    Source: kubernetes pkg/apis/core/validation/validation.go,
    ``ValidateServiceClusterIPsRelatedFields``, ``validateUpgradeDowngradeClusterIPs``,
    ``validateUpgradeDowngradeIPFamilies``.
    """
    addresses, families = spec.get("clusterIPs") or [], spec.get("ipFamilies") or ()
    errors = _main(spec.get("clusterIP") or "", addresses) + _FAMILIES(spec, "spec")
    malformed = _malformed_ip_errors(addresses, old_spec.get("clusterIPs") or ())
    if len(addresses) > 2:
        malformed.append(invalid(_ADDRESSES, addresses, "may only hold up to 2 values"))
    if malformed or addresses[:1] == ["None"]:
        return errors + malformed
    if len({family_of(address) for address in addresses}) < len(addresses):
        detail = "may specify no more than one IP for each IP family"
        errors.append(invalid(_ADDRESSES, addresses, detail))
    for index, (address, family) in enumerate(zip(addresses, families, strict=False)):
        if family in {IPV4, IPV6} and family_of(address) != family:
            detail = f"expected an {family} value as indicated by `ipFamilies[{index}]`"
            errors.append(invalid(f"{_ADDRESSES}[{index}]", address, detail))
    return errors


_FAMILIES: Final = k8s.table(
    k8s.items_of("ipFamilies", k8s.enum(IPV4, IPV6), k8s.unique()),
    k8s.pointer("ipFamilyPolicy", k8s.enum("PreferDualStack", "RequireDualStack", "SingleStack")),
)
_NOT_FOR_EXTERNAL_NAME: Final = k8s.forbidden("may not be set for ExternalName services")
_EXTERNAL_NAME: Final = k8s.table(
    k8s.optional("clusterIPs", _NOT_FOR_EXTERNAL_NAME),
    k8s.optional("ipFamilies", _NOT_FOR_EXTERNAL_NAME),
    k8s.optional("ipFamilyPolicy", _NOT_FOR_EXTERNAL_NAME),
    k8s.text("externalName", _check_external_name),
)
_HAS_PORTS: Final = k8s.when("clusterIP", "None", otherwise=k8s.required("ports"))
_PORT: Final = k8s.table(
    k8s.unless("single_port", k8s.required("name")),
    k8s.optional("name", k8s.DNS_LABEL, k8s.unique()),
    k8s.number("port", k8s.PORT_NUMBER),
    k8s.required("protocol", PROTOCOL),
    k8s.number("targetPort", port_name_or_number),
    k8s.pointer("appProtocol", k8s.LABEL_KEY),
)
_NO_NODE_PORT: Final = k8s.optional(
    "nodePort", k8s.forbidden("may not be used when `type` is 'ClusterIP'")
)
_TIMEOUT: Final = k8s.number(
    "timeoutSeconds", k8s.between(1, 86_400, "must be greater than 0 and less than 86400")
)
_NO_AFFINITY: Final = k8s.forbidden("must not be set when session affinity is None")
_AFFINITY: Final = k8s.table(
    k8s.required("sessionAffinity", k8s.enum("ClientIP", "None")),
    k8s.when("sessionAffinity", "None", k8s.pointer("sessionAffinityConfig", _NO_AFFINITY)),
    k8s.when(
        "sessionAffinity",
        "ClientIP",
        k8s.struct("sessionAffinityConfig", k8s.struct("clientIP", _TIMEOUT)),
    ),
)
_NO_ALLOCATION: Final = k8s.pointer(
    "allocateLoadBalancerNodePorts", k8s.forbidden(_OF_LOAD_BALANCERS)
)
_LOAD_BALANCER_CLASS: Final = k8s.when(
    "type",
    "LoadBalancer",
    k8s.pointer("loadBalancerClass", k8s.LABEL_KEY),
    otherwise=k8s.pointer("loadBalancerClass", k8s.forbidden(_OF_LOAD_BALANCERS)),
)
_EXTERNAL_POLICY: Final = k8s.required("externalTrafficPolicy", k8s.enum("Cluster", "Local"))
_NO_EXTERNAL_POLICY: Final = k8s.optional(
    "externalTrafficPolicy", k8s.rejected("may only be set for externally-accessible services")
)
_NO_HEALTH_CHECK: Final = k8s.rejected(
    "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
)
_HEALTH_CHECK_PORT: Final = k8s.first(
    k8s.unless("needs_health_check", _NO_HEALTH_CHECK), k8s.PORT_NUMBER
)
_SPEC: Final = k8s.table(
    k8s.when("type", "ExternalName", _EXTERNAL_NAME, otherwise=_HAS_PORTS),
    k8s.when("type", _WITH_NODE_PORTS, k8s.when("clusterIP", "None", _forbid_headless)),
    k8s.items_of("ports", _PORT),
    k8s.optional("selector", validate_labels),
    _AFFINITY,
    k8s.when("type", "ExternalName", otherwise=k8s.using(_families, "old_spec")),
    k8s.items_of("externalIPs", k8s.using(_check_external_address, "old_spec")),
    k8s.required("type", k8s.enum("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")),
    k8s.when("type", "ClusterIP", k8s.items_of("ports", _NO_NODE_PORT)),
    k8s.optional("ports", _unique_ports),
    k8s.using(_check_source_ranges, "annotations", "old"),
    k8s.when("type", "LoadBalancer", otherwise=_NO_ALLOCATION),
    _LOAD_BALANCER_CLASS,
    _check_external_traffic,
    k8s.optional("healthCheckNodePort", _HEALTH_CHECK_PORT),
    k8s.pointer("internalTrafficPolicy", k8s.enum("Cluster", "Local")),
    k8s.pointer("trafficDistribution", k8s.enum("PreferClose", "PreferSameZone", "PreferSameNode")),
)
_IP_MODE: Final = k8s.required_pointer(
    "ipMode", k8s.enum("Proxy", "VIP"), detail="must be specified when `ip` is set"
)
_NO_IP_MODE: Final = k8s.pointer(
    "ipMode", k8s.forbidden("may not be specified when `ip` is not set")
)
_STATUS_POINTS: Final = k8s.items(
    k8s.optional("ip", k8s.using(validate_address, "known_addresses")),
    k8s.when("ip", "", _NO_IP_MODE, otherwise=_IP_MODE),
    k8s.optional("hostname", k8s.DNS_SUBDOMAIN, NOT_AN_IP),
)


def validate_service_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an update of a Service, whose primary address is immutable."""
    after: Object = new.get("spec") or {}
    before: Object = old.get("spec") or {}
    errors: list[FieldError] = []
    if "ExternalName" not in {after.get("type"), before.get("type")}:
        if early := _families(after, "spec", before):
            return early  # upstream's allocator looks at these fields before all others
        errors += validate_families_update(after, before)
    name = "loadBalancerClass"
    both = after.get("type") == before.get("type") == "LoadBalancer"
    if both and after.get(name) != before.get(name):
        errors.append(invalid(f"spec.{name}", after.get(name), "may not change once set"))
    errors += _LOAD_BALANCER_CLASS(after, "spec")
    name = "healthCheckNodePort"
    if needs_health_check(new) and needs_health_check(old) and after.get(name) != before.get(name):
        errors.append(forbidden(f"spec.{name}", "field is immutable"))
    return errors + validate_service(new, old)


def validate_service_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in the load balancer status of a Service."""
    path = "status.loadBalancer.ingress"
    points = ((new.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    former = ((old.get("status") or {}).get("loadBalancer") or {}).get("ingress") or ()
    if points and (new.get("spec") or {}).get("type") != "LoadBalancer":
        return [forbidden(path, "may only be used when `spec.type` is 'LoadBalancer'")]
    return _STATUS_POINTS(points, path, known_addresses=[point.get("ip") for point in former])


def service_warnings(service: Object, old: Object | None) -> list[str]:
    """Return warnings about a valid Service."""
    del old
    spec: Object = service.get("spec") or {}
    annotations: Object = (service.get("metadata") or {}).get("annotations") or {}
    warnings = []
    if _HINTS in annotations:
        warnings.append(f"annotation {_HINTS} is deprecated, please use {_MODE} instead")
    address, kind = spec.get("clusterIP") or "", spec.get("type")
    external = spec.get("externalIPs") or ()
    headless = kind == "ClusterIP" and address == "None"
    if address and address != "None":
        for index, ip in enumerate(spec.get("clusterIPs") or ()):
            warnings += address_warnings(f"spec.clusterIPs[{index}]", ip)
    if headless:
        ignored = (
            ("loadBalancerIP", spec.get("loadBalancerIP")),
            ("externalIPs", external),
            ("SessionAffinity", spec.get("sessionAffinity") != "None"),
        )
        warnings += [
            f"spec.{name} is ignored for headless services" for name, is_set in ignored if is_set
        ]
    for index, ip in enumerate(external):
        warnings += address_warnings(f"spec.externalIPs[{index}]", ip)
    if external and not headless and kind != "ExternalName":
        warnings.append(
            "spec.externalIPs is deprecated and may no longer be implemented in some clusters"
        )
    if balancer := spec.get("loadBalancerIP"):
        warnings += address_warnings("spec.loadBalancerIP", balancer)
    for index, source_range in enumerate(spec.get("loadBalancerSourceRanges") or ()):
        warnings += network_warnings(f"spec.loadBalancerSourceRanges[{index}]", source_range)
    if kind == "ExternalName" and external:
        warnings.append('spec.externalIPs is ignored when spec.type is "ExternalName"')
    if kind != "ExternalName" and spec.get("externalName"):
        warnings.append('spec.externalName is ignored when spec.type is not "ExternalName"')
    if spec.get("trafficDistribution") == "PreferClose":
        warnings.append(
            'spec.trafficDistribution: "PreferClose" is deprecated; use "PreferSameZone"'
        )
    return warnings


def _main(address: str, addresses: Sequence[str]) -> list[FieldError]:
    """Check that ``clusterIP`` equals the first of ``clusterIPs``."""
    if address and not addresses:
        return [required(_ADDRESSES)]
    if not addresses or addresses[0] == address != "":
        return []
    detail = "first value must match `clusterIP`"
    if not address:
        detail = "must be empty when `clusterIP` is not specified"
    return [invalid(_ADDRESSES, addresses, detail)]


def _cluster_ips(spec: Object) -> list[str]:
    addresses: list[str] = spec.get("clusterIPs") or list(filter(None, [spec.get("clusterIP")]))
    return addresses


def _malformed_ip_errors(addresses: Sequence[str], known: Collection[str]) -> list[FieldError]:
    errors = []
    for index, address in enumerate(addresses):
        if index == 0 and address == "None":
            if len(addresses) > 1:
                detail = "'None' must be the first and only value"
                errors.append(invalid(_ADDRESSES, addresses, detail))
            continue
        errors += validate_address(address, f"{_ADDRESSES}[{index}]", known)
    return errors


def validate_families_update(after: Object, before: Object) -> list[FieldError]:
    """Return the errors in changed addresses: only the secondary one may come and go."""
    now, was = _cluster_ips(after), _cluster_ips(before)
    if was == ["None"] == now:
        return []  # the endpoints may be of other families from now on
    if was and not now:
        return [invalid(f"{_ADDRESSES}[0]", now, "primary clusterIP can not be unset")]
    errors = [
        invalid(f"{_ADDRESSES}[{index}]", now, "may not change once set")
        for index, (new, old) in enumerate(zip(now, was, strict=False))
        if new != old
    ]
    if "None" in {*now[:1], *was[:1]}:
        return errors
    families, had = after.get("ipFamilies") or [], before.get("ipFamilies") or []
    shown = families if len(families) == len(had) else now  # upstream shows the addresses then
    return errors + [
        invalid("spec.ipFamilies[0]", shown, "may not change once set")
        for new, old in zip(families, had, strict=False)
        if new != old
    ]
