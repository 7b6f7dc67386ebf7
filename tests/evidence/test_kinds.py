"""The kind of a remark decides the exit status, wherever the remark comes from."""

import pickle

import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice, as_finding
from kactors.evidence.verdict import Coverage, judge
from kactors.search.junit import junit_xml

FINDING = Notice("dependency-cycle", "a waits for itself", object="a")
GAP = Notice("goal-unmatched", "no pod is called wbe", goal="up")
WARNING = Notice("single-zone", "there is one zone")
A_CASE = Notice("not-measured", "it was too short", case="unasked", name="a", topic="b")


@pytest.mark.parametrize(
    ("remark", "status", "strict_status"),
    [(FINDING, 1, 1), (GAP, 3, 3), (WARNING, 0, 3), (A_CASE, 0, 3)],
)
@pytest.mark.parametrize("source", ["command", "untested", "limits"])
def test_a_remark_has_the_status_of_its_kind_until_it_is_accepted(
    remark, status, strict_status, source
):
    def status_with(**options):
        coverage = {
            "untested": Coverage(untested={"part": remark}),
            "limits": Coverage(limits=(remark,)),
        }.get(source, Coverage())
        remarks = [remark] if source == "command" else []
        return judge(coverage, warnings=remarks, **options).exit_status

    assert status_with() == status
    assert status_with(strict=True) == strict_status
    assert status_with(strict=True, acceptance=Acceptance.of([remark.id])) == 0


def test_accepting_one_gap_does_not_excuse_another():
    other = Notice("goal-unmatched", "no pod is called bd", goal="stored")

    judgement = judge(Coverage(), warnings=[GAP, other], acceptance=Acceptance.of([GAP.id]))

    assert (judgement.exit_status, judgement.gaps) == (3, (other,))


def test_a_harmless_case_does_not_hide_a_gap_with_the_same_id_and_text():
    assert judge(Coverage(), warnings=[A_CASE, A_CASE.in_case("")]).exit_status == 3


def test_every_output_names_the_kinds_with_the_most_serious_first():
    judgement = judge(Coverage(), warnings=[WARNING, GAP, FINDING])

    assert list(judgement.warning_lines()) == [
        "  finding: a waits for itself [dependency-cycle:a]",
        "  gap: no pod is called wbe [goal-unmatched:up]",
        "  warning: there is one zone [single-zone]",
    ]
    assert [one["kind"] for one in judgement.as_json()["notices"]] == ["finding", "gap", "warning"]
    junit = junit_xml("check", [], judgement)
    assert '<failure message="a waits for itself">' in junit
    assert '<skipped message="gap: no pod is called wbe">' in junit


@pytest.mark.parametrize(
    "copy",
    [
        lambda notice: pickle.loads(pickle.dumps(notice)),
        lambda notice: Notice.from_json(notice.as_json()),
        lambda notice: notice.reworded("another text"),
        lambda notice: notice.within(scenario="shop"),
        lambda notice: notice.masked(str.upper),
    ],
)
def test_a_copy_of_a_notice_keeps_its_case(copy):
    assert copy(A_CASE).kind == "warning"


def test_a_case_is_no_part_of_the_id():
    assert A_CASE.id == A_CASE.in_case("").id


@pytest.mark.reports("custom-warning")
def test_a_text_of_the_user_is_a_warning():
    assert judge(Coverage(limits=("only 3 keys were read",))).exit_status == 0


@pytest.mark.reports("violation")
def test_a_failure_of_a_subject_of_the_user_is_a_finding():
    finding = as_finding("key 3 is gone", "toy", "lost")

    assert judge(Coverage(), findings=[finding]).exit_status == 1
