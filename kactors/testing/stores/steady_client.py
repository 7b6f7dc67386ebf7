"""The client that repeats its requests until they are answered, before and after the faults."""

import time  # noqa: TID251 - clients are programs, which get virtual time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import count, cycle
from math import inf
from typing import Any, Final

from kactors.checking import Get
from kactors.runtime.clock import NANOSECONDS
from kactors.testing.stores.clients import RETRY_S, Clients, Connections
from kactors.testing.stores.schedule import Schedule
from kactors.testing.stores.store import Store
from kactors.testing.stores.workload import FINAL_CLIENT, Action

_FIRST_CLIENT: Final = "writer-0"
#: The number of writes while a store ages.
_WRITES_OF_AGE: Final = 10
_AWAITED_READS: Final = ("recovery", "no member has answered reads")


class SteadyClient:
    """Prepares a store for the random clients, and checks its recovery.

    Attributes:
        is_set_up: whether the store's ``setup`` has succeeded, if it has one.
        ready_ns: when the first write was acknowledged; None before that.
        is_prepared: whether the random clients can begin.
        awaited: the kind and description of what the final client still waits for, if anything.
        deadline_ns: the time by which that has to happen.
        has_read_all: whether the final reads of the workload were answered.
        last_errors: why it is still waiting.
    """

    def __init__(self, clients: Clients, store: Store, schedule: Schedule) -> None:
        self._clients = clients
        self._store = store
        self._schedule = schedule
        self._members = tuple(store.members)
        self._answerer = self._members[0]
        self._connections = Connections(store.client)
        #: Members that have failed to answer, and get no turn of their own.
        self._silent: set[str] = set()
        #: Members that are asked last, because they may answer with old data for ever.
        self._outsiders: set[str] = set()
        self.is_set_up = store.setup is None
        self.ready_ns: int | None = None
        self.is_prepared = False
        self.has_read_all = False
        self.awaited: tuple[str, str] | None = _AWAITED_READS
        self.deadline_ns = 0
        self.last_errors = ""

    @property
    def lack_of_preparation(self) -> str:
        """Why the random clients cannot begin."""
        if self.ready_ns is None:
            return "no member has accepted a first write"
        return "the store has stopped accepting writes before the first fault"

    def start_preparation(self) -> None:
        """Start to set the store up, to wait for its first write, and to let it age."""
        self._clients.start_program(_FIRST_CLIENT, self._prepare)

    def start_final_check(self, damaged: tuple[str, ...], seconds: float) -> None:
        """Start to check the recovery within a time; ``damaged`` members need not catch up."""
        self.deadline_ns = self._clients.now_ns() + round(seconds * NANOSECONDS)
        self._clients.start_program(FINAL_CLIENT, partial(self._check_recovery, damaged=damaged))

    # -- before the faults ---------------------------------------------------------------

    def _prepare(self, name: str) -> None:
        members = cycle(member for member in self._members if member not in self._store.spares)
        while not self.is_set_up and self._store.setup is not None:
            member = next(members)
            with self._clients.errors_noted(name):
                self._store.setup(member)
                self.is_set_up = True
            if not self.is_set_up:
                self.last_errors = f"{self._clients.last_error} from {member}"
                time.sleep(RETRY_S)
        values = (f"{name}.{number}" for number in count())
        self._write(name, values)
        self.ready_ns = self._clients.now_ns()
        for _ in range(_WRITES_OF_AGE if self._schedule.age else 0):
            time.sleep(self._schedule.age / _WRITES_OF_AGE)
            self._write(name, values)
        self.is_prepared = not self._clients.ended

    def _write(self, name: str, values: Iterator[str], until_ns: float = inf) -> None:
        writes = self._clients.workload.separate_writes(values)
        self._repeat_until_answered(name, lambda: next(writes), until_ns)

    # -- after the faults ----------------------------------------------------------------

    def _check_recovery(self, name: str, damaged: tuple[str, ...]) -> None:
        """Read all data, wait for all members, and write."""
        clients, schedule = self._clients, self._schedule
        # A removal with an unknown outcome can take effect at any later time.
        removed = [step.member for step in schedule.steps if step.operation == "remove"]
        members = [member for member in clients.joined if member not in (*removed, *damaged)]
        self._silent = set()
        self._connections = Connections(self._store.client)  # the earlier ones have another host
        has_waited = self._store.promise == "durable"  # before this client began
        if has_waited:
            self._outsiders = set(self._members).difference(members)
        new_values = (f"{name}.{number}" for number in count())
        if clients.workload.reads_take_data:
            # Each read without an answer would excuse a loss, so a write waits for the store.
            # It gets only half of the time, because a full queue takes none.
            self._write(name, new_values, until_ns=(clients.now_ns() + self.deadline_ns) / 2)
        values = self._read_all(name, members)
        if "read_local" in clients.methods:
            for member in members:
                self._wait_until_caught_up(name, member, values)
        if not has_waited and not clients.ended and clients.workload.lacks_writes(clients.history):
            self._read_again(name, members)
        self.awaited = ("writes", "reads are answered, but no member has accepted a write")
        self._write(name, new_values)
        self.awaited = None

    def _read_all(self, name: str, members: list[str]) -> dict[Get, Any]:
        """Return the value of each register. Members take turns, as only one may lack data."""
        clients, values = self._clients, {}
        reads = clients.workload.final_reads()
        first = next(reads)
        values[first] = self._repeat_until_answered(name, lambda: first)
        turns = cycle(members)

        def read(action: Action) -> Any:
            if (member := next(turns, self._answerer)) not in self._silent:
                self._answerer = member
            with self._off_the_clock():
                return self._repeat_until_answered(name, lambda: action)

        values.update({action: read(action) for action in reads})
        self.has_read_all = not clients.ended
        return {action: value for action, value in values.items() if isinstance(action, Get)}

    def _read_again(self, name: str, members: list[str]) -> None:
        """Tell lost writes from stale reads, which end once the members had time to agree."""
        self.awaited = _AWAITED_READS
        self._silent = set()
        self._outsiders = set(self._members).difference(members)
        with self._off_the_clock():
            time.sleep(self._schedule.recovery_of(self._store) / 2)
            self._read_all(name, members)

    def _wait_until_caught_up(self, name: str, member: str, values: dict[Get, Any]) -> None:
        self.awaited = ("catch-up", f"{member} has not caught up with the others")
        for read, value in values.items():
            expected = value
            while not self._clients.ended and not self._has_locally(name, member, read, expected):
                time.sleep(RETRY_S)
                # Read anew, because a write with an unknown outcome may still happen.
                expected = self._repeat_until_answered(name, partial(Get, read.key))

    def _has_locally(self, name: str, member: str, read: Get, expected: object) -> bool:
        began_ns = self._clients.now_ns()
        with self._clients.errors_noted(name), self._connections.to(member) as connection:
            if (value := connection.read_local(read.key)) == expected:
                self.deadline_ns += self._clients.now_ns() - began_ns
                return True
            self._clients.last_error = f"{read.key!r} is {value!r}, and not {expected!r}"
        self.last_errors = self._clients.last_error
        return False

    @contextmanager
    def _off_the_clock(self) -> Iterator[None]:
        """Give a read a deadline of its own, so that the number of keys decides no verdict."""
        left_ns = self.deadline_ns - self._clients.now_ns()
        recovery_s = self._schedule.recovery_of(self._store)
        self.deadline_ns = self._clients.now_ns() + round(recovery_s * NANOSECONDS)
        yield
        self.deadline_ns = self._clients.now_ns() + left_ns

    def _repeat_until_answered(
        self, name: str, make_action: Callable[[], Action], until_ns: float = inf
    ) -> Any:
        """Ask one member after the other; return the first answer, or None after ``until_ns``."""
        clients, errors = self._clients, {}
        # Not from the first member each time: if that was removed, it may hang until a timeout.
        members = clients.beginning_with(self._answerer)
        for member in cycle(sorted(members, key=lambda member: member in self._outsiders)):
            done = clients.execute(name, self._connections, member, make_action())
            if done.return_ns is not None or clients.ended:
                self._answerer = member
                break
            self._silent.add(member)
            # A client may remember its server, so the next try begins afresh.
            self._connections = Connections(self._store.client)
            errors[member] = f"{clients.last_error} from {member}"
            self.last_errors = ", ".join(errors.values())
            # Otherwise the followers' refusals would use up the time for the recovery.
            time.sleep(RETRY_S if member == self._members[-1] else 0.0)
            if clients.now_ns() >= until_ns:
                break
        return done.result
