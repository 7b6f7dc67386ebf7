"""Runs a store under faults, as a subject of the engine."""

import io
from collections.abc import Hashable, Iterator, Mapping
from contextlib import redirect_stderr
from typing import Any, Final

import attrs

from kactors.actors import World
from kactors.checking import Get, Operation, Put, Verdict
from kactors.checking.linearizability import UNDECIDED
from kactors.errors import KactorsError
from kactors.evidence.notice import without_details
from kactors.evidence.verdict import Coverage
from kactors.faults import FaultPlan
from kactors.faults.injector import Counts
from kactors.faults.vocabulary import add_roles, damaged_hosts
from kactors.search import Subject, items_of, milder
from kactors.search.signatures import LAST_WORDS, refined
from kactors.search.subject import with_ideal_timing
from kactors.testing.stores.clients import PAUSE_S, Clients
from kactors.testing.stores.history import check_history
from kactors.testing.stores.schedule import (
    CLIENTS,
    STORM_S,
    Schedule,
    draw_schedule,
    possible_faults,
)
from kactors.testing.stores.store import FAULTS, Store, StoreError

__all__ = ["ANSWERS_MIN", "Schedule", "StoreOutcome", "StoreSubject", "check_store"]

#: Fewer answers for each schedule prove nothing: a seventh of what clients could get.
ANSWERS_MIN: Final = round(CLIENTS * STORM_S / (sum(PAUSE_S) / 2) / 7)
_LOG_LINES: Final = 500
_MEMBER_ENDED: Final = (
    "A member exited with an error, and was restarted. See its output with --logs; "
    "Store(may_exit=False) makes that a failure."
)


@attrs.frozen
class StoreOutcome:
    """The outcome of a run.

    Attributes:
        schedule: the schedule.
        violation: the promise that was broken, and how; None if all held.
        kind: the kind of the violation.
        answered, unknown: operations of clients.
        history: all of them.
        logs: the last lines that each member has written.
        faults: the numbers of planned, started and effective faults by kind.
        limits: the limits of the simulation and of the checker that the run has met.
        untested: the store's operations, and its ``cas``, that have not succeeded in this run.
        symptom: what tells the violation from others of its kind.
        further: the texts of the other violations, by their signatures.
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
    untested: tuple[str, ...] = ()
    symptom: str = ""
    further: Mapping[str, str] = attrs.field(factory=dict, repr=False, eq=False)

    @property
    def coverage(self) -> Coverage:
        """What the run has tested."""
        return Coverage(
            faults_listed=sum(counts.armed for counts in self.faults.values()),
            faults_started=sum(counts.fired for counts in self.faults.values()),
            random_faults=True,
            untested={
                name: f"the operation {name} never succeeded, so it was not tested"
                for name in (self.untested if self.violation is None else ())
            },
            limits=self.limits,
            ended_early=self.violation is not None,
        )


class StoreSubject(Subject[Schedule, StoreOutcome]):
    """A store under test, with the faults that it must survive."""

    sums = ("answered", "unknown")
    together = 5
    parts = (items_of("plan"), items_of("steps"))
    simpler = (
        with_ideal_timing,
        milder("plan"),
        lambda schedule: (
            attrs.evolve(schedule, clients=count) for count in range(1, schedule.clients)
        ),
        lambda schedule: (
            [attrs.evolve(schedule, seconds=schedule.seconds - 5.0)] if schedule.seconds > 5 else []
        ),
    )

    def __init__(self, store: Store, name: str = "store") -> None:
        self.store = store
        self.name = name

    def draw(self, seed: int, number: int) -> Schedule:
        """Return a schedule with a few random faults and operations."""
        return draw_schedule(self.store, seed, number)

    def run(self, schedule: Schedule) -> StoreOutcome:
        """Run the store and its clients.

        Raises:
            StoreError: the client has a mistake, a program cannot be run, or the schedule names a
                member or an operation that the store lacks.
        """
        store = self.store
        for step in schedule.steps:
            if step.operation not in store.operations or {step.member, step.ask} - {*store.members}:
                raise StoreError(f"the store lacks the operation or a member of the step {step}")
        with redirect_stderr(io.StringIO()), World(schedule.seed, timing=schedule.timing) as world:
            world.simulation.unhandled.silence()
            programs = dict(self._start_members(world, schedule.processors))
            world.run_for(store.start)
            # Programs may end at first, for instance while the others are not there yet.
            early_exits = {name: len(program.exits) for name, program in programs.items()}
            clients = Clients(world, store, schedule)
            add_roles(
                world.roles, tuple(store.members),
                leader=clients.leader, last_acknowledger=lambda: clients.acknowledger,
            )  # fmt: skip
            injector = world.inject(schedule.plan)
            clients.start(injector)
            world.run_until(lambda: clients.ended, timeout=schedule.seconds)
            injector.heal()
            damaged = damaged_hosts(span.fault for span in injector.spans())
            self._recover(world, clients, damaged)
            if clients.mistake:
                raise StoreError(clients.mistake)
            exits = [
                _describe_exit(name, ending)
                for name, program in programs.items()
                for ending in program.exits[early_exits[name] :]
                if ending.status and program.host.name not in damaged
            ]
            logs = {name: _last_lines(program.output) for name, program in programs.items()}
            faults, limits = injector.counts(), tuple(world.simulation.limits_met)
            limits += tuple(text for program in programs.values() for text in program.limits())
            assertions = world.simulation.unhandled.assertions()
        history = tuple(clients.history)
        violations, own_limits = self._judge(clients, exits)
        violations += [("assertion", error.kind, str(error)) for error in assertions]
        kind, symptom, violation = violations[0] if violations else ("", "", None)
        further = {refined(other, detail): text for other, detail, text in violations}
        further.pop(refined(kind, symptom), None)
        operations = store.operations + ("cas",) * ("cas" in clients.methods)
        return StoreOutcome(
            schedule, violation, kind, symptom=symptom, further=further,
            answered=sum(operation.return_ns is not None for operation in history),
            unknown=sum(operation.unknown for operation in history),
            history=history, logs=logs, faults=faults, limits=(*limits, *own_limits),
            untested=tuple(name for name in operations if not clients.succeeded[name]),
        )  # fmt: skip

    def _recover(self, world: World, clients: Clients, damaged: tuple[str, ...]) -> None:
        """Run until the final client is satisfied, or the time for the recovery is over."""
        clients.stopping = True
        # Stale reads are allowed until the members had time to agree.
        pause = self.store.recovery / 2 if self.store.promise == "durable" else 0.0
        world.run_until(lambda: clients.ended, timeout=pause)
        clients.start_final_client(damaged)
        world.run_until(
            lambda: clients.awaited is None or clients.ended, timeout=self.store.recovery - pause
        )

    def _start_members(self, world: World, processors: int) -> Iterator[tuple[str, Any]]:
        environment = {"GOMAXPROCS": str(processors)} if processors > 1 else {}
        environment.update(self.store.environment)
        for member in self.store.members:
            world.add_host(member)
        for member, commands in self.store.members.items():
            for number, command in enumerate(commands):
                try:
                    program = world.hosts[member].run_program(
                        command,
                        name=f"program-{number}",
                        restart_after=1.0,
                        environment=environment,
                        may_exit=True,
                    )
                except KactorsError as problem:
                    raise StoreError(f"{member}: {problem}") from problem
                yield (f"{member} {number + 1}" if number else member), program
            world.hosts[member].programs.clear()  # the fault `reboot` has to kill a member

    def _judge(
        self, clients: Clients, exits: list[str]
    ) -> tuple[list[tuple[str, str, str]], tuple[str, ...]]:
        """Return kind, symptom and text of each violation, the gravest first, and the limits."""
        violations = []
        if clients.broken:
            symptom = without_details(clients.broken.partition(": ")[2])
            violations.append(("client", symptom, clients.broken))
        promise = self.store.promise
        result = check_history(
            [
                operation
                for operation in clients.history
                if not isinstance(operation.action, Get)
                or promise == "linearizable"
                or operation.client.startswith("reader")
            ]
        )
        limits: tuple[str, ...] = (UNDECIDED,) if result.verdict is Verdict.UNKNOWN else ()
        if exits and self.store.may_exit:
            limits += (_MEMBER_ENDED,)
        limits += tuple(
            f"the fault {name} needs more members, so it was not tested"
            for name in self.store.faults
            if self.store.faults != FAULTS and not possible_faults(self.store, name)
        )
        violations += [
            (promise, failure.symptom, f"not {promise}: {failure}") for failure in result.failures
        ]
        for text in () if self.store.may_exit else exits:
            # Only a known kind of last words names the cause; any other is a line of the log.
            cause = LAST_WORDS.match(text.partition(": ")[2])
            violations.append(("exit", without_details(cause[0]) if cause else "", text))
        if clients.awaited is not None and not violations:  # which have ended the run early
            kind, awaited = clients.awaited
            violation = f"{awaited} {self.store.recovery:g} s after the last fault"
            if clients.last_errors:
                violation += f": {clients.last_errors}"
            violations.append((kind, "", violation))
        return violations, limits

    def signature(self, outcome: StoreOutcome) -> Hashable:
        """Return the violated property and the symptom, without values and times."""
        return refined(outcome.kind, outcome.symptom) or None

    def further_violations(self, outcome: StoreOutcome) -> Mapping[str, str]:
        """Return the violations besides the gravest."""
        return outcome.further


def _describe_exit(name: str, ending: Any) -> str:
    last_words = LAST_WORDS.search(ending.output)
    cause = last_words[0] if last_words else _last_lines(ending.output, 1) or ending.error or ""
    text = f"{name} has ended by itself with status {ending.status}"
    return f"{text}: {' '.join(str(cause).split())}" if cause else text


def _last_lines(text: str, count: int = _LOG_LINES) -> str:
    return "\n".join(text.splitlines()[-count:])


def check_store(store: Store) -> str | None:
    """Run a store without faults; return the violation of that run, if it has one.

    Raises:
        StoreError: the store does not work; the message contains the output of its members.
    """
    outcome = StoreSubject(store).run(Schedule(0, FaultPlan(), 2, open_loop=True))
    writes = [operation for operation in outcome.history if isinstance(operation.action, Put)]
    if outcome.kind in {"recovery", "writes"} or all(write.return_ns is None for write in writes):
        why = outcome.violation or "no write was acknowledged"
        logs = "".join(
            f"\n--- {name}\n{_last_lines(text, 10)}" for name, text in outcome.logs.items() if text
        )
        raise StoreError(f"the store does not work without faults: {why}{logs}")
    return outcome.violation
