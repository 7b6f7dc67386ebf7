"""Loads an object from the user's Python code, which a command line or a saved file names.

Commands take the thing to test, such as a store or a Raft class, as a `Reference`:
``FILE.py:NAME``, ``module:NAME``, or just ``FILE.py`` if the file defines only one object of the
wanted kind. `load` imports the module and returns the object, with the two steps `load_module` and
`choose_name`. Whatever goes wrong becomes a `CannotLoad` with a message for the user, and not a
traceback.

A file is imported much as ``python FILE.py`` would run it, so that it finds the modules beside it.
Code that runs in a simulated process is not loaded here, because each such process imports its own
copy. For that code, `importable_name` only finds the name to import.
"""

import re
import sys
from collections.abc import Callable
from contextlib import suppress
from difflib import get_close_matches
from importlib import import_module
from importlib.machinery import PathFinder
from importlib.util import find_spec
from inspect import isabstract
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from kactors.console.plain_text import listed
from kactors.errors import KactorsError
from kactors.interpreter.preloading import preload
from kactors.search.error_locations import with_callers
lazy from kactors.runtime.user_modules import run_as_module


class CannotLoad(KactorsError):
    """An object does not exist, or its module raises an exception."""


def import_from(*directories: Path) -> None:
    """Put the working directory first on `sys.path`, as ``python -m`` does, and others last."""
    here = str(Path.cwd())
    # An empty entry also means the working directory.
    if "" not in sys.path and here not in sys.path:
        preload()  # or a user's statistics.py would replace the library that kactors needs
        sys.path.insert(0, here)
    absolute = (str(directory.absolute()) for directory in directories)
    sys.path.extend(directory for directory in absolute if directory not in sys.path)


class Reference(NamedTuple):
    """The name of a user's code: ``FILE.py``, ``FILE.py:NAME`` or ``module:NAME``.

    Attributes:
        place: the path of the file, or the dotted name of the module.
        name: the name of the object in it; empty to take the only object of the wanted kind.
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
        # A bare word may be a script without a suffix. With a name, it is always a module.
        return not self.name and Path(self.place).is_file()

    @property
    def file(self) -> Path | None:
        """The file with the code, which is found without running any; None if there is none."""
        with suppress(OSError, ValueError):  # the text may be anything, even too long for a path
            path = Path(self.place) if self.is_file else _file_of_module(self.place)
            if path is not None and path.is_file():
                return path
        return None

    def moved(self, new_path: Callable[[str], str]) -> str:
        """Return the reference as text, with its path changed by a function if it names a file."""
        return str(self._replace(place=new_path(self.place)) if self.is_file else self)


def _file_of_module(name: str) -> Path | None:
    """Return the file of a module; None if there is none."""
    # `find_spec` with a dotted name would import the parent packages, and so run the user's code.
    package, *parts = name.split(".")
    spec = PathFinder.find_spec(package, [str(Path.cwd()), *sys.path]) or find_spec(package)
    for part in parts:
        if spec is not None:
            spec = PathFinder.find_spec(part, list(spec.submodule_search_locations or ()))
    return Path(spec.origin) if spec and spec.origin else None


def load(text: str, noun: str, fits: Callable[[Any], bool], *, afresh: bool = False) -> Any:
    """Return the object that a `Reference` names.

    Args:
        text: the reference, as the user has written it.
        noun: the kind of object that is wanted, for the message "FILE has no ...".
        fits: returns whether a value is of that kind. It is used only if the text has no name, so
            the caller has to check the type of a named object.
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
        # Tell a missing module or parent package from an import that fails within the module.
        if missing and f"{place}.".startswith(f"{missing}."):
            raise CannotLoad(
                f"there is no module {missing!r} in this directory or among the installed packages"
            ) from problem
        reason = with_callers(problem)
        if isinstance(problem, SystemExit):
            reason += "; it exits, so move its main part below `if __name__ == '__main__':`"
        raise CannotLoad(f"{place} cannot be imported: {reason}") from problem


def _import_file(path: Path, *, afresh: bool) -> ModuleType:
    """Import a script, if possible under the name of its file.

    Pickle refers to classes by the name of their module. With that name, worker processes can
    import the script, too.
    """
    import_from(path.parent)
    name = path.stem
    # Use a private name if the usual one is invalid, or would replace another module.
    if afresh or not name.isidentifier() or _hides_library(path):
        name = "kactors_file_" + re.sub(r"\W", "_", name)
    loaded_file = getattr(sys.modules.get(name), "__file__", None)
    if loaded_file and Path(loaded_file).resolve() == path and not afresh:
        return sys.modules[name]
    return run_as_module(name, path, path.read_bytes())


def _hides_library(path: Path) -> bool:
    """Return whether a script has the name of a library, such as queue.py or redis.py."""
    # These are the folders site-packages and dist-packages.
    installed = [folder for folder in sys.path if folder.endswith("-packages")]
    return path.stem in sys.stdlib_module_names or bool(PathFinder.find_spec(path.stem, installed))


def importable_name(reference: Reference) -> str:
    """Return the name by which simulated processes can import a module, without importing it.

    Raises:
        CannotLoad: the file is missing, or its name leads to another module.
    """
    file = reference.file if reference.is_file else None
    if file is None or file.suffix != ".py":
        # There is no such Python file, so the text can only be the name of a module.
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
    # The candidates are keyed by identity, so that an object with two names counts once. Imported
    # and abstract classes are left out: they are base classes, not the user's own work.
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
    (only_name,) = names.values()
    return only_name


def subclass_of(base: type) -> Callable[[Any], bool]:
    """Return a function that recognizes the subclasses of a class, for `load`."""
    return lambda value: isinstance(value, type) and issubclass(value, base)
