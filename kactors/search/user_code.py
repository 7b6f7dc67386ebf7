"""Loads the code of users, and locates errors in it."""

import linecache
import re
import sys
import traceback
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from difflib import get_close_matches
from importlib import import_module
from importlib.machinery import PathFinder
from importlib.util import find_spec
from inspect import isabstract
from itertools import starmap
from pathlib import Path
from types import FrameType, ModuleType
from typing import Any, Final, NamedTuple

from kactors.console.plain_text import file_and_line, listed
from kactors.errors import KactorsError
from kactors.interpreter.source_files import is_foreign_file, is_standard

#: In the default text of an object; it differs from run to run.
ADDRESS: Final = re.compile(r" at 0x[0-9a-fA-F]+(?=[>;,]| [^<>]*[<>])")
_INTERRUPTING: Final = ("/search/cpu_limit.py", "/search/limits.py", "/sim/watchdog.py")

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


class Reference(NamedTuple):
    """The name of a user's code: ``FILE.py``, ``FILE.py:NAME`` or ``module:NAME``.

    Attributes:
        place: the file or the module.
        name: that of the object; empty for the only one of its kind.
    """

    place: str
    name: str = ""

    @classmethod
    def parse(cls, text: str) -> "Reference":
        """Split a text at the colon before a name; a path may have other colons."""
        place, _, name = text.rpartition(":")
        return cls(place, name) if place and name.isidentifier() else cls(text)

    def __str__(self) -> str:
        return f"{self.place}:{self.name}" if self.name else self.place

    @property
    def is_file(self) -> bool:
        """True if the place is a file, and not the name of a module."""
        if self.place.endswith(".py") or "/" in self.place:
            return True
        return not self.name and Path(self.place).is_file()

    @property
    def file(self) -> Path | None:
        """The file with the code, which is found without running any; None if there is none."""
        with suppress(OSError, ValueError):  # the text may be anything, such as a long token
            path = Path(self.place) if self.is_file else _file_of_module(self.place)
            if path is not None and path.is_file():
                return path
        return None

    def moved(self, new_path: Callable[[str], str]) -> str:
        """Return the text with a function applied to the path, if the place is a file."""
        return str(self._replace(place=new_path(self.place)) if self.is_file else self)


def _file_of_module(name: str) -> Path | None:
    package, *parts = name.split(".")
    spec = PathFinder.find_spec(package, [str(Path.cwd()), *sys.path]) or find_spec(package)
    for part in parts:
        if spec is not None:
            spec = PathFinder.find_spec(part, list(spec.submodule_search_locations or ()))
    return Path(spec.origin) if spec and spec.origin else None


def load(text: str, noun: str, fits: Callable[[Any], bool], *, afresh: bool = False) -> Any:
    """Return the object that a `Reference` names.

    Args:
        noun: what is wanted, for messages.
        fits: recognizes the object if the text has no name; the caller checks a named one.
        afresh: whether to run a file again, so that nothing remains of its earlier use.

    Raises:
        CannotLoad: there is none, there are several, or the code raises an exception or exits.
    """
    reference = Reference.parse(text)
    module = load_module(reference, afresh=afresh)
    return getattr(module, choose_name(module, reference, noun, fits))


def load_module(reference: Reference, *, afresh: bool = False) -> ModuleType:
    """Return the module of a reference; see `load`."""
    place = reference.place
    if reference.is_file and reference.file is None:
        raise CannotLoad(f"there is no file {place!r}")
    try:
        if reference.is_file:
            return _import_file(Path(place).resolve(), afresh=afresh)
        import_from()
        return import_module(place)
    except (Exception, SystemExit) as problem:  # whatever a user's module raises
        missing = problem.name if isinstance(problem, ModuleNotFoundError) else None
        if missing and f"{place}.".startswith(f"{missing}."):
            raise CannotLoad(
                f"there is no module {missing!r} in this directory or among the installed packages"
            ) from problem
        reason = with_callers(problem)
        if isinstance(problem, SystemExit):
            reason += "; it exits, so move its main part below `if __name__ == '__main__':`"
        raise CannotLoad(f"{place} cannot be imported: {reason}") from problem


def _import_file(path: Path, *, afresh: bool) -> ModuleType:
    """Import a script under the name of its file, by which other processes find its classes."""
    import_from(path.parent)
    name = path.stem
    if afresh or not name.isidentifier() or _hides_library(path):
        name = "kactors_file_" + re.sub(r"\W", "_", name)
    known = getattr(sys.modules.get(name), "__file__", None)
    if known and Path(known).resolve() == path and not afresh:
        return sys.modules[name]
    from kactors.runtime.user_modules import run_as_module  # --help must not load the runtime

    return run_as_module(name, path, path.read_bytes())


def _hides_library(path: Path) -> bool:
    """Return whether a script is called like a library, such as queue.py or redis.py."""
    installed = [folder for folder in sys.path if folder.endswith("-packages")]
    return path.stem in sys.stdlib_module_names or bool(PathFinder.find_spec(path.stem, installed))


def importable_name(reference: Reference) -> str:
    """Return the name by which simulated programs import a module, each for itself.

    Raises:
        CannotLoad: the file is missing, or its name leads to another module.
    """
    if not reference.is_file or (file := reference.file) is None or file.suffix != ".py":
        if "/" in reference.place:
            raise CannotLoad(f"there is no file {reference.place!r} with Python code")
        return reference.place.removesuffix(".py")
    import_from(file.parent)
    imported = _file_of_module(file.stem)
    if imported is None or not imported.is_file() or not imported.samefile(file):
        raise CannotLoad(f"`import {file.stem}` does not lead to {file}: rename the file")
    return file.stem


def choose_name(
    module: ModuleType, reference: Reference, noun: str, fits: Callable[[Any], bool]
) -> str:
    """Return the name in a reference, or else that of the only object that fits; see `load`."""
    place, name = reference
    if name and not hasattr(module, name):
        near = get_close_matches(name, dir(module), n=1)
        remedy = f": did you mean {near[0]!r}?" if near else ""
        raise CannotLoad(f"the module {place!r} has no {name!r}{remedy}")
    if name:
        return name
    names: dict[int, str] = {}
    for variable, value in vars(module).items():
        is_imported = isinstance(value, type) and value.__module__ != module.__name__
        if not is_imported and not isabstract(value) and fits(value):
            names.setdefault(id(value), variable)
    if not names:
        raise CannotLoad(f"{place} has no {noun}")
    if len(names) > 1:
        choices = listed(list(names.values()))
        raise CannotLoad(f"{place} defines {choices}: choose one with {place}:NAME")
    return names.popitem()[1]


def subclass_of(base: type) -> Callable[[Any], bool]:
    """Return a function that recognizes the subclasses of a class, for `load`."""
    return lambda value: isinstance(value, type) and issubclass(value, base)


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
    # Only now, because --help must not load the runtime.
    from kactors.forks.forked_process import users_lines

    return [line for line in users_lines(problem) if not is_standard(line[0])]
