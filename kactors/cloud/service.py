"""The simulated API of the cloud, an actor outside of the cluster."""

from collections import deque
from typing import Final

from kactors.actors import Actor, serves
from kactors.cloud.messages import (
    CreateRoute,
    DeleteInstances,
    DeleteLoadBalancer,
    DeleteRoute,
    DescribeInstance,
    Done,
    EnsureLoadBalancer,
    GrowNodeGroup,
    Instance,
    ListNodeGroups,
    ListRoutes,
    LoadBalancer,
    NodeGroups,
    ProviderFailed,
    Routes,
    Throttled,
)
from kactors.cloud.state import CloudState
from kactors.runtime import current_time, sleep, sleep_forever

_MINUTE: Final = 60.0


class CloudApi(Actor):
    """Serves calls to one cloud; must be deployed on a separate host.

    Args:
        state: the cloud.

    Attributes:
        calls: the number of calls by operation.
    """

    def __init__(self, state: CloudState) -> None:
        self.calls: dict[str, int] = {}
        self._state = state
        self._recent: deque[float] = deque()

    async def on_start(self) -> None:
        """Start the service."""
        self._chance = self.random("troubles")

    @serves
    async def describe_instance(self, call: DescribeInstance) -> Instance:
        """Return an instance."""
        await self._before("DescribeInstance")
        instance = self._state.find(call.provider_id, call.name)
        await self._after()
        return instance

    @serves
    async def list_routes(self, call: ListRoutes) -> Routes:
        """Return all routes."""
        del call
        await self._before("ListRoutes")
        routes = Routes(tuple(self._state.routes.values()))
        await self._after()
        return routes

    @serves
    async def create_route(self, call: CreateRoute) -> Done:
        """Create a route."""
        await self._before("CreateRoute")
        self._state.create_route(call.route)
        await self._after()
        return Done()

    @serves
    async def delete_route(self, call: DeleteRoute) -> Done:
        """Delete a route."""
        await self._before("DeleteRoute")
        self._state.delete_route(call.name)
        await self._after()
        return Done()

    @serves
    async def ensure_load_balancer(self, call: EnsureLoadBalancer) -> LoadBalancer:
        """Create or change a load balancer."""
        await self._before("EnsureLoadBalancer")
        balancer = self._state.ensure_load_balancer(
            call.name, call.ports, call.nodes, call.families, service=call.service, local=call.local
        )
        await self._after()
        return balancer

    @serves
    async def delete_load_balancer(self, call: DeleteLoadBalancer) -> Done:
        """Delete a load balancer."""
        await self._before("DeleteLoadBalancer")
        self._state.delete_load_balancer(call.name)
        await self._after()
        return Done()

    @serves
    async def list_node_groups(self, _: ListNodeGroups) -> NodeGroups:
        """Return all node groups with their sizes."""
        await self._before("ListNodeGroups")
        groups = NodeGroups(self._state.node_groups())
        await self._after()
        return groups

    @serves
    async def grow_node_group(self, call: GrowNodeGroup) -> Done:
        """Launch more instances of a group."""
        await self._before("GrowNodeGroup")
        self._state.grow(call.name, call.count)
        await self._after()
        return Done()

    @serves
    async def delete_instances(self, call: DeleteInstances) -> Done:
        """Terminate instances."""
        await self._before("DeleteInstances")
        self._state.remove(call.names)
        await self._after()
        return Done()

    async def _before(self, operation: str) -> None:
        """Wait for the simulated latency, and raise an error if a fault is active."""
        troubles = self._state.troubles
        self.calls[operation] = self.calls.get(operation, 0) + 1
        now = current_time()
        limit = troubles.calls_per_minute
        if limit is not None:
            while self._recent and self._recent[0] <= now - _MINUTE:
                self._recent.popleft()
            if len(self._recent) >= limit:
                raise Throttled(self._recent[0] + _MINUTE - now)
            self._recent.append(now)
        await sleep(self._chance.uniform(*troubles.seconds))
        failure = max(troubles.failure, self._state.outages.failure())
        if self._chance.chance(failure):
            raise ProviderFailed("internal error")

    async def _after(self) -> None:
        """Drop the response to a completed call if a fault demands that."""
        if self._chance.chance(self._state.troubles.silence):
            await sleep_forever()
