"""The cloud's node controller: initialises Nodes from their instances.

A new Node gets its zone, type and addresses, and then loses the taint that prevented pods from
being scheduled.

Source: kubernetes cloud-provider controllers/node/node_controller.go.
"""

from typing import ClassVar, Final

from kactors.api.objects import Object, deep_copy, field
from kactors.client.controller import Controller, ControllerContext
from kactors.client.events import NORMAL
from kactors.client.indexer import Lister
from kactors.cloud.messages import Instance
from kactors.cloud.provider import CloudProvider
from kactors.cloud.taint import UNINITIALIZED_TAINT, is_uninitialised

REFRESH_SECONDS: Final = 300.0
#: The deprecated labels that are still set, each with the label whose value it has.
BETA_LABELS: Final = {
    "beta.kubernetes.io/instance-type": "node.kubernetes.io/instance-type",
    "failure-domain.beta.kubernetes.io/zone": "topology.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/region": "topology.kubernetes.io/region",
}


def initialised(node: Object, instance: Instance) -> Object:
    """Return ``node`` with the data of its instance, and without the uninitialized taint."""
    updated: Object = deep_copy(node)
    labels = updated["metadata"].setdefault("labels", {})
    labels["node.kubernetes.io/instance-type"] = instance.type
    labels["topology.kubernetes.io/zone"] = instance.zone
    labels["topology.kubernetes.io/region"] = instance.region
    labels |= {beta: labels[stable] for beta, stable in BETA_LABELS.items()}
    spec = updated.setdefault("spec", {})
    spec.setdefault("providerID", instance.provider_id)
    taints = [taint for taint in spec.get("taints") or () if taint["key"] != UNINITIALIZED_TAINT]
    spec.pop("taints", None)
    if taints:
        spec["taints"] = taints
    return updated


def addresses_of(instance: Instance) -> list[Object]:
    """Return the addresses of an instance for the status of its Node."""
    addresses = [{"type": "InternalIP", "address": ip} for ip in instance.internal_ip.split(",")]
    if instance.external_ip:
        addresses.append({"type": "ExternalIP", "address": instance.external_ip})
    return [*addresses, {"type": "Hostname", "address": instance.name}]


class NodeController(Controller):
    """Initialises Nodes, and updates their addresses every five minutes."""

    component: ClassVar[str] = "cloud-node-controller"

    _nodes: Lister

    def __init__(self, context: ControllerContext, provider: CloudProvider) -> None:
        super().__init__(context)
        self._provider = provider

    def setup(self) -> None:
        """Watch Nodes that are not initialised."""
        self._nodes = self.observes("nodes", _keys_if_uninitialised).lister

    def on_leading(self) -> None:
        """Queue all Nodes, to update their addresses."""
        for node in self._nodes.list():
            self.queue.add(node["metadata"]["name"])

    async def reconcile(self, key: str) -> float | None:
        """Initialise a Node, or update its addresses."""
        node = self._nodes.get_by_key(key)
        if node is None:
            return None
        instance = await self._provider.instance_of(node)
        if instance is None:
            return None  # the node lifecycle controller finds out what that means
        wanted = addresses_of(instance)
        if field(node, "status", "addresses", default=[]) != wanted:
            # A strategic patch knows addresses by their types: the second would replace the first.
            only = [{"$patch": "replace"}] if "," in instance.internal_ip else []
            patch = {"status": {"addresses": [*wanted, *only]}}
            node = await self.client.resource("nodes").patch(key, patch, subresource="status")
        if is_uninitialised(node):
            await self.client.resource("nodes").update(initialised(node, instance))
            self.recorder.event(node, NORMAL, "Synced", "Node synced successfully")
        return REFRESH_SECONDS


def _keys_if_uninitialised(node: Object) -> tuple[str, ...]:
    return (node["metadata"]["name"],) if is_uninitialised(node) else ()
