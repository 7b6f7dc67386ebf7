"""The store that keeps entities in a table of PostgreSQL.

The floor is the row with the empty key, whose ``shard`` is the mark of a restore. A statement reads
the table as it was at its start, but a row that it locks as it is now. So a write locks the row
from which it takes the version: the entity's, which it would lock anyway, or else the floor.
"""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, Final

from kactors.actors.asyncio_use import AsyncioUser
from kactors.entities.messages import EntityConfigError, TryAgain
from kactors.entities.store import (
    BATCH_BYTES_MAX,
    FLOOR_JUMP,
    FLOOR_KEY,
    PAGE_ROWS_MAX,
    RESTORING,
    Row,
)

#: The lock lets hosts that start together create the table one after another.
_CREATE: Final = """
    SELECT pg_advisory_xact_lock(hashtext('{table}'));
    CREATE TABLE IF NOT EXISTS {table} (
        key text COLLATE "C" PRIMARY KEY, version bigint NOT NULL, data bytea NOT NULL,
        due_ms bigint, shard text NOT NULL);
    CREATE INDEX IF NOT EXISTS "{name}_due" ON {table} (due_ms) WHERE due_ms IS NOT NULL"""
_ADD_FLOOR: Final = """
    INSERT INTO {table} SELECT '', 0, '', NULL, ''
    WHERE NOT EXISTS (SELECT FROM {table} WHERE key = '') ON CONFLICT DO NOTHING"""
#: Adds the floor to the result of a query.
_WITH_FLOOR: Final = "({}) UNION ALL SELECT key, version, data, shard FROM {{table}} WHERE key = ''"
_LOAD: Final = "SELECT key, version, data, '' FROM {table} WHERE key = ANY($1)"
_VERSIONS: Final = "SELECT key, version, ''::bytea, '' FROM {table} WHERE key = ANY($1)"
_DUE: Final = """
    SELECT key, version, ''::bytea, '' FROM {table}
    WHERE shard = ANY($1) AND due_ms <= $2 ORDER BY due_ms LIMIT $3"""
_SCAN: Final = """
    SELECT key, version, data, '' FROM (
        SELECT *, sum(length(data)) OVER (ORDER BY key) - length(data) AS bytes_before
        FROM (SELECT * FROM {table} WHERE key > $1 ORDER BY key LIMIT $2) AS page) AS measured
    WHERE bytes_before < $3"""
#: To avoid deadlocks, it locks the floor first, if a row may be new, and then the rows in the order
#: of their keys. The count and OFFSET hold the planner to this. The SELECT around the keys hides
#: their number, or each small batch would be planned anew, which takes longer than writing it.
_SAVE: Final = """
    WITH "Locked" AS (
        SELECT version FROM {table} WHERE key = '' AND version + 1 = ANY($2::bigint[]) FOR SHARE)
    INSERT INTO {table} AS stored
    SELECT * FROM (
        SELECT * FROM
        unnest((SELECT $1::text[]), $2::bigint[], $3::bytea[], $4::bigint[], $5::text[])
        ORDER BY 1 OFFSET 0) AS given (key, version, data, due_ms, shard)
    WHERE NOT EXISTS (SELECT FROM {table} AS floor WHERE key = '' AND shard <> '')
    AND (SELECT count(*) FROM "Locked") >= 0 AND version - 1 = coalesce(
        (SELECT version FROM {table} AS present WHERE key = given.key FOR NO KEY UPDATE),
        (SELECT version FROM "Locked"),
        (SELECT 0 WHERE NOT EXISTS (SELECT FROM {table} AS floor WHERE key = '')))
    ON CONFLICT (key) DO UPDATE
    SET version = excluded.version, data = excluded.data, due_ms = excluded.due_ms
    WHERE stored.version = excluded.version - 1
    RETURNING key"""
#: It locks the floor first and then waits for no row, so it cannot deadlock with a write. As one
#: statement, it holds no lock for a host that hangs.
_REMOVE: Final = """
    WITH "Found" AS (
        SELECT * FROM unnest($1::text[], $2::bigint[], $3::bytea[]) AS given (key, version, data)
        WHERE (SELECT shard = '' FROM {table} AS floor WHERE key = '' FOR NO KEY UPDATE)
        AND (SELECT true FROM {table} AS present
            WHERE key = given.key AND version = given.version FOR UPDATE SKIP LOCKED)),
    "Raised" AS (
        UPDATE {table} AS floor SET
        version = coalesce(
            (SELECT max(version) + $4 FROM "Found" WHERE version > floor.version), version),
        data = greatest(data, (SELECT data FROM "Found" ORDER BY data DESC LIMIT 1))
        WHERE key = '' AND EXISTS (SELECT FROM "Found"))
    DELETE FROM {table} WHERE key = ANY(ARRAY(SELECT key FROM "Found")) RETURNING key"""
#: The server ends the transaction of a host that hangs, which would hold up others or VACUUM.
_BEGIN_EXPORT: Final = """
    BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
    SET LOCAL idle_in_transaction_session_timeout = '5min'"""
_BEGIN_RESTORE: Final = """
    BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '5s';
    SELECT FROM {table} WHERE key = '' FOR NO KEY UPDATE"""
_MARK: Final = """
    UPDATE {table} SET shard = $1, version = greatest(version, $2) + 1, data = greatest(data, $3)
    WHERE key = '' AND shard = '' AND (SELECT max(key) FROM {table}) = ''"""
_MARKED: Final = "SELECT version FROM {table} WHERE key = '' AND shard = $1 AND shard <> ''"
_INSERT: Final = """
    INSERT INTO {table}
    SELECT * FROM unnest($1::text[], $2::bigint[], $3::bytea[], $4::bigint[], $5::text[])
    ON CONFLICT DO NOTHING"""
_UNMARK: Final = "UPDATE {table} SET shard = '' WHERE key = ''"
#: A standby may be behind, and a server may be set to answer before it has written to its disk.
_IS_STANDBY: Final = """
    SELECT pg_is_in_recovery(), CASE WHEN current_setting('synchronous_commit') = 'off'
    THEN set_config('synchronous_commit', 'on', false) END"""


class PostgresStore(AsyncioUser):
    """Keeps entities in a table of PostgreSQL, which it creates; needs asyncio and asyncpg.

    Args:
        dsn: the primary server, such as ``postgresql://user@host/database``.
        table: the name of the table, optionally after that of its schema.

    Raises:
        EntityConfigError: asyncpg is missing, there is no asyncio loop, or the name is invalid.
    """

    uses_asyncio = True

    def __init__(self, dsn: str, table: str = "kactors_entities") -> None:
        try:
            import asyncpg  # noqa: PLC0415 - it is optional, so `preload` must not meet it

            asyncio.get_running_loop()
        except ImportError as error:
            raise EntityConfigError(
                "PostgresStore needs asyncpg: pip install 'kactors[postgres]'"
            ) from error
        except RuntimeError as error:
            raise EntityConfigError(
                "PostgresStore needs a running asyncio loop: pass `store=lambda: "
                "PostgresStore(dsn)`, and open LiveWorld under asyncio.run"
            ) from error
        if not re.fullmatch(r"([a-z_][a-z0-9_]*\.)?[a-z_][a-z0-9_]{0,58}", table):
            raise EntityConfigError(
                f"{table!r} cannot be the name of the table: use up to 59 lower-case letters, "
                "digits and underscores"
            )
        self.name = f"the table {table} of PostgreSQL"
        parts = table.split(".")
        self._names = {"table": ".".join(f'"{part}"' for part in parts), "name": parts[-1]}
        self._connect = partial(asyncpg.connect, dsn)
        # asyncpg's pool waits for the server when a call is cancelled, also in a partition.
        self._idle: list[Any] = []

    async def load(self, keys: Sequence[str]) -> list[Row]:
        """Return the key, the version and the data of each row."""
        floor, rows = await self._read(_LOAD, keys)
        return [rows.get(key) or Row(key, floor.version, floor.data) for key in keys]

    async def versions(self, keys: Sequence[str]) -> list[int]:
        """Return the version of each row."""
        floor, rows = await self._read(_VERSIONS, keys)
        return [rows.get(key, floor).version for key in keys]

    async def save(self, rows: Sequence[Row]) -> list[bool]:
        """Write the rows in one statement, up to the first one whose key occurs again."""
        return await self._change(_SAVE, *_columns(_distinct(rows)))

    async def due(self, shards: Sequence[str], now_ms: int, limit: int) -> list[str]:
        """Return the keys of the rows in some shards that have been due longest."""
        _, rows = await self._read(_DUE, shards, now_ms, limit)
        return list(rows)

    async def remove(self, rows: Sequence[Row]) -> list[bool]:
        """Remove the rows in one statement, up to the first one whose key occurs again."""
        keys, versions, data, *_ = _columns(_distinct(rows))
        await self._fetch(_ADD_FLOOR)  # somebody may have emptied the table
        return await self._change(_REMOVE, keys, versions, data, FLOOR_JUMP)

    async def scan(self, after: str, limit: int) -> list[Row]:
        """Return a page of the rows that follow a key."""
        _, rows = await self._read(_SCAN, after, limit, BATCH_BYTES_MAX)
        return sorted(rows.values())

    async def export(self, write: Callable[[Sequence[Row]], Awaitable[None]]) -> None:
        """Pass on the floor and all rows from one transaction, which holds up no write."""
        async with self._connection() as connection:
            await connection.execute(_BEGIN_EXPORT)
            scan = partial(connection.fetch, self._sql(_WITH_FLOOR.format(_SCAN)))
            floor, rows = _floor_and_rows(await scan(FLOOR_KEY, PAGE_ROWS_MAX, BATCH_BYTES_MAX))
            await write([floor])
            while rows:
                await write(list(rows.values()))
                _, rows = _floor_and_rows(await scan(max(rows), PAGE_ROWS_MAX, BATCH_BYTES_MAX))
            await connection.execute("COMMIT")

    async def restore(self, backup: str, floor: Row | None, rows: Sequence[Row]) -> bool:
        """Take one step of a restore, in a transaction during which no entity is created."""
        await self._fetch(_ADD_FLOOR)
        async with self._connection() as connection:
            await connection.execute(self._sql(_BEGIN_RESTORE))
            if floor is not None:
                await connection.execute(self._sql(_MARK), backup, floor.version, floor.data)
            version = await connection.fetchval(self._sql(_MARKED), backup)
            if version is not None:
                columns = _columns([row._replace(version=version) for row in rows])
                await connection.execute(self._sql(_INSERT if rows else _UNMARK), *columns)
            await connection.execute("COMMIT")
        return version is not None

    def close(self) -> None:
        """Close the connections that are not in use."""
        while self._idle:
            self._idle.pop().terminate()

    def _sql(self, statement: str) -> str:
        return statement.format(**self._names)

    async def _read(self, query: str, *arguments: object) -> tuple[Row, dict[str, Row]]:
        return _floor_and_rows(await self._fetch(_WITH_FLOOR.format(query), *arguments))

    async def _change(self, statement: str, keys: Sequence[str], *arguments: object) -> list[bool]:
        changed = {row["key"] for row in await self._fetch(statement, keys, *arguments)}
        if not changed:
            await self.versions([])  # which fails if a restore is the reason
        return [key in changed for key in keys]

    async def _fetch(self, statement: str, *arguments: object) -> list[Any]:
        async with self._connection() as connection:
            rows: list[Any] = await connection.fetch(self._sql(statement), *arguments)
        return rows

    @asynccontextmanager
    async def _connection(self) -> AsyncIterator[Any]:
        is_new = not self._idle
        connection = await self._connect() if is_new else self._idle.pop()
        try:
            if is_new:
                await self._prepare(connection)
            yield connection
        except BaseException:
            connection.terminate()
            self.close()  # the others have probably lost their server, too
            raise
        self._idle.append(connection)

    async def _prepare(self, connection: Any) -> None:
        if await connection.fetchval(_IS_STANDBY):
            raise EntityConfigError("the server is a standby: give the address of the primary")
        # Even with IF NOT EXISTS, a role would need the right to create tables.
        if await connection.fetchval("SELECT to_regclass($1)", self._names["table"]) is None:
            await connection.execute(self._sql(_CREATE))
        await connection.execute(self._sql(_ADD_FLOOR))  # a missing row could not be locked


def _floor_and_rows(result: list[Any]) -> tuple[Row, dict[str, Row]]:
    """Split the result of a query; raise `TryAgain` if the floor has the mark of a restore."""
    if any(mark for _, _, _, mark in result):
        raise TryAgain(RESTORING)
    rows = {key: Row(key, version, data) for key, version, data, _ in result}
    return rows.pop(FLOOR_KEY, Row(FLOOR_KEY, 0, b"")), rows


def _distinct(rows: Sequence[Row]) -> list[Row]:
    """Return the rows before the first one whose key occurs again."""
    distinct: dict[str, Row] = {}
    for row in rows:
        if row.key in distinct:
            break
        distinct[row.key] = row
    return list(distinct.values())


def _columns(rows: Sequence[Row]) -> list[Any]:
    return list(zip(*((*row, row.shard) for row in rows), strict=True))
