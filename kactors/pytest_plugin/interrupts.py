"""Keeps the results of a session at Ctrl-C and SIGTERM, from its first search on."""

import os
import signal
import sys
from collections.abc import Generator
from contextlib import ExitStack
from typing import Any, Final

import pytest

from kactors.pytest_plugin.verdicts import mark_reports


class Interrupts:
    """A pytest plugin that reports an interrupted test as inconclusive, and not as passed."""

    def __init__(self, config: pytest.Config) -> None:
        self._has_occurred = False
        self._config = config
        self._is_armed = False
        self._is_worker = hasattr(config, "workerinput")
        self._running: dict[str, dict[str, Any]] = {}

    def arm(self) -> None:
        """Treat SIGTERM like Ctrl-C for the rest of the session, unless the project handles it."""
        self._is_armed = True
        if signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
            return
        from kactors.signals import sigterm_as_ctrl_c

        handling = ExitStack()
        handling.enter_context(sigterm_as_ctrl_c())
        self._config.add_cleanup(handling.close)
        os.register_at_fork(after_in_child=handling.close)  # other tests terminate their forks

    def stop(self, session: pytest.Session) -> None:
        """End the session after the running test, which still has a failure to report."""
        self._has_occurred = True
        session.shouldstop = "the results cover only what was done until then"

    def pytest_runtest_logstart(self, nodeid: str, location: object) -> None:
        """Note that a test begins, here or in a worker of pytest-xdist."""
        self._running[nodeid] = {"location": location, "keywords": {}, "longrepr": None}

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Tell the controller of pytest-xdist, which imports no test, that there are searches."""
        report = yield
        if self._is_worker and "kactors.testing.sweeps" in sys.modules:
            vars(report)["kactors_searches"] = True
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note that a test has its result."""
        if hasattr(report, "kactors_searches") and not self._is_worker:
            self.arm()
        if report.when != "setup" or not report.passed:
            self._running.pop(report.nodeid, None)
        elif hasattr(report, "node") and report.nodeid in self._running:
            self._running[report.nodeid]["node"] = report.node  # JUnit XML groups by the worker

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Fail the tests that were running."""
        # pytest and pytest-xdist have subclasses for other reasons to stop, such as ``-x``.
        if not self._is_armed or excinfo.type is not KeyboardInterrupt:
            return
        from kactors.evidence.verdict import Coverage, judge

        self._has_occurred = True
        for nodeid, fields in list(self._running.items()):
            call = pytest.TestReport(nodeid, outcome="passed", when="call", **fields)
            teardown = pytest.TestReport(nodeid, outcome="passed", when="teardown", **fields)
            mark_reports([call, teardown], judge(Coverage(), interrupted=True))
            call.longrepr = f"{call.longrepr}\n{excinfo.value}".strip()
            for report in (call, teardown):
                self._config.hook.pytest_runtest_logreport(report=report)

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Let the verdicts of the tests decide the exit status, as they do for a command."""
        if self._has_occurred and session.testsfailed and not self._is_worker:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED


INTERRUPTS: Final = pytest.StashKey[Interrupts]()
