"""Shows the verdicts of tests in pytest's terms: warnings, and inconclusive tests.

A verdict travels in the user properties of a test's reports, which pytest-xdist sends to its
controller and ``--junit-xml`` writes. Python's warnings are not used, because a project that turns
them into errors would fail without having asked for strict mode. For the same reason, the
`UntestedWarning` of a plain world is turned into a verdict, unless a filter names that class.
"""

import json
import os
import sys
import warnings
from collections.abc import Generator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

import pytest

from kactors.errors import UntestedWarning
from kactors.pytest_plugin.search_settings import read_acceptance

# Every run of pytest imports this module, and the import of `verdict` takes longer than all others.
if TYPE_CHECKING:
    from kactors.evidence.acceptance import Acceptance
    from kactors.evidence.notice import Notice
    from kactors.evidence.verdict import Judgement

COVERAGE: Final = "kactors_coverage"
_WARNING: Final = "kactors_warning"
_FINDING: Final = "kactors_finding"
_ACCEPTED: Final = "kactors_accepted"
_INCONCLUSIVE: Final = "kactors_inconclusive"
_TESTS_NAMED: Final = 5
"""More tests with the same coverage are only counted, unless the session is verbose."""
#: Looked up and not imported, because a test that has not imported it has injected no fault.
_UNTESTED: Final = "kactors.faults.untested"
_UNHANDLED: Final = "kactors.runtime.sim.unhandled"
_CALLER: Final = "kactors.testing.sweeps.caller"


def scope_of(test: pytest.Item | pytest.TestReport) -> dict[str, str]:
    """Return the fields that name a test in the ids of its findings and warnings."""
    return {"test_file": test.nodeid.partition("::")[0], "test": test.location[2]}


def _properties(judgement: "Judgement") -> list[tuple[str, object]]:
    properties: list[tuple[str, object]] = [
        *((_WARNING, warning.with_id) for warning in judgement.warnings),
        *((_FINDING, finding.id) for finding in judgement.findings),
        *((_ACCEPTED, known.with_id.partition("\n")[0]) for known in judgement.accepted_findings),
    ]
    # Only the exceptions of a test have its name. The runs of a harness, such as for Raft, go on.
    if any("test" in finding.fields for finding in judgement.accepted_findings):
        properties.append((COVERAGE, "A run with an accepted failure tests nothing after it."))
    if "KACTORS_TEMPORARY_REPLAYS" in os.environ:  # for `kactors.search.pytest_runs`
        properties.append(("kactors_verdict", json.dumps(judgement.as_json())))
    if judgement.reason:
        properties.append((_INCONCLUSIVE, str(judgement.reason)))
    return properties


def mark_reports(
    reports: Sequence[pytest.TestReport], judgement: "Judgement", phase: str = "call"
) -> None:
    """Add a verdict to the reports of a test; if it is inconclusive, ``phase`` fails."""
    for report in reports:
        report.user_properties += _properties(judgement)
        for notice in (*judgement.accepted_findings, *judgement.accepted_warnings):
            vars(report).setdefault(_ACCEPTED, []).append(notice.as_json())
        if judgement.reason and report.when == phase:
            report.outcome = "failed"
            vars(report)[_INCONCLUSIVE] = not _is_outdated_replay(judgement)
            vars(report).pop("wasxfail", None)  # with which pytest would not count the failure
            report.longrepr = "\n".join((judgement.headline, *judgement.warning_lines()))


def _is_outdated_replay(judgement: "Judgement") -> bool:
    """Return whether the faults of a replay never struck, for which the exit status is 1."""
    required = (evidence for part in judgement.evidence.values() for evidence in part)
    return any(evidence.code == "run-repeated" and not evidence.observed for evidence in required)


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
    """A pytest plugin that collects the verdicts of a session.

    Attributes:
        pending: the verdicts of the running test that no report has yet.
        is_within_run: whether reports are those of one seed, which nobody gets to see.
    """

    def __init__(self, config: pytest.Config) -> None:
        self.pending: list[Judgement] = []
        self._config = config
        self._texts: dict[str, dict[str, dict[str, None]]] = {
            COVERAGE: {},
            _ACCEPTED: {},
            _WARNING: {},
        }
        self._inconclusive = 0
        self._untested: list[Notice] = []
        self._has_failed = self.is_within_run = False
        self._of_session: Judgement | None = None
        self._unused_ids = None
        if config.getoption("--kactors-accept") or config.getoption("--kactors-accept-file"):
            from kactors.pytest_plugin.unused_ids import UnusedIds

            self._unused_ids = UnusedIds(config, self.acceptance)

    @cached_property
    def acceptance(self) -> "Acceptance":
        """The findings and the warnings that the session accepts."""
        return read_acceptance(self._config)

    def _judge(self, warnings: "Sequence[Notice]") -> "Judgement":
        from kactors.evidence.verdict import Coverage, judge

        return judge(
            Coverage(),
            warnings=warnings,
            acceptance=self.acceptance,
            strict=self._config.getoption("--kactors-strict"),
            reports_unused=False,
        )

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
                    from kactors.evidence.notice import as_warning

                    self._untested += map(as_warning, getattr(message, "args", (str(message),)))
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
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Add the verdicts of searches to a report, and the warnings of a test that has passed."""
        report = yield
        if self.is_within_run:
            return report
        self._has_failed |= not report.passed
        caller = sys.modules.get(_CALLER)
        if (
            caller
            and call.excinfo
            and isinstance(error := call.excinfo.value, caller.MissingEvidence)
        ):
            self.pending.append(error.judgement)
        if report.when != "setup" and self._untested:
            untested, self._untested = self._untested, []
            if not self._has_failed:
                scope = scope_of(item)
                self.pending.append(self._judge([notice.within(**scope) for notice in untested]))
        for judgement in self.pending:
            mark_reports([report], judgement, call.when)
            # JUnit XML has the properties of the last report, which come from the item.
            item.user_properties += _properties(judgement)
        self.pending.clear()
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note the verdict of a test."""
        if report.failed and getattr(report, _INCONCLUSIVE, False):
            self._inconclusive += 1
        for name, value in report.user_properties:
            if name in self._texts:
                self._texts[name].setdefault(report.nodeid, {})[str(value)] = None
        if self._unused_ids is not None:
            self._unused_ids.add(report, scope_of(report))

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Print what the searches have covered, their accepted findings, and the warnings."""
        if self._texts[COVERAGE]:
            terminalreporter.section("kactors: what was tested")
        tests_by_text: dict[str, list[str]] = {}
        for test, texts in self._texts[COVERAGE].items():
            tests_by_text.setdefault(" ".join(texts), []).append(test)
        for text, tests in tests_by_text.items():
            is_brief = len(tests) > _TESTS_NAMED and self._config.get_verbosity() <= 0
            for subject in [f"Each of {len(tests):,} tests"] if is_brief else tests:
                terminalreporter.line(f"{subject}: {text}")
        for name, title, label in (
            (_ACCEPTED, "accepted findings", "accepted"),
            (_WARNING, "parts that were not tested", "warning"),
        ):
            if self._texts[name]:
                terminalreporter.section(f"kactors: {title}", yellow=True)
            for test, texts in self._texts[name].items():
                terminalreporter.line(test)
                for text in texts:
                    terminalreporter.line(f"  {label}: {text}")
        if self._of_session is not None and self._of_session.warnings:
            terminalreporter.section("kactors: accepted, but not found", yellow=True)
            if self._of_session.reason:
                terminalreporter.line(self._of_session.headline)
            for line in self._of_session.warning_lines():
                terminalreporter.line(line)

    @pytest.hookimpl(tryfirst=True)  # before the JUnit XML is written
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Exit as the commands do, if every test that did not pass was inconclusive."""
        # A worker of pytest-xdist that ends with status 3 would count as crashed.
        # A session that a tool has only used to collect tests has no status.
        if hasattr(session.config, "workerinput") or not hasattr(session, "exitstatus"):
            return
        if self._unused_ids is not None:
            self._of_session = self._judge(self._unused_ids.warnings(session))
            self._unused_ids.add_to_junit(self._of_session)
            session.exitstatus = session.exitstatus or self._of_session.exit_status
        has_failed = session.exitstatus == pytest.ExitCode.TESTS_FAILED
        if has_failed and 0 < self._inconclusive == session.testsfailed:
            from kactors.evidence.verdict import EXIT_STATUS

            session.exitstatus = EXIT_STATUS["inconclusive"]


VERDICTS: Final = pytest.StashKey[Verdicts]()
