"""Leader election: terms, election timeouts, pre-votes and votes.

Source: paper, sections 5.1, 5.2 and 5.4.1; thesis, section 9.6 (pre-vote).
"""

from kactors.raft import check_quorum, quorum, read_index, recovery, replication, trace
from kactors.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    InstallSnapshotReply,
    Message,
    PreVote,
    PreVoteReply,
    RequestVote,
    RequestVoteReply,
)
from kactors.raft.quorum import Verdict
from kactors.raft.role import Role
lazy from kactors.raft.core import Raft

# Terms


def admit_newer_term(raft: "Raft", message: Message, sender: int) -> bool:
    """Adopt a message's newer term, and return whether to handle the message.

    A member that receives a leader's messages ignores a candidate rather than follow its term:
    the candidate may have been removed or partitioned (thesis, section 4.2.3).
    """
    if isinstance(message, PreVote):
        return True  # a pre-vote is about a term that has not begun yet
    if (
        isinstance(message, RequestVote)
        and not message.transfer
        and check_quorum.protects(raft, sender)
    ):
        return False
    leads = isinstance(message, AppendEntries | Heartbeat | InstallSnapshot)
    if not (leads or isinstance(message, RequestVote)) and check_quorum.backs_a_lease(raft, sender):
        return False  # in the newer term, the member would be free to vote
    become_follower(raft, message.term, sender if leads else None)
    return True


def admit_older_term(raft: "Raft", message: Message, sender: int) -> bool:
    """Reject a request of an older term, and return whether to handle ``message``.

    Replies of an older term must not be counted: they belong to another election, or to a log that
    may have been truncated since.
    """
    term = raft.term
    match message:
        case PreVote() | PreVoteReply():
            return True  # their terms are not the sender's claim to one
        case RequestVote():
            answer_vote(raft, sender, granted=False)
        case AppendEntries():
            raft.promise(
                sender,
                AppendEntriesReply(
                    term,
                    success=False,
                    index=message.prev_log_index,
                    disk=recovery.announced(raft),
                ),
            )
        case Heartbeat():
            # Not its round: the sender may lead our term by now, and use that number again.
            raft.send(sender, HeartbeatReply(term, round=0, disk=recovery.announced(raft)))
        case InstallSnapshot(snapshot=snapshot, offset=offset):
            raft.send(
                sender,
                InstallSnapshotReply(
                    term,
                    snapshot.index,
                    offset,
                    0,
                    accepted=False,
                    disk=recovery.announced(raft),
                ),
            )
        case _:
            pass
    return False


def enter_term(raft: "Raft", term: int) -> None:
    """Set the current term to ``term``; a new term clears the vote."""
    if term != raft.term:
        assert term > raft.term, f"the term went back from {raft.term} to {term}"
        raft.term = term
        raft.vote = None
        raft.attempt = 0
    else:
        raft.attempt += 1


def draw_timeout(raft: "Raft") -> int:
    """Draw the next election timeout, in ticks."""
    ticks = raft.config.election_ticks
    return ticks + raft.config.chance(raft.term, raft.attempt).below(ticks)


# Roles


def _leave_role(raft: "Raft", term: int) -> None:
    enter_term(raft, term)
    raft.leader = None
    raft.elapsed = 0
    raft.timeout = draw_timeout(raft)
    raft.votes = {}
    raft.leave_leadership()
    read_index.drop_all(raft)


def become_follower(raft: "Raft", term: int, leader: int | None) -> None:
    """Become a follower in ``term``, of ``leader`` if it is known."""
    _leave_role(raft, term)
    raft.leader = leader
    raft.role = Role.FOLLOWER
    if raft.observe is not None:
        trace.became(raft)


def become_pre_candidate(raft: "Raft") -> None:
    """Become a pre-candidate, which keeps its term and vote."""
    _leave_role(raft, raft.term)
    raft.role = Role.PRE_CANDIDATE


def become_candidate(raft: "Raft") -> None:
    """Become a candidate: increment the term and vote for this member."""
    _leave_role(raft, raft.term + 1)
    raft.vote = raft.member
    raft.role = Role.CANDIDATE
    if raft.observe is not None:
        trace.became(raft)


def become_leader(raft: "Raft") -> None:
    """Become leader: reset the progress of all members and append an empty entry.

    A leader can commit its predecessors' entries only together with one of its own term
    (paper, section 5.4.2).
    """
    _leave_role(raft, raft.term)
    raft.leader = raft.member
    raft.role = Role.LEADER
    raft.enter_leadership()
    if raft.observe is not None:
        trace.became(raft)
    replication.append_opening(raft)


def follow(raft: "Raft", leader: int) -> None:
    """Record that ``leader`` leads the current term and has just sent a message."""
    if raft.role is not Role.FOLLOWER:
        become_follower(raft, raft.term, leader)
        return
    assert raft.leader in (None, leader), (
        f"members {raft.leader} and {leader} both lead term {raft.term}"
    )
    raft.leader = leader
    raft.elapsed = 0


# Time


def tick(raft: "Raft") -> None:
    """Count one tick as a member that does not lead, and campaign after the election timeout.

    A member that may not campaign (a learner, or a recovering member) forgets the leader as well.
    Otherwise its driver would consider it connected, however long it has received no message.
    """
    raft.elapsed += 1
    if raft.elapsed < raft.timeout:
        return
    if promotable(raft):
        raft.elapsed = 0
        campaign(raft)
    elif raft.leader is not None:
        raft.leader = None
        read_index.drop_all(raft)


def promotable(raft: "Raft") -> bool:
    """Return whether this member may become leader."""
    return (
        raft.membership.active.is_voter(raft.member)
        and not raft.recovering
        and raft.log.snapshot is None
    )


# Campaigns


def campaign(raft: "Raft", *, transfer: bool = False) -> None:
    """Start an election, with a pre-vote first unless the leader itself requested the transfer."""
    # A transfer skips the pre-vote: the others still hear their leader, and would refuse it.
    if raft.config.pre_vote and not transfer:
        become_pre_candidate(raft)
        _ask_pre_votes(raft)
    else:
        _open_term(raft, transfer=transfer)


def _ask_pre_votes(raft: "Raft") -> None:
    ask = _pre_vote_message(raft)
    for voter in raft.membership.active.electorate:
        if voter != raft.member:
            raft.send(voter, ask)
    record_vote(raft, raft.member, granted=True)


def _pre_vote_message(raft: "Raft") -> PreVote:
    log = raft.log
    return PreVote(raft.term + 1, log.last_index, log.last_term, log.commit_index, log.commit_term)


def _open_term(raft: "Raft", *, transfer: bool) -> None:
    become_candidate(raft)
    log = raft.log
    ask = RequestVote(
        raft.term,
        log.last_index,
        log.last_term,
        log.commit_index,
        log.commit_term,
        transfer=transfer,
    )
    for voter in raft.membership.active.electorate:
        # The log position in the request must be durable first: a vote for it could arrive late, at
        # a candidate of the same term that crashed and lost the end of its log. The own vote counts
        # when it is durable, see `Raft.persisted`.
        if voter != raft.member:
            raft.promise(voter, ask)
    if raft.observe is not None:
        trace.sent(raft, raft.member, own_vote(raft))


def count_own_vote(raft: "Raft", vote_term: int) -> None:
    """Count the member's vote for itself in ``vote_term``, after it has become durable."""
    if raft.role is Role.CANDIDATE and vote_term == raft.term:
        if raft.observe is not None:
            trace.received(raft, own_vote(raft), raft.member)
        record_vote(raft, raft.member, granted=True)


def own_vote(raft: "Raft") -> RequestVoteReply:
    """Return the vote of a candidate for itself, as a reply for the trace observer."""
    return RequestVoteReply(raft.term, granted=True, commit_index=0, commit_term=0)


def record_vote(raft: "Raft", voter: int, *, granted: bool) -> None:
    """Count the first vote or pre-vote of ``voter``, and end the election if it is decided."""
    raft.votes.setdefault(voter, granted)
    match quorum.verdict(raft.membership.active, raft.votes):
        case Verdict.WON if raft.role is Role.PRE_CANDIDATE:
            _open_term(raft, transfer=False)
        case Verdict.WON:
            become_leader(raft)
        case Verdict.LOST:
            become_follower(raft, raft.term, None)
        case Verdict.PENDING:
            pass


# Handlers


def learn_commit(raft: "Raft", index: int, term: int) -> None:
    """Record that the entry at ``index`` with ``term`` is committed, if this log contains it.

    Without this the last change of a configuration could block all elections. The members whose
    votes it removed know that it is committed, and refuse a candidate with a shorter log. The
    candidate does not need their votes, but does not know that
    (https://github.com/etcd-io/etcd/issues/12359).

    Source: ``maybe_commit_by_vote`` in tikv/raft-rs.
    """
    log = raft.log
    if raft.role is Role.LEADER or index <= log.commit_index or not log.matches(index, term):
        return
    replication.commit_to(raft, index)
    if raft.role is not Role.FOLLOWER and not promotable(raft):
        become_follower(raft, raft.term, None)


def on_request_vote(raft: "Raft", message: RequestVote, sender: int) -> None:
    """Answer a vote request.

    A member votes once in each term, for a candidate whose log is at least as up-to-date as its own
    (paper, 5.2 and 5.4.1).
    """
    learn_commit(raft, message.commit_index, message.commit_term)
    granted = grants_vote(raft, message, sender)
    # Only a granted vote resets the timer. Otherwise a candidate with a short log could keep the
    # members that can win from ever campaigning.
    if granted:
        raft.vote = sender
        raft.elapsed = 0
    answer_vote(raft, sender, granted=granted)


def answer_vote(raft: "Raft", candidate: int, *, granted: bool) -> None:
    """Send the answer to a candidate after the vote is durable."""
    log = raft.log
    raft.promise(candidate, RequestVoteReply(raft.term, granted, log.commit_index, log.commit_term))


def grants_vote(raft: "Raft", message: RequestVote, candidate: int) -> bool:
    """Return whether this member votes for ``candidate`` in the current term."""
    return (
        entitled_to_vote(raft)
        and vote_is_free(raft, candidate)
        and raft.log.is_current(message.last_log_index, message.last_log_term)
    )


def vote_is_free(raft: "Raft", candidate: int) -> bool:
    """Return whether this member has not voted for another candidate in this term."""
    # The same candidate gets the vote again, because the first reply may have been lost.
    return raft.vote == candidate or (raft.vote is None and raft.leader is None)


def entitled_to_vote(raft: "Raft") -> bool:
    """Return whether this member's vote may count.

    A learner votes on request: the candidate may know of a promotion that the learner does
    not know yet. A member that may have lost its earlier votes does not.
    """
    return not raft.recovering and bool(raft.membership.active.voters)


def on_pre_vote(raft: "Raft", message: PreVote, sender: int) -> None:
    """Answer whether this member would vote for the sender; changes no state."""
    if message.term > raft.term and check_quorum.protects(raft, sender):
        return
    learn_commit(raft, message.commit_index, message.commit_term)
    log = raft.log
    granted = (
        message.term > raft.term
        and entitled_to_vote(raft)
        and log.is_current(message.last_log_index, message.last_log_term)
    )
    if granted and goes_first(raft, message, sender):
        granted = False
        raft.send(sender, _pre_vote_message(raft))  # it may have shielded the leader when we asked
    raft.send(
        sender,
        PreVoteReply(raft.term, message.term, granted, log.commit_index, log.commit_term),
    )


def goes_first(raft: "Raft", message: PreVote, rival: int) -> bool:
    """Return whether this member's own campaign takes precedence over an equal rival's.

    Two that ask at the same time would give each other the pre-vote and themselves the vote, and
    where both are needed the term passes without a leader. The higher ID goes first.
    """
    log = raft.log
    return (
        raft.role is Role.PRE_CANDIDATE
        and raft.elapsed == 0
        and rival < raft.member
        and (message.term, message.last_log_index, message.last_log_term)
        == (raft.term + 1, log.last_index, log.last_term)
    )


def on_request_vote_reply(raft: "Raft", message: RequestVoteReply, sender: int) -> None:
    """Count a vote for this candidate."""
    learn_commit(raft, message.commit_index, message.commit_term)
    if raft.role is Role.CANDIDATE:
        record_vote(raft, sender, granted=message.granted)


def on_pre_vote_reply(raft: "Raft", message: PreVoteReply, sender: int) -> None:
    """Count a pre-vote for this pre-candidate."""
    learn_commit(raft, message.commit_index, message.commit_term)
    # A reply names the campaign that it is for: a late one from an earlier term must not count.
    if raft.role is Role.PRE_CANDIDATE and message.campaign_term == raft.term + 1:
        record_vote(raft, sender, granted=message.granted)
