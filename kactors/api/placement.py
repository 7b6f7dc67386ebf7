"""Placement of pods: node selectors, node affinity, pod affinity terms, taints and tolerations.

Source: kubernetes staging/src/k8s.io/component-helpers/scheduling/corev1/helpers.go,
api/core/v1/toleration.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Final

from kactors.api.errors import MalformedSelector
from kactors.api.labels import LabelSelector, Requirement
from kactors.api.objects import Object, field
from kactors.interpreter import classes

_OPERATORS = {
    "In": "in",
    "NotIn": "notin",
    "Exists": "exists",
    "DoesNotExist": "!",
    "Gt": "gt",
    "Lt": "lt",
}


Parts = tuple[tuple[str, str, tuple[str, ...]], ...]


@classes.frozen
class NodeSelectorTerm:
    """Requirements for the labels and fields of a node, all of which must be met.

    Attributes:
        names: requirements on ``metadata.name``: In or NotIn with one value.
        error: why the term is malformed; such a term has no requirements.
    """

    expressions: tuple[Requirement, ...] = ()
    names: tuple[Requirement, ...] = ()
    error: str = ""

    @classmethod
    def from_object(cls, term: Object) -> "NodeSelectorTerm":
        """Return the term of a ``NodeSelectorTerm`` object.

        Raises:
            MalformedSelector: an operator is unknown, or has unsuitable values.
        """
        return _selector_term(
            _as_tuples(term.get("matchExpressions")), _as_tuples(term.get("matchFields"))
        )

    @classmethod
    def from_stored(cls, term: Object) -> "NodeSelectorTerm":
        """Like `from_object`, but a malformed term matches no node.

        Validation admits some malformed terms, such as ``Gt`` with a value that is no integer.
        """
        try:
            return cls.from_object(term)
        except MalformedSelector as problem:
            return cls(error=str(problem))

    @property
    def empty(self) -> bool:
        """Return whether there are no requirements; such a term matches no node."""
        return not self.expressions and not self.names

    def matches(self, labels: Mapping[str, str], name: str = "") -> bool:
        """Return whether a node with this name and these labels meets the requirements."""
        if self.empty:
            return False
        if not all(expression.matches(labels) for expression in self.expressions):
            return False
        fields = {"metadata.name": name}
        return all(name.matches(fields) for name in self.names)


@classes.frozen
class NodeSelector:
    """Terms of which at least one must match; without terms, no node matches. Hashable."""

    terms: tuple[NodeSelectorTerm, ...] = ()

    @classmethod
    def from_object(cls, selector: Object) -> "NodeSelector":
        """Return the selector of a ``NodeSelector`` object."""
        terms = selector.get("nodeSelectorTerms") or ()
        return cls(tuple(NodeSelectorTerm.from_stored(term) for term in terms))

    def matches(self, labels: Mapping[str, str], name: str = "") -> bool:
        """Return whether a node with this name and these labels matches a term."""
        return any(term.matches(labels, name) for term in self.terms)


@classes.frozen
class RequiredNodeAffinity:
    """The nodes that a pod requires: its ``nodeSelector``, and its required node affinity.

    Attributes:
        labels: the labels from ``spec.nodeSelector``.
        selector: the selector from ``spec.affinity``; ``None`` if the pod has none.
    """

    labels: LabelSelector
    selector: NodeSelector | None = None

    @classmethod
    def of_pod(cls, pod: Object) -> "RequiredNodeAffinity":
        """Return the node selector and the required node affinity of a pod."""
        spec: Object = pod.get("spec") or {}
        required = field(
            spec, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution"
        )
        selector = None if required is None else NodeSelector.from_object(required)
        return cls(LabelSelector.from_labels(spec.get("nodeSelector")), selector)

    def matches(self, labels: Mapping[str, str], name: str = "") -> bool:
        """Return whether a node with this name and these labels is allowed."""
        if not self.labels.matches(labels):
            return False
        return self.selector is None or self.selector.matches(labels, name)


@classes.frozen
class PreferredSchedulingTerms:
    """The nodes that a pod prefers: terms with weights, from 1 to 100."""

    terms: tuple[tuple[int, NodeSelectorTerm], ...] = ()
    #: Why terms are malformed; nodes cannot be scored then.
    error: str = ""

    @classmethod
    def of_pod(cls, pod: Object) -> "PreferredSchedulingTerms":
        """Return the preferred node affinity of ``pod``."""
        preferred: Iterable[Object] = field(
            pod,
            "spec",
            "affinity",
            "nodeAffinity",
            "preferredDuringSchedulingIgnoredDuringExecution",
            default=(),
        )
        terms = (
            (term.get("weight", 0), NodeSelectorTerm.from_stored(term.get("preference") or {}))
            for term in preferred
        )
        kept = [(weight, term) for weight, term in terms if weight and term != NodeSelectorTerm()]
        return cls(tuple(kept), "; ".join(term.error for _, term in kept if term.error))

    def score(self, labels: Mapping[str, str], name: str = "") -> int:
        """Return the sum of the weights of all terms that match a node."""
        return sum(weight for weight, term in self.terms if term.matches(labels, name))


def _as_tuples(expressions: Iterable[Object] | None) -> Parts:
    return tuple(
        (
            expression.get("key", ""),
            expression.get("operator", ""),
            tuple(expression.get("values") or ()),
        )
        for expression in expressions or ()
    )


@lru_cache(maxsize=16384)
def _selector_term(expressions: Parts, fields: Parts) -> NodeSelectorTerm:
    return NodeSelectorTerm(_label_requirements(expressions), _name_requirements(fields))


def _label_requirements(parts: Parts) -> tuple[Requirement, ...]:
    requirements = []
    for key, operator, values in parts:
        if operator not in _OPERATORS:
            raise MalformedSelector(f'"{operator}" is not a valid node selector operator')
        requirement = Requirement(key, _OPERATORS[operator], tuple(sorted({*values})))
        if errors := requirement.faults():
            raise MalformedSelector("; ".join(str(error) for error in errors), errors)
        requirements.append(requirement)
    return tuple(requirements)


def _name_requirements(parts: Parts) -> tuple[Requirement, ...]:
    requirements = []
    for key, operator, values in parts:
        if key != "metadata.name" or operator not in {"In", "NotIn"} or len(values) != 1:
            raise MalformedSelector(
                f"matchFields was given {key!r} {operator} with {len(values)} values; it takes "
                f"metadata.name, In or NotIn, and one value"
            )
        requirements.append(Requirement(key, _OPERATORS[operator], values))
    return tuple(requirements)


NO_SCHEDULE = "NoSchedule"
PREFER_NO_SCHEDULE = "PreferNoSchedule"
NO_EXECUTE = "NoExecute"
TO_BE_DELETED = "ToBeDeletedByClusterAutoscaler"
"""The key of the taint of nodes that the cluster autoscaler is about to delete."""


def tolerates(toleration: Object, taint: Object) -> bool:
    """Return whether a toleration tolerates a taint.

    An empty effect matches all effects; an empty key with ``Exists`` matches all keys.
    """
    effect = toleration.get("effect")
    if effect and effect != taint.get("effect"):
        return False
    key = toleration.get("key")
    if key and key != taint.get("key"):
        return False
    operator = toleration.get("operator") or "Equal"
    if operator == "Exists":
        return True
    # With Equal, an empty key is compared too: upstream refuses it in validation.
    return operator == "Equal" and (toleration.get("value") or "") == (taint.get("value") or "")


def selects_device(rule: Object, device: Object) -> bool:
    """Return whether a DeviceTaintRule applies to a ``driver``, ``pool`` and ``device``."""
    selector = rule["spec"].get("deviceSelector")
    # An empty selector selects all devices, and an absent one none.
    return selector is not None and all(device[name] == value for name, value in selector.items())


def hinders_scheduling(taint: Object) -> bool:
    """Return whether an untolerated taint prevents scheduling."""
    return taint.get("effect") in {NO_SCHEDULE, NO_EXECUTE}


def find_untolerated(
    taints: Iterable[Object],
    tolerations: Sequence[Object],
    include: Callable[[Object], bool] = hinders_scheduling,
) -> Object | None:
    """Return the first untolerated taint, considering only those that ``include`` accepts.

    By default only taints are considered that prevent a pod from being scheduled.
    """
    for taint in taints:
        if include(taint) and not any(tolerates(toleration, taint) for toleration in tolerations):
            return taint
    return None


_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"


def with_label_keys(spec: Object, labels: Mapping[str, str], *, new: bool = False) -> Object:
    """Return a pod's spec with ``matchLabelKeys`` merged into the selectors of its terms.

    If there is nothing to merge, the same object is returned.

    ``matchLabelKeys: [v]`` in a pod with the label ``v: 1`` means that others must have ``v: 1``,
    too, ``mismatchLabelKeys`` that they must not.

    Source: kubernetes pkg/registry/core/pod/strategy.go
    (``applyMatchLabelKeysAndMismatchLabelKeys``).

    Args:
        new: whether the pod is being created. Then all keys are merged, as upstream does, and
            validation rejects keys that the client has already merged; otherwise only missing ones
            are merged.
    """
    affinity: Object = spec.get("affinity") or {}
    if "podAffinity" not in affinity and "podAntiAffinity" not in affinity:
        return spec
    changed: Object = {}
    for kind in ("podAffinity", "podAntiAffinity"):
        terms = affinity.get(kind)
        merged = _affinity_with_label_keys(terms, labels, new=new) if terms else terms
        if merged is not terms:
            changed[kind] = merged
    return {**spec, "affinity": {**affinity, **changed}} if changed else spec


def with_spread_label_keys(spec: Object, labels: Mapping[str, str]) -> Object:
    """Return a new pod's spec with ``matchLabelKeys`` merged into its spread constraints.

    Source: kubernetes pkg/registry/core/pod/strategy.go (``mutateTopologySpreadConstraints``).
    """
    constraints = spec.get("topologySpreadConstraints") or []
    merged = [_term_with_label_keys(term, labels, new=True) for term in constraints]
    return spec if merged == constraints else {**spec, "topologySpreadConstraints": merged}


def _affinity_with_label_keys(kind: Object, labels: Mapping[str, str], *, new: bool) -> Object:
    required = kind.get(_REQUIRED) or ()
    preferred = kind.get(_PREFERRED) or ()
    terms = [_term_with_label_keys(term, labels, new=new) for term in required]
    weighted = [
        {
            **weighted,
            "podAffinityTerm": _term_with_label_keys(
                weighted.get("podAffinityTerm") or {}, labels, new=new
            ),
        }
        for weighted in preferred
    ]
    same = all(new is old for new, old in zip(terms, required, strict=True)) and all(
        new["podAffinityTerm"] is old.get("podAffinityTerm")
        for new, old in zip(weighted, preferred, strict=True)
    )
    if same:
        return kind
    changed = {**kind}
    if terms:
        changed[_REQUIRED] = terms
    if weighted:
        changed[_PREFERRED] = weighted
    return changed


def _term_with_label_keys(term: Object, labels: Mapping[str, str], *, new: bool) -> Object:
    selector = term.get("labelSelector")
    keys = [(key, "In") for key in term.get("matchLabelKeys") or ()]
    keys += [(key, "NotIn") for key in term.get("mismatchLabelKeys") or ()]
    if not keys or selector is None:
        return term
    before = selector.get("matchExpressions") or []
    # A key that was merged keeps its value, even if the pod's label has changed since.
    merged = [] if new else [(other.get("key"), other.get("operator")) for other in before]
    added = [
        {"key": key, "operator": operator, "values": [labels[key]]}
        for key, operator in keys
        if key in labels and (key, operator) not in merged
    ]
    if not added:
        return term
    return {**term, "labelSelector": {**selector, "matchExpressions": [*before, *added]}}
