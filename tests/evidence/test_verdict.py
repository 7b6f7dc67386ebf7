"""The one place that decides between held, violated and inconclusive."""

from functools import reduce

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.console.terminal_text import printable
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Coverage, Evidence, judge

NO_FAULT = Coverage(faults_listed=1, random_faults=True, untested={"storm": "no fault"})
COVERAGES = st.builds(
    Coverage,
    faults_listed=st.integers(0, 2),
    faults_started=st.integers(0, 2),
    idle=st.sampled_from(["", "idle"]),
    untested=st.sets(st.sampled_from("abc")).map(lambda keys: {key: key for key in keys}),
    limits=st.lists(st.sampled_from("xy"), unique=True).map(tuple),
    evidence=st.tuples(
        st.builds(Evidence, st.just("some"), st.just("none"), st.booleans()),
        st.builds(
            Evidence, st.just("all"), st.just("one"), st.booleans(), in_every_run=st.just(True)
        ),
    ),
    ended_early=st.booleans(),
)


@pytest.mark.parametrize(
    ("coverage", "options", "reason"),
    [
        (
            {},
            {},
            (
                "no run finished before the command ended: correct the error if one is printed "
                "above; otherwise run this test on its own, and raise --max-time (in pytest, "
                "--kactors-max-time)"
            ),
        ),
        (
            Coverage(faults_listed=2),
            {},
            (
                "none of the faults started: check their starts and targets. A planned fault "
                "needs a `start` before the end of the run, and a host or a pod that exists at "
                "that time; random faults need a longer run"
            ),
        ),
        (
            NO_FAULT.combined(NO_FAULT),
            {},
            (
                "none of the faults started: check their starts and targets. A planned fault "
                "needs a `start` before the end of the run, and a host or a pod that exists at "
                "that time; random faults need a longer run"
            ),
        ),
        (
            Coverage(goals_listed=1),
            {},
            (
                "none of the goals was judged: check the names in them. Each must name objects "
                "that the scenario creates, and its `after` must be before the end of the run"
            ),
        ),
        pytest.param(
            Coverage(idle="it hung"), {}, "it hung", marks=pytest.mark.reports("program-worked")
        ),
        (Coverage(), {"interrupted": True}, "it was interrupted"),
        (
            Coverage(),
            {"interrupted": True, "out_of_time": True},
            "the time limit ended it: raise --max-time (in pytest, --kactors-max-time)",
        ),
        (Coverage(), {"lost": 2}, "2 runs are missing"),
        (
            NO_FAULT,
            {"strict": True},
            (
                "there are warnings, and strict mode allows none: follow the advice of each, or "
                "give its id to --accept (in pytest, --kactors-accept)"
            ),
        ),
    ],
)
def test_what_proves_nothing_is_inconclusive(coverage, options, reason):
    judgement = judge(coverage, **options)

    assert (judgement.verdict, judgement.reason, judgement.exit_status) == (
        "inconclusive", reason, 3,
    )  # fmt: skip


@pytest.mark.parametrize(
    "coverage",
    [
        Coverage(),
        NO_FAULT,
        Coverage(faults_listed=2, faults_started=1, goals_listed=2, goals_judged=1),
    ],
)
def test_what_has_tested_something_holds(coverage):
    assert (judge(coverage).headline, judge(coverage).exit_status) == ("held", 0)


@pytest.mark.reports("missing-evidence", "run-finished", "fault-started", "goal-judged")
def test_each_of_several_scenarios_must_earn_its_pass():
    parts = {
        "d": Coverage(goals_listed=1),
        "a": Coverage(),
        "b": Coverage(faults_listed=1),
        "c": Coverage(runs=0),
    }
    ids = [warning.id for warning in judge(parts).warnings]

    assert ids[0] == "missing-evidence:b:fault-started"
    assert judge(parts, acceptance=Acceptance.of(ids[:1])).headline == (
        "INCONCLUSIVE: c: no run finished before the command ended: correct the error "
        "if one is printed above; otherwise run this test on its own, and raise "
        "--max-time (in pytest, --kactors-max-time); d: none of the goals was judged: "
        "check the names in them. Each must name objects that the scenario creates, and "
        "its `after` must be before the end of the run"
    )
    assert judge(parts, acceptance=Acceptance.of(ids), strict=True).verdict == "held"


@given(st.lists(st.booleans(), min_size=1), st.booleans())
def test_evidence_is_needed_from_one_run_or_from_each(observations, in_every_run):
    runs = [
        Coverage().requiring(Evidence("decided", "undecided", observed, in_every_run=in_every_run))
        for observed in observations
    ]
    is_earned = all(observations) if in_every_run else any(observations)

    body = judge(reduce(Coverage.combined, runs)).as_json()

    assert body["inconclusive"] == (None if is_earned else "undecided")
    assert body["evidence"][-1] == {"code": "decided", "scenario": None, "observed": is_earned}


@pytest.mark.parametrize(("can_be_waived", "verdict"), [(True, "held"), (False, "inconclusive")])
def test_only_some_evidence_can_be_waived(can_be_waived, verdict):
    evidence = Evidence("failover", "no failover", observed=False, can_be_waived=can_be_waived)
    coverage = Coverage(evidence=(evidence,))

    assert judge(coverage).reason == "no failover"
    assert len(judge(coverage).warnings) == can_be_waived
    assert judge(coverage, acceptance=Acceptance.of(["*"])).verdict == verdict


def test_a_part_is_tested_if_any_run_tested_it_and_a_limit_is_met_if_any_met_it():
    first = Coverage(untested={"a": "A", "b": "B"}, limits=("X",))
    second = Coverage(untested={"b": "B", "c": "C"}, limits=("Y",))

    assert first.combined(second).warnings == ("B", "X", "Y")
    assert first.combined(Coverage(ended_early=True)).warnings == ("A", "B", "X")


@given(COVERAGES, st.booleans(), st.booleans())
def test_a_violation_stands_whatever_was_not_tested(coverage, interrupted, strict):
    assert (
        judge(
            coverage, findings=[Notice("lost", "lost")], interrupted=interrupted, strict=strict
        ).exit_status
        == 1
    )


@given(st.lists(COVERAGES, min_size=1, max_size=4))
def test_the_order_of_runs_does_not_change_the_verdict(runs):
    forward, backward = (reduce(Coverage.combined, order) for order in (runs, runs[::-1]))

    assert judge(forward).reason == judge(backward).reason
    assert set(forward.warnings) == set(backward.warnings)


@given(st.text(st.characters(max_codepoint=0xFF) | st.sampled_from("\x1b[m\u202e\udc80")))
def test_printable_text_has_no_control_character(text):
    assert not any(ord(c) < 32 or 127 <= ord(c) < 160 for c in printable(text) if c not in "\n\t")
    printable(text).encode()


def test_the_runs_of_a_search_share_one_warning():
    first, second = Coverage(limits=("error\n  seed 1",)), Coverage(limits=("error\n  seed 2",))

    assert first.combined(second).warnings == first.limits


@pytest.mark.parametrize(
    ("ended_early", "options", "is_offered"),
    [
        (True, {}, True),
        (True, {"interrupted": True}, False),
        (True, {"findings": [Notice("lost", "")]}, False),
        (True, {"findings": [Notice("lost", "")], "acceptance": Acceptance.of(["lost"])}, True),
        (False, {"findings": [Notice("lost", "")]}, True),
    ],
)
def test_a_waiver_is_offered_unless_the_runs_were_cut_short(ended_early, options, is_offered):
    evidence = Evidence("failover", "no failover", observed=False, can_be_waived=True)
    coverage = Coverage(evidence=(evidence,), ended_early=ended_early)

    assert bool(judge(coverage, **options).warnings) == is_offered


@pytest.mark.parametrize(("first", "second"), [(True, False), (False, True), (True, True)])
def test_a_run_that_has_ended_early_does_not_count_as_a_test_of_a_part(first, second):
    runs = {True: Coverage(ended_early=True), False: NO_FAULT}

    both = runs[first].combined(runs[second])

    assert both.ended_early == (not both.warnings) == (first and second)


def test_the_counts_of_runs_add_up():
    one = Coverage(faults_listed=5, faults_started=3, goals_listed=7, goals_judged=4)

    assert one.combined(one).combined(Coverage(random_faults=True, idle="it hung")) == Coverage(
        runs=3,
        faults_listed=10,
        faults_started=6,
        goals_listed=14,
        goals_judged=8,
        random_faults=True,
    )


@pytest.mark.parametrize(
    ("runs", "codes"),
    [
        (0, "program-worked own run-finished"),
        (1, "program-worked run-finished fault-started goal-judged own"),
    ],
)
def test_the_most_basic_evidence_comes_first(runs, codes):
    own = [Evidence(code, "", observed=False) for code in ("own", "program-worked")]
    coverage = Coverage(runs=runs, faults_listed=1, goals_listed=1).requiring(*own)

    assert [evidence.code for evidence in coverage.required] == codes.split()


@pytest.mark.parametrize(
    ("waived", "reason"), [("none", "no fault"), ("fault-took-effect", "no answer")]
)
def test_the_reason_is_the_first_lack_that_is_not_waived(waived, reason):
    coverage = Coverage().requiring(
        Evidence("fault-took-effect", "no fault", observed=False, can_be_waived=True),
        Evidence("operation-acknowledged", "no answer", observed=False, can_be_waived=True),
    )

    judgement = judge(coverage, acceptance=Acceptance.of([f"missing-evidence:{waived}"]))

    assert (judgement.verdict, judgement.reason) == ("inconclusive", reason)
    assert len(judgement.warnings) == 1
