"""Restart rules when a sandbox is lost, and details of termination, as in the kubelet's source.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_manager.go (computePodActions,
computePodResizeAction), kuberuntime_container.go (killContainer), container/helpers.go
(ShouldAllContainersRestart), status/status_manager.go (hasPodInitialized),
prober/prober_manager.go.
"""

import pytest

from kactors.node.container_stopper import ContainerStopper
from tests.node.cluster import NodeCluster
from tests.node.objects import container
from tests.node.pods.runtime_view import start
from tests.node.test_restarts import PROBE, QUICK, is_in, restarts, statuses

LASTING = QUICK | {"run-seconds.main": "never"}


def ruled(action, operator="NotIn", policy="Never", name="main", **more):
    rule = {"action": action, "exitCodes": {"operator": operator, "values": [0]}}
    return container(name, restartPolicy=policy, restartPolicyRules=[rule], **more)


def running(cluster):
    return sorted(status.name for status in cluster.containers() if status.running)


def cut_power(cluster):
    cluster.world.crash("n1")
    cluster.world.run_for(5)
    cluster.world.hosts["n1"].machine.restart()
    cluster.world.run_for(30)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "main", "phase", "count"),
    [
        ("Never", container(), "Failed", 0),
        ("Never", ruled("Restart"), "Running", 0),
        ("Never", container(restartPolicy="Always"), "Running", 0),
        ("Never", ruled("RestartAllContainers"), "Running", 1),
        ("OnFailure", ruled("Restart"), "Running", 1),
        ("Always", ruled("RestartAllContainers"), "Running", 1),
    ],
)
def test_after_a_power_cut_only_the_pods_policy_or_a_rule_for_all_gives_a_sandbox(
    policy, main, phase, count
):
    with NodeCluster() as cluster:
        init = [container("setup")]
        cluster.run_pod(
            behaviour=LASTING, initContainers=init, containers=[main], restartPolicy=policy
        )
        cluster.until_ready("web")
        cut_power(cluster)
        assert (cluster.phase(), running(cluster)) == (phase, ["main"] * count)
        assert (restarts(cluster), restarts(cluster, "setup")) == (count, count)
        assert cluster.ready() == bool(count)
        cluster.delete_pod("web")
        cluster.until(lambda: cluster.get("Pod", "web") is None, 10)


def test_after_a_power_cut_only_the_first_init_container_counts_a_restart():
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=LASTING, initContainers=[container("one"), container("two")])
        cluster.until_ready("web")
        cut_power(cluster)
        assert [restarts(cluster, name) for name in ("one", "two", "main")] == [1, 0, 1]


def test_a_rule_for_all_also_repeats_a_container_that_had_succeeded_before_the_power_cut():
    with NodeCluster() as cluster:
        both = [ruled("RestartAllContainers"), container("once")]
        cluster.run_pod(behaviour=LASTING, containers=both, restartPolicy="Never")
        cluster.until(lambda: is_in(cluster, "once", "terminated"), 15)
        cut_power(cluster)
        assert (restarts(cluster), restarts(cluster, "once")) == (1, 1)


def test_a_pod_that_is_never_restarted_stays_pending_if_it_loses_power_after_its_init_container():
    with NodeCluster() as cluster:
        slow = container(image="example.org/large:1")
        behaviour = LASTING | {"pull-seconds.main": "10"}
        cluster.run_pod(
            behaviour=behaviour, initContainers=[container("setup")], containers=[slow],
            restartPolicy="Never",
        )  # fmt: skip
        cluster.until(lambda: is_in(cluster, "setup", "terminated"), 9)
        cut_power(cluster)
        assert (cluster.phase(), cluster.containers()) == ("Pending", ())


def test_an_ephemeral_container_does_not_run_again_after_a_power_cut():
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"run-seconds": "never"})
        cluster.until_ready("web")
        cluster.change("Pod", "web", [container("debug")], "spec", "ephemeralContainers")
        cluster.until(lambda: is_in(cluster, "debug", "running"), 9)
        cut_power(cluster)
        assert running(cluster) == ["main"]
        assert is_in(cluster, "debug", "terminated")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "action", "restarted"),
    [
        ("Never", "Restart", False),
        ("Never", "RestartAllContainers", True),
        ("Always", "Restart", True),
    ],
)
def test_a_failed_probe_of_the_only_container_ends_its_sandbox_before_its_rule_counts(
    policy, action, restarted
):
    with NodeCluster() as cluster:
        main = ruled(action, "In", livenessProbe=PROBE)
        behaviour = LASTING | {"liveness-failure": "1"}
        cluster.run_pod(behaviour=behaviour, containers=[main], restartPolicy=policy)
        cluster.world.run_for(20)
        assert (cluster.phase(), restarts(cluster) > 0) == ("Running", restarted)


@pytest.mark.parametrize("kubelet_restarts", [False, True])
def test_a_container_with_a_startup_probe_stays_ready_while_it_terminates(kubelet_restarts):
    with NodeCluster() as cluster:
        sleeps = {"preStop": {"sleep": {"seconds": 15}}}
        main = container(startupProbe=PROBE, readinessProbe=PROBE, lifecycle=sleeps)
        cluster.run_pod(behaviour=QUICK, containers=[main])
        cluster.until_ready("web")
        cluster.world.run_for(15)
        cluster.delete_pod("web")
        if kubelet_restarts:
            cluster.world.hosts["n1"].system.kill("kubelet", "a restart")
        cluster.world.run_for(10)
        assert cluster.ready()
        assert statuses(cluster)["main"]["started"]


def test_containers_behind_a_sidecar_that_never_started_are_not_reported_as_ended():
    with NodeCluster() as cluster:
        patient = PROBE | {"failureThreshold": 100}
        sidecar = container("side", restartPolicy="Always", startupProbe=patient)
        behaviour = QUICK | {"up-seconds.side": "never"}
        cluster.run_pod(behaviour=behaviour, initContainers=[sidecar], activeDeadlineSeconds=8)
        cluster.until(lambda: cluster.phase() == "Failed", 20)
        cluster.world.run_for(2)
        assert statuses(cluster)["side"]["state"]["terminated"]["exitCode"] == 0
        assert is_in(cluster, "main", "waiting")


@pytest.mark.parametrize(("grace", "hooks"), [(0, 0), (1, 1)])
def test_a_hook_needs_a_grace_period(grace, hooks):
    called = []

    async def stop(_):
        stopper = ContainerStopper(None, lambda *arguments: called.append(arguments))
        stopper.stop(start("main"), {"lifecycle": {"preStop": {"exec": {"command": ["a"]}}}}, grace)

    with NodeCluster() as cluster:
        cluster.world.call("c", stop)
    assert len(called) == hooks


@pytest.mark.parametrize(("own", "count"), [({}, 1), ({"limits": {"memory": "100Mi"}}, 0)])
def test_a_new_limit_of_the_pod_restarts_only_containers_without_their_own(own, count):
    with NodeCluster() as cluster:
        policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
        main = container(resizePolicy=policy, resources=own)
        cluster.run_pod(behaviour=QUICK, containers=[main], resources={"limits": {"memory": "1Gi"}})
        cluster.until_ready("web")
        cluster.change("Pod", "web", "2Gi", "spec", "resources", "limits", "memory")
        cluster.world.run_for(10)
        assert (restarts(cluster), running(cluster)) == (count, ["main"])
