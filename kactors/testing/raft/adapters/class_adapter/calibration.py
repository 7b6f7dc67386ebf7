"""Measures the timers of a class in a cluster of three, whose messages arrive at once.

The time until a new member's first election says little: it may campaign at once, or wait long for
its peers to start. What counts is how long a follower waits for a leader that has fallen silent.
"""

from collections import deque
from collections.abc import Iterator
from itertools import islice, repeat
from statistics import mean
from typing import Any, Final, NamedTuple

from kactors.checking.raft_view import Role
from kactors.testing.raft.adapters.class_adapter.clock import TimeSource
from kactors.testing.raft.adapters.class_adapter.member import ClassMember
from kactors.testing.raft.adapters.class_adapter.names import UnknownShape
from kactors.testing.raft.adapters.protocol import Seat
from kactors.testing.raft.schedules.dice import Dice
from kactors.testing.raft.schedules.knobs import Knobs
from kactors.testing.raft.simulation.clocks import EPOCH_NS
from kactors.testing.raft.simulation.machine import command
lazy from kactors.testing.raft.adapters.class_adapter.implementation import ClassRaft

#: Calls of ``tick`` within which a member has to start an election.
CALLS_MAX: Final = 20_000
#: Members or clusters that are measured: random timeouts differ by a factor of two.
_SEEDS: Final = range(1, 6)
#: Without a unit, time passes in steps that grow: from a microsecond, by a twentieth each.
_FIRST, _GROWTH, _LONGEST = 1e-6, 1.05, 1e13
#: Calls of ``tick`` with one value, which show what that value means.
_EQUAL_CALLS: Final = 200
#: Messages in one instant, after which the rest is lost, because members may never stop talking.
_MESSAGES_MAX: Final = 200
#: Ticks of the harness in which a cluster has to answer a read: ten election timeouts.
_READ_TICKS: Final = 150


class Timers(NamedTuple):
    """The timers of a class in its own unit; the heartbeat interval is 0 if it is unknown."""

    election: float
    heartbeat: float


def lone_member(shape: "ClassRaft", seed: int, member: int = 1) -> ClassMember:
    """Start a member of a cluster of three, outside of any world."""
    seat = Seat(
        member=member,
        storage=shape.new_disk(member),
        knobs=Knobs(members=3),
        boot=1,
        chance=lambda term, attempt: Dice(seed + 100 * (member - 1), term, attempt),
        wall_ns=lambda: EPOCH_NS,
    )
    return ClassMember(shape, seat)


def _spans(source: TimeSource) -> Iterator[float]:
    """Yield the time that has passed at each call of ``tick``."""
    if source is TimeSource.CALLS:
        yield from range(1, CALLS_MAX + 1)
        return
    span = _FIRST
    while span < _LONGEST:
        yield span
        span *= _GROWTH
    yield from repeat(_LONGEST, 100)


def _alone(member: ClassMember, source: TimeSource) -> Iterator[float]:
    """Tick a member that hears nothing; yield the time since then."""
    start = member.now
    for span in _spans(source):
        member.tick_at(start if source is TimeSource.CALLS else start + span, source)
        yield span


def _wait_of(member: ClassMember, source: TimeSource, leader: int = 0) -> float | None:
    """Return the time until a member campaigns; None if it never does."""
    term, asked = member.view().term, None
    for span in _alone(member, source):
        output, view = member.output(), member.view()
        if view.role is Role.LEADER and type(member.own_role) is int:
            raise UnknownShape(
                "a member without votes has the role 2, which is read as leader: number "
                "follower, candidate and leader as 0, 1 and 2, or use texts or an enumeration"
            )
        if view.term != term:
            return span
        # A pre-vote changes no term, but it is sent to more members than the leader.
        if asked is None and output and any(to != leader for to, _ in output.messages):
            asked = span
        if asked is not None:
            waited = asked + 1 if source is TimeSource.CALLS else asked
            if span > 30 * waited:
                break
    return asked


def first_timeout(shape: "ClassRaft", source: TimeSource) -> float | None:
    """Return the mean time until a new member campaigns; None if it never does."""
    waits = []
    for seed in _SEEDS:
        if (wait := _wait_of(lone_member(shape, seed), source)) is None:
            return None
        waits.append(wait)
    return mean(waits)


def _active_calls(shape: "ClassRaft", value: float) -> set[int]:
    """Give a new member the same value in every tick; return the calls in which it sends."""
    member, active = lone_member(shape, 1), set()
    for call in range(_EQUAL_CALLS):
        member.now = 0
        member.tick_at(value, TimeSource.NOW)
        if (output := member.output()) is not None and output.messages:
            active.add(call)
    return active


def meaning_of_argument(shape: "ClassRaft") -> TimeSource | None:
    """Return whether ``tick`` takes the time or the elapsed time; None if that does not show.

    The argument is the same in every call, and ten times as large for each new member. If it is
    the time, the first member that campaigns does so at once. If the class adds it up, that member
    needs over a tenth of the calls, because all of them were too few for the member before.
    """
    usual = _active_calls(shape, 0)
    if max(usual, default=0) >= _EQUAL_CALLS // 20:  # it counts the calls
        return None
    for exponent in range(-6, 13):
        if active := _active_calls(shape, 10**exponent) - usual:
            return TimeSource.ELAPSED if min(active) >= _EQUAL_CALLS // 20 else TimeSource.NOW
    # It may wait for a time after that of its first tick.
    return TimeSource.NOW if not usual and first_timeout(shape, TimeSource.NOW) else None


class _Trio:
    """Three members and what they have told clients."""

    def __init__(self, shape: "ClassRaft", seed: int) -> None:
        self.members = {member: lone_member(shape, seed, member) for member in (1, 2, 3)}
        self.answers: list[tuple[Any, Any]] = []

    def deliver(self, first: int) -> None:
        """Deliver the messages of a member, and all that follow from them."""
        senders, count = deque([first]), 0
        while senders and count < _MESSAGES_MAX:
            sender = senders.popleft()
            if (output := self.members[sender].output()) is not None:
                self.answers += output.answers
                for to, message in output.messages:
                    self.members[to].receive(sender, message)
                    senders.append(to)
                    count += 1

    def leader(self) -> int | None:
        """Return a member that leads; None if there is none."""
        roles = ((number, member.view().role) for number, member in self.members.items())
        return next((number for number, role in roles if role is Role.LEADER), None)

    def elect(self, source: TimeSource, calls: int) -> int | None:
        """Let time pass until there is a leader, and return it; None if there is none."""
        for span in islice(_spans(source), calls):
            for number, member in self.members.items():
                member.tick_at(0 if source is TimeSource.CALLS else span, source)
                self.deliver(number)
                if member.view().role is Role.LEADER:
                    return number
        return None

    def heartbeat(self, leader: int, source: TimeSource) -> float:
        """Deliver three heartbeats; return the time before the last, or 0 if they do not come."""
        member, waited = self.members[leader], 0.0
        for _ in range(3):
            spans = islice(_alone(member, source), CALLS_MAX // 10)
            if not (waited := next((span for span in spans if member.has_messages), 0)):
                return 0
            self.deliver(leader)
        return waited


def steady_timers(shape: "ClassRaft", source: TimeSource, calls: int) -> Timers | None:
    """Return the mean timers of a cluster with a leader; None if they cannot be measured."""
    waits, heartbeats = [], []
    for seed in _SEEDS[:3]:
        trio = _Trio(shape, seed)
        if (leader := trio.elect(source, calls)) is None:
            return None
        heartbeats.append(trio.heartbeat(leader, source))
        for number in sorted(trio.members.keys() - {leader}):
            if (wait := _wait_of(trio.members[number], source, leader)) is None:
                return None
            waits.append(wait)
    return Timers(mean(waits), mean(heartbeats))


def answers_reads(shape: "ClassRaft") -> bool:
    """Return whether a leader answers a read with a position in its log."""
    trio = _Trio(shape, 1)
    for tick in range(1, _READ_TICKS):
        for number, member in trio.members.items():
            member.tick()
            trio.deliver(number)
        if (leader := trio.leader()) is not None:
            if tick % 5:
                trio.members[leader].read(tick)
            else:
                trio.members[leader].propose(command(tick, 0))
            trio.deliver(leader)
        # An empty result would also come from a method that means something else.
        if any(isinstance(request, int) and result for request, result in trio.answers):
            return True
    return False
