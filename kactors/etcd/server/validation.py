"""Validation of requests before they are proposed, independent of the store's state.

Source: ``server/etcdserver/api/v3rpc/key.go`` of etcd. One rule is stricter here: a transaction may
not delete in one nested transaction what it puts in another, whichever comes first, so that no key
ever has two versions at one revision.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import attrs

from kactors.actors.pending_reply import PendingReply
from kactors.etcd.errors import (
    DuplicateKey,
    EmptyKey,
    EtcdError,
    LeaderChanged,
    LeaseProvided,
    TooManyOps,
    ValueProvided,
)
from kactors.etcd.key_range import KeyRange
from kactors.etcd.messages.kv import (
    DeleteRange,
    Operation,
    Put,
    Range,
    Txn,
    TxnResponse,
    TxnsResponse,
)
from kactors.etcd.server.applier import EntryResult
from kactors.interpreter import classes

#: Maximum operations in each branch of a transaction, and maximum comparisons.
DEFAULT_TXN_OPS_MAX = 128


def validate(request: Operation, *, txn_ops_max: int = DEFAULT_TXN_OPS_MAX) -> None:
    """Raise an error for a request that can never succeed.

    Raises:
        EmptyKey, ValueProvided, LeaseProvided, TooManyOps, DuplicateKey: the reason.
    """
    problem = _request_error(request, txn_ops_max)
    if problem is not None:
        raise problem
    if isinstance(request, Txn):
        for branch in (request.success, request.failure):
            if len(branch) > 1 or (branch and isinstance(branch[0], Txn)):
                _collect_writes(branch)  # one operation alone writes nothing twice


def _request_error(request: Operation, ops_max: int) -> EtcdError | None:
    match request:
        case Range() | DeleteRange():
            return None if request.key else EmptyKey()
        case Put():
            return _problem_of_put(request)
        case Txn():
            return _problem_of_txn(request, ops_max)


def _problem_of_put(request: Put) -> EtcdError | None:
    if not request.key:
        return EmptyKey()
    if request.ignore_value and request.value:
        return ValueProvided()
    if request.ignore_lease and request.lease:
        return LeaseProvided()
    return None


def _problem_of_txn(request: Txn, ops_max: int) -> EtcdError | None:
    """Return the error in a transaction, including nested ones, or None.

    ``ops_max`` decreases with each level of nesting.
    """
    used = max(len(request.compare), len(request.success), len(request.failure))
    if used > ops_max:
        return TooManyOps()
    for compare in request.compare:
        if not compare.key:
            return EmptyKey()
    for operation in (*request.success, *request.failure):
        problem = _request_error(operation, ops_max - used)
        if problem is not None:
            return problem
    return None


@classes.define
class _Writes:
    """The writes of one branch: the keys that it puts, and the ranges that it deletes."""

    puts: dict[bytes, None] = attrs.field(factory=dict)
    deletes: list[KeyRange] = attrs.field(factory=list)

    def join(self, other: "_Writes") -> None:
        """Add writes that are executed in addition.

        Raises:
            DuplicateKey: a key would be put twice, or put and deleted.
        """
        twice = any(key in self.puts for key in other.puts)
        if (
            twice
            or _puts_overlap_deletes(self.puts, other.deletes)
            or _puts_overlap_deletes(other.puts, self.deletes)
        ):
            raise DuplicateKey
        self.either(other)

    def either(self, other: "_Writes") -> None:
        """Add writes that are executed alternatively, so that they cannot conflict."""
        self.puts.update(other.puts)
        self.deletes += other.deletes


def _collect_writes(branch: Iterable[Operation]) -> _Writes:
    writes = _Writes()
    for operation in branch:
        match operation:
            case Put():
                writes.join(_Writes(puts={operation.key: None}))
            case DeleteRange():
                keys = KeyRange.of(operation.key, operation.range_end)
                writes.join(_Writes(deletes=[keys]))
            case Txn():
                nested = _collect_writes(operation.success)
                nested.either(_collect_writes(operation.failure))
                writes.join(nested)
            case Range():
                pass
    return writes


def _puts_overlap_deletes(puts: Iterable[bytes], deletes: list[KeyRange]) -> bool:
    return any(key in keys for key in puts for keys in deletes)


class _Part:
    """Receives the result of one transaction."""

    __slots__ = ("_number", "_whole")

    def __init__(self, whole: "TxnsReply", number: int) -> None:
        self._whole = whole
        self._number = number

    def wake(self, outcome: EntryResult | None) -> None:
        """Pass on the result of the transaction."""
        self._whole.take(self._number, outcome)


class TxnsReply:
    """Answers a request after the results of all its transactions are known.

    Args:
        count: the number of transactions.
        not_leader: returns the error for a member that does not lead.
    """

    def __init__(
        self, reply: PendingReply[Any], count: int, not_leader: Callable[[], EtcdError]
    ) -> None:
        self.parts: Sequence[_Part] = tuple(_Part(self, number) for number in range(count))
        self._reply = reply
        self._not_leader = not_leader
        self._outcomes: list[EntryResult | None] = [None] * count
        self._left = count

    def take(self, number: int, outcome: EntryResult | None) -> None:
        """Record the result of one transaction; None if it was certainly not executed."""
        self._outcomes[number] = outcome
        self._left -= 1
        if self._left:
            return
        outcomes = self._outcomes
        if not any(outcome is None or isinstance(outcome, LeaderChanged) for outcome in outcomes):
            answers = [
                outcome if isinstance(outcome, TxnResponse) else None for outcome in outcomes
            ]
            self._reply.answer(TxnsResponse(tuple(answers)))
        elif any(outcome is not None for outcome in outcomes):
            self._reply.refuse(LeaderChanged())  # some may have been carried out
        else:
            self._reply.refuse(self._not_leader())
