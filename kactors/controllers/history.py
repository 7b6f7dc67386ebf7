"""The history of templates, stored as ControllerRevisions for updates and rollbacks.

Source: kubernetes pkg/controller/history/controller_history.go; stateful_set_control.go
(getStatefulSetRevisions, setMatchesLatestExistingRevision), daemon/update.go (constructHistory);
kubernetes pkg/controller/controller_utils.go (ComputeHash), apimachinery pkg/util/rand.
"""

import json
from collections.abc import Collection, Sequence
from typing import Final

from kactors.api.defaults import default_template
from kactors.api.errors import AlreadyExists, ApiError, NotFound
from kactors.api.meta import (
    annotations_of,
    controller_ref,
    creation_time_of,
    labels_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, deep_copy, field, replaced
from kactors.api.schema.conform import conform
from kactors.api.schema.types import fill_written
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import GroupVersionResource
from kactors.interpreter import classes

REVISIONS: Final = GroupVersionResource("apps", "v1", "controllerrevisions")
HASH_LABEL: Final = "controller-revision-hash"
_TEMPLATE: Final = "core.v1.PodTemplateSpec"


#: The label of StatefulSet revisions; those of DaemonSets use the label of their pods.
_REVISION_HASH_LABEL: Final = "controller.kubernetes.io/hash"


@classes.frozen
class RevisionHistory:
    """The revisions of an owner.

    Attributes:
        update: the revision of the present template.
        all: every one of them, oldest first.
    """

    update: Object
    all: tuple[Object, ...]

    def find(self, name: str) -> Object | None:
        """Return the revision of this name; ``None`` if there is none."""
        return next((revision for revision in self.all if name_of(revision) == name), None)


def _data(owner: Object) -> Object:
    """Return the data of a revision; clients compare bytes, so fields are in upstream's order."""
    template = {**owner["spec"]["template"], "$patch": "replace"}
    patch: Object = json.loads(json.dumps({"spec": {"template": template}}, sort_keys=True))
    return patch


def template_of(revision: Object) -> Object:
    """Return the pod template in a revision; empty if its data, which may be anything, has none."""
    try:
        return conform(_TEMPLATE, field(revision, "data", "spec", "template")).obj
    except ApiError:
        return {}


def revision_hash(revision: Object) -> str:
    """Return the hash in a revision's name."""
    labels = labels_of(revision)
    return labels.get(_REVISION_HASH_LABEL) or labels.get(HASH_LABEL, "")


def is_made_of(pod: Object, revision: Object) -> bool:
    """Return whether a StatefulSet's pod was created from this revision.

    The label contains the revision's name, or only the hash in stores of version 0.1.
    """
    label = labels_of(pod).get(HASH_LABEL)
    return label == name_of(revision) or label == revision_hash(revision)


def new_revision(owner: Object, number: int, collision_count: int | None = None) -> Object:
    """Return a revision of the owner's template, whose name contains the template's hash."""
    data = _data(owner)
    digest = compute_hash(data, collision_count)
    label = _REVISION_HASH_LABEL if owner["kind"] == "StatefulSet" else HASH_LABEL
    metadata: Object = {
        "name": f"{name_of(owner)}-{digest}",
        "namespace": namespace_of(owner),
        "labels": {**labels_of(owner["spec"]["template"]), label: digest},
        "ownerReferences": [controller_ref(owner)],
    }
    if annotations := annotations_of(owner):
        metadata["annotations"] = annotations  # `kubectl rollout history` shows the change's cause
    return {
        "apiVersion": "apps/v1",
        "kind": "ControllerRevision",
        "metadata": metadata,
        "data": data,
        "revision": number,
    }


def superfluous(
    revisions: Sequence[Object], live: Collection[str], limit: int | None, count: int | None = None
) -> list[Object]:
    """Return the oldest unused revisions beyond ``limit``.

    Args:
        revisions: all revisions, oldest first.
        live: the names of those in use.
        limit: ``spec.revisionHistoryLimit``; ten by default, and no limit if it is negative.
        count: the number to compare with the limit; that of the unused revisions by default.
    """
    if limit is not None and limit < 0:
        return []
    unused = [revision for revision in revisions if name_of(revision) not in live]
    count = len(unused) if count is None else count
    return unused[: max(0, count - (10 if limit is None else limit))]


async def sync_history(
    client: ResourceClient, owner: Object, existing: Sequence[Object]
) -> RevisionHistory:
    """Store the owner's template as the latest revision, if it is not; return all revisions.

    Args:
        client: the client of `REVISIONS`.
        existing: the revisions that it controls, from the cache.

    Raises:
        AlreadyExists: another template has the same name; the owner's ``status.collisionCount``
            must go up.
        ApiError, ClientError: as any write.
    """
    revisions = sorted(
        existing,
        key=lambda revision: (revision["revision"], creation_time_of(revision), name_of(revision)),
    )
    data = _data(owner)
    equal = [revision for revision in revisions if revision["data"] == data]
    newest = revisions[-1]["revision"] if revisions else 0
    if equal and equal[-1] is revisions[-1]:
        return RevisionHistory(equal[-1], tuple(revisions))
    if equal:
        # The owner was rolled back: an old revision becomes the newest.
        renumbered = await client.update(replaced(equal[-1], newest + 1, "revision"))
        others = [revision for revision in revisions if revision is not equal[-1]]
        return RevisionHistory(renumbered, (*others, renumbered))
    if revisions and same_template(template_of(revisions[-1]), owner["spec"]["template"]):
        return RevisionHistory(revisions[-1], tuple(revisions))  # it was stored by another release
    # A StatefulSet's first status adds a count of 0, which must not change the names.
    collisions: int | None = field(owner, "status", "collisionCount") or None
    wanted = new_revision(owner, newest + 1, collisions)
    try:
        created = await client.create(wanted)
    except AlreadyExists:
        # A revision of a deleted owner of the same name is used, as upstream does, until the
        # garbage collector deletes it.
        created = await client.get(name_of(wanted), namespace_of(wanted))
        if created["data"] != data:
            raise
    return RevisionHistory(created, (*revisions, created))


async def forget(client: ResourceClient, revisions: Sequence[Object]) -> None:
    """Delete revisions."""
    for revision in revisions:
        options = {"preconditions": {"uid": uid_of(revision)}}
        try:
            await client.delete(name_of(revision), namespace_of(revision), options=options)
        except NotFound:
            continue


_ALPHABET: Final = "bcdfghjklmnpqrstvwxz2456789"


def compute_hash(template: Object, collision_count: int | None = None) -> str:
    """Return the hash of a template.

    Args:
        template: any JSON-shaped value.
        collision_count: a number that changes the hash, after a collision with another template; 0
            differs from none.
    """
    text = json.dumps(template, sort_keys=True, separators=(",", ":"))
    if collision_count is not None:
        text += f"#{collision_count}"
    return safe_encode(str(fnv32a(text.encode())))


def fnv32a(data: bytes) -> int:
    """Return the 32-bit FNV-1a hash.

    Example:
        >>> hex(fnv32a(b"a"))
        '0xe40c292c'
    """
    value = 0x811C9DC5
    for byte in data:
        value = ((value ^ byte) * 0x01000193) & 0xFFFFFFFF
    return value


def safe_encode(text: str) -> str:
    """Encode ``text`` in characters that do not form words (upstream's SafeEncodeString)."""
    return "".join(_ALPHABET[ord(letter) % len(_ALPHABET)] for letter in text)


def same_template(template: Object, other: Object) -> bool:
    """Return whether two pod templates are equivalent, apart from missing defaults.

    Another release may have stored one of them, with empty values or without a newer default.
    """
    return template == other or _as_stored_now(template) == _as_stored_now(other)


def _as_stored_now(template: Object) -> Object:
    try:
        defaulted: Object = deep_copy(conform(_TEMPLATE, template).obj)
    except ApiError:
        return template
    default_template({"template": defaulted})
    fill_written(_TEMPLATE, defaulted)
    return defaulted
