"""Events of failed probes: their texts by kind and state."""

import pytest

from kactors.api.objects import Object
from kactors.node.runtime.addresses import describe_failure, ports_of

LATE = "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
HTTP: Object = {"httpGet": {"port": 80, "path": "/ready"}}


@pytest.mark.parametrize(
    ("probe", "port", "hangs", "listens", "expected"),
    [
        (HTTP, 80, False, True, "HTTP probe failed with statuscode: 503"),
        (HTTP, 80, False, False,
         'Get "http://10.0.1.2:80/ready": dial tcp 10.0.1.2:80: connect: connection refused'),
        (HTTP, 80, True, False,
         f'Get "http://10.0.1.2:80/ready": {LATE}'),
        ({"tcpSocket": {"port": 80}}, 80, False, False,
         "dial tcp 10.0.1.2:80: connect: connection refused"),
        ({"tcpSocket": {"port": 80}}, 80, True, False, "dial tcp 10.0.1.2:80: i/o timeout"),
        ({"exec": {"command": ["cat", "a"]}, "timeoutSeconds": 90}, None, True, False,
         'command timed out: "cat a" timed out after 1m30s'),
        ({"exec": {}}, None, False, True, "command terminated with exit code 1"),
    ],
)  # fmt: skip
def test_a_failure_is_described_as_upstream_does(
    probe: Object, port: int | None, hangs: bool, listens: bool, expected: str
) -> None:
    found = describe_failure(probe, "10.0.1.2", port, hangs=hangs, listens=listens)
    assert found == expected


def test_a_container_listens_where_its_probes_look() -> None:
    ports = [{"containerPort": 80, "name": "http"}]
    probes = {
        "livenessProbe": {"httpGet": {"port": 10254}},
        "readinessProbe": {"tcpSocket": {"port": "http"}},
        "startupProbe": {"exec": {"command": ["true"]}},
    }
    found = ports_of({"ports": ports, **probes})
    assert [port["containerPort"] for port in found] == [80, 10254]
    assert ports_of(probes) == ()


def test_an_ipv6_address_stands_in_brackets() -> None:
    probe = {"httpGet": {"path": "/ready", "port": 80}}
    found = describe_failure(probe, "fd00::1", 80, hangs=False, listens=False)
    refused = "dial tcp [fd00::1]:80: connect: connection refused"
    assert found == f'Get "http://[fd00::1]:80/ready": {refused}'
