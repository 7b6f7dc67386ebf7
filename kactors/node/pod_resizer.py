"""The in-place resize of one pod: from the requested resources to those of its containers.

The node *allocates* requested resources if they fit. Then running containers get them at once, or
by a restart if their resize policy demands it. Until then the pod's status says what is missing.

Source: kubernetes pkg/kubelet/allocation/allocation_manager.go, pkg/kubelet/kuberuntime/
kuberuntime_manager.go (doPodResizeAction).
"""

from collections.abc import Callable

from kactors.api.objects import Object
from kactors.api.pods import all_containers
from kactors.client.events import NORMAL, WARNING
from kactors.node.pod_context import PodContext
from kactors.node.pods.actions import Kill
from kactors.node.pods.containers import PodRuntime
from kactors.node.pods.resize import (
    DEFERRED,
    ERROR,
    IN_PROGRESS,
    PENDING,
    POD,
    Allocation,
    PendingResize,
    add_allocation,
    allocated_pod,
    allocation_in,
    memory_in_use,
    needs_restart,
    resize_message,
    resized,
    resources_of,
    with_pod_limits,
)


class PodResizer:
    """Resizes one pod; see the module.

    Args:
        node: the node's shared services.
        stop: begins to stop a container.

    Attributes:
        pending: why the requested resources are not allocated; ``None`` if they are.
    """

    def __init__(self, node: PodContext, pod: Object, stop: Callable[[Kill], None]) -> None:
        self.pending: PendingResize | None = None
        self._node = node
        self._stop = stop
        # An earlier life of this kubelet may have allocated other resources than the requested.
        self._allocation = allocation_in(node.statuses.get(pod), resources_of(pod))
        # Containers that may lack their allocated resources: their IDs, and what they have.
        self._outdated: dict[str, tuple[str, Object]] = {}
        self._error = ""

    def allocated(self, pod: Object) -> Object:
        """Return the pod with its allocated resources."""
        return allocated_pod(pod, self._allocation)

    @property
    def is_retried(self) -> bool:
        """True if a resize waits for other pods to shrink, or for containers to free memory."""
        return bool(self.pending or self._error)

    def advance(self, pod: Object, view: PodRuntime) -> None:
        """Allocate the requested resources if they fit, and apply the allocated ones."""
        was_in_progress = bool(self._outdated)
        if resources_of(pod) == self._allocation:
            self.pending = None
        elif (pending := self._node.resize(pod)) is None:
            was_in_progress |= self._allocate(pod, view)
        else:
            if self.pending is None:
                self._warn(pod, DEFERRED, pending.message)
            self.pending = pending
        if was_in_progress:
            self._actuate(self.allocated(pod), view)

    def give_up(self) -> None:
        """Forget an unfinished resize, because the pod is terminating."""
        self.pending, self._outdated, self._error = None, {}, ""

    def _allocate(self, pod: Object, view: PodRuntime) -> bool:
        """Take the requested resources; return whether they differ by more than their notation."""
        before, self._allocation, self.pending = self._allocation, resources_of(pod), None
        if not any(resized(before.get(name), now) for name, now in self._allocation.items()):
            return False
        self._record_resize_event(pod, "Started")
        self._error = ""
        for status in view.running:
            known_id, _ = self._outdated.get(status.name, ("", {}))
            if status.name in before and status.id != known_id:  # ephemeral ones have no resources
                self._outdated[status.name] = status.id, before[status.name]
        if POD in self._allocation:
            self._outdated.setdefault(POD, ("", before.get(POD) or {}))
        return True

    def _actuate(self, pod: Object, view: PodRuntime) -> None:
        """Give running containers the resources of ``pod``, at once or by a restart."""
        actual = self._actual
        in_place = []
        for container in all_containers(pod):
            name = container["name"]
            if name not in self._outdated:
                continue
            status, old_id = view.latest.get(name), self._outdated[name][0]
            wanted = with_pod_limits(self._allocation[name], self._allocation.get(POD))
            had = with_pod_limits(actual[name], actual.get(POD))
            must_restart = needs_restart({**container, "resources": wanted}, had)
            if status is None or not status.running:
                if not must_restart:
                    del self._outdated[name]
            elif status.id != old_id or not resized(had, wanted):
                del self._outdated[name]
            elif must_restart:
                self._stop(Kill(status, f"Container {name} resize requires restart"))
            else:
                in_place.append((status.id, container))
        usage = {status.name: self._node.runtime.usage(status.id)[1] for status in view.running}
        previous, self._error = self._error, memory_in_use(pod, self._actual, usage)
        if self._error:
            if not previous:
                self._warn(pod, ERROR, self._error)
            return
        for container_id, container in in_place:
            self._node.runtime.resize_container(container_id, container, pod)
            del self._outdated[container["name"]]
        if self._outdated.keys() <= {POD}:
            self._outdated.clear()
            self._record_resize_event(pod, "Completed")

    @property
    def _actual(self) -> Allocation:
        """The resources that the containers have."""
        return self._allocation | {name: had for name, (_, had) in self._outdated.items()}

    def add_to(self, status: Object, old: Object, now: str) -> None:
        """Add the allocated resources and the state of the resize to the pod's new status.

        Args:
            status: the new status, which is changed.
            old: the previously reported status.
            now: the time, in the format of the API.
        """
        reports: dict[str, Object] = {}
        if self.pending is not None:
            reports[PENDING] = {"reason": self.pending.reason, "message": self.pending.message}
        if self._outdated:
            reports[IN_PROGRESS] = {"reason": ERROR, "message": self._error} if self._error else {}
        add_allocation(status, self._allocation, self._actual, reports, old, now)

    def _record_resize_event(self, pod: Object, step: str) -> None:
        message = resize_message(f"Pod resize {step.lower()}", pod)
        self._node.tell(pod, NORMAL, f"Resize{step}", message)

    def _warn(self, pod: Object, reason: str, problem: str) -> None:
        beginning = f"Pod resize {'error' if reason == ERROR else reason}"
        self._node.tell(pod, WARNING, f"Resize{reason}", resize_message(beginning, pod, problem))
