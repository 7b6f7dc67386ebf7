"""Settings for all tests."""

import fcntl
import gc
import inspect
import json
import multiprocessing
import os
import re
import time  # noqa: TID251 - no test sees it
import warnings
from collections.abc import Generator
from contextlib import nullcontext
from functools import partial
from itertools import filterfalse
from multiprocessing import forkserver
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from kactors.console.redaction.known import KNOWN, KnownSecrets
from kactors.faults.untested import UntestedWarning, report_pending
from kactors.forks.forked_process import in_copy
from kactors.interpreter.preloading import preload
from kactors.programs.patches import install_basics
from kactors.runtime.sim.huge_pages import heap_ranges
from kactors.system import platforms
from tests.seeds import PROFILE, usually

pytest_plugins = ["tests.leaks", "tests.codes", "tests.checks"]

WORLD_KINDS = ("sim", "trio", "asyncio")
SLOW_MODULE = re.compile(rb"^pytestmark = \[?\s*pytest\.mark\.slow\b", re.MULTILINE)
CONVERTED_AT = pytest.StashKey[float]()

settings.register_profile(
    "kactors",
    max_examples=usually(40, nightly=400),
    derandomize=PROFILE != "nightly",
    database=None,
    # A busy machine is no failure.
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    print_blob=True,
)
settings.load_profile("kactors")
if PROFILE != "nightly":
    # Hypothesis also draws the literals of all modules that are imported so far, and has no setting
    # for that. The examples of a test would depend on the tests that ran before it. A function of
    # this module there would make simulated programs share `tests` and all that it imports.
    providers._get_local_constants = partial(getattr, providers, "_local_constants")


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep modules and collected tests out of garbage collection: they are millions of objects."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(400_000)  # as in simulations; Python's 700 is slow with large heaps
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Let workers take turns at a module, so that only the first compiles it and its imports."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open("rb") as source:
        fcntl.flock(source, fcntl.LOCK_EX)
        try:
            return (yield)
        finally:
            # Closing would not release the lock while a fork from the import is still running.
            fcntl.flock(source, fcntl.LOCK_UN)


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> None:
    """Shuffle the tests in the same way every time, unless ``--randomly-seed`` asks for another."""
    if PROFILE != "nightly" and config.getoption("randomly_seed", None) == "default":
        config.option.randomly_seed = 1


def pytest_collection_finish() -> None:
    """Let the workers of all hunts start from one process that has imported what they need.

    Else the first hunt would decide what is imported, and workers of others would take seconds.
    All workers would also keep the environment variables of that hunt's test.
    """
    preload()
    forkserver.ensure_running = patch.dict(os.environ, dict(os.environ), clear=True)(
        forkserver.ensure_running
    )
    forkserver.set_forkserver_preload(
        [
            "kactors.scenario.campaigns.shrink_file",
            "kactors.testing.raft",
            "kactors.operators.planted_bugs",
            "kactors.interpreter.preloaded",
        ]
    )
    forkserver.set_forkserver_preload = lambda *_, **__: None


def _is_nightly(item: pytest.Item) -> bool:
    return item.get_closest_marker("nightly") is not None


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare ``tox`` and ``tox -e full`` the import of modules that have no test for them."""
    selection = config.option.markexpr
    if selection not in {"slow", "not slow"} or not collection_path.match("test_*.py"):
        return None
    source = collection_path.read_bytes()
    is_left_out = b"mark.slow" not in source if selection == "slow" else SLOW_MODULE.search(source)
    return True if is_left_out else None


def pytest_itemcollected(item: pytest.Item) -> None:
    """Refuse a slow test that `pytest_ignore_collect` would leave out of both runs."""
    if item.get_closest_marker("slow") and b"mark.slow" not in item.path.read_bytes():
        raise pytest.UsageError(f"{item.nodeid} inherits the marker slow: mark it in its own file")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out nightly tests, keep those of a folder together, and begin with those of containers.

    A worker takes neighbours, so a folder's cluster or image is made once. Tests of containers
    exclude each other and mostly wait: elsewhere they would hold up other workers.
    """
    if PROFILE != "nightly":
        config.hook.pytest_deselected(items=list(filter(_is_nightly, items)))
        items[:] = filterfalse(_is_nightly, items)
    folders = dict.fromkeys(item.path.parent for item in items)
    ranks = {folder: rank for rank, folder in enumerate(folders)}
    items.sort(
        key=lambda item: (not item.get_closest_marker("containers"), ranks[item.path.parent])
    )


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip tests with real containers on a machine that cannot run them.

    This is a hook and not a fixture, because fixtures of the session would start containers before
    a fixture of the test could skip it.
    """
    if item.get_closest_marker("containers"):
        from kactors.cluster.live.errors import LiveClusterError
        from kactors.cluster.live.machines.tools import check_tools

        try:
            check_tools()
        except LiveClusterError as problem:
            pytest.skip(str(problem))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> None:
    """Convert the heap to huge pages every two CPU seconds, which saves a twentieth of the time.

    Simulations stop doing that in a large process once it has forked, but most forks here end soon.
    """
    if platforms.IS_LINUX and time.process_time() > item.config.stash.get(CONVERTED_AT, 0) + 2:
        for addresses in heap_ranges(platforms.memory_map()):
            platforms.back_with_huge_pages(addresses)
        item.config.stash[CONVERTED_AT] = time.process_time()


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a test that is marked ``own_copy`` in a fork, after its fixtures are set up.

    A simulation takes another course after any change, even a request that only reads. In forks,
    all tests of a module start from the same state of their cluster, in any order.
    """
    if not pyfuncitem.get_closest_marker("own_copy"):
        return None
    install_basics()  # or each fork would search the whole heap for what it has to replace
    test = pyfuncitem.obj
    arguments = {name: pyfuncitem.funcargs[name] for name in inspect.signature(test).parameters}

    def run() -> None:
        try:
            test(**arguments)
        except pytest.fail.Exception as failure:  # is no Exception, and cannot be pickled
            raise AssertionError(failure.msg) from failure

    if death := in_copy(run):
        pytest.fail(f"The fork of the test died: {death.why}")
    return True


@pytest.fixture(autouse=True)
def _no_secrets_are_known() -> None:
    """Keep the secrets of earlier tests from being redacted in this one's output."""
    vars(KNOWN).update(vars(KnownSecrets()))


@pytest.fixture(scope="module", autouse=True)
def _worlds_are_closed() -> Generator[None]:
    """Fail the module that leaves garbage collection off, and not some later one."""
    collecting = gc.isenabled()
    yield
    if multiprocessing.parent_process() is None:  # the copy for a seed ends with its world open
        assert gc.isenabled() or not collecting, "a world with programs or asyncio was not closed"


@pytest.fixture
def faults_may_miss() -> Generator[None]:
    """Keep faults that missed, or came after a planted bug, out of a later test's report."""
    yield
    with warnings.catch_warnings(action="ignore", category=UntestedWarning):
        report_pending()


@pytest.fixture
def young_garbage_only(monkeypatch: pytest.MonkeyPatch) -> None:
    """Spare benchmarks and sweeps their full collections, which take seconds under pytest."""
    collect = gc.collect
    monkeypatch.setattr(gc, "collect", lambda _generation=2: collect(1))


@pytest.fixture
def without_default_roles(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Start apiservers five times as fast, for tests in which only the administrator asks."""
    from kactors.apiserver.policy import bootstrap

    if request.node.get_closest_marker("default_roles"):
        return
    everything = bootstrap.bootstrap_objects
    monkeypatch.setattr(
        bootstrap,
        "bootstrap_objects",
        lambda minor: [obj for obj in everything(minor) if "Role" not in obj["kind"]],
    )


@pytest.fixture
def jobs_here(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let hunts do their jobs in this process, where a mutant may be planted."""
    from kactors.search.workers import JobResult

    def run_here(function: Any, series: Any, *_: Any) -> Generator[JobResult[Any]]:
        results = (outcome for arguments, _size in series for outcome in function(*arguments))
        for number, result in enumerate(results):
            yield JobResult(number, result)

    monkeypatch.setattr("kactors.search.runner.run_series", run_here)


@pytest.fixture
def runs_not_cut_off(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the run that is under way at a time limit finish, however busy the machine is."""
    monkeypatch.setattr("kactors.search.limits.Limits.enforced", lambda _limits: nullcontext())


@pytest.fixture
def verified_here(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let ``kactors verify`` compare one run in this process with itself."""
    from kactors.scenario.campaigns import verify

    def run_here(path: Path, seed: int, ways: Any, *_: Any, **__: Any) -> list[Any]:
        request = {"path": path, "seed": seed, "keep": None, "program": "", "paranoid": False}
        report = verify._fingerprint_report(request | {"times": 1})
        return [verify._parse_fingerprint(json.dumps(report), path)] * len(ways)

    monkeypatch.setattr(verify, "fingerprints", run_here)


@pytest.fixture(params=WORLD_KINDS)
def world_kind(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Run a test in the simulation, on trio and on asyncio; see `tests.loops`."""
    monkeypatch.setattr("tests.loops.chosen.kind", request.param)
    return str(request.param)


@pytest.fixture(params=WORLD_KINDS[1:])
def live_loop(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Run a test of something that only the live world has on trio and on asyncio."""
    monkeypatch.setattr("tests.loops.chosen.kind", request.param)
    return str(request.param)
