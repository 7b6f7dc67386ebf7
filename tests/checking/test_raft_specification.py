"""Steps that etcd/raft's specification allows, and steps that it does not."""

from typing import Any

import pytest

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


@pytest.mark.parametrize(
    ("steps", "why"),
    [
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
    ],
)  # fmt: skip
def test_a_deviation_is_named_with_its_step(steps: list[Step], why: str) -> None:
    with pytest.raises(Deviation, match=why) as caught:
        follow(steps)

    assert caught.value.number == len(steps)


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
