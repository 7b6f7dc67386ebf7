"""The scheduler over real apiservers and etcd, in the simulated world."""

from typing import Any

import pytest

from kactors.actors import Address, System
from kactors.api.objects import Object
from kactors.apiserver.authentication.user import KUBE_SCHEDULER, component_user
from kactors.client.config import ClientConfig
from kactors.client.leader_election import LeaderElectionConfig
from kactors.cluster import SimulatedCluster
from kactors.cluster.topology import NodePool, Topology
from kactors.faults import At, For, StopActor
from kactors.runtime import current_time, sleep, stream
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.config import (
    DEFAULT_PLUGINS,
    PluginChoice,
    PointChoice,
    Profile,
    SchedulerConfig,
)
from kactors.scheduler.scheduler import (
    InspectScheduler,
    Scheduler,
    SchedulerContext,
    SchedulerReport,
)
from kactors.scheduler.watched_kinds import STORAGE, VIEWED
from tests.apiserver.cluster import AUTHORITY, Api, Cluster, service_account
from tests.apiserver.policy.rules import cluster_role_binding, user_subject
from tests.scheduler import making
from tests.seeds import usually

pytestmark = pytest.mark.slow


def with_schedulers(
    count: int = 1,
    *,
    replicas: int = 1,
    seed: int = 0,
    config: SchedulerConfig | None = None,
    made: list[Scheduler] | None = None,
) -> Cluster:
    """Return a cluster with schedulers on hosts ``s1``, ...; they are appended to ``made``."""
    cluster = Cluster(replicas=replicas, seed=seed)
    addresses = [Address(name, "apiserver") for name in cluster.replicas]
    context = SchedulerContext(
        config=ClientConfig(
            replicas=addresses, token=AUTHORITY.for_user(component_user(KUBE_SCHEDULER))
        ),
        election=LeaderElectionConfig(name="kube-scheduler") if count > 1 else None,
        scheduler=config or SchedulerConfig(),
    )

    def make() -> Scheduler:
        scheduler = Scheduler(context)
        if made is not None:
            made.append(scheduler)
        return scheduler

    for number in range(1, count + 1):
        cluster.world.add_host(f"s{number}").deploy(make, "scheduler")
    return cluster


def to_create(obj: Object, kind: str) -> Object:
    """Return an object of `making` as one that can be created."""
    metadata = {name: value for name, value in obj["metadata"].items() if name != "uid"}
    return {"apiVersion": "v1", "kind": kind, **obj, "metadata": metadata}


async def create_nodes(api: Api, count: int, **arguments: Any) -> None:
    """Create nodes ``n0``, ..., and what pods need besides."""
    await api.create(service_account())
    for number in range(count):
        await create_node(api, f"n{number}", **arguments)


async def create_node(api: Api, name: str, **arguments: Any) -> None:
    """Create a node that is ready: without the taint that every new node has."""
    await api.create(to_create(making.node(name, **arguments), "Node"))
    await api.patch("nodes", "", name, {"spec": {"taints": None}})


def pod(name: str, **arguments: Any) -> Object:
    """Return a pod to be created."""
    made = making.pod(name, image="web:1", **arguments)
    return to_create(made, "Pod")


async def until_scheduled(api: Api, count: int, seconds: float = 60.0) -> list[Object]:
    """Return the pods once so many have a node.

    Raises:
        AssertionError: they have not, in time.
    """
    deadline = current_time() + seconds
    while True:
        pods = await api.list("pods")
        found = [pod for pod in pods if pod["spec"].get("nodeName")]
        if len(found) >= count:
            return found
        assert current_time() < deadline, f"{len(found)} of {count} pods have a node: {pods}"
        await sleep(0.1)


async def report(system: System, host: str = "s1") -> SchedulerReport:
    """Ask a scheduler how it is."""
    return await system.ref(Address(host, "scheduler")).request(InspectScheduler())


def test_watched_kinds() -> None:
    """Every kind that the plugins ask about is watched, but those that few clusters serve."""
    assert set(ClusterView.KINDS) - {*VIEWED, *STORAGE} == {"PodGroup", "CompositePodGroup"}


def test_pods_are_bound() -> None:
    """Pods that fit are bound, and spread over the nodes."""

    async def story(api: Api) -> None:
        await create_nodes(api, 3)
        for number in range(9):
            await api.create(pod(f"p{number}"))

        pods = await until_scheduled(api, 9)
        await sleep(1)

        nodes = [pod["spec"]["nodeName"] for pod in pods]
        assert {nodes.count(f"n{number}") for number in range(3)} == {3}
        found = await report(api.system)
        assert (found.bound, found.binding_errors, found.in_flight) == (9, 0, 0)
        events = await api.list("events", "default")
        assert {event["reason"] for event in events} == {"Scheduled"}

    with with_schedulers() as cluster:
        cluster.run(story)


def test_a_pod_waits_for_a_node() -> None:
    """A pod that fits nowhere says so in its status, and is bound once a node comes."""

    async def story(api: Api) -> None:
        await create_nodes(api, 1, cpu="1")
        await api.create(pod("large", cpu="2"))
        await sleep(5)

        waiting = await api.get("pods", "default", "large")
        conditions = {condition["type"]: condition for condition in waiting["status"]["conditions"]}
        assert conditions["PodScheduled"]["reason"] == "Unschedulable"
        assert (
            "0/1 nodes are available: 1 Insufficient cpu."
            in (conditions["PodScheduled"]["message"])
        )
        await create_node(api, "big", cpu="4")

        found = await until_scheduled(api, 1, 15)
        assert found[0]["spec"]["nodeName"] == "big"

    with with_schedulers() as cluster:
        cluster.run(story)


def test_preemption() -> None:
    """An important pod takes the place of an unimportant one, which is told why."""

    async def story(api: Api) -> None:
        await create_nodes(api, 1, cpu="1")
        await api.create(pod("small", cpu="800m"))
        await until_scheduled(api, 1)
        priority = {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": "high"},
            "value": 1000,
        }
        await api.create(priority)
        await api.create(pod("large", cpu="900m", priorityClassName="high"))
        await sleep(3)

        victim = await api.get("pods", "default", "small")
        assert victim["metadata"]["deletionTimestamp"]
        reasons = {
            condition["type"]: condition.get("reason")
            for condition in victim["status"]["conditions"]
        }
        assert reasons["DisruptionTarget"] == "PreemptionByScheduler"
        nominated = await api.get("pods", "default", "large")
        assert nominated["status"]["nominatedNodeName"] == "n0"
        await api.delete("pods", "default", "small", {"gracePeriodSeconds": 0})

        found = await until_scheduled(api, 1, 15)
        assert [obj["metadata"]["name"] for obj in found] == ["large"]

    with with_schedulers() as cluster:
        cluster.run(story)


def test_the_other_replica_takes_over() -> None:
    """Of two replicas one schedules; when its host crashes, the other does within its lease."""

    async def story(api: Api) -> None:
        await create_nodes(api, 2)
        await api.create(pod("first"))
        await until_scheduled(api, 1)
        working = (await report(api.system, "s1")).state == "working"
        leader, other = ("s1", "s2") if working else ("s2", "s1")
        assert (await report(api.system, leader)).bound == 1
        assert (await report(api.system, other)).scheduled == 0
        cluster.world.hosts[leader].machine.crash()
        await api.create(pod("second"))

        await until_scheduled(api, 2, 60)
        assert (await report(api.system, other)).bound == 1

    with with_schedulers(2) as cluster:
        cluster.run(story)


@pytest.mark.parametrize(
    "gangs",
    [
        Profile(multi_point=(*DEFAULT_PLUGINS, PluginChoice("GangScheduling"))),
        Profile(points={"preEnqueue": PointChoice(enabled=(PluginChoice("GangScheduling"),))}),
    ],
)
def test_a_scheduler_knows_the_pod_groups_in_its_second_term(gangs: Profile) -> None:
    knobs = {"timing.quick": True, "scheduler.profiles": (gangs,)}
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {"name": "v1alpha1", "served": True, "storage": True}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "podgroups.scheduling.x-k8s.io"},
        "spec": {
            "group": "scheduling.x-k8s.io",
            "scope": "Namespaced",
            "names": {"plural": "podgroups", "kind": "PodGroup"},
            "versions": [{**version, "schema": {"openAPIV3Schema": schema}}],
        },
    }
    rights = cluster_role_binding("cluster-admin", user_subject(KUBE_SCHEDULER), name="gangs")
    group = {
        "apiVersion": "scheduling.x-k8s.io/v1alpha1",
        "kind": "PodGroup",
        "metadata": {"name": "gang"},
        "spec": {"minMember": 1},
    }
    with SimulatedCluster(Topology(masters=1, pools=(NodePool(count=1),), knobs=knobs)) as cluster:
        cluster.wait_until_ready()
        cluster.apply(definition, rights, group)
        cluster.world.run_for(70)
        cluster.world.inject(StopActor("m1/etcd", start=At(0), end=For(30)))
        cluster.world.run_for(90)
        [(_, scheduler)] = cluster.observer.of_kind(Scheduler)
        assert scheduler._terms == 2

        cluster.apply(pod("member", labels={"scheduling.x-k8s.io/pod-group": "gang"}))
        cluster.world.run_for(10)

        [member] = cluster.observer.objects("pods", "default")
        assert member["spec"].get("nodeName")


def test_a_scheduler_that_was_stopped_does_not_lead() -> None:
    made: list[Scheduler] = []

    async def story(api: Api) -> None:
        await create_nodes(api, 1)
        await api.create(pod("first"))
        await until_scheduled(api, 1)
        assert [scheduler.leading for scheduler in made].count(True) == 1
        for name in ("s1", "s2"):
            cluster.world.hosts[name].machine.crash()
        assert not any(scheduler.leading for scheduler in made)

    with with_schedulers(2, made=made) as cluster:
        cluster.run(story)


@pytest.mark.parametrize("seed", range(usually(1, nightly=4)))
def test_everything_fails_once(seed: int) -> None:
    """While replicas of everything crash, every pod is bound in the end, and no node too full."""

    async def story(api: Api) -> None:
        chance = stream(seed, "faults")
        await create_nodes(api, 6, cpu="1")
        for number in range(50):
            await api.create(pod(f"p{number}"))
            if number % 10 == 5:
                victim = cluster.world.hosts[chance.choice(["a2", "a3", "s1", "s2"])].machine
                victim.crash()
                await sleep(chance.random() * 3)
                victim.restart()

        pods = await until_scheduled(api, 50, 120)
        await sleep(20)

        nodes = [pod["spec"]["nodeName"] for pod in pods]
        assert max(nodes.count(name) for name in nodes) <= 10
        reports = [await report(api.system, host) for host in ("s1", "s2")]
        assert [report.pods for report in reports] == [50, 50]
        working = [report for report in reports if report.state == "working"]
        assert [(report.in_flight, report.active, report.unschedulable) for report in working] == [
            (0, 0, 0)
        ]

    with with_schedulers(2, replicas=3, seed=seed) as cluster:
        cluster.run(story)


def test_a_scheduler_on_standby_keeps_few_changes(monkeypatch: pytest.MonkeyPatch) -> None:
    """They would keep an old version of every pod. The pods themselves stay in its cache."""
    monkeypatch.setattr("kactors.scheduler.scheduler.STANDBY_CHANGES_MAX", 3)
    made: list[Scheduler] = []

    async def story(api: Api) -> None:
        await create_nodes(api, 1)
        for number in range(10):
            await api.create(pod(f"p{number}"))
        await until_scheduled(api, 10)
        await sleep(1.0)
        (standby,) = (scheduler for scheduler in made if not scheduler.leading)
        assert standby.core.cache.pod_count == 10
        assert len(standby.core.cache.changes) <= 3

    with with_schedulers(2, made=made) as cluster:
        cluster.run(story)
