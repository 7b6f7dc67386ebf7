"""Loads classes of users by name, and locates errors in their code."""

import linecache
import re
import sys
import traceback
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from functools import lru_cache
from importlib import import_module
from pathlib import Path
from types import FrameType
from typing import Any, Final

from kactors.errors import KactorsError
from kactors.plain_text import file_and_line

#: In the default text of an object; it differs from run to run.
ADDRESS: Final = re.compile(r" at 0x[0-9a-fA-F]+(?=>)")
_INTERRUPTING: Final = ("/search/cpu_limit.py", "/search/limits.py", "/sim/watchdog.py")
_STANDARD_LIBRARY: Final = f"{Path(traceback.__file__).parent}/"
_KACTORS: Final = f"{Path(__file__).parents[1]}/"

#: A file of source code, and the number of a line in it.
Line = tuple[str, int]


class CannotLoad(KactorsError):
    """An object does not exist, or its module raises an exception."""


def import_from(*directories: Path) -> None:
    """Let modules be imported from the working directory, as ``python`` does, and from others."""
    here = str(Path.cwd())
    if "" not in sys.path and here not in sys.path:
        sys.path.insert(0, here)
    absolute = (str(directory.absolute()) for directory in directories)
    sys.path.extend(directory for directory in absolute if directory not in sys.path)


def load_named(text: str) -> Any:
    """Return the object ``MODULE:NAME``.

    Raises:
        CannotLoad: there is none, or the module cannot be imported.
    """
    module, _, name = text.partition(":")
    if not module or not name:
        raise CannotLoad(f"{text!r} names no object: write MODULE:NAME")
    try:
        imported = import_module(module)
    except ModuleNotFoundError as problem:
        if problem.name is None or not f"{module}.".startswith(f"{problem.name}."):
            raise CannotLoad(f"{module} cannot be imported: {located(problem)}") from problem
        raise CannotLoad(
            f"there is no module {problem.name!r} in this directory or among the installed packages"
        ) from problem
    except Exception as problem:  # whatever a user's module raises
        kind = type(problem).__name__
        raise CannotLoad(f"{module} cannot be imported: {kind}: {located(problem)}") from problem
    if not hasattr(imported, name):
        near = get_close_matches(name, dir(imported), n=1)
        remedy = f": did you mean {near[0]!r}?" if near else ""
        raise CannotLoad(f"the module {module!r} has no {name!r}{remedy}")
    return getattr(imported, name)


def is_standard(file: str) -> bool:
    """Return whether a file of source code belongs to Python's standard library."""
    is_installed = "site-packages" in Path(file).parts  # that may be within the standard library
    return file.startswith(("<frozen ", _STANDARD_LIBRARY)) and not is_installed


def is_foreign(frame: FrameType) -> bool:
    """Return whether a frame runs code of the user or of a library, not of Python or kactors."""
    return _is_foreign_file(frame.f_code.co_filename)


@lru_cache(maxsize=4096)
def _is_foreign_file(file: str) -> bool:
    return not (file.startswith((_KACTORS, "<")) or is_standard(file))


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


def located(problem: BaseException) -> str:
    """Return the message of an exception, without memory addresses, and its `location_of`."""
    return f"{ADDRESS.sub('', str(problem))} (in {location_of(problem)})".lstrip()


def location_of(problem: BaseException) -> str:
    """Return the innermost file and line of the user, or else outside the standard library."""
    other = ""
    for frame, line in traceback.walk_tb(problem.__traceback__):
        file = frame.f_code.co_filename
        # An interrupt of an endless loop has the frames of its handler on top.
        if not file.endswith(_INTERRUPTING) and not is_standard(file):
            other = file_and_line(file, line)
    return users_line(problem) or other or "unknown"


def users_line(problem: BaseException) -> str:
    """Return the innermost file and line of the user in a traceback; empty if it has none."""
    from kactors.runtime.frames import is_users  # --help must not load the runtime

    own = ""
    for frame, line in traceback.walk_tb(problem.__traceback__):
        if is_users(frame) and not is_standard(file := frame.f_code.co_filename):
            own = file_and_line(file, line)
    return own
