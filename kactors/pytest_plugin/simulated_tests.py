"""Runs pytest tests together with their fixtures on a simulated host, once for each seed.

A *world* is one simulation, with virtual time and a simulated network. Its seed decides the order
of threads, tasks and messages. A *search* runs a test in a new world for each of many seeds, to
find one with which it fails.

pytest sets up, calls and reports such a test once, like any other. `ItemRuns` replaces that call
with the search, and each run of the search takes the test through its real setup, call and teardown
within a world. So pytest-asyncio, anyio, aiohttp and unittest create their event loops as always,
and get simulated ones. Fixtures with a wider scope than the function are *shared*: where possible,
`SharedFixtures` creates them once, outside of all worlds.

There are two kinds of tests:

* An *isolated* test is an ordinary one, chosen with ``--kactors-simulate`` or the marker
  ``kactors_simulate``. It was not written to be repeated, so its seeds run in forked processes. If
  it needs something that is not simulated, it runs once on the real machine. It is left out, which
  is a gap, if it would reach a real server or end pytest's process there.
* A *decorated* test has ``@simulate``, which stores its settings in the attribute `SETTINGS` of the
  function. Its seeds run in this process. If its fixtures do not work in a world, they are created
  once on the real machine, and only the test's body is simulated.

ADR 58 gives the reasons for this design.
"""

import inspect
import warnings
from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from types import ModuleType
from typing import Any, Final, NoReturn

import attrs
import pytest

from kactors.console.search_options import SETTINGS
from kactors.errors import KactorsError, UntestedWarning
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage
from kactors.programs import patches
from kactors.programs.current import current
from kactors.programs.errors import NotSimulated
from kactors.programs.patches import files as file_patches
from kactors.programs.processes.preemption import LIKELY_SUBJECTS
from kactors.pytest_plugin.isolated_seeds import IsolatedTest, LeftOut, NeedsMachine
from kactors.pytest_plugin.item_runs import ItemRuns
from kactors.pytest_plugin.shared_fixtures import SharedFixtures
from kactors.pytest_plugin.shared_state import SharedState, users_modules
from kactors.pytest_plugin.tested_packages import likely_subjects, packages_of_project
from kactors.pytest_plugin.verdicts import RAN_FOR_REAL
from kactors.runtime.frames import OWN_PACKAGES
from kactors.testing.sweeps.caller import Caller
from kactors.testing.sweeps.calls import RUNNING_CALL, is_beside_actors, is_skip
from kactors.testing.sweeps.simulate import SeededTest, Settings, search_seeds

_MARKER: Final = "kactors_simulate"
_TIMEOUT: Final = pytest.StashKey[object]()
#: A filter for a warning of pytest-asyncio that does not apply: `simulate` wraps an async test in a
#: plain function, but still runs it on the loop of its fixtures.
_NOT_ASYNC: Final = "ignore:.* is marked with '@pytest.mark.asyncio' but it is not an async"
_SHARES_FIXTURES: Final = (
    "The fixtures of this test do not work on a simulated host, so all seeds have shared them, and "
    "one may have hidden the failure of another"
)


@contextmanager
def simulated_locks() -> Iterator[None]:
    """Make the locks that are created in this context usable within a world.

    A shared fixture is created outside of all worlds. With a real lock, a simulated thread that
    waits for it would block the whole simulation.
    """
    patches.install()
    file_patches.install()
    before, current.simulates_locks = current.simulates_locks, True
    try:
        yield
    finally:
        current.simulates_locks = before


class SimulatedTests:
    """A pytest plugin for the tests that the option, the marker or the decorator has chosen."""

    def __init__(self, config: pytest.Config, items: Iterable[pytest.Item]) -> None:
        self._items = set(items)
        self._fixtures = SharedFixtures()
        # The runs of the test that pytest is running now, if it is one of ours.
        self._runs: ItemRuns | None = None
        # The virtual times at which the runs in this process have ended; see `IsolatedTest`.
        self._ends_ns: list[int] = []
        self._test_modules = {getattr(item, "module", None) for item in self._items}
        # The objects that a run must not change unnoticed. The tests of one module share them.
        self._watched_state = SharedState()
        self._watched_module: ModuleType | None = None
        config.pluginmanager.register(self._fixtures)
        # The project's packages count as the user's code even if they are installed. This is left
        # out if all tests are decorated, because it would change their saved replays and the ids of
        # their failures.
        if any(SETTINGS not in item.keywords for item in self._items):
            OWN_PACKAGES.update(
                packages_of_project(config.rootpath), config.getini("kactors_packages")
            )
            config.add_cleanup(OWN_PACKAGES.clear)
        for item in self._items:
            if SETTINGS in item.keywords and item.get_closest_marker("asyncio"):
                item.add_marker(pytest.mark.filterwarnings(_NOT_ASYNC))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        """Put the search in the place of a test."""
        is_decorated = SETTINGS in item.keywords
        # With `@given` above the decorator, each example has a search of its own.
        if item not in self._items or (is_decorated and "hypothesis" in item.keywords):
            return (yield)
        if not isinstance(item, pytest.Function):  # such as a doctest, which runs as always
            return (yield)
        search = self._search_decorated if is_decorated else self._search_isolated
        runs = self._runs = ItemRuns(item, self._fixtures, lambda: search(item, runs))
        try:
            with runs.replacing():
                return (yield)
        finally:
            self._runs = None

    @pytest.hookimpl(tryfirst=True, optionalhook=True)
    def pytest_timeout_set_timer(self, item: pytest.Item, settings: object) -> None:
        """Keep the limit of pytest-timeout, in case the test has to run for real."""
        item.stash[_TIMEOUT] = settings

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Say so if a chosen test cannot be simulated, because it is no function."""
        if item in self._items and not isinstance(item, pytest.Function):
            _warn_of_real_run(item, "it is not a Python function")

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Pass each report to the run under way, which learns of its errors from it."""
        report = yield
        if self._runs is not None:
            self._runs.note_report(report, call)
        return report

    def _search_isolated(self, item: Any, runs: ItemRuns) -> None:
        """Search the seeds of an isolated test, which may change global variables."""
        __tracebackhide__ = True
        # The caller has the session's options, and receives the verdict.
        caller, settings = Caller.current(), _settings_of(item)
        caller.on_search()
        # The limit of pytest-timeout is meant for one run, in real time.
        if cancel := getattr(item.config.hook, "pytest_timeout_cancel_timer", None):
            cancel(item=item)
        fixture_values = _prepare(item, runs, self._fixtures)
        state = self._watch_shared_state(item, fixture_values)
        test = IsolatedTest(
            runs.run, settings, caller, runs.around, state, self._ends_ns, item.module.__name__
        )
        # Threads do not switch within installed packages. Note which of them seem to be under test,
        # so that the user can be told.
        LIKELY_SUBJECTS.update(likely_subjects(item.module))
        reason = ""
        try:
            test.search(item.name)
        except LeftOut as need:
            self._fixtures.files.restore()
            _leave_out(caller, str(need))
        except NeedsMachine as need:
            reason = str(need)
        finally:
            LIKELY_SUBJECTS.clear()
        if reason:  # outside of the `except`, which would become the context of the test's error
            if _TIMEOUT in item.stash:
                item.config.hook.pytest_timeout_set_timer(item=item, settings=item.stash[_TIMEOUT])
            with runs.around():
                runs.run()
            _warn_of_real_run(item, reason)
        self._warn_of_files()

    def _watch_shared_state(self, item: Any, fixture_values: list[object]) -> SharedState:
        """Record the state of the objects that outlive a run of a test.

        One forked process runs seed after seed, until a run changes any of these objects.
        """
        if self._watched_module is not item.module:
            self._watched_module, self._watched_state = item.module, SharedState()
        modules = [item.module]
        modules += [module for module in users_modules() if module not in self._test_modules]
        parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
        self._watched_state.watch([*map(vars, modules), item.cls, *fixture_values, *parameters])
        return self._watched_state

    def _search_decorated(self, item: Any, runs: ItemRuns) -> None:
        """Search the seeds of a test with `simulate`, whose global variables last through them."""
        __tracebackhide__ = True
        caller, settings = Caller.current(), getattr(item.obj, SETTINGS)
        test = _DecoratedRuns(item, runs, self._fixtures, settings)
        with suppress(NeedsMachine):  # `test.obstacle` then has the reason
            search_seeds(SeededTest(test.run, settings, caller, test.around), item.name)
        if test.obstacle:
            with runs.around():
                # The fixtures are set up on the real machine. The decorator sees that it is not
                # within a run, and so searches the seeds of the test's body by itself.
                runs.run()
            text = (
                f"{_SHARES_FIXTURES}: {test.obstacle}. To avoid that, create what the test "
                "changes in its body."
            )
            warnings.warn(Notice("not-simulated", text, feature="fixtures"), UntestedWarning, 1)
        self._warn_of_files()

    def _warn_of_files(self) -> None:
        """Warn about the folders of shared fixtures that were not restored between the runs."""
        for folder in self._fixtures.files.unrestored():
            text = (
                f"Seeds may have seen each other's files in {folder}, which is too large to be "
                "restored, or seems to belong to a running server. If the test writes there, "
                "create the folder in a fixture with the scope 'function'."
            )
            warnings.warn(Notice("not-simulated", text, feature="files"), UntestedWarning, 1)


@attrs.define
class _DecoratedRuns:
    """The runs of a test with `simulate`, which all take place in this process.

    Attributes:
        obstacle: the error that has kept the fixtures from working in the first world; empty if
            they work.
        _is_first: True until the first run has ended.
        _is_beside_actors: True for an async test with the parameter ``system``. It runs as a task
            of a host's actor system. Any other test runs as a *program*: a simulated process with
            its own files and environment variables.
    """

    _item: Any
    _runs: ItemRuns
    _fixtures: SharedFixtures
    _settings: Settings
    obstacle: str = ""
    _is_first: bool = True
    _is_beside_actors: bool = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        self._is_beside_actors = is_beside_actors(inspect.unwrap(self._item.obj))

    @contextmanager
    def around(self) -> Iterator[None]:
        """Enclose a run and its world; raise `NeedsMachine` if the run has met an obstacle."""
        __tracebackhide__ = True
        if not self._is_first:
            # Otherwise `_prepare` would take the files of the previous run for the initial ones.
            self._fixtures.files.restore()
        # A shared fixture that the previous run has changed is torn down, and created again.
        if self._is_first or self._fixtures.end_changed():
            _prepare(self._item, self._runs, self._fixtures)
            self._fixtures.watch()
        # A test beside actors would not see the files and variables that fixtures set up within a
        # program, so its fixtures are set up here, outside of the world.
        outside = self._runs.with_fixtures() if self._is_beside_actors else nullcontext()
        try:
            with self._runs.around(), outside:
                yield
        finally:
            self._settings.call, self._is_first = None, False
        if self.obstacle:
            raise NeedsMachine(self.obstacle)

    def run(self) -> None:
        """Run the test once; the search calls this within the world, on the simulated host."""
        __tracebackhide__ = True
        # This tells the decorator to run the test's body in this world, instead of searching.
        self._settings.call = RUNNING_CALL.get()
        try:
            if self._is_beside_actors:
                self._runs.call()
            else:
                self._runs.run()
        except Exception as error:
            # If the fixtures fail in the very first run, the simulation is the likely cause. In a
            # later run, the seed is, and the error is an ordinary failure of the test.
            setup_failed = self._runs.phase == "setup" and not is_skip(error)
            teardown_refused = self._runs.phase == "teardown" and isinstance(error, NotSimulated)
            if self._is_first and (setup_failed or teardown_refused):
                self.obstacle = f"{type(error).__name__}: {error}"
            raise


def _prepare(item: pytest.Function, runs: ItemRuns, fixtures: SharedFixtures) -> list[object]:
    """Make the shared fixtures of a test, and return their values."""
    item._initrequest()  # pytest's own way to reset the fixtures of an item for another run
    with simulated_locks():
        values = fixtures.prepare(item)
    runs.begin()
    return values


def _settings_of(item: pytest.Item) -> Settings:
    """Return the arguments of a test's marker."""
    marker = item.get_closest_marker(_MARKER)
    names = ("seeds", "timing", "timeout")
    if marker is not None and (marker.args or marker.kwargs.keys() - set(names)):
        raise KactorsError(f"the marker {_MARKER} takes only the keywords {', '.join(names)}")
    return Settings(**marker.kwargs) if marker else Settings()


def _warn_of_real_run(item: pytest.Item, reason: str) -> None:
    """Report a test that has run only for real; a gap if its marker asks for the simulation."""
    text = f"The test was not simulated: {reason}\n    {RAN_FOR_REAL}"
    case = "" if item.get_closest_marker(_MARKER) else "real"
    warnings.warn(Notice("not-simulated", text, case=case, feature="test"), UntestedWarning, 1)


def _leave_out(caller: Caller, reason: str) -> NoReturn:
    """Leave a test out: it is inconclusive, or skipped if its gap is accepted."""
    __tracebackhide__ = True
    notice = Notice("not-simulated", f"The test was not simulated: {reason}", feature="test")
    caller.on_verdict(caller.judge(Coverage(limits=(notice,))))
    raise pytest.skip.Exception(f"not simulated: {reason}", _use_item_location=True)
