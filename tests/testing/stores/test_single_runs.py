"""Single schedules, their histories, and hunts in which hardly a request is answered."""

import json
from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.programs.lives import Lives
from kactors.search import runner
from kactors.search.limits import TimeUp
from kactors.search.run_summary import Run
from kactors.testing.stores.run import StoreSubject
from kactors.testing.stores.source import named_subject

#: A store in memory, which refuses requests for some of every seven seconds.
STORE = """
import time
from kactors.testing.stores import Refused, Store

values = {{}}

class Client:
    def __init__(self, member):
        if time.time() < values.get("last client", 0):  # a new run has begun
            values.clear()
        values["last client"] = time.time()
    def answer(self):
        time.sleep(0.001)
        if time.time() % 7 < {seconds}:
            raise Refused
    def read(self, key):
        self.answer()
        return values.get(key)
    def write(self, key, value):
        self.answer()
        values[key] = value

STORE = Store(members={{"m1": "sleep 1000"}}, client=Client, faults=())
"""


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(*options, seconds=0):
        (tmp_path / "store.py").write_text(STORE.format(seconds=seconds))
        return CliRunner().invoke(main, ["store", "store.py", *options])

    return run


def test_the_history_of_a_run_without_faults_can_be_checked(store, tmp_path):
    result = store("--no-faults", "--history", "history.jsonl", "--json", "-")

    assert result.exit_code == 0, result.output
    lines = (tmp_path / "history.jsonl").read_text().splitlines()
    assert len(lines) == json.loads(result.stdout)["answered"] > 200
    assert CliRunner().invoke(main, ["check", "history.jsonl"]).exit_code == 0


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
@pytest.mark.parametrize(("seconds", "status"), [(0, 0), (6.4, 3)])
def test_a_hunt_with_hardly_an_answer_is_no_success(store, seconds, status):
    result = store("--runs", "2", seconds=seconds)

    assert result.exit_code == status, result.output
    assert ("too few requests were answered" in result.output) == bool(status)


def test_a_reboot_kills_the_members_of_a_store_without_sigterm(store, monkeypatch):
    monkeypatch.setattr(Lives, "stop", lambda *_: pytest.fail("a member was asked to stop"))

    result = store("--schedule", "0", "--fault", "reboot")

    assert result.exit_code == 0, result.output
    assert "Faults that were injected: Reboot." in result.output


def test_a_fault_that_needs_more_members_is_a_usage_error(store):
    result = store("--fault", "reboot,ring")

    assert (result.exit_code, "the fault ring needs more members" in result.stderr) == (2, True)


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_hunt_does_not_pass_after_a_violation_without_faults(store, monkeypatch):
    # Only the run without faults has two clients.
    once = "if value[0] == 'r' and 'client-3' not in values: raise BrokenPromise('gone')"
    text = STORE.replace(
        "values[key] = value", f"values[key] = values[value[:8]] = value\n        {once}"
    )
    monkeypatch.setitem(globals(), "STORE", f"from kactors.testing import BrokenPromise{text}")

    result = store("--runs", "1")

    assert result.exit_code == 2
    assert "without faults: reader-0: gone" in result.output


def test_options_replace_the_faults_of_a_store(store):
    result = store("--schedule", "0", "--fault", "clock-drift", "--json", "-")
    unknown = store("--operation", "transfer")

    assert result.exit_code == 0, result.output
    assert named_subject("store.py", ("clock-drift",)).store.faults == ("clock-drift",)
    assert unknown.exit_code == 2
    assert "Client has no method 'transfer'" in unknown.output


@pytest.mark.slow
@pytest.mark.parametrize(("error", "status"), [("AssertionError", 1), ("LookupError", 3)])
def test_an_unread_error_of_a_client_is_a_violation_or_a_warning(store, monkeypatch, error, status):
    job = f"ThreadPoolExecutor().submit(exec, 'raise {error}')\n        values['last client'] ="
    text = STORE.replace('values["last client"] =', job)
    monkeypatch.setitem(globals(), "STORE", f"from concurrent.futures import *{text}")

    result = store("--no-faults", "--strict")

    assert result.exit_code == status, result.output
    assert f"nobody has handled {error}" in result.output


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
@pytest.mark.parametrize(
    "ending", [pytest.param(TimeUp, marks=pytest.mark.nightly), KeyboardInterrupt]
)
def test_a_hunt_that_ends_early_writes_the_history_of_its_first_run(
    store, tmp_path, monkeypatch, ending
):
    run_series = runner.run_series

    def ends_after_one_run(*arguments):
        for done in run_series(*arguments):
            yield done
            if isinstance(done.result, Run):
                monkeypatch.setattr(StoreSubject, "run", Mock(side_effect=ending))
                raise ending

    monkeypatch.setattr("kactors.search.runner.run_series", ends_after_one_run)

    result = store("--history", "history.jsonl", "--json", "-")

    body, lines = json.loads(result.stdout), (tmp_path / "history.jsonl").read_text().splitlines()
    assert (body["schedules"], body["answered"]) == (1, len(lines))


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_resumed_hunt_writes_the_history_of_its_first_run(store, tmp_path):
    for name in ("first", "resumed"):
        store("--runs", "1", "--resume", "journal", "--history", name)

    assert (tmp_path / "resumed").read_text() == (tmp_path / "first").read_text() != ""


@pytest.mark.slow
@pytest.mark.parametrize("stage", ["testing.stores.source.measure", "search.runner.run_series"])
@pytest.mark.parametrize(
    ("ending", "reason"),
    [(TimeUp, "the time limit came"), (KeyboardInterrupt, "the command was interrupted")],
)
def test_a_hunt_without_a_run_says_why_it_has_no_history(
    store, tmp_path, monkeypatch, stage, ending, reason
):
    monkeypatch.setattr(f"kactors.{stage}", Mock(side_effect=ending))

    result = store("--history", "history.jsonl")

    assert result.exit_code == 3
    assert f"cannot write 'history.jsonl': there is no history, because {reason}" in result.stderr
    assert not (tmp_path / "history.jsonl").exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    "options", [[], pytest.param(["--schedule", "0"], marks=pytest.mark.nightly), ["--no-faults"]]
)
def test_a_store_that_does_not_start_gets_no_verdict(store, options):
    result = store(*options, seconds=7)

    assert result.exit_code == 2
    assert "does not work without faults: no member has accepted a first write" in result.stderr


@pytest.mark.slow
def test_a_store_that_does_not_start_still_shows_its_history_and_logs(store, tmp_path, monkeypatch):
    talking = STORE.replace('"sleep 1000"', """["sh -c 'seq 20; sleep 1000'"]""")
    monkeypatch.setitem(globals(), "STORE", talking)

    result = store("--no-faults", "--history", "history.jsonl", "--logs", seconds=7)

    assert "--- m1\n1\n2\n" in result.stderr
    assert "refused" in (tmp_path / "history.jsonl").read_text()
