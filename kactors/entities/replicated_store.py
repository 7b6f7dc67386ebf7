"""The state machine of the entities' Raft group: the list of hosts, and the built-in store.

The group has no clock. A host that sends its second heartbeat in a *round* begins the next one, and
a host that has missed `_MISSED_ROUNDS` is removed. So nobody is removed while the group is down.
"""

from collections.abc import Iterable, Iterator, Sequence
from heapq import merge
from itertools import islice
from typing import Any, Final

from sortedcontainers import SortedList

from kactors.actors.request import Request
from kactors.entities.messages import Member, View
from kactors.entities.placement import shard_of
from kactors.entities.record import FORMAT
from kactors.entities.store import Row
from kactors.errors import KactorsError
from kactors.replication.client import ReplicaClient
from kactors.replication.errors import SnapshotMalformed
from kactors.wire import message, remote_error

_MISSED_ROUNDS: Final = 2
#: The rows of one command or result, unless a single one is larger.
_BATCH_BYTES_MAX: Final = 512 << 10
_ROW_OVERHEAD_BYTES: Final = 32


@remote_error("entities.other-store")
class OtherStore(KactorsError):
    """A host would keep entities in another store than the one that has their states."""

    wanted: str
    used: str

    def __str__(self) -> str:
        return (
            f"this host is set to keep entities in {self.wanted}, but they are in {self.used}: "
            "give all hosts the same store"
        )


@message("entities.heartbeat")
class Heartbeat(Request[View]):
    """Adds a host to the view, or keeps it there; ``store`` is the name of its store."""

    member: Member
    store: str


@message("entities.leave")
class Leave(Request[None]):
    """Removes a host from the view."""

    member: Member


@message("entities.save")
class Save(Request[list[bool]]):
    """The command for `ReplicatedStore.save`, with the columns of the rows, which is faster."""

    keys: tuple[str, ...]
    versions: tuple[int, ...]
    data: tuple[bytes, ...]
    due_ms: tuple[int | None, ...]


@message("entities.get_view")
class GetView(Request[View]):
    """Asks for the present view."""


@message("entities.load")
class Load(Request[list[Any]]):
    """Asks for the version and the data of rows."""

    keys: list[str]


@message("entities.get_versions")
class GetVersions(Request[list[int]]):
    """The query for `ReplicatedStore.versions`."""

    keys: list[str]


@message("entities.get_due")
class GetDue(Request[list[str]]):
    """The query for `ReplicatedStore.due`."""

    shards: list[str]
    now_ms: int
    limit: int


class EntityTables:
    """The replicated state; see `kactors.replication.StateMachine`."""

    def __init__(self) -> None:
        self.store = ""
        self.epoch = self.round = 0
        self.members: dict[str, Member] = {}
        self.heard: dict[str, int] = {}
        # A dictionary for each column: msgpack packs these without Python, and the garbage
        # collector does not visit them.
        self.versions: dict[str, int] = {}
        self.data: dict[str, bytes] = {}
        self.due: dict[str, int] = {}
        self._due_by_shard: dict[str, SortedList[tuple[int, str]]] = {}

    def apply(self, command: Save | Heartbeat | Leave) -> object:
        """Write rows, or change the hosts."""
        if isinstance(command, Save):
            return [*map(self._save, command.keys, command.versions, command.data, command.due_ms)]
        if isinstance(command, Heartbeat):
            self._hear(command)
            return self._view()
        if self.members.get(command.member.host) == command.member:
            self._remove(command.member.host)
        return None

    def query(self, query: Load | GetVersions | GetDue | GetView) -> object:
        """Read rows or the view."""
        if isinstance(query, Load):
            rows = (Row(k, self.versions.get(k, 0), self.data.get(k, b"")) for k in query.keys)
            return [[row.version, row.data] for row in _fitting(rows)]
        if isinstance(query, GetVersions):
            return [self.versions.get(key, 0) for key in query.keys]
        if isinstance(query, GetDue):
            shards = filter(None, map(self._due_by_shard.get, query.shards))
            due = merge(*(shard.irange(maximum=(query.now_ms + 1, "")) for shard in shards))
            return [key for _, key in islice(due, query.limit)]
        return self._view()

    def snapshot(self) -> list[Any]:
        """Return the state, with the version of its format."""
        hosts = [self.store, self.epoch, self.round, self.members, self.heard]
        return [FORMAT, hosts, self.versions, self.data, self.due]

    def restore(self, snapshot: list[Any]) -> None:
        """Take the state of a snapshot."""
        if snapshot[0] != FORMAT:
            raise SnapshotMalformed(f"the entities are in format {snapshot[0]}: upgrade kactors")
        _, hosts, self.versions, self.data, due = snapshot
        self.store, self.epoch, self.round, self.members, self.heard = hosts
        for key, due_ms in due.items():
            self._set_due(key, due_ms)

    def _save(self, key: str, version: int, data: bytes, due_ms: int | None) -> bool:
        if version != self.versions.get(key, 0) + 1:
            return False
        self.versions[key], self.data[key] = version, data
        if due_ms != self.due.get(key):
            self._set_due(key, due_ms)
        return True

    def _set_due(self, key: str, due_ms: int | None) -> None:
        if (shard := self._due_by_shard.get(shard_of(key))) is None:
            shard = self._due_by_shard[shard_of(key)] = SortedList()
        if key in self.due:
            shard.remove((self.due.pop(key), key))
        if due_ms is not None:
            self.due[key] = due_ms
            shard.add((due_ms, key))

    def _hear(self, heartbeat: Heartbeat) -> None:
        self.store = self.store or heartbeat.store
        if heartbeat.store != self.store:
            raise OtherStore(heartbeat.store, self.store)
        host = heartbeat.member.host
        if self.members.get(host) != heartbeat.member:
            self.members[host] = heartbeat.member
            self.epoch += 1
        elif self.heard[host] == self.round:
            for other, heard in list(self.heard.items()):
                if self.round - heard >= _MISSED_ROUNDS:
                    self._remove(other)
            self.round += 1
        self.heard[host] = self.round

    def _remove(self, host: str) -> None:
        del self.members[host], self.heard[host]
        self.epoch += 1

    def _view(self) -> View:
        return View(self.epoch, tuple(self.members.values()))


class ReplicatedStore:
    """The `kactors.entities.EntityStore` whose rows are in `EntityTables`."""

    name = "the built-in store"

    def __init__(self, group: ReplicaClient) -> None:
        self._group = group

    async def load(self, keys: Sequence[str]) -> list[Row]:
        """Return as many of the rows as fit into one result."""
        rows = await self._group.query(Load(list(keys)))
        return [Row(key, *row) for key, row in zip(keys, rows, strict=False)]

    async def versions(self, keys: Sequence[str]) -> list[int]:
        """Return the version of each row."""
        return await self._group.query(GetVersions(list(keys)))

    async def save(self, rows: Sequence[Row]) -> list[bool]:
        """Write as many of the rows as fit into one command."""
        return await self._group.apply(Save(*zip(*_fitting(rows), strict=True)))

    async def due(self, shards: Sequence[str], now_ms: int, limit: int) -> list[str]:
        """Return the keys of the rows in some shards that have been due longest."""
        return await self._group.query(GetDue(list(shards), now_ms, limit))

    def close(self) -> None:
        """Do nothing: the client holds no connection."""


def _fitting(rows: Iterable[Row]) -> Iterator[Row]:
    """Yield the first row, and further ones while they fit into a batch."""
    size = 0
    for position, row in enumerate(rows):
        size += len(row.key) + len(row.data) + _ROW_OVERHEAD_BYTES
        if position and size > _BATCH_BYTES_MAX:
            return
        yield row
