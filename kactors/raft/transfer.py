"""Leadership transfer.

The leader stops accepting proposals, brings the target up to date and asks it to campaign at
once. If the target has not won after an election timeout, the leader continues as before.

Source: thesis, section 3.10.
"""

from kactors.raft import election, membership
from kactors.raft.errors import NotLeader, TransferRefused
from kactors.raft.messages import TimeoutNow, TransferLeadership
from kactors.raft.role import Role
lazy from kactors.raft.core import Raft


def ask(raft: "Raft", to: int) -> None:
    """Transfer leadership to ``to``, or forward the request to the leader.

    Raises:
        NotLeader: no leader is known.
        TransferRefused: ``to`` cannot lead.
    """
    if raft.role is Role.LEADER:
        begin(raft, to)
    elif raft.leader is None:
        raise NotLeader(raft.member, raft.term, leader_hint=None)
    else:
        raft.send(raft.leader, TransferLeadership(raft.term, to))


def begin(raft: "Raft", to: int) -> None:
    """Start a transfer to ``to`` as leader, replacing an earlier one."""
    if to == raft.member:
        abort(raft)
        return
    if not raft.membership.active.is_voter(to):
        raise TransferRefused(
            f"member {to} is asked to lead, but the voters are {raft.membership.active}: "
            "name one of them"
        )
    if to != raft.transferee:
        raft.transferee = to
        raft.transfer_elapsed = 0
        proceed(raft, to)


def proceed(raft: "Raft", member: int) -> None:
    """Ask the target to campaign if its log is up to date."""
    if member != raft.transferee:
        return
    if raft.progress[member].match_index == raft.log.last_index:
        # Not reset by `abort`: the message may arrive later and elect another leader while this one
        # answers reads from its lease (https://github.com/etcd-io/raft/issues/99).
        raft.lease_forfeited = True
        raft.send(member, TimeoutNow(raft.term))


def tick(raft: "Raft") -> None:
    """Abort the transfer after an election timeout."""
    if raft.transferee is not None:
        raft.transfer_elapsed += 1
        if raft.transfer_elapsed >= raft.config.election_ticks:
            abort(raft)


def abort(raft: "Raft") -> None:
    """Abort the transfer and accept proposals again."""
    raft.transferee = None
    membership.leave_joint_if_due(raft)


def on_transfer_leadership(raft: "Raft", message: TransferLeadership, _sender: int) -> None:
    """Handle a forwarded transfer request, if this member leads."""
    try:
        begin(raft, message.to)
    except TransferRefused:
        return


def on_timeout_now(raft: "Raft", _message: TimeoutNow, _sender: int) -> None:
    """Campaign at once, without a pre-vote, because the leader requests it."""
    if election.promotable(raft):
        election.campaign(raft, transfer=True)
