"""An untested part of a scenario gives the exit status 3, and its correct twin 0."""

import json
from pathlib import Path

import pytest

from tests.cli.test_run import call

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("_in_own_folder")]

BOUNCE = '{bounce: "@pod:default/app=web", at: 2s, for: 2s}'
PARTS = {
    "topology": "{masters: 1, nodes: 1, dnsReplicas: 0, detail: fast}",
    "workload": "[{deployment: web}]",
    "faults": f"[{BOUNCE}]",
    "goals": "[{eventually: nodesReady, after: 5s}]",
    "chaos": "5s",
}
STORM = "{storm: {patterns: [bounce], knobs: false}}"
#: It never ends, because the budget allows no eviction.
STUCK_DRAIN = {
    "workload": """[{deployment: web}, {apiVersion: policy/v1, kind: PodDisruptionBudget,
        metadata: {name: web}, spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}}]""",
    "script": "[{drain: n1, at: 0s, patience: 1s}]",
    "goals": "[{always: {gone: secret/token, mayNeverExist: true}}]",
    "budget": "beyond",
    "converge": "3s",
}
POD_KILL = """
apiVersion: chaos-mesh.org/v1alpha1
kind: Schedule
metadata: {name: kill}
spec:
  schedule: "@every 2s"
  type: PodChaos
  historyLimit: 5
  podChaos: {action: pod-kill, mode: all, selector: {labelSelectors: {app: web}}}
"""
LOST_ERROR = """
import asyncio, socket

async def fail():
    return {}["key"]

async def main():
    socket.create_connection(("m1", 6443))
    asyncio.create_task(fail())
    await asyncio.Event().wait()

asyncio.run(main())
"""
STRESS = "---\n{apiVersion: chaos-mesh.org/v1alpha1, kind: StressChaos, spec: {}}"


@pytest.fixture
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def result_of(*options, command="run", **parts):
    """Return the exit status of a command, and the kind and the code of each of its notices."""
    lines = (f"{name}: {value}" for name, value in (PARTS | parts).items())
    Path("s.yaml").write_text("\n".join(("apiVersion: kactors.dev/v1", "kind: Scenario", *lines)))
    done = call(command, "s.yaml", "--json", "r.json", *options)
    assert done.exit_code != 2, done.output
    notices = json.loads(Path("r.json").read_text())["notices"]
    return done.exit_code, sorted({f"{notice['kind']} {notice['code']}" for notice in notices})


def with_goal(goal):
    return {"goals": f"[{{eventually: nodesReady, after: 5s}}, {goal}]"}


def with_container(fields):
    return {"workload": f"[{{deployment: web, container: {{{fields}}}}}]"}


def gap(reports, parts):
    (code,) = reports.args
    return pytest.param(parts, (3, [f"gap {code}"]), id=code, marks=reports)


def warning(reports, parts):
    (row,) = reports.args
    return pytest.param(parts, (0, [f"warning {row.partition('/')[0]}"]), id=row, marks=reports)


PROBE = "ports: [{containerPort: 80}], readinessProbe: {httpGet: {port: 8081}}"
HOOK = "lifecycle: {preStop: {httpGet: {port: 80}}}"
SAVED = "{seed: 0, build: an-earlier-one}"


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        pytest.param({}, (0, []), id="all is tested"),
        pytest.param(
            with_goal("{always: {running: web, pods: 1}}"),
            (1, ["finding goal-violated"]),
            id="the goal as it was meant",
        ),
        gap(pytest.mark.reports("goal-unmatched"), with_goal("{always: {restarts: wbe}}")),
        gap(
            pytest.mark.reports("goal-unmatched"),
            with_goal("{always: {not: {ready: web, image: wbe}}}"),
        ),
        gap(
            pytest.mark.reports("goal-decided-early"),
            with_goal("{eventually: {running: web, pods: 1}, within: 8s}"),
        ),
        gap(pytest.mark.reports("goal-cut-short"), with_goal("{always: nodesReady, until: 1000h}")),
        gap(
            pytest.mark.reports("goal-ambiguous"),
            {"workload": "[{deployment: web}, {statefulSet: web}]"}
            | with_goal("{eventually: {running: web, pods: 2}, after: 5s}"),
        ),
        gap(
            pytest.mark.reports("goal-not-judged"),
            {"budget": "beyond", "converge": "3s"}
            | with_goal("{eventually: {running: web, pods: 9}, after: 5s}"),
        ),
        gap(
            pytest.mark.reports("fault-never-started"),
            {"faults": f"[{BOUNCE}, {BOUNCE.replace('=web', '=wbe')}]"},
        ),
        gap(
            pytest.mark.reports("fault-without-effect"),
            {"faults": "[{bounce: n1, at: 1s, for: 3s}, {isolate: n1, at: 2s, for: 1s}]"},
        ),
        warning(
            pytest.mark.reports("fault-never-started/drawn"),
            {"faults": f"[{BOUNCE}, {{restart: n1, at: 1s}}]", "replay": SAVED},
        ),
        warning(
            pytest.mark.reports("fault-milder-than-real/drawn"),
            {"faults": '[{loss: ["*", "*", 50%], at: 0s, for: 4s}]', "replay": SAVED},
        ),
        gap(
            pytest.mark.reports("fault-milder-than-real"),
            {"faults": '[{loss: ["*", "*", 50%], at: 0s, for: 4s}]'},
        ),
        gap(pytest.mark.reports("step-unfinished"), STUCK_DRAIN),
        warning(pytest.mark.reports("step-unfinished/drawn"), STUCK_DRAIN | {"faults": STORM}),
        gap(
            pytest.mark.reports("ignored-input"),
            {"workload": "[{deployment: web, behaviour: {ready-seconds: 1}}]"},
        ),
        gap(pytest.mark.reports("step-unmatched"), {"script": "[{delete: wbe, at: 1s}]"}),
        gap(pytest.mark.reports("nothing-served"), {"calls": "[wbe]"}),
        gap(pytest.mark.reports("scenario-empty"), {"faults": "[]", "goals": "[]"}),
        gap(pytest.mark.reports("undeclared-port"), with_container(PROBE)),
        warning(
            pytest.mark.reports("undeclared-port/configured"),
            with_container(f"{PROBE}, args: [--health=:8081]"),
        ),
        gap(
            pytest.mark.reports("hook-duration-guessed"),
            with_container(HOOK)
            | {"script": "[{scale: web, replicas: 0, at: 0s}]", "faults": "[]"},
        ),
        warning(
            pytest.mark.reports("hook-duration-guessed/unused"),
            with_container(HOOK) | {"faults": "[]"},
        ),
        gap(
            pytest.mark.reports("ignored-input"),
            {"workload": "[{deployment: web, image: a, containers: [{name: b, image: b}]}]"},
        ),
    ],
)
def test_the_exit_status_follows_from_what_was_not_tested(parts, expected):
    assert result_of(**parts) == expected


@pytest.mark.parametrize(("name", "status"), [("web", 1), ("web-", 0)])
def test_the_exact_name_of_a_workload_selects_only_its_own_pods(name, status):
    workload = "[{deployment: web, replicas: 0}, {deployment: web-canary}]"
    goals = f"[{{always: {{running: {name}, pods: 1}}}}]"

    assert result_of(workload=workload, goals=goals, faults="[]")[0] == status


@pytest.mark.parametrize(("crash_s", "status"), [(45, 1), (90, 0)])
def test_a_run_goes_on_until_the_end_of_a_goal(crash_s, status):
    workload = f"[{{deployment: web, behaviour: {{run-seconds: {crash_s}}}}}]"
    goals = "[{always: {restarts: web}, until: 50s}]"

    assert result_of(workload=workload, goals=goals, faults="[]", converge="15s")[0] == status


def test_a_late_end_of_a_goal_gives_the_cluster_no_more_time_to_recover():
    faults = "[{bounce: n1, at: 2s, for: 3s}]"
    probe = "readinessProbe: {tcpSocket: {port: 8080}}"
    workload = f"[{{deployment: web, behaviour: {{up-seconds: 20}}, {probe}}}]"
    goals = "[{always: {gone: secret/token, mayNeverExist: true}, until: 90s}]"

    result = result_of(workload=workload, faults=faults, goals=goals, converge="12s")

    assert result == (1, ["finding not-settled"])


@pytest.mark.reports("ignored-input/tuning")
def test_a_part_of_a_chaos_manifest_is_a_gap_only_if_a_fault_is_lost():
    Path("chaos.yaml").write_text(POD_KILL)
    Path("more.yaml").write_text(POD_KILL + STRESS)

    assert result_of("--fault-plan", "chaos.yaml") == (0, ["warning ignored-input"])
    assert result_of("--fault-plan", "more.yaml")[0] == 3


@pytest.mark.reports("fault-without-effect/drawn")
def test_the_fault_of_a_zone_is_tested_if_it_has_an_effect_on_one_host():
    topology = "{masters: 1, nodes: 1, dnsReplicas: 0, zones: [east]}"
    slow = "[{slowDisk: east, at: 0s, for: 5s}, {stopActor: n1/kubelet, at: 4s, for: 1s}]"

    assert result_of(topology=topology, faults=slow) == (0, ["warning fault-without-effect"])


@pytest.mark.reports("check-incomplete")
def test_a_comparison_that_was_asked_for_and_not_made_is_a_gap():
    assert result_of("--reference", budget="beyond") == (3, ["gap check-incomplete"])
    assert result_of("--reference") == (0, [])


@pytest.mark.reports("check-incomplete/accepted")
def test_checks_behind_an_accepted_finding_are_only_a_warning():
    script = "[{scale: web, replicas: 2, at: 0s}]"
    workload = "[{deployment: web, resources: {requests: {cpu: 3}}}]"

    result = result_of(
        "--accept=not-settled", "--reference", script=script, workload=workload, converge="12s"
    )

    assert result == (0, ["finding not-settled", "warning check-incomplete"])


@pytest.mark.reports("not-simulated/leaders")
def test_a_paused_leader_of_the_control_plane_is_only_a_warning():
    topology = "{masters: 3, nodes: 0, dnsReplicas: 0}"
    faults = '[{pause: "@controllers", at: 0s, for: 25s}]'

    result = result_of(topology=topology, workload="[]", faults=faults, goals="[]", chaos="25s")

    assert result == (0, ["warning not-simulated"])


def test_an_unhandled_error_of_a_program_is_a_failure_of_the_run_with_a_replay_file():
    Path("app.py").write_text(LOST_ERROR)
    programs = "[python app.py]"

    assert result_of(programs=programs) == (1, ["finding unhandled-error"])
    (violation,) = json.loads(Path("r.json").read_text())["violations"]
    assert violation["id"].startswith("unhandled-error:app")
    assert call("replay", *Path("replays").glob("*.yaml")).exit_code == 1
    assert result_of(f"--accept={violation['id']}", programs=programs)[0] == 0


def test_a_step_that_no_seed_of_a_hunt_has_carried_out_is_a_gap():
    result = result_of("--seeds=0:2", "-j1", command="hunt", **STUCK_DRAIN | {"faults": STORM})

    assert result == (3, ["gap step-unfinished"])


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        pytest.param("bounce", (0, []), marks=pytest.mark.nightly),
        ("bounce,bit-rot", (3, ["gap fault-without-effect"])),
    ],
)
def test_each_kind_that_a_hunt_is_asked_for_needs_an_effect(names, expected):
    assert result_of("--runs=4", "-j1", f"--fault={names}", command="hunt") == expected
