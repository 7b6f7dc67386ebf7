"""Applies manifests to a cluster through a client.

`apply` sets the fields that a manifest has and leaves the others, `kubectl_apply` also removes
those that an earlier manifest had, and `ensure_exists` only creates a missing object. The other
functions find the resource of a manifest, which may be a custom one.
"""

from collections.abc import Iterable
from typing import Final

from kactors.api.errors import AlreadyExists, NotFound, UnknownKind
from kactors.api.meta import annotations_of, is_being_deleted, is_true, name_of, namespace_of
from kactors.api.objects import Object
from kactors.api.patch.merge_patch import apply_merge_patch, create_merge_patch
from kactors.api.patch.three_way import (
    LAST_APPLIED,
    create_three_way_patch,
    last_applied,
    with_last_applied,
)
from kactors.api.registry import REGISTRY, version_rank
from kactors.api.releases import find_removed
from kactors.api.resource import Resource
from kactors.client.errors import WriteOutcomeUnknown
from kactors.client.resource_client import FieldValidation, ResourceClient
from kactors.client.resources import MERGE_PATCH, STRATEGIC_MERGE_PATCH, GroupVersionResource
from kactors.client.rest import Client
from kactors.runtime import sleep

DEFAULT_NAMESPACE = "default"
_ATTEMPTS = 5
_RETRY_SECONDS: Final = 1.0
_CLIENT_SIDE: Final = "kubectl-client-side-apply"
_APPLIED_MAX: Final = 200_000


async def apply(client: Client, manifests: Iterable[Object]) -> list[Object]:
    """Create or update objects to match manifests, in order; return the stored objects.

    It can be repeated. Fields that a manifest does not contain stay unchanged.

    Args:
        manifests: objects with ``apiVersion``, ``kind`` and ``metadata.name``; namespaced ones
            without a namespace belong to ``default``.

    Raises:
        UnknownKind: neither the registry nor a definition has the kind.
        ApiError, ClientError: the apiservers refuse, as they do if a manifest has a field that its
            kind has not; or they do not answer.
    """
    return [await apply_one(client, manifest) for manifest in manifests]


async def apply_one(client: Client, manifest: Object) -> Object:
    """Create or update one object; see `apply`."""
    objects, wanted = await located(client, manifest)
    for _ in range(_ATTEMPTS):
        try:
            return await _patch_object(objects, wanted)
        except WriteOutcomeUnknown:
            continue  # the same patch again changes nothing, if the first was carried out
        except NotFound:
            try:
                return await objects.create(wanted, field_validation="Strict")
            except AlreadyExists, WriteOutcomeUnknown:
                continue  # created by another client, or by a request whose response was lost
    return await _patch_object(objects, wanted)


async def _patch_object(objects: ResourceClient, wanted: Object) -> Object:
    return await objects.patch(
        name_of(wanted),
        wanted,
        namespace_of(wanted),
        content_type=_patch_type(wanted),
        field_validation="Strict",
    )


def _patch_type(wanted: Object) -> str:
    """Return the content type for patching an object; custom resources need a merge patch."""
    return STRATEGIC_MERGE_PATCH if _schema_of(wanted) else MERGE_PATCH


def _schema_of(manifest: Object) -> str:
    """Return the name of the structure of a built-in kind; empty for a custom kind."""
    try:
        return REGISTRY.of_object(manifest).schema
    except UnknownKind:
        removed = _find_removed_kind(manifest)
        return "" if removed is None else removed[0].schema


async def kubectl_apply(client: Client, manifest: Object, *, server_side: bool = False) -> None:
    """Apply a manifest as ``kubectl apply``, which removes the fields that were left out since.

    An object that is being deleted is created again when it is gone.

    Raises:
        UnknownKind, ApiError, ClientError: as `apply`.
    """
    objects, wanted = await located(client, manifest)
    if server_side:
        await objects.apply(wanted, field_manager="kubectl")
        return
    annotated = with_last_applied(wanted)
    # Pods come by the thousand from dumps, and would only be slower for the annotation and the
    # managed fields; large definitions exceed the limit of annotations, where kubectl fails.
    if wanted.get("kind") == "Pod" or len(annotations_of(annotated)[LAST_APPLIED]) > _APPLIED_MAX:
        await apply_one(client, wanted)
        return
    name, namespace = name_of(wanted), namespace_of(wanted)
    try:
        current = await objects.get(name, namespace)
        # Otherwise a controller that is late with its finalizer would make the new object vanish.
        while is_being_deleted(current) and wanted["metadata"].get("finalizers") != []:
            await sleep(_RETRY_SECONDS)
            current = await objects.get(name, namespace)
    except NotFound:
        await objects.create(annotated, field_validation="Strict", field_manager=_CLIENT_SIDE)
        return
    await patch_three_way(objects, last_applied(current) or {}, annotated, current, _CLIENT_SIDE)


async def patch_three_way(
    objects: ResourceClient,
    applied: Object,
    wanted: Object,
    current: Object,
    manager: str,
    *,
    field_validation: FieldValidation = "Strict",
) -> None:
    """Give an object the wanted fields, and remove those that only the applied manifest has."""
    if schema := _schema_of(wanted):
        patch = create_three_way_patch(applied, wanted, current, schema)
    else:
        without_lost = apply_merge_patch(current, create_merge_patch(applied, wanted))
        patch = create_merge_patch(current, apply_merge_patch(without_lost, wanted))
    if patch:
        await objects.patch(
            name_of(wanted),
            patch,
            namespace_of(wanted),
            content_type=_patch_type(wanted),
            field_validation=field_validation,
            field_manager=manager,
        )


async def ensure_exists(client: Client, manifest: Object) -> bool:
    """Create an object unless one with its name exists; return whether it was created.

    Raises:
        UnknownKind, ApiError, ClientError: as `apply`.
    """
    objects, wanted = await located(client, manifest)
    try:
        await objects.get(name_of(wanted), namespace_of(wanted))
    except NotFound:
        try:
            await objects.create(wanted, field_validation="Strict")
        except AlreadyExists:
            return False
        return True
    return False


async def located(client: Client, manifest: Object) -> tuple[ResourceClient, Object]:
    """Return the client of a manifest's resource, and the manifest with its namespace, if any."""
    resource, namespaced = await resource_of(client, manifest)
    if namespaced != bool(namespace_of(manifest)):
        metadata = {**manifest["metadata"], "namespace": DEFAULT_NAMESPACE}
        if not namespaced:  # charts often give ClusterRoles a namespace, which kubectl ignores
            del metadata["namespace"]
        manifest = {**manifest, "metadata": metadata}
    return client.resource(resource), manifest


_TRIES: Final = 50
_PAUSE_SECONDS: Final = 0.1


async def resource_of(client: Client, manifest: Object) -> tuple[GroupVersionResource, bool]:
    """Return the resource of a manifest, and whether its objects are in namespaces.

    This waits until the resource of a new definition is served, which takes some milliseconds.

    Raises:
        UnknownKind: neither the registry nor a definition has such a kind.
        ApiError, ClientError: the apiservers refuse, or do not answer.
    """
    try:
        resource = REGISTRY.of_object(manifest)
    except UnknownKind as unknown:
        if (removed := _find_removed_kind(manifest)) is not None:
            resource, advice = removed
            if not await _is_served(client, GroupVersionResource.of(resource)):
                raise UnknownKind(unknown.asked, advice) from None
            return GroupVersionResource.of(resource), resource.namespaced
        for _ in range(_TRIES):
            defined = await _find_custom_resource(client, manifest)
            if defined is None:
                raise
            if await _is_served(client, defined[0]):
                return defined
            await sleep(_PAUSE_SECONDS)
        raise
    return GroupVersionResource.of(resource), resource.namespaced


def _find_removed_kind(manifest: Object) -> tuple[Resource, str] | None:
    return find_removed(str(manifest.get("apiVersion")), str(manifest.get("kind")))


async def custom_resource(client: Client, name: str) -> tuple[GroupVersionResource, bool] | None:
    """Return a defined resource, and whether its objects are in namespaces; None if there is none.

    Args:
        client: the client that reads the definition.
        name: of the definition, such as ``crontabs.stable.example.com``, or the kind in lower case
            with its group.
    """
    definitions = client.resource("customresourcedefinitions")
    try:
        spec = (await definitions.get(name))["spec"]
    except NotFound:
        specs = (definition["spec"] for definition in (await definitions.list()).items)
        by_kind = {f"{spec['names']['kind'].lower()}.{spec['group']}": spec for spec in specs}
        if name not in by_kind:
            return None
        spec = by_kind[name]
    # The preferred version, as kubectl takes it: a write through an old one may lose newer fields.
    served = (entry["name"] for entry in spec["versions"] if entry.get("served"))
    version = min(served, key=version_rank)
    names = GroupVersionResource(spec["group"], version, spec["names"]["plural"])
    return names, spec.get("scope") == "Namespaced"


async def _find_custom_resource(
    client: Client, manifest: Object
) -> tuple[GroupVersionResource, bool] | None:
    group, _, version = (manifest.get("apiVersion") or "").rpartition("/")
    for definition in (await client.resource("customresourcedefinitions").list()).items:
        spec = definition["spec"]
        served = [entry["name"] for entry in spec["versions"] if entry.get("served")]
        if spec["group"] == group and spec["names"]["kind"] == manifest.get("kind"):
            if version not in served or not (
                is_true(definition, "Established") or _is_unchecked(definition)
            ):
                return None
            names = GroupVersionResource(group, version, spec["names"]["plural"])
            return names, spec.get("scope") == "Namespaced"
    return None


def _is_unchecked(definition: Object) -> bool:
    """Return whether the names of a new definition were not checked yet."""
    return not (definition.get("status") or {}).get("conditions")


async def _is_served(client: Client, resource: GroupVersionResource) -> bool:
    try:
        await client.resource(resource).list()
    except NotFound:
        return False
    return True
