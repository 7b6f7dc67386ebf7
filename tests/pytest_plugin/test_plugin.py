"""The pytest plugin: seeds, failures and how they are told, other plugins beside it."""

import inspect
import re
import shutil
import sys
from importlib import import_module
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from kactors.operators.scripted import prepared
from kactors.operators.scripted.options import Options

pytest_plugins = "pytester"

#: The operators of the guides; in `ci` is the example of "From zero to CI".
OPERATORS = Path(__file__).parents[2] / "docs/guides/operators"

#: Remembers in memory alone what it has done: each new life does it again.
FORGETFUL = """
import pytest
from kactors.client import Controller
from kactors.scenario import Always, At, Bounce, For, Gone, deployment


class Forgetful(Controller):
    def setup(self):
        self.seen = set()
        self.maps = self.reconciles("configmaps").lister
        self.made = self.observes("secrets", lambda _: []).lister.list

    async def reconcile(self, key):
        namespace, _, name = key.partition("/")
        if name == "task" and key not in self.seen:
            self.seen.add(key)
            made = {"generateName": "run-", "namespace": namespace}
            await self.client.resource("secrets").create(
                {"apiVersion": "v1", "kind": "Secret", "metadata": made}
            )


def task():
    metadata = {"name": "task", "namespace": "default"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}

"""


@pytest.fixture(autouse=True, scope="module")
def imported():
    """Import what the inner runs need, and start their cluster, once and not for each of them."""
    for name in (
        "kactors.client",
        "kactors.scenario",
        "kactors.operators.marked_tests.protocol",
        "kopf",
        "kubernetes_asyncio.client",
    ):
        import_module(name)
    prepared.environment_for(Options())
    # The first traceback makes `inspect` resolve the paths of all modules: here, not in each fork.
    inspect.getmodule(compile("", "unknown.py", "exec"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(prepared, "close", lambda: None)
        yield
    prepared.close()


@pytest.fixture
def start(pytester, monkeypatch):
    """Return a function that runs pytest in the test's own directory."""
    monkeypatch.setenv("PYTHONWARNINGS", "")
    plain = ("-p", "no:randomly", "-p", "no:timeout")
    return lambda *arguments, **options: pytester.runpytest_inprocess(*plain, *arguments, **options)


@pytest.fixture
def run(pytester, start):
    """Return a function that runs a file of tests, which has the controller."""

    def run(tests, *arguments, **options):
        pytester.makepyfile(test_it=FORGETFUL + tests)
        return start(*arguments, **options)

    return run


def regression_test(text):
    """Return the test that a failure has printed."""
    code = text.partition("Regression test, for this file or one beside it:\n")[2]
    return code.partition("\nReport: ")[0]


FINDS = """
@pytest.mark.kactors(seeds=20)
def test_runs_once(cluster):
    cluster.apply(task())
    cluster.run_controller(Forgetful)
    cluster.settle()
    assert cluster.count("secrets") == 1
"""


@pytest.mark.slow
def test_a_failure_has_all_that_is_needed_to_understand_and_repeat_it(run, start, pytester):
    """Timeline, report, the line that replays it, and a test to paste; in the XML, too."""
    result = run(FINDS, "--junitxml=result.xml")

    result.assert_outcomes(failed=1)
    text = result.stdout.str()
    assert "assert 2 == 1" in text or "assert 3 == 1" in text
    assert "the first that fails; shrunk in" in text
    assert "does not repeat" not in text
    kept = regression_test(text)
    assert re.search(r"0\.\d+ s  configmaps default/task created", text)
    assert re.search(r"s  secrets default/run-\w+ created", text)
    report = pytester.path / re.search(r"Report: (\S+)", text)[1]
    assert "--kactors-replay" in report.read_text()

    (case,) = ET.parse(pytester.path / "result.xml").iter("testcase")
    replay = re.search(r"--kactors-replay=(\S+)", text)[1]
    assert case.find("properties/property").get("value") == replay
    assert kept in case.find("failure").text

    again = start(f"--kactors-replay={replay}")
    again.assert_outcomes(failed=1)
    assert kept in again.stdout.str()

    other = start("--kactors-replay=0:7.7")
    other.stdout.fnmatch_lines(["INCONCLUSIVE: the run has passed, but * faults never struck*"])

    pytester.makepyfile(test_kept=kept)
    start("test_kept.py").assert_outcomes(failed=1)
    module = pytester.path / "test_it.py"
    module.write_text(module.read_text().replace("key not in self.seen", "not self.made()"))
    start("test_kept.py").assert_outcomes(passed=1)


@pytest.mark.slow
def test_the_regression_test_of_the_guide_fails_until_the_bug_is_mended(start, pytester):
    shutil.copytree(OPERATORS / "ci", pytester.path, dirs_exist_ok=True)
    broken = start("tests/test_regression.py")
    broken.assert_outcomes(failed=1)
    broken.stdout.fnmatch_lines(["*assert 2 == 1"])

    operator = pytester.path / "src/operator.py"
    source = operator.read_text()
    operator.write_text(source.replace('{"generateName": f"{name}-"}', '{"name": name}'))
    start("tests/test_regression.py").assert_outcomes(passed=1)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("folder", "operator"),
    [
        ("asyncio", "expose_operator.py"),
        ("controller", "task_controller.py"),
        ("kopf", "database_operator.py"),
    ],
)
def test_the_bug_of_each_operator_is_found_and_kept_away(start, pytester, folder, operator):
    """Within a hundred seeds, and with few faults; the printed test passes with the correction."""
    shutil.copytree(OPERATORS / folder, pytester.path, dirs_exist_ok=True)
    text = start().stdout.str()
    assert re.search(r"seed \d+ of 100, the first that fails", text)
    assert "does not repeat" not in text
    kept = regression_test(text)
    faults = re.search(r"cluster\.inject\(\n(.*?)\n +\)", kept, re.DOTALL)
    assert 1 <= len(faults[1].splitlines()) <= 3

    pytester.makepyfile(test_kept=kept)
    start("test_kept.py").assert_outcomes(failed=1)
    shutil.copy(OPERATORS / "corrected" / operator, pytester.path)
    start("test_kept.py").assert_outcomes(passed=1)


@pytest.mark.slow
def test_a_test_run_that_is_terminated_reports_the_failure_that_it_shrinks(run):
    result = run(
        """
import os, signal, time

PYTEST = os.getpid()


@pytest.mark.kactors
def test_terminated(cluster):
    cluster.run_controller(Forgetful)
    cluster.apply(task())
    cluster.settle()
    if ":0." in cluster.command:  # with some of the faults: this run is one of those that shrink
        os.kill(PYTEST, signal.SIGTERM)
        time.sleep(60)
    assert cluster.count("secrets") == 1
""",
        no_reraise_ctrlc=True,
    )

    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(
        [
            "interrupted after: seed 0 fails with 1 fault; shrinking, run 1",
            "Again:  pytest test_it.py::test_terminated --kactors-replay=0",
            "*Interrupted: the results cover only what was done until then*",
        ]
    )


@pytest.mark.slow
def test_explicit_faults_goals_and_what_is_pending(run):
    """A retry is waited for, however late it comes; what never ends is named."""
    result = run(
        """
from kactors.api.errors import ApiError


class Patient(Forgetful):
    async def reconcile(self, key):
        name = key.partition("/")[2]
        if name == "never":
            raise ApiError("planted")
        if name == "task" and name not in self.seen:
            self.seen.add(name)
            return 60.0
        if name == "task":
            await Forgetful.reconcile(self, key)


@pytest.mark.kactors(storm=None, seeds=1)
def test_pending(cluster):
    cluster.run_controller(Patient)
    cluster.apply(task())
    cluster.settle()
    assert cluster.count("secrets") == 1
    one = task()
    one["metadata"]["name"] = "never"
    cluster.apply(one)
    with pytest.raises(AssertionError, match="patient looks at default/never again, .* planted"):
        cluster.settle(timeout=20)


@pytest.mark.kactors(storm=None, seeds=1)
def test_faults(cluster):
    (host,) = cluster.run_controller(Forgetful)
    cluster.apply(task())
    cluster.inject(Bounce(host, start=At(1), end=For(1)))
    cluster.run_for(3)
    cluster.settle()
    assert cluster.count("secrets") == 2


@pytest.mark.kactors(seeds=1)
def test_goals(cluster):
    cluster.require(Always("no web", Gone("deployments", "web", "default")))
    cluster.apply(deployment("web", replicas=1))
    cluster.settle()
""",
        "--kactors-replays=test_it.py/reports",
    )

    result.assert_outcomes(passed=2, failed=1)
    result.stdout.fnmatch_lines(
        [
            "*# This test fails without any drawn fault.",
            "*Violated: no web: *",
            "it fails without any drawn fault",
            "Report: not written, Not a directory: test_it.py/reports; name another directory *",
            "FAILED *This test fails without any drawn fault. *",
        ]
    )


@pytest.mark.slow
def test_examples_of_hypothesis_begin_with_the_same_cluster(run):
    """What one example has created is not there in the next."""
    result = run(
        """
from hypothesis import Phase, example, given, settings, strategies as st

@pytest.mark.kactors
@settings(phases=[Phase.explicit])
@example({"a"})
@example({"b", "c"})
@given(names=st.sets(st.sampled_from("abc")))
def test_examples(cluster, names):
    for name in sorted(names):
        one = task()
        one["metadata"]["name"] = name
        cluster.apply(one)
    found = cluster.objects("configmaps", "default")
    assert {each["metadata"]["name"] for each in found} - {"kube-root-ca.crt"} == names
    assert len(names) < 2
"""
    )

    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*assert 2 < 2", "*names={'?', '?'}*"])


@pytest.mark.slow
def test_other_tests_are_left_alone(run):
    result = run(
        """
@pytest.mark.skip(reason="not today")
@pytest.mark.kactors
def test_skipped(cluster):
    raise AssertionError

@pytest.mark.kactors(sedes=3)
def test_misspelt(cluster):
    raise AssertionError

def test_without_marker(cluster):
    raise AssertionError

class TestOwnFixture:
    @pytest.fixture
    def cluster(self):
        return 3

    def test_it(self, cluster):
        assert cluster == 3
"""
    )

    result.assert_outcomes(passed=1, skipped=1, failed=1, errors=1)
    result.stdout.fnmatch_lines(["*put @pytest.mark.kactors before*", "*did you mean seeds?*"])


UNTESTED = """
from kactors.scenario import Leads, NoPodsDeleted

@pytest.mark.kactors(seeds=1, storm=None)
def test_partly(cluster):
    cluster.apply(deployment("web", 1))
    cluster.require(Always("led", Leads("etcd")), Always("kept", NoPodsDeleted("wbe")))
    cluster.run_for(2)

@pytest.mark.kactors(seeds=2)
def test_idle(cluster):
    cluster.run_program(lambda: None, restart_after=None)
    cluster.run_for(1)
"""


@pytest.mark.slow
def test_a_test_that_tested_nothing_or_only_a_part_is_inconclusive(run, pytester):
    result = run(UNTESTED, "--junitxml=result.xml")

    result.assert_outcomes(failed=2)
    assert result.ret == 3
    result.stdout.fnmatch_lines(
        [
            (
                "INCONCLUSIVE: the program under test never did anything: check its command, and "
                "read the output that `kactors run --logs DIR` saves"
            ),
            "*did you mean `web`? *",
        ]
    )
    assert "kactors_gap" in (pytester.path / "result.xml").read_text()
    run(UNTESTED, "--kactors-accept=goal-unmatched", "-k", "partly").assert_outcomes(passed=1)


@pytest.mark.slow
def test_seeds_do_not_delete_the_temporary_folders_of_each_other(run):
    tests = """
import os

@pytest.mark.kactors(storm=None, seeds=4)
def test_writes(cluster, tmp_path):
    with open("made", "a") as made:
        print(tmp_path, file=made)

def test_all_are_there():
    with open("made") as made:
        paths = made.read().splitlines()
    assert len(set(paths)) == len(paths) == sum(map(os.path.exists, paths)) == 4
"""
    run(tests).assert_outcomes(passed=2)


@pytest.mark.slow
def test_a_failed_subtest_fails_its_seed_and_a_strict_xfail_needs_one_seed_that_fails(run):
    pytest.importorskip("_pytest.subtests")
    tests = """
@pytest.mark.kactors(storm=None, seeds=3)
def test_parts(cluster, subtests):
    with subtests.test("part"):
        assert cluster.seed != 1

@pytest.mark.xfail(strict=True)
@pytest.mark.parametrize("failing", [1, None])
@pytest.mark.kactors(storm=None, seeds=2)
def test_known(cluster, failing):
    assert cluster.seed != failing
"""
    result = run(tests, "--kactors-jobs=1")

    result.assert_outcomes(failed=2, xfailed=1)
    result.stdout.fnmatch_lines(["*assert 1 != 1", "seed 1 of 3, *", "*test_known?None? - ?XPASS*"])


@pytest.mark.slow
def test_each_fixture_is_torn_down_once_by_the_process_that_has_set_it_up(run, pytester):
    tests = """
def note(text):
    with open("notes", "a") as notes:
        print(text, file=notes)

@pytest.fixture(scope="module")
def shared():
    yield
    note("shared")
    raise OSError("in the teardown")

@pytest.fixture(scope="session")
def own():
    yield
    note("own")

def test_plain(shared):
    pass

@pytest.mark.kactors(storm=None, seeds=2)
def test_marked(shared, own):
    pass
"""
    result = run(tests, "--kactors-jobs=1")

    result.assert_outcomes(passed=1, failed=1, errors=1)
    assert (pytester.path / "notes").read_text().split() == ["own", "own", "shared"]
    result.stdout.fnmatch_lines(["*gap: the test did not use the fixture `cluster`*"])


@pytest.mark.slow
@pytest.mark.parametrize("decorator", ["", "@settings(max_examples=1)\n@given(st.none())"])
def test_a_test_is_finished_with_and_without_hypothesis(run, decorator):
    tests = f"""
from hypothesis import given, settings, strategies as st

@pytest.fixture
def value():
    pass

@pytest.mark.kactors(storm=None, seeds=1)
{decorator}
def test_it(cluster, value):
    cluster.run_program(lambda: open("missing"))
    cluster.run_for(5)
"""
    run(tests).stdout.fnmatch_lines(["*ends at every start: FileNotFoundError*", "*1 failed*"])


@pytest.mark.slow
def test_an_inner_run_unloads_no_module_of_a_library(run):
    result = run("def test_it():\n    import tabnanny")

    result.assert_outcomes(passed=1)
    assert "tabnanny" in sys.modules
    assert "test_it" not in sys.modules


@pytest.mark.slow
def test_each_cause_is_reported_once_and_an_accepted_one_hides_no_other(run):
    tests = """
@pytest.mark.kactors(storm=None, seeds=4)
def test_it(cluster):
    assert cluster.seed not in (0, 1)
    assert cluster.seed != 3
"""
    result = run(tests, "--kactors-keep-going")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["Cause 1 of 2, in 2 runs:", "*assert 3 != 3", "Cause 2 of 2, *"])
    first, second = re.findall(r"--kactors-accept (\S+)", result.stdout.str())

    result = run(tests, "--kactors-accept", first)
    result.stdout.fnmatch_lines(["seed 3 of 4, *", "  accepted: assert 0 not in *", "*1 failed*"])
    run(tests, "--kactors-accept", first, "--kactors-accept", second).assert_outcomes(passed=1)


@pytest.mark.slow
@pytest.mark.reports("test-called")
def test_an_accepted_failure_of_the_setup_is_no_pass(run):
    tests = """
@pytest.fixture
def broken():
    raise OSError

@pytest.mark.kactors(storm=None, seeds=1)
def test_it(broken):
    pass
"""
    assert run(tests, "--kactors-accept=test-failed").ret == 3


@pytest.mark.slow
def test_an_accepted_failure_hides_no_assertion_in_a_program(run):
    tests = """
def program():
    raise AssertionError("hidden")

@pytest.mark.kactors(storm=None, seeds=1)
def test_it(cluster):
    cluster.simulated.run_program(program)
    cluster.simulated.world.run_for(1)
    raise KeyError
"""
    result = run(tests, "--kactors-accept=test-failed")
    result.stdout.fnmatch_lines(["*hidden", "*accept unhandled-error:*", "*1 failed*"])

    result = run(tests, "--kactors-accept=*", "--kactors-replay=0:")
    result.stdout.fnmatch_lines(["*accepted: KeyError*", "*accepted: nobody has*", "*1 passed*"])

    given = "@settings(max_examples=1)\n@given(st.none())\ndef test_it(cluster, value)"
    imports = "\nfrom hypothesis import given, settings, strategies as st"
    tests = imports + tests.replace("def test_it(cluster)", given)
    result = run(tests, "--kactors-accept=test-failed")
    result.stdout.fnmatch_lines(["*hidden", "*accept unhandled-error:*", "*1 failed*"])
