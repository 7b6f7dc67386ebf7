"""Transactions: ``txn-list-append`` on lists, ``txn-rw-register`` on registers."""

from __future__ import annotations

from typing import Any, ClassVar

from kactors.checking.events import invocations
from kactors.checking.isolation import check_isolation, strongest_of
from kactors.evidence.notice import Notice
from kactors.testing.maelstrom.messages import NodeFailed
from kactors.testing.maelstrom.shapes import Shape, field_problem
from kactors.testing.maelstrom.workloads.workload import Finding, OperationHistory, Workload
lazy from kactors.runtime import Random
lazy from kactors.testing.maelstrom.clients import Client
lazy from kactors.testing.maelstrom.settings import Settings


class ListAppend(Workload):
    """Appends unique values to lists; each key is replaced after some values."""

    write = "append"
    #: The form of a read's result in Maelstrom's schema, and that of what clients have written.
    read: ClassVar[Any] = list
    read_values: ClassVar[Any] = [int]

    def __init__(self, settings: Settings, chance: Random) -> None:
        super().__init__(settings, chance)
        self._keys = list(range(settings.key_count))
        self._next_key = settings.key_count
        self._written: dict[int, int] = {}

    def next(self) -> tuple[str, Any]:
        """Return a transaction of reads and writes."""
        length = 1 + self.chance.below(self.settings.max_txn_length)
        return "txn", [self._draw_micro_operation() for _ in range(length)]

    def _draw_micro_operation(self) -> list[Any]:
        index = self.chance.below(len(self._keys))
        key = self._keys[index]
        if self.chance.chance(0.5):
            return ["r", key, None]
        value = self._written[key] = self._written.get(key, 0) + 1
        if value >= self.settings.max_writes_per_key:
            self._keys[index] = self._next_key
            self._next_key += 1
        return [self.write, key, value]

    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Execute a transaction; return it with the values that were read."""
        del name
        step: Shape = {("r", object, self.read), (self.write, object, object)}
        steps = (await client.call({"type": "txn", "txn": value}, txn=[step]))["txn"] or []
        asked = tuple(
            (kind, key, self.read_values if kind == "r" else held) for kind, key, held in value
        )
        if problem := field_problem({"txn": steps}, "txn", asked):
            raise NodeFailed(
                f"{client.node} has answered the transaction {value} with other operations: "
                f"{steps}; {problem}; fill in only the values of its reads",
                "changed transaction",
            )
        return steps

    def check(self, history: OperationHistory) -> Finding:
        """Return the anomalies that the selected consistency model forbids."""
        outcome = check_isolation(
            list(invocations(history.events)), all_levels=bool(self.settings.accepted)
        )
        wanted = strongest_of(self.settings.consistency_model.split(","))
        problems = [
            Notice(
                "isolation-anomaly",
                f"the transactions are not {wanted}, they show {anomaly.name}:\n{anomaly.text}",
                anomaly=anomaly.name,
            )
            for anomaly in outcome.broken(wanted)
        ]
        facts = {"transactions": outcome.transactions, "committed": outcome.committed}
        return Finding(tuple(problems), facts)


class ReadWriteRegister(ListAppend):
    """Writes unique values to registers."""

    write = "w"
    read: ClassVar[Any] = object
    read_values: ClassVar[Any] = frozenset({int, None})
