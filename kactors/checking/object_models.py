"""Models of common objects: sets, queues, locks, leases and counters.

Each is a `Model` over `Call`, the name of an operation with its argument.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from math import inf
from typing import Any, ClassVar, Final

import attrs

from kactors.checking import distinct_queue
from kactors.checking.distinct import Decision
from kactors.checking.edn import plain
from kactors.checking.model import REFUSED, Model, Part
from kactors.checking.operation import Operation


@attrs.frozen
class Call:
    """An operation on an object.

    Attributes:
        name: the name of the operation, such as ``enqueue``.
        key: the key, if the store has several; else None.
    """

    name: str
    argument: Any = None
    key: Any = None

    def __str__(self) -> str:
        words = [repr(part) for part in (self.key, self.argument) if part is not None]
        return f"{self.name}({', '.join(words)})"


class ObjectModel(Model[Any]):
    """Base of the models whose operations are `Call` objects.

    Attributes:
        names: the supported names of operations, each with its name in `step`.
        reads: the operations that change nothing.
    """

    names: ClassVar[Mapping[str, str]] = {}
    reads: ClassVar[frozenset[str]] = frozenset()

    def name_of(self, operation: Operation) -> str:
        """Return the name of an operation in `step`.

        Raises:
            TypeError: the operation is not supported.
        """
        action = operation.action
        name = self.names.get(action.name) if isinstance(action, Call) else None
        if name is None:
            known = ", ".join(self.names)
            raise TypeError(f"{type(self).__name__} knows {known}, not {action}")
        return name

    def readonly(self, operation: Operation) -> bool:
        """Return whether an operation changes nothing."""
        return operation.return_ns is not None and self.name_of(operation) in self.reads

    def effect(self, operation: Operation) -> Hashable | None:
        """Return the call with its result, because the client has no influence."""
        return self.name_of(operation), operation.action, operation.unknown, plain(operation.result)

    def split(self, operations: Sequence[Operation]) -> list[Part]:
        """Return a part for each key, if every call has one."""
        members: defaultdict[Any, list[Operation]] = defaultdict(list)
        for operation in operations:
            members[getattr(operation.action, "key", None)].append(operation)
        groups = [operations] if None in members else [*members.values()]
        return [Part(self, tuple(group)) for group in groups]


#: The state of a text that no read has seen, nor any that begins with it: how it came to be does
#: not matter, which leaves few states to search.
_UNSEEN: Final = "(a text that no read has seen)"


def _text_of(value: object) -> str:
    if value and isinstance(value, list | tuple):
        raise TypeError(f"the append model holds texts, not {value!r}: use a model of your own")
    return "" if value in (None, ()) else str(value)


class AppendStore(ObjectModel):
    """A mapping from keys to text with ``get``, ``put`` and ``append``; missing keys are empty.

    Args:
        seen: all values that were read from a key, sorted; None for a store with several keys.
    """

    names: ClassVar[Mapping[str, str]] = {
        "get": "get",
        "read": "get",
        "put": "put",
        "write": "put",
        "append": "append",
    }
    reads = frozenset({"get"})

    def __init__(self, seen: Sequence[str] | None = None) -> None:
        self._seen = seen

    def initial(self) -> str:
        """Return the text of a key that was never written."""
        return ""

    def step(self, state: str, operation: Operation) -> str | REFUSED:
        """Return the text of the key after an operation."""
        action: Any = operation.action
        match self.name_of(operation):
            case "get":
                known = operation.return_ns is not None
                return REFUSED if known and _text_of(operation.result) != state else state
            case "put":
                return self._text_if_observed(_text_of(action.argument))
            case _ if state == _UNSEEN:
                return state
            case _:
                return self._text_if_observed(state + _text_of(action.argument))

    def _text_if_observed(self, text: str) -> str:
        if self._seen is None:
            return text
        index = bisect_left(self._seen, text)
        return text if index < len(self._seen) and self._seen[index].startswith(text) else _UNSEEN

    def split(self, operations: Sequence[Operation]) -> list[Part]:
        """Return a part for each key."""
        members: defaultdict[Any, list[Operation]] = defaultdict(list)
        seen: defaultdict[Any, set[str]] = defaultdict(set)
        for operation in operations:
            action: Any = operation.action
            if self.name_of(operation) != "get":
                members[action.key].append(operation)
            elif not operation.unknown:
                members[action.key].append(operation)
                seen[action.key].add(_text_of(operation.result))
        return [
            Part(AppendStore(sorted(seen[key])), tuple(key_operations))
            for key, key_operations in members.items()
        ]


#: A failure lists this many elements; sets up to this size are searched with all of theirs.
_LISTED_MAX: Final = 16


def _elements_of(answer: object) -> frozenset[Any]:
    return frozenset(answer if isinstance(answer, list | tuple | set | frozenset) else ())


class SetModel(ObjectModel):
    """A set, with ``add``, ``remove``, ``contains`` and ``read``."""

    names: ClassVar[Mapping[str, str]] = {
        name: name for name in ("add", "remove", "contains", "read")
    }
    reads = frozenset({"contains", "read"})

    def initial(self) -> frozenset[Any]:
        """Return an empty set."""
        return frozenset()

    def step(self, state: frozenset[Any], operation: Operation) -> frozenset[Any] | REFUSED:
        """Return the set after an operation."""
        action: Any = operation.action
        known, answer = operation.return_ns is not None, operation.result
        match self.name_of(operation):
            case "add":
                return state | {action.argument}
            case "remove":
                return state - {action.argument}
            case "contains":
                return REFUSED if known and answer != (action.argument in state) else state
            case _:
                return REFUSED if known and _elements_of(answer) != state else state

    def split(self, operations: Sequence[Operation]) -> list[Part]:
        """Return a part for each key; a large set that only grows gets a model with less state."""
        parts = super().split(operations)
        # A subclass may have other rules.
        return [*map(self._compact, parts)] if type(self) is SetModel else parts

    def _compact(self, part: Part) -> Part:
        operations: Sequence[Any] = part.operations
        reads = [op.result for op in operations if self.name_of(op) == "read"]
        added = dict.fromkeys(op.action.argument for op in operations if op.action.name == "add")
        if len(added) <= _LISTED_MAX or len(added) + len(reads) < len(operations):
            return part
        model = _GrowingSet([*added], reads)
        needed = [op for op in operations if not op.unknown or model.seen_by[op.action.argument]]
        return Part(model, tuple(needed))


class _GrowingSet(ObjectModel):
    """A set to which each element is added once, and from which none is removed.

    The state is the sum of the elements' positive weights, a bit for each read that contains all of
    them, and the last element that ruled out a read. A read fits if it has its bit and that sum.
    """

    names, reads = SetModel.names, SetModel.reads

    def __init__(self, added: Sequence[Any], answers: Sequence[object]) -> None:
        self.seen_by: defaultdict[Any, int] = defaultdict(int)
        self._weights = {element: weight for weight, element in enumerate(added, 1)}
        self._answers: dict[int, tuple[int, int]] = {}  # by identity: lists cannot be hashed
        for number, answer in enumerate(answers):
            total, bit = 0, 1 << number
            for element in sorted(_elements_of(answer), key=repr):
                self.seen_by[element] |= bit
                total += self._weights.setdefault(element, len(self._weights) + 1)
            self._answers[id(answer)] = total, bit

    def initial(self) -> tuple[int, int, Any]:
        """Return the empty set, which every read contains."""
        return 0, -1, None

    def step(self, state: tuple[int, int, Any], operation: Operation) -> Hashable:
        """Return the state after an operation."""
        action: Any = operation.action
        total, possible, example = state
        if action.name == "add":
            remaining = possible & self.seen_by[action.argument]
            example = example if remaining == possible else action.argument
            return total + self._weights[action.argument], remaining, example
        if operation.return_ns is None:
            return state
        expected, bit = self._answers[id(operation.result)]
        return state if total == expected and possible & bit else REFUSED

    def effect(self, operation: Operation) -> Hashable | None:
        """Return the reads that contain an added element, which is all that tells it apart."""
        action: Any = operation.action
        return (self.seen_by[action.argument], operation.unknown) if action.name == "add" else None

    def describe(self, state: tuple[int, int, Any]) -> str:
        """Return an example of the elements."""
        return f"the elements of the set include {state[2]!r}" if state[0] else "the set is empty"


class QueueModel(ObjectModel):
    """A first-in, first-out queue; ``dequeue`` returns null if it is empty."""

    names: ClassVar[Mapping[str, str]] = {
        "enqueue": "enqueue", "push": "enqueue", "send": "enqueue",
        "dequeue": "dequeue", "pop": "dequeue", "poll": "dequeue",
    }  # fmt: skip

    def initial(self) -> tuple[Any, ...]:
        """Return an empty queue."""
        return ()

    def step(self, state: tuple[Any, ...], operation: Operation) -> tuple[Any, ...] | REFUSED:
        """Return the queue after an operation."""
        action: Any = operation.action
        if self.name_of(operation) == "enqueue":
            return (*state, action.argument)
        if operation.return_ns is None:
            return state[1:]
        expected = state[0] if state else None
        return REFUSED if operation.result != expected else state[1:]

    def shortcut(self, operations: Sequence[Operation]) -> Decision | None:
        """Check the history without a search if all elements differ."""
        if type(self) is not QueueModel:  # a subclass may have other rules
            return None
        calls: Sequence[Any] = operations
        elements = {
            index: call.action.argument
            for index, call in enumerate(calls)
            if self.name_of(call) == "enqueue"
        }
        return distinct_queue.decide(operations, elements)

    def describe(self, state: tuple[Any, ...]) -> str:
        """Return the elements at the front of the queue."""
        if type(self) is not QueueModel or len(state) <= _LISTED_MAX:
            return repr(state)
        return f"{state[:_LISTED_MAX]!r} and {len(state) - _LISTED_MAX:,} more"


class LockModel(ObjectModel):
    """A lock, which at most one client holds."""

    names: ClassVar[Mapping[str, str]] = {
        "acquire": "acquire",
        "lock": "acquire",
        "release": "release",
        "unlock": "release",
    }

    def initial(self) -> str | None:
        """Return None: no client holds the lock."""
        return None

    def step(self, state: str | None, operation: Operation) -> str | REFUSED | None:
        """Return the holder of the lock after an operation."""
        if operation.result is False:
            return state
        if self.name_of(operation) == "acquire":
            return REFUSED if state is not None else operation.client
        return REFUSED if state != operation.client else None

    def effect(self, operation: Operation) -> Hashable | None:
        """Return the client with its call, because locks belong to clients."""
        is_denied = operation.result is False
        return operation.client, self.name_of(operation), operation.unknown, is_denied


@attrs.frozen
class _Lease:
    """The holder of a lease, and the range of its end time.

    Attributes:
        holder: the client; None after the end of the lease.
        surely_until_ns: the earliest possible end.
        at_most_until_ns: the latest possible end.
        since_ns: the earliest time at which this state can have begun.
        length_ns: the duration that was granted.
    """

    holder: str | None = None
    surely_until_ns: float = -inf
    at_most_until_ns: float = -inf
    since_ns: float = -inf
    length_ns: float = 0


class LeaseModel(ObjectModel):
    """A lease, which one client holds until it is released or expires.

    ``acquire`` and ``renew`` take its duration in seconds; without one it lasts until ``release``.
    ``read`` returns the client that holds it, or null. The duration begins between the call
    and the return; clocks are assumed to be correct.
    """

    names: ClassVar[Mapping[str, str]] = {
        "acquire": "acquire", "grant": "acquire", "renew": "renew", "keepalive": "renew",
        "release": "release", "revoke": "release", "read": "read", "holder": "read",
    }  # fmt: skip
    reads = frozenset({"read"})

    def initial(self) -> _Lease | None:
        """Return None: no client holds the lease."""
        return None

    def step(self, state: _Lease | None, operation: Operation) -> _Lease | REFUSED | None:
        """Return the state of the lease after an operation."""
        name, client = self.name_of(operation), operation.client
        if operation.result is False or (name == "read" and operation.return_ns is None):
            return state
        lease = state or _Lease()
        end_ns = inf if operation.return_ns is None else operation.return_ns
        at_ns = max(operation.call_ns, lease.since_ns)  # the earliest time of the effect
        is_holder = lease.holder == client
        finds_nobody = name == "read" and operation.result is None
        if finds_nobody or (name == "acquire" and not is_holder):
            at_ns = max(at_ns, lease.surely_until_ns)
        if at_ns > end_ns or at_ns == inf:
            return REFUSED
        if finds_nobody or (name == "release" and is_holder):
            return _Lease(since_ns=at_ns)
        if name == "release":
            return state
        may_last = at_ns <= lease.at_most_until_ns
        if name == "read":
            # The lease had begun when it was seen, even if its own answer came later or never.
            until_ns = min(lease.at_most_until_ns, end_ns + lease.length_ns)
            seen = attrs.evolve(lease, since_ns=at_ns, at_most_until_ns=until_ns)
            return seen if str(operation.result) == lease.holder and may_last else REFUSED
        if name == "renew" and not (is_holder and may_last):
            return REFUSED
        action: Any = operation.action
        length_ns = inf if action.argument is None else float(action.argument) * 1e9
        return _Lease(client, at_ns + length_ns, end_ns + length_ns, at_ns, length_ns)

    def readonly(self, operation: Operation) -> bool:
        """Return False, because even the result of a read depends on its time."""
        del operation
        return False

    def effect(self, operation: Operation) -> Hashable | None:
        """Return None, because every operation has its own time."""
        del operation
        return None


class CounterModel(ObjectModel):
    """A counter with ``add`` (or ``increment``, ``decrement``) and ``read``."""

    names: ClassVar[Mapping[str, str]] = {
        "add": "add", "increment": "add", "inc": "add", "decrement": "subtract", "dec": "subtract",
        "read": "read", "get": "read",
    }  # fmt: skip
    reads = frozenset({"read"})

    def initial(self) -> int:
        """Return zero."""
        return 0

    def step(self, state: int, operation: Operation) -> int | REFUSED:
        """Return the number after an operation."""
        action: Any = operation.action
        name = self.name_of(operation)
        if name == "read":
            known = operation.return_ns is not None
            return REFUSED if known and operation.result != state else state
        amount = 1 if action.argument is None else int(action.argument)
        if isinstance(action.argument, float) and amount != action.argument:
            raise TypeError(f"a counter holds integers: use a model of your own for {action}")
        return state + (amount if name == "add" else -amount)


OBJECT_MODELS: Final[Mapping[str, type[ObjectModel]]] = {
    "append": AppendStore,
    "counter": CounterModel,
    "lease": LeaseModel,
    "lock": LockModel,
    "queue": QueueModel,
    "set": SetModel,
}
"""The models by the names that ``kactors check --model`` has for them."""
