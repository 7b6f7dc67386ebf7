"""Lists of names, and durations."""

import decimal
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.console.durations import duration_pattern, parse_seconds
from kactors.console.plain_text import listed


def test_a_list_names_a_few_and_counts_the_rest():
    assert [listed("abcd"[:size], 3) for size in range(5)] == [
        "", "a", "a and b", "a, b and c", "a, b, c and 1 more",
    ]  # fmt: skip


DURATIONS = {
    "0": 0, "90": 90, "+5s": 5, ".5": 0.5, "1e2": 100.0, "30.0s": 30.0, "1.5m": 90, "1m30": 90,
    "500ms": 0.5, "1000ms": 1, "1e3ms": 1, "2us": 2e-6, "2\u00b5s": 2e-6, "2\u03bcs": 2e-6,
    "7ns": 7e-9, "1.h": 3600, "1d": 86400, "1 h": 3600, "2 Hrs 5 mins": 7500, "3 seconds": 3,
    "2.0 sec": 2.0, "2.s": 2,
    "2 days": 172800, "01:30:00": 5400, "1-00:00:01.5": 86401.5, "1 day, 0:00:01": 86401,
}  # fmt: skip


@pytest.mark.parametrize(("text", "seconds"), DURATIONS.items())
def test_a_duration_is_parsed_and_fits_the_pattern_for_editors(text, seconds):
    assert repr(parse_seconds(text)) == repr(seconds)
    assert re.search(duration_pattern(), text)


@pytest.mark.parametrize(
    "text", ["", "s", "-", "m5", "5x", "1.5.5s", "--1m", "1:30", "inf", "nan", "infs", "\u00b2"]
)
def test_anything_else_is_no_duration(text):
    assert parse_seconds(text, signed=True) is None
    assert not re.search(duration_pattern(), text)


@pytest.mark.parametrize("text", ["-1", "-1ms", "1e999", "1e999h", "1e289d", "1e9999999999m"])
def test_a_negative_or_overflowing_duration_is_refused(text):
    assert parse_seconds(text) is None


def test_the_first_sign_belongs_to_the_whole_duration():
    assert parse_seconds("-1h30m", signed=True) == -5400


@pytest.mark.slow
@pytest.mark.parametrize(
    ("unit", "end"), [("9", "x"), ("9", "h"), ("1s", "!"), ("0", ":"), (" ", "")]
)
def test_a_long_text_is_refused_without_backtracking(unit, end):
    """Quadratic work would take many minutes."""
    assert parse_seconds(unit * 100_000 + end) is None


@given(st.text() | st.text("0123456789.e+-_: smhd", max_size=12))
def test_any_text_is_refused_or_has_finite_seconds(text):
    seconds = parse_seconds(text)
    assert seconds is None or 0 <= seconds < 1e300


def test_the_precision_of_decimals_does_not_change_a_duration():
    with decimal.localcontext(prec=2):
        assert parse_seconds("125ms") == 0.125
