"""Twenty operators of the kinds that kopf's examples have: which run in the simulated world."""

from pathlib import Path
from typing import Any

import kopf  # noqa: F401 - imported once for all tests
import kubernetes_asyncio  # noqa: F401
import pytest
import trustme

from tests.seeds import usually

KINDS = Path(__file__).parent / "kinds"
ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def definition(kind: str, group: str, scope: str) -> Any:
    """Return the definition of a kind that may have any field."""
    plural = f"{kind.lower()}s"
    version = {"name": "v1", "served": True, "storage": True, "schema": {}}
    version["schema"] = {"openAPIV3Schema": ANYTHING}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {
            "group": group,
            "scope": scope,
            "names": {"plural": plural, "singular": kind.lower(), "kind": kind},
            "versions": [version],
        },
    }


THING = {
    "apiVersion": "example.com/v1",
    "kind": "Thing",
    "metadata": {"name": "one", "labels": {"colour": "red"}},
    "spec": {"size": 3, "items": ["a", "b"]},
}
MAP = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "map", "labels": {"thing": ""}},
}
PEERING = {
    "apiVersion": "kopf.dev/v1",
    "kind": "ClusterKopfPeering",
    "metadata": {"name": "default"},
}

#: What the status of the thing has in the end.
STATUS = {
    "minimal": {"create": {"size": 3}},
    "children": {},
    "exceptions": {"recovers": 2},
    "raw_events": {"events": 3},
    "handlers": {"begin_with": "create", "resized/spec.size": "None to 3"},
    "peering": {"create": "not alone"},
    "subhandlers": {"create/a": "A", "create/b": "B"},
    "posted_events": {},
    "builtins": {},
    "filters": {"red": True, "three/spec.size": True},
    "embedded": {"create": "embedded"},
    "hooks": {"create": "since the start"},
    "daemons": {"coroutine": True, "thread": True},
    "timers": {"ticks": 3},
    "indexing": {"create": ["indexed"]},
    "liveness": {"create": {"alive": "alive"}},
    "synchronous_client": {"create": "ok"},
    "embedded_in_a_thread": {"create": "in a thread"},
}
#: Those that need something of the simulated host, and not only of kopf.
USUAL = ["children", "daemons", "liveness", "synchronous_client", "embedded_in_a_thread"]
COMMANDS = {
    "embedded_in_a_thread": "python {}",
    "embedded": "python {}",
    "liveness": "kopf run -A --liveness=http://0.0.0.0:8080/healthz {}",
}


def begin(cluster: Any, name: str, **environment: str) -> Any:
    """Run an operator, and create what it is about."""
    cluster.apply(
        definition("Thing", "example.com", "Namespaced"),
        definition("ClusterKopfPeering", "kopf.dev", "Cluster"),
        PEERING,
        MAP,
    )
    command = COMMANDS.get(name, "kopf run -A {}").format(KINDS / f"{name}.py")
    program = cluster.run_program(
        command, name=name.replace("_", "-"), restart_after=None, environment=environment
    )
    cluster.run_for(2)
    cluster.apply(THING)
    cluster.run_for(8)
    return program


@pytest.mark.slow
@pytest.mark.kactors(storm=None, seeds=1, nodes=0)
@pytest.mark.parametrize("name", usually(USUAL, nightly=list(STATUS)))
def test_it_runs(cluster: Any, name: str) -> None:
    program = begin(cluster, name)

    status = cluster.get("thing", "one").get("status") or {}
    status.pop("kopf", None)
    assert program.running
    assert status == STATUS[name]
    if name == "children":
        (owner,) = cluster.get("cm", "one-child")["metadata"]["ownerReferences"]
        assert owner["kind"] == "Thing"
    if name == "posted_events":
        assert "there is a thing" in [obj["message"] for obj in cluster.objects("events")]
    if name == "builtins":
        assert cluster.get("cm", "map")["data"] == {"seen": "yes"}


@pytest.mark.kactors(storm=None, seeds=1, nodes=0)
def test_an_operator_is_asked_before_an_object_is_stored(cluster: Any, tmp_path: Path) -> None:
    """Over HTTPS, with certificates that are made for its host."""
    authority = trustme.CA()
    certificate = authority.issue_cert("admission")
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    certificate.private_key_pem.write_to_path(tmp_path / "server.key")
    certificate.cert_chain_pems[0].write_to_path(tmp_path / "server.pem")
    begin(cluster, "admission", CERTIFICATES=str(tmp_path))

    assert cluster.get("thing", "one")["metadata"]["labels"] == {"colour": "red", "mutated": "yes"}
