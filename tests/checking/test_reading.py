"""The readers of histories refuse what is wrong at its line, and take all the rest."""

import io
import json

import attrs
import pytest

from kactors.checking import Get, Put, write_history
from kactors.checking.any_history import read_any_history
from kactors.checking.edn import MalformedEdn, parse_edn
from kactors.checking.errors import MalformedHistory
from kactors.checking.events import log_events
from kactors.checking.isolation import check_isolation
from kactors.checking.timeline import is_numbered
from tests.checking.histories import op


def read(*lines, **options):
    data = [line if isinstance(line, bytes) else line.encode() for line in lines]
    return read_any_history(io.BytesIO(b"".join(line + b"\n" for line in data)), **options)


def event(kind="invoke", f="read", value=None, process=0):
    return json.dumps({"type": kind, "f": f, "value": value, "process": process})


def operation(**fields):
    return json.dumps({"client": "a", "op": "get", "key": "x", "call": 5, "return": 6} | fields)


PORCUPINE = json.dumps({"ClientId": 0, "Input": {"Op": 0}, "Call": 1, "Return": 1})
NESTED = "{:type :invoke, :f :cas, :value [1 2], :process 0}"


@pytest.mark.parametrize(
    ("lines", "model", "problem"),
    [
        ([b"\xff\xfe\x00\xd8"], "", "line 1.* not UTF-16"),
        ([event(), b"\xff"], "", "line 2.* not UTF-8.* save it as UTF-8"),
        (["INFO nothing happens"], "", "no events are in a log of Jepsen's"),
        (["client,key"], "", "the nearest one is operations"),
        (["client"], "", "write operations"),
        ([PORCUPINE, "{"], "", "line 2.* not JSON"),
        ([event(), "{"], "", "line 2.* not JSON"),
        ([event(), event()], "", "line 2.* process 0 begins a second operation"),
        (
            [event(), '{"type": "ok", "process": 0}'],
            "",
            "line 2.* an event has no 'f'.* give each event its client",
        ),
        ([NESTED, NESTED], "", "line 2.* begins a second operation"),
        ([event(f="txn", value=[["append", 1, 2]])], "register", "has the step"),
        ([event(f="add")], "register", "a register has no operation add"),
        ([event(f="cas", value=1)], "", "the value of a cas is 1"),
        ([operation(op="swap")], "", "use one of put, get, delete, cas, txn"),
        ([operation(op="txn", value={"success": [{"op": "cas"}]})], "", "put, get, delete(?!,)"),
    ],
)
def test_a_malformed_history_is_refused(lines, model, problem):
    with pytest.raises(MalformedHistory, match=problem):
        read(*lines, model=model)


def test_a_transaction_that_is_no_list_of_steps_is_refused():
    with pytest.raises(MalformedHistory, match=r"a transaction is \[\['scan'"):
        check_isolation(read(event(f="txn", value=[["scan", 1, 2]])).transactions)


@pytest.mark.parametrize(
    ("text", "problem"), [("1 2", "after the value there is '2'"), ("{:a}", "key without a value")]
)
def test_malformed_edn_is_refused(text, problem):
    with pytest.raises(MalformedEdn, match=problem):
        parse_edn(text)


def test_an_operation_of_porcupine_may_take_no_time():
    assert [(one.call_ns, one.return_ns) for one in read(PORCUPINE).operations] == [(1, 1)]


def test_the_events_of_a_nemesis_are_no_operations():
    history = read(event("info", "kill", process="nemesis"), event())

    assert (history.format, len(history.operations)) == ("events in JSON", 1)


def test_the_numbers_of_processes_in_a_log_are_numbers():
    lines = enumerate(["3 :invoke :read nil", "ann :invoke :read nil"])

    assert [one.process for one in log_events(lines)] == [3, "ann"]


def test_an_event_of_elle_needs_no_function_and_no_process():
    lines = ["{:type :invoke, :value [[:r 1 nil]]}", "{:type :ok, :value [[:r 1 [2]]]}"]

    assert [one.outcome for one in read(*lines).transactions] == ["ok"]


@pytest.mark.parametrize(
    ("names", "model"),
    [
        (["get", "put", "cas", "read", "write"], "register"),
        (["add", "remove", "contains", "read"], "set"),
    ],
)
def test_a_history_may_use_all_the_names_of_its_model(names, model):
    values = {"cas": [1, 2]}
    lines = [event(f=name, value=values.get(name), process=name) for name in names]

    assert read(*lines).model == model


@pytest.mark.parametrize(
    ("f", "action"), [("read", Get("k")), ("write", Put("register", "('k', 1)"))]
)
def test_a_pair_is_a_key_with_a_value_only_if_some_operation_shows_it(f, action):
    assert read(event(f=f, value=["k", 1])).operations[0].action == action


@pytest.mark.parametrize(("answer", "topics"), [(None, ["ignored-operations"]), (0, [])])
def test_reads_that_an_initial_value_makes_meaningless_get_a_warning(answer, topics):
    history = read(event(), event("ok", value=answer), initial=0)

    assert [warning.fields["topic"] for warning in history.warnings] == topics


def test_the_write_of_an_initial_value_has_numbers_if_the_others_have():
    numbered = operation(call_sequence=0, return_sequence=1)

    assert is_numbered(read(numbered, initial=0).operations)
    assert read(operation(), initial=0).operations[0].call_sequence is None


def test_sequence_numbers_are_written_only_where_they_exist():
    plain = op(Get("x"), 0, 1)
    file = io.StringIO()

    write_history([attrs.evolve(plain, call_sequence=3, return_sequence=4), plain], file)

    first, second = map(json.loads, file.getvalue().splitlines())
    assert {name: first[name] for name in first.keys() - second.keys()} == {
        "call_sequence": 3,
        "return_sequence": 4,
    }
