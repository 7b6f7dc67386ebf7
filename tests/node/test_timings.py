"""The kubelet takes as long as a real one, and tells what it does when a real one does."""

from itertools import pairwise
from statistics import mean

import pytest

from kactors.api.codec import decode
from kactors.api.errors import ServiceUnavailable
from kactors.api.times import parse_time
from kactors.api.timing import Timing
from tests.node.cluster import NodeCluster
from tests.node.objects import container

MOUNTING = container(volumeMounts=[{"name": "v", "mountPath": "/v"}])
INSTANT = {"pull-seconds": "0", "up-seconds": "0", "stop-seconds": "0"}
CRASHING = INSTANT | {"run-seconds": "2", "exit-code": "1"}
PROBE = {"httpGet": {"port": 80}, "periodSeconds": 2}


def settled(**config):
    cluster = NodeCluster(**{"minor": 34, **config})
    cluster.world.run_for(15)
    return cluster


def main_status(cluster):
    return (cluster.status().get("containerStatuses") or [{"state": {}}])[0]


def reasons(cluster, name):
    """Return the reasons of the Events about an object, in the order of their first occurrence."""
    events = [
        decode(*stored) for key, stored in cluster.store.objects.items() if key[1] == "events"
    ]
    return [event["reason"] for event in events if event["involvedObject"]["name"] == name]


def lives(cluster, count=20):
    """Return the mean seconds that pods need to become ready, and to be gone."""
    starts, stops = [], []
    for number in range(count):
        name = f"web-{number}"
        cluster.world.run_for(1.37)
        cluster.run_pod(
            name, behaviour=INSTANT, containers=[MOUNTING], volumes=[{"name": "v", "emptyDir": {}}]
        )
        starts.append(cluster.until(lambda name=name: cluster.ready(name), 30))
        cluster.world.run_for(1 + number / count)
        cluster.delete_pod(name)
        stops.append(cluster.until(lambda name=name: cluster.get("Pod", name) is None, 30))
    return mean(starts), mean(stops)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("config", "start", "stop"),
    [
        ({}, (0.9, 1.7), (0.6, 1.1)),
        ({"minor": 37}, (0.65, 0.9), (0.6, 1.1)),
        ({"minor": 37, "timing": Timing(scale=10)}, (4, 6), (3, 4.6)),
        ({"timing": Timing(quick=True)}, (0.3, 0.5), (0.0, 0.05)),
    ],
)
def test_starting_and_stopping_take_time(config, start, stop):
    with settled(**config) as cluster:
        started, stopped = lives(cluster)
    assert start[0] < started < start[1]
    assert stop[0] < stopped < stop[1]


@pytest.mark.slow
def test_many_pods_of_one_node_start_more_slowly_than_one():
    with settled() as cluster:
        names = [f"web-{number}" for number in range(30)]
        for name in names:
            cluster.run_pod(name, behaviour=INSTANT)
        assert 10 < cluster.until(lambda: all(map(cluster.ready, names)), 30) < 20


def test_a_pod_ends_a_relist_after_its_container():
    with settled() as cluster:
        cluster.run_pod(behaviour=INSTANT | {"run-seconds": "3"}, restartPolicy="Never")
        cluster.until(lambda: "terminated" in main_status(cluster)["state"], 10)
        assert cluster.phase() == "Running"
        assert 1.05 < cluster.until(lambda: cluster.phase() == "Succeeded", 5) < 1.9


def test_a_pod_that_has_its_final_phase_has_made_room():
    with settled(capacity={"cpu": "4", "memory": "16Gi", "pods": "1"}) as cluster:
        cluster.run_pod("old", behaviour=INSTANT)
        cluster.until_ready("old")
        cluster.delete_pod("old")
        cluster.until(lambda: cluster.phase("old") == "Succeeded", 5)
        cluster.run_pod("new", behaviour=INSTANT)
        cluster.until_ready("new")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("config", "probes", "seconds"),
    [
        ({}, {}, (10, 16)),
        ({"minor": 37}, {}, (39, 61)),
        ({"minor": 37}, {"livenessProbe": PROBE}, (0, 2.1)),
    ],
)
def test_crash_loop_back_off_shows_with_the_sync_after_the_exit(config, probes, seconds):
    with settled(**config) as cluster:
        cluster.run_pod(behaviour=CRASHING, containers=[container(**probes)])
        cluster.until(lambda: main_status(cluster).get("restartCount") == 3, 90)
        cluster.until(lambda: "terminated" in main_status(cluster)["state"], 5)
        took = cluster.until(lambda: "waiting" in main_status(cluster)["state"], 90)
        assert main_status(cluster)["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert seconds[0] < took < seconds[1]


@pytest.mark.parametrize(("up", "seconds"), [("0", 0), ("1", 1), ("3", 11)])
def test_readiness_is_probed_at_once_a_second_later_and_then_once_a_period(up, seconds):
    with settled(timing=Timing(scale=0.01)) as cluster:  # no relist sees the sandbox alone
        probed = container(readinessProbe={"httpGet": {"port": 80}})
        cluster.run_pod(behaviour=INSTANT | {"up-seconds": up}, containers=[probed])
        cluster.until(lambda: cluster.phase() == "Running", 5)
        assert cluster.until(cluster.ready, 20) == pytest.approx(seconds, abs=0.1)


@pytest.mark.parametrize(("scale", "seconds"), [(0.01, {11}), (8, {11, 12})])
def test_a_relist_between_sandbox_and_container_often_adds_a_readiness_probe(scale, seconds):
    with settled(timing=Timing(scale=scale)) as cluster:
        probed, found = container(readinessProbe={"httpGet": {"port": 80}}), set()
        for name in "abcdefghij":
            cluster.run_pod(name, behaviour=INSTANT | {"up-seconds": "5"}, containers=[probed])
            cluster.until(lambda name=name: cluster.phase(name) == "Running", 30)
            found.add(round(cluster.until(lambda name=name: cluster.ready(name), 20)))
    assert found == seconds


@pytest.mark.parametrize(("delay", "up"), [(15, "0"), (0, "15")])
def test_a_long_period_does_not_keep_a_pod_unready_beyond_its_next_sync(delay, up):
    with settled() as cluster:
        probe = {"httpGet": {"port": 80}, "initialDelaySeconds": delay, "periodSeconds": 300}
        probed = container(readinessProbe=probe)
        cluster.run_pod(behaviour=INSTANT | {"up-seconds": up}, containers=[probed])
        assert 15 < cluster.until(cluster.ready, 400) < 95


def test_a_tcp_probe_does_not_notice_that_a_container_hangs():
    with settled() as cluster:
        probe = {"tcpSocket": {"port": 80}, "periodSeconds": 2}
        probed = container(readinessProbe=probe, livenessProbe=probe)
        cluster.run_pod(behaviour=INSTANT | {"hang-seconds": "5"}, containers=[probed])
        cluster.world.run_for(60)
        assert (cluster.ready(), main_status(cluster)["restartCount"]) == (True, 0)


def test_a_probe_that_times_out_keeps_its_period():
    with settled() as cluster:
        probed = container(readinessProbe={**PROBE, "failureThreshold": 10})
        cluster.run_pod(behaviour=INSTANT | {"hang-seconds": "5"}, containers=[probed])
        cluster.until(lambda: "Unhealthy" in reasons(cluster, "web"), 15)
        assert cluster.until(lambda: not cluster.ready(), 40) == pytest.approx(18, abs=0.1)


def test_a_mount_that_fails_is_retried_after_doubling_pauses():
    with settled() as cluster:
        times = []

        def note(request):
            if request.resource == "configmaps":
                times.append(cluster.world.time)

        for server in cluster.all:
            server.before = note
        cluster.run_pod(
            behaviour=INSTANT,
            containers=[MOUNTING],
            volumes=[{"name": "v", "configMap": {"name": "none"}}],
        )
        cluster.world.run_for(380)
    pauses = [later - earlier for earlier, later in pairwise(times)]
    assert pauses == pytest.approx([0.5, 1, 2, 4, 8, 16, 32, 64, 122, 122], abs=0.1)


def test_a_reboot_ends_containers_when_the_node_is_back():
    """The back-off of a Job counts from that time."""
    with settled() as cluster:
        cluster.run_pod(behaviour=INSTANT)
        cluster.until_ready("web")
        cluster.world.crash("n1")
        cluster.world.run_for(30)
        cluster.world.hosts["n1"].machine.restart()
        back_ns = cluster.wall_ns
        assert 1.3 < cluster.until(lambda: not cluster.ready(), 5) < 1.8
        ended = main_status(cluster)["state"]["terminated"]
        assert (ended["exitCode"], ended["reason"]) == (255, "Unknown")
        assert abs(parse_time(ended["finishedAt"]) - back_ns) <= 10**9
        cluster.until_ready("web")
        assert main_status(cluster)["lastState"] == {"terminated": ended}
        assert main_status(cluster)["restartCount"] == 1
        assert "SandboxChanged" in reasons(cluster, "web")
        assert "Rebooted" in reasons(cluster, "n1")


def mark_unready(cluster, name):
    conditions = cluster.status(name)["conditions"]
    unready = [{**old, "status": "False"} if old["type"] == "Ready" else old for old in conditions]
    cluster.change("Pod", name, unready, "status", "conditions")


def test_readiness_that_was_taken_away_returns_with_the_next_pass():
    with settled() as cluster:
        cluster.run_pod(behaviour=INSTANT)
        cluster.until_ready("web")
        cluster.world.run_for(15)
        mark_unready(cluster, "web")
        cluster.until(cluster.ready, 10.1)
        cluster.world.run_for(7)
        mark_unready(cluster, "web")
        assert cluster.until(cluster.ready, 10) == pytest.approx(3, abs=0.1)


def test_a_pass_that_an_outage_has_held_up_follows_at_once():
    with settled() as cluster:
        cluster.run_pod(behaviour=INSTANT)
        cluster.run_pod("job", behaviour=INSTANT | {"run-seconds": "10"}, restartPolicy="Never")
        cluster.until_ready("web", "job")
        for server in cluster.all:
            server.before = lambda _: ServiceUnavailable("a test", retry_after_s=25)
        cluster.world.run_for(30)
        for server in cluster.all:
            server.before = lambda _: None
        cluster.until(lambda: cluster.phase("job") == "Succeeded", 30)
        mark_unready(cluster, "web")
        assert cluster.until(cluster.ready, 10) < 0.1


@pytest.mark.parametrize(("seconds", "pulling"), [("0", []), ("1", ["Pulling"])])
def test_only_a_missing_image_is_said_to_be_pulled(seconds, pulling):
    with settled() as cluster:
        cluster.run_pod(behaviour=INSTANT | {"pull-seconds": seconds})
        cluster.world.run_for(5)
        assert reasons(cluster, "web") == [*pulling, "Pulled", "Created", "Started"]


def test_the_start_of_a_kubelet_and_a_cordon_are_events_of_the_node():
    with settled() as cluster:
        for unschedulable in (True, False):
            cluster.change("Node", "n1", unschedulable, "spec", "unschedulable")
            cluster.world.run_for(11)
        assert reasons(cluster, "n1") == [
            "Starting", "NodeAllocatableEnforced", "NodeHasSufficientMemory",
            "NodeHasNoDiskPressure", "NodeHasSufficientPID", "NodeReady", "NodeNotSchedulable",
            "NodeSchedulable",
        ]  # fmt: skip


def test_detailed_events_can_be_left_out():
    with settled(detailed_events=False) as cluster:
        cluster.run_pod(behaviour=INSTANT)
        cluster.world.run_for(5)
        assert (reasons(cluster, "web"), reasons(cluster, "n1")) == (["Started"], [])


def test_nodes_that_boot_together_renew_their_leases_at_unrelated_times():
    names = [f"n{number}" for number in range(1, 9)]
    with NodeCluster(*names) as cluster:
        cluster.world.run_for(25)
        leases = [cluster.get("Lease", name, "kube-node-lease") for name in names]
    times = [parse_time(lease["spec"]["renewTime"]) / 1e9 for lease in leases]
    assert max(times) - min(times) > 4


def test_a_pod_ends_two_relists_after_its_last_sidecar():
    with settled() as cluster:
        sidecar = {**container(), "name": "side", "restartPolicy": "Always"}
        does = INSTANT | {"run-seconds.main": "3", "stop-seconds.side": "2.2"}
        cluster.run_pod(behaviour=does, restartPolicy="Never", initContainers=[sidecar])
        cluster.until(lambda: "terminated" in main_status(cluster)["state"], 10)
        assert 4.05 < cluster.until(lambda: cluster.phase() == "Succeeded", 9) < 4.9


@pytest.mark.parametrize(("seconds", "downs"), [(25, [0]), (30, range(1, 11))])
def test_after_some_long_freezes_the_runtime_counts_as_down_once(seconds, downs):
    def is_down():
        conditions = cluster.get("Node", "n1")["status"]["conditions"]
        return any("runtime is down" in condition["message"] for condition in conditions)

    with settled() as cluster:
        machine, found = cluster.world.hosts["n1"].machine, 0
        for _ in range(12):
            machine.stop()
            cluster.world.run_for(seconds)
            machine.resume()
            cluster.world.run_for(9)
            found += is_down()
            cluster.world.run_for(6)
            assert not is_down()
    assert found in downs
