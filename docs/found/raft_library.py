"""PySyncObj without its threads and sockets, for ``kactors raft hunt``."""

import pickle
import time

import pysyncobj.syncobj
from pysyncobj import SyncObj, SyncObjConf, replicated
from pysyncobj.journal import MemoryJournal
from pysyncobj.node import Node
from pysyncobj.transport import Transport

pysyncobj.syncobj.createJournal = lambda journal: journal
pysyncobj.syncobj.monotonicTime = lambda: time.monotonic()


class Journal(MemoryJournal):
    """The library's journal, on the disk of the simulated host."""

    def __init__(self, disk):
        super().__init__()
        self.disk = None
        saved = disk.load() or {"records": [], "term": 0, "vote": None}
        for entry in saved["records"]:
            self.add(*entry)
        self.current = saved["term"], saved["vote"]
        self.disk = disk

    def save(self):
        """Write everything, as the library's file does with each change."""
        if self.disk:
            term, vote = self.current
            known = max(term, self[-1][2])
            self.disk.save(term=known, vote=vote, log=log_of(self), records=self[:])

    def add(self, command, idx, term):
        super().add(command, idx, term)
        self.save()

    def deleteEntriesFrom(self, entryFrom):
        super().deleteEntriesFrom(entryFrom)
        self.save()

    def setCurrentTerm(self, term, votedForNodeId):
        """Save the term and the vote; versions before 0.3.16 do not call this."""
        self.current = term, votedForNodeId
        self.save()

    def getCurrentTerm(self):
        return self.current[0]

    def getVotedForNodeId(self):
        return self.current[1]


class Wires(Transport):
    """Connections that keep the order of messages, as TCP does."""

    def __init__(self, outbox):
        super().__init__(None, None, [])
        self.outbox = outbox
        self.sent = 0
        self.received = {}
        self.boot = time.monotonic()

    def send(self, node, message):
        self.sent += 1
        self.outbox.append((node.id, (self.boot, self.sent, message)))

    def receive(self, sender, message):
        """Give a message to the library, unless a later one has arrived."""
        *position, message = message
        if position > self.received.get(sender, []):
            self.received[sender] = position
            self._onMessageReceived(Node(sender), message)


class Values(SyncObj):
    """A list of values, replicated by the library."""

    @replicated
    def put(self, value):
        """Do nothing: the log is what is looked at."""


class Raft:
    """A member."""

    def __init__(self, id, peers, disk):
        self.outbox = []
        self.wires = Wires(self.outbox)
        self.journal = Journal(disk)
        settings = SyncObjConf(autoTick=False, journalFile=self.journal, pollerType="select")
        nodes = [Node(peer) for peer in peers]
        self.member = Values(Node(id), nodes, settings, transport=self.wires)
        for node in nodes:
            self.wires._onNodeConnected(node)

    def tick(self):
        self.member.doTick(0.0)

    def receive(self, sender, message):
        self.wires.receive(sender, message)

    def propose(self, command):
        if not self.member._isLeader():
            return False
        self.member.put(command)
        self.member._checkCommandsToApply()
        return True

    @property
    def term(self):
        return self.member._SyncObj__raftCurrentTerm

    @property
    def voted_for(self):
        return self.member._SyncObj__votedForNodeId

    @property
    def commit_index(self):
        return self.member._SyncObj__raftCommitIndex - 1

    @property
    def log(self):
        return log_of(self.journal)

    @property
    def state(self):
        return ("follower", "candidate", "leader")[self.member._SyncObj__raftState]


def log_of(journal):
    """Return the entries after the first one, which is in every new log."""
    return [(term, value_of(command)) for command, _, term in journal[1:]]


def value_of(command):
    """Return the argument of a replicated call; nothing for entries of the library's own."""
    if command[:1] != b"\0":
        return b""
    call = pickle.loads(command[1:])
    return call[1][0] if isinstance(call, tuple) else b""
