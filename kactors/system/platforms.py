"""Everything that differs between Linux, macOS and Windows.

Other modules call these functions instead of asking for the platform, reading ``/proc`` or using a
name that only Linux has. The exceptions are the packages that run executables and real containers:
they need Linux as a whole, and `needs_linux` words their refusal. docs/reference/platforms.md
lists what behaves differently on macOS.

Each command imports this module, also on Windows, so it imports slow and Unix-only modules late.
"""

import errno
import math
import os
import re
import signal
import socket
import struct
import sys
import time  # noqa: TID251 - it measures real processes, which no run can see
import warnings
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import Any, Final, NamedTuple
lazy import ctypes
lazy import fcntl
lazy import platform
lazy import resource
lazy from ctypes import c_size_t, c_void_p
lazy from tempfile import TemporaryDirectory

IS_LINUX: Final[bool] = sys.platform == "linux"

UNIX_PATH_BYTES_MAX: Final = 107 if IS_LINUX else 103
"""The longest path of a Unix socket, without the zero at its end."""

DOCKER_COMMAND: Final = (
    'docker run --rm -v "$PWD:/work" --security-opt seccomp=unconfined --security-opt '
    "apparmor=unconfined --security-opt systempaths=unconfined kactors"
)
"""Runs ``kactors`` in the image of the Dockerfile, with all that executables and images need."""

# Constants that only Linux has. They are 0 elsewhere, which as a flag requests nothing.
WRITE_DATA_SYNC: Final[int] = getattr(os, "RWF_DSYNC", 0)
O_PATH: Final[int] = getattr(os, "O_PATH", 0)
ST_NOEXEC: Final[int] = getattr(os, "ST_NOEXEC", 0)
AF_NETLINK: Final[int] = getattr(socket, "AF_NETLINK", 0)

TCP_NOTSENT_LOWAT: Final[int] = getattr(socket, "TCP_NOTSENT_LOWAT", 25)
"""25 is the value on Linux, where a Python that was built with old headers lacks the name."""

WRITING_FUNCTIONS: Final = ("write", "eventfd_write") if IS_LINUX else ("write",)
"""The functions of `os` that write to a descriptor."""

KERNEL_FOLDERS: Final = ("/dev/", "/proc/", "/sys/")
"""The beginnings of the paths that the kernel provides; macOS has only the first."""

_PROC: Final = Path("/proc")
_CGROUPS: Final = Path("/sys/fs/cgroup")
_PR_SET_PDEATHSIG: Final = 1
_PR_SET_CHILD_SUBREAPER: Final = 36
_MADV_COLLAPSE: Final = 25
#: The level and the option for ``struct xucred`` on macOS, and the size of that struct.
_LOCAL_PEERCRED: Final = (0, 1, 76)
#: ``OPEN_MAX`` of macOS, which refuses a higher limit on some releases.
_OPEN_FILES: Final = 10_240
#: A process whose other threads use less CPU time than this between two checks is asleep.
_ASLEEP_SECONDS: Final = 0.001
_YIELDS_MAX: Final = 100_000
#: Stored in a dict, where the patches for simulated programs do not find them.
_ORIGINALS: Final[dict[str, Any]] = {
    "close": os.close,
    "kill": os.kill,
    "open": os.open,
    "read": os.read,
    "process_time": time.process_time,
    "thread_time": time.thread_time,
}


# -- what runs here -------------------------------------------------------------------------------


def why_unsupported() -> str:
    """Return why no command runs on this platform; empty if they do."""
    if sys.platform == "win32":
        return "kactors does not run on Windows itself: use it in WSL2 ('wsl --install')"
    else:  # noqa: RET505 - mypy would call the line unreachable for Windows
        return ""


def description() -> str:
    """Return the names of the system and the processor, such as "macOS on arm64"."""
    return f"{platform.system().replace('Darwin', 'macOS')} on {platform.machine()}"


def processor() -> str:
    """Return the kind of processor as Linux names it, such as "x86_64" or "aarch64"."""
    return platform.machine().replace("arm64", "aarch64")


def architecture() -> str:
    """Return the kind of processor as Go, images and Kubernetes name it: "amd64" or "arm64"."""
    name = processor()
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(name, name)


def needs_linux(feature: str) -> str:
    """Return the refusal of a feature that needs Linux; empty on Linux."""
    return "" if IS_LINUX else f"{feature} needs Linux, and this is {description()}"


def raise_open_files_limit(needed: int = 0) -> None:
    """Raise the limit of open files as far as it is needed and allowed.

    A terminal of macOS allows 256, which is too few for a live cluster, too.
    """
    wanted = _OPEN_FILES if sys.platform == "darwin" else needed
    if wanted:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        wanted = wanted if hard == resource.RLIM_INFINITY else min(hard, wanted)
        if soft != resource.RLIM_INFINITY and soft < wanted:
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


# -- cores and memory -----------------------------------------------------------------------------


def usable_cores() -> int:
    """Return how many cores this process can keep busy, given its affinity and cgroup limits."""
    if not IS_LINUX:
        return os.cpu_count() or 1
    try:
        memberships = (_PROC / "self/cgroup").read_text(errors="replace")
    except OSError:
        memberships = ""
    return math.ceil(min(len(allowed_cores()), cgroup_cores(memberships, _CGROUPS)))


def cgroup_cores(memberships: str, root: Path) -> float:
    """Return the smallest CPU quota of a process's cgroups and their parents; infinite if none.

    Args:
        memberships: the text of ``/proc/PID/cgroup``.
        root: where cgroups are mounted. A container may see only its own group there, under a
            path that it cannot reach, so every parent is tried.
    """
    quotas = [math.inf]
    for line in memberships.splitlines():
        _, controllers, path = line.split(":", 2)
        if controllers and "cpu" not in controllers.split(","):
            continue
        # Version 1 names its controllers, and keeps the two numbers in two files.
        files = ("cpu.cfs_quota_us", "cpu.cfs_period_us") if controllers else ("cpu.max",)
        group = Path(path.lstrip("/"))
        for folder in (root / controllers / parent for parent in (group, *group.parents)):
            with suppress(OSError, ValueError):  # there is no such file, or the quota is "max"
                words = " ".join((folder / name).read_text() for name in files).split()
                quota, period = map(int, words)
                if quota > 0:
                    quotas.append(quota / period)
    return min(quotas)


def allowed_cores() -> set[int]:
    """Return the numbers of the cores on which this thread may run."""
    if sys.platform == "linux":
        return os.sched_getaffinity(0)
    else:  # noqa: RET505 - mypy would call the line unreachable for Linux
        return set(range(os.cpu_count() or 1))


def allow_cores(pid: int, cores: set[int]) -> None:
    """Keep a process (0: this thread) on some cores; macOS has no way to do so."""
    if sys.platform == "linux":
        os.sched_setaffinity(pid, cores)


def present_core() -> int:
    """Return the core on which this thread runs (Linux)."""
    return int(_libc().sched_getcpu())


def resident_bytes() -> int:
    """Return the resident memory of this process; 0 without ``/proc``."""
    try:
        pages = (_PROC / "self/statm").read_bytes().split()[1]
    except OSError:
        return 0
    return int(pages) * os.sysconf("SC_PAGESIZE")


def memory_map() -> str:
    """Return the text of ``/proc/self/maps`` (Linux)."""
    return (_PROC / "self/maps").read_text(errors="replace")


def epoll_interests(descriptor: int) -> list[tuple[int, int]]:
    """Return the descriptors that an epoll object watches, with their masks (Linux)."""
    text = (_PROC / f"self/fdinfo/{descriptor}").read_text("ascii")
    entries = re.findall(r"tfd: +(\d+) events: +(\w+)", text)
    return [(int(watched), int(mask, 16)) for watched, mask in entries]


def back_with_huge_pages(addresses: range) -> None:
    """Ask Linux to back addresses with huge pages; if it cannot, the pages stay as they are."""
    _libc().madvise(c_void_p(addresses.start), c_size_t(len(addresses)), _MADV_COLLAPSE)


@cache
def _libc() -> Any:
    return ctypes.CDLL(None)


# -- processes ------------------------------------------------------------------------------------


class ProcessState(NamedTuple):
    """What the system reports about a process.

    Attributes:
        is_running: whether it computes or waits for a disk. macOS does not tell.
        cpu_seconds: its own CPU time.
        children_seconds: the CPU time of the children that it has waited for; 0 on macOS.
        user_seconds: the part of both that was spent outside of the kernel; 0 on macOS.
    """

    parent: int
    session: int
    is_running: bool
    cpu_seconds: float
    children_seconds: float
    user_seconds: float = 0.0


def process_state(pid: int) -> ProcessState | None:
    """Return the state of a process; None if it has ended or may not be inspected."""
    if not IS_LINUX:
        import psutil  # noqa: PLC0415 - only macOS has it, so `preload` must not meet it

        try:
            process = psutil.Process(pid)
            times = process.cpu_times()
            return ProcessState(process.ppid(), os.getsid(pid), False, times.user + times.system, 0)
        except psutil.Error, OSError, ValueError:
            return None
    try:
        text = (_PROC / str(pid) / "stat").read_text(encoding="latin-1")
    except OSError:
        return None
    # The name, in parentheses, may contain anything; proc_pid_stat(5) lists the fields after it.
    fields = text.rpartition(")")[2].split()
    user, system, *children = (int(ticks) / os.sysconf("SC_CLK_TCK") for ticks in fields[11:15])
    parent, session, is_running = int(fields[1]), int(fields[3]), fields[0] in {"R", "D"}
    return ProcessState(
        parent, session, is_running, user + system, sum(children), user + children[0]
    )


def is_of_process(path: str, pid: int) -> bool:
    """Return whether a path is the folder in which Linux describes a process, or lies in it."""
    return IS_LINUX and f"{path}/".startswith(f"/proc/{pid}/")


def all_processes() -> dict[int, ProcessState]:
    """Return the states of all processes that may be inspected, by their IDs."""
    if IS_LINUX:
        pids = [int(folder.name) for folder in _PROC.glob("[0-9]*")]
    else:
        import psutil  # noqa: PLC0415 - only macOS has it, so `preload` must not meet it

        pids = psutil.pids()
    return {pid: state for pid in pids if (state := process_state(pid))}


def with_descendants(pids: Iterable[int]) -> dict[int, ProcessState]:
    """Return the states of processes and of all that they have started, parents first."""
    states = all_processes()
    family = [pid for pid in pids if pid in states]
    for member in family:
        family += (pid for pid, state in states.items() if state.parent == member)
    return {pid: states[pid] for pid in family}


def peak_memory(pid: int) -> int | None:
    """Return the largest resident memory of a process so far; None if it has ended, or on macOS."""
    with suppress(OSError):
        for line in (_PROC / str(pid) / "status").read_text(errors="replace").splitlines():
            if line.startswith("VmHWM:"):
                return 1024 * int(line.split()[1])
    return None


def sleep_detector(native_id: int) -> Callable[[], bool]:
    """Return a function that tells another thread whether a thread waits for an event.

    Linux reports the state of the thread. On macOS it counts as asleep if the process, apart from
    the caller, has used no CPU time since the last call.
    """
    state, used_before = f"/proc/self/task/{native_id}/stat", -math.inf

    def has_sleeping_state() -> bool:
        try:
            file: int = _ORIGINALS["open"](state, os.O_RDONLY)
        except OSError:
            return has_used_no_time()
        try:
            status: bytes = _ORIGINALS["read"](file, 1000)
            return status.rpartition(b") ")[2][:1] == b"S"
        finally:
            _ORIGINALS["close"](file)

    def has_used_no_time() -> bool:
        nonlocal used_before
        used: float = _ORIGINALS["process_time"]() - _ORIGINALS["thread_time"]()
        is_asleep, used_before = used - used_before < _ASLEEP_SECONDS, used
        return is_asleep

    return has_sleeping_state if IS_LINUX else has_used_no_time


def wait_for_end_of_thread(native_id: int) -> None:
    """Wait until Linux no longer counts a thread that is returning; macOS does not tell."""
    for _ in range(_YIELDS_MAX if IS_LINUX else 0):
        if not (_PROC / f"self/task/{native_id}").exists():
            return
        os.sched_yield()


@contextmanager
def forking() -> Iterator[None]:
    """Hide Python's warning about a fork beside threads, such as that of each worker of xdist.

    If warnings are errors, Python 3.15 would raise it after the fork, and so lose the child.
    """
    # Not `catch_warnings`, after which all warnings that are shown only once would come again.
    filters: Any = warnings.filters
    entry = ("ignore", re.compile("This process .* is multi-threaded"), DeprecationWarning, None, 0)
    filters.insert(0, entry)
    try:
        yield
    finally:
        filters.remove(entry)


def kill_on_input(descriptor: int, owner: int) -> None:
    """Kill a process (negative: a group) when a pipe or socket gets data or loses its peer.

    Linux sends SIGKILL itself. macOS can only send SIGIO, whose handler has to wait until a call
    into a C extension has returned.
    """
    fcntl.fcntl(descriptor, fcntl.F_SETOWN, owner)
    if sys.platform == "linux":
        fcntl.fcntl(descriptor, fcntl.F_SETSIG, signal.SIGKILL)
    else:
        signal.signal(signal.SIGIO, lambda *_: _ORIGINALS["kill"](owner, signal.SIGKILL))
    fcntl.fcntl(descriptor, fcntl.F_SETFL, fcntl.fcntl(descriptor, fcntl.F_GETFL) | os.O_ASYNC)


def signal_group(group: int, number: int) -> None:
    """Send a signal to a process group; no error if it has ended."""
    with suppress(ProcessLookupError, PermissionError):  # macOS gives the latter for zombies
        os.killpg(group, number)


def terminate_with_parent() -> None:
    """Let Linux send SIGTERM when the parent ends, even by SIGKILL; macOS has no way to do so."""
    if IS_LINUX:
        _libc().prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)


def adopt_orphans(whether: bool) -> None:
    """Become, or no longer be, the parent of orphaned grandchildren; on macOS, launchd is."""
    if IS_LINUX:
        _libc().prctl(_PR_SET_CHILD_SUBREAPER, int(whether), 0, 0, 0)


# -- files and sockets ----------------------------------------------------------------------------


def sync_data(descriptor: int) -> None:
    """Wait until the data of a file survive a power failure."""
    if sys.platform == "linux":
        os.fdatasync(descriptor)
    else:
        sync_file(descriptor)


def sync_file(descriptor: int) -> None:
    """Wait until a file or a directory survives a power failure, with all its metadata."""
    if sys.platform == "darwin":  # its fsync leaves the data in the cache of the drive
        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
        except OSError as error:
            if error.errno not in {errno.ENOTSUP, errno.ENOTTY, errno.EINVAL}:
                raise
            os.fsync(descriptor)  # a network file system has nothing stronger
    else:
        os.fsync(descriptor)


def extended_attributes(path: Path) -> dict[str, bytes]:
    """Return the extended attributes of a file on Linux; elsewhere none."""
    if sys.platform == "linux":
        return {key: os.getxattr(path, key) for key in os.listxattr(path)}
    else:  # noqa: RET505 - mypy would call the line unreachable for Linux
        return {}


def set_extended_attribute(path: str, key: str, value: bytes) -> None:
    """Set one of the `extended_attributes`."""
    if sys.platform == "linux":
        os.setxattr(path, key, value)


def takes_extended_attributes(descriptor: int) -> bool:
    """Return whether an extended attribute of Linux can be set on a file."""
    if sys.platform == "linux":
        with suppress(OSError):
            os.setxattr(descriptor, "user.kactors", b"")
            return True
    return False


@contextmanager
def unix_address(path: Path) -> Iterator[str]:
    """Yield a short address for a Unix socket whose path may be too long for addresses."""
    if IS_LINUX:
        folder = os.open(path.parent, O_PATH | os.O_DIRECTORY)
        try:
            yield f"/proc/self/fd/{folder}/{path.name}"
        finally:
            os.close(folder)
    else:
        with TemporaryDirectory(dir="/tmp") as short:  # TMPDIR may be too long itself
            link = Path(short, "folder")
            link.symlink_to(path.parent.resolve())
            yield str(link / path.name)


def peer_user(connected: socket.socket) -> int:
    """Return the user ID of the process at the other end of a Unix socket."""
    if IS_LINUX:
        return peer_credentials(connected)[1]
    return int(struct.unpack_from("II", connected.getsockopt(*_LOCAL_PEERCRED))[1])


def peer_credentials(connected: socket.socket) -> tuple[int, ...]:
    """Return the process, user and group IDs at the other end of a Unix socket (Linux)."""
    if sys.platform == "linux":
        layout = struct.Struct("iII")
        raw = connected.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, layout.size)
        return layout.unpack(raw)
    else:  # noqa: RET505 - mypy would call the line unreachable for Linux
        raise OSError(errno.ENOPROTOOPT, needs_linux("SO_PEERCRED"))


def limit_unacknowledged_time(connected: socket.socket, seconds: float) -> None:
    """Let Linux drop a TCP connection whose data stay unacknowledged; macOS keeps its default."""
    if sys.platform == "linux":
        milliseconds = max(1, round(min(1000 * seconds, 2**31 - 1)))
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, milliseconds)
