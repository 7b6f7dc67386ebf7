"""Judges the ends of programs that ended by themselves, and finds their last words."""

from __future__ import annotations

import re
from typing import Final

lazy from kactors.programs.lives import Lives
lazy from kactors.programs.native import NativeProgram
lazy from kactors.programs.program import Program

#: The number of equal ends after which no further start is expected to do better.
EQUAL_ENDS: Final = 3
_WORDS_MAX: Final = 400
_LINES_MAX: Final = 20
_OUTPUT_MAX: Final = 16_384
_GO_PANIC: Final = 2
#: The last line of Go's runtime, or of klog, before the stacks.
_FATAL: Final = re.compile(r"^(?:panic: |fatal error: |F\d{4} \d\d:).*", re.MULTILINE)
#: The lines of a stack trace of Go or Java, and those that Go's runtime prints around it.
_TRACE: Final = re.compile(
    r"\s|goroutine \d|created by |exit status |\[signal |Stack Trace:|[\w./*()\[\]@-]+(\(.*\))?$"
)
_PANIC: Final = re.compile(r"^(?:panic: runtime error|fatal error: concurrent map).*", re.MULTILINE)


def ends_at_every_start(program: Program | NativeProgram, since: int = 0) -> str:
    """Return a message if a program fails at every start; an empty string otherwise.

    That is a program whose last `EQUAL_ENDS` lives have ended with the same status other than 0, or
    one that is not restarted and has failed.

    Args:
        since: the number of first ends that do not count, such as those before the apiservers were
            up or during faults.
    """
    needed = EQUAL_ENDS if program.restarts else 1
    statuses = [end.status for end in program.exits[since:][-needed:]]
    if len(statuses) < needed or len(set(statuses)) > 1 or not statuses[0]:
        return ""
    verdict = "ends at every start" if program.restarts else "has failed"
    return f"{program.name} {verdict}: {last_words(program) or f'exit status {statuses[0]}'}"


def last_output(text: str) -> str:
    """Return the end of a process' output, without the stacks that Go prints after a fatal line."""
    ends = [line.end() for line in _FATAL.finditer(text)]
    return text[: ends[-1] if ends else None][-_OUTPUT_MAX:]


def last_lines(program: Lives) -> str:
    """Return the end of a program's output below a heading; empty if it has none."""
    lines = program.output.strip().splitlines()[-_LINES_MAX:]
    heading = f"The output of {program.name} on {program.host.name}:"
    return "\n    ".join((heading, *lines)) if lines else ""


def last_words(program: Program | NativeProgram) -> str:
    """Return the last uncaught exception of a program, or the end of its output."""
    if not program.exits:
        return ""
    end = program.exits[-1]
    if end.error is not None:
        return f"{type(end.error).__name__}: {end.error}"[:_WORDS_MAX]
    lines = [line for line in end.output.splitlines() if line.strip()]
    sentences = [line for line in lines if not _TRACE.match(line)] or lines
    return sentences[-1].strip()[:_WORDS_MAX] if sentences else ""


def panic_of(program: Program | NativeProgram) -> str:
    """Return the error of Go's runtime with which a program has last ended; empty if none."""
    if not program.exits or program.exits[-1].status != _GO_PANIC:
        return ""
    panics = _PANIC.findall(program.exits[-1].output)
    return str(panics[-1]).partition(" [recovered")[0] if panics else ""
