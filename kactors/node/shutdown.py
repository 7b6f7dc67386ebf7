"""Graceful node shutdown: pods are terminated before the machine is switched off.

From the announcement on, the node is not ready and accepts no pods. Critical pods are stopped after
all others, in time that is reserved for them.

Source: kubernetes pkg/kubelet/nodeshutdown/nodeshutdown_manager.go, nodeshutdown_manager_linux.go.
"""

from collections.abc import Callable, Sequence
from typing import Final

from kactors.api.objects import Object, field
from kactors.node.pod_worker import PodWorker
from kactors.node.pods.admission import Rejection
from kactors.node.pods.pressure import SYSTEM_CRITICAL
from kactors.node.pods.status import PodFailure
from kactors.runtime import current_time, sleep

_LOOK_SECONDS: Final = 0.1
_FAILURE: Final = PodFailure(
    "Terminated", "Pod was terminated in response to imminent node shutdown.", disruption=True
)
_REJECTION: Final = Rejection("NodeShutdown", "Pod was rejected as the node is shutting down.")


class Shutdown:
    """The state of a node's shutdown.

    Args:
        running: returns the workers of the node's pods.
        changed: called when the shutdown begins.
    """

    def __init__(
        self, running: Callable[[], Sequence[PodWorker]], changed: Callable[[], None]
    ) -> None:
        self._running = running
        self._changed = changed
        self._begun = False

    @property
    def problem(self) -> str:
        """The reason why the node is not ready; empty without a shutdown."""
        return "node is shutting down" if self._begun else ""

    @property
    def rejection(self) -> Rejection | None:
        """The reason why the node rejects pods; ``None`` without a shutdown."""
        return _REJECTION if self._begun else None

    async def run(self, grace: float, critical: float) -> int:
        """Terminate all pods; return the number of those that have not ended in time.

        Args:
            grace: the total time in seconds.
            critical: the part of the time that is reserved for critical pods.
        """
        self._begun = True
        self._changed()
        for important, seconds in ((False, grace - critical), (True, critical)):
            until = current_time() + seconds
            workers = [
                worker for worker in self._running() if _is_important(worker.pod) is important
            ]
            for worker in workers:
                worker.fail(_FAILURE, seconds)
            while any(not worker.finished for worker in workers) and current_time() < until:
                await sleep(_LOOK_SECONDS)
        return len(self._running())


def _is_important(pod: Object) -> bool:
    """Return whether a pod is in the critical group; source: ``groupByPriority``."""
    return (field(pod, "spec", "priority", default=0) or 0) >= SYSTEM_CRITICAL
