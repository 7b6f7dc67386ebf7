"""An operator with every kind of handler runs as it does in a real cluster."""

import asyncio
from collections import Counter
from pathlib import Path
from typing import Any

import kubernetes_asyncio as kubernetes
import pytest

from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import NodePool, Topology
from tests.programs.operators.seen import SEEN

pytestmark = pytest.mark.slow

OPERATORS = Path(__file__).parent / "operators"
OPERATOR = OPERATORS / "handlers_of_every_kind.py"

ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
DATABASES = {
    "metadata": {"name": "databases.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "databases", "singular": "database", "kind": "Database"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": ANYTHING},
            }
        ],
    },
}
DATABASE = {
    "apiVersion": "example.com/v1",
    "kind": "Database",
    "metadata": {"name": "one"},
    "spec": {"size": 3},
}


def config_map(value: str) -> Any:
    """Return an object that the operator cares for."""
    metadata = {"name": "one", "namespace": "default", "labels": {"kinds": "every"}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": value}}


def test_handlers_of_every_kind_are_called() -> None:
    """Created with two failures, changed, deleted; timers and daemons beside; then SIGTERM."""
    SEEN.clear()
    with SimulatedCluster(Topology(masters=1, pools=(NodePool(count=1),)), seed=1) as cluster:
        world = cluster.world
        world.run_for(5.0)
        operator = cluster.run_program(f"kopf run -A {OPERATOR}")
        world.run_for(1.0)
        cluster.apply(config_map("1"))
        world.run_for(5.0)
        cluster.apply(config_map("2"))
        world.run_for(5.0)
        cluster.call(lambda client: client.resource("configmaps").delete("one", "default"))
        world.run_for(62.0)  # kopf looks once a minute for a blocking daemon's end
        operator.signal()
        world.run_for(5.0)

    counted = Counter(what for what, _ in SEEN)
    assert counted["create"] == 3
    assert ("update", "1 2") in SEEN
    assert counted["delete"] >= 1  # kopf calls it again if a daemon was still ending
    assert counted["timer"] == 4
    assert counted["daemon"] == counted["blocking daemon"] == 3
    assert {("event", kind) for kind in ("ADDED", "MODIFIED", "DELETED")} <= set(SEEN)
    assert (SEEN[0], SEEN[-1]) == (("startup", ""), ("cleanup", ""))
    assert [ending.status for ending in operator.exits] == [0]


def test_an_operator_serves_a_custom_resource() -> None:
    """Defined and made by another program, with kubernetes_asyncio, while the operator runs."""
    found = []

    async def user() -> None:
        await kubernetes.config.load_kube_config()
        async with kubernetes.client.ApiClient() as api:
            definitions = kubernetes.client.ApiextensionsV1Api(api)
            await definitions.create_custom_resource_definition(DATABASES)
            await asyncio.sleep(2.0)
            objects = kubernetes.client.CustomObjectsApi(api)
            where = ("example.com", "v1", "default", "databases")
            await objects.create_namespaced_custom_object(*where, DATABASE)
            await asyncio.sleep(2.0)
            found.append(await objects.get_namespaced_custom_object(*where, "one"))

    with SimulatedCluster(Topology(masters=1, pools=(NodePool(count=1),)), seed=1) as cluster:
        cluster.world.run_for(5.0)
        cluster.run_program(f"kopf run -A {OPERATORS / 'databases.py'}")
        cluster.world.run_for(1.0)
        cluster.run_program(user)
        cluster.world.run_for(6.0)

    assert [record["status"] for record in found] == [{"ready": 3}]
