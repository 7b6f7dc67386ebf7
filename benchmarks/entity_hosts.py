"""Live hosts of entities in processes of their own, for the benchmarks and the tests of entities.

``python -m benchmarks.entity_hosts NAME DIRECTORY`` is one host. Instead of entities it has a bare
`Replica` of counters, or a plain actor, if the settings in the directory ask for it.
"""

import asyncio
import json
import logging
import os
import shutil
import signal
import subprocess
import sys
import time  # noqa: TID251 - waits for a real server
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

from benchmarks.processes import Cluster, free_endpoints
from kactors.actors import Actor, LiveWorld, Request, System, message, serves
from kactors.entities import Entity, PostgresStore, deploy_entities
from kactors.replication import LiveDisk, Replica
from kactors.transport import TcpTransport

MEMBERS: Final = ("a", "b", "c")
HOSTS: Final = (*MEMBERS, "d")


@message("benchmarks.entities.add")
class Add(Request[int]):
    """Adds to a counter; the answer is its new value."""

    amount: int


class Counter(Entity[int]):
    """A number."""

    @serves
    def add(self, request: Add) -> int:
        """Add an amount."""
        self.state += request.amount
        return self.state


class PlainCounter(Actor):
    """A number that is not stored."""

    total = 0

    @serves
    def add(self, request: Add) -> int:
        """Add an amount."""
        self.total += request.amount
        return self.total


class Counters:
    """The same numbers as one state machine; a command is an id."""

    def __init__(self) -> None:
        self.counts: dict[str, int] = {}

    def apply(self, counter: str) -> int:
        """Add one."""
        count = self.counts[counter] = self.counts.get(counter, 0) + 1
        return count

    def snapshot(self) -> dict[str, int]:
        """Return all numbers."""
        return self.counts

    def restore(self, counts: dict[str, int]) -> None:
        """Take all numbers."""
        self.counts = counts


class Postgres(Cluster):
    """A new PostgreSQL server on loopback, with its default settings."""

    @staticmethod
    def programs() -> Path | None:
        """Return the folder of the server's programs, if it is installed."""
        initdb = shutil.which("initdb") or max(
            Path("/usr/lib").glob("postgresql/*/bin/initdb"), default=None
        )
        return Path(initdb).resolve().parent if initdb else None

    def __init__(self) -> None:
        super().__init__()
        [self._endpoint] = free_endpoints(1, self.ports)
        self.dsn = f"postgresql://postgres@{self._endpoint}/postgres"
        self._user = 65534 if os.geteuid() == 0 else None  # the server refuses to run as root
        if self._user:
            os.chown(self.directory, self._user, -1)
        self._run("initdb", "-D", "data", "-U", "postgres", "--no-sync").wait()
        self.start()

    def start(self) -> None:
        """Start the server, and wait until it accepts connections."""
        host, port = self._endpoint.split(":")
        server = self._run("postgres", "-D", "data", "-h", host, "-p", port, "-k", "")
        self.processes["postgres"] = server
        while self._run("pg_isready", "-h", host, "-p", port, "-U", "postgres").wait():
            assert server.poll() is None, (self.directory / "log").read_text()
            time.sleep(0.05)

    def crash(self) -> None:
        """End all processes of the server without a checkpoint."""
        server = self.processes.pop("postgres")
        server.send_signal(signal.SIGQUIT)
        server.wait()

    def __exit__(self, *error: Any) -> None:
        if self.processes:
            self.crash()  # SIGKILL would leave its children
        super().__exit__(*error)

    def _run(self, program: str, *arguments: str) -> subprocess.Popen[bytes]:
        command = [f"{self.programs()}/{program}", *arguments]
        with (self.directory / "log").open("ab") as log:
            return subprocess.Popen(  # noqa: S603 - the server's own programs
                command, cwd=self.directory, user=self._user, stdout=log, stderr=log
            )


class EntityHosts(Cluster):
    """The three members of the Raft group as processes; `start` adds the fourth host.

    Args:
        dsn: the PostgreSQL server; without it, the store is the built-in one.
        bare: whether the hosts have a replica of `Counters` instead of entities.
        plain: whether there is only the first host, with a `PlainCounter`.
    """

    def __init__(self, dsn: str | None = None, *, bare: bool = False, plain: bool = False) -> None:
        super().__init__()
        self._endpoints = dict(zip(HOSTS, free_endpoints(len(HOSTS), self.ports), strict=True))
        settings = {"endpoints": self._endpoints, "dsn": dsn, "bare": bare, "plain": plain}
        (self.directory / "settings.json").write_text(json.dumps(settings))
        for name in MEMBERS[:1] if plain else MEMBERS:
            self.start(name)

    def start(self, name: str) -> None:
        """Start a host, over what its disk has kept."""
        self.spawn(name, [sys.executable, "-m", __spec__.name, name, str(self.directory)])

    async def wait_for_start(self, name: str) -> None:
        """Wait until a host handles SIGTERM, or has ended."""
        process = self.processes[name]
        sign = self.directory / f"{process.pid}.started"
        while process.poll() is None and not sign.exists():
            await asyncio.sleep(0.05)

    @asynccontextmanager
    async def client(self) -> AsyncIterator[System]:
        """Run a host in this process, which at first knows only the members."""
        async with LiveWorld() as world:
            yield world.add_host("client", partial(_transport, "client", self._endpoints)).system


def _transport(name: str, endpoints: dict[str, str], incarnation: int) -> TcpTransport:
    peers = {member: endpoints[member] for member in MEMBERS}
    listen = endpoints.get(name)
    return TcpTransport(host=name, incarnation=incarnation, listen=listen, peers=peers, tls=None)


async def serve(name: str, directory: Path) -> None:
    """Be a host until SIGTERM."""
    settings = json.loads((directory / "settings.json").read_text())
    async with LiveWorld() as world:
        transport = partial(_transport, name, settings["endpoints"])
        host = world.add_host(name, transport, disk=LiveDisk(directory / name))
        if settings["bare"]:
            host.deploy(partial(Replica, Counters, MEMBERS), "counters")
        elif settings["plain"]:
            host.deploy(PlainCounter, "counter")
        else:
            store = partial(PostgresStore, settings["dsn"]) if settings["dsn"] else None
            deploy_entities(host, [Counter], MEMBERS, store=store)
        asyncio.get_running_loop().call_soon((directory / f"{os.getpid()}.started").touch)
        await world.wait_for_signal()


if __name__ == "__main__":
    logging.basicConfig(level=os.environ.get("LOG_LEVEL", "WARNING"))
    asyncio.run(serve(sys.argv[1], Path(sys.argv[2])))
