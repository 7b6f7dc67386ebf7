"""The oracle for resources: no node is over-committed."""

from collections import Counter
from typing import ClassVar

import attrs

from kactors import classes
from kactors.api.meta import uid_of
from kactors.api.objects import Object, field
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.ground_truth import Change
from kactors.scheduler.resources import Resources, pod_requests, resources_of

_FINAL = ("Succeeded", "Failed")


@classes.define
class _Load:
    """The requests of a node's pods: amounts by resource, and the number of pods."""

    amounts: Counter[str] = attrs.field(factory=Counter)
    pods: dict[str, Resources] = attrs.field(factory=dict)


def _amounts_by_name(resources: Resources) -> dict[str, int]:
    return {
        "cpu": resources.cpu_milli,
        "memory": resources.memory_bytes,
        "ephemeral-storage": resources.ephemeral_bytes,
        **resources.scalars,
    }


class OverCommit(Oracle):
    """The pods on a node never request more than it can allocate.

    Ended pods request nothing, including those that a kubelet has refused (``OutOfcpu``). Catches
    k8s#137308: a new leader that has not seen the last bindings of the old one.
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
        if change.before is not None:
            self._remove_pod(change.before)
        if change.after is not None:
            self._add_pod(change.after)

    def _remove_pod(self, pod: Object) -> None:
        load = self._loads.get(field(pod, "spec", "nodeName", default=""))
        asked = None if load is None else load.pods.pop(uid_of(pod), None)
        if load is not None and asked is not None:
            load.amounts.subtract(_amounts_by_name(asked))

    def _add_pod(self, pod: Object) -> None:
        node = field(pod, "spec", "nodeName", default="")
        if not node or field(pod, "status", "phase") in _FINAL:
            return
        load = self._loads.setdefault(node, _Load())
        asked, _, _ = pod_requests(pod["spec"])
        fresh = uid_of(pod) not in load.pods
        load.pods[uid_of(pod)] = asked
        load.amounts.update(_amounts_by_name(asked))
        if fresh:
            self._check_node(node, load, pod)

    def _check_node(self, node: str, load: _Load, pod: Object) -> None:
        node_object = self.scene.truth.get("nodes", "", node)
        if node_object is None or node in self._reported:
            return
        room = resources_of(field(node_object, "status", "allocatable", default={}))
        asked = {**load.amounts, "pods": len(load.pods)}
        has = {**_amounts_by_name(room), "pods": room.pods}
        over = [name for name, amount in asked.items() if amount > has.get(name, 0)]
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

    # What was refused or finished gives its room back with the change of its phase, above.
    def finish(self, *, converged: bool) -> None:
        """Do nothing: each change was judged when it happened."""


def _demand(pod: Object) -> tuple[object, ...]:
    """Return all that decides about a pod's load on a node."""
    return uid_of(pod), field(pod, "status", "phase") in _FINAL, pod["spec"]


def _shown(resource: str, amount: int) -> str:
    """Return an amount with its unit."""
    match resource:
        case "cpu":
            return f"{amount / 1000:g} CPUs"
        case "memory" | "ephemeral-storage":
            return f"{amount / 2**20:,.0f} Mi of {resource}"
        case _:
            return f"{amount} {resource}"
