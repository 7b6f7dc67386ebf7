"""The interfaces of the stores of entities."""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple, Protocol

from kactors.entities.placement import shard_of

CALL_SECONDS: Final = 5.0
"""The time after which a call of a store is cancelled."""

FLOOR_KEY: Final = ""
"""The key of the row that stands for the floor; see `ManagedStore`."""

FLOOR_JUMP: Final = 1 << 20
"""A new version of the floor makes creations try again, so it leaves room for later removals."""

BATCH_BYTES_MAX: Final = 512 << 10
"""The size of the rows in one message, unless a single one is larger."""

PAGE_ROWS_MAX: Final = 1000
"""The number of rows in one message, which are handled without a turn for other tasks."""

RESTORING: Final = (
    "a backup is being restored: wait for that, or restore the same file again if it was "
    "interrupted"
)

_ROW_OVERHEAD_BYTES: Final = 32


class Row(NamedTuple):
    """An entity in a store.

    Attributes:
        key: its kind and its id.
        version: grows by one with each write; 0, or that of the floor, if the row is missing.
        data: its encoded record, of less than 1 MiB.
        due_ms: the wall time of its earliest reminder or other work, if it has any.
    """

    key: str
    version: int
    data: bytes
    due_ms: int | None = None

    @property
    def shard(self) -> str:
        """The group of entities with which it moves between hosts."""
        return shard_of(self.key)


class EntityStore(Protocol):
    """A linearizable table of rows with a conditional write.

    `load`, `versions` and `save` return a result for each item, in order. They may stop early,
    after at least one, and are then given the rest again. Any call may fail or be cancelled.

    Attributes:
        name: describes the data, and is the same on all hosts that share it.
    """

    name: str

    async def load(self, keys: Sequence[str]) -> list[Row]:
        """Return the key, the version and the data of each row."""
        ...

    async def versions(self, keys: Sequence[str]) -> list[int]:
        """Return the version of each row."""
        ...

    async def save(self, rows: Sequence[Row]) -> list[bool]:
        """Durably write each row whose version is one above the stored one; return which were."""
        ...

    async def due(self, shards: Sequence[str], now_ms: int, limit: int) -> list[str]:
        """Return the keys of the rows in some shards that have been due longest."""
        ...

    def close(self) -> None:
        """Release what the store holds."""


class ManagedStore(EntityStore, Protocol):
    """A store whose entities can also be deleted, listed, backed up and restored.

    It has a *floor*: a version and data, at first 0 and empty, which `load`, `versions` and `save`
    take for those of every missing row. So the version of a key never falls, and an old activation
    cannot write a removed row again.
    """

    async def remove(self, rows: Sequence[Row]) -> list[bool]:
        """Durably remove each row that still has the given version; return which were removed.

        In the same step, the floor takes the given data if that is bytewise greater, and a version
        above the row's if its own is lower. The call may stop early, like `save`, and may leave a
        row that another call is writing.
        """
        ...

    async def scan(self, after: str, limit: int) -> list[Row]:
        """Return the rows that follow a key in bytewise order; it may stop early, after one."""
        ...

    async def export(self, write: Callable[[Sequence[Row]], Awaitable[None]]) -> None:
        """Pass on the floor, with an empty key, and then all rows in pages, as of one instant."""

    async def restore(self, backup: str, floor: Row | None, rows: Sequence[Row]) -> bool:
        """Take one step of a restore atomically; return whether the store was marked for it.

        While a store is marked, its other methods fail. Any step may be repeated.

        Args:
            backup: the mark, which identifies the backup.
            floor: comes with the first step, which marks a store that has neither rows nor a mark.
                The store's floor takes the greater data, and a version above both.
            rows: are written with the floor's version. The last step has none, and ends the mark.
        """
        ...


def pages_of(rows: Iterable[Row]) -> Iterator[list[Row]]:
    """Yield rows in lists that fit into one message each."""
    page: list[Row] = []
    room = BATCH_BYTES_MAX
    for row in rows:
        size = len(row.key) + len(row.data) + _ROW_OVERHEAD_BYTES
        if page and (size > room or len(page) == PAGE_ROWS_MAX):
            yield page
            page, room = [], BATCH_BYTES_MAX
        page.append(row)
        room -= size
    if page:
        yield page
