"""Schedules of faults, which can be printed, compared and shrunk.

A `Schedule` determines everything: two runs of one schedule are equal. Faults name their targets by
roles (the leader, the member that is furthest behind), because numbers would mean other members
after an earlier fault is removed.
"""

from collections.abc import Iterable
from enum import Enum

import attrs

from kactors.runtime.sim.timing import TimingName
from kactors.testing.raft.errors import InvalidSchedule
from kactors.testing.raft.schedules.knobs import Knobs, short_repr


class _Named(Enum):
    """An enumeration whose members have Python code as their ``repr``."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}.{self.name}"


class Kind(_Named):
    """The kind of a fault. Each ends after its span.

    The values are the names in ``--fault``, in reports and in replay files.
    """

    #: The process ends; the operating system still writes its buffered data.
    REBOOT = "reboot"
    #: The power fails for the span; only a part of the unsynced writes is on the disk afterwards.
    LONG_BOUNCE = "long-bounce"
    #: As a long bounce, but after a few more of the small steps between taking and applying.
    BOUNCE_AT_STEP = "bounce-at-step"
    #: The power fails in the midst of the target's next write of several records, within the span.
    TORN_WRITE = "torn-write"
    #: The power fails, and is back at once.
    BOUNCE = "bounce"
    #: The power fails everywhere, and all are back within the span.
    BOUNCE_ALL = "bounce-all"
    #: The disk is lost; the member comes back with an empty one.
    LOSE_DISK = "lose-disk"
    #: Nothing happens in the process; then everything at once, ticks first.
    PAUSE = "pause"
    #: The clock runs slower or faster.
    CLOCK_DRIFT = "clock-drift"
    #: The clock jumps ahead by an election timeout or two.
    CLOCK_JUMP = "clock-jump"
    #: Writes take much longer.
    SLOW_DISK = "slow-disk"
    #: No write is durable before the span is over.
    STALLED_DISK = "stalled-disk"
    #: No member reaches the target, and it reaches none.
    ISOLATE = "isolate"
    #: As isolate, but one companion stays with the target.
    ISOLATE_PAIR = "isolate-pair"
    #: Commands reach the target just as it is isolated.
    PROPOSE_AND_ISOLATE = "propose-and-isolate"
    #: The target receives no messages.
    DEAF = "deaf"
    #: No member receives the target's messages.
    MUTE = "mute"
    #: One link is cut, one way or both.
    CUT = "cut"
    #: Two halves.
    PARTITION = "partition"
    #: Two halves, and one member that reaches both.
    BRIDGE = "bridge"
    #: Each member reaches only its two neighbours.
    RING = "ring"
    #: Links are held one after the other, and released in another order.
    SWIZZLE_CLOG = "swizzle-clog"
    #: The messages from and to the target are held, and delivered afterwards.
    CLOG = "clog"
    #: Messages of long ago come again.
    REPLAY = "replay"
    #: Many messages are lost.
    LOSS = "loss"
    #: Many messages come twice, and late.
    DUPLICATE = "duplicate"
    #: The members are changed.
    CHANGE = "change"
    #: Leadership is handed over to the target.
    TRANSFER = "transfer"
    #: The target makes a snapshot and compacts its log.
    COMPACT = "compact"
    #: Clients want a lot at once.
    BURST = "burst"
    #: All cuts and holds end, and all members are up.
    HEAL = "heal"
    #: The power fails at a majority that includes the target.
    BOUNCE_MAJORITY = "bounce-majority"
    #: The process is stopped while its kernel buffers; on waking, input races with the timers.
    STOP = "stop"
    #: The clock jumps back, so that no tick comes during the span.
    CLOCK_BACK = "clock-back"
    #: Writes fail; at the first one the member stops, and it is back after the span.
    DISK_ERROR = "disk-error"
    #: The target restarts and finds damaged data: an incomplete snapshot, or else its whole disk.
    BIT_ROT = "bit-rot"
    #: The messages of the target that are under way are lost.
    DROP = "drop"
    #: The leader is asked for any change of the members, also a pointless or an invalid one.
    ANY_CHANGE = "any-change"
    #: The target is asked to transfer leadership to any member, also one that cannot lead.
    ANY_TRANSFER = "any-transfer"
    #: Clients read from every member at once.
    READS = "reads"
    #: The target is given several commands at once, some of them empty or large.
    BATCH = "batch"
    #: The target's driver tells it to campaign, to forget its leader, or that a member is silent.
    HINT = "hint"

    @property
    def label(self) -> str:
        """The name in reports and in ``--fault``."""
        return self.value


class Target(_Named):
    """The target of a fault, determined at its time; `RaftFault.pick` chooses if none fits."""

    LEADER = "leader"
    OLD_LEADER = "old leader"
    MOST_BEHIND = "most behind"
    MOST_AHEAD = "most ahead"
    LAST_VOTER = "last voter"
    ANY = "any"
    #: The member that has most recently acknowledged entries to a leader.
    LAST_ACKNOWLEDGER = "last acknowledger"
    #: The member to which the last awaited `Moment` has happened.
    INVOLVED = "involved"


class Moment(_Named):
    """An event that a fault can wait for, because it lasts too briefly to be hit at random."""

    #: The latest leader ticks, and has committed its whole log.
    STEADY = "steady"
    #: A member becomes a candidate.
    CAMPAIGN = "campaign"
    #: A member votes for another one.
    VOTE = "vote"
    #: A member becomes the leader.
    ELECTION = "election"
    #: A leader commits entries.
    COMMIT = "commit"
    #: A member's configuration changes.
    CONFIGURATION = "configuration"
    #: A member replaces entries of its log.
    TRUNCATION = "truncation"
    #: A member receives a part of a snapshot.
    SNAPSHOT = "snapshot"
    #: A member replaces its log by a leader's snapshot.
    INSTALLATION = "installation"
    #: A member starts again.
    RESTART = "restart"
    #: A member is in an abstract state that is new in this run.
    NEW_STATE = "new state"


class Calm(_Named):
    """The part of the cluster that is healed at the end, and must then be available."""

    #: Everything.
    ALL = "all"
    #: A majority; the others stay down.
    MAJORITY = "majority"
    #: Everything; but in the end the leader loses its link to one member.
    BRIDGE = "bridge"
    #: Nothing: the run ends with the chaos, and only safety is checked.
    NONE = "none"
    #: A quorum of the present configuration; the others stay broken, each in its own way.
    QUORUM = "quorum"
    #: Everything; a Raft with its own I/O must also replicate and keep its leader while idle.
    QUIET = "quiet"


@attrs.frozen(repr=False)
class RaftFault:
    """A fault with its time, target and duration.

    Attributes:
        kind, target: the kind of fault, and the member that it affects.
        after_ms: the time since the previous fault.
        span_ms: the duration, for faults that have one.
        pick: selects a variant of the fault where its kind allows several; 0 is the simplest.
        when: after ``after_ms``, wait for this moment, but at most three election timeouts.
    """

    kind: Kind
    target: Target = Target.LEADER
    after_ms: int = 0
    span_ms: int = 0
    pick: int = 0
    when: Moment | None = None

    def __repr__(self) -> str:
        return short_repr(self)


def accepted_ids(ids: Iterable[str]) -> tuple[str, ...]:
    """Return the ids of accepted findings without repetitions; a string is one id.

    Raises:
        InvalidSchedule: an id is empty.
    """
    unique = (ids,) if isinstance(ids, str) else tuple(dict.fromkeys(ids))
    if not all(value.strip() for value in unique):
        raise InvalidSchedule("an accepted id is empty: copy it from the report of the failure")
    return unique


class Origin(Enum):
    """The source of a schedule's faults, which decides whether an untested one is a gap."""

    #: A test or a file lists them.
    WRITTEN = "written"
    #: A search has drawn them from the kinds that the user has named.
    NAMED = "named"
    #: A search has drawn them from all kinds.
    DRAWN = "drawn"


@attrs.frozen(repr=False)
class Schedule:
    """The settings and faults of a run.

    A schedule does nothing until it is passed to `run` or `survives`. With the same implementation,
    it always gives the same run.

    Attributes:
        warm_up_ms: the time before the first fault.
        wind_down_ms: the time between the last fault and the healing of the cluster.
        seed: the seed for everything that the schedule does not specify: delays, losses and
            timeouts.
        specification: compare each step with etcd/raft's TLA+ specification, too.
        timing: for a Raft with its own I/O, the races that the seed explores, as for
            `kactors.actors.World`.
        accepted: the values of ``--accept``; the run goes on after these findings.
        origin: the source of its faults, on which the run does not depend.

    Raises:
        InvalidSchedule: an id in ``accepted`` is empty.

    Example:
        >>> from kactors.testing.raft import Kind, RaftFault, Schedule, survives
        >>> schedule = Schedule(faults=(RaftFault(Kind.REBOOT, after_ms=500),), seed=7)
        >>> survives(schedule).digest == survives(schedule).digest
        True
    """

    knobs: Knobs = attrs.field(factory=Knobs)
    faults: tuple[RaftFault, ...] = ()
    calm: Calm = Calm.ALL
    warm_up_ms: int = 3000
    wind_down_ms: int = 1000
    seed: int = 0
    specification: bool = False
    timing: TimingName = "ideal"
    accepted: tuple[str, ...] = attrs.field(default=(), converter=accepted_ids)
    origin: Origin = attrs.field(default=Origin.WRITTEN, eq=False, repr=False, kw_only=True)

    @property
    def chaos_ms(self) -> int:
        """The duration of the fault phase, not counting waits for a `Moment`."""
        return self.warm_up_ms + self.wind_down_ms + sum(fault.after_ms for fault in self.faults)

    def __repr__(self) -> str:
        return short_repr(self)

    def __str__(self) -> str:
        """Return Python code for a test, with one fault on each line."""
        faults = "".join(f"        {fault!r},\n" for fault in self.faults)
        lines = ["Schedule("]
        if self.knobs != Knobs():
            lines.append(f"    knobs={self.knobs!r},")
        if self.faults:
            lines.append(f"    faults=(\n{faults}    ),")
        rest = attrs.evolve(self, knobs=Knobs(), faults=(), accepted=())
        lines.extend(f"    {part}," for part in short_repr(rest)[9:-1].split(", ") if part)
        if self.accepted:
            lines.append(f"    accepted={self.accepted!r},")
        return "\n".join((*lines, ")"))


def fitted(schedule: Schedule, implementation: object) -> Schedule:
    """Return a schedule that was just drawn, as the implementation's method ``fit`` adapts it.

    An implementation with its own timers scales the times, and leaves out impossible faults.
    """
    fit = getattr(implementation, "fit", None)
    return schedule if fit is None else fit(schedule)


@attrs.define(eq=False)
class Effect:
    """A fault that has begun.

    Attributes:
        felt: whether it made a difference to any member: something was lost, late or gone.
    """

    kind: Kind
    felt: bool = False


@attrs.define
class Count:
    """Counters for a kind of fault: planned, begun, and effective."""

    armed: int = 0
    fired: int = 0
    felt: int = 0


@attrs.define
class Tally:
    """A `Count` for each kind of fault."""

    counts: dict[Kind, Count] = attrs.field(factory=lambda: {kind: Count() for kind in Kind})

    @property
    def silent(self) -> tuple[Kind, ...]:
        """The kinds that never had an effect."""
        return tuple(kind for kind, count in self.counts.items() if not count.felt)
