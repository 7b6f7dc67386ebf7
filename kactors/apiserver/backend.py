"""The storage, caches, clock and random numbers that all handlers of one replica share."""

from collections.abc import Callable, Sequence

import attrs

from kactors.api.errors import TOO_LARGE_RESOURCE_VERSION, Cause, ServiceUnavailable, Timeout
from kactors.api.objects import Object
from kactors.api.registry import Registry
from kactors.api.resource import Resource
from kactors.api.times import format_time
from kactors.apiserver.authorization.authorizer import Authorizer
from kactors.apiserver.cache.entry import Entry
from kactors.apiserver.cache.etcd_reflector import EtcdReflector
from kactors.apiserver.cache.watch_cache import Caches, WatchCache
from kactors.apiserver.errors import CacheNotFresh
from kactors.apiserver.storage import Storage, Stored, key_of, name_in, prefix_of
from kactors.interpreter import classes
from kactors.runtime import Random
lazy from kactors.apiserver.webhook_client import ResolveService

#: Maximum wait of a read for the cache to reach a revision; upstream's ``blockTimeout``.
FRESH_SECONDS = 3.0


@classes.define
class Backend:
    """The storage, the watch caches, the clock and the random numbers of one replica.

    Attributes:
        registry: the registry of all kinds.
        storage: reads and writes etcd.
        caches: the watch caches of all resources.
        reflector: updates the watch caches from etcd.
        wall_ns: reads the host's wall clock.
        chance: the source of random numbers for UIDs and generated names.
        custom_forms: returns a custom resource in each of its served versions.
        custom_form: returns a custom resource in one version.
        resolve_service: connects to servers behind Services.
        webhooks_fail_open: see `ApiServerConfig`.
        authorizer: checks the rights of users.
        extension_problems: returns why an APIService's server is unavailable, by the APIService's
            name; empty if it is available.
    """

    registry: Registry
    storage: Storage
    caches: Caches
    reflector: EtcdReflector
    wall_ns: Callable[[], int]
    chance: Random
    custom_forms: Callable[[Resource], Sequence[Resource]] = attrs.field(init=False)
    custom_form: Callable[[Resource, str], Resource | None] = attrs.field(init=False)
    resolve_service: "ResolveService" = attrs.field(init=False)
    webhooks_fail_open: bool = attrs.field(init=False, default=False)
    authorizer: Authorizer = attrs.field(init=False)
    extension_problems: dict[str, str] = attrs.field(init=False, factory=dict)

    def cache_of(self, resource: Resource) -> WatchCache:
        """Return the watch cache of a resource."""
        return self.caches.of(resource.group, resource.plural)

    def forms_of(self, resource: Resource) -> Sequence[Resource]:
        """Return a resource in each of its served versions."""
        if resource.structure is not None:
            return self.custom_forms(resource)
        # Not by identity: a version with rules of its own is stored through a copy of the resource.
        return [
            form
            for form in self.registry.served()
            if form.storage_prefix == resource.storage_prefix and form.kind == resource.kind
        ]

    def form_in(self, resource: Resource, api_version: str) -> Resource | None:
        """Return a resource in another version of its group, or None if it is not served."""
        if resource.structure is not None:
            return self.custom_form(resource, api_version)
        group, _, version = api_version.rpartition("/")
        match = self.registry.find(group, version, resource.plural)
        return match if group == resource.group else None

    def now(self) -> str:
        """Return the current time in the format of API objects."""
        return format_time(self.wall_ns())

    def uid(self) -> str:
        """Return a new random UID (RFC 9562, version 4)."""
        bits = self.chance.getrandbits(128)
        bits = bits & ~(0xF << 76) | (4 << 76)
        bits = bits & ~(0x3 << 62) | (2 << 62)
        text = f"{bits:032x}"
        return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"

    def cached(self, resource: Resource, namespace: str, name: str) -> Object | None:
        """Return an object from the watch cache, or None if it is not there."""
        entry = self.cache_of(resource).get(namespace, name) if self.reflector.ready else None
        return None if entry is None else entry.object

    async def find(self, resource: Resource, namespace: str, name: str) -> Object | None:
        """Return an object from the watch cache or else from etcd, or None if it does not exist."""
        cached = self.cached(resource, namespace, name)
        if cached is not None:
            return cached
        stored = await self.storage.get(key_of(prefix_of(resource), namespace, name))
        return None if stored is None else entry_of(resource, stored).object

    async def catch_up(self) -> None:
        """Wait until the caches are as recent as etcd is at the call. Raises as `wait_for`."""
        await self.wait_for(await self.storage.current_revision())

    async def wait_for(self, revision: int) -> None:
        """Wait until the caches have reached ``revision``, or are filled if it is 0.

        Raises:
            Timeout: the caches did not reach the revision in time.
            ServiceUnavailable: the caches are being refilled.
        """
        try:
            await self.reflector.wait_for(revision, FRESH_SECONDS)
        except CacheNotFresh as problem:
            if not self.reflector.ready:
                raise ServiceUnavailable(
                    "the watch cache is being filled", retry_after_s=1
                ) from problem
            cause = Cause(TOO_LARGE_RESOURCE_VERSION, "Too large resource version")
            raise Timeout(
                f"Too large resource version: {problem.asked}, current: {problem.current}",
                retry_after_s=1,
                causes=(cause,),
            ) from problem


def entry_of(resource: Resource, stored: Stored) -> Entry:
    """Return an object that was read from etcd as a cache entry."""
    namespace, name = name_in(prefix_of(resource), stored.key)
    return Entry(stored.key, namespace, name, stored.body, stored.revision, stored.lease)
