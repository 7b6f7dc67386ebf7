"""Correct Rafts that differ from those of the guide, each in one way that Raft allows.

Sections are those of Ongaro's thesis, unless they name the paper.
"""

from typing import Any

from kactors.testing.raft import Role
from tests.testing.raft.serving_rafts import (
    READS,
    Answering,
    Awaiting,
    CallingBack,
    LeaderReads,
    Leasing,
    MonotonicLease,
    Node,
    NumberedReplies,
    Plain,
    ReadsThroughLog,
    Replying,
    WallTimeouts,
    adapter,
)

# Elections


class PreVote(Plain):
    """Asks whether it could win before it begins a term (9.6)."""

    def tick(self):
        if self.state == "leader" or self.patience > 1:
            super().tick()
            return
        self.wait()
        self.state, self.votes = "PreVote", {self.member}
        self.outbox += [(peer, ("pre_vote", self.term, self.last())) for peer in self.peers]
        self.on_pre_voted(self.member, self.term, True)

    def on_pre_vote(self, sender, term, last):
        granted = term == self.term and last >= self.last()
        self.outbox.append((sender, ("pre_voted", self.term, granted)))

    def on_pre_voted(self, sender, term, granted):
        if granted and term == self.term and self.state == "PreVote":
            self.votes.add(sender)
            if 2 * len(self.votes) > len(self.peers) + 1:
                self.patience = 0
                super().tick()


class CheckQuorum(Plain):
    """A leader that does not hear from a majority steps down within its term (6.2)."""

    def tick(self):
        if self.state != "leader":
            self.heard = set()
        elif self.patience <= -20:
            if 2 * (len(self.heard) + 1) <= len(self.peers) + 1:
                self.state = "follower"
            self.heard = set()
            self.wait()
        super().tick()

    def on_appended(self, sender, term, fits, end):
        self.heard = {*getattr(self, "heard", ()), sender}
        super().on_appended(sender, term, fits, end)


class Sticky(Plain):
    """Ignores candidates while it hears from a leader (4.2.3)."""

    silence = 10

    def tick(self):
        self.silence += 1
        super().tick()

    def receive(self, sender, message):
        if message[0] != "request_vote" or (self.silence >= 10 and self.state != "leader"):
            super().receive(sender, message)

    def on_append(self, sender, term, *rest):
        if term < self.term:
            self.outbox.append((sender, ("appended", self.term, False, 0)))
        else:
            self.silence = 0
        super().on_append(sender, term, *rest)


class TermMinusOne(Plain):
    """Its first leader has term 0."""

    def __init__(self, member, peers, disk, rng):
        super().__init__(member, peers, disk, rng)
        if disk.load() is None:
            self.term = -1

    def last(self):
        return super().last() if self.log else (-1, 0)


class TermOne(Plain):
    """Starts in term 1."""

    def __init__(self, member, peers, disk, rng):
        super().__init__(member, peers, disk, rng)
        self.term = self.term or 1


class Eager(Plain):
    """Campaigns as soon as it starts, and counts milliseconds."""

    def wait(self):
        is_first = not hasattr(self, "patience")
        self.patience = self.member if is_first else self.rng.randint(150, 300)

    def replicate(self, peer):
        if self.patience % 20 == 0:
            super().replicate(peer)


class Patient(Plain):
    """Gives its peers much time to start."""

    def wait(self):
        is_first = not hasattr(self, "patience")
        self.patience = self.rng.randint(10, 20) * (4 if is_first else 1)


class VotesForLeader(Plain):
    """Records the leader as its vote, whomever it has voted for."""

    def on_append(self, sender, term, *rest):
        if term == self.term and self.voted_for != sender:
            self.voted_for = sender
            self.save()
        super().on_append(sender, term, *rest)


class LoserClearsVote(Plain):
    """A candidate that has lost takes back its vote for itself."""

    def on_append(self, sender, term, *rest):
        if term == self.term and self.state == "candidate":
            self.voted_for = None
            self.save()
        super().on_append(sender, term, *rest)


class TextVotes(Plain):
    """Shows its vote as a text, which is empty if there is none."""

    @property
    def vote(self):
        return str(self.voted_for or "")


# Logs


class NoEmptyEntry(Plain):
    """A new leader appends nothing by itself, as in Figure 2 of the paper."""

    def propose(self, command):
        return command is not None and super().propose(command)


class Forwarding(Plain):
    """A follower passes commands on to its leader, and returns nothing (6.2)."""

    leader = None

    def propose(self, command):
        if self.state == "leader":
            super().propose(command)
        elif self.leader is not None:
            self.outbox.append((self.leader, ("forward", self.term, command)))

    def on_forward(self, _sender, _term, command):
        super().propose(command)

    def on_append(self, sender, term, *rest):
        self.leader = sender
        super().on_append(sender, term, *rest)


class Batching(Plain):
    """Collects commands, and appends them with the next tick (10.2.2)."""

    batch = ()

    def propose(self, command):
        if self.state == "leader":
            self.batch += (command,)
        return self.state == "leader"

    def tick(self):
        batch, self.batch = self.batch, ()
        if batch and self.state == "leader":
            self.log += [(self.term, command) for command in batch]
            self.save()
            self.count_copies()
        super().tick()


class Pipelining(Plain):
    """Sends further entries before the earlier ones are acknowledged (10.2.2)."""

    def replicate(self, peer):
        super().replicate(peer)
        self.next[peer] = min(len(self.log), self.next[peer] + 50)


class FromZero:
    """Counts its entries from 0, so that a commit index of -1 means that none is committed."""

    def __init__(self, member, peers, disk, rng):
        self.inner = Plain(member, peers, disk, rng)
        self.outbox = self.inner.outbox

    state = property(lambda self: self.inner.state)
    term = property(lambda self: self.inner.term)
    voted_for = property(lambda self: self.inner.voted_for)
    log = property(lambda self: self.inner.log)
    commit_index = property(lambda self: self.inner.commit_index - 1)

    def tick(self):
        self.inner.tick()

    def receive(self, sender, message):
        self.inner.receive(sender, message)

    def propose(self, command):
        return self.inner.propose(command)


class Sentinel(FromZero):
    """Its log begins with a placeholder, so that an entry's index is its place in the list."""

    def __init__(self, member, peers, disk, rng):
        super().__init__(member, peers, disk, rng)
        self.inner.log, self.inner.commit_index = self.log or [(0, None)], 1


class LiteralCommit(Plain):
    """Sets its commit index as Figure 2 of the paper says, so that a short append lowers it."""

    last_applied = 0

    def replicate(self, peer):
        super().replicate(peer)
        to, (kind, term, start, before, entries, committed) = self.outbox.pop()
        self.outbox.append((to, (kind, term, start, before, entries[:5], committed)))

    def on_append(self, sender, term, start, before, entries, committed):
        is_news = committed > self.commit_index
        super().on_append(sender, term, start, before, entries, committed)
        if is_news and term == self.term and self.outbox[-1][1][2]:
            self.commit_index = min(committed, start + len(entries))
        self.apply()

    def apply(self):
        self.last_applied = max(self.last_applied, self.commit_index)


class SavedCommit(Plain):
    """Saves its commit index, too (3.8)."""

    def __init__(self, member, peers, disk, rng):
        self.store, self.saved = disk, disk.load() or (0, None, [], 0)
        super().__init__(member, peers, self, rng)
        self.commit_index = self.saved[3]

    def load(self):
        return self.saved[:3]

    def save(self):
        self.store.save(self.term, self.voted_for, self.log, self.commit_index)


class ParallelDisk(Node):
    """A leader sends entries while it writes them to its own disk (10.2.1)."""

    def output(self):
        output = super().output()
        if output is None or self.role is not Role.LEADER:
            return output
        early = tuple(sent for sent in output.messages if sent[1][0] == "append?")
        late = tuple(sent for sent in output.messages if sent[1][0] != "append?")
        return output._replace(messages_now=early, messages=late)


#: Classes and adapters, each of which has to pass every schedule.
LEGAL_RAFTS: tuple[Any, ...] = (
    PreVote, CheckQuorum, Sticky, TermMinusOne, TermOne, Eager, Patient, VotesForLeader,
    LoserClearsVote, TextVotes, NoEmptyEntry, Forwarding, Batching, Pipelining, Sentinel, FromZero,
    LiteralCommit, SavedCommit, adapter(ParallelDisk), WallTimeouts, Answering, Awaiting,
    CallingBack, Replying, NumberedReplies, ReadsThroughLog, MonotonicLease,
    adapter(LeaderReads, capabilities=READS),
    adapter(Leasing, capabilities=READS, monotonic_leases=True),
)  # fmt: skip
