"""Users' additions to a cluster: controllers, scheduler plugins, faults, clients of any user."""

import subprocess
import sys
from collections.abc import Iterator
from typing import Any, ClassVar

import pytest

import kactors.cluster
from kactors.api.errors import Forbidden
from kactors.client import Controller
from kactors.cluster import (
    CustomController,
    CustomPlugin,
    InvalidTopology,
    NotReady,
    SimulatedCluster,
    Topology,
)
from kactors.faults import At, Bounce, For
from kactors.faults.errors import UnknownHostError
from kactors.scenario import deployment
from kactors.scheduler.framework.plugin import ScorePlugin

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]


class Labeller(Controller):
    """Says on each Deployment how many replicas it wants."""

    def setup(self) -> None:
        """Look at Deployments."""
        self.deployments = self.reconciles("deployments").lister

    async def reconcile(self, key: str) -> None:
        """Write the label."""
        namespace, name = key.split("/")
        found = self.deployments.get(name, namespace)
        if found is None:
            return
        labels = {"size": str(found["spec"]["replicas"])}
        if (found["metadata"].get("labels") or {}).get("size") != labels["size"]:
            patch = {"metadata": {"labels": labels}}
            await self.client.resource("deployments").patch(name, patch, namespace)


class Idle(Controller):
    """Changes nothing: the cluster is the same for the tests that follow, whichever they are."""

    def setup(self) -> None:
        """Look at Deployments."""
        self.reconciles("deployments")

    async def reconcile(self, key: str) -> None:
        """Do nothing."""


class Favourite(ScorePlugin):
    """Prefers one node."""

    name: ClassVar[str] = "Favourite"

    def __init__(self, args: Any, _handle: Any) -> None:
        self._node = args["node"]

    def score(self, state: Any, pod: Any, node: Any, /) -> int:
        """Return all or nothing."""
        return 100 if node.name == self._node else 0


class Broken(ScorePlugin):
    """Cannot be made."""

    name: ClassVar[str] = "Broken"

    def __init__(self) -> None:
        raise ZeroDivisionError("a bug of the user's")

    def score(self, state: Any, pod: Any, node: Any, /) -> int:
        """Return nothing of use."""
        return 0


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """Give a cluster with all of it."""
    plugin = CustomPlugin(Favourite, weight=50, args={"node": "n2"})
    topology = Topology.of(1, 3, dns_replicas=0)
    with SimulatedCluster(topology, seed=1, plugins=[plugin], controllers=[Labeller]) as made:
        made.wait_until_ready()
        made.world.run_for(6)  # nodes are ready a moment before their taint is removed
        made.apply(deployment("web", 2))
        made.world.run_for(10)
        yield made


def size(cluster: SimulatedCluster, name: str, **whose: Any) -> str:
    """Return what the controller has written."""

    async def read(client: Any) -> str:
        found = await client.resource("deployments").get(name, "default")
        return str((found["metadata"].get("labels") or {}).get("size"))

    return cluster.call(read, **whose)


def test_a_users_plugin_has_a_say_in_where_pods_run(cluster: SimulatedCluster) -> None:
    pods = cluster.observer.objects("pods", "default")

    assert {pod["spec"]["nodeName"] for pod in pods} == {"n2"}


def test_a_users_controller_works_and_can_be_hit_by_faults(cluster: SimulatedCluster) -> None:
    assert size(cluster, "web") == "2"
    injector = cluster.world.inject(Bounce("labeller", start=At(0), end=For(5)))
    cluster.world.run_for(1)
    cluster.apply(deployment("late", 3))
    cluster.world.run_for(2)
    assert size(cluster, "late") == "None"
    cluster.world.run_for(10)

    assert size(cluster, "late") == "3"
    assert injector.counts()["Bounce"].felt == 1
    assert [host for host, _ in cluster.observer.of_kind(Labeller)] == ["labeller"]


def test_a_fault_names_a_host_that_there_is(cluster: SimulatedCluster) -> None:
    with pytest.raises(UnknownHostError, match="did you mean 'labeller'"):
        cluster.world.inject(Bounce("labbeller", start=At(0), end=For(5)))


def test_several_replicas_elect_a_leader(cluster: SimulatedCluster) -> None:
    hosts = cluster.run_controller(Idle, name="second", replicas=2)
    cluster.world.run_for(5)

    assert hosts == ("second-1", "second-2")
    found = [actor for _, actor in cluster.observer.of_kind(Idle)]
    assert sorted(controller._state for controller in found) == ["waiting to lead", "working"]


def test_anybody_can_be_the_one_who_asks(cluster: SimulatedCluster) -> None:
    """A user with groups, or a service account; each with its own rights."""
    binding = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": "readers", "namespace": "default"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        "subjects": [
            {"kind": "Group", "name": "dev", "apiGroup": "rbac.authorization.k8s.io"},
            {"kind": "ServiceAccount", "name": "robot", "namespace": "default"},
        ],
    }
    cluster.apply(binding)
    cluster.world.run_for(1)

    assert size(cluster, "web", user="jane", groups=["dev"]) == "2"
    assert size(cluster, "web", service_account="default/robot") == "2"
    with pytest.raises(Forbidden, match='"jane" cannot get'):
        size(cluster, "web", user="jane")
    with pytest.raises(ValueError, match="NAMESPACE/NAME"):
        cluster.client(service_account="robot")
    with pytest.raises(ValueError, match="needs one identity"):
        cluster.client(user="jane", service_account="default/robot")


def test_who_gives_up_is_named_when_a_cluster_does_not_come_up() -> None:
    with SimulatedCluster(Topology.of(1, 1), seed=1, plugins=[Broken]) as cluster:
        with pytest.raises(NotReady, match=r"m1 has given up: .*kube-scheduler.*a bug of the user"):
            cluster.wait_until_ready(600)
        assert cluster.world.time < 100


@pytest.mark.parametrize(
    ("options", "why"),
    [
        ({"controllers": [Labeller, Labeller]}, "two controllers would run on 'labeller'"),
        ({"controllers": ["labeller"]}, "is not a controller: give a subclass"),
        ({"plugins": [Labeller]}, "is not a plugin: subclass a class"),
        ({"plugins": [ScorePlugin]}, "has no name: give its class one"),
    ],
)
def test_what_cannot_be_added_is_refused(options: Any, why: str) -> None:
    with pytest.raises(InvalidTopology, match=why):
        SimulatedCluster(Topology.of(1, 1), **options)


def test_what_is_added_prints_as_it_is_written() -> None:
    """Runs are named by what their scenario prints: never by an address in memory."""
    assert repr(CustomController(Labeller)) == "CustomController(Labeller)"
    assert repr(CustomController(Labeller, replicas=2)) == "CustomController(Labeller, replicas=2)"
    assert repr(CustomPlugin(Broken, weight=2)) == "CustomPlugin(Broken, weight=2)"


def test_the_package_offers_what_users_need_and_loads_it_only_then() -> None:
    """Every name that it lists is there."""
    for name in kactors.cluster.__all__:
        assert hasattr(kactors.cluster, name)
        assert name in dir(kactors.cluster)
    program = "import sys, kactors.cluster; print('numpy' in sys.modules, len(sys.modules) < 300)"
    printed = subprocess.check_output([sys.executable, "-c", program], text=True)
    assert printed.split() == ["False", "True"]
