"""DNS answers for a cluster, computed from its Services and EndpointSlices.

A name exists if there are records for it or below it. Then a query for a missing record type gets
an empty answer, and not "no such name". That matters because a resolver continues along its search
path only after the latter.

Source: the specification (see `records`); coredns plugin/kubernetes/kubernetes.go, reverse.go.
"""

from collections.abc import Iterable, Iterator
from enum import Enum
from typing import Final

import attrs

from kactors.api.meta import key_of, name_of, namespace_of
from kactors.api.names import is_ip
from kactors.api.objects import Object
from kactors.api.service_addresses import IPV4, IPV6, addresses_of, canonical_ip
from kactors.interpreter import classes
from kactors.node.dns.records import (
    SCHEMA_VERSION,
    Record,
    RecordType,
    address_record,
    dashed,
    reverse_name,
)
from kactors.node.proxy.endpoint import address_order, endpoints_of, service_key_of

#: The records of each name, each once.
Names = dict[str, dict[Record, None]]


@classes.define
class ServiceNames:
    """One Service with its EndpointSlices and, after the first query, its DNS names.

    Attributes:
        reverse: the names of addresses.
    """

    obj: Object | None = None
    slices: dict[str, Object] = attrs.field(factory=dict)
    names: Names | None = None
    reverse: dict[str, str] | None = None


def _is_headless(service: Object) -> bool:
    return (service.get("spec") or {}).get("clusterIP") == "None"


def _service_domain(service: Object, zone: str) -> str:
    return f"{name_of(service)}.{namespace_of(service)}.svc.{zone}."


def names_of(known: ServiceNames, zone: str) -> Names:
    """Return the names of a Service and of its endpoints, each with its records."""
    service = known.obj
    assert service is not None, "only a Service that is there has names"
    base = _service_domain(service, zone)
    spec = service.get("spec") or {}
    if spec.get("type") == "ExternalName":
        alias = Record(base, RecordType.CNAME, f"{spec['externalName'].rstrip('.')}.")
        # The API accepts an address as external name, but DNS has no aliases for addresses.
        return {base: {alias: None}} if is_ip(spec["externalName"]) else {}
    if _is_headless(service):
        return _headless_records(base, known)
    addresses = map(canonical_ip, addresses_of(service))
    names: Names = {base: dict.fromkeys([address_record(base, ip) for ip in addresses])}
    if names[base]:
        for port in spec.get("ports") or ():
            _add_port(names, base, port, base, port["port"])
    return names


def _add_port(names: Names, base: str, port: Object, target: str, number: int) -> None:
    """Add the SRV records of a port."""
    own = f"_{port.get('name')}._{(port.get('protocol') or 'TCP').lower()}.{base}"
    for name in (base, own) if port.get("name") else (base,):
        names.setdefault(name, {})[Record(name, RecordType.SRV, target, number)] = None


def ready_addresses(endpoint_slice: Object) -> Iterator[tuple[str, Object]]:
    """Yield each address of the ready endpoints in a slice, with its endpoint."""
    if endpoint_slice.get("addressType", IPV4) not in {IPV4, IPV6}:
        return
    for item in endpoint_slice.get("endpoints") or ():
        if (item.get("conditions") or {}).get("ready", True) is not False:
            for ip in item.get("addresses") or ():
                yield canonical_ip(ip), item


def hosts_of(known: ServiceNames) -> dict[str, str]:
    """Return the host names of the ready endpoints by address."""
    return {
        ip: item.get("hostname") or dashed(ip)
        for key in sorted(known.slices)
        for ip, item in ready_addresses(known.slices[key])
    }


def in_order(addresses: Iterable[str]) -> list[str]:
    """Return addresses in the order of answers, IPv4 first."""
    return sorted(addresses, key=address_order)


def _headless_records(base: str, service: ServiceNames) -> Names:
    names: Names = {}
    hosts = hosts_of(service)
    if hosts:  # without endpoints the name does not exist: specification, 2.4.1
        names[base] = dict.fromkeys([address_record(base, ip) for ip in in_order(hosts)])
    for ip in in_order(hosts):
        name = f"{hosts[ip]}.{base}"
        names.setdefault(name, {})[address_record(name, ip)] = None
    slices = [service.slices[key] for key in sorted(service.slices)]
    ports = {
        (port.get("name") or "", port.get("protocol") or "TCP"): port
        for endpoint_slice in slices
        for port in endpoint_slice.get("ports") or ()
    }
    for (name, protocol), port in ports.items():
        for endpoint in endpoints_of(slices, name, protocol):
            if endpoint.ip in hosts:
                _add_port(names, base, port, f"{hosts[endpoint.ip]}.{base}", endpoint.port)
    return names


def reverse_names_of(known: ServiceNames, zone: str) -> dict[str, str]:
    """Return the reverse names for a Service's address and its ready endpoints."""
    service = known.obj
    if service is None or (service.get("spec") or {}).get("type") == "ExternalName":
        return {}
    if known.reverse is None:
        base = _service_domain(service, zone)
        hosts = {ip: f"{host}.{base}" for ip, host in hosts_of(known).items()}
        known.reverse = hosts | dict.fromkeys(map(canonical_ip, addresses_of(service)), base)
    return known.reverse


class Rcode(Enum):
    """The response code of an answer."""

    NOERROR = "NOERROR"
    NXDOMAIN = "NXDOMAIN"
    REFUSED = "REFUSED"


@classes.frozen
class Answer:
    """The answer to one question; an existing name may have no records of the type."""

    rcode: Rcode
    records: tuple[Record, ...] = ()


#: The suffixes of reverse names: IPv4, IPv6.
_REVERSE: Final = (".in-addr.arpa", ".ip6.arpa")


#: Hex digits of an IPv6 address, each a label of its reverse name.
_DIGITS: Final = 32
_NO_SUCH_NAME: Final = Answer(Rcode.NXDOMAIN)
_REFUSED: Final = Answer(Rcode.REFUSED)
_ALIASES_MAX: Final = 8


class DnsIndex:
    """The DNS names of a cluster, updated when its objects change.

    Args:
        zone: the cluster domain, without a trailing dot.
    """

    def __init__(self, zone: str = "cluster.local") -> None:
        self.zone = zone
        self._services: dict[str, ServiceNames] = {}
        self._service_of: dict[str, str] = {}  # of each slice
        self._namespaces: dict[str, None] = {}
        self._counts: dict[str, int] = {}  # of Services by namespace

    # -- objects -------------------------------------------------------------------------

    def set_namespace(self, namespace: Object) -> None:
        """Add a namespace."""
        self._namespaces[name_of(namespace)] = None

    def remove_namespace(self, namespace: Object) -> None:
        """Remove a namespace."""
        self._namespaces.pop(name_of(namespace), None)

    def set_service(self, service: Object) -> None:
        """Add or update a Service."""
        names = self._services.setdefault(key_of(service), ServiceNames())
        if names.obj is None:
            namespace = namespace_of(service)
            self._counts[namespace] = self._counts.get(namespace, 0) + 1
        names.obj = service
        names.names = names.reverse = None

    def remove_service(self, service: Object) -> None:
        """Remove a Service."""
        key = key_of(service)
        names = self._services.get(key)
        if names is None or names.obj is None:
            return
        names.obj = None
        self._counts[namespace_of(service)] -= 1
        names.names = names.reverse = None
        self._drop_empty(key)

    def set_slice(self, endpoint_slice: Object) -> None:
        """Add or update an EndpointSlice."""
        key, service = key_of(endpoint_slice), service_key_of(endpoint_slice)
        if self._service_of.get(key, service) != service:
            self._forget_slice(key)
        if service:
            self._service_of[key] = service
            names = self._services.setdefault(service, ServiceNames())
            names.slices[key] = endpoint_slice
            names.names = names.reverse = None

    def remove_slice(self, endpoint_slice: Object) -> None:
        """Remove an EndpointSlice."""
        self._forget_slice(key_of(endpoint_slice))

    def _forget_slice(self, key: str) -> None:
        service = self._service_of.pop(key, None)
        if service is not None:
            names = self._services[service]
            del names.slices[key]
            names.names = names.reverse = None
            self._drop_empty(service)

    def _drop_empty(self, key: str) -> None:
        names = self._services[key]
        if names.obj is None and not names.slices:
            del self._services[key]

    # -- questions -----------------------------------------------------------------------

    def answer(self, name: str, kind: RecordType | None) -> Answer:
        """Return the answer to one question; an alias is followed by the records of its target.

        Args:
            name: the fully qualified name, in any case, with or without a trailing dot.
            kind: the requested record type; ``None`` for an unsupported type.
        """
        answer = self._answer_question(name.lower().rstrip("."), kind)
        records = answer.records
        for _ in range(_ALIASES_MAX):
            if not records or records[-1].type is not RecordType.CNAME or kind is RecordType.CNAME:
                break
            further = self._answer_question(records[-1].value.lower().rstrip("."), kind).records
            if not further:
                break
            records += further
        return answer if records is answer.records else Answer(answer.rcode, records)

    def _answer_question(self, asked: str, kind: RecordType | None) -> Answer:
        if asked.endswith(_REVERSE):
            return self._answer_reverse(asked, kind)
        if asked != self.zone and not asked.endswith(f".{self.zone}"):
            return _REFUSED
        labels = asked[: -len(self.zone)].rstrip(".").split(".") if asked != self.zone else []
        match labels:
            case [] | ["svc"] | ["pod"]:
                return Answer(Rcode.NOERROR)
            case ["dns-version"]:
                record = Record(f"{asked}.", RecordType.TXT, SCHEMA_VERSION)
                return _of_kind((record,), kind)
            case [*_, "svc"]:
                return self._answer_service(asked, labels[:-1], kind)
            case [*inside, "pod"]:
                return self._answer_pod(asked, inside, kind)
        return _NO_SUCH_NAME

    def _answer_service(self, asked: str, labels: list[str], kind: RecordType | None) -> Answer:
        namespace = labels[-1]
        if len(labels) == 1:
            known = namespace in self._namespaces or self._counts.get(namespace)
            return Answer(Rcode.NOERROR) if known else _NO_SUCH_NAME
        service = self._services.get(f"{namespace}/{labels[-2]}")
        if service is None or service.obj is None:
            return _NO_SUCH_NAME
        names = service.names
        if names is None:
            names = service.names = names_of(service, self.zone)
        records = names.get(f"{asked}.")
        if records is None and len(labels) == 3 and addresses_of(service.obj):
            hosts = hosts_of(service)
            ips = [ip for ip in in_order(hosts) if hosts[ip] == labels[0]]
            records = dict.fromkeys([address_record(f"{asked}.", ip) for ip in ips]) or None
        if records is not None:
            return _of_kind(records, kind)
        below = f".{asked}."
        exists = any(known.endswith(below) for known in names)
        return Answer(Rcode.NOERROR) if exists else _NO_SUCH_NAME

    def _answer_pod(self, asked: str, labels: list[str], kind: RecordType | None) -> Answer:
        """Answer a query for a pod name, which contains the address, if its namespace exists."""
        if labels[-1] not in self._namespaces:
            return _NO_SUCH_NAME
        if len(labels) == 1:
            return Answer(Rcode.NOERROR)
        ip = _undashed(labels[0])
        if len(labels) > 2 or not ip:
            return _NO_SUCH_NAME
        return _of_kind((address_record(f"{asked}.", ip),), kind)

    def _answer_reverse(self, asked: str, kind: RecordType | None) -> Answer:
        ip = _reversed(asked)
        # Such questions are much rarer than changes of endpoints, so no index is kept for them.
        tables = (reverse_names_of(service, self.zone) for service in self._services.values())
        values = sorted({table[ip] for table in tables if ip in table})
        if not values:
            return _NO_SUCH_NAME
        return _of_kind([Record(f"{asked}.", RecordType.PTR, value) for value in values], kind)

    def records(self) -> Iterator[Record]:
        """Return all records of Services there are."""
        for service in self._services.values():
            if service.obj is not None:
                for records in names_of(service, self.zone).values():
                    yield from records
                for ip, name in reverse_names_of(service, self.zone).items():
                    yield Record(reverse_name(ip), RecordType.PTR, name)


def _undashed(label: str) -> str:
    """Return the address that a label such as ``10-1-2-3`` contains; empty if it is none."""
    for separator in (".", ":"):
        text = label.replace("-", separator)
        if not is_ip(text):
            return text
    return ""


def _reversed(asked: str) -> str:
    """Return the address in a reverse name; empty if it is malformed."""
    labels = list(reversed(asked.split(".")[:-2]))
    if asked.endswith(_REVERSE[0]):
        return ".".join(labels)
    if len(labels) != _DIGITS or max(map(len, labels)) > 1:
        return ""
    text = ":".join("".join(labels[start : start + 4]) for start in range(0, _DIGITS, 4))
    return "" if is_ip(text) else canonical_ip(text)


def _of_kind(records: Iterable[Record], kind: RecordType | None) -> Answer:
    """Return the records of a type; CNAME records match every type."""
    matching = [record for record in records if record.type in {kind, RecordType.CNAME}]
    return Answer(Rcode.NOERROR, tuple(matching))
