"""Sequential models of the systems under test.

A `Model` returns the state after an operation, or that the operation's result is impossible. Models
are pure: states are hashable values, and methods have no side effects. `KeyValue` is the model for
`kactors.checking.actions`; for other systems, define a subclass.
"""

from abc import ABC, abstractmethod
from collections.abc import Hashable, Sequence
from typing import Any

import attrs

from kactors.checking import distinct
from kactors.checking.actions import (
    Action,
    Cas,
    DeleteKey,
    Get,
    Key,
    Put,
    Txn,
    TxnResult,
    Value,
    agrees,
    keys_of,
    only_reads,
    perform,
)
from kactors.checking.distinct import Decision
from kactors.checking.operation import Operation

#: The result of `Model.step` for an impossible operation.
REFUSED = sentinel("REFUSED")


class Model[StateT: Hashable](ABC):
    """The specification of a sequential object; subclasses define `initial` and `step`."""

    @abstractmethod
    def initial(self) -> StateT:
        """Return the initial state."""

    @abstractmethod
    def step(self, state: StateT, operation: Operation) -> StateT | REFUSED:
        """Return the state after ``operation``, or `REFUSED` if its result is impossible.

        If the outcome of the operation is unknown, any result is possible.
        """

    def readonly(self, operation: Operation) -> bool:
        """Return whether the operation, with its result, leaves every state unchanged.

        The search places such an operation as soon as possible, which makes it much faster.
        Returning False is always correct.
        """
        del operation
        return False

    def effect(self, operation: Operation) -> Hashable | None:
        """Return a value such that `step` treats operations with equal values identically.

        None, the default, means that the operation is unique, which is always correct.
        """
        del operation
        return None

    def split(self, operations: Sequence[Operation]) -> "list[Part]":
        """Split a history into independent parts, each with its model.

        A history is linearizable exactly if its parts are (Herlihy and Wing, 1990, Theorem 1).
        Operations without influence on the result may be omitted.
        """
        return [Part(self, tuple(operations))]

    def shortcut(self, operations: Sequence[Operation]) -> Decision | None:
        """Check a part without a search; return None if that is not possible."""
        del operations
        return None

    def describe(self, state: StateT) -> str:
        """Return a readable text for a state."""
        return repr(state)


class _Completed(Model[Any]):
    """The methods of an object, with the defaults of `Model` for those that it lacks."""

    def __init__(self, plain: Any) -> None:
        self._plain = plain
        for name in ("readonly", "effect", "split", "shortcut", "describe"):
            if hasattr(plain, name):
                setattr(self, name, getattr(plain, name))

    def initial(self) -> Any:
        return self._plain.initial()

    def step(self, state: Any, operation: Operation) -> Any:
        return self._plain.step(state, operation)


def is_model(value: object) -> bool:
    """Return whether a class or an object has the two methods that every model needs."""
    return all(callable(getattr(value, name, None)) for name in ("initial", "step"))


def as_model(value: object) -> Model[Any]:
    """Return a model for any object with ``initial`` and ``step``; else raise TypeError."""
    if isinstance(value, Model):
        return value
    if not is_model(value):
        raise TypeError(f"{type(value).__name__} is not a model: give it initial() and step()")
    return _Completed(value)


@attrs.frozen
class Part:
    """Operations that can be checked independently of all others."""

    model: Model[Any] = attrs.field(converter=as_model)
    operations: tuple[Operation, ...]


class KeyValue(Model[tuple[Value | None, ...]]):
    """The model of a key-value store with `kactors.checking.actions`, initially empty.

    It is split by key; the keys that one transaction names stay together. The state is the values
    of ``keys`` in their order, None for those that are absent.
    """

    def __init__(self, keys: Sequence[Key] = ()) -> None:
        self.keys = tuple(keys)

    def initial(self) -> tuple[Value | None, ...]:
        """Return the state in which no key exists."""
        return (None,) * len(self.keys)

    def step(
        self, state: tuple[Value | None, ...], operation: Operation
    ) -> tuple[Value | None, ...] | REFUSED:
        """Perform the action on a copy of the store, and compare the results."""
        store = {k: held for k, held in zip(self.keys, state, strict=True) if held is not None}
        action = action_of(operation)
        actual = perform(store, action)
        if operation.return_ns is not None and not agrees(action, operation.result, actual):
            return REFUSED
        return tuple([store.get(k) for k in self.keys])

    def readonly(self, operation: Operation) -> bool:
        """Return True for reads, and for writes whose results show that they changed nothing."""
        return operation.return_ns is not None and only_reads(
            action_of(operation),
            operation.result,
        )

    def effect(self, operation: Operation) -> Hashable | None:
        """Return the action and its result; the result of a put is ignored."""
        if isinstance(operation.action, Put):
            return operation.action
        return operation.action, operation.unknown, operation.result

    def split(self, operations: Sequence[Operation]) -> list[Part]:
        """Return a part for each key, or for each set of keys that transactions connect."""
        groups = _Groups()
        for operation in operations:
            groups.join(list(keys_of(action_of(operation))))
        parts = []
        members: dict[Key, list[Operation]] = {}
        for operation in operations:
            first = next(keys_of(action_of(operation)), None)
            if first is None:
                parts.append(Part(KeyValue(), (operation,)))
            else:
                members.setdefault(groups.root(first), []).append(operation)
        for root, keys in groups.all().items():
            model: Model[Any] = Register(root) if len(keys) == 1 else KeyValue(keys)
            parts.append(Part(model, tuple(_worth_placing(members[root]))))
        return parts

    def describe(self, state: tuple[Value | None, ...]) -> str:
        """Return each key with its value."""
        return ", ".join(_describe_key(k, held) for k, held in zip(self.keys, state, strict=True))


class Register(Model[Value | None]):
    """The model of a single key of a `KeyValue` store; the state is its value."""

    def __init__(self, key: Key) -> None:
        self.key = key

    def initial(self) -> Value | None:
        """Return None, because the key does not exist."""
        return None

    def step(self, state: Value | None, operation: Operation) -> Value | REFUSED | None:
        """Perform the action on the value, and compare the results."""
        action = operation.action
        known = operation.return_ns is not None
        match action:
            case Get():
                return REFUSED if known and operation.result != state else state
            case Put():
                return action.value
            case DeleteKey():
                impossible = operation.result not in (None, 0 if state is None else 1)
                return REFUSED if known and impossible else None
            case Cas():
                swaps = state == action.expected
                if known and operation.result != swaps:
                    return REFUSED
                return action.new if swaps else state
            case Txn():
                answer = KeyValue((self.key,)).step((state,), operation)
                return REFUSED if answer is REFUSED else answer[0]
            case _:
                raise AssertionError(f"{action!r} has been let past `action_of`")

    def readonly(self, operation: Operation) -> bool:
        """Return True for reads, and for writes whose results show that they changed nothing."""
        return KeyValue().readonly(operation)

    def effect(self, operation: Operation) -> Hashable | None:
        """Return the same as `KeyValue.effect`."""
        return KeyValue().effect(operation)

    def shortcut(self, operations: Sequence[Operation]) -> Decision | None:
        """Check histories without a search that contain only gets, and puts of distinct values."""
        return distinct.decide(operations)

    def describe(self, state: Value | None) -> str:
        """Return the key with its value."""
        return _describe_key(self.key, state)


def _describe_key(key: Key, value: Value | None) -> str:
    return f"{key!r} is absent" if value is None else f"{key!r} is {value!r}"


def action_of(operation: Operation) -> Action:
    """Return the action of an operation on a key-value store.

    Raises:
        TypeError: the action is unknown, or its result has a wrong type.
    """
    action = operation.action
    if not isinstance(action, Put | Get | DeleteKey | Cas | Txn):
        raise TypeError(
            f"the key-value model knows put, get, delete, cas and txn, not {action!r}: use a model "
            "of your own for other operations"
        )
    if isinstance(action, Txn) and operation.return_ns is not None and operation.error is None:
        if not isinstance(operation.result, TxnResult):
            raise TypeError(f"the result of a txn is {operation.result!r}: give a TxnResult")
        branch = action.success if operation.result.succeeded else action.failure
        if len(operation.result.results) not in (0, len(branch)):
            raise TypeError(
                f"{operation} has the wrong number of results: list one for each operation of its "
                f"branch ({len(branch)}), or none"
            )
    return action


def _worth_placing(group: Sequence[Operation]) -> list[Operation]:
    """Remove puts of unknown outcome whose value was never read.

    If all operations are puts and gets, such a put can be removed from any order without affecting
    the others. Each of them would double the search.
    """
    if not all(isinstance(operation.action, Put | Get) for operation in group):
        return list(group)
    seen = {operation.result for operation in group if isinstance(operation.action, Get)}
    return [
        operation
        for operation in group
        if not (
            operation.unknown
            and isinstance(operation.action, Put)
            and operation.action.value not in seen
        )
    ]


class _Groups:
    """Disjoint sets of keys, each identified by its first key."""

    def __init__(self) -> None:
        self._parent: dict[Key, Key] = {}

    def root(self, key: Key) -> Key:
        """Return the representative of a key's group."""
        path = []
        while self._parent[key] != key:
            path.append(key)
            key = self._parent[key]
        for passed in path:
            self._parent[passed] = key
        return key

    def join(self, keys: Sequence[Key]) -> None:
        """Put keys into one group."""
        for key in keys:
            self._parent.setdefault(key, key)
            self._parent[self.root(key)] = self.root(keys[0])

    def all(self) -> dict[Key, list[Key]]:
        """Return all sets by their first key, in the order of their creation."""
        by_root: dict[Key, list[Key]] = {}
        for key in self._parent:
            by_root.setdefault(self.root(key), []).append(key)
        return by_root
