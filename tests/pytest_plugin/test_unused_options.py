"""Options for searches are reported if no test of the session has searched."""

from unittest.mock import Mock

import pytest

from kactors.pytest_plugin.search_settings import given_search_options
from kactors.pytest_plugin.unused_options import UnusedOptions

pytest_plugins = "pytester"

TESTS = """
from kactors.testing import simulate

def test_plain():
    pass

@simulate
async def test_simulated():
    pass
"""


def summary_of(plugin):
    plugin.pytest_terminal_summary(terminal := Mock())
    return "".join(call.args[0] for call in terminal.mock_calls)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("--kactors-seed=0 --kactors-keep-going", "--kactors-seed, --kactors-keep-going"),
        ("--kactors-runs 3 --kactors-replay 7", "--kactors-runs, --kactors-replay"),
        ("--kactors-jobs=2", "--kactors-jobs"),
        ("--kactors-runs=3 --collect-only", ""),
        ("--kactors-strict", ""),
    ],
)
def test_the_given_options_are_named_but_not_the_defaults_of_a_project(pytester, arguments, named):
    pytester.makeini("[pytest]\naddopts = --kactors-jobs=1")

    summary = summary_of(UnusedOptions(pytester.parseconfig(*arguments.split())))

    assert summary.removeprefix("kactors: ").partition(" had no effect")[0] == named


def test_a_path_among_the_arguments_of_pytest_main_is_accepted(tmp_path):
    config = Mock(**{"getini.return_value": [], "getoption.return_value": None})
    config.invocation_params.args = (tmp_path, "-q")

    assert given_search_options(config) == []


def test_a_search_in_a_worker_counts_for_the_summary():
    worker, controller = UnusedOptions(Mock()), UnusedOptions(Mock())
    report = pytest.TestReport("test_it", ("test_it.py", 0, "test_it"), {}, "passed", None, "call")
    controller._config.option.collectonly = controller._config.getoption.return_value = False
    worker.note_search()

    worker.pytest_runtest_logreport(report)
    controller.pytest_runtest_logreport(pytest.TestReport._from_json(report._to_json()))

    assert summary_of(controller) == ""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "is_reported"),
    [("-k plain", True), ("-k simulated", False), ("-k plain --kactors-simulate", False)],
)
def test_a_session_without_a_search_says_so_and_passes(pytester, arguments, is_reported):
    pytester.makepyfile(test_it=TESTS)

    result = pytester.runpytest("--kactors-runs=1", "--kactors-jobs=1", *arguments.split())

    assert result.ret == 0
    assert ("--kactors-runs, --kactors-jobs had no effect" in result.stdout.str()) == is_reported
