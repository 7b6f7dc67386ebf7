"""Tests of whole sessions: accepted ids, interrupts, and no effect on other projects."""

import linecache
import re
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

pytest_plugins = "pytester"

TESTS = """
import warnings
from kactors.errors import UntestedWarning
from kactors.testing import simulate

def check(world):
    assert world.seed != 1

@simulate(seeds=2)
def test_a(world):
    check(world)

@simulate(seeds=2)
def test_b(world):
    check(world)

def test_warns():
    warnings.warn(UntestedWarning("one\\nwith details", "two"))
"""
PLUGIN = ("-p", "kactors.pytest_plugin")


@pytest.fixture
def run(pytester, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makepyfile(test_it=TESTS)
    return lambda *words: pytester.runpytest_inprocess(*PLUGIN, "--assert=plain", *words)


@pytest.mark.slow
def test_an_id_accepts_the_finding_of_one_test_after_its_lines_have_moved(run, pytester):
    known = re.search(r"--kactors-accept (\S+)", str(run("-k", "test_a").stdout))[1]
    pytester.makepyfile(test_it=f"import os\n{TESTS}")
    linecache.clearcache()  # as in a new process

    result = run("--kactors-accept", known, "--junitxml=junit.xml")

    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines([f"  accepted: AssertionError* ?{known}?", "FAILED *test_b*"])
    assert known in ET.parse("junit.xml").find(".//*[@name='kactors_accepted']").get("value")


@pytest.mark.slow
@pytest.mark.usefixtures("run")
def test_a_file_in_addopts_works_from_any_folder_and_with_workers(pytester, monkeypatch):
    pytester.makeini("[pytest]\naddopts = --kactors-accept-file=known.txt --kactors-replays=out")
    pytester.maketxtfile(known="test-failed  # all\ntest-failed:test_it.py:test_a:KeyError")
    monkeypatch.chdir(pytester.mkdir("below"))

    result = pytester.runpytest_subprocess(*PLUGIN, "-p", "xdist.plugin", "-n1", "..")

    result.assert_outcomes(passed=3)
    assert re.findall(r"known.txt:(\d): .* matches no", str(result.stdout)) == ["2"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "words", "status"),
    [
        ("gone:test_it.py:test_warns", ["-k", "warns"], 3),
        ("gone:test_it.py:test_other", ["-k", "warns"], 0),
        ("gone:test_it.py:test_skipped", [], 0),
        ("gone:test_it.py:test_renamed", [], 3),
        ("gone:test_else.py:test_other", ["test_it.py"], 0),
        ("gone", ["-k", "warns"], 0),
        ("gone", ["-k", "warns", "--kactors-accept=gone"], 3),
        ("gone:test_it.py:test_warns", ["--kactors-replay=0:"], 0),
    ],
)
def test_an_id_is_unused_only_if_its_tests_have_run(run, pytester, value, words, status):
    pytester.makepyfile(
        test_it="""
        import pytest, warnings
        from kactors.errors import UntestedWarning
        def test_warns(): warnings.warn("known", UntestedWarning)
        def test_other(): pass
        def test_skipped(): pytest.skip()
        """
    )
    pytester.maketxtfile(known=f"custom-warning:test_it.py:test_warns:known\n{value}")

    result = run("--kactors-strict", "--kactors-accept-file=known.txt", *words)

    assert result.ret == status
    assert ("matches no finding" in str(result.stdout)) == bool(status)


@pytest.mark.parametrize(("words", "failures"), [([], 0), (["--kactors-strict"], 1)])
def test_an_unused_id_fails_the_junit_xml_of_a_strict_session(run, pytester, words, failures):
    pytester.makepyfile(test_it="def test_it(): pass")

    result = run("--kactors-accept=gone", "--junit-xml=junit.xml", *words)

    suite = ET.parse(pytester.path / "junit.xml").find("testsuite")
    assert result.ret == 3 * failures
    assert suite.get("failures") == str(failures)
    assert sum("gone" in failure.text for failure in suite.iter("failure")) == failures


def test_each_warning_has_its_own_id(run):
    result = run("-k", "warns", "--kactors-strict", "--kactors-accept=*:one")

    assert result.ret == 3
    assert set(re.findall("warning: (.*)", str(result.stdout))) == {
        "two [custom-warning:test_it.py:test_warns:two]"
    }


def test_a_replay_whose_faults_never_struck_is_a_failure_that_says_so(run):
    result = run("-k", "test_a", "--kactors-replay=0:turn999", "--junitxml=junit.xml")

    assert result.ret == 1
    assert ET.parse("junit.xml").find(".//failure").text.startswith("INCONCLUSIVE: the run has")


def test_a_replay_passes_with_an_accepted_finding_and_says_what_is_left(run):
    result = run("-k", "test_a", "--kactors-replay=1:", "--kactors-accept=test-failed")

    assert result.ret == 0
    result.stdout.fnmatch_lines(["*an accepted failure tests nothing after it.", "  accepted: *"])


def test_a_missing_file_of_ids_is_a_usage_error(run):
    run("--kactors-accept-file=gone").stderr.fnmatch_lines(["ERROR: *gone: No such file*"])


INTERRUPTED = """
import os, signal
from kactors.faults import Reset
from kactors.pytest_plugin.progress import Progress
from kactors.testing import sweep
from tests.testing.sweeps import ledger

def test_earlier(): pass

def test_sweep(monkeypatch):
    def interrupt(_, text):
        if ": 3 of " in text:
            os.kill(os.getpid(), signal.{name})

    monkeypatch.setattr(Progress, "__call__", interrupt)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    sweep(lambda world: ledger.setup({bug!r}, world), ledger.workload, ledger.check, kinds=[Reset])

def test_later(): pass
"""


@pytest.mark.slow
@pytest.mark.usefixtures("run")
@pytest.mark.parametrize(
    ("name", "bug", "status", "words"),
    [
        ("SIGTERM", "", 3, "INCONCLUSIVE: it was interrupted\nThe sweep tried 3 of"),
        ("SIGINT", "no key", 1, "were reset"),
    ],
)
def test_an_interrupted_sweep_keeps_the_results_so_far(
    pytester, monkeypatch, name, bug, status, words
):
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[2]))
    pytester.makepyfile(test_it=INTERRUPTED.format(name=name, bug=bug))

    result = pytester.runpytest_subprocess(*PLUGIN, "--kactors-keep-going", "--junitxml=junit.xml")

    result.assert_outcomes(passed=1, failed=1)
    assert result.ret == status
    assert words in ET.parse("junit.xml").find(".//failure").text


@pytest.mark.slow
@pytest.mark.usefixtures("run")
def test_a_session_without_a_search_is_left_alone(pytester):
    pytester.makepyfile(
        test_it="""
        import signal, sys
        def test_it():
            assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
            assert not {"kactors.evidence", "kactors.search", "attrs"} & set(sys.modules)
            raise KeyboardInterrupt
        """
    )

    result = pytester.runpytest_subprocess(*PLUGIN)

    result.assert_outcomes()
    assert result.ret == pytest.ExitCode.INTERRUPTED


@pytest.mark.slow
def test_ctrl_c_after_a_search_fails_the_running_test(run, pytester):
    pytester.makepyfile(
        test_it="""
        from kactors.testing import simulate
        @simulate(seeds=1)
        def test_search(): pass
        def test_plain(): raise KeyboardInterrupt
        """
    )

    result = run()

    result.assert_outcomes(passed=1, failed=1)
    assert result.ret == 3


FOUND = """
from kactors.evidence.notice import Notice
from kactors.testing.sweeps.caller import Caller

def test_it():
    Caller.current().announce(Notice("test-failed", "it was found"), "7:")
"""


def test_a_finding_survives_an_interrupt_before_its_report(run, pytester):
    pytester.makepyfile(test_it=f"{FOUND}    raise KeyboardInterrupt")

    result = run()

    assert result.ret == 1
    result.stdout.fnmatch_lines(["VIOLATED", "it was found *", "Again: *--kactors-replay=7:"])


@pytest.mark.slow
@pytest.mark.usefixtures("run")
def test_a_finding_of_a_worker_survives_sigterm_to_the_controller(pytester):
    pytester.makepyfile(test_it=FOUND)
    pytester.makeconftest(
        """
        import pytest, signal

        @pytest.hookimpl(tryfirst=True)
        def pytest_runtest_logreport(report):
            if hasattr(report, "worker_id") and report.when == "call":
                signal.raise_signal(signal.SIGTERM)
        """
    )

    result = pytester.runpytest_subprocess(*PLUGIN, "-p", "xdist.plugin", "-n1", "--junitxml=j.xml")

    assert result.ret == 1
    assert "it was found" in ET.parse("j.xml").find(".//failure").text
