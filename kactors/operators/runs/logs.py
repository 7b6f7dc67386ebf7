"""Reads an operator's log: its errors, its panics, and the lines that explain a finding."""

import json
import re
from bisect import bisect_left
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from math import inf
from typing import Final

Line = tuple[float, str]
"""A text with its scenario time."""

_LOG_BEFORE: Final = 4
_LOG_AFTER: Final = 3
_LOG_UNUSUAL: Final = 6
#: Words with digits, such as times and identifiers.
_VARIABLE: Final = re.compile(r"\b(?=\w*\d)\w+")
_LOG_RECENT_S: Final = 5.0
#: Lines that a program prints this soon after its first one only say that it starts.
_LOG_START_S: Final = 3.0
#: The place of a call in a stack trace of Go.
_GO_FRAME: Final = re.compile(r"\t\S+\.go:\d+")
#: The time and the place in lines of logfmt, behind which a report would cut off the message.
_LOG_PREFIX: Final = re.compile(r'\b(?:ts|time|caller|source)=(?:"[^"]*"|\S+) (?=.*\bmsg=)')
_LOG_FIELDS: Final = (
    *("level", "log.level", "levelname", "severity"),
    *("msg", "message", "error", "err"),
)
#: Lines with the level of errors, in the formats of zap, logfmt and klog.
_ERROR: Final = re.compile(r"^error: |\bERROR\b|level=error|^E\d{4} ")
#: The end of a handler of kopf, with its name and its object. After a failure it waits a minute.
_HANDLER: Final = re.compile(r"(\[\S+\] \w+ '[^']+') (succeeded|failed)")
#: The first line of a panic of Go, also of one that controller-runtime or client-go has recovered.
PANIC: Final = re.compile(r"^panic: |^fatal error: |Observed a panic")
#: A call in a stack trace, which a logger may have escaped: the function and its place.
_CALL: Final = re.compile(r"\b(\w+)\([^()\n]*\)(?:\n\t|\\n\\t)(\S+?\.go:\d+)")
_LIBRARY: Final = re.compile(r"/src/runtime/|^runtime/|k8s\.io/")
#: Other modules; and the standard library, as builds with ``-trimpath`` name it.
_DEPENDENCY: Final = re.compile(r"@v\d|/vendor/|^\w+/")
_SHAPE_MAX: Final = 60


def readable(log: Sequence[Line]) -> list[Line]:
    """Return a log without stack traces; of lines in JSON, only level, message and error."""
    lines = []
    for at_s, text in log:
        if text.startswith("{"):
            with suppress(ValueError):
                entry = json.loads(text)
                parts = [str(entry[key]) for key in _LOG_FIELDS if key in entry]
                text = ": ".join(parts) if parts[1:] else text
        if " " in text and not text[0].isspace():
            lines.append((round(at_s, 3), _LOG_PREFIX.sub("", text)))
    return lines


def last_panic(log: Sequence[Line]) -> tuple[Line, ...]:
    """Return the last panic of Go in a log, with the lines before it and its innermost calls."""
    starts = [number for number, (_, text) in enumerate(log) if PANIC.search(text)]
    if not starts:
        return ()
    frames = [
        (round(at_s, 3), f"at {frame[0].strip()}")
        for at_s, text in log[starts[-1] :]
        if (frame := _GO_FRAME.match(text)) and "runtime/panic.go" not in text
    ]
    return (*readable(log[: starts[-1] + 1])[-_LOG_BEFORE:], *frames[:_LOG_UNUSUAL])


def lines_around(log: Sequence[Line], at_s: float, usual_log: Sequence[Line]) -> tuple[Line, ...]:
    """Return the lines of a log around a time, and the last ones that the usual log lacks."""
    lines = readable(log)
    middle = bisect_left(lines, round(at_s, 3) + 0.001, key=lambda line: line[0])
    before = [line for line in lines[:middle][-_LOG_BEFORE:] if line[0] >= at_s - _LOG_RECENT_S]
    firsts: dict[str, Line] = {}  # operators repeat an error with each attempt
    for line in lines[middle:]:
        firsts.setdefault(_VARIABLE.sub("", line[1]), line)
    usual: dict[str, float] = {}
    for line_s, text in readable(usual_log):
        usual.setdefault(_VARIABLE.sub("", text), line_s)
    started_s = min(min(usual.values(), default=0.0) + _LOG_START_S, 0.0)
    after = list(firsts.items())
    # Of the lines with which a program starts, one shows the restart.
    after[1:] = [(text, line) for text, line in after[1:] if usual.get(text, inf) >= started_s]
    unusual = [line for text, line in after[_LOG_AFTER:] if text not in usual]
    return (*before, *(line for _, line in after[:_LOG_AFTER]), *unusual[-_LOG_UNUSUAL:])


def is_error(text: str) -> bool:
    """Return whether a readable line has the level of errors."""
    return bool(_ERROR.search(text))


def failed_handlers(log: Sequence[Line]) -> list[str]:
    """Return the lines about handlers that have failed, and have not succeeded since."""
    latest = {end[1]: (end[2], text) for _, text in log if (end := _HANDLER.search(text))}
    return [text for result, text in latest.values() if result == "failed"]


def shape_of(text: str) -> str:
    """Return the beginning of a line without times and identifiers, to recognize repetitions."""
    return re.sub(r"\W+", " ", _VARIABLE.sub("", text))[:_SHAPE_MAX]


def panic_place(log: Sequence[Line]) -> str:
    """Return the innermost place in the operator's own code of the first panic; empty if none."""
    start = next((number for number, (_, text) in enumerate(log) if PANIC.search(text)), None)
    if start is None:
        return ""
    calls = _CALL.findall("\n".join(text for _, text in log[start:]))
    go_roots = tuple(
        place.rpartition("runtime/")[0] for _, place in calls if "/src/runtime/" in place
    )
    calls = [(function, place) for function, place in calls if not _LIBRARY.search(place)]
    # Different bugs may end in the same function of a library.
    own = [
        call for call in calls if not (_DEPENDENCY.search(call[1]) or call[1].startswith(go_roots))
    ]
    for function, place in own or calls:
        return f"at {'/'.join(place.split('/')[-2:])} in {function}"
    return "with a panic"


def panic_places(log: Sequence[Line]) -> set[str]:
    """Return the `panic_place` of each panic in a log."""
    return set(filter(None, map(panic_place, _split_at_panics(log))))


def without_panics(log: Sequence[Line], places: Collection[str]) -> tuple[Line, ...]:
    """Return a log without the first lines and the frames of the panics in some places."""
    lines: list[Line] = []
    for part in _split_at_panics(log):
        if panic_place(part) in places:
            lines += (line for line in part[1:] if not _GO_FRAME.match(line[1]))
        else:
            lines += part
    return tuple(lines)


def _split_at_panics(log: Sequence[Line]) -> Iterator[Sequence[Line]]:
    starts = (number for number, (_, text) in enumerate(log) if PANIC.search(text))
    return (log[start:end] for start, end in pairwise((0, *starts, len(log))))
