"""The pytest plugin: the options, the verdicts and the interrupts of all tests that use kactors.

Every run of pytest imports it, so it imports the rest of kactors only when a test needs that. Only
the marker ``kactors`` needs the Kubernetes model; `kactors.operators.marked_tests` runs such tests.
"""

# pytest reads every name of a plugin, which would resolve lazy imports.
# ruff: noqa: PLC0415

import gc
import os
import sys
from collections.abc import Generator, Iterator
from contextlib import ExitStack
from functools import cache
from typing import TYPE_CHECKING, Any

import pytest

from kactors.console.search_options import RUNNING_TEST, SETTINGS
from kactors.pytest_plugin.interrupts import INTERRUPTS, Interrupts
from kactors.pytest_plugin.redacted_reports import RedactedReports
from kactors.pytest_plugin.search_settings import SearchSettings, add_search_options
from kactors.pytest_plugin.unused_options import UNUSED_OPTIONS, UnusedOptions
from kactors.pytest_plugin.verdicts import VERDICTS, Verdicts

if TYPE_CHECKING:
    from kactors.testing.sweeps.caller import Caller

MARKER = "kactors"
SIMULATE = "kactors_simulate"


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options of the command line."""
    group = parser.getgroup("kactors")
    group.addoption(
        "--kactors-replay",
        metavar="SEED[:FAULTS]",
        help="repeat a failed run of a test: the value that the failure has printed",
    )
    group.addoption(
        "--kactors-strict",
        action="store_true",
        help="treat a test with a warning as inconclusive, like one with a gap",
    )
    group.addoption(
        "--kactors-keep-going",
        action="store_true",
        help="continue the search of a test after a failure, and report each cause once",
    )
    group.addoption(
        "--kactors-simulate",
        action="store_true",
        help="run each test with its fixtures on a simulated host, in virtual time, for many "
        "seeds; one that needs the real machine runs there once",
    )
    group.addoption(
        "--kactors-timing",
        choices=("ideal", "varied", "stalls", "overloaded"),
        help="the timing of simulated tests; `overloaded` has stalls of up to a second "
        "(default: that of the marker or the decorator, or stalls)",
    )
    add_search_options(group)
    parser.addini(
        "kactors_packages",
        type="args",
        help="the installed packages that are under test, within which simulated threads switch",
    )


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Exclude the modules of kactors from pytest's rewriting of assertions.

    pytest rewrites the assertions in every module of a distribution with a plugin, which makes them
    slower.
    """
    hook: Any = early_config.pluginmanager.rewrite_hook
    getattr(hook, "_must_rewrite", set()).discard("kactors")
    getattr(hook, "_marked_for_rewrite_cache", {}).clear()
    if getattr(early_config.known_args_namespace, SIMULATE, False):
        from kactors.pytest_plugin.simulated_tests import simulated_locks

        # Those that modules create when they are imported, which begins with ``conftest.py``.
        locks = ExitStack()
        locks.enter_context(simulated_locks())
        early_config.add_cleanup(locks.close)


def pytest_configure(config: pytest.Config) -> None:
    """Register the marker ``kactors``, and the plugins for verdicts, interrupts and options."""
    SearchSettings.of(config)  # which refuses options that contradict each other
    config.stash[VERDICTS], config.stash[INTERRUPTS] = Verdicts(config), Interrupts(config)
    config.pluginmanager.register(config.stash[VERDICTS])
    config.pluginmanager.register(config.stash[INTERRUPTS])
    config.pluginmanager.register(RedactedReports(config))
    config.stash[UNUSED_OPTIONS] = UnusedOptions(config)
    config.pluginmanager.register(config.stash[UNUSED_OPTIONS])
    if folder := config.option.basetemp:  # simulated hosts recognize only the default one
        listed = (os.environ.get("KACTORS_SHARED_FOLDERS", ""), os.path.realpath(folder))
        environment = pytest.MonkeyPatch()
        environment.setenv("KACTORS_SHARED_FOLDERS", os.pathsep.join(listed))
        config.add_cleanup(environment.undo)
    config.addinivalue_line(
        "markers",
        "kactors(seeds=20, storm='controller', masters=1, nodes=1, chaos=10.0, oracles=(), "
        "live=False): run the test in a simulated cluster, once for each seed, under drawn faults",
    )
    config.addinivalue_line(
        "markers",
        f"{SIMULATE}(seeds=20, timing='stalls', timeout=3600.0): run the test with its fixtures "
        "on a simulated host, in virtual time, once for each seed",
    )


def pytest_collection_finish(session: pytest.Session) -> None:
    """Register the plugin for the tests that run on a simulated host, if there are any."""
    is_asked_for = session.config.getoption("--kactors-simulate")
    items = [
        item
        for item in session.items
        if item.get_closest_marker(MARKER) is None
        and (is_asked_for or item.get_closest_marker(SIMULATE) or SETTINGS in item.keywords)
    ]
    if items and not session.config.getoption("setuponly", False):  # which would call no search
        from kactors.pytest_plugin.simulated_tests import SimulatedTests

        session.config.pluginmanager.register(SimulatedTests(session.config, items))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    """Run a marked test with all its seeds; leave other tests to pytest."""
    marker = item.get_closest_marker(MARKER)
    if marker is None:
        return None
    from kactors.system.platforms import why_unsupported

    if reason := why_unsupported():
        raise pytest.UsageError(reason)
    from kactors.operators.marked_tests.protocol import run_item

    run_item(item, nextitem, marker)
    return True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, object, object]:
    """Offer the options of the command line to `sweep` and `simulate`, if the test calls them."""
    __tracebackhide__ = True

    @cache  # it counts the sweeps of the test
    def caller() -> "Caller":
        from kactors.pytest_plugin.caller import caller_of

        return caller_of(item)

    before = RUNNING_TEST.set(caller)
    # An `IsolatedAsyncioTestCase` has copied its context when it was created.
    if (
        context := getattr(getattr(item, "instance", None), "_asyncioTestContext", None)
    ) is not None:
        context.run(RUNNING_TEST.set, caller)
    try:
        result = yield
    finally:
        RUNNING_TEST.reset(before)
    if caller.cache_info().currsize:
        caller().finish()
    return result


def pytest_unconfigure() -> None:
    """Stop the process of the prepared cluster."""
    prepared = sys.modules.get("kactors.operators.scripted.prepared")
    if prepared is not None:
        prepared.close()
        gc.freeze()  # else Python searches through all of it for garbage before it ends


@pytest.fixture
def kactors_cluster(request: pytest.FixtureRequest) -> Iterator[Any]:
    """Return the cluster of a test that is marked ``kactors``."""
    if request.node.get_closest_marker(MARKER) is None:
        pytest.fail(
            "the fixture `cluster` is for tests with the marker: put @pytest.mark.kactors before "
            "the test, or define a fixture `cluster` of your own, which then takes its place",
            pytrace=False,
        )
    from kactors.operators.marked_tests.run import cluster_of

    with cluster_of(request.node) as cluster:
        yield cluster


@pytest.fixture(name="cluster")  # the module of that name would take its place here
def same_cluster(kactors_cluster: Any) -> Any:
    """Return `kactors_cluster`; a fixture ``cluster`` of the test's own module overrides it."""
    return kactors_cluster
