"""A hunt finds the mistakes that are planted in the guide's Raft over TCP and files."""

import os
import subprocess
import sys

import pytest

from kactors.testing.raft import Kind, Knobs, RaftFault, Schedule, Scope, explain, hunt, run, shrink
from kactors.testing.raft.simulation.world import Conduct
from tests.seeds import usually
from tests.testing.raft.hosted.variants import MEASURED, MISTAKES, load_variant, write_variant

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked"),
]

THREE = Scope(members=(3,), aimed=True)


@pytest.mark.parametrize(
    ("mistake", "first", "rule"),
    [
        pytest.param(
            "no fsync", 0, "no member stops by itself: JSONDecodeError", marks=pytest.mark.nightly
        ),
        ("entries not saved", 7, "an entry that a member has acknowledged"),
        ("second vote", 6, "election safety"),
        pytest.param("vote for an old log", 5, "leader completeness", marks=pytest.mark.nightly),
        ("minority commits", 0, "on a quorum"),
        pytest.param("answer before the commit", 0, "linearizability", marks=pytest.mark.nightly),
        ("false refusal", 7, "refused is never committed"),
        ("local read", 5, "linearizability"),
        ("no step back", 0, "liveness"),
    ],
)
def test_a_hunt_finds_the_mistake(tmp_path, monkeypatch, mistake, first, rule):
    """The schedules before the ``first`` do not show it."""
    raft = load_variant(tmp_path, monkeypatch, MISTAKES[mistake])

    found = hunt(0, range(first, 40), raft, THREE).found

    assert rule in found.violation.invariant


def test_a_rename_without_a_sync_of_the_folder_loses_committed_entries(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["no fsync of the folder"])
    schedules = (Schedule(faults=(RaftFault(Kind.BOUNCE_ALL),), seed=seed) for seed in range(9))

    violation = next(filter(None, (run(schedule, raft).violation for schedule in schedules)))

    assert "an entry that a member has acknowledged" in violation.invariant


def test_the_raft_without_a_mistake_passes_and_answers(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch)

    storms = usually(3, nightly=20)

    result = hunt(0, range(storms), raft, THREE)

    assert result.found is None
    assert result.acknowledged > 4 * storms
    assert result.served > 2 * storms
    assert raft.limits == []


def test_a_forgotten_vote_is_named_before_it_makes_a_second_leader(tmp_path, monkeypatch):
    raft = load_variant(
        tmp_path,
        monkeypatch,
        (
            "self.term, self.voted_for, self.log = saved",
            "self.term, self.voted_for, self.log = 0, None, []",
        ),
    )
    bounce = RaftFault(Kind.BOUNCE_ALL)

    runs = (run(Schedule(Knobs(load_ms=0), (bounce,), seed=seed), raft) for seed in range(9))
    texts = (outcome.violation.text for outcome in runs if outcome.violation)

    assert any(" voted for member " in text and "in term 1" in text for text in texts)


def test_a_confirmed_write_that_is_lost_is_found_without_reads(tmp_path, monkeypatch):
    raft = load_variant(
        tmp_path, monkeypatch, MISTAKES["answer before the commit"], glue="del read"
    )
    lose = RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=4000)

    violation = run(Schedule(faults=(lose,), wind_down_ms=4000), raft).violation

    assert violation.invariant == "a write that was confirmed to its client is not lost"


LEASE = """
import time

async def read(node, key):
    if node.role != "leader" or {clock}() > getattr(node, "lease", 0):
        began, term = {clock}(), node.term
        await node.execute(None)
        node.lease = began + 0.8 * TIMEOUT
    return node.data.get(key)
"""


@pytest.mark.parametrize(("clock", "is_stale"), [("time.time", True), ("time.monotonic", False)])
def test_only_a_lease_on_the_wall_clock_outlives_its_leader(tmp_path, monkeypatch, clock, is_stale):
    raft = load_variant(tmp_path, monkeypatch, glue=LEASE.format(clock=clock))
    faults = (RaftFault(Kind.CLOCK_BACK, span_ms=9000), RaftFault(Kind.ISOLATE, span_ms=5000))
    schedule = Schedule(Knobs(load_ms=100), faults, warm_up_ms=2000, wind_down_ms=4000)

    violation = run(schedule, raft).violation

    assert (violation is not None and "stale read" in violation.text) == is_stale
    assert is_stale or violation is None


def test_a_missing_fsync_shrinks_to_one_fault_and_shows_the_traceback(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["no fsync"])
    faults = (
        RaftFault(Kind.ISOLATE, span_ms=300),
        RaftFault(Kind.BOUNCE_ALL),
        RaftFault(Kind.PAUSE),
    )

    smallest = shrink(Schedule(faults=faults, warm_up_ms=1500), raft, runs=8, scope=THREE)
    text = str(explain(smallest, raft, pages=tmp_path))

    assert [fault.kind for fault in smallest.faults] == [Kind.BOUNCE_ALL]
    assert "saved = json.loads(self.file.read_text())" in text
    assert "method='append' term=1" in text


def test_a_failure_repeats_in_another_process_although_the_raft_iterates_over_a_set(tmp_path):
    """The order of the set decides when the members start, and so the times of all events."""
    pause = "[*{str(number) for number in range(999)}].index('0') / 10_000"
    unordered = ("await node.start()", f"await asyncio.sleep({pause})\n    await node.start()")
    name = write_variant(tmp_path, MISTAKES["minority commits"], unordered, glue=MEASURED)

    def kactors(*arguments):
        return subprocess.run(
            [sys.executable, "-m", "kactors", *arguments], cwd=tmp_path, text=True, check=False,
            capture_output=True, env=os.environ | {"PYTHONHASHSEED": "random"},
        )  # fmt: skip

    hunted = kactors(
        "raft", "hunt", "--implementation", name, "--members", "3", "--no-shrink", "-j1"
    )
    replayed = kactors("replay", str(next(tmp_path.rglob("variant_*.json"))))

    assert (hunted.returncode, replayed.returncode) == (1, 1)
    assert "term in term" in hunted.stderr
    assert hunted.stdout.split("Again:")[0].count("\n") > 30
    events = [
        text.split("The last events:")[1].split("\n\n")[0]
        for text in (hunted.stdout, replayed.stdout)
    ]
    assert events[0] == events[1]


@pytest.mark.objects(Conduct.KEEPS_COMMITTED)
def test_a_log_that_begins_again_with_its_first_index_was_not_compacted(tmp_path, monkeypatch):
    place = "self.heard.set()\n        if start >"
    mistake = f"if start == 14 and self.commit_index > 12: self.log = []\n        {place}"
    glue = "STATE = {'log': lambda node: [*enumerate(node.log)]}"
    raft = load_variant(tmp_path, monkeypatch, (place, mistake), glue=glue)

    assert "a committed entry stays" in run(Schedule(warm_up_ms=3000), raft).violation.invariant


def test_a_leader_cannot_compact_entries_that_are_not_committed(tmp_path, monkeypatch):
    glue = """
def log(node):
    is_emptied = node.role == "leader" and len(node.log) > node.commit_index + 1 > 10
    return [] if is_emptied else [*enumerate(node.log)]

STATE = {"log": log}
"""
    raft = load_variant(tmp_path, monkeypatch, glue=glue)
    faults = (RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=2000),)

    violation = run(Schedule(faults=faults, warm_up_ms=3000), raft).violation

    assert "leader append-only" in violation.invariant
