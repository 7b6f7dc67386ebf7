"""An apiserver with an HTTP front in the simulated world."""

import json
from collections.abc import Awaitable, Callable
from typing import Any

import attrs

from kactors.actors import Address, System
from kactors.api.features import MINOR
from kactors.apiserver.authentication.user import User
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.http.front import HttpFront
from kactors.runtime import current_host
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import Response
from kactors.transport.streams import network_of
from tests.apiserver.cluster import ADMIN, AUTHORITY, Api, Cluster

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


@attrs.frozen
class Http:
    """Asks the front of the first replica.

    Attributes:
        client: see there.
        token: the bearer token of the client.
        world: the one that they are in.
    """

    client: HttpClient
    token: str = ADMIN
    world: Any = None

    def acting_as(self, user: User) -> "Http":
        """Return a client of another user."""
        return attrs.evolve(self, token=AUTHORITY.for_user(user))

    async def send(self, method: str, path: str, body: Any = None, **headers: str) -> Response:
        """Ask, and return the answer as it came; ``_`` in the names of headers is ``-``."""
        given = {name.replace("_", "-").encode(): text.encode() for name, text in headers.items()}
        if self.token:
            given.setdefault(b"authorization", f"Bearer {self.token}".encode())
        data = body if isinstance(body, bytes) else b"" if body is None else json.dumps(body)
        data = data.encode() if isinstance(data, str) else data
        return await self.client.request(method, path, headers=tuple(given.items()), body=data)

    async def ask(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        """Ask, and return the status and the decoded answer."""
        found = await self.send(method, path, body, **headers)
        return found.status, json.loads(found.body)


def play[T](story: Callable[[Http, Api], Awaitable[T]], **cluster: Any) -> T:
    """Run ``story(http, api)`` on a host beside a replica that serves."""
    with Cluster(**cluster) as made:
        config = HttpFrontConfig(
            apiserver=Address("a1", "apiserver"),
            authority=AUTHORITY,
            minor=cluster.get("minor", MINOR),
        )
        made.world.hosts["a1"].deploy(lambda: HttpFront(config), "http")

        async def main(api: Api) -> T:
            assert isinstance(api.system, System)
            client = HttpClient(network_of(current_host()), "a1", config.port)
            return await story(Http(client, world=made.world), api)

        return made.run(main)
