"""An entity in memory: the actor that runs its handlers, and commits what they have changed."""

from __future__ import annotations

from asyncio import CancelledError
from collections.abc import Callable
from contextlib import suppress
from math import inf
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import unquote

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestCycleError, RequestError, leaves, text_of, travels
from kactors.actors.handlers import HandlerKind, hook_of, serves
from kactors.actors.request import check_plain_answer, is_answered_by
from kactors.actors.supervision import RestartCondition, RestartPolicy
from kactors.entities.entity import Entity, Kind, handler_for
from kactors.entities.messages import Deliver, EntityConfigError, EntityFailed, Remind, TryAgain
from kactors.entities.record import VALUE_LIMITS, Record, Reminder
from kactors.entities.store import Row
from kactors.replication.values import pack
from kactors.runtime import current_effective_deadline, fail_after
from kactors.transport.envelope import Address
from kactors.wire import WireError, decode

if TYPE_CHECKING:
    from kactors.entities.region import Region

#: The time for the handler of a reminder, and the pause before one that has failed is repeated.
_REMINDER_SECONDS: Final = 30
_CYCLE_PAUSE_MS: Final = 2000
#: A library may call `sys.exit` for bad input, or await a cancelled task. If that ended the host,
#: the request would go on to end the next one.
_FAILURES: Final = (Exception, SystemExit, CancelledError)
#: The version before the first message has loaded the record.
_UNKNOWN: Final = -1
_NO_RECORD: Final = Record(b"", {})
_BASE_ATTRIBUTES: Final = frozenset({"life", "logger", *Entity.__annotations__})


class Activation(Actor):
    """Runs an `Entity`, which shares this actor's life.

    Whenever the instance may differ from the stored record in more than its state, or another
    activation has written, it stops. The next request then starts a new one from the store.

    Args:
        factory: creates the entity.
    """

    serial = True
    restart_policy = RestartPolicy(restart=RestartCondition.TEMPORARY)

    def __init__(
        self, region: Region, kind: Kind, key: str, *, factory: Callable[[], Entity[Any]]
    ) -> None:
        self._region = region
        self._kind = kind
        self._key = key
        self._factory = factory
        self._version = _UNKNOWN
        self._record = _NO_RECORD
        self._entity: Entity[Any] | None = None
        self._is_committed = False  # whether the changes of `on_start` are committed
        self._is_pending = False  # whether a turn has begun and is not committed
        self._may_continue = True

    async def on_start(self) -> None:
        """Keep the bugs of the entity's tasks from ending a live host."""
        self.life.cell.is_isolated = not self.life.system.is_simulated

    @serves
    async def deliver(self, request: Deliver, sender: Address) -> bytes:
        """Return the outcome of a request, once the store has confirmed it."""
        self._region.check_placement(self._key, request.epoch)
        try:
            before = await self._load() if self._version == _UNKNOWN else self._record
            if (outcome := before.outcome_of(request)) is not None:
                return outcome
            try:
                outcome, record = await self._run(request.body, sender)
            except _FAILURES as error:
                outcome, record = self._roll_back(error, is_answer=True), before
            # Without a receipt, a delayed attempt could take effect after this one had none.
            if record != before or request.repeated:
                record = record.with_receipt(request, outcome, self.host.clock.wall_ns() // 1000)
            await self._commit(record)
        finally:
            self._end_turn()
        return outcome

    @serves
    async def remind(self, remind: Remind) -> bool:
        """Handle the earliest reminder if it is due, and remove it in the same commit."""
        try:
            before = await self._load() if self._version == _UNKNOWN else self._record
            now_ms = self.host.clock.wall_ns() // 1_000_000
            if before.due_ms is None or before.due_ms > min(now_ms, remind.polled_ms):
                await self._commit(before)  # which finds out whether another host has set one
                return False
            name = min(before.reminders, key=before.reminders.__getitem__)
            reminder, entity = before.reminders[name], self._entity
            # A task may have set or cancelled reminders since the last commit, even this one.
            rest = dict(before.reminders if entity is None else entity._entity_reminders)
            if rest.get(name) == reminder and (every_ms := rest.pop(name).every_ms):
                late_ms = (now_ms - reminder.due_ms) % every_ms
                rest[name] = reminder._replace(due_ms=now_ms - late_ms + every_ms)
            try:
                with fail_after(_REMINDER_SECONDS):
                    _, record = await self._run(reminder.body, self.address, rest)
            except _FAILURES as error:
                now_ms, pause_ms = self.host.clock.wall_ns() // 1_000_000, _REMINDER_SECONDS * 1000
                if isinstance(error, RequestCycleError):  # at random, or both would meet again
                    pause_ms = self.random("reminder", now_ms).below(_CYCLE_PAUSE_MS)
                error.add_note(f"The reminder {name!r} is repeated in {pause_ms / 1000:g} s.")
                self._roll_back(error, is_answer=False)
                later = reminder._replace(due_ms=now_ms + pause_ms)
                record = before._replace(reminders={**before.reminders, name: later})
            await self._commit(record)
        finally:
            self._end_turn()
        return self._may_continue

    def warn_of_unsaved_changes(self) -> None:
        """Log a warning if a task, a timer or ``on_stop`` has changed what only handlers store."""
        entity = self._entity
        if entity is not None and self._may_continue and self._has_changed(entity):
            self._may_continue = False
            entity.logger.warning(
                "the state or a reminder was changed outside of a handler, and this is lost: let "
                "a reminder or a request change it"
            )

    def on_down(self, address: Address, reason: str) -> None:
        """Notify the entity of the end of an actor that it watches."""
        if self._entity is not None:
            self._entity.on_down(address, reason)

    async def _load(self) -> Record:
        row = await self._region.batches.loads.submit(self._key)
        self._record = Record.decode(row.data) if row.version else _NO_RECORD
        self._version = row.version
        return self._record

    def _end_turn(self) -> None:
        self._region.note_use(self._key)
        if self._is_pending or not self._may_continue:
            self._may_continue = False
            self.stop()

    async def _run(
        self, body: bytes, sender: Address, rest: dict[str, Reminder] | None = None
    ) -> tuple[bytes, Record]:
        """Call the handler of a message; return its packed result, and the record to commit.

        Args:
            rest: if the message is a reminder, the reminders that remain after it.
        """
        self._is_pending = True
        if (entity := self._entity) is None:
            entity = await self._start_entity(self._record.reminders if rest is None else rest)
        elif rest is not None:
            entity._entity_reminders = rest
        message: Any = decode(body)
        handler = handler_for(entity, message)
        if self._kind.admits and rest is None:
            entity.admit(message, sender)
        method = getattr(entity, handler.method)
        result: Any = method(message, sender) if handler.wants_sender else method(message)
        if handler.is_async or type(result) is CoroutineType:  # as under a plain decorator
            result = await result
        if handler.kind is HandlerKind.HANDLES:
            result = None
        elif not is_answered_by(message.__class__, result.__class__):
            check_plain_answer(body, result)
        return pack(result, VALUE_LIMITS), self._record_of(entity)

    async def _start_entity(self, reminders: dict[str, Reminder]) -> Entity[Any]:
        entity = self._factory()
        if hasattr(entity, "state"):
            raise EntityConfigError(
                f"{type(entity).__qualname__} sets `state` before the stored one is loaded: give "
                "the state's class defaults instead"
            )
        entity.life = self.life
        entity.id = unquote(self._key.partition(":")[2], errors="surrogatepass")
        entity.state = self._kind.decode(self._record.state)
        entity._entity_client, entity._entity_reminders = self._region.client, reminders
        await hook_of(entity, "on_start")()
        self._entity, self._is_committed = entity, False
        return entity

    def _record_of(self, entity: Entity[Any]) -> Record:
        state, record = self._kind.encode(entity.state), self._record
        reminders = entity._entity_reminders
        if reminders:  # they share the state's limit
            pack([state, [[name, *reminder] for name, reminder in reminders.items()]], VALUE_LIMITS)
        elif not record.state and state == self._kind.initial:
            state = b""  # so that an entity that is only read needs no row
        return Record(state, reminders, record.receipts, record.horizon)

    def _has_changed(self, entity: Entity[Any]) -> bool:
        with suppress(Exception):  # a state that cannot be encoded has been changed, too
            return self._record_of(entity) != self._record
        return True

    def _restore(self, entity: Entity[Any]) -> None:
        entity.state = self._kind.decode(self._record.state)
        entity._entity_reminders = self._record.reminders

    def _roll_back(self, error: BaseException, *, is_answer: bool) -> bytes:
        """Undo what a handler has changed; return its packed exception."""
        is_bug = any(isinstance(cause, AssertionError) for cause in leaves(error))
        if is_bug and not self.life.cell.is_isolated:
            raise error  # it fails the test
        if isinstance(error, CancelledError) and current_effective_deadline() == -inf:
            raise error  # the caller has given up, or the host is stopping
        entity = self._entity
        # Any other error of a request would be taken for that of the client's own.
        is_own = not isinstance(error, RequestError) or isinstance(error, RequestCycleError)
        if is_answer and is_own and travels(error):
            with suppress(WireError):
                outcome = pack(error, VALUE_LIMITS)
                if entity is None or not self._is_committed:
                    self._may_continue = False  # it would lack what `on_start` has changed
                elif self._has_changed(entity):
                    self._restore(entity)
                    # An attribute of its own may refer to a part of the discarded state.
                    if {*vars(entity), *getattr(entity, "__slots__", ())} - _BASE_ATTRIBUTES:
                        self._may_continue = False
                return outcome
        self._may_continue = False
        (self if entity is None else entity).logger.error(
            "has failed, and its state is unchanged", exc_info=error
        )
        return pack(EntityFailed(self._key, text_of(error)), VALUE_LIMITS)

    async def _commit(self, record: Record) -> None:
        """Write a record, or confirm that the present one is the latest.

        Raises:
            TryAgain: another activation has written, or the store has failed.
        """
        key, version, batches = self._key, self._version, self._region.batches
        self._is_pending = True
        if record == self._record:
            is_latest = await batches.versions.submit(key) == version
        else:
            version += 1
            row = Row(key, version, record.encode(), record.due_ms)
            is_latest = await batches.saves.submit(row)
        if not is_latest:
            raise TryAgain("another activation has changed the entity")
        self._version, self._record, self._is_committed = version, record, True
        self._is_pending = False


class StoppingActivation(Activation):
    """The activation of an entity with an ``on_stop``; the others need no task to stop."""

    async def on_stop(self) -> None:
        """Stop the entity, with the last state that it is known to have committed."""
        if (entity := self._entity) is not None:
            if not self._may_continue:
                self._restore(entity)
            try:
                await hook_of(entity, "on_stop")()
            except SystemExit:
                entity.logger.exception("has failed in on_stop")
            self.warn_of_unsaved_changes()
