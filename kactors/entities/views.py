"""A client's knowledge of the hosts, and the way by which it hears that one of them stops."""

from collections import deque
from collections.abc import Callable
from functools import cached_property, partial
from math import inf
from typing import Final

from kactors.actors.actor import Actor
from kactors.actors.errors import KilledError
from kactors.actors.handlers import serves_later
from kactors.actors.pending_reply import PendingReply
from kactors.actors.system import System
from kactors.actors.system_messages import SYSTEM
from kactors.entities.messages import DEPARTURE, AwaitDeparture, TryAgain, View
from kactors.entities.placement import NOBODY, Placement, address_of
from kactors.entities.replicated_store import GetView
from kactors.replication.addresses import AddressBook
from kactors.replication.client import ReplicaClient
from kactors.replication.errors import ClusterUnavailable
from kactors.runtime import Lock, current_time
from kactors.transport.envelope import Address

_FRESH_SECONDS: Final = 0.05
_QUERY_SECONDS: Final = 2.0
_LISTENERS_MAX: Final = 4096


class Views:
    """Keeps the latest view that a client has heard of.

    Attributes:
        group: the client of the Raft group.
        problem: the reason for which the group has not given its view; empty if it has.
        on_change: called after the placement has changed.
    """

    def __init__(self, owner: Actor | System, group: ReplicaClient) -> None:
        self.group = group
        self.placement = Placement(NOBODY)
        self.problem = ""
        self.on_change: Callable[[], None] = lambda: None
        self._owner = owner
        self._book = AddressBook()
        self._refreshing = Lock()
        self._refreshed_at = -inf
        #: The number of the `AwaitDeparture` for each life of a host.
        self._watches: dict[tuple[str, int], int] = {}

    @cached_property
    def system(self) -> System:
        """The actor system of the client's host."""
        return self._owner.life.system if isinstance(self._owner, Actor) else self._owner

    async def refresh(self) -> None:
        """Ask the Raft group for the view, unless another task has just done so."""
        asked_at, before = current_time() - _FRESH_SECONDS, self.placement
        async with self._refreshing:
            if self._refreshed_at < asked_at and self.placement is before:
                try:
                    self.adopt(await self.group.query(GetView(), timeout=_QUERY_SECONDS), before)
                except (ClusterUnavailable, KilledError) as error:  # a check outlives its owner
                    self.problem = str(error)
                self._refreshed_at = current_time()

    def adopt(self, view: View, replaced: Placement | None = None) -> None:
        """Take a view if it is later than the present one.

        Args:
            replaced: the placement at the time at which the group was asked for this view. That one
                is replaced whatever its epoch, because a new group begins to count again.
        """
        present = self.placement
        if view.epoch <= present.view.epoch and present is not replaced:
            return
        self.problem = ""
        if view != present.view:
            self.placement = Placement(view)
            others = [one for one in view.members if one.host != self.system.host.name]
            self._book.learn(
                self.system, [(one.host, one.address) for one in others if one.address]
            )
            self._watch([(one.host, one.life) for one in others])
            self.on_change()

    def _watch(self, lives: list[tuple[str, int]]) -> None:
        """Wait for the departure of these hosts, and no longer for that of others."""
        outgoing, source = self.system.outgoing, Address(self.system.host.name, SYSTEM)
        earlier, self._watches = self._watches, {}
        request = AwaitDeparture(self.placement.view)
        for host, life in lives:
            if (number := earlier.pop((host, life), None)) is None:
                target = address_of(host, DEPARTURE)
                number = outgoing.request_later(source, target, request, partial(self._hear, host))
            self._watches[host, life] = number
        for number in earlier.values():
            outgoing.withdraw(source, number)

    def _hear(self, host: str, answer: View | Exception) -> None:
        # After an error, the client notices the end of that host by its silence.
        if isinstance(answer, View):
            self.group.avoid(host)
            self.adopt(answer)


class Departure(Actor):
    """Keeps the requests of those who want to hear when this host stops.

    Args:
        listeners: the replies, which the region sends.
    """

    def __init__(self, views: Views, listeners: deque[PendingReply[View]]) -> None:
        self._views = views
        self._listeners = listeners

    @serves_later
    def listen(self, request: AwaitDeparture, reply: PendingReply[View]) -> None:
        """Add a listener, and take its view, so that a host that joins is known at once."""
        self._listeners.append(reply)
        if len(self._listeners) > _LISTENERS_MAX:
            self._listeners.popleft().refuse(TryAgain("it has too many listeners"))
        self._views.adopt(request.view)
