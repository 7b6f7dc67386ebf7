"""Runs a store under faults, as a subject of the engine."""

import io
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import redirect_stderr
from typing import Any, Final

import attrs

from kactors.actors import World
from kactors.checking import Get, Operation, Put
from kactors.checking.linearizability import Check
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice, without_details
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults import FaultPlan
from kactors.faults.injector import Counts
from kactors.faults.vocabulary import add_roles, damaged_hosts
from kactors.search import Subject, items_of, milder
from kactors.search.run_summary import coverage_of_faults
from kactors.search.signatures import LAST_WORDS, refined
from kactors.search.subject import with_ideal_timing
from kactors.testing.evidence import (
    AcceptingOutcome,
    add_by_signature,
    history_decided,
    history_limits,
)
from kactors.testing.stores.clients import FINAL_CLIENT, PAUSE_S, Clients
from kactors.testing.stores.failover import done_without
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
class StoreOutcome(AcceptingOutcome):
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
        further: the other violations, by their signatures.
        kinds: the kind of each violation, by its id.
        undecided: the parts of the history that were too hard to check.
        probes: the members that the store has `done_without`.
    """

    schedule: Schedule
    violation: Notice | None
    kind: str
    answered: int
    unknown: int
    history: tuple[Operation, ...] = attrs.field(repr=False, eq=False)
    logs: Mapping[str, str] = attrs.field(repr=False, eq=False)
    faults: dict[str, Counts] = attrs.field(factory=dict, repr=False, eq=False)
    limits: tuple[Notice, ...] = ()
    untested: tuple[str, ...] = ()
    symptom: str = ""
    further: Mapping[str, Notice] = attrs.field(factory=dict, repr=False, eq=False)
    kinds: Mapping[str, str] = attrs.field(factory=dict, repr=False, eq=False)
    undecided: int = 0
    probes: dict[str, int] = attrs.field(factory=dict, repr=False, eq=False)

    @property
    def findings(self) -> list[Notice]:
        """All violations, the gravest first."""
        return [] if self.violation is None else [self.violation, *self.further.values()]

    @property
    def coverage(self) -> Coverage:
        """The parts that the run has tested."""
        has_failed, untested = bool(self.new_findings), {}
        for name in () if has_failed else self.untested:
            text = f"the operation {name} never succeeded, so it was not tested"
            untested[name] = Notice("operation-not-tested", text, operation=name)
        has_written = any(
            isinstance(operation.action, Put) and operation.return_ns is not None
            for operation in self.history
        )
        coverage = coverage_of_faults(self.faults).requiring(
            Evidence("operation-acknowledged", "no write was acknowledged", has_written),
            history_decided(self.undecided),
        )
        limits = (*self.limits, *history_limits(self.accepted_findings))
        return attrs.evolve(coverage, untested=untested, limits=limits, ended_early=has_failed)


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

    def __init__(self, store: Store, name: str = "store", accepted: Sequence[str] = ()) -> None:
        self.store = store
        self.name = name
        self.accepted = tuple(accepted)

    def draw(self, seed: int, number: int) -> Schedule:
        """Return a schedule with a few random faults and operations."""
        return attrs.evolve(draw_schedule(self.store, seed, number), accepted=self.accepted)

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
        world = World(schedule.seed, timing=schedule.timing, strict_hosts=False)
        with redirect_stderr(io.StringIO()), world:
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
            probes = [*done_without(injector.spans(), clients.acknowledgements)]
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
        result = self._check(history, all_parts=bool(schedule.accepted))
        if result.failures and schedule.accepted:  # wrong reads would hide a wrong cas
            writes = check_history([one for one in history if not isinstance(one.action, Get)])
            result = attrs.evolve(result, failures=result.failures + writes.failures)
        violations = list(self._violations(clients, result, exits))
        violations += [("assertion", error.kind, error.notice) for error in assertions]
        kind, symptom, violation = violations[0] if violations else ("", "", None)
        further: dict[str, Notice] = {}
        for other, detail, finding in violations:
            add_by_signature(further, refined(other, detail), finding)
        further.pop(refined(kind, symptom), None)
        limits += tuple(self._limits(has_exits=bool(exits)))
        operations = store.operations + ("cas",) * ("cas" in clients.methods)
        return StoreOutcome(
            schedule, violation, kind, symptom=symptom, further=further,
            answered=sum(operation.return_ns is not None for operation in history),
            unknown=sum(operation.unknown for operation in history),
            history=history, logs=logs, faults=faults, limits=limits,
            kinds={finding.id: other for other, _, finding in violations},
            undecided=result.undecided, probes=dict.fromkeys(probes, 1),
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

    def _check(self, history: Sequence[Operation], *, all_parts: bool) -> Check:
        """Check a history, without the reads that may be stale."""
        return check_history(
            [
                operation
                for operation in history
                if not isinstance(operation.action, Get)
                or self.store.promise == "linearizable"
                or operation.client == FINAL_CLIENT
            ],
            all_parts=all_parts,
        )

    def _violations(
        self, clients: Clients, result: Check, exits: list[tuple[str, Notice]]
    ) -> Iterator[tuple[str, str, Notice]]:
        """Yield the kind, the symptom and the finding of each violation, the gravest first."""
        for symptom, finding in clients.broken.values():
            yield "client", symptom, finding
        promise = self.store.promise
        for failure in result.failures:
            text, symptom = f"not {promise}: {failure}", failure.symptom
            yield promise, symptom, Notice("not-linearizable", text, symptom=symptom)
        for symptom, finding in () if self.store.may_exit else exits:
            yield "exit", symptom, finding
        if clients.awaited is not None and not clients.ended:
            kind, awaited = clients.awaited
            text = f"{awaited} {self.store.recovery:g} s after the last fault"
            if clients.last_errors:
                text += f": {clients.last_errors}"
            yield kind, "", Notice("store-not-recovered", text, check=kind)

    def _limits(self, *, has_exits: bool) -> Iterator[Notice]:
        if has_exits and self.store.may_exit:
            yield Notice("member-restarted", _MEMBER_ENDED)
        for name in self.store.faults:
            if self.store.faults != FAULTS and not possible_faults(self.store, name):
                text = f"the fault {name} needs more members, so it was not tested"
                yield Notice("fault-impossible", text, fault=name)

    def accepting(self, schedule: Schedule, ids: Sequence[str]) -> Schedule:
        """Return a schedule whose run also goes on after these findings."""
        return attrs.evolve(schedule, accepted=(*schedule.accepted, *ids))

    def finding(self, outcome: StoreOutcome) -> Notice:
        """Return the gravest violation."""
        return outcome.findings[0]

    def signature(self, outcome: StoreOutcome) -> Hashable:
        """Return the violated property and the symptom, without values and times."""
        return refined(outcome.kind, outcome.symptom) or None

    def further_violations(self, outcome: StoreOutcome) -> Mapping[str, Notice]:
        """Return the violations besides the gravest."""
        return outcome.further


def _describe_exit(name: str, ending: Any) -> tuple[str, Notice]:
    """Return the symptom and the finding of a member that has ended by itself."""
    last_words = LAST_WORDS.search(ending.output)
    cause = last_words[0] if last_words else _last_lines(ending.output, 1) or ending.error or ""
    text = f"{name} has ended by itself with status {ending.status}"
    line = " ".join(str(cause).split())
    # Only a known kind of last words names the cause; any other is a line of the log.
    symptom = without_details(line) if LAST_WORDS.match(line) else ""
    words = without_details(line) if last_words else symptom
    return symptom, Notice(
        "member-exited", refined(text, line), status=ending.status, message=words
    )


def _last_lines(text: str, count: int = _LOG_LINES) -> str:
    return "\n".join(text.splitlines()[-count:])


def check_store(store: Store, accepted: tuple[str, ...] = ()) -> StoreOutcome:
    """Run a store without faults; return the outcome, which may have a violation.

    Raises:
        StoreError: the store does not work; the message contains the output of its members.
    """
    outcome = StoreSubject(store).run(
        Schedule(0, FaultPlan(), 2, open_loop=True, accepted=accepted)
    )
    writes = [operation for operation in outcome.history if isinstance(operation.action, Put)]
    if outcome.kind in {"recovery", "writes"} or all(write.return_ns is None for write in writes):
        why = outcome.violation or "no write was acknowledged"
        logs = "".join(
            f"\n--- {name}\n{_last_lines(text, 10)}" for name, text in outcome.logs.items() if text
        )
        raise StoreError(f"the store does not work without faults: {why}{logs}")
    return outcome
