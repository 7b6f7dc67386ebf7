"""Generates short schedules whose faults wait for rare moments.

A joint configuration or the transfer of a snapshot lasts a few round trips, so a fault at a random
time hardly ever meets one. An aimed storm consists of a few *episodes*. Each one starts something,
such as a change of the members, and then strikes at a `Moment` that follows from it. Often the
faults end right there, and a quorum has to make progress from that state without the others.

As in `schedules.storm`, every choice is a call of `Rng.below`, and 0 is the mildest.
"""

from collections.abc import Sequence
from typing import Final

import attrs

from kactors.testing.raft.adapters.protocol import Capability, Implementation, Rng
from kactors.testing.raft.adapters.traits import Trait, traits_of
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.schedules.late_answers import with_late_answers
from kactors.testing.raft.schedules.schedule import (
    Calm,
    Kind,
    Moment,
    Origin,
    RaftFault,
    Schedule,
    Target,
)
from kactors.testing.raft.schedules.storm import draw_knobs, offered_kinds, random_choice
from kactors.testing.raft.schedules.successions import with_succession

#: Faults after which a member, or its leader's knowledge of it, falls behind.
_OUTAGES: Final = (
    Kind.ISOLATE,
    Kind.MUTE,
    Kind.DEAF,
    Kind.LONG_BOUNCE,
    Kind.CLOG,
    Kind.PROPOSE_AND_ISOLATE,
    Kind.STALLED_DISK,
    Kind.STOP,
)
#: Faults of one member's power, disk or clock.
_FAILURES: Final = (
    Kind.BOUNCE,
    Kind.BOUNCE_MAJORITY,
    Kind.BOUNCE_AT_STEP,
    Kind.TORN_WRITE,
    Kind.DISK_ERROR,
    Kind.BIT_ROT,
    Kind.CLOCK_JUMP,
    Kind.CLOCK_BACK,
)
_POWER_LOSSES: Final = (Kind.BOUNCE, Kind.LONG_BOUNCE, Kind.BOUNCE, Kind.BOUNCE_AT_STEP)
#: What clients and operators ask of a cluster.
_REQUESTS: Final = (
    Kind.BURST,
    Kind.READS,
    Kind.CHANGE,
    Kind.ANY_CHANGE,
    Kind.COMPACT,
    Kind.TRANSFER,
    Kind.ANY_TRANSFER,
    Kind.BATCH,
    Kind.HINT,
)
_CHANGES: Final = (Kind.CHANGE, Kind.ANY_CHANGE)
#: Added to the pick of a change: its joint configuration lasts until it is left explicitly.
_STAYS_JOINT: Final = 16
_TARGETS: Final = (
    Target.INVOLVED,
    Target.LEADER,
    Target.INVOLVED,
    Target.LEADER,
    Target.ANY,
    Target.LAST_ACKNOWLEDGER,
    Target.MOST_BEHIND,
)
_ELECTION_MOMENTS: Final = (Moment.ELECTION, Moment.VOTE, Moment.CAMPAIGN, Moment.COMMIT)
#: One of this many aimed storms is only about snapshots, if the implementation has them.
_SNAPSHOT_STORMS: Final = 6
#: One of this many aimed storms with leases is only about the clock of a lease.
_LEASE_STORMS: Final = 6
#: One of this many other aimed storms lets a member pass on the snapshot that it has installed.
_RELAY_STORMS: Final = 12


def aimed_storm_for(rng: Rng, tested: Implementation) -> Schedule:
    """Return an `aimed_storm`; if members have their own I/O, often one that is made for them."""
    schedule = aimed_storm(rng, tested.capabilities, traits_of(tested))
    if not hasattr(tested, "world_class"):
        return schedule
    other = with_late_answers(rng, schedule, tested.capabilities)
    return with_succession(rng, schedule) if other is schedule and rng.below(3) else other


def aimed_storm(
    rng: Rng, capabilities: frozenset[Capability], traits: frozenset[Trait] = frozenset()
) -> Schedule:
    """Return a random schedule whose faults are triggered by events of the protocol."""
    knobs = _draw_knobs(rng, capabilities)
    timeout_ms = knobs.election_ticks * knobs.tick_ms
    offered = offered_kinds(capabilities, traits)
    episodes = _Episodes(rng, offered, knobs)
    episodes.prepare_members()
    choices = [episodes.elect, episodes.lag, episodes.request]
    if Capability.MEMBERSHIP in capabilities:
        choices += [episodes.change, episodes.change, episodes.join]
    if Capability.TRANSFER in capabilities:
        choices.append(episodes.transfer)
    if Capability.SNAPSHOTS in capabilities:
        choices.append(episodes.lag)
    for _ in range(1 + rng.below(5)):
        random_choice(rng, choices)()
    schedule = Schedule(
        knobs=knobs,
        faults=tuple(episodes.faults),
        calm=random_choice(rng, (Calm.ALL, Calm.QUORUM, Calm.QUORUM, Calm.QUORUM)),
        warm_up_ms=random_choice(rng, (1, 1, 2, 0)) * timeout_ms,
        wind_down_ms=random_choice(rng, (0, 0, timeout_ms // 10, 2 * timeout_ms)),
        seed=rng.below(1 << 32),
        origin=Origin.DRAWN,
    )
    if Capability.SNAPSHOTS in capabilities and rng.below(_SNAPSHOT_STORMS) == _SNAPSHOT_STORMS - 1:
        return _around_snapshots(rng, schedule, offered)
    if knobs.lease_reads and rng.below(_LEASE_STORMS) == _LEASE_STORMS - 1:
        episodes = _Episodes(rng, offered, knobs)
        episodes.outlast_lease()
        return attrs.evolve(schedule, faults=tuple(episodes.faults))
    if Capability.SNAPSHOTS in capabilities and rng.below(_RELAY_STORMS) == _RELAY_STORMS - 1:
        return _around_snapshots(rng, schedule, offered, passes_on=True)
    return schedule


def _around_snapshots(
    rng: Rng, schedule: Schedule, offered: Sequence[Kind], *, passes_on: bool = False
) -> Schedule:
    """Return the schedule with other faults, which leave a member nothing but a snapshot.

    A client's next entry would end that state, so these faults need settings of their own.
    """
    knobs = attrs.evolve(
        schedule.knobs,
        # Two members have to miss the snapshot, while a quorum commits its entries.
        members=5 if passes_on else random_choice(rng, (3, 3, 5)),
        latency_ms=min(schedule.knobs.latency_ms, 10),
        sync_ms=min(schedule.knobs.sync_ms, 60),
        load_ms=0,
    )
    episodes = _Episodes(rng, offered, knobs)
    if passes_on:
        episodes.pass_on_snapshot()
    else:
        episodes.prepare_members()
        episodes.install()
        episodes.rely_on_snapshot()
    return attrs.evolve(schedule, knobs=knobs, faults=tuple(episodes.faults))


def _draw_knobs(rng: Rng, capabilities: frozenset[Capability]) -> Knobs:
    """Return settings in which the episodes mostly succeed, and clients often do not interfere."""
    knobs = draw_knobs(rng, capabilities)
    return attrs.evolve(
        knobs,
        members=random_choice(rng, (3, 3, 3, 2, 2, 5, 4, 1)),
        election_ticks=random_choice(rng, (10, 10, 6, knobs.election_ticks)),
        latency_ms=random_choice(rng, (1, 10, 10, 50, knobs.latency_ms)),
        sync_ms=random_choice(rng, (0, 5, 60, knobs.sync_ms)),
        chunk_bytes=random_choice(rng, (knobs.chunk_bytes, 5)),
        load_ms=random_choice(rng, (0, 0, 500, knobs.load_ms)),
        apply_early=rng.below(2) == 1,
        read_thirds=random_choice(rng, (1, 1, 3, 0)),
        ask_any=rng.below(2) == 1,
        pending_reads=random_choice(rng, (knobs.pending_reads, knobs.pending_reads, 4)),
    )


class _Episodes:
    """Collects the faults of one schedule; kinds that are not offered are left out."""

    def __init__(self, rng: Rng, offered: Sequence[Kind], knobs: Knobs) -> None:
        self.faults: list[RaftFault] = []
        self._rng = rng
        self._offered = offered
        self._timeout_ms = knobs.election_ticks * knobs.tick_ms
        self._latency_ms = knobs.latency_ms
        self._members = knobs.members

    def _add(
        self,
        kinds: Sequence[Kind],
        target: Target = Target.LEADER,
        after_ms: int = 0,
        *,
        span_ms: int | None = None,
        pick: int | None = None,
        when: Moment | None = None,
    ) -> None:
        """Add a fault of one of the kinds; what is not given is drawn."""
        offered = [kind for kind in kinds if kind in self._offered]
        if not offered:
            return
        kind = random_choice(self._rng, offered)
        if span_ms is None:
            span_ms = self._timeout_ms * random_choice(self._rng, (1, 5, 10, 20, 40)) // 10
        if pick is None:
            pick = self._draw_pick(kind)
        self.faults.append(RaftFault(kind, target, after_ms, span_ms, pick, when))

    def _draw_pick(self, kind: Kind) -> int:
        rng = self._rng
        if kind is not Kind.ANY_CHANGE:
            return rng.below(192 if kind is Kind.CHANGE else 24)
        # One digit for each member that is changed, the leader's first; see `Operator`.
        digits = {
            random_choice(rng, (rng.below(self._members + 1), 0, self._members - 1)): 1
            + rng.below(3)
            for _ in range(random_choice(rng, (1, 1, 2, 3)))
        }
        return 3 * sum(digit * 4**place for place, digit in digits.items()) + rng.below(3)

    def _begin(self, kinds: Sequence[Kind], target: Target, span_ms: int | None = None) -> None:
        """Add the first fault of an episode, mostly when the cluster works again."""
        rng = self._rng
        after_ms = self._timeout_ms * random_choice(rng, (0, 1, 5, 10)) // 10
        if self.faults and rng.below(3) == 2:
            self._add((Kind.HEAL,), after_ms=after_ms, span_ms=0, pick=0)
            after_ms = 0
        when = None if rng.below(4) == 3 else Moment.STEADY
        self._add(kinds, target, after_ms, span_ms=span_ms, when=when)

    def _strike(self, moments: Sequence[Moment | None]) -> None:
        """Add one to three faults at a moment, and sometimes more at the next one."""
        rng = self._rng
        for _ in range(random_choice(rng, (1, 1, 2))):
            when = random_choice(rng, (*moments, Moment.NEW_STATE))
            way, after_ms = rng.below(6), 0
            if way >= 3:
                self._drop_at(when)
                when = None
            if way in (2, 3):
                self._add(_POWER_LOSSES, Target.INVOLVED, when=when)
                when = None
            for _ in range(rng.below(2) + (way not in (2, 3))):
                kinds = random_choice(
                    rng, (_OUTAGES, _REQUESTS, _FAILURES, _REQUESTS, self._offered)
                )
                self._add(kinds, random_choice(rng, _TARGETS), after_ms, when=when)
                when, after_ms = None, random_choice(rng, (0, 0, 2 * self._latency_ms))

    def prepare_members(self) -> None:
        """Add learners to promote, and sometimes enter a joint configuration that lasts."""
        rng, after_ms = self._rng, self._timeout_ms // 4
        if Kind.CHANGE not in self._offered:
            return
        for _ in range(random_choice(rng, (0, 0, 1, 1, 2))):
            self._add((Kind.CHANGE,), after_ms=after_ms, pick=0, when=Moment.STEADY)
            self._members += 1
        if rng.below(3) == 2:
            pick = 1 + rng.below(6) + _STAYS_JOINT + 24 * rng.below(8)
            self._add((Kind.CHANGE,), after_ms=2 * after_ms, pick=pick, when=Moment.STEADY)

    def elect(self) -> None:
        """Cause an election, and strike during it."""
        kinds = (Kind.ISOLATE, Kind.LONG_BOUNCE, Kind.PROPOSE_AND_ISOLATE, Kind.TRANSFER, Kind.STOP)
        timeouts = random_choice(self._rng, (2, 2, 3, 3, 4, 4, 1, 20))
        self._begin(kinds, Target.LEADER, timeouts * self._timeout_ms)
        self._strike(_ELECTION_MOMENTS)
        if timeouts > 4:  # a long outage shows many campaigns of one member
            self._add((Kind.HEAL,), after_ms=timeouts * self._timeout_ms, span_ms=0, pick=0)

    def outlast_lease(self) -> None:
        """Disturb the time of a leader that has a lease, replace it, and read from it."""
        rng, outage_ms = self._rng, 8 * self._timeout_ms
        self._add((Kind.BURST,), after_ms=self._timeout_ms, pick=0, when=Moment.STEADY)
        self._add((Kind.READS,), when=Moment.STEADY)
        self._add((Kind.ISOLATE,), after_ms=4 * self._latency_ms, span_ms=outage_ms)
        kind = random_choice(rng, (Kind.CLOCK_BACK, Kind.CLOCK_BACK, Kind.STOP))
        self._add((kind,), span_ms=outage_ms // 2)
        self._add((Kind.BURST,), after_ms=self._timeout_ms // 2, pick=0, when=Moment.ELECTION)
        for _ in range(4):
            self._add((Kind.READS,), after_ms=self._timeout_ms // 2)

    def lag(self) -> None:
        """Let a member miss requests and a compaction, and strike while it catches up."""
        rng, quarter_ms = self._rng, self._timeout_ms // 4
        is_leader, changes = rng.below(3) == 2, random_choice(rng, (0, 1, 1, 2))
        # The others need time to replace a leader.
        wait_ms = 10 * quarter_ms if is_leader else 0
        target = (
            Target.LEADER if is_leader else random_choice(rng, (Target.MOST_BEHIND, Target.ANY))
        )
        self._begin(_OUTAGES, target, wait_ms + (changes + 4) * quarter_ms)
        if is_leader:
            self._add((Kind.BURST, *_CHANGES))
        self._add((Kind.BURST,), after_ms=wait_ms, pick=rng.below(2))
        for _ in range(changes):
            self._add(_CHANGES, after_ms=quarter_ms)
        moments = [Moment.TRUNCATION if is_leader else None]
        if rng.below(4) < 3 and Kind.COMPACT in self._offered:
            self._add((Kind.COMPACT,), after_ms=2 * quarter_ms)
            moments = [Moment.SNAPSHOT, Moment.INSTALLATION]
        for follower in (Target.MOST_BEHIND, Target.MOST_AHEAD):
            if rng.below(3) == 2:
                self._add((Kind.COMPACT,), follower)
        self._strike(moments)

    def change(self) -> None:
        """Change the members, and strike while the change is pending or takes effect."""
        rng = self._rng
        self._begin(_CHANGES, Target.LEADER)
        if rng.below(3):
            # Before the change is acknowledged, so that logs differ when it is committed.
            after_ms = random_choice(rng, (0, self._latency_ms))
            self._add((Kind.BURST, Kind.BURST, Kind.READS, Kind.TRANSFER), after_ms=after_ms)
        self._strike((Moment.CONFIGURATION, Moment.CONFIGURATION, Moment.COMMIT, None))

    def join(self) -> None:
        """Add a learner that needs a snapshot, and strike while it gets that."""
        self._begin((Kind.BURST,), Target.LEADER)
        self._add((Kind.COMPACT,), after_ms=self._timeout_ms // 2)
        self._add((Kind.CHANGE,), pick=0)
        self._members += 1
        self._strike((Moment.SNAPSHOT, Moment.SNAPSHOT, Moment.INSTALLATION))

    def install(self) -> None:
        """Let a member install a snapshot of the leader's whole log, and involve that member."""
        rng, timeout_ms = self._rng, self._timeout_ms
        outage_ms = 20 * timeout_ms  # until it is healed
        is_leader = rng.below(2) == 1
        kind = Kind.ISOLATE_PAIR if self._members >= 5 else Kind.ISOLATE
        target = Target.LEADER if is_leader else Target.MOST_BEHIND
        self._add((kind,), target, timeout_ms // 4, span_ms=outage_ms, when=Moment.STEADY)
        if is_leader:  # its entries conflict with the snapshot, and reach beyond it
            if rng.below(2):
                self._add(_CHANGES)
            self._add((Kind.BURST,), pick=1)
            self._drop_at(Moment.ELECTION)
        if not is_leader or rng.below(2):
            self._add((Kind.BURST,), pick=0, when=Moment.STEADY)
        for _ in range(random_choice(rng, (0, 1, 1, 2))):
            # A learner comes or is promoted, which leaves the absent member its vote.
            pick = random_choice(rng, (0, 1, _STAYS_JOINT, _STAYS_JOINT + 1, None))
            self._add((Kind.CHANGE,), pick=pick, when=Moment.STEADY)
        self._add((Kind.COMPACT,), after_ms=timeout_ms // 4, pick=0, when=Moment.STEADY)
        if rng.below(2):
            self._add((Kind.COMPACT,), Target.MOST_AHEAD, pick=0)
        self._add((Kind.HEAL,), after_ms=timeout_ms // 2, span_ms=0, pick=0)
        if kind is Kind.ISOLATE_PAIR:  # one of the two will need the snapshot from the other
            self._add((Kind.ISOLATE,), Target.MOST_BEHIND, span_ms=outage_ms)
        self._drop_at(Moment.INSTALLATION)

    def rely_on_snapshot(self) -> None:
        """Let the involved member restart, fall behind again, vote or lead, before any entry."""
        rng, timeout_ms = self._rng, self._timeout_ms
        soon_ms = timeout_ms // 4
        if rng.below(4) == 3:
            self._add((Kind.ISOLATE,), Target.INVOLVED, span_ms=2 * timeout_ms)
            self._add((Kind.BURST,), pick=0)
            self._add((Kind.COMPACT,), after_ms=timeout_ms, pick=0)
            self._drop_at(Moment.INSTALLATION)
            self._add((Kind.REPLAY,), Target.INVOLVED, pick=2 * rng.below(24))
        if rng.below(3):
            after_ms = random_choice(rng, (soon_ms, soon_ms, 0))
            self._add((Kind.BOUNCE, Kind.BOUNCE, Kind.BOUNCE_ALL), Target.INVOLVED, after_ms)
        self._elect_involved()
        if rng.below(2):
            self._add((Kind.CHANGE,), pick=0, when=Moment.STEADY)
        if rng.below(2):
            self._strike((Moment.SNAPSHOT, Moment.COMMIT, None))

    def pass_on_snapshot(self) -> None:
        """Let two members miss a term, and the first that installs its snapshot lead the other.

        The quorum of the new leader needs that other member, so it has to send the snapshot before
        it can commit and apply any further entry.
        """
        timeout_ms = self._timeout_ms
        outage_ms = 20 * timeout_ms  # until it is healed
        self._add((Kind.ISOLATE_PAIR,), after_ms=timeout_ms, span_ms=outage_ms, when=Moment.STEADY)
        self._add((Kind.BURST,), after_ms=timeout_ms // 2, pick=0, when=Moment.ELECTION)
        self._add((Kind.COMPACT,), after_ms=timeout_ms, pick=0, when=Moment.STEADY)
        self._add((Kind.HEAL,), after_ms=timeout_ms // 2, span_ms=0, pick=0)
        self._add((Kind.ISOLATE,), Target.MOST_BEHIND, span_ms=outage_ms)
        self._drop_at(Moment.INSTALLATION)
        self._elect_involved()
        for _ in range(2):
            self._add((Kind.LONG_BOUNCE,), Target.MOST_AHEAD, span_ms=2 * timeout_ms)
        self._add((Kind.BURST,), pick=0, when=Moment.INSTALLATION)

    def _elect_involved(self) -> None:
        """Make the involved member the likely next leader, and heal the cluster at its election."""
        timeout_ms, soon_ms = self._timeout_ms, self._timeout_ms // 4
        way = self._rng.below(4)
        if way < 2 and Kind.TRANSFER in self._offered:
            self._add((Kind.TRANSFER,), Target.INVOLVED, soon_ms)
        else:
            self._add((Kind.LONG_BOUNCE,), Target.LEADER, soon_ms, span_ms=4 * timeout_ms)
            if way < 3:  # it campaigns first, when the others no longer protect their leader
                self._add((Kind.CLOCK_JUMP,), Target.INVOLVED, timeout_ms, pick=1)
        self._add((Kind.HEAL,), span_ms=0, pick=0, when=Moment.ELECTION)

    def _drop_at(self, moment: Moment | None) -> None:
        """Wait for a moment, and lose the messages with which its member would tell the others."""
        self._add((Kind.DROP,), Target.INVOLVED, span_ms=0, pick=0, when=moment)

    def transfer(self) -> None:
        """Transfer leadership to a member that may be slow, around changes of the members."""
        rng = self._rng
        self._begin((Kind.CLOG, Kind.STOP, Kind.ISOLATE, Kind.BURST), Target.ANY)
        heir = self.faults[-1].pick
        if rng.below(2):
            self._add(_CHANGES)
        after_ms = random_choice(rng, (0, 3 * self._latency_ms))
        self._add((Kind.TRANSFER,), Target.ANY, after_ms, pick=heir)
        if rng.below(2):  # when the leader has given up
            self._add((*_CHANGES, Kind.READS), after_ms=self._timeout_ms * 11 // 10)
        self._strike((None, Moment.CAMPAIGN, Moment.ELECTION))

    def request(self) -> None:
        """Make several requests that overlap, and strike at one of their commits."""
        rng = self._rng
        self._begin(_REQUESTS, Target.LEADER)
        for _ in range(1 + rng.below(5)):
            target = random_choice(rng, (Target.LEADER, Target.LEADER, Target.ANY))
            after_ms = random_choice(rng, (0, self._latency_ms, self._timeout_ms // 2))
            if rng.below(4) == 3:  # a client or an operator retries
                self.faults.append(attrs.evolve(self.faults[-1], after_ms=after_ms, when=None))
            else:
                self._add((*_REQUESTS, Kind.BOUNCE, Kind.ISOLATE), target, after_ms)
        is_restarting = self.faults[-1].kind is Kind.BOUNCE
        self._strike((Moment.RESTART if is_restarting else Moment.COMMIT, None))
