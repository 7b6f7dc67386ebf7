"""Tests of workloads that take over the pods of a deleted one, in a whole cluster."""

import pytest

from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object
from kactors.client.rest import Client
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from tests.controllers.objects import template

pytestmark = pytest.mark.slow

KINDS = ("StatefulSet", "DaemonSet")


def workload(kind: str) -> Object:
    """Return the manifest of a workload in the namespace default."""
    name = kind.lower()
    spec: Object = {
        "selector": {"matchLabels": {"app": name}},
        "template": {**template("web:1"), "metadata": {"labels": {"app": name}}},
    }
    if kind == "StatefulSet":
        spec |= {"replicas": 2, "serviceName": "db"}
    metadata = {"name": name, "namespace": "default"}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": spec}


def test_a_workload_that_is_made_again_keeps_its_orphaned_pods_and_revisions() -> None:
    """No pod restarts, because the ControllerRevision that made them is adopted, too."""
    with SimulatedCluster(Topology.of(masters=1, nodes=2), seed=4) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(10)  # the service account follows the namespace

        def look(resource: str) -> dict[str, str]:
            found = cluster.observer.objects(resource, "default")
            return {name_of(obj): uid_of(obj) for obj in found}

        async def orphan(client: Client) -> None:
            for kind in KINDS:
                options = {"propagationPolicy": "Orphan"}
                resource = client.resource(f"{kind.lower()}s")
                await resource.delete(kind.lower(), "default", options=options)

        cluster.apply(*map(workload, KINDS))
        cluster.world.run_for(30)
        pods, revisions = look("pods"), look("controllerrevisions.apps")
        assert len(pods) == 4
        assert len(revisions) == 2

        cluster.call(orphan)
        cluster.world.run_for(10)
        assert not look("statefulsets.apps")
        cluster.apply(*map(workload, KINDS))
        cluster.world.run_for(60)

        assert look("pods") == pods
        assert look("controllerrevisions.apps") == revisions
        for kind in KINDS:
            status = cluster.observer.object(f"{kind.lower()}s.apps", kind.lower(), "default")
            assert status is not None
            assert not status["status"].get("collisionCount")
