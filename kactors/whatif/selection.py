"""Finds nodes and pods by the names and labels on the command line."""

from typing import Final

from kactors.api.dumps.dump import Dump
from kactors.api.dumps.errors import UnknownObject
from kactors.api.meta import labels_of, name_of, namespace_of, owner_of_controller
from kactors.api.objects import Object
lazy from kactors.controllers.endpointslice.zone_hints import CONTROL_PLANE_LABELS
lazy from kactors.whatif.budgets import movable_pods

_SHORT: Final = {
    "zone": "topology.kubernetes.io/zone",
    "region": "topology.kubernetes.io/region",
    "node": "kubernetes.io/hostname",
    "instance-type": "node.kubernetes.io/instance-type",
}


def is_master(node: Object) -> bool:
    """Return whether a node runs the control plane."""
    return any(label in labels_of(node) for label in CONTROL_PLANE_LABELS)


def workload_of(pod: Object) -> str:
    """Return the controller of a pod, or else the pod itself, as ``namespace/name``."""
    return f"{namespace_of(pod)}/{(owner_of_controller(pod) or pod['metadata'])['name']}"


def nodes_of(dump: Dump, selector: str) -> list[str]:
    """Return the selected nodes: the name of a node or of a zone, or any label with its value.

    Raises:
        UnknownObject: no node matches; the message names the existing ones.
    """
    names = [name_of(node) for node in dump.nodes]
    if selector in names:
        return [selector]
    if any(labels_of(node).get(_SHORT["zone"]) == selector for node in dump.nodes):
        selector = f"zone={selector}"
    key, equals, value = selector.partition("=")
    key = _SHORT.get(key, key)
    matching = [name_of(node) for node in dump.nodes if labels_of(node).get(key) == value]
    if matching and equals:
        return matching
    values = sorted({labels_of(node).get(key, "") for node in dump.nodes} - {""})
    there = f"its values are {', '.join(values[:10])}" if values else "no node has this label"
    if not equals:
        there = f"there are {', '.join(names[:10])}{', ...' if len(names) > 10 else ''}"
    raise UnknownObject(f"no node is {selector!r}: {there}")


def pods_on(dump: Dump, selector: str) -> list[Object]:
    """Return the movable pods on the selected nodes; see `nodes_of`."""
    nodes = set(nodes_of(dump, selector))
    return [pod for pod in movable_pods(dump) if pod["spec"].get("nodeName") in nodes]


def find_pod(dump: Dump, named: str, namespace: str = "") -> Object:
    """Return the selected pod: ``web-7``, ``pod/web-7`` or ``shop/web-7``.

    Args:
        named: the text.
        namespace: the namespace for a name without one; any if empty.

    Raises:
        UnknownObject: there is none, or there are several.
    """
    name = named
    for prefix in ("pods/", "pod/", "po/"):
        name = name.removeprefix(prefix)
    qualifier, slash, short = name.rpartition("/")
    wanted_namespace = qualifier if slash else namespace
    matches = [
        pod
        for pod in dump.of("Pod")
        if name_of(pod) == short and (not wanted_namespace or namespace_of(pod) == wanted_namespace)
    ]
    if len(matches) > 1:
        places = ", ".join(f"{namespace_of(pod)}/{short}" for pod in matches[:5])
        raise UnknownObject(f"{named!r} is the name of several pods: give one of {places}")
    if matches:
        return matches[0]
    near = [pod for pod in dump.of("Pod") if name_of(pod).startswith(short)][:3]
    like = ", ".join(f"{namespace_of(pod)}/{name_of(pod)}" for pod in near)
    hint = f"did you mean {like}?" if like else "name one as NAMESPACE/NAME"
    wanted_namespace = (
        f" in namespace {wanted_namespace!r}" if wanted_namespace and not slash else ""
    )
    raise UnknownObject(f"the dump has no pod {named!r}{wanted_namespace}: {hint}")
