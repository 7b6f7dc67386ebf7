"""Nodes that are short of something, are switched off, or give their pods other resources."""

from typing import Any

import pytest

from kactors.actors.requester import HostRequester
from kactors.api.kubelet_requests import ShutDown, ShutDownDone
from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.node.pods.pressure import (
    DISK,
    MEMORY,
    Shortage,
    admit_under,
    message_of,
    on_disk,
    over_limit,
    rank,
    shortage_of,
)
from kactors.transport.envelope import Address
from tests.node.cluster import NodeCluster
from tests.node.objects import container, pod

QUICK = {"pull-seconds": "1", "up-seconds": "0.1", "stop-seconds": "0.1"}
GIB = 2**30


def asking(memory: str = "", **more: Any) -> Object:
    """Return a container that requests memory."""
    return container(resources={"requests": {"memory": memory}} if memory else {}, **more)


@pytest.mark.parametrize(
    ("threshold", "used", "short"),
    [("1Gi", 7 * GIB, False), ("1Gi", 7 * GIB + 1, True), ("25%", 6 * GIB, False),
     ("25%", 6 * GIB + 1, True), (None, 9 * GIB, False)],
)  # fmt: skip
def test_a_node_is_short_when_less_is_available_than_the_threshold(
    threshold: str | None, used: int, short: bool
) -> None:
    """As much is enough; a percentage is one of the capacity."""
    thresholds = {} if threshold is None else {"memory.available": threshold}
    assert (shortage_of(MEMORY, thresholds, 8 * GIB, used) is not None) is short


def test_pods_above_their_requests_go_first_then_by_priority_then_by_excess() -> None:
    """Upstream's order for memory."""
    uses = {"modest": 1, "small": 2, "large": 3, "important": 5}
    pods = [
        pod("modest", containers=[asking("1Gi")], priority=-5),
        pod("important", priority=10),
        pod("small"),
        pod("large"),
    ]
    ranked = rank(pods, MEMORY, lambda pod: {"main": uses[pod["metadata"]["name"]] * GIB})
    assert [pod["metadata"]["name"] for pod in ranked] == [
        "large",
        "small",
        "important",
        "modest",
    ]


def test_the_message_names_threshold_and_greedy_containers() -> None:
    one = pod(containers=[asking("1Gi"), asking("3Gi", name="other")])
    text = message_of(Shortage(MEMORY, "100Mi", 50 * 2**20), one, {"main": 2 * GIB, "other": GIB})
    assert text == (
        "The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. "
        "Container main was using 2Gi, request is 1Gi, has larger consumption of memory. "
    )


def test_what_a_pod_has_requested_is_what_the_scheduler_counts() -> None:
    """Sidecars and the requests of the pod itself included."""
    side = asking("3Gi", name="side", restartPolicy="Always")
    pods = [
        pod("greedy"),
        pod("with-a-sidecar", containers=[asking("1Gi")], initContainers=[side]),
        pod("as-a-whole", resources={"requests": {"memory": "4Gi"}}),
    ]
    ranked = rank(pods, MEMORY, lambda _: {"main": 3 * GIB})
    assert [pod["metadata"]["name"] for pod in ranked] == [
        "greedy", "with-a-sidecar", "as-a-whole",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("pressure", "requests", "taken"),
    [(("MemoryPressure",), "1Mi", True), (("MemoryPressure",), "", False),
     (("DiskPressure",), "1Mi", False), (("DiskPressure", "MemoryPressure"), "1Mi", False)],
)  # fmt: skip
def test_only_a_node_that_is_short_of_memory_alone_takes_pods(
    pressure: tuple[str, ...], requests: str, *, taken: bool
) -> None:
    """Those that have requested some; source: ``managerImpl.Admit``."""
    rejection = admit_under(pressure, pod(containers=[asking(requests)]))
    assert (rejection is None) is taken


def test_a_node_short_of_memory_evicts_the_greediest_pod() -> None:
    """It fails, the node says why it takes no more such pods, and five minutes later it does."""
    with NodeCluster(capacity={"cpu": "4", "memory": "1Gi", "pods": "10"}) as cluster:
        cluster.run_pod("modest", behaviour=QUICK | {"memory-bytes": "300000000"})
        cluster.run_pod("greedy", behaviour=QUICK | {"memory-bytes": "700000000"})
        cluster.until(lambda: cluster.phase("greedy") == "Failed", 60)
        status = cluster.status("greedy")
        assert status["reason"] == "Evicted"
        assert status["message"].startswith("The node was low on resource: memory.")
        target = get_condition({"status": status}, "DisruptionTarget")
        assert target is not None
        assert target["reason"] == "TerminationByKubelet"
        assert cluster.phase("modest") == "Running"
        pressure = get_condition(cluster.get("Node", "n1") or {}, "MemoryPressure") or {}
        assert (pressure["status"], pressure["reason"]) == ("True", "KubeletHasInsufficientMemory")
        cluster.run_pod("best-effort", behaviour=QUICK)
        cluster.run_pod("burstable", behaviour=QUICK, containers=[asking("1Mi")])
        cluster.until_ready("burstable")
        assert cluster.status("best-effort")["reason"] == "Evicted"
        cluster.world.run_for(320)
        pressure = get_condition(cluster.get("Node", "n1") or {}, "MemoryPressure") or {}
        assert pressure["status"] == "False"


@pytest.mark.parametrize(("minor", "phase"), [(36, "Running"), (37, "Failed")])
def test_huge_pages_are_not_available_memory(minor: int, phase: str) -> None:
    capacity = {"cpu": "4", "memory": "2Gi", "hugepages-2Mi": "1Gi", "pods": "10"}
    with NodeCluster(capacity=capacity, minor=minor) as cluster:
        cluster.run_pod(behaviour=QUICK | {"memory-bytes": "1000000000"})
        cluster.world.run_for(30)
        assert cluster.phase() == phase
        assert (cluster.get("Node", "n1") or {})["status"]["allocatable"]["memory"] == "1Gi"


def test_a_sidecar_is_held_to_its_limit_on_disk() -> None:
    small, large = ({"limits": {DISK: limit}} for limit in ("1Ki", "1Gi"))
    side = container(name="side", restartPolicy="Always", resources=small)
    logging = pod(containers=[container(resources=large)], initContainers=[side])
    assert not over_limit(logging, {"side": 1024})
    assert over_limit(logging, {"side": 1025}) == (
        'Container side exceeded its local ephemeral storage limit "1Ki". '
    )


@pytest.mark.slow
def test_a_full_disk_costs_unused_images_before_pods() -> None:
    capacity = {"cpu": "4", "memory": "16Gi", "pods": "10", "ephemeral-storage": "2Gi"}
    with NodeCluster(capacity=capacity) as cluster:
        once = QUICK | {"run-seconds": "1"}
        for number in range(6):
            image = container(image=f"example.org/job:{number}")
            cluster.run_pod(
                f"job-{number}", behaviour=once, containers=[image], restartPolicy="Never"
            )
        cluster.world.run_for(450)  # until the images are known, and old enough to be removed
        runtime = cluster.life().runtime
        assert len(runtime.images()) == 6
        cluster.run_pod(behaviour=QUICK | {"disk-bytes": str(GIB)})
        cluster.world.run_for(30)
        assert list(runtime.images()) == ["example.org/web:1"]
        assert cluster.phase() == "Running"
        cluster.world.run_for(300)  # until the node's condition has ended
        limited = container(resources={"limits": {DISK: "1Ki"}})
        cluster.run_pod("writer", behaviour=QUICK | {"disk-bytes": "2000"}, containers=[limited])
        cluster.until(lambda: cluster.phase("writer") == "Failed", 30)
        status = cluster.status("writer")
        message = "Pod ephemeral local storage usage exceeds the total limit of containers 1Ki. "
        assert status["message"] == message
        assert get_condition({"status": status}, "DisruptionTarget") is None


@pytest.mark.parametrize(("free_gib", "evicted"), [(16, 0), (14, 1), (0, 2)])
def test_a_filled_disk_costs_pods_until_15_percent_are_free(free_gib: int, evicted: int) -> None:
    with NodeCluster() as cluster:
        for name in "ab":
            cluster.run_pod(name, behaviour=QUICK | {"disk-bytes": str(2 * GIB)})
        cluster.until_ready("a", "b")
        for host in cluster.world.hosts.values():
            host.machine.disk.faults.capacity_bytes = free_gib * GIB
        cluster.world.run_for(30)
        cluster.run_pod("late", behaviour=QUICK)
        cluster.world.run_for(10)

        assert [cluster.phase(name) for name in "ab"].count("Failed") == evicted
        assert ("[DiskPressure]" in cluster.status("late").get("message", "")) is bool(evicted)


def test_a_node_that_shuts_down_ends_its_pods_the_critical_ones_last() -> None:
    with NodeCluster() as cluster:
        slow = QUICK | {"stop-seconds": "5"}
        cluster.run_pod("web", behaviour=slow)
        cluster.run_pod("vital", behaviour=slow, priority=2_000_001_000)
        cluster.until_ready("web", "vital")
        ends: dict[str, float] = {}
        began = cluster.world.time

        async def ask(system: Any) -> ShutDownDone:
            requester = HostRequester(system, "test")
            return await requester.request(Address("n1", "kubelet"), ShutDown(), timeout=60)

        def note() -> bool:
            for name in ("web", "vital"):
                if cluster.phase(name) == "Failed":
                    ends.setdefault(name, cluster.world.time - began)
            return len(ends) == 2

        answer = cluster.world.call("c", ask)
        cluster.until(note, 5)
        assert answer == ShutDownDone(0)
        assert 10 <= cluster.world.time - began < 12, "one after the other"
        status = cluster.status("web")
        assert status["reason"] == "Terminated"
        ready = get_condition(cluster.get("Node", "n1") or {}, "Ready") or {}
        assert (ready["status"], ready["message"]) == ("False", "node is shutting down")
        cluster.run_pod("late", behaviour=QUICK)
        cluster.until(lambda: cluster.phase("late") == "Failed", 5)
        assert cluster.status("late")["reason"] == "NodeShutdown"


def resize(cluster: NodeCluster, name: str, cpu: str) -> None:
    """Ask for other resources, as the subresource does."""
    containers = (cluster.get("Pod", name) or {})["spec"]["containers"]
    containers[0]["resources"] = {"requests": {"cpu": cpu}}
    cluster.change("Pod", name, containers, "spec", "containers")


def test_a_pod_gets_other_resources_while_it_runs_if_they_fit() -> None:
    """Later, if another pod has to go first; if the node is too small it waits for ever."""
    with NodeCluster() as cluster:  # 4 CPUs
        main = container(resources={"requests": {"cpu": "1"}})
        cluster.run_pod("one", behaviour=QUICK, containers=[main])
        cluster.run_pod("two", behaviour=QUICK, containers=[main])
        cluster.until_ready("one", "two")

        def allocated() -> str:
            status = cluster.status("one")["containerStatuses"][0]
            assert status["restartCount"] == 0
            return str(status["allocatedResources"]["cpu"])

        def pending() -> str:
            condition = get_condition(cluster.get("Pod", "one") or {}, "PodResizePending")
            return "" if condition is None else str(condition["reason"])

        resize(cluster, "one", "2")
        cluster.until(lambda: allocated() == "2", 5)
        resize(cluster, "one", "5")
        cluster.until(lambda: pending() == "Deferred", 5)
        resize(cluster, "one", "4")
        cluster.until(lambda: pending() == "Deferred", 5)
        assert allocated() == "2"
        cluster.delete_pod("two")
        cluster.until(lambda: allocated() == "4" and not pending(), 10)


def test_a_container_keeps_the_memory_that_it_uses() -> None:
    """A lower limit counts from its next start; until it is allocated, not even then."""
    with NodeCluster() as cluster:

        def limited(size: str) -> list[Object]:
            return [container(resources={"limits": {"memory": size}, "requests": {"memory": size}})]

        def condition(kind: str) -> Object:
            return get_condition(cluster.get("Pod", "web") or {}, kind) or {}

        said = QUICK | {"memory-bytes": "80000000"}
        cluster.run_pod(behaviour=said, containers=limited("100M"))
        cluster.until_ready("web")
        cluster.change("Pod", "web", limited("70M"), "spec", "containers")
        cluster.until(lambda: condition("PodResizeInProgress").get("reason") == "Error", 5)
        assert condition("PodResizeInProgress")["message"] == (
            'cannot decrease memory limits: attempting to set container "main" memory limit '
            "(70000000) below current usage (80000000)"
        )
        cluster.world.run_for(10)
        assert cluster.status()["containerStatuses"][0]["restartCount"] == 0
        cluster.change("Pod", "web", limited("90M"), "spec", "containers")
        cluster.until(lambda: not condition("PodResizeInProgress"), 5)
        allocated = cluster.status()["containerStatuses"][0]["allocatedResources"]
        assert allocated == {"memory": "90M"}
        cluster.change("Pod", "web", limited("900G"), "spec", "containers")
        cluster.until(lambda: condition("PodResizePending").get("reason") == "Deferred", 5)
        (main,) = cluster.containers()
        cluster.life().runtime.kill_container(main.id)
        cluster.until(cluster.ready, 5)
        assert cluster.status()["containerStatuses"][0]["allocatedResources"] == {"memory": "90M"}


def test_a_pod_as_a_whole_gets_other_resources() -> None:
    """Its status says what it has, also for containers without any of their own.

    Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_manager_test.go (TestDoPodResizeAction,
    TestValidatePodResizeAction).
    """
    with NodeCluster() as cluster:

        def limited(size: str) -> Object:
            return {"limits": {"memory": size}, "requests": {"memory": size}}

        said = QUICK | {"memory-bytes": "80000000"}
        cluster.run_pod(behaviour=said, resources=limited("100M"))
        cluster.until_ready("web")
        assert cluster.status()["resources"] == limited("100M")
        assert cluster.status()["containerStatuses"][0]["resources"] == {}

        cluster.change("Pod", "web", limited("200M"), "spec", "resources")
        cluster.until(lambda: cluster.status()["allocatedResources"] == {"memory": "200M"}, 5)
        cluster.change("Pod", "web", limited("70M"), "spec", "resources")

        def problem() -> str:
            found = get_condition(cluster.get("Pod", "web") or {}, "PodResizeInProgress") or {}
            return str(found.get("message"))

        cluster.until(lambda: "pod memory limit (70000000) below current" in problem(), 5)
        assert cluster.status()["resources"] == limited("200M")


def test_a_container_may_want_a_restart_for_its_new_resources() -> None:
    """By its policy for that resource; the resize is complete when it runs again."""
    with NodeCluster() as cluster:
        policy = [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}]
        main = container(resources={"requests": {"cpu": "1"}}, resizePolicy=policy)
        cluster.run_pod(behaviour=QUICK | {"stop-seconds": "3"}, containers=[main])
        cluster.until_ready("web")

        def state() -> tuple[int, str, str, bool]:
            status = cluster.status()["containerStatuses"][0]
            going = get_condition(cluster.get("Pod", "web") or {}, "PodResizeInProgress")
            has, allocated = (status[name] for name in ("resources", "allocatedResources"))
            return (
                status["restartCount"],
                has["requests"]["cpu"],
                allocated["cpu"],
                going is not None,
            )

        resize(cluster, "web", "2")
        cluster.until(lambda: state() == (0, "1", "2", True), 2)
        cluster.until(lambda: state() == (1, "2", "2", False), 10)


def test_ephemeral_containers_run_once_beside_the_others() -> None:
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK)
        cluster.until_ready("web")
        added = [container("debugger", image="busybox")]
        cluster.change("Pod", "web", added, "spec", "ephemeralContainers")

        def state() -> Object:
            (found,) = cluster.status().get("ephemeralContainerStatuses") or [{"state": {}}]
            return dict(found["state"])

        cluster.until(lambda: "running" in state(), 10)
        cluster.until(lambda: "terminated" in state(), 10)
        cluster.world.run_for(60)
        assert state()["terminated"]["exitCode"] == 0
        assert cluster.ready()
        assert cluster.status()["containerStatuses"][0]["restartCount"] == 0


@pytest.mark.parametrize(
    ("hook", "seconds"),
    [({"exec": {"command": ["sh", "-c", "sleep 7"]}}, 7), ({"httpGet": {"port": 8080}}, 0)],
)
def test_sigterm_comes_after_a_pre_stop_hook(hook: Object, seconds: float) -> None:
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK, containers=[container(lifecycle={"preStop": hook})])
        cluster.until_ready("web")
        cluster.delete_pod("web")
        took = cluster.until(lambda: cluster.get("Pod", "web") is None, 30)
        assert seconds <= took < seconds + 1


def test_a_container_whose_post_start_hook_fails_is_killed_and_tried_again() -> None:
    """By SIGTERM, after its preStop hook, and with the back-off of any container that ends."""
    with NodeCluster() as cluster:
        hooks = {
            "postStart": {"exec": {"command": ["false"]}},
            "preStop": {"sleep": {"seconds": 4}},
        }
        said = QUICK | {"term-exit-code": "3"}
        cluster.run_pod(behaviour=said, containers=[container(lifecycle=hooks)])

        def status() -> Object:
            return dict((cluster.status().get("containerStatuses") or [{}])[0])

        def reason() -> str:
            return str((status().get("state") or {}).get("waiting", {}).get("reason"))

        cluster.until(lambda: reason() == "PostStartHookError", 5)
        assert not cluster.ready()
        took = cluster.until(lambda: status()["restartCount"] == 1, 10)
        assert 4 <= took < 6
        assert status()["lastState"]["terminated"]["exitCode"] == 3


def test_a_pod_that_fills_a_volume_above_its_limit_is_evicted() -> None:
    volume = {"name": "cache", "emptyDir": {"sizeLimit": "1Ki"}}
    mounts = [{"name": "cache", "mountPath": "/cache"}]
    with NodeCluster() as cluster:
        cluster.run_pod(containers=[container(volumeMounts=mounts)], volumes=[volume],
                        behaviour=QUICK)  # fmt: skip
        cluster.until(cluster.ready, 10)
        (running,) = cluster.containers()
        life = cluster.machines["n1"].life
        assert life is not None
        files = life.runtime.files(running.id)
        files.write("/cache/a", b"x" * 1024)
        cluster.world.run_for(15)
        assert cluster.phase() == "Running"
        files.write("/cache/b", b"x")
        cluster.until(lambda: cluster.phase() == "Failed", 15)
        status = cluster.status()
        assert status["reason"] == "Evicted"
        assert status["message"] == 'Usage of EmptyDir volume "cache" exceeds the limit "1Ki". '


@pytest.mark.parametrize(("free_gib", "fails"), [(0, True), (50, False)])
def test_a_pull_fails_if_the_disk_is_filled_meanwhile(free_gib: int, *, fails: bool) -> None:
    with NodeCluster() as cluster:
        cluster.run_pod("a", behaviour=QUICK | {"pull-seconds": "30"}, priority=2_000_000_000)
        cluster.world.run_for(15)
        cluster.world.hosts["n1"].machine.disk.faults.capacity_bytes = free_gib * GIB
        cluster.world.run_for(25)

        assert cluster.phase("a") == ("Pending" if fails else "Running")
        assert ("no space left on device" in str(cluster.status("a"))) is fails


def test_a_full_disk_first_evicts_the_pod_with_the_most_data_in_its_volumes() -> None:
    main = container(volumeMounts=[{"name": "cache", "mountPath": "/cache"}])
    with NodeCluster() as cluster:
        for name in "ab":
            cluster.run_pod(name, containers=[main], volumes=[{"name": "cache", "emptyDir": {}}])
        cluster.until_ready("a", "b")
        runtime = cluster.life().runtime
        (writer,) = runtime.containers("uid-of-b")
        runtime.files(writer.id).write("/cache/a", b"x" * 1024)
        cluster.world.hosts["n1"].machine.disk.faults.capacity_bytes = 0
        cluster.until(lambda: "Failed" in map(cluster.phase, "ab"), 30)
        assert [*map(cluster.phase, "ab")] == ["Running", "Failed"]


def test_secrets_and_tokens_use_no_disk_space() -> None:
    kinds = ("secret", "projected", "downwardAPI", "configMap")
    volumes = [{"name": kind, kind: {}} for kind in kinds]
    assert on_disk(pod(volumes=volumes), dict.fromkeys(kinds, 1)) == 1
