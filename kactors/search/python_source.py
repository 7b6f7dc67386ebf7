"""A user's own `Subject` as the source of a hunt and of its replay files."""

import re
import sys
from collections.abc import Callable, Sequence
from functools import partial
from importlib import import_module
from importlib.util import module_from_spec, spec_from_file_location
from inspect import isabstract
from pathlib import Path
from types import ModuleType
from typing import Any, Self

import attrs

from kactors.plain_text import listed
from kactors.search.failure_files import slug_of
from kactors.search.plain_values import as_plain, from_plain_value
from kactors.search.replay_file import SavedFailure, SubjectSource, relative_to_here
from kactors.search.subject import Subject
from kactors.search.user_code import CannotLoad, import_from, load_named, located


@attrs.frozen
class PythonSource(SubjectSource):
    """A subject that a class or a function creates.

    Attributes:
        make: the class or function, at the top level of a module or a script.
        faults: the names of the only faults to inject; empty for all.
        file, name: where it was loaded from; empty if it was imported as usual.
    """

    kind = "python"

    make: Callable[[], Subject[Any, Any]]
    faults: tuple[str, ...] = ()
    file: str = ""
    name: str = ""

    @classmethod
    def in_file(cls, reference: str, faults: tuple[str, ...] = ()) -> Self:
        """Return the subject ``FILE.py:NAME``, or the only one that ``FILE.py`` defines.

        Raises:
            CannotLoad: the file cannot be imported, or has no such subject.
        """
        file, _, name = reference.rpartition(".py")
        module = _import_file(Path(f"{file}.py"))
        names = [name[1:]] if name else [
            name for name, value in vars(module).items()
            if isinstance(value, type) and issubclass(value, Subject)
            and value.__module__ == module.__name__ and not isabstract(value)
        ]  # fmt: skip
        if len(names) != 1:
            raise CannotLoad(
                f"{file}.py defines {listed(names)}: choose one with {file}.py:NAME"
                if names
                else f"{file}.py has neither a SCENARIO nor a Subject with draw() and run()"
            )
        return cls(_load_subject(f"{module.__name__}:{names[0]}"), faults, f"{file}.py", names[0])

    def job(self) -> tuple[Callable[..., Subject[Any, Any]], tuple[Any, ...]]:
        """Return the function that creates the subject, and its arguments."""
        if self.file:  # which workers on other machines are sent
            return _subject_in_file, (self.file, self.name, self.faults)
        return (_with_faults, (self.make, self.faults)) if self.faults else (self.make, ())

    def fields_of(self, schedule: Any) -> dict[str, Any]:
        """Return the name of the subject, and the schedule."""
        if isinstance(self.make, partial) or "<" in self.make.__qualname__:
            raise TypeError("its subject is not created by a class or function of a module")
        home = sys.modules[self.make.__module__]
        place = home.__spec__.name if home.__package__ and home.__spec__ else ""
        place = place or relative_to_here(getattr(home, "__file__", None) or home.__name__)
        return {"make": f"{place}:{self.make.__qualname__}", "schedule": as_plain(schedule, home)}

    @classmethod
    def from_saved(cls, saved: SavedFailure, scratch: Path) -> tuple[Self, Any]:
        """Import the subject, and return it with the schedule."""
        del scratch
        place, _, name = (saved.other_subject or saved.fields["make"]).rpartition(":")
        if saved.other_subject.endswith(".py"):
            place, name = saved.other_subject, saved.fields["make"].rpartition(":")[2]
        import_from(saved.directory)
        if place.endswith(".py"):
            place = _import_file(Path(saved.locate(place))).__name__
        make = _load_subject(f"{place}:{name}")
        return cls(make), from_plain_value(saved.fields["schedule"], import_module(make.__module__))


def names_subject(path: Path) -> bool:
    """Return whether a path is ``FILE.py:NAME``, or a file with a subject and no scenario."""
    if re.search(r"\.py:\w+$", str(path)):
        return not path.exists()
    try:
        source = path.read_bytes() if path.suffix == ".py" else b""
    except OSError:
        return False
    has_subject = re.search(rb"(?m)^class \w+\([^)]*Subject\b", source)
    return bool(has_subject) and not re.search(rb"\bSCENARIO\b", source)


def _load_subject(name: str) -> Callable[[], Subject[Any, Any]]:
    """Return the class or function ``MODULE:NAME``, if it creates a subject without arguments."""
    make: Callable[[], Any] = load_named(name)
    try:
        subject = make()
    except Exception as problem:  # whatever a user's class raises
        kind = type(problem).__name__
        raise CannotLoad(f"{name}() creates no subject: {kind}: {located(problem)}") from problem
    if not isinstance(subject, Subject):
        raise CannotLoad(f"{name} is not a subclass of kactors.testing.Subject")
    return make


def _subject_in_file(file: str, name: str, faults: Sequence[str]) -> Subject[Any, Any]:
    return _with_faults(getattr(_import_file(Path(file)), name), faults)


def _with_faults(make: Callable[[], Subject[Any, Any]], names: Sequence[str]) -> Subject[Any, Any]:
    return make().with_faults(names) if names else make()


def _import_file(path: Path) -> ModuleType:
    """Import a script under the name of its file, so that its main part does not run.

    Raises:
        CannotLoad: the file is missing, or raises an exception.
    """
    if not path.is_file():
        raise CannotLoad(f"there is no file {str(path)!r}")
    # A script may be called like a module of Python, such as queue.py.
    is_taken = path.stem in sys.stdlib_module_names or not path.stem.isidentifier()
    name = f"subject_{slug_of(path.stem)}" if is_taken else path.stem
    known = sys.modules.get(name)
    if known is not None and Path(getattr(known, "__file__", "")).resolve() == path.resolve():
        return known
    import_from(path.resolve().parent)
    spec = spec_from_file_location(name, path.resolve())
    assert spec is not None, "the file ends with .py"
    assert spec.loader is not None, "the file ends with .py"
    module = sys.modules[name] = module_from_spec(spec)
    try:
        spec.loader.exec_module(module)
    except (Exception, SystemExit) as problem:  # whatever a user's script raises
        del sys.modules[name]
        reason = f"{type(problem).__name__}: {located(problem)}"
        if isinstance(problem, SystemExit):
            reason = "it exits; start its hunt only below `if __name__ == '__main__':`"
        raise CannotLoad(f"{path} cannot be imported: {reason}") from problem
    return module
