"""The trigger `Point`, and the faults `Kill` and `Reset`."""

import asyncio
import os
import signal
import socket
import threading  # noqa: TID251 - for simulated programs
import time  # noqa: TID251 - for simulated programs
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest
from greenlet import greenlet

from kactors.actors import World
from kactors.actors.live_world import LiveWorld
from kactors.faults import (
    At,
    Bounce,
    ClockDrift,
    Constant,
    Delay,
    FaultPlan,
    For,
    InvalidFaultError,
    Kill,
    Point,
    ProbeHit,
    Reboot,
    Reset,
    Sent,
    Stop,
    UnknownHostError,
    UntestedWarning,
    When,
)
from kactors.faults.errors import UnsupportedFaultError
from kactors.programs.native import NativeUnavailable, check_available
from kactors.runtime.probes import Probes, sometimes
from tests.faults.points_workloads import PORT, files_of, points_of, world_of
from tests.seeds import for_seeds, usually

#: The points of ``a``, each with what ``b`` has heard and the files just before it.
STORY = (
    ("connect", "", {"old": ""}),
    ("send", "", {"old": ""}),
    ("delivery", "1", {"old": ""}),
    ("send", "1", {"old": ""}),
    ("write srv/draft", "12", {"old": ""}),
    ("write srv/draft", "12", {"old": "", "draft": ""}),
    ("sync srv/draft", "12", {"old": "", "draft": "x"}),
    ("write srv/draft", "12", {"old": "", "draft": "x"}),
    ("rename srv/draft", "12", {"old": "", "draft": "xy"}),
    ("delete srv/old", "12", {"old": "", "final": "xy"}),
    ("send", "12", {"final": "xy"}),
)
END = ("123", {"final": "xy"})


@pytest.fixture(params=["actor", "asyncio", "greenlet", "threads", "udp", "executable"])
def sort(request):
    if request.param == "executable":
        try:
            check_available()
        except NativeUnavailable as reason:
            pytest.skip(str(reason))
    return request.param


def story_of(sort):
    return STORY[1:] if sort in {"actor", "udp"} else STORY  # these need no connection


def starts(sort):
    """Yield a trigger for each point, with the state before the point."""
    seen = Counter()
    for point, *before in story_of(sort):
        operation = point.split()[0]
        seen[operation] += 1
        yield When(Point(operation, "a"), seen[operation]), tuple(before)


def outcome(sort, *faults, **options):
    with world_of(sort, **options) as (world, heard):
        world.inject(FaultPlan(faults))
        world.run_for(5)
        return "".join(heard), files_of(world, sort)


@pytest.mark.slow
def test_each_operation_is_a_point_and_listening_changes_no_result(sort):
    with world_of(sort) as (world, heard):
        points = points_of(world)
        world.run_for(5)

        assert points == [point for point, *_ in story_of(sort)]
        assert ("".join(heard), files_of(world, sort)) == outcome(sort) == END


@pytest.mark.parametrize("sort", ["actor", "asyncio", "threads", "udp"])
@pytest.mark.slow
def test_listening_does_not_change_the_digest_of_actors_and_python_programs(sort):
    def digest(listen):
        with world_of(sort) as (world, _):
            listen(world)
            world.inject(Bounce("b", start=At(0.4), end=For(1)))
            with suppress(Exception):
                world.run_for(5)
            return world.digest, world.simulation.kernel.steps

    assert digest(points_of) == digest(lambda _: None)


@pytest.mark.slow
@pytest.mark.parametrize("timing", [pytest.param("varied", marks=pytest.mark.nightly), "stalls"])
@for_seeds(range(usually(1, nightly=10)))
def test_a_crash_prevents_the_operation_and_all_later_ones_and_no_earlier_one(sort, seed, timing):
    for start, before in starts(sort):
        kill = Kill("a", start=start, forever=True)

        assert outcome(sort, kill, seed=seed, timing=timing) == before, start


@pytest.mark.slow
@pytest.mark.parametrize("ppm", [-500_000, 2_000_000])
def test_a_thread_waits_for_the_crash_whatever_the_rate_of_its_clock(ppm):
    for start, before in starts("threads"):
        drift = ClockDrift("a", ppm, start=At(0), forever=True)

        assert outcome("threads", drift, Kill("a", start=start, forever=True)) == before, start


@pytest.mark.slow
def test_a_power_failure_at_a_sync_may_lose_the_write_and_one_after_it_does_not(sort):
    def drafts(start):
        bounce = Bounce("a", start=start, forever=True)
        return {outcome(sort, bounce, seed=seed)[1].get("draft", "") for seed in range(6)}

    assert "" in drafts(When(Point("sync", "a")))
    assert drafts(When(Point("write", "a"), 3)) <= ({"x", ""} if sort == "actor" else {"x"})


@pytest.mark.slow
def test_a_fault_that_does_not_crash_leaves_the_program_correct(sort):
    for start, _ in starts(sort):
        heard, files = outcome(sort, Stop("a", start=start, end=For(1)))

        assert ("".join(sorted(heard)), files) == END, start  # datagrams overtake each other


@pytest.mark.slow
@for_seeds(range(usually(5, nightly=50)))
def test_other_threads_write_nothing_after_the_point_of_a_crash(seed):
    def append(name):
        number = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        together.wait()
        os.write(number, b"x")

    def main():
        nonlocal together
        together = threading.Barrier(3)
        for name in "abc":
            threading.Thread(target=append, args=[name]).start()

    together = None
    with World(seed) as world:
        world.add_host("a").run_program(main)
        world.inject(Kill("a", start=When(Point("write", "a"), 5), forever=True))
        world.run_for(1)

        assert "".join(files_of(world, "threads").values()) == "x"


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Kill, Stop])
@for_seeds(range(usually(3, nightly=20)))
def test_threads_can_share_a_buffered_file_at_a_point(kind, seed):
    def append(file, together):
        together.wait()
        for _ in range(5):
            file.write(b"x")
            file.flush()

    def main():
        with Path("log").open("wb") as file:
            arguments = file, threading.Barrier(3)
            threads = [threading.Thread(target=append, args=arguments) for _ in range(3)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()

    with World(seed) as world:
        world.add_host("a").run_program(main)
        world.inject(kind("a", start=When(Point("write", "a"), 2), end=For(1)))
        world.run_for(3)

        assert files_of(world, "threads") == {"log": "x" * 15}


@pytest.mark.slow
@pytest.mark.parametrize("timing", ["varied", "stalls"])
@for_seeds(range(usually(3, nightly=20)))
def test_the_thread_at_a_point_is_the_first_to_go_on_after_a_stop(seed, timing):
    def append(file, seconds):
        time.sleep(seconds)
        file.write(b"x")
        file.flush()

    def main():
        with Path("log").open("wb") as file, ThreadPoolExecutor() as pool:
            list(pool.map(partial(append, file), [0.1, 0.3, 0.5]))

    with World(seed, timing=timing) as world:
        world.add_host("a").run_program(main)
        world.inject(Stop("a", start=When(Point("write", "a"), 2), end=For(1)))
        world.run_for(30)

        assert files_of(world, "threads") == {"log": "xxx"}


@pytest.mark.slow
@pytest.mark.parametrize("kind", [Kill, Reboot])
def test_the_caller_of_a_greenlet_does_not_go_on_after_the_end_of_its_process(kind):
    def touch():
        try:
            Path("log").touch()
        finally:
            steps.append("unwound")

    def main():
        greenlet(touch).switch()
        steps.append("went on")

    steps = []
    with World() as world:
        world.add_host("a").run_program(main)
        world.inject(kind("a", start=When(Point("write", "a")), forever=True))
        world.run_for(1)

        assert steps == ["unwound"]


@pytest.mark.slow
def test_a_handler_of_sigterm_at_a_point_can_wait_for_other_threads():
    def main():
        stopping = threading.Event()
        worker = threading.Thread(target=stopping.wait)
        worker.start()
        signal.signal(signal.SIGTERM, lambda *_: (stopping.set(), joined.append(worker.join())))
        Path("log").write_text("x")

    joined = []
    with World() as world:
        world.add_host("a").run_program(main)
        world.inject(Reboot("a", start=When(Point("write", "a")), forever=True))
        world.run_for(1)

        assert joined == [None]
        assert files_of(world, "threads") == {"log": "x"}


@pytest.mark.slow
@pytest.mark.parametrize("sort", ["executable"], indirect=True)
def test_each_change_of_an_executable_is_announced_once_and_other_files_not_at_all(sort):
    script = """cd /srv; mkdir new; echo x > /dev/null; echo output
    dd if=/dev/zero of=new/file bs=1 count=2 oflag=dsync status=none
    truncate -s 1 new/file; : > new/file; ln new/file link; sync"""
    with World() as world:
        host, operations = world.add_host("a"), []
        host.machine.disk.observers.append(lambda kind, path: operations.append((kind.name, path)))
        program = host.run_program(f"sh -c '{script}'")
        world.run_for(5)

        assert [end.status for end in program.exits] == [0]
    file = "/srv/new/file"
    assert operations == [
        ("CREATE", "/srv/new"),
        ("CREATE", file),
        *[("WRITE", file), ("SYNC", file)] * 2,
        *[("TRUNCATE", file)] * 2,
        ("CREATE", "/srv/link"),
        ("SYNC", ""),
    ]


def test_a_host_that_is_added_later_has_points_too():
    with World() as world:
        world.add_host("first")
        world.inject(Kill("first", start=When(Point("write", "*")), forever=True))
        world.add_host("a")
        world.call("a", lambda system: system.host.disk.open("file", create=True))

        assert not world.hosts["first"].machine.up


def _session(log, host):
    """Send a byte every second, over a new connection after each error."""
    while True:
        with socket.create_connection((host, PORT)) as connection:
            try:
                while connection.send(b"x") and connection.recv(1):
                    log.append("echo")
                    time.sleep(1)
                log.append("closed")
            except ConnectionError as error:
                log.append(type(error).__name__)
        time.sleep(1)


def _echo(log):
    async def serve(reader, writer):
        try:
            while data := await reader.read(1):
                log.append("data")
                writer.write(data)
        except ConnectionError as error:
            log.append(type(error).__name__)
        writer.close()

    async def main():
        await (await asyncio.start_server(serve, "", PORT)).serve_forever()

    asyncio.run(main())


def sessions(*faults, seconds=3.0):
    """Return the logs of the server ``a``, and of its clients ``b`` and ``c`` in the zone ``z``."""
    logs = {name: [] for name in "abc"}
    with World() as world:
        world.add_host("a").run_program(partial(_echo, logs["a"]))
        world.run_for(0.5)
        for name in "bc":
            world.add_host(name, zone="z").run_program(partial(_session, logs[name], "a"))
        world.inject(FaultPlan(faults))
        world.run_for(seconds)
    return logs


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ends", "struck"),
    [
        (("a", "b"), "b"),
        (("b", "a"), "b"),
        (("a", "*"), "bc"),
        (("*", "*"), "bc"),
        (("z", "a"), "bc"),
        (("a", "z"), "bc"),
    ],
)
def test_a_reset_ends_the_connections_between_its_hosts_and_new_ones_work(ends, struck):
    logs = sessions(Reset(*ends, start=At(0.5)))

    assert logs["a"].count("ConnectionResetError") == len(struck)
    for name in "bc":
        second = "ConnectionResetError" if name in struck else "echo"
        assert logs[name][:3] == ["echo", second, "echo"]


@pytest.mark.slow
def test_a_reset_loses_the_data_on_their_way():
    slow = Delay("b", "a", Constant(0.4), one_way=True, start=At(0.5), end=For(1))
    logs = sessions(slow, Reset("a", "b", start=At(1.3)), seconds=1.9)

    assert logs["a"].count("data") == 3  # two of c, and the first of b


def test_a_reset_does_not_affect_actors_and_says_so():
    with pytest.warns(UntestedWarning, match="no open TCP connection"):
        assert outcome("actor", Reset("a", "b", start=When(Point("send", "a"), 2))) == END


def test_a_reset_needs_two_hosts():
    with pytest.raises(InvalidFaultError, match="name two hosts"):
        Reset("a", "a", start=At(1))


@pytest.mark.slow
def test_a_kill_closes_connections_at_once_and_the_programs_start_again():
    logs = sessions(Kill("a", start=At(0.5), end=For(0.2)))

    assert logs["b"][:3] in (["echo", end, "echo"] for end in ("closed", "BrokenPipeError"))


def test_a_point_names_a_known_operation_and_host():
    with pytest.raises(InvalidFaultError, match="give one of connect, send"):
        Point("read", "a")
    with pytest.raises(UnknownHostError, match="names 'c'"):
        outcome("actor", Kill("a", start=When(Point("send", "a", "c")), forever=True))


@pytest.mark.live
@pytest.mark.parametrize(
    ("fault", "remedy"),
    [
        (Reset("a", "*", start=At(100)), "use Cut or Kill"),
        (Kill("a", start=When(Point("send", "a")), end=For(1)), "use Sent or At"),
        (Kill("a", start=At(100), end=When(Point("send", "a"))), "use Sent or At"),
    ],
)
def test_a_live_world_refuses_resets_and_points_when_they_are_injected(fault, remedy):
    async def main():
        async with LiveWorld(faults=True) as world:
            world.add_host("a")
            with pytest.raises(UnsupportedFaultError, match=remedy):
                world.inject(fault)

    asyncio.run(main())


def test_an_actor_changes_no_file_after_the_message_at_which_its_host_has_crashed():
    kill = Kill("a", start=When(Sent(where={"text": "2"})), forever=True)

    assert outcome("actor", kill) == ("12", {"old": ""})


@pytest.mark.parametrize(("kind", "expected"), [(Kill, []), (Reboot, []), (Stop, [2])])
def test_the_faults_of_all_plans_strike_before_a_program_goes_on_from_a_probe(kind, expected):
    went_on = []

    def program():
        if sometimes("halfway", world.time < 1):
            went_on.append(round(world.time))
        time.sleep(100)

    with World(1, probes=Probes(1)) as world:
        world.add_host("a").run_program(program)
        world.add_host("b")
        faults = [kind(host, start=When(ProbeHit("halfway")), end=For(2)) for host in "ab"]
        injectors = [world.inject(fault) for fault in faults]
        world.run_for(5)

    assert went_on == expected
    assert all(injector.spans() for injector in injectors)
