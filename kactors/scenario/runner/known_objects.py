"""The names of all objects that a run has had, to tell whether a goal or step means any of them."""

from collections import defaultdict
from collections.abc import Iterable
from difflib import get_close_matches
from typing import Final

from kactors.api.meta import kind_of, labels_of, owner_of_controller
from kactors.api.pods import all_containers
lazy from kactors.api.registry import REGISTRY
lazy from kactors.scenario.runner.ground_truth import Change, Name

WORKLOADS: Final = ("deployments", "statefulsets", "daemonsets", "replicasets")
"""The resources of workloads with replicas, in the order in which a name is looked up."""

#: The resources after whose objects pods are named.
_POD_OWNERS: Final = ("deployments", "statefulsets", "daemonsets", "jobs", "cronjobs")
#: Those of them whose name alone selects only their own pods. A CronJob's pods belong to its Jobs.
_NAMED_OWNERS: Final = _POD_OWNERS[:-1]


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Return a suggestion to append to a message about an unknown name; empty if none is close."""
    close = get_close_matches(name, [other for other in known if other != name], n=1)
    return f"; did you mean `{close[0]}`?" if close else ""


def with_remedy(unmatched: str, part: str) -> str:
    """Add general advice to the description of something that never existed, if it has none.

    Args:
        unmatched: the description. Advice of its own, as from `did_you_mean`, follows a semicolon.
        part: the part of the scenario that has named it: "goal" or "step".

    Example:
        >>> with_remedy("no Job `backup`", "goal")
        'no Job `backup`; check the names and the namespace in the goal'
    """
    if "; " in unmatched:
        return unmatched
    return f"{unmatched}; check the names and the namespace in the {part}"


class KnownObjects:
    """Remembers the name of every object so far, including those that were deleted since.

    Attributes:
        images: the images that the containers of pods have named, each with a namespace of them.
        pod_labels: the labels that pods have had, as ``KEY=VALUE``.
    """

    def __init__(self) -> None:
        self.images: dict[str, str] = {}
        self.pod_labels: dict[str, None] = {}
        self._names: dict[str, dict[Name, None]] = defaultdict(dict)
        self._workloads: dict[Name, str] = {}  # of each pod, as ``deployment/web``
        self._workload_names: set[Name] = set()
        self._kinds = {resource.plural: resource.kind for resource in REGISTRY}

    def add(self, change: Change) -> None:
        """Record the object of a change."""
        obj, before = change.after, change.before
        if obj is None:
            return
        if before is None:
            self._names[change.resource][change.namespace, change.name] = None
            self._kinds.setdefault(change.resource, kind_of(obj))
            if change.resource in _NAMED_OWNERS:
                self._workload_names.add((change.namespace, change.name))
        if change.resource == "pods":
            for container in all_containers(obj):
                self.images.setdefault(container["image"], change.namespace)
            if before is None or labels_of(before) != labels_of(obj):
                self.pod_labels |= dict.fromkeys(map("=".join, labels_of(obj).items()))
            if owner := owner_of_controller(obj):
                name = owner["name"].removesuffix(f"-{labels_of(obj).get('pod-template-hash')}")
                kind = owner["kind"].lower() if name == owner["name"] else "deployment"
                self._workloads[change.namespace, change.name] = f"{kind}/{name}"
                self._workload_names.add((change.namespace, name))

    def selects(self, prefix: str, pod: Name) -> bool:
        """Return whether a goal's prefix is the workload of a pod, or else begins its name.

        The name of a workload selects only its own pods: ``db`` leaves out those of ``db-replica``.
        """
        workload = self._workloads.get(pod, "")
        if (pod[0], prefix) in self._workload_names and pod in self._names["pods"]:
            return workload.endswith(f"/{prefix}") or pod[1] == prefix
        return pod[1].startswith(prefix) or workload == prefix

    def ambiguity(self, namespace: str, prefix: str) -> str:
        """Describe a prefix that is the name of several workloads, which differ in their kinds."""
        pods = (pod for pod in self._workloads if pod[0] == namespace and self.selects(prefix, pod))
        workloads = sorted({self._workloads[pod] for pod in pods})
        if (namespace, prefix) not in self._workload_names or len(workloads) < 2:
            return ""
        advice = f"write `{workloads[0]}` for one alone, or `{prefix}-` for all that begin so"
        return f"counts the pods of {' and '.join(workloads)}: {advice}"

    def names(self, resource: str) -> Iterable[Name]:
        """Return the namespaces and names that the objects of a resource have had."""
        # Steps name a custom resource with its group, which the store needs only for a clash.
        return self._names.get(resource) or self._names.get(resource.partition(".")[0], {})

    def never_existed(self, resource: str | tuple[str, ...], namespace: str, name: str) -> str:
        """Describe an object that the run has never had, with a similar one; empty if it had it.

        Args:
            resource: the plural name of its kind, or several that it may have.
            namespace: ignored for kinds without namespaces.
            name: empty for any object in the namespace.
        """
        resources = (resource,) if isinstance(resource, str) else resource
        known = [pair for plural in resources for pair in self.names(plural)]
        named = [its_namespace for its_namespace, other in known if name in ("", other)]
        if namespace in named or "" in named:
            return ""
        kind = self._kinds.get(resources[0].partition(".")[0], resources[0])
        text = f"no {kind} `{name}`" if name else f"no {kind}"
        if named:
            place = f"in namespace `{namespace}`" if namespace else "without a namespace"
            return f"{text} {place}; did you mean namespace `{named[0]}`?"
        return text + did_you_mean(name, (other for _, other in known))

    def no_pod_named(self, namespace: str, prefix: str, pods: Iterable[Name] | None = None) -> str:
        """Describe a prefix with which no pod's name has begun; empty if one has.

        Args:
            pods: the pods to search; by default all that the run has had.
        """
        known = self.names("pods") if pods is None else pods
        namespaces = [pod[0] for pod in known if self.selects(prefix, pod)]
        if namespace in namespaces:
            return ""
        text = f"no pod whose name begins with `{prefix}`" if prefix else "no pod"
        if namespaces and prefix:
            return f"{text} in namespace `{namespace}`; did you mean namespace `{namespaces[0]}`?"
        if not prefix:
            return f"{text} in namespace `{namespace}`"
        owners = [name for resource in _POD_OWNERS for _, name in self.names(resource)]
        if prefix.rstrip("-") in owners:
            return text
        pod_names = (name for _, name in self.names("pods"))
        return text + (did_you_mean(prefix, owners) or did_you_mean(prefix, pod_names))
