"""Histories that the checkers of the workloads object to."""

from pathlib import Path
from typing import Any

import pytest

from kactors.checking.events import Event
from kactors.faults import At, For
from kactors.runtime.random import stream
from kactors.testing.maelstrom.messages import NodeFailed, check_answer
from kactors.testing.maelstrom.nemesis import FAULTS
from kactors.testing.maelstrom.settings import Settings
from kactors.testing.maelstrom.shapes import Shape
from kactors.testing.maelstrom.workloads import WORKLOADS
from kactors.testing.maelstrom.workloads.elements import TOPOLOGIES
from kactors.testing.maelstrom.workloads.workload import (
    PRECONDITION_FAILED,
    Finding,
    OperationHistory,
)

#: process, type, operation, value
Line = tuple[int, str, str, Any]


def done(process: int, name: str, asked: Any, answer: Any = None) -> list[Line]:
    """Return an operation that was carried out."""
    return [
        (process, "invoke", name, asked),
        (process, "ok", name, asked if answer is None else answer),
    ]


def finding(workload: str, lines: list[Line], last: list[Line] | None = None) -> Finding:
    """Check a history whose last part is after the recovery."""
    events = [
        Event(number, process, kind, name, value, time_ns=number)
        for number, (process, kind, name, value) in enumerate([*lines, *(last or [])], 1)
    ]
    settings = Settings(workload=workload, command=(), folder=Path())
    checker = WORKLOADS[workload](settings, stream(1))
    return checker.check(OperationHistory(events, len(lines)))


CASES: list[tuple[str, list[Line], list[Line], str]] = [
    ("echo", done(0, "echo", "a"), [], ""),
    ("echo", done(0, "echo", "a", "b"), [], "sent 'a' and got 'b'"),
    ("unique-ids", [*done(0, "generate", None, 1), *done(1, "generate", None, 2)], [], ""),
    ("unique-ids", [*done(0, "generate", None, [1]), *done(1, "generate", None, [1])], [], "both"),
    ("g-set", done(0, "add", 1), done(0, "read", None, [1]), ""),
    ("g-set", done(0, "add", 1), done(0, "read", None, []), "lost: process 0 did not read 1"),
    ("g-set", [], done(0, "read", None, [7]), "which was never sent"),
    ("g-set", done(0, "add", 1), done(0, "read", None, [1, 1]), "more than once"),
    ("g-set", done(0, "add", 1), [], "no read was answered"),
    ("broadcast", done(0, "broadcast", 1), done(1, "read", None, []), "lost"),
    ("broadcast", [(0, "info", "broadcast", 1)], done(1, "read", None, []), ""),
    ("pn-counter", done(0, "add", -2), done(1, "read", None, -2), ""),
    ("pn-counter", done(0, "add", 3), [], "no read was answered"),
    ("pn-counter", done(0, "add", 3), done(1, "read", None, 6), "read 6 after the recovery"),
    (
        "g-counter",
        [*done(0, "add", 1), (1, "info", "add", 2), (2, "info", "add", 4)],
        done(0, "read", None, 5),
        "",
    ),
    ("g-counter", [(1, "info", "add", 2)], done(0, "read", None, 1), "instead of 0 to 2"),
    (
        "lin-kv",
        [
            *done(0, "write", [1, 4]),
            *done(0, "read", [1, None], [1, 4]),
            *done(1, "cas", [1, [4, 5]]),
        ],
        [],
        "",
    ),
    (
        "lin-kv",
        [*done(0, "write", [1, 4]), *done(0, "write", [1, 5]), *done(1, "read", [1, None], [1, 4])],
        [],
        "not linearizable",
    ),
    (
        "txn-list-append",
        [
            *done(0, "txn", [["append", 1, 1]]),
            *done(1, "txn", [["r", 1, None]], [["r", 1, []]]),
            *done(1, "txn", [["r", 1, None]], [["r", 1, [1]]]),
        ],
        [],
        "not strict-serializable",
    ),
    (
        "txn-rw-register",
        [
            (0, "invoke", "txn", [["w", 1, 1]]),
            (0, "fail", "txn", [["w", 1, 1]]),
            *done(1, "txn", [["r", 1, None]], [["r", 1, 1]]),
        ],
        [],
        "G1a",
    ),
    (
        "kafka",
        [*done(0, "send", ["a", 9], ["a", 0, 9]), *done(1, "poll", None, {"a": [[0, 9]]})],
        [],
        "",
    ),
    ("kafka", done(0, "send", ["a", 9], ["a", 0, 9]), done(1, "poll", None, {}), "lost write: 9"),
    ("kafka", done(0, "send", ["a", 9], ["a", 0, 9]), [], "unseen write: 9"),
    (
        "kafka",
        [*done(0, "send", ["a", 9], ["a", 0, 9]), *done(0, "send", ["a", 8], ["a", 1, 8])],
        done(1, "poll", None, {"a": [[1, 8]]}),
        "lost write: 9",
    ),
    (
        "kafka",
        [*done(0, "send", ["a", 9], ["a", 0, 9]), *done(0, "send", ["a", 8], ["a", 1, 8])],
        done(1, "poll", None, {"a": [[0, 9]]}),
        "unseen write: 8",
    ),
    (
        "kafka",
        [*done(0, "send", ["a", 9], ["a", 0, 9]), *done(1, "poll", None, {"a": [[0, 9], [1, 9]]})],
        [],
        "duplicate: log a has 9 at the offsets 0 and 1",
    ),
    (
        "kafka",
        [(0, "fail", "send", ["a", 9]), *done(1, "poll", None, {"a": [[0, 9]]})],
        [],
        "aborted read: log a has 9 at offset 0",
    ),
    ("kafka", [(0, "info", "send", ["a", 9]), *done(1, "poll", None, {"a": [[0, 9]]})], [], ""),
    (
        "kafka",
        [*done(0, "send", ["a", 9], ["a", 0, 9]), *done(1, "send", ["a", 8], ["a", 0, 8])],
        [],
        "inconsistent offsets",
    ),
    (
        "kafka",
        [*done(1, "poll", None, {"a": [[1, 5]]}), *done(1, "poll", None, {"a": [[0, 4]]})],
        [],
        "nonmonotonic poll",
    ),
    (
        "kafka",
        [
            *done(0, "poll", None, {"a": [[0, 3], [1, 4], [2, 5]]}),
            *done(1, "poll", None, {"a": [[0, 3]]}),
            *done(1, "poll", None, {"a": [[2, 5]]}),
        ],
        [],
        "poll skip",
    ),
    (
        "kafka",
        [*done(0, "send", ["a", 1], ["a", 3, 1]), *done(0, "send", ["a", 2], ["a", 2, 2])],
        [],
        "nonmonotonic send",
    ),
]


@pytest.mark.parametrize(("workload", "lines", "last", "problem"), CASES)
def test_a_checker_objects_to_what_is_wrong(
    workload: str, lines: list[Line], last: list[Line], problem: str
) -> None:
    problems = "\n".join(finding(workload, lines, last).problems)

    assert problem in problems
    assert bool(problem) == bool(problems)


def test_the_ids_of_findings_do_not_depend_on_the_process() -> None:
    for workload, lines, last, _ in CASES:
        moved = [[(process + 7, *rest) for process, *rest in part] for part in (lines, last)]

        first, second = finding(workload, lines, last), finding(workload, *moved)

        assert [one.id for one in first.problems] == [one.id for one in second.problems]


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_neighbours_are_neighbours_of_each_other(name: str) -> None:
    nodes = [f"n{number}" for number in range(7)]
    found = TOPOLOGIES[name](nodes)

    assert sorted(found) == nodes
    assert all(one in found[other] for one in nodes for other in found[one])
    assert TOPOLOGIES["grid"](["n0"]) == {"n0": []}


@pytest.mark.parametrize("size", range(2, 10))
def test_every_partition_cuts_a_link_and_a_ring_leaves_each_node_a_majority(size: int) -> None:
    nodes = [f"n{number}" for number in range(size)]
    for seed in range(12):
        faults = FAULTS["partition"](stream(seed), nodes, At(1), For(1))

        assert faults
        assert sum("n0" in fault.hosts() for fault in faults) < size / 2 or len(faults) == 1


STEP: Shape = {("r", object, list), ("append", object, object)}
RIGHT = {"type": "read_ok", "in_reply_to": 1}


@pytest.mark.parametrize(
    ("fields", "body", "problem"),
    [
        ({}, RIGHT, ""),
        ({}, {**RIGHT, "msg_id": 3}, ""),
        ({}, {**RIGHT, "type": "read"}, "the field 'type' is 'read', and must be 'read_ok'"),
        ({}, {**RIGHT, "messages": []}, "the field 'messages' is not allowed"),
        ({}, {"type": "read_ok"}, "the field 'in_reply_to' is missing"),
        ({"value": int}, {**RIGHT, "value": True}, "the field 'value' is True, and must be an int"),
        ({"value": [object]}, {**RIGHT, "value": None}, ""),
        (
            {"value": [object]},
            {**RIGHT, "value": {}},
            "the field 'value' is {}, and must be a list",
        ),
        ({"value": object}, {**RIGHT, "value": None}, ""),
        ({"value": object}, RIGHT, "the field 'value' is missing"),
        ({"msgs": {str: [(int, object)]}}, {**RIGHT, "msgs": {"k": [[1, "a"]]}}, ""),
        ({"msgs": {str: [(int, object)]}}, {**RIGHT, "msgs": {"k": [["1", "a"]]}}, "[0][0] is '1'"),
        ({"msgs": {str: [(int, object)]}}, {**RIGHT, "msgs": {"k": [[1]]}}, "of length 2"),
        ({"txn": [STEP]}, {**RIGHT, "txn": [["r", 1, None], ["append", 1, 2]]}, ""),
        ({"txn": [STEP]}, {**RIGHT, "txn": [["w", 1, 2]]}, "is 'w', and must be 'append' or 'r'"),
    ],
)
def test_answers_have_the_fields_of_maelstroms_schemas_and_no_others(
    fields: dict[str, Shape], body: dict[str, Any], problem: str
) -> None:
    found = ""
    try:
        check_answer("n0", {"type": "read"}, body, **fields)
    except NodeFailed as failure:
        found = str(failure)

    assert problem in found
    assert bool(problem) == bool(found)


def test_each_kind_of_operation_has_to_succeed_once() -> None:
    """A comparison that found another value was carried out."""
    events = [
        Event(1, 0, "invoke", "read", None, time_ns=1),
        Event(2, 0, "ok", "read", 1, time_ns=2),
        Event(3, 0, "invoke", "write", 1, time_ns=3),
        Event(4, 0, "fail", "write", 1, time_ns=4, error="error 11: no"),
        Event(5, 0, "invoke", "cas", [1, 2], time_ns=5),
        Event(6, 0, "fail", "cas", [1, 2], time_ns=6, error=PRECONDITION_FAILED),
    ]

    assert list(OperationHistory(events, 0).never_done()) == [
        "none of 1 operations 'write' succeeded; the first one: error 11: no"
    ]
