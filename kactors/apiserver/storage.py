"""Storage of encoded objects in etcd, by compare-and-swap.

Every write is a transaction that succeeds only if the key was last written at the expected
revision, and if the additional keys of the object (`Claims`) do not exist yet. Errors of
`kactors.etcd.client_errors` are not retried here, but passed to the caller; an unknown result is
reported to the client.

Source: ``staging/src/k8s.io/apiserver/pkg/storage/etcd3/store.go`` of Kubernetes.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from kactors.api.errors import (
    ApiError,
    InternalError,
    RequestEntityTooLarge,
    ServiceUnavailable,
    Timeout,
)
from kactors.api.resource import Resource
from kactors.apiserver.errors import RevisionGone
from kactors.apiserver.etcd_channels import EtcdChannels
from kactors.etcd.client import EtcdClient
from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import Compacted, EtcdError, RequestTooLarge
from kactors.etcd.key_range import prefix_end
from kactors.etcd.messages import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    KeyValue,
    Operation,
    OperationResponse,
    Put,
    Range,
    RangeResponse,
    SortOrder,
    SortTarget,
    Txn,
)
from kactors.wire import maker

#: Every write makes one of each.
_compare, _put, _range, _txn = maker(Compare), maker(Put), maker(Range), maker(Txn)


#: The fields of a `Range` behind its key, for that key alone.
_ONE_KEY: Final = (b"", 0, 0, SortOrder.NONE, SortTarget.KEY, *(False,) * 3, *(0,) * 4)


class Stored(NamedTuple):
    """One object as stored in etcd.

    Attributes:
        body: the encoded object, without ``metadata.resourceVersion``.
        revision: the revision of its last write.
        lease: the lease with which it expires; 0 for none.
    """

    key: bytes
    body: bytes
    revision: int
    lease: int = 0


class Claims(NamedTuple):
    """The changes of additional keys that belong to an object, made in the same transaction.

    Attributes:
        take: keys to create; the transaction fails if one of them exists.
        release: keys to delete.
        owner: the value of the created keys, except those in ``bodies``.
        rewrite: other objects to write; the transaction fails if one of them has changed.
        bodies: the values of created keys that are objects themselves.
    """

    take: tuple[bytes, ...] = ()
    release: tuple[bytes, ...] = ()
    owner: bytes = b""
    rewrite: tuple[Stored, ...] = ()
    bodies: tuple[tuple[bytes, bytes], ...] = ()


NO_CLAIMS: Final = Claims()


class Swapped(NamedTuple):
    """The result of a compare-and-swap.

    Attributes:
        revision: the revision of the write; 0 if it failed.
        current: after a failure, the present object; None if there is none.
        taken: after a failure, the additional keys that already exist.
    """

    revision: int
    current: Stored | None = None
    taken: tuple[bytes, ...] = ()


class Planned(NamedTuple):
    """An object to be written.

    Attributes:
        seen: the expected revision of the last write; 0 if the key must not exist.
        lease: the lease with which it expires; 0 for none.
    """

    key: bytes
    seen: int
    body: bytes
    lease: int = 0


class Page(NamedTuple):
    """Objects in the order of their keys, read at one revision.

    Attributes:
        revision: the revision at which they were read.
        more: whether further objects follow.
        total: the number of keys in the range from the first item on.
    """

    items: list[Stored]
    revision: int
    more: bool
    total: int


class Storage:
    """Reads and writes encoded objects in etcd.

    Every method raises `ClusterUnavailable` if the request was certainly not executed, and an
    `EtcdError` if etcd refuses it. Writes raise `OutcomeUnknown` if their result is unknown.
    """

    def __init__(self, etcd: EtcdClient, channels: EtcdChannels | None = None) -> None:
        self.etcd = etcd
        self.channels = channels

    async def get(self, key: bytes) -> Stored | None:
        """Return the latest version of an object, read from a quorum; None if it does not exist."""
        if self.channels and self.channels.may_back_off:
            await self.channels.wait_for(key, self.etcd.session.timeout)
        answer = await self.etcd.range(Range(key))
        return stored(answer.kvs[0]) if answer.kvs else None

    async def current_revision(self) -> int:
        """Return the latest revision of the store, read from a quorum."""
        answer = await self.etcd.range(Range(b"/registry", count_only=True))
        return answer.header.revision

    async def page(
        self, prefix: bytes, *, start: bytes = b"", limit: int = 0, revision: int = 0
    ) -> Page:
        """Return objects whose keys begin with ``prefix``.

        Args:
            start: the first key to return; by default the first with the prefix.
            limit: the maximum number of objects; 0 for all.
            revision: the revision to read; 0 for the latest.

        Raises:
            RevisionGone: that revision was compacted.
        """
        if self.channels and self.channels.may_back_off:
            await self.channels.wait_for(prefix, self.etcd.session.timeout)
        request = Range(start or prefix, prefix_end(prefix), limit, revision)
        try:
            answer = await self.etcd.range(request)
        except Compacted as problem:
            raise RevisionGone(revision, problem.compact_revision) from problem
        return Page(
            [stored(kv) for kv in answer.kvs],
            revision or answer.header.revision,
            answer.more,
            answer.count,
        )

    async def swap(
        self,
        key: bytes,
        seen: int,
        body: bytes | None,
        *,
        lease: int = 0,
        claims: Claims = NO_CLAIMS,
        dry_run: bool = False,
    ) -> Swapped:
        """Write or delete a key if it was last written at ``seen``; else return its present value.

        Args:
            seen: the expected revision of the last write; 0 if the key must not exist.
            body: the value to write; None to delete the key.
            lease: the lease for the key; 0 for none.
            claims: changes of additional keys in the same transaction.
            dry_run: whether to check the conditions only. The result then has the store's revision.
        """
        if self.channels and self.channels.may_back_off:
            await self.channels.wait_for(key, self.etcd.session.timeout)
        compare: tuple[Compare, ...] = (_was_written_at(key, seen),)
        changes: tuple[Operation, ...] = (
            DeleteRange(key) if body is None else _put(key, body, lease, False, False, False),
        )
        # The names of new objects are rarely taken; if one is, that object is read afterwards.
        reads: tuple[Operation, ...] = (_range(key, *_ONE_KEY),) if seen else ()
        if claims is not NO_CLAIMS:
            reads = (_range(key, *_ONE_KEY),)
            compare += tuple(_was_written_at(claim, 0) for claim in claims.take)
            bodies = dict(claims.bodies)
            changes += tuple(Put(claim, bodies.get(claim, claims.owner)) for claim in claims.take)
            changes += tuple(DeleteRange(claim) for claim in claims.release)
            compare += tuple(
                _was_written_at(rewrite.key, rewrite.revision) for rewrite in claims.rewrite
            )
            changes += tuple(
                Put(rewrite.key, rewrite.body, rewrite.lease) for rewrite in claims.rewrite
            )
            reads += tuple(Range(claim, keys_only=True) for claim in claims.take)
        # A dry run still compares in etcd, so that it meets the same conflicts as the write.
        if dry_run:
            answer = await self.etcd.txn(Txn(compare, (), reads))
        else:
            answer = await self.etcd.session.write(_txn(compare, changes, reads))
        if answer.succeeded:
            return Swapped(answer.header.revision)
        if not reads:
            return Swapped(0, await self.get(key))
        current, *others = map(_key_values, answer.responses)
        taken = tuple(kv.key for kvs in others for kv in kvs)
        return Swapped(0, stored(current[0]) if current else None, taken)

    async def write_all(self, planned: Sequence[Planned]) -> list[int]:
        """Write several objects independently, with one request.

        Returns:
            The revision of each object; 0 if its write has failed because of a conflict or was
            refused.
        """
        if self.channels and self.channels.may_back_off and planned:
            await self.channels.wait_for(planned[0].key, self.etcd.session.timeout)
        answers = await self.etcd.txns(
            [
                _txn(
                    (_was_written_at(key, seen),),
                    (_put(key, body, lease, False, False, False),),
                    (),
                )
                for key, seen, body, lease in planned
            ]
        )
        return [answer.header.revision if answer and answer.succeeded else 0 for answer in answers]


def _was_written_at(key: bytes, revision: int) -> Compare:
    """Return the condition that a key was last written at a revision (0: does not exist)."""
    return _compare(key, CompareTarget.MOD, CompareResult.EQUAL, revision, b"")


def _key_values(response: OperationResponse) -> tuple[KeyValue, ...]:
    assert isinstance(response, RangeResponse), f"{response} answers a range"
    return response.kvs


def stored(kv: KeyValue) -> Stored:
    """Convert etcd's key and value to an object."""
    return Stored(kv.key, kv.value, kv.mod_revision, kv.lease)


#: The errors that a call of `EtcdClient` may raise.
ETCD_ERRORS: Final = (ClusterUnavailable, OutcomeUnknown, EtcdError)


def to_api_error(problem: Exception) -> ApiError:
    """Return the API error for an error of etcd.

    The mapping depends on the write: if it certainly did not happen, a client may simply retry.

    Source: ``staging/src/k8s.io/apiserver/pkg/registry/generic/registry/storage_errors`` of
    Kubernetes.
    """
    if isinstance(problem, OutcomeUnknown):
        return Timeout(
            "etcd has not answered a write: it may have happened, may happen yet, or never will"
        )
    if isinstance(problem, ClusterUnavailable):
        return ServiceUnavailable("etcd is unavailable, nothing was written", retry_after_s=1)
    if isinstance(problem, RequestTooLarge):
        return RequestEntityTooLarge("etcd does not store so much in one object")
    return InternalError(str(problem))


#: Every object's key begins with this; upstream's default ``--etcd-prefix``.
ROOT: Final = b"/registry/"


@lru_cache(maxsize=4096)
def prefix_of(resource: Resource) -> bytes:
    """Return the common prefix of the keys of a resource's objects."""
    return ROOT + resource.storage_prefix.encode() + b"/"


def namespace_prefix(prefix: bytes, namespace: str) -> bytes:
    """Return the common prefix of the keys in a namespace; of all keys if it is empty."""
    return prefix + namespace.encode() + b"/" if namespace else prefix


def key_of(prefix: bytes, namespace: str, name: str) -> bytes:
    """Return the key of an object, given the prefix of its resource.

    Example:
        >>> key_of(b"/registry/pods/", "default", "web")
        b'/registry/pods/default/web'

    The layout is upstream's: ``/registry/<directory>/<namespace>/<name>``, in which the directory
    is that of the resource (`Resource.storage_prefix`), and kinds without namespaces have no such
    part.
    """
    return prefix + (f"{namespace}/{name}" if namespace else name).encode()


def name_in(prefix: bytes, key: bytes) -> tuple[str, str]:
    """Return the namespace (empty if cluster-scoped) and the name of an object from its key.

    Example:
        >>> name_in(b"/registry/pods/", b"/registry/pods/default/web")
        ('default', 'web')
    """
    namespace, _, name = key[len(prefix) :].decode().rpartition("/")
    return namespace, name


def is_custom(prefix: bytes) -> bool:
    """Return whether a prefix that is not that of a built-in resource belongs to a custom one.

    Example:
        >>> is_custom(b"/registry/example.com/boxes/"), is_custom(b"/registry/masterleases/")
        (True, False)
    """
    parts = prefix.split(b"/")
    return len(parts) == 5 and b"." in parts[2]
