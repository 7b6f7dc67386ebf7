"""Shows the verdicts of marked tests in pytest's terms: warnings, and inconclusive tests.

A verdict travels in the user properties of a test's reports, which pytest-xdist sends to its
controller and ``--junit-xml`` writes. Python's warnings are not used, because a project that turns
them into errors would fail without having asked for strict mode.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

import pytest

# Every run of pytest imports this module, and the import of `verdict` takes longer than all others.
if TYPE_CHECKING:
    from kactors.evidence.verdict import Judgement

_WARNING: Final = "kactors_warning"
_INCONCLUSIVE: Final = "kactors_inconclusive"


def mark_reports(reports: Sequence[pytest.TestReport], judgement: "Judgement") -> None:
    """Add a verdict to the reports of a test that has passed; an inconclusive one then fails."""
    for report in reports:
        report.user_properties += [(_WARNING, warning) for warning in judgement.warnings]
        if judgement.reason:
            report.user_properties.append((_INCONCLUSIVE, judgement.reason))
            if report.when == "call":
                report.outcome = "failed"
                report.longrepr = "\n".join((judgement.headline, *judgement.warning_lines()))


class Verdicts:
    """A pytest plugin that collects the verdicts of a session."""

    def __init__(self) -> None:
        self._warnings: dict[str, list[str]] = {}
        self._inconclusive = 0

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note the verdict of a test."""
        if report.when != "call":
            return
        self._inconclusive += any(name == _INCONCLUSIVE for name, _ in report.user_properties)
        for name, value in report.user_properties:
            if name == _WARNING:
                self._warnings.setdefault(report.nodeid, []).append(str(value))

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Print the warnings of all tests."""
        if self._warnings:
            terminalreporter.section("kactors: parts that were not tested", yellow=True)
        for test, warnings in self._warnings.items():
            terminalreporter.line(test)
            for warning in warnings:
                terminalreporter.line(f"  warning: {warning}")

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        """Exit as the commands do, if every test that did not pass was inconclusive."""
        # A worker of pytest-xdist that ends with status 3 would count as crashed.
        is_worker = hasattr(session.config, "workerinput")
        has_failed = exitstatus == pytest.ExitCode.TESTS_FAILED
        if has_failed and not is_worker and 0 < self._inconclusive == session.testsfailed:
            from kactors.evidence.verdict import EXIT_STATUS

            session.exitstatus = EXIT_STATUS["inconclusive"]
