"""Members as processes of their own, over TCP with TLS, to be killed, stopped and starved."""

import contextlib
import os
import resource
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Self

import trio  # noqa: TID251 - processes are live

from kactors.actors import RequestError
from kactors.etcd.client import EtcdClient
from kactors.etcd.client_errors import ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import EtcdError
from kactors.etcd.process import connect
from kactors.transport.ca import Authority
from kactors.transport.envelope import Address
from kactors.transport.tls import load_tls

HEARTBEAT_MS = 100
ELECTION_MS = 1000


def held_port() -> socket.socket:
    """Return a socket that keeps a loopback port for who asks for just that.

    It is bound and does not listen: nobody who asks for any port gets this one.
    """
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder


class Processes:
    """A cluster of ``kactors etcd`` processes; a context manager that ends them.

    Args:
        count: of members.
        options: of each of them.
        fronts: whether they serve clients of etcd as well, in the clear.

    Attributes:
        endpoints: ``{name: "address:port"}``, one more than there are members.
        fronts: likewise, for clients of etcd; empty if there are none.
        directory: certificates, data and logs.
    """

    def __init__(
        self, count: int = 3, *, options: tuple[str, ...] = (), fronts: bool = False
    ) -> None:
        names = [f"m{number}" for number in range(1, count + 2)]
        self._ports = [held_port() for _ in range(len(names) * (1 + fronts))]
        places = [f"127.0.0.1:{port.getsockname()[1]}" for port in self._ports]
        self.endpoints = dict(zip(names, places, strict=False))
        self.fronts = dict(zip(names, places[len(names) :], strict=False))
        self.names = names[:count]
        self._options = options
        self._temporary = tempfile.TemporaryDirectory(prefix="kactors-etcd-")
        self.directory = Path(self._temporary.name)
        self._running: dict[str, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        now = datetime.now(UTC)  # noqa: TID251 - live
        authority = Authority.create("test", now=now)
        for host in (*self.endpoints, "client-0"):
            authority.issue(host, now=now).save(self.certs)
        for name in self.names:
            self.start(name)
        return self

    def __exit__(self, *_: object) -> None:
        for process in self._running.values():
            with contextlib.suppress(ProcessLookupError):
                process.send_signal(signal.SIGCONT)
            process.kill()
            process.wait()
        for port in self._ports:
            port.close()
        self._temporary.cleanup()

    @property
    def certs(self) -> Path:
        """The directory of the certificates."""
        return self.directory / "certs"

    def cluster(self, *names: str) -> str:
        """Return members as the command line wants them."""
        return ",".join(f"{name}={self.endpoints[name]}" for name in names or self.names)

    def start(self, name: str, *, existing: bool = False) -> None:
        """Start a member's process."""
        names = self.names if name in self.names else [*self.names, name]
        command = [sys.executable, "-m", "kactors.cli.main", "etcd", "--name", name]
        command += ["--data-dir", str(self.directory / name), "--certs", str(self.certs)]
        command += ["--initial-cluster", self.cluster(*names), *self._options]
        command += ["--heartbeat-ms", str(HEARTBEAT_MS), "--election-ms", str(ELECTION_MS)]
        if existing:
            command += ["--initial-cluster-state", "existing"]
        if name in self.fronts:
            command += ["--listen-client-urls", f"http://{self.fronts[name]}"]

        with (self.directory / f"{name}.log").open("ab") as log:
            self._running[name] = subprocess.Popen(command, stderr=log)

    def fill_disk(self, name: str) -> None:
        """Let no file of a member grow beyond 8 KiB: its log would, what it says does not."""
        resource.prlimit(self._running[name].pid, resource.RLIMIT_FSIZE, (8192, 8192))

    def signal(self, name: str, number: signal.Signals) -> None:
        """Send a signal to a member's process."""
        os.kill(self._running[name].pid, number)

    def wait(self, name: str, seconds: float = 120) -> int:
        """Wait for a member's process to end; return its exit status."""
        return self._running[name].wait(seconds)

    def is_running(self, name: str) -> bool:
        """Tell whether a member's process has not ended."""
        return self._running[name].poll() is None

    def most_memory_mb(self, name: str) -> int:
        """Return how much memory a member's process has had at most."""
        status = Path(f"/proc/{self._running[name].pid}/status").read_text()
        peak = next(line for line in status.splitlines() if line.startswith("VmHWM"))
        return int(peak.split()[1]) // 1000

    def log(self, name: str) -> str:
        """Return what a member has told people."""
        return (self.directory / f"{name}.log").read_text()

    @asynccontextmanager
    async def client(self, *, timeout: float = 5.0) -> AsyncIterator[EtcdClient]:
        """Be a client; use it within trio."""
        tls = load_tls(self.certs, "client-0", now=datetime.now(UTC))  # noqa: TID251 - live
        endpoints = {name: self.endpoints[name] for name in self.names}
        async with connect(endpoints, host="client-0", tls=tls, timeout=timeout) as client:
            yield client

    async def until_all_serve(self, client: EtcdClient) -> None:
        """Wait until every member has applied a write, and so has started and knows the leader."""
        revision = 0
        with trio.fail_after(120):
            for name in self.names:
                while True:
                    with contextlib.suppress(
                        RequestError, EtcdError, OutcomeUnknown, ClusterUnavailable
                    ):
                        revision = revision or (await client.put(b"mark", b"")).header.revision
                        if (await client.status(Address(name, "etcd"))).header.revision >= revision:
                            break
                    await trio.sleep(0.02)

    async def leader(
        self, client: EtcdClient, *, among: list[str] | None = None, seconds: float = 120
    ) -> str:
        """Wait until a member says that it leads; return its name."""
        with trio.move_on_after(seconds):
            while True:
                for name in among or self.names:
                    try:
                        with trio.move_on_after(0.5):
                            status = await client.status(Address(name, "etcd"))
                            if status.leader == status.header.member_id:
                                return name
                    except RequestError, EtcdError:
                        pass
                await trio.sleep(0.02)
        logs = "\n".join(self.log(name) for name in self.names)
        raise AssertionError(f"nobody leads after {seconds} s; the members' logs:\n{logs}")
