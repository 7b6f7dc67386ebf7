"""The actions and objects of which all families build their stories.

Timers are either very short or longer than any run. An action's target is a name, or the result of
`Dice.pick`.
"""

from collections.abc import Iterator
from typing import Any, Final

from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from tools.stories.dice import Dice
from tools.stories.story import Action, Step

#: The endless steps of a family. A single action stands for a step.
Steps = Iterator[Step | Action]
Target = str | Object

ZONE: Final = "topology.kubernetes.io/zone"
HOST: Final = "kubernetes.io/hostname"
APP: Final = {"app": "web"}
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
#: More seconds than any run takes.
LONG: Final = 9000


def action(verb: str, resource: str, target: Target = "web", **more: Any) -> Action:
    """Return an action on one object."""
    chosen = {"name": target} if isinstance(target, str) else target
    return {"do": verb, "on": resource, **chosen, **more}


def create(resource: str, name: str, metadata: Object | None = None, **body: Any) -> Action:
    """Create an object."""
    body = {"metadata": {"name": name, **(metadata or {})}, **body}
    return {"do": "create", "on": resource, "body": body}


def patch(
    resource: str, target: Target = "web", how: str = "merge", sub: str = "", **body: Any
) -> Action:
    """Patch an object or its subresource."""
    return action("patch", resource, target, how=how, body=body) | ({"sub": sub} if sub else {})


def manifest_of(resource: str, **body: Any) -> Object:
    """Return a whole object, whose name is ``web`` unless it has another."""
    if "kind" not in body:
        known = REGISTRY.by_name(resource)
        body = {"apiVersion": known.api_version, "kind": known.kind, **body}
    return body | {"metadata": {"name": "web", **body.get("metadata", {})}}


def apply(resource: str, manager: str = "helm", *, force: bool = True, **body: Any) -> Action:
    """Apply an object on the server."""
    body = manifest_of(resource, **body)
    query = {"fieldManager": manager, "force": str(force).lower()}
    return action("patch", resource, body["metadata"]["name"], how="apply", body=body, query=query)


def rival_apply(dice: Dice, resource: str, **body: Any) -> Action:
    """Apply an object as one of two managers, with or without force."""
    return apply(resource, dice.one("helm", "argo"), force=dice.chance(0.5), **body)


def delete(resource: str, target: Target = "web", **options: Any) -> Action:
    """Delete an object."""
    return action("delete", resource, target, body=options)


def cascade(dice: Dice, resource: str, target: Target = "web") -> Action:
    """Delete an object with any policy for its dependents."""
    policy = dice.one("Orphan", "Foreground", "Background")
    return delete(resource, target, **dice.some(0.85, propagationPolicy=policy))


def scale(resource: str, replicas: int, target: Target = "web") -> Action:
    """Scale a workload."""
    return patch(resource, target, sub="scale", spec={"replicas": replicas})


def kubelet(state: str, target: Target) -> Action:
    """Report a pod as ready, just ready, unready or gone, its restart, or its ``exit CODE``."""
    return action("kubelet", "pods", target, to=state)


def every(among: str) -> Target:
    """Return the kubelet's target for all pods in a state."""
    return {"pick": 0, "among": among, "every": True}


def advance() -> Step:
    """Do what healthy kubelets do: remove the deleted pods, and make the others ready."""
    return [kubelet("gone", every("leaving")), kubelet("ready", every("unready"))]


def forbid_pods() -> Action:
    """Create a quota that admits no pod. It stays, because retries come after a backoff."""
    return create("resourcequotas", "web", spec={"hard": {"pods": "0"}})


def admission_policy(operation: str, resource: str, expression: str) -> Step:
    """Create and bind a ValidatingAdmissionPolicy for the story's namespace."""
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": [operation]}
    matching = {
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "$NS"}},
        "resourceRules": [rule | {"resources": [resource]}],
    }
    policy = {"matchConstraints": matching, "validations": [{"expression": expression}]}
    binding = {"policyName": "$NS", "validationActions": ["Deny"]}
    return [
        create("validatingadmissionpolicies", "$NS", spec=policy),
        create("validatingadmissionpolicybindings", "$NS", spec=binding),
    ]


def node(number: int, cpu: int = 64, memory: int = 64, zone: str = "a") -> Action:
    """Create a ready node."""
    room, name = {"cpu": str(cpu), "memory": f"{memory}Gi", "pods": "110"}, f"$NS-node{number}"
    labels = {"story": "$NS", HOST: name, ZONE: f"$NS-{zone}", "disk": "ssd"}
    ready = {"type": "Ready", "status": "True"}
    status = {"capacity": room, "allocatable": room, "conditions": [ready]}
    return create("nodes", name, {"labels": labels}, status=status)


def node_change(dice: Dice) -> Any:
    """Taint, cordon or relabel a node, or report pressure on it."""
    effect = dice.one("NoSchedule", "NoExecute", "PreferNoSchedule")
    taints, target = [{"key": "team", "value": "a", "effect": effect}], dice.pick()
    pressure = {"type": dice.one("MemoryPressure", "DiskPressure"), "status": str(dice.chance(0.5))}
    return dice.weighted(
        (3, patch("nodes", target, spec={"taints": dice.one(taints, taints, None)})),
        (2, patch("nodes", target, spec={"unschedulable": dice.one(True, None)})),
        (3, patch("nodes", target, metadata={"labels": {"disk": dice.one("ssd", "hdd", None)}})),
        (1, patch("nodes", target, "strategic", "status", status={"conditions": [pressure]})),
    )


def pod_event(dice: Dice, *, may_relabel: bool = True) -> Any:
    """Let something happen to one pod."""
    labels = {"app": dice.one("web", "debug")}
    return dice.weighted(
        (4, kubelet("ready", dice.pick("unready"))),
        (1, kubelet("just ready", dice.pick("unready"))),
        (3, kubelet("unready", dice.pick("live"))),
        (2, kubelet("gone", dice.pick("leaving"))),
        (1.5, kubelet("exit 137", dice.pick("live"))),
        (0.5, kubelet("exit 0", dice.pick("live"))),
        (2, delete("pods", dice.pick())),
        (3, action("evict", "pods", dice.pick())),
        (may_relabel, patch("pods", dice.pick(), metadata={"labels": labels})),
    )


def budget(dice: Dice, *, may_be_relative: bool = True) -> Action:
    """Apply a PodDisruptionBudget."""
    rule = {dice.one("minAvailable", "maxUnavailable"): dice.one(0, 1, 1, 2, "30%", "50%", "100%")}
    spec = {
        "selector": {"matchLabels": APP},
        **(rule if may_be_relative else {"minAvailable": dice.one(0, 1, 2)}),
        **dice.some(unhealthyPodEvictionPolicy="AlwaysAllow"),
    }
    return apply("poddisruptionbudgets", spec=spec)


def pod_spec(container: Object | None = None, *, is_bound: bool = True, **more: Any) -> Object:
    """Return the spec of a pod that is bound to the story's first node, or fits only its nodes."""
    main = {"name": "main", "image": "web:1", "ports": [{"name": "http", "containerPort": 8080}]}
    return {
        "containers": [main | (container or {})],
        "terminationGracePeriodSeconds": 3600,
        "automountServiceAccountToken": False,
        **({"nodeName": "$NS-node0"} if is_bound else {"nodeSelector": {"story": "$NS"}}),
        **more,
    }


def template_of(pod: Object) -> Object:
    """Return the template for a pod's spec."""
    return {"metadata": {"labels": APP}, "spec": pod}


def workload_spec(pod: Object, **more: Any) -> Object:
    """Return the spec of a workload for a pod's spec."""
    return {"selector": {"matchLabels": APP}, "template": template_of(pod), **more}


def claim_spec(size: str = "1Gi", **more: Any) -> Object:
    """Return the spec of a PersistentVolumeClaim."""
    return {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}, **more}


def tolerations(dice: Dice) -> list[Object]:
    """Return tolerations for some of the taints of `node_change`."""
    limited = {"effect": "NoExecute", "tolerationSeconds": dice.one(0, LONG)}
    return [
        {"key": "team", "operator": "Exists", **dice.one({}, {"effect": "NoSchedule"}, limited)}
    ]


def service_spec(dice: Dice) -> Object:
    """Return the spec of a Service of any type."""
    ports = [
        {"name": "http", "port": 80, "targetPort": dice.one(8080, "http")},
        {"name": "stats", "port": 90, "targetPort": dice.one(9090, "stats")},
    ]
    exposed = {
        "type": dice.one("NodePort", "LoadBalancer"),
        **dice.some(externalTrafficPolicy="Local"),
    }
    return {
        "selector": APP,
        "ports": ports[: dice.one(1, 2)],
        **dice.one({}, {}, {"clusterIP": "None"}, exposed),
        **dice.some(0.2, publishNotReadyAddresses=True, sessionAffinity="ClientIP"),
        **dice.some(0.2, trafficDistribution=dice.one("PreferSameZone", "PreferSameNode")),
        **dice.some(0.2, internalTrafficPolicy="Local"),
    }
