"""The route controller: maintains a route in the cloud for each Node's pods.

Source: kubernetes cloud-provider controllers/route/route_controller.go.
"""

from collections.abc import Iterable
from contextlib import suppress
from typing import ClassVar, Final

import attrs

from kactors.api.errors import NotFound
from kactors.api.meta import get_condition, name_of
from kactors.api.objects import Object, field
from kactors.api.service_addresses import pod_cidrs_of
from kactors.api.times import format_time
from kactors.client.controller import Controller, ControllerContext
from kactors.client.indexer import Lister
from kactors.client.rate_limiter import ItemExponentialFailureRateLimiter, RateLimiter
from kactors.cloud.messages import CloudCallFailed, Route
from kactors.cloud.provider import CloudProvider
from kactors.runtime import open_nursery

PERIOD_SECONDS: Final = 10.0
_KEY: Final = "routes"
#: Begins the names of this cluster's routes.
_PREFIX: Final = "pods-"
_CREATED: Final = ("False", "RouteCreated", "RouteController created a route")
_NOT_CREATED: Final = ("True", "NoRouteCreated", "RouteController failed to create a route")


@attrs.frozen
class RoutePlan:
    """The routes to create and to delete.

    Attributes:
        create: the missing routes.
        delete: the names of obsolete routes.
        ready: the names of the Nodes with a route.
        unready: the names of the Nodes that lack one.
    """

    create: tuple[Route, ...] = ()
    delete: tuple[str, ...] = ()
    ready: tuple[str, ...] = ()
    unready: tuple[str, ...] = ()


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
    routed = {
        node: all(there.get(name) == wanted[name] for name in own) for node, own in names.items()
    }
    return RoutePlan(
        create=tuple(route for name, route in wanted.items() if there.get(name) != route),
        delete=tuple(name for name in there if name not in wanted),
        ready=tuple(node for node in routed if routed[node]),
        unready=tuple(node for node in routed if not routed[node]),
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
        """Watch Nodes, and update all routes when a Node without a route changes."""
        self._nodes = self.observes("nodes", _if_in_want).lister

    def on_leading(self) -> None:
        """Queue an update of the routes."""
        self.queue.add(_KEY)

    def rate_limiter(self) -> RateLimiter[str]:
        """Retry at the usual period, because upstream polls and never backs off."""
        return ItemExponentialFailureRateLimiter(PERIOD_SECONDS, PERIOD_SECONDS)

    async def reconcile(self, key: str) -> float | None:
        """Update the routes; a call that fails holds up no other, and waits for the next round."""
        assert key == _KEY, f"there is one key, {_KEY}, not {key}"
        routes = list(await self._provider.list_routes())
        nodes = self._nodes.list()
        plan = plan_routes(nodes, routes)
        if plan.delete or plan.create:
            async with open_nursery() as nursery:
                for name in plan.delete:
                    nursery.start_soon(self._delete_route, name)
                for route in plan.create:
                    nursery.start_soon(self._create_route, route, routes)
            plan = plan_routes(nodes, routes)
        for name in plan.ready:
            await self._set_condition(name, _CREATED)
        for name in plan.unready:
            await self._set_condition(name, _NOT_CREATED)
        return PERIOD_SECONDS

    async def _delete_route(self, name: str) -> None:
        with suppress(CloudCallFailed):
            await self._provider.delete_route(name)

    async def _create_route(self, route: Route, existing: list[Route]) -> None:
        with suppress(CloudCallFailed):
            await self._provider.create_route(route)
            existing.append(route)

    async def _set_condition(self, name: str, wanted: tuple[str, str, str]) -> None:
        """Set the Node's condition ``NetworkUnavailable``, unless that is done already."""
        status, reason, message = wanted
        node = self._nodes.get_by_key(name)
        if node is None or _network_unavailable(node) == status:
            return
        now = format_time(self.host.clock.wall_ns())
        new_condition = {
            "type": "NetworkUnavailable",
            "status": status,
            "reason": reason,
            "message": message,
            "lastHeartbeatTime": now,
            "lastTransitionTime": now,
        }
        patch = {"status": {"conditions": [new_condition]}}
        with suppress(NotFound):
            await self.client.resource("nodes").patch(name, patch, subresource="status")


def _network_unavailable(node: Object) -> str | None:
    return (get_condition(node, "NetworkUnavailable") or {}).get("status")


def _if_in_want(node: Object) -> tuple[str, ...]:
    """Return the queue's only key if a Node's route may be missing."""
    return () if _network_unavailable(node) == "False" else (_KEY,)
