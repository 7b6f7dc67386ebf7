"""The bounds of a program's share of the machine, and the warnings about limits that it meets."""

import os
from contextlib import suppress
from enum import IntEnum
from functools import cache
from pathlib import Path
from typing import Final

import attrs

from kactors.programs.native.compiler import NativeUnavailable

HOST_MEMORY_BYTES: Final = 8 << 30
"""The memory of a host that is no node, as ``/proc/meminfo`` shows it."""

KEPT_OUTPUT_BYTES: Final = 10 << 20
"""The end of a program's output that is kept; ``KEPT_OUTPUT`` in ``bounds.c``."""

_VARIABLE: Final = "KACTORS_MEMORY_SHARE"
_CGROUPS: Final = Path("/sys/fs/cgroup")


@attrs.frozen
class MachineShare:
    """The bytes of the real machine's memory that programs may take.

    Attributes:
        memory: for the processes of one program.
        files: for the files of all programs, which are kept in memory.
        reserve: a program that grows while the machine has less than this available is stopped.
    """

    memory: int
    files: int
    reserve: int


@cache
def machine_share() -> MachineShare:
    """Return the share of the machine, or of the control group that kactors runs in.

    Raises:
        NativeUnavailable: the variable that sets the share has no valid value.
    """
    sizes = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    with suppress(OSError):
        group = Path(Path("/proc/self/cgroup").read_text().rpartition("::/")[2].strip())
        for folder in (group, *group.parents):
            with suppress(OSError, ValueError):  # the latter for "max"
                sizes.append(int((_CGROUPS / folder / "memory.max").read_text()))
    total = min(sizes)
    size = max(1, int(total * _fraction()))
    return MachineShare(memory=size, files=size, reserve=min(total // 16, 1 << 30))


def _fraction() -> float:
    text = os.environ.get(_VARIABLE) or "0.25"
    with suppress(ValueError):
        if 0 < float(text) <= 1:
            return float(text)
    raise NativeUnavailable(
        f"{_VARIABLE} is {text!r}: give a fraction above 0 and up to 1, such as 0.5"
    )


class Limit(IntEnum):
    """A limit that the tracer reports; ``enum limit`` in ``supervisor.h``."""

    MEMORY_BOUND = 0
    FILE_BOUND = 1
    MACHINE_MEMORY = 2
    MAPPING_UNWATCHED = 3
    MAPPED_WRITE_UNREFUSED = 4
    MAPPED_READ = 5
    AIO_FAULT = 6


_SENTENCES: Final = {
    Limit.MACHINE_MEMORY: "kept growing while this machine was short of memory, and was killed or "
    "refused more files; what it would have done next was not tested, and the run may not repeat. "
    "Free some memory, or run fewer tests in parallel.",
    Limit.MAPPING_UNWATCHED: "mapped a file that kactors cannot read, so its writes to that file "
    "survive every power failure, which can hide a missing msync. Make the file readable, or "
    "configure the program not to use mmap.",
    Limit.MAPPED_WRITE_UNREFUSED: "wrote through a shared mapping to a disk or volume that was "
    "full, read-only or lost; the write succeeded, which hides the SIGBUS that Linux would send. "
    "To test these faults, configure the program not to use mmap.",
    Limit.MAPPED_READ: "had mapped a file while its disk had read errors or bit rot; reads through "
    "a mapping escape these faults, which can hide a SIGBUS or a missing checksum. "
    "To test these faults, configure the program not to use mmap.",
    Limit.AIO_FAULT: "used Linux AIO while its disk or volume was failing or full; AIO requests "
    "never fail here, which can hide bugs in the handling of their errors. "
    "To test these faults, configure the program not to use AIO.",
}


def describe_limit(limit: Limit, host_memory: int) -> str:
    """Return the warning about a limit, as a sentence without its subject.

    Args:
        limit: the limit that a program has met.
        host_memory: the bytes of memory that its host or node has.
    """
    share = machine_share()
    if limit == Limit.FILE_BOUND:
        return (
            f"was refused more files, or killed for mapping them, at the {_size(share.files)} of "
            f"this machine's memory that hold the files of all programs; what it would have done "
            f"with more space was not tested. To allow more, raise {_VARIABLE}."
        )
    if limit == Limit.MEMORY_BOUND and host_memory <= share.memory:
        return (
            f"was OOM-killed when it had taken all {_size(host_memory)} of its host's memory; the "
            "evictions and failures of other programs that would come first were not tested. "
            "Give the host more memory, or limit the memory of the program."
        )
    if limit == Limit.MEMORY_BOUND:
        return (
            f"was OOM-killed at {_size(share.memory)}, the most that a program may take of this "
            "machine's memory; what it would have done with more was not tested. To allow more, "
            f"raise {_VARIABLE}."
        )
    return _SENTENCES[limit]


def _size(size: int) -> str:
    return f"{size / (1 << 30):.1f} GiB" if size >= 1 << 30 else f"{size >> 20} MiB"
