"""Custom resources: created from the CustomResourceDefinitions in the cluster.

A definition is *established* by the first replica that writes its status, if its names are not used
by another definition of the group. Every replica serves the resources after its watch has delivered
that status. When a definition is deleted, its objects are deleted first.

Source: ``staging/src/k8s.io/apiextensions-apiserver/pkg/controller`` of Kubernetes: ``status``,
``establish`` and ``finalizer``.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from hashlib import blake2b
from typing import Final

from kactors.api.codec import decode
from kactors.api.errors import ApiError, NotFound
from kactors.api.features import MINOR
from kactors.api.meta import (
    finalizers_of,
    generation_of,
    is_being_deleted,
    is_true,
    name_of,
    uid_of,
    with_condition,
)
from kactors.api.objects import Object, deep_copy, field, replaced
from kactors.api.resource import Resource
from kactors.apiserver.authentication.user import LOOPBACK
from kactors.apiserver.cache.watch_cache import WatchCache
from kactors.apiserver.cache.watchers import EVERYTHING
from kactors.apiserver.options import DeleteOptions
from kactors.apiserver.registry.deletion import CLEANUP, delete
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import ETCD_ERRORS, Stored, name_in, prefix_of
from kactors.runtime import Event, sleep
lazy from kactors.api.custom.definition import resources_of
lazy from kactors.api.custom.definition_status import TERMINATING, status_of

GROUP: Final = "apiextensions.k8s.io"
DEFINITIONS: Final = "customresourcedefinitions"
_PAUSE_SECONDS: Final = 0.5
_SENSELESS: Final = (AttributeError, KeyError, StopIteration, TypeError, ValueError)


class SignallingFollower:
    """Forwards the changes of a resource to its watch cache, and calls a function after each."""

    def __init__(self, cache: WatchCache, changed: Callable[[], None]) -> None:
        self._cache = cache
        self._changed = changed

    def replace(self, objects: Iterable[Stored], revision: int) -> None:
        """Replace all objects with the state at ``revision``."""
        self._cache.replace(objects, revision)
        self._changed()

    def apply(self, key: bytes, revision: int, written: Stored | None) -> None:
        """Apply one change."""
        self._cache.apply(key, revision, written)
        self._changed()


def _say_nothing(_line: str) -> None:
    """Discard a log message."""


class CustomResources:
    """The custom resources that a replica serves.

    Args:
        cache: the watch cache of the definitions.
        add_cache: returns the watch cache for a prefix, creating it if necessary.
        log: called with a message for each definition that cannot be served.
        minor: the second number of the cluster's release.
        find_cache: returns the watch cache for a group and a plural name, if there is one.

    Attributes:
        state: a string that changes with the served definitions.
    """

    def __init__(
        self,
        cache: WatchCache,
        add_cache: Callable[[bytes], object],
        log: Callable[[str], None] = _say_nothing,
        minor: int = MINOR,
        find_cache: Callable[[str, str], WatchCache | None] = lambda _group, _plural: None,
    ) -> None:
        self.state = ""
        self._log = log
        self._minor = minor
        self._cache = cache
        self._add_cache = add_cache
        self._find_cache = find_cache
        self._specs: dict[str, tuple[str, int]] = {}  # the UID and the generation, by name
        self._by_path: dict[tuple[str, str, str], Resource] = {}
        self._by_definition: dict[bytes, tuple[int, tuple[Resource, ...]]] = {}
        self._others: dict[tuple[str, str], tuple[Resource, ...]] = {}
        self._news = Event()

    def changed(self) -> None:
        """Signal that the definitions have changed."""
        before, self._by_definition, self._by_path, self._others = self._by_definition, {}, {}, {}
        old_specs, self._specs = self._specs, {}
        for entry in self._cache.select(EVERYTHING):
            if not is_true(definition := entry.object, "Established"):
                continue
            self._specs[name_of(definition)] = uid_of(definition), generation_of(definition)
            revision, resources = before.get(entry.key, (0, ()))
            if revision != entry.revision:
                resources = self._resources_of(definition)
            self._by_definition[entry.key] = (entry.revision, resources)
            for resource in resources:
                self._by_path[resource.group, resource.version, resource.plural] = resource
                self._add_cache(prefix_of(resource))
        for name, spec in old_specs.items():
            if spec != self._specs.get(name):
                # Open watches would go on pruning and converting by the old definition.
                plural, _, group = name.partition(".")
                if (cache := self._find_cache(group, plural)) is not None:
                    cache.watchers.close_all()
        served = [(key, revision) for key, (revision, _) in self._by_definition.items()]
        self.state = blake2b(repr(served).encode(), digest_size=16).hexdigest()
        self._news.set()

    def _resources_of(self, definition: Object) -> tuple[Resource, ...]:
        """Return the resources of a definition; empty if the stored definition is invalid.

        One invalid definition must not affect the others.
        """
        try:
            return resources_of(definition, minor=self._minor)
        except _SENSELESS as problem:
            self._log(f"{name_of(definition)} cannot be served: {problem!r}")
            return ()

    def find(self, group: str, version: str, plural: str) -> Resource | None:
        """Return a custom resource, or None if there is none with these names."""
        return self._by_path.get((group, version, plural))

    def forms_of(self, resource: Resource) -> tuple[Resource, ...]:
        """Return a custom resource in each of its served versions."""
        for _, resources in self._by_definition.values():
            if resources and (resources[0].group, resources[0].plural) == (
                resource.group,
                resource.plural,
            ):
                return resources
        return ()

    def form_in(self, resource: Resource, api_version: str) -> Resource | None:
        """Return a custom resource in another version, even if that is not served."""
        forms = self.forms_of(resource)
        if not any(form.api_version == api_version for form in forms):
            forms = self._unserved_resources(resource)
        return next((form for form in forms if form.api_version == api_version), None)

    def _unserved_resources(self, resource: Resource) -> tuple[Resource, ...]:
        path = (resource.group, resource.plural)
        if path not in self._others:
            entry = self._cache.get("", f"{resource.plural}.{resource.group}")
            self._others[path] = () if entry is None else resources_of(entry.object, served=False)
        return self._others[path]

    def definitions(self) -> tuple[bytes, ...]:
        """Return the served definitions as they are stored."""
        served = (e for e in self._cache.select(EVERYTHING) if e.key in self._by_definition)
        return tuple(entry.body for entry in served)

    async def look_after(self, store: ObjectStore) -> None:
        """Establish new definitions and clean up deleted ones, until cancelled."""
        while True:
            await self._news.wait()
            self._news = Event()
            done = True
            for entry in self._cache.select(EVERYTHING):
                try:
                    done &= await self._sync_definition(store, entry.object)
                except _SENSELESS as problem:
                    self._log(f"{name_of(entry.object)} is left alone: {problem!r}")
                except (ApiError, *ETCD_ERRORS):
                    done = False
            if not done:
                await sleep(_PAUSE_SECONDS)
                self._news.set()

    async def _sync_definition(self, store: ObjectStore, definition: Object) -> bool:
        """Take the next step for a definition; return False if it has to be repeated."""
        if is_being_deleted(definition):
            return CLEANUP not in finalizers_of(definition) or await self._empty(store, definition)
        if self._status(store, definition) != definition.get("status"):
            await _set_field(store, definition, lambda old: self._status(store, old), "status")
        return True

    def _status(self, store: ObjectStore, definition: Object) -> Object:
        """Return the status that a definition should have."""
        others = (entry.object for entry in self._cache.select(EVERYTHING))
        return status_of(definition, others, store.backend.now())

    async def _empty(self, store: ObjectStore, definition: Object) -> bool:
        """Delete the objects of a definition, then its finalizer; return False if it had any."""

        def terminating(old: Object) -> object:
            condition = {**TERMINATING, "lastTransitionTime": store.backend.now()}
            return with_condition(field(old, "status", "conditions") or (), condition)

        def other_finalizers(old: Object) -> object:
            return [finalizer for finalizer in finalizers_of(old) if finalizer != CLEANUP]

        if not is_true(definition, "Terminating"):
            await _set_field(store, definition, terminating, "status", "conditions")
            return True
        resource = (resources_of(definition) or resources_of(definition, served=False))[0]
        prefix, storage = prefix_of(resource), store.backend.storage
        page = await storage.page(prefix)
        # Another replica may have finished, and the objects may belong to a new definition.
        current = await storage.get(_definition_write(store, definition, "").key)
        if current is None or uid_of(decode(current.body)) != uid_of(definition):
            return True
        for item in page.items:
            write = Write(LOOPBACK, resource, *name_in(prefix, item.key))
            options = DeleteOptions(uid=uid_of(decode(item.body)))
            with suppress(NotFound):
                # No admission, as upstream: the webhooks were often uninstalled just before.
                await delete(store, write, options, admit=False)
        if not page.items:
            await _set_field(store, definition, other_finalizers, "metadata", "finalizers")
        return not page.items


async def _set_field(
    store: ObjectStore, definition: Object, value_of: Callable[[Object], object], *path: str
) -> None:
    """Set a field of a definition, unless that is gone or was created again."""
    write = _definition_write(store, definition, "status" if path[0] == "status" else "")

    def change(old: Object | None) -> Object:
        if old is None or uid_of(old) != uid_of(definition):
            raise write.not_found()
        return replaced(deep_copy(old), value_of(old), *path)

    with suppress(NotFound):
        await store.update(write, change)


def _definition_write(store: ObjectStore, definition: Object, subresource: str) -> Write:
    resource = store.backend.registry.get(GROUP, "v1", DEFINITIONS)
    return Write(LOOPBACK, resource, "", name_of(definition), subresource, is_patch=True)
