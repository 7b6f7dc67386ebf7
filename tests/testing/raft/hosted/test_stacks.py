"""A member that dies shows its traceback, and one that blocks or spins shows its line."""

import html

import pytest

from kactors.testing.raft import Calm, Inconclusive, Schedule, explain, survives
from kactors.testing.raft.adapters.load import NoImplementation
from kactors.testing.raft.checks.adapter_check import first_checks
from kactors.testing.raft.hosted.world import HostedWorld, reason_of
from tests.testing.raft.hosted.test_causes import place
from tests.testing.raft.hosted.variants import MISTAKES, NO_FAILOVER, load_variant

pytestmark = [
    pytest.mark.slow,
    pytest.mark.filterwarnings("ignore::kactors.testing.raft.NotChecked"),
]

_HELPERS = """
import threading

def caller(error):
    fail(error)

def fail(error):
    raise error

def spin():
    while True: pass

async def poll():
    while True: await asyncio.sleep(1)
"""


def report_without_a_leader(folder, monkeypatch, statement):
    """Return the Raft and its failure, if members execute a statement instead of campaigning."""
    condition, only_at_first = NO_FAILOVER
    mistake = f"if self.log: {statement}\n                {only_at_first}"
    raft = load_variant(folder, monkeypatch, (condition, mistake), glue=_HELPERS)
    return raft, explain(raft.fit(first_checks()[-1]), raft, pages=folder)


@pytest.mark.parametrize(
    "statement",
    [
        "caller(IndexError())",
        pytest.param("caller(ConnectionResetError())", marks=pytest.mark.nightly),
        "threading.Thread(target=caller, args=[IndexError()]).start()",
        "asyncio.get_running_loop().call_soon(caller, IndexError())",
    ],
)
@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_a_task_a_thread_or_a_callback_that_dies_shows_its_traceback_once(
    tmp_path, monkeypatch, statement
):
    _, failure = report_without_a_leader(tmp_path, monkeypatch, statement)

    assert str(failure).count("in caller\n    fail(error)") == 1
    assert "in caller\n    fail(error)" in html.unescape(failure.page.read_text())


@pytest.mark.parametrize(
    ("statement", "finding", "code"),
    [
        ("threading.Event().wait()", "waiting for at least", "threading.Event().wait()"),
        ("await asyncio.Event().wait()", "waiting for at least", "asyncio.Event().wait()"),
        ("spin()", "spinning", "while True: pass"),
        ("await poll()", "silent for at least", "while True: await"),
    ],
)
def test_a_member_that_stands_still_shows_its_line(tmp_path, monkeypatch, statement, finding, code):
    raft, failure = report_without_a_leader(tmp_path, monkeypatch, statement)

    paragraph = str(failure).split("stand still:\n")[1].split("\n\n")[0]
    where, source = paragraph.splitlines()
    assert where.startswith(f"  Members 2 and 3, {finding}")
    assert f"in {place(raft, code)}" in where
    assert code in source
    assert place(raft, code) in failure.page.read_text()


def test_members_that_keep_campaigning_do_not_stand_still(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, ("self.votes += 1", "self.votes += not self.log"))

    assert "stand still" not in str(explain(raft.fit(first_checks()[-1]), raft, pages=tmp_path))


def test_a_violation_of_safety_shows_no_error_of_the_network(tmp_path, monkeypatch):
    dies = (
        "    return node\n",
        (
            "    for error in (IndexError, ConnectionResetError):\n"
            "        asyncio.get_running_loop().call_soon(caller, error)\n"
            "    return node\n"
        ),
    )
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["minority commits"], dies, glue=_HELPERS)

    text = str(explain(Schedule(), raft, pages=tmp_path))

    assert "raise error\nIndexError" in text
    assert "ConnectionResetError" not in text


def test_a_start_that_never_returns_shows_its_line(tmp_path, monkeypatch):
    waits = ("await node.start()", "await asyncio.Event().wait()")

    with pytest.raises(NoImplementation, match=r"\.py:\d+:\n    await asyncio.Event\(\).wait\(\)"):
        load_variant(tmp_path, monkeypatch, waits)


def test_a_run_that_is_out_of_steps_names_the_loop_that_spins(tmp_path, monkeypatch):
    starts = ("    return node\n", "    threading.Thread(target=spin).start()\n    return node\n")
    raft = load_variant(tmp_path, monkeypatch, starts, glue=_HELPERS)
    monkeypatch.setattr(HostedWorld, "steps_max", 20)

    with pytest.raises(Inconclusive, match=f"the loop in {place(raft, 'while True: pass')} wait"):
        survives(Schedule(calm=Calm.NONE), raft)


def test_the_reason_for_a_hang_keeps_its_line_and_names_no_member():
    line = "raft.py:9 in run.<locals>.<listcomp>: if a < b and c > d:"

    reason = reason_of(Exception(f"<task 'member' on node2> was last seen at {line}"))

    assert reason == f"a member was last seen at {line}"
