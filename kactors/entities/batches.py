"""The batches in which the entities of a host share the calls of their store."""

from collections.abc import Awaitable, Callable, Sequence
from itertools import islice, takewhile
from typing import Final

from kactors.actors.errors import text_of
from kactors.entities.messages import TryAgain
from kactors.entities.record import Record
from kactors.entities.store import CALL_SECONDS, EntityStore, Row
from kactors.replication.errors import ClusterUnavailable
from kactors.replication.wakeup import Wakeup
from kactors.runtime import Waiter, fail_after, waiter

_BATCH_ITEMS_MAX: Final = 256


class Batches[ItemT, ResultT]:
    """Collects the items that arrive during one call of a store for the next call.

    Args:
        call: the method of the store.
        writes: whether a call that has failed may have changed something.
    """

    def __init__(
        self,
        call: Callable[[Sequence[ItemT]], Awaitable[Sequence[ResultT | TryAgain]]],
        *,
        writes: bool = False,
    ) -> None:
        self._call = call
        self._writes = writes
        self._queue: dict[Callable[[ResultT | TryAgain], object], ItemT] = {}
        self._sources: list[Callable[[], None]] = []
        self._wakeup = Wakeup()

    def add_later(self, source: Callable[[], None]) -> None:
        """Call a function just before the next call of the store, so that it can `add` an item."""
        self._sources.append(source)
        self._wakeup.set()

    def add(self, item: ItemT, callback: Callable[[ResultT | TryAgain], object]) -> None:
        """Have a callback called with the result for an item, or with the store's failure."""
        self._queue[callback] = item
        self._wakeup.set()

    async def submit(self, item: ItemT) -> ResultT:
        """Return the result for an item; raise `TryAgain` if the store has failed."""
        [result] = await self.submit_all([item])
        return result

    async def submit_all(self, items: Sequence[ItemT]) -> list[ResultT]:
        """Return the results for several items; raise `TryAgain` if the store has failed."""
        waiters: list[Waiter[ResultT | TryAgain]] = [waiter() for _ in items]
        for item, waiting in zip(items, waiters, strict=True):
            self.add(item, waiting.wake)
        results = []
        try:
            for waiting in waiters:
                result = await waiting.wait()
                if isinstance(result, TryAgain):
                    raise result
                results.append(result)
        finally:
            for waiting in waiters:
                self._queue.pop(waiting.wake, None)
        return results

    async def run(self) -> None:
        """Call the store whenever items wait, until cancelled."""
        while True:
            await self._wakeup.wait()
            while batch := self._next_batch():
                try:
                    with fail_after(CALL_SECONDS):
                        results = await self._call(list(batch.values()))
                except Exception as error:  # noqa: BLE001 - the clients get it, whatever it is
                    in_doubt = self._writes and not isinstance(error, ClusterUnavailable)
                    problem = f"its store has failed: {text_of(error)}"
                    results = [TryAgain(problem, in_doubt) for _ in batch]
                for callback, result in zip(batch, results, strict=False):
                    self._queue.pop(callback, None)
                    callback(result)

    def _next_batch(self) -> dict[Callable[[ResultT | TryAgain], object], ItemT]:
        sources, self._sources = self._sources, []
        for source in sources:
            source()
        return dict(islice(self._queue.items(), _BATCH_ITEMS_MAX))


class BatchedStore:
    """The calls of a store for one entity at a time, each of which joins a batch.

    Attributes:
        loads: gives the version and the record for a key, or why that cannot be decoded.
        removals: None if the store cannot remove rows.
    """

    def __init__(self, store: EntityStore) -> None:
        self._store = store
        self.loads: Batches[str, tuple[int, Record | TryAgain]] = Batches(self._load)
        self.versions = Batches(store.versions)
        self.saves = Batches(store.save, writes=True)
        self.removals: Batches[Row, bool] | None = None
        if hasattr(store, "remove"):
            self.removals = Batches(store.remove, writes=True)

    async def load(self, key: str) -> tuple[int, Record]:
        """Return the version and the record for a key; raise `TryAgain` if they cannot be read."""
        version, record = await self.loads.submit(key)
        if isinstance(record, TryAgain):
            raise record
        return version, record

    async def _load(self, keys: Sequence[str]) -> list[tuple[int, Record | TryAgain]]:
        # All receivers of an entity's posts ask for its record at the same time.
        distinct = list(dict.fromkeys(keys))
        loaded: dict[str, tuple[int, Record | TryAgain]] = {}
        for key, row in zip(distinct, await self._store.load(distinct), strict=False):
            try:
                loaded[key] = row.version, Record.decode(row.data)
            except TryAgain as failure:
                loaded[key] = row.version, failure
        return [loaded[key] for key in takewhile(loaded.__contains__, keys)]
