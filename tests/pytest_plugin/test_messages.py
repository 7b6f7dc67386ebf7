"""The first words of a failure name its cause."""

import pytest

from tests.pytest_plugin.test_plugin import imported, run, start

pytestmark = pytest.mark.slow

__all__ = ["imported", "run", "start"]
pytest_plugins = "pytester"

OPERATOR = """
import json, time, urllib.error, urllib.request, os

token = json.load(open(os.environ["KUBECONFIG"]))["users"][0]["user"]["token"]
headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
url = "http://kubernetes.default.svc:6443/api/v1/namespaces/default/secrets"
try:
    for name in ("first", "second"):
        body = json.dumps({"metadata": {"name": name}}).encode()
        urllib.request.urlopen(urllib.request.Request(url, body, headers), timeout=5)
except urllib.error.HTTPError:
    pass
time.sleep(1e6)
"""


@pytest.fixture(autouse=True)
def _operator(pytester):
    pytester.makepyfile(my_operator=OPERATOR, broken="open('src/opertor.py')")


@pytest.mark.parametrize(
    "waiting", ["settle()", pytest.param("run_for(5)", marks=pytest.mark.nightly)]
)
def test_a_program_that_ends_at_every_start_fails_with_its_last_words(run, waiting):
    result = run(f"""
@pytest.mark.kactors
def test_it(cluster):
    cluster.run_program("python broken.py", name="kopf")
    cluster.{waiting}
""")

    result.stdout.fnmatch_lines(["*kopf ends at every start: FileNotFoundError: *src/opertor.py*"])
    assert "has not settled" not in result.stdout.str()


def test_missing_rights_are_named(run):
    result = run("""
@pytest.mark.kactors
def test_it(cluster):
    cluster.run_program("python my_operator.py", name="kopf", service_account="default/tenants")
    cluster.settle()
    assert cluster.count("secrets") == 2
""")

    result.stdout.fnmatch_lines(["*kopf was refused: tenants cannot create secrets"])


def test_an_error_of_the_test_is_shown_with_the_writes_around_the_fault(run):
    result = run("""
@pytest.mark.kactors
def test_it(cluster):
    cluster.run_program("python my_operator.py", name="kopf")
    cluster.settle()
    {secret["metadata"]["name"]: secret for secret in cluster.objects("secrets")}["second"]
""")

    result.stdout.fnmatch_lines(["*The fault * kopf began *secrets default/first created*"])


def test_a_regression_test_runs_once_whatever_the_number_of_seeds(run, pytester):
    result = run(
        """
@pytest.mark.kactors(storm=None, seeds=1)
def test_it(cluster):
    with open("runs", "a") as runs:
        runs.write("x")
""",
        "--kactors-runs=5",
    )

    result.assert_outcomes(passed=1)
    assert (pytester.path / "runs").read_text() == "x"


def test_an_assertion_in_a_task_of_a_program_fails_the_test(run):
    result = run("""
import asyncio

async def audit():
    assert False, "the books do not balance"

async def main():
    task = asyncio.create_task(audit())
    await asyncio.sleep(1e6)

@pytest.mark.kactors
def test_it(cluster):
    cluster.run_program(main)
    cluster.run_for(2)
""")

    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*nobody has handled AssertionError at * in audit (main on main)"])
