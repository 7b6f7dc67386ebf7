"""The hooks that turn verdicts into reports, a summary and an exit status, without a session."""

import json
from contextlib import suppress
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, judge
from kactors.pytest_plugin.verdicts import Verdicts, mark_reports
from kactors.testing.sweeps.caller import replay_evidence

LACKING = judge(Coverage(runs=0))
OUTDATED = judge(Coverage(evidence=(replay_evidence(has_struck=False),)))
WARNED = judge(Coverage(), warnings=[Notice("cut-off", "it was cut off")])


def known(**fields):
    finding = Notice("test-failed", "it broke", **fields)
    return judge(Coverage(), findings=[finding], acceptance=Acceptance.of(["test-failed"]))


def report_of(*judgements, when="call", outcome="passed"):
    report = pytest.TestReport("test_it", ("test_it.py", 0, "test_it"), {}, outcome, None, when)
    for judgement in judgements:
        mark_reports([report], judgement)
    return report


@pytest.fixture
def verdicts():
    return Verdicts(Mock(getoption=lambda _: None))


@pytest.mark.parametrize(
    ("reports", "status"),
    [
        ([report_of(WARNED)], 0),
        ([report_of(LACKING, when="setup")], 0),
        ([report_of(LACKING)] * 2, 3),
        ([report_of(LACKING), report_of(outcome="failed")], 1),
        ([report_of(OUTDATED)], 1),
    ],
)
def test_the_status_is_3_only_if_all_failures_are_inconclusive(verdicts, reports, status):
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
    assert report.longrepr == "INCONCLUSIVE: no run finished"
    assert properties["kactors_inconclusive"] == "no run finished"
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
        (known(), ["kactors: accepted findings", "test_it", "  accepted: it broke [test-failed]"]),
        (
            known(test="it"),
            [
                "kactors: what was tested",
                "test_it: In its run, nothing after an accepted failure was tested.",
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
        with suppress(StopIteration):
            hook.send(report)

    warning = ("kactors_warning", "it was cut off [cut-off]")
    assert [one.user_properties for one in (item, *reports)] == [[warning], [warning], []]
