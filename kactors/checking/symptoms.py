"""Names for the ways in which a history is not linearizable, by which hunts group their failures.

A symptom depends on the kind of the operation and on what its answer contradicts, but never on
keys, values, clients or times. It describes what the client saw; the cause may be another.

The names are fixed like codes: ids, the JSON and the signatures in replay files contain them.
"""

import re
from collections.abc import Hashable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

from kactors.checking.actions import Cas, DeleteKey, Get, Key, Put, Txn
from kactors.checking.model import REFUSED, KeyValue, Model, Register
from kactors.checking.object_models import Call, QueueModel
from kactors.checking.operation import Operation
from kactors.checking.prefix import as_known
from kactors.checking.timeline import split_at_return

STALE_READ: Final = "a stale read"
LOST_WRITE: Final = "a lost write"
_MISSED: Final = "shows that a write was missed"
_DUPLICATE: Final = "shows a duplicate effect"
#: The number of writes before an answer that are tried as its explanation.
_RECENT_WRITES: Final = 30


def symptom_of(
    model: Model[Any],
    linearization: Sequence[Operation],
    states: Sequence[Hashable],
    blocked: Operation,
    history: Sequence[Operation],
) -> str:
    """Return the symptom of an operation that cannot follow a valid order.

    Args:
        states: the initial state, and that after each operation of ``linearization``.
        history: all operations, with ``blocked`` itself, the later and the refused ones.
    """
    if isinstance(model, KeyValue | Register) and isinstance(blocked.action, Get):
        return _symptom_of_read(blocked, blocked.action.key, history)
    name = _name_of(blocked.action)
    if isinstance(blocked.action, Cas):
        # With only two answers, a comparison would fit almost any explanation by chance.
        return f"a cas that wrongly {'succeeded' if blocked.result else 'failed'}"
    if type(model) is QueueModel and (
        symptom := _symptom_of_dequeue(model, blocked, linearization, history)
    ):
        return f"{name} {symptom}"

    def fits(state: Hashable, operations: Sequence[Operation]) -> bool:
        # Any error only means that this explanation does not fit: the model does not expect it.
        with suppress(Exception):
            for operation in operations:
                state = model.step(state, as_known(operation, known=False))
                if state is REFUSED:
                    return False
            return model.step(state, blocked) is not REFUSED
        return False

    # Look for a change to the recent writes that makes the answer right.
    places = [n for n in range(len(linearization)) if states[n] != states[n + 1]][-_RECENT_WRITES:]
    if blocked.result not in (None, True, False) and any(
        (linearization[n].action, linearization[n].result) == (blocked.action, blocked.result)
        for n in places
    ):
        return f"{name} {_DUPLICATE}"  # such as an element that is taken twice
    if any(fits(states[n], ()) or fits(states[n], linearization[n + 1 :]) for n in places):
        return f"{name} {_MISSED}"
    if any(fits(states[n + 1], linearization[n:]) for n in places):
        return f"{name} {_DUPLICATE}"
    key = getattr(blocked.action, "key", None)
    earlier, _ = split_at_return(history, blocked)
    refused = [
        op for op in earlier if op.error is not None and getattr(op.action, "key", None) == key
    ]
    if any(
        fits(states[n], (op, *linearization[n:]))
        for op in refused[-_RECENT_WRITES:]
        for n in (*places[-3:], len(linearization))
    ):
        return f"{name} shows the effect of a refused write"
    return f"{name} has an impossible answer"


def reads_of_unwritten_values(operations: Sequence[Operation]) -> Iterator[Operation]:
    """Yield the gets that have returned a value that none of the operations may have written."""
    written = {write for op in operations if op.result is not False for write in _writes(op)}
    for operation in operations:
        action, value = operation.action, operation.result
        if isinstance(action, Get) and value is not None and (action.key, value) not in written:
            yield operation


def _writes(operation: Operation) -> Iterator[tuple[Key, object]]:
    """Yield the keys and values that an operation asks to write."""
    match operation.action:
        case Put(key=key, value=value) | Cas(key=key, new=value):
            yield key, value
        case Txn(success=success, failure=failure):
            yield from ((put.key, put.value) for put in success + failure if isinstance(put, Put))


def _symptom_of_read(read: Operation, key: Key, history: Sequence[Operation]) -> str:
    earlier, later = split_at_return(history, read)
    if read.result is None:
        written = {write for op in earlier for write in _writes(op)}
        comes_back = any((key, op.result) in written for op in later if op.action == read.action)
        return STALE_READ if comes_back else LOST_WRITE
    writers = [op for op in history if (key, read.result) in _writes(op)]
    if not writers:
        return "a read of a value that nobody wrote"
    if not any(map(_may_have_written, writers)):
        return "a read of a refused write"
    if not any(_may_have_written(op) and (key, read.result) in _writes(op) for op in earlier):
        return "a read of a value before it was written"
    # The newer value may be lost, too. But whether anybody reads it later is a matter of chance,
    # which would split the runs of one bug. Only a test that ends with final reads can tell.
    return STALE_READ


def _symptom_of_dequeue(
    model: QueueModel,
    dequeue: Operation,
    linearization: Sequence[Operation],
    history: Sequence[Operation],
) -> str | None:
    """Return what a wrong answer of a queue shows; None if its element was never added.

    The recent writes cannot tell that, because the front of a long queue was written long ago.
    """
    if dequeue.result is None:
        return _MISSED
    action: Any = dequeue.action
    earlier, _ = split_at_return(history, dequeue)
    enqueues: list[Any] = [
        op.action for op in earlier if op.error is None and model.name_of(op) == "enqueue"
    ]
    added = sum(one.key == action.key and one.argument == dequeue.result for one in enqueues)
    if not added:
        return None
    taken = sum(
        model.name_of(op) == "dequeue" and op.result == dequeue.result for op in linearization
    )
    return _MISSED if taken < added else _DUPLICATE


def _may_have_written(operation: Operation) -> bool:
    return operation.error is None and operation.result is not False


def _name_of(action: object) -> str:
    """Return the kind of an action, which may be any value that a user's model supports."""
    if isinstance(action, Call):
        return action.name
    if type(action) is DeleteKey:
        return "delete"
    if type(action) in (tuple, list) and action:
        action = action[0]  # type: ignore[index]  # see the condition
    word = re.match(r"[A-Za-z_]+", action) if isinstance(action, str) else None
    return word[0] if word else type(action).__name__.lower()
