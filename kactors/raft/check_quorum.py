"""CheckQuorum: a leader with a quorum is protected from candidates; one without steps down.

The two rules belong together. Members that receive a leader's messages ignore candidates, which may
have been removed or partitioned. So a leader that reaches only a minority must step down by itself,
or no member could ever replace it.

Source: thesis, sections 4.2.3 and 6.2.
"""

from kactors.raft import election, quorum
from kactors.raft.config import ReadMode
from kactors.raft.role import Role
lazy from kactors.raft.core import Raft


def protects(raft: "Raft", requester: int) -> bool:
    """Return whether this member ignores ``requester``'s election to protect the present leader.

    A leader that requests votes has stopped leading, so it is not protected from itself: otherwise
    it could never be elected again while the others still follow it
    (https://github.com/hashicorp/raft/issues/606).
    """
    if not raft.config.check_quorum:
        return False
    if raft.role is Role.LEADER:
        return True  # without a quorum it would have stepped down
    if forgot_a_lease(raft):
        return True
    return raft.leader not in (None, requester) and raft.elapsed < raft.config.election_ticks


def backs_a_lease(raft: "Raft", rival: int) -> bool:
    """Return whether a leader's lease may depend on this follower not helping ``rival``."""
    uses_leases = raft.config.read_mode is ReadMode.LEASE
    return uses_leases and raft.role is Role.FOLLOWER and protects(raft, rival)


def forgot_a_lease(raft: "Raft") -> bool:
    """Return whether this member may have promised a leader its lease just before it restarted."""
    return (
        raft.config.read_mode is ReadMode.LEASE
        and raft.now < raft.config.election_ticks
        and raft.log.last_index > 0
    )


def check_quorum(raft: "Raft") -> None:
    """Step down if no quorum has responded within an election timeout."""
    progress, now, member = raft.progress, raft.now, raft.member

    def active_tick(voter: int) -> int:
        if voter == member:
            return now
        return 0 if progress[voter].recovering else progress[voter].active_tick

    if quorum.agreed(raft.membership.active, active_tick) + raft.config.election_ticks <= now:
        election.become_follower(raft, raft.term, None)
