"""The kubelet: what is bound runs, what is said is true, and it may die at any time."""

from typing import Any

import pytest

from kactors.api.codec import paranoid
from kactors.api.errors import ApiError, ServiceUnavailable
from kactors.api.meta import get_condition, uid_of
from kactors.api.objects import Object
from kactors.api.requests import ApiRequest
from kactors.node.kubelet import Kubelet
from kactors.node.runtime.cri import ContainerState
from tests.node.cluster import NodeCluster
from tests.node.objects import container

QUICK = {"pull-seconds": "1", "up-seconds": "0.1", "stop-seconds": "0.1"}


def test_a_node_registers_and_is_ready() -> None:
    """With its labels, what it offers, and a Lease that is renewed every ten seconds."""
    with NodeCluster() as cluster:
        cluster.until(lambda: cluster.get("Node", "n1") is not None, 5)
        cluster.world.run_for(1)
        node = cluster.get("Node", "n1")
        assert node is not None
        assert node["metadata"]["labels"]["kubernetes.io/hostname"] == "n1"
        assert node["status"]["allocatable"]["pods"] == "110"
        ready = get_condition(node, "Ready")
        assert ready is not None
        assert ready["status"] == "True"
        writes = len(cluster.store.history)
        cluster.world.run_for(100)
        assert 9 <= len(cluster.store.history) - writes <= 11, "only the Lease, every ten seconds"


@pytest.mark.parametrize(("refused", "least"), [(4, 9), (12, 8)])
def test_a_renewal_that_fails_is_tried_again_at_once(refused: int, least: int) -> None:
    """Five times, and then after pauses of seven seconds at most: no node is silent for that."""
    with NodeCluster() as cluster:
        cluster.world.run_for(30)
        tries: list[str] = []

        def refuse(request: ApiRequest) -> ApiError | None:
            if request.resource != "leases" or len(tries) == refused:
                return None
            tries.append(request.verb)
            return ServiceUnavailable("a test")

        for server in cluster.all:
            server.before = refuse
        before = len(cluster.store.history)
        cluster.world.run_for(100)
        assert len(tries) == refused
        assert len(cluster.store.history) - before >= least


def test_a_node_without_addresses_for_pods_is_not_ready() -> None:
    with NodeCluster(pod_cidr="") as cluster:
        cluster.run_pod(behaviour=QUICK)
        cluster.world.run_for(20)
        ready = get_condition(cluster.get("Node", "n1") or {}, "Ready")
        assert ready is not None
        assert (ready["status"], ready["reason"]) == ("False", "KubeletNotReady")
        assert cluster.phase() == "Pending"
        cluster.change("Node", "n1", "10.9.8.0/24", "spec", "podCIDR")
        cluster.until(cluster.ready, 5)
        assert cluster.status()["podIP"] == "10.9.8.2"
        ready = get_condition(cluster.get("Node", "n1") or {}, "Ready")
        assert ready is not None
        assert ready["status"] == "True"


def test_a_pod_runs_until_it_is_deleted() -> None:
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"stop-seconds": "7"})
        assert cluster.until(cluster.ready, 10) < 5
        status = cluster.status()
        assert (status["phase"], status["podIP"], status["hostIP"]) == (
            "Running", "10.244.1.2", "192.168.0.1",
        )  # fmt: skip
        cluster.delete_pod("web")
        took = cluster.until(lambda: cluster.get("Pod", "web") is None, 60)
        assert 7 <= took < 8
        assert cluster.containers() == ()
        cluster.world.run_for(0.1)
        assert cluster.kubelets["n1"].workers == {}


def test_grace_ends_in_sigkill_and_may_be_shortened() -> None:
    """A container that ignores SIGTERM lives until its grace is over, counted from the start."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"stop-seconds": "never"})
        cluster.until(cluster.ready, 10)
        cluster.delete_pod("web", grace=40)
        cluster.world.run_for(10)
        assert cluster.get("Pod", "web") is not None
        cluster.delete_pod("web", grace=15)
        took = cluster.until(lambda: cluster.get("Pod", "web") is None, 60)
        assert 4.5 <= took < 6


def test_a_crash_loop_backs_off() -> None:
    """At once, then after 10, 20, 40 seconds and up to 15 seconds more."""
    with NodeCluster(minor=34) as cluster:
        cluster.run_pod(behaviour=QUICK | {"run-seconds": "1", "exit-code": "2"})
        cluster.world.run_for(130)
        (main,) = cluster.status()["containerStatuses"]
        assert main["restartCount"] == 4
        assert main["state"]["waiting"]["reason"] == "CrashLoopBackOff"
        assert main["state"]["waiting"]["message"].startswith("back-off 1m20s restarting failed")
        assert main["lastState"]["terminated"]["exitCode"] == 2
        assert cluster.phase() == "Running"
        assert len(cluster.containers()) == 2, "only the last two starts are remembered"


def test_jobs_end_by_themselves() -> None:
    """Well or badly; nothing of them is left on the node, and nothing is taken back."""
    with NodeCluster() as cluster:
        good = QUICK | {"run-seconds": "3"}
        cluster.run_pod("good", behaviour=good, restartPolicy="Never")
        cluster.run_pod("bad", behaviour=good | {"exit-code": "1"}, restartPolicy="Never")
        cluster.until(lambda: cluster.phase("good") == "Succeeded", 20)
        cluster.until(lambda: cluster.phase("bad") == "Failed", 20)
        cluster.world.run_for(1)
        assert cluster.containers() == ()
        ended = cluster.status("bad")["containerStatuses"][0]["state"]["terminated"]
        assert ended["exitCode"] == 1
        cluster.world.hosts["n1"].system.kill("kubelet", "a test")
        cluster.world.run_for(60)
        assert (cluster.phase("good"), cluster.phase("bad")) == ("Succeeded", "Failed")
        assert cluster.containers() == ()
        cluster.delete_pod("bad")
        cluster.until(lambda: cluster.get("Pod", "bad") is None, 5)


def test_init_containers_come_first() -> None:
    with NodeCluster() as cluster:
        init = [container("one"), container("two")]
        cluster.run_pod(behaviour=QUICK | {"run-seconds.one": "5"}, initContainers=init)
        cluster.world.run_for(4)
        assert cluster.phase() == "Pending"
        names = [container.name for container in cluster.containers()]
        assert names == ["one"]
        cluster.until(cluster.ready, 20)
        states = [status["state"] for status in cluster.status()["initContainerStatuses"]]
        assert all(state["terminated"]["exitCode"] == 0 for state in states)


def test_probes_decide_on_readiness_and_on_life() -> None:
    """A container that hangs is restarted after three bad answers, and unready before."""
    with NodeCluster() as cluster:
        probe = {"httpGet": {"port": 80}, "periodSeconds": 5}
        main = container(readinessProbe=probe | {"failureThreshold": 1}, livenessProbe=probe)
        said = QUICK | {"ready-seconds": "4", "hang-seconds": "choice(30)"}
        cluster.run_pod(behaviour=said, containers=[main], terminationGracePeriodSeconds=2)
        cluster.until(lambda: cluster.phase() == "Running", 10)
        assert 4 <= cluster.until(cluster.ready, 20) <= 10
        cluster.until(lambda: not cluster.ready(), 40)
        cluster.until(lambda: cluster.status()["containerStatuses"][0]["restartCount"] == 1, 30)
        assert (
            cluster.status()["containerStatuses"][0]["lastState"]["terminated"]["exitCode"] == 137
        )
        cluster.until(cluster.ready, 30)


def test_images_that_cannot_be_had() -> None:
    """First the error, then the back-off."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour={"pull-failure": "1", "pull-seconds": "1"})

        def reason() -> str:
            statuses = cluster.status().get("containerStatuses") or [{}]
            waiting = (statuses[0].get("state") or {}).get("waiting") or {}
            return str(waiting.get("reason"))

        cluster.until(lambda: reason() == "ErrImagePull", 10)
        cluster.world.run_for(8)
        assert cluster.life().runtime.pulls == 1
        cluster.until(lambda: reason() == "ImagePullBackOff", 17)
        (status,) = cluster.status()["containerStatuses"]
        assert status["state"]["waiting"]["message"] == (
            'Back-off pulling image "example.org/web:1": ErrImagePull: '
            'failed to pull and unpack image "example.org/web:1"'
        )
        assert cluster.life().runtime.pulls == 2, "the sync that reports the back-off ends it"


def test_an_image_that_may_not_be_pulled_is_waited_for() -> None:
    with NodeCluster() as cluster:
        cluster.run_pod(containers=[container(imagePullPolicy="Never")], behaviour=QUICK)
        cluster.world.run_for(35)
        (status,) = cluster.status()["containerStatuses"]
        assert status["state"]["waiting"]["reason"] == "ErrImageNeverPull"
        cluster.run_pod("other", behaviour=QUICK)
        cluster.until(cluster.ready, 15)


def test_a_pod_without_room_is_rejected() -> None:
    with NodeCluster(capacity={"cpu": "1", "memory": "1Gi", "pods": "9"}) as cluster:
        asked = container(resources={"requests": {"cpu": "600m"}})
        cluster.run_pod("a", behaviour=QUICK, containers=[asked])
        cluster.until(lambda: cluster.ready("a"), 10)
        cluster.run_pod("b", behaviour=QUICK, containers=[asked])
        cluster.until(lambda: cluster.phase("b") == "Failed", 5)
        assert cluster.status("b")["reason"] == "OutOfcpu"
        cluster.delete_pod("a")
        cluster.until(lambda: cluster.get("Pod", "a") is None, 5)
        cluster.run_pod("c", behaviour=QUICK, containers=[asked])
        cluster.until(lambda: cluster.ready("c"), 10)


def test_a_label_may_be_newer_than_what_a_node_knows_of_itself(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with NodeCluster() as cluster:
        cluster.world.run_for(5)
        monkeypatch.setattr(Kubelet, "_node", lambda _: None)
        cluster.run_pod("a", behaviour=QUICK, nodeSelector={"kubernetes.io/hostname": "n1"})
        cluster.until(lambda: cluster.ready("a"), 10)
        cluster.run_pod("b", behaviour=QUICK, nodeSelector={"kubernetes.io/hostname": "n2"})
        cluster.until(lambda: cluster.phase("b") == "Failed", 5)
        assert cluster.status("b")["reason"] == "NodeAffinity"


def test_a_kubelet_that_was_down_adopts_what_runs() -> None:
    """No container notices; what has happened meanwhile is said; what is gone since is ended."""
    with NodeCluster() as cluster:
        cluster.run_pod("stays", behaviour=QUICK)
        cluster.run_pod("crashes", behaviour=QUICK | {"run-seconds": "choice(15)"})
        cluster.run_pod("goes", behaviour=QUICK)
        cluster.until_ready("stays", "crashes", "goes")
        before = {container.pod_uid: container.id for container in cluster.containers()}
        cluster.world.hosts["n1"].system.stop("kubelet")
        cluster.store.write(cluster.key("Pod", "goes"), None)
        cluster.world.run_for(20)
        running = {container.pod_uid for container in cluster.containers() if container.running}
        assert running == {"uid-of-stays", "uid-of-goes"}, "nobody was there to restart or to stop"
        assert cluster.ready("crashes"), "nobody was there to say it"
        cluster.start_kubelet()
        cluster.world.run_for(10)
        after = {
            container.pod_uid: container.id
            for container in cluster.containers()
            if container.running
        }
        assert after["uid-of-stays"] == before["uid-of-stays"]
        assert after["uid-of-crashes"] != before["uid-of-crashes"]
        assert "uid-of-goes" not in after
        assert cluster.status("crashes")["containerStatuses"][0]["restartCount"] == 1


def test_a_host_that_crashes_loses_its_containers_and_starts_them_again() -> None:
    """The count goes on, and what was lost is said; a job that was lost has failed."""
    with NodeCluster() as cluster:
        cluster.run_pod("web", behaviour=QUICK)
        cluster.run_pod("job", behaviour=QUICK | {"run-seconds": "500"}, restartPolicy="Never")
        cluster.until_ready("web", "job")
        cluster.world.crash("n1")
        cluster.world.run_for(5)
        cluster.world.hosts["n1"].machine.restart()
        cluster.until(lambda: cluster.phase("job") == "Failed", 20)
        cluster.until(lambda: cluster.status()["containerStatuses"][0]["restartCount"] == 1, 20)
        main = cluster.status()["containerStatuses"][0]
        assert main["lastState"]["terminated"]["reason"] == "Unknown"
        assert main["lastState"]["terminated"]["exitCode"] == 255
        cluster.until(cluster.ready, 20)


def test_what_is_said_survives_an_outage_of_the_apiservers() -> None:
    """The pod goes on, and the latest word is said when somebody listens again."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"run-seconds": "choice(30)", "exit-code": "1"})
        cluster.until(cluster.ready, 20)
        for server in cluster.all:
            server.before = lambda _: ServiceUnavailable("a test")
        cluster.world.run_for(100)
        assert cluster.ready(), "nobody could be told anything"
        ran = [
            container
            for container in cluster.containers()
            if container.state is ContainerState.EXITED
        ]
        assert ran
        for server in cluster.all:
            server.before = lambda _: None
        cluster.until(lambda: cluster.status()["containerStatuses"][0]["restartCount"] >= 2, 30)
        writes = [change for change in cluster.store.history if change.key[1] == "pods"]
        assert len(writes) < 20


def config_map(**data: str) -> Object:
    """Return a ConfigMap."""
    metadata = {"name": "conf", "namespace": "default"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def test_a_mounted_configmap_is_brought_up_to_date() -> None:
    """A pod waits for it to be there; within two minutes it reads what was written since."""
    with NodeCluster() as cluster:
        mounting = container(volumeMounts=[{"name": "v", "mountPath": "/etc/conf"}])
        volume = {"name": "v", "configMap": {"name": "conf"}}
        cluster.run_pod(behaviour=QUICK, containers=[mounting], volumes=[volume])
        cluster.world.run_for(5)
        assert cluster.phase() == "Pending"
        assert cluster.containers() == ()
        cluster.put(config_map(a="1", b="1"))
        cluster.until(cluster.ready, 10)
        runtime = cluster.life().runtime
        (main,) = cluster.containers()
        assert runtime.read_file(main.id, "/etc/conf/a") == b"1"
        cluster.put(config_map(a="2"))
        cluster.until(lambda: runtime.read_file(main.id, "/etc/conf/a") == b"2", 125)
        with pytest.raises(FileNotFoundError):
            runtime.read_file(main.id, "/etc/conf/b")


@pytest.mark.parametrize("as_file", [False, True])
def test_a_new_pod_gets_the_present_configmap_and_not_that_of_its_neighbour(as_file: bool) -> None:
    spec: Object = {"containers": [container(envFrom=[{"configMapRef": {"name": "conf"}}])]}
    if as_file:
        spec = {
            "containers": [container(volumeMounts=[{"name": "v", "mountPath": "/conf"}])],
            "volumes": [{"name": "v", "configMap": {"name": "conf"}}],
        }
    with NodeCluster() as cluster:
        for name in ("old", "new"):
            cluster.put(config_map(a=name))
            cluster.run_pod(name, behaviour=QUICK, **spec)
            cluster.until_ready(name)
        runtime, newest = cluster.life().runtime, cluster.containers()[-1].id
        if as_file:
            assert runtime.read_file(newest, "/conf/a") == b"new"
        else:
            assert runtime.environment(newest)["a"] == "new"


def test_the_files_of_an_optional_configmap_go_with_it() -> None:
    with NodeCluster() as cluster:
        cluster.put(config_map(a="1"))
        mounts = [{"name": "v", "mountPath": "/conf"}, {"name": "own", "mountPath": "/own"}]
        optional = {"name": "v", "configMap": {"name": "conf", "optional": True}}
        volumes = [optional, {"name": "own", "emptyDir": {}}]
        cluster.run_pod(
            behaviour=QUICK, containers=[container(volumeMounts=mounts)], volumes=volumes
        )
        cluster.until(cluster.ready, 10)
        (main,) = cluster.containers()
        files = cluster.life().runtime.files(main.id)
        files.write("/own/b", b"2")
        assert tuple(files.below("/conf")) == ("/conf/a",)
        cluster.store.write(cluster.key("ConfigMap", "conf"), None)
        cluster.until(lambda: not tuple(files.below("/conf")), 125)
        assert files.read("/own/b") == b"2"


def test_an_environment_that_cannot_be_made_is_said() -> None:
    with NodeCluster() as cluster:
        needing = container(envFrom=[{"configMapRef": {"name": "conf"}}])
        cluster.run_pod(behaviour=QUICK, containers=[needing])
        cluster.world.run_for(8)
        (main,) = cluster.status()["containerStatuses"]
        assert main["state"]["waiting"]["reason"] == "CreateContainerConfigError"
        cluster.put(config_map())
        cluster.until(cluster.ready, 15)


def test_a_deadline_ends_a_pod() -> None:
    """The states of its containers make no difference."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK, activeDeadlineSeconds=20)
        took = cluster.until(lambda: cluster.phase() == "Failed", 40)
        assert 18 <= took <= 22
        assert cluster.status()["reason"] == "DeadlineExceeded"


def test_sidecars_serve_until_the_others_have_ended() -> None:
    with NodeCluster() as cluster:
        sidecar = container("side", restartPolicy="Always")
        main = container(lifecycle={"preStop": {"sleep": {"seconds": 5}}})
        cluster.run_pod(behaviour=QUICK, initContainers=[sidecar], containers=[main])
        cluster.until(cluster.ready, 10)
        cluster.delete_pod("web")

        def running() -> set[str]:
            return {container.name for container in cluster.containers() if container.running}

        assert 5 <= cluster.until(lambda: running() == {"side"}, 10) < 5.3
        cluster.until(lambda: cluster.get("Pod", "web") is None, 5)


def test_a_namesake_is_another_pod() -> None:
    """It begins while the one before it, deleted by force, has not ended; nothing is mixed up."""
    with NodeCluster() as cluster:
        cluster.run_pod(uid="first", behaviour=QUICK | {"stop-seconds": "9"})
        cluster.until(cluster.ready, 10)
        cluster.store.write(cluster.key("Pod", "web"), None)
        cluster.run_pod(uid="second", behaviour=QUICK)
        cluster.until(cluster.ready, 10)
        both = {container.pod_uid for container in cluster.containers() if container.running}
        assert both == {"first", "second"}
        cluster.world.run_for(12)
        assert {container.pod_uid for container in cluster.containers()} == {"second"}
        assert list(cluster.kubelets["n1"].workers) == ["second"]
        assert cluster.ready()


@pytest.mark.slow
def test_one_seed_gives_one_story() -> None:
    """Every write is the same, at the same revision; another seed tells another story."""

    def story(seed: int) -> str:
        with NodeCluster("n1", "n2", seed=seed) as cluster:
            for name, node in (("a", "n1"), ("b", "n2")):
                cluster.run_pod(name, node=node, behaviour={"run-seconds": "exponential(9)"})
            cluster.world.run_for(60)
            return cluster.world.digest

    first = story(1)
    with paranoid():
        assert story(1) == first, "nobody has changed what is shared"
    assert story(2) != first


def test_images_are_on_the_disk() -> None:
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"pull-seconds": "30"})
        cluster.until(cluster.ready, 40)
        host = cluster.world.hosts["n1"].machine
        host.crash()
        host.restart()
        cluster.until(lambda: not cluster.ready(), 3)
        assert cluster.until(cluster.ready, 40) < 10
        host.crash()
        host.disk.wipe()  # type: ignore[attr-defined]
        host.restart()
        cluster.until(lambda: not cluster.ready(), 3)
        assert cluster.until(cluster.ready, 60) > 25


def test_logs_go_with_their_pods() -> None:
    """Also those of pods that were deleted while the kubelet was away.

    Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_gc_test.go (TestPodLogDirectoryGC).
    """
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK)
        cluster.until_ready("web")
        runtime: Any = cluster.life().runtime
        removed: list[str] = []
        runtime.logged_pods = lambda: ["deleted", uid_of(cluster.get("Pod", "web") or {})]
        runtime.remove_logs = removed.append
        cluster.world.hosts["n1"].system.kill("kubelet", "a restart")
        cluster.world.run_for(5)
        assert removed == ["deleted"]


@pytest.mark.parametrize(("minor", "warned"), [(36, {"pulls", "fails"}), (37, {"fails"})])
def test_a_missing_pull_secret_is_reported(minor: int, warned: set[str]) -> None:
    with NodeCluster(minor=minor) as cluster:
        for name, failure in (("pulls", "0"), ("fails", "1")):
            cluster.run_pod(
                name,
                behaviour={"pull-seconds": "1", "pull-failure": failure},
                containers=[container(image=f"{name}:1")],
                imagePullSecrets=[{"name": "login"}],
            )
        cluster.world.run_for(8)
        assert warned == {
            event["involvedObject"]["name"]
            for event in cluster.objects("events").values()
            if event["reason"] == "FailedToRetrieveImagePullSecret"
            and "(login)" in event["message"]
        }
