"""The garbage collector, which deletes dependents and updates owner references."""

from collections.abc import Iterable
from typing import ClassVar, Final

from kactors.api.errors import ApiError, Conflict, NotFound
from kactors.api.meta import is_being_deleted, namespace_of, owners_of, uid_of
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.client.errors import ClientError, StaleCache, TerminalError
from kactors.client.events import WARNING
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformer
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import MERGE_PATCH, GroupVersionResource
from kactors.client.workqueue import WorkQueue
from kactors.controllers.errors import NoKindMatch
from kactors.controllers.garbage_collector.graph import (
    FOREGROUND,
    ORPHAN,
    Delete,
    DropOwners,
    Graph,
    Identity,
    Node,
    OwnerState,
    ReferenceCache,
    decide,
    identity_of_owner,
    node_of,
    patch_finalizers,
    patch_owners,
)
from kactors.controllers.kinds import DEFINITIONS, Kinds, defined
from kactors.controllers.object_controller import ObjectController, parallelize
from kactors.interpreter import classes
from kactors.runtime.probes import declare, sometimes

ORPHANED_AT_ONCE: Final = 20
IGNORED: Final = ("events",)
"""Resources that own nothing and that have no owners."""

_CIRCLE = "garbage collector: owners that wait for each other"
_ABSENT = "garbage collector: an owner that is not in the graph is absent"
_BEHIND = "garbage collector: an owner that is not in the graph is there"
declare(_ABSENT, _BEHIND)
declare(_CIRCLE, rare=True)


class GarbageCollector(ObjectController):
    """Processes objects, by uid, after changes of their owners or dependents.

    Source: kubernetes pkg/controller/garbagecollector/garbagecollector.go.
    """

    component: ClassVar[str] = "garbage-collector-controller"
    workers: ClassVar[int] = 20

    def setup(self) -> None:
        """Watch the objects of all resources."""
        self.graph = Graph(self._report_foreign_owner)
        self._absent = ReferenceCache()
        self._grower = _Grow(self.graph, self.queue, self._absent)
        self._informers: dict[GroupVersionResource, SharedInformer] = {}
        for resource in REGISTRY:
            if resource.plural not in IGNORED:
                names = GroupVersionResource.of(resource)
                self._informers[names] = self.follows(resource.qualified_name, self._grower)
        definitions = self.follows(
            DEFINITIONS,
            ResourceEventHandlerFuncs(
                add=self._follow,
                update=lambda _, new: self._follow(new),
                delete=self._stop_watching,
            ),
        )
        self.kinds = Kinds(definitions)

    def _follow(self, definition: Object) -> None:
        """Watch the objects of a custom kind; source: ``Sync``."""
        kind = defined(definition)
        if kind is not None and kind.names not in self._informers:
            informer = self._informers[kind.names] = self.informers.informer(kind.names)
            self.listen(informer, self._grower)

    def _stop_watching(self, definition: Object) -> None:
        kind = defined(definition)
        informer = None if kind is None else self._informers.pop(kind.names, None)
        if kind is not None and informer is not None:
            self.informers.stop(kind.names)
            for obj in informer.indexer.list():  # no event reports their deletion
                self._grower.on_delete(obj, final_state_unknown=True)

    def _report_foreign_owner(self, dependent: Node, reference: Object) -> None:
        """Record an event about an invalid owner; source: ``reportInvalidNamespaceOwnerRef``."""
        identity = dependent.identity
        metadata = {"namespace": identity.namespace, "name": identity.name, "uid": dependent.uid}
        about = {"apiVersion": identity.api_version, "kind": identity.kind, "metadata": metadata}
        owner = (
            f"[{reference['apiVersion']}/{reference['kind']}, namespace: {identity.namespace}, "
            f"name: {reference['name']}, uid: {reference['uid']}]"
        )
        message = f'ownerRef {owner} does not exist in namespace "{identity.namespace}"'
        self.recorder.event(about, WARNING, "OwnerRefInvalidNamespace", message)

    async def reconcile(self, key: str) -> float | None:
        """Delete an object, or remove its owner references, or release its dependents."""
        node = self.graph.get(key)
        if node is None or (node.deleting and not node.waiting and not node.orphaning):
            return None
        if not self.graph.in_question(node):
            return None
        client = self._client_of(node.identity)
        if client is None:
            return None
        try:
            latest = await client.get(node.identity.name, node.identity.namespace)
        except NotFound:
            return None  # the informer will deliver the deletion
        if uid_of(latest) != node.uid:
            return None
        now = node_of(latest)
        if now.orphaning:
            await self._orphan(client, latest)
        elif now.waiting:
            await self._wait_for_dependents(client, latest)
        elif not is_being_deleted(latest):
            await self._decide(client, latest)
        return None

    # -- owners that wait ------------------------------------------------------------------------

    async def _orphan(self, client: ResourceClient, owner: Object) -> None:
        """Remove the owner reference from all dependents, then the owner's finalizer.

        Source: ``attemptToOrphanWorker``.
        """
        uid = uid_of(owner)
        problems: list[ApiError | ClientError] = []

        async def release(dependent: Node) -> None:
            """Remove the owner reference from a dependent."""
            their_client = self._client_of(dependent.identity)
            if their_client is None:
                return
            try:
                known = self._cached_object(their_client, dependent)
                if known is None or not await _disown(their_client, known, uid):
                    identity = dependent.identity
                    obj = await their_client.get(identity.name, identity.namespace)
                    if uid_of(obj) == dependent.uid:
                        await _merge_patch(their_client, obj, patch_owners(obj, without=(uid,)))
            except NotFound:
                return
            except (ApiError, ClientError) as problem:
                problems.append(problem)  # in an exception group, it would end the controller

        await parallelize(ORPHANED_AT_ONCE, self.graph.dependents(uid), release)
        if problems:
            raise problems[0]
        await _merge_patch(client, owner, patch_finalizers(owner, ORPHAN))

    def _cached_object(self, client: ResourceClient, node: Node) -> Object | None:
        informer = self._informers.get(client.resource)
        identity = node.identity
        key = f"{identity.namespace}/{identity.name}" if identity.namespace else identity.name
        cached = None if informer is None else informer.indexer.get(key)
        return cached if cached is not None and uid_of(cached) == node.uid else None

    async def _wait_for_dependents(self, client: ResourceClient, owner: Object) -> None:
        """Remove the finalizer of an owner without blocking dependents; otherwise delete these.

        Source: ``processDeletingDependentsItem``.
        """
        blocking = self.graph.blocking(uid_of(owner))
        if not blocking:
            await _merge_patch(client, owner, patch_finalizers(owner, FOREGROUND))
        for dependent in blocking:
            if not dependent.waiting:
                self.queue.add(dependent.uid)

    # -- objects whose owners are in question ------------------------------------------------------

    async def _decide(self, client: ResourceClient, obj: Object) -> None:
        """Delete an object, or change its owner references; source: ``attemptToDeleteItem``."""
        states = {owner["uid"]: await self._state_of(obj, owner) for owner in owners_of(obj)}
        uid = uid_of(obj)
        dependents = self.graph.dependents(uid)
        circle = any(dependent.has_waited for dependent in dependents)
        match decide(obj, states, dependents=bool(dependents), circle=circle):
            case DropOwners(uids):
                await _merge_patch(client, obj, patch_owners(obj, without=uids))
            case Delete(policy, unblock):
                if unblock:
                    sometimes(_CIRCLE)
                    obj = await _merge_patch(client, obj, patch_owners(obj, unblock=True))
                await _delete(client, obj, policy)
            case None if not all(map(self.graph.get, states)):
                raise StaleCache(uid)  # an owner can come and go without any event

    async def _state_of(self, obj: Object, reference: Object) -> OwnerState:
        """Return the state of an owner, from the graph or else from the apiserver.

        Source: ``isDangling``, ``classifyReferences``.

        Raises:
            NoKindMatch: no apiserver serves the kind, so it is unknown whether the owner exists.
            TerminalError: the owner is namespaced, but the object is not.
        """
        uid, namespace = reference["uid"], namespace_of(obj)
        names = (identity_of_owner(reference, scope) for scope in ("", namespace))
        if any(self._absent.has(uid, name) for name in names):
            return OwnerState.ABSENT
        resource = self.kinds.find(reference["apiVersion"], reference["kind"])
        if resource is None:
            raise NoKindMatch(reference["apiVersion"], reference["kind"])
        if resource.namespaced and not namespace:
            raise TerminalError("cluster-scoped objects cannot refer to namespaced owners")
        identity = identity_of_owner(reference, namespace if resource.namespaced else "")
        known = self.graph.get(uid)
        if known is None or known.identity != identity:
            client = self.client.resource(resource.names)
            owner = await _get_or_none(client, identity)
            if owner is None or uid_of(owner) != uid:
                sometimes(_ABSENT)
                self._absent.add(uid, identity)
                return OwnerState.ABSENT
            sometimes(_BEHIND)
            known = node_of(owner)
        return OwnerState.WAITING if known.waiting else OwnerState.SOLID

    def _client_of(self, identity: Identity) -> ResourceClient | None:
        resource = self.kinds.find(identity.api_version, identity.kind)
        return None if resource is None else self.client.resource(resource.names)


async def _get_or_none(client: ResourceClient, identity: Identity) -> Object | None:
    try:
        return await client.get(identity.name, identity.namespace)
    except NotFound:
        return None


async def _disown(client: ResourceClient, obj: Object, owner_uid: str) -> bool:
    """Remove an owner reference; return False if the object has changed since it was cached."""
    try:
        await _merge_patch(client, obj, patch_owners(obj, without=(owner_uid,)))
    except Conflict:
        return False
    return True


async def _merge_patch(client: ResourceClient, obj: Object, patch: Object) -> Object:
    metadata = obj["metadata"]
    return await client.patch(
        metadata["name"], patch, metadata.get("namespace", ""), content_type=MERGE_PATCH
    )


async def _delete(client: ResourceClient, obj: Object, policy: str) -> None:
    """Delete this version of an object; the deletion fails if it has changed."""
    metadata = obj["metadata"]
    same = {key: metadata[key] for key in ("uid", "resourceVersion")}
    options = {"propagationPolicy": policy, "preconditions": same}
    try:
        await client.delete(metadata["name"], metadata.get("namespace", ""), options=options)
    except NotFound:
        return


@classes.frozen
class _Grow:
    """An event handler that updates the graph, and queues affected objects."""

    graph: Graph
    queue: WorkQueue[str]
    absent: ReferenceCache

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Add an object to the graph."""
        del is_in_initial_list
        self._add(self.graph.put(obj))

    def on_update(self, old: Object, new: Object) -> None:
        """Update an object in the graph."""
        del old
        self._add(self.graph.put(new))

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Remove an object from the graph."""
        del final_state_unknown
        uid = uid_of(obj)
        if self.graph.has_dependents(uid):
            self.absent.add(uid, node_of(obj).identity)
        self._add(self.graph.remove(uid))

    def _add(self, uids: Iterable[str]) -> None:
        """Queue objects by their UIDs."""
        for uid in uids:
            self.queue.add(uid)
