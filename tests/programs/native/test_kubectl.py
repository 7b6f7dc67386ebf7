"""kubectl against a simulated cluster, in virtual time."""

from collections.abc import Iterator

import pytest

from kactors.cluster import SimulatedCluster
from kactors.cluster.topology import NodePool, Topology
from tests.kubectl.programs import unpacked

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster() -> Iterator[SimulatedCluster]:
    with SimulatedCluster(
        Topology(masters=1, pools=(NodePool(count=2),), detail="fast"), seed=1
    ) as made:
        made.world.run_for(30.0)
        yield made


def test_waits_of_kubectl_take_no_time(cluster: SimulatedCluster) -> None:
    """``wait`` and ``rollout status`` follow the cluster, by names, watches and timeouts."""
    kubectl = unpacked() / "kubectl" / "kubectl"

    def said(arguments: str) -> tuple[int, str, float]:
        program = cluster.run_program(f"{kubectl} {arguments}", name=f"kubectl-{len(hosts)}")
        hosts.append(program)
        begun = cluster.world.simulation.time
        cluster.world.run_until(lambda: bool(program.exits), timeout=1000.0)
        return program.exits[0].status, program.output, program.exits[0].at - begun

    hosts: list[object] = []
    assert said("create deployment web --image=nginx --replicas=3")[0] == 0
    status, output, seconds = said("rollout status deployment/web")
    assert (status, seconds > 1.0) == (0, True)
    assert output.endswith('deployment "web" successfully rolled out\n')

    status, output, seconds = said("wait deployment/web --timeout=10m --for=condition=Never")
    assert status == 1
    assert "timed out waiting for the condition" in output
    assert 600.0 < seconds < 610.0
