"""Stories of Deployments, StatefulSets and DaemonSets."""

from collections.abc import Callable
from itertools import count
from typing import Any

from kactors.api.objects import Object
from tools.stories.actions import (
    LONG,
    REQUIRED,
    Steps,
    action,
    admission_policy,
    advance,
    apply,
    budget,
    cascade,
    claim_spec,
    delete,
    forbid_pods,
    node,
    node_change,
    patch,
    pod_event,
    pod_spec,
    rival_apply,
    scale,
    service_spec,
    tolerations,
    workload_spec,
)
from tools.stories.dice import Dice
from tools.stories.options import with_option
from tools.stories.story import Action


def pod_options(dice: Dice) -> Object:
    """Return a strategic patch of a pod's spec with fields that charts often set."""
    handlers = {"httpGet": {"port": "http"}}, {"tcpSocket": {"port": 8080}}, {"grpc": {"port": 90}}
    address = {"valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}
    main = dice.some(
        0.25,
        env=[
            {"name": dice.one("A", "B", "C"), **dice.one({"value": dice.one("1", "")}, address)}
            for _ in range(dice.one(1, 2))
        ],
        readinessProbe=dice.one(*handlers) | dice.some(periodSeconds=5, successThreshold=2),
        livenessProbe=dice.one(*handlers) | dice.some(periodSeconds=5),
        lifecycle={"preStop": {"sleep": {"seconds": 5}}},
        args=[],
        ports=[
            {"name": "stats", "containerPort": dice.one(9090, 8080), **dice.some(protocol="UDP")}
        ],
        resources={dice.one("limits", "requests"): {"cpu": dice.one("0.5", "500m", 1)}},
    )
    main["name"] = "main"
    if dice.chance(0.4):
        main = with_option(dice, "io.k8s.api.core.v1.Container", main)
    source = dice.one(
        {"emptyDir": dice.some(sizeLimit="1024Mi")},
        {"configMap": {"name": "c"}},
        {"secret": {"secretName": "s"}},
    )
    patient = {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute"}
    return {"containers": [main]} | dice.some(
        0.15,
        volumes=[{"name": dice.one("data", "tmp"), **source}],
        hostNetwork=dice.chance(0.5),
        securityContext=with_option(dice, "io.k8s.api.core.v1.PodSecurityContext", {}),
        tolerations=dice.one([], tolerations(dice), [{**patient, "tolerationSeconds": LONG}]),
        affinity={},
        priorityClassName="low",
        serviceAccountName="default",
        initContainers=[{"name": "init", "image": "init"}],
    )


def _workload(
    dice: Dice,
    resource: str,
    spec: Object,
    own_options: Callable[[], Object],
    own_step: Callable[[], Any],
) -> Steps:
    """Yield what happens to every workload, mixed with the options and steps of its kind."""

    def options() -> Object:
        limit = dice.one(0, 1, 2)
        return own_options() | dice.some(0.25, minReadySeconds=3000, revisionHistoryLimit=limit)

    def change(**template: Object) -> Action:
        return patch(resource, how="strategic", spec={"template": template})

    # A pod that blocks its name is retried after a backoff, whose end is a matter of timing.
    has_fixed_names = resource == "statefulsets"
    service = [apply("services", spec=service_spec(dice))] if dice.chance(0.3) else []
    guard = admission_policy("UPDATE", f"{resource}/scale", "!has(object.spec.template)")
    if dice.chance(0.15):
        rule = {"key": "app", "operator": "In", "values": ["web"]}
        spec = spec | {"selector": {"matchExpressions": [rule]}}
    yield [apply(resource, spec=spec | options()), *service, *dice.weighted((6, []), (1, guard))]
    # DaemonSets have no scale, so a relative budget keeps whichever counts it last happened to see.
    yield advance() + dice.one([], [budget(dice, may_be_relative=resource != "daemonsets")])
    for number in count():
        if dice.chance(0.03):
            yield cascade(dice, resource)
            yield advance() if has_fixed_names else dice.one(advance(), pod_event(dice))
            yield apply(resource, spec=spec | options())
        image = f"web:{dice.one(1, 2, 3, 4)}"
        cause = {"kubernetes.io/change-cause": dice.one("a", "b")}
        yield dice.weighted(
            (7, advance()),
            (6, pod_event(dice, may_relabel=not has_fixed_names)),
            (6, own_step()),
            (4, change(spec={"containers": [{"name": "main", "image": image}]})),
            (2, change(spec=pod_options(dice))),
            (0.6, change(metadata={"annotations": {"restartedAt": str(number)}})),
            (1, action("undo", resource)),
            (1, patch(resource, spec=options())),
            (1, rival_apply(dice, resource, spec=spec | options())),
            (0.5, patch(resource, metadata={"annotations": cause})),
        )


def deployment(dice: Dice) -> Steps:
    """A Deployment is rolled out, scaled, paused and rolled back."""

    def options() -> Object:
        limits = {
            "maxSurge": dice.one(1, 2, "25%", "100%"),
            "maxUnavailable": dice.one(0, 1, "25%", "50%"),
        }
        strategy = dice.weighted(
            (4, {"type": "RollingUpdate", "rollingUpdate": limits}),
            (1, {"type": "Recreate"}),
            (1, {"rollingUpdate": {"maxSurge": 0}}),
        )
        return {"replicas": dice.one(1, 2, 3, 4, 6), "strategy": strategy}

    def step() -> Any:
        rollback = {"annotations": {"deprecated.deployment.rollback.to": dice.one("0", "0", "1")}}
        newer = dice.some(0.5, template={"metadata": {"annotations": {"release": "next"}}})
        return dice.weighted(
            (6, scale("deployments", dice.one(*range(8)))),
            (3, patch("deployments", spec={"paused": dice.chance(0.35)})),
            (1.5, patch("deployments", metadata=rollback, spec=newer)),
            (1, cascade(dice, "replicasets", dice.pick())),
            (0.7, patch("deployments", spec={"progressDeadlineSeconds": 1})),
            (0.7, scale("replicasets", dice.one(0, 2), dice.pick())),
            (0.7, forbid_pods()),
        )

    spec = workload_spec(pod_spec(is_bound=dice.chance(0.8)), progressDeadlineSeconds=LONG)
    yield node(0)
    yield from _workload(dice, "deployments", spec, options, step)


def statefulset(dice: Dice) -> Steps:
    """A StatefulSet changes its size, its strategy, its ordinals and the retention of claims."""

    def strategy() -> Any:
        return dice.one(
            {"type": "RollingUpdate", "rollingUpdate": {"partition": dice.one(0, 0, 1, 2)}},
            {"type": dice.one("OnDelete", "RollingUpdate", "RollingUpdate"), "rollingUpdate": None},
        )

    def options() -> Object:
        retention = {when: dice.one("Retain", "Delete") for when in ("whenDeleted", "whenScaled")}
        return {
            "replicas": dice.one(1, 2, 3),
            **dice.some(0.15, ordinals={"start": dice.one(0, 1, 2)}),
            **dice.some(updateStrategy=strategy(), persistentVolumeClaimRetentionPolicy=retention),
        }

    def step() -> Any:
        return dice.weighted(
            (5, scale("statefulsets", dice.one(*range(5)))),
            (3, advance()),
            (2, patch("statefulsets", spec={"updateStrategy": strategy()})),
            (0.5, delete("persistentvolumeclaims", dice.pick())),
        )

    clone = dice.some(dataSource={"kind": "PersistentVolumeClaim", "name": "seed"})
    claim = {"metadata": {"name": "data"}, "spec": claim_spec(**clone)}
    spec = workload_spec(pod_spec(), serviceName="web")
    spec |= dice.some(0.5, podManagementPolicy="Parallel", volumeClaimTemplates=[claim])
    yield node(0)
    yield from _workload(dice, "statefulsets", spec, options, step)


def daemonset(dice: Dice) -> Steps:
    """A DaemonSet is rolled out while its nodes change."""

    def options() -> Object:
        limits = {"maxSurge": 0, "maxUnavailable": 0}
        limits[dice.one(*limits)] = dice.one(1, 2, "50%", "100%")
        rolling = {"type": "RollingUpdate", "rollingUpdate": limits}
        return {"updateStrategy": dice.weighted((1, {"type": "OnDelete"}), (5, rolling))}

    terms = [{"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]
    pod = pod_spec(is_bound=False) | dice.some(
        0.4,
        affinity={"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": terms}}},
        tolerations=tolerations(dice),
        nodeSelector={"story": "$NS", "disk": "ssd"},
    )
    yield [node(number) for number in range(dice.one(1, 2, 3))]
    yield from _workload(dice, "daemonsets", workload_spec(pod), options, lambda: node_change(dice))
