"""A sweep finds a bug with each kind of fault, and says what it has not tested."""

import asyncio
import contextlib
import ctypes
import mmap
import os
import re
import socket
import sqlite3
import sys
import threading  # noqa: TID251 - a simulated program's
import time  # noqa: TID251 - a simulated program's
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pytest

from kactors.actors import Actor, Request, World, message, serves
from kactors.actors.errors import RequestError
from kactors.actors.system_messages import SYSTEM, Inspect
from kactors.console.search_options import RUNNING_TEST
from kactors.errors import KactorsError
from kactors.evidence.acceptance import Acceptance
from kactors.faults import Bounce, Cut, Kill, Pause, Reboot, Reset, Stop, UntestedWarning
from kactors.programs import ProgramError
from kactors.runtime import sleep
from kactors.testing import sweep
from kactors.testing.maelstrom.process import why_no_tracer
from kactors.testing.sweeps.caller import Caller
from kactors.testing.sweeps.search import SweepResult
from kactors.testing.sweeps.timeline import Timeline
from tests.programs.running import status_of
from tests.search.test_dask_workers import dask_cluster
from tests.seeds import usually
from tests.testing.sweeps import ledger

pytestmark = pytest.mark.usefixtures("young_garbage_only")
slow = pytest.mark.slow
needs_tracer = pytest.mark.skipif(bool(why_no_tracer()), reason="needs Linux and a C compiler")

ONCE = """
import pathlib, socket
file = pathlib.Path("/var/lib/value")
with socket.create_server(("0.0.0.0", 7000)) as listener:
    while True:
        with listener.accept()[0] as client:
            if client.recv(9) == b"put":
                file.write_text("put")
            client.sendall(file.exists() and file.read_bytes() or b"nothing")
"""


def sweep_ledger(bug="", workload=ledger.workload, check=ledger.check, **options):
    options = {"second_faults": False, "stall": 5, "max_time": 3600} | options
    return sweep(partial(ledger.setup, bug), workload, check, **options)


def without_client(world):
    """Do nothing, as the workload of hosts that work by themselves."""


def failure_of(bug, **options):
    with pytest.raises(AssertionError) as raised:
        sweep_ledger(bug, **options)
    return str(raised.value)


@contextlib.contextmanager
def called_with(**options):
    before = RUNNING_TEST.set(partial(Caller, **options))
    try:
        yield
    finally:
        RUNNING_TEST.reset(before)


@pytest.mark.reports("test-failed")
def test_a_failure_names_the_fault_the_lines_around_it_and_what_the_check_saw():
    text = failure_of("early answer", kinds=[Kill])

    assert re.match(
        r"ledger was killed after it sent `ok` to client \(ledger.py:\d+, from ledger.py:\d+\), "
        r"and before it wrote /var/lib/ledger \(ledger.py:\d+, from ledger.py:\d+\)\. "
        r"Then the check failed, with AssertionError at ledger.py:\d+:\n    assert ",
        text,
    )
    assert re.search(r"\*\*\* ledger was killed.*\n.* ledger +is down\n", text)
    assert "ledger was killed" in Path(re.search(r"Report: (.*)", text)[1]).read_text()


@slow
@pytest.mark.parametrize(
    ("bug", "kind", "words"),
    [
        ("no sync", Bounce, "ledger lost power"),
        ("no key", Reset, "the connections between ledger and client were reset"),
        ("no key", Cut, "the link from ledger to client failed for 5 s"),
        ("no key", Stop, "ledger stalled for 5 s"),
        ("wipes at exit", Reboot, "ledger got SIGTERM"),
    ],
)
def test_each_kind_of_fault_finds_a_bug(bug, kind, words):
    assert failure_of(bug, kinds=[kind]).startswith(words)


@slow
@pytest.mark.parametrize("seed", range(usually(1, nightly=6)))
@pytest.mark.parametrize("prefix", ["", pytest.param("env ", marks=needs_tracer)])
def test_a_single_write_without_a_sync_is_lost_with_every_seed(seed, prefix):
    Path("once.py").write_text(ONCE)

    def setup(world):
        world.add_host("ledger").run_program(f"{prefix}python3 once.py")

    def check():
        assert ledger.ask("get") == "put"

    with called_with(seed=seed), pytest.raises(AssertionError, match=r"^ledger lost power after"):
        sweep(setup, partial(ledger.ask, "put"), check, kinds=[Bounce], second_faults=False)


@slow
@pytest.mark.parametrize("prefix", ["", pytest.param("env ", marks=needs_tracer)])
def test_a_report_has_the_lines_of_a_service_in_both_ways_of_running(prefix):
    Path("once.py").write_text(ONCE)

    def setup(world):
        world.add_host("ledger").run_program(f"{prefix}python3 once.py")

    with pytest.raises(AssertionError, match=r"after it sent `put` to client \(once.py:9\)"):
        sweep(setup, partial(ledger.ask, "put"), lambda: ledger.ask("get") == "put", kinds=[Bounce])


RENDERS = """
import os, socket, subprocess
with socket.create_server(("0.0.0.0", 7000)) as listener:
    while True:
        with listener.accept()[0] as client:
            try:
                request = client.recv(9)
                if request == b"put" and os.environ["WHEN"] == "request":
                    subprocess.run(["true"])
                client.sendall(b"ok")
                client.recv(9)  # an executable notices a reset only after its send
            except ConnectionError:
                subprocess.run(["touch", "/var/lib/alarm"])
            except Exception:
                pass
"""


def sweep_renderer(when, check=None, **options):
    def setup(world):
        world.add_host("ledger").run_program(f"WHEN={when} python renders.py")

    Path("renders.py").write_text(RENDERS)
    return sweep(setup, partial(ledger.ask, "put"), check, kinds=[Reset], core_only=True, **options)


@slow
@needs_tracer
def test_a_sweep_begins_again_if_a_request_needs_a_real_process():
    assert not sweep_renderer("request").warnings


@slow
@needs_tracer
def test_a_replay_has_the_real_process_that_only_a_fault_has_needed():
    def check(world):
        assert "alarm" not in world.hosts["ledger"].files.list("/var/lib")

    with pytest.raises(AssertionError, match="were reset") as raised:
        sweep_renderer("fault", check)
    token = re.search("replay=(.*)", str(raised.value))[1]

    assert token.endswith(",process/ledger/renders")
    with pytest.raises(AssertionError, match="alarm"):
        sweep_renderer("fault", check, replay=token)


@slow
@pytest.mark.reports("nothing-refused")
def test_a_refusal_that_a_function_has_caught_makes_a_sweep_inconclusive():
    def workload():
        with contextlib.suppress(Exception):
            os.fork()
        return ledger.workload()

    with pytest.raises(KactorsError, match=r"^INCONCLUSIVE: A call was refused .* os\.fork"):
        sweep_ledger(workload=workload, kinds=[Reset])


@slow
def test_a_send_within_wait_for_has_the_line_that_waits():
    async def send(writer):
        await asyncio.wait_for(library["send"](writer), 1)

    async def workload():
        await send((await asyncio.open_connection("ledger", 7000))[1])

    library = {"__name__": "json"}
    exec("async def send(writer): writer.write(b'1'); writer.close()", library)
    with World() as world:
        ledger.setup("", world)
        world.run_for(1)
        timeline = Timeline(world)
        world.add_host("client").run_program(workload)
        world.run_for(1)

    assert next(one for one in timeline.events if one.kind == "send").functions == "workload.send"


@slow
def test_a_rename_may_reach_the_disk_before_the_data():
    def main():
        time.sleep(2)
        for _ in range(5):
            Path("/var/lib/new").write_text("whole")
            Path("/var/lib/new").rename("/var/lib/file")

    def setup(world):
        world.add_host("a").files.write("/var/lib/file", "whole")
        world.hosts["a"].run_program(lambda: world.time < 1 and main())

    def check(world):
        assert world.hosts["a"].files.read("/var/lib/file") == b"whole"

    with pytest.raises(AssertionError, match=r"^a lost power, and a part of its unsynced changes"):
        sweep(setup, lambda: None, check, second_faults=False)


@slow
def test_a_coroutine_may_block_and_has_the_environment_of_the_test(monkeypatch):
    async def workload():
        assert ledger.ask(os.environ["NUMBER"]) == "ok"

    monkeypatch.setenv("NUMBER", "1")

    assert sweep_ledger(workload=workload, check=None, kinds=[Reset]).faults_tried == 2


@slow
def test_a_kill_keeps_what_was_not_synced():
    assert sweep_ledger("no sync", lambda: [ledger.ask("1") and "1"], kinds=[Kill]).faults_tried


@slow
def test_a_correct_service_passes_with_all_points_and_kinds():
    result = sweep_ledger()

    assert result.points == 14  # twice: connect, send, delivery, write, sync, send, delivery
    assert str(result) == f"tried all 14 points with 6 kinds of fault in {result.faults} runs"
    assert not result.warnings


@slow
def test_a_bug_of_the_recovery_needs_a_second_fault():
    assert not sweep_ledger("rewrites at start", kinds=[Kill]).second_faults

    text = failure_of("rewrites at start", kinds=[Kill], second_faults=True)

    assert re.match(r"ledger was killed .* Then ledger was killed .* Then the check failed", text)


@slow
def test_a_replay_raises_the_error_of_the_check_and_passes_after_the_fix():
    text = failure_of("early answer", kinds=[Kill])
    token = re.search(r"replay=(.*)", text)[1]

    with pytest.raises(AssertionError) as raised:
        sweep_ledger("early answer", replay=token)

    assert raised.traceback[-1].name == "check"
    assert raised.value.__notes__[-1].endswith(text.partition("\n\n")[2])
    assert sweep_ledger(replay=token) is None


@slow
@pytest.mark.parametrize("point", ["write/ledger//9", "send/ledger/client/3"])
def test_a_replay_whose_point_is_gone_or_in_the_check_does_not_pass(point):
    with pytest.raises(KactorsError, match="faults never struck"):
        sweep_ledger(replay=f"0:kill/ledger/{point}")


@slow
def test_a_fault_that_never_struck_is_not_blamed():
    with pytest.raises(AssertionError) as raised:
        sweep_ledger(check=partial(ledger.check, []), replay="0:kill/ledger/send/ledger/client/3")

    assert "Without any fault" in raised.value.__notes__[-1]


@slow
def test_the_time_before_the_check_may_be_longer_than_the_timeout():
    def check(world):
        assert world.time > 30

    sweep(lambda _: None, without_client, check, settle=30, timeout=10, replay="0:")


@slow
def test_a_failure_without_faults_says_so():
    def check():
        raise KeyError("price")

    assert failure_of("", check=check).startswith("Without any fault, the check failed, with KeyE")


@slow
@pytest.mark.parametrize("result", [False, 0, [], np.array([True, False])])
def test_a_check_that_returns_a_false_value_has_failed(result):
    assert f"the check has returned {result!r}" in failure_of("", check=lambda: result)


@slow
def test_a_check_may_return_an_array_of_true_values():
    sweep_ledger(check=lambda: np.array([True, True]), kinds=[Stop])


@slow
@pytest.mark.parametrize("part", ["workload", "check"])
def test_a_returned_generator_is_not_a_success(part):
    functions = {"check": None, part: lambda: (False for _ in range(2))}

    assert f"the {part} has returned a generator" in failure_of("", kinds=[Stop], **functions)


@slow
@pytest.mark.reports("no-faults-in-c")
def test_a_sweep_warns_that_no_kill_comes_between_writes_through_mmap():
    def main():
        time.sleep(2)
        Path("/var/lib/map").write_bytes(b"0")
        with Path("/var/lib/map").open("r+b") as file, mmap.mmap(file.fileno(), 1) as memory:
            memory[:] = b"1"

    with pytest.warns(UntestedWarning, match="between the writes of a to map") as caught:
        sweep(lambda world: world.add_host("a").run_program(main), without_client, kinds=[Kill])
    assert status_of(caught) == 3


@slow
@pytest.mark.parametrize("is_correct", [False, True])
def test_a_sweep_reboots_actors_and_checks_after_their_shutdown(is_correct):
    class Tidy(Actor):
        async def on_stop(self):
            await sleep(4)
            assert is_correct

    def setup(world):
        world.add_host("a").deploy(Tidy, "tidy")

    async def ask(system):
        await system.ref(f"a/{SYSTEM}").request(Inspect())

    async def workload(system):
        with contextlib.suppress(RequestError):
            await ask(system)

    failing = pytest.raises(AssertionError, match=r"^a got SIGTERM")
    with contextlib.nullcontext() if is_correct else failing:
        sweep(setup, workload, ask, kinds=[Reboot], settle=1, second_faults=False)


@slow
@pytest.mark.parametrize("is_atomic", [False, True])
def test_a_kill_strikes_between_the_commits_of_sqlite(is_atomic):
    def main():
        database = sqlite3.connect("/var/lib/db", isolation_level="" if is_atomic else None)
        database.execute("create table if not exists t as select 0 as x")
        assert database.execute("select x from t").fetchall() == [(0,)]
        time.sleep(2)
        with database:
            database.execute("update t set x = x - 1")
            database.execute("update t set x = x + 1")

    failing = pytest.raises(AssertionError, match=r"^a was killed after it wrote /var/lib/db")
    with contextlib.nullcontext() if is_atomic else failing:
        sweep(lambda world: world.add_host("a").run_program(main), without_client, kinds=[Kill])


@slow
def test_an_exit_of_the_workload_is_its_error():
    assert "the workload failed, with SystemExit" in failure_of("", workload=sys.exit)


@slow
def test_a_workload_can_skip_the_test():
    with pytest.raises(pytest.skip.Exception, match="no ledger"):
        sweep_ledger(workload=lambda: pytest.skip("no ledger"))


@slow
def test_a_run_whose_process_dies_does_not_pass():
    def workload():
        try:
            ledger.ask_once("1")
        except OSError:
            ctypes.CDLL(None)._exit(1)  # `os._exit` would end only the simulated program

    with pytest.raises(KactorsError, match=r"(?s)^INCONCLUSIVE: .* died: the run 0:reset/"):
        sweep_ledger(workload=workload, check=None, kinds=[Reset])


@slow
def test_a_service_that_keeps_failing_without_a_fault_fails_the_sweep_however_late_it_gives_up():
    def worker():
        time.sleep(2)
        sys.exit("no broker")

    def setup(world):
        ledger.setup("", world)
        world.add_host("worker").run_program(worker, restart_after=1)

    with pytest.raises(AssertionError, match=r"(?s)^Without any fault.*at each start.*no broker"):
        sweep(setup, ledger.workload, lambda: time.sleep(60))


@slow
def test_a_workload_that_fails_without_faults_gets_the_output_of_the_services():
    def setup(world):
        world.add_host("ledger").run_program(lambda: sys.stdout.write("no such table\n"))

    def workload():
        with contextlib.suppress(OSError):
            ledger.ask_once("1")

    with called_with(display=(display := Mock())), pytest.raises(KactorsError, match="no success"):
        sweep(setup, workload)

    # One text, because pytest's summary joins several with spaces.
    (text,) = (call.args[0] for call in display.say.call_args_list)
    assert text.startswith("The sweep tried no fault.\nThe output of ")
    assert text.endswith("on ledger:\n    no such table")


@slow
def test_a_stall_does_not_count_against_the_timeout():
    result = sweep_ledger(workload=lambda: ledger.ask("1"), check=None, kinds=[Stop], timeout=4)

    assert result.faults_tried == 2


@slow
def test_a_service_may_fail_at_its_start_until_another_has_recovered():
    def database():
        time.sleep(3)
        ledger.serve("")

    def application():
        while True:
            ledger.ask_once("list")
            time.sleep(100)

    def setup(world):
        world.add_host("ledger").run_program(database)
        world.add_host("application").run_program(application, restart_after=0.1)

    assert sweep(setup, without_client, kinds=[Reset], second_faults=False).faults_tried


@slow
def test_the_check_waits_after_a_reset_at_the_end_of_the_calm():
    def report_late():
        time.sleep(5.8)
        ledger.ask("1")

    def setup(world):
        ledger.setup("", world)
        world.add_host("reporter").run_program(report_late)

    check = partial(ledger.check, ["1"])

    assert sweep(setup, without_client, check, kinds=[Reset], second_faults=False).faults_tried == 2


@slow
def test_a_service_that_cannot_start_again_fails_with_its_output():
    text = failure_of(
        "cannot restart", kinds=[Kill], workload=partial(ledger.ask_once, "1"), check=None
    )

    assert f"the test failed, with {ProgramError.__name__}" in text
    assert "the ledger is locked" in text


@slow
@pytest.mark.reports("check-made")
def test_a_workload_that_does_not_retry_is_no_failure_but_proves_nothing():
    def workload():
        return [number for number in "12" if ledger.ask_once(number)]

    with pytest.raises(KactorsError, match=r"^INCONCLUSIVE: no run with a fault was") as raised:
        sweep_ledger(workload=workload, kinds=[Reset])

    assert raised.match(r"the workload gave up \(Connection.*ledger.py:\d+\) in 4 of the runs")


@slow
def test_a_workload_without_a_timeout_is_no_failure_either():
    def workload():
        with socket.create_connection(("ledger", 7000)) as connection:
            connection.sendall(b"1")
            with contextlib.suppress(OSError):
                connection.recv(100)

    with pytest.warns(UntestedWarning) as caught:
        sweep_ledger(workload=workload, check=None, kinds=[Bounce])

    assert any("gave up (no timeout" in str(one.message) for one in caught)


@slow
def test_an_idle_connection_does_not_excuse_a_workload_that_polls_forever():
    def listen():
        with socket.create_server(("0.0.0.0", 7001)):
            time.sleep(9999)

    def setup(world):
        ledger.setup("no sync", world)
        world.hosts["ledger"].run_program(listen)

    def workload():
        with socket.create_connection(("ledger", 7001)):
            ledger.ask("1")
            while "1" not in ledger.ask("list"):
                time.sleep(1)

    with pytest.raises(KactorsError, match="the workload has not ended"):
        sweep(
            setup, workload, timeout=10, stall=5, replay="0:bounce/ledger/connect/client/ledger/3"
        )


@slow
@pytest.mark.reports("test-unfinished")
def test_a_workload_that_never_ends_is_a_failure():
    text = failure_of("", workload=lambda: time.sleep(20), timeout=10)

    assert "the workload has not ended within its `timeout` of 10 s" in text


@slow
@pytest.mark.parametrize(
    ("runs", "words", "core"),
    [
        (1, "the core was cut short: 5 of its 6 faults were not tried", "only 1 of the 6"),
        (6, r"not tried; some of them at places that had none \(\d+ of ledger\)", "all 6"),
        (11, "not tried; each repeats one", "all 6"),
    ],
)
def test_a_limit_is_reported_with_what_it_has_left(runs, words, core):
    with called_with(runs=runs), pytest.warns(UntestedWarning, match=words):
        result = sweep_ledger(kinds=[Kill])

    assert str(result) == (
        f"tried {runs} of the 12 faults that fit 12 points, with {core} of its core"
    )


@slow
def test_without_a_limit_the_core_is_completed_however_slow_the_machine_is(monkeypatch):
    monkeypatch.setattr(sys.modules[sweep.__module__], "_REST_S", 1e-9)

    result = sweep_ledger(max_time=None)

    assert result.core_tried == result.core == sweep_ledger(core_only=True).faults_tried
    assert result.faults_tried < result.faults
    assert not result.warnings


@slow
@pytest.mark.parametrize(
    "bug",
    [
        "early answer",
        pytest.param("no sync", marks=pytest.mark.nightly),
        pytest.param("no key", marks=pytest.mark.nightly),
        "wipes at exit",
    ],
)
def test_the_core_finds_each_bug_that_one_fault_reveals(bug):
    assert "Then the check failed" in failure_of(bug, core_only=True)


def sweep_job(seconds, check):
    """Sweep a service that pays some time after a request, and only then deletes the job."""
    job, paid = Path("/var/lib/job"), Path("/var/lib/paid")

    def serve():
        with socket.create_server(("0.0.0.0", 7000)) as listener:
            while True:
                if job.exists():
                    time.sleep(seconds)
                    with paid.open("a") as file:
                        file.write("x")
                    job.unlink()
                with listener.accept()[0] as client:
                    client.recv(9)
                    job.touch()
                    client.send(b"ok")

    def workload():
        with contextlib.suppress(OSError):
            ledger.ask_once("pay")

    def setup(world):
        world.add_host("ledger").files.write(str(paid), "")
        world.hosts["ledger"].run_program(serve)

    return sweep(setup, workload, check, kinds=[Kill], core_only=True)


@slow
@pytest.mark.parametrize(
    "seconds",
    [pytest.param(1, marks=pytest.mark.nightly), pytest.param(8, marks=pytest.mark.nightly), 100],
)
def test_work_that_goes_on_after_the_workload_gets_faults(seconds):
    def check(world):
        time.sleep(seconds + 2)
        assert world.hosts["ledger"].files.read("/var/lib/paid") in {b"", b"x"}

    with pytest.raises(AssertionError, match="before it deleted /var/lib/job") as raised:
        sweep_job(seconds, check)

    token = re.search("replay=(.*)", str(raised.value))[1]
    with called_with(replay=token), pytest.raises(AssertionError, match="xx"):
        sweep_job(seconds, check)


@slow
def test_a_check_that_cannot_be_put_off_is_no_finding_without_late_work():
    def check(world):
        assert world.time < 30

    assert not sweep_job(1, check).warnings


@slow
def test_a_run_without_faults_that_fails_only_when_it_is_repeated_blames_no_fault(tmp_path):
    def setup(world):
        ledger.setup("", world)
        world.on_end.append(lambda failed: failed or mark.touch())

    def check():
        assert not mark.exists()

    mark = tmp_path / "mark"
    with pytest.raises(AssertionError, match=r"^Without any fault, the check failed"):
        sweep(setup, ledger.workload, check, core_only=True)


@slow
def test_a_number_of_runs_takes_the_place_of_the_default_minute(monkeypatch):
    monkeypatch.setattr(sys.modules[sweep.__module__], "_REST_S", 1e-9)

    with called_with(runs=99):
        result = sweep_ledger(kinds=[Kill], max_time=None)

    assert result.faults_tried == result.faults


@slow
def test_a_host_without_any_part_in_the_workload_is_reported():
    def setup(world):
        ledger.setup("", world)
        world.add_host("spare")

    with pytest.warns(UntestedWarning, match="spare had no part in the workload"):
        sweep(setup, lambda: ledger.ask("1"), kinds=[Reset], second_faults=False)


@slow
def test_a_host_that_the_workload_adds_is_reported():
    async def workload(world):
        world.add_host("late").run_program(partial(ledger.ask, "1"))

    with pytest.warns(UntestedWarning, match="late got no fault, because it was added late"):
        sweep_ledger(workload=workload, check=None, kinds=[Kill])


@slow
def test_a_host_whose_name_is_a_pattern_is_refused():
    with pytest.raises(KactorsError, match=r"faults take db\[1\] for a pattern"):
        sweep(lambda world: world.add_host("db[1]"), lambda: None)


@slow
def test_a_workload_without_points_is_reported():
    with pytest.raises(KactorsError, match=r"^INCONCLUSIVE: .* no fault fits the workload"):
        sweep(lambda _: None, lambda: None)


@slow
@pytest.mark.reports("fault-took-effect")
def test_a_run_that_does_not_repeat_is_reported(tmp_path):
    def workload():
        if len(runs := [*tmp_path.glob("run*")]) < 2:  # a folder that all runs share
            (tmp_path / f"run{len(runs)}").touch()
            ledger.ask("1")

    with pytest.raises(KactorsError, match=r"^INCONCLUSIVE: .* tried 0 of the 2 faults") as raised:
        sweep_ledger(workload=workload, check=None, kinds=[Reset])

    assert raised.match("2 runs did not repeat .*\n.*workload on client changes a real file")


@message("sweeps.add")
class Add(Request[int]):
    """Adds one."""


class Counter(Actor):
    """Counts requests, also repeated ones."""

    count = 0

    @serves
    def add(self, _: Add) -> int:
        self.count += 1
        return self.count


@slow
def test_the_messages_of_actors_are_points():
    async def workload(system):
        while True:
            with contextlib.suppress(KactorsError):
                return await system.ref("server/counter").request(Add(), timeout=1)

    async def check(count):
        await asyncio.sleep(1)
        assert count == 1

    def setup(world):
        world.add_host("server").deploy(Counter, "counter")

    with pytest.raises(AssertionError, match=r"^the link .* before server sent the reply"):
        sweep(setup, workload, check, kinds=[Cut])


@slow
def test_a_host_whose_supervisor_gives_up_after_a_fault_fails_the_sweep():
    def setup(world):
        class Fragile(Counter):
            async def on_start(self):
                if world.time > 0.5:
                    raise KeyError("state")

        world.add_host("server").deploy(Fragile, "counter")

    async def workload(system):
        with contextlib.suppress(KactorsError):
            await system.ref("server/counter").request(Add(), timeout=1)

    with pytest.raises(AssertionError, match=r"server went down, .*\n.*KeyError: 'state'"):
        sweep(setup, workload, kinds=[Kill], settle=10, second_faults=False)


@slow
@pytest.mark.live
def test_a_sweep_on_dask_has_the_same_result(tmp_path):
    options = {"workload": lambda: [ledger.ask("1") and "1"], "kinds": [Reset]}
    with dask_cluster(tmp_path) as (workers, _), called_with():
        engine = f"dask://{workers.address}"

        assert sweep_ledger(engine=engine, **options) == sweep_ledger(**options)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ({"kinds": [Pause]}, "a sweep has no fault Pause: give the classes Bounce, Kill"),
        ({"kinds": []}, "no kind of fault is left"),
        ({"stall": 0}, "stall is 0: give a positive number"),
        ({"settle": "1s"}, "settle is '1s'"),
        ({"engine": "localhost"}, "is not a Dask address"),
        ({"replay": "seven"}, "names no run"),
        ({"replay": "0:kill/ledger"}, "is no fault of a sweep"),
        ({"workload": ledger.check}, "the workload has the parameter 'acknowledged'"),
        ({"check": lambda: (yield)}, "the check is a generator"),
        ({"check": ledger.answer}, "the check has the parameters bug, client and file"),
        ({"kinds": Kill}, "`kinds` is not a list"),
        pytest.param({"hosts": ["legder"]}, r"no such host \(did you mean 'ledger'", marks=slow),
    ],
)
def test_an_invalid_argument_is_named(options, words):
    with pytest.raises(KactorsError, match=words):
        sweep_ledger(**options)


@pytest.mark.parametrize("part", ["setup", "workload", "check"])
def test_a_result_in_place_of_a_function_is_refused(part):
    functions = {"setup": ledger.setup, "workload": ledger.workload, part: asyncio.sleep(0)}
    words = f"the {part} is <coroutine .*: pass the function itself, without parentheses"
    with pytest.raises(TypeError, match=words):
        sweep(**functions)


def test_an_asynchronous_setup_is_refused():
    with pytest.raises(KactorsError, match="remove its `async`"):
        sweep(asyncio.sleep, ledger.workload)


def test_an_unfinished_workload_is_listed_first_and_all_other_waits_are_counted():
    def idle():
        time.sleep(99)

    def serve():
        for _ in range(10):
            threading.Thread(target=idle).start()
        idle()

    def setup(world):
        world.add_host("pool").run_program(serve)
        for name in "abcdefgh":
            world.add_host(name).run_program(idle)

    with pytest.raises(AssertionError, match=r"(?s)wait:\s+client:.*\(10 times\).*and 3 more"):
        sweep(setup, idle, lambda: True, timeout=5)


@slow
def test_an_error_after_a_fault_names_its_package_and_the_seed_of_the_sweep():
    def fail_after_restart():
        if time.time() % 3600 > 0.5:
            code = compile("1 / 0", "/src/shop/__init__.py", "exec")
            threading.Thread(target=exec, args=(code, {})).start()
        time.sleep(9999)

    def setup(world):
        ledger.setup("", world)
        world.hosts["ledger"].run_program(fail_after_restart)

    with pytest.raises(AssertionError, match=r"at shop/__init__.py:1 .*\n.* with seed 0:"):
        sweep(setup, ledger.workload, ledger.check, kinds=[Bounce], second_faults=False)


def test_the_summary_of_one_run_is_in_the_singular():
    ones = dict.fromkeys(["points", "faults", "faults_tried", "unchecked"], 1)
    result = SweepResult(
        kinds=("kill",), second_faults=0, second_faults_tried=0, warnings=(), **ones
    )
    assert str(result) == "tried 1 point with 1 kind of fault in 1 run; 1 run was not checked"


def ids_in(text):
    return re.findall(r"--kactors-accept (\S+)", text)


@slow
def test_an_accepted_cause_passes_with_other_seeds_and_hides_no_other_of_its_assertion():
    with called_with(test="test", keep_going=True):
        text = failure_of("no sync", kinds=[Bounce])
    assert len(set(ids_in(text))) == len({*re.findall("Replay: .*", text)}) == 2

    with called_with(seed=5, acceptance=Acceptance.of(ids_in(text))):
        assert sweep_ledger("no sync", kinds=[Bounce]).faults_tried
        assert "were reset" in failure_of("no key", kinds=[Reset])


@slow
def test_an_exception_that_is_merely_named_like_a_skip_fails():
    class Skipped(AssertionError):
        pass

    def check(acknowledged):
        if ledger.ask("list").split()[1:] != acknowledged:
            raise Skipped

    assert "with Skipped at" in failure_of("no key", check=check, kinds=[Reset])


@slow
def test_an_exit_with_status_0_fails_in_the_setup_after_a_fault_and_in_a_replay():
    def workload():
        try:
            ledger.ask_once("1")
        except OSError:
            sys.exit(0)

    with pytest.raises(KactorsError, match=r"the setup has exited, .* at test_sweep.py:\d+"):
        sweep(lambda _: sys.exit(0), workload)
    assert "with SystemExit" in failure_of("", workload=workload, check=None, kinds=[Reset])
    assert "with SystemExit" in failure_of("", check=lambda: sys.exit(0), replay="0:")
