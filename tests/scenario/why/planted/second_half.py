"""The half of the causes with which the explanations were not developed."""

from tests.scenario.why.planted.document import ABSENT, holder, involved, planted, trigger
from tests.scenario.why.planted.draft import (
    DEPLOYMENT,
    HOSTNAME,
    NAMESPACES,
    REPLICATED,
    Draft,
    Fields,
    Half,
)

CAUSES = Half()


def _cluster_wide(version: str, kind: str, name: str, **fields: object) -> Fields:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def _mount(draft: Draft, source: Fields) -> None:
    draft.pod["volumes"] = [involved({"name": "files", **source})]
    draft.container["volumeMounts"] = [{"name": "files", "mountPath": "/files"}]


def _new_service(draft: Draft) -> Fields:
    """Return the spec of the Service that the cause spoils: the first, or one that is applied."""
    spec = draft.service["spec"]
    if draft.random.random() < 0.7:
        spec = {"selector": draft.labels(), "ports": [dict(spec["ports"][0])]}
        service = draft.manifest("v1", "Service", draft.name, spec=spec)
        draft.script.append(trigger({"apply": [service], **draft.at()}))
    draft.expect_eventually(draft.served())
    return spec


# Faults


@CAUSES.cause(kinds=REPLICATED, replicas=(1,), window_s=75)
def node_power_loss(draft: Draft) -> None:
    draft.faults.append(planted({"bounce": f"@pod:{draft.pods()}", **draft.lasting()}))
    draft.expect_eventually(draft.served(), draft.running(), after_s=62)
    node = rf"\bn[1-{len(draft.workers)}]\b"
    draft.named_by(f"(bounce|power).*{node}|{node}.*power")
    draft.allow("replicas", "affinity", "topologySpreadConstraints")
    if draft.kind == "Deployment":
        draft.allow("tolerations")


@CAUSES.cause(workers=(2,))
def link_cut(draft: Draft) -> None:
    draft.faults.append(planted({"cut": {"source": "n1", "target": "n2"}, **draft.lasting()}))
    draft.expect_always(draft.served())
    draft.named_by(r"\bcut\b.*\bn[12]\b|\bn[12]\b.*\bcut\b", r"\bn1\b", r"\bn2\b")
    draft.allow("internalTrafficPolicy|trafficDistribution", of=f"Service {draft.name}")


@CAUSES.cause()
def containers_killed(draft: Draft) -> None:
    draft.faults.append(planted({"killContainers": draft.pods(), **draft.lasting()}))
    draft.expect_always(draft.served(), draft.ready(), draft.running())
    draft.named_by(rf"kill ?containers.*{draft.name}(?!-[a-z]+['\s])|fault.*kill")


@CAUSES.cause()
def pods_deleted(draft: Draft) -> None:
    draft.behave("up-seconds", "6")
    draft.faults.append(planted({"deletePods": draft.pods(), **draft.at()}))
    draft.expect_always(draft.served(), draft.ready())
    draft.named_by("delete ?pods|fault.*delete", draft.name)
    if draft.kind == "Deployment" and "served" in draft.goals[0]["always"]:
        # The old pods would serve until the new ones do.
        draft.allow("lifecycle", "terminationGracePeriodSeconds")


@CAUSES.cause()
def controllers_stopped(draft: Draft) -> None:
    draft.expect_new_version()
    fault = {"stopActor": "m1/kube-controller-manager", **draft.lasting(-2)}
    draft.faults.append(planted(fault))
    draft.set_image()
    draft.named_by("stop.*controller.manager|controller.manager.*(stopped|down)")


# Steps


@CAUSES.cause(kinds=REPLICATED)
def scaled_to_zero(draft: Draft) -> None:
    step = {"scale": draft.name, **draft.address(), "replicas": 0, **draft.at()}
    draft.script.append(planted(step))
    draft.expect_eventually(draft.served(), draft.running())
    draft.named_by(r"\bscale|\b(0|zero|no) replicas|replicas\W+(is )?0", draft.name)
    draft.allow("replicas")


@CAUSES.cause()
def service_deleted(draft: Draft) -> None:
    step = {"delete": draft.name, "kind": "services", "namespace": draft.namespace}
    draft.script.append(planted({**step, **draft.at()}))
    # DNS servers may remember the name, but its address leads nowhere.
    draft.expect_eventually(draft.served())
    draft.named_by(f"delete.*{draft.name}|service.*{draft.name}.*(deleted|not exist)")
    draft.allow("^$", of=f"Service {draft.name}")


@CAUSES.cause(kinds=REPLICATED, workers=(2,))
def nodes_cordoned(draft: Draft) -> None:
    draft.script += [planted({"cordon": node, **draft.at(-3)}) for node in draft.workers]
    draft.delete_pods()
    draft.expect_recovery()
    draft.named_by("cordon|were unschedulable")
    draft.allow("tolerations")
    draft.allow("unschedulable", of=r"Node n\d")
    draft.allow_more_nodes()


@CAUSES.cause()
def config_map_deleted(draft: Draft) -> None:
    name = draft.new_name("settings")
    draft.before.append(draft.manifest("v1", "ConfigMap", name, data={"MODE": "fast"}))
    if draft.random.random() < 0.5:
        draft.container["envFrom"] = [involved({"configMapRef": {"name": name}})]
    else:
        _mount(draft, {"configMap": {"name": name}})
    step = {"delete": name, "kind": "configmaps", "namespace": draft.namespace, **draft.at(-4)}
    draft.script.append(planted(step))
    draft.delete_pods()
    draft.expect_recovery()
    draft.named_by(name)
    draft.allow("^$", of=f"ConfigMap {name}")


@CAUSES.cause(kinds=REPLICATED, replicas=(1, 2), workers=(2,))
def priority_preemption(draft: Draft) -> None:
    draft.pools[0]["capacity"] = {"cpu": "4"}
    draft.container["resources"]["requests"] = involved({"cpu": "1500m"})
    name, priority = draft.new_name("import"), draft.new_name("urgent")
    priority_class = _cluster_wide("scheduling.k8s.io/v1", "PriorityClass", priority, value=1000)
    draft.before.append(involved(priority_class))
    rival = draft.new_workload("Deployment", name, 2)
    pod = rival["spec"]["template"]["spec"]
    pod["priorityClassName"] = priority
    pod["containers"][0]["resources"]["requests"] = {"cpu": "3"}
    draft.script.append(planted({"apply": [rival], **draft.at()}))
    draft.expect_recovery()
    draft.named_by(f"{name}|{priority}")
    draft.allow("priority")
    draft.allow("priority|requests|replicas", of=f"Deployment {name}")
    draft.allow_more_nodes()


# Fields


@CAUSES.cause(replicas=(1, 2), workers=(2,), window_s=55)
def liveness_too_early(draft: Draft) -> None:
    draft.release()
    draft.behave("up-seconds", involved("14"))
    probe = {"httpGet": {"path": "/alive", "port": draft.port}, "periodSeconds": 2}
    draft.container["livenessProbe"] = planted(
        {**probe, "initialDelaySeconds": 1}, {**probe, "initialDelaySeconds": 25}
    )
    draft.named_by("liveness")
    draft.allow("startupProbe")


@CAUSES.cause()
def memory_limit(draft: Draft) -> None:
    draft.release()
    draft.behave("up-seconds", "3")
    draft.behave("memory-bytes", involved("300000000"))
    draft.container["resources"]["limits"] = planted({"memory": "128Mi"}, {"memory": "512Mi"})
    draft.named_by(r"OOM|memory limit|limits\.memory|limit of .*memory|out of memory")


@CAUSES.cause()
def init_container_fails(draft: Draft) -> None:
    draft.release()
    name = draft.new_name("migrate")
    draft.pod["initContainers"] = [involved({"name": name, "image": "migrate:1"})]
    draft.behave(f"exit-code.{name}", planted("3", "0"))
    draft.named_by(name)


@CAUSES.cause(kinds=DEPLOYMENT, replicas=(2,), workers=(2,))
def anti_affinity(draft: Draft) -> None:
    term = {"labelSelector": {"matchLabels": draft.labels()}, "topologyKey": HOSTNAME}
    rule = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
    draft.pod["affinity"] = planted({"podAntiAffinity": rule})
    if draft.random.random() < 0.5:
        draft.scale_up(1)
    else:
        draft.set_image()
        draft.expect_new_version()
        draft.allow("strategy")
    draft.named_by("anti-?affinity")
    draft.allow_more_nodes()


@CAUSES.cause(kinds=REPLICATED)
def spread_constraint(draft: Draft) -> None:
    draft.release()
    key = f"example.com/{draft.new_name('rack')}"
    rule = {
        "maxSkew": 1,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": draft.labels()},
    }
    draft.pod["topologySpreadConstraints"] = planted([{**rule, "topologyKey": key}])
    draft.named_by(f"topology ?spread|{key}")
    draft.allow_more_nodes()


@CAUSES.cause()
def service_selector(draft: Draft) -> None:
    spec = _new_service(draft)
    spec["selector"] = planted(draft.labels(draft.new_name("old")), draft.labels())
    metadata = draft.spec["template"]["metadata"]
    metadata["labels"] = involved(metadata["labels"])
    draft.named_by("selector|selects no", draft.name)


@CAUSES.cause()
def target_port(draft: Draft) -> None:
    (port,) = _new_service(draft)["ports"]
    port["targetPort"] = planted(draft.port + 1, port["targetPort"])
    draft.container["ports"] = involved(draft.container["ports"])
    draft.named_by(rf"target ?port|\b{draft.port + 1}\b")


@CAUSES.cause()
def secret_missing(draft: Draft) -> None:
    manifests, name = draft.release(), draft.new_name("login")
    secret = draft.manifest("v1", "Secret", name, stringData={"USER": "guest"})
    manifests.insert(0, planted(ABSENT, secret))
    if draft.random.random() < 0.5:
        draft.container["envFrom"] = [involved({"secretRef": {"name": name}})]
    else:
        _mount(draft, {"secret": {"secretName": name}})
    draft.named_by(name)


@CAUSES.cause()
def key_missing(draft: Draft) -> None:
    draft.release()
    name, key = draft.new_name("settings"), draft.new_name("url")
    data = planted({"mode": "fast"}, {"mode": "fast", key: "none"})
    draft.before.append(holder(draft.manifest("v1", "ConfigMap", name, data=data)))
    source = {"configMapKeyRef": {"name": name, "key": key}}
    draft.container["env"] = [involved({"name": "URL", "valueFrom": source})]
    draft.named_by(key)


@CAUSES.cause(kinds=REPLICATED, replicas=(1,))
def storage_class_missing(draft: Draft) -> None:
    manifests = draft.release()
    name, claim = draft.new_name("disks"), draft.new_name("data")
    storage_class = _cluster_wide(
        "storage.k8s.io/v1",
        "StorageClass",
        name,
        provisioner="disk.csi.kactors.dev",
        volumeBindingMode="WaitForFirstConsumer",
    )
    spec = {
        "storageClassName": involved(name),
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "512Mi"}},
    }
    manifests.insert(0, draft.manifest("v1", "PersistentVolumeClaim", claim, spec=spec))
    manifests.insert(0, planted(ABSENT, storage_class))
    draft.pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]
    draft.container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    draft.named_by(f"{name}|storage ?class")
    draft.allow("volumes")


@CAUSES.cause()
def webhook_down(draft: Draft) -> None:
    name = draft.new_name("guard")
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    webhook = {
        "name": f"{name}.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 1,
        "clientConfig": {"service": {"name": name, "namespace": draft.namespace}},
        "objectSelector": {"matchLabels": draft.labels()},
        "rules": [rule],
    }
    configuration = _cluster_wide(
        "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", name
    )
    closed, lenient = (
        {"apply": [{**configuration, "webhooks": [{**webhook, "failurePolicy": policy}]}]}
        for policy in ("Fail", "Ignore")
    )
    draft.script.append(planted({**closed, **draft.at(-5)}, {**lenient, **draft.at(-5)}))
    draft.delete_pods()
    draft.expect_recovery()
    draft.named_by(name)
    draft.allow("", of=f"(Service|ValidatingWebhookConfiguration) {name}")


@CAUSES.cause(namespaces=NAMESPACES[1:])
def pod_security(draft: Draft) -> None:
    draft.release()
    draft.namespace_labels["pod-security.kubernetes.io/enforce"] = involved("baseline")
    draft.container["securityContext"] = planted({"privileged": True})
    draft.named_by("pod.?security", "privileged|baseline")
    draft.allow("labels", of=f"Namespace {draft.namespace}")
