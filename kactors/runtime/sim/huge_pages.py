"""Huge pages for the memory of simulations, on Linux 6.1 and later.

Each event of a world touches a few dozen objects that are scattered over the heap, and the
processor cannot keep the addresses of so many pages of 4 KiB. With pages of 2 MiB a cluster takes a
tenth less CPU time, even one of ten nodes. Python's allocator does not request them, and most
systems provide them only on request.

A forked process shares its pages with its parent, and each write to one splits it up again. So a
small copy converts its memory anew, which copies it; a large one does not.
"""

import os
from contextlib import suppress
from time import process_time  # noqa: TID251 - it decides about pages, which no run can see
from typing import Final

from kactors.system import platforms

LEAST_BYTES: Final = 64 << 20
"""A smaller process keeps its pages: it would gain less than the conversion costs."""

COPIED_BYTES_MAX: Final = 200 << 20
"""A larger process ends all conversions when it forks, because they would copy the shared pages."""

#: A copy that ends within so much CPU time would lose more by the conversion than it gains.
_COPY_SECONDS: Final = 1.5
_GROWTH_BYTES: Final = 8 << 20
_HUGE_PAGE_BYTES: Final = 2 << 20


class _HugePageState:
    #: The resident size from which pages are converted next; None if they never are.
    next_bytes: int | None = LEAST_BYTES if platforms.IS_LINUX else None


def use_huge_pages() -> None:
    """Convert the private memory of this process to huge pages, if it has grown enough.

    Where that is not possible, nothing happens.
    """
    if _HugePageState.next_bytes is None or process_time() < _COPY_SECONDS:
        return
    resident = platforms.resident_bytes()
    if resident >= _HugePageState.next_bytes:
        _HugePageState.next_bytes = resident + max(_GROWTH_BYTES, resident // 16)
        with suppress(OSError):
            _collapse(heap_ranges(platforms.memory_map()))


def keep_small_pages() -> None:
    """End conversions in this process and its copies, whose runs are too short to gain."""
    _HugePageState.next_bytes = None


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
    for addresses in ranges:
        platforms.back_with_huge_pages(addresses)


def _before_fork() -> None:
    """End conversions in a large process and its copies: they would copy the shared pages."""
    if _HugePageState.next_bytes is not None and platforms.resident_bytes() >= COPIED_BYTES_MAX:
        _HugePageState.next_bytes = None


def _in_copy() -> None:
    if _HugePageState.next_bytes is not None:
        _HugePageState.next_bytes = LEAST_BYTES


if platforms.IS_LINUX:
    os.register_at_fork(before=_before_fork, after_in_child=_in_copy)
