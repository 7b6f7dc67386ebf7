"""The ports of a simulated host, with the rules of Linux for sharing them."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Final

from kactors.interpreter import classes

EVERY: Final = ""
"""Stands for all addresses of a host, of both IP families."""
LOCAL: Final = "localhost"
"""Stands for all loopback addresses."""
ANY_V4: Final = "0.0.0.0"  # noqa: S104 - a simulated address
ANY_V6: Final = "::"
"""Stands for all IPv6 addresses, as with the socket option ``IPV6_V6ONLY``."""
_WILDCARDS: Final = {EVERY: 0, ANY_V4: 1, ANY_V6: 1, LOCAL: 2}
_SPECIFIC: Final = 3
_CONNECTED: Final = 4


def is_loopback(address: str) -> bool:
    """Return whether an address is reached only from the host itself."""
    return address.startswith("127.") or address in {"::1", LOCAL}


def covers(bound: str, address: str) -> bool:
    """Return whether a socket that is bound to one address receives packets for another."""
    if bound in {EVERY, address}:
        return True
    if bound in {ANY_V4, ANY_V6}:
        return address != EVERY and (":" in bound) == (":" in address)
    return bound == LOCAL and is_loopback(address)


def _addresses_overlap(first: str, second: str) -> bool:
    if LOCAL in {first, second} and ANY_V6 in {first, second}:
        return True
    return covers(first, second) or covers(second, first)


@classes.define(eq=False)
class Binding[Receiver]:
    """A socket's claim to an address and a port.

    Attributes:
        address: an address of the host, or one of the wildcards of this module.
        reuse_address: whether it shares the port with others that say so (``SO_REUSEADDR``).
        reuse_port: whether it shares the arriving traffic, too (``SO_REUSEPORT``).
        listens: whether it accepts connections, which ends the effect of ``reuse_address``.
        receiver: takes the traffic; None as long as the port is only reserved.
        peer: the only address and port from which it receives, if there is one.
    """

    address: str
    port: int
    reuse_address: bool = False
    reuse_port: bool = False
    listens: bool = False
    receiver: Receiver | None = None
    peer: tuple[str, int] | None = None

    def excludes(self, other: Binding[Receiver]) -> bool:
        """Return whether another socket cannot be bound beside this one."""
        if self is other or (self.reuse_port and other.reuse_port):
            return False
        if self.reuse_address and other.reuse_address and not self.listens:
            return False
        return _addresses_overlap(self.address, other.address)

    @property
    def rank(self) -> int:
        """The precedence among sockets that could receive a packet."""
        return _WILDCARDS.get(self.address, _SPECIFIC) + (_CONNECTED if self.peer else 0)


class Ports[Receiver]:
    """The bound sockets of one protocol on one host."""

    __slots__ = ("_bindings",)

    def __init__(self) -> None:
        self._bindings: dict[int, list[Binding[Receiver]]] = {}

    def __contains__(self, port: int) -> bool:
        return port in self._bindings

    def __iter__(self) -> Iterator[Binding[Receiver]]:
        return chain.from_iterable(self._bindings.values())

    def at(self, port: int) -> tuple[Binding[Receiver], ...]:
        """Return the bindings of a port, the oldest first."""
        return tuple(self._bindings.get(port, ()))

    def add(self, binding: Binding[Receiver]) -> bool:
        """Add a binding, or check one again; return False if its address is in use."""
        others = self.at(binding.port)
        if any(other.excludes(binding) for other in others):
            return False
        if binding not in others:
            self._bindings.setdefault(binding.port, []).append(binding)
        return True

    def remove(self, binding: Binding[Receiver]) -> None:
        """Remove a binding, if it is still there."""
        bindings = self._bindings.get(binding.port, [])
        if binding in bindings:
            bindings.remove(binding)
            if not bindings:
                del self._bindings[binding.port]

    def clear(self) -> None:
        """Remove all bindings."""
        self._bindings.clear()

    def receivers(
        self, address: str, port: int, sender: tuple[str, int]
    ) -> list[Binding[Receiver]]:
        """Return all bindings that could take a packet; its address may be a wildcard, too."""
        return [
            binding
            for binding in self._bindings.get(port, ())
            if binding.receiver is not None
            and binding.peer in {None, sender}
            and _addresses_overlap(binding.address, address)
        ]

    def find(self, address: str, port: int, sender: tuple[str, int]) -> Receiver | None:
        """Return the receiver of a packet: the most specific one, and of equal ones the latest.

        Sockets with ``SO_REUSEPORT`` share the senders. Linux uses a hash with a secret for that;
        here the sender's port decides.
        """
        bindings = self.receivers(address, port, sender)
        if len(bindings) < 2:
            return bindings[0].receiver if bindings else None
        rank = max(binding.rank for binding in bindings)
        best = [binding for binding in bindings if binding.rank == rank]
        return best[sender[1] % len(best) if best[-1].reuse_port else -1].receiver
