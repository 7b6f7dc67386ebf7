"""The gate fails on mistakes and regressions, and its reports say the same as its verdict."""

import json
import shutil
from pathlib import Path

import attrs
import pytest

from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.causes import is_mistake
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.fixes.proposals import fix_for
from kactors.resilience.fixes.value_search import ValueSearch
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.release import REQUIRED
from kactors.resilience.report import text, wording
from kactors.resilience.report.sarif import sarif
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.impact import Impact, Second
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import sized_for
from kactors.resilience.terms import Cause, Severity
from kactors.scenario.manifest_files import Origin, read_source
from kactors.scenario.manifest_rendering import ChartOptions
from tests.resilience.passwords import with_passwords
from tests.resilience.releases import HOSTNAME, MISTAKES, Web, accepting
from tests.resilience.small_cluster import small_cluster

GATE = Check(events=("bad-rollout", "drain"), fixes=False, fail_on="mistake")


def release_of(objects):
    return take_in(objects, namespace="default", minor=37).release


def single_stateful_set():
    web = Web()
    web.as_kind("StatefulSet")
    web.spec["replicas"] = 1
    return web.objects


@pytest.fixture(scope="module")
@small_cluster()
def choices():
    return GATE.run(single_stateful_set())


@pytest.fixture
def judge(choices, monkeypatch):
    """Return a function that judges the same runs with other settings."""
    monkeypatch.setattr("kactors.resilience.check.run_trial", lambda *_, **__: choices.trial)
    return lambda **settings: attrs.evolve(GATE, **settings).run(single_stateful_set())


def alerts_of(result):
    return {alert["ruleId"]: alert for alert in json.loads(sarif(result))["runs"][0]["results"]}


@pytest.mark.parametrize(
    ("name", "severity", "expected"),
    [
        ("single_replica", "outage", False), ("bare_pod", "outage", False),
        ("pinned_to_a_zone", "outage", False), ("spread_over_nodes_only", "outage", False),
        ("no_pre_stop_delay", "advice", False), ("no_spread", "advice", False),
        ("no_spread", "outage", True), ("recreate", "outage", True),
        ("budget_for_other_pods", "advice", True), ("anti_affinity_to_other_pods", "advice", True),
        ("budget_needs_all_pods", "broken", True), ("rolling_update_with_a_disk", "broken", True),
    ],
)  # fmt: skip
def test_a_mistake_is_what_no_author_intends(name, severity, expected):
    sample = MISTAKES[name]
    release, impacts = release_of(sample.objects()), [Impact(event=sample.event)]
    arguments = Cause(sample.cause), Severity(severity), release, *release.workloads, impacts
    assert is_mistake(*arguments) == expected


@pytest.mark.slow
def test_choices_pass_the_gate_and_fail_the_default(choices, judge):
    assert {(f["cause"], f["category"]) for f in choices.as_json()["findings"]} == {
        ("too-few-replicas", "choice"),
        ("no-recovery", "choice"),
    }
    headline, answer, *_ = text.table_lines(choices)
    assert (headline, answer[:20]) == ("the release: held", "No mistake was found")
    assert {alert["level"] for alert in alerts_of(choices).values()} == {"warning"}
    assert judge(fail_on="advice").judgement.verdict == "violated"
    unread = [Notice("part-not-built", "a plugin was not run")]
    assert wording.answer(judge(ignored=unread)).startswith("Not enough was tested for a verdict")


@pytest.mark.slow
@small_cluster()
def test_a_selector_that_matches_nothing_fails_the_gate():
    result = attrs.evolve(GATE, events=()).run(MISTAKES["misspelt_selector"].objects())
    assert result.judgement.verdict == "violated"
    assert wording.answer(result) == "The check fails for web: 1 finding (1 mistake)."


@pytest.mark.slow
def test_a_choice_that_is_worse_than_the_baseline_fails_until_it_is_accepted(choices, judge):
    earlier = choices.as_json()
    assert not judge(baseline=Baseline.parse(json.dumps(earlier), "")).judgement.exit_status
    earlier["workloads"][0]["events"]["drain"]["outage_s"] = 0
    baseline = Baseline.parse(json.dumps(earlier), "")
    result = judge(baseline=baseline)
    assert result.judgement.verdict == "violated"
    assert alerts_of(result)["too-few-replicas"]["level"] == "error"
    assert judge(baseline=baseline, acceptance=accepting("too-few-replicas:web")).failing_cells
    accepted = judge(baseline=baseline, acceptance=accepting("too-few-replicas"))
    assert accepted.judgement.verdict == "held"
    assert "but tolerated" in next(wording.regressions(accepted))


@pytest.mark.slow
def test_accepting_the_new_finding_excuses_a_cell_that_also_has_a_known_one(choices, judge):
    earlier = choices.as_json()
    earlier["findings"] = [f for f in earlier["findings"] if f["cause"] == "no-recovery"]
    earlier["workloads"][0]["events"]["bad-rollout"] |= {"outage_s": 0, "unending": False}
    baseline = Baseline.parse(json.dumps(earlier), "")
    assert judge(baseline=baseline, acceptance=accepting("no-recovery")).failing_cells
    assert not judge(baseline=baseline, acceptance=accepting("too-few-replicas")).failing_cells


@pytest.mark.slow
def test_a_renamed_workload_is_compared_with_the_one_that_had_its_service(choices, judge):
    earlier = choices.as_json()
    earlier["workloads"][0]["name"] = "old"
    earlier["workloads"][0]["events"]["drain"]["outage_s"] = 0
    assert ("web", "drain") in judge(baseline=Baseline.parse(json.dumps(earlier), "")).failing_cells


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "verdict"),
    [({}, "held"), ({"category": "choice"}, "violated"), ({"hidden": True}, "violated")],
)
def test_a_baseline_excuses_a_mistake_only_if_it_was_one(judge, monkeypatch, change, verdict):
    monkeypatch.setattr("kactors.resilience.diagnosis.findings.is_mistake", lambda *_: True)
    earlier = judge().as_json()
    earlier["findings"][0] |= change
    baseline = Baseline.parse(json.dumps(earlier), "")
    assert judge(baseline=baseline).judgement.verdict == verdict
    assert judge(baseline=baseline, fail_on="advice").judgement.verdict == "held"


@pytest.mark.parametrize(
    ("calls", "share", "rate", "lost", "is_worse"),
    [
        (120, 0.11, 2, 29, False), (120, 0.11, 2, 48, True), (720, 0, 12, 15, True),
        (0, 0, 2, 48, False),
    ],
)  # fmt: skip
def test_neither_luck_nor_a_first_client_is_a_regression(calls, share, rate, lost, is_worse):
    cell = Impact(event="drain").as_json() | {"calls": calls, "lost_share": share}
    earlier = {"findings": [], "workloads": [{"name": "web", "events": {"drain": cell}}]}
    seconds = tuple(Second(1, False, rate, int(second < lost)) for second in range(60))
    impact = Impact(event="drain", seconds=seconds)
    assert bool(Baseline.parse(json.dumps(earlier), "").regression("web", impact)) == is_worse


def test_a_further_anti_affinity_to_another_release_is_no_mistake():
    web = Web()
    web.keep_apart(HOSTNAME)
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "postgres"}}}
    web.pod["affinity"]["podAntiAffinity"][REQUIRED].append(term)
    release, impacts = release_of(web.objects), [Impact(event="zone-loss")]
    assert not is_mistake(Cause.NOT_SPREAD, Severity.OUTAGE, release, *release.workloads, impacts)


@pytest.mark.slow
@with_passwords("service-gone")
def test_a_service_that_only_the_baseline_called_is_a_regression(choices, judge):
    earlier = choices.as_json()
    earlier["workloads"][0]["services"].append("admin:80")
    baseline = Baseline.parse(json.dumps(earlier), "")
    result = judge(baseline=baseline)
    assert result.judgement.verdict == "violated"
    assert [entry["workload"] for entry in result.as_json()["regressions"]] == ["Service/admin"]
    assert text.junit(result).count("<failure") == 1
    assert alerts_of(result)["service-gone"]["level"] == "error"
    assert not judge(
        baseline=baseline, acceptance=accepting("service-gone:Service/admin:*")
    ).judgement.exit_status


def test_a_service_that_has_lost_its_port_or_its_selector_is_no_longer_called():
    web, baseline = Web(), Baseline({}, {}, {(("Service", "default", "web"), 80): "web"})
    assert not list(baseline.lost_services(release_of(web.objects)))
    web.service["ports"][0]["port"] = 81
    (diagnosis,) = baseline.lost_services(release_of(web.objects))
    assert diagnosis.title.endswith("at the port 80, but now that port serves no clients")
    del web.service["selector"]
    (diagnosis,) = baseline.lost_services(release_of(web.objects))
    assert diagnosis.title.endswith("but now it has no selector")


@pytest.mark.slow
def test_an_accepted_finding_is_no_error_in_code_scanning(judge):
    alerts = alerts_of(judge(fail_on="outage", acceptance=accepting("too-few-replicas")))
    assert {rule: (a["level"], len(a["suppressions"])) for rule, a in alerts.items()} == {
        "no-recovery": ("error", 0),
        "too-few-replicas": ("note", 1),
    }


@pytest.mark.slow
def test_sarif_has_what_github_requires(judge, tmp_path, monkeypatch):
    for folder in (".git", "base", "deploy"):
        (tmp_path / folder).mkdir()
    monkeypatch.chdir(tmp_path / "deploy")
    Path("../base/web.yaml").write_text("---\r\nkind: StatefulSet\r\n")
    Path("web.yaml").symlink_to("../base/web.yaml")
    result = judge(origins={("StatefulSet", "", "web"): Origin(Path("web.yaml"), 2)})
    (run,) = json.loads(sarif(result))["runs"]
    rules, alerts = run["tool"]["driver"]["rules"], run["results"]
    assert [rule["id"] for rule in rules[: len(Cause)]] == [*Cause]
    assert {"worse-than-baseline", "workloads-gone", "not-checked"} < {r["id"] for r in rules}
    for key in ("shortDescription", "fullDescription", "help"):
        assert all(0 < len(rule[key]["text"]) <= 1024 for rule in rules)
    assert len({alert["partialFingerprints"]["primaryLocationLineHash"] for alert in alerts}) == 2
    assert alerts[0]["locations"][0]["physicalLocation"] == {
        "artifactLocation": {"uri": "base/web.yaml"},
        "region": {"startLine": 2, "startColumn": 1, "endLine": 2, "endColumn": 18},
    }


@pytest.mark.slow
def test_people_and_programs_see_the_same_names_of_events(choices):
    assert " drain-all " in list(text.table_lines(choices))[3]
    assert "drain-all" in choices.as_json()["events"]


@pytest.mark.parametrize("scope", ["drain-all", "web:drain-all"])
def test_a_limit_names_the_drain_of_all_nodes(scope):
    limits = Limits.parse([f"{scope}=5s"], (), release_of(Web().objects))
    assert limits.outage_s("web", "drain-all") == 5


@pytest.mark.parametrize("stored", ["drain-all", "upgrade"])
def test_a_baseline_of_any_release_shows_a_new_outage_in_the_drain_of_all_nodes(stored):
    cell = {"outage_s": 0, "unending": False, "lost_share": 0, "stuck": None}
    document = {"findings": [], "workloads": [{"name": "web", "events": {stored: cell}}]}
    baseline = Baseline.parse(json.dumps(document), "baseline.json")

    impact = Impact(event="drain-all", seconds=(Second(0, down=True), Second(2, down=False)))

    assert baseline.regression("web", impact) == "the outage lasts 1 s, and was 0 s"


@pytest.mark.parametrize(
    ("image", "port", "has_disk", "is_offered"),
    [
        ("web:1", 80, False, True), ("oliver006/redis_exporter:1", 9121, False, True),
        ("bitnami/postgresql:17", 80, False, False), ("store:1", 3306, False, False),
        ("store:1", 80, True, False), ("timescale/timescaledb-ha:pg17", 80, False, False),
        ("qdrant/qdrant:v1", 6333, False, False), ("getmeili/meilisearch", 7700, False, False),
    ],
)  # fmt: skip
def test_a_standalone_database_is_not_offered_more_replicas(image, port, has_disk, is_offered):
    objects = single_stateful_set()
    spec = objects[0]["spec"]
    ports = [{"name": "http", "containerPort": port}]
    spec["template"]["spec"]["containers"][0] |= {"image": image, "ports": ports}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}] * has_disk
    release = release_of(objects)
    installation = Installation(release, sized_for(release), Assumptions.parse((), release))
    assert bool(fix_for(Cause.TOO_FEW_REPLICAS, installation, *release.workloads)) == is_offered


def test_a_pod_with_a_database_beside_its_application_is_not_offered_more_replicas():
    objects = single_stateful_set()
    objects[0]["spec"]["template"]["spec"]["containers"].append({"name": "db", "image": "mysql:9"})
    release = release_of(objects)
    installation = Installation(release, sized_for(release), Assumptions.parse((), release))
    assert not fix_for(Cause.TOO_FEW_REPLICAS, installation, *release.workloads)


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
@small_cluster()
def test_a_value_that_also_scales_a_database_is_no_fix(tmp_path):
    web, database = Web(), Web("db")
    database.container["image"] = "postgres:17"
    manifests = "\n---\n".join(map(json.dumps, (web.workload, database.workload)))
    template = manifests.replace('"replicas": 2', '"replicas": {{ .Values.replicas }}')
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates/all.yaml").write_text(template)
    (tmp_path / "values.yaml").write_text("replicas: 1")
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: web, version: 1.0.0}")
    chart = ValueSearch(tmp_path, ChartOptions(), read_source(tmp_path))
    result = Check(events=("drain",), chart=chart).run(chart.source.objects)
    assert [(f.workload, f.values) for f in result.fix_search.fixed] == [("web", {})]
    assert "--release NAME" in result.assumptions[-1]


@pytest.mark.slow
def test_events_that_were_left_out_pass_even_in_strict_mode(judge):
    assert judge(strict=True).judgement.verdict == "held"


@pytest.mark.slow
def test_the_gate_does_not_pass_without_an_application_that_did_not_render(judge):
    ignored = [Notice("application-not-rendered", "HelmRelease db did not render")]
    assert judge(ignored=ignored).judgement.reason == (
        "a part of the application was left out: check that part separately, and then give "
        "--accept the id of each gap application-not-rendered"
    )
    assert judge(ignored=ignored, acceptance=accepting(ignored[0].id)).judgement.verdict == "held"


@pytest.mark.parametrize(("event", "is_known"), [("install", False), ("rollout", True)])
def test_a_known_mistake_of_installations_does_not_excuse_a_broken_upgrade(event, is_known):
    entry = {"workload": "web", "cause": "hook-order", "events": [event]}
    baseline = Baseline.parse(json.dumps({"findings": [entry], "workloads": []}), "")
    assert baseline.knows_mistake(("web", "hook-order", ""), breaks_upgrade=False)
    assert baseline.knows_mistake(("web", "hook-order", ""), breaks_upgrade=True) == is_known


@pytest.mark.parametrize(("rollout_s", "is_worse"), [(0, True), (15, False)])
def test_an_upgrade_may_be_as_bad_as_the_rollout_of_the_baseline(rollout_s, is_worse):
    cells = {("web", "helm-upgrade"): (0, 0, False), ("web", "rollout"): (rollout_s, 0, False)}
    impact = Impact(event="helm-upgrade", seconds=(Second(0, True),) * 15)
    assert bool(Baseline({}, cells).regression("web", impact)) == is_worse
