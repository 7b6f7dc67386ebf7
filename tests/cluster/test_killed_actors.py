"""An actor that fails is restarted, and does its work again."""

import pytest

from kactors.cluster.http_front import serve_http
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import NodePool, Topology

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def cluster():
    with SimulatedCluster(Topology(masters=1, pools=(NodePool(count=1),)), seed=1) as cluster:
        serve_http(cluster.world, cluster.blueprint)
        cluster.world.run_for(10.0)
        yield cluster


@pytest.mark.own_copy
@pytest.mark.parametrize("host", ["m1", "n1"])
def test_an_actor_runs_again_after_each_of_several_failures(
    cluster: SimulatedCluster, host: str
) -> None:
    system = cluster.world.hosts[host].system
    names = [name for name in sorted(system.cells) if "/" not in name]
    for _ in range(2):
        for name in names:
            assert system.kill(name, "a test"), name
            cluster.world.run_for(5.0)

    lives = {name: (cell.lives, cell.state.value) for name, cell in system.cells.items()}
    assert {name: lives.get(name) for name in names} == dict.fromkeys(names, (3, "running"))
    assert len(names) >= 4
