"""A hint blames only what the record of a run shows."""

from types import SimpleNamespace

import pytest

from kactors.testing.raft import MemberView, Role, Schedule
from kactors.testing.raft.report.diagnosis import hint
from kactors.testing.raft.simulation.recorder import Recorder


@pytest.mark.parametrize(
    ("role", "part", "blame"),
    [(Role.LEADER, "log", "log does not grow"), (Role.FOLLOWER, "role", "No leader was ever")],
)
def test_a_part_that_is_not_observed_is_not_blamed(role, part, blame):
    recorder = Recorder()
    recorder.sent(0, 1, 2, 1, "message")
    recorder.viewed(0, 1, MemberView(role, 1, 1, 0, 1, 0, 0, (1, 2, 3)))

    def hint_without(*unobserved):
        return hint(recorder, Schedule(), SimpleNamespace(unobserved=unobserved), is_stuck=True)

    assert blame in hint_without()
    assert hint_without(part) == ""
