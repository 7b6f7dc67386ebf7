"""Taint eviction controller: deletes pods from nodes whose taints they do not tolerate.

Evictions are computed when tolerations, nodes or taints change, and then happen at their time. If a
pod still exists after its deletion, it is deleted again when the taints of its node change. So is
one whose deletion has failed `TRIES` times, as in upstream (k8s#140639).

Source: kubernetes pkg/controller/tainteviction/taint_eviction.go.
"""

from collections.abc import Sequence
from math import inf
from typing import ClassVar, Final

from kactors.api.errors import ApiError, NotFound
from kactors.api.meta import get_condition, key_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.placement import NO_EXECUTE, tolerates
from kactors.api.times import format_time
from kactors.client.errors import ClientError, TerminalError
from kactors.client.events import NORMAL
from kactors.client.indexer import BY_NODE, index_by_node
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.client.rest import Client
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import disruption_condition, node_of
from kactors.interpreter import classes
from kactors.runtime import current_time, sleep

_WHY: Final = "Taint manager: deleting due to NoExecute taint"
TRIES: Final = 5
PAUSE_SECONDS: Final = 0.01
"""Between these."""


def no_execute_taints(node: Object) -> list[Object]:
    """Return the NoExecute taints of a node."""
    return [
        taint
        for taint in field(node, "spec", "taints", default=())
        if taint.get("effect") == NO_EXECUTE
    ]


def tolerated_for(pod: Object, taints: Sequence[Object]) -> float:
    """Return the seconds for which a pod tolerates these taints: 0, a number, or infinity.

    It is the shortest time of the first matching toleration of each taint, and 0 if a taint has
    none.

    Source: ``getMinTolerationTime``, and ``GetMatchingTolerations`` of component-helpers.
    """
    shortest = inf
    for taint in taints:
        covering = _toleration_of(pod, taint)
        if covering is None:
            return 0.0
        seconds = covering.get("tolerationSeconds")
        if seconds is not None:
            shortest = min(shortest, max(0.0, float(seconds)))
    return shortest


def _toleration_of(pod: Object, taint: Object) -> Object | None:
    tolerations: Sequence[Object] = field(pod, "spec", "tolerations", default=())
    return next((toleration for toleration in tolerations if tolerates(toleration, taint)), None)


@classes.define
class _Pending:
    """The eviction of a pod; ``done`` when the pod was deleted."""

    uid: str
    due: float
    done: bool = False


class TaintEvictionController(ObjectController):
    """Plans evictions at each change of a pod or node, and deletes pods when they are due."""

    component: ClassVar[str] = "taint-eviction-controller"
    workers: ClassVar[int] = 8

    def setup(self) -> None:
        """Watch pods on nodes, and the nodes' taints."""
        self._pending: dict[str, _Pending] = {}
        nodes = self.observes("nodes", lambda _: ())
        self.nodes = nodes.lister
        pods = self.observes("pods", lambda _: (), indexes={BY_NODE: index_by_node})
        self.pods = pods.lister
        self.listen(
            pods,
            ResourceEventHandlerFuncs(
                add=self._decide, update=self._pod_changed, delete=self._pod_gone
            ),
        )
        self.listen(
            nodes, ResourceEventHandlerFuncs(add=self._decide_on, update=self._node_changed)
        )

    def on_leading(self) -> None:
        """Discard all planned evictions, because toleration periods begin again in each term."""
        self._pending = {}
        for node in self.nodes.list():
            self._decide_on(node)

    # -- what changes ------------------------------------------------------------------------

    def _pod_changed(self, old: Object, new: Object) -> None:
        same = field(old, "spec", "tolerations") == field(new, "spec", "tolerations")
        if not same or node_of(old) != node_of(new):
            self._decide(new)

    def _pod_gone(self, pod: Object) -> None:
        self._cancel_eviction(pod)

    def _node_changed(self, old: Object, new: Object) -> None:
        if no_execute_taints(old) != no_execute_taints(new):
            self._decide_on(new)

    def _decide_on(self, node: Object) -> None:
        """Plan the evictions for all pods of a node."""
        if not no_execute_taints(node) and not self._pending:
            return
        for pod in self.pods.indexer.by_index(BY_NODE, name_of(node)):
            self._decide(pod)

    def _decide(self, pod: Object) -> None:
        """Plan or cancel the eviction of a pod.

        Source: ``processPodOnNode``.
        """
        node = self.nodes.get(node_of(pod)) if node_of(pod) else None
        if node is None:
            return
        key, taints = key_of(pod), no_execute_taints(node)
        seconds = tolerated_for(pod, taints)
        known = self._pending.get(key)
        waiting = known is not None and known.uid == uid_of(pod) and not known.done
        if waiting and seconds < inf and all(_toleration_of(pod, taint) for taint in taints):
            return  # the planned time stays, even if the tolerations are shorter or longer now
        self._cancel_eviction(pod)
        if seconds < inf:
            self._pending[key] = _Pending(uid_of(pod), current_time() + seconds)
            self.queue.add_after(key, seconds)

    def _cancel_eviction(self, pod: Object) -> None:
        known = self._pending.pop(key_of(pod), None)
        if known is not None and not known.done:
            message = f"Cancelling deletion of Pod {key_of(pod)}"
            self.recorder.event(pod, NORMAL, "TaintManagerEviction", message)

    # -- evictions ---------------------------------------------------------------------------

    async def reconcile(self, key: str) -> float | None:
        """Delete a pod if its eviction is due; otherwise return the seconds until then."""
        known, pod = self._pending.get(key), self.pods.get_by_key(key)
        if known is None or known.done or pod is None or uid_of(pod) != known.uid:
            return None
        if (wait := known.due - current_time()) > 0:
            return wait
        message = f"Marking for deletion Pod {key_of(pod)}"
        self.recorder.event(pod, NORMAL, "TaintManagerEviction", message)
        for number in range(TRIES):
            try:
                await add_condition_and_delete(
                    self.client, pod, "DeletionByTaintManager", _WHY, self.now_ns(), any_uid=True
                )
            except (ApiError, ClientError) as problem:
                if number == TRIES - 1:
                    if self._pending.get(key) is known:
                        del self._pending[key]
                    raise TerminalError(str(problem)) from problem
                await sleep(PAUSE_SECONDS)
            else:
                known.done = True
                break
        return None


async def add_condition_and_delete(
    client: Client, pod: Object, reason: str, message: str, now_ns: int, *, any_uid: bool = False
) -> None:
    """Set the condition ``DisruptionTarget`` of a pod, and delete it.

    Args:
        client: the client for the writes.
        pod: the pod, from the cache.
        reason: the reason of the condition, such as ``DeletionByTaintManager``.
        message: a sentence for users.
        now_ns: the time, nanoseconds since 1970.
        any_uid: whether to delete a later pod with the same name as well.

    Raises:
        NotFound: the pod does not exist any more.
        ApiError, ClientError: as any write.

    Source: ``addConditionAndDeletePod``, here and in pkg/controller/devicetainteviction.
    """
    pods, namespace, name = client.resource("pods"), namespace_of(pod), name_of(pod)
    stored = await pods.get(name, namespace)
    if uid_of(stored) != uid_of(pod) and not any_uid:
        raise NotFound("pods", name)
    condition = disruption_condition(reason, message, format_time(now_ns), stored)
    present = get_condition(stored, condition["type"]) or {}
    if any(present.get(key) != condition[key] for key in ("status", "reason", "message")):
        patch = {"metadata": {"uid": uid_of(stored)}, "status": {"conditions": [condition]}}
        await pods.patch(name, patch, namespace, subresource="status")
    options = {} if any_uid else {"preconditions": {"uid": uid_of(pod)}}
    await pods.delete(name, namespace, options=options)
