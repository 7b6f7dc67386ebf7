"""Explanations are true: a cause that is planted alone is named, and no other one is.

`test_mistakes` shows that for the causes in `releases`, together with their fixes. The tables here
have all other causes, and the cases in which the evidence does not fit the usual suspect.
"""

import json
from unittest.mock import patch

import attrs
import pytest

from kactors.api.objects import deep_copy
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.runs.events import Event
from kactors.resilience.runs.impact import Impact, Second, WaitReason
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause
from tests.resilience import test_contradictions, test_whole_release
from tests.resilience.releases import HOSTNAME, MISTAKES, ZONE, Web, accepting
from tests.resilience.small_cluster import small_cluster
from tests.resilience.test_mistakes import FURTHER
from tests.resilience.test_upgrades import add_job, versioned
from tests.scenario.test_helm import plain

UPGRADE = "helm-upgrade"


@attrs.frozen
class Plant:
    """An edit of `Web`, which may return further settings of the check, and where it shows."""

    edit: object
    event: str = ""


def check_of(plant):
    """Return the check and the objects of a plant."""
    web = Web()
    settings = plant.edit(web) or {}
    return Check(events=plant.event.split(), fixes=False, **settings), deep_copy(web.objects)


def result_with(check, objects, *impacts, **trial):
    """Return the result of a check in which each run has given impacts, by workload."""

    def run_trial(installation, kinds, **_):
        runs = [(Event("", "", tuple(run), None), run) for run in impacts]
        return Trial(installation, kinds, runs, is_complete=True, **trial)

    with patch("kactors.resilience.check.run_trial", run_trial):
        return check.run(deep_copy(objects))


def causes_in(result):
    return sorted(finding.cause for finding in result.findings)


def mistake(name):
    return Plant(lambda web: MISTAKES[name].edit(web, right=False), MISTAKES[name].event)


def contradiction(name):
    return Plant(lambda web: test_contradictions.MISTAKES[name][0](web, right=False))


def after(old):
    return {"lifecycle": Lifecycle(previous=deep_copy(old.objects))}


def removed_api_version(web):
    web.objects[2]["apiVersion"] = "policy/v1beta1"
    return {"lifecycle": Lifecycle(is_chart=True)}


def unused_claim(web):
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    web.add("v1", "PersistentVolumeClaim", claim)
    return {"lifecycle": Lifecycle(is_chart=True)}


def dropped_account(web):
    web.pod["serviceAccountName"] = "sso"
    return {"lifecycle": Lifecycle(previous=[*web.objects, plain("ServiceAccount", "sso")])}


def dropped_claim(_):
    old = Web()
    old.mount("ReadWriteMany")
    return after(old)


def account_as_a_hook(web):
    test_contradictions.add_binding(web, "default")
    web.objects[3] = plain("ServiceAccount", "web", hook="pre-install,pre-upgrade")


def second_protocol_of_a_port(web):
    web.container["ports"].append({"containerPort": 8080, "protocol": "UDP"})
    return after(Web())


def version_in_the_selector(web):
    web.objects = versioned("web-1.0.0", "helm.sh/chart").objects


def random_password(web):
    web.container["envFrom"] = [{"secretRef": {"name": "key"}}]
    first, second = (plain("Secret", "key") | {"stringData": {"key": key}} for key in "ab")
    upgrades = {"rollout": [*web.objects, second]}
    web.objects.append(first)
    return {"lifecycle": Lifecycle(is_chart=True, upgrades=upgrades)}


def replicas_beside_an_autoscaler(web):
    web.autoscale(2)
    web.spec["replicas"] = 2


def webhook_at_another_port(web):
    test_whole_release.add_webhook(web, 443)
    web.objects[-1]["webhooks"][0]["rules"][0]["resources"] = ["secrets"]


def service_of_the_baseline(_):
    workload = {"name": "web", "namespace": "default", "events": {}, "services": ["admin:80"]}
    return {"baseline": Baseline.parse(json.dumps({"findings": [], "workloads": [workload]}), "")}


#: The causes that follow from the manifests, in a cluster in which nothing goes wrong.
READ = {
    "refused": Plant(removed_api_version),
    "never-ready": Plant(unused_claim),
    "deleted-object": Plant(dropped_account, UPGRADE),
    "lost-data": Plant(dropped_claim, UPGRADE),
    "revoked-token": Plant(account_as_a_hook, "rollout"),
    "duplicate-key": Plant(second_protocol_of_a_port, UPGRADE),
    "version-label": Plant(version_in_the_selector, "rollout"),
    "new-secret": Plant(random_password, "rollout"),
    "replicas-reset": Plant(replicas_beside_an_autoscaler, "rollout"),
    "service-gone": Plant(service_of_the_baseline),
    "service-selects-others": Plant(test_whole_release.worker_behind_the_service),
    "missing-backend": contradiction("ingress_to_unknown_service"),
    "service-name": contradiction("stateful_set_under_another_service"),
    "unready-addresses": contradiction("clients_sent_to_unready_pods"),
    "wrong-address": contradiction("unknown_host"),
    "missing-object": contradiction("secret_under_another_name"),
    "permissions": contradiction("binding_for_another_namespace"),
    "network-policy": Plant(test_whole_release.add_policy),
    "probe-scheme": contradiction("probes_with_two_schemes"),
    "localhost": contradiction("server_on_localhost"),
    "port-conflict": contradiction("sidecar_on_the_same_port"),
    "pod-affinity": contradiction("affinity_to_nothing"),
    "grace-period": contradiction("hook_as_long_as_the_grace_period"),
    "webhook-service": Plant(webhook_at_another_port),
    "webhook-blocks-itself": Plant(test_whole_release.add_webhook),
    "autoscaler-idle": Plant(test_whole_release.autoscaler_without_request),
}


def hook_before_its_account(web):
    web.objects.append(plain("ServiceAccount", "migrate"))
    add_job(web, "migrate", pod={"serviceAccountName": "migrate"}, hook="pre-install")


def hook_that_is_left_over(web):
    add_job(web, "seed", hook="post-install,post-upgrade", hook_delete_policy="hook-failed")


def changed_job(web):
    add_job(old := Web(), "migrate", "--to=1")
    add_job(web, "migrate", "--to=2")
    return after(old)


def renamed_workload(web):
    web.workload["metadata"]["name"] = "site"
    return after(Web())


def old_pods_without_a_delay(_):
    old = Web()
    del old.container["lifecycle"]
    return after(old)


def quota_without_pods(web):
    web.add("v1", "ResourceQuota", {"hard": {"pods": "0"}})


def database_that_may_be_down(web):
    web.objects += MISTAKES["single_replica"].objects(name="db")
    return {"assume": ["web.needs=db"], "max_outage": ["db=any"]}


def volume_in_the_former_zone(web):
    """No cause describes that a new version cannot reach the volume of the old one."""
    old = Web()
    for version, zone in ((old, "a"), (web, "b")):
        version.spec |= {"replicas": 1, "strategy": {"type": "Recreate"}}
        version.mount("ReadWriteOnce")
        version.pod["nodeSelector"] = {ZONE: zone}
    return after(old) | {"max_outage": ["any"]}


#: The causes that show in a simulated cluster.
SIMULATED = {
    "hook-order": Plant(hook_before_its_account),
    "hook-fails": Plant(hook_that_is_left_over, "rollout"),
    "immutable-field": Plant(changed_job, UPGRADE),
    "no-overlap": Plant(renamed_workload, UPGRADE),
    "old-release": Plant(old_pods_without_a_delay, UPGRADE),
    "probe-port": Plant(test_whole_release.unknown_probe_port),
    "container-config": Plant(test_whole_release.missing_key),
    "budget-selects-job": Plant(test_whole_release.add_cron_job, "drain"),
    "tolerates-cordon": Plant(test_whole_release.tolerant, "drain"),
    "does-not-start": Plant(quota_without_pods),
    "multi-attach": mistake("rolling_update_with_a_disk"),
    "no-room-for-surge": mistake("one_pod_in_each_zone"),
    "no-budget": mistake("budget_for_other_pods"),
    "no-recovery": Plant(lambda web: web.as_kind("StatefulSet"), "bad-rollout"),
    "dependency": Plant(database_that_may_be_down, "drain"),
    "lost-node-called": Plant(lambda _: {"max_lost": ["1%"]}, "node-loss"),
    "unknown": Plant(volume_in_the_former_zone, UPGRADE),
}


def rows_for(causes):
    return [pytest.param(cause, marks=pytest.mark.reports(cause)) for cause in causes]


def test_each_cause_is_planted():
    """A new cause needs a row in `READ` or `SIMULATED`, or a mistake in `releases`."""
    fixed = {MISTAKES[name].cause for name in MISTAKES.keys() - FURTHER}
    assert sorted([*fixed, *READ, *SIMULATED]) == sorted(Cause)


@pytest.mark.slow
@pytest.mark.parametrize("cause", rows_for(READ))
def test_a_cause_in_the_manifests_is_named_alone(cause):
    harmless = {"web": Impact(event="rollout")}
    result = result_with(*check_of(READ[cause]), harmless)
    assert (causes_in(result), result.judgement.exit_status) == ([cause], 1)


@pytest.mark.slow
@pytest.mark.parametrize("cause", rows_for(SIMULATED))
@small_cluster()
def test_a_cause_in_a_run_is_named_alone(cause):
    check, objects = check_of(SIMULATED[cause])
    result = check.run(objects)
    assert (causes_in(result), result.judgement.exit_status) == ([cause], 1)


def outage(event, pods=2, **fields):
    nodes = tuple(f"n{number}" for number in range(pods))
    fields = {"own_outage_s": 1, "seconds": (Second(0, down=True),)} | fields
    return Impact(event=event, nodes=nodes, **fields)


def stuck(event, wait_reason=WaitReason.NOT_READY):
    return Impact(event=event, nodes=("n0", "n1"), stuck="it waits", wait_reason=wait_reason)


def unchanged(_):
    pass


def single(web):
    web.spec["replicas"] = 1


def recreated_with_a_disk(web):
    web.spec |= {"replicas": 1, "strategy": {"type": "Recreate"}}
    web.mount("ReadWriteOnce")


def stateful_set_on_one_node(web):
    single(web)
    web.as_kind("StatefulSet")
    web.pod["nodeSelector"] = {HOSTNAME: "a"}


def disk_and_toleration_of_cordons(web):
    recreated_with_a_disk(web)
    web.pod["tolerations"] = [{"operator": "Exists", "effect": "NoSchedule"}]


def half_of_a_shared_budget(web):
    web.objects += Web("api").objects[:2]
    web.budget |= {"maxUnavailable": "50%", "selector": {}}


def closed_budget_beside_a_job(web):
    test_whole_release.add_cron_job(web)
    web.budget["maxUnavailable"] = 0


def stateful_set_replaced_by_halves(web):
    web.as_kind("StatefulSet")
    web.spec["replicas"] = 3
    web.roll("updateStrategy", maxUnavailable="50%")
    return {"assume": ["quorum=majority"]}


def webhook_at_an_external_name(web):
    webhook_at_another_port(web)
    web.objects[1]["spec"] = {"type": "ExternalName", "externalName": "hooks.example.com"}


def version_in_one_of_two_namesakes(web):
    labels = {"app": "web", "helm.sh/chart": "web-1.0.0"}
    web.service["selector"], web.spec["template"]["metadata"] = labels, {"labels": labels}
    web.objects += in_namespace(Web().objects, "other")


def within(edit, **limits):
    return lambda web: edit(web) | limits


LOST = Impact(event=UPGRADE, seconds=(Second(2, False, 10, 1),) * 60, failures={"stopping": 60})

#: An edit, what a run has measured, and the findings.
EVIDENCE = [
    *((unchanged, [outage(event)], ["advice unknown"]) for event in (
        "rollout", "bad-rollout", "drain", "drain-all", "node-loss", "zone-loss", "control-plane",
    )),
    (single, [outage("control-plane", 1)], ["advice unknown"]),
    (unchanged, [stuck("drain", WaitReason.REFUSED)], ["broken unknown"]),
    (lambda web: web.roll(maxUnavailable=1), [stuck("rollout", WaitReason.NO_NODE)],
     ["broken unknown"]),
    (recreated_with_a_disk, [stuck("rollout", WaitReason.DISK)], ["broken unknown"]),
    (unchanged, [outage("rollout"), stuck("drain")], ["broken unknown"]),
    (replicas_beside_an_autoscaler, [stuck("rollout")],
     ["advice replicas-reset", "broken unknown"]),
    (stateful_set_on_one_node, [outage("rollout", 1)], ["outage too-few-replicas"]),
    (disk_and_toleration_of_cordons, [outage("node-loss", 1, unending=True)], ["outage one-disk"]),
    (test_whole_release.tolerant, [outage("node-loss", struck=2, unending=True)],
     ["outage not-spread", "outage tolerates-cordon"]),
    (half_of_a_shared_budget, [outage("drain-all")], ["outage no-budget"]),
    (closed_budget_beside_a_job, [stuck("drain", WaitReason.NONE)],
     ["advice budget-selects-job", "broken budget-blocks"]),
    (stateful_set_replaced_by_halves, [outage("rollout", 3)], ["advice unknown"]),
    (webhook_at_an_external_name, [], []),
    (version_in_one_of_two_namesakes, [Impact(event="rollout")], ["outage version-label"]),
    (within(old_pods_without_a_delay, max_lost=["5%"]), [LOST], ["advice old-release"]),
    (within(old_pods_without_a_delay, max_lost=["10%"]), [LOST], []),
]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize(("edit", "impacts", "findings"), EVIDENCE)
def test_a_cause_is_named_only_with_its_evidence(edit, impacts, findings):
    check, objects = check_of(Plant(edit, " ".join(impact.event for impact in impacts)))
    result = result_with(check, objects, *({"web": impact} for impact in impacts))
    assert sorted(f"{f.severity} {f.cause}" for f in result.findings) == findings


@pytest.mark.parametrize(("limit", "causes"), [("0s", ["no-overlap"]), ("1s", [])])
def test_the_gap_of_a_renamed_workload_may_be_within_the_limit(limit, causes):
    check, objects = check_of(Plant(within(renamed_workload, max_outage=[limit]), UPGRADE))
    assert causes_in(result_with(check, objects, {"site": outage(UPGRADE)})) == causes


@pytest.mark.parametrize(
    ("version", "kind", "severity"),
    [("monitoring.coreos.com/v1", "ServiceMonitor", "broken"), ("a.example/v1", "Key", "advice")],
)
def test_a_deleted_secret_is_not_excused_by_a_resource_that_creates_none(version, kind, severity):
    web = Web()
    web.container["envFrom"] = [{"secretRef": {"name": "web"}}]
    web.add(version, kind, {"selector": {"matchLabels": {"app": "web"}}})
    lifecycle = Lifecycle(previous=deep_copy([*web.objects, plain("Secret", "web")]))
    result = result_with(Check(events=[UPGRADE], fixes=False, lifecycle=lifecycle), web.objects)
    assert [f.severity for f in result.findings if f.cause == "deleted-object"] == [severity]


def test_a_deployment_without_a_template_is_a_finding_in_a_chart():
    del (web := Web()).spec["template"]
    assert causes_in(Check(lifecycle=Lifecycle(is_chart=True)).run(web.objects)) == ["refused"]


def test_the_budget_for_the_pods_of_an_operator_is_not_meant_for_another_workload():
    rollout = Web("web-api")
    rollout.workload |= {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
    rollout.spec["workloadRef"] = {"kind": "Deployment", "name": "elsewhere"}
    objects = [*rollout.objects, *Web().objects[:2]]
    (finding,) = result_with(Check(fixes=False), objects, {"web": outage("drain-all")}).findings
    assert finding.title.startswith("web has no PodDisruptionBudget")


def test_a_title_says_that_the_cause_is_unknown_and_denies_no_rule_that_exists():
    def title(impact):
        return result_with(Check(fixes=False), Web().objects, {"web": impact}).findings[0].title

    assert title(outage("rollout")).endswith("it is down for an unknown reason")
    assert title(outage("zone-loss", struck=2)) == (
        "the rules that spread the pods of web leave too many of them in one zone"
    )


@pytest.mark.parametrize(
    ("settings", "verdict"),
    [
        ({"max_outage": ["db=any"], "fail_on": "outage"}, "violated"),
        (
            {"max_outage": ["db:rollout=any"], "acceptance": accepting("too-few-replicas:db")},
            "violated",
        ),
        ({"acceptance": accepting("too-few-replicas:db")}, "held"),
    ],
)
def test_only_the_finding_about_an_outage_stands_for_its_dependents(settings, verdict):
    db = Web("db")
    db.as_kind("StatefulSet")
    db.spec["replicas"], db.pod["terminationGracePeriodSeconds"] = 1, 5
    runs = [
        {"db": outage(event, 1), "web": outage(event, own_outage_s=0, waited_for=("db",))}
        for event in ("rollout", "drain")
    ]
    check = Check(fixes=False, **settings)
    check = attrs.evolve(check, acceptance=check.acceptance.plus(accepting("grace-period").rules))
    assert result_with(check, [*db.objects, *Web().objects], *runs).judgement.verdict == verdict


def test_the_excuse_of_a_controller_does_not_cover_a_workload_that_needs_it():
    controller = Web("controller")
    controller.spec["replicas"], controller.container["args"] = 1, ["--leader-elect"]
    waiting = outage("drain", own_outage_s=0, waited_for=("controller",))
    impacts = {"controller": outage("drain", 1), "web": waiting}
    result = result_with(Check(fixes=False), [*controller.objects, *Web().objects], impacts)
    findings = [f"{f.workload} {f.severity} {f.cause}" for f in result.findings]
    assert findings == ["web outage dependency", "controller advice too-few-replicas"]


def test_unrelated_advice_does_not_hide_why_a_workload_is_down():
    check, objects = check_of(READ["probe-scheme"])
    result = result_with(check, objects, down={"web": "it crashes"})
    advice = "correct that, or supply what it waits for"
    expected = f"web was not tested, because it did not come up: it crashes; {advice}"
    assert expected in result.warnings


def in_namespace(objects, namespace):
    return [obj | {"metadata": obj["metadata"] | {"namespace": namespace}} for obj in objects]


def secret_of_its_own(web):
    web.container["envFrom"] = [{"secretRef": {"name": "web-key"}}]
    web.objects.append(plain("Secret", "web-key"))


def one_pod_on_each_node(web):
    web.keep_apart(HOSTNAME)
    web.roll(maxUnavailable=1)


@pytest.mark.parametrize(
    ("edit", "titles"),
    [
        (secret_of_its_own, ["b/web needs Secret web-key, which the release lacks"]),
        (one_pod_on_each_node, []),
    ],
)
def test_a_namesake_in_another_namespace_is_not_blamed(edit, titles):
    edit(web := Web())
    objects = [*in_namespace(web.objects, "a"), *in_namespace(web.objects[:3], "b")]
    result = result_with(Check(events=(), fixes=False), objects)
    assert [finding.title.partition(";")[0] for finding in result.findings] == titles


@pytest.mark.parametrize("key", ["job-name", "batch.kubernetes.io/job-name"])
def test_a_budget_may_leave_out_the_pods_of_jobs_by_either_label(key):
    test_whole_release.add_cron_job(web := Web())
    web.budget["selector"]["matchExpressions"] = [{"key": key, "operator": "DoesNotExist"}]
    assert causes_in(result_with(Check(fixes=False), web.objects)) == []


@pytest.mark.parametrize(
    ("wait_reason", "has_quota", "cause"),
    [
        (WaitReason.NO_NODE, False, Cause.NO_ROOM_FOR_SURGE),
        (WaitReason.REFUSED, True, Cause.NO_ROOM_FOR_SURGE),
        (WaitReason.REFUSED, False, Cause.UNKNOWN),
        (WaitReason.NOT_READY, True, Cause.UNKNOWN),
    ],
)
def test_a_rollout_lacks_room_only_without_a_node_or_beyond_a_quota(wait_reason, has_quota, cause):
    web = Web()
    if has_quota:
        web.add("v1", "ResourceQuota", {"hard": {"pods": "2"}})
    check = Check(events=["rollout"], fixes=False)
    result = result_with(check, web.objects, {"web": stuck("rollout", wait_reason)})
    assert causes_in(result) == [cause]


@pytest.mark.parametrize(
    ("mode", "severities"), [("WaitForFirstConsumer", ["broken"]), ("Immediate", [])]
)
def test_an_unused_claim_is_never_ready_only_if_its_class_waits_for_a_pod(mode, severities):
    web = Web()
    check = Check(events=[], fixes=False, **unused_claim(web))
    web.objects[-1]["spec"]["storageClassName"] = "disk"
    fields = {"provisioner": "a.example/disk", "volumeBindingMode": mode}
    test_contradictions.add(web, "storage.k8s.io/v1", "StorageClass", "disk", **fields)
    findings = result_with(check, web.objects).findings
    assert [f.severity for f in findings if f.cause == "never-ready"] == severities
