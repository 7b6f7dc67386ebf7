"""Jobs on the workers of a Dask cluster."""

import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from kactors.search.dask_workers import DaskWorkers, EngineError, SchedulerLost
from kactors.search.workers import JobResult
from tests.search.jobs import (
    die,
    double,
    fail,
    files_beside,
    output_of,
    run_jobs,
    workload_and_place,
)

pytestmark = [pytest.mark.slow, pytest.mark.live]

pytest.importorskip("distributed")


@contextmanager
def dask_cluster(folder: Path) -> Iterator[tuple[DaskWorkers, subprocess.Popen[str]]]:
    """Give a cluster of one worker, whose address the scheduler writes into a file."""
    file = folder / "scheduler.json"
    tools = Path(sys.executable).parent / "dask"
    common = ("--scheduler-file", str(file), "--host", "127.0.0.1", "--no-dashboard")
    # Scheduler and workers import the functions that they are given, those of the tests too.
    environment = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])}
    scheduler = subprocess.Popen(
        [tools, "scheduler", *common, "--port", "0"],
        env=environment,
        stderr=subprocess.PIPE,
        text=True,
    )
    assert scheduler.stderr is not None
    address = next(
        line.rpartition("tcp://")[2].strip() for line in scheduler.stderr if "tcp://" in line
    )
    worker = subprocess.Popen(
        [tools, "worker", *common, "--nthreads", "1"],
        env=environment,
        stderr=subprocess.PIPE,
        text=True,
    )
    assert worker.stderr is not None
    next(line for line in worker.stderr if "Registered to" in line)
    try:
        yield DaskWorkers(address), scheduler
    finally:
        for process in (worker, scheduler):
            process.send_signal(signal.SIGTERM)
            process.communicate()


@pytest.fixture(scope="module")
def workers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DaskWorkers]:
    with dask_cluster(tmp_path_factory.mktemp("dask")) as (workers, _):
        yield workers


def test_jobs_are_done_there_as_here(workers: DaskWorkers) -> None:
    """A job that crashes takes no worker with it, and an exception comes back."""
    assert workers.cores() == 1
    found = list(run_jobs(double, [(number,) for number in range(2)], workers))
    assert sorted(found, key=lambda done: done.number) == [
        JobResult(number, 2 * number) for number in range(2)
    ]

    (dead,) = run_jobs(die, [(int(signal.SIGKILL),)], workers)
    assert (dead.result, dead.death) == (None, "was killed by SIGKILL")
    with pytest.raises(ValueError, match="as asked"):
        list(run_jobs(fail, [("as asked",)], workers))


def test_a_file_travels_with_the_modules_that_it_imports(
    workers: DaskWorkers, tmp_path: Path
) -> None:
    """Also with those that they import, and no others; the worker need not share a disk with us."""
    sources = {"scenario": "import os, _a", "_a": "from _b import x", "_b": "import _a", "_c": ""}
    for name, source in sources.items():
        (tmp_path / f"{name}.py").write_text(source)

    (done,) = run_jobs(files_beside, [(str(tmp_path / "scenario.py"),)], workers)

    assert done.result == {f"{name}.py": text for name, text in sources.items() if name != "_c"}


def test_a_file_finds_its_packages_and_the_manifests_beside_it(workers, tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/__init__.py").write_text("from shop.parts import NAME")
    (tmp_path / "shop/parts.py").write_text("NAME = 'a.yaml'")
    (tmp_path / "a.yaml").write_text("kind: Pod")
    source = "import pathlib, shop; print(pathlib.Path(__file__).with_name(shop.NAME).read_text())"
    (tmp_path / "scenario.py").write_text(source)

    (done,) = run_jobs(output_of, [(str(tmp_path / "scenario.py"),)], workers)

    assert done.result == "kind: Pod\n"


def test_the_loss_of_the_scheduler_is_an_error_of_its_own(tmp_path):
    with dask_cluster(tmp_path) as (workers, scheduler):
        results = run_jobs(double, [(number,) for number in range(500)], workers)
        next(results)
        scheduler.send_signal(signal.SIGTERM)

        with pytest.raises(SchedulerLost):
            list(results)


@pytest.mark.parametrize(
    "address", ["127.0.0.1:{}", "unknown://127.0.0.1:{}", "127.0.0.1:x", ":::"]
)
def test_a_cluster_that_is_not_there_is_named(address, monkeypatch) -> None:
    monkeypatch.setattr("kactors.search.dask_workers._CONNECT_WITHIN_S", 0.5)
    with socket.socket() as not_listening:
        not_listening.bind(("127.0.0.1", 0))
        with pytest.raises(EngineError, match="start one with 'dask scheduler'"):
            DaskWorkers(address.format(not_listening.getsockname()[1])).cores()


@pytest.mark.kubernetes
def test_a_scenario_in_yaml_travels_with_its_manifests(workers, tmp_path):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/a.yaml").write_text("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}")
    header = "apiVersion: kactors.dev/v1\nkind: Scenario\n"
    (tmp_path / "s.yaml").write_text(f"{header}name: one\n---\n{header}name: two\nworkload: app\n")

    (done,) = run_jobs(workload_and_place, [(f"{tmp_path}/s.yaml:two",)], workers)

    assert done.result == ("a", False)
