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
    ERROR,
    POD,
    PendingResize,
    add_allocation,
    allocated_pod,
    allocation_in,
    memory_in_use,
    needs_restart,
    resize_message,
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
        # Containers that restart for other resources: the id of the start before, its resources.
        self._restarting: dict[str, tuple[str, Object]] = {}

    def allocated(self, pod: Object) -> Object:
        """Return the pod with its allocated resources."""
        return allocated_pod(pod, self._allocation)

    def advance(self, pod: Object, view: PodRuntime) -> None:
        """Allocate the requested resources if they fit, and apply them to the containers."""
        wanted = resources_of(pod)
        if wanted == self._allocation:
            self.pending = None
            self._follow(pod, view)
            return
        usage = {
            container.name: self._node.runtime.usage(container.id)[1] for container in view.running
        }
        previous, self.pending = (
            self.pending,
            self._node.resize(pod) or memory_in_use(pod, self._allocation, usage),
        )
        if self.pending is not None:
            self._tell_pending(pod, previous, self.pending)
            return
        before, self._allocation = self._allocation, wanted
        self._record_resize_event(pod, "Started")
        as_a_whole = wanted.get(POD) != before.get(POD)
        for container in all_containers(pod):
            name, status = container["name"], view.latest.get(container["name"])
            if status is None or not status.running:
                continue
            had = before.get(name) or {}
            effective = {**container, "resources": with_pod_limits(wanted[name], wanted.get(POD))}
            if needs_restart(effective, with_pod_limits(had, before.get(POD))):
                self._restarting.setdefault(name, (status.id, had))
                self._stop(Kill(status, f"Container {name} resize requires restart"))
            elif wanted[name] != had or as_a_whole:
                self._node.runtime.resize_container(status.id, container, pod)
        if not self._restarting:
            self._record_resize_event(pod, "Completed")

    def give_up(self) -> None:
        """Forget an unfinished resize, because the pod is terminating."""
        self.pending, self._restarting = None, {}

    def _follow(self, pod: Object, view: PodRuntime) -> None:
        """Check whether containers that restart for a resize are running again."""
        before = len(self._restarting)
        for name, (old_id, _) in tuple(self._restarting.items()):
            status = view.latest.get(name)
            if status is not None and status.running and status.id != old_id:
                del self._restarting[name]
        if before and not self._restarting:
            self._record_resize_event(pod, "Completed")

    def add_to(self, status: Object, old: Object, now: str) -> None:
        """Add the allocated resources and the state of the resize to the pod's new status.

        Args:
            status: the new status, which is changed.
            old: the previously reported status.
            now: the time, in the format of the API.
        """
        restarting = {name: had for name, (_, had) in self._restarting.items()}
        add_allocation(status, self._allocation, self.pending, restarting, old, now)

    def _record_resize_event(self, pod: Object, step: str) -> None:
        message = resize_message(f"Pod resize {step.lower()}", pod)
        self._node.tell(pod, NORMAL, f"Resize{step}", message)

    def _tell_pending(
        self, pod: Object, previous: PendingResize | None, pending: PendingResize
    ) -> None:
        """Record an event about a pending resize, once for each reason."""
        if previous is None or previous.reason != pending.reason:
            reason = pending.reason if pending.reason != ERROR else "error"
            message = resize_message(f"Pod resize {reason}", pod, pending.message)
            self._node.tell(pod, WARNING, f"Resize{pending.reason}", message)
