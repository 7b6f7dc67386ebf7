"""`kactors perturb` finds an operator's bugs from its manifests, and raises no false alarm."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from kactors.cli.main import main
from kactors.operators import Workload, perturb
from kactors.operators.inputs.samples import Samples
from kactors.operators.results.report import as_text
from kactors.operators.runs.stage import started
from kactors.scenario import Scenario, Topology, deployment
from kactors.scenario.errors import InvalidScenario


def kactors(*words: str) -> Result:
    """Run a command."""
    return CliRunner().invoke(main, words, catch_exceptions=False)


def perturbed(arguments: str, *options: str) -> tuple[Result, Any]:
    """Perturb the operator with some arguments; return the result and its JSON."""
    program = ("--program", f"python manager.py {arguments}")
    done = kactors("perturb", "--samples=deploy", *program, "-j1", "--json=out.json", *options)
    return done, json.loads(Path("out.json").read_text()) if done.exit_code != 2 else None


@pytest.mark.nightly
@pytest.mark.usefixtures("deploy")
def test_a_crash_is_tried_between_all_objects_and_random_values_raise_no_alarm() -> None:
    done, result = perturbed("one-check", "--fault=crash", "--workload=db-create")

    (failure,) = result["failures"]
    assert (done.exit_code, result["untried"], failure["runs"], failure["faults"]) == (1, 0, 1, 1)
    assert failure["text"].endswith(
        "recover: Secret db-tls-internal is missing, unlike without faults"
    )
    assert [line["text"] for line in failure["between"]] == [
        "Secret db-tls created by manager",
        "Secret db-tls-internal created by manager",
    ]
    assert "It crashed between these writes" in done.stdout
    assert "Secret db-tls-internal without faults:" in done.stdout
    assert "files without manifests were left out (1): deploy/values.yaml" in done.stderr
    replayed = kactors("replay", failure["file"])
    assert replayed.exit_code == 1
    assert failure["text"] in replayed.stdout


@pytest.mark.nightly
@pytest.mark.usefixtures("deploy")
def test_the_past_comes_back_to_an_operator_that_runs_as_its_deployment_says() -> None:
    options = ("--deployment=deploy/operator.yaml", "--fault=stale", "--workload=recreate")
    _, result = perturbed("", *options)

    (failure,) = result["failures"]
    assert failure["text"] == (
        "Data was deleted: Secret system/db was deleted and recreated while its owner existed "
        "2 times; without faults 1"
    )
    assert "reads a cache of databases from before delete secrets" in failure["what"]
    assert [line["text"].split()[2] for line in failure["history"]].count("deleted") == 2
    assert "deleting the password of db" in [line["text"] for line in failure["log"]]


@pytest.mark.usefixtures("deploy", "quick_findings")
def test_a_slow_operator_works_for_a_resource_that_is_gone() -> None:
    _, result = perturbed("goes-on", "--fault=slow", "--workload=recreate")

    (failure,) = result["failures"]
    assert "Secret db was created after the last finalizer" in failure["text"]


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator")
@pytest.mark.reports("needless-writes")
def test_work_for_a_resource_that_is_gone_is_a_warning_if_it_needs_no_fault() -> None:
    _, result = perturbed("goes-on uncached", "--fault=crash", "--workload=recreate", "--runs=1")

    assert result["verdict"] == "held"
    assert result["warnings"][-1] == (
        "db-recreate: even without faults, Secret db was created after the last finalizer "
        "of its owner had been removed; change the controller so that it avoids such writes"
    )


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator")
def test_the_late_write_of_a_former_leader_makes_a_duplicate() -> None:
    """The other writes of the leader, which name their objects, do no harm."""
    done, result = perturbed("elect generated", "--fault=leaders", "--workload=db-create")

    (failure,) = result["failures"]
    assert (failure["runs"], result["untried"], result["skipped"]) == (1, 0, [])
    assert result["patterns"]["leaders"] > 1
    assert failure["text"].endswith("there are 2 secrets named db-key-*; without faults 1")
    assert failure["what"].startswith("the leader stands still, and its create secrets, number 1")
    assert "the program is an administrator: --deployment gives it its own rights" in done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "one_node")
def test_runs_without_faults_wait_for_the_timer_of_an_operator() -> None:
    done, result = perturbed("timer", "--fault=crash", "--workload=db-create")

    assert (result["failures"], result["runs"]) == ([], 3), done.stdout


@pytest.mark.slow
@pytest.mark.usefixtures("widgets", "quick_findings", "one_node")
def test_a_run_ends_as_soon_as_it_has_rejoined_the_run_without_faults():
    ends: dict[str, float] = {}
    result = perturb(
        Samples("python widget.py remembers", ("widgets.yaml",), wanted=("w-create",)).workloads(),
        "widget",
        patterns=("crash",),
        progress=lambda _done, _total, plan, outcome: ends.update(
            {plan.between[0].title: outcome.timeline.phases["end"] - outcome.scenario.chaos_s}
        ),
    )

    assert [finding.evidence.subject for finding in result.found] == ["Service w"]
    assert ends["Service w"] <= 0 < ends["ConfigMap w"]
    report = "\n".join(as_text(result, [None], result.judgement()))
    assert "It crashed between these writes" in report
    assert "Service w without faults:" in report


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator")
def test_an_upgrade_is_a_workload() -> None:
    options = ("--upgrade-from=python manager.py old", "--fault=crash", "--workload=upgrade")
    done, _ = perturbed("", *options)

    assert done.exit_code == 0
    assert "1 of 1: db-upgrade: crash after patch configmaps, number 1 (db): held" in done.stderr


@pytest.mark.nightly
def test_a_kind_with_the_plural_of_a_built_in_one_is_followed(deploy: Path) -> None:
    for file in (deploy / "crd.yaml", Path("manager.py")):
        file.write_text(file.read_text().replace("databases", "jobs"))
    done, _ = perturbed("", "--fault=slow", "--workload=recreate")

    assert done.exit_code == 0
    assert "stands still after patch jobs, number 1 (db): held" in done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator", "runs_not_cut_off")
def test_no_run_begins_after_the_time_limit() -> None:
    done, result = perturbed("", "--max-time=0.001s")

    assert (done.exit_code, result["complete"], result["workloads"]) == (3, False, ["db-create"])
    assert result["untried"] == result["plans"] > result["runs"] == 0
    assert result["skipped"] == [
        "no time was left for these workloads: db-recreate; raise --max-time"
    ]
    assert "all ended in the same state" not in done.stdout


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator", "runs_not_cut_off")
def test_a_limit_names_the_runs_with_two_replicas_that_it_has_prevented() -> None:
    _, result = perturbed("elect", "--fault=leaders", "--workload=db-create", "--max-time=0.001s")

    assert (result["complete"], result["inconclusive"]) == (
        False,
        "no run finished within the time limit: raise --max-time (in pytest, --kactors-max-time)",
    )
    assert result["skipped"] == [
        "no time was left for these workloads: db-create with two replicas; raise --max-time"
    ]


@pytest.mark.slow
@pytest.mark.usefixtures("deploy")
def test_an_operator_that_only_elects_a_leader_is_not_tested() -> None:
    topology = Topology.of(masters=1, nodes=0, dns_replicas=0, detail="fast")
    programs = ("python manager.py elect",)
    scenario = Scenario(name="idle", topology=topology, programs=programs, chaos_s=1)
    result = perturb(scenario, "manager", patterns=("leaders",))

    assert result.judgement().reason == (
        "manager wrote nothing, so nothing of it was tested: check that it watches the kinds and "
        "the namespace of the workloads"
    )


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
@pytest.mark.reports("setup-changed")
def test_a_refused_manifest_and_an_unknown_workload_are_left_out_and_named(deploy: Path) -> None:
    binding = "{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: b}}"
    (deploy / "binding.yaml").write_text(binding)
    done, result = perturbed("", "--fault=slow", "--workload=db-create", "--workload=typo")

    assert (done.exit_code, result["workloads"]) == (1, ["db-create"])
    assert "finding: db-create: RoleBinding b was not applied: " in done.stdout
    warning = (
        "--workload typo matches no workload: correct it, or leave it out to test all. The "
        "workloads are db-create, db-recreate, db-spec, db-users-off-and-on, "
        "db-users-on-off-and-on, db-users-switched-on and db-users-recreate"
    )
    assert warning in result["warnings"]


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator")
def test_the_kinds_in_use_are_those_of_the_namespace_in_which_the_operator_works() -> None:
    (creation,) = Samples("python manager.py", ("deploy",), "deploy/operator.yaml").workloads()
    with started(creation.scenario, "manager", 0) as stage:
        observed = stage.run(creation.scenario).observed

    assert "pods" in observed.resources


@pytest.mark.slow
def test_a_cluster_that_never_comes_up_is_said_once_for_all_workloads() -> None:
    stuck = deployment("web", 1, container={"resources": {"requests": {"cpu": "999"}}})
    topology = Topology.of(masters=1, nodes=1, dns_replicas=0)
    scenario = Scenario(name="stuck", topology=topology, workload=(stuck,), come_up_s=5)
    notes: list[str] = []

    with pytest.raises(InvalidScenario, match="never came up"):
        perturb([Workload(scenario)] * 2, "kube-scheduler", on_note=notes.append)
    assert notes == ["stuck: running without faults"]


@pytest.mark.slow
@pytest.mark.usefixtures("prompt_operator")
def test_a_program_that_ends_at_every_start_is_refused_once_for_all_samples(deploy: Path) -> None:
    other = "{apiVersion: example.com/v1, kind: Database, metadata: {name: other}}"
    (deploy / "other.yaml").write_text(other)
    Path("manager.py").write_text("open('src/missing.py')")
    done, _ = perturbed("")

    assert done.exit_code == 2
    assert done.stderr.count("manager ends at every start: FileNotFoundError: ") == 1
    assert "src/missing.py" in done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "prompt_operator")
def test_a_program_that_ignores_the_sample_is_refused() -> None:
    Path("manager.py").write_text("import time; print('no such namespace'); time.sleep(1000)")
    done, _ = perturbed("")

    assert done.exit_code == 2
    assert "manager changes nothing in db-create" in done.stderr
    assert "no such namespace" in done.stderr


@pytest.mark.slow
@pytest.mark.usefixtures("deploy", "one_node")
def test_an_error_that_lasts_without_faults_and_streaming_lists_are_named() -> None:
    source = Path("manager.py").read_text()
    complaint = 'print("level=error msg=no binary"); time.sleep(2)'
    Path("manager.py").write_text(source.replace("time.sleep(2)", complaint))
    done, result = perturbed("streams", "--runs=1")

    assert "manager streams its lists, which are never old: --kubernetes 1.33" in done.stderr
    finding = result["notices"][0]["text"]
    assert finding.endswith(
        "later work may be untested: level=error msg=no binary; correct that error first"
    )
    assert (done.exit_code, f"finding: {finding}" in done.stdout) == (1, True)


@pytest.mark.slow
def test_a_change_that_the_schema_forbids_is_not_tried(deploy: Path) -> None:
    spec = "{type: object, properties: {size: {type: integer, maximum: 1}}}"
    schema = f"{{type: object, properties: {{spec: {spec}}}}}"
    definition = (deploy / "crd.yaml").read_text().partition("{type: object")[0]
    (deploy / "crd.yaml").write_text(f"{definition}{schema}}}")
    sample = "{apiVersion: example.com/v1, kind: Database, metadata: {name: db}, spec: {size: 1}}"
    (deploy / "sample.yaml").write_text(sample)
    done, _ = perturbed("", "--workload=up-and-down")

    assert "--workload matches none of db-create" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["--program=x"], "give either SCENARIO or --samples"),
        (["--samples=deploy", "--controller=x"], "--samples are for an operator"),
        (["lifecycle", "--program=x", "--cert-manager"], "--cert-manager needs --samples"),
        (["--samples=deploy/sample.yaml", "--program=env"], "there is no CustomResourceDefinition"),
        (["--samples=deploy/crd.yaml", "--program=env"], "there is no Database in deploy/crd.yaml"),
        (["--samples=deploy/values.yaml", "--program=env"], "deploy/values.yaml:1: "),
        pytest.param(
            ["--samples=deploy", "--program=manager.py", "--workload=x"],
            "none of db-create, ",
            marks=pytest.mark.nightly,
        ),
        (["--samples=deploy", "--program=./absent"], "'./absent' is neither a command"),
        (["--samples=deploy", "--program=x 'y"], "No closing quotation"),
        (
            ["--samples=deploy", "--deployment=deploy/crd.yaml", "--program=env"],
            "with a Deployment",
        ),
        (
            ["--samples=deploy", "--deployment=deploy/operator.yaml", "--program=./absent"],
            "neither",
        ),
    ],
)
@pytest.mark.usefixtures("deploy")
def test_wrong_arguments_are_named(words: list[str], said: str) -> None:
    done = kactors("perturb", *words)
    assert done.exit_code == 2
    assert said in done.stderr
