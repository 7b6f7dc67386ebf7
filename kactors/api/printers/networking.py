"""Services, their endpoints, and the ways to them.

Source: kubernetes pkg/printers/internalversion/printers.go.
"""

from collections.abc import Iterable
from itertools import islice
from typing import Final

from kactors.api.objects import Object, field
from kactors.api.printers.columns import (
    AGE,
    NAME,
    NONE,
    Column,
    Table,
    at,
    joined,
    labels_text,
    marked_name,
    wide,
)
from kactors.api.printers.workloads import selector
from kactors.transport.endpoint import join_endpoint

_SHOWN_MAX: Final = 3


def _external_ip_cell(service: Object, now_ns: int) -> str:
    del now_ns
    spec: Object = service.get("spec") or {}
    external = spec.get("externalIPs") or []
    match spec.get("type"):
        case "ExternalName":
            return str(spec.get("externalName") or NONE)
        case "LoadBalancer":
            return joined([*_balancers(service), *external]).replace(NONE, "<pending>")
        case "ClusterIP" | "NodePort":
            return joined(external)
    return "<unknown>"


def _balancers(obj: Object) -> list[str]:
    """Return the addresses of the load balancers of a Service or an Ingress, each once."""
    points = field(obj, "status", "loadBalancer", "ingress", default=())
    return sorted({point.get("ip") or point.get("hostname") or "" for point in points} - {""})


def _ports_cell(service: Object, now_ns: int) -> str:
    del now_ns
    return joined(_port_text(port) for port in field(service, "spec", "ports", default=()))


def _port_text(port: Object) -> str:
    node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
    return f"{port['port']}{node_port}/{port.get('protocol', 'TCP')}"


def _some(values: Iterable[object], count: int) -> str:
    """Return the first ``count`` values, and the number of further ones."""
    shown = joined(islice(values, _SHOWN_MAX))
    return shown if count <= _SHOWN_MAX else f"{shown} + {count - _SHOWN_MAX} more..."


def _endpoints_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    endpoints = []
    for subset in obj.get("subsets") or ():
        addresses = [address["ip"] for address in subset.get("addresses") or ()]
        for port in subset.get("ports") or ():
            endpoints += [join_endpoint(address, port["port"]) for address in addresses]
        if not subset.get("ports"):
            endpoints += addresses
    return "" if obj.get("subsets") and not endpoints else _some(endpoints, len(endpoints))


def _slice_ports_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    ports = obj.get("ports") or ()
    if not ports:
        return "<unset>"
    shown = [str(port.get("port") or port.get("name", "*")) for port in ports]
    return _some(shown, len(shown)) if any(shown) else "<unset>"


def _slice_endpoints_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    values = [
        address
        for endpoint in obj.get("endpoints") or ()
        for address in endpoint.get("addresses") or ()
    ]
    return _some(values, len(values)) if values else "<unset>"


def _hosts_cell(ingress: Object, now_ns: int) -> str:
    del now_ns
    hosts: list[str] = []
    rules = field(ingress, "spec", "rules", default=())
    for rule in rules:
        if len(hosts) == _SHOWN_MAX:  # upstream counts the rules then, also those without a host
            return f"{','.join(hosts)} + {len(rules) - _SHOWN_MAX} more..."
        hosts += filter(None, (rule.get("host"),))
    return ",".join(hosts) or "*"


def _addresses_cell(ingress: Object, now_ns: int) -> str:
    del now_ns
    return ",".join(_balancers(ingress))


def _ingress_ports_cell(ingress: Object, now_ns: int) -> str:
    del now_ns
    return "80, 443" if field(ingress, "spec", "tls") else "80"


def _parameters_cell(ingress_class: Object, now_ns: int) -> str:
    del now_ns
    parameters = field(ingress_class, "spec", "parameters")
    if parameters is None:
        return NONE
    group = f".{parameters['apiGroup']}" if parameters.get("apiGroup") else ""
    return f"{parameters['kind']}{group}/{parameters['name']}"


def _parent_cell(address: Object, now_ns: int) -> str:
    del now_ns
    parent: Object = field(address, "spec", "parentRef", default={})
    names = (parent.get("resource"), parent.get("group"))
    parts = (".".join(name for name in names if name), parent.get("namespace"), parent.get("name"))
    return "/".join(part for part in parts if part)


def _cidrs_cell(obj: Object, now_ns: int) -> str:
    del now_ns
    return ",".join(field(obj, "spec", "cidrs", default=()))


INGRESS: Table = (
    NAME,
    Column("Class", at("spec", "ingressClassName")),
    Column("Hosts", _hosts_cell),
    Column("Address", _addresses_cell),
    Column("Ports", _ingress_ports_cell),
    AGE,
)

INGRESS_CLASS: Table = (
    marked_name("ingressclass.kubernetes.io/is-default-class"),
    Column("Controller", at("spec", "controller", default="")),
    Column("Parameters", _parameters_cell),
    AGE,
)

NETWORK_POLICY: Table = (NAME, Column("Pod-Selector", selector("spec", "podSelector")), AGE)

SERVICE_CIDR: Table = (NAME, Column("CIDRs", _cidrs_cell), AGE)

IP_ADDRESS: Table = (NAME, Column("ParentRef", _parent_cell))

SERVICE: Table = (
    NAME,
    Column("Type", at("spec", "type")),
    Column("Cluster-IP", at("spec", "clusterIP")),
    Column("External-IP", _external_ip_cell),
    Column("Port(s)", _ports_cell),
    AGE,
    wide("Selector", lambda obj, _: labels_text(field(obj, "spec", "selector"))),
)

ENDPOINTS: Table = (NAME, Column("Endpoints", _endpoints_cell), AGE)

ENDPOINT_SLICE: Table = (
    NAME,
    Column("AddressType", at("addressType")),
    Column("Ports", _slice_ports_cell),
    Column("Endpoints", _slice_endpoints_cell),
    AGE,
)
