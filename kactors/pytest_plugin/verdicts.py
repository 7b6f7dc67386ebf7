"""Shows the verdicts of tests in pytest's terms: warnings, and inconclusive tests.

A verdict travels in the user properties of a test's reports, which pytest-xdist sends to its
controller and ``--junit-xml`` writes. Python's warnings are not used, because a project that turns
them into errors would fail without having asked for strict mode. For the same reason, the
`UntestedWarning` of a plain world is turned into a verdict, unless a filter names that class.
"""

import re
import sys
import warnings
from collections.abc import Generator, Sequence
from typing import TYPE_CHECKING, Any, Final

import pytest

from kactors.errors import UntestedWarning

# Every run of pytest imports this module, and the import of `verdict` takes longer than all others.
if TYPE_CHECKING:
    from kactors.evidence.verdict import Judgement

COVERAGE: Final = "kactors_coverage"
_WARNING: Final = "kactors_warning"
_INCONCLUSIVE: Final = "kactors_inconclusive"
#: Looked up and not imported, because a test that has not imported it has injected no fault.
_UNTESTED: Final = "kactors.faults.untested"
_UNHANDLED: Final = "kactors.runtime.sim.unhandled"


def mark_reports(
    reports: Sequence[pytest.TestReport], judgement: "Judgement", phase: str = "call"
) -> None:
    """Add a verdict to the reports of a test that has passed; if inconclusive, ``phase`` fails."""
    for report in reports:
        report.user_properties += [(_WARNING, warning) for warning in judgement.warnings]
        if judgement.reason:
            report.user_properties.append((_INCONCLUSIVE, judgement.reason))
            if report.when == phase:
                report.outcome = "failed"
                vars(report).pop("wasxfail", None)  # with which pytest would not count the failure
                report.longrepr = "\n".join((judgement.headline, *judgement.warning_lines()))


def _with_unhandled_errors() -> Generator[None, object, object]:
    """Run a phase of a test, and then report the unhandled errors of the worlds that are open."""
    __tracebackhide__ = True
    failure = None
    try:
        return (yield)
    except BaseException as error:
        failure = error
        raise
    finally:
        if unhandled := sys.modules.get(_UNHANDLED):
            unhandled.report_open_worlds(failure)


class Verdicts:
    """A pytest plugin that collects the verdicts of a session."""

    def __init__(self) -> None:
        self._warnings: dict[str, dict[str, None]] = {}
        self._coverage: dict[str, dict[str, None]] = {}
        self._inconclusive = 0
        self._untested: list[str] = []
        self._has_failed = False

    # The innermost wrapper, so that it runs inside pytest's own capture of warnings.
    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_protocol(self) -> Generator[None, object, object]:
        """Collect the warnings of a test about faults without an effect."""
        self._has_failed = False
        with warnings.catch_warnings():
            filters: Any = warnings.filters
            own_filters = [rule for rule in filters if rule[2] is UntestedWarning]
            warnings.simplefilter("always", UntestedWarning)
            filters[:0] = own_filters
            show_other = warnings.showwarning

            def show(
                message: Warning | str, category: type[Warning], *args: Any, **kw: Any
            ) -> None:
                if category is UntestedWarning:
                    self._untested += re.split(r"\n(?=\S)", str(message))  # details are indented
                else:
                    show_other(message, category, *args, **kw)

            warnings.showwarning = show
            return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self) -> Generator[None, object, object]:
        """Report the random faults of a test's examples, while the test can still fail."""
        result = yield from _with_unhandled_errors()
        if untested := sys.modules.get(_UNTESTED):
            untested.report_random_faults()
        return result

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self) -> Generator[None, object, object]:
        """Report the worlds that a test and its fixtures have left open."""
        result = yield from _with_unhandled_errors()
        if untested := sys.modules.get(_UNTESTED):
            untested.report_pending()
        return result

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Add the collected warnings to the report, unless the test has failed or was skipped."""
        report = yield
        self._has_failed |= not report.passed
        if report.when != "setup" and self._untested:
            from kactors.evidence.verdict import Coverage, judge

            texts, self._untested = self._untested, []
            if not self._has_failed:
                strict = item.config.getoption("--kactors-strict")
                judgement = judge(Coverage(), violated=False, warnings=texts, strict=strict)
                mark_reports([report], judgement, report.when)
                # JUnit XML has the properties of the last report, which come from the item.
                item.user_properties += [(_WARNING, text) for text in judgement.warnings]
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note the verdict of a test."""
        if report.failed:
            self._inconclusive += any(name == _INCONCLUSIVE for name, _ in report.user_properties)
        for name, value in report.user_properties:
            if name in {_WARNING, COVERAGE}:
                texts = self._warnings if name == _WARNING else self._coverage
                texts.setdefault(report.nodeid, {})[str(value)] = None

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Print what the searches of all tests have covered, and their warnings."""
        if self._coverage:
            terminalreporter.section("kactors: what was tested")
        for test, texts in self._coverage.items():
            terminalreporter.line(f"{test}: {' '.join(texts)}")
        if self._warnings:
            terminalreporter.section("kactors: parts that were not tested", yellow=True)
        for test, texts in self._warnings.items():
            terminalreporter.line(test)
            for warning in texts:
                terminalreporter.line(f"  warning: {warning}")

    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        """Exit as the commands do, if every test that did not pass was inconclusive."""
        # A worker of pytest-xdist that ends with status 3 would count as crashed.
        is_worker = hasattr(session.config, "workerinput")
        has_failed = exitstatus == pytest.ExitCode.TESTS_FAILED
        if has_failed and not is_worker and 0 < self._inconclusive == session.testsfailed:
            from kactors.evidence.verdict import EXIT_STATUS

            session.exitstatus = EXIT_STATUS["inconclusive"]
