"""Transactions: each anomaly is found, named, and breaks the right level."""

import json
from typing import Any

import pytest

from kactors.checking.any_history import read_any_history
from kactors.checking.drawing import draw_cycles
from kactors.checking.isolation import Isolation, check_isolation

A, R, W = "append", "r", "w"


def judged(*transactions: list[list[Any]], at_once: bool = True, failed: int = -1) -> Isolation:
    """Check some transactions, all at once or one after the other."""
    begins, ends = [], []
    for process, steps in enumerate(transactions):
        asked = [[name, key, None if name == R else value] for name, key, value in steps]
        kind = "fail" if process == failed else "ok"
        begins.append({"process": process, "type": "invoke", "f": "txn", "value": asked})
        ends.append({"process": process, "type": kind, "f": "txn", "value": steps})
    events = [*begins, *ends]
    if not at_once:
        events = [event for pair in zip(begins, ends, strict=True) for event in pair]
    lines = [json.dumps(event).encode() for event in events]
    return check_isolation(read_any_history(lines).transactions)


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


def test_real_time_matters_to_the_strictest_level_alone() -> None:
    """The read begins after the append has ended, and does not see it."""
    transactions = [[[A, "x", 1]], [[R, "x", []]]]

    assert judged(*transactions).strongest == "strict-serializable"
    assert judged(*transactions, at_once=False).strongest == "serializable"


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
