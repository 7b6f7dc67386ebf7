"""The messages about keys: ranges, puts, deletions, transactions and compaction."""

from enum import IntEnum
from typing import NamedTuple, TypeAlias

import attrs

from kactors.actors.request import Request
from kactors.wire import message


class KeyValue(NamedTuple):
    """One version of a key.

    Attributes:
        key: the key, never empty.
        create_revision: the revision at which the key was created.
        mod_revision: the revision at which this version was written.
        version: the number of puts since the key was created; 0 for a deletion, in which
            only ``key`` and ``mod_revision`` are set.
        lease: the lease that the key is attached to; 0 for none.
    """

    key: bytes
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    value: bytes = b""
    lease: int = 0


@message("etcd.header")
class Header:
    """The header of every response.

    Attributes:
        member_id: the ID of the member that has responded.
        revision: the store's revision when the request was applied; for progress responses see
            `Watch`.
        raft_term: the Raft term when the request was applied.
        applied_index: the last log index that the member had applied; 0 if unknown. Only other
            members use it, and comparisons ignore it.
    """

    cluster_id: int = 0
    member_id: int = 0
    revision: int = 0
    raft_term: int = 0
    applied_index: int = attrs.field(default=0, eq=False, repr=False)


class SortOrder(IntEnum):
    """The sort order of a range; ``NONE`` means ascending unless the target is the key."""

    NONE = 0
    ASCEND = 1
    DESCEND = 2


class SortTarget(IntEnum):
    """The field by which a range is sorted."""

    KEY = 0
    VERSION = 1
    CREATE = 2
    MOD = 3
    VALUE = 4


@message("etcd.range", shared=True)
class Range(Request["RangeResponse"]):
    """Read keys at one revision.

    Attributes:
        key: the first key, or the only one if ``range_end`` is empty.
        range_end: the key after the last; a zero byte means the end of the key space.
        limit: the maximum number of keys to return; 0 for no limit. ``count`` ignores it.
        revision: the revision to read; 0 or less for the latest.
        sort_order: see `SortOrder`.
        sort_target: see `SortTarget`.
        serializable: whether to read the member's own state, which may be outdated.
        keys_only: whether to omit the values.
        count_only: whether to return only the count.
        min_mod_revision: omit keys last written before this revision; 0 for no limit, as below.
        max_mod_revision: omit keys last written after this revision.
        min_create_revision: omit keys created before this revision.
        max_create_revision: omit keys created after this revision.
    """

    key: bytes
    range_end: bytes = b""
    limit: int = 0
    revision: int = 0
    sort_order: SortOrder = SortOrder.NONE
    sort_target: SortTarget = SortTarget.KEY
    serializable: bool = False
    keys_only: bool = False
    count_only: bool = False
    min_mod_revision: int = 0
    max_mod_revision: int = 0
    min_create_revision: int = 0
    max_create_revision: int = 0


@message("etcd.range_response", shared=True)
class RangeResponse:
    """The result of a `Range`.

    Attributes:
        more: whether there are more keys than the limit.
        count: the number of keys in the range, regardless of the limit and the revision filters.
    """

    header: Header
    kvs: tuple[KeyValue, ...] = ()
    more: bool = False
    count: int = 0


@message("etcd.put", shared=True)
class Put(Request["PutResponse"]):
    """Write one key.

    Attributes:
        lease: the lease after which the key is deleted; 0 for none.
        prev_kv: whether to return the previous version.
        ignore_value: whether to keep the present value; the key must exist.
        ignore_lease: whether to keep the present lease; the key must exist.
    """

    key: bytes
    value: bytes = b""
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False


@message("etcd.put_response", shared=True)
class PutResponse:
    """The result of a `Put`, with the previous version if it was requested and existed."""

    header: Header
    prev_kv: KeyValue | None = None


@message("etcd.delete_range", shared=True)
class DeleteRange(Request["DeleteRangeResponse"]):
    """Delete keys; ``key`` and ``range_end`` as in `Range`."""

    key: bytes
    range_end: bytes = b""
    prev_kv: bool = False


@message("etcd.delete_range_response", shared=True)
class DeleteRangeResponse:
    """The number of deleted keys, and their previous versions if requested."""

    header: Header
    deleted: int = 0
    prev_kvs: tuple[KeyValue, ...] = ()


class CompareTarget(IntEnum):
    """The property of a key that is compared."""

    VERSION = 0
    CREATE = 1
    MOD = 2
    VALUE = 3
    LEASE = 4


class CompareResult(IntEnum):
    """The required relation between the property and the operand."""

    EQUAL = 0
    GREATER = 1
    LESS = 2
    NOT_EQUAL = 3


@message("etcd.compare")
class Compare:
    """A condition of a transaction.

    A missing key has version 0, revisions 0 and no lease. Comparing its value always fails.

    Attributes:
        key: the key; with a ``range_end``, every key of the range must satisfy the condition.
        target: the property to compare.
        result: the required relation to ``operand``.
        operand: bytes if ``target`` is the value, else an integer.
        range_end: as in `Range`.
    """

    key: bytes
    target: CompareTarget
    result: CompareResult
    operand: bytes | int
    range_end: bytes = b""


@message("etcd.txn", shared=True)
class Txn(Request["TxnResponse"]):
    """A transaction: executes ``success`` if all conditions hold, else ``failure``.

    All conditions, including those of nested transactions, are evaluated on the state before the
    transaction. The operations are executed in order at one revision, and each reads the results of
    earlier ones.
    """

    compare: tuple[Compare, ...] = ()
    success: "tuple[Operation, ...]" = ()
    failure: "tuple[Operation, ...]" = ()


@message("etcd.txn_response", shared=True)
class TxnResponse:
    """The result of the conditions, and the response to each executed operation."""

    header: Header
    succeeded: bool
    responses: "tuple[OperationResponse, ...]" = ()


@message("etcd.txns", shared=True)
class Txns(Request["TxnsResponse"]):
    """Execute several transactions in order, each independently and at its own revision.

    Attributes:
        txns: the encoded transactions, which must all contain writes.
    """

    txns: tuple[bytes, ...]


@message("etcd.txns_response", shared=True)
class TxnsResponse:
    """The response to each transaction; None for one that was refused."""

    responses: tuple[TxnResponse | None, ...]


#: The operations allowed in a branch of a transaction.
Operation: TypeAlias = Range | Put | DeleteRange | Txn
OperationResponse: TypeAlias = RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse


@message("etcd.compact")
class Compact(Request["CompactResponse"]):
    """Discard all versions that were replaced or deleted before ``revision``.

    Attributes:
        revision: the oldest revision that remains readable.
        physical: whether to respond only after the data was physically removed.
    """

    revision: int
    physical: bool = False


@message("etcd.compact_response")
class CompactResponse:
    """The response to a `Compact`."""

    header: Header
