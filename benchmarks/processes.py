"""Real processes of a benchmark, with their ports and their temporary folder."""

import shutil
import socket
import subprocess
import tempfile
from pathlib import Path
from types import TracebackType
from typing import Self


def free_endpoints(count: int) -> list[str]:
    """Return loopback endpoints that nobody listens at."""
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    endpoints = [f"127.0.0.1:{sock.getsockname()[1]}" for sock in sockets]
    for bound in sockets:
        bound.close()
    return endpoints


class Cluster:
    """Processes over a directory that goes with them; a context manager."""

    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="kactors-bench-"))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def spawn(self, name: str, command: list[str]) -> None:
        """Start one process; what it says goes to a file."""
        with (self.directory / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log)  # noqa: S603 - ours
