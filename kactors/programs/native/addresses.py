"""Socket addresses in the messages of the tracer: ``struct address`` in ``sockets.h``."""

import socket
from _socket import inet_ntop  # an import of PySyncObj replaces that of `socket` with a broken one
from functools import lru_cache
from struct import Struct
from typing import Final

from kactors.programs.network.socket_rules import Address

ADDRESS_SIZE: Final = 20
_ADDRESS: Final = Struct("<16sH2x")
_MAPPED: Final = bytes(10) + b"\xff\xff"
"""Begins an IPv4 address within IPv6."""


def pack_address(address: str, port: int) -> bytes:
    """Return an address and a port in the tracer's form."""
    return _ADDRESS.pack(_as_bytes(address), port)


def unpack_address(data: bytes, index: int = 0) -> Address:
    """Return one of the addresses at the beginning of a message."""
    packed, port = _ADDRESS.unpack_from(data, index * ADDRESS_SIZE)
    return _as_text(packed), port


@lru_cache(maxsize=4096)
def _as_bytes(address: str) -> bytes:
    if ":" in address:
        return socket.inet_pton(socket.AF_INET6, address)
    return _MAPPED + socket.inet_aton(address)


@lru_cache(maxsize=4096)
def _as_text(packed: bytes) -> str:
    if packed.startswith(_MAPPED):
        return socket.inet_ntoa(packed[len(_MAPPED) :])
    return inet_ntop(socket.AF_INET6, packed)
