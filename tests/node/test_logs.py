"""The logs of pods that have ended, or have not begun."""

from math import inf

import pytest

from kactors.api.kubelet_requests import ContainerLogs, Execute, Output
from kactors.api.times import parse_time
from kactors.node.runtime.log import ContainerLog
from kactors.runtime import move_on_after, sleep
from tests.node.cluster import NodeCluster
from tests.node.objects import pod

QUICK = {"pull-seconds": "1", "up-seconds": "0.1", "run-seconds": "2", "log": "done"}


class Terminal:
    """Keeps what is sent."""

    def __init__(self) -> None:
        self.sent: list[Output] = []

    async def send(self, output: Output) -> None:
        """Keep a piece."""
        self.sent.append(output)


def log_of(cluster: NodeCluster, **options: bool) -> str:
    """Return the log of the pod's container, or why there is none."""
    terminal = Terminal()
    asked = ContainerLogs(cluster.get("Pod", "web")["metadata"]["uid"], "main", **options)

    async def story(_: object) -> None:
        await cluster.kubelets["n1"].on_logs(asked, terminal)

    cluster.world.call("n1", story)
    return "".join(output.problem or output.data.decode() for output in terminal.sent)


def test_a_pod_that_has_ended_keeps_its_log() -> None:
    """Until it is deleted; also when its node has started anew."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK, restartPolicy="Never")
        cluster.until(lambda: cluster.phase() == "Succeeded", 20)
        cluster.world.run_for(1)
        assert cluster.containers() == ()
        assert log_of(cluster) == "done\n"
        missing = 'previous terminated container "main" in pod "web" not found'
        assert log_of(cluster, previous=True) == missing
        cluster.world.crash("n1")
        cluster.world.hosts["n1"].machine.restart()
        cluster.world.run_for(20)
        assert log_of(cluster) == "done\n"


def test_a_failed_pod_keeps_the_logs_of_its_last_two_starts() -> None:
    """As ``kubectl logs --previous`` needs them."""
    with NodeCluster() as cluster:
        cluster.run_pod(
            behaviour=QUICK | {"exit-code": "1"}, restartPolicy="Always", activeDeadlineSeconds=12
        )
        cluster.until(lambda: cluster.phase() == "Failed", 40)
        cluster.world.run_for(1)
        assert cluster.containers() == ()
        assert (log_of(cluster), log_of(cluster, previous=True)) == ("done\n", "done\n")


def test_a_container_that_waits_has_no_log() -> None:
    """The error has the reason."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"pull-failure": "1"})
        cluster.world.run_for(8)
        expected = 'container "main" in pod "web" is waiting to start: '
        assert log_of(cluster) in {
            f"{expected}image can't be pulled", f"{expected}trying and failing to pull image",
        }  # fmt: skip


def test_a_command_that_a_container_lacks_is_named() -> None:
    """On standard error, since clients show the exit status alone; with those that it has."""
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"run-seconds": "never"})
        cluster.until_ready("web")
        terminal = Terminal()
        asked = Execute("1", cluster.get("Pod", "web")["metadata"]["uid"], "main", ("curl", "web"))

        async def story(_: object) -> None:
            await cluster.kubelets["n1"].on_execute(asked, terminal)

        cluster.world.call("n1", story)
        shown, last = terminal.sent
        assert shown.error
        assert b'"curl": executable file not found in $PATH; a simulated container' in shown.data
        assert b" ls, " in shown.data
        assert last.status == 127


@pytest.mark.parametrize("jump_s", [-30, 30])
def test_a_jump_of_the_clock_moves_the_end_of_a_container_and_changes_no_line(jump_s) -> None:
    with NodeCluster() as cluster:
        behaviour = QUICK | {"run-seconds": "11", "log-seconds": "4"}
        cluster.run_pod(behaviour=behaviour, restartPolicy="Never")
        cluster.until(lambda: cluster.phase() == "Running", 20)
        machine = cluster.world.hosts["n1"].machine

        async def jump() -> None:
            await sleep(1)
            machine.clock.jump(jump_s * 10**9)

        machine.spawn(jump, name="jump")
        assert log_of(cluster, follow=True) == "done\n" * 3
        cluster.until(lambda: cluster.phase() == "Succeeded", 20)
        ended = cluster.status()["containerStatuses"][0]["state"]["terminated"]
        lived_ns = parse_time(ended["finishedAt"]) - parse_time(ended["startedAt"])
        assert lived_ns == (11 + jump_s) * 10**9
        cluster.world.run_for(2)
        assert log_of(cluster) == "done\n" * 3


def test_the_time_of_the_next_line_is_exact() -> None:
    start_ns = 1_800_000_000_000_000_001
    log = ContainerLog.of(pod(behaviour={"log-seconds": "0.25"}), "main", start_ns, inf)
    assert log.next_ns(start_ns) == start_ns + 250_000_000


def test_the_previous_log_in_a_back_off_is_that_of_the_latest_crash() -> None:
    with NodeCluster() as cluster:
        cluster.run_pod(behaviour=QUICK | {"exit-code": "1"})
        cluster.until(lambda: "CrashLoopBackOff" in str(cluster.status()), 400)
        cluster.world.run_for(0.05)
        crash = cluster.status()["containerStatuses"][0]["lastState"]["terminated"]
        assert log_of(cluster, previous=True, timestamps=True).startswith(crash["startedAt"][:-1])


def test_a_followed_log_answers_before_its_first_line() -> None:
    with NodeCluster() as cluster:
        cluster.run_pod()
        cluster.until(lambda: cluster.phase() == "Running", 60)
        uid, terminal = cluster.get("Pod", "web")["metadata"]["uid"], Terminal()
        asked = ContainerLogs(uid, "main", follow=True, tail_lines=0)

        async def story(_: object) -> None:
            with move_on_after(0.1):
                await cluster.kubelets["n1"].on_logs(asked, terminal)

        cluster.world.call("n1", story)
        assert terminal.sent == [Output()]
