"""Parts of a release that contradict each other are named without any event."""

import pytest

from kactors.resilience.diagnosis.findings import findings_of
from kactors.resilience.diagnosis.limits import Limits
from kactors.resilience.diagnosis.services import broken_services
from kactors.resilience.diagnosis.workloads import diagnose_workloads
from kactors.resilience.fixes.search import changed
from kactors.resilience.inputs.program_settings import has_port
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.impact import Impact, WaitReason
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import sized_for
from kactors.resilience.runs.trial import Trial
from tests.resilience.releases import HOSTNAME, Web
from tests.resilience.test_whole_release import installation_of, release_of

MISTAKES = {}


def mistake(severity, cause, words):
    """Register an edit of `Web` that is a mistake, or with ``right`` its correct twin."""

    def register(edit):
        MISTAKES[edit.__name__] = edit, severity, cause, words

    return register


def diagnoses_of(release):
    """Return the diagnoses of a release whose rollout has succeeded."""
    impacts = {workload.label: Impact(event="rollout") for workload in release.workloads}
    trial = Trial(installation_of(release), runs=[(None, impacts)])
    return [
        *broken_services(release),
        *diagnose_workloads(trial),
    ]


def add(web, version, kind, name, **fields):
    web.objects.append({"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields})


def add_ingress(web, name, port):
    backend = {"service": {"name": name, "port": {"number": port}}}
    web.add("networking.k8s.io/v1", "Ingress", {"defaultBackend": backend})


def add_database(web, address="web-db:80"):
    web.objects += Web("web-db").objects
    web.container["env"] = [{"name": "DATABASE", "value": f"postgres://{address}/shop"}]


def add_binding(web, account, role="web"):
    group = "rbac.authorization.k8s.io"
    add(web, "v1", "ServiceAccount", "web")
    add(web, f"{group}/v1", "Role", "web", rules=[])
    subjects = [{"kind": "ServiceAccount", "name": "web", "namespace": account}]
    reference = {"apiGroup": group, "kind": "Role", "name": role}
    add(web, f"{group}/v1", "RoleBinding", "web", subjects=subjects, roleRef=reference)
    web.pod["serviceAccountName"] = "web"


@mistake("outage", "missing-backend", "has only web")
def ingress_to_unknown_service(web, right):
    add_ingress(web, "login" if right else "web-http", 80)


@mistake("advice", "missing-backend", "has only web")
def ingress_to_a_name_with_a_prefix(web, right):
    add_ingress(web, "web" if right else "shop-web", 80)


@mistake("outage", "missing-backend", "has only 80")
def ingress_to_unknown_port(web, right):
    add_ingress(web, "web", 80 if right else 443)


@mistake("outage", "missing-backend", "HTTPRoute web")
def route_to_unknown_port(web, right):
    rule = {"backendRefs": [{"name": "web", "port": 80 if right else 81}]}
    web.add("gateway.networking.k8s.io/v1", "HTTPRoute", {"rules": [rule]})


@mistake("outage", "missing-backend", "it is in default")
def api_service_in_another_namespace(web, right):
    service = {"name": "web", "namespace": "default" if right else "kube-system", "port": 80}
    spec = {"group": "a.example", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    web.add("apiregistration.k8s.io/v1", "APIService", spec | {"service": service}, "v1.a.example")


@mistake("broken", "missing-object", "it has web, which no pod uses")
def secret_under_another_name(web, right):
    add(web, "v1", "Secret", "web", stringData={"a": "1"})
    source = {"secretKeyRef": {"name": "web" if right else "web-secret", "key": "a"}}
    web.container["env"] = [{"name": "A", "valueFrom": source}]


@mistake("broken", "missing-object", "needs Secret web-secret")
def secret_named_by_a_program_without_rights(web, right):
    secret_name = {"name": "HOST_OR_SECRET", "value": "web-secret"}
    MISTAKES["secret_under_another_name"][0](web, right=False)
    web.container["env"].append(secret_name)
    add_binding(web, "default", "edit" if right else "web")


@mistake("broken", "missing-object", "needs Secret web-secret")
def secret_named_in_an_annotation(web, right):
    MISTAKES["secret_under_another_name"][0](web, right=False)
    key = "service.beta.openshift.io/serving-cert-secret-name" if right else "hostname"
    web.objects[1]["metadata"]["annotations"] = {key: "web-secret"}


@mistake("advice", "missing-object", "needs Secret web-tls")
def secret_that_nothing_creates(web, right):
    web.pod["volumes"] = [{"name": "tls", "secret": {"secretName": "web-tls"}}]
    web.container["volumeMounts"] = [{"name": "tls", "mountPath": "/tls"}]
    if right:
        web.add("cert-manager.io/v1", "Certificate", {"secretName": "web-tls"})


@mistake("advice", "missing-object", "needs Secret web-tls")
def missing_secret_that_a_container_mounts(web, right):
    MISTAKES["secret_that_nothing_creates"][0](web, right=False)
    if right:
        del web.container["volumeMounts"]


@mistake("advice", "multi-attach", "if that PVC, which the release lacks, is ReadWriteOnce")
def existing_claim_that_a_container_mounts(web, right):
    MISTAKES["rolling_update_with_an_existing_claim"][0](web, right=False)
    if right:
        del web.container["volumeMounts"]


@mistake("broken", "missing-object", "needs ServiceAccount web-server")
def account_under_another_name(web, right):
    add(web, "v1", "ServiceAccount", "web")
    web.pod["serviceAccountName"] = "web" if right else "web-server"


@mistake("advice", "permissions", "is for other/web")
def binding_for_another_namespace(web, right):
    add_binding(web, "default" if right else "other")


@mistake("advice", "permissions", "runs as default/default")
def unused_account(web, right):
    add_binding(web, "default")
    web.pod["serviceAccountName"] = "web" if right else ""


@mistake("advice", "permissions", "grants Role web-role")
def binding_without_its_role(web, right):
    add_binding(web, "default", "view" if right else "web-role")


@mistake("advice", "service-name", "headless Service is web")
def stateful_set_under_another_service(web, right):
    web.as_kind("StatefulSet")
    web.service["clusterIP"] = "None"
    web.spec["serviceName"] = "web" if right else "peers"


@mistake("advice", "wrong-address", "closest one is web-db")
def unknown_host(web, right):
    add_database(web, "db.example.com:80" if right else "web-database:80")


@mistake("advice", "wrong-address", "has only 80")
def port_of_the_pod_in_an_address(web, right):
    add_database(web, f"web-db.default.svc.cluster.local:{80 if right else 8080}")


@mistake("advice", "wrong-address", "is headless")
def port_of_a_headless_service_in_an_address(web, right):
    add_database(web, f"web-db:{8080 if right else 80}")
    web.objects[-2]["spec"]["clusterIP"] = "None"


@mistake("advice", "network-policy", "keeps web from calling Service web-db")
def policy_for_other_clients(web, right):
    add_database(web)
    rule = {"from": [{"podSelector": {"matchLabels": {"app": "web" if right else "wbe"}}}]}
    spec = {"podSelector": {"matchLabels": {"app": "web-db"}}, "ingress": [rule]}
    web.add("networking.k8s.io/v1", "NetworkPolicy", spec)


@mistake("advice", "network-policy", "no DNS queries")
def egress_without_dns(web, right):
    rule = {"ports": [{"port": 53, "protocol": "UDP" if right else "TCP"}]}
    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [rule]}
    web.add("networking.k8s.io/v1", "NetworkPolicy", spec)


@mistake("advice", "service-selects-others", "run another image")
def two_programs_with_one_port(web, right):
    other = Web("cache")
    other.container["image"] = "web:canary" if right else "cache:1"
    for part in (web, other):
        part.spec["template"]["metadata"] = {"labels": {"app": part.name, "shop": "a"}}
    web.service["selector"] = {"shop": "a"}
    web.objects.append(other.workload)


@mistake("advice", "service-selects-others", "do not declare the port 8080")
def worker_of_the_same_image(web, right):
    worker = Web("worker")
    worker.container |= {} if right else {"image": "web:2", "ports": [], "readinessProbe": None}
    for part in (web, worker):
        part.spec["template"]["metadata"] = {"labels": {"app": part.name, "shop": "a"}}
    web.service |= {"selector": {"shop": "a"}, "ports": [{"port": 8080}]}
    web.objects.append(worker.workload)


@mistake("outage", "service-selector", "selects no pod")
def wrong_selector_beside_a_monitor(web, right):
    web.service["selector"]["app"] = "db"
    monitor = ("monitoring.coreos.com/v1", "ServiceMonitor")
    web.add(*(("a.example/v1", "Database") if right else monitor), {}, "db")


@mistake("advice", "probe-port", "names the port 80")
def probe_of_the_port_of_the_service(web, right):
    web.container["readinessProbe"]["httpGet"]["port"] = 80
    web.container["args"] = ["--health=:80"] * right


@mistake("advice", "probe-scheme", "with TLS_CERT_FILE")
def plain_probe_of_a_server_with_a_certificate(web, right):
    web.container["env"] = [{"name": "DB_" * right + "TLS_CERT_FILE", "value": "/tls/tls.crt"}]


@mistake("advice", "probe-scheme", "another probe")
def probes_with_two_schemes(web, right):
    scheme = "HTTP" if right else "HTTPS"
    web.container["livenessProbe"] = {"httpGet": {"port": 8080, "scheme": scheme}}


@mistake("broken", "localhost", "which is the node")
def probe_of_localhost(web, right):
    web.container["readinessProbe"]["httpGet"]["host"] = "" if right else "127.0.0.1"


@mistake("advice", "probe-port", "names the port 8081")
def probe_that_misses_the_proxy(web, right):
    probe = {"httpGet": {"port": 8080 if right else 8081}}
    web.pod["containers"].append({"name": "inner", "image": "inner:1", "readinessProbe": probe})


@mistake("advice", "missing-object", "it has web, which no pod uses")
def account_of_the_user_beside_an_unused_one(web, right):
    add(web, "v1", "ServiceAccount", "sso" if right else "web")
    web.pod["serviceAccountName"] = "sso"


@mistake("advice", "autoscaler-idle", "has only Deployment web")
def autoscaler_of_a_misspelt_kind(web, right):
    web.autoscale(2)
    web.objects[-1]["spec"]["scaleTargetRef"]["kind"] = "Deployment" if right else "deployment"


@mistake("advice", "service-selector", "not those of the Deployment with its name")
def service_with_a_copied_selector(web, right):
    web.objects += Web("api").objects
    web.service["selector"]["app"] = "web" if right else "api"


@mistake("outage", "network-policy", "admits nothing")
def exposed_service_behind_a_closed_policy(web, right):
    web.service["type"] = "ClusterIP" if right else "LoadBalancer"
    web.add("networking.k8s.io/v1", "NetworkPolicy", {"podSelector": {}})


@mistake("advice", "network-policy", "Service peers at the port 9093")
def policy_between_peers(web, right):
    peers = {"clusterIP": "None", "publishNotReadyAddresses": True, "ports": [{"port": 9093}]}
    web.add("v1", "Service", web.service | peers, "peers")
    web.container["args"] = ["--voters=0@web-0.peers.default.svc.cluster.local:9093"]
    rule = {"ports": [{"port": 8080}, *[{"port": 9093}] * right]}
    web.add("networking.k8s.io/v1", "NetworkPolicy", {"podSelector": {}, "ingress": [rule]})


@mistake("advice", "localhost", "listens only on localhost")
def server_on_localhost(web, right):
    web.container["args"] = ["--listen-address", f"{'0.0.0.0' if right else '127.0.0.1'}:8080"]


@mistake("advice", "killed-at-start", "expects a start of 60 s")
def liveness_before_readiness(web, right):
    web.container["readinessProbe"]["initialDelaySeconds"] = 20 if right else 60
    web.container["livenessProbe"] = {"httpGet": {"port": "http"}}


@mistake("advice", "port-conflict", "declare the port 8080")
def sidecar_on_the_same_port(web, right):
    ports = [{"containerPort": 8081 if right else 8080}]
    web.pod["containers"].append({"name": "proxy", "image": "proxy:1", "ports": ports})


@mistake("broken", "container-config", "memory limit of only 512m")
def memory_in_thousandths_of_a_byte(web, right):
    web.container["resources"] = {"limits": {"memory": "512M" if right else "512m"}}


@mistake("advice", "multi-attach", "if that PVC, which the release lacks, is ReadWriteOnce")
def rolling_update_with_an_existing_claim(web, right):
    web.pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "files"}}]
    web.container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    web.spec["replicas"] = 2 if right else 1


@mistake("advice", "no-room-for-surge", "needs 3 nodes")
def surge_with_one_pod_for_each_node(web, right):
    web.keep_apart(HOSTNAME)
    web.roll(maxUnavailable=int(right))


@mistake("advice", "no-room-for-surge", "needs 3 nodes")
def surge_with_an_anti_affinity_across_versions(web, right):
    web.keep_apart(HOSTNAME)
    ((term,),) = web.pod["affinity"]["podAntiAffinity"].values()
    term["matchLabelKeys"] = ["pod-template-hash"] * right


@mistake("outage", "network-policy", "admits the port 5432/TCP")
def policy_with_only_the_port_of_another_workload(web, right):
    (db := Web("db")).container["ports"][0]["containerPort"] = 5432
    web.objects += db.objects
    rule = {"ports": [{"port": 5432}, *[{"port": 8080}] * right]}
    web.add("networking.k8s.io/v1", "NetworkPolicy", {"podSelector": {}, "ingress": [rule]})


def utilization(resource, **fields):
    source = {"name": resource, "target": {"type": "Utilization", "averageUtilization": 80}}
    if fields:
        return {"type": "ContainerResource", "containerResource": source | fields}
    return {"type": "Resource", "resource": source}


@mistake("advice", "autoscaler-idle", "needs a cpu request")
def autoscaler_without_a_request_of_the_pod(web, right):
    web.autoscale(2)
    requests = web.container.pop("resources")
    if right:
        web.pod["resources"] = requests


@mistake("advice", "autoscaler-idle", "needs a memory request")
def autoscaler_for_a_container_without_a_request(web, right):
    web.autoscale(2)
    metric = utilization("cpu" if right else "memory", container=web.container["name"])
    web.objects[-1]["spec"]["metrics"] = [metric]


@pytest.mark.parametrize(
    ("resources", "effect"),
    [(["memory"], "it does not scale"), (["cpu", "memory"], "it does not scale down")],
)
def test_an_autoscaler_still_scales_up_by_a_metric_that_works(resources, effect):
    web = Web()
    web.autoscale(2)
    web.objects[-1]["spec"]["metrics"] = list(map(utilization, resources))
    assert [diagnosis.effect for diagnosis in diagnoses_of(release_of(web.objects))] == [effect]


@mistake("advice", "autoscaler-idle", "needs a cpu request")
def autoscaler_without_a_default_request(web, right):
    web.autoscale(2)
    del web.container["resources"]
    if right:
        limit = {"type": "Container", "defaultRequest": {"cpu": "100m"}}
        web.add("v1", "LimitRange", {"limits": [limit]})


@mistake("advice", "no-room-for-surge", "host port")
def surge_with_a_host_port(web, right):
    web.container["ports"][0]["hostPort"] = 0 if right else 80


@mistake("advice", "pod-affinity", "selects no pod")
def affinity_to_nothing(web, right):
    web.keep_apart(HOSTNAME, "web" if right else "wbe")
    web.pod["affinity"] = {"podAffinity": web.pod["affinity"]["podAntiAffinity"]}


@mistake("advice", "grace-period", "all of its grace period of 5 s")
def hook_as_long_as_the_grace_period(web, right):
    web.pod["terminationGracePeriodSeconds"] = 6 if right else 5


@mistake("advice", "container-config", "mounts the file web.yml, which ConfigMap web lacks")
def sub_path_without_its_key(web, right):
    add(web, "v1", "ConfigMap", "web", data={"web.yml" if right else "web.yaml": ""})
    web.pod["volumes"] = [{"name": "a", "configMap": {"name": "web"}}]
    web.container["volumeMounts"] = [{"name": "a", "mountPath": "/a", "subPath": "web.yml"}]


@mistake("advice", "container-config", "without an fsGroup")
def disk_that_only_root_may_write(web, right):
    web.mount("ReadWriteMany")
    web.container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    web.pod["securityContext"] = {"runAsUser": 1000} | ({"fsGroup": 1000} if right else {})


@mistake("advice", "container-config", "uses $(B) in A")
def variable_before_its_definition(web, right):
    variables = [{"name": "A", "value": "$(B)"}, {"name": "B", "value": "b"}]
    web.container["env"] = variables[::-1] if right else variables


@mistake("advice", "probe-port", "names the port 3000")
def command_that_probes_another_port(web, right):
    url = f"http://localhost:{8080 if right else 3000}/"
    web.container["readinessProbe"] = {"exec": {"command": ["curl", url]}}


@mistake("advice", "service-port", "its setting PORT is 3000")
def program_told_another_port(web, right):
    web.container["env"] = [{"name": "PORT", "value": "8080" if right else "3000"}]


@mistake("advice", "wrong-address", "ClusterFirstWithHostNet")
def host_network_without_cluster_dns(web, right):
    add_database(web)
    web.roll(maxUnavailable=1)
    web.pod |= {"hostNetwork": True, "dnsPolicy": "ClusterFirst" + "WithHostNet" * right}


@mistake("advice", "unready-addresses", "that are not ready")
def clients_sent_to_unready_pods(web, right):
    web.service["publishNotReadyAddresses"] = not right


@mistake("advice", "unready-addresses", "only once ready")
def peers_hidden_until_ready(web, right):
    web.as_kind("StatefulSet")
    web.spec["serviceName"], web.container["args"] = "web", ["--join=web-0.web"]
    web.service |= {"clusterIP": "None", "publishNotReadyAddresses": right}


@mistake("outage", "service-selector", "is in the namespace other")
def service_in_another_namespace(web, right):
    web.objects[1]["metadata"]["namespace"] = "default" if right else "other"


@mistake("outage", "service-selector", "not those of the Deployment with its name")
def service_with_the_selector_of_another_program(web, right):
    web.objects += Web("api").objects
    web.container["image"] = "front:1"
    web.service["selector"]["app"] = "web" if right else "api"


@mistake("outage", "service-selector", "lack the label app=webs")
def second_service_with_a_wrong_selector(web, right):
    selector = {"app": "switched-off" if right else "webs"}
    web.add("v1", "Service", web.service | {"selector": selector}, "external")


def release_with(name, *, right):
    web = Web()
    MISTAKES[name][0](web, right)
    return release_of(web.objects)


@pytest.mark.parametrize("name", MISTAKES)
def test_a_contradiction_is_named_and_is_gone_with_its_remedy_and_in_its_twin(name):
    _, severity, cause, words = MISTAKES[name]
    release = release_with(name, right=False)
    (diagnosis,) = diagnoses_of(release)
    assert (diagnosis.severity, diagnosis.cause) == (severity, cause)
    assert words in diagnosis.title
    if diagnosis.fix is not None:
        assert diagnoses_of(changed(release, diagnosis.fix.changes, 37)) == []
    assert diagnoses_of(release_with(name, right=True)) == []


@pytest.mark.parametrize(
    ("setting", "cause"), [("start=5s", "does-not-start"), ("start=90s", "killed-at-start")]
)
def test_advice_does_not_hide_that_a_workload_is_broken(setting, cause):
    release = release_with("liveness_before_readiness", right=False)
    installation = Installation(release, sized_for(release), Assumptions.parse([setting], release))
    trial = Trial(
        installation, down={"web": "it is refused"}, wait_reasons={"web": WaitReason.REFUSED}
    )
    findings = findings_of(trial, Limits.parse((), (), release))
    assert findings["web", cause, ""].severity == "broken"


def test_two_daemon_sets_cannot_have_the_same_host_port():
    webs = [Web("logs"), Web("traces")]
    for web in webs:
        web.as_kind("DaemonSet")
        web.container["ports"][0]["hostPort"] = 8080
    release = release_of([web.workload for web in webs])
    (diagnosis,) = diagnose_workloads(
        Trial(installation_of(release), down={"logs": "it is pending"})
    )
    assert (diagnosis.severity, diagnosis.cause) == ("broken", "port-conflict")


@pytest.mark.parametrize(
    ("settings", "is_port"),
    [
        *(("PORT=80", True), ("--listen\n0.0.0.0:80", True), ("listen 80;", True)),
        *(("RATE_LIMIT_PORT=80", True), ("--peer=http://db-0.db.default.svc:80", True)),
        *(("limit_percentage: 80", False), ("MAX_CONNECTIONS=80", False), ("HEAP=80%", False)),
        *(("AUTH=http://auth.example.com:80", False), ("HOST=10.0.0.80", False)),
    ],
)
def test_a_quantity_or_the_port_of_a_public_host_is_no_port_of_the_pod(settings, is_port):
    assert has_port(settings, 80) == is_port


def test_a_single_pod_has_no_peers_to_wait_for():
    MISTAKES["peers_hidden_until_ready"][0](web := Web(), right=False)
    web.spec["replicas"] = 1
    assert "unready-addresses" not in [one.cause for one in diagnoses_of(release_of(web.objects))]
