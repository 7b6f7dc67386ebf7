"""Operations, answers and durations read as what they are."""

import pytest

from kactors.checking.actions import Compare, Get, Put, TxnResult
from kactors.checking.availability import Availability, most_frequent, seconds
from kactors.checking.fields import show
from kactors.checking.transactions import Transaction
from tests.checking.histories import op


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (Compare("x", 1), "'x' = 1"),
        (Compare("x", 1, equal=False), "'x' != 1"),
        (TxnResult(succeeded=True), "success"),
        (TxnResult(succeeded=False, results=(1, None)), "failure [1, None]"),
        (op(Get("x"), 0, 1), "a: get 'x' -> absent (0..1 ns)"),
        (op(Get("x"), 0, 1, "1"), "a: get 'x' -> '1' (0..1 ns)"),
        (op(Put("x", 1), 10**6, 10**9), "a: put 'x' = 1 -> ok (0.001000 s to 1.000000 s)"),
        (op(Put("x", 1), 10**6, None), "a: put 'x' = 1 -> unknown (0.001000 s to ?)"),
    ],
)
def test_a_value_has_a_text(value, text):
    assert str(value) == text


@pytest.mark.parametrize(("length", "text"), [(58, f'"{"x" * 58}"'), (59, f'"{"x" * 56}...')])
def test_json_of_more_than_sixty_characters_is_cut(length, text):
    assert show("x" * length) == text


@pytest.mark.parametrize(("first", "shown"), [("a" * 30, "a" * 30), ("a" * 31, "...")])
def test_a_list_of_more_than_forty_characters_shows_only_its_end(first, shown):
    transaction = Transaction(1, 0, (("r", "x", (first, 1, 2, 3, 4)),), "ok", 0, 1)

    assert str(transaction) == f"T1 (process 0): r x [{shown} 1 2 3 4]"


@pytest.mark.parametrize(("value", "text"), [(0.999, "999 ms"), (1, "1.0 s")])
def test_a_gap_below_a_second_is_in_milliseconds(value, text):
    assert seconds(value) == text


@pytest.mark.parametrize(
    ("clients", "share", "text"),
    [("", None, ""), ("abc", 0, "a 1, b 1, c 1"), ("abcd", 0, "a 1, b 1, c 1 and 1 more")],
)
def test_three_clients_with_failed_calls_are_named(clients, share, text):
    row = Availability(
        service="web",
        calls=len(clients),
        served=0,
        longest_gap_s=0,
        gap_from="",
        gap_at_s=0,
        not_served_from=dict.fromkeys(clients, 1),
    )

    assert (row.losers, row.as_json()["share"], row.gap) == (text, share, "-")


def test_the_counts_of_a_problem_add_up():
    assert most_frequent([("late", 1), ("lost", 2), ("late", 2)]) == {"late": 3, "lost": 2}
