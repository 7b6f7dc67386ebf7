"""Steps that etcd/raft's specification allows, and steps that it does not."""

import ast
import traceback
from pathlib import Path
from typing import Any

import pytest

from kactors.checking import raft_specification
from kactors.checking.raft_specification import Deviation, Specification

FOLLOWER, CANDIDATE, LEADER = "StateFollower", "StateCandidate", "StateLeader"
Step = dict[str, Any]


def step(
    member: str, name: str, role: str, term: int, vote: str = "0", log: int = 1, **message: Any
) -> Step:
    """Return a line of a trace of three members that have committed their first entry."""
    found: Step = {
        "name": name,
        "nid": member,
        "role": role,
        "log": log,
        "state": {"term": term, "vote": vote, "commit": 1},
        "conf": [["1", "2", "3"], []],
    }
    if message:
        found["msg"] = {"from": member, "term": term, "index": 0, "logTerm": 0, **message}
    return found


BEGIN = [step(member, "InitState", FOLLOWER, 1) for member in "123"]
ASK = {"type": "MsgVote", "from": "1", "to": "2", "term": 2, "index": 1, "logTerm": 1}
CAMPAIGN = [
    *BEGIN,
    step("1", "BecomeCandidate", CANDIDATE, 2, "1"),
    step("1", "SendRequestVoteRequest", CANDIDATE, 2, "1") | {"msg": ASK},
    step("1", "SendRequestVoteResponse", CANDIDATE, 2, "1", type="MsgVoteResp", to="1"),
]  # fmt: skip
READY = step("1", "Ready", CANDIDATE, 2, "1")
OWN_VOTE = step("1", "ReceiveRequestVoteResponse", CANDIDATE, 2, "1", type="MsgVoteResp", to="1")
ASKED = step("2", "ReceiveRequestVoteRequest", FOLLOWER, 1) | {"msg": ASK}
GRANTED = {"type": "MsgVoteResp", "from": "2", "to": "1", "term": 2, "reject": False}
ANSWERED = [
    ASKED,
    step("2", "BecomeFollower", FOLLOWER, 2),
    step("2", "SendRequestVoteResponse", FOLLOWER, 2, "1") | {"msg": GRANTED},
]
ELECTED = [
    step("1", "ReceiveRequestVoteResponse", CANDIDATE, 2, "1") | {"msg": GRANTED},
    step("1", "BecomeLeader", LEADER, 2, "1"),
]
VOTED = step("2", "Ready", FOLLOWER, 2, "1")
LEADS = [*CAMPAIGN, READY, OWN_VOTE, *ANSWERED, VOTED, *ELECTED]
SENDS = step("1", "SendAppendEntriesRequest", LEADER, 2, "1")
SNAPSHOT = {"type": "MsgSnap", "from": "1", "to": "2", "term": 2, "entries": 1}


def follow(steps: list[Step]) -> Specification:
    """Take some steps."""
    specification = Specification()
    for step in steps:
        specification.step(step)
    return specification


def test_an_election_is_allowed() -> None:
    steps = [*CAMPAIGN, READY, OWN_VOTE, *ANSWERED, VOTED, *ELECTED]

    assert follow(steps).steps == len(steps)


APPEND = SNAPSHOT | {"type": "MsgApp", "index": 0, "logTerm": 0, "commit": 1}
BEAT = {"type": "MsgHeartbeat", "from": "1", "to": "3", "term": 2, "commit": 0}
BEATS = [SENDS | {"msg": BEAT}, READY]
#: Member 3 hears of the leader before the request for its vote.
ASKED_LATE = [
    *CAMPAIGN,
    CAMPAIGN[-2] | {"msg": ASK | {"to": "3"}},
    *LEADS[len(CAMPAIGN) :],
    *BEATS,
    step("3", "ReceiveAppendEntriesRequest", FOLLOWER, 1) | {"msg": BEAT},
    step("3", "ReceiveRequestVoteRequest", FOLLOWER, 2) | {"msg": ASK | {"to": "3"}},
]
TWO_LEADERS = [
    *LEADS,
    *BEATS,
    step("3", "InitState", LEADER, 2),
    step("3", "ReceiveAppendEntriesRequest", LEADER, 2) | {"msg": BEAT},
]
AHEAD = {"log": 2, "state": {"term": 1, "vote": "0", "commit": 2}}
CONFLICT = APPEND | {"to": "3", "index": 1, "logTerm": 1, "entries": 2}
#: Member 3 has committed a second entry, and acknowledges others in its place.
OVERWRITTEN = [
    *LEADS,
    *[step("1", "Replicate", LEADER, 2)] * 2,
    SENDS | {"log": 3, "msg": CONFLICT},
    READY,
    BEGIN[2] | AHEAD,
    step("3", "ReceiveAppendEntriesRequest", FOLLOWER, 1) | AHEAD | {"msg": CONFLICT},
    step("3", "SendAppendEntriesResponse", FOLLOWER, 2, type="MsgAppResp", to="1", index=3),
]
ACKNOWLEDGES = step("2", "SendAppendEntriesResponse", FOLLOWER, 2, "1")
ACKNOWLEDGEMENT = {"type": "MsgAppResp", "from": "2", "to": "1", "term": 2, "index": 1}
JOINT_CHANGE = step("1", "ChangeConf", LEADER, 2) | {"prop": {"cc": {"changes": [{}, {}]}}}
OUTSIDER = [step("4", "InitState", FOLLOWER, 1), step("4", "BecomeCandidate", CANDIDATE, 2)]
DEVIATIONS = [
    ([*LEADS, CAMPAIGN[3]], "a leader does not campaign"),
    (OUTSIDER, "it is none of the voters 1, 2, 3"),
    ([*BEGIN, ELECTED[1]], "only a candidate becomes the leader"),
    ([*BEGIN, step("1", "Commit", FOLLOWER, 1)], "only a leader decides what is committed"),
    ([*BEGIN, JOINT_CHANGE], "only a leader changes the configuration"),
    ([*LEADS, JOINT_CHANGE], "no joint configurations"),
    (
        [
            BEGIN[0] | {"state": {"term": 1, "vote": "0", "commit": 0}},
            READY,
            step("1", "ApplyConfChange", FOLLOWER, 1),
        ],
        "no change of the configuration is committed",
    ),
    ([*BEGIN, CAMPAIGN[-2]], "only a candidate asks for votes"),
    ([*CAMPAIGN, CAMPAIGN[-2] | {"msg": ASK | {"index": 5}}], "it says that its log ends with"),
    ([*BEGIN, CAMPAIGN[-1]], "only a candidate votes for itself"),
    ([*LEADS, ACKNOWLEDGES | {"msg": ACKNOWLEDGEMENT | {"to": "2"}}], "only a leader acknowledges"),
    ([*LEADS, ACKNOWLEDGES | {"msg": ACKNOWLEDGEMENT | {"term": 3}}], "the term is 3"),
    ([*CAMPAIGN, SENDS | {"msg": APPEND}], "only a leader replicates"),
    ([*LEADS, SENDS | {"msg": APPEND | {"to": "4"}}], "member 4 is none of 1, 2, 3"),
    ([*LEADS, SENDS | {"msg": BEAT | {"commit": 1}}], "the commit index is 1 .* should be 0"),
    ([*LEADS, SENDS | {"msg": APPEND | {"entries": 2}}], "the number of entries is 2"),
    ([*LEADS, SENDS | {"msg": APPEND | {"logTerm": 1}}], "the term before them is 1"),
    ([*LEADS, SENDS | {"msg": APPEND | {"commit": 7}}], "the commit index is 7 .* should be 1"),
    (TWO_LEADERS, "there are two leaders of term 2"),
    ([*ASKED_LATE, step("3", "Ready", FOLLOWER, 2, "2")], "it votes for another than who asked"),
    (OVERWRITTEN, "entry 2 is committed and would be replaced"),
    ([*LEADS, ASKED | {"role": LEADER}], "its role is StateLeader"),
    ([*LEADS, ASKED], "its term is 1"),
    ([*BEGIN, ASKED | {"log": 2}], "its length of the log is 2"),
    ([*BEGIN, ASKED | {"state": AHEAD["state"]}], "its commit index is 2"),
    ([*BEGIN, ASKED | {"conf": [["1"], []]}], "its voters is 1, and should be 1, 2, 3"),
    ([*CAMPAIGN, OWN_VOTE], "it left before it was due"),
    ([*CAMPAIGN, READY, OWN_VOTE, ELECTED[1]], "the votes of 1 are no majority of 1, 2, 3"),
    ([*CAMPAIGN, READY, OWN_VOTE, *ANSWERED, ELECTED[0]], "it left before it was due"),
    ([*CAMPAIGN, READY, ANSWERED[2]], "it owes nobody this answer"),
    ([*BEGIN, READY, step("1", "Replicate", FOLLOWER, 1)], "only a leader appends"),
    (
        [*CAMPAIGN, READY, *ANSWERED, VOTED, ELECTED[0], step("2", "InitState", FOLLOWER, 2)],
        "its vote is 0, and should be 1",
    ),
    ([*CAMPAIGN, step("1", "BecomeKing", LEADER, 2)], "there is no such step"),
    ([*CAMPAIGN, CAMPAIGN[-2] | {"msg": ASK | {"term": 3}}], "the term is 3 in the message"),
    ([*LEADS, SENDS | {"msg": SNAPSHOT | {"term": 1}}], "the term is 1 in the message"),
    ([*LEADS, SENDS | {"msg": SNAPSHOT | {"entries": 2}}], "the number of entries is 2"),
]


@pytest.mark.parametrize(("steps", "why"), DEVIATIONS)
def test_a_deviation_is_named_with_its_step(steps: list[Step], why: str) -> None:
    with pytest.raises(Deviation, match=why) as caught:
        follow(steps)

    assert caught.value.number == len(steps)


def test_each_check_objects_to_one_of_the_deviations() -> None:
    file = raft_specification.__file__
    lines_of_checks = {
        node.lineno
        for node in ast.walk(ast.parse(Path(file).read_text()))
        if isinstance(node, ast.Call)
        and ast.unparse(node.func) in {"need", "Refused", "self._check_number"}
    }
    objecting = set()
    for steps, _ in DEVIATIONS:
        with pytest.raises(Deviation) as caught:
            follow(steps)
        frames = traceback.extract_tb(caught.value.__context__.__traceback__)
        objecting |= {frame.lineno for frame in frames if frame.filename == file}

    assert lines_of_checks
    assert lines_of_checks - objecting == set()


def five(steps: list[Step]) -> list[Step]:
    """Return the steps in a cluster of five members."""
    return [{**step, "conf": [["1", "2", "3", "4", "5"], []]} for step in steps]


def asks(candidate: str, *others: str) -> list[Step]:
    """Return the steps by which a member asks others for their votes in term 2."""
    asked = {"type": "MsgVote", "from": candidate, "term": 2, "index": 1, "logTerm": 1}
    return [
        step(candidate, "BecomeCandidate", CANDIDATE, 2, candidate),
        *(
            step(candidate, "SendRequestVoteRequest", CANDIDATE, 2, candidate)
            | {"msg": {**asked, "to": other}}
            for other in others
        ),
        step(
            candidate,
            "SendRequestVoteResponse",
            CANDIDATE,
            2,
            candidate,
            type="MsgVoteResp",
            to=candidate,
        ),
        step(candidate, "Ready", CANDIDATE, 2, candidate),
    ]


@pytest.mark.parametrize("vote", ["0", "3"])
def test_who_knows_the_leader_may_refuse_its_vote_to_a_late_candidate(vote: str) -> None:
    """And may give it, if it has given it to nobody; but it answers what it has done."""
    steps = [step(member, "InitState", FOLLOWER, 1) for member in "12345"]
    steps += [*asks("1", "4", "5"), OWN_VOTE]
    for voter in "45":
        asked = {**ASK, "to": voter}
        granted = {**GRANTED, "from": voter}
        steps += [
            step(voter, "ReceiveRequestVoteRequest", FOLLOWER, 1) | {"msg": asked},
            step(voter, "BecomeFollower", FOLLOWER, 2),
            step(voter, "SendRequestVoteResponse", FOLLOWER, 2, "1") | {"msg": granted},
            step(voter, "Ready", FOLLOWER, 2, "1"),
            step("1", "ReceiveRequestVoteResponse", CANDIDATE, 2, "1") | {"msg": granted},
        ]
    beat = {"type": "MsgHeartbeat", "from": "1", "to": "2", "term": 2, "commit": 0}
    late = {**ASK, "from": "3"}
    steps += [
        step("1", "BecomeLeader", LEADER, 2, "1"),
        step("1", "SendAppendEntriesRequest", LEADER, 2, "1") | {"msg": beat},
        step("1", "Ready", LEADER, 2, "1"),
        *asks("3", "2"),
        step("2", "ReceiveAppendEntriesRequest", FOLLOWER, 1) | {"msg": beat},
        step("2", "BecomeFollower", FOLLOWER, 2),
        step("2", "ReceiveRequestVoteRequest", FOLLOWER, 2) | {"msg": late},
    ]
    refused = vote == "0"
    answer = {"type": "MsgVoteResp", "from": "2", "to": "3", "term": 2}
    said = step("2", "SendRequestVoteResponse", FOLLOWER, 2, vote)

    follow(five([*steps, said | {"msg": {**answer, "reject": refused}}]))
    with pytest.raises(Deviation, match="it owes nobody this answer"):
        follow(five([*steps, said | {"msg": {**answer, "reject": not refused}}]))


def test_a_crash_may_take_back_what_nobody_relies_on() -> None:
    """The vote was written, and did not arrive anywhere."""
    follow([*CAMPAIGN, READY, *ANSWERED, VOTED, step("2", "InitState", FOLLOWER, 1)])


def test_an_untraced_part_of_a_snapshot_is_answered_only_with_the_commit_index() -> None:
    def answer(index: int) -> Step:
        fields: Step = {"type": "MsgAppResp", "to": "1", "index": index}
        return step("2", "SendAppendEntriesResponse", FOLLOWER, 2, "1", **fields)

    follow([*LEADS, answer(1)])
    with pytest.raises(Deviation, match="it owes nobody this answer"):
        follow([*LEADS, answer(2)])
