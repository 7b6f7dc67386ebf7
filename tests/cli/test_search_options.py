"""Every search has the same options, and each works."""

import json
from types import SimpleNamespace

import click
import pytest
from click.testing import CliRunner

from kactors.cli.chaos.subjects import hunt_command
from kactors.cli.common.searching import search_options
from kactors.cli.main import COMMANDS, main
from kactors.console.search_options import (
    FAULT,
    JUNIT,
    MAX_TIME,
    REPORT,
    RESUME,
    RUNS,
    SEARCH_OPTIONS,
)
from kactors.faults.names import MEANINGS
from kactors.pytest_plugin.search_settings import OFFERED
from kactors.scenario.storms.storm import storm_fault_names
from kactors.testing.raft import OURS, Kind
from kactors.testing.raft.schedules.fault_choice import NAMES, OPERATIONS, kinds_named
from kactors.testing.raft.subject import AIMED, RaftSubject
from tests.cli.test_help import commands
from tests.cli.test_run import FAILING
from tests.cli.test_saved_failures import SUBJECT
from tests.guides.programs import ROOT
from tests.scenario.tiny import QUICK_LINES

SEARCHES = ("hunt", "perturb", "raft hunt", "store", "maelstrom", "corpus", "mutants")
#: Commands with one run, or with runs that follow from each other, and the options that apply.
OTHERS = {
    "shrink": (RUNS, MAX_TIME, REPORT),
    "compare": (MAX_TIME, FAULT),
    "play start": (FAULT, REPORT),
}


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(ROOT)


def all_commands():
    context = click.Context(main)
    return {
        path: command
        for name in COMMANDS
        for path, command in commands(main.get_command(context, name), name)
    }


def lacking(command, wanted=SEARCH_OPTIONS):
    """Return the options that a command lacks, or has defined by itself."""
    options = [parameter for parameter in command.params if isinstance(parameter, click.Option)]
    own = {(one.opts[-1], one.metavar, (one.help or "").partition("  [")[0]) for one in options}
    return [one.name for one in wanted if (f"--{one.name}", one.metavar, one.help) not in own]


def call(*words):
    return CliRunner().invoke(main, list(map(str, words)), catch_exceptions=False)


def test_all_search_commands_share_their_options():
    known = all_commands()
    subject = hunt_command(lambda: SimpleNamespace(name="anything"))

    assert {name: lacking(known[name]) for name in SEARCHES} == {name: [] for name in SEARCHES}
    assert lacking(subject) == []
    assert not any(lacking(known[name], options) for name, options in OTHERS.items())
    assert set(SEARCH_OPTIONS) - set(OFFERED) == {REPORT, JUNIT, RESUME}


def test_every_command_that_can_resume_counts_as_a_search():
    resuming = [name for name, command in all_commands().items() if not lacking(command, [RESUME])]

    assert sorted(resuming) == sorted(SEARCHES)


def test_a_command_with_an_option_of_its_own_making_is_objected_to():
    @click.command()
    @search_options(1)
    def whole():
        pass

    whole.params = [parameter for parameter in whole.params if parameter.name != "runs"]
    whole.params.append(click.Option(["--runs"], help=RUNS.help))

    assert lacking(whole) == ["runs"]


def test_the_time_limit_of_maelstrom_is_virtual():
    context = all_commands()["maelstrom"].make_context("", ["--bin=x", "--time-limit=5"])

    assert (context.params["time_limit"], context.params["max_time"]) == (5, None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("hunt storm --seeds 0:5 --runs 3", "--seeds and --runs contradict each other"),
        ("maelstrom --bin true --fault pause --nemesis kill", "give only --fault"),
        ("raft hunt --runs 0", "'0' is not a whole number of at least 1"),
        ("raft hunt --fault kill", "did you mean 'reboot' or 'bounce'?"),
        ("hunt storm --fault pauses", "a scenario has no fault 'pauses' (did you mean 'pause'?)"),
        ("maelstrom --bin true --fault late-cache", "maelstrom has no fault 'late-cache'"),
        ("store etcd --fault kill", "a store has no fault 'kill'"),
        ("perturb lifecycle --controller x --fault pause", "perturb has no fault 'pause'"),
        ("play --fault fire", "a scenario has no fault 'fire'"),
        ("compare storm --scheduler x --fault fire", "a scenario has no fault 'fire'"),
    ],
)
def test_a_contradiction_or_an_unknown_fault_is_a_usage_error(line, message):
    result = call(*line.split())

    assert result.exit_code == 2
    assert message in result.stderr


def test_scenarios_and_raft_use_the_names_of_the_one_table():
    assert {*storm_fault_names(), *NAMES.values()} <= set(MEANINGS)
    assert kinds_named(["crash"], OURS) == (Kind.LONG_BOUNCE, Kind.BOUNCE_AT_STEP, Kind.BOUNCE)


@pytest.mark.slow
@pytest.mark.parametrize("name", sorted(set(NAMES.values())))
def test_a_raft_hunt_draws_only_the_named_fault(name):
    subject = RaftSubject(scope=AIMED).with_faults([name])

    kinds = {fault.kind for number in range(20) for fault in subject.draw(0, number).faults}

    assert {NAMES[kind] for kind in kinds - set(OPERATIONS)} == {name}


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_a_hunt_replaces_the_faults_of_a_scenario_and_its_token_says_so(tmp_path):
    (tmp_path / "tiny.py").write_text(QUICK_LINES)
    (tmp_path / "failing.py").write_text(FAILING)

    passing = call("hunt", "tiny.py", "--runs=1", "--seed=7", "--fault=clock-jump", "--json=-")
    failing = call("hunt", "failing.py", "--runs=1", "--fault=bounce", "--json=-")
    token = json.loads(failing.stdout)["failures"][0]["replay"]
    again = call("replay", token, "--scenarios=failing.py")

    assert list(json.loads(passing.stdout)["faults"]) == ["ClockJump"]
    assert token.endswith(".only-bounce")
    assert (again.exit_code, again.stderr) == (1, "")


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here", "runs_not_cut_off")
def test_a_subject_gets_every_option(tmp_path):
    (tmp_path / "toy_options.py").write_text(SUBJECT)
    files = ["--junit=junit.xml", "--resume=runs.jsonl", "--json=-"]

    only_pauses = call("hunt", "toy_options.py", "--runs=7", "--fault=pause", *files)
    open_ended = call("hunt", "toy_options.py:Toy", "--max-time=0.2", "--fault=pause", "--json=-")

    # The toy only looks at its faults and injects none, so the hunt is inconclusive.
    assert (only_pauses.exit_code, json.loads(only_pauses.stdout)["runs"]) == (3, 7)
    assert len((tmp_path / "runs.jsonl").read_text().splitlines()) == 7
    assert "<testsuite" in (tmp_path / "junit.xml").read_text()
    assert json.loads(open_ended.stdout)["wall_s"] >= 0.2
    assert "it has bounce, pause" in call("hunt", "toy_options.py", "--fault=cut").stderr
    assert "is for scenarios" in call("hunt", "toy_options.py", "--reference").stderr


@pytest.mark.slow
@pytest.mark.usefixtures("jobs_here")
def test_runs_limit_the_hunts_for_planted_bugs_and_the_plans_of_perturb(tmp_path):
    (tmp_path / "tiny.py").write_text(QUICK_LINES)
    limit = ("--runs=2", "--jobs=1", "--json=-")

    mutants = call("mutants", "--corpus=tests.cli.planted", "--only=toy-blind", "--tries=1", *limit)
    corpus = call("corpus", "--corpus=tests.cli.fragile", "--fault=clock-jump", *limit)
    perturb = call("perturb", "tiny.py", "--controller=deployment-controller", *limit)

    assert json.loads(mutants.stdout)["mutants"][0]["schedules_median"] == 2
    assert [(bug["runs"], bug["caught"]) for bug in json.loads(corpus.stdout)["bugs"]] == [
        (2, False)
    ]
    assert json.loads(perturb.stdout)["runs"] == 2
