"""Pod queries, which select the nodes of a fault by their pods: ``@pod:default/app=web``.

``NAMESPACE,.../PODS?CONDITION=VALUE&...#NUMBER``, where all but the namespace are optional. PODS is
a label selector, as for ``kubectl get -l``, or names. NUMBER selects one of the nodes with such
pods, from 0. The conditions are the fields of `PodQuery`; values are escaped as in a URL.
"""

from collections.abc import Callable, Iterable, Mapping
from math import ceil
from typing import Any, Final, Self
from urllib.parse import parse_qsl, quote

import attrs

from kactors.api.errors import MalformedSelector
from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.interpreter import classes

#: Stands for the slashes of a query that is the host in an address, ``host/actor``.
SLASH: Final = "%2F"
#: A selector of labels has one of these, a name of a pod has none.
_SIGNS: Final = "=!("
#: Characters of values that need no escape: queries are read by people.
_PLAIN: Final = " =!,()/:*"
#: Fields by which pods can be selected. Source: ``toPodSelectableFields`` of Chaos Mesh.
_FIELDS: Final[Mapping[str, tuple[str, ...]]] = {
    name: tuple(name.split("."))
    for name in (
        "metadata.name",
        "metadata.namespace",
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "status.phase",
        "status.podIP",
        "status.nominatedNodeName",
    )
}


def _split_at_commas(text: str) -> tuple[str, ...]:
    return tuple(word for word in text.split(",") if word)


@classes.frozen(kw_only=True)
class PodQuery:
    """Conditions for pods, all of which must be met.

    Attributes:
        namespaces: the possible namespaces; ``*`` for any.
        names: the possible names; empty for any.
        labels: selector of its labels, as for ``kubectl get -l``.
        any_labels: labels ``KEY=VALUE`` of which the pod must have at least one; empty for any.
        annotations: ``KEY=VALUE`` that it must have, each.
        fields: selector of its fields, as for ``kubectl get --field-selector``.
        phases: the possible phases; ``!PHASE`` excludes one.
        nodes, node_labels: the names or the labels of the possible nodes.
        services: ``NAME`` of Services, of which one selects it.
        owners: ``KIND`` or ``KIND/NAME`` of the workload that it belongs to, in small letters.
        count, percent, percent_floor: the number of pods that are chosen: a number; a share of
            them,
            rounded up; or a share, rounded down, but at least one. All by default.
    """

    namespaces: tuple[str, ...] = ("default",)
    names: tuple[str, ...] = ()
    labels: str = ""
    any_labels: tuple[str, ...] = ()
    annotations: tuple[str, ...] = ()
    fields: str = ""
    phases: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    node_labels: str = ""
    services: tuple[str, ...] = ()
    owners: tuple[str, ...] = ()
    count: str = ""
    percent: str = ""
    percent_floor: str = ""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Return the query in a text, without its number.

        Raises:
            MalformedSelector: a selector or a condition in it is malformed.
        """
        namespaces, _, rest = text.replace(SLASH, "/").partition("/")
        pods, _, conditions = rest.partition("?")
        fields: dict[str, Any] = {"namespaces": _split_at_commas(namespaces) or ("default",)}
        for name, value in parse_qsl(conditions, keep_blank_values=True):
            if name not in _CONDITIONS:
                raise MalformedSelector(
                    f"{name!r} is not a condition: use {', '.join(_CONDITIONS)}"
                )
            if name in {"count", "percent", "percent_floor"} and not value.isdecimal():
                raise MalformedSelector(f"{name} is {value!r}: give a whole number")
            if name == "annotations":
                fields[name] = (*fields.get(name, ()), value)
            else:
                fields[name] = _split_at_commas(value) if name in _LISTS else value
        if any(sign in pods for sign in _SIGNS):
            fields["labels"] = pods
        elif pods:
            fields["names"] = _split_at_commas(pods)
        LabelSelector.parse(fields.get("labels", ""))
        LabelSelector.parse(fields.get("node_labels", ""))
        for name in FieldSelector.parse(fields.get("fields", "")).fields():
            if name not in _FIELDS:
                raise MalformedSelector(f"{name!r} cannot be selected: use {', '.join(_FIELDS)}")
        return cls(**fields)

    def __str__(self) -> str:
        pods = ",".join(self.names)
        parts: list[tuple[str, str]] = []
        for name in _CONDITIONS:
            value = getattr(self, name)
            if name == "labels" and not pods and any(sign in value for sign in _SIGNS):
                pods = value
            elif name == "annotations":
                parts += [(name, item) for item in value]
            elif value:
                parts.append((name, ",".join(value) if name in _LISTS else value))
        conditions = "&".join(f"{name}={quote(value, safe=_PLAIN)}" for name, value in parts)
        text = f"{','.join(self.namespaces)}/{pods}"
        if parts:
            text += f"?{conditions}"
        return text

    def pods_of(self, objects: Callable[[str], Iterable[Object]]) -> list[Object]:
        """Return the selected pods that have a node, the terminating and finished ones last.

        Args:
            objects: returns all objects of a resource, such as ``pods``.
        """
        allowed = set(self.nodes)
        if self.node_labels:
            selector = LabelSelector.parse(self.node_labels)
            allowed |= {
                name_of(node) for node in objects("nodes") if selector.matches(labels_of(node))
            }
        anywhere = not self.nodes and not self.node_labels
        selectors = [
            (namespace_of(service), LabelSelector.from_labels(field(service, "spec", "selector")))
            for service in (objects("services") if self.services else ())
            if name_of(service) in self.services
        ]
        matching = [
            pod
            for pod in objects("pods")
            if (node := _node_of(pod))
            and (anywhere or node in allowed)
            and self.matches(pod)
            and (not self.services or _is_selected(pod, selectors))
        ]
        # Otherwise a pod that was evicted, or deleted by an earlier fault, could take every fault.
        matching.sort(key=lambda pod: (is_terminal(pod), is_being_deleted(pod)))
        return matching[: self._count(len(matching))]

    def nodes_of(self, objects: Callable[[str], Iterable[Object]]) -> list[str]:
        """Return the nodes of the selected pods, each once; for the argument see `pods_of`."""
        return list(dict.fromkeys(map(_node_of, self.pods_of(objects))))

    def matches(self, pod: Object) -> bool:
        """Return whether a pod meets all conditions that do not depend on nodes or Services."""
        phase = str(field(pod, "status", "phase", default=""))
        included = [phase for phase in self.phases if not phase.startswith("!")]
        labels = labels_of(pod)
        return (
            (self.namespaces == ("*",) or namespace_of(pod) in self.namespaces)
            and (not self.names or name_of(pod) in self.names)
            and LabelSelector.parse(self.labels).matches(labels)
            and (
                not self.any_labels or any(map(_label_pairs(labels).__contains__, self.any_labels))
            )
            and all(map(_label_pairs(annotations_of(pod)).__contains__, self.annotations))
            and FieldSelector.parse(self.fields).matches(
                {name: str(field(pod, *path, default="")) for name, path in _FIELDS.items()}
            )
            and (not included or phase in included)
            and f"!{phase}" not in self.phases
            and (not self.owners or bool({*_owners_of(pod)} & {*self.owners}))
        )

    def _count(self, count: int) -> int:
        """Return how many of ``count`` pods are selected."""
        if self.percent_floor:
            return max(1, count * int(self.percent_floor) // 100)
        if self.percent:
            return ceil(count * int(self.percent) / 100)
        return int(self.count) if self.count else count


#: Fields that are written behind the question mark, and those of them that hold several values.
_CONDITIONS: Final = tuple(attribute.name for attribute in attrs.fields(PodQuery))[2:]
_LISTS: Final = tuple(
    attribute.name for attribute in attrs.fields(PodQuery) if isinstance(attribute.default, tuple)
)


def _node_of(pod: Object) -> str:
    return str(field(pod, "spec", "nodeName", default=""))


def _label_pairs(labels: Mapping[str, str]) -> set[str]:
    return {f"{key}={value}" for key, value in labels.items()}


def _is_selected(pod: Object, selectors: Iterable[tuple[str, LabelSelector]]) -> bool:
    """Return whether one of the Services' selectors matches a pod in its namespace."""
    return any(
        namespace == namespace_of(pod)
        and selector.requirements
        and selector.matches(labels_of(pod))
        for namespace, selector in selectors
    )


def workload_of(pod: Object) -> str:
    """Return the workload of a pod as ``kind/name``, such as ``deployment/web``."""
    return _owners_of(pod)[1]


def _owners_of(pod: Object) -> tuple[str, str]:
    """Return the kind of a pod's workload, and ``kind/name``."""
    owner = owner_of_controller(pod) or {}
    kind, name = str(owner.get("kind", "")).lower(), str(owner.get("name", ""))
    if kind == "replicaset":
        kind, name = "deployment", name.rpartition("-")[0]
    return kind, f"{kind}/{name}"
