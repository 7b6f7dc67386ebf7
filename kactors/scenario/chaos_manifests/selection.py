"""The selection of hosts and pods by ``selector``, ``mode`` and ``value`` of Chaos Mesh.

A workload's pods are known only when the cluster runs: a `PodQuery` finds them when the fault
begins. If Chaos Mesh would select pods at random, the first ones are taken. Pods of the control
plane stand for the masters, and nodes can be selected by name.

Source: pkg/selector/pod (``SelectAndFilterPods``), pkg/selector/generic (``FilterObjectsByMode``).
"""

import re
from collections.abc import Mapping, Sequence
from math import ceil
from typing import Any, Final

import attrs

from kactors.api.errors import MalformedSelector
from kactors.api.labels import LabelSelector
from kactors.api.objects import Object
from kactors.cluster.pod_query import PodQuery
from kactors.controllers.endpointslice.zone_hints import CONTROL_PLANE_LABELS
from kactors.faults.fault import SYMBOL
from kactors.scenario.chaos_manifests.values import InvalidManifest, whole
from kactors.scenario.omissions import Harmless

Spec = Mapping[str, Any]

_MASTER: Final = re.compile(r"m\d+")
_SYSTEM: Final = "kube-system"
_COMPONENTS: Final = ("etcd", "kube-apiserver", "kube-scheduler", "kube-controller-manager")
_HOSTNAME: Final = "kubernetes.io/hostname"
#: The parts of a selector that only apply to pods.
_OF_PODS: Final = (
    "namespaces",
    "labelSelectors",
    "expressionSelectors",
    "annotationSelectors",
    "fieldSelectors",
    "podPhaseSelectors",
)


@attrs.frozen
class ChaosTargets:
    """The targets of an experiment.

    Attributes:
        hosts: names of hosts, or the symbols of the nodes with the pods.
        pods: the queries behind the symbols; none if hosts are named.
    """

    hosts: tuple[str, ...]
    pods: tuple[PodQuery, ...] = ()


class Hosts:
    """The hosts of a world, for the selectors of manifests.

    Args:
        names: the names of all hosts; without masters, there is no cluster and there are no pods.
    """

    def __init__(self, names: Sequence[str]) -> None:
        self.names = tuple(names)
        self.masters = tuple(name for name in names if _MASTER.fullmatch(name))
        self.nodes = tuple(name for name in names if name not in self.masters)

    def selection(self, spec: Spec, namespace: str, skip: int = 0) -> ChaosTargets:
        """Return the targets of an experiment.

        Args:
            spec: the object with ``selector``, ``mode`` and ``value``.
            namespace: the namespace of the experiment; empty if its manifest has none.
            skip: the number of hosts to skip at the beginning.

        Raises:
            InvalidManifest: the selection is empty, or contains an unknown host.
        """
        selector = spec.get("selector") or {}
        mode, value = _mode(spec)
        # A manifest without any namespace is applied to one that nobody knows.
        of_system = _query(selector, namespace or _SYSTEM)
        hosts = self._named_nodes(selector) or self.masters_of(of_system)
        if hosts:
            count = ceil(len(hosts) * value / 100) if mode == "percent" else value or len(hosts)
            return ChaosTargets(tuple(hosts[skip:][:count]))
        query = _query(selector, namespace or "default")
        if mode and value:
            condition: dict[str, Any] = {mode: str(value)}
            query = attrs.evolve(query, **condition)
        return self.with_pods(query)

    def with_pods(self, query: PodQuery) -> ChaosTargets:
        """Return the pods that a query selects.

        Raises:
            InvalidManifest: the world has no pods.
        """
        if not self.masters or not self.nodes:
            raise InvalidManifest(
                f"there are no pods here to select: name hosts with selector.nodes, such as "
                f"{', '.join(self.names[:2])}"
            )
        end = min(int(query.count or len(self.nodes)), len(self.nodes))
        short = attrs.evolve(query, count="") if query.count == "1" else query  # "#0" says it
        hosts = tuple(f"{SYMBOL}pod:{short}#{index}" for index in range(end))
        return ChaosTargets(hosts, (query,))

    def whole_hosts_note(self, targets: ChaosTargets) -> list[str]:
        """Return a note if an experiment for pods strikes whole hosts of a cluster instead."""
        if targets.pods or not self.masters:
            return []
        why = (
            "the control plane does not run in pods here"
            if set(targets.hosts) <= set(self.masters)
            else "the selector names only nodes"
        )
        return [
            Harmless(f"{why}: all of {', '.join(targets.hosts)} is affected, not individual pods")
        ]

    def known(self, name: str) -> str:
        """Return the name of an existing host. Raises: `InvalidManifest`, if there is none."""
        if name not in self.names:
            raise InvalidManifest(f"there is no node {name!r}: use {', '.join(self.names)}")
        return name

    def masters_of(self, query: PodQuery) -> list[str]:
        """Return the masters whose control plane pods a query singles out by names or labels."""
        roles = dict.fromkeys(CONTROL_PLANE_LABELS, "")
        hosts = []
        for name in self.masters:
            node: Object = {"metadata": {"name": name, "labels": {_HOSTNAME: name, **roles}}}
            static = {"nodes": [node], "pods": [_pod_on(name, part) for part in _COMPONENTS]}
            if query.pods_of(static.__getitem__) and not query.matches(_pod_on(name)):
                hosts.append(name)
        return hosts

    def _named_nodes(self, selector: Spec) -> list[str]:
        """Return the nodes that a selector names without any condition for pods."""
        if selector.get("pods"):
            return []
        hosts = [self.known(str(name)) for name in _list_field(selector, "nodes")]
        labels = dict(pair.split("=", 1) for pair in _pairs(selector, "nodeSelectors"))
        if _HOSTNAME in labels and len(labels) == 1:
            hosts.append(self.known(labels.pop(_HOSTNAME)))
        elif labels and all(label in CONTROL_PLANE_LABELS for label in labels):
            labels.clear()
            hosts += self.masters
        if labels or (self.masters and any(selector.get(part) for part in _OF_PODS)):
            return []
        return list(dict.fromkeys(hosts))


def _pod_on(master: str, component: str = "") -> Object:
    """Return a static pod of the control plane; without a component, any other system pod."""
    labels = {"component": component, "k8s-app": component, "tier": component and "control-plane"}
    metadata = {"name": f"{component}-{master}", "namespace": _SYSTEM, "labels": labels}
    return {"metadata": metadata, "spec": {"nodeName": master}, "status": {"phase": "Running"}}


def _mode(spec: Spec) -> tuple[str, int]:
    """Return the query condition for a mode, and its number; 0 for all."""
    mode, value = spec.get("mode") or "one", spec.get("value")
    match mode:
        case "one":
            return "count", 1
        case "all":
            return "", 0
        case "fixed":
            return "count", whole(value, "value with mode fixed", 1)
        case "fixed-percent" | "random-max-percent":
            share = whole(value, f"value with mode {mode}", 1)
            if share > 100:
                raise InvalidManifest(f"value with mode {mode} is {value!r}: give 1 to 100")
            return "percent", share
    raise InvalidManifest(
        f"mode is {mode!r}: give one, all, fixed, fixed-percent or random-max-percent"
    )


def _query(selector: Spec, namespace: str) -> PodQuery:
    """Return the query for a selector, whose default namespace is that of the experiment."""
    pods = selector.get("pods") or {}
    if pods:  # nothing else counts then
        names = tuple(str(name) for namespace in pods for name in _list_field(pods, namespace))
        return PodQuery(namespaces=tuple(map(str, pods)), names=names)
    labels = _pairs(selector, "labelSelectors")
    expressions = {"matchExpressions": _list_field(selector, "expressionSelectors")}
    try:
        labels += map(str, LabelSelector.from_object(expressions).requirements)
        query = PodQuery(
            namespaces=tuple(map(str, _list_field(selector, "namespaces") or (namespace,))),
            labels=",".join(labels),
            annotations=tuple(_pairs(selector, "annotationSelectors")),
            fields=",".join(_pairs(selector, "fieldSelectors")),
            phases=tuple(map(str, _list_field(selector, "podPhaseSelectors"))),
            nodes=tuple(map(str, _list_field(selector, "nodes"))),
            node_labels=",".join(_pairs(selector, "nodeSelectors")),
        )
        return PodQuery.parse(str(query))
    except (AttributeError, MalformedSelector, TypeError) as problem:
        raise InvalidManifest(f"selector: {problem}") from problem


def _list_field(selector: Spec, name: str) -> list[Any]:
    items = selector.get(name) or []
    if not isinstance(items, list):
        raise InvalidManifest(f"selector.{name} is {items!r}: give a list")
    return items


def _pairs(selector: Spec, name: str) -> list[str]:
    """Return the entries of a mapping as ``KEY=VALUE``, sorted by their keys."""
    mapping = selector.get(name) or {}
    if not isinstance(mapping, Mapping):
        raise InvalidManifest(f"selector.{name} is {mapping!r}: give names with their values")
    return [f"{key}={mapping[key]}" for key in sorted(mapping, key=str)]
