"""A Raft cluster as a hypothesis state machine.

A rule is a fault or a period of time, never a single message: with rules for messages, five hundred
runs did not find what these rules find in ten. Use it as any other::

    class MyRaft(RaftMachine):
        implementation = MY_RAFT

    TestMyRaft = MyRaft.TestCase
"""

from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from typing import Any, ClassVar

import attrs
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from kactors.evidence.acceptance import Acceptance
from kactors.testing.raft.adapters.load import implementation_of
from kactors.testing.raft.adapters.ours import OURS
from kactors.testing.raft.adapters.protocol import Capability, Testable
from kactors.testing.raft.checks.adapter_check import untested_sizes
from kactors.testing.raft.run import limits_of, recover, run_evidence
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.schedule import Calm, Kind, RaftFault, Schedule, Target, fitted
from kactors.testing.raft.simulation.injector import Injector
from kactors.testing.raft.simulation.world import Broken, Ignored, World
from kactors.testing.raft.subject import Scope
from kactors.testing.raft.survive import NoViolation, explain
from kactors.testing.raft.verdict import conclude, with_pytests

_MS = 1_000_000
_TIMEOUT_MS = 1000
_TARGETS = st.sampled_from([Target.LEADER, Target.OLD_LEADER, Target.MOST_BEHIND, Target.ANY])
_SPANS_MS = st.sampled_from([100, 500, 1000, 2000, 4000])
_PICKS = st.integers(0, 23)


class RaftMachine(RuleBasedStateMachine):
    """A cluster that hypothesis controls step by step, with checks after every step."""

    #: The Raft to test: an adapter, a plain class, or a module that starts members.
    implementation: ClassVar[Testable] = OURS
    #: The cluster sizes; by default all in which the implementation works.
    sizes: ClassVar[tuple[int, ...]] = ()
    #: The ids of accepted findings, gaps and warnings, as for ``--accept``.
    accepted: ClassVar[Sequence[str]] = ()

    def __init__(self) -> None:
        super().__init__()
        self.world: World
        self.injector: Injector
        #: The steps so far, with which `survives` repeats the run.
        self.schedule = Schedule()
        self.broken = False
        self._tested = implementation_of(type(self).implementation)
        self._scope = Scope(members=tuple(self.sizes), accepted=with_pytests(self.accepted))
        self._knobs = Knobs()
        self._opened = ExitStack()

    @initialize(
        members=st.sampled_from([3, 5, 4, 2, 7, 1]),
        batch=st.sampled_from([1, 2, 1024]),
        latency_ms=st.sampled_from([1, 50, 300]),
        sync_ms=st.sampled_from([0, 5, 100]),
        pre_vote=st.booleans(),
        seed=st.integers(0, 2**32 - 1),
    )
    def begin(
        self,
        members: int,
        batch: int,
        latency_ms: int,
        sync_ms: int,
        pre_vote: bool,
        seed: int,
    ) -> None:
        """Start a cluster and let it elect a leader."""
        self._knobs = Knobs(
            members=members,
            append_entries=batch,
            latency_ms=latency_ms,
            sync_ms=sync_ms,
            pre_vote=pre_vote,
            check_quorum=pre_vote,
        )
        drawn = Schedule(self._knobs, warm_up_ms=3 * _TIMEOUT_MS, seed=seed)
        self.schedule = attrs.evolve(self._scope.prepare(drawn, self._tested), wind_down_ms=0)
        opened = World.open(self._tested, self.schedule.knobs, seed, self.schedule.timing)
        self.world = self._opened.enter_context(opened)
        self.world.acceptance = Acceptance.of(self.schedule.accepted)
        self.injector = Injector(self.world)
        self._step(self.world.begin)
        self._step(self.world.run_for, self.schedule.warm_up_ms * _MS)

    def _step(self, action: Callable[..., object], *arguments: Any) -> None:
        """Execute an action, unless the run has ended.

        Raises:
            PropertyBroken: a property does not hold.
        """
        if self.broken:
            return
        try:
            action(*arguments)
            self.world.check()
        except Broken as problem:
            self.broken, broken = True, problem
        else:
            return
        if isinstance(broken, Ignored):
            return
        self._opened.close()
        # Outside of the handler, whose exception would become a part of the member's traceback.
        with suppress(NoViolation):
            failure = explain(self.schedule, self._tested)
            if failure.violation == broken.violation:
                raise failure
        raise broken  # the rules of a subclass may have done what no schedule holds

    def _run_for_ms(self, span_ms: int) -> None:
        span_ms = fitted(Schedule(self._knobs, wind_down_ms=span_ms), self._tested).wind_down_ms
        waited_ms = self.schedule.wind_down_ms + span_ms
        self.schedule = attrs.evolve(self.schedule, wind_down_ms=waited_ms)
        self._step(self.world.run_for, span_ms * _MS)

    def _inject_fault(self, kind: Kind, target: Target, span_ms: int, pick: int) -> None:
        drawn = Schedule(self._knobs, (RaftFault(kind, target, span_ms=span_ms, pick=pick),))
        for possible in fitted(drawn, self._tested).faults:
            fault = attrs.evolve(possible, after_ms=self.schedule.wind_down_ms)
            faults = (*self.schedule.faults, fault)
            self.schedule = attrs.evolve(self.schedule, faults=faults, wind_down_ms=0)
            self._step(self.injector.inject, fault)
            # As in the run of a schedule, what is due at once precedes the next fault.
            self._step(self.world.run_for, 0)

    @rule(span_ms=_SPANS_MS)
    def wait(self, span_ms: int) -> None:
        """Run for some time."""
        self._run_for_ms(span_ms)

    @rule(whom=_TARGETS, pick=st.integers(0, 2))
    def propose(self, whom: Target, pick: int) -> None:
        """Let clients send many commands."""
        self._inject_fault(Kind.BURST, whom, 0, pick)

    @rule(
        kind=st.sampled_from(
            [Kind.ISOLATE, Kind.PROPOSE_AND_ISOLATE, Kind.ISOLATE_PAIR, Kind.DEAF, Kind.MUTE]
        ),
        whom=_TARGETS,
        span_ms=_SPANS_MS,
        pick=_PICKS,
    )
    def isolate(self, kind: Kind, whom: Target, span_ms: int, pick: int) -> None:
        """Disconnect a member."""
        self._inject_fault(kind, whom, span_ms, pick)

    @rule(
        kind=st.sampled_from(
            [Kind.BRIDGE, Kind.PARTITION, Kind.RING, Kind.SWIZZLE_CLOG, Kind.CLOG]
        ),
        span_ms=_SPANS_MS,
        pick=_PICKS,
    )
    def divide(self, kind: Kind, span_ms: int, pick: int) -> None:
        """Disconnect or delay several links."""
        self._inject_fault(kind, Target.ANY, span_ms, pick)

    @rule(
        kind=st.sampled_from([Kind.BOUNCE, Kind.REBOOT, Kind.LONG_BOUNCE, Kind.BOUNCE_AT_STEP]),
        whom=_TARGETS,
        span_ms=_SPANS_MS,
        pick=_PICKS,
    )
    def crash(self, kind: Kind, whom: Target, span_ms: int, pick: int) -> None:
        """Stop a member for some time."""
        self._inject_fault(kind, whom, span_ms, pick)

    @rule(span_ms=_SPANS_MS, pick=_PICKS)
    def black_out(self, span_ms: int, pick: int) -> None:
        """Stop all members."""
        self._inject_fault(Kind.BOUNCE_ALL, Target.ANY, span_ms, pick)

    @rule(
        kind=st.sampled_from([Kind.STALLED_DISK, Kind.SLOW_DISK, Kind.PAUSE, Kind.CLOCK_JUMP]),
        whom=_TARGETS,
        span_ms=_SPANS_MS,
        pick=_PICKS,
    )
    def delay(self, kind: Kind, whom: Target, span_ms: int, pick: int) -> None:
        """Disturb a member's disk, process or clock."""
        self._inject_fault(kind, whom, span_ms, pick)

    @precondition(lambda self: Capability.MEMBERSHIP in self._tested.capabilities)
    @rule(pick=st.integers(0, 191))
    def change(self, pick: int) -> None:
        """Change the members."""
        self._inject_fault(Kind.CHANGE, Target.LEADER, 0, pick)

    @rule()
    def heal(self) -> None:
        """Reconnect all links, and start all members."""
        self._inject_fault(Kind.HEAL, Target.ANY, 0, 0)

    def teardown(self) -> None:
        """End the faults, and check that the cluster becomes available."""
        if not hasattr(self, "world"):
            return
        with self._opened:
            self._step(recover, self.world, Calm.ALL)
            self._step(self.world.check_logs)
            # A known failure ends the run, but the history until then is still checked.
            self.broken = self.world.observer.broken is not None
            self._step(self.world.clients.check_history)
            self._step(self.world.check_survived)
        if self.world.observer.broken is None:  # or else the test has failed already
            sizes = untested_sizes(self._tested, self._scope.members)
            remarks = (*sizes, *limits_of(self.world, self.schedule))
            findings = (violation.finding for violation in self.world.accepted.values())
            conclude(remarks, run_evidence(self.world), self._scope.accepted, findings)
