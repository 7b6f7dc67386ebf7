"""The cloud's API: requests, responses and errors."""

from kactors.actors.request import Request
from kactors.api.service_addresses import IPV4
from kactors.client.errors import ClientError
from kactors.errors import KactorsError
from kactors.wire import message, remote_error


@message("cloud.done")
class Done:
    """The request was carried out, now or before."""


@message("cloud.instance")
class Instance:
    """A machine in the cloud.

    Attributes:
        id: the cloud's own name for it, unique for ever.
        name: the name of the Node and of the host.
        zone, region, type: the zone, the region and the instance type.
        internal_ip: its address, or one of each family with a comma between them.
        external_ip: its address outside; may be empty.
        running: whether it runs; otherwise it is stopped.
    """

    id: str
    name: str
    zone: str
    region: str
    type: str
    internal_ip: str
    external_ip: str = ""
    running: bool = True

    @property
    def provider_id(self) -> str:
        """The ``spec.providerID`` of its Node."""
        return f"sim:///{self.zone}/{self.id}"


@message("cloud.describe-instance")
class DescribeInstance(Request[Instance]):
    """Requests an instance, by the provider ID of its Node, or by name if that is empty."""

    provider_id: str
    name: str


@message("cloud.route")
class Route:
    """A route for a range of addresses to an instance."""

    name: str
    cidr: str
    instance: str


@message("cloud.routes")
class Routes:
    """All routes."""

    routes: tuple[Route, ...]


@message("cloud.list-routes")
class ListRoutes(Request[Routes]):
    """Requests all routes."""


@message("cloud.create-route")
class CreateRoute(Request[Done]):
    """Creates a route, replacing one with the same name."""

    route: Route


@message("cloud.delete-route")
class DeleteRoute(Request[Done]):
    """Deletes a route."""

    name: str


@message("cloud.load-balancer-port")
class LoadBalancerPort:
    """A port of a load balancer, and the port of every node to which it leads."""

    port: int
    node_port: int
    protocol: str


@message("cloud.load-balancer")
class LoadBalancer:
    """A load balancer, with its public addresses and its nodes.

    Attributes:
        ip: its address.
        ports: the served ports.
        nodes: the names of the nodes.
        second_ip: its address of the other family, if it has both.
        mode: ``VIP`` if connections arrive at nodes as they were sent; ``Proxy`` if they are made
            anew, to the node port.
        service: ``namespace/name`` of its Service, by which clients outside find it.
        local: whether only nodes with an endpoint of that Service pass its health checks.
    """

    name: str
    ip: str
    ports: tuple[LoadBalancerPort, ...]
    nodes: tuple[str, ...]
    second_ip: str = ""
    mode: str = "VIP"
    service: str = ""
    local: bool = False

    @property
    def ips(self) -> tuple[str, ...]:
        """The addresses, the primary one first."""
        return (self.ip, self.second_ip) if self.second_ip else (self.ip,)


@message("cloud.ensure-load-balancer")
class EnsureLoadBalancer(Request[LoadBalancer]):
    """Creates a load balancer, or updates it without changing its addresses.

    Attributes:
        ports: the served ports.
        nodes: the names of the nodes.
        families: the IP families of its addresses, the main one first.
        service, local: see `LoadBalancer`.
    """

    name: str
    ports: tuple[LoadBalancerPort, ...]
    nodes: tuple[str, ...]
    families: tuple[str, ...] = (IPV4,)
    service: str = ""
    local: bool = False


@message("cloud.delete-load-balancer")
class DeleteLoadBalancer(Request[Done]):
    """Deletes a load balancer."""

    name: str


@message("cloud.node-group")
class NodeGroup:
    """A group of equal instances, which the cloud can enlarge.

    Attributes:
        name: the name of the group.
        least, most: the minimum and the maximum number of instances.
        priority: of several groups that would do, one with the highest grows.
        capacity, labels: the capacity and the labels of each Node.
        taints: the taints of each Node, as ``(key, value, effect)``.
        instances: names of their Nodes, those included that are being launched.
    """

    name: str
    least: int = 0
    most: int = 0
    priority: int = 0
    capacity: tuple[tuple[str, str], ...] = ()
    labels: tuple[tuple[str, str], ...] = ()
    taints: tuple[tuple[str, str, str], ...] = ()
    instances: tuple[str, ...] = ()


@message("cloud.node-groups")
class NodeGroups:
    """All node groups."""

    groups: tuple[NodeGroup, ...]


@message("cloud.list-node-groups")
class ListNodeGroups(Request[NodeGroups]):
    """Requests all node groups."""


@message("cloud.grow-node-group")
class GrowNodeGroup(Request[Done]):
    """Adds instances to a node group."""

    name: str
    count: int


@message("cloud.delete-instances")
class DeleteInstances(Request[Done]):
    """Deletes instances, by the names of their Nodes."""

    names: tuple[str, ...]


class CloudError(KactorsError):
    """Base of the errors that a cloud returns; never raised itself."""


@remote_error("cloud.not-found")
class NotFound(CloudError):
    """There is no such instance, load balancer or route."""

    what: str


@remote_error("cloud.throttled")
class Throttled(CloudError):
    """Too many calls were made in the last minute."""

    seconds: float


@remote_error("cloud.quota-exceeded")
class QuotaExceeded(CloudError):
    """The quota is exhausted."""

    what: str


@remote_error("cloud.provider-failed")
class ProviderFailed(CloudError):
    """The cloud has an internal error; nothing was changed."""

    problem: str


class CloudCallFailed(ClientError):
    """A call to the cloud failed or was not answered; the controller retries later."""
