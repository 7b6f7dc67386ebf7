"""The client of one resource: reads and writes its objects."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final, Literal, TypeAlias

from kactors.api.codec import decode, encode_value
from kactors.api.errors import ApiError, Expired, from_status
from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, deep_copy
from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch
from kactors.client.binder import Binder
from kactors.client.config import ClientConfig
from kactors.client.resources import (
    APPLY_PATCH,
    STRATEGIC_MERGE_PATCH,
    GroupVersionResource,
    Revisions,
    binding,
    delete_options,
    eviction,
    selectors,
)
from kactors.client.session import READS, Guard, Session
from kactors.client.watch import Watch
from kactors.interpreter import classes
from kactors.wire import maker

_request: Final = maker(ApiRequest)

FieldValidation: TypeAlias = Literal["", "Ignore", "Warn", "Strict"]
"""The handling of fields that the kind does not have: drop them silently, drop them with a warning,
or refuse the request. By default the apiserver warns."""


def _write_options(validation: FieldValidation, manager: str) -> dict[str, str]:
    query: dict[str, str] = {"fieldValidation": validation} if validation else {}
    return {**query, "fieldManager": manager} if manager else query


@classes.frozen
class ObjectList:
    """Objects as they were at one revision.

    Attributes:
        items: the items in the order of their keys.
        revision: the revision of the store.
        continue_token: the token for the request of the next page; empty if there is none.
        remaining: the number of objects that are after this page, if known.
    """

    items: tuple[Object, ...]
    revision: int
    continue_token: str = ""
    remaining: int | None = None


class ResourceClient:
    """The client of one resource, such as pods; `Client.resource` returns it.

    A call tries the apiservers for at most `ClientConfig.timeout`, which is 30 seconds by default.
    It repeats a write only while it is certain that no attempt was executed. If a write is
    cancelled, it may or may not take effect. A cancelled read leaves nothing behind.

    ``namespace`` is empty for all namespaces and for cluster-scoped resources. The ``revision`` of
    a read is ``None`` for the most recent state, or the least revision of the response (0: any that
    this client has not passed yet).

    Every method can raise the following errors.

    Raises:
        ApiError: an apiserver has refused the request.
        Unavailable: no apiserver has served the request in time, and nothing was changed.
        WriteOutcomeUnknown: a write was sent but not answered. It may or may not take effect.
    """

    def __init__(
        self,
        session: Session,
        resource: GroupVersionResource,
        revisions: Revisions,
        guard: Guard | None = None,
    ) -> None:
        self.resource = resource
        self._session = session
        self._revisions = revisions
        self._guard = guard
        self._binder = Binder(partial(self.create_all, subresource="binding"))

    # -- reading -----------------------------------------------------------------------------

    async def get(
        self, name: str, namespace: str = "", *, revision: int | None = None, subresource: str = ""
    ) -> Object:
        """Return one object.

        Raises:
            NotFound: there is no such object.
            ApiError: an apiserver has refused the request for another reason.
            Unavailable: no apiserver has answered in time.
        """
        query = (
            {} if revision is None else {"resourceVersion": str(self._minimum_revision(revision))}
        )
        response = await self._send_request("get", namespace, name, subresource, query=query)
        return self._decode_response(response)

    async def get_scale(self, name: str, namespace: str) -> Object:
        """Return the ``Scale`` of an object."""
        return await self.get(name, namespace, subresource="scale")

    async def list(
        self,
        namespace: str = "",
        *,
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
        revision: int | None = None,
    ) -> ObjectList:
        """Return all objects that the selectors match, at one revision.

        The most recent state is read from etcd, in pages. With a ``revision``, a replica's cache
        answers in one piece, as for client-go's reflector; with a limit the list would be read from
        etcd, too.

        Raises:
            ApiError, Unavailable: see the class.
        """
        shared = await self.list_shared(
            namespace,
            label_selector=label_selector,
            field_selector=field_selector,
            revision=revision,
        )
        return ObjectList(tuple(map(self._own, shared.items)), shared.revision)

    async def list_shared(
        self,
        namespace: str = "",
        *,
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
        revision: int | None = None,
    ) -> ObjectList:
        """Return the same as `list`, but objects that are shared and must not be changed."""
        turn = partial(
            self.list_page,
            namespace,
            label_selector=label_selector,
            field_selector=field_selector,
        )
        page_size = self._session.config.page_size
        page = await turn(revision=revision, limit=page_size if revision is None else 0)
        items = page.items
        try:
            while page.continue_token:
                page = await turn(continue_token=page.continue_token, limit=page_size)
                items += page.items
        except Expired:
            # Compaction cannot overtake a list in one piece. Source: ``FullListIfExpired``.
            return await turn(revision=revision)
        return ObjectList(items, page.revision)

    async def list_page(
        self,
        namespace: str = "",
        *,
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
        revision: int | None = None,
        limit: int = 0,
        continue_token: str = "",
    ) -> ObjectList:
        """Return one page; with a token, the next of the same list, at its revision."""
        query = selectors(label_selector, field_selector)
        if limit:
            query["limit"] = str(limit)
        if continue_token:
            query["continue"] = continue_token
        elif revision is not None:
            floor = self._minimum_revision(revision)
            query["resourceVersion"] = str(floor)
            if floor:
                query["resourceVersionMatch"] = "NotOlderThan"
        asked_at = self._revisions.seen(self.resource)
        response = await self._send_request("list", namespace, query=query)
        if revision is None and not continue_token:
            self._revisions.see_latest(self.resource, response.revision, asked_at=asked_at)
        else:
            self._revisions.see(self.resource, response.revision)
        return ObjectList(
            tuple(decode(item.body, item.revision) for item in response.items),
            response.revision,
            response.continue_token,
            response.remaining,
        )

    def watch(
        self,
        namespace: str = "",
        *,
        revision: int,
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
        bookmarks: bool = True,
        timeout_seconds: int | None = None,
    ) -> Watch:
        """Return the changes after ``revision``, to be opened with ``async with``.

        Args:
            namespace: the namespace of the objects; empty for all.
            revision: the revision of the list that was read before.
            bookmarks: whether the apiserver may send bookmarks when there are no changes.
            timeout_seconds: after how long the apiserver shall end the watch.
        """
        query = selectors(label_selector, field_selector)
        query["resourceVersion"] = str(revision)
        if bookmarks:
            query["allowWatchBookmarks"] = "true"
        if timeout_seconds is not None:
            query["timeoutSeconds"] = str(timeout_seconds)
        request = ApiWatch(
            group=self.resource.group,
            version=self.resource.version,
            resource=self.resource.resource,
            namespace=namespace,
            query=query,
            token=self._session.config.token(),
        )
        return Watch(self._session, request, self._record_revision)

    @property
    def config(self) -> ClientConfig:
        """The settings of the client."""
        return self._session.config

    def nobody_serves(self) -> bool:
        """Return whether all replicas have failed recently, so that a retry should wait."""
        return self._session.balancer.all_suspected()

    # -- writing -----------------------------------------------------------------------------

    async def create(
        self,
        obj: Object,
        *,
        name: str = "",
        subresource: str = "",
        field_validation: FieldValidation = "",
        field_manager: str = "",
    ) -> Object:
        """Create an object in the namespace that it names; return it as it was stored.

        Args:
            obj: the object to create; with ``metadata.generateName`` the apiserver generates its
                name.
            name: the name of the object that a subresource belongs to.
            subresource: the subresource, such as ``binding``.
            field_validation: ``Ignore`` drops fields that the kind does not have, ``Warn`` (the
                default) drops them with a warning, and ``Strict`` refuses the request.
            field_manager: the name under which ``metadata.managedFields`` records the write.

        Raises:
            AlreadyExists: an object of this name exists. Nothing was changed.
            ApiError: the request was refused for another reason, such as `Invalid` or `Forbidden`.
            Unavailable: no apiserver has served the request in time. Nothing was created.
            WriteOutcomeUnknown: the object may or may not have been created.
        """
        query = _write_options(field_validation, field_manager)
        response = await self._send_request(
            "create", namespace_of(obj), name, subresource, query=query, body=obj
        )
        return self._decode_response(response)

    async def create_all(
        self, objects: Sequence[Object], *, subresource: str = ""
    ) -> tuple[ApiError | None, ...]:
        """Create objects of one namespace one after the other, by one request.

        Args:
            objects: the objects, at least one.
            subresource: the subresource, such as ``binding``; each object then has the name of its
                target.

        Returns:
            for each object the error with which it was refused; None if it was created.

        Raises:
            Unavailable, WriteOutcomeUnknown: as `create`; it is the outcome of all.
            ApiError: the request was refused as a whole.
        """
        first, *others = objects
        name = name_of(first) if subresource else ""
        further = tuple(map(encode_value, others))
        response = await self._send_request(
            "create", namespace_of(first), name, subresource, body=first, further=further
        )
        if not response.items:  # one object only, or an apiserver that ignores further ones
            self._record_revision(response.revision)
            return (None, *[await self._refusal(other, subresource) for other in others])
        self._record_revision(max(item.revision for item in response.items))
        return tuple(
            [from_status(decode(item.body)) if item.body else None for item in response.items]
        )

    async def _refusal(self, obj: Object, subresource: str) -> ApiError | None:
        """Create an object; return the error with which it was refused, or None."""
        try:
            await self.create_all([obj], subresource=subresource)
        except ApiError as refusal:
            return refusal
        return None

    async def update(
        self,
        obj: Object,
        *,
        subresource: str = "",
        field_validation: FieldValidation = "",
        field_manager: str = "",
    ) -> Object:
        """Replace an object; return it as it was stored.

        Raises:
            Conflict: the object has a ``metadata.resourceVersion`` that is not the latest. Nothing
                was changed: read the object again, and repeat the change.
            ApiError: the request was refused for another reason, such as `NotFound` or `Invalid`.
            Unavailable: no apiserver has served the request in time. Nothing was changed.
            WriteOutcomeUnknown: the object may or may not have been replaced.
        """
        response = await self._send_request(
            "update",
            namespace_of(obj),
            name_of(obj),
            subresource,
            query=_write_options(field_validation, field_manager),
            body=obj,
        )
        return self._decode_response(response)

    async def update_status(self, obj: Object) -> Object:
        """Replace an object's status, and nothing else of it; as `update`."""
        return await self.update(obj, subresource="status")

    async def update_scale(self, scale: Object) -> Object:
        """Replace the ``Scale`` of the object that it is named after; return the new one."""
        return await self.update(scale, subresource="scale")

    async def patch(
        self,
        name: str,
        patch: Object | Sequence[Object],
        namespace: str = "",
        *,
        content_type: str = STRATEGIC_MERGE_PATCH,
        subresource: str = "",
        field_validation: FieldValidation = "",
        field_manager: str = "",
    ) -> Object:
        """Change an object; return it as it was stored."""
        response = await self._send_request(
            "patch",
            namespace,
            name,
            subresource,
            query=_write_options(field_validation, field_manager),
            body=patch,
            content_type=content_type,
        )
        return self._decode_response(response)

    async def apply(
        self, obj: Object, *, field_manager: str, force: bool = False, subresource: str = ""
    ) -> Object:
        """Create or change an object by server-side apply; return it as it was stored.

        Args:
            obj: all fields that the manager sets, with ``apiVersion``, ``kind`` and the name.
                Fields that it applied before and leaves out now are removed.
            force: whether to take over fields of other managers, instead of raising `Conflict`.
        """
        query = {"fieldManager": field_manager, **({"force": "true"} if force else {})}
        response = await self._send_request(
            "patch",
            namespace_of(obj),
            name_of(obj),
            subresource,
            query=query,
            body=obj,
            content_type=APPLY_PATCH,
        )
        return self._decode_response(response)

    async def delete(
        self, name: str, namespace: str = "", *, options: Mapping[str, Any] | None = None
    ) -> Object:
        """Delete an object; return it if it is terminating, or a Status if it is gone.

        Args:
            options: fields of ``DeleteOptions``: ``gracePeriodSeconds``, ``preconditions``,
                ``propagationPolicy``.
        """
        body = delete_options(options)
        return self._decode_response(await self._send_request("delete", namespace, name, body=body))

    async def delete_collection(
        self,
        namespace: str = "",
        *,
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
        options: Mapping[str, Any] | None = None,
    ) -> None:
        """Delete all objects that the selectors match."""
        query = selectors(label_selector, field_selector)
        body = delete_options(options)
        response = await self._send_request("deletecollection", namespace, query=query, body=body)
        self._record_revision(response.revision)

    async def bind(self, pod: Object, node: str) -> None:
        """Bind a pod to a node; refused if the pod was replaced, or is bound already.

        Bindings that are requested at the same time are sent together.
        """
        await self._binder.bind(binding(pod, node))

    async def evict(
        self, name: str, namespace: str, *, options: Mapping[str, Any] | None = None
    ) -> None:
        """Delete a pod unless a disruption budget forbids it.

        Raises:
            TooManyRequests: a disruption budget forbids it.
        """
        wanted = eviction(name, namespace, options)
        await self._send_request("create", namespace, name, "eviction", body=wanted)

    # -- inside ------------------------------------------------------------------------------

    async def _send_request(
        self,
        verb: str,
        namespace: str,
        name: str = "",
        subresource: str = "",
        *,
        query: dict[str, str] | None = None,
        body: Any = None,
        content_type: str = "",
        further: tuple[bytes, ...] = (),
    ) -> ApiResponse:
        resource = self.resource
        request = _request(
            verb,
            resource.group,
            resource.version,
            resource.resource,
            namespace,
            name,
            subresource,
            query or {},
            b"" if body is None else encode_value(body),
            content_type,
            self._session.config.token(),
            None,
            None,
            further,
            verb not in READS and self._session.waits_for_webhooks,
        )
        response = await self._session.call(request, self._guard)
        for warning in response.warnings:
            self._session.config.on_warning(warning)
        return response

    def _decode_response(self, response: ApiResponse) -> Object:
        self._record_revision(response.revision)
        return self._own(decode(response.body, response.revision))

    def _own(self, obj: Object) -> Object:
        """Return a copy that the caller may change; ``obj`` itself if objects are shared."""
        return deep_copy(obj) if self._session.config.own_copies else obj

    def _record_revision(self, revision: int) -> None:
        self._revisions.see(self.resource, revision)

    def _minimum_revision(self, revision: int) -> int:
        return max(revision, self._revisions.seen(self.resource))
