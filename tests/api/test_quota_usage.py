"""Usage of ResourceQuotas: what each object counts for.

The rows are those of kubernetes pkg/quota/v1/evaluator/core/pods_test.go, services_test.go,
persistent_volume_claims_test.go and resource_claims_test.go (Apache License 2.0).
"""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.api.quota_usage import counted_names, in_scope, missing_resources, usage_of
from kactors.api.times import format_time

NOW = 1_700_000_000 * 10**9
DONGLE = "example.com/dongle"
CLASS = "deviceclass.resource.kubernetes.io/dongle"


def one(name: str = "a", *, requests: Object | None = None, limits: Object | None = None) -> Object:
    """Return a container."""
    return {"name": name, "resources": {"requests": requests or {}, "limits": limits or {}}}


def used(group: str, plural: str, obj: Object) -> dict[str, str]:
    """Return what an object counts for, but for its presence."""
    found = usage_of(group, plural, obj, now_ns=NOW)
    count = f"count/{plural}.{group}".rstrip(".")
    assert str(found.pop(count)) == "1"
    return {name: str(amount) for name, amount in found.items()}


def same(requests: Object, limits: Object) -> Object:
    """Return what quotas call the requests and limits of a pod."""
    return {
        "pods": "1", **requests,
        **{f"requests.{name}": amount for name, amount in requests.items()},
        **{f"limits.{name}": amount for name, amount in limits.items()},
    }  # fmt: skip


CPU: Any = ({"cpu": "1m"}, {"cpu": "2m"})
MEMORY: Any = ({"memory": "1m"}, {"memory": "2m"})
STORAGE: Any = ({"ephemeral-storage": "32Mi"}, {"ephemeral-storage": "64Mi"})
AMOUNTS = {
    "CPU": (*CPU, same(*CPU)),
    "MEM": (*MEMORY, same(*MEMORY)),
    "local ephemeral storage": (*STORAGE, same(*STORAGE)),
    "hugepages": ({"hugepages-2Mi": "100Mi"}, {}, same({"hugepages-2Mi": "100Mi"}, {})),
    "extended resources": ({DONGLE: "3"}, {DONGLE: "3"}, {"pods": "1", f"requests.{DONGLE}": "3"}),
    "implicit extended resources": ({CLASS: "3"}, {}, {"pods": "1", f"requests.{CLASS}": "3"}),
}


@pytest.mark.parametrize("kind", ["containers", "initContainers"])
@pytest.mark.parametrize("row", AMOUNTS)
def test_a_container_counts_with_its_requests_and_limits(row: str, kind: str) -> None:
    """Rows of ``TestPodEvaluatorUsage``: "container CPU", "init container CPU" and so on."""
    requests, limits, expected = AMOUNTS[row]
    pod = {"spec": {kind: [one(requests=requests, limits=limits)]}}
    assert used("", "pods", pod) == expected


def three(cpu: str, memory: str, dongles: str) -> Object:
    """Return amounts of three resources."""
    return {"cpu": cpu, "memory": memory, DONGLE: dongles}


def deleted(seconds_ago: int) -> Object:
    """Return the metadata of a pod that had to end so long ago, within 30 seconds."""
    when = format_time(NOW - seconds_ago * 10**9)
    return {"deletionTimestamp": when, "deletionGracePeriodSeconds": 30}


def resized(asked: Object, has: Object | None) -> Object:
    """Return a pod that is being resized."""
    limits = {name: {"100m": "200m", "200Mi": "400Mi"}[amount] for name, amount in asked.items()}
    status = {"name": "a"} if has is None else {"name": "a", "resources": {"requests": has}}
    return {"spec": {"containers": [one(requests=asked, limits=limits)]},
            "status": {"containerStatuses": [status]}}  # fmt: skip


WHOLE: Any = {
    "terminated generic count still appears": (
        {"spec": {"containers": [one(requests={DONGLE: "3"})]}, "status": {"phase": "Succeeded"}},
        {},
    ),
    "init container maximums override sum of containers": (
        {"spec": {
            "initContainers": [
                one(requests=three("4", "100M", "4"), limits=three("8", "200M", "4")),
                one(requests=three("1", "50M", "2"), limits=three("2", "100M", "2")),
            ],
            "containers": [
                one(requests=three("1", "50M", "1"), limits=three("2", "100M", "1")),
                one(requests=three("2", "25M", "2"), limits=three("5", "50M", "2")),
            ],
        }},
        {**same({"cpu": "4", "memory": "100M"}, {"cpu": "8", "memory": "200M"}),
         f"requests.{DONGLE}": "4"},
    ),
    "pod deletion timestamp exceeded": (
        {"metadata": deleted(60), "spec": {"containers": [one(requests={"cpu": "1"})]}}, {},
    ),
    "pod deletion timestamp not exceeded": (
        {"metadata": deleted(0),
         "spec": {"containers": [one(requests={"cpu": "1"}, limits={"cpu": "2"})]}},
        same({"cpu": "1"}, {"cpu": "2"}),
    ),
    "count pod overhead as usage": (
        {"spec": {"overhead": {"cpu": "1"},
                  "containers": [one(requests={"cpu": "1"}, limits={"cpu": "2"})]}},
        same({"cpu": "2"}, {"cpu": "3"}),
    ),
    "pod-level CPU": (
        {"spec": {"resources": {"requests": {"cpu": "1m"}, "limits": {"cpu": "2m"}}}}, same(*CPU),
    ),
    "pod-level memory with container-level ephemeral storage": (
        {"spec": {"resources": {"requests": {"memory": "1Mi"}, "limits": {"memory": "2Mi"}},
                  "containers": [one(requests=STORAGE[0], limits=STORAGE[1])]}},
        same({"memory": "1Mi", **STORAGE[0]}, {"memory": "2Mi", **STORAGE[1]}),
    ),
    "Max(Container.Spec.Requests, ContainerStatus.Resources) for memory resource": (
        resized({"memory": "200Mi"}, {"memory": "150Mi"}),
        same({"memory": "200Mi"}, {"memory": "400Mi"}),
    ),
    "Max(Container.Spec.Requests, ContainerStatus.Resources) for CPU and memory resource": (
        resized({"cpu": "100m", "memory": "200Mi"}, {"cpu": "150m", "memory": "250Mi"}),
        same({"cpu": "150m", "memory": "250Mi"}, {"cpu": "200m", "memory": "400Mi"}),
    ),
    "Max(Container.Spec.Requests, ContainerStatus.Resources==nil)": (
        resized({"cpu": "100m"}, None), same({"cpu": "100m"}, {"cpu": "200m"}),
    ),
}  # fmt: skip


@pytest.mark.parametrize("row", WHOLE)
def test_a_pod_counts_with_the_most_that_it_needs_at_any_time(row: str) -> None:
    """Rows of ``TestPodEvaluatorUsage`` and ``TestPodEvaluatorUsageResourceResize``."""
    pod, expected = WHOLE[row]
    assert used("", "pods", pod) == expected


A_CPU, BARE = one("dummy", **dict(zip(("requests", "limits"), CPU, strict=True))), one("bar")
TWO = [{**A_CPU, "name": "foo"}, {**A_CPU, "name": "bar"}]


@pytest.mark.parametrize(
    ("spec", "names", "said"),
    [
        ({"initContainers": [A_CPU]}, ("memory",), "memory for: dummy"),
        ({"initContainers": TWO}, ("memory",), "memory for: bar,foo"),
        ({"containers": [A_CPU]}, ("memory",), "memory for: dummy"),
        ({"containers": TWO}, ("memory",), "memory for: bar,foo"),
        ({"containers": [one("foo"), BARE]}, ("memory", "cpu"),
         "cpu for: bar,foo; memory for: bar,foo"),
        ({"resources": {"requests": {"cpu": "1m"}}, "containers": [BARE]}, ("memory", "cpu"), ""),
        ({"containers": [BARE]}, ("pods", "requests.ephemeral-storage", f"requests.{DONGLE}"), ""),
    ],
)  # fmt: skip
def test_containers_must_state_what_is_limited(
    spec: Object, names: tuple[str, ...], said: str
) -> None:
    """CPU and memory only; rows of ``TestPodConstraintsFunc``."""
    assert missing_resources({"spec": spec}, names) == said


def reaching(kind: str, when: str, term: Object) -> Object:
    """Return a pod whose affinity has one term."""
    terms = [term] if when == "required" else [{"weight": 1, "podAffinityTerm": term}]
    return {"spec": {"affinity": {kind: {f"{when}DuringSchedulingIgnoredDuringExecution": terms}}}}


OTHERS, ALL = {"namespaces": ["ns1"]}, {"namespaceSelector": {}}
POD_SCOPES = ("Terminating", "NotTerminating", "BestEffort", "NotBestEffort", "PriorityClass",
              "CrossNamespacePodAffinity")  # fmt: skip


@pytest.mark.parametrize(
    ("pod", "scopes"),
    [
        ({}, "NotTerminating BestEffort"),
        ({"spec": {"priorityClassName": "class1"}}, "NotTerminating BestEffort PriorityClass"),
        ({"spec": {"containers": [A_CPU]}}, "NotTerminating NotBestEffort"),
        ({"spec": {"activeDeadlineSeconds": 30}}, "Terminating BestEffort"),
        *(
            (reaching(kind, when, term), "NotTerminating BestEffort CrossNamespacePodAffinity")
            for kind in ("podAffinity", "podAntiAffinity")
            for when in ("required", "preferred")
            for term in (OTHERS, ALL)
        ),
        (reaching("podAffinity", "required", {"topologyKey": "x"}), "NotTerminating BestEffort"),
    ],
)
def test_a_pod_is_in_its_scopes(pod: Object, scopes: str) -> None:
    """Rows of ``TestPodEvaluatorMatchingScopes``."""
    found = [name for name in POD_SCOPES if in_scope({"spec": {"scopes": [name]}}, "", "pods", pod)]
    assert found == scopes.split()


SELECTORS = ("DoesNotExist", "Exists", "In:1", "In:2", "In:3", "In:1,2", "In:4", "NotIn:4")


@pytest.mark.parametrize(
    ("classes", "selected"),
    [
        ((), "DoesNotExist NotIn:4"),
        (("1",), "Exists In:1 In:1,2 NotIn:4"),
        (("1", "2"), "Exists In:1 In:2 In:1,2 NotIn:4"),
        (("1", "2", "3"), "Exists In:1 In:2 In:3 In:1,2 NotIn:4"),
    ],
)
def test_a_claim_is_in_the_scopes_of_all_its_attributes_classes(
    classes: tuple[str, ...], selected: str
) -> None:
    """Rows of ``TestPersistentVolumeClaimEvaluatorMatchingScopes``."""
    wanted, present, target = (*classes, *("",) * 3)[:3]
    claim = {
        "spec": {"volumeAttributesClassName": wanted},
        "status": {"currentVolumeAttributesClassName": present,
                   "modifyVolumeStatus": {"targetVolumeAttributesClassName": target}},
    }  # fmt: skip
    found = []
    for text in SELECTORS:
        operator, _, values = text.partition(":")
        scope = {"scopeName": "VolumeAttributesClass", "operator": operator,
                "values": values.split(",")}  # fmt: skip
        quota = {"spec": {"scopeSelector": {"matchExpressions": [scope]}}}
        if in_scope(quota, "", "persistentvolumeclaims", claim):
            found.append(text)
    assert found == selected.split()


PORTS = [{"port": 27443}, {"port": 27444}]
GIVEN = [{**port, "nodePort": 32001} for port in PORTS]


@pytest.mark.parametrize(
    ("spec", "node_ports", "balancers"),
    [
        ({"type": "LoadBalancer"}, 0, 1),
        ({"type": "LoadBalancer", "ports": PORTS[:1]}, 1, 1),
        ({"type": "LoadBalancer", "ports": PORTS}, 2, 1),
        ({"type": "ClusterIP", "ports": PORTS}, 0, 0),
        ({"type": "NodePort", "ports": PORTS[:1]}, 1, 0),
        ({"type": "NodePort", "ports": PORTS}, 2, 0),
        ({"type": "LoadBalancer", "ports": PORTS, "allocateLoadBalancerNodePorts": False}, 0, 1),
        ({"type": "LoadBalancer", "ports": GIVEN}, 2, 1),
        ({"type": "LoadBalancer", "ports": PORTS, "allocateLoadBalancerNodePorts": True}, 2, 1),
        ({"type": "LoadBalancer", "ports": GIVEN, "allocateLoadBalancerNodePorts": False}, 2, 1),
    ],
)
def test_a_service_counts_with_its_ports_on_nodes(
    spec: Object, node_ports: int, balancers: int
) -> None:
    """Rows of ``TestServiceEvaluatorUsage``."""
    assert used("", "services", {"spec": spec}) == {
        "services": "1",
        "services.nodeports": str(node_ports),
        "services.loadbalancers": str(balancers),
    }


@pytest.mark.parametrize(
    ("asked", "allocated", "counted"),
    [("10Gi", "0", "10Gi"), ("1001m", "0", "2"), ("5G", "10G", "10G"), ("10G", "5G", "10G")],
)
def test_a_claim_counts_with_its_storage(asked: str, allocated: str, counted: str) -> None:
    """For its class, too; rows of ``TestPersistentVolumeClaimEvaluatorUsage``."""
    claim: Object = {"spec": {"resources": {"requests": {"storage": asked}}},
                     "status": {"allocatedResources": {"storage": allocated}}}  # fmt: skip
    plain = {"persistentvolumeclaims": "1", "requests.storage": counted}
    assert used("", "persistentvolumeclaims", claim) == plain
    claim["spec"]["storageClassName"] = "gold"
    gold = {f"gold.storageclass.storage.k8s.io/{name}": amount for name, amount in plain.items()}
    assert used("", "persistentvolumeclaims", claim) == plain | gold


def device(name: str = "gpu", count: int = 1, mode: str = "ExactCount") -> Object:
    """Return a request for devices."""
    return {"deviceClassName": name, "allocationMode": mode, "count": count}


@pytest.mark.parametrize(
    ("requests", "counted"),
    [
        ([{"exactly": device()}], {"gpu": 1}),
        ([{"exactly": device()}] * 5, {"gpu": 5}),
        ([{"exactly": device(count=5)}], {"gpu": 5}),
        ([{"exactly": device(mode="All")}], {"gpu": 32}),
        ([{"exactly": device(mode="future-mode")}], {"gpu": 0}),
        ([{"exactly": {**device(), "adminAccess": True}}], {"gpu": 1}),
        ([{"firstAvailable": [device()]}], {"gpu": 1}),
        ([{"firstAvailable": [device(count=2), device()]}], {"gpu": 2}),
        ([{"firstAvailable": [device(count=2), device("tpu", mode="All")]}],
         {"gpu": 2, "tpu": 32}),
    ],
)  # fmt: skip
def test_a_claim_counts_with_the_most_devices_that_it_may_get(
    requests: list[Object], counted: dict[str, int]
) -> None:
    """Rows of ``TestResourceClaimEvaluatorUsage``."""
    found = used("resource.k8s.io", "resourceclaims", {"spec": {"devices": {"requests": requests}}})
    ending = ".deviceclass.resource.k8s.io/devices"
    assert found == {f"{name}{ending}": str(count) for name, count in counted.items()}


STORED, GOLD = "persistentvolumeclaims requests.storage", "gold.storageclass.storage.k8s.io/"


@pytest.mark.parametrize(
    ("resource", "names", "others"),
    [
        (
            "persistentvolumeclaims",
            f"count/persistentvolumeclaims {STORED} {GOLD}{STORED.replace(' ', ' ' + GOLD)}",
            "storage ephemeral-storage bronze.storageclass.storage.k8s.io/storage",
        ),
        ("services", "count/services services services.nodeports services.loadbalancers",
         "pods configmaps requests.storage"),
        ("pods", f"pods cpu limits.memory hugepages-2Mi requests.hugepages-2Mi requests.{DONGLE}",
         f"services {DONGLE} requests.storage count/deployments.apps"),
        ("configmaps", "count/configmaps configmaps", "count/secrets secrets"),
    ],
)  # fmt: skip
def test_a_resource_is_counted_by_its_own_names(resource: str, names: str, others: str) -> None:
    """Rows of ``Test…EvaluatorMatchingResources``."""
    assert counted_names("", resource, f"{names} {others}".split()) == names.split()
