"""Describes exceptions for messages, with the line of the user's code at which they arose.

The innermost frame of a traceback is often in kactors or in a library, where the user can change
nothing. So these functions prefer the frames of the user's own code. Their texts contain no memory
addresses, so that equal failures have equal messages.
"""

import linecache
import re
import traceback
from collections.abc import Iterable, Sequence
from itertools import starmap
from types import FrameType
from typing import Final

from kactors.console.plain_text import file_and_line
from kactors.interpreter.source_files import is_foreign_file, is_standard
lazy from kactors.forks.forked_process import users_lines

#: The memory address in the default `repr` of an object, which differs from run to run.
ADDRESS: Final = re.compile(r" at 0x[0-9a-fA-F]+(?=[>;,]| [^<>]*[<>])")
#: The files with the signal handlers that interrupt an endless loop.
_INTERRUPTING: Final = ("/search/cpu_limit.py", "/search/limits.py", "/sim/watchdog.py")

#: A file of source code, and the number of a line in it.
Line = tuple[str, int]


def lines_of(frames: Iterable[FrameType]) -> tuple[Line, ...]:
    """Return the lines at which frames are."""
    return tuple((frame.f_code.co_filename, frame.f_lineno) for frame in frames)


def lines_text(lines: Sequence[Line], *, with_source: bool = False) -> str:
    """Return the two innermost lines of a call, which are the last; empty if there are none.

    Args:
        with_source: whether to add the code of the innermost one, on a line of its own.
    """
    text = ", from ".join(file_and_line(file, line) for file, line in lines[:-3:-1])
    source = linecache.getline(*lines[-1]).strip() if lines and with_source else ""
    return f"{text}:\n    {source}" if source else text


def described(problem: BaseException) -> str:
    """Return the class of an exception, and its `located` message."""
    return f"{type(problem).__name__}: {located(problem)}"


def with_callers(problem: BaseException) -> str:
    """Return `described`, and below it the other lines of the user that the exception passed."""
    callers = dict.fromkeys(reversed(_users_lines(problem)[:-1]))  # a recursion repeats them
    return "\n  called from ".join([described(problem), *starmap(file_and_line, callers)])


def located(problem: BaseException) -> str:
    """Return the message of an exception, without memory addresses, and its `location_of`."""
    if isinstance(problem, SyntaxError) and is_foreign_file(file := problem.filename or "<"):
        return f"{problem.msg} (in {file_and_line(file, problem.lineno or 0)})"
    return f"{ADDRESS.sub('', str(problem))} (in {location_of(problem)})".lstrip()


def location_of(problem: BaseException) -> str:
    """Return the innermost file and line of the user, or else outside the standard library."""
    other = ""
    for frame, line in traceback.walk_tb(problem.__traceback__):
        file = frame.f_code.co_filename
        # An interrupt of an endless loop has the frames of its handler on top.
        if not (file.endswith(_INTERRUPTING) or file.startswith("<") or is_standard(file)):
            other = file_and_line(file, line)
    return users_line(problem) or other or "unknown"


def users_line(problem: BaseException) -> str:
    """Return the innermost file and line of the user in a traceback; empty if it has none."""
    return lines_text(_users_lines(problem)[-1:])


def _users_lines(problem: BaseException) -> list[Line]:
    return [line for line in users_lines(problem) if not is_standard(line[0])]
