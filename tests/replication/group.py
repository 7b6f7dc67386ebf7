"""A group of replicas of a journal, whose results show whether each command was applied once."""

from collections.abc import Awaitable, Callable
from typing import Any

from kactors.actors import System, World
from kactors.faults import At, For, LoseDisk
from kactors.replication import Replica, ReplicaClient, ReplicaConfig, SnapshotPolicy

HOSTS = ("a", "b", "c")
FREQUENT_SNAPSHOTS = ReplicaConfig(snapshots=SnapshotPolicy(entries=8, catch_up_entries=2))


class Journal:
    """Appends each command to a list, and returns its position."""

    def __init__(self) -> None:
        self.lines: list[Any] = []

    def apply(self, command: Any) -> Any:
        self.lines.append(command)
        return len(self.lines) - 1

    def query(self, _: object) -> Any:
        return self.lines

    def snapshot(self) -> Any:
        return self.lines

    def restore(self, snapshot: Any) -> None:
        self.lines = snapshot


class Group:
    """Replicas on simulated hosts, and a client on the host ``client``."""

    def __init__(
        self,
        seed: int = 0,
        *,
        hosts: tuple[str, ...] = HOSTS,
        machine: type = Journal,
        config: ReplicaConfig = FREQUENT_SNAPSHOTS,
    ) -> None:
        self.world = World(seed)
        self.replicas: dict[str, Replica[Any]] = {}
        #: The state machines of hosts that do not run the common one.
        self.machines: dict[str, type] = {}
        self._hosts, self._machine, self._config = hosts, machine, config
        for host in hosts:
            self.deploy(host)
        self.world.add_host("client")
        self.client = self.new_client()

    def deploy(self, host: str, members: tuple[str, ...] | None = None) -> None:
        def replica() -> Replica[Any]:
            machine = self.machines.get(host, self._machine)
            self.replicas[host] = Replica(machine, members or self._hosts, self._config)
            return self.replicas[host]

        self.world.add_host(host).deploy(replica, "journal")

    def new_client(self, hosts: tuple[str, ...] = (), **options: Any) -> ReplicaClient:
        system = self.world.hosts["client"].system
        return ReplicaClient(system, "journal", hosts or self._hosts, **options)

    def call(self, method: Callable[..., Awaitable[Any]], *args: Any, **options: Any) -> Any:
        async def run(_: System) -> Any:
            return await method(*args, **options)

        return self.world.call("client", run)

    def apply(self, command: Any, **options: Any) -> Any:
        return self.call(self.client.apply, command, **options)

    def query(self, **options: Any) -> Any:
        return self.call(self.client.query, **options)

    def leader(self) -> str:
        return next(member.host for member in self.call(self.client.members) if member.leads)

    def voters(self) -> list[str]:
        return sorted(member.host for member in self.call(self.client.members) if member.votes)

    def restart(self, host: str) -> None:
        self.world.hosts[host].machine.restart()

    def lose_disk(self, host: str) -> None:
        self.world.inject(LoseDisk(host, start=At(0), end=For(0.001)))
        self.world.run_for(0.002)
