"""The progress phase: a quorum is healed and has to work, while the other members stay broken.

Healing everything hides bugs, because a member that returns may do what the others failed to do,
and so does a client that retries. Here the members outside of the *core* stay down, stopped, cut
off, or half connected. If the implementation declares ``Trait.PROMPT``, each request is made once
in a term, and the members have to catch up before any client writes.

An election is a matter of chance, so each goal has a generous limit in all. With declared timers
there is also a tight bound, which counts from the last time that a term began.

Source: the liveness mode of TigerBeetle's simulator; Alfatafta et al., Toward a Generic Fault
Tolerance Technique for Partial Network Partitioning, OSDI 2020.
"""

from collections.abc import Callable
from contextlib import suppress
from enum import StrEnum, nonmember
from typing import Final

from kactors.checking.raft_view import members_text
from kactors.checking.raft_violations import RaftCheck
from kactors.testing.raft.adapters.protocol import Capability, Change, Members
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.checks.configurations import History, has_quorum, members_of
from kactors.testing.raft.checks.recovery_phase import (
    Tenures,
    compare_configurations,
    end_slowness,
    hears_in_time,
    heartbeat_ns,
    open_term,
    report,
)
from kactors.testing.raft.schedules.dice import Dice
from kactors.testing.raft.schedules.schedule import Calm, Effect, Kind
from kactors.testing.raft.simulation import requests
from kactors.testing.raft.simulation.process import Process
from kactors.testing.raft.simulation.world import Ignored, World

_MS: Final = 1_000_000
#: Election timeouts for each goal in all.
_PATIENCE: Final = 80
#: Election timeouts without a new term. An election may have to wait for a deaf leader to step
#: down, for its protection to end, and for a few rounds of pre-votes.
_ELECTION_BOUND: Final = 12
_REQUEST_BOUND: Final = 2
#: A generous round trip in a healed network, with the disks and drivers of both members.
_ROUND_TRIP_NS: Final = 100 * _MS
#: Heartbeats for which a leader may wait before it repeats a part of a snapshot.
_SNAPSHOT_HEARTBEATS: Final = 40


class Progress(RaftCheck):
    """The goals of the progress phase; the values are readable descriptions."""

    group = nonmember("progress")

    ELECTS = "liveness: a connected quorum elects a leader"
    CATCHES_UP = "liveness: the members of a connected quorum catch up"
    COMMITS = "liveness: a connected quorum commits"
    READS = "liveness: a connected quorum answers reads"
    TRANSFERS = "liveness: a connected quorum hands leadership over"
    CHANGES = "liveness: a connected quorum changes its members"
    KEEPS_LEADER = "liveness: a connected quorum keeps its leader"

    @property
    def is_of_progress(self) -> bool:
        """True for all of these goals."""
        return True


class Outage(StrEnum):
    """The way in which a member outside of the core stays broken."""

    DOWN = "down"
    STOPPED = "stopped"
    ISOLATED = "isolated"
    MUTE = "mute"
    #: These two disturb a cluster without pre-vote and check-quorum, as Raft allows.
    DEAF = "deaf"
    BRIDGED = "connected to only one member"


class ProgressPhase:
    """The progress phase of one run.

    Attributes:
        core: the members that are healed.
        outages: the state of each other member.
    """

    def __init__(self, world: "World", core: list[Process]) -> None:
        self.core = core
        self.outages: dict[int, Outage] = {}
        self._world = world
        self._newcomer: Process | None = None
        self._dice = Dice(world.seed, 0x9206)
        knobs, traits = world.knobs, world.rulebook.traits
        self._timeout_ns = knobs.election_ticks * knobs.tick_ms * _MS
        self._offered = world.implementation.capabilities
        self._is_timed = Trait.TIMERS in traits and hears_in_time(world)
        self._is_prompt = Trait.PROMPT in traits and self._is_timed
        is_declared = {Trait.PRE_VOTE, Trait.CHECK_QUORUM} <= traits
        self._is_undisturbed = (
            knobs.pre_vote
            and knobs.check_quorum
            and (is_declared or Capability.UNDISTURBED in self._offered)
        )

    def begin(self) -> None:
        """Heal the core, break the others for good, and wait for writes that were delayed."""
        world = self._world
        world.resting, world.clients.active = True, False
        end_slowness(world)
        # A message of long ago would be a further fault.
        world.drop_messages()
        world.network.forget_order()
        for process in world.processes.values():
            if process not in self.core:
                self._break(process)
        for process in self.core:
            process.heal()
            process.start()
        busy_until_ns = max(process.sync_done_ns for process in self.core)
        # The requests that waited at a stopped member need a round trip to take effect.
        world.run_for(max(0, busy_until_ns - world.now_ns) + 2 * _ROUND_TRIP_NS)

    def _break(self, process: Process) -> None:
        world, member = self._world, process.member
        outages = tuple(Outage)[: None if self._is_undisturbed else -2]
        outage = self.outages[member] = outages[self._dice.below(len(outages))]
        others = [other for other in world.processes if other != member]
        if outage is Outage.BRIDGED:
            others.remove(self.core[self._dice.below(len(self.core))].member)
        pairs = [] if outage is Outage.DEAF else [(member, other) for other in others]
        pairs += [] if outage is Outage.MUTE else [(other, member) for other in others]
        world.network.cut(Effect(Kind.ISOLATE), pairs)
        world.note(0, "fault", f"member {member} stays {outage}")
        if outage is Outage.DOWN:
            process.crash(power=True)
            process.gone = True
            return
        process.heal()
        process.start()
        if outage is Outage.STOPPED:
            process.pauses.append(Effect(Kind.PAUSE))

    def run(self) -> None:
        """Check all goals.

        Raises:
            Broken: a goal is not reached, or a safety property is violated.
        """
        if Outage.BRIDGED in self.outages.values():
            # That member may be a leader with a quorum, which the rest of the core never hears.
            self._is_timed = self._is_prompt = False
            self._write(lambda: [process for process in self._world.running if process.leads])
            return
        self._wait(Progress.ELECTS, lambda: self._leader() is not None, "elected no leader")
        if self._is_prompt:
            self._catch_up()
            with suppress(Ignored):  # no later goal depends on reads or transfers
                self._read()
        self._write(self._leaders)
        self._catch_up()
        if not self._is_prompt:
            with suppress(Ignored):
                self._read()
        if Capability.TRANSFER in self._offered:
            with suppress(Ignored):
                self._outlive_heir()
                self._transfer()
        if self._world.rulebook.history is not None:
            self._change_members()
        if self._is_prompt and self._world.knobs.forward:
            self._write(lambda: [self._choose(self._members(leader)) for leader in self._leaders()])
        if self._is_undisturbed and hears_in_time(self._world):
            self._keep_leader()

    def _leader(self) -> Process | None:
        """Return the core's leader, unless one of its members is in a later term."""
        for process in self.core:
            if process.leads and process.view is not None:
                views = [member.view for member in self._members(process) if member.view]
                if all(view.term <= process.view.term for view in views):
                    return process
        return None

    def _members(self, leader: Process) -> list[Process]:
        """Return the members of the core that are in the configuration of ``leader``."""
        view = leader.view
        members = () if view is None else (*view.voters, *view.outgoing, *view.learners)
        return [process for process in self.core if process.member in members]

    def _term(self) -> int:
        return max(process.view.term for process in self.core if process.view is not None)

    def _wait(
        self,
        goal: Progress,
        is_reached: Callable[[], bool],
        problem: str,
        request: Callable[[], bool] = lambda: True,
    ) -> None:
        """Run until a goal is reached; ``request`` asks for it, and returns whether it could."""
        world, term, backlog_ns = self._world, self._term(), self._backlog_ns()
        limit_ns = world.now_ns + _PATIENCE * self._timeout_ns + 4 * backlog_ns + world.sync_left_ns
        state, since_ns, is_asked = None, 0, False
        tenures = Tenures(world, self._backlog_ns)
        while not is_reached():
            leader = self._leader()
            tenures.note(leader)
            if state != (self._term(), leader):
                state, since_ns, is_asked = (self._term(), leader), world.now_ns, False
            if not self._is_prompt:
                open_term(world, leader)
            if not is_asked or not self._is_prompt:
                is_asked = request()
            bound_ns = _ELECTION_BOUND * self._timeout_ns
            if leader is not None and self._is_prompt:
                bound_ns = _REQUEST_BOUND * self._timeout_ns
            is_late = self._is_timed and world.now_ns > since_ns + bound_ns + backlog_ns
            if is_late or world.now_ns > limit_ns:
                if goal in (Progress.COMMITS, Progress.CATCHES_UP):
                    tenures.excuse(goal, term)
                waited = (world.now_ns - since_ns) // self._timeout_ns if is_late else _PATIENCE
                text = f"{problem} in {waited} election timeouts"
                if leader is None and not any(process.leads for process in world.running):
                    text = f"elected no leader in {waited} election timeouts"
                self._report(goal, text)
            world.run_for(self._timeout_ns // (10 if self._is_prompt else 4))
            self._stop_removed_members()

    def _backlog_ns(self) -> int:
        """Return the time that the member which is furthest behind may need to catch up."""
        heartbeat = heartbeat_ns(self._world)
        last = max(process.view.last_index for process in self.core if process.view is not None)
        if not self._is_prompt:  # it may step back, and then send, one entry with each heartbeat
            return (last + 50) * (_ROUND_TRIP_NS + heartbeat) + last * heartbeat
        entries = last - min(process.machine.index for process in self.core)
        if not entries:
            return 0
        return entries * _ROUND_TRIP_NS + _SNAPSHOT_HEARTBEATS * heartbeat

    def _report(self, goal: Progress, problem: str) -> None:
        others = "".join(f", member {member} was {how}" for member, how in self.outages.items())
        core = members_text([process.member for process in self.core])
        report(self._world, goal, f"{core}, a connected quorum, {problem}{others}")

    def _stop_removed_members(self) -> None:
        """Stop the members that were removed: nothing makes them rest by themselves."""
        leader = self._leader()
        if leader is None or leader.view is None or self._is_undisturbed:
            return
        if leader.view.commit_index == leader.view.last_index:
            members = [*self._members(leader), self._newcomer]
            for process in [process for process in self.core if process not in members]:
                self.core.remove(process)
                process.stop()
                process.gone = True

    # Goals

    def _catch_up(self) -> None:
        def has_caught_up() -> bool:
            leader = self._leader()
            if leader is None or leader.view is None:
                return False
            last_index = leader.view.last_index
            return all(process.machine.index == last_index for process in self._members(leader))

        self._wait(Progress.CATCHES_UP, has_caught_up, "did not all apply their leader's log")
        leader = self._leader()
        if leader is not None and Capability.MEMBERSHIP in self._offered:
            compare_configurations(self._world, self._members(leader))

    def _leaders(self) -> list[Process]:
        leader = self._leader()
        return [] if leader is None else [leader]

    def _choose(self, processes: list[Process]) -> Process:
        return processes[self._dice.below(len(processes))]

    def _write(self, writers: Callable[[], list[Process]]) -> None:
        clients = self._world.clients
        numbers: list[int] = []

        def write() -> bool:
            accepted = [number for number in map(clients.write, writers()) if number is not None]
            numbers.extend(accepted)
            return bool(accepted)

        problem = "did not commit a write"
        self._wait(
            Progress.COMMITS, lambda: any(map(clients.is_acknowledged, numbers)), problem, write
        )

    def _read(self) -> None:
        clients = self._world.clients
        batches: list[list[int]] = []

        def read() -> bool:
            leader = self._leader()
            if leader is not None:
                batches.append(list(map(clients.read, clients.readers(self._members(leader)))))
            return leader is not None and all(map(clients.was_accepted, batches[-1]))

        def is_served() -> bool:
            return any(all(map(clients.is_served, batch)) for batch in batches)

        if Capability.READS in self._offered:
            self._wait(Progress.READS, is_served, "did not all answer a read", read)

    def _outlive_heir(self) -> None:
        """Ask twice for a transfer to a broken voter; the leader has to give up and go on."""
        leader = self._leader()
        voters = () if leader is None or leader.view is None else leader.view.voters
        heir = next((member for member in self.outages if member in voters), None)
        if leader is None or heir is None or self._dice.below(2):
            return
        for _ in range(2):
            leader.do(requests.transfer, leader, heir)
            self._world.run_for(self._timeout_ns * 2 // 5)
        self._write(self._leaders)

    def _transfer(self) -> None:
        first = self._leader()
        if first is None or first.view is None:
            return
        voters = first.view.voters
        heirs = [process for process in self.core if process.member in voters and not process.leads]
        if not heirs:
            return
        heir = self._choose(heirs)

        def transfer() -> bool:
            leader = self._leader()
            if leader is None:
                return False
            # The write leaves the heir one entry behind; it is refused during another transfer.
            is_free = self._world.clients.write(leader) is not None
            asked = self._choose(self._members(leader)) if self._is_prompt else leader
            asked.do(requests.transfer, asked, heir.member)
            return is_free

        problem = f"did not hand leadership over to member {heir.member}"
        self._wait(Progress.TRANSFERS, lambda: heir.leads, problem, transfer)

    def _change_members(self) -> None:
        """Leave a joint configuration, and add a learner, which has to catch up."""
        newcomer = self._world.add_member()
        self.core.append(newcomer)
        self._newcomer = newcomer

        def change() -> bool:
            leader = self._leader()
            if leader is not None and leader.view is not None:
                wanted = Change() if leader.view.outgoing else Change(learners=(newcomer.member,))
                leader.do(requests.change, leader, wanted)
            return False

        def is_member() -> bool:
            leader = self._leader()
            return leader is not None and newcomer in self._members(leader)

        self._wait(Progress.CHANGES, is_member, "did not add a learner", change)
        self._catch_up()

    def _keep_leader(self) -> None:
        self._catch_up()
        leader = self._leader()
        term = None if leader is None else leader.view and leader.view.term
        self._world.run_for(3 * self._timeout_ns)
        if leader is not None and not (leader.leads and leader.view and leader.view.term == term):
            text = f"lost their leader, member {leader.member} of term {term}, without cause"
            self._report(Progress.KEEPS_LEADER, text)


def _choose_core(world: "World") -> list[Process]:
    """Return as few members as are a quorum of each configuration that may still decide."""
    history = world.rulebook.history
    processes = list(world.processes.values())
    configurations = [Members(tuple(range(1, world.knobs.members + 1)))]
    if history is not None:
        configurations = [history.at(history.commit_index)]
        for process in processes:
            configurations += history.ahead(process.storage, process.storage.last_index)
            if process.up and process.view is not None:
                configurations += history.ahead(process.core, process.view.last_index)
    dice = Dice(world.seed, 0xC02E)
    order = sorted(processes, key=lambda _: dice.below(1 << 30))
    if dice.below(2):
        # Without it, the others have to agree on a log, whatever each of them has received.
        order.sort(key=lambda process: not process.leads)
    core = list(processes)
    for process in order[: None if dice.below(4) else dice.below(len(order))]:
        rest = [other for other in core if other is not process]
        members = [other.member for other in rest]
        known = [_configuration_of(other, history) for other in rest if history is not None]
        if all(has_quorum(configuration, members) for configuration in configurations + known):
            core = rest
    return core


def _configuration_of(process: Process, history: History) -> Members:
    """Return the configuration that a member has, or will have when it starts again."""
    if process.up and process.view is not None:
        return members_of(process.view)
    return history.at(min(process.storage.commit_index, history.commit_index))


def run_progress_phase(world: "World", calm: Calm) -> bool:
    """Check that a quorum makes progress; return False if the run is not one for that.

    Which members are a quorum is unknown while one has lost its disk, and after changes of the
    members if the implementation does not show them.

    Raises:
        Broken: the quorum makes no progress, or violates a safety property.
    """
    is_unknown = world.wiped or (world.rulebook.history is None and not world.has_first_voters)
    if calm is not Calm.QUORUM or is_unknown:
        return False
    phase = ProgressPhase(world, _choose_core(world))
    phase.begin()
    phase.run()
    return True
