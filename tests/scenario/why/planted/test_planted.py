"""Explanations name planted causes, and nothing that is innocent."""

from random import Random  # noqa: TID251 - the lot that split the causes

import pytest

from tests.scenario.why.planted import judge
from tests.scenario.why.planted.cases import case_of, causes_of, run_case
from tests.seeds import usually

CAUSES = [*causes_of("first"), *causes_of("second")]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(1, nightly=3)))
@pytest.mark.parametrize(
    "cause", usually(CAUSES[::6], nightly=CAUSES), ids=lambda cause: cause.name
)
def test_a_planted_cause_is_named_and_the_run_passes_without_it(cause, seed, tmp_path):
    case = case_of(cause, seed)
    run = run_case(case, tmp_path)

    assert judge.fails_as_planted(case, run.document), run.output
    assert judge.by_place(case, run.document) == judge.Verdict(named=True, wrong=[]), run.output
    assert judge.by_text(case, run.document) == judge.Verdict(named=True, wrong=[]), run.output
    assert not judge.has_unknown_reason(run.document), run.output

    twin = run_case(case, tmp_path, twin=True)
    assert judge.passes(twin.document), twin.output


def test_each_case_differs_from_its_twin_and_has_a_distraction():
    for cause in CAUSES:
        case = case_of(cause, 0)
        assert case.text != case.twin_text, cause.name
        assert case.patterns, cause.name
        assert len(case.wrong_patterns) in {1, 2}, cause.name


def test_the_causes_are_split_by_lot():
    names = sorted(cause.name for cause in CAUSES)
    Random(121).shuffle(names)

    assert len(names) >= 30
    assert sorted(names[: len(names) // 2]) == [cause.name for cause in causes_of("first")]
