"""The exit statuses of stores whose members exit, and of what their hunts leave untested."""

import json
from pathlib import Path

import attrs
import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.evidence.verdict import judge
from kactors.faults import At, For, Reboot
from kactors.testing.stores.report import with_gaps
from tests.testing.stores.test_operations import in_memory, schedule

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("jobs_here")]

SERVER = """
import itertools, os, socket, sys, threading

os.makedirs("/var/lib/kv", exist_ok=True)
server = socket.create_server(("0.0.0.0", 7000))
for number in itertools.count(1):
    with server.accept()[0] as client:
        key, _, value = client.recv(200).decode().partition("=")
        if number % 40 == 0:
            {mishap}
        path = f"/var/lib/kv/{{key or 'none'}}"
        if value:
            with open(path + ".new", "w") as file:
                file.write(value)
            os.replace(path + ".new", path)
        client.sendall(b"=" + (open(path, "rb").read() if os.path.exists(path) else b""))
"""
STORE = """
import socket
from kactors.testing import Store

class Client:
    def __init__(self, member):
        self.member = member

    def ask(self, text):
        with socket.create_connection((self.member, 7000), 3) as server:
            server.sendall(text.encode())
            return server.recv(200).decode().split("=")[1]

    def read(self, key):
        return self.ask(key) or None

    def write(self, key, value):
        self.ask(f"{{key}}={{value}}")

    def snapshot(self):
        raise NotImplementedError

MEMBERS = {{"m1": "python server.py"}}
STORE = Store(members=MEMBERS, client=Client, start=0.5, clients=2, duration=8, {settings})
"""
RAISES = 'raise RuntimeError("the table is corrupt")'


@pytest.fixture(autouse=True)
def _in_own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def verdict_of(*options, mishap="pass", settings=""):
    """Return the exit status of `kactors store`, the kind of each code, and the JSON."""
    Path("server.py").write_text(SERVER.format(mishap=mishap))
    Path("store.py").write_text(STORE.format(settings=settings))
    words = ["store", "store.py", "--fault", "reboot", "--runs", "1", "--no-shrink", "--json", "-"]
    result = CliRunner().invoke(main, [*words, *options])
    body = json.loads(result.stdout)
    return result.exit_code, {one["code"]: one["kind"] for one in body["notices"]}, body


@pytest.mark.parametrize(
    ("mishap", "settings", "status", "kinds"),
    [
        ("pass", "", 0, {}),
        ("sys.exit(3)", "", 1, {"member-restarted": "finding"}),
        pytest.param(
            "threading.Thread(target=lambda: {}[1]).start()", "", 1, {"unhandled-error": "finding"},
            marks=pytest.mark.filterwarnings("ignore:Exception in thread"),
        ),
        ("os.fork()", "", 3, {"not-simulated": "gap"}),
        pytest.param(
            "threading.Thread(target=os.fork).start()", "", 3, {"not-simulated": "gap"},
            marks=[pytest.mark.filterwarnings("ignore:Exception in thread"), pytest.mark.nightly],
        ),
        pytest.param(
            RAISES, "may_exit=False", 1, {"member-exited": "finding"},
            marks=pytest.mark.reports("member-exited"),
        ),
        pytest.param(
            RAISES, "may_exit=True", 0, {"member-restarted": "warning"},
            marks=pytest.mark.reports("member-restarted/excused"),
        ),
    ],
)  # fmt: skip
def test_a_server_that_fails_by_itself_fails_the_hunt(mishap, settings, status, kinds):
    assert verdict_of(mishap=mishap, settings=settings)[:2] == (status, kinds)


@pytest.mark.reports("member-restarted")
def test_a_crash_at_every_fortieth_request_is_saved_and_can_be_accepted():
    status, kinds, body = verdict_of(mishap=RAISES)

    assert (status, kinds) == (1, {"member-restarted": "finding"})
    assert "the table is corrupt" in body["violation"]
    assert CliRunner().invoke(main, ["replay", body["file"]]).exit_code == 1
    assert verdict_of("--accept", "member-restarted", mishap=RAISES)[0] == 0


AFTER_A_RESTART = "test -e /var/lib/x || { touch /var/lib/x; sleep 1000; }"
AFTER_A_SECOND = "sleep 1; test $HOSTNAME = m3 || sleep 1000"
TRACEBACK = "Traceback (most recent call last):\nCorrupt: no term"
REBOOT = Reboot("m3", start=At(0.2), end=For(0.1))


@pytest.mark.parametrize(
    ("wait", "ending", "run", "fails"),
    [
        (AFTER_A_RESTART, "echo no quorum; exit 1", schedule(faults=(REBOOT,)), False),
        (AFTER_A_RESTART, "echo panic: no term; exit 2", schedule(faults=(REBOOT,)), True),
        (AFTER_A_RESTART, f'echo "{TRACEBACK}"; exit 1', schedule(faults=(REBOOT,)), True),
        (AFTER_A_RESTART, "kill -SEGV $$", schedule(faults=(REBOOT,)), True),
        (AFTER_A_SECOND, "echo no quorum; exit 1", schedule(faults=(REBOOT,)), True),
        (AFTER_A_SECOND, "echo removed; exit 1", schedule(("remove", "m3")), False),
        (AFTER_A_SECOND, "echo removed; exit 1", schedule(("remove", "m1")), True),
        (AFTER_A_SECOND, "echo panic: no term; exit 2", schedule(("remove", "m3")), True),
    ],
)
def test_only_an_orderly_exit_that_a_fault_or_a_removal_explains_is_excused(
    wait, ending, run, fails
):
    outcome = in_memory(f"sh -c '{wait}; {ending}'")[0].run(run)

    notices = [*outcome.findings, *outcome.limits]
    assert [(one.code, one.kind) for one in notices] == [
        ("member-restarted", "finding" if fails else "warning")
    ]


@pytest.mark.reports("operation-not-tested", "operation-not-tested/drawn")
def test_an_operation_that_never_succeeds_is_a_gap_of_a_hunt_but_not_of_one_run():
    settings = "operations=['snapshot']"

    status, kinds, _ = verdict_of(settings=settings)

    assert (status, kinds["operation-not-tested"]) == (3, "gap")
    status, kinds, _ = verdict_of("--schedule=0", settings=settings)
    assert (status, kinds["operation-not-tested"]) == (0, "warning")


def test_a_named_fault_needs_an_effect_beside_the_restart_that_goes_with_it():
    subject, _ = in_memory(faults=("bit-rot", "reboot"))  # its members read no file
    drawn = attrs.evolve(subject.draw(0, 0), steps=())
    assert {name for _, name in drawn.main_parts} == {"bit-rot", "reboot"}

    untested = with_gaps(subject.run(drawn).coverage).untested

    assert (untested["bit-rot"].id, untested["bit-rot"].kind) == (
        "fault-without-effect:BitRot",
        "gap",
    )
    assert "reboot" not in untested


@pytest.mark.parametrize("seed", range(3))
def test_five_schedules_leave_time_for_a_write_after_each_default_fault(seed):
    subject, _ = in_memory()
    early = set()
    for drawn in (subject.draw(seed, number) for number in range(5)):
        for fault, family in drawn.families:
            start_s = getattr(fault.start, "seconds", 0)  # an aimed crash has a trigger
            if start_s + getattr(fault.end, "seconds", 0) < (drawn.idle_from or drawn.seconds) - 3:
                early.add(family)

    assert early == set(subject.store.faults)


@pytest.mark.reports("store-not-recovered")
def test_a_store_that_does_not_recover_fails():
    outcome = in_memory()[0].run(schedule(("transfer", "m1")))

    assert judge(outcome.coverage, findings=outcome.findings).exit_status == 1
