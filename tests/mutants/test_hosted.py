"""The mutants in a server with its own sockets and files: their lots, and a few short hunts."""

import pytest

from kactors.testing.mutants.corpus import load_corpus
from kactors.testing.mutants.grading import hunt_mutant
from kactors.testing.mutants.mutant import Edit, edited
from kactors.testing.raft import Calm, Kind, Knobs, RaftFault, Schedule, Scope, Target, hunt, run
from kactors.testing.raft.adapters.load import load_implementation
from tests.mutants.hosted import lots
from tests.mutants.hosted.subject import SERVER, UncalibratedRaft
from tests.seeds import usually

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked"),
]

_REPLICATION = "kactors.raft.replication"
_NO_RETRIES = Edit(_REPLICATION, "on_heartbeat_reply", "progress.paused = False", "pass")


def test_the_lot_gives_two_sets_of_twenty_that_share_no_mutant():
    blind, working = (
        {mutant.name for mutant in load_corpus(f"tests.mutants.hosted.{name}").mutants}
        for name in ("blind", "working")
    )

    assert (len(blind), len(working), len(blind | working)) == (20, 20, 40)
    # A further one may push a mutant out of a set, and so outdate the results.
    assert len(lots.APPLICABLE) == 53


@pytest.mark.parametrize(
    ("name", "rule"),
    [
        ("half-is-a-majority", "quorum"),
        pytest.param("term-forgotten-at-restart", "durability", marks=pytest.mark.nightly),
    ],
)
def test_the_first_checks_find_a_mutant(name, rule):
    mutant = load_corpus("tests.mutants.hosted.working").named(name)

    result = next(hunt_mutant(mutant, UncalibratedRaft(), 0, 120, shrinks=False, runs_max=4))

    assert rule in result.found.invariant


#: For some mutants, a schedule that holds answers back, and the rule that they then break.
LATE_ANSWERS = {
    "old-acknowledgements-counted": (41, "on a quorum"),
    "read-joins-a-round-under-way": (26, "linearizability"),
    "read-before-the-term-is-committed": (4, "linearizability"),
    "read-confirmed-by-an-earlier-round": (202, "linearizability"),
    "refusal-confirms-a-round": (215, "linearizability"),
}


@pytest.mark.parametrize("name", usually(list(LATE_ANSWERS)[:2], nightly=LATE_ANSWERS))
def test_late_answers_reveal_a_mutant(name):
    number, rule = LATE_ANSWERS[name]
    server = load_implementation(SERVER)

    with load_corpus("tests.mutants.hosted.working").named(name).apply():
        found = hunt(0, [number], server, Scope(aimed=True)).found

    assert rule in found.violation.invariant


#: Mistakes that the paper warns of, each with a change of leaders that shows it, and the rule.
SUCCESSIONS = {
    "copies of an old entry are counted": (
        Edit(_REPLICATION, "is_committable", "raft.log.term(index) == raft.term", "True"),
        4,
        "leader completeness",
    ),
    "a vote is sent before it is saved": (
        Edit("kactors.raft.election", "answer_vote", "raft.promise(", "raft.send("),
        116,
        "a vote that a member has sent",
    ),
    "a leader counts its unsaved entries": (
        Edit(
            _REPLICATION,
            "replicated_index",
            "return 0 if",
            "return raft.log.last_index if voter == raft.member else 0 if",
        ),
        153,
        "an entry that a member has acknowledged",
    ),
}


@pytest.mark.parametrize("mistake", usually(list(SUCCESSIONS)[:1], nightly=SUCCESSIONS))
def test_a_change_of_leaders_reveals_a_mistake(mistake):
    edit, number, rule = SUCCESSIONS[mistake]
    server = load_implementation(SERVER)

    with edited(edit)():
        found = hunt(0, [number], server, Scope(aimed=True)).found

    assert rule in found.violation.invariant


@pytest.mark.nightly
def test_a_leader_that_repeats_lost_entries_only_with_the_next_write_fails_a_quiet_end():
    server = load_implementation(SERVER)
    lose = RaftFault(Kind.ISOLATE, Target.MOST_BEHIND, span_ms=200), RaftFault(Kind.BURST)
    schedule = Schedule(Knobs(load_ms=0), lose, Calm.QUIET)

    with edited(_NO_RETRIES)():
        violation = run(schedule, server).violation

    assert "without a further write" in violation.text.lower()
    assert run(schedule, server).violation is None


@pytest.mark.parametrize("number", [861, pytest.param(1907, marks=pytest.mark.nightly)])
def test_a_quiet_end_checks_the_successor_of_a_leader_that_is_about_to_step_down(number):
    server = load_implementation(SERVER)

    with edited(_NO_RETRIES)():
        found = hunt(0, [number], server, Scope(aimed=True)).found

    assert "without a further write" in found.violation.text.lower()
    assert hunt(0, [number], server, Scope(aimed=True)).found is None


def test_a_storm_of_datagrams_leaves_a_run_enough_steps_for_its_verdict():
    server = load_implementation(SERVER)
    fail = RaftFault(Kind.PROPOSE_AND_ISOLATE, span_ms=3000), RaftFault(Kind.ISOLATE, after_ms=3000)
    schedule = server.fit(Schedule(Knobs(load_ms=0), (*fail, RaftFault(Kind.BOUNCE_ALL))))

    with load_corpus("tests.mutants.hosted.working").named("probe-stays-where-it-is").apply():
        outcome = run(schedule, server)

    assert not outcome.unfinished
    assert "liveness" in outcome.violation.invariant


def test_the_server_without_a_mutant_passes_and_answers():
    numbers = [*range(usually(4, nightly=60)), *(number for number, _ in LATE_ANSWERS.values())]
    numbers += (number for _, number, _ in SUCCESSIONS.values())

    result = hunt(0, numbers, load_implementation(SERVER), Scope(aimed=True))

    assert result.found is None
    assert result.acknowledged > 2 * len(numbers)
    assert result.served > len(numbers)


def test_the_server_needs_no_snapshot_after_a_refusal_from_an_earlier_term():
    assert hunt(0, [406], load_implementation(SERVER)).found is None
