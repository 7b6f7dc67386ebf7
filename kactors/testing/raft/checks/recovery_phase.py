"""The recovery phase: all faults end, and the cluster must become available.

A cluster that does nothing is safe, too. So after the faults, a core of members is chosen, and all
faults within it end, while the others remain. Within a deadline:

* a leader is elected, and clients' requests to it are committed, applied and read;
* the core's members have equal state machines;
* the configuration is not joint, and wiped members vote again;
* leadership can be transferred, and a leader continues if the target is down;
* and no member campaigns, if heartbeats are not as rare as elections.

Source: two phases as in TigerBeetle's simulator; the bugs that only this finds are those
that Raft's safety properties permit (tests/mutants/README.md, rows 19 to 24, 29 and 37).
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from enum import nonmember
from itertools import pairwise

from kactors.checking.raft_view import members_text
from kactors.checking.raft_violations import RaftCheck, Violation
from kactors.evidence.notice import Notice
from kactors.testing.raft.adapters.protocol import Capability, Change
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.checks.configurations import describe_members, members_of
from kactors.testing.raft.report.transcript import describe_view
from kactors.testing.raft.schedules.dice import Dice
from kactors.testing.raft.schedules.schedule import Calm, Effect, Kind
from kactors.testing.raft.simulation import requests
from kactors.testing.raft.simulation.operator import Operator
from kactors.testing.raft.simulation.world import Ignored, World
lazy from kactors.testing.raft.simulation.process import Process

_MS = 1_000_000
#: Virtual time that the whole of the cluster gets for each goal, in election timeouts.
_PATIENCE = 80
#: One-way delay in the calm, as long as it is far below an election timeout.
_LATENCY_MS = 5


class Goal(RaftCheck):
    """The goals of the recovery phase; the values are readable descriptions."""

    group = nonmember("recovery")

    SERVES = "liveness: a healed cluster commits what its leader is asked"
    CONVERGES = "liveness: members of a healed cluster reach the same state"
    READS = "liveness: a healed cluster answers reads"
    SETTLES = "liveness: a change of the members comes to its end"
    TRANSFERS = "liveness: a healthy leader can hand over"
    RESTS = "liveness: nobody campaigns against a healthy leader"
    AGREES = "members that have applied the same entries have the same configuration"

    @property
    def is_of_progress(self) -> bool:
        """True, except for the one goal that is about safety."""
        return self is not Goal.AGREES


def end_slowness(world: "World") -> None:
    """End the faults of the network, and make links, disks and drivers fast."""
    knobs = world.knobs
    world.note(0, "calm", "The faults end.")
    latency = min(knobs.latency_ms, _LATENCY_MS, max(1, knobs.tick_ms // 10))
    world.network.calm_down(world.now_ns, latency_ms=latency)
    world.sync_ns = min(world.sync_ns, knobs.tick_ms * _MS // 10)
    world.apply_ns = min(world.apply_ns, knobs.tick_ms * _MS // 10)
    world.drain_ns = min(world.drain_ns, knobs.tick_ms * _MS // 20)


def hears_in_time(world: "World") -> bool:
    """Return whether followers always receive heartbeats before their election timeout.

    The first tick after a heartbeat may follow at once, and heartbeats may be early or late by up
    to two ticks, because of the tail of `_LATENCY_MS`.
    """
    return world.knobs.heartbeat_ticks + 3 <= world.knobs.election_ticks


def heartbeat_ns(world: "World") -> int:
    """Return the time between two heartbeats; a class has its own, whatever the knobs say."""
    own_ticks: int = getattr(world.implementation, "heartbeat_ticks", 0)
    return max(world.knobs.heartbeat_ticks, own_ticks) * world.knobs.tick_ms * _MS


class Tenures:
    """Notes whether any leader has lasted for the time that the members need to catch up.

    Each new leader steps back through its log anew, which may take a heartbeat for each entry.
    """

    def __init__(self, world: "World", backlog_ns: Callable[[], int]) -> None:
        self._world, self._backlog_ns = world, backlog_ns
        self._term = self._due_ns = 0
        self._has_lasted = False

    def note(self, leader: "Process | None") -> None:
        """Record the present leader."""
        world = self._world
        term = leader.view.term if leader is not None and leader.view is not None else 0
        if term != self._term:
            self._term, self._due_ns = term, world.now_ns + self._backlog_ns() + world.sync_left_ns
        self._has_lasted |= bool(term) and world.now_ns > self._due_ns

    def excuse(self, goal: str, term: int) -> None:
        """End the check with a notice if the knobs may have deposed the leaders since ``term``."""
        world = self._world
        is_deposed = not self._has_lasted and sum(led > term for led in world.observer.leaders) > 1
        if is_deposed and not hears_in_time(world) and Trait.PROMPT not in world.rulebook.traits:
            world.check_logs()
            text = "with heartbeats as rare as elections, no leader lasted until all had caught up"
            warning = (
                f"the liveness of some runs was not checked: {text}; "
                "lower `heartbeat_ticks` of the Knobs, or send heartbeats more often"
            )
            world.warn(Notice("liveness-not-checked", warning))
            raise Ignored(Violation.of(goal, text, 0))


def _state_of(process: "Process") -> str:
    if not process.up:
        return "down"
    if process.view is None:
        return "its state cannot be read"
    return describe_view(process.view, process.world.implementation)


def report(world: "World", goal: str, problem: str) -> None:
    """Record a violation with the state of all members, and end the run."""
    members = "; ".join(
        f"member {process.member}: " + _state_of(process) for process in world.processes.values()
    )
    world.observer.note(goal, f"{problem[0].upper()}{problem[1:]}. At the end, {members}.", 0)
    world.check()


def open_term(world: "World", leader: "Process | None") -> None:
    """Send a write to a leader that has no entry of its term.

    By the paper, it need not append one by itself, but only after one does it commit, read and
    change the members.
    """
    if leader is not None and leader.view is not None and leader.view.last_term < leader.view.term:
        world.clients.write(leader)


def compare_configurations(world: "World", processes: Sequence["Process"]) -> None:
    """Check that members which have applied all entries have the same configuration."""
    views = [(process.member, process.view) for process in processes if process.view is not None]
    for (first, its_view), (other, view) in pairwise(views):
        if members_of(view) != members_of(its_view):
            report(
                world,
                Goal.AGREES,
                f"after the same entries, member {first} has "
                f"{describe_members(members_of(its_view))}, but member {other} has "
                f"{describe_members(members_of(view))}",
            )


class RecoveryPhase:
    """The recovery phase of one run."""

    def __init__(self, world: "World", calm: Calm) -> None:
        self.world = world
        self.operator = Operator(world)
        self.dice = Dice(world.seed, 0xCA1)
        knobs = world.knobs
        self.timeout_ns = knobs.election_ticks * knobs.tick_ms * _MS
        self.offered = world.implementation.capabilities
        self.calm = calm if self._may_be_partial(calm) else Calm.ALL
        self._probes: list[int] = []
        self._asked: list[list[int]] = []

    def _may_be_partial(self, calm: Calm) -> bool:
        """Return whether the cluster must recover even if only a majority is healed."""
        world, knobs = self.world, self.world.knobs
        if not world.has_first_voters or calm is Calm.QUORUM:
            return False
        if calm is Calm.MAJORITY:
            return True
        undisturbed = knobs.pre_vote and knobs.check_quorum
        return undisturbed and Capability.UNDISTURBED in self.offered

    def heal(self) -> None:
        """End all faults; with `Calm.MAJORITY`, the other members stay down."""
        world = self.world
        end_slowness(world)
        dead = self._choose_members_to_stay_down() if self.calm is Calm.MAJORITY else []
        for process in list(world.processes.values()):
            process.heal()
            if process.member in dead:
                process.crash(power=True)
                process.gone = True
            process.start()
        if world.wiped:
            self.operator.readmit()

    def _choose_members_to_stay_down(self) -> list[int]:
        # A member that was added, and never became a voter, counts for no majority.
        members = list(range(1, self.world.knobs.members + 1))
        order = sorted(members, key=lambda _: self.dice.below(1 << 30))
        leader = self.world.leader()
        if leader is not None and self.dice.below(2):
            # Without it, the others have to agree on a log, whatever each of them has received.
            order.sort(key=lambda member: member != leader.member)
        return order[: (len(members) - 1) // 2]

    def cut_one_link(self) -> None:
        """Disconnect the leader from one member, which all others can still reach."""
        leader = self.world.leader()
        members = [process.member for process in self.world.running]
        if leader is None or len(members) < 3:
            return
        first = leader.member
        members.remove(first)
        other = members[self.dice.below(len(members))]
        self.world.network.cut(Effect(Kind.CUT), ((first, other), (other, first)))

    # Waiting

    def wait(
        self, goal: Goal, reached: Callable[[], bool], problem: Callable[["Process"], str]
    ) -> None:
        """Run until ``reached`` is true, or else report what ``problem`` says, given the leader."""
        world, term = self.world, self.world.coverage.term
        end_ns = (
            world.now_ns + _PATIENCE * self.timeout_ns + self._backlog_ns() + world.sync_left_ns
        )
        tenures = Tenures(world, self._backlog_ns)
        while not reached():
            leader = world.leader()
            tenures.note(leader)
            if world.now_ns >= end_ns:
                if goal in (Goal.SERVES, Goal.SETTLES, Goal.CONVERGES):
                    tenures.excuse(goal, term)
                text = "no member is the leader" if leader is None else problem(leader)
                when = f"{_PATIENCE} election timeouts after the faults had ended"
                report(world, goal, f"{text}, {when}")
            world.run_for(self.timeout_ns // 4)

    def _backlog_ns(self) -> int:
        """Return the maximum time that members need to catch up."""
        world = self.world
        round_trip = 12 * _LATENCY_MS * _MS + 2 * world.sync_ns + world.drain_ns + world.apply_ns
        heartbeat = heartbeat_ns(world)
        # A leader may step back through its log, and then send it, one entry with each heartbeat.
        last = max((member.view.last_index for member in world.running if member.view), default=0)
        return (world.observer.highest + 50) * (round_trip + heartbeat // 4) + 2 * last * heartbeat

    # Goals

    def serves(self) -> bool:
        """Send a write to the leader; return whether any was acknowledged."""
        world = self.world
        # An earlier one counts: some leaders replicate with their next heartbeat only.
        if any(world.clients.is_acknowledged(number) for number in self._probes):
            return True
        leader = world.leader()
        number = None if leader is None else world.clients.write(leader)
        if number is not None:
            self._probes.append(number)
        return False

    def not_served(self, leader: "Process") -> str:
        """Describe what `serves` is waiting for."""
        return f"member {leader.member}, the leader, has not committed a new write"

    def settled(self) -> bool:
        """Return whether no membership change is pending; complete pending ones."""
        world = self.world
        leader = world.leader()
        if leader is None or leader.view is None:
            return False
        open_term(world, leader)
        view = leader.view
        if view.outgoing:
            self.operator.propose(leader, Change())
            return False
        if view.commit_index < view.last_index:
            return False
        members = (*view.voters, *view.learners)
        for process in world.running:
            if process.member not in members:
                # A removed member need not rest by itself.
                process.stop()
                process.gone = True
        # No member is promoted before it has recovered for good, so no voter may be recovering.
        forgetful = any(
            process.view.recovering
            for process in world.running
            if process.view is not None and process.member in view.voters
        )
        return not world.wiped and not forgetful

    def converged(self) -> bool:
        """Return whether all members have applied all entries."""
        leader = self.world.leader()
        if leader is None or leader.view is None:
            return False
        view = leader.view
        if view.commit_index < view.last_index and view.last_term < view.term:
            open_term(self.world, leader)
            return False
        machines = [process.machine for process in self.world.running]
        last = view.last_index
        if any(machine.index != last for machine in machines):
            return False
        return len({machine.digest for machine in machines}) == 1

    def not_converged(self, leader: "Process") -> str:
        """Describe the members that are behind, or have a different state."""
        machine, name = leader.machine, f"member {leader.member}, the leader"
        others = [
            process.member
            for process in self.world.running
            if (process.machine.index, process.machine.digest) != (machine.index, machine.digest)
        ]
        if not others:
            return f"{name}, has not applied all entries of its log"
        verb = "has" if len(others) == 1 else "have"
        return f"{members_text(others)} {verb} not reached the state of {name}"

    def read(self) -> bool:
        """Send a read to every member; return whether all were answered."""
        world, clients = self.world, self.world.clients
        # Earlier ones count: some leaders confirm reads with their next heartbeat only.
        if any(asked and all(map(clients.is_served, asked)) for asked in self._asked):
            return True
        open_term(world, world.leader())
        self._asked.append([clients.read(process) for process in clients.readers(world.running)])
        return False

    def hand_over(self) -> None:
        """Transfer leadership to another voter while clients write; check that it leads."""
        world = self.world
        leader = world.leader()
        if leader is None or leader.view is None:
            return
        heirs = [
            process
            for process in world.running
            if process is not leader and process.member in leader.view.voters
        ]
        if not heirs:
            return
        heir = heirs[self.dice.below(len(heirs))]

        def leads() -> bool:
            """Return whether ``heir`` is the leader; if not, request the transfer."""
            present = world.leader()
            if present is heir:
                return True
            if present is not None:
                world.clients.write(present)
                present.do(requests.transfer, present, heir.member)
            return False

        problem = f"the leader, has not handed leadership over to member {heir.member}"
        self.wait(Goal.TRANSFERS, leads, lambda present: f"member {present.member}, {problem}")

    def outlive_heir(self) -> None:
        """Transfer leadership to a stopped voter; check that the old leader continues."""
        leader = self.world.leader()
        if leader is None or leader.view is None:
            return
        voters = leader.view.voters
        down = [process for process in self.world.processes.values() if process.gone]
        heir = next((process.member for process in down if process.member in voters), None)
        if heir is not None:
            leader.do(requests.transfer, leader, heir)
            self._probes.clear()
            self.wait(Goal.SERVES, self.serves, self.not_served)

    def rests(self, timeouts: int, tries: int) -> None:
        """Check that no new term begins for some election timeouts, in one of several tries."""
        for _ in range(tries):
            before = self.terms()
            self.world.run_for(timeouts * self.timeout_ns)
            if self.terms() == before:
                return
        report(
            self.world,
            Goal.RESTS,
            "a member stood for election although there was a leader that it could hear: term "
            f"{max(before)} was followed by term {max(self.terms())}, and no fault was active",
        )

    def terms(self) -> list[int]:
        """Return the term of each running member."""
        return [process.view.term for process in self.world.running if process.view is not None]


def run_recovery_phase(world: "World", calm: Calm) -> None:
    """End the faults, and check that the cluster becomes available.

    Raises:
        Broken: the cluster does not recover, or violates a safety property.
    """
    world.resting = True
    phase = RecoveryPhase(world, calm)
    world.clients.active = False
    phase.heal()
    phase.wait(Goal.SERVES, phase.serves, phase.not_served)
    if Capability.MEMBERSHIP in phase.offered:
        phase.wait(Goal.SETTLES, phase.settled, lambda _: "a change of the members is not complete")
    phase.wait(Goal.CONVERGES, phase.converged, phase.not_converged)
    if Capability.MEMBERSHIP in phase.offered:
        compare_configurations(world, world.running)
    # No later goal depends on these two, so a known failure ends only the goal.
    if Capability.READS in phase.offered:
        with suppress(Ignored):
            phase.wait(Goal.READS, phase.read, lambda _: "reads are not answered")
    if Capability.TRANSFER in phase.offered:
        with suppress(Ignored):
            phase.outlive_heir()
            phase.hand_over()
    phase.wait(Goal.CONVERGES, phase.converged, phase.not_converged)
    if hears_in_time(world):
        phase.rests(timeouts=4, tries=4)  # old messages may still arrive during the first tries
        if phase.calm is Calm.BRIDGE:
            phase.cut_one_link()
            phase.rests(timeouts=6, tries=1)
