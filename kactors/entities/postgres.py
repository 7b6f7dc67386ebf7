"""The store that keeps entities in a table of PostgreSQL."""

import asyncio
import re
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from kactors.actors.asyncio_use import AsyncioUser
from kactors.entities.messages import EntityConfigError
from kactors.entities.store import Row

#: The lock lets hosts that start together create the table one after another.
_CREATE: Final = """
    SELECT pg_advisory_xact_lock(hashtext('{table}'));
    CREATE TABLE IF NOT EXISTS {table} (
        key text COLLATE "C" PRIMARY KEY, version bigint NOT NULL, data bytea NOT NULL,
        due_ms bigint, shard text NOT NULL);
    CREATE INDEX IF NOT EXISTS "{name}_due" ON {table} (due_ms) WHERE due_ms IS NOT NULL"""
_LOAD: Final = "SELECT key, version, data FROM {table} WHERE key = ANY($1)"
_VERSIONS: Final = "SELECT key, version FROM {table} WHERE key = ANY($1)"
#: In the order of the keys, two hosts that write the same rows cannot deadlock.
_SAVE: Final = """
    INSERT INTO {table} AS stored
    SELECT * FROM unnest($1::text[], $2::bigint[], $3::bytea[], $4::bigint[], $5::text[])
        AS given (key, version, data, due_ms, shard)
    WHERE version = 1 OR (SELECT true FROM {table} AS present WHERE key = given.key) ORDER BY key
    ON CONFLICT (key) DO UPDATE
    SET version = excluded.version, data = excluded.data, due_ms = excluded.due_ms
    WHERE stored.version = excluded.version - 1
    RETURNING key"""
_DUE: Final = """
    SELECT key FROM {table} WHERE shard = ANY($1) AND due_ms <= $2 ORDER BY due_ms LIMIT $3"""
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
            import asyncpg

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
        rows = {row["key"]: Row(*row) for row in await self._fetch(_LOAD, keys)}
        return [rows.get(key) or Row(key, 0, b"") for key in keys]

    async def versions(self, keys: Sequence[str]) -> list[int]:
        """Return the version of each row."""
        versions = dict(await self._fetch(_VERSIONS, keys))
        return [versions.get(key, 0) for key in keys]

    async def save(self, rows: Sequence[Row]) -> list[bool]:
        """Write the rows in one statement, up to the first one whose key occurs again."""
        distinct: dict[str, Row] = {}
        for row in rows:
            if row.key in distinct:
                break
            distinct[row.key] = row
        columns = zip(*((*row, row.shard) for row in distinct.values()), strict=True)
        written = {row["key"] for row in await self._fetch(_SAVE, *columns)}
        return [key in written for key in distinct]

    async def due(self, shards: Sequence[str], now_ms: int, limit: int) -> list[str]:
        """Return the keys of the rows in some shards that have been due longest."""
        return [row["key"] for row in await self._fetch(_DUE, shards, now_ms, limit)]

    def close(self) -> None:
        """Close the connections that are not in use."""
        while self._idle:
            self._idle.pop().terminate()

    async def _fetch(self, statement: str, *arguments: object) -> list[Any]:
        is_new = not self._idle
        connection = await self._connect() if is_new else self._idle.pop()
        try:
            if is_new:
                await self._prepare(connection)
            rows: list[Any] = await connection.fetch(statement.format(**self._names), *arguments)
        except BaseException:
            connection.terminate()
            self.close()  # the others have probably lost their server, too
            raise
        self._idle.append(connection)
        return rows

    async def _prepare(self, connection: Any) -> None:
        if await connection.fetchval(_IS_STANDBY):
            raise EntityConfigError("the server is a standby: give the address of the primary")
        # Even with IF NOT EXISTS, a role would need the right to create tables.
        if await connection.fetchval("SELECT to_regclass($1)", self._names["table"]) is None:
            await connection.execute(_CREATE.format(**self._names))
