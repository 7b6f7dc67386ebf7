"""Peers: the requests that other hosts, in their present lives, have sent to this one."""

from collections.abc import Callable, Iterator
from typing import Final

from kactors.actors.turns import Turn
from kactors.runtime import CancelScope


class Peer:
    """One incarnation of another host.

    Attributes:
        seen: the numbers of its requests.
        serving: its requests that are being served by handlers that wait, by number; to be
            cancelled with their requesters.
        early: the numbers of its requests that wait for their actor to start, or in a mailbox.
        turns: the turns of those that a serial actor waits for and another kind of actor serves.
    """

    __slots__ = ("early", "incarnation", "seen", "serving", "turns")

    def __init__(self, incarnation: int) -> None:
        self.incarnation = incarnation
        self.seen = Deduplicator()
        self.serving: dict[int, CancelScope] = {}
        self.early: dict[int, None] = {}
        self.turns: dict[int, Turn] = {}


class Peers:
    """The present incarnations of the known hosts; earlier ones are forgotten.

    Args:
        on_new_life: called with the host and the incarnation at the first message after a restart.
    """

    def __init__(self, on_new_life: Callable[[str, int], None]) -> None:
        self._on_new_life = on_new_life
        self._peers: dict[str, Peer] = {}

    def __len__(self) -> int:
        return len(self._peers)

    def __iter__(self) -> Iterator[Peer]:
        return iter(self._peers.values())

    @property
    def under_way(self) -> int:
        """The number of requests that are being served, or wait for their actor to start."""
        return sum(len(peer.serving) + len(peer.early) for peer in self._peers.values())

    def is_under_way(self, host: str, number: int) -> bool:
        """Return whether a request of a host's present incarnation waits or is being served."""
        peer = self._peers.get(host)
        return peer is not None and (number in peer.serving or number in peer.early)

    def find(self, host: str, incarnation: int) -> Peer | None:
        """Return an incarnation of a host; None if a later one is known.

        The first message of a new life of a host cancels the work for its earlier life, whose
        requesters no longer exist.
        """
        known = self._peers.get(host)
        if known is not None and known.incarnation >= incarnation:
            return known if known.incarnation == incarnation else None
        peer = self._peers[host] = Peer(incarnation)
        if known is not None:
            for scope in tuple(known.serving.values()):
                scope.cancel("the asker's host has restarted")
            self._on_new_life(host, incarnation)
        return peer


GENERATION: Final = 4096
"""The size of a generation, in numbers; between one and two generations are remembered."""


class Deduplicator:
    """The recent message numbers of one incarnation of one host.

    The numbers of one sender's life rise, but the network may reorder them. The latest few thousand
    are remembered, in two generations: when the new one is full, the old one is forgotten, and
    whatever is not above all that was forgotten counts as a copy from then on. So nothing is ever
    carried out twice; a request that thousands of later ones have overtaken is lost instead, as the
    network may lose any. Source: the window of RFC 4303, section 3.4.3.
    """

    __slots__ = ("_floor", "_new", "_old")

    def __init__(self) -> None:
        self._new: dict[int, None] = {}
        self._old: dict[int, None] = {}
        self._floor = 0

    def __len__(self) -> int:
        return len(self._new) + len(self._old)

    def is_copy(self, number: int) -> bool:
        """Return whether ``number`` (1 or more) was seen before, and remember it."""
        new = self._new
        if number in new or number <= self._floor or number in self._old:
            return True
        new[number] = None
        if len(new) >= GENERATION:
            self._floor = max(self._floor, max(self._old, default=0))
            self._old, self._new = new, {}
        return False

    def forget(self, number: int) -> None:
        """Forget a number, so that a request with it is served if it arrives again."""
        self._new.pop(number, None)
        self._old.pop(number, None)
