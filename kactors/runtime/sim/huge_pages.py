"""Huge pages for the memory of large simulations, on Linux 6.1 and later.

Each event of a large world touches a few dozen objects that are scattered over gigabytes, and the
processor cannot keep the addresses of so many pages of 4 KiB. With pages of 2 MiB a cluster of 400
nodes takes a tenth less CPU time. Python's allocator does not request them, and most systems
provide them only on request.
"""

import os
import sys
from contextlib import suppress
from pathlib import Path
from typing import Final

LEAST_BYTES: Final = 160 << 20
"""A smaller process keeps its pages: it would gain less than the conversion costs."""

_GROWTH_BYTES: Final = 32 << 20
_HUGE_PAGE_BYTES: Final = 2 << 20
_MADV_COLLAPSE: Final = 25


class _HugePageState:
    #: The resident size from which pages are converted next; None if they never are.
    next_bytes: int | None = LEAST_BYTES if sys.platform == "linux" else None


def use_huge_pages() -> None:
    """Convert the private memory of this process to huge pages, if it has grown enough.

    Where that is not possible, nothing happens.
    """
    if _HugePageState.next_bytes is None:
        return
    resident = _resident_bytes()
    if resident >= _HugePageState.next_bytes:
        _HugePageState.next_bytes = resident + max(_GROWTH_BYTES, resident // 16)
        with suppress(OSError):
            _collapse(heap_ranges(Path("/proc/self/maps").read_text(errors="replace")))


def _resident_bytes() -> int:
    try:
        pages = Path("/proc/self/statm").read_bytes().split()[1]
    except OSError:
        return 0
    return int(pages) * os.sysconf("SC_PAGESIZE")


def heap_ranges(maps: str) -> list[range]:
    """Return the addresses of the large private ranges without a file in ``/proc/self/maps``."""
    ranges = []
    for line in maps.splitlines():
        addresses, permissions, _, _, _, *name = line.split()
        begin, end = (int(address, 16) for address in addresses.split("-"))
        if permissions == "rw-p" and name in ([], ["[heap]"]) and end - begin >= _HUGE_PAGE_BYTES:
            ranges.append(range(begin, end))
    return ranges


def _collapse(ranges: list[range]) -> None:
    """Ask the kernel to back address ranges with huge pages."""
    import ctypes  # few runs get here

    madvise = ctypes.CDLL(None).madvise
    madvise.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
    for addresses in ranges:
        madvise(addresses.start, len(addresses), _MADV_COLLAPSE)  # if it fails, the pages stay


def _before_fork() -> None:
    """End conversions in a large process and its copies: they would copy the shared pages."""
    if _HugePageState.next_bytes is not None and _resident_bytes() >= LEAST_BYTES:
        _HugePageState.next_bytes = None


if sys.platform == "linux":
    os.register_at_fork(before=_before_fork)
