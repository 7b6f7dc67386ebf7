"""Execution of puts, deletions and transactions, after validating them.

The whole transaction is checked on the state before it. Nothing is written if any part of it is
impossible, and the writes themselves cannot fail. So a transaction is executed completely or not at
all.

Source: ``server/etcdserver/txn/txn.go`` of etcd.
"""

from collections.abc import Callable, Iterator
from operator import attrgetter, eq, gt, lt, ne
from typing import Any, Final, Protocol

from kactors.etcd.errors import KeyNotFound, LeaseNotFound
from kactors.etcd.key_range import KeyRange
from kactors.etcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    DeleteRangeResponse,
    Header,
    KeyValue,
    OperationResponse,
    Put,
    PutResponse,
    Range,
    RangeResponse,
    Txn,
    TxnResponse,
)
from kactors.etcd.mvcc.kvstore import Change, Mvcc
from kactors.etcd.mvcc.range_index import read_range
from kactors.interpreter import classes
from kactors.wire import maker

_make_put_response: Final = maker(PutResponse)

_OPERATORS: Final[dict[CompareResult, Callable[[Any, Any], bool]]] = {
    CompareResult.EQUAL: eq,
    CompareResult.GREATER: gt,
    CompareResult.LESS: lt,
    CompareResult.NOT_EQUAL: ne,
}
_TARGETS: Final[dict[CompareTarget, Callable[[KeyValue], bytes | int]]] = {
    CompareTarget.VERSION: attrgetter("version"),
    CompareTarget.CREATE: attrgetter("create_revision"),
    CompareTarget.MOD: attrgetter("mod_revision"),
    CompareTarget.VALUE: attrgetter("value"),
    CompareTarget.LEASE: attrgetter("lease"),
}


class Leases(Protocol):
    """The part of the lessor that writes need."""

    def __contains__(self, lease: object) -> bool:
        """Return whether a lease exists."""
        ...

    def follow(self, change: Change) -> None:
        """Update the leases that a changed key was and is attached to."""
        ...


@classes.frozen
class Writer:
    """Executes requests on a store; the caller must commit.

    Attributes:
        header: returns a response header for a revision.
    """

    mvcc: Mvcc
    leases: Leases
    header: Callable[[int], Header]

    def range(self, request: Range) -> RangeResponse:
        """Read keys, including uncommitted writes of the present transaction.

        Raises:
            FutureRevision, Compacted: the revision is not readable.
        """
        return read_range(self.mvcc, request, self.header(self.mvcc.read_revision))

    def put(self, request: Put) -> PutResponse:
        """Validate and execute a put.

        Raises:
            KeyNotFound: the key does not exist, but its value or lease should be kept.
            LeaseNotFound: the lease does not exist.
        """
        self.check_put(request)
        return self._put(request)

    def put_silently(self, request: Put) -> None:
        """Execute a put without creating a response."""
        self.check_put(request)
        self._put_key(request)

    def delete_range(self, request: DeleteRange) -> DeleteRangeResponse:
        """Delete keys; no error if there are none."""
        changes = self._delete_range(request)
        header = self.header(self.mvcc.read_revision)
        previous = tuple([kv for _, kv in changes if kv is not None]) if request.prev_kv else ()
        return DeleteRangeResponse(header, len(changes), previous)

    def txn(self, request: Txn) -> TxnResponse:
        """Evaluate the conditions of a transaction, validate the chosen branches, and execute them.

        Raises:
            KeyNotFound, LeaseNotFound: as `put`.
            FutureRevision, Compacted: the revision of a range in it is not readable.
        """
        path: list[bool] = []
        self._choose(request, path)
        return self._txn(request, iter(path))

    def txn_silently(self, request: Txn) -> None:
        """Execute a transaction without creating a response, and without its reads."""
        path: list[bool] = []
        self._choose(request, path)
        self._apply_txn_writes(request, iter(path))

    def check_put(self, request: Put) -> None:
        """Check whether a put is valid in the present state; raises as `put`."""
        if request.lease and request.lease not in self.leases:
            raise LeaseNotFound
        if (request.ignore_value or request.ignore_lease) and self.mvcc.get(request.key) is None:
            raise KeyNotFound

    def _put(self, request: Put) -> PutResponse:
        """Apply a put, and return its response."""
        change = self._put_key(request)
        previous = change.previous if request.prev_kv else None
        return _make_put_response(self.header(change.kv.mod_revision), previous)

    def _delete_range(self, request: DeleteRange) -> list[Change]:
        changes = self.mvcc.delete(KeyRange.of(request.key, request.range_end))
        for change in changes:
            self.leases.follow(change)
        return changes

    def _put_key(self, request: Put) -> Change:
        value, lease = request.value, request.lease
        if request.ignore_value or request.ignore_lease:
            before = self.mvcc.get(request.key)
            assert before is not None, f"{request} has been checked"
            value = before.value if request.ignore_value else value
            lease = before.lease if request.ignore_lease else lease
        change = self.mvcc.put(request.key, value, lease)
        self.leases.follow(change)
        return change

    def _choose(self, request: Txn, path: list[bool]) -> None:
        """Validate a transaction, and append to ``path`` which branches are taken.

        That is one item for the transaction, and one for each nested transaction in the branch, in
        order.
        """
        mvcc = self.mvcc
        taken = True
        for compare in request.compare:
            if not holds(mvcc, compare):
                taken = False
                break
        path.append(taken)
        for operation in request.success if taken else request.failure:
            match operation:
                case Put():
                    self.check_put(operation)
                case Range():
                    mvcc.check_readable(operation.revision)
                case Txn():
                    self._choose(operation, path)

    def _apply_txn_writes(self, request: Txn, path: Iterator[bool]) -> None:
        for operation in request.success if next(path) else request.failure:
            match operation:
                case Put():
                    self._put_key(operation)
                case DeleteRange():
                    self._delete_range(operation)
                case Txn():
                    self._apply_txn_writes(operation, path)

    def _txn(self, request: Txn, path: Iterator[bool]) -> TxnResponse:
        """Apply a transaction along ``path``, and return its response."""
        taken = next(path)
        responses: list[OperationResponse] = []
        for operation in request.success if taken else request.failure:
            match operation:
                case Range():
                    responses.append(self.range(operation))
                case Put():
                    responses.append(self._put(operation))
                case DeleteRange():
                    responses.append(self.delete_range(operation))
                case Txn():
                    responses.append(self._txn(operation, path))
        return TxnResponse(self.header(self.mvcc.read_revision), taken, tuple(responses))


def holds(mvcc: Mvcc, compare: Compare) -> bool:
    """Return whether a condition holds in the present state.

    A range without keys is treated like a single missing key.
    """
    if not compare.range_end:
        return _compare_holds(compare, mvcc.get(compare.key))
    keys = KeyRange.of(compare.key, compare.range_end)
    kvs = mvcc.range(keys)
    if not kvs:
        return _compare_holds(compare, None)
    return all(_compare_holds(compare, kv) for kv in kvs)


def _compare_holds(compare: Compare, kv: KeyValue | None) -> bool:
    if kv is None:
        if compare.target is CompareTarget.VALUE:
            return False
        kv = KeyValue(compare.key)
    actual = _TARGETS[compare.target](kv)
    # As in etcd, an operand that does not suit the target counts as one that was not given.
    suits = type(actual) is type(compare.operand)
    operand = compare.operand if suits else type(actual)()
    return _OPERATORS[compare.result](actual, operand)


def is_read_only(request: Txn) -> bool:
    """Return whether a transaction contains no writes in either branch."""
    for branch in (request.success, request.failure):  # a loop: every transaction is asked twice
        for operation in branch:
            if isinstance(operation, Txn):
                if not is_read_only(operation):
                    return False
            elif not isinstance(operation, Range):
                return False
    return True


def is_serializable(request: Range | Txn) -> bool:
    """Return whether all reads of a transaction may return outdated data."""
    if isinstance(request, Range):
        return request.serializable
    return all(
        isinstance(part, Range) and part.serializable
        for part in (*request.success, *request.failure)
    )
