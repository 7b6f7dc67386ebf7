"""The clients and the administrator of a store, as programs on their own hosts."""

import time  # noqa: TID251 - clients are programs, which get virtual time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from inspect import isclass
from itertools import count, cycle
from threading import Thread  # noqa: TID251 - the threads of programs are simulated
from typing import Any, Final

import attrs

from kactors.actors import World
from kactors.checking import Cas, Get, Operation, Put
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice, without_details
from kactors.faults import For, Stop
from kactors.faults.injector import Injector
from kactors.runtime import Random, stream
from kactors.runtime.statements import exception_fields
from kactors.search.user_code import located
from kactors.testing.stores.failover import Acknowledgement
from kactors.testing.stores.schedule import Schedule, Step
from kactors.testing.stores.store import BrokenPromise, Refused, Store

Action = Get | Put | Cas

#: The client that checks the recovery.
FINAL_CLIENT: Final = "reader-0"
_KEYS: Final = ("x", "y")
#: Bounds of the pause between two requests of a client, in seconds.
PAUSE_S: Final = (0.02, 0.4)
_RETRY_S: Final = 0.5
_BEFORE_WAKING_S: Final = 0.05
#: The number of idle connections that a client keeps to each member.
_IDLE_CONNECTIONS: Final = 4
#: Mistakes in a client, which no fault causes.
_MISTAKES: Final = (TypeError, NameError, AttributeError, ImportError)


class _Connections:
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
    """All programs that talk to a store, with their common history.

    Attributes:
        history: the reads and writes.
        acknowledger: the member that has most recently acknowledged a write.
        mistake: describes a mistake in the user's client.
        acknowledgements: the acknowledged writes, in the order of their answers.
        broken: the symptom and the finding of each promise that the user's client has found
            broken, by its id.
        last_errors: why the final client is still waiting.
        stopping: set to end the random requests.
        awaited: the kind and description of what the final client still waits for, if anything.
        succeeded: the calls of ``cas`` and the operations that were carried out, by name.
        methods: those of the user's clients; if a function makes them, known after a request.
    """

    def __init__(self, world: World, store: Store, schedule: Schedule) -> None:
        self._sequence = count(1)
        self.history: list[Operation] = []
        self.mistake = ""
        self.acknowledgements: list[Acknowledgement] = []
        self.broken: dict[str, tuple[str, Notice]] = {}
        self._has_failed = False
        self.last_errors = self._last_error = ""
        self.stopping = False
        self.awaited: tuple[str, str] | None = ("recovery", "no member has answered reads")
        self.succeeded: Counter[str] = Counter()
        self.methods = set(dir(store.client))
        self._world = world
        self._store = store
        self._schedule = schedule
        self._members = tuple(store.members)
        self._start_ns = self._now_ns()
        self.acknowledger = self._answerer = self._members[0]
        #: For each stopped member, the reads that wait for it to wake.
        self._late: Counter[str] = Counter()
        self._leader: str | None = None
        self._joined = [member for member in self._members if member not in store.spares]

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
        for number in range(self._schedule.clients):
            self._start_program(f"client-{number}", self._send_requests)
        if self._schedule.open_loop:
            self._start_program("administrator", self._administrate)

    def start_final_client(self, damaged: tuple[str, ...]) -> None:
        """Start the client that checks the recovery; ``damaged`` members need not catch up."""
        self._start_program(FINAL_CLIENT, partial(self._check_recovery, damaged=damaged))

    def _start_program(self, name: str, main: Callable[[str], None]) -> None:
        self._world.add_host(name).run_program(partial(main, name), name="client", may_exit=True)

    # -- random requests -----------------------------------------------------------------

    def _send_requests(self, name: str) -> None:
        schedule = self._schedule
        chance = stream(schedule.seed, "store", name)
        choice = stream(schedule.seed, "connections", name) if schedule.open_loop else None
        connections = _Connections(self._store.client, choice)
        seen: dict[str | bytes, Any] = dict.fromkeys(_KEYS)

        def request(first: str, action: Action) -> None:
            for member in self._beginning_with(first):  # those that only follow may refuse
                left_s = self._seconds_until_waking(member) if schedule.late_reads else 0.0
                if is_late := left_s > 0:
                    if not isinstance(action, Get) or self._late[member] >= schedule.late_reads:
                        continue
                    self._late[member] += 1
                    time.sleep(max(0.0, left_s - _BEFORE_WAKING_S))
                done = self._execute(name, connections, member, action)
                self._late[member] -= is_late
                if done.error is None:
                    if done.return_ns is not None and isinstance(action, Get):
                        seen[action.key] = done.result
                    return

        for number in count():
            time.sleep(chance.uniform(*PAUSE_S))
            is_idle = schedule.idle_from is not None and self._seconds() >= schedule.idle_from
            if self.stopping or self.ended or is_idle:
                return
            key, member = chance.choice(_KEYS), chance.choice(self._members)
            kind, value = chance.below(5), f"{name}.{number}"
            action: Action = Get(key) if kind < 2 else Put(key, value)
            if kind == 4 and seen[key] is not None:
                action = Cas(key, seen[key], value)
            if schedule.open_loop:
                Thread(target=request, args=(member, action)).start()
            else:
                request(member, action)

    def _seconds_until_waking(self, member: str) -> float:
        """Return for how long a member is still stopped; 0 if it is not."""
        ends_s = [
            min(self._schedule.seconds, (span.began_ns - self._start_ns + end.ns) / 1e9)
            for span in self._injector.spans()
            if isinstance(span.fault, Stop) and span.fault.host == member
            if isinstance(end := span.fault.end, For)
        ]
        return max(0.0, max(ends_s, default=0.0) - self._seconds())

    def _execute(
        self, name: str, connections: _Connections, member: str, action: Action
    ) -> Operation:
        """Execute an action; return it as it stands in the history."""
        index = len(self.history)
        self.history.append(
            Operation(
                client=name,
                action=action,
                call_ns=self._now_ns(),
                return_ns=None,
                call_sequence=next(self._sequence),
            )
        )

        def note(**changes: Any) -> None:
            self.history[index] = attrs.evolve(self.history[index], **changes)

        with self._errors_noted(name):
            try:
                with connections.to(member) as client:
                    self.methods.update(dir(client))
                    if isinstance(action, Cas) and not hasattr(client, "cas"):
                        action = Put(action.key, action.new)
                        note(action=action)
                    result = _perform(client, action)
                    note(
                        result=result,
                        return_ns=self._now_ns(),
                        return_sequence=next(self._sequence),
                    )
            except Refused as refusal:
                note(error=str(refusal) or "refused")
                raise
            if not isinstance(action, Get):
                self.acknowledger = member
                times = self.history[index].call_ns, self._now_ns()
                self.acknowledgements.append(Acknowledgement(*times, member, self._leader))
            self.succeeded["cas"] += isinstance(action, Cas)
        return self.history[index]

    @contextmanager
    def _errors_noted(self, name: str) -> Iterator[None]:
        """Record and suppress whatever the user's client raises."""
        try:
            yield
        except Refused as refusal:
            self._last_error = str(refusal) or "refused"
        except BrokenPromise as problem:
            finding = Notice("promise-broken", f"{name}: {problem}", **exception_fields(problem))
            self.broken.setdefault(finding.id, (without_details(str(problem)), finding))
            self._has_failed |= not Acceptance.of(self._schedule.accepted).accepts(finding)
            self._last_error = str(problem)
        except _MISTAKES as problem:
            self.mistake = f"client: {type(problem).__name__}: {located(problem)}"
        except Exception as problem:  # noqa: BLE001 - a client may raise what it likes
            self._last_error = f"{type(problem).__name__}: {located(problem)}"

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
        connections = _Connections(self._store.client)
        has_led = False
        while not self.stopping:
            if "is_leader" in self.methods:
                with self._errors_noted(name), connections.to(member) as client:
                    leads = client.is_leader()
                    if leads and not has_led:  # a deposed leader may go on saying so
                        self._leader = member
                    has_led = leads
            time.sleep(_RETRY_S)

    def _take_step(self, name: str, step: Step) -> None:
        is_local = step.operation == "snapshot"
        with self._errors_noted(name):
            for member in (step.member,) if is_local else self._beginning_with(step.ask):
                try:
                    method = getattr(self._store.client(member), step.operation)
                    method(*(() if is_local else (step.member,)))
                except Refused:
                    continue
                self.succeeded[step.operation] += 1
                if step.operation.startswith("add_") and step.member not in self._joined:
                    self._joined.append(step.member)
                return

    # -- after the faults ----------------------------------------------------------------

    def _check_recovery(self, name: str, damaged: tuple[str, ...]) -> None:
        """Read all keys, wait for all members, and write. The write would hide a lost one."""
        for key in _KEYS:
            self._repeat_until_answered(name, partial(Get, key))
        if self._schedule.open_loop:
            # A removal with an unknown outcome can take effect at any later time.
            removed = [step.member for step in self._schedule.steps if step.operation == "remove"]
            for member in self._joined if "read_local" in self.methods else ():
                if member not in (*removed, *damaged):
                    self._wait_until_caught_up(name, member)
            self.awaited = ("writes", "reads are answered, but no member has accepted a write")
            values = (f"{name}.{number}" for number in count())
            self._repeat_until_answered(name, lambda: Put(_KEYS[0], next(values)))
        self.awaited = None

    def _repeat_until_answered(self, name: str, make_action: Callable[[], Action]) -> Any:
        """Ask one member after the other; return the first answer."""
        errors: dict[str, str] = {}
        # Not from the first member each time: if that was removed, it may hang until a timeout.
        for member in cycle(self._beginning_with(self._answerer)):
            done = self._execute(name, _Connections(self._store.client), member, make_action())
            if done.return_ns is not None or self.ended:
                self._answerer = member
                break
            errors[member] = f"{self._last_error} from {member}"
            self.last_errors = ", ".join(errors.values())
            # Otherwise the followers' refusals would use up the time for the recovery.
            is_quick = self._schedule.open_loop and member != self._members[-1]
            time.sleep(0.0 if is_quick else _RETRY_S)
        return done.result

    def _wait_until_caught_up(self, name: str, member: str) -> None:
        self.awaited = ("catch-up", f"{member} has not caught up with the others")
        for key in _KEYS:
            while not self.ended:
                # Read anew each time, because a write with an unknown outcome may still happen.
                expected = self._repeat_until_answered(name, partial(Get, key))
                with self._errors_noted(name):
                    if (value := self._store.client(member).read_local(key)) == expected:
                        break
                    self._last_error = f"{key!r} is {value!r}, and not {expected!r}"
                self.last_errors = self._last_error
                time.sleep(_RETRY_S)

    def _beginning_with(self, first: str) -> tuple[str, ...]:
        index = self._members.index(first)
        return self._members[index:] + self._members[:index]

    def _now_ns(self) -> int:
        return self._world.simulation.kernel.now_ns

    def _seconds(self) -> float:
        """Return the time since the clients have started."""
        return (self._now_ns() - self._start_ns) / 1e9


def _perform(client: Any, action: Action) -> str | bool | None:
    """Call the client's method for an action; return the result.

    Raises:
        TypeError: the answer has the wrong type.
    """
    if isinstance(action, Put):
        client.write(action.key, action.value)
        return None
    if isinstance(action, Cas):
        done = client.cas(action.key, action.expected, action.new)
        if not isinstance(done, bool):
            raise TypeError(f"cas has returned {done!r}: return True or False")
        return done
    value = client.read(action.key)
    if not isinstance(value, str | None):
        raise TypeError(f"read has returned {value!r}: return a string, or None for no value")
    return value
