"""The account of a pod's CPU time in a live control plane."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

import kactors
from benchmarks import live_pod, work_sampler
from kactors.bench.errors import BenchError

BUSY_IN_TWO_THREADS = """
import threading, time
def compute():
    while time.thread_time() < 0.2:
        sum(range(1000))
thread = threading.Thread(target=compute)
thread.start()
thread.join()
compute()
print(time.process_time())
"""


def called_from(*files):
    """Return the work of a stack whose functions are in these files, the outermost first."""

    def call():
        return work_sampler.work_of(sys._getframe())

    for file in reversed(files):
        call = eval(compile("lambda: call()", f"/lib/kactors/{file}", "eval"), {"call": call})
    return call()


def test_a_library_is_charged_to_the_innermost_work_that_has_called_it():
    stack = "actors/dispatch.py", "apiserver/admission/pods.py", "api/objects.py"

    assert called_from(*stack) == "admission"


def test_all_files_that_the_sampler_names_exist():
    package = Path(kactors.__file__).parent

    for beginnings in work_sampler._WORK.values():
        for beginning in beginnings:
            assert any(package.glob(f"{beginning}*")), beginning


def test_a_run_that_fails_has_no_account(monkeypatch):
    def fail(*_arguments):
        raise BenchError("no pod was scheduled")

    monkeypatch.setattr("kactors.bench.run._measure", fail)

    result = CliRunner().invoke(live_pod.main, ["--quick"])

    assert (result.exit_code, result.output) == (1, "Error: no pod was scheduled\n")


@pytest.mark.slow
@pytest.mark.live
def test_the_samples_add_up_to_the_cpu_time_of_the_process(tmp_path):
    shutil.copy(work_sampler.__file__, tmp_path / "sitecustomize.py")
    command = [sys.executable, "-c", BUSY_IN_TWO_THREADS, "kactors.cluster.live"]

    printed = subprocess.check_output(command, env={**os.environ, "PYTHONPATH": str(tmp_path)})

    seconds = json.loads((tmp_path / work_sampler.RESULT).read_text())
    assert sum(seconds.values()) == pytest.approx(float(printed), rel=0.2)


@pytest.mark.live
@pytest.mark.slow
def test_most_of_the_cost_of_a_pod_is_charged_to_kinds_of_work(monkeypatch):
    monkeypatch.setattr("kactors.bench.run.missed_thresholds", lambda *_: ["a slow machine"])

    result = CliRunner().invoke(live_pod.main, ["--quick", "--json"])

    assert result.exit_code == 0, result.output
    costs = {row["what"]: row["ours"] for row in json.loads(result.output)["rows"]}
    whole = costs.pop("all")
    assert whole == pytest.approx(sum(costs.values()))
    assert costs["HTTP and TLS"] > 0
    assert costs["the event loop"] < whole / 2
