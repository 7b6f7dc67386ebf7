"""Runs one schedule, from the first election to the recovery."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import attrs

from kactors.checking.operation import Operation
from kactors.checking.raft_specification import Specification
from kactors.checking.raft_violations import Violation
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence
from kactors.faults.injector import Counts
from kactors.search.run_summary import coverage_of_faults
from kactors.testing.evidence import history_decided, history_limits
from kactors.testing.raft.adapters.load import implementation_of
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Testable
from kactors.testing.raft.checks.progress_phase import run_progress_phase
from kactors.testing.raft.checks.recovery_phase import run_recovery_phase
from kactors.testing.raft.checks.specification import compared
from kactors.testing.raft.schedules.schedule import Calm, Origin, Schedule, Tally
from kactors.testing.raft.simulation.injector import Injector
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.simulation.world import Broken, Ignored, World
lazy from kactors.testing.raft.subject import Hunt

_MS = 1_000_000
#: Election timeouts for which a fault waits for its moment.
_WAIT_TIMEOUTS = 3
_NOT_COMPARED = "no step was compared with the specification: pass trace events to Seat.observe"
#: By the origin of a schedule, the cases in which gaps are no more than warnings.
_CASES: Final[Mapping[Origin, Mapping[str, str]]] = {
    Origin.WRITTEN: {"restarts-not-tested": "chosen"},
    Origin.NAMED: {"restarts-not-tested": "chosen", "liveness-not-checked": "drawn"},
    Origin.DRAWN: {"liveness-not-checked": "drawn"},
}


@attrs.frozen(eq=False)
class RaftOutcome:
    """The outcome of a run.

    Attributes:
        violation: the violated property; ``None`` if there is none.
        virtual_ns: the virtual duration of the run.
        steps: the number of events in the run.
        digest: a hash of the run; identical runs have the same digest.
        acknowledged, served: the numbers of writes and of reads for which clients got a response.
        terms: the newest term that had a leader.
        probes: the abstract states that were reached, each with the count 1.
        history: the history of the clients, if requested.
        limits: sentences about what the run could not check.
        ignored: 1 for the id of each of the ``accepted_findings``.
        unfinished: the reason why the run has ended early; it has then not passed, even without a
            violation. Empty if it has come to its end.
        undecided: the parts of the clients' history that were too hard to check.
        accepted_findings: those after which the run has gone on.
    """

    schedule: Schedule
    violation: Violation | None
    virtual_ns: int
    steps: int
    digest: int
    tally: Tally
    acknowledged: int
    served: int
    terms: int
    history: tuple[Operation, ...] = ()
    probes: dict[str, int] = attrs.field(factory=dict)
    limits: tuple[Notice, ...] = ()
    ignored: dict[str, int] = attrs.field(factory=dict)
    unfinished: str = ""
    undecided: int = 0
    accepted_findings: tuple[Notice, ...] = ()

    @property
    def coverage(self) -> Coverage:
        """The parts that the run has tested."""
        coverage = coverage_of_faults(self.faults).requiring(*run_evidence(self))
        return attrs.evolve(coverage, limits=self.limits, ended_early=self.violation is not None)

    @property
    def virtual_s(self) -> float:
        """The virtual duration of the run in seconds."""
        return self.virtual_ns / 1e9

    @property
    def faults(self) -> dict[str, Counts]:
        """Counts of planned, started and effective faults, by the name of their kind."""
        return {
            kind.value: Counts(counts.armed, counts.fired, counts.felt)
            for kind, counts in self.tally.counts.items()
        }


def run_evidence(runs: "RaftOutcome | World | Hunt") -> tuple[Evidence, ...]:
    """Return the evidence that each run needs for a pass."""
    # The runs that are stuck take longest, so those that have reached a limit may be the failures.
    lack = f"a run was ended early: {runs.unfinished}"
    completion = Evidence("run-completed", lack, not runs.unfinished, in_every_run=True)
    return completion, history_decided(runs.undecided)


def run(
    schedule: Schedule,
    implementation: Testable = OURS,
    *,
    recorder: Recorder | None = None,
    observe: Callable[[Any], None] | None = None,
    with_history: bool = False,
) -> RaftOutcome:
    """Run ``schedule``; the result is always the same.

    A violated property raises no exception: it is the outcome's `RaftOutcome.violation`. Use
    `survives` to get an exception.

    Args:
        schedule: the faults and settings.
        implementation: an adapter, a plain class, or a module that starts members.
        recorder: records every event.
        observe: called with the trace events of members.
        with_history: whether to store the operations of clients.
    """
    specification = Specification()
    if schedule.specification:
        observe = compared(specification, observe, lambda error: world.observer.excuses(error))  # noqa: PLW0108 - there is no world yet
    tested = implementation_of(implementation)
    liveness = schedule.calm is not Calm.NONE
    violation: Violation | None = None
    with World.open(
        tested,
        schedule.knobs,
        schedule.seed,
        schedule.timing,
        recorder=recorder,
        observe=observe,
        liveness=liveness,
    ) as world:
        world.acceptance = Acceptance.of(schedule.accepted)
        try:
            with suppress(Ignored):
                _run_chaos_phase(world, schedule)
                if liveness:
                    recover(world, schedule.calm)
                world.check_logs()
            world.clients.check_history()
            world.check_survived()
        except Broken as broken:
            violation = broken.violation
            world.note(violation.member, "violation", str(violation))
    if schedule.specification and not specification.steps:
        world.warn(Notice("specification-not-compared", _NOT_COMPARED))
    world.count_effects()
    clients = world.clients
    accepted = tuple(violation.finding for violation in world.accepted.values())
    return RaftOutcome(
        schedule=schedule,
        violation=violation,
        virtual_ns=world.now_ns,
        steps=world.steps,
        digest=world.network.fingerprint ^ world.steps << 20 ^ world.now_ns,
        tally=world.tally,
        acknowledged=clients.acknowledged,
        served=clients.served,
        terms=max(world.observer.leaders, default=0),
        history=tuple(clients.history()) if with_history else (),
        probes=world.coverage.states,
        limits=(*limits_of(world, schedule), *history_limits(accepted)),
        ignored=dict.fromkeys(world.accepted, 1),
        unfinished=world.unfinished,
        undecided=world.undecided,
        accepted_findings=accepted,
    )


def limits_of(world: World, schedule: Schedule) -> Iterator[Notice]:
    """Yield what a run could not check, which is a gap only as far as the user has asked for it."""
    cases = _CASES[schedule.origin]
    for limit in world.limits:
        yield limit.in_case(cases.get(limit.code, limit.case))


def recover(world: World, calm: Calm) -> None:
    """End the faults, and check that the cluster, or a quorum of it, works again."""
    if hasattr(world, "recover"):  # that of programs knows what can be observed of them
        world.recover(calm)
    elif not run_progress_phase(world, calm):
        run_recovery_phase(world, calm)


def _run_chaos_phase(world: World, schedule: Schedule) -> None:
    injector = Injector(world)
    timeout_ns = world.knobs.election_ticks * world.knobs.tick_ms * _MS
    world.begin()
    world.run_for(schedule.warm_up_ms * _MS)
    for fault in schedule.faults:
        world.run_for(fault.after_ms * _MS)
        if fault.when is not None:
            world.run_until(fault.when, _WAIT_TIMEOUTS * timeout_ns)
        injector.inject(fault)
        world.check()
    world.run_for(schedule.wind_down_ms * _MS)
