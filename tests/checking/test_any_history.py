"""Histories of other tools: their formats, the models that fit them, and their verdicts."""

import json
from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.checking.any_history import AnyHistory, read_any_history
from kactors.checking.edn import MalformedEdn, parse_edn
from kactors.checking.errors import MalformedHistory
from kactors.checking.linearizability import check
from kactors.checking.object_models import OBJECT_MODELS

#: Clients and what they do, as in Jepsen: process, type, f, value.
Events = Sequence[tuple[int, str, str, Any]]

REGISTER: Events = (
    (0, "invoke", "write", 1), (0, "ok", "write", 1), (1, "invoke", "cas", [1, 2]),
    (0, "invoke", "read", None), (1, "ok", "cas", [1, 2]), (0, "ok", "read", 2),
    (0, "invoke", "cas", [7, 8]), (0, "fail", "cas", [7, 8]),
)  # fmt: skip


def edn(value: Any) -> str:
    """Return a value in EDN."""
    if isinstance(value, list):
        return f"[{' '.join(map(edn, value))}]"
    return "nil" if value is None else json.dumps(value)


def as_edn(events: Events) -> str:
    """Write events as Jepsen's ``history.edn``."""
    return "\n".join(
        f"{{:type :{kind}, :f :{f}, :value {edn(value)}, :process {process}, :index {index}}}"
        for index, (process, kind, f, value) in enumerate(events)
    )


def as_json(events: Events) -> str:
    """Write events as lines of JSON."""
    names = ("process", "type", "f", "value")
    return "\n".join(json.dumps(dict(zip(names, event, strict=True))) for event in events)


def as_log(events: Events) -> str:
    """Write events as ``jepsen.log`` has them, between other lines."""
    head = "2026-12-01 10:00:00,123\tINFO\t[jepsen worker 0] jepsen.util: "
    lines = [f"{head}{event[0]}\t:{event[1]}\t:{event[2]}\t{edn(event[3])}" for event in events]
    return "\n".join(["2026-12-01 10:00:00,100\tINFO\t[main] jepsen.core: Running test", *lines])


def read(text: str) -> AnyHistory:
    """Read a history."""
    return read_any_history(line.encode() + b"\n" for line in text.split("\n"))


def verdict(history: AnyHistory) -> str:
    """Return the verdict about a history."""
    model = OBJECT_MODELS[history.model]() if history.model in OBJECT_MODELS else None
    return str(check(history.operations, model).verdict)


@pytest.mark.parametrize(
    "write",
    [as_edn, as_json, as_log, lambda events: f"[{as_edn(events)}]",
     lambda events: "\ufeff" + as_json(events).replace("\n", "\r\n"),
     lambda events: f"[{as_json(events).replace(chr(10), ', ')}]",
     lambda events: json.dumps(json.loads(f"[{as_json(events).replace(chr(10), ', ')}]"), indent=2),
     lambda events: as_json(events).replace('"process": 0', '"process": 0.0'),
     lambda events: as_json(events).replace('"process": 0', '"process": "client a"')],
)  # fmt: skip
def test_the_same_events_have_the_same_verdict_in_each_format(write: Any) -> None:
    """A read of a value that was overwritten before is found in all of them."""
    stale = (*REGISTER, (2, "invoke", "read", None), (2, "ok", "read", 1))

    assert verdict(read(write(REGISTER))) == "linearizable"
    assert verdict(read(write(stale))) == "not linearizable"


def ordered(*calls: tuple[int, str, Any, Any]) -> Events:
    """Return events of calls that do not overlap: process, f, argument and answer."""
    return [
        event
        for process, f, argument, answer in calls
        for event in ((process, "invoke", f, argument), (process, "ok", f, answer))
    ]


@pytest.mark.parametrize(
    ("model", "right", "wrong"),
    [
        ("queue", [(0, "enqueue", 1, 1), (0, "enqueue", 2, 2), (1, "dequeue", None, 1)],
         [(0, "enqueue", 1, 1), (0, "enqueue", 2, 2), (1, "dequeue", None, 2)]),
        ("set", [(0, "add", 1, 1), (1, "read", None, [1])],
         [(0, "add", 1, 1), (1, "read", None, [])]),
        ("lock", [(0, "lock", None, None), (0, "unlock", None, None), (1, "lock", None, None)],
         [(0, "lock", None, None), (1, "lock", None, None)]),
        ("lease", [(0, "acquire", 10, 10), (0, "release", None, None), (1, "acquire", 10, 10)],
         [(0, "acquire", 10, 10), (1, "acquire", 10, 10)]),
        ("counter", [(0, "add", 2, 2), (1, "read", None, 2)],
         [(0, "add", 2, 2), (1, "read", None, 3)]),
    ],
)  # fmt: skip
def test_models_are_chosen_by_the_operations_and_object(
    model: str, right: list[Any], wrong: list[Any]
) -> None:
    """One history is right, in the other one answer is wrong."""
    good, bad = read(as_edn(ordered(*right))), read(as_edn(ordered(*wrong)))

    assert good.model == bad.model == model
    assert (verdict(good), verdict(bad)) == ("linearizable", "not linearizable")


@pytest.mark.parametrize(
    ("second", "answer", "expected"),
    [
        (9, "0", "linearizable"), (9, None, "not linearizable"), (9, "1", "not linearizable"),
        (10.5, "0", "linearizable"), (10.5, None, "linearizable"),
        (12, None, "linearizable"), (12, "0", "not linearizable"),
    ],
)  # fmt: skip
def test_a_lease_ends_with_its_time(second: float, answer: str | None, expected: str) -> None:
    """It was granted between 0 and 1 s, for ten seconds: nobody knows when exactly."""
    times = (0, 10**9, int(second * 1e9), int(second * 1e9) + 1000)
    events = [
        {"process": 0, "type": "invoke", "f": "acquire", "value": 10},
        {"process": 0, "type": "ok", "f": "acquire", "value": 10},
        {"process": 1, "type": "invoke", "f": "holder", "value": None},
        {"process": 1, "type": "ok", "f": "holder", "value": answer},
    ]
    lines = [json.dumps({**event, "time": at}) for event, at in zip(events, times, strict=True)]
    history = read("\n".join(lines))

    assert history.model == "lease"
    assert verdict(history) == expected


def test_appended_texts_are_checked_by_key() -> None:
    """In the format of Porcupine's examples, and as Go writes its operations."""
    lines = [
        '{:process 0, :type :invoke, :f :append, :key "a", :value "x"}',
        '{:process 1, :type :invoke, :f :append, :key "a", :value "y"}',
        '{:process 0, :type :ok, :f :append, :key "a", :value "x"}',
        '{:process 1, :type :ok, :f :append, :key "a", :value "y"}',
        '{:process 0, :type :invoke, :f :get, :key "a", :value nil}',
        '{:process 0, :type :ok, :f :get, :key "a", :value "yx"}',
    ]
    lost = [*lines[:-1], lines[-1].replace("yx", "x")]
    operations = [
        {"ClientId": 0, "Input": {"Op": 2, "Key": "a", "Value": "x"}, "Call": 0, "Return": 5,
         "Output": None},
        {"ClientId": 1, "Input": {"Op": 0, "Key": "a", "Value": ""}, "Call": 6, "Return": 7,
         "Output": {"Value": "x"}},
    ]  # fmt: skip

    assert verdict(read("\n".join(lines))) == "linearizable"
    assert verdict(read("\n".join(lost))) == "not linearizable"
    assert verdict(read("\n".join(map(json.dumps, operations)))) == "linearizable"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("time,client,op,key", "the nearest one is operations"),
        ("hello", "begins no history that is known"),
        ('{"who": 1, "what": 2}', "the nearest one is"),
        ('{"process": 1, "kind": "invoke", "f": "read", "value": 1}', "type of an event is None"),
        ("{:type :ok, :f :read, :value 1, :process 0}", "ends what it has not begun"),
        ("{:type :invoke, :f :read, :value [1, :process 0}", "line 1"),
        (
            "{:type :invoke, :f :frobnicate, :value 1, :process 0}",
            "has the operations frob",
        ),
        ('{"ClientId": 0, "Input": {"Op": 0}, "Call": 1}', "incomplete or damaged"),
        ('{"ClientId": 0, "Input": {"Op": 0}, "Call": 1, "Return": 0}', "Return is before Call"),
        ("\ufeff", "no history|not JSON|no events"),
    ],
)
def test_what_is_wrong_is_named_with_the_remedy(text: str, problem: str) -> None:
    """An unknown format names the nearest one."""
    with pytest.raises(MalformedHistory, match=problem):
        read(text)


@given(st.text(alphabet='{}[]()#:_"\\;, \n1a-.', max_size=30))
def test_any_text_is_edn_or_refused(text: str) -> None:
    """No other error comes of it."""
    try:
        parse_edn(text)
    except MalformedEdn:
        return


def test_registers_may_have_a_value_in_the_beginning() -> None:
    """Reads that answer null and comparisons that failed say nothing then."""
    events = ordered((0, "read", None, 0), (0, "read", None, None), (0, "read", None, 0))
    events += [(1, "invoke", "cas", [0, 2]), (1, "fail", "cas", [0, 2])]
    lines = [line.encode() + b"\n" for line in ("; as Knossos", *as_edn(events).split("\n"))]

    assert verdict(read_any_history(lines)) == "not linearizable"
    assert verdict(read_any_history(lines, initial=0)) == "linearizable"
    assert verdict(read_any_history(lines, initial=1)) == "not linearizable"


def test_transactions_on_registers_have_one_order() -> None:
    """If the model is named; two that each miss the other's write have none."""
    skew: Events = (
        (0, "invoke", "txn", [["read", "x", None], ["write", "y", 1]]),
        (1, "invoke", "txn", [["read", "y", None], ["write", "x", 1]]),
        (0, "ok", "txn", [["read", "x", 0], ["write", "y", 1]]),
        (1, "ok", "txn", [["read", "y", 0], ["write", "x", 1]]),
    )
    lines = [line.encode() + b"\n" for line in as_json(skew).split("\n")]

    assert verdict(read_any_history(lines[:1] + lines[2:3], "register", 0)) == "linearizable"
    assert verdict(read_any_history(lines, "register", 0)) == "not linearizable"


STALE = ordered((0, "write", 1, 1), (1, "read", None, 2))


@pytest.mark.parametrize("write", [as_edn, as_json, as_log])
def test_a_file_that_is_cut_anywhere_in_its_last_event_is_no_silent_pass(write) -> None:
    text = write(STALE)
    for end in range(text.rindex("\n"), len(text)):
        try:
            history = read(text[:end])
        except MalformedHistory:
            continue
        assert "without an end count as unknown: 1 of 2" in history.warnings[0]


@pytest.mark.parametrize("head", ["", "INFO  jepsen.util - ", "10:00:00 INFO [w 1] jepsen.util: "])
@pytest.mark.parametrize(
    "line",
    ["1 :ok :read", "1 :OK :read 2", "1 ok :read 2", "1 :ok read 2", "1\t:o", "7 :invoke :read"],
)
def test_a_damaged_event_in_a_log_is_an_error(head: str, line: str) -> None:
    with pytest.raises(MalformedHistory, match="line 2: an event is cut off or damaged"):
        read(f"{head}1 :invoke :read nil\n{head}{line}")


def test_ordinary_lines_of_a_log_are_skipped() -> None:
    lines = [
        "INFO  jepsen.core - Worker 1 starting",
        "INFO  jepsen.core - 1 nodes are up: 0 failed",
        "INFO  jepsen.util - :nemesis\t:info\t:start\t[:isolated {",
        "INFO  jepsen.util - :nemesis\t:info\t:stop",
        "WARN  jepsen.core - Process 1 :crashed",
        " :stats {:count 1, :ok 1 :fail 0 :info 0},",
        " :op {:process 1, :type :ok, :f :read, :value 2},",
        "   :type :ok,",
        "\tat jepsen.core$invoke_op.invoke(core.clj:1)",
    ]
    history = read("\n".join([as_log(STALE), *lines]))

    assert (verdict(history), history.warnings) == ("not linearizable", ())


def test_a_keyword_that_was_read_is_a_value_and_no_error() -> None:
    log = "0 :invoke :write :a\n0 :ok :write :a\n0 :invoke :read nil\n0 :ok :read :a"

    assert verdict(read(log)) == "linearizable"


@pytest.mark.parametrize(
    ("end", "expected"),
    [
        ({"type": "fail"}, "not linearizable"),
        ({"type": "ok", "value": False}, "not linearizable"),
        ({"type": "fail", "exception": "connection refused"}, "linearizable"),
    ],
)
def test_the_end_of_a_cas_says_whether_it_has_compared(end, expected: str) -> None:
    begun = as_json([*ordered((0, "write", 1, 1)), (0, "invoke", "cas", [1, 2])])
    ended = json.dumps({"process": 0, "f": "cas", "value": [1, 2]} | end)

    assert verdict(read(f"{begun}\n{ended}")) == expected
