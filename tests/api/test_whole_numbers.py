"""Numbers with more digits than Python reads end in a value or in an error of their own."""

import pytest

from kactors.api.cron_schedule import MalformedSchedule, parse_schedule
from kactors.api.errors import MalformedDuration
from kactors.api.quantity import canonical, parse_quantity
from kactors.api.times import parse_duration
from kactors.api.validation.common import at_most_hundred_percent, is_zero
from kactors.api.validation.job_policies import count_indexes
from kactors.controllers.fields import scaled_value

NINES = "9" * 5000
ZEROS = "0" * 5000


def test_quantities_keep_their_size() -> None:
    """Digits in front count, and those far behind the point are rounded up."""
    assert parse_quantity(ZEROS + "2") == parse_quantity("2")
    assert parse_quantity(f"1.{ZEROS}1") == parse_quantity("1000000001n")
    assert parse_quantity(f"12{ZEROS}e-5000") == parse_quantity("12")
    assert parse_quantity("8") < parse_quantity(NINES)
    assert parse_quantity(f"1e{NINES}") == parse_quantity("1e99")
    assert canonical(ZEROS) == "0"


def test_percentages_and_indexes_are_judged() -> None:
    assert [error.detail for error in at_most_hundred_percent(f"{NINES}%", "x")] == [
        "must not be greater than 100%"
    ]
    assert is_zero(f"{ZEROS}%")
    assert not is_zero(f"{NINES}%")
    assert scaled_value(f"{NINES}%", 3, round_up=True) > 10**90
    assert str(count_indexes(NINES, 3)).startswith("cannot convert string to integer for index")


@pytest.mark.parametrize("text", [f"@every {NINES}s", f"*/{NINES} * * * *", f"{NINES} * * * *"])
def test_schedules_are_refused(text: str) -> None:
    """No field and no interval is that long."""
    with pytest.raises(MalformedSchedule):
        parse_schedule(text)


def test_durations_are_refused() -> None:
    """The longest lasts 292 years."""
    with pytest.raises(MalformedDuration):
        parse_duration(f"{NINES}s")
