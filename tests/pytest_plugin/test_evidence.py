"""The evidence that the seeds of a marked test need together."""

import pytest

from kactors.evidence.verdict import Coverage, judge
from kactors.operators.scripted.records import Facts, Run
from kactors.operators.scripted.schedule import Replay
from kactors.operators.scripted.seed_search import SeedSearch
from kactors.search.runner import Runner


def run(listed=1, started=1, *, took_effect=False):
    coverage = Coverage(faults_listed=listed, faults_started=started, random_faults=True)
    facts = Facts(coverage=coverage, took_effect=took_effect)
    return Run(Replay(0), (), "", ended=False, facts=facts)


@pytest.mark.parametrize(
    ("runs", "wanted", "faults", "reason"),
    [
        (
            [],
            2,
            (),
            (
                "no run finished before the command ended: correct the error if one is printed "
                "above; otherwise run this test on its own, and raise --max-time (in pytest, "
                "--kactors-max-time)"
            ),
        ),
        (
            [run()],
            2,
            (),
            (
                "none of the faults had an effect: check their targets. Aim them at hosts or "
                "pods that are busy at that time, or lengthen them"
            ),
        ),
        ([run(), run(took_effect=True)], 2, (), ""),
        ([run(0, 0), run(0, 0)], 2, (), ""),
        ([run()], 1, ("cut",), ""),
        ([run(started=0)], 1, (), ""),
        (
            [run(started=0)],
            1,
            ("cut",),
            "none of the selected faults has started (select others with --kactors-fault)",
        ),
    ],
)
def test_a_test_with_faults_needs_one_with_an_effect(runs, wanted, faults, reason):
    search = SeedSearch(None, Runner(wanted=wanted), None, print, print, None, faults=faults)

    assert judge(search.coverage(runs)).reason == reason


@pytest.mark.parametrize(
    ("started", "wanted", "verdict"), [(0, 2, "inconclusive"), (1, 2, "held"), (0, 1, "held")]
)
def test_several_seeds_of_a_storm_need_a_fault_even_without_a_program(started, wanted, verdict):
    search = SeedSearch(None, Runner(wanted=wanted), None, print, print, None, wants_faults=True)

    assert judge(search.coverage([run(0, started)])).verdict == verdict
