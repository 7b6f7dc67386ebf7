"""Inference of the dependencies between transactions from the values that they read.

As in Elle's workloads, transactions append to lists, or write distinct values to registers. A list
that was read shows the order in which its elements were appended. For registers, the order is known
only if a transaction reads a value and then overwrites it.

Source: Adya, Weak Consistency, MIT 1999; Kingsbury and Alvaro, Elle, PVLDB 14(3), 2020.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Any, Final

import attrs

from kactors.checking.errors import MalformedHistory
from kactors.checking.events import Invocation, plain

_NAMES: Final = {
    "r": "r", "read": "r", "get": "r", "append": "append", "w": "w", "write": "w", "put": "w",
}  # fmt: skip


@attrs.frozen
class Transaction:
    """One transaction.

    Attributes:
        number: the position in the history, from 1.
        steps: the name, key and value of each operation: ``r``, ``append`` or ``w``.
        outcome: ``ok``, ``fail`` or ``info``.
        call_ns, return_ns: when it began and ended.
    """

    number: int
    process: Any
    steps: tuple[tuple[str, Any, Any], ...]
    outcome: str
    call_ns: int
    return_ns: int | None

    def __str__(self) -> str:
        steps = "; ".join(f"{name} {key} {_value_text(value)}" for name, key, value in self.steps)
        return f"T{self.number} (process {self.process}): {steps}"


def _value_text(value: Any) -> str:
    if isinstance(value, tuple):
        text = f"[{' '.join(map(str, value))}]"
        return text if len(text) <= 40 else f"[... {' '.join(map(str, value[-4:]))}]"
    return "nil" if value is None else str(value)


@attrs.frozen
class Dependency:
    """The reason for which one transaction precedes another.

    Attributes:
        kind: ``ww`` (overwrites), ``wr`` (reads from), ``rw`` (anti-dependency: did not see the
            write) or ``rt`` (real time).
        why: the explanation, a phrase whose subject is the first transaction.
    """

    kind: str
    why: str


@attrs.frozen
class Anomaly:
    """A phenomenon that an isolation level forbids.

    Attributes:
        name: the name in the literature.
        text: a description of what has happened.
        breaks: the weakest level that forbids it.
        cycle: the transactions of the cycle, each with its dependency on the next; else empty.
    """

    name: str
    text: str
    breaks: str
    cycle: tuple[tuple[Transaction, Dependency], ...] = ()


@attrs.define
class Graph:
    """The dependency graph of transactions, and the anomalies that are not cycles."""

    edges: defaultdict[int, dict[int, Dependency]] = attrs.field(factory=lambda: defaultdict(dict))
    anomalies: list[Anomaly] = attrs.field(factory=list)

    def add(self, source: Transaction, other: Transaction, kind: str, why: str) -> None:
        """Add a dependency; of several between two transactions, the strongest is kept."""
        known = self.edges[source.number].get(other.number)
        order = ("ww", "wr", "rw", "rt")
        if source is not other and (known is None or order.index(kind) < order.index(known.kind)):
            self.edges[source.number][other.number] = Dependency(kind, why)


def transactions_of(invocations: Sequence[Invocation]) -> list[Transaction]:
    """Convert a history to transactions.

    Raises:
        MalformedHistory: an operation is not a list of reads, appends and writes.
    """
    transactions = []
    for number, transaction in enumerate(invocations, 1):
        value = transaction.invoke.value
        if (
            transaction.outcome == "ok"
            and transaction.end is not None
            and transaction.end.value is not None
        ):
            value = transaction.end.value
        steps = plain(value)
        if not isinstance(steps, tuple) or not all(
            isinstance(step, tuple) and len(step) == 3 and step[0] in _NAMES for step in steps
        ):
            raise MalformedHistory(
                transaction.invoke.line, f"a transaction is {value!r}",
                "write a list of [r KEY VALUE], [append KEY VALUE] or [w KEY VALUE]",
            )  # fmt: skip
        named = tuple((_NAMES[name], key, held) for name, key, held in steps)
        transactions.append(
            Transaction(
                number,
                transaction.invoke.process,
                named,
                transaction.outcome,
                transaction.call_ns,
                transaction.return_ns,
            )
        )
    return transactions


def dependencies(transactions: Sequence[Transaction]) -> Graph:
    """Return the dependency graph of transactions."""
    graph = Graph()
    writers: dict[tuple[Any, Any], Transaction] = {}
    for transaction in transactions:
        for name, key, value in transaction.steps:
            if name == "r":
                continue
            other = writers.setdefault((key, value), transaction)
            if other is not transaction:
                text = (
                    f"{value} was written to {key} by T{other.number} and by T{transaction.number}"
                )
                graph.anomalies.append(Anomaly("duplicate writes", text, "read-committed"))
    for transaction in transactions:
        if transaction.outcome == "ok":
            graph.anomalies += _internal_anomalies(transaction, writers)
    if any(name == "append" for transaction in transactions for name, _, _ in transaction.steps):
        _add_list_dependencies(transactions, writers, graph)
    else:
        _add_register_dependencies(transactions, writers, graph)
    return graph


def _internal_anomalies(
    transaction: Transaction, writers: dict[tuple[Any, Any], Transaction]
) -> Iterator[Anomaly]:
    """Yield anomalies within a single transaction."""
    expected: dict[Any, Any] = {}
    added: defaultdict[Any, tuple[Any, ...]] = defaultdict(tuple)
    for name, key, value in transaction.steps:
        if name == "w":
            expected[key] = value
        elif name == "append":
            added[key] += (value,)
            if key in expected:
                expected[key] = (*(expected[key] or ()), value)
        else:
            own = added[key]
            if (key in expected and (expected[key] or None) != (value or None)) or (
                own and (value or ())[-len(own) :] != own
            ):
                text = f"T{transaction.number} does not read its own view of {key}: {transaction}"
                yield Anomaly("internal inconsistency", text, "read-committed")
            expected[key] = value
            last = value[-1:] if isinstance(value, tuple) else (value,)
            for item in value if isinstance(value, tuple) else (value,):
                writer = writers.get((key, item))
                if item is not None and writer is None:
                    text = f"T{transaction.number} read {item} of {key}, which nobody wrote"
                    yield Anomaly("garbage read", text, "read-committed")
                elif writer is not None and writer.outcome == "fail":
                    text = (
                        f"T{transaction.number} read {item} of {key}; T{writer.number} was aborted"
                    )
                    yield Anomaly("G1a (aborted read)", text, "read-committed")
                elif writer is not None and writer is not transaction and item in last:
                    final = [held for step, at, held in writer.steps if at == key and step != "r"]
                    if final[-1] != item:
                        text = (
                            f"T{transaction.number} read {item} of {key}, "
                            f"which T{writer.number} wrote before {final[-1]}"
                        )
                        yield Anomaly("G1b (intermediate read)", text, "read-committed")


def _external_reads(transactions: Sequence[Transaction]) -> Iterator[tuple[Transaction, Any, Any]]:
    """Yield the reads of keys that their transaction has not written before."""
    for transaction in transactions:
        written = set()
        for name, key, value in transaction.steps:
            if name != "r":
                written.add(key)
            elif key not in written and transaction.outcome == "ok":
                yield transaction, key, value


def _add_list_dependencies(
    transactions: Sequence[Transaction], writers: dict[tuple[Any, Any], Transaction], graph: Graph
) -> None:
    longest = _longest_lists(transactions)
    unseen: defaultdict[Any, list[tuple[Any, Transaction]]] = defaultdict(list)
    for (key, item), writer in writers.items():
        if writer.outcome == "ok" and item not in longest[key]:
            unseen[key].append((item, writer))
    for key, items in longest.items():
        repeated = [item for item, count in Counter(items).items() if count > 1]
        if repeated:
            text = f"{repeated[0]} is in {key} more than once: {_value_text(items)}"
            graph.anomalies.append(Anomaly("duplicate elements", text, "read-uncommitted"))
        known = [writers[key, item] for item in items if (key, item) in writers]
        order = list(pairwise(known))
        if known:
            order += [(known[-1], writer) for _, writer in unseen[key]]
        for first, other in order:
            graph.add(first, other, "ww", f"appended to {key} before T{other.number}")
    for transaction, key, value in _external_reads(transactions):
        items, read = longest[key], value or ()
        if items[: len(read)] != read:
            text = f"{key} was read as {_value_text(read)} and as {_value_text(items)}"
            graph.anomalies.append(Anomaly("incompatible order", text, "read-committed"))
            continue
        if read and (key, read[-1]) in writers:
            why = f"appended {read[-1]} to {key}, which T{transaction.number} read"
            graph.add(writers[key, read[-1]], transaction, "wr", why)
        following: list[tuple[Any, Transaction | None]]
        following = [(item, writers.get((key, item))) for item in items[len(read) :][:1]]
        for item, later in following or unseen[key]:
            if later is not None:
                why = f"did not see {item} in {key}, which T{later.number} appended"
                graph.add(transaction, later, "rw", why)


def _longest_lists(transactions: Sequence[Transaction]) -> defaultdict[Any, tuple[Any, ...]]:
    """Return the longest list read from each key, which shows the order of its elements."""
    longest: defaultdict[Any, tuple[Any, ...]] = defaultdict(tuple)
    for transaction in transactions:
        if transaction.outcome == "ok":
            for name, key, value in transaction.steps:
                if name == "r" and len(value or ()) > len(longest[key]):
                    longest[key] = value
    return longest


def _add_register_dependencies(
    transactions: Sequence[Transaction], writers: dict[tuple[Any, Any], Transaction], graph: Graph
) -> None:
    readers: defaultdict[tuple[Any, Any], list[Transaction]] = defaultdict(list)
    for transaction, key, value in _external_reads(transactions):
        readers[key, value].append(transaction)
        if (key, value) in writers:
            why = f"wrote {value} to {key}, which T{transaction.number} read"
            graph.add(writers[key, value], transaction, "wr", why)
    for (key, value), users in readers.items():
        updates = [
            user for user in users if any(at == key and name == "w" for name, at, _ in user.steps)
        ]
        if len(updates) > 1:
            text = (
                f"T{updates[0].number} and T{updates[1].number} both read {_value_text(value)} "
                f"of {key} "
                "and overwrote it"
            )
            graph.anomalies.append(Anomaly("lost update", text, "snapshot-isolation"))
        later = updates
        if value is None:  # every write comes after the initial state
            later = [
                writer
                for (at, _), writer in writers.items()
                if at == key and writer.outcome == "ok"
            ]
        for other in later:
            if (key, value) in writers:
                why = f"wrote {value} to {key}, which T{other.number} replaced"
                graph.add(writers[key, value], other, "ww", why)
            for user in users:
                why = f"read {_value_text(value)} of {key}, which T{other.number} replaced"
                graph.add(user, other, "rw", why)
