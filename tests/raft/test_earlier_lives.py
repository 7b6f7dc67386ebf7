"""Messages that a member sent before it lost its disk arrive again at any later time."""

from contextlib import suppress

import pytest

from kactors.raft import (
    Action,
    AppendEntries,
    ConfChange,
    Config,
    Configuration,
    HeartbeatReply,
    MemberChange,
    MemoryLog,
    Message,
    Role,
    recovery,
)
from kactors.raft.errors import ConfChangeRefused
from kactors.runtime.random import Random, stream
from tests.raft.node import Disk, Node

pytestmark = pytest.mark.slow

_VOTERS = (1, 2, 3)
_WIPED = 4


class _Cluster:
    """Three voters and a learner that loses its disk, on a network that forgets no message."""

    def __init__(self, seed: int) -> None:
        self.rng = stream(seed, "lives")
        self.seed = seed
        self.arriving: list[tuple[int, int, Message]] = []
        self.sent_once: list[tuple[int, int, Message]] = []
        self.silence = (0.1, 0.9)[seed % 2]
        self.limits: dict[int, int] = {}
        self.recovered = 0
        configuration = Configuration(_VOTERS, learners=(_WIPED,))
        self.nodes = {
            member: self.started(member, MemoryLog.bootstrap(configuration))
            for member in configuration.members
        }

    def started(self, member: int, log: MemoryLog, boots: int = 0) -> Node:
        """Start a member over ``log``."""

        def config(boot: int) -> Config:
            def chance(term: int, attempt: int) -> Random:
                return stream(self.seed, "timeout", member, boot, term, attempt)

            return Config(
                member=member, boot=boots + boot, joining=True, max_append_entries=1, chance=chance
            )

        return Node(config, Disk(log), self.send)

    def send(self, source: int, target: int, message: Message) -> None:
        """Deliver what `lost` lets pass, and keep for later what the learner sends."""
        if source == _WIPED:
            self.sent_once.append((source, target, message))
        if not self.lost(source, target, message):
            self.arriving.append((source, target, message))

    def lost(self, source: int, target: int, message: Message) -> bool:
        """Draw whether the network loses a message."""
        match message:
            case HeartbeatReply() if source == _WIPED:
                return self.rng.chance(self.silence)
            case AppendEntries(entries=entries) if entries:
                return entries[-1].index > self.limits.get(target, 1 << 60)
            case _:
                return self.rng.chance(0.1)

    def turn(self) -> None:
        """Let one tick pass, deliver what was sent, and repeat something old."""
        for node in self.nodes.values():
            node.raft.tick()
            node.settle()
        for _ in range(4):
            arriving, self.arriving = self.arriving, []
            if self.sent_once:
                arriving += [self.sent_once[self.rng.below(len(self.sent_once))] for _ in range(4)]
            for source, target, message in arriving:
                self.nodes[target].raft.step(message, source)
                self.nodes[target].settle()
                self.check()

    def check(self) -> None:
        """Compare what a leader believes with what the member has."""
        one = self.nodes[_WIPED].raft
        for node in self.nodes.values():
            raft = node.raft
            if raft.role is Role.LEADER and raft.term >= one.term and _WIPED in raft.progress:
                believed = raft.progress[_WIPED].match_index
                assert one.recovering or believed <= one.log.durable_index, (
                    f"seed {self.seed}: the leader believes {believed}, {one.log.durable_index} is "
                    "there"
                )

    def round(self) -> None:
        """Let the learner acknowledge what no quorum has, and lose its disk before one has it."""
        leading = [node.raft for node in self.nodes.values() if node.raft.role is Role.LEADER]
        committed = max([raft.log.commit_index for raft in leading], default=0)
        self.limits = dict.fromkeys(_VOTERS, committed)
        for raft in leading:
            raft.propose_many([b""] * 4)
        self.turns(2 + self.rng.below(4))
        self.wipe()
        self.limits[_WIPED] = committed
        self.turns(self.rng.below(60))
        self.limits = {}
        self.turns(self.rng.below(20))

    def turns(self, count: int) -> None:
        """Let time pass; remove the learner and add it again now and then."""
        for _ in range(count):
            self.turn()
            if self.rng.chance(0.05):
                self.change()

    def wipe(self) -> None:
        """Replace the disk of the learner."""
        old = self.nodes[_WIPED].raft
        self.recovered += not old.recovering
        self.nodes[_WIPED] = self.started(_WIPED, MemoryLog(), old.config.boot)

    def change(self) -> None:
        """Remove the learner, or add it again."""
        for node in self.nodes.values():
            if node.raft.role is Role.LEADER:
                there = _WIPED in node.raft.membership.active.members
                action = Action.REMOVE if there else Action.ADD_LEARNER
                with suppress(ConfChangeRefused):  # another one is pending
                    node.raft.propose_conf_change(ConfChange((MemberChange(action, _WIPED),)))


def test_a_leader_believes_the_present_disk_only() -> None:
    """However often the disk is lost, and whatever arrives late; the member never stops."""
    recovered = 0

    for seed in range(12):
        cluster = _Cluster(seed)
        cluster.turns(30)
        for _ in range(6):
            cluster.round()
        recovered += cluster.recovered

    assert recovered > 20, "the disks are lost too early"


def test_the_check_objects_to_disks_without_numbers(monkeypatch: pytest.MonkeyPatch) -> None:
    """A recovered member that does not say which disk it refers to is soon believed too much."""
    monkeypatch.setattr(recovery, "announced", lambda raft: raft.disk if raft.recovering else 0)

    with pytest.raises(AssertionError, match="the leader believes"):
        test_a_leader_believes_the_present_disk_only()
