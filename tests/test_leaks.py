"""A leak fails the test that caused it, and no other."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

TESTS = """
import gc, os, socket, tempfile, time
from concurrent.futures import ThreadPoolExecutor
import pytest

kept = []

def in_cycle(thing):
    cycle = [thing]
    cycle.append(cycle)
    return cycle

async def coroutine(): ...

@pytest.fixture
def careless():
    return in_cycle(tempfile.TemporaryDirectory())

@pytest.fixture(scope="class")
def shared_and_careless():
    return socket.socket()

@pytest.fixture(scope="module")
def shared():
    with socket.socket() as server:
        yield server

def test_leaks_a_young_socket():
    in_cycle(socket.socket())

def test_leaks_an_old_socket():
    cycle = in_cycle(socket.socket())
    gc.collect()

def test_leaks_an_old_iterator_of_a_folder():
    cycle = in_cycle(os.scandir())
    gc.collect()

def test_leaks_a_frozen_file():
    in_cycle(open(__file__))
    gc.freeze()

def test_leaks_a_reachable_socket():
    kept.append(socket.socket())

def test_leaks_a_reachable_file():
    kept.append(open(__file__))

def test_leaks_a_coroutine():
    in_cycle(coroutine())

def test_leaks_in_a_fixture(careless): ...

def test_leaks_in_a_shared_fixture(shared_and_careless): ...

def test_shares_a_socket(request):
    request.getfixturevalue("shared")

def test_collects_everything():
    kept.clear()
    gc.unfreeze()
    gc.collect()

@pytest.fixture(scope="module")
def pool():
    with ThreadPoolExecutor(1) as pool:
        pool.submit(int)
        yield pool

@pytest.mark.parametrize("opener", [socket.socket, tempfile.TemporaryFile])
def test_lets_a_slow_thread_close_it(pool, opener):
    pool.submit(time.sleep, 0.2)
    pool.submit(opener().close)
"""


def test_exactly_the_tests_that_leak_fail(tmp_path, request):
    assert "_nothing_leaks" in request.fixturenames
    (tmp_path / "test_it.py").write_text(TESTS)
    output = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "tests.leaks", "-Werror", "-rA", "--color=no"],
        cwd=tmp_path,
        env=os.environ
        | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(Path(__file__).parents[1])},
        capture_output=True,
        text=True,
        check=False,
    ).stdout
    failed = re.findall(r"(?m)^(?:ERROR|FAILED) test_it.py::(\w+)", output)
    assert sorted(failed) == sorted(re.findall(r"test_leaks_\w+", TESTS)), output
    assert "PASSED test_it.py::test_collects_everything" in output
    assert "The fixture shared_and_careless has not closed the socket" in output
