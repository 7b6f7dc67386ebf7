"""The order between the parts of a history that has no sequence numbers.

Parts, such as keys, can be checked separately as long as time alone orders the operations. The
order within each client adds one case. Two clients write ``x`` and ``y``, and at the instant of the
answers each reads the other's key and finds nothing. Each key alone is linearizable, because the
read only touches the write; both together are not.
"""

from collections.abc import Hashable, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import Any

from kactors.checking.model import REFUSED, Model, Part
from kactors.checking.operation import Operation
from kactors.checking.timeline import handovers, is_numbered


def joined_part(
    history: Sequence[Operation], orders: Sequence[tuple[Part, Sequence[int]]]
) -> Part | None:
    """Return the parts that have to be checked together as one; None if their orders fit.

    Args:
        orders: each part with a valid order of its operations.
    """
    if len(orders) < 2 or is_numbered(history):
        return None
    all_handovers = handovers(history)
    if len({handover.at_ns for handover in all_handovers}) == len(all_handovers):
        return None  # a contradiction needs two clients at one instant
    # Let each operation take effect as early as its order allows. No precedence then leads back in
    # time, so a cycle stays within one instant.
    effect_ns: dict[int, int] = {}
    graph: TopologicalSorter[int] = TopologicalSorter()
    for part, order in orders:
        previous = None
        for index in order:
            operation = part.operations[index]
            effect_ns[id(operation)] = operation.call_ns
            if previous is not None and effect_ns[previous] >= operation.call_ns:
                effect_ns[id(operation)] = effect_ns[previous]
                graph.add(id(operation), previous)
            previous = id(operation)
    involved = set()
    for handover in all_handovers:
        for index, earlier in handover.steps(history):
            involved.add(id(history[index]))
            for other in (id(history[number]) for number in earlier):
                involved.add(other)
                if effect_ns.get(other, handover.at_ns) == handover.at_ns:
                    graph.add(id(history[index]), other)
    try:
        graph.prepare()
    except CycleError:
        parts = [part for part, _ in orders if not involved.isdisjoint(map(id, part.operations))]
        members = {id(operation) for part in parts for operation in part.operations}
        return Part(_Joined(parts), tuple([op for op in history if id(op) in members]))
    return None


class _Joined(Model[tuple[Hashable, ...]]):
    """The model of several parts, whose state consists of theirs."""

    def __init__(self, parts: Sequence[Part]) -> None:
        self._models = [part.model for part in parts]
        self._numbers = {
            _identity(operation): number
            for number, part in enumerate(parts)
            for operation in part.operations
        }

    def _model_of(self, operation: Operation) -> Model[Any]:
        return self._models[self._numbers[_identity(operation)]]

    def initial(self) -> tuple[Hashable, ...]:
        """Return the initial states of all parts."""
        return tuple([model.initial() for model in self._models])

    def step(
        self, state: tuple[Hashable, ...], operation: Operation
    ) -> tuple[Hashable, ...] | REFUSED:
        """Apply an operation to its part."""
        number = self._numbers[_identity(operation)]
        after = self._models[number].step(state[number], operation)
        if after is REFUSED:
            return REFUSED
        return state if after == state[number] else (*state[:number], after, *state[number + 1 :])

    def readonly(self, operation: Operation) -> bool:
        """Return the answer of the operation's own model."""
        return self._model_of(operation).readonly(operation)

    def describe(self, state: tuple[Hashable, ...]) -> str:
        """Return the states of all parts."""
        pairs = zip(self._models, state, strict=True)
        return ", ".join(model.describe(own) for model, own in pairs)


def _identity(operation: Operation) -> Hashable:
    """Return a key that an operation keeps when a prefix leaves out its result."""
    return operation.client, operation.call_ns, id(operation.action)
