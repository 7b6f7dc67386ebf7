"""The cloud adds nodes for the pods, whatever befalls it, and takes them back."""

import pytest

from kactors.api.meta import name_of
from kactors.api.objects import Object, deep_copy, put
from kactors.api.placement import TO_BE_DELETED
from kactors.cloud.messages import NodeGroup
from kactors.cluster.cloud import launch
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import NodePool, Topology
from kactors.faults import At, CloudOutage, CloudQuota, FaultPlan, For, Isolate
from tests.cluster.manifests import deployment
from tests.cluster.running import ready_pods, run_until

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _short_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    """Spare the clusters minutes of idling; `test_decisions` checks the real pauses."""
    monkeypatch.setattr("kactors.cluster.autoscaler.scaling.FIRST_SECONDS", 30.0)


def hungry(replicas: int) -> Object:
    """Return a Deployment of which two pods fit on a node."""
    made: Object = deep_copy(deployment("web", replicas))
    resources = {"requests": {"cpu": "1500m"}}
    (main,) = made["spec"]["template"]["spec"]["containers"]
    put(main, resources, "resources")
    return made


def test_a_cluster_grows_with_its_pods_and_shrinks_after_them() -> None:
    """An outage and a quota of the cloud delay that, and do not prevent it."""
    knobs = {"autoscaler.unneeded_seconds": 60.0, "autoscaler.after_growth_seconds": 60.0}
    pool = NodePool(name="web", count=1, most=5)
    topology = Topology(
        masters=1,
        pools=(pool,),
        dns_replicas=0,
        cloud=True,
        knobs=knobs,
        detail="fast",
    )
    with SimulatedCluster(topology, seed=2) as cluster:
        cluster.wait_until_ready()
        faults = (CloudOutage(start=At(0), end=For(60)), CloudQuota(3, start=At(0), end=For(150)))
        injector = cluster.world.inject(FaultPlan(faults))
        cluster.apply(hungry(8))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 60)
        cluster.world.run_for(130)
        assert len(cluster.observer.objects("nodes")) <= 3, "the quota holds"
        run_until(cluster, lambda: len(ready_pods(cluster)) == 8, 400)
        assert len(cluster.observer.objects("nodes")) == 4
        assert all(count.felt for count in injector.counts().values())

        cluster.apply(hungry(2))
        run_until(cluster, lambda: len(cluster.observer.objects("nodes")) == 1, 1200)
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 60)
        assert cluster.cloud is not None
        assert len(cluster.cloud.instances) == 1


def test_nodes_and_machines_that_stay_silent_are_replaced() -> None:
    """A kubelet that is never heard of again costs a machine, as does one that never was."""
    seconds = {"unready": 60.0, "provision": 120.0, "after_growth": 60.0}
    knobs = {f"autoscaler.{name}_seconds": duration for name, duration in seconds.items()}
    pool = NodePool(name="web", count=2, most=3)
    topology = Topology(
        masters=1,
        pools=(pool,),
        dns_replicas=0,
        cloud=True,
        knobs=knobs,
        detail="fast",
    )
    with SimulatedCluster(topology, seed=3) as cluster:
        cloud = cluster.cloud
        assert cloud is not None
        boots = cloud.on_launch

        def never_boots(_: NodeGroup) -> str:
            cloud.on_launch = boots
            launch(cloud, topology, 99, "dead")
            return "dead"

        def machines() -> set[str]:
            return {instance.name for instance in cloud.instances.values()}

        cloud.on_launch = never_boots
        cluster.wait_until_ready()
        cluster.world.inject(FaultPlan((Isolate("n2", start=At(0), end=For(4000)),)))
        cluster.apply(hungry(4))
        run_until(cluster, lambda: "dead" in machines(), 400)
        run_until(cluster, lambda: machines() == {"n1", "web-1"}, 900)
        run_until(cluster, lambda: len(ready_pods(cluster)) == 4, 60)
        assert {name_of(obj) for obj in cluster.observer.objects("nodes")} == {"n1", "web-1"}


def cluster_of(pool: NodePool, **seconds: float) -> SimulatedCluster:
    """Return a ready cluster with one pool, and these times of the autoscaler."""
    knobs = {f"autoscaler.{name}_seconds": duration for name, duration in seconds.items()}
    cluster = SimulatedCluster(
        Topology(masters=1, pools=(pool,), dns_replicas=0, cloud=True, knobs=knobs, detail="fast")
    )
    cluster.wait_until_ready()
    return cluster


def workload(name: str, replicas: int, cpu: str, **spec: object) -> Object:
    """Return a Deployment with a request, and further fields of its pods."""
    made: Object = deep_copy(deployment(name, replicas))
    made["spec"]["template"]["spec"] |= spec
    put(made["spec"]["template"]["spec"]["containers"][0], cpu, "resources", "requests", "cpu")
    return made


ZONE_C = {"topology.kubernetes.io/zone": "zone-c"}


@pytest.mark.parametrize("selector", [{"kubernetes.io/os": "linux"}, ZONE_C])
def test_a_group_grows_by_just_the_nodes_that_pods_select(selector: Object) -> None:
    with cluster_of(NodePool(count=1, most=9, labels=tuple(ZONE_C.items()))) as cluster:
        cluster.apply(workload("web", 3, "3", nodeSelector=selector))
        cluster.world.run_for(150)
        assert len(ready_pods(cluster)) == len(cluster.observer.objects("nodes")) == 3


def test_no_node_is_added_for_a_pod_that_does_not_fit_beside_the_daemons() -> None:
    with cluster_of(NodePool(count=1, most=3)) as cluster:
        agent = workload("agent", 1, "1", priorityClassName="system-node-critical")
        spec = {key: agent["spec"][key] for key in ("selector", "template")}
        cluster.apply({**agent, "kind": "DaemonSet", "spec": spec})
        cluster.world.run_for(15)
        cluster.apply(workload("web", 1, "3500m"))
        cluster.world.run_for(150)
        assert len(cluster.observer.objects("nodes")) == 1


def test_a_group_grows_during_a_drain_which_cuts_long_grace_periods_short() -> None:
    with cluster_of(NodePool(count=2, least=1, most=3), unneeded=40, drain=200) as cluster:
        slow = workload("slow", 2, "1", terminationGracePeriodSeconds=3600)
        stop = "behaviour.kactors.dev/stop-seconds"
        put(slow, "3600", "spec", "template", "metadata", "annotations", stop)
        cluster.world.run_for(15)
        cluster.apply(slow)
        run_until(cluster, lambda: len(cluster.observer.objects("pods", "default")) == 3, 120)
        cluster.apply(workload("web", 1, "3"))
        run_until(cluster, lambda: len(cluster.observer.objects("nodes")) == 3, 90)
        run_until(cluster, lambda: len(cluster.observer.objects("nodes")) == 2, 300)


def test_a_node_that_arrives_does_not_end_a_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kactors.cluster.autoscaler.scaling.FIRST_SECONDS", 300.0)
    with cluster_of(NodePool(count=1, most=3), scan=2) as cluster:
        cluster.world.inject(FaultPlan((CloudQuota(2, start=At(0), end=For(20)),)))
        for replicas, seconds in ((2, 10), (3, 140)):
            cluster.apply(workload("web", replicas, "3"))
            cluster.world.run_for(seconds)
        assert len(cluster.observer.objects("nodes")) == 2


def test_pods_that_await_a_node_count_for_the_anti_affinity_of_others() -> None:
    """Only one of them can run in the group's zone, so further nodes would not help."""
    with cluster_of(NodePool(count=1, most=9, labels=tuple(ZONE_C.items()))) as cluster:
        cluster.apply(workload("filler", 1, "3"))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 1, 60)
        selector = workload("web", 2, "3")["spec"]["selector"]
        term = {"labelSelector": selector, "topologyKey": "topology.kubernetes.io/zone"}
        apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
        cluster.apply(workload("web", 2, "3", affinity=apart))
        cluster.world.run_for(150)
        assert len(cluster.observer.objects("nodes")) == 2


def leaving(cluster: SimulatedCluster) -> list[Object]:
    """Return the nodes with the autoscaler's taint."""
    return [
        node for node in cluster.observer.objects("nodes") if TO_BE_DELETED in str(node["spec"])
    ]


def draining(*objects: Object) -> SimulatedCluster:
    """Return a cluster in which the removal of one of two nodes has just begun."""
    cluster = cluster_of(NodePool(count=2, most=2), unneeded=40)
    cluster.world.run_for(15)
    cluster.apply(*objects)
    run_until(cluster, lambda: bool(leaving(cluster)), 90)
    return cluster


def slow_pods(replicas: int) -> Object:
    """Return a Deployment whose pods take 25 seconds to end."""
    made = workload("web", replicas, "500m")
    annotations = {"behaviour.kactors.dev/stop-seconds": "25"}
    put(made, annotations, "spec", "template", "metadata", "annotations")
    return made


def test_a_drain_ends_although_pods_tolerate_its_taint_and_return() -> None:
    with draining(workload("web", 2, "1", tolerations=[{"operator": "Exists"}])) as cluster:
        run_until(cluster, lambda: len(cluster.observer.objects("nodes")) == 1, 100)


def test_a_pod_that_must_stay_and_arrives_with_the_taint_ends_the_removal() -> None:
    with draining(slow_pods(2)) as cluster:
        late = workload("late", 1, "1", nodeName=name_of(leaving(cluster)[0]))
        unsafe = {"cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}
        put(late, unsafe, "spec", "template", "metadata", "annotations")
        cluster.apply(late)
        run_until(cluster, lambda: not leaving(cluster), 10)


def test_a_drain_cordons_its_node_and_evicts_the_daemons() -> None:
    agent = workload("agent", 1, "100m")
    spec = {key: agent["spec"][key] for key in ("selector", "template")}
    with draining(slow_pods(2), {**agent, "kind": "DaemonSet", "spec": spec}) as cluster:
        cluster.world.run_for(15)
        assert sum("agent" in name_of(pod) for pod in cluster.observer.objects("pods")) == 1
        assert leaving(cluster)[0]["spec"]["unschedulable"]


def test_evictions_that_a_budget_refuses_are_given_up_after_two_minutes() -> None:
    web = slow_pods(4)
    spec = {"selector": web["spec"]["selector"], "maxUnavailable": 1}
    with draining(
        web, {**web, "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "spec": spec}
    ) as cluster:
        cluster.apply(workload("filler", 1, "3"))  # which leaves no room for a replacement
        cluster.world.run_for(100)
        assert leaving(cluster)
        run_until(cluster, lambda: not leaving(cluster), 40)


@pytest.mark.parametrize("failure", ["cloud", "leader"])
def test_a_node_whose_removal_fails_is_given_back(failure: str) -> None:
    with draining(slow_pods(2)) as cluster:
        cluster.world.run_for(8)
        if failure == "cloud":
            cluster.world.inject(FaultPlan((CloudOutage(start=At(0), end=For(60)),)))
        else:
            metadata = {"name": "cluster-autoscaler", "namespace": "kube-system"}
            lease = {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata}
            spec = {"holderIdentity": "another", "leaseDurationSeconds": 30}
            cluster.apply({**lease, "spec": spec})
        run_until(cluster, lambda: not leaving(cluster), 60)
        nodes = cluster.observer.objects("nodes")
        assert [node["spec"].get("unschedulable") for node in nodes] == [None, None]
        assert cluster.cloud is not None
        assert len(cluster.cloud.instances) == 2
