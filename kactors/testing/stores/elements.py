"""The workloads of lists, transactions and queues, which use the checkers of Maelstrom's."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import filterfalse
from math import inf
from pathlib import Path
from typing import Any, Final

from kactors.checking import Operation, check
from kactors.checking.events import Event
from kactors.checking.isolation import LEVEL_OF
from kactors.checking.object_models import Call, QueueModel
from kactors.console.plain_text import counted
from kactors.evidence.notice import Notice
from kactors.runtime import Random, stream
from kactors.testing.maelstrom.settings import Settings
from kactors.testing.maelstrom.workloads.elements import GrowOnlySet
from kactors.testing.maelstrom.workloads.transactions import ListAppend
from kactors.testing.maelstrom.workloads.workload import OperationHistory
from kactors.testing.stores.schedule import Schedule
from kactors.testing.stores.store import Store
from kactors.testing.stores.workload import (
    FINAL_CLIENT,
    Checked,
    Request,
    Violation,
    Workload,
    WrongAnswer,
)

#: ``r`` or ``append``, the key, and the value or the list that was read.
Steps = tuple[tuple[str, str, Any], ...]

#: A queue counts as empty when each member has said so this many times in a row.
_EMPTY_ANSWERS: Final = 2


class Elements(Workload):
    """A workload that adds distinct elements, each of which has to be there at the end."""

    def __init__(self, store: Store, schedule: Schedule, **settings: Any) -> None:
        self._promise = store.promise
        self._members = tuple(store.members)
        self._settings = Settings(
            workload=schedule.workload,
            command=(),
            folder=Path(),
            accepted=schedule.accepted,
            **settings,
        )
        self._chance = stream(schedule.seed, "elements")

    def _violations_of_set(
        self, sent: Collection[str], due: Collection[str], elements: list[str]
    ) -> Iterator[Violation]:
        """Yield the lost, repeated and invented elements.

        Args:
            sent: the elements that may be there.
            due: those that have to be there.
            elements: those that were there at the end.
        """
        events = [Event(0, "", "ok" if one in due else "info", "add", one) for one in sent]
        read = Event(0, FINAL_CLIENT, "ok", "read", elements)
        history = OperationHistory([*events, read], final_from=len(events))
        for finding in GrowOnlySet(self._settings, self._chance).check(history).problems:
            text = f"{finding} or was refused" if finding.code == "unsent-value" else finding
            yield Violation(self._promise, finding.code, finding.reworded(text))


class Transactions(Elements):
    """Transactions that read lists and append to them."""

    length_max = 4

    def __init__(self, store: Store, schedule: Schedule) -> None:
        super().__init__(
            store,
            schedule,
            key_count=schedule.keys,
            max_txn_length=self.length_max,
            consistency_model=self._isolation_of(store),
        )
        self._lists = ListAppend(self._settings, self._chance)
        self._keys: dict[str, None] = {}
        level = LEVEL_OF[self._settings.consistency_model]
        self.allows_stale_reads = level != LEVEL_OF["strict-serializable"]

    def _isolation_of(self, store: Store) -> str:
        by_promise = "strict-serializable" if store.promise == "linearizable" else "read-committed"
        return store.isolation or by_promise

    def draw(self, client: str, number: int, chance: Random) -> Request:
        """Return a transaction, in which no value is used for a second time."""
        del client, number
        name, numbered = self._lists.next()
        steps = tuple(
            (kind, f"list{key}", None if value is None else f"{key}.{value}")
            for kind, key, value in numbered
        )
        self._keys.update((key, None) for _, key, _ in steps)
        return Request(chance.choice(self._members), Call(name, steps))

    def perform(self, connection: Any, action: Call) -> Steps:
        """Call ``transact``; return the steps with the lists that they have read."""
        steps: Steps = action.argument
        results = self._results_of(connection, steps)
        if not isinstance(results, list | tuple) or len(results) != len(steps):
            raise WrongAnswer(
                f"transact has returned {results!r}: return a list with a result for each of "
                f"the {len(steps)} steps"
            )
        return tuple(
            (kind, key, _as_elements(result) if kind == "r" else value)
            for (kind, key, value), result in zip(steps, results, strict=True)
        )

    def _results_of(self, connection: Any, steps: Steps) -> object:
        return connection.transact(
            [("read" if kind == "r" else kind, key, value) for kind, key, value in steps]
        )

    def is_read(self, action: Any) -> bool:
        """Return whether a transaction only reads."""
        return all(kind == "r" for kind, _, _ in action.argument)

    def final_reads(self) -> Iterator[Call]:
        """Yield a read of each list."""
        return (Call("txn", (("r", key, None),)) for key in tuple(self._keys))

    def separate_writes(self, values: Iterator[str]) -> Iterator[Call]:
        """Yield appends to the first list."""
        self._keys["list0"] = None
        return (Call("txn", (("append", "list0", value),)) for value in values)

    def check(self, history: Sequence[Operation], *, is_read: bool) -> Checked:
        """Find lost and repeated elements, and the anomalies that the isolation forbids."""
        violations: list[Violation] = []
        reads = [one for one in history if one.client == FINAL_CLIENT and self.is_read(one.action)]
        if is_read and reads:
            appends = {
                value: operation
                for operation in history
                for kind, _, value in _argument_of(operation)
                if kind == "append" and operation.error is None
            }
            answers: list[Any] = [read.result for read in reads if read.return_ns is not None]
            elements = [element for ((_, _, held),) in answers for element in held]
            due = _acknowledged_before(reads[0].call_ns, appends)
            violations += self._violations_of_set(appends, due, elements)
        events = events_of([operation for operation in history if self._counts(operation)])
        for finding in self._lists.check(OperationHistory(events, len(events))).problems:
            violations.append(Violation(self._promise, finding.fields["anomaly"], finding))
        return Checked(violations)

    def _counts(self, operation: Operation) -> bool:
        """Return whether an operation has to be explained."""
        del operation
        return True


class Appends(Transactions):
    """Single appends to lists, and reads of whole lists."""

    length_max = 1

    def _isolation_of(self, store: Store) -> str:
        del store
        return "strict-serializable"  # which single operations are if they are linearizable

    def _results_of(self, connection: Any, steps: Steps) -> object:
        ((kind, key, value),) = steps
        return [connection.read_list(key) if kind == "r" else connection.append(key, value)]

    def _counts(self, operation: Operation) -> bool:
        may_be_stale = self._promise == "durable" and operation.client != FINAL_CLIENT
        return not (may_be_stale and _argument_of(operation)[0][0] == "r")


class Queue(Elements):
    """One queue, which is emptied at the end."""

    reads_take_data = True

    def __init__(self, store: Store, schedule: Schedule) -> None:
        super().__init__(store, schedule)
        # A dequeue without an answer excuses a missing element, so half of the runs have none.
        self._share_of_dequeues = self._chance.choice((0.0, 0.4))
        self._enqueues = self._empty_answers = 0

    def draw(self, client: str, number: int, chance: Random) -> Request:
        """Return an enqueue or a dequeue."""
        member = chance.choice(self._members)
        if chance.chance(self._share_of_dequeues):
            return Request(member, Call("dequeue"))
        self._enqueues += 1
        return Request(member, Call("enqueue", f"{client}.{number}"))

    def perform(self, connection: Any, action: Call) -> str | None:
        """Call ``enqueue`` or ``dequeue``."""
        if action.name == "enqueue":
            connection.enqueue(action.argument)
            return None
        value = connection.dequeue()
        if not isinstance(value, str | None):
            raise WrongAnswer(f"dequeue has returned {value!r}: return a string, or None if empty")
        return value

    def is_read(self, action: Call) -> bool:
        """Return False, because a dequeue changes the queue, too."""
        del action
        return False

    def separate_writes(self, values: Iterator[str]) -> Iterator[Call]:
        """Yield enqueues."""
        for value in values:
            self._enqueues += 1
            yield Call("enqueue", value)

    def is_write(self, operation: Operation) -> bool:
        """Return whether an operation has added or taken an element."""
        return _is_enqueue(operation) or operation.result is not None

    def note(self, operation: Operation) -> None:
        """Count how often in a row the final client has found the queue empty."""
        if operation.client == FINAL_CLIENT and not _is_enqueue(operation):
            self._empty_answers = self._empty_answers + 1 if operation.result is None else 0

    def final_reads(self) -> Iterator[Call]:
        """Yield dequeues until the queue is empty, or has returned far more than it was given."""
        enough = _EMPTY_ANSWERS * len(self._members)
        for _ in range(enough * (self._enqueues + 1)):
            if self._empty_answers < enough:
                yield Call("dequeue")

    def check(self, history: Sequence[Operation], *, is_read: bool) -> Checked:
        """Find lost and invented elements; in a linearizable queue, all wrong answers."""
        accepted = [operation for operation in history if operation.error is None]
        enqueues = {_argument_of(one): one for one in accepted if _is_enqueue(one)}
        dequeues = [operation for operation in history if not _is_enqueue(operation)]
        elements = [str(one.result) for one in dequeues if one.result is not None]
        if self._promise == "durable":  # which may deliver an element again
            elements = list(dict.fromkeys(elements))
        until_ns = min((one.call_ns for one in history if one.client == FINAL_CLIENT), default=0)
        # Until the queue was emptied, a missing element may still be in it.
        due = _acknowledged_before(until_ns, enqueues) if is_read else set()
        missing = len(due.difference(elements))
        unanswered = [one for one in dequeues if one.unknown]
        limits = []
        if missing <= len(unanswered):  # each of which may have taken one
            due = set()
            if missing > sum(one.client != FINAL_CLIENT for one in unanswered):
                limits.append(_excused_losses(missing))
        violations = list(self._violations_of_set(enqueues, due, elements))
        if self._promise == "durable":
            return Checked(violations, limits=limits)
        # An element that is lost, repeated or invented would also count as a wrong order.
        result = check(_first_deliveries(accepted) if violations else accepted, QueueModel())
        if failure := result.failure:
            text = f"not linearizable: {failure.blocked}, although the queue held {failure.state}"
            symptom = "a dequeue in the wrong order"
            finding = Notice("not-linearizable", text, symptom=symptom)
            violations.append(Violation(self._promise, symptom, finding))
        return Checked(violations, result.undecided, limits)


def _excused_losses(missing: int) -> Notice:
    text = (
        f"the queue lacked {counted(missing, 'acknowledged value')} at the end, which dequeues "
        "without an answer may have taken while it recovered. Give it a longer `recovery`, or let "
        "dequeue raise Refused if it has not reached the store. `recovery` is an argument of "
        "Store, in seconds, and Refused is in kactors.testing.stores"
    )
    return Notice("queue-losses-excused", text)


def _first_deliveries(history: Sequence[Operation]) -> list[Operation]:
    """Return a queue's history without lost and invented elements, and repeated deliveries."""
    enqueues = {_argument_of(one): one for one in history if _is_enqueue(one)}
    kept: list[Operation] = []
    for dequeue in sorted(filterfalse(_is_enqueue, history), key=lambda one: one.call_ns):
        if dequeue.result is None:
            kept.append(dequeue)
        elif dequeue.result in enqueues:
            kept += [enqueues.pop(dequeue.result), dequeue]
    return kept


def _acknowledged_before(time_ns: int, additions: Mapping[str, Operation]) -> set[str]:
    return {element for element, addition in additions.items() if _answer_ns(addition) < time_ns}


def _answer_ns(operation: Operation) -> float:
    return inf if operation.return_ns is None else operation.return_ns


def _argument_of(operation: Operation) -> Any:
    assert isinstance(operation.action, Call), "these workloads have no other actions"
    return operation.action.argument


def _is_enqueue(operation: Operation) -> bool:
    return _argument_of(operation) is not None


def _as_elements(answer: object) -> tuple[str, ...]:
    """Return the elements of a list that a client has read.

    Raises:
        WrongAnswer: it is no list of strings.
    """
    elements = () if answer is None else answer
    if not isinstance(elements, list | tuple) or not all(isinstance(e, str) for e in elements):
        raise WrongAnswer(f"the read of a list has returned {answer!r}: return a list of strings")
    return tuple(elements)


def events_of(history: Sequence[Operation]) -> list[Event]:
    """Return operations as Jepsen's events; a client does not wait, so each is its own process."""
    moments: list[tuple[float, int, str, Operation]] = []
    for process, operation in enumerate(history):
        moments.append((operation.call_sequence or 0, process, "invoke", operation))
        if operation.error is not None:
            moments.append((operation.call_sequence or 0, process, "fail", operation))
        elif operation.return_sequence is None:
            moments.append((operation.call_sequence or 0, process, "info", operation))
        else:
            moments.append((operation.return_sequence, process, "ok", operation))
    moments.sort(key=lambda moment: moment[0])
    events = []
    for line, (_, process, kind, operation) in enumerate(moments, 1):
        action: Any = operation.action
        has_result = kind == "ok" and action.name != "enqueue"
        value = operation.result if has_result else action.argument
        time_ns = operation.return_ns if kind == "ok" else operation.call_ns
        events.append(Event(line, process, kind, action.name, value, time_ns=time_ns))
    return events


#: The workloads besides the registers, by their names in `kactors.testing.stores.store.WORKLOADS`.
ELEMENT_WORKLOADS: Final = {"appends": Appends, "transactions": Transactions, "queue": Queue}
