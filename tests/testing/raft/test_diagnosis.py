"""A hint blames only what the record of a run shows."""

from types import SimpleNamespace

import pytest

from kactors.testing.raft import Knobs, MemberView, Role, Schedule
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


def test_a_latency_that_is_only_scaled_to_a_long_timeout_does_not_prevent_a_hint():
    scaled = Schedule(Knobs(latency_ms=5))
    tested = SimpleNamespace(fit=lambda _: scaled)

    assert "No member has sent a message" in hint(Recorder(), scaled, tested, is_stuck=True)


def test_a_program_is_not_blamed_for_its_state_before_it_has_read_its_files():
    recorder, view = Recorder(), MemberView(Role.FOLLOWER, 1, None, 0, 1, 0, 0, (1, 2, 3))
    recorder.viewed(0, 1, view)
    recorder.event(1, 1, "stop", "")
    recorder.viewed(2, 1, view._replace(term=0))

    def hint_for(**attributes):
        return hint(recorder, Schedule(), SimpleNamespace(**attributes), is_stuck=False)

    assert "it was not saved" in hint_for()
    assert hint_for(world_class=object) == ""
