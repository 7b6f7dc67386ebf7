"""The states and the moments that follow from a few views of members."""

from unittest.mock import call

import pytest

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft import Capability, Moment
from kactors.testing.raft.checks.coverage import Circumstance, Coverage, possible_states

FOLLOWER = MemberView(Role.FOLLOWER, 1, None, 3, 1, 5, 1, (1, 2, 3))
LEADER = FOLLOWER._replace(role=Role.LEADER, commit_index=9, first_index=10, last_index=9)


def follower(**changes):
    return call.stepped(1, FOLLOWER._replace(**changes))


def leader(**changes):
    return call.stepped(2, LEADER._replace(**changes))


def play(story, awaited=None):
    """Return the coverage of a story about follower 1 and leader 2."""
    coverage = Coverage()
    coverage.stepped(1, FOLLOWER)
    coverage.stepped(2, LEADER)
    coverage.states.clear()
    coverage.awaited = awaited
    for name, arguments, _ in story:
        getattr(coverage.snapshots if name == "took" else coverage, name)(*arguments)
    return coverage


@pytest.mark.parametrize(
    ("story", "states"),
    [
        ([follower(last_index=6)], set()),
        ([follower(role=Role.CANDIDATE)], {"candidate, voter, in the latest term"}),
        ([follower(outgoing=(1, 2))], {"follower, voter of both halves, in the latest term"}),
        ([follower(outgoing=(2,))], {"follower, incoming voter, in the latest term"}),
        ([follower(voters=(2,), outgoing=(1,))], {"follower, outgoing voter, in the latest term"}),
        ([follower(voters=(2,), learners=(1,))], {"follower, learner, in the latest term"}),
        ([follower(voters=(2,))], {"follower, not a member, in the latest term"}),
        (
            [follower(term=2)],
            {"follower, voter, in the latest term", "leader, voter, one term behind"},
        ),
        ([call.stopped(2), follower(term=2)], {"follower, voter, in the latest term"}),
    ],
)
def test_a_state_is_a_role_a_place_and_a_distance_from_the_latest_term(story, states):
    assert play(story).states.keys() == states


@pytest.mark.parametrize(
    ("step", "moments"),
    [
        (follower(role=Role.CANDIDATE, term=2, vote=1), {Moment.CAMPAIGN}),
        (follower(role=Role.LEADER), {Moment.ELECTION}),
        (follower(vote=2), {Moment.VOTE}),
        (follower(commit_index=4), set()),
        (leader(commit_index=10), {Moment.COMMIT}),
        (leader(last_index=10), set()),
        (follower(learners=(4,)), {Moment.CONFIGURATION}),
    ],
)
def test_a_step_is_the_moment_of_what_it_changes(step, moments):
    others = set(Moment) - {Moment.NEW_STATE}

    assert {moment for moment in others if not play([step], moment).is_waiting} == moments


EMPTY = {"commit_index": 9, "first_index": 10, "last_index": 9}
PART = call.snapshot_part(1, 2, 9, FOLLOWER)
INSTALLED = [PART, follower(**EMPTY)]
RESTART = call.note(1, FOLLOWER, Circumstance.RESTARTED)
ELECTED = [*INSTALLED, follower(role=Role.LEADER, **EMPTY)]


def late(index, **changes):
    return [follower(**changes), call.snapshot_part(1, 2, index, FOLLOWER._replace(**changes))]


@pytest.mark.parametrize(
    ("story", "states"),
    [
        ([PART], []),
        ([RESTART], []),
        ([PART, RESTART], ["in transfer, receiver restarted"]),
        ([PART, leader(learners=(4,))], ["in transfer, members changed"]),
        ([PART, leader(last_index=10), follower(learners=(4,))], []),
        (
            [PART, follower(last_index=6), follower(role=Role.LEADER)],
            ["in transfer, leader elected"],
        ),
        ([PART, follower(commit_index=4), call.stopped(2)], []),
        ([call.took(2, 9), PART, call.took(2, 9)], []),
        ([call.took(2, 9), PART, call.took(2, 10)], ["in transfer, sender took another"]),
        ([call.received(1, 2, ("snapshot",)), call.stopped(2)], ["in transfer, sender stopped"]),
        ([follower(commit_index=9), call.received(1, 2, ("snapshot",)), call.stopped(2)], []),
        (late(3), ["not needed, entries committed"]),
        (late(2, first_index=3), ["not needed, entries committed"]),
        (late(1, first_index=3), ["not needed, newer one present"]),
        (
            [call.snapshot_part(1, 2, 4, FOLLOWER._replace(commit_index=4))],
            ["not needed, entries present"],
        ),
        ([*INSTALLED, follower(vote=2, **EMPTY)], ["installed, then voted"]),
        ([*INSTALLED, follower(**EMPTY | {"last_index": 10}), follower(vote=2, **EMPTY)], []),
        ([*INSTALLED, RESTART, follower(vote=2, **EMPTY)], []),
        (
            [*INSTALLED, follower(first_index=21, last_index=20)],
            ["installed, then installed another"],
        ),
        (
            [*ELECTED, call.stepped(3, FOLLOWER), call.snapshot_part(3, 1, 9, FOLLOWER)],
            ["installed, then elected", "installed, then elected and sent it"],
        ),
        (
            [follower(last_index=9), *INSTALLED, follower(vote=2, **EMPTY)],
            ["installed, then voted", "installed over conflicting entries, then voted"],
        ),
        (
            [
                follower(**EMPTY | {"last_index": 10}),
                follower(vote=2, **EMPTY | {"last_index": 10}),
            ],
            [],
        ),
        ([call.took(1, 9), follower(**EMPTY), follower(vote=2, **EMPTY)], ["taken, then voted"]),
        (
            [call.took(1, 9), call.stopped(1), follower(), *INSTALLED, follower(vote=2, **EMPTY)],
            ["installed, then voted"],
        ),
    ],
)
def test_a_snapshot_is_noted_with_what_happens_around_it(story, states):
    noted = {state for state in play(story).states if state.startswith("snapshot")}

    assert noted == {f"snapshot {state}" for state in states}


def test_a_transfer_without_known_messages_is_ascribed_to_the_leader():
    assert "leader, voter, transferring a snapshot" in play([follower(**EMPTY)]).states


@pytest.mark.parametrize("capabilities", [(), (Capability.MEMBERSHIP,)])
def test_only_changes_of_the_members_make_learners_possible(capabilities):
    states = possible_states(frozenset(capabilities))

    assert ("follower, learner, restarted" in states) == bool(capabilities)
