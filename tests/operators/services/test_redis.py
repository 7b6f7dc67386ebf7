"""The small Redis server answers as the real one does."""

import asyncio
from typing import Any

import pytest

from kactors.operators.services import Redis

OK = "+OK"
NOTHING = "$-1"
ONE, NONE = ":1", ":0"


def text(value: str) -> str:
    return f"${len(value)}\r\n{value}"


def several(*replies: str) -> str:
    return "\r\n".join([f"*{len(replies)}", *replies])


async def talk(*lines: str, seconds: float = 0.0) -> list[str]:
    """Send lines, as typed into a terminal, each so long after the last; return the replies."""
    reader, writer = await asyncio.open_connection("server", 6379)
    found = []
    for line in lines:
        writer.write(f"{line}\r\n".encode())
        await asyncio.sleep(0.01)
        found.append((await reader.read(10_000)).decode().removesuffix("\r\n"))
        await asyncio.sleep(seconds)
    writer.close()
    return found


DIALOGUES: dict[str, list[tuple[str, str]]] = {
    "texts": [
        ("SET a 0\nGET a", f"{OK}\r\n{text('0')}"),
        (several(text("a\r\nb")), "-ERR unknown command 'a  b': this small server has no such one"),
        ("SET a 1", OK),
        ("SET a 2 NX", NOTHING),
        ("INCRBY a 4", ":5"),
        ("SET a 7 GET", text("5")),
        ("MGET a b", several(text("7"), NOTHING)),
        ("APPEND a 8", ":2"),
        ("GETDEL a", text("78")),
        ("GET a", NOTHING),
        ("SET b 1 XX", NOTHING),
    ],
    "hashes": [
        ("HSET h x 1 y 2", ":2"),
        ("HINCRBY h x 9", ":10"),
        ("HSETNX h x 5", NONE),
        ("HGETALL h", several(text("x"), text("10"), text("y"), text("2"))),
        ("HDEL h x y", ":2"),
        ("EXISTS h", NONE),
    ],
    "lists": [
        ("RPUSH l a b a c", ":4"),
        ("LPUSH l z", ":5"),
        ("LREM l -1 a", ONE),
        ("LRANGE l 1 -1", several(text("a"), text("b"), text("c"))),
        ("LRANGE l -2 -1", several(text("b"), text("c"))),
        ("LRANGE l 0 -9", "*0"),
        ("RPOP l 2", several(text("c"), text("b"))),
        ("TYPE l", "+list"),
    ],
    "sets": [
        ("SADD s b a b", ":2"),
        ("SMEMBERS s", several(text("a"), text("b"))),
        ("SREM s a c", ONE),
        ("SISMEMBER s b", ONE),
        ("KEYS ?", several(text("s"))),
    ],
    "errors": [
        ("SET a x", OK),
        ("INCR a", "-ERR value is not an integer or out of range"),
        (several(text("SET"), text("empty"), text("")), OK),
        ("INCR empty", "-ERR value is not an integer or out of range"),
        ("EXPIRE none x", "-ERR value is not an integer or out of range"),
        ("HDEL h", "-ERR wrong number of arguments for 'hdel' command"),
        ("HMGET h", "-ERR wrong number of arguments for 'hmget' command"),
        ("HGET a x", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("GET", "-ERR wrong number of arguments for 'get' command"),
        ("SET a x y", "-ERR syntax error"),
        ("EVAL x 0", "-ERR unknown command 'eval': this small server has no such one"),
        ("EXEC", "-ERR EXEC without MULTI"),
    ],
    "transactions": [
        ("MULTI", OK),
        ("INCR n", "+QUEUED"),
        ("BLPOP q 0", "+QUEUED"),
        ("EXEC", several(ONE, NOTHING)),
        ("WATCH n", OK),
        ("INCR n", ":2"),
        ("MULTI", OK),
        ("GET n", "+QUEUED"),
        ("EXEC", NOTHING),
    ],
    "keys": [
        ("SET ab 1 PX 1300", OK),
        ("TTL ab", ONE),
        ("SET bb 1", OK),
        ("KEYS [^a]b", several(text("bb"))),
        ("LREM l x y", "-ERR value is not an integer or out of range"),
        ("EXISTS l", NONE),
        ("SELECT 1", OK),
        ("FLUSHALL", OK),
        ("SELECT 0", OK),
        ("DBSIZE", NONE),
    ],
    "versions": [
        ("HGET h x", NOTHING),
        ("HELLO 4", "-NOPROTO unsupported protocol version"),
        ("SELECT 16", "-ERR DB index is out of range"),
    ],
}


@pytest.mark.parametrize("name", DIALOGUES)
def test_commands_are_answered(ask: Any, name: str) -> None:
    lines, replies = zip(*DIALOGUES[name], strict=True)
    assert ask(Redis(), lambda: talk(*lines)) == list(replies)


def test_keys_expire_in_virtual_time(ask: Any) -> None:
    server = Redis()
    lines = ("SET a 1 EX 5", "TTL a", "PERSIST a", "EXPIRE a 3", "GET a", "GET a", "TTL a")
    found = ask(server, lambda: talk(*lines, seconds=2.0))
    assert found == [OK, ":3", ONE, ONE, text("1"), NOTHING, ":-2"]
    assert server.databases[0].values == {}


def test_a_test_can_read_a_key_that_expires(ask: Any) -> None:
    server = Redis()
    ask(server, lambda: talk("SET short 1 EX 1", "SET long 1 EX 60", seconds=1.0))
    assert [server.databases[0].get(key, bytes) for key in (b"short", b"long")] == [None, b"1"]


@pytest.mark.parametrize("ending", ["close", "abort"])
def test_a_client_that_is_gone_takes_no_element(ask: Any, ending: str) -> None:
    async def both() -> list[str]:
        _, writer = await asyncio.open_connection("server", 6379)
        writer.write(b"BLPOP q 0\r\n")
        await asyncio.sleep(1.0)
        getattr(writer.transport, ending)()
        await asyncio.sleep(1.0)
        return await talk("RPUSH q job", "LPOP q")

    assert ask(Redis(), both) == [ONE, text("job")]


def test_a_client_can_wait_for_an_element_and_for_messages(ask: Any) -> None:
    """In the third version of the protocol, which tells messages from replies."""

    async def both() -> list[str]:
        reader, writer = await asyncio.open_connection("server", 6379)
        writer.write(b"HELLO 3\r\nSUBSCRIBE news\r\nBLPOP q 60\r\n")
        await asyncio.sleep(1.0)
        await reader.read(10_000)
        found = await talk("PUBLISH news hello", "LPUSH q job", "PUBLISH other x")
        writer.write(b"BLPOP q 1\r\n")
        await asyncio.sleep(2.0)
        writer.close()
        return [*found, (await reader.read(10_000)).decode()]

    message = f">3\r\n{text('message')}\r\n{text('news')}\r\n{text('hello')}\r\n"
    element = f"{several(text('q'), text('job'))}\r\n"
    assert ask(Redis(), both) == [ONE, ONE, NONE, f"{message}{element}_\r\n"]
