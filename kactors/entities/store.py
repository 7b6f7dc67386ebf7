"""The interface of the stores of entities, and the batches in which a host uses its store."""

from collections.abc import Awaitable, Callable, Sequence
from itertools import islice
from typing import Any, Final, Generic, NamedTuple, Protocol, TypeVar

from kactors.actors.errors import text_of
from kactors.entities.messages import TryAgain
from kactors.entities.placement import shard_of
from kactors.replication.errors import ClusterUnavailable
from kactors.replication.wakeup import Wakeup
from kactors.runtime import Waiter, fail_after, waiter

ItemT = TypeVar("ItemT")
ResultT = TypeVar("ResultT")

CALL_SECONDS: Final = 5.0
"""The time after which a call of a store is cancelled."""

_BATCH_ITEMS_MAX: Final = 256


class Row(NamedTuple):
    """An entity in a store.

    Attributes:
        key: its kind and its id.
        version: the number of its writes; 0 if it was never written.
        data: its encoded record, of less than 1 MiB.
        due_ms: the wall time of its earliest reminder, if it has one.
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


class Batches(Generic[ItemT, ResultT]):
    """Collects the items that arrive during one call of a store for the next call.

    Args:
        call: the method of the store.
        writes: whether a call that has failed may have changed something.
    """

    def __init__(
        self, call: Callable[[Sequence[ItemT]], Awaitable[list[ResultT]]], *, writes: bool = False
    ) -> None:
        self._call = call
        self._writes = writes
        self._queue: dict[Waiter[ResultT | Exception], ItemT] = {}
        self._wakeup = Wakeup()

    async def submit(self, item: ItemT) -> ResultT:
        """Return the result for an item.

        Raises:
            TryAgain: the store has failed.
        """
        waiting: Waiter[ResultT | Exception] = waiter()
        self._queue[waiting] = item
        self._wakeup.set()
        try:
            result = await waiting.wait()
        finally:
            self._queue.pop(waiting, None)
        if isinstance(result, Exception):
            in_doubt = self._writes and not isinstance(result, ClusterUnavailable)
            raise TryAgain(f"its store has failed: {text_of(result)}", in_doubt)
        return result

    async def run(self) -> None:
        """Call the store whenever items wait, until cancelled."""
        while True:
            await self._wakeup.wait()
            while batch := dict(islice(self._queue.items(), _BATCH_ITEMS_MAX)):
                results: Sequence[Any]
                try:
                    with fail_after(CALL_SECONDS):
                        results = await self._call(list(batch.values()))
                except Exception as error:  # noqa: BLE001 - the clients get it, whatever it is
                    results = [error] * len(batch)
                for waiting, result in zip(batch, results, strict=False):
                    self._queue.pop(waiting, None)
                    waiting.wake(result)


class BatchedStore:
    """The calls of a store for one entity at a time, each of which joins a batch."""

    def __init__(self, store: EntityStore) -> None:
        self.loads = Batches(store.load)
        self.versions = Batches(store.versions)
        self.saves = Batches(store.save, writes=True)
