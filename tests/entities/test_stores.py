"""Both stores follow one model, and PostgreSQL's also when statements overlap."""

import asyncio
from contextlib import asynccontextmanager, closing
from itertools import count
from random import Random  # noqa: TID251 - seeded

import asyncpg
import pytest

from kactors.entities import PostgresStore, Row
from kactors.entities.messages import TryAgain
from kactors.entities.placement import shard_of
from kactors.entities.replicated_store import EntityTables, ReplicatedStore
from kactors.entities.store import FLOOR_JUMP
from kactors.replication.values import COMMAND_LIMITS, pack, pack_snapshot, unpack
from tests.seeds import usually

pytestmark = [pytest.mark.slow, pytest.mark.live]

KEYS = ["A:", "A:a", "A:B", "Ä:1"]
TABLES = (f"rows_{number}" for number in count())


class Restarting(ReplicatedStore):
    """The built-in store without a group; its state goes through a snapshot after each command."""

    def __init__(self):
        super().__init__(self)
        self.tables = EntityTables()

    async def apply(self, command):
        result = self.tables.apply(unpack(pack(command, COMMAND_LIMITS), COMMAND_LIMITS))
        before, self.tables = self.tables, EntityTables()
        self.tables.restore(unpack(pack_snapshot(before.snapshot()), COMMAND_LIMITS))
        assert self.tables.keys == before.keys
        return result

    async def query(self, query):
        return self.tables.query(query)

    async def _own_tables(self):
        self.tables.check_complete()
        return self.tables


class Model:
    """The rules of `ManagedStore`."""

    def __init__(self):
        self.rows, self.floor, self.mark = {}, Row("", 0, b""), ""

    def row(self, key):
        return self.rows.get(key, self.floor)._replace(key=key, due_ms=None)

    def save(self, rows):
        for row in rows:
            if fits := row.version == self.row(row.key).version + 1:
                self.rows[row.key] = row
            yield fits

    def remove(self, rows):
        before = self.floor.version
        for key, version, data, _ in rows:
            if fits := key in self.rows and self.rows[key].version == version:
                del self.rows[key]
                raised = version + FLOOR_JUMP if version > before else 0
                self.floor = Row("", max(self.floor.version, raised), max(self.floor.data, data))
            yield fits

    def restore(self, mark, floor, rows):
        if floor and not self.rows and not self.mark:
            version = max(floor.version, self.floor.version) + 1
            self.mark, self.floor = mark, Row("", version, max(floor.data, self.floor.data))
        if fits := mark == self.mark:
            self.rows |= {row.key: row._replace(version=self.floor.version) for row in rows}
            self.mark = mark if rows else ""
        return fits


async def exported(store, meanwhile=None):
    rows = []

    async def write(page):
        if meanwhile and not rows:
            await meanwhile()
        rows.extend((row.key, row.data) for row in page)

    await store.export(write)
    return sorted(rows)


async def take_step(store, model, random):
    method = random.choice(["save", "remove", "remove", "restore"])
    keys = random.choices(KEYS, k=random.randint(1, 3))
    if method == "restore" or model.mark:
        floor = random.choice([None, Row("", random.randrange(9), random.randbytes(1))])
        step = random.choice("xxy"), floor, [Row(key, 0, b"r", 3) for key in keys[1:]]
        assert await store.restore(*step) == model.restore(*step)
    else:
        rows = []
        for key in keys:
            version = model.row(key).version + (method == "save") + random.choice([0, 0, 0, -1, 1])
            rows.append(Row(key, version, random.randbytes(2), random.choice([None, 3, 9])))
        results = await getattr(store, method)(rows)
        assert results == list(getattr(model, method)(rows[: max(len(results), 1)]))


async def compare(store, model):
    present = [*map(model.row, sorted(model.rows))]
    due = store.due([*map(shard_of, KEYS)], 5, 9)
    reads = [store.load(KEYS), store.versions(KEYS), store.scan("A:", 2), exported(store)]
    if model.mark:
        row = model.row(KEYS[0])
        writes = [store.remove([row]), store.save([row._replace(version=row.version + 1)])]
        for call in (due, *reads, *writes):
            with pytest.raises(TryAgain, match="restore the same file again"):
                await call
    else:
        assert set(await due) == {row.key for row in model.rows.values() if row.due_ms == 3}
        assert [await read for read in reads] == [
            [*map(model.row, KEYS)],
            [model.row(key).version for key in KEYS],
            [row for row in present if row.key > "A:"][:2],
            [(row.key, row.data) for row in (model.floor, *present)],
        ]


@pytest.fixture(params=["built-in", "postgres"])
def new_store(request):
    if request.param == "built-in":
        return Restarting
    dsn = request.getfixturevalue("server").dsn
    return lambda: PostgresStore(dsn, next(TABLES))


def test_a_store_follows_the_model(new_store):
    async def main():
        marks = set()
        for seed in range(usually(4, nightly=60)):
            model, random = Model(), Random(seed)
            with closing(new_store()) as store:
                for _ in range(25):
                    await take_step(store, model, random)
                    await compare(store, model)
                    marks.add(model.mark)
        assert len(marks) > 1

    asyncio.run(main())


def test_an_export_has_the_rows_of_one_instant_while_writes_go_on(new_store):
    large = bytes(400_000)

    async def main():
        async def change():
            assert await store.save([Row("A:4", 2, b""), Row("A:6", 1, b"")]) == [True, True]
            assert await store.remove([Row("A:5", 1, b"blank")]) == [True]

        with closing(new_store()) as store:
            rows = [(f"A:{number}", large if number < 2 else b"x") for number in range(6)]
            for key, data in rows:
                await store.save([Row(key, 1, data)])
            assert len(await store.scan("", 100)) <= 2
            assert await exported(store, change) == [("", b""), *rows]

    asyncio.run(main())


@asynccontextmanager
async def stalled(server, store, call, lock="SELECT FROM {table} WHERE key = 'A:1' FOR UPDATE"):
    """Begin a call, and let it wait for a lock until the block ends."""
    other = await asyncpg.connect(server.dsn)
    try:
        await other.execute(store._sql(f"BEGIN; {lock}"))
        task = asyncio.ensure_future(call)
        while not await other.fetchval("SELECT count(*) FROM pg_locks WHERE NOT granted"):
            assert not task.done()
        yield task
        await other.execute("COMMIT")
    finally:
        await other.close()


def test_a_save_that_began_before_a_removal_does_not_bring_the_row_back(server):
    async def main():
        with closing(PostgresStore(server.dsn, next(TABLES))) as store:
            await store.save([Row("A:1", 1, b""), Row("A:2", 1, b"")])
            stale = store.save([Row("A:2", 2, b"stale"), Row("A:1", 2, b"")])
            async with stalled(server, store, stale) as saving:
                assert await store.save([Row("A:2", 2, b"tombstone")]) == [True]
                assert await store.remove([Row("A:2", 2, b"blank")]) == [True]
            assert await saving == [False, True]
            assert await store.load(["A:2"]) == [Row("A:2", 2 + FLOOR_JUMP, b"blank")]

    asyncio.run(main())


def test_a_creation_waits_for_a_change_of_the_floor_before_it_locks_a_row(server):
    async def main():
        with closing(PostgresStore(server.dsn, next(TABLES))) as store:
            await store.save([Row("A:1", 1, b"")])
            stale = store.save([Row("A:1", 2, b""), Row("A:2", 1, b"stale")])
            lock = "UPDATE {table} SET version = 99 WHERE key = ''"
            async with stalled(server, store, stale, lock) as saving:
                await store._fetch("SELECT FROM {table} WHERE key = 'A:1' FOR UPDATE NOWAIT")
            assert await saving == [True, False]

    asyncio.run(main())


def test_a_removal_that_began_before_a_save_leaves_the_new_row(server):
    async def main():
        with closing(PostgresStore(server.dsn, next(TABLES))) as store:
            await store.save([Row("A:1", 1, b"")])
            lock = "SELECT FROM {table} WHERE key = '' FOR UPDATE"
            async with stalled(server, store, store.remove([Row("A:1", 1, b"")]), lock) as removal:
                assert await store.save([Row("A:1", 2, b"new")]) == [True]
            assert await removal == [False]
            assert await store.versions(["A:1", "A:2"]) == [2, 0]

    asyncio.run(main())


def test_a_restore_notices_a_creation_that_was_under_way(server):
    async def main():
        with closing(PostgresStore(server.dsn, next(TABLES))) as store:
            await store.versions([])
            lock = "INSERT INTO {table} SELECT 'A:1', 1, '', NULL, '' FROM {table} FOR SHARE"
            async with stalled(
                server, store, store.restore("x", Row("", 0, b""), []), lock
            ) as step:
                pass
            assert not await step

    asyncio.run(main())


def test_concurrent_saves_and_removals_neither_deadlock_nor_write_a_version_twice(server):
    written, removed = [], []

    async def work(store, random):
        for _ in range(usually(60, nightly=1500)):
            rows = await store.load(random.sample(KEYS, 3))
            is_save = random.random() < 0.6
            rows = [Row(row.key, row.version + is_save, b"") for row in rows]
            results = await (store.save if is_save else store.remove)(rows)
            done = written if is_save else removed
            done += [row for row, result in zip(rows, results, strict=True) if result]

    async def main():
        with closing(PostgresStore(server.dsn, "floor")) as store:  # a statement has this alias
            await asyncio.gather(*(work(store, Random(seed)) for seed in range(6)))

    asyncio.run(main())
    assert len(set(written)) == len(written)
    assert removed
    assert not {row._replace(version=row.version + 1) for row in removed} & set(written)
