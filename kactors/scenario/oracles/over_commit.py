"""The oracle for resources: no node is over-committed."""

from collections import Counter
from typing import ClassVar

import attrs

from kactors.api.meta import uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.interpreter import classes
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.ground_truth import Change
from kactors.scheduler.resources import Resources, pod_requests, resources_of


@classes.define
class _Load:
    """The requests of a node's pods: in all, and by the uid of each pod."""

    amounts: Counter[str] = attrs.field(factory=Counter)
    pods: dict[str, dict[str, int]] = attrs.field(factory=dict)


def _amounts_by_name(resources: Resources) -> dict[str, int]:
    return {
        "cpu": resources.cpu_milli,
        "memory": resources.memory_bytes,
        "ephemeral-storage": resources.ephemeral_bytes,
        **resources.scalars,
    }


class OverCommit(Oracle):
    """No pod is placed on a node that has too little left of a resource that the pod requests.

    Ended pods request nothing, including those that a kubelet has refused (``OutOfcpu``). A resize
    is no placement: the kubelet defers it. Catches k8s#137308: a new leader that has not seen the
    last bindings of the old one.
    """

    name: ClassVar[str] = "over-commit"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        self._loads: dict[str, _Load] = {}
        self._reported: dict[str, None] = {}
        scene.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        if change.resource != "pods":
            return
        if change.before and change.after and _demand(change.before) == _demand(change.after):
            return  # as for most changes of a status
        was_placed = change.before is not None and self._remove_pod(change.before)
        pod = change.after
        if pod is None or not (node := field(pod, "spec", "nodeName")) or is_terminal(pod):
            return
        load = self._loads.setdefault(node, _Load())
        load.pods[uid_of(pod)] = _requests_of(pod)
        load.amounts.update(load.pods[uid_of(pod)])
        if not was_placed:
            self._check_node(node, load, pod)

    def _remove_pod(self, pod: Object) -> bool:
        """Give the room of a pod back; return whether it had any."""
        load = self._loads.get(field(pod, "spec", "nodeName", default=""))
        if load is None or uid_of(pod) not in load.pods:
            return False
        load.amounts.subtract(load.pods.pop(uid_of(pod)))
        return True

    def _check_node(self, node: str, load: _Load, pod: Object) -> None:
        node_object = self.scene.truth.get("nodes", "", node)
        if node_object is None or node in self._reported:
            return
        room = resources_of(field(node_object, "status", "allocatable", default={}))
        asked, has = load.amounts, {**_amounts_by_name(room), "pods": room.pods}
        over = [name for name in load.pods[uid_of(pod)] if asked[name] > has.get(name, 0)]
        if over:
            self._reported[node] = None
            texts = " and ".join(
                f"{_shown(name, asked[name])}, but the node has {_shown(name, has.get(name, 0))}"
                for name in over
            )
            last = field(pod, "metadata", "name")
            self.object_to(
                "a node is over-committed",
                f"Node {node} got more pods than fit: its {len(load.pods)} pods need {texts}; "
                f"the last one, pod {last}, should have gone elsewhere",
            )


def _requests_of(pod: Object) -> dict[str, int]:
    """Return what a pod takes from its node; devices of a ResourceClaim are not the node's."""
    mappings = field(pod, "status", "extendedResourceClaimStatus", "requestMappings", default=())
    claimed = {mapping.get("resourceName") for mapping in mappings}
    amounts = {**_amounts_by_name(pod_requests(pod["spec"])[0]), "pods": 1}
    return {name: amount for name, amount in amounts.items() if amount and name not in claimed}


def _demand(pod: Object) -> tuple[object, ...]:
    """Return all that decides about a pod's load on a node."""
    return uid_of(pod), is_terminal(pod), pod["spec"]


def _shown(resource: str, amount: int) -> str:
    """Return an amount with its unit."""
    match resource:
        case "cpu":
            return f"{amount / 1000:g} CPUs"
        case "memory" | "ephemeral-storage":
            return f"{amount / 2**20:,.0f} Mi of {resource}"
        case _:
            return f"{amount} {resource}"
