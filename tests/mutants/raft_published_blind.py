"""Published bugs of Raft libraries, the blind half: rows 114 to 133.

The tuple is not called ``MUTANTS``, so that these bugs stay out of the default corpus. They are
hunted with ``kactors mutants --corpus tests.mutants.published``.
"""

from kactors.testing.mutants import Edit
from tests.mutants.planted import planted

PUBLISHED = (
    planted(
        114,
        "candidate-retries-without-a-pre-vote",
        "https://github.com/baidu/braft/commit/725242dec9a9",
        "liveness: a healthy leader is not deposed",
        Edit(
            "kactors.raft.election",
            "campaign",
            "and not transfer:",
            "and not transfer and raft.role is not Role.CANDIDATE:",
        ),
        notes="A candidate whose election times out opens the next term without a pre-vote. If it "
        "is cut off just after winning a pre-vote, its term keeps rising, and it deposes "
        "the leader when it is heard again.",
    ),
    planted(
        115,
        "change-of-progress-state-forgets-contact",
        "https://github.com/etcd-io/raft/commit/31f1a0710d2b",
        "liveness: a healthy leader is not deposed",
        Edit(
            "kactors.raft.progress",
            "Progress._enter_state",
            "self.paused = False",
            "self.paused = False\n    self.active_tick = 0",
        ),
        notes="When replication to a member changes between probing, pipelining and a snapshot, "
        "the leader forgets that the member has answered. If the quorum check comes before "
        "the next answer and needs that member, the leader steps down.",
    ),
    planted(
        116,
        "compacted-log-campaigns-with-term-zero",
        "https://github.com/RedisLabs/raft/commit/fab583d64a75",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "_pre_vote_message",
            "log.last_term,",
            "0 if 1 < log.last_index < log.first_index else log.last_term,",
        ),
        Edit(
            "kactors.raft.election",
            "_open_term",
            "log.last_term,",
            "0 if 1 < log.last_index < log.first_index else log.last_term,",
        ),
        notes="A member whose whole log is compacted asks for votes with 0 as its last term. If "
        "the leader fails when the most up-to-date survivors have just taken snapshots, "
        "nobody can win. The initial configuration at index 1 counts as an entry.",
    ),
    planted(
        117,
        "conflict-search-reaches-compacted-entries",
        "https://github.com/etcd-io/raft/commit/0c22de090819",
        "a member does not stop",
        Edit(
            "kactors.raft.log",
            "RaftLog.meeting_point",
            "return index, 0",
            "raise AssertionError(f'the term of entry {index} is compacted')",
        ),
        notes="The search for the point where two logs meet treats a compacted index as a fatal "
        "error. The leader crashes when the refusal of a lagging follower points below its "
        "first entry.",
    ),
    planted(
        118,
        "election-timeout-drawn-once",
        "https://github.com/databendlabs/openraft/pull/1838",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "draw_timeout",
            "chance(raft.term, raft.attempt)",
            "chance(0, 0)",
        ),
        notes="A member uses the same random timeout for all campaigns. Without pre-vote, two "
        "survivors that drew the same one and campaign together split the vote in every "
        "term.",
    ),
    planted(
        119,
        "granted-pre-vote-counts-as-leader-contact",
        "https://github.com/hashicorp/raft/commit/42d34464b2d2",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "on_pre_vote",
            "    if granted and goes_first(",
            "    if granted:\n        raft.elapsed = 0\n    if granted and goes_first(",
        ),
        notes="Granting a pre-vote restarts the election timer. After the leader has failed, a "
        "follower that grants one protects the dead leader again, and ignores the vote "
        "request that follows.",
    ),
    planted(
        120,
        "half-of-an-even-cluster-confirms-reads",
        "https://github.com/RedisLabs/raft/commit/59770f6c8653",
        "linearizable reads",
        Edit(
            "kactors.raft.read_index",
            "confirmed_round",
            "    return quorum.agreed(raft.membership.active, acked_round)",
            "    active = raft.membership.active\n"
            "    halves = [half for half in (active.voters, active.outgoing) if half]\n"
            "    return min(sorted(map(acked_round, half))[len(half) // 2] for half in halves)",
        ),
        notes="Reads are confirmed by the upper median of the acknowledged rounds, so half of an "
        "even number of voters suffices. A deposed leader of two voters, which has not "
        "heard of its successor, confirms reads by itself.",
    ),
    planted(
        121,
        "inherited-joint-configuration-never-left",
        "https://github.com/etcd-io/etcd/issues/12136",
        "liveness: a change of the members comes to its end",
        Edit(
            "kactors.raft.replication",
            "commit_to",
            "        membership.leave_joint_if_due(raft)",
            "            membership.leave_joint_if_due(raft)",
        ),
        notes="A leader proposes to leave a joint configuration only at the moment when it takes "
        "effect. If the leader fails just then, a successor that is already joint stays so.",
    ),
    planted(
        122,
        "leader-protected-from-its-own-transfer",
        "https://github.com/etcd-io/raft/commit/36d7d4377f5d",
        "liveness: a healthy leader can hand over",
        Edit(
            "kactors.raft.election",
            "admit_newer_term",
            "and not message.transfer",
            "",
        ),
        notes="With check-quorum, members ignore the vote request of a transfer like any other. "
        "The target loses its election, and its new term then deposes the leader.",
    ),
    planted(
        123,
        "only-the-last-forwarded-read-answered",
        "https://github.com/tikv/raft-rs/commit/e6784ab5706b",
        "liveness: reads are served",
        Edit(
            "kactors.raft.read_index",
            "_answer_reads",
            "        else:\n",
            "        elif read is [other for other in batch if other.requester is not None][-1]:\n",
        ),
        notes="Replies to forwarded reads overwrite each other. When one round confirms several "
        "reads of followers, only the last is answered.",
    ),
    planted(
        124,
        "reads-not-retried-with-a-smaller-quorum",
        "https://github.com/tikv/raft-rs/commit/513b82ce4507",
        "liveness: reads are served",
        Edit(
            "kactors.raft.replication",
            "commit_to",
            "read_index.confirm(raft)",
            "pass",
        ),
        notes="Waiting reads are not checked again after a removal. A read that waits for the "
        "other of two voters when that voter is removed is never answered.",
    ),
    planted(
        125,
        "removed-member-obeys-timeout-now",
        "https://github.com/etcd-io/raft/commit/816fc511a197",
        "a member does not stop",
        Edit(
            "kactors.raft.transfer",
            "on_timeout_now",
            "if election.promotable(raft):",
            "if True:",
        ),
        notes="A member campaigns on the leader's request without checking that it is a voter. If "
        "the request arrives after the member's removal, it deposes the leader, and crashes "
        "if it wins.",
    ),
    planted(
        126,
        "restart-forgets-an-uncommitted-change",
        "https://github.com/camunda/camunda/pull/58304",
        "members agree on the configuration",
        Edit(
            "kactors.raft.recovery",
            "recall",
            "    log.resume_applying(applied_index)",
            "    log.change_indexes.clear()\n    log.resume_applying(applied_index)",
        ),
        notes="A restart restores only the changes that are known to be committed. A member that "
        "restarts between appending a change and learning of its commit keeps the old "
        "configuration.",
    ),
    planted(
        127,
        "snapshot-acknowledged-on-receipt",
        "https://github.com/deventlab/d-engine/pull/360",
        "what a message promises is durable",
        Edit(
            "kactors.raft.snapshot",
            "install",
            "replication.acknowledge(raft, leader, snapshot.index)",
            "replication.acknowledge(raft, leader, snapshot.index)\n"
            "    raft.ready_builder.now.append(raft.ready_builder.promises.pop())",
        ),
        notes="A member reports success when the last chunk has arrived, before the snapshot is "
        "installed. If it crashes in between, the leader believes that it has entries which "
        "it lacks.",
    ),
    planted(
        128,
        "snapshot-begins-with-a-later-chunk",
        "https://github.com/databendlabs/openraft/commit/2eccb9e1f82f",
        "a member does not stop",
        Edit(
            "kactors.raft.snapshot",
            "on_install_snapshot",
            "accepted = message.offset == incoming.offset",
            "accepted = incoming.offset in (0, message.offset)",
        ),
        notes="A member without a transfer in progress starts one with a chunk of any offset. If "
        "the first chunk is lost or overtaken, it stores a snapshot without its beginning.",
    ),
    planted(
        129,
        "snapshot-not-rewound-after-a-refusal",
        "https://github.com/databendlabs/openraft/commit/946dc3f91012",
        "liveness: a member that is behind catches up",
        Edit(
            "kactors.raft.snapshot",
            "on_install_snapshot_reply",
            "transfer.rewind(message.offset)",
            "pass",
        ),
        notes="The leader does not go back when the receiver asks for an earlier offset. If the "
        "receiver loses acknowledged chunks in a crash, it is sent the same unwanted chunk "
        "forever.",
    ),
    planted(
        130,
        "snapshot-reply-of-a-removed-member",
        "https://github.com/etcd-io/raft/commit/c2d6376530d9",
        "a member does not stop",
        Edit(
            "kactors.raft.snapshot",
            "on_install_snapshot_reply",
            "raft.progress.get(sender)",
            "raft.progress[sender]",
        ),
        notes="The leader assumes that it still tracks the member whose snapshot it hears about. "
        "It crashes if the member is removed while the transfer is under way.",
    ),
    planted(
        131,
        "sole-voter-commits-alone-while-joint",
        "https://github.com/databendlabs/openraft/commit/beb0302b4fec",
        "what is committed is on a quorum",
        Edit(
            "kactors.raft.replication",
            "replicated_index",
            "    return quorum.agreed(",
            "    if raft.membership.active.outgoing == (raft.member,):\n"
            "        return match_index(raft.member)\n"
            "    return quorum.agreed(",
        ),
        notes="A leader that was the only voter keeps committing by itself in the joint "
        "configuration that adds others. If they are cut off, entries are committed without "
        "a majority of the new voters.",
    ),
    planted(
        132,
        "term-of-a-refused-pre-vote-ignored",
        "https://github.com/databendlabs/openraft/commit/d6a6d5620726",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "admit_newer_term",
            "if isinstance(message, PreVote):",
            "if isinstance(message, PreVote | PreVoteReply):",
        ),
        notes="A pre-candidate does not adopt the newer term in a refusal. If one survivor has "
        "the longer log and the other the newer term, they refuse each other forever.",
    ),
    planted(
        133,
        "vote-refused-to-an-unknown-member",
        "https://github.com/camunda/camunda/issues/57386",
        "liveness: a majority elects a leader",
        Edit(
            "kactors.raft.election",
            "grants_vote",
            "entitled_to_vote(raft)",
            "entitled_to_vote(raft) and candidate in raft.membership.active.members",
        ),
        Edit(
            "kactors.raft.election",
            "on_pre_vote",
            "and entitled_to_vote(raft)",
            "and entitled_to_vote(raft) and sender in raft.membership.active.members",
        ),
        notes="A member votes only for candidates in its own configuration. If it missed the "
        "addition of a member, and the leader fails, it refuses the only candidate whose "
        "log is long enough.",
    ),
)
