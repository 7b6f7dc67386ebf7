"""Runs tests together with their fixtures on a simulated host, once for each seed; see ADR 58.

pytest sets up, calls and reports such a test once, as any other. Its call is the search, and each
run of that takes the test through its setup, call and teardown within a world. So pytest-asyncio,
anyio, aiohttp and unittest create their loops as always, and get simulated ones.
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
from kactors.pytest_plugin.isolated_seeds import IsolatedTest, NeedsMachine
from kactors.pytest_plugin.item_runs import ItemRuns
from kactors.pytest_plugin.shared_fixtures import SharedFixtures
from kactors.pytest_plugin.shared_state import SharedState, users_modules
from kactors.pytest_plugin.tested_packages import likely_subjects, packages_of_project
from kactors.runtime.frames import OWN_PACKAGES
from kactors.testing.sweeps.caller import Caller
from kactors.testing.sweeps.calls import RUNNING_CALL, is_beside_actors, is_skip
from kactors.testing.sweeps.simulate import SeededTest, Settings, search_seeds

_MARKER: Final = "kactors_simulate"
#: The decorator has made a plain function of the test, which runs on the loop of its fixtures.
_NOT_ASYNC: Final = "ignore:.* is marked with '@pytest.mark.asyncio' but it is not an async"
_SHARES_FIXTURES: Final = (
    "The fixtures of this test do not work on a simulated host, so all seeds have shared them, and "
    "one may have hidden the failure of another"
)


@contextmanager
def simulated_locks() -> Iterator[None]:
    """Let the locks that are created meanwhile block the threads of programs in virtual time."""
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
        self._runs: ItemRuns | None = None
        self._ends_ns: list[int] = []
        self._test_modules = {getattr(item, "module", None) for item in self._items}
        self._watched: tuple[ModuleType | None, SharedState] = None, SharedState()
        config.pluginmanager.register(self._fixtures)
        # Not for the decorator alone, whose stored replays and ids would change.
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
        search = self._search_decorated if is_decorated else self._search_isolated
        runs = self._runs = ItemRuns(item, self._fixtures, lambda: search(item, runs))
        try:
            with runs.replacing():
                return (yield)
        finally:
            self._runs = None

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Show a report to the run in which it is made."""
        report = yield
        if self._runs is not None:
            self._runs.note_report(report, call)
        return report

    def _search_isolated(self, item: Any, runs: ItemRuns) -> None:
        """Search the seeds of an unedited test, which may change global variables."""
        __tracebackhide__ = True
        caller, settings = Caller.current(), _settings_of(item)
        if not isinstance(item, pytest.Function):
            _leave_out(item, caller, "it is no Python function")
        # The limit of pytest-timeout is meant for one run, in real time.
        if cancel := getattr(item.config.hook, "pytest_timeout_cancel_timer", None):
            cancel(item=item)
        values = _prepare(item, runs, self._fixtures)
        if self._watched[0] is not item.module:
            self._watched = item.module, SharedState()
        modules = [one for one in users_modules() if one not in self._test_modules]
        parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
        state = self._watched[1]
        state.watch([*map(vars, (item.module, *modules)), item.cls, *values, *parameters])
        test = IsolatedTest(runs.run, settings, caller, runs.around, state, self._ends_ns)
        LIKELY_SUBJECTS.update(likely_subjects(item.module))
        try:
            test.search(item.name)
        except NeedsMachine as need:
            self._fixtures.files.restore()
            _leave_out(item, caller, str(need))
        finally:
            LIKELY_SUBJECTS.clear()
        self._warn_of_files()

    def _search_decorated(self, item: Any, runs: ItemRuns) -> None:
        """Search the seeds of a test with `simulate`, whose global variables last through them."""
        __tracebackhide__ = True
        caller, settings = Caller.current(), getattr(item.obj, SETTINGS)
        test = _DecoratedRuns(item, runs, self._fixtures, settings)
        with suppress(NeedsMachine):
            search_seeds(SeededTest(test.run, settings, caller, test.around), item.name)
        if test.obstacle:
            with runs.around():
                runs.run()  # on the real machine, where the decorator searches by itself
            text = f"{_SHARES_FIXTURES}: {test.obstacle}"
            warnings.warn(Notice("not-simulated", text, feature="fixtures"), UntestedWarning, 1)
        self._warn_of_files()

    def _warn_of_files(self) -> None:
        for folder in self._fixtures.files.unrestored():
            text = (
                f"Seeds may have seen each other's files in {folder}, which is too large to be put "
                "back, or seems to belong to a running server."
            )
            warnings.warn(Notice("not-simulated", text, feature="files"), UntestedWarning, 1)


@attrs.define
class _DecoratedRuns:
    """The runs of a test with `simulate`, which all take place in this process.

    Attributes:
        obstacle: the error that has kept the fixtures from working in the first world.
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
        """Return the context of a run; raise `NeedsMachine` after one that has met an obstacle."""
        __tracebackhide__ = True
        if not self._is_first:
            self._fixtures.files.restore()  # or `_prepare` would keep those of the latest run
        if self._is_first or self._fixtures.end_changed():
            _prepare(self._item, self._runs, self._fixtures)
            self._fixtures.watch()
        # Beside actors, a test would see neither the files nor the environment of a program.
        outside = self._runs.with_fixtures() if self._is_beside_actors else nullcontext()
        try:
            with self._runs.around(), outside:
                yield
        finally:
            self._settings.call, self._is_first = None, False
        if self.obstacle:
            raise NeedsMachine(self.obstacle)

    def run(self) -> None:
        """Run the test, as the program of a `Call`."""
        __tracebackhide__ = True
        self._settings.call = RUNNING_CALL.get()
        try:
            if self._is_beside_actors:
                self._runs.call()
            else:
                self._runs.run()
        except Exception as error:
            is_of_setup = self._runs.phase == "setup" and not is_skip(error)
            is_refused_end = self._runs.phase == "teardown" and isinstance(error, NotSimulated)
            if self._is_first and (is_of_setup or is_refused_end):
                self.obstacle = f"{type(error).__name__}: {error}"
            raise


def _prepare(item: pytest.Function, runs: ItemRuns, fixtures: SharedFixtures) -> list[object]:
    """Make the shared fixtures of a test, and return their values."""
    item._initrequest()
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


def _leave_out(item: pytest.Item, caller: Caller, reason: str) -> NoReturn:
    """Skip a test with a warning, which makes it inconclusive in a strict session."""
    __tracebackhide__ = True
    notice = Notice("not-simulated", f"The test was not simulated: {reason}", feature="test")
    strict = item.config.getoption("--kactors-strict")
    caller.on_verdict(caller.judge(Coverage(limits=(notice,)), strict=strict))
    raise pytest.skip.Exception(f"not simulated: {reason}", _use_item_location=True)
