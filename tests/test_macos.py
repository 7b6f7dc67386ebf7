"""The main commands under the imitation of macOS, each at a tiny size."""

import os
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.live]

ROOT = Path(__file__).parents[1]
MACOS = {**os.environ, "PYTHONPATH": str(ROOT / "tests/imitations/macos")}
KACTORS = [sys.executable, "-m", "kactors"]


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*command, status=0, environment=MACOS):
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def kactors(line, **options):
    output = run(*KACTORS, *shlex.split(line), **options)
    assert "Traceback" not in output
    return output


def python(code, **options):
    return run(sys.executable, "-c", code, **options)


@pytest.mark.parametrize(
    ("code", "error"),
    [
        ("import os; os.fdatasync", "no attribute 'fdatasync'"),
        ("import pathlib; pathlib.Path('/proc/self/stat').read_text()", "FileNotFoundError"),
        ("import ctypes; ctypes.CDLL(None).prctl", "symbol not found"),
        ("import socket; socket.socket().bind(('127.0.0.2', 0))", "Can't assign"),
    ],
)
def test_the_imitation_objects_to_what_only_linux_has(code, error):
    assert error in python(f"__name__ = 'kactors.probe'; {code}", status=1)


@pytest.mark.nightly
def test_a_scenario_is_run_and_drawn():
    name = "master-loss"  # that of the README
    kactors(f"run {name} --seed 7 --report report.html")

    assert name in Path("report.html").read_text()


def test_hunt():
    assert "2 runs" in kactors("hunt ipv6-alone --runs 2 -j 1")


def test_raft_hunt():
    assert "2 schedules" in kactors("raft hunt --runs 2 -j 2")


@pytest.mark.nightly
def test_bench():
    assert "5Nodes_10Pods" in kactors("bench scheduler --nodes 5 --pods 10")


@pytest.mark.nightly
def test_play_goes_forward_and_back_in_a_folder_with_a_long_path():
    play = shlex.join([*KACTORS, "play"])
    script = f"{play} forward 30s && {play} back 10s && echo returned"
    data = Path("long" * 30).absolute()

    output = kactors(
        f"play --masters 1 --nodes 1 --exec {shlex.quote(script)}",
        environment={**MACOS, "KACTORS_PLAY": str(data)},
    )

    assert "returned" in output


@pytest.mark.nightly
def test_up_serves_its_nodes_and_stops_in_order():
    command = [*KACTORS, "up", "--masters", "1", "--nodes", "1", "--data", "cluster"]
    with subprocess.Popen(command, env=MACOS, stdout=subprocess.PIPE, text=True) as cluster:
        try:
            assert any(line.startswith("ready after") for line in cluster.stdout)
            assert "n1" in kactors("get nodes --data cluster")
        finally:
            cluster.send_signal(signal.SIGINT)
            cluster.communicate()

    assert cluster.returncode == 0


@pytest.mark.nightly
def test_the_pytest_plugin_finds_the_bug_of_a_python_operator():
    shutil.copytree(ROOT / "docs/guides/operators/asyncio", ".", dirs_exist_ok=True)

    output = run(sys.executable, "-m", "pytest", "-p", "no:randomly", "--kactors-seed=3", status=1)

    assert "--kactors-replay" in output


def test_executables_are_refused_with_the_docker_command():
    output = python("from kactors.programs.native import *; check_available()", status=1)

    assert "this is macOS on arm64" in output
    assert "docker run --rm" in output
    assert "--platform linux/amd64" in output


@pytest.mark.parametrize(
    "runtime", ["process", pytest.param("containerd", marks=pytest.mark.nightly)]
)
def test_real_containers_are_refused(runtime):
    options = "--images images.yaml" * (runtime == "process")
    Path("images.yaml").touch()

    assert "needs Linux" in kactors(f"up --runtime {runtime} {options}", status=1)


_ORPHAN = """
import os
from kactors.forks.forked_process import Copy
started, tell = os.pipe()
def compute_for_ever():
    os.write(tell, b"!")
    while True:
        pass
copy = Copy(compute_for_ever)
os.read(started, 1)
print("started", flush=True)
os._exit(0)
"""


def test_a_busy_worker_ends_with_its_parent():
    """The worker has inherited the output, which therefore ends only when the worker has."""
    assert python(_ORPHAN) == "started\n"


_OWN_PROCESS = """
import os, socket
from kactors.system import platforms
state = platforms.all_processes()[os.getpid()]
assert (state.parent, state.session) == (os.getppid(), os.getsid(0)) and state.cpu_seconds > 0
assert platforms.process_state(2**22 + 1) is None
assert platforms.peer_user(socket.socketpair()[0]) == os.geteuid()

from concurrent.futures import ThreadPoolExecutor
is_asleep = platforms.sleep_detector(os.getpid())
with ThreadPoolExecutor(1) as watcher:
    watcher.submit(is_asleep).result()
    assert watcher.submit(lambda: any(is_asleep() for _ in range(10**7))).result()
"""


@pytest.mark.parametrize("environment", [MACOS, None], ids=["macOS", "Linux"])
def test_processes_peers_and_blocked_threads_are_seen(environment):
    python(_OWN_PROCESS, environment=environment)
