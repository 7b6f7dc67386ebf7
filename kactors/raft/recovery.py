"""Recovery of a member that has lost its disk: it must not vote twice in one term.

Theory of operation
===================

A voter whose storage is lost may have voted and acknowledged entries, and has no record of it. If
it simply rejoined, two candidates could win one term with its votes, and entries that it
acknowledged could be outvoted. So a member that starts with an empty storage is *recovering*, which
is part of its hard state: it receives the log, but it is in no quorum. It does not campaign, grants
no vote and no pre-vote, and marks its replies as recovering. The leader does not count these as
acknowledgements, nor as confirmation of reads, leases or activity. In elections the member has the
same influence as one that is down, which is always safe.

It is an ordinary member again when the others have committed, without it, a configuration in which
it is not a voter. Its own log does not prove that, because the log also contains old
configurations, from the time before it became a voter. It must be the *present* configuration: the
member requests a read index from the leader, under a number that no earlier incarnation used, and
waits until it has committed that index. (A leader answers only when a quorum has confirmed it after
the question.) That index may never be reached if another leader comes, so the member repeats its
request until it has reached one of the answers.

From then on its earlier votes and acknowledgements have no effect: a candidate that still counts
its old vote has a configuration two changes behind, and is opposed by a quorum with a newer one.

Nor may a leader count an acknowledgement that was sent before the disk was lost and arrives later:
it would send the member a commit index beyond the end of its log, and the member would stop, at
every start (etcd-io/raft#349). So each storage that was once empty has a number, that of the start
which found it empty. The number is part of the hard state, and replies to a leader name it. A
leader accepts another disk only by the reply to a heartbeat that it sent after it had noted the
present one. Any other reply that names a different disk may be stale, and is ignored
(`kactors.raft.replication.note_contact`). The leader answers a recovering member's request for a
read index only if it knows the member's disk; so it never has to learn the disk of a member that
has recovered already, and a pending promotion lets no lost acknowledgement count.

What follows for operation:

* A new member starts with ``joining``, is added as a learner, and is promoted when it has caught
  up. The leader refuses other ways (`ConfRefusal.NOT_CAUGHT_UP`).
* A wiped voter starts with ``joining``, too. Demote it to learner, or remove it and add it as a
  learner; then promote it. Until then the others must do without its vote.
* If a wiped member is bootstrapped as if the cluster were new, that cannot be detected.

Source: the danger is known from RethinkDB's Jepsen analysis; the cure follows the recovery
of Viewstamped Replication (nonce and quorum), carried by ReadIndex and membership changes.
"""

from kactors.raft import membership, read_index, replication
from kactors.raft.config import Config
from kactors.raft.errors import StorageLost
from kactors.raft.ready import HardState
from kactors.raft.storage import LogStorage
lazy from kactors.raft.core import Raft

# Starting


def is_blank(config: Config, storage: LogStorage) -> bool:
    """Return whether a member that joins starts with an empty storage.

    Raises:
        StorageLost: the storage is empty, but the member is not configured as joining.
    """
    if storage.hard_state.term or storage.last_index or storage.snapshot.index:
        return False
    if not config.joining:
        raise StorageLost(
            f"the storage of member {config.member} is empty: bootstrap it if the cluster is "
            "new; else set joining, and it stays out of all quorums until it may enter them"
        )
    return True


def recall(raft: "Raft", hard_state: HardState, applied_index: int) -> None:
    """Restore the commit index and the configurations from the log after a restart.

    Raises:
        StorageLost: the log ends before the last applied entry.
    """
    log, storage = raft.log, raft.storage
    if applied_index > log.last_index:
        raise StorageLost(
            f"member {raft.member} has applied {applied_index}, but its log ends at "
            f"{log.last_index}: entries were lost; remove it, and add a new member in its place"
        )
    entries = storage.entries(storage.snapshot.index + 1, log.last_index + 1)
    log.change_indexes.extend(entry.index for entry in entries if entry.change is not None)
    known = max(
        hard_state.commit_index, applied_index, membership.implied_commit(log.change_indexes)
    )
    # The hard state is written before the entries, so its commit index may cover lost ones.
    replication.commit_to(raft, min(known, log.last_index))
    log.resume_applying(applied_index)


# Recovering


def announced(raft: "Raft") -> int:
    """Return the number of this member's disk for replies, negated after recovery."""
    return raft.disk if raft.recovering else -raft.disk


def trusts_heartbeats(raft: "Raft") -> bool:
    """Return whether the commit index in a heartbeat refers to the entries of this log.

    The leader may still go by what the lost disk acknowledged, while a deposed leader has filled
    the new one. Only a log that ends in the present term is known to be the present leader's.
    """
    return not raft.recovering or raft.log.last_term == raft.term


def tick(raft: "Raft") -> None:
    """Request a read index once per election timeout, to learn the present configuration."""
    reached = raft.recovered_by is not None and raft.log.commit_index >= raft.recovered_by
    if not reached and raft.leader is not None:
        if raft.recovery_elapsed % raft.config.election_ticks == 0:
            read_index.ask_for_recovery(raft, raft.leader)
        raft.recovery_elapsed += 1


def learned(raft: "Raft", index: int) -> None:
    """Record a read index: after committing it, the member knows the present configuration."""
    raft.recovered_by = index if raft.recovered_by is None else min(index, raft.recovered_by)
    consider(raft)


def consider(raft: "Raft") -> None:
    """End the recovery if the present configuration gives this member no vote."""
    if raft.recovering and is_recovered(raft):
        raft.recovering = False


def is_recovered(raft: "Raft") -> bool:
    """Return whether the present or a later configuration gives this member no vote."""
    return (
        raft.recovered_by is not None
        and raft.log.commit_index >= raft.recovered_by
        and not raft.membership.active.is_voter(raft.member)
        # The hard state is written first, so a torn write could keep it and lose the evidence.
        and raft.log.snapshot is None
        and raft.log.durable_index >= max(raft.recovered_by, raft.membership.active_index)
    )
