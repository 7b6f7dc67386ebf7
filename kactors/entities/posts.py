"""Posts: the messages between entities that are committed with the sender's state.

A post waits in the *outbox* of its sender's record. A *courier* tells the receiver to collect it.
The receiver reads the sender's record from the store, applies the first posts, and commits a *mark*
with the id of the last one. The courier then tells the sender to remove them.

No post travels over the network, so none can arrive late. A mark is therefore needed only while its
post is in the stored outbox, and forgetting it depends on no clock. See ADR 54.
"""

from __future__ import annotations

from functools import partial
from math import inf
from typing import Any, Final

import attrs

from kactors.actors.errors import RequestError
from kactors.entities.messages import Collect, Collected, Settle
from kactors.entities.record import VALUE_LIMITS, Post
from kactors.interpreter import classes
from kactors.replication.client import acquire_slot
from kactors.replication.errors import ClusterUnavailable
from kactors.replication.values import unpack
from kactors.runtime import Semaphore, sleep
from kactors.wire import decode, message
lazy from kactors.entities.calls import Caller
lazy from kactors.entities.region import Region

HANDLER_SECONDS: Final = 30
"""The time for the handler of a post or a reminder, for which no caller sets one."""

#: The pauses between the attempts of a handler that fails.
_PAUSES_SECONDS: Final = (1, 2, 4, 8, 15, 30, 60, 60, 60)
_CALL_SECONDS: Final = 4 * HANDLER_SECONDS
#: The couriers of a host in the mailbox of one receiver, behind which its requests have to wait.
_COLLECTS_MAX: Final = 32


@message("entities.undelivered")
class Undelivered:
    """Tells an entity, exactly once, that one of its posts was not applied and will never be.

    Attributes:
        kind: the name of the receiver's kind.
        id: the receiver's id.
        body: the encoded `message`.
        rejection: the packed `error`.
    """

    kind: str
    id: str
    body: bytes
    rejection: bytes

    @property
    def message(self) -> Any:
        """The message that was posted."""
        return decode(self.body)

    @property
    def error(self) -> Exception:
        """The declared error of the receiver's handler, or an `EntityFailed`."""
        error: Exception = unpack(self.rejection, VALUE_LIMITS, strict=False)
        return error


def posts_up_to(posts: tuple[Post, ...], post_id: int | None) -> tuple[Post, ...]:
    """Return the first posts, of which the last has an id; none if no post has it."""
    for count, post in enumerate(posts, 1):
        if post.id == post_id:
            return posts[:count]
    return ()


@classes.frozen
class _Failure:
    """A post for which the receiver's handler has failed, or else that of `Undelivered`.

    Attributes:
        crash: the reason, if the receiver's activation has ended meanwhile, as when a task fails.
    """

    post: int | None
    is_receivers: bool
    crash: str = attrs.field(default="", eq=False)


class Couriers:
    """Runs a task for each pair of a sender on this host and a receiver for which it has posts.

    Attributes:
        backlogs: for each such sender, its stored outbox.
    """

    def __init__(self, region: Region, caller: Caller) -> None:
        self.backlogs: dict[str, dict[str, tuple[Post, ...]]] = {}
        self._region = region
        self._caller = caller
        self._running: set[tuple[str, str]] = set()
        self._slots: dict[str, Semaphore] = {}

    def follow(self, sender: str, outbox: dict[str, tuple[Post, ...]]) -> None:
        """Take note of an entity's committed outbox, and start the couriers that it needs."""
        if not outbox:
            self.backlogs.pop(sender, None)
            return
        self.backlogs[sender] = outbox
        for receiver in outbox:
            if (sender, receiver) not in self._running:
                self._running.add((sender, receiver))
                self._region.start_soon(self._run, sender, receiver, name="courier")

    async def _run(self, sender: str, receiver: str) -> None:
        previous, failures = None, 0
        while receiver in self.backlogs.get(sender, ()):
            if self._region.has_moved(sender):
                del self.backlogs[sender]  # its new host finds the posts at the record's next check
                break
            final = previous if failures == len(_PAUSES_SECONDS) else None
            try:
                failure = await self._carry(sender, receiver, final)
            except ClusterUnavailable as error:
                self._region.logger.warning("the posts of %s have to wait: %s", sender, error)
                continue
            if failure != previous or final is not None:
                failures = 0
            previous = failure
            if failure is not None:
                await sleep(_PAUSES_SECONDS[failures])
                failures += 1
        self._running.remove((sender, receiver))

    async def _carry(self, sender: str, receiver: str, final: _Failure | None) -> _Failure | None:
        """Have some posts applied and removed, and give one up if the failure ``final`` recurs."""
        first = self.backlogs[sender][receiver][0]
        try:
            collected = await self._collect(sender, receiver, final)
        except RequestError as error:
            return _Failure(first.id, is_receivers=True, crash=str(error))
        if collected.unreadable:
            await sleep(HANDLER_SECONDS)  # without a slot, which other senders may need
            raise ClusterUnavailable(collected.unreadable)
        unsettled = _Failure(collected.post, is_receivers=False)
        settle = partial(Settle, receiver, collected.post, collected.error, unsettled == final)
        if not await self._caller.repeat(sender, settle, _CALL_SECONDS):
            return unsettled
        if collected.failed_post is None:
            return None
        return _Failure(collected.failed_post, is_receivers=True)

    async def _collect(self, sender: str, receiver: str, final: _Failure | None) -> Collected:
        last_attempt_of, crash = (None, "") if final is None else (final.post, final.crash)
        collect = partial(Collect, sender, last_attempt_of, crash)
        slots = self._slots.setdefault(receiver, Semaphore(_COLLECTS_MAX))
        await acquire_slot(slots, inf)
        try:
            return await self._caller.repeat(receiver, collect, _CALL_SECONDS, raises_crash=True)
        finally:
            slots.release()
            if slots.value == _COLLECTS_MAX:
                self._slots.pop(receiver, None)
