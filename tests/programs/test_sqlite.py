"""SQLite waits for a lock in virtual time, in which its holder can release it."""

import asyncio
import sqlite3
import time
from contextlib import closing
from pathlib import Path
from typing import Any

import aiosqlite
import pytest

from kactors.actors import World
from kactors.runtime import current_time
from tests.programs.test_files import on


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


@pytest.mark.parametrize(
    ("journal", "theirs", "first", "second", "seconds"),
    [
        ("delete", "delete from t", "select * from t", "delete from t", 0),
        ("wal", "delete from t", "select * from t", "delete from t", 0),
        ("delete", "delete from t", "", "delete from t", 1),
        ("wal", "delete from t", "", "delete from t", 1),
        ("delete", "select * from t", "insert into t values (1)", "/* all */ COMMIT", 1),
    ],
)
def test_only_a_reader_that_wants_to_write_fails_at_once(
    world: World, journal: str, theirs: str, first: str, second: str, seconds: int
) -> None:
    def main() -> int:
        with (
            closing(sqlite3.connect("db", timeout=1)) as one,
            closing(sqlite3.connect("db")) as other,
        ):
            other.executescript(
                f"pragma journal_mode={journal}; create table t (x); begin; {theirs}"
            )
            one.executescript(f"begin; {first}")
            began = time.monotonic()
            with pytest.raises(sqlite3.OperationalError, match="database is locked"):
                one.execute(second)
            return round(time.monotonic() - began)

    assert on(world, "a", main) == seconds


def test_a_factory_may_be_a_function_with_its_own_parameter(world: World) -> None:
    def factory(path: str, **_: Any) -> sqlite3.Connection:
        return sqlite3.Connection(path)

    def main() -> Any:
        options: dict[str, Any] = {"factory": factory}
        with closing(sqlite3.connect("db", **options)) as database:
            return database.execute("select 1").fetchone()

    assert on(world, "a", main) == (1,)


def test_a_generator_may_fill_one_row_again_and_again(world: World) -> None:
    def rows() -> Any:
        row = {}
        for number in range(2):
            row["x"] = number
            yield row

    def main() -> Any:
        database = sqlite3.connect("db")
        database.execute("create table t (x)").executemany("insert into t values (:x)", rows())
        with closing(database):
            return database.execute("select x from t").fetchall()

    assert on(world, "a", main) == [(0,), (1,)]


def test_the_end_of_a_process_does_not_call_the_close_of_a_subclass(world: World) -> None:
    class Committing(sqlite3.Connection):
        def close(self) -> None:
            self.commit()
            super().close()

    def main() -> Any:
        database = sqlite3.connect("db", factory=Committing)
        database.executescript("create table if not exists t (x); begin; insert into t values (1)")
        return database.execute("select count(*) from t").fetchone()

    assert [on(world, "a", main) for _ in range(2)] == [(1,), (1,)]


@pytest.mark.parametrize(
    ("level", "steps"),
    [
        ("", "insert into t values (1)|delete from t|*commit|select 1"),
        ("", "*create table u (x)|*pragma user_version = 2|pragma user_version"),
        ("", "*with u as (select 1) insert into t select * from u"),
        (None, "*/* a */ INSERT into t values (1)|*update t set x = 2"),
        (None, "begin|delete from t|*end|begin|select replace(x, 1, 2) from t|commit"),
        (None, "begin|delete from t|rollback|savepoint a|drop table t|*release a"),
        (None, "select 1;|*select 1; delete from t; drop table t;"),
    ],
)
def test_each_commit_of_changes_is_announced(world: World, level: Any, steps: str) -> None:
    """A star marks the statements that commit, and a semicolon the scripts."""
    paths: list[str] = []
    world.add_host("db").machine.disk.observers.append(lambda _, path: paths.append(path))

    def main() -> None:
        with closing(sqlite3.connect("/var/lib/db", isolation_level=level)) as database:
            database.execute("create table t (x)")
            for step in steps.split("|"):
                paths.clear()
                (database.executescript if ";" in step else database.execute)(step.lstrip("*"))
                assert paths == ["/var/lib/db"] * step.startswith("*"), step

    on(world, "db", main)
