"""Planted bugs from the trackers of other implementations: rows 53 to 66 of the corpus."""

from kactors.testing.mutants import Edit
from tests.mutants.planted import planted

_ELECTION = "kactors.raft.election"
_MEMBERSHIP = "kactors.raft.membership"
_READ = "kactors.raft.read_index"
_REPLICATION = "kactors.raft.replication"


LEARNERS = (
    planted(
        53,
        "learners-counted-for-commits",
        "octo-im #43",
        "what is committed is on a quorum",
        Edit(
            _REPLICATION,
            "replicated_index",
            "return quorum.agreed(raft.membership.active, match_index)",
            "return quorum.majority_value([match_index(each) for each in progress])",
        ),
    ),
    planted(
        54,
        "learner-reads-unanswered",
        "etcd #10589",
        "liveness: a learner's reads are served",
        Edit(
            _READ,
            "flush",
            "if is_alone(raft) or holds_lease(raft):",
            "if is_alone(raft):\n"
            "        own = [read for read in batch if read.requester is None]\n"
            "        _answer_reads(raft, own, index)\n"
            "        return\n"
            "    if holds_lease(raft):",
        ),
    ),
)

ELECTIONS = (
    planted(
        55,
        "repeated-vote-counted-twice",
        "xraft #27; akka-raft #45",
        "election safety",
        Edit(
            _ELECTION,
            "record_vote",
            "    raft.votes.setdefault(voter, granted)",
            "    voters = raft.membership.active.members\n"
            "    others = [each for each in voters if each not in raft.votes]\n"
            "    if voter in raft.votes and others:\n"
            "        voter = others[0]\n"
            "    raft.votes.setdefault(voter, granted)",
        ),
    ),
    planted(
        56,
        "pre-votes-kept-for-the-election",
        "raft-rs #83",
        "election safety",
        Edit(
            _ELECTION,
            "become_candidate",
            "_leave_role(raft, raft.term + 1)",
            "votes = raft.votes\n    _leave_role(raft, raft.term + 1)\n    raft.votes = votes",
        ),
    ),
    planted(
        57,
        "candidate-ignores-the-leader",
        "noraft #24",
        "a candidate follows the leader of its term",
        Edit(
            _ELECTION,
            "follow",
            "    if raft.role is not Role.FOLLOWER:",
            "    if raft.role is Role.CANDIDATE:\n        return\n"
            "    if raft.role is not Role.FOLLOWER:",
        ),
    ),
)

COMMITS = (
    planted(
        58,
        "older-entries-block-the-commit",
        "raftos #30",
        "liveness: a new leader commits",
        Edit(
            _REPLICATION,
            "is_committable",
            "raft.log.term(index) == raft.term",
            "raft.log.term(raft.log.commit_index + 1) == raft.term",
        ),
    ),
    planted(
        59,
        "leader-counts-what-is-not-durable",
        "d-engine #329",
        "what is committed is on a quorum",
        Edit(
            _REPLICATION,
            "replicated_index",
            "        return 0 if progress[voter].recovering",
            "        if voter == raft.member:\n            return raft.log.last_index\n"
            "        return 0 if progress[voter].recovering",
        ),
    ),
    planted(
        60,
        "match-indexes-begin-at-the-end",
        "ratis #805; iotdb #8896",
        "what is committed is on a quorum",
        Edit(
            "kactors.raft.core",
            "Raft.enter_leadership",
            "    own = self.progress[self.member]",
            "    for each in self.progress.values():\n"
            "        each.match_index = self.log.last_index\n"
            "    own = self.progress[self.member]",
        ),
    ),
    planted(
        61,
        "commit-index-in-heartbeats-ignored",
        "redpanda #31642",
        "liveness: followers learn what is committed",
        Edit(
            _REPLICATION,
            "on_heartbeat",
            "elif message.commit_index > log.commit_index",
            "elif False",
        ),
    ),
)

MEMBERS = (
    planted(
        62,
        "changes-overlap",
        "redpanda #17675; mongo-repl-tla #1",
        "election safety",
        Edit(
            _MEMBERSHIP,
            "check_not_pending",
            "if pending <= raft.log.commit_index:",
            "if pending <= raft.log.commit_index or pending != raft.opening_index:",
        ),
    ),
    planted(
        63,
        "configuration-not-in-the-snapshot",
        "ratis #1246",
        "members agree on the configuration",
        Edit(
            "kactors.raft.snapshot",
            "install",
            "membership.restore(raft, snapshot.index, snapshot.configuration)",
            "pass",
        ),
    ),
)

FLOW = (
    planted(
        64,
        "probe-stays-where-it-is",
        "ratis #1132, #1136",
        "liveness: logs meet",
        Edit(
            "kactors.raft.progress",
            "Progress.back_off",
            "self.next_index = max(min(rejected, hint + 1), self.match_index + 1)",
            "pass",
        ),
    ),
    planted(
        65,
        "lost-probe-not-repeated",
        "sofa-jraft #58",
        "liveness: replication goes on",
        Edit(_REPLICATION, "on_heartbeat_reply", "progress.paused = False", "pass"),
    ),
    planted(
        66,
        "lost-chunk-not-repeated",
        "ratis #1139",
        "liveness: a snapshot arrives",
        Edit(_REPLICATION, "on_heartbeat_reply", "snapshot.nudge(progress)", "pass"),
    ),
)

MUTANTS = LEARNERS + ELECTIONS + COMMITS + MEMBERS + FLOW
