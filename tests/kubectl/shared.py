"""One cluster for all tests of a run, in however many processes they run."""

import fcntl
import json
import os
import signal
import subprocess
import sys
import time  # noqa: TID251 - processes are live
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.kubectl.programs import PATIENCE


@contextmanager
def _locked(folder: Path) -> Iterator[Path]:
    """Be alone with the file that counts who uses the cluster."""
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield folder / "users"


@contextmanager
def shared_cluster(folder: Path, *options: str) -> Iterator[Path]:
    """Yield the directory of a cluster that is up; whoever comes first starts it, the last ends it.

    Args:
        folder: the same for all who share.
        options: of ``kactors up``.
    """
    folder.mkdir(parents=True, exist_ok=True)
    data = folder / "data"
    with _locked(folder) as users:
        count = int(users.read_text()) if users.exists() else 0
        if count == 0:
            _start(folder, data, options)
        users.write_text(str(count + 1))
    try:
        yield data
    finally:
        with _locked(folder) as users:
            count = int(users.read_text()) - 1
            users.write_text(str(count))
            if count == 0:
                _stop(folder)


def _start(folder: Path, data: Path, options: tuple[str, ...]) -> None:
    command = [sys.executable, "-m", "kactors.cli.main", "up", "--json", "--data", str(data)]
    log = folder / "log"
    with log.open("wb") as file:
        process = subprocess.Popen([*command, *options], stdout=file, stderr=file)
    (folder / "pid").write_text(str(process.pid))
    until = time.monotonic() + PATIENCE
    while '"event": "ready"' not in (said := log.read_text()):
        slow = time.monotonic() > until or process.poll() is not None
        assert not slow, f"the cluster does not come up: {said}"
        time.sleep(0.1)
    process.returncode = 0  # another process may be the one that ends it
    assert json.loads(said.splitlines()[0])["event"] == "reachable"


def _stop(folder: Path) -> None:
    pid = int((folder / "pid").read_text())
    os.kill(pid, signal.SIGINT)
    until = time.monotonic() + PATIENCE
    while _runs(pid) and time.monotonic() < until:
        time.sleep(0.1)


def _runs(pid: int) -> bool:
    """Tell whether a process has not ended; a child of another worker may be a zombie."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except FileNotFoundError, ProcessLookupError:
        return False
    return stat.rpartition(")")[2].split()[0] != "Z"
