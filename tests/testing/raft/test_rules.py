"""Each rule of single steps objects to a mistake, and only if its trait is declared."""

from functools import cache

import attrs
import pytest

from kactors.testing.mutants import Edit, edited
from kactors.testing.raft import (
    AIMED,
    OURS,
    Calm,
    HarnessError,
    Kind,
    Knobs,
    RaftFault,
    Schedule,
    Target,
    Trait,
    nth_schedule,
    run,
)
from kactors.testing.raft.adapters.ours import Ours, OurStorage
from kactors.testing.raft.checks.adapter_check import check_adapter, elects_alone
from kactors.testing.raft.checks.rules import Rule

#: For each rule: the module, the function, its text and the wrong text.
MISTAKES = {
    Rule.TERMS: ("election", "admit_newer_term", "and not message.transfer", ""),
    Rule.VOTES_FOR_CURRENT_LOG: ("log", "RaftLog.is_current", "return (", "return True or ("),
    Rule.ELECTED_BY_QUORUM: (
        "election",
        "on_request_vote_reply",
        "granted=message.granted",
        "granted=True",
    ),
    Rule.COMMITS_BY_QUORUM: ("replication", "is_committable", "== raft.term", "is not None"),
    Rule.KEEPS_ACKNOWLEDGED: (
        "replication",
        "on_append_entries",
        "log.after_match(message.entries)",
        "message.entries",
    ),
    Rule.REJECTS_GAPS: (
        "replication",
        "on_append_entries",
        "refuse(raft, sender, message)",
        "acknowledge(raft, sender, log.commit_index)",
    ),
    Rule.ACKNOWLEDGES_MATCH: (
        "replication",
        "refuse",
        "prev_index = message.prev_log_index",
        "prev_index = message.prev_log_index\n    acknowledge(raft, leader, raft.log.last_index)",
    ),
    Rule.ANSWERS: ("election", "admit_older_term", "case Heartbeat():", "case None:"),
    Rule.GRANTS_VOTES: ("election", "vote_is_free", "raft.vote == candidate or ", ""),
    Rule.COUNTS_VOTES: (
        "quorum",
        "majority_verdict",
        "granted >= needed",
        "granted == len(voters)",
    ),
    Rule.FOLLOWS: ("replication", "on_append_entries", "commit_to(raft, commit_index)", "pass"),
    Rule.COMMITS: ("replication", "note_durable", "advance_commit(raft)", "pass"),
    Rule.STAYS: ("check_quorum", "check_quorum", "election_ticks <=", "election_ticks // 2 <="),
    Rule.RETRIES: ("replication", "on_heartbeat_reply", "progress.paused = False", "pass"),
    Rule.CAMPAIGNS: ("election", "draw_timeout", "return ticks +", "return 2 * ticks +"),
    Rule.WAITS: ("election", "follow", "raft.elapsed = 0", "pass"),
    Rule.RANDOM_TIMEOUTS: ("election", "draw_timeout", "raft.term, raft.attempt", "0, 0"),
    Rule.HEARTBEATS: ("replication", "tick", ">= raft.config.heart", "> raft.config.heart"),
    Rule.ASKS_FIRST: ("election", "campaign", "raft.config.pre_vote and", "False and"),
    Rule.PRE_VOTE_IS_FREE: (
        "election",
        "admit_newer_term",
        "isinstance(message, PreVote)",
        "False",
    ),
    Rule.PROTECTS: (
        "check_quorum",
        "protects",
        "raft.leader not in",
        "False and raft.leader not in",
    ),
    Rule.STEPS_DOWN: ("replication", "tick", "check_quorum.check_quorum(raft)", "pass"),
    Rule.SENDS: ("progress", "Inflights.free_to", "> index", ">= index"),
    Rule.APPLIES: (
        "log",
        "RaftLog.take_committed",
        "applying_index >= high",
        "applying_index + 1 >= high",
    ),
    Rule.ACCEPTS: ("core", "Uncommitted.fits", " or not self.bytes", ""),
    Rule.LIMITS: (
        "progress",
        "Inflights.add",
        "self._window.append((last_index, size_bytes))",
        "return",
    ),
    Rule.NO_WASTE: ("progress", "Progress.back_off", "min(rejected, hint + 1)", "rejected"),
    Rule.CONFIRMS_READS: ("read_index", "flush", "is_alone(raft) or", "True or"),
    Rule.SERVES_READS: (
        "read_index",
        "confirm",
        "rounds[0]\n        if number >",
        "rounds[0]\n        if number >=",
    ),
    Rule.DROPS_READS: (
        "read_index",
        "drop_all",
        "dropped.extend(context for _, context in reads.asked.values())",
        "",
    ),
    Rule.TRANSFERS: ("transfer", "begin", "proceed(raft, to)", "pass"),
    Rule.CONFIGURATION: ("configuration", "leave_joint", ", *configuration.learners_next", ","),
    Rule.ONE_CHANGE: ("membership", "propose", "check_not_pending(raft)", "pass"),
    Rule.VOTERS_LEAD: ("core", "Raft.campaign", " and election.promotable(self)", ""),
    Rule.LEAVES_JOINT: ("replication", "commit_to", "membership.leave_joint_if_due(raft)", "pass"),
    Rule.TELLS_REMOVED: ("membership", "track", "say_goodbye(raft, member)", "pass"),
    Rule.PROMOTES: ("membership", "propose", "check_caught_up(raft, change, target)", "pass"),
    Rule.SNAPSHOT_METADATA: (
        "core",
        "Raft.snapshot_metadata",
        "self.membership.at(index)",
        "self.membership.active",
    ),
    Rule.DISK_IS_MEMORY: (
        "ready_builder",
        "must_sync",
        "hard[:4] != saved[:4]",
        "hard[1:4] != saved[1:4]",
    ),
    Rule.WRITES_IN_ORDER: (
        "ready_builder",
        "ReadyBuilder.take",
        "if commit >= log.offset:",
        "if False:",
    ),
    Rule.APPLIES_DURABLE: (
        "log",
        "RaftLog.take_committed",
        "self.durable_commit_index",
        "self.commit_index",
    ),
    Rule.AT_MOST_ONCE: (
        "core",
        "Raft.propose",
        "self.propose_many((data,))",
        "self.propose_many((data, data))",
    ),
}
#: The number of a schedule of seed 0 that shows each mistake, where schedule 1 does not.
NUMBERS = {
    Rule.TERMS: 5,
    Rule.ELECTED_BY_QUORUM: 45,
    Rule.COMMITS_BY_QUORUM: 9,
    Rule.ACKNOWLEDGES_MATCH: 99,
    Rule.ANSWERS: 5,
    Rule.GRANTS_VOTES: 5,
    Rule.COMMITS: 13,
    Rule.STAYS: 3,
    Rule.RANDOM_TIMEOUTS: 8,
    Rule.TRANSFERS: 13,
    Rule.PROTECTS: 39,
    Rule.STEPS_DOWN: 3,
    Rule.ACCEPTS: 13,
    Rule.DROPS_READS: 5,
    Rule.VOTERS_LEAD: 21,
    Rule.TELLS_REMOVED: 15,
    Rule.PROMOTES: 5,
    Rule.SNAPSHOT_METADATA: 7,
    Rule.DISK_IS_MEMORY: 165,
    Rule.WRITES_IN_ORDER: 11,
}


def planted(rule):
    module, *rest = MISTAKES[rule]
    return edited(Edit(f"kactors.raft.{module}", *rest))()


def broken_rule(schedule, implementation=OURS):
    violation = run(schedule, implementation).violation
    return violation and violation.invariant


@cache
def survived_schedule(number):
    schedule = nth_schedule(0, number, scope=AIMED)
    assert broken_rule(schedule) is None
    return schedule


@pytest.mark.slow
@pytest.mark.parametrize("rule", list(Rule), ids=lambda rule: rule.name.lower())
def test_every_rule_objects_to_its_mistake(rule):
    schedule = survived_schedule(NUMBERS.get(rule, 1))

    with planted(rule):
        violation = run(schedule).violation

    assert violation.invariant == rule.text
    assert violation.text.startswith(f"Member {violation.member}")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rule", "number", "mistake"),
    [
        (Rule.TERMS, 4, ("election", "admit_newer_term", "not (leads or ", "not (")),
        (Rule.TERMS, 32, ("check_quorum", "backs_a_lease", " and protects(raft, rival)", "")),
        (Rule.FOLLOWS, 6, ("recovery", "trusts_heartbeats", "== raft.term", "< 0")),
        (Rule.RETRIES, 3, ("snapshot", "nudge", "transfer.nudge()", "pass")),
    ],
)
def test_leases_lost_disks_and_snapshots_excuse_no_more_than_they_need(rule, number, mistake):
    schedule = survived_schedule(number)
    module, *rest = mistake

    with edited(Edit(f"kactors.raft.{module}", *rest))():
        assert broken_rule(schedule) == rule.text


def test_a_rule_applies_only_if_its_trait_is_declared():
    with planted(Rule.ASKS_FIRST):
        assert broken_rule(Schedule()) == Rule.ASKS_FIRST.text
        assert broken_rule(Schedule(), without(Trait.PRE_VOTE)) is None


def test_a_rule_that_is_broken_without_faults_fails_a_first_check():
    """It is a finding, and no reason to call the adapter wrong or to skip clusters of one."""
    with planted(Rule.CAMPAIGNS):
        assert check_adapter(OURS).violation.invariant == Rule.CAMPAIGNS.text
        assert elects_alone(OURS)


def test_rules_of_progress_do_not_apply_if_only_safety_is_checked():
    with planted(Rule.HEARTBEATS):
        assert broken_rule(Schedule()) == Rule.HEARTBEATS.text
        assert broken_rule(attrs.evolve(Schedule(), calm=Calm.NONE)) is None


@pytest.mark.parametrize(
    ("traits", "problem"),
    [
        ({Trait.TIMERS}, r"declares TIMERS, and so needs a method meaning\(message\)"),
        ({"fast"}, "its traits have 'fast'"),
    ],
)
def test_a_trait_that_cannot_be_checked_is_an_error(traits, problem):
    class Declaring:
        name = "the Raft"

    Declaring.traits = traits

    with pytest.raises(HarnessError, match=problem):
        run(Schedule(), Declaring())


def test_a_leader_whose_quorum_a_change_takes_away_has_time_to_notice():
    assert broken_rule(nth_schedule(0, 7785, scope=AIMED)) is None


def test_a_leader_that_was_stopped_need_not_send_a_snapshot_to_a_member_that_seems_silent():
    assert broken_rule(nth_schedule(0, 11241, scope=AIMED)) is None


def test_a_candidate_that_is_told_to_campaign_may_ignore_the_votes_that_it_has_yet_to_ask_for():
    assert broken_rule(nth_schedule(1229, 3447, scope=AIMED)) is None


def without(*undeclared):
    class Declaring(Ours):
        traits = OURS.traits - set(undeclared)

    return Declaring()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rule", "faults"),
    [
        (
            Rule.PROMOTES,
            (
                RaftFault(Kind.CHANGE),
                RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, span_ms=900),
                RaftFault(Kind.CHANGE, after_ms=300, pick=1),
            ),
        ),
        (Rule.TELLS_REMOVED, (RaftFault(Kind.CHANGE, pick=2),)),
    ],
)
def test_promotions_and_removals_are_checked_without_the_changes_in_the_log(rule, faults):
    schedule, raft = Schedule(faults=faults), without(Trait.CHANGES_AT_COMMIT)
    assert broken_rule(schedule, raft) is None

    with planted(rule):
        assert broken_rule(schedule, raft) == rule.text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("trait", "number"), [(Trait.CHANGES_AT_COMMIT, 25), (Trait.READ_INDEX, 49)]
)
def test_a_correct_raft_passes_with_a_trait_less(trait, number):
    raft = without(trait)

    assert broken_rule(nth_schedule(0, number, raft, AIMED), raft) is None


@pytest.mark.slow
def test_a_raft_that_always_uses_leases_may_read_from_them_and_must_keep_them_after_a_restart():
    class Leasing(Ours):
        always_leases = True

        def start(self, seat):
            knobs = attrs.evolve(seat.knobs, lease_reads=True)
            return super().start(attrs.evolve(seat, knobs=knobs))

    schedule = Schedule(faults=(RaftFault(Kind.BOUNCE_ALL), RaftFault(Kind.HINT, after_ms=5)))
    assert broken_rule(schedule, Leasing()) is None

    with edited(Edit("kactors.raft.check_quorum", "forgot_a_lease", "> 0", "< 0"))():
        assert broken_rule(schedule, Leasing()) == Rule.PROTECTS.text


def test_a_disk_without_a_snapshot_is_not_asked_for_its_metadata(monkeypatch):
    metadata = OurStorage.snapshot_metadata
    monkeypatch.setattr(
        OurStorage, "snapshot_metadata", lambda disk: disk.snapshot and metadata(disk)
    )
    schedule = Schedule(faults=(RaftFault(Kind.CHANGE),), calm=Calm.NONE, warm_up_ms=2000)

    assert broken_rule(schedule) is None


HEARS = "(raft.leader is not None and raft.elapsed < raft.config.election_ticks)"
#: For each legal variation: a schedule that shows it, the traits that it lacks, and its edit.
VARIATIONS = {
    "a pre-vote is refused for a leader without check-quorum": (
        Schedule(
            Knobs(check_quorum=False, load_ms=0),
            (RaftFault(Kind.DEAF, Target.MOST_BEHIND, span_ms=3000),),
        ),
        (),
        ("election", "on_pre_vote", "and entitled", f"and not {HEARS} and entitled"),
    ),
    "a leader is protected from itself": (
        nth_schedule(0, 8, scope=AIMED),
        (),
        ("check_quorum", "protects", "not in (None, requester)", "is not None"),
    ),
    "a candidate of the leader's term is ignored": (
        Schedule(Knobs(pre_vote=False), (RaftFault(Kind.REPLAY, pick=1),)),
        (),
        (
            "election",
            "on_request_vote",
            "granted = grants",
            f"if {HEARS}:\n        return\n    granted = grants",
        ),
    ),
    "a transfer has no flag without check-quorum": (
        Schedule(Knobs(check_quorum=False)),
        (),
        ("election", "_open_term", "transfer=transfer,", "transfer=False,"),
    ),
    "only the leader reads": (
        Schedule(Knobs(ask_any=True)),
        (Trait.READ_INDEX,),
        ("read_index", "ask", "raft.leader is None", "raft.leader != raft.member"),
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", VARIATIONS)
def test_no_rule_objects_to_a_legal_variation(name):
    schedule, undeclared, (module, *rest) = VARIATIONS[name]

    with edited(Edit(f"kactors.raft.{module}", *rest))():
        assert broken_rule(schedule, without(*undeclared)) is None


@pytest.mark.parametrize("number", [1, 29])
def test_a_leader_without_an_empty_entry_gets_a_write_before_it_has_to_change_the_members(number):
    opening = "append(raft, (Entry(raft.opening_index, raft.term),), 0)"
    raft = without(Trait.PROMPT)

    with edited(Edit("kactors.raft.replication", "append_opening", opening, "pass"))():
        assert broken_rule(nth_schedule(0, number, raft, AIMED), raft) is None
