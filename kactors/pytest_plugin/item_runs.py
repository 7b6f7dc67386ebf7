"""Takes a test of pytest through its setup, call and teardown, again and again.

This is the only module that replaces methods of pytest's items. The hooks of plugins run once
around all runs, so the state that they would reset for each test is reset here.
"""

import contextvars
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from types import MethodType
from typing import Any, Final, Literal

import pytest
from _pytest.logging import caplog_records_key
from greenlet import GreenletExit, getcurrent

from kactors.pytest_plugin.shared_fixtures import Definition, SharedFixtures
from kactors.pytest_plugin.verdicts import VERDICTS
from kactors.runtime.sim.watchdog import StepTooLong
from kactors.testing.sweeps.calls import is_skip

Phase = Literal["setup", "call", "teardown"]
_ENDS_RUN: Final = (GreenletExit, KeyboardInterrupt, StepTooLong)
#: pytest's plugins for the errors that Python only prints, with the functions that warn of them.
_COLLECTORS: Final = {
    "threadexception": "collect_thread_exception",
    "unraisableexception": "collect_unraisable",
}


class ItemRuns:
    """The runs of an item.

    Args:
        search: what pytest calls in the place of the test.

    Attributes:
        phase: the one that is under way, or in which the latest run has failed.
    """

    def __init__(self, item: Any, fixtures: SharedFixtures, search: Callable[[], None]) -> None:
        self.phase: Phase = "setup"
        self._item, self._fixtures = item, fixtures
        self._setup, self._call, self._teardown = item.setup, item.runtest, item.teardown
        self._own_methods = {
            **dict.fromkeys(("setup", "teardown"), lambda: None),
            "runtest": search,
        }
        self._errors: list[tuple[Phase, BaseException]] | None = None
        self._made: list[tuple[Definition, Any]] = []
        self._context = contextvars.Context()

    @contextmanager
    def replacing(self) -> Iterator[None]:
        """Let pytest call the search, and leave the fixtures to its runs."""
        with _attributes(self._item, self._own_methods):
            yield

    def begin(self) -> None:
        """Prepare the runs, and note what the shared fixtures have left for each of them."""
        self._context = contextvars.copy_context()
        # Simulated threads are greenlets, so coverage needs what `concurrency = greenlet` does.
        if getattr(tracer := sys.gettrace(), "concur_id_func", True) is None:
            setattr(tracer, "concur_id_func", getcurrent)  # noqa: B010 - its type is unknown

    @contextmanager
    def around(self) -> Iterator[None]:
        """Return the context of a run, outside of its world."""
        item = self._item
        self._fixtures.files.restore()
        verdicts, hooks = item.config.stash[VERDICTS], item.config.hook
        # To format a traceback takes longer than most runs, and only the last one is shown.
        brief = dict.fromkeys(
            ("repr_failure", "_repr_failure_py"), lambda *_, **__: "It has failed."
        )
        verdicts.is_within_run = True
        try:
            with (
                self._fixtures.within_run() as self._made,
                _attributes(item, brief),
                # Subtests would report by themselves and start the debugger, for each seed.
                _silenced(hooks.pytest_runtest_logreport),
                _silenced(hooks.pytest_exception_interact),
            ):
                yield
        finally:
            verdicts.is_within_run, self._errors = False, None

    def run(self) -> None:
        """Set the test up, call it and tear it down; raise its first error."""
        __tracebackhide__ = True
        with self._set_up() as is_ready:
            if is_ready:
                self._passes("call", self._call)
        self._raise_first_error()

    def call(self) -> None:
        """Call a test that `with_fixtures` has set up; raise its first error."""
        __tracebackhide__ = True
        self._passes("call", self._call)
        self._raise_first_error()

    @contextmanager
    def with_fixtures(self) -> Iterator[None]:
        """Set the test up and tear it down; raise the first error that has not been raised."""
        __tracebackhide__ = True
        with self._set_up() as is_ready:
            if is_ready:
                yield
        self._raise_first_error()

    @contextmanager
    def _set_up(self) -> Iterator[bool]:
        """Yield whether the setup has passed, and then tear the test down; only note errors."""
        __tracebackhide__ = True
        item, function = self._item, self._item.obj
        for variable, value in self._context.items():
            variable.set(value)
        item._initrequest()
        if item.instance is not None and getattr(function, "__self__", None) is item.instance:
            item._instance = item._getinstance()
            item.obj = MethodType(function.__func__, item._instance)
        own = {"_obj": item.obj, "_instance": item.instance}
        self._errors = []
        finalizers: list[Callable[[], object]] = [self._teardown]
        try:
            with _attributes(item, {"addfinalizer": finalizers.append}):
                try:
                    yield self._passes("setup", self._setup)
                finally:
                    self._passes("teardown", partial(self._end, finalizers))
        finally:
            vars(item).update(own, _excinfo=None)  # the teardown of a `TestCase` removes them

    def _raise_first_error(self) -> None:
        __tracebackhide__ = True
        errors, self._errors = self._errors or [], []
        if failures := [one for one in errors if not is_skip(one[1])] or errors:
            self.phase, error = failures[0]
            raise error

    def note_report(self, report: pytest.TestReport, call: pytest.CallInfo[None]) -> None:
        """Keep the error of a phase or of a subtest, if a run is under way."""
        if self._errors is None:
            return
        if call.excinfo is not None and not is_skip(call.excinfo.value):
            self._errors.append((self.phase, call.excinfo.value))
        elif report.failed and not report.longreprtext.startswith("[XPASS(strict)]"):
            self._errors.append((self.phase, AssertionError(report.longreprtext)))

    def _passes(self, phase: Phase, function: Callable[[], None]) -> bool:
        __tracebackhide__ = True
        item, self.phase = self._item, phase
        if (logs := item.config.pluginmanager.get_plugin("logging-plugin")) is not None:
            logs.caplog_handler.reset()
            item.stash[caplog_records_key][phase] = logs.caplog_handler.records
        call = pytest.CallInfo.from_call(function, phase, _ENDS_RUN)
        # Fixtures look at these reports in their teardown, and unittest's errors appear only here.
        item.ihook.pytest_runtest_makereport(item=item, call=call)
        if self._errors is not None and call.excinfo and is_skip(call.excinfo.value):
            self._errors.append((phase, call.excinfo.value))
        return call.excinfo is None

    def _end(self, finalizers: list[Callable[[], object]]) -> None:
        """Call all finalizers, even if the program is being killed: they undo its mocks."""
        __tracebackhide__ = True
        errors: list[BaseException] = []
        while finalizers or self._made:
            try:
                if finalizers:
                    finalizers.pop()()
                else:
                    definition, request = self._made.pop()
                    definition.finish(request)
            except KeyboardInterrupt, StepTooLong:
                raise
            except BaseException as error:  # noqa: BLE001 - raised below
                errors.append(error)
        if errors:
            raise errors[0]
        # Filters may turn these warnings into errors, and pytest would not see those of a fork.
        config = self._item.config
        for plugin, name in _COLLECTORS.items():
            if collect := getattr(config.pluginmanager.get_plugin(plugin), name, None):  # from 8.4
                collect(config)


@contextmanager
def _silenced(hook: Any) -> Iterator[None]:
    """Let a hook of pytest call no plugin for a while."""
    listeners = hook._hookimpls
    earlier, listeners[:] = listeners.copy(), []
    try:
        yield
    finally:
        listeners[:] = earlier


@contextmanager
def _attributes(owner: object, values: dict[str, Any]) -> Iterator[None]:
    """Set attributes for a while; the tests of `unittest.mock` itself may have replaced that."""
    earlier = {name: value for name, value in vars(owner).items() if name in values}
    vars(owner).update(values)
    try:
        yield
    finally:
        for name in values:
            with suppress(KeyError):
                del vars(owner)[name]
        vars(owner).update(earlier)
