"""The live meter, on control planes that the tests start themselves."""

import json
import re
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from kactors.bench.errors import BenchError
from kactors.bench.meters.live import run as live_run
from kactors.bench.meters.live.kubeconfig import Kubeconfig
from kactors.bench.meters.live.owned import LABEL
from kactors.bench.meters.live.processes import own_control_plane
from kactors.bench.meters.live.relay import Relay
from kactors.bench.meters.live.target import LiveTarget
from kactors.bench.results.record import WorkloadRecord
from kactors.bench.run import run_workload
from kactors.bench.settings import Settings
from kactors.bench.workloads.cases import workload_of
from kactors.cluster.live.data_directory import DataDirectory
from kactors.operators.scripted.live import LiveApi
from kactors.runtime import Event, current_host, open_nursery, sleep
from kactors.transport.http2.carrier import Carrier
from kactors.transport.http2.connection import Http2Connection
from kactors.transport.http2.headers import encode_headers
from kactors.transport.streams import network_of
from tests.bench.test_external import POLLING
from tests.cli.test_bench import run

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("young_garbage_only")]

KINDS = ("pods", "nodes", "namespaces", "serviceaccounts", "priorityclasses")
SMALL = ("--nodes=2", "--pods=4")


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    """Yield the kubeconfig of a control plane, and the ID of its process."""
    data = tmp_path_factory.mktemp("live") / "cluster"
    with own_control_plane(data, 1, with_scheduler=True) as child:
        yield data / "kubeconfig", child.process.pid


@pytest.fixture
def foreign(plane, tmp_path):
    """Return a copy of the kubeconfig, which does not show that kactors started the cluster."""
    copy = tmp_path / "config"
    copy.write_text(plane[0].read_text())
    return copy


def contents(kubeconfig):
    """Return the names of the objects that a measurement could leave behind."""
    api = LiveApi(kubeconfig)
    names = {kind: [obj["metadata"]["name"] for obj in api.objects(kind, None)] for kind in KINDS}
    spaces = {event["metadata"]["namespace"] for event in api.objects("events", None)}
    return names, spaces - {"default", "kube-system"}


@pytest.mark.slow
def test_a_cluster_is_measured_and_left_as_it_was(plane):
    kubeconfig, pid = plane
    before = contents(kubeconfig)

    result = run(
        *SMALL,
        "--case=preemption",
        "--pods=2",
        f"--kubeconfig={kubeconfig}",
        f"--pid={pid}",
        "--json=-",
    )

    assert result.exit_code == 0, result.output
    items = {
        item["labels"]["Metric"]: item["data"] for item in json.loads(result.stdout)["dataItems"]
    }
    overall, with_events = (items[f"SchedulingThroughput{n}"] for n in ("Overall", "WithEvents"))
    assert overall["Average"] >= with_events["Average"] > 0
    assert items["Events"]["Count"] >= 2
    assert "--remove-leftovers" in result.stderr
    assert contents(kubeconfig) == before


@pytest.mark.slow
def test_pods_keep_off_the_nodes_of_a_cluster_in_use(plane):
    kubeconfig, _ = plane
    api = LiveApi(kubeconfig)
    roomy = {"allocatable": {"cpu": "999", "memory": "999Gi", "pods": "999"}}
    api.call("POST", "/api/v1/nodes", {"metadata": {"name": "theirs"}, "status": roomy})
    before, record = contents(kubeconfig), WorkloadRecord(workload_of("basic", 2, 4), "live")
    try:
        settings = Settings(target=LiveTarget(kubeconfig=Kubeconfig.read(kubeconfig)))
        assert run_workload(record, lambda _: None, settings=settings) == []
        assert contents(kubeconfig) == before
    finally:
        api.delete("nodes", "theirs", "")

    assert {pod["spec"]["nodeName"][:10] for pod in record.pods} == {"scheduler-"}
    assert all(LABEL in pod["spec"]["nodeSelector"] for pod in record.pods)
    assert "has other nodes" in record.warnings[0]


@pytest.mark.slow
@pytest.mark.parametrize(("ending", "status"), [(KeyboardInterrupt, 3), (BenchError, 1)])
def test_objects_are_removed_after_an_interrupt_or_an_error(plane, monkeypatch, ending, status):
    kubeconfig, _ = plane
    before = contents(kubeconfig)

    async def end(_self):
        raise ending

    monkeypatch.setattr(live_run._LiveRun, "_stop", end)
    result = run(*SMALL, f"--kubeconfig={kubeconfig}")

    assert result.exit_code == status
    assert contents(kubeconfig) == before


@pytest.mark.slow
def test_leftovers_are_reported_and_can_be_removed(plane, monkeypatch):
    kubeconfig, _ = plane
    before = contents(kubeconfig)
    with monkeypatch.context() as killed:
        killed.setattr(live_run, "_remove_run", lambda *_: None)
        run(*SMALL, f"--kubeconfig={kubeconfig}")
        again = run(*SMALL, f"--kubeconfig={kubeconfig}")

    removal = run(f"--kubeconfig={kubeconfig}", "--remove-leftovers")

    assert re.search("exists already: .* --remove-leftovers", again.output)
    assert re.match(r"removed [1-9]\d* objects", removal.output)
    assert contents(kubeconfig) == before


@pytest.mark.slow
@pytest.mark.parametrize("options", [SMALL, ("--remove-leftovers",)])
def test_without_a_terminal_a_foreign_cluster_needs_the_flag(foreign, monkeypatch, options):
    monkeypatch.setattr(Kubeconfig, "endpoint", None)  # not even its credentials are loaded

    result = run(*options, f"--kubeconfig={foreign}")

    assert result.exit_code == 2
    assert "add --yes" in " ".join(result.output.split())


@pytest.mark.slow
def test_a_second_default_scheduler_is_refused(foreign):
    # A cluster is ready before its scheduler holds the Lease. After it has bound pods, it does.
    assert run(*SMALL, f"--kubeconfig={foreign}", "--yes").exit_code == 0

    result = run(*SMALL, f"--kubeconfig={foreign}", "--yes", f"--scheduler={POLLING}")

    assert result.exit_code == 1
    assert "would compete with it" in result.output


@pytest.mark.slow
def test_a_rival_without_a_lease_is_refused(plane, monkeypatch):
    monkeypatch.setattr(live_run, "LEASES", "/apis/coordination.k8s.io/v1/namespaces/none/leases")
    monkeypatch.setattr(live_run, "_RIVAL_SECONDS", 120)  # the machine may be busy

    result = run(*SMALL, f"--kubeconfig={plane[0]}", f"--scheduler={POLLING}")

    assert result.exit_code == 1
    assert "takes pods with the schedulerName default-scheduler" in result.output


@pytest.mark.slow
def test_a_rival_that_is_late_shows_in_the_executables_own_count(plane, monkeypatch):
    monkeypatch.setattr(live_run, "LEASES", "/apis/coordination.k8s.io/v1/namespaces/none/leases")
    monkeypatch.setattr(live_run._LiveRun, "_check_for_rival", lambda *_: sleep(0))
    idle = f"--scheduler=env WITH_METRICS=1 {POLLING} --scheduler-name=none"

    result = run(*SMALL, f"--kubeconfig={plane[0]}", idle, "--scheduler-name=default-scheduler")

    assert result.exit_code == 1
    assert "has bound 4 of the 4 measured pods" in result.output


@pytest.mark.slow
def test_an_executables_own_figures_cover_only_the_measured_pods(plane):
    polling = f"--scheduler=env WITH_METRICS=1 {POLLING} --scheduler-name=polling"

    result = run(*SMALL, f"--kubeconfig={plane[0]}", f"--pid={plane[1]}", polling, "--json=-")

    assert result.exit_code == 0, result.output
    items = {
        item["labels"]["Metric"]: item["data"] for item in json.loads(result.stdout)["dataItems"]
    }
    attempts = items["scheduler_scheduling_attempt_duration_seconds"]
    assert (attempts["Count"], attempts["Average"]) == (4, pytest.approx(3))  # not the probe
    assert set(items["CPUTime"]) == {"Scheduler", "ControlPlane", "Meter"}


@pytest.mark.slow
def test_an_executable_is_measured_on_a_new_control_plane_whatever_the_environment_says(
    plane, monkeypatch
):
    monkeypatch.setenv("KUBECONFIG", str(plane[0]))
    monkeypatch.setattr(live_run, "_remove_run", None)  # it would hide a visit
    before = contents(plane[0])

    result = run(*SMALL, f"--scheduler={POLLING} --scheduler-name=polling")

    assert result.exit_code == 0, result.output
    assert "only 0 Events were written for 4 pods" in result.output
    assert "the scheduler's own latencies are unknown" in result.output
    assert contents(plane[0]) == before


@pytest.mark.slow
def test_the_relay_answers_over_http2_with_the_rights_of_each_request(plane, tmp_path):
    server, answers = Kubeconfig.read(plane[0]).endpoint(), {}

    async def ask(connection, name, *credentials):
        done, parts = Event(), answers.setdefault(name, [])

        def take(part, *, ended):
            parts.append(part)
            if ended:
                done.set()

        owner = SimpleNamespace(on_headers=take, on_data=take, on_reset=id, on_room=list)
        request = [(":method", "GET"), (":path", "/api/v1/namespaces"), *credentials]
        connection.open(encode_headers(request), owner).end()
        await done.wait()

    async def main(_api):
        relay, connection = Relay(DataDirectory(plane[0].parent), server), Http2Connection()
        async with open_nursery() as nursery:
            await relay.start(nursery, tmp_path / "config")
            to = Kubeconfig.read(tmp_path / "config").endpoint()
            to.tls.set_alpn_protocols(["h2"])
            stream = await network_of(current_host()).connect(to.host, to.port, tls=to.tls)
            nursery.start_soon(Carrier(stream, connection).run)
            await ask(connection, "admin", ("authorization", f"Bearer {to.token}"))
            await ask(connection, "nobody")
            nursery.cancel_scope.cancel()
        await relay.aclose()

    live_run._with_api(server, main)

    head, *body = answers["admin"]
    assert (head[":status"], json.loads(b"".join(body))["kind"]) == ("200", "NamespaceList")
    assert answers["nobody"][0][":status"] in {"401", "403"}


@pytest.mark.slow
def test_credentials_come_from_files_beside_the_kubeconfig_or_from_a_plugin(foreign):
    config = json.loads(foreign.read_text())
    token = config["users"][0]["user"]["token"]
    foreign.with_name("token").write_text(f"{token}\n")
    printed = f"print({json.dumps({'status': {'token': token}})!r})"
    plugin = {"apiVersion": "v1", "command": sys.executable, "args": ["-c", printed]}
    for user in ({"tokenFile": "token"}, {"exec": plugin}):
        foreign.write_text(json.dumps({**config, "users": [{**config["users"][0], "user": user}]}))

        assert Kubeconfig.read(foreign).endpoint().token == token


@pytest.mark.parametrize(
    ("change", "complaint"),
    [
        ({"current-context": ""}, "no current-context"),
        ({"current-context": "other"}, "no context 'other'"),
        ({"clusters": 3}, "not a complete kubeconfig"),
        ({"users": [{"name": "u", "user": {"as": "jane"}}]}, "as is not supported"),
        ({"users": [{"name": "u", "user": {"client-key": "missing"}}]}, "cannot load"),
    ],
)
def test_a_kubeconfig_that_cannot_be_followed_is_an_error(tmp_path, change, complaint):
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": "https://cluster.invalid"}}],
        "users": [{"name": "u", "user": {}}],
    }
    Path(tmp_path, "config").write_text(json.dumps(config | change))

    with pytest.raises(BenchError, match=complaint):
        Kubeconfig.read(tmp_path / "config").endpoint()


@pytest.mark.parametrize(
    ("options", "complaint"),
    [
        (("--yes",), "--yes needs --kubeconfig"),
        (("--scheduler-name=x",), "needs --scheduler or --kubeconfig"),
        (("--scheduler=x", "--meter=algorithm"), "cannot be combined with --meter algorithm"),
        (("--meter=live", "--profile"), "cannot be combined with a live measurement"),
        (("--scheduler=true", "--scheduler=true"), "two schedulers are called 'true'"),
    ],
)
def test_options_without_effect_are_refused(options, complaint):
    result = run(*options)

    assert result.exit_code == 2
    assert complaint in result.output


def test_a_built_in_case_has_its_threshold_only_end_to_end(monkeypatch):
    thresholds = []

    def note(record, *_, **__):
        thresholds.append(record.workload.threshold)
        return []

    monkeypatch.setattr("kactors.bench.command.workloads.run_workload", note)
    for meter in ("end-to-end", "algorithm", "live"):
        run("--nodes=5000", f"--meter={meter}")

    assert thresholds[0] > 0
    assert thresholds[1:] == [None, None]
