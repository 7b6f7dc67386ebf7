"""The cause, the title and the category that follow from a release and a measured impact."""

import json
from math import inf

import attrs
import pytest

from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.diagnosis.causes import cause_at_start, causes_of, title_of
from kactors.resilience.diagnosis.findings import findings_of
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.diagnosis.near_misses import meant_budget, meant_spreading, miss_of
from kactors.resilience.runs.impact import Impact, Second, WaitReason
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause, Diagnosis, Severity
from kactors.scenario import Topology
from kactors.scenario.errors import InvalidScenario
from tests.resilience.releases import HOSTNAME, ZONE, Web
from tests.resilience.test_causes import outage, recreated_with_a_disk, single, stuck, unchanged
from tests.resilience.test_whole_release import (
    add_cron_job,
    installation_of,
    release_of,
    worker_behind_the_service,
)


def installed(*edits):
    web = Web()
    for edit in edits:
        edit(web)
    installation = installation_of(release_of(web.objects))
    return installation, installation.release.workload("web")


def findings_in(edits, *impacts, **trial):
    runs = [(None, {"web": impact}) for impact in impacts]
    return [*findings_of(Trial(installed(*edits)[0], runs=runs, **trial), Limits()).values()]


def unprobed(web):
    del web.container["readinessProbe"]


def unspread(web):
    del web.pod["topologySpreadConstraints"]


def without_budget(web):
    del web.objects[2]


def apart(key, app=""):
    return lambda web: web.keep_apart(key, app)


def selecting(**labels):
    return lambda web: web.pod.update(nodeSelector=labels)


def losing(state, event="rollout", lost=1, down=0):
    seconds = (Second(2, False, 10, lost),) * 60 + (Second(0, True),) * down
    return Impact(event=event, nodes=("a", "b"), seconds=seconds, failures={state: 60 * lost})


@pytest.mark.parametrize(
    ("edit", "impact", "share", "causes"),
    [
        (unchanged, losing("stopping"), 0.1, []),
        (unchanged, losing("stopping"), 0.09, ["stops-too-early"]),
        (unprobed, losing("starting"), None, ["no-readiness-probe"]),
        (unchanged, losing("starting"), None, ["unknown"]),
        (unprobed, losing("other"), None, ["unknown"]),
        (unchanged, losing("other", down=1), None, []),
        (unchanged, losing("other", down=1), 0, ["unknown"]),
        (unchanged, losing("unreachable"), None, []),
        (unchanged, losing("unreachable"), 0, ["lost-node-called"]),
    ],
)
def test_lost_calls_are_blamed_by_the_state_of_the_pod_that_they_went_to(
    edit, impact, share, causes
):
    limits = Limits({("", ""): inf}, {} if share is None else {("", ""): share})

    assert [*causes_of(*installed(edit), impact, limits)] == causes


@pytest.mark.parametrize(
    ("edits", "impact", "cause"),
    [
        (
            [lambda web: web.budget.update(maxUnavailable=0)],
            stuck("drain", WaitReason.REFUSED),
            "budget-blocks",
        ),
        (
            [unprobed, lambda web: web.roll(maxUnavailable=1)],
            outage("rollout"),
            "no-readiness-probe",
        ),
        ([unprobed, lambda web: web.objects.pop(1)], outage("bad-rollout"), "no-readiness-probe"),
        (
            [unprobed, lambda web: web.objects.pop(1), lambda web: web.container.pop("ports")],
            outage("rollout"),
            "unknown",
        ),
        ([], outage("node-loss", struck=1), "unknown"),
        ([], outage("node-loss", struck=2), "not-spread"),
        ([unspread, selecting(**{ZONE: "a"})], outage("zone-loss", struck=2), "pinned"),
        ([unspread, selecting(**{ZONE: "a"})], outage("node-loss", struck=2), "not-spread"),
    ],
)
def test_an_outage_is_blamed_on_what_takes_more_pods_than_can_be_spared(edits, impact, cause):
    assert [*causes_of(*installed(*edits), impact, Limits())] == [cause]


@pytest.mark.parametrize(("spare_s", "cause"), [(0, None), (-1, Cause.KILLED_AT_START)])
def test_a_probe_kills_only_a_start_that_takes_longer_than_it_allows(spare_s, cause, monkeypatch):
    installation, web = installed()
    start_s = installation.assumptions.of(web).start_s(web)
    monkeypatch.setattr(
        "kactors.resilience.diagnosis.causes.allowed_start_s", lambda _: start_s + spare_s
    )

    assert cause_at_start(installation, web, Impact(event="install")) is cause


def second_budget(web):
    web.add("policy/v1", "PodDisruptionBudget", web.budget, "other")


@pytest.mark.parametrize(
    ("edit", "cause", "impact", "words"),
    [
        (
            recreated_with_a_disk,
            "multi-attach",
            outage("rollout"),
            "get the ReadWriteOnce volume web while",
        ),
        (unchanged, "multi-attach", outage("rollout"), "get a volume while"),
        (unchanged, "budget-blocks", stuck("drain"), "never lets a pod of web be evicted"),
        (second_budget, "budget-blocks", stuck("drain"), "overlap"),
        (unchanged, "stops-too-early", losing("stopping"), "in spite of its preStop hook"),
        (
            recreated_with_a_disk,
            Cause.STRATEGY,
            outage("rollout"),
            "the strategy Recreate stops all",
        ),
        (unchanged, Cause.STRATEGY, outage("rollout"), "the maxUnavailable of web"),
        (unchanged, Cause.PINNED, outage("zone-loss"), "may run only in one zone"),
        (unchanged, Cause.PINNED, outage("node-loss"), "may run only on one node"),
        (single, "too-few-replicas", outage("drain", 1), "web has a single replica"),
        (unchanged, "too-few-replicas", outage("drain"), "web needs all its 2 replicas"),
        (
            recreated_with_a_disk,
            "one-disk",
            outage("drain", 1),
            "web has a single replica, and depends",
        ),
        (unchanged, "one-disk", outage("drain"), "web depends on"),
        (
            apart(HOSTNAME),
            "not-spread",
            outage("zone-loss"),
            "kept on different nodes, but not zones",
        ),
        (
            unspread,
            "not-spread",
            outage("zone-loss"),
            "nothing keeps the pods of web in different zones",
        ),
        (
            unspread,
            "not-spread",
            outage("zone-loss", 1),
            "nothing keeps the pods of web on different nodes",
        ),
    ],
)
def test_a_title_names_the_setting_and_the_domain_that_apply(edit, cause, impact, words):
    assert words in title_of(Cause(cause), *installed(edit), impact)


def budget_for(app):
    return lambda web: web.budget.update(selector={"matchLabels": {"app": app}})


def controller(web):
    web.container["args"] = ["--leader-elect"]


@pytest.mark.parametrize(
    ("edits", "impact", "finding"),
    [
        ([single], outage("drain", 1), "choice too-few-replicas in Deployment"),
        (
            [lambda web: web.autoscale(1)],
            outage("drain", 1),
            "choice too-few-replicas in HorizontalPodAutoscaler",
        ),
        ([single, controller], outage("drain", 1), "advice too-few-replicas in Deployment"),
        ([recreated_with_a_disk], outage("drain", 1), "choice one-disk in Deployment"),
        ([without_budget], outage("drain"), "mistake no-budget in Deployment"),
        ([without_budget, controller], outage("drain"), "advice no-budget in Deployment"),
        (
            [budget_for("wbe"), controller],
            outage("drain"),
            "mistake no-budget in PodDisruptionBudget",
        ),
        ([], stuck("drain", WaitReason.NONE), "mistake budget-blocks in PodDisruptionBudget"),
        ([apart(HOSTNAME)], outage("zone-loss", struck=2), "choice not-spread in Deployment"),
        ([apart(HOSTNAME)], outage("node-loss", struck=2), "mistake not-spread in Deployment"),
        (
            [apart(HOSTNAME, "wbe"), controller],
            outage("node-loss", struck=2),
            "mistake not-spread in Deployment",
        ),
    ],
)
def test_a_finding_is_a_mistake_if_no_author_intends_it(edits, impact, finding):
    (found,) = findings_in(edits, impact)

    assert f"{found.category} {found.cause} in {found.subject['kind']}" == finding


def test_lost_calls_are_shown_by_an_event_without_an_outage_and_weigh_less_than_one():
    down = attrs.evolve(losing("stopping", "drain", lost=5, down=1), own_outage_s=1)

    findings = {one.cause: one for one in findings_in([without_budget], down, losing("stopping"))}

    assert findings[Cause.STOPS_TOO_EARLY].events == ["rollout", "drain"]
    assert findings[Cause.STOPS_TOO_EARLY].weight < findings[Cause.NO_BUDGET].weight


def test_calls_that_other_pods_refuse_count_for_the_selector_that_leads_there():
    (finding,) = findings_in([worker_behind_the_service], losing("other"))

    assert (finding.cause, finding.events) == (Cause.SELECTS_OTHERS, ["install", "rollout"])
    assert finding.is_mistake


def test_mistakes_of_one_cause_are_one_finding_with_the_worst_first():
    def edit(web):
        web.container["livenessProbe"] = {"httpGet": {"port": "http"}}
        web.container["readinessProbe"]["httpGet"]["port"] = 81
        for name in "ab":
            probe = {"readinessProbe": {"tcpSocket": {"port": "typo"}}}
            web.pod["containers"].append({"name": name, "image": "side:1", **probe})

    (finding,) = findings_in([edit], down={"web": "it is not ready"})

    assert (finding.severity, finding.impacts[0].stuck) == ("broken", "it is not ready")
    assert "its container a does" in finding.title
    assert ["its container b does" in title for title in finding.also] == [True]


def test_the_patch_for_the_pods_of_jobs_leaves_them_out_of_the_budget():
    (finding,) = findings_in([add_cron_job])

    rules = finding.diagnosis.fix.changes[0].document["spec"]["selector"]["matchExpressions"]
    assert rules == [{"key": "job-name", "operator": "DoesNotExist"}]


@pytest.mark.parametrize(("app", "is_meant"), [("webxxxx", True), ("webxxxxx", False)])
def test_a_budget_is_meant_for_a_workload_whose_label_is_three_fifths_alike(app, is_meant):
    installation, web = installed(
        budget_for(app), lambda web: web.objects[2].update(metadata={"name": "z"})
    )

    assert bool(meant_budget(installation.release, web)) == is_meant


@pytest.mark.parametrize(
    ("key", "instead"), [("app", "have `app: web`"), ("tier", "have no such label")]
)
def test_a_missed_expression_is_shown_with_the_label_that_the_pods_have(key, instead):
    selector = {"matchExpressions": [{"key": key, "operator": "In", "values": ["db"]}]}

    assert (
        miss_of(selector, installed()[1]) == f"selects `{key} In db`, but the pods of web {instead}"
    )


def test_a_rule_that_misses_the_pods_is_corrected_in_a_patch_of_its_field():
    def stray_constraint(web):
        (rule,) = web.pod["topologySpreadConstraints"]
        web.pod["topologySpreadConstraints"] = [
            rule,
            rule
            | {
                "labelSelector": {"matchLabels": {"app": "wbe"}},
                "whenUnsatisfiable": "ScheduleAnyway",
            },
        ]

    def patch_for(edit):
        installation, web = installed(edit)
        return meant_spreading(installation.release, web)[1]

    right = Web()
    right.keep_apart(ZONE)
    directive, *rules = patch_for(stray_constraint)["topologySpreadConstraints"]

    assert patch_for(apart(ZONE, "wbe")) == {"affinity": right.pod["affinity"]}
    assert directive == {"$patch": "replace"}
    assert [rule["labelSelector"] for rule in rules] == [right.spec["selector"]] * 2


@pytest.mark.parametrize(
    ("setting", "problem"),
    [
        ("101%", "give a percentage"),
        ("web:flood=1%", "there is no event 'flood'"),
        ("db=1%", "--max-lost db=1%: .*; the events are"),
    ],
)
def test_a_wrong_limit_is_refused(setting, problem):
    with pytest.raises(InvalidScenario, match=problem):
        Limits.parse([], [setting], installed()[0].release)


def test_all_calls_may_be_given_up():
    assert Limits.parse([], ["100%"], installed()[0].release).share("web", "drain") == 1


def test_a_baseline_has_to_be_a_result():
    with pytest.raises(InvalidScenario, match=r"old\.json is not a result"):
        Baseline.parse("[]", "old.json")


def baseline_with(name="web", **changes):
    cell = {
        "outage_s": 0,
        "unending": False,
        "stuck": None,
        "calls": 600,
        "lost_share": 0,
    } | changes
    workload = {
        "name": name,
        "namespace": "default",
        "events": {"drain": cell},
        "services": ["web:80"],
    }
    return Baseline.parse(json.dumps({"findings": [], "workloads": [workload]}), "")


TWO_PERCENT = Impact(event="drain", seconds=(Second(2, False, 100, 2),) * 60)


@pytest.mark.parametrize(
    ("before", "impact", "text"),
    [
        ({}, outage("drain"), "the outage lasts 1 s, and was 0 s"),
        ({"outage_s": 5}, outage("drain", unending=True), "the outage does not end, and was 5 s"),
        ({"unending": True}, outage("drain", unending=True), ""),
        ({}, losing("other", "drain"), "10.0% of the calls are lost, and it was 0.0%"),
        ({"calls": 0}, losing("other", "drain"), ""),
        ({}, TWO_PERCENT, ""),
    ],
)
def test_a_regression_is_clearly_worse_than_what_the_baseline_has_measured(before, impact, text):
    assert baseline_with(**before).regression("web", impact) == text


def test_a_workload_is_followed_through_its_service_only_if_its_name_is_new():
    installation, web = installed()
    renamed = baseline_with("site")
    both = attrs.evolve(renamed, cells=baseline_with().cells)

    assert [one.label_of(installation.release, web) for one in (renamed, both)] == ["site", "web"]


def test_the_only_node_of_a_cluster_is_no_choice_of_a_workload():
    installation, web = installed(single)
    cluster = attrs.evolve(installation.cluster, topology=Topology.of(1, 1))

    causes = causes_of(
        attrs.evolve(installation, cluster=cluster), web, outage("drain", 1), Limits()
    )

    assert [*causes] == [Cause.TOO_FEW_REPLICAS]


@pytest.mark.parametrize(
    ("severity", "is_kept"), [(Severity.OUTAGE, True), (Severity.ADVICE, False)]
)
def test_a_measured_cause_replaces_only_a_milder_diagnosis_of_it(severity, is_kept, monkeypatch):
    told = Diagnosis(severity, Cause.TOO_FEW_REPLICAS, "told", Web().workload, workload="web")
    monkeypatch.setattr(f"{findings_of.__module__}._diagnoses", lambda _: [told])

    assert [one.title == "told" for one in findings_in([single], outage("drain", 1))] == [is_kept]


def test_an_outage_that_just_meets_its_limit_does_not_stand_for_its_dependents():
    db = Web("db")
    db.spec["replicas"] = 1
    down = attrs.evolve(losing("stopping", "drain", down=1), own_outage_s=1)
    impacts = {"db": down, "web": outage("drain", own_outage_s=0, waited_for=("db",))}
    trial = Trial(
        installation_of(release_of([*db.objects, *Web().objects])), runs=[(None, impacts)]
    )

    findings = findings_of(trial, Limits({("db", ""): 1}))

    assert [key[:2] for key in findings] == [("db", "stops-too-early"), ("web", "dependency")]
