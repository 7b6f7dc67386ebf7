# ruff: noqa: INP001 - Python finds this module on PYTHONPATH
"""Makes Linux look like macOS on Apple silicon to kactors, in a process and all its children.

    PYTHONPATH=tests/imitations/macos kactors hunt ipv6-alone --runs 2

Libraries still see Linux, because trio and asyncio cannot get a kqueue here. Not imitated: kqueue,
the numbers of errors and signals, the C library's mathematics, and the limits of fork after a use
of Apple's frameworks. `mypy --platform darwin` finds the names that are missing from `MISSING`.
"""

import errno
import fcntl
import importlib
import multiprocessing
import multiprocessing.util
import os
import platform
import re
import resource
import socket
import struct
import sys

MISSING = {
    "fcntl": r"F_[GS]ET(SIG|PIPE_SZ)|F_\w*SEAL\w*|FICLONE\w*|F_NOTIFY",
    "mmap": r"MADV_(NO)?HUGEPAGE|MADV_DONTFORK|MAP_POPULATE",
    "os": r"(CLONE|EFD|MFD|RWF|SPLICE|TFD)_\w+|O_(DIRECT|NOATIME|PATH|TMPFILE)|ST_NO(DEV|EXEC)"
    r"|(eventfd|timerfd|posix_fa|sched_[gs]eta)\w*|\w+xattr|[gs]etres[gu]id|copy_file_range"
    r"|fdatasync|getrandom|memfd_create|pidfd_open|pipe2|setns|splice|unshare",
    "resource": r"prlimit|RUSAGE_THREAD",
    "select": r"epoll|EPOLL\w+|POLLRDHUP",
    "signal": r"SIG(CLD|POLL|PWR|RTMAX|RTMIN|STKFLT)|pidfd_send_signal|sigtimedwait|sigwaitinfo",
    "socket": r"AF_(NETLINK|PACKET)|NETLINK_\w+|MSG_(MORE|ERRQUEUE)|SOCK_(CLOEXEC|NONBLOCK)"
    r"|SO_(DOMAIN|MARK|PEERCRED|PROTOCOL)|TCP_(CORK|INFO|KEEPIDLE|QUICKACK|USER_TIMEOUT)",
    "time": r"CLOCK_(BOOTTIME|TAI)|pthread_getcpuclockid",
}
MISSING_IN_LIBC = {"personality", "prctl", "sched_getcpu", "setns", "unshare"}
F_FULLFSYNC = 51
LOCAL_PEERCRED = (0, 1)

real_fcntl, real_killpg, real_peercred = fcntl.fcntl, os.killpg, socket.SO_PEERCRED


def caller_is_kactors():
    """Return whether the nearest caller outside of the standard library is kactors."""
    frame = sys._getframe(2)
    while frame:
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        if package == "importlib":  # a library that is being imported asks for itself
            return False
        if package not in sys.stdlib_module_names:
            return package == "kactors"
        frame = frame.f_back
    return False


def hide(module, names, replacement=None):
    """Hide attributes of a module from the code of kactors, or show a replacement."""
    hidden = {name: vars(module).pop(name) for name in names}

    def look_up(name):
        is_kactors = str(sys._getframe(1).f_globals.get("__name__")).startswith("kactors")
        if name in hidden and (replacement or not is_kactors):
            return replacement if is_kactors else hidden[name]
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    module.__getattr__ = look_up


def refuse(event, arguments):
    """Fail as macOS would for the files, functions and addresses that it lacks."""
    if event in {"open", "os.scandir", "os.listdir"}:
        if str(arguments[0]).startswith(("/proc", "/sys/", "/dev/shm")) and caller_is_kactors():
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), arguments[0])
    elif event == "ctypes.dlsym" and arguments[1] in MISSING_IN_LIBC:
        raise AttributeError(f"dlsym(RTLD_DEFAULT, {arguments[1]}): symbol not found")
    elif event in {"socket.bind", "socket.connect"}:
        address = arguments[1]
        if isinstance(address, tuple):
            if str(address[0]).startswith("127.") and address[0] != "127.0.0.1":
                raise OSError(errno.EADDRNOTAVAIL, "Can't assign requested address")
        elif os.fsencode(address).startswith((b"\0", b"/proc")):
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
        elif len(os.fsencode(address)) > 103:
            raise OSError("AF_UNIX path too long")


def fcntl_with_full_sync(file, command, *arguments):
    return os.fsync(file) if command == F_FULLFSYNC else real_fcntl(file, command, *arguments)


def getsockopt_with_xucred(self, *arguments):
    real = super(socket.socket, self).getsockopt
    if self.family != socket.AF_UNIX or arguments[:2] != LOCAL_PEERCRED:
        return real(*arguments)
    _, user, group = struct.unpack("iII", real(socket.SOL_SOCKET, real_peercred, 12))
    return struct.pack("IIh16I", 0, user, 1, group, *[0] * 15)


def killpg_refusing_ended_groups(group, number):
    """Give EPERM for a group that has ended, as macOS does while it still has zombies."""
    try:
        real_killpg(group, number)
    except ProcessLookupError:
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM)) from None


def answer_to_kactors(real, answer):
    return lambda: answer if caller_is_kactors() else real()


for module_name, pattern in MISSING.items():
    imported = importlib.import_module(module_name)
    hide(imported, [name for name in vars(imported) if re.fullmatch(pattern, name)])
hide(sys, ["platform"], "darwin")
platform.machine = answer_to_kactors(platform.machine, "arm64")
platform.system = answer_to_kactors(platform.system, "Darwin")
fcntl.F_FULLFSYNC, fcntl.fcntl = F_FULLFSYNC, fcntl_with_full_sync
os.killpg = killpg_refusing_ended_groups
socket.socket.getsockopt = getsockopt_with_xucred
multiprocessing.util.abstract_sockets_supported = False
multiprocessing.set_start_method("spawn")
resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
sys.addaudithook(refuse)
