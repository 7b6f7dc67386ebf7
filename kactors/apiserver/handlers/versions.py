"""Requests in an API version other than the stored one.

Such a request is converted to the stored version, and its answer back. Rules, admission and storage
handle one version only. Custom objects are the exception: each version has its own rules and
defaults, so they are written in that of the request.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers`` of Kubernetes, which converts to an
internal version.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final

import attrs

from kactors.api.codec import decode, encode, encode_value
from kactors.api.errors import BadRequest, Conflict, NotFound
from kactors.api.meta import resource_version_of
from kactors.api.objects import Object
from kactors.api.patch.apply import APPLY
from kactors.api.requests import ApiRequest, ApiResponse, StoredObject, WatchBatch
from kactors.api.resource import Conversion, Resource
from kactors.apiserver.converter import Converter
from kactors.apiserver.handlers.bodies import object_in
from kactors.apiserver.handlers.patch import Patch, read_patch
from kactors.apiserver.handlers.served_fields import ServedFields, split_selector
from kactors.apiserver.handlers.watch import Sink
from kactors.apiserver.options import Query, WriteOptions
from kactors.wire import evolve

Answer = Callable[[ApiRequest], Awaitable[ApiResponse]]

#: How often a patch is tried when others write at the same time; upstream's
#: ``MaxRetryWhenPatchConflicts``.
_ATTEMPTS: Final = 5
_OF_DELETIONS: Final = ("dryRun", "gracePeriodSeconds", "orphanDependents", "propagationPolicy")


def is_handled_unconverted(resource: Resource, request: ApiRequest) -> bool:
    """Return whether a request stays in its version, and only the store converts its object."""
    return resource.structure is not None and (
        request.verb in {"create", "update", "patch"} or request.subresource == "scale"
    )


async def answer_converted(
    converter: Converter, request: ApiRequest, answer: Answer
) -> ApiResponse:
    """Handle a request in a version other than the stored one.

    Args:
        converter: converts between both versions.
        request: the request in its own version.

    Raises:
        ApiError: the request is refused.
    """
    resource, conversion = converter.resource, converter.conversion
    if is_handled_unconverted(resource, request):
        return await _answered(converter, await answer(request))
    stored = conversion.stored
    fields, query = split_selector(resource, request.query)
    moved = evolve(
        request,
        group=stored.group,
        version=stored.version,
        query=stored_query(conversion, query),
    )
    if request.subresource == "scale":
        return await answer(moved)  # a Scale is the same in all versions
    if request.verb in {"create", "update"}:
        options = WriteOptions.parse(request.query, f"{request.verb.capitalize()}Options")
        warnings: list[str] = []
        obj = object_in(
            request.body, resource, validation=options.field_validation, warnings=warnings
        )
        body = _with_version(await converter.to_stored(obj), resource_version_of(obj))
        response = await answer(evolve(moved, body=body))
        return await _answered(converter, response, tuple(warnings))
    if request.verb == "patch" and request.content_type == APPLY:
        # A configuration is merged in its own version: a part of an object cannot be converted.
        return await _answered(converter, await answer(moved))
    if request.verb == "patch":
        return await _patch(converter, request, moved, answer)
    if fields is None:
        return await _answered(converter, await answer(moved))
    # The selector names fields of this version, which the stored objects lack. So it is applied
    # after the conversion.
    if request.verb == "deletecollection":
        return await _delete_selected(converter, fields, moved, answer)
    return _selected(fields, await _answered(converter, await answer(moved)))


def _selected(fields: ServedFields, response: ApiResponse) -> ApiResponse:
    """Return a list without unselected objects, and without the number of remaining ones."""
    items = tuple(item for item in response.items if fields.matches(decode(item.body)))
    return evolve(response, items=items, remaining=None)


async def _delete_selected(
    converter: Converter, fields: ServedFields, moved: ApiRequest, answer: Answer
) -> ApiResponse:
    """Delete the selected objects one by one, and return them as a list."""
    deletion = {name: text for name, text in moved.query.items() if name in _OF_DELETIONS}
    query = {name: text for name, text in moved.query.items() if name not in _OF_DELETIONS}
    items: list[StoredObject] = []
    while True:
        page = await answer(evolve(moved, verb="list", query=query, body=b""))
        response = _selected(fields, await _answered(converter, page))
        items += response.items
        for item in response.items:
            meta = decode(item.body)["metadata"]
            target = {"namespace": meta.get("namespace") or "", "name": meta["name"]}
            with suppress(NotFound):  # another deletion was faster
                await answer(evolve(moved, verb="delete", query=deletion, **target))
        if "limit" in query or not page.continue_token:
            return evolve(response, items=tuple(items))
        query = {**query, "continue": page.continue_token}


async def _patch(
    converter: Converter, request: ApiRequest, moved: ApiRequest, answer: Answer
) -> ApiResponse:
    """Handle a patch: apply it in the requested version, then replace the stored object."""
    resource = converter.resource
    options = WriteOptions.parse(request.query, "PatchOptions")
    warnings: list[str] = []
    patch = Patch(
        request.content_type,
        read_patch(request.body, request.content_type),
        resource.kind,
        resource.api_version,
        resource.schema,
        options.field_validation,
        warnings,
        resource.minor,
    )
    asked = evolve(moved, verb="get", query={}, body=b"", content_type="")
    for attempt in range(_ATTEMPTS):
        current = await answer(asked)
        old = decode(current.body, current.revision)
        (shown,) = await converter.from_stored([old])
        new = patch.apply(shown)
        body = _with_version(await converter.to_stored(new), resource_version_of(new))
        update = evolve(moved, verb="update", body=body, content_type="")
        try:
            response = await answer(update)
        except Conflict:
            meant = resource_version_of(new) != resource_version_of(old)
            if meant or attempt == _ATTEMPTS - 1:
                raise
            continue
        return await _answered(converter, response, tuple(warnings))
    raise AssertionError("the last attempt returns or raises")


def stored_query(conversion: Conversion, query: Query) -> dict[str, str]:
    """Return a query whose field selectors use the field names of the stored version.

    Raises:
        BadRequest: a selector refers to a field that only the stored version has.
    """
    converted = dict(query)
    if selector := converted.get("fieldSelector"):
        parts = []
        for part in selector.split(","):
            name = part.partition("=")[0].rstrip("!=").strip()
            if name in conversion.labels.values() and name not in conversion.labels:
                raise BadRequest(f"field label not supported: {name}")
            parts.append(part.replace(name, conversion.labels.get(name, name), 1))
        converted["fieldSelector"] = ",".join(parts)
    return converted


def _with_version(obj: Object, version: str) -> bytes:
    """Return an encoded object with the given ``resourceVersion``."""
    if version:
        obj = {**obj, "metadata": {**obj["metadata"], "resourceVersion": version}}
    return encode_value(obj)


async def _answered(
    converter: Converter, response: ApiResponse, warnings: tuple[str, ...] = ()
) -> ApiResponse:
    """Return a response converted to the requested version."""
    bodies = [item.body for item in response.items]
    if response.body:
        bodies.append(response.body)
    converted = await _converted(converter, bodies)
    items = tuple(
        StoredObject(body, item.revision)
        for item, body in zip(response.items, converted, strict=False)
    )
    body = converted[-1] if response.body else b""
    return evolve(response, body=body, items=items, warnings=(*warnings, *response.warnings))


async def _converted(converter: Converter, bodies: Sequence[bytes]) -> list[bytes]:
    """Return encoded objects converted to the requested version."""
    kind, group = converter.conversion.stored.kind, converter.resource.group
    objects = [decode(body) for body in bodies]
    converted = iter(await converter.from_stored([o for o in objects if o.get("kind") == kind]))
    results = []
    for body, obj in zip(bodies, objects, strict=True):
        if obj.get("kind") == kind:
            results.append(encode(next(converted)))
        elif obj.get("kind") == "Status" and (details := obj.get("details")):
            results.append(encode({**obj, "details": {**details, "group": group}}))
        else:  # a Scale
            results.append(body)
    return results


@attrs.frozen
class ConvertedEvents:
    """Forwards watch events with their objects converted to the requested version.

    Attributes:
        out: receives the converted events.
    """

    out: Sink
    converter: Converter

    async def send(self, batch: WatchBatch) -> None:
        """Forward a batch of events; see `StreamWriter.send`.

        Raises:
            InternalError: the conversion of an object failed.
        """
        objects = [event.body for event in batch.events if event.type not in _WITHOUT_OBJECT]
        converted = iter(await _converted(self.converter, objects))
        events = []
        for event in batch.events:
            if event.type == "BOOKMARK":
                obj = {**decode(event.body), "apiVersion": self.converter.resource.api_version}
                event = evolve(event, body=encode(obj))
            elif event.type not in _WITHOUT_OBJECT:
                event = evolve(event, body=next(converted))
            events.append(event)
        await self.out.send(WatchBatch(tuple(events)))


_WITHOUT_OBJECT: Final = ("BOOKMARK", "ERROR")
