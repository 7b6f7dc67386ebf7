"""Readable traces and reports of system calls, with names from the C library's headers."""

import re
from functools import cache
from pathlib import Path
from struct import Struct
from typing import Final

from kactors.evidence.compare import TEXT
from kactors.system import platforms

#: Where distributions keep the numbers of system calls. Before Linux 6.11, arm64 had no table of
#: its own.
_HEADERS: Final = {
    "x86_64": ("x86_64-linux-gnu/asm/unistd_64.h", "asm/unistd_64.h"),
    "aarch64": ("aarch64-linux-gnu/asm/unistd_64.h", "asm/unistd_64.h", "asm-generic/unistd.h"),
}
_INCLUDE: Final = Path("/usr/include")
_LINE: Final = re.compile(r"#define __NR(?:3264)?_(\w+)\s+(\d+)")
_WAIT: Final = Struct("<qqqq")
_COMPUTING: Final = Struct("<qqq")
_RUNS: Final = 1
_STOPPED: Final = 2
_BLOCKS: Final = 2
_SPINS: Final = 3
COMPUTES: Final = 0
COMPUTES_FOR_EVER: Final = 1
NEVER_RESTS: Final = 4


@cache
def names_of_calls() -> dict[int, str]:
    """Return the names of this processor's system calls by number; none without the headers."""
    for name in _HEADERS.get(platforms.processor(), ()):
        if (header := _INCLUDE / name).is_file():
            # The generic table also has later lines for the same numbers on other processors.
            return {int(number): call for call, number in _LINE.findall(header.read_text())[::-1]}
    return {}


def name_of_call(number: int) -> str:
    """Return the name of a system call; its number if there are no headers."""
    return names_of_calls().get(number, f"system call {number}")


def as_lines(traced: bytes, up_ns: int) -> bytes:
    """Return traced system calls as lines with thread, time, name and arguments.

    The tracer writes numbers: the system call, the thread, nanoseconds, and arguments. The machine
    had been up for ``up_ns`` when the world began.
    """
    lines = []
    for line in traced.decode().splitlines():
        call, thread, at_ns, *arguments = line.split()
        seconds = (int(at_ns) - up_ns) / 1e9
        listed = ", ".join(f"0x{argument}" for argument in arguments)
        lines.append(f"thread {thread} at {seconds:.9f}: {name_of_call(int(call))}({listed})")
    return TEXT + "\n".join(lines).encode()


def as_waits(rows: bytes, up_ns: int) -> list[str]:
    """Describe what each thread waits for, from the rows of ``tell_waits`` in ``waits.c``."""
    lines = []
    for thread, call, since_ns, state in sorted(_WAIT.iter_unpack(rows)):
        since = _uptime_text(since_ns, up_ns)
        if state == _RUNS:
            lines.append(f"thread {thread} runs since {_last_call_text(call)} at {since}")
        elif state == _STOPPED:
            lines.append(f"thread {thread} is stopped by a signal")
        else:
            lines.append(f"thread {thread} waits in {name_of_call(call)} since {since}")
    return lines


def as_trouble(thread: int, trouble: int, about: bytes, up_ns: int) -> str:
    """Describe a thread that computes without system calls; see ``spins.c``."""
    call, since_ns, seconds = _COMPUTING.unpack(about)
    since = f"since {_last_call_text(call)} at {_uptime_text(since_ns, up_ns)}"
    if trouble == _SPINS:
        return f"thread {thread} has waited in a loop for {seconds} virtual seconds, {since}"
    if trouble == _BLOCKS:
        return f"thread {thread} has been blocked by the kernel for {seconds} real seconds, {since}"
    return f"thread {thread} has computed for {seconds} real seconds without a system call, {since}"


def _last_call_text(call: int) -> str:
    return "its start" if call < 0 else name_of_call(call)


def _uptime_text(ns: int, up_ns: int) -> str:
    return f"{max(0, ns - up_ns) / 1e9:.3f} s"
