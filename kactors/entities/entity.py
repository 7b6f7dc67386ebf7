"""The base of users' entities, and the encoding of their states."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable
from functools import partial
from inspect import iscoroutinefunction, unwrap
from types import SimpleNamespace
from typing import (
    Any,
    ClassVar,
    Final,
    NamedTuple,
    get_args,
    get_origin,
    get_type_hints,
)

from kactors.actors.actor import Actor
from kactors.actors.errors import UnhandledError, text_of
from kactors.actors.handlers import Handler, HandlerKind, handlers_of, is_handler
from kactors.actors.mailbox import MailboxPolicy
from kactors.actors.resting import never_waits
from kactors.actors.supervision import RestartPolicy
from kactors.entities.draft import Draft
from kactors.entities.messages import DeleteEntity, EntityConfigError
from kactors.entities.posts import Undelivered
from kactors.entities.record import VALUE_LIMITS, Reminder
from kactors.replication.values import pack
from kactors.wire import REGISTRY, WireError, encode, tag_of
from kactors.wire.errors import UnknownField
from kactors.wire.records import record_of
lazy from kactors.entities.client import EntityClient, EntityRef

#: Code that does not know a stored field must not drop it with its next write.
_STRICT: Final = REGISTRY.exact(strict=True)
_SECONDS_MAX: Final = 1e12


class Entity[StateT](Actor):
    """An actor that exists for every id, with a durable state of the type ``StateT``.

    Mark its handlers with `kactors.actors.serves` or `kactors.actors.handles`. They run one at a
    time, and what they change in `state` is stored before the answer is sent. `on_start` runs
    before the first message of each activation, and `on_stop` when the entity leaves memory.

    If a handler raises an exception or is cancelled, its changes to `state` are discarded, together
    with its posts, events and reminders. Its effects elsewhere, such as requests to other entities,
    remain. `EntityRef.request` has the errors that the caller gets.

    Attributes:
        kind: the name under which the entities of this class are stored; by default that of the
            class. Set it before you rename the class.
        id: the id of this entity.
        state: the stored state; ``StateT()`` at first.

    Example:
        >>> from dataclasses import dataclass
        >>> from kactors.actors import Request, World, message, serves
        >>> from kactors.entities import Entity, EntityClient, deploy_entities
        >>> @message("example.deposit")
        ... class Deposit(Request[int]):
        ...     amount: int
        >>> @dataclass
        ... class Balance:
        ...     amount: int = 0
        >>> class Account(Entity[Balance]):
        ...     @serves
        ...     def deposit(self, request: Deposit) -> int:
        ...         self.state.amount += request.amount
        ...         return self.state.amount
        >>> async def deposit_twice(system):
        ...     account = EntityClient(system, ["a"]).ref(Account, "alice")
        ...     return [await account.request(Deposit(2)), await account.request(Deposit(3))]
        >>> with World() as world:
        ...     deploy_entities(world.add_host("a"), [Account], members=["a"])
        ...     world.call("a", deposit_twice)
        [2, 5]
    """

    kind: ClassVar[str] = ""

    id: str
    state: StateT

    # The activation sets these. Their names are long to keep clear of those of subclasses.
    _entity_client: EntityClient
    _entity_reminders: dict[str, Reminder]
    _entity_draft: Draft | None

    def entity(self, kind: type[Entity[Any]] | str, entity_id: str) -> EntityRef:
        """Return a reference to another entity."""
        return self._entity_client.ref(kind, entity_id, sender=self)

    def publish(self, event: object) -> int:
        """Store an event with the state, for those who subscribe; return its number, from 1 on.

        Call this in a handler. An event is a message, or any other value that could be an answer.

        Raises:
            ValueError: the handler has published more than the entity keeps.
        """
        return draft_of(self, "publish").publish(pack(event, VALUE_LIMITS))

    def last_event_number(self) -> int:
        """Return the number after which a subscriber to the present state goes on; in a handler."""
        return draft_of(self, "last_event_number").record.events.last

    def delete_entity(self) -> None:
        """Delete this entity if the running handler succeeds; see `EntityRef.delete`."""
        draft_of(self, "delete_entity").deletes = True

    def remind(
        self, name: str, message: object, after: float, *, every: float | None = None
    ) -> None:
        """Have this entity handle a message later, even if it has moved or left memory by then.

        Call this in a handler: the reminder is stored with the state, or not at all.

        Args:
            name: identifies the reminder; an earlier one with this name is replaced.
            after: the seconds until it is due, by the wall clock.
            every: the seconds, at least one, after which it is due again until it is cancelled.

        Raises:
            ValueError: a time is out of range.
            UnhandledError: the entity has no handler for the message.
        """
        if not (_is_seconds(after, 0) and (every is None or _is_seconds(every, 1))):
            raise ValueError(
                f"after is {after!r} and every is {every!r}: give numbers of seconds, from 0 on "
                "for after and from 1 on for every"
            )
        if not isinstance(name, str):
            raise TypeError(f"the name {name!r} of a reminder is not a string: use str()")
        handler_for(self, message)
        due_ms = math.ceil(self.host.clock.wall_ns() / 1e6 + after * 1000)
        reminder = Reminder(due_ms, math.ceil((every or 0) * 1000), encode(message))
        self._entity_reminders = {**self._entity_reminders, name: reminder}

    def cancel_reminder(self, name: str) -> None:
        """Remove a reminder, if it exists. Call this in a handler."""
        reminders = self._entity_reminders
        self._entity_reminders = {key: reminders[key] for key in reminders if key != name}


def draft_of(entity: object, method: str) -> Draft:
    """Return the draft of an entity's running handler; raise `EntityConfigError` if none runs."""
    draft: Draft | None = getattr(entity, "_entity_draft", None)
    if draft is None:
        raise EntityConfigError(
            f"`{method}` belongs to the commit of an entity: call it in a handler, on `self` or on "
            "a reference from `self.entity`"
        )
    return draft


def _is_seconds(value: object, least: float) -> bool:
    return isinstance(value, int | float) and least <= value < _SECONDS_MAX


def handler_for(entity: Entity[Any], message: object) -> Handler:
    """Return an entity's handler of a message; raise `UnhandledError` if it has none."""
    handler = handlers_of(type(entity)).get(type(message))
    if handler is None:
        raise UnhandledError(type(entity).__qualname__, tag_of(type(message)))
    return handler


def name_of(kind: type[Entity[Any]] | str) -> str:
    """Return the name of a kind of entities, given its class or its name.

    Raises:
        EntityConfigError: it is neither.
    """
    is_class = isinstance(kind, type) and issubclass(kind, Entity)
    name: object = (kind.kind or kind.__name__) if is_class else kind  # type: ignore[union-attr] # it is the class
    if not (isinstance(name, str) and name.isidentifier()):
        raise EntityConfigError(
            f"{name!r} is not a kind of entities: give a subclass of Entity, or its `kind`, which "
            "consists of letters, digits and underscores"
        )
    return name


class Kind:
    """A class of entities that a host runs.

    Args:
        factory: the class, or a `functools.partial` of it with the arguments of its constructor.

    Attributes:
        admits, has_on_stop: whether the class overrides `Actor.admit` and `Actor.on_stop`.
        handles_undelivered: whether it has a handler of `Undelivered`.
        immediate: the classes of the messages whose handlers never wait.
        initial: the encoded first state; None if it may differ between entities or with time.

    Raises:
        EntityConfigError: the class cannot be used.
    """

    def __init__(self, factory: Callable[[], Entity[Any]]) -> None:
        cls: Any = factory.func if isinstance(factory, partial) else factory
        if not (isinstance(cls, type) and issubclass(cls, Entity)):
            raise EntityConfigError(
                f"{factory!r} is not a class of entities: give a subclass of Entity, or a "
                "functools.partial of one"
            )
        self.factory = factory
        self.name = name_of(cls)
        self.handles_undelivered = Undelivered in handlers_of(cls)
        self.immediate: set[type] = set()
        for message_class, handler in handlers_of(cls).items():
            method = getattr(cls, handler.method)
            # The plain wrapper of a decorator may return the coroutine of an async method.
            if never_waits(method) or not (handler.is_async or iscoroutinefunction(unwrap(method))):
                self.immediate.add(message_class)
            if handler.kind not in (HandlerKind.SERVES, HandlerKind.HANDLES):
                raise EntityConfigError(
                    f"{cls.__qualname__}.{handler.method} would outlast the commit of its changes: "
                    "mark the handlers of an entity with @serves or @handles"
                )
            if message_class is DeleteEntity:
                raise EntityConfigError(
                    f"{cls.__qualname__}.{handler.method} would never run: refuse a deletion in "
                    "`admit`, or call `delete_entity` in the handler of a message of your own"
                )
        for setting in ("mailbox", "restart_policy"):
            value = getattr(cls, setting)
            if isinstance(value, MailboxPolicy | RestartPolicy) and value is not Actor.mailbox:
                raise EntityConfigError(
                    f"{cls.__qualname__}.{setting} has no effect on an entity: remove it"
                )
        self.admits = cls.admit is not Actor.admit and not is_handler(cls, "admit")
        self.has_on_stop = cls.on_stop is not Actor.on_stop
        try:
            self._state_type = _state_type(cls)
            # With the declared type the data needs no paths of classes, so these can be moved.
            self._holder: Any = NamedTuple(cls.__name__, [("state", self._state_type)])  # type: ignore[misc] # its name is for errors
            data = self.encode(first := self._state_type())
            self.initial = data if _is_constant(first) else None
        except Exception as error:
            raise EntityConfigError(
                f"{cls.__qualname__} has no usable first state ({text_of(error)}): derive it from "
                "Entity[State], where State() needs no arguments and could be a field of a message"
            ) from error

    def encode(self, state: object) -> bytes:
        """Return the stored form of a state; raises `WireError` if it has another type."""
        return _STRICT.encode_record(self._holder(state), VALUE_LIMITS)

    def decode(self, data: bytes) -> Any:
        """Return a new state from its stored form; raises `EntityConfigError` if none fits."""
        if not data:
            return self._state_type()
        try:
            return _STRICT.decode_record(data, self._holder, VALUE_LIMITS).state
        except WireError as error:
            problem = f"a {error.tag} has another field" if type(error) is UnknownField else error
            raise EntityConfigError(
                f"the stored state does not fit its class ({problem}): upgrade this host, or undo "
                "the change if a field was removed, renamed or given another type"
            ) from error


def _is_constant(value: object) -> bool:
    """Return whether the class of a new object always makes that value.

    Comparing two objects would not do: a random choice or today's date is often the same twice.
    """
    record = record_of(type(value))
    for name, default in record.defaults.items() if record else ():
        part = getattr(value, name)
        if default is None:
            return False
        factory: object = default.factory
        if not (_is_constant(part) if factory is type(part) else default.matches(part)):
            return False
    return True


def _state_type(cls: type) -> Any:
    """Return the argument that a class gives to ``Entity``, also through a generic base."""
    for base in vars(cls).get("__orig_bases__", cls.__bases__):
        origin = get_origin(base) or base
        if isinstance(origin, type) and issubclass(origin, Entity):
            state: Any = Entity.__type_params__[0] if origin is Entity else _state_type(origin)
            if not get_args(base):
                return state
            given = dict(zip(origin.__parameters__, get_args(base), strict=True))  # type: ignore[attr-defined] # it is generic
            # As the item of a tuple, a lone variable is replaced in the same way as a nested one.
            whole: Any = tuple[state]
            if whole.__parameters__:
                whole = whole[tuple(given[variable] for variable in whole.__parameters__)]
            annotated = SimpleNamespace(__annotations__={"state": whole})
            names = getattr(sys.modules.get(cls.__module__), "__dict__", {})
            return get_args(get_type_hints(annotated, names, {})["state"])[0]
    return Any
