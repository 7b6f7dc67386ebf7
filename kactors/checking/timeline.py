"""The order of all calls and returns in a history.

Every event has a *position*, counted from 1, and an operation precedes another if its return has a
lower position than the other's call. Events are sorted by time. Within one nanosecond:

* Sequence numbers decide, if the history has them.
* Otherwise operations of different clients are concurrent, so calls come before returns. But an
  operation that a client begins comes after those that it has just ended. Its operations of zero
  length follow each other as they are listed.

Positions cannot express the second rule if two clients both end and begin an operation at one
instant: each return would have to come before its own client's call, and after the other's. The
order of such operations is therefore given apart from the positions, as `Timeline.follows`.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

import attrs

from kactors.checking.operation import Operation

#: The position of a return that never came.
NEVER = 1 << 62
#: The rank of a return among the events of its instant; that of a call is 0.
_RETURN_RANK: Final = 1 << 29


@attrs.frozen
class Timeline:
    """The positions of calls and returns, by the index of the operation.

    Attributes:
        call: the position of each call.
        returned: the position of each return; `NEVER` if there was none.
        events: the index of the operation at each position; for a return its complement,
            ``~index``.
        follows: the operations that directly precede an operation although the positions do not
            show it. They return before it does, and their own entries come first.
    """

    call: tuple[int, ...]
    returned: tuple[int, ...]
    events: tuple[int, ...]
    follows: Mapping[int, Sequence[int]] = attrs.field(factory=dict)


@attrs.define
class Handover:
    """An instant at which a client ends an operation and begins another.

    Attributes:
        ended: the operations that began earlier and end at it.
        begun: the operations that begin at it, in their order.
    """

    at_ns: int
    ended: list[int] = attrs.field(factory=list)
    begun: list[int] = attrs.field(factory=list)

    def steps(self, operations: Sequence[Operation]) -> Iterator[tuple[int, Sequence[int]]]:
        """Yield each operation that begins after others, with those that directly precede it."""
        previous = self.ended
        for index in self.begun:
            if previous:
                yield index, previous
            if operations[index].return_ns == self.at_ns:
                previous = [index]


def timeline(operations: Sequence[Operation], *, in_rows: bool = False) -> Timeline:
    """Return the positions of all calls and returns.

    Args:
        in_rows: whether the positions always show the order within each client, as a drawing needs.
            They may then also order operations of different clients that only touch.
    """
    follows: dict[int, Sequence[int]] = {}
    if is_numbered(operations):
        call_ranks = [operation.call_sequence or 0 for operation in operations]
        return_ranks = [operation.return_sequence or 0 for operation in operations]
    else:
        call_ranks, return_ranks = [0] * len(operations), [_RETURN_RANK] * len(operations)
        all_handovers = handovers(operations)
        clients_at = Counter(handover.at_ns for handover in all_handovers)
        for handover in all_handovers:
            is_exact = in_rows or clients_at[handover.at_ns] == 1
            if not is_exact:
                follows.update(handover.steps(operations))
            first = 1 if is_exact else _RETURN_RANK
            for index in handover.ended:
                return_ranks[index] = first
            for place, index in enumerate(handover.begun, start=1):
                if is_exact:
                    call_ranks[index] = 2 * place
                if operations[index].return_ns == handover.at_ns:
                    return_ranks[index] = first + 2 * place
    moments = [
        (operation.call_ns, call_ranks[index], index, index)
        for index, operation in enumerate(operations)
    ]
    moments += [
        (operation.return_ns, return_ranks[index], index, ~index)
        for index, operation in enumerate(operations)
        if operation.return_ns is not None
    ]
    moments.sort()
    events = [moment[3] for moment in moments]
    call = [0] * len(operations)
    returned = [NEVER] * len(operations)
    for position, event in enumerate(events, start=1):
        if event < 0:
            returned[~event] = position
        else:
            call[event] = position
    return Timeline(tuple(call), tuple(returned), tuple(events), follows)


def split_at_return(
    operations: Sequence[Operation], returned: Operation
) -> tuple[list[Operation], list[Operation]]:
    """Return the operations that may begin before one of them has returned, and the later ones."""
    at_ns, sequence = returned.return_ns, returned.return_sequence
    if at_ns is None:
        return list(operations), []
    earlier: list[Operation] = []
    later: list[Operation] = []
    has_begun = returned.call_ns < at_ns
    for operation in operations:
        if operation.call_ns != at_ns:
            is_later = operation.call_ns > at_ns
        elif sequence is not None:
            is_later = (operation.call_sequence or 0) > sequence
        else:  # in the order of `handovers`
            is_last = operation.return_ns not in {None, at_ns}
            is_later = operation.client == returned.client and (has_begun or is_last)
        (later if is_later else earlier).append(operation)
        has_begun |= operation is returned
    return earlier, later


def is_numbered(operations: Sequence[Operation]) -> bool:
    """Return whether every call and every return has a sequence number."""
    return all(
        operation.call_sequence is not None
        and (operation.return_sequence is not None or operation.return_ns is None)
        for operation in operations
    )


def with_usable_numbers(operations: Sequence[Operation]) -> Sequence[Operation]:
    """Return a history, without its sequence numbers unless they come from one counter.

    Numbers are missing or repeated if histories were joined, and then say nothing about the order.
    """
    numbers = [op.call_sequence for op in operations if op.call_sequence is not None]
    if not numbers:
        return operations
    numbers += [op.return_sequence for op in operations if op.return_sequence is not None]
    if is_numbered(operations) and len(set(numbers)) == len(numbers):
        return operations
    return [attrs.evolve(op, call_sequence=None, return_sequence=None) for op in operations]


def handovers(operations: Sequence[Operation]) -> list[Handover]:
    """Return the instants at which a client ends one operation and begins another."""
    ends = {operation.return_ns for operation in operations}
    begun: dict[tuple[str, int | None], list[int]] = {}
    for index, operation in enumerate(operations):
        if operation.call_ns in ends:
            begun.setdefault((operation.client, operation.call_ns), []).append(index)
    ended: dict[tuple[str, int | None], list[int]] = {}
    for index, operation in enumerate(operations if begun else ()):
        if (key := (operation.client, operation.return_ns)) in begun:
            earlier = ended.setdefault(key, [])
            if operation.call_ns != operation.return_ns:
                earlier.append(index)
    result = []
    for key, earlier in ended.items():
        later = begun[key]
        at_ns = operations[later[0]].call_ns
        if len(later) > 1:
            # One that ends later is the last. One without an answer may have been given up at once.
            later.sort(key=lambda index: operations[index].return_ns not in {None, at_ns})
        if earlier or len(later) > 1:
            result.append(Handover(at_ns, earlier, later))
    return result
