"""``python cpu_time.py COMMAND...`` runs a command, and prints the CPU time of all its processes.

The usual figure leaves out processes for which nobody has waited, such as the server that forks the
workers of a hunt. So this program adopts all orphans of the command, which only Linux permits.
"""

import ctypes
import os
import subprocess
import sys
from contextlib import suppress
from typing import Final

_PR_SET_CHILD_SUBREAPER: Final = 36


def main(command: list[str]) -> int:
    """Run a command without its output; return its exit status."""
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    status = subprocess.call(command, stdout=subprocess.DEVNULL)  # noqa: S603 - the caller's own
    with suppress(ChildProcessError):
        while True:
            os.wait()
    times = os.times()
    print(times.children_user + times.children_system)
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
