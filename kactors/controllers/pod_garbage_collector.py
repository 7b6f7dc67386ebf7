"""The pod garbage collector: deletes orphaned, unscheduled terminating, and old ended pods.

Source: kubernetes pkg/controller/podgc/gc_controller.go.
"""

from collections.abc import Collection, Iterable
from typing import ClassVar, Final

from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import (
    creation_time_of,
    is_being_deleted,
    is_true,
    key_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.api.times import format_time
from kactors.client.errors import ClientError
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import disruption_condition, node_of
from kactors.interpreter import classes
from kactors.runtime import current_time, open_nursery, sleep

PERIOD_SECONDS: Final = 20.0
QUARANTINE_SECONDS: Final = 40.0
OUT_OF_SERVICE: Final = "node.kubernetes.io/out-of-service"


@classes.frozen
class Waste:
    """A pod to delete, with the reason.

    Attributes:
        reason: the reason of the pod's condition; empty for none.
        message: the message of that condition.
    """

    pod: Object
    reason: str = ""
    message: str = ""


def find_waste(
    pods: Collection[Object], nodes: Iterable[Object], gone: Collection[str], threshold: int
) -> list[Waste]:
    """Return the pods to delete.

    Args:
        gone: the names of nodes that certainly do not exist.
        threshold: the number of ended pods to keep, the youngest first; 0 or less for no limit.
    """
    by_name = {name_of(node): node for node in nodes}
    by_key: dict[str, Waste] = {}

    def add_waste(waste: Waste) -> None:
        by_key.setdefault(key_of(waste.pod), waste)

    ended = [pod for pod in pods if is_terminal(pod)]
    ended.sort(key=lambda pod: (not _is_evicted(pod), creation_time_of(pod), key_of(pod)))
    surplus = len(ended) - threshold if threshold > 0 else 0
    for pod in ended[: max(0, surplus)]:
        add_waste(Waste(pod))
    for pod in pods:
        name = node_of(pod)
        if is_being_deleted(pod) and not name:
            add_waste(Waste(pod))
        elif is_being_deleted(pod) and _is_out_of_service(by_name.get(name)):
            add_waste(Waste(pod))  # without a condition, unlike those of lost nodes
        elif name in gone:
            add_waste(Waste(pod, "DeletionByPodGC", "PodGC: node no longer exists"))
    return list(by_key.values())


def _is_evicted(pod: Object) -> bool:
    status: Object = pod.get("status") or {}
    return (status.get("phase"), status.get("reason")) == ("Failed", "Evicted")


def _is_out_of_service(node: Object | None) -> bool:
    """Return whether the node has the taint out-of-service, and is not ready."""
    if node is None or is_true(node, "Ready"):
        return False
    return any(
        taint.get("key") == OUT_OF_SERVICE for taint in field(node, "spec", "taints", default=())
    )


class PodGarbageCollector(ObjectController):
    """Checks all pods every twenty seconds.

    Before its pods are deleted, a node must be missing for forty seconds, and then be absent in the
    apiserver as well.

    Attributes:
        threshold: see `find_waste`.
    """

    threshold: ClassVar[int] = 12500

    def setup(self) -> None:
        """Watch pods and nodes, without reconciling single objects."""
        self.pods = self.observes("pods", lambda _: ()).lister
        self.nodes = self.observes("nodes", lambda _: ()).lister

    async def _work(self) -> None:
        """Run the workers, and collect pods periodically."""
        self._missed: dict[str, float] = {}
        async with open_nursery() as nursery:
            nursery.start_soon(super()._work, name="workers")
            while True:
                await self._collect_garbage()
                await sleep(PERIOD_SECONDS)

    async def _collect_garbage(self) -> None:
        gone = await self._gone_nodes()
        for waste in find_waste(self.pods.list(), self.nodes.list(), gone, self.threshold):
            try:
                await self._force_delete_pod(waste)
            except NotFound:
                continue
            except (ApiError, ClientError) as problem:
                self._failing[key_of(waste.pod)] = str(problem)  # until the next time
            else:
                self._failing.pop(key_of(waste.pod), None)

    async def _gone_nodes(self) -> list[str]:
        """Return the names of nodes in pods that certainly do not exist."""
        now = current_time()
        names = {node_of(pod): None for pod in self.pods.list()}
        absent = [name for name in names if name and self.nodes.get(name) is None]
        self._missed = {name: self._missed.get(name, now) for name in absent}
        gone = []
        for name, since in self._missed.items():
            if round(now - since) < QUARANTINE_SECONDS:  # two periods may add up to 39.999...
                continue
            try:
                await self.client.resource("nodes").get(name)
            except NotFound:
                gone.append(name)
            except ApiError, ClientError:
                continue
        return gone

    async def _force_delete_pod(self, waste: Waste) -> None:
        pods = self.client.resource("pods")
        pod = waste.pod
        if not is_terminal(pod):
            # A patch: updates of what it did not make are not among its rights.
            patch: Object = {"metadata": {"uid": uid_of(pod)}, "status": {"phase": "Failed"}}
            if waste.reason:
                now = format_time(self.now_ns())
                condition = disruption_condition(waste.reason, waste.message, now, pod)
                patch["status"]["conditions"] = [condition]
            pod = await pods.patch(name_of(pod), patch, namespace_of(pod), subresource="status")
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid_of(pod)}}
        await pods.delete(name_of(pod), namespace_of(pod), options=options)
