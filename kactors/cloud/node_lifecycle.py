"""Deletes the Nodes of instances that are gone, and taints those of instances that are off.

The cloud is queried only for Nodes that are not ready: the instance of a ready Node exists.

Source: kubernetes cloud-provider controllers/nodelifecycle/node_lifecycle_controller.go.
"""

from typing import ClassVar, Final

from kactors.api.errors import NotFound
from kactors.api.meta import get_condition, name_of
from kactors.api.objects import Object, deep_copy, field
from kactors.client.controller import Controller, ControllerContext
from kactors.client.events import NORMAL
from kactors.client.indexer import Lister
from kactors.client.rate_limiter import ItemExponentialFailureRateLimiter, RateLimiter
from kactors.cloud.provider import CloudProvider

SHUTDOWN_TAINT: Final[Object] = {
    "key": "node.cloudprovider.kubernetes.io/shutdown",
    "effect": "NoSchedule",
}
MONITOR_SECONDS: Final = 5.0


def is_ready(node: Object) -> bool:
    """Return whether a Node's condition ``Ready`` is True."""
    condition = get_condition(node, "Ready")
    return condition is not None and condition.get("status") == "True"


def has_shutdown_taint(node: Object) -> bool:
    """Return whether a Node has the taint of stopped instances."""
    taints = field(node, "spec", "taints", default=())
    return any(taint["key"] == SHUTDOWN_TAINT["key"] for taint in taints)


def with_shutdown_taint(node: Object, *, there: bool) -> Object:
    """Return ``node`` with or without the taint of stopped instances."""
    updated: Object = deep_copy(node)
    spec = updated.setdefault("spec", {})
    taints = [taint for taint in spec.get("taints") or () if taint["key"] != SHUTDOWN_TAINT["key"]]
    spec.pop("taints", None)
    if there:
        taints.append(dict(SHUTDOWN_TAINT))
    if taints:
        spec["taints"] = taints
    return updated


class CloudNodeLifecycleController(Controller):
    """Checks the instance of each unready Node every five seconds."""

    component: ClassVar[str] = "cloud-node-lifecycle-controller"

    _nodes: Lister

    def __init__(self, context: ControllerContext, provider: CloudProvider) -> None:
        super().__init__(context)
        self._provider = provider

    def setup(self) -> None:
        """Watch Nodes that are not ready, or have the taint of stopped instances."""
        self._nodes = self.observes("nodes", _keys_if_suspect).lister

    def rate_limiter(self) -> RateLimiter[str]:
        """Retry at the usual period, because upstream polls and never backs off."""
        return ItemExponentialFailureRateLimiter(MONITOR_SECONDS, MONITOR_SECONDS)

    async def reconcile(self, key: str) -> float | None:
        """Delete a Node whose instance is gone, and taint one whose instance is stopped."""
        node = self._nodes.get_by_key(key)
        if node is None:
            return None
        if is_ready(node):
            if has_shutdown_taint(node):
                await self.client.resource("nodes").update(with_shutdown_taint(node, there=False))
            return None
        instance = await self._provider.instance_of(node)
        if instance is None:
            await self._delete_node(node)
            return None
        if not instance.running and not has_shutdown_taint(node):
            await self.client.resource("nodes").update(with_shutdown_taint(node, there=True))
        return MONITOR_SECONDS

    async def _delete_node(self, node: Object) -> None:
        name = name_of(node)
        message = f"Deleting node {name} because it does not exist in the cloud provider"
        self.recorder.event(node, NORMAL, "DeletingNode", message)
        options = {"preconditions": {"uid": node["metadata"]["uid"]}}
        try:
            await self.client.resource("nodes").delete(name, options=options)
        except NotFound:
            return


def _keys_if_suspect(node: Object) -> tuple[str, ...]:
    return (name_of(node),) if not is_ready(node) or has_shutdown_taint(node) else ()
