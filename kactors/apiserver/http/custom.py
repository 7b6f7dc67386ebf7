"""The custom resources that the HTTP front end serves."""

from kactors.actors.actor import Actor
from kactors.api.codec import decode
from kactors.api.custom.definition import resources_of
from kactors.api.registry import REGISTRY
from kactors.api.releases import public_registry
from kactors.api.resource import Resource
from kactors.apiserver.errors import UnknownPath
from kactors.apiserver.http.config import HttpFrontConfig
from kactors.apiserver.messages import CustomDefinitions


class CustomKinds:
    """Requests the definitions of custom resources from the apiserver, and caches the result.

    Args:
        actor: sends the requests.
        config: the settings of the front end.
    """

    def __init__(self, actor: Actor, config: HttpFrontConfig) -> None:
        self._actor = actor
        self._config = config
        self._built_in = public_registry(config.minor)
        self._by_definition: dict[bytes, tuple[Resource, ...]] = {}
        self._state = ""
        self._all: dict[tuple[str, str, str], Resource] = {}

    async def all(self) -> tuple[Resource, ...]:
        """Return the custom resources.

        Raises:
            RequestError: the apiserver does not answer.
        """
        return tuple((await self._by_path()).values())

    async def _by_path(self) -> dict[tuple[str, str, str], Resource]:
        """Return the custom resources by group, version and plural name. Raises as `all`."""
        asked = CustomDefinitions(self._state)
        seconds = self._config.request_seconds
        answer = await self._actor.request(self._config.apiserver, asked, timeout=seconds)
        if not answer.state or answer.state not in {asked.known, self._state}:
            before = self._by_definition
            self._by_definition = {
                body: before.get(body) or resources_of(decode(body)) for body in answer.definitions
            }
            self._all = {
                (resource.group, resource.version, resource.plural): resource
                for resources in self._by_definition.values()
                for resource in resources
            }
            self._state = answer.state
        return self._all

    async def served(self) -> tuple[Resource, ...]:
        """Return all resources, built-in ones first. Raises as `all`."""
        return (*self._built_in.served(), *await self.all())

    async def find(self, group: str, version: str, plural: str) -> Resource | None:
        """Return the resource at a path, or None if there is none.

        Raises:
            UnknownPath: the resource is built in, and newer than the cluster's release.
            RequestError: the apiserver does not answer.
        """
        resource = self._built_in.find(group, version, plural)
        if resource is None and REGISTRY.find(group, version, plural) is not None:
            raise UnknownPath
        if resource is not None or "." not in group:
            return resource
        return (await self._by_path()).get((group, version, plural))
