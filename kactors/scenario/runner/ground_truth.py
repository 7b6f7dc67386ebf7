"""The ground truth of a simulated cluster: the objects stored in etcd.

It sends no message, so it never influences the cluster. The first member of etcd that applies a
revision determines its content. Every other member must apply the same, even after a restart;
differences are stored in `GroundTruth.contradictions`.

Source: etcd's robustness tests validate watches by replaying persisted requests
(``tests/robustness/validate``); in one process the requests need not be reconstructed.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Final

from kactors.actors import Actor
from kactors.api.codec import decode
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.interpreter import classes
lazy from kactors.api.custom.definition import resources_of
lazy from kactors.apiserver.storage import name_in, prefix_of
lazy from kactors.cluster.simulated import SimulatedCluster
lazy from kactors.etcd.messages.kv import KeyValue
lazy from kactors.etcd.server.member_base import MemberBase
lazy from kactors.etcd.server.store import Store

#: Changes kept for comparing members; more than they ever lag behind each other.
_REMEMBERED: Final = 100_000
#: Kinds that change in a cluster in which nothing happens.
SIGNS_OF_LIFE: Final = ("events", "leases", "nodes")

Name = tuple[str, str]
"""Namespace (maybe empty) and name."""


@classes.frozen
class Change:
    """A created, updated or deleted object.

    Attributes:
        revision: the revision of the store after the change.
        at_ns: true time at which the first member applied it.
        resource: plural name of the kind, such as ``pods``.
        before: the earlier object; ``None`` if it did not exist.
        after: the new object; ``None`` after a deletion.
    """

    revision: int
    at_ns: int
    resource: str
    namespace: str
    name: str
    before: Object | None
    after: Object | None


@classes.frozen
class Contradiction:
    """A member of etcd has other data at a revision than the first one to apply it.

    Attributes:
        at_ns: true time.
        text: a description of the stored and of the applied data.
    """

    at_ns: int
    member: str
    text: str


class StoredObjects:
    """The objects of a simulated or a live cluster, which a subclass keeps up to date.

    Attributes:
        revision: the revision of the latest change.
        writes: the number of changes of objects, without heartbeats.
        contradictions: the differences between the data of members and the applied log.
        on_change: called with each change of an object, in order, when it is first applied.
    """

    def __init__(self, resources: Iterable[str], now_ns: Callable[[], int]) -> None:
        self.revision = 1
        self.writes = 0
        self.contradictions: list[Contradiction] = []
        self.on_change: list[Callable[[Change], None]] = []
        self._now_ns = now_ns
        self._objects: dict[str, dict[Name, Object]] = {name: {} for name in resources}
        self._changed = dict.fromkeys(self._objects, 0)

    def objects(self, resource: str) -> dict[Name, Object]:
        """Return the objects of a resource by namespace and name, which must not be changed.

        Raises:
            KeyError: the resource is unknown.
        """
        return self._objects[resource]

    def get(self, resource: str, namespace: str, name: str) -> Object | None:
        """Return one object; ``None`` if it is not there."""
        return self._objects[resource].get((namespace, name))

    def changed(self, resource: str) -> int:
        """Return the revision of the latest change of a resource's objects; 0 if there was none.

        Raises:
            KeyError: the resource is unknown.
        """
        return self._changed[resource]

    def in_namespace(self, resource: str, namespace: str) -> Iterator[Object]:
        """Yield the objects of a namespace."""
        for (its_namespace, _), obj in self.objects(resource).items():
            if its_namespace == namespace:
                yield obj

    def names(self) -> tuple[str, ...]:
        """Return the names of all resources, as `objects` takes them."""
        return tuple(self._objects)


class GroundTruth(StoredObjects):
    """The stored objects of a cluster, from the member with the latest revision.

    Create it before the cluster runs.

    Custom resources are followed from their definition on; if their plural is already in use, by a
    name with their group, such as ``jobs.batch.volcano.sh``.
    """

    def __init__(self, cluster: SimulatedCluster) -> None:
        kernel = cluster.world.simulation.kernel
        super().__init__((resource.plural for resource in REGISTRY), lambda: kernel.now_ns)
        self._prefixes: dict[bytes, Resource] = {
            prefix_of(resource): resource for resource in REGISTRY
        }
        self._qualified: dict[bytes, str] = {}  # such names by prefix
        #: The value written to each key at each revision; none for a deletion.
        self._written: OrderedDict[tuple[int, bytes], bytes | None] = OrderedDict()
        self._places: dict[str, tuple[object, int]] = {}
        cluster.observer.on_made.append(self._on_actor_created)

    # -- reading -------------------------------------------------------------------------

    def resources(self) -> tuple[Resource, ...]:
        """Return all resources that are known by their plural, custom ones last."""
        return tuple(kind for key, kind in self._prefixes.items() if key not in self._qualified)

    def resource(self, name: str) -> Resource:
        """Return the resource with one of the `names`."""
        kinds = self._prefixes.items()
        return next(kind for key, kind in kinds if self._qualified.get(key, kind.plural) == name)

    # -- following -----------------------------------------------------------------------

    def _on_actor_created(self, host: str, actor: Actor) -> None:
        if isinstance(actor, MemberBase):
            actor.on_applied.append(partial(self.follow, host))

    def follow(self, host: str, store: Store) -> None:
        """Process the changes that a member has applied since the last call."""
        mvcc = store.mvcc
        known, revision = self._places.get(host, (None, 0))
        if known is not mvcc:  # a new life, or another's snapshot: all that it holds is looked at
            revision = 0
            if mvcc.revision > self.revision and mvcc.compacted > self.revision:
                text = f"it begins at revision {mvcc.revision}, which no other member has reached"
                self._record_contradiction(host, text)
        elif mvcc.revision == revision:
            return
        known_revision = self.revision
        for kv, _ in mvcc.log[mvcc.position(revision + 1) :]:
            self._apply_first_change(host, kv, known_revision)
        self._places[host] = (mvcc, mvcc.revision)

    def _apply_first_change(self, host: str, kv: KeyValue, known_revision: int) -> None:
        """Process one change; a revision is taken from the first member that has applied it."""
        value = kv.value if kv.version else None
        identity = (kv.mod_revision, kv.key)
        if kv.mod_revision > known_revision:
            self.revision = kv.mod_revision
            self._written[identity] = value
            if len(self._written) > _REMEMBERED:
                self._written.popitem(last=False)
            self._apply_change(kv, value)
        elif identity not in self._written:
            oldest = next(iter(self._written))[0]
            if kv.mod_revision > oldest:
                text = f"it changed {_key_text(kv)}, which no other member has changed there"
                self._record_contradiction(host, text)
        elif self._written[identity] != value:
            verb = "deleted" if value is None else "wrote something else to"
            self._record_contradiction(host, f"it {verb} {_key_text(kv)}")

    def _record_contradiction(self, host: str, text: str) -> None:
        whole = (
            f"The etcd member on {host} has different data from the members before it: {text}; "
            "all must apply the same writes in the same order"
        )
        self.contradictions.append(Contradiction(self._now_ns(), host, whole))

    def _apply_change(self, kv: KeyValue, value: bytes | None) -> None:
        resource = self._resource_of(kv.key)
        if resource is None:
            return
        prefix = prefix_of(resource)
        plural = self._qualified.get(prefix, resource.plural)
        self.writes += plural not in SIGNS_OF_LIFE
        namespace, name = name_in(prefix, kv.key)
        objects = self._objects[plural]
        self._changed[plural] = kv.mod_revision
        before = objects.get((namespace, name))
        if value is None:
            after = None
            objects.pop((namespace, name), None)
        else:
            after = objects[namespace, name] = decode(value, kv.mod_revision)
            if plural == "customresourcedefinitions":
                self._define(after)
        if self.on_change:
            change = Change(kv.mod_revision, self._now_ns(), plural, namespace, name, before, after)
            for listener in self.on_change:
                listener(change)

    def _define(self, definition: Object) -> None:
        """Include the objects of a custom resource."""
        for served in resources_of(definition):
            # With a conversion webhook, even the stored version is served through a conversion.
            resource = served if served.conversion is None else served.conversion.stored
            prefix, name = prefix_of(resource), resource.plural
            if prefix not in self._prefixes:
                if name in self._objects:
                    name = self._qualified[prefix] = resource.qualified_name
                self._prefixes[prefix] = resource
                self._objects[name] = {}
                self._changed[name] = 0

    def _resource_of(self, key: bytes) -> Resource | None:
        """Return the resource of a key, by the longest matching prefix."""
        end = key.rfind(b"/")
        while end > 0:
            resource = self._prefixes.get(key[: end + 1])
            if resource is not None:
                return resource
            end = key.rfind(b"/", 0, end)
        return None


def _key_text(kv: KeyValue) -> str:
    return f"{kv.key.decode(errors='replace')} at revision {kv.mod_revision}"
