"""Replication, crashes and changes of the configuration, as the specification of Raft has them."""

from contextlib import nullcontext

import pytest

from kactors.checking.raft_specification import Deviation, Specification
from kactors.checking.raft_specification_state import CANDIDATE, FOLLOWER, LEADER

SENDS = {
    "MsgVote": "SendRequestVoteRequest",
    "MsgVoteResp": "SendRequestVoteResponse",
    "MsgAppResp": "SendAppendEntriesResponse",
    "MsgHeartbeatResp": "SendAppendEntriesResponse",
}


class Trace:
    """Writes the steps of members that have committed one entry, and has each of them checked."""

    def __init__(self, voters="123"):
        self.specification = Specification()
        first = {"role": FOLLOWER, "term": 1, "vote": "0", "log": 1, "commit": 1, "voters": voters}
        self.shown = {member: dict(first) for member in voters}
        for member in voters:
            self.step(member, "InitState")
            self.step(member, "Ready")

    def step(self, member, name, more=(), **changes):
        """Take a step, in which the member shows its last state with some changes."""
        self.shown[member] |= changes
        state = self.shown[member]
        event = {"name": name, "nid": member, "state": state, "conf": [state["voters"], []]}
        self.specification.step(event | state | dict(more))

    def send(self, member, kind, to, *, ready=True, **fields):
        message = {"type": kind, "from": member, "to": to, "term": self.shown[member]["term"]}
        message |= fields
        self.step(member, SENDS.get(kind, "SendAppendEntriesRequest"), {"msg": message})
        if ready:
            self.step(member, "Ready")
        return message

    def receive(self, message, **after):
        member = message["to"]
        self.step(member, "ReceiveMessage", {"msg": message})
        if message["term"] > self.shown[member]["term"]:
            self.step(member, "BecomeFollower", role=FOLLOWER, term=message["term"], vote="0")
        self.shown[member] |= after

    def campaign(self, member):
        term = self.shown[member]["term"] + 1
        self.step(member, "BecomeCandidate", role=CANDIDATE, term=term, vote=member)
        self.receive(self.send(member, "MsgVoteResp", member))

    def ask(self, member, voter, last_term=1):
        """Return the vote that a candidate is granted."""
        request = self.send(
            member, "MsgVote", voter, index=self.shown[member]["log"], logTerm=last_term
        )
        self.receive(request, vote=member)
        return self.send(voter, "MsgVoteResp", member)

    def elect(self, member="1", voter="2", last_term=1):
        self.campaign(member)
        self.receive(self.ask(member, voter, last_term))
        self.step(member, "BecomeLeader", role=LEADER)
        return self

    def propose(self, member="1"):
        self.step(member, "Replicate", log=self.shown[member]["log"] + 1)
        self.receive(self.send(member, "MsgAppResp", member, index=self.shown[member]["log"]))

    def append(self, to, index, last_term, entries, leader="1"):
        commit = min(self.shown[leader]["commit"], index + entries)
        fields = {"index": index, "logTerm": last_term, "entries": entries, "commit": commit}
        return self.send(leader, "MsgApp", to, **fields)

    def replicate(self, to="2", index=1, last_term=1):
        """Send the rest of the log of member 1, and return the acknowledgement."""
        length = self.shown["1"]["log"]
        self.receive(self.append(to, index, last_term, length - index), log=length)
        self.shown[to]["commit"] = self.shown["1"]["commit"]
        return self.send(to, "MsgAppResp", "1", index=length)

    def commit(self):
        self.receive(self.replicate())
        self.step("1", "Commit", commit=self.shown["1"]["log"])

    def rest(self, member, **changes):
        """Have the whole state of a follower compared."""
        self.step(member, "BecomeFollower", **changes)

    def change(self, action, member):
        change = {"prop": {"cc": {"changes": [{"action": action, "nid": member}]}}}
        self.step("1", "ChangeConf", change, log=self.shown["1"]["log"] + 1)
        self.receive(self.send("1", "MsgAppResp", "1", index=self.shown["1"]["log"]))


def deviates(why):
    return pytest.raises(Deviation, match=why) if why else nullcontext()


@pytest.fixture
def led():
    """Member 1 leads term 2, and has appended entry 2."""
    trace = Trace().elect()
    trace.propose()
    return trace


@pytest.fixture
def committed(led):
    """Members 1 and 2 have entry 2, and the leader knows that it is committed."""
    led.commit()
    return led


def test_a_deviation_names_the_step_and_the_member():
    with deviates(r"^step 7, BecomeCandidate of member 2: its term is 5, and should be 2$"):
        Trace().step("2", "BecomeCandidate", role=CANDIDATE, term=5)


def test_an_entry_is_not_committed_before_a_majority_has_acknowledged_it(led):
    led.replicate()

    with deviates("its commit index is 2, and should be 1"):
        led.step("1", "Commit", commit=2)


def test_an_entry_of_an_earlier_term_is_not_committed_by_counting(led):
    led.replicate()
    led.step("1", "InitState", role=FOLLOWER)
    led.elect(last_term=2)
    led.receive(led.replicate())

    with deviates("its commit index is 2, and should be 1"):
        led.step("1", "Commit", commit=2)


def test_an_acknowledgement_of_an_earlier_term_does_not_count(led):
    late = led.replicate()
    led.step("1", "InitState", role=FOLLOWER)
    led.elect(last_term=2)
    led.receive(late)
    led.step("1", "Commit")

    with deviates("the commit index is 1 in the message, and should be 0"):
        led.send("1", "MsgHeartbeat", "2", commit=1)


def test_an_acknowledgement_is_for_the_index_that_was_appended(led):
    led.receive(led.append("2", 1, 1, 1), log=2)

    with deviates("it owes nobody this answer"):
        led.send("2", "MsgAppResp", "1", index=3)


@pytest.mark.parametrize(("index", "last_term"), [(2, 2), (3, 2)])
def test_entries_after_a_gap_are_rejected_with_any_hint(led, index, last_term):
    led.propose()
    led.receive(led.append("2", index, last_term, 0))
    led.send("2", "MsgAppResp", "1", index=77, reject=True)

    with deviates("it owes nobody this answer"):
        led.send("2", "MsgAppResp", "1", index=index)


def test_a_follower_answers_an_append_below_its_commit_index_with_that(led):
    led.receive(led.append("2", 0, 0, 1))
    led.shown["2"]["commit"] = 0  # the answer is owed, whatever state comes with it

    led.send("2", "MsgAppResp", "1", index=1)


def test_an_append_that_begins_at_the_commit_index_has_to_be_taken(led):
    led.receive(led.append("2", 1, 1, 1))

    with deviates("its length of the log is 1, and should be 2"):
        led.rest("2")


def test_an_append_that_begins_below_the_commit_index_may_be_taken(led):
    led.receive(led.append("2", 0, 0, 2), log=2)
    led.send("2", "MsgAppResp", "1", index=2)

    led.rest("2")


def test_a_follower_takes_the_commit_index_of_an_append(committed):
    committed.propose()
    committed.receive(committed.append("3", 1, 1, 2), log=3)
    committed.send("3", "MsgAppResp", "1", index=3)

    with deviates("its commit index is 1, and should be 2"):
        committed.rest("3")


def test_a_follower_does_not_commit_all_that_it_is_sent(led):
    led.replicate()

    with deviates("its commit index is 2, and should be 1"):
        led.rest("2", commit=2)


def test_a_heartbeat_is_answered_and_moves_the_commit_index(committed):
    committed.receive(committed.send("1", "MsgHeartbeat", "2", commit=2))
    committed.send("2", "MsgHeartbeatResp", "1")

    with deviates("its commit index is 1, and should be 2"):
        committed.rest("2")


@pytest.mark.parametrize(("member", "why"), [("2", ""), ("3", "its commit index is 2")])
def test_a_member_may_learn_from_anywhere_that_an_entry_of_its_log_is_committed(
    committed, member, why
):
    with deviates(why):
        committed.rest(member, commit=2)


def test_a_member_may_learn_that_the_entries_of_the_beginning_are_committed():
    trace = Trace()
    trace.step("2", "InitState", commit=0)

    trace.rest("2", commit=1)


@pytest.mark.parametrize(("log", "commit"), [(2, 2), (1, 1)])
def test_a_snapshot_is_installed_as_a_whole_or_not_at_all(committed, log, commit):
    committed.receive(committed.send("1", "MsgHeartbeat", "3", commit=0))
    committed.receive(committed.send("1", "MsgSnap", "3", entries=2), log=log, commit=commit)
    committed.send("3", "MsgAppResp", "1", index=log)
    committed.rest("3")

    with deviates("its length of the log is 3"):
        committed.rest("3", log=3)


def test_a_member_cannot_install_later_a_snapshot_that_it_has_dropped(committed):
    committed.receive(committed.send("1", "MsgHeartbeat", "3", commit=0))
    committed.receive(committed.send("1", "MsgSnap", "3", entries=2))
    committed.rest("3")

    with deviates("its length of the log is 2, and should be 1"):
        committed.rest("3", log=2, commit=2)


def test_a_new_leader_replaces_the_entries_of_the_old_one(led):
    led.propose()
    led.elect("2", "3")
    led.propose("2")
    stale = led.send("1", "MsgHeartbeat", "3", commit=0)
    led.receive(stale)
    led.send("3", "MsgAppResp", "1", reject=True)

    led.receive(led.append("1", 1, 1, 1, leader="2"), log=2)
    led.send("1", "MsgAppResp", "2", index=2)

    led.rest("1")


@pytest.mark.parametrize(("term", "why"), [(2, ""), (3, "its term is 3, and should be 1")])
def test_a_member_may_learn_without_a_traced_message_only_a_term_that_exists(led, term, why):
    with deviates(why):
        led.rest("3", term=term)


def test_a_candidate_that_steps_down_keeps_its_vote():
    trace = Trace()
    trace.campaign("1")
    trace.rest("1", role=FOLLOWER)

    with deviates("its vote is 0, and should be 1"):
        trace.rest("1", vote="0")


def test_a_new_term_frees_the_vote(led):
    led.campaign("3")

    led.elect("3", "2")


def test_a_member_that_has_followed_a_message_is_compared_again_afterwards(led):
    led.receive(led.send("1", "MsgHeartbeat", "3", commit=0))

    with deviates("its length of the log is 5"):
        led.rest("3", log=5)


def test_a_candidate_steps_down_for_the_leader_of_its_term_before_it_takes_the_entries(led):
    led.campaign("3")
    led.receive(led.append("3", 1, 1, 1))

    led.step("3", "BecomeFollower", role=FOLLOWER)
    led.rest("3", log=2)


def test_votes_of_an_earlier_campaign_do_not_count():
    trace = Trace()
    trace.campaign("1")
    trace.receive(trace.ask("1", "2"))
    trace.campaign("1")

    with deviates("the votes of 1 are no majority"):
        trace.step("1", "BecomeLeader", role=LEADER)


def test_half_of_the_votes_are_no_majority():
    with deviates("the votes of 1, 2 are no majority of 1, 2, 3, 4"):
        Trace("1234").elect()


@pytest.mark.parametrize(
    "act",
    [
        lambda trace: trace.step("1", "BecomeLeader", role=LEADER),
        lambda trace: trace.send("1", "MsgVote", "3", index=1, logTerm=1),
    ],
)
def test_the_state_of_a_candidate_is_compared(act):
    trace = Trace()
    trace.campaign("1")
    trace.receive(trace.ask("1", "2"))
    trace.shown["1"]["log"] = 4

    with deviates("its length of the log is 4, and should be 1"):
        act(trace)


@pytest.mark.parametrize(
    ("member", "kind", "to", "fields"),
    [("1", "MsgHeartbeat", "2", {"commit": 0}), ("2", "MsgAppResp", "1", {"index": 1})],
)
def test_the_state_of_a_sender_is_compared(led, member, kind, to, fields):
    led.shown[member]["log"] = 4

    with deviates("its length of the log is 4"):
        led.send(member, kind, to, **fields)


def test_a_new_leader_knows_nothing_of_the_logs_of_others(committed):
    committed.rest("1", role=FOLLOWER)
    committed.elect(last_term=2)

    with deviates("the commit index is 2 in the message, and should be 0"):
        committed.send("1", "MsgHeartbeat", "2", commit=2)


def test_a_crash_loses_the_role_and_what_was_not_written(led):
    led.step("1", "Replicate", log=3)
    unsent = led.send("1", "MsgHeartbeat", "2", commit=0, ready=False)
    led.step("1", "InitState", role=FOLLOWER, log=2)
    led.step("1", "Ready")

    with deviates("nobody has sent this message"):
        led.receive(unsent)


@pytest.mark.parametrize(("arrives", "why"), [(False, ""), (True, "its length of the log is 1")])
def test_a_crash_may_lose_an_entry_until_its_acknowledgement_has_arrived(led, arrives, why):
    acknowledgement = led.replicate()
    if arrives:
        led.receive(acknowledgement)

    with deviates(why):
        led.step("2", "InitState", log=1)


def test_a_crash_may_lose_a_term_of_which_only_a_heartbeats_answer_has_told(led):
    led.receive(led.send("1", "MsgHeartbeat", "3", commit=0))
    led.receive(led.send("3", "MsgHeartbeatResp", "1"))

    led.step("3", "InitState", term=1)


def test_a_restart_may_keep_the_latest_commit_index(committed):
    committed.step("1", "Ready")

    committed.step("1", "InitState", role=FOLLOWER)


@pytest.mark.parametrize(
    ("action", "member", "voters"),
    [("AddNewServer", "4", "1234"), ("AddLearner", "4", "123"), ("RemoveServer", "3", "12")],
)
def test_a_change_takes_effect_once_it_is_committed_and_applied(led, action, member, voters):
    led.change(action, member)
    led.step("1", "ApplyConfChange")
    led.commit()
    led.step("1", "ApplyConfChange", voters=voters)

    with deviates("member 3 is none of 1, 2" if member == "3" else ""):
        led.send("1", "MsgHeartbeat", member, commit=0)


@pytest.mark.parametrize(("is_applied", "voters"), [(False, "12"), (True, "1")])
def test_a_change_during_another_becomes_an_empty_entry(led, is_applied, voters):
    led.change("RemoveServer", "3")
    if is_applied:
        led.commit()
        led.step("1", "ApplyConfChange", voters="12")
    led.change("RemoveServer", "2")
    led.commit()
    led.step("1", "ApplyConfChange", voters=voters)

    led.step("1", "Commit")


def test_a_trace_may_begin_with_the_changes_that_make_the_cluster():
    trace = Trace("2")
    trace.shown["1"] = trace.shown["2"] | {"voters": "1"}
    trace.step("1", "ApplyConfChange", {"prop": {"cc": {"newconf": ["1", "2"]}}})
    trace.step("1", "Ready")

    trace.rest("1", voters="12")
