"""Maelstrom's workloads: the operations of clients, and the checks of their results."""

from collections.abc import Mapping
from typing import Final

from kactors.testing.maelstrom.workloads.elements import Broadcast, GrowOnlySet
from kactors.testing.maelstrom.workloads.logs import Logs
from kactors.testing.maelstrom.workloads.registers import Registers
from kactors.testing.maelstrom.workloads.simple import Counter, Echo, GrowOnlyCounter, UniqueIds
from kactors.testing.maelstrom.workloads.transactions import ListAppend, ReadWriteRegister
from kactors.testing.maelstrom.workloads.workload import Workload

__all__ = ["WORKLOADS"]

WORKLOADS: Final[Mapping[str, type[Workload]]] = {
    "broadcast": Broadcast,
    "echo": Echo,
    "g-counter": GrowOnlyCounter,
    "g-set": GrowOnlySet,
    "kafka": Logs,
    "lin-kv": Registers,
    "pn-counter": Counter,
    "txn-list-append": ListAppend,
    "txn-rw-register": ReadWriteRegister,
    "unique-ids": UniqueIds,
}
"""The workloads by the names that Maelstrom has for them."""
