"""A class starves only if it waits far longer than the other jobs, of which many wait less."""

from statistics import fmean, median_low

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from kactors.bench.traces.results.job_classes import JobClasses

HOUR = 3600
#: The waits of the jobs of each team.
TEAMS = st.lists(
    st.lists(st.sampled_from([0, 10, 400, HOUR, 20 * HOUR]), min_size=1, max_size=12),
    min_size=1,
    max_size=5,
)
#: One job of the second team waits, but less than those of the third do on average.
BEHIND_A_LONGER_QUEUE = [[0] * 33, [0, 0, 0, 6000], [0] * 30 + [5 * HOUR] * 26]
ONE_LUCKY_JOB = [[0], [HOUR * number for number in range(1, 41)]]


def starving(teams):
    """Return the numbers of the teams that starve."""
    classes = JobClasses()
    for number, waits in enumerate(teams):
        for wait in waits:
            for times in classes.of_job({"cpu": 1000}, str(number), 0):
                times.all_waits.add(wait)
    found = [it["starves"] for it in classes.result() if it["by"] == "team"]
    return [number for number, starves in enumerate(found) if starves]


def jobs_without(teams, numbers):
    return [wait for number, waits in enumerate(teams) if number not in numbers for wait in waits]


@given(TEAMS)
@example(BEHIND_A_LONGER_QUEUE)
def test_a_starving_class_waits_ten_times_as_long_as_all_other_jobs(teams):
    for number in starving(teams):
        own, others = teams[number], jobs_without(teams, [number])

        # Medians are estimated to 1 %.
        assert any(of(own) >= max(9.7 * of(others), 300) for of in (fmean, median_low))


@given(TEAMS)
@example(ONE_LUCKY_JOB)
def test_at_least_a_fifth_of_the_jobs_do_not_starve(teams):
    assert 5 * len(jobs_without(teams, starving(teams))) >= sum(map(len, teams))


@pytest.mark.slow
@given(TEAMS, st.integers(1, 12))
def test_a_class_starves_if_it_waits_for_hours_while_most_jobs_start_at_once(teams, count):
    prompt = [0] * 20 * sum(map(len, teams))

    assert 0 in starving([[20 * HOUR] * count, prompt, *teams])


@pytest.mark.parametrize(("prompt", "expected"), [(1, []), (2, [1])])
def test_a_fifth_of_the_jobs_is_enough_to_compare_with(prompt, expected):
    assert starving([[0] * prompt, [HOUR] * 8]) == expected
