"""The clients and the administrator of a store, as programs on their own hosts."""

import time  # noqa: TID251 - clients are programs, which get virtual time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from inspect import isclass
from itertools import count
from threading import Thread  # noqa: TID251 - the threads of programs are simulated
from typing import Any, Final

import attrs

from kactors.actors import World
from kactors.checking import Cas, Operation
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice, without_details
from kactors.faults import At, For, Stop
from kactors.faults.injector import Injector
from kactors.runtime import Random, stream
from kactors.runtime.probes import sometimes
from kactors.runtime.statements import exception_fields
from kactors.search.error_locations import located
from kactors.testing.stores.aims import ACKNOWLEDGEMENT
from kactors.testing.stores.elements import ELEMENT_WORKLOADS
from kactors.testing.stores.failover import Acknowledgement
from kactors.testing.stores.registers import Registers
from kactors.testing.stores.schedule import PAUSE_S, STORM_S, Schedule, Step
from kactors.testing.stores.store import BrokenPromise, Refused, Store
from kactors.testing.stores.workload import Action, Request, Workload, WrongAnswer

RETRY_S: Final = 0.5
#: The leader of a slow store is asked for less often, but still every few seconds.
_POLLING_SLOWDOWN_MAX: Final = 8.0
_BEFORE_WAKING_S: Final = 0.05
#: The lengths of flurries: about a round trip, a replicated write, and a few of these.
_FLURRIES_S: Final = (0.001, 0.003, 0.008)
#: The number of idle connections that a client keeps to each member.
_IDLE_CONNECTIONS: Final = 4
#: Mistakes in a client, which no fault causes.
_MISTAKES: Final = (TypeError, NameError, AttributeError, ImportError)


class Connections:
    """One client's objects of the user's class, each of which serves one request at a time.

    Args:
        connect: makes one for a member.
        chance: decides between old and new ones; without it, an old one is always used.
    """

    def __init__(self, connect: Callable[[str], Any], chance: Random | None = None) -> None:
        self._connect = connect
        self._chance = chance
        self._idle: dict[str, list[Any]] = {}
        self._busy: Counter[str] = Counter()

    @contextmanager
    def to(self, member: str) -> Iterator[Any]:
        """Lend a connection to a member; it is discarded after an error other than `Refused`."""
        idle = self._idle.setdefault(member, [])
        # Old connections are used sparingly while a member hangs, so that some are left for the
        # requests that arrive after its successor has taken over.
        share_of_new = 0.75 if self._busy[member] else 0.125
        wants_new = self._chance is not None and self._chance.chance(share_of_new)
        self._busy[member] += 1
        try:
            connection = idle.pop(0) if idle and not wants_new else self._connect(member)
            try:
                yield connection
            except Refused:
                idle.append(connection)
                raise
            idle.append(connection)
        finally:
            self._busy[member] -= 1
            del idle[:-_IDLE_CONNECTIONS]


class Clients:
    """The random clients and the administrator of a store, and the history of all requests.

    Attributes:
        history: the requests of all clients.
        workload: chooses the requests.
        acknowledger: the member that has most recently acknowledged a write.
        mistake: describes a mistake in the user's client.
        acknowledgements: the acknowledged writes, in the order of their answers.
        broken: the symptom and the finding of each promise that the user's client has found
            broken, by its id.
        last_error: what the user's client has last raised.
        stopping: set to end the random requests.
        succeeded: the calls of ``cas`` and the operations that were carried out, by name.
        methods: those of the user's clients; if a function makes them, known after a request.
        joined: the members that have belonged to the group.
    """

    def __init__(self, world: World, store: Store, schedule: Schedule) -> None:
        self._world = world
        self._store = store
        self._schedule = schedule
        self._members = tuple(store.members)
        self._sequence = count(1)
        self.history: list[Operation] = []
        self.workload: Workload
        if schedule.workload == "registers":
            self.workload = Registers(store, schedule, self._last_change_ns)
        else:
            self.workload = ELEMENT_WORKLOADS[schedule.workload](store, schedule)
        self.mistake = self.last_error = ""
        self.acknowledgements: list[Acknowledgement] = []
        self.broken: dict[str, tuple[str, Notice]] = {}
        self._has_failed = False
        self.stopping = False
        self.succeeded: Counter[str] = Counter()
        self.methods = set(dir(store.client))
        self.acknowledger = self._members[0]
        #: For each stopped member, the reads that wait for it to wake.
        self._late: Counter[str] = Counter()
        self._leader: str | None = None
        self.joined = [member for member in self._members if member not in store.spares]

    @property
    def ended(self) -> bool:
        """True if the run is decided before its end."""
        return bool(self.mistake) or self._has_failed

    def leader(self) -> str:
        """Return the member that has most recently begun to lead, or else acknowledged a write."""
        return self._leader or self.acknowledger

    def start(self, injector: Injector) -> None:
        """Start the clients that send random requests, and the administrator."""
        self._injector = injector
        self._start_ns = self.now_ns()
        for number in range(self._schedule.clients):
            self.start_program(f"client-{number}", self._send_requests)
        self.start_program("administrator", self._administrate)

    def start_program(self, name: str, main: Callable[[str], None]) -> None:
        """Run a function, which gets the name, on a new host of that name."""
        self._world.add_host(name).run_program(partial(main, name), name="client", may_exit=True)

    # -- random requests -----------------------------------------------------------------

    def _send_requests(self, name: str) -> None:
        schedule, workload = self._schedule, self.workload
        chance = stream(schedule.seed, "store", name)
        connections = Connections(self._store.client, stream(schedule.seed, "connections", name))
        numbers = count()

        def send(chance: Random) -> None:
            request = workload.draw(name, next(numbers), chance)
            Thread(target=self._send, args=(name, connections, request)).start()

        if schedule.flurry:
            Thread(target=self._send_flurries, args=(name, send)).start()
        while True:
            time.sleep(chance.uniform(*PAUSE_S) * schedule.slowdown * schedule.burst)
            if self._is_silent:
                return
            for _ in range(schedule.burst):
                send(chance)

    def _send_flurries(self, name: str, send: Callable[[Random], None]) -> None:
        """Send requests just before each fault, which would otherwise strike an idle store."""
        schedule = self._schedule
        starts = [fault.start.seconds for fault in schedule.plan if isinstance(fault.start, At)]
        for start_s in dict.fromkeys(starts):
            # A flurry stays the same if other faults are removed.
            chance = stream(schedule.seed, "flurry", name, str(start_s))
            length_s = chance.choice(_FLURRIES_S)
            for at_s in sorted(
                start_s - length_s * chance.random() for _ in range(schedule.flurry)
            ):
                time.sleep(max(0.0, at_s - self._seconds()))
                if self._is_silent:
                    return
                send(chance)

    @property
    def _is_silent(self) -> bool:
        idle_from = self._schedule.idle_from
        is_idle = idle_from is not None and self._seconds() >= idle_from
        return self.stopping or self.ended or is_idle

    def _send(self, name: str, connections: Connections, request: Request) -> None:
        """Send a request to one member after the other, until one does not refuse it."""
        first, action = request
        workload, late_reads = self.workload, self._schedule.late_reads
        for member in self.beginning_with(first):  # those that only follow may refuse
            left_s = self._seconds_until_waking(member) if late_reads else 0.0
            if is_late := left_s > 0:
                if not workload.is_read(action) or self._late[member] >= late_reads:
                    continue
                self._late[member] += 1
                time.sleep(max(0.0, left_s - _BEFORE_WAKING_S))
                action = workload.late_read(action)
            done = self.execute(name, connections, member, action)
            if is_late:
                self._late[member] -= 1
            if done.error is None:
                return
        workload.give_up(action)

    def _last_change_ns(self) -> int:
        """Return when a fault has most recently begun or ended."""
        return max((span.ended_ns or span.began_ns for span in self._injector.spans()), default=0)

    def _seconds_until_waking(self, member: str) -> float:
        """Return for how long a member is still stopped; 0 if it is not."""
        ends_s = [
            min(self._schedule.seconds, (span.began_ns - self._start_ns + end.ns) / 1e9)
            for span in self._injector.spans()
            if isinstance(span.fault, Stop) and span.fault.host == member
            if isinstance(end := span.fault.end, For)
        ]
        return max(0.0, max(ends_s, default=0.0) - self._seconds())

    def execute(
        self, name: str, connections: Connections, member: str, action: Action
    ) -> Operation:
        """Execute an action; return it as it stands in the history."""
        workload, index = self.workload, len(self.history)
        operation = Operation(
            client=name,
            action=action,
            call_ns=self.now_ns(),
            return_ns=None,
            call_sequence=next(self._sequence),
        )
        self.history.append(operation)
        with self.errors_noted(name):
            try:
                with connections.to(member) as connection:
                    self.methods.update(dir(connection))
                    result = workload.perform(connection, action)
            except Refused as refusal:
                operation = attrs.evolve(operation, error=str(refusal) or "refused")
                raise
            operation = attrs.evolve(
                operation,
                result=result,
                return_ns=self.now_ns(),
                return_sequence=next(self._sequence),
            )
        self.history[index] = operation
        if operation.unknown:
            workload.note_no_answer(action)
        if operation.return_ns is not None:
            workload.note(operation)
            if isinstance(action, Cas):
                self.succeeded["cas"] += 1
            if workload.is_write(operation):
                self.acknowledger = member
                times = operation.call_ns, operation.return_ns
                self.acknowledgements.append(Acknowledgement(*times, member, self._leader))
                sometimes(ACKNOWLEDGEMENT)
        return operation

    @contextmanager
    def errors_noted(self, name: str) -> Iterator[None]:
        """Record and suppress whatever the user's client raises."""
        try:
            yield
        except Refused as refusal:
            self.last_error = str(refusal) or "refused"
        except BrokenPromise as problem:
            finding = Notice("promise-broken", f"{name}: {problem}", **exception_fields(problem))
            self.broken.setdefault(finding.id, (without_details(str(problem)), finding))
            self._has_failed |= not Acceptance.of(self._schedule.accepted).accepts(finding)
            self.last_error = str(problem)
        except WrongAnswer as problem:
            self.mistake = f"client: {problem}"
        except _MISTAKES as problem:
            self.mistake = f"client: {type(problem).__name__}: {located(problem)}"
        except Exception as problem:  # noqa: BLE001 - a client may raise what it likes
            self.last_error = f"{type(problem).__name__}: {located(problem)}"

    # -- the administrator ---------------------------------------------------------------

    def _administrate(self, name: str) -> None:
        if "is_leader" in self.methods or not isclass(self._store.client):
            for member in self._members:
                Thread(target=self._watch_leadership, args=(name, member)).start()
        for step in self._schedule.steps:
            time.sleep(max(0.0, step.at - self._seconds()))
            if not self.stopping:
                Thread(target=self._take_step, args=(name, step)).start()

    def _watch_leadership(self, name: str, member: str) -> None:
        connections = Connections(self._store.client)
        has_led = False
        slowdown = min(
            self._schedule.slowdown, self._schedule.seconds / STORM_S, _POLLING_SLOWDOWN_MAX
        )
        while not self.stopping:
            if "is_leader" in self.methods:
                with self.errors_noted(name), connections.to(member) as client:
                    leads = client.is_leader()
                    if leads and not has_led:  # a deposed leader may go on saying so
                        self._leader = member
                    has_led = leads
            time.sleep(RETRY_S * max(1.0, slowdown))

    def _take_step(self, name: str, step: Step) -> None:
        is_local = step.operation == "snapshot"
        with self.errors_noted(name):
            for member in (step.member,) if is_local else self.beginning_with(step.ask):
                try:
                    method = getattr(self._store.client(member), step.operation)
                    method(*(() if is_local else (step.member,)))
                except Refused:
                    continue
                self.succeeded[step.operation] += 1
                if step.operation.startswith("add_") and step.member not in self.joined:
                    self.joined.append(step.member)
                return

    def beginning_with(self, first: str) -> tuple[str, ...]:
        """Return all members, in their order from one of them on."""
        index = self._members.index(first)
        return self._members[index:] + self._members[:index]

    def now_ns(self) -> int:
        """Return the true time."""
        return self._world.simulation.kernel.now_ns

    def _seconds(self) -> float:
        """Return the time since the clients have started."""
        return (self.now_ns() - self._start_ns) / 1e9
