"""The operations of a key-value store, and their specification.

`perform` is the specification: a store is a mapping from keys to values, and each action reads
and writes it atomically.
"""

from collections.abc import Iterator, MutableMapping
from typing import TypeAlias

from kactors.interpreter import classes

Key: TypeAlias = str | bytes
#: The value of a key; ``None`` stands for a missing key.
Value: TypeAlias = str | int | bytes


@classes.frozen
class Put:
    """Set ``key`` to ``value``; returns None."""

    key: Key
    value: Value

    def __str__(self) -> str:
        return f"put {self.key!r} = {self.value!r}"


@classes.frozen
class Get:
    """Read ``key``; returns its value, or None if it does not exist."""

    key: Key

    def __str__(self) -> str:
        return f"get {self.key!r}"


@classes.frozen
class DeleteKey:
    """Delete ``key``; returns the number of deleted keys, 0 or 1."""

    key: Key

    def __str__(self) -> str:
        return f"delete {self.key!r}"


@classes.frozen
class Cas:
    """Compare-and-swap: set ``key`` to ``new`` if its present value is ``expected``.

    Returns whether it was. An ``expected`` of None means that the key must not exist.
    """

    key: Key
    expected: Value | None
    new: Value

    def __str__(self) -> str:
        return f"cas {self.key!r}: {self.expected!r} -> {self.new!r}"


@classes.frozen
class Compare:
    """A condition of a transaction: the value of ``key`` equals ``value``, or differs from it."""

    key: Key
    value: Value | None
    equal: bool = True

    def __str__(self) -> str:
        return f"{self.key!r} {'=' if self.equal else '!='} {self.value!r}"


@classes.frozen
class Txn:
    """A transaction: executes ``success`` if all conditions hold, else ``failure``.

    The actions of the branch are executed in order, atomically. Each reads the results of earlier
    ones. Returns a `TxnResult`.
    """

    compare: tuple[Compare, ...] = ()
    success: tuple["Simple", ...] = ()
    failure: tuple["Simple", ...] = ()

    def __str__(self) -> str:
        conditions = " and ".join(map(str, self.compare)) or "true"
        success = ", ".join(map(str, self.success)) or "nothing"
        failure = ", ".join(map(str, self.failure)) or "nothing"
        return f"txn if {conditions} then {success} else {failure}"


#: The actions allowed in a branch of a transaction.
Simple: TypeAlias = Put | Get | DeleteKey
Action: TypeAlias = Put | Get | DeleteKey | Cas | Txn


@classes.frozen
class TxnResult:
    """The result of a transaction: which branch was executed, and the results of its actions.

    If ``results`` is empty, they are not checked.
    """

    succeeded: bool
    results: tuple[Value | None, ...] = ()

    def __str__(self) -> str:
        branch = "success" if self.succeeded else "failure"
        return f"{branch} {list(self.results)!r}" if self.results else branch


Result: TypeAlias = Value | bool | TxnResult | None


def keys_of(action: Action) -> Iterator[Key]:
    """Yield all keys in ``action``, in order and possibly repeated."""
    if isinstance(action, Txn):
        for part in (*action.compare, *action.success, *action.failure):
            yield part.key
    else:
        yield action.key


def perform(store: MutableMapping[Key, Value], action: Action) -> Result:
    """Execute ``action`` on ``store``, and return its result."""
    match action:
        case Put():
            store[action.key] = action.value
            return None
        case Get():
            return store.get(action.key)
        case DeleteKey():
            return 0 if store.pop(action.key, None) is None else 1
        case Cas():
            if store.get(action.key) != action.expected:
                return False
            store[action.key] = action.new
            return True
        case Txn():
            holds = all((store.get(c.key) == c.value) is c.equal for c in action.compare)
            branch = action.success if holds else action.failure
            return TxnResult(holds, tuple([_perform_single(store, part) for part in branch]))


def _perform_single(store: MutableMapping[Key, Value], action: Simple) -> Value | None:
    answer = perform(store, action)
    assert not isinstance(answer, TxnResult)
    return answer


def agrees(action: Action, claimed: object, actual: Result) -> bool:
    """Return whether the result that a client has received matches the expected one.

    The result of a put is never checked, nor that of a deletion if it is None, nor those in a
    transaction's branch if it contains none.
    """
    match action:
        case Put():
            return True
        case DeleteKey():
            return claimed is None or claimed == actual
        case Txn():
            assert isinstance(claimed, TxnResult)
            assert isinstance(actual, TxnResult)
            if claimed.succeeded is not actual.succeeded:
                return False
            branch = action.success if claimed.succeeded else action.failure
            return not claimed.results or all(
                map(agrees, branch, claimed.results, actual.results, strict=False)
            )
        case _:
            return claimed == actual


def only_reads(action: Action, result: object) -> bool:
    """Return whether ``action`` with the result ``result`` cannot have changed the store."""
    match action:
        case Get():
            return True
        case Put():
            return False
        case DeleteKey():
            return result == 0 and result is not None
        case Cas():
            return result is False
        case Txn():
            assert isinstance(result, TxnResult)
            branch = action.success if result.succeeded else action.failure
            answers = result.results or (None,) * len(branch)
            return all(map(only_reads, branch, answers, strict=False))
