"""Informers: local copies of a resource that call event handlers for each change.

Handlers are plain functions, which are called in order while the store changes: they add keys to
work queues or update caches, and cannot wait. Each object is added once, updated with its previous
state, and deleted once, even if the deletion was missed and only shows in a later list. An object
that was deleted and created again is reported as deleted and added, because it is another object.
(Upstream reports an update here, and each controller has to compare uids.) After a new list, each
unchanged object is reported as in a resync, which wakes controllers after an outage.

Source: client-go ``tools/cache/shared_informer.go``, ``delta_fifo.go``.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NoReturn, Protocol, runtime_checkable

import attrs

from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of, uid_of
from kactors.api.objects import Object
from kactors.client.indexer import BY_NAMESPACE, Indexer, IndexFunction, Lister, index_by_namespace
from kactors.client.reflector import Reflector, Selection
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import Client
from kactors.client.watch import DELETED, WatchEvent
from kactors.interpreter import classes
from kactors.runtime import (
    CancelScope,
    Event,
    Random,
    cancel_scope,
    current_time,
    move_on_at,
    open_nursery,
)
from kactors.runtime.interface import AsyncFunction


class ResourceEventHandler(Protocol):
    """The callbacks of an informer; they must not wait, nor change an object."""

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Handle a new object.

        Args:
            is_in_initial_list: whether the object existed before the handler was added.
        """
        ...

    def on_update(self, old: Object, new: Object) -> None:
        """Handle an update; on a resync both objects are the same."""
        ...

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Handle a deletion.

        Args:
            obj: the object as it was at last.
            final_state_unknown: the deletion was missed, so it is only the last state that was
                seen (upstream's ``DeletedFinalStateUnknown``).
        """
        ...


def _ignore(*_: Object) -> None:
    """Ignore an event: the default of handler functions."""


@classes.frozen(kw_only=True)
class ResourceEventHandlerFuncs:
    """An event handler made of up to three functions; other events are ignored."""

    add: Callable[[Object], None] = _ignore
    update: Callable[[Object, Object], None] = _ignore
    delete: Callable[[Object], None] = _ignore

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Call ``add`` with the new object."""
        del is_in_initial_list
        self.add(obj)

    def on_update(self, old: Object, new: Object) -> None:
        """Call ``update`` with the old and the new object."""
        self.update(old, new)

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Call ``delete`` with the object's last known state."""
        del final_state_unknown
        self.delete(obj)


@classes.define(eq=False)
class Registration:
    """A handler of an informer.

    Attributes:
        handler: receives the changes.
        resync_period: seconds between resyncs, which call ``on_update`` for every object; 0 for
            never.
    """

    handler: ResourceEventHandler
    resync_period: float
    _informer: "SharedInformer" = attrs.field(repr=False)
    resync_at: float = attrs.field(init=False, default=0.0)

    def has_synced(self) -> bool:
        """Return whether the handler has received the whole initial list."""
        return self._informer.has_synced()

    def remove(self) -> None:
        """Unregister the handler."""
        self._informer.remove_handler(self)


class SharedInformer:
    """A cache of selected objects of one resource, shared within a process.

    Args:
        random: its own random number generator.
        indexes: the indexes of its store, besides that by namespace.

    Attributes:
        lister: the read access to the cached objects.
    """

    def __init__(
        self,
        client: ResourceClient,
        selection: Selection,
        random: Random,
        indexes: Mapping[str, IndexFunction] | None = None,
    ) -> None:
        self.indexer = Indexer({BY_NAMESPACE: index_by_namespace, **(indexes or {})})
        self.lister = Lister(self.indexer)
        self._reflector = Reflector(client, selection, self, random)
        self._registrations: list[Registration] = []
        self._synced = Event()
        self._resync_changed = Event()

    @property
    def revision(self) -> int:
        """The revision up to which the cache is complete; 0 before the first list."""
        return self._reflector.revision

    @property
    def problem(self) -> Exception | None:
        """The reason why the cache makes no progress, if any."""
        return self._reflector.problem

    @property
    def lists(self) -> int:
        """The number of lists so far."""
        return self._reflector.lists

    def has_synced(self) -> bool:
        """Return whether the initial list is in the store and all handlers have received it."""
        return self._synced.is_set()

    async def wait_for_sync(self) -> None:
        """Return once `has_synced`."""
        await self._synced.wait()

    def add_handler(
        self, handler: ResourceEventHandler, *, resync_period: float = 0.0
    ) -> Registration:
        """Register a handler: it receives the present objects at once, then every change."""
        registration = Registration(handler, resync_period, self)
        self._registrations.append(registration)
        for obj in self.indexer.list():
            handler.on_add(obj, is_in_initial_list=True)
        if resync_period:
            registration.resync_at = current_time() + resync_period
            self._resync_changed.set()
        return registration

    def remove_handler(self, registration: Registration) -> None:
        """Unregister a handler; do nothing if it is not registered."""
        if registration in self._registrations:
            self._registrations.remove(registration)

    async def run(self) -> NoReturn:
        """Keep the cache up to date until cancelled."""
        async with open_nursery() as nursery:
            nursery.start_soon(self._resync, name="resync")
            await self._reflector.run()
        raise AssertionError("a reflector runs for ever")

    # -- called by the reflector ---------------------------------------------------------------

    def replace(self, objects: Sequence[Object]) -> None:
        """Replace the contents by these objects, and call the handlers for each of them."""
        by_key = {key_of(obj): obj for obj in objects}
        for key in self.indexer:
            if key not in by_key:
                self._remove(key)
        initial = not self.has_synced()
        for key, obj in by_key.items():
            # Handlers can tell an unchanged object by ``old is new``.
            old = self.indexer.get(key)
            self._store_and_notify(key, old if old == obj else obj, initial=initial)
        self._synced.set()

    def apply(self, event: WatchEvent) -> None:
        """Apply one watch event, and call the handlers."""
        key = key_of(event.object)
        if event.type == DELETED:
            self._remove(key, event.object)
        else:
            self._store_and_notify(key, event.object, initial=False)

    def _store_and_notify(self, key: str, obj: Object, *, initial: bool) -> None:
        old = self.indexer.get(key)
        if old is not None:
            if uid_of(old) == uid_of(obj):
                self.indexer.put(key, obj)
                for registration in tuple(self._registrations):
                    registration.handler.on_update(old, obj)
                return
            self._remove(key)
        self.indexer.put(key, obj)
        for registration in tuple(self._registrations):
            registration.handler.on_add(obj, is_in_initial_list=initial)

    def _remove(self, key: str, final: Object | None = None) -> None:
        """Remove an object, if it exists.

        Args:
            final: the last state; ``None`` if the deletion was not observed.
        """
        old = self.indexer.remove(key)
        if old is None:
            return
        for registration in tuple(self._registrations):
            registration.handler.on_delete(
                old if final is None else final, final_state_unknown=final is None
            )

    # -- resync ------------------------------------------------------------------------------

    async def _resync(self) -> NoReturn:
        """Resync each handler at its own period: call it for every object."""
        while True:
            waiting = [
                registration for registration in self._registrations if registration.resync_period
            ]
            if not waiting:
                await self._resync_changed.wait()
                self._resync_changed = Event()
                continue
            now = current_time()
            first = min(waiting, key=lambda candidate: candidate.resync_at)
            if first.resync_at > now:
                with move_on_at(first.resync_at):
                    await self._resync_changed.wait()
                    self._resync_changed = Event()
                continue
            first.resync_at = now + first.resync_period
            for obj in self.indexer.list():
                first.handler.on_update(obj, obj)


class StartTask(Protocol):
    """Runs a task: `Actor.start_soon`, or `Nursery.start_soon`."""

    def __call__(self, async_fn: AsyncFunction, *args: object, name: str | None = None) -> None:
        """Run ``async_fn(*args)``, soon."""
        ...


class SharedInformerFactory:
    """Creates and starts informers, and shares existing ones.

    Args:
        client: reads and watches the objects.
        start_soon: runs them; they end with its owner.

    Source: client-go ``informers.SharedInformerFactory``.
    """

    def __init__(self, client: Client, start_soon: StartTask) -> None:
        self.client = client
        self._start_soon = start_soon
        self._informers: dict[tuple[GroupVersionResource, Selection], SharedInformer] = {}
        self._scopes: dict[SharedInformer, CancelScope] = {}

    def informer(
        self,
        resource: GroupVersionResource | str,
        namespace: str = "",
        *,
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
        indexes: dict[str, IndexFunction] | None = None,
    ) -> SharedInformer:
        """Return the informer of a selection; it runs from now on.

        Args:
            resource: as for `Client.resource`.
            namespace: the namespace of the objects; empty for all.
            indexes: the indexes that its store shall have, besides those that it has.
        """
        reader = self.client.resource(resource)
        selection = Selection.of(namespace, label_selector, field_selector)
        existing = self._informers.get((reader.resource, selection))
        if existing is not None:
            for name, function in (indexes or {}).items():
                existing.indexer.add_index(name, function)
            return existing
        random = self.client.session.requester.random(
            "informer",
            str(reader.resource),
            selection.namespace,
            selection.label_selector,
            selection.field_selector,
        )
        informer = SharedInformer(reader, selection, random, indexes)
        self._informers[reader.resource, selection] = informer
        self._start_soon(self._run, informer, name=f"informer of {reader.resource}")
        return informer

    async def _run(self, informer: SharedInformer) -> None:
        """Run an informer in a scope in which `stop` can cancel it."""
        if informer not in self._informers.values():  # stopped before this task began
            return
        with cancel_scope() as scope:
            self._scopes[informer] = scope
            await informer.run()

    def stop(self, resource: GroupVersionResource) -> None:
        """Stop the informers of a resource that is served no more."""
        for key in [key for key in self._informers if key[0] == resource]:
            informer = self._informers.pop(key)
            if scope := self._scopes.pop(informer, None):
                scope.cancel()

    async def wait_for_cache_sync(self) -> None:
        """Return once every informer requested so far has its initial list."""
        for informer in tuple(self._informers.values()):
            await informer.wait_for_sync()

    def entries(self) -> Iterator[tuple[GroupVersionResource, Selection, SharedInformer]]:
        """Yield the informers requested so far, each with its resource and selection."""
        for (resource, selection), informer in self._informers.items():
            yield resource, selection, informer

    def unsynced(self) -> dict[str, str]:
        """Return the resources whose initial list is not there, each with the last problem."""
        return {
            str(resource): str(informer.problem or "")
            for (resource, _), informer in self._informers.items()
            if not informer.has_synced()
        }


@runtime_checkable
class HasInformers(Protocol):
    """An actor with informers, whose caches can be compared with the stored objects.

    Attributes:
        informers: the informers since the latest start.
    """

    informers: SharedInformerFactory
