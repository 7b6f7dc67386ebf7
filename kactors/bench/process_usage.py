"""The CPU time and the memory of other processes, as Linux reports them in ``/proc``."""

import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Final

_PROC: Final = Path("/proc")
#: Positions in a file ``stat`` after the command's name: the parent, and the user and system times
#: of the process and of the children that it has waited for.
_PARENT: Final = 1
_TIMES: Final = slice(11, 15)


def _stat_fields(pid: int) -> list[str]:
    """Return the fields of a process's ``stat``; none if it has ended."""
    with suppress(OSError):
        return (_PROC / str(pid) / "stat").read_text(errors="replace").rpartition(")")[2].split()
    return []


def is_running(pid: int) -> bool:
    """Return whether the times of a process can be read."""
    return bool(_stat_fields(pid))


def with_descendants(pids: Iterable[int]) -> set[int]:
    """Return processes with all their children, and the children of those."""
    parents = {
        int(folder.name): int(fields[_PARENT])
        for folder in _PROC.glob("[0-9]*")
        if (fields := _stat_fields(int(folder.name)))
    }
    family = set(pids)
    while children := {pid for pid, parent in parents.items() if parent in family} - family:
        family |= children
    return family


def cpu_seconds(pids: Iterable[int]) -> float:
    """Return the CPU time that processes have used so far."""
    ticks = sum(int(text) for pid in pids for text in _stat_fields(pid)[_TIMES])
    return ticks / os.sysconf("SC_CLK_TCK")


def peak_memory(pids: Iterable[int]) -> int | None:
    """Return the largest resident memory that one of the processes has had, in bytes."""
    peaks = []
    for pid in pids:
        with suppress(OSError):
            lines = (_PROC / str(pid) / "status").read_text(errors="replace").splitlines()
            peaks += [1024 * int(line.split()[1]) for line in lines if line.startswith("VmHWM:")]
    return max(peaks, default=None)
