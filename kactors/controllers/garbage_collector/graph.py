"""The ownership graph: all objects with their owner references, updated by informers.

Owners are identified by uid. An owner that is not in the graph may still exist, because its
informer may lag behind. Only a read from the apiserver proves that it does not.

Source: kubernetes pkg/controller/garbagecollector/graph.go, graph_builder.go. Upstream puts a
virtual node in the place of an owner that it has not seen; here the owner is read when the
dependent is processed; kubernetes pkg/controller/garbagecollector/garbagecollector.go:
attemptToDeleteItem, processDeletingDependentsItem, orphanDependents.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from enum import Enum
from typing import Final

import attrs

from kactors.api.meta import (
    api_version_of,
    finalizers_of,
    is_being_deleted,
    kind_of,
    name_of,
    namespace_of,
    owners_of,
    uid_of,
)
from kactors.api.objects import Object
from kactors.interpreter import classes

FOREGROUND: Final = "foregroundDeletion"
ORPHAN: Final = "orphan"


@classes.frozen
class Identity:
    """The kind, namespace and name of an object, which a later object can have as well."""

    api_version: str
    kind: str
    namespace: str
    name: str


@classes.frozen
class Node:
    """An object in the ownership graph.

    Attributes:
        owners: its owner references.
        deleting: whether it was deleted.
        waiting: whether it is being deleted, and waits for the deletion of its dependents.
        orphaning: whether it is being deleted, and waits until its dependents are orphaned.
        has_waited: whether it is or ever was ``waiting``; upstream never takes that mark away.
    """

    uid: str
    identity: Identity
    owners: tuple[Object, ...] = attrs.field(eq=False)
    deleting: bool = False
    waiting: bool = False
    orphaning: bool = False
    has_waited: bool = False

    def blocks(self, owner_uid: str) -> bool:
        """Return whether the object blocks the foreground deletion of an owner."""
        return any(
            owner.get("uid") == owner_uid and owner.get("blockOwnerDeletion")
            for owner in self.owners
        )


def node_of(obj: Object) -> Node:
    """Return the graph's node of an object, which must have ``kind`` and ``apiVersion``."""
    deleting = is_being_deleted(obj)
    finalizers = finalizers_of(obj)
    return Node(
        uid=uid_of(obj),
        identity=Identity(api_version_of(obj), kind_of(obj), namespace_of(obj), name_of(obj)),
        owners=tuple(owners_of(obj)),
        deleting=deleting,
        waiting=deleting and FOREGROUND in finalizers,
        orphaning=deleting and ORPHAN in finalizers,
    )


def identity_of_owner(reference: Object, namespace: str) -> Identity:
    """Return the identity of an owner; ``namespace`` is empty for dependents without one."""
    return Identity(reference["apiVersion"], reference["kind"], namespace, reference["name"])


def _ignore_reference(dependent: Node, reference: Object) -> None:
    del dependent, reference


class Graph:
    """All objects by uid, with their dependents.

    Args:
        on_foreign_owner: called with a dependent and its reference to an owner in another
            namespace, when both are known.
    """

    def __init__(
        self, on_foreign_owner: Callable[[Node, Object], None] = _ignore_reference
    ) -> None:
        self._nodes: dict[str, Node] = {}
        self._dependents: dict[str, dict[str, None]] = {}
        self._on_foreign_owner = on_foreign_owner

    def __len__(self) -> int:
        return len(self._nodes)

    def get(self, uid: str) -> Node | None:
        """Return an object; ``None`` if it is not known."""
        return self._nodes.get(uid)

    def dependents(self, uid: str) -> list[Node]:
        """Return the objects with this owner, which itself may be unknown."""
        return [self._nodes[dependent_uid] for dependent_uid in self._dependents.get(uid, ())]

    def has_dependents(self, uid: str) -> bool:
        """Return whether an object has this owner."""
        return uid in self._dependents

    def put(self, obj: Object) -> list[str]:
        """Add or update an object; return the uids of the objects to process.

        Source: ``processGraphChanges``, ``processTransitions``.
        """
        node = node_of(obj)
        before = self._nodes.get(node.uid)
        if node.waiting or (before is not None and before.has_waited):
            node = attrs.evolve(node, has_waited=True)
        self._nodes[node.uid] = node
        moved = before is None or before.owners != node.owners
        affected = self._own(before, node) if moved else {}
        if node.waiting and (before is None or not before.waiting):
            affected |= {**self._dependents.get(node.uid, {}), node.uid: None}
        if node.orphaning:
            affected[node.uid] = None
        return list(affected)

    def _own(self, before: Node | None, node: Node) -> dict[str, None]:
        """Update the edges to a node's owners; return the uids of the objects to process."""
        affected: dict[str, None] = {}
        known: set[str] = set()
        if before is not None:
            owners = (old.uid for old in self._known_owners(before.owners) if self.in_question(old))
            affected = {uid: None for uid in owners if before.blocks(uid) and not node.blocks(uid)}
            known = {owner["uid"] for owner in before.owners}
            self._remove_from_owners(before)
        for reference in node.owners:
            self._dependents.setdefault(reference["uid"], {})[node.uid] = None
            owner = self._nodes.get(reference["uid"])
            if owner is not None and reference["uid"] not in known:
                self._check_namespace(owner, node)
        if before is None:
            for dependent in self.dependents(node.uid):
                self._check_namespace(node, dependent)
        # As upstream, a new dependent of a waiting owner stays until that owner is processed again.
        if not all(self._is_known(node, owner) for owner in node.owners):
            affected[node.uid] = None
        return affected

    def _check_namespace(self, owner: Node, dependent: Node) -> None:
        if owner.identity.namespace not in {"", dependent.identity.namespace}:
            reference = next(
                reference for reference in dependent.owners if reference["uid"] == owner.uid
            )
            self._on_foreign_owner(dependent, reference)

    def in_question(self, node: Node) -> bool:
        """Return whether an object has to be processed, because of its own state or its owners'.

        During the initial lists, dependents may arrive before their owners. Upstream then reads the
        owner once (``addDependentToOwners``); here there is no request if the owner has arrived by
        the time the object is processed.
        """
        waits = node.waiting or node.orphaning or bool(self._waiting_owners(node))
        return waits or not all(self._is_known(node, owner) for owner in node.owners)

    def remove(self, uid: str) -> list[str]:
        """Remove an object; return the uids of the objects to process."""
        node = self._nodes.pop(uid, None)
        if node is None:
            return []
        self._remove_from_owners(node)
        return list(self._waiting_owners(node) | self._dependents.get(uid, {}))

    def blocking(self, uid: str) -> list[Node]:
        """Return the dependents that block the foreground deletion of an owner."""
        return [dependent for dependent in self.dependents(uid) if dependent.blocks(uid)]

    def _is_known(self, node: Node, reference: Object) -> bool:
        """Return whether an owner exists as referenced."""
        owner = self._nodes.get(reference["uid"])
        if owner is None:
            return False
        identity = owner.identity
        reachable = identity.namespace in {"", node.identity.namespace}
        return reachable and identity == identity_of_owner(reference, identity.namespace)

    def _remove_from_owners(self, node: Node) -> None:
        for owner in node.owners:
            dependents = self._dependents.get(owner["uid"])
            if dependents is not None:
                dependents.pop(node.uid, None)
                if not dependents:
                    del self._dependents[owner["uid"]]

    def _waiting_owners(self, node: Node) -> dict[str, None]:
        return {owner.uid: None for owner in self._known_owners(node.owners) if owner.waiting}

    def _known_owners(self, references: Iterable[Object]) -> list[Node]:
        owners = (self._nodes.get(reference["uid"]) for reference in references)
        return [owner for owner in owners if owner is not None]


class OwnerState(Enum):
    """The state of an owner."""

    SOLID = "it is there, or nobody knows better"
    WAITING = "it waits for its dependents to be gone"
    ABSENT = "it is gone"


@classes.frozen
class DropOwners:
    """Keep the object, but remove these owner references."""

    uids: tuple[str, ...]


@classes.frozen
class Delete:
    """Delete the object.

    Attributes:
        policy: the propagation policy for its dependents.
        unblock: whether to stop its owners from waiting for it first, because they wait for each
            other.
    """

    policy: str
    unblock: bool = False


def decide(
    obj: Object, owners: Mapping[str, OwnerState], *, dependents: bool, circle: bool
) -> DropOwners | Delete | None:
    """Return the action for an object that is not being deleted; ``None`` for no action.

    Args:
        obj: the object, as it is stored.
        owners: the state of each of its owners, by uid.
        circle: whether a dependent has also waited for its own dependents.
    """
    references = owners_of(obj)
    if not references:
        return None
    states = {reference["uid"]: owners[reference["uid"]] for reference in references}
    if OwnerState.SOLID in states.values():
        gone = tuple(uid for uid, state in states.items() if state is not OwnerState.SOLID)
        return DropOwners(gone) if gone else None
    if OwnerState.WAITING in states.values() and dependents:
        # The owner waits for all below it, so this object has to wait for its own, too.
        return Delete("Foreground", unblock=circle)
    finalizers = finalizers_of(obj)
    if ORPHAN in finalizers:
        return Delete("Orphan")
    return Delete("Foreground" if FOREGROUND in finalizers else "Background")


def patch_owners(obj: Object, *, without: tuple[str, ...] = (), unblock: bool = False) -> Object:
    """Return the merge patch that removes owner references, or their ``blockOwnerDeletion``."""
    remaining = [
        {**owner, "blockOwnerDeletion": False}
        if unblock and "blockOwnerDeletion" in owner
        else owner
        for owner in owners_of(obj)
        if owner["uid"] not in without
    ]
    return _metadata_patch(obj, "ownerReferences", remaining)


def patch_finalizers(obj: Object, without: str) -> Object:
    """Return the merge patch that removes a finalizer."""
    return _metadata_patch(
        obj, "finalizers", [finalizer for finalizer in finalizers_of(obj) if finalizer != without]
    )


def _metadata_patch(obj: Object, name: str, value: list[Object] | list[str]) -> Object:
    # A merge patch replaces lists, so it must be a patch of just this version of just this object.
    metadata = obj["metadata"]
    same = {key: metadata[key] for key in ("uid", "resourceVersion")}
    return {"metadata": {**same, name: value or None}}


ABSENT_OWNERS: Final = 500


class ReferenceCache:
    """A cache of missing owners by uid and identity; the least recently used are removed first.

    An owner that was absent once stays so, because uids are never reused.

    Source: kubernetes pkg/controller/garbagecollector/uid_cache.go.

    Args:
        entries: the maximum number of owners.
    """

    def __init__(self, entries: int = ABSENT_OWNERS) -> None:
        self._entries = entries
        self._recent: OrderedDict[tuple[str, Identity], None] = OrderedDict()

    def add(self, uid: str, identity: Identity) -> None:
        """Add an owner."""
        self._recent[uid, identity] = None
        self._recent.move_to_end((uid, identity))
        if len(self._recent) > self._entries:
            self._recent.popitem(last=False)

    def has(self, uid: str, identity: Identity) -> bool:
        """Return whether an owner is in the cache, and mark it as used."""
        if (uid, identity) not in self._recent:
            return False
        self._recent.move_to_end((uid, identity))
        return True
