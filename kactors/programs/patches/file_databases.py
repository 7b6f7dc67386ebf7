"""Keeps the databases of SQLite and dbm on a program's host, and gives SQLite the host's time."""

from __future__ import annotations

import os
import random
import sys
from contextlib import suppress
from datetime import UTC, datetime
from functools import cache, partial
from importlib import import_module
from itertools import filterfalse
from typing import Any, Final
from urllib.parse import quote, unquote, urlsplit

from kactors.evidence.notice import Notice
from kactors.programs.errors import AS_EXECUTABLE
from kactors.programs.files.host_files import HostFiles
from kactors.programs.files.open_files import on_machine
from kactors.programs.patches.file_calls import Call
from kactors.storage.disk_faults import DiskOperation

_BESIDE: Final = ("-journal", "-wal", "-shm", ".db", ".dir", ".pag")
"""The endings of the files that SQLite and dbm create for the path of a database."""
_CONNECTIONS_PER_COLLECTION: Final = 50
_OF_TIME: Final = ("date", "time", "datetime", "julianday", "unixepoch", "strftime")
_OF_KEYWORDS: Final = {"date": "date", "time": "time", "timestamp": "datetime"}
_ATTACHING: Final = (
    "SQLite's ATTACH and VACUUM INTO were refused, because they would use a real file: use "
    f"`Connection.backup`, or run the program {AS_EXECUTABLE}."
)


def open_database(call: Call, path: Any, *rest: Any, **options: Any) -> Any:
    """Implement the function ``open`` of dbm's modules."""
    if not (name := call.to_change(path)):
        return call.original(call.to_read(path), *rest, **options)
    with call.changing(path):
        real = call.host.claim(name)
        for other in filterfalse(call.host.owns, (name + suffix for suffix in _BESIDE)):
            call.host.claim(other)
    return call.original(real, *rest, **options)


def _file_of(database: str) -> str:
    """Return the path in SQLite's name of a database; empty if it is in memory or temporary."""
    if database.startswith("file:"):
        address = urlsplit(database)
        database = "" if "mode=memory" in address.query else unquote(address.path)
    return "" if database == ":memory:" else database


def connect(call: Call, connection: Any, database: Any, *rest: Any, **options: Any) -> None:
    """Implement the constructor of `sqlite3.Connection`, which `sqlite3.connect` calls as well."""
    text = os.fsdecode(database)
    call.files.databases_opened += 1
    if call.files.databases_opened % _CONNECTIONS_PER_COLLECTION == 0:
        # Only the collector closes what `with connect(...)` leaves open, and it is turned off.
        call.host.collect_garbage()

    def connect_to(real: str) -> None:
        where = f"file:{quote(real)}?{urlsplit(text).query}" if text.startswith("file:") else real
        call.original(connection, where, *rest, **options)

    try:
        if path := _file_of(text):
            open_database(call._replace(original=connect_to), path)
        else:
            call.original(connection, database, *rest, **options)
    except FileNotFoundError, NotADirectoryError:
        raise import_module("sqlite3").OperationalError("unable to open database file") from None
    with suppress(TypeError):  # the plain class has no weak references
        call.files.databases.add(connection)
    if hasattr(type(connection), "announce_write") and (file := call.to_change(path)):
        connection.announce_write = partial(call.host.mirror.announce, DiskOperation.WRITE, file)
    plain = import_module("sqlite3").Connection  # a user's subclass is not initialized yet
    plain.set_authorizer(connection, None)
    define = partial(plain.create_function, connection)
    define("random", 0, lambda: random.getrandbits(64) - 2**63)
    define("randomblob", 1, lambda size: os.urandom(max(1, int(size or 1))))
    for name in _OF_TIME:
        define(name, -1, partial(_at_time_of, call.host, name), deterministic=True)
    for keyword, name in _OF_KEYWORDS.items():
        define(f"current_{keyword}", 0, partial(_at_time_of, call.host, name))


def set_authorizer(call: Call, connection: Any, authorizer_callback: Any) -> None:
    """Implement that method of connections, so that SQL cannot open the machine's files."""
    sqlite = import_module("sqlite3")

    def authorize(action: int, name: str | None, *rest: Any) -> Any:
        # SQLite does not tell a name that is a parameter.
        if action == sqlite.SQLITE_ATTACH and (name is None or call.to_change(_file_of(name))):
            call.host.report(Notice("not-simulated", _ATTACHING, feature="sqlite-attach"))
            sys.stderr.write(f"{_ATTACHING}\n")  # SQLite's own error does not say why
            return sqlite.SQLITE_DENY
        return authorizer_callback(action, name, *rest) if authorizer_callback else sqlite.SQLITE_OK

    call.original(connection, authorize)


@cache
def _calculator() -> Any:
    """Return a connection that still has SQLite's own functions."""
    return import_module("_sqlite3").Connection(":memory:", check_same_thread=False)


@on_machine()
def _at_time_of(host: HostFiles, function: str, *arguments: Any) -> Any:
    """Call one of SQLite's functions for dates, with the host's time in place of the present."""
    values, place = list(arguments), int(function == "strftime")
    first = str(values[place]).lower() if len(values) > place else None
    if first in {None, "now", "subsec", "subsecond"}:
        now = datetime.fromtimestamp(host.now_ns() / 1e9, UTC).isoformat(timespec="milliseconds")
        values[place : place + (first == "now")] = [now]
    marks = ", ".join("?" * len(values))
    return _calculator().execute(f"select {function}({marks})", values).fetchone()[0]
