"""Answers about names, against the tables of CoreDNS's own tests.

Source: coredns plugin/kubernetes/{handler,reverse,handler_pod_insecure}_test.go.
"""

import pytest

from kactors.api.objects import Object
from kactors.node.dns.answers import DnsIndex
from kactors.node.dns.records import reverse_name
from tests.node.dns.test_answers import HTTP, ask, index
from tests.node.proxy.services import endpoint, endpoint_slice, service

ZONE = "default.svc.cluster.local"
SIX = ("5678:abcd::1", "5678:abcd::2")


def objects() -> list[Object]:
    """Return Services of every kind, and their endpoints."""
    four = [endpoint("172.0.0.2"), endpoint("172.0.0.3")]
    named = [endpoint(f"172.0.0.{last}", hostname="dup-name") for last in (4, 5)]
    ports = [{"name": "http", "port": 80, "protocol": "TCP"}]
    return [
        service("four", ports=HTTP),
        service("six", clusterIP="1234:abcd::1", ports=HTTP),
        service("both", clusterIP="10.0.0.3", clusterIPs=["10.0.0.3", "10::3"], ports=HTTP),
        service("hdls", clusterIP="None", ports=HTTP),
        service("bare", clusterIP="None", ports=[]),
        service("external", type="ExternalName", externalName="ext.example.test", clusterIP=""),
        service("inner", type="ExternalName", externalName=f"four.{ZONE}.", clusterIP=""),
        service("number", type="ExternalName", externalName="1.2.3.4", clusterIP=""),
        endpoint_slice("hdls-4", *four, *named, of="hdls", ports=ports),
        endpoint_slice("hdls-6", *map(endpoint, SIX), of="hdls", ports=ports, addressType="IPv6"),
        endpoint_slice("bare-4", endpoint("172.0.0.20"), of="bare", ports=[]),
        endpoint_slice("four-4", endpoint("172.0.0.1", hostname="ep1a"), of="four", ports=ports),
    ]


@pytest.fixture(scope="module")
def made() -> DnsIndex:
    """The index of all of them; questions change nothing."""
    return index(*objects())


#: Name in the namespace, type, and what is answered: records, or the response code.
TABLE = """
four              A      10.96.0.10
four              SRV    80:four
_http._tcp.four   SRV    80:four
four              AAAA   -
four              SOA    -
four              PTR    -
six               AAAA   1234:abcd::1
six               SRV    80:six
_http._tcp.six    SRV    80:six
both              A      10.0.0.3
both              AAAA   10::3
both              SRV    80:both
hdls              A      172.0.0.2 172.0.0.3 172.0.0.4 172.0.0.5
hdls              AAAA   5678:abcd::1 5678:abcd::2
bare              A      172.0.0.20
172-0-0-20.bare   A      172.0.0.20
172-0-0-2.hdls    A      172.0.0.2
dup-name.hdls     A      172.0.0.4 172.0.0.5
5678-abcd--2.hdls AAAA   5678:abcd::2
ep1a.four         A      172.0.0.1
external          CNAME  ext.example.test.
external          A      ext.example.test.
inner             A      four 10.96.0.10
inner             CNAME  four
inner             AAAA   four
number            A      NXDOMAIN
x.external        CNAME  NXDOMAIN
x.hdls            A      NXDOMAIN
x.gone            A      NXDOMAIN
gone              A      NXDOMAIN
gone              AAAA   NXDOMAIN
gone              SOA    NXDOMAIN
"""
ROWS = [line.split(maxsplit=2) for line in TABLE.strip().splitlines()]


def full(text: str) -> str:
    """Return the full name that a word of the table stands for, or an address as it is."""
    return text if "." in text or ":" in text else f"{text}.{ZONE}."


@pytest.mark.parametrize(("name", "kind", "expected"), ROWS, ids=lambda text: text[:20])
def test_names_are_answered_as_by_coredns(
    made: DnsIndex, name: str, kind: str, expected: str
) -> None:
    """Types that no name has are answered with nothing, or with no such name."""
    found = ask(made, f"{name}.{ZONE}.", kind)
    if expected == "NXDOMAIN":
        assert found == expected
    elif kind == "SRV":
        port, target = expected.split(":")
        assert found == [(int(port), full(target))]
    else:
        assert found == ([] if expected == "-" else [full(name) for name in expected.split()])


def test_ports_of_endpoints_are_answered_once(made: DnsIndex) -> None:
    """Endpoints that share a host name share a record; those of UDP have names of their own."""
    hosts = ["172-0-0-2", "172-0-0-3", "5678-abcd--1", "5678-abcd--2", "dup-name"]
    for name in ("_http._tcp.hdls", "hdls"):
        found = ask(made, f"{name}.{ZONE}", "SRV")
        assert sorted(found) == [(80, f"{host}.hdls.{ZONE}.") for host in hosts]
    ports = [{"name": "dns", "port": 53, "protocol": "UDP"}]
    udp = index(
        service("udp", clusterIP="None"),
        endpoint_slice("u", endpoint("1.1.1.1"), of="udp", ports=ports),
    )
    assert ask(udp, f"_dns._udp.udp.{ZONE}", "SRV") == [(53, f"1-1-1-1.udp.{ZONE}.")]
    assert ask(udp, f"_dns._tcp.udp.{ZONE}", "SRV") == "NXDOMAIN"


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        ("10.0.0.99", ["10-0-0-99.two", "double-ep.one"]),
        ("10.0.0.100", ["ep1a.one"]),
        ("192.168.1.100", ["one"]),
        ("1234:abcd::1", ["ep1b.one"]),
        ("fd00:77:30::a", ["ip6svc1ex.one"]),
        ("fd00:77:30::2:9ba6", ["ip6svc1in.one"]),
        ("10.0.0.101", "NXDOMAIN"),
        ("fd00:77:30::b", "NXDOMAIN"),
    ],
)
def test_addresses_have_names_as_by_coredns(address: str, expected: list[str] | str) -> None:
    """Those of Services and of endpoints; one in two slices has one name."""
    made = index(
        service("one", clusterIP="192.168.1.100", ports=HTTP),
        service("two", clusterIP="None", ports=HTTP),
        endpoint_slice("1", endpoint("10.0.0.100", hostname="ep1a"),
                       endpoint("10.0.0.99", hostname="double-ep"), of="one"),
        endpoint_slice("2", endpoint("1234:abcd::1", hostname="ep1b"),
                       endpoint("fd00:77:30:0::A", hostname="ip6svc1ex"),
                       endpoint("fd00:77:30::2:9ba6", hostname="ip6svc1in"), of="one"),
        endpoint_slice("3", endpoint("10.0.0.100", hostname="ep1a"), of="one"),
        endpoint_slice("4", endpoint("10.0.0.99"), of="two"),
    )  # fmt: skip
    found = ask(made, reverse_name(address), "PTR")
    if isinstance(expected, list):
        expected = [f"{name}.{ZONE}." for name in expected]
    assert found == expected


def test_reverse_names_are_whole(made: DnsIndex) -> None:
    """One with fewer digits is no address, though its last group could be read as one."""
    whole = reverse_name("1234:abcd::1")
    assert ask(made, whole, "PTR") == [f"six.{ZONE}."]
    assert ask(made, whole.replace("1.0.0.0.", "1.", 1), "PTR") == "NXDOMAIN"
    assert ask(made, f"four.{ZONE}.0.10.in-addr.arpa.", "A") == "NXDOMAIN"


@pytest.mark.parametrize(
    ("name", "kind", "expected"),
    [
        ("10-240-0-1.default", "A", ["10.240.0.1"]),
        ("172-0-0-2.default", "A", ["172.0.0.2"]),
        ("x.default", "A", "NXDOMAIN"),
        ("x.default", "AAAA", "NXDOMAIN"),
        ("x.default", "HINFO", "NXDOMAIN"),
        ("x.gone", "A", "NXDOMAIN"),
    ],
)
def test_names_of_pods_as_by_coredns(
    made: DnsIndex, name: str, kind: str, expected: list[str] | str
) -> None:
    """Every address has a name in every namespace that there is."""
    assert ask(made, f"{name}.pod.cluster.local.", kind) == expected


def test_slices_of_names_have_no_addresses() -> None:
    named = endpoint_slice("x", endpoint("example.org"), of="hdls", addressType="FQDN")
    assert ask(index(service("hdls", clusterIP="None"), named), f"hdls.{ZONE}") == "NXDOMAIN"
