"""Service, Endpoints and EndpointSlice."""

from collections.abc import Sequence

from kactors.api.defaults import fill, part
from kactors.api.kinds.entry import served
from kactors.api.meta import labels_of
from kactors.api.names import is_dns1123_label, is_dns1123_subdomain
from kactors.api.objects import Object, field
from kactors.api.resource import PROXIED, Subresource, text_at
from kactors.api.service_addresses import is_headless_without_selector, needs_health_check
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.endpoints import (
    endpoint_slice_warnings,
    endpoints_warnings,
    validate_endpoint_slice,
    validate_endpoint_slice_update,
    validate_endpoints,
    validate_endpoints_update,
)
from kactors.api.validation.service import (
    service_warnings,
    validate_service,
    validate_service_status,
    validate_service_update,
)

_AFFINITY_SECONDS = 10_800
_OF_ADDRESSES = ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy")
_REACHED_FROM_OUTSIDE = ("NodePort", "LoadBalancer")


class ServiceStrategy(Strategy):
    """The rules of Services."""

    rules = Rules(
        validate_service,
        validate_service_update,
        validate_service_status,
        name=is_dns1123_label,
        warnings=service_warnings,
    )
    allow_create_on_update = True
    returns_deleted = True

    def default(self, obj: Object) -> None:
        """Set the type, session affinity, ports and traffic policies."""
        spec = part(obj, "spec")
        fill(spec, sessionAffinity="None", type="ClusterIP")
        if spec["sessionAffinity"] == "None":
            spec.pop("sessionAffinityConfig", None)
        elif spec["sessionAffinity"] == "ClientIP":
            by_address = part(part(spec, "sessionAffinityConfig"), "clientIP")
            fill(by_address, timeoutSeconds=_AFFINITY_SECONDS)
        for port in spec.get("ports") or ():
            fill(port, protocol="TCP")
            port["targetPort"] = port.get("targetPort") or port.get("port", 0)
        kind = spec["type"]
        if _takes_external_traffic(spec):
            fill(spec, externalTrafficPolicy="Cluster")
        if kind != "ExternalName":
            fill(spec, internalTrafficPolicy="Cluster")
        if kind == "LoadBalancer":
            fill(spec, allocateLoadBalancerNodePorts=True)
        for ingress in field(obj, "status", "loadBalancer", "ingress", default=()):
            if kind == "LoadBalancer" and ingress.get("ip"):
                fill(ingress, ipMode="VIP")

    def prepare_for_create(self, obj: Object) -> None:
        """Remove the status, and choose one IP family if the Service names none."""
        obj["status"] = {"loadBalancer": {}}
        spec = part(obj, "spec")
        if spec.get("clusterIP") and not spec.get("clusterIPs"):
            spec["clusterIPs"] = [spec["clusterIP"]]
        _default_policy(spec)

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Keep allocated values that the client has not set, if the type allows them."""
        super().prepare_for_update(new, old)
        after, before = part(new, "spec"), old.get("spec") or {}
        _keep_address(after, before)
        _agree(after, before)
        _default_policy(after)
        _drop_other_types(after, before)
        if after.get("type") != "LoadBalancer" and field(new, "status", "loadBalancer"):
            new["status"] = {**new["status"], "loadBalancer": {}}
        if needs_health_check(old):
            if not needs_health_check(new):
                _drop_unchanged(after, before, "healthCheckNodePort")
            elif old_port := before.get("healthCheckNodePort"):
                after["healthCheckNodePort"] = after.get("healthCheckNodePort") or old_port
        _keep_node_ports(after, before)


def _takes_external_traffic(spec: Object) -> bool:
    kind = spec.get("type")
    return kind in _REACHED_FROM_OUTSIDE or (kind == "ClusterIP" and bool(spec.get("externalIPs")))


def _default_policy(spec: Object) -> None:
    """Set the IP family policy; headless Services without a selector may be dual-stack.

    The address families depend on the cluster: see `complete_families`.
    """
    if spec.get("type") != "ExternalName":
        anything = is_headless_without_selector(spec)
        fill(spec, ipFamilyPolicy="RequireDualStack" if anything else "SingleStack")


def _agree(after: Object, before: Object) -> None:
    """Copy ``clusterIP`` to ``clusterIPs`` if the client has changed only the former."""
    address, addresses = after.get("clusterIP"), after.get("clusterIPs")
    if address and address != before.get("clusterIP") and addresses == before.get("clusterIPs"):
        after["clusterIPs"] = [address]


def _keep_address(after: Object, before: Object) -> None:
    """Keep the allocated address, if the Service's type has one."""
    if after.get("type") == "ExternalName":
        _drop_unchanged(after, before, *_OF_ADDRESSES)
    elif before.get("type") != "ExternalName":
        fill(after, **{name: before[name] for name in _OF_ADDRESSES if name in before})
    elif after.get("clusterIP") and not after.get("clusterIPs"):
        after["clusterIPs"] = [after["clusterIP"]]


def _drop_other_types(after: Object, before: Object) -> None:
    """Remove fields that are invalid after a change of the type."""
    if after.get("type") != "LoadBalancer":
        _drop_unchanged(after, before, "loadBalancerClass", "allocateLoadBalancerNodePorts")
    if not _takes_external_traffic(after):
        _drop_unchanged(after, before, "externalTrafficPolicy")


def _keep_node_ports(after: Object, before: Object) -> None:
    """Keep the allocated node ports by port name, if the Service's type has them.

    Source: kubernetes pkg/registry/core/service/storage/storage.go (patchAllocatedValues),
    strategy.go (dropTypeDependentFields).
    """
    kind, ports = after.get("type"), after.get("ports") or ()
    known = {port.get("name") or "": port.get("nodePort") for port in before.get("ports") or ()}
    chosen = {port["nodePort"] for port in ports if port.get("nodePort")}
    if before.get("type") not in _REACHED_FROM_OUTSIDE:
        return
    if kind not in _REACHED_FROM_OUTSIDE:
        if chosen <= {*known.values()}:  # what the client has chosen anew is for validation
            for port in ports:
                port.pop("nodePort", None)
    elif kind == "NodePort" or after.get("allocateLoadBalancerNodePorts") is not False:
        for port in ports:
            number = known.get(port.get("name") or "")
            if number and not port.get("nodePort") and number not in chosen:
                port["nodePort"] = number


def _drop_unchanged(after: Object, before: Object, *names: str) -> None:
    """Remove fields that are invalid for the new type, unless the client has changed them."""
    for name in names:
        if name in after and after[name] == before.get(name):
            del after[name]


SERVICE = served(
    "v1 services",
    ServiceStrategy(),
    short_names=("svc",),
    categories=("all",),
    storage_prefix="services/specs",
    connects=(Subresource("proxy", "ServiceProxyOptions", verbs=PROXIED),),
    field_labels={
        "spec.clusterIP": text_at("spec", "clusterIP"),
        "spec.type": text_at("spec", "type"),
    },
)


# Endpoints and EndpointSlice.
#
# Source: kubernetes pkg/registry/core/endpoint/strategy.go, pkg/registry/discovery/endpointslice.
_HOSTNAME = "kubernetes.io/hostname"


class EndpointsStrategy(Strategy):
    """The rules of Endpoints, the predecessors of EndpointSlices."""

    rules = Rules(
        validate_endpoints,
        validate_endpoints_update,
        rechecked=("change", "metadata"),
        warnings=endpoints_warnings,
    )
    deprecation = "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"
    has_status = False
    allow_create_on_update = True

    def default(self, obj: Object) -> None:
        """Set the default protocol of ports, TCP."""
        for subset in obj.get("subsets") or ():
            for port in subset.get("ports") or ():
                fill(port, protocol="TCP")


class EndpointSliceStrategy(Strategy):
    """The rules of EndpointSlices."""

    rules = Rules(
        validate_endpoint_slice,
        validate_endpoint_slice_update,
        rechecked=("metadata",),
        warnings=endpoint_slice_warnings,
    )
    has_status = False
    has_generation = True
    spec_fields = ("addressType", "endpoints", "ports")

    def count_generation(self, new: Object, old: Object) -> None:
        """Increment the generation when labels change, too: they name the Service."""
        super().count_generation(new, old)
        meta = new["metadata"]
        unchanged = meta["generation"] == ((old.get("metadata") or {}).get("generation") or 0)
        if unchanged and labels_of(new) != labels_of(old):
            meta["generation"] += 1

    def default(self, obj: Object) -> None:
        """Set the protocol, and the name of a single port."""
        for port in obj.get("ports") or ():
            for name, value in (("name", ""), ("protocol", "TCP")):
                if port.get(name) is None:
                    port[name] = value

    def prepare_for_create(self, obj: Object) -> None:
        """Remove the deprecated topology labels of endpoints."""
        super().prepare_for_create(obj)
        _drop_topology(obj, ())

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Remove the deprecated topology labels, unless the endpoints are unchanged."""
        before = old.get("endpoints") or ()
        if new.get("endpoints") != before:
            known = [old_endpoint.get("deprecatedTopology") or {} for old_endpoint in before]
            _drop_topology(new, [labels[_HOSTNAME] for labels in known if labels.get(_HOSTNAME)])
        super().prepare_for_update(new, old)


def _drop_topology(obj: Object, nodes: Sequence[str]) -> None:
    """Remove the deprecated topology labels of endpoints; the host name becomes ``nodeName``."""
    for endpoint in obj.get("endpoints") or ():
        node = (endpoint.pop("deprecatedTopology", None) or {}).get(_HOSTNAME)
        if node in nodes and endpoint.get("nodeName") is None and not is_dns1123_subdomain(node):
            endpoint["nodeName"] = node


ENDPOINTS = served(
    "v1 endpoints", EndpointsStrategy(), short_names=("ep",), storage_prefix="services/endpoints"
)
ENDPOINT_SLICE = served("discovery.k8s.io/v1 endpointslices", EndpointSliceStrategy())
