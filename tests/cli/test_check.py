"""``kactors check``: its verdicts, its files, and what it says to those who use it wrongly."""

import io
import json
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner, Result

from kactors.checking import linearizability
from kactors.checking.actions import Cas, DeleteKey, Get, Put
from kactors.checking.history import parse_history, write_history
from kactors.checking.operation import Operation
from kactors.cli.main import main
from tests.checking.histories import hopeless, op
from tests.checking.test_any_history import as_edn, ordered

GOOD = [op(Put("x", 1), 0, 1), op(Get("x"), 2, 3, 1)]
REFUSED = [attrs.evolve(op(Put("x", 1), 0, 1), error="too many requests")]
BAD = [op(Put("x", 1), 0, 1), op(Get("x"), 2, 3, None, client="b"), op(Get("x"), 4, 5, 1)]
ACCEPT_STALE = "--accept=not-linearizable:a-stale-read"


def text(history: list[Operation]) -> str:
    """A history as its file holds it."""
    out = io.StringIO()
    write_history(history, out)
    return out.getvalue()


def run(tmp_path: Path, history: str, *arguments: str) -> Result:
    """Run the command on a history; a traceback fails the test."""
    file = tmp_path / "history.jsonl"
    file.write_text(history)
    result = CliRunner().invoke(main, ["check", str(file), *arguments])
    assert result.exception is None or isinstance(result.exception, SystemExit)
    return result


def test_a_linearizable_history_exits_0(tmp_path: Path) -> None:
    """The verdict is the first word, and the exit status says the same."""
    result = run(tmp_path, text(GOOD))

    assert result.exit_code == 0
    assert result.output == "linearizable: 2 operations\n"


def test_a_history_that_is_not_linearizable_exits_1(tmp_path: Path) -> None:
    """The text names the operation that cannot be placed, and what the state was."""
    result = run(tmp_path, text(BAD))

    assert result.exit_code == 1
    assert result.output.startswith("not linearizable: 3 operations\n")
    assert "explains this answer: b: get 'x' -> absent (2..3 ns); after" in result.output
    assert "--report" in result.output


def test_a_history_too_hard_for_the_budget_exits_3(tmp_path: Path) -> None:
    """Unknown is neither of the two, and the text says what to do."""
    result = run(tmp_path, text(hopeless()), "--max-steps", "1000")

    assert result.exit_code == 3
    assert result.output.startswith("unknown: 22 operations\n")
    assert "raise --max-steps" in result.output


def test_a_time_limit_ends_the_search_too(tmp_path: Path) -> None:
    """A limit that is over before the search begins leaves it undecided."""
    result = run(tmp_path, text(hopeless()), "--max-time", "0.000001")

    assert result.exit_code == 3


@pytest.mark.slow
def test_a_search_that_the_time_limit_ends_asks_for_more_time(tmp_path: Path) -> None:
    result = run(tmp_path, text(hopeless()), "--max-time=0.2s", "--max-steps=1000000000")

    assert result.exit_code == 3
    assert "--max-steps" not in result.output


def test_the_json_says_all_that_the_text_says(tmp_path: Path) -> None:
    """The fields are those of docs/reference/histories.md; the prefix can be checked again."""
    file = tmp_path / "out.json"

    result = run(tmp_path, text(BAD), "--json", str(file))

    found = json.loads(file.read_text())
    assert result.exit_code == 1
    assert (found["verdict"], found["answer"]) == ("violated", "not linearizable")
    assert (found["operations"], found["parts"], found["undecided"]) == (3, 1, 0)
    assert found["wall_s"] > 0
    failure = found["failure"]
    assert failure["blocked"] == {
        "client": "b", "op": "get", "key": "x", "value": None, "call": 2, "return": 3,
        "result": None,
    }  # fmt: skip
    assert failure["until_ns"] == 3
    assert failure["state"] == "'x' is 1"
    prefix = "\n".join(map(json.dumps, failure["prefix"]))
    assert list(parse_history(prefix.splitlines())) == BAD[:2]
    assert run(tmp_path, prefix).exit_code == 1
    assert [one["op"] for one in failure["linearization"]] == ["put"]


def test_json_on_standard_output_is_all_that_is_there(tmp_path: Path) -> None:
    """A program can parse what it reads, whatever the verdict."""
    held = json.loads(run(tmp_path, text(GOOD), "--json", "-").output)
    broken = json.loads(run(tmp_path, text(BAD), "--json", "-").output)

    assert (held["verdict"], held["answer"]) == ("held", "linearizable")
    assert held["failure"] is None
    assert broken["answer"] == "not linearizable"


def test_the_report_is_a_page(tmp_path: Path) -> None:
    page = tmp_path / "report.html"

    result = run(tmp_path, text(BAD), "--report", str(page))

    assert f"drawn in {page}" in result.output
    assert "cannot be placed" in page.read_text()
    assert run(tmp_path, text(GOOD), "--report", str(page)).exit_code == 0
    assert "no failure to draw" in page.read_text()


def test_standard_input_can_be_checked() -> None:
    """A single dash reads the history from a pipe."""
    result = CliRunner().invoke(main, ["check", "-"], input=text(BAD))

    assert result.exit_code == 1


@pytest.mark.parametrize(
    ("history", "found"),
    [
        ("{}\n", "line 1: 'op' is null"),
        (text(GOOD) + "nonsense\n", "line 3: not JSON"),
        (text(GOOD).replace('"put"', '"push"'), "line 1: 'op' is \"push\""),
    ],
)
def test_a_malformed_history_exits_2(tmp_path: Path, history: str, found: str) -> None:
    """The message names the file, the line, what is wrong and what to do."""
    result = run(tmp_path, history)

    assert result.exit_code == 2
    assert f"history.jsonl: {found}" in result.output


def test_a_limit_of_zero_does_not_depend_on_the_speed_of_the_machine(tmp_path):
    result = run(tmp_path, text(GOOD), "--max-time=0")

    assert result.output == "unknown: the time limit ended while the history was being read\n"


@pytest.mark.slow
def test_the_time_limit_counts_reading(tmp_path: Path) -> None:
    """A history that takes longer to read is of unknown consistency."""
    line = '{"client":"a","op":"put","key":"k","value":"1","call":1,"return":2}\n'
    path = tmp_path / "long.jsonl"
    path.write_text(line * 200_000)

    found = CliRunner().invoke(main, ["check", str(path), "--max-time", "0.2s"])

    assert found.exit_code == 3
    assert found.output == "unknown: the time limit ended while the history was being read\n"


def test_wrong_usage_exits_2(tmp_path: Path) -> None:
    """A missing file, a directory and an impossible budget are named; there is no traceback."""
    missing = CliRunner().invoke(main, ["check", str(tmp_path / "nothing")])
    directory = CliRunner().invoke(main, ["check", str(tmp_path)])
    budget = run(tmp_path, text(GOOD), "--max-steps", "0")

    assert [one.exit_code for one in (missing, directory, budget)] == [2] * 3
    assert all("Error" in one.output for one in (missing, directory, budget))


@pytest.mark.parametrize("name", ["no/file", "n" * 300], ids=["no folder", "too long"])
def test_a_path_that_cannot_be_written_costs_the_file_and_not_the_answer(tmp_path, name) -> None:
    nowhere = str(tmp_path / name)
    for option in ("--report", "--json"):
        result = run(tmp_path, text(GOOD), option, nowhere)
        assert result.exit_code == 2
        assert "linearizable" in result.output
        assert nowhere in result.output


@pytest.mark.parametrize("history", ["", text(REFUSED), text([op(Put("x", 1), 0, None)])])
@pytest.mark.parametrize("options", [(), ("--initial", "0")])
def test_a_history_without_operations_does_not_pass(tmp_path: Path, history: str, options) -> None:
    """Nothing was checked, and nobody should take that for a good sign."""
    result = run(tmp_path, history, *options)
    assert result.exit_code == 3
    assert "there was nothing to check" in result.output


def test_a_model_of_ones_own_is_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A stack: last in, first out. What is wrong with its name is said."""
    (tmp_path / "my_models.py").write_text(
        "from kactors.checking.model import REFUSED, Model\n"
        "class Stack(Model):\n"
        "    def initial(self): return ()\n"
        "    def step(self, state, operation):\n"
        "        if operation.action.name == 'push': return (*state, operation.action.argument)\n"
        "        return state[:-1] if state and state[-1] == operation.result else REFUSED\n"
    )
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    events = [("push", 1, 1), ("push", 2, 2), ("pop", None, 2), ("pop", None, 1)]
    lines = [
        json.dumps({"process": 0, "type": kind, "f": f, "value": value})
        for f, asked, answer in events
        for kind, value in (("invoke", asked), ("ok", answer))
    ]
    (tmp_path / "history.jsonl").write_text("\n".join(lines))
    results = {
        model: CliRunner().invoke(
            main,
            ["check", "history.jsonl", "--model", model, "--json", "-", "--report", "r.html"],
            catch_exceptions=False,
        )
        for model in ("my_models:Stack", "queue", "my_models:Stak", "gone:Stack")
    }

    assert [result.exit_code for result in results.values()] == [0, 1, 2, 2]
    assert json.loads(results["queue"].stdout)["failure"]["blocked"]["op"] == "pop"
    assert "did you mean 'Stack'?" in results["my_models:Stak"].output
    assert "there is no module 'gone'" in results["gone:Stack"].output


def calls(*operations: tuple) -> str:
    """Return one client's history in EDN from names, arguments and answers."""
    return as_edn(ordered(*((0, *operation) for operation in operations)))


QUEUE = calls(("enqueue", 1, 1), ("dequeue", None, 1))
TRANSACTIONS = calls(("txn", [["w", "x", 1]], None), ("txn", [["r", "x", None]], [["r", "x", 1]]))


@pytest.mark.parametrize(
    ("history", "initial"),
    [
        (text([op(Get("x"), 0, 1, 5)]), "5"),
        (text([op(Get("x"), 0, 1, "5")]), '"5"'),
        (text([op(Get("x"), 0, 1, "--5")]), "--5"),
        (calls(("read", None, 5)), "5"),
        (calls(("add", 1, 1), ("read", None, -4)), "-5"),
        (calls(("append", "b", "b"), ("get", None, "ab")), "a"),
    ],
)
def test_the_initial_value_decides_the_verdict(tmp_path: Path, history: str, initial: str) -> None:
    options = ([], ["--initial=7"], [f"--initial={initial}"])
    results = [run(tmp_path, history, *words) for words in options]

    assert [(result.exit_code, result.stderr) for result in results] == [(1, ""), (1, ""), (0, "")]


def test_an_initial_value_hides_no_violation_in_our_own_format(tmp_path: Path) -> None:
    write = attrs.evolve(op(Put("x", 1), 5, 5), call_sequence=0, return_sequence=1)
    read = attrs.evolve(op(Get("x"), 5, 5, 0, client="b"), call_sequence=2, return_sequence=3)

    assert run(tmp_path, text([write, read]), "--initial=0").exit_code == 1
    assert run(tmp_path, text(BAD), "--initial=0").exit_code == 1


@pytest.mark.parametrize(
    ("history", "option"),
    [
        (text(GOOD), "--isolation=serializable"),
        (QUEUE, "--initial=0"),
        (calls(("add", 1, 1), ("read", None, 1)), "--initial=zero"),
        (TRANSACTIONS, "--initial=0"),
        (TRANSACTIONS, "--model=queue"),
        (TRANSACTIONS, "--max-steps=5"),
    ],
)
def test_an_option_without_effect_is_a_usage_error(tmp_path, history, option) -> None:
    result = run(tmp_path, history, option)

    assert result.exit_code == 2
    assert option.partition("=")[0] in result.stderr
    assert "has no effect" in result.stderr
    assert run(tmp_path, history).stderr == ""


@pytest.mark.reports("history-note", "history-note/harmless")
def test_an_ignored_read_of_null_is_a_gap_only_after_a_write(tmp_path: Path) -> None:
    null, write, read = ("read", None, None), ("write", 1, 1), ("read", None, 1)

    early = run(tmp_path, calls(null, write, read), "--initial=0")
    late = run(tmp_path, calls(write, null, read), "--initial=0")

    assert (early.exit_code, early.stderr.partition(":")[0]) == (0, "warning")
    assert (late.exit_code, late.stderr.partition(":")[0]) == (3, "gap")


@pytest.mark.reports("history-partly-checked")
def test_an_accepted_violation_passes_with_a_warning(tmp_path: Path) -> None:
    result = run(tmp_path, text(BAD), "--accept=not-linearizable")

    assert (result.exit_code, "[history-partly-checked]" in result.stderr) == (0, True)


def test_a_report_that_the_time_limit_prevents_is_reported(tmp_path: Path) -> None:
    page = tmp_path / "report.html"

    result = run(tmp_path, text(GOOD) * 50_000, "--max-time=1ms", f"--report={page}")

    assert f"{page} was not written" in result.stderr


@pytest.mark.parametrize(
    "history",
    [
        text([GOOD[0], attrs.evolve(GOOD[1], error="down")]),
        text([GOOD[0], op(Get("x"), 2, None)]),
        calls(("enqueue", 1, 1)),
        calls(("increment", 1, 1)),
        calls(("txn", [["w", "x", 1]], None)),
    ],
)
@pytest.mark.reports("read-answered")
def test_a_history_without_an_answered_read_is_inconclusive(tmp_path: Path, history: str) -> None:
    result = run(tmp_path, history)

    assert result.exit_code == 3
    assert "INCONCLUSIVE: no read was answered" in result.stderr
    assert run(tmp_path, history, "--accept=missing-evidence:read-answered").exit_code == 0


@pytest.mark.parametrize(
    ("fields", "status"),
    [
        ({"error": "refused"}, 1),
        ({"error": {"code": 14}}, 1),
        ({"error": None}, 0),
        ({"error": "timeout", "return": None}, 0),
    ],
)
def test_an_error_beside_the_result_means_that_a_write_was_refused(tmp_path, fields, status):
    write = json.dumps(json.loads(text(GOOD[:1])) | fields)

    assert run(tmp_path, f"{write}\n{text(GOOD[1:])}").exit_code == status


@pytest.mark.parametrize(
    ("history", "model"),
    [
        (QUEUE, "register"),
        (calls(("txn", [["append", "x", 1]], [["append", "x", 1]])), "register"),
        (calls(("add", "one", None)), "counter"),
        (text(GOOD), "queue"),
    ],
)
def test_a_model_that_does_not_fit_is_refused(tmp_path: Path, history: str, model: str) -> None:
    assert run(tmp_path, history, "--model", model).exit_code == 2


@pytest.mark.reports("not-linearizable")
def test_an_accepted_symptom_does_not_hide_another(tmp_path: Path) -> None:
    (finding,) = json.loads(run(tmp_path, text(BAD), "--json=-").stdout)["notices"]
    accept = f"--accept={finding['id']}"

    assert run(tmp_path, text(BAD), accept).exit_code == 0
    assert run(tmp_path, text([*BAD, op(Get("x"), 6, 7, 99)]), accept).exit_code == 1
    assert "matches no finding" in run(tmp_path, text(GOOD), accept).stderr


def lagging(count: int) -> list[tuple[object, object]]:
    """Return writes, of which each is followed by a read of the one before."""
    later = (step for n in range(1, count) for step in ((Put("x", n), None), (Get("x"), n - 1)))
    return [(Put("x", 0), None), *later]


WRONG_CAS = [(Put("x", "a"), None), (Cas("x", "never written", "b"), True)]
LOST_WRITE = [(Put("x", "c"), None), (Get("x"), None)]


@pytest.mark.parametrize(
    ("steps", "accepted", "other"),
    [
        ([*lagging(100), *LOST_WRITE], "a-stale-read", "a-lost-write"),
        ([*lagging(100), *WRONG_CAS], "a-stale-read", "a-cas-that-wrongly-succeeded"),
        ([*WRONG_CAS, *LOST_WRITE], "a-cas-that-wrongly-succeeded", "a-lost-write"),
        ([*WRONG_CAS, *lagging(2)], "a-cas-that-wrongly-succeeded", "a-stale-read"),
        ([*WRONG_CAS, (Get("x"), "b")], "a-cas-that-wrongly-succeeded", None),
        (lagging(100), "a-stale-read", None),
    ],
)
def test_an_accepted_symptom_hides_no_later_one_of_its_key(tmp_path, steps, accepted, other):
    history = text([op(action, 2 * n, 2 * n + 1, got) for n, (action, got) in enumerate(steps)])

    result = run(tmp_path, history, f"--accept=not-linearizable:{accepted}", "--json=-")

    assert new_causes(result) == ([f"not-linearizable:{other}"] if other else [])


def new_causes(result: Result) -> list[str]:
    notices = json.loads(result.stdout)["notices"]
    return [one["id"] for one in notices if one["kind"] == "finding" and not one["accepted"]]


def together(*transactions: list[list[object]]) -> str:
    """Return a history of committed transactions that all overlap."""
    events = (
        {"process": process, "type": kind, "f": "txn", "value": steps}
        for kind in ("invoke", "ok")
        for process, steps in enumerate(transactions)
    )
    return "\n".join(map(json.dumps, events))


WRITE_SKEW = (
    [["r", "x", []], ["append", "y", 1]],
    [["r", "y", []], ["append", "x", 1]],
    [["r", "x", [1]], ["r", "y", [1]]],
)


@pytest.mark.parametrize(
    "known",
    [
        [[["append", "a", 1], ["r", "b", [1]]], [["append", "b", 1], ["r", "a", [1]]]],
        [[["append", "a", 1], ["append", "b", 1]], [["r", "a", []], ["r", "b", [1]]]],
        [[["append", "a", 1], ["r", "a", []]]],
    ],
    ids=["circular information flow", "read skew", "internal inconsistency"],
)
def test_an_accepted_anomaly_hides_none_of_a_stronger_level(tmp_path, known):
    (cause,) = new_causes(run(tmp_path, together(*known), "--json=-"))
    accept = f"--accept={cause}"

    (other,) = new_causes(run(tmp_path, together(*known, *WRITE_SKEW), accept, "--json=-"))

    assert "write-skew" in other
    assert run(tmp_path, together(*known), accept).exit_code == 0


def test_an_accepted_violation_warns_that_it_may_hide_others(tmp_path: Path) -> None:
    assert "[history-partly-checked]" in run(tmp_path, text(BAD), ACCEPT_STALE).stderr
    assert "[history-partly-checked]" not in run(tmp_path, text(BAD)).stderr


def test_other_keys_get_all_steps_after_an_accepted_violation(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(linearizability, "_EXTRA_STEPS", 0)
    puts = [op(Put("y", n % 3), 10, 20, client=f"c{n}") for n in range(6)]
    history = text([*BAD, op(DeleteKey("y"), 6, 7, 0), *puts, op(Get("y"), 30, 31, 0)])

    limited = run(tmp_path, history, ACCEPT_STALE, "--max-steps=1")

    assert run(tmp_path, history, ACCEPT_STALE).exit_code == 0
    assert json.loads(run(tmp_path, history, "--json=-").stdout)["undecided"] == 1
    assert limited.exit_code == 3
    assert "INCONCLUSIVE: the history was not decided" in limited.stderr


def test_an_unchecked_order_between_keys_is_a_gap(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(linearizability, "_JOINED_STEPS", 0)
    monkeypatch.setattr(linearizability, "joined_part", lambda _, orders: orders[0][0])

    result = run(tmp_path, text(GOOD))

    assert result.exit_code == 3
    assert "[history-note:order-between-keys]" in result.stderr


@pytest.mark.parametrize(
    "history",
    [
        calls(("acquire", None, None), ("release", None, None)),
        calls(("write", 1, 1), ("cas", [1, 2], [1, 2])),
        QUEUE,
        text([GOOD[0], op(DeleteKey("x"), 2, 3, 1)]),
    ],
    ids=["lock", "cas", "queue", "delete"],
)
def test_a_write_whose_answer_could_be_wrong_counts_as_a_read(tmp_path, history) -> None:
    result = run(tmp_path, history)

    assert (result.exit_code, result.stderr) == (0, "")


@pytest.mark.reports("isolation-anomaly")
def test_an_anomaly_is_a_finding(tmp_path: Path) -> None:
    history = calls(
        ("txn", [["append", "x", 1], ["r", "x", None]], [["append", "x", 1], ["r", "x", []]])
    )

    assert run(tmp_path, history).exit_code == 1
    assert run(tmp_path, history, "--accept=isolation-anomaly").exit_code == 0


@pytest.mark.reports("history-decided", "operation-acknowledged")
def test_the_json_says_which_evidence_is_missing(tmp_path: Path) -> None:
    undecided = run(tmp_path, text(hopeless()), "--max-steps=1", "--json=-")
    refused = run(tmp_path, text(REFUSED), "--json=-")

    assert (
        json.loads(undecided.stdout)["inconclusive"] == "the history was not decided: "
        "raise --max-steps or --max-time, or check a shorter history"
    )
    assert (
        json.loads(refused.stdout)["inconclusive"] == "no operation was carried out: "
        "record a history in which some operations succeed"
    )


@pytest.mark.parametrize(
    ("stage", "status", "reason"),
    [("_decide", 3, "it was interrupted"), ("shortest_prefix", 1, None)],
)
def test_an_interrupt_keeps_a_violation_that_was_found(
    tmp_path, monkeypatch, stage, status, reason
):
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(linearizability, stage, interrupt)

    result = run(tmp_path, text(BAD), "--json=-")

    assert (result.exit_code, json.loads(result.stdout)["inconclusive"]) == (status, reason)


def test_a_model_needs_only_initial_and_step() -> None:
    class Anything:
        def initial(self):
            return 0

        def step(self, state, _operation):
            return state

    class WithoutParts(Anything):
        def split(self, _operations):
            return []

    assert linearizability.check(BAD, Anything()).verdict == "linearizable"
    assert linearizability.check(BAD, WithoutParts()).parts == 0
    with pytest.raises(TypeError, match="object is not a model"):
        linearizability.check(BAD, object())
