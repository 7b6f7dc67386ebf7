"""Runs a store under faults, as a subject of the engine."""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from inspect import isclass
from math import inf
from typing import Any, Final

import attrs

from kactors.checking import Operation
from kactors.evidence.notice import Notice, without_details
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults.fault import Fault
from kactors.faults.injector import Counts, FiredFault
from kactors.faults.plan import FaultPlan
from kactors.search import Subject, items_of, milder
from kactors.search.run_summary import coverage_of_faults
from kactors.search.signatures import LAST_WORDS, refined
from kactors.search.subject import with_ideal_timing
from kactors.storage.lost_file import LostFile
from kactors.testing.evidence import (
    AcceptingOutcome,
    add_by_signature,
    history_decided,
    history_limits,
)
from kactors.testing.stores.failover import Acknowledgement, done_without
from kactors.testing.stores.losses import HungWrite
from kactors.testing.stores.running_store import RunningStore, last_lines, running
from kactors.testing.stores.schedule import Measurements, Schedule, draw_schedule, possible_faults
from kactors.testing.stores.store import FAULTS, WORKLOADS, Store, StoreError, offered_workloads
from kactors.testing.stores.workload import FINAL_CLIENT, Checked, Violation

__all__ = ["Schedule", "StoreOutcome", "StoreSubject"]

#: The probes of a run in which a write was acknowledged after a kind of fault, or in a workload.
WRITE_AFTER: Final = "write after {}"
WRITE_IN: Final = "write in {}"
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
        probes: the members that the store has `done_without`, `WRITE_AFTER` and `WRITE_IN`.
        acknowledged: the number of the random clients' writes that were acknowledged.
        served: the number of their requests that were answered.
        last_error: what the user's client has last raised.
        begins_ns: when each fault of the plan has begun, if it has.
        methods: those of the user's client.
        lost_files: what power failures have discarded, by member.
        hung_writes: the writes and syncs that have waited for a stalled disk.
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
    acknowledged: int = 0
    served: int = 0
    last_error: str = ""
    begins_ns: Mapping[Fault, int] = attrs.field(factory=dict, repr=False, eq=False)
    methods: frozenset[str] = attrs.field(default=frozenset(), repr=False, eq=False)
    lost_files: Mapping[str, Sequence[LostFile]] = attrs.field(factory=dict, repr=False, eq=False)
    hung_writes: tuple[HungWrite, ...] = attrs.field(default=(), repr=False, eq=False)

    @property
    def requests(self) -> float:
        """The number of requests that the random clients could have made."""
        return self.schedule.requests

    @property
    def lack_of_writes(self) -> str:
        """The text of the missing evidence, if no write was acknowledged."""
        text = f"no write was acknowledged in the workload {self.schedule.workload}"
        return f"{text}; the last error was {self.last_error}" if self.last_error else text

    @property
    def findings(self) -> list[Notice]:
        """All violations, the gravest first."""
        return [] if self.violation is None else [self.violation, *self.further.values()]

    @property
    def coverage(self) -> Coverage:
        """The parts that the run has tested."""
        has_failed, untested = bool(self.new_findings), {}
        for name in () if has_failed else self.untested:
            text = (
                f"the operation {name} never succeeded, so it was not tested: "
                "check the client's method, or make more runs (--runs)"
            )
            untested[name] = Notice("operation-not-tested", text, operation=name)
        has_written = self.acknowledged > 0
        lack = f"{self.lack_of_writes}. See why writes fail with: --no-faults --history FILE --logs"
        coverage = coverage_of_faults(self.faults).requiring(
            Evidence("operation-acknowledged", lack, has_written),
            history_decided(self.undecided),
        )
        limits = (*self.limits, *history_limits(self.accepted_findings))
        return attrs.evolve(coverage, untested=untested, limits=limits, ended_early=has_failed)


class StoreSubject(Subject[Schedule, StoreOutcome]):
    """A store under test, with the faults that it must survive."""

    sums = ("answered", "unknown", "served", "requests")
    together = 5
    parts = (items_of("plan"), items_of("steps"))
    simpler = (
        with_ideal_timing,
        lambda schedule: [attrs.evolve(schedule, age=0.0)] if schedule.age else [],
        milder("plan"),
        lambda schedule: (
            attrs.evolve(schedule, clients=count) for count in range(1, schedule.clients)
        ),
        lambda schedule: (
            attrs.evolve(schedule, seconds=round(schedule.seconds * share, 1))
            for share in (1 / 3, 2 / 3)
            if schedule.seconds > 5
        ),
    )

    def __init__(
        self,
        store: Store,
        name: str = "store",
        accepted: Sequence[str] = (),
        measurements: Measurements | None = None,
    ) -> None:
        self.store = store
        self.name = name
        self.accepted = tuple(accepted)
        workloads = offered_workloads(dir(store.client))
        self.measurements = measurements or Measurements(workloads=workloads)

    def draw(self, seed: int, number: int) -> Schedule:
        """Return a schedule with a few random faults and operations."""
        schedule = draw_schedule(self.store, seed, number, self.measurements)
        return attrs.evolve(schedule, accepted=self.accepted)

    def run(self, schedule: Schedule) -> StoreOutcome:
        """Run the store and its clients.

        Raises:
            StoreError: the client has a mistake, a program cannot be run, or the schedule names a
                member, an operation or a workload that the store lacks.
        """
        store = self.store
        for step in schedule.steps:
            if step.operation not in store.operations or {step.member, step.ask} - {*store.members}:
                raise StoreError(
                    f"the store lacks the operation or a member of the step {step}: "
                    "replay it with the store that it was saved for"
                )
        if isclass(store.client) and schedule.workload not in offered_workloads(dir(store.client)):
            needed = " and ".join(WORKLOADS[schedule.workload])
            raise StoreError(f"the workload {schedule.workload} needs a client with {needed}")
        with running(store, schedule) as running_store:
            world, clients = running_store.world, running_store.clients
            programs = running_store.programs
            is_ready = running_store.prepare()
            first_request, first_write = len(clients.history), len(clients.acknowledgements)
            injector = running_store.inject(schedule.plan if is_ready else FaultPlan())
            world.run_until(lambda: clients.ended or not is_ready, timeout=schedule.seconds)
            injector.heal()
            spans = injector.spans()
            writes = clients.acknowledgements[first_write:]
            probes = [*done_without(spans, writes), *_writes(schedule, spans, writes)]
            if is_ready:
                running_store.recover(spans)
            exits = [
                _describe_exit(name, ending)
                for name, program in programs.items()
                for ending in program.exits[running_store.early_exits[name] :]
                if ending.status and program.host.name not in running_store.damaged
            ]
            logs = running_store.logs()
            faults, limits = injector.counts(), tuple(world.simulation.limits_met)
            limits += tuple(text for program in programs.values() for text in program.limits())
            assertions = world.simulation.unhandled.assertions()
            history = tuple(clients.history)
        checked = clients.workload.check(history, is_read=running_store.steady.has_read_all)
        violations = list(self._violations(running_store, schedule, checked, exits))
        violations += [Violation("assertion", error.kind, error.notice) for error in assertions]
        kind, symptom, violation = violations[0] if violations else ("", "", None)
        further: dict[str, Notice] = {}
        for other, detail, finding in violations:
            add_by_signature(further, refined(other, detail), finding)
        further.pop(refined(kind, symptom), None)
        limits += (*checked.limits, *self._limits(clients.methods, has_exits=bool(exits)))
        operations = (*store.operations, "cas") if "cas" in clients.methods else store.operations
        return StoreOutcome(
            schedule,
            violation,
            kind,
            symptom=symptom,
            further=further,
            answered=sum(operation.return_ns is not None for operation in history),
            unknown=sum(operation.unknown for operation in history),
            history=history,
            logs=logs,
            faults=faults,
            limits=limits,
            kinds={finding.id: other for other, _, finding in violations},
            undecided=checked.undecided,
            probes=dict.fromkeys(probes, 1),
            untested=tuple(name for name in operations if not clients.succeeded[name]),
            acknowledged=len(writes),
            served=sum(
                operation.return_ns is not None and operation.client != FINAL_CLIENT
                for operation in history[first_request:]
            ),
            last_error=clients.last_error,
            begins_ns={span.planned or span.fault: span.began_ns for span in spans},
            methods=frozenset(clients.methods),
            lost_files={name: tuple(disk.lost_files) for name, disk in running_store.disks.items()},
            hung_writes=tuple(running_store.hung_writes),
        )

    def _violations(
        self,
        running_store: RunningStore,
        schedule: Schedule,
        checked: Checked,
        exits: list[tuple[str, Notice]],
    ) -> Iterator[Violation]:
        """Yield each violation, the gravest first."""
        clients, steady = running_store.clients, running_store.steady
        for symptom, finding in clients.broken.values():
            yield Violation("client", symptom, finding)
        yield from checked.violations
        for symptom, finding in () if self.store.may_exit else exits:
            yield Violation("exit", symptom, finding)
        if steady.awaited is not None and not clients.ended:
            kind, awaited = steady.awaited
            text = f"{awaited} {schedule.recovery_of(self.store):g} s after the last fault"
            if not steady.is_prepared:
                kind, text = "start", steady.lack_of_preparation
            if steady.last_errors:
                text += f": {steady.last_errors}"
            if steady.is_prepared:
                text += ". If the store only needs more time, give it a longer `recovery`"
            yield Violation(kind, "", Notice("store-not-recovered", text, check=kind))

    def _limits(self, methods: set[str], *, has_exits: bool) -> Iterator[Notice]:
        if has_exits and self.store.may_exit:
            yield Notice("member-restarted", _MEMBER_ENDED)
        for name in self.store.faults:
            if self.store.faults != FAULTS and not possible_faults(self.store, name):
                size = len(self.store.members)
                text = (
                    f"the fault {name} needs more members than {size}, so it was not tested: "
                    "add members, or remove it from `faults`"
                )
                yield Notice("fault-impossible", text, fault=name)
        for workload, needed in WORKLOADS.items():
            if (missing := set(needed) - methods) and missing != set(needed):
                text = (
                    f"the client has no method {min(missing)}, so {workload} cannot be tested: "
                    "add that method"
                )
                yield Notice("operation-not-tested", text, operation=min(missing))

    def returns_outcome(self, number: int) -> bool:
        """Return True for the first schedule, whose history a hunt may have to write."""
        return number == 0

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
    cause = last_words[0] if last_words else last_lines(ending.output, 1) or ending.error or ""
    text = f"{name} has ended by itself with status {ending.status}"
    line = " ".join(str(cause).split())
    # Only a known kind of last words names the cause; any other is a line of the log.
    symptom = without_details(line) if LAST_WORDS.match(line) else ""
    words = without_details(line) if last_words else symptom
    return symptom, Notice(
        "member-exited", refined(text, line), status=ending.status, message=words
    )


def _writes(
    schedule: Schedule, spans: Sequence[FiredFault], writes: Sequence[Acknowledgement]
) -> Iterator[str]:
    """Yield the probes for the workload and the kinds of faults that had an acknowledged write."""
    if not writes:
        return
    yield WRITE_IN.format(schedule.workload)
    last_call_ns, families = max(write.call_ns for write in writes), dict(schedule.families)
    for span in spans:
        if span.planned in families and (span.ended_ns or inf) < last_call_ns:
            yield WRITE_AFTER.format(families[span.planned])
