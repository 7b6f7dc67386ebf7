"""Checks what the tracer needs from the kernel before a run, and names the setting for it."""

import ctypes
import errno
import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from kactors.programs.native.compiler import NativeUnavailable

DOCKER_PROFILE: Final = (
    "--security-opt seccomp=docker/seccomp.json (a file of kactors' repository) or "
    "--security-opt seccomp=unconfined"
)

_PIDFD_GETFD: Final = 438  # the same number on all processors
_PAGE_BYTES: Final = 4096
_PTRACE_CONT: Final = 7
_PR_SET_SECCOMP: Final = 22
_SECCOMP_MODE_FILTER: Final = 2
_QUERY_PERSONALITY: Final = 0xFFFF_FFFF
_ADDR_NO_RANDOMIZE: Final = 0x4_0000
_YAMA: Final = Path("/proc/sys/kernel/yama/ptrace_scope")
_CAP_SYS_PTRACE: Final = 19


def check_page_size() -> None:
    """Raise `NativeUnavailable` on a kernel with large pages, which some arm64 machines have."""
    if (size := os.sysconf("SC_PAGE_SIZE")) != _PAGE_BYTES:
        raise NativeUnavailable(
            "executables on simulated hosts need a kernel with pages of 4 KiB, and this one has "
            f"pages of {size // 1024} KiB. Boot your distribution's kernel for 4 KiB (kernel8.img "
            "on a Raspberry Pi), or use a virtual machine. Python programs run with any size"
        )


def check_system_calls() -> None:
    """Raise `NativeUnavailable` if a call of the tracer is refused; warn if runs cannot repeat."""
    libc = ctypes.CDLL(None, use_errno=True)
    if refusals := _refused_calls(libc):
        noun = "system call" if len(refusals) == 1 else "system calls"
        calls = f"the {noun} {', '.join(refusals)}"
        remedy = (
            "They need Linux 5.12 on a real processor: an emulator, such as that of Docker's "
            "--platform, or a sandbox such as gVisor does not have them"
            if errno.ENOSYS in refusals.values()
            else f"Run Docker with {DOCKER_PROFILE}; in Kubernetes, set the pod's seccompProfile"
        )
        raise NativeUnavailable(
            f"executables on simulated hosts need {calls}, which this system refuses. {remedy}. "
            "Python programs need none of this"
        )
    if not _can_fix_addresses(libc):
        sys.stderr.write(
            "kactors: runs of executables will not repeat here, because the system call "
            f"personality is refused, and so their addresses are random. Run Docker with "
            f"{DOCKER_PROFILE}.\n"
        )


def check_ptrace_scope(*, has_namespaces: bool) -> None:
    """Raise `NativeUnavailable` if the security module Yama keeps the tracer from its children.

    Args:
        has_namespaces: whether hosts have a user namespace, in which the tracer is privileged.
    """
    scope = 0
    with suppress(OSError):  # there is no Yama
        scope = int(_YAMA.read_text())
    if scope >= 3 or (scope == 2 and not has_namespaces and not _may_trace_any_process()):
        reboot = " in /etc/sysctl.conf, and reboot" if scope >= 3 else " with sysctl"
        raise NativeUnavailable(
            "executables on simulated hosts need ptrace, which kernel.yama.ptrace_scope="
            f"{scope} forbids: set it to 1{reboot}"
        )


def _refused_calls(libc: Any) -> dict[str, int]:
    """Return the errors of the calls that are refused, by name.

    Each call is made with arguments for which it does nothing, and fails in a known way.
    """
    zero = ctypes.c_long(0)
    nothing = (os.getpid(), None, zero, None, zero, zero)
    probes = (
        ("ptrace", libc.ptrace, (_PTRACE_CONT, 0, None, None), errno.ESRCH),
        ("pidfd_getfd", libc.syscall, (_PIDFD_GETFD, -1, 0, 0), errno.EBADF),
        ("process_vm_readv", libc.process_vm_readv, nothing, 0),
        ("process_vm_writev", libc.process_vm_writev, nothing, 0),
        ("seccomp", libc.prctl, (_PR_SET_SECCOMP, _SECCOMP_MODE_FILTER, None), errno.EFAULT),
    )
    return {
        name: ctypes.get_errno()
        for name, function, arguments, expected in probes
        if function(*arguments) < 0 and ctypes.get_errno() != expected
    }


def _can_fix_addresses(libc: Any) -> bool:
    """Return whether the randomization of addresses can be turned off."""
    before = libc.personality(ctypes.c_ulong(_QUERY_PERSONALITY))
    if before < 0 or libc.personality(ctypes.c_ulong(_ADDR_NO_RANDOMIZE)) < 0:
        return False
    libc.personality(ctypes.c_ulong(before))
    return True


def _may_trace_any_process() -> bool:
    capabilities = Path("/proc/self/status").read_text(errors="replace").partition("CapEff:")[2]
    return bool(int(capabilities.split()[0], 16) >> _CAP_SYS_PTRACE & 1)
