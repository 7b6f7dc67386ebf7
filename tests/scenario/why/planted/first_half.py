"""The working half of the causes, with which the explanations are developed."""

from tests.scenario.why.planted.document import ABSENT, holder, involved, planted, trigger
from tests.scenario.why.planted.draft import DEPLOYMENT, HOSTNAME, REPLICATED, ZONE, Draft, Half

CAUSES = Half()


# Faults


@CAUSES.cause(kinds=REPLICATED, workers=(3,))
def zone_outage(draft: Draft) -> None:
    zone = draft.random.choice(("zone-b", "zone-c"))
    draft.pools = [
        {"name": "near", "count": 1, "labels": {ZONE: "zone-a"}},
        {"name": "far", "count": 2, "labels": {ZONE: zone}},
    ]
    draft.pod["nodeSelector"] = {ZONE: zone}
    draft.faults.append(planted({"bounce": zone, **draft.lasting()}))
    draft.expect_eventually(draft.served(), draft.running())
    draft.named_by("bounce|power", zone)
    draft.allow("nodeSelector")
    draft.lacks_nodes = True


@CAUSES.cause(replicas=(2, 3))
def node_isolated(draft: Draft) -> None:
    draft.faults.append(planted({"isolate": f"@pod:{draft.pods()}#0", **draft.lasting()}))
    draft.expect_always(draft.served())
    node = rf"\bn[1-{len(draft.workers)}]\b"
    draft.named_by(rf"isolat.*{node}|{node} \w+ isolat")


@CAUSES.cause()
def pod_partition(draft: Draft) -> None:
    draft.faults.append(planted({"podPartition": draft.pods(), **draft.lasting()}))
    draft.expect_eventually(draft.served())
    draft.named_by("partition", draft.name)


@CAUSES.cause()
def pod_delay(draft: Draft) -> None:
    latency = f"{draft.random.randint(3, 5)}s"
    draft.faults.append(planted({"podDelay": draft.pods(), "latency": latency, **draft.lasting()}))
    draft.expect_always(draft.served())
    draft.named_by("pod ?delay", draft.name)


@CAUSES.cause(window_s=45)
def dns_killed(draft: Draft) -> None:
    fault = {"killContainers": "kube-system/k8s-app=kube-dns", **draft.lasting()}
    draft.faults.append(planted(fault))
    draft.expect_always(draft.served())
    draft.named_by("kill", "kube-dns|coredns")


@CAUSES.cause(kinds=REPLICATED)
def scheduler_stopped(draft: Draft) -> None:
    draft.faults.append(planted({"stopActor": "m1/kube-scheduler", **draft.lasting(-2)}))
    draft.scale_up(draft.random.randint(1, 2))
    draft.named_by(r"stop.*scheduler|scheduler.*(stopped|down)")


@CAUSES.cause()
def proxy_stopped(draft: Draft) -> None:
    node = draft.random.choice(draft.workers)
    draft.faults.append(planted({"stopActor": f"{node}/kube-proxy", **draft.lasting(-2)}))
    draft.delete_pods()
    draft.expect_always(draft.served(), after_s=20)
    draft.named_by(r"stop.*kube-proxy|kube-proxy.*(stopped|down)", rf"\b{node}\b")


# Steps


@CAUSES.cause(kinds=REPLICATED)
def node_drained(draft: Draft) -> None:
    node = draft.random.choice(draft.workers)
    draft.pod["nodeSelector"] = {HOSTNAME: node}
    draft.script.append(planted({"drain": node, **draft.at()}))
    draft.expect_recovery()
    draft.named_by(rf"drain.*\b{node}\b|\b{node}\b.*drain")
    draft.allow("nodeSelector", "tolerations")
    draft.lacks_nodes = True


@CAUSES.cause(kinds=REPLICATED)
def node_tainted(draft: Draft) -> None:
    node, key = draft.random.choice(draft.workers), draft.new_name("repair")
    draft.pod["nodeSelector"] = {HOSTNAME: node}
    patch = {"spec": {"taints": [{"key": key, "value": "soon", "effect": "NoExecute"}]}}
    step = {"patch": {"name": node, "kind": "nodes", "patch": patch}, **draft.at()}
    draft.script.append(planted(step))
    draft.expect_recovery()
    draft.named_by(rf"{key}|patch.*\b{node}\b")
    draft.allow("nodeSelector", "tolerations")
    draft.allow("taints", of=f"Node {node}")
    draft.lacks_nodes = True


@CAUSES.cause(kinds=REPLICATED, replicas=(1,))
def image_tag_missing(draft: Draft) -> None:
    draft.behave("image-tags", involved("1 2"))
    if draft.kind == "Deployment":
        draft.spec["strategy"] = {"type": "Recreate"}
    image = f"{draft.name}:{draft.random.choice(('2.0', 'v2', '22'))}"
    step = {"setImage": draft.name, **draft.address(), **draft.at()}
    draft.script.append(planted({**step, "image": image}, {**step, "image": f"{draft.name}:2"}))
    draft.expect_recovery()
    draft.named_by(image)
    draft.allow("image$", "[sS]trategy")
    if draft.kind == "StatefulSet":
        draft.allow("replicas")  # its rollout stops at the first pod


@CAUSES.cause()
def policy_applied(draft: Draft) -> None:
    name = draft.new_name("policy")
    spec = {
        "podSelector": {"matchLabels": draft.labels()},
        "policyTypes": ["Ingress"],
        "ingress": [{"from": [{"podSelector": {"matchLabels": draft.labels("portal")}}]}],
    }
    policy = draft.manifest("networking.k8s.io/v1", "NetworkPolicy", name, spec=spec)
    draft.script.append(planted({"apply": [policy], **draft.at()}))
    draft.expect_always(draft.served())
    draft.named_by(name)
    draft.allow("", of=f"NetworkPolicy {name}")
    # A node always reaches its own pods.
    draft.allow("internalTrafficPolicy", of=f"Service {draft.name}")


# Fields


@CAUSES.cause()
def readiness_port_name(draft: Draft) -> None:
    draft.release()
    name = draft.new_name("port")
    draft.container["readinessProbe"] = planted(
        {"httpGet": {"path": "/ready", "port": name}, "periodSeconds": 2},
        {"httpGet": {"path": "/ready", "port": "http"}, "periodSeconds": 2},
    )
    draft.container["ports"] = involved(draft.container["ports"])
    draft.named_by(f"{name}|readinessProbe")


@CAUSES.cause(kinds=DEPLOYMENT)
def readiness_probe_missing(draft: Draft) -> None:
    draft.behave("up-seconds", involved("7"))
    draft.container["lifecycle"] = {"preStop": {"sleep": {"seconds": 3}}}
    draft.container["readinessProbe"] = planted(ABSENT, draft.container["readinessProbe"])
    draft.set_image()
    draft.expect_always(draft.served())
    draft.named_by("readiness ?probe")
    draft.allow("startupProbe")


@CAUSES.cause(kinds=DEPLOYMENT)
def recreate_strategy(draft: Draft) -> None:
    draft.behave("up-seconds", "4")
    draft.container["lifecycle"] = {"preStop": {"sleep": {"seconds": 3}}}
    draft.spec["strategy"] = planted({"type": "Recreate"}, {"type": "RollingUpdate"})
    draft.set_image()
    draft.expect_always(draft.served(), draft.ready())
    draft.named_by(r"\bRecreate\b|strategy")


@CAUSES.cause()
def cpu_request(draft: Draft) -> None:
    draft.release()
    resources = draft.container["resources"]
    requests = resources["requests"]
    resources["requests"] = planted({**requests, "cpu": "200"}, requests)
    draft.named_by(r"insufficient cpu|requests\.cpu|cpu request|requests .*cpu")
    draft.allow_more_nodes()


@CAUSES.cause(kinds=REPLICATED)
def node_selector(draft: Draft) -> None:
    draft.release()
    key = draft.new_name("disk")
    draft.pools[0]["labels"] = involved({key: "ssd"})
    draft.pod["nodeSelector"] = planted({key: "nvme"}, {key: "ssd"})
    draft.named_by(f"node ?selector|affinity/selector|{key}")
    draft.allow_more_nodes()


@CAUSES.cause(kinds=REPLICATED, replicas=(2,), workers=(2,))
def host_port_taken(draft: Draft) -> None:
    draft.container["ports"][0]["hostPort"] = planted(draft.port + 10_000)
    draft.scale_up(1)
    draft.named_by("host ?port|free ports")
    draft.allow_more_nodes()


@CAUSES.cause(kinds=REPLICATED)
def quota_exhausted(draft: Draft) -> None:
    name = draft.new_name("quota")
    hard = planted({"requests.cpu": f"{draft.replicas * 200 + 100}m"}, {"requests.cpu": "4"})
    draft.before.append(holder(draft.manifest("v1", "ResourceQuota", name, spec={"hard": hard})))
    resources = draft.container["resources"]
    resources["requests"] = involved(resources["requests"])
    draft.scale_up(draft.random.randint(1, 2))
    draft.named_by(name)


@CAUSES.cause()
def limit_range(draft: Draft) -> None:
    draft.release()
    name = draft.new_name("limits")
    limits = [{"type": "Container", "max": planted({"memory": "512Mi"}, {"memory": "2048Mi"})}]
    draft.before.append(holder(draft.manifest("v1", "LimitRange", name, spec={"limits": limits})))
    draft.container["resources"]["limits"] = involved({"memory": "1024Mi"})
    draft.named_by(f"{name}|maximum memory usage")


@CAUSES.cause()
def service_account_missing(draft: Draft) -> None:
    manifests, name = draft.release(), draft.new_name("robot")
    manifests.insert(0, planted(ABSENT, draft.manifest("v1", "ServiceAccount", name)))
    draft.pod["serviceAccountName"] = involved(name)
    draft.named_by(name)


@CAUSES.cause(kinds=REPLICATED, replicas=(1,))
def claim_missing(draft: Draft) -> None:
    manifests, name = draft.release(), draft.new_name("data")
    disk = {"storageClassName": "manual", "accessModes": ["ReadWriteMany"]}
    nfs = {"server": "files.example.com", "path": "/data"}
    spec = {**disk, "capacity": {"storage": "512Mi"}, "nfs": nfs}
    volume = draft.manifest("v1", "PersistentVolume", draft.new_name("volume"), spec=spec)
    del volume["metadata"]["namespace"]
    draft.before.append(volume)
    spec = {**disk, "resources": {"requests": {"storage": "512Mi"}}}
    claim = draft.manifest("v1", "PersistentVolumeClaim", name, spec=spec)
    manifests.insert(0, planted(ABSENT, claim))
    reference = {"name": "data", "persistentVolumeClaim": {"claimName": name}}
    draft.pod["volumes"] = [involved(reference)]
    draft.container["volumeMounts"] = [{"name": "data", "mountPath": "/data"}]
    draft.named_by(name)


@CAUSES.cause(kinds=REPLICATED, replicas=(1, 2), workers=(2,), window_s=60)
def budget_blocks_drain(draft: Draft) -> None:
    name = draft.new_name("budget")
    if draft.random.random() < 0.5:
        limit = {"maxUnavailable": planted(0, 1)}
    else:
        limit = {"minAvailable": planted(draft.replicas, draft.replicas - 1)}
        draft.spec["replicas"] = involved(draft.replicas)
    spec = {**limit, "selector": {"matchLabels": draft.labels()}}
    draft.after.append(holder(draft.manifest("policy/v1", "PodDisruptionBudget", name, spec=spec)))
    step = {"drainInTurn": {"nodes": draft.workers}, "patience": "45s", **draft.at()}
    draft.script.append(trigger(step))
    draft.expect_eventually(draft.ready(), after_s=50)
    draft.named_by(f"{name}|disruption ?budget")
    draft.allow("minAvailable|maxUnavailable", of=f"PodDisruptionBudget {name}")
