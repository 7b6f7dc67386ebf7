"""The interface of controllers to the cloud, with upstream's names.

Source: k8s.io/cloud-provider/cloud.go (``InstancesV2``, ``Routes``, ``LoadBalancer``).
"""

from kactors.actors.errors import RequestError
from kactors.actors.request import Request
from kactors.actors.requester import Requester
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.service_addresses import IPV4
from kactors.cloud.messages import (
    CloudCallFailed,
    CloudError,
    CreateRoute,
    DeleteInstances,
    DeleteLoadBalancer,
    DeleteRoute,
    DescribeInstance,
    EnsureLoadBalancer,
    GrowNodeGroup,
    Instance,
    ListNodeGroups,
    ListRoutes,
    LoadBalancer,
    LoadBalancerPort,
    NodeGroup,
    NotFound,
    Route,
)
from kactors.transport.envelope import Address


class CloudProvider:
    """Calls the cloud's API; every method raises `CloudCallFailed` on failure.

    Args:
        requester: sends the requests.
        api: the address of the API.
        seconds: the timeout of each call.
    """

    def __init__(self, requester: Requester, api: Address, seconds: float = 10.0) -> None:
        self._requester = requester
        self._api = api
        self._seconds = seconds

    async def _call_cloud_api[AnswerT](self, call: Request[AnswerT]) -> AnswerT:
        try:
            return await self._requester.request(self._api, call, timeout=self._seconds)
        except (CloudError, RequestError) as error:
            name = type(call).__name__
            raise CloudCallFailed(f"{name}: {type(error).__name__}: {error}") from error

    async def instance_of(self, node: Object) -> Instance | None:
        """Return the instance of a Node; ``None`` if the cloud has none."""
        provider_id = field(node, "spec", "providerID", default="")
        try:
            return await self._call_cloud_api(DescribeInstance(provider_id, name_of(node)))
        except CloudCallFailed as error:
            if isinstance(error.__cause__, NotFound):
                return None
            raise

    async def list_routes(self) -> tuple[Route, ...]:
        """Return all routes."""
        return (await self._call_cloud_api(ListRoutes())).routes

    async def create_route(self, route: Route) -> None:
        """Create a route."""
        await self._call_cloud_api(CreateRoute(route))

    async def delete_route(self, name: str) -> None:
        """Delete a route."""
        await self._call_cloud_api(DeleteRoute(name))

    async def ensure_load_balancer(
        self,
        name: str,
        ports: tuple[LoadBalancerPort, ...],
        nodes: tuple[str, ...],
        families: tuple[str, ...] = (IPV4,),
        *,
        service: str = "",
        local: bool = False,
    ) -> LoadBalancer:
        """Create or update a load balancer, with an address for each IP family."""
        return await self._call_cloud_api(
            EnsureLoadBalancer(name, ports, nodes, families, service, local)
        )

    async def ensure_load_balancer_deleted(self, name: str) -> None:
        """Delete a load balancer."""
        await self._call_cloud_api(DeleteLoadBalancer(name))

    async def node_groups(self) -> tuple[NodeGroup, ...]:
        """Return all node groups."""
        return (await self._call_cloud_api(ListNodeGroups())).groups

    async def grow(self, group: str, count: int) -> None:
        """Add instances to a node group."""
        await self._call_cloud_api(GrowNodeGroup(group, count))

    async def delete_instances(self, names: tuple[str, ...]) -> None:
        """Delete instances."""
        await self._call_cloud_api(DeleteInstances(names))
