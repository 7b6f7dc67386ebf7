"""The process that holds the namespaces and folders of all simulated hosts (``keeper.c``)."""

from __future__ import annotations

import atexit
import ctypes
import fcntl
import itertools
import multiprocessing
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from kactors.programs.errors import ProgramError
from kactors.programs.native.compiler import NativeUnavailable, tracer
from kactors.programs.native.kernel_files import write_kernel_files
from kactors.programs.native.limits import machine_share
from kactors.programs.native.requirements import (
    DOCKER_PROFILE,
    check_page_size,
    check_ptrace_scope,
    check_system_calls,
)
from kactors.system import platforms

_CLONE_NEWUSER: Final = 0x1000_0000
_JOIN_TRIES: Final = 100
_JOIN_PAUSE_SECONDS: Final = 0.01
_MEMORY: Final = Path("/dev/shm")  # noqa: S108 - a private folder is made in it
_ENOUGH_BYTES: Final = 1 << 30
_HOW_TO_PERMIT: Final = (
    f"To permit them in Docker, run it with {DOCKER_PROFILE}, and with --security-opt "
    "apparmor=unconfined --security-opt systempaths=unconfined; on Ubuntu, which restricts them "
    "with AppArmor, run sysctl kernel.apparmor_restrict_unprivileged_userns=0; elsewhere sysctl "
    "user.max_user_namespaces=15000 kernel.unprivileged_userns_clone=1. They need Linux 5.12."
)
_LANDLOCK_WARNING: Final = (
    "kactors: executables run under Landlock alone. They cannot delete or rename the files that "
    "they start with, see other programs' processes, or use System V IPC, chroot or images."
)
_numbers: Final = itertools.count(1)
_keepers: dict[int, Keeper] = {}
"""By process. A copy (`os.fork`) keeps the entry of its original, but never uses it."""


class Keeper:
    """The helper process that owns the hosts' folders, and deletes them even after SIGKILL.

    Args:
        forbidden: the reason for which hosts have no namespaces; empty if they have.

    Attributes:
        base: the folder, with a numbered one in it for each host, sandbox and volume.
        location: the path that the folder has for the keeper.
        has_all_users: whether hosts have other users than root.
        abandoned: folders that are removed with the next request.

    Raises:
        OSError: the kernel refuses namespaces or, without them, Landlock.
    """

    def __init__(self, forbidden: str = "") -> None:
        self.forbidden = forbidden
        # Memory, if both serve equally well.
        ratings = {
            _MEMORY: _probe_file_system(_MEMORY),
            Path(tempfile.gettempdir()): _probe_file_system(tempfile.gettempdir()),
        }
        parent = max(ratings, key=ratings.__getitem__)
        suitable = "yes" if ratings[parent].executes and ratings[parent].is_large else ""
        self._owner = os.getpid()
        self._lock = threading.Lock()
        self._unanswered = False
        self.abandoned: list[str] = []
        name = tempfile.mkdtemp(prefix=f"kactors-{self._owner:07}-", dir=parent)
        self._locked_folder = os.open(name, os.O_RDONLY)
        with suppress(OSError):  # where folders cannot be locked, none counts as a leftover
            fcntl.flock(self._locked_folder, fcntl.LOCK_SH)
        self.base = self.location = Path(name).resolve()
        self._socket, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with child_end:
            self._process = subprocess.Popen(
                ["kactors-keeper"],  # noqa: S607 - only its name
                executable=tracer(),
                stdin=child_end.fileno(),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                cwd=self.base,
                env={"PATH": os.environ.get("PATH", os.defpath)},
                start_new_session=True,  # it outlives signals to the process group, to clean up
            )
        # Forked copies run this hook, too. It would end their programs before
        # these are reaped, so their CPU time would be lost. The keeper ends with a copy anyway.
        if multiprocessing.parent_process() is None:
            atexit.register(self.close)
        try:
            users, _ = self._send_and_receive(("landlock" if forbidden else "namespaces", suitable))
        except OSError:
            self.close()
            raise
        self.has_all_users = users == "all users"
        if not self.base.samefile(f"/proc/{self.pid}/cwd"):  # the keeper has mounted memory there
            self.base = Path(f"/proc/{self.pid}/cwd")
        write_kernel_files(self.base)
        for folder in parent.glob("kactors-[0-9][0-9][0-9][0-9][0-9][0-9][0-9]-*"):
            if _is_leftover(folder):
                self.request("leftover", str(folder))

    @property
    def pid(self) -> int:
        """The keeper's process number."""
        return self._process.pid

    def request(self, *words: str) -> None:
        """Send one of the requests of ``keeper.c``, and wait for its completion.

        Raises:
            OSError: the kernel has refused it.
        """
        while self.abandoned:
            self._send_and_receive(("remove", self.abandoned.pop()))
        self._send_and_receive(words)

    def open(self, folder: str, path: str, use: str) -> int:
        """Return a descriptor of a file as a host's programs see it.

        Args:
            folder: the number of the host's folder.
            path: an absolute path of the host.
            use: "read", "write", or "folder" to make one.
        """
        return self._send_and_receive(("open", folder, path, use))[1][0]

    def _send_and_receive(self, words: tuple[str, ...]) -> tuple[str, list[int]]:
        with self._lock:
            try:
                if self._unanswered:  # Ctrl-C has interrupted the last request
                    self._socket.recv(1)
                self._socket.send(b"".join(os.fsencode(word) + b"\0" for word in words))
                self._unanswered = True
                answer, files, _, _ = socket.recv_fds(self._socket, 1024, 1)
            except ConnectionError:
                answer = b""
            self._unanswered = False
        if not answer:
            raise ProgramError(
                "the process kactors-keeper, which holds the hosts, was killed: "
                "check that this machine has enough memory, and run the test again"
            )
        error, text = int.from_bytes(answer[:4], sys.byteorder), answer[4:].decode()
        if error:
            raise OSError(error, f"cannot {text}: {os.strerror(error)}")
        return text, files

    def close(self) -> None:
        """End all hosts and delete their files."""
        if self._owner == os.getpid() and self._process.returncode is None:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)
            self._socket.close()
            self._process.wait()
            os.close(self._locked_folder)


def keeper() -> Keeper:
    """Return the keeper of this process, started on first use.

    Raises:
        NativeUnavailable: the kernel cannot confine programs here.
    """
    if os.getpid() not in _keepers:
        original = next(iter(_keepers.values()), None)
        _keepers[os.getpid()] = _first_keeper() if original is None else Keeper(original.forbidden)
    return _keepers[os.getpid()]


def _first_keeper() -> Keeper:
    """Start a keeper with namespaces; fall back to Landlock with a warning."""
    tracer()
    check_page_size()
    check_system_calls()
    wanted = os.environ.get("KACTORS_BOUNDARY", "")
    if wanted not in {"", "namespaces", "landlock"}:
        raise NativeUnavailable(f"KACTORS_BOUNDARY is {wanted!r}: set it to namespaces or landlock")
    forbidden = "KACTORS_BOUNDARY is landlock"
    if wanted != "landlock":
        try:
            check_ptrace_scope(has_namespaces=True)
            return Keeper()
        except OSError as problem:
            forbidden = f"{problem.strerror}. {_HOW_TO_PERMIT}"
    if wanted == "namespaces":
        raise NativeUnavailable(f"simulated hosts cannot have namespaces here: {forbidden}")
    check_ptrace_scope(has_namespaces=False)
    try:
        fallback = Keeper(forbidden)
    except OSError as problem:
        raise NativeUnavailable(
            "executables do not run here, because nothing would keep them from this machine's "
            f"files. There is no Landlock ({problem.strerror}; it needs Linux 5.13), and there "
            f"are no namespaces: {forbidden}"
        ) from None
    if not wanted:
        sys.stderr.write(f"{_LANDLOCK_WARNING} There are no namespaces: {forbidden}\n")
    return fallback


def check_available(*, images: bool = False) -> None:
    """Raise `NativeUnavailable` if executables cannot run on simulated hosts here.

    Args:
        images: whether they have to run in containers, from images.
    """
    machine_share()
    if (forbidden := keeper().forbidden) and images:
        raise NativeUnavailable(f"containers from images need namespaces: {forbidden}")


def new_number() -> str:
    """Return a unique name for a folder of the keeper."""
    return str(next(_numbers))


def as_root(function: Callable[[], object]) -> None:
    """Call a function with access to the files of all users of the hosts.

    For an ordinary user with a range in ``/etc/subuid``, it runs in a child process within the
    hosts' user namespace, so only its effect on files remains. Without a range, hosts have no
    other owner than root, and `os.chown` fails: see `Keeper.has_all_users`.

    Raises:
        OSError: the function has failed.
    """
    if not os.getuid() or not keeper().has_all_users:
        function()
        return
    namespace = f"/proc/{keeper().pid}/ns/user"
    reader, writer = os.pipe()
    with platforms.forking():
        child = os.fork()
    if not child:
        try:
            if refusal := _join_user_namespace(namespace):
                os.write(writer, refusal.encode())
            else:
                function()
        except BaseException as problem:  # noqa: BLE001 - the parent raises it
            os.write(writer, f"{type(problem).__name__}: {problem}".encode()[:4096])
        finally:
            os._exit(0)
    os.close(writer)
    with os.fdopen(reader, errors="replace") as pipe:
        failure = pipe.read()
    if os.waitpid(child, 0)[1] or failure:
        raise OSError(failure or "the process that changes the files was killed")


def _join_user_namespace(path: str) -> str:
    """Move this new child process into a user namespace; return the reason if that is refused."""
    libc, namespace = ctypes.CDLL(None, use_errno=True), os.open(path, os.O_RDONLY)
    # Linux refuses a process with several threads, and libraries may start some after a fork.
    for _ in range(_JOIN_TRIES):
        if not libc.setns(namespace, _CLONE_NEWUSER):
            return ""
        reason = os.strerror(ctypes.get_errno())
        time.sleep(_JOIN_PAUSE_SECONDS)
    if len(list(Path("/proc/self/task").iterdir())) > 1:
        reason = "a library starts threads in each fork; for grpcio, set GRPC_ENABLE_FORK_SUPPORT=0"
    return f"cannot join the user namespace of the hosts: {reason}"


class _Rating(NamedTuple):
    """The qualities of a folder for the hosts' files, the most important first."""

    is_writable: bool = False
    executes: bool = False
    has_attributes: bool = False  # overlays need extended attributes
    is_large: bool = False


def _probe_file_system(folder: Path | str) -> _Rating:
    try:
        system = os.statvfs(folder)
        with tempfile.TemporaryFile(dir=folder) as file:
            has_attributes = platforms.takes_extended_attributes(file.fileno())
    except OSError:
        return _Rating()
    return _Rating(
        is_writable=True,
        executes=not system.f_flag & platforms.ST_NOEXEC,
        has_attributes=has_attributes,
        is_large=system.f_bavail * system.f_frsize >= _ENOUGH_BYTES,
    )


def _is_leftover(folder: Path) -> bool:
    """Return whether a folder is this user's, from a process that was killed with its keeper."""
    owner = int(folder.name.split("-")[1])
    try:
        if folder.lstat().st_uid != os.getuid() or Path("/proc", str(owner)).exists():
            return False
        # An owner in another PID namespace is not in /proc, but it holds a lock.
        descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        finally:
            os.close(descriptor)
    except OSError:
        return False
    return True


def flag_word(is_set: bool) -> str:
    """Return a truth value as a word of a request to the keeper."""
    return "yes" if is_set else ""
