"""Events that came closest to a fault's trigger, to explain why the fault did not begin.

It counts events only while a trigger is pending, and compares them only on request.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from difflib import SequenceMatcher
from functools import partial
from typing import Any, Final

from kactors.actors import World
from kactors.faults.watcher import decode_or_none, tag_of
from kactors.faults.when import (
    ActorDied,
    ActorStarted,
    Delivered,
    Messages,
    Point,
    ProbeHit,
    Trigger,
    has_fields,
    matches,
    matches_address,
)
from kactors.transport.envelope import Envelope
from kactors.transport.hooks import Verdict

_SHOWN: Final = 3

#: Tag, sender and receiver of a message.
_Kind = tuple[str, str, str]


class NearMisses:
    """Records messages, probes, and starts and ends of actors."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._messages: Counter[_Kind] = Counter()
        self._fields: dict[Messages, Counter[tuple[Any, ...]]] = {}
        self._earlier: dict[Messages, Counter[_Kind]] = {}
        self._probes: Counter[str] = Counter()
        self._started: Counter[str] = Counter()
        self._died: Counter[str] = Counter()
        self._follows = False

    def follow(self) -> None:
        """Start to record."""
        if self._follows:
            return
        self._follows = True
        world = self._world
        world.network.on_send.append(self._on_send)
        world.lives.on_started.append(lambda address: self._started.update(["/".join(address)]))
        world.lives.on_died.append(lambda address: self._died.update(["/".join(address)]))
        if world.probes is not None:
            world.probes.on_hit.append(lambda name: self._probes.update([name]))

    def look_for(self, pattern: Messages | Trigger) -> None:
        """Also record the events needed to find the closest match of a pattern."""
        self.follow()
        if isinstance(pattern, Messages):
            self._fields.setdefault(pattern, Counter())
            self._earlier.setdefault(pattern, self._messages.copy())

    def _on_send(self, envelope: Envelope) -> Verdict:
        kind = (tag_of(envelope.payload), "/".join(envelope.source), "/".join(envelope.target))
        self._messages[kind] += 1
        for pattern, values in self._fields.items():
            if pattern.where and _is_of_kind(pattern, kind):
                message = decode_or_none(envelope.payload)
                values[tuple(_value(message, name, wanted) for name, wanted in pattern.where)] += 1
        return Verdict.PASS

    def text(self, pattern: Messages | Trigger, occurrence: int = 1) -> str:
        """Return the pattern and the event that came closest to it."""
        match pattern:
            case ProbeHit(name=name):
                return _explain_named(f"probe {name!r} was hit", name, self._probes, occurrence)
            case ActorStarted(address=name):
                return _explain_named(f"actor {name} was started", name, self._started, occurrence)
            case ActorDied(address=name):
                return _explain_named(f"actor {name} has ended", name, self._died, occurrence)
            case Point():
                return f"{pattern!r} did not occur {_times_text(occurrence)}."
        return self._explain_messages(pattern, occurrence)

    def _explain_messages(self, pattern: Messages, occurrence: int) -> str:
        wanted = (pattern.tag, pattern.source, pattern.target)
        earlier = self._earlier[pattern]
        since = self._messages - earlier
        count = sum(n for kind, n in since.items() if _is_of_kind(pattern, kind))
        before = sum(n for kind, n in earlier.items() if _is_of_kind(pattern, kind))
        description = _describe_pattern(wanted)
        hint = f" Before the fault was injected there were {before}: inject it earlier?"
        hint = hint if before else ""
        if not count:
            return f"No {description} was sent.{hint}{_nearest(wanted, since, _describe_pattern)}"
        names = [name for name, _ in pattern.where]
        asked = tuple(value for _, value in pattern.where)
        values = self._fields[pattern]
        if count := values[asked] if asked else count:
            fields = f" with {_fields_text(names, asked)}" if asked else ""
            sent = f"{description}{fields} was sent"
            return _too_few(sent, count, occurrence, may_be_lost=isinstance(pattern, Delivered))
        nearest = _nearest(asked, values, partial(_fields_text, names))
        return f"No {description} had {_fields_text(names, asked)}.{hint}{nearest}"


def _value(message: object, name: str, wanted: object) -> object:
    """Return a field of a message in the same form as in the pattern."""
    if has_fields(message, ((name, wanted),)):  # type: ignore[arg-type]  # from a pattern
        return wanted
    value: Any = message
    for part in name.split("."):
        value = value.get(part) if isinstance(value, dict) else getattr(value, part, None)
    return value.decode(errors="replace") if isinstance(value, bytes) else str(value)


def _is_of_kind(pattern: Messages, kind: _Kind) -> bool:
    """Return whether tag, sender and receiver match the pattern."""
    tag, sender, receiver = kind
    return (
        matches(pattern.tag, tag)
        and matches_address(pattern.source, *sender.split("/", 1))
        and matches_address(pattern.target, *receiver.split("/", 1))
    )


def _likeness(wanted: Sequence[Any], actual: Sequence[Any]) -> float:
    """Return how similar two texts are, as a number from 0; the first characters count most."""
    pairs = zip(map(str, wanted), map(str, actual), strict=True)
    return sum(
        (1.0 if matches(expected, other) else 0.9 * SequenceMatcher(None, expected, other).ratio())
        / position
        for position, (expected, other) in enumerate(pairs, start=1)
    )


def _describe_pattern(kind: _Kind) -> str:
    tag, source, target = kind
    noun = "message" if tag == "*" else f"{tag!r} message"
    origin = "" if source == "*" else f" from {source}"
    return f"{noun}{origin}" + ("" if target == "*" else f" to {target}")


def _fields_text(names: Iterable[str], values: Iterable[object]) -> str:
    return ", ".join(f"{name}={value!r}" for name, value in zip(names, values, strict=True))


def _nearest(
    wanted: Sequence[Any], counts: Mapping[Any, int], text_of: Callable[[Any], str]
) -> str:
    """Return a sentence on the events that are most like the wanted one; empty without any."""
    near = sorted(counts, key=partial(_likeness, wanted), reverse=True)[:_SHOWN]
    texts = "; ".join(f"{text_of(event)} ({_times_text(counts[event])})" for event in near)
    return texts and f" The nearest: {texts}."


def _times_text(count: int) -> str:
    return "once" if count == 1 else f"{count} times"


def _too_few(description: str, count: int, occurrence: int, *, may_be_lost: bool = False) -> str:
    """Return the message for an event that occurred too few times."""
    text = f"{description[0].upper()}{description[1:]} {_times_text(count)}"
    if count >= occurrence:
        text += ", but too early or too late for the fault"
        return f"{text}, or it was lost." if may_be_lost else f"{text}."
    return f"{text}, and the fault waits for number {occurrence}."


def _explain_named(description: str, wanted: str, counts: Counter[str], occurrence: int) -> str:
    """Return which event came closest, for events that have only a name."""
    count = sum(n for name, n in counts.items() if _is_named(wanted, name))
    if count:
        return _too_few(description, count, occurrence)
    events = {(name,): count for name, count in counts.items()}
    return f"No {description}.{_nearest((wanted,), events, ''.join)}"


def _is_named(wanted: str, name: str) -> bool:
    host, slash, rest = name.partition("/")
    return matches_address(wanted, host, rest) if slash else matches(wanted, name)
