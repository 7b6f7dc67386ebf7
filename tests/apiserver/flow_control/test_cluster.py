"""A whole simulated cluster whose apiservers serve few requests at a time."""

import pytest

from kactors.apiserver.storage import Storage
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology

pytestmark = pytest.mark.slow

KNOBS = {"apiserver.flow_control.requests_max": 24}
POD = {"containers": [{"name": "web", "image": "web:1"}]}
DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {
        "replicas": 4,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": POD},
    },
}


def test_a_cluster_works_within_its_limits() -> None:
    """Its components have their own levels, and wait for one another nowhere."""
    topology = Topology.of(1, 1, knobs=KNOBS)
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.world.run_for(5.0)
        cluster.apply(DEPLOYMENT)
        cluster.world.run_for(30.0)
        deployments = cluster.call(lambda client: client.resource("deployments").list("default"))
    (found,) = deployments.items
    assert found["status"]["availableReplicas"] == 4


@pytest.mark.parametrize("batches", [False, True])
def test_a_batch_that_takes_one_seat_is_one_request_to_etcd(monkeypatch, batches) -> None:
    """Otherwise each of its objects waits for etcd in turn."""
    sizes, write_all = [], Storage.write_all

    async def counted(storage, planned):
        sizes.append(len(planned))
        return await write_all(storage, planned)

    monkeypatch.setattr(Storage, "write_all", counted)
    names = [{"name": f"m{number}", "namespace": "default"} for number in range(15)]
    maps = [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": name} for name in names]
    topology = Topology.of(1, 0, knobs=KNOBS | {"apiserver.flow_control.batches": batches})
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.world.run_for(5.0)
        refusals = cluster.call(lambda client: client.resource("configmaps").create_all(maps))

    assert refusals == (None,) * 15
    assert (15 in sizes) is batches
