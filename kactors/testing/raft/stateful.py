"""A Raft cluster as a hypothesis state machine.

A rule is a fault or a period of time, never a single message: with rules for messages, five hundred
runs did not find what these rules find in ten. Use it as any other::

    class MyRaft(RaftMachine):
        implementation = MY_RAFT

    TestMyRaft = MyRaft.TestCase
"""

from typing import ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from kactors.testing.raft.injector import Injector
from kactors.testing.raft.knobs import Knobs
from kactors.testing.raft.ours import OURS
from kactors.testing.raft.protocol import Capability, Implementation
from kactors.testing.raft.recovery_phase import run_recovery_phase
from kactors.testing.raft.schedule import Calm, Fault, Kind, Target
from kactors.testing.raft.world import Broken, World

_MS = 1_000_000
_TIMEOUT_MS = 1000
_TARGETS = st.sampled_from([Target.LEADER, Target.OLD_LEADER, Target.MOST_BEHIND, Target.ANY])
_SPANS_MS = st.sampled_from([100, 500, 1000, 2000, 4000])
_PICKS = st.integers(0, 23)


class RaftMachine(RuleBasedStateMachine):
    """A cluster that hypothesis controls step by step, with checks after every step."""

    #: The Raft to test.
    implementation: ClassVar[Implementation] = OURS

    def __init__(self) -> None:
        super().__init__()
        self.world: World
        self.injector: Injector
        self.broken = False

    @initialize(
        members=st.sampled_from([3, 5, 4, 2]),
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
        knobs = Knobs(
            members=members,
            append_entries=batch,
            latency_ms=latency_ms,
            sync_ms=sync_ms,
            pre_vote=pre_vote,
            check_quorum=pre_vote,
        )
        self.world = World(self.implementation, knobs, seed)
        self.injector = Injector(self.world)
        self.world.begin()
        self._run_for_ms(3 * _TIMEOUT_MS)

    def _run_for_ms(self, span_ms: int) -> None:
        try:
            self.world.run_for(span_ms * _MS)
        except Broken:
            self.broken = True
            raise

    def _inject_fault(self, kind: Kind, target: Target, span_ms: int, pick: int) -> None:
        try:
            self.injector.inject(Fault(kind, target, span_ms=span_ms, pick=pick))
            self.world.check()
        except Broken:
            self.broken = True
            raise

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

    @precondition(lambda self: Capability.MEMBERSHIP in self.implementation.capabilities)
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
        if hasattr(self, "world") and not self.broken:
            run_recovery_phase(self.world, Calm.ALL)
