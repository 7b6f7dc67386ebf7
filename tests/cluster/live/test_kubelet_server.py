"""The rights that a request to a kubelet needs."""

import pytest

from kactors.cluster.kubelet_front import attributes_of
from kactors.transport.http.messages import Request


@pytest.mark.parametrize(
    ("method", "target", "verb", "parts"),
    [
        ("GET", "/stats/summary", "get", ["stats"]), ("GET", "/metrics", "get", ["metrics"]),
        ("GET", "/metrics/cadvisor", "get", ["metrics"]), ("GET", "/logs/x?y=z", "get", ["log"]),
        ("POST", "/checkpoint/a/b/c", "create", ["checkpoint"]),
        ("GET", "/pods", "get", ["pods", "proxy"]),
        ("GET", "/runningpods/", "get", ["pods", "proxy"]),
        ("GET", "/healthz/ping", "get", ["healthz", "proxy"]),
        ("GET", "/configz", "get", ["configz", "proxy"]),
        ("POST", "/exec/a/b/c", "create", ["proxy"]), ("PUT", "/other", "update", ["proxy"]),
        ("DELETE", "/other", "delete", ["proxy"]), ("PATCH", "/other", "patch", ["proxy"]),
        ("HEAD", "/other", "get", ["proxy"]), ("GET", "/statsx", "get", ["proxy"]),
    ],
)  # fmt: skip
def test_a_request_needs_upstreams_rights(
    method: str, target: str, verb: str, parts: list[str]
) -> None:
    """The rows of ``TestGetRequestAttributes`` in kubernetes pkg/kubelet/server/auth_test.go."""
    found = attributes_of(Request(method, target), "n1")
    assert [attributes["subresource"] for attributes in found] == parts
    assert {
        (attributes["verb"], attributes["resource"], attributes["name"]) for attributes in found
    } == {(verb, "nodes", "n1")}
