"""An entity in memory: the actor that runs its handlers, and commits what they have changed."""

from __future__ import annotations

from asyncio import CancelledError
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from math import inf
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import unquote

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestCycleError, RequestError, text_of, travels
from kactors.actors.handlers import HandlerKind, is_handler, serves
from kactors.actors.request import check_plain_answer
from kactors.actors.supervision import RestartCondition, RestartPolicy
from kactors.entities.entity import Entity, Kind, handler_for
from kactors.entities.messages import EntityFailed, Handle, Remind, TryAgain
from kactors.entities.placement import shard_of
from kactors.entities.record import VALUE_LIMITS, Record, Reminder
from kactors.entities.store import BatchedStore, Row
from kactors.replication.state_checker import SimulatedHost
from kactors.replication.values import pack
from kactors.runtime import current_effective_deadline, fail_after
from kactors.transport.envelope import Address
from kactors.wire import WireError, decode

if TYPE_CHECKING:
    from kactors.entities.client import EntityClient

#: The time for the handler of a reminder, and the pause before one that has failed is repeated.
_REMINDER_SECONDS: Final = 30
#: A library may call `sys.exit` for bad input, or await a cancelled task. If that ended the host,
#: the request would go on to end the next one.
_FAILURES: Final = (Exception, SystemExit, CancelledError)


class Activation(Actor):
    """Runs an `Entity`, which shares this actor's life.

    Whenever the instance may differ from the stored record in more than its state, or another
    activation has written, it stops. The next request then starts a new one from the store.

    Args:
        record: that of the stored ``version``, which may already be out of date.
        factory: creates the entity.
    """

    serial = True
    restart_policy = RestartPolicy(restart=RestartCondition.TEMPORARY)

    def __init__(
        self,
        kind: Kind,
        key: str,
        version: int,
        record: Record,
        store: BatchedStore,
        client: EntityClient,
        *,
        factory: Callable[[], Entity[Any]],
    ) -> None:
        self._kind = kind
        self._key = key
        self._version = version
        self._record = record
        self._store = store
        self._client = client
        self._factory = factory
        self._entity: Entity[Any] | None = None
        self._is_committed = False  # whether the changes of `on_start` are
        self._may_continue = True

    @serves
    async def handle(self, handle: Handle) -> bytes:
        """Return the outcome of a request, once the store has confirmed it."""
        request, before = handle.request, self._record
        if (outcome := before.outcome_of(request)) is not None:
            return outcome
        with self._stopping_unless_committed():
            try:
                outcome, record = await self._run(request.body, handle.sender, before.reminders)
            except _FAILURES as error:
                outcome, record = self._roll_back(error, is_answer=True), before
            # Without a receipt, a delayed attempt could take effect after this one had none.
            if record != before or request.repeated:
                record = record.with_receipt(request, outcome, self.host.clock.wall_ns() // 1000)
            await self._commit(record)
        return outcome

    @serves
    async def remind(self, remind: Remind) -> bool:
        """Handle the earliest reminder if it is due, and remove it in the same commit."""
        before, now_ms = self._record, remind.now_ms
        with self._stopping_unless_committed():
            if before.due_ms is None or before.due_ms > now_ms:
                await self._commit(before)  # which finds out whether another host has set one
                return False
            rest = dict(before.reminders)
            reminder = rest.pop(name := min(rest, key=rest.__getitem__))
            if every_ms := reminder.every_ms:
                late_ms = (now_ms - reminder.due_ms) % every_ms
                rest[name] = reminder._replace(due_ms=now_ms - late_ms + every_ms)
            try:
                with fail_after(_REMINDER_SECONDS):
                    _, record = await self._run(reminder.body, self.address, rest)
            except _FAILURES as error:
                self._roll_back(error, is_answer=False)
                later = reminder._replace(due_ms=now_ms + _REMINDER_SECONDS * 1000)
                record = before._replace(reminders={**before.reminders, name: later})
            await self._commit(record)
        return self._may_continue

    async def on_stop(self) -> None:
        """Stop the entity."""
        if (entity := self._entity) is None:
            return
        if not self._may_continue:
            self._restore(entity)
        await entity.on_stop()
        if self._may_continue and self._record_of(entity) != self._record:
            entity.logger.warning(
                "the state or a reminder was changed outside of a handler, and this is lost: let "
                "a reminder or a request change it"
            )

    def on_down(self, address: Address, reason: str) -> None:
        """Notify the entity of the end of an actor that it watches."""
        if self._entity is not None:
            self._entity.on_down(address, reason)

    @contextmanager
    def _stopping_unless_committed(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self._may_continue = False
            raise
        finally:
            if not self._may_continue:
                self.stop()

    async def _run(
        self, body: bytes, sender: Address, reminders: dict[str, Reminder]
    ) -> tuple[bytes, Record]:
        """Call the handler of a message; return its packed result, and the record to commit."""
        if (entity := self._entity) is None:
            entity = await self._start_entity(reminders)
        elif reminders is not self._record.reminders:
            entity._entity_reminders = reminders
        message = decode(body)
        handler = handler_for(entity, message)
        if not is_handler(type(entity), "admit"):
            entity.admit(message, sender)
        method = getattr(entity, handler.method)
        result = method(message, sender) if handler.wants_sender else method(message)
        if handler.is_async:
            result = await result
        if handler.kind is HandlerKind.HANDLES:
            result = None
        else:
            check_plain_answer(body, result)
        return pack(result, VALUE_LIMITS), self._record_of(entity)

    async def _start_entity(self, reminders: dict[str, Reminder]) -> Entity[Any]:
        entity = self._factory()
        entity.life = self.life
        entity.id = unquote(self._key.partition(":")[2], errors="surrogatepass")
        entity.state = self._kind.decode(self._record.state)
        entity._entity_client, entity._entity_reminders = self._client, reminders
        await entity.on_start()
        self._entity = entity
        return entity

    def _record_of(self, entity: Entity[Any]) -> Record:
        state, record = self._kind.encode(entity.state), self._record
        return Record(state, entity._entity_reminders, record.receipts, record.horizon)

    def _restore(self, entity: Entity[Any]) -> None:
        entity.state = self._kind.decode(self._record.state)
        entity._entity_reminders = self._record.reminders

    def _roll_back(self, error: BaseException, *, is_answer: bool) -> bytes:
        """Undo what a handler has changed; return its packed exception."""
        if isinstance(error, AssertionError) and isinstance(self.host, SimulatedHost):
            raise error  # it fails the test
        if isinstance(error, CancelledError) and current_effective_deadline() == -inf:
            raise error  # the caller has given up, or the host is stopping
        entity = self._entity
        # Any other error of a request would be taken for that of the client's own.
        is_own = not isinstance(error, RequestError) or isinstance(error, RequestCycleError)
        if is_answer and is_own and travels(error):
            with suppress(WireError):
                outcome = pack(error, VALUE_LIMITS)
                if entity is not None and self._is_committed:
                    self._restore(entity)
                else:
                    self._may_continue = False  # it would lack what `on_start` has changed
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
        key, version = self._key, self._version
        if record == self._record:
            is_latest = await self._store.versions.submit(key) == version
        else:
            version += 1
            row = Row(key, version, record.encode(), shard_of(key), record.due_ms)
            is_latest = await self._store.saves.submit(row)
        if not is_latest:
            raise TryAgain("another activation has changed the entity")
        self._version, self._record, self._is_committed = version, record, True
