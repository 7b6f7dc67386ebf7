"""The first runs find the state of Rafts with common habits, and end soon if they find none."""

import logging
from collections import UserList
from collections.abc import Sequence

import attrs
import pytest

from kactors.testing.raft import Calm, Kind, Knobs, RaftFault, Schedule, run
from kactors.testing.raft.adapters.load import NoImplementation
from kactors.testing.raft.hosted.state import LogShape, entries_of
from kactors.testing.raft.hosted.world import HostedWorld
from tests.testing.raft.hosted.variants import load_variant

pytestmark = pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked")

CALM = Schedule(Knobs(members=3), calm=Calm.NONE, warm_up_ms=2000)
STARTED = "    await node.start()\n"


def beside(line):
    """Return the replacement by which each member runs a line in a thread."""
    thread = f"    __import__('threading').Thread(target=lambda: {line}).start()\n"
    return STARTED, STARTED + thread


@pytest.fixture
def worlds(monkeypatch):
    """Return the list of the worlds that are closed."""
    closed, close = [], HostedWorld.close
    monkeypatch.setattr(HostedWorld, "close", lambda world: closed.append(world) or close(world))
    return closed


@pytest.mark.slow
def test_members_have_a_terminal_at_which_nobody_types(tmp_path, monkeypatch):
    glue = """
import click, logging, select, sys
sys.stdout.reconfigure(encoding="utf-8")
click.echo("Flask's banner")
logging.disable(logging.INFO)
"""
    readers = beside("input('> ') + 1"), beside("select.select([sys.stdin], [], []) + 1")

    outcome = run(CALM, load_variant(tmp_path, monkeypatch, *readers, glue=glue))

    assert (outcome.violation, outcome.limits) == (None, ())
    assert not logging.root.manager.disable


@pytest.mark.slow
def test_a_thread_that_waits_for_a_deadline_has_passed_it(tmp_path, monkeypatch):
    glue = """
import select, time
def wait():
    deadline = time.monotonic() + 0.5
    select.select([], [], [], 0.5)
    assert time.monotonic() > deadline + 1e-7
"""
    assert run(CALM, load_variant(tmp_path, monkeypatch, beside("wait()"), glue=glue)).limits == ()


@pytest.mark.slow
def test_the_state_may_be_in_global_variables(tmp_path, monkeypatch):
    glue = """
import sys
LEADER, module = "leader", sys.modules[__name__]
Node.__setattr__ = lambda _, name, value: setattr(module, name, value)
Node.__getattr__ = lambda _, name: getattr(module, name)
"""
    returned = (
        "    return node\n",
        "    module.put = node.put\n    module.get = node.get\n    return module\n",
    )

    raft = load_variant(tmp_path, monkeypatch, returned, glue=glue)

    assert (raft.layout.paths["role"], raft.unobserved) == (("role",), [])
    assert run(CALM, raft).acknowledged > 0


@pytest.mark.slow
def test_a_copy_of_the_term_that_lags_behind_is_not_chosen(tmp_path, monkeypatch):
    appending = "    def append(self, start, before, entries, commit):\n"
    by_followers = appending, f"{appending}        self.current_term = self.term\n"
    at_first = STARTED, f"    node.current_term = 0\n{STARTED}"

    raft = load_variant(tmp_path, monkeypatch, by_followers, at_first)

    assert raft.layout.paths["term"] == ("term",)


@pytest.mark.slow
def test_the_log_beside_the_commit_index_goes_before_a_nearer_copy(tmp_path, monkeypatch):
    wrapper = "SimpleNamespace(core=node, cached_entries=node.log, put=node.put, get=node.get)"
    returned = "    return node\n", f"    return {wrapper}\n"

    raft = load_variant(tmp_path, monkeypatch, returned, glue="from types import SimpleNamespace")

    assert raft.layout.paths["log"] == ("core", "log")
    assert "not taken for the log: cached_entries" in raft.summary


def test_an_entry_may_have_its_dictionary_in_a_slot_as_in_pydantic():
    entry = type("Entry", (), {"__slots__": ("__dict__",)})()
    entry.term, entry.command = 1, "cmd000001"

    assert LogShape.of([[entry]], 1).term == ("term",)


@pytest.mark.parametrize(("entry", "place"), [("SET r1 {} 2", -1), ("2,SET r1 {}", 0)])
def test_the_term_of_an_entry_may_be_a_word_of_its_text(entry, place):
    log = [entry.format(f"cmd00000{number}") for number in range(3)]

    assert LogShape.of([log], 2).term == (place,)


def test_the_term_of_an_entry_is_not_that_of_the_entry_before():
    log = [{"prev_term": 1, "term": 1, "command": "cmd000001"}]

    assert LogShape.of([log], 1).term == ("term",)


@pytest.mark.slow
def test_a_log_may_be_compacted_during_the_calibration(tmp_path, monkeypatch):
    glue = "STATE = {'log': lambda node: [*enumerate(node.log)][max(0, node.commit_index - 3) :]}"

    outcome = run(CALM, load_variant(tmp_path, monkeypatch, glue=glue))

    assert (outcome.violation, outcome.limits) == (None, ())


@pytest.mark.slow
def test_a_new_log_may_have_several_entries_that_are_not_committed(tmp_path, monkeypatch):
    initial = "(0, None, [])", "(0, None, [{'term': 0, 'command': None}] * 3)"

    assert run(CALM, load_variant(tmp_path, monkeypatch, initial)).violation is None


@pytest.mark.slow
def test_the_summary_names_the_guesses_about_entries_and_snapshots(tmp_path, monkeypatch):
    glue = "STATE = {'log': lambda node: [*enumerate(node.log)]}"

    raft = load_variant(
        tmp_path, monkeypatch, (STARTED, f"{STARTED}    node.snapshot = 0\n"), glue=glue
    )

    assert (
        "compaction in snapshot, an entry's term in 1.term, an entry's index in 0" in raft.summary
    )


@pytest.mark.slow
def test_the_vote_of_a_member_that_starts_after_the_election_is_a_real_one(tmp_path, monkeypatch):
    waits = STARTED, f"{STARTED}    while not node.commit_index: await asyncio.sleep(0.05)\n"

    assert load_variant(tmp_path, monkeypatch, waits).layout.no_vote is None


@pytest.mark.slow
def test_commits_count_for_a_raft_that_answers_reads_but_no_writes(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, ("value)\n    return True", "value)"))

    assert run(CALM, raft).acknowledged > 0


@pytest.mark.slow
def test_a_member_may_run_a_script_with_a_loop(tmp_path, monkeypatch):
    (tmp_path / "script.py").write_text("while True: break")

    raft = load_variant(tmp_path, monkeypatch, glue="import runpy\nrunpy.run_module('script')")

    assert raft.limits == []


@pytest.mark.slow
def test_a_raft_that_takes_no_command_is_given_up_soon_and_still_timed(
    tmp_path, monkeypatch, worlds
):
    glue = "async def submit(node, key, value): pass"

    raft = load_variant(tmp_path, monkeypatch, glue=glue, measures=True)

    assert "No command was replicated" in raft.summary
    assert "guessed" not in raft.summary
    assert max(world.now_ns for world in worlds) < 30e9


@pytest.mark.slow
def test_members_that_only_poll_are_given_up_after_few_steps(tmp_path, monkeypatch, worlds):
    glue = "import time\ndef poll():\n    while True: time.sleep(0.05)\nread = None"

    load_variant(tmp_path, monkeypatch, beside("poll()"), (STARTED, ""), glue=glue)

    assert worlds[-1].now_ns > 300e9
    assert worlds[-1].steps < 5 * 300 / 0.05 / 3


@pytest.mark.slow
def test_members_that_wait_for_further_ones_are_surveyed_as_five(tmp_path, monkeypatch):
    only_five = STARTED, f"    if len(peers) == 4:\n    {STARTED}"

    raft = load_variant(tmp_path, monkeypatch, only_five, glue="read = None")

    assert "may need five" in raft.summary
    assert raft.start_ms


@pytest.mark.slow
def test_the_failures_of_a_cluster_that_is_too_small_are_not_held_against_five(
    tmp_path, monkeypatch
):
    needs_five = "self.votes = 0\n", "self.votes = 0 if len(self.peers) == 4 else os._exit(1)\n"

    raft = load_variant(tmp_path, monkeypatch, needs_five)

    assert "may need five" in raft.summary
    assert raft.violations == []


@pytest.mark.slow
def test_trio_is_refused_by_name(tmp_path, monkeypatch):
    with pytest.raises(NoImplementation, match="its loop is not simulated"):
        load_variant(tmp_path, monkeypatch, glue="import trio\ntrio.run(trio.sleep, 1)")


@pytest.mark.parametrize("base", [UserList, Sequence, object])
@pytest.mark.parametrize("entries", ["", "a", "ab", "aba"])
def test_a_log_class_may_count_from_one(base, entries):
    class Log(base):
        def __init__(self):
            self.data = list(entries)

        def __len__(self):
            return len(self.data)

        def __getitem__(self, number):
            return self.data[number - 1]

    assert entries_of(Log()) == list(entries)


@pytest.mark.slow
@pytest.mark.parametrize(("glue", "path"), [("", ("office",)), ("STATE = {'role': None}", None)])
def test_a_role_is_found_by_its_values_unless_they_are_fixed(tmp_path, monkeypatch, glue, path):
    fixed = "    node.A, node.b = 'leader', 'leader' if address.number == 2 else 'follower'\n"
    changes = (".role", ".office"), (STARTED, fixed + STARTED)

    raft = load_variant(tmp_path, monkeypatch, *changes, glue=glue)

    assert raft.layout.paths.get("role") == path
    assert run(CALM, raft).violation is None


@pytest.mark.slow
def test_a_commit_index_may_be_an_integer_of_another_class(tmp_path, monkeypatch):
    glue = """
import numbers
@numbers.Integral.register
class Number:
    def __init__(self, value): self.value = value
    def __int__(self): return self.value
STATE = {"commit_index": lambda node: Number(node.commit_index)}
"""
    outcome = run(CALM, load_variant(tmp_path, monkeypatch, glue=glue))

    assert (outcome.violation, outcome.limits) == (None, ())


@pytest.mark.slow
def test_a_disconnection_that_outlasts_its_run_is_effective(tmp_path, monkeypatch):
    schedule = attrs.evolve(CALM, faults=(RaftFault(Kind.ISOLATE, span_ms=9000),), wind_down_ms=500)

    assert run(schedule, load_variant(tmp_path, monkeypatch)).tally.counts[Kind.ISOLATE].felt == 1
