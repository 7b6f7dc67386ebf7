"""The report of a failure begins with its cause, if an experiment confirms that."""

from importlib.util import find_spec
from pathlib import Path

import pytest

from kactors.testing.raft import Calm, Kind, Moment, RaftFault, Schedule, Target, explain, run
from kactors.testing.raft.checks.adapter_check import first_checks
from tests.testing.raft.hosted.variants import FORGETS, MISTAKES, load_variant

pytestmark = pytest.mark.slow

BLACKOUT = (RaftFault(Kind.BOUNCE_ALL),)
#: A further file, which is never synced and never read.
DIARY = (
    "draft = self",
    "with open(self.file.with_name('diary'), 'a') as diary: diary.write('.')\n        draft = self",
)


def opening(raft, folder, faults=(), **fields):
    """Return the first paragraph about the first of some seeds that fails."""
    fields = {"warm_up_ms": 1500, "calm": Calm.NONE} | fields
    schedules = (Schedule(faults=faults, seed=seed, **fields) for seed in range(9))
    failing = next(schedule for schedule in schedules if run(schedule, raft).violation)
    return str(explain(failing, raft, pages=folder)).split("\n\n")[0]


def place(raft, code):
    """Return the file and the number of the first line of the Raft that has some code."""
    lines = Path(find_spec(raft.name).origin).read_text().splitlines()
    return f"{raft.name}.py:{next(at for at, line in enumerate(lines, 1) if code in line)}"


def test_a_missing_fsync_names_the_power_the_file_and_the_line(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["no fsync"], DIARY)

    text = opening(raft, tmp_path, BLACKOUT)

    assert text.startswith("The power of member ")
    assert "failed at 1.500 s, and /var/lib/raft/state.json lost all of its" in text
    assert f"written without an fsync, in {place(raft, 'file.flush()')}" in text
    assert "diary" not in text


def test_a_write_in_a_thread_of_a_pool_is_shown_at_the_line_that_awaits_it(tmp_path, monkeypatch):
    marks = """mark = self.file.with_name("mark")
        assert not self.term or mark.read_text()
        await asyncio.to_thread(mark.write_text, "started")
        self.server ="""
    raft = load_variant(tmp_path, monkeypatch, ("self.server =", marks))

    assert f"an fsync, in {place(raft, 'to_thread')}" in opening(raft, tmp_path, BLACKOUT)


def test_a_missing_fsync_of_the_folder_names_the_rename(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["no fsync of the folder"])

    text = opening(raft, tmp_path, BLACKOUT)

    assert f"renamed without an fsync of its folder, in {place(raft, 'draft.replace')}" in text


def test_a_file_that_has_lost_data_is_not_blamed_for_another_mistake(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, FORGETS["vote"], DIARY)

    text = opening(raft, tmp_path, BLACKOUT)

    assert "power" not in text
    assert "reached /var/lib/raft/diary, /var/lib/raft/state." in text
    assert "not written, not flushed, not synced, or not read again" in text


def test_a_lost_vote_names_its_own_line_and_not_that_of_the_term(tmp_path, monkeypatch):
    term_last = (
        "        self.voted_for = candidate\n",
        (
            "        term, self.term = self.term, 0\n"
            "        self.voted_for = candidate\n"
            "        self.term = term\n"
        ),
    )
    raft = load_variant(tmp_path, monkeypatch, FORGETS["vote"], term_last)

    text = opening(raft, tmp_path, (RaftFault(Kind.BOUNCE, Target.MOST_BEHIND),))

    assert text.splitlines()[1] == "    self.voted_for = candidate"


def test_an_entry_that_is_never_saved_names_the_line_that_took_it(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["entries not saved"])

    text = opening(raft, tmp_path, (RaftFault(Kind.BOUNCE, Target.MOST_BEHIND),))

    assert place(raft, "self.log[start:] = entries") in text
    assert "reached no file" in text


def test_a_term_that_goes_back_names_the_line_that_set_it(tmp_path, monkeypatch):
    adopts = ("        self.see(term)\n", "        self.see(term)\n        self.term = term\n")
    raft = load_variant(tmp_path, monkeypatch, adopts)

    text = opening(raft, tmp_path, (RaftFault(Kind.ISOLATE, span_ms=1500),), wind_down_ms=2500)

    assert "set its term back to 1" in text
    assert text.endswith(f"{place(raft, 'self.term = term')}:\n    self.term = term")


def test_a_commit_without_a_quorum_names_the_line_that_advanced_it(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["minority commits"])

    text = opening(raft, tmp_path)

    assert "advanced its commit index to 1" in text
    assert f"{place(raft, 'commit_index += 1')}, from {place(raft, 'self.apply(copies)')}" in text
    assert "removed" not in text


def test_the_line_of_an_assignment_is_named_and_not_a_hook_of_its_class(tmp_path, monkeypatch):
    hook = "def __setattr__(node, name, value): vars(node)[name] = value\n"
    glue = f"{hook}Node.__setattr__ = __setattr__"
    raft = load_variant(tmp_path, monkeypatch, MISTAKES["minority commits"], glue=glue)

    assert f"s, in {place(raft, 'commit_index += 1')}, from" in opening(raft, tmp_path)


def test_a_truncated_log_names_the_line_that_cut_it(tmp_path, monkeypatch):
    """A follower keeps only what it knows to be committed after the first term."""
    cut = "if self.term > 1 and self.role != 'leader': del self.log[self.commit_index :]"
    raft = load_variant(tmp_path, monkeypatch, ("draft = self", f"{cut}\n        draft = self"))
    leader_dies = (RaftFault(Kind.LONG_BOUNCE, span_ms=5000, when=Moment.COMMIT),)

    text = opening(raft, tmp_path, leader_dies, wind_down_ms=2000)

    assert "removed entry" in text.splitlines()[0]
    assert place(raft, "del self.log") in text.splitlines()[0]


_BLOCKING = (
    "        term, writer = self.term, None\n",
    (
        "        term, writer = self.term, None\n"
        "        try: __import__('socket').create_connection(peer.split(':')).close()\n"
        "        except OSError: pass\n"
    ),
)


def test_a_connect_without_a_timeout_names_the_line_that_is_blocked(tmp_path, monkeypatch):
    raft = load_variant(tmp_path, monkeypatch, _BLOCKING)

    text = str(explain(raft.fit(first_checks()[-1]), raft, pages=tmp_path))

    assert (
        f"connects to a host that is down, in {place(raft, 'create_connection')}"
        in text.splitlines()[0]
    )


def test_a_call_that_is_blocked_in_a_library_also_names_the_users_line(tmp_path, monkeypatch):
    (packages := tmp_path / "site-packages").mkdir()
    (packages / "dialer.py").write_text(
        "import socket\ndef dial(to): return connect(to)\n"
        "def connect(to): return socket.create_connection(to)\n"
    )
    monkeypatch.syspath_prepend(packages)
    dials = ("__import__('socket').create_connection", "dialer.dial")
    imports = ("import asyncio\n", "import asyncio, dialer\n")
    raft = load_variant(tmp_path, monkeypatch, _BLOCKING, dials, imports)

    text = str(explain(raft.fit(first_checks()[-1]), raft, pages=tmp_path))

    assert f"in dialer.py:3, from {place(raft, 'dialer.dial')}" in text.splitlines()[0]


def test_a_connect_is_not_blamed_if_a_refusal_does_not_help(tmp_path, monkeypatch):
    never = ("self.votes += 1", "self.votes += not self.log")
    raft = load_variant(tmp_path, monkeypatch, _BLOCKING, never)

    text = str(explain(raft.fit(first_checks()[-1]), raft, pages=tmp_path))

    assert text.startswith("No member is the leader")
