"""The state machine of the entities' Raft group: the list of hosts, and the built-in store.

The group has no clock. A host that sends its second heartbeat in a *round* begins the next one, and
a host that has missed `_MISSED_ROUNDS` is removed. So nobody is removed while the group is down.
"""

from collections.abc import Awaitable, Callable, Sequence
from heapq import merge
from itertools import islice
from typing import Any, Final

from sortedcontainers import SortedList

from kactors.actors.request import Request
from kactors.actors.system import System
from kactors.entities.messages import GROUP, Member, TryAgain, View
from kactors.entities.placement import shard_of
from kactors.entities.store import FLOOR_JUMP, FLOOR_KEY, RESTORING, Row, pages_of
from kactors.errors import KactorsError
from kactors.replication.client import ReplicaClient
from kactors.replication.errors import SnapshotMalformed
from kactors.replication.messages import Query
from kactors.replication.values import COMMAND_LIMITS, pack
from kactors.wire import message, remote_error

_MISSED_ROUNDS: Final = 2
#: The version of the format of snapshots. A stored one in format 1 ends before the floor.
_FORMAT: Final = 2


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


@message("entities.remove")
class Remove(Request[list[bool]]):
    """The command for `ReplicatedStore.remove`."""

    rows: tuple[Row, ...]


@message("entities.restore")
class Restore(Request[bool]):
    """A step of a restore, as a request to a host and as a command; see `ManagedStore.restore`."""

    backup: str
    floor: Row | None
    rows: tuple[Row, ...]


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

    #: Otherwise an idle group would keep deleted entities in its log for days.
    cuts_log_at_snapshots = True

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
        self.keys: SortedList[str] = SortedList()
        self.floor = Row(FLOOR_KEY, 0, b"")
        #: The backup that is being restored, if there is one.
        self.restoring = ""

    def apply(self, command: Save | Remove | Restore | Heartbeat | Leave) -> object:
        """Write rows, or change the hosts."""
        if isinstance(command, Save):
            self.check_complete()
            return [
                *map(
                    self._save,
                    command.keys,
                    command.versions,
                    command.data,
                    command.due_ms,
                    strict=False,
                )
            ]
        if isinstance(command, Remove):
            self.check_complete()
            return self._remove_rows(command.rows)
        if isinstance(command, Restore):
            return self._restore_rows(command)
        if isinstance(command, Heartbeat):
            self._hear(command)
            return self._view()
        if self.members.get(command.member.host) == command.member:
            self._remove(command.member.host)
        return None

    def query(self, query: Load | GetVersions | GetDue | GetView) -> object:
        """Read rows or the view."""
        if isinstance(query, GetView):
            return self._view()
        self.check_complete()
        if isinstance(query, Load):
            rows = next(pages_of(map(self.row, query.keys)), [])
            return [[row.version, row.data] for row in rows]
        if isinstance(query, GetVersions):
            return [self.versions.get(key, self.floor.version) for key in query.keys]
        shards = filter(None, map(self._due_by_shard.get, query.shards))
        due = merge(*(shard.irange(maximum=(query.now_ms + 1, "")) for shard in shards))
        return [key for _, key in islice(due, query.limit)]

    def snapshot(self) -> list[Any]:
        """Return the state, with the version of its format."""
        hosts = [self.store, self.epoch, self.round, self.members, self.heard]
        tables = [hosts, self.versions, self.data, self.due]
        return [_FORMAT, *tables, self.floor.version, self.floor.data, self.restoring]

    def restore(self, snapshot: list[Any]) -> None:
        """Take the state of a snapshot."""
        if snapshot[0] not in (1, _FORMAT):
            raise SnapshotMalformed(f"the entities are in format {snapshot[0]}: upgrade kactors")
        _, hosts, self.versions, self.data, due, *rest = snapshot
        self.store, self.epoch, self.round, self.members, self.heard = hosts
        if rest:
            version, data, self.restoring = rest
            self.floor = Row(FLOOR_KEY, version, data)
        self.keys.update(self.versions)
        for key, due_ms in due.items():
            self._set_due(key, due_ms)

    def row(self, key: str) -> Row:
        """Return the version and the data of a row, or those of the floor."""
        floor = self.floor
        return Row(key, self.versions.get(key, floor.version), self.data.get(key, floor.data))

    def check_complete(self) -> None:
        """Raise `TryAgain` during a restore."""
        if self.restoring:
            raise TryAgain(RESTORING)

    def _save(self, key: str, version: int, data: bytes, due_ms: int | None) -> bool:
        if version != self.versions.get(key, self.floor.version) + 1:
            return False
        self._write(key, version, data, due_ms)
        return True

    def _write(self, key: str, version: int, data: bytes, due_ms: int | None) -> None:
        if key not in self.versions:
            self.keys.add(key)
        self.versions[key], self.data[key] = version, data
        if due_ms != self.due.get(key):
            self._set_due(key, due_ms)

    def _remove_rows(self, rows: Sequence[Row]) -> list[bool]:
        results = []
        _, version, data, _ = self.floor
        for row in rows:
            results.append(self.versions.get(row.key) == row.version)
            if results[-1]:
                del self.versions[row.key], self.data[row.key]
                self.keys.remove(row.key)
                self._set_due(row.key, None)
                version, data = max(version, row.version), max(data, row.data)
        if version > self.floor.version:
            version += FLOOR_JUMP
        self.floor = Row(FLOOR_KEY, version, data)
        return results

    def _restore_rows(self, step: Restore) -> bool:
        if step.floor is not None and not self.restoring and not self.versions:
            version = max(self.floor.version, step.floor.version) + 1
            self.floor = Row(FLOOR_KEY, version, max(self.floor.data, step.floor.data))
            self.restoring = step.backup
        if not self.restoring or self.restoring != step.backup:
            return False
        for row in step.rows:
            self._write(row.key, self.floor.version, row.data, row.due_ms)
        if not step.rows:
            self.restoring = ""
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
    """The `kactors.entities.ManagedStore` whose rows are in `EntityTables`.

    Args:
        system: that of this host, whose own replica serves `scan` and `export`.
    """

    name = "the built-in store"

    def __init__(self, group: ReplicaClient, system: System | None = None) -> None:
        self._system = system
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
        return await self._group.apply(Save(*zip(*next(pages_of(rows)), strict=True)))

    async def due(self, shards: Sequence[str], now_ms: int, limit: int) -> list[str]:
        """Return the keys of the rows in some shards that have been due longest."""
        return await self._group.query(GetDue(list(shards), now_ms, limit))

    async def remove(self, rows: Sequence[Row]) -> list[bool]:
        """Remove as many of the rows as fit into one command."""
        return await self._group.apply(Remove(tuple(next(pages_of(rows)))))

    async def scan(self, after: str, limit: int) -> list[Row]:
        """Return a page of the rows that follow a key."""
        tables = await self._own_tables()
        keys = islice(tables.keys.irange(after, inclusive=(False, True)), limit)
        return next(pages_of(map(tables.row, keys)), [])

    async def export(self, write: Callable[[Sequence[Row]], Awaitable[None]]) -> None:
        """Pass on a copy of the tables, which shares the rows' bytes with them."""
        tables = await self._own_tables()
        data = tables.data.copy()
        await write([tables.floor])
        for page in pages_of(Row(key, 0, record) for key, record in data.items()):
            await write(page)

    async def restore(self, backup: str, floor: Row | None, rows: Sequence[Row]) -> bool:
        """Take one step of a restore."""
        return await self._group.apply(Restore(backup, floor, tuple(rows)))

    def close(self) -> None:
        """Do nothing: the client holds no connection."""

    async def _own_tables(self) -> EntityTables:
        """Return the state of this host's replica, once that has all that was committed."""
        system = self._system
        if system is None or GROUP not in system.cells:
            raise TryAgain("it is not a member of the Raft group")
        replica: Any = system.cells[GROUP].actor
        await system.ref(replica.address).request(Query(pack(GetView(), COMMAND_LIMITS)))
        tables: EntityTables = replica.machine
        tables.check_complete()
        return tables
