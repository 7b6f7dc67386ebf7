"""The service controller: maintains load balancers for Services.

Source: kubernetes cloud-provider controllers/service/controller.go.
"""

from collections.abc import Iterable
from typing import ClassVar, Final

from kactors.api.meta import finalizers_of, is_being_deleted, key_of, name_of, namespace_of, uid_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.placement import TO_BE_DELETED
from kactors.api.service_addresses import IPV4
from kactors.client.controller import Controller, ControllerContext
from kactors.client.events import NORMAL
from kactors.client.indexer import Lister
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.client.rate_limiter import ItemExponentialFailureRateLimiter, RateLimiter
from kactors.cloud.messages import LoadBalancerPort
from kactors.cloud.provider import CloudProvider

FINALIZER: Final = "service.kubernetes.io/load-balancer-cleanup"
_EXCLUDED: Final = "node.kubernetes.io/exclude-from-external-load-balancers"
_FALSE: Final = ("0", "f", "F", "false", "False", "FALSE")  # for Go's strconv.ParseBool


def wants_balancer(service: Object) -> bool:
    """Return whether a Service needs a load balancer from this cloud."""
    spec = service.get("spec") or {}
    return spec.get("type") == "LoadBalancer" and not spec.get("loadBalancerClass")


def balancer_name(service: Object) -> str:
    """Return the permanent name of a Service's load balancer, with at most 32 characters."""
    return ("a" + uid_of(service).replace("-", ""))[:32]


def balanced_nodes(nodes: Iterable[Object]) -> tuple[str, ...]:
    """Return the sorted names of the Nodes behind load balancers.

    Nodes need not be ready: the load balancer's health checks detect that.
    """
    return tuple(sorted(name_of(node) for node in nodes if _is_balanced(node)))


def _is_balanced(node: Object) -> bool:
    taints = field(node, "spec", "taints", default=())
    if is_being_deleted(node) or any(taint["key"] == TO_BE_DELETED for taint in taints):
        return False
    return _is_eligible(node)


def _is_eligible(node: Object) -> bool:
    included = field(node, "metadata", "labels", _EXCLUDED, default="false") in _FALSE
    return included and bool(field(node, "spec", "providerID", default=""))


class ServiceController(Controller):
    """Reconciles each Service with its load balancer."""

    component: ClassVar[str] = "service-controller"

    _services: Lister
    _nodes: Lister

    def __init__(self, context: ControllerContext, provider: CloudProvider) -> None:
        super().__init__(context)
        self._provider = provider
        self._balanced: dict[str, tuple[str, ...]] = {}  # the nodes last sent, by Service

    def setup(self) -> None:
        """Watch Services, and Nodes, whose changes affect all load balancers."""
        self._services = self.observes("services", _keys_if_balanced).lister
        changed = self._nodes_changed
        handler = ResourceEventHandlerFuncs(add=changed, update=self._node_updated, delete=changed)
        self._nodes = self.follows("nodes", handler).lister

    def _node_updated(self, old: Object, new: Object) -> None:
        # A node that is about to be deleted is drained by its health checks instead.
        if _is_eligible(old) != _is_eligible(new):
            self._nodes_changed(new)

    def _nodes_changed(self, _: Object) -> None:
        if not self._balanced:  # also while `setup` is handed the existing Nodes
            return
        balanced = balanced_nodes(self._nodes.list())
        for key, nodes in self._balanced.items():
            if nodes != balanced:
                self.queue.add(key)

    def rate_limiter(self) -> RateLimiter[str]:
        """Back off from five seconds to five minutes."""
        return ItemExponentialFailureRateLimiter(5.0, 300.0)

    async def reconcile(self, key: str) -> float | None:
        """Create, update or delete the load balancer of a Service."""
        self._balanced.pop(key, None)
        service = self._services.get_by_key(key)
        if service is None:
            return None
        if wants_balancer(service) and not is_being_deleted(service):
            await self._ensure_balancer(service)
        elif FINALIZER in finalizers_of(service):
            await self._provider.ensure_load_balancer_deleted(balancer_name(service))
            await self._release(service)
        return None

    async def _ensure_balancer(self, service: Object) -> None:
        services = self.client.resource("services")
        if FINALIZER not in finalizers_of(service):
            updated: Object = deep_copy(service)
            updated["metadata"]["finalizers"] = [*finalizers_of(service), FINALIZER]
            service = await services.update(updated)
        ports = tuple(
            LoadBalancerPort(port["port"], port.get("nodePort") or 0, port.get("protocol") or "TCP")
            for port in service["spec"].get("ports") or ()
        )
        nodes = self._balanced[key_of(service)] = balanced_nodes(self._nodes.list())
        name = balancer_name(service)
        families = tuple(service["spec"].get("ipFamilies") or (IPV4,))
        local = service["spec"].get("externalTrafficPolicy") == "Local"
        balancer = await self._provider.ensure_load_balancer(
            name, ports, nodes, families, service=key_of(service), local=local
        )
        ingress = [{"ip": ip, "ipMode": balancer.mode} for ip in balancer.ips]
        if field(service, "status", "loadBalancer", "ingress", default=[]) != ingress:
            await self._update_balancer_status(service, {"ingress": ingress})
            message = f"Ensured load balancer {balancer.name}"
            self.recorder.event(service, NORMAL, "EnsuredLoadBalancer", message)

    async def _release(self, service: Object) -> None:
        """Clear the Service's status, and remove its finalizer."""
        if field(service, "status", "loadBalancer", default={}) and not is_being_deleted(service):
            service = await self._update_balancer_status(service, {"ingress": None})
        updated: Object = deep_copy(service)
        updated["metadata"]["finalizers"] = [
            finalizer for finalizer in finalizers_of(service) if finalizer != FINALIZER
        ]
        await self.client.resource("services").update(updated)

    async def _update_balancer_status(self, service: Object, balancer: Object) -> Object:
        patch = {"status": {"loadBalancer": balancer}}
        return await self.client.resource("services").patch(
            name_of(service), patch, namespace=namespace_of(service), subresource="status"
        )


def _keys_if_balanced(service: Object) -> tuple[str, ...]:
    concerned = wants_balancer(service) or FINALIZER in finalizers_of(service)
    return (key_of(service),) if concerned else ()
