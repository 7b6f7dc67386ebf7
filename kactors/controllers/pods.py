"""Functions about pods that several controllers need, such as the order of deletion.

Source: kubernetes pkg/api/v1/pod/util.go, pkg/controller/controller_utils.go.
"""

from collections.abc import Callable, Iterable, Sequence
from math import inf
from typing import Any, Final

from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    creation_time_of,
    generation_of,
    get_condition,
    is_being_deleted,
    is_true,
    labels_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.times import parse_time
from kactors.client.control import UIDTrackingControllerExpectations
from kactors.interpreter import classes

SECOND: Final = 10**9
"""Nanoseconds."""


DISRUPTION_TARGET: Final = "DisruptionTarget"
"""The condition of a pod that the control plane is about to delete, for no fault of its own."""


def phase_of(pod: Object) -> str:
    """Return Pending, Running, Succeeded, Failed or Unknown."""
    phase: str = field(pod, "status", "phase", default="Pending")
    return phase


def node_of(pod: Object) -> str:
    """Return the name of the pod's node; empty if it is not scheduled."""
    name: str = (pod.get("spec") or {}).get("nodeName") or ""  # `field`, without its call
    return name


def is_active(pod: Object) -> bool:
    """Return whether the pod counts as a replica: it has not ended, and was not deleted."""
    return not is_terminal(pod) and not is_being_deleted(pod)


def is_ready(pod: Object) -> bool:
    """Return whether the pod's condition ``Ready`` is True."""
    return is_true(pod, "Ready")


def ready_since(pod: Object) -> int:
    """Return since when the pod is ready, in nanoseconds since 1970; 0 if not known."""
    condition = get_condition(pod, "Ready") or {}
    text = condition.get("lastTransitionTime") if condition.get("status") == "True" else None
    return parse_time(text) if text else 0


def ready_changed(pod: Object) -> int:
    """Return when the pod became ready or unready, in nanoseconds since 1970; 0 if not known."""
    text = (get_condition(pod, "Ready") or {}).get("lastTransitionTime")
    return parse_time(text) if text else 0


def available_at(pod: Object, min_ready_seconds: int) -> int | None:
    """Return since or from when the pod is available; ``None`` if it is not ready."""
    if not is_ready(pod):
        return None
    return ready_since(pod) + min_ready_seconds * SECOND if min_ready_seconds else 0


def is_available(pod: Object, min_ready_seconds: int, now_ns: int) -> bool:
    """Return whether the pod has been ready for ``min_ready_seconds``."""
    at = available_at(pod, min_ready_seconds)
    return at is not None and at <= now_ns


def disruption_condition(reason: str, message: str, now: str, pod: Object | None = None) -> Object:
    """Return the condition DisruptionTarget, with the reason for a pod's deletion.

    Args:
        reason: the reason, such as ``DeletionByTaintManager``.
        message: a sentence for users.
        now: the time, in the format of objects.
        pod: the pod, whose generation the condition contains.
    """
    generation = 0 if pod is None else generation_of(pod)
    return {
        "type": DISRUPTION_TARGET,
        "status": "True",
        "reason": reason,
        "message": message,
        "lastTransitionTime": now,
        **({"observedGeneration": generation} if generation else {}),
    }


DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"


_PHASES: Final = {"Pending": 0, "Unknown": 1, "Running": 2}


def pods_to_delete(
    pods: Iterable[Object], related: Iterable[Object], count: int, now_ns: int
) -> list[Object]:
    """Return the ``count`` pods that should be deleted first.

    Args:
        pods: the active pods of one owner.
        related: the pods of all owners with the same purpose; nodes with many of them lose pods
            first.
        count: the number of pods to delete.
        now_ns: nanoseconds since 1970.
    """
    on_node: dict[str, int] = {}
    for pod in related:
        node = node_of(pod)
        on_node[node] = on_node.get(node, 0) + 1
    return sorted(pods, key=deletion_order(on_node, now_ns))[:count]


def deletion_order(on_node: dict[str, int], now_ns: int) -> Callable[[Object], Any]:
    """Return a sorting key that puts the pods to delete first.

    Source: kubernetes pkg/controller/controller_utils.go, ActivePodsWithRanks; KEP-2185 for the
    logarithm: among pods of about the same age the victim is as good as random, by uid, so that a
    scale-down after a scale-up does not take all from the zone that was filled last. Upstream goes
    by the uid as soon as two logarithms are equal, and so compares in circles; here it is the last
    resort.

    Args:
        on_node: the number of related pods on each node.
        now_ns: nanoseconds since 1970.
    """

    def age(since_ns: int) -> int:
        """Return the logarithm of an age; -1 if it is unknown."""
        if not since_ns:
            return -1
        return max(0, now_ns - since_ns).bit_length()

    def sort_key(pod: Object) -> Any:
        ready = is_ready(pod)
        return (
            bool(node_of(pod)),
            _PHASES.get(phase_of(pod), 2),
            ready,
            deletion_cost(pod),
            -on_node.get(node_of(pod), 0),
            age(ready_since(pod)) if ready else 0,
            tuple(-count for count in restart_counts(pod)),
            age(creation_time_of(pod)),
            uid_of(pod),
        )

    return sort_key


def progress_of(pod: Object) -> Any:
    """Return a sorting key that puts those pods of a Job first that have done the least work.

    Unlike `deletion_order`, it compares exact times, and ignores deletion costs.

    Source: kubernetes pkg/controller/controller_utils.go, ActivePods.
    """
    return (
        bool(node_of(pod)),
        _PHASES.get(phase_of(pod), 2),
        is_ready(pod),
        -(ready_since(pod) or inf),
        tuple(-count for count in restart_counts(pod)),
        -creation_time_of(pod),
    )


def deletion_cost(pod: Object) -> int:
    """Return the pod's deletion cost from its annotation; 0 if that is missing or malformed."""
    text = annotations_of(pod).get(DELETION_COST, "")
    try:
        return int(text)
    except ValueError:
        return 0


def restart_counts(pod: Object) -> tuple[int, int]:
    """Return the largest restart count of its containers, and of its sidecars."""
    sidecars = {
        container.get("name")
        for container in field(pod, "spec", "initContainers", default=())
        if container.get("restartPolicy") == "Always"
    }
    regular = (
        status.get("restartCount", 0)
        for status in field(pod, "status", "containerStatuses", default=())
    )
    initial = (
        status.get("restartCount", 0)
        for status in field(pod, "status", "initContainerStatuses", default=())
        if status.get("name") in sidecars
    )
    return max(regular, default=0), max(initial, default=0)


@classes.frozen(eq=False)
class PodFacts:
    """The properties of one version of a pod that its owner needs.

    Attributes:
        pod: the object itself.
        active: whether it counts as a replica.
        leaving: whether it is being deleted and still runs.
        ready_ns: since when it is ready, in nanoseconds since 1970, 0 if not known; ``None``
            if it is not ready.
    """

    pod: Object
    active: bool
    leaving: bool
    ready_ns: int | None
    labels: dict[str, str]

    @classmethod
    def of(cls, pod: Object) -> "PodFacts":
        """Compute the properties of a pod."""
        leaving = is_being_deleted(pod) and not is_terminal(pod)
        ready_ns = ready_since(pod) if is_ready(pod) else None
        return cls(pod, is_active(pod), leaving, ready_ns, labels_of(pod))


class KnownPods:
    """The pods that one owner had at the last reconciliation, to process only changed ones.

    A controller with a thousand pods looks at all of them whenever one has changed. Objects are
    frozen, so what was found out about one holds as long as the cache has that very object.

    Args:
        selector: the owner's selector; a changed one discards the result.
    """

    def __init__(self, selector: LabelSelector) -> None:
        self.selector = selector
        # By identity, which lasts because the facts hold the pods.
        self._facts: dict[int, PodFacts] = {}

    def unknown(self, pods: Iterable[Object]) -> list[Object]:
        """Return the pods that are new or have changed."""
        facts = self._facts
        return [pod for pod in pods if id(pod) not in facts]

    def note(self, pods: Sequence[Object], owned: Sequence[Object]) -> list[PodFacts]:
        """Store the present pods of the owner, and return their properties.

        Args:
            pods: all candidates; those that are unchanged still belong to the owner.
            owned: the others that belong to the owner.

        Returns:
            The facts of all that it has: first of the candidates, in their order.
        """
        facts = self._facts
        new = {id(pod): PodFacts.of(pod) for pod in owned}
        all_facts = [
            known for pod in pods if (known := facts.get(id(pod)) or new.pop(id(pod), None))
        ]
        all_facts += new.values()
        self._facts = {id(known.pod): known for known in all_facts}
        return all_facts


@classes.frozen
class PodExpectations:
    """An informer's event handler that fulfils expectations of created and deleted pods.

    A pod counts as deleted when its deletion was requested.

    Source: kubernetes pkg/controller/replicaset/replica_set.go: addPod, updatePod, deletePod.

    Attributes:
        expectations: returns those of the owners, by key; they may be others in another term.
    """

    expectations: Callable[[], UIDTrackingControllerExpectations]
    owner_kind: str

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Record an expected creation."""
        del is_in_initial_list
        key = self._owner_key(obj)
        if key is None:
            return
        if is_being_deleted(obj):
            self.expectations().deletion_observed_of(key, uid_of(obj))
        else:
            self.expectations().creation_observed(key)

    def on_update(self, old: Object, new: Object) -> None:
        """Record an expected deletion, when the pod begins to terminate."""
        key = self._owner_key(new)
        if key is not None and is_being_deleted(new) and not is_being_deleted(old):
            self.expectations().deletion_observed_of(key, uid_of(new))

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Record an expected deletion."""
        del final_state_unknown
        key = self._owner_key(obj)
        if key is not None:
            self.expectations().deletion_observed_of(key, uid_of(obj))

    def _owner_key(self, pod: Object) -> str | None:
        owner = owner_of_controller(pod)
        if owner is None or owner["kind"] != self.owner_kind:
            return None
        return f"{namespace_of(pod)}/{owner['name']}"
