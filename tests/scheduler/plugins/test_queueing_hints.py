"""Queueing hints: which events are worth another attempt for a pod that a plugin has refused.

Source: the tables of ``isSchedulableAfter...`` in the ``_test.go`` files of kubernetes
pkg/scheduler/framework/plugins (Apache License 2.0). The tables' rows about objects of a wrong type
have no counterpart here.
"""

from collections.abc import Mapping
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.scheduler.config import PluginChoice, Profile
from kactors.scheduler.framework.cluster_event import Action, ClusterEvent, EventResource, Hint
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.pod_info import PodInfo
from tests.scheduler.making import Surroundings, info

R, A = EventResource, Action
QUEUE, SKIP = Hint.QUEUE, Hint.SKIP
Row = tuple[object, object, PodInfo, Hint]
"""The object before and after, the refused pod, and what the plugin says."""


def hint(
    plugin: str,
    event: tuple[EventResource, Action],
    row: Row,
    args: Object | None = None,
    *known: tuple[str, Object],
) -> Hint:
    """Ask one plugin, as the queue does: what it has not registered for is skipped."""
    old, new, pod, _ = row
    around = Surroundings()
    for kind, obj in known:
        around.view.put(kind, obj)
    names = ("PrioritySort", plugin, "DefaultBinder")
    profile = Profile(multi_point=tuple(map(PluginChoice, names)), plugin_args={plugin: args or {}})
    (found,) = [
        candidate for candidate in around.framework(profile).plugins if candidate.name == plugin
    ]
    for registered in found.events_to_register():
        if registered.event.matches(ClusterEvent(*event)):
            return QUEUE if registered.hint is None else registered.hint(pod, old, new)
    return SKIP


def check(
    plugin: str,
    event: tuple[EventResource, Action],
    rows: list[Row],
    args: Object | None = None,
    *known: tuple[str, Object],
) -> None:
    """Ask about each row; all that are wrong are shown."""
    answers = [hint(plugin, event, row, args, *known) for row in rows]
    assert answers == [row[3] for row in rows]


# -- objects in few words ----------------------------------------------------------------------


def a_node(
    labels: str = "", *, cordoned: bool = False, taints: tuple[str, ...] = (), **status: Any
) -> NodeFacts:
    """Return a node: labels as ``key=value key=value``, taints as ``key=value``."""
    spec: Object = {"unschedulable": cordoned}
    spec["taints"] = [
        {"key": key, "value": value, "effect": "NoSchedule"}
        for key, _, value in (taint.partition("=") for taint in taints)
    ]
    metadata = {"name": "node-a", "labels": pairs(labels)}
    return NodeFacts.of({"metadata": metadata, "spec": spec, "status": status})


def room(**amounts: str) -> NodeFacts:
    """Return a node with these amounts, ``a`` and ``b`` being extended resources."""
    extended = {"a": "example.com/aaa", "b": "example.com/bbb"}
    there = {extended.get(name, name): amount for name, amount in amounts.items()}
    return a_node(allocatable={"pods": "110", **there})


def pairs(text: str) -> dict[str, str]:
    """Return ``key=value key=value`` as a dict."""
    return {key: value for key, _, value in (pair.partition("=") for pair in text.split())}


def pod(
    name: str = "p", labels: str = "", *, on: str = "", nominated: str = "", **more: Any
) -> PodInfo:
    """Return a pod, on a node or nominated to one."""
    status = {"nominatedNodeName": nominated} if nominated else None
    more = {"cpu": None, "memory": None, **more}
    return info(name, labels=pairs(labels), node_name=on, status=status, **more)


def other(labels: str = "", **more: Any) -> PodInfo:
    """Return another pod, which runs on a node unless said otherwise."""
    return pod("other", labels, on="" if "nominated" in more else "fake-node", **more)


def affinity(kind: str, *terms: tuple[str, str]) -> Object:
    """Return required terms: ``key=value,value`` or a key that has to exist, and a topology."""
    found = []
    for wanted, topology in terms:
        key, equals, values = wanted.partition("=")
        expression = {"key": key, "operator": "In" if equals else "Exists"}
        if equals:
            expression["values"] = values.split(",")  # type: ignore[assignment]
        found.append({"labelSelector": {"matchExpressions": [expression]}, "topologyKey": topology})
    return {kind: {"requiredDuringSchedulingIgnoredDuringExecution": found}}


def named(name: str, kind: Mapping[str, Any] | None = None, **more: Any) -> Object:
    """Return another object; ``more`` goes beside its metadata."""
    return {"metadata": {"name": name, **(kind or {})}, "spec": {}, **more}


# -- nodes -------------------------------------------------------------------------------------

SELECTS = {
    "affinity": {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [
                    {"matchExpressions": [{"key": "foo", "operator": "In", "values": ["bar"]}]}
                ]
            }
        }
    }
}


def test_node_affinity() -> None:
    """A node counts if the pod selects it now, and did not before."""
    wants = pod(**SELECTS)
    rows: list[Row] = [
        (None, a_node(), wants, SKIP),
        (None, a_node("foo=bar"), wants, QUEUE),
        (a_node(), a_node("k=v"), wants, SKIP),
        (a_node("foo=bar"), a_node("k=v"), wants, SKIP),
        (a_node(), a_node("foo=bar"), wants, QUEUE),
        (a_node("foo=bar"), a_node("foo=bar", capacity={}), wants, SKIP),
    ]
    check("NodeAffinity", (R.NODE, A.ADD), rows)
    added = {"addedAffinity": SELECTS["affinity"]["nodeAffinity"]}
    check("NodeAffinity", (R.NODE, A.ADD), rows[:2], added)


def test_resources_of_nodes() -> None:
    """A node counts if the pod would fit there alone, and something that it wants has grown."""
    wants = {"requests": {"memory": "2", "example.com/aaa": "1"}}
    small = pod(requests={"memory": "2"})
    rows: list[Row] = [
        (None, room(memory="1"), small, SKIP),
        (None, room(b="1"), pod(requests={"example.com/aaa": "1"}), SKIP),
        (None, room(memory="4", a="2"), pod(**wants), QUEUE),
        (room(memory="2", a="2"), room(memory="2", a="1", b="2"), pod(**wants), SKIP),
        (room(memory="2", a="1"), room(memory="2", a="2"), pod(**wants), QUEUE),
        (room(memory="4", a="2"), room(memory="1", a="2"), pod(**wants), SKIP),
        (room(memory="1", a="2"), room(memory="4", a="2"), pod(**wants), QUEUE),
    ]
    check("NodeResourcesFit", (R.NODE, A.UPDATE_NODE_ALLOCATABLE), rows)


def test_resources_of_pods() -> None:
    """A pod counts that leaves a node, or gives back what is wanted; a nominated one, too."""
    one, two = {"requests": {"cpu": "1"}}, {"requests": {"cpu": "2"}}
    less, more = {"requests": {"memory": "1"}}, {"requests": {"memory": "2"}}
    kinds = {"one": one, "two": two, "less": less, "more": more}
    whole = {name: {"resources": resources} for name, resources in kinds.items()}
    gone: list[Row] = [
        (other(**one), None, pod(**one), QUEUE),
        (pod("other"), None, pod(), SKIP),
        (other(nominated="fake", **two), None, pod(**one), QUEUE),
    ]
    check("NodeResourcesFit", (R.ASSIGNED_POD, A.DELETE), gone)
    shrunk: list[Row] = [
        (pod("other", **two), pod("other", **one), pod(**one), SKIP),
        (other(**more), other(**less), pod(**one), SKIP),
        (other(**whole["more"]), other(**whole["less"]), pod(**whole["one"]), SKIP),
        (other(**two), other(**one), pod(**one), QUEUE),
        (other(**whole["two"]), other(**whole["one"]), pod(**whole["one"]), QUEUE),
        (pod(**two), pod(**one), pod(**one), QUEUE),
        (pod(**whole["two"]), pod(**whole["one"]), pod(**whole["one"]), QUEUE),
    ]
    check("NodeResourcesFit", (R.ASSIGNED_POD, A.UPDATE_POD_SCALE_DOWN), shrunk)


def test_device_classes_that_stand_for_a_resource() -> None:
    """A class counts if it begins to stand for what the pod requests."""
    wants = pod(requests={"example.com/gpu": "1"})
    implicit = pod(requests={"deviceclass.resource.kubernetes.io/gpu": "1"})
    plain, names = named("gpu"), named("gpu", spec={"extendedResourceName": "example.com/gpu"})
    rows: list[Row] = [
        (None, names, wants, QUEUE),
        (None, plain, wants, SKIP),
        (None, plain, implicit, QUEUE),
        (plain, names, wants, QUEUE),
        (names, names, wants, SKIP),
        (names, plain, wants, SKIP),
        (None, names, pod(), SKIP),
    ]
    check("NodeResourcesFit", (R.DEVICE_CLASS, A.UPDATE), rows)


def test_ports_cordons_and_gates() -> None:
    port = {"ports": [{"hostPort": 8080}]}
    gone: list[Row] = [
        (pod("other"), None, pod(**port), SKIP),
        (other(), None, pod(**port), SKIP),
        (other(ports=[{"hostPort": 8081}]), None, pod(**port), SKIP),
        (other(**port), None, pod(**port), QUEUE),
        (other(nominated="fake", **port), None, pod(**port), QUEUE),
    ]
    check("NodePorts", (R.ASSIGNED_POD, A.DELETE), gone)
    closed, opened = a_node(cordoned=True), a_node()
    nodes: list[Row] = [
        (None, closed, pod(), SKIP),
        (None, opened, pod(), QUEUE),
        (closed, a_node(cordoned=True, taints=("x=",)), pod(), SKIP),
        (opened, a_node(taints=("x=",)), pod(), SKIP),
        (closed, opened, pod(), QUEUE),
    ]
    check("NodeUnschedulable", (R.NODE, A.UPDATE_NODE_TAINT), nodes)
    tolerates = {"tolerations": [{"key": "node.kubernetes.io/unschedulable", "operator": "Exists"}]}
    unrelated = {"tolerations": [{"key": "unrelated", "operator": "Exists"}]}
    pods: list[Row] = [
        (pod("o"), pod("o", **tolerates), pod(), SKIP),
        (pod(), pod(**tolerates), pod(), QUEUE),
        (pod(), pod(**unrelated), pod(), SKIP),
    ]
    check("NodeUnschedulable", (R.TARGET_POD, A.UPDATE_POD_TOLERATION), pods)
    gated = {"schedulingGates": [{"name": "foo"}]}
    gates: list[Row] = [
        (pod("o", **gated), pod("o"), pod(**gated), SKIP),
        (pod(**gated), pod(), pod(**gated), QUEUE),
    ]
    check("SchedulingGates", (R.TARGET_POD, A.UPDATE_POD_SCHEDULING_GATES_ELIMINATED), gates)


def test_taints() -> None:
    """A node counts if the pod tolerates it now, and did not before."""
    wants = pod(
        tolerations=[
            {"key": "dedicated", "operator": "Equal", "value": "user2", "effect": "NoSchedule"}
        ]
    )
    first, second = a_node(taints=("dedicated=user1",)), a_node(taints=("dedicated=user2",))
    both = a_node(taints=("dedicated=user1", "dedicated=user3"))
    rows: list[Row] = [
        (None, first, wants, SKIP),
        (None, second, wants, QUEUE),
        (first, both, wants, SKIP),
        (first, second, wants, QUEUE),
    ]
    check("TaintToleration", (R.NODE, A.UPDATE_NODE_TAINT), rows)
    tolerates = {"tolerations": [{"key": "foo", "effect": "NoSchedule"}]}
    pods: list[Row] = [
        (pod("o"), pod("o", **tolerates), pod(), SKIP),
        (pod(), pod(**tolerates), pod(), QUEUE),
    ]
    check("TaintToleration", (R.TARGET_POD, A.UPDATE_POD_TOLERATION), pods)


def test_declared_features() -> None:
    """A node counts if it is new or declares something else, a pod if it needs something else."""
    plain, declares = a_node(), a_node(declaredFeatures=["FeatureA"])
    nodes: list[Row] = [
        (None, declares, pod(), QUEUE),
        (plain, declares, pod(), QUEUE),
        (declares, declares, pod(), SKIP),
    ]
    check("NodeDeclaredFeatures", (R.NODE, A.UPDATE_NODE_DECLARED_FEATURE), nodes)
    needs = {"hostNetwork": True, "hostUsers": False}
    pods: list[Row] = [
        (pod(), pod(**needs), pod(), QUEUE),
        (pod(**needs), pod(), pod(), QUEUE),
        (pod(), pod(), pod(), SKIP),
        (pod("o"), pod("o", **needs), pod(), SKIP),
    ]
    check("NodeDeclaredFeatures", (R.TARGET_POD, A.UPDATE_POD_LABEL), pods)


# -- pods around -------------------------------------------------------------------------------

NEAR = {"affinity": affinity("podAffinity", ("service=securityscan,value2", "region"))}
APART = {"affinity": affinity("podAntiAffinity", ("service=securityscan,value2", "region"))}
TWICE = {"affinity": affinity("podAffinity", ("aaa", "hostname"), ("bbb", "hostname"))}
APART_TWICE = {"affinity": affinity("podAntiAffinity", ("aaa", "hostname"), ("bbb", "hostname"))}


def test_pods_that_are_wanted_near_or_not() -> None:
    """A pod counts if it begins to match all terms of affinity, or ends to match anti-affinity."""
    near, apart, twice, plain = pod(**NEAR), pod(**APART), pod(**TWICE), pod(labels="service=foo")
    scan, a, b = other("service=securityscan"), other("aaa=a"), other("service=bbb")
    loose = pod("other", "service=securityscan")
    told = other("service=securityscan", nominated="fake-node")
    rows: list[Row] = [
        (None, scan, near, QUEUE),
        (None, loose, near, SKIP),
        (None, a, near, SKIP),
        (a, scan, near, QUEUE),
        (other("service=value2"), scan, near, SKIP),
        (pod("other", "aaa=a"), loose, near, SKIP),
        (scan, a, near, SKIP),
        (a, scan, twice, SKIP),
        (a, other("aaa= bbb="), twice, QUEUE),
        (pod(labels="foo=bar"), pod(labels="foo=baz"), pod(labels="foo=baz"), QUEUE),
        (scan, other("service=aaaa"), apart, QUEUE),
        (b, scan, apart, SKIP),
        (a, None, apart, SKIP),
        (scan, None, apart, QUEUE),
        (other(**APART), None, pod(labels="service=securityscan"), QUEUE),
        (other(**APART), None, plain, SKIP),
        (other("service=foo", **APART), None, pod(labels="service=foo", **APART), SKIP),
        (other("aaa=a", nominated="fake-node"), None, apart, SKIP),
        (told, None, apart, QUEUE),
        (loose, None, apart, SKIP),
        (a, None, pod(**APART_TWICE), QUEUE),
        (a, scan, pod(**APART_TWICE), QUEUE),
        (other(**APART_TWICE), None, pod(labels="aaa=a"), QUEUE),
    ]
    check("InterPodAffinity", (R.ASSIGNED_POD, A.UPDATE_POD_LABEL), rows)


def test_nodes_that_change_domains_of_affinity() -> None:
    """For affinity a node has to come into a domain, for anti-affinity to leave one."""
    near = pod(affinity=affinity("podAffinity", ("another=label", "zone")))
    apart = pod(affinity=affinity("podAntiAffinity", ("another=label", "zone")))
    none, first, second = a_node("aaa=a"), a_node("zone=zone1"), a_node("zone=zone2")
    rows: list[Row] = [
        (None, first, near, QUEUE),
        (None, none, near, SKIP),
        (first, second, near, QUEUE),
        (none, first, near, QUEUE),
        (first, none, near, SKIP),
        (none, a_node("aaa=b"), near, SKIP),
        (None, first, apart, QUEUE),
        (None, none, apart, QUEUE),
        (none, a_node("aaa=b"), apart, SKIP),
        (first, second, apart, QUEUE),
        (none, first, apart, SKIP),
        (first, none, apart, QUEUE),
    ]
    check("InterPodAffinity", (R.NODE, A.UPDATE_NODE_LABEL), rows)


def spread(*keys: str, taints: str = "Ignore") -> list[Object]:
    """Return hard constraints: a topology key, and a label that counted pods have."""
    return [
        {
            "maxSkew": 1,
            "topologyKey": key.partition("/")[0],
            "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": taints,
            "labelSelector": {
                "matchExpressions": [{"key": key.partition("/")[2], "operator": "Exists"}]
            },
        }
        for key in keys
    ]


LISTED = {"defaultingType": "List"}


def test_nodes_that_change_domains_of_spreading() -> None:
    """A node counts if it has all keys, and is in other domains or has other taints than before."""
    one = pod(topologySpreadConstraints=spread("zone/foo"))
    two = pod(topologySpreadConstraints=spread("zone/foo", "node/foo"))
    both = "zone=zone1 node=node1"
    rows: list[Row] = [
        (a_node("zone=zone1"), a_node("zone=zone2"), one, QUEUE),
        (a_node("foo=bar1"), a_node("foo=bar2"), one, SKIP),
        (a_node(f"{both} foo=bar"), a_node(both), two, SKIP),
        (None, a_node("foo=bar"), one, SKIP),
        (None, a_node("zone=zone1"), one, QUEUE),
        (a_node("foo=bar"), None, one, SKIP),
        (a_node("zone=zone1"), None, one, QUEUE),
        (None, a_node("zone=zone1"), two, SKIP),
        (None, a_node(both), two, QUEUE),
        (a_node("zone=zone1"), a_node("zone=zone1"), two, SKIP),
        (a_node(both), a_node("zone=zone1 node=node2"), two, QUEUE),
        (a_node(both, taints=("aaa=bbb",)), a_node(both, taints=("ccc=bbb",)), two, QUEUE),
        (a_node("node=n", taints=("a=b",)), a_node("node=n", taints=("c=b",)), two, SKIP),
    ]
    check("PodTopologySpread", (R.NODE, A.UPDATE_NODE_LABEL), rows, LISTED)


def test_pods_that_are_counted_for_spreading() -> None:
    """A pod counts if any selector matches one that comes or goes, or changes its mind."""
    one = pod(labels="foo=", topologySpreadConstraints=spread("zone/foo"))
    two = pod(labels="foo=", topologySpreadConstraints=spread("zone/foo", "node/bar"))
    foo, bar, loose = other("foo="), other("bar="), pod("other", "foo=")
    far = other("foo=", namespace="fake-namespace")
    rows: list[Row] = [
        (None, foo, one, QUEUE),
        (None, loose, one, SKIP),
        (pod("other", "bar="), loose, one, SKIP),
        (loose, None, one, SKIP),
        (None, far, one, SKIP),
        (None, bar, one, SKIP),
        (foo, None, one, QUEUE),
        (other("bar=", nominated="fake-node"), None, one, SKIP),
        (other("foo=", nominated="fake-node"), None, one, QUEUE),
        (bar, None, one, SKIP),
        (other("foo= bar=bar1"), other("foo= bar=bar2"), one, SKIP),
        (other(), foo, one, QUEUE),
        (foo, other(), one, QUEUE),
        (other("foo=foo1"), other("foo=foo2"), one, SKIP),
        (foo, other("foo= bar=bar2"), two, QUEUE),
        (foo, other("foo= baz="), two, SKIP),
        (None, foo, two, QUEUE),
        (bar, None, two, QUEUE),
    ]
    check("PodTopologySpread", (R.ASSIGNED_POD, A.UPDATE_POD_LABEL), rows, LISTED)
    tolerates = {"tolerations": [{"key": "foo", "operator": "Exists"}]}
    for policy, wanted in (("Honor", QUEUE), ("Ignore", SKIP)):
        constraints = {"topologySpreadConstraints": spread("zone/foo", taints=policy)}
        refused = pod(**constraints)
        row: Row = (refused, pod(**constraints, **tolerates), refused, wanted)
        check("PodTopologySpread", (R.TARGET_POD, A.UPDATE_POD_TOLERATION), [row], LISTED)


# -- volumes -----------------------------------------------------------------------------------


def uses(*claims: str, name: str = "p", **more: Any) -> PodInfo:
    """Return a pod with claims; one with a slash before its name is ephemeral."""
    volumes = [
        {"name": claim[1:], "ephemeral": {}}
        if claim.startswith("/")
        else {"name": claim, "persistentVolumeClaim": {"claimName": claim}}
        for claim in claims
    ]
    return pod(name, volumes=volumes, **more)


def with_disk(kind: str, name: str = "p", **fields: Any) -> PodInfo:
    """Return a pod that names a disk itself."""
    return pod(name, volumes=[{"name": "disk", kind: fields}])


DISKS: list[tuple[str, Object, Object]] = [
    ("gcePersistentDisk", {"pdName": "foo"}, {"pdName": "bar"}),
    ("awsElasticBlockStore", {"volumeID": "foo"}, {"volumeID": "bar"}),
    (
        "rbd",
        {"monitors": ["a", "b"], "pool": "foo", "image": "bar"},
        {"monitors": ["c", "d"], "pool": "foo", "image": "bar"},
    ),
    ("iscsi", {"iqn": "iqn.2016-12.server:target01"}, {"iqn": "iqn.2017-12.server:target01"}),
]


def test_disks_and_claims_that_get_free() -> None:
    """A pod that goes counts if it had the same disk or claim."""
    rows: list[Row] = []
    for kind, disk, another in DISKS:
        rows.append((with_disk(kind, "o", **disk), None, with_disk(kind, **disk), QUEUE))
        rows.append((with_disk(kind, "o", **another), None, with_disk(kind, **disk), SKIP))
    rows.append((uses("c", name="o"), None, uses("c"), QUEUE))
    rows.append((uses("c2", name="o"), None, uses("c1"), SKIP))
    check("VolumeRestrictions", (R.ASSIGNED_POD, A.DELETE), rows)


def test_claims() -> None:
    """A claim counts if the pod uses it; some plugins do not look at those made for the pod."""
    here, there = {"namespace": "default"}, {"namespace": "ns1"}
    own: list[Row] = [
        (None, named("claim-1", here), uses("claim-1", "claim-2"), QUEUE),
        (None, named("claim-2", here), uses("claim-1"), SKIP),
        (None, named("claim-1", there), uses("claim-1"), SKIP),
        (None, named("claim-1", here), pod(), SKIP),
    ]
    made: list[Row] = [(None, named("p-scratch", here), uses("/scratch"), QUEUE)]
    without: list[Row] = [(*made[0][:3], SKIP)]
    add, update = (R.PERSISTENT_VOLUME_CLAIM, A.ADD), (R.PERSISTENT_VOLUME_CLAIM, A.UPDATE)
    check("VolumeRestrictions", add, own + without)
    check("VolumeRestrictions", update, [(*row[:3], SKIP) for row in own])
    check("VolumeZone", update, own + without)
    check("VolumeBinding", update, own + made)
    check("NodeVolumeLimits", add, own + made)


def test_zones_of_volumes() -> None:
    """A class counts if its claims wait for pods, a volume if its zones have changed."""
    late = named("c", volumeBindingMode="WaitForFirstConsumer")
    classes: list[Row] = [(None, named("c"), uses("c"), SKIP), (None, late, uses("c"), QUEUE)]
    check("VolumeZone", (R.STORAGE_CLASS, A.ADD), classes)
    beta, zone = "failure-domain.beta.kubernetes.io/zone", "topology.kubernetes.io/zone"
    a = named("v", {"labels": {beta: "us-west1-a"}})
    b = named("v", {"labels": {beta: "us-west1-b"}})
    both = named("v", {"labels": {beta: "us-west1-a", zone: "zone"}})
    volumes: list[Row] = [
        (None, b, uses("c"), QUEUE),
        (a, b, uses("c"), QUEUE),
        (a, both, uses("c"), QUEUE),
        (both, both, uses("c"), SKIP),
    ]
    check("VolumeZone", (R.PERSISTENT_VOLUME, A.UPDATE), volumes)


def test_what_volumes_are_made_of() -> None:
    """Classes, drivers and capacities count only if something new becomes possible."""
    term = [{"matchLabelExpressions": [{"key": "kubernetes.io/hostname", "values": ["node-a"]}]}]
    classes: list[Row] = [
        (None, named("c"), pod(), QUEUE),
        (named("c"), named("c", allowedTopologies=term), pod(), QUEUE),
        (named("c"), named("c"), pod(), SKIP),
    ]
    check("VolumeBinding", (R.STORAGE_CLASS, A.UPDATE), classes)

    def migrated(plugins: str) -> Object:
        return named(
            "n", {"annotations": {"storage.alpha.kubernetes.io/migrated-plugins": plugins}}
        )

    nodes: list[Row] = [
        (None, migrated("test1"), pod(), QUEUE),
        (migrated("test1"), migrated("test1, test2"), pod(), QUEUE),
        (migrated("test1"), migrated("test2"), pod(), QUEUE),
        (migrated("test1"), migrated("test1"), pod(), SKIP),
    ]
    check("VolumeBinding", (R.CSI_NODE, A.UPDATE), nodes)

    def driver(name: str, reports: bool | None) -> Object:
        return named(name, spec={} if reports is None else {"storageCapacity": reports})

    own = pod(volumes=[{"name": "v", "csi": {"driver": "test1"}}])
    drivers: list[Row] = [
        (driver("test1", None), driver("test1", True), pod(), SKIP),
        (driver("test2", True), driver("test2", False), own, SKIP),
        (driver("test1", None), driver("test1", None), own, SKIP),
        (driver("test1", False), driver("test1", False), own, SKIP),
        (driver("test1", True), driver("test1", None), own, QUEUE),
        (driver("test1", True), driver("test1", True), own, SKIP),
        (driver("test1", True), driver("test1", False), own, QUEUE),
    ]
    check("VolumeBinding", (R.CSI_DRIVER, A.UPDATE), drivers)

    def capacity(total: int = 0, largest: int = 0) -> Object:
        fields = {"capacity": total, "maximumVolumeSize": largest}
        return named("cap", **{name: str(size) for name, size in fields.items() if size})

    sizes = [
        (capacity(), capacity(100), QUEUE),
        (capacity(), capacity(0, 100), QUEUE),
        (capacity(50), capacity(100), QUEUE),
        (capacity(100, 50), capacity(100), QUEUE),
        (capacity(100, 50), capacity(100, 60), QUEUE),
        (capacity(100, 50), capacity(100, 50), SKIP),
        (capacity(100), capacity(100), SKIP),
        (capacity(100, 50), capacity(50), SKIP),
        (capacity(100), capacity(90), SKIP),
        (capacity(0, 100), capacity(0, 90), SKIP),
    ]
    rows: list[Row] = [(old, new, pod(), wanted) for old, new, wanted in sizes]
    check("VolumeBinding", (R.CSI_STORAGE_CAPACITY, A.UPDATE), [(None, capacity(), pod(), QUEUE)])
    check("VolumeBinding", (R.CSI_STORAGE_CAPACITY, A.UPDATE), rows)


def test_places_for_volumes_on_nodes() -> None:
    """Pods and attachments that go, and limits that rise, let another volume be attached."""
    refused = uses("claim")
    gone: list[Row] = [
        (uses("c", name="o", on="n"), None, refused, QUEUE),
        (
            pod("o", on="n", volumes=[{"name": "d", "awsElasticBlockStore": {}}]),
            None,
            refused,
            QUEUE,
        ),
        (other(), None, refused, SKIP),
        (uses("c", name="o"), None, refused, SKIP),
    ]
    check("NodeVolumeLimits", (R.ASSIGNED_POD, A.DELETE), gone)

    def attachment(driver: str) -> Object:
        return named("va", spec={"attacher": driver, "nodeName": "fake-node", "source": {}})

    aws, gke = "ebs.csi.aws.com", "test.storage.gke.io"
    mixed = pod(
        volumes=[
            {"name": "d", "awsElasticBlockStore": {"volumeID": "test"}},
            {"name": "c", "persistentVolumeClaim": {"claimName": "pvc1"}},
        ]
    )
    detached: list[Row] = [
        (attachment(gke), None, refused, QUEUE),
        (attachment(aws), None, with_disk("awsElasticBlockStore", volumeID="test"), QUEUE),
        (attachment(aws), None, with_disk("gcePersistentDisk", pdName="test"), SKIP),
        (attachment(aws), None, mixed, QUEUE),
        (attachment(gke), None, mixed, QUEUE),
        (attachment(gke), None, pod(), SKIP),
    ]
    check("NodeVolumeLimits", (R.VOLUME_ATTACHMENT, A.DELETE), detached)

    def limit(count: int) -> Object:
        drivers = [{"name": aws, "nodeID": "n", "allocatable": {"count": count}}]
        return named("n", spec={"drivers": drivers})

    limits: list[Row] = [
        (limit(1), limit(2), refused, QUEUE),
        (limit(2), limit(1), refused, SKIP),
        (limit(1), limit(1), refused, SKIP),
    ]
    check("NodeVolumeLimits", (R.CSI_NODE, A.UPDATE), limits)


# -- the others --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("change", "wanted"),
    [
        ("added", QUEUE),
        ("of another pod", SKIP),
        ("nothing", SKIP),
        ("status", QUEUE),
        ("deallocated elsewhere", QUEUE),
        ("another is missing", SKIP),
        ("deleted with devices", QUEUE),
        ("deleted without", SKIP),
    ],
)
def test_claims_of_devices(change: str, wanted: Hint) -> None:
    """A claim counts if it is the pod's, or if it gives its devices back."""
    here = {"namespace": "default"}
    mine = named("claim", here)
    taken = named("x", here, status={"allocation": {"devices": {}}})
    old, new = {
        "added": (None, mine),
        "of another pod": (None, named("x", here)),
        "nothing": (mine, mine),
        "status": (mine, {**mine, "status": {"allocation": {}}}),
        "deallocated elsewhere": (taken, named("x", here)),
        "another is missing": (None, mine),
        "deleted with devices": (taken, None),
        "deleted without": (named("x", here), None),
    }[change]
    claims = [{"name": "a", "resourceClaimName": "claim"}]
    if change == "another is missing":
        claims.append({"name": "b", "resourceClaimName": "missing"})
    row: Row = (old, new, pod(resourceClaims=claims), wanted)
    event = (R.RESOURCE_CLAIM, A.UPDATE if new else A.DELETE)
    check("DynamicResources", event, [row], None, ("ResourceClaim", mine))
