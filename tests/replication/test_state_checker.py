"""A simulation finds mistakes in a state machine by comparing replicas, and spares correct ones."""

import dataclasses
import heapq
import itertools
import json
import logging
import pickle
import random  # noqa: TID251 - a planted mistake
import sqlite3
import threading  # noqa: TID251 - only for a lock
import time  # noqa: TID251 - a planted mistake
import uuid  # noqa: TID251 - a planted mistake
import weakref
from collections import defaultdict, deque
from typing import Any

import pytest

from kactors.errors import UntestedWarning
from kactors.replication import ReplicaConfig, ReplicasDiffer
from kactors.runtime import current_time
from tests.programs.running import status_of
from tests.replication.group import HOSTS, Group, Journal


class Queue:
    """A correct queue of jobs, in which each subclass plants one mistake."""

    def __init__(self) -> None:
        self.count = 0
        self.jobs: dict[int, Any] = {}

    def apply(self, command: Any) -> Any:
        self.count += 1
        self.jobs[self.count] = self.job(command)
        return self.count

    def job(self, command: Any) -> Any:
        return command

    def query(self, _: object) -> Any:
        return len(self.jobs)

    def snapshot(self) -> Any:
        return self.count, self.jobs

    def restore(self, snapshot: Any) -> None:
        self.count, self.jobs = snapshot


class ReadsTheClock(Queue):
    """Notes when a job has come."""

    def job(self, command: Any) -> Any:
        return {"text": command, "at": current_time()}


class ReadsTheDate(Queue):
    """Notes the day, on which all replicas agree."""

    def job(self, command: Any) -> Any:
        return time.strftime("%F")


class Lease:
    """An object of a plain class."""

    def acquire(self) -> "Lease":
        self.token = uuid.uuid4()
        return self


class DrawsIds(Queue):
    """Keeps random IDs in objects that its snapshot translates."""

    def job(self, command: Any) -> Any:
        return Lease().acquire()

    def snapshot(self) -> Any:
        return [lease.token for lease in self.jobs.values()]

    def restore(self, snapshot: Any) -> None:
        for token in snapshot:
            self.count += 1
            self.jobs[self.count] = Lease()
            self.jobs[self.count].token = token


class DrawsNumbers(Queue):
    """Gives each job a random token."""

    def job(self, command: Any) -> Any:
        return [command, random.random()]


class SharesItsClassAttribute(Queue):
    """Takes numbers from a counter that all instances of a process share."""

    numbers = itertools.count()

    def job(self, command: Any) -> Any:
        return next(self.numbers)


class RestoreForgets(Queue):
    """Does not restore the counter."""

    def restore(self, snapshot: Any) -> None:
        _, self.jobs = snapshot


class SnapshotForgets(Queue):
    """Neither saves nor restores the counter."""

    def snapshot(self) -> Any:
        return self.jobs

    def restore(self, snapshot: Any) -> None:
        self.jobs = snapshot


class ForgetsWhatOnlyQueriesRead(Queue):
    """Does not save the latest command, which only a query returns."""

    latest = None

    def job(self, command: Any) -> Any:
        self.latest = command

    def query(self, _: object) -> Any:
        return self.latest


class RestoresAnotherType(Queue):
    """Saves its jobs as JSON, which turns their numbers into texts."""

    def snapshot(self) -> Any:
        return json.dumps([self.count, self.jobs])

    def restore(self, snapshot: Any) -> None:
        self.count, self.jobs = json.loads(snapshot)

    def apply(self, command: Any) -> Any:
        self.jobs.pop(self.count, None)
        return super().apply(command)


class RestoreFails(Queue):
    """Cannot restore any job."""

    def restore(self, snapshot: Any) -> None:
        self.count, () = snapshot


class QueryChangesTheState(Queue):
    """Removes the job that a query returns."""

    def query(self, _: object) -> Any:
        return self.jobs.popitem()


class ResultReadsTheClock(Queue):
    """Keeps a correct state, but answers with the time."""

    def apply(self, command: Any) -> Any:
        return super().apply(command), current_time()


class Shuffles(Journal):
    """Keeps the right lines in a wrong order."""

    def apply(self, command: Any) -> None:
        self.lines += [f"{command} {number}" for number in range(12)]
        random.shuffle(self.lines)


class CannotBeSaved(Queue):
    """Gains a part that no snapshot can hold."""

    def job(self, command: Any) -> Any:
        return defaultdict(list)


class CannotBeSavedAtFirst(Queue):
    """Begins with a part that no snapshot can hold."""

    def __init__(self) -> None:
        self.count, self.jobs = 0, defaultdict(list)


class BeginsWithTheTime(Queue):
    """Notes when it was made, on which hosts that start together agree."""

    def __init__(self) -> None:
        self.count, self.jobs = 0, {0: time.time()}


class RestoreLosesTheBound(Journal):
    """Keeps two lines, until it is restored."""

    def __init__(self) -> None:
        self.lines: Any = deque(maxlen=2)

    def restore(self, snapshot: Any) -> None:
        self.lines = deque(snapshot)


class SnapshotDrains(Journal):
    """Gives its lines away."""

    def snapshot(self) -> Any:
        lines, self.lines = self.lines, []
        return lines


class QueryForgetsTheBuffer(Journal):
    """Shows a line only after a snapshot."""

    buffer: tuple[Any, ...] = ()

    def apply(self, command: Any) -> None:
        self.buffer += (command,)

    def snapshot(self) -> Any:
        self.lines, self.buffer = [*self.lines, *self.buffer], ()
        return self.lines


class ShufflesItsResult(Queue):
    """Answers in a random order."""

    def apply(self, command: Any) -> Any:
        return tuple(random.sample(range(9), 9))


class RestoreReverses(Queue):
    """Loses the order of its jobs, which a query shows."""

    def query(self, _: object) -> Any:
        return list(self.jobs)

    def restore(self, snapshot: Any) -> None:
        self.count, self.jobs = snapshot[0], dict(reversed(snapshot[1].items()))


class RestoreReversesBesideASet(RestoreReverses):
    """Has a set, but one that is too small to explain another order."""

    def __init__(self) -> None:
        super().__init__()
        self.owners = {"admin"}


def exercise(machine: Any, commands: int = 3, **options: Any) -> Group:
    """Send some commands and a query to a group with the default settings and without faults."""
    group = Group(machine=machine, config=ReplicaConfig(), **options)
    for number in range(commands):
        group.apply(f"job {number}")
    group.query()
    group.world.run_for(2)
    return group


@pytest.mark.slow
@pytest.mark.parametrize(
    ("machine", "text"),
    [
        (
            ReadsTheClock,
            r"position 4 .* command 'job 0': self.jobs\[1\]\['at'\] is \d.* on \w",
        ),
        (ReadsTheDate, r"self.jobs\[1\] is '\d+-.* such as a clock"),
        (DrawsIds, r"self.jobs\[1\].token is \w+-"),
        (DrawsNumbers, r"self.jobs\[1\]\[1\] is 0\."),
        (SharesItsClassAttribute, r"self.jobs\[1\] is \d+"),
        (RestoreForgets, r"self.count is 1 on \w, but 0 on a replica that was restored"),
        (SnapshotForgets, r"command 'job 1': snapshot\(\)\[1\] .* snapshot or restore leaves out"),
        (
            ForgetsWhatOnlyQueriesRead,
            r"query None: the result is 'job 2' on \w, but None",
        ),
        (RestoresAnotherType, "on a replica that was restored"),
        (RestoreFails, r"restore cannot take the snapshot of \w: ValueError"),
        (QueryChangesTheState, r"after the query None: self.jobs\[3\] is absent"),
        (ResultReadsTheClock, r"the result\[\d\] is \d"),
        (Shuffles, r"self.lines\[\d+\] is 'job 0 "),
        (CannotBeSaved, "cannot be saved at position 4 .* a defaultdict cannot be encoded"),
        (CannotBeSavedAtFirst, "snapshot has failed: .* a defaultdict cannot be encoded"),
        (BeginsWithTheTime, r"position 1 .* self.jobs\[0\] is .* never restored.* __init__"),
        (RestoreLosesTheBound, r"command 'job 2': self.lines\[0\] .* never restored"),
        (SnapshotDrains, "when it is called again. snapshot must not change the state"),
        (QueryForgetsTheBuffer, r"the result\[0\] is 'job 0' .* never saved or restored"),
        (ShufflesItsResult, r"the result\[\d\] is \d"),
        (RestoreReverses, r"query None: the result\[0\] is 1 on \w, but 3"),
        (RestoreReversesBesideASet, r"query None: the result\[0\] is 1 on \w, but 3"),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_a_planted_mistake_is_found_by_the_comparison_alone(machine: type, text: str) -> None:
    with pytest.raises(ReplicasDiffer, match=text):
        exercise(machine)


def test_a_single_replica_is_compared_with_its_earlier_life() -> None:
    setting: list[str] = []

    class ReadsAGlobal(Queue):
        def job(self, command: Any) -> Any:
            return len(setting)

    group = exercise(ReadsAGlobal, hosts=("a",))
    group.world.crash("a")
    setting.append("changed")
    group.restart("a")
    with pytest.raises(ReplicasDiffer, match="when it was at this position before"):
        group.query()


def test_a_large_state_is_compared_less_often_but_also_at_the_end() -> None:
    snapshots = itertools.count()

    class Large(Queue):
        def job(self, command: Any) -> Any:
            return current_time() if command == "job 40" else bytes(100_000 * (self.count == 1))

        def snapshot(self) -> Any:
            next(snapshots)
            return super().snapshot()

    with pytest.raises(ReplicasDiffer, match=r"self.jobs\[41\]"):
        exercise(Large, commands=41)
    assert next(snapshots) < 41


def test_a_failed_assertion_on_a_follower_fails_the_test() -> None:
    class Checked(Queue):
        def job(self, command: Any) -> Any:
            assert self is not group.replicas[follower].machine, "an invariant"

    group = Group(machine=Checked)
    follower = next(host for host in HOSTS if host != group.leader())
    with pytest.raises(AssertionError, match="an invariant"):
        group.apply("job"), group.world.run_for(1)


class Untidy:
    """A correct state machine whose snapshots and attributes differ between equal states."""

    def __init__(self) -> None:
        self.members: set[int] = set()
        self.heap: list[int] = []
        self.total: float = 0
        self.recent: deque[int] = deque(maxlen=3)
        self.cache: dict[object, int] = {}
        self.created = current_time()
        self.lock, self.logger = threading.Lock(), logging.getLogger("untidy")

    def apply(self, command: Any) -> Any:
        number = 64 * (20 - len(self.heap))  # they collide, so the set's order shows its history
        self.members.add(number)
        heapq.heappush(self.heap, number)
        self.recent.append(number)
        self.total += 1
        return list(self.members)

    def query(self, key: object) -> Any:
        return self.cache.setdefault(key, len(self.members)), random.randrange(2)

    def snapshot(self) -> Any:
        with self.lock:
            return list(self.members), sorted(self.heap), self.total, self.recent, float("nan")

    def restore(self, snapshot: Any) -> None:
        members, self.heap, total, self.recent, _ = snapshot
        self.members, self.total = {*sorted(members)}, float(total)


class Pickled:
    """A correct state machine whose snapshot is a pickle of objects of a plain class."""

    def __init__(self) -> None:
        self.queues: dict[str, Queue] = {"first": Queue()}
        self.names: set[int] = set()
        self.created = current_time()

    def apply(self, command: Any) -> Any:
        self.names.add(-64 * len(self.names))
        return self.queues["first"].apply("first")

    def query(self, _: object) -> None: ...

    def snapshot(self) -> Any:
        return pickle.dumps(self.parts())

    def parts(self) -> Any:
        return self.queues, self.names

    def restore(self, snapshot: Any) -> None:
        self.queues, self.names = pickle.loads(snapshot)


@dataclasses.dataclass(slots=True)
class Slotted:
    """A correct state machine that hands itself to a function, and joins a set into a text."""

    names: set[int] = dataclasses.field(default_factory=set)

    def apply(self, command: Any) -> None:
        self.names.add(64 * len(self.names))

    def query(self, _: object) -> None: ...

    def snapshot(self) -> Any:
        return json.dumps(dataclasses.asdict(self), default=list)

    def restore(self, snapshot: Any) -> None:
        self.names = {*sorted(json.loads(snapshot)["names"], reverse=True)}


class EmptiesItsSet(Slotted):
    """A correct state machine whose result has the order of a set that is gone by then."""

    def apply(self, command: Any) -> Any:
        if len(self.names) < 4:
            return super().apply(command)
        names, self.names = self.names, set()
        return tuple(names)


class Database:
    """A correct state machine whose snapshot shows whether it was ever restored."""

    def __init__(self) -> None:
        self.db = sqlite3.connect(":memory:", isolation_level=None)
        self.db.execute("create table jobs(text)")
        weakref.finalize(self, self.db.close)

    def apply(self, command: Any) -> None:
        self.db.execute("insert into jobs values(?)", [command])

    def query(self, _: object) -> Any:
        return self.db.execute("select * from jobs").fetchall()

    def snapshot(self) -> Any:
        return self.db.serialize()

    def restore(self, snapshot: Any) -> None:
        self.db.deserialize(snapshot)


@pytest.mark.slow
@pytest.mark.parametrize("machine", [Queue, Untidy, Pickled, Slotted, EmptiesItsSet, Database])
def test_equal_states_are_not_called_different(machine: type) -> None:
    group = Group(machine=machine)
    for host in HOSTS:
        for _ in range(5):
            group.apply("job")
            group.query()
        group.world.crash(host)
        group.restart(host)
    group.world.run_for(5)


class Reshaped(Queue):
    """A later version of the queue, with another snapshot and another result."""

    def apply(self, command: Any) -> Any:
        return {"id": super().apply(command)}

    def snapshot(self) -> Any:
        return {"count": self.count, "jobs": self.jobs}

    def restore(self, snapshot: Any) -> None:
        self.count, self.jobs = snapshot.values() if isinstance(snapshot, dict) else snapshot


def test_a_rolling_upgrade_may_change_the_shape_of_the_snapshot() -> None:
    group = Group(machine=Queue)
    for host in HOSTS:
        group.apply("job")
        group.world.crash(host)
        group.machines[host] = Reshaped
        group.restart(host)
    assert group.apply("job") == {"id": 4}


def test_a_state_that_cannot_be_compared_is_reported() -> None:
    class Nested(Untidy):
        def __init__(self) -> None:
            super().__init__()
            self.chain: Any = None
            for _ in range(2000):
                self.chain = [self.chain]

        def snapshot(self) -> Any:
            return super().snapshot() if self.chain else None

    with pytest.warns(UntestedWarning, match="no longer compared .* it is too deeply nested"):
        exercise(Nested)


@pytest.mark.reports("state-not-compared")
def test_a_factory_that_makes_no_new_machine_is_reported() -> None:
    machine = Queue()
    with pytest.warns(
        UntestedWarning, match="its factory must make a new one at each call, so pass the class"
    ) as caught:
        exercise(lambda: machine, hosts=("a",))
    assert status_of(caught) == 0
