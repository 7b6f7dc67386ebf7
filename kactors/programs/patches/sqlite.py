"""SQLite's wait for a locked database, in virtual time, its check of the thread, and its commits.

SQLite waits in C and in real time, during which the holder of the lock could not run. So simulated
connections do not wait there; they sleep here, and try again. It also writes in C, so connections
announce their commits, between which a fault could not strike otherwise.
"""

import re
from collections.abc import Callable
from functools import cache, partial
from types import ModuleType
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.errors import NotSimulated
from kactors.programs.patches.importing import when_imported
from kactors.programs.patches.in_place import copy_of
from kactors.programs.patches.replacing import for_all_code, replace

_PARAMETERS: Final = (
    "database",
    "timeout",
    "detect_types",
    "isolation_level",
    "check_same_thread",
    "factory",
    "cached_statements",
    "uri",
)
_PAUSE_MAX: Final = 0.1
_START: Final = r"(?is)(?:\s|--.*?\n|/\*.*?\*/)*+"
_OF_ROWS: Final = "insert|update|delete|replace"
_COMMITTING: Final = re.compile(rf"{_START}(?:commit|end|release)")
_WRITING: Final = re.compile(
    rf"{_START}(?:(?P<rows>{_OF_ROWS})|create|drop|alter|with\b.*\)\s*(?:{_OF_ROWS})\s"
    r"|pragma\s+user_version\s*=)"
)
_CANNOT_WAIT: Final = (
    "in a simulation, only an asyncio task or a thread can wait for SQLite's lock, and not in "
    "`executescript`: use aiosqlite, and begin with `execute('BEGIN IMMEDIATE')`"
)


def _patiently(
    connection: Any, call: Callable[[], Any], sql: str = "commit", *, repeatable: bool = True
) -> Any:
    """Repeat a call while the database is locked, up to the connection's timeout."""
    connection.check_thread()
    connection.announce_commit(sql)
    waited, pause = 0.0, 0.001
    while True:
        try:
            return call()
        except connection.OperationalError as error:
            # Other codes, such as that for a stale snapshot, are final.
            is_busy = getattr(error, "sqlite_errorname", "") == "SQLITE_BUSY"
            if not is_busy or waited >= connection.busy_seconds or connection.would_deadlock(sql):
                raise
            if not (repeatable and _sleep(pause)):
                error.args = (f"{error} ({_CANNOT_WAIT})",)
                raise
        waited, pause = waited + pause, min(2 * pause, _PAUSE_MAX)


def _sleep(seconds: float) -> bool:
    """Let virtual time pass; return whether the caller can."""
    if current.thread is None:
        return False
    try:
        current.thread.sleep(seconds)
    except NotSimulated:
        return False
    return True


@cache
def _beneath(factory: Any, patient: Any) -> Any:
    """Return a user's class with a patient one between it and that of `sqlite3`."""
    if factory is patient.__base__:
        return patient
    return type(factory.__name__, (factory, patient), {}) if isinstance(factory, type) else factory


@cache
def _patient_cursor(base: Any) -> Any:
    class Cursor(base):  # type: ignore[misc]  # the base is Any
        def execute(self, sql: str, parameters: Any = (), /) -> Any:
            result = _patiently(self.connection, partial(super().execute, sql, parameters), sql)
            self.connection.take_busy_timeout(sql)
            return result

        def executemany(self, sql: str, parameters: Any, /) -> Any:
            # A generator may fill the same row again.
            rows = [row.copy() if type(row) in {dict, list} else row for row in parameters]
            return _patiently(self.connection, partial(super().executemany, sql, rows), sql)

        def executescript(self, script: str, /) -> Any:
            execute = partial(super().executescript, script)
            self.connection.announce_script(script)
            result = _patiently(self.connection, execute, repeatable=False)
            self.connection.has_uncommitted_writes = True  # if it has left a transaction open
            self.connection.take_busy_timeout(script)
            return result

    return Cursor


@cache
def _patient_connection(base: Any, plain_cursor: Any) -> Any:
    class Connection(base):  # type: ignore[misc]  # the base is Any
        busy_seconds = 0.0
        own_thread: int | None = None
        announce_write: Callable[[], None] | None = None  # only for a file of a program's host
        has_uncommitted_writes = False

        def announce_commit(self, sql: str) -> None:
            """Announce a write if a statement is about to commit changes."""
            if self.announce_write is None or not isinstance(sql, str):
                return
            writing = _WRITING.match(sql)
            if not self.in_transaction:
                # Python begins a transaction by itself only before a change of rows.
                is_automatic = self.isolation_level is None or self.autocommit is True
                self.has_uncommitted_writes = bool(writing and writing["rows"] and not is_automatic)
                if writing and not self.has_uncommitted_writes:
                    self.announce_write()
            elif writing:
                self.has_uncommitted_writes = True
            elif self.has_uncommitted_writes and _COMMITTING.match(sql):
                self.announce_write()

        def announce_script(self, script: str) -> None:
            """Announce all writes of a script as one, since it cannot be interrupted."""
            if self.announce_write and any(map(_WRITING.match, str(script).split(";"))):
                self.announce_write()

        def check_thread(self) -> None:
            """Raise as sqlite3 does, to which all simulated threads are the same."""
            if current.thread is not None and self.own_thread not in {None, current.thread.number}:
                raise self.ProgrammingError(
                    "SQLite objects created in a thread can only be used in that same thread. The "
                    f"object was created in thread id {self.own_thread} and this is thread id "
                    f"{current.thread.number}."
                )

        def would_deadlock(self, sql: str) -> bool:
            """Return whether a reader wants to write, which SQLite does not let wait."""
            if self.in_transaction and not _COMMITTING.match(sql):
                try:  # Python has no other way to ask whether the transaction holds a lock
                    plain_cursor(self).execute("pragma main.wal_checkpoint").close()
                except self.DatabaseError as error:
                    return bool(error.sqlite_errorname == "SQLITE_LOCKED")
            return False

        def close(self) -> None:
            self.check_thread()
            super().close()

        def rollback(self) -> None:
            self.check_thread()
            super().rollback()

        def cursor(self, factory: Any = plain_cursor) -> Any:
            self.check_thread()
            return super().cursor(_beneath(factory, _patient_cursor(plain_cursor)))

        def execute(self, *arguments: Any) -> Any:
            return self.cursor().execute(*arguments)

        def executemany(self, *arguments: Any) -> Any:
            return self.cursor().executemany(*arguments)

        def executescript(self, script: str, /) -> Any:
            return self.cursor().executescript(script)

        def commit(self) -> None:
            _patiently(self, super().commit)

        def __exit__(self, kind: Any, *rest: Any) -> Any:
            if kind is None and self.in_transaction:
                try:
                    self.commit()
                except self.Error:
                    self.rollback()
                    raise
            return super().__exit__(kind, *rest)

        def take_busy_timeout(self, sql: str) -> None:
            """Take over the timeout that a statement may have given to SQLite."""
            if "busy_timeout" in sql.lower() and ("=" in sql or "(" in sql):
                cursor = plain_cursor(self)
                self.busy_seconds = cursor.execute("pragma busy_timeout").fetchone()[0] / 1000
                cursor.execute("pragma busy_timeout = 0")

    return Connection


def _change_connect(module: ModuleType) -> None:
    original = copy_of(module.connect)

    def connect(_thread: object, *arguments: Any, **options: Any) -> Any:
        options = dict(zip(_PARAMETERS, arguments, strict=False)) | options
        patient = _patient_connection(module.Connection, module.Cursor)
        patient = _beneath(options.get("factory", module.Connection), patient)
        database = [options.pop("database")] if arguments else []  # a factory may rename it
        connection = original(*database, **options | {"timeout": 0, "factory": patient})
        if type(connection) is module.Connection:  # the factory is a function
            return connection
        connection.busy_seconds = options.get("timeout", 5.0)
        if current.thread is not None and options.get("check_same_thread", True):
            connection.own_thread = current.thread.number
        return connection

    replace([(module, "connect", for_all_code(original, connect))], in_place=True)


def wait_in_virtual_time() -> None:
    """Change `sqlite3.connect`, now or when it is imported."""
    when_imported("sqlite3.dbapi2", _change_connect)
