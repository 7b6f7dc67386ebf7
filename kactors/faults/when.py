"""Starts and ends of faults: points in time, durations, and events in the world (triggers)."""

import re
from collections.abc import Mapping
from fnmatch import translate
from functools import lru_cache
from typing import Any

import attrs

from kactors.faults.checks import (
    Field,
    as_call,
    check_count,
    check_flag,
    check_seconds,
    check_text,
    refuse,
)
from kactors.interpreter import classes

FieldValue = str | int | float | bool | None
"""The value that a message's field is compared with; a text equals the bytes of its UTF-8."""


def _sorted_pairs(value: Any) -> Any:
    """Accept a mapping or pairs; keep sorted pairs, so that equal conditions are equal."""
    pairs = value.items() if isinstance(value, Mapping) else value
    try:
        return tuple(sorted((name, wanted) for name, wanted in pairs))
    except TypeError, ValueError:
        return value


def _check_where(instance: object, field: Field, value: object) -> None:
    good = isinstance(value, tuple) and all(
        isinstance(pair, tuple)
        and isinstance(pair[0], str)
        and (pair[1] is None or isinstance(pair[1], (str, int, float)))
        for pair in value
    )
    if not good:
        remedy = "give a dict of field names and plain values, such as {'key': 'pods/web-1'}"
        raise refuse(instance, field, value, remedy)


@classes.frozen(repr=False)
class Messages:
    """A pattern for messages. ``*``, ``?`` and ``[...]`` in the texts match as in file names.

    Attributes:
        tag: the tag of the message class, such as ``raft.append``.
        source: the sender, as ``host/name`` or only ``host``.
        target: the receiver, likewise.
        where: fields that must have these values; a name with dots leads into nested ones.
    """

    tag: str = attrs.field(default="*", validator=check_text)
    source: str = attrs.field(default="*", validator=check_text)
    target: str = attrs.field(default="*", validator=check_text)
    where: tuple[tuple[str, FieldValue], ...] = attrs.field(
        default=(), converter=_sorted_pairs, validator=_check_where, metadata={"mapping": True}
    )

    def __repr__(self) -> str:
        return as_call(self)


@classes.frozen(repr=False)
class Sent(Messages):
    """A message is sent, whether or not it is delivered."""


@classes.frozen(repr=False)
class Delivered(Messages):
    """A message reaches its receiver.

    Attributes:
        before: whether to fire before the receiver gets the message, so that a fault that begins
            immediately can still prevent its delivery.
    """

    before: bool = attrs.field(default=False, kw_only=True, validator=check_flag)


@classes.frozen(repr=False)
class ProbeHit:
    """A coverage point (``sometimes``) or a fault injection point (``buggify``) is triggered.

    Attributes:
        name: the name of the probe; ``*``, ``?`` and ``[...]`` match as in file names.
    """

    name: str = attrs.field(validator=check_text)

    def __repr__(self) -> str:
        return as_call(self)


@classes.frozen(repr=False)
class ActorStarted:
    """An actor starts, for the first time or again.

    Attributes:
        address: the address as ``host/name`` or only ``host``; with ``*``, ``?`` and ``[...]``.
    """

    address: str = attrs.field(validator=check_text)

    def __repr__(self) -> str:
        return as_call(self)


@classes.frozen(repr=False)
class ActorDied:
    """An actor stops or fails; a crash of its host does not count.

    Attributes:
        address: the address as ``host/name`` or only ``host``; with ``*``, ``?`` and ``[...]``.
    """

    address: str = attrs.field(validator=check_text)

    def __repr__(self) -> str:
        return as_call(self)


OPERATIONS = ("connect", "send", "delivery", "write", "sync", "rename", "delete")


def _check_operation(instance: object, field: Field, value: object) -> None:
    if value not in OPERATIONS:
        raise refuse(instance, field, value, f"give one of {', '.join(OPERATIONS)}")


@classes.frozen(repr=False)
class Point:
    """An actor or a program of a simulated host is about to use the network or the disk.

    A fault that begins immediately comes first, so a crash prevents the operation. Creating and
    truncating a file count as writes. Writes through a memory mapping are no points.

    Attributes:
        operation: ``connect``, ``send``, ``delivery``, ``write``, ``sync``, ``rename`` or
            ``delete``.
        host: the host that makes it, or receives the delivery; with ``*``, ``?`` and ``[...]``.
        peer: the host at the other end, likewise.
    """

    operation: str = attrs.field(validator=_check_operation)
    host: str = attrs.field(validator=check_text)
    peer: str = attrs.field(default="*", validator=check_text)

    def __repr__(self) -> str:
        return as_call(self)


Trigger = Sent | Delivered | Point | ProbeHit | ActorStarted | ActorDied

TRIGGERS = (Sent, Delivered, Point, ProbeHit, ActorStarted, ActorDied)


@lru_cache(maxsize=4096)
def _compile_glob(pattern: str) -> re.Pattern[str]:
    if choice := re.fullmatch(r"\{([^{}]*)\}(.*)", pattern):  # the hosts of a zone
        hosts = "|".join(map(re.escape, choice[1].split(",")))
        return re.compile(f"(?:{hosts}){translate(choice[2])}")
    return re.compile(translate(pattern))


def matches(pattern: str, text: str) -> bool:
    """Return whether a text matches a pattern as file names do, case included."""
    return pattern == "*" or _compile_glob(pattern).match(text) is not None


def matches_address(pattern: str, host: str, name: str) -> bool:
    """Return whether an actor matches a pattern for ``host/name``, or for its host alone."""
    if "/" in pattern:
        return matches(pattern, f"{host}/{name}")
    return matches(pattern, host)


def may_cross(pattern: Messages, source: str, target: str) -> bool:
    """Return whether a pattern may match a message from one host to another."""
    return _may_name(pattern.source, source) and _may_name(pattern.target, target)


def _may_name(pattern: str, host: str) -> bool:
    of_host = pattern.partition("/")[0]
    # In a pattern for ``host/name``, a star may also stand for the slash.
    return matches(of_host.partition("*")[0] + "*" if "*" in of_host else of_host, host)


def has_fields(message: object, fields: tuple[tuple[str, FieldValue], ...]) -> bool:
    """Return whether a message's fields have the values that are asked for."""
    return all(_field_equals(_read_field_path(message, name), wanted) for name, wanted in fields)


_NOTHING = sentinel("_NOTHING")


def _read_field_path(message: object, name: str) -> object:
    value: Any = message
    for part in name.split("."):
        if isinstance(value, Mapping):
            value = value.get(part, _NOTHING)
        else:
            value = getattr(value, part, _NOTHING)
    return value


def _field_equals(actual: object, wanted: FieldValue) -> bool:
    if isinstance(actual, bytes) and isinstance(wanted, str):
        return actual == wanted.encode()
    return actual == wanted and isinstance(actual, bool) == isinstance(wanted, bool)


# -- times ---------------------------------------------------------------------------------------

_NS = 1e9


@classes.frozen(repr=False)
class At:
    """Starts a fault this many seconds after the plan was started, ignoring clock faults.

    In a scenario, that is scenario time. In a world, the time counts from the call of
    `kactors.actors.World.inject`.

    Raises:
        InvalidFaultError: ``seconds`` is negative, or not a finite number.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.faults import At, Crash
        >>> with World() as world:
        ...     host = world.add_host("a")
        ...     world.run_for(100)
        ...     injector = world.inject(Crash("a", start=At(5)))
        ...     world.run_until(lambda: not host.machine.up), round(world.time)
        (True, 105)
    """

    seconds: float = attrs.field(validator=check_seconds)

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def ns(self) -> int:
        """The time in nanoseconds."""
        return round(self.seconds * _NS)


def _check_trigger(instance: object, field: Field, value: object) -> None:
    if not isinstance(value, TRIGGERS):
        names = ", ".join(trigger.__name__ for trigger in TRIGGERS)
        raise refuse(instance, field, value, f"give a trigger, one of {names}")


@classes.frozen(repr=False)
class When:
    """Starts or ends a fault at the n-th occurrence of an event, or a given delay after it.

    If this is the end of a fault, only events after its beginning count.

    If the event does not occur that often, the fault does not start, or lasts as if it had no end.

    Attributes:
        trigger: the event to wait for.
        occurrence: the number of the occurrence, from 1.
        delay: the delay after that occurrence, in seconds.

    Raises:
        InvalidFaultError: ``trigger`` is not a `Trigger`, ``occurrence`` is not a whole number of
            at least 1, or ``delay`` is negative.

    Example:
        The host crashes two seconds after its actor has started.

        >>> from kactors.actors import Actor, World
        >>> from kactors.faults import ActorStarted, Crash, When
        >>> with World() as world:
        ...     host = world.add_host("a")
        ...     injector = world.inject(Crash("a", start=When(ActorStarted("a/db"), delay=2)))
        ...     world.run_for(60)
        ...     host.deploy(Actor, "db")
        ...     world.run_until(lambda: not host.machine.up), round(world.time)
        (True, 62)
    """

    trigger: Trigger = attrs.field(validator=_check_trigger)
    occurrence: int = attrs.field(default=1, validator=check_count)
    delay: float = attrs.field(default=0.0, validator=check_seconds)

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def delay_ns(self) -> int:
        """The delay in nanoseconds."""
        return round(self.delay * _NS)


@classes.frozen(repr=False)
class For:
    """Ends a fault this many seconds after it began.

    Unlike `Until`, it needs no knowledge of the start, so it also fits a fault that starts with
    `When`.

    Raises:
        InvalidFaultError: ``seconds`` is negative, or not a finite number.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.faults import At, Bounce, For
        >>> with World() as world:
        ...     host = world.add_host("a")
        ...     injector = world.inject(Bounce("a", start=At(5), end=For(10)))
        ...     for seconds in (14, 2):
        ...         world.run_for(seconds)
        ...         print(round(world.time), "up" if host.machine.up else "down")
        14 down
        16 up
    """

    seconds: float = attrs.field(validator=check_seconds)

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def ns(self) -> int:
        """The time in nanoseconds."""
        return round(self.seconds * _NS)


@classes.frozen(repr=False)
class Until:
    """Ends a fault this many seconds after the plan was started."""

    seconds: float = attrs.field(validator=check_seconds)

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def ns(self) -> int:
        """The time in nanoseconds."""
        return round(self.seconds * _NS)


Start = At | When

End = For | Until | When
