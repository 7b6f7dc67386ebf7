"""Field selectors of custom resources in a version that is not the stored one.

Each version has selectable fields of its own, so a selector is applied to converted objects.

Source: ``pkg/apiserver/customresource_handler.go`` of k8s.io/apiextensions-apiserver, which has a
storage for each version; ``pkg/apiserver/conversion/nop_converter.go`` of
k8s.io/apiextensions-apiserver.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from kactors.api.codec import decode, encode
from kactors.api.errors import ApiError, MalformedSelector
from kactors.api.fields import FieldSelector
from kactors.api.objects import Object, without
from kactors.api.requests import ApiResponse, StoredObject, WatchBatch, WatchEvent
from kactors.api.resource import Resource
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.entry import ADDED, DELETED, MODIFIED
from kactors.apiserver.cache.watch_cache import check_fields
from kactors.apiserver.handlers.get import read_page
from kactors.apiserver.handlers.watch import Sink
from kactors.apiserver.options import EXACT, ListOptions, Query
from kactors.apiserver.registry.served_versions import to_served
from kactors.interpreter import classes
from kactors.wire import evolve
lazy from kactors.apiserver.converter import Converter

_CHANGES: Final = (ADDED, MODIFIED, DELETED)


@classes.frozen
class ServedFields:
    """The part of a field selector that refers to the fields of one version.

    Attributes:
        selector: the selector without metadata fields, which all versions share.
    """

    resource: Resource
    selector: FieldSelector

    def matches(self, obj: Object) -> bool:
        """Return whether the selector matches an object of that version."""
        return self.selector.matches_object(obj, self.resource.field_labels)


def split_selector(resource: Resource, query: Query) -> tuple[ServedFields | None, Query]:
    """Separate the version-specific part of a query's field selector from the query.

    Args:
        resource: the resource in the requested version.
        query: the query of a list, a watch or a deletion of a collection.

    Raises:
        BadRequest: the version does not have one of the fields.
    """
    if resource.structure is None or not query.get("fieldSelector"):
        return None, query
    try:
        selector = FieldSelector.parse(query["fieldSelector"])
    except MalformedSelector:
        return None, query  # whoever reads the query refuses it
    check_fields(resource, selector)
    own = tuple(term for term in selector.terms if not term.field.startswith("metadata."))
    if not own:
        return None, query
    common = tuple(term for term in selector.terms if term not in own)
    left = {**query, "fieldSelector": str(FieldSelector(common))}
    return ServedFields(resource, FieldSelector(own)), left


Key = tuple[str, str]


def _namespace_and_name(obj: Object) -> Key:
    metadata = obj["metadata"]
    return metadata.get("namespace") or "", metadata["name"]


async def matching_at(
    backend: Backend,
    converter: "Converter",
    fields: ServedFields,
    namespace: str,
    options: ListOptions,
) -> dict[Key, bytes]:
    """Return the selected objects at the revision after which a watch begins.

    Returns:
        The objects by key; empty if that revision is no longer available. The watch itself will
        then fail.
    """
    past = ListOptions(labels=options.labels, revision=options.revision, match=EXACT)
    try:
        page = await read_page(backend, converter.conversion.stored, namespace, past)
        shown = await converter.from_stored([decode(entry.body) for entry in page.entries])
    except ApiError:
        return {}
    return {_namespace_and_name(obj): encode(obj) for obj in shown if fields.matches(obj)}


@classes.frozen
class SelectedEvents:
    """Forwards the watch events of selected objects.

    An object that begins to match is reported as added, one that ceases to match as deleted.

    Attributes:
        out: receives the selected events.
        fields: the version-specific selector.
        known: the last state of each selected object that the client knows.
    """

    out: Sink
    fields: ServedFields
    known: dict[Key, bytes]

    async def send(self, batch: WatchBatch) -> None:
        """Forward a batch of events; see `StreamWriter.send`."""
        events: Sequence[WatchEvent | None] = [self._filter_event(event) for event in batch.events]
        if left := tuple(event for event in events if event is not None):
            await self.out.send(WatchBatch(left))

    def _filter_event(self, event: WatchEvent) -> WatchEvent | None:
        if event.type not in _CHANGES:
            return event
        obj = decode(event.body)
        key = _namespace_and_name(obj)
        before = self.known.pop(key, None)
        if event.type != DELETED and self.fields.matches(obj):
            self.known[key] = event.body
            return evolve(event, type=ADDED if before is None else MODIFIED)
        return None if before is None else evolve(event, type=DELETED, body=before)


@lru_cache(maxsize=256)  # the writer and all watchers receive the same object
def _served_body(resource: Resource, body: bytes, revision: int) -> bytes:
    obj = decode(body, revision)
    group = obj.get("apiVersion", "").rpartition("/")[0]
    if obj.get("kind") != resource.kind or group != resource.group:  # a Status or a Scale
        return body
    served = to_served(resource, obj)
    if resource.structure is None and obj["spec"]["type"] == "ExternalName":
        served = without(obj, "spec", "internalTrafficPolicy")
    return body if served == obj else encode(served)


def hides_fields(resource: Resource, response: ApiResponse) -> bool:
    """Return whether a response may have an ExternalName Service.

    Its internal traffic policy is stored, and watchers see it, but responses leave it out. Source:
    kubernetes pkg/registry/core/service/storage/storage.go (defaultOnReadInternalTrafficPolicy).
    """
    return resource.schema == "core.v1.Service" and any(
        b"ExternalName" in body for body in (response.body, *(item.body for item in response.items))
    )


def answer_in(resource: Resource, response: ApiResponse) -> ApiResponse:
    """Return a response converted to the version of a resource, with a warning if deprecated."""
    warnings = response.warnings
    if resource.deprecated:
        warnings = (resource.deprecated, *warnings)
    body, items = response.body, response.items
    if (resource.structure is not None and resource.conversion is None) or hides_fields(
        resource, response
    ):
        body = _served_body(resource, body, response.revision) if body else b""
        items = tuple(
            StoredObject(_served_body(resource, item.body, item.revision), item.revision)
            for item in items
        )
    elif warnings is response.warnings:
        return response
    return ApiResponse(
        response.code,
        body,
        response.revision,
        items,
        response.continue_token,
        response.remaining,
        warnings,
    )


@classes.frozen
class ServedEvents:
    """Forwards watch events with their objects in the version of a custom resource.

    Attributes:
        out: receives the converted events.
    """

    out: Sink
    resource: Resource

    async def send(self, batch: WatchBatch) -> None:
        """Forward a batch of events; see `StreamWriter.send`."""
        events = (
            WatchEvent(
                event.type, _served_body(self.resource, event.body, event.revision), event.revision
            )
            if event.type in {"ADDED", "MODIFIED", "DELETED"}
            else event
            for event in batch.events
        )
        await self.out.send(WatchBatch(tuple(events)))
