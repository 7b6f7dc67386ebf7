"""Schedulers that are not ours: their commands, their pods, and their replays in virtual time."""

import json
import os
import shlex
import shutil
import sys
from pathlib import Path

import pytest

from kactors.api.times import parse_time
from kactors.bench.errors import BenchError
from kactors.bench.meters import process_usage
from kactors.bench.meters.adapting import PodAdapter
from kactors.bench.meters.external import read_scheduler
from kactors.bench.traces.events import make_pod, pod_spec
from kactors.bench.traces.simulation.external_replay import ExternalReplay
from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")
needs_kube_scheduler = pytest.mark.skipif(
    not shutil.which("kube-scheduler"), reason="kube-scheduler is not installed"
)

POLLING = shlex.join([sys.executable, str(Path(__file__).with_name("polling_scheduler.py"))])
CONFIG = """
apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf, qps: 7}
profiles: [{schedulerName: packer}]
"""


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])


def executable(usage):
    """Return the command of a program that only prints its help."""
    Path("sched").write_text(f"#!/bin/sh\necho {shlex.quote(usage)}\n")
    Path("sched").chmod(0o755)
    return "./sched"


def test_a_scheduler_gets_the_flags_that_it_knows_and_lacks():
    command = executable("--kubeconfig string\n--leader-elect\n--kube-api-qps float")

    scheduler = read_scheduler(f"mine={command} --kube-api-qps 20")

    assert scheduler.name == "mine"
    flags = ["--kube-api-qps", "20", "--kubeconfig=/k", "--leader-elect=false"]
    assert scheduler.command("/k", "/c")[1:] == flags


@pytest.mark.parametrize(
    "flag", ["--config=c.yaml", "--config c.yaml", "--config overridden.yaml --config c.yaml"]
)
def test_a_configuration_file_cannot_lead_a_scheduler_to_another_cluster(flag):
    Path("c.yaml").write_text(CONFIG)

    scheduler = read_scheduler(f"{executable('--config string')} {flag}")

    assert scheduler.scheduler_name == "packer"
    assert scheduler.command("/k", "/c")[1:] == ["--config=/c"]
    connection = json.loads(scheduler.config_text("/k"))["clientConnection"]
    assert connection == {"kubeconfig": "/k", "qps": 7, "burst": 5000}


@pytest.mark.parametrize(("flags", "name"), [("", "volcano"), ("--scheduler-name=x", "x")])
def test_the_name_for_pods_comes_from_the_flags_or_their_defaults(flags, name):
    command = executable("  --scheduler-name stringArray   takes these pods (default [volcano])")

    assert read_scheduler(f"{command} {flags}").scheduler_name == name


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("./sched --kubeconfig=other", "names a cluster"),
        ("./sched --master other", "names a cluster"),
        ("env KUBECONFIG=other ./sched", "names a cluster"),
        ("./sched --config missing.yaml", "no configuration file"),
        ("./sched 'open", "No closing quotation"),
        ("./missing", "no executable './missing'"),
        ("name=", "no executable"),
    ],
)
def test_a_command_that_cannot_be_measured_is_refused(text, complaint):
    executable("")

    with pytest.raises(BenchError, match=complaint):
        read_scheduler(text)


def adapted(crd, gang):
    manifests = [{"kind": "CustomResourceDefinition", "metadata": {"name": crd}}]
    pod = make_pod("p", pod_spec((("cpu", 1000),), priority=5), gang=gang)
    return PodAdapter("other", manifests, "class").adapted(pod, 3 if gang else 0)


@pytest.mark.parametrize(("gang", "group", "size"), [("g", "g", 3), ("", "group-of-p", 1)])
def test_each_pod_of_volcano_has_a_group(gang, group, size):
    pod, (priority_class, pod_group) = adapted("podgroups.scheduling.volcano.sh", gang)

    assert pod["metadata"]["annotations"] == {"scheduling.k8s.io/group-name": group}
    assert (priority_class["metadata"]["name"], priority_class["value"]) == ("class-5", 5)
    assert pod_group["metadata"]["name"] == group
    assert pod_group["spec"] == {
        "minMember": size,
        "queue": "default",
        "priorityClassName": "class-5",
    }


def test_a_gang_of_the_coscheduling_plugin_is_named_by_a_label():
    pod, (_, pod_group) = adapted("podgroups.scheduling.x-k8s.io", "g")

    assert pod["metadata"]["labels"] == {"scheduling.x-k8s.io/pod-group": "g"}
    assert "schedulingGroup" not in pod["spec"]
    assert (pod_group["apiVersion"], pod_group["spec"]) == (
        "scheduling.x-k8s.io/v1alpha1",
        {"minMember": 3},
    )


def replay(trace, *options):
    Path("t.csv").write_text(trace)
    result = run("--trace=t.csv", "--json=r.json", *options)
    written = Path("r.json").exists() and Path("r.json").read_text()
    return result, json.loads(written)["policies"] if written else []


@pytest.mark.slow
def test_a_year_with_a_slow_scheduler_shows_its_delay_and_skips_idle_time():
    trace = (
        "event,name,namespace,arrival,duration,cpu,gpu_model\n"
        "add-node,Node #1,,0,,4,A100 80GB\n"
        "pod,First pod,My Team,0,1h,1,A100 80GB\n"
        "pod,second,,365d,1h,1,\n"
    )

    result, (ours, theirs) = replay(trace, "--policy=default", f"--scheduler=slow={POLLING}")

    assert result.exit_code == 0, result.output
    assert (theirs["name"], theirs["pods"]) == ("slow", ours["pods"])
    assert ours["waiting_s"]["max"] == 0 < theirs["waiting_s"]["max"] <= 1.01
    assert theirs["makespan_s"] == pytest.approx(365 * 86400 + 3600, abs=1.01)


@pytest.mark.slow
@pytest.mark.parametrize(("arrivals", "warns"), [(20, False), (30, True)])
def test_a_wait_of_five_minutes_on_an_executables_own_clock_is_reported(arrivals, warns):
    # The executable gets eleven seconds after each arrival, and the first node comes last.
    pods = [f"pod,p{minute},{minute}m,1m,1" for minute in range(arrivals)]
    trace = "\n".join(["event,name,arrival,duration,cpu", *pods, "add-node,n,1h,,64\n"])

    result, _ = replay(trace, f"--scheduler={POLLING}")

    assert result.exit_code == (3 if warns else 0), result.output
    assert (":late-retry]" in result.output) is warns


@pytest.mark.slow
@pytest.mark.parametrize(("lifetime_s", "warns"), [(150, False), (3600, True)])
def test_the_five_minutes_count_for_each_pod_and_go_on_when_a_waiting_one_is_deleted(
    lifetime_s, warns
):
    # Two pods or more wait at all times, and one of them is deleted every minute.
    pods = [f"pod,first,0,{lifetime_s}s,1", "pod,last,31m,32m,1"]
    pods += [f"pod,p{minute},{minute}m,{minute * 60 + 150}s,1" for minute in range(20)]
    trace = "\n".join(["event,name,arrival,end,cpu", *pods, "add-node,n,30m,,64\n"])

    result, _ = replay(trace, f"--scheduler={POLLING}")

    assert result.exit_code == (3 if warns else 0), result.output
    assert (":late-retry]" in result.output) is warns


@pytest.mark.slow
def test_an_executable_gets_a_recorded_pod_with_a_priority_of_the_system():
    container = {"name": "dns", "image": "dns", "resources": {"requests": {"cpu": "1"}}}
    priority = {"priority": 2_000_000_000, "priorityClassName": "system-cluster-critical"}
    metadata = {"name": "dns", "creationTimestamp": "2026-01-01T00:00:00Z"}
    pod = {"kind": "Pod", "metadata": metadata, "spec": {"containers": [container], **priority}}

    result, policies = replay(json.dumps(pod), "--nodes=1", f"--scheduler={POLLING}")

    assert result.exit_code == 0, result.output
    assert policies[0]["pods"]["running"] == 1


@pytest.mark.slow
def test_a_scheduler_that_overfills_a_node_fails():
    result, _ = replay("arrival,cpu,replicas\n0,40,2\n", "--nodes=2", f"--scheduler={POLLING}")

    assert result.exit_code == 1
    assert "was bound to node-0, which lacks cpu" in result.output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        ((f"--scheduler={POLLING} --exit 3",), "has exited with status 3"),
        ((f"--scheduler={POLLING}", "--scheduler-name=x"), "schedulerName x got no node"),
        ((f"--scheduler={POLLING}", f"--scheduler={POLLING}"), "two schedulers are called"),
    ],
)
def test_a_scheduler_that_cannot_take_part_is_an_error(options, complaint):
    result, _ = replay("arrival,cpu\n0,1\n", "--nodes=1", *options)

    assert result.exit_code == 2
    assert complaint in result.output


@pytest.mark.slow
@needs_kube_scheduler
def test_kube_scheduler_and_ours_agree_on_waits_preemptions_and_removed_nodes():
    trace = (
        "event,name,arrival,duration,cpu,priority,replicas\n"
        "add-node,a,0,,8,,\nadd-node,b,0,,4,,\n"
        "pod,low,0,1h,4,0,3\npod,later,5m,1h,3,0,1\npod,urgent,10m,10m,8,100,1\n"
        "remove-node,b,30m,,,,\n"
    )

    result, (ours, theirs) = replay(trace, "--policy=default", "--scheduler=kube-scheduler")

    assert result.exit_code == 0, result.output
    assert (theirs["preemptions"], theirs["displaced"]) == (2, 1)
    for figure in ("pods", "preemptions", "displaced"):
        assert ours[figure] == theirs[figure]
    assert ours["utilization"] == pytest.approx(theirs["utilization"], rel=0.01)


@pytest.mark.slow
@needs_kube_scheduler
def test_kube_scheduler_preempts_the_pod_that_started_last_in_the_trace():
    rows = [f"{hour}h,{17 - hour}h,4,0" for hour in range(8)]
    trace = "\n".join(["arrival,duration,cpu,priority", *rows, "8h,1m,4,100\n"])
    cluster = ("--nodes=8", "--node-size=cpu=4,memory=8Gi")

    _, (theirs,) = replay(trace, *cluster, "--scheduler=kube-scheduler")

    # The victim begins again after 8 hours, and the pod that started last runs for 10.
    assert round(theirs["makespan_s"] / 3600) == 18


@pytest.mark.slow
@needs_kube_scheduler
def test_the_own_cpu_time_of_kube_scheduler_shows_how_many_nodes_it_scores():
    options = []
    for share in (10, 100):
        header = CONFIG.partition("clientConnection")[0]
        Path(f"{share}.yaml").write_text(f"{header}percentageOfNodesToScore: {share}\n")
        options.append(f"--scheduler={share}=kube-scheduler --config {share}.yaml")

    _, (few, every) = replay("arrival,cpu,replicas\n0,1,100\n", "--nodes=800", *options)

    assert every["scheduler_cpu_seconds"] > 1.3 * few["scheduler_cpu_seconds"]


@pytest.mark.slow
def test_all_timestamps_in_the_api_are_those_of_the_trace(monkeypatch):
    bound = []
    monkeypatch.setattr(ExternalReplay, "_on_delete", lambda _self, pod: bound.append(pod))
    trace = "arrival,duration,cpu\n0,1h,1\n30d,2h,1\n40d,1h,1\n"

    replay(trace, "--nodes=1", f"--scheduler={POLLING}")

    _probe, first, second, *_ = bound
    (scheduled,) = second["status"]["conditions"]
    times = (
        second["metadata"]["creationTimestamp"],
        scheduled["lastTransitionTime"],
        second["status"]["startTime"],
        second["metadata"]["deletionTimestamp"],
    )
    origin_ns = parse_time(first["metadata"]["creationTimestamp"])
    seconds = [(parse_time(time) - origin_ns) / 1e9 - 30 * 86400 for time in times]
    assert seconds == pytest.approx([0, 0, 0, 7200], abs=1)  # it polls once a second


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "cause"),
    [
        pytest.param(POLLING, "unknown", id="silent"),
        pytest.param("kube-scheduler", "a node", marks=needs_kube_scheduler),
    ],
)
def test_an_executable_has_the_same_window_and_only_the_causes_that_it_gives(command, cause):
    trace = "event,name,arrival,cpu\nadd-node,n,0,1\npod,p,0,1\nremove-node,n,5,\n"

    _, (theirs,) = replay(trace, "--until=20s", f"--scheduler={command}")

    assert (theirs["window_s"], theirs["jobs"]["waited_for"]) == (20, {cause: 1})


def test_the_own_cpu_time_of_a_scheduler_is_without_its_start_and_the_simulation(monkeypatch):
    def user_seconds(processes):
        assert os.getpid() not in processes
        return next(readings)

    readings = iter([3.0, 4.0, 4.5])  # after the probe, before the first pod, and at the end
    monkeypatch.setattr(process_usage, "user_seconds", user_seconds)

    _, (theirs,) = replay("arrival,cpu\n0,1\n", "--nodes=1", f"--scheduler={POLLING}")

    assert theirs["scheduler_cpu_seconds"] == 0.5
    assert theirs["cpu_seconds"] > 0


@pytest.mark.slow
def test_a_scheduler_without_a_process_is_said_not_to_be_measured(monkeypatch):
    monkeypatch.setattr("kactors.bench.traces.simulation.external_replay._traced_processes", set)

    _, (theirs,) = replay("arrival,cpu\n0,1\n", "--nodes=1", f"--scheduler={POLLING}")

    assert "its own CPU time and memory are not measured" in "".join(theirs["notes"])
