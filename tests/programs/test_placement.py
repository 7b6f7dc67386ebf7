"""A Python command that needs a real process gets one, and no refusal ends in a silent pass."""

import os
import pickle
import platform
import signal
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from kactors.actors import World
from kactors.errors import UntestedWarning
from kactors.faults import At, For, Kill, Reboot
from kactors.programs import NeedsProcess, NotSimulated, ProgramError
from kactors.programs.native import NativeProgram, NativeUnavailable
from kactors.programs.placement import real_processes
from tests.programs.running import needs_executables

Start = Callable[..., Any]

FORK = "try: os.fork() or os._exit(0)\nexcept BaseException: print('swallowed')\n"
ACCEPT = "server = socket.create_server(('', 80))\nserver.accept()\n"


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[World]:
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    with World(seed=1) as made:
        made.add_host("a")
        made.add_host("b")
        yield made


@pytest.fixture
def start(world: World) -> Start:
    """Return a function that runs a source as a command on the host ``a``."""

    def run(source: str, name: str = "service", **options: Any) -> Any:
        Path(f"{name}.py").write_text(f"import os, signal, socket, sys, time\n{source}")
        return world.hosts["a"].run_program(f"python {name}.py", **options)

    return run


@pytest.fixture
def _without_executables(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse() -> None:
        raise NativeUnavailable("this is macOS")

    monkeypatch.setattr("kactors.programs.native.program.check_available", refuse)


@pytest.fixture
def _psycopg(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Install a library of that name, which the test has imported already."""
    (tmp_path / "psycopg.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setitem(sys.modules, "psycopg", ModuleType("psycopg"))


def connect(world: World) -> None:
    world.run_for(0.1)
    world.hosts["b"].run_program(lambda: socket.create_connection(("a", 80)).close())


def try_to_fork() -> None:
    with suppress(OSError):
        os.fork()


@pytest.mark.slow
@needs_executables
@pytest.mark.parametrize(
    "source",
    [
        FORK,
        "socket.socket(socket.AF_UNIX).bind('/run/service')",
        "import threading\nthreading.Thread(target=os.system, args=['true']).start()",
        "from kactors.actors import LiveWorld\nLiveWorld()",
    ],
)
def test_a_refused_command_begins_again_as_an_executable(
    world: World, start: Start, source: str, capsys: pytest.CaptureFixture[str]
) -> None:
    program = start(f"print('begins')\n{source}\nprint('ends')")
    world.run_for(1)

    assert (program.output, [end.status for end in program.exits]) == ("begins\nends\n", [0])
    assert real_processes(world) == {("a", "service")}
    assert capsys.readouterr().err.count("service on a gets a real process: ") == 1


@pytest.mark.slow
@needs_executables
def test_a_program_is_controlled_as_before_once_it_is_an_executable(
    world: World, start: Start
) -> None:
    handler = "signal.signal(signal.SIGTERM, lambda *_: sys.exit('stops'))\n"
    program = start(f"{FORK}{handler}print('up')\ntime.sleep(99)", restart_after=1)
    world.run_for(1)
    assert program.running
    assert world.hosts["a"].programs == [program]

    program.signal()
    world.run_for(0.5)
    assert not program.running
    world.inject(Kill("a", start=At(1), end=For(1)))
    world.inject(Reboot("a", start=At(20), end=For(1)))
    world.run_for(30)

    assert program.running
    assert program.output.split() == ["up", "stops", "up", "up", "stops", "up"]
    assert len(program.exits) == 1


@pytest.mark.slow
@needs_executables
def test_a_command_that_is_known_to_need_a_process_has_one_from_its_start(
    world: World, start: Start
) -> None:
    real_processes(world).add(("a", "service"))
    program = start(ACCEPT + FORK)
    connect(world)
    world.run_for(1)

    assert isinstance(program, NativeProgram)
    assert (program.output, program.exits[0].status) == ("", 0)


@pytest.mark.slow
@needs_executables
@pytest.mark.parametrize(
    "effect",
    [
        ACCEPT,
        "server = socket.create_server(('', 80))\ntime.sleep(1)\n",
        "socket.socket(type=socket.SOCK_DGRAM).sendto(b'', ('b', 53))\n",
        "open('{shared}', 'w').close()\n",
        "signal.signal(signal.SIGUSR1, print)\nsignal.raise_signal(signal.SIGUSR1)\n",
    ],
)
def test_a_refusal_after_an_effect_ends_the_run(
    world: World, start: Start, effect: str, tmp_path: Path
) -> None:
    program = start(effect.format(shared=tmp_path / "log") + FORK, restart_after=1)
    if "server" in effect:
        connect(world)
    with pytest.raises(NeedsProcess, match=r"put `env` before(.|\n)*calls os\.fork") as caught:
        world.run_for(60)

    assert world.time < 2
    assert pickle.loads(pickle.dumps(caught.value)).programs == (("a", "service"),)
    assert "swallowed" not in program.output
    assert not program.exits


@pytest.mark.slow
@needs_executables
@pytest.mark.parametrize("server", ["a", "b"])
def test_data_that_has_arrived_is_an_effect(world: World, start: Start, server: str) -> None:
    def hand_out_job() -> None:
        with socket.create_server(("", 80)) as listener, listener.accept()[0] as worker:
            worker.sendall(b"job")

    world.hosts[server].run_program(hand_out_job)
    world.run_for(0.1)
    start(f"socket.create_connection(('{server}', 80)).recv(9)\n{FORK}")

    with pytest.raises(NeedsProcess):
        world.run_for(1)


@needs_executables
def test_a_refusal_in_the_last_step_of_a_run_gives_a_warning(world: World, start: Start) -> None:
    program = start(
        f"signal.raise_signal(signal.SIGURG)\ntime.sleep(1)\nprint('done', flush=True)\n{FORK}"
    )
    world.run_until(lambda: "done" in program.output)

    assert program.running
    with pytest.warns(UntestedWarning, match=r"calls os\.fork"):
        world.close()


@pytest.mark.slow
@needs_executables
def test_the_changes_of_files_before_the_switch_are_undone(world: World, start: Start) -> None:
    world.hosts["a"].files.write("/var/lib/count", "1")
    source = "os.mkdir('/var/lib/new')\nwith open('/var/lib/count', 'a') as file: file.write('2')\n"
    program = start(source + FORK)
    world.run_for(1)

    assert program.exits[0].status == 0
    assert world.hosts["a"].files.read("/var/lib/count") == b"12"


@needs_executables
def test_a_file_that_another_program_has_seen_is_an_effect(world: World, start: Start) -> None:
    start(f"open('/run/ready', 'w').close()\ntime.sleep(1)\n{FORK}")
    start("time.sleep(0.5)\nos.stat('/run/ready')", name="other")

    with pytest.raises(NeedsProcess):
        world.run_for(2)


@pytest.mark.slow
@needs_executables
@pytest.mark.usefixtures("_psycopg")
def test_the_import_of_a_client_in_c_switches_before_any_request(
    world: World, start: Start
) -> None:
    early = start("import psycopg\n" + ACCEPT + FORK)
    late = start("signal.raise_signal(signal.SIGURG)\nimport psycopg", name="late")
    connect(world)
    world.run_for(1)

    assert early.exits[0].status == late.exits[0].status == 0
    assert real_processes(world) == {("a", "service")}


@pytest.mark.usefixtures("_without_executables")
def test_without_executables_a_refusal_ends_the_run_with_the_reason(
    world: World, start: Start
) -> None:
    start(FORK, restart_after=1)
    with pytest.raises(ProgramError, match=r"not possible here: this is macOS\n.*calls os\.fork"):
        world.run_for(60)

    assert world.time < 1
    with pytest.raises(ProgramError, match=r"this is macOS\n.*option -X"):
        world.hosts["b"].run_program("python -X dev service.py")


@pytest.mark.usefixtures("_without_executables", "_psycopg")
def test_without_executables_a_mere_import_is_harmless(world: World, start: Start) -> None:
    program = start("print('begins')\nimport psycopg")
    world.run_for(1)

    assert (program.output, program.exits[0].status) == ("begins\n", 0)


@pytest.mark.usefixtures("_without_executables")
def test_the_probes_of_the_standard_library_are_no_refusals(world: World, start: Start) -> None:
    probes = "ctypes.util.find_library('c'), platform.architecture(), uuid._ip_getnode()"
    program = start(f"import ctypes.util, platform, uuid\n{probes}")
    world.hosts["b"].run_program(platform.architecture)
    world.run_for(1)

    assert program.exits[0].status == 0
    assert not world.simulation.limits_met


@pytest.mark.usefixtures("_without_executables")
def test_a_command_of_a_harness_goes_on_with_a_warning(world: World, start: Start) -> None:
    program = start(FORK, may_exit=True)
    world.run_for(1)

    assert program.output == "swallowed\n"
    assert [limit.id for limit in world.simulation.limits_met] == ["not-simulated:refusal:service"]


def test_a_function_that_catches_a_refusal_gets_a_warning(world: World) -> None:
    world.hosts["a"].run_program(try_to_fork)
    world.run_for(1)

    assert [limit.fields["feature"] for limit in world.simulation.limits_met] == ["refusal"]
    with pytest.warns(UntestedWarning, match=r"calls os\.fork"):
        world.close()


@pytest.mark.filterwarnings("error")
def test_a_refusal_that_ends_a_function_needs_no_warning_as_well(world: World) -> None:
    program = world.hosts["a"].run_program(lambda: os.kill(2**30, signal.SIGTERM))
    world.run_for(1)

    assert isinstance(program.exits[0].error, NotSimulated)
    world.close()
