"""RESP, the protocol of Redis, in versions 2 and 3."""

import asyncio
from collections.abc import Mapping
from typing import Any

import attrs


class CommandError(Exception):
    """A command has failed; the message begins with an error code such as ``ERR``."""


@attrs.frozen
class SimpleString:
    """A simple string reply, such as ``OK``."""

    text: str


@attrs.frozen
class Push:
    """A message that is not a reply to a command."""

    parts: tuple[Any, ...]


def encode(value: Any, version: int) -> bytes:
    """Encode a reply; version 2 uses lists instead of maps and sets."""
    match value:
        case None:
            return b"_\r\n" if version >= 3 else b"$-1\r\n"
        case SimpleString():
            return f"+{value.text}\r\n".encode()
        case CommandError():
            return f"-{value}".replace("\r", " ").replace("\n", " ").encode() + b"\r\n"
        case int():
            return b":%d\r\n" % value
        case bytes():
            return b"$%d\r\n%b\r\n" % (len(value), value)
        case str():
            return encode(value.encode(), version)
        case Push():
            return _encode_sequence(">" if version >= 3 else "*", value.parts, version)
        case Mapping():
            flat = [part for pair in value.items() for part in pair]
            if version >= 3:
                return f"%{len(value)}\r\n".encode() + b"".join(encode(e, version) for e in flat)
            return _encode_sequence("*", flat, version)
        case set():
            return _encode_sequence("~" if version >= 3 else "*", sorted(value), version)
    return _encode_sequence("*", value, version)


def _encode_sequence(sign: str, parts: Any, version: int) -> bytes:
    return f"{sign}{len(parts)}\r\n".encode() + b"".join(encode(part, version) for part in parts)


async def read_command(reader: asyncio.StreamReader) -> list[bytes]:
    """Return the next command with its arguments.

    Raises:
        asyncio.IncompleteReadError: the connection has ended.
        CommandError: this is not the protocol of Redis.
    """
    line = await _read_line(reader)
    if not line.startswith(b"*"):
        return line.split()  # as typed into a terminal
    words = []
    for _ in range(_parse_length(line)):
        size = _parse_length(await _read_line(reader))
        words.append((await reader.readexactly(size + 2))[:-2])
    return words


async def _read_line(reader: asyncio.StreamReader) -> bytes:
    return (await reader.readuntil(b"\n"))[:-1].removesuffix(b"\r")


def _parse_length(line: bytes) -> int:
    if line[:1] not in (b"*", b"$") or not line[1:].isdigit():
        raise CommandError(f"ERR Protocol error: expected a length, got {line[:20]!r}")
    return int(line[1:])
