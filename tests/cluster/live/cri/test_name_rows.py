"""Names and addresses of pods, by the rows of upstream's tests.

Source: kubernetes pkg/kubelet/kubelet_pods_test.go (TestNodeHostsFileContent,
TestManagedHostsFileContent, TestTruncatePodHostname, TestGeneratePodHostNameAndDomain,
TestSortPodIPs), pkg/kubelet/container/helpers_test.go (TestMakePortMappings). Not here are host
names that no apiserver accepts, and addresses in a form that no runtime uses.
"""

from types import SimpleNamespace
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.cluster.live.cri.runtime import host_ports
from kactors.cluster.live.cri.table import pod_ips
from kactors.node.dns.pod_files import hostname_of, hosts_file
from kactors.node.runtime.cri import SandboxStatus

HEADER = """\
# Kubernetes-managed hosts file.
127.0.0.1\tlocalhost
::1\tlocalhost ip6-localhost ip6-loopback
fe00::0\tip6-localnet
fe00::0\tip6-mcastprefix
fe00::1\tip6-allnodes
fe00::2\tip6-allrouters
"""
ALIASES = [
    {"ip": "123.45.67.89", "hostnames": ["foo", "bar", "baz"]},
    {"ip": "198.51.100.123", "hostnames": ["park", "doo", "boo"]},
]
ADDED = """
# Entries added by HostAliases.
123.45.67.89\tfoo\tbar\tbaz
198.51.100.123\tpark\tdoo\tboo
"""


def pod(name: str = "pod-foo", **spec: Any) -> Object:
    """Return a pod."""
    return {"metadata": {"name": name, "namespace": "default"}, "spec": spec}


@pytest.mark.parametrize(
    ("spec", "ips", "expected"),
    [
        ({}, ["123.45.67.89"], "123.45.67.89\tpod-foo\n"),
        ({"subdomain": "d"}, ["203.0.113.1"], "203.0.113.1\tpod-foo.{}\tpod-foo\n"),
        ({"subdomain": "d", "hostAliases": ALIASES}, ["203.0.113.1"],
         "203.0.113.1\tpod-foo.{}\tpod-foo\n" + ADDED),
        ({"subdomain": "d"}, ["203.0.113.1", "fd00::6"],
         "203.0.113.1\tpod-foo.{0}\tpod-foo\nfd00::6\tpod-foo.{0}\tpod-foo\n"),
        ({"subdomain": "d", "hostnameOverride": "db.example.org"}, ["203.0.113.1"],
         "203.0.113.1\tdb.example.org\n"),
    ],
)  # fmt: skip
def test_the_hosts_file_of_a_pod(spec: Object, ips: list[str], expected: str) -> None:
    made = hosts_file(pod(**spec), ips, "")
    assert made == HEADER + expected.format("d.default.svc.cluster.local")


@pytest.mark.parametrize(("aliases", "added"), [([], ""), (ALIASES, ADDED)])
def test_a_pod_in_the_nodes_network_has_the_nodes_hosts(aliases: list[Object], added: str) -> None:
    of_node = "# another hosts file\n127.0.0.1\tlocalhost\n12.34.56.78\tanother.domain\n"
    made = hosts_file(pod(hostNetwork=True, hostAliases=aliases), (), of_node)
    assert made == "# Kubernetes-managed hosts file (host network).\n" + of_node + added


SEVEN = "1234567"


@pytest.mark.parametrize(
    ("name", "spec", "expected"),
    [
        ("test-pod", {}, "test-pod"), ("test-pod", {"hostname": "custom"}, "custom"),
        ("test-pod", {"subdomain": "sub"}, "test-pod"),
        ("test-pod", {"subdomain": "sub", "setHostnameAsFQDN": True},
         "test-pod.sub.default.svc.cluster.local"),
        ("test-pod", {"hostname": "custom", "subdomain": "sub", "hostnameOverride": "own.name"},
         "own.name"),
        ("a" * 65, {}, "a" * 63), ("test.pod.hostname", {}, "test.pod.hostname"),
        (f"{SEVEN}." * 9, {}, ".".join([SEVEN] * 8)),
        (f"{SEVEN}." * 7 + f"123456.{SEVEN}.", {}, f"{SEVEN}." * 7 + "123456"),
        (f"{SEVEN}." * 7 + f"123456-{SEVEN}.", {}, f"{SEVEN}." * 7 + "123456"),
    ],
)  # fmt: skip
def test_the_host_name_of_a_pod(name: str, spec: Object, expected: str) -> None:
    assert hostname_of(pod(name, **spec)) == expected


FOUR, SIX = "10.0.0.1", "fd01::1234"


@pytest.mark.parametrize(
    ("of_node", "found", "expected"),
    [
        ("", [FOUR], [FOUR]), ("", [FOUR, SIX], [FOUR, SIX]),
        ("192.168.1.1", [SIX, FOUR], [FOUR, SIX]),
        ("fd00::5678", [FOUR, SIX], [SIX, FOUR]), ("fd00::5678", [SIX, FOUR], [SIX, FOUR]),
        ("fd00::5678", [FOUR], [FOUR]), ("", [SIX], [SIX]),
        ("", [FOUR, "10.0.0.2", "10.0.0.3"], [FOUR]),
        ("", [FOUR, "10.0.0.2", SIX, "10.0.0.3", "fd01::5678"], [FOUR, SIX]),
    ],
)  # fmt: skip
def test_the_addresses_of_a_pod(of_node: str, found: list[str], expected: list[str]) -> None:
    assert pod_ips(found, of_node) == expected


@pytest.mark.parametrize(
    ("at", "expected"),
    [
        ("", [("", FOUR), ("", SIX)]), ("127.0.0.1", [("127.0.0.1", FOUR)]),
        ("0.0.0.0", [("", FOUR)]), ("::", [("", SIX)]), ("::1", [("::1", SIX)]),
    ],
)  # fmt: skip
def test_a_port_of_the_node_leads_to_an_address_of_the_same_family(
    at: str, expected: list[tuple[str, str]]
) -> None:
    volumes: Any = SimpleNamespace(
        ports_of=lambda _: [
            {"containerPort": 80},
            {"containerPort": 81, "hostPort": 8, "hostIP": at},
        ]
    )
    sandbox = SandboxStatus("s", "u", "default", "web", FOUR, 0, True, 0, second_ip=SIX)
    found = list(host_ports([sandbox], volumes, ("192.168.1.1",)))
    assert [(port.host_ip, port.ip) for port in found] == expected
    assert {(port.port, port.protocol, port.target) for port in found} == {(8, "TCP", 81)}
    assert not list(host_ports([sandbox], volumes, (FOUR,)))
