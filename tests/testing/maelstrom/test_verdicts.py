"""Small nodes that are right or wrong in one way, and the verdicts about them."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.evidence.verdict import judge
from kactors.faults import At, Bounce, FaultPlan, For, Isolate, Kill, LoseDisk, Reboot
from kactors.runtime import sleep
from kactors.testing.maelstrom.clients import Clients
from kactors.testing.maelstrom.process import why_no_tracer
from kactors.testing.maelstrom.run import MaelstromOutcome, run_test, save
from kactors.testing.maelstrom.settings import Settings

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler"),
]

#: A correct node for a cluster of one. Its argument is code that may change each ``answer``.
NODE = """
import json, sys
store, count = {}, 0
def send(target, body):
    print(json.dumps({"src": name, "dest": target, "body": body}), flush=True)
def error(code):
    return {"type": "error", "code": code}
for line in sys.stdin:
    request = json.loads(line)
    body, name, count = request["body"], request["dest"], count + 1
    kind, key = body["type"], body.get("key")
    answer = {"type": kind + "_ok"}
    if kind == "echo":
        answer["echo"] = body["echo"]
    elif kind == "generate":
        answer["id"] = count
    elif kind == "add":
        store[count] = body["delta"]
    elif kind == "read" and key is None:
        answer["value"] = sum(store.values())
    elif kind in ("read", "cas") and key not in store:
        answer = error(20)
    elif kind == "read":
        answer["value"] = store[key]
    elif kind == "cas" and store[key] != body["from"]:
        answer = error(22)
    elif kind in ("write", "cas"):
        store[key] = body.get("value", body.get("to"))
    elif kind == "send":
        answer["offset"] = len(store.setdefault(key, []))
        store[key].append([answer["offset"], body["msg"]])
    elif kind == "poll":
        answer["msgs"] = {k: store.get(k, [])[at : at + 1] for k, at in body["offsets"].items()}
    elif kind == "list_committed_offsets":
        answer["offsets"] = {}
    elif kind == "txn":
        answer["txn"] = [
            [f, k, store.get(k) if f == "r" else store.update({k: v}) or v]
            for f, k, v in body["txn"]
        ]
    exec(sys.argv[1])
    if answer:
        send(request["src"], {"in_reply_to": body["msg_id"], **answer})
"""
ENDLESS_LOGS = """
if kind == 'poll':
    answer['msgs'] = {k: [[at, 1]] for k, at in body['offsets'].items()}
"""
STARTS_ONCE = """
import os
if os.path.exists('started') and kind == 'init':
    answer = None
open('started', 'w').close()
"""
COUNTS_IN_A_FILE = """
import os
if kind == 'init' and os.path.exists('sum'):
    store[0] = os.path.getsize('sum')
if kind == 'add':
    with open('sum', 'ab', buffering=0) as file:
        file.write(b'x' * body['delta'])
        if {syncs}:
            os.fsync(file.fileno())
            os.fsync(os.open('.', os.O_RDONLY))
"""
KILL = Kill("n0", start=At(1), end=For(0.1))
BOUNCE = Bounce("n0", start=At(1), end=For(0.1))


def outcome_of(folder: Path, workload: str, code: str, **changes: Any) -> MaelstromOutcome:
    """Test `NODE` with a change of its answers."""
    fields = {"node_count": 1, "concurrency": 1, "time_limit": 3.0, "rate": 20.0, **changes}
    command = (sys.executable, "-S", "-c", NODE, code)
    return run_test(Settings(workload=workload, command=command, folder=folder, **fields))


@pytest.mark.parametrize(
    ("workload", "code", "changes"),
    [
        pytest.param("kafka", "", {"key_count": 1, "concurrency": 5, "rate": 50}, id="short polls"),
        pytest.param(
            "kafka", "if kind == 'poll': import time; time.sleep(4)",
            {"key_count": 1, "time_limit": 200.0}, id="slow polls",
        ),
        pytest.param(
            "kafka", "if kind == 'commit_offsets' and count % 5 == 0: answer = error(11)", {},
            id="a refused commit",
        ),
        pytest.param(
            "kafka", "if kind == 'poll' and count % 9 == 0: answer = error(13)", {"key_count": 1},
            id="a poll with an unknown outcome",
        ),
        pytest.param("lin-kv", "", {"time_limit": 0.5, "seed": 3}, id="a cas of a missing key"),
        pytest.param("unique-ids", "if 'id' in answer: answer['id'] += 2**100", {}, id="long ids"),
        pytest.param("txn-rw-register", "", {}, id="transactions"),
        pytest.param("echo", "assert sys.dont_write_bytecode", {}, id="no cache to be damaged"),
        pytest.param("echo", "", {"plan": FaultPlan((BOUNCE,)), "rate": 50.0}, id="a lost request"),
        pytest.param(
            "echo",
            "while kind == 'init':\n import select; send('lin-tso', {'type': 'ts'})\n"
            " if select.select([0], [], [], 1)[0] and 'ts_ok' in sys.stdin.readline(): break",
            {
                "plan": FaultPlan((BOUNCE, Isolate("n0", start=At(1), end=For(12)))),
                "time_limit": 20.0,
            },
            id="a start that waits for the end of a fault",
        ),
    ],
)  # fmt: skip
def test_a_correct_node_passes(
    tmp_path: Path, workload: str, code: str, changes: dict[str, Any]
) -> None:
    outcome = outcome_of(tmp_path, workload, code, **changes)
    save(outcome)

    assert (outcome.problems, outcome.limits) == ((), ())


@pytest.mark.parametrize(
    ("workload", "code", "changes", "problem"),
    [
        ("unique-ids", "if 'id' in answer: answer['id'] = body['msg_id']", {"concurrency": 2},
         "both got the id"),
        ("echo", "if count == 5: answer = None", {}, "no answer within 5 s"),
        ("echo", "if count > 1: answer['in_reply_to'] = [1]", {}, "no answer within 5 s"),
        ("unique-ids", "if count == 5: answer = error(11)", {"availability": 1.0, "rate": 800.0},
         "available for 99.9% of the requests, less than 100.0%"),
        ("g-counter", "if kind == 'add': answer = error(22); store.clear()", {},
         "operations 'add' succeeded"),
        ("g-counter", "", {"node_count": 2}, "after the recovery, instead of"),
        ("lin-kv", "if kind == 'read' and count % 5 == 0: answer = error(20)", {"rate": 50.0},
         "not linearizable"),
        ("txn-rw-register", "if kind == 'txn': answer['txn'] = []", {}, "other operations"),
        ("txn-rw-register", "if kind == 'txn': answer['txn'] = [['w', 1, [1]]]", {},
         "other operations"),
        ("kafka", ENDLESS_LOGS, {}, "inconsistent offsets"),
        ("echo", STARTS_ONCE, {"plan": FaultPlan((KILL,)), "time_limit": 15.0},
         "has not answered 'init'"),
    ],
)  # fmt: skip
def test_a_wrong_node_fails(
    tmp_path: Path, workload: str, code: str, changes: dict[str, Any], problem: str
) -> None:
    assert problem in "\n".join(outcome_of(tmp_path, workload, code, **changes).problems)


@pytest.mark.parametrize(
    ("kinds", "syncs", "loses"),
    [
        ((Bounce,), False, True),
        ((Bounce,), True, False),
        ((Kill, Reboot), False, False),
        ((LoseDisk,), True, True),
    ],
)
def test_a_node_loses_the_writes_that_its_fault_destroys(
    tmp_path: Path, kinds: tuple[Any, ...], syncs: bool, loses: bool
) -> None:
    faults = (kind("n0", start=At(at), end=For(0.1)) for at, kind in enumerate(kinds, 1))
    code = COUNTS_IN_A_FILE.format(syncs=syncs)
    outcome = outcome_of(tmp_path, "g-counter", code, plan=FaultPlan(tuple(faults)))

    assert ["after the recovery, instead of" in text for text in outcome.problems] == [True] * loses


def test_a_node_that_cannot_be_read_in_the_end_is_named(tmp_path: Path) -> None:
    code = "store.clear()\nif name == 'n1' and count > 1: answer = error(11)\n"
    outcome = outcome_of(tmp_path, "g-counter", code, node_count=2, concurrency=2, rate=0.0)

    assert outcome.problems == ()
    assert outcome.limits == (
        (
            "the final reads of n1 failed, so its state was not checked: look in its log "
            "for the reason, and let it answer again once the faults have ended"
        ),
    )


@pytest.mark.reports("protocol-violated")
@pytest.mark.usefixtures("jobs_here")
def test_each_accepted_failure_is_listed_and_reveals_the_next(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    code = "if count == 2: print('hello')\nif count == 3: answer['x'] = 1\n"
    code += "if count == 6: answer['id'] = 5\nif count == 8: raise KeyError"
    words = ["maelstrom", "-w", "unique-ids", "--bin", sys.executable, "--node-count", "1"]
    words += ["--time-limit", "3", "--json", "-"]
    ids = ["protocol-violated:not-JSON", "protocol-violated:generate_ok-x"]
    ids += ["member-exited:1:KeyError", "duplicate-value"]

    for count in range(len(ids) + 1):
        accepted = [f"--accept={one}" for one in ids[:count]]
        result = CliRunner().invoke(main, [*words, *accepted, "--", "-S", "-c", NODE, code])

        listed = {one["id"]: one["accepted"] for one in json.loads(result.stdout)["notices"]}
        assert listed == {one: one in ids[:count] for one in ids[: count + 1]}
        assert result.exit_code == (1 if count < len(ids) else 0)


def test_a_run_that_cannot_go_on_after_an_accepted_failure_is_no_pass(tmp_path):
    outcome = outcome_of(tmp_path, "echo", "answer = None", accepted=("node-not-ready",))

    assert outcome.new_findings == []
    assert judge(outcome.coverage).reason == (
        "no run has reached its end: fix the failure that ended the runs, even if it is "
        "accepted; to see it in full, run without its --accept"
    )


def test_an_operation_that_never_succeeds_hides_no_other_check(tmp_path):
    code = "if kind == 'add': answer = error(11)"

    outcome = outcome_of(tmp_path, "g-counter", code, availability=1.0)

    ids = [problem.id for problem in outcome.problems]
    assert ids == ["operation-never-succeeded:add", "wrong-sum", "availability-too-low"]


def test_clients_that_get_nowhere_fail_the_run(tmp_path, monkeypatch):
    monkeypatch.setattr(Clients, "_run", lambda _: sleep(1000))

    assert "the clients have done nothing" in outcome_of(tmp_path, "echo", "").violation
