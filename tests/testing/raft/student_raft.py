"""A Raft as students write it after the paper: camelCase, classes for messages, times in seconds.

The other classes say the same in other styles. None of them knows kactors.
"""

# ruff: noqa: N802, N803, N815, A002, E501, TID251 - as students write it

import random
import time
from dataclasses import dataclass
from enum import Enum, auto


class ServerState(Enum):
    """The roles of Figure 4."""

    FOLLOWER = auto()
    CANDIDATE = auto()
    LEADER = auto()


@dataclass
class LogEntry:
    """One entry."""

    term: int
    command: object


@dataclass
class RequestVote:
    """The arguments of Figure 2."""

    sender: int
    to: int
    term: int
    lastLogIndex: int
    lastLogTerm: int


@dataclass
class RequestVoteReply:
    """The results of Figure 2."""

    sender: int
    to: int
    term: int
    voteGranted: bool


@dataclass
class AppendEntries:
    """The arguments of Figure 2."""

    sender: int
    to: int
    term: int
    prevLogIndex: int
    prevLogTerm: int
    entries: list
    leaderCommit: int


@dataclass
class AppendEntriesReply:
    """The results of Figure 2, and how far the logs are equal."""

    sender: int
    to: int
    term: int
    success: bool
    matchIndex: int


class RaftServer:
    """One server; it is given the time in seconds."""

    unit = 1.0

    def __init__(self, serverId, servers, network, storage):
        self.serverId, self.network, self.storage = serverId, network, storage
        self.others = [server for server in servers if server != serverId]
        self.currentTerm, self.votedFor, self.log = storage.load() or (0, None, [])
        self.state, self.commitIndex = ServerState.FOLLOWER, 0
        self.votes, self.nextIndex, self.matchIndex = set(), {}, {}
        self.now = self.heartbeatAt = 0
        self.restartTimer()

    def restartTimer(self):
        """Wait for 150 to 300 ms."""
        self.deadline = self.now + random.uniform(0.15, 0.3) * self.unit

    def persist(self):
        """Save what Figure 2 calls persistent state."""
        self.storage.save((self.currentTerm, self.votedFor, self.log))

    def termOf(self, index):
        """Return the term of an entry."""
        return self.log[index - 1].term if 0 < index <= len(self.log) else 0

    def onTimer(self, now):
        """Send heartbeats, or begin an election."""
        self.now = now
        if self.state is ServerState.LEADER:
            if now >= self.heartbeatAt:
                self.heartbeatAt = now + 0.05 * self.unit
                for other in self.others:
                    self.replicate(other)
        elif now >= self.deadline:
            self.state = ServerState.CANDIDATE
            self.currentTerm, self.votedFor = self.currentTerm + 1, self.serverId
            self.votes = {self.serverId}
            self.persist()
            self.restartTimer()
            last = len(self.log)
            for other in self.others:
                self.send(
                    RequestVote(self.serverId, other, self.currentTerm, last, self.termOf(last))
                )

    def send(self, message):
        """Send a message to the server that it names."""
        self.network.send(message)

    def replicate(self, other):
        """Send what a follower lacks."""
        before = self.nextIndex[other] - 1
        entries = self.log[before : before + 20]
        self.send(
            AppendEntries(self.serverId, other, self.currentTerm, before, self.termOf(before), entries,
                          self.commitIndex)
        )  # fmt: skip

    def clientRequest(self, command):
        """Append a command, as leader."""
        if self.state is not ServerState.LEADER:
            return False
        self.log.append(LogEntry(self.currentTerm, command))
        self.persist()
        for other in self.others:
            self.replicate(other)
        return True

    def onMessage(self, message):
        """Handle a message."""
        self.observeTerm(message)
        getattr(self, f"on{type(message).__name__}")(message)

    def observeTerm(self, message):
        """Become a follower if there is a newer term."""
        if message.term > self.currentTerm:
            self.currentTerm, self.votedFor = message.term, None
            self.state = ServerState.FOLLOWER
            self.persist()

    def onRequestVote(self, message):
        """Vote."""
        last = len(self.log)
        granted = (
            message.term == self.currentTerm
            and self.votedFor in (None, message.sender)
            and (message.lastLogTerm, message.lastLogIndex) >= (self.termOf(last), last)
        )
        if granted:
            self.votedFor = message.sender
            self.persist()
            self.restartTimer()
        self.send(RequestVoteReply(self.serverId, message.sender, self.currentTerm, granted))

    def onRequestVoteReply(self, message):
        """Count a vote."""
        if (
            self.state is ServerState.CANDIDATE
            and message.voteGranted
            and message.term == self.currentTerm
        ):
            self.votes.add(message.sender)
            if len(self.votes) > (len(self.others) + 1) // 2:
                self.state = ServerState.LEADER
                self.nextIndex = dict.fromkeys(self.others, len(self.log) + 1)
                self.matchIndex = dict.fromkeys(self.others, 0)
                self.heartbeatAt = self.now

    def onAppendEntries(self, message):
        """Take in entries."""
        success, match = False, 0
        if message.term == self.currentTerm:
            self.state = ServerState.FOLLOWER
            self.restartTimer()
            before = message.prevLogIndex
            success = before <= len(self.log) and self.termOf(before) == message.prevLogTerm
            if success:
                self.store(before, message.entries)
                match = before + len(message.entries)
                self.commitIndex = max(self.commitIndex, min(message.leaderCommit, match))
        self.send(
            AppendEntriesReply(self.serverId, message.sender, self.currentTerm, success, match)
        )

    def store(self, before, entries):
        """Keep what is in the log already, unless its term differs."""
        for index, entry in enumerate(entries, before + 1):
            if self.termOf(index) != entry.term:
                self.log = self.log[: index - 1] + entries[index - 1 - before :]
                self.persist()
                return

    def onAppendEntriesReply(self, message):
        """Advance the commit index, or try an earlier entry."""
        if self.state is not ServerState.LEADER or message.term != self.currentTerm:
            return
        other = message.sender
        if message.success:
            self.matchIndex[other] = max(self.matchIndex[other], message.matchIndex)
            self.nextIndex[other] = self.matchIndex[other] + 1
            copies = sorted([len(self.log), *self.matchIndex.values()])[len(self.others) // 2]
            if copies > self.commitIndex and self.termOf(copies) == self.currentTerm:
                self.commitIndex = copies
        else:
            self.nextIndex[other] = max(1, self.nextIndex[other] - 1)
            self.replicate(other)


class Truncating(RaftServer):
    """Replaces its log by whatever a leader sends, however old the message is."""

    def store(self, before, entries):
        """Forget what stands behind the entries."""
        self.log = self.log[:before] + entries
        self.persist()


class InMilliseconds(RaftServer):
    """Is given the time in milliseconds, and the constructor's arguments in other words."""

    unit = 1000.0

    def __init__(self, me, members, send, disk):
        super().__init__(me, members, send, disk)


class Configured(RaftServer):
    """Is given one object with all settings."""

    def __init__(self, config):
        super().__init__(config.id, config.servers, config.transport, config.storage)


class Elapsing(RaftServer):
    """Is told how much time has passed, in milliseconds."""

    unit = 1000.0

    def onTimer(self, dt):
        """Add what has passed."""
        super().onTimer(self.now + dt)


class Watching(RaftServer):
    """Looks at the clock of its machine."""

    def restartTimer(self):
        """Wait, from now on."""
        self.now = time.monotonic()
        super().restartTimer()

    def onTimer(self):
        """Ask for the time."""
        super().onTimer(time.monotonic())


class Dispatched:
    """Has a method for each kind of message, and none for all."""

    def __init__(self, serverId, servers, network, storage):
        self.server = RaftServer(serverId, servers, network, storage)

    currentTerm = property(lambda self: self.server.currentTerm)
    votedFor = property(lambda self: self.server.votedFor)
    commitIndex = property(lambda self: self.server.commitIndex)
    log = property(lambda self: self.server.log)
    role = property(lambda self: self.server.state)

    def tick(self, now):
        """Let time pass."""
        self.server.onTimer(now)

    def submit(self, command):
        """Append a command."""
        return self.server.clientRequest(command)

    def handle_request_vote(self, message):
        """Vote."""
        self.server.onMessage(message)

    def handle_vote_response(self, message):
        """Count a vote."""
        self.server.onMessage(message)

    def handle_append_entries(self, message):
        """Take in entries."""
        self.server.onMessage(message)

    def handle_append_entries_response(self, message):
        """Note what a follower has."""
        self.server.onMessage(message)


class Answering(RaftServer):
    """Returns its answers, as functions that are called over a network do."""

    def __init__(self, serverId, servers, network, storage):
        self.answer, self.answering = None, False
        super().__init__(serverId, servers, network, storage)

    def send(self, message):
        """Keep an answer, and send all else."""
        if self.answering and type(message).__name__.endswith("Reply"):
            message.to = None
            self.answer = message
        else:
            self.network.send(message)

    def onMessage(self, message):
        """Handle a message, and return the answer."""
        self.answer, self.answering = None, True
        super().onMessage(message)
        self.answering = False
        return self.answer


class Awaiting(RaftServer):
    """Has ``async`` methods that wait for nothing but the disk and the network."""

    async def onTimer(self, now):
        """Let time pass."""
        super().onTimer(now)
        await self.storage.save((self.currentTerm, self.votedFor, self.log))

    async def onMessage(self, message):
        """Handle a message."""
        super().onMessage(message)


@dataclass
class Ready:
    """What a node of etcd's kind has to write and to send."""

    hardState: tuple
    entries: list
    messages: list


class RawNode:
    """Etcd's style: ``tick``, ``step`` and ``propose``; then ``ready`` says what to do."""

    def __init__(self, id, peers, storage):
        self.unsent, self.storage = [], storage
        self.raft = RaftServer(id, sorted([id, *peers]), self, self)

    def load(self):
        """Return what the driver has saved."""
        saved = self.storage.load()
        return saved and (saved["term"], saved["vote"], saved["log"])

    def save(self, state):
        """Leave it to the driver."""

    def send(self, message):
        """Keep a message until it is asked for."""
        self.unsent.append(message)

    def hasReady(self):
        """Return whether there is something to do."""
        return bool(self.unsent)

    def ready(self):
        """Return what there is to do."""
        return Ready((self.term, self.vote), self.raftLog, list(self.unsent))

    def advance(self, ready):
        """Forget what was done."""
        del self.unsent[: len(ready.messages)]

    term = property(lambda self: self.raft.currentTerm)
    vote = property(lambda self: self.raft.votedFor)
    committed = property(lambda self: self.raft.commitIndex)
    raftLog = property(lambda self: self.raft.log)
    state = property(lambda self: self.raft.state)

    def tick(self, now):
        """Let time pass."""
        self.raft.onTimer(now)

    def step(self, message):
        """Handle a message."""
        self.raft.onMessage(message)

    def propose(self, data):
        """Append a command."""
        self.raft.clientRequest(data)
