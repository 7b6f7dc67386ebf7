"""A small release that survives every event, and well-known mistakes that can be made in it."""

import attrs

from kactors.api.objects import deep_copy
from kactors.evidence.acceptance import Acceptance

HOSTNAME, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"


class Web:
    """A Deployment with its Service and its PodDisruptionBudget, whose parts a mistake edits."""

    def __init__(self, name="web"):
        self.name, labels = name, {"app": name}
        self.container = {
            "name": "web",
            "image": "web:1",
            "ports": [{"name": "http", "containerPort": 8080}],
            "readinessProbe": {"httpGet": {"port": "http"}, "periodSeconds": 2},
            "lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", "sleep 5"]}}},
        }
        spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
        self.pod = {
            "containers": [self.container],
            "topologySpreadConstraints": [spread | {"labelSelector": {"matchLabels": labels}}],
        }
        template = {"metadata": {"labels": labels}, "spec": self.pod}
        self.spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
        self.service = {"selector": {**labels}, "ports": [{"port": 80, "targetPort": "http"}]}
        self.budget = {"maxUnavailable": 1, "selector": {"matchLabels": {**labels}}}
        self.objects = []
        self.workload = self.add("apps/v1", "Deployment", self.spec)
        self.add("v1", "Service", self.service)
        self.add("policy/v1", "PodDisruptionBudget", self.budget)

    def add(self, version, kind, spec, name=""):
        metadata = {"name": name or self.name}
        self.objects.append(
            {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}
        )
        return self.objects[-1]

    def as_kind(self, kind):
        self.workload["kind"] = kind
        if kind == "DaemonSet":
            del self.spec["replicas"], self.pod["topologySpreadConstraints"], self.objects[2]

    def keep_apart(self, key, app=""):
        del self.pod["topologySpreadConstraints"]
        term = {"topologyKey": key, "labelSelector": {"matchLabels": {"app": app or self.name}}}
        required = {"requiredDuringSchedulingIgnoredDuringExecution": [term]}
        self.pod["affinity"] = {"podAntiAffinity": required}

    def mount(self, mode):
        claim = {"accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
        self.add("v1", "PersistentVolumeClaim", claim)
        self.pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": self.name}}]
        self.container.setdefault("volumeMounts", [{"name": "data", "mountPath": "/data"}])

    def autoscale(self, least):
        del self.spec["replicas"]
        self.container["resources"] = {"requests": {"cpu": "100m"}}
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": self.name}
        spec = {"scaleTargetRef": target, "minReplicas": least, "maxReplicas": 5}
        self.add("autoscaling/v2", "HorizontalPodAutoscaler", spec)

    def roll(self, key="strategy", **limits):
        self.spec[key] = {"type": "RollingUpdate", "rollingUpdate": limits}


@attrs.frozen
class Mistake:
    """An edit that breaks `Web` in an event, or with ``right`` makes its correct twin."""

    edit: object
    cause: str
    event: str
    assume: tuple = ()

    def objects(self, *, right=False, name="web"):
        web = Web(name)
        self.edit(web, right)
        return deep_copy(web.objects)


MISTAKES = {}


def mistake(cause, event, *assume):
    def register(edit):
        MISTAKES[edit.__name__] = Mistake(edit, cause, event, assume)

    return register


@mistake("too-few-replicas", "drain")
def single_replica(web, right):
    web.spec["replicas"] = 2 if right else 1


@mistake("too-few-replicas", "drain")
def autoscaler_down_to_one(web, right):
    web.autoscale(2 if right else 1)


@mistake("too-few-replicas", "rollout", "quorum=majority")
def quorum_of_two(web, right):
    web.as_kind("StatefulSet")
    web.spec |= {"replicas": 3 if right else 2, "podManagementPolicy": "Parallel"}


@mistake("no-readiness-probe", "bad-rollout")
def no_readiness_probe(web, right):
    if not right:
        del web.container["readinessProbe"]


@mistake("stops-too-early", "rollout")
def no_pre_stop_delay(web, right):
    if not right:
        del web.container["lifecycle"]


@mistake("stops-too-early", "rollout")
def no_grace_period(web, right):
    web.pod["terminationGracePeriodSeconds"] = 10 if right else 0


@mistake("no-budget", "drain-all")
def budget_for_other_pods(web, right):
    if not right:
        web.budget["selector"]["matchLabels"]["app"] = "other"


@mistake("budget-blocks", "drain")
def budget_needs_all_pods(web, right):
    del web.budget["maxUnavailable"]
    web.budget["minAvailable"] = 1 if right else 2


@mistake("budget-blocks", "drain")
def two_budgets(web, right):
    if not right:
        web.add("policy/v1", "PodDisruptionBudget", web.budget, "second")


@mistake("not-spread", "node-loss")
def no_spread(web, right):
    if not right:
        del web.pod["topologySpreadConstraints"]


@mistake("not-spread", "node-loss")
def anti_affinity_to_other_pods(web, right):
    web.keep_apart(ZONE, "" if right else "other")


@mistake("not-spread", "zone-loss")
def spread_over_nodes_only(web, right):
    web.keep_apart(ZONE if right else HOSTNAME)


@mistake("update-strategy", "rollout")
def recreate(web, right):
    web.spec["strategy"] = {"type": "RollingUpdate" if right else "Recreate"}


@mistake("update-strategy", "rollout")
def daemon_set_replaced_at_once(web, right):
    web.as_kind("DaemonSet")
    web.roll("updateStrategy", maxUnavailable=2 if right else "100%")


@mistake("multi-attach", "rollout")
def rolling_update_with_a_disk(web, right):
    web.mount("ReadWriteMany" if right else "ReadWriteOnce")
    web.spec["replicas"] = 2 if right else 1


@mistake("one-disk", "install")
def two_zones_with_one_disk(web, right):
    web.mount("ReadWriteMany" if right else "ReadWriteOnce")


@mistake("no-room-for-surge", "rollout")
def one_pod_in_each_zone(web, right):
    web.spec["replicas"] = 3
    web.keep_apart(ZONE)
    if right:
        web.roll(maxSurge=0, maxUnavailable=1)


@mistake("pinned", "zone-loss")
def pinned_to_a_zone(web, right):
    if not right:
        web.keep_apart(HOSTNAME)
    web.pod["nodeSelector"] = {"disk": "ssd"} if right else {ZONE: "eu-1a"}


@mistake("pinned", "node-loss")
def pinned_to_a_node(web, right):
    if not right:
        web.pod["nodeName"] = "worker-7"


@mistake("no-controller", "drain")
def bare_pod(web, right):
    if not right:
        web.workload |= {"apiVersion": "v1", "kind": "Pod", "spec": web.pod}
        web.workload["metadata"]["labels"] = {"app": web.name}
        del web.objects[2]


@mistake("killed-at-start", "install", "start=45s")
def liveness_probe_without_patience(web, right):
    web.container["livenessProbe"] = {"httpGet": {"port": "http"}}
    if right:
        web.container["startupProbe"] = {"httpGet": {"port": "http"}, "failureThreshold": 9}


@mistake("service-selector", "install")
def misspelt_selector(web, right):
    web.service["selector"]["app"] += "" if right else "s"


@mistake("service-port", "install")
def misspelt_port(web, right):
    web.service["ports"][0]["targetPort"] = "http" if right else "web"


@mistake("service-port", "install")
def forgotten_target_port(web, right):
    if not right:
        del web.service["ports"][0]["targetPort"]


def accepting(*values):
    """Return the values of ``--accept`` as a setting of a check."""
    return Acceptance.of(values)
