"""Histories of other tools: their formats, the models that fit them, and their verdicts."""

import io
import json
from collections.abc import Sequence
from typing import Any

import attrs
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.checking.any_history import AnyHistory, read_any_history
from kactors.checking.edn import MalformedEdn, parse_edn
from kactors.checking.errors import MalformedHistory
from kactors.checking.events import _parse_event, json_events
from kactors.checking.linearizability import check
from kactors.checking.object_models import OBJECT_MODELS, Call, SetModel
from kactors.checking.operation import Operation
from kactors.runtime.random import stream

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
    return read_any_history(io.BytesIO(text.encode()))


def read_lines(lines, *arguments, **options) -> AnyHistory:
    return read_any_history(io.BytesIO(b"\n".join(lines)), *arguments, **options)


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
    lines = [line.encode() for line in ("; as Knossos", *as_edn(events).split("\n"))]

    assert verdict(read_lines(lines)) == "not linearizable"
    assert verdict(read_lines(lines, initial=0)) == "linearizable"
    assert verdict(read_lines(lines, initial=1)) == "not linearizable"


def test_transactions_on_registers_have_one_order() -> None:
    """If the model is named; two that each miss the other's write have none."""
    skew: Events = (
        (0, "invoke", "txn", [["read", "x", None], ["write", "y", 1]]),
        (1, "invoke", "txn", [["read", "y", None], ["write", "x", 1]]),
        (0, "ok", "txn", [["read", "x", 0], ["write", "y", 1]]),
        (1, "ok", "txn", [["read", "y", 0], ["write", "x", 1]]),
    )
    lines = as_json(skew).encode().splitlines()

    assert verdict(read_lines(lines[:1] + lines[2:3], "register", 0)) == "linearizable"
    assert verdict(read_lines(lines, "register", 0)) == "not linearizable"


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


def with_fields(events: Events, **columns: Sequence[Any]) -> str:
    """Write events as lines of JSON, with further fields."""
    return "\n".join(
        json.dumps(json.loads(line) | dict(zip(columns, row, strict=True)))
        for line, *row in zip(as_json(events).split("\n"), *columns.values(), strict=True)
    )


@pytest.mark.parametrize(
    "calls",
    [
        [(0, "write", 1, 1), (1, "read", None, None)],
        [(0, "cas", [None, 1], True), (1, "cas", [None, 2], True)],
        [(0, "append", "a", "a"), (1, "read", None, "")],
        [(0, "add", 1, 1), (1, "read", None, [])],
        [(0, "add", 1, 1), (1, "read", None, 0)],
        [(0, "enqueue", 1, 1), (1, "dequeue", None, None)],
        [(0, "acquire", None, None), (1, "acquire", None, None)],
        [(0, "acquire", 10, 10), (1, "read", None, None)],
    ],
)
@pytest.mark.parametrize(("other", "expected"), [(0, "not linearizable"), ("", "linearizable")])
def test_each_key_is_an_object_of_its_own(calls, other, expected):
    events, keys = ordered(*calls), [0, 0, other, other]
    pairs = [(*event[:3], [key, event[3]]) for event, key in zip(events, keys, strict=True)]

    assert verdict(read(with_fields(events, key=keys))) == expected
    assert verdict(read(as_edn(pairs))) == expected


def test_each_counter_has_the_initial_value():
    text = with_fields(ordered((0, "add", 1, 1), (0, "read", None, 5)), key="aabb")

    assert verdict(read_lines(text.encode().splitlines(), initial=5)) == "linearizable"


@pytest.mark.parametrize(
    "calls",
    [
        [(0, "read", None, None), (0, "write", 1, 1), (0, "write", None, None)],
        [(0, "get", None, ""), (0, "put", "a", "a"), (0, "get", None, "a")],
        [(0, "append", 0, 0), (0, "get", None, 0)],
        [(0, "lock", None, True), (1, "lock", None, False)],
        [(0, "acquire", 10, True), (1, "acquire", 10, False)],
    ],
)
def test_empty_values_and_denied_locks_are_no_violations(calls):
    assert verdict(read(as_json(ordered(*calls)))) == "linearizable"


@pytest.mark.parametrize(("name", "value", "answer"), [("append", 1, [1]), ("inc", 0.5, 0.5)])
def test_values_that_a_model_cannot_hold_get_no_verdict(name, value, answer):
    with pytest.raises(TypeError, match="a model of your own"):
        verdict(read(as_json(ordered((0, name, value, value), (0, "read", None, answer)))))


@pytest.mark.parametrize("kind", [list, set, tuple, frozenset])
def test_a_set_may_be_read_as_any_collection(kind):
    add, look = read(as_json(ordered((0, "add", 1, 1), (0, "read", None, [1])))).operations

    assert check([add, attrs.evolve(look, result=kind([1]))], OBJECT_MODELS["set"]())


GRANTED = ordered((0, "acquire", 10, 10))
UNANSWERED = [(1, "invoke", "acquire", 10), (1, "info", "acquire", 10)]


@pytest.mark.parametrize(
    ("events", "seconds", "expected"),
    [
        ([*UNANSWERED, *ordered((2, "read", None, 1))], (2, 3, 4, 5), "not linearizable"),
        ([*UNANSWERED, *ordered((2, "read", None, 1))], (2, 3, 11, 12), "linearizable"),
        ([*UNANSWERED, *ordered(*[(2, "read", None, 1)] * 2)], (2, 3, 11, 12, 23, 24),
         "not linearizable"),
        (ordered((1, "acquire", 10, 10), (2, "acquire", 1, 1)), (2, 11, 13, 14),
         "not linearizable"),
        (ordered((1, "acquire", 10, 10), (2, "acquire", 1, 1)), (2, 11, 13, 21), "linearizable"),
        (ordered((1, "read", None, None), (0, "renew", 10, 10)), (10.1, 10.2, 10.3, 10.4),
         "not linearizable"),
    ],
)  # fmt: skip
@pytest.mark.parametrize("number", [int, float])
def test_a_lease_begins_after_the_end_of_the_previous_one(events, seconds, expected, number):
    times = [number(second * 1e9) for second in (0, 1, *seconds)]

    assert verdict(read(with_fields([*GRANTED, *events], time=times))) == expected


def test_leases_without_times_have_a_warning():
    assert "no lease expires" in read(as_log(GRANTED)).warnings[0]


def porcupine(*calls: tuple[Any, Any]) -> AnyHistory:
    """Read inputs and outputs that follow each other, as Go writes them."""
    records = [
        {"ClientId": 0, "Input": asked, "Output": answer, "Call": at, "Return": at + 1}
        for at, (asked, answer) in enumerate(calls)
    ]
    return read(json.dumps(records))


@pytest.mark.parametrize(("put", "get"), [(1, 0), ("Put", "Get"), (False, True)])
@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ({"Text": 7}, "linearizable"),
        ({"Ok": False, "Exists": True, "Value": 7}, "linearizable"),
        ({"Value": 7, "Exists": False}, "not linearizable"),
        ({"Value": 0, "Unknown": True}, "linearizable"),
        ({"Value": 0, "Unknown": False}, "not linearizable"),
    ],
)
def test_the_fields_of_porcupine_are_read_by_name(put, get, output, expected):
    assert verdict(porcupine(({"Op": put, "Value": 7}, None), ({"Op": get}, output))) == expected


def test_ignored_fields_of_porcupine_have_a_warning():
    history = porcupine(({"Op": 1, "Arg1": 7}, {"Err": "timeout", "Value": ""}))

    assert "ignored: arg1, err" in history.warnings[0]


@pytest.mark.parametrize("write", [as_edn, as_log])
@pytest.mark.parametrize(
    ("value", "expected"), [(":timed-out", "linearizable"), ("nil", "not linearizable")]
)
def test_a_keyword_in_place_of_the_value_of_a_failed_cas_is_its_error(write, value, expected):
    events = [*ordered((0, "write", 1, 1)), (0, "invoke", "cas", [1, 2]), (0, "fail", "cas", 99)]

    assert verdict(read(write(events).replace("99", value))) == expected


def test_a_transaction_whose_end_has_no_value_keeps_its_writes():
    events = ordered((0, "txn", [["w", 1, 2]], None), (0, "txn", [["r", 1, None]], [["r", 1, 2]]))
    lines = as_json(events).encode().splitlines()

    assert verdict(read_lines(lines, "register")) == "linearizable"


@pytest.mark.parametrize("frame", ["%s", "(%s)", "[ %s]", "  ; a comment\n%s", "\ufeff; a\n%s"])
def test_edn_may_have_one_field_on_each_line(frame):
    text = as_edn(STALE).replace("{", "{:time 0,\n ")

    assert verdict(read(frame % text)) == "not linearizable"


@pytest.mark.parametrize(
    ("name", "written", "answer"),
    [
        ("write", "#{0 8}", "#{8 0}"),
        ("write", "[1 #_2]", "[#_ #_ 3 4 1]"),
        ("write", r'"\u00e9\b"', '"é\b"'),
        ("write", r"[\( \"]", r'["(" "\""]'),
        ("write", r'"\ud83d\ude00"', '"\U0001f600"'),
        ("write", "##Inf", "1e999"),
        ("add", "{:a 1 :b 2}", "#{{:b 2 :a 1}}"),
        ("add", "[{:a {:b 2}}]", "#{[{:a {:b 2}}]}"),
    ],
)
def test_equal_values_of_edn_are_equal_in_any_spelling(name, written, answer):
    text = as_edn(ordered((0, name, 77, 77), (0, "read", None, 88)))

    assert verdict(read(text.replace("77", written).replace("88", answer))) == "linearizable"


def test_an_error_in_the_result_without_a_return_is_an_unknown_outcome_with_a_warning():
    history = read(
        '{"client":"a","op":"put","key":"x","value":1,"call":1,"return":null,'
        '"result":{"error":"not the leader"}}\n'
        '{"client":"b","op":"get","key":"x","value":null,"call":2,"return":3,"result":1}'
    )

    assert verdict(history) == "linearizable"
    assert "counts as an unknown outcome" in history.warnings[0]


def test_a_log_may_begin_with_the_nemesis():
    assert verdict(read(":nemesis\t:info\t:start\tnil\n" + as_log(STALE))) == "not linearizable"


def test_transactions_may_have_any_name():
    events = ordered((0, "write", [["w", 0, 1]], None), (1, "read", [["r", 0, None]], None))

    assert len(read(as_json(events)).transactions) == 2


def test_an_answer_for_another_key_is_wrong():
    events = ordered((0, "write", [0, 1], [0, 1]), (1, "read", [0, None], [7, 1]))

    assert verdict(read(as_json(events))) == "not linearizable"


def test_a_lease_begins_after_the_previous_holder_was_last_seen():
    release, acquire = ordered((0, "release", None, None)), ordered((1, "acquire", 3, 3))
    events = [*GRANTED, release[0], acquire[0], *ordered((2, "read", None, 0))]
    events += [release[1], acquire[1], *ordered((2, "acquire", 3, 3))]
    times = [second * 10**9 for second in (0, 0, 1, 1, 5, 5, 5, 5, 6, 6)]

    assert verdict(read(with_fields(events, time=times))) == "not linearizable"


@pytest.mark.parametrize(("lost", "state"), [(None, None), (51, "include 51")])
def test_a_set_with_many_unanswered_adds_needs_few_steps(lost, state):
    events = []
    for number in range(100):
        events += [(0, "invoke", "add", number), (0, "ok" if number % 2 else "info", "add", number)]
    events += ordered((1, "read", None, [n for n in range(100) if n % 4 and n != lost]))

    outcome = check(read(as_json(events)).operations, SetModel(), budget=10_000)

    assert outcome if lost is None else outcome.failure.state.endswith(state)


def test_growing_sets_have_the_verdicts_of_the_plain_model(monkeypatch):
    class PlainSet(SetModel):
        pass

    monkeypatch.setattr("kactors.checking.object_models._LISTED_MAX", 0)
    chance = stream(1, "sets")
    for _ in range(200):
        history, added = [], []
        for at in range(8):
            action, result = Call("add", at), None
            if chance.uniform(0, 1) < 0.35:
                action = Call("read")
                result = [n for n in range(8) if (n in added) != (chance.uniform(0, 1) < 0.06)]
            else:
                added.append(at)
            end = None if chance.uniform(0, 1) < 0.25 else at + chance.below(4)
            times = {"call_ns": at - chance.below(4), "return_ns": end}
            history.append(Operation(client=str(at % 3), action=action, result=result, **times))

        assert check(history, SetModel()).verdict == check(history, PlainSet()).verdict


def test_a_number_is_not_an_event():
    with pytest.raises(MalformedHistory, match="is no event"):
        _parse_event(1, 7)


@pytest.mark.parametrize("filler", ["", " ", "[", "]", ","])
def test_the_events_of_json_go_on_after_a_line_without_one(filler: str) -> None:
    first, *others = as_json(REGISTER).splitlines()

    assert len([*json_events(enumerate([first, filler, *others], 1))]) == len(REGISTER)


@pytest.mark.parametrize(("opening", "closing"), [("[", "]"), ("#tag ", ""), ("#_", " 1")])
def test_edn_may_be_nested_a_hundred_deep(opening, closing):
    assert parse_edn(f"{opening * 100}1{closing * 100}")
    with pytest.raises(MalformedEdn, match="more than 100 deep"):
        parse_edn(f"{opening * 101}1{closing * 101}")


def test_the_operations_of_porcupine_go_on_after_a_bracket():
    line = b'{"ClientId": 0, "Input": {"op": "get", "key": "x"}, "Call": %d, "Return": %d}'

    history = read_lines([line % (1, 2), b"]", b"[", line % (3, 4)])

    assert len(history.operations) == 2
