"""The verbs get and list.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/get.go`` of Kubernetes.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.errors import BadRequest, Expired, NotFound, ServiceUnavailable, Timeout
from kactors.api.objects import Object, put
from kactors.api.requests import ApiResponse
from kactors.api.resource import Resource
from kactors.apiserver.backend import Backend, entry_of
from kactors.apiserver.cache.entry import Entry
from kactors.apiserver.cache.watch_cache import Selection, select
from kactors.apiserver.errors import BadContinueToken, RevisionGone
from kactors.apiserver.handlers.continue_tokens import INCONSISTENT, Continuation
from kactors.apiserver.options import EXACT, ListOptions, Query, revision_in
from kactors.apiserver.storage import key_of, namespace_prefix, prefix_of
from kactors.etcd.errors import FutureRevision
from kactors.interpreter import classes


async def get(
    backend: Backend, resource: Resource, namespace: str, name: str, query: Query
) -> ApiResponse:
    """Return one object in its stored encoding.

    Without a ``resourceVersion`` the object is read from a quorum of etcd. With one, it is read
    from the cache, which must have reached that revision (0 for any).

    Raises:
        NotFound: the object does not exist.
        Timeout: the cache did not reach the revision in time.
        BadRequest: the revision is malformed.
    """
    entry = await read(backend, resource, namespace, name, revision_in(query))
    return ApiResponse(200, entry.body, entry.revision)


async def read(
    backend: Backend, resource: Resource, namespace: str, name: str, revision: int | None = None
) -> Entry:
    """Return one object; the arguments and errors are those of `get`."""
    if revision is None:
        stored = await backend.storage.get(key_of(prefix_of(resource), namespace, name))
        entry = None if stored is None else entry_of(resource, stored)
    else:
        await backend.wait_for(revision)
        entry = backend.cache_of(resource).get(namespace, name)
    if entry is None:
        raise NotFound(resource.plural, name, group=resource.group)
    return entry


#: A list is not made longer than this, unless one object is: a message has to hold it.
LIST_BYTES_MAX: Final = 4 << 20


#: Maximum objects in one read from etcd.
_PAGE_MAX: Final = 500


_TOO_OLD: Final = (
    "The provided continue parameter is too old to display a consistent list result. You can start "
    "a new list without the continue parameter, or use the continue token in this response to "
    "retrieve the remainder of the results. Continuing with the provided token results in an "
    "inconsistent list - objects that were created, modified, or deleted between the time the "
    "first chunk was returned and now may show up in the list."
)


class ContinueExpired(Expired):
    """410: a list cannot be continued at its revision.

    The ``Status`` contains a token that continues the list at the latest revision.
    """

    def __init__(self, token: str) -> None:
        super().__init__(_TOO_OLD)
        self.token = token

    def status(self) -> Object:
        """Return the error as a ``Status`` object."""
        status = super().status()
        put(status, self.token, "metadata", "continue")
        return status


@classes.frozen
class ListPage:
    """One page of a list.

    Attributes:
        entries: the objects, sorted by key.
        revision: the store's revision at which they were read.
        token: the continue token of the next page; empty on the last one.
        remaining: the number of objects on later pages; None if unknown.
    """

    entries: Sequence[Entry]
    revision: int
    token: str = ""
    remaining: int | None = None


async def list_objects(
    backend: Backend, resource: Resource, namespace: str, options: ListOptions
) -> ApiResponse:
    """Return a list of objects in their stored encoding.

    Which state a list shows depends on ``resourceVersion`` and ``resourceVersionMatch``:

    | given                         | shown                          | read from            |
    |-------------------------------|--------------------------------|----------------------|
    | nothing                       | the newest                     | the cache, caught up |
    | nothing, but a limit          | the newest                     | etcd                 |
    | 0                             | any                            | the cache            |
    | n; n and NotOlderThan         | that revision or a later one   | the cache            |
    | n and a limit; or n and Exact | exactly that revision          | etcd                 |
    | a continue token              | the revision of the first page | etcd                 |

    What is read from the cache comes whole, whatever the limit.

    A list that would not fit into one message is cut like one with a limit: the client follows the
    continue token if there is one.

    Source: ``staging/src/k8s.io/apiserver/pkg/storage/cacher/cacher.go`` and ``etcd3/store.go`` of
    Kubernetes, `GetList`.

    Raises:
        BadRequest: a selector or the continue token is malformed.
        Expired: the revision is too old.
        Timeout: the cache did not reach the revision in time.
    """
    page = await read_page(backend, resource, namespace, options)
    return ApiResponse(
        200,
        revision=page.revision,
        items=tuple(entry.stored for entry in page.entries),
        continue_token=page.token,
        remaining=page.remaining,
    )


async def read_page(
    backend: Backend, resource: Resource, namespace: str, options: ListOptions
) -> ListPage:
    """Return one page of a list; the arguments and errors are those of `list_objects`."""
    selection = select(resource, namespace, options.labels, options.fields)
    # Upstream's rule from before resourceVersionMatch: a limit and a revision mean exactly that
    # revision. With NotOlderThan they must not, or a client would get 410 again and again.
    legacy = not options.match and bool(options.limit) and bool(options.revision)
    exact = options.match == EXACT or legacy
    newest = options.revision is None
    if options.continue_token or exact or (newest and options.limit):
        return await _list_from_etcd(backend, resource, namespace, selection, options)
    if newest:
        revision = await backend.storage.current_revision()
        try:
            await backend.wait_for(revision)
        except Timeout, ServiceUnavailable:
            # The replica's watch of etcd is behind, but etcd itself answers: no reason to refuse.
            return await _list_from_etcd(backend, resource, namespace, selection, options)
    else:
        await backend.wait_for(options.revision or 0)
    entries = backend.cache_of(resource).select(selection.scope, selection.matches)
    return _limit_page_size(backend.reflector.revision, entries, prefix_of(resource), selection)


def _limit_page_size(
    revision: int, entries: list[Entry], prefix: bytes, selection: Selection
) -> ListPage:
    size = 0
    for index, entry in enumerate(entries):
        size += len(entry.body)
        if size > LIST_BYTES_MAX and index:
            scope_prefix = namespace_prefix(prefix, selection.scope.namespace)
            token = Continuation(
                revision, entries[index - 1].key[len(scope_prefix) :] + b"\0"
            ).token()
            return ListPage(entries[:index], revision, token, len(entries) - index)
    return ListPage(entries, revision)


async def _list_from_etcd(
    backend: Backend,
    resource: Resource,
    namespace: str,
    selection: Selection,
    options: ListOptions,
) -> ListPage:
    scope_prefix = namespace_prefix(prefix_of(resource), namespace or selection.scope.namespace)
    start, revision = scope_prefix, options.revision or 0
    if options.continue_token:
        start, revision = _resume(scope_prefix, options)
    entries: list[Entry] = []
    size = 0
    matches = selection.whole
    while True:
        limit = _PAGE_MAX
        if options.limit and matches is None:
            limit = min(limit, options.limit - len(entries))
        try:
            page = await backend.storage.page(
                scope_prefix, start=start, limit=limit, revision=revision
            )
        except RevisionGone as gone:
            raise _expired_error(options, start, scope_prefix) from gone
        except FutureRevision:
            await backend.wait_for(revision)  # raises, after its timeout, if it is too large
            continue
        revision = page.revision
        for index, item in enumerate(page.items):
            entry = entry_of(resource, item)
            start = item.key + b"\0"
            if matches is not None and not matches(entry):
                continue
            entries.append(entry)
            size += len(entry.body)
            left = page.total - index - 1
            if left and (len(entries) == options.limit or size > LIST_BYTES_MAX):
                token = Continuation(revision, start[len(scope_prefix) :]).token()
                return ListPage(entries, revision, token, left if matches is None else None)
        if not page.more:
            return ListPage(entries, revision)


def _resume(scope_prefix: bytes, options: ListOptions) -> tuple[bytes, int]:
    """Return the key and the revision at which a continued list resumes."""
    try:
        continuation = Continuation.parse(options.continue_token)
    except BadContinueToken as problem:
        raise BadRequest(f"invalid continue token: {problem}") from problem
    if options.revision:
        raise BadRequest("specifying resource version is not allowed when using continue")
    revision = 0 if continuation.revision == INCONSISTENT else continuation.revision
    return scope_prefix + continuation.start, revision


def _expired_error(options: ListOptions, start: bytes, scope_prefix: bytes) -> Expired:
    if options.continue_token:
        return ContinueExpired(Continuation(INCONSISTENT, start[len(scope_prefix) :]).token())
    return Expired("The resourceVersion for the provided list is too old.")
