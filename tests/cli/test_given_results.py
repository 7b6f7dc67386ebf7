"""The output and the status of commands whose runs are replaced by given results."""

import json
from importlib import import_module
from pathlib import Path
from unittest.mock import Mock

import attrs
import click
import pytest
from click.testing import CliRunner

from kactors.cli.chaos.subjects import hunt_command
from kactors.cli.common.searching import search_options
from kactors.cli.main import main
from kactors.evidence.notice import Notice
from kactors.scenario.campaigns.verify import Verification
from kactors.search.campaign import Campaign
from kactors.search.cpu_limit import EndlessLoop
from kactors.search.limits import TimeUp
from kactors.testing.raft.subject import RaftSubject
from tests.cli.test_compare import SOURCE
from tests.search.test_causes import Toy, campaign_of, hunt
from tests.testing.maelstrom.test_evidence import PASSED
from tests.testing.stores.test_single_runs import STORE

pytestmark = pytest.mark.usefixtures("jobs_here")

SEEDS = [("", "", 0), ("SEED = 4", "", 4), ("SEED = 4", "--seed=0", 0)]
COMPARE = "compare empty.py --scheduler=mine"
CHECK = "raft replay --check --members=3"


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("empty.py").write_text(SOURCE)


@pytest.fixture
def given(monkeypatch):
    def replace(name, result=None, **options):
        module, _, function = f"kactors.{name}".rpartition(".")
        monkeypatch.setattr(
            import_module(module), function, mock := Mock(return_value=result, **options)
        )
        return mock

    return replace


def kactors(line):
    return CliRunner().invoke(main, line.split(), catch_exceptions=False)


@pytest.mark.parametrize(("line", "option", "seed"), SEEDS)
def test_verify_prefers_the_given_seed_to_that_of_the_file(given, line, option, seed):
    Path("empty.py").write_text(SOURCE + line)
    verify = given("cli.chaos.verify.verify_scenario", Verification("abc", 9, None, True))

    result = kactors(f"verify empty.py {option}")

    assert (result.exit_code, result.stdout) == (0, "the same: 9 events, digest abc\n")
    assert verify.call_args.args[1] == seed


@pytest.mark.parametrize(
    ("difference", "complete", "same", "remark"),
    [
        (None, True, True, "comparing"),
        (None, False, None, "INCONCLUSIVE: it was interrupted"),
        ("event 3", False, False, "events 2 and 5"),
    ],
)
def test_verify_tells_and_saves_a_difference(given, difference, complete, same, remark):
    def verify(*_, on_difference, **__):
        if difference:
            on_difference((2, 5))
        return Verification("abc", 9, difference, complete)

    given("cli.chaos.verify.verify_scenario", side_effect=verify)

    result = kactors("verify empty.py --json=-")

    body = json.loads(result.stdout)
    assert (body["same"], body["digest"], body["first_difference"]) == (same, "abc", difference)
    saved = ["event 3" in file.read_text() for file in Path().glob("replays/*.py")]
    assert saved == [True] * bool(difference)
    assert remark in kactors("verify empty.py").stderr


NO_RUNS = {"ours": None, "theirs": None}


@pytest.mark.parametrize(("line", "option", "seed"), SEEDS)
def test_compare_prefers_the_given_seed_to_that_of_the_file(given, line, option, seed):
    Path("empty.py").write_text(SOURCE + line)
    compare = given(
        "cli.operators.compare.compare_runs",
        Mock(complete=True, differences=[], as_json=dict, **NO_RUNS),
    )

    assert kactors(f"{COMPARE} --json=- {option}").exit_code == 0
    assert compare.call_args.args[1] == seed


def test_a_comparison_that_is_cut_off_has_no_run(given):
    given("cli.operators.compare.compare_runs", side_effect=TimeUp)

    result = kactors(COMPARE)

    assert (result.exit_code, result.stdout) == (3, "")
    assert (
        "INCONCLUSIVE: no run finished within the time limit: raise --max-time (in "
        "pytest, --kactors-max-time)"
    ) in result.stderr


def test_a_comparison_ends_at_its_next_second_when_the_time_is_over(given, monkeypatch):
    def compare(scenario, *_, each_second, **__):
        monkeypatch.setattr("kactors.search.limits.Limits.is_late", lambda _: True)
        is_complete = not each_second(Mock(scenario=scenario))
        return Mock(complete=is_complete, differences=[], as_json=dict, **NO_RUNS)

    given("cli.operators.compare.compare_runs", side_effect=compare)

    result = kactors(f"{COMPARE} --json=-")

    assert json.loads(result.stdout)["inconclusive"] == (
        "the time limit ended it: raise --max-time (in pytest, --kactors-max-time)"
    )
    assert (result.exit_code, "Interrupted" in result.stderr) == (3, False)


@pytest.mark.parametrize(("option", "length"), [("", 3), ("--log-stderr", 10)])
def test_a_failure_of_maelstrom_comes_with_its_files_and_logs(given, option, length):
    def run_test(settings):
        return attrs.evolve(PASSED, settings=settings, problems=(Notice("unsent-value", "wrong"),))

    given("testing.maelstrom.run.run_test", side_effect=run_test)
    import_module("kactors.testing.maelstrom.source")  # or it would keep the replacement
    log_lines = given("testing.maelstrom.report.log_lines", ["its log"])

    result = kactors(f"maelstrom --bin /bin/cat --no-shrink {option}")

    assert (result.exit_code, log_lines.call_args.args[1]) == (1, length)
    assert all(text in result.stdout for text in ("History, results", "Again: ", "its log"))


@pytest.mark.parametrize(("number", "status"), [(0, 2), (1, 0), (6, 0), (7, 2)])
def test_a_raft_has_six_first_checks_with_one_size(monkeypatch, number, status):
    monkeypatch.setattr(RaftSubject, "draw", Mock(side_effect=click.exceptions.Exit(0)))

    assert kactors(f"{CHECK} {number}").exit_code == status


def test_the_warnings_of_a_rafts_replay_go_to_standard_error():
    result = kactors(f"{CHECK} 1 --accept=gone")

    assert result.exit_code == 0
    assert (
        result.stderr
        == "warning: --accept gone matches no finding or warning; correct or remove it "
        "[unused-accept:gone]\n"
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "warning"),
    [
        ("--implementation=tests.testing.raft.test_explanations:Unsaved", "is empty"),
        ("", "does not support: it"),
    ],
)
def test_a_trace_that_cannot_be_validated_gets_a_warning(given, options, warning):
    given("cli.protocols.raft.unknown_to_the_specification", ["it"])

    assert warning in kactors(f"{CHECK} 1 --no-shrink --trace=trace {options}").stderr


def test_an_interrupted_replay_says_so(given):
    file = hunt(Path("saved"), shrinks=False)[1].file
    given("cli.chaos.replay.replay_saved", side_effect=KeyboardInterrupt)

    result = kactors(f"replay {file}")

    assert (result.exit_code, result.stdout.strip()) == (3, "INCONCLUSIVE: it was interrupted")


def test_an_endless_loop_after_a_violation_is_told_on_standard_error():
    @click.command()
    @search_options(1)
    def command(search):
        search.runner.campaign = campaign_of(("lost",))
        raise EndlessLoop

    result = CliRunner().invoke(command)

    assert (result.stdout.split()[0], result.stderr.split()[0]) == ("VIOLATED", "Error:")


@pytest.mark.parametrize(("number", "status"), [(-1, 2), (0, 0), (1, 1)])
def test_the_schedules_of_a_script_are_numbered_from_zero(number, status):
    assert CliRunner().invoke(hunt_command(Toy), [f"--replay={number}"]).exit_code == status


@pytest.mark.parametrize(("option", "files"), [("", 1), ("--detail=exact", 0)])
def test_a_hunt_reorders_the_seeds_of_only_those_scenarios_that_run_fast(given, option, files):
    groups = given("scenario.campaigns.hunt._groups", iter(()))

    kactors(f"hunt empty.py --runs=1 {option}")

    assert len(groups.call_args.args[1]) == files


def test_a_store_without_a_finished_run_has_no_history(given):
    Path("store.py").write_text(STORE.format(seconds=0))
    given("cli.protocols.store._hunt", (Campaign(), None, Campaign().judgement))

    assert kactors("store store.py --history=history").exit_code == 3
    assert not Path("history").exists()
