"""An application's manifests, and the tools with which operators change them."""

from collections.abc import Container
from random import Random  # noqa: TID251
from typing import Any, Final

import yaml

Json = dict[str, Any]

WORKLOADS: Final = ("Deployment", "StatefulSet")
#: The keys under which a pod refers to an object of each kind.
_REFERENCES: Final = {
    "ConfigMap": ("configMap", "configMapRef", "configMapKeyRef"),
    "Secret": ("secret", "secretRef", "secretKeyRef"),
}


class _Dumper(yaml.SafeDumper):
    """Writes a shared value out in each place, as an author would, instead of an anchor."""

    def ignore_aliases(self, data: object) -> bool:  # noqa: ARG002
        return True


class Application:
    """The objects of a release in one namespace, and the workload that is to change.

    Attributes:
        spec: the workload's specification.
        pod: the specification of its pods.
        container: their first container.
        services: the Services that select these pods and have an address of their own.
    """

    def __init__(self, objects: list[Json], workload: Json) -> None:
        self.objects = objects
        self.workload = workload
        self.name: str = self.workload["metadata"]["name"]
        self.spec: Json = self.workload["spec"]
        self.labels: Json = self.spec["template"]["metadata"]["labels"]
        self.pod: Json = self.spec["template"]["spec"]
        self.container: Json = self.pod["containers"][0]
        self.services = [
            service
            for service in self.of("Service")
            if self.matches(service["spec"].get("selector"))
            and service["spec"].get("clusterIP") != "None"
        ]
        self.autoscalers = [
            autoscaler
            for autoscaler in self.of("HorizontalPodAutoscaler")
            if autoscaler["spec"]["scaleTargetRef"]["name"] == self.name
        ]

    @property
    def replicas(self) -> int:
        """The least number of pods that the workload has."""
        minimums = [autoscaler["spec"].get("minReplicas", 1) for autoscaler in self.autoscalers]
        return min(minimums, default=self.spec.get("replicas", 1))

    def of(self, *kinds: str) -> list[Json]:
        """Return the objects of these kinds."""
        return [item for item in self.objects if item["kind"] in kinds]

    def named(self, kind: str) -> dict[str, Json]:
        """Return the objects of a kind by their names."""
        return {item["metadata"]["name"]: item for item in self.of(kind)}

    def matches(self, labels: Json | None) -> bool:
        """Tell whether there are labels, and the workload's pods have all of them."""
        return bool(labels) and labels.items() <= self.labels.items()

    def add(self, version: str, kind: str, name: str, **fields: Any) -> None:
        """Add an object in the workload's namespace."""
        metadata = {"name": name}
        if namespace := self.workload["metadata"].get("namespace"):
            metadata["namespace"] = namespace
        self.objects.append({"apiVersion": version, "kind": kind, "metadata": metadata, **fields})

    def references(self, kind: str) -> list[Json]:
        """Return the pod's required references to the release's own objects of a kind."""
        return [
            reference
            for reference in references(self.pod, kind)
            if name_in(reference) in self.named(kind) and not reference.get("optional")
        ]

    def rename_port(self, *, targeted: bool) -> None:
        """Rename a port wherever it is used, if Services do, or do not, target it by name."""
        ports = [port for port in self.container.get("ports") or [] if "name" in port]
        if not ports:
            return
        old = ports[0]["name"]
        targets = [
            port
            for service in self.of("Service")
            if self.matches(service["spec"].get("selector"))
            for port in service["spec"].get("ports") or []
            if port.get("targetPort") == old
        ]
        if bool(targets) != targeted or old in find(self.of("NetworkPolicy", "PodMonitor"), "port"):
            return
        ports[0]["name"] = "main"
        for target in targets:
            target["targetPort"] = "main"
        for action in find(self.container, "httpGet", "tcpSocket"):
            if action["port"] == old:
                action["port"] = "main"

    def text(self) -> str:
        """Return the objects as one manifest."""
        return yaml.dump_all(self.objects, Dumper=_Dumper, sort_keys=False)


def find(tree: Any, *keys: str) -> list[Any]:
    """Return the values of these keys at any depth, except for null."""
    if isinstance(tree, dict):
        found = [tree[key] for key in keys if tree.get(key) is not None]
        return found + find([value for key, value in tree.items() if key not in keys], *keys)
    if isinstance(tree, list):
        return [value for item in tree for value in find(item, *keys)]
    return []


def references(tree: Any, kind: str) -> list[Json]:
    """Return all references to a ConfigMap, or to a Secret."""
    return [value for value in find(tree, *_REFERENCES[kind]) if isinstance(value, dict)]


def name_in(reference: Json) -> str:
    """Return the name in a reference, for which a Secret's volume has a key of its own."""
    return reference.get("name") or reference["secretName"]


def ensure(holder: Json, key: str, empty: Any) -> Any:
    """Act as `dict.setdefault`, but also replace null, which charts often render."""
    if holder.get(key) is None:
        holder[key] = empty
    return holder[key]


def mistype(rng: Random, holders: list[Json], key: str, taken: Container[Any] = ()) -> None:
    """In one of the holders, make a number slightly larger, or drop or double a letter.

    Args:
        taken: values that mean something else, and so would not certainly be a mistake.
    """
    if not (holders := [holder for holder in holders if key in holder]):
        return
    holder = rng.choice(holders)
    old = holder[key]
    if isinstance(old, int):
        typos: list[Any] = [old + 1, old + 10]
    else:
        letters = [at for at, letter in enumerate(old) if letter.isalpha()]
        typos = [old[:at] + old[at] * times + old[at + 1 :] for at in letters for times in (0, 2)]
    if typos := [typo for typo in typos if typo and typo not in taken]:
        holder[key] = rng.choice(typos)
