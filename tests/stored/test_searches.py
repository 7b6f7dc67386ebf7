"""Saved failures of the searches that are no scenarios, and journals of ``--resume``."""

import json
import subprocess
import sys

import pytest

from kactors.cli.chaos.saved_failures import opened
from kactors.faults.text import to_plain
from kactors.operators.results.ledger import Checkpoint
from kactors.search.journal import Journal
from kactors.search.replay_file import SavedFailure
from kactors.search.run_summary import Run
from kactors.testing.raft import Kind, RaftFault
from tests.stored.files import each_stored, in_project

pytestmark = pytest.mark.usefixtures("project")


def open_failure(file):
    """Return the fields of a file, its source and its schedule."""
    saved = SavedFailure.read(in_project(file))
    with opened(saved) as (source, schedule):
        return saved.fields, source, schedule


@each_stored("raft.json")
def test_the_failure_of_a_raft_has_its_faults_and_knobs(file):
    fields, source, schedule = open_failure(file)
    saved = fields["schedule"]
    assert (source.implementation, schedule.seed) == ("forgetful_raft:Raft", saved["seed"])
    assert {name: getattr(schedule.knobs, name) for name in saved["knobs"]} == saved["knobs"]
    assert schedule.faults == (RaftFault(Kind.BOUNCE_ALL),)


@each_stored("mutant.json")
def test_the_schedule_that_has_found_a_mutant_finds_it_again(file):
    fields, source, schedule = open_failure(file)
    subject = source.subject()
    assert len(schedule.faults) == len(fields["schedule"]["fields"]["faults"]) > 0
    assert subject.signature(subject.run(schedule)) == fields["signature"]


@each_stored("store.json")
def test_the_failure_of_a_store_has_its_faults_and_clients(file):
    fields, source, schedule = open_failure(file)
    assert source.name == "memory_store.py"
    assert to_plain(schedule.plan) == fields["faults"] != {"faults": []}
    for name in ("seed", "clients", "seconds"):
        assert getattr(schedule, name) == fields[name]


@each_stored("maelstrom.json")
def test_the_failure_of_a_maelstrom_node_has_its_faults_and_settings(file, project):
    fields, _, settings = open_failure(file)
    assert (settings.workload, settings.command) == ("unique-ids", (str(project / "ids.py"),))
    assert (settings.node_count, settings.rate, settings.time_limit) == (1, 20, 10)
    assert to_plain(settings.plan) == fields["settings"]["plan"] != {"faults": []}


@each_stored("marked.json", "sweep.json", "simulate.json")
def test_the_failure_of_a_test_has_its_seed_and_faults(file):
    fields, source, schedule = open_failure(file)
    seed, faults = fields["replay"].split(":")
    # A marked test had the ideal timing until its file named one.
    timing = "-ideal" if file.name == "marked.json" and "timing" not in fields else ""
    assert (source.test, str(schedule)) == (fields["test"], f"{seed}{timing}:{faults}")
    assert schedule.kept


@each_stored("subject.json")
def test_the_failure_of_a_subject_has_its_schedule(file):
    _, source, schedule = open_failure(file)
    assert schedule.numbers == (77,)
    assert source.subject().run(schedule).violation == "a number is too large"


@pytest.mark.slow
@pytest.mark.nightly
@each_stored(
    "scenario.py", "scenario.yaml", "hunt.py", "perturb.py", "raft.json", "store.json",
    "maelstrom.json", "marked.json", "sweep.json", "simulate.json",
)  # fmt: skip
def test_a_saved_failure_fails_again(file):
    command = [sys.executable, "-m", "kactors", "replay", in_project(file)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    assert "kactors/cli/" not in done.stderr  # a traceback exits with 1, too


@each_stored("subject.journal")
def test_a_journal_has_the_runs_that_name_their_inputs(file):
    """The others cannot be trusted, and are made again."""
    records = [json.loads(line) for line in file.read_text().splitlines()]
    said = []
    journal = Journal(in_project(file), Run, "", said.append)
    runs = [run for by_state in journal._runs.values() for run in by_state.values()]
    trusted = [record for record in records if "state" in record]
    assert [run.signature for run in runs] == [record["signature"] for record in trusted]
    assert records
    assert trusted or "are made again" in said[0]


@each_stored("perturb.journal")
def test_a_journal_of_an_operator_has_the_runs_that_name_their_inputs(file):
    records = [json.loads(line) for line in file.read_text().splitlines()]
    said = []
    journal = Checkpoint(in_project(file), "", said.append)._journal
    results = [run.result for by_state in journal._runs.values() for run in by_state.values()]
    assert results == [record["result"] for record in records if "state" in record]
    assert results or "are made again" in said[0]
