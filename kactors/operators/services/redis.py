"""An in-memory Redis server: strings, hashes, lists, sets, expiry, transactions, channels."""

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, Final

from kactors.operators.services.redis_commands import COMMANDS, OK, Command, call, integer
from kactors.operators.services.redis_data import Database
from kactors.operators.services.resp import CommandError, Push, SimpleString, encode, read_command

_DATABASES: Final = 16
_QUEUED: Final = SimpleString("QUEUED")
_PONG: Final = SimpleString("PONG")
_SENT = sentinel("_SENT")
"""Stands for a reply that was sent already."""
#: The commands that take effect immediately, also within a transaction.
_AT_ONCE: Final = ("multi", "exec", "discard", "watch", "quit")


class Redis:
    """A server for programs under test: ``cluster.run_service(Redis(), name="redis")``.

    It has no scripts, streams and sorted sets, and accepts any password. Its data survives restarts
    of the host, as if it were on a disk.

    Args:
        port: the port of the server.

    Attributes:
        databases: by their numbers, as `kactors.operators.services.redis_data.Database`.
    """

    def __init__(self, port: int = 6379) -> None:
        self.port = port
        self._loop: asyncio.AbstractEventLoop | None = None
        self.databases = [Database(self._now) for _ in range(_DATABASES)]
        self.channels: dict[bytes, dict[_Session, None]] = {}
        self.pushed = asyncio.Event()

    def __call__(self) -> Coroutine[Any, Any, None]:
        """Return the main coroutine."""
        return self._serve()

    def _now(self) -> float:
        """Return the server's time, also to a test that reads the data from outside its loop."""
        return (self._loop or asyncio.get_running_loop()).time()

    async def _serve(self) -> None:
        """Accept connections forever."""
        self._loop = asyncio.get_running_loop()
        self.channels.clear()
        self.pushed = asyncio.Event()
        server = await asyncio.start_server(self._connected, port=self.port)
        await server.serve_forever()

    async def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one client's commands until it disconnects."""
        session = _Session(self, reader, writer)
        try:
            while not session.ended:
                words = await read_command(reader)
                if words:
                    session.reply(await session.answer(words))
                    await writer.drain()
        except CommandError as error:  # of the protocol itself
            session.reply(error)
        except asyncio.IncompleteReadError, OSError:
            pass
        finally:
            session.leave()
            writer.close()


def _flush(*databases: Database) -> SimpleString:
    for database in databases:
        for key in database.present():
            database.delete(key)
    return OK


class _Session:
    """A connection, with its protocol version, database, transaction and channels."""

    def __init__(
        self, server: Redis, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.ended = False
        self._server = server
        self._reader, self._writer = reader, writer
        self._version = 2
        self._database = server.databases[0]
        self._queued: list[list[bytes]] | None = None
        self._broken = self._executing = False
        self._watched: list[tuple[Database, bytes, int]] = []
        self._own: dict[str, Command] = {
            "blpop": partial(self._blocking_pop, "lpop"),
            "brpop": partial(self._blocking_pop, "rpop"),
            "client": self._command_client,
            "discard": self._command_discard,
            "echo": lambda text: text,
            "exec": self._command_exec,
            "flushall": lambda *_: _flush(*server.databases),
            "flushdb": lambda *_: _flush(self._database),
            "hello": self._command_hello,
            "auth": lambda *_: OK,
            "multi": self._begin,
            "ping": lambda text=_PONG: text,
            "publish": self._command_publish,
            "quit": self._command_quit,
            "select": self._command_select,
            "subscribe": self._command_subscribe,
            "unsubscribe": self._command_unsubscribe,
            "unwatch": self._command_unwatch,
            "watch": self._command_watch,
        }

    def reply(self, value: Any) -> None:
        """Send a reply."""
        if value is not _SENT:
            self._writer.write(encode(value, self._version))

    async def answer(self, words: list[bytes]) -> Any:
        """Return the reply to a command, which may be an error."""
        name = words[0].decode("latin-1").lower()
        if self._queued is not None and name not in _AT_ONCE:
            if name in COMMANDS or name in self._own:
                self._queued.append(words)
                return _QUEUED
            self._broken = True
        try:
            return await self._run_command(name, words[1:])
        except CommandError as error:
            return error

    async def _run_command(self, name: str, arguments: list[bytes]) -> Any:
        if name in self._own:
            reply = call(name, self._own[name], *arguments)
            return await reply if asyncio.iscoroutine(reply) else reply
        if name not in COMMANDS:
            raise CommandError(f"ERR unknown command '{name}': this small server has no such one")
        reply = call(name, COMMANDS[name], self._database, *arguments)
        if name in {"lpush", "rpush"}:
            self._server.pushed.set()
        return reply

    # -- the connection ------------------------------------------------------------------------

    def _command_hello(self, version: bytes = b"", *_: bytes) -> dict[str, Any]:
        wanted = integer(version) if version else self._version
        if wanted not in {2, 3}:
            raise CommandError("NOPROTO unsupported protocol version")
        self._version = wanted
        about = {"server": "redis", "version": "7.4.0", "proto": wanted, "id": 1}
        return {**about, "mode": "standalone", "role": "master", "modules": []}

    def _command_client(self, subcommand: bytes, *_: bytes) -> Any:
        if subcommand.upper() not in {b"SETNAME", b"SETINFO"}:
            raise CommandError(f"ERR unknown subcommand '{subcommand.decode('latin-1')}'")
        return OK

    def _command_select(self, number: bytes) -> SimpleString:
        if not 0 <= integer(number) < _DATABASES:
            raise CommandError("ERR DB index is out of range")
        self._database = self._server.databases[integer(number)]
        return OK

    def _command_quit(self) -> SimpleString:
        self.ended = True
        return OK

    # -- transactions --------------------------------------------------------------------------

    def _begin(self) -> SimpleString:
        """Start a transaction: the command MULTI."""
        if self._queued is not None:
            raise CommandError("ERR MULTI calls can not be nested")
        self._queued, self._broken = [], False
        return OK

    def _command_discard(self) -> SimpleString:
        if self._queued is None:
            raise CommandError("ERR DISCARD without MULTI")
        self._queued = None
        return self._command_unwatch()

    def _command_watch(self, key: bytes, *keys: bytes) -> SimpleString:
        if self._queued is not None:
            raise CommandError("ERR WATCH inside MULTI is not allowed")
        for watched_key in (key, *keys):
            self._database.has(watched_key)  # it may have expired
            self._watched.append(
                (self._database, watched_key, self._database.versions.get(watched_key, 0))
            )
        return OK

    def _command_unwatch(self) -> SimpleString:
        self._watched.clear()
        return OK

    async def _command_exec(self) -> Any:
        if self._queued is None:
            raise CommandError("ERR EXEC without MULTI")
        queued, self._queued = self._queued, None
        for database, key, _ in self._watched:
            database.has(key)
        unchanged = all(db.versions.get(key, 0) == seen for db, key, seen in self._watched)
        self._watched.clear()
        if self._broken:
            raise CommandError("EXECABORT Transaction discarded because of previous errors.")
        if not unchanged:
            return None
        self._executing = True
        replies = [await self.answer(words) for words in queued]
        self._executing = False
        return replies

    # -- waiting for elements ------------------------------------------------------------------

    async def _blocking_pop(self, name: str, *arguments: bytes) -> Any:
        """Remove an element from the first non-empty list, waiting up to a timeout."""
        *keys, seconds = arguments or (b"",)
        if not keys:
            raise CommandError(f"ERR wrong number of arguments for 'b{name}' command")
        try:
            limit = float(seconds) or None
        except ValueError as error:
            raise CommandError("ERR timeout is not a float or out of range") from error
        with suppress(TimeoutError):
            async with asyncio.timeout(limit):
                while True:
                    for key in keys:
                        popped = COMMANDS[name](self._database, key)
                        if popped is not None:
                            return [key, popped]
                    if self._executing:
                        return None
                    self._server.pushed.clear()
                    await self._server.pushed.wait()
                    if self._reader.at_eof() or self._writer.is_closing():
                        return None  # the client is gone, so an element would be lost
        return None

    # -- channels ------------------------------------------------------------------------------

    def _command_publish(self, channel: bytes, message: bytes) -> int:
        sessions = tuple(self._server.channels.get(channel, ()))
        for session in sessions:
            session.reply(Push((b"message", channel, message)))
        return len(sessions)

    def _command_subscribe(self, *channels: bytes) -> Any:
        for channel in channels:
            self._server.channels.setdefault(channel, {})[self] = None
            self.reply(Push((b"subscribe", channel, self._subscription_count())))
        return _SENT

    def _command_unsubscribe(self, *channels: bytes) -> Any:
        own = [name for name, sessions in self._server.channels.items() if self in sessions]
        for channel in channels or own or (None,):
            if channel is not None:
                self._server.channels.get(channel, {}).pop(self, None)
            self.reply(Push((b"unsubscribe", channel, self._subscription_count())))
        return _SENT

    def _subscription_count(self) -> int:
        return sum(self in sessions for sessions in self._server.channels.values())

    def leave(self) -> None:
        """Remove the connection."""
        for sessions in self._server.channels.values():
            sessions.pop(self, None)
