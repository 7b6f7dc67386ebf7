"""Runs a store under faults, as a subject of the engine."""

import io
import json
import time  # noqa: TID251 - clients are programs, which get virtual time
from collections.abc import Callable, Hashable, Iterator, Mapping
from contextlib import redirect_stderr
from functools import partial
from typing import Any, Final

import attrs

from kactors.actors import World
from kactors.checking import Cas, Get, Operation, Put, Verdict, check
from kactors.checking.linearizability import UNDECIDED
from kactors.errors import KactorsError
from kactors.faults import (
    At,
    Bounce,
    ClockDrift,
    ClockJump,
    Constant,
    Delay,
    FaultPlan,
    For,
    Isolate,
    Partition,
    Pause,
    Reboot,
    StalledDisk,
    from_json,
    to_json,
)
from kactors.faults.fault import Fault
from kactors.faults.injector import Counts
from kactors.runtime import Random, stream
from kactors.testing.engine import Subject, items_of, milder
from kactors.testing.stores.store import BrokenPromise, Refused, Store, StoreError
from kactors.testing.user_code import located

_KEYS: Final = ("x", "y")
#: Seconds in which faults begin.
_STORM: Final = 15.0
_CLIENTS: Final = 4
_MOST_CLIENTS: Final = 100
_LONGEST: Final = 3600.0
#: Bounds of the pause between two requests of a client, in seconds.
_PAUSE: Final = (0.02, 0.4)
#: Fewer answers for each schedule prove nothing: a seventh of what clients could get.
ANSWERS_MIN: Final = round(_CLIENTS * _STORM / (sum(_PAUSE) / 2) / 7)
#: Mistakes in a client, which no fault causes.
_MISTAKES: Final = (TypeError, NameError, AttributeError, ImportError)


@attrs.frozen
class Schedule:
    """The seed, settings and faults that determine a run of a store.

    Attributes:
        seed: the seed of all random choices.
        plan: the faults; times count from the start of the clients.
        clients: the number of clients.
        seconds: the duration of the phase with faults.
    """

    seed: int
    plan: FaultPlan
    clients: int = _CLIENTS
    seconds: float = _STORM

    def to_json(self) -> str:
        """Return the schedule as the contents of a replay file."""
        body = {
            "seed": self.seed, "clients": self.clients, "seconds": self.seconds,
            "faults": json.loads(to_json(self.plan)),
        }  # fmt: skip
        return json.dumps(body, indent=2) + "\n"

    @classmethod
    def from_json(cls, text: str) -> "Schedule":
        """Return the schedule from a replay file.

        Raises:
            StoreError: the text is not a schedule.
        """
        try:
            body = json.loads(text)
            seed, clients = body["seed"], body["clients"]
            plan = from_json(json.dumps(body["faults"]))
            seconds = float(body["seconds"])
        except (ValueError, KeyError, TypeError, KactorsError) as problem:
            raise StoreError(f"this is no replay file of a store: {problem!r}") from problem
        numbers = type(seed) is int and type(clients) is int
        if not numbers or not 0 < clients <= _MOST_CLIENTS or not 0 < seconds <= _LONGEST:
            raise StoreError(
                "the replay file needs a whole number as seed, 1 to 100 clients, and seconds"
            )
        return cls(seed, plan, clients, seconds)


@attrs.frozen
class StoreOutcome:
    """The outcome of a run.

    Attributes:
        schedule: the schedule.
        violation: the promise that was broken, and how; None if all held.
        kind: the kind of the violation, which smaller schedules have to reproduce.
        answered, unknown: operations of clients.
        history: all of them.
        logs: the last lines that each member has written.
        faults: the numbers of planned, started and effective faults by kind.
        limits: the limits of the simulation and of the checker that the run has met.
    """

    schedule: Schedule
    violation: str | None
    kind: str
    answered: int
    unknown: int
    history: tuple[Operation, ...] = attrs.field(repr=False, eq=False)
    logs: Mapping[str, str] = attrs.field(repr=False, eq=False)
    faults: dict[str, Counts] = attrs.field(factory=dict, repr=False, eq=False)
    limits: tuple[str, ...] = ()


class _Clients:
    """The clients of a store, each on its own host, with their common history."""

    def __init__(self, world: World, store: Store, seed: int) -> None:
        self.history: list[Operation] = []
        self.mistake: str = ""
        self.broken = ""
        self.last_error = ""
        self.stopping = False
        self.finished = 0
        self._world = world
        self._store = store
        self._seed = seed

    @property
    def ended(self) -> bool:
        """True if the run is decided before its end."""
        return bool(self.mistake or self.broken)

    def start(self, count: int, *, final: bool = False) -> None:
        """Start clients; the final ones read each key until they get an answer."""
        for number in range(count):
            name = f"reader-{number}" if final else f"client-{number}"
            main = self._read_all_keys if final else self._run_client
            self._world.add_host(name).run_program(partial(main, name), name="client")

    def _run_client(self, name: str) -> None:
        chance = stream(self._seed, "store", name)
        clients: dict[str, Any] = {}
        seen: dict[str, str | None] = dict.fromkeys(_KEYS)
        members = tuple(self._store.members)
        for number in range(1_000_000):
            time.sleep(chance.uniform(*_PAUSE))
            if self.stopping or self.ended:
                return
            key, member = chance.choice(_KEYS), chance.choice(members)
            kind, value = chance.below(5), f"{name}.{number}"
            action: Get | Put | Cas = Get(key) if kind < 2 else Put(key, value)
            if kind == 4 and seen[key] is not None:
                action = Cas(key, seen[key], value)
            first = members.index(member)
            for index in range(len(members)):  # those that only follow may refuse
                done = self._execute_action(
                    name, clients, members[(first + index) % len(members)], action
                )
                if done.error is None:
                    break
            if done.return_ns is not None and isinstance(action, Get):
                seen[key] = done.result  # type: ignore[assignment]  # it was checked

    def _read_all_keys(self, name: str) -> None:
        members = tuple(self._store.members)
        for key in _KEYS:
            turn = 0
            while not self.ended:
                if (
                    self._execute_action(name, {}, members[turn % len(members)], Get(key)).return_ns
                    is not None
                ):
                    break
                turn += 1
                time.sleep(0.5)
        self.finished += 1

    def _execute_action(
        self, name: str, clients: dict[str, Any], member: str, action: Get | Put | Cas
    ) -> Operation:
        """Execute an action; return it for the history."""
        operation = Operation(client=name, action=action, call_ns=self._now_ns(), return_ns=None)
        index = len(self.history)
        self.history.append(operation)
        try:
            if member not in clients:
                clients[member] = self._store.client(member)
            client = clients[member]
            if isinstance(action, Cas) and not hasattr(client, "cas"):
                action = Put(action.key, action.new)
                operation = self.history[index] = attrs.evolve(operation, action=action)
            result = _perform(client, action)
        except Refused as problem:
            operation = attrs.evolve(operation, error=str(problem) or "refused")
        except BrokenPromise as problem:
            self.broken = self.broken or f"{name}: {problem}"
        except _MISTAKES as problem:
            self.mistake = f"client: {type(problem).__name__}: {located(problem)}"
        except Exception as problem:  # noqa: BLE001 - a client may raise what it likes
            self.last_error = f"{type(problem).__name__}: {located(problem)}"
            clients.pop(member, None)
        else:
            operation = attrs.evolve(operation, result=result, return_ns=self._now_ns())
        self.history[index] = operation
        return operation

    def _now_ns(self) -> int:
        return self._world.simulation.kernel.now_ns


def _perform(client: Any, action: Get | Put | Cas) -> str | bool | None:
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


class StoreSubject(Subject[Schedule, StoreOutcome]):
    """A store under test, with the faults that it must survive."""

    sums = ("answered", "unknown")
    together = 5
    parts = (items_of("plan"),)
    simpler = (
        milder("plan"),
        lambda schedule: (
            attrs.evolve(schedule, clients=count) for count in range(1, schedule.clients)
        ),
        lambda schedule: (
            attrs.evolve(schedule, seconds=seconds)
            for seconds in (schedule.seconds - 5.0,)
            if seconds > 0
        ),
    )

    def __init__(self, store: Store, name: str = "store") -> None:
        self.store = store
        self.name = name

    def draw(self, seed: int, number: int) -> Schedule:
        """Return a schedule with a few random faults."""
        chance = stream(seed, "store", number)
        members = tuple(self.store.members)
        kinds = [kind for kind in self.store.faults if kind != "cut"]
        if "cut" in self.store.faults and len(members) > 1:
            kinds += ["cut"] * max(1, len(kinds) // 2)  # what finds most
        faults = [
            _draw_fault(chance, chance.choice(kinds), members)
            for _ in range(2 + chance.below(6) if kinds else 0)
        ]
        return Schedule(chance.below(1 << 32), FaultPlan(faults))

    def run(self, schedule: Schedule) -> StoreOutcome:
        """Run the store and its clients.

        Raises:
            StoreError: the client has a mistake, or a program cannot be run.
        """
        with redirect_stderr(io.StringIO()), World(seed=schedule.seed) as world:
            programs = list(self._start_members(world))
            world.run_for(self.store.start)
            clients = _Clients(world, self.store, schedule.seed)
            clients.start(schedule.clients)
            injector = world.inject(schedule.plan)
            world.run_until(lambda: clients.ended, timeout=schedule.seconds)
            injector.heal()
            clients.stopping = True
            # Stale reads are allowed until the members had time to agree.
            pause = self.store.recovery / 2 if self.store.promise == "durable" else 0.0
            world.run_until(lambda: clients.ended, timeout=pause)
            clients.start(1, final=True)
            world.run_until(
                lambda: bool(clients.finished or clients.ended),
                timeout=self.store.recovery - pause,
            )
            if clients.mistake:
                raise StoreError(clients.mistake)
            logs = {name: _last_lines(program.output) for name, program in programs}
            faults, limits = injector.counts(), world.simulation.limits_met
        outcome = self._build_outcome(schedule, clients, logs)
        return attrs.evolve(outcome, faults=faults, limits=(*limits, *outcome.limits))

    def _start_members(self, world: World) -> Iterator[tuple[str, Any]]:
        for member in self.store.members:
            world.add_host(member)
        for member, commands in self.store.members.items():
            for number, command in enumerate(commands):
                name = f"program-{number}"
                try:
                    program = world.hosts[member].run_program(
                        command, name=name, restart_after=1.0, environment=self.store.environment
                    )
                except KactorsError as problem:
                    raise StoreError(f"{member}: {problem}") from problem
                yield (f"{member} {number + 1}" if number else member), program

    def _build_outcome(
        self, schedule: Schedule, clients: _Clients, logs: Mapping[str, str]
    ) -> StoreOutcome:
        history = tuple(clients.history)
        violation, kind = None, ""
        if clients.broken:
            return StoreOutcome(
                schedule,
                clients.broken,
                "client",
                *_count_answered_and_unknown(history),
                history,
                logs,
            )
        if not clients.finished:
            seconds = self.store.recovery
            kind = "recovery"
            violation = f"no member has answered reads {seconds:g} s after the last fault"
            if clients.last_error:
                violation += f"; the last error was {clients.last_error}"
        judged = [
            operation
            for operation in history
            if not isinstance(operation.action, Get)
            or self.store.promise == "linearizable"
            or operation.client.startswith("reader")
        ]
        result = check(judged)
        if result.verdict is Verdict.NOT_LINEARIZABLE:
            kind, violation = self.store.promise, f"not {self.store.promise}: {result.failure}"
        limits = (UNDECIDED,) if result.verdict is Verdict.UNKNOWN else ()
        counts = _count_answered_and_unknown(history)
        return StoreOutcome(schedule, violation, kind, *counts, history, logs, limits=limits)

    def signature(self, outcome: StoreOutcome) -> Hashable:
        """Return the violated property, without values and times."""
        return outcome.kind or None


def _count_answered_and_unknown(history: tuple[Operation, ...]) -> tuple[int, int]:
    """Return the numbers of answered operations, and of those with an unknown outcome."""
    answered = sum(operation.return_ns is not None for operation in history)
    return answered, sum(operation.unknown for operation in history)


def _last_lines(text: str) -> str:
    return "\n".join(text.splitlines()[-10:])


def _draw_fault(chance: Random, kind: str, members: tuple[str, ...]) -> Fault:
    """Return a random fault of a kind, lasting a few seconds."""
    member = chance.choice(members)
    period: dict[str, Any] = {
        "start": At(round(chance.uniform(0.0, 0.7 * _STORM), 1)),
        "end": For(round(chance.uniform(0.5, 8.0), 1)),
    }
    others = tuple(name for name in members if name != member)
    cuts: tuple[Callable[[], Fault], ...] = (
        lambda: Partition(((member,), others), **period),
        lambda: Partition(((member,), others), one_way=True, **period),
        lambda: Isolate(member, **period),
    )
    match kind:
        case "power":
            return Bounce(member, **period)
        case "kill":
            return Reboot(member, **period)
        case "pause":
            return Pause(member, **period)
        case "cut":
            return chance.choice(cuts)()
        case "disk":
            return StalledDisk(member, **period)
        case "slow":
            return Delay(member, "*", Constant(round(chance.uniform(0.01, 0.8), 2)), **period)
    if chance.chance(0.5):
        return ClockJump(member, round(chance.uniform(-60.0, 60.0), 1), start=period["start"])
    return ClockDrift(member, chance.choice((-100_000, -1000, 1000, 100_000)), **period)


def check_store(store: Store) -> None:
    """Raise an error if a store does not work without faults.

    Raises:
        StoreError: the store does not work; the message contains the output of its members.
    """
    outcome = StoreSubject(store).run(Schedule(0, FaultPlan(), 2))
    writes = [operation for operation in outcome.history if isinstance(operation.action, Put)]
    if outcome.kind == "recovery" or all(write.return_ns is None for write in writes):
        why = outcome.violation or "no write was acknowledged"
        logs = "".join(f"\n--- {name}\n{text}" for name, text in outcome.logs.items() if text)
        raise StoreError(f"the store does not work without faults: {why}{logs}")
