"""A minimal DNS server, for the resolvers of programs."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable
from struct import Struct
from typing import Final

NAMESERVER: Final = "169.254.20.10"
"""The name server of hosts, at the address of Kubernetes' node-local cache of DNS."""

_HEAD: Final = Struct(">HHHHHH")
_QUESTION: Final = Struct(">HH")
_RECORD: Final = Struct(">HHHIH")
_A, _AAAA = 1, 28
_IS_ANSWER: Final = 0x8580
"""An authoritative answer, where recursion is wanted and available."""
_NO_SUCH_NAME: Final = 3
_SECONDS: Final = 5


def answer_to(query: bytes, addresses_of: Callable[[str], list[str]]) -> bytes:
    """Return the response to an address query; empty if the message is invalid.

    Args:
        query: a DNS message.
        addresses_of: returns the addresses of a name; empty if it does not exist.
    """
    if len(query) < _HEAD.size:
        return b""
    number, _, questions, *_rest = _HEAD.unpack_from(query)
    question = _name_at(query, _HEAD.size)
    if questions != 1 or question is None:
        return b""
    name, end = question
    if len(query) < end + _QUESTION.size:
        return b""
    kind, _ = _QUESTION.unpack_from(query, end)
    addresses = [ipaddress.ip_address(address) for address in addresses_of(name)]
    version = {_A: 4, _AAAA: 6}.get(kind)
    records = [
        _RECORD.pack(0xC000 | _HEAD.size, kind, 1, _SECONDS, len(address.packed)) + address.packed
        for address in addresses
        if address.version == version
    ]
    flags = _IS_ANSWER | (0 if addresses else _NO_SUCH_NAME)
    head = _HEAD.pack(number, flags, 1, len(records), 0, 0)
    return head + query[_HEAD.size : end + _QUESTION.size] + b"".join(records)


def _name_at(message: bytes, at: int) -> tuple[str, int] | None:
    """Return a name in a message, and its end; None if the message is truncated."""
    labels: list[bytes] = []
    while at < len(message):
        size = message[at]
        at += 1
        if not size:
            return b".".join(labels).decode("ascii", "replace").lower(), at
        if size > 63 or at + size > len(message):
            return None
        labels.append(message[at : at + size])
        at += size
    return None
