"""Real processes of a benchmark, with their ports and their temporary folder."""

import shutil
import socket
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from types import TracebackType
from typing import Self


def free_endpoints(count: int, holder: ExitStack | None = None) -> list[str]:
    """Return loopback endpoints that nobody listens at, which ``holder`` keeps reserved."""
    sockets = [socket.socket() for _ in range(count)]
    for sock in sockets:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(("127.0.0.1", 0))
    endpoints = [f"127.0.0.1:{sock.getsockname()[1]}" for sock in sockets]
    for sock in sockets:
        # Linux lets a server listen at a port that we hold, but does not pick it for anybody else.
        if holder is not None and sys.platform == "linux":
            holder.enter_context(sock)
        else:
            sock.close()
    return endpoints


class Cluster:
    """Processes over a directory that goes with them; a context manager."""

    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="kactors-bench-"))
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.ports = ExitStack()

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
        self.ports.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    def spawn(self, name: str, command: list[str]) -> None:
        """Start one process; what it says goes to a file."""
        with (self.directory / f"{name}.log").open("ab") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log)  # noqa: S603 - ours
