"""Lists of names, and durations."""

import pytest

from kactors.plain_text import listed, parse_seconds


def test_a_list_names_a_few_and_counts_the_rest():
    assert [listed("abcd"[:size], 3) for size in range(5)] == [
        "", "a", "a and b", "a, b and c", "a, b, c and 1 more",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "seconds"), [("0", 0), ("1.5m", 90), ("1m30", 90), ("1d", 86400), ("1e2", 100)]
)
def test_a_duration_is_parsed(text, seconds):
    assert parse_seconds(text) == seconds


@pytest.mark.parametrize("text", ["", "s", "-1", "5ms", "1 h", "inf", "nan", "m5"])
def test_anything_else_is_no_duration(text):
    assert parse_seconds(text) is None
