"""The schedule of one run of a store: its replay file, and how it is drawn."""

import json
from collections.abc import Iterable, Iterator, Sequence
from math import ceil, inf
from typing import Any, Final

import attrs

from kactors.errors import KactorsError
from kactors.faults import FaultPlan, from_json, to_json
from kactors.faults.fault import Fault
from kactors.faults.vocabulary import VOCABULARY, Faults, Strike, draw_named_fault
from kactors.runtime import Random, stream
from kactors.runtime.sim.timing import TimingName, timing_named
from kactors.testing.stores.aims import aimed, late_answers
from kactors.testing.stores.store import (
    CLIENTS,
    FAMILIES,
    FAULTS,
    KEYS,
    MEMBERSHIP,
    MOST,
    OPERATIONS,
    RECOVERY_S,
    WORKLOADS,
    Store,
    StoreError,
)

#: The start and the duration of each fault, in seconds.
Periods = Sequence[tuple[float, float]]

#: Seconds in which faults begin, for a store that starts and fails over within the next two times.
STORM_S: Final = 15.0
_QUICK_START_S: Final = 5.0
QUICK_FAILOVER_S: Final = 2.0
#: Bounds of the pause between two requests of a client, in seconds.
PAUSE_S: Final = (0.02, 0.4)
_MEAN_PAUSE_S: Final = sum(PAUSE_S) / 2
_SHARE_OF_WRITES: Final = 0.6
_LONGEST_S: Final = MOST["duration"]
#: By default, a store has as long to recover as it needs for this many failovers.
_FAILOVERS_OF_RECOVERY: Final = 6
#: The share of the schedules of a slow store with short faults, which end before it notices them.
_UNSCALED: Final = 0.2
#: The share of the schedules in which the store ages first, and the seconds for which it may.
_AGED: Final = 0.12
_AGES_S: Final = (40.0, 130.0)
#: The share of the schedules of registers whose clients send requests in bursts, and their size.
_BURSTY: Final = 0.25
_BURST: Final = 3
_FLURRIES: Final = (0, 2, 4)
#: The families of faults that find most; all others have the weight 1.
_WEIGHTS: Final = {"network": 3, "stop": 4, "power": 2}
#: Shares of the schedules with operations that have only one or two faults, and in which the
#: clients fall silent early. A new leader or a new entry repairs many a stuck group.
_CALM: Final = 0.4
_IDLE: Final = 0.3
_OVERLAPPING: Final = 0.4
_ROLLING: Final = 0.1


@attrs.frozen
class Measurements:
    """The times and workloads of a store, as measured before a hunt.

    Attributes:
        start_s: the seconds until it has acknowledged its first write.
        failover_s: the seconds without a write after the loss of its leader; None if it has
            not failed over, or need not.
        workloads: those that its client offers.
        settling_s: the seconds after its first write that it needs before it can fail over.
    """

    start_s: float = 0.0
    failover_s: float | None = None
    workloads: tuple[str, ...] = ("registers",)
    settling_s: float = 0.0

    @property
    def scale(self) -> float:
        """The factor by which the store is slower than a quick one."""
        slowness = max(self.start_s / _QUICK_START_S, (self.failover_s or 0) / QUICK_FAILOVER_S)
        return min(round(max(1.0, slowness), 1), _LONGEST_S / STORM_S)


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
        steps: the operations of an administrator.
        idle_from: the time from which clients send nothing; None if they keep on until the end.
        late_reads: if not 0, a stopped member gets only this many reads, just before it wakes. A
            deposed leader has time for one or two requests, and earlier ones would be in front.
        processors: the value of ``GOMAXPROCS``; with 1, Go nearly always runs timers before input.
        timing: the races that the seed explores, as for `kactors.actors.World`.
        accepted: the values of ``--accept``; the run goes on after these findings.
        workload: one of `WORKLOADS`.
        keys: the number of keys or lists that the clients share at a time.
        slowdown: the factor of the pauses between requests.
        burst: the number of requests that a client sends at once.
        flurry: the number of further requests that each client sends just before a fault begins.
        age: the seconds with few writes and no faults before the clients start.
        recovery: the seconds for the recovery; None for those of the store.
        families: the last part of each fault that was drawn, with its name in the store's list.
        main_parts: likewise, those parts of each fault that are no restart or delay to go with it.
    """

    seed: int
    plan: FaultPlan
    clients: int = CLIENTS
    seconds: float = STORM_S
    steps: tuple[Step, ...] = ()
    idle_from: float | None = None
    late_reads: int = 0
    processors: int = 1
    timing: TimingName = "ideal"
    accepted: tuple[str, ...] = ()
    workload: str = "registers"
    keys: int = KEYS
    slowdown: float = 1.0
    burst: int = 1
    flurry: int = 0
    age: float = 0.0
    recovery: float | None = None
    families: tuple[tuple[Fault, str], ...] = attrs.field(default=(), eq=False, repr=False)
    main_parts: tuple[tuple[Fault, str], ...] = attrs.field(default=(), eq=False, repr=False)

    @property
    def requests(self) -> float:
        """The number of requests that the clients make on average, if they never fall silent."""
        return self.clients * self.seconds / (_MEAN_PAUSE_S * self.slowdown)

    def recovery_of(self, store: Store) -> float:
        """Return the seconds after the last fault within which a store has to work again."""
        return self.recovery or store.recovery

    def to_json(self) -> str:
        """Return the schedule as the contents of a replay file."""
        body = attrs.asdict(self, filter=attrs.filters.exclude("plan", "families", "main_parts"))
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
            settings = _workload_from_json(body)
        except (ValueError, KeyError, TypeError, OverflowError, KactorsError) as problem:
            raise StoreError(f"this is not a replay file of a store: {problem!r}") from problem
        numbers = type(seed) is int and type(clients) is int
        if not numbers or not 0 < clients <= MOST["clients"] or not 0 < seconds <= _LONGEST_S:
            raise StoreError(
                "the replay file needs a whole number as seed, 1 to 100 clients, and seconds"
            )
        return cls(
            seed,
            plan,
            clients,
            seconds,
            steps=steps,
            idle_from=idle_from,
            late_reads=late_reads,
            processors=processors,
            timing=timing,
            accepted=accepted,
            **settings,
        )


def _workload_from_json(body: Any) -> dict[str, Any]:
    settings = {
        "workload": body.get("workload", "registers"),
        "keys": min(max(1, int(body.get("keys", KEYS))), MOST["keys"]),
        "slowdown": float(body.get("slowdown", 1.0)),
        "burst": max(1, int(body.get("burst", 1))),
        "flurry": max(0, int(body.get("flurry", 0))),
        "age": float(body.get("age", 0.0)),
        "recovery": None if body.get("recovery") is None else float(body["recovery"]),
    }
    if settings["workload"] not in WORKLOADS:
        raise ValueError(f"the workload has to be one of {', '.join(WORKLOADS)}")
    is_in_range = 0 < settings["slowdown"] < inf and 0 <= settings["age"] <= _LONGEST_S
    if not is_in_range or not 0 <= (settings["recovery"] or 0) < inf:
        raise ValueError("slowdown, age and recovery have to be positive numbers")
    return settings


def _step_from_json(body: Any) -> Step:
    step = Step(float(body["at"]), body["operation"], str(body["member"]), str(body["ask"]))
    if step.operation not in OPERATIONS or not 0 <= step.at <= _LONGEST_S:
        raise ValueError(f"a step needs a time and one of {', '.join(OPERATIONS)}: {body}")
    return step


def draw_schedule(
    store: Store, seed: int, number: int, measurements: Measurements | None = None
) -> Schedule:
    """Return a schedule with a few random faults and operations, at the pace of the store."""
    chance, measured = stream(seed, "store", number), measurements or Measurements()
    # The first schedules are those that a short hunt depends on for its evidence.
    is_first = number < len(measured.workloads)
    scale = 1.0 if chance.chance(_UNSCALED) and not is_first else measured.scale
    seconds = float(store.duration or round(STORM_S * scale, 1))
    rolling = _rolling_fault(chance, store, number)
    # A pass needs each operation, and a write after each family of faults. So the schedules that
    # take the families in turn have all their faults, one after the other, and busy clients.
    is_thorough = bool(_due_families(store, number)) and number > 0
    overlaps = chance.chance(_OVERLAPPING) and not rolling and not is_thorough
    periods = [
        (round(start_s * scale, 1), round(length_s * scale, 1))
        for start_s, length_s in _draw_periods(chance, seconds / scale, overlaps=overlaps)
    ]
    if store.operations and not rolling and chance.chance(_CALM) and not is_thorough:
        periods = chance.sample(periods, min(len(periods), 1 + chance.below(2)))
    drawn_steps = _draw_steps(chance, store, periods, seconds, uses_all=is_thorough)
    steps = tuple(sorted(drawn_steps, key=attrs.astuple))
    workload = measured.workloads[number % len(measured.workloads)]
    is_idle = bool(steps) and chance.chance(_IDLE) and not is_thorough
    age_s = chance.choice(_AGES_S) if chance.chance(_AGED) and not is_first else 0.0
    recovery_s = _FAILOVERS_OF_RECOVERY * (measured.failover_s or 0) + measured.start_s
    calm = Schedule(
        chance.below(1 << 32),
        FaultPlan(),
        store.clients,
        seconds,
        steps=steps,
        idle_from=round(chance.uniform(0.07, 0.6) * seconds, 1) if is_idle else None,
        late_reads=chance.choice((0, 1, 1, 1, 2)),
        processors=2,
        timing="stalls",
        workload=workload,
        keys=store.keys,
        slowdown=store.clients / _MEAN_PAUSE_S / store.rate if store.rate else scale,
        burst=_BURST if workload != "registers" or chance.chance(_BURSTY) else 1,
        flurry=chance.choice(_FLURRIES),
        age=max(age_s, measured.settling_s),
        recovery=round(recovery_s) if store.recovery == RECOVERY_S < recovery_s else None,
    )
    if rolling:
        return _with_faults(calm, chance, store, _rolling_faults(chance, store, periods, *rolling))
    return _with_faults(calm, chance, store, _random_faults(chance, store, periods, number))


def possible_faults(store: Store, family: str) -> list[str]:
    """Return the faults of a family for which a store has enough members."""
    names = FAMILIES.get(family, (family,))
    return [name for name in names if VOCABULARY[name].least_members <= len(store.members)]


def possible_families(store: Store) -> list[str]:
    """Return the names in a store's list of faults for which it has enough members."""
    return [family for family in dict.fromkeys(store.faults) if possible_faults(store, family)]


def check_faults(store: Store) -> None:
    """Check that a store has enough members for each fault that its user has named.

    Raises:
        StoreError: it has not.
    """
    for name in () if store.faults == FAULTS else store.faults:
        if not possible_faults(store, name):
            raise StoreError(
                f"the fault {name} needs more members than {len(store.members)}: "
                "add members, or remove it from --fault or from `faults` of the Store"
            )


def _by_weight(store: Store) -> list[str]:
    return sorted(possible_families(store), key=lambda family: -_WEIGHTS.get(family, 1))


def _due_families(store: Store, number: int) -> list[str]:
    """Return the families with which a schedule begins: the first ones take two each, in turn."""
    turn = 2 * max(0, number - 1)
    return _by_weight(store)[turn : turn + 2]


def _random_faults(
    chance: Random, store: Store, periods: Periods, number: int
) -> Iterator[tuple[str, Faults]]:
    """Yield a family that the store names, and a random fault of it, for each period."""
    members, families = tuple(store.members), _by_weight(store)
    weights = [_WEIGHTS.get(family, 1) for family in families]
    due = _due_families(store, number)
    victim = chance.choice(members)
    for start_s, seconds in periods if families else ():
        family = due.pop(0) if due else chance.choices(families, weights)[0]
        name = chance.choice(possible_faults(store, family))
        yield family, draw_named_fault(name, chance, members, start_s, seconds, victim=victim)


def _rolling_fault(chance: Random, store: Store, number: int) -> tuple[str, str] | None:
    """Return the family and the name of a fault that strikes each member in turn, or None.

    That reaches the leader even if clients cannot tell which member it is. The first schedule
    does so with a partition, which most stores with a failover that is unsafe do not survive.
    """
    harmless = {
        name: family
        for family in possible_families(store)
        for name in possible_faults(store, family)
        if not VOCABULARY[name].damages
    }
    if number == 0 and "partition" in harmless:
        return harmless["partition"], "partition"
    if not harmless or number <= len(store.faults) or not chance.chance(_ROLLING):
        return None
    name = chance.choice(list(harmless))
    return harmless[name], name


def _rolling_faults(
    chance: Random, store: Store, periods: Periods, family: str, name: str
) -> Iterator[tuple[str, Faults]]:
    members = tuple(store.members)
    for turn, (start_s, seconds) in enumerate(periods):
        first = turn % len(members)
        strike = Strike(chance, members[first:] + members[:first], start_s, seconds)
        yield family, VOCABULARY[name].draw(strike)


def _with_faults(
    calm: Schedule, chance: Random, store: Store, drawn: Iterable[tuple[str, Faults]]
) -> Schedule:
    """Return a schedule with faults, most of whose crashes are aimed."""
    writes = max(1, round(calm.requests * _SHARE_OF_WRITES))
    faults: list[Fault] = []
    families = []
    main_parts: list[tuple[Fault, str]] = []
    has_delays = any("delay" in possible_faults(store, family) for family in store.faults)
    for family, parts in drawn:
        if has_delays:
            faults += late_answers(chance, parts[0], len(store.members))
        struck = aimed(
            chance, parts, tuple(store.members), writes=writes, pause_s=calm.seconds / writes
        )
        faults += struck
        main_parts += [(fault, family) for fault in struck if fault.kind == parts[0].kind]
        families.append((faults[-1], family))
    return attrs.evolve(
        calm, plan=FaultPlan(tuple(faults)), families=tuple(families), main_parts=tuple(main_parts)
    )


def _draw_periods(
    chance: Random, storm_s: float, *, overlaps: bool
) -> Iterator[tuple[float, float]]:
    """Yield the start and duration of each fault, for a quick store.

    Faults that overlap reach rare states, but often leave no majority. Faults that follow each
    other let a new leader do work before the old one is back.
    """
    if overlaps:
        for _ in range(ceil((2 + chance.below(6)) * storm_s / STORM_S)):
            yield chance.uniform(0.0, 0.7 * storm_s), chance.uniform(0.5, 8.0)
        return
    start_s = chance.uniform(0.0, min(1.0, 0.5 * storm_s))
    while start_s < 0.8 * storm_s:
        seconds = chance.uniform(2.5, 4.5)
        yield start_s, seconds
        start_s += seconds + chance.uniform(0.2, 1.0)


def _draw_steps(
    chance: Random, store: Store, periods: Periods, storm_s: float, *, uses_all: bool
) -> Iterator[Step]:
    """Yield random operations, of some or all of the kinds that the store has.

    Two of the first members always stay voters. Most operations happen just before a fault, which
    then interrupts them, or while it lasts.
    """
    if not store.operations:
        return
    count = 1 + chance.below(len(store.operations))
    operations = chance.sample(store.operations, len(store.operations) if uses_all else count)
    members = tuple(store.members)
    first_members = [member for member in members if member not in store.spares]
    staying = chance.sample(first_members, min(2, len(first_members)))
    movable = [member for member in members if member not in staying]
    for _ in range(3 + chance.below(12)):
        operation, (start_s, seconds) = chance.choice(operations), chance.choice(periods)
        just_before = start_s - chance.choice((0.002, 0.005, 0.02))
        during = start_s + seconds * chance.random()
        any_time = chance.uniform(0.0, storm_s)
        at = round(chance.choice((just_before, during, during, any_time, any_time)), 3)
        candidates = movable if operation in MEMBERSHIP else members
        if candidates and 0.0 <= at < storm_s:
            yield Step(at, operation, chance.choice(candidates), chance.choice(members))
