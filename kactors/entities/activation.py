"""The activation of an entity: the actor that runs it while it is in memory.

An *entity* is an object of the user's, with an id and a durable state. All that is stored about it
is one *record* in a shared store. The *region*, the actor that runs the entities of one host,
starts an `Activation` when a message for an entity arrives. The activation handles one request at a
time; that is a *turn*. In a turn, `Instance` runs the user's handler and returns a new record. The
activation *stages* the record with `Commits`, which writes it in the background and holds the
answer back until the store has confirmed the write.

There are four kinds of turns:

* `Deliver` brings a client's message. The client repeats it until it has an answer, always with the
  same *stamp*, a number from its clock. The record keeps a *receipt* with the stamp and the answer,
  so a repetition gets the first answer and is not executed again. The record's *horizon* is the
  highest stamp whose receipt was dropped; requests up to it are refused.
* `Remind` says that something in the record is due: a *reminder* (a stored timer), or the *check*,
  a time at which undelivered posts are taken up again or the row of a deleted entity is removed.
* `Collect` asks the entity to apply the *posts* of another. A post is a message that is stored in
  the *outbox* of its sender's record. The receiver reads it from the store, and commits its effect
  together with a *mark*, the id of the last post that it has applied from that sender.
* `Settle` then asks the sender to remove the marked posts from its outbox. Both requests come from
  a *courier*, a task on the sender's host. Because of the mark, a courier can repeat them after a
  crash, and each post is still applied exactly once.

`TryAgain` ends a turn without an outcome, and makes the caller repeat its request.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError, text_of, travels
from kactors.actors.handlers import serves
from kactors.actors.supervision import RestartCondition, RestartPolicy
from kactors.entities.commits import Commits
from kactors.entities.entity import Entity, Kind
from kactors.entities.instance import FAILURES, Instance, cycle_behind
from kactors.entities.messages import (
    BacklogFull,
    Collect,
    Collected,
    Deliver,
    EntityFailed,
    Remind,
    Settle,
    TryAgain,
)
from kactors.entities.placement import address_of, id_of, kind_of
from kactors.entities.posts import HANDLER_SECONDS, Undelivered, posts_up_to
from kactors.entities.record import MARKS_BYTES_MAX, VALUE_LIMITS, Mark, Post
from kactors.entities.store import Row
from kactors.replication.values import pack
from kactors.runtime import current_time
from kactors.transport.envelope import Address
from kactors.wire import WireError, encode
lazy from kactors.entities.region import Region

#: The longest delay of a reminder whose handler has failed because of a deadlock between entities.
_CYCLE_PAUSE_MS: Final = 2000
#: After so many posts of one sender, or so much time, others get their turn.
_POSTS_AT_ONCE: Final = 128
_POSTS_SECONDS: Final = 1.0
#: The number of waiting requests whose senders' outboxes are read together.
_READ_AHEAD: Final = 64
#: The number of further senders after which an entity looks for marks that it can forget.
_NEW_MARKS_MAX: Final = 32
#: A mark stores the error of a rejected post. A larger error is replaced by the start of its text.
_ERROR_BYTES_MAX: Final = 2000
_ERROR_CHARACTERS_MAX: Final = 500


class Activation(Actor):
    """Runs an `Entity`.

    The activation stops when a commit has failed, or when the user's object cannot be trusted any
    more, as after an unexpected exception in a handler. It is not restarted: the next request
    starts a new activation from the store.

    Args:
        kind: the description of the entity's class.
        key: the entity's kind and id, as ``KIND:ID``.
        factory: creates the entity.
    """

    serial = True  # a handler ends before the next one begins, even if it awaits
    restart_policy = RestartPolicy(restart=RestartCondition.TEMPORARY)

    def __init__(
        self, region: Region, kind: Kind, key: str, *, factory: Callable[[], Entity[Any]]
    ) -> None:
        self._region = region
        self._kind = kind
        self._key = key
        self._commits = Commits(region, key, self._abandon)
        self.instance = Instance(self, region, kind, key, self._commits, factory=factory)
        #: The number of marks at which the unneeded ones are dropped next.
        self._marks_max = _NEW_MARKS_MAX
        #: A request with a higher stamp is new, which spares a search of the receipts.
        self._highest_stamp = 0
        #: By sender, what was read ahead from its outbox: the posts to apply next, or the complete
        #: answer to its `Collect` if no post can be applied.
        self._inbox: dict[str, list[Post] | Collected] = {}

    async def on_start(self) -> None:
        """Make a bug in the entity's tasks end only this actor, unless the host is simulated."""
        # In a simulation the bug must propagate, so that it fails the test.
        self.life.cell.is_isolated = not self.life.system.is_simulated

    def on_down(self, address: Address, reason: str) -> None:
        """Notify the entity of the end of an actor that it watches."""
        if self.instance.entity is not None:
            self.instance.entity.on_down(address, reason)

    @serves
    async def take_turn(self, request: Deliver | Remind | Collect | Settle, sender: Address) -> Any:
        """Serve a request, whose answer leaves when the store has confirmed it."""
        if not isinstance(request, Remind):
            # Raises `TryAgain` if the entity belongs to another host by now.
            self._region.check_placement(self._key, request.epoch)
        answer: object
        try:
            if not self._commits.is_loaded:
                await self._commits.load()
                # The horizon of a blank copy is the highest stamp that the record has seen.
                self._highest_stamp = self._commits.record.blank().horizon
            if isinstance(request, Deliver):
                answer = await self._deliver(request, sender)
            elif isinstance(request, Collect):
                answer = await self._collect(request, address_of(sender.host, request.sender))
            elif isinstance(request, Settle):
                answer = await self._settle(request)
            else:
                answer = await self._handle_due(request)
        finally:
            self._region.note_use(self._key)
            if not self.instance.is_usable:
                self.stop()
        return self._commits.answer(answer)

    def _abandon(self) -> None:
        """Stop, because a commit has failed and the stored record is unknown."""
        self.instance.is_usable = False
        self.stop()

    async def _deliver(self, request: Deliver, sender: Address) -> bytes:
        """Handle a client's message unless it has a receipt; return the packed result or error."""
        before = self._commits.record
        if request.stamp > max(self._highest_stamp, before.horizon):
            self._highest_stamp = request.stamp
        elif (outcome := before.outcome_of(request)) is not None:
            return outcome
        try:
            outcome, record = await self.instance.run(request.body, sender, headers=request.headers)
        except FAILURES as error:
            outcome, record = self.instance.roll_back(error, is_answer=True), self._commits.record
        # A request that has changed nothing needs no receipt, and so no write. But a repeated one
        # does: an earlier attempt may still be on its way, and must not take effect after this one.
        if record != self._commits.record or request.repeated:
            record = record.with_receipt(request, outcome)
            self._commits.stage(record, len(outcome))
        return outcome

    # Reminders and other work that is due -----------------------------------------------------

    async def _handle_due(self, remind: Remind) -> bool:
        """Run the earliest reminder or check if it is due; return whether more may be due."""
        await self._commits.flush()
        record = self._commits.record
        # Work that became due after the region's poll of the store is left to its next poll.
        if record.due_ms is None or record.due_ms > min(self._region.wall_ms(), remind.polled_ms):
            return False
        if record.due_ms != record.check_ms:
            # Reminders compare by their first field, the time at which they are due.
            earliest = min(record.reminders, key=record.reminders.__getitem__)
            await self._remind(earliest)
        elif record.outbox:
            # The commit starts the couriers, unless they run already.
            self._commits.postpone_check(is_delayed=self._key in self._region.couriers.backlogs)
        else:
            await self._remove_row()
        return self.instance.is_usable

    async def _remind(self, name: str) -> None:
        """Handle a reminder, and remove it in the same commit."""
        before = self._commits.record
        entity = self.instance.entity
        now_ms = self._region.wall_ms()
        reminder = before.reminders[name]
        # A task may have set or cancelled reminders since the last commit, even this one.
        remaining = dict(before.reminders if entity is None else entity._entity_reminders)
        if remaining.get(name) == reminder:
            del remaining[name]
            if reminder.every_ms:
                # A periodic reminder keeps its schedule, and skips the times that it has missed.
                late_ms = (now_ms - reminder.due_ms) % reminder.every_ms
                remaining[name] = reminder._replace(due_ms=now_ms - late_ms + reminder.every_ms)
        try:
            _, record = await self.instance.run(
                reminder.body, None, reminders=remaining, seconds=HANDLER_SECONDS
            )
        except FAILURES as error:
            now_ms, pause_ms = self._region.wall_ms(), HANDLER_SECONDS * 1000
            if cycle_behind(error):
                # Entities have waited for each other. With equal pauses they would do so again.
                pause_ms = self.random("reminder", now_ms).below(_CYCLE_PAUSE_MS)
            error.add_note(f"The reminder {name!r} is repeated in {pause_ms / 1000:g} s.")
            self.instance.roll_back(error, is_answer=False)
            later = reminder._replace(due_ms=now_ms + pause_ms)
            record = before._replace(reminders={**before.reminders, name: later})
        self._commits.stage(record)

    async def _remove_row(self) -> None:
        """Remove the row of a deleted entity, unless a sender could still repeat a post."""
        record, removals = self._commits.record, self._region.batches.removals
        if marks := await self._needed_marks():
            self._commits.stage(record._replace(marks=marks))
            self._commits.postpone_check(is_delayed=True)
        # `removals` batches the calls of the store's `remove`, which is optional.
        elif removals is None:
            self.logger.warning(
                "is deleted, but its id stays: the store has no method `remove`. Implement it as "
                "kactors.entities.ManagedStore describes."
            )
            self._commits.stage(record.blank())
        else:
            self.instance.is_usable = False
            await removals.submit(Row(self._key, self._commits.version, record.floor_data()))

    # Posts; see `kactors.entities.posts` ------------------------------------------------------

    async def _collect(self, request: Collect, sender: Address) -> Collected:
        """Apply the next posts that a sender has stored for this entity."""
        if request.sender not in self._inbox:
            await self._read_outboxes(request.sender)
        posts = self._inbox.pop(request.sender)
        if isinstance(posts, Collected):
            return posts
        await self._make_room_for_mark()
        collected, deadline = Collected(), current_time() + _POSTS_SECONDS
        for post in posts:
            if (mark := await self._apply(post, request, sender)) is None:
                return Collected(collected.post, failed_post=post.id)
            collected = Collected(*mark)
            if mark.error or not self.instance.is_usable or current_time() > deadline:
                break
        return collected

    async def _read_outboxes(self, first: str) -> None:
        """Fill the inbox for a sender, and for those whose turns will come soon.

        One call of the store reads all their records. An entry of the inbox cannot become wrong
        while it waits, because only the turn that removes it applies posts of that sender.
        """
        queued = [message for _, message, _ in islice(self.life.mailbox, _READ_AHEAD)]
        senders = [first, *(one.sender for one in queued if isinstance(one, Collect))]
        waiting = await self._waiting_posts(senders)
        self._inbox = {}
        for sender, posts in waiting.items():
            mark = self._commits.record.marks.get(sender)
            if isinstance(posts, TryAgain):
                self._inbox[sender] = Collected(unreadable=posts.reason)
            elif mark is not None and posts_up_to(posts, mark.post):
                # The sender has not removed the posts up to the mark yet, and must do that first.
                self._inbox[sender] = Collected(*mark)
            else:
                self._inbox[sender] = list(posts[:_POSTS_AT_ONCE])

    async def _waiting_posts(self, senders: list[str]) -> dict[str, tuple[Post, ...] | TryAgain]:
        """Return the posts that each sender has stored for this entity, or why they are unknown."""
        rows = await self._region.batches.loads.submit_all(senders)
        return {
            sender: record if isinstance(record, TryAgain) else record.outbox.get(self._key, ())
            for sender, (_, record) in zip(senders, rows, strict=True)
        }

    async def _apply(self, post: Post, request: Collect, sender: Address) -> Mark | None:
        """Apply or reject a post, and mark it in the same commit; None if it is to be repeated."""
        record, rejection = self._commits.record, b""
        try:
            if request.crash and post.id == request.last_attempt_of:
                # This post has crashed the activation at each attempt, so it is rejected untried.
                rejection = self._short_failure(request.crash)
            else:
                _, record = await self.instance.run(post.body, sender, seconds=HANDLER_SECONDS)
        except FAILURES as error:
            # An error that is declared with `remote_error` ("travels") is the handler's deliberate
            # refusal, and rejects the post at once. Others do so only at the last attempt.
            is_transient = isinstance(error, RequestError | EntityFailed | BacklogFull)
            is_refusal = travels(error) and not is_transient
            rejection = self.instance.roll_back(error, is_answer=is_refusal)
            if not is_refusal and post.id != request.last_attempt_of:
                return None
            if len(rejection) > _ERROR_BYTES_MAX:
                rejection = self._short_failure(text_of(error))
        mark = Mark(post.id, rejection)
        marks = {**record.marks, request.sender: mark}
        self._commits.stage(record._replace(marks=marks))
        return mark

    def _short_failure(self, problem: str) -> bytes:
        return pack(EntityFailed(self._key, problem[:_ERROR_CHARACTERS_MAX]), VALUE_LIMITS)

    async def _make_room_for_mark(self) -> None:
        """Drop the marks that are not needed, if there are many; raise `TryAgain` if still full."""
        record = self._commits.record
        if len(record.marks) >= self._marks_max or record.marks_bytes >= MARKS_BYTES_MAX:
            record = record._replace(marks=await self._needed_marks())
            if record.marks_bytes >= MARKS_BYTES_MAX:
                raise TryAgain("too many other senders have yet to note what it has applied")
            # Each search reads the records of all senders, so it must get rarer as they multiply.
            self._marks_max = 2 * len(record.marks) + _NEW_MARKS_MAX
            self._commits.stage(record)

    async def _needed_marks(self) -> dict[str, Mark]:
        """Return the marks whose posts may still be in the outboxes of their senders."""
        marks = self._commits.record.marks
        waiting = await self._waiting_posts(list(marks))
        return {
            sender: marks[sender]
            for sender, posts in waiting.items()
            if isinstance(posts, TryAgain) or posts_up_to(posts, marks[sender].post)
        }

    async def _settle(self, request: Settle) -> bool:
        """Remove the posts that a receiver has marked; return False if this is to be repeated."""
        record, receiver = self._commits.record, request.receiver
        settled = posts_up_to(record.outbox.get(receiver, ()), request.post)
        if not settled:
            return True
        # Remove them first: the handler of `Undelivered` may need room in the outbox to post again.
        outbox = {**record.outbox, receiver: record.outbox[receiver][len(settled) :]}
        if not outbox[receiver]:
            del outbox[receiver]
        record = record._replace(outbox=outbox)
        if request.error:
            # The receiver has rejected the last of these posts. Tell the user's entity.
            notice = Undelivered(
                kind_of(receiver), id_of(receiver), settled[-1].body, request.error
            )
            is_handled = False
            if self._kind.handles_undelivered and not record.is_deleted:
                try:
                    _, record = await self.instance.run(
                        encode(notice), None, record=record, seconds=HANDLER_SECONDS
                    )
                    is_handled = True
                except FAILURES as error:
                    self.instance.roll_back(error, is_answer=False)
                    if not request.is_last_attempt:
                        return False
            self._report(notice, is_handled=is_handled)
        self._commits.stage(record)
        return True

    def _report(self, notice: Undelivered, *, is_handled: bool) -> None:
        """Count and log a rejected post, which the entity has either handled or lost."""
        message, problem = None, "an error that this host cannot read"
        with suppress(WireError):
            message = notice.message
            problem = text_of(notice.error)
        self._region.metrics.count_undelivered(notice.kind, message, is_returned=is_handled)
        receiver = f"{notice.kind} {notice.id!r}"
        if is_handled:
            self.logger.warning("its post to %s has come back: %s", receiver, problem)
        else:
            content = notice.body if message is None else message
            self.logger.error("its post %.1000r to %s is dropped: %s", content, receiver, problem)


class StoppingActivation(Activation):
    """The activation of an entity with an ``on_stop``; the others need no task to stop."""

    async def on_stop(self) -> None:
        """Stop the entity."""
        await self.instance.stop()
