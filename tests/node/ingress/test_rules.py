"""Rules of Ingresses: the table of upstream's documentation, and which of several rules counts."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.node.ingress.controller import IngressBackend, find_backend


def path(service: str, path: str = "/", kind: str = "Prefix") -> Object:
    """Return a path that leads to a Service."""
    backend = {"service": {"name": service, "port": {"number": 80}}}
    return {"path": path, "pathType": kind, "backend": backend}


def ingress(*paths: Object, host: str = "", name: str = "web", **spec: Any) -> Object:
    """Return an Ingress with one rule."""
    rule: Object = {"http": {"paths": list(paths)}}
    if host:
        rule["host"] = host
    metadata = {"name": name, "namespace": "default", "creationTimestamp": "2026-01-01T00:00:00Z"}
    return {"metadata": metadata, "spec": {"rules": [rule], **spec}}


@pytest.mark.parametrize(
    ("kind", "wanted", "asked", "matches"),
    [
        ("Prefix", "/", "/anything", True),
        ("Exact", "/foo", "/foo", True),
        ("Exact", "/foo", "/bar", False),
        ("Exact", "/foo", "/foo?id=1", True),
        ("Exact", "/foo", "/foo/", False),
        ("Exact", "/foo/", "/foo", False),
        ("Prefix", "/foo", "/foo", True),
        ("Prefix", "/foo", "/foo/", True),
        ("Prefix", "/foo/", "/foo", True),
        ("Prefix", "/foo/", "/foo/", True),
        ("Prefix", "/aaa/bb", "/aaa/bbb", False),
        ("Prefix", "/aaa/bbb", "/aaa/bbb", True),
        ("Prefix", "/aaa/bbb/", "/aaa/bbb", True),
        ("Prefix", "/aaa/bbb", "/aaa/bbb/", True),
        ("Prefix", "/aaa/bbb", "/aaa/bbb/ccc", True),
        ("Prefix", "/aaa/bbb", "/aaa/bbbxyz", False),
    ],
)
def test_paths_match_by_their_elements(kind: str, wanted: str, asked: str, matches: bool) -> None:
    """The examples of the documentation."""
    found = find_backend([ingress(path("web", wanted, kind))], "any", asked)
    assert (found is not None) is matches


@pytest.mark.parametrize(
    ("wanted", "asked", "matches"),
    [
        ("*.foo.com", "bar.foo.com", True),
        ("*.foo.com", "baz.bar.foo.com", False),
        ("*.foo.com", "foo.com", False),
        ("foo.com", "FOO.com", True),
        ("foo.com", "foo.com:80", True),
        ("", "anything", True),
    ],
)
def test_a_wildcard_covers_one_label(wanted: str, asked: str, matches: bool) -> None:
    """The examples of the documentation."""
    found = find_backend([ingress(path("web"), host=wanted)], asked, "/")
    assert (found is not None) is matches


def test_the_most_precise_rule_counts() -> None:
    """The host first, then the longest path, then an exact one; in the end the default."""
    rules = [
        ingress(path("any"), path("long", "/a/b"), name="1"),
        ingress(path("wild"), host="*.foo.com", name="2"),
        ingress(path("prefix", "/a"), path("exact", "/a", "Exact"), host="x.foo.com", name="3"),
        ingress(name="4", defaultBackend={"service": {"name": "rest", "port": {"name": "http"}}}),
    ]

    def service(host: str, asked: str) -> str:
        found = find_backend(rules, host, asked)
        return "" if found is None else found.service

    assert service("other", "/a/b/c") == "long"
    assert service("other", "/a") == "any"
    assert service("y.foo.com", "/a/b") == "wild"
    assert service("x.foo.com", "/a") == "exact"
    assert service("x.foo.com", "/a/b") == "prefix"
    assert find_backend(rules[3:], "x", "/") == IngressBackend("default", "rest", "http")
    assert find_backend([], "x", "/") is None


@pytest.mark.parametrize(("host", "service"), [("a", "a"), ("b", "b"), ("other", "a")])
def test_a_host_gets_the_default_backend_of_its_own_ingress(host: str, service: str) -> None:
    rules = [
        ingress(path("api", "/api"), host=name, name=name, defaultBackend=path(name)["backend"])
        for name in ("a", "b")
    ]
    assert find_backend(rules, host, "/") == IngressBackend("default", service, 80)
