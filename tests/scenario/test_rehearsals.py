"""Steps that act as kubectl does, pods that stay pending, and scenarios in several files."""

import sys

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.cluster import SimulatedCluster, Topology
from kactors.scenario import (
    Always,
    Apply,
    CompactHistory,
    Defragment,
    Delete,
    DisarmAlarms,
    Pending,
    Scale,
    Scenario,
    deployment,
    job,
)
from kactors.scenario.loader import load
from kactors.scenario.replay import replay_source
from kactors.scenario.runner.run import run

pytestmark = pytest.mark.slow

SMALL = Topology.of(masters=1, nodes=1, dns_replicas=0, detail="fast")


@pytest.fixture
def cluster():
    with SimulatedCluster(SMALL) as cluster:
        cluster.wait_until_ready()
        yield cluster


def perform(cluster, *steps):
    for step in steps:
        cluster.call(step.perform)


def config_map(name, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def test_apply_removes_what_a_manifest_has_lost_and_keeps_what_others_have_set(cluster):
    perform(cluster, Apply(config_map("c", a="1", b="2"), at_s=0))
    cluster.apply(config_map("c", other="3"))
    perform(cluster, Apply(config_map("c", a="4"), at_s=0))

    assert cluster.observer.object("configmaps", "c", "default")["data"] == {"a": "4", "other": "3"}


def test_scale_writes_the_subresource_as_kubectl(cluster):
    perform(cluster, Apply(deployment("web", 1), at_s=0), Scale("web", replicas=2, at_s=0))

    entries = cluster.observer.object("deployments", "web", "default")["metadata"]["managedFields"]
    managers = {(entry["manager"], entry.get("subresource", "")) for entry in entries}
    assert {("kubectl-client-side-apply", ""), ("kubectl", "scale")} <= managers


def test_delete_takes_the_pods_of_a_job_with_it(cluster):
    cluster.apply(job("work", 1, seconds=1000))
    cluster.world.run_until(lambda: bool(cluster.observer.objects("pods", "default")), timeout=30)

    perform(cluster, Delete("work", kind="jobs", at_s=0))
    cluster.world.run_for(45)

    assert cluster.observer.objects("pods", "default") == []


def test_a_full_database_takes_writes_again_only_after_a_defragmentation():
    def written(name, at_s):
        return Apply(
            config_map(name, a=str(at_s % 10) * 90_000), at_s=at_s, patience_s=0.9, may_fail=True
        )

    script = (
        *(written("big", second) for second in range(1, 10)),
        CompactHistory(at_s=11), DisarmAlarms(at_s=12), written("early", 13),
        Defragment(at_s=14), DisarmAlarms(at_s=15), written("late", 16),
    )  # fmt: skip
    topology = attrs.evolve(SMALL, detail="exact", knobs={"etcd.quota_bytes": 1_500_000})

    outcome, _ = run(Scenario(name="full", topology=topology, script=script, chaos_s=18), 0)

    done = {step["summary"]: step["done"] for step in outcome.as_json()["steps"]}
    assert (done["Apply ConfigMap early"], done["Apply ConfigMap late"]) == (False, True)


@pytest.mark.parametrize(
    ("because", "verdict"), [("node affinity", "held"), ("memory", "violated")]
)
def test_a_goal_can_expect_pods_to_stay_pending(because, verdict):
    nowhere = deployment("batch", 2)
    nowhere["spec"]["template"]["spec"]["nodeSelector"] = {"disk": "none"}
    goal = Always("the batch waits", Pending("batch", pods=2, because=because))
    scenario = Scenario(
        name="pending", topology=SMALL, workload=(nowhere,), goals=(goal,), chaos_s=3
    )

    assert run(scenario, 0)[0].verdict == verdict


SCENARIO_FILE = '''"""Uses the file beside it."""
from _settings import NAME

from kactors.scenario import Scale, Scenario, Topology

SCENARIO = Scenario(
    name=NAME,
    topology=Topology.of(1, 0),
    script=(Scale("absent", replicas=1, at_s=0, patience_s=1, may_fail=True),),
    chaos_s=2,
)
'''


@pytest.fixture
def two_folders(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", list(sys.path))
    for name in ("one", "two"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "_settings.py").write_text(f"NAME = {name!r}")
        (tmp_path / name / "scenario.py").write_text(SCENARIO_FILE)
    return [tmp_path / name / "scenario.py" for name in ("one", "two")]


def test_a_scenario_and_its_replay_file_import_the_file_beside_it(two_folders, tmp_path):
    one, two = map(load, two_folders)
    replay = tmp_path / "replay.py"
    replay.write_text(replay_source(two, two.scenario, 0))

    assert (one.scenario.name, two.scenario.name) == ("one", "two")
    assert load(replay).scenario.name == "two"


def test_a_step_that_may_fail_and_did_is_shown(two_folders):
    result = CliRunner().invoke(main, ["run", str(two_folders[0])])

    assert result.exit_code == 3, "a step about an object that never existed is a gap"
    assert 'failed  Scale absent to 1, as it may: deployments.apps "absent" not' in result.output
