"""The verbs delete and deletecollection.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/delete.go`` of Kubernetes.
"""

from typing import Final

import attrs

from kactors.api.codec import decode, encode
from kactors.api.errors import ApiError, BadRequest, Forbidden, InternalError, Invalid, NotFound
from kactors.api.field_errors import invalid
from kactors.api.meta import uid_of
from kactors.api.objects import Object
from kactors.api.requests import ApiResponse
from kactors.apiserver.authorization.attributes import Attributes
from kactors.apiserver.cache.entry import Entry
from kactors.apiserver.handlers.bodies import read_body, unregistered
from kactors.apiserver.handlers.get import read_page
from kactors.apiserver.options import ONLY_IF_CORRUPT, DeleteOptions, ListOptions, Query
from kactors.apiserver.registry.deletion import delete
from kactors.apiserver.registry.guaranteed_update import WriteDecision, Written, guaranteed_update
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.preconditions import storage_conflict
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import ETCD_ERRORS, Stored
from kactors.runtime import open_nursery

#: Objects of a collection that are deleted at one time.
_WORKERS: Final = 16
_UNSAFE_VERB: Final = "unsafe-delete-ignore-read-errors"


async def delete_one(store: ObjectStore, write: Write, query: Query, body: bytes) -> ApiResponse:
    """Delete an object; return its last state, or a ``Status`` if it no longer exists.

    Raises:
        ApiError: as `kactors.apiserver.registry.deletion.delete`.
    """
    options = _options(write, query, body)
    if options.only_if_corrupt:
        await _delete_corrupt(store, write, options)
        return ApiResponse(200, encode(_success_status(write, {})))
    written = await delete(store, write, options)
    warnings: tuple[str, ...] = ()
    warning = write.resource.strategy.deletion_warning
    if warning and not options.propagation and options.orphan_dependents is None:
        warnings = (warning,)
    if written.deleted and not write.resource.strategy.returns_deleted:
        gone = decode(written.body, written.revision)
        return ApiResponse(200, encode(_success_status(write, gone)), warnings=warnings)
    cascades = options.orphan_dependents is False
    code = 202 if cascades and not written.deleted else 200
    return ApiResponse(code, written.body, written.revision, warnings=warnings)


async def _delete_corrupt(store: ObjectStore, write: Write, options: DeleteOptions) -> None:
    """Delete an object that cannot be decoded, without admission, finalizers or a grace period.

    Source: apiserver pkg/registry/generic/registry/corrupt_obj_deleter.go.
    """
    resource, backend = write.resource, store.backend
    if resource.kind == "Namespace":
        raise InternalError(f"no unsafe deleter provided, can not honor {ONLY_IF_CORRUPT}")
    asked = Attributes(
        write.user, _UNSAFE_VERB, resource.group, resource.plural, write.namespace, write.name
    )
    if not backend.authorizer.allows(asked):
        why = f'not permitted to do "{_UNSAFE_VERB}", reason: '
        raise Forbidden(resource.plural, write.name, why, group=resource.group)

    async def attempt(current: Stored | None) -> WriteDecision:
        if current is None:
            raise write.not_found()
        try:
            decode(current.body)
        except InternalError:
            return WriteDecision(delete=True, answer=current.body)
        why = "unsafe deletion is not allowed because the object is decodable from storage"
        raise storage_conflict(write, why)

    await guaranteed_update(backend.storage, write.key, attempt, dry_run=options.dry_run)


def _options(write: Write, query: Query, body: bytes) -> DeleteOptions:
    """Read the options of a deletion from its body, or else its query, and note them in ``write``.

    The body may have the version of any group, because typed clients send it that way.

    Raises:
        BadRequest: the body is not a ``DeleteOptions`` object.
    """
    sent = read_body(body) if body else None
    if sent and (kind := sent.get("kind") or "DeleteOptions") != "DeleteOptions":
        raise BadRequest(unregistered(sent.get("apiVersion") or "v1", kind))
    options = DeleteOptions.parse(query, sent, write.resource.minor)
    write.options = options.sent
    return options


def _success_status(write: Write, gone: Object) -> Object:
    resource = write.resource
    details = {
        "name": write.name,
        "kind": resource.plural,
        "uid": uid_of(gone),
        "group": resource.group,
    }
    return {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Success",
        "details": {name: value for name, value in details.items() if value},
    }


async def delete_collection(
    store: ObjectStore, write: Write, query: Query, body: bytes
) -> ApiResponse:
    """Delete all objects that a list would return, and return that list.

    Raises:
        ApiError: the list failed, or an object could not be deleted. Others may have been deleted.
    """
    options = _options(write, query, body)
    if options.only_if_corrupt:
        detail = "is not allowed with DELETECOLLECTION, try again after removing the option"
        raise Invalid(
            "DeleteOptions", "", [invalid(ONLY_IF_CORRUPT, True, detail)], group="meta.k8s.io"
        )
    wanted = ListOptions.parse(query)
    entries: list[Entry] = []
    while True:
        page = await read_page(store.backend, write.resource, write.namespace, wanted)
        entries += page.entries
        if wanted.limit or not page.token:
            break
        wanted = attrs.evolve(wanted, continue_token=page.token, revision=None, match="")
    await _Deletions(store, write, options, entries).run()
    return ApiResponse(
        200,
        revision=page.revision,
        items=tuple(entry.stored for entry in entries),
        continue_token=page.token,
    )


class _Deletions:
    """Deletes many objects, with a limited number of concurrent deletions."""

    def __init__(
        self, store: ObjectStore, write: Write, options: DeleteOptions, entries: list[Entry]
    ) -> None:
        self._store = store
        self._write = write
        self._options = options
        self._left = list(reversed(entries))
        self._problems: list[Exception] = []

    async def run(self) -> None:
        """Delete the objects; stop at the first error, and raise it."""
        async with open_nursery() as nursery:
            for _ in range(min(_WORKERS, len(self._left))):
                nursery.start_soon(self._work)
        if self._problems:
            raise self._problems[0]

    async def _work(self) -> None:
        """Delete objects until none are left or one deletion fails."""
        while self._left and not self._problems:
            entry = self._left.pop()
            write = attrs.evolve(self._write, name=entry.name, namespace=entry.namespace)
            try:
                await self._delete_if_present(write)
            except (ApiError, *ETCD_ERRORS) as problem:
                self._problems.append(problem)

    async def _delete_if_present(self, write: Write) -> Written | None:
        try:
            return await delete(self._store, write, self._options)
        except NotFound:
            return None  # another deletion was faster
