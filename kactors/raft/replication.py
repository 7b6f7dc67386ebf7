"""Log replication, from the leader's append to the commit on all members.

Nothing is sent while events are handled: `flush`, called once per `Ready`, sends what is
due. Thus many proposals travel in one append, and one reply to each member suffices.

Source: paper, sections 5.3 and 5.4.2; thesis, sections 10.2.1 and 10.2.2 (pipelining and
batching); flow control as in etcd/raft.
"""

from collections.abc import Sequence
from typing import Final

from kactors.raft import (
    check_quorum,
    election,
    membership,
    quorum,
    read_index,
    recovery,
    snapshot,
    trace,
    transfer,
)
from kactors.raft.errors import DropReason, LogLost, NotLeader, ProposalDropped
from kactors.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    Heartbeat,
    HeartbeatReply,
    Propose,
)
from kactors.raft.progress import Progress, ProgressState
from kactors.raft.role import Role
from kactors.wire import maker
lazy from kactors.raft.core import Raft

_make_entry: Final = maker(Entry)
_make_append: Final = maker(AppendEntries)
_make_append_reply: Final = maker(AppendEntriesReply)
_make_heartbeat: Final = maker(Heartbeat)
_make_heartbeat_reply: Final = maker(HeartbeatReply)

# The leader's log


def append_opening(raft: "Raft") -> None:
    """Append the empty entry with which a leader begins its term."""
    raft.opening_index = raft.log.last_index + 1
    # Until it is committed the configuration may not change (thesis, section 4.1, and its
    # correction of 2015): an inherited change may be pending, and a quorum that knows
    # nothing of us may still be busy with another one.
    raft.membership.pending_index = raft.opening_index
    append(raft, (Entry(raft.opening_index, raft.term),), 0)


def append(raft: "Raft", entries: Sequence[Entry], size_bytes: int) -> None:
    """Append entries to the leader's own log, which never replaces existing ones."""
    if raft.observe is not None:
        trace.replicating(raft, entries)
    raft.log.append(entries)
    raft.uncommitted.add(entries[-1].index, size_bytes)
    if raft.observe is not None:
        trace.sent(raft, raft.member, own_acknowledgement(raft, raft.log.last_index))


def propose(raft: "Raft", proposals: Sequence[bytes]) -> int:
    """Append commands as leader, and return the index of the last one.

    Raises:
        ProposalDropped: nothing was appended.
    """
    size = sum(map(len, proposals))
    check_open(raft, size)
    if not proposals:
        return raft.log.last_index
    term, index = raft.term, raft.log.last_index
    entries = [
        _make_entry(index + count, term, data, None)
        for count, data in enumerate(proposals, start=1)
    ]
    append(raft, entries, size)
    return raft.log.last_index


def check_open(raft: "Raft", size_bytes: int) -> None:
    """Raise `ProposalDropped` if this member cannot accept proposals of this size now."""
    if raft.role is not Role.LEADER:
        raise NotLeader(raft.member, raft.term, leader_hint=raft.leader)
    if raft.transferee is not None:
        raise ProposalDropped(
            f"leader {raft.member} is handing over to member {raft.transferee}: "
            "retry within an election timeout",
            reason=DropReason.TRANSFERRING,
        )
    if not raft.uncommitted.fits(size_bytes):
        raise ProposalDropped(
            f"{raft.uncommitted.bytes} bytes wait to be committed and {size_bytes} more exceed "
            f"{raft.config.max_uncommitted_bytes}: retry when some are committed",
            reason=DropReason.UNCOMMITTED_LIMIT,
        )


def on_propose(raft: "Raft", message: Propose, _sender: int) -> None:
    """Append forwarded proposals; silently drop those that cannot be accepted."""
    try:
        propose(raft, message.proposals)
    except ProposalDropped:
        return


# Sending


def flush(raft: "Raft") -> None:
    """Send each member its pending entries, commit index or probe."""
    last_index, commit_index = raft.log.last_index, raft.log.commit_index
    for member in raft.others:
        progress = raft.progress[member]
        while progress.should_send(last_index, commit_index):
            send_append(raft, member, progress)
        if progress.state is ProgressState.SNAPSHOT:
            snapshot.request_chunks(raft, member, progress)


def send_append(raft: "Raft", to: int, progress: Progress) -> None:
    """Send a member the next entries, or start a snapshot if they are compacted."""
    log = raft.log
    prev_index = progress.next_index - 1
    prev_term = log.term(prev_index)
    if prev_term is None:
        snapshot.begin(raft, progress)
        return
    entries: tuple[Entry, ...] = ()
    size = 0
    if progress.may_send_entries(log.last_index):
        config = raft.config
        entries, size = log.read(
            progress.next_index,
            max_bytes=config.max_append_bytes,
            max_entries=config.max_append_entries,
        )
    raft.send(to, _make_append(raft.term, prev_index, prev_term, entries, log.commit_index))
    progress.note_sent(len(entries), size, log.commit_index)


def broadcast_heartbeat(raft: "Raft") -> None:
    """Send a heartbeat with a new round number to all members."""
    round_number = read_index.open_round(raft)
    for member in raft.others:
        progress = raft.progress[member]
        # Never more than the member is known to have: beyond that its log may differ.
        commit_index = min(progress.match_index, raft.log.commit_index)
        raft.send(member, _make_heartbeat(raft.term, commit_index, round_number))
        progress.note_commit_sent(commit_index)


def tick(raft: "Raft") -> None:
    """Count one tick as leader: check the quorum, and send heartbeats when due."""
    if raft.config.check_quorum:
        check_quorum.check_quorum(raft)
        if raft.role is not Role.LEADER:
            return
    transfer.tick(raft)
    raft.heartbeat_elapsed += 1
    if raft.heartbeat_elapsed >= raft.config.heartbeat_ticks:
        broadcast_heartbeat(raft)


# Committing


def note_durable(raft: "Raft") -> None:
    """Record that more of the leader's own log is durable."""
    progress = raft.progress.get(raft.member)
    if progress is not None and progress.acknowledge(raft.log.durable_index):
        if raft.observe is not None:
            own = own_acknowledgement(raft, raft.log.durable_index)
            trace.received(raft, own, raft.member)
        advance_commit(raft)


def own_acknowledgement(raft: "Raft", index: int) -> AppendEntriesReply:
    """Return the leader's acknowledgement to itself, as a reply for the trace observer."""
    return AppendEntriesReply(raft.term, success=True, index=index)


def advance_commit(raft: "Raft") -> None:
    """Commit the entries that a quorum has, if one of them is of the current term."""
    index = replicated_index(raft)
    if index > raft.log.commit_index and is_committable(raft, index):
        commit_to(raft, index)


def replicated_index(raft: "Raft") -> int:
    """Return the last index up to which a quorum's logs match the leader's."""
    progress = raft.progress

    def match_index(voter: int) -> int:
        # A member that has lost its disk may follow a deposed leader; see `recovery`.
        return 0 if progress[voter].recovering else progress[voter].match_index

    return quorum.agreed(raft.membership.active, match_index)


def is_committable(raft: "Raft", index: int) -> bool:
    """Return whether ``index`` may be committed by counting replicas.

    Only for an entry of the present term: an older one on a quorum may still be replaced
    (paper, section 5.4.2 and Figure 8).
    """
    return raft.log.term(index) == raft.term


def commit_to(raft: "Raft", index: int) -> None:
    """Raise the commit index and activate configuration changes up to it."""
    log = raft.log
    log.commit_to(index)
    if raft.role is Role.LEADER:
        raft.uncommitted.free_to(index)
        if raft.observe is not None:
            trace.committed(raft)
    before = raft.membership.active_index
    while log.change_indexes and log.change_indexes[0] <= log.commit_index:
        membership.activate(raft, log.entry(log.change_indexes.popleft()))
    if raft.recovering:
        recovery.consider(raft)
    if raft.role is Role.LEADER:
        if raft.membership.active_index != before:
            # A smaller quorum may have more than the larger one had.
            advance_commit(raft)
            read_index.confirm(raft)
        membership.leave_joint_if_due(raft)


# What followers handle


def on_append_entries(raft: "Raft", message: AppendEntries, sender: int) -> None:
    """Append the leader's entries if this log contains the one before them (paper, section 5.3)."""
    election.follow(raft, sender)
    log = raft.log
    prev_index = message.prev_log_index
    if prev_index < log.commit_index:
        # What is committed here equals the leader's log: let it go on from there.
        acknowledge(raft, sender, log.commit_index)
        return
    if not log.matches(prev_index, message.prev_log_term):
        refuse(raft, sender, message)
        return
    # Only entries that differ replace ours. A late copy of an old append must not truncate entries
    # that we have acknowledged since.
    news = log.after_match(message.entries)
    if news:
        log.append(news)
    last_new_index = prev_index + len(message.entries)
    # Beyond the last new entry our log may differ from the leader's.
    if (commit_index := min(message.leader_commit, last_new_index)) > log.commit_index:
        commit_to(raft, commit_index)
    acknowledge(raft, sender, last_new_index)


def acknowledge(raft: "Raft", leader: int, index: int) -> None:
    """Confirm to the leader that this log matches up to ``index``."""
    disk = recovery.announced(raft)
    raft.promise(leader, _make_append_reply(raft.term, True, index, 0, 0, disk))


def refuse(raft: "Raft", leader: int, message: AppendEntries) -> None:
    """Reject an append, with a hint at which index the logs may match."""
    prev_index = message.prev_log_index
    # With the term, the leader skips a whole run of differing entries, instead of one for each
    # round trip.
    hint_index, hint_term = raft.log.meeting_point(
        min(prev_index, raft.log.last_index), message.prev_log_term
    )
    raft.promise(
        leader,
        AppendEntriesReply(
            raft.term,
            success=False,
            index=prev_index,
            hint_index=hint_index,
            hint_term=hint_term,
            disk=recovery.announced(raft),
        ),
    )


def on_heartbeat(raft: "Raft", message: Heartbeat, sender: int) -> None:
    """Handle the leader's heartbeat, which may raise the commit index.

    Raises:
        LogLost: this member's log lacks entries that it has acknowledged.
    """
    election.follow(raft, sender)
    log = raft.log
    if message.commit_index > log.last_index:
        if not raft.recovering:
            # Fatal, as in etcd: fetching the entries again would hide that acknowledged writes were
            # lost, which may have happened on a quorum
            # (https://github.com/etcd-io/etcd/issues/10166).
            raise LogLost(raft.member, commit_index=message.commit_index, last_index=log.last_index)
    elif message.commit_index > log.commit_index and recovery.trusts_heartbeats(raft):
        commit_to(raft, message.commit_index)
    reply = _make_heartbeat_reply(raft.term, message.round, recovery.announced(raft))
    if raft.recovered_by is None:
        raft.send(sender, reply)
    else:
        # A leader promotes a recovered member, so the recovery must be durable before the reply.
        raft.promise(sender, reply)


# What leaders handle


def on_append_entries_reply(raft: "Raft", message: AppendEntriesReply, sender: int) -> None:
    """Update a member's match index, or its next index after a rejection."""
    progress = raft.progress.get(sender)
    if progress is None:
        return
    if not note_contact(raft, progress, message.disk):
        return
    if not message.success:
        hint = message.hint_index
        if message.hint_term:
            hint, _ = raft.log.meeting_point(hint, message.hint_term)
        progress.back_off(message.index, hint)
        return
    if progress.acknowledge(message.index):
        _resume_replication(raft, progress)
        if message.index > raft.log.commit_index:
            advance_commit(raft)
        transfer.proceed(raft, sender)
    elif progress.match_index == message.index and progress.state is ProgressState.PROBE:
        progress.become_replicate()


def _resume_replication(raft: "Raft", progress: Progress) -> None:
    match progress.state:
        case ProgressState.PROBE:
            progress.become_replicate()
        case ProgressState.REPLICATE:
            progress.inflights.free_to(progress.match_index)
        case ProgressState.SNAPSHOT:
            # It may have come from elsewhere: what counts is that our log continues it.
            if progress.match_index + 1 >= raft.log.first_index:
                progress.become_replicate()
            elif snapshot.is_overtaken(progress):
                progress.become_probe()


def on_heartbeat_reply(raft: "Raft", message: HeartbeatReply, sender: int) -> None:
    """Record that a member still follows, and resend appends that it has not answered."""
    progress = raft.progress.get(sender)
    if progress is None:
        return
    if not note_contact(raft, progress, message.disk, message.round):
        return
    # A probe or its reply may have been lost, and nothing else would send another.
    progress.paused = False
    if progress.state is ProgressState.SNAPSHOT:
        snapshot.nudge(progress)
    if message.round > progress.acked_round:
        progress.acked_round = message.round
        read_index.confirm(raft)


def note_contact(raft: "Raft", progress: Progress, disk: int, round_number: int = 0) -> bool:
    """Record a reply, and return whether it refers to the member's present disk.

    Args:
        raft: the leader.
        disk: the disk's number in the reply.
        round_number: the heartbeat round that the reply answers, if any.
    """
    if disk != progress.disk:
        if progress.disk is None or abs(disk) != abs(progress.disk):
            if progress.disk is not None:
                # The reply may be a late one from an earlier disk. Only the answer to a heartbeat
                # that was sent after the known disk was noted proves a newer one.
                if round_number <= progress.disk_round:
                    return False
                progress.restart(raft.log.last_index + 1)
            progress.disk_round = max(raft.reads.round, round_number)
        progress.disk = disk
    progress.active_tick = raft.now
    return True
