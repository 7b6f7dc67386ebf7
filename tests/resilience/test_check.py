"""The table, the assumptions, the limits and the baseline of a check."""

import json
import os
import re
import signal

import attrs
import pytest

from kactors.api.dumps.dump import Dump
from kactors.api.objects import deep_copy
from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.fixes.proposals import fix_for
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.patches import patch_of
from kactors.resilience.report import page, wording
from kactors.resilience.report.sarif import sarif
from kactors.resilience.runs.chain import _first_outage
from kactors.resilience.runs.events import BEGIN_S
from kactors.resilience.runs.impact import Impact, Second
from kactors.resilience.runs.installation import hook_seconds
from kactors.resilience.runs.observation import Observation
from kactors.resilience.runs.upgrades import Upgrade
from kactors.resilience.terms import Cause, Fix
from kactors.scenario.errors import InvalidScenario
from tests.resilience.passwords import with_passwords
from tests.resilience.releases import HOSTNAME, MISTAKES, ZONE, Web, accepting
from tests.resilience.small_cluster import small_cluster

SINGLE = MISTAKES["single_replica"].objects()
DRAIN = Check(events=("drain",), fixes=False)


def run(objects, **settings):
    return attrs.evolve(DRAIN, **settings).run(deep_copy(objects))


check = small_cluster()(run)


@pytest.fixture(scope="module")
@small_cluster()
def single():
    return run(SINGLE, events=("drain", "node-loss", "control-plane"))


@pytest.fixture(scope="module")
def drained():
    return check(SINGLE, events=("rollout", "drain"))


@pytest.mark.parametrize(("unending", "share"), [(False, 0.5), (True, 1)])
def test_only_an_outage_that_ends_leaves_a_quiet_rest_of_its_minute(unending, share):
    seconds = (Second(1, False, calls=10),) * 5 + (Second(0, True, calls=10, lost=10),) * 30

    assert Impact(event="drain", seconds=seconds, unending=unending).lost_share() == share


@pytest.mark.slow
def test_a_single_pod_is_away_for_its_start_in_a_drain_and_six_minutes_after_a_loss(single):
    row = single.trial.row("web")
    assert 5 <= row["drain"].outage_s <= 15  # its replacement needs 10 s to start
    assert 350 <= row["node-loss"].outage_s <= 380
    assert row["node-loss"].lost_share() == 1
    assert (row["control-plane"].outage_s, row["control-plane"].lost) == (0, 0)
    assert row["control-plane"].calls > 300


@pytest.mark.slow
def test_the_chain_leads_from_the_event_to_the_end_of_the_outage(single):
    chain = [row.text for row in single.findings[0].impacts[0].explanation.parts()["Trigger"]]
    assert chain[0] == "node n1 loses power, with the only pod"
    assert any(text.startswith("the node controller evicted pod") for text in chain)
    assert chain[-1] == "the outage has ended"


@pytest.mark.slow
def test_the_same_seed_gives_the_same_result_in_any_number_of_processes(drained):
    assert check(SINGLE, events=drained.trial.kinds, processes=2).as_json() == drained.as_json()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("limit", "verdict"),
    [("1m", "held"), ("2s", "violated"), ("web:drain=any", "held"), ("rollout=1m", "violated")],
)
def test_an_outage_within_its_limit_is_no_finding(drained, monkeypatch, limit, verdict):
    monkeypatch.setattr("kactors.resilience.check.run_trial", lambda *_, **__: drained.trial)
    assert check(SINGLE, max_outage=[limit]).judgement.verdict == verdict


@pytest.mark.slow
def test_lost_calls_within_their_limit_are_no_finding():
    objects = MISTAKES["no_pre_stop_delay"].objects()
    result = check(objects, events=("rollout",), max_lost=["5%"])
    assert result.trial.row("web")["rollout"].lost
    assert result.findings == ()


@pytest.mark.slow
def test_an_application_that_outlives_sigterm_needs_no_hook():
    objects = MISTAKES["no_pre_stop_delay"].objects()
    assert check(objects, events=("rollout",), assume=["web.stop=5s"]).findings == ()


@pytest.mark.slow
@with_passwords("lost-node-called")
def test_calls_to_a_lost_node_are_a_finding_only_with_a_limit():
    (finding,) = check(Web().objects, events=("node-loss",), max_lost=["1%"], fixes=True).findings
    assert (finding.cause, finding.fix, finding.verified) == ("lost-node-called", None, False)


@pytest.mark.slow
def test_the_outage_of_a_dependency_is_one_finding_with_its_dependents():
    objects = [*Web("shop").objects, *MISTAKES["single_replica"].objects(name="shop-db")]
    result = check(objects, assume=["shop.needs=db"])
    (finding,) = result.findings
    assert (finding.workload, finding.dependents) == ("shop-db", ["shop"])
    assert result.trial.row("shop")["drain"].outage_s == finding.impacts[0].outage_s


@pytest.mark.slow
def test_a_patch_with_which_no_pod_starts_is_not_said_to_leave_the_finding(monkeypatch):
    def harmful(cause, installation, workload):
        spec = {"containers": [{"name": "web", "image": "<none>"}]}
        return Fix("hope", (patch_of(workload.manifest, workload.nested(spec)),))

    monkeypatch.setattr("kactors.resilience.fixes.search.fix_for", harmful)
    result = check(SINGLE, fixes=True)
    assert "as the workload did not come up" in wording.fix_text(result, result.findings)


@pytest.mark.slow
def test_a_patch_that_does_not_help_is_not_called_verified(monkeypatch):
    def useless(cause, installation, workload):
        return Fix("hope", (patch_of(workload.manifest, {"spec": {"minReadySeconds": 1}}),))

    monkeypatch.setattr("kactors.resilience.fixes.search.fix_for", useless)
    result = check(SINGLE, fixes=True)
    assert "NOT verified, as the finding remained" in wording.fix_text(result, result.findings)
    assert "this remains: web has a single replica" in wording.outlook(result)


@pytest.mark.slow
def test_a_baseline_excuses_known_findings_and_not_a_longer_outage(single):
    baseline = Baseline.parse(json.dumps(single.as_json()), "base.json")
    same = check(SINGLE, baseline=baseline, seed=10)
    assert (same.judgement.verdict, same.findings[0].is_known) == ("held", True)
    slower = check(SINGLE, baseline=baseline, assume=["start=1m"])
    assert slower.judgement.verdict == "violated"
    assert list(slower.regressions) == [("web", "drain")]


@pytest.mark.slow
def test_a_workload_that_the_simulation_cannot_start_makes_the_result_inconclusive():
    broken = Web("broken")
    broken.container["image"] = "<your image>"
    result = run([*Web().objects, *broken.objects])
    judgement = result.judgement
    assert judgement.verdict == "inconclusive"
    assert judgement.reason == (
        f"broken did not come up ({result.trial.down['broken']}): correct the manifests, or "
        "supply what the pods wait for"
    )
    assert any("invalid reference format" in warning for warning in judgement.warnings)


@pytest.mark.slow
@small_cluster()
def test_an_interruption_keeps_the_findings_so_far():
    result = Check(events=("drain",)).run(deep_copy(SINGLE), lambda doing: "verifying" in doing)
    assert (result.judgement.verdict, result.findings[0].verified) == ("violated", False)


@pytest.mark.slow
def test_what_a_release_expects_to_exist_is_made_up_and_named():
    web = Web()
    secret = {"secretKeyRef": {"name": "passwords", "key": "db"}}
    web.container |= {"env": [{"name": "DB", "valueFrom": secret}]}
    web.container["resources"] = {"limits": {"nvidia.com/gpu": 1, "memory": "40Gi"}}
    web.pod |= {"serviceAccountName": "robot", "priorityClassName": "high"}
    web.pod |= {"nodeSelector": {"pool": "gpu"}, "readinessGates": [{"conditionType": "a.io/lb"}]}
    web.pod["topologySpreadConstraints"][0]["topologyKey"] = "rack"
    web.add("monitoring.coreos.com/v1", "ServiceMonitor", {})
    result = run(web.objects, namespace="shop")
    assert result.judgement.verdict == "held"
    text = " ".join((*result.assumptions, *result.warnings))
    for part in ("Secret passwords", "robot", "readinessGates", "rack", "ServiceMonitor"):
        assert part in text


def dump_of(zones, cpu):
    dump = Dump()
    for number, zone in enumerate(zones):
        metadata = {"name": f"ip-{number}", "labels": {ZONE: zone, HOSTNAME: f"ip-{number}"}}
        status = {"allocatable": {"cpu": cpu, "memory": "4Gi", "pods": "20"}}
        dump.add({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})
    return dump


@pytest.mark.slow
@with_passwords("no-room-for-surge")
def test_a_given_cluster_without_room_for_a_surge_stops_the_rollout():
    web = Web()
    web.container["resources"] = {"requests": {"cpu": "1500m"}}
    result = check(web.objects, dump=dump_of("ab", "2"), events=("rollout",), fixes=True)
    assert [(f.cause, f.verified) for f in result.findings] == [("no-room-for-surge", True)]


@pytest.mark.slow
def test_a_given_cluster_with_one_zone_loses_none_and_says_so():
    result = check(Web().objects, dump=dump_of("aa", "2"), events=("zone-loss",))
    assert result.judgement.verdict == "inconclusive"
    assert any("the cluster has only one" in warning for warning in result.warnings)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"assume": ["startt=5s"]}, "did you mean start"),
        ({"assume": ["wb.start=5s"]}, "no workload is called 'wb': give one of web"),
        ({"assume": ["start=soon"]}, "give a duration"),
        ({"assume": ["quorum=3"]}, "fewer replicas than a quorum of 3"),
        ({"max_outage": ["web:drian=5s"]}, "no event 'drian'"),
        ({"max_lost": ["5"]}, "give a percentage"),
    ],
)
def test_a_malformed_setting_is_refused_with_a_remedy(settings, message):
    with pytest.raises(InvalidScenario, match=message):
        check(SINGLE, **settings)


@pytest.mark.slow
def test_a_removed_version_is_refused_unless_the_release_serves_it():
    web = Web()
    web.objects[2]["apiVersion"] = "policy/v1beta1"
    with pytest.raises(InvalidScenario, match=r"--kubernetes 1\.24"):
        check(web.objects)
    assert check(web.objects, kubernetes="1.24").judgement.verdict == "held"


@pytest.mark.slow
def test_an_undeclared_port_that_an_argument_names_is_assumed_to_be_open():
    web = Web()
    web.container["args"] = ["--admin=:9090"]
    web.service["ports"] = [{"name": "a", "port": 8080}, {"name": "admin", "port": 9090}]
    result = check(web.objects)
    assert (result.findings, result.trial.row("web")["drain"].lost) == ((), 0)
    assert any("web:9090" in sentence for sentence in result.assumptions)


@pytest.mark.slow
def test_a_workload_without_a_budget_does_not_survive_by_its_speed():
    web = Web()
    web.spec["replicas"] = 6
    result = run(web.objects[:2], events=("drain-all",), assume=["start=0s"])
    assert [finding.cause for finding in result.findings] == ["no-budget"]


@pytest.mark.slow
@pytest.mark.parametrize("events", [("rollout",), ("rollout", "drain")])
def test_advice_to_give_up_the_surge_is_verified_only_with_a_second_replica(events):
    web = Web()
    web.spec["replicas"] = 1
    web.keep_apart(HOSTNAME)
    result = check(web.objects, events=events, fixes=True)
    (advice,) = (f for f in result.findings if f.cause == "no-room-for-surge")
    assert advice.verified == (advice in result.fix_search.fixed) == ("drain" in events)


def test_the_chain_mentions_later_outages():
    _, end = _first_outage([False] * int(BEGIN_S) + [True, False, True, False, True])
    assert end.text.endswith("another 2 s of outage follow, beginning at 3.0 s")


@pytest.mark.slow
def test_the_warning_about_a_missing_rollout_names_the_strategy():
    web = Web()
    web.as_kind("StatefulSet")
    web.spec["updateStrategy"] = {"type": "OnDelete"}
    warnings = check(web.objects, events=("rollout",)).judgement.warnings
    ending = "its updateStrategy is OnDelete; change that to have its rollout tested"
    assert any(text.endswith(ending) for text in warnings)


def installation_of(objects, **settings):
    check = Check(**settings)
    return check._installation(check._take_in(deep_copy(objects)))


@pytest.mark.slow
def test_calls_count_for_the_workload_behind_their_port_of_a_shared_service():
    api, web = Web("api"), Web()
    for part in (api, web):
        part.spec["template"]["metadata"]["labels"] = {"app": part.name, "part": "shop"}
    api.container["ports"][0]["name"] = api.container["readinessProbe"]["httpGet"]["port"] = "api"
    del api.container["lifecycle"]
    web.service["selector"] = {"part": "shop"}
    web.service["ports"] = [
        {"name": name, "port": port, "targetPort": name}
        for name, port in (("api", 81), ("http", 80))
    ]
    result = check([api.workload, *web.objects], events=("rollout",))
    assert all(result.trial.row(label)["rollout"].calls for label in ("api", "web"))
    assert "web" not in [finding.workload for finding in result.findings]


@pytest.mark.slow
@pytest.mark.parametrize(
    "event", ["rollout", pytest.param("bad-rollout", marks=pytest.mark.nightly)]
)
def test_a_pod_that_does_not_listen_at_its_udp_port_does_not_serve(event):
    web = Web()
    web.container["ports"][0]["protocol"] = web.service["ports"][0]["protocol"] = "UDP"
    del web.container["readinessProbe"]
    result = check(web.objects, events=(event,))
    assert result.trial.row("web")[event].unending == (event == "bad-rollout")
    assert [finding.cause for finding in result.findings] == ["no-readiness-probe"]


@pytest.mark.slow
def test_a_rollout_is_not_stuck_while_a_container_waits_for_a_slow_sidecar():
    web, probe = Web(), {"tcpSocket": {"port": 9000}, "periodSeconds": 2, "failureThreshold": 99}
    proxy = {"name": "proxy", "image": "proxy:1", "restartPolicy": "Always"}
    proxy["ports"] = [{"containerPort": 9000}]
    web.pod["initContainers"] = [proxy | {"readinessProbe": probe, "startupProbe": probe}]
    assert check([web.workload], events=("rollout",), assume=["start=60s"]).findings == ()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tolerations", "start_s", "evicted_s"),
    [
        ([{"tolerationSeconds": 120}, {}], 10, 165),
        pytest.param([], 600, 345, marks=pytest.mark.nightly),
    ],
)
def test_an_outage_that_kubernetes_ends_late_does_not_last_forever(tolerations, start_s, evicted_s):
    web = Web()
    web.spec["replicas"] = 1
    web.pod["tolerations"] = [
        {"operator": "Exists", "effect": "NoExecute"} | t for t in tolerations
    ]
    result = check([web.workload], events=("node-loss",), assume=[f"start={start_s}"])
    outage_s = result.trial.row("web")["node-loss"].full_outage_s
    assert outage_s == pytest.approx(evicted_s + start_s, abs=20)


@pytest.mark.parametrize(
    ("command", "seconds"),
    [
        ("sleep 2", 2), ("sleep 1m", 60), ("sleep 0.5", 1), ("sleep 20s; quit", 20),
        ("sleep 1; quit", 5), ("quit", 5),
    ],
)  # fmt: skip
def test_a_hook_takes_as_long_as_it_sleeps_and_other_work_five_seconds(command, seconds):
    hook = {"exec": {"command": ["sh", "-c", command]}}
    assert hook_seconds({"lifecycle": {"preStop": hook}}) == seconds


def test_the_assumptions_about_a_workload_hold_under_its_old_name():
    old = Web()
    old.workload["metadata"]["name"] = "former"
    lifecycle = Lifecycle(previous=deep_copy(old.objects))
    before = Upgrade(installation_of(Web().objects, assume=["stop=7s"], lifecycle=lifecycle)).old
    assert before.assumptions.of(*before.release.workloads).stop == 7


@pytest.mark.slow
def test_the_old_release_neither_gives_the_replicas_nor_counts_as_survived_if_it_is_down():
    def result_after(old):
        lifecycle = Lifecycle(previous=deep_copy([old.workload]))
        settings = {"lifecycle": lifecycle, "acceptance": accepting("upgrade-not-tested")}
        return check([Web().workload], events=("rollout", "helm-upgrade"), **settings)

    larger, broken = Web(), Web()
    larger.spec["replicas"], broken.container["image"] = 3, "<none>"
    assert result_after(larger).as_json()["workloads"][0]["replicas"] == 2
    assert "survives the 1 of 9 events" in wording.answer(result_after(broken))


@pytest.mark.parametrize(("kubernetes", "has_keys"), [("1.26", False), ("1.27", True)])
def test_a_spread_constraint_has_only_fields_that_the_cluster_knows(kubernetes, has_keys):
    installation = installation_of(MISTAKES["no_spread"].objects(), kubernetes=kubernetes)
    fix = fix_for(Cause.NOT_SPREAD, installation, *installation.release.workloads)
    assert ("matchLabelKeys" in str(fix.changes)) == has_keys


def test_the_deployment_for_a_bare_pod_keeps_its_annotations():
    objects = MISTAKES["bare_pod"].objects()
    notes = objects[0]["metadata"]["annotations"] = {"example.com/inject": "true"}
    installation = installation_of(objects)
    _, added = fix_for(Cause.NO_CONTROLLER, installation, *installation.release.workloads).changes
    assert added.document["spec"]["template"]["metadata"]["annotations"] == notes


@pytest.mark.slow
def test_the_page_has_rows_only_for_workloads(single, monkeypatch):
    monkeypatch.setattr(page, "_ROWS_OPEN", 0)
    other = attrs.evolve(single.findings[0], workload="Service/api")
    assert "1 more workloads" in page.draw(attrs.evolve(single, findings=(other,)))


@pytest.mark.slow
def test_the_page_marks_a_worse_cell_that_has_no_finding(single):
    result = attrs.evolve(single, findings=(), regressions={("web", "drain"): "it is longer"})
    assert page.draw(result).count('class="found"') == 1


@pytest.mark.slow
def test_the_worst_event_of_the_page_is_one_whose_outage_never_ends(single):
    (drain, impacts), *others = single.trial.runs
    runs = [(drain, {"web": attrs.evolve(impacts["web"], unending=True)}), *others]
    result = attrs.evolve(single, trial=attrs.evolve(single.trial, runs=runs))
    assert re.findall("The worst event: (.*?)<", page.draw(result)) == [drain.description]


@pytest.mark.slow
def test_braces_are_no_placeholders_in_sarif(single):
    assert "the value {{0}}" in sarif(
        attrs.evolve(single, untested=(Notice("quote", "the value {0}"),))
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replicas", "fail_on", "verdict"),
    [(1, "advice", "inconclusive"), (2, "broken", "inconclusive"), (2, "advice", "violated")],
)
def test_a_run_whose_process_dies_twice_is_missing(monkeypatch, replicas, fail_on, verdict):
    """With two replicas, it is a run that verifies the fix."""
    observe = Observation.run

    def die(observation):
        if observation._installation.release.workloads[0].replicas == replicas:
            os.kill(os.getpid(), signal.SIGKILL)
        return observe(observation)

    monkeypatch.setattr(Observation, "run", die)
    result = check(SINGLE, fixes=True, fail_on=fail_on).as_json()
    assert result["verdict"] == verdict
    assert "is missing, because its process was killed by SIGKILL" in result["warnings"][-1]


@pytest.mark.slow
def test_a_run_whose_process_dies_once_is_repeated(monkeypatch, tmp_path):
    observe, mark = Observation.run, tmp_path / "died"

    def die_once(observation):
        if not mark.exists():
            mark.touch()
            os.kill(os.getpid(), signal.SIGKILL)
        return observe(observation)

    monkeypatch.setattr(Observation, "run", die_once)
    result = check(SINGLE)
    assert (result.trial.is_complete, result.findings[0].cause) == (True, Cause.TOO_FEW_REPLICAS)


@pytest.mark.slow
def test_sarif_has_the_conditions_of_each_fix_without_numbers_of_findings():
    web = Web()
    web.spec["replicas"] = 1
    web.mount("ReadWriteOnce")
    result = check(web.objects, events=("rollout",), fixes=True)
    entries = json.loads(sarif(result))["runs"][0]["results"]
    findings = [finding for finding in result.findings if not finding.was_hidden]
    assert any(map(result.caveats_of, findings))
    for finding, entry in zip(findings, entries, strict=True):
        assert all(caveat in entry["message"]["text"] for caveat in result.caveats_of(finding))
        assert "fix of finding" not in entry["message"]["text"]


@pytest.mark.slow
def test_the_trigger_of_a_rollout_names_no_field_that_the_check_has_set():
    web = Web()
    web.spec["replicas"] = 1
    web.mount("ReadWriteOnce")
    (finding,) = [f for f in check(web.objects, events=("rollout",)).findings if f.impacts]
    rows = finding.impacts[0].explanation.parts()["Trigger"]
    assert [row.text for row in rows] == [
        "the rollout begins",
        "Deployment web got a new pod template",
    ]
