"""The route controller: maintains a route in the cloud for each Node's pods.

Source: kubernetes cloud-provider controllers/route/route_controller.go.
"""

from collections.abc import Iterable
from typing import ClassVar, Final

import attrs

from kactors.api.meta import get_condition, name_of
from kactors.api.objects import Object, field
from kactors.api.service_addresses import pod_cidrs_of
from kactors.api.times import format_time
from kactors.client.controller import Controller, ControllerContext
from kactors.client.indexer import Lister
from kactors.cloud.messages import Route
from kactors.cloud.provider import CloudProvider

PERIOD_SECONDS: Final = 10.0
_KEY: Final = "routes"
#: Begins the names of this cluster's routes.
_PREFIX: Final = "pods-"


@attrs.frozen
class RoutePlan:
    """The routes to create and to delete.

    Attributes:
        create: the missing routes.
        delete: the names of obsolete routes.
        ready: the names of the Nodes with a route.
    """

    create: tuple[Route, ...] = ()
    delete: tuple[str, ...] = ()
    ready: tuple[str, ...] = ()


def plan_routes(nodes: Iterable[Object], routes: Iterable[Route]) -> RoutePlan:
    """Return the routes to create and delete.

    Args:
        nodes: the Nodes; those without an instance or a pod CIDR need no route.
        routes: the routes in the cloud; those with another prefix are ignored.
    """
    wanted: dict[str, Route] = {}
    names: dict[str, list[str]] = {}
    for node in nodes:
        cidrs = pod_cidrs_of(node)
        instance = field(node, "spec", "providerID", default="").rpartition("/")[2]
        if cidrs and instance:
            own = names[name_of(node)] = []
            for cidr in cidrs:
                name = _PREFIX + name_of(node) + ("-ipv6" if own else "")
                wanted[name] = Route(name, cidr, instance)
                own.append(name)
    there = {route.name: route for route in routes if route.name.startswith(_PREFIX)}
    return RoutePlan(
        create=tuple(route for name, route in wanted.items() if there.get(name) != route),
        delete=tuple(name for name in there if name not in wanted),
        ready=tuple(
            node
            for node, own in names.items()
            if all(there.get(name) == wanted[name] for name in own)
        ),
    )


class RouteController(Controller):
    """Compares all Nodes with all routes, every ten seconds and when Nodes change."""

    component: ClassVar[str] = "route_controller"
    workers: ClassVar[int] = 1

    _nodes: Lister

    def __init__(self, context: ControllerContext, provider: CloudProvider) -> None:
        super().__init__(context)
        self._provider = provider

    def setup(self) -> None:
        """Watch Nodes, and update all routes when a Node is added, removed or gets its range."""
        informer = self.observes("nodes", _if_in_want)
        self._nodes = informer.lister

    def on_leading(self) -> None:
        """Queue an update of the routes."""
        self.queue.add(_KEY)

    async def reconcile(self, key: str) -> float | None:
        """Update the routes; deletions come first, because ranges are reused."""
        assert key == _KEY, f"there is one key, {_KEY}, not {key}"
        plan = plan_routes(self._nodes.list(), await self._provider.list_routes())
        for name in plan.delete:
            await self._provider.delete_route(name)
        for route in plan.create:
            await self._provider.create_route(route)
        for name in plan.ready:
            await self._note_ready(name)
        return 0.0 if plan.create else PERIOD_SECONDS

    async def _note_ready(self, name: str) -> None:
        """Clear the Node's condition ``NetworkUnavailable``, unless that is done already."""
        node = self._nodes.get_by_key(name)
        if node is None:
            return
        condition = get_condition(node, "NetworkUnavailable")
        if condition is not None and condition.get("status") == "False":
            return
        now = format_time(self.host.clock.wall_ns())
        new_condition = {
            "type": "NetworkUnavailable",
            "status": "False",
            "reason": "RouteCreated",
            "message": "RouteController created a route",
            "lastHeartbeatTime": now,
            "lastTransitionTime": now,
        }
        patch = {"status": {"conditions": [new_condition]}}
        await self.client.resource("nodes").patch(name, patch, subresource="status")


def _if_in_want(node: Object) -> tuple[str, ...]:
    """Return the queue's only key if a Node's route may be missing."""
    condition = get_condition(node, "NetworkUnavailable")
    known = condition is not None and condition.get("status") == "False"
    return () if known else (_KEY,)
