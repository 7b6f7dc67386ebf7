"""Huge pages are requested for the heap of a large process, and for nothing else."""

import subprocess
import sys

import pytest

from kactors.runtime.sim.huge_pages import heap_ranges

MAPS = """\
00400000-00800000 rw-p 00000000 fe:00 1234   /usr/lib/a library.so
01000000-01800000 rw-p 00000000 00:00 0      [heap]
02000000-02001000 rw-p 00000000 00:00 0
03000000-03400000 rw-p 00000000 00:00 0
04000000-04400000 rw-s 00000000 00:01 7
05000000-05400000 ---p 00000000 00:00 0
06000000-06800000 rw-p 00000000 00:00 0      [stack]
"""

PROGRAM = """
import os
from kactors.runtime.sim import huge_pages

def in_copy():
    if not os.fork():
        huge_pages.use_huge_pages()
        os._exit(0)
    os.wait()

huge_pages._collapse = lambda ranges: print("converted", end=" ", flush=True)
huge_pages._COPY_SECONDS = 0
huge_pages.use_huge_pages()
print("small", end=" ")
memory = [b"x" * huge_pages.LEAST_BYTES]
huge_pages.use_huge_pages()
huge_pages.use_huge_pages()
print("copy", end=" ", flush=True)
in_copy()
print("large", end=" ", flush=True)
memory.append(b"y" * huge_pages.COPIED_BYTES_MAX)
in_copy()
huge_pages.use_huge_pages()
"""


def test_only_large_private_ranges_without_a_file_are_converted() -> None:
    assert heap_ranges(MAPS) == [range(0x1000000, 0x1800000), range(0x3000000, 0x3400000)]


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has them")
def test_pages_are_converted_after_growth_and_in_small_copies_but_not_after_a_large_fork() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, check=True)

    assert done.stdout.split() == [b"small", b"converted", b"copy", b"converted", b"large"]
