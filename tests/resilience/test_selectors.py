"""A selector that no author can intend is an outage, and one that may be intended is not."""

import pytest

from kactors.resilience.diagnosis.services import broken_services, untested_services
from kactors.resilience.fixes.search import changed
from tests.resilience.releases import Web
from tests.resilience.test_contradictions import add
from tests.resilience.test_whole_release import release_of

WRONG = [{"app": "wbe"}, {"app": "web-wrong"}, {"app": "nothing"}, {"apps": "web"}]
WRONG += [{"app": "web", "tier": "back"}]


def second_service(web, name="web-external", **spec):
    web.service = web.add("v1", "Service", web.service | spec, name)["spec"]


def undeclared_port(web):
    web.container.pop("ports")
    web.service["ports"] = [{"port": 3000}]
    second_service(web)


def may_patch_pods(web, verb="patch"):
    rule = {"apiGroups": [""], "resources": ["pods"], "verbs": [verb]}
    add(web, "rbac.authorization.k8s.io/v1", "Role", "web", rules=[rule])


def as_rollout(web):
    web.workload |= {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
    web.spec["strategy"] = {"canary": {}}


SURROUNDINGS = {
    "second Service": second_service,
    "headless": lambda web: second_service(web, "web-peers", clusterIP="None", ports=[]),
    "metrics": lambda web: second_service(web, ports=[{"name": "metrics", "port": 8080}]),
    "undeclared port": undeclared_port,
    "role": may_patch_pods,
    "Rollout": as_rollout,
    "SealedSecret": lambda web: web.add("bitnami.com/v1alpha1", "SealedSecret", {}, "mail"),
    "database": lambda web: web.add("postgresql.cnpg.io/v1", "Cluster", {}),
    "unknown namesake": lambda web: web.add("a.example/v1", "Backup", {"of": {"app": "web"}}),
    "kind in a label": lambda web: web.add("a.example/v1", "Web", {}, "site"),
    "shared labels": lambda web: web.add(
        "postgresql.cnpg.io/v1", "Cluster", {"inheritedMetadata": {"labels": {"app": "web"}}}
    ),
    "nested release": lambda web: web.add("helm.toolkit.fluxcd.io/v2", "HelmRelease", {}, "db"),
}


@pytest.mark.parametrize("selector", WRONG, ids=str)
@pytest.mark.parametrize("name", SURROUNDINGS)
def test_a_wrong_selector_is_an_outage_that_its_patch_removes(name, selector):
    web = Web()
    SURROUNDINGS[name](web)
    web.service["selector"] = selector
    release = release_of(web.objects)
    (diagnosis,) = broken_services(release)
    assert (diagnosis.severity, diagnosis.cause) == ("outage", "service-selector")
    assert not [*broken_services(changed(release, diagnosis.fix.changes, 37))]


@pytest.mark.parametrize(
    ("name", "selector", "words"),
    [
        ("web-worker", {"app": "web-worker"}, "selects no pod"),
        ("db", {"app.kubernetes.io/name": "shop"}, "selects no pod"),
        ("web-lb", {"gateway.envoyproxy.io/owning-gateway-name": "web"}, "those of Gateway web"),
        ("dns", {"k8s-app": "kube-dns"}, "selects no pod"),
        ("web-hook", {"a.example/admission": "on"}, "get a.example/admission=on at run time"),
        ("web-sql", {"cnpg.io/cluster": "db", "role": "primary"}, "but those of Cluster db"),
        ("web-store", {"app": "cache-server"}, "suggest that its pods come from Redis cache"),
    ],
)
def test_a_service_that_may_be_for_other_pods_is_a_warning(name, selector, words):
    web = Web()
    may_patch_pods(web)
    web.add("postgresql.cnpg.io/v1", "Cluster", {}, "db")
    web.add("gateway.networking.k8s.io/v1", "Gateway", {})
    web.add("b.example/v1", "Redis", {}, "cache")
    second_service(web, name, selector=selector)
    release = release_of(web.objects)
    assert all(diagnosis.severity == "advice" for diagnosis in broken_services(release))
    assert words in next(untested_services(release))


def test_a_rollout_may_take_its_labels_from_a_deployment():
    web, canary = Web(), {"stableMetadata": {"labels": {"stage": "live"}}}
    web.spec["replicas"], web.service["selector"]["stage"] = 0, "live"
    spec = {"workloadRef": {"kind": "Deployment", "name": "web"}, "strategy": {"canary": canary}}
    web.add("argoproj.io/v1alpha1", "Rollout", spec)
    assert not [*broken_services(release_of(web.objects))]


@pytest.mark.parametrize(("verb", "severity"), [("create", "advice"), ("get", "outage")])
def test_a_service_may_be_for_the_pods_that_a_program_creates(verb, severity):
    web = Web()
    may_patch_pods(web, verb)
    second_service(web, selector={"app": "web", "component": "task"}, clusterIP="None", ports=[])
    assert [d.severity for d in broken_services(release_of(web.objects))] == [severity]


@pytest.mark.parametrize(
    ("labels", "port", "severities"),
    [({}, 8080, ["advice"]), ({}, 9000, []), ({"tier": "back"}, 8080, [])],
)
def test_a_service_of_another_component_is_advice_only_if_all_else_fits(labels, port, severities):
    web = Web()
    selector = {"app": "web-worker"} | labels
    second_service(web, "web-worker", selector=selector, ports=[{"port": port}])
    assert [d.severity for d in broken_services(release_of(web.objects))] == severities


@pytest.mark.parametrize(
    "innocent",
    [
        {"podSelector": {"matchLabels": {"app": "db"}}},
        {"policyTypes": ["Egress"]},
        {"ingress": []},
    ],
)
def test_the_policy_with_the_wrong_port_is_found_behind_another(innocent):
    web, wrong = Web(), {"podSelector": {}, "ingress": [{"ports": [{"port": 80}]}]}
    web.add("networking.k8s.io/v1", "NetworkPolicy", wrong | innocent, "innocent")
    web.add("networking.k8s.io/v1", "NetworkPolicy", wrong, "wrong")
    (diagnosis,) = broken_services(release_of(web.objects))
    assert diagnosis.title.startswith("the NetworkPolicy wrong admits the port 80/TCP")


def test_a_policy_that_admits_only_a_used_port_hides_none_with_a_wrong_port():
    web = Web()
    web.container["ports"].append({"name": "metrics", "containerPort": 9090})
    second_service(web, ports=[{"name": "metrics", "port": 9090}])
    for name, port in (("right", 8080), ("wrong", 9091)):
        spec = {"podSelector": {}, "ingress": [{"ports": [{"port": port}]}]}
        web.add("networking.k8s.io/v1", "NetworkPolicy", spec, name)
    (diagnosis,) = broken_services(release_of(web.objects))
    assert diagnosis.title.startswith("the NetworkPolicy wrong admits the port 9091/TCP")
    assert diagnosis.severity == "advice"
