"""The search for a valid order of the operations in one part of a history.

Theory of operation
===================

An order is built from the front. The next operation must be *minimal*: called before any operation
that is still unplaced returned. The candidates are therefore the calls that stand before the
first return in the list of events of unplaced operations; placing an operation takes its two
events out of that list, going back puts them in again (Wing and Gong, 1993). A configuration,
which is the set of placed operations and the state they led to, is never entered twice (Lowe,
2017). If no candidate fits, the operation of that first return is *blocked* here; the latest
return at which any configuration was blocked ends the shortest prefix that no order explains, for
the search would have found the way past it. A candidate also waits for the operations that its
client has ended at the instant of its call (`Timeline.follows`).

These shortcuts leave the answer as it is:

* an operation that can change no state, and fits, is placed at once and never reconsidered: what
  is possible without it is possible with it;
* of candidates that are interchangeable (`Model.effect`) only the one that returned first is
  tried: in any order that places the other here the two can be swapped (not so if both
  returned at one instant, and the other's client went on at once);
* operations of unknown outcome have no return; they come last among the candidates, and only if
  they change the state; a configuration that was entered before having spent fewer of them is not
  entered again, for the others could still be spent there;
* a set of placed operations is held as the first unplaced call and a bit mask of what was placed
  after it, so that long histories do not make long masks.

Nothing here recurses, and steps are counted, not timed, so that a budget means the same everywhere.
"""

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Any, TypeAlias

import attrs

from kactors.checking.distinct import Decision
from kactors.checking.model import REFUSED, Model
from kactors.checking.operation import Operation
from kactors.checking.timeline import timeline

_STOP_EVERY = 1024

#: The operations placed so far, the last one first: (index, those before it).
Chain: TypeAlias = "tuple[int, Chain] | None"


class OutOfBudget(Exception):
    """The budget was exhausted before the search had a result."""


@attrs.define
class SearchBudget:
    """The budget of a search: the maximum number of calls of `Model.step`.

    Attributes:
        left: the number of remaining calls.
        stop: called regularly; returns True to end the search early.
    """

    left: int
    stop: Callable[[], bool] = lambda: False

    def spend(self) -> None:
        """Subtract one call.

        Raises:
            OutOfBudget: no calls are left.
        """
        if self.left <= 0 or (self.left % _STOP_EVERY == 0 and self.stop()):
            raise OutOfBudget
        self.left -= 1


@attrs.frozen
class _Frame:
    """A configuration on the current path: its state, and the choices left to try."""

    state: Hashable
    chain: Chain
    choices: Iterator[tuple[int, Hashable]]


def search(model: Model[Any], operations: Sequence[Operation], budget: SearchBudget) -> Decision:
    """Find a valid order of ``operations``, or the shortest prefix without one.

    Raises:
        OutOfBudget: the budget was exhausted first.
    """
    return _Search(model, operations, budget).run()


class _Search:
    """The state of a search.

    Events are nodes of a circular doubly linked list, numbered from 1; node 0 is its end.
    """

    def __init__(
        self, model: Model[Any], operations: Sequence[Operation], budget: SearchBudget
    ) -> None:
        self.model = model
        self.operations = operations
        self.budget = budget
        self.readonly = [not op.unknown and model.readonly(op) for op in operations]
        self.effect = _effect_numbers(model, operations)
        time = timeline(operations)
        events, self.follows = time.events, time.follows
        self.followed = {index for earlier in self.follows.values() for index in earlier}
        known = [event for event in events if not operations[max(event, ~event)].unknown]
        #: node -> index of the operation called, or the complement for a return.
        self.event = [0, *known]
        self.call_node = [0] * len(operations)
        self.return_node = [0] * len(operations)
        for node, event in enumerate(known, start=1):
            (self.return_node if event < 0 else self.call_node)[max(event, ~event)] = node
        self.next = [*range(1, len(known) + 1), 0]
        self.previous = [len(known), *range(len(known))]
        #: indices of operations of unknown outcome, and the known return that each may not pass.
        self.unknown = [event for event in events if event >= 0 and operations[event].unknown]
        self.before = _known_events_before(events, operations)
        #: operation -> its bit: known ones by call, unknown ones likewise in a mask of their own.
        calls = [event for event in known if event >= 0]
        self.rank = [0] * len(operations)
        for ranked in (calls, self.unknown):
            for rank, index in enumerate(ranked):
                self.rank[index] = rank
        self.mask = self.maybe = 0
        #: the same as the mask, by index: reading a bit of a long mask would copy it.
        self.placed = [False] * len(operations)
        #: the unknown operations that were spent on each configuration when it was entered.
        self.seen: dict[tuple[int, int, Hashable], list[int]] = {}
        self.furthest = 0
        self.depth = 0
        self.best: Chain = None

    def run(self) -> Decision:
        """Search depth first for a linearization."""
        first = self.model.initial()
        stack = [_Frame(first, None, self._choices(first))]
        while self.next[0]:
            frame = stack[-1]
            for index, state in frame.choices:
                if self._enter(index, state):
                    stack.append(_Frame(state, (index, frame.chain), self._choices(state)))
                    break
            else:
                self._note_blocked(len(stack), frame.chain)
                stack.pop()
                if frame.chain is None:
                    return Decision(_chain_to_order(self.best), ~self.event[self.furthest])
                self._unmark_linearized(frame.chain[0])
        return Decision(_chain_to_order(stack[-1].chain), None)

    def _choices(self, state: Hashable) -> Iterator[tuple[int, Hashable]]:
        """Yield each operation to try next, with the state after it.

        The caller may change the list of events between two items, but must restore it.
        """
        candidates = []
        node = self.next[0]
        while (index := self.event[node]) >= 0:
            if index in self.follows and self._waits(index):
                pass
            elif not self.readonly[index]:
                candidates.append((self.return_node[index], index))
            elif self._apply_operation(state, index) is not REFUSED:
                yield index, state
                return
            node = self.next[node]
        tried: dict[int, int | None] = {}  # the first return of each effect
        for _, index in sorted(candidates):
            effect, return_ns = self.effect[index], self.operations[index].return_ns
            if effect not in tried or (index in self.followed and tried[effect] == return_ns):
                tried[effect] = return_ns
                after = self._apply_operation(state, index)
                if after is not REFUSED:
                    yield index, after
        for index in self._unknown_before(node):
            if self.effect[index] not in tried and not self._waits(index):
                tried[self.effect[index]] = None
                after = self._apply_operation(state, index)
                if after is not REFUSED and after != state:
                    yield index, after

    def _waits(self, index: int) -> bool:
        """Return whether an operation that directly precedes this one is still unplaced."""
        return index in self.follows and not all(map(self.placed.__getitem__, self.follows[index]))

    def _unknown_before(self, node: int) -> list[int]:
        """Return unplaced operations of unknown outcome that were called before a return."""
        last = bisect_left(self.before, node)
        return [self.unknown[rank] for rank in range(last) if not self.maybe >> rank & 1]

    def _apply_operation(self, state: Hashable, index: int) -> Hashable:
        self.budget.spend()
        after: Hashable = self.model.step(state, self.operations[index])
        return after

    # Placing and taking back ------------------------------------------------------------------

    def _enter(self, index: int, after: Hashable) -> bool:
        """Place an operation; return False if the resulting configuration was already visited."""
        self._mark_linearized(index)
        head = self.rank[self.event[self.next[0]]] if self.next[0] else len(self.operations)
        spent = self.seen.setdefault((head, self.mask >> head, after), [])
        if any(less & ~self.maybe == 0 for less in spent):
            self._unmark_linearized(index)
            return False
        spent.append(self.maybe)
        return True

    def _mark_linearized(self, index: int) -> None:
        if self.operations[index].unknown:
            self.maybe ^= 1 << self.rank[index]
            return
        self.mask ^= 1 << self.rank[index]
        self.placed[index] = True
        for node in (self.call_node[index], self.return_node[index]):
            self.next[self.previous[node]] = self.next[node]
            self.previous[self.next[node]] = self.previous[node]

    def _unmark_linearized(self, index: int) -> None:
        if self.operations[index].unknown:
            self.maybe ^= 1 << self.rank[index]
            return
        self.mask ^= 1 << self.rank[index]
        self.placed[index] = False
        for node in (self.return_node[index], self.call_node[index]):
            self.next[self.previous[node]] = node
            self.previous[self.next[node]] = node

    def _note_blocked(self, depth: int, chain: Chain) -> None:
        node = self.next[0]
        while self.event[node] >= 0:
            node = self.next[node]
        if (node, depth) > (self.furthest, self.depth) or not self.furthest:
            self.furthest, self.depth, self.best = node, depth, chain


def _effect_numbers(model: Model[Any], operations: Sequence[Operation]) -> list[int]:
    """Return a number for each operation, equal for interchangeable ones."""
    first: dict[Hashable, int] = {}
    numbers = []
    for index, operation in enumerate(operations):
        effect = model.effect(operation)
        numbers.append(index if effect is None else first.setdefault(effect, index))
    return numbers


def _known_events_before(events: Sequence[int], operations: Sequence[Operation]) -> list[int]:
    """Return how many events of other operations precede each call of unknown outcome."""
    counts = []
    known = 0
    for event in events:
        if operations[max(event, ~event)].unknown:
            counts.append(known)
        else:
            known += 1
    return counts


def _chain_to_order(chain: Chain) -> tuple[int, ...]:
    order = []
    while chain is not None:
        index, chain = chain
        order.append(index)
    return tuple(reversed(order))
