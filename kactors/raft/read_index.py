"""Linearizable reads without log entries: ReadIndex and leases.

Theory of operation
===================

A read is linearizable at the commit index of a leader that is still *the* leader after the
read was asked. The leader notes the commit index, broadcasts a heartbeat, and when a quorum
has answered it the read may be served at that index.

Each broadcast has a *round*, a number that is never used again in the term. A read waits for
an answer to the first round opened after it was requested, or to any later one; answers to
earlier rounds do not confirm it, however often they are repeated. Reads that are requested
between two `Ready` share a round. The same rounds measure the lease: it runs from the tick
at which the latest round was *sent* that a quorum answered.

A new leader does not know what its predecessors committed until an entry of its own term is
committed; reads wait for that.

Source: thesis, section 6.4. etcd served stale reads because its acknowledgements were keyed by a
number that a retry used again (https://github.com/etcd-io/etcd/issues/20418).
"""

from collections import deque
from typing import Any

from kactors.interpreter import classes
from kactors.raft import quorum, recovery, replication
from kactors.raft.config import ReadMode
from kactors.raft.errors import DropReason, ReadDropped
from kactors.raft.messages import ReadIndex, ReadIndexReply
from kactors.raft.ready import ReadState
from kactors.raft.role import Role
lazy from kactors.raft.core import Raft


@classes.frozen
class PendingRead:
    """A read that waits at the leader; ``requester`` is ``None`` for the leader's own."""

    requester: int | None
    request: int
    context: Any


class Reads:
    """The reads that wait at one member, as a leader and as a follower.

    Attributes:
        waiting: reads that are not assigned to a round yet.
        rounds: ``(round, read index, reads)`` that wait for a quorum, in order.
        asked: ``{request: (tick, context)}`` of reads forwarded to the leader.
        round: the number of the latest round.
        round_ticks: ``(round, tick)`` of rounds that no quorum has answered yet.
        lease_tick: when the latest round that a quorum answered was sent; ``None`` if there is
            none.
        last_request: the last number used for a forwarded read.
        recovery_request: the number of a recovering member's latest request.
        count: the number of waiting reads.
    """

    __slots__ = (
        "asked",
        "count",
        "last_request",
        "lease_tick",
        "recovery_request",
        "round",
        "round_ticks",
        "rounds",
        "waiting",
    )

    def __init__(self, boot: int) -> None:
        self.waiting: list[PendingRead] = []
        self.rounds: deque[tuple[int, int, list[PendingRead]]] = deque()
        self.asked: dict[int, tuple[int, Any]] = {}
        self.round = 0
        self.round_ticks: deque[tuple[int, int]] = deque()
        self.lease_tick: int | None = None
        # Each start has its own numbers, so that a late reply to an earlier start completes no
        # read.
        self.last_request = boot << 32
        self.recovery_request = 0
        self.count = 0


# Asking


def ask(raft: "Raft", context: Any) -> None:
    """Register a read of this member.

    Raises:
        ReadDropped: too many reads wait, or no leader is known.
    """
    reads = raft.reads
    if reads.count >= raft.config.max_pending_reads and not _drop_lost_read(raft):
        raise ReadDropped(
            f"{reads.count} reads wait at member {raft.member}: retry when some are served",
            reason=DropReason.TOO_MANY_READS,
        )
    if raft.role is Role.LEADER:
        reads.waiting.append(PendingRead(None, 0, context))
    elif raft.leader is None:
        raise ReadDropped(
            f"member {raft.member} knows no leader of term {raft.term}: "
            "retry after an election timeout",
            reason=DropReason.NOT_LEADER,
        )
    else:
        request = next_request(raft)
        reads.asked[request] = raft.now, context
        raft.send(raft.leader, ReadIndex(raft.term, request))
    reads.count += 1


def _drop_lost_read(raft: "Raft") -> bool:
    """Drop the oldest forwarded read if its answer is overdue, and return whether it was."""
    reads = raft.reads
    if not reads.asked:
        return False
    request, (tick, context) = next(iter(reads.asked.items()))
    if raft.now - tick < raft.config.election_ticks:
        return False
    del reads.asked[request]
    reads.count -= 1
    raft.ready_builder.reads_dropped.append(context)
    return True


def ask_for_recovery(raft: "Raft", leader: int) -> None:
    """Request a read index from the leader for a recovering member."""
    raft.reads.recovery_request = next_request(raft)
    raft.send(
        leader,
        ReadIndex(raft.term, raft.reads.recovery_request, recovering=True, disk=raft.disk),
    )


def next_request(raft: "Raft") -> int:
    """Return a request number that this member has never used, not even before a restart."""
    raft.reads.last_request += 1
    return raft.reads.last_request


def on_read_index(raft: "Raft", message: ReadIndex, sender: int) -> None:
    """Register another member's read; it is silently dropped if too many wait.

    A recovering member is answered only if this leader knows its present disk: once it has
    recovered, no acknowledgement of an earlier disk may count.
    """
    reads = raft.reads
    if message.recovering and not knows_disk(raft, sender, message.disk):
        return
    if reads.count < raft.config.max_pending_reads:
        reads.waiting.append(PendingRead(sender, message.request, None))
        reads.count += 1


def knows_disk(raft: "Raft", sender: int, disk: int) -> bool:
    """Return whether the leader has recorded ``disk`` for a recovering member."""
    progress = raft.progress.get(sender)
    return (
        progress is not None
        and replication.note_contact(raft, progress, disk)
        and progress.recovering
    )


def on_read_index_reply(raft: "Raft", message: ReadIndexReply, _sender: int) -> None:
    """Complete the read that waits for this reply; ignore a repeated reply."""
    reads = raft.reads
    if message.request == reads.recovery_request:
        recovery.learned(raft, message.index)
    elif message.request in reads.asked:
        _, context = reads.asked.pop(message.request)
        raft.ready_builder.read_states.append(ReadState(message.index, context))
        reads.count -= 1


# Confirming


def flush(raft: "Raft") -> None:
    """Answer newly registered reads, or start a heartbeat round to confirm them."""
    reads = raft.reads
    # Even a leader that is alone waits for its first commit: until then its commit index may be
    # behind writes that were acknowledged already (https://github.com/etcd-io/etcd/issues/7331).
    if not reads.waiting or not has_committed_in_term(raft):
        return
    batch, reads.waiting = reads.waiting, []
    index = raft.log.commit_index
    if is_alone(raft) or holds_lease(raft):
        _answer_reads(raft, batch, index)
        return
    replication.broadcast_heartbeat(raft)
    reads.rounds.append((reads.round, index, batch))


def has_committed_in_term(raft: "Raft") -> bool:
    """Return whether the leader has committed an entry of its own term."""
    return raft.log.commit_index >= raft.opening_index


def is_alone(raft: "Raft") -> bool:
    """Return whether the leader alone is a quorum."""
    return raft.membership.active.electorate == (raft.member,)


def open_round(raft: "Raft") -> int:
    """Return a new round number, unique in this term, for a broadcast."""
    reads = raft.reads
    reads.round += 1
    if raft.config.read_mode is ReadMode.LEASE and not is_alone(raft):
        reads.round_ticks.append((reads.round, raft.now))
    raft.heartbeat_elapsed = 0
    return reads.round


def confirm(raft: "Raft") -> None:
    """Answer the reads whose round a quorum has confirmed, and extend the lease."""
    reads = raft.reads
    confirmed = confirmed_round(raft)
    while reads.round_ticks:
        number, sent_tick = reads.round_ticks[0]
        if number > confirmed:
            break
        reads.round_ticks.popleft()
        # The lease counts from the sending of the round, not from the answer: followers began to
        # protect the leader at some time in between.
        reads.lease_tick = sent_tick
    while reads.rounds:
        number, index, batch = reads.rounds[0]
        if number > confirmed:
            break
        reads.rounds.popleft()
        _answer_reads(raft, batch, index)


def confirmed_round(raft: "Raft") -> int:
    """Return the latest round that a quorum has confirmed."""
    progress, member = raft.progress, raft.member

    def acked_round(voter: int) -> int:
        if voter == member:
            return raft.reads.round
        return 0 if progress[voter].recovering else progress[voter].acked_round

    return quorum.agreed(raft.membership.active, acked_round)


def holds_lease(raft: "Raft") -> bool:
    """Return whether the leader's lease is valid, assuming bounded clock drift.

    Members do not protect a leader that has asked one of them to campaign, so after a
    `TimeoutNow` there is no lease for the rest of the term: the message may come late.
    """
    return (
        raft.config.read_mode is ReadMode.LEASE
        and not raft.lease_forfeited
        and raft.reads.lease_tick is not None
        and raft.now - raft.reads.lease_tick < raft.config.lease_length_ticks
    )


def _answer_reads(raft: "Raft", batch: list[PendingRead], index: int) -> None:
    """Answer a batch of reads with a confirmed index."""
    raft.reads.count -= len(batch)
    for read in batch:
        if read.requester is None:
            raft.ready_builder.read_states.append(ReadState(index, read.context))
        else:
            raft.send(read.requester, ReadIndexReply(raft.term, read.request, index))


def drop_all(raft: "Raft") -> None:
    """Drop all waiting reads after the leader has changed."""
    reads, dropped = raft.reads, raft.ready_builder.reads_dropped
    for _, _, batch in reads.rounds:
        dropped.extend(read.context for read in batch if read.requester is None)
    dropped.extend(read.context for read in reads.waiting if read.requester is None)
    dropped.extend(context for _, context in reads.asked.values())
    reads.count = 0
    reads.waiting.clear()
    reads.rounds.clear()
    reads.asked.clear()
    reads.round_ticks.clear()
    reads.lease_tick = None
