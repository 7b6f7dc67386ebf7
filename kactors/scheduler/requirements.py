"""The requirements of pods for nodes, parsed once for all pods with equal specs.

The thousands of pods of one Deployment differ in little but their names. So the part of the spec
that matters for scheduling is parsed once, and shared by all of them. A `Requirements` object is
also the pod's *signature*: two pods with the same one get the same results from all filters and
scores that depend only on the pod's spec and the node.

Source: kubernetes pkg/scheduler/framework/plugins/podtopologyspread/common.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import attrs
import msgpack

from kactors.api.labels import NOTHING, LabelSelector
from kactors.api.objects import Object
from kactors.api.placement import PreferredSchedulingTerms, RequiredNodeAffinity
from kactors.api.pods import RESTART_ALL, HostPort, host_ports
from kactors.interpreter import classes
from kactors.scheduler.resources import Resources, Scored, images_of_pod, pod_requests

# Terms of pod affinity and anti-affinity: near which other pods, in which sense of near.
#
# Source: kubernetes staging/src/k8s.io/kube-scheduler/framework/types.go (``AffinityTerm``).


NamespaceLabels = Callable[[str], Mapping[str, str]]
"""Returns the labels of a namespace."""


@classes.frozen
class AffinityTerm:
    """A pod affinity term, with the namespace of its pod.

    Attributes:
        topology_key: the node label whose equal values mean *near*.
        namespaces: the namespaces to look in, sorted.
    """

    topology_key: str
    selector: LabelSelector
    namespaces: tuple[str, ...]
    namespace_selector: LabelSelector = NOTHING

    def matches(
        self, namespace: str, labels: Mapping[str, str], labels_of: NamespaceLabels
    ) -> bool:
        """Return whether the term selects a pod with this namespace and these labels."""
        if namespace not in self.namespaces:
            selector = self.namespace_selector
            if selector is NOTHING or not selector.matches(labels_of(namespace)):
                return False
        return self.selector.matches(labels)


@classes.frozen
class WeightedTerm:
    """A preferred pod affinity term, with its weight.

    Attributes:
        weight: 1 to 100.
        term: the preferred or avoided term.
    """

    weight: int
    term: AffinityTerm


def required_terms(affinity: Object | None, namespace: str) -> tuple[AffinityTerm, ...]:
    """Read ``requiredDuringSchedulingIgnoredDuringExecution``."""
    terms = (affinity or {}).get("requiredDuringSchedulingIgnoredDuringExecution") or ()
    return tuple(_term(term, namespace) for term in terms)


def preferred_terms(affinity: Object | None, namespace: str) -> tuple[WeightedTerm, ...]:
    """Read ``preferredDuringSchedulingIgnoredDuringExecution``."""
    terms = (affinity or {}).get("preferredDuringSchedulingIgnoredDuringExecution") or ()
    return tuple(
        WeightedTerm(term.get("weight", 0), _term(term.get("podAffinityTerm") or {}, namespace))
        for term in terms
    )


def _term(term: Object, namespace: str) -> AffinityTerm:
    """Parse a term; its default namespace is the pod's own."""
    namespace_selector = term.get("namespaceSelector")
    namespaces = tuple(sorted(term.get("namespaces") or ()))
    if not namespaces and namespace_selector is None:
        namespaces = (namespace,)
    return AffinityTerm(
        topology_key=term.get("topologyKey", ""),
        selector=LabelSelector.from_object(term.get("labelSelector")),
        namespaces=namespaces,
        namespace_selector=LabelSelector.from_object(namespace_selector),
    )


HOSTNAME = "kubernetes.io/hostname"
ZONE = "topology.kubernetes.io/zone"


@classes.frozen(eq=False, kw_only=True)
class SpreadConstraint:
    """A topology spread constraint from a pod's spec or the defaults.

    Attributes:
        topology_key: nodes with equal values of this label are one domain.
        max_skew: the number of pods by which a domain may exceed the emptiest one.
        hard: ``DoNotSchedule`` rather than ``ScheduleAnyway``.
        min_domains: the least number of domains; with fewer, the emptiest one counts as empty.
        selector: the selector of the counted pods, as an object; None for no pods.
        match_label_keys: labels whose values must be those of the pod itself.
        honour_affinity: count only nodes that the pod's node affinity allows.
        honour_taints: count only nodes whose taints the pod tolerates.
    """

    topology_key: str
    max_skew: int
    hard: bool
    min_domains: int = 1
    selector: Object | None = None
    match_label_keys: tuple[str, ...] = ()
    honour_affinity: bool = True
    honour_taints: bool = False

    def selector_for(self, labels: Mapping[str, str]) -> LabelSelector:
        """Return the selector of the counted pods, for a pod with these labels."""
        if self.selector is None or not self.match_label_keys:
            return LabelSelector.from_object(self.selector)
        merged = dict(self.selector)
        own = [
            {"key": key, "operator": "In", "values": [labels[key]]}
            for key in self.match_label_keys
            if key in labels
        ]
        if own:
            merged["matchExpressions"] = [*(merged.get("matchExpressions") or ()), *own]
        return LabelSelector.from_object(merged)


#: Upstream's defaults for pods of Services and workloads without constraints of their own.
SYSTEM_DEFAULTS = (
    SpreadConstraint(topology_key=HOSTNAME, max_skew=3, hard=False),
    SpreadConstraint(topology_key=ZONE, max_skew=5, hard=False),
)


def constraints_of(spec: Object) -> tuple[SpreadConstraint, ...]:
    """Read ``spec.topologySpreadConstraints`` of a pod."""
    return tuple(_spread_constraints(spec.get("topologySpreadConstraints") or ()))


def _spread_constraints(constraints: Iterable[Object]) -> Iterable[SpreadConstraint]:
    for constraint in constraints:
        yield SpreadConstraint(
            topology_key=constraint["topologyKey"],
            max_skew=constraint["maxSkew"],
            hard=constraint["whenUnsatisfiable"] == "DoNotSchedule",
            min_domains=constraint.get("minDomains") or 1,
            selector=constraint.get("labelSelector"),
            match_label_keys=tuple(constraint.get("matchLabelKeys") or ()),
            honour_affinity=constraint.get("nodeAffinityPolicy", "Honor") == "Honor",
            honour_taints=constraint.get("nodeTaintsPolicy", "Ignore") == "Honor",
        )


#: Maximum cached sets of requirements; the cache is cleared beyond it.
REMEMBERED_COUNT_MAX = 10_000


@classes.frozen(eq=False, kw_only=True)
class Requirements:
    """The requirements of a pod; equal ones share one object, and are compared by identity.

    Attributes:
        requests: the requests that filters compare.
        scored_cpu_milli, scored_memory_bytes: the requests for scores, which include defaults.
        alone: what NodeResourcesFit's score counts for the pod that is being scheduled.
        features: the features that the kubelet must declare.
        host_ports: the host ports of its containers.
        images: image names in normal form, one for each container and image volume that has one.
        image_sources: the number of containers, init containers and image volumes.
        required_nodes: node selector and required node affinity.
        preferred_nodes: preferred node affinity.
        tolerations: as in the spec.
        affinity, anti_affinity: required terms.
        preferred_affinity, preferred_anti_affinity: preferences.
        spread: the pod's own topology spread constraints.
        priority: the larger the more important.
        preempts: whether the pod may preempt others.
        gates: names of its scheduling gates.
        on_node: equal for pods with equal requirements on a node and what it has. Extended
            resources, other pods, the queue and preemption are left out.
        has_affinity: whether the pod has any term of pod affinity or anti-affinity.
    """

    requests: Resources
    scored_cpu_milli: int
    scored_memory_bytes: int
    alone: Scored = attrs.field()
    features: frozenset[str] = frozenset()
    host_ports: tuple[HostPort, ...]
    images: tuple[str, ...]
    image_sources: int
    required_nodes: RequiredNodeAffinity
    preferred_nodes: PreferredSchedulingTerms
    tolerations: tuple[Object, ...]
    affinity: tuple[AffinityTerm, ...]
    anti_affinity: tuple[AffinityTerm, ...]
    preferred_affinity: tuple[WeightedTerm, ...]
    preferred_anti_affinity: tuple[WeightedTerm, ...]
    spread: tuple[SpreadConstraint, ...]
    priority: int
    preempts: bool
    scheduler_name: str
    gates: tuple[str, ...]
    on_node: str
    has_affinity: bool = attrs.field(init=False)

    @alone.default
    def _default_scored_alone(self) -> Scored:
        return Scored(self.scored_cpu_milli, self.scored_memory_bytes)

    @has_affinity.default
    def _has_affinity(self) -> bool:
        return bool(
            self.affinity
            or self.anti_affinity
            or self.preferred_affinity
            or self.preferred_anti_affinity
        )


_remembered: dict[bytes, Requirements] = {}


class _Last:
    """A cache of the last spec, because pods of one template often follow each other."""

    spec: Object | None = None
    images: Sequence[Object] = ()
    namespace = ""
    found: Requirements | None = None


def requirements_of(spec: Object, namespace: str) -> Requirements:
    """Return the requirements in a pod's spec; the same object for equal requirements."""
    last = _Last.found
    # To see that two specs are equal is faster than to pack what matters of one. Pods of one
    # StatefulSet differ in their volumes, of which only images matter.
    volumes = spec.get("volumes")
    images: Sequence[Object] = ()
    if volumes:
        images = _image_volumes(volumes)
        spec = {**spec, "volumes": None}
    same = spec == _Last.spec and images == _Last.images and namespace == _Last.namespace
    if last is not None and same:
        return last
    requirements = _found(spec, namespace, images)
    _Last.spec, _Last.images, _Last.namespace, _Last.found = spec, images, namespace, requirements
    return requirements


def _found(spec: Object, namespace: str, images: Sequence[Object]) -> Requirements:
    """Return the cached requirements of an equal spec, or parse them."""
    key = _key_of(spec, namespace, images)
    requirements = _remembered.get(key)
    if requirements is None:
        if len(_remembered) >= REMEMBERED_COUNT_MAX:
            _remembered.clear()
        requirements = _remembered[key] = _parse_requirements(spec, namespace, images)
    return requirements


_FIELDS = (
    "affinity",
    "hostNetwork",
    "hostUsers",
    "nodeSelector",
    "overhead",
    "preemptionPolicy",
    "priority",
    "resources",
    "schedulerName",
    "schedulingGates",
    "tolerations",
    "topologySpreadConstraints",
)
_CONTAINER_FIELDS = ("image", "ports", "resources", "restartPolicy", "restartPolicyRules")


def _key_of(spec: Object, namespace: str, images: Sequence[Object]) -> bytes:
    """Return a key for the parts of a spec that `_parse_requirements` uses.

    The namespace matters only for terms that refer to the pod's own namespace.
    """
    affinity = spec.get("affinity")
    parts: list[Any] = [spec.get(field) for field in _FIELDS]
    parts.append(namespace if affinity else None)
    parts.extend(
        [
            [container.get(field) for field in _CONTAINER_FIELDS]
            for container in spec.get(field) or ()
        ]
        for field in ("containers", "initContainers")
    )
    if images:
        parts.append(images)
    packed: bytes = msgpack.packb(parts)
    return packed


def _parse_requirements(
    spec: Object, namespace: str, image_volumes: Sequence[Object]
) -> Requirements:
    affinity = spec.get("affinity") or {}
    requests, scored, alone = pod_requests(spec)
    containers = (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))
    image_sources = (*containers, *image_volumes)
    ports, images = host_ports(spec), images_of_pod(image_sources)
    near, apart = affinity.get("podAffinity"), affinity.get("podAntiAffinity")
    return Requirements(
        requests=requests,
        scored_cpu_milli=scored.cpu_milli,
        scored_memory_bytes=scored.memory_bytes,
        alone=alone,
        features=(features := required_features(spec)),
        host_ports=ports,
        images=images,
        image_sources=len(image_sources),
        required_nodes=RequiredNodeAffinity.of_pod({"spec": spec}),
        preferred_nodes=PreferredSchedulingTerms.of_pod({"spec": spec}),
        tolerations=tuple(spec.get("tolerations") or ()),
        affinity=required_terms(near, namespace),
        anti_affinity=required_terms(apart, namespace),
        preferred_affinity=preferred_terms(near, namespace),
        preferred_anti_affinity=preferred_terms(apart, namespace),
        spread=constraints_of(spec),
        priority=spec.get("priority") or 0,
        preempts=spec.get("preemptionPolicy") != "Never",
        scheduler_name=spec.get("schedulerName") or "default-scheduler",
        gates=tuple(gate["name"] for gate in spec.get("schedulingGates") or ()),
        on_node=repr(
            (
                requests.cpu_milli,
                requests.memory_bytes,
                requests.ephemeral_bytes,
                scored,
                alone,
                sorted(features),
                ports,
                images,
                len(image_sources),
                affinity.get("nodeAffinity"),
                spec.get("nodeSelector"),
                spec.get("tolerations"),
            )
        ),
    )


def _image_volumes(volumes: Iterable[Object]) -> list[Object]:
    """Return the image volumes of a pod, in the form of containers."""
    references = (volume["image"].get("reference") for volume in volumes if volume.get("image"))
    return [{"image": name} for name in references if name]


RESTARTS_ALL_CONTAINERS = "RestartAllContainersOnContainerExits"
USER_NAMESPACES_ON_HOST_NETWORK = "UserNamespacesHostNetworkSupport"


def required_features(spec: Object) -> frozenset[str]:
    """Return the features that a node must declare for a pod with this spec.

    Source: kubernetes staging/src/k8s.io/component-helpers/nodedeclaredfeatures/features.
    """
    features = []
    containers = (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))
    if any(
        rule.get("action") == RESTART_ALL
        for container in containers
        for rule in container.get("restartPolicyRules") or ()
    ):
        features.append(RESTARTS_ALL_CONTAINERS)
    if spec.get("hostNetwork") and spec.get("hostUsers") is False:
        features.append(USER_NAMESPACES_ON_HOST_NETWORK)
    return frozenset(features)
