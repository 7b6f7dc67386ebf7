"""Members as processes that serve clients of etcd, in the clear."""

import shutil
import subprocess
import sys
import tempfile
import time  # noqa: TID251 - processes are live
from pathlib import Path
from typing import Self

from tests.etcd.processes import held_port


class ServingMembers:
    """A cluster of ``kactors etcd`` processes with fronts; a context manager.

    Attributes:
        clients: ``address:port`` for clients of etcd, by member; also of one named ``joining``.
        members: ``address:port`` for other members.
        directory: data and logs.
    """

    def __init__(self, count: int = 1, *options: str, scheme: str = "http") -> None:
        self._scheme = scheme
        self.names = [f"m{number}" for number in range(1, count + 1)]
        names = [*self.names, "joining"]
        self._ports = [held_port() for _ in range(2 * len(names))]
        places = [f"127.0.0.1:{port.getsockname()[1]}" for port in self._ports]
        self.clients = dict(zip(names, places, strict=False))
        self.members = dict(zip(names, places[len(names) :], strict=False))
        self._options = options
        self.directory = Path(tempfile.mkdtemp(prefix="kactors-front-"))
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        for name in self.names:
            self.start(name)
        return self

    def __exit__(self, *_: object) -> None:
        for process in self._running.values():
            process.kill()
            process.wait()
        for port in self._ports:
            port.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    def start(self, name: str) -> None:
        """Start a member over what its directory holds."""
        names = self.names if name in self.names else [*self.names, name]
        cluster = ",".join([f"{name}={self.members[name]}" for name in names])
        command = [sys.executable, "-m", "kactors.cli.main", "etcd", "--insecure", "--name", name]
        command += ["--data-dir", str(self.directory / name), "--initial-cluster", cluster]
        command += [
            "--listen-client-urls",
            f"{self._scheme}://{self.clients[name]}",
            *self._options,
        ]
        if name not in self.names:
            command += ["--initial-cluster-state", "existing"]
        with (self.directory / f"{name}.log").open("ab") as log:
            self._running[name] = subprocess.Popen(command, stderr=log)

    def kill(self, name: str) -> None:
        """End a member's process as a failure of power would."""
        self._running[name].kill()
        self._running[name].wait()

    def log(self, name: str) -> str:
        """Return what a member has told people."""
        return (self.directory / f"{name}.log").read_text()

    def wait_until_led(self, seconds: float = 60.0) -> None:
        """Wait until a member leads."""
        end = time.monotonic() + seconds
        while not any("leader in term" in self.log(name) for name in self.names):
            assert time.monotonic() < end, [self.log(name) for name in self.names]
            time.sleep(0.1)
