"""Stories of single pods: their scheduling, their quotas and their endpoints."""

from itertools import count
from typing import Any

from kactors.api.objects import Object
from tools.stories.actions import (
    APP,
    HOST,
    LONG,
    PREFERRED,
    REQUIRED,
    ZONE,
    Steps,
    admission_policy,
    advance,
    apply,
    budget,
    cascade,
    claim_spec,
    create,
    delete,
    every,
    kubelet,
    node,
    node_change,
    patch,
    pod_event,
    pod_spec,
    rival_apply,
    service_spec,
    tolerations,
)
from tools.stories.dice import Dice
from tools.stories.story import Action


def _demanding_pod(dice: Dice, name: str) -> Action:
    def labels() -> Object:
        return {"app": dice.one("web", "web", "db")}

    def term() -> Object:
        return {"topologyKey": dice.one(ZONE, HOST), "labelSelector": {"matchLabels": labels()}}

    def pod_affinity() -> Any:
        preference = {"weight": dice.one(10, 100), "podAffinityTerm": term()}
        return dice.one({REQUIRED: [term()]}, {PREFERRED: [preference]})

    disk = {"key": "disk", "operator": dice.one("In", "NotIn"), "values": [dice.one("ssd", "hdd")]}
    bound = {"key": "disk", "operator": dice.one("Gt", "Lt"), "values": [dice.one("1", "1.5")]}
    node_affinity = dice.one(
        {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": [disk]}]}},
        {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": [rule]} for rule in (bound, disk)]}},
        {PREFERRED: [{"weight": 50, "preference": {"matchExpressions": [disk]}}]},
    )
    spread = term() | {"maxSkew": 1, **dice.some(nodeTaintsPolicy="Honor")}
    spread |= dice.some(0.2, matchLabelKeys=["track"])
    spread |= dice.one(
        {"whenUnsatisfiable": "ScheduleAnyway"},
        {"whenUnsatisfiable": "DoNotSchedule", **dice.some(minDomains=3)},
    )
    second = spread | term() | {"topologyKey": HOST if spread["topologyKey"] == ZONE else ZONE}
    spreads = dice.one([spread], [spread, second])
    requests = {
        "cpu": dice.one("300m", "700m", "1100m", "1800m", "2500m"),
        "memory": dice.one("300Mi", "1Gi", "2Gi"),
    }
    spec = pod_spec(
        {"resources": {"requests": requests}},
        is_bound=False,
        affinity=dice.some(
            0.2,
            podAffinity=pod_affinity(),
            podAntiAffinity=pod_affinity(),
            nodeAffinity=node_affinity,
        ),
        **dice.some(0.6, priorityClassName=dice.one("low", "high", "polite")),
        **dice.some(tolerations=tolerations(dice), topologySpreadConstraints=spreads),
    )
    return create("pods", name, {"labels": labels() | dice.some(0.7, track="a")}, spec=spec)


def scheduling(dice: Dice) -> Steps:
    """Pods with constraints and priorities fill three nodes, whose sizes differ to avoid ties."""
    yield [node(0, 2, 5), node(1, 3, 4, dice.one("a", "b")), node(2, 4, 9, dice.one("b", "c"))]
    # A pod that goes wakes the pending ones. On the real side, those of other stories do that too.
    passing = create("pods", "passing", spec=pod_spec(tolerations=[{"operator": "Exists"}]))
    wake = passing, delete("pods", "passing", gracePeriodSeconds=0)
    for number in count():
        yield dice.weighted(
            (14, [kubelet("ready", every("unready")), _demanding_pod(dice, f"p{number}")]),
            (3, [node_change(dice), *wake]),
            (3 if number > 4 else 0, kubelet("gone", dice.pick("leaving"))),
            (2, pod_event(dice)),
            (1, [patch("pods", dice.pick(), metadata={"labels": {"track": "b"}}), *wake]),
            (1, budget(dice)),
        )


def _quota_spec(dice: Dice) -> Any:
    amounts = {"requests.cpu": dice.one("1", "1500m"), "limits.memory": dice.one("1Gi", "2G")}
    hard = {"pods": dice.one("2", "4"), **dice.some(**amounts, memory="1500Mi")}
    counts = {
        "services": "2",
        "services.nodeports": "2",
        "services.loadbalancers": "1",
        "count/pods": "5",
        "requests.storage": "3Gi",
    }
    priority = {
        "scopeName": "PriorityClass",
        "operator": dice.one("In", "NotIn"),
        "values": ["high"],
    }
    return dice.weighted(
        (3, {"hard": hard | dice.some(0.5, **counts)}),
        (1, {"hard": hard, "scopes": [dice.one("NotBestEffort", "Terminating", "NotTerminating")]}),
        (1, {"hard": hard, "scopeSelector": {"matchExpressions": [priority]}}),
    )


def quota(dice: Dice) -> Steps:
    """Pods, Services and claims come and go under a ResourceQuota and a LimitRange."""

    def sizes() -> Object:
        requests = dice.some(0.8, cpu=dice.one("100m", "0.5"), memory=dice.one("0.25Gi", "300M"))
        requests = dice.weighted((5, requests), (1, dice.some(0.7, cpu="0", memory="0")))
        limits = dice.some(0.8, cpu=dice.one("500m", "1"), memory=dice.one("512Mi", "1G"))
        return {"resources": dice.some(0.8, requests=requests, limits=limits)}

    yield [node(0), create("resourcequotas", "web", spec=_quota_spec(dice))]
    for number in count():
        init = {"name": "init", "image": "init:1", **sizes(), **dice.some(restartPolicy="Always")}
        more = dice.some(
            initContainers=[init], priorityClassName="high", activeDeadlineSeconds=LONG
        )
        bounds = dice.some(0.5, default={"cpu": "600m", "memory": "512Mi"}, min={"cpu": "200m"})
        bounds |= dice.some(0.5, max={"memory": "800Mi"}, maxLimitRequestRatio={"cpu": "4"})
        policy = [{"resourceName": "cpu", "restartPolicy": "NotRequired"}]
        main = sizes() | dice.some(0.8, resizePolicy=policy)
        resized = {"containers": [{"name": "main", **sizes()}]}
        service_type = dice.one("ClusterIP", "NodePort", "LoadBalancer")
        claim = claim_spec(dice.one("1Gi", "1500M"))
        yield dice.weighted(
            (30 if number < 3 else 8, create("pods", f"p{number}", spec=pod_spec(main, **more))),
            (4, pod_event(dice)),
            (2, advance()),
            (4, patch("pods", dice.pick("live"), "strategic", "resize", spec=resized)),
            (2, create("services", f"s{number}", spec=service_spec(dice))),
            (1, patch("services", dice.pick(), spec={"type": service_type})),
            (1, create("persistentvolumeclaims", f"c{number}", spec=claim)),
            (1, delete(dice.one("services", "persistentvolumeclaims"), dice.pick())),
            (1, patch("resourcequotas", spec={"hard": _quota_spec(dice)["hard"]})),
            (1, create("limitranges", "web", spec={"limits": [{"type": "Container", **bounds}]})),
        )


def endpoints(dice: Dice) -> Steps:
    """A Service changes while its pods come and go in two zones."""
    # The policy stops users' deletions, but not evictions or the kubelet.
    guard = admission_policy("DELETE", "pods", "has(oldObject.metadata.deletionTimestamp)")
    nodes = node(0), node(1, 32, zone="b")
    yield [*nodes, apply("services", spec=service_spec(dice)), *dice.one([], [], guard)]
    for number in count():
        spec = pod_spec(
            {"ports": [{"name": "http", "containerPort": dice.one(8080, 8080, 8081)}]},
            nodeName=f"$NS-node{dice.one(0, 1)}",
            **dice.some(0.5, hostname=f"p{number}", subdomain="web"),
        )
        change = dice.one(
            {"selector": dice.one(APP, {"app": "debug"}, None)},
            {"type": dice.one("ClusterIP", "NodePort")},
            {"type": "LoadBalancer", "loadBalancerSourceRanges": ["192.0.2.0/24"]},
            {"externalIPs": ["192.0.2.1"]},
            {"type": "ExternalName", "externalName": "db.example"},
            service_spec(dice),
        )
        yield dice.weighted(
            (50 if number < 2 else 4, create("pods", f"p{number}", {"labels": APP}, spec=spec)),
            (50 if number == 2 else 4, advance()),
            (6, pod_event(dice)),
            (0.7, budget(dice)),
            (3, patch("services", spec=change)),
            (3, rival_apply(dice, "services", spec=service_spec(dice))),
            (1, patch("services", metadata={"labels": {"tier": dice.one("a", None)}})),
            (0.4, cascade(dice, "services")),
        )
