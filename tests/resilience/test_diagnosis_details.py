"""The effects and patches of contradictions in manifests, and the limits of their certainty."""

import pytest

from kactors.resilience.diagnosis.services import broken_services, untested_services
from kactors.resilience.diagnosis.workloads import diagnose_workloads
from kactors.resilience.runs.real_programs import Program
from kactors.resilience.runs.trial import Trial
from tests.resilience.releases import HOSTNAME, Web
from tests.resilience.test_contradictions import add, add_ingress, diagnoses_of
from tests.resilience.test_selectors import may_patch_pods, second_service
from tests.resilience.test_whole_release import (
    add_policy,
    add_webhook,
    installation_of,
    missing_key,
    release_of,
    worker_behind_the_service,
)


def diagnosed(web, **trial):
    return [*diagnose_workloads(Trial(installation_of(release_of(web.objects)), **trial))]


DOWN = {"web": "it is not ready"}


@pytest.mark.parametrize(
    ("kind", "port", "severity", "effect"),
    [
        ("readinessProbe", "typo", "broken", "no pod ever becomes ready"),
        ("livenessProbe", "typo", "advice", "the probe is never run"),
        ("readinessProbe", 81, "advice", "it fails unless the program listens there"),
    ],
)
def test_only_an_unknown_name_of_a_port_surely_keeps_pods_from_being_ready(
    kind, port, severity, effect
):
    web = Web()
    web.container |= {
        "startupProbe": {"tcpSocket": {"port": 82}},
        kind: {"tcpSocket": {"port": port}},
    }

    (diagnosis,) = diagnosed(web, down=DOWN)

    assert (diagnosis.severity, diagnosis.effect) == (severity, effect)


@pytest.mark.parametrize(("port", "causes"), [(80, ["probe-port"]), (81, [])])
def test_among_several_ports_a_probe_is_wrong_only_if_it_has_that_of_the_service(port, causes):
    web = Web()
    web.container["ports"].append({"name": "rpc", "containerPort": 9000})
    web.container["readinessProbe"]["httpGet"]["port"] = port

    assert [one.cause for one in diagnosed(web)] == causes


@pytest.mark.parametrize(("part", "has_fix"), [("containers", True), ("initContainers", False)])
def test_only_the_impatient_probe_of_an_ordinary_container_gets_a_patch(part, has_fix):
    web, check = Web(), {"exec": {"command": ["true"]}}
    probes = {"livenessProbe": check, "readinessProbe": check | {"initialDelaySeconds": 300}}
    sidecar = {"restartPolicy": "Always"} if part == "initContainers" else {}
    web.pod.setdefault(part, []).append({"name": "slow", "image": "slow:1", **probes, **sidecar})

    assert [bool(one.fix) for one in diagnosed(web)] == [has_fix]


def test_a_real_program_that_is_down_is_compared_with_its_probe():
    (diagnosis,) = diagnosed(Web(), down=DOWN, programs={"web": Program((81,), is_killed=False)})

    assert diagnosis.title.endswith("calls the port 8080, but its program listens at 81")


def test_a_missing_key_is_blamed_only_on_the_object_that_the_pod_names():
    missing_key(web := Web())
    web.objects.insert(
        0, web.objects[-1] | {"metadata": {"name": "other"}, "stringData": {"bb": ""}}
    )

    (diagnosis,) = diagnosed(web, down=DOWN)

    assert diagnosis.title == "web needs the key b of Secret s, which lacks it"
    assert diagnosed(web) == []


@pytest.mark.parametrize(("grace_s", "causes"), [(0, []), (5, ["grace-period"]), (6, [])])
def test_a_hook_is_too_long_for_a_grace_period_that_it_fills(grace_s, causes):
    (web := Web()).pod["terminationGracePeriodSeconds"] = grace_s

    assert [one.cause for one in diagnoses_of(release_of(web.objects))] == causes


def test_an_anti_affinity_that_selects_the_whole_release_names_another_workload():
    web, db = Web(), Web("db")
    web.keep_apart(HOSTNAME)
    (terms,) = web.pod["affinity"]["podAntiAffinity"].values()
    terms[0]["labelSelector"] = {}
    web.objects += db.objects

    assert [one.title for one in diagnosed(web)] == [
        "the anti-affinity of web also selects the pods of db"
    ]


@pytest.mark.parametrize(
    ("service", "ending"),
    [
        ({"port": 443}, "default/web at the port 443, which it does not have"),
        ({"name": "wbe"}, "default/wbe, but the release has only default/web"),
    ],
)
def test_an_unreachable_webhook_is_told_what_exists(service, ending):
    add_webhook(web := Web())
    web.objects[-1]["webhooks"][0]["clientConfig"]["service"] |= service

    assert diagnosed(web)[0].title.endswith(ending)


def test_the_conditions_of_a_webhook_may_exempt_its_own_pods():
    add_webhook(web := Web())
    web.objects[-1]["webhooks"][0]["matchConditions"] = [{"name": "others", "expression": "true"}]

    assert diagnosed(web) == []


@pytest.mark.parametrize(
    ("source", "causes"),
    [
        ({"type": "Resource", "resource": {}}, []),
        (
            {"type": "ContainerResource", "containerResource": {"container": "web"}},
            ["autoscaler-idle"],
        ),
    ],
)
def test_the_request_of_a_pod_serves_only_a_metric_of_the_whole_pod(source, causes):
    (web := Web()).autoscale(2)
    web.pod["resources"] = web.container.pop("resources")
    usage = {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}
    web.objects[-1]["spec"]["metrics"] = [
        {key: part if key == "type" else part | usage for key, part in source.items()}
    ]

    assert [one.cause for one in diagnosed(web)] == causes


@pytest.mark.parametrize(
    ("name", "port", "backend"),
    [
        ("web", 443, {"name": "web", "port": {"number": 80}}),
        ("web-ui", 80, {"name": "web", "port": {"number": 80}}),
    ],
)
def test_an_ingress_is_patched_to_the_only_service_and_port_that_fit(name, port, backend):
    add_ingress(web := Web(), name, port)

    (diagnosis,) = diagnosed(web)

    assert diagnosis.fix.changes[0].document["spec"]["defaultBackend"]["service"] == backend


def needing(name, *keys):
    web = Web()
    sources = [{"secretKeyRef": {"name": name, "key": key}} for key in keys]
    web.container["env"] = [{"name": f"V{n}", "valueFrom": one} for n, one in enumerate(sources)]
    return web


@pytest.mark.parametrize(("annotation", "count"), [("cert-manager.io/issuer", 0), ("owner", 1)])
def test_an_issuer_makes_the_secret_of_an_ingress_that_names_it(annotation, count):
    add_ingress(web := needing("web-tls", "a"), "web", 80)
    web.objects[-1]["metadata"]["annotations"] = {annotation: "acme"}
    web.objects[-1]["spec"]["tls"] = [{"secretName": "web-tls"}]

    assert [one.workload for one in diagnosed(web)] == ["web"] * count


@pytest.mark.parametrize(("account", "count"), [("outside", 0), ("default", 1)])
def test_a_program_with_an_account_from_elsewhere_may_make_the_secret_that_it_is_told(
    account, count
):
    web, other = needing("web-key", "a"), Web("other")
    web.container["args"] = ["--secret=web-key"]
    web.pod["serviceAccountName"], other.pod["serviceAccountName"] = account, "outside"
    web.objects += other.objects

    assert len(diagnosed(web)) == count


@pytest.mark.parametrize(
    ("needed", "present", "user", "severity"),
    [
        ("web-key", "web-key-new", "", "broken"),
        ("web-key-of-shop", "web-shop-of-key", "", "broken"),
        ("web-key", "web-key-new", "Pod", "advice"),
        ("web-key", "web-key-new", "Backup", "advice"),
    ],
)
def test_a_secret_with_a_similar_name_is_meant_unless_it_has_another_user(
    needed, present, user, severity
):
    web = needing(needed, "a")
    add(web, "v1", "Secret", present, stringData={"a": "1"})
    if user == "Pod":
        web.container["envFrom"] = [{"secretRef": {"name": present}}]
    elif user:
        web.add("a.example/v1", user, {"secretName": present}, "nightly")

    assert [one.severity for one in diagnosed(web)] == [severity]


def test_an_unused_product_with_the_needed_keys_is_named():
    web = needing("web-key", "a")
    web.add(
        "bitnami.com/v1alpha1", "SealedSecret", {"encryptedData": {"a": "x"}}, "web-key-of-shop"
    )

    (diagnosis,) = diagnosed(web)

    assert diagnosis.title.endswith("creates web-key-of-shop, which no pod uses")


@pytest.mark.parametrize(
    ("setting", "ports", "titles"),
    [("DB_HOST=web-db", [80], 1), ("DB_HOST=web-db", [80, 81], 0), ("DB=web-db:81", [80, 81], 1)],
)
def test_a_policy_blocks_the_port_that_a_setting_names_or_the_only_one(setting, ports, titles):
    web, db = Web(), Web("web-db")
    web.container["args"] = [setting]
    db.service["ports"] = [{"name": f"p{n}", "port": n, "targetPort": "http"} for n in ports]
    add_policy(db, "http")
    web.objects += db.objects

    assert [one.cause for one in diagnosed(web)] == ["network-policy"] * titles


@pytest.mark.parametrize(("replicas", "count"), [(1, 0), (2, 1)])
def test_a_policy_keeps_a_workload_from_itself_only_if_it_has_peers(replicas, count):
    add_policy(web := Web(), "http")
    web.spec["replicas"], web.container["args"] = replicas, ["--join=web:8080"]
    web.service |= {"clusterIP": "None", "ports": [{"port": 8080}]}

    assert [one.cause for one in diagnosed(web)] == ["network-policy"] * count


def test_the_closest_service_may_be_that_of_an_operator():
    web = Web()
    web.container["args"] = ["--db=web-db-wr:5432"]
    web.add("postgresql.cnpg.io/v1", "Cluster", {}, "web-db")

    assert "the closest one is web-db-r" in diagnosed(web)[0].title


def broken(web):
    return [*broken_services(release_of(web.objects))]


def test_a_wrong_target_is_patched_to_the_only_port_and_the_other_ports_stay():
    web = Web()
    web.service["ports"] = [
        {"name": "a", "port": 80, "targetPort": "a"},
        {"name": "b", "port": 81, "targetPort": "b"},
    ]

    _, *ports = broken(web)[0].fix.changes[0].document["spec"]["ports"]

    assert [port["targetPort"] for port in ports] == ["http", "b"]


@pytest.mark.parametrize(
    ("is_shared", "patch"), [(False, {"tier": None}), (True, {"tier": None, "app": "web"})]
)
def test_the_patch_of_a_selector_tells_the_pods_from_all_others(is_shared, patch):
    web, other = Web(), Web("other")
    web.spec["template"]["metadata"] = {"labels": {"app": "web", "shop": "a"}}
    other.spec["selector"] = {"matchLabels": (labels := {"shop": "a" if is_shared else "b"})}
    other.spec["template"]["metadata"] = {"labels": labels}
    web.objects.append(other.workload)
    web.service["selector"] = {"shop": "a", "tier": "back"}

    (diagnosis,) = broken(web)

    assert diagnosis.fix.changes[0].document["spec"]["selector"] == patch
    assert (diagnosis.workload, diagnosis.effect) == ("web", "")


@pytest.mark.parametrize(("kind", "count"), [("StatefulSet", 0), ("Deployment", 1)])
def test_only_the_pods_of_a_stateful_set_get_their_name_as_a_label(kind, count):
    (web := Web()).as_kind(kind)
    web.service["selector"] |= {"statefulset.kubernetes.io/pod-name": "web-0", "tier": "back"}

    (diagnosis,) = broken(web)

    assert len(diagnosis.fix.changes[0].document["spec"]["selector"]) == 1 + count


@pytest.mark.parametrize(
    ("selector", "count"), [({"role": "leader"}, 1), ({"app": "web", "role": "leader"}, 0)]
)
def test_a_role_may_come_at_run_time_if_the_rest_of_the_selector_matches(selector, count):
    (web := Web()).service["selector"] = selector

    assert len(broken(web)) == count


@pytest.mark.parametrize(
    ("name", "port", "labels", "selector", "count"),
    [
        ("shop-ui", 8080, {}, {"app": "x"}, 1),
        ("shop-ui", 9000, {}, {"app": "x"}, 0),
        ("ui", 8080, {}, {"app": "x"}, 0),
        ("ui", 8080, {"app": "shop-web"}, {"app": "x"}, 1),
        ("ui", 8080, {"app": "ui"}, {"app": "x"}, 0),
        ("ui", 9000, {}, {"app": "shop-web", "tier": "x"}, 1),
        ("ui", 9000, {}, {"app": "shop-web", "tier": "x", "part": "y"}, 0),
        ("ui", 9000, {"app": "shop-web"}, {"app": "x"}, 0),
    ],
)
def test_a_second_service_is_meant_for_pods_if_its_name_or_labels_and_its_port_fit(
    name, port, labels, selector, count
):
    web = Web("shop-web")
    second_service(web, name, selector=selector, ports=[{"port": port}])
    web.objects[-1]["metadata"]["labels"] = labels

    assert len(broken(web)) == count


@pytest.mark.parametrize(("port", "count"), [(8080, 1), (9000, 0)])
def test_a_service_of_any_name_is_meant_for_unselected_pods_at_its_port(port, count):
    web = Web()
    del web.objects[1]
    second_service(web, "ui", selector={"app": "x"}, ports=[{"port": port}])

    assert len(broken(web)) == count


def test_spawned_pods_would_share_a_label_with_their_parent():
    may_patch_pods(web := Web(), "create")
    second_service(web, selector={"app": "x"}, clusterIP="None", ports=[])

    assert [one.severity for one in broken(web)] == ["outage"]


def test_a_resource_that_mentions_just_the_labels_of_a_selector_may_have_its_pods():
    web = Web()
    second_service(web, "ui", selector={"tier": "x"}, ports=[{"port": 9000}])
    web.add("a.example/v1", "Site", {"podLabels": {"tier": "x"}}, "shop")

    assert "Site shop" in next(untested_services(release_of(web.objects)))


@pytest.mark.parametrize(("port", "causes"), [(8080, []), (9000, ["probe-scheme"])])
def test_only_the_name_of_the_probed_port_stands_for_https(port, causes):
    web = Web()
    web.container["ports"].append({"name": "https", "containerPort": 9000})
    web.container["readinessProbe"]["httpGet"]["port"] = port

    assert [one.cause for one in diagnosed(web)] == causes


@pytest.mark.parametrize(("down", "causes"), [({}, []), (DOWN, ["port-conflict"])])
def test_the_host_port_of_a_daemon_set_is_blamed_only_for_pods_that_are_down(down, causes):
    web, agent = Web(), Web("agent")
    agent.as_kind("DaemonSet")
    for part in (web, agent):
        part.container["ports"][0]["hostPort"] = 80
    web.objects += agent.objects

    assert [one.cause for one in diagnosed(web, down=down)] == causes


@pytest.mark.parametrize(
    ("selector", "count"),
    [
        ({"stage": "abcdx"}, 0),
        ({"stagx": "abcde"}, 0),
        ({"stage": "abcdex"}, 1),
        ({"stagex": "abcde"}, 1),
    ],
)
def test_a_label_is_misspelt_if_more_than_four_fifths_of_it_are_right(selector, count):
    web = Web()
    web.spec["template"]["metadata"] = {"labels": {"app": "web", "stage": "abcde"}}
    second_service(web, "ui", selector=selector, ports=[{"port": 9000}])

    assert len(broken(web)) == count


@pytest.mark.parametrize(
    ("name", "titles"), [("web", ["Service web selects the pods of db"]), ("ui", [])]
)
def test_a_service_for_other_pods_misses_only_the_workload_with_its_name(name, titles):
    web, db = Web(), Web("db")
    web.objects[1]["metadata"], web.service["selector"] = {"name": name}, {"app": "db"}
    web.objects += db.objects

    assert [one.title.partition(",")[0] for one in broken(web)] == titles


def test_the_patch_for_stray_pods_selects_a_label_that_they_lack():
    worker_behind_the_service(web := Web())

    assert broken(web)[0].fix.changes[0].document["spec"] == {"selector": {"app": "web"}}
