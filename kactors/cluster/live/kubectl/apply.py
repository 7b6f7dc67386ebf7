"""Applies, deletes and watches objects as kubectl does."""

from collections.abc import AsyncIterator
from typing import Final

from kactors.api.errors import AlreadyExists, Conflict, MalformedPatch, NotFound
from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.api.patch.three_way import create_three_way_patch, last_applied, with_last_applied
from kactors.api.redaction import Redactor
from kactors.api.resource import Resource
from kactors.client.errors import WatchBroken, WriteOutcomeUnknown
from kactors.client.resource_client import ResourceClient
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import Client
from kactors.client.watch import BOOKMARK, WatchEvent
from kactors.cluster.live.kubectl.manifests import Manifest
from kactors.runtime import sleep

CREATED: Final = "created"
CONFIGURED: Final = "configured"
UNCHANGED: Final = "unchanged"


_TRIES_MAX: Final = 5
_RETRY_SECONDS: Final = 0.2


def client_of(client: Client, resource: Resource) -> ResourceClient:
    """Return the client of a resource."""
    return client.resource(GroupVersionResource.of(resource))


async def apply_manifest(
    client: Client, manifest: Manifest, *, overwrite: bool = True, redactor: Redactor | None = None
) -> str:
    """Create or update one object; return whether it was created, changed or unchanged.

    It may be repeated, so a request with an unknown outcome is retried.

    Args:
        overwrite: whether to replace fields that others have changed since the last apply.
        redactor: learns the values of the stored object, which a refusal may quote.

    Raises:
        MalformedPatch: the annotations or a list of the manifest cannot be merged.
        PatchConflict: others have changed the same fields, and overwriting is not permitted.
        ApiError: the request was refused, for example because of an unknown field.
        ClientError: no apiserver has responded, or the outcome is unknown after several attempts.
    """
    objects = client_of(client, manifest.resource)
    if not isinstance(manifest.obj["metadata"].get("annotations") or {}, dict):
        raise MalformedPatch("metadata.annotations must be a mapping of names to values")
    wanted = with_last_applied(manifest.obj)
    unknown = False  # whether an earlier try may have created it
    for number in range(1, _TRIES_MAX + 1):
        try:
            try:
                current = await objects.get(name_of(wanted), namespace_of(wanted))
            except NotFound:
                await objects.create(wanted, field_validation="Strict")
                return CREATED
            if redactor is not None:
                redactor.add(current)
            done = await _patch_existing(objects, wanted, current, manifest, overwrite=overwrite)
        except (AlreadyExists, Conflict, WriteOutcomeUnknown) as problem:
            unknown = unknown or isinstance(problem, WriteOutcomeUnknown)
            if number == _TRIES_MAX:
                raise
            await sleep(_RETRY_SECONDS)
        else:
            return CONFIGURED if unknown and done == UNCHANGED else done
    raise AssertionError("the last try returns or raises")


async def _patch_existing(
    objects: ResourceClient,
    wanted: Object,
    current: Object,
    manifest: Manifest,
    *,
    overwrite: bool,
) -> str:
    said_before = last_applied(current) or {}
    schema = manifest.resource.schema
    patch = create_three_way_patch(
        said_before, wanted, current, schema, nulls=manifest.nulls, overwrite=overwrite
    )
    if not patch:
        return UNCHANGED
    after = await objects.patch(
        name_of(wanted), patch, namespace_of(wanted), field_validation="Strict"
    )
    if "stringData" in patch and current.get("data") != after.get("data"):
        return CONFIGURED  # a Secret stores these values in another field
    return CONFIGURED if _changed(patch, current, after) else UNCHANGED


def _changed(patch: Object, before: Object, after: Object) -> bool:
    """Return whether any field in a patch has changed.

    Fields to which a default applies count as unchanged; other clients may have written others
    meanwhile.
    """
    for key, value in patch.items():
        old, new = before.get(key), after.get(key)
        if key.startswith("$"):  # says how to merge: any field beside it may have gone
            return before != after
        if isinstance(value, dict) and isinstance(old, dict) and isinstance(new, dict):
            if _changed(value, old, new):
                return True
        elif old != new:
            return True
    return False


_LOOK_SECONDS: Final = 0.2


async def delete_object(objects: ResourceClient, name: str, namespace: str) -> str:
    """Request an object's deletion; return the uid of the deleted object.

    Raises:
        NotFound: there is no such object.
        ApiError: the request was refused.
        ClientError: no apiserver has responded, or the outcome is unknown after several attempts.
    """
    uid = uid_of(await objects.get(name, namespace))
    # Background, as kubectl: what it owns goes later. No other of its name goes in its place.
    options = {"propagationPolicy": "Background", "preconditions": {"uid": uid}}
    for number in range(1, _TRIES_MAX + 1):
        try:
            await objects.delete(name, namespace, options=options)
            break
        except NotFound, Conflict:
            if number == 1:
                raise
            break  # an earlier try has done it, and another object may have the name by now
        except WriteOutcomeUnknown:
            if number == _TRIES_MAX:
                raise
    return uid


async def until_gone(objects: ResourceClient, name: str, namespace: str, uid: str) -> None:
    """Wait until the object with this uid is gone.

    Raises:
        ApiError, ClientError: no apiserver has responded.
    """
    while True:
        try:
            current = await objects.get(name, namespace)
        except NotFound:
            return
        if uid_of(current) != uid:
            return
        await sleep(_LOOK_SECONDS)


_PAUSE_SECONDS = 0.5


async def follow(
    objects: ResourceClient,
    namespace: str,
    *,
    revision: int,
    label_selector: str = "",
    field_selector: str = "",
) -> AsyncIterator[WatchEvent]:
    """Yield all changes after a revision, and resume after errors; does not end.

    Raises:
        ApiError: an apiserver refuses; `Expired`, if it does not remember the revision.
    """
    while True:
        try:
            async with objects.watch(
                namespace,
                revision=revision,
                label_selector=label_selector,
                field_selector=field_selector,
            ) as watch:
                async for event in watch:
                    revision = event.revision
                    if event.type != BOOKMARK:
                        yield event
        except WatchBroken:
            await sleep(_PAUSE_SECONDS)
