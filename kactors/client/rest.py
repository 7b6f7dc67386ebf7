"""The client of the Kubernetes API: resources and what can be done with their objects.

Reads never return an older state than earlier ones. The client remembers the highest revision of
each resource that it has seen, in responses and in watches. A read that allows an old state
(``revision=0`` or more) requests at least that revision, whichever replica serves it. A read
without a revision returns the most recent state.
"""

from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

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
    _resources: dict[GroupVersionResource, ResourceClient] = attrs.field(factory=dict, init=False)

    @classmethod
    def connect(
        cls, requester: Requester, config: ClientConfig, *, beside: "Client | None" = None
    ) -> "Client":
        """Return a new client; nothing is sent.

        Args:
            requester: sends the requests: an actor, or a `HostRequester`.
            config: the apiservers, the credentials and the timeouts.
            beside: another client of the same program. Both share the revisions seen; and, if their
                    replicas are the same, the balancer: they use the same replica, and a failure is
                    detected once for both, as all clients of a program share a connection upstream.
        """
        if beside is None:
            return cls(Session(requester, config), Revisions())
        shares = config.replicas == beside.session.config.replicas
        balancer = beside.session.balancer if shares else None
        return cls(Session(requester, config, balancer), beside.revisions)

    def resource(self, resource: GroupVersionResource | str) -> ResourceClient:
        """Return the client of one resource.

        Args:
            resource: the plural name, such as ``pods``, with the group if the name is ambiguous
                (``events.events.k8s.io``); or group, version and name.

        Raises:
            UnknownKind: the registry has no such resource.
        """
        names = find_resource(resource) if isinstance(resource, str) else resource
        client = self._resources.get(names)
        if client is None:
            client = ResourceClient(self.session, names, self.revisions, self.guard)
            self._resources[names] = client
        return client

    def guarded(self, guard: Guard) -> "Client":
        """Return this client, with ``guard`` called right before each write is sent.

        The function returns for how many seconds writes are allowed, or raises an error; see
        `LeaderElector`.
        """
        return Client(self.session, self.revisions, guard)

    def impatient(self, seconds: float) -> "Client":
        """Return this client with a time limit for each call, retries included."""
        return Client(self.session.impatient(seconds), self.revisions, self.guard)

    async def call(self, request: ApiRequest) -> ApiResponse:
        """Send a request unchanged, with the retries and errors of `ResourceClient`."""
        return await self.session.call(request, self.guard)


ResultT = TypeVar("ResultT")


TRIES_MAX: Final = 5
PAUSE_FIRST: Final = 0.01


async def retry_on_conflict(work: Callable[[], Awaitable[ResultT]]) -> ResultT:
    """Call ``work``, which reads and writes, again while its write fails with a conflict.

    Source: client-go ``util/retry``, controller-runtime ``controllerutil.CreateOrUpdate``.

    Raises:
        Conflict: five times.
    """
    pause = PAUSE_FIRST
    for _ in range(TRIES_MAX - 1):
        try:
            return await work()
        except Conflict:
            await sleep(pause)
            pause *= 2
    return await work()
