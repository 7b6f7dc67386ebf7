"""Published bugs of Raft libraries, the working half: rows 94 to 113.

The tuple is not called ``MUTANTS``, so that these bugs stay out of the default corpus. They are
hunted with ``kactors mutants --corpus tests.mutants.published``.
"""

from kactors.testing.mutants import Edit
from tests.mutants.planted import planted

PUBLISHED = (
    planted(
        94,
        "client-requests-restart-the-timeout",
        "https://github.com/hashicorp/raft/commit/bfc1fc90fbb7",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.core",
            "Raft.propose_many",
            "    if self.leader is None or",
            "    if self.role is Role.FOLLOWER:\n"
            "        self.elapsed = 0\n"
            "    if self.leader is None or",
        ),
        Edit(
            "kactors.raft.core",
            "Raft.read_index",
            "    read_index.ask(self, context)",
            "    if self.role is Role.FOLLOWER:\n"
            "        self.elapsed = 0\n"
            "    read_index.ask(self, context)",
        ),
        notes="A proposal or a read at a follower restarts its election timer. If clients keep "
        "asking the followers after the leader has failed, none of them campaigns.",
    ),
    planted(
        95,
        "commit-not-retried-with-a-smaller-quorum",
        "https://github.com/etcd-io/raft/commit/2902537863c4",
        "liveness: what a quorum has is committed",
        Edit(
            "kactors.raft.replication",
            "commit_to",
            "            advance_commit(raft)\n",
            "",
        ),
        notes="The leader does not count again after a removal. When the other of two voters is "
        "removed, an entry that follows the removal and is already on the leader's disk "
        "stays uncommitted until the next proposal.",
    ),
    planted(
        96,
        "compacted-previous-entry-is-a-conflict",
        "https://github.com/databendlabs/openraft/commit/71a290cd0a41",
        "liveness: a member that is behind catches up",
        Edit(
            "kactors.raft.replication",
            "on_append_entries",
            "if prev_index < log.commit_index:",
            "if log.first_index - 1 <= prev_index < log.commit_index:",
        ),
        notes="A follower refuses an append whose previous entry it has compacted. If its "
        "acknowledgements were lost and it took a snapshot, it refuses every probe until "
        "the leader compacts that entry, too.",
    ),
    planted(
        97,
        "empty-append-not-checked",
        "https://github.com/databendlabs/openraft/commit/6202138f0766",
        "log matching",
        Edit(
            "kactors.raft.replication",
            "on_append_entries",
            "if not log.matches(",
            "if message.entries and not log.matches(",
        ),
        notes="An append without entries is accepted without the consistency check. A follower "
        "that lost the appends before it acknowledges, or commits, entries that it does not "
        "have.",
    ),
    planted(
        98,
        "forwarded-lease-read-before-the-first-commit",
        "https://github.com/tikv/tikv/pull/6340",
        "linearizable reads",
        Edit(
            "kactors.raft.read_index",
            "on_read_index",
            "    if reads.count <",
            "    if not message.recovering and holds_lease(raft):\n"
            "        raft.send(sender, ReadIndexReply(raft.term, message.request, "
            "raft.log.commit_index))\n"
            "        return\n"
            "    if reads.count <",
        ),
        notes="A shortcut answers a follower's read from the lease, without waiting for the first "
        "commit of the term. A new leader whose heartbeats are answered before its appends "
        "returns an old commit index.",
    ),
    planted(
        99,
        "half-of-an-even-cluster-commits",
        "https://github.com/hashicorp/raft/commit/163a55f55990",
        "what is committed is on a quorum",
        Edit(
            "kactors.raft.replication",
            "replicated_index",
            "    return quorum.agreed(raft.membership.active, match_index)",
            "    active = raft.membership.active\n"
            "    halves = [half for half in (active.voters, active.outgoing) if half]\n"
            "    return min(sorted(map(match_index, half))[len(half) // 2] for half in halves)",
        ),
        notes="The commit index is the upper median of the match indexes. With four voters, an "
        "entry that only the leader and one follower have is committed.",
    ),
    planted(
        100,
        "learners-raise-the-votes-needed",
        "https://github.com/RedisLabs/raft/commit/c4de21ed1937",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.quorum",
            "verdict",
            "majority_verdict(configuration.voters, votes)",
            "majority_verdict(configuration.voters + configuration.learners, votes)",
        ),
        notes="The majority of an election is computed from all members, although learners are "
        "not asked. Three voters with one learner cannot replace a failed leader.",
    ),
    planted(
        101,
        "lease-not-checked-at-a-read",
        "https://github.com/sofastack/sofa-jraft/commit/29b8009fe0fc",
        "linearizable reads",
        Edit(
            "kactors.raft.read_index",
            "holds_lease",
            "and raft.now - raft.reads.lease_tick < raft.config.lease_length_ticks",
            "",
        ),
        notes="A leader answers lease reads until check-quorum makes it step down. If the last "
        "replies before a partition arrive late, the others elect a leader and commit while "
        "it still answers.",
    ),
    planted(
        102,
        "no-snapshot-for-the-last-compacted-entry",
        "https://github.com/RedisLabs/raft/commit/d8799dd98fd3",
        "liveness: a member that is behind catches up",
        Edit(
            "kactors.raft.snapshot",
            "begin",
            "if is_active(raft, progress) and",
            "if progress.next_index < raft.log.first_index - 1 and is_active(raft, progress) and",
        ),
        notes="The test whether a member needs a snapshot is off by one. A member whose next "
        "entry is exactly the last compacted one gets neither entries nor a snapshot until "
        "the leader compacts again.",
    ),
    planted(
        103,
        "no-votes-while-a-snapshot-arrives",
        "https://github.com/rabbitmq/ra/commit/94add0ebae14",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "on_request_vote",
            "    learn_commit(",
            "    if raft.incoming is not None:\n        return\n    learn_commit(",
        ),
        Edit(
            "kactors.raft.election",
            "on_pre_vote",
            "    learn_commit(",
            "    if raft.incoming is not None:\n        return\n    learn_commit(",
        ),
        notes="A member that is receiving a snapshot does not answer candidates. If the leader "
        "fails between two chunks and that member's vote is needed, no leader is elected.",
    ),
    planted(
        104,
        "outgoing-voter-refuses-a-snapshot",
        "https://github.com/etcd-io/raft/commit/a424e5be0341",
        "liveness: a member that is behind catches up",
        Edit(
            "kactors.raft.snapshot",
            "on_install_snapshot",
            "    if raft.log.has_unwritten_snapshot:",
            "    configuration = snapshot.configuration\n"
            "    if raft.member in configuration.outgoing and raft.member not in "
            "configuration.voters:\n"
            "        return\n"
            "    if raft.log.has_unwritten_snapshot:",
        ),
        notes="A member ignores a snapshot that lists it only among the outgoing voters. If it "
        "lags while the configuration is joint, it cannot catch up, and commits stop if the "
        "old majority needs it.",
    ),
    planted(
        105,
        "pre-candidate-keeps-its-leader",
        "https://github.com/etcd-io/raft/commit/a0f9a7b84b59",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "become_pre_candidate",
            "    _leave_role(raft, raft.term)\n",
            "    leader = raft.leader\n"
            "    _leave_role(raft, raft.term)\n"
            "    raft.leader = leader\n",
        ),
        notes="A pre-candidate still remembers its leader. With check-quorum, the survivors of a "
        "failed leader ignore each other for an election timeout after each of their own "
        "campaigns.",
    ),
    planted(
        106,
        "pre-vote-request-raises-the-term",
        "https://github.com/canonical/raft/commit/b243b7eb2c30",
        "liveness: a healthy leader is not deposed",
        Edit(
            "kactors.raft.election",
            "on_pre_vote",
            "log.commit_term),\n    )",
            "log.commit_term),\n"
            "    )\n"
            "    if message.term > raft.term:\n"
            "        become_follower(raft, message.term, None)",
        ),
        notes="A member adopts the term that a pre-vote only proposes. Without check-quorum, a "
        "lagging member that returns from a partition deposes the leader, although its "
        "pre-vote is refused.",
    ),
    planted(
        107,
        "removed-leader-keeps-leading",
        "https://github.com/etcd-io/raft/commit/72d62a12185d",
        "liveness: proposals are taken",
        Edit(
            "kactors.raft.membership",
            "activate",
            "step_down_removed(raft)",
            "pass",
        ),
        Edit(
            "kactors.raft.replication",
            "check_open",
            "if raft.role is not Role.LEADER:",
            "if raft.role is not Role.LEADER or not raft.membership.active.is_voter(raft.member):",
        ),
        notes="A leader that has removed itself refuses proposals but does not step down. Its "
        "heartbeats keep the remaining voters from electing another.",
    ),
    planted(
        108,
        "repeated-change-blocks-later-ones",
        "https://github.com/etcd-io/raft/commit/141a26558698",
        "liveness: a change of the members comes to its end",
        Edit(
            "kactors.raft.membership",
            "activate",
            "        track(raft, before, after)\n",
            "        if after == before:\n"
            "            raft.membership.pending_index = 2**63\n"
            "        track(raft, before, after)\n",
        ),
        notes="A change that alters nothing stays pending after it is committed. Once a member is "
        "added twice, for example by a retry, this leader refuses all further changes.",
    ),
    planted(
        109,
        "snapshot-clears-the-vote",
        "https://github.com/RedisLabs/raft/commit/d23f3903a7e5",
        "a member votes once in a term",
        Edit(
            "kactors.raft.snapshot",
            "install",
            "raft.incoming = None",
            "raft.incoming = None\n    raft.vote = None",
        ),
        notes="Installing a snapshot clears the vote of the current term. A member that voted for "
        "the leader, installs its snapshot and restarts can vote for a rival in the same "
        "term.",
    ),
    planted(
        110,
        "snapshot-leaves-conflicting-entries-stored",
        "https://github.com/databendlabs/openraft/commit/674e78aa1716",
        "log matching",
        Edit(
            "kactors.raft.storage",
            "MemoryLog.install",
            "self._entries = []",
            "self._entries = [entry for entry in self._entries if entry.index > snapshot.index]",
        ),
        notes="Installing a snapshot removes only the stored entries that it covers. A former "
        "leader with a long conflicting tail installs one and restarts, and the rest of "
        "that tail is in its log again.",
    ),
    planted(
        111,
        "sole-voter-does-not-commit-its-opening",
        "https://github.com/RedisLabs/raft/commit/04cdff03a0e6",
        "liveness: reads are served",
        Edit(
            "kactors.raft.replication",
            "note_durable",
            "        advance_commit(raft)",
            "        if not read_index.is_alone(raft) or raft.log.durable_index > "
            "raft.opening_index:\n"
            "            advance_commit(raft)",
        ),
        notes="A leader that is the only voter does not commit the empty entry of its term by "
        "itself. After a restart, reads and older entries wait until a client writes.",
    ),
    planted(
        112,
        "voter-refuses-a-snapshot-that-demotes-it",
        "https://github.com/etcd-io/raft/commit/2f28e8aa16a4",
        "liveness: a member that is behind catches up",
        Edit(
            "kactors.raft.snapshot",
            "on_install_snapshot",
            "    if raft.log.has_unwritten_snapshot:",
            "    learners = snapshot.configuration.learners\n"
            "    if raft.member in learners and raft.membership.active.is_voter(raft.member):\n"
            "        return\n"
            "    if raft.log.has_unwritten_snapshot:",
        ),
        notes="A voter ignores a snapshot that lists it as a learner. If it is demoted while it "
        "is cut off, and the change is compacted, it never catches up.",
    ),
    planted(
        113,
        "votes-carry-no-commit-index",
        "https://github.com/tikv/raft-rs/commit/c7c230f63c59",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "learn_commit",
            "    log = raft.log\n",
            "    return\n    log = raft.log\n",
        ),
        notes="Elections do not spread the commit index. If the leader fails before the remaining "
        "voter learns that a removal is committed, that voter still needs the votes of "
        "removed members, which have longer logs and no longer campaign.",
    ),
)
