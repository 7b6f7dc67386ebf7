"""Histories as events: each operation is invoked, and later completes as ok, fail or info.

Jepsen, Elle, Maelstrom and Porcupine's examples use this representation. ``ok`` means that the
operation was executed, ``fail`` that it was not, and ``info`` that this is unknown.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from typing import Any, Final

import attrs

from kactors.checking.edn import MalformedEdn, parse_some_edn, plain
from kactors.checking.errors import MalformedHistory

ENDS: Final = ("ok", "fail", "info")


@attrs.frozen
class Event:
    """One event of a history.

    Attributes:
        line: the number of its line, from 1.
        process: the client, which executes one operation at a time.
        type: ``invoke``, ``ok``, ``fail`` or ``info``.
        value: the argument, or the result.
        key: the key, if it is separate from the value.
        time_ns: the time in nanoseconds, or None.
        error: the recorded error, if any.
    """

    line: int
    process: Any
    type: str
    f: str
    value: Any = None
    key: Any = None
    time_ns: int | None = None
    error: Any = None


@attrs.frozen
class Invocation:
    """An operation with its first and last event.

    Attributes:
        end: the last event; None if the operation was pending at the end of the history.
        call_ns, return_ns: times that preserve the order of all events in the history.
    """

    invoke: Event
    end: Event | None
    call_ns: int
    return_ns: int | None

    @property
    def outcome(self) -> str:
        """The type of the last event: ``ok``, ``fail`` or ``info``."""
        return "info" if self.end is None else self.end.type


def event_as_json(event: Event) -> dict[str, Any]:
    """Return an event in the format of ``kactors check``."""
    entry = {
        "process": event.process,
        "type": event.type,
        "f": event.f,
        "value": event.value,
        "time": event.time_ns,
    }
    return entry if event.error is None else {**entry, "error": event.error}


def invocations(events: Iterable[Event]) -> Iterator[Invocation]:
    """Yield the operations of clients in the order of their invocation.

    Events of a nemesis, which injects faults into the cluster, are skipped.

    Raises:
        MalformedHistory: a completion has no invocation, or a client executes two operations at
            once.
    """
    begun: dict[Any, tuple[int, Event, int]] = {}
    completed: dict[int, Invocation] = {}
    now_ns = -1
    for number, event in enumerate(events):
        if str(event.process).removeprefix(":") == "nemesis":
            continue
        now_ns = max(now_ns + 1, event.time_ns or 0)
        if event.type == "invoke":
            if event.process in begun:
                raise MalformedHistory(
                    event.line,
                    f"process {event.process} begins a second operation",
                    "record the end of the first one before it",
                )
            begun[event.process] = number, event, now_ns
            continue
        if event.process not in begun:
            raise MalformedHistory(
                event.line,
                f"process {event.process} ends what it has not begun",
                "record an event of type 'invoke' before it",
            )
        index, invoke, call_ns = begun.pop(event.process)
        returned = None if event.type == "info" else now_ns
        completed[index] = Invocation(invoke, event, call_ns, returned)
    for index, invoke, call_ns in begun.values():
        completed[index] = Invocation(invoke, None, call_ns, None)
    yield from (completed[index] for index in sorted(completed))


_TYPES: Final = ("invoke", *ENDS)
_LOGGED: Final = re.compile(
    r"(?:^|[\s:-])(?P<process>:?[\w-]{1,100}+)\s+:(?P<type>invoke|ok|fail|info)\s+"
    r":(?P<f>\S+)\s+(?P<rest>.*)$"
)
#: The first words of a message, after the time and the name of its logger.
_MESSAGE: Final = re.compile(
    r"(?:^|\s-\s|:\s)\s*+(?=(?P<process>:?[\w-]{1,100}+)\s++"
    r"(?P<type>\S{1,9}+)(?:\s++(?P<f>\S)|\s*+$))"
)


def log_events(lines: Iterator[tuple[int, str]]) -> Iterator[Event]:
    """Yield the events in the lines of ``jepsen.log`` or ``history.txt``; skip all other lines.

    Raises:
        MalformedHistory: the line of an event is cut off or damaged.
    """
    clients: set[str] = set()
    for number, line in lines:
        match = _LOGGED.search(line)
        if match is None:
            if any(_begins_event(words, clients) for words in _MESSAGE.finditer(line)):
                raise MalformedHistory(
                    number,
                    "an event is cut off or damaged",
                    "write PROCESS :TYPE :F VALUE, such as 1 :ok :read 2, or remove the line",
                )
            continue
        process: Any = match["process"]
        if process.removeprefix(":") == "nemesis":  # its values need not be EDN
            continue
        clients.add(process)
        rest = match["rest"]
        try:
            value, end = parse_some_edn(rest, 0)
        except MalformedEdn as problem:
            raise MalformedHistory(number, str(problem), "write the value in EDN") from problem
        name = match["f"]
        timed_out = match["type"] in {"fail", "info"} and rest.startswith(":")
        yield Event(
            line=number,
            process=int(process) if process.isdigit() else process,
            type=match["type"],
            f=name,
            value=None if timed_out else value,
            error=value if timed_out else rest[end:].strip() or None,
        )


def _begins_event(words: re.Match[str], clients: set[str]) -> bool:
    """Return whether a message begins with a client and with what is left of a type."""
    process, kind = words["process"], words["type"].lower()
    if process in clients and words["f"] == ":":
        return True
    is_type = any(f":{name}".startswith(kind) for name in _TYPES)
    return is_type and (process in clients or process.isdigit())


#: A map of plain values on a line of its own, as most histories have it: quick to read.
_FLAT: Final = re.compile(
    r'[\[\s]*\{(?::[\w-]+ (?:nil|-?\d+|:[\w./-]+|"[^"\\]*")(?:,? +|(?=\})))+\}[\]\s]*'
)
_PAIR: Final = re.compile(r':([\w-]+) (?:(nil)|(-?\d+)|(:[\w./-]+)|"([^"\\]*)")')


def edn_events(lines: Iterator[tuple[int, str]]) -> Iterator[Event]:
    """Yield the events in EDN maps, either consecutive or in a vector."""
    for number, line in lines:
        if _FLAT.fullmatch(line) is None:
            yield from _nested_events(chain([(number, line)], lines))
            return
        fields = {
            name: None if nothing else int(digits) if digits else keyword[1:] or text
            for name, nothing, digits, keyword, text in _PAIR.findall(line)
        }
        yield _parse_event(number, fields)


def _nested_events(lines: Iterator[tuple[int, str]]) -> Iterator[Event]:
    """Yield the events in EDN maps over any number of lines."""
    numbers, texts = [], []
    for number, line in lines:
        numbers.append(number)
        texts.append(line)
    text = "\n".join(texts)
    offset = line_at = 0
    counted = 0
    while (begin := _next_map_offset(text, offset)) < len(text):
        line_at += text.count("\n", counted, begin)
        counted = begin
        try:
            parsed, offset = parse_some_edn(text, begin)
        except MalformedEdn as problem:
            remedy = "write the history as Jepsen does, in history.edn"
            raise MalformedHistory(numbers[line_at], str(problem), remedy) from problem
        yield _parse_event(numbers[line_at], parsed)


_BETWEEN: Final = re.compile(r"(?:[\s,\[\]()]+|;[^\n]*)*")


def _next_map_offset(text: str, offset: int) -> int:
    match = _BETWEEN.match(text, offset)
    return offset if match is None else match.end()


def json_events(lines: Iterator[tuple[int, str]]) -> Iterator[Event]:
    """Yield the events in lines of JSON."""
    for number, line in lines:
        text = line.strip().removesuffix(",")
        if text in {"", "[", "]"}:
            continue
        try:
            decoded = json.loads(text)
        except (ValueError, RecursionError) as problem:
            raise MalformedHistory(
                number, f"not JSON: {problem}", "write one event on each line"
            ) from problem
        for record in decoded if isinstance(decoded, list) else [decoded]:
            yield _parse_event(number, record)


def _parse_event(line: int, record: Any) -> Event:
    if not isinstance(record, Mapping):
        raise MalformedHistory(
            line, f"{record!r} is no event", "write a map with type, f and value"
        )
    fields = {str(key).removeprefix(":"): value for key, value in record.items()}
    kind = str(fields.get("type")).removeprefix(":")
    if kind not in _TYPES:
        raise MalformedHistory(
            line, f"the type of an event is {fields.get('type')!r}", f"use {', '.join(_TYPES)}"
        )
    value = fields.get("value")
    if "f" not in fields and isinstance(value, list | tuple) and value:
        fields = {"f": "txn", "process": 0, **fields}  # as in Elle's own examples
    for name in ("process", "f"):
        if name not in fields:
            raise MalformedHistory(
                line,
                f"an event has no {name!r}",
                "give each event its client as 'process' and its operation as 'f'",
            )
    time = plain(fields.get("time"))
    return Event(
        line=line,
        process=fields["process"],
        type=kind,
        f=str(fields["f"]).removeprefix(":"),
        value=fields.get("value"),
        key=fields.get("key"),
        time_ns=time if isinstance(time, int) else None,
        error=fields.get("error") or fields.get("exception"),
    )
