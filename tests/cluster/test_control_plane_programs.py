"""Programs in the place of the scheduler and of the controller manager."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from kactors.cluster import ClusterError, InvalidTopology, SimulatedCluster, Topology
from kactors.programs.errors import ProgramError

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

COMPONENT = f"python3 {Path(__file__).parents[1]}/programs/control_plane.py"
REPLICA_SET = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {
            "metadata": {"labels": {"app": "web"}},
            "spec": {
                "automountServiceAccountToken": False,
                "containers": [{"name": "web", "image": "web:1"}],
            },
        },
    },
}


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """A cluster whose scheduler and controller manager are programs."""
    topology = Topology.of(
        3,
        2,
        dns_replicas=0,
        detail="fast",
        controller_manager=f"{COMPONENT} manager",
        scheduler=f"{COMPONENT} scheduler",
    )
    with SimulatedCluster(topology, seed=1) as made:
        made.wait_until_ready()
        yield made


def test_the_programs_do_the_work(cluster: SimulatedCluster) -> None:
    """Pods are made by the one, and bound to the first node by the other."""
    cluster.apply(REPLICA_SET)
    cluster.world.run_for(10)

    pods = cluster.observer.objects("pods", "default")
    assert [pod["spec"]["nodeName"] for pod in pods] == ["n1", "n1"]
    assert all(pod["status"]["phase"] == "Running" for pod in pods)
    assert cluster.observer.object("replicasets", "web", "default")["status"]["readyReplicas"] == 2


def test_a_killed_program_begins_a_new_life(cluster: SimulatedCluster) -> None:
    leader = cluster.observer.controller_manager_leader()
    assert leader is not None
    before = cluster.observer.lease_holder("kube-controller-manager")

    cluster.world.hosts[leader].system.cells["kube-controller-manager"].kill("by a test")
    cluster.world.run_for(5)
    assert cluster.observer.controller_manager_leader() is None

    cluster.world.run_for(20)
    assert cluster.observer.controller_manager_leader() is not None
    assert cluster.observer.lease_holder("kube-controller-manager") != before


def test_another_master_takes_over(cluster: SimulatedCluster) -> None:
    leader = cluster.observer.scheduler_leader()
    assert leader is not None

    cluster.world.crash(leader)
    cluster.world.run_for(30)

    assert cluster.observer.scheduler_leader() not in {None, leader}


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ("./nowhere", "neither a command"),
        ("python3 nowhere.py", "there is no file"),
    ],
)
def test_a_wrong_path_is_named_at_once(line: str, says: str) -> None:
    with pytest.raises(ProgramError, match=says):
        SimulatedCluster(Topology.of(1, 0, scheduler=line))


def test_a_program_that_ends_is_no_component(tmp_path: Path) -> None:
    program = tmp_path / "other.py"
    program.write_text("raise SystemExit(3)\n")
    topology = Topology.of(1, 1, controller_manager=f"python3 {program}")
    with (
        SimulatedCluster(topology) as cluster,
        pytest.raises(ClusterError, match="a kube-controller-manager: it ends with status 3"),
    ):
        cluster.wait_until_ready()


def test_a_program_that_never_leads_is_no_component(tmp_path: Path) -> None:
    program = tmp_path / "other.py"
    program.write_text("import time\ntime.sleep(1000)\n")
    topology = Topology.of(1, 1, controller_manager=f"python3 {program}")
    with (
        SimulatedCluster(topology) as cluster,
        pytest.raises(ClusterError, match="it has not taken the Lease"),
    ):
        cluster.wait_until_ready()


def test_a_component_is_left_out_or_replaced() -> None:
    with pytest.raises(InvalidTopology, match="has a program, and is also listed in without"):
        Topology.of(1, 0, scheduler="./kube-scheduler", without=("kube-scheduler",))
