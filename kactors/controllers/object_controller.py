"""The base of most controllers: clock, own writes, and statuses."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Final

from kactors.api.errors import Conflict, NotFound
from kactors.api.features import enabled
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    is_being_deleted,
    key_of,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    revision_of,
    uid_of,
)
from kactors.api.objects import Object, replaced
from kactors.client.controller import Controller
from kactors.client.indexer import Lister
from kactors.client.informer import SharedInformer
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import MERGE_PATCH, GroupVersionResource
from kactors.controllers.controller_ref_manager import adoption_patch, claim, release_patch
from kactors.runtime import open_nursery

BEHIND_SECONDS: Final = 1.0
"""The fallback delay if a cache lacks our own writes: an event normally arrives before."""


MAX_RETRIES: Final = 15
"""Retries after which some controllers drop a key: with default back-off, 164 seconds."""


class OwnWrites:
    """The controller's own writes, to detect an outdated cache.

    A decision based on a cache that does not contain the last decision's writes would repeat these.
    So the revision of each key's last write is stored until the cache has reached it.
    """

    def __init__(self, informer: SharedInformer) -> None:
        self._informer = informer
        self._revisions: dict[str, int] = {}
        self._waiting: set[str] = set()

    def note(self, key: str, written: Object) -> None:
        """Record an object that was returned by a write."""
        self._revisions[key] = max(self._revisions.get(key, 0), revision_of(written))

    def behind(self, key: str) -> bool:
        """Return whether the cache lacks the latest write of this key."""
        wanted = self._revisions.get(key)
        if wanted is None:
            return False
        if self._informer.revision < wanted:
            self._waiting.add(key)
            return True
        del self._revisions[key]
        self._waiting.discard(key)
        return False

    def is_waiting(self, key: str) -> bool:
        """Return whether the last call of `behind` has put off the work on this key."""
        return key in self._waiting

    def is_echo(self, key: str, obj: Object) -> bool:
        """Return whether an object is the latest write of this key, for which no work waits."""
        return self._revisions.get(key) == revision_of(obj) and key not in self._waiting


def _selector_of(owner: Object) -> LabelSelector | None:
    selector = owner["spec"].get("selector")
    return None if selector is None else LabelSelector.from_object(selector)


def adopters(
    owners: Lister,
    orphan: Object,
    also: Callable[[Object, Object], bool] = lambda *_: True,
    selector_of: Callable[[Object], LabelSelector | None] = _selector_of,
) -> list[str]:
    """Return the keys of the owners whose selectors match an object without a controller.

    Args:
        owners: the cache of the possible owners.
        orphan: an object; if it has a controller, there are no adopters.
        also: a further condition on owner and object, such as a matching name.
        selector_of: returns the selector of an owner, if it has one.
    """
    if owner_of_controller(orphan) is not None:
        return []
    labels = labels_of(orphan)
    return [
        key_of(owner)
        for owner in owners.list(namespace_of(orphan))
        if (selector := selector_of(owner)) is not None
        and selector.matches(labels)
        and also(owner, orphan)
    ]


def candidates(objects: Lister, owner: Object) -> list[Object]:
    """Return the objects that ``owner`` controls, and its namespace's orphans."""
    namespace = namespace_of(owner)
    orphans = (orphan for orphan in objects.controlled_by("") if namespace_of(orphan) == namespace)
    return [*objects.controlled_by(uid_of(owner)), *orphans]


class ObjectController(Controller):
    """Base of the controllers in this package."""

    def now_ns(self) -> int:
        """Return the wall-clock time of this host, in nanoseconds since 1970."""
        return self.host.clock.wall_ns()

    def has_feature(self, feature: str) -> bool:
        """Return whether the cluster's release has a feature of `kactors.api.features`."""
        return enabled(feature, self._context.minor)

    async def write_status(
        self, resource: str, obj: Object, status: Object, *, over_changes: bool = False
    ) -> Object:
        """Update the status of an object if it differs; return the stored object.

        Args:
            status: the new status.
            over_changes: whether to retry once if the object was changed since ``obj`` was read.

        Raises:
            Conflict: the object was changed, or replaced, since ``obj`` was read.
            ApiError, ClientError: as any write.
        """
        status = without_empty_counts(resource, status)
        if (obj.get("status") or {}) == status:
            return obj
        client = self.client.resource(resource)
        try:
            return await client.update_status(replaced(obj, status, "status"))
        except Conflict:
            latest = await client.get(name_of(obj), namespace_of(obj)) if over_changes else {}
            if not latest or uid_of(latest) != uid_of(obj):
                raise
        return await client.update_status(replaced(latest, status, "status"))

    async def claim(
        self,
        owner_resource: str,
        resource: GroupVersionResource | str,
        owner: Object,
        selector: LabelSelector,
        objects: Iterable[Object],
        *,
        also: Callable[[Object], bool] = lambda _: True,
        finalizer: str = "",
    ) -> list[Object]:
        """Adopt matching orphans, and release other objects; return the owned ones.

        Args:
            owner_resource: the resource of ``owner``.
            resource: the resource of ``objects``.
            owner: must have ``kind`` and ``apiVersion``.
            selector: the owner's.
            objects: objects in the owner's namespace, at least its own and orphans.
            also: an additional condition for objects.
            finalizer: the finalizer for adopted objects; may be empty.

        Raises:
            ApiError, ClientError: as any write; but not because an object has gone.
        """
        claims = claim(owner, selector, objects, also=also)
        owned = list(claims.owned)
        client = self.client.resource(resource)
        if claims.adopt and await self._may_adopt(self.client.resource(owner_resource), owner):
            for obj in claims.adopt:
                adopted = await _patch_if_present(
                    client, obj, adoption_patch(obj, owner, finalizer)
                )
                if adopted is not None:
                    owned.append(adopted)
        for obj in claims.release:
            await _patch_if_present(client, obj, release_patch(obj, owner))
        return owned

    async def _may_adopt(self, client: ResourceClient, owner: Object) -> bool:
        """Ask the apiserver whether the owner still exists and is not being deleted."""
        try:
            latest = await client.get(name_of(owner), namespace_of(owner))
        except NotFound:
            return False
        return uid_of(latest) == uid_of(owner) and not is_being_deleted(latest)


async def _patch_if_present(client: ResourceClient, obj: Object, patch: Object) -> Object | None:
    try:
        return await client.patch(name_of(obj), patch, namespace_of(obj), content_type=MERGE_PATCH)
    except NotFound:
        return None


async def parallelize[ItemT](
    workers: int, items: Iterable[ItemT], work: Callable[[ItemT], Awaitable[None]]
) -> None:
    """Call ``work`` for each item, with at most ``workers`` concurrent calls.

    They are started in order. Returns when all have ended; an exception of one cancels the others.

    Source: client-go ``util/workqueue/parallelizer.go``.
    """
    left = iter(items)

    async def worker() -> None:
        for item in left:
            await work(item)

    async with open_nursery() as nursery:
        for _ in range(workers):
            nursery.start_soon(worker)


_LEFT_OUT: Final[Mapping[str, frozenset[str]]] = {
    resource: frozenset(names.split())
    for resource, names in {
        "deployments": "replicas updatedReplicas readyReplicas availableReplicas "
        "unavailableReplicas observedGeneration",
        "replicasets": "fullyLabeledReplicas readyReplicas availableReplicas observedGeneration",
        "replicationcontrollers": "fullyLabeledReplicas readyReplicas availableReplicas "
        "observedGeneration",
        "statefulsets": "readyReplicas currentReplicas updatedReplicas observedGeneration",
        "daemonsets": "updatedNumberScheduled numberAvailable numberUnavailable observedGeneration",
        "horizontalpodautoscalers": "currentReplicas",
        "jobs": "active succeeded failed completedIndexes",
    }.items()
}


def without_empty_counts(resource: str, status: Object) -> Object:
    """Return a status without zero counts that this resource omits.

    Example:
        >>> without_empty_counts("replicasets", {"replicas": 0, "readyReplicas": 0})
        {'replicas': 0}

    Source: the tags ``omitempty`` of kubernetes staging/src/k8s.io/api, apps/v1/types.go,
    batch/v1/types.go and core/v1/types.go.
    """
    names = _LEFT_OUT.get(resource)
    if names is None:
        return status
    return {name: value for name, value in status.items() if value or name not in names}
