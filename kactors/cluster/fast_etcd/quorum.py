"""The leader and the quorum of a shared store, computed from hosts and links.

Theory of operation
===================

The rules are those of Raft with PreVote and CheckQuorum, as etcd runs it. But no message is sent:
the link is asked whether a message would arrive, and how long it would take.

While every running member follows one leader over links without rules, nothing needs computing, and
the quorum is *steady*. A change of a master, or of a link between masters, starts a clock. At each
tick a leader reaches those members that its heartbeat would reach, and steps down if too few have
answered for an election timeout. A member that has heard no leader for its own timeout campaigns,
and wins if a majority would vote for it. The clock stops when the quorum is steady again.

The timeouts run in true time, so the drift of a host's clock does not affect them.
"""

from collections.abc import Sequence
from itertools import islice
from typing import Final, Protocol

from kactors.actors.world import World
from kactors.cluster.connections import PEER_PATIENCE_SECONDS
from kactors.etcd.server.config import MemberConfig
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.random import stream
from kactors.runtime.sim.host import SimHost
from kactors.transport.link import Link
from kactors.transport.retransmission import delivery_ns, pauses_ns

#: Links key their random streams by the kind of a message; no envelope has this one.
_PEER_KIND: Final = 100
_HEARTBEAT_BYTES: Final = 50
_PATIENCE_NS: Final = round(PEER_PATIENCE_SECONDS * NANOSECONDS)
#: TCP sends without acknowledgements until its loss probe and its first timeout have passed.
_UNACKNOWLEDGED_NS: Final = sum(islice(pauses_ns(), 2))


class Seat:
    """What one member knows about the cluster; it outlasts the member's restarts, like a disk.

    Attributes:
        id: the member's ID.
        machine: its host while the member's actor lives; otherwise None.
        leader: the member that it takes for the leader, which may be itself.
        received: the number of the last write that has reached it, committed or not.
        revision: the last revision of the store that it has learned to be committed.
        heard_ns: when it last heard from its leader; if it leads, from a quorum.
        due_ns: when it campaigns, or checks its quorum if it leads.
    """

    __slots__ = (
        "due_ns",
        "heard_ns",
        "host",
        "id",
        "leader",
        "machine",
        "received",
        "revision",
        "term",
    )

    def __init__(self, host: str, member_id: int) -> None:
        self.host = host
        self.id = member_id
        self.machine: SimHost | None = None
        self.term = 0
        self.leader: Seat | None = None
        self.received = 0
        self.revision = 1
        self.heard_ns = self.due_ns = 0

    @property
    def runs(self) -> bool:
        """True if the member lives, and its host is not paused."""
        machine = self.machine
        return machine is not None and machine.up and not machine.paused


class QuorumListener(Protocol):
    """Is told what follows from elections and heartbeats."""

    def elected(self, leader: Seat) -> None:
        """Called when a member has won an election."""

    def reached(self, follower: Seat, delay_ns: int) -> None:
        """Called when a heartbeat of the latest leader will reach a follower after a delay."""

    def ticked(self) -> bool:
        """Called at the end of each tick; returns whether further ticks are needed."""


class Quorum:
    """The elections and heartbeats of the members; see the module's description.

    Attributes:
        seats: one for each member, by its host.
        leader: the winner of the latest election, until it steps down or ends.
        steady: whether no clock runs, because nothing but latency can affect a write.
    """

    def __init__(self, world: World, config: MemberConfig, listener: QuorumListener) -> None:
        ids = {member.name: member.id for member in config.members()}
        self.seats = {host: Seat(host, ids[host]) for host, _ in config.initial}
        self.leader: Seat | None = None
        self.term = 0
        self.steady = True
        self.election_ns = round(config.election_seconds * NANOSECONDS)
        self._tick_ns = round(config.tick_seconds * config.heartbeat_ticks * NANOSECONDS)
        self._others_needed = len(self.seats) // 2
        self._kernel = world.simulation.kernel
        self._listener = listener
        self._watched: set[str] = set()
        self._cut_at_ns: dict[Link, int] = {}
        rules = world.network.rules
        self._links = {
            (source, target): rules.link(source.host, target.host)
            for source in self.seats.values()
            for target in self.seats.values()
            if source is not target
        }
        rules.on_change.append(self._on_link_changed)

    # -- changes -----------------------------------------------------------------------------

    def join(self, seat: Seat, machine: SimHost) -> None:
        """Let a member take part that has started."""
        if seat.host not in self._watched:
            self._watched.add(seat.host)
            machine.on_change.append(lambda change: self._on_host_changed(seat, change))
        self.start_clock()
        seat.machine, seat.leader = machine, None
        self._restart_timeout(seat)
        if not self._others_needed:
            seat.due_ns = self._kernel.now_ns  # a single voter has nobody to wait for

    def leave(self, seat: Seat) -> None:
        """Forget a member that has ended."""
        if seat.machine is not None:
            self.start_clock()
            self._step_down(seat)
            seat.machine = None

    def hand_over(self, seat: Seat) -> None:
        """Transfer the leadership of a member that is stopped in order, if it leads."""
        if seat is self.leader:
            self.start_clock()
            for heir in self._others(seat):
                if self.one_way_ns(seat, heir) is not None and self._wins(heir, forced=True):
                    heir.received = seat.received
                    self._elect(heir)
                    return

    def start_clock(self) -> None:
        """Compute heartbeats and elections from now on, until the quorum is steady again."""
        if self.steady:
            self.steady = False
            for seat in self.seats.values():
                if seat.leader is not None:  # every heartbeat has arrived so far
                    self._restart_timeout(seat)
            self._kernel.call_at(self._kernel.now_ns + self._tick_ns // 2, self._tick, None)

    def _on_host_changed(self, seat: Seat, change: str) -> None:
        if change == "crash":
            self.leave(seat)
        else:
            self.start_clock()

    def _on_link_changed(self, link: Link) -> None:
        if link.source in self.seats and link.target in self.seats:
            if link.is_cut:
                self._cut_at_ns.setdefault(link, self._kernel.now_ns)
            else:
                self._cut_at_ns.pop(link, None)
            self.start_clock()

    # -- the time that messages would take ---------------------------------------------------

    def one_way_ns(self, source: Seat, target: Seat, size: int = _HEARTBEAT_BYTES) -> int | None:
        """Return how long a message would take now; None if it would not arrive."""
        if not target.runs:
            return None
        link, now_ns = self._links[source, target], self._kernel.now_ns
        if self._cut_at_ns:
            back = self._links[target, source]
            if now_ns - self._cut_at_ns.get(back, now_ns) > _UNACKNOWLEDGED_NS:
                link = back  # whose cut blocks this direction too
        if not link.rules:
            return link.draw(_PEER_KIND)
        if link.silent:
            link.judge(now_ns, _PEER_KIND, size, ordered=False)  # which counts the fault's effect
            return None
        return delivery_ns(link, now_ns, _PEER_KIND, size, _PATIENCE_NS)

    def replicate_ns(self, leader: Seat, size: int = _HEARTBEAT_BYTES) -> int | None:
        """Send the leader's writes to its followers; return the time until a quorum has answered.

        Returns:
            None if too few would answer.
        """
        answers = []
        for follower in self.seats.values():
            if follower is not leader and follower.term == leader.term:
                there_ns = self.one_way_ns(leader, follower, size)
                if there_ns is not None:
                    follower.received = leader.received
                    back_ns = self.one_way_ns(follower, leader)
                    if back_ns is not None:
                        answers.append(there_ns + back_ns)
        return self._quorum_time(answers)

    def _quorum_time(self, answers: Sequence[int]) -> int | None:
        needed = self._others_needed
        if len(answers) < needed:
            return None
        return sorted(answers)[needed - 1] if needed else 0

    # -- the clock ---------------------------------------------------------------------------

    def _tick(self, _: None) -> None:
        now_ns = self._kernel.now_ns
        running = [seat for seat in self.seats.values() if seat.runs]
        for seat in running:
            if seat.leader is seat:
                self._send_heartbeats(seat)
        for seat in sorted(running, key=lambda seat: seat.due_ns):
            if seat.leader is not seat and now_ns >= seat.due_ns:
                seat.leader = None
                self._restart_timeout(seat)
                if self._wins(seat, forced=False):
                    self._elect(seat)
        if self._listener.ticked() or not self._is_steady(running):
            self._kernel.call_at(now_ns + self._tick_ns, self._tick, None)
        else:
            self.steady = True

    def _is_steady(self, running: Sequence[Seat]) -> bool:
        living = sum(seat.machine is not None for seat in self.seats.values())
        if not living:
            return True  # the next member that starts also starts the clock
        return (
            self.leader is not None
            and living == len(running) > self._others_needed
            and all(seat.leader is self.leader for seat in running)
            and not any(link.rules for link in self._links.values())
        )

    def _send_heartbeats(self, leader: Seat) -> None:
        """Renew the followers' timeouts; let the leader step down if it has lost its quorum."""
        now_ns, answers = self._kernel.now_ns, 0
        for follower in self._others(leader):
            there_ns = self.one_way_ns(leader, follower)
            if there_ns is None:
                continue
            back_ns = self.one_way_ns(follower, leader)
            if follower.term > leader.term:
                if back_ns is not None:
                    self._step_down(leader)
                    return
            elif there_ns < self.election_ns:
                follower.term, follower.leader = leader.term, leader
                self._restart_timeout(follower)
                if leader is self.leader:
                    follower.received = leader.received
                    self._listener.reached(follower, there_ns)
                answers += back_ns is not None and there_ns + back_ns < 2 * self.election_ns
            else:
                self._kernel.call_at(now_ns + there_ns, self._hear, (follower, leader, leader.term))
                if leader is self.leader:
                    self._listener.reached(follower, there_ns)
        if answers >= self._others_needed:
            self._restart_timeout(leader)
        elif now_ns >= leader.due_ns:
            self._step_down(leader)

    def _hear(self, heartbeat: tuple[Seat, Seat, int]) -> None:
        """Deliver a late heartbeat: a slow link delays them, but they arrive as often as before."""
        follower, leader, term = heartbeat
        if follower.runs and follower.term <= term:
            follower.term, follower.leader = term, leader
            self._restart_timeout(follower)

    def _wins(self, candidate: Seat, *, forced: bool) -> bool:
        """Return whether a majority would vote for a candidate.

        Args:
            forced: whether the leader has asked for the election, so that its followers vote, too.
        """
        now_ns, votes = self._kernel.now_ns, 0
        for voter in self._others(candidate):
            is_loyal = voter.leader is voter or (
                voter.leader is not None and now_ns - voter.heard_ns < self.election_ns
            )
            if forced or not (is_loyal or voter.received > candidate.received):
                there_ns = self.one_way_ns(candidate, voter)
                back_ns = None if there_ns is None else self.one_way_ns(voter, candidate)
                if there_ns is not None and back_ns is not None:
                    votes += there_ns + back_ns < candidate.due_ns - now_ns
        return votes >= self._others_needed

    def _elect(self, winner: Seat) -> None:
        self.term += 1
        self.leader = winner.leader = winner
        winner.term = self.term
        self._restart_timeout(winner)
        for seat in self.seats.values():
            seat.received = min(seat.received, winner.received)  # the others' writes are lost
        self._listener.elected(winner)
        self._send_heartbeats(winner)

    def _step_down(self, seat: Seat) -> None:
        seat.leader = None
        self._restart_timeout(seat)
        if seat is self.leader:
            self.leader = None

    def _restart_timeout(self, seat: Seat) -> None:
        now_ns = seat.heard_ns = self._kernel.now_ns
        # Keyed by the term, as in the real members: a timeout is drawn once, not at each heartbeat.
        attempt = now_ns if seat.leader is None else 0
        chance = stream(self._kernel.seed, "election", seat.host, seat.term, attempt)
        seat.due_ns = now_ns + self.election_ns + chance.below(self.election_ns)

    def _others(self, seat: Seat) -> list[Seat]:
        return [other for other in self.seats.values() if other is not seat]
