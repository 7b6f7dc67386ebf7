"""`judge` agrees with the rules of the manual for every combination of its inputs."""

from itertools import product

import pytest

from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, fault_took_effect, judge
from kactors.testing.evidence import history_decided

KNOWN, NEW = Notice("known", "first\nsecond"), Notice("new", "third")
ACCEPTANCE = Acceptance.of(["known"])
NOTICES, FLAGS = ([], [KNOWN], [KNOWN, NEW]), (False, True)


def test_a_pass_needs_all_of_its_conditions_and_a_violation_only_a_new_finding():
    for findings, warnings, runs, lost, interrupted, strict in product(
        NOTICES, NOTICES, (0, 1), (0, 1), FLAGS, FLAGS
    ):
        is_whole = runs and not lost and not interrupted
        is_unused = bool(is_whole and not findings and not warnings)
        passes = is_whole and not (strict and (NEW in warnings or is_unused))

        judgement = judge(
            Coverage(runs=runs),
            findings=findings,
            warnings=warnings,
            acceptance=ACCEPTANCE,
            lost=lost,
            interrupted=interrupted,
            strict=strict,
        )

        assert judgement.exit_status == (1 if NEW in findings else 0 if passes else 3)
        assert len(judgement.warnings) == (NEW in warnings) + is_unused


def test_what_is_listed_has_to_happen_once_except_for_the_random_faults_of_one_run():
    for runs, listed, happened, is_random in product((1, 2), (0, 1), (0, 1), FLAGS):
        faults = Coverage(
            runs=runs, faults_listed=listed, faults_started=happened, random_faults=is_random
        )
        goals = Coverage(runs=runs, goals_listed=listed, goals_judged=happened)

        assert bool(judge(faults).reason) == (listed > happened and (runs, is_random) != (1, True))
        assert bool(judge(goals).reason) == (listed > happened)


@pytest.mark.parametrize(
    ("evidence", "is_enough"),
    [
        (lambda seen: fault_took_effect(observed=seen), any),
        (lambda seen: history_decided(int(not seen)), all),
    ],
)
def test_evidence_is_needed_in_one_run_or_in_all_unless_it_is_waived(evidence, is_enough):
    for runs in product(FLAGS, repeat=3):
        coverage = Coverage().requiring(*map(evidence, runs))

        assert (judge(coverage).verdict == "held") == is_enough(runs)
        assert judge(coverage, acceptance=Acceptance.of(["missing-evidence"])).verdict == "held"


@pytest.mark.parametrize(("lost", "reason"), [(1, "a run is missing"), (2, "2 runs are missing")])
def test_lost_runs_are_counted(lost, reason):
    assert judge(Coverage(), lost=lost).as_json()["inconclusive"] == reason


def test_each_notice_is_listed_with_its_kind_and_whether_it_is_accepted():
    both = [KNOWN, NEW]
    judgement = judge({"shop": Coverage()}, findings=both, warnings=both, acceptance=ACCEPTANCE)

    body = judgement.as_json()

    assert [(one["kind"], one["id"], one["accepted"]) for one in body["notices"]] == [
        (kind, name, name == "known")
        for kind in ("finding", "warning")
        for name in ("new", "known")
    ]
    assert body["evidence"] == [{"code": "run-finished", "scenario": "shop", "observed": True}]
    assert [*judgement.warning_lines()] == ["  warning: third [new]", "  accepted: first [known]"]


@pytest.mark.parametrize(
    ("values", "end"),
    [([""], ":"), (["a", ""], ":a"), (["", "a", "", ""], "::a"), (["'"], ":265fda")],
)
def test_the_ids_in_users_files_keep_their_form(values, end):
    assert Notice("code", "", **dict(zip("abcd", values, strict=False))).id == f"code{end}"


def test_warnings_with_one_id_are_told_apart_by_their_first_lines():
    warnings = [KNOWN.reworded(text) for text in ("a", "a\nseed 1", "b")]

    assert judge(Coverage(), warnings=warnings).warnings == ("a", "b")
