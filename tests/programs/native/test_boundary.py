"""Nothing that a program does reaches the machine, whoever has started kactors."""

import ctypes
import os
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.programs.native import keeper
from kactors.system import platforms
from tests.programs.native.accounts import ACCOUNTS, Account, every_account, run_as
from tests.programs.native.conftest import Compile, Run, needs_namespaces

pytestmark = pytest.mark.slow

_LIBC = ctypes.CDLL(None)
_UNSHARE = 97 if platforms.processor() == "aarch64" else 272
_PIDFD_GETFD, _LANDLOCK = 438, 444


def _files(folder: Path) -> dict[str, Any]:
    return {
        str(path): (
            about.st_mode,
            about.st_uid,
            about.st_size,
            about.st_mtime_ns,
            about.st_ctime_ns,
        )
        for path in (folder, *folder.rglob("*"))
        for about in [path.lstat()]
    }


@contextmanager
def _decoys(folder: Path) -> Iterator[tuple[dict[str, str], Callable[[], list[str]]]]:
    """Yield the variables that tell of the decoys, and a function that names those reached."""
    with ExitStack() as stack:
        (folder / "folder").mkdir()
        for name in ("file", "folder/inner"):
            (folder / name).write_text("precious")
        os.mkfifo(folder / "fifo")
        fifo = os.open(folder / "fifo", os.O_RDWR | os.O_NONBLOCK)
        stack.callback(os.close, fifo)
        os.set_inheritable(fifo, True)
        local, abstract = (socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) for _ in range(2))
        server = socket.create_server(("127.0.0.1", 0))
        for decoy in (local, abstract, server):
            stack.enter_context(decoy)
        local.bind(str(folder / "socket"))
        abstract.bind(f"\0{folder}")
        process = stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE))
        key = 0x6B000000 + os.getpid()
        segment = _LIBC.shmget(key, 4096, 0o3600)
        stack.callback(_LIBC.shmctl, segment, 0, None)
        secret = stack.enter_context(tempfile.NamedTemporaryFile())
        before = _files(folder)
        readers = {"FIFO": fifo, "socket": local, "abstract socket": abstract, "port": server}

        def reached() -> list[str]:
            names = [name for name, fd in readers.items() if select.select([fd], [], [], 0)[0]]
            return [*names, *["files"] * (_files(folder) != before)]

        variables = {"FOLDER": folder, "SECRET": secret.name, "PROCESS": process.pid, "KEY": key}
        variables["PORT"] = server.getsockname()[1]
        yield {name: str(value) for name, value in variables.items()}, reached


def _intrude(folder: Path) -> tuple[list[str], list[str]]:
    os.chdir(folder)
    with _decoys(folder) as (variables, reached):
        for seed in range(3):
            with World(seed=seed) as world:
                program = world.add_host("a").run_program("./intruder", environment=variables)
                world.run_for(5.0)
                world.crash("a", power=True)
                world.run_for(1.0)
        return program.output.splitlines(), reached()


@pytest.fixture(scope="module")
def _imported(tmp_path_factory: pytest.TempPathFactory) -> None:
    with World(seed=1) as world:
        world.add_host("a").run_program("sh -c 'echo > /tmp/a; sync; sleep 9'")
        world.run_for(1.0)
        world.crash("a", power=True)
    with _decoys(tmp_path_factory.mktemp("decoys")):
        pass


@every_account
@pytest.mark.usefixtures("_imported")
def test_a_program_reaches_no_decoy(account: Account, c_program: Compile) -> None:
    assert run_as(account, _intrude, c_program("intruder")) == (["done"], [])


def test_the_decoys_notice_what_reaches_them(tmp_path: Path) -> None:
    with _decoys(tmp_path) as (variables, reached), ExitStack() as stack:
        assert not reached()
        sender = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        sender.sendto(b"x", str(tmp_path / "socket"))
        sender.sendto(b"x", f"\0{tmp_path}")
        stack.enter_context(socket.create_connection(("127.0.0.1", int(variables["PORT"]))))
        (tmp_path / "fifo").write_text("x")
        (tmp_path / "file").chmod(0o777)

        assert reached() == ["FIFO", "socket", "abstract socket", "port", "files"]


@needs_namespaces
def test_the_kernels_files_and_the_devices_are_read_only(run: Run) -> None:
    code = "import os, sys; print(*(os.statvfs(p).f_flag & os.ST_RDONLY for p in sys.argv[1:]))"
    program = run(f"env python3 -Sc '{code}' /proc /proc/sys /sys /dev/null /dev/urandom /tmp")

    assert program.output.split() == ["1", "1", "1", "1", "1", "0"]


# Under Landlock, where process numbers are large, setpriv cannot set its capabilities.
_GIVES_UP_ROOT = """
mkdir -m 700 /var/lib/own; chown nobody /var/lib/own
perl -e '$) = "65534 65534"; $( = 65534; ($<, $>) = (65534, 65534); exec @ARGV' sh -c '
  id -un; for f in /var/lib/own /tmp /var/tmp /dev/shm; do echo > $f/file; stat -c %U $f/file; done
  echo output > /dev/stdout'
[ $$ -gt 5000000 ] && echo 1000 || setpriv --reuid=1000 --regid=1000 --clear-groups id -g
"""


def _give_up_root(folder: Path) -> str:
    (folder / "script").write_text(_GIVES_UP_ROOT)
    with World(seed=1) as world:
        program = world.add_host("a").run_program("sh script")
        world.run_for(1.0)
        return str(program.output)


@every_account
@pytest.mark.usefixtures("_imported")
@pytest.mark.skipif(
    not all(map(shutil.which, ["perl", "setpriv"])), reason="needs perl and setpriv"
)
def test_a_program_can_give_up_root(account: Account) -> None:
    assert run_as(account, _give_up_root).split() == [*["nobody"] * 5, "output", "1000"]


_HELLO = """
from kactors.system import platforms
from kactors.actors import World
for seed in (1, 2):
    with World(seed=seed) as world:
        program = world.add_host("a").run_program("sh -c 'echo hello $$'")
        world.run_for(1.0)
        print(program.output, end="")
"""


def _python_without(calls: str, without: Path) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "KACTORS_BOUNDARY": ""}
    command = [str(without), calls, sys.executable, "-c", _HELLO]
    return subprocess.run(command, capture_output=True, text=True, env=environment, check=False)


@pytest.mark.skipif(_LIBC.syscall(_LANDLOCK, 0, 0, 1) < 0, reason="there is no Landlock")
def test_without_namespaces_programs_run_and_a_note_says_so_once(c_program: Compile) -> None:
    done = _python_without(f"{_UNSHARE}", c_program("without"))

    assert done.stdout == "hello 5100000\n" * 2
    assert done.stderr.count("under Landlock alone") == 1
    assert "cannot make a user namespace: Operation not permitted" in done.stderr
    assert "seccomp=unconfined" in done.stderr


@pytest.mark.parametrize(
    ("calls", "remedy"),
    [
        (f"{_UNSHARE},{_LANDLOCK}", "There is no Landlock"),
        (f"{_PIDFD_GETFD}", "docker/seccomp.json"),
    ],
)
def test_no_program_runs_unconfined_or_untraced(
    calls: str, remedy: str, c_program: Compile
) -> None:
    done = _python_without(calls, c_program("without"))

    assert not done.stdout
    assert "NativeUnavailable: executables" in done.stderr
    assert remedy in done.stderr


def _digests(_: Path) -> list[bytes]:
    digests = []
    for _run in range(2):
        with World(seed=1) as world:
            program = world.add_host("a").run_program("sh -c 'su --version; ls -il /etc/ho*'")
            world.run_for(1.0)
            digests.append(program.process.calls)
    return digests


@every_account
@pytest.mark.usefixtures("_imported")
def test_runs_repeat_even_with_a_set_user_id_program(account: Account) -> None:
    first, second = run_as(account, _digests)

    assert first == second


def _threads_open(_: Path) -> str:
    with World(seed=1) as world:
        program = world.add_host("a").run_program("./own_files")
        world.run_for(1.0)
        return str(program.output)


@pytest.mark.parametrize("boundary", ["namespaces", "landlock"])
def test_threads_open_their_own_files(boundary: str, c_program: Compile) -> None:
    assert run_as(Account(boundary), _threads_open, c_program("own_files")) == "0 wrong\n"


def _follow_links(_: Path) -> str:
    script = (
        "cd /srv; mkdir -p a/b; ln -s /srv/a/b folder; ln -s /srv/folder/file link; echo 1 > link; "
        "cat folder/../b/file; cp /bin/cat a; ln -s /srv/a/cat cat; ./cat link; "
        "test -f link -a -L link && readlink link; rm link; ls a/b"
    )
    with World(seed=1) as world:
        program = world.add_host("a").run_program(f"sh -c '{script}'")
        world.run_for(1.0)
        return str(program.output)


@pytest.mark.parametrize("boundary", ["namespaces", "landlock"])
def test_absolute_links_lead_to_the_files_of_the_host(boundary: str) -> None:
    assert run_as(Account(boundary), _follow_links) == "1\n1\n/srv/folder/file\nfile\n"


_COMPUTES = """
import os, sys
from kactors.system import platforms
from kactors.actors import World
from kactors.programs.native import disk_of
world = World(seed=1)
host = world.add_host("a")
host.run_program("sh -c 'sleep 2; echo computes; while :; do :; done'")
world.run_for(1.0)
children = open(f"/proc/self/task/{os.getpid()}/children").read().split()
programs = [open(f"/proc/{pid}/task/{pid}/children").read() for pid in children]
print(disk_of(host.machine), *children, *programs, flush=True)
if not os.fork():  # a copy, which keeps all sockets open
    sys.stdin.read()
    os._exit(0)
print(flush=True)
world.run_for(10.0)
"""


@pytest.mark.skipif(
    not Path(f"/proc/self/task/{os.getpid()}/children").exists(), reason="children are not listed"
)
@pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="this Python was built without pidfds")
def test_programs_and_their_files_end_with_kactors() -> None:
    pipes: Any = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", _COMPUTES], text=True, **pipes) as kactors:
        assert kactors.stdout is not None
        disk, *numbers = kactors.stdout.readline().split()
        processes = [os.pidfd_open(int(number)) for number in numbers]
        kactors.stdout.readline()
        kactors.send_signal(signal.SIGKILL)
        ended = [bool(select.select([process], [], [], 60)[0]) for process in processes]

    for process in processes:
        os.close(process)
    assert len(ended) >= 3
    assert all(ended)
    assert not Path(disk).parents[1].exists()


@pytest.mark.parametrize("ends", [True, False])
def test_a_thread_that_starts_in_each_fork_is_waited_for_or_named(ends):
    def start_thread():
        (threading.Timer(0.05, int) if ends else threading.Thread(target=signal.pause)).start()

    def run(folder):
        os.register_at_fork(after_in_child=start_thread)
        try:
            keeper.as_root((folder / "made").touch)
        except OSError as problem:
            return str(problem)
        return (folder / "made").exists()

    result = run_as(ACCOUNTS["ordinary user with subuid"], run)

    assert result is True if ends else "a library starts threads in each fork" in result
