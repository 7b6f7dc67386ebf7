"""The one place that decides between held, violated and inconclusive."""

from functools import reduce

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.evidence.verdict import Coverage, judge
from kactors.safe_output import printable

NO_FAULT = Coverage(faults_listed=1, random_faults=True, untested={"storm": "no fault"})
COVERAGES = st.builds(
    Coverage,
    faults_listed=st.integers(0, 2),
    faults_started=st.integers(0, 2),
    idle=st.sampled_from(["", "idle"]),
    untested=st.sets(st.sampled_from("abc")).map(lambda keys: {key: key for key in keys}),
    limits=st.lists(st.sampled_from("xy"), unique=True).map(tuple),
    ended_early=st.booleans(),
)


@pytest.mark.parametrize(
    ("coverage", "options", "reason"),
    [
        ({}, {}, "no run finished"),
        (Coverage(faults_listed=2), {}, "none of the faults started"),
        (NO_FAULT.combined(NO_FAULT), {}, "none of the faults started"),
        (Coverage(goals_listed=1), {}, "none of the goals was judged"),
        (Coverage(idle="it hung"), {}, "it hung"),
        (Coverage(), {"interrupted": True}, "it was interrupted"),
        (Coverage(), {"lost": 2}, "2 runs are missing"),
        (NO_FAULT, {"strict": True}, "there are warnings, and strict mode allows none"),
    ],
)
def test_what_proves_nothing_is_inconclusive(coverage, options, reason):
    judgement = judge(coverage, violated=False, **options)

    assert (judgement.verdict, judgement.reason, judgement.exit_status) == (
        "inconclusive", reason, 3,
    )  # fmt: skip


def test_one_scenario_that_tested_nothing_is_a_warning_among_others():
    judgement = judge({"a": Coverage(), "b": Coverage(faults_listed=1)}, violated=False)

    assert judgement.exit_status == 0
    assert judgement.warnings == ("b: nothing was tested, because none of the faults started",)


def test_a_part_is_tested_if_any_run_tested_it_and_a_limit_is_met_if_any_met_it():
    first = Coverage(untested={"a": "A", "b": "B"}, limits=("X",))
    second = Coverage(untested={"b": "B", "c": "C"}, limits=("Y",))

    assert first.combined(second).warnings == ("B", "X", "Y")
    assert first.combined(Coverage(ended_early=True)).warnings == ("A", "B", "X")


@given(COVERAGES, st.booleans(), st.booleans())
def test_a_violation_stands_whatever_was_not_tested(coverage, interrupted, strict):
    assert judge(coverage, violated=True, interrupted=interrupted, strict=strict).exit_status == 1


@given(st.lists(COVERAGES, min_size=1, max_size=4))
def test_the_order_of_runs_does_not_change_the_verdict(runs):
    forward, backward = (reduce(Coverage.combined, order) for order in (runs, runs[::-1]))

    assert forward.nothing_tested == backward.nothing_tested
    assert set(forward.warnings) == set(backward.warnings)


@given(st.text(st.characters(max_codepoint=0xFF) | st.sampled_from("\x1b[m\u202e\udc80")))
def test_printable_text_has_no_control_character(text):
    assert not any(ord(c) < 32 or 127 <= ord(c) < 160 for c in printable(text) if c not in "\n\t")
    printable(text).encode()


def test_the_runs_of_a_search_share_one_warning():
    first, second = Coverage(limits=("error\n  seed 1",)), Coverage(limits=("error\n  seed 2",))

    assert first.combined(second).warnings == first.limits
