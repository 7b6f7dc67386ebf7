"""The Redis commands that use one database."""

import inspect
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase
from typing import Any, Final

from kactors.operators.services.redis_data import Database
from kactors.operators.services.resp import CommandError, SimpleString

Command = Callable[..., Any]
OK: Final = SimpleString("OK")
_TYPES: Final[dict[type, str]] = {bytes: "string", dict: "hash", list: "list", set: "set"}


def call(name: str, command: Command, *arguments: Any) -> Any:
    """Call a command with its arguments.

    Raises:
        CommandError: there are too many arguments, or too few, or it fails.
    """
    try:
        inspect.signature(command).bind(*arguments)
    except TypeError as error:
        text = f"ERR wrong number of arguments for '{name}' command"
        raise CommandError(text) from error
    return command(*arguments)


def integer(text: bytes) -> int:
    """Parse an integer argument.

    Raises:
        CommandError: the text is not an integer.
    """
    try:
        return int(text)
    except ValueError as error:
        raise CommandError("ERR value is not an integer or out of range") from error


# -- keys ----------------------------------------------------------------------------------


def _delete_keys(db: Database, key: bytes, *keys: bytes) -> int:
    return sum(db.has(name) and db.delete(name) for name in (key, *keys))


def _count_existing(db: Database, key: bytes, *keys: bytes) -> int:
    return sum(map(db.has, (key, *keys)))


def _type_of_key(db: Database, key: bytes) -> SimpleString:
    value = db.get(key, object)
    return SimpleString("none" if value is None else _TYPES[type(value)])


def _matching_keys(db: Database, pattern: bytes) -> list[bytes]:
    return [key for key in db.present() if fnmatchcase(key, pattern.replace(b"[^", b"[!"))]


def _scan(db: Database, cursor: bytes, *options: bytes) -> list[Any]:
    """Return all keys at once, as the protocol permits."""
    integer(cursor)
    settings = _options(options, {b"MATCH": 1, b"COUNT": 1, b"TYPE": 1})
    keys = _matching_keys(db, settings.get(b"MATCH", b"*"))
    if kind := settings.get(b"TYPE"):
        keys = [key for key in keys if _type_of_key(db, key).text.encode() == kind.lower()]
    return [b"0", keys]


def _expire_command(unit: float) -> Command:
    def set_expiry(db: Database, key: bytes, time: bytes) -> int:
        seconds = integer(time) * unit
        if exists := db.has(key):
            db.expire(key, seconds)
        return int(exists)

    return set_expiry


def _ttl_command(unit: float) -> Command:
    def left(db: Database, key: bytes) -> int:
        """Return the time to live of a key."""
        if not db.has(key):
            return -2
        seconds = db.left(key)
        return -1 if seconds is None else int(seconds / unit + 0.5)

    return left


def _remove_expiry(db: Database, key: bytes) -> int:
    if not db.has(key) or db.left(key) is None:
        return 0
    db.expire(key, None)
    return 1


def _options(words: Sequence[bytes], known: dict[bytes, int]) -> dict[bytes, Any]:
    """Parse options, each with a known number of values."""
    options: dict[bytes, Any] = {}
    rest = list(words)
    while rest:
        name = rest.pop(0).upper()
        if name not in known or len(rest) < known[name]:
            raise CommandError("ERR syntax error")
        options[name] = rest.pop(0) if known[name] else True
    return options


# -- texts and numbers -----------------------------------------------------------------------

_SET_OPTIONS: Final = {b"NX": 0, b"XX": 0, b"GET": 0, b"KEEPTTL": 0, b"EX": 1, b"PX": 1}


def _set_string(db: Database, key: bytes, value: bytes, *options: bytes) -> Any:
    settings = _options(options, _SET_OPTIONS)
    before = db.get(key, bytes) if b"GET" in settings else None
    if (b"NX" in settings and db.has(key)) or (b"XX" in settings and not db.has(key)):
        return before
    seconds = db.left(key) if b"KEEPTTL" in settings and db.has(key) else None
    for name, unit in ((b"EX", 1.0), (b"PX", 0.001)):
        if name in settings:
            seconds = integer(settings[name]) * unit
            if seconds <= 0:
                raise CommandError("ERR invalid expire time in 'set' command")
    db.put(key, value, seconds)
    return before if b"GET" in settings else OK


def _get_and_delete(db: Database, key: bytes) -> bytes | None:
    value = db.get(key, bytes)
    if value is not None:
        db.delete(key)
    return value


def _set_many(db: Database, *pairs: bytes) -> SimpleString:
    if len(pairs) % 2 or not pairs:
        raise CommandError("ERR wrong number of arguments for 'mset' command")
    for key, value in zip(pairs[::2], pairs[1::2], strict=True):
        db.put(key, value)
    return OK


def _get_many(db: Database, key: bytes, *keys: bytes) -> list[bytes | None]:
    values = [db.get(name, object) for name in (key, *keys)]
    return [value if isinstance(value, bytes) else None for value in values]


def _increment(db: Database, key: bytes, by: int) -> int:
    text = db.get(key, bytes)
    value = by if text is None else integer(text) + by
    db.put(key, b"%d" % value, db.left(key))
    return value


def _append_string(db: Database, key: bytes, value: bytes) -> int:
    joined = (db.get(key, bytes) or b"") + value
    db.put(key, joined, db.left(key))
    return len(joined)


# -- hashes ------------------------------------------------------------------------------------


def _hash_set(db: Database, key: bytes, *pairs: bytes) -> int:
    if len(pairs) % 2 or not pairs:
        raise CommandError("ERR wrong number of arguments for 'hset' command")
    fields = db.change(key, dict)
    before = len(fields)
    fields.update(zip(pairs[::2], pairs[1::2], strict=True))
    return len(fields) - before


def _hash_set_new(db: Database, key: bytes, field: bytes, value: bytes) -> int:
    return 0 if field in _hash_get_all(db, key) else _hash_set(db, key, field, value)


def _hash_get_all(db: Database, key: bytes) -> dict[bytes, bytes]:
    return dict(db.get(key, dict) or {})


def _hash_get_many(db: Database, key: bytes, field: bytes, *fields: bytes) -> list[bytes | None]:
    return list(map(_hash_get_all(db, key).get, (field, *fields)))


def _hash_delete(db: Database, key: bytes, field: bytes, *fields: bytes) -> int:
    stored = db.change(key, dict)
    count = sum(stored.pop(name, None) is not None for name in (field, *fields))
    db.drop_empty(key)
    return count


def _hash_increment(db: Database, key: bytes, field: bytes, by: bytes) -> int:
    value = integer(_hash_get_all(db, key).get(field, b"0")) + integer(by)
    db.change(key, dict)[field] = b"%d" % value
    return value


# -- lists ---------------------------------------------------------------------------------------


def _push_command(*, left: bool) -> Command:
    def push_values(db: Database, key: bytes, value: bytes, *values: bytes) -> int:
        items = db.change(key, list)
        for item in (value, *values):
            items.insert(0 if left else len(items), item)
        return len(items)

    return push_values


def _pop_command(*, left: bool) -> Command:
    def pop_values(db: Database, key: bytes, count: bytes | None = None) -> Any:
        wanted = 1 if count is None else integer(count)
        if not db.get(key, list):
            return None
        items = db.change(key, list)
        taken = [items.pop(0 if left else -1) for _ in range(min(wanted, len(items)))]
        db.drop_empty(key)
        return taken[0] if count is None else taken

    return pop_values


def _list_range(db: Database, key: bytes, first: bytes, last: bytes) -> list[bytes]:
    items = db.get(key, list) or []
    begin, end = (max(0, n + len(items)) if n < 0 else n for n in map(integer, (first, last)))
    return items[begin : end + 1] if integer(last) >= -len(items) else []


def _list_remove(db: Database, key: bytes, count: bytes, value: bytes) -> int:
    """Remove equal elements: ``count`` from the left, from the right if negative, all if 0."""
    wanted = integer(count)
    items = db.change(key, list)
    places = [index for index, item in enumerate(items) if item == value]
    chosen = places[wanted:] if wanted < 0 else places[: wanted or None]
    for index in reversed(chosen):
        del items[index]
    db.drop_empty(key)
    return len(chosen)


# -- sets ----------------------------------------------------------------------------------------


def _set_members(db: Database, key: bytes) -> set[bytes]:
    return set(db.get(key, set) or ())


def _set_add(db: Database, key: bytes, member: bytes, *members: bytes) -> int:
    stored = db.change(key, set)
    before = len(stored)
    stored.update((member, *members))
    return len(stored) - before


def _set_remove(db: Database, key: bytes, member: bytes, *members: bytes) -> int:
    stored = db.change(key, set)
    before = len(stored)
    stored.difference_update((member, *members))
    db.drop_empty(key)
    return before - len(stored)


COMMANDS: Final[dict[str, Command]] = {
    "append": _append_string,
    "dbsize": lambda db: len(db.present()),
    "decr": lambda db, key: _increment(db, key, -1),
    "decrby": lambda db, key, by: _increment(db, key, -integer(by)),
    "del": _delete_keys,
    "exists": _count_existing,
    "expire": _expire_command(1.0),
    "get": lambda db, key: db.get(key, bytes),
    "getdel": _get_and_delete,
    "hdel": _hash_delete,
    "hexists": lambda db, key, field: int(field in _hash_get_all(db, key)),
    "hget": lambda db, key, field: _hash_get_all(db, key).get(field),
    "hgetall": _hash_get_all,
    "hincrby": _hash_increment,
    "hkeys": lambda db, key: list(_hash_get_all(db, key)),
    "hlen": lambda db, key: len(_hash_get_all(db, key)),
    "hmget": _hash_get_many,
    "hset": _hash_set,
    "hsetnx": _hash_set_new,
    "hvals": lambda db, key: list(_hash_get_all(db, key).values()),
    "incr": lambda db, key: _increment(db, key, 1),
    "incrby": lambda db, key, by: _increment(db, key, integer(by)),
    "keys": _matching_keys,
    "llen": lambda db, key: len(db.get(key, list) or ()),
    "lpop": _pop_command(left=True),
    "lpush": _push_command(left=True),
    "lrange": _list_range,
    "lrem": _list_remove,
    "mget": _get_many,
    "mset": _set_many,
    "persist": _remove_expiry,
    "pexpire": _expire_command(0.001),
    "pttl": _ttl_command(0.001),
    "rpop": _pop_command(left=False),
    "rpush": _push_command(left=False),
    "sadd": _set_add,
    "scan": _scan,
    "scard": lambda db, key: len(_set_members(db, key)),
    "set": _set_string,
    "setex": lambda db, key, time, value: _set_string(db, key, value, b"EX", time),
    "setnx": lambda db, key, value: int(_set_string(db, key, value, b"NX") is OK),
    "sismember": lambda db, key, member: int(member in _set_members(db, key)),
    "smembers": _set_members,
    "srem": _set_remove,
    "ttl": _ttl_command(1.0),
    "type": _type_of_key,
    "unlink": _delete_keys,
}
"""Functions of a database and what was sent, by the names of their commands."""
