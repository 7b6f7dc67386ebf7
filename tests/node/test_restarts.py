"""Containers that end, are ended, or are lost: which of them start again, and what is reported."""

from typing import Any, Final

import pytest

from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.node.container_stopper import grace_period
from kactors.node.runtime.cri import ProbeKind
from tests.node.cluster import NodeCluster
from tests.node.objects import container, pod

QUICK: Final = {"pull-seconds": "1", "up-seconds": "0.1", "stop-seconds": "0.1"}
PROBE: Final = {"httpGet": {"port": 80}, "periodSeconds": 2, "failureThreshold": 1}


def statuses(cluster: NodeCluster) -> dict[str, Object]:
    """Return the statuses of all containers of the pod, by name."""
    found = cluster.status()
    kinds = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")
    return {status["name"]: status for kind in kinds for status in found.get(kind) or ()}


def restarts(cluster: NodeCluster, name: str = "main") -> int:
    """Return how often a container was restarted."""
    return int(statuses(cluster).get(name, {}).get("restartCount", 0))


def is_in(cluster: NodeCluster, name: str, state: str) -> bool:
    """Return whether a container is reported as running, waiting or terminated."""
    return state in statuses(cluster).get(name, {}).get("state", {})


def test_a_container_that_was_killed_for_its_probe_restarts_though_it_ends_well() -> None:
    """With OnFailure, where one that ends so by itself is done."""
    with NodeCluster() as cluster:
        hangs = container(livenessProbe=PROBE, readinessProbe=PROBE)
        said = QUICK | {"run-seconds": "never", "liveness-failure": "1"}
        cluster.run_pod(behaviour=said, containers=[hangs], restartPolicy="OnFailure")
        cluster.until(lambda: restarts(cluster) == 1, 20)
        assert statuses(cluster)["main"]["lastState"]["terminated"]["exitCode"] == 0
        assert cluster.phase() == "Running"


def test_a_container_that_is_killed_again_and_again_waits_from_its_third_restart_on() -> None:
    """One that ends by itself from its second; source: kuberuntime_manager.go (doBackOff)."""
    with NodeCluster() as cluster:
        said = QUICK | {"liveness-failure": "1"}
        cluster.run_pod(behaviour=said, containers=[container(livenessProbe=PROBE)])
        cluster.until_ready("web")
        lives = [
            cluster.until(lambda n=number: restarts(cluster) == n, 60) for number in range(1, 5)
        ]
        least = (0, 0, 10, 20)
        assert all(
            minimum <= took < 1.5 * minimum + 6 for minimum, took in zip(least, lives, strict=True)
        ), lives


def test_a_pod_that_never_restarts_ends_with_the_container_that_fails_its_probe() -> None:
    with NodeCluster() as cluster:
        said = QUICK | {"run-seconds": "never", "liveness-failure": "1", "term-exit-code": "143"}
        cluster.run_pod(
            behaviour=said, containers=[container(livenessProbe=PROBE)], restartPolicy="Never"
        )
        cluster.until(lambda: cluster.phase() == "Failed", 20)
        assert restarts(cluster) == 0


@pytest.mark.parametrize("policy", ["Always", "OnFailure", "Never"])
def test_another_image_restarts_a_container_whatever_the_policy(policy: str) -> None:
    with NodeCluster() as cluster:
        said = QUICK | {"run-seconds": "never"}
        both = [container(), container("other")]
        cluster.run_pod(behaviour=said, containers=both, restartPolicy=policy)
        cluster.until_ready("web")
        changed = [container(image="example.org/web:2"), container("other")]
        cluster.change("Pod", "web", changed, "spec", "containers")
        cluster.until(lambda: restarts(cluster) == 1, 10)
        cluster.until_ready("web")
        assert restarts(cluster, "other") == 0
        images = {
            container.name: container.image
            for container in cluster.containers()
            if container.running
        }
        assert images == {"main": "example.org/web:2", "other": "example.org/web:1"}


def test_an_init_container_that_runs_keeps_its_image() -> None:
    """A sidecar does not."""
    with NodeCluster() as cluster:
        init = [container("side", restartPolicy="Always"), container("slow")]
        cluster.run_pod(behaviour=QUICK | {"run-seconds.slow": "9"}, initContainers=init)
        cluster.until(lambda: is_in(cluster, "slow", "running"), 9)
        changed = [{**container, "image": "example.org/web:2"} for container in init]
        cluster.change("Pod", "web", changed, "spec", "initContainers")
        cluster.until_ready("web")
        assert (restarts(cluster, "side"), restarts(cluster, "slow")) == (1, 0)


def test_a_container_that_has_done_its_work_does_not_do_it_again_after_a_reboot() -> None:
    """The others of its pod begin anew."""
    with NodeCluster() as cluster:
        said = QUICK | {"run-seconds.main": "never", "run-seconds.once": "2"}
        both = [container(), container("once")]
        cluster.run_pod(behaviour=said, containers=both, restartPolicy="OnFailure")
        cluster.until(lambda: is_in(cluster, "once", "terminated"), 9)
        cluster.world.crash("n1")
        cluster.world.run_for(5)
        cluster.world.hosts["n1"].machine.restart()
        cluster.until(lambda: restarts(cluster) == 1, 20)
        cluster.world.run_for(10)
        assert [container.name for container in cluster.containers()] == ["main"]
        assert restarts(cluster, "once") == 0
        assert statuses(cluster)["once"]["state"]["terminated"]["exitCode"] == 0


def test_a_kubelet_that_restarts_changes_the_readiness_of_no_pod() -> None:
    """Its probe has to succeed three times; until then what the pod had said holds."""
    with NodeCluster() as cluster:
        slow = PROBE | {"periodSeconds": 5, "successThreshold": 3}
        cluster.run_pod(behaviour=QUICK, containers=[container(readinessProbe=slow)])
        cluster.until_ready("web")
        cluster.world.run_for(15)
        before = cluster.status()
        cluster.world.hosts["n1"].system.kill("kubelet", "a restart")
        cluster.world.run_for(30)
        assert cluster.status() == before


def test_a_deadline_may_come_earlier_while_the_pod_runs() -> None:
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK, activeDeadlineSeconds=500)
        cluster.until_ready("web")
        cluster.world.run_for(10)
        cluster.change("Pod", "web", 5, "spec", "activeDeadlineSeconds")
        cluster.until(lambda: cluster.phase() == "Failed", 2)
        assert cluster.status()["reason"] == "DeadlineExceeded"


def test_a_pod_has_failed_when_its_containers_have_ended() -> None:
    """Not when its end begins: another in its place would run beside it."""
    with NodeCluster() as cluster:
        said = QUICK | {"stop-seconds": "8"}
        cluster.run_pod(behaviour=said, activeDeadlineSeconds=10)
        cluster.until_ready("web")
        cluster.until(lambda: not cluster.ready(), 12)
        assert cluster.phase() == "Running"
        assert 7 < cluster.until(lambda: cluster.phase() == "Failed", 12) < 9
        assert cluster.status()["reason"] == "DeadlineExceeded"


def test_a_pod_that_another_client_has_reported_as_failed_ends() -> None:
    """Its phase is never taken back; source: kubernetes pkg/kubelet/pod_workers.go (UpdatePod)."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK)
        cluster.until_ready("web")
        cluster.change("Pod", "web", "Failed", "status", "phase")
        cluster.change("Pod", "web", "Lost", "status", "reason")
        cluster.until(lambda: not cluster.containers(), 5)
        cluster.world.run_for(20)
        status = cluster.status()
        assert (status["phase"], status["reason"]) == ("Failed", "Lost")
        assert status["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 0


def test_sidecars_end_in_the_reverse_of_their_order() -> None:
    with NodeCluster() as cluster:
        sidecars = [container(name, restartPolicy="Always") for name in ("first", "second")]
        said = QUICK | {"stop-seconds": "2"}
        cluster.run_pod(behaviour=said, initContainers=sidecars)
        cluster.until_ready("web")
        cluster.delete_pod("web")
        seen: list[set[str]] = [{"first", "second", "main"}]

        def note() -> bool:
            if (
                now := {container.name for container in cluster.containers() if container.running}
            ) != seen[-1]:
                seen.append(now)
            return not now

        cluster.until(note, 10)
        assert seen[1:] == [{"first", "second"}, {"first"}, set()]


def all_restart(code: int) -> Object:
    """Return a container whose end with an exit code restarts all of its pod."""
    codes = {"operator": "In", "values": [code]}
    rule = {"action": "RestartAllContainers", "exitCodes": codes}
    return container(restartPolicy="Never", restartPolicyRules=[rule])


def test_all_containers_restart_in_place() -> None:
    """Without hooks or grace; a condition reports it; ephemeral containers stay."""
    with NodeCluster() as cluster:
        slow = container("slow", lifecycle={"preStop": {"sleep": {"seconds": 25}}})
        said = QUICK | {"run-seconds.main": "choice(6)", "exit-code.main": "42",
                        "run-seconds.slow": "never", "stop-seconds.slow": "never"}  # fmt: skip
        cluster.run_pod(behaviour=said, containers=[all_restart(42), slow], restartPolicy="Never",
                        initContainers=[container("first")],
                        ephemeralContainers=[container("debugger")])  # fmt: skip
        cluster.until(lambda: is_in(cluster, "slow", "running"), 9)
        seen: list[tuple[str, str]] = []

        def note() -> bool:
            found = get_condition(cluster.get("Pod", "web") or {}, "AllContainersRestarting") or {}
            if (now := (found.get("status", ""), found.get("reason", ""))) not in seen[-1:]:
                seen.append(now)
            return restarts(cluster, "first") == 1

        took = cluster.until(note, 12)
        assert seen == [("False", ""), ("True", "RestartAllContainersStarted"), ("False", "")]
        assert 7 < took < 10, "the slow one had two seconds"
        ended = statuses(cluster)["slow"]["lastState"]["terminated"]
        assert (ended["reason"], ended["exitCode"]) == ("RestartingAllContainers", 137)
        cluster.until(lambda: is_in(cluster, "slow", "running"), 9)
        counts = {name: restarts(cluster, name) for name in statuses(cluster)}
        assert counts == {"first": 1, "main": 1, "slow": 1, "debugger": 0}


def test_the_end_of_a_sidecar_may_restart_all_of_its_pod() -> None:
    """Though the pod never restarts, and its containers end well when they are stopped."""
    with NodeCluster() as cluster:
        said = QUICK | {"run-seconds.side": "choice(6)", "exit-code.side": "42",
                        "run-seconds.main": "never"}  # fmt: skip
        side = {**all_restart(42), "name": "side", "restartPolicy": "Always"}
        cluster.run_pod(behaviour=said, initContainers=[side], restartPolicy="Never")
        cluster.until(lambda: restarts(cluster) == 1 and is_in(cluster, "main", "running"), 20)
        assert cluster.phase() == "Running"


def test_a_pod_that_was_rejected_has_no_containers() -> None:
    """The message says that it was."""
    with NodeCluster(capacity={"cpu": "1", "memory": "1Gi", "pods": "9"}) as cluster:
        cluster.run_pod(containers=[container(resources={"requests": {"cpu": "2"}})])
        cluster.until(lambda: cluster.phase() == "Failed", 5)
        status = cluster.status()
        assert status["message"].startswith("Pod was rejected: Node didn't have enough resource")
        assert "containerStatuses" not in status


@pytest.mark.parametrize(
    ("deletion", "probe", "seconds"),
    [
        (None, None, 40), (None, ProbeKind.LIVENESS, 3), (None, ProbeKind.STARTUP, 40),
        (7, ProbeKind.LIVENESS, 7), (7, None, 7), (0, None, 0),
    ],
)  # fmt: skip
def test_a_deletion_outranks_the_grace_period_of_a_probe(
    deletion: int | None, probe: ProbeKind | None, seconds: float
) -> None:
    """Source: kubernetes kuberuntime_container_test.go (TestKillContainerGracePeriod)."""
    metadata: dict[str, Any] = {} if deletion is None else {"deletionGracePeriodSeconds": deletion}
    main = container(livenessProbe={"terminationGracePeriodSeconds": 3}, startupProbe={})
    one = pod(containers=[main], metadata=metadata, terminationGracePeriodSeconds=40)
    assert grace_period(one, main, probe) == seconds


HOOKED: Final = {"lifecycle": {"preStop": {"sleep": {"seconds": 3}}}}
RESTARTS: Final = [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}]


@pytest.mark.parametrize(
    ("path", "value", "seconds"),
    [
        (("spec", "containers"), [container(**HOOKED, image="example.org/web:2")], 3.5),
        (("spec", "activeDeadlineSeconds"), 1, 3.5),
        (("spec", "containers"),
         [container(**HOOKED, resizePolicy=RESTARTS, resources={"requests": {"cpu": "2"}})], 3.5),
        (("metadata", "deletionGracePeriodSeconds"), 30, 3.5),
        (("metadata", "deletionGracePeriodSeconds"), 1, 1.5),
        ((), None, 3.5),
    ],
    ids=["another image", "deadline", "resize", "deletion", "short grace", "deletion by force"],
)  # fmt: skip
def test_whatever_stops_a_container_runs_its_hook_first(
    path: tuple[str, ...], value: Any, seconds: float
) -> None:
    """As far as the grace period reaches; then comes SIGTERM, and half a second later the end."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"stop-seconds": "0.5"}, containers=[container(**HOOKED)])
        cluster.until_ready("web")
        (main,) = cluster.containers()
        if path[:1] == ("metadata",):
            cluster.delete_pod("web", value)
        elif path:
            cluster.change("Pod", "web", value, *path)
        else:
            cluster.store.write(cluster.key("Pod", "web"), None)

        def runs() -> bool:
            return any(
                container.id == main.id and container.running for container in cluster.containers()
            )

        assert abs(cluster.until(lambda: not runs(), 9) - seconds) < 0.1
