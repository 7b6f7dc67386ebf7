"""Under pytest, a finding exits with 1 and a gap with 3 until its id is accepted."""

import re
import xml.etree.ElementTree as ET

import pytest

import tests.testing.sweeps.test_sweep  # noqa: F401 - or each inner run would declare `Add` again

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("young_garbage_only")]

pytest_plugins = "pytester"

PROGRAMS = """
import asyncio, os, socket, socketserver, threading, time
import pytest
from kactors.actors import Actor, World
from kactors.faults import At, Crash

def run(main, *faults, **options):
    with World() as world:
        world.add_host("a").run_program(main, name="main", **options)
        world.add_host("b")
        for fault in faults:
            world.inject(fault)
        world.run_for(10)

def transfers(is_ordered):
    def transfer(source, target):
        with source:
            time.sleep(0.01)
            with target:
                pass

    a, b = threading.Lock(), threading.Lock()
    for pair in [(a, b), (a, b) if is_ordered else (b, a)]:
        threading.Thread(target=transfer, args=pair).start()

def test_deadlock():
    run(lambda: transfers(is_ordered=False))

def test_ordered_locks():
    run(lambda: transfers(is_ordered=True))

async def expire_twice(pause):
    cache = {"key": 1}

    async def expire(delay):
        await asyncio.sleep(delay)
        if "key" in cache:
            if pause:
                await asyncio.sleep(0)
            del cache["key"]

    await asyncio.wait([asyncio.create_task(expire(delay)) for delay in (0.0100, 0.0105)])

@pytest.mark.kactors_simulate(seeds=5)
def test_race():
    asyncio.run(expire_twice(pause=True))

@pytest.mark.kactors_simulate(seeds=5)
def test_no_race():
    asyncio.run(expire_twice(pause=False))

async def leave_behind(function):
    asyncio.create_task(function())
    await asyncio.sleep(1)

@pytest.mark.kactors_simulate(seeds=2)
def test_planted_error():
    async def fail():
        raise LookupError("planted")

    asyncio.run(leave_behind(fail))

@pytest.mark.kactors_simulate(seeds=1)
def test_error_of_the_subject():
    import subject
    asyncio.run(leave_behind(subject.fail))

@pytest.mark.kactors_simulate(seeds=20)
def test_error_that_needs_a_delay():
    async def fail_if_late():
        began = time.monotonic()
        await asyncio.sleep(0.1)
        if time.monotonic() - began > 0.1001:
            raise LookupError("late")

    asyncio.run(leave_behind(fail_if_late))

def test_reset_in_a_handler():
    def main():
        with socketserver.TCPServer(("", 80), lambda *_: socket.create_connection(("b", 1))) as s:
            socket.create_connection(("a", 80)).close()
            s.handle_request()

    run(main)

def test_error_that_is_read_later():
    async def main():
        await asyncio.sleep(9)
        task = asyncio.create_task(asyncio.to_thread(int, "x"))
        await asyncio.sleep(60)
        await task

    run(main)

def test_exit_after_a_fault():
    run(lambda: time.sleep(5) or int("x"), Crash("b", start=At(1)))

class Hopeless(Actor):
    async def on_start(self):
        raise KeyError("state")

def test_exit_in_an_open_world():
    world = World()
    world.add_host("a").run_program(lambda: time.sleep(5) or int("x"), name="main")
    world.run_for(10)

def test_supervisor_in_an_open_world():
    world = World()
    world.add_host("a").deploy(Hopeless, "hopeless")
    world.run_for(60)

def test_supervisor():
    with World() as world:
        world.add_host("a").deploy(Hopeless, "hopeless")
        world.run_for(60)

def set_option(level, option):
    with socket.socket() as sock:
        sock.setsockopt(level, option, 2)

def test_tuned_socket():
    run(lambda: set_option(socket.IPPROTO_IP, socket.IP_TTL))

def test_decisive_option():
    run(lambda: set_option(socket.SOL_SOCKET, socket.SO_OOBINLINE), may_fail=True)

@pytest.mark.kactors_simulate
def test_child_process():
    assert os.system("exit 0") == 0

def test_unmarked_child_process():
    assert os.system("exit 0") == 0

@pytest.mark.timeout(0.5)
def test_endless_child_process():
    os.system("exit 0")
    threading.Event().wait(20)

def test_failing_child_process():
    assert os.system("exit 1") == 0
"""

SWEEPS = """
import contextlib, time
import pytest, subject
from kactors.actors import RequestError
from kactors.faults import Cut
from kactors.runtime import sleep
from kactors.testing import sweep
from tests.testing.sweeps.test_sweep import Add, Counter

def start(world):
    world.add_host("server").deploy(Counter, "counter")

async def add(system):
    return await system.ref("server/counter").request(Add(), timeout=1)

async def try_to_add(system):
    with contextlib.suppress(RequestError):
        await add(system)

def swept(setup=start, workload=try_to_add, check=None):
    sweep(setup, workload, check, kinds=[Cut], stall=2, core_only=True)

async def add_once_more(system):
    await add_and_retry(system)
    await add(system)

async def add_and_retry(system):
    with contextlib.suppress(RequestError):
        return await add(system)
    await sleep(3)
    return await add(system)

def test_retries():
    swept(workload=add_and_retry, check=lambda count: count >= 1)

def test_gives_up_without_a_result():
    swept(workload=add_once_more, check=lambda count: True)

def test_gives_up_and_is_checked():
    swept(workload=add, check=lambda: True)

def test_gives_up_and_fails():
    done = []

    async def workload(system):
        done.append(await add(system))

    swept(workload=workload, check=lambda: bool(done))

def test_spare_host():
    swept(lambda world: (start(world), world.add_host("spare")))

async def add_soon(system):
    await sleep(2)
    await try_to_add(system)

def test_idle():
    swept(idle_setup, lambda: None)

def idle_setup(world):
    start(world)
    world.add_host("other").spawn(add_soon)

def late_setup(world):
    start(world)
    world.hosts["server"].spawn(call_late)

async def call_late(system):
    await sleep(30)
    with contextlib.suppress(RequestError):
        await system.ref("client/nobody").request(Add(), timeout=1)

def test_late_failure():
    swept(late_setup, check=lambda world: world.time < 30)

def test_late_exit():
    def setup(world):
        start(world)
        world.hosts["server"].run_program(lambda: time.sleep(50) or int("x"))

    swept(setup, check=lambda: True)

def test_late_skip():
    swept(late_setup, check=lambda world: world.time < 30 or pytest.skip())

def test_dead_task():
    async def workload(system, world):
        try:
            await add(system)
        except RequestError:
            world.hosts["server"].run_program(subject.lose_task, name="main")

    swept(workload=workload)

def test_real_file(tmp_path):
    def setup(world):
        start(world)
        world.hosts["server"].run_program(lambda: (tmp_path / "state").write_text("1"))

    swept(setup)

def test_cut_short():
    swept()

def test_varying(tmp_path):
    async def workload(system):
        await try_to_add(system)
        if len(runs := [*tmp_path.iterdir()]) < 2:
            (tmp_path / str(len(runs))).touch()
            await try_to_add(system)

    swept(workload=workload)
"""

SUBJECT = """
import asyncio

async def fail():
    raise LookupError("a bug")

async def lose_task():
    asyncio.create_task(fail())
    await asyncio.sleep(1)
"""


@pytest.fixture
def run(pytester):
    """Return a function that runs one of the tests above, and returns its status and output."""
    pytester.makepyfile(test_programs=PROGRAMS, test_sweeps=SWEEPS, subject=SUBJECT)

    def status_and_output(test, *options):
        file = "test_programs.py" if f"def test_{test}(" in PROGRAMS else "test_sweeps.py"
        plugins = ("-p", "no:randomly", "-p", "no:asyncio", "-p", "no:cacheprovider")
        result = pytester.runpytest(f"{file}::test_{test}", *plugins, "--junit-xml=j.xml", *options)
        return result.ret, result.stdout.str()

    return status_and_output


def properties(pytester, name):
    found = ET.parse(pytester.path / "j.xml").iter("property")
    return [one.get("value") for one in found if one.get("name") == name]


@pytest.mark.parametrize(
    ("test", "fields"),
    [
        pytest.param("deadlock", ":main", marks=pytest.mark.reports("deadlock")),
        pytest.param(
            "race", r":test:KeyError:expire:\w{6}", marks=pytest.mark.reports("unhandled-error")
        ),
        pytest.param(
            "error_of_the_subject",
            r":test:LookupError:fail:\w{6}",
            marks=pytest.mark.reports("unhandled-error"),
        ),
        pytest.param(
            "error_that_needs_a_delay",
            r":test:LookupError:fail_if_late:\w{6}",
            marks=pytest.mark.reports("unhandled-error"),
        ),
        pytest.param(
            "exit_after_a_fault",
            r":main:1:ValueError:lambda-\w{6}:\w{6}",
            marks=pytest.mark.reports("program-exited"),
        ),
        pytest.param("supervisor", ":a", marks=pytest.mark.reports("supervisor-gave-up")),
        pytest.param(
            "dead_task",
            r":main:LookupError:fail:\w{6}",
            marks=pytest.mark.reports("unhandled-error"),
        ),
        ("exit_in_an_open_world", r":main:1:ValueError:lambda-\w{6}:\w{6}"),
        ("supervisor_in_an_open_world", ":a"),
        ("late_exit", ""),
        pytest.param("late_failure", "", marks=pytest.mark.reports("late-work-untested")),
    ],
)
def test_a_finding_fails_its_test_until_its_id_is_accepted(run, pytester, test, fields):
    status, output = run(test)

    assert status == 1
    (id_,) = properties(pytester, "kactors_finding")
    assert re.fullmatch(rf"[a-z-]+:test_\w+.py:test_{test}{fields}", id_)
    assert f"To accept it as known: --kactors-accept {id_}" in output

    status, output = run(test, f"--kactors-accept={id_}", "--kactors-strict")

    assert status == 0
    assert re.search(rf"accepted: .*\[{id_}\]", output)


@pytest.mark.parametrize("test", ["race", "dead_task", "late_failure"])
def test_a_finding_of_a_search_is_replayed(run, pytester, test):
    output = run(test)[1]
    found = properties(pytester, "kactors_finding")

    assert (pytester.path / re.search(r"Replay: kactors replay (\S+)", output)[1]).exists()
    assert run(test, re.search(r"--kactors-replay=\S+", output)[0])[0] == 1
    assert properties(pytester, "kactors_finding") == found


@pytest.mark.parametrize(
    ("test", "code", "options"),
    [
        pytest.param(
            "child_process", "not-simulated", (), marks=pytest.mark.reports("not-simulated")
        ),
        pytest.param(
            "decisive_option", "ignored-input", (), marks=pytest.mark.reports("ignored-input")
        ),
        pytest.param(
            "gives_up_without_a_result",
            "workload-gave-up",
            (),
            marks=pytest.mark.reports("workload-gave-up"),
        ),
        pytest.param(
            "spare_host", "host-without-fault", (), marks=pytest.mark.reports("host-without-fault")
        ),
        pytest.param("idle", "workload-idle", (), marks=pytest.mark.reports("workload-idle")),
        pytest.param(
            "late_skip",
            "late-work-untested",
            (),
            marks=pytest.mark.reports("late-work-untested/skipped"),
        ),
        pytest.param(
            "real_file", "real-file-changed", (), marks=pytest.mark.reports("real-file-changed")
        ),
        pytest.param(
            "varying", "run-not-repeated", (), marks=pytest.mark.reports("run-not-repeated")
        ),
        pytest.param(
            "cut_short", "runs-left", ("--kactors-runs=1",), marks=pytest.mark.reports("runs-left")
        ),
    ],
)
def test_a_gap_makes_its_test_inconclusive_until_it_is_accepted(run, pytester, test, code, options):
    status, output = run(test, *options)

    assert status == 3
    assert re.search(rf"\n  gap: .*\[{code}:", output)
    assert all(f"[{code}:" in gap for gap in properties(pytester, "kactors_gap"))
    assert '<failure message="INCONCLUSIVE' in (pytester.path / "j.xml").read_text()
    assert run(test, *options, f"--kactors-accept={code}")[0] == 0


@pytest.mark.parametrize(
    "test",
    [
        pytest.param("planted_error", marks=pytest.mark.reports("unhandled-error/intended")),
        pytest.param("reset_in_a_handler", marks=pytest.mark.reports("unhandled-error/connection")),
        pytest.param(
            "error_that_is_read_later", marks=pytest.mark.reports("unhandled-error/pending")
        ),
        pytest.param("tuned_socket", marks=pytest.mark.reports("ignored-input/tuning")),
        pytest.param(
            "gives_up_and_is_checked", marks=pytest.mark.reports("workload-gave-up/checked")
        ),
    ],
)
def test_a_warning_lets_its_test_pass(run, test):
    status, output = run(test)

    assert status == 0
    assert "\n  warning: " in output


@pytest.mark.parametrize("test", ["ordered_locks", "no_race", "retries"])
def test_a_correct_twin_has_no_notice(run, test):
    assert run(test, "--kactors-strict")[0] == 0


@pytest.mark.reports("not-simulated/real")
def test_a_test_that_the_option_cannot_simulate_has_its_real_result(run):
    options = ("--kactors-simulate", "test_programs.py::test_no_race")
    status, output = run("unmarked_child_process", *options)

    assert status == 0
    assert "  warning: The test was not simulated" in output
    assert (
        run("failing_child_process", "--kactors-simulate", "--kactors-accept=not-simulated")[0] == 1
    )


def test_a_session_that_has_simulated_no_test_is_inconclusive(run, pytester):
    status, output = run("unmarked_child_process", "--kactors-simulate")

    assert status == 3
    assert "gap: All tests have needed the real machine" in output
    assert '<failure message="INCONCLUSIVE' in (pytester.path / "j.xml").read_text()
    accept = "--kactors-accept=not-simulated:session"
    assert run("unmarked_child_process", "--kactors-simulate", accept)[0] == 0


def test_the_limit_of_pytest_timeout_holds_for_a_real_run(run):
    status, output = run("endless_child_process", "--kactors-simulate")

    assert status == 1
    assert "Failed: Timeout" in output


def test_a_check_without_a_result_can_fail_after_the_workload_has_given_up(run):
    status, output = run("gives_up_and_fails")

    assert status == 1
    assert "The workload had given up (" in output


def test_the_workers_of_xdist_keep_a_gap_apart_from_a_finding(run, pytester):
    def status_of(*tests):
        names = (f"test_programs.py::test_{test}" for test in tests)
        return pytester.runpytest_subprocess("-p", "no:asyncio", "-n1", *names).ret

    assert status_of("child_process", "decisive_option") == 3
    assert status_of("child_process", "deadlock") == 1
