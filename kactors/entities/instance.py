"""The user's instance of an entity: runs its handlers, and undoes those that fail."""

from __future__ import annotations

import re
from asyncio import CancelledError
from collections.abc import Callable
from contextlib import nullcontext, suppress
from math import inf
from types import CoroutineType
from typing import Any, Final

from kactors.actors.errors import RequestCycleError, RequestError, leaves, text_of, travels
from kactors.actors.handlers import HandlerKind, hook_of
from kactors.actors.observation import Exchange
from kactors.actors.request import check_plain_answer, is_answered_by
from kactors.entities.draft import Draft
from kactors.entities.entity import Entity, Kind, handler_for
from kactors.entities.messages import DeleteEntity, EntityConfigError, EntityFailed, TryAgain
from kactors.entities.placement import id_of
from kactors.entities.record import VALUE_LIMITS, Record, Reminder
from kactors.replication.errors import OutcomeUnknown
from kactors.replication.values import pack
from kactors.runtime import current_effective_deadline, fail_after
from kactors.transport.envelope import Address
from kactors.wire import WireError, decode
lazy from kactors.actors.actor import Actor
lazy from kactors.entities.commits import Commits
lazy from kactors.entities.region import Region

#: A library may call `sys.exit` for bad input, or await a cancelled task. If that ended the host,
#: the request would go on to end the next one.
FAILURES: Final = (Exception, SystemExit, CancelledError)
_BASE_ATTRIBUTES: Final = frozenset({"life", "logger", *Entity.__annotations__})
_NO_CONTEXT: Final = nullcontext()
#: Python's words for an `await` before one of the methods below, which do not name the method.
_NEEDLESS_AWAIT: Final = re.compile(r"TypeError: .*\b(NoneType|int)\b.* can't be .*await")
_AWAIT_REMEDY: Final = "post, send, publish, remind and delete_entity need no `await`"


class Instance:
    """Creates an `Entity` for the first message of an activation, whose life it shares.

    Attributes:
        entity: the user's object, once it has started.
        is_usable: false once the object may differ from the record in more than its state.
    """

    def __init__(
        self,
        actor: Actor,
        region: Region,
        kind: Kind,
        key: str,
        commits: Commits,
        *,
        factory: Callable[[], Entity[Any]],
    ) -> None:
        self.entity: Entity[Any] | None = None
        self.is_usable = True
        self._actor = actor
        self._region = region
        self._kind = kind
        self._key = key
        self._commits = commits
        self._factory = factory
        self._has_succeeded = False  # whether the record has the changes of `on_start`

    async def run(
        self,
        body: bytes,
        sender: Address | None,
        *,
        headers: dict[str, str] | None = None,
        reminders: dict[str, Reminder] | None = None,
        record: Record | None = None,
        seconds: float = inf,
    ) -> tuple[bytes, Record]:
        """Handle a message; return its packed result, and the record to commit.

        If this raises one of `FAILURES`, the caller must pass that to `roll_back`.

        Args:
            sender: None for the entity's own messages, which need no admission.
            headers: those of the client's observer.
            reminders: if the message is a reminder, the reminders that remain after it.
            record: the record to build on, if not that of the last turn.
            seconds: the time after which the handler fails.
        """
        commits, life, message = self._commits, self._actor.life, None
        try:
            message = decode(body)
            # A handler that waits may call others, who must not learn of what is never stored.
            if commits.is_full or type(message) not in self._kind.immediate:
                await commits.flush()
            observer: Any = _NO_CONTEXT
            if life.system.observation is not None:
                source = sender or life.address
                exchange = Exchange("server", source, life.address, message, dict(headers or {}))
                observer = life.system.observation.observer(exchange)
            draft = Draft(record or commits.record, self._region.ids)
            with observer, _NO_CONTEXT if seconds == inf else fail_after(seconds):
                outcome = await self._handle(message, body, sender, draft, reminders)
        except TryAgain:
            raise
        except BaseException as error:
            self._region.metrics.count_handler(self._kind.name, message, error)
            self.is_usable &= isinstance(error, FAILURES)
            raise
        finally:
            if self.entity is not None:
                self.entity._entity_draft = None
        self._region.metrics.count_handler(self._kind.name, message, None)
        self._has_succeeded = True
        return outcome, draft.record

    async def _handle(
        self,
        message: Any,
        body: bytes,
        sender: Address | None,
        draft: Draft,
        reminders: dict[str, Reminder] | None,
    ) -> bytes:
        # An entity whose state no longer fits its class, or that cannot start, can be deleted.
        if type(message) is DeleteEntity and not self._kind.admits:
            return self._delete(draft, None)
        if (entity := self.entity) is None:
            entity = await self._start(draft, reminders)
        elif reminders is not None:
            entity._entity_reminders = reminders
        entity._entity_draft = draft
        if self._kind.admits and sender is not None:
            entity.admit(message, sender)
        if type(message) is DeleteEntity:
            return self._delete(draft, None)
        handler = handler_for(entity, message)
        method = getattr(entity, handler.method)
        if handler.wants_sender:
            result = method(message, sender or self._actor.address)
        else:
            result = method(message)
        if handler.is_async or type(result) is CoroutineType:  # as under a plain decorator
            result = await result
        if handler.kind is HandlerKind.HANDLES:
            result = None
        elif not is_answered_by(message.__class__, result.__class__):
            check_plain_answer(body, result)
        if draft.deletes:
            return self._delete(draft, result)
        outcome = pack(result, VALUE_LIMITS)
        draft.record = self._record_of(entity, draft.record)
        draft.record.check_size(outcome)
        return outcome

    def _delete(self, draft: Draft, result: object) -> bytes:
        self.is_usable = False
        draft.record = draft.record.deleted(self._region.wall_ms())
        return pack(result, VALUE_LIMITS)

    async def _start(self, draft: Draft, reminders: dict[str, Reminder] | None) -> Entity[Any]:
        entity = self._factory()
        if hasattr(entity, "state"):
            raise EntityConfigError(
                f"{type(entity).__qualname__} sets `state` before the stored one is loaded: give "
                "the state's class defaults instead"
            )
        entity.life = self._actor.life
        entity.id = id_of(self._key)
        entity.state = self._kind.decode(draft.record.state)
        entity._entity_client, entity._entity_draft = self._region.client, draft
        entity._entity_reminders = draft.record.reminders if reminders is None else reminders
        await hook_of(entity, "on_start")()
        self.entity = entity
        return entity

    async def stop(self) -> None:
        """Call ``on_stop``, with the last state that the entity is known to have committed."""
        if (entity := self.entity) is not None:
            if not self.is_usable or self._commits.record is not self._commits.stored:
                self.is_usable = False
                self._restore(entity, self._commits.stored)
            try:
                await hook_of(entity, "on_stop")()
            except SystemExit:
                entity.logger.exception("has failed in on_stop")
            self.warn_of_unsaved_changes()

    def warn_of_unsaved_changes(self) -> None:
        """Log a warning if a task, a timer or ``on_stop`` has changed what only handlers store."""
        entity = self.entity
        if entity is not None and self.is_usable and self._has_changed(entity):
            self.is_usable = False
            entity.logger.warning(
                "the state or a reminder was changed outside of a handler, and this is lost: let "
                "a reminder or a request change it"
            )

    def _record_of(self, entity: Entity[Any], record: Record) -> Record:
        state, reminders = self._kind.encode(entity.state), entity._entity_reminders
        if reminders:  # they share the state's limit
            pack([state, [[name, *reminder] for name, reminder in reminders.items()]], VALUE_LIMITS)
        elif not record.state and state == self._kind.initial:
            state = b""  # so that an entity that is only read needs no row
        return Record(state, reminders, *record[2:])

    def _has_changed(self, entity: Entity[Any]) -> bool:
        with suppress(Exception):  # a state that cannot be encoded has been changed, too
            return self._record_of(entity, self._commits.record) != self._commits.record
        return True

    def _restore(self, entity: Entity[Any], record: Record) -> None:
        entity.state = self._kind.decode(record.state)
        entity._entity_reminders = record.reminders

    def roll_back(self, error: BaseException, *, is_answer: bool) -> bytes:
        """Undo what a handler has changed; return its packed exception.

        Args:
            is_answer: whether somebody receives a declared error, so that it need not be logged.
        """
        entity, was_usable, self.is_usable = self.entity, self.is_usable, False
        is_bug = any(isinstance(cause, AssertionError) for cause in leaves(error))
        if is_bug and not self._actor.life.cell.is_isolated:
            raise error  # it fails the test
        if isinstance(error, CancelledError) and current_effective_deadline() == -inf:
            raise error  # the caller has given up, or the host is stopping
        if isinstance(error, TryAgain):
            raise error  # the handler has not run
        cycle = cycle_behind(error)
        # Any other error of a request would be taken for that of the client's own.
        if is_answer and (cycle or (travels(error) and not isinstance(error, RequestError))):
            with suppress(WireError):
                outcome = pack(cycle or error, VALUE_LIMITS)
                self._commits.record.check_size(outcome)
                self.is_usable = was_usable and entity is not None and self._undo(entity)
                return outcome
        problem = text_of(error)
        if _NEEDLESS_AWAIT.match(problem):
            error.add_note(_AWAIT_REMEDY)
            problem += f" ({_AWAIT_REMEDY})"
        (self._actor if entity is None else entity).logger.error(
            "has failed, and its state is unchanged", exc_info=error
        )
        return pack(EntityFailed(self._key, problem), VALUE_LIMITS)

    def _undo(self, entity: Entity[Any]) -> bool:
        """Give an entity the state of the last turn; return whether it can go on with that."""
        if not self._has_succeeded:
            return False
        if not self._has_changed(entity):
            return True
        self._restore(entity, self._commits.record)
        # An attribute of its own may refer to a part of the discarded state.
        return {*vars(entity), *getattr(entity, "__slots__", ())} <= _BASE_ATTRIBUTES


def cycle_behind(error: BaseException) -> RequestCycleError | None:
    """Return the cycle of requests by which a handler has failed, if that is the only cause."""
    causes = [one.__cause__ if isinstance(one, OutcomeUnknown) else one for one in leaves(error)]
    cycles = [cause for cause in causes if isinstance(cause, RequestCycleError)]
    return cycles[0] if len(cycles) == len(causes) else None
