"""DNS records of Services and their endpoints, after the Kubernetes DNS specification.

Source: https://github.com/kubernetes/dns/blob/master/docs/specification.md, version 1.1.0.
"""

from enum import Enum
from ipaddress import ip_address
from typing import Final, Protocol, runtime_checkable

import attrs

from kactors.actors.request import Request
from kactors.api.service_addresses import IPV6, family_of
from kactors.interpreter import classes
from kactors.wire import message

SCHEMA_VERSION: Final = "1.1.0"


class RecordType(Enum):
    """The supported record types."""

    A = "A"
    AAAA = "AAAA"
    SRV = "SRV"
    PTR = "PTR"
    CNAME = "CNAME"
    TXT = "TXT"


@classes.frozen(order=True)
class Record:
    """One record.

    Attributes:
        name: fully qualified, with the dot at the end.
        value: address, name or text; of an SRV record the target.
        port: of an SRV record.
        ttl: seconds for which it may be believed.
    """

    name: str
    type: RecordType = attrs.field(order=lambda kind: kind.value)
    value: str
    port: int = 0
    ttl: int = 30


def dashed(ip: str) -> str:
    """Return an address as a DNS label: ``10-1-2-3``."""
    return ip.replace(".", "-").replace(":", "-")


def reverse_name(ip: str) -> str:
    """Return the name under which an address is looked up: ``3.2.1.10.in-addr.arpa.``."""
    return f"{ip_address(ip).reverse_pointer}."


def address_record(name: str, ip: str) -> "Record":
    """Return the A or AAAA record for an address."""
    return Record(name, address_type(family_of(ip)), ip)


def address_type(family: str) -> RecordType:
    """Return the type of the records for addresses of a family."""
    return RecordType.AAAA if family == IPV6 else RecordType.A


@message("dns.record")
class DnsRecord:
    """One record of an answer; see `kactors.node.dns.records.Record`."""

    name: str
    type: str
    value: str
    port: int
    ttl: int


@message("dns.answer")
class DnsAnswer:
    """The answer to one question: NOERROR, NXDOMAIN, REFUSED or SERVFAIL, and records."""

    rcode: str
    records: tuple[DnsRecord, ...] = ()


@message("dns.query")
class DnsQuery(Request[DnsAnswer]):
    """A DNS question: a fully qualified name, and a record type."""

    name: str
    type: str


@runtime_checkable
class NameServer(Protocol):
    """A simulated program that answers DNS queries."""

    def is_ready(self) -> bool:
        """Return whether it has read the API; CoreDNS's plugin ``ready`` reports that."""
        ...

    def answer(self, query: DnsQuery) -> DnsAnswer:
        """Answer a question from the present state of the caches."""
        ...
