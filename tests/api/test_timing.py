"""Drawn starting and stopping times."""

from statistics import median

import pytest

from kactors.api.timing import Duration, Timing
from kactors.runtime import Random


@pytest.mark.parametrize("scale", [0.5, 1, 3])
def test_draws_lie_around_the_scaled_median_and_have_no_freak_values(scale):
    random = Random(1)
    draws = [Duration(2.0, 0.2).draw(random, Timing(scale)) / scale for _ in range(2000)]
    assert median(draws) == pytest.approx(2.0, rel=0.02)
    assert 1.2 < min(draws) < 1.4
    assert 3.0 < max(draws) < 3.3


def test_quick_timings_take_no_time_and_leave_the_generator_alone():
    random = Random(1)
    assert Duration(2.0).draw(random, Timing(quick=True)) == 0
    assert random.random() == Random(1).random()


def test_a_scale_that_quick_timings_would_ignore_is_refused():
    with pytest.raises(ValueError, match="no effect"):
        Timing(scale=3, quick=True)
