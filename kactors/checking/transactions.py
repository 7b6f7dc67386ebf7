"""Inference of the dependencies between transactions from the values that they read.

As in Elle's workloads, transactions append to lists, or write distinct values to registers. A list
that was read shows the order in which its elements were appended. For registers, the order is known
only if a transaction reads a value and then overwrites it, or from real time.

Source: Adya, Weak Consistency, MIT 1999; Kingsbury and Alvaro, Elle, PVLDB 14(3), 2020.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Any, Final, TypeAlias

import attrs

from kactors.checking.edn import plain
from kactors.checking.errors import MalformedHistory
from kactors.checking.events import Invocation
from kactors.checking.operation import Operation
from kactors.checking.timeline import timeline

_NAMES: Final = {
    "r": "r",
    "read": "r",
    "get": "r",
    "append": "append",
    "w": "w",
    "write": "w",
    "put": "w",
}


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


Writers: TypeAlias = dict[tuple[Any, Any], Transaction]
"""The transaction that has written each pair of a key and a value."""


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
    writers: Writers = attrs.field(factory=dict)

    def add(self, source: Transaction, other: Transaction, kind: str, why: str) -> None:
        """Add a dependency; of several between two transactions, the strongest is kept."""
        known = self.edges[source.number].get(other.number)
        order = ("ww", "wr", "rw", "rt")
        if source is not other and (known is None or order.index(kind) < order.index(known.kind)):
            self.edges[source.number][other.number] = Dependency(kind, why)


def _name_of(name: object) -> str:
    return _NAMES.get(str(name).removeprefix(":"), "")


def transactions_of(invocations: Sequence[Invocation]) -> list[Transaction]:
    """Convert a history to transactions.

    Raises:
        MalformedHistory: an operation is not a list of reads, appends and writes, or it repeats
            the value of another.
    """
    transactions = []
    kinds_of_writes: set[str] = set()
    written: dict[tuple[Any, Any], int] = {}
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
            isinstance(step, tuple) and len(step) == 3 and _name_of(step[0]) for step in steps
        ):
            raise MalformedHistory(
                transaction.invoke.line,
                f"a transaction is {value!r}",
                "write a list of [r KEY VALUE], [append KEY VALUE] or [w KEY VALUE]",
            )
        named = tuple((_name_of(name), key, held) for name, key, held in steps)
        kinds_of_writes.update(name for name, _, _ in named if name != "r")
        if len(kinds_of_writes) > 1:
            raise MalformedHistory(
                transaction.invoke.line,
                "the history has both appends and writes",
                "use only lists, or only registers",
            )
        if any(name == "w" and _items_of(held) != (held,) for name, _, held in named):
            raise MalformedHistory(
                transaction.invoke.line,
                f"a transaction is {value!r}",
                "write only numbers or texts to registers",
            )
        # A value that only the answer repeats is the fault of the store, and so an anomaly.
        asked = () if transaction.outcome == "fail" else _items_of(plain(transaction.invoke.value))
        for name, key, held in filter(asked.__contains__, steps):
            if _name_of(name) != "r" and written.setdefault((key, held), number) != number:
                raise MalformedHistory(
                    transaction.invoke.line,
                    f"{held} is written to {key} again",
                    "write distinct values to each key, or check registers with --model register",
                )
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
    writers = graph.writers
    for transaction in transactions:
        for name, key, value in transaction.steps:
            if name == "r":
                continue
            other = writers.setdefault((key, value), transaction)
            if other.outcome == "fail":
                writers[key, value] = transaction
            elif other is not transaction and transaction.outcome != "fail":
                text = (
                    f"{value} was written to {key} by T{other.number} and by T{transaction.number}"
                )
                graph.anomalies.append(Anomaly("duplicate writes", text, "read-committed"))
    of_lists = _has_lists(transactions)
    for transaction in transactions:
        if transaction.outcome == "ok":
            graph.anomalies += _internal_anomalies(transaction)
            graph.anomalies += _invalid_reads(transaction, writers, of_lists=of_lists)
    if of_lists:
        _add_list_dependencies(transactions, graph)
    else:
        _add_register_dependencies(transactions, graph)
    return graph


def _has_lists(transactions: Sequence[Transaction]) -> bool:
    return any(name == "append" for transaction in transactions for name, _, _ in transaction.steps)


def _internal_anomalies(transaction: Transaction) -> Iterator[Anomaly]:
    """Yield the reads that contradict the other steps of their transaction."""
    expected: dict[Any, Any] = {}
    own: dict[Any, Any] = {}  # what it has written so far: a register's value, or a list's end
    for position, (name, key, value) in enumerate(transaction.steps):
        if name == "w":
            expected[key] = own[key] = value
        elif name == "append":
            own[key] = (*own.get(key, ()), value)
            if key in expected:
                expected[key] = (*_items_of(expected[key]), value)
        else:
            items, written = _items_of(value), _items_of(own.get(key))
            later = transaction.steps[position:]
            if written and items[-len(written) :] != written:
                text = f"T{transaction.number} does not read its own view of {key}: {transaction}"
                yield Anomaly("internal inconsistency", text, "read-committed")
            elif any(step != "r" and at == key and held in items for step, at, held in later):
                text = f"T{transaction.number} sees its own later write to {key}: {transaction}"
                yield Anomaly("future read", text, "read-committed")
            elif key in expected and _items_of(expected[key]) != items:
                text = f"T{transaction.number} sees {key} change while it runs: {transaction}"
                yield Anomaly("non-repeatable read", text, "snapshot-isolation")
            expected[key] = value


def _invalid_reads(
    transaction: Transaction, writers: Writers, *, of_lists: bool
) -> Iterator[Anomaly]:
    """Yield the reads of values that no transaction has committed."""

    def anomaly(name: str, key: Any, item: Any, why: str) -> Anomaly:
        text = f"T{transaction.number} read {_value_text(item)} of {key}{why}"
        return Anomaly(name, text, "read-committed")

    for name, key, value in transaction.steps:
        items = _items_of(value) if name == "r" else ()
        # Without any write, an empty list may well belong to a history of lists.
        if (items or (writers and value == ())) and isinstance(value, tuple) != of_lists:
            yield anomaly("garbage read", key, value, ", which nobody wrote")
        for item in items:
            writer = writers.get((key, item))
            if writer is None:
                yield anomaly("garbage read", key, item, ", which nobody wrote")
            elif writer.outcome == "fail":
                yield anomaly("G1a (aborted read)", key, item, f"; T{writer.number} was aborted")
            elif writer is not transaction and item == items[-1]:
                final = [held for step, at, held in writer.steps if at == key and step != "r"]
                if final[-1] != item:
                    why = f", which T{writer.number} wrote before {final[-1]}"
                    yield anomaly("G1b (intermediate read)", key, item, why)


def _items_of(value: Any) -> tuple[Any, ...]:
    """Return the elements of a list, or the value of a register as the only one."""
    return value if isinstance(value, tuple) else () if value is None else (value,)


def _external_reads(transactions: Sequence[Transaction]) -> Iterator[tuple[Transaction, Any, Any]]:
    """Yield the reads of keys that their transaction has not written before."""
    for transaction in transactions:
        written = set()
        for name, key, value in transaction.steps:
            if name != "r":
                written.add(key)
            elif key not in written and transaction.outcome == "ok":
                yield transaction, key, value


def _committed(transactions: Sequence[Transaction], writers: Writers) -> set[int]:
    """Return the numbers of the transactions that succeeded, or of which a write was read."""
    succeeded = [transaction for transaction in transactions if transaction.outcome == "ok"]
    read = {
        (key, item)
        for transaction in succeeded
        for name, key, value in transaction.steps
        if name == "r"
        for item in _items_of(value)
    }
    seen = (writer for pair, writer in writers.items() if writer.outcome == "info" and pair in read)
    return {transaction.number for transaction in (*succeeded, *seen)}


def _add_list_dependencies(transactions: Sequence[Transaction], graph: Graph) -> None:
    writers, longest = graph.writers, _longest_lists(transactions, graph)
    unseen: defaultdict[Any, list[tuple[Any, Transaction]]] = defaultdict(list)
    committed, readers = _committed(transactions, writers), _readers_of(transactions)
    for (key, item), writer in writers.items():
        if writer.number in committed and item not in longest[key]:
            unseen[key].append((item, writer))
    for key, items in longest.items():
        graph.anomalies += _misplaced_elements(key, items, writers)
        # No cycle shows these lost updates, because no read shows the order of their appends.
        _find_lost_update(key, items, readers.get((key, items or None), []), graph)
        known = [writers[key, item] for item in items if (key, item) in writers]
        order = list(pairwise(known))
        if known:
            order += [(known[-1], writer) for _, writer in unseen[key]]
        for first, other in order:
            graph.add(first, other, "ww", f"appended to {key} before T{other.number}")
    for transaction, key, value in _external_reads(transactions):
        items, read = longest[key], _items_of(value)
        if items[: len(read)] != read:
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


def _misplaced_elements(key: Any, items: tuple[Any, ...], writers: Writers) -> Iterator[Anomaly]:
    """Yield the anomalies of a list that repeats an element, or swaps two of one transaction."""
    if repeated := [item for item, count in Counter(items).items() if count > 1]:
        text = f"{repeated[0]} is in {key} more than once: {_value_text(items)}"
        yield Anomaly("duplicate elements", text, "read-uncommitted")
        return
    for first, second in pairwise(items):
        if writer := writers.get((key, second)):
            later = writer.steps[writer.steps.index(("append", key, second)) :]
            if ("append", key, first) in later:
                text = f"{key} has {first} before {second}, unlike {writer}"
                yield Anomaly("incompatible order", text, "read-committed")


def _longest_lists(
    transactions: Sequence[Transaction], graph: Graph
) -> defaultdict[Any, tuple[Any, ...]]:
    """Return the longest list read from each key; a read with another order is an anomaly."""
    longest: defaultdict[Any, tuple[Any, ...]] = defaultdict(tuple)
    for transaction in transactions:
        for name, key, value in transaction.steps:
            if name == "r" and transaction.outcome == "ok":
                shorter, longer = sorted((_items_of(value), longest[key]), key=len)
                if longer[: len(shorter)] != shorter:
                    text = f"{key} was read as {_value_text(shorter)} and as {_value_text(longer)}"
                    graph.anomalies.append(Anomaly("incompatible order", text, "read-committed"))
                longest[key] = longer
    return longest


def _add_register_dependencies(transactions: Sequence[Transaction], graph: Graph) -> None:
    writers, readers = graph.writers, _readers_of(transactions)
    committed = _committed(transactions, writers)
    writers_of_key: defaultdict[Any, list[Transaction]] = defaultdict(list)
    for (key, _), transaction in writers.items():
        if transaction.number in committed:
            writers_of_key[key].append(transaction)
    for (key, value), users in readers.items():
        if writer := writers.get((key, value)):
            for user in users:
                graph.add(writer, user, "wr", f"wrote {value} to {key}, which T{user.number} read")
        _find_lost_update(key, value, users, graph)
        # Every write comes after the initial state.
        for other in writers_of_key[key] if value is None else _writers_among(users, key):
            _add_replacement(key, value, users, other, graph)


def _writers_among(users: Iterable[Transaction], key: Any) -> list[Transaction]:
    return [user for user in users if any(at == key and name != "r" for name, at, _ in user.steps)]


def _find_lost_update(key: Any, value: Any, readers: Iterable[Transaction], graph: Graph) -> None:
    if len(updates := _writers_among(readers, key)) > 1:
        both = f"T{updates[0].number} and T{updates[1].number}"
        text = f"{both} both read {_value_text(value)} of {key} and overwrote it"
        graph.anomalies.append(Anomaly("lost update", text, "snapshot-isolation"))


def _readers_of(transactions: Sequence[Transaction]) -> dict[tuple[Any, Any], list[Transaction]]:
    """Return the transactions that have read each pair of a key and another's value."""
    readers: dict[tuple[Any, Any], list[Transaction]] = {}
    for transaction, key, value in _external_reads(transactions):
        users = readers.setdefault((key, None if value == () else value), [])
        if not users or users[-1] is not transaction:
            users.append(transaction)
    return readers


def _add_replacement(
    key: Any,
    value: Any,
    readers: Iterable[Transaction],
    other: Transaction,
    graph: Graph,
    why: str = "",
) -> None:
    """Put the writer and the readers of a value before another transaction, which replaced it."""
    register = f"{key}, which T{other.number} replaced{why}"
    if writer := graph.writers.get((key, value)):
        graph.add(writer, other, "ww", f"wrote {value} to {register}")
    for reader in readers:
        graph.add(reader, other, "rw", f"read {_value_text(value)} of {register}")


def add_real_time(transactions: Sequence[Transaction], graph: Graph) -> None:
    """Add the dependencies that follow if a transaction precedes all that begin after its end."""
    for first, other in _in_real_time(transactions):
        graph.add(first, other, "rt", f"had ended before T{other.number} began")
    if _has_lists(transactions):
        return
    readers = _readers_of(transactions)
    users: defaultdict[Any, list[Transaction]] = defaultdict(list)
    for transaction in transactions:
        if transaction.outcome == "ok":
            for key in dict.fromkeys(key for _, key, _ in transaction.steps):
                users[key].append(transaction)
    # The last value that a transaction has seen in a register precedes the first of a later one.
    for key, of_key in users.items():
        replaced: set[tuple[Any, int]] = set()
        for first, other in _in_real_time(of_key):
            value = next(held for _, at, held in reversed(first.steps) if at == key)
            following = next(held for _, at, held in other.steps if at == key)
            writer = graph.writers.get((key, following))
            if following == value or writer is None or (value, writer.number) in replaced:
                continue
            replaced.add((value, writer.number))
            how = "began" if writer is other else f"read {following}"
            why = f", as T{other.number} {how} after T{first.number} had ended"
            _add_replacement(key, value, readers.get((key, value), ()), writer, graph, why)


def _in_real_time(transactions: Sequence[Transaction]) -> Iterator[tuple[Transaction, Transaction]]:
    """Yield pairs of transactions of which the first has ended before the other began.

    Only the last completed transactions are considered each time, because earlier ones precede
    these.
    """
    time = timeline(
        [
            Operation(
                client=str(transaction.process),
                action=None,
                call_ns=transaction.call_ns,
                return_ns=transaction.return_ns if transaction.outcome == "ok" else None,
            )
            for transaction in transactions
        ]
    )
    ended: dict[int, Transaction] = {}
    before: dict[int, list[int]] = {}
    for event in time.events:
        transaction = transactions[max(event, ~event)]
        if event >= 0:
            before[transaction.number] = list(ended)
            own = [transactions[index] for index in time.follows.get(event, ())]
            for other in (*ended.values(), *own):
                yield other, transaction
            continue
        for number in before.pop(transaction.number, ()):
            ended.pop(number, None)
        ended[transaction.number] = transaction
