"""SQLite waits for a lock in virtual time, in which its holder can release it."""

import asyncio
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import aiosqlite
import pytest

from kactors.actors import World
from kactors.runtime import current_time


@pytest.mark.parametrize(
    ("options", "pragma", "outcome"),
    [
        ({"timeout": 20}, "", 2),
        ({"timeout": 0}, "pragma busy_timeout = 20000", 2),
        ({"timeout": 20, "factory": type("Own", (sqlite3.Connection,), {})}, "", 2),
        ({"timeout": 2}, "", 1),
    ],
)
def test_a_writer_waits_for_another_up_to_its_timeout(
    world: World, tmp_path: Path, options: dict[str, Any], pragma: str, outcome: int
) -> None:
    async def write() -> None:
        async with aiosqlite.connect(tmp_path / "db", **options) as database:
            await database.execute(pragma)
            await database.execute("insert into t values (1)")
            await asyncio.sleep(10)
            await database.commit()

    async def main(_: Any) -> int:
        async with aiosqlite.connect(tmp_path / "db") as database:
            await database.execute("create table t (x)")
            await asyncio.gather(write(), write(), return_exceptions=True)
            return len(list(await database.execute_fetchall("select * from t")))

    assert world.call("a", main) == outcome


def test_code_that_cannot_wait_is_told_why(world: World, tmp_path: Path) -> None:
    async def main(_: Any) -> float:
        path = tmp_path / "db"
        with closing(sqlite3.connect(path)) as one, closing(sqlite3.connect(path)) as other:
            one.execute("begin exclusive")
            with pytest.raises(sqlite3.OperationalError, match=r"is locked .*in a simulation"):
                other.execute("create table t (x)")
        return current_time()

    assert world.call("a", main) == 0
