"""Some runs end with a time without requests, in which a leader has to keep its office."""

import pytest

from kactors.testing.raft import Calm, Kind, Knobs, RaftFault, Schedule, Target, nth_schedule, run
from kactors.testing.raft.checks.recovery_phase import Goal
from kactors.testing.raft.source import RaftSource
from kactors.testing.raft.subject import AIMED
from tests.seeds import usually
from tests.testing.raft.hosted.variants import STYLES, load_variant

pytestmark = pytest.mark.slow

_MISSED_WRITES = RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, span_ms=200), RaftFault(Kind.BURST)
QUIET = Schedule(Knobs(load_ms=0), _MISSED_WRITES, Calm.QUIET, wind_down_ms=0)

_TIMED_OUT = "            except TimeoutError:\n"
_IGNORES_HEARTBEATS = ("self.heard.set()\n        if start", "if start")
_CALL = "            fits = await self.call(\n"
#: After a call without an answer, the leader sends only heartbeats until its log grows.
_NO_RETRIES = (
    ("start = len(self.log) - 1", "start, lost = len(self.log) - 1, 0"),
    (_CALL, "            entries = [] if lost == len(self.log) else entries\n" + _CALL),
    ("if fits:", "if fits is None: lost = len(self.log)\n            if fits:"),
)
#: The leader appends the first entry of its term a little after its election, which is correct.
_LATE_ENTRY = (
    ("self.add(None)\n", "self.spawn(self.open_term(term))\n"),
    ("start = len(self.log) - 1", "start = len(self.log)"),
    (
        "    def vote(",
        (
            "    async def open_term(self, term):\n"
            "        await asyncio.sleep(TIMEOUT)\n"
            "        if self.term == term: self.add(None)\n\n"
            "    def vote("
        ),
    ),
)
_SENDS_ONLY_WRITES = (
    _CALL,
    "            entries = entries if any(one['command'] for one in entries) else []\n" + _CALL,
)
_NO_SECOND_ELECTION = (" or last < self.last()", " or self.log")
#: Only the roles and the terms show whether the cluster works.
_WITHOUT_COMMITS = """
STATE = {"log": None, "commit_index": None}
del read

async def submit(node, key, value):
    await node.put(key, value)
"""
#: The third member is in a later term for good. It never campaigns, and follows any leader.
_LONE_TERM = """
def term(node):
    return node.term + 100 * (node.number == 3)

STATE = globals().get("STATE", {}) | {"term": term}
"""
_THIRD_ONLY_FOLLOWS = (
    ("await node.start()", "node.number = address.number\n    await node.start()"),
    (_TIMED_OUT, _TIMED_OUT + "                if self.number == 3: continue\n"),
)


def after(*faults, calm=Calm.QUIET):
    """Return a schedule without clients whose last fault lasts until the liveness check."""
    return Schedule(Knobs(load_ms=0), faults, calm, wind_down_ms=0)


def isolation(target):
    """Return faults that keep a member isolated until elections have begun."""
    return RaftFault(Kind.ISOLATE, target, span_ms=60_000), RaftFault(Kind.DROP, after_ms=4000)


@pytest.mark.parametrize(
    "glue",
    [
        "",
        pytest.param("STATE = {'term': None}", marks=pytest.mark.nightly),
        pytest.param("STATE = {'role': None}", marks=pytest.mark.nightly),
    ],
)
def test_a_follower_that_campaigns_although_it_hears_its_leader_is_found(
    tmp_path, monkeypatch, glue
):
    raft = load_variant(tmp_path, monkeypatch, _IGNORES_HEARTBEATS, glue=glue)

    assert run(raft.fit(QUIET), raft).violation.invariant == Goal.RESTS


def test_a_member_with_other_entries_lacks_the_leaders_last_one(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, *_NO_RETRIES)
    isolate, wait = isolation(Target.LEADER)

    violation = run(raft.fit(after(isolate, RaftFault(Kind.BURST), wait)), raft).violation

    assert "did not get the last entry" in violation.text


def test_an_entry_that_a_leader_appends_after_its_election_has_to_arrive(tmp_path, monkeypatch):
    correct = load_variant(tmp_path, monkeypatch, *_LATE_ENTRY)
    lazy = load_variant(tmp_path, monkeypatch, *_LATE_ENTRY, _SENDS_ONLY_WRITES, glue="del read")
    schedule = after(RaftFault(Kind.BOUNCE_ALL))

    assert run(correct.fit(schedule), correct).violation is None
    assert "did not get the last entry" in run(lazy.fit(schedule), lazy).violation.text


def test_a_time_without_a_leader_is_no_rest(tmp_path, monkeypatch):
    """After its first write, a leader resigns once it is idle, and nobody campaigns any more."""
    written = "any(entry['command'] for entry in self.log)"
    resigns = (
        _TIMED_OUT,
        f"{_TIMED_OUT}                if {written}: self.role = 'follower'; continue\n",
    )
    is_busy = ("for news in", "self.heard.set()\n        for news in")
    raft = load_variant(tmp_path, monkeypatch, resigns, is_busy)

    assert run(raft.fit(after()), raft).violation.invariant == Goal.RESTS


@pytest.mark.parametrize(
    "target", [Target.LEADER, pytest.param(Target.MOST_BEHIND, marks=pytest.mark.nightly)]
)
def test_a_leader_that_is_about_to_step_down_does_not_serve(tmp_path, monkeypatch, target):
    raft = load_variant(tmp_path, monkeypatch, _NO_SECOND_ELECTION, glue=_WITHOUT_COMMITS)

    violation = run(raft.fit(after(*isolation(target), calm=Calm.ALL)), raft).violation

    assert violation.invariant == Goal.SERVES


@pytest.mark.parametrize("calm", [pytest.param(Calm.ALL, marks=pytest.mark.nightly), Calm.QUIET])
def test_a_leader_whose_term_a_majority_has_left_does_not_serve(tmp_path, monkeypatch, calm):
    stays = ("if term > self.term:", 'if term > self.term and self.role != "leader":')
    raft = load_variant(tmp_path, monkeypatch, _NO_SECOND_ELECTION, stays, glue=_WITHOUT_COMMITS)

    violation = run(raft.fit(after(*isolation(Target.LEADER), calm=calm)), raft).violation

    assert violation.invariant == Goal.SERVES


@pytest.mark.parametrize("glue", ["", _WITHOUT_COMMITS], ids=["with commits", "without commits"])
def test_a_single_member_may_stay_in_a_later_term(tmp_path, monkeypatch, glue):
    raft = load_variant(tmp_path, monkeypatch, *_THIRD_ONLY_FOLLOWS, glue=glue + _LONE_TERM)

    outcome = run(raft.fit(QUIET), raft)

    assert (outcome.violation, outcome.unfinished) == (None, "")


@pytest.mark.parametrize("part", ["role", "term", "log"])
def test_a_correct_raft_passes_if_a_part_of_its_state_is_not_observed(tmp_path, monkeypatch, part):
    raft = load_variant(tmp_path, monkeypatch, glue=f"STATE = {{{part!r}: None}}")

    outcome = run(raft.fit(after(*isolation(Target.LEADER))), raft)

    assert (outcome.violation, outcome.unfinished) == (None, "")
    assert any("that idle leaders repeat entries" in limit for limit in outcome.limits)


@pytest.mark.parametrize("style", usually(["rpc", "threads and UDP", "compaction"], nightly=STYLES))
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
