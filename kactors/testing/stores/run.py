"""Runs a store under faults, as a subject of the engine."""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from inspect import isclass
from math import inf
from typing import Final

import attrs

from kactors.checking import Operation
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults.fault import Fault
from kactors.faults.injector import Counts, FiredFault
from kactors.faults.plan import FaultPlan
from kactors.search import Subject, items_of, milder
from kactors.search.run_summary import coverage_of_faults
from kactors.search.signatures import refined
from kactors.search.subject import with_ideal_timing
from kactors.storage.lost_file import LostFile
from kactors.testing.evidence import (
    AcceptingOutcome,
    add_by_signature,
    history_decided,
    history_limits,
    named_without_effect,
)
from kactors.testing.stores.exits import EXCUSED_EXITS, MemberExit
from kactors.testing.stores.failover import Acknowledgement, done_without
from kactors.testing.stores.losses import HungWrite
from kactors.testing.stores.running_store import RunningStore, running
from kactors.testing.stores.schedule import Measurements, Schedule, draw_schedule
from kactors.testing.stores.store import FAULTS, WORKLOADS, Store, StoreError, offered_workloads
from kactors.testing.stores.workload import FINAL_CLIENT, Checked, Violation

__all__ = ["Schedule", "StoreOutcome", "StoreSubject"]

#: The probes of a run in which a write was acknowledged after a kind of fault, or in a workload.
WRITE_AFTER: Final = "write after {}"
WRITE_IN: Final = "write in {}"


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
        missed: the faults of the user's list that had no effect in this run, each with its class;
            that is empty if the run has none of them.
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
    missed: Mapping[str, str] = attrs.field(factory=dict, repr=False, eq=False)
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
        """The parts that the run has tested; what it has not drawn is a gap only for a hunt."""
        has_failed = bool(self.new_findings)
        untested: dict[str, Notice | None] = {}
        for name, kind in () if has_failed else self.missed.items():
            untested[name] = named_without_effect(name, kind, case="drawn") if kind else None
        for name in () if has_failed else self.untested:
            text = (
                f"the operation {name} never succeeded, so it was not tested: "
                "check the client's method, or make more runs (--runs)"
            )
            untested[name] = Notice("operation-not-tested", text, case="drawn", operation=name)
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
            exits = list(running_store.exits())
            logs = running_store.logs()
            faults, limits = injector.counts(), tuple(running_store.limits())
            errors = list(running_store.survived_errors())
            history = tuple(clients.history)
        checked = clients.workload.check(history, is_read=running_store.steady.has_read_all)
        failures = self._unexcused(exits, schedule)
        violations = [*self._violations(running_store, schedule, checked, failures), *errors]
        kind, symptom, violation = violations[0] if violations else ("", "", None)
        further: dict[str, Notice] = {}
        for other, detail, finding in violations:
            add_by_signature(further, refined(other, detail), finding)
        further.pop(refined(kind, symptom), None)
        limits += (*checked.limits, *self._incomplete_workloads(clients.methods))
        if exits and not failures:
            limits += (EXCUSED_EXITS,)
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
            missed={} if store.faults == FAULTS else _missed(store, schedule, spans),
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
        exits: list[MemberExit],
    ) -> Iterator[Violation]:
        """Yield each violation, the gravest first."""
        clients, steady = running_store.clients, running_store.steady
        for symptom, finding in clients.broken.values():
            yield Violation("client", symptom, finding)
        yield from checked.violations
        for ended in exits:
            yield ended.violation(is_forbidden=self.store.may_exit is False)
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

    def _unexcused(self, exits: list[MemberExit], schedule: Schedule) -> list[MemberExit]:
        """Return the exits that fail a run; see `kactors.testing.stores.exits`."""
        if self.store.may_exit is not None:
            return [] if self.store.may_exit else exits
        if crashes := [ended for ended in exits if ended.is_crash]:
            return crashes
        unexplained = [ended for ended in exits if not ended.was_removed]
        if unexplained and schedule.plan:
            without_faults = self.run(attrs.evolve(schedule, plan=FaultPlan()))
            if "exit" not in without_faults.kinds.values():
                return []
        return unexplained

    def _incomplete_workloads(self, methods: set[str]) -> Iterator[Notice]:
        for workload, needed in WORKLOADS.items():
            if (missing := set(needed) - methods) and missing != set(needed):
                text = (
                    f"the client has no method {min(missing)}, so {workload} cannot be tested: "
                    "add that method, or rename the other one if it is no operation"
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


def _missed(store: Store, schedule: Schedule, spans: Sequence[FiredFault]) -> dict[str, str]:
    """Return `StoreOutcome.missed`."""
    felt = {span.planned for span in spans if span.felt or span.fault.stops_host}
    missed = dict.fromkeys(store.faults, "")
    for fault, name in schedule.main_parts:
        if fault in felt:
            missed.pop(name, None)
        elif name in missed and fault in schedule.plan:
            missed[name] = missed[name] or fault.kind
    return missed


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
