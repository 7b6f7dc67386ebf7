"""The hooks that turn verdicts into reports, a summary and an exit status, without a session."""

import json
import sys
import warnings
from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors.errors import UntestedWarning
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.pytest_plugin.verdicts import Verdicts, mark_reports
from kactors.testing.sweeps.caller import MissingEvidence, replay_evidence

LACKING = judge(Coverage(runs=0))
OUTDATED = judge(Coverage(evidence=(replay_evidence(has_struck=False),)))
WARNED = judge(Coverage(), warnings=[Notice("cut-off", "it was cut off", case="limit")])
GAP = judge(Coverage(), warnings=[Notice("workload-idle", "it did nothing")])


def known(code, **fields):
    finding = Notice(code, "it broke", **fields)
    return judge(Coverage(), findings=[finding], acceptance=Acceptance.of([code]))


def report_of(*judgements, when="call", outcome="passed"):
    report = pytest.TestReport("test_it", ("test_it.py", 0, "test_it"), {}, outcome, None, when)
    for judgement in judgements:
        mark_reports([report], judgement)
    return report


def finish(hook, result=None):
    """Let the part of a wrapper after its ``yield`` run."""
    with suppress(StopIteration):
        hook.send(result)


@pytest.fixture
def verdicts():
    return Verdicts(Mock(getoption=lambda _: None))


@pytest.mark.parametrize(
    ("judgements", "others", "status"),
    [([WARNED], 0, 0), ([LACKING] * 2, 0, 3), ([LACKING], 1, 1), ([OUTDATED], 0, 1)],
)
def test_the_status_is_3_only_if_all_failures_are_inconclusive(
    verdicts, judgements, others, status
):
    reports = [report_of(one, when=when) for one in judgements for when in ("setup", "call")]
    reports += [report_of(outcome="failed")] * others
    failures = sum(report.failed for report in reports)
    session = SimpleNamespace(config=None, exitstatus=min(failures, 1), testsfailed=failures)
    for report in reports:
        verdicts.pytest_runtest_logreport(report)

    verdicts.pytest_sessionfinish(session)

    assert session.exitstatus == status


def test_a_failure_that_is_no_test_keeps_its_status(verdicts):
    session = SimpleNamespace(config=None, exitstatus=1, testsfailed=0)

    verdicts.pytest_sessionfinish(session)

    assert session.exitstatus == 1


def test_an_inconclusive_report_has_its_reason_for_people_and_for_a_replay(monkeypatch):
    monkeypatch.setenv("KACTORS_TEMPORARY_REPLAYS", "1")

    report = report_of(LACKING)

    properties = dict(report.user_properties)
    assert report.longrepr == (
        "INCONCLUSIVE: no run finished before the command ended: correct the error if "
        "one is printed above; otherwise run this test on its own, and raise --max-time "
        "(in pytest, --kactors-max-time)"
    )
    assert properties["kactors_inconclusive"] == (
        "no run finished before the command ended: correct the error if one is printed "
        "above; otherwise run this test on its own, and raise --max-time (in pytest, "
        "--kactors-max-time)"
    )
    assert json.loads(properties["kactors_verdict"]) == LACKING.as_json()


@pytest.mark.parametrize(
    ("judgement", "lines"),
    [
        (judge(Coverage()), []),
        (
            WARNED,
            [
                "kactors: parts that were not tested",
                "test_it",
                "  warning: it was cut off [cut-off]",
            ],
        ),
        (
            GAP,
            [
                "kactors: parts that were not tested",
                "test_it",
                "  gap: it did nothing [workload-idle]",
            ],
        ),
        (
            known("deadlock"),
            ["kactors: accepted findings", "test_it", "  accepted: it broke [deadlock]"],
        ),
        (
            known("test-failed", test="it"),
            [
                "kactors: what was tested",
                "test_it: A run with an accepted failure tests nothing after it.",
                "kactors: accepted findings",
                "test_it",
                "  accepted: it broke [test-failed:it]",
            ],
        ),
    ],
)
def test_the_summary_has_a_section_for_each_kind_of_remark(verdicts, judgement, lines):
    verdicts.pytest_runtest_logreport(report_of(judgement))

    verdicts.pytest_terminal_summary(terminal := Mock())

    assert [call.args[0] for call in terminal.mock_calls] == lines


def test_a_pending_verdict_goes_to_one_report_and_to_the_item(verdicts):
    item, reports = Mock(user_properties=[]), [report_of(), report_of(when="teardown")]
    verdicts.pending.append(WARNED)

    for report in reports:
        hook = verdicts.pytest_runtest_makereport(item, Mock(excinfo=None, when=report.when))
        next(hook)
        finish(hook, report)

    warning = ("kactors_warning", "it was cut off [cut-off]")
    assert [one.user_properties for one in (item, *reports)] == [[warning], [warning], []]


def made(verdicts, when, outcome="passed", error=None):
    """Return a report that has gone through the plugin."""
    report = report_of(when=when, outcome=outcome)
    item = Mock(user_properties=[], nodeid="test_it", location=report.location)
    call = Mock(when=when, excinfo=error and Mock(value=error))
    next(hook := verdicts.pytest_runtest_makereport(item, call))
    finish(hook, report)
    return report


@pytest.mark.parametrize(
    ("outcome", "is_ignored", "count"),
    [("passed", False, 1), ("failed", False, 0), ("passed", True, 0)],
)
def test_a_warning_of_a_world_goes_to_the_call_of_a_test_that_has_passed(
    verdicts, outcome, is_ignored, count
):
    verdicts.acceptance = Acceptance()
    made(verdicts, "call", "failed")  # of an earlier test
    with warnings.catch_warnings(record=True) as others:
        warnings.simplefilter("always", BytesWarning)
        if is_ignored:
            warnings.simplefilter("ignore", UntestedWarning)
        next(protocol := verdicts.pytest_runtest_protocol(Mock()))
        for category in (UntestedWarning, BytesWarning):
            warnings.warn("idle", category, stacklevel=1)
        reports = [made(verdicts, "setup"), made(verdicts, "call", outcome)]
        finish(protocol)

    assert [len(report.user_properties) for report in reports] == [0, count]
    assert [other.category for other in others] == [BytesWarning]


def test_a_gap_does_not_turn_a_failure_into_an_inconclusive_test(verdicts):
    verdicts.pending.append(GAP)

    report = made(verdicts, "call", "failed", KeyError())

    assert (report.longrepr, hasattr(report, "kactors_inconclusive")) == (None, False)


def test_missing_evidence_makes_a_test_inconclusive_even_if_it_may_fail(verdicts):
    expected = report_of(outcome="skipped")
    expected.wasxfail = ""
    mark_reports([expected], LACKING)

    report = made(verdicts, "call", "failed", MissingEvidence(LACKING))

    assert (
        report.longrepr
        == expected.longrepr
        == (
            "INCONCLUSIVE: no run finished before the command ended: correct the error if "
            "one is printed above; otherwise run this test on its own, and raise --max-time "
            "(in pytest, --kactors-max-time)"
        )
    )
    assert not hasattr(expected, "wasxfail")


@pytest.mark.parametrize(
    ("phase", "reporting"), [("call", "report_random_faults"), ("teardown", "report_pending")]
)
def test_open_worlds_are_reported_after_each_phase_and_faults_after_one_that_passes(
    verdicts, phase, reporting, monkeypatch
):
    steps, error = Mock(), KeyError()
    with monkeypatch.context() as patch:
        for name in ("kactors.faults.untested", "kactors.runtime.sim.unhandled"):
            patch.setitem(sys.modules, name, steps)
        passing, failing = (getattr(verdicts, f"pytest_runtest_{phase}")() for _ in range(2))
        next(passing)
        finish(passing)
        next(failing)
        with pytest.raises(KeyError):
            failing.throw(error)

    assert steps.mock_calls == [
        ("report_open_worlds", (None,), {}),
        (reporting, (), {}),
        ("report_open_worlds", (error,), {}),
    ]


@pytest.fixture
def passed_on(verdicts):
    """Check in the setup of a test, because a hook that hid errors would hide those of its call."""
    next(hook := verdicts.pytest_runtest_call())
    with pytest.raises(KeyError) as caught:
        hook.throw(KeyError("own"))
    return caught.value


def test_the_error_of_a_test_passes_through_the_plugin(passed_on):
    assert passed_on.args == ("own",)


@pytest.mark.parametrize(("is_strict", "status", "headlines"), [(False, 0, 0), (True, 3, 1)])
def test_an_unused_id_is_shown_at_the_end_and_fails_a_strict_session(
    is_strict, status, headlines, monkeypatch
):
    unused = Mock(warnings=lambda _: [Notice("unused-accept", "it is gone")])
    monkeypatch.setattr("kactors.pytest_plugin.verdicts.UnusedIds", lambda *_: unused)
    monkeypatch.setattr(Verdicts, "acceptance", Acceptance())
    verdicts = Verdicts(
        Mock(getoption={"--kactors-accept": ["a"], "--kactors-strict": is_strict}.get)
    )
    session = SimpleNamespace(config=None, exitstatus=0, testsfailed=0)

    verdicts.pytest_runtest_logreport(report_of(known("test-failed")))
    verdicts.pytest_sessionfinish(session)
    verdicts.pytest_terminal_summary(terminal := Mock())

    *_, title = terminal.section.call_args.args
    lines = [call.args[0] for call in terminal.line.call_args_list]
    assert unused.add.call_args.args[0].kactors_accepted[0]["id"] == "test-failed"
    assert session.exitstatus == status
    assert (title, lines[-1].strip()) == (
        "kactors: accepted, but not found",
        "warning: it is gone [unused-accept]",
    )
    assert sum(line.startswith("INCONCLUSIVE") for line in lines) == headlines
