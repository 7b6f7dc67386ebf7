"""The options of a Python program's socket.

They are kept here, because the copies of a forked run share the real socket. The kernel checks
and rounds each value on a socket of its own.
"""

from __future__ import annotations

import _socket
import socket
import struct
from contextlib import closing
from functools import lru_cache
from typing import Any, Final

from kactors.programs.network.connection import CONNECT_RETRIES, Timeouts

_LEVELS: Final = {
    "SO": socket.SOL_SOCKET,
    "TCP": socket.IPPROTO_TCP,
    "IP": socket.IPPROTO_IP,
    "IPV6": socket.IPPROTO_IPV6,
}
_WITH_EFFECT: Final = {
    "SO_REUSEADDR": 0,
    "SO_REUSEPORT": 0,
    "SO_BROADCAST": 0,
    "SO_KEEPALIVE": 0,
    "SO_LINGER": 0,
    "SO_RCVTIMEO": 0,
    "SO_SNDTIMEO": 0,
    "SO_RCVBUF": 212_992,
    "SO_SNDBUF": 212_992,
    "TCP_KEEPIDLE": 7200,
    "TCP_KEEPINTVL": 75,
    "TCP_KEEPCNT": 9,
    "TCP_USER_TIMEOUT": 0,
    "TCP_SYNCNT": CONNECT_RETRIES,
    "IP_FREEBIND": 0,
    "IP_MULTICAST_TTL": 1,
    "IP_MULTICAST_LOOP": 1,
    "IPV6_MULTICAST_HOPS": 1,
    "IPV6_MULTICAST_LOOP": 1,
    "IPV6_V6ONLY": 0,
}
"""The defaults of Linux, because those of the machine may differ."""
HARMLESS: Final = {
    # The simulated network never delays data or their confirmation, and has no routers or queues.
    *("TCP_NODELAY", "TCP_QUICKACK", "TCP_FASTOPEN", "TCP_CONGESTION"),
    *("IP_TOS", "IPV6_TCLASS", "SO_PRIORITY"),
    *("IP_RECVERR", "IPV6_RECVERR"),  # glibc's resolver, whose connected sockets get errors anyway
    "IP_BIND_ADDRESS_NO_PORT",  # curl and nginx, to save ports
}
"""The options that give no warning where they have no effect, here and for executables."""
_NAMES: Final = {
    (_LEVELS[prefix], value): name
    for name, value in sorted(vars(socket).items(), key=lambda item: item[0] in _WITH_EFFECT)
    if (prefix := name.partition("_")[0]) in _LEVELS
    and not name.startswith(
        ("SO_VM_", "SO_J1939", "IP_DEFAULT", "IP_MAX", "IP_PMTU", "IPV6_RTHDR_")
    )
}
if keepalive := getattr(socket, "TCP_KEEPALIVE", 0):  # macOS
    _NAMES[socket.IPPROTO_TCP, keepalive] = "TCP_KEEPIDLE"
_NUMBER: Final = struct.Struct("i")
_LINGER: Final = struct.Struct("ii")
_TIME: Final = struct.Struct("li")
_MOST_BYTES: Final = 256
_MOST_BUFFER: Final = 4 << 20
_LEAST_BUFFERS: Final = {"SO_SNDBUF": 4608, "SO_RCVBUF": 2304}
_OF_INTERFACES: Final = ("SO_BINDTODEVICE", "IP_MULTICAST_IF")


def name_of(level: int, option: int) -> str:
    """Return the name of an option."""
    return _NAMES.get((level, option)) or f"{option} of level {level}"


@lru_cache(maxsize=1024)
def _as_kept(family: int, kind: int, level: int, option: int, *value: Any) -> bytes:
    """Return an option of a new socket, after it was set to a value if one is given."""
    with closing(_socket.socket(family, kind)) as sock:
        if value:
            sock.setsockopt(level, option, *value)
        try:
            return sock.getsockopt(level, option, _MOST_BYTES)
        except OSError:
            if not value:
                raise
            return b"it can only be set"


class Options:
    """The options of one socket.

    Attributes:
        values: those that were set, by their names.
    """

    def __init__(self, family: int, kind: int) -> None:
        self.values: dict[str, bytes] = {}
        self._socket = family, kind

    def set(self, level: int, option: int, value: Any, *size: int) -> bool:
        """Set an option; return False if that would matter on Linux, but has no effect here."""
        name = name_of(level, option)
        value = value if isinstance(value, int | str | None) else bytes(memoryview(value))
        # What the kernel makes of these would depend on the machine's limits and interfaces.
        if name in _LEAST_BUFFERS and isinstance(value, int):
            kept = _NUMBER.pack(max(2 * min(value, _MOST_BUFFER), _LEAST_BUFFERS[name]))
        elif name in _OF_INTERFACES and isinstance(value, bytes):
            kept = value
        else:
            kept = _as_kept(*self._socket, level, option, value, *size)
        self.values[name] = kept
        if name == "SO_LINGER":  # `close` never waits
            return not all(_LINGER.unpack(kept))
        return name in _WITH_EFFECT or name in HARMLESS or (value is not None and not any(kept))

    def get(self, level: int, option: int, size: int = 0) -> int | bytes:
        """Return an option as `socket.getsockopt` does."""
        name = name_of(level, option)
        value = self.values.get(name)
        if value is None:
            value = _as_kept(*self._socket, level, option)
            if name in _WITH_EFFECT and len(value) == _NUMBER.size:
                value = _NUMBER.pack(_WITH_EFFECT[name])
        return value[:size] if size else _number(value)

    def __getitem__(self, name: str) -> int:
        value = self.values.get(name)
        return _WITH_EFFECT[name] if value is None else _number(value)

    def seconds(self, name: str) -> float | None:
        """Return ``SO_RCVTIMEO`` or ``SO_SNDTIMEO``; None for no limit."""
        seconds, microseconds = _TIME.unpack_from(self.values.get(name, bytes(_TIME.size)))
        return float(seconds + microseconds / 1e6) or None

    @property
    def resets(self) -> bool:
        """True if ``SO_LINGER`` makes `close` reset the connection."""
        is_on, seconds = _LINGER.unpack(self.values.get("SO_LINGER", bytes(_LINGER.size)))
        return bool(is_on and not seconds)

    @property
    def timeouts(self) -> Timeouts:
        """The options that end a silent connection."""
        idle = self["TCP_KEEPIDLE"] if self["SO_KEEPALIVE"] else 0
        others = "TCP_KEEPINTVL", "TCP_KEEPCNT", "TCP_USER_TIMEOUT", "TCP_SYNCNT"
        return Timeouts(idle, *map(self.__getitem__, others))


def _number(value: bytes) -> int:
    return int(_NUMBER.unpack_from(value + bytes(_NUMBER.size))[0])
