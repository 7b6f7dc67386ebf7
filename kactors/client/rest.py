"""The client of the Kubernetes API, which corresponds to a clientset of client-go.

`Client` is the entry point. ``client.resource("pods")`` returns a `ResourceClient`, which has the
verbs (get, list, create and so on). All of these send their requests through one `Session`, which
chooses one of the apiservers (the *replicas*) and retries. Requests are messages between kactors'
actors, so the same code works in a simulation and on a real network.

Reads never return an older state than earlier ones. A *revision* is a ``resourceVersion`` as an
integer. The client remembers the highest revision of each resource that it has seen, in responses
and in watches. A read that allows an old state (``revision=0`` or more) requests at least that
revision, whichever replica serves it. A read without a revision returns the most recent state.

A *guard* is a function that is called before each write, and can forbid it. Leader election uses
one to stop the writes of a controller that has lost its Lease.
"""

from collections.abc import Awaitable, Callable
from typing import Final

import attrs

from kactors.actors.requester import Requester
from kactors.api.errors import Conflict
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.client.config import ClientConfig
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import GroupVersionResource, Revisions, find_resource
from kactors.client.session import Guard, Session
from kactors.interpreter import classes
from kactors.runtime import sleep


@classes.frozen(eq=False)
class Client:
    """A client for all resources; `resource` returns the client of one.

    Create one with `Client.connect` for a program and share it, so that no part of the program
    reads an older state than another one has seen.

    Attributes:
        session: the connection to the apiservers.
        revisions: the latest revisions that were read.
        guard: called before each write; see `guarded`.
    """

    session: Session
    revisions: Revisions
    guard: Guard | None = None
    # The clients that `resource` has returned. They contain the session and the guard, so a copy of
    # this client starts with none.
    _resources: dict[GroupVersionResource, ResourceClient] = attrs.field(factory=dict, init=False)

    @classmethod
    def connect(
        cls, requester: Requester, config: ClientConfig, *, beside: "Client | None" = None
    ) -> "Client":
        """Return a new client; nothing is sent.

        Args:
            requester: sends the requests: an actor, or a `HostRequester` for code outside actors.
            config: the apiservers, the credentials and the timeouts.
            beside: another client of the same program. Both share the revisions that they have
                seen. If they have the same replicas, they also share the balancer, which chooses
                the replica to use. A failure is then detected once for both, as in client-go,
                where all clients of a program share a connection.
        """
        if beside is None:
            return cls(Session(requester, config), Revisions())
        balancer = None  # the session then creates its own
        if config.replicas == beside.session.config.replicas:
            balancer = beside.session.balancer
        return cls(Session(requester, config, balancer), beside.revisions)

    def resource(self, resource: GroupVersionResource | str) -> ResourceClient:
        """Return the client of one resource.

        Nothing is sent, so this does not check that the apiservers serve the resource.

        Args:
            resource: the plural name, such as ``pods``, with the group if the name is ambiguous
                (``events.events.k8s.io``); or group, version and name.

        Raises:
            UnknownKind: no built-in or registered resource has this name.

        Example:
            >>> from kactors.cluster import SimulatedCluster, Topology
            >>> with SimulatedCluster(Topology.of(masters=1, nodes=0)) as cluster:
            ...     deployments = cluster.client().resource("deployments")
            >>> deployments.resource.group, deployments.resource.version
            ('apps', 'v1')
        """
        gvr = find_resource(resource) if isinstance(resource, str) else resource
        client = self._resources.get(gvr)
        if client is None:
            client = ResourceClient(self.session, gvr, self.revisions, self.guard)
            self._resources[gvr] = client
        return client

    def guarded(self, guard: Guard) -> "Client":
        """Return a copy of this client that calls ``guard`` right before each write is sent.

        The function returns for how many seconds writes are allowed, or raises an error; see
        `LeaderElector`.
        """
        return Client(self.session, self.revisions, guard)

    def impatient(self, seconds: float) -> "Client":
        """Return a copy of this client with a time limit for each call, retries included."""
        return Client(self.session.impatient(seconds), self.revisions, self.guard)

    async def call(self, request: ApiRequest) -> ApiResponse:
        """Send a request unchanged, with the retries and errors of `ResourceClient`."""
        return await self.session.call(request, self.guard)


#: The number of attempts of `retry_on_conflict`.
TRIES_MAX: Final = 5
#: The seconds before its second attempt. Each further pause is twice as long.
PAUSE_FIRST: Final = 0.01


async def retry_on_conflict[ResultT](work: Callable[[], Awaitable[ResultT]]) -> ResultT:
    """Call ``work`` until it does not raise a conflict, up to five times; return its result.

    ``work`` must read the object anew each time before it writes, or the conflict will recur.

    Source: client-go ``util/retry``, controller-runtime ``controllerutil.CreateOrUpdate``.

    Raises:
        Conflict: all five attempts have failed with a conflict.
    """
    pause = PAUSE_FIRST
    for _ in range(TRIES_MAX - 1):
        try:
            return await work()
        except Conflict:
            await sleep(pause)
            pause *= 2
    # The conflict of the last attempt is left to the caller.
    return await work()
