"""Workloads that release 0.3 has stored lack some fields that are always written today."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from kactors.api.meta import name_of, uid_of
from kactors.api.objects import Object
from kactors.api.schema import types
from kactors.client import Client
from kactors.cluster import SimulatedCluster, Topology
from kactors.runtime import sleep
from tests.api.kinds.objects import sent

pytestmark = pytest.mark.slow

KINDS = ("Deployment", "StatefulSet", "DaemonSet", "Job")
CONTAINER = {
    "name": "c",
    "image": "i",
    "lifecycle": {"preStop": {"sleep": {}}},
    "readinessProbe": {"httpGet": {"port": 80, "httpHeaders": [{"name": "X"}]}},
}
ISCSI = {"targetPortal": "10.0.0.1", "iqn": "iqn.2001-04.com.example:a", "readOnly": True}
VOLUMES = [{"name": "a", "iscsi": ISCSI}, {"name": "b", "projected": {}}]


@contextmanager
def _unfilled_pod_specs() -> Iterator[None]:
    """Store pod specs as release 0.3 did: with their defaults alone."""
    filler = types._filler
    filler.cache_clear()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            types,
            "_filler",
            lambda name, minor: None if name == "core.v1.PodSpec" else filler(name, minor),
        )
        try:
            yield
        finally:
            filler.cache_clear()


def _workload(kind: str) -> Object:
    return sent(
        kind,
        ("metadata", {"name": kind.lower(), "namespace": "default"}),
        ("spec.template.spec.containers", [CONTAINER]),
        ("spec.template.spec.volumes", VOLUMES),
    )


async def _dependents(client: Client) -> dict[str, Object]:
    """Return the pods, ReplicaSets and revisions by their UIDs."""
    return {
        uid_of(obj): obj
        for plural in ("pods", "replicasets", "controllerrevisions")
        for obj in (await client.resource(plural).list("default")).items
    }


def test_older_workloads_can_be_updated_and_are_not_rolled_out() -> None:
    async def update_all(client: Client) -> None:
        for obj in (*map(_workload, KINDS), *before.values()):
            objects = client.resource(obj["kind"])
            await objects.patch(name_of(obj), {"metadata": {"labels": {"a": "b"}}}, "default")
            stored = await objects.get(name_of(obj), "default")
            assert stored["metadata"].get("generation", 1) == 1
        await sleep(60)

    with SimulatedCluster(Topology.of(masters=1, nodes=1), seed=1) as cluster:
        cluster.wait_until_ready()
        with _unfilled_pod_specs():
            cluster.apply(*map(_workload, KINDS))
            cluster.world.run_for(20)
            before = cluster.call(_dependents)
        pods = {uid: obj for uid, obj in before.items() if obj["kind"] == "Pod"}
        assert len(pods) == len(KINDS)
        cluster.call(update_all)
        after = cluster.call(_dependents)
    assert after.keys() == before.keys()
    for uid, pod in pods.items():
        assert "lun" not in pod["spec"]["volumes"][0]["iscsi"]
        assert after[uid]["spec"]["volumes"][0]["iscsi"]["lun"] == 0
        (status,) = after[uid]["status"]["containerStatuses"]
        assert status["containerID"] == pod["status"]["containerStatuses"][0]["containerID"]
