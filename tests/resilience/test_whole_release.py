"""Jobs, webhooks, NetworkPolicies, autoscalers and Services are parts of the tested release."""

import pytest

from kactors.api.objects import deep_copy
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.connections import failing_connections
from kactors.resilience.diagnosis.services import broken_services, untested_services
from kactors.resilience.diagnosis.workloads import diagnose_workloads
from kactors.resilience.fixes.search import changed
from kactors.resilience.inputs.application import why_not_application
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.webhooks import all_webhooks
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import sized_for
from kactors.resilience.runs.trial import Trial
from tests.resilience.passwords import with_passwords
from tests.resilience.releases import Web
from tests.resilience.small_cluster import small_cluster

UNREACHABLE = "node.kubernetes.io/unreachable"


def release_of(objects):
    return take_in(deep_copy(objects), namespace="default", minor=37).release


def installation_of(release):
    return Installation(release, sized_for(release), Assumptions.parse((), release))


def diagnoses_of(release, down=()):
    trial = Trial(installation_of(release), down=dict.fromkeys(down, "it is not ready"))
    return [*broken_services(release), *diagnose_workloads(trial)]


def add_cron_job(web):
    pod = {"restartPolicy": "Never", "containers": [{"name": "backup", "image": "backup:1"}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod}
    spec = {"schedule": "@daily", "jobTemplate": {"spec": {"template": template}}}
    web.add("batch/v1", "CronJob", spec, "backup")


def add_webhook(web, port=80):
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["*"]}
    hook = {"name": "pods.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hook["clientConfig"] = {"service": {"namespace": "default", "name": "web", "port": port}}
    configuration = web.add("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", {})
    del configuration["spec"]
    configuration["webhooks"] = [hook | {"rules": [rule]}]


def add_policy(web, port="https"):
    rule = {"from": [{"podSelector": {"matchLabels": {"app": "ui"}}}], "ports": [{"port": port}]}
    web.add("networking.k8s.io/v1", "NetworkPolicy", {"podSelector": {}, "ingress": [rule]})


def job_behind_the_service(web):
    add_cron_job(web)
    del web.objects[2]
    web.service["ports"][0]["targetPort"] = 8080
    web.spec["template"]["metadata"] = {"labels": {"app": "web", "tier": "front"}}


def worker_behind_the_service(web):
    worker = Web("worker")
    worker.container |= {"image": "worker:1", "ports": [{"name": "http", "containerPort": 9000}]}
    for part in (web, worker):
        part.spec["template"]["metadata"] = {"labels": {"app": part.name, "shop": "a"}}
    web.service |= {"selector": {"shop": "a"}, "ports": [{"port": 8080}]}
    web.objects.append(worker.workload)


def undeclared_second_port(web):
    web.service["ports"] = [{"name": "a", "port": 8080}, {"name": "b", "port": 9090}]


def missing_key(web):
    web.container["env"] = [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "s", "key": "b"}}}]
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}}
    web.objects.append(secret | {"stringData": {"a": "1"}})


def root_user(web):
    web.pod["securityContext"] = {"runAsNonRoot": True, "runAsUser": 0}


def autoscaler_without_request(web):
    web.autoscale(2)
    del web.container["resources"]


def autoscaler_without_target(web):
    web.autoscale(2)
    web.objects[-1]["spec"]["scaleTargetRef"]["kind"] = "StatefulSet"
    web.objects[-1]["spec"]["scaleTargetRef"]["name"] = web.workload["metadata"]["name"] = "w" * 20


IN_MANIFESTS = [
    (add_policy, "outage", "network-policy"),
    (job_behind_the_service, "outage", "service-selects-others"),
    (worker_behind_the_service, "outage", "service-selects-others"),
    (undeclared_second_port, "advice", "service-port"),
    (missing_key, "broken", "container-config"),
    (root_user, "broken", "container-config"),
    (autoscaler_without_request, "advice", "autoscaler-idle"),
    (autoscaler_without_target, "advice", "autoscaler-idle"),
    (add_webhook, "advice", "webhook-blocks-itself"),
    (lambda web: add_webhook(web, 443), "broken", "webhook-service"),
]


@pytest.mark.parametrize(("edit", "severity", "cause"), IN_MANIFESTS)
def test_a_mistake_in_the_manifests_is_named_and_its_remedy_removes_it(edit, severity, cause):
    web = Web()
    edit(web)
    release = release_of(web.objects)
    diagnosis = diagnoses_of(release, down=["web"])[0]
    assert (diagnosis.severity, diagnosis.cause) == (severity, cause)
    if diagnosis.fix is not None:
        assert diagnoses_of(changed(release, diagnosis.fix.changes, 37)) == []


def test_a_label_that_a_leader_may_give_itself_is_a_warning_without_a_patch():
    web = Web()
    web.service["selector"]["role"] = "leader"
    release = release_of(web.objects)
    assert diagnoses_of(release) == []
    assert "cannot tell whether pods get role=leader" in next(untested_services(release))


def test_a_metrics_port_gets_no_calls_and_is_not_the_application():
    web = Web()
    web.service["ports"][0]["name"] = "http-metrics"
    release = release_of(web.objects)
    assert release.ports == ()
    assert why_not_application(release, release.workloads[0]) == "it only serves metrics"


def test_a_controller_without_a_service_and_with_only_a_metrics_port_is_not_the_application():
    web = Web()
    web.container["ports"][0]["name"] = "metrics"
    release = release_of([web.workload])
    assert why_not_application(release, release.workloads[0]) == "it only serves metrics"


def test_a_controller_that_elects_a_leader_is_the_application_only_if_it_is_called():
    web = Web()
    add_webhook(web)
    web.container["args"] = ["--leader-elect"]
    called, alone = release_of(web.objects), release_of(web.objects[:2])
    assert not why_not_application(called, called.workloads[0])
    assert "elects a leader" in why_not_application(alone, alone.workloads[0])


@pytest.mark.parametrize(
    ("arguments", "elects"),
    [
        (["--leader-elect", "--leader-elect-lease-duration=0.5m"], True),
        (["--disable-leader-election=false", "--leader-election-id=web"], True),
        (["--leader-elect=false", "--leader-election-id=web"], False),
        (["--disable-leader-election"], False),
        (["leaderElection:\n  enabled: false"], False),
        (["leaderElection:\n  leaderElect: false"], False),
        (["ENABLE_LEADER_ELECTION=0"], False),
    ],
)
def test_a_leader_election_that_is_switched_off_excuses_no_outage(arguments, elects):
    web = Web()
    web.container["args"] = arguments
    release = release_of(web.objects)
    assert bool(why_not_application(release, release.workloads[0])) == elects


@pytest.mark.parametrize(("name", "is_excused"), [("http", False), ("health", True)])
def test_a_port_on_the_host_has_clients_without_a_service(name, is_excused):
    web = Web()
    web.container["ports"] = [{"name": name, "containerPort": 8080, "hostPort": 80}]
    web.service["ports"] = [{"name": "metrics", "port": 9090}]
    release = release_of(web.objects)
    assert bool(why_not_application(release, release.workloads[0])) == is_excused


@pytest.mark.parametrize("target", ["scraped", 9963])
def test_a_port_on_the_host_that_a_service_offers_for_metrics_has_no_clients(target):
    web = Web()
    web.pod["hostNetwork"] = True
    web.container["ports"] = [{"name": "scraped", "containerPort": 9963}]
    web.service["ports"] = [{"name": "metrics", "port": 9090, "targetPort": target}]
    release = release_of(web.objects)
    assert why_not_application(release, release.workloads[0]) == "it only serves metrics"


@pytest.mark.parametrize(("resource", "is_called"), [("pods/*", True), ("pods/exec", False)])
def test_a_rule_for_all_subresources_of_pods_includes_the_pods(resource, is_called):
    web = Web()
    add_webhook(web)
    web.objects[-1]["webhooks"][0]["rules"][0]["resources"] = [resource]
    release = release_of(web.objects)
    (webhook,) = all_webhooks(release)
    assert webhook.must_admit(release, release.workloads[0]) == is_called


@pytest.mark.parametrize("kind", ["Role", "ClusterRole"])
@pytest.mark.parametrize(
    ("resource", "account", "elects"),
    [("leases", "web", True), ("*", "web", False), ("leases", "other", False)],
)
def test_only_its_own_role_for_leases_shows_that_a_workload_elects(kind, resource, account, elects):
    web = Web()
    web.pod["serviceAccountName"] = "web"
    head = {"apiVersion": "rbac.authorization.k8s.io/v1", "metadata": {"name": "a"}}
    rule = {"apiGroups": ["*"], "resources": [resource], "verbs": ["*"]}
    binding = {
        "kind": f"{kind}Binding",
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": "a"},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": "default"}],
    }
    release = release_of([web.workload, head | {"kind": kind, "rules": [rule]}, head | binding])
    assert bool(why_not_application(release, release.workloads[0])) == elects


@pytest.mark.parametrize(("team", "count"), [("shop", 0), ("other", 1)])
def test_a_policy_admits_a_caller_by_the_labels_of_its_namespace(team, count):
    web, caller = Web(), Web("caller")
    caller.container["args"] = ["--url=http://web:80"]
    rule = {"from": [{"namespaceSelector": {"matchLabels": {"team": "shop"}}}]}
    web.add("networking.k8s.io/v1", "NetworkPolicy", {"podSelector": {}, "ingress": [rule]})
    web.add("v1", "Namespace", {}, "default")["metadata"]["labels"] = {"team": team}
    assert len(list(failing_connections(release_of([*web.objects, *caller.objects])))) == count


def test_the_time_to_come_up_allows_one_node_to_pull_every_image():
    webs = [Web(f"app{number}") for number in range(70)]
    for web in webs:
        web.container["image"] = f"{web.name}:1"
    release = release_of([web.workload for web in webs])
    assert installation_of(release).scenario.come_up_s > 70 * 7


def unknown_probe_port(web):
    web.container["readinessProbe"]["httpGet"]["port"] = "health"


def lone_webhook(web):
    add_webhook(web)
    web.spec["replicas"] = 1
    web.pod["tolerations"] = [{"key": UNREACHABLE, "effect": "NoExecute", "tolerationSeconds": 1}]


def tolerant(web):
    web.pod["tolerations"] = [{"operator": "Exists"}]


IN_RUNS = [
    (unknown_probe_port, "", "broken", "probe-port"),
    (add_cron_job, "drain", "broken", "budget-selects-job"),
    (tolerant, "drain", "advice", "tolerates-cordon"),
]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edit", "event", "severity", "cause"),
    [
        *IN_RUNS,
        pytest.param(
            lone_webhook, "node-loss", "broken", "webhook-blocks-itself", marks=pytest.mark.nightly
        ),
    ],
)
@with_passwords()
@small_cluster()
def test_a_mistake_shows_in_a_run_and_is_gone_with_its_patch(edit, event, severity, cause):
    web = Web()
    edit(web)
    fixes = event != "node-loss"  # which takes long; a test above applies that patch
    check = Check(events=event.split(), max_outage=["any"], fixes=fixes)
    (finding,) = check.run(deep_copy(web.objects)).findings
    assert (finding.severity, finding.cause, finding.verified) == (severity, cause, fixes)


@pytest.mark.slow
@small_cluster()
def test_a_rollout_loses_no_call_with_a_right_policy_a_webhook_and_an_autoscaler():
    web = Web()
    add_policy(web, "http")
    add_webhook(web)
    web.autoscale(2)
    result = Check(events=("rollout",), fixes=False).run(deep_copy(web.objects))
    impact = result.trial.row("web")["rollout"]
    assert (impact.stuck, impact.lost, impact.calls > 100) == ("", 0, True)
