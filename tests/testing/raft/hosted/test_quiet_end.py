"""Some runs end with a time without requests, in which a leader has to keep its office."""

import pytest

from kactors.testing.raft import Calm, Fault, Kind, Knobs, Schedule, Target, nth_schedule, run
from kactors.testing.raft.checks.recovery_phase import Goal
from kactors.testing.raft.source import RaftSource
from kactors.testing.raft.subject import AIMED
from tests.testing.raft.hosted.variants import STYLES, load_variant

pytestmark = pytest.mark.slow

_MISSED_WRITES = Fault(Kind.ISOLATE, Target.MOST_BEHIND, span_ms=200), Fault(Kind.BURST)
QUIET = Schedule(Knobs(load_ms=0), _MISSED_WRITES, Calm.QUIET, wind_down_ms=0)


def test_a_follower_that_campaigns_although_it_hears_its_leader_is_found(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, ("self.heard.set()\n        if start", "if start"))

    assert run(raft.fit(QUIET), raft).violation.invariant == Goal.RESTS


@pytest.mark.parametrize("style", STYLES)
def test_a_correct_raft_replicates_and_rests(tmp_path, monkeypatch, style):
    glue, *replacements = STYLES[style]
    raft = load_variant(tmp_path, monkeypatch, *replacements, glue=glue)

    outcome = run(raft.fit(QUIET), raft)

    assert (outcome.violation, outcome.unfinished) == (None, "")


def test_only_every_sixth_run_of_a_hunt_is_a_random_storm(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch)
    source = RaftSource(raft.name, AIMED)

    storms = [n for n in range(13) if nth_schedule(0, n, raft, AIMED) == nth_schedule(0, n, raft)]

    assert storms == [0, 6, 12]
    assert storms == [n for n in range(13) if "--aimed" not in source.command_of(0, n)]
