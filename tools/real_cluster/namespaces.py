"""Starts a module as the first process of new namespaces, in which real programs may run.

Nothing there has a route out, and all processes end with the first one.
"""

import os
import sys
from pathlib import Path
from typing import Final

_UNSHARE: Final = (
    *("unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--mount-proc"),
    *("--propagation", "private", "--fork", "--kill-child"),
)


def _network() -> str:
    return str(Path("/proc/self/ns/net").readlink())


def isolated_command(module: str, *arguments: object) -> list[str]:
    """Return the command line for a module that reads its arguments with `isolated_arguments`."""
    return [*_UNSHARE, sys.executable, "-m", module, _network(), *map(str, arguments)]


def isolated_arguments() -> list[str]:
    """Return the arguments of `isolated_command`; exit if the process was started otherwise."""
    if os.getpid() != 1 or sys.argv[1] == _network():
        raise SystemExit("a real cluster must have namespaces of its own")
    return sys.argv[2:]
