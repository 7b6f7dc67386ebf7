"""The schedule of one run of a store: its replay file, and how it is drawn."""

import json
from collections.abc import Iterator, Sequence
from typing import Any, Final

import attrs

from kactors.errors import KactorsError
from kactors.faults import FaultPlan, from_json, to_json
from kactors.faults.fault import Fault
from kactors.faults.names import present_name
from kactors.faults.vocabulary import VOCABULARY, draw_named_fault
from kactors.runtime import Random, stream
from kactors.runtime.sim.timing import TimingName, timing_named
from kactors.testing.stores.store import FAMILIES, MEMBERSHIP, OPERATIONS, Store, StoreError

#: The start and the duration of each fault, in seconds.
Periods = Sequence[tuple[float, float]]

#: Seconds in which faults begin.
STORM_S: Final = 15.0
CLIENTS: Final = 4
_MOST_CLIENTS: Final = 100
_LONGEST_S: Final = 3600.0
#: The families of faults that find most; all others have the weight 1.
_WEIGHTS: Final = {"cut": 3, "stop": 4, "power": 2}
#: Shares of the schedules with operations that have only one or two faults, and in which the
#: clients fall silent early. A new leader or a new entry repairs many a stuck group.
_CALM: Final = 0.4
_IDLE: Final = 0.3
_OVERLAPPING: Final = 0.4


@attrs.frozen
class Step:
    """An operation of an administrator.

    Attributes:
        at: seconds after the start of the clients.
        operation: one of `OPERATIONS`.
        member: the member that it concerns.
        ask: the member that is asked first.
    """

    at: float
    operation: str
    member: str
    ask: str

    def __str__(self) -> str:
        if self.operation == "snapshot":
            return f"at {self.at:g} s: snapshot() on {self.member}"
        return f"at {self.at:g} s: {self.operation}({self.member!r}), asking {self.ask} first"


@attrs.frozen
class Schedule:
    """The seed, settings and faults that determine a run of a store.

    Attributes:
        seed: the seed of all random choices.
        plan: the faults; times count from the start of the clients.
        clients: the number of clients.
        seconds: the duration of the phase with faults.
        open_loop: whether clients send requests without waiting for earlier answers, and the store
            has to accept a write at the end. Replay files without this field mean False.
        steps: the operations of an administrator.
        idle_from: the time from which clients send nothing; None if they keep on until the end.
        late_reads: if not 0, a stopped member gets only this many reads, just before it wakes. A
            deposed leader has time for one or two requests, and earlier ones would be in front.
        processors: the value of ``GOMAXPROCS``; with 1, Go nearly always runs timers before input.
        timing: the races that the seed explores, as for `kactors.actors.World`.
        accepted: the values of ``--accept``; the run goes on after these findings.
    """

    seed: int
    plan: FaultPlan
    clients: int = CLIENTS
    seconds: float = STORM_S
    open_loop: bool = False
    steps: tuple[Step, ...] = ()
    idle_from: float | None = None
    late_reads: int = 0
    processors: int = 1
    timing: TimingName = "ideal"
    accepted: tuple[str, ...] = ()

    def to_json(self) -> str:
        """Return the schedule as the contents of a replay file."""
        body = attrs.asdict(self, filter=attrs.filters.exclude("plan"))
        if not self.accepted:
            del body["accepted"]
        return json.dumps(body | {"faults": json.loads(to_json(self.plan))}, indent=2) + "\n"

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
            steps = tuple(map(_step_from_json, body.get("steps", ())))
            idle_from = None if body.get("idle_from") is None else float(body["idle_from"])
            late_reads = max(0, int(body.get("late_reads", 0)))
            processors = max(1, int(body.get("processors", 1)))
            timing = timing_named(body.get("timing", "ideal"))
            accepted = tuple(map(str, body.get("accepted", ())))
        except (ValueError, KeyError, TypeError, OverflowError, KactorsError) as problem:
            raise StoreError(f"this is not a replay file of a store: {problem!r}") from problem
        numbers = type(seed) is int and type(clients) is int
        if not numbers or not 0 < clients <= _MOST_CLIENTS or not 0 < seconds <= _LONGEST_S:
            raise StoreError(
                "the replay file needs a whole number as seed, 1 to 100 clients, and seconds"
            )
        return cls(
            seed, plan, clients, seconds, open_loop=bool(body.get("open_loop")), steps=steps,
            idle_from=idle_from, late_reads=late_reads, processors=processors, timing=timing,
            accepted=accepted,
        )  # fmt: skip


def _step_from_json(body: Any) -> Step:
    step = Step(float(body["at"]), body["operation"], str(body["member"]), str(body["ask"]))
    if step.operation not in OPERATIONS or not 0 <= step.at <= _LONGEST_S:
        raise ValueError(f"a step needs a time and one of {', '.join(OPERATIONS)}: {body}")
    return step


def draw_schedule(store: Store, seed: int, number: int) -> Schedule:
    """Return a schedule with a few random faults and operations."""
    chance = stream(seed, "store", number)
    periods = list(_draw_periods(chance))
    if store.operations and chance.chance(_CALM):
        periods = chance.sample(periods, 1 + chance.below(2))
    plan = FaultPlan(tuple(_draw_faults(chance, store, periods)))
    steps = tuple(sorted(_draw_steps(chance, store, periods), key=attrs.astuple))
    # Without fresh reads, the loss of a write shows only if no later one has replaced it.
    is_idle = bool(steps or store.promise == "durable") and chance.chance(_IDLE)
    return Schedule(
        chance.below(1 << 32),
        plan,
        open_loop=True,
        steps=steps,
        idle_from=round(chance.uniform(1.0, 9.0), 1) if is_idle else None,
        late_reads=chance.choice((0, 1, 1, 1, 2)),
        processors=2,
        timing="stalls",
    )


def possible_faults(store: Store, family: str) -> list[str]:
    """Return the faults of a family for which a store has enough members."""
    names = FAMILIES.get(family, (present_name(family),))
    return [name for name in names if VOCABULARY[name].least_members <= len(store.members)]


def _draw_faults(chance: Random, store: Store, periods: Periods) -> Iterator[Fault]:
    """Yield random faults, each of a family that the store names."""
    members = tuple(store.members)
    possible = {name: faults for name in store.faults if (faults := possible_faults(store, name))}
    if not possible:
        return
    weights = [_WEIGHTS.get(family, 1) for family in possible]
    victim = chance.choice(members)
    for start_s, seconds in periods:
        (family,) = chance.choices(list(possible), weights)
        name = chance.choice(possible[family])
        yield from draw_named_fault(name, chance, members, start_s, seconds, victim=victim)


def _draw_periods(chance: Random) -> Iterator[tuple[float, float]]:
    """Yield the start and duration of each fault.

    Faults that overlap reach rare states, but often leave no majority. Faults that follow each
    other let a new leader do work before the old one is back.
    """
    if chance.chance(_OVERLAPPING):
        for _ in range(2 + chance.below(6)):
            yield round(chance.uniform(0.0, 0.7 * STORM_S), 1), round(chance.uniform(0.5, 8.0), 1)
        return
    start_s = chance.uniform(0.0, 1.0)
    while start_s < 0.8 * STORM_S:
        seconds = chance.uniform(2.5, 4.5)
        yield round(start_s, 1), round(seconds, 1)
        start_s += seconds + chance.uniform(0.2, 1.0)


def _draw_steps(chance: Random, store: Store, periods: Periods) -> Iterator[Step]:
    """Yield random operations, of some of the kinds that the store has.

    Two of the first members always stay voters. Most operations happen just before a fault, which
    then interrupts them, or while it lasts.
    """
    if not store.operations:
        return
    operations = chance.sample(store.operations, 1 + chance.below(len(store.operations)))
    members = tuple(store.members)
    first_members = [member for member in members if member not in store.spares]
    staying = chance.sample(first_members, min(2, len(first_members)))
    movable = [member for member in members if member not in staying]
    for _ in range(3 + chance.below(12)):
        operation, (start_s, seconds) = chance.choice(operations), chance.choice(periods)
        just_before = start_s - chance.choice((0.002, 0.005, 0.02))
        during = start_s + seconds * chance.random()
        any_time = chance.uniform(0.0, STORM_S)
        at = round(chance.choice((just_before, during, during, any_time, any_time)), 3)
        candidates = movable if operation in MEMBERSHIP else members
        if candidates and 0.0 <= at < STORM_S:
            yield Step(at, operation, chance.choice(candidates), chance.choice(members))
