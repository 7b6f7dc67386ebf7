"""A client's knowledge of the hosts, and the way by which it hears that one of them stops."""

from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property, partial
from math import inf
from typing import Final

from kactors.actors.actor import Actor
from kactors.actors.errors import KilledError, LifeOverError, NotRunningError, ResetError
from kactors.actors.handlers import serves_later
from kactors.actors.pending_reply import PendingReply
from kactors.actors.system import System
from kactors.actors.turns import outside_of_turn
from kactors.entities.messages import DEPARTURE, AwaitDeparture, TryAgain, View
from kactors.entities.placement import NOBODY, Placement, address_of
from kactors.entities.replicated_store import GetView
from kactors.replication.addresses import AddressBook
from kactors.replication.client import ReplicaClient
from kactors.replication.errors import ClusterUnavailable
from kactors.runtime import Lock, current_time, sleep

_FRESH_SECONDS: Final = 0.05
_QUERY_SECONDS: Final = 2.0
#: A new client does not know which members are up, so its first attempts are short.
_FIRST_QUERIES_SECONDS: Final = (0.25, 0.25)
#: The pauses between the queries for a view without a host that has stopped or crashed.
_REMOVAL_PAUSES_SECONDS: Final = (0.1, 0.2, 0.4, 1.0, 2.0, 4.0)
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
                    self.adopt(await self._query(), before)
                except (ClusterUnavailable, KilledError) as error:  # a check outlives its owner
                    self.problem = str(error)
                self._refreshed_at = current_time()

    async def _query(self) -> View:
        if self._refreshed_at == -inf and self.placement.view is NOBODY:
            for seconds in _FIRST_QUERIES_SECONDS:
                with suppress(ClusterUnavailable):
                    return await self.group.query(GetView(), timeout=seconds)
        return await self.group.query(GetView(), timeout=_QUERY_SECONDS)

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
        outgoing, source = self.system.outgoing, self.system.address
        earlier, self._watches = self._watches, {}
        request = AwaitDeparture(self.placement.view)
        for host, life in lives:
            if (number := earlier.pop((host, life), None)) is None:
                # A host that is back dials the other members, but not its clients.
                if redial := getattr(self.system.transport, "redial", None):
                    redial(host)
                target, hear = address_of(host, DEPARTURE), partial(self._hear, host, life)
                number = outgoing.request_later(source, target, request, hear)
            self._watches[host, life] = number
        for number in earlier.values():
            outgoing.withdraw(source, number)

    def _hear(self, host: str, life: int, answer: View | Exception) -> None:
        """Take the end of a watch. Of a host that cannot be watched, only silence tells."""
        if self.system.has_ended:
            return
        if isinstance(answer, ResetError):
            lives = list(self._watches)
            del self._watches[host, life]
            self._watch(lives)
        elif isinstance(answer, View | NotRunningError | LifeOverError):
            self.group.avoid(host)
            if isinstance(answer, View):
                self.adopt(answer)
            outside_of_turn(self.system.start_soon, self._await_removal, host, life, name="view")

    async def _await_removal(self, host: str, life: int) -> None:
        """Ask for the view while it gives entities to a host that will tell nothing more."""
        for seconds in _REMOVAL_PAUSES_SECONDS:
            await sleep(seconds)
            members = self.placement.view.members
            if not any(one.kinds for one in members if (one.host, one.life) == (host, life)):
                return
            await self.refresh()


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
