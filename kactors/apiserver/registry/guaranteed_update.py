"""The guaranteed update: changes an object from its present state, whatever else writes meanwhile.

Theory of operation
===================

An *attempt* is a function from the object's present state to what is to become of it. It is
tried on the cached state, which saves a read; the result is written only if etcd's state is
still the same. If not, it is tried again on etcd's state, as often as it takes. Whatever an
attempt refuses, or finds to be no change, counts only on etcd's own state: the cache may be
behind.

An attempt that depends on a certain version (the client gave a ``resourceVersion``) must refuse
every other.

Source: ``staging/src/k8s.io/apiserver/pkg/storage/etcd3/store.go`` of Kubernetes,
`GuaranteedUpdate`.
"""

from collections.abc import Awaitable, Callable

from kactors.api.errors import ApiError
from kactors.apiserver.storage import NO_CLAIMS, Claims, Storage, Stored, Swapped
from kactors.interpreter import classes


@classes.define
class WriteDecision:
    """The decision about a write.

    Attributes:
        body: the bytes to write; None to write nothing.
        delete: whether to delete the object instead.
        lease: the etcd lease for the object; 0 for none.
        answer: the bytes for the response; ``body`` by default. Set for deletions.
        claims: the additional keys to create and delete.
    """

    body: bytes | None = None
    delete: bool = False
    lease: int = 0
    answer: bytes | None = None
    claims: Claims = NO_CLAIMS


Attempt = Callable[[Stored | None], Awaitable[WriteDecision]]


@classes.define
class Written:
    """The result of a write.

    Attributes:
        revision: the revision of the write; for a deletion, that of the last write before it.
        created: whether the object was created.
        deleted: whether the object was deleted.
    """

    body: bytes
    revision: int
    created: bool = False
    deleted: bool = False


async def guaranteed_update(
    storage: Storage,
    key: bytes,
    attempt: Attempt,
    *,
    suggestion: Stored | None = None,
    taken: dict[bytes, None] | None = None,
    dry_run: bool = False,
) -> Written:
    """Update an object by compare-and-swap, and retry after each conflict.

    Args:
        storage: reads and writes etcd.
        attempt: computes the new state from the present one; may be called several times.
        suggestion: the cached state, which saves a read if it is up to date; or None.
        taken: receives the keys that could not be created because they exist. The next attempt must
            choose others, or raise an error. Required if attempts create additional keys.
        dry_run: whether to leave out the write.

    Raises:
        ApiError: the error of the attempt.
        OutcomeUnknown, ClusterUnavailable, EtcdError: etcd did not execute the write, or its result
            is unknown.
    """
    fresh = suggestion is None
    current = await storage.get(key) if suggestion is None else suggestion
    while True:
        try:
            outcome = await attempt(current)
        except ApiError:
            if fresh:
                raise
            current, fresh = await storage.get(key), True
            if current == suggestion:
                raise  # another attempt would give a failed webhook a second chance
            continue
        if outcome.body is None and not outcome.delete:
            if not fresh:
                latest, fresh = await storage.get(key), True
                if latest != current:
                    current = latest
                    continue
            assert current is not None, "what is left as it is is there"
            return Written(outcome.answer or current.body, current.revision)
        done = await _commit_decision(storage, key, current, outcome, dry_run=dry_run)
        if isinstance(done, Written):
            return done
        if taken is not None:
            taken.update(dict.fromkeys(done.taken))
        current, fresh = done.current, True


async def _commit_decision(
    storage: Storage, key: bytes, current: Stored | None, outcome: WriteDecision, *, dry_run: bool
) -> Written | Swapped:
    seen = 0 if current is None else current.revision
    answer = outcome.answer or outcome.body
    assert answer is not None, "what is deleted is answered with as it was in the end"
    body = None if outcome.delete else outcome.body
    done = await storage.swap(
        key, seen, body, lease=outcome.lease, claims=outcome.claims, dry_run=dry_run
    )
    if not done.revision:
        return done
    revision = seen if outcome.delete or dry_run else done.revision
    return Written(answer, revision, created=not seen, deleted=outcome.delete)
