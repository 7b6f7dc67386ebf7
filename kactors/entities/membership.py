"""A region's place in the view: it joins, sends heartbeats, and hands over when its host stops."""

from __future__ import annotations

from collections import deque
from collections.abc import Set
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final

from kactors.actors.errors import GaveUpError, RequestError
from kactors.actors.pending_reply import PendingReply
from kactors.entities.messages import DEPARTURE, GROUP, Member, View
from kactors.entities.replicated_store import Heartbeat, Leave, OtherStore
from kactors.entities.views import Departure, Views
from kactors.replication.errors import ClusterUnavailable, LeadershipLost, OutcomeUnknown, Redirect
from kactors.replication.messages import ListMembers
from kactors.runtime import Event, cancel_scope, move_on_after, sleep
from kactors.transport.envelope import Address
from kactors.wire import evolve
lazy from kactors.entities.region import Region

#: All hosts must use the same interval, because the fastest one sets the pace of the rounds.
_HEARTBEAT_SECONDS: Final = 1.0
_LEAVE_SECONDS: Final = 3.0
_CATCH_UP_SECONDS: Final = 0.25
#: A host whose replica cannot catch up can still run entities, so it joins after this time.
_JOIN_SECONDS_MAX: Final = 10.0


class Membership:
    """Tells the Raft group which kinds a region runs.

    Attributes:
        first_epoch: the epoch of the first view with this life of the region.
        is_leaving: whether the host has begun to stop.
    """

    def __init__(self, region: Region, views: Views) -> None:
        self.first_epoch = inf
        self.is_leaving = False
        self._region = region
        self._views = views
        self._caught_up = Event()
        self._leave_seconds = _LEAVE_SECONDS
        self._listeners: deque[PendingReply[View]] = deque()

    @property
    def is_ready(self) -> bool:
        """True if the region has joined and is not leaving, and its replica has caught up."""
        return self.first_epoch < inf and self._caught_up.is_set() and not self.is_leaving

    def join(self, member: Member, store: str, *, has_replica: bool) -> None:
        """Start the tasks that keep a host in the view; ``store`` is its store's name."""
        self._member = member
        self._store = store
        self._heartbeats = cancel_scope()
        self._region.spawn(partial(Departure, self._views, self._listeners), DEPARTURE)
        self._region.start_soon(self._send_heartbeats, name="heartbeats")
        if has_replica:
            self._region.start_soon(self._wait_for_replica, name="catching up")
        else:
            self._caught_up.set()

    async def leave(self) -> None:
        """Leave the view. If that fails, the others notice the missing heartbeats."""
        self._begin_to_leave()
        with move_on_after(self._leave_seconds), suppress(ClusterUnavailable, OutcomeUnknown):
            await self._views.group.apply(Leave(self._member))
            if self._listeners:
                await self._views.refresh()
        self._tell_listeners()

    def _on_shutdown(self, stopping: Set[str]) -> None:
        self._region.life.system.unfinished += 1
        self._region.start_soon(self._hand_over, stopping, name="hand-over")

    async def _hand_over(self, stopping: Set[str]) -> None:
        """Give up all kinds that others run; the work in flight may still need the rest."""
        self._begin_to_leave()
        members = self._views.placement.view.members
        taken = {kind for one in members if one.host not in stopping for kind in one.kinds}
        kept = tuple(kind for kind in self._member.kinds if kind not in taken)
        try:
            if kept != self._member.kinds:
                self._member = evolve(self._member, kinds=kept)
                await self._send_heartbeat(_LEAVE_SECONDS)
        except (ClusterUnavailable, OutcomeUnknown) as error:
            self._region.logger.info("it cannot hand its entities over: %s", error)
            self._leave_seconds = 0
        finally:
            self._region.life.system.unfinished -= 1
        self._tell_listeners()

    def _begin_to_leave(self) -> None:
        self.is_leaving = True
        self._heartbeats.cancel()
        for feed in self._region.feeds.values():
            feed.wake("it is stopping")

    def _tell_listeners(self) -> None:
        while self._listeners:
            self._listeners.popleft().answer(self._views.placement.view)

    async def _send_heartbeats(self) -> None:
        hooks = self._region.life.system.on_shutdown
        hooks.append(self._on_shutdown)
        try:
            with self._heartbeats:
                # Requests would wait while the replica reads its snapshot and applies its log.
                with move_on_after(_JOIN_SECONDS_MAX):
                    await self._caught_up.wait()
                while True:
                    try:
                        await self._send_heartbeat(None)
                    except (ClusterUnavailable, OutcomeUnknown) as error:
                        self._region.logger.warning("its heartbeat has failed: %s", error)
                    else:
                        await sleep(_HEARTBEAT_SECONDS)
        finally:
            hooks.remove(self._on_shutdown)

    async def _send_heartbeat(self, timeout: float | None) -> None:
        views, before = self._views, self._views.placement
        try:
            view = await views.group.apply(Heartbeat(self._member, self._store), timeout=timeout)
        except OtherStore as error:
            raise GaveUpError(str(error)) from error
        self.first_epoch = min(self.first_epoch, view.epoch)
        views.adopt(view, before)

    async def _wait_for_replica(self) -> None:
        """Wait until this host counts for a majority, so that a rollout may stop the next one."""
        host, has_warned = self._member.host, False
        while not self._caught_up.is_set():
            await sleep(_CATCH_UP_SECONDS)
            with suppress(Redirect, LeadershipLost, RequestError):
                group = await self._region.request(Address(host, GROUP), ListMembers())
                if any(one.host == host and one.votes for one in group.members):
                    self._caught_up.set()
                hosts = [one.host for one in group.members]
                if host not in hosts and not has_warned:
                    has_warned = True
                    self._region.logger.warning(
                        "is not ready, because the members are %s: if it has the folder of one of "
                        "them, give it that name",
                        ", ".join(hosts),
                    )
