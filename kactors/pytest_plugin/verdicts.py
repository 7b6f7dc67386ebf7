"""Reports the verdicts of kactors in pytest's terms: as failed and as inconclusive tests.

A *search* runs a test many times, with different seeds or faults. Its verdict is a `Judgement`,
which has:

* *findings*: the failures that were found. Each has a stable id, by which the user can *accept* it
  as known, with ``--kactors-accept``;
* *gaps* and *warnings* about parts that were not tested, such as a fault that never had an effect;
* a *reason* if the test is *inconclusive*: nothing failed, but too little was tested for a pass.
  A gap that is not accepted has that effect, and with ``--kactors-strict`` so has a warning.

A search appends its judgement to `Verdicts.pending`. When pytest makes the test's report, the
judgement is copied into the report's user properties, because pytest-xdist sends these to its
controller and ``--junit-xml`` writes them. The summary of the session is then built from the
reports alone. pytest has no outcome for inconclusive tests, so they fail; if no other test fails,
the session exits with status 3.

A test that builds a simulated `World` by itself has no search. The world raises its findings,
unless the session accepts them, and issues an `UntestedWarning` with its gaps and warnings. That
becomes a verdict, unless one of the user's filters names its class. Python's warnings are not used
for the output, because a project that turns them into errors would fail for each warning without
having asked for strict mode.
"""

import json
import os
import sys
import warnings
from collections.abc import Generator, Sequence
from functools import cached_property, partial
from typing import Any, Final

import pytest
from _pytest.junitxml import xml_key
lazy import attrs

from kactors.console.screens import screening
from kactors.errors import UntestedWarning
from kactors.pytest_plugin.search_settings import read_acceptance
lazy from kactors.evidence.acceptance import Acceptance
lazy from kactors.evidence.notice import Notice, as_warning
lazy from kactors.evidence.verdict import EXIT_STATUS, Coverage, Judgement, accept_line, judge
lazy from kactors.pytest_plugin.unused_ids import UnusedIds

# The names of the user properties. `COVERAGE` holds sentences about what a search has tested.
COVERAGE: Final = "kactors_coverage"
_WARNING: Final = "kactors_warning"  # gaps and warnings together
_GAP: Final = "kactors_gap"
_FINDING: Final = "kactors_finding"
_ACCEPTED: Final = "kactors_accepted"
_INCONCLUSIVE: Final = "kactors_inconclusive"
RAN_FOR_REAL: Final = "It has run once on the real machine instead."
_ENDS_RUN: Final = ("test-failed", "test-unfinished")
#: The headings of the verdicts of a whole session, by the names of their cases in JUnit XML.
_SESSION_TITLES: Final = {
    "accepted_ids": "accepted, but not found",
    "simulation": "nothing was simulated",
}
_NOTHING_SIMULATED: Final = (
    "All tests have needed the real machine: choose some that can be simulated, or leave out "
    "--kactors-simulate."
)
_TESTS_NAMED: Final = 5
"""More tests with the same coverage are only counted, unless the session is verbose."""
# These modules are looked up in `sys.modules` instead of being imported. If no test has imported
# one, it has nothing to report, and sessions that do not use kactors stay fast.
_UNTESTED: Final = "kactors.faults.untested"
_UNHANDLED: Final = "kactors.runtime.sim.unhandled"
_WORLD: Final = "kactors.actors.world"
_CALLER: Final = "kactors.testing.sweeps.caller"


def scope_of(test: pytest.Item | pytest.TestReport) -> dict[str, str]:
    """Return the fields that name a test in the ids of its findings and warnings."""
    _, _, test_name = test.location
    return {"test_file": test.nodeid.partition("::")[0], "test": test_name}


def _properties(judgement: "Judgement") -> list[tuple[str, object]]:
    """Return a verdict as user properties of a report, which are pairs of a name and a value."""
    properties: list[tuple[str, object]] = []
    properties += [(_WARNING, warning.with_id) for warning in judgement.warnings]
    properties += [(_GAP, gap.with_id) for gap in judgement.gaps]
    properties += [(_FINDING, finding.id) for finding in judgement.findings]
    for finding in judgement.accepted_findings:
        first_line = finding.with_id.partition("\n")[0]
        properties.append((_ACCEPTED, first_line))
    # An exception of the test itself ends its run. A run goes on after other findings.
    if any(finding.code in _ENDS_RUN for finding in judgement.accepted_findings):
        properties.append((COVERAGE, "A run with an accepted failure tests nothing after it."))
    # A kactors command that starts pytest sets this variable, and reads the whole verdict back; see
    # `kactors.search.pytest_runs`.
    if "KACTORS_TEMPORARY_REPLAYS" in os.environ:
        properties.append(("kactors_verdict", json.dumps(judgement.as_json())))
    if judgement.reason:
        properties.append((_INCONCLUSIVE, str(judgement.reason)))
    return properties


def mark_reports(
    reports: Sequence[pytest.TestReport], judgement: "Judgement", phase: str = "call"
) -> None:
    """Add a verdict to the reports of a test; for a gap or a remarked finding, ``phase`` fails."""
    for report in reports:
        report.user_properties += _properties(judgement)
        # pytest-xdist also sends the attributes of a report. `UnusedIds` reads this one.
        for notice in (*judgement.accepted_findings, *judgement.accepted_warnings):
            vars(report).setdefault(_ACCEPTED, []).append(notice.as_json())
        if (judgement.reason or judgement.remarked_findings) and report.when == phase:
            report.outcome = "failed"
            # The attribute decides the exit status, for which an outdated replay is a plain
            # failure.
            vars(report)[_INCONCLUSIVE] = bool(judgement.reason) and not _is_outdated_replay(
                judgement
            )
            # pytest would not count the failure of a test that is marked xfail.
            vars(report).pop("wasxfail", None)
            report.longrepr = "\n".join((judgement.headline, *judgement.warning_lines()))


def _is_outdated_replay(judgement: "Judgement") -> bool:
    """Return whether the test has replayed a saved run, some of whose faults never struck."""
    for required in judgement.evidence.values():
        if any(one.code == "run-repeated" and not one.observed for one in required):
            return True
    return False


def _with_unhandled_errors() -> Generator[None, object, object]:
    """Run a phase of a test, as the body of a hook wrapper, and then report unhandled errors.

    A simulated world reports the exceptions that its tasks have not handled when it is closed. This
    does the same for the worlds that the test has left open.
    """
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
        is_within_run: True during one run of a search. pytest makes reports for these runs, too,
            but they are never shown, so they get no verdict.
    """

    def __init__(self, config: pytest.Config) -> None:
        self.pending: list[Judgement] = []
        self._config = config
        # The texts for the summary, by property and then by test. The innermost dict is an ordered
        # set, because several reports of a test can have the same text.
        self._texts: dict[str, dict[str, dict[str, None]]] = {
            COVERAGE: {},
            _ACCEPTED: {},
            _WARNING: {},
            _GAP: {},
        }
        self._inconclusive_tests = 0
        # The running test's `UntestedWarning`s so far, and whether one of its phases has not
        # passed.
        self._untested: list[Notice] = []
        self._has_failed = False
        # The findings of its own worlds that no report has yet.
        self._findings: list[Notice] = []
        self.is_within_run = False
        self._session_verdicts: dict[str, Judgement] = {}
        # Finds the accepted ids that match nothing.
        self._unused_ids = None
        if config.getoption("--kactors-accept") or config.getoption("--kactors-accept-file"):
            self._unused_ids = UnusedIds(config, self.acceptance)

    @cached_property
    def acceptance(self) -> "Acceptance":
        """The findings and the warnings that the session accepts."""
        return read_acceptance(self._config)

    def _judge(
        self, warnings: "Sequence[Notice]", findings: "Sequence[Notice]" = ()
    ) -> "Judgement":
        """Return the verdict for notices that come from no search."""
        return judge(
            Coverage(),
            findings=findings,
            warnings=warnings,
            acceptance=self.acceptance,
            strict=self._config.getoption("--kactors-strict"),
            reports_unused=False,
        )

    def _screen(self, item: pytest.Item, error: Exception) -> bool:
        """Note the finding of a test's own world, and return whether it is accepted."""
        finding = error.args[0].within(**scope_of(item))
        self._findings.append(finding)
        if not (is_accepted := self.acceptance.accepts(finding)):
            error.add_note(accept_line(finding, "--kactors-accept"))
        return is_accepted

    # The innermost wrapper, so that it runs inside pytest's own capture of warnings.
    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        """Collect the notices of a test's own worlds, and the gaps and warnings of its searches."""
        self._has_failed = False
        with warnings.catch_warnings(), screening(partial(self._screen, item)):
            filters: Any = warnings.filters
            # A filter is (action, message, category, module, line). Those that name this very class
            # stay in front, and so keep their effect; general ones, as of -W error, do not.
            own_filters = [rule for rule in filters if rule[2] is UntestedWarning]
            warnings.simplefilter("always", UntestedWarning)
            filters[:0] = own_filters
            show_other = warnings.showwarning

            def show(
                message: Warning | str, category: type[Warning], *args: Any, **kw: Any
            ) -> None:
                if category is UntestedWarning:
                    self._untested += map(as_warning, getattr(message, "args", (str(message),)))
                else:
                    show_other(message, category, *args, **kw)

            warnings.showwarning = show
            return (yield)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self) -> Generator[None, object, object]:
        """Warn about random faults that had no effect, while the test can still fail.

        They are judged together, over all worlds of the test, such as Hypothesis's examples.
        """
        __tracebackhide__ = True
        result = yield from _with_unhandled_errors()
        if untested := sys.modules.get(_UNTESTED):
            untested.report_random_faults()
        return result

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self) -> Generator[None, object, object]:
        """Report the worlds that a test and its fixtures have left open."""
        __tracebackhide__ = True
        result = yield from _with_unhandled_errors()
        # Not after the call, because a fixture's teardown may yet look at the exits of programs.
        if world := sys.modules.get(_WORLD):
            world.report_left_open()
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
        # An outdated replay ends its test with an exception that holds the verdict.
        caller = sys.modules.get(_CALLER)
        if caller and call.excinfo and isinstance(call.excinfo.value, caller.MissingEvidence):
            self.pending.append(call.excinfo.value.judgement)
        elif report.failed:  # which must not become merely inconclusive
            self.pending[:] = [attrs.evolve(judgement, reason="") for judgement in self.pending]
        findings, self._findings = self._findings, []
        if findings and not report.failed:  # so the test has expected and caught the others
            findings = list(filter(self.acceptance.accepts, findings))
        if findings:
            self.pending.append(self._judge((), findings))
        # Warnings of the setup wait for the result of the call, because a failure makes them moot.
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
            self._inconclusive_tests += 1
        for name, value in report.user_properties:
            if name in self._texts:
                self._texts[name].setdefault(report.nodeid, {})[str(value)] = None
        if self._unused_ids is not None:
            self._unused_ids.add(report, scope_of(report))

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Print what the searches have covered, the accepted findings, the gaps and warnings."""
        self._print_coverage(terminalreporter)
        self._print_section(terminalreporter, _ACCEPTED, "accepted findings", label="accepted")
        self._print_section(
            terminalreporter, _WARNING, "parts that were not tested", label="warning"
        )
        for name, verdict in self._session_verdicts.items():
            if verdict.warnings:
                terminalreporter.section(f"kactors: {_SESSION_TITLES[name]}", yellow=True)
                if verdict.reason:
                    terminalreporter.line(verdict.headline)
                for line in verdict.warning_lines():
                    terminalreporter.line(line)

    def _print_coverage(self, terminalreporter: Any) -> None:
        if self._texts[COVERAGE]:
            terminalreporter.section("kactors: what was tested")
        tests_by_text: dict[str, list[str]] = {}
        for test, texts in self._texts[COVERAGE].items():
            tests_by_text.setdefault(" ".join(texts), []).append(test)
        for text, tests in tests_by_text.items():
            if len(tests) > _TESTS_NAMED and self._config.get_verbosity() <= 0:
                terminalreporter.line(f"Each of {len(tests):,} tests: {text}")
            else:
                for test in tests:
                    terminalreporter.line(f"{test}: {text}")

    def _print_section(self, terminalreporter: Any, name: str, title: str, label: str) -> None:
        """Print the values of one user property for each test that has it."""
        if self._texts[name]:
            terminalreporter.section(f"kactors: {title}", yellow=True)
        for test, texts in self._texts[name].items():
            terminalreporter.line(test)
            for text in texts:
                is_gap = text in self._texts[_GAP].get(test, ())
                terminalreporter.line(f"  {'gap' if is_gap else label}: {text}")

    @pytest.hookimpl(tryfirst=True)  # before the JUnit XML is written
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Exit with status 3, as kactors commands do, if all failed tests were inconclusive."""
        # A worker of pytest-xdist that ends with status 3 would count as crashed.
        # A session that a tool has only used to collect tests has no status.
        if hasattr(session.config, "workerinput") or not hasattr(session, "exitstatus"):
            return
        if self._unused_ids is not None:
            self._conclude(session, "accepted_ids", self._unused_ids.warnings(session))
        if not session.exitstatus and self._has_only_run_for_real():
            gap = Notice("not-simulated", _NOTHING_SIMULATED, feature="session")
            self._conclude(session, "simulation", [gap])
        has_failed = session.exitstatus == pytest.ExitCode.TESTS_FAILED
        if has_failed and 0 < self._inconclusive_tests == session.testsfailed:
            session.exitstatus = EXIT_STATUS["inconclusive"]

    def _has_only_run_for_real(self) -> bool:
        """Return whether no test was simulated, and some have an unaccepted warning of that."""
        texts = (text for texts in self._texts[_WARNING].values() for text in texts)
        return not self._texts[COVERAGE] and any(RAN_FOR_REAL in text for text in texts)

    def _conclude(self, session: pytest.Session, name: str, notices: "Sequence[Notice]") -> None:
        """Judge notices about the whole session; JUnit XML gets a failed case if they count."""
        verdict = self._session_verdicts[name] = self._judge(notices)
        session.exitstatus = session.exitstatus or verdict.exit_status
        junit = self._config.stash.get(xml_key, None)
        if junit is not None and verdict.reason:
            text = "\n".join((verdict.headline, *verdict.warning_lines()))
            location = ("kactors", None, name)
            report = pytest.TestReport(f"kactors::{name}", location, {}, "failed", text, "call")
            # Other plugins would take it for a test, and `--last-failed` would look for it.
            junit.pytest_runtest_logreport(report)


#: The key under which the stash of pytest's config holds the plugin.
VERDICTS: Final = pytest.StashKey[Verdicts]()
