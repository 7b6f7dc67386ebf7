"""Transactions: each anomaly is found, named, and breaks the right level."""

import io
import json
from itertools import count, permutations
from typing import Any

import pytest

from kactors.checking.any_history import read_any_history
from kactors.checking.drawing import draw_cycles
from kactors.checking.errors import MalformedHistory
from kactors.checking.isolation import Isolation, check_isolation
from kactors.runtime import stream
from tests.seeds import for_seeds, usually

A, R, W = "append", "r", "w"


def judged(
    *transactions: list[list[Any]],
    at_once: bool = True,
    failed: int = -1,
    unknown: int = -1,
    **options: bool,
) -> Isolation:
    """Check some transactions, all at once or one after the other."""
    begins, ends = [], []
    for process, steps in enumerate(transactions):
        asked = [[name, key, None if name == R else value] for name, key, value in steps]
        kind = {failed: "fail", unknown: "info"}.get(process, "ok")
        begins.append({"process": process, "type": "invoke", "f": "txn", "value": asked})
        ends.append({"process": process, "type": kind, "f": "txn", "value": steps})
    events = [*begins, *ends]
    if not at_once:
        events = [event for pair in zip(begins, ends, strict=True) for event in pair]
    file = io.BytesIO("\n".join(map(json.dumps, events)).encode())
    return check_isolation(read_any_history(file).transactions, **options)


@pytest.mark.parametrize(
    ("transactions", "anomaly", "strongest"),
    [
        ([[[A, "x", 1]], [[R, "x", [1]], [A, "x", 2]], [[R, "x", [1, 2]]]], "",
         "strict-serializable"),
        ([[[R, "x", []], [A, "y", 1]], [[R, "y", []], [A, "x", 1]]], "G2", "snapshot-isolation"),
        ([[[A, "x", 1], [A, "y", 1]], [[R, "x", []], [R, "y", [1]]]], "G-single", "read-committed"),
        ([[[A, "x", 1], [R, "y", [1]]], [[A, "y", 1], [R, "x", [1]]]], "G1c", "read-uncommitted"),
        ([[[A, "x", 1], [A, "y", 1]], [[A, "x", 2], [A, "y", 2]],
          [[R, "x", [1, 2]], [R, "y", [2, 1]]]], "G0", ""),
        ([[[A, "x", 1], [A, "x", 2]], [[R, "x", [1]]]], "G1b", "read-uncommitted"),
        ([[[A, "x", 1], [R, "x", []]]], "internal", "read-uncommitted"),
        ([[[A, "x", 1], [A, "x", 2]], [[R, "x", [1, 2]]], [[R, "x", [2, 1]]]], "incompatible",
         "read-uncommitted"),
        ([[[R, "x", [7]]]], "garbage", "read-uncommitted"),
        ([[[W, "x", 1]], [[R, "x", 1], [W, "x", 2]], [[R, "x", 1], [W, "x", 3]]], "lost update",
         "read-committed"),
        ([[[R, "x", None], [W, "y", 1]], [[R, "y", None], [W, "x", 1]]], "G2",
         "snapshot-isolation"),
        ([[[W, "x", 1], [W, "y", 1]], [[R, "x", 1], [R, "y", 1]]], "", "strict-serializable"),
        ([[[R, "x", [1]], [A, "x", 1]]], "future read", "read-uncommitted"),
        ([[[R, "x", 1], [W, "x", 1]]], "future read", "read-uncommitted"),
        ([[[W, "x", 1]], [[R, "x", [1]]]], "garbage", "read-uncommitted"),
        ([[[W, "x", 1]], [[R, "x", []]]], "garbage", "read-uncommitted"),
        ([[[R, "x", []]]], "", "strict-serializable"),
        ([[[A, "x", 1]], [[R, "x", 1]]], "garbage", "read-uncommitted"),
        ([[[W, "x", 0], [R, "x", None]]], "internal", "read-uncommitted"),
        ([[[A, "x", 1]], [[R, "x", []], [R, "x", [1]]]], "non-repeatable", "read-committed"),
        ([[[A, "x", 1], [R, "x", [1]]], [[A, "x", 2], [R, "x", [2]]]], "incompatible",
         "read-uncommitted"),
        ([[[R, "x", None], [R, "x", None], [W, "x", 1]]], "", "strict-serializable"),
        ([[[A, "x", 1]], [[A, "y", 1]], [[R, "x", [1]], [R, "y", []]],
          [[R, "x", []], [R, "y", [1]]]], "G-nonadjacent", "read-committed"),
    ],
)  # fmt: skip
def test_each_anomaly_breaks_its_level(
    transactions: list[Any], anomaly: str, strongest: str
) -> None:
    found = judged(*transactions)

    assert found.strongest == strongest
    assert [first.name.startswith(anomaly) for first in found.anomalies[:1]] == [True] * bool(
        anomaly
    )


def test_an_aborted_write_must_not_be_read() -> None:
    """The transaction that failed has number 1."""
    (found,) = judged([[A, "x", 1]], [[R, "x", [1]]], failed=0).anomalies
    assert found.text == "T2 read 1 of x; T1 was aborted"


@pytest.mark.parametrize(
    "transactions",
    [[[[A, "x", 1]], [[R, "x", []]]], [[[W, "x", 1]], [[W, "x", 2]], [[R, "x", 1]]]],
)
def test_real_time_matters_to_the_strictest_level_alone(transactions: list[Any]) -> None:
    """The read begins after the last write has ended, and does not see it."""
    assert judged(*transactions).strongest == "strict-serializable"
    assert judged(*transactions, at_once=False).strongest == "serializable"


def test_a_write_of_unknown_outcome_that_was_read_has_happened() -> None:
    found = judged([[W, "x", 1]], [[R, "x", 1]], [[R, "x", None]], at_once=False, unknown=0)

    assert found.strongest == "serializable"


@pytest.mark.parametrize(("write", "seen"), [(W, 1), (A, [1])])
def test_a_transaction_of_unknown_outcome_happens_whole_or_not_at_all(write, seen):
    both = [[write, "x", 1], [write, "y", 1]]

    half = judged(both, [[R, "x", seen], [R, "y", None]], unknown=0)
    nothing = judged(both, [[R, "x", None], [R, "y", None]], unknown=0, at_once=False)

    assert (half.strongest, nothing.strongest) == ("read-committed", "strict-serializable")


@pytest.mark.parametrize(
    ("steps", "remedy"),
    [
        ([[A, "x", 1], [W, "y", 1]], "only lists, or only registers"),
        ([[W, "x", None]], "only numbers or texts"),
        ([[W, "x", [1, 2]]], "only numbers or texts"),
    ],
)
def test_writes_that_cannot_be_traced_are_refused(steps: list[Any], remedy: str) -> None:
    with pytest.raises(MalformedHistory, match=remedy):
        judged(steps)


def executed(transactions, write):
    """Return the transactions with what they read if they run one after the other."""
    state, results = {}, []
    for steps in transactions:
        results.append([])
        for name, key, value in steps:
            if name != R:
                state[key] = [*state.get(key, []), value] if write == A else value
            results[-1].append([name, key, state.get(key) if name == R else value])
    return results


@pytest.mark.slow
@for_seeds(range(usually(300, nightly=20_000)))
@pytest.mark.parametrize("write", [A, W])
def test_the_verdicts_agree_with_a_search_of_all_orders(write, seed):
    """Each transaction reads as in one of two orders. Blind writes can hide a register's order."""
    chance, values = stream(seed), count()
    asked = [
        [[chance.choice((R, write)), chance.choice("xy"), next(values)] for _ in range(size)]
        for size in (1 + chance.below(3) for _ in range(4))
    ]
    possible = [
        [result for _, result in sorted(zip(order, results, strict=True))]
        for order in permutations(range(4))
        for results in [executed([asked[index] for index in order], write)]
    ]
    history = list(map(chance.choice, zip(possible[0], chance.choice(possible), strict=True)))

    found = judged(*history, at_once=False)

    assert found.holds("strict-serializable") == (history == possible[0])
    assert found.holds("serializable") == (history in possible) or (
        write == W and history not in possible
    )


def test_a_cycle_is_told_and_drawn() -> None:
    """From each transaction to the next, and back to the first."""
    found = judged([[R, "x", []], [A, "y", 1]], [[R, "y", []], [A, "x", 1]])
    page = draw_cycles(found, "history <1>")

    assert found.anomalies[0].text.splitlines() == [
        "T1 (process 0): r x []; append y 1",
        "  | did not see 1 in x, which T2 appended",
        "  +-rw-> to T2",
        "T2 (process 1): r y []; append x 1",
        "  | did not see 1 in y, which T1 appended",
        "  +-rw-> back to T1",
    ]
    assert page.count("<line") == page.count("<circle") == 2
    assert "history &lt;1&gt;" in page


def test_an_update_of_a_list_is_lost_even_if_nobody_reads_it():
    found = judged([[R, "x", []], [A, "x", 1]], [[R, "x", None], [A, "x", 2]])

    assert [anomaly.name for anomaly in found.anomalies] == ["lost update"]


def test_the_appends_of_one_transaction_keep_their_order():
    found = judged([[A, "x", 1], [A, "x", 2]], [[A, "x", 3]], [[R, "x", [2, 1, 3]]])

    assert found.strongest == "read-uncommitted"


@pytest.mark.parametrize("failed", [0, 1])
def test_the_values_of_an_aborted_transaction_may_be_written_again(failed):
    assert not judged([[W, "x", 1]], [[W, "x", 1]], [[R, "x", 1]], failed=failed).anomalies


def test_a_repeated_value_is_a_mistake_of_the_workload_and_no_anomaly():
    with pytest.raises(MalformedHistory, match="line 2: 1 is written to x again"):
        judged([[W, "x", 1]], [[W, "x", 1]])


def test_the_names_of_steps_may_keep_their_colons():
    assert judged([[":w", "x", 1]], [[":r", "x", 1]]).strongest == "strict-serializable"


@pytest.mark.parametrize(
    ("transactions", "names"),
    [
        ([[[A, "x", 1]], [[R, "x", [1, 1]]]], ["duplicate elements"]),
        ([[[A, "x", 1]], [[R, "x", [1, 7]]]], ["garbage read"]),
        ([[[R, "x", []], [A, "x", 1], [R, "x", [1]]]], []),
        ([[[W, "x", 1], [R, "x", 1]], [[R, "x", 1], [W, "x", 2]]], []),
        # A cycle is not looked for if its level is broken already.
        ([[[A, "x", 1], [R, "y", [1]]], [[A, "y", 1], [R, "x", [1]]], [[R, "z", [7]]]],
         ["garbage read"]),
        ([[[A, "x", 1], [A, "y", 1]], [[R, "x", [1]], [R, "z", []]], [[A, "z", 1], [A, "w", 1]],
          [[R, "w", [1]], [R, "y", []]]], ["G-nonadjacent"]),
        ([[[A, "x", 1]], [[R, "x", [1]], [A, "y", 1]], [[R, "y", [1]], [R, "x", []]]],
         ["G-single (read skew)"]),
    ],
)  # fmt: skip
def test_a_history_has_exactly_its_anomalies(transactions, names):
    assert [anomaly.name for anomaly in judged(*transactions).anomalies] == names


def test_only_acknowledged_transactions_count_as_committed():
    isolation = judged(*([[A, "x", n]] for n in range(3)), failed=1, unknown=2)

    assert (isolation.transactions, isolation.committed) == (3, 1)


def test_a_stale_register_is_explained_by_what_began_or_was_read_later():
    (anomaly,) = judged([[W, "x", 1]], [[W, "x", 2]], [[R, "x", 1]], at_once=False).anomalies

    assert "which T2 replaced, as T2 began after T1 had ended" in anomaly.text
    assert "which T1 replaced, as T3 read 1 after T2 had ended" in anomaly.text


def test_with_all_levels_a_cycle_is_reported_only_at_the_weakest_that_forbids_it():
    circular = [[A, "x", 1], [R, "y", [1]]], [[A, "y", 1], [R, "x", [1]]]
    skewed = [[R, "v", []], [A, "w", 1]], [[R, "w", []], [A, "v", 1]]

    anomalies = judged(*circular, *skewed, all_levels=True).anomalies

    assert [anomaly.name.split()[0] for anomaly in anomalies] == ["G1c", "G2"]
