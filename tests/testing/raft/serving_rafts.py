"""Correct Rafts that answer clients or read clocks; `legal_rafts` lists them with the others.

Sections are those of Ongaro's thesis, unless they name the paper.
"""

import asyncio
import time  # noqa: TID251 - read by classes under test
from concurrent.futures import Future
from typing import Any

from kactors.testing.raft import Capability, Output, Role
from tests.guides.programs import load

Plain: Any = load("plain_raft").Raft
Node: Any = load("minimal_raft").Node
MinimalRaft: Any = load("minimal_raft").MinimalRaft


def adapter(node: Any, **attributes: Any) -> Any:
    """Return the guide's adapter for another kind of member."""
    attributes |= {"name": node.__name__, "start": lambda _self, seat: node(seat)}
    return type(node.__name__, (MinimalRaft,), attributes)()


# Time


class WallTimeouts(Plain):
    """Takes its timeouts from the wall clock, which can only delay it."""

    beat = 0.0

    def wait(self):
        self.deadline = time.time() + self.rng.uniform(0.15, 0.3)

    def tick(self):
        now = time.time()
        self.patience = 2 if now < self.deadline else 0
        if self.state != "leader" or now >= self.beat:
            self.beat = now + 0.03
            super().tick()


# Answers


class Answering(Plain):
    """Returns a future, which gets True at the commit, and False if the outcome is unknown."""

    def __init__(self, member, peers, disk, rng):
        self.clients = {}
        super().__init__(member, peers, disk, rng)

    def submit_for(self, command, tell):
        if self.state != "leader":
            tell(False)
            return
        self.clients[len(self.log) + 1] = tell
        Plain.propose(self, command)

    def propose(self, command):
        future = Future()
        self.submit_for(command, future.set_result)
        return future

    def is_done(self, index):
        return index <= self.commit_index

    def count_copies(self):
        super().count_copies()
        for index in [index for index in self.clients if self.is_done(index)]:
            self.clients.pop(index)(True)

    def give_up(self):
        while self.clients:
            self.clients.popitem()[1](False)

    def receive(self, sender, message):
        if message[1] > self.term:
            self.give_up()
        super().receive(sender, message)

    def count_votes(self):
        # The entry of a new leader has no client.
        self.propose = lambda command: Plain.propose(self, command)
        super().count_votes()
        del self.propose


class Awaiting(Answering):
    """Its ``propose`` is a coroutine that waits for a future of asyncio."""

    async def propose(self, command):
        future = asyncio.get_running_loop().create_future()
        self.submit_for(command, future.set_result)
        return await future


class CallingBack(Answering):
    """Answers through a callback."""

    def propose(self, command, on_done=None):
        self.submit_for(command, on_done)


class Replying(Answering):
    """Answers by a message to the client."""

    def propose(self, client_id, command):
        self.submit_for(command, lambda ok: self.outbox.append((client_id, ("reply", ok))))


class NumberedReplies(Answering):
    """Answers by a message that names only the request."""

    def propose(self, command, *, request_id):
        self.submit_for(
            command, lambda ok: self.outbox.append({"request_id": request_id, "success": ok})
        )


class ReadsThroughLog(Answering):
    """Answers a read with its commands, once an empty entry after them is committed (6.4)."""

    def read(self, callback):
        self.submit_for(None, lambda ok: callback(ok and self.state_read()))

    def state_read(self):
        return [command for _, command in self.log[: self.commit_index] if command]


class MonotonicLease(Plain):
    """Reads at once while a majority has promised not to vote (6.4.1)."""

    def __init__(self, member, peers, disk, rng):
        self.promised, self.beat, self.confirmed = time.monotonic(), 0.0, {}
        super().__init__(member, peers, disk, rng)

    def lease_clock(self):
        return time.monotonic()

    def wait(self):
        self.deadline = time.monotonic() + self.rng.uniform(0.15, 0.3)

    def tick(self):
        now = time.monotonic()
        self.patience = 2 if now < self.deadline else 0
        if self.state != "leader" or now >= self.beat:
            self.beat = now + 0.03
            super().tick()

    def replicate(self, peer):
        super().replicate(peer)
        self.outbox.append((peer, ("lease", self.term, self.lease_clock())))

    def receive(self, sender, message):
        is_bound = self.has_lease() or time.monotonic() < self.promised + 0.15
        if message[0] != "request_vote" or not is_bound:
            super().receive(sender, message)

    def on_lease(self, sender, term, sent):
        if term == self.term:
            self.promised = time.monotonic()
            self.wait()
        self.outbox.append((sender, ("leased", self.term, term, sent)))

    def on_leased(self, sender, term, asked_in, sent):
        if asked_in == term == self.term:
            self.confirmed[sender] = max(self.confirmed.get(sender, (0, 0)), (term, sent))

    def has_lease(self):
        oldest = (self.term, self.lease_clock() - 0.13)
        count = 1 + sum(confirmed > oldest for confirmed in self.confirmed.values())
        return self.state == "leader" and 2 * count > len(self.peers) + 1

    def read(self):
        is_current = self.commit_index and self.log[self.commit_index - 1][0] == self.term
        return self.commit_index if is_current and self.has_lease() else None


class LeaderReads(Node):
    """Only the leader reads, after a quorum has answered a round that began later (6.4)."""

    def __init__(self, seat):
        self.round, self.answered, self.waiting, self.ready = 0, {}, [], []
        super().__init__(seat)

    def follow(self, term):
        super().follow(term)
        self.answered, self.waiting = {}, []

    def may_read(self):
        return self.role is Role.LEADER and self.term_at(self.commit) == self.term

    def read(self, context):
        if self.may_read():
            self.round += 1
            self.waiting.append((self.round, context, self.commit))
            self.ask()
        return self.may_read()

    def ask(self):
        self.messages += [(other, ("still?", self.term, self.round)) for other in self.others]
        self.release()

    def tick(self):
        super().tick()
        if self.waiting:
            self.ask()

    def receive(self, sender, message):
        super().receive(sender, message)
        kind, term, *rest = message
        if kind == "still?" and term == self.term:
            self.messages.append((sender, ("still!", term, *rest)))
        elif kind == "still!" and term == self.term and self.role is Role.LEADER:
            self.answered[sender] = max(self.answered.get(sender, 0), *rest)
            self.release()

    def confirmed(self):
        rounds = [self.round, *(self.answered.get(other, 0) for other in self.others)]
        return sorted(rounds)[len(self.others) // 2]

    def release(self):
        while self.waiting and self.waiting[0][0] <= self.confirmed():
            self.ready.append(self.waiting.pop(0)[1:])

    def output(self):
        output = super().output()
        if output is None and self.ready:
            self.number += 1
            output = Output(self.number)
        reads, self.ready = tuple(self.ready), []
        return output and output._replace(reads=reads)


class Leasing(LeaderReads):
    """With ``Knobs.lease_reads``, a confirmed round allows local reads for a while (6.4.1)."""

    def __init__(self, seat):
        self.seat, self.began = seat, {}
        self.timeout_ns = seat.knobs.election_ticks * seat.knobs.tick_ms * 10**6
        self.promised = self.now()  # it may have promised just before a crash
        super().__init__(seat)

    def now(self):
        return self.seat.monotonic_ns()

    def is_bound(self):
        return self.knobs.lease_reads and self.now() - self.promised < self.timeout_ns

    def campaign(self):
        if not self.is_bound():
            super().campaign()

    def receive(self, sender, message):
        if message[0] != "vote?" or not self.is_bound():
            super().receive(sender, message)
        if message[:2] == ("still?", self.term):
            self.promised = self.now()

    def read(self, context):
        if self.may_read():
            began = self.began.get(self.confirmed())
            if self.knobs.lease_reads and began and self.now() - began < 0.9 * self.timeout_ns:
                self.ready.append((context, self.commit))
                return True
            self.began[self.round + 1] = self.promised = self.now()
        return super().read(context)


READS = frozenset({Capability.READS})
