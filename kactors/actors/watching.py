"""The watches of one life: of local actors through their cells, of others through streams."""

from __future__ import annotations

from math import inf

from kactors.actors.errors import HandlerError, RequestError, StreamBrokenError
from kactors.actors.handlers import is_handler
from kactors.actors.stream_reader import NEVER_OPENED
from kactors.actors.system_messages import SYSTEM, WatchActor
from kactors.runtime import CancelScope
from kactors.transport.envelope import Address
lazy from kactors.actors.cell import Cell
lazy from kactors.actors.life import Life


class Watches:
    """Calls `Actor.on_down` once for each watched actor that ends or becomes unreachable."""

    __slots__ = ("_ended", "_is_closed", "_life", "_local", "_remote")

    def __init__(self, life: Life) -> None:
        self._life = life
        self._local: dict[Address, Cell] = {}
        self._remote: dict[Address, CancelScope] = {}
        self._ended: dict[Address, list[str]] = {}  # the reasons that the actor has yet to get
        self._is_closed = False

    def add(self, target: Address) -> None:
        """Watch an actor, unless it is watched already."""
        if self._is_closed or target in self._local or target in self._remote:
            return
        life = self._life
        cell = life.system.cells.get(target.name) if target.host == life.address.host else None
        if cell is not None and not cell.is_between_lives:
            self._local[target] = cell
            cell.on_end_of_life(self._note_end)
        else:
            scope = self._remote[target] = life.runtime.cancel_scope(deadline=inf, shield=False)
            life.start_soon(self._watch_remotely, target, scope, name="watch")

    def remove(self, target: Address) -> None:
        """Stop watching an actor."""
        self._ended.pop(target, None)
        if (cell := self._local.pop(target, None)) is not None:
            cell.forget_watcher(self._note_end)
        if (scope := self._remote.pop(target, None)) is not None:
            scope.cancel()

    def close(self) -> None:
        """Stop watching all actors, and ignore further watches."""
        self._is_closed = True
        for target in (*self._local, *self._remote, *self._ended):
            self.remove(target)

    def _note_end(self, target: Address, reason: str) -> None:
        self._local.pop(target, None)
        if self._life.system.is_down:
            return
        if not self._ended:
            self._life.start_soon(self._report_ends, name="watch")
        self._ended.setdefault(target, []).append(reason)

    async def _report_ends(self) -> None:
        await self._life.runtime.checkpoint_if_cancelled()
        while self._ended:
            for target in tuple(self._ended):
                for reason in self._ended.pop(target, ()):
                    self._life.call(self._report, target, reason)

    def _report(self, target: Address, reason: str) -> None:
        actor = self._life.actor
        if is_handler(type(actor), "on_down"):
            raise HandlerError(
                f"{type(actor).__qualname__}.on_down handles messages, so it cannot be "
                f"told about the end of {target}, which the actor watches: rename it"
            )
        actor.on_down(target, reason)

    async def _watch_remotely(self, target: Address, scope: CancelScope) -> None:
        reason = ""
        with scope:
            while not reason:
                reason = await self._ask_host(target)
        if self._remote.get(target) is scope:
            del self._remote[target]
            self._report(target, reason)

    async def _ask_host(self, target: Address) -> str:
        """Wait until the present life of ``target`` has ended, or is unreachable; return why.

        Returns:
            No text if the watch has to be repeated, because thousands of others have overtaken it.
        """
        life, guard = self._life, Address(target.host, SYSTEM)
        request = WatchActor(target.name)
        try:
            async with life.system.outgoing.open_stream(life.address, guard, request) as ends:
                reasons = [end.reason async for end in ends]
        except RequestError as error:
            if isinstance(error, StreamBrokenError) and error.problem == NEVER_OPENED:
                return ""
            return f"unreachable: {error}"
        return "".join(reasons) or "unreachable: its host said nothing about it"
