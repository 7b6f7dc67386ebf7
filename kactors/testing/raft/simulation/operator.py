"""The operator of a cluster, who changes its members and restores wiped ones.

It only knows what a real operator could know: the leader's configuration.
"""

from kactors.testing.raft.adapters.protocol import Capability, Change
from kactors.testing.raft.simulation import requests
from kactors.testing.raft.simulation.process import Process
lazy from kactors.checking.raft_view import MemberView
lazy from kactors.testing.raft.simulation.world import World

_MS = 1_000_000
_MOST_MEMBERS = 8


class Operator:
    """Changes the members of one world's cluster."""

    def __init__(self, world: "World") -> None:
        self._world = world
        self._readmitting = False
        self._proposed = 0  # the last change stands here, or before
        self._pending = Change()  # that change

    # Changes

    def change(self, pick: int, *, is_arbitrary: bool = False) -> bool:
        """Propose the membership change ``pick``; return whether the leader accepted it.

        Args:
            is_arbitrary: choose among all changes, and not only among the sensible ones.
        """
        world = self._world
        leader = world.leader()
        if leader is None or leader.view is None or world.wiped or not self._may_ask(leader):
            return False
        change: Change | None
        if is_arbitrary:
            change = self._arbitrary_change(leader, pick)
        else:
            change = self._choose_change(leader, leader.view, pick)
        took = change is not None and self.propose(leader, change)
        world.changes += took
        return took

    def _may_ask(self, leader: Process) -> bool:
        offered = self._world.implementation.capabilities
        return Capability.MEMBERSHIP in offered and not leader.pauses

    def propose(self, leader: Process, change: Change) -> bool:
        """Propose ``change``; return whether the leader accepted it."""
        taken: list[bool] = []
        leader.do(lambda: taken.append(requests.change(leader, change)))
        if taken == [True] and leader.view is not None:
            self._proposed, self._pending = leader.view.last_index, change
        return taken == [True]

    def _arbitrary_change(self, leader: Process, pick: int) -> Change:
        """Return the change whose style is ``pick % 3``, with one digit in base 4 for each member.

        The lowest digit is the leader's, and the one after all members is for a new member. A digit
        leaves its member alone (0), or makes it a voter (1), a learner (2) or nothing (3).
        """
        world = self._world
        digits, style = divmod(pick, 3)
        newcomer = max(world.processes) + 1
        others = [member for member in world.processes if member != leader.member]
        groups: tuple[list[int], ...] = ([], [], [], [])
        for member in (leader.member, *others, newcomer)[:_MOST_MEMBERS]:
            digits, digit = divmod(digits, 4)
            groups[digit].append(member)
        _, voters, learners, removed = map(tuple, groups)
        if newcomer in voters or newcomer in learners:
            world.add_member()
        return Change(voters, learners, removed, style)

    def _choose_change(self, leader: Process, view: "MemberView", pick: int) -> Change | None:
        world = self._world
        kind, style, choice = pick % 8, pick // 8 % 3, pick // 24
        voters, learners = view.voters, view.learners
        others = [voter for voter in voters if voter != leader.member]
        if view.outgoing or kind == 7:
            return Change()
        match kind:
            case 0:
                idle = [m for m in world.processes if m not in voters and m not in learners]
                if idle and choice % 2:
                    return Change(learners=(idle[choice % len(idle)],), style=style)
                if len(world.processes) < _MOST_MEMBERS:
                    return Change(learners=(world.add_member().member,), style=style)
            case 1 if learners:
                return Change(voters=(learners[choice % len(learners)],), style=style)
            case 2 if others:
                return Change(removed=(others[choice % len(others)],), style=style)
            case 3 if others:
                return Change(removed=(leader.member,), style=style)
            case 4 if len(others) > 1:
                return Change(learners=(others[choice % len(others)],), style=style)
            case 5 if learners and others:
                return Change(voters=learners, removed=(others[choice % len(others)],), style=style)
            case 6 if learners and others:
                # The leader itself goes, and a learner comes.
                return Change(
                    voters=(learners[choice % len(learners)],),
                    removed=(leader.member,),
                    style=style,
                )
        return None

    # Lost disks

    def may_wipe(self, process: Process) -> bool:
        """Return whether the cluster certainly survives the loss of this disk."""
        world = self._world
        leader = world.leader()
        if (
            Capability.REJOIN not in world.implementation.capabilities
            or world.wiped
            or leader is None
            or leader.view is None
            or leader.view.commit_index < world.observer.highest
        ):
            return False
        view, voters = leader.view, leader.view.voters
        if process.member in view.learners:
            return not view.outgoing and self._can_spare(process.member, view)
        if world.changes or view.outgoing or len(voters) < 3 or process.member not in voters:
            return False
        # A voter that could forget that the last wiped member is one again could elect no leader.
        others = [world.processes[voter] for voter in voters if voter != process.member]
        return all(other.storage.commit_index >= world.readmitted_index for other in others)

    def _can_spare(self, learner: int, view: "MemberView") -> bool:
        """Return whether there are enough voters without ``learner``, which may be promoted."""
        if view.commit_index >= self._proposed:
            return True
        pending = self._pending
        voters = {*view.voters, *pending.voters} - {*pending.removed, *pending.learners}
        return 2 * len(voters - {learner}) > len(voters)

    def readmit(self) -> None:
        """Restore wiped members step by step: remove them, and add them again."""
        if not self._readmitting:
            self._readmitting = True
            self._readmit()

    def _readmit(self) -> None:
        """Take the next step in readmitting wiped members."""
        world = self._world
        if not world.wiped:
            self._readmitting = False
            return
        world.after(world.knobs.tick_ms * 5 * _MS, self._readmit)
        member = world.wiped[0]
        leader, process = world.leader(), world.processes[member]
        view = leader.view if leader is not None else None
        if leader is None or view is None or view.outgoing:
            return
        is_current = view.commit_index >= world.observer.highest
        if is_current and member not in (*view.voters, *view.learners):
            world.wiped.remove(member)  # its removal was under way when it lost its disk
            return
        if process.view is None or not process.up or leader.pauses:
            return
        if process.view.recovering:
            if member in view.voters and self._may_ask(leader):
                self.propose(leader, Change(learners=(member,)))
        elif member in view.learners:
            self.propose(leader, Change(voters=(member,)))
        elif member in view.voters and is_current:
            world.wiped.remove(member)
            world.readmitted_index = world.observer.highest
