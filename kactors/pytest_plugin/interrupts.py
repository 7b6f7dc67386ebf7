"""Keeps the results of a session at Ctrl-C and SIGTERM, from its first search on."""

import os
import signal
from contextlib import ExitStack, suppress
from typing import Any, Final

import pytest

from kactors.pytest_plugin.verdicts import mark_reports
lazy from kactors.evidence.notice import Notice
lazy from kactors.evidence.verdict import Coverage, judge
lazy from kactors.system.signals import handled, sigterm_as_ctrl_c


class Interrupts:
    """A pytest plugin that reports an interrupted test with its findings, or as inconclusive."""

    def __init__(self, config: pytest.Config) -> None:
        self._has_occurred = False
        self._config = config
        self._is_armed = False
        self._is_worker = hasattr(config, "workerinput")
        self._running: dict[str, dict[str, Any]] = {}
        self._findings: dict[str, dict[str, Any]] = {}
        self._process = os.getpid()

    def arm(self) -> None:
        """Treat SIGTERM like Ctrl-C for the rest of the session, unless the project handles it."""
        self._share({})
        if signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:
            return
        handling = ExitStack()
        handling.enter_context(sigterm_as_ctrl_c())
        self._config.add_cleanup(handling.close)
        os.register_at_fork(after_in_child=handling.close)  # other tests terminate their forks

    def note_finding(self, nodeid: str, finding: "Notice") -> None:
        """Keep a finding of a running test, which an interrupt may prevent from reporting it."""
        findings = self._findings.get(nodeid, {})
        if finding.id not in findings:
            self._share({nodeid: findings | {finding.id: finding.as_json()}})

    def _share(self, findings: dict[str, Any]) -> None:
        """Note that a search runs, and what it has found, also in the controller of this worker."""
        self._is_armed = True
        self._findings |= findings
        channel = getattr(self._config, "workerinput", {}).get("kactors")
        if channel is not None and os.getpid() == self._process:
            with suppress(OSError):  # the controller has been interrupted already
                channel.send(findings)

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        """Listen to a worker of pytest-xdist, whose reports are not read after an interrupt."""
        node.workerinput["kactors"] = node.gateway.newchannel()
        node.workerinput["kactors"].setcallback(self._share)
        # The news of a search arrives in another thread, which cannot install a handler.
        if signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
            handling = ExitStack()
            handling.enter_context(handled(signal.SIGTERM, self._on_first_sigterm))
            self._config.add_cleanup(handling.close)

    def _on_first_sigterm(self, number: int, _frame: object) -> None:
        signal.signal(number, signal.SIG_DFL)
        if self._is_armed:
            self.arm()
        signal.raise_signal(number)

    def stop(self, session: pytest.Session) -> None:
        """End the session after the running test, which still has a failure to report."""
        self._has_occurred = True
        session.shouldstop = "the results cover only what was done until then"

    def pytest_runtest_logstart(self, nodeid: str, location: object) -> None:
        """Note that a test begins, here or in a worker of pytest-xdist."""
        self._running[nodeid] = {"location": location, "keywords": {}, "longrepr": None}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note that a test has its result."""
        if report.when != "setup" or not report.passed:
            self._running.pop(report.nodeid, None)
        elif hasattr(report, "node") and report.nodeid in self._running:
            self._running[report.nodeid]["node"] = report.node  # JUnit XML groups by the worker

    def pytest_keyboard_interrupt(self, excinfo: pytest.ExceptionInfo[BaseException]) -> None:
        """Fail the tests that were running."""
        # pytest and pytest-xdist have subclasses for other reasons to stop, such as ``-x``.
        if not self._is_armed or excinfo.type is not KeyboardInterrupt:
            return
        self._has_occurred = True
        for nodeid, fields in list(self._running.items()):
            call = pytest.TestReport(nodeid, outcome="failed", when="call", **fields)
            teardown = pytest.TestReport(nodeid, outcome="passed", when="teardown", **fields)
            findings = map(Notice.from_json, self._findings.get(nodeid, {}).values())
            judgement = judge(Coverage(), findings=findings, interrupted=True)
            mark_reports([call, teardown], judgement)
            texts = (finding.with_id for finding in judgement.findings)
            call.longrepr = "\n".join((judgement.headline, *texts, str(excinfo.value))).strip()
            for report in (call, teardown):
                self._config.hook.pytest_runtest_logreport(report=report)

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Let the verdicts of the tests decide the exit status, as they do for a command."""
        if self._has_occurred and session.testsfailed and not self._is_worker:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED


INTERRUPTS: Final = pytest.StashKey[Interrupts]()
